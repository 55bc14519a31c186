/* object_review.h — after a recovery, the leader compares the store with the recovered state
 * (raft_fsm/child/file_adoption.h). The upkeep's thread only. */
#ifndef BROOD_OBJECTS_OBJECT_REVIEW_H
#define BROOD_OBJECTS_OBJECT_REVIEW_H

#include "controlplane/objects/object_store_internal.h"

/* Adds the complete versions that are newer than the state, drops those whose objects are missing,
 * and then records that the store was reviewed. It blocks until that is done. After an error, it
 * can be repeated. */
bool object_review_run(struct object_store *store, const struct store_view *view, GError **error);

#endif
