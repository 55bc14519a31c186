#include "lib/client/summed_file.h"
#include "lib/base/clock.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/hex.h"
#include <errno.h>
#include <fcntl.h>
#include <gnutls/crypto.h>
#include <unistd.h>

#define DIGEST_BYTES 32
#define READ_BYTES (128 * 1024)
/* Large steps keep up with a fast source; a slow one gets small steps, which delay others less. */
#define FLUSH_MIN_BYTES (128 * 1024)
#define FLUSH_MAX_BYTES (512 * 1024)
#define FLUSH_MS 4

struct summed_file {
    char *path;
    int descriptor;
    gnutls_hash_hd_t hash; /* GLib's does not use the processor's instructions for it */
    uint64_t size, flushed, flushed_ms;
    char sum[2 * DIGEST_BYTES + 1];
};

static bool read_all(struct summed_file *file)
{
    g_autofree char *buffer = g_malloc(READ_BYTES);
    for (ssize_t size; (size = read(file->descriptor, buffer, READ_BYTES)) != 0;) {
        if (size < 0 && errno == EINTR) continue;
        if (size < 0) return false;
        gnutls_hash(file->hash, buffer, (size_t)size);
        file->size += (uint64_t)size;
    }
    return true;
}

struct summed_file *summed_file_open(const char *path, int flags, GError **error)
{
    struct summed_file *file = g_new0(struct summed_file, 1);
    if (gnutls_hash_init(&file->hash, GNUTLS_DIG_SHA256) != 0)
        g_error("GnuTLS does not support SHA-256");
    file->path = g_strdup(path);
    file->descriptor = open(path, flags | O_APPEND | O_CLOEXEC, 0600);
    if (file->descriptor < 0) fail_errno(error, "open", path);
    else if (!read_all(file)) fail_errno(error, "read", path);
    else return file;
    summed_file_close(file);
    return NULL;
}

void summed_file_close(struct summed_file *file)
{
    if (file == NULL) return;
    if (file->descriptor >= 0) close(file->descriptor);
    gnutls_hash_deinit(file->hash, NULL);
    g_free(file->path);
    g_free(file);
}

/* Waits until the last step is on the disk, and starts the next. Queued disk writes delay the next
 * fsync of the Raft log, or of a child's database. An error that is reported here is not reported
 * by fsync again. */
static bool flush(struct summed_file *file)
{
    file->flushed = file->size - file->size % FLUSH_MIN_BYTES;
    bool good = sync_file_range(file->descriptor, 0, (off_t)file->flushed,
                                SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0 ||
                errno == ENOSYS;
    file->flushed_ms = clock_boot_ms();
    return good;
}

bool summed_file_append(struct summed_file *file, const void *bytes, size_t size, GError **error)
{
    if (!new_file_write_all(file->descriptor, bytes, size))
        return fail_errno(error, "write", file->path);
    gnutls_hash(file->hash, bytes, size);
    file->size += size;
    uint64_t step =
        clock_boot_ms() - file->flushed_ms < FLUSH_MS ? FLUSH_MAX_BYTES : FLUSH_MIN_BYTES;
    if (file->size - file->flushed < step) return true;
    if (!flush(file)) return fail_errno(error, "write", file->path);
    return true;
}

bool summed_file_reset(struct summed_file *file, GError **error)
{
    uint8_t digest[DIGEST_BYTES];
    gnutls_hash_output(file->hash, digest); /* which also resets it */
    file->size = file->flushed = 0;
    if (ftruncate(file->descriptor, 0) != 0) return fail_errno(error, "truncate", file->path);
    return true;
}

bool summed_file_sync(struct summed_file *file, GError **error)
{
    if (fsync(file->descriptor) != 0) return fail_errno(error, "sync", file->path);
    return true;
}

uint64_t summed_file_size(const struct summed_file *file)
{
    return file->size;
}

const char *summed_file_sum(struct summed_file *file)
{
    uint8_t digest[DIGEST_BYTES];
    gnutls_hash_hd_t copy = gnutls_hash_copy(file->hash);
    if (copy == NULL) g_error("GnuTLS cannot copy a hash");
    gnutls_hash_deinit(copy, digest);
    return hex_encode(file->sum, digest, DIGEST_BYTES);
}

int summed_file_descriptor(const struct summed_file *file)
{
    return file->descriptor;
}
