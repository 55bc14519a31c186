#include "agent/helpers/unpack/confine.h"
#include "lib/base/proc/helper_user.h"
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <linux/landlock.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef LANDLOCK_ACCESS_FS_REFER /* since the headers of Linux 5.19 */
#define LANDLOCK_ACCESS_FS_REFER (1ULL << 13)
#endif

#define MEMORY_BYTES ((rlim_t)1 << 30) /* xz -9 needs 65 MiB, zstd --long 128 */

/* A container may deny a step even to root, or have no other user mapped. */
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
    if (file == NULL || fscanf(file, "%lu", &pages) != 1) err(1, "cannot read /proc/self/statm");
    fclose(file);
    lower_limit(RLIMIT_AS, pages * (rlim_t)getpagesize() + MEMORY_BYTES);
}

static void leave_root_with_directory(void)
{
    where_allowed(unshare(CLONE_NEWNET | CLONE_NEWIPC), "unshare");
    where_allowed(chroot("."), "chroot");
    where_allowed(setgroups(0, NULL), "setgroups");
    int given = chown(".", NOBODY_UID, NOBODY_UID);
    where_allowed(given, "chown");
    if (given != 0) return;
    if (setgid(NOBODY_UID) != 0) err(1, "cannot switch to the group of user nobody");
    if (setuid(NOBODY_UID) != 0) err(1, "cannot switch to user nobody");
}

/* The new root directory is one in which nothing can be created. */
static void leave_root_with_nothing(void)
{
    if (chdir("/proc/self/fdinfo") == 0) where_allowed(chroot("."), "chroot");
    where_allowed(setgroups(0, NULL), "setgroups");
    where_allowed(setgid(NOBODY_UID), "setgid");
    where_allowed(setuid(NOBODY_UID), "setuid");
}

static void drop_capabilities(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0}};
    struct __user_cap_data_struct held[_LINUX_CAPABILITY_U32S_3] = {{0}};
    /* The server's systemd unit grants no capabilities, and forbids capset. */
    bool has_none = syscall(SYS_capget, &header, held) == 0 && memcmp(held, none, sizeof none) == 0;
    if (!has_none && syscall(SYS_capset, &header, none) != 0) err(1, "capset");
    if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0 || prctl(PR_SET_DUMPABLE, 0L) != 0)
        err(1, "prctl");
}

/* Landlock needs no privilege. Its first version would forbid hard links between directories. */
static void restrict_files(bool allows_directory)
{
    if (syscall(SYS_landlock_create_ruleset, NULL, 0L, LANDLOCK_CREATE_RULESET_VERSION) < 2) return;
    struct landlock_ruleset_attr all = {.handled_access_fs = (LANDLOCK_ACCESS_FS_REFER << 1) - 1};
    long rules = syscall(SYS_landlock_create_ruleset, &all, sizeof all, 0);
    if (rules < 0) err(1, "Landlock");
    if (allows_directory) {
        struct landlock_path_beneath_attr here = {.allowed_access = all.handled_access_fs &
                                                                    ~LANDLOCK_ACCESS_FS_EXECUTE,
                                                  .parent_fd = open(".", O_PATH | O_CLOEXEC)};
        if (syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &here, 0) != 0)
            err(1, "Landlock");
        close(here.parent_fd);
    }
    if (syscall(SYS_landlock_restrict_self, rules, 0) != 0) err(1, "Landlock");
    close((int)rules);
}

static void confine(void (*leave_root)(void), bool allows_directory)
{
    pid_t parent = getppid();
    limit_memory();
    if (geteuid() == 0) leave_root();
    drop_capabilities();
    restrict_files(allows_directory);
    lower_limit(RLIMIT_NPROC, 0); /* no subprocess can run while the agent inspects the files */
    /* After the change of user, which resets it. */
    if (prctl(PR_SET_PDEATHSIG, (long)SIGKILL) != 0 || getppid() != parent)
        errx(1, "the parent process has exited");
}

void confine_to_directory(void)
{
    confine(leave_root_with_directory, true);
}

void confine_to_descriptors(int last)
{
    closefrom(last + 1);
    confine(leave_root_with_nothing, false);
    lower_limit(RLIMIT_NOFILE, 0);
}
