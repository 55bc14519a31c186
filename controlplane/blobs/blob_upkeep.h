/* blob_upkeep.h — a thread that keeps this server's files in line with the state's blobs: it copies
 * those that are missing, as on a server that was away or is new, and deletes the others. On the
 * leader it also removes the blobs that nothing references. */
#ifndef BROOD_BLOBS_BLOB_UPKEEP_H
#define BROOD_BLOBS_BLOB_UPKEEP_H

#include "controlplane/blobs/blob_store.h"

struct blob_upkeep;
/* `grace_ms`: how long a blob stays after its last push, and after the last spec that named it. */
struct blob_upkeep *blob_upkeep_open(struct blob_store *store, struct controlplane *plane,
                                     uint64_t grace_ms);
/* Joins the thread; after blob_store_close, which ends its copying. */
void blob_upkeep_close(struct blob_upkeep *upkeep);
/* How many blobs this server lacks and could not copy. Any thread. */
unsigned blob_upkeep_missing(const struct blob_upkeep *upkeep);

#endif
