/* run_progress.h — begins and ends the runs of a child (store/runs.h). Pure.
 *
 * child_store opens a run when a child without a schedule wants to run, and closes it when the
 * child has ended. The functions here handle the other cases. Times are milliseconds since 1970. */
#ifndef BROOD_RAFT_FSM_CHILD_RUN_PROGRESS_H
#define BROOD_RAFT_FSM_CHILD_RUN_PROGRESS_H

#include "raft_fsm/store/state.h"

/* Adds a run, and makes the child pending. If a run is in progress, the new one is queued behind
 * it; none may be queued yet. `due_at_ms` is 0 if no schedule has caused it. The child must not be
 * permanent, and must be desired to run. Returns the run, which `next` owns. */
Brood__Run *run_begin(struct state *state, struct child_record *next, uint64_t due_at_ms);
#define OMISSION(cause) BROOD__CHILD_RARE__OMISSION__##cause
/* The cause in words. Static. */
const char *omission_reason(Brood__ChildRare__Omission cause);
/* Consecutive due times for which nothing is started. */
struct omission {
    Brood__ChildRare__Omission cause;
    uint64_t first_due_at_ms, last_due_at_ms;
    uint64_t count; /* at least 1 */
};
/* Counts them in the schedule, and records them as one run that was skipped or missed; in the
 * newest record, if that has the same cause. */
void run_omit(struct state *state, struct child_record *next, const struct omission *omission);
/* Stops the current run, which ends as stopped with `reason`: at once if it has no node, otherwise
 * when its processes are gone. A run must be queued, and takes its place then. So to replace a run,
 * call run_begin and then this. */
void run_replace(struct state *state, struct child_record *next, const char *reason);
/* Ends the runs of a scheduled job that wait for a node, a retry or their turn, as stopped. */
void runs_cancel_waiting(struct state *state, struct child_record *next, const char *reason);
/* Ends the runs that have not started by their deadline, as missed. If there are any, stores the
 * child and returns true. */
bool runs_expire(struct state *state, const struct child_record *child);
/* The release that began the job's current run was rolled back or aborted. An attempt that has a
 * node may finish, but no other begins. Stores the child. */
void run_withdraw(struct state *state, const struct child_record *job);
/* The job has missed its rollout's deadline. Like run_withdraw, but also stops the attempt in
 * progress, unless that belongs to an earlier spec. The job is left failed. */
void run_stop_overdue(struct state *state, const struct child_record *job);
/* If the child is being stopped in order to start again, queues the run that it will start as. A
 * client learns that run from the response to its request. */
void run_begin_after_stop(struct state *state, struct child_record *next);
/* `next` is `old` with a new spec; `is_new_program` is true if that requires a new process. The
 * client that requested the current run must not be given that process's outcome, so the child gets
 * a new run, and a run that is waiting for a retry fails. A job with a schedule never gets a new
 * run: a run without an attempt uses the new spec, or is stopped if the schedule is new. */
void runs_follow_spec(struct state *state, const struct child_record *old,
                      struct child_record *next, bool is_new_program);
/* The job is being stopped for a drain, so its attempt fails unless it completes first. */
void run_interrupt(struct child_record *next);
bool run_is_interrupted(const struct child_record *child);
/* Takes the start and the exit of the current attempt from an agent's report. */
void run_record_status(struct child_record *next, const Brood__ChildStatus *status);
/* The assignment of `old` has ended, and `next` has the state that its restart policy gives it.
 * Ends the run or schedules a retry, and makes the child pending if another run is to follow.
 * `status` is NULL if no agent has reported the end. */
void run_end_attempt(struct state *state, const struct child_record *old, struct child_record *next,
                     const Brood__ChildStatus *status);
/* For child_store. */
void runs_follow_child(const struct state *state, struct child_record *next);
/* Forgets all runs. */
void runs_clear(struct child_record *next);

#endif
