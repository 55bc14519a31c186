/* deployments.c — an operator's requests for a deployment: pause, resume, promote, abort,
 * roll back, restore. */
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/tokens.h"

#define REQUEST(kind) BROOD__DEPLOYMENT_REQUEST__KIND__##kind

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

/* The active deployment that is rolling back this ended one, or NULL. */
static const struct deployment *rollback_under_way(const struct state *state,
                                                   const struct deployment *ended)
{
    for (size_t i = 0; i < ended->change_count; i++) {
        const struct change *change = state_change(state, ended->changes[i].name);
        if (change != NULL &&
            g_strcmp0(change->deployment->head->rollback_of, ended->head->id) == 0)
            return change->deployment;
    }
    return NULL;
}

/* A deployment cannot be reported as rolled back while its specs are running again. */
static bool check_still_undone(const struct state *state, const struct deployment *undone,
                               struct fault *fault)
{
    EACH_IN (const struct change, change, undone->changes, undone->change_count) {
        struct workload now;
        if (change->unchanged || change_is_irreversible(change) ||
            !state_workload(state, change->name, &now) ||
            now.newest.lineage.deployment == undone->head->create_index ||
            !spec_is_same_release(now.newest.spec, change->target) ||
            spec_is_same_release(now.newest.spec, change->before))
            continue;
        return fault_set(fault, FAULT_CONFLICT, "",
                         "%s was already rolled back, but a later change gave '%s' the same spec "
                         "again: roll back that change",
                         undone->head->id, change->name);
    }
    return true;
}

/* Requesting the current state changes nothing, and is no error. */
static bool has_no_effect(const Brood__Deployment *head, const Brood__DeploymentRequest *command)
{
    switch (command->kind) {
    case REQUEST(PAUSE): return head->state == DEPLOYMENT(PAUSED);
    case REQUEST(RESUME): return head->state == DEPLOYMENT(RUNNING);
    case REQUEST(PROMOTE): return head->promoted;
    case REQUEST(ABORT): return head->state == DEPLOYMENT(ABORTED);
    case REQUEST(ROLLBACK):
        return head->rolling_back ? head->state == DEPLOYMENT(RUNNING) && command->pace == NULL &&
                                        !command->discard_state
                                  : head->state == DEPLOYMENT(ROLLED_BACK);
    default: return false;
    }
}

static bool check_active(const Brood__Deployment *head, Brood__DeploymentRequest__Kind kind,
                         struct fault *fault)
{
    if (kind == REQUEST(RESTORE))
        return fault_set(fault, FAULT_CONFLICT, "",
                         "cannot return to the release of %s: that deployment is still in progress",
                         head->id);
    if (kind == REQUEST(RESUME) && head->awaits_promotion)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "the canaries of %s have passed: promote the deployment, or roll it back",
                         head->id);
    if (kind == REQUEST(PROMOTE) && !head->awaits_promotion)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "cannot promote %s: it is not waiting for promotion", head->id);
    if (kind == REQUEST(ROLLBACK) &&
        (head->kind == DEPLOYMENT_KIND(RESTART) || head->kind == DEPLOYMENT_KIND(RELOAD)))
        return fault_set(fault, FAULT_CONFLICT, "",
                         "%s is a %s, which cannot be rolled back; it can be aborted", head->id,
                         head->kind == DEPLOYMENT_KIND(RELOAD) ? "reload" : "restart");
    return true;
}

/* For token_unref; NULL if the caller has no token. */
static struct token_record *token_of(const struct state *state, const Brood__Caller *caller)
{
    if (caller == NULL || caller->token == NULL) return NULL;
    return state_caller_token(state, caller->token);
}

/* The filter borrows from `record`, which may be NULL. */
static struct release_filter filter_of(const struct state *state, const struct token_record *record,
                                       const Brood__DeploymentRequest *command)
{
    return release_filter_of(state, command, record != NULL ? record->token : NULL);
}

/* The deployment that the request names, or else the latest release. NULL with a fault. */
static const struct deployment *find_deployment(const struct state *state, uint64_t number,
                                                const struct release_filter *filter,
                                                struct fault *fault)
{
    const struct deployment *found =
        number != 0 ? state_deployment(state, number) : release_latest(state, filter);
    if (found == NULL && number != 0) {
        fault_set(fault, FAULT_NOT_FOUND, "", "deployment 'd-%" G_GUINT64_FORMAT "' not found",
                  number);
    } else if (found == NULL) {
        fault_set(fault, FAULT_NOT_FOUND, "", "no matching release found");
    } else if (number == 0 && found->head->kind == DEPLOYMENT_KIND(ROLLBACK)) {
        /* A pipeline that is retried must not bring the bad release back. */
        fault_set(fault, FAULT_CONFLICT, "",
                  "the latest release, %s, is a rollback; use --to ('to' in the API) to choose "
                  "which release to restore",
                  found->head->id);
    } else if (number == 0 && found->head->state == DEPLOYMENT(ROLLED_BACK)) {
        fault_set(fault, FAULT_CONFLICT, "", "the latest release has already been rolled back");
    } else {
        return found;
    }
    return NULL;
}

/* Sets `*draft` if the request makes a new deployment. */
static bool check(const struct state *state, const Brood__DeploymentRequest *command,
                  struct apply_result *result, struct deployment **draft)
{
    struct fault *fault = &result->fault;
    if (!check_pace(command->pace, fault) || !author_check(command->by, fault)) return false;
    g_autoptr(token_scope) token =
        token_of(state, result->caller != NULL ? result->caller : state->caller);
    struct release_filter filter = filter_of(state, token, command);
    const struct deployment *deployment =
        find_deployment(state, command->deployment, &filter, fault);
    if (deployment == NULL) return false;
    const Brood__Deployment *head = deployment->head;
    result->deployment = head->create_index;
    if (has_no_effect(head, command))
        return command->kind != REQUEST(ROLLBACK) || head->rolling_back ||
               check_still_undone(state, deployment, fault);
    /* A removal frees the name at once, so undoing it needs the checks of a new deployment. */
    bool recreates = command->kind == REQUEST(ROLLBACK) && head->kind == DEPLOYMENT_KIND(REMOVE);
    if (deployment_is_active(deployment) && !recreates)
        return result->changed = check_active(head, command->kind, fault);
    if (command->kind != REQUEST(ROLLBACK) && command->kind != REQUEST(RESTORE)) {
        return fault_set(fault, FAULT_CONFLICT, "", "%s has ended: its state is %s", head->id,
                         json_enum_name(&brood__deployment__state__descriptor, (int)head->state));
    }
    const struct deployment *under_way =
        command->kind == REQUEST(ROLLBACK) ? rollback_under_way(state, deployment) : NULL;
    if (under_way != NULL) {
        result->deployment = under_way->head->create_index;
        result->changed = command->pace != NULL || command->discard_state;
        return true;
    }
    *draft = command->kind == REQUEST(RESTORE)
                 ? rollback_to_deployment(state, deployment, &filter, command->pace, fault)
                 : rollback_of_deployment(state, deployment, command->pace, fault);
    return result->changed = *draft != NULL;
}

/* Whether the active deployment that `check` has selected is the requested rollback. */
static bool is_returning(const struct deployment *active, const Brood__DeploymentRequest *command)
{
    return active->head->rolling_back ||
           (command->deployment != 0 && active->head->create_index != command->deployment);
}

bool check_deployment_request(const struct state *state, const Brood__DeploymentRequest *command,
                              struct apply_result *result)
{
    struct deployment *draft = NULL;
    bool is_valid = check(state, command, result, &draft);
    if (is_valid && (command->kind == REQUEST(ROLLBACK) || command->kind == REQUEST(RESTORE))) {
        const struct deployment *found = state_deployment(state, result->deployment);
        result->plan = g_ptr_array_new_with_free_func(message_free);
        if (draft != NULL) deployment_preview(state, draft, false, result->plan);
        else if (result->changed)
            deployment_preview(state, found, !is_returning(found, command), result->plan);
    }
    deployment_unref(draft);
    return is_valid;
}

/* Retries the failed steps, and the steps that were skipped because of them. */
static void resume(struct state *state, struct deployment *deployment)
{
    Brood__Deployment *head = deployment->head;
    bool returns = deployment_is_rollback(deployment);
    deployment_set_token(state, deployment);
    rollout_restart_siblings(state, deployment);
    EACH_IN (struct step, step, deployment->steps, deployment->step_count) {
        if (step->state == STEP(FAILED) || (step->state == STEP(SKIPPED) && !returns))
            step_enter(state, step, STEP(WAITING));
    }
    while (!head->rolling_back && head->n_failing > 0)
        message_free(head->failing[--head->n_failing]);
    deployment_enter(state, deployment, DEPLOYMENT(RUNNING), "");
}

void deployment_roll_back(struct state *state, struct deployment *deployment,
                          const Brood__Pace *pace, bool returns_already)
{
    deployment_set_pace(deployment, pace);
    if (returns_already) step_index_build(state, deployment); /* it depends on max_parallel */
    deployment_set_token(state, deployment);
    deployment->changed = true;
    if (!returns_already) rollout_roll_back(state, deployment, REASON_ROLLBACK);
    else if (deployment->head->state == DEPLOYMENT(PAUSED)) resume(state, deployment);
}

/* Begins the rollback of the deployment `number`, or of those after it, and cancels what they have
 * not begun. Returns the number of the rollback. */
static uint64_t begin_rollback(struct state *state, const Brood__DeploymentRequest *command,
                               uint64_t number, struct deployment *draft)
{
    draft->head->by = g_strdup(command->by);
    /* The rollback may end the token of a child that has requested it. */
    g_autoptr(token_scope) token = token_of(state, state->caller);
    uint64_t rollback = rollback_begin(state, draft);
    if (command->kind == REQUEST(ROLLBACK)) {
        rollout_withdraw_runs(state, state_deployment(state, number));
        return rollback;
    }
    struct release_filter filter = filter_of(state, token, command);
    g_autoptr(GPtrArray) later = releases_after(state, &filter, number);
    g_ptr_array_remove(later, draft);
    /* Ending one deployment may edit another, which must not invalidate the pointer to it. */
    for (guint i = 0; i < later->len; i++)
        later->pdata[i] = deployment_edit(state, later->pdata[i]);
    for (guint i = 0; i < later->len; i++) {
        rollout_withdraw_runs(state, later->pdata[i]);
        if (deployment_is_active(later->pdata[i]))
            rollout_end(state, later->pdata[i], DEPLOYMENT(ABORTED), REASON_ROLLBACK);
    }
    return rollback;
}

void apply_deployment_request(struct state *state, const Brood__DeploymentRequest *command,
                              struct apply_result *result)
{
    struct deployment *draft = NULL;
    if (!check(state, command, result, &draft) || !result->changed) return;
    if (draft != NULL) {
        result->deployment = begin_rollback(state, command, result->deployment, draft);
        if (command->discard_state) deployment_discard_states(state, result->deployment);
        return;
    }
    struct deployment *deployment =
        deployment_edit(state, state_deployment(state, result->deployment));
    switch (command->kind) {
    case REQUEST(PAUSE):
        /* Only a request can end this pause, and that request supplies its own token. */
        g_clear_pointer(&deployment->token, g_free);
        deployment_enter(state, deployment, DEPLOYMENT(PAUSED), "it was paused on request");
        break;
    case REQUEST(ABORT):
        rollout_withdraw_runs(state, deployment);
        rollout_end(state, deployment, DEPLOYMENT(ABORTED), "it was aborted on request");
        break;
    case REQUEST(PROMOTE):
        MESSAGE_SET(deployment->head, promoted, true);
        resume(state, deployment);
        break;
    case REQUEST(RESUME): resume(state, deployment); break;
    default:
        deployment_roll_back(state, deployment, command->pace, is_returning(deployment, command));
        if (command->discard_state) deployment_discard_states(state, result->deployment);
        break;
    }
}

void deployments_note_revocation(struct state *state, const char *token)
{
    GTree *active = state->deployments->active;
    for (GTreeNode *at = g_tree_node_first(active); at != NULL;) {
        const struct deployment *deployment = g_tree_node_key(at);
        if (g_strcmp0(deployment->token, token) == 0)
            deployment = deployment_edit(state, deployment);
        at = g_tree_upper_bound(active, deployment);
    }
}

void deployments_pause_all(struct state *state)
{
    GTree *active = state->deployments->active;
    for (GTreeNode *at = g_tree_node_first(active); at != NULL;) {
        struct deployment *deployment = deployment_edit(state, g_tree_node_key(at));
        if (!deployment_only_watches(deployment)) {
            deployment_enter(state, deployment, DEPLOYMENT(PAUSED),
                             "the cluster was recovered from an older copy");
        }
        at = g_tree_upper_bound(active, deployment);
    }
}

void apply_deployment_timeout(struct state *state, const Brood__DeploymentTimeout *command,
                              struct apply_result *result)
{
    result->changed = deployment_time_out(state, command);
}
