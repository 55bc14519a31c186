#include "agent/isolation/syscall_filter.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/lock_scope.h"
#include <errno.h>
#include <linux/falloc.h>
#include <linux/ioctl.h>
#include <netinet/in.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The kernel ignores the upper half of an argument of type int, so the filter must too. */
#define INT_IS(argument, value) SCMP_CMP64(argument, SCMP_CMP_MASKED_EQ, UINT32_MAX, value)
#define BITS_ARE(argument, mask, value) SCMP_CMP64(argument, SCMP_CMP_MASKED_EQ, mask, value)
#define IS_NULL(argument) SCMP_CMP64(argument, SCMP_CMP_EQ, 0, 0)
#define ABOVE(argument, value) SCMP_CMP64(argument, SCMP_CMP_GT, value, 0)
#define RULE(call, error, ...)                                                                     \
    {                                                                                              \
        #call, error, sizeof((struct scmp_arg_cmp[]){__VA_ARGS__}) / sizeof(struct scmp_arg_cmp),  \
        {                                                                                          \
            __VA_ARGS__                                                                            \
        }                                                                                          \
    }

#ifdef __s390__
#define CLONE_FLAGS 1 /* the number of that argument */
#else
#define CLONE_FLAGS 0
#endif
/* libseccomp 2.5 does not know it. New calls are numbered alike on all architectures. */
#define SETXATTRAT (SYS_openat2 + 26)
/* The type and number of an ioctl(2) request, without its size. */
#define IOCTL_IS(type, number) BITS_ARE(1, UINT16_MAX, _IO(type, number))

struct rule {
    const char *call;
    int error; /* 0: the call succeeds without an effect */
    unsigned count;
    struct scmp_arg_cmp conditions[2];
};

/* Most of these need a capability anyway, but the kernel does work before it checks that. */
static const char *const forbidden[] = {
    "acct",
    "bpf",
    "delete_module",
    "fanotify_init",
    "finit_module",
    "fsconfig",
    "fsmount",
    "fsopen",
    "fspick",
    "init_module",
    "kexec_file_load",
    "kexec_load",
    "modify_ldt",
    "mount",
    "mount_setattr",
    "move_mount",
    "open_by_handle_at",
    "open_tree",
    "perf_event_open",
    "pivot_root",
    "quotactl",
    "quotactl_fd",
    "setns",
    "swapoff",
    "swapon",
    "syslog",
    "umount2",
    "userfaultfd",
};

/* Libraries fall back to older calls if these seem to be missing. A filter cannot see the flags of
 * clone3, or the operations of an io_uring. */
static const char *const missing[] = {"clone3", "io_uring_setup", "socketcall"};

/* RLIMIT_FSIZE does not bound extended attributes, and saved files do not keep them. */
static const char *const unsupported[] = {"fsetxattr", "lsetxattr", "setxattr"};

static const char *const forbidden_to_gateway[] = {
    "execve",
    "execveat",
    "kill",
    "tkill",
    "tgkill",
    "pidfd_open",
    "process_vm_readv",
    "process_vm_writev",
    "ptrace",
    "rt_sigqueueinfo",
    "rt_tgsigqueueinfo",
};

static bool add_rule(scmp_filter_ctx filter, const struct rule *rule)
{
    int number = seccomp_syscall_resolve_name(rule->call);
    if (number == __NR_SCMP_ERROR) return true; /* it is newer than the library */
    return seccomp_rule_add_array(filter, SCMP_ACT_ERRNO((unsigned)rule->error), number,
                                  rule->count, rule->conditions) == 0;
}

static bool refuse_calls(scmp_filter_ctx filter, const char *const *calls, size_t count, int error)
{
    for (size_t i = 0; i < count; i++)
        if (!add_rule(filter, &(struct rule){.call = calls[i], .error = error})) return false;
    return true;
}

static bool add_argument_rules(scmp_filter_ctx filter)
{
    const struct rule rules[] = {
        /* A user namespace would open much of the kernel, and is needed for any other one. */
        RULE(clone, EPERM, BITS_ARE(CLONE_FLAGS, CLONE_NEWUSER, CLONE_NEWUSER)),
        RULE(unshare, EPERM, BITS_ARE(0, CLONE_NEWUSER, CLONE_NEWUSER)),
        /* With this argument, the kernel runs a helper as root, outside of the namespaces. */
        RULE(request_key, EPERM, ABOVE(2, 0)),
        /* Some families, such as AF_VSOCK, ignore network namespaces. */
        RULE(socket, EAFNOSUPPORT, ABOVE(0, AF_NETLINK)),
        RULE(socketpair, EAFNOSUPPORT, ABOVE(0, AF_UNIX)),
        RULE(socket, EPROTONOSUPPORT, INT_IS(0, AF_NETLINK), ABOVE(2, 0)),
        RULE(socket, EPROTONOSUPPORT, ABOVE(2, IPPROTO_ICMPV6)),
        /* The last close of a lingering socket blocks, and a child can pass one to the agent. */
        RULE(setsockopt, 0, INT_IS(1, SOL_SOCKET), INT_IS(2, SO_LINGER)),
        /* Without an offset, these may wait for a socket while they hold the lock of a pipe. If the
         * agent reads that pipe, it waits too. Programs fall back to read(2) after EINVAL. */
        RULE(splice, EINVAL, IS_NULL(1)),
        RULE(sendfile, EINVAL, IS_NULL(2)),
        RULE(sendfile64, EINVAL, IS_NULL(2)),
        /* These would fill a disk at once, whatever RLIMIT_FSIZE is. posix_fallocate(3) falls back
         * to writing. The requests are XFS_IOC_RESVSP, _RESVSP64 and _ZERO_RANGE. */
        RULE(fallocate, EOPNOTSUPP, BITS_ARE(1, FALLOC_FL_PUNCH_HOLE, 0)),
        RULE(ioctl, EOPNOTSUPP, IOCTL_IS('X', 40)),
        RULE(ioctl, EOPNOTSUPP, IOCTL_IS('X', 42)),
        RULE(ioctl, EOPNOTSUPP, IOCTL_IS('X', 57)),
    };
    EACH_IN (const struct rule, rule, rules, G_N_ELEMENTS(rules))
        if (!add_rule(filter, rule)) return false;
    for (unsigned family = AF_INET + 1; family < AF_NETLINK; family++) {
        const struct rule rule = RULE(socket, EAFNOSUPPORT, INT_IS(0, family));
        if (family != AF_INET6 && !add_rule(filter, &rule)) return false;
    }
    return true;
}

/* Returns a filter for seccomp_release, or NULL. The calls of other architectures all fail. */
static scmp_filter_ctx filter_new(void)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    if (filter == NULL) return NULL;
    bool is_complete =
        seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_ERRNO(ENOSYS)) == 0;
    if (is_complete) is_complete = refuse_calls(filter, forbidden, G_N_ELEMENTS(forbidden), EPERM);
    if (is_complete) is_complete = refuse_calls(filter, missing, G_N_ELEMENTS(missing), ENOSYS);
    if (is_complete)
        is_complete = refuse_calls(filter, unsupported, G_N_ELEMENTS(unsupported), EOPNOTSUPP);
    if (is_complete)
        is_complete = seccomp_rule_add_exact(filter, SCMP_ACT_ERRNO(ENOSYS), SETXATTRAT, 0) == 0;
    if (is_complete) is_complete = add_argument_rules(filter);
    if (is_complete) return filter;
    seccomp_release(filter);
    return NULL;
}

/* libseccomp 2.5 can export only to a file. */
static GBytes *export_filter(scmp_filter_ctx filter)
{
    autoclose int file = memfd_create("syscall-filter", MFD_CLOEXEC);
    if (file < 0) return NULL;
    off_t size = seccomp_export_bpf(filter, file) == 0 ? lseek(file, 0, SEEK_CUR) : -1;
    g_autofree char *bytes = size > 0 ? g_malloc((gsize)size) : NULL;
    bool is_read = bytes != NULL && pread(file, bytes, (size_t)size, 0) == size;
    return is_read ? g_bytes_new(bytes, (gsize)size) : NULL;
}

GBytes *syscall_filter_of_children(void)
{
    static GMutex mutex;
    static GBytes *compiled;
    LOCK_SCOPE(&mutex);
    scmp_filter_ctx filter = compiled == NULL ? filter_new() : NULL;
    if (filter == NULL) return compiled;
    compiled = export_filter(filter);
    seccomp_release(filter);
    return compiled;
}

bool syscall_filter_confine_gateway(void)
{
    scmp_filter_ctx filter = filter_new();
    errno = EINVAL;
    if (filter == NULL) return false;
    bool is_loaded =
        refuse_calls(filter, forbidden_to_gateway, G_N_ELEMENTS(forbidden_to_gateway), EPERM);
    if (is_loaded) is_loaded = seccomp_load(filter) == 0;
    seccomp_release(filter);
    return is_loaded;
}
