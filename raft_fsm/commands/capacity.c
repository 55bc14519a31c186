#include "raft_fsm/commands/capacity.h"
#include "lib/model/limits.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/tokens.h"

#define WARNING_PERCENT 80

static void check(GString *text, const char *what, uint64_t used, uint64_t limit)
{
    if (used * 100 < limit * WARNING_PERCENT) return;
    g_string_append_printf(text, "%s%" G_GUINT64_FORMAT " of %" G_GUINT64_FORMAT " %s",
                           text->len > 0 ? ", " : "", used, limit, what);
}

char *capacity_describe_shortage(const struct state *state)
{
    GString *text = g_string_new(NULL);
    check(text, "children", state_child_count(state), LIMIT_CHILDREN);
    check(text, "services", state_service_count(state), LIMIT_SERVICES);
    check(text, "applications", (size_t)g_tree_nnodes(state->supervisors), LIMIT_SUPERVISORS);
    check(text, "nodes", state_node_count(state), LIMIT_NODES);
    check(text, "servers", state_server_count(state), LIMIT_SERVERS);
    check(text, "registered names", state_name_count(state), LIMIT_NAMES);
    check(text, "tokens", (size_t)g_tree_nnodes(state->tokens->by_id), LIMIT_TOKENS);
    check(text, "blobs", (size_t)g_tree_nnodes(state->blobs->records), LIMIT_BLOBS);
    check(text, "active rollouts", rollout_count(state), LIMIT_ACTIVE_ROLLOUTS);
    check(text, "removals that can be undone", state->rollouts->removed_count, LIMIT_KEPT_ROLLOUTS);
    check(text, "removed workloads with data", (size_t)g_tree_nnodes(state->keys->removed),
          REMOVED_TABLES_MAX);
    check(text, "bindings of removed children", data_retained_count(state),
          LIMIT_RETAINED_LOCATIONS);
    check(text, "indexes", state->index, LIMIT_INDEX);
    return g_string_free(text, text->len == 0);
}
