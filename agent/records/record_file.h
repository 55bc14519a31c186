/* record_file.h — an append-only file of named, checksummed records; the newest of a name counts.
 * It is compacted into a new file, which replaces it by rename, so no failure loses a record.
 * No append is fsynced. One thread at a time. Why it exists: docs/design/processes.md. */
#ifndef BROOD_AGENT_RECORDS_RECORD_FILE_H
#define BROOD_AGENT_RECORDS_RECORD_FILE_H

#include <glib.h>
#include <stddef.h>
#include <stdint.h>

struct record_file;
/* Creates the file if needed, and truncates it after its last intact record. */
struct record_file *record_file_open(const char *path, GError **error);
void record_file_close(struct record_file *file);
/* From now on a compaction is flushed, so that a loss of power cannot take the records away that
 * the caller has flushed. */
void record_file_sync_compactions(struct record_file *file);

/* Appends 1 byte to 4 MiB in one write. After an error the previous record still counts. */
bool record_file_append(struct record_file *file, const char *name, const uint8_t *bytes,
                        size_t size, GError **error);

/* Sets the mark of the newest record of `name`, if there is one; RECORD_GONE deletes the record. It
 * overwrites four bytes, so it works on a full disk, except on copy-on-write file systems. */
#define RECORD_GONE UINT32_MAX
bool record_file_mark(struct record_file *file, const char *name, uint32_t mark, GError **error);

struct record {
    const char *name;
    const uint8_t *bytes;
    size_t size;
    uint32_t mark; /* 0: none was set */
};
/* Borrows `record`, and must not change the file. Not called at all if there is an error. */
typedef void record_file_visit(const struct record *record, void *data);
/* Visits the newest record of `name`, if there is one. */
bool record_file_find(struct record_file *file, const char *name, record_file_visit *visit,
                      void *data, GError **error);
/* Visits the newest record of each name, sorted by name. */
bool record_file_each(struct record_file *file, record_file_visit *visit, void *data,
                      GError **error);

#endif
