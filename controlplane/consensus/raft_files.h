/* raft_files.h — what libraft's files in DIR/raft hold, read without changing them: whether they
 * are whole, how far the log goes, and who its members are. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_FILES_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_FILES_H

#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

struct raft_files_member {
    uint64_t id;
    char *address;
    unsigned role; /* libraft's: 0 standby, 1 voter, 2 spare */
};
struct raft_files {
    uint64_t term, vote;     /* 0: never written */
    bool has_term;           /* there is a file with them */
    uint64_t snapshot_index; /* of the newest; 0: there is none */
    uint64_t snapshot_term, snapshot_bytes;
    uint64_t first_index;           /* of the entries; 0: there are none */
    uint64_t last_index, last_term; /* of all, the snapshot included; 0: nothing is there */
    GPtrArray *members;             /* struct raft_files_member *, of the newest configuration */
    uint64_t members_index;
    char *damage; /* file and fault; NULL: none. The fields above describe what precedes it */
};

/* `files` is DIR/raft. False: something could not be read at all (rights, an I/O error, too many
 * open files), so that nothing is known; that is no damage. Whether a snapshot's content fits
 * its checksum is for libraft to see. */
bool raft_files_read(const char *files, struct raft_files *found, GError **error);
void raft_files_clear(struct raft_files *found);

#endif
