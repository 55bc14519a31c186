#include "agent/helpers/runner/file_user.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <grp.h>
#include <signal.h>
#include <stdio.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

static bool is_child;
static gid_t *own_groups;
static size_t own_group_count;

static void remember_own_groups(void)
{
    if (own_groups != NULL) return;
    int count = getgroups(0, NULL);
    g_assert(count >= 0);
    own_groups = g_new0(gid_t, (size_t)count + 1);
    count = getgroups(count, own_groups);
    g_assert(count >= 0);
    own_group_count = (size_t)count;
}

/* setfsuid and setfsgid report no errors, but a second call returns what the first has set. */
static bool set_ids(uid_t uid, gid_t gid, const gid_t *groups, size_t group_count)
{
    if (setgroups(group_count, groups) != 0) return false;
    setfsgid(gid);
    if ((gid_t)setfsgid(gid) != gid) return false;
    setfsuid(uid);
    return (uid_t)setfsuid(uid) == uid;
}

bool file_user_select(const Brood__RunnerRequest *request, bool as_child)
{
    bool was_child = is_child;
    if (as_child == was_child || geteuid() != 0 || request->uid == 0) return was_child;
    int cause = errno;
    pid_t parent = getppid();
    int death_signal = 0;
    prctl(PR_GET_PDEATHSIG, &death_signal);
    remember_own_groups();

    bool changed;
    if (as_child) changed = set_ids(request->uid, request->gid, request->groups, request->n_groups);
    else changed = set_ids(0, getegid(), own_groups, own_group_count);
    if (!changed) {
        fprintf(stderr, "brood: cannot access files as the child's user (uid %u)\n", request->uid);
        _exit(EXIT_FAILURE);
    }
    is_child = as_child;

    /* The change has cleared these two attributes. The runner must still die with its warden. */
    prctl(PR_SET_PDEATHSIG, (long)death_signal);
    if (getppid() != parent) raise(death_signal);
    if (!as_child) prctl(PR_SET_DUMPABLE, 1L);
    errno = cause;
    return was_child;
}

void file_user_select_for(const Brood__RunnerRequest *request, const char *path)
{
    struct stat status;
    if (stat(path, &status) != 0) file_user_select(request, errno == EACCES);
}

int file_user_open_directory(const Brood__RunnerRequest *request, int parent, const char *name,
                             int flags)
{
    flags |= O_DIRECTORY | O_CLOEXEC;
    int opened = openat(parent, name, flags);
    if (opened >= 0 || errno != EACCES) return opened;
    bool was_child = file_user_select(request, true);
    opened = openat(parent, name, flags);
    file_user_select(request, was_child);
    return opened;
}

bool file_user_is_denied(int directory)
{
    if (faccessat(directory, ".", R_OK | W_OK | X_OK, AT_EACCESS) == 0) return false;
    return errno == EACCES;
}
