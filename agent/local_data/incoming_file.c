#include "agent/local_data/incoming_file.h"
#include "agent/local_data/tree.h"
#include "lib/base/clock.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/base/size_text.h"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define MEASURE_MS 10000
#define DIRECTORY_FLAGS (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

struct incoming_file {
    const char *root_path;
    const struct incoming_target *target;
    int root, content;
    struct stat owner; /* of the root */
    char *temporary;   /* a name in the root, for rename */
    bool has_temporary;
    uint64_t size;
};

static bool fail_to_write(const struct incoming_file *file, struct fault *fault)
{
    return fault_set(fault, FAULT_CONFLICT, "", "cannot write '%s': %s", file->target->path,
                     g_strerror(errno));
}

static bool fail_limit(const struct incoming_file *file, struct fault *fault)
{
    return fault_set(fault, FAULT_TOO_LARGE, "",
                     "with this file, the files would be larger than %s (limits.disk)",
                     size_text(file->target->max_bytes).text);
}

static bool give_to_owner(const struct incoming_file *file, int descriptor, mode_t mode)
{
    if (geteuid() == 0 && fchown(descriptor, file->owner.st_uid, file->owner.st_gid) != 0)
        return false;
    return fchmod(descriptor, mode) == 0;
}

/* ---------------------------------------------------------------- the content */

static bool create_content(struct incoming_file *file)
{
    file->root = open(file->root_path, DIRECTORY_FLAGS);
    if (file->root < 0 || fstat(file->root, &file->owner) != 0) return false;
    file->content = openat(file->root, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    if (file->content >= 0 || errno != EOPNOTSUPP) return file->content >= 0;
    file->content =
        openat(file->root, file->temporary, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
    file->has_temporary = file->content >= 0;
    return file->has_temporary;
}

struct incoming_file *incoming_file_open(const char *root, const struct incoming_target *target,
                                         struct fault *fault)
{
    struct incoming_file *file = g_new(struct incoming_file, 1);
    g_autofree char *unique = g_uuid_string_random();
    *file = (struct incoming_file){.root_path = root,
                                   .target = target,
                                   .root = -1,
                                   .content = -1,
                                   .temporary = g_strconcat(NEW_FILE_MARK, unique, NULL)};
    if (create_content(file)) return file;
    fail_to_write(file, fault);
    incoming_file_close(file);
    return NULL;
}

bool incoming_file_write(struct incoming_file *file, const void *bytes, size_t size,
                         struct fault *fault)
{
    file->size += size;
    if (file->size > file->target->max_bytes) return fail_limit(file, fault);
    return new_file_write_all(file->content, bytes, size) || fail_to_write(file, fault);
}

void incoming_file_close(struct incoming_file *file)
{
    if (file == NULL) return;
    if (file->has_temporary) unlinkat(file->root, file->temporary, 0);
    close_if_open(&file->content);
    close_if_open(&file->root);
    g_free(file->temporary);
    g_free(file);
}

/* ---------------------------------------------------------------- the place */

/* Where the file goes. `directory` is the deepest one on its path that has been opened. */
struct place {
    int directory;
    char **names, **rest; /* the path's components, and those below `directory` */
    struct stat existing; /* what has the name `rest[0]`; all zero if nothing does */
};

static void place_clear(struct place *place)
{
    close_if_open(&place->directory);
    g_strfreev(place->names);
}

static bool descend(struct place *place)
{
    int below = openat(place->directory, *place->rest, DIRECTORY_FLAGS);
    if (below < 0) return false;
    close(place->directory);
    place->directory = below;
    place->rest++;
    return true;
}

/* The agent may be root, and must not write where the owner could not. */
static bool check_owned(const struct incoming_file *file, const struct place *place,
                        struct fault *fault)
{
    struct stat status;
    if (fstat(place->directory, &status) != 0) return fail_to_write(file, fault);
    if (file->owner.st_uid == 0 || status.st_uid == file->owner.st_uid) return true;
    return fault_set(fault, FAULT_CONFLICT, "/path", "the directory '%s' belongs to another user",
                     place->rest[-1]);
}

/* Follows the path as far as it has directories. */
static bool find_place(const struct incoming_file *file, const char *path, struct place *place,
                       struct fault *fault)
{
    place_clear(place);
    place->directory = openat(file->root, ".", DIRECTORY_FLAGS);
    place->names = place->rest = g_strsplit(path, "/", -1);
    if (place->directory < 0) return fail_to_write(file, fault);
    while (*place->rest != NULL && descend(place))
        if (!check_owned(file, place, fault)) return false;
    place->existing = (struct stat){0};
    if (*place->rest == NULL) return true;
    if (fstatat(place->directory, *place->rest, &place->existing, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT || fail_to_write(file, fault);
    if (S_ISLNK(place->existing.st_mode))
        return fault_set(fault, FAULT_CONFLICT, "/path",
                         "'%s' is a symbolic link, and links are not followed", *place->rest);
    bool is_last = place->rest[1] == NULL;
    if (is_last && S_ISREG(place->existing.st_mode)) return true;
    return fault_set(fault, FAULT_CONFLICT, "/path", "'%s' is not a %s", *place->rest,
                     is_last ? "regular file" : "directory");
}

static bool choose_place(const struct incoming_file *file, struct place *place, struct fault *fault)
{
    const struct incoming_target *target = file->target;
    g_autofree char *inside = g_build_filename(target->path, target->name, NULL);
    if (!find_place(file, target->path, place, fault)) return false;
    if (*place->rest != NULL) return true;
    if (!find_place(file, inside, place, fault)) return false;
    if (*place->rest != NULL) return true;
    return fault_set(fault, FAULT_CONFLICT, "/path", "'%s' is a directory: name a file in it",
                     *inside != '\0' ? inside : ".");
}

/* A new directory has no permissions at first. That tells it from one which the owner has renamed
 * meanwhile in order to get it. */
static bool create_directories(const struct incoming_file *file, struct place *place)
{
    mode_t first_mode = geteuid() == 0 ? 0 : 0700;
    while (place->rest[1] != NULL) {
        struct stat status;
        if (mkdirat(place->directory, *place->rest, first_mode) != 0) return false;
        if (fsync(place->directory) != 0 || !descend(place)) return false;
        if (fstat(place->directory, &status) != 0) return false;
        errno = EEXIST;
        if ((status.st_mode & ACCESSPERMS) != first_mode) return false;
        if (!give_to_owner(file, place->directory, 0755)) return false;
    }
    return true;
}

/* ---------------------------------------------------------------- keeping it */

/* No quota applies to root. A file that does not grow is accepted even above the limit. */
static bool has_room(const struct incoming_file *file, const struct stat *replaced)
{
    uint64_t freed = replaced->st_nlink == 1 ? (uint64_t)replaced->st_blocks * 512 : 0;
    if (file->size <= freed) return true;
    uint64_t used = tree_bytes(file->root_path, clock_boot_ms() + MEASURE_MS);
    return used + (file->has_temporary ? 0 : file->size) <= file->target->max_bytes + freed;
}

static bool put_in_place(struct incoming_file *file, const struct place *place)
{
    g_autofree char *content = g_strdup_printf("/proc/self/fd/%d", file->content);
    if (!file->has_temporary &&
        linkat(AT_FDCWD, content, file->root, file->temporary, AT_SYMLINK_FOLLOW) != 0)
        return false;
    file->has_temporary =
        renameat(file->root, file->temporary, place->directory, *place->rest) != 0;
    return !file->has_temporary && fsync(place->directory) == 0;
}

bool incoming_file_keep(struct incoming_file *file, struct fault *fault)
{
    [[gnu::cleanup(place_clear)]] struct place place = {.directory = -1};
    if (!choose_place(file, &place, fault)) return false;
    if (!has_room(file, &place.existing)) return fail_limit(file, fault);
    mode_t mode = place.existing.st_nlink != 0 ? place.existing.st_mode & ACCESSPERMS : 0644;
    if (file->target->is_executable) mode |= (mode & 0444) >> 2;
    if (!give_to_owner(file, file->content, mode) || fsync(file->content) != 0)
        return fail_to_write(file, fault);
    if (!create_directories(file, &place)) return fail_to_write(file, fault);
    return put_in_place(file, &place) || fail_to_write(file, fault);
}
