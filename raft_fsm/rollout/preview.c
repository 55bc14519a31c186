/* preview.c — the plan that a dry run shows for a rollback, a scale or a restart. */
#include "lib/base/message.h"
#include "lib/model/spec/spec_diff.h"
#include "lib/model/spec/spec_privilege.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/runs.h"

/* The children are compared, because they may not have the workload's newest spec. */
static bool restarts_any(const struct state *state, const struct change *change)
{
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (change_restarts_child(state, change, child)) return true;
        if (change->only_secrets || child->desired != BROOD__DESIRED__DESIRED_RUNNING ||
            spec_equal(child->spec, revision_spec(change->to)))
            continue;
        /* A scheduled job gets the spec with its next run. */
        if (change->to->spec->scheduled && (child->node == NULL || child_is_left_to_finish(child)))
            continue;
        if (spec_test_change(child->spec, change->to->spec, spec_needs_restart)) return true;
    }
    return false;
}

/* Whether this count leaves out a child that has a state or saved files. */
static bool removes_data(const struct state *state, const struct workload *workload, int32_t count)
{
    if (count == workload->wanted->count) return false;
    bool renames = count_renames_children(workload->wanted->count, count);
    g_autoptr(GPtrArray) children = workload_children(state, workload->name);
    EACH_POINTER (const struct child_record, child, children) {
        bool has_data = stored_state_has_data(child->stored) || child->files != NULL;
        if (has_data && (renames || replica_index(workload->name, child->name) >= count))
            return true;
    }
    return false;
}

/* Whether replicas that an earlier count has left out have data. */
static bool has_idle_data(const struct state *state, const struct workload *workload)
{
    const struct key_table *table = removed_table_for(
        state, workload->name, workload->wanted->spec->application, workload->wanted->count);
    return table != NULL && removed_table_has_data(table);
}

void plan_step_add_data(const struct state *state, Brood__PlanStep *step, const char *application,
                        int32_t count)
{
    const struct workload *now = state_workload(state, step->name);
    if (now == NULL) {
        const struct key_table *table = removed_table_for(state, step->name, application, count);
        if (table == NULL || name_set_count(table->keys) == 0) return;
        step->data = g_strdup("restored");
        if (count == COUNT_ON_DEMAND)
            MESSAGE_SET(step, keys, (uint32_t)name_set_count(table->keys));
    } else if (now->wanted->count == COUNT_ON_DEMAND) {
        struct key_totals totals = state_key_totals(state, step->name);
        MESSAGE_SET(step, keys, totals.awake + totals.asleep);
        if (application != NULL || step->keys == 0) return;
        step->data = g_strdup("kept");
        uint64_t kept_ms = removed_table_kept_ms(state, state_key_table(state, step->name));
        if (kept_ms != 0) MESSAGE_SET(step, kept_ms, (int64_t)kept_ms);
    } else if (removes_data(state, now, count) ||
               (application == NULL && has_idle_data(state, now))) {
        step->data = g_strdup("kept");
    }
}

void change_preview(const struct state *state, const struct change *change,
                    Brood__Rollout__Kind kind, GPtrArray *plan)
{
    const struct workload *now = state_workload(state, change->name);
    bool exists = now != NULL;
    if (!exists && change->to == NULL) return;
    const char *action = exists ? "update" : "create";
    Brood__PlanStep *step = plan_step_new(change->name, change->to != NULL ? action : "delete");
    g_ptr_array_add(plan, step);
    const struct spec *spec = change->to != NULL ? revision_spec(change->to) : now->wanted->spec;
    MESSAGE_SET(step, service, spec->service != NULL);
    if (exists && now->wanted->count >= 0)
        MESSAGE_SET(step, previous_count, (uint32_t)now->wanted->count);
    plan_step_add_data(state, step, change->to != NULL ? spec->application : NULL,
                       change->to != NULL ? change->to->count : 0);
    if (change->to == NULL) return;
    if (step->service && revision_count(change->to) >= 0)
        MESSAGE_SET(step, count, (uint32_t)revision_count(change->to));
    message_autofree Brood__ChildSpec *target = spec_unpack(revision_spec(change->to));
    step->privileged_field = g_strdup(spec_privileged_field(target));
    if (exists)
        plan_step_set_specs(step, now->wanted->spec, revision_spec(change->to),
                            now->wanted->count == COUNT_ON_DEMAND);
    bool may_have_states = spec->channel || spec->has_state;
    if (kind == ROLLOUT_KIND(ROLLBACK) && !exists && may_have_states && step->data == NULL)
        MESSAGE_APPEND(step, warnings, g_strdup("no stored state is kept for it"));
    if (kind == ROLLOUT_KIND(RELOAD)) {
        MESSAGE_SET(step, reloads, true);
        return;
    }
    step->restarts = kind == ROLLOUT_KIND(RESTART) ||
                     (kind != ROLLOUT_KIND(SCALE) && restarts_any(state, change));
}

bool change_alters_policy(const struct state *state, const struct change *change)
{
    const struct workload *now = state_workload(state, change->name);
    return change->to != NULL && now != NULL && !revision_has_policy_of(now->wanted, change->to);
}

void rollout_preview(const struct state *state, const struct rollout *rollout, GPtrArray *plan)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        bool alters_policy = change_alters_policy(state, change);
        bool is_shown = alters_policy && !change_is_irreversible(change);
        if (change->unchanged && !is_shown) continue;
        change_preview(state, change, rollout->head->kind, plan);
        if (!alters_policy) continue;
        Brood__PlanStep *step = plan->pdata[plan->len - 1];
        MESSAGE_APPEND(step, changes, g_strdup("update"));
    }
}
