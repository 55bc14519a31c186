/* releases.h — records releases, and what becomes of them, in their applications (applications.h).
 * These functions only write history; they start and stop nothing. Private to raft_fsm/. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_RELEASES_H
#define BROOD_RAFT_FSM_STORE_RELEASES_H

#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/rollouts.h"

/* Adds a release to each application that a new rollout changes. Call after the rollouts that it
 * supersedes have ended, and before any workload is changed. Cost: O(changes). */
void releases_begin(struct state *state, const struct rollout *rollout);
/* Adds a release for a PUT, before it gives the stored child a different spec. */
void releases_record_put(struct state *state, const struct child_record *child, struct spec *spec);
/* Call after an active rollout has been reversed. */
void releases_record_reversal(struct state *state, const struct rollout *rollout);
/* Call after a rollout has ended. */
void releases_record_end(struct state *state, const struct rollout *rollout);
/* Call after a later rollout has rolled back the one with this number. */
void releases_record_undo(struct state *state, uint64_t rollout);
/* Call after the rollout with this number has been deleted. */
void releases_record_expiry(struct state *state, uint64_t rollout);
/* Call after a child's record was stored. `old` is NULL if it is new, and `next` if it is gone. */
void releases_record_child(struct state *state, const struct child_record *old,
                           const struct child_record *next);
/* Call after a supervisor's settings were stored. */
void releases_record_supervisor(struct state *state, const struct supervisor_record *supervisor);

#endif
