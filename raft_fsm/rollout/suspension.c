#include "raft_fsm/rollout/suspension.h"
#include "lib/base/message.h"
#include "lib/base/shared_string.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/step_index.h"

/* Whether no process of the workload serves at some point of the change. */
static bool interrupts_workload(const struct change *change)
{
    const struct spec *target = revision_spec(change->to);
    if (target == NULL || change->from == NULL || spec_is_job(target)) return false;
    if (change_starts_first(change)) return false;
    if (canary_needs_promotion(change)) return false;
    if (change->update->max_parallel == 0) return true;
    if (target->group_count > 0) return false;
    if (change->from->spec->service == NULL) return target->service == NULL;
    return change->to->count == 1 && change->from->count == 1;
}

/* The child's step, if it has yet to begin in a rollout that is running; otherwise NULL. */
static const struct step *find_waiting_step(const struct state *state,
                                            const struct child_record *child)
{
    const struct step *step = state_step(state, child->name);
    if (step == NULL || step->state != STEP(WAITING)) return NULL;
    return step->change->rollout->head->state == ROLLOUT(RUNNING) ? step : NULL;
}

struct search {
    const struct state *state;
    const struct rollout *rollout;
    const struct child_record *dependency;
    GPtrArray *names; /* of the children to suspend */
};

static bool must_suspend(const struct search *search, const struct child_record *child)
{
    if (!child_is_up(child) || child->is_worker || spec_is_job(child->spec)) return false;
    if (!child_needs(child, search->dependency)) return false;
    /* In these cases, the dependency might not be able to start without the child. */
    if (child->ordered || child_needs(search->dependency, child)) return false;
    const struct step *step = find_waiting_step(search->state, child);
    if (step == NULL || step->change->rollout != search->rollout) return false;
    if (step->action != STEP_ACTION(UPDATE) || !interrupts_workload(step->change)) return false;
    if (child->rare->n_joined > 0 || child->spec->group_count > step->change->to->spec->group_count)
        return false;
    if (canary_postpones(search->state, step->change)) return false;
    message_autofree Brood__ChildSpec *now = spec_unpack(child->spec);
    message_autofree Brood__ChildSpec *target = spec_unpack(revision_spec(step->change->to));
    return spec_needs_restart(now, target);
}

static bool collect_dependent(const struct child_record *child, void *data)
{
    struct search *search = data;
    if (must_suspend(search, child)) g_ptr_array_add(search->names, g_strdup(child->name));
    return search->names->len == LIMIT_COMMAND_CHILDREN;
}

void suspend_dependents(struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    if (child == NULL || child->assigned->stop_index != state_index(state)) return;
    if (child->reported_state != BROOD__CHILD_STATE__RUNNING || child->removing) return;
    /* A sidecar cannot be placed while its target is suspended. */
    if (child->spec->follows != NULL || !interrupts_workload(step->change)) return;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    struct search search = {state, step->change->rollout, child, names};
    dependents_find(state, child, DEPENDENTS_RUNNING, collect_dependent, &search);
    EACH_POINTER (const char, name, names) {
        struct child_record *next = child_copy(state_child(state, name));
        next->rare->suspended = true;
        child_plan_stop(state, next, STOP_FOR(RELEASE), REASON_SUSPENDED);
        child_store(state, next, "state");
    }
}

static bool stays_suspended(const struct state *state, const struct child_record *child)
{
    const struct step *step = find_waiting_step(state, child);
    if (step == NULL || child->ordered || child->spec->stop_before == NULL) return false;
    for (char **name = child->spec->stop_before; *name != NULL; name++) {
        const struct change *change = state_change(state, *name);
        if (change == NULL || change->rollout != step->change->rollout) continue;
        if (!interrupts_workload(change) || change->to->spec->follows != NULL) continue;
        if (change_has_step(change, STEPS_STARTING | STEPS_WATCHING)) return true;
    }
    return false;
}

void suspensions_review(struct state *state)
{
    g_autoptr(GPtrArray) children = children_collect(walk_suspended(state));
    EACH_POINTER (const struct child_record, child, children) {
        if (stays_suspended(state, child)) continue;
        struct child_record *next = child_copy(child);
        next->rare->suspended = false;
        if (next->state == BROOD__CHILD_STATE__PENDING) shared_string_set(&next->reason, "");
        child_store(state, next, "state");
    }
}
