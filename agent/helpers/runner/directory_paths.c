#include "agent/helpers/runner/directory_paths.h"
#include "agent/helpers/runner/file_user.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/mounts.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define RELOCATED "brood-children"
#define PARENT_MODE 0755

static const struct {
    const char *base, *variable;
} types[] = {
    [BROOD__DIRECTORY__TYPE__RUNTIME] = {"run", "RUNTIME_DIRECTORY"},
    [BROOD__DIRECTORY__TYPE__STATE] = {"var/lib", "STATE_DIRECTORY"},
    [BROOD__DIRECTORY__TYPE__CACHE] = {"var/cache", "CACHE_DIRECTORY"},
    [BROOD__DIRECTORY__TYPE__LOGS] = {"var/log", "LOGS_DIRECTORY"},
    [BROOD__DIRECTORY__TYPE__CONFIGURATION] = {"etc", "CONFIGURATION_DIRECTORY"},
};

/* ---------------------------------------------------------------- paths */

/* An unprivileged agent cannot write to the system's directories. Children must still be able to
 * share a state directory, so those are in the agent's data directory. For g_free. */
static char *top_of(const struct exec_context *context, Brood__Directory__Type type)
{
    if (geteuid() == 0) return g_strdup("/");
    if (type == BROOD__DIRECTORY__TYPE__STATE) return exec_context_agent_directory(context);
    return g_strdup(g_hash_table_lookup(context->variables, "BROOD_DATA_DIR"));
}

/* For g_free. */
static char *path_below_top(Brood__Directory__Type type, bool is_relocated, const char *part)
{
    return g_build_filename(types[type].base, is_relocated ? RELOCATED : "", part, NULL);
}

bool directory_is_relocated(const struct exec_context *context, const Brood__Directory *directory)
{
    return g_slist_find(context->relocated, directory) != NULL;
}

bool directory_is_left_to_user(const struct exec_context *context,
                               const Brood__Directory *directory)
{
    if (geteuid() != 0 || context->request->uid == 0) return false;
    return directory->confined && !directory_is_relocated(context, directory);
}

char *directory_part_path(const struct exec_context *context, const Brood__Directory *directory,
                          const char *part)
{
    g_autofree char *top = top_of(context, directory->type);
    g_autofree char *below =
        path_below_top(directory->type, directory_is_relocated(context, directory), part);
    return g_build_filename(top, below, NULL);
}

char *directory_path(const struct exec_context *context, const Brood__Directory *directory)
{
    return directory_part_path(context, directory, directory->path);
}

char *directory_path_in_image(const Brood__Directory *directory)
{
    return g_build_filename("/", types[directory->type].base, directory->path, NULL);
}

/* ---------------------------------------------------------------- walking down a path */

enum if_missing { MISSING_FAILS, MISSING_IS_CREATED, MISSING_ENDS_WALK };

struct walk {
    const struct exec_context *context;
    const Brood__Directory *directory;
    enum if_missing if_missing;
    bool is_relocated;
    bool is_inside; /* it has entered RELOCATED on the way to a relocated directory */
    bool is_new;    /* result: the walk has created its last directory */
};

static struct walk walk_of(const struct exec_context *context, const Brood__Directory *directory,
                           enum if_missing if_missing)
{
    return (struct walk){context, directory, if_missing,
                         .is_relocated = directory_is_relocated(context, directory)};
}

/* On a share, the child's user tries first: a squashed root could not give the directory away. */
static bool create_entry(const struct walk *walk, int parent, const char *name, mode_t mode)
{
    if (walk->directory->shared || mount_is_remote(parent)) {
        bool was_child = file_user_select(walk->context->request, true);
        int result = mkdirat(parent, name, mode);
        file_user_select(walk->context->request, was_child);
        if (result == 0) return true;
    }
    return mkdirat(parent, name, mode) == 0;
}

/* Whether brood has created it for a child, and not merely as a parent. True if that is unknown. */
static bool is_of_child(int directory)
{
    autoclose int opened = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (opened < 0) return true;
    return fgetxattr(opened, DIRECTORY_CHILD_ATTRIBUTE, NULL, 0) >= 0;
}

/* Whether a relocated directory may be below this one, which must not be another user's, nor that
 * of a child that runs as root. */
static bool may_contain(const struct walk *walk, int parent, const struct stat *status)
{
    uid_t uid = walk->context->request->uid;
    if (uid == 0 || status->st_uid == uid) return true;
    if (status->st_uid != 0 || (status->st_mode & S_IXOTH) == 0) return false;
    /* All directories of this type are root's, and the child cannot write to its own. */
    if (walk->directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION) return true;
    return !is_of_child(parent);
}

/* Follows a symbolic link only in a directory that no other user can write to. Inside RELOCATED it
 * follows none, because even a directory of root may have been a child's before. */
static int descend(struct walk *walk, int parent, const char *name, mode_t mode)
{
    struct stat status;
    if (fstat(parent, &status) != 0) return -1;
    if (walk->is_relocated && !may_contain(walk, parent, &status)) {
        errno = EACCES;
        return -1;
    }
    bool is_trusted = status.st_uid == geteuid() && (status.st_mode & (S_IWGRP | S_IWOTH)) == 0;
    int flags = is_trusted && !walk->is_inside ? O_PATH : O_PATH | O_NOFOLLOW;
    if (walk->is_relocated && strcmp(name, RELOCATED) == 0) walk->is_inside = true;
    walk->is_new = false;
    int next = file_user_open_directory(walk->context->request, parent, name, flags);
    if (next >= 0 || errno != ENOENT || walk->if_missing != MISSING_IS_CREATED) return next;
    walk->is_new = create_entry(walk, parent, name, mode);
    if (!walk->is_new && errno != EEXIST) return -1;
    return file_user_open_directory(walk->context->request, parent, name, flags);
}

/* Returns an O_PATH descriptor, or -1 with errno. */
static int walk_to(struct walk *walk, const char *part)
{
    g_autofree char *top = top_of(walk->context, walk->directory->type);
    g_autofree char *below = path_below_top(walk->directory->type, walk->is_relocated, part);
    g_auto(GStrv) names = g_strsplit(below, "/", -1);
    mode_t last_mode = walk->is_relocated ? DIRECTORY_MODE_UNFINISHED : 0700;
    int at = open(top, O_PATH | O_DIRECTORY | O_CLOEXEC);
    for (char **name = names; *name != NULL && at >= 0; name++) {
        int next = descend(walk, at, *name, name[1] != NULL ? PARENT_MODE : last_mode);
        if (next < 0 && errno == ENOENT && walk->if_missing == MISSING_ENDS_WALK) break;
        close(at);
        at = next;
    }
    return at;
}

static int open_for_reading(struct walk *walk)
{
    autoclose int place = walk_to(walk, walk->directory->path);
    if (place < 0) return -1;
    return file_user_open_directory(walk->context->request, place, ".", O_RDONLY);
}

int directory_open(const struct exec_context *context, const Brood__Directory *directory)
{
    struct walk walk = walk_of(context, directory, MISSING_FAILS);
    return open_for_reading(&walk);
}

int directory_create(const struct exec_context *context, const Brood__Directory *directory,
                     bool *is_new)
{
    struct walk walk = walk_of(context, directory, MISSING_IS_CREATED);
    mode_t mask = umask(022); /* the child's umask must not apply to parent directories */
    int opened = open_for_reading(&walk);
    umask(mask);
    *is_new = walk.is_new;
    return opened;
}

int directory_open_parent(const struct exec_context *context, const Brood__Directory *directory,
                          const char *part)
{
    struct walk walk = walk_of(context, directory, MISSING_FAILS);
    g_autofree char *above = g_path_get_dirname(part);
    g_autofree char *inside = g_strconcat(above, "/.", NULL); /* descend then checks its owner */
    return walk_to(&walk, inside);
}

/* Whether the directory's path, or a leading part of it, names a mount point. A link to an unused
 * mount point, such as /srv/nfs, does not, even if /srv is a file system of its own. */
static bool names_mount_point(struct walk *walk)
{
    const char *path = walk->directory->path;
    for (size_t size = 1; size <= strlen(path); size++) {
        if (path[size] != '/' && path[size] != '\0') continue;
        g_autofree char *part = g_strndup(path, size);
        int place = walk_to(walk, part);
        if (place < 0) return false;
        bool is_top = mount_is_top(place);
        close(place);
        if (is_top) return true;
    }
    return false;
}

enum storage directory_storage(const struct exec_context *context,
                               const Brood__Directory *directory)
{
    struct walk walk = walk_of(context, directory, MISSING_ENDS_WALK);
    autoclose int nearest = walk_to(&walk, directory->path);
    if (nearest < 0) return STORAGE_UNKNOWN;
    g_autofree char *top = top_of(context, directory->type);
    g_autofree char *base = g_build_filename(top, types[directory->type].base, NULL);
    enum storage storage = STORAGE_SYSTEM;
    if (mount_is_remote(nearest)) storage = STORAGE_REMOTE;
    else if (mount_is_separate(nearest, top) && mount_is_separate(nearest, base))
        storage = STORAGE_MOUNTED;
    if (storage == STORAGE_MOUNTED && directory->shared && !names_mount_point(&walk))
        return STORAGE_SYSTEM;
    return storage;
}

/* ---------------------------------------------------------------- choosing the place */

/* The uid that owns the directory in one of its two possible places, or -1 if it is not there. */
static int64_t find_owner(const struct exec_context *context, const Brood__Directory *directory,
                          bool is_relocated)
{
    struct walk walk = {context, directory, MISSING_FAILS, .is_relocated = is_relocated};
    autoclose int place = walk_to(&walk, directory->path);
    if (place < 0) return -1;
    struct stat status;
    if (fstat(place, &status) != 0) return -1;
    return status.st_uid;
}

static bool adds_name_to_base(const Brood__Directory *directory)
{
    g_autofree char *first = g_strndup(directory->path, strcspn(directory->path, "/"));
    g_autofree char *path = g_build_filename("/", types[directory->type].base, first, NULL);
    struct stat status;
    if (lstat(path, &status) == 0) return false;
    return errno == ENOENT;
}

static bool needs_relocation(const struct exec_context *context, const Brood__Directory *directory)
{
    if (geteuid() != 0 || directory->shared) return false;
    if (!directory->confined && directory->type != BROOD__DIRECTORY__TYPE__STATE) return false;
    if (find_owner(context, directory, true) < 0)
        return directory->confined && adds_name_to_base(directory);
    int64_t usual_owner = find_owner(context, directory, false);
    if (directory->confined) return usual_owner != context->request->uid;
    /* A path names the same data whichever token has deployed it, as for a backup job. */
    return usual_owner < 0;
}

static bool spec_sets_variable(const struct exec_context *context, const char *name)
{
    g_autofree char *prefix = g_strconcat(name, "=", NULL);
    EACH_REPEATED (const char, variable, context->request, variables)
        if (g_str_has_prefix(variable, prefix)) return true;
    return false;
}

static void export_paths(struct exec_context *context, Brood__Directory__Type type)
{
    g_autoptr(GString) paths = g_string_new(NULL);
    EACH_REPEATED (const Brood__Directory, directory, context->request->spec, directories) {
        if (directory->type != type) continue;
        g_autofree char *path = context->spec->image != NULL ? directory_path_in_image(directory)
                                                             : directory_path(context, directory);
        g_string_append_printf(paths, ":%s", path);
    }
    if (paths->len == 0 || spec_sets_variable(context, types[type].variable)) return;
    g_hash_table_replace(context->variables, g_strdup(types[type].variable),
                         g_strdup(paths->str + 1));
}

void directories_locate(struct exec_context *context)
{
    g_clear_pointer(&context->relocated, g_slist_free);
    EACH_REPEATED (Brood__Directory, directory, context->spec, directories)
        if (needs_relocation(context, directory))
            context->relocated = g_slist_prepend(context->relocated, directory);
    for (size_t type = 0; type < G_N_ELEMENTS(types); type++)
        export_paths(context, (Brood__Directory__Type)type);
}
