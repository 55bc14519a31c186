#include "agent/start/data_directory.h"
#include <errno.h>
#include <glib.h>
#include <sys/stat.h>
#include <unistd.h>

#define BAD_DIRECTORY BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY

static bool fail(const char *path, struct start_failure *failure)
{
    *failure =
        start_failure_of(BAD_DIRECTORY, true, "data directory '%s': %s", path, g_strerror(errno));
    return false;
}

/* A child that starts as root may give its directory away itself, as many databases do. So a mark
 * tells which ones the agent has given away. No child's name begins with a dot. */
static char *mark_of(const char *path)
{
    g_autofree char *parent = g_path_get_dirname(path), *name = g_path_get_basename(path);
    return g_build_filename(parent, ".given", name, NULL);
}

bool data_directory_claim(const char *path, const struct warden_start *start,
                          struct start_failure *failure)
{
    if (geteuid() != 0) return true; /* all children have the agent's user */
    uid_t user = start->set_user ? start->uid : 0;
    g_autofree char *mark = mark_of(path);
    bool gives = user != 0, was_given = access(mark, F_OK) == 0;
    struct stat status;
    bool foreign = (gives || was_given) && stat(path, &status) == 0 && status.st_uid != user;
    if (foreign && rmdir(path) != 0) {
        *failure = start_failure_of(BAD_DIRECTORY, true,
                                    "data directory '%s' has files of another user (uid %u): "
                                    "remove it, or chown it to uid %u",
                                    path, status.st_uid, user);
        return false;
    }
    if (gives == was_given) return true;
    return (gives ? g_mkdir_with_parents(mark, 0711) : rmdir(mark)) == 0 || fail(path, failure);
}

static bool make_with_parents(const char *path)
{
    if (mkdir(path, 0700) == 0) return true;
    if (errno != ENOENT) return false;
    g_autofree char *parent = g_path_get_dirname(path);
    return g_mkdir_with_parents(parent, 0711) == 0 && mkdir(path, 0700) == 0;
}

bool data_directory_make(const char *path, const struct warden_start *start,
                         struct start_failure *failure)
{
    struct stat status;
    /* stat first: mkdir can block on a frozen disk even if the directory exists. */
    bool there = stat(path, &status) == 0;
    if (!there && make_with_parents(path) && !start->set_user) return true;
    there = (there || stat(path, &status) == 0) && S_ISDIR(status.st_mode);
    bool is_own = there && status.st_uid == start->uid && status.st_gid == start->gid;
    if (start->set_user && !is_own && chown(path, start->uid, start->gid) != 0 && errno != EPERM)
        return fail(path, failure);
    if (there) return true;
    *failure = start_failure_of(BAD_DIRECTORY, true, "data directory '%s' cannot be made", path);
    return false;
}
