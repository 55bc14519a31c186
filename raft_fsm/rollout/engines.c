#include "raft_fsm/rollout/engines.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/child/misplaced.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/sibling_restart.h"
#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/child/worker_queue.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/rollout/inbox_delivery.h"
#include "raft_fsm/rollout/per_node.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/suspension.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/workloads_internal.h"

#define ROUNDS_MIN 1024
/* A step enters each of its states at most a few times: for its child, for its surge replica, and
 * in the rollback that a failure begins. */
#define ROUNDS_PER_OBJECT 32
#define REASON_ENDLESS                                                                             \
    "internal error: the effects of a command did not settle; please report this as a bug"

/* Far more than correct rules need. Each rollout may also wake each rollout. */
static int64_t round_limit(const struct state *state)
{
    const struct rollouts *store = state->rollouts;
    int64_t active = g_tree_nnodes(store->active);
    int64_t objects = (int64_t)(state_node_count(state) + rollouts_count_names(store));
    return ROUNDS_MIN + ROUNDS_PER_OBJECT * objects + active * MIN(active, LIMIT_ACTIVE_ROLLOUTS);
}

static void review_nodes(struct state *state, int64_t *rounds)
{
    GTree *touched = state->workloads->touched_nodes;
    for (; *rounds > 0 && g_tree_nnodes(touched) > 0; *rounds -= 1) {
        g_autofree char *node = g_strdup(g_tree_node_key(g_tree_node_first(touched)));
        g_tree_remove(touched, node);
        per_node_review(state, node);
    }
}

static void advance_rollouts(struct state *state, int64_t *rounds)
{
    struct rollouts *store = state->rollouts;
    while (*rounds > 0 && g_tree_nnodes(store->touched) > 0) {
        struct rollout *rollout = g_tree_node_key(g_tree_node_first(store->touched));
        store->acting = rollout->head->create_index;
        for (; *rounds > 0; *rounds -= 1) {
            bool was_touched = g_tree_remove(store->touched, rollout);
            if (!was_touched) break;
            rollout_advance(state, rollout);
            sibling_restarts_advance(state);
        }
        store->acting = 0;
        if (rollout->changed) rollout_announce(state, rollout, "progress");
    }
    rollouts_trim(state);
}

void engines_run_rollouts(struct state *state)
{
    int64_t rounds = round_limit(state);
    advance_rollouts(state, &rounds);
}

/* Returns false if the limit was reached first. */
static bool run_to_fixed_point(struct state *state)
{
    for (int64_t rounds = round_limit(state); rounds > 0; rounds--) {
        review_nodes(state, &rounds);
        sibling_restarts_advance(state);
        advance_rollouts(state, &rounds);
        suspensions_review(state);
        sidecars_advance(state);
        surges_advance(state);
        moves_advance(state);
        places_review(state);
        worker_queues_advance(state);
        inboxes_advance(state);
        workers_follow_watches(state);
        if (!changes_are_pending(state)) stops_advance(state);
        /* Only now, because the engines must see a worker stop before its record goes. */
        if (!changes_are_pending(state)) sleepers_unload(state);
        if (!changes_are_pending(state)) return true;
    }
    return false;
}

static void pause_endless_rollouts(struct state *state)
{
    report_defect("the effects of command %" G_GUINT64_FORMAT " did not settle", state->index);
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "internal_error", "cluster", -1, -1,
                    REASON_ENDLESS);
    /* A paused rollout begins no steps, which normally lets the remaining work finish. */
    GTree *touched = state->rollouts->touched;
    for (GTreeNode *at = g_tree_node_first(touched); at != NULL;) {
        struct rollout *rollout = g_tree_node_key(at);
        rollout_enter(state, rollout, ROLLOUT(PAUSED), REASON_ENDLESS);
        at = g_tree_upper_bound(touched, rollout);
    }
    if (run_to_fixed_point(state)) return;
    letters_deliver(state);
    stops_advance(state);
    sleepers_unload(state);
    changes_discard(state);
}

void engines_run(struct state *state)
{
    file_adoption_advance(state);
    if (!run_to_fixed_point(state)) pause_endless_rollouts(state);
    g_ptr_array_set_size(state->workloads->retired, 0);
}
