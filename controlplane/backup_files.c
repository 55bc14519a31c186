#include "controlplane/backup_files.h"
#include "base/compare.h"
#include "base/error.h"
#include "base/fail_errno.h"
#include "base/new_file.h"
#include "controlplane/decide/disk_reserve.h"

#include <errno.h>
#include <glib/gstdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define PREFIX "brood-"
#define SUFFIX ".snapshot"
#define PIECE_BYTES ((size_t)1024 * 1024)
#define LEFT_BEHIND_S 3600

static char *name_of(uint64_t at_ms)
{
    g_autoptr(GDateTime) at = g_date_time_new_from_unix_utc((gint64)(at_ms / 1000));
    return g_date_time_format(at, PREFIX "%Y%m%dT%H%M%SZ" SUFFIX);
}

/* 0: it is no copy. */
static uint64_t time_of(const char *name)
{
    if (!g_str_has_prefix(name, PREFIX) || !g_str_has_suffix(name, SUFFIX)) return 0;
    size_t size = strlen(name) - strlen(PREFIX) - strlen(SUFFIX);
    g_autofree char *text = g_strndup(name + strlen(PREFIX), size);
    g_autoptr(GDateTime) at = g_date_time_new_from_iso8601(text, NULL);
    return at == NULL ? 0 : (uint64_t)g_date_time_to_unix(at) * 1000;
}

/* The names of the copies, oldest first; NULL: it cannot be read. */
static GPtrArray *list(const char *folder, GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(folder, 0, error);
    if (directory == NULL) return NULL;
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    const char *name;
    while ((name = g_dir_read_name(directory)) != NULL)
        if (time_of(name) != 0) g_ptr_array_add(names, g_strdup(name));
    g_ptr_array_sort(names, compare_strings);
    return names;
}

bool copy_folder_newest(const char *folder, uint64_t *at_ms, GError **error)
{
    g_autoptr(GPtrArray) names = list(folder, error);
    if (names == NULL) return false;
    *at_ms = names->len == 0 ? 0 : time_of(g_ptr_array_index(names, names->len - 1));
    return true;
}

/* It may be the disk of the server's own log. */
static bool check_room(const char *folder, int64_t disk_reserve, GError **error)
{
    struct statvfs disk;
    if (statvfs(folder, &disk) != 0) return fail_errno(error, "look at the disk of", folder);
    uint64_t reserve = disk_reserve_bytes(disk_reserve, (uint64_t)disk.f_blocks * disk.f_frsize, 0);
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    if (free_bytes >= reserve) return true;
    return error_set(error, ERROR_NO_SPACE,
                     "the disk of '%s' has %.1f MiB left, and %.1f MiB are kept free", folder,
                     (double)free_bytes / 1048576.0, (double)reserve / 1048576.0);
}

bool copy_folder_add(const char *folder, uint64_t at_ms, struct snapshot_file *copy,
                     int64_t disk_reserve, const gint *ends, GError **error)
{
    g_autofree char *name = name_of(at_ms);
    g_autofree char *path = g_build_filename(folder, name, NULL);
    g_autoptr(GByteArray) piece = g_byte_array_new();
    struct new_file *file = new_file_open(path, error);
    bool good = file != NULL, more = true;
    while (good && more) {
        g_byte_array_set_size(piece, 0);
        more = snapshot_file_write(copy, piece, PIECE_BYTES);
        good = check_room(folder, disk_reserve, error) &&
               new_file_write(file, piece->data, piece->len, error);
        if (good && g_atomic_int_get(ends)) {
            error_set(error, ERROR_FAILED, "the server ends");
            good = false;
        }
    }
    if (good) return new_file_keep(file, error);
    new_file_drop(file);
    return false;
}

static void remove_left_behind(const char *folder)
{
    g_autoptr(GDir) directory = g_dir_open(folder, 0, NULL);
    gint64 now_s = g_get_real_time() / G_USEC_PER_SEC;
    const char *name;
    while (directory != NULL && (name = g_dir_read_name(directory)) != NULL) {
        GStatBuf status;
        bool part = g_str_has_prefix(name, PREFIX) && strstr(name, SUFFIX NEW_FILE_MARK) != NULL;
        g_autofree char *path = g_build_filename(folder, name, NULL);
        if (!part || g_stat(path, &status) != 0) continue;
        if (ABS(now_s - status.st_mtime) >= LEFT_BEHIND_S) unlink(path);
    }
}

bool copy_folder_tidy(const char *folder, uint64_t at_ms, unsigned keep, GError **error)
{
    g_autofree char *newest = name_of(at_ms);
    g_autoptr(GPtrArray) names = list(folder, error);
    if (names == NULL) return false;
    while (names->len > keep) {
        guint last = names->len - 1;
        guint next = strcmp(g_ptr_array_index(names, last), newest) > 0 ? last : 0;
        g_autofree char *path = g_build_filename(folder, g_ptr_array_index(names, next), NULL);
        if (unlink(path) != 0 && errno != ENOENT) return fail_errno(error, "remove", path);
        g_ptr_array_remove_index(names, next);
    }
    remove_left_behind(folder);
    return true;
}
