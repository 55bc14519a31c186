/* releases.h — records releases, and what becomes of them, in their applications (applications.h).
 * These functions only write history; they start and stop nothing. Private to raft_fsm/. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_RELEASES_H
#define BROOD_RAFT_FSM_STORE_RELEASES_H

#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/workloads.h"

/* Adds a release to each application that a draft changes, and gives its number to the revisions
 * that have none. Call before any workload is changed. `targets` has the Brood__RollbackTarget * of
 * a rollback, and is otherwise NULL. An application that an apply leaves as it is only gets its
 * commit and message. Cost: O(changes). */
void releases_begin(struct state *state, const struct rollout *draft, const GPtrArray *targets);
/* Whether the change names another commit than its spec has. */
bool change_has_new_commit(const struct state *state, const struct change *change);
/* Call once that rollout is stored: deletes what exceeds the limits of its applications. */
void releases_trim(struct state *state, uint64_t rollout);
/* Adds a release for a PUT, before it gives a workload a different spec or secret, and numbers the
 * revision likewise. Creating a workload, or running another job under a name, is not recorded. */
void releases_record_put(struct state *state, const char *name, struct revision *revision);
/* Call after a rollout has ended. */
void releases_record_end(struct state *state, const struct rollout *rollout);
/* Call after the rollout with this number has been deleted. */
void releases_record_expiry(struct state *state, uint64_t rollout);
/* Call after a workload was removed. With `is_final`, no rollback may bring it back. */
void releases_record_departure(struct state *state, const struct workload *workload, bool is_final);
/* Call after `next` has replaced a child's record, or with NULL before that is deleted. */
void releases_record_job(struct state *state, const struct child_record *old,
                         const struct child_record *next);
/* Call after a supervisor's settings were stored. */
void releases_record_supervisor(struct state *state, const struct supervisor_record *supervisor);

#endif
