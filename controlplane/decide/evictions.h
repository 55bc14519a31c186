/* evictions.h — chooses the unused workers that give way to others, when a service is at its
 * max_running (docs/design/workers.md#the-cache). Pure.
 *
 * Only agents know use, so each round has two steps: the leader asks nodes for their unused
 * workers, and then asks for the stop of those that have been unused longest. Nothing here is
 * replicated, and a wrong choice costs only a wake-up. `now_ms` is any monotonic time. */
#ifndef BROOD_CONTROLPLANE_DECIDE_EVICTIONS_H
#define BROOD_CONTROLPLANE_DECIDE_EVICTIONS_H

#include "lib/model/schema/agent.pb-c.h"
#include "raft_fsm/store/state.h"

/* An agent has this long to confirm that it is stopping a worker. */
#define EVICTION_PATIENCE_MS 500
/* After this time another worker gives way too, because a busy check or a hand-off may hang. */
#define EVICTION_LIMIT_MS 1000

struct evictions;
struct evictions *evictions_new(void);
void evictions_free(struct evictions *evictions);

/* A question for one node. The pointers are borrowed from the state. */
struct unused_query {
    const struct node_record *node;
    const char *service;
    uint32_t count;
    bool is_refusing; /* the service is saturated */
};
/* Begins a round. Returns its struct unused_query, which the caller unrefs; none if no worker needs
 * to give way. Cost: O(nodes) for each crowded service. */
GArray *evictions_begin(struct evictions *evictions, const struct state *state, uint64_t now_ms);
/* Copies a node's response, which need not be true or current. */
void evictions_add_response(struct evictions *evictions, const char *node,
                            const Brood__UnusedWorkers *response);
/* Whether a response of this round has listed a worker. */
bool evictions_has_candidates(const struct evictions *evictions);
/* Ends the round. Returns the child records, borrowed from the state, of the workers whose agents
 * are to stop them. The caller unrefs the array. */
GPtrArray *evictions_choose(struct evictions *evictions, const struct state *state,
                            uint64_t now_ms);
/* Returns the child records, as above, of the workers whose agents are to be asked again. A stop
 * can be cancelled without a change of the state, so only this reveals whether it continues. */
GPtrArray *evictions_take_repeats(struct evictions *evictions, const struct state *state,
                                  uint64_t now_ms);
/* The agent is stopping a chosen worker. */
void evictions_record_consent(struct evictions *evictions, const char *name);
/* The agent is not stopping a chosen worker, so another one is needed. */
void evictions_record_refusal(struct evictions *evictions, const char *name);

#endif
