/* lease_checks.h — the guarantees of docs/guides/outages.md. A violation is reported to world_fail.
 *
 *   - A leader counts a grant for at least as long as the node does.
 *   - A node holds no lease when it is declared lost, or when an era settles without it, and
 *     witnesses give it none afterwards.
 *   - No child is fenced while enough witnesses are connected and no leader is. */
#ifndef BROOD_SIMULATION_LEASE_CHECKS_H
#define BROOD_SIMULATION_LEASE_CHECKS_H

#include "raft_fsm/fsm.h"

/* `lease_ms` is that of the new cluster. */
void lease_checks_open(int64_t lease_ms);
void lease_checks_close(void);

/* Called when a command succeeds on the first server to apply it. `state` is the result. */
void lease_checks_applied(const struct state *state, const Brood__Command *command,
                          const struct apply_result *result);
/* The node's warden stops a child because the lease ends. */
void lease_checks_fenced(unsigned node);
/* Whether the node has kept a lease through a recovery that did not meet the assumption at the end
 * of docs/guides/outages.md. Nothing is promised about its children from then on. */
bool lease_checks_is_exempt(unsigned node);

#endif
