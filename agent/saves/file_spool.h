/* file_spool.h — temporary storage for a save. It is in memory while it is small, so that most
 * saves succeed on a full disk. Blocks; one thread at a time for each spool. */
#ifndef BROOD_AGENT_SAVES_FILE_SPOOL_H
#define BROOD_AGENT_SAVES_FILE_SPOOL_H

#include <glib.h>
#include <stdint.h>

#define SPOOL_MEMORY_BYTES (4 << 20)

struct file_spool {
    GByteArray *memory; /* NULL once the bytes are in `file` */
    int file;
    uint64_t size;
};

void file_spool_init(struct file_spool *spool);
/* May be called repeatedly. */
void file_spool_clear(struct file_spool *spool);
/* `scratch` is the directory for an unnamed file. */
bool file_spool_append(struct file_spool *spool, const char *scratch, const void *bytes,
                       size_t size, GError **error);
bool file_spool_read(const struct file_spool *spool, uint64_t offset, void *bytes, size_t size,
                     GError **error);

/* Creates an unnamed file in `scratch`. Returns a descriptor that the caller closes, or -1. */
int scratch_file_open(const char *scratch, GError **error);

/* Fails with ERROR_NO_SPACE unless the disk of the open `file` has space for `size` more bytes, and
 * for the records without which the agent cannot restart children. */
bool disk_check_reserve(int file, uint64_t size, GError **error);

#endif
