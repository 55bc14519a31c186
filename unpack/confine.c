#include "unpack/confine.h"
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <linux/landlock.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NOBODY 65534
#define MEMORY_BYTES ((rlim_t)1 << 30) /* xz -9 needs 65 MiB, zstd --long 128 */

/* A container may deny a step even to root, or know no other user. */
static void where_allowed(int result, const char *step)
{
    if (result != 0 && errno != EPERM && errno != EINVAL && errno != ENOSPC) err(1, "%s", step);
}

static void lower_limit(int resource, rlim_t most)
{
    struct rlimit limit;
    if (getrlimit(resource, &limit) == 0 && limit.rlim_max < most) most = limit.rlim_max;
    if (setrlimit(resource, &(struct rlimit){most, most}) != 0) err(1, "setrlimit");
}

/* Counted from what is mapped now, which is terabytes under a sanitizer. */
static void limit_memory(void)
{
    unsigned long pages;
    FILE *file = fopen("/proc/self/statm", "re");
    if (file == NULL || fscanf(file, "%lu", &pages) != 1) err(1, "read /proc/self/statm");
    fclose(file);
    lower_limit(RLIMIT_AS, pages * (rlim_t)getpagesize() + MEMORY_BYTES);
}

static void leave_root(void)
{
    where_allowed(unshare(CLONE_NEWNET | CLONE_NEWIPC), "unshare");
    where_allowed(chroot("."), "chroot");
    where_allowed(setgroups(0, NULL), "setgroups");
    int given = chown(".", NOBODY, NOBODY);
    where_allowed(given, "chown");
    if (given == 0 && (setgid(NOBODY) != 0 || setuid(NOBODY) != 0)) err(1, "become nobody");
}

static void drop_capabilities(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0}};
    if (syscall(SYS_capset, &header, none) != 0) err(1, "capset");
    if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0 || prctl(PR_SET_DUMPABLE, 0L) != 0)
        err(1, "prctl");
}

/* Landlock needs no privilege. Its first version would forbid hard links between folders. */
static void restrict_files(void)
{
    if (syscall(SYS_landlock_create_ruleset, NULL, 0L, LANDLOCK_CREATE_RULESET_VERSION) < 2) return;
    struct landlock_ruleset_attr all = {.handled_access_fs = (LANDLOCK_ACCESS_FS_REFER << 1) - 1};
    struct landlock_path_beneath_attr here = {.allowed_access = all.handled_access_fs &
                                                                ~LANDLOCK_ACCESS_FS_EXECUTE,
                                              .parent_fd = open(".", O_PATH | O_CLOEXEC)};
    long rules = syscall(SYS_landlock_create_ruleset, &all, sizeof all, 0);
    if (rules < 0 ||
        syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &here, 0) != 0 ||
        syscall(SYS_landlock_restrict_self, rules, 0) != 0)
        err(1, "Landlock");
    close(here.parent_fd);
    close((int)rules);
}

void confine(void)
{
    pid_t agent = getppid();
    limit_memory();
    if (geteuid() == 0) leave_root();
    drop_capabilities();
    restrict_files();
    lower_limit(RLIMIT_NPROC, 0); /* nothing of it lives on while the agent inspects the files */
    /* After the change of user, which resets it. */
    if (prctl(PR_SET_PDEATHSIG, (long)SIGKILL) != 0 || getppid() != agent)
        errx(1, "the agent has gone");
}
