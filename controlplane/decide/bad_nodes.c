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

/* The evidence against one node. */
struct evidence {
    const struct evaluation *evaluation;
    const char *node;
    unsigned children;
    const char *supervisor; /* of the first of them */
    bool is_shared;         /* their supervisors differ */
    GString *names;         /* of some of them; NULL: they are only counted */
};

static void count_failure(const char *name, uint32_t points, uint64_t since_ms, void *data)
{
    struct evaluation *evaluation = data;
    (void)since_ms;
    if (points < BAD_NODE_POINTS) return;
    size_t nodes = GPOINTER_TO_SIZE(g_hash_table_lookup(evaluation->failed, name));
    g_hash_table_insert(evaluation->failed, (void *)name, GSIZE_TO_POINTER(nodes + 1));
}

/* Counts a child that failed only here, and has since run elsewhere without a crash. A failure on
 * several nodes points to the child or to a shared dependency instead. */
static void weigh(const char *name, uint32_t points, uint64_t since_ms, void *data)
{
    struct evidence *evidence = data;
    const struct child_record *child = state_child(evidence->evaluation->state, name);
    bool runs_elsewhere = child != NULL && child->node != NULL &&
                          strcmp(child->node, evidence->node) != 0 &&
                          child->state == BROOD__CHILD_STATE__RUNNING && child->incarnation == 1;
    if (!runs_elsewhere || points < BAD_NODE_POINTS || since_ms < BAD_NODE_PROOF_MS ||
        GPOINTER_TO_SIZE(g_hash_table_lookup(evidence->evaluation->failed, name)) > 1) {
        return;
    }
    if (evidence->names != NULL && evidence->children < BAD_NODE_CHILDREN)
        g_string_append_printf(evidence->names, "%s'%s'", evidence->children > 0 ? ", " : "", name);
    evidence->children += 1;
    if (evidence->supervisor == NULL) evidence->supervisor = child->spec->supervisor;
    else if (strcmp(evidence->supervisor, child->spec->supervisor) != 0) evidence->is_shared = true;
}

static bool has_all_children(const struct state *state, const char *supervisor)
{
    struct supervisor_counts counts = state_supervisor_counts(state, supervisor);
    size_t children = 0;
    for (size_t i = 0; i < G_N_ELEMENTS(counts.by_state); i++)
        children += counts.by_state[i];
    return children == state_child_count(state);
}

/* Evidence from a single supervisor does not count; otherwise one team could make a node
 * unavailable to all others. */
static unsigned count_evidence(const struct evaluation *evaluation, const struct node_record *node,
                               GString *names)
{
    struct evidence evidence = {.evaluation = evaluation, .node = node->name, .names = names};
    state_each_penalty(evaluation->state, node->name, evaluation->at_ms, weigh, &evidence);
    if (evidence.children == 0) return 0;
    bool counts = evidence.is_shared || has_all_children(evaluation->state, evidence.supervisor);
    return counts ? evidence.children : 0;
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
        if (at.has_penalties)
            state_each_penalty(state, at.node->name, at_ms, count_failure, &evaluation);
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
