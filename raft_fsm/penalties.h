/* penalties.h — which children have failed on a node lately, in points that are halved as time
 * passes. Pure; integers, by the times of the commands, so that all servers count alike.
 *
 * A failure is what makes a child leave a node: its local budget of restarts is spent, or it could
 * not be started there at all. It is about the child as its spec is now: one that is removed, or is
 * to live otherwise, has not failed anywhere yet. */
#ifndef BROOD_RAFT_FSM_PENALTIES_H
#define BROOD_RAFT_FSM_PENALTIES_H

#include "raft_fsm/state.h"

#define PENALTY_POINTS 16      /* for a failure; gone after five halvings */
#define PENALTY_HALF_MS 120000 /* in so long they are halved */

/* A node's penalties are an array of messages, sorted by child: at most LIMIT_PENALTIES, and the
 * one with the fewest points is evicted. This appends a copy, for snapshots. */
void penalties_append(GPtrArray *penalties, const Brood__SnapshotPenalty *penalty);

/* A child leaves its node: `next` is what becomes of it, `status` what its agent said, or NULL.
 * Counts when it failed there: when it is to be tried elsewhere, or is given up. */
void penalties_note(struct state *state, const struct child_record *child,
                    const struct child_record *next, const Brood__ChildStatus *status);

/* What this child did before says nothing of any node any more. Cost: O(nodes). */
void penalties_forget(struct state *state, const char *child);

#endif
