#include "agent/helpers/warden/start.h"
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/escaped.h"
#include "agent/helpers/warden/kernel/limits.h"
#include "agent/helpers/warden/kernel/notify_bind.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/warden_log.h"
#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define NOTIFY_PREFIX "NOTIFY_SOCKET="

static_assert(SPAWN_LOW_DESCRIPTORS - 1 <= UINT8_MAX, "process.given has a byte for each");

static int null_input = -1;
static pid_t warden;
static bool starts_refused;

bool start_open(void)
{
    warden = getpid();
    null_input = open("/dev/null", O_RDONLY | O_CLOEXEC);
    return null_input >= 0 && null_input < SPAWN_LOW_DESCRIPTORS;
}

void start_refuse_all(void)
{
    starts_refused = true;
}

static void refuse(const struct warden_identity *identity, enum warden_step step, int error)
{
    log_about(LOG_LEVEL_WARNING, identity, "start refused: %s",
              step == WARDEN_STEP_LEASE ? "the lease has expired or is about to expire"
                                        : log_why(error));
    link_refuse(identity, step, error);
}

/* A new entry in the table, or NULL after refusing the start. */
static struct process *admit(const struct warden_start *start)
{
    const struct warden_identity *identity = &start->identity;
    struct process *former = table_find_name(identity->name);
    if (former != NULL && former->state != PROCESS_ENDED) {
        if (former == table_find(identity)) log_about(LOG_LEVEL_INFO, identity, "already running");
        else refuse(identity, WARDEN_STEP_TABLE, EEXIST);
        return NULL;
    }
    if (starts_refused && !warden_is_cleanup(identity)) {
        refuse(identity, WARDEN_STEP_TABLE, ESHUTDOWN);
        return NULL;
    }
    if (!fence_allows_start(start)) {
        refuse(identity, WARDEN_STEP_LEASE, ETIME);
        return NULL;
    }
    if (former != NULL) process_forget(&former->identity);
    struct process *process = table_insert(identity, process_close);
    if (process == NULL) refuse(identity, WARDEN_STEP_TABLE, ENOSPC);
    return process;
}

static const char *find_notify_path(char *const *variables)
{
    for (; *variables != NULL; variables++)
        if (strncmp(*variables, NOTIFY_PREFIX, sizeof NOTIFY_PREFIX - 1) == 0)
            return *variables + sizeof NOTIFY_PREFIX - 1;
    return "";
}

static void close_pair(int pair[2])
{
    process_close_one(&pair[0]);
    process_close_one(&pair[1]);
}

/* Renumbers a descriptor to above those that a new process copies. */
static int raised(int descriptor)
{
    if (descriptor < 0) return -1;
    int high = fcntl(descriptor, F_DUPFD_CLOEXEC, SPAWN_LOW_DESCRIPTORS);
    if (high < 0) return descriptor;
    close(descriptor);
    return high;
}

/* The descriptors that a start needs until it is complete; initially all -1. */
struct pipes {
    int output[2], error[2], outcome[2];
    int channel[2]; /* ours, the child's */
    int cgroup;
};

/* So that the child, whoever it runs as, can open /dev/stdout and /dev/stderr. */
static bool chown_output(const struct pipes *pipes, const struct warden_start *start)
{
    if (!start->set_user) return true;
    if (fchown(pipes->output[1], start->uid, start->gid) != 0) return false;
    return fchown(pipes->error[1], start->uid, start->gid) == 0;
}

/* Also makes the cgroup and prepares the limits. */
static bool open_pipes(struct pipes *pipes, struct process *process,
                       const struct warden_start *start, enum warden_step *step)
{
    *pipes = (struct pipes){{-1, -1}, {-1, -1}, {-1, -1}, {-1, -1}, -1};
    *step = WARDEN_STEP_CLONE;
    if (start->channel && socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pipes->channel) != 0)
        return false;
    if (pipe2(pipes->output, O_CLOEXEC) != 0 || pipe2(pipes->error, O_CLOEXEC) != 0 ||
        pipe2(pipes->outcome, O_CLOEXEC | O_NONBLOCK) != 0) {
        return false;
    }
    *step = WARDEN_STEP_USER;
    if (!chown_output(pipes, start)) return false;
    if (!cgroup_is_weak()) {
        *step = WARDEN_STEP_CGROUP;
        pipes->cgroup = cgroup_make(process);
        if (pipes->cgroup < 0) return false;
    }
    *step = WARDEN_STEP_LIMITS;
    return limits_prepare(process, start, pipes->cgroup);
}

static void close_pipes(struct pipes *pipes)
{
    close_pair(pipes->output);
    close_pair(pipes->error);
    close_pair(pipes->outcome);
    close_pair(pipes->channel);
    process_close_one(&pipes->cgroup);
}

/* Clones it; -1 with errno. The new process shares our descriptors until it has copied those below
 * SPAWN_LOW_DESCRIPTORS: to copy, and to close, the pipes of all other children would cost far
 * more than all the rest (a millisecond at 3000 children). */
static pid_t clone_process(struct process *process, const struct warden_start *start,
                           const struct request_strings *strings, struct pipes *pipes)
{
    struct spawn spawn = {
        .start = start,
        .strings = strings,
        .warden = warden,
        .tag = escaped_tag(process),
        .input = null_input,
        .output = pipes->output[1],
        .error = pipes->error[1],
        .outcome = pipes->outcome[1],
        .enter_limits = limits_enter,
        .channel = pipes->channel[1],
        .latest_ms = fence_latest_start_ms(start),
    };
    memcpy(spawn.limits, process->limits, sizeof spawn.limits); /* it inherits no table */
    spawn.shared = spawn.output < SPAWN_LOW_DESCRIPTORS && spawn.error < SPAWN_LOW_DESCRIPTORS &&
                   spawn.outcome < SPAWN_LOW_DESCRIPTORS && spawn.channel < SPAWN_LOW_DESCRIPTORS;
    pid_t pid = spawn_clone(pipes->cgroup, &spawn.shared);
    if (pid == 0) spawn_run(&spawn);
    if (pid < 0) return pid;
    process->output[0] = raised(pipes->output[0]);
    process->output[1] = raised(pipes->error[0]);
    process->outcome = raised(pipes->outcome[0]);
    process->channel = raised(pipes->channel[0]);
    if (start->channel)
        process->channel_peer = fcntl(spawn.channel, F_DUPFD_CLOEXEC, SPAWN_LOW_DESCRIPTORS);
    pipes->output[0] = pipes->error[0] = pipes->outcome[0] = pipes->channel[0] = -1;
    if (spawn.shared) { /* closed once the process reports that it has unshared */
        process->given[0] = (uint8_t)spawn.output;
        process->given[1] = (uint8_t)spawn.error;
        process->given[2] = (uint8_t)spawn.outcome;
        process->given[3] = spawn.channel >= 0 ? (uint8_t)spawn.channel : 0;
        pipes->output[1] = pipes->error[1] = pipes->outcome[1] = pipes->channel[1] = -1;
    }
    return pid;
}

void start_child(const struct warden_start *start, const struct request_strings *strings)
{
    struct process *process = admit(start);
    if (process == NULL) return;
    freeze_interrupt(process);
    enum warden_step step;
    struct pipes pipes;
    pid_t pid = -1;
    process->started_ms = clock_boot_ms(); /* before the clone, so that no descendant is older */
    process->ends_with_lease = start->ends_with_lease != WARDEN_FENCE_NEVER;
    process->suspendable = start->ends_with_lease == WARDEN_FENCE_UNLESS_SUSPENDED;
    if (start->notify) {
        process->notify = raised(notify_bind(find_notify_path(strings->variables)));
        if (process->notify < 0) {
            process_fail(process, WARDEN_STEP_NOTIFY, errno);
            return;
        }
    }
    if (open_pipes(&pipes, process, start, &step)) {
        step = WARDEN_STEP_CLONE;
        pid = clone_process(process, start, strings, &pipes);
    }
    int error = errno;
    bool made_cgroup = pipes.cgroup >= 0;
    close_pipes(&pipes);
    if (pid < 0) {
        if (made_cgroup) cgroup_remove(process);
        limits_remove(process);
        process_fail(process, step, error);
        return;
    }
    process_begin(process, pid);
    process->stop_signal = (uint8_t)start->stop_signal;
    process->shutdown_ms = start->shutdown_ms;
    process->is_runner = start->header.kind == WARDEN_START_RUNNER;
    process->is_job = start->header.kind == WARDEN_START_JOB;
    process->had_channel = start->channel != 0;
    process->cleanup_ms = strings->cleanup_ms;
    fence_watch(process);
    if (!loop_add(process->outcome, EPOLLIN, SOURCE_OUTCOME, process->identity.slot)) {
        /* The agent will see it as starting until it ends. */
        log_warning("%s: cannot monitor whether the process starts: %s", process->identity.name,
                    log_why(errno));
    }
}

void start_close_given(struct process *process)
{
    for (size_t i = 0; i < sizeof process->given / sizeof process->given[0]; i++)
        if (process->given[i] != 0) close(process->given[i]);
    memset(process->given, 0, sizeof process->given);
}

void start_on_outcome(struct process *process, bool dead)
{
    struct spawn_outcome outcome;
    if (process->outcome < 0) return;
    for (;;) {
        ssize_t size = read(process->outcome, &outcome, sizeof outcome);
        if (size < 0) {
            if (errno == EINTR) continue;
            /* Another new process may hold a copy of the pipe for another moment. */
            if (dead) break;
            return;
        }
        if (size == 0) break;
        if (outcome.step != 0) {
            process_close_one(&process->outcome);
            start_close_given(process);
            process->failed_step = (uint8_t)outcome.step;
            process->end->failed_error = outcome.error;
            return; /* reported when it is reaped */
        }
        start_close_given(process);
    }
    process_close_one(&process->outcome);
    process->exec_done = true;
    process_enter(process, PROCESS_RUNNING);
    log_about(LOG_LEVEL_INFO, &process->identity, "started, pid %d", process->pid);
    link_notify(process, UNSENT_STARTED);
    if (process->notify >= 0) link_notify(process, UNSENT_NOTIFY);
    if (process->connection >= 0) link_notify(process, UNSENT_CONNECTED);
}
