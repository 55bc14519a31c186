#include "agent/warden/stop.h"
#include "agent/warden/cgroup.h"
#include "agent/warden/guardian.h"
#include "agent/warden/lease_clock.h"
#include "agent/warden/link.h"
#include "agent/warden/log.h"
#include "agent/warden/loop.h"
#include "agent/warden/members.h"
#include "agent/warden/process.h"
#include <errno.h>
#include <signal.h>
#include <sys/syscall.h>
#include <unistd.h>

/* What a crashed program has left keeps its name from being started again. Of sixty daemons of
 * Debian 12 that were asked to end while nobody used them, all but four had ended by then. */
#define REST_AFTER_CRASH_MS 2000
/* Of a child that may take for ever to stop, when nobody has asked it to. */
#define REST_MAX_MS 30000
/* The last call: so long before it is killed all of a child is asked to end, or half of its time.
 */
#define LAST_CALL_MS 10000
#define LEAVE_MAX_MS 600000 /* … when the whole node leaves, and no agent says how long it may */

static struct fence fence;
static bool fence_told = true; /* that the lease has ended; nothing to tell before the first one */
static bool unkillable_told = true;

static bool is_live(const struct child *child)
{
    return child->state != CHILD_FREE && child->state != CHILD_ENDED;
}

/* To the main process, by the pidfd: it can never reach another one that got the same pid. */
static void send_signal(const struct child *child, int number)
{
    if (child->state >= CHILD_EXITED) return;
    long sent = child->pidfd >= 0 ? syscall(SYS_pidfd_send_signal, child->pidfd, number, NULL, 0)
                                  : kill(child->pid, number);
    if (sent != 0 && errno != ESRCH)
        log_line("%s: send signal %d: %s", child->identity.name, number, log_why(errno));
}

/* Without cgroups the processes of a child are found by a look at all of the machine. Many children
 * that have to end before the lease does leave no time for that. */
static bool is_in_haste(const struct child *child)
{
    return cgroup_is_weak() && child->fence &&
           loop_now_ms() >= fence_stop_ms(&fence, child->shutdown_ms);
}

/* While the main process lives, those that it has started since it was asked are left alone: they
 * may be what saves its work. */
static void ask_rest(struct child *child)
{
    uint64_t before_ms = child->state == CHILD_EXITED ? NEVER_MS : child->asked_ms;
    child->rest_asked = true;
    if (is_in_haste(child)) {
        kill(-child->pid, child->asked);
        kill(-child->pid, SIGCONT);
        return;
    }
    members_signal(child, child->asked, before_ms);
    members_signal(child, SIGCONT, before_ms);
}

static uint64_t last_call_ms(const struct child *child)
{
    uint64_t half_ms = (child->kill_ms - child->asked_ms) / 2;
    return child->kill_ms - (half_ms < LAST_CALL_MS ? half_ms : LAST_CALL_MS);
}

/* Asks it to end, and kills it at `kill_ms` at the latest. `now_ms` is the moment from which
 * `kill_ms` was reckoned: their difference is what is told as its time. */
static void begin_stop(struct child *child, int number, uint64_t now_ms, uint64_t kill_ms)
{
    if (child->asked != number) {
        child->asked = number;
        child->asked_ms = now_ms;
        child->rest_asked = false;
        send_signal(child, number);
        send_signal(child, SIGCONT); /* one that was halted could not take the other */
        if (child->state == CHILD_EXITED) ask_rest(child);
    }
    if (kill_ms < child->kill_ms) child->kill_ms = kill_ms;
    if (child->kill_ms != NEVER_MS) loop_wake_at(last_call_ms(child));
}

/* By its own signal. */
static void stop_within(struct child *child, int64_t limit_ms)
{
    if (limit_ms == 0) {
        child_kill(child);
    } else {
        uint64_t now_ms = loop_now_ms();
        begin_stop(child, child->stop_signal, now_ms, now_ms + (uint64_t)limit_ms);
    }
}

static void name_left(struct child *child)
{
    if (is_in_haste(child)) return;
    child->left = members_name(child, child->left_names, sizeof child->left_names);
}

void stop_rest(struct child *child)
{
    int64_t limit_ms = child->shutdown_ms;
    if (child->kill_sent) {
        child_kill(child); /* what it had forked meanwhile too */
        return;
    }
    name_left(child);
    if (child->left > 0)
        log_line("%s: has left %u: %s", child->identity.name, child->left, child->left_names);
    if (child->asked != 0) {
        if (!child->rest_asked) ask_rest(child);
        return;
    }
    if (child->code != 0 && (limit_ms < 0 || limit_ms > REST_AFTER_CRASH_MS))
        limit_ms = REST_AFTER_CRASH_MS;
    stop_within(child, limit_ms < 0 ? REST_MAX_MS : limit_ms);
}

/* ---- on request ---- */

static struct child *find_live(const struct warden_identity *identity, const char *what)
{
    struct child *child = table_find(identity);
    if (child == NULL) {
        log_line("%s %llu/%u: %s asked for, but it is not known", identity->name,
                 (unsigned long long)identity->epoch, identity->incarnation, what);
        return NULL;
    }
    return is_live(child) ? child : NULL; /* the news of its end are on their way */
}

void stop_child(const struct warden_stop *message)
{
    struct child *child = find_live(&message->identity, "a stop");
    uint64_t now_ms = loop_now_ms();
    uint64_t kill_ms =
        message->kill_after_ms < 0 ? NEVER_MS : now_ms + (uint64_t)message->kill_after_ms;
    if (child == NULL) return;
    if (message->extend != 0) {
        if (child->asked != 0 && kill_ms > child->kill_ms) child->kill_ms = kill_ms;
        return;
    }
    child->stopping = true;
    if (message->signal == 0) {
        log_line("%s: killed on request", child->identity.name);
        child_kill(child);
        return;
    }
    log_line("%s: asked to end with signal %d", child->identity.name, message->signal);
    begin_stop(child, message->signal, now_ms, kill_ms);
}

void stop_signal(const struct warden_signal *message)
{
    struct child *child = find_live(&message->identity, "a signal");
    if (child == NULL) return;
    if (child->state < CHILD_EXITED) send_signal(child, message->signal);
    else members_signal(child, message->signal, NEVER_MS); /* what it has left is all there is */
}

void stop_all(void)
{
    uint64_t now_ms = loop_now_ms();
    for (struct child *child = table_next(NULL); child != NULL; child = table_next(child)) {
        if (!is_live(child) || child->kill_sent) continue;
        if (child->asked != 0) {
            /* Nobody may be left who would end its patience. */
            if (child->kill_ms != NEVER_MS) continue;
            begin_stop(child, child->asked, now_ms, now_ms + LEAVE_MAX_MS);
            continue;
        }
        child->stopping = true;
        stop_within(child, child->shutdown_ms < 0 ? LEAVE_MAX_MS : child->shutdown_ms);
    }
}

/* ---- the fence ---- */

void stop_open(uint64_t lease_ms)
{
    fence.lease_ms = lease_ms;
}

uint64_t stop_lease_end_ms(void)
{
    return fence.end_ms;
}

uint64_t stop_latest_start_ms(bool fenced)
{
    return fenced || fence.end_ms != 0 ? fence_kill_ms(&fence) : UINT64_MAX;
}

bool stop_allows_start(bool fenced, int64_t shutdown_ms)
{
    uint64_t now_ms = loop_now_ms();
    if (fenced) return fence_allows(&fence, now_ms, shutdown_ms);
    return now_ms < stop_latest_start_ms(false);
}

void stop_take_lease(const struct warden_lease *message)
{
    uint64_t now_ms = loop_now_ms(), former_lease_ms = fence.lease_ms;
    switch (fence_move(&fence, now_ms, message->end_ms, message->lease_ms)) {
    case FENCE_REFUSED:
        log_line("a lease of %llu ms is refused", (unsigned long long)message->lease_ms);
        return;
    case FENCE_SAME: return;
    case FENCE_SHORTENED:
        log_line("a lease that ends in more than its %llu ms is shortened to that",
                 (unsigned long long)message->lease_ms);
        break;
    case FENCE_MOVED: break;
    }
    fence_told = false;
    unkillable_told = false;
    loop_wake_at(fence_kill_ms(&fence));
    guardian_set_deadline(fence_guard_ms(&fence));
    /* Other margins may bring what is due nearer; a mere renewal only moves it away. */
    if (fence.lease_ms != former_lease_ms) stop_heed_tick(now_ms);
}

/* What the fence wants of one child. */
static void heed_fence(struct child *child, uint64_t now_ms)
{
    uint64_t stop_ms = fence_stop_ms(&fence, child->shutdown_ms);
    uint64_t kill_ms = fence_kill_ms(&fence);
    if (now_ms >= kill_ms) {
        if (child->kill_sent) return;
        log_line("%s: killed, for the lease ends", child->identity.name);
        child->fenced = true;
        child_kill(child);
    } else if (now_ms >= stop_ms) {
        loop_wake_at(kill_ms);
        if (child->fenced || child->stopping) return;
        log_line("%s: asked to end, for the lease does", child->identity.name);
        child->fenced = true;
        begin_stop(child, child->stop_signal, now_ms, kill_ms);
    } else {
        loop_wake_at(stop_ms);
    }
}

void stop_watch(const struct child *child)
{
    if (child->fence) loop_wake_at(fence_stop_ms(&fence, child->shutdown_ms));
}

/* A lease that is over while something lives still: stuck in the kernel, where no signal reaches.
 */
static void complain_of_unkillable(uint64_t now_ms)
{
    if (unkillable_told) return;
    if (now_ms < fence.end_ms) {
        loop_wake_at(fence.end_ms);
        return;
    }
    unkillable_told = true;
    for (struct child *child = table_next(NULL); child != NULL; child = table_next(child))
        if (is_live(child) && child->fence) child_complain(child);
}

bool stop_has_unkillable(void)
{
    for (const struct child *child = table_next(NULL); child != NULL; child = table_next(child))
        if (is_live(child) && child->fenced && child->unkillable) return true;
    return false;
}

static void kill_late(struct child *child)
{
    child->late = true;
    if (child->state == CHILD_EXITED) name_left(child);
    log_line("%s: killed, it did not end in time%s%s", child->identity.name,
             child->left > 0 ? ": " : "", child->left_names);
    child_kill(child);
}

static void heed_limit(struct child *child, uint64_t now_ms)
{
    if (now_ms >= child->kill_ms) {
        kill_late(child);
    } else if (!child->rest_asked && now_ms < last_call_ms(child)) {
        loop_wake_at(last_call_ms(child));
    } else {
        if (!child->rest_asked) ask_rest(child);
        loop_wake_at(child->kill_ms);
    }
}

void stop_heed_tick(uint64_t now_ms)
{
    bool over = now_ms >= fence_kill_ms(&fence);
    for (struct child *child = table_next(NULL); child != NULL; child = table_next(child)) {
        if (!is_live(child)) continue;
        if (child->fence) heed_fence(child, now_ms);
        if (child->kill_sent) continue;
        if (child->asked != 0 && child->kill_ms != NEVER_MS) heed_limit(child, now_ms);
    }
    if (!over) {
        if (fence.end_ms != 0) loop_wake_at(fence_kill_ms(&fence));
        return;
    }
    if (!fence_told) {
        fence_told = true;
        log_line("the lease has ended");
        link_tell_fenced();
    }
    complain_of_unkillable(now_ms);
}
