/* supervisors.c — creates, updates and deletes supervisors. */
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/supervision.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/store/applications.h"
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
    /* A manifest has its own check, because it may move the workload of this name. */
    if (!command->by_manifest &&
        !check_application_name(state, command->spec->name, "/name", &result->fault))
        return false;
    if (slot == NULL && g_tree_nnodes(state->supervisors) >= LIMIT_SUPERVISORS) {
        return fault_set(&result->fault, FAULT_LIMIT, "",
                         "the cluster has reached the limit of %d applications", LIMIT_SUPERVISORS);
    }
    if (slot != NULL && !supervisor_has_spec(slot->record, command->spec) &&
        !check_coupled_children(command->spec, supervisor_load(slot), "/strategy", &result->fault))
        return false;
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

static bool has_deployed_workloads(const struct state *state, const char *application)
{
    EACH_WORKLOAD (workload, walk_workloads_of(state, application, NULL))
        if (workload->deployed) return true;
    return false;
}

/* Its workloads are deleted with all their children, which must not belong to another one. */
static bool check_none_arrives(const struct state *state, const char *name, struct fault *fault)
{
    EACH_WORKLOAD (workload, walk_workloads_of(state, name, NULL)) {
        const struct child_record *child = state_single_child(state, workload->name);
        if (child != NULL && strcmp(child->spec->application, name) != 0)
            return fault_set(fault, FAULT_CONFLICT, "",
                             "'%s' is moving into the application '%s': roll that release back, or "
                             "remove the workload",
                             workload->name, name);
    }
    return true;
}

bool check_delete_supervisor(const struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, command->name);
    if (slot == NULL && application_lone_workload(state, command->name) != NULL)
        return fault_set(&result->fault, FAULT_CONFLICT, "/forget",
                         "'%s' names no application, so it has no settings to forget; remove the "
                         "workload with purge instead",
                         command->name);
    if (slot == NULL) {
        return fault_set(&result->fault, FAULT_NOT_FOUND, "", "application '%s' not found",
                         command->name);
    }
    result->supervisor = supervisor_ref(slot->record);
    if (!check_condition(command->condition, slot->record->modify_index, &result->fault))
        return false;
    if (!application_is_named(command->name)) {
        return fault_set(&result->fault, FAULT_CONFLICT, "",
                         "the application 'default' cannot be removed");
    }
    if (command->if_unused && !application_is_unused(state, command->name))
        return fault_set(&result->fault, FAULT_CONFLICT, "",
                         "the application '%s' has just been given workloads; try again",
                         command->name);
    if (!command->force && has_deployed_workloads(state, command->name))
        return fault_set(&result->fault, FAULT_CONFLICT, "",
                         "the application '%s' has deployed workloads, and deleting it cannot be "
                         "undone: remove them first, or set force",
                         command->name);
    result->changed = !slot->record->removing;
    return !result->changed || check_none_arrives(state, command->name, &result->fault);
}

/* Removes workloads until about LIMIT_COMMAND_CHILDREN records have changed. Returns how many have.
 */
static size_t remove_workloads(struct state *state, const char *application)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    size_t records = 0;
    EACH_WORKLOAD (workload, walk_workloads_of(state, application, NULL)) {
        if (records >= LIMIT_COMMAND_CHILDREN) break;
        g_ptr_array_add(names, g_strdup(workload->name));
        g_autoptr(GPtrArray) children = workload_children(state, workload->name);
        records += MAX(children->len, 1);
    }
    EACH_POINTER (const char, name, names)
        workload_delete(state, name, DATA_KEPT);
    return records;
}

static void remove_children(struct state *state, const char *application)
{
    g_autoptr(GPtrArray) children = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    EACH_CHILD (child, walk_supervised(state, application)) {
        if (children->len == LIMIT_COMMAND_CHILDREN) break;
        if (!child->removing) g_ptr_array_add(children, child_ref(child));
    }
    EACH_POINTER (const struct child_record, child, children)
        child_remove(state, child);
}

/* The leader repeats this command until nothing is left to remove: see supervisor_to_empty. */
void apply_delete_supervisor(struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result)
{
    if (!check_delete_supervisor(state, command, result)) return;
    size_t removed = remove_workloads(state, command->name);
    state_remove_supervisor_if_empty(state, command->name);
    const struct supervisor_record *supervisor = state_supervisor(state, command->name);
    if (supervisor == NULL) return;
    if (!supervisor->removing) {
        struct supervisor_record *next = supervisor_copy(supervisor);
        next->removing = true;
        state_store_supervisor(state, next, "removing");
    }
    /* A replica must not be removed before its service, which would create it again. */
    if (removed < LIMIT_COMMAND_CHILDREN) remove_children(state, command->name);
}
