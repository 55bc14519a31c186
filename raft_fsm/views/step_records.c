#include "raft_fsm/views/step_records.h"
#include "lib/base/message.h"

/* A rollback gives a failing worker its previous spec, but does not wait for it to serve. */
static bool has_restored_worker(const struct step *step)
{
    return rollout_is_rollback(step->change->rollout) && step->state == STEP(SKIPPED) &&
           step->excused && step->release != 0;
}

struct step_progress rollout_count_steps(const struct rollout *rollout)
{
    struct step_progress progress = {rollout->by_state[STEP(DONE)], rollout->step_count};
    if (!rollout_is_rollback(rollout)) return progress;
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count) {
        if (has_restored_worker(step)) progress.done += 1;
        else if (step->state == STEP(SKIPPED)) progress.total -= 1;
    }
    return progress;
}

static Brood__RolloutStep *describe_step(const struct state *state, const struct step *step)
{
    Brood__RolloutStep *shown = message_new(&brood__rollout_step__descriptor);
    shown->name = g_strdup(step->name);
    shown->service = g_strdup(step_service(step));
    const Brood__FailingChild *failure = step->state == STEP(FAILED) ? step_failure(step) : NULL;
    g_autofree char *name = step_subject(step);
    bool is_live = step->state == STEP(STARTING) && rollout_is_active(step->change->rollout);
    const struct child_record *child = is_live ? state_child(state, name) : NULL;
    if (child != NULL) shown->reason = child_condition(child);
    else shown->reason = g_strdup(failure != NULL ? failure->reason : "");
    MESSAGE_SET(shown, unplaced, child != NULL && child_is_unplaced(child));
    if (step->surge == SURGE_STARTING) shown->surge = g_steal_pointer(&name);
    MESSAGE_SET(shown, canary, canary_includes(step->change, step->name));
    bool is_temporary = key_name_is_temporary(step->name);
    MESSAGE_SET(shown, action, is_temporary ? STEP_ACTION(CREATE) : step->action);
    MESSAGE_SET(shown, state, has_restored_worker(step) ? STEP(DONE) : step->state);
    return shown;
}

GPtrArray *rollout_describe_steps(const struct state *state, const struct rollout *rollout)
{
    GPtrArray *steps = g_ptr_array_new_with_free_func(message_free);
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count)
        g_ptr_array_add(steps, describe_step(state, step));
    return steps;
}
