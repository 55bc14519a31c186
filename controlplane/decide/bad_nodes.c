#include "controlplane/decide/bad_nodes.h"
#include "controlplane/decide/commands.h"
#include "lib/base/message.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/penalties.h"
#include <string.h>

struct evaluation {
    const struct state *state;
    uint64_t at_ms;
    size_t ready, bad;  /* ready nodes, and those of them on which children fail */
    GHashTable *failed; /* children that failed recently → on how many nodes */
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

static bool has_all_children(const struct state *state, const char *application)
{
    return state_supervisor_counts(state, application).specs == state_child_count(state);
}

/* Evidence from a single application does not count; otherwise one team could make a node
 * unavailable to all others. */
static unsigned count_evidence(const struct evaluation *evaluation, const struct node_record *node)
{
    const struct state *state = evaluation->state;
    unsigned children = 0;
    const char *application = NULL; /* of the first of them */
    bool is_shared = false;         /* their applications differ */
    for (struct penalty_cursor at = {0};
         state_next_penalty(state, node->name, evaluation->at_ms, &at);) {
        const struct child_record *child = state_child(state, at.child);
        if (child == NULL || !is_evidence(evaluation, node->name, child, &at)) continue;
        children += 1;
        if (application == NULL) application = child->spec->application;
        else if (strcmp(application, child->spec->application) != 0) is_shared = true;
    }
    return children > 0 && (is_shared || has_all_children(state, application)) ? children : 0;
}

static bool fails_children(const struct evaluation *evaluation, const struct node_cursor *at)
{
    if (!at->has_penalties) return false;
    if (at->node->condition != MACHINE(CHILDREN_FAIL))
        return count_evidence(evaluation, at->node) >= BAD_NODE_CHILDREN;
    return state_node_penalty(evaluation->state, at->node->name, NULL, evaluation->at_ms) >=
           GOOD_NODE_POINTS;
}

static Brood__Machine__Condition infer_condition(const struct evaluation *evaluation,
                                                 const struct node_cursor *at)
{
    if (node_is_flapping(at->node, evaluation->at_ms)) return MACHINE(UNRELIABLE);
    bool is_exception = 2 * evaluation->bad <= evaluation->ready;
    return is_exception && fails_children(evaluation, at) ? MACHINE(CHILDREN_FAIL) : MACHINE(NONE);
}

void bad_nodes_evaluate(const struct state *state, const struct leases *leases, uint64_t at_ms,
                        GPtrArray *commands)
{
    g_autoptr(GHashTable) failed = g_hash_table_new(g_str_hash, g_str_equal);
    struct evaluation evaluation = {.state = state, .at_ms = at_ms, .failed = failed};
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        evaluation.ready += at.node->state == BROOD__NODE_STATE__NODE_READY;
        if (at.has_penalties) count_failures(&evaluation, at.node->name);
    }
    for (struct node_cursor at = {0}; g_hash_table_size(failed) > 0 && state_next_node(state, &at);)
        if (at.node->state == BROOD__NODE_STATE__NODE_READY)
            evaluation.bad += fails_children(&evaluation, &at);
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        if (at.node->state != BROOD__NODE_STATE__NODE_READY) continue;
        Brood__Machine__Condition condition = leases_condition(leases, at.node);
        if (condition == MACHINE(NONE)) condition = infer_condition(&evaluation, &at);
        if (condition == at.node->condition) continue;
        Brood__NodeChange *change = commands_add_node_change(
            commands, at.node, BROOD__NODE_CHANGE__KIND__SET_CONDITION, NULL);
        MESSAGE_SET(change, node_condition, condition);
    }
}

bool bad_node_may_fail_over(const struct state *state, const struct node_record *node)
{
    if (!machine_is_broken(node->condition)) return false;
    int balance = 0;
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (!node_is_gone(at.node)) balance += machine_is_broken(at.node->condition) ? -1 : 1;
    if (balance < 0) return false; /* the others may share the fault, and not have written yet */
    EACH_CHILD (child, walk_assigned(state, node->name, 0))
        if (!child_is_held(state, child) && child_fits_healthy_node(state, child)) return true;
    return false;
}
