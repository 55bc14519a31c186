#include "lib/base/files/ownership.h"
#include "lib/base/each.h"
#include "lib/base/files/descent.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ATTRIBUTE "trusted.brood.owner" /* "HOLDER UID GID done", or "… begun" */
#define DEPTH_MAX (PATH_MAX / 2)        /* as deep as a path can lead; it bounds the stack */

/* ---------------------------------------------------------------- the attribute */

struct note {
    struct ownership given;
    bool is_done;
};

static bool note_read(int directory, struct note *note)
{
    char text[sizeof note->given.holder + 64];
    ssize_t size = fgetxattr(directory, ATTRIBUTE, text, sizeof text - 1);
    if (size < 0) return false;
    text[size] = '\0';
    g_auto(GStrv) words = g_strsplit(text, " ", -1);
    if (g_strv_length(words) != 4) return false;
    *note = (struct note){.given = {.uid = (uint32_t)g_ascii_strtoull(words[1], NULL, 10),
                                    .gid = (uint32_t)g_ascii_strtoull(words[2], NULL, 10)},
                          .is_done = strcmp(words[3], "done") == 0};
    g_strlcpy(note->given.holder, words[0], sizeof note->given.holder);
    return true;
}

/* Best effort: see the header. */
static void note_write(int directory, const struct ownership *given, bool is_done)
{
    g_autofree char *text = g_strdup_printf("%s %u %u %s", given->holder, given->uid, given->gid,
                                            is_done ? "done" : "begun");
    if (is_done && given->uid == 0) fremovexattr(directory, ATTRIBUTE);
    else fsetxattr(directory, ATTRIBUTE, text, strlen(text), 0);
}

/* ---------------------------------------------------------------- the walk */

struct walk {
    const struct ownership *wanted;
    GHashTable *links; /* "DEVICE:INODE" → how many of its hard links were found */
    int error;         /* the first, or 0 */
    struct descent descent;
};

static void record_error(struct walk *walk, int error)
{
    if (walk->error == 0 && error != ENOENT) walk->error = error;
}

static bool read_status(struct walk *walk, int file, struct statx *status)
{
    if (statx(file, "", AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS, status) == 0)
        return true;
    record_error(walk, errno);
    return false;
}

static void give(struct walk *walk, int file)
{
    if (fchownat(file, "", walk->wanted->uid, walk->wanted->gid,
                 AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) != 0)
        record_error(walk, errno);
}

static bool may_change(const struct statx *directory, const struct statx *entry)
{
    if (S_ISCHR(entry->stx_mode) || S_ISBLK(entry->stx_mode) ||
        (entry->stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0)
        return false;
    if (directory->stx_uid != 0) return entry->stx_uid == directory->stx_uid;
    return (directory->stx_mode & S_IWOTH) == 0 &&
           ((directory->stx_mode & S_IWGRP) == 0 || directory->stx_gid == 0);
}

/* Counts one link of the file. True if that was the last one. */
static bool has_all_links(struct walk *walk, const struct statx *file)
{
    if (file->stx_nlink == 1) return true;
    char *key = g_strdup_printf("%u:%u:%" G_GUINT64_FORMAT, file->stx_dev_major,
                                file->stx_dev_minor, (uint64_t)file->stx_ino);
    unsigned found = GPOINTER_TO_UINT(g_hash_table_lookup(walk->links, key)) + 1;
    g_hash_table_insert(walk->links, key, GUINT_TO_POINTER(found));
    return found == file->stx_nlink;
}

static void give_directory(struct walk *walk, const struct statx *status);

static bool has_other_holder(const struct walk *walk, int directory)
{
    struct note note;
    return note_read(directory, &note) && strcmp(note.given.holder, walk->wanted->holder) != 0;
}

/* Returns the directory, open for reading; or -1 if there is nothing to do below it. */
static int open_below(struct walk *walk, int place)
{
    if (walk->descent.depth == DEPTH_MAX) {
        record_error(walk, ELOOP);
        return -1;
    }
    int directory = openat(place, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) record_error(walk, errno);
    else if (!has_other_holder(walk, directory)) return directory;
    else close(directory);
    return -1;
}

/* The check and the change use the same open file, whatever happens to its name meanwhile. */
static void give_entry(struct walk *walk, const struct statx *above, const char *name)
{
    struct statx status;
    int below = -1, file = openat(walk->descent.directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0) {
        record_error(walk, errno);
        return;
    }
    if (read_status(walk, file, &status) && may_change(above, &status)) {
        if (S_ISDIR(status.stx_mode)) below = open_below(walk, file);
        else if (has_all_links(walk, &status)) give(walk, file);
    }
    close(file);
    if (below < 0) return;
    const struct descent_step step = descent_enter(&walk->descent, below);
    give_directory(walk, &status);
    if (!descent_leave(&walk->descent, step)) record_error(walk, errno == ENOENT ? ESTALE : errno);
}

/* The names in the current directory, or NULL. They are read at once, because it may be closed
 * while the walk is below it. */
static GPtrArray *list_names(struct walk *walk)
{
    int directory = fcntl(walk->descent.directory, F_DUPFD_CLOEXEC, 0);
    DIR *entries = directory >= 0 ? fdopendir(directory) : NULL;
    if (entries == NULL) {
        record_error(walk, errno);
        if (directory >= 0) close(directory);
        return NULL;
    }
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            g_ptr_array_add(names, g_strdup(entry->d_name));
    closedir(entries);
    return names;
}

/* Changes the entries of the current directory first. Until then its owner determines which entries
 * may change, and the new user cannot write to it. */
static void give_directory(struct walk *walk, const struct statx *status)
{
    g_autoptr(GPtrArray) names = list_names(walk);
    if (names == NULL) return;
    EACH_POINTER (const char, name, names) {
        give_entry(walk, status, name);
        if (walk->descent.directory < 0) return;
    }
    give(walk, walk->descent.directory);
}

/* Returns the first error, or 0. */
static int give_tree(int directory, const struct ownership *wanted)
{
    g_autoptr(GHashTable) links = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    struct walk walk = {.wanted = wanted, .links = links};
    struct statx status;
    note_write(directory, wanted, false);
    walk.descent.directory = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (walk.descent.directory < 0) {
        record_error(&walk, errno);
    } else {
        if (read_status(&walk, directory, &status)) give_directory(&walk, &status);
        close(walk.descent.directory);
    }
    note_write(directory, wanted, true);
    return walk.error;
}

/* ---------------------------------------------------------------- all of it */

bool ownership_differs(int directory, const struct ownership *wanted)
{
    struct note note;
    struct stat status;
    bool has_note = note_read(directory, &note);
    if (has_note && !note.is_done) return true;
    if (wanted->takes_back && (!has_note || strcmp(note.given.holder, wanted->holder) != 0))
        return false;
    if (fstat(directory, &status) != 0) return false;
    if (wanted->takes_back && status.st_uid != note.given.uid) return false;
    return status.st_uid != wanted->uid || status.st_gid != wanted->gid;
}

bool ownership_change(int directory, const struct ownership *wanted)
{
    struct note note;
    int earlier = 0, error = 0;
    if (note_read(directory, &note) && !note.is_done) earlier = give_tree(directory, &note.given);
    if (ownership_differs(directory, wanted)) error = give_tree(directory, wanted);
    errno = earlier != 0 ? earlier : error;
    return errno == 0;
}

bool ownership_give_empty(int directory, const struct ownership *wanted)
{
    note_write(directory, wanted, true);
    return fchown(directory, wanted->uid, wanted->gid) == 0;
}
