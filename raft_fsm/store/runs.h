/* runs.h — the runs of a child: one record for each execution, and for due times that led to none.
 *
 * Every child that is not permanent has runs. A job is a temporary child; its runs are left to
 * finish (docs/guides/jobs.md). The records are in child->rare->runs, oldest first. At most two are
 * open: the current one, and one that is queued behind it.
 *
 * child/run_progress.h changes them. Returned runs are borrowed from the record. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_RUNS_H
#define BROOD_RAFT_FSM_STORE_RUNS_H

#include "raft_fsm/store/state.h"

#define RUN(state) BROOD__RUN__STATE__##state

/* Whether it is pending or running. */
bool run_is_open(const Brood__Run *run);
/* Whether it was skipped or missed. */
bool run_is_omission(const Brood__Run *run);
/* Whether it is waiting to start, and its deadline is before the date `at_ms`. */
bool run_is_too_late(const Brood__Run *run, uint64_t at_ms);
/* The current run (position 0) or the queued one (1), or NULL. It may be edited if the record has
 * not been stored yet. */
Brood__Run *child_open_run(const struct child_record *child, unsigned position);
/* The run in progress, whether it has a node or waits for one; NULL if there is none. */
const Brood__Run *child_current_run(const struct child_record *child);
/* The run that begins when the current one has ended; NULL if there is none. */
const Brood__Run *child_queued_run(const struct child_record *child);
/* The newest that was not skipped or missed; NULL if there is none. */
const Brood__Run *child_newest_run(const struct child_record *child);
/* NULL if it has no such run, or no longer keeps it. */
const Brood__Run *child_run(const struct child_record *child, uint64_t number);

/* The definition of a job: `restart: temporary`, with or without a schedule. */
bool spec_is_job(const struct spec *spec);
/* Whether a job is running on its node, so that a new spec or a drain must wait for it. */
bool child_is_left_to_finish(const struct child_record *child);

/* The first invariant that the child's runs break, or NULL. */
const char *runs_check_invariants(const struct child_record *child);

#endif
