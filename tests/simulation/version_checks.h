/* version_checks.h — the guarantees of docs/reference/versions.md, and an operator who restores.
 * A violation is reported to world_fail.
 *
 *   - A version has the files, the state and the alarm that its child had when it was replaced.
 *   - It exists for as long as the rule promises.
 *   - A restore gives its child the data of the version that was asked for. */
#ifndef BROOD_SIMULATION_VERSION_CHECKS_H
#define BROOD_SIMULATION_VERSION_CHECKS_H

#include "raft_fsm/fsm.h"
#include "tests/simulation/world.h"

/* `saves.keep` in the specs of the simulation that have one. */
#define SIMULATED_KEEP_MS 20000

void version_checks_open(void);
void version_checks_close(void);
/* Called when a command succeeds on the first server to apply it. `state` is the result. */
void version_checks_applied(const struct state *state, const Brood__Command *command,
                            const struct apply_result *result);
/* Whether the newest version of the list was made by a restore that the operator has requested. */
bool version_checks_is_requested(const struct saved_files *files);
/* Restores some children and services until that moment. */
void version_checks_begin_restores(moment until);

#endif
