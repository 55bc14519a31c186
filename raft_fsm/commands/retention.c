/* retention.c — removes the records that have been unused for the cluster's retention time
 * (docs/design/placement.md#retention). Ages are steady time, so a wrong clock removes nothing. */
#include "lib/base/compare.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/supervision.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/copy_state.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/workloads_internal.h"

/* Takes a name that is still in use out of the expired ones. Accepts NULL. */
static void keep(GTree *expired, const char *name)
{
    if (name != NULL) g_tree_remove(expired, name);
}

static void remove_departed_nodes(struct state *state)
{
    g_autoptr(GTree) expired = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    EACH_NODE (node, state, NULL) {
        if (!node_is_gone(node) || state_node_may_run_children(state, node) ||
            node->departed_ms + (uint64_t)state->node_retention_ms > state->steady_ms)
            continue;
        g_autofree char *data = claims_describe_node(state, node->name);
        if (data == NULL) g_tree_insert(expired, g_strdup(node->name), NULL);
    }
    keep(expired, state->lease_parameters->unfenced_node);
    if (g_tree_nnodes(expired) == 0) return;
    EACH_CHILD (child, walk_children(state, NULL)) {
        keep(expired, child_files_on(child));
        if (child->rare->data != NULL) keep(expired, child->rare->data->node);
        EACH_REPEATED (const Brood__Overlap, overlap, child->rare, overlaps)
            keep(expired, overlap->node);
    }
    EACH_TREE_VALUE (const struct key_table, table, state->keys->tables)
        EACH_HASH_KEY (const char, node, table->by_node)
            keep(expired, node);
    EACH_TREE_KEY (const char, name, expired) {
        node_forget_key(state, name);
        state_remove_node(state, name);
    }
}

/* Whether it exists only because a manifest has named it, so that no settings are lost with it. */
static bool is_implicit(const struct supervisor_record *supervisor)
{
    Brood__ApplicationSettings plain = BROOD__APPLICATION_SETTINGS__INIT;
    plain.name = supervisor->name;
    return supervisor->by_manifest && supervisor_has_spec(supervisor, &plain);
}

static void remove_empty_supervisors(struct state *state)
{
    g_autoptr(GTree) expired = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    EACH_TREE_VALUE (const struct supervisor_slot, slot, state->supervisors) {
        if (name_set_count(slot->children) == 0 && is_implicit(slot->record) &&
            slot->used_ms + (uint64_t)state->retention_ms <= state->steady_ms)
            g_tree_insert(expired, g_strdup(slot->record->name), NULL);
    }
    keep(expired, NO_APPLICATION);
    EACH_HASH_KEY (const char, supervisor, state->workloads->by_supervisor)
        keep(expired, supervisor);
    EACH_ROLLOUT (rollout, state, UINT64_MAX) {
        /* An ended one may still be rolled back. */
        if (!rollout_is_active(rollout) &&
            rollout->ended_steady_ms + (uint64_t)state->retention_ms <= state->steady_ms)
            continue;
        EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
            if (change->to != NULL) keep(expired, change->to->spec->application);
            if (change->from != NULL) keep(expired, change->from->spec->application);
        }
    }
    EACH_TREE_KEY (const char, name, expired)
        state_remove_supervisor(state, name);
}

void retention_sweep(struct state *state)
{
    /* The lost history may have used records that are unused in the restored copy. */
    if (state->era.settling) return;
    removed_data_expire(state);
    remove_departed_nodes(state);
    remove_empty_supervisors(state);
    tokens_remove_expired(state);
}
