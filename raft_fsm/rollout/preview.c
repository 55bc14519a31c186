/* preview.c — the plan that a dry run shows for a rollback, a scale or a restart. */
#include "lib/base/message.h"
#include "lib/model/spec/spec_diff.h"
#include "lib/model/spec/spec_privilege.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/rollout/rollout.h"

/* The children are compared, because they may not have the workload's newest spec. */
static bool restarts_any(const struct state *state, const struct change *change)
{
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    message_autofree Brood__ChildSpec *to = spec_unpack(change->target);
    EACH_POINTER (const struct child_record, child, children) {
        if (child->desired != BROOD__DESIRED__DESIRED_RUNNING ||
            spec_equal(child->spec, change->target))
            continue;
        message_autofree Brood__ChildSpec *from = spec_unpack(child->spec);
        if (spec_needs_restart(from, to)) return true;
    }
    return false;
}

void change_preview(const struct state *state, const struct change *change,
                    Brood__Deployment__Kind kind, GPtrArray *plan)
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
    if (kind == DEPLOYMENT_KIND(RELOAD)) {
        MESSAGE_SET(step, reloads, true);
        return;
    }
    step->restarts = kind == DEPLOYMENT_KIND(RESTART) ||
                     (kind != DEPLOYMENT_KIND(SCALE) && restarts_any(state, change));
}

void deployment_preview(const struct state *state, const struct deployment *deployment,
                        bool reversed, GPtrArray *plan)
{
    Brood__Deployment__Kind kind = reversed ? DEPLOYMENT_KIND(ROLLBACK) : deployment->head->kind;
    EACH_IN (const struct change, change, deployment->changes, deployment->change_count) {
        if (change->unchanged || (reversed && change_is_irreversible(change))) continue;
        struct change shown = *change;
        g_autoptr(spec_scope) target = reversed ? change_turn_back(state, &shown) : NULL;
        if (reversed) shown.target = target;
        change_preview(state, &shown, kind, plan);
    }
}
