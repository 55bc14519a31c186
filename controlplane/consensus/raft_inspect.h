/* raft_inspect.h — what a server's data directory holds, read while no server uses it: how far its
 * log goes, and a digest of the state that its newest snapshot and its log make.
 *
 * libraft's own loader reads a copy: the result is what a start would find, and the directory
 * stays as it is (but for an interrupted installation, which whoever locks it finishes). Equal
 * states have equal digests (see raft_fsm/snapshot/snapshot.h), so two servers that are asked for
 * the same index can be compared. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_INSPECT_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_INSPECT_H

#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

struct raft_inspect {
    uint64_t id;
    char address[256];                      /* where the other servers reach it */
    uint64_t term, voted_for;               /* 0: for nobody */
    uint64_t snapshot_index, snapshot_term; /* 0: there is no snapshot */
    uint64_t first_index, last_index;       /* of the log; last < first: it is empty */
    uint64_t last_term;                     /* of the last entry, or of the snapshot */
    uint64_t applied_index;                 /* which the next two belong to */
    uint64_t revision;
    char digest[65]; /* SHA-256 of the state's snapshot, in hexadecimal digits */
};

/* Reads DIR and applies its log up to and with `index` (0: all of it; its end may not have been
 * committed). Needs room for a copy of DIR/raft in the directory for temporary files. Blocks; runs
 * a loop of its own. False: another server uses the directory, it has never been initialised, it
 * does not load, it does not reach `index`, or the state breaks its own rules. */
bool raft_inspect_directory(const char *data_dir, uint64_t index, struct raft_inspect *report,
                            GError **error);

#endif
