#include "raft_fsm/rollout/suspension.h"
#include "lib/base/shared_string.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/step_index.h"

bool change_interrupts(const struct change *change)
{
    const struct spec *target = revision_spec(change->to);
    if (target == NULL || change->from == NULL || spec_is_job(target)) return false;
    if (change_starts_first(change)) return false;
    if (canary_needs_promotion(change)) return false;
    if (change->update->max_parallel == 0) return true;
    if (target->rare->group_count > 0) return false;
    int32_t count = change->to->count;
    return count == change->from->count && (count == 1 || count == COUNT_SINGLE);
}

/* The child's step, if it has yet to begin in a rollout that is running; otherwise NULL. */
static const struct step *find_waiting_step(const struct state *state,
                                            const struct child_record *child)
{
    /* A restart may run beside a release that waits. */
    const struct step *step = state_step_in(state, LAYER_OPERATION, child->name);
    if (step == NULL || step->change->rollout->head->kind != ROLLOUT_KIND(RESTART))
        step = state_step_in(state, LAYER_RELEASE, child->name);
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
    /* Members may lose their quorum if they all stop. */
    if (child->rare->surge || child_is_member(child)) return false;
    if (!child_needs(child, search->dependency)) return false;
    /* In these cases, the dependency might not be able to start without the child. */
    if (child->ordered || child_needs(search->dependency, child)) return false;
    const struct step *step = find_waiting_step(search->state, child);
    if (step == NULL || step->change->rollout != search->rollout) return false;
    if (search->rollout->head->kind == ROLLOUT_KIND(RESTART)) return true;
    if (step->action != STEP_ACTION(UPDATE) || canary_postpones(search->state, step->change))
        return false;
    return spec_test_change(child->spec, revision_spec(step->change->to), spec_needs_restart);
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
    if (child->spec->rare->follows != NULL || !change_interrupts(step->change)) return;
    bool restarts = step->change->rollout->head->kind == ROLLOUT_KIND(RESTART);
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    struct search search = {state, step->change->rollout, child, names};
    dependents_find(state, child, DEPENDENTS_RUNNING, collect_dependent, &search);
    EACH_POINTER (const char, name, names) {
        struct child_record *next = child_copy(state_child(state, name));
        next->rare->suspended = true;
        child_plan_stop(state, next, restarts ? STOP_FOR(RESTART) : STOP_FOR(RELEASE),
                        REASON_SUSPENDED);
        child_store(state, next, "state");
    }
}

bool dependency_has_step(const struct state *state, const struct step *step, uint32_t classes)
{
    const struct child_record *child = state_child(state, step->name);
    for (char **name = child->spec->rare->stop_before; name != NULL && *name != NULL; name++) {
        const struct change *change =
            state_change_in(state, rollout_layer(step->change->rollout), *name);
        if (change == NULL || change->rollout != step->change->rollout) continue;
        if (!change_interrupts(change) || change->to->spec->rare->follows != NULL) continue;
        if (change_has_step(change, classes)) return true;
    }
    return false;
}

static bool awaits_step(const struct state *state, const struct child_record *child)
{
    const struct step *step = find_waiting_step(state, child);
    if (step == NULL || child->ordered || child->rare->surge) return false;
    /* A process that its step would only interrupt again is not started meanwhile. */
    bool is_next = step->action == STEP_ACTION(UPDATE) && change_interrupts(step->change);
    return dependency_has_step(state, step, is_next ? STEPS_IN_PROGRESS : STEPS_STARTING);
}

/* Whether the child is on its way to becoming ready, outside of a rollout, and has not failed. */
static bool is_coming_up(const struct state *state, const struct child_record *child)
{
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING || child->is_worker) return false;
    if (child->no_node_fits || child->spec->rare->follows != NULL) return false;
    if (state_step(state, child->name) != NULL) return false;
    return child->state == BROOD__CHILD_STATE__PENDING || child_is_stopping(child) ||
           (child->state == BROOD__CHILD_STATE__STARTING &&
            child->failure == BROOD__CHILD_STATUS__FAILURE__NONE);
}

/* Unlike `stop_before`, the `after` of a manifest has no cycles. Accepts NULL. */
static bool awaits_start(const struct state *state, const struct workload *workload)
{
    if (workload == NULL || workload->stopped) return false;
    EACH_REPEATED (const Brood__EntryRule__After, after, workload->wanted->rule, after) {
        g_autoptr(GPtrArray) children = workload_children(state, after->name);
        bool is_up = false, is_coming = false;
        EACH_POINTER (const struct child_record, child, children) {
            is_up |= child_is_up(child);
            is_coming |= is_coming_up(state, child);
        }
        if (is_coming && !is_up && !after->completed) return true;
    }
    return false;
}

void suspend_early_starts(struct state *state, const GPtrArray *names)
{
    EACH_POINTER (const char, name, names) {
        if (!awaits_start(state, state_workload(state, name))) continue;
        g_autoptr(GPtrArray) children = workload_children(state, name);
        EACH_POINTER (const struct child_record, child, children) {
            if (child->state != BROOD__CHILD_STATE__PENDING && !child->want_down) continue;
            if (child->ordered || child->is_worker || child->rare->suspended) continue;
            struct child_record *next = child_copy(child);
            next->rare->suspended = true;
            if (next->node == NULL) shared_string_set(&next->reason, REASON_SUSPENDED);
            child_store(state, next, "state");
        }
    }
}

void suspensions_review(struct state *state)
{
    g_autoptr(GPtrArray) children = children_collect(walk_suspended(state));
    const struct workload *last = NULL; /* replicas are adjacent, and wait for the same */
    bool last_waits = false;
    EACH_POINTER (const struct child_record, child, children) {
        const struct workload *workload = state_workload_of(state, child);
        if (workload != last) last_waits = awaits_start(state, workload);
        last = workload;
        if (last_waits || awaits_step(state, child)) continue;
        struct child_record *next = child_copy(child);
        next->rare->suspended = false;
        if (next->state == BROOD__CHILD_STATE__PENDING) shared_string_set(&next->reason, "");
        child_store(state, next, "state");
    }
}
