/* supervisors.c — creates, updates and deletes supervisors, and enforces max_children. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/apply_internal.h"
#include "raft_fsm/services/services_internal.h"
#include <string.h>

static bool is_removing(const struct supervisor_slot *slot, const char *field, struct fault *fault)
{
    if (slot == NULL || !slot->record->removing) return false;
    fault_set(fault, FAULT_CONFLICT, field,
              "the supervisor '%s' is being removed; waiting for its children to stop",
              slot->record->name);
    fault->retryable = true;
    return true;
}

bool check_supervisor_room(const struct state *state, const struct room_request *request,
                           struct fault *fault)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, request->supervisor);
    if (slot == NULL && request->spec == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "/supervisor", "supervisor '%s' not found",
                         request->supervisor);
    if (is_removing(slot, "/supervisor", fault)) return false;
    const Brood__SupervisorSpec *spec = request->spec != NULL ? request->spec : slot->record->spec;
    size_t count =
        (slot != NULL ? name_set_count(slot->children) : 0) + request->joining - request->leaving;
    if (!spec->has_max_children || request->joining == 0 || count <= spec->max_children)
        return true;
    return fault_set(fault, FAULT_LIMIT, request->field,
                     "the supervisor '%s' would have %zu children, and its max_children is %u",
                     request->supervisor, count, spec->max_children);
}

static bool has_spec(const struct supervisor_record *record, const Brood__SupervisorSpec *spec)
{
    message_autofree Brood__SupervisorSpec *canonical = supervisor_canonical_copy(spec);
    return message_equal(&record->spec->base, &canonical->base);
}

bool check_put_supervisor(const struct state *state, const Brood__PutSupervisor *command,
                          struct apply_result *result)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, command->spec->name);
    if (slot != NULL) result->supervisor = supervisor_ref(slot->record);
    if (!check_condition(command->condition, slot != NULL ? slot->record->modify_index : 0,
                         &result->fault)) {
        return false;
    }
    if (is_removing(slot, "", &result->fault)) return false;
    if (slot == NULL && g_tree_nnodes(state->supervisors) >= LIMIT_SUPERVISORS) {
        return fault_set(&result->fault, FAULT_LIMIT, "",
                         "the cluster has reached the limit of %d supervisors", LIMIT_SUPERVISORS);
    }
    result->created = slot == NULL;
    result->changed = slot == NULL || !has_spec(slot->record, command->spec) ||
                      (slot->record->by_manifest && !command->by_manifest);
    return true;
}

/* Notifies the agents whether they or the state machine restart these children from now on. */
static void set_order(struct state *state, const char *supervisor, bool ordered)
{
    g_autoptr(GPtrArray) children = state_supervised(state, supervisor);
    if (!ordered && state_supervisor(state, supervisor)->step != SIBLINGS_IDLE)
        sibling_restart_end(state, supervisor);
    for (guint i = 0; i < children->len; i++) {
        struct child_record *next = child_copy(g_ptr_array_index(children, i));
        next->ordered = child_is_ordered_by(next, state_supervisor(state, supervisor));
        bool waited = !ordered && next->rare->turn != TURN(NONE) && next->node == NULL;
        if (waited) {
            shared_string_set(&next->reason, "");
            next->no_node_fits = false;
        }
        if (!ordered) next->rare->turn = TURN(NONE);
        if (next->node != NULL) next->wanted_index = state->revision;
        state_store_child(state, next, waited || next->node != NULL ? "strategy" : NULL);
    }
}

static void set_spec(struct supervisor_record *record, const Brood__PutSupervisor *command)
{
    const Brood__SupervisorSpec *spec = command->spec;
    record->by_manifest = command->by_manifest;
    if (has_spec(record, spec)) return; /* the restart count stays */
    message_free(record->spec);
    record->spec = supervisor_canonical_copy(spec);
    g_clear_pointer(&record->window, message_free); /* a new limit counts from 0 */
    string_set(&record->reason, "");
}

void apply_put_supervisor(struct state *state, const Brood__PutSupervisor *command,
                          struct apply_result *result)
{
    if (!check_put_supervisor(state, command, result) || !result->changed) return;
    const Brood__SupervisorSpec *spec = command->spec;
    const struct supervisor_slot *slot = state_supervisor_slot(state, spec->name);
    struct supervisor_record *next =
        slot != NULL ? supervisor_copy(slot->record) : supervisor_record_new(spec);
    if (slot == NULL) next->create_index = state->revision;
    bool was_ordered = supervisor_is_ordered(next);
    set_spec(next, command);
    bool now_ordered = supervisor_is_ordered(next);
    state_store_supervisor(state, next, slot == NULL ? "created" : "updated");
    if (was_ordered != now_ordered) set_order(state, spec->name, now_ordered);
    supervisor_unref(result->supervisor);
    result->supervisor = supervisor_ref(state_supervisor(state, spec->name));
}

bool check_delete_supervisor(const struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, command->name);
    if (slot == NULL) {
        return fault_set(&result->fault, FAULT_NOT_FOUND, "", "supervisor '%s' not found",
                         command->name);
    }
    result->supervisor = supervisor_ref(slot->record);
    if (!check_condition(command->condition, slot->record->modify_index, &result->fault))
        return false;
    if (strcmp(command->name, "default") == 0) {
        return fault_set(&result->fault, FAULT_CONFLICT, "",
                         "the supervisor 'default' cannot be removed");
    }
    result->changed = !slot->record->removing;
    return true;
}

struct supervised {
    const char *supervisor;
    GPtrArray *names;
};

static bool collect_service(const struct service_record *service, void *data)
{
    const struct supervised *supervised = data;
    if (strcmp(service->spec->supervisor, supervised->supervisor) == 0)
        g_ptr_array_add(supervised->names, g_strdup(service->name));
    return true;
}

void apply_delete_supervisor(struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result)
{
    if (!check_delete_supervisor(state, command, result) || !result->changed) return;
    g_autoptr(GPtrArray) services = g_ptr_array_new_with_free_func(g_free);
    state_each_service(state, NULL, collect_service, &(struct supervised){command->name, services});
    for (guint i = 0; i < services->len; i++)
        service_remove(state, services->pdata[i]);
    const struct supervisor_slot *slot = state_supervisor_slot(state, command->name);
    if (name_set_count(slot->children) == 0) {
        state_remove_supervisor(state, command->name);
        return;
    }
    struct supervisor_record *next = supervisor_copy(slot->record);
    next->removing = true;
    state_store_supervisor(state, next, "removing");
    g_autoptr(GPtrArray) children = state_supervised(state, command->name);
    for (guint i = 0; i < children->len; i++)
        child_remove(state, g_ptr_array_index(children, i));
}
