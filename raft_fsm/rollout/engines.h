/* engines.h — carries out the indirect effects of a command. Pure.
 *
 * An engine is a function that processes one kind of mark from store/changes.h. Its own changes
 * set new marks, so the engines run in turn until none is left. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_ENGINES_H
#define BROOD_RAFT_FSM_ROLLOUT_ENGINES_H

#include "raft_fsm/store/state.h"

/* Runs the engines to a fixed point. The number of rounds has a limit that depends only on the
 * state. If a bug exceeds it, every server pauses the same rollouts, adds an event, and goes on
 * to the next command. */
void engines_run(struct state *state);
/* Advances only the marked rollouts, within the same limit. For a command that needs their first
 * steps to have begun before it ends. */
void engines_run_rollouts(struct state *state);

#endif
