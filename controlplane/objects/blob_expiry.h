/* blob_expiry.h — the leader removes the blobs that have been neither referenced nor pushed for the
 * grace period. Each server measures that with its own clock, from its start. The upkeep's thread
 * only. */
#ifndef BROOD_OBJECTS_BLOB_EXPIRY_H
#define BROOD_OBJECTS_BLOB_EXPIRY_H

#include "controlplane/objects/object_store_internal.h"

/* Starts zeroed. */
struct blob_expiry {
    GHashTable *unused; /* a set of struct unused_blob; or NULL */
    uint64_t checked_ms;
};
void blob_expiry_clear(struct blob_expiry *expiry);

/* Checks the blobs, at most once a second. Does not block. */
void blob_expiry_step(struct blob_expiry *expiry, struct object_store *store,
                      const struct store_view *view);

#endif
