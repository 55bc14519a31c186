/* blobs.h — the cluster's blobs, and the references to them from specs. The content of each is one
 * object (controlplane/objects/object_store.h). Pure. */
#ifndef BROOD_RAFT_FSM_STORE_BLOBS_H
#define BROOD_RAFT_FSM_STORE_BLOBS_H

#include "lib/model/spec/parameters.h"
#include "raft_fsm/store/rollouts.h"

/* In the name of a blob's object, the checksum stands for the child, and this for its files_id. */
#define BLOB_FILES_ID 0

/* Borrowed until the state changes; NULL: there is none. */
const Brood__Blob *state_blob(const struct state *state, const char *sum);
/* The first blob whose sum sorts after `after` (NULL: the first of all). Also borrowed. */
const Brood__Blob *state_next_blob(const struct state *state, const char *after);
/* Whether a workload, a key, a kept release or an active rollout refers to the blob. Cost:
 * O(on-demand services) if only sleepers do, or nothing does. */
bool state_uses_blob(const struct state *state, const char *sum);
/* The sum of all blobs' sizes. */
uint64_t state_blob_bytes(const struct state *state);

/* ---- inside raft_fsm/ */

struct blobs {
    GTree *records;   /* sum → Brood__Blob */
    GHashTable *uses; /* sum → number of references; its iteration order is never used */
    uint64_t bytes;   /* of all records */
};
struct blobs *blobs_new(void);
void blobs_free(struct blobs *blobs);
/* Stores a copy, in place of the record with the same sum. */
void blobs_insert(struct blobs *blobs, const Brood__Blob *blob);
/* Frees the record with this sum, if there is one. */
void blobs_remove(struct blobs *blobs, const char *sum);
/* Updates the uses when `next` takes the place of `old`; either may be NULL. */
void blobs_record_child(struct blobs *blobs, const struct child_record *old,
                        const struct child_record *next);
/* The same for one spec. */
void blobs_count_spec(struct blobs *blobs, const struct spec *spec, int change);
/* The same for a key's parameters, in a table like `blobs.uses`. Every value that has the form of a
 * checksum counts, because any revision of the service may use it as one. */
void blobs_count_parameters(GHashTable *uses, struct parameters parameters, int change);
/* The same for what an active rollout may yet give to its children. */
void blobs_count_rollout(struct blobs *blobs, const struct rollout *rollout, int change);
/* Counts all uses again. NULL, or the invariant that does not hold. */
const char *blobs_check_invariants(const struct state *state);

#endif
