/* assignment.h — an assignment from start to end: placement, the agent's reports, unassignment. */
#ifndef BROOD_RAFT_FSM_CHILD_ASSIGNMENT_H
#define BROOD_RAFT_FSM_CHILD_ASSIGNMENT_H

#include "raft_fsm/store/state.h"

/* Assigns `next`, a record that is being edited and waits for a node, to `node` in that epoch. */
void child_begin_assignment(struct state *state, struct child_record *next, const char *node,
                            uint64_t epoch);
/* Whether the child is meant to run, has no node, and waits for no other child. */
bool child_awaits_assignment(const struct child_record *child);
/* Assigns such a stored child to the node that the leader has chosen in that session of the node,
 * and invalidates `child`. Returns false, without a change, if the choice is no longer valid. */
bool child_try_assign(struct state *state, const struct child_record *child, const char *node,
                      uint64_t session);
/* Applies what the agent of `node` reports about one child. Returns false if the status is outdated
 * or contains nothing new. */
bool child_apply_status(struct state *state, const char *node, const Brood__ChildStatus *status);
/* Whether the child recently changed nodes because it used up its local restart budget. If so, a
 * new program has no reason to prefer the current node. */
bool child_was_displaced(const struct state *state, const struct child_record *child);
/* Ends an assignment whose processes are gone. What happens next depends on why. */
enum unassign_reason {
    UNASSIGN_ENDED,     /* the agent reported it, in `status` */
    UNASSIGN_NODE_LOST, /* the lease has expired */
    UNASSIGN_NODE_GONE, /* its node rebooted, left, or was confirmed dead */
    UNASSIGN_NOT_FOUND, /* after a recovery, its agent does not have it */
};
void child_unassign(struct state *state, const struct child_record *child, enum unassign_reason why,
                    const Brood__ChildStatus *status);
/* The same for all of a node's children. Held children are unassigned only with `held_too`. */
void node_unassign_children(struct state *state, const char *node, enum unassign_reason why,
                            bool held_too);

#endif
