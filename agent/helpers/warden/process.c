#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/escaped.h"
#include "agent/helpers/warden/kernel/limits.h"
#include "agent/helpers/warden/kernel/notify_bind.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/output_drain.h"
#include "agent/helpers/warden/start.h"
#include "agent/helpers/warden/stop.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/exit_text.h"
#include "lib/base/log/trace.h"
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#define EMPTY_POLL_MS 10 /* how often leftover processes are polled if no cgroup can be watched */
#define OUTPUT_POLL_MS 1000
#define UNKILLABLE_MS 5000 /* a process that survives SIGKILL this long is reported */

static unsigned live_count;

void process_close_one(int *descriptor)
{
    if (*descriptor < 0) return;
    close(*descriptor);
    *descriptor = -1;
}

/* Tells the agent which calls can safely go to the next process. The bytes are taken out, because a
 * leftover process could still read them, and in one read, so that they are surely the last ones.
 */
static void report_unread(int peer)
{
    static char bytes[256 * 1024]; /* more than a socket holds by default */
    if (shutdown(peer, SHUT_RD) != 0) return;
    ssize_t unread = recv(peer, bytes, sizeof bytes, MSG_DONTWAIT);
    if (unread <= 0 || (size_t)unread == sizeof bytes) return;
    int size = snprintf(bytes, sizeof bytes, WARDEN_UNREAD_LINE, (int)unread);
    send(peer, bytes, (size_t)size, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void close_sockets(struct process *process)
{
    if (process->channel_peer >= 0 && process->connection < 0) report_unread(process->channel_peer);
    if (process->notify >= 0) notify_unlink(process->notify);
    process_close_one(&process->notify);
    process_close_one(&process->channel);
    process_close_one(&process->channel_peer);
    process_close_one(&process->connection);
}

void process_close(struct process *process)
{
    process_close_one(&process->output[0]);
    process_close_one(&process->output[1]);
    close_sockets(process);
    process_close_one(&process->outcome);
    start_close_given(process);
    process_close_one(&process->events);
}

unsigned process_live_count(void)
{
    return live_count;
}

void process_enter(struct process *process, enum process_state state)
{
    static const char *const names[] = {[PROCESS_STARTING] = "starting",
                                        [PROCESS_RUNNING] = "running",
                                        [PROCESS_EXITED] = "exited",
                                        [PROCESS_ENDED] = "ended"};
    warden_assert(state != PROCESS_FREE);
    process->state = (uint8_t)state;
    trace_record(TRACE_CHILD, "%s %s epoch=%llu incarnation=%u pid=%d", process->identity.name,
                 names[state], (unsigned long long)process->identity.epoch,
                 process->identity.incarnation, process->pid);
}

void process_begin(struct process *process, pid_t pid)
{
    warden_assert(process->state == PROCESS_FREE && pid > 0);
    table_set_pid(process, pid);
    live_count++;
    process_enter(process, PROCESS_STARTING);
}

void process_fail(struct process *process, enum warden_step step, int error)
{
    warden_assert(!process_is_live(process) && step != 0);
    log_about(LOG_LEVEL_WARNING, &process->identity, "start failed at step %d: %s", (int)step,
              log_why(error));
    process_close(process);
    process->failed_step = (uint8_t)step;
    process->end->failed_error = error;
    process_enter(process, PROCESS_ENDED);
    process->end->ended_ms = clock_boot_ms();
    link_notify(process, UNSENT_NOT_STARTED);
}

/* All of its processes have exited. */
static void become_ended(struct process *process)
{
    warden_assert(process->state == PROCESS_EXITED && live_count > 0);
    freeze_interrupt(process);
    process_enter(process, PROCESS_ENDED);
    live_count--;
    process_close_one(&process->events);
    limits_remove(process);
    if (process->failed_step != 0) {
        process_fail(process, process->failed_step, process->end->failed_error);
        return;
    }
    link_notify(process, UNSENT_EMPTY);
    loop_wake_at(clock_boot_ms() + OUTPUT_POLL_MS);
}

/* The kernel does not reuse a process group's id while it has members. */
static bool session_is_empty(const struct process *process)
{
    return kill(-process->pid, 0) != 0 && errno == ESRCH;
}

static bool remove_cgroup_if_empty(const struct process *process)
{
    if (process->events >= 0 && cgroup_is_populated(process->events)) return false;
    if (cgroup_remove(process)) return true;
    if (process->events < 0) return false; /* the tick polls again */
    if (!cgroup_remove_tree(process))
        log_about(LOG_LEVEL_WARNING, &process->identity, "cannot remove its empty cgroup: %s",
                  log_why(errno));
    return true;
}

/* After the main process has ended: have all the others? */
static bool has_emptied(struct process *process)
{
    if (cgroup_is_weak()) return session_is_empty(process);
    if (!process->cgroup_emptied) {
        if (!remove_cgroup_if_empty(process)) return false;
    }
    process->cgroup_emptied = true;
    process_close_one(&process->events);
    return !escaped_may_remain(process);
}

static void watch(struct process *process)
{
    if (!cgroup_is_weak()) process->events = cgroup_watch(process);
    if (process->events >= 0) {
        if (!loop_add(process->events, EPOLLPRI | EPOLLERR, SOURCE_EVENTS, process->identity.slot))
            process_close_one(&process->events);
    }
    if (process->events < 0) loop_wake_at(clock_boot_ms() + EMPTY_POLL_MS);
}

/* The main process was reaped. Usually nothing is left; otherwise stop the rest. */
static void settle(struct process *process)
{
    bool empty = has_emptied(process);
    if (!empty) {
        watch(process);
        empty = has_emptied(process); /* it may have become so before it was watched */
    }
    if (!empty) stop_rest(process);
    output_count(process);
    if (process->failed_step == 0) link_notify(process, UNSENT_EXITED);
    if (empty) become_ended(process);
}

void process_on_events(struct process *process)
{
    if (process->state == PROCESS_EXITED && has_emptied(process)) become_ended(process);
}

bool process_on_end(pid_t pid, int code, int signal)
{
    struct process *process = table_find_pid(pid);
    if (process == NULL) return false;
    freeze_interrupt(process);
    start_close_given(process); /* a dead process shares nothing any more */
    start_on_outcome(process, true);
    table_unset_pid(process);
    close_sockets(process); /* the agent's copies can still be read */
    process->end->code = code;
    process->end->signal = signal;
    process->end->ended_ms = clock_boot_ms();
    process_enter(process, PROCESS_EXITED);
    struct oom_kills kills = limits_count_oom_kills(process);
    process->end->oom = (uint8_t)kills.cause;
    process->end->oom_kills = kills.count;
    if (process->failed_step == 0) {
        log_about(LOG_LEVEL_INFO, &process->identity, "%s%s%s", exit_text(code, signal, NULL).text,
                  process->end->oom != WARDEN_OOM_NONE ? " (after an OOM kill)" : "",
                  process->fenced ? " (lease expired)" : "");
    }
    settle(process);
    return true;
}

/* The read ends are kept until the agent, which has copies of them, has read all output. */
static void close_drained(struct process *process)
{
    if (output_waits(process)) {
        loop_wake_at(clock_boot_ms() + OUTPUT_POLL_MS);
    } else {
        process_close_one(&process->output[0]);
        process_close_one(&process->output[1]);
    }
}

void process_on_tick(uint64_t now_ms)
{
    TABLE_EACH (process) {
        if (process->kill_sent && process_is_live(process)) escaped_kill(process);
        if (process->kill_sent && process->state != PROCESS_ENDED && !process->unkillable) {
            if (now_ms >= process->end->killed_ms + UNKILLABLE_MS)
                process_report_unkillable(process);
            else loop_wake_at(process->end->killed_ms + UNKILLABLE_MS);
        }
        if (process->state == PROCESS_ENDED && process->output[0] >= 0) {
            close_drained(process);
        } else if (process->state == PROCESS_EXITED && process->events < 0) {
            /* Escaped processes need no polling, because reaping an orphan causes a tick. */
            if (!process->cgroup_emptied) loop_wake_at(now_ms + EMPTY_POLL_MS);
            process_on_events(process);
        }
    }
}

void process_report_unkillable(struct process *process)
{
    if (process->unkillable) return;
    /* If the warden was paused, it may not have seen the end yet. */
    if (process->state == PROCESS_EXITED && !cgroup_is_weak()) process_on_events(process);
    if (process->state == PROCESS_ENDED) return;
    process->unkillable = true;
    log_about(LOG_LEVEL_WARNING, &process->identity, "unkillable: still running after SIGKILL");
    link_notify(process, UNSENT_UNKILLABLE);
}

void process_kill(struct process *process)
{
    warden_assert(process_is_live(process) && process->pid > 0);
    if (!process->kill_sent) process->end->killed_ms = clock_boot_ms();
    process->kill_sent = true;
    /* The tick kills the escaped processes, so that the search delays no other kill of a fence. */
    loop_wake_at(clock_boot_ms());
    /* The main process first: just after the clone it may not be in its cgroup
     * (spawn_enter_cgroup_late) or session yet. */
    if (process->state < PROCESS_EXITED) kill(process->pid, SIGKILL);
    if (cgroup_is_weak()) kill(-process->pid, SIGKILL);
    else cgroup_kill(process);
    freeze_interrupt(process); /* only now, so that what was frozen does not run again */
}

void process_forget(const struct warden_identity *identity)
{
    struct process *process = table_find(identity);
    if (process == NULL || process->state != PROCESS_ENDED) return;
    process_close(process);
    table_remove(process);
}
