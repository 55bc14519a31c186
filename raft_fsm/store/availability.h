/* availability.h — for each service and each group, how many of its children are up (child_is_up)
 * and which are not. Workers are left out, because none can stand in for another. The index is not
 * stored in snapshots. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_AVAILABILITY_H
#define BROOD_RAFT_FSM_STORE_AVAILABILITY_H

#include "raft_fsm/store/state.h"

enum peer_kind { PEERS_OF_SERVICE, PEERS_OF_GROUP, PEER_KINDS };

/* Both include surge replicas and children that are being removed. The walk is ordered by name. */
size_t state_peers_up(const struct state *state, enum peer_kind kind, const char *name);
struct record_walk walk_peers_not_up(const struct state *state, enum peer_kind kind,
                                     const char *name);

/* ---- Maintenance, private to raft_fsm/store/. */
struct availability;
struct availability *availability_new(void);
void availability_free(struct availability *availability);
/* Adds or removes a record, which is borrowed in between. */
void availability_count(struct availability *availability, const struct child_record *child,
                        bool one_more);
/* Whether the state's index agrees with its children. Cost: O(children). */
bool availability_is_current(const struct state *state);

#endif
