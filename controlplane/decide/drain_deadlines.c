#include "controlplane/decide/drain_deadlines.h"
#include "controlplane/decide/commands.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/waiting_moves.h"

void drain_deadlines_tick(const struct state *state, uint64_t at_ms, GPtrArray *commands)
{
    g_autoptr(GHashTable) due = g_hash_table_new(NULL, NULL); /* the nodes that have a command */
    /* Cached for the previous replica. Replicas of a service are adjacent, and mostly have the same
     * values. */
    const struct spec *spec = NULL;
    uint64_t until_ms = 0;
    bool was_job = false, is_due = false;
    EACH_CHILD (child, walk_waiting_moves(state)) {
        const struct node_record *node = state_node(state, child->node);
        bool is_job = child_is_left_to_finish(child);
        if (child->spec != spec || is_job != was_job || node->drain_until_ms != until_ms) {
            was_job = is_job;
            spec = child->spec;
            until_ms = node->drain_until_ms;
            is_due = drain_due_ms(node, child) <= at_ms;
        }
        if (!is_due) continue;
        if (g_hash_table_add(due, (void *)node))
            commands_add_node_change(commands, node, BROOD__NODE_CHANGE__KIND__DRAIN_DUE, NULL);
    }
}
