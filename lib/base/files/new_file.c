#include "lib/base/files/new_file.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <unistd.h>

#define WRITEBACK_BYTES (256 * 1024)

struct new_file {
    char *path, *part;
    int descriptor;
    size_t dirty; /* bytes since writeback was last started */
};

struct new_file *new_file_open(const char *path, GError **error)
{
    struct new_file *file = g_new0(struct new_file, 1);
    file->path = g_strdup(path);
    file->part = g_strconcat(path, NEW_FILE_MARK "XXXXXX", NULL);
    file->descriptor = g_mkstemp_full(file->part, O_RDWR | O_CLOEXEC, 0600);
    if (file->descriptor >= 0) return file;
    fail_errno(error, "write", path);
    g_free(file->part);
    g_free(file->path);
    g_free(file);
    return NULL;
}

bool new_file_write_all(int descriptor, const void *bytes, size_t size)
{
    const char *next = bytes;
    while (size > 0) {
        ssize_t written = write(descriptor, next, size);
        if (written < 0 && errno == EINTR) continue;
        if (written < 0) return false;
        next += written;
        size -= (size_t)written;
    }
    return true;
}

bool new_file_write(struct new_file *file, const void *bytes, size_t size, GError **error)
{
    /* One large fsync at the end would hold up a Raft log on the same disk. This is only a hint:
     * new_file_keep reports errors. */
    if (file->dirty >= WRITEBACK_BYTES) {
        sync_file_range(file->descriptor, 0, 0, SYNC_FILE_RANGE_WRITE);
        file->dirty = 0;
    }
    file->dirty += size;
    if (!new_file_write_all(file->descriptor, bytes, size))
        return fail_errno(error, "write", file->path);
    return true;
}

bool new_file_set_access(struct new_file *file, const struct stat *access, GError **error)
{
    if (fchown(file->descriptor, access->st_uid, access->st_gid) != 0)
        return fail_errno(error, "set the owner of", file->path);
    if (fchmod(file->descriptor, access->st_mode & 0777) != 0)
        return fail_errno(error, "set the mode of", file->path);
    return true;
}

GMappedFile *new_file_map(struct new_file *file, GError **error)
{
    return g_mapped_file_new_from_fd(file->descriptor, FALSE, error);
}

const char *new_file_part(const struct new_file *file)
{
    return file->part;
}

bool new_file_sync_folder(const char *folder, GError **error)
{
    autoclose int descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (descriptor < 0) return fail_errno(error, "open", folder);
    if (fsync(descriptor) != 0) return fail_errno(error, "sync directory", folder);
    return true;
}

static bool sync_and_rename(struct new_file *file, GError **error)
{
    if (fsync(file->descriptor) != 0) return fail_errno(error, "sync", file->path);
    if (rename(file->part, file->path) != 0) return fail_errno(error, "create", file->path);
    g_clear_pointer(&file->part, g_free); /* there is nothing to remove any more */
    return true;
}

bool new_file_keep(struct new_file *file, GError **error)
{
    g_autofree char *folder = g_path_get_dirname(file->path);
    bool kept = sync_and_rename(file, error);
    new_file_drop(file);
    if (!kept) return false;
    return new_file_sync_folder(folder, error);
}

void new_file_drop(struct new_file *file)
{
    if (file == NULL) return;
    close(file->descriptor);
    if (file->part != NULL) unlink(file->part);
    g_free(file->part);
    g_free(file->path);
    g_free(file);
}

bool new_file_replace(const char *path, const void *bytes, size_t size, GError **error)
{
    struct new_file *file = new_file_open(path, error);
    if (file == NULL) return false;
    if (new_file_write(file, bytes, size, error)) return new_file_keep(file, error);
    new_file_drop(file);
    return false;
}
