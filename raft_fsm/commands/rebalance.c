/* rebalance.c — records the start and the end of a rebalance. Its moves are ordinary requests. */
#include "raft_fsm/commands/handlers.h"

#define OUTAGE_MS (60 * 60 * 1000) /* how long after a total outage a join rebalances */

static void start(struct state *state, const char *why)
{
    state->rebalance_index = state->index;
    state->cluster_index = state->index;
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "rebalance_started", "rebalance", -1, -1,
                    why);
}

void rebalance_on_leave(struct state *state)
{
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (!node_is_gone(at.node)) return;
    state->outage_ms = state->steady_ms;
}

/* The first node to return receives all children; the others get their share when they return. */
void rebalance_on_join(struct state *state)
{
    if (state->rebalance == BROOD__REBALANCE_POLICY__ON_JOIN) start(state, "a node has joined");
    else if (state->outage_ms != 0 && state->steady_ms - state->outage_ms < OUTAGE_MS)
        start(state, "a node has returned after an outage of all nodes");
}

void apply_rebalance(struct state *state, const Brood__Rebalance *command,
                     struct apply_result *result)
{
    if (!command->done) {
        start(state, "rebalance requested");
        result->changed = true;
        return;
    }
    if (state->rebalance_index == 0 || state->rebalance_index != command->request_index)
        return; /* it was requested again meanwhile */
    state->rebalance_index = 0;
    state->cluster_index = state->index;
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "rebalance_done", "rebalance", -1, -1,
                    NULL);
    result->changed = true;
}
