/* sleep_wait.h — on_demand.wait_for_sleep: a release or a drain leaves a worker running until it
 * falls asleep (docs/design/workers.md#sleep). Pure.
 *
 * The wait is a deadline in the worker's record, in steady time, which a release and a drain share.
 * They hold back their step or move while child_is_left_to_sleep. As in lifecycle.h, `next` is an
 * edited copy that the caller stores afterwards. */
#ifndef BROOD_RAFT_FSM_CHILD_SLEEP_WAIT_H
#define BROOD_RAFT_FSM_CHILD_SLEEP_WAIT_H

#include "raft_fsm/store/worker_health.h"

/* Whether the child is a worker that may have clients, is not failing, and has not been waited for
 * yet. */
bool sleep_wait_can_begin(const struct state *state, const struct child_record *child);
/* Begins the wait of a stored worker. Invalidates `worker`. */
void sleep_wait_begin(struct state *state, const struct child_record *worker, uint64_t until_ms);
/* Ends the wait when the worker fails or is stopped for another reason. `old` is the stored record,
 * or NULL. */
void sleep_wait_track(struct state *state, const struct child_record *old,
                      struct child_record *next);
/* Ends the wait of a stored worker at its deadline. Invalidates `worker`. */
void sleep_wait_expire(struct state *state, const struct child_record *worker);
/* Forgets the wait, so that a later release or drain waits again. The caller calls child_settle. */
void sleep_wait_cancel(struct child_record *next);

#endif
