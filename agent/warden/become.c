#include "agent/warden/become.h"
#include "model/limits.h"
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NOFILE_DEFAULT 1024u /* programs that use select() break above it */
#define IOPRIO_WHO_PROCESS 1 /* of linux/ioprio.h, which older headers do not have */
#define PATH_DEFAULT "/usr/local/bin:/usr/bin:/bin"

/* Children must not inherit the agent's OOM protection, priority or CPU affinity. Best effort: an
 * unprivileged user cannot undo all of them. */
static void drop_priorities(void)
{
    const struct sched_param ordinary = {.sched_priority = 0};
    cpu_set_t all[8]; /* as many as a kernel can have */
    int score = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (score >= 0) {
        ssize_t ignored = write(score, "0", 1);
        (void)ignored;
        close(score);
    }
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
        /* Warden and agent raise theirs for the pipes of all; that is not for the children. */
        if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return false;
        limit.rlim_cur = limit.rlim_max < NOFILE_DEFAULT ? limit.rlim_max : NOFILE_DEFAULT;
    }
    return setrlimit(RLIMIT_NOFILE, &limit) == 0;
}

static bool become_user(const struct warden_start *start)
{
    if (!start->set_user) return true;
    /* To the kernel -1 means "unchanged", which would be root. */
    if (start->uid == UINT32_MAX || start->gid == UINT32_MAX) {
        errno = EINVAL;
        return false;
    }
    gid_t groups[WARDEN_GROUPS_MAX];
    for (uint32_t i = 0; i < start->group_count; i++)
        groups[i] = start->groups[i];
    return setgroups(start->group_count, groups) == 0 &&
           setresgid(start->gid, start->gid, start->gid) == 0 &&
           setresuid(start->uid, start->uid, start->uid) == 0;
}

bool process_become(const struct warden_start *start, const char *directory, pid_t parent,
                    enum warden_step *step)
{
    drop_priorities();
    umask((mode_t)start->umask);
    *step = WARDEN_STEP_LIMITS;
    return set_open_files(start) && process_become_user(start, directory, parent, step);
}

bool process_become_user(const struct warden_start *start, const char *directory, pid_t parent,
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

/* A file without #! is for the shell, as execvp has it. */
static void exec_file(const char *path, char *const *given, char *const *variables)
{
    execve(path, given, variables);
    if (errno != ENOEXEC) return;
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

void exec_command(char *const *arguments, char *const *variables)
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
