#include "agent/helpers/runner/child_processes.h"
#include "agent/helpers/runner/descendants.h"
#include "lib/base/each.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define LIMIT_PASSES_MAX 8 /* a hostile child can keep changing its limits */

static bool add_cgroup(int at, const char *name, void *data)
{
    GArray *pids = data;
    g_autofree char *path = g_build_filename(name, "cgroup.procs", NULL);
    struct lines lines;
    if (!lines_open(&lines, at, path)) return true;
    for (char line[32]; lines_next(&lines, line, sizeof line);) {
        pid_t pid = atoi(line);
        if (pid > 0) g_array_append_val(pids, pid);
    }
    lines_close(&lines);
    kernel_tree_each_at(at, name, add_cgroup, pids);
    return true;
}

GArray *child_processes_list(const Brood__RunnerRequest *request)
{
    GArray *pids =
        request->weak ? descendants_of(getpid()) : g_array_new(FALSE, FALSE, sizeof(pid_t));
    if (!request->weak) add_cgroup(AT_FDCWD, OWN_CGROUP, pids);
    for (guint i = pids->len; i > 0; i--)
        if (!proc_has_user(g_array_index(pids, pid_t, i - 1), request->uid))
            g_array_remove_index_fast(pids, i - 1);
    return pids;
}

void child_processes_kill(const Brood__RunnerRequest *request)
{
    g_autoptr(GArray) pids = child_processes_list(request);
    EACH_ELEMENT (const pid_t, pid, pids)
        kill(*pid, SIGKILL);
}

enum pass { PASS_UNCHANGED, PASS_CHANGED, PASS_DENIED };

static enum pass limit_files(const GArray *pids, uint64_t before_bytes, uint64_t bytes)
{
    enum pass pass = PASS_UNCHANGED;
    EACH_ELEMENT (const pid_t, pid, pids) {
        struct rlimit limit;
        if (prlimit(*pid, RLIMIT_FSIZE, NULL, &limit) != 0) {
            if (errno == EPERM) return PASS_DENIED;
            continue;
        }
        if (limit.rlim_cur <= bytes && (limit.rlim_cur > before_bytes || bytes <= before_bytes))
            continue;
        if (limit.rlim_cur != MIN(bytes, limit.rlim_max)) pass = PASS_CHANGED;
        limit.rlim_cur = MIN(bytes, limit.rlim_max);
        prlimit(*pid, RLIMIT_FSIZE, &limit, NULL);
    }
    return pass;
}

static enum pass limit_present_processes(const Brood__RunnerRequest *request, uint64_t before_bytes,
                                         uint64_t bytes)
{
    g_autoptr(GArray) pids = child_processes_list(request);
    enum pass pass = limit_files(pids, before_bytes, bytes);
    if (pass != PASS_DENIED) return pass;
    /* Without CAP_SYS_RESOURCE, as in many containers, the caller needs the child's real ids. The
     * child can send signals to such a process, so the runner must not take them itself. */
    pid_t helper = fork();
    if (helper == 0) {
        if (setresgid(request->gid, (gid_t)-1, (gid_t)-1) != 0) _exit(PASS_DENIED);
        if (setresuid(request->uid, (uid_t)-1, (uid_t)-1) != 0) _exit(PASS_DENIED);
        _exit((int)limit_files(pids, before_bytes, bytes));
    }
    int status = W_EXITCODE(PASS_DENIED, 0);
    while (helper > 0 && waitpid(helper, &status, WUNTRACED) == helper && WIFSTOPPED(status))
        kill(helper, SIGKILL);
    return WIFEXITED(status) ? (enum pass)WEXITSTATUS(status) : PASS_DENIED;
}

/* A process that is forked during a pass may inherit the old limit. */
void child_processes_limit_files(const Brood__RunnerRequest *request, uint64_t before_bytes,
                                 uint64_t bytes)
{
    for (unsigned count = 0; count < LIMIT_PASSES_MAX; count++)
        if (limit_present_processes(request, before_bytes, bytes) != PASS_CHANGED) return;
}
