/* rollout.c — takes a deployment's steps from waiting to done, or back.
 *
 *     waiting → starting ⇄ watching → done        and from each of them → failed
 *
 * A deployment advances after each command that changes one of its children, so a step is decided
 * on the very state that it changes, and a new leader has nothing to work out. The leader adds only
 * what needs a clock: that stable_ms or deadline_ms has passed. */
#include "raft_fsm/deployments/rollout.h"
#include "base/message.h"
#include "model/limits.h"
#include "model/spec/spec.h"
#include <string.h>

#define ON_FAILURE(what) BROOD__UPDATE_POLICY__ON_FAILURE__##what

void step_enter(struct state *state, struct step *step, Brood__DeploymentStep__State next)
{
    step_set_state(step, next);
    step->since_index = state->revision;
    step_touch(step);
    deployment_edit(state, step->deployment)->changed = true;
}

void step_set_spec(struct state *state, struct spec **place, const struct spec *spec)
{
    struct spec *old = *place;
    *place = spec != NULL ? spec_ref(spec) : NULL;
    blobs_count_spec(state->blobs, spec, 1);
    blobs_count_spec(state->blobs, old, -1);
    spec_unref(old);
}

bool step_is_job(const struct step *step)
{
    return (step->target != NULL && step->target->restart == BROOD__RESTART_POLICY__TEMPORARY) ||
           (step->rule != 0 && step->deployment->rules[step->rule - 1]->job);
}

/* Does it count against the release that the step's child has exited with success? */
static bool has_quit(const struct step *step, const struct child_record *child)
{
    return step->deployment->gradual && !step_is_job(step) && child_has_quit(child);
}

static const struct child_record *subject_of(const struct state *state, const struct step *step)
{
    g_autofree char *name = step_subject(step);
    return state_child(state, name);
}

static void remove_surge_replica(struct state *state, struct step *step)
{
    if (step->surge == SURGE_NONE) return;
    g_autofree char *name = step_surge_name(step);
    step->surge = SURGE_NONE;
    if (state_child(state, name) != NULL) child_remove(state, state_child(state, name));
}

static void step_skip(struct state *state, struct step *step)
{
    remove_surge_replica(state, step);
    step_enter(state, step, STEP(SKIPPED));
}

/* `child` is the one whose output may say more, or NULL. */
static void step_fail(struct state *state, struct step *step, const struct child_record *child,
                      const char *reason)
{
    Brood__Deployment *head = step->deployment->head;
    Brood__FailingChild *failing = message_new(&brood__failing_child__descriptor);
    failing->name = step_subject(step);
    failing->reason = g_strdup(reason);
    if (child != NULL && child->assigned_generation == child->generation) {
        failing->node = g_strdup(child->node != NULL ? child->node : child->previous_node);
        MESSAGE_SET(failing, epoch, child->epoch);
    }
    if (child != NULL && child->state == BROOD__CHILD_STATE__PENDING && step->failures == 0)
        MESSAGE_SET(failing, unplaced, true);
    if (head->n_failing == LIMIT_FAILING) message_free(head->failing[--head->n_failing]);
    head->failing = g_renew(Brood__FailingChild *, head->failing, head->n_failing + 1);
    head->failing[head->n_failing++] = failing;
    if (step->surge == SURGE_STARTING) remove_surge_replica(state, step);
    step->deployment->progress_index = state->revision;
    step_enter(state, step, STEP(FAILED));
}

static void step_pass(struct state *state, struct step *step)
{
    step->deployment->progress_index = state->revision;
    if (step->surge == SURGE_STARTING) {
        step->surge = SURGE_SERVING;
        step_enter(state, step, STEP(WAITING));
        return;
    }
    remove_surge_replica(state, step);
    step_enter(state, step, STEP(DONE));
}

/* ------------------------------------------------------------------ judging */

/* How it ended. While it starts again, its agent reports that; once it runs, only its last exit
 * is known. For g_free. */
static char *failure_of(const struct child_record *child)
{
    if (child->desired == BROOD__DESIRED__DESIRED_STOPPED)
        return g_strdup("it was stopped on request before it had passed");
    if (child_has_quit(child))
        return g_strdup("it has exited with success, but is expected to serve");
    if (child->state == BROOD__CHILD_STATE__STARTING && child->rare->last_failure != NULL &&
        child->prefetch == NULL)
        return g_strdup(child->rare->last_failure);
    if (child->failure != BROOD__CHILD_STATUS__FAILURE__NONE || !child->has_exit ||
        child->prefetch != NULL || child->state == BROOD__CHILD_STATE__FAILED)
        return g_strdup(child->reason);
    if (child->exit_oom) return g_strdup("out of memory");
    if (child->exit_signal != NULL) return g_strconcat("killed by ", child->exit_signal, NULL);
    return g_strdup_printf("exit code %d", child->exit_code);
}

/* A rollback cannot put the files back, but the process still has what it had read before. */
static bool reload_has_failed(const struct step *step, const struct child_record *child)
{
    const Brood__Deployment *head = step->deployment->head;
    return child->rare->reload_error != NULL &&
           child->rare->reloaded_index == child->rare->reload_index &&
           child->rare->reload_index >= head->create_index && !head->rolling_back;
}

static void judge_starting(struct state *state, struct step *step, const struct child_record *child)
{
    const struct deployment *deployment = step->deployment;
    if (child->state == BROOD__CHILD_STATE__COMPLETED ||
        child->desired == BROOD__DESIRED__DESIRED_STOPPED) {
        step_pass(state, step);
    } else if (child_is_up(child) && !(deployment->gradual && step_is_job(step))) {
        bool known_to_work = step->action == STEP_ACTION(UPDATE) && !step->disrupts &&
                             child->lineage.unproven <= 1 && step->failures == 0;
        if (known_to_work || deployment->head->update->stable_ms == 0) step_pass(state, step);
        else step_enter(state, step, STEP(WATCHING));
    }
}

/* A child that has passed can still fail, until the whole deployment has ended. */
static void judge(struct state *state, struct step *step)
{
    if (step->state != STEP(STARTING) && step->state != STEP(WATCHING) && step->state != STEP(DONE))
        return;
    const struct child_record *child = subject_of(state, step);
    if (child == NULL || step->target == NULL) {
        if (child == NULL && step->state != STEP(DONE)) step_pass(state, step);
        return;
    }
    if (step->surge != SURGE_STARTING && spec_equal(child->spec, step->target)) {
        step->generation = child->generation;
        step_set_spec(state, &step->target, child->spec); /* one copy for both */
    }
    bool given_up = (child->state == BROOD__CHILD_STATE__FAILED || has_quit(step, child)) &&
                    child->desired == BROOD__DESIRED__DESIRED_RUNNING;
    if (given_up || prefetch_has_failed(child) ||
        step->failures >= step->deployment->head->update->max_failures) {
        g_autofree char *reason = failure_of(child);
        step_fail(state, step, child, reason);
    } else if (reload_has_failed(step, child)) {
        step_fail(state, step, child, child->rare->reload_error);
    } else if (!step->deployment->gradual && child->prefetch != NULL && child->prefetch->done) {
        prefetch_retry(state, child); /* a rollout has left it; its node's response now stops it */
    } else if (step->state == STEP(STARTING) &&
               child->rare->reloaded_index >= child->rare->reload_index) {
        judge_starting(state, step, child);
    }
}

/* ---------------------------------------------------------------- beginning */

/* Time has passed since the manifest was checked. max_children is not checked again: surge replicas
 * and the children that are deleted last may exceed it for a while. */
static bool may_put(const struct state *state, const Brood__ChildSpec *spec,
                    struct apply_result *result)
{
    struct room_request room = {.supervisor = spec->supervisor, .field = ""};
    if (!check_supervisor_room(state, &room, &result->fault)) return false;
    if (state_child(state, spec->name) != NULL) return true;
    if (state_child_count(state) >= LIMIT_CHILDREN)
        return fault_set(&result->fault, FAULT_LIMIT, "",
                         "the cluster has no room for more children");
    return check_name_free(state, spec->name, "", result);
}

static void request_child(struct state *state, char *name, Brood__ChildRequest__Kind kind)
{
    Brood__ChildRequest request = BROOD__CHILD_REQUEST__INIT;
    struct apply_result result = {0};
    request.name = name;
    request.kind = kind;
    apply_child_request(state, &request, &result);
    apply_result_clear(&result);
}

void rollout_restart_siblings(struct state *state, const struct deployment *deployment)
{
    for (size_t i = 0; i < deployment->step_count; i++) {
        const struct step *step = &deployment->steps[i];
        if (step->state != STEP(FAILED) || step->target == NULL) continue;
        const struct supervisor_record *supervisor =
            state_supervisor(state, step->target->supervisor);
        if (supervisor == NULL || supervisor->reason[0] == '\0') continue;
        g_autoptr(GPtrArray) children = state_supervised(state, supervisor->name);
        for (guint j = 0; j < children->len; j++) {
            const struct child_record *child = children->pdata[j];
            if (child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
                child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY &&
                child->rare->stopped_by_supervisor)
                request_child(state, child->name, BROOD__CHILD_REQUEST__KIND__START);
        }
    }
}

/* A child that has failed with this very spec gets another try. */
static void retry(struct state *state, const struct step *step)
{
    const struct child_record *child = subject_of(state, step);
    if (prefetch_has_failed(child)) {
        prefetch_retry(state, child);
        return;
    }
    bool is_down = child->state == BROOD__CHILD_STATE__FAILED ||
                   child->state == BROOD__CHILD_STATE__BACKOFF || has_quit(step, child);
    bool is_stale = child->rare->reload_error != NULL &&
                    child->rare->reloaded_index == child->rare->reload_index;
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING) return;
    if (is_down) request_child(state, step->name, BROOD__CHILD_REQUEST__KIND__START);
    else if (is_stale) request_child(state, step->name, BROOD__CHILD_REQUEST__KIND__RELOAD);
}

static void step_begin(struct state *state, struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    step->failures = 0;
    step_enter(state, step, STEP(STARTING));
    if (step->target == NULL) {
        if (child != NULL) child_remove(state, child);
        return;
    }
    if (step_needs_surge(step, child)) step->surge = SURGE_STARTING;
    message_autofree Brood__ChildSpec *spec = spec_unpack(step->target);
    g_free(spec->name);
    spec->name = step_subject(step);
    struct apply_result result = {0};
    if (may_put(state, spec, &result)) {
        child_put_spec(state, spec, spec_new(spec), NULL, &result);
        retry(state, step);
    } else {
        step_fail(state, step, NULL, result.fault.detail);
    }
    apply_result_clear(&result);
}

/* The step's child, if it runs on although its node has the new artifacts; or NULL. */
static const struct child_record *fetched_child(const struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    return child != NULL && child->prefetch != NULL && child->prefetch->done ? child : NULL;
}

/* A download takes time, in which a peer may have gone down. So the pacer is consulted again. */
static void stop_if_fetched(struct state *state, struct pacer *pacer, const struct step *step)
{
    if (step->state != STEP(STARTING) || step->surge == SURGE_STARTING) return;
    const struct child_record *child = fetched_child(state, step);
    if (child == NULL || pacer_may_stop(pacer, step, child) != PACER_GO) return;
    struct child_record *next = child_copy(child);
    shared_string_set(&next->reason, REASON_UPDATED);
    child_want_down(state, next, -1);
    state_store_child(state, next, "state");
}

static void note_block(struct state *state, struct deployment *deployment,
                       const struct pacer *pacer)
{
    if (pacer->blocked_by == deployment->blocked_by) return;
    deployment_set_blocked(state, deployment, pacer->blocked_by);
    string_set(&deployment->head->reason, pacer->reason != NULL ? pacer->reason : "");
    deployment->changed = true;
}

/* Children that are down go first: replacing them costs nothing, and the others wait for them. So
 * do those that are up between two crashes. */
static void begin_steps(struct state *state, struct deployment *deployment)
{
    struct pacer pacer;
    pacer_open(&pacer, state, deployment);
    for (size_t i = 0; i < deployment->step_count; i++)
        stop_if_fetched(state, &pacer, &deployment->steps[i]);
    for (int sound = 0; sound <= 1; sound++) {
        for (size_t i = 0; i < deployment->step_count; i++) {
            struct step *step = &deployment->steps[i];
            if (step->state != STEP(WAITING)) continue;
            bool is_sound = step->failures == 0 && child_is_up(state_child(state, step->name));
            if (is_sound != sound) continue;
            enum pacer_decision decision = pacer_may_begin(&pacer, step);
            if (decision == PACER_GO) step_begin(state, step);
            else if (decision == PACER_NEVER) step_skip(state, step);
        }
    }
    note_block(state, deployment, &pacer);
    pacer_close(&pacer);
}

/* ------------------------------------------------------- ending, turning back */

/* No response shows it, so the child's modify_index stays. */
static void mark_proven(struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    if (child == NULL || child->lineage.unproven == 0 ||
        child->desired != BROOD__DESIRED__DESIRED_RUNNING)
        return;
    struct child_record *next = child_copy(child);
    next->lineage.unproven = 0;
    state_load_child(state, next);
}

void rollout_end(struct state *state, struct deployment *deployment, Brood__Deployment__State end,
                 const char *reason)
{
    for (size_t i = 0; i < deployment->step_count; i++) {
        struct step *step = &deployment->steps[i];
        remove_surge_replica(state, step);
        /* Its node says so again, and prefetch_apply_status decides who may stop it. */
        if (fetched_child(state, step) != NULL) prefetch_retry(state, fetched_child(state, step));
        if (step->state == STEP(WAITING)) step_set_state(step, STEP(SKIPPED));
        /* A release is good as a whole, or a later rollback would leave a mix of two. */
        if (step->state == STEP(DONE) &&
            (end == DEPLOYMENT(SUCCEEDED) || end == DEPLOYMENT(ROLLED_BACK)))
            mark_proven(state, step);
    }
    deployment_enter(state, deployment, end, reason);
}

static void reverse_step(struct state *state, struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    bool exists = child != NULL && !child->removing;
    bool is_back = step->before == NULL ? !exists : exists && spec_equal(child->spec, step->before);
    bool has_completed =
        exists && child->state == BROOD__CHILD_STATE__COMPLETED && !has_quit(step, child);
    if (is_back || step_is_job(step) || has_completed) {
        step_skip(state, step);
        return;
    }
    g_autofree char *surge = step_surge_name(step);
    if (step->surge == SURGE_STARTING || !child_is_up(state_child(state, surge)))
        remove_surge_replica(state, step);
    step_set_spec(state, &step->target, step->before);
    step->action = step->target == NULL ? STEP_ACTION(DELETE)
                   : exists             ? STEP_ACTION(UPDATE)
                                        : STEP_ACTION(CREATE);
    step->disrupts =
        step->action == STEP_ACTION(UPDATE) && change_disrupts(child->spec, step->target);
    step->generation = 0;
    step_enter(state, step, STEP(WAITING));
}

void rollout_reverse(struct state *state, struct deployment *deployment,
                     Brood__SupervisorSpec *settings)
{
    for (size_t i = 0; i < deployment->step_count; i++)
        reverse_step(state, &deployment->steps[i]);
    Brood__PutSupervisor put = BROOD__PUT_SUPERVISOR__INIT;
    put.spec = settings;
    if (put.spec == NULL || state_supervisor(state, put.spec->name) == NULL) return;
    struct apply_result result = {0};
    MESSAGE_SET(&put, by_manifest, true);
    apply_put_supervisor(state, &put, &result);
    apply_result_clear(&result);
}

void rollout_roll_back(struct state *state, struct deployment *deployment, const char *reason)
{
    deployment->head->rolling_back = true;
    rollout_restart_siblings(state, deployment);
    rollout_reverse(state, deployment, deployment->supervisor_before);
    deployment_enter(state, deployment, DEPLOYMENT(RUNNING), reason);
}

/* For g_free. */
static char *last_failure(const Brood__Deployment *head, const char *prefix)
{
    if (head->n_failing == 0) return g_strdup(REASON_ROLLBACK);
    const Brood__FailingChild *last = head->failing[head->n_failing - 1];
    return g_strdup_printf("%s'%s' has failed: %s", prefix, last->name, last->reason);
}

/* After a rollback: has a child failed with the very spec that it was to return to? */
static bool keeps_failed_spec(const struct deployment *deployment)
{
    for (size_t i = 0; i < deployment->step_count; i++) {
        const struct step *step = &deployment->steps[i];
        if (step->state == STEP(SKIPPED) && step->action == STEP_ACTION(NONE) &&
            !step_is_job(step) && step_failure(step) != NULL)
            return true;
    }
    return false;
}

static void succeed(struct state *state, struct deployment *deployment)
{
    const Brood__Deployment *head = deployment->head;
    if (head->rolling_back) {
        bool no_better_spec = keeps_failed_spec(deployment);
        g_autofree char *reason =
            last_failure(head, no_better_spec ? "there is no better spec to return to, and " : "");
        rollout_end(state, deployment,
                    no_better_spec ? DEPLOYMENT(FAILED) : DEPLOYMENT(ROLLED_BACK), reason);
        return;
    }
    rollout_end(state, deployment, DEPLOYMENT(SUCCEEDED), "");
    const struct deployment *undone =
        head->rollback_of != NULL ? state_deployment(state, deployment_number(head->rollback_of))
                                  : NULL;
    if (undone == NULL) return;
    g_autofree char *reason = g_strdup_printf("%s has taken it back", head->id);
    deployment_enter(state, deployment_edit(state, undone), DEPLOYMENT(ROLLED_BACK), reason);
}

/* A rollback that fails stops where it is: going on would take down what still works. */
static void handle_failure(struct state *state, struct deployment *deployment, bool has_open_steps)
{
    const Brood__Deployment *head = deployment->head;
    bool returns = deployment_is_rollback(deployment);
    g_autofree char *reason =
        last_failure(head, returns ? "the rollback has stopped, because " : "");
    if (returns || (head->update->on_failure == ON_FAILURE(CONTINUE) && !has_open_steps))
        rollout_end(state, deployment, DEPLOYMENT(FAILED), reason);
    else if (head->update->on_failure == ON_FAILURE(ROLLBACK))
        rollout_roll_back(state, deployment, reason);
    else if (head->update->on_failure == ON_FAILURE(PAUSE))
        deployment_enter(state, deployment, DEPLOYMENT(PAUSED), reason);
    else begin_steps(state, deployment);
}

/* Judging may touch more steps. Those before the present one are left for the next call. */
static void judge_touched(struct state *state, struct deployment *deployment)
{
    size_t first = deployment->touched_first, end = deployment->touched_end;
    deployment->touched_first = deployment->step_count;
    deployment->touched_end = 0;
    for (size_t i = first; i < MAX(end, deployment->touched_end); i++) {
        struct step *step = &deployment->steps[i];
        if (step->touched) judge(state, step);
        step->touched = false;
    }
}

static void advance(struct state *state, struct deployment *deployment)
{
    const size_t *counts = deployment->by_state;
    if (deployment->head->superseded_by != NULL) {
        rollout_end(state, deployment, DEPLOYMENT(ABORTED), deployment->head->reason);
        return;
    }
    judge_touched(state, deployment);
    if (deployment->head->state == DEPLOYMENT(PAUSED)) return;
    bool has_open_steps =
        counts[STEP(WAITING)] + counts[STEP(STARTING)] + counts[STEP(WATCHING)] > 0;
    if (counts[STEP(FAILED)] > 0) handle_failure(state, deployment, has_open_steps);
    else if (!has_open_steps) succeed(state, deployment);
    else if (deployment->gradual || counts[STEP(WAITING)] > 0) begin_steps(state, deployment);
}

void deployments_advance(struct state *state)
{
    struct deployments *store = state->deployments;
    while (g_tree_nnodes(store->touched) > 0) {
        struct deployment *deployment = g_tree_node_key(g_tree_node_first(store->touched));
        store->acting = deployment->head->create_index;
        while (g_tree_remove(store->touched, deployment)) {
            advance(state, deployment);
            sibling_restarts_advance(state);
        }
        store->acting = 0;
        if (deployment->changed) deployment_announce(state, deployment, "progress");
    }
    deployments_trim(state);
}

/* --------------------------------------------------------------------- time */

/* Fails the steps that are not ready; if none has begun, those that wait. A step that is being
 * watched is about to make progress. */
static void miss_deadline(struct state *state, struct deployment *deployment)
{
    Brood__DeploymentStep__State late = STEP(WAITING);
    for (size_t i = 0; i < deployment->step_count; i++)
        if (deployment->steps[i].state == STEP(STARTING) ||
            deployment->steps[i].state == STEP(WATCHING))
            late = STEP(STARTING);
    for (size_t i = 0; i < deployment->step_count; i++) {
        struct step *step = &deployment->steps[i];
        if (step->state != late) continue;
        const struct child_record *child = late == STEP(STARTING) ? subject_of(state, step) : NULL;
        g_autofree char *why =
            child != NULL ? child_condition(child) : g_strdup(deployment->head->reason);
        g_autofree char *reason =
            g_strdup_printf("the deadline of %" G_GINT64_FORMAT " ms has passed; %s",
                            deployment->head->update->deadline_ms, why);
        step_fail(state, step, child, reason);
    }
    deployment->progress_index = state->revision;
}

void apply_deployment_timeout(struct state *state, const Brood__DeploymentTimeout *command,
                              struct apply_result *result)
{
    const struct deployment *found = state_deployment(state, command->deployment);
    if (found == NULL || !deployment_is_active(found)) return;
    struct deployment *deployment = deployment_edit(state, found);
    for (size_t i = 0; i < deployment->step_count; i++) {
        struct step *step = &deployment->steps[i];
        if (step->state == STEP(WATCHING) && step->since_index <= command->stable_index)
            step_pass(state, step);
    }
    if (deployment->head->state == DEPLOYMENT(RUNNING) &&
        deployment->progress_index <= command->deadline_index)
        miss_deadline(state, deployment);
    result->changed = deployment->changed;
}
