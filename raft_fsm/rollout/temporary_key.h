/* temporary_key.h — the key on which a release tries a program if no other key can be tried
 * (docs/design/workers.md#the-temporary-key). Pure.
 *
 * It is an ordinary worker named SERVICE/TEMPORARY_KEY, with a step that `wakes`. Nobody can
 * request it, it counts for no limit of its service, and it is erased instead of falling asleep. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_TEMPORARY_KEY_H
#define BROOD_RAFT_FSM_ROLLOUT_TEMPORARY_KEY_H

#include "raft_fsm/rollout/rollout_pacer.h"

/* Why the change's target cannot be tried on it, as a static clause; or NULL. */
const char *temporary_key_obstacle(const struct state *state, const struct change *change);
/* Whether its failure may be due to its name, which the service's key_pattern does not allow, or to
 * the values of the required parameters. That is never assumed before a real key has worked. */
bool temporary_key_may_be_to_blame(const struct state *state, const struct child_record *worker);
/* Creates it for a step that begins, unless there is no room for another child. */
void temporary_key_start(struct state *state, struct step *step);
/* Erases it, if it is the step's child. */
void temporary_key_end(struct state *state, const struct step *step);
/* Keeps a rollout from succeeding while one is stopping on a node that responds. */
void temporary_keys_hold(const struct state *state, const struct rollout *rollout,
                         struct pacer_conclusion *conclusion);

#endif
