/* isolate.c — what an isolated child gets besides the mounts of isolated_root.c and the network of
 * private_network.c: its other namespaces, the kernel's file systems, and the restrictions of its
 * processes (docs/design/isolation.md). */
#include "agent/helpers/runner/exec_context.h"
#include "lib/base/each.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/base/proc/proc.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NAMESPACES (CLONE_NEWNET | CLONE_NEWIPC | CLONE_NEWCGROUP)
/* It is created last, and shows that the sandbox is complete. */
#define READY_MARK ISOLATION_DIRECTORY "/ready"
#define PLAIN (MS_NOSUID | MS_NOEXEC | MS_NODEV)

/* Runtimes read their limits in /sys/fs/cgroup, and the node's cgroups would name all other
 * children. The kernel has only a few thousand terminals. */
static const struct kernel_mount {
    const char *path, *type;
    unsigned long flags;
    const char *options;
} kernel_mounts[] = {
    {"/sys/fs/cgroup", "cgroup2", PLAIN | MS_RDONLY, NULL},
    {"/dev/pts", "devpts", MS_NOSUID | MS_NOEXEC, "newinstance,ptmxmode=0666,mode=0620,max=64"},
};

/* ---------------------------------------------------------------- the runner */

bool isolation_begin(struct exec_context *context, struct start_failure *failure)
{
    context->warden = (int)syscall(SYS_pidfd_open, getppid(), 0);
    if (context->warden < 0) return exec_context_fail(failure, "isolation: cannot find the warden");
    /* Each connection to the child takes two of the runner's descriptors. */
    struct rlimit *files = &context->open_files;
    if (getrlimit(RLIMIT_NOFILE, files) == 0)
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files->rlim_max, files->rlim_max});
    Brood__Limits limits = spec_limits(context->spec);
    if (limits.has_nofile) *files = (struct rlimit){limits.nofile, limits.nofile};
    if (context->spec->image != NULL) image_root_begin(context);
    return true;
}

static bool mount_kernel_file_systems(struct start_failure *failure)
{
    EACH_IN (const struct kernel_mount, each, kernel_mounts, G_N_ELEMENTS(kernel_mounts)) {
        if (mount(each->type, each->path, each->type, each->flags, each->options) == 0) continue;
        if (errno != ENOENT && errno != ENODEV)
            return exec_context_fail(failure, "isolation: cannot mount '%s'", each->path);
    }
    return true;
}

bool isolation_finish(struct exec_context *context, struct start_failure *failure)
{
    if (unshare(CLONE_NEWIPC | CLONE_NEWCGROUP) != 0)
        return exec_context_fail(failure, "isolation: cannot create the namespaces");
    /* The /sys that all children share has no network interfaces. A runner that has made its own
     * has the right one already, which gives EBUSY. */
    if (!spec_has_private_network(context->spec)) {
        if (mount("sysfs", "/sys", "sysfs", PLAIN | MS_RDONLY, NULL) != 0 && errno != EBUSY)
            return exec_context_fail(failure, "isolation: cannot mount '/sys'");
    }
    if (!mount_kernel_file_systems(failure)) return false;
    if (context->spec->image != NULL) {
        if (!image_root_make(context, failure)) return false;
    } else {
        if (!etc_files_cover(context, failure)) return false;
        context->mount_changes = proc_open(PROC_SELF, "mountinfo", O_RDONLY);
    }
    if (mkdir(READY_MARK, 0700) == 0) return true;
    return exec_context_fail(failure, "isolation: cannot create " READY_MARK);
}

bool isolation_leave(const struct exec_context *context, struct start_failure *failure)
{
    if (context->warden >= 0 && setns(context->warden, NAMESPACES) != 0)
        return exec_context_fail(failure, "cannot leave the child's namespaces");
    return sandbox_leave(context, failure);
}

/* ---------------------------------------------------------------- checks and `brood exec` */

/* The agent has put this process only into the child's cgroup of version 2. The child's cgroups of
 * version 1 are below the agent's. */
static bool join_cgroup1(pid_t runner, const char *controller)
{
    char own[PATH_MAX], wanted[PATH_MAX], directory[PATH_MAX];
    if (!own_cgroup_read(0, controller, own) || !own_cgroup_read(runner, controller, wanted))
        return true;
    if (g_str_equal(own, wanted) || !g_str_has_prefix(wanted, own)) return true;
    if (own_cgroup_find(controller, directory) == 0) return true;
    g_autofree char *path = g_build_filename(directory, wanted + strlen(own), "cgroup.procs", NULL);
    return kernel_file_write(AT_FDCWD, path, "0");
}

bool isolation_join(const struct view *view, pid_t runner, struct start_failure *failure)
{
    static const char *const controllers[] = {"memory", "pids", "cpu"};
    struct stat status;
    if (fstatat(view->root, &READY_MARK[1], &status, AT_SYMLINK_NOFOLLOW) != 0)
        return exec_context_fail(failure, "the child's sandbox is not ready");
    for (size_t i = 0; i < G_N_ELEMENTS(controllers); i++)
        if (!join_cgroup1(runner, controllers[i]))
            return exec_context_fail(failure, "cannot join the child's %s cgroup", controllers[i]);
    int process = (int)syscall(SYS_pidfd_open, runner, 0);
    if (process >= 0 && setns(process, NAMESPACES) == 0) return true;
    return exec_context_fail(failure, "cannot enter the child's namespaces");
}

/* ---------------------------------------------------------------- each process */

static bool limit_file_size(uint64_t bytes)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_FSIZE, &limit) != 0) return false;
    limit.rlim_cur = MIN(limit.rlim_cur, bytes);
    return setrlimit(RLIMIT_FSIZE, &limit) == 0;
}

static bool sets_core_limit(const Brood__ChildSpec *spec)
{
    EACH_REPEATED (const Brood__StringEntry, entry, spec_process(spec), rlimits)
        if (g_str_equal(entry->key, "core")) return true;
    return false;
}

bool isolation_limit_files(const struct exec_context *context, struct start_failure *failure)
{
    if (spec_limits(context->spec).disk_bytes == 0) return true;
    /* If disk_limit.c restrains the child, a write must fail instead of killing the process. */
    signal(SIGXFSZ, SIG_IGN);
    /* The node's handler would store core dumps outside of the child's directories. */
    if (limit_file_size(context->file_size_limit) &&
        (sets_core_limit(context->spec) || setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}) == 0))
        return true;
    return exec_context_fail(failure, "cannot limit the size of files");
}

bool isolation_filter_calls(const struct exec_context *context, struct start_failure *failure)
{
    const ProtobufCBinaryData *bytes = &context->request->sandbox->syscall_filter;
    const struct sock_fprog program = {
        .len = (unsigned short)(bytes->len / sizeof(struct sock_filter)),
        .filter = (void *)bytes->data};
    /* Without a listener, a denied call fails in the same way, but nobody says so. A filter of a
     * container's runtime may have the only listener that a process can have. */
    int listener = context->runner_socket < 0
                       ? -1
                       : (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                                      SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
    if (listener >= 0) {
        descriptor_send(context->runner_socket, "", 1, listener);
        close(listener);
        return true;
    }
    if (syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0, &program) == 0) return true;
    return exec_context_fail(failure, "isolation: cannot load the system call filter");
}
