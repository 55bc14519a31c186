/* object_batch.h — works on several objects at once, because each request to a bucket or another
 * server mostly waits. One thread. */
#ifndef BROOD_OBJECTS_OBJECT_BATCH_H
#define BROOD_OBJECTS_OBJECT_BATCH_H

#include "controlplane/objects/object_name.h"
#include <glib.h>

#define OBJECT_BATCH_NAMES 64 /* a size that keeps the caller responsive */

/* An empty array of struct object_name. */
GArray *object_batch_new(void);

/* For an array of uint64_t. Sort it before a search. */
void object_ids_sort(GArray *ids);
bool object_ids_contain(const GArray *ids, uint64_t id);

/* Such an array stands for a listing, by the hashes of its names. */
void object_listing_add(GArray *listing, const struct object_name *name);
/* Whether it has the object, or its bundle. */
bool object_listing_has(const GArray *listing, const struct object_name *name);

typedef void object_task(const struct object_name *name, void *data, GError **error);
/* Calls `task` for each name in other threads, and returns when all calls have. After an error, the
 * rest is skipped, because each further request might wait for its timeout. */
bool object_batch_run(const GArray *names, object_task *task, void *data, GError **error);

#endif
