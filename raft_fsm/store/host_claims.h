/* host_claims.h — which workload has each name in `expose.hosts`. Pure; the state's lock guards it.
 *
 * The first application to use a name keeps it, along with a wildcard that covers it and the names
 * that its own wildcards cover. A release that drops a name gives it up once it has run well,
 * because an automatic rollback cannot be refused. Within an application, a name follows the
 * workload that was changed last. */
#ifndef BROOD_RAFT_FSM_STORE_HOST_CLAIMS_H
#define BROOD_RAFT_FSM_STORE_HOST_CLAIMS_H

#include "raft_fsm/store/workloads.h"

/* Checks specs that are about to be stored together. Fails with `exists` for a name of another
 * application, or one that two of them share, and with `invalid` for a name below the proxy's
 * domain. If any spec has hosts, the cost is linear in the number of workloads. */
bool host_claims_check(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                       const char *field, struct fault *fault);
/* Whether `first` precedes `second` for a name that the wanted specs of both have. */
bool host_claim_precedes(const struct workload *first, const struct workload *second);
/* Whether another workload takes a name that the wildcards of the child's spec give to its key.
 * With a wildcard, the cost is linear in the number of its application's workloads. */
bool host_claims_shadow_key(const struct state *state, const struct child_record *child);

#endif
