/* supervisors.c — creates, updates and deletes supervisors. */
#include "lib/model/limits.h"
#include "raft_fsm/child/admission.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/supervision.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/service_changes.h"
#include <string.h>

bool check_put_supervisor(const struct state *state, const Brood__PutSupervisor *command,
                          struct apply_result *result)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, command->spec->name);
    if (slot != NULL) result->supervisor = supervisor_ref(slot->record);
    if (!check_condition(command->condition, slot != NULL ? slot->record->modify_index : 0,
                         &result->fault)) {
        return false;
    }
    if (!check_supervisor_stays(result->supervisor, "", &result->fault)) return false;
    if (slot == NULL && g_tree_nnodes(state->supervisors) >= LIMIT_SUPERVISORS) {
        return fault_set(&result->fault, FAULT_LIMIT, "",
                         "the cluster has reached the limit of %d supervisors", LIMIT_SUPERVISORS);
    }
    result->created = slot == NULL;
    result->changed = slot == NULL || !supervisor_has_spec(slot->record, command->spec) ||
                      (slot->record->by_manifest && !command->by_manifest);
    return true;
}

void apply_put_supervisor(struct state *state, const Brood__PutSupervisor *command,
                          struct apply_result *result)
{
    if (!check_put_supervisor(state, command, result) || !result->changed) return;
    supervisor_put(state, command->spec, command->by_manifest);
    supervisor_unref(result->supervisor);
    result->supervisor = supervisor_ref(state_supervisor(state, command->spec->name));
}

static bool has_deployed_workloads(const struct state *state, const char *supervisor)
{
    EACH_SERVICE (service, state, NULL)
        if (strcmp(service->spec->supervisor, supervisor) == 0) return true;
    EACH_CHILD (child, walk_supervised(state, supervisor))
        if (child->deployed && !child->removing) return true;
    return false;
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
    if (!command->force && has_deployed_workloads(state, command->name))
        return fault_set(&result->fault, FAULT_CONFLICT, "",
                         "the supervisor '%s' has deployed workloads, and deleting it cannot be "
                         "undone: remove them first, or set force",
                         command->name);
    result->changed = !slot->record->removing;
    return true;
}

void apply_delete_supervisor(struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result)
{
    if (!check_delete_supervisor(state, command, result) || !result->changed) return;
    g_autoptr(GPtrArray) services = g_ptr_array_new_with_free_func(g_free);
    EACH_SERVICE (service, state, NULL)
        if (strcmp(service->spec->supervisor, command->name) == 0)
            g_ptr_array_add(services, g_strdup(service->name));
    for (guint i = 0; i < services->len; i++)
        service_remove(state, services->pdata[i], 0);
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
