/* snapshot_file.h — a snapshot as a file: written by a running server, kept by an operator, and
 * restored by this or a later version.
 *
 * It is the line "brood snapshot FORMAT", the records of snapshot.h, whose header describes what
 * they hold, an empty record, and the SHA-256 of all that. So it can be written in one pass. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_SNAPSHOT_FILE_H
#define BROOD_RAFT_FSM_SNAPSHOT_SNAPSHOT_FILE_H

#include "lib/model/saved_files.h"
#include "raft_fsm/snapshot/snapshot.h"

/* ---- writing. One thread at a time. */
struct snapshot_file;
/* Takes ownership of the snapshot. */
struct snapshot_file *snapshot_file_new(struct snapshot *snapshot,
                                        const struct snapshot_origin *origin);
/* Appends the next part, of about `enough` bytes. Returns false after the last part. */
bool snapshot_file_write(struct snapshot_file *file, GByteArray *bytes, size_t enough);
/* Returns the ids (uint64_t) of the objects that snapshot_file_each_object would visit, for
 * g_array_unref. Call it once, after the last part. */
GArray *snapshot_file_take_object_ids(struct snapshot_file *file);
/* Accepts NULL. */
void snapshot_file_free(struct snapshot_file *file);

/* ---- reading */
struct snapshot_file_contents {
    Brood__SnapshotDescription *description; /* the caller frees it */
    const uint8_t *records;                  /* for snapshot_restore; within what was read */
    size_t size;
};
/* The error says what is wrong with the file: it is not a snapshot, has another format, is
 * truncated, or does not match its checksum. */
bool snapshot_file_read(const uint8_t *bytes, size_t size, struct snapshot_file_contents *contents,
                        GError **error);
typedef void snapshot_object_visitor(const char *name, uint64_t files_id, uint64_t id, void *data);
/* Calls `visit` for each object that a backup needs: those of the blobs, and of the newest version
 * of each child or key. That includes those whose removal can be undone. */
void snapshot_file_each_object(const struct snapshot_file_contents *contents,
                               snapshot_object_visitor *visit, void *data);

#endif
