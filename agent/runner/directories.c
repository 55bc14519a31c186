/* directories.c — makes and removes a child's directories. Root works here in places that the
 * child's user can write to, so every step uses descriptors, not paths.
 *
 * Children may share a runtime directory, as replicas and surge replicas do, and the last one
 * removes it. Each path has a byte in LOCK_FILE: a runner holds a read lock on it while it lives,
 * and needs the write lock for the removal. That also works across the agents of one machine.
 *
 * Further on in that file, each directory has a range with one byte for each uid. A runner holds a
 * read lock on that of its child's user, so that the directory does not change its owner while in
 * use. */
#include "agent/runner/exec_context.h"
#include "lib/base/each.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/ownership.h"
#include "lib/base/files/tenancy.h"
#include "lib/base/hash.h"
#include "lib/model/manifest/key_files.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY_FLAGS (O_RDONLY | O_DIRECTORY | O_CLOEXEC)
#define UID_COUNT ((off_t)1 << 32)
#define LOCK_FILE "/run/brood-directories.lock"

static const struct {
    const char *base, *variable;
} types[] = {
    [BROOD__DIRECTORY__TYPE__RUNTIME] = {"/run", "RUNTIME_DIRECTORY"},
    [BROOD__DIRECTORY__TYPE__STATE] = {"/var/lib", "STATE_DIRECTORY"},
    [BROOD__DIRECTORY__TYPE__CACHE] = {"/var/cache", "CACHE_DIRECTORY"},
    [BROOD__DIRECTORY__TYPE__LOGS] = {"/var/log", "LOGS_DIRECTORY"},
    [BROOD__DIRECTORY__TYPE__CONFIGURATION] = {"/etc", "CONFIGURATION_DIRECTORY"},
};

/* An unprivileged agent cannot write to the system's directories. Children must still be able to
 * share a state directory, so those are in the agent's data directory. For g_free. */
static char *top_of(const struct exec_context *context, Brood__Directory__Type type)
{
    if (geteuid() == 0) return g_strdup("/");
    const char *own = g_hash_table_lookup(context->variables, "BROOD_DATA_DIR"); /* …/data/NAME */
    return type == BROOD__DIRECTORY__TYPE__STATE ? g_canonicalize_filename("../..", own)
                                                 : g_strdup(own);
}

char *directory_path(const struct exec_context *context, const Brood__Directory *directory)
{
    g_autofree char *top = top_of(context, directory->type);
    return g_build_filename(top, types[directory->type].base, directory->path, NULL);
}

void directories_export(struct exec_context *context)
{
    for (size_t type = 0; type < G_N_ELEMENTS(types); type++) {
        g_autoptr(GString) paths = g_string_new(NULL);
        for (size_t i = 0; i < context->spec->n_directories; i++) {
            if (context->spec->directories[i]->type != type) continue;
            g_autofree char *path = directory_path(context, context->spec->directories[i]);
            g_string_append_printf(paths, ":%s", path);
        }
        if (paths->len > 0 && !g_hash_table_contains(context->variables, types[type].variable))
            g_hash_table_insert(context->variables, g_strdup(types[type].variable),
                                g_strdup(paths->str + 1));
    }
}

/* Closes `parent`. Follows a symbolic link only in a directory that no other user can write to.
 * Returns -1 with errno on failure. */
static int descend(int parent, const char *name, bool creates)
{
    struct stat status;
    bool trusted = fstat(parent, &status) == 0 && status.st_uid == geteuid() &&
                   (status.st_mode & (S_IWGRP | S_IWOTH)) == 0;
    int next = -1;
    if (!creates || mkdirat(parent, name, 0755) == 0 || errno == EEXIST)
        next = openat(parent, name, DIRECTORY_FLAGS | (trusted ? 0 : O_NOFOLLOW));
    close(parent);
    return next;
}

static int open_below(const struct exec_context *context, Brood__Directory__Type type,
                      const char *path, bool creates)
{
    g_autofree char *relative = g_build_filename(types[type].base + 1, path, NULL);
    g_auto(GStrv) names = g_strsplit(relative, "/", -1);
    g_autofree char *top = top_of(context, type);
    int at = open(top, DIRECTORY_FLAGS);
    for (char **name = names; *name != NULL && at >= 0; name++)
        at = descend(at, *name, creates);
    return at;
}

int directory_open(const struct exec_context *context, const Brood__Directory *directory)
{
    return open_below(context, directory->type, directory->path, false);
}

/* Returns the path up to the first segment that is specific to this worker, for g_free. Returns
 * NULL if all keys share the directory, or if it cannot hold files of an earlier key. */
static char *path_of_key(const struct exec_context *context, const Brood__Directory *directory)
{
    if (context->order->key_index == 0) return NULL;
    if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION) return NULL;
    if (geteuid() != 0 && directory->type != BROOD__DIRECTORY__TYPE__STATE)
        return NULL; /* it is inside BROOD_DATA_DIR */
    if (directory->type == BROOD__DIRECTORY__TYPE__RUNTIME && !directory->preserve) return NULL;
    /* This is the hash of the key, which BROOD_NAME contains too. */
    const char *hash = g_hash_table_lookup(context->variables, "BROOD_REPLICA");
    const char *found = hash != NULL ? strstr(directory->path, hash) : NULL;
    if (found == NULL) return NULL;
    return g_strndup(directory->path, (gsize)(strchrnul(found, '/') - directory->path));
}

/* Creates nothing if the parent is missing, since its disk may not be mounted. False with errno. */
static bool claim_for_key(const struct exec_context *context, Brood__Directory__Type type,
                          const char *path)
{
    g_autofree char *above = g_path_get_dirname(path);
    g_autofree char *name = g_path_get_basename(path);
    int parent = open_below(context, type, above, false);
    if (parent < 0) return errno == ENOENT;
    bool claimed = tenancy_claim(parent, name, context->spec->name, context->order->key_index);
    close(parent);
    return claimed;
}

/* Lets the agent list the directory after the servers have forgotten the key. False with errno. */
static bool add_to_inventory(const struct exec_context *context, const char *path)
{
    const char *data_dir = g_hash_table_lookup(context->variables, "BROOD_DATA_DIR");
    g_autofree char *inventory = g_canonicalize_filename("../../" KEY_DIRECTORIES, data_dir);
    g_autofree char *entry = g_strdup_printf(
        "%s/%s@%" G_GUINT64_FORMAT "+%" G_GINT64_MODIFIER "x", inventory, context->spec->name,
        context->order->key_index, hash_string(HASH_INIT, path));
    if (g_mkdir_with_parents(inventory, 0700) != 0) return false;
    if (symlink(path, entry) == 0) return true;
    return errno == EEXIST;
}

bool directories_claim_for_key(const struct exec_context *context, struct start_failure *failure)
{
    EACH_REPEATED (const Brood__Directory, directory, context->spec, directories) {
        g_autofree char *relative = path_of_key(context, directory);
        if (relative == NULL) continue;
        Brood__Directory own = *directory;
        own.path = relative;
        g_autofree char *path = directory_path(context, &own);
        bool claimed = claim_for_key(context, directory->type, relative);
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
    for (size_t size = 1; size <= strlen(path); size++)
        if ((path[size] == '/' || path[size] == '\0') &&
            !lock_path(context->directory_locks, F_OFD_SETLKW, F_RDLCK, path, size))
            return false;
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
    uint64_t hash = hash_pair(types[directory->type].base, directory->path);
    off_t range = (off_t)(1 + hash % (INT32_MAX - 1)) * UID_COUNT, own = range + wanted->uid;
    struct flock lock = {.l_type = F_RDLCK, .l_start = own, .l_len = 1};
    struct stat status;
    if (!open_locks(context) || fcntl(context->directory_locks, F_OFD_SETLK, &lock) != 0 ||
        fstat(made, &status) != 0)
        return false;
    if (!ownership_differs(made, wanted)) return true;
    /* A child that runs as root loses nothing, unless it has given the directory away itself. */
    off_t other = find_lock(context->directory_locks, status.st_uid == 0 ? range + 1 : range, own);
    if (other < 0) other = find_lock(context->directory_locks, own + 1, range + UID_COUNT);
    if (other >= 0) *other_user = other - range;
    return other < 0;
}

/* Fails as claim_for_user does. A file that cannot be changed need not matter to the program, so
 * that is only logged. */
static bool give_contents(struct exec_context *context, const Brood__Directory *directory, int made,
                          int64_t *other_user)
{
    const Brood__RunnerOrder *order = context->order;
    if (geteuid() != 0) return true;
    struct ownership wanted = {.takes_back = !order->has_uid, .uid = order->uid, .gid = order->gid};
    g_strlcpy(wanted.holder, context->spec->name, sizeof wanted.holder);
    if (!claim_for_user(context, directory, made, &wanted, other_user)) return false;
    if (!ownership_change(made, &wanted))
        exec_context_log("cannot change the owner of some files in '%s': %s", directory->path,
                         g_strerror(errno));
    return true;
}

static bool make_one(struct exec_context *context, const Brood__Directory *directory,
                     int64_t *other_user)
{
    const Brood__RunnerOrder *order = context->order;
    mode_t mask = umask(022); /* the child's umask must not apply to parent directories */
    int made = open_below(context, directory->type, directory->path, true);
    umask(mask);
    if (made < 0) return false;
    bool is_childs = directory->type != BROOD__DIRECTORY__TYPE__CONFIGURATION;
    bool gives = order->has_uid && is_childs;
    bool good = (!is_childs || give_contents(context, directory, made, other_user)) &&
                (!gives || fchown(made, order->uid, order->gid) == 0) &&
                fchmod(made, (mode_t)g_ascii_strtoull(
                                 directory->mode != NULL ? directory->mode : "0755", NULL, 8)) == 0;
    close(made);
    return good;
}

/* By the time of a late clean-up, a child with another user may share the directory. */
static bool stays_as_it_is(const struct exec_context *context, const char *path)
{
    return context->order->cleanup_only && g_file_test(path, G_FILE_TEST_IS_DIR);
}

bool directories_make(struct exec_context *context, struct start_failure *failure)
{
    for (size_t i = 0; i < context->spec->n_directories; i++) {
        const Brood__Directory *directory = context->spec->directories[i];
        g_autofree char *path = directory_path(context, directory);
        /* A clean-up must not bring back a directory for data that is no longer here. */
        if (context->order->cleanup_only && directory->type != BROOD__DIRECTORY__TYPE__RUNTIME)
            continue;
        /* The administrator may have restricted its permissions on purpose. */
        if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION &&
            g_file_test(path, G_FILE_TEST_IS_DIR))
            continue;
        int64_t other_user = -1;
        if (claim(context, directory) &&
            (stays_as_it_is(context, path) || make_one(context, directory, &other_user)))
            continue;
        if (errno == EPERM && geteuid() != 0 && context->order->has_uid)
            exec_context_fail(failure,
                              "the spec sets 'user', but the agent is not running as root; "
                              "cannot change the owner of directory '%s'",
                              path);
        else if (other_user < 0) exec_context_fail(failure, "cannot create directory '%s'", path);
        else
            *failure = start_failure_of(
                BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false,
                "directory '%.200s' is in use by a child that runs as another user (uid %u); use "
                "the same user or a different path, or stop that child",
                path, (unsigned)other_user);
        failure->class = BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY;
        return false;
    }
    return directories_claim_for_key(context, failure); /* stamps those that are new */
}

void directories_remove(const struct exec_context *context)
{
    int locks = context->directory_locks;
    /* The start ended before it claimed any. Those that exist may be in use by other children. */
    if (locks < 0 && geteuid() == 0) return;
    /* Unlock first. Otherwise two runners that exit together would each leave the removal to the
     * other. */
    if (locks >= 0) fcntl(locks, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
    for (size_t i = 0; i < context->spec->n_directories; i++) {
        const Brood__Directory *directory = context->spec->directories[i];
        if (directory->type != BROOD__DIRECTORY__TYPE__RUNTIME || directory->preserve) continue;
        if (locks >= 0 &&
            !lock_path(locks, F_OFD_SETLK, F_WRLCK, directory->path, strlen(directory->path)))
            continue;
        g_autofree char *above = g_path_get_dirname(directory->path);
        g_autofree char *name = g_path_get_basename(directory->path);
        int parent = open_below(context, directory->type, above, false);
        if (parent < 0) continue;
        if (!folder_remove_at(parent, name))
            exec_context_log("cannot remove runtime directory '%s': %s", directory->path,
                             g_strerror(errno));
        close(parent);
    }
}
