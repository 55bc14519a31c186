/* schedules.h — the replicated state of jobs that have a schedule (docs/guides/schedules.md).
 *
 * The state machine never evaluates an expression or a time zone, because time zone data may differ
 * between servers. The leader does (controlplane/decide/due_times.h), and proposes the due times
 * that have passed together with the next one. Applying that (child/due_runs.c) records each of
 * them as a run, as skipped or as missed, and moves child->rare->schedule past them in the same
 * step. So no due time is handled twice, whoever leads and whatever its clock shows.
 *
 * Times are milliseconds since 1970. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_SCHEDULES_H
#define BROOD_RAFT_FSM_STORE_SCHEDULES_H

#include "raft_fsm/store/state.h"

/* Whether more than SCHEDULE_UNMET_MAX due times have come since the job last succeeded, so that
 * this many have passed without a success. False if it has no schedule, or is paused or stopped. */
#define SCHEDULE_UNMET_MAX 3
bool schedule_is_overdue(const struct child_record *child);

/* When the leader must next examine the schedule of this child, which has one: for a due time,
 * or for a run that has missed its start deadline. 0: at once. */
uint64_t schedule_wake_at_ms(const struct child_record *child);
/* The earliest such time of all children; UINT64_MAX if none has a schedule. O(log n). */
uint64_t state_schedules_wake_at_ms(const struct state *state);
/* For EACH_CHILD: the children that have a schedule, by that time. */
struct record_walk walk_scheduled(const struct state *state);
/* Why the leader cannot compute the child's due times, borrowed; or NULL. */
const char *schedule_error(const struct child_record *child);

/* More than the clocks of two servers usually differ by. */
#define SCHEDULE_AHEAD_MS 60000
/* Whether this child's schedule can start no run for more than SCHEDULE_AHEAD_MS after `now_ms`,
 * because an earlier clock was ahead of the present one. */
bool schedule_is_ahead(const struct child_record *child, uint64_t now_ms);
/* False if that holds for no child. O(1). */
bool state_schedules_may_be_ahead(const struct state *state, uint64_t now_ms);

#endif
