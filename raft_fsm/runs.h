/* runs.h — the runs of a child: one record for each execution, and for due times that led to none.
 *
 * Every child that is not permanent has runs. A job is a temporary child; its runs are left to
 * finish (docs/guides/jobs.md). The records are in child->rare->runs, oldest first. At most two are
 * open: the current one, and one that is queued behind it.
 *
 * Runs follow their child: state_store_child opens one when a child wants to run, and closes it
 * when the child has ended. Only for a job with a schedule does it open none. So the functions
 * below are needed only to say more than that. They edit `next`, a copy from child_copy that the
 * caller stores afterwards. Times are milliseconds since 1970. Returned runs are borrowed from the
 * record. Pure. */
#ifndef BROOD_RAFT_FSM_RUNS_H
#define BROOD_RAFT_FSM_RUNS_H

#include "raft_fsm/state.h"

#define RUN(state) BROOD__RUN__STATE__##state

/* The run in progress, whether it has a node or waits for one; NULL if there is none. */
const Brood__Run *child_current_run(const struct child_record *child);
/* The run that begins when the current one has ended; NULL if there is none. */
const Brood__Run *child_queued_run(const struct child_record *child);
/* The newest that was not skipped or missed; NULL if there is none. */
const Brood__Run *child_newest_run(const struct child_record *child);
/* NULL if it has no such run, or no longer keeps it. */
const Brood__Run *child_run(const struct child_record *child, uint64_t number);

bool spec_is_job(const struct spec *spec);
/* Whether a job is running on its node, so that a new spec or a drain must wait for it. */
bool child_is_left_to_finish(const struct child_record *child);

/* Adds a run, and makes the child pending. If a run is in progress, the new one is queued behind
 * it; none may be queued yet. `due_at_ms` is 0 if no schedule has caused it. The child must not be
 * permanent, and must be desired to run. */
void run_begin(struct state *state, struct child_record *next, uint64_t due_at_ms);

/* Consecutive due times for which nothing is started. */
struct omission {
    Brood__Run__State state; /* RUN(SKIPPED) or RUN(MISSED) */
    uint64_t first_due_at_ms, last_due_at_ms;
    uint64_t count; /* at least 1 */
    const char *reason;
};
/* Records them as one run that has ended; in the newest record, if that has the same state and
 * reason. */
void run_omit(struct state *state, struct child_record *next, const struct omission *omission);

/* Stops the current run, which ends as stopped with `reason`: at once if it has no node, otherwise
 * when its processes are gone. A run must be queued, and takes its place then. So to replace a run,
 * call run_begin and then this. */
void run_replace(struct state *state, struct child_record *next, const char *reason);

/* Ends the runs of a scheduled job that wait for a node, a retry or their turn, as stopped. */
void runs_cancel_waiting(struct state *state, struct child_record *next, const char *reason);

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
void run_note_status(struct child_record *next, const Brood__ChildStatus *status);
/* The assignment of `old` has ended, and `next` has the state that its restart policy gives it.
 * Ends the run or schedules a retry, and makes the child pending if another run is to follow.
 * `status` is NULL if no agent has reported the end. */
void run_end_attempt(struct state *state, const struct child_record *old, struct child_record *next,
                     const Brood__ChildStatus *status);
/* For state_store_child. */
void runs_follow_child(const struct state *state, struct child_record *next);
/* Forgets all runs. */
void runs_clear(struct child_record *next);
/* The first invariant that the child's runs break, or NULL. */
const char *runs_check_invariants(const struct child_record *child);

#endif
