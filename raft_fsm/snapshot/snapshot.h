/* snapshot.h — state ↔ bytes; equal states give equal bytes. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_SNAPSHOT_H
#define BROOD_RAFT_FSM_SNAPSHOT_SNAPSHOT_H

#include "raft_fsm/store/state.h"
#include <glib.h>
#include <stdint.h>

/* A snapshot holds references to the state's records. Take it while the state cannot change;
 * afterwards any one thread can serialise and free it. */
struct snapshot;
struct snapshot *snapshot_take(const struct state *state);
GByteArray *snapshot_serialise(const struct snapshot *snapshot);
void snapshot_free(struct snapshot *snapshot);
/* Does it hold a secret that is not sealed? */
bool snapshot_has_plain_secrets(const struct snapshot *snapshot);

/* How far a snapshot has been written. Start with all zeros. */
struct snapshot_place {
    unsigned entry;
    const char *name; /* the last one of the entry's workloads, keys or children; borrowed */
};
/* Appends whole records until `bytes` has at least `enough`; false once there are no more. */
bool snapshot_write(const struct snapshot *snapshot, struct snapshot_place *place,
                    GByteArray *bytes, size_t enough);

/* Which server wrote a snapshot, and when. */
struct snapshot_origin {
    const char *version; /* of brood */
    uint64_t server_id;
    uint64_t at_ms;       /* since 1970 */
    GBytes *wrapped_keys; /* its secrets keys, encrypted to the snapshot's recovery key; or NULL */
};
/* The public half of the cluster's recovery key, borrowed; NULL if it has none. */
const char *snapshot_recovery_key(const struct snapshot *snapshot);
/* Adds a summary to the header, for a snapshot file (snapshot_file.h). After this, equal states no
 * longer give equal bytes. Call it at most once. The result is borrowed from the snapshot. */
const Brood__SnapshotDescription *snapshot_describe(struct snapshot *snapshot,
                                                    const struct snapshot_origin *origin);

/* A new state, or NULL with an error that says at which byte and what was wrong, or that its format
 * (format.h) is too old or too new for this version. The latter is ERROR_TOO_NEW. */
struct state *snapshot_restore(const uint8_t *bytes, size_t size, GError **error);
/* Appends the record that holds `message`, which is of that kind, after its length. */
void snapshot_append_as(GByteArray *bytes, Brood__SnapshotRecord__KindCase kind,
                        const void *message);

#endif
