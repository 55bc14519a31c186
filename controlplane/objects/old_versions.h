/* old_versions.h — the leader drops old versions while too few servers have room for a save
 * (docs/design/files.md#a-full-disk). It takes the oldest one of each child with a large history in
 * turn, and pauses when their objects add up to a useful size, until those have been collected. The
 * upkeep's thread only. */
#ifndef BROOD_OBJECTS_OLD_VERSIONS_H
#define BROOD_OBJECTS_OLD_VERSIONS_H

#include "controlplane/objects/object_store_internal.h"

/* Starts zeroed. */
struct old_versions {
    char *cursor; /* the child whose turn was the last; NULL: a lap begins */
    /* The most that the earlier versions of one child take, in the previous lap and in this one. */
    uint64_t largest_bytes, lap_largest_bytes;
    uint64_t freed_bytes; /* since the last pause */
    uint64_t resume_ms;   /* nothing is dropped before then */
};
void old_versions_clear(struct old_versions *old);

/* Does a bounded amount of work, and blocks. */
void old_versions_step(struct old_versions *old, struct object_store *store,
                       const struct store_view *view);

#endif
