#include "raft_fsm/rollout/per_node.h"
#include "lib/base/message.h"
#include "raft_fsm/child/budget.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/workloads_internal.h"

static void create_replica(struct state *state, const struct workload *service, const char *node,
                           const struct revision *revision)
{
    const struct spec *spec = revision->spec;
    g_autofree char *name = replica_name_on_node(service->name, node);
    struct child_origin origin = {.pinned_node = node, .stopped = service->stopped};
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    if (per_node_wants(state, message, state_node(state, node)) &&
        check_child_capacity(state, name, spec, &(struct fault){0}))
        child_create(state, name, revision, &origin);
}

/* A running rollout creates replicas in its own order, and removes those that a new constraint
 * excludes. But a node does not wait for a promotion or a paused rollout: it gets the previous
 * revision meanwhile. A replica whose node is gone or drained does not wait either. */
static void review_during_rollout(struct state *state, const struct workload *service,
                                  const char *node_name, const struct child_record *replica)
{
    const struct node_record *node = state_node(state, node_name);
    struct change *change = change_edit(state, state_change(state, service->name));
    const Brood__Rollout *head = change->rollout->head;
    bool has_previous = change->from != NULL && change->from->spec->service != NULL &&
                        !rollout_is_rollback(change->rollout);
    bool keeps = node_keeps_replica(state, service->name, node);
    state->rollouts->acting = head->create_index;
    if (replica != NULL && !keeps) {
        child_remove(state, replica);
    } else if (replica == NULL && keeps && canary_holds(state, change) && has_previous) {
        create_replica(state, service, node_name, change->from);
        g_autofree char *name = replica_name_on_node(service->name, node_name);
        if (head->awaits_promotion && canary_includes(change, name)) /* it is a canary again */
            rollout_enter(state, change->rollout, ROLLOUT(RUNNING), "");
    }
    state->rollouts->acting = 0;
}

/* Adds the service's change to `amended` if its steps have to follow the node. */
static void review(struct state *state, const struct workload *service, const char *node_name,
                   GPtrArray *amended)
{
    const struct node_record *node = state_node(state, node_name);
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    g_autofree char *name = replica_name_on_node(service->name, node_name);
    const struct child_record *child = state_child(state, name);
    bool exists = child != NULL && !child->removing;
    if (exists && g_strcmp0(child->rare->pinned_node, node_name) != 0) return; /* it is taken */
    const struct change *change = state_change(state, service->name);
    const struct step *step = state_step(state, name);
    bool is_planned = step != NULL && step->change == change && step->action != STEP_ACTION(DELETE);
    if (per_node_wants(state, spec, node) ? exists : !exists && !is_planned) return;
    if (step != NULL && !g_str_equal(step->change->name, service->name))
        return; /* another rollout creates it */
    if (change != NULL) {
        review_during_rollout(state, service, node_name, exists ? child : NULL);
        g_ptr_array_add(amended, change_edit(state, state_change(state, service->name)));
    } else if (exists) {
        if (!child_serves(child) || budget_check_member(state, child, &(struct fault){0}))
            child_remove(state, child);
    } else {
        create_replica(state, service, node_name, canary_proven(state, service, name));
    }
}

static int compare_changes(const void *a, const void *b)
{
    const struct change *left = *(struct change *const *)a;
    const struct change *right = *(struct change *const *)b;
    if (left->rollout == right->rollout) return (left > right) - (left < right);
    return left->rollout->head->create_index < right->rollout->head->create_index ? -1 : 1;
}

/* The steps of a rollout are in one array, so all of its services are handled together. */
static void amend_rollouts(struct state *state, GPtrArray *amended, const char *node)
{
    g_ptr_array_sort(amended, compare_changes);
    g_autoptr(GPtrArray) batch = g_ptr_array_new();
    for (guint i = 0; i < amended->len; i++) {
        struct change *change = amended->pdata[i];
        g_ptr_array_add(batch, change);
        if (i + 1 < amended->len) {
            const struct change *next = amended->pdata[i + 1];
            if (next->rollout == change->rollout) continue;
        }
        state->rollouts->acting = change->rollout->head->create_index;
        changes_follow_node(state, batch, node);
        state->rollouts->acting = 0;
        g_ptr_array_set_size(batch, 0);
    }
}

/* Storing a replica may record that its service ran well, which replaces the service's record. */
void per_node_review(struct state *state, const char *node)
{
    g_autoptr(GPtrArray) amended = g_ptr_array_new();
    for (const char *after = NULL;;) {
        struct record_walk walk = workload_set_walk(state->workloads->per_node, after);
        const struct workload *service = walk.next(&walk);
        if (service == NULL) break;
        review(state, service, node, amended);
        g_autofree char *name = replica_name_on_node(service->name, node);
        const struct child_record *replica = state_child(state, name);
        if (replica != NULL && child_is_member(replica)) drain_review_member(state, replica);
        after = service->name;
    }
    amend_rollouts(state, amended, node);
}
