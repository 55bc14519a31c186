/* runs.h — the runs of a child: one record for each execution, and for due times that led to none.
 *
 * Every child that is not permanent has runs. A job is a temporary child; its runs are left to
 * finish (docs/jobs.md). The records are in child->rare->runs, oldest first. At most two are open:
 * the current one, and one that is queued behind it.
 *
 * Runs follow their child: state_store_child opens one when a child wants to run, and closes it
 * when the child has ended. So the functions below are needed only to say more than that. They edit
 * `next`, a copy from child_copy that the caller stores afterwards. Times are milliseconds since
 * 1970. Returned runs are borrowed from the record. Pure. */
#ifndef BROOD_RAFT_FSM_RUNS_H
#define BROOD_RAFT_FSM_RUNS_H

#include "raft_fsm/state.h"

#define RUN(state) BROOD__RUN__STATE__##state

/* The run in progress, whether it has a node or waits for one; NULL if there is none. */
const Brood__Run *child_current_run(const struct child_record *child);
/* The run that begins when the current one has ended; NULL if there is none. */
const Brood__Run *child_queued_run(const struct child_record *child);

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
/* Records them as one run that has ended. */
void run_omit(struct state *state, struct child_record *next, const struct omission *omission);

/* Stops the current run, which ends as stopped with `reason`: at once if it has no node, otherwise
 * when its processes are gone. A run must be queued, and takes its place then. So to replace a run,
 * call run_begin and then this. */
void run_replace(struct state *state, struct child_record *next, const char *reason);

#endif
