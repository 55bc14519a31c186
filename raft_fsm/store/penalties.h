/* penalties.h — which children have recently failed on a node, as points that decay. Pure. It uses
 * integers and the commands' timestamps, so all servers get the same result.
 *
 * A failure is what makes a child leave a node: it used up its local restart budget, or could not
 * be started there. Penalties are dropped when the child is removed, or its spec changes in a way
 * that affects how it runs. */
#ifndef BROOD_RAFT_FSM_STORE_PENALTIES_H
#define BROOD_RAFT_FSM_STORE_PENALTIES_H

#include "raft_fsm/store/state.h"

#define PENALTY_POINTS 16      /* for a failure; gone after five halvings */
#define PENALTY_HALF_MS 120000 /* the half-life */

/* A node's penalties are an array of messages, sorted by child: at most LIMIT_PENALTIES, and the
 * one with the fewest points is evicted. This appends a copy, for snapshots. */
void penalties_append(GPtrArray *penalties, const Brood__SnapshotPenalty *penalty);

/* Call when a child leaves its node. `next` is its new record; `status` is the agent's report, or
 * NULL. Adds a penalty if the child failed there. */
void penalties_note(struct state *state, const struct child_record *child,
                    const struct child_record *next, const Brood__ChildStatus *status);

/* Drops the child's penalties on all nodes. Cost: O(nodes). */
void penalties_forget(struct state *state, const char *child);

#endif
