/* worker_demand.h — keeps a worker that does not serve awake only while it is requested
 * (docs/design/workers.md#failing-workers). Pure.
 *
 * The agent decides when a serving worker sleeps. Any other worker is wanted until a time in its
 * record, which requests extend. All times are steady times in milliseconds. As in lifecycle.h,
 * `next` is an edited copy that the caller stores afterwards. */
#ifndef BROOD_RAFT_FSM_CHILD_WORKER_DEMAND_H
#define BROOD_RAFT_FSM_CHILD_WORKER_DEMAND_H

#include "raft_fsm/store/worker_health.h"

/* A request that waits for a worker must check worker_needs_request and worker_needs_claim at
 * least this often. */
#define WORKER_RENEWAL_MS 500

/* Whether a request for this awake worker would change its record, and so has to be committed. That
 * is needed at most once a second, besides once for each failed attempt to start it. */
bool worker_needs_request(const struct child_record *worker, uint64_t now_ms);
/* Records a request for a worker that is awake. One that has failed gets another attempt. */
void worker_record_request(struct state *state, struct child_record *next);
/* Keeps the worker wanted for as long as its start may take. An operator's request needs this,
 * because it is not renewed while the operator waits. */
void worker_await_start(const struct state *state, struct child_record *next);
/* The time of the last request that was recorded, or the end of worker_await_start's period. */
uint64_t worker_awaited_until_ms(const struct child_record *worker);
/* If the last attempt of a pending worker failed, makes it wait for up to four seconds from
 * `failed_ms`, so that requests cannot restart it in a tight loop. */
void worker_delay_retry(const struct state *state, struct child_record *next, uint64_t failed_ms);
/* Updates the demand for a worker and its health. `old` is the stored record, or NULL. */
void worker_track(const struct state *state, const struct child_record *old,
                  struct child_record *next);
/* Handles the successful exit that `status` reports for the stored worker `old`. It falls asleep,
 * unless a release or new parameters have made it exit at once; that is a failure. */
void worker_apply_exit(struct state *state, const struct child_record *old,
                       struct child_record *next, const Brood__ChildStatus *status);

/* When the child is to be put to sleep unless it is requested. Returns 0 if it is not a worker, or
 * if its agent decides that. */
uint64_t worker_unwanted_at_ms(const struct child_record *child);
/* Whether a rollout keeps the worker awake beyond that time. */
bool worker_is_kept_by_rollout(const struct state *state, const struct child_record *worker);
/* Puts a stored worker to sleep, stopping it first if it has a node. Its key remembers a failure.
 * Invalidates `worker`. */
void worker_retire(struct state *state, const struct child_record *worker);

/* Whether a failing or unready worker may be retired early, because its place is needed. */
bool worker_may_be_displaced(const struct state *state, const struct child_record *worker);
/* Whether the worker is being stopped after a failure. */
bool worker_has_given_way(const struct child_record *worker);

#endif
