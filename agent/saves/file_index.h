/* file_index.h — describes a child's directory as it was in one committed version: its entries, a
 * hash of each block, and which of them differ from the version's base. With it, a save reads only
 * the files that may have changed, and stores only the blocks that have.
 *
 * Any thread, but only one at a time for each index. */
#ifndef BROOD_AGENT_SAVES_FILE_INDEX_H
#define BROOD_AGENT_SAVES_FILE_INDEX_H

#include "lib/model/schema/status.pb-c.h"
#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

struct file_index;

/* The index of no version. It equals an empty directory, and the next save from it is a base. */
struct file_index *file_index_new(void);
/* Accepts NULL. */
void file_index_free(struct file_index *index);

/* Names the version that the index describes. Neither its number nor its base may be 0. */
void file_index_set_version(struct file_index *index, const Brood__FilesVersion *version);
/* Compares the objects too, because numbers repeat after a recovery from a backup. */
bool file_index_describes(const struct file_index *index, const Brood__FilesVersion *version);
/* Returns 0 for the index of no version. */
uint64_t file_index_base_id(const struct file_index *index);
/* The number of its entries, including those that were removed since the base. */
size_t file_index_count(const struct file_index *index);
/* The sum of the apparent sizes of the files. Several hard links count once. */
uint64_t file_index_size_bytes(const struct file_index *index);

/* Replaces the file at `path`, without flushing it. After a crash the file may be damaged, which
 * file_index_read detects, or describe an older version, which file_index_describes shows.
 * Blocks. */
bool file_index_write(const struct file_index *index, const char *path, GError **error);
/* Returns NULL with ERROR_NOT_FOUND if there is no such file, and with ERROR_INVALID if it is
 * damaged. Blocks. */
struct file_index *file_index_read(const char *path, GError **error);

#endif
