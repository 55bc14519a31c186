/* file_index.h — describes a child's directory as it was in one committed version: its entries, and
 * a hash of each block. With it, a save reads only the files that may have changed, and stores only
 * the blocks that have.
 *
 * Its file is a log: each record has the changes of one save, and the first has all entries.
 * Nothing is flushed, so after a crash the file may describe an older version, or be unusable.
 *
 * Any thread, but only one at a time for each index. */
#ifndef BROOD_AGENT_SAVES_FILE_INDEX_H
#define BROOD_AGENT_SAVES_FILE_INDEX_H

#include <glib.h>
#include <stdint.h>

struct file_index;

/* The index of no version. It equals an empty directory, and the next save from it is a base. */
struct file_index *file_index_new(void);
/* Accepts NULL. */
void file_index_free(struct file_index *index);

/* The content id of the version that it describes, or 0. */
uint64_t file_index_content(const struct file_index *index);
/* The number of its entries. */
uint64_t file_index_count(const struct file_index *index);
/* About how much memory it takes. */
uint64_t file_index_bytes(const struct file_index *index);
/* The same for the index that file_index_read would return, or 0. Blocks. */
uint64_t file_index_estimate_bytes(const char *path);
/* Whether it knows of files that need not be read again, and its file does not. */
bool file_index_has_learnt(const struct file_index *index);
/* Makes the next save a base. */
void file_index_require_base(struct file_index *index);
/* Closes its clones (file_clone.h), which keep the space of changed and deleted files in use. */
void file_index_drop_clones(struct file_index *index);

/* Brings the file at `path` up to date. With `is_final`, it also stores what has been learnt about
 * the files' times, which costs a write of the whole index. Blocks. */
bool file_index_store(struct file_index *index, const char *path, bool is_final, GError **error);
/* Returns NULL with ERROR_NOT_FOUND if there is no such file, and with ERROR_INVALID if it has no
 * intact record. Blocks. */
struct file_index *file_index_read(const char *path, GError **error);

#endif
