/* moves.h — drains and moves under the availability budget. A replica that may not be stopped yet
 * keeps running (child_move_waits), and is reviewed whenever one of its peers changes. A
 * job on a draining node waits in the same way until it has finished, and any other child until it
 * fits on another node and its dependents have left. */
#ifndef BROOD_RAFT_FSM_CHILD_MOVES_H
#define BROOD_RAFT_FSM_CHILD_MOVES_H

#include "raft_fsm/store/state.h"

/* Both take ownership of the node's record, and store it. */
void node_drain(struct state *state, const Brood__NodeChange *command, struct node_record *next);
void node_end_drain(struct state *state, struct node_record *next);
/* Moves the children off a draining node that need not wait, or for which the deadline is near.
 * With `force`, moves all of them. The others wait. */
void drain_children(struct state *state, const char *node, bool force);
/* If this per-node replica is bound to a draining node that the ordinary children have left, stops
 * it or makes it wait for its budget. */
void drain_review_member(struct state *state, const struct child_record *child);
/* What a drain would do with each child of the node. The caller frees it with message_free. */
Brood__DrainPlan *drain_plan(const struct state *state, const struct node_record *node,
                             const Brood__DrainRequest *request);
/* The time until the deadline of the node's drain; -1 if there is none. */
int64_t drain_left_ms(const struct state *state, const struct node_record *node);
/* Begins to move a child that is wanted on its node, or makes it wait for its budget. */
void child_request_move(struct state *state, const struct child_record *old,
                        struct child_record *next);
/* Withdraws a move that waits. */
void child_cancel_move(const struct state *state, struct child_record *next);
/* The reason to show while its move waits for a peer. For g_free. */
char *move_wait_reason(const struct state *state, const struct child_record *child);
/* After each command: moves the sidecars that their targets have left behind, or no longer keep on
 * a draining node. */
void sidecars_advance(struct state *state);
/* After each command: begins the waiting moves that the command has made possible. */
void moves_advance(struct state *state);
/* After a cancelled stop: if the node is draining, the child moves or waits to move again. */
void drain_resume(struct state *state, struct child_record *next);

#endif
