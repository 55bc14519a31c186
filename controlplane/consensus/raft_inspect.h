/* raft_inspect.h — inspects the data directory of a stopped server: the range of its log, and a
 * digest of the state that results from its newest snapshot and its log.
 *
 * libraft's own loader reads a copy, so the result is what a start would find. The directory is not
 * changed, except that locking it finishes an interrupted snapshot installation. Equal states have
 * equal digests (see raft_fsm/snapshot/snapshot.h), so two servers can be compared at the same
 * index. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_INSPECT_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_INSPECT_H

#include <glib.h>
#include <stdint.h>

struct raft_inspect {
    uint64_t id;
    char address[256];                      /* where the other servers reach it */
    uint64_t term, voted_for;               /* 0: for nobody */
    uint64_t snapshot_index, snapshot_term; /* 0: there is no snapshot */
    uint64_t first_index, last_index;       /* of the log; last < first: it is empty */
    uint64_t last_term;                     /* of the last entry, or of the snapshot */
    uint64_t applied_raft_index;            /* the log position of `applied_index` and `digest` */
    uint64_t applied_index;
    char digest[65]; /* SHA-256 of the state's snapshot, in hexadecimal digits */
};

/* Reads DIR and applies its log up to and including `index` (0: all of it, including entries that
 * may be uncommitted). Needs room for a copy of DIR/raft in the directory for temporary files.
 * Blocks; runs a loop of its own. Fails if the directory is in use, uninitialised or unloadable, if
 * the log does not reach `index`, or if the state violates an invariant. */
bool raft_inspect_directory(const char *data_dir, uint64_t index, struct raft_inspect *report,
                            GError **error);

#endif
