/* removals.c — removes an application, or several workloads, in one command. */
#include "lib/model/limits.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/removal.h"
#include "raft_fsm/store/workloads.h"
#include <string.h>

static void add_supervised(const struct state *state, const char *application, GPtrArray *names)
{
    EACH_WORKLOAD (workload, walk_workloads_of(state, application, NULL)) {
        if (names->len > LIMIT_RELEASE_ENTRIES) return;
        g_ptr_array_add(names, g_strdup(workload->name));
    }
}

GPtrArray *removal_names(const struct state *state, const Brood__RemoveWorkloads *command)
{
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    const char *application = command->application;
    const struct workload *workload =
        application != NULL ? state_workload(state, application) : NULL;
    if (application == NULL) {
        g_autoptr(GHashTable) seen = g_hash_table_new(g_str_hash, g_str_equal);
        for (size_t i = 0; i < command->n_names && names->len <= LIMIT_RELEASE_ENTRIES; i++)
            if (g_hash_table_add(seen, command->names[i]))
                g_ptr_array_add(names, g_strdup(command->names[i]));
    } else if (strcmp(application, "default") != 0 &&
               state_supervisor(state, application) != NULL) {
        add_supervised(state, application, names);
    } else if (workload != NULL) {
        if (strcmp(workload->wanted->spec->application, "default") == 0)
            g_ptr_array_add(names, g_strdup(application));
    }
    return names;
}

bool check_remove_workloads(const struct state *state, const Brood__RemoveWorkloads *command,
                            struct apply_result *result)
{
    struct fault *fault = &result->fault;
    g_autoptr(GPtrArray) names = removal_names(state, command);
    if (names->len == 0 && command->application != NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "",
                         "application '%s' not found, or it has no workloads",
                         command->application);
    if (names->len == 0)
        return fault_set(fault, FAULT_INVALID, "/names", "'names' must not be empty");
    size_t children = 0;
    bool is_full = removal_count(state) >= LIMIT_KEPT_ROLLOUTS;
    EACH_POINTER (const char, name, names) {
        const struct workload *workload = state_workload(state, name);
        if (workload == NULL) return state_no_workload(state, name, fault);
        if (is_full && !check_removal_capacity(state, name, fault)) return false;
        g_autoptr(GPtrArray) instances = workload_children(state, name);
        children += instances->len;
    }
    if (names->len > LIMIT_RELEASE_ENTRIES || (names->len > 1 && children > LIMIT_RELEASE_CHILDREN))
        return fault_set(fault, FAULT_LIMIT, "",
                         "the removal would exceed the limit of %d workloads or %d children; "
                         "remove some of the workloads separately",
                         LIMIT_RELEASE_ENTRIES, LIMIT_RELEASE_CHILDREN);
    result->changed = true;
    result->removed = g_steal_pointer(&names);
    return true;
}

void apply_remove_workloads(struct state *state, const Brood__RemoveWorkloads *command,
                            struct apply_result *result)
{
    if (check_remove_workloads(state, command, result))
        result->rollout = workloads_remove(state, result->removed);
}
