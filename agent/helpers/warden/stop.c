#include "agent/helpers/warden/stop.h"
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/members.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/warden_log.h"
#include <errno.h>
#include <signal.h>

/* A runner stops waiting for its stop hooks this long before the kill, or at half time if that is
 * later. */
#define LAST_CALL_MS 10000
#define LEAVE_MAX_MS 600000 /* replaces an unlimited shutdown_ms when the node leaves */

/* To the main process. Its pid cannot be reused until we, its parent, have reaped it. */
static void send_signal(const struct process *process, int number)
{
    if (process->state >= PROCESS_EXITED) return;
    if (kill(process->pid, number) != 0 && errno != ESRCH)
        log_warning("%s: cannot send signal %d: %s", process->identity.name, number,
                    log_why(errno));
}

static bool has_runner(const struct process *process)
{
    return process->is_runner && process->state < PROCESS_EXITED;
}

static void send_to_runner(const struct process *process, enum runner_request request, int value)
{
    if (sigqueue(process->pid, SIGRTMIN + (int)request, (union sigval){.sival_int = value}) != 0)
        log_warning("%s: cannot send a request to its runner: %s", process->identity.name,
                    log_why(errno));
}

/* Without cgroups, finding a child's processes takes a scan of /proc. With many children to fence
 * there is no time for that. */
static bool has_no_time_to_scan(const struct process *process)
{
    return cgroup_is_weak() && fence_is_due(process);
}

/* Only after the main process has exited. Until then, it manages its subprocesses itself. */
static void signal_rest(const struct process *process)
{
    if (has_no_time_to_scan(process)) {
        kill(-process->pid, process->end->sent_signal);
        kill(-process->pid, SIGCONT);
        return;
    }
    members_signal(process, process->end->sent_signal);
    members_signal(process, SIGCONT);
}

static uint64_t last_call_ms(const struct process *process)
{
    uint64_t half_ms = (process->end->kill_ms - process->end->stop_ms) / 2;
    return process->end->kill_ms - (half_ms < LAST_CALL_MS ? half_ms : LAST_CALL_MS);
}

void stop_begin(struct process *process, int number, uint64_t now_ms, uint64_t kill_ms)
{
    warden_assert(process_is_live(process) && number > 0);
    if (process->end->sent_signal == 0) process->end->kill_ms = NEVER_MS;
    if (process->end->sent_signal != number) {
        freeze_interrupt(process);
        process->end->sent_signal = number;
        process->end->stop_ms = now_ms;
        process->last_call_sent = false;
        if (has_runner(process)) send_to_runner(process, RUNNER_STOP, number);
        else send_signal(process, number);
        send_signal(process, SIGCONT); /* a stopped process cannot handle the signal */
        if (process->state == PROCESS_EXITED) signal_rest(process);
    }
    if (kill_ms < process->end->kill_ms) process->end->kill_ms = kill_ms;
    if (process->end->kill_ms != NEVER_MS) loop_wake_at(last_call_ms(process));
}

/* Stops the process with its configured stop signal. */
static void stop_within(struct process *process, int64_t limit_ms)
{
    if (limit_ms == 0) {
        process_kill(process);
    } else {
        uint64_t now_ms = clock_boot_ms();
        stop_begin(process, process->stop_signal, now_ms, now_ms + (uint64_t)limit_ms);
    }
}

static void name_left(struct process *process)
{
    if (has_no_time_to_scan(process)) return;
    process->end->leftover_count =
        members_name(process, process->end->leftover_names, sizeof process->end->leftover_names);
}

void stop_rest(struct process *process)
{
    warden_assert(process->state == PROCESS_EXITED);
    if (process->kill_sent || process->end->late) {
        process_kill(process); /* what it had forked meanwhile too */
        return;
    }
    int64_t rest_ms = warden_rest_ms(process->shutdown_ms, process->end->code);
    uint64_t finish_by_ms = process->end->ended_ms + (uint64_t)rest_ms;
    if (process->is_job && process->end->sent_signal == 0 && clock_boot_ms() < finish_by_ms) {
        loop_wake_at(finish_by_ms); /* stop_on_tick calls this again */
        return;
    }
    name_left(process);
    if (process->end->leftover_count > 0)
        log_info("%s: the main process exited and left %u other process(es) running: %s",
                 process->identity.name, process->end->leftover_count,
                 process->end->leftover_names);
    if (process->end->sent_signal != 0) {
        signal_rest(process);
        return;
    }
    stop_within(process, rest_ms);
}

/* ---- on request ---- */

static struct process *find_live(const struct warden_identity *identity, const char *what)
{
    struct process *process = table_find(identity);
    if (process == NULL) {
        log_about(LOG_LEVEL_INFO, identity, "ignoring %s request: process not found", what);
        return NULL;
    }
    return process_is_live(process) ? process : NULL; /* its end is being reported */
}

void stop_child(const struct warden_stop *message)
{
    struct process *process = find_live(&message->identity, "a stop");
    uint64_t now_ms = clock_boot_ms();
    uint64_t kill_ms =
        message->kill_after_ms < 0 ? NEVER_MS : now_ms + (uint64_t)message->kill_after_ms;
    if (process == NULL) return;
    if (message->extend != 0) {
        if (process->end->sent_signal != 0 && kill_ms > process->end->kill_ms)
            process->end->kill_ms = kill_ms;
        return;
    }
    process->stopping = true;
    if (message->signal == 0) {
        log_info("%s: killed on request", process->identity.name);
        process_kill(process);
        return;
    }
    log_info("%s: stopping with signal %d", process->identity.name, message->signal);
    stop_begin(process, message->signal, now_ms, kill_ms);
}

void stop_signal(const struct warden_signal *message)
{
    struct process *process = find_live(&message->identity, "a signal");
    if (process == NULL) return;
    freeze_interrupt(process);
    if (has_runner(process)) send_to_runner(process, RUNNER_SIGNAL, message->signal);
    else if (process->state < PROCESS_EXITED) send_signal(process, message->signal);
    else members_signal(process, message->signal); /* the main process is gone */
}

void stop_forward_runner_request(const struct warden_runner_request *message)
{
    struct process *process = find_live(&message->identity, "a runner");
    if (process != NULL && has_runner(process))
        send_to_runner(process, (enum runner_request)message->request, message->value);
}

void stop_all(void)
{
    uint64_t now_ms = clock_boot_ms();
    TABLE_EACH (process) {
        if (!process_is_live(process) || process->kill_sent) continue;
        if (process->end->sent_signal != 0) {
            /* Bound an unlimited stop: there may be no agent left to do so. */
            if (process->end->kill_ms != NEVER_MS) continue;
            stop_begin(process, process->end->sent_signal, now_ms, now_ms + LEAVE_MAX_MS);
            continue;
        }
        process->stopping = true;
        stop_within(process, process->shutdown_ms < 0 ? LEAVE_MAX_MS : process->shutdown_ms);
    }
}

/* ---- deadlines ---- */

static void kill_late(struct process *process)
{
    process->end->late = true;
    if (process->state == PROCESS_EXITED) name_left(process);
    log_warning("%s: killed because it did not stop in time%s%s", process->identity.name,
                process->end->leftover_count > 0 ? "; processes that were still running: " : "",
                process->end->leftover_names);
    process_kill(process);
}

static void on_limit(struct process *process, uint64_t now_ms)
{
    uint64_t cleaned_ms = process->end->kill_ms + process->cleanup_ms;
    if (has_runner(process) && now_ms >= process->end->kill_ms && now_ms < cleaned_ms) {
        if (!process->end->late) send_to_runner(process, RUNNER_KILL, 0);
        process->end->late = true;
        loop_wake_at(cleaned_ms);
    } else if (now_ms >= process->end->kill_ms) {
        kill_late(process);
    } else if (now_ms < last_call_ms(process)) {
        loop_wake_at(last_call_ms(process));
    } else {
        if (has_runner(process) && !process->last_call_sent)
            send_to_runner(process, RUNNER_LAST_CALL, 0);
        process->last_call_sent = true;
        loop_wake_at(process->end->kill_ms);
    }
}

void stop_on_tick(uint64_t now_ms)
{
    TABLE_EACH (process) {
        if (!process_is_live(process)) continue;
        if (process->ends_with_lease) fence_enforce(process, now_ms);
        if (process->kill_sent) continue;
        if (process->is_job && process->state == PROCESS_EXITED && process->end->sent_signal == 0)
            stop_rest(process);
        if (process->end->sent_signal != 0 && process->end->kill_ms != NEVER_MS)
            on_limit(process, now_ms);
    }
    fence_on_tick(now_ms);
}
