#include "agent/isolation/syscall_filter.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/lock_scope.h"
#include <errno.h>
#include <linux/falloc.h>
#include <linux/filter.h>
#include <linux/ioctl.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <sched.h>
#include <seccomp.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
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
/* The type and number of an ioctl(2) request, without its size. */
#define IOCTL_IS(type, number) BITS_ARE(1, UINT16_MAX, _IO(type, number))

#define BINARY_TREE 2
#define NUMBERS 1024 /* above those of all calls */

struct rule {
    const char *call;
    int error; /* 0: the call succeeds without an effect */
    unsigned count;
    struct scmp_arg_cmp conditions[2];
};

/* What ordinary programs need, by their names on all architectures. A call is left out if it takes
 * from a pool of the whole machine (io_setup, add_key), changes the machine (mount, reboot), or
 * leads to a part of the kernel that few programs use (bpf, userfaultfd). So is every call that a
 * later kernel adds. */
static const char *const allowed[] = {
    /* Files. */
    "access chdir chmod chown chown32 close close_range copy_file_range creat dup dup2 dup3 "
    "faccessat faccessat2 fadvise64 fadvise64_64 arm_fadvise64_64 fallocate fchdir fchmod "
    "fchmodat fchmodat2 fchown fchown32 fchownat fcntl fcntl64 fdatasync fgetxattr flistxattr "
    "flock fremovexattr fstat fstat64 fstatat64 fstatfs fstatfs64 fsync ftruncate ftruncate64 "
    "futimesat getcwd getdents getdents64 getxattr ioctl lchown lchown32 lgetxattr link linkat "
    "listxattr llistxattr _llseek lremovexattr lseek lstat lstat64 mkdir mkdirat mknod mknodat "
    "name_to_handle_at newfstatat open openat openat2 pipe pipe2 pread64 preadv preadv2 "
    "pwrite64 pwritev pwritev2 read readahead readlink readlinkat readv removexattr rename "
    "renameat renameat2 rmdir sendfile sendfile64 splice stat stat64 statfs statfs64 statx "
    "symlink symlinkat sync sync_file_range sync_file_range2 arm_sync_file_range syncfs tee "
    "truncate truncate64 umask unlink unlinkat utime utimensat utimensat_time64 utimes vmsplice "
    "write writev",
    /* Waiting for events. The kernel counts inotify's objects for each user. */
    "epoll_create epoll_create1 epoll_ctl epoll_pwait epoll_pwait2 epoll_wait eventfd eventfd2 "
    "futex futex_requeue futex_time64 futex_wait futex_waitv futex_wake inotify_add_watch "
    "inotify_init inotify_init1 inotify_rm_watch _newselect poll ppoll ppoll_time64 pselect6 "
    "pselect6_time64 select",
    /* Memory. */
    "brk cachestat get_mempolicy madvise map_shadow_stack mbind membarrier "
    "memfd_create mincore mlock mlock2 mlockall mmap mmap2 mprotect mremap mseal msync munlock "
    "munlockall munmap pkey_alloc pkey_free pkey_mprotect riscv_flush_icache set_mempolicy",
    /* Processes and threads. The child can trace only its own. */
    "arch_prctl clone execve execveat exit exit_group fork get_robust_list get_thread_area "
    "getcpu getpgid getpgrp getpid getppid getpriority getrlimit getrusage getsid gettid "
    "ioprio_get ioprio_set nice personality pidfd_open prctl prlimit64 process_vm_readv "
    "process_vm_writev ptrace rseq sched_get_priority_max sched_get_priority_min "
    "sched_getaffinity sched_getattr sched_getparam sched_getscheduler sched_rr_get_interval "
    "sched_rr_get_interval_time64 sched_setaffinity sched_setattr sched_setparam "
    "sched_setscheduler sched_yield set_robust_list set_thread_area set_tid_address setpgid "
    "setpriority setrlimit setsid times ugetrlimit unshare vfork wait4 waitid waitpid",
    /* Identity, and giving up privileges. */
    "capget capset chroot getegid getegid32 geteuid geteuid32 getgid getgid32 getgroups "
    "getgroups32 getresgid getresgid32 getresuid getresuid32 getuid getuid32 landlock_add_rule "
    "landlock_create_ruleset landlock_restrict_self seccomp setfsgid setfsgid32 setfsuid "
    "setfsuid32 setgid setgid32 setgroups setgroups32 setregid setregid32 setresgid setresgid32 "
    "setresuid setresuid32 setreuid setreuid32 setuid setuid32",
    /* Signals. */
    "kill pause pidfd_send_signal restart_syscall rt_sigaction rt_sigpending rt_sigprocmask "
    "rt_sigqueueinfo rt_sigreturn rt_sigsuspend rt_sigtimedwait rt_sigtimedwait_time64 "
    "rt_tgsigqueueinfo sigaction sigaltstack signalfd signalfd4 sigprocmask sigreturn tgkill "
    "tkill",
    /* Time, and facts about the machine. */
    "adjtimex alarm clock_adjtime clock_adjtime64 clock_getres clock_getres_time64 "
    "clock_gettime clock_gettime64 clock_nanosleep clock_nanosleep_time64 getitimer getrandom "
    "gettimeofday nanosleep riscv_hwprobe setitimer sysinfo time timer_create timer_delete "
    "timer_getoverrun timer_gettime timer_gettime64 timer_settime timer_settime64 "
    "timerfd_create timerfd_gettime timerfd_gettime64 timerfd_settime timerfd_settime64 uname",
    /* Sockets. */
    "accept accept4 bind connect getpeername getsockname getsockopt listen recv recvfrom "
    "recvmmsg recvmmsg_time64 recvmsg send sendmmsg sendmsg sendto setsockopt shutdown socket "
    "socketpair",
    /* IPC objects, whose limits belong to the child's namespace. */
    "ipc mq_getsetattr mq_notify mq_open mq_timedreceive mq_timedreceive_time64 mq_timedsend "
    "mq_timedsend_time64 mq_unlink msgctl msgget msgrcv msgsnd semctl semget semop semtimedop "
    "semtimedop_time64 shmat shmctl shmdt shmget",
};

/* Libraries try these routinely, and fall back to older calls, so they are denied without a report.
 * A filter cannot see the flags of clone3, or the operations of an io_uring. */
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
        /* Its own listener could let the calls continue that are meant for the runner's. */
        RULE(seccomp, EINVAL,
             BITS_ARE(1, SECCOMP_FILTER_FLAG_NEW_LISTENER, SECCOMP_FILTER_FLAG_NEW_LISTENER)),
        /* Huge pages are a pool of the whole machine. Programs fall back to ordinary pages.
         * Chromium sets all flags of memfd_create to see whether that exists, and requires EINVAL.
         */
        RULE(mmap, ENOMEM, BITS_ARE(3, MAP_HUGETLB, MAP_HUGETLB)),
        RULE(mmap2, ENOMEM, BITS_ARE(3, MAP_HUGETLB, MAP_HUGETLB)),
        RULE(memfd_create, EINVAL, BITS_ARE(1, MFD_HUGETLB, MFD_HUGETLB)),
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

/* Adds the exceptions to `allowed`. The calls of other architectures all fail. */
static bool add_rules(scmp_filter_ctx filter)
{
    if (seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_ERRNO(ENOSYS)) != 0)
        return false;
    seccomp_attr_set(filter, SCMP_FLTATR_CTL_OPTIMIZE, BINARY_TREE); /* it works without, too */
    if (!refuse_calls(filter, missing, G_N_ELEMENTS(missing), ENOSYS)) return false;
    if (!refuse_calls(filter, unsupported, G_N_ELEMENTS(unsupported), EOPNOTSUPP)) return false;
    return add_argument_rules(filter);
}

/* ---------------------------------------------------------------- the allowed numbers */

static bool is_listed(const char *name, const char *const *lists, size_t count)
{
    size_t size = strlen(name);
    for (size_t i = 0; i < count; i++)
        for (const char *at = lists[i]; (at = strstr(at, name)) != NULL; at += size)
            if ((at == lists[i] || at[-1] == ' ') && (at[size] == ' ' || at[size] == '\0'))
                return true;
    return false;
}

/* Marks the calls that the rules decide on, and returns the `denied_calls` of the others, for
 * g_free. */
static char *sort_calls(bool is_known[static NUMBERS])
{
    GString *denied = g_string_new(NULL);
    for (int number = 0; number < NUMBERS; number++) {
        g_autofree char *name = seccomp_syscall_resolve_num_arch(SCMP_ARCH_NATIVE, number);
        is_known[number] =
            name != NULL && (is_listed(name, allowed, G_N_ELEMENTS(allowed)) ||
                             is_listed(name, missing, G_N_ELEMENTS(missing)) ||
                             is_listed(name, unsupported, G_N_ELEMENTS(unsupported)));
        if (name != NULL && !is_known[number])
            g_string_append_printf(denied, " %d=%s", number, name);
    }
    return g_string_free(denied, FALSE);
}

static void emit(GArray *program, struct sock_filter instruction)
{
    g_array_append_val(program, instruction);
}

/* A range of numbers, which ends where the next one begins. */
struct range {
    uint32_t first;
    bool is_known;
};

/* The jump from the next instruction of `program` to the result for `range`. A call that is not
 * known goes to the instruction `denial`, and any other to the one after it. */
static uint8_t jump_to_result(const GArray *program, const struct range *range, guint denial)
{
    return (uint8_t)(denial + range->is_known - program->len - 1);
}

/* Appends a binary search among at least two ranges, which has `count` - 1 instructions. */
static void emit_search(GArray *program, const struct range *ranges, guint count, guint denial)
{
    guint below = count / 2, above = count - below;
    uint8_t if_below = below > 1 ? 0 : jump_to_result(program, ranges, denial);
    uint8_t if_above =
        above > 1 ? (uint8_t)(below - 1) : jump_to_result(program, ranges + below, denial);
    emit(program, (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, ranges[below].first,
                                               if_above, if_below));
    if (below > 1) emit_search(program, ranges, below, denial);
    if (above > 1) emit_search(program, ranges + below, above, denial);
}

/* Appends instructions that deny a call unless it is known, and otherwise continue after their end.
 * libseccomp would test each number by itself. Every start pays for that, because the kernel
 * compiles the program, and then runs it for each number to fill a cache. */
static void emit_ranges(GArray *program, const bool is_known[static NUMBERS])
{
    g_autoptr(GArray) ranges = g_array_new(FALSE, FALSE, sizeof(struct range));
    for (uint32_t number = 0; number < NUMBERS; number++)
        if (number == 0 || is_known[number] != is_known[number - 1])
            g_array_append_vals(ranges, &(struct range){number, is_known[number]}, 1);
#ifdef __arm__
    g_array_append_vals(ranges, &(struct range){0xf0000, true}, 1); /* set_tls and cacheflush */
#endif
    g_assert(ranges->len >= 2 && ranges->len < UINT8_MAX && !is_known[NUMBERS - 1]);
    emit(program,
         (struct sock_filter)BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)));
    emit_search(program, (const void *)ranges->data, ranges->len, program->len + ranges->len - 1);
    emit(program, (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF));
}

/* ---------------------------------------------------------------- the filters */

/* Appends the program of `filter`. libseccomp 2.5 can export only to a file. */
static bool emit_rules(GArray *program, scmp_filter_ctx filter)
{
    autoclose int file = memfd_create("syscall-filter", MFD_CLOEXEC);
    if (file < 0) return false;
    off_t size = seccomp_export_bpf(filter, file) == 0 ? lseek(file, 0, SEEK_CUR) : -1;
    if (size <= 0) return false;
    g_autofree char *bytes = g_malloc((gsize)size);
    if (pread(file, bytes, (size_t)size, 0) != size) return false;
    g_array_append_vals(program, bytes, (guint)((size_t)size / sizeof(struct sock_filter)));
    return true;
}

/* Leaves `result` empty if it fails. */
static void compile(struct syscall_filter *result, const char *const *forbidden, size_t count)
{
    bool is_known[NUMBERS];
    g_autofree char *denied_calls = sort_calls(is_known);
    g_autoptr(GArray) program = g_array_new(FALSE, FALSE, sizeof(struct sock_filter));
    emit_ranges(program, is_known);
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    if (filter == NULL) return;
    bool is_complete = add_rules(filter);
    if (is_complete) is_complete = refuse_calls(filter, forbidden, count, EPERM);
    if (is_complete) is_complete = emit_rules(program, filter);
    seccomp_release(filter);
    if (!is_complete) return;
    result->size = program->len * sizeof(struct sock_filter);
    result->program = g_memdup2(program->data, result->size);
    result->denied_calls = g_steal_pointer(&denied_calls);
}

const struct syscall_filter *syscall_filter_of_children(void)
{
    static GMutex mutex;
    static struct syscall_filter filter;
    LOCK_SCOPE(&mutex);
    if (filter.program == NULL) compile(&filter, NULL, 0);
    return filter.program != NULL ? &filter : NULL;
}

bool syscall_filter_confine_gateway(void)
{
    static struct syscall_filter filter;
    compile(&filter, forbidden_to_gateway, G_N_ELEMENTS(forbidden_to_gateway));
    errno = EINVAL;
    if (filter.program == NULL || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) return false;
    const struct sock_fprog program = {(unsigned short)(filter.size / sizeof(struct sock_filter)),
                                       filter.program};
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}
