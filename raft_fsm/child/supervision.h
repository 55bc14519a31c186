/* supervision.h — stores the settings of a supervisor, and applies a change of its strategy to
 * its children. Pure. */
#ifndef BROOD_RAFT_FSM_CHILD_SUPERVISION_H
#define BROOD_RAFT_FSM_CHILD_SUPERVISION_H

#include "raft_fsm/store/state.h"

/* Whether the supervisor already has these settings, which need not be in canonical form. */
bool supervisor_has_spec(const struct supervisor_record *record,
                         const Brood__ApplicationSettings *spec);
/* Creates or updates the supervisor with a copy of `spec`. For `by_manifest`, see
 * supervisor_record. */
void supervisor_put(struct state *state, const Brood__ApplicationSettings *spec, bool by_manifest);
/* A deleted supervisor for which another DeleteSupervisor has work to do, or NULL. Borrowed. Cost:
 * O(supervisors), and O(services) during a deletion. */
const struct supervisor_record *supervisor_to_empty(const struct state *state);

#endif
