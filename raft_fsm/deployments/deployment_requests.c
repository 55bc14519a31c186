/* deployment_requests.c — an operator's requests for a deployment: pause, resume, abort, rollback.
 */
#include "base/message.h"
#include "model/json/json.h"
#include "model/limits.h"
#include "raft_fsm/deployments/rollout.h"

#define REQUEST(kind) BROOD__DEPLOYMENT_REQUEST__KIND__##kind

static bool has_spec(const struct child_record *child, const struct spec *spec)
{
    if (child == NULL || child->removing) return spec == NULL;
    return spec != NULL && spec_equal(child->spec, spec);
}

/* The active deployment that is taking this ended one back, or NULL. */
static const struct deployment *rollback_under_way(const struct state *state,
                                                   const struct deployment *ended)
{
    const struct step *step =
        ended->step_count > 0 ? state_step(state, ended->steps[0].name) : NULL;
    bool matches =
        step != NULL && g_strcmp0(step->deployment->head->rollback_of, ended->head->id) == 0;
    return matches ? step->deployment : NULL;
}

/* An ended deployment keeps no blob. Better to refuse than to take back only a part of it. */
static bool check_files(const struct state *state, const struct step *step, struct fault *fault)
{
    if (step->before == NULL || step->before->blobs == NULL || step_is_job(step)) return true;
    message_autofree Brood__ChildSpec *spec = spec_unpack(step->before);
    return check_blobs_exist(state, spec, "", fault);
}

/* A late rollback must not undo somebody else's release. */
static bool check_undo(const struct state *state, const struct deployment *ended,
                       struct fault *fault)
{
    if (ended->step_count == 0 && ended->supervisor_before == NULL)
        return fault_set(fault, FAULT_CONFLICT, "", "%s has changed nothing", ended->head->id);
    if (state->deployments->gradual >= LIMIT_ROLLOUTS)
        return fault_set(fault, FAULT_LIMIT, "", "%d rollouts are running or paused",
                         LIMIT_ROLLOUTS);
    for (size_t i = 0; i < ended->step_count; i++) {
        const struct step *step = &ended->steps[i], *later = state_step(state, step->name);
        const struct child_record *child = state_child(state, step->name);
        bool is_older = child != NULL && child->lineage.deployment != 0 &&
                        child->lineage.deployment <= ended->head->create_index;
        if (later != NULL) {
            return fault_set(fault, FAULT_CONFLICT, "",
                             "'%s' is being deployed by %s: roll that back, or abort it",
                             step->name, later->deployment->head->id);
        }
        if (!check_files(state, step, fault)) return false;
        if (step_is_job(step) || is_older || has_spec(child, step->target) ||
            has_spec(child, step->before))
            continue;
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' has been changed since %s: roll the later change back first",
                         step->name, ended->head->id);
    }
    return true;
}

/* "It is rolled back" is not true while its specs run again. */
static bool check_still_undone(const struct state *state, const struct deployment *undone,
                               struct fault *fault)
{
    for (size_t i = 0; i < undone->step_count; i++) {
        const struct step *step = &undone->steps[i];
        const struct child_record *child = state_child(state, step->name);
        if (child == NULL || child->lineage.deployment == undone->head->create_index ||
            step_is_job(step) || !has_spec(child, step->target) || has_spec(child, step->before))
            continue;
        return fault_set(
            fault, FAULT_CONFLICT, "",
            "%s was rolled back, but '%s' has its spec again: roll the later change back",
            undone->head->id, step->name);
    }
    return true;
}

/* Requesting the current state changes nothing, and is no error. */
static bool has_no_effect(const Brood__Deployment *head, Brood__DeploymentRequest__Kind kind)
{
    switch (kind) {
    case REQUEST(PAUSE): return head->state == DEPLOYMENT(PAUSED);
    case REQUEST(RESUME): return head->state == DEPLOYMENT(RUNNING);
    case REQUEST(ABORT): return head->state == DEPLOYMENT(ABORTED);
    default:
        return head->state == (head->rolling_back ? DEPLOYMENT(RUNNING) : DEPLOYMENT(ROLLED_BACK));
    }
}

bool check_deployment_request(const struct state *state, const Brood__DeploymentRequest *command,
                              struct apply_result *result)
{
    const struct deployment *deployment = state_deployment(state, command->deployment);
    if (deployment == NULL) {
        return fault_set(&result->fault, FAULT_NOT_FOUND, "",
                         "there is no deployment 'd-%" G_GUINT64_FORMAT "'", command->deployment);
    }
    const Brood__Deployment *head = deployment->head;
    result->deployment = command->deployment;
    if (has_no_effect(head, command->kind))
        return head->state != DEPLOYMENT(ROLLED_BACK) ||
               check_still_undone(state, deployment, &result->fault);
    if (!deployment_is_active(deployment)) {
        if (command->kind != REQUEST(ROLLBACK)) {
            return fault_set(
                &result->fault, FAULT_CONFLICT, "", "%s has ended: its state is %s", head->id,
                json_enum_name(&brood__deployment__state__descriptor, (int)head->state));
        }
        const struct deployment *under_way = rollback_under_way(state, deployment);
        if (under_way != NULL) {
            result->deployment = under_way->head->create_index;
            return true;
        }
        if (!check_undo(state, deployment, &result->fault)) return false;
    }
    result->changed = true;
    return true;
}

/* An ended deployment is taken back by a new one, which can be taken back in turn. */
static void undo(struct state *state, const struct deployment *ended)
{
    Brood__Deployment *head = deployment_head_new(state, ended->head->update);
    head->supervisor = g_strdup(ended->head->supervisor);
    head->owner = g_strdup(ended->head->owner);
    head->rollback_of = g_strdup(ended->head->id);
    head->message = g_strdup_printf("rollback of %s", ended->head->id);
    struct deployment *deployment =
        deployment_new(head, ended->rules, ended->rule_count, ended->step_count);
    deployment->gradual = ended->gradual;
    for (size_t i = 0; i < ended->step_count; i++)
        deployment_add_step(deployment, &ended->steps[i]);
    const Brood__SupervisorSpec *settings = ended->supervisor_before;
    const struct supervisor_record *supervisor =
        settings != NULL ? state_supervisor(state, settings->name) : NULL;
    if (supervisor != NULL) deployment->supervisor_before = message_copy(&supervisor->spec->base);
    deployment_begin(state, deployment);
    rollout_reverse(state, deployment, ended->supervisor_before);
    for (size_t i = 0; i < deployment->step_count; i++) {
        struct step *step = &deployment->steps[i];
        const struct child_record *child = state_child(state, step->name);
        step_set_spec(state, &step->before, child != NULL && !child->removing ? child->spec : NULL);
    }
}

/* What has failed is tried again, and what was skipped because of that. */
static void resume(struct state *state, struct deployment *deployment)
{
    Brood__Deployment *head = deployment->head;
    bool returns = deployment_is_rollback(deployment);
    rollout_restart_siblings(state, deployment);
    for (size_t i = 0; i < deployment->step_count; i++) {
        struct step *step = &deployment->steps[i];
        if (step->state == STEP(FAILED) || (step->state == STEP(SKIPPED) && !returns))
            step_enter(state, step, STEP(WAITING));
    }
    while (!head->rolling_back && head->n_failing > 0)
        message_free(head->failing[--head->n_failing]);
    deployment_enter(state, deployment, DEPLOYMENT(RUNNING), "");
}

void apply_deployment_request(struct state *state, const Brood__DeploymentRequest *command,
                              struct apply_result *result)
{
    if (!check_deployment_request(state, command, result) || !result->changed) return;
    const struct deployment *found = state_deployment(state, command->deployment);
    if (!deployment_is_active(found)) {
        undo(state, found);
        result->deployment = state->revision;
        return;
    }
    struct deployment *deployment = deployment_edit(state, found);
    if (command->kind == REQUEST(PAUSE))
        deployment_enter(state, deployment, DEPLOYMENT(PAUSED), "it was paused on request");
    else if (command->kind == REQUEST(ABORT))
        rollout_end(state, deployment, DEPLOYMENT(ABORTED), "it was aborted on request");
    else if (command->kind == REQUEST(RESUME) || deployment->head->rolling_back)
        resume(state, deployment);
    else rollout_roll_back(state, deployment, REASON_ROLLBACK);
}

void deployments_pause_all(struct state *state)
{
    GTree *active = state->deployments->active;
    for (GTreeNode *at = g_tree_node_first(active); at != NULL;) {
        struct deployment *deployment = deployment_edit(state, g_tree_node_key(at));
        if (deployment->gradual) {
            deployment_enter(state, deployment, DEPLOYMENT(PAUSED),
                             "the cluster was recovered from an older copy");
        }
        at = g_tree_upper_bound(active, deployment);
    }
}
