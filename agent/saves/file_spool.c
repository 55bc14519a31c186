#include "agent/saves/file_spool.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define RESERVE_BYTES (UINT64_C(16) << 20) /* at most a sixteenth of the disk */

bool disk_check_reserve(int file, uint64_t size, GError **error)
{
    struct statvfs disk;
    if (fstatvfs(file, &disk) != 0 || disk.f_blocks == 0) return true;
    uint64_t reserve = MIN(RESERVE_BYTES, (uint64_t)disk.f_blocks * disk.f_frsize / 16);
    if ((uint64_t)disk.f_bavail * disk.f_frsize >= size + reserve) return true;
    return error_set(error, ERROR_NO_SPACE, "the node's disk has too little free space");
}

int scratch_file_open(const char *scratch, GError **error)
{
    int file = open(scratch, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (file < 0 && errno == EOPNOTSUPP) {
        g_autofree char *path = g_build_filename(scratch, "spool-XXXXXX", NULL);
        file = g_mkstemp_full(path, O_RDWR | O_CLOEXEC, 0600);
        if (file >= 0) unlink(path);
    }
    if (file < 0) fail_errno(error, "create a file in", scratch);
    return file;
}

void file_spool_init(struct file_spool *spool)
{
    *spool = (struct file_spool){.memory = g_byte_array_new(), .file = -1};
}

void file_spool_clear(struct file_spool *spool)
{
    g_clear_pointer(&spool->memory, g_byte_array_unref);
    if (spool->file >= 0) close(spool->file);
    spool->file = -1;
}

static bool write_file(const struct file_spool *spool, const char *scratch, const void *bytes,
                       size_t size, GError **error)
{
    if (!disk_check_reserve(spool->file, size, error)) return false;
    if (!new_file_write_all(spool->file, bytes, size))
        return fail_errno(error, "write a file in", scratch);
    return true;
}

bool file_spool_append(struct file_spool *spool, const char *scratch, const void *bytes,
                       size_t size, GError **error)
{
    spool->size += size;
    if (spool->size <= SPOOL_MEMORY_BYTES) {
        g_byte_array_append(spool->memory, bytes, (guint)size);
        return true;
    }
    if (spool->memory != NULL) {
        g_autoptr(GByteArray) memory = g_steal_pointer(&spool->memory);
        spool->file = scratch_file_open(scratch, error);
        if (spool->file < 0) return false;
        if (!write_file(spool, scratch, memory->data, memory->len, error)) return false;
    }
    return write_file(spool, scratch, bytes, size, error);
}

bool file_spool_read(const struct file_spool *spool, uint64_t offset, void *bytes, size_t size,
                     GError **error)
{
    g_assert(offset + size <= spool->size);
    if (spool->memory != NULL) {
        if (size > 0) memcpy(bytes, spool->memory->data + offset, size);
        return true;
    }
    ssize_t count = pread(spool->file, bytes, size, (off_t)offset);
    if (count == (ssize_t)size) return true;
    return error_set(error, ERROR_FAILED, "cannot read a temporary file: %s",
                     g_strerror(count < 0 ? errno : EIO));
}
