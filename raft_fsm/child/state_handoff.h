/* state_handoff.h — planned stops, in which a child is asked for its state. The state itself
 * arrives like any other: see state_writes.h. */
#ifndef BROOD_RAFT_FSM_CHILD_STATE_HANDOFF_H
#define BROOD_RAFT_FSM_CHILD_STATE_HANDOFF_H

#include "raft_fsm/store/state.h"

#define MOVE_REASON_MOVE "it is being moved"
#define MOVE_REASON_DRAIN "its node is being drained"

/* Whether a rollout that discards states has yet to replace the child's process. */
bool handoff_is_unwanted(const struct state *state, const struct child_record *child);
/* Whether the pending request is for a state, and not only for the consent of the agent. */
bool handoff_asks_child(const struct state *state, const struct child_record *next);
/* Whether the status changes the hand-off. */
bool handoff_has_changes(const struct child_record *child, const Brood__ChildStatus *status);
/* Apply the hand-off part of a status, for an assignment that continues and for one that ends.
 * The status of an end is NULL if the node was lost. */
void handoff_apply_status(struct state *state, struct child_record *next,
                          const Brood__ChildStatus *status);
void handoff_apply_end(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status);
/* The child has responded to the pending request, so its stop proceeds. */
void handoff_finish(struct state *state, struct child_record *next, bool has_state);
/* Lets a stop that can no longer be cancelled proceed without a hand-off. */
void handoff_skip(struct state *state, struct child_record *next);
/* Likewise, and deletes the stored state. A process that is being stopped cannot store another. */
void handoff_discard(struct state *state, struct child_record *next);
/* Replaces the stored state with `text`, which has passed stored_state_check; the alarm and the
 * receipts stay. NULL deletes all three. A process is restarted without a hand-off, and its further
 * writes are refused. */
void child_replace_state(struct state *state, struct child_record *next, const char *text);

#endif
