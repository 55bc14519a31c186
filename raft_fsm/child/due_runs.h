/* due_runs.h — turns due times into runs, and handles requests to a job that has a schedule. See
 * raft_fsm/store/schedules.h. */
#ifndef BROOD_RAFT_FSM_CHILD_DUE_RUNS_H
#define BROOD_RAFT_FSM_CHILD_DUE_RUNS_H

#include "raft_fsm/store/state.h"

/* Starts, skips or misses a run for the due times in `item`, none of which may have been handled
 * yet, and stores the child. */
void schedule_advance(struct state *state, const struct child_record *child,
                      const Brood__AdvanceSchedules__Item *item);
/* Makes a job without an assignment wait for its next due time. */
void schedule_set_idle(const struct state *state, struct child_record *next);
/* Starts the schedule of `next`'s spec at the current time, or ends the previous schedule if the
 * spec has none. Due times that were already handled remain handled. */
void schedule_reset(struct state *state, struct child_record *next);
/* Calls schedule_reset if the change of the spec changes the due times. */
void schedule_follow_spec(struct state *state, struct child_record *next,
                          const Brood__ChildSpec *before, const Brood__ChildSpec *after);
/* Refuses a request that needs a schedule if the child has none, and one that conflicts with it. */
bool check_schedule_request(const struct child_record *child, Brood__ChildRequest__Kind kind,
                            struct fault *fault);
/* These carry out a checked request, and return the type of its event; NULL if nothing changes. */
const char *schedule_trigger(struct state *state, struct child_record *next);
const char *schedule_pause(struct child_record *next);
const char *schedule_resume(struct state *state, struct child_record *next);
/* After the clock was set back: continues each schedule from the present, unless a due time could
 * then run twice. That decision is left to the operator (schedule_resume). */
void schedules_follow_clock(struct state *state);
/* Prevents all due times up to now from running, because the lost history may have run them. */
void schedules_begin_era(struct state *state);

#endif
