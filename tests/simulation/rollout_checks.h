/* rollout_checks.h — the guarantees of docs/guides/services.md and docs/reference/rollouts.md:
 *
 * - every voluntary stop of a replica is within the availability budget, and leaves it a node;
 * - a rollout that has succeeded has left every replica on its target;
 * - once the faults have ended, a rollback to a good revision succeeds.
 *
 * The checks use the requests, and the children's records before and after each entry. They use
 * none of the product's functions that make these decisions. A violation goes to world_fail.
 *
 * A *release* is a number: the message of a manifest, and the argument of its programs. */
#ifndef BROOD_SIMULATION_ROLLOUT_CHECKS_H
#define BROOD_SIMULATION_ROLLOUT_CHECKS_H

#include "raft_fsm/store/state.h"

/* The services that are checked. */
#define SERVICE_COUNTED "app"
#define SERVICE_PER_NODE "probe"

unsigned release_of(const struct spec *spec);

void rollout_checks_open(void);
void rollout_checks_close(void);
/* Called before any server applies an entry, and after the first server applies it successfully. */
void rollout_checks_before(const struct state *state);
void rollout_checks_applied(const struct state *state, const Brood__Command *command);
/* Every rollout that is made after this index must succeed. */
void rollout_checks_expect_success(uint64_t index);
/* The process of this child has received its reload signal, and will survive it. */
void rollout_checks_reloaded(const char *name);

#endif
