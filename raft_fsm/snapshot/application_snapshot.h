/* application_snapshot.h — applications in a snapshot: a record with the releases, followed by a
 * record for each entry. Pure. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_APPLICATION_SNAPSHOT_H
#define BROOD_RAFT_FSM_SNAPSHOT_APPLICATION_SNAPSHOT_H

#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/name_set.h"

void application_append(GByteArray *bytes, const struct application *application,
                        const struct name_set *workloads);
/* Both return what is wrong with the message, or NULL. Workloads are restored first, so that the
 * entries can share their specs. */
const char *application_restore(struct state *state, const Brood__SnapshotApplication *message);
const char *release_entry_restore(struct state *state, const Brood__SnapshotReleaseEntry *message);

#endif
