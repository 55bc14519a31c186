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
void penalties_record(struct state *state, const struct child_record *child,
                      const struct child_record *next, const Brood__ChildStatus *status);

/* Records where penalties_forget must look. Call it for each penalty of a restored snapshot. */
void penalties_index(struct state *state, const char *child, const char *node);
/* Drops the child's penalties on all nodes. Cost: O(nodes on which it has failed). */
void penalties_forget(struct state *state, const char *child);

#define FLAPPING_LOSSES 3                /* a node is UNRELIABLE from this many losses on, */
#define FLAPPING_FIRST_MS (60 * 1000)    /* at first for this long after its return, */
#define FLAPPING_MAX_MS (32 * 60 * 1000) /* and twice as long for each further loss, up to this */
#define FLAPPING_MEMORY_MS (10 * 60 * 1000) /* beyond the period; then the losses are forgotten */

/* Adds `losses` to a record that is not stored yet, and starts its period at `at_ms`. Call it with
 * 0 when a lost node returns. It sets UNRELIABLE at once, because waiting children are placed as
 * soon as the node has registered. The leader ends the condition. */
void penalties_record_losses(struct node_record *next, uint32_t losses, uint64_t at_ms);
/* Whether the node's period as UNRELIABLE includes `at_ms`. */
bool node_is_flapping(const struct node_record *node, uint64_t at_ms);

#endif
