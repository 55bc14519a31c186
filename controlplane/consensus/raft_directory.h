/* raft_directory.h — the data directory of a server: its lock, its mark of having been initialised,
 * a trial of its disk.
 * - DIR/lock: locked (flock) while a server uses the directory
 * - DIR/raft.mark: whose log it is; written before libraft's files, so that these are made once,
 *   but after them where a snapshot is restored
 * - DIR/raft/: libraft's own files, and `installing`: see raft_directory_note_install
 */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_DIRECTORY_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_DIRECTORY_H

#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

/* Makes the directory when it is missing, locks it, and finishes an installation that a crash has
 * interrupted. Returns the lock's descriptor (close-on-exec; closing it unlocks), or -1: another
 * server uses the directory, or it cannot be written. */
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
    bool has_term;   /* a file with its term and vote was written before it ran: it must be there */
    bool recovering; /* it was being made the only member, and is not to run before that is done */
};
/* A missing mark is the phase fresh, unless libraft's files are there: that is an error, as is a
 * damaged mark and one of a format that is too old (raft_fsm/format.h). */
bool raft_directory_read_mark(const char *data_dir, struct raft_directory_mark *mark,
                              GError **error);
/* Durable when it returns. */
bool raft_directory_write_mark(const char *data_dir, const struct raft_directory_mark *mark,
                               GError **error);

/* Records durably that the leader's snapshot is about to replace the log. libraft writes the
 * snapshot first and then removes the log, and cannot start after a crash in between. With this
 * note, the next raft_directory_lock removes the old segments. The note may stay until then: newer
 * segments begin after `index`. */
bool raft_directory_note_install(const char *data_dir, uint64_t term, uint64_t index,
                                 GError **error);

/* DIR/raft, made when it is missing; for g_free. */
char *raft_directory_files(const char *data_dir, GError **error);
/* Moves DIR/raft and its mark into `into`, a directory below DIR that is made when it is missing;
 * what has been moved already is left there. Nothing is removed. Durable when it returns. */
bool raft_directory_move_aside(const char *data_dir, const char *into, GError **error);
/* Since the newest snapshot was written, by the wall clock; UINT64_MAX: there is none. */
uint64_t raft_directory_snapshot_age_ms(const char *data_dir);
/* The size of the newest one; 0: there is none. Any thread. */
uint64_t raft_directory_snapshot_bytes(const char *data_dir);
/* Removes libraft's files; only ever while the phase is fresh or begun. */
bool raft_directory_empty_files(const char *data_dir, GError **error);

/* Can the disk be written again? Writes 64 KiB, waits until they are stored, and asks for the room
 * of one more segment of the log. Blocks; any thread. */
bool raft_directory_try_disk(const char *data_dir, uint64_t room);

#endif
