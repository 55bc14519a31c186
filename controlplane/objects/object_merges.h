/* object_merges.h — the leader keeps the chains of saved files short, by merging their links as
 * saved_files_plan_merge says (docs/design/files.md#chains). It has threads of its own, and neither
 * a node nor a save waits for them. */
#ifndef BROOD_OBJECTS_OBJECT_MERGES_H
#define BROOD_OBJECTS_OBJECT_MERGES_H

#include "controlplane/objects/object_store_internal.h"

/* The links of a child that saves rarely are merged after this time, or after a shorter pass_ms. */
#define MERGE_DELAY_MS (5 * 60 * 1000)

struct object_merges;
struct object_merges *object_merges_open(struct object_store *store);
/* The store must be closed, so that the merges in progress end. Waits for them. */
void object_merges_close(struct object_merges *merges);

/* The size that a merge may have on this disk. It is larger if the store `is_short` of space. Pure.
 */
uint64_t object_merges_room(const struct disk_state *disk, bool is_short);

#endif
