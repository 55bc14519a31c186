#include "controlplane/decide/bad_nodes.h"
#include "controlplane/decide/commands.h"
#include "lib/base/message.h"
#include "raft_fsm/store/flapping.h"
#include <string.h>

struct evaluation {
    const struct state *state;
    uint64_t at_ms;
    GPtrArray *commands;
    size_t ready, aside; /* nodes that live, and those of them that are set aside */
    size_t bad;          /* nodes with evidence against them */
    GHashTable *failed;  /* children that failed recently → on how many nodes */
};

static void count_failures(struct evaluation *evaluation, const char *node)
{
    for (struct penalty_cursor at = {0};
         state_next_penalty(evaluation->state, node, evaluation->at_ms, &at);) {
        if (at.points < BAD_NODE_POINTS) continue;
        size_t nodes = GPOINTER_TO_SIZE(g_hash_table_lookup(evaluation->failed, at.child));
        g_hash_table_insert(evaluation->failed, (void *)at.child, GSIZE_TO_POINTER(nodes + 1));
    }
}

/* Whether the child failed only here, and has since run elsewhere without a crash. A failure on
 * several nodes points to the child or to a shared dependency instead. */
static bool is_evidence(const struct evaluation *evaluation, const char *node,
                        const struct child_record *child, const struct penalty_cursor *penalty)
{
    bool runs_elsewhere = child->node != NULL && strcmp(child->node, node) != 0 &&
                          child->state == BROOD__CHILD_STATE__RUNNING && child->incarnation == 1;
    return runs_elsewhere && penalty->points >= BAD_NODE_POINTS &&
           penalty->since_ms >= BAD_NODE_PROOF_MS &&
           GPOINTER_TO_SIZE(g_hash_table_lookup(evaluation->failed, child->name)) <= 1;
}

static bool has_all_children(const struct state *state, const char *supervisor)
{
    return state_supervisor_counts(state, supervisor).specs == state_child_count(state);
}

/* Evidence from a single supervisor does not count; otherwise one team could make a node
 * unavailable to all others. Appends some of the children to `names`, unless that is NULL. */
static unsigned count_evidence(const struct evaluation *evaluation, const struct node_record *node,
                               GString *names)
{
    const struct state *state = evaluation->state;
    unsigned children = 0;
    const char *supervisor = NULL; /* of the first of them */
    bool is_shared = false;        /* their supervisors differ */
    for (struct penalty_cursor at = {0};
         state_next_penalty(state, node->name, evaluation->at_ms, &at);) {
        const struct child_record *child = state_child(state, at.child);
        if (child == NULL || !is_evidence(evaluation, node->name, child, &at)) continue;
        if (names != NULL && children < BAD_NODE_CHILDREN)
            g_string_append_printf(names, "%s'%s'", children > 0 ? ", " : "", child->name);
        children += 1;
        if (supervisor == NULL) supervisor = child->spec->supervisor;
        else if (strcmp(supervisor, child->spec->supervisor) != 0) is_shared = true;
    }
    return children > 0 && (is_shared || has_all_children(state, supervisor)) ? children : 0;
}

static void evaluate(struct evaluation *evaluation, const struct node_record *node)
{
    if (node_is_flapping(node)) {
        if (flapping_is_over(node, evaluation->at_ms))
            commands_add_node_change(evaluation->commands, node,
                                     BROOD__NODE_CHANGE__KIND__TAKE_BACK, NULL);
        return;
    }
    if (node->state != BROOD__NODE_STATE__NODE_READY) return;
    if (node->aside_reason != NULL) {
        uint32_t points =
            state_node_penalty(evaluation->state, node->name, NULL, evaluation->at_ms);
        if (points < GOOD_NODE_POINTS)
            commands_add_node_change(evaluation->commands, node,
                                     BROOD__NODE_CHANGE__KIND__TAKE_BACK, NULL);
        return;
    }
    if (2 * (evaluation->aside + evaluation->bad) > evaluation->ready) return;
    if (evaluation->bad == 0) return;
    g_autoptr(GString) names = g_string_new(NULL);
    unsigned children = count_evidence(evaluation, node, names);
    if (children < BAD_NODE_CHILDREN) return;
    commands_add_node_change(
        evaluation->commands, node, BROOD__NODE_CHANGE__KIND__SET_ASIDE,
        g_strdup_printf("new children are temporarily not placed here, because %u children (%s%s) "
                        "recently failed on this node and now run on other nodes",
                        children, names->str, children > BAD_NODE_CHILDREN ? ", …" : ""));
}

void bad_nodes_evaluate(const struct state *state, uint64_t at_ms, GPtrArray *commands)
{
    struct evaluation evaluation = {.state = state, .at_ms = at_ms, .commands = commands};
    evaluation.failed = g_hash_table_new(g_str_hash, g_str_equal);
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (at.has_penalties) count_failures(&evaluation, at.node->name);
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        if (at.node->state != BROOD__NODE_STATE__NODE_READY) continue;
        evaluation.ready += 1;
        if (at.node->aside_reason != NULL) evaluation.aside += 1;
        else if (at.has_penalties)
            evaluation.bad += count_evidence(&evaluation, at.node, NULL) >= BAD_NODE_CHILDREN;
    }
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        evaluate(&evaluation, at.node);
    g_hash_table_unref(evaluation.failed);
}
