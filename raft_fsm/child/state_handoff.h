/* state_handoff.h — a child that moves hands over its state. Its response is kept in the replicated
 * state, safe from any crash, until the next process of that name has received it. */
#ifndef BROOD_RAFT_FSM_CHILD_STATE_HANDOFF_H
#define BROOD_RAFT_FSM_CHILD_STATE_HANDOFF_H

#include "raft_fsm/store/state.h"

#define MOVE_REASON_MOVE "it is being moved"
#define MOVE_REASON_DRAIN "its node is being drained"
/* Begins to move the child off its node: requests the process's state if possible, or else
 * stops it. `deadline_ms` covers both steps; -1 uses the spec's times. With `leaves`,
 * the child cannot choose to stay. */
void child_move_away(struct state *state, struct child_record *next, const char *reason,
                     int64_t deadline_ms, bool leaves);
/* Whether the status changes the hand-off. */
bool handoff_has_changes(const struct child_record *child, const Brood__ChildStatus *status);
/* Apply the hand-off part of a status, for an assignment that continues and for one that ends. */
void handoff_apply_status(struct state *state, struct child_record *next,
                          const Brood__ChildStatus *status);
void handoff_apply_end(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status);
/* Cancels a pending request for the child's state. */
void handoff_give_up(struct state *state, struct child_record *next, const char *why);
/* Discards the state that waits for the next process. */
void handoff_drop_state(struct state *state, struct child_record *next, const char *why);

#endif
