/* rollout.c — takes a rollout's steps from waiting to done.
 *
 *     waiting → starting ⇄ watching → done        and from each of them → failed
 *
 * A rollout advances after each command that changes one of its children, so a step is decided
 * on the very state that it changes, and a new leader has nothing to work out. The leader adds only
 * what needs a clock: that stable_ms or deadline_ms has passed. */
#include "raft_fsm/rollout/rollout.h"
#include "lib/base/exit_text.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/child_requests.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/prefetch.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/sibling_order.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/rollout/release_downloads.h"
#include "raft_fsm/rollout/rollback.h"
#include "raft_fsm/rollout/rollout_pacer.h"
#include "raft_fsm/rollout/suspension.h"
#include "raft_fsm/rollout/temporary_key.h"
#include "raft_fsm/rollout/worker_trial.h"
#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/reloads.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/tokens.h"
#include "raft_fsm/store/workloads_internal.h"

#define NO_FALLBACK "no working spec is available for a rollback; "

void step_enter(struct state *state, struct step *step, Brood__RolloutStep__State next)
{
    step_set_state(step, next);
    step->since_index = state->index;
    step_touch(step);
    watch_touch(state, step);
    step_index_update(state, step);
    rollout_edit(state, step->change->rollout)->changed = true;
}

bool rollout_confirms_specs(const struct state *state, const struct rollout *rollout)
{
    const Brood__Rollout *head = rollout->head;
    return head->kind == ROLLOUT_KIND(APPLY) && head->create_index > state->era.index;
}

/* Whether a successful exit of the step's child counts as a failure of the release. */
static bool has_quit(const struct state *state, const struct step *step,
                     const struct child_record *child)
{
    /* A spec that has run well must still survive the stable time after a restart or reload. */
    bool keeps_spec = rollout_keeps_specs(step->change->rollout) || step->change->only_secrets;
    if (keeps_spec && step->state != STEP(DONE)) return child_is_completed_server(child);
    return !change_is_job(step->change) && child_has_quit(state, child);
}

static const struct child_record *subject_of(const struct state *state, const struct step *step)
{
    g_autofree char *name = step_subject(step);
    return state_child(state, name);
}

static void remove_surge_replica(struct state *state, struct step *step)
{
    if (step->surge == SURGE_NONE) return;
    g_autofree char *name = surge_name(step->name);
    step->surge = SURGE_NONE;
    if (state_child(state, name) != NULL) child_remove(state, state_child(state, name));
}

void step_skip(struct state *state, struct step *step)
{
    remove_surge_replica(state, step);
    step_enter(state, step, STEP(SKIPPED));
    temporary_key_end(state, step);
}

/* `child` is the child whose output may explain the failure, or NULL. */
static void step_fail(struct state *state, struct step *step, const struct child_record *child,
                      const char *reason)
{
    bool blames_worker = step_is_of_worker(step) && child != NULL;
    if (blames_worker && !step->counts) {
        worker_step_excuse(state, step);
        return;
    }
    Brood__Rollout *head = step->change->rollout->head;
    Brood__FailingChild *failing = message_new(&brood__failing_child__descriptor);
    failing->name = step_subject(step);
    failing->reason = g_strdup(reason);
    if (child != NULL && child->assigned_generation == child->generation) {
        failing->node = g_strdup(child->node != NULL ? child->node : child->previous_node);
        MESSAGE_SET(failing, epoch, child->epoch);
    }
    if (child != NULL ? child_is_unplaced(child) && step->failures == 0
                      : step->state == STEP(WAITING) && head->unplaced != NULL)
        MESSAGE_SET(failing, unplaced, true);
    if (blames_worker && !failing->unplaced && child->prefetch == NULL &&
        (!child_is_temporary_key(child) || temporary_key_may_be_to_blame(state, child))) {
        worker_step_fail(state, step, failing);
        return;
    }
    if (head->n_failing == LIMIT_FAILING) message_free(head->failing[--head->n_failing]);
    MESSAGE_APPEND(head, failing, failing);
    if (step->surge == SURGE_STARTING) remove_surge_replica(state, step);
    step->was_stranded = false;
    step->change->rollout->progress_index = state->index;
    step_enter(state, step, STEP(FAILED));
}

static void step_pass(struct state *state, struct step *step)
{
    step->change->rollout->progress_index = state->index;
    if (step_is_of_worker(step)) worker_trial_count_pass(step->change);
    if (step->surge == SURGE_STARTING) {
        step->surge = SURGE_SERVING;
        surge_touch(state, step->name);
        step_enter(state, step, STEP(WAITING));
        return;
    }
    step->change->canary_state.has_passed |=
        step_target(step) != NULL && subject_of(state, step) != NULL;
    remove_surge_replica(state, step);
    step_enter(state, step, STEP(DONE));
    temporary_key_end(state, step);
}

/* ------------------------------------------------------------------ evaluating */

/* Describes the child's failure. While the child is restarting, its agent reports the cause; once
 * it runs again, only its last exit is known, unless a check has caused that. For g_free. */
static char *failure_of(const struct child_record *child)
{
    if (child->desired == BROOD__DESIRED__DESIRED_STOPPED)
        return g_strdup("it was stopped on request before it became stable");
    if (child_is_completed_server(child))
        return g_strdup("it exited successfully, but is expected to keep running");
    if (child->assigned->last_failure != NULL && child->prefetch == NULL)
        return g_strdup(child->assigned->last_failure);
    if (child->failure != BROOD__CHILD_STATUS__FAILURE__NONE || !child->has_exit ||
        child->prefetch != NULL || child->state == BROOD__CHILD_STATE__FAILED)
        return g_strdup(child->reason);
    if (child->exit_oom) return g_strdup("out of memory");
    return g_strdup(exit_text(child->exit_code, 0, child->exit_signal).text);
}

/* A rollback cannot restore the files, but the process still uses what it read earlier. */
static bool reload_has_failed(const struct step *step, const struct child_record *child)
{
    const Brood__Rollout *head = step->change->rollout->head;
    return child_reload_error(child) != NULL &&
           child->assigned->reload_index >= head->create_index && head->rollback_of == NULL;
}

/* A job without dependencies or a policy is only started: it may run for longer than any deadline.
 */
static bool must_complete(const struct change *change)
{
    if (!change_is_job(change)) return false;
    const Brood__UpdatePolicy *update = change->update; /* includes the options of the release */
    if (update->has_deadline_ms) return true;
    if (update->has_on_failure && update->on_failure != ON_FAILURE(CONTINUE)) return true;
    return change->to->rule->update != NULL ||
           (change_follows_order(change) && change->to->rule->n_after > 0);
}

/* A first release is often somebody's first impression, and breaks no key that works. Unless its
 * policy asks for more, a readiness check is therefore proof enough. */
static bool passes_when_ready(const struct step *step, const struct child_record *child)
{
    const struct change *change = step->change;
    return child_is_temporary_key(child) && child->spec->has_readiness && change->from == NULL &&
           !change->update->has_stable_ms;
}

static void evaluate_starting(struct state *state, struct step *step,
                              const struct child_record *child)
{
    bool has_completed = child->state == BROOD__CHILD_STATE__COMPLETED;
    if (change_repeats_job(state, step->change, child)) {
        if (!has_completed) return;
        rollout_request_child(state, child->name, BROOD__CHILD_REQUEST__KIND__START);
    } else if (has_completed || child->desired == BROOD__DESIRED__DESIRED_STOPPED) {
        step_pass(state, step);
    } else if (child_is_up(child) && !must_complete(step->change)) {
        if (child->assigned->checked_index < child->assigned->check_index) return;
        bool known_to_work =
            (step->trusted || passes_when_ready(step, child)) && step->failures == 0;
        if (known_to_work || step->change->update->stable_ms == 0) step_pass(state, step);
        else step_enter(state, step, STEP(WATCHING));
    }
}

/* Ends a prefetch. `destination` may be NULL. */
static void stop_outgoing(struct state *state, const struct step *step,
                          const struct node_record *destination)
{
    struct child_record *next = child_copy(state_child(state, step->name));
    child_plan_stop(state, next, STOP_FOR(RELEASE), REASON_UPDATED);
    child_book_node(next, destination);
    child_store(state, next, "state");
}

/* A child that has passed can still fail, until the whole rollout has ended. */
static void evaluate(struct state *state, struct step *step)
{
    if (step->state == STEP(WAITING)) step_follow_child(state, step);
    if (step->state != STEP(STARTING) && step->state != STEP(WATCHING) && step->state != STEP(DONE))
        return;
    const struct child_record *child = subject_of(state, step);
    if (step_is_of_worker(step) && worker_step_is_futile(state, step, child)) {
        worker_step_excuse(state, step);
        child = subject_of(state, step); /* the temporary key is erased by now */
        /* Nothing else would stop it, once its node has returned and has the artifacts. */
        if (child != NULL && child->prefetch != NULL) stop_outgoing(state, step, NULL);
        return;
    }
    if (child == NULL || step_target(step) == NULL) {
        if (child == NULL && step->state != STEP(DONE)) step_pass(state, step);
        return;
    }
    /* The child may have adopted a process when it was created, or when its node returned. */
    if (step->state == STEP(STARTING) && step->action != STEP_ACTION(NONE) &&
        rollout_confirms_specs(state, step->change->rollout) && adoption_confirm(state, child))
        child = subject_of(state, step);
    if (step->surge != SURGE_STARTING && spec_equal(child->spec, step_target(step)))
        step->release = child->release;
    if (child->spec->scheduled || change_starts_no_run(step->change)) {
        /* Its runs are not part of the rollout. */
        if (step->state != STEP(DONE)) step_pass(state, step);
        return;
    }
    bool given_up = (child->state == BROOD__CHILD_STATE__FAILED || has_quit(state, step, child)) &&
                    child->desired == BROOD__DESIRED__DESIRED_RUNNING;
    bool reloads = step->action == STEP_ACTION(RELOAD);
    uint32_t max_failures = reloads ? 1 : step->change->update->max_failures;
    if (reload_has_failed(step, child)) {
        step_fail(state, step, child, child_reload_error(child));
    } else if (given_up || prefetch_has_failed(child) || step->failures >= max_failures) {
        g_autofree char *reason = failure_of(child);
        step_fail(state, step, child, reason);
    } else if (step->state != STEP(DONE) && change_has_stopped_job(step->change, child)) {
        g_autofree char *reason = advice_append("the job is stopped and has not completed",
                                                ADVICE_START, child->name, NULL);
        step_fail(state, step, NULL, reason);
    } else if (step->state == STEP(STARTING)) {
        evaluate_starting(state, step, child);
    }
}

/* ---------------------------------------------------------------- beginning */

void rollout_request_child(struct state *state, const char *name, Brood__ChildRequest__Kind kind)
{
    Brood__ChildRequest request = BROOD__CHILD_REQUEST__INIT;
    request.kind = kind;
    request.force = true; /* the step has provided for a surge replica */
    if (state_child(state, name) == NULL) return;
    g_autoptr(child_scope) child = child_ref(state_child(state, name));
    if (child_risks_downgrade(child)) return; /* a start would confirm its spec */
    if (child_request_check(state, child, &request, &(struct fault){0}))
        child_request_apply(state, child, &request);
}

void rollout_restart_siblings(struct state *state, const struct rollout *rollout)
{
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count) {
        if (step->state != STEP(FAILED) || step_target(step) == NULL) continue;
        const struct supervisor_record *supervisor =
            state_supervisor(state, step_target(step)->application);
        if (supervisor == NULL || supervisor->reason[0] == '\0') continue;
        g_autoptr(GPtrArray) children = state_supervised(state, supervisor->name);
        EACH_POINTER (const struct child_record, child, children) {
            if (child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
                child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY &&
                child->rare->stopped_by_supervisor)
                rollout_request_child(state, child->name, BROOD__CHILD_REQUEST__KIND__START);
        }
    }
}

/* A child that has failed with this very spec gets another try, unless a schedule decides when it
 * runs. */
static void retry(struct state *state, const struct step *step)
{
    const struct child_record *child = subject_of(state, step);
    if (prefetch_has_failed(child)) {
        prefetch_retry(state, child);
        return;
    }
    bool is_down = child->state == BROOD__CHILD_STATE__FAILED ||
                   child->state == BROOD__CHILD_STATE__BACKOFF || has_quit(state, step, child);
    if (change_is_job(step->change) && child->rare->given_up != NULL) is_down = true;
    bool is_stale = child_reload_error(child) != NULL;
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING || child->spec->scheduled) return;
    if (is_down) rollout_request_child(state, step->name, BROOD__CHILD_REQUEST__KIND__START);
    else if (is_stale) rollout_request_child(state, step->name, BROOD__CHILD_REQUEST__KIND__RELOAD);
}

/* A starting process may have read the old files, so its agent reloads it once it is ready. */
static void begin_reload(struct state *state, struct step *step, const struct child_record *child)
{
    struct fault fault;
    if (child->node == NULL || child->want_down || child->state == BROOD__CHILD_STATE__BACKOFF) {
        retry(state, step);
    } else if (!child_check_can_reload(state, child, &fault)) {
        step_fail(state, step, NULL, fault.detail);
    } else {
        Brood__ChildRequest request = BROOD__CHILD_REQUEST__INIT;
        request.kind = BROOD__CHILD_REQUEST__KIND__RELOAD;
        g_autoptr(child_scope) kept = child_ref(child);
        child_request_apply(state, kept, &request);
    }
}

/* A child may have got its new secrets while the step was waiting. */
static void begin_restart(struct state *state, struct step *step, const struct child_record *child)
{
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING) return;
    bool for_secrets = step->change->rollout->head->kind != ROLLOUT_KIND(RESTART);
    /* The process may be newer than the request, as it is after a suspension. */
    if (!for_secrets && child->epoch > step->change->rollout->head->create_index)
        retry(state, step);
    else if (for_secrets && !change_restarts_child(state, step->change, child)) retry(state, step);
    else if (for_secrets && child_is_in_doubt(child))
        step_fail(state, step, NULL, "its recovered spec may be out of date: apply its manifest");
    else rollout_request_child(state, step->name, BROOD__CHILD_REQUEST__KIND__RESTART);
}

static void create_child(struct state *state, const struct step *step)
{
    const char *name = step->name;
    const struct change *change = step->change;
    /* A job that is tried again may have been removed since. */
    if (state_workload(state, change->name) == NULL) change_put_workload(state, change);
    const struct workload *workload = state_workload(state, change->name);
    Brood__InitialState__Kind initial = change_initial_state(change, name);
    struct child_origin origin = {.stopped = workload->stopped || initial == INITIALLY(STOPPED),
                                  .paused = initial == INITIALLY(PAUSED),
                                  .completed = initial == INITIALLY(COMPLETED)};
    if (change->to->count == COUNT_PER_NODE)
        origin.pinned_node = per_node_node_of(state, change->name, step->name);
    bool keeps_specs = rollout_layer(change->rollout) == LAYER_OPERATION || change->only_secrets;
    child_create(state, name, keeps_specs ? canary_proven(state, workload, name) : change->to,
                 &origin);
}

/* A child that a failed release has left without a node does not count: the next release may have
 * the same mistake. */
static bool is_stranded_already(const struct step *step, const struct child_record *child)
{
    const struct change *change = step->change;
    return child->no_node_fits &&
           (child->has_run || rollout_is_rollback(change->rollout) ||
            (change->from != NULL && spec_equal(child->spec, revision_spec(change->from))));
}

/* Whether the process has the target, but has adopted it or started without the new secrets. */
static bool keeps_old_secrets(const struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    return step->disrupts && child != NULL && child->node != NULL &&
           child->assigned_generation == child->generation &&
           change_restarts_child(state, step->change, child);
}

static void step_begin(struct state *state, struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    struct spec *target = step_target(step);
    step->failures = 0;
    step->counts = step_is_of_worker(step) && worker_step_counts(state, step);
    step->was_stranded = child != NULL && is_stranded_already(step, child);
    step_enter(state, step, STEP(STARTING));
    canary_record_begin(step);
    if (target == NULL) {
        if (child != NULL) child_remove(state, child);
        return;
    }
    if (step_is_of_worker(step)) {
        bool needs_update = worker_step_begin(state, step);
        if (!needs_update) return;
    }
    if (step_needs_surge(state, step, child)) step->surge = SURGE_STARTING;
    g_autofree char *name = step_subject(step);
    struct fault fault;
    if (!check_child_capacity(state, name, target, &fault)) { /* time has passed since the check */
        step_fail(state, step, NULL, fault.detail);
    } else if (step->surge == SURGE_STARTING) {
        surge_create(state, child, step->action == STEP_ACTION(RESTART) ? NULL : step->change->to);
        step->failures = 0; /* the removal of a move's surge replica is not a failure */
    } else if (child == NULL || child->removing) {
        create_child(state, step);
    } else if (step->action == STEP_ACTION(RELOAD)) {
        begin_reload(state, step, child);
    } else if (step->action != STEP_ACTION(NONE) && child_risks_downgrade(child) &&
               !rollout_confirms_specs(state, step->change->rollout)) {
        step_fail(state, step, NULL, REASON_DOWNGRADE);
    } else if (step->action == STEP_ACTION(RESTART)) {
        begin_restart(state, step, child);
    } else {
        if (step->action != STEP_ACTION(NONE)) {
            child_update(state, child, step->change->to, NULL);
            adoption_confirm(state, state_child(state, name));
        }
        if (keeps_old_secrets(state, step))
            rollout_request_child(state, name, BROOD__CHILD_REQUEST__KIND__RESTART);
        if (!change_starts_no_run(step->change)) retry(state, step);
    }
}

static void book_destination(struct state *state, const struct step *step,
                             const struct node_record *node)
{
    const struct child_record *child = node != NULL ? state_child(state, step->name) : NULL;
    if (child == NULL || child_serves(child)) return;
    struct child_record *next = child_copy(child);
    child_book_node(next, node);
    if (next->rare->booked_node != NULL) child_store(state, next, NULL);
    else child_unref(next);
}

static void record_block(struct state *state, struct rollout *rollout,
                         const struct pacer_conclusion *conclusion)
{
    if (conclusion->blocked_by == rollout->blocked_by) return;
    rollout_set_blocked(state, rollout, conclusion->blocked_by);
    string_set(&rollout->head->reason, conclusion->reason != NULL ? conclusion->reason : "");
    string_set(&rollout->head->unplaced, conclusion->unplaced);
    rollout->changed = true;
}

void rollout_defer_if_large(struct rollout *rollout)
{
    if (rollout->step_count > LIMIT_COMMAND_CHILDREN) rollout->is_deferred = true;
}

/* Whether a step that may begin is left to a later command. `in_slot` is the change that last took
 * a slot in this plan, or NULL. Its replicas can share that slot only if they begin together. */
static bool must_defer(const struct state *state, const struct step *step,
                       const struct change *in_slot)
{
    if (step->change == in_slot) return false;
    return step->change->rollout->is_deferred || state->begun_steps >= LIMIT_COMMAND_CHILDREN;
}

static struct pacer_conclusion carry_out_plan(struct state *state, struct rollout *rollout)
{
    uint32_t made = state->made;
    struct pacer *pacer = pacer_open(state, rollout);
    struct pacer_action action;
    const struct change *in_slot = NULL;
    while (pacer_next(pacer, &action)) {
        struct step *step = &rollout->steps[action.position];
        if (action.kind == PACER_BEGIN && must_defer(state, step, in_slot)) {
            rollout->is_deferred = true;
            break;
        }
        switch (action.kind) {
        case PACER_BEGIN:
            state->begun_steps += 1;
            if (step_uses_slot(step) && !step_is_of_worker(step)) in_slot = step->change;
            step_begin(state, step);
            step_index_update(state, step);
            book_destination(state, step, action.destination);
            break;
        case PACER_SKIP: step_skip(state, step); break;
        case PACER_STOP: stop_outgoing(state, step, action.destination); break;
        }
        if (action.kind != PACER_SKIP) suspend_dependents(state, step);
    }
    if (state->made != made && rollout->order != NULL) siblings_set_order(state, rollout->order);
    return pacer_close(pacer);
}

/* ------------------------------------------------------- ending */

static bool has_only_target(const struct state *state, const struct change *change)
{
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children)
        if (!spec_equal(child->spec, change->to->spec)) return false;
    return true;
}

/* Have all of its children passed with the target, and has one of them run it? */
static bool has_run_well(const struct state *state, const struct change *change)
{
    if (change->only_secrets && !has_only_target(state, change)) return false;
    bool returns = rollout_is_rollback(change->rollout), has_run = returns;
    if (change->to == NULL || change->has_no_fallback || (returns && change_is_job(change)))
        return false;
    if (change_download_has_failed(change)) return false;
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = change_step(change, i);
        const struct child_record *child = state_child(state, step->name);
        if (step->action == STEP_ACTION(DELETE) || (step->state == STEP(SKIPPED) && returns) ||
            (step->state == STEP(FAILED) && step->was_stranded) || step->excused)
            continue;
        if (step->state != STEP(DONE)) return false;
        has_run = has_run || step->trusted ||
                  (child != NULL && child->desired == BROOD__DESIRED__DESIRED_RUNNING);
    }
    if (revision_count(change->to) != COUNT_ON_DEMAND) return has_run;
    return change->canary_state.has_passed || (returns && !change->canary_state.lacks_proof);
}

/* What an aborted or undone rollout has finished is not recorded: a later rollback would return to
 * a mix of two releases. */
static void record_outcome(struct state *state, const struct rollout *rollout,
                           Brood__Rollout__State end)
{
    if (end == ROLLOUT(ABORTED) || rollout->successor != 0 ||
        rollout_layer(rollout) == LAYER_OPERATION)
        return;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (!change->unchanged && has_run_well(state, change) && !change_starts_no_run(change))
            workload_set_ran_well(state, change->name, revision_spec(change->to), true);
    }
}

/* A pruned service stays until its last replica goes. Sleeping keys have no steps, so their
 * service goes only if the rollout has reached its goal. */
static void remove_emptied_workloads(struct state *state, const struct rollout *ended)
{
    EACH_IN (const struct change, change, ended->changes, ended->change_count) {
        if (change->to != NULL || change->unchanged) continue;
        const struct workload *workload = state_workload(state, change->name);
        if (workload == NULL || (workload->wanted->count == COUNT_ON_DEMAND &&
                                 ended->head->state != ROLLOUT(SUCCEEDED)))
            continue;
        if (state_single_child(state, change->name) == NULL &&
            !workload_has_replicas(state, change->name))
            workload_delete(state, change->name, DATA_KEPT);
    }
}

void rollout_end(struct state *state, struct rollout *rollout, Brood__Rollout__State end,
                 const char *reason)
{
    secrets_end_pending(state, rollout->head->create_index, end == ROLLOUT(SUCCEEDED));
    record_outcome(state, rollout, end);
    worker_steps_stop_waiting(state, rollout);
    EACH_IN (struct step, step, rollout->steps, rollout->step_count) {
        /* The child may be restarting still, and its surge replica be all that serves. That then
         * stays for as long as it would after a restart of this child alone. */
        if (step->surge == SURGE_SERVING && step->action == STEP_ACTION(RESTART)) {
            step->surge = SURGE_NONE;
            surge_touch(state, step->name);
        }
        remove_surge_replica(state, step);
        temporary_key_end(state, step);
        /* The node reports the fetch again, and prefetch_apply_status decides who may stop the
         * child. */
        const struct child_record *child = state_child(state, step->name);
        if (child != NULL && child->prefetch != NULL && child->prefetch->done)
            prefetch_retry(state, child);
        if (step->state == STEP(WAITING)) step_set_state(step, STEP(SKIPPED));
    }
    downloads_end(rollout);
    rollout_enter(state, rollout, end, reason);
    trials_review(state, rollout);
    if (end == ROLLOUT(SUCCEEDED)) worker_steps_clear_failures(state, rollout);
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (end == ROLLOUT(SUCCEEDED)) inboxes_touch_release(state, change->name);
    remove_emptied_workloads(state, rollout);
    releases_record_end(state, rollout);
}

void rollout_withdraw_runs(struct state *state, const struct rollout *rollout)
{
    for (size_t i = 0; i < rollout->step_count; i++) {
        const struct step *step = &rollout->steps[i], *holder = state_step(state, step->name);
        const struct child_record *job = state_child(state, step->name);
        if (job == NULL || !change_is_job(step->change) || !spec_is_job(job->spec) ||
            !spec_equal(job->spec, revision_spec(step->change->to)))
            continue;
        /* The run may belong to a later release, or have been started by hand. */
        const Brood__Run *run = child_current_run(job);
        if (run == NULL) continue;
        bool is_own =
            holder != NULL ? holder == step : run->create_index <= rollout->head->modify_index;
        if (is_own) run_withdraw(state, job);
    }
}

static void collect_with_state(const struct child_record *child, GPtrArray *children)
{
    if (child != NULL && (child->stored != NULL || child_owes_handoff(child)))
        g_ptr_array_add(children, child_copy(child));
}

void rollout_discard_states(struct state *state, uint64_t number)
{
    struct rollout *rollout = rollout_edit(state, state_rollout(state, number));
    MESSAGE_SET(rollout->head, discard_state, true);
    g_autoptr(GPtrArray) children = g_ptr_array_new();
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->unchanged) continue;
        const struct workload *workload = state_workload(state, change->name);
        if (workload != NULL) workload_discard_idle_states(state, workload);
        collect_with_state(state_child(state, change->name), children);
        EACH_CHILD (child, walk_service_children(state, change->name, NULL))
            collect_with_state(child, children);
    }
    EACH_POINTER (struct child_record, next, children) {
        if (child_owes_handoff(next)) child_want_down(state, next, -1);
        handoff_discard(state, next);
        child_store(state, next, NULL);
    }
}

char *rollout_last_failure(const struct rollout *rollout, const char *prefix)
{
    const Brood__FailingChild *last = rollout->head->failing[rollout->head->n_failing - 1];
    return g_strdup_printf("%s'%s' has failed: %s", prefix, last->name, last->reason);
}

static void succeed(struct state *state, struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (!change->has_no_fallback) continue;
        g_autofree char *reason =
            g_strdup_printf(NO_FALLBACK "'%s' has failed with its previous spec", change->name);
        rollout_end(state, rollout, ROLLOUT(FAILED), reason);
        return;
    }
    rollout_end(state, rollout, ROLLOUT(SUCCEEDED), "");
    const struct rollout *undone = state_rollout(state, rollout->undoes);
    if (undone == NULL) return;
    g_autofree char *reason = undone->successor == rollout->head->create_index
                                  ? g_strdup(undone->head->reason)
                                  : g_strdup_printf("it was rolled back by %s", rollout->head->id);
    rollout_enter(state, rollout_edit(state, undone), ROLLOUT(ROLLED_BACK), reason);
}

/* The only remaining children have their target but cannot run on any node. The release is not at
 * fault, so it is not rolled back, but it does not count as a success either. */
static void end_stranded(struct state *state, struct rollout *rollout)
{
    EACH_IN (struct step, step, rollout->steps, rollout->step_count) {
        if (step->state != STEP(STARTING)) continue;
        const struct child_record *child = subject_of(state, step);
        g_autofree char *condition = child_condition(child);
        step_fail(state, step, child, condition);
        step->was_stranded = true;
    }
    const Brood__Rollout *head = rollout->head;
    if (head->n_failing == 0) return; /* they were keys, and have been excused */
    const Brood__FailingChild *last = head->failing[head->n_failing - 1];
    g_autofree char *reason = g_strdup_printf(
        "all other children are done, but '%s' cannot run at present (%s); it starts with its new "
        "spec as soon as it can%s",
        last->name, last->reason,
        secrets_pending(state, head->create_index) != 0
            ? ". The new values of secrets are discarded, so set them again"
            : "");
    rollout_end(state, rollout, ROLLOUT(FAILED), reason);
}

/* Called before the rollout writes: returns false, and pauses it, if its token has ended.
 * `failure` is the reason for a rollback, or NULL. The request that begins a rollout was
 * admitted in time, even if it is applied a moment after the expiry. */
static bool keeps_token(struct state *state, struct rollout *rollout, const char *failure)
{
    if (rollout->head->create_index == state->index ||
        !rollout_token_has_ended(state, rollout, state->stamp_ms))
        return true;
    const struct token_record *record = state_token(state, rollout->token);
    g_autofree char *reason =
        g_strdup_printf("%s%sthe rollout's token %s has %s; use another token to resume or "
                        "roll back the rollout",
                        failure != NULL ? failure : "", failure != NULL ? "; " : "", rollout->token,
                        record != NULL ? "expired" : "been revoked");
    rollout_enter(state, rollout, ROLLOUT(PAUSED), reason);
    return false;
}

static const char *promotion_reason(const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (canary_needs_promotion(change) && revision_count(change->to) == COUNT_ON_DEMAND &&
            !change->canary_state.has_passed)
            return "no worker was able to try the new release; promote it, or roll it back";
    }
    return "its canaries have passed; promote it, or roll it back";
}

/* Begins the steps that are allowed to begin, and handles the case that none is. */
static void pace(struct state *state, struct rollout *rollout)
{
    /* A review may derive the steps again, which replaces the rollout's array. */
    g_autoptr(GPtrArray) canary_changes = g_ptr_array_ref(rollout_canary_changes(rollout));
    EACH_POINTER (struct change, change, canary_changes)
        if (!worker_trial_review(state, change)) return;
    if (rollout->by_state[STEP(WAITING)] > 0 && !keeps_token(state, rollout, NULL)) return;
    if (!canary_review(state, rollout)) return;
    struct pacer_conclusion conclusion = carry_out_plan(state, rollout);
    if (conclusion.outcome == PACER_SUCCEEDED && rollout_add_late_steps(state, rollout))
        conclusion.outcome = PACER_CONTINUES;
    downloads_hold(rollout, &conclusion);
    temporary_keys_hold(state, rollout, &conclusion);
    /* The rollout is advanced again after its last step, and then fails. */
    if (downloads_have_failed(rollout)) conclusion.outcome = PACER_CONTINUES;
    switch (conclusion.outcome) {
    case PACER_CONTINUES: record_block(state, rollout, &conclusion); break;
    case PACER_NEEDS_PROMOTION:
        rollout_enter(state, rollout, ROLLOUT(PAUSED), promotion_reason(rollout));
        MESSAGE_SET(rollout->head, awaits_promotion, true);
        break;
    case PACER_SUCCEEDED: succeed(state, rollout); break;
    case PACER_STRANDED: end_stranded(state, rollout); break;
    }
    g_free(conclusion.reason);
}

/* The entries that have failed decide for the whole release. If they disagree, a pause leaves the
 * choice to the operator. */
static Brood__UpdatePolicy__OnFailure failure_action(const struct rollout *rollout)
{
    Brood__UpdatePolicy__OnFailure action = ON_FAILURE(CONTINUE);
    EACH_CHANGE_WITH_STEP (change, rollout, STEPS_FAILED) {
        if (change->update->on_failure != ON_FAILURE(CONTINUE)) action = change->update->on_failure;
        if (action == ON_FAILURE(PAUSE)) return action;
    }
    EACH_POINTER (const struct change, change, rollout_canary_changes(rollout)) {
        if (!change_download_has_failed(change)) continue;
        if (change->update->on_failure != ON_FAILURE(CONTINUE)) action = change->update->on_failure;
        if (action == ON_FAILURE(PAUSE)) return action;
    }
    return action;
}

/* A rollout's number is the index that made it, so a command can begin only one. */
static void roll_back(struct state *state, struct rollout *rollout)
{
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout->head->create_index);
    if (releases->len == 0) { /* it has changed no spec, count or policy */
        g_autofree char *reason = rollout_last_failure(rollout, NO_FALLBACK);
        rollout_end(state, rollout, ROLLOUT(FAILED), reason);
    } else if (state_rollout(state, state->index) != NULL) {
        rollout->is_deferred = true;
    } else {
        rollback_after_failure(state, rollout);
    }
}

/* A rollback that fails stops immediately, and begins no other: continuing would take down what
 * still works. */
static void handle_failure(struct state *state, struct rollout *rollout, bool has_open_steps)
{
    const Brood__Rollout *head = rollout->head;
    bool returns = rollout_is_rollback(rollout);
    const char *prefix = returns ? "the rollback has stopped, because " : "";
    if (head->kind == ROLLOUT_KIND(SECRETS) && rollout->changes[0].only_secrets &&
        secrets_pending(state, head->create_index) == 0)
        prefix = "the new secrets remain stored, but ";
    g_autofree char *reason = rollout_last_failure(rollout, prefix);
    Brood__UpdatePolicy__OnFailure on_failure = failure_action(rollout);
    bool keeps_specs = rollout_keeps_specs(rollout);
    bool has_no_way_back = returns || (keeps_specs && on_failure != ON_FAILURE(PAUSE));
    if (has_no_way_back || (on_failure == ON_FAILURE(CONTINUE) && !has_open_steps)) {
        rollout_end(state, rollout, ROLLOUT(FAILED), reason);
    } else if (on_failure == ON_FAILURE(ROLLBACK)) {
        if (keeps_token(state, rollout, reason)) roll_back(state, rollout);
    } else if (on_failure == ON_FAILURE(PAUSE)) {
        rollout_enter(state, rollout, ROLLOUT(PAUSED), reason);
    } else {
        pace(state, rollout);
    }
}

/* Evaluating may touch more steps. Those before the present one are left for the next call. */
static void evaluate_touched(struct state *state, struct rollout *rollout)
{
    size_t first = rollout->touched_first, end = rollout->touched_end;
    rollout->touched_first = rollout->step_count;
    rollout->touched_end = 0;
    for (size_t i = first; i < MAX(end, rollout->touched_end); i++) {
        struct step *step = &rollout->steps[i];
        if (step->touched) evaluate(state, step);
        step->touched = false;
    }
}

void rollout_advance(struct state *state, struct rollout *rollout)
{
    const size_t *counts = rollout->by_state;
    if (rollout->head->superseded_by != NULL) {
        rollout_end(state, rollout, ROLLOUT(ABORTED), rollout->head->reason);
        return;
    }
    evaluate_touched(state, rollout);
    bool canary_has_failed = rollout->head->awaits_promotion && counts[STEP(FAILED)] > 0;
    if (rollout->head->state == ROLLOUT(PAUSED) && !canary_has_failed) return;
    downloads_review(state, rollout);
    bool has_open_steps =
        counts[STEP(WAITING)] + counts[STEP(STARTING)] + counts[STEP(WATCHING)] > 0;
    if (counts[STEP(FAILED)] > 0 || downloads_have_failed(rollout))
        handle_failure(state, rollout, has_open_steps);
    else pace(state, rollout);
}

/* --------------------------------------------------------------------- time */

static void stop_overdue_job(struct state *state, const struct step *step)
{
    const struct child_record *job = state_child(state, step->name);
    if (job != NULL && change_is_job(step->change) &&
        spec_equal(job->spec, revision_spec(step->change->to)))
        run_stop_overdue(state, job);
}

/* Fails the steps that are not ready; if none has begun, those that wait. A step that is being
 * watched is about to make progress, and a wait for sleep has its own deadline. */
static void miss_deadline(struct state *state, struct rollout *rollout)
{
    downloads_miss_deadline(rollout);
    Brood__RolloutStep__State late = STEP(WAITING);
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count)
        if (step->state == STEP(STARTING) || step->state == STEP(WATCHING) ||
            worker_step_awaits_sleep(state, step))
            late = STEP(STARTING);
    EACH_IN (struct step, step, rollout->steps, rollout->step_count) {
        if (step->state != late) continue;
        const struct child_record *child = late == STEP(STARTING) ? subject_of(state, step) : NULL;
        g_autofree char *why =
            child != NULL ? child_condition(child) : g_strdup(rollout->head->reason);
        g_autofree char *reason =
            g_strdup_printf("the deadline of %" G_GINT64_FORMAT " ms has passed; %s",
                            step->change->update->deadline_ms, why);
        step_fail(state, step, child, reason);
        if (late == STEP(STARTING)) stop_overdue_job(state, step);
    }
    rollout->progress_index = state->index;
}

bool rollout_time_out(struct state *state, const Brood__RolloutTimeout *command)
{
    const struct rollout *found = state_rollout(state, command->rollout);
    if (found == NULL || !rollout_is_active(found)) return false;
    struct rollout *rollout = rollout_edit(state, found);
    /* Deferred steps have only waited for this command, so they get the whole deadline. */
    if (rollout->is_deferred) rollout->progress_index = state->index;
    rollout->is_deferred = false;
    EACH_STEP (step, rollout, STEPS_WATCHING) {
        if (step->since_index <= command->stable_index &&
            (!command->has_stable_ms || step->change->update->stable_ms <= command->stable_ms))
            step_pass(state, step);
    }
    if (rollout->head->state == ROLLOUT(RUNNING) &&
        rollout->progress_index <= command->deadline_index)
        miss_deadline(state, rollout);
    return rollout->changed;
}
