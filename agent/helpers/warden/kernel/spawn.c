#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/helpers/warden/kernel/process_tag.h"
#include "lib/base/clock.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/model/limits.h"
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/keyctl.h>
#include <linux/sched.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NOFILE_DEFAULT 1024u /* programs that use select() break above it */
#define IOPRIO_WHO_PROCESS 1 /* of linux/ioprio.h, which older headers do not have */
#define PATH_DEFAULT "/usr/local/bin:/usr/bin:/bin"
#define EXIT_NOT_STARTED 127

#ifndef CLOSE_RANGE_UNSHARE
#define CLOSE_RANGE_UNSHARE (1U << 1)
#endif

static_assert(WARDEN_CHANNEL_FD == STDERR_FILENO + 1, "the outcome pipe comes right after it");

/* ---------------------------------------------------------------- clone */

static bool enters_late; /* see spawn_enter_cgroup_late */

void spawn_enter_cgroup_late(void)
{
    enters_late = true;
}

/* Only in a new process, before anything else. */
static void enter_cgroup(int cgroup)
{
    if (!kernel_file_write(cgroup, "cgroup.procs", "0")) _exit(EXIT_NOT_STARTED);
}

pid_t spawn_clone(int cgroup, bool *shared)
{
    bool clones_into = cgroup >= 0 && !enters_late;
    if (cgroup >= 0 && enters_late)
        *shared = false; /* it needs the cgroup's descriptor for a while */
    struct clone_args arguments = {
        .flags = (clones_into ? CLONE_INTO_CGROUP : 0) | (*shared ? CLONE_FILES : 0),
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

/* ---------------------------------------------------------------- attributes */

bool spawn_set_oom_score(int score)
{
    char text[16];
    snprintf(text, sizeof text, "%d", score);
    return kernel_file_write(AT_FDCWD, "/proc/self/oom_score_adj", text);
}

/* Children must not inherit the agent's OOM protection, priority or CPU affinity. Best effort: an
 * unprivileged user cannot undo all of them. */
static void drop_priorities(const struct warden_start *start)
{
    const struct sched_param ordinary = {.sched_priority = 0};
    cpu_set_t all[8];                                        /* as many as a kernel can have */
    bool is_key = strchr(start->identity.name, '/') != NULL; /* SERVICE/KEY */
    spawn_set_oom_score(is_key ? WARDEN_KEY_OOM_SCORE : 0);
    sched_setscheduler(0, SCHED_OTHER, &ordinary);
    setpriority(PRIO_PROCESS, 0, 0);
    syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, 0); /* that follows from the nice value */
    memset(all, 0xff, sizeof all);
    sched_setaffinity(0, sizeof all, all); /* the kernel limits this to the cpuset */
}

static bool set_open_files(const struct warden_start *start)
{
    struct rlimit limit;
    if (start->has_nofile) {
        limit.rlim_cur = limit.rlim_max = start->nofile;
    } else {
        /* The warden and the agent raise their own limit for all the pipes. Children must not
         * inherit that. */
        if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return false;
        limit.rlim_cur = limit.rlim_max < NOFILE_DEFAULT ? limit.rlim_max : NOFILE_DEFAULT;
    }
    return setrlimit(RLIMIT_NOFILE, &limit) == 0;
}

/* A service manager gives the agent a session keyring, which all users would share. A new one
 * counts towards the caller's quota of keys. Root's is large, except in a container. Any other
 * error means that the child cannot use keys either. */
static bool join_new_keyring(void)
{
    return syscall(SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, NULL) >= 0 || errno != EDQUOT;
}

static bool become_user(const struct warden_start *start)
{
    if (!start->set_user) return true;
    /* To the kernel -1 means "unchanged", which would be root. */
    if (start->uid == UINT32_MAX || start->gid == UINT32_MAX) {
        errno = EINVAL;
        return false;
    }
    bool has_keyring = join_new_keyring();
    gid_t groups[WARDEN_GROUPS_MAX];
    for (uint32_t i = 0; i < start->group_count; i++)
        groups[i] = start->groups[i];
    if (setgroups(start->group_count, groups) != 0) return false;
    if (setresgid(start->gid, start->gid, start->gid) != 0) return false;
    if (setresuid(start->uid, start->uid, start->uid) != 0) return false;
    return has_keyring || join_new_keyring();
}

bool spawn_become(const struct warden_start *start, const char *directory, pid_t parent,
                  enum warden_step *step)
{
    drop_priorities(start);
    umask((mode_t)start->umask);
    *step = WARDEN_STEP_LIMITS;
    if (!set_open_files(start)) return false;
    return spawn_become_user(start, directory, parent, step);
}

bool spawn_become_user(const struct warden_start *start, const char *directory, pid_t parent,
                       enum warden_step *step)
{
    *step = WARDEN_STEP_USER;
    if (!become_user(start)) return false;
    /* A change of user clears the parent-death signal, so set it afterwards. Then check that the
     * parent has not died already. */
    *step = WARDEN_STEP_CLONE;
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0) return false;
    if (getppid() != parent) {
        errno = ESRCH;
        return false;
    }
    *step = WARDEN_STEP_DIRECTORY;
    if (chdir(directory) != 0) return false;
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    return true;
}

/* ---------------------------------------------------------------- exec */

/* Whether it is text without #!. With #!, it is the interpreter that the kernel has refused. */
static bool is_plain_script(const char *path)
{
    char head[128];
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return false;
    ssize_t size = read(file, head, sizeof head);
    close(file);
    return size >= 0 && memchr(head, '\0', (size_t)size) == NULL &&
           !(size >= 2 && (memcmp(head, "#!", 2) == 0 || memcmp(head, "\177E", 2) == 0));
}

/* A script without #! is run by the shell, as in execvp. A binary for another architecture is
 * not. */
static void exec_file(const char *path, char *const *given, char *const *variables)
{
    execve(path, given, variables);
    if (errno != ENOEXEC) return;
    if (!is_plain_script(path)) {
        errno = ENOEXEC;
        return;
    }
    char *arguments[LIMIT_EXEC_STRINGS + 2] = {(char[]){"/bin/sh"}, (char *)path};
    for (size_t i = 1; given[i] != NULL; i++)
        arguments[i + 1] = given[i];
    execve(arguments[0], arguments, variables);
}

/* Joins the first `size` bytes of `part` with `command`. An empty part is the working directory. */
static bool join(char path[static PATH_MAX], const char *part, size_t size, const char *command)
{
    size_t length = strlen(command);
    if (size + 1 + length >= PATH_MAX) return false;
    char *end = mempcpy(path, part, size);
    if (size > 0) *end++ = '/';
    memcpy(end, command, length + 1);
    return true;
}

void spawn_exec(char *const *arguments, char *const *variables)
{
    const char *command = arguments[0];
    if (strchr(command, '/') != NULL) {
        exec_file(command, arguments, variables);
        return;
    }
    const char *search = PATH_DEFAULT;
    for (size_t i = 0; variables[i] != NULL; i++)
        if (strncmp(variables[i], "PATH=", 5) == 0) search = variables[i] + 5;
    bool denied = false;
    for (const char *part = search;;) {
        size_t size = strcspn(part, ":");
        char path[PATH_MAX];
        errno = ENAMETOOLONG;
        if (join(path, part, size, command)) exec_file(path, arguments, variables);
        if (errno == EACCES) {
            denied = true;
        } else if (errno != ENOENT && errno != ENOTDIR && errno != ENAMETOOLONG &&
                   errno != ESTALE && errno != ENODEV && errno != ETIMEDOUT) {
            return;
        }
        if (part[size] == '\0') break;
        part += size + 1;
    }
    errno = denied ? EACCES : ENOENT;
}

/* ---------------------------------------------------------------- a child of the warden */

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
    if (spawn->shared) {
        if (syscall(SYS_close_range, SPAWN_LOW_DESCRIPTORS, ~0U, CLOSE_RANGE_UNSHARE) != 0)
            return false;
        if (write(spawn->outcome, &copied, sizeof copied) != sizeof copied) return false;
    }
    if (dup2(spawn->input, STDIN_FILENO) < 0) return false;
    if (dup2(spawn->output, STDOUT_FILENO) < 0) return false;
    if (dup2(spawn->error, STDERR_FILENO) < 0) return false;
    bool has_channel = spawn->channel >= 0;
    if (has_channel) {
        if (!set_channel(spawn->channel, outcome)) return false;
    }
    int place = WARDEN_CHANNEL_FD + (has_channel ? 1 : 0);
    if (*outcome != place) {
        if (dup3(*outcome, place, O_CLOEXEC) < 0) return false;
    }
    *outcome = place;
    return syscall(SYS_close_range, place + 1, ~0U, 0) == 0;
}

[[noreturn]] void spawn_run(const struct spawn *spawn)
{
    struct spawn_outcome failure = {.step = WARDEN_STEP_CLONE};
    int outcome = spawn->outcome;
    setsid();
    process_tag_set(spawn->tag);
    if (!set_descriptors(spawn, &outcome)) goto failed;
    failure.step = WARDEN_STEP_LIMITS;
    if (!spawn->enter_limits(spawn->start, spawn->limits)) goto failed;
    enum warden_step step;
    bool became = spawn_become(spawn->start, spawn->strings->directory, spawn->warden, &step);
    failure.step = step;
    if (!became) goto failed;
    /* The warden may have been paused between its own test of the lease and the clone. */
    failure.step = WARDEN_STEP_LEASE;
    errno = ETIME;
    if (clock_boot_ms() >= spawn->latest_ms) goto failed;
    failure.step = WARDEN_STEP_EXEC;
    spawn_exec(spawn->strings->arguments, spawn->strings->variables);
failed:
    failure.error = errno;
    ssize_t ignored = write(outcome, &failure, sizeof failure);
    (void)ignored; /* there is nowhere to report it */
    _exit(EXIT_NOT_STARTED);
}
