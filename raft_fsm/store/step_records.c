#include "raft_fsm/store/step_records.h"
#include "lib/base/message.h"
#include "raft_fsm/store/rollouts_internal.h"

/* Sets `reason`, `unplaced` and `surge`. */
static void explain_step(const struct state *state, const struct step *step,
                         Brood__RolloutStep *shown)
{
    const Brood__FailingChild *failure = step->state == STEP(FAILED) ? step_failure(step) : NULL;
    g_autofree char *name = step_subject(step);
    bool is_live = step->state == STEP(STARTING) && rollout_is_active(step->change->rollout);
    const struct child_record *child = is_live ? state_child(state, name) : NULL;
    if (child != NULL) shown->reason = child_condition(child);
    else shown->reason = g_strdup(failure != NULL ? failure->reason : "");
    MESSAGE_SET(shown, unplaced, child != NULL && child_is_unplaced(child));
    if (step->surge == SURGE_STARTING) shown->surge = g_steal_pointer(&name);
}

/* A reversal gives a failing worker its previous revision, but does not wait for it to serve. */
static bool has_restored_worker(const struct step *step)
{
    return step->change->forward_steps != NULL && step->state == STEP(SKIPPED) && step->excused &&
           step->revision != 0;
}

bool rollout_was_reversed(const struct rollout *rollout)
{
    return rollout->change_count > 0 && rollout->changes[0].forward_steps != NULL;
}

struct step_progress rollout_count_steps(const struct rollout *rollout)
{
    struct step_progress progress = {rollout->by_state[STEP(DONE)], rollout->step_count};
    if (!rollout_is_rollback(rollout) && !rollout_was_reversed(rollout)) return progress;
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count) {
        if (has_restored_worker(step)) progress.done += 1;
        else if (step->state == STEP(SKIPPED)) progress.total -= 1;
    }
    return progress;
}

static Brood__RolloutStep *describe_step(const struct state *state, const struct step *step)
{
    bool undoes = step->change->forward_steps != NULL;
    Brood__RolloutStep *shown = message_new(&brood__rollout_step__descriptor);
    shown->name = g_strdup(step->name);
    shown->service = g_strdup(step_service(step));
    explain_step(state, step, shown);
    MESSAGE_SET(shown, undo, undoes);
    MESSAGE_SET(shown, canary, !undoes && canary_includes(step->change, step->name));
    MESSAGE_SET(shown, action, step->action);
    MESSAGE_SET(shown, state, has_restored_worker(step) ? STEP(DONE) : step->state);
    if (step->revision != 0) MESSAGE_SET(shown, revision, step->revision);
    return shown;
}

static Brood__RolloutStep *final_record(const struct state *state, const struct step *step)
{
    Brood__RolloutStep *record = describe_step(state, step);
    record->unplaced = false;
    if (step->state == STEP(WAITING)) record->state = STEP(SKIPPED);
    else if (step_is_open(step))
        string_set(&record->reason, "it had not passed when the rollback began");
    return record;
}

void rollout_record_forward_steps(const struct state *state, struct rollout *rollout)
{
    rollout->forward_end_index = state->index;
    EACH_IN (struct change, change, rollout->changes, rollout->change_count) {
        if (change->forward_steps != NULL) continue;
        GPtrArray *records = g_ptr_array_new_full((guint)change->step_count, message_free);
        for (size_t i = 0; i < change->step_count; i++)
            g_ptr_array_add(records, final_record(state, change_step(change, i)));
        change->forward_steps = records;
    }
}

GPtrArray *rollout_describe_steps(const struct state *state, const struct rollout *rollout)
{
    GPtrArray *steps = g_ptr_array_new_with_free_func(message_free);
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->forward_steps == NULL) continue;
        EACH_POINTER (const Brood__RolloutStep, record, change->forward_steps)
            g_ptr_array_add(steps, message_copy(&record->base));
    }
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count) {
        /* A reversal keeps a skipped step for each child that it leaves alone. */
        bool is_skipped = step->state == STEP(SKIPPED) && !has_restored_worker(step);
        if (step->change->forward_steps != NULL && is_skipped) continue;
        g_ptr_array_add(steps, describe_step(state, step));
    }
    return steps;
}
