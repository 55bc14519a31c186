#include "raft_fsm/store/step_records.h"
#include "lib/base/message.h"
#include "raft_fsm/store/deployments_internal.h"

/* Sets `reason`, `unplaced` and `surge`. */
static void explain_step(const struct state *state, const struct step *step,
                         Brood__DeploymentStep *shown)
{
    const Brood__FailingChild *failure = step->state == STEP(FAILED) ? step_failure(step) : NULL;
    g_autofree char *name = step_subject(step);
    bool is_live = step->state == STEP(STARTING) && deployment_is_active(step->change->deployment);
    const struct child_record *child = is_live ? state_child(state, name) : NULL;
    shown->reason =
        child != NULL ? child_condition(child) : g_strdup(failure != NULL ? failure->reason : "");
    MESSAGE_SET(shown, unplaced, child != NULL && child_is_unplaced(child));
    if (step->surge == SURGE_STARTING) shown->surge = g_steal_pointer(&name);
}

static Brood__DeploymentStep *describe_step(const struct state *state, const struct step *step)
{
    bool undoes = step->change->forward_steps != NULL;
    Brood__DeploymentStep *shown = message_new(&brood__deployment_step__descriptor);
    shown->name = g_strdup(step->name);
    shown->service = g_strdup(step_service(step));
    explain_step(state, step, shown);
    MESSAGE_SET(shown, undo, undoes);
    MESSAGE_SET(shown, canary, !undoes && trial_is_canary(step->change, step->name));
    MESSAGE_SET(shown, action, step->action);
    MESSAGE_SET(shown, state, step->state);
    if (step->generation != 0) MESSAGE_SET(shown, revision, step->generation);
    return shown;
}

static Brood__DeploymentStep *final_record(const struct state *state, const struct step *step)
{
    Brood__DeploymentStep *record = describe_step(state, step);
    record->unplaced = false;
    if (step->state == STEP(WAITING)) record->state = STEP(SKIPPED);
    else if (step_is_open(step))
        string_set(&record->reason, "it had not passed when the rollback began");
    return record;
}

void deployment_record_forward_steps(const struct state *state, struct deployment *deployment)
{
    deployment->forward_end_index = state->revision;
    EACH_IN (struct change, change, deployment->changes, deployment->change_count) {
        if (change->forward_steps != NULL) continue;
        GPtrArray *records = g_ptr_array_new_full((guint)change->step_count, message_free);
        for (size_t i = 0; i < change->step_count; i++)
            g_ptr_array_add(records, final_record(state, change_step(change, i)));
        change->forward_steps = records;
    }
}

GPtrArray *deployment_describe_steps(const struct state *state, const struct deployment *deployment)
{
    GPtrArray *steps = g_ptr_array_new_with_free_func(message_free);
    EACH_IN (const struct change, change, deployment->changes, deployment->change_count) {
        if (change->forward_steps == NULL) continue;
        EACH_POINTER (const Brood__DeploymentStep, record, change->forward_steps)
            g_ptr_array_add(steps, message_copy(&record->base));
    }
    EACH_IN (const struct step, step, deployment->steps, deployment->step_count) {
        /* A reversal keeps a skipped step for each child that it leaves alone. */
        if (step->change->forward_steps != NULL && step->state == STEP(SKIPPED)) continue;
        g_ptr_array_add(steps, describe_step(state, step));
    }
    return steps;
}
