/* record_file.h — named records in one file that is appended to; the newest of a name counts.
 * Written anew, without what is old, when that is most of it: beside the old file, which is
 * replaced once the new one is whole, so that no failure loses a record. Nothing is fsynced (see
 * agent/store.h). One thread at a time. */
#ifndef BROOD_AGENT_RECORD_FILE_H
#define BROOD_AGENT_RECORD_FILE_H

#include <glib.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct record_file;
/* Makes the file when there is none; cuts off what cannot be read at its end. */
struct record_file *record_file_open(const char *path, GError **error);
void record_file_close(struct record_file *file);

/* Appends in one write, 1 byte to 4 MiB. An error leaves what was before. */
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
