/* object_migration.h — the leader's steps after another store has been selected. It ends the phase
 * STORE_COPYING once object_repair.h has completed the new store, and after a move to the disks
 * it empties the bucket. Each server empties its own disk: see object_collection.h. The upkeep's
 * thread only. */
#ifndef BROOD_OBJECTS_OBJECT_MIGRATION_H
#define BROOD_OBJECTS_OBJECT_MIGRATION_H

#include "controlplane/objects/object_store_internal.h"

/* Starts zeroed. */
struct object_migration {
    char *cursor;              /* in the previous bucket */
    uint64_t retry_ms;         /* nothing is tried before then */
    uint64_t failing_since_ms; /* 0: emptying is not failing */
    char *error;               /* why it is */
};
void object_migration_clear(struct object_migration *migration);

/* Does a bounded amount of work, and blocks. `is_complete` is the result of object_repair_step. */
void object_migration_step(struct object_migration *migration, struct object_store *store,
                           const struct store_view *view, bool is_complete);

#endif
