/* directories.c — makes and removes a child's directories.
 *
 * Children may share a runtime directory, as replicas and surge replicas do, and the last one
 * removes it. Each path has a byte in LOCK_FILE: a runner holds a read lock on it while it lives,
 * and needs the write lock for the removal. That also works across the agents of one machine.
 *
 * Further on in that file, each directory has a range with one byte for each uid. A runner holds a
 * read lock on that of its child's user, so that the directory does not change its owner while in
 * use. */
#include "agent/helpers/runner/directory_paths.h"
#include "agent/helpers/runner/file_user.h"
#include "agent/helpers/runner/state_marks.h"
#include "lib/base/decimal.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/ownership.h"
#include "lib/base/files/tenancy.h"
#include "lib/base/hash.h"
#include "lib/model/file_name.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/spec/isolation.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define UID_COUNT ((off_t)1 << 32)
#define LOCK_FILE "/run/brood-directories.lock"

/* Returns the path up to the first segment that is specific to this key, for g_free. Returns
 * NULL if all keys share the directory, or if it cannot hold files of an earlier key. */
static char *path_of_key(const struct exec_context *context, const Brood__Directory *directory)
{
    if (context->request->key_index == 0) return NULL;
    if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION) return NULL;
    if (geteuid() != 0 && directory->type != BROOD__DIRECTORY__TYPE__STATE)
        return NULL; /* it is inside BROOD_DATA_DIR */
    if (directory->type == BROOD__DIRECTORY__TYPE__RUNTIME && !directory->preserve) return NULL;
    /* This is the end of the key's file name, which begins with a mark in capital letters. */
    const char *replica = g_hash_table_lookup(context->variables, "BROOD_REPLICA");
    const char *found = replica != NULL ? strstr(directory->path, replica) : NULL;
    if (found == NULL) return NULL;
    return g_strndup(directory->path, (gsize)(strchrnul(found, '/') - directory->path));
}

/* Whether the relocated directory `name` was created for a child with another name. Its stamp does
 * not prove the opposite, because any key can stamp a path that is still unused. */
static bool is_of_other_child(const struct exec_context *context, int parent, const char *name)
{
    autoclose int opened = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (opened < 0) return false;
    char creator[FILE_NAME_SIZE + DECIMAL_SIZE] = "";
    ssize_t size = fgetxattr(opened, DIRECTORY_CHILD_ATTRIBUTE, creator, sizeof creator - 1);
    g_autofree char *own = g_strconcat(file_name_of(context->spec->name).text, "@", NULL);
    return size > 0 && !g_str_has_prefix(creator, own);
}

/* Creates nothing if the parent is missing, since its disk may not be mounted. False with errno. */
static bool claim_for_key(const struct exec_context *context, const Brood__Directory *directory,
                          const char *path)
{
    g_autofree char *name = g_path_get_basename(path);
    autoclose int parent = directory_open_parent(context, directory, path);
    if (parent < 0) return errno == ENOENT;
    if (directory_is_relocated(context, directory) && is_of_other_child(context, parent, name))
        return true; /* check_relocated decides whether it may be shared */
    bool as_child = directory_is_left_to_user(context, directory) || file_user_is_denied(parent);
    file_user_select(context->request, as_child);
    bool claimed = tenancy_claim(parent, name, file_name_of(context->spec->name).text,
                                 context->request->key_index);
    file_user_select(context->request, false);
    return claimed;
}

/* Lets the agent list the directory after the servers have forgotten the key. False with errno. */
static bool add_to_inventory(const struct exec_context *context, const char *path)
{
    g_autofree char *agent = exec_context_agent_directory(context);
    g_autofree char *inventory = g_build_filename(agent, KEY_DIRECTORIES, NULL);
    g_autofree char *entry =
        g_strdup_printf("%s/%s@%" G_GUINT64_FORMAT "+%" G_GINT64_MODIFIER "x", inventory,
                        file_name_of(context->spec->name).text, context->request->key_index,
                        hash_string(HASH_INIT, path));
    if (g_mkdir_with_parents(inventory, 0700) != 0) return false;
    if (symlink(path, entry) == 0) return true;
    return errno == EEXIST;
}

bool directories_claim_for_key(const struct exec_context *context, struct start_failure *failure)
{
    EACH_REPEATED (const Brood__Directory, directory, context->spec, directories) {
        g_autofree char *relative = path_of_key(context, directory);
        if (relative == NULL) continue;
        g_autofree char *path = directory_part_path(context, directory, relative);
        bool claimed = claim_for_key(context, directory, relative);
        if (claimed) claimed = add_to_inventory(context, path);
        if (claimed) continue;
        exec_context_fail(failure, "cannot reserve directory '%.200s' for this key", path);
        failure->class = BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY;
        return false;
    }
    return true;
}

/* `command` is F_OFD_SETLK or F_OFD_SETLKW. */
static bool lock_path(int locks, int command, short type, const char *path, size_t size)
{
    uint64_t byte = hash_bytes(HASH_INIT, path, size) % INT32_MAX; /* fits any off_t */
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_start = (off_t)byte, .l_len = 1};
    return fcntl(locks, command, &lock) == 0;
}

static bool open_locks(struct exec_context *context)
{
    if (context->directory_locks < 0)
        context->directory_locks = open(LOCK_FILE, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    return context->directory_locks >= 0;
}

/* Claims the directory and those above it. Waits for a removal that is under way. The children of
 * an unprivileged agent share no runtime directories. */
static bool claim(struct exec_context *context, const Brood__Directory *directory)
{
    if (directory->type != BROOD__DIRECTORY__TYPE__RUNTIME || geteuid() != 0) return true;
    if (!open_locks(context)) return false;
    const char *path = directory->path;
    for (size_t size = 1; size <= strlen(path); size++) {
        if (path[size] != '/' && path[size] != '\0') continue;
        if (!lock_path(context->directory_locks, F_OFD_SETLKW, F_RDLCK, path, size)) return false;
    }
    return true;
}

/* The offset of a byte in [from, to) that another runner has locked, or -1. */
static off_t find_lock(int locks, off_t from, off_t to)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = from, .l_len = to - from};
    bool found = from < to && fcntl(locks, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    return found ? lock.l_start : -1;
}

/* Records that the child's user uses the open directory. False with errno; or with `other_user`
 * set, if the directory would be taken from a running child of that user. */
static bool claim_for_user(struct exec_context *context, const Brood__Directory *directory,
                           int made, const struct ownership *wanted, int64_t *other_user)
{
    g_autofree char *path = directory_path(context, directory);
    uint64_t hash = hash_string(HASH_INIT, path);
    off_t range = (off_t)(1 + hash % (INT32_MAX - 1)) * UID_COUNT, own = range + wanted->uid;
    struct flock lock = {.l_type = F_RDLCK, .l_start = own, .l_len = 1};
    struct stat status;
    if (!open_locks(context)) return false;
    if (fcntl(context->directory_locks, F_OFD_SETLK, &lock) != 0) return false;
    if (fstat(made, &status) != 0) return false;
    if (!ownership_differs(made, wanted)) return true;
    /* A child that runs as root loses nothing, unless it has given the directory away itself. */
    off_t other = find_lock(context->directory_locks, status.st_uid == 0 ? range + 1 : range, own);
    if (other < 0) other = find_lock(context->directory_locks, own + 1, range + UID_COUNT);
    if (other >= 0) *other_user = other - range;
    return other < 0;
}

/* ---------------------------------------------------------------- making one directory */

/* The functions that take this return false with `failure` set. */
struct making {
    struct exec_context *context;
    const Brood__Directory *directory;
    const char *path; /* absolute */
    struct start_failure *failure;
    int opened;
    struct stat found; /* before any change */
    bool is_new;
};

/* A program that starts as root may give its directories away, and that must be preserved. */
static struct ownership wanted_ownership(const struct exec_context *context)
{
    const Brood__RunnerRequest *request = context->request;
    struct ownership wanted = {.takes_back = request->uid == 0 && request->gid == 0,
                               .uid = request->uid,
                               .gid = request->gid};
    g_strlcpy(wanted.holder, file_name_of(context->spec->name).text, sizeof wanted.holder);
    return wanted;
}

/* A file server may map owners, or grant access through a group. */
static bool is_usable_as_found(const struct making *making)
{
    const Brood__RunnerRequest *request = making->context->request;
    if (making->found.st_uid == request->uid) return true;
    if (!making->directory->shared) return false;
    bool was_child = file_user_select(request, true);
    bool is_denied = file_user_is_denied(making->opened);
    file_user_select(request, was_child);
    return !is_denied;
}

static bool refuse_foreign(const struct making *making)
{
    *making->failure = start_failure_of(
        BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false,
        "directory '%.200s' belongs to uid %u, not to the child's user (uid %u), and a confined "
        "directory is not taken over; use a different path, or change its owner on the node",
        making->path, (unsigned)making->found.st_uid, making->context->request->uid);
    return false;
}

/* Any deploy token can put files there, even if the directory itself belongs to root. */
static bool refuse_untrusted(const struct making *making)
{
    *making->failure = start_failure_of(
        BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false,
        "directory '%.200s' may contain files of unprivileged children; use a different path, or "
        "set 'confined: true' to share it",
        making->path);
    return false;
}

/* A relocated directory changes its owner only together with the workload or key that it was
 * created for. The name alone would not do, because another team may reuse the name of a removed
 * child. */
static bool check_relocated(struct making *making)
{
    const Brood__RunnerRequest *request = making->context->request;
    bool is_replica = request->spec->service != NULL && request->key_index == 0;
    struct file_name file = file_name_of(is_replica ? request->spec->service : request->spec->name);
    const char *name = file.text;
    g_autofree char *child = g_strdup_printf("%s@%" G_GUINT64_FORMAT, name, request->create_index);
    making->is_new = making->directory->confined && making->found.st_uid == 0 &&
                     (making->found.st_mode & ACCESSPERMS) == DIRECTORY_MODE_UNFINISHED;
    if (making->is_new) {
        /* Without the attribute, a later change of the user is refused. */
        fsetxattr(making->opened, DIRECTORY_CHILD_ATTRIBUTE, child, strlen(child), 0);
        return true;
    }
    char creator[FILE_NAME_SIZE + DECIMAL_SIZE] = "";
    fgetxattr(making->opened, DIRECTORY_CHILD_ATTRIBUTE, creator, sizeof creator - 1);
    if (request->create_index != 0 && strcmp(creator, child) == 0) return true;
    if (request->uid == 0 && !making->directory->confined) return refuse_untrusted(making);
    if (making->found.st_uid == request->uid) {
        /* A child that is created again with the same user succeeds the removed one. */
        if (request->create_index != 0 && strncmp(creator, child, strlen(name) + 1) == 0)
            fsetxattr(making->opened, DIRECTORY_CHILD_ATTRIBUTE, child, strlen(child), 0);
        return true;
    }
    if (request->uid == 0) return true;
    return refuse_foreign(making);
}

/* A file that cannot be changed need not matter to the program, so that is only logged. */
static bool give_contents(const struct making *making, const struct ownership *wanted)
{
    int64_t other_user = -1;
    if (!claim_for_user(making->context, making->directory, making->opened, wanted, &other_user)) {
        if (other_user < 0)
            return exec_context_fail(making->failure, "cannot lock directory '%s'", making->path);
        *making->failure = start_failure_of(
            BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false,
            "directory '%.200s' is in use by a child that runs as another user (uid %u); use "
            "the same user or a different path, or stop that child",
            making->path, (unsigned)other_user);
        return false;
    }
    if (!ownership_change(making->opened, wanted))
        exec_context_log("cannot change the owner of some files in '%s': %s",
                         making->directory->path, g_strerror(errno));
    return true;
}

/* A backup job whose spec merely lacks `user` must not take a database's files from their owner. */
static bool is_job_on_foreign_data(const struct making *making)
{
    const struct exec_context *context = making->context;
    if (context->spec->restart != BROOD__RESTART_POLICY__TEMPORARY) return false;
    if (context->spec->user != NULL || context->request->uid == 0) return false;
    if (making->directory->type != BROOD__DIRECTORY__TYPE__STATE) return false;
    if (making->found.st_uid == context->request->uid) return false;
    if (state_marks_include(context, making->directory)) return false;
    return directory_has_files(making->opened, ".");
}

static bool set_owner(const struct making *making)
{
    if (making->directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION) return true;
    if (making->directory->shared && is_usable_as_found(making)) return true;
    if (is_job_on_foreign_data(making)) {
        *making->failure = start_failure_of(
            BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false,
            "directory '%.200s' has files of uid %u, and a job without 'user' (here uid %u) does "
            "not take them over; set 'user' to their owner or to root",
            making->path, (unsigned)making->found.st_uid, making->context->request->uid);
        return false;
    }
    struct ownership wanted = wanted_ownership(making->context);
    if (geteuid() == 0) {
        if (!give_contents(making, &wanted)) return false;
    }
    if (wanted.takes_back || making->found.st_uid == wanted.uid) return true;
    if (fchown(making->opened, wanted.uid, wanted.gid) == 0) return true;
    if (geteuid() != 0)
        return exec_context_fail(making->failure,
                                 "the spec sets 'user', but the agent is not running as root; "
                                 "cannot change the owner of directory '%s'",
                                 making->path);
    return exec_context_fail(making->failure, "cannot change the owner of directory '%s' to uid %u",
                             making->path, wanted.uid);
}

static mode_t wanted_mode(const Brood__ChildSpec *spec, const Brood__Directory *directory)
{
    if (directory->mode != NULL) return (mode_t)g_ascii_strtoull(directory->mode, NULL, 8);
    if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION) return 0755;
    return directory->type == BROOD__DIRECTORY__TYPE__STATE || spec_is_isolated(spec) ? 0700 : 0755;
}

static bool set_mode(const struct making *making)
{
    const Brood__RunnerRequest *request = making->context->request;
    mode_t mode = wanted_mode(request->spec, making->directory);
    bool is_default = making->directory->mode == NULL;
    struct stat status;
    if (fstat(making->opened, &status) != 0)
        return exec_context_fail(making->failure, "cannot examine directory '%s'", making->path);
    if ((status.st_mode & ALLPERMS) == mode) return true;
    /* A backup job that runs as root must not lock other users out of their data. */
    bool is_users = status.st_uid != 0 && (status.st_uid == request->uid || geteuid() != 0);
    if (is_default && !making->is_new && !is_users) return true;
    if (fchmod(making->opened, mode) == 0) return true;
    bool was_child = file_user_select(request, true);
    int result = fchmod(making->opened, mode);
    file_user_select(request, was_child);
    if (result == 0) return true;
    if (!is_default)
        return exec_context_fail(making->failure, "cannot change the mode of directory '%s'",
                                 making->path);
    exec_context_log("directory '%s' keeps the mode %04o: %s", making->path,
                     status.st_mode & ALLPERMS, g_strerror(errno));
    return true;
}

static bool create_and_adjust(struct making *making)
{
    const struct exec_context *context = making->context;
    bool is_left_to_user = directory_is_left_to_user(context, making->directory);
    making->opened = directory_create(context, making->directory, &making->is_new);
    if (making->opened < 0 && is_left_to_user)
        return exec_context_fail(making->failure,
                                 "the child's user (uid %u) cannot create or open the confined "
                                 "directory '%s'",
                                 context->request->uid, making->path);
    if (making->opened < 0)
        return exec_context_fail(making->failure, "cannot create directory '%s'", making->path);
    if (fstat(making->opened, &making->found) != 0)
        return exec_context_fail(making->failure, "cannot examine directory '%s'", making->path);
    if (is_left_to_user) {
        if (!is_usable_as_found(making)) return refuse_foreign(making);
        return set_mode(making);
    }
    if (directory_is_relocated(context, making->directory)) {
        if (!check_relocated(making)) return false;
    }
    if (!set_owner(making)) return false;
    return set_mode(making);
}

/* By the time of a late clean-up, a child with another user may share the directory. */
static bool stays_as_it_is(const struct exec_context *context, const char *path)
{
    return context->request->cleanup_only && g_file_test(path, G_FILE_TEST_IS_DIR);
}

static bool make_one(struct exec_context *context, const Brood__Directory *directory,
                     struct start_failure *failure)
{
    g_autofree char *path = directory_path(context, directory);
    /* A clean-up must not bring back a directory for data that is no longer here. */
    if (context->request->cleanup_only && directory->type != BROOD__DIRECTORY__TYPE__RUNTIME)
        return true;
    /* The administrator may have restricted its permissions on purpose. */
    if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION &&
        g_file_test(path, G_FILE_TEST_IS_DIR))
        return true;
    if (!claim(context, directory))
        return exec_context_fail(failure, "cannot create directory '%s'", path);
    if (stays_as_it_is(context, path)) return true;

    struct making making = {context, directory, path, failure, .opened = -1};
    bool is_left_to_user = directory_is_left_to_user(context, directory);
    file_user_select(context->request, is_left_to_user);
    bool is_made = create_and_adjust(&making);
    file_user_select(context->request, false);
    if (is_made && is_left_to_user) {
        /* It takes nothing from others, so only the lock matters. */
        struct ownership wanted = wanted_ownership(context);
        int64_t other_user;
        claim_for_user(context, directory, making.opened, &wanted, &other_user);
    }
    if (making.opened >= 0) close(making.opened);
    return is_made;
}

bool directories_make(struct exec_context *context, struct start_failure *failure)
{
    EACH_REPEATED (const Brood__Directory, directory, context->spec, directories) {
        if (make_one(context, directory, failure)) continue;
        failure->class = BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY;
        return false;
    }
    return directories_claim_for_key(context, failure); /* stamps those that are new */
}

/* ---------------------------------------------------------------- removal */

/* The clean-up also follows a start that was refused the directory. One that the selected user
 * could not create again is kept too. */
static bool may_remove(const struct exec_context *context, const Brood__Directory *directory,
                       int parent, const char *name)
{
    if (!directory->confined || geteuid() != 0) return true;
    struct stat status;
    if (fstatat(parent, name, &status, AT_SYMLINK_NOFOLLOW) != 0) return false;
    return status.st_uid == context->request->uid && !file_user_is_denied(parent);
}

static void remove_one(const struct exec_context *context, const Brood__Directory *directory)
{
    g_autofree char *name = g_path_get_basename(directory->path);
    autoclose int parent = directory_open_parent(context, directory, directory->path);
    if (parent < 0) return;
    if (may_remove(context, directory, parent, name)) {
        if (!folder_remove_at(parent, name))
            exec_context_log("cannot remove runtime directory '%s': %s", directory->path,
                             g_strerror(errno));
    }
}

void directories_remove(const struct exec_context *context)
{
    int locks = context->directory_locks;
    /* The start ended before it claimed any. Those that exist may be in use by other children. */
    if (locks < 0 && geteuid() == 0) return;
    /* Unlock first. Otherwise two runners that exit together would each leave the removal to the
     * other. */
    if (locks >= 0) fcntl(locks, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
    EACH_REPEATED (const Brood__Directory, directory, context->spec, directories) {
        if (directory->type != BROOD__DIRECTORY__TYPE__RUNTIME || directory->preserve) continue;
        if (locks >= 0 &&
            !lock_path(locks, F_OFD_SETLK, F_WRLCK, directory->path, strlen(directory->path)))
            continue;
        file_user_select(context->request, directory_is_left_to_user(context, directory));
        remove_one(context, directory);
        file_user_select(context->request, false);
    }
}
