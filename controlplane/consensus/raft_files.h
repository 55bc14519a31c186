/* raft_files.h — inspects libraft's files in DIR/raft without changing them: whether they are
 * intact, the range of the log, and the cluster's members. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_FILES_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_FILES_H

#include <glib.h>
#include <stdint.h>

struct raft_files_member {
    uint64_t id;
    char *address;
    unsigned role; /* libraft's: 0 standby, 1 voter, 2 spare */
};
struct raft_files {
    uint64_t term, vote;     /* 0: never written */
    bool has_term;           /* the file with the term and vote exists */
    uint64_t snapshot_index; /* of the newest; 0: there is none */
    uint64_t snapshot_term, snapshot_bytes;
    uint64_t first_index;           /* of the entries; 0: there are none */
    uint64_t last_index, last_term; /* including the snapshot; 0: no data */
    GPtrArray *members;             /* struct raft_files_member *, of the newest configuration */
    uint64_t members_index;
    char *damage; /* file and fault; NULL: none. The fields above describe what precedes it */
};

/* `files` is DIR/raft. Returns false if a file could not be read (permissions, an I/O error, too
 * many open files); that does not count as damage. libraft itself verifies the checksum of a
 * snapshot's content. */
bool raft_files_read(const char *files, struct raft_files *found, GError **error);
void raft_files_clear(struct raft_files *found);

#endif
