/* object_repair.h — copies the objects that versions refer to into the selected store. With the
 * disks, each server completes its own, as when it was away, is new, or the cluster has left a
 * bucket. With a bucket, the leader moves objects there, and afterwards compares its listing with
 * the state. The upkeep's thread only; the functions block. */
#ifndef BROOD_OBJECTS_OBJECT_REPAIR_H
#define BROOD_OBJECTS_OBJECT_REPAIR_H

#include "controlplane/objects/object_store_internal.h"

struct object_repair;
struct object_repair *object_repair_new(struct object_store *store);
void object_repair_free(struct object_repair *repair);

/* Starts a walk over all versions, unless one is in progress. It also verifies a share of this
 * server's files, so that each is read once in 24 walks, or else the bucket's new objects. */
void object_repair_begin_pass(struct object_repair *repair);
/* Does a bounded amount of work. `added` has the objects (struct object_name) that commands have
 * added since the last call; NULL if they are not all known. Returns whether the store that this
 * server is responsible for has every object of view->index, apart from those that are lost. */
bool object_repair_step(struct object_repair *repair, const struct store_view *view,
                        const GArray *added);

#endif
