/* preview.c — the plan that a dry run shows for a rollback, a scale or a restart. */
#include "lib/base/message.h"
#include "lib/model/spec/spec_diff.h"
#include "lib/model/spec/spec_privilege.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/rollout/rollback.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/secret_rotation.h"
#include "raft_fsm/rollout/service_changes.h"
#include "raft_fsm/store/runs.h"
#include <string.h>

/* The children are compared, because they may not have the workload's newest spec. */
static bool restarts_any(const struct state *state, const struct change *change)
{
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    message_autofree Brood__ChildSpec *to = spec_unpack(change->target);
    EACH_POINTER (const struct child_record, child, children) {
        if (child->desired != BROOD__DESIRED__DESIRED_RUNNING ||
            spec_equal(child->spec, change->target))
            continue;
        /* A scheduled job gets the spec with its next run. */
        if (change->target->scheduled && (child->node == NULL || child_is_left_to_finish(child)))
            continue;
        message_autofree Brood__ChildSpec *from = spec_unpack(child->spec);
        if (spec_needs_restart(from, to)) return true;
    }
    return false;
}

/* Warns of what a rollback cannot restore. `present` is NULL if the workload does not exist. */
static void warn_of_rollback(const struct state *state, const struct change *change,
                             const struct spec *present, Brood__PlanStep *step)
{
    const struct spec *target = change->target;
    if (present == NULL) {
        bool may_have_states = target->channel || target->has_state;
        if (may_have_states && !removal_has_states(state, change->name, change->restores))
            MESSAGE_APPEND(step, warnings, g_strdup("no stored state is kept for it"));
        return;
    }
    /* Only a workload that becomes its own application takes its values along. */
    bool joins_supervisor = strcmp(target->supervisor, present->supervisor) != 0 &&
                            strcmp(target->supervisor, "default") != 0;
    if (joins_supervisor && target->secrets != NULL)
        MESSAGE_APPEND(step, warnings,
                       g_strdup_printf("it will use the secrets of '%s', which may be older",
                                       target->supervisor));
}

void change_preview(const struct state *state, const struct change *change,
                    Brood__Rollout__Kind kind, GPtrArray *plan)
{
    struct workload now;
    bool exists = state_workload(state, change->name, &now);
    if (!exists && change->target == NULL) return;
    const char *action = exists ? "update" : "create";
    Brood__PlanStep *step = plan_step_new(change->name, change->target != NULL ? action : "delete");
    g_ptr_array_add(plan, step);
    const struct spec *spec = change->target != NULL ? change->target : now.newest.spec;
    MESSAGE_SET(step, service, spec->service != NULL);
    if (now.service != NULL && now.count >= 0)
        MESSAGE_SET(step, previous_count, (uint32_t)now.count);
    if (change->target == NULL) return;
    if (step->service && change->count >= 0) MESSAGE_SET(step, count, (uint32_t)change->count);
    if (change->returns_to != 0) MESSAGE_SET(step, returns_to, change->returns_to);
    message_autofree Brood__ChildSpec *target = spec_unpack(change->target);
    step->privileged_field = g_strdup(spec_privileged_field(target));
    if (exists) plan_step_set_specs(step, now.newest.spec, change->target);
    if (kind == ROLLOUT_KIND(ROLLBACK))
        warn_of_rollback(state, change, exists ? now.newest.spec : NULL, step);
    if (kind == ROLLOUT_KIND(RELOAD)) {
        MESSAGE_SET(step, reloads, true);
        return;
    }
    step->restarts = kind == ROLLOUT_KIND(RESTART) ||
                     (kind != ROLLOUT_KIND(SCALE) && restarts_any(state, change));
}

bool change_alters_policy(const struct state *state, const struct change *change)
{
    const Brood__EntryRule *rule = change->rule;
    struct workload now;
    if (change->target == NULL || !state_workload(state, change->name, &now)) return false;
    if (now.keep_count != (rule != NULL && rule->keep_count)) return true;
    return !workload_has_policy(&now, rule != NULL ? rule->update : NULL,
                                rule != NULL && rule->start_first);
}

/* A rollback keeps the new values of secrets, so it still restarts the children that lack them. */
static void preview_rotation(const struct state *state, const struct change *change,
                             GPtrArray *plan)
{
    bool restarts = false;
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children)
        if (rotation_restarts_child(state, child)) restarts = true;
    if (!restarts) return;
    Brood__PlanStep *step = plan->len > 0 ? plan->pdata[plan->len - 1] : NULL;
    if (step != NULL && strcmp(step->name, change->name) == 0) {
        step->restarts = change->before != NULL;
        return;
    }
    /* The change does not hold the workload, whose spec and count may be newer. */
    struct workload now;
    if (!state_workload(state, change->name, &now)) return;
    struct change restart = {.name = change->name, .target = now.newest.spec, .count = now.count};
    change_preview(state, &restart, ROLLOUT_KIND(RESTART), plan);
}

static void preview_spec(const struct state *state, const struct rollout *rollout,
                         const struct change *change, bool reversed, GPtrArray *plan)
{
    Brood__Rollout__Kind kind = reversed ? ROLLOUT_KIND(ROLLBACK) : rollout->head->kind;
    if (change->only_rotates) return;
    bool alters_policy =
        !reversed && !rollout->head->rolling_back && change_alters_policy(state, change);
    if (change->unchanged && !alters_policy) return;
    if ((reversed || rollout->head->rolling_back) && change_is_irreversible(change)) return;
    struct change shown = *change;
    g_autoptr(spec_scope) target = reversed ? change_turn_back(&shown) : NULL;
    if (reversed) shown.target = target;
    change_preview(state, &shown, kind, plan);
    if (!alters_policy) return;
    Brood__PlanStep *step = plan->pdata[plan->len - 1];
    MESSAGE_APPEND(step, changes, g_strdup("update"));
}

void rollout_preview(const struct state *state, const struct rollout *rollout, bool reversed,
                     GPtrArray *plan)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        preview_spec(state, rollout, change, reversed, plan);
        if (reversed && change->rotates) preview_rotation(state, change, plan);
    }
}
