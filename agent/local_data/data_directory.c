#include "agent/local_data/data_directory.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/tenancy.h"
#include "lib/base/files/user_quotas.h"
#include "lib/model/file_name.h"
#include "lib/model/spec/isolation.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define BAD_DIRECTORY BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY
/* Of a data directory: the create_index of the workload or key that last started with it. */
#define WORKLOAD_ATTRIBUTE "trusted.brood.workload"

char *data_directory_path(const char *data_dir, const char *name)
{
    return g_build_filename(data_dir, "data", file_name_of(name).text, NULL);
}

struct ownership data_directory_ownership(const Brood__ChildSpec *spec,
                                          const struct account *account)
{
    struct ownership wanted = {.takes_back = true};
    if (account->uid != 0 || (spec->user != NULL && account->gid != 0))
        wanted = (struct ownership){.uid = account->uid, .gid = account->gid};
    g_strlcpy(wanted.holder, file_name_of(spec->name).text, sizeof wanted.holder);
    return wanted;
}

/* Records the change, so that it can be reverted. The caller's chown reports any error. */
static void give_empty_directory(const char *path, const struct warden_start *start)
{
    struct ownership wanted = {.uid = start->uid, .gid = start->gid};
    g_strlcpy(wanted.holder, file_name_of(start->identity.name).text, sizeof wanted.holder);
    autoclose int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return;
    ownership_give_empty(directory, &wanted);
}

static bool fail_directory(const char *path, struct start_failure *failure)
{
    *failure = start_failure_of(BAD_DIRECTORY, true, "cannot prepare the data directory '%s': %s",
                                path, g_strerror(errno));
    return false;
}

/* A child that starts as root may change the owner of its directory itself, as many databases do. A
 * mark therefore records the directories whose owner the agent has changed. It cannot collide with
 * a child, because no name begins with a dot. */
char *data_directory_owner_mark(const char *path)
{
    g_autofree char *parent = g_path_get_dirname(path), *name = g_path_get_basename(path);
    return g_build_filename(parent, ".given", name, NULL);
}

/* Nearly every first start makes a mark, and allocating an inode is slow. Marks are therefore hard
 * links to one empty file, as far as the file system allows. */
static bool make_mark(const char *mark)
{
    g_autofree char *parent = g_path_get_dirname(mark);
    g_autofree char *original = g_build_filename(parent, ".empty", NULL);
    if (link(original, mark) == 0 || errno == EEXIST) return true;
    if (g_mkdir_with_parents(parent, 0711) != 0) return false;
    mknod(original, S_IFREG | 0600, 0); /* for later marks */
    return mknod(mark, S_IFREG | 0600, 0) == 0;
}

/* The directory outlives its child, and any token can reuse a free name. So this fails if the
 * directory holds files of a user other than the user of `start`, who could read those files or be
 * misled by them. */
static bool claim_for_user(const char *path, const struct warden_start *start,
                           struct start_failure *failure)
{
    if (geteuid() != 0) return true; /* all children have the agent's user */
    uid_t user = start->set_user ? start->uid : 0;
    g_autofree char *mark = data_directory_owner_mark(path);
    bool gives = user != 0, was_given = access(mark, F_OK) == 0;
    struct stat status;
    bool foreign = (gives || was_given) && stat(path, &status) == 0 && status.st_uid != user;
    if (foreign && rmdir(path) != 0) {
        *failure = start_failure_of(
            BAD_DIRECTORY, true,
            "data directory '%s' contains files of another user (uid %u): if they "
            "belong to this child, run 'chown -R %u' on the directory; otherwise move "
            "the directory away",
            path, status.st_uid, user);
        return false;
    }
    if (gives == was_given) return true;
    bool done;
    if (gives) done = make_mark(mark);
    else done = unlink(mark) == 0;
    if (!done) return fail_directory(path, failure);
    return true;
}

static bool make_with_parents(const char *path)
{
    if (mkdir(path, 0700) == 0) return true;
    if (errno != ENOENT) return false;
    g_autofree char *parent = g_path_get_dirname(path);
    if (g_mkdir_with_parents(parent, 0711) != 0) return false;
    return mkdir(path, 0700) == 0;
}

bool data_directory_claim_for_key(const char *path, uint64_t key_index,
                                  struct start_failure *failure)
{
    if (key_index == 0) return true;
    g_autofree char *parent = g_path_get_dirname(path);
    if (access(parent, F_OK) != 0)
        g_mkdir_with_parents(parent, 0711); /* the claim reports errors */
    g_autofree char *entry = g_path_get_basename(path);
    if (!tenancy_claim(AT_FDCWD, path, entry, key_index)) return fail_directory(path, failure);
    return true;
}

static bool is_of_workload(const char *path, const Brood__Assignment *assignment)
{
    char text[24] = "";
    if (getxattr(path, WORKLOAD_ATTRIBUTE, text, sizeof text - 1) <= 0) return false;
    return g_ascii_strtoull(text, NULL, 10) == assignment->create_index;
}

bool data_directory_guards_owners(bool secured)
{
    return secured && geteuid() == 0;
}

bool data_directory_is_foreign(const char *path, uint32_t uid, const Brood__Assignment *assignment)
{
    struct stat status;
    if (uid == 0 || stat(path, &status) != 0) return false;
    return status.st_uid != uid && !is_of_workload(path, assignment);
}

/* If this fails, claim_for_user refuses a later change of user, and says what to do. */
static void record_workload(const char *path, const Brood__Assignment *assignment)
{
    if (assignment->create_index == 0 || is_of_workload(path, assignment)) return;
    g_autofree char *text = g_strdup_printf("%" PRIu64, assignment->create_index);
    setxattr(path, WORKLOAD_ATTRIBUTE, text, strlen(text), 0);
}

bool data_directory_needs_owner_change(const char *path, const Brood__Assignment *assignment,
                                       const struct account *account, bool secured)
{
    if (geteuid() != 0) return false;
    if (assignment->key_index != 0) {
        /* The files of a deleted key must keep their owner, and this key's may be set aside. */
        g_autofree char *own = tenancy_find(path, assignment->key_index);
        if (own == NULL) return false;
        struct start_failure failure; /* data_directory_prepare reports it */
        if (!data_directory_claim_for_key(path, assignment->key_index, &failure)) return false;
    }
    autoclose int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return false;
    struct ownership wanted = data_directory_ownership(assignment->spec, account);
    bool differs = ownership_differs(directory, &wanted);
    /* A token can change a workload only if it may use both users. Anyone can reuse a name. */
    return differs && (!secured || is_of_workload(path, assignment));
}

static bool make_for_user(const char *path, const struct warden_start *start,
                          struct start_failure *failure)
{
    struct stat status;
    /* stat first: mkdir can block on a frozen disk even if the directory exists. */
    bool there = stat(path, &status) == 0;
    int cause = ENOTDIR; /* if the path exists, but is not a directory */
    if (!there) {
        if (make_with_parents(path)) {
            if (!start->set_user) return true;
            give_empty_directory(path, start);
        } else {
            cause = errno;
        }
        there = stat(path, &status) == 0;
    }
    if (!there || !S_ISDIR(status.st_mode)) {
        *failure =
            start_failure_of(BAD_DIRECTORY, true, "cannot create the data directory '%s': %s", path,
                             g_strerror(cause));
        return false;
    }
    if (start->uid == 0 && start->gid == 0) return true; /* see data_directory_owner_mark */
    bool is_own = status.st_uid == start->uid && status.st_gid == start->gid;
    if (!start->set_user || is_own) return true;
    if (chown(path, start->uid, start->gid) != 0 && errno != EPERM)
        return fail_directory(path, failure);
    return true;
}

bool data_directory_prepare(const char *path, const Brood__Assignment *assignment,
                            const struct warden_start *start, bool secured,
                            struct start_failure *failure)
{
    if (!data_directory_claim_for_key(path, assignment->key_index, failure)) return false;
    if (secured && !claim_for_user(path, start, failure)) return false;
    if (!make_for_user(path, start, failure)) return false;
    if (secured) record_workload(path, assignment);
    /* A key that is no longer isolated can keep its user, but must not keep that user's quota. */
    if (assignment->key_index != 0 && !spec_is_isolated(assignment->spec) && start->set_user &&
        start->uid - DYNAMIC_UID_FIRST < DYNAMIC_UID_COUNT)
        user_quotas_clear(path, start->uid);
    return true;
}
