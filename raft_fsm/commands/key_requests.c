/* key_requests.c — requests for one key of an on-demand service. */
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/child/assignment.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/state_writes.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/workloads.h"

#define KEY_REQUEST(kind) BROOD__KEY_REQUEST__KIND__##kind

static bool refuse_unknown_key(const Brood__KeyRequest *command, struct fault *fault)
{
    return fault_set(fault, FAULT_NOT_FOUND, "", "key '%s/%s' not found", command->service,
                     command->key);
}

static bool check_creation(const struct workload *service, const Brood__KeyRequest *command,
                           struct fault *fault)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    /* A visitor cannot give parameters. */
    bool is_open =
        spec_on_demand(spec)->auto_create && parameters_find_missing(spec, PARAMETERS_NONE) == NULL;
    if (command->visitor && !is_open) return refuse_unknown_key(command, fault);
    return parameters_check_new(spec, PARAMETERS_OF(command), fault);
}

static bool check_blobs(const struct state *state, const Brood__ChildSpec *spec,
                        const Brood__KeyRequest *command, struct fault *fault)
{
    EACH_REPEATED (const Brood__StringEntry, entry, command, parameters) {
        if (!parameter_names_blob(spec, entry->key) || state_blob(state, entry->value) != NULL)
            continue;
        g_autofree char *field = g_strconcat("/parameters/", entry->key, NULL);
        fault_set(fault, FAULT_NOT_FOUND, field,
                  "the parameter '%s' refers to blob %s, which was not found", entry->key,
                  entry->value);
        return fault_advise(fault, ADVICE_PUSH_ARTIFACT, NULL, NULL);
    }
    return true;
}

/* Checks that the key exists or may be created, and may have the command's parameters. */
static bool check_key(const struct state *state, const Brood__KeyRequest *command, const char *name,
                      struct fault *fault)
{
    const struct workload *service = state_service(state, command->service);
    if (command->visitor && command->n_parameters > 0)
        return fault_set(fault, FAULT_INVALID, "/parameters", "a visitor cannot give parameters");
    if (!key_exists(state, name) && !check_creation(service, command, fault)) return false;
    if (command->n_parameters == 0) return true;
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    if (!parameters_check_given(spec, PARAMETERS_OF(command), fault)) return false;
    return check_blobs(state, spec, command, fault);
}

static bool check_wake(const struct state *state, const Brood__KeyRequest *command,
                       const char *name, struct apply_result *result)
{
    const struct workload *service = state_service(state, command->service);
    if (!check_key(state, command, name, &result->fault)) return false;
    if (!key_check_wake(state, service, command->key, &result->fault)) return false;
    if (!worker_queue_check(state, service->name, name, &result->fault)) return false;
    const struct child_record *child = state_child(state, name);
    result->created = !key_exists(state, name);
    result->changed = child == NULL || child_falls_asleep(child) ||
                      child->desired == BROOD__DESIRED__DESIRED_STOPPED ||
                      worker_needs_request(child, state->steady_ms) ||
                      worker_needs_claim(state, child, state->steady_ms) ||
                      key_parameters_differ(state, name, PARAMETERS_OF(command));
    return true;
}

/* Removed keys must not become a way around the limits of their service. */
static bool check_room_to_keep(const struct state *state, const char *service, const char *name,
                               struct fault *fault)
{
    const struct key_table *removed = removed_keys_of(state, service);
    Brood__OnDemand limits = on_demand_limits(state_service(state, service));
    g_autoptr(child_scope) worker = state_child_or_sleeper(state, name);
    bool is_held = true;
    if (worker->files != NULL)
        saved_files_unref(child_replace_version(
            state, worker,
            (struct version_change){.origin = ORIGIN(DELETION), .held_ms = VERSION_HOLD_MS},
            &is_held));
    if (!is_held)
        fault_set(fault, FAULT_LIMIT, "",
                  "'%s' cannot be kept: too many of its versions were replaced within the last day",
                  name);
    else if (removed != NULL && (name_set_count(removed->keys) >= limits.max_workers ||
                                 removed->state_bytes >= limits.max_state_bytes))
        fault_set(fault, FAULT_LIMIT, "",
                  "'%s' cannot be kept: the removed keys of its service have reached "
                  "on_demand.max_workers or max_state",
                  name);
    else return true;
    return fault_advise(fault, ADVICE_PURGE_KEY, name, NULL);
}

static bool check_remove(const struct state *state, const Brood__KeyRequest *command,
                         const char *name, struct apply_result *result)
{
    bool purges = command->kind == KEY_REQUEST(PURGE);
    result->changed = key_exists(state, name) || (purges && removed_key_is_kept(state, name));
    if (!result->changed && state_child(state, name) == NULL)
        return refuse_unknown_key(command, &result->fault);
    return !result->changed || purges ||
           check_room_to_keep(state, command->service, name, &result->fault);
}

/* The version to restore after the key itself is back, or 0. */
static uint64_t find_earlier_version(const struct state *state, const struct child_record *worker,
                                     bool is_removed)
{
    const Brood__EarlierKey *earlier = earlier_key_of(state, worker->rare);
    return earlier != NULL && (!is_removed || earlier->is_alone) ? earlier->version : 0;
}

/* For message_free. */
static Brood__Restore *restore_of_version(const struct state *state, uint64_t version)
{
    Brood__Restore *restore = message_new(&brood__restore__descriptor);
    restore->request = message_new(&brood__restore_request__descriptor);
    MESSAGE_SET(restore->request, version, version);
    MESSAGE_SET(restore, id, state->index);
    return restore;
}

static bool check_bring_back(const struct state *state, const Brood__KeyRequest *command,
                             const char *name, struct apply_result *result)
{
    struct fault *fault = &result->fault;
    if (command->n_parameters > 0)
        return fault_set(fault, FAULT_INVALID, "/parameters",
                         "a key is brought back with its own parameters");
    const struct key_record *removed = state_removed_key(state, name);
    g_autoptr(child_scope) worker = NULL;
    if (removed != NULL) worker = key_as_child(state, removed);
    else if (key_exists(state, name)) worker = state_child_or_sleeper(state, name);
    uint64_t version = worker != NULL ? find_earlier_version(state, worker, removed != NULL) : 0;
    if (removed == NULL && version == 0) {
        fault_set(fault, worker != NULL ? FAULT_CONFLICT : FAULT_NOT_FOUND, "",
                  "'%s' has no removal that can still be undone", name);
        return worker != NULL && fault_advise(fault, ADVICE_LIST_VERSIONS, name, NULL);
    }
    if (!key_check_room(state, state_service(state, command->service), command->key, fault))
        return false;
    if (version != 0 && worker->spec->bound) {
        fault_set(fault, FAULT_CONFLICT, "",
                  "'%s' has been created anew, so the local files of the removed key are set aside",
                  name);
        return fault_advise(fault, ADVICE_LIST_VERSIONS, name, NULL);
    }
    if (version != 0) {
        if (!restore_check_adopted(state, name, fault)) return false;
        message_autofree Brood__Restore *plan = restore_of_version(state, version);
        restore_plan_child(state, worker, plan, fault);
        if (fault->code != FAULT_NONE) return false;
    }
    result->created = removed != NULL;
    result->changed = true;
    return true;
}

static bool check_replace_state(const struct state *state, const Brood__KeyRequest *command,
                                const char *name, struct apply_result *result)
{
    struct fault *fault = &result->fault;
    const struct workload *service = state_service(state, command->service);
    bool exists = key_exists(state, name);
    if (!exists && command->state == NULL) return refuse_unknown_key(command, fault);
    if (!exists && !check_creation(service, command, fault)) return false;
    if (!key_check_record(state, service, command->key, fault)) return false;
    g_autoptr(child_scope) worker = exists ? state_child_or_sleeper(state, name) : NULL;
    const struct stored_state *old = worker != NULL ? worker->stored : NULL;
    if (!check_condition(command->condition, stored_state_text_index(old), fault)) return false;
    if (!state_replacement_check(state, service->wanted->spec, old, command->state, fault))
        return false;
    result->created = !exists;
    result->changed = true;
    return true;
}

static bool check_service(const struct state *state, const Brood__KeyRequest *command,
                          struct fault *fault)
{
    const struct workload *workload = state_workload(state, command->service);
    if (!key_check_requested(command->key, fault)) return false;
    if (workload == NULL) return state_no_workload(state, command->service, fault);
    if (workload->wanted->count != COUNT_ON_DEMAND)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' has no keys: its count is not 'on_demand'", workload->name);
    return true;
}

bool check_key_creation(const struct state *state, const Brood__KeyRequest *command,
                        struct fault *fault)
{
    if (!check_service(state, command, fault)) return false;
    g_autofree char *name = key_name(command->service, command->key);
    if (!check_key(state, command, name, fault)) return false;
    return key_check_record(state, state_service(state, command->service), command->key, fault);
}

bool check_key_request(const struct state *state, const Brood__KeyRequest *command,
                       struct apply_result *result)
{
    if (!key_check_requested(command->key, &result->fault)) return false;
    g_autofree char *name = key_name(command->service, command->key);
    bool is_of_removed = command->kind == KEY_REQUEST(PURGE) && removed_key_is_kept(state, name);
    if (!is_of_removed && !check_service(state, command, &result->fault)) return false;
    switch (command->kind) {
    case KEY_REQUEST(REMOVE):
    case KEY_REQUEST(PURGE): return check_remove(state, command, name, result);
    case KEY_REQUEST(BRING_BACK): return check_bring_back(state, command, name, result);
    case KEY_REQUEST(REPLACE_STATE): return check_replace_state(state, command, name, result);
    default: return check_wake(state, command, name, result);
    }
}

static void apply_wake(struct state *state, const Brood__KeyRequest *command, const char *name)
{
    key_wake(state, command->service, command->key, PARAMETERS_OF(command), WAKE_FOR_REQUEST);
    if (key_parameters_differ(state, name, PARAMETERS_OF(command))) {
        const struct workload *service = state_service(state, command->service);
        message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
        key_change_parameters(state, name, spec, PARAMETERS_OF(command));
    }
    if (!command->undelivered || state_child(state, name)->rare->worker_failure != NULL) return;
    struct child_record *next = child_copy(state_child(state, name));
    child_record_incident(state, next, "it keeps exiting before it reads its message");
    child_store(state, next, NULL);
}

/* The leader chose the node for the service's newest spec. A worker that has got another spec, or
 * that waits after a failure, is left to ordinary placement. */
static void assign_woken(struct state *state, const Brood__KeyRequest *command, const char *name)
{
    const struct child_record *worker = state_child(state, name);
    if (command->node == NULL || !child_awaits_assignment(worker)) return;
    if (worker->state != BROOD__CHILD_STATE__PENDING) return;
    if (!spec_equal(worker->spec, state_service(state, command->service)->wanted->spec)) return;
    child_try_assign(state, worker, command->node, command->session);
}

static void delete_key(struct state *state, const char *name)
{
    const struct key_record *sleeper = state_sleeper(state, name);
    if (sleeper != NULL) sleeper_delete(state, sleeper, NULL);
    else key_delete(state, state_child(state, name));
}

static void apply_remove(struct state *state, const char *name)
{
    removed_key_keep(state, name);
    delete_key(state, name);
}

static void apply_purge(struct state *state, const char *name)
{
    if (key_exists(state, name)) delete_key(state, name);
    removed_key_purge(state, name);
    files_record_purge(state);
}

static void apply_bring_back(struct state *state, const char *name)
{
    const struct key_record *removed = state_removed_key(state, name);
    bool is_removed = removed != NULL;
    if (is_removed) removed_key_bring_back(state, removed);
    struct child_record *next = child_copy(sleeper_load(state, name));
    uint64_t version = find_earlier_version(state, next, is_removed);
    if (version != 0) {
        g_clear_pointer(&next->rare->earlier_key, message_free);
        saved_files_set(&next->files, versions_rejoin(next->files));
    }
    child_store(state, next, is_removed ? "created" : NULL);
    state_record_child(state, state_child(state, name), "restored", "its removal was undone");
    if (version == 0) return;
    message_autofree Brood__Restore *restore = restore_of_version(state, version);
    restore_begin_child(state, name, restore);
}

static void apply_replace_state(struct state *state, const Brood__KeyRequest *command,
                                const char *name)
{
    if (!key_exists(state, name))
        child_create(state, name, state_service(state, command->service)->wanted,
                     &(struct child_origin){.stopped = true});
    struct child_record *next = child_copy(sleeper_load(state, name));
    child_replace_state(state, next, command->state);
    child_store(state, next, "state");
}

void apply_key_request(struct state *state, const Brood__KeyRequest *command,
                       struct apply_result *result)
{
    if (!check_key_request(state, command, result) || !result->changed) return;
    g_autofree char *name = key_name(command->service, command->key);
    switch (command->kind) {
    case KEY_REQUEST(REMOVE): apply_remove(state, name); break;
    case KEY_REQUEST(PURGE): apply_purge(state, name); break;
    case KEY_REQUEST(BRING_BACK): apply_bring_back(state, name); break;
    case KEY_REQUEST(REPLACE_STATE): apply_replace_state(state, command, name); break;
    default: apply_wake(state, command, name); assign_woken(state, command, name);
    }
}
