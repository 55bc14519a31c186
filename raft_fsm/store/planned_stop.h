/* planned_stop.h — the cause and the phase of an assigned child's planned stop (PendingStop in
 * storage.proto). child/stop_plan.h and child/moves.h decide about them. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_PLANNED_STOP_H
#define BROOD_RAFT_FSM_STORE_PLANNED_STOP_H

#include "raft_fsm/store/state.h"

#define STOP_FOR(cause) BROOD__PLANNED_STOP__CAUSE__##cause
#define STOP_PHASE(phase) BROOD__PENDING_STOP__PHASE__##phase

/* Borrowed from the child; never NULL. */
const Brood__PendingStop *child_stop(const struct child_record *child);
/* Moves the stop of `next`, a record that is being edited, to `phase`, and sets want_down
 * accordingly. A transition that the table does not allow is a defect. */
void child_stop_enter(const struct state *state, struct child_record *next,
                      Brood__PendingStop__Phase phase, Brood__PlannedStop__Cause cause);
/* Returns NULL, or the invariant that the child's stop violates. */
const char *child_stop_check_invariants(const struct child_record *child);

/* Whether the stop has been offered to the agent, or ordered. */
bool child_stop_has_begun(const struct child_record *child);
/* Whether it has been offered, and may still be declined. */
bool child_stop_is_offered(const struct child_record *child);
/* Whether the child has yet to hand off its state. */
bool child_owes_handoff(const struct child_record *child);
/* Whether the stop has begun, and puts this worker to sleep. */
bool child_falls_asleep(const struct child_record *child);

/* Whether a drain or a move waits, for whatever reason. */
bool child_move_waits(const struct child_record *child);
/* Whether it waits because no node fits the child or its surge replica. */
bool child_move_is_unplaced(const struct child_record *child);
/* Whether it waits, and needs a surge replica. */
bool child_move_surges(const struct child_record *child);
/* Whether a requested restart waits for a surge replica. A move may wait at the same time: it then
 * determines the phase, and the restart keeps the cause. */
bool child_restart_waits(const struct child_record *child);

#endif
