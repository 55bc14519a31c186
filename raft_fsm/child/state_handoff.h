/* state_handoff.h — records the results of the hand-offs and idle stops that agents conduct. The
 * state itself arrives like any other: see state_writes.h. */
#ifndef BROOD_RAFT_FSM_CHILD_STATE_HANDOFF_H
#define BROOD_RAFT_FSM_CHILD_STATE_HANDOFF_H

#include "raft_fsm/store/state.h"

#define MOVE_REASON_MOVE "it is being moved"
#define MOVE_REASON_DRAIN "its node is being drained"

/* Whether a rollout that discards states has yet to replace the child's process. */
bool handoff_is_unwanted(const struct state *state, const struct child_record *child);
/* Applies the part of a status that concerns a hand-off or an idle stop, and stores the child.
 * Returns false if there is nothing new; otherwise `child` is invalid afterwards. */
bool handoff_apply_status(struct state *state, const struct child_record *child,
                          const Brood__ChildStatus *status);
/* For an assignment that ends, after handoff_apply_status. `status` is NULL if the node was lost.
 */
void handoff_apply_end(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status);
/* The child has stored the state of the hand-off that it owed, so its stop proceeds. */
void handoff_record_export(struct state *state, struct child_record *next);
/* Lets a stop that can no longer be cancelled proceed without a hand-off. */
void handoff_skip(struct state *state, struct child_record *next);
/* Likewise, and deletes the stored state. A process that is being stopped cannot store another. */
void handoff_discard(struct state *state, struct child_record *next);
/* A request is about to replace the stored state. A process is restarted without a hand-off, and
 * its further writes are refused. */
void child_abandon_state(struct state *state, struct child_record *next, const char *reason);
/* Does that, and replaces the stored state with `text`, which has passed stored_state_check; the
 * alarm and the receipts stay. NULL deletes all three. */
void child_replace_state(struct state *state, struct child_record *next, const char *text);

#endif
