#include "agent/warden/process.h"
#include "agent/warden/cgroup.h"
#include "agent/warden/limits.h"
#include "agent/warden/link.h"
#include "agent/warden/log.h"
#include "agent/warden/loop.h"
#include "agent/warden/output.h"
#include "agent/warden/start.h"
#include "agent/warden/stop.h"
#include <errno.h>
#include <signal.h>
#include <unistd.h>

#define SESSION_POLL_MS 10 /* how often a session without a cgroup is asked whether it is empty */
#define OUTPUT_POLL_MS 1000
#define UNKILLABLE_MS 5000 /* after a kill that long, no signal reaches it */

static unsigned live_count;

void child_close_one(int *descriptor)
{
    if (*descriptor < 0) return;
    close(*descriptor);
    *descriptor = -1;
}

void child_close(struct child *child)
{
    child_close_one(&child->pidfd);
    child_close_one(&child->output[0]);
    child_close_one(&child->output[1]);
    child_close_one(&child->notify);
    child_close_one(&child->channel);
    child_close_one(&child->outcome);
    start_close_given(child);
    child_close_one(&child->events);
}

unsigned child_live_count(void)
{
    return live_count;
}

void child_begin(struct child *child, pid_t pid)
{
    table_set_pid(child, pid);
    live_count++;
    child->state = CHILD_STARTING;
    child->started_ms = loop_now_ms();
}

void child_fail(struct child *child, enum warden_step step, int error)
{
    log_line("%s %llu/%u: not started, step %d: %s", child->identity.name,
             (unsigned long long)child->identity.epoch, child->identity.incarnation, (int)step,
             log_why(error));
    child_close(child);
    child->failed_step = (uint8_t)step;
    child->failed_error = error;
    child->state = CHILD_ENDED;
    child->ended_ms = loop_now_ms();
    link_tell(child, NEWS_NOT_STARTED);
}

/* Nothing of it lives. */
static void become_ended(struct child *child)
{
    child->state = CHILD_ENDED;
    live_count--;
    child_close_one(&child->events);
    limits_remove(child);
    if (child->failed_step != 0) {
        child_fail(child, child->failed_step, child->failed_error);
        return;
    }
    link_tell(child, NEWS_EMPTY);
    loop_wake_at(loop_now_ms() + OUTPUT_POLL_MS);
}

/* The number of its group is not given to others while a process of it lives. */
static bool session_is_empty(const struct child *child)
{
    return kill(-child->pid, 0) != 0 && errno == ESRCH;
}

/* Whether anything of it lives still, now that its main process does not. */
static bool has_emptied(struct child *child)
{
    if (cgroup_is_weak()) return session_is_empty(child);
    if (child->events >= 0 && cgroup_is_populated(child->events)) return false;
    if (cgroup_remove(&child->identity, child->fence)) return true;
    if (child->events < 0) return false; /* asked again by the tick */
    if (!cgroup_remove_tree(&child->identity, child->fence)) {
        log_line("%s %llu/%u: its empty cgroup cannot be removed: %s", child->identity.name,
                 (unsigned long long)child->identity.epoch, child->identity.incarnation,
                 log_why(errno));
    }
    return true;
}

static void watch(struct child *child)
{
    if (!cgroup_is_weak()) child->events = cgroup_watch(&child->identity, child->fence);
    if (child->events >= 0 &&
        !loop_add(child->events, EPOLLPRI | EPOLLERR, SOURCE_EVENTS, child->identity.slot)) {
        child_close_one(&child->events);
    }
    if (child->events < 0) loop_wake_at(loop_now_ms() + SESSION_POLL_MS);
}

/* Its main process was reaped: is that the end of it? Mostly it is, which one rmdir proves. What
 * that process has left is asked to end, too. */
static void settle(struct child *child)
{
    bool empty = has_emptied(child);
    if (!empty) {
        watch(child);
        empty = has_emptied(child); /* it may have become so before it was watched */
    }
    if (!empty) stop_rest(child);
    output_count(child);
    if (child->failed_step == 0) link_tell(child, NEWS_EXITED);
    if (empty) become_ended(child);
}

void child_heed_events(struct child *child)
{
    if (child->state == CHILD_EXITED && has_emptied(child)) become_ended(child);
}

bool child_heed_end(pid_t pid, int code, int signal)
{
    struct child *child = table_find_pid(pid);
    if (child == NULL) return false;
    start_close_given(child); /* a dead process shares nothing any more */
    start_heed_outcome(child, true);
    table_unset_pid(child);
    child_close_one(&child->pidfd);
    child_close_one(&child->notify);
    child_close_one(&child->channel); /* its last words are in the agent's copy */
    child->code = code;
    child->signal = signal;
    child->ended_ms = loop_now_ms();
    child->state = CHILD_EXITED;
    child->oom = (uint8_t)limits_find_oom(child);
    if (child->failed_step == 0) {
        log_line("%s %llu/%u: ended %s %d%s%s", child->identity.name,
                 (unsigned long long)child->identity.epoch, child->identity.incarnation,
                 signal != 0 ? "by signal" : "with code", signal != 0 ? signal : code,
                 child->oom != WARDEN_OOM_NONE ? " (out of memory)" : "",
                 child->fenced ? " (the lease has ended)" : "");
    }
    settle(child);
    return true;
}

/* The read ends are kept until all was read: by the agent, which has copies of them. */
static void close_drained(struct child *child)
{
    if (output_waits(child)) {
        loop_wake_at(loop_now_ms() + OUTPUT_POLL_MS);
    } else {
        child_close_one(&child->output[0]);
        child_close_one(&child->output[1]);
    }
}

void child_heed_tick(uint64_t now_ms)
{
    for (struct child *child = table_next(NULL); child != NULL; child = table_next(child)) {
        if (child->kill_sent && child->state != CHILD_ENDED && !child->unkillable) {
            if (now_ms >= child->killed_ms + UNKILLABLE_MS) child_complain(child);
            else loop_wake_at(child->killed_ms + UNKILLABLE_MS);
        }
        if (child->state == CHILD_ENDED && child->output[0] >= 0) {
            close_drained(child);
        } else if (child->state == CHILD_EXITED && child->events < 0) {
            loop_wake_at(now_ms + SESSION_POLL_MS);
            child_heed_events(child);
        }
    }
}

void child_complain(struct child *child)
{
    if (child->unkillable) return;
    /* A warden that was halted itself may not have seen the end yet. */
    if (child->state == CHILD_EXITED && !cgroup_is_weak()) child_heed_events(child);
    if (child->state == CHILD_ENDED) return;
    child->unkillable = true;
    log_line("%s %llu/%u: was killed and lives on: unkillable", child->identity.name,
             (unsigned long long)child->identity.epoch, child->identity.incarnation);
    link_tell(child, NEWS_UNKILLABLE);
}

void child_kill(struct child *child)
{
    if (!child->kill_sent) child->killed_ms = loop_now_ms();
    child->kill_sent = true;
    loop_wake_at(child->killed_ms + UNKILLABLE_MS);
    /* Itself first: one that was just cloned may not be in its cgroup yet (launch_move), nor have
     * made its session. */
    if (child->state < CHILD_EXITED) kill(child->pid, SIGKILL);
    if (cgroup_is_weak()) kill(-child->pid, SIGKILL);
    else cgroup_kill(&child->identity, child->fence);
}

void child_forget(const struct warden_identity *identity)
{
    struct child *child = table_find(identity);
    if (child == NULL || child->state != CHILD_ENDED) return;
    child_close(child);
    table_remove(child);
}
