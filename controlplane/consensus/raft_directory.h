/* raft_directory.h — a server's data directory: its lock, its initialisation mark, and a disk test.
 *
 * DIR/lock is locked (flock) while a server uses the directory.
 *
 * DIR/raft.mark identifies the server that owns the log. It is written before libraft's files, so
 * that those are created only once. When a snapshot is restored, it is written after them.
 *
 * DIR/raft/ holds libraft's files, and `installing` (see raft_directory_record_install). */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_DIRECTORY_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_DIRECTORY_H

#include <glib.h>
#include <stdint.h>

/* Fails if the caller is root and the directory belongs to another user, such as the server's. */
bool raft_directory_check_owner(const char *data_dir, GError **error);
/* Creates the directory when it is missing, locks it, and finishes an installation that a crash has
 * interrupted. Returns the lock's descriptor (close-on-exec; closing it unlocks), or -1 if another
 * server uses the directory or it is not writable. */
int raft_directory_lock(const char *data_dir, GError **error);

enum raft_directory_phase {
    RAFT_DIRECTORY_FRESH,       /* nothing has ever been started here */
    RAFT_DIRECTORY_BEGUN,       /* the first members were being written; no server has run yet */
    RAFT_DIRECTORY_INITIALISED, /* a server has run here: terms, votes and a log may exist */
};
struct raft_directory_mark {
    enum raft_directory_phase phase;
    uint64_t id;
    char address[256];
    uint64_t era_id;        /* of the log (raft_fsm/store/era.h); only a recovery changes it */
    uint64_t superseded_by; /* the id of a later era, so the server must not run; 0: none known */
    bool has_term;   /* the term and vote were stored before the first run; their file must exist */
    bool recovering; /* a recovery is unfinished, and the server must not run */
    bool copied;     /* set by reading: the mark was written in another directory */
};
/* A missing mark means RAFT_DIRECTORY_FRESH. It is an error if the mark is missing although
 * libraft's files exist, if it is damaged, or if its format is too old (raft_fsm/store/format.h).
 */
bool raft_directory_read_mark(const char *data_dir, struct raft_directory_mark *mark,
                              GError **error);
/* Durable when it returns. */
bool raft_directory_write_mark(const char *data_dir, const struct raft_directory_mark *mark,
                               GError **error);

/* Records durably that the leader's snapshot is about to replace the log. libraft writes the
 * snapshot first and then removes the log, and cannot start after a crash in between. With this
 * note, the next raft_directory_lock removes the old segments. The note may stay until then: newer
 * segments begin after `index`. */
bool raft_directory_record_install(const char *data_dir, uint64_t term, uint64_t index,
                                   GError **error);

/* Returns the path DIR/raft, for g_free. Creates the directory if it is missing. */
char *raft_directory_files(const char *data_dir, GError **error);
/* Moves DIR/raft and its mark into `into`, a subdirectory of DIR that is created if necessary. Can
 * be repeated after a crash. Deletes nothing. Durable when it returns. */
bool raft_directory_move_aside(const char *data_dir, const char *into, GError **error);
/* The wall-clock age of the newest snapshot; UINT64_MAX if there is none. */
uint64_t raft_directory_snapshot_age_ms(const char *data_dir);
/* The size of the newest snapshot; 0 if there is none. Any thread. */
uint64_t raft_directory_snapshot_bytes(const char *data_dir);
/* Deletes libraft's files. Call it only in the phases FRESH and BEGUN. */
bool raft_directory_empty_files(const char *data_dir, GError **error);

/* Tests whether the disk is writable: allocates `room` bytes (one log segment), then writes and
 * syncs 64 KiB. Blocks; any thread. */
bool raft_directory_try_disk(const char *data_dir, uint64_t room);

#endif
