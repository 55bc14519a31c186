#include "agent/warden/spawn.h"
#include "agent/warden/become.h"
#include "agent/warden/limits.h"
#include "agent/warden/loop.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define EXIT_NOT_STARTED 127

#ifndef CLOSE_RANGE_UNSHARE
#define CLOSE_RANGE_UNSHARE (1U << 1)
#endif

_Static_assert(WARDEN_CHANNEL_FD == STDERR_FILENO + 1, "the outcome pipe comes right after it");

static bool enters_late; /* see spawn_enter_cgroup_late */

void spawn_enter_cgroup_late(void)
{
    enters_late = true;
}

/* Only in a new process, before anything else. */
static void enter_cgroup(int cgroup)
{
    int procs = openat(cgroup, "cgroup.procs", O_WRONLY | O_CLOEXEC);
    if (procs < 0 || write(procs, "0", 1) != 1) _exit(EXIT_NOT_STARTED);
    close(procs);
}

pid_t spawn_clone(int cgroup, bool *shared, int *pidfd)
{
    *pidfd = -1;
    bool clones_into = cgroup >= 0 && !enters_late;
    if (cgroup >= 0 && enters_late)
        *shared = false; /* it needs the cgroup's descriptor for a while */
    struct clone_args arguments = {
        .flags = CLONE_PIDFD | (clones_into ? CLONE_INTO_CGROUP : 0) | (*shared ? CLONE_FILES : 0),
        .pidfd = (uint64_t)(uintptr_t)pidfd,
        .exit_signal = SIGCHLD,
        .cgroup = clones_into ? (uint64_t)cgroup : 0,
    };
    long pid = syscall(SYS_clone3, &arguments, sizeof arguments);
    if (pid == 0 && cgroup >= 0 && enters_late) enter_cgroup(cgroup);
    /* Some sandboxes pretend that clone3 does not exist; sessions work without it. */
    if (pid < 0 && errno == ENOSYS && cgroup < 0) {
        *shared = false;
        pid = fork();
    }
    return (pid_t)pid;
}

/* Puts the channel at WARDEN_CHANNEL_FD, after renumbering the outcome pipe if that is there. */
static bool set_channel(int channel, int *outcome)
{
    if (*outcome == WARDEN_CHANNEL_FD) {
        *outcome = fcntl(*outcome, F_DUPFD_CLOEXEC, WARDEN_CHANNEL_FD + 1);
        if (*outcome < 0) return false;
    }
    if (channel == WARDEN_CHANNEL_FD) return fcntl(channel, F_SETFD, 0) == 0;
    return dup2(channel, WARDEN_CHANNEL_FD) >= 0;
}

/* Closes the copies of the warden's descriptors at once, so that no start that is slow (a directory
 * on a dead file server) holds the pipes and the socket of others open. `outcome` is set to where
 * the outcome pipe is then. */
static bool set_descriptors(const struct spawn *spawn, int *outcome)
{
    const struct spawn_outcome copied = {.step = 0};
    if (spawn->shared &&
        (syscall(SYS_close_range, SPAWN_LOW_DESCRIPTORS, ~0U, CLOSE_RANGE_UNSHARE) != 0 ||
         write(spawn->outcome, &copied, sizeof copied) != sizeof copied)) {
        return false;
    }
    if (dup2(spawn->input, STDIN_FILENO) < 0 || dup2(spawn->output, STDOUT_FILENO) < 0 ||
        dup2(spawn->error, STDERR_FILENO) < 0) {
        return false;
    }
    bool has_channel = spawn->channel >= 0;
    if (has_channel && !set_channel(spawn->channel, outcome)) return false;
    int place = WARDEN_CHANNEL_FD + (has_channel ? 1 : 0);
    if (*outcome != place && dup3(*outcome, place, O_CLOEXEC) < 0) return false;
    *outcome = place;
    return syscall(SYS_close_range, place + 1, ~0U, 0) == 0;
}

_Noreturn void spawn_run(const struct spawn *spawn)
{
    struct spawn_outcome failure = {.step = WARDEN_STEP_CLONE};
    int outcome = spawn->outcome;
    setsid();
    if (!set_descriptors(spawn, &outcome)) goto failed;
    failure.step = WARDEN_STEP_LIMITS;
    if (!limits_enter(spawn->start, spawn->limits)) goto failed;
    enum warden_step step;
    bool became = process_become(spawn->start, spawn->strings->directory, spawn->warden, &step);
    failure.step = step;
    if (!became) goto failed;
    /* The warden may have been paused between its own test of the lease and the clone. */
    failure.step = WARDEN_STEP_LEASE;
    errno = ETIME;
    if (clock_boot_ms() >= spawn->latest_ms) goto failed;
    failure.step = WARDEN_STEP_EXEC;
    exec_command(spawn->strings->arguments, spawn->strings->variables);
failed:
    failure.error = errno;
    ssize_t ignored = write(outcome, &failure, sizeof failure);
    (void)ignored; /* nobody is left to be told */
    _exit(EXIT_NOT_STARTED);
}
