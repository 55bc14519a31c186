#include "controlplane/decide/drain_deadlines.h"
#include "controlplane/decide/commands.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/waiting_moves.h"

struct tick {
    const struct state *state;
    uint64_t at_ms;
    GPtrArray *commands;
    GHashTable *due; /* the records of the nodes that have a command */
    /* Cached for the previous replica. Replicas of a service are adjacent, and mostly have the same
     * values. */
    const struct spec *spec;
    uint64_t until_ms;
    bool is_job, is_due;
};

static bool visit_waiting(const struct child_record *child, void *data)
{
    struct tick *tick = data;
    const struct node_record *node = state_node(tick->state, child->node);
    bool is_job = child_is_left_to_finish(child);
    if (child->spec != tick->spec || is_job != tick->is_job ||
        node->drain_until_ms != tick->until_ms) {
        tick->is_job = is_job;
        tick->spec = child->spec;
        tick->until_ms = node->drain_until_ms;
        tick->is_due = drain_due_ms(node, child) <= tick->at_ms;
    }
    if (tick->is_due && g_hash_table_add(tick->due, (void *)node))
        commands_add_node_change(tick->commands, node, BROOD__NODE_CHANGE__KIND__DRAIN_DUE, NULL);
    return true;
}

void drain_deadlines_tick(const struct state *state, uint64_t at_ms, GPtrArray *commands)
{
    g_autoptr(GHashTable) due = g_hash_table_new(NULL, NULL);
    struct tick tick = {.state = state, .at_ms = at_ms, .commands = commands, .due = due};
    state_each_waiting_move(state, visit_waiting, &tick);
}
