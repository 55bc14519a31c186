/* rollouts.c — an operator's requests for a rollout: pause, resume, promote, abort,
 * roll back. */
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/rollback_request.h"
#include "raft_fsm/rollout/release_downloads.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/step_index.h"

#define REQUEST(kind) BROOD__ROLLOUT_REQUEST__KIND__##kind

bool check_pace(const Brood__Pace *pace, struct fault *fault)
{
    if (pace != NULL && pace->max_parallel > LIMIT_MANIFEST_CHILDREN)
        return fault_set(fault, FAULT_INVALID, "/pace/max_parallel", "must be between 0 and %d",
                         LIMIT_MANIFEST_CHILDREN);
    if (pace != NULL && (pace->stable_ms < 0 || pace->stable_ms > LIMIT_DEADLINE_MS))
        return fault_set(fault, FAULT_INVALID, "/pace/stable_ms", "must be between 0 and %d",
                         LIMIT_DEADLINE_MS);
    return true;
}

/* Requesting the current state changes nothing, and is no error. */
static bool has_no_effect(const Brood__Rollout *head, const Brood__RolloutRequest *command)
{
    switch (command->kind) {
    case REQUEST(PAUSE): return head->state == ROLLOUT(PAUSED);
    case REQUEST(RESUME): return head->state == ROLLOUT(RUNNING);
    case REQUEST(PROMOTE): return head->promoted;
    case REQUEST(ABORT): return head->state == ROLLOUT(ABORTED);
    default: return false;
    }
}

/* Fills in `*rollback` and the plan of the result. */
static bool check_rollback(const struct state *state, const Brood__RolloutRequest *command,
                           struct apply_result *result, struct rollback *rollback)
{
    struct fault *fault = &result->fault;
    if (!check_pace(command->pace, fault)) return false;
    if (!author_check(command->by, fault)) return false;
    if (!rollback_plan(state, command, rollback, fault)) return false;
    result->plan_id = rollback_plan_id(state, command, rollback);
    if (command->has_if_plan && command->if_plan != result->plan_id)
        return fault_set(fault, FAULT_PRECONDITION, "/if_plan",
                         "the plan has changed since it was shown; review the rollback again");
    result->targets = g_ptr_array_ref(rollback->targets);
    result->plan = g_ptr_array_new_with_free_func(message_free);
    if (rollback->draft != NULL) {
        rollout_preview(state, rollback->draft, result->plan);
        EACH_POINTER (Brood__PlanStep, step, result->plan)
            if (command->discard_state) string_set(&step->data, "discarded");
        result->changed = true;
        return true;
    }
    const struct rollout *existing = rollback->existing;
    result->rollout = existing->head->create_index;
    if (!rollout_is_active(existing)) return true;
    rollout_preview(state, existing, result->plan);
    result->changed =
        existing->head->state == ROLLOUT(PAUSED) || command->pace != NULL || command->discard_state;
    return true;
}

bool check_rollout_request(const struct state *state, const Brood__RolloutRequest *command,
                           struct apply_result *result)
{
    if (command->kind == REQUEST(ROLLBACK)) {
        rollback_autoclear struct rollback rollback = {0};
        return check_rollback(state, command, result, &rollback);
    }
    struct fault *fault = &result->fault;
    const struct rollout *rollout = state_rollout(state, command->rollout);
    if (rollout == NULL) return fault_set(fault, FAULT_NOT_FOUND, "", "the rollout was not found");
    const Brood__Rollout *head = rollout->head;
    result->rollout = head->create_index;
    if (has_no_effect(head, command)) return true;
    if (!rollout_is_active(rollout))
        return fault_set(fault, FAULT_CONFLICT, "", "%s has ended: its state is %s", head->id,
                         json_enum_name(&brood__rollout__state__descriptor, (int)head->state));
    if (command->kind == REQUEST(RESUME) && head->awaits_promotion)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "the canaries of %s have passed: promote the rollout, or roll it back",
                         head->id);
    if (command->kind == REQUEST(PROMOTE) && !head->awaits_promotion)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "cannot promote %s: it is not waiting for promotion", head->id);
    result->changed = true;
    return true;
}

/* Retries the failed steps, and the steps that were skipped because of them. */
static void resume(struct state *state, struct rollout *rollout)
{
    Brood__Rollout *head = rollout->head;
    bool returns = rollout_is_rollback(rollout);
    rollout_set_token(state, rollout);
    rollout_restart_siblings(state, rollout);
    EACH_IN (struct step, step, rollout->steps, rollout->step_count) {
        if (step->state == STEP(FAILED) || (step->state == STEP(SKIPPED) && !returns))
            step_enter(state, step, STEP(WAITING));
    }
    downloads_retry(state, rollout);
    while (head->n_failing > 0)
        message_free(head->failing[--head->n_failing]);
    rollout_enter(state, rollout, ROLLOUT(RUNNING), "");
}

static void apply_rollback(struct state *state, const Brood__RolloutRequest *command,
                           struct apply_result *result)
{
    rollback_autoclear struct rollback rollback = {0};
    if (!check_rollback(state, command, result, &rollback) || !result->changed) return;
    if (rollback.draft != NULL) {
        result->rollout = rollback_begin(state, &rollback);
    } else {
        struct rollout *rollout = rollout_edit(state, rollback.existing);
        rollout_set_pace(rollout, command->pace);
        step_index_build(state, rollout); /* it depends on max_parallel */
        rollout_set_token(state, rollout);
        rollout->changed = true;
        if (rollout->head->state == ROLLOUT(PAUSED)) resume(state, rollout);
    }
    if (command->discard_state) rollout_discard_states(state, result->rollout);
}

void apply_rollout_request(struct state *state, const Brood__RolloutRequest *command,
                           struct apply_result *result)
{
    if (command->kind == REQUEST(ROLLBACK)) {
        apply_rollback(state, command, result);
        return;
    }
    if (!check_rollout_request(state, command, result) || !result->changed) return;
    struct rollout *rollout = rollout_edit(state, state_rollout(state, result->rollout));
    switch (command->kind) {
    case REQUEST(PAUSE):
        /* Only a request can end this pause, and that request supplies its own token. */
        g_clear_pointer(&rollout->token, g_free);
        rollout_enter(state, rollout, ROLLOUT(PAUSED), "it was paused on request");
        break;
    case REQUEST(ABORT):
        rollout_withdraw_runs(state, rollout);
        rollout_end(state, rollout, ROLLOUT(ABORTED), "it was aborted on request");
        break;
    case REQUEST(PROMOTE):
        MESSAGE_SET(rollout->head, promoted, true);
        resume(state, rollout);
        break;
    case REQUEST(RESUME): resume(state, rollout); break;
    default: break;
    }
}

void rollouts_record_revocation(struct state *state, const char *token)
{
    GTree *active = state->rollouts->active;
    for (GTreeNode *at = g_tree_node_first(active); at != NULL;) {
        const struct rollout *rollout = g_tree_node_key(at);
        if (g_strcmp0(rollout->token, token) == 0) rollout = rollout_edit(state, rollout);
        at = g_tree_upper_bound(active, rollout);
    }
}

void rollouts_pause_all(struct state *state)
{
    GTree *active = state->rollouts->active;
    for (GTreeNode *at = g_tree_node_first(active); at != NULL;) {
        struct rollout *rollout = rollout_edit(state, g_tree_node_key(at));
        if (!rollout_only_watches(rollout)) {
            rollout_enter(state, rollout, ROLLOUT(PAUSED),
                          "the cluster was recovered from an older copy");
        }
        at = g_tree_upper_bound(active, rollout);
    }
}

void apply_rollout_timeout(struct state *state, const Brood__RolloutTimeout *command,
                           struct apply_result *result)
{
    result->changed = rollout_time_out(state, command);
}
