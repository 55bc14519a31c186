#include "raft_fsm/rollout/secret_rotation.h"
#include "lib/base/compare.h"
#include "lib/base/hash.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/step_index.h"

static bool is_restartable(const struct child_record *child)
{
    return !spec_is_job(child_assigned_spec(child)) && !spec_is_job(child->spec);
}

bool rotation_restarts_child(const struct state *state, const struct child_record *child)
{
    return child_has_old_secrets(state, child) && is_restartable(child);
}

/* A rollback only takes back what a release has given. A rollout that has no values of its own
 * leaves a child with those of another release. */
static bool lacks_values(const struct state *state, const struct change *change,
                         const struct child_record *child)
{
    uint64_t number = change->rollout->head->create_index;
    bool returns = rollout_is_rollback(change->rollout);
    bool decides =
        !change->unchanged && (returns || change->rollout->head->kind == ROLLOUT_KIND(APPLY));
    if (!decides && secrets_pending(state, number) == 0)
        number = child_secrets_rollout(state, child);
    enum secrets_match match = child_match_secrets(state, child, number);
    return returns ? match == SECRETS_OTHER : match != SECRETS_CURRENT;
}

bool change_restarts_child(const struct state *state, const struct change *change,
                           const struct child_record *child)
{
    return is_restartable(child) && lacks_values(state, change, child);
}

bool change_repeats_job(const struct state *state, const struct change *change,
                        const struct child_record *child)
{
    return change->repeats_job && child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
           child_ran_without_secrets(state, child, change->rollout->head->create_index);
}

/* ---------------------------------------------------------------- beginning */

/* Makes the change describe the workload as it is now. */
static void follow_workload(struct change *change, const struct workload *workload)
{
    change_set_update(change, workload->wanted->rule->update);
    revision_set(&change->to, workload->wanted);
    revision_set(&change->from, workload->wanted);
    change->only_rotates = true;
}

void rotation_add_workloads(const struct state *state, struct rollout *draft, GTree *workloads)
{
    if (g_tree_nnodes(workloads) == 0) return;
    g_autoptr(GHashTable) listed = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_IN (struct change, change, draft->changes, draft->change_count) {
        g_hash_table_add(listed, change->name);
        if (g_tree_lookup_node(workloads, change->name) != NULL) change->rotates = true;
    }
    /* A child that starts before the values are committed gets the earlier ones. */
    bool has_pending = secrets_pending(state, draft->head->create_index) != 0;
    EACH_TREE_KEY (char, name, workloads) {
        const struct workload *workload = state_workload(state, name);
        if (g_hash_table_contains(listed, name) || workload == NULL) continue;
        if (!has_pending && !workload_has_old_secrets(state, name)) continue;
        struct change waiting = {.name = name, .unchanged = true, .rotates = true};
        follow_workload(rollout_add_change(draft, &waiting), workload);
    }
}

void rotation_inherit(const struct state *state, struct rollout *draft, const struct rollout *older)
{
    if (draft->head->kind == ROLLOUT_KIND(REMOVE)) return;
    g_autoptr(GTree) workloads = g_tree_new_with_data(compare_keys, NULL);
    EACH_IN (const struct change, change, older->changes, older->change_count)
        if (change->rotates) g_tree_insert(workloads, change->name, NULL);
    rotation_add_workloads(state, draft, workloads);
}

static bool changes_any(const struct rollout *older, GTree *workloads)
{
    EACH_IN (const struct change, change, older->changes, older->change_count)
        if (g_tree_lookup_node(workloads, change->name) != NULL) return true;
    return false;
}

bool rotation_contends(const struct state *state, const struct rollout *older, GTree *workloads)
{
    uint64_t pending = secrets_pending(state, older->head->create_index);
    return pending != 0 && pending != secrets_pending(state, state->index) &&
           changes_any(older, workloads);
}

static bool is_rival(const struct rollout *older, GTree *workloads)
{
    /* The restart or reload of one workload may have paused because of the old value. */
    bool is_redundant = rollout_keeps_specs(older) && older->change_count == 1;
    return (is_redundant || rollout_only_rotates(older)) && changes_any(older, workloads);
}

/* The rollout that holds the workload may be waiting for children that the old value keeps down. */
static void restart_unready_children(struct state *state, const char *workload)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    g_autoptr(GPtrArray) children = workload_children(state, workload);
    EACH_POINTER (const struct child_record, child, children) {
        bool may_serve = child_serves(child) || child->state == BROOD__CHILD_STATE__UNKNOWN;
        if (!may_serve && rotation_restarts_child(state, child))
            g_ptr_array_add(names, g_strdup(child->name));
    }
    EACH_POINTER (const char, name, names)
        rollout_request_child(state, name, BROOD__CHILD_REQUEST__KIND__RESTART);
}

uint64_t rotation_begin(struct state *state, struct rollout *draft, GTree *workloads)
{
    rotation_add_workloads(state, draft, workloads);
    if (draft->change_count == 0) {
        rollout_unref(draft);
        return 0;
    }
    /* Two rotations of one workload would each try a wrong value on one of its replicas. */
    g_autoptr(GArray) rivals = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    EACH_ACTIVE_ROLLOUT (older, state)
        if (is_rival(older, workloads)) g_array_append_val(rivals, older->head->create_index);
    EACH_IN (const struct change, change, draft->changes, draft->change_count) {
        const struct change *holder = change->unchanged ? state_change(state, change->name) : NULL;
        if (holder != NULL && !is_rival(holder->rollout, workloads))
            restart_unready_children(state, change->name);
    }
    return rollout_begin_instead(state, draft, rivals, NULL);
}

/* ---------------------------------------------------------------- advancing */

/* Another active rollout that holds the workload or the child, and has to end first; or NULL. */
static const struct rollout *other_holder(const struct state *state, const struct change *change,
                                          const struct child_record *child)
{
    enum layer layer = rollout_layer(change->rollout);
    const struct change *holder = state_change_in(state, layer, change->name);
    if (holder != NULL && holder != change) return holder->rollout;
    const struct step *step = state_step_in(state, layer, child->name);
    if (step != NULL && step->change != change) return step->change->rollout;
    holder = change->unchanged ? state_change(state, change->name) : NULL;
    return holder != NULL && !canary_holds(state, holder) ? holder->rollout : NULL;
}

/* Why the change has to wait, for g_free; or NULL. */
static char *describe_wait(const struct state *state, const struct change *change)
{
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (!lacks_values(state, change, child)) continue;
        if (child_is_left_to_finish(child))
            return g_strdup_printf("waiting for the current run of '%s' to start", child->name);
        const struct rollout *holder = other_holder(state, change, child);
        if (holder != NULL && holder != change->rollout)
            return g_strdup_printf("'%s' gets its new secrets when rollout %s has ended",
                                   change->name, holder->head->id);
    }
    return NULL;
}

static bool can_restart_any(const struct state *state, const struct change *change)
{
    if (change->to == NULL) return false;
    bool found = false;
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (other_holder(state, change, child) != NULL) return false;
        /* A restart that had no effect, such as that of an excused worker, must not loop. */
        const struct step *step = state_step_in(state, rollout_layer(change->rollout), child->name);
        bool was_tried = step != NULL && step->action == STEP_ACTION(RESTART) &&
                         step->since_index == state->index &&
                         (step->state == STEP(DONE) || step->excused);
        if (!was_tried && change_restarts_child(state, change, child)) found = true;
    }
    return found;
}

/* Returns false if no child can be restarted. A rollout that `waits` for another one also restarts
 * the children of all workloads that it holds, because the other one may be waiting for those. */
static bool add_restarts(struct state *state, struct rollout *rollout, bool waits)
{
    g_autoptr(GPtrArray) changes = g_ptr_array_new();
    EACH_IN (struct change, change, rollout->changes, rollout->change_count) {
        bool is_due = change->rotates || (waits && !change->unchanged);
        if (is_due && can_restart_any(state, change)) g_ptr_array_add(changes, change);
    }
    if (changes->len == 0) return false;
    rollout_detach(state, rollout);
    EACH_POINTER (struct change, change, changes) {
        const struct workload *workload = state_workload(state, change->name);
        if (change->unchanged && workload != NULL) follow_workload(change, workload);
        change->unchanged = false;
    }
    rollout_attach(state, rollout);
    changes_add_restarts(state, changes);
    rollout->progress_index = state->index;
    rollout_defer_if_large(rollout);
    return true;
}

struct pacer_conclusion rotation_advance(struct state *state, struct rollout *rollout)
{
    g_autofree char *reason = NULL;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (change->rotates && reason == NULL) reason = describe_wait(state, change);
    bool has_steps = add_restarts(state, rollout, reason != NULL);
    if (has_steps) return (struct pacer_conclusion){.outcome = PACER_CONTINUES};
    if (reason == NULL) return (struct pacer_conclusion){.outcome = PACER_SUCCEEDED};
    uint64_t blocked_by = hash_string(HASH_INIT, reason) | 1;
    return (struct pacer_conclusion){
        .outcome = PACER_CONTINUES, .blocked_by = blocked_by, .reason = g_steal_pointer(&reason)};
}

bool rotation_has_failed(const struct state *state, const struct rollout *rollout)
{
    if (secrets_pending(state, rollout->head->create_index) != 0) return false;
    EACH_STEP (step, rollout, STEPS_FAILED) {
        if (step->change->only_rotates) continue;
        if (step->action != STEP_ACTION(RESTART) || rollout->head->release) return false;
    }
    return true;
}
