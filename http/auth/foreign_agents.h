/* foreign_agents.h — refuses the requests of agents that belong to another cluster, and remembers
 * the latest one as a problem. Each server has its own record; nothing is replicated. Any thread.
 */
#ifndef BROOD_HTTP_AUTH_FOREIGN_AGENTS_H
#define BROOD_HTTP_AUTH_FOREIGN_AGENTS_H

#include "lib/model/fault.h"
#include <stdint.h>

/* For how long a refusal is reported. An agent tries again every few seconds. */
#define FOREIGN_AGENTS_REPORT_MS 15000

/* What a request says of its sender. Strings are borrowed, and may hold anything. */
struct agent_claim {
    const char *node; /* NULL: a machine that asks to join; its refusal is not reported */
    const char *cluster_id, *address;
    bool authenticated; /* as that node, or the server requires no credentials */
};

struct foreign_agents;
struct foreign_agents *foreign_agents_new(void);
void foreign_agents_free(struct foreign_agents *agents);

/* Whether the agent belongs to the cluster `own_id`, which is "" until this server knows it. Faults
 * are FAULT_WRONG_CLUSTER, which is recorded, FAULT_NO_LEADER and FAULT_INVALID. */
bool foreign_agents_check(struct foreign_agents *agents, const struct agent_claim *claim,
                          const char *own_id, uint64_t now_ms, struct fault *fault);
/* A sentence about the latest refusal, for g_free; NULL if none is recent. Unauthenticated claims
 * are kept apart, because anybody can make them. */
char *foreign_agents_describe(struct foreign_agents *agents, bool authenticated, uint64_t now_ms);

/* Records that the agent of `node` was refused because it belongs to a later era. */
void foreign_agents_record_later_era(struct foreign_agents *agents, const char *node,
                                     uint64_t now_ms);
/* A sentence about the latest such refusal, for g_free; NULL if none is recent. */
char *foreign_agents_describe_later_era(struct foreign_agents *agents, uint64_t now_ms);

#endif
