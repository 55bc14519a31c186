/* workload_snapshot.h — workloads and revisions in a snapshot. Pure. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_WORKLOAD_SNAPSHOT_H
#define BROOD_RAFT_FSM_SNAPSHOT_WORKLOAD_SNAPSHOT_H

#include "raft_fsm/store/workloads_internal.h"

/* The wanted revision of a workload in a set of them, or NULL. */
const struct revision *wanted_in(const struct name_set *workloads, const char *name);

/* Fills in and returns `message`, which borrows from the revision; NULL if that is NULL. The spec
 * is left out if it is that of `implied`, which may be NULL. */
Brood__SnapshotRevision *revision_fill(Brood__SnapshotRevision *message,
                                       const struct revision *revision,
                                       const struct revision *implied);
/* The inverse, for the workload `name`. Sets `*revision` to a reference, which shares what it can
 * with `implied`, or to NULL if `message` is NULL. Returns false if the message is invalid. */
bool revision_restore(struct revision **revision, const Brood__SnapshotRevision *message,
                      const char *name, const struct revision *implied);

void workload_append(GByteArray *bytes, const struct workload *workload);
/* Returns what is wrong with the message, or NULL. */
const char *workload_restore(struct state *state, const Brood__SnapshotWorkload *message);

#endif
