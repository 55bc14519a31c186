/* object_collection.h — deletes the objects that no version refers to: each server from its disk,
 * and the leader from the bucket. Released objects go after a few seconds, and a slow pass over the
 * store finds all others. Those of erased files go at once. A bundle goes when its last object
 * does. If that takes long, or one of them belongs to files that were erased, the others are first
 * stored under their own names. raft_fsm/store/object_settings.h explains why that is safe. The
 * upkeep's thread only; the functions block, except for the first. */
#ifndef BROOD_OBJECTS_OBJECT_COLLECTION_H
#define BROOD_OBJECTS_OBJECT_COLLECTION_H

#include "controlplane/objects/object_store_internal.h"

/* The bucket comes first, so that its bundles are examined while the disk still has them. */
enum object_place { PLACE_BUCKET, PLACE_DISK, OBJECT_PLACES };

enum object_fate {
    FATE_KEEP,
    FATE_UNDECIDED, /* no version refers to it, but its commit may still be applied */
    FATE_PINNED,    /* only a backup in progress needs it; object_fate_of does not know that */
    FATE_DELETE,
};
/* What becomes of a copy in that place. `is_dead`: this or an earlier state has shown that the
 * object cannot be committed any more. Pure. */
enum object_fate object_fate_of(const struct state *state, const struct object_name *name,
                                enum object_place place, bool is_dead);

struct object_collection;
struct object_collection *object_collection_new(struct object_store *store);
void object_collection_free(struct object_collection *collection);

/* Starts a pass over each place, unless one is in progress. */
void object_collection_begin_pass(struct object_collection *collection);
/* Does a bounded amount of work. `released` has objects (struct object_name) that commands have
 * released since the last call, or is NULL if they are not known. `purge_index` is that of the
 * state which they were taken from. */
void object_collection_step(struct object_collection *collection, const struct store_view *view,
                            const GArray *released, uint64_t purge_index);

#endif
