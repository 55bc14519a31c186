/* snapshot_internal.h — what a snapshot holds, for those who take it (snapshot.c) and write it
 * (snapshot_write.c). */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_INTERNAL_H
#define BROOD_RAFT_FSM_SNAPSHOT_INTERNAL_H

#include "raft_fsm/child_index.h"
#include "raft_fsm/snapshot.h"
#include "raft_fsm/state_internal.h"

struct kept_node {
    struct node_record *record;
    uint64_t wanted_index, report_sequence;
    struct penalties *penalties;
};

struct snapshot {
    Brood__SnapshotHeader header;
    Brood__SnapshotDescription description; /* in the header of one that is to be kept */
    Brood__SnapshotEra era;                 /* in the header, but for the first one */
    GPtrArray *strays;                      /* Brood__Stray *, of the era */
    struct child_index *children;
    GPtrArray *servers, *supervisors, *events;
    GArray *nodes; /* kept_node */
    GArray *proposers;
    GPtrArray *idempotency; /* Brood__SnapshotIdempotency * */
    GArray *names;          /* struct kept_name */
};

void snapshot_append_supervisor(GByteArray *bytes, const struct supervisor_record *record);
void snapshot_append_node(GByteArray *bytes, const struct kept_node *kept);
void snapshot_append_child(GByteArray *bytes, const struct child_record *child);

#endif
