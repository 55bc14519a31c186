/* children.c — the commands for one child. */
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/saved_files.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/child/budget.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/child_requests.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/sleep_wait.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/child/state_writes.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/secrets.h"
#include "raft_fsm/rollout/canary.h"
#include "raft_fsm/rollout/removal.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/host_claims.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

/* ------------------------------------------------------------------- specs */

/* A run that has no node yet may be replaced by one with a corrected spec. So may that of a
 * transient child, which is restarted for a new spec like any other. */
static bool check_no_run(const struct child_record *old, const Brood__ChildSpec *spec,
                         struct fault *fault)
{
    const Brood__Run *run = child_current_run(old);
    if (run == NULL) return true;
    message_autofree Brood__ChildSpec *before = child_unpack_spec(old, old->spec, NULL);
    bool is_replaced =
        old->node == NULL ? !run->has_due_at : !spec_is_job(child_assigned_spec(old));
    if (is_replaced && child_queued_run(old) == NULL && spec_needs_restart(before, spec))
        return true;
    return fault_set(fault, FAULT_CONFLICT, "",
                     "run %" G_GUINT64_FORMAT
                     " of '%s' is still in progress; no new run was started",
                     run->number, old->name);
}

/* Only a release follows the update policy, so it alone changes a deployed workload. */
static bool check_spec_change(const struct state *state, const struct child_record *old,
                              const Brood__PutChild *command, bool changes_secrets,
                              struct fault *fault)
{
    bool needs_release = state_workload(state, old->name)->deployed && !command->adopt;
    if (!needs_release && !command->keeps_spec) return true;
    g_autoptr(spec_scope) spec = spec_new(command->spec);
    bool is_same = spec_equal(old->spec, spec) && !changes_secrets;
    if (!is_same && needs_release) {
        fault_set(fault, FAULT_EXISTS, "/name", "'%s' is a deployed workload", old->name);
        return fault_advise(fault, ADVICE_APPLY, old->name, NULL);
    }
    /* After a recovery, even the stored spec would replace the newer one that the node has. */
    if (command->keeps_spec && child_is_in_doubt(old) && old->rare->recovery->differs)
        is_same = false;
    if (is_same) return true;
    fault_set(fault, FAULT_EXISTS, "/name", "child '%s' already exists with a different spec",
              old->name);
    return fault_advise(fault, ADVICE_REPLACE, old->name, NULL);
}

Brood__ChildSpec *put_child_inherit(const struct state *state, const Brood__PutChild *command,
                                    struct fault *fault)
{
    const struct workload *source = state_workload(state, command->like);
    if (source == NULL) {
        state_no_workload(state, command->like, fault);
        g_strlcpy(fault->field, "/like", sizeof fault->field);
        return NULL;
    }
    const struct spec *accepted = canary_accepted(state, source)->spec;
    if (adoption_doubts_spec(state, source->name, accepted, NULL)) {
        fault_set(fault, FAULT_CONFLICT, "/like", "'%s': " REASON_DOWNGRADE, source->name);
        return NULL;
    }
    message_autofree Brood__ChildSpec *spec = spec_unpack(accepted);
    return spec_inherit(command->spec, spec, fault);
}

static bool may_put(const struct state *state, const Brood__PutChild *command,
                    struct apply_result *result)
{
    const Brood__ChildSpec *spec = command->spec;
    const struct child_record *old = state_child(state, spec->name);
    struct fault *fault = &result->fault;
    bool creates = old == NULL || old->removing;
    if (old != NULL) result->child = child_ref(old);
    if (!creates && command->create_only)
        return fault_set(fault, FAULT_EXISTS, "/name", "child '%s' already exists", old->name);
    if (!check_condition(command->condition, old != NULL ? old->modify_index : 0, fault))
        return false;
    if (!check_not_managed(old, "", fault)) return false;
    if (state_service(state, spec->name) != NULL)
        return check_name_free(state, spec->name, "/name", fault);
    if (command->begins_run && spec->restart == BROOD__RESTART_POLICY__PERMANENT)
        return fault_set(fault, FAULT_INVALID, "/restart",
                         "cannot start a run of a permanent child: set 'restart' to 'temporary'");
    if (command->begins_run && !creates && !check_no_run(old, spec, fault)) return false;
    if (command->begins_run && spec->schedule != NULL)
        return fault_set(fault, FAULT_INVALID, "/schedule",
                         "this request does not accept a job with a schedule: create the job with "
                         "PUT, then start it with /trigger");
    if (spec->on_demand != NULL)
        return fault_set(fault, FAULT_INVALID, "/on_demand",
                         "'on_demand' requires a service with 'count: on_demand'");
    if (spec->service != NULL)
        return fault_set(
            fault, FAULT_INVALID, "/service",
            "this field is set by the servers; to create a service, set 'count' in a manifest");
    if (!check_workload_name(state, spec->name, spec->application, false, "/name", fault))
        return false;
    if (!host_claims_check(state, &command->spec, 1, "/expose/hosts", fault)) return false;
    bool changes_secrets = secrets_change_spec(state, result->secrets, spec);
    struct capacity_request room = {
        .application = spec->application,
        .joining = old == NULL || strcmp(old->spec->application, spec->application) != 0,
        .field = "/application"};
    if (!check_image_can_run(state, spec, NULL, fault)) return false;
    if (!check_blobs_exist(state, spec, NULL, NULL, fault)) return false;
    if (!removed_data_check(state, spec, COUNT_SINGLE, "/name", fault)) return false;
    if (!check_targets(state, &command->spec, 1, "/placement/same_node_as", fault)) return false;
    if ((creates || room.joining > 0) && !check_supervisor_capacity(state, &room, fault))
        return false;
    if (!command->adopt &&
        !check_stays_in_application(state, spec->name, spec->application, "", fault))
        return false;
    if (creates && !check_name_free(state, spec->name, "/name", fault)) return false;
    if (!creates && !check_spec_change(state, old, command, changes_secrets, fault)) return false;
    if (!check_cluster_capacity(state, old == NULL, "", fault)) return false;
    result->created = creates;
    return true;
}

bool check_put_child(const struct state *state, const Brood__PutChild *command,
                     struct apply_result *result)
{
    if (!may_put(state, command, result)) return false;
    result->plan = g_ptr_array_new_with_free_func(message_free);
    plan_puts(state, (Brood__ChildSpec *const *)&command->spec, 1, result->plan);
    plan_add_warnings(state, &command->spec, 1, NULL, NULL, result->plan);
    plan_step_add_data(state, result->plan->pdata[0], command->spec->application, COUNT_SINGLE);
    secrets_describe(state, &command->spec, 1, result);
    return true;
}

static void child_put_spec(struct state *state, const Brood__ChildSpec *message,
                           struct apply_result *result)
{
    const char *name = message->name;
    const struct child_record *old = state_single_child(state, name);
    g_autoptr(spec_scope) spec = spec_new(message);
    result->created = old == NULL;
    result->changed = result->created || !spec_equal(old->spec, spec);
    if (result->changed) {
        const struct workload *workload = state_workload(state, name);
        g_autoptr(revision_scope) revision = workload_revise(
            workload, spec, COUNT_SINGLE, workload != NULL ? workload->wanted->rule : NULL, NULL);
        if (workload == NULL || !spec_equal(workload->wanted->spec, spec)) {
            rollouts_record_write(state, name);
            releases_record_put(state, name, revision);
            workload_set_wanted(state, name, revision, (struct workload_origin){0});
        }
        if (result->created) child_create(state, name, revision, &(struct child_origin){0});
        else child_update(state, old, revision, message);
    }

    if (adoption_confirm(state, state_child(state, message->name))) result->changed = true;
}

/* Starts a child that has ended or was stopped, unless its new spec has done so. */
static bool start_again(struct state *state, const struct child_record *child)
{
    if (child_wants_to_run(child)) return false;
    struct child_record *next = child_copy(child);
    next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    if (next->node == NULL) child_make_pending(state, next);
    run_begin_after_stop(state, next);
    child_store(state, next, "start");
    return true;
}

/* As with a new spec, a PUT makes a release without a rollout, and restarts its child at once. */
static void deliver_secrets(struct state *state, const char *name, bool has_new_spec)
{
    const struct child_record *child = state_child(state, name);
    if (spec_is_job(child_assigned_spec(child)) || spec_is_job(child->spec)) return;
    if (!has_new_spec) {
        rollouts_record_write(state, name);
        releases_record_put(state, name, state_workload(state, name)->wanted);
    }
    /* A child whose artifacts are being fetched is restarted when they have arrived. */
    if (child->prefetch == NULL && child_match_secrets(state, child, 0) != SECRETS_CURRENT)
        rollout_request_child(state, name, BROOD__CHILD_REQUEST__KIND__RESTART);
}

void apply_put_child(struct state *state, const Brood__PutChild *command,
                     struct apply_result *result)
{
    if (!may_put(state, command, result)) return;
    secrets_store(state, result->secrets, &command->spec, 1, false);
    child_put_spec(state, command->spec, result);
    if (secrets_have_changes(result->secrets)) {
        const char *name = command->spec->name;
        deliver_secrets(state, name, state_workload(state, name)->spec_index == state->index);
        result->changed = true;
    }
    if (command->begins_run) {
        bool has_started = start_again(state, state_child(state, command->spec->name));
        if (has_started) {
            adoption_confirm(state, state_child(state, command->spec->name));
            result->changed = true;
        }
    }
    child_unref(result->child);
    result->child = child_ref(state_child(state, command->spec->name));
}

/* ---------------------------------------------------------------- requests */

/* As in a rollout, a running child is stopped only if it can be placed again. */
static bool check_restart(const struct state *state, const struct child_record *child,
                          struct fault *fault)
{
    if (child->state != BROOD__CHILD_STATE__RUNNING || child->want_down) return true;
    g_auto(fit_scope) fit = fit_open(state, child, child);
    struct node_load own = state_node_load(state, state_node(state, child->node));
    if (fit_allows(&fit, own.node) || fit_find(&fit, NULL, NULL) != NULL) return true;
    g_autofree char *why = fit_describe(&fit, &own);
    return fault_set(fault, FAULT_CONFLICT, "", "cannot restart '%s': no node fits (%s: %s)",
                     child->name, child->node, why);
}

/* A refusal omits the child, whose ETag a client would mistake for that of the state. */
static bool check_replace_state(const struct state *state, const struct child_record *child,
                                const Brood__ChildRequest *command, struct fault *fault)
{
    if (!check_condition(command->condition, stored_state_text_index(child->stored), fault))
        return false;
    if (!child_request_check(state, child, command, fault)) return false;
    if (!state_replacement_check(state, child->spec, child->stored, command->state, fault))
        return false;
    if (!budget_check_member(state, child, fault)) return false;
    return check_restart(state, child, fault);
}

/* These requests for a worker are about its key, which the first two create if necessary. Returns
 * the equivalent request, for message_free; or NULL for any other name or kind. */
static Brood__KeyRequest *request_for_key(const Brood__ChildRequest *command)
{
    Brood__KeyRequest request = BROOD__KEY_REQUEST__INIT;
    switch (command->kind) {
    case BROOD__CHILD_REQUEST__KIND__START: request.kind = BROOD__KEY_REQUEST__KIND__WAKE; break;
    case BROOD__CHILD_REQUEST__KIND__REPLACE_STATE:
        request.kind = BROOD__KEY_REQUEST__KIND__REPLACE_STATE;
        break;
    case BROOD__CHILD_REQUEST__KIND__REMOVE: request.kind = BROOD__KEY_REQUEST__KIND__REMOVE; break;
    default: return NULL;
    }
    g_autofree char *service = key_name_service(command->name);
    if (service == NULL) return NULL;
    request.service = service;
    request.key = (char *)key_name_key(command->name);
    request.state = command->state;
    request.condition = command->condition;
    MESSAGE_BORROW(&request, parameters, command);
    return message_copy(&request.base);
}

static bool check_request_for_key(const struct state *state, const Brood__ChildRequest *command,
                                  const Brood__KeyRequest *request, struct apply_result *result)
{
    if (!check_key_request(state, request, result)) return false;
    g_autoptr(child_scope) worker = state_child_or_sleeper(state, command->name);
    if (command->kind == BROOD__CHILD_REQUEST__KIND__REPLACE_STATE)
        return worker == NULL || worker->removing ||
               check_replace_state(state, worker, command, &result->fault);
    if (worker == NULL || worker->removing)
        return check_condition(command->condition, 0, &result->fault);
    result->child = child_ref(worker);
    if (!check_condition(command->condition, worker->modify_index, &result->fault)) return false;
    if (command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE) return true;
    return child_request_check(state, worker, command, &result->fault);
}

static void apply_request_for_key(struct state *state, const Brood__ChildRequest *command,
                                  const Brood__KeyRequest *request, struct apply_result *result)
{
    apply_key_request(state, request, result);
    if (command->kind != BROOD__CHILD_REQUEST__KIND__START) return;
    /* Unlike a visitor, an operator also ends a restart delay, or a stop by the supervisor. */
    result->changed |= child_request_apply(state, state_child(state, command->name), command);
}

static GPtrArray *only_name(const Brood__ChildRequest *command)
{
    GPtrArray *names = g_ptr_array_new();
    g_ptr_array_add(names, command->name);
    return names;
}

/* A replica leaves its dependents the others, and a surge replica takes the child's place. */
static bool check_dependents(const struct state *state, const Brood__ChildRequest *command,
                             struct apply_result *result)
{
    const struct workload *workload = state_workload(state, command->name);
    if (workload == NULL || command->force) return true;
    bool interrupts = command->kind == BROOD__CHILD_REQUEST__KIND__STOP ||
                      command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE ||
                      (command->kind == BROOD__CHILD_REQUEST__KIND__RESTART &&
                       !revision_starts_first(workload->wanted));
    g_autoptr(GPtrArray) names = only_name(command);
    return !interrupts || check_no_dependents(state, names, names, result);
}

bool check_child_request(const struct state *state, const Brood__ChildRequest *command,
                         struct apply_result *result)
{
    message_autofree Brood__KeyRequest *for_key = request_for_key(command);
    if (for_key != NULL) return check_request_for_key(state, command, for_key, result);
    if (command->n_parameters > 0)
        return fault_set(&result->fault, FAULT_INVALID, "/parameters",
                         "only a key, which is named SERVICE/KEY, has parameters");
    g_autoptr(child_scope) child = state_child_or_sleeper(state, command->name);
    if (child == NULL || state_supervisor(state, child->spec->application) == NULL)
        return state_no_child(state, command->name, "", &result->fault);
    if (command->kind == BROOD__CHILD_REQUEST__KIND__REPLACE_STATE)
        return check_replace_state(state, child, command, &result->fault);
    result->child = child_ref(child);
    bool stops = command->kind == BROOD__CHILD_REQUEST__KIND__STOP ||
                 command->kind == BROOD__CHILD_REQUEST__KIND__RESTART;
    bool may_surge = command->kind == BROOD__CHILD_REQUEST__KIND__RESTART && !command->force &&
                     !command->discard_state;
    struct fault *fault = &result->fault;
    if (!check_condition(command->condition, child->modify_index, fault)) return false;
    if (command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE &&
        !check_removal_capacity(state, command->name, fault))
        return false;
    if (child_request_needs_worker(child, command)) {
        if (!child_request_check_asleep(state, child, command, fault)) return false;
        result->needs_worker = true;
    }
    if (!child_request_check(state, child, command, fault)) return false;
    if (!check_dependents(state, command, result)) return false;
    if (stops && !command->force && !budget_check_member(state, child, fault)) return false;
    if (command->kind == BROOD__CHILD_REQUEST__KIND__RESTART && !check_restart(state, child, fault))
        return false;
    if (!may_surge) return true;
    return surge_check_restart(state, child, fault);
}

void apply_child_request(struct state *state, const Brood__ChildRequest *command,
                         struct apply_result *result)
{
    if (!check_child_request(state, command, result)) return;
    if (command->kind == BROOD__CHILD_REQUEST__KIND__STOP)
        rollouts_record_stop(state, command->name);
    message_autofree Brood__KeyRequest *for_key = request_for_key(command);
    if (for_key != NULL) {
        apply_request_for_key(state, command, for_key, result);
    } else if (command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE &&
               state_single_child(state, command->name) != NULL &&
               state_service(state, command->name) == NULL) {
        g_autoptr(GPtrArray) names = only_name(command);
        result->rollout = workloads_remove(state, names);
        result->changed = true;
    } else {
        result->changed = child_request_apply(state, sleeper_load(state, command->name), command);
    }
    const struct child_record *now = state_child(state, command->name);
    child_unref(result->child);
    result->child = now != NULL ? child_ref(now) : NULL;
}

void apply_forget(struct state *state, const Brood__Forget *command, struct apply_result *result)
{
    if (command->unused) retention_sweep(state);
    for (size_t i = 0; i < command->n_items; i++) {
        const struct child_record *child = state_child(state, command->items[i]->name);
        /* The record of a worker that is in use may change all the time. */
        if (child != NULL && child_is_left_to_sleep(child)) {
            if (child->assigned->sleep_by_ms > state_steady_ms(state)) continue;
            sleep_wait_expire(state, child);
            result->changed = true;
            continue;
        }
        if (child == NULL || child->modify_index != command->items[i]->modify_index)
            continue; /* decided on stale state */
        if (child->is_worker) {
            if (worker_unwanted_at_ms(child) == 0 || worker_is_kept_by_rollout(state, child))
                continue;
            worker_retire(state, child);
        } else {
            if (child->rare->ended_at_ms == 0 || child->node != NULL || child->inbox != NULL)
                continue;
            if (saved_files_has_versions(child->files))
                state_record_child(state, child, "data_left_behind",
                                   "its retain_ms has passed, so its saved files are deleted");
            child_erase(state, child);
        }
        result->changed = true;
    }
}
