/* workload_sets.c — the workloads that a request concerns, and the dependencies among them. */
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/dependents.h"
#include <string.h>

static void add_name(GPtrArray *names, GHashTable *seen, const char *name)
{
    if (g_hash_table_add(seen, (char *)name)) g_ptr_array_add(names, g_strdup(name));
}

/* The workloads that name no application have nothing in common, so no removal takes them all. */
static struct record_walk walk_application(const struct state *state, const char *name,
                                           const Brood__WorkloadRequest *command)
{
    bool is_hidden =
        command->kind == BROOD__WORKLOAD_REQUEST__KIND__REMOVE && strcmp(name, NO_APPLICATION) == 0;
    return walk_workloads_of(state, is_hidden ? "" : name, NULL);
}

GPtrArray *request_workloads(const struct state *state, const Brood__WorkloadRequest *command,
                             struct fault *fault)
{
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    g_autoptr(GHashTable) seen = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (const char, name, command, names)
        add_name(names, seen, name);
    EACH_REPEATED (const char, application, command, applications) {
        size_t count = 0;
        EACH_WORKLOAD (workload, walk_application(state, application, command)) {
            if (names->len > LIMIT_RELEASE_ENTRIES) return names;
            add_name(names, seen, workload->name);
            count++;
        }
        if (count > 0) continue;
        /* A workload that names no application is one itself. */
        if (application_lone_workload(state, application) != NULL)
            add_name(names, seen, application);
        else
            fault_set(fault, FAULT_NOT_FOUND, "",
                      "application '%s' not found, or it has no workloads", application);
    }
    return names;
}

static GHashTable *set_of(const GPtrArray *names)
{
    GHashTable *set = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_POINTER (char, name, names)
        g_hash_table_add(set, name);
    return set;
}

static void add_in_order(const struct state *state, const char *name, GHashTable *left,
                         GPtrArray *sorted)
{
    if (!g_hash_table_remove(left, name)) return;
    const struct workload *workload = state_workload(state, name);
    char **needs = workload != NULL ? workload->wanted->spec->rare->stop_before : NULL;
    for (size_t i = 0; needs != NULL && needs[i] != NULL; i++)
        add_in_order(state, needs[i], left, sorted);
    g_ptr_array_add(sorted, (char *)name);
}

GPtrArray *workloads_in_order(const struct state *state, const GPtrArray *names)
{
    g_autoptr(GHashTable) left = set_of(names);
    GPtrArray *sorted = g_ptr_array_new();
    EACH_POINTER (const char, name, names)
        add_in_order(state, name, left, sorted);
    return sorted;
}

struct search {
    GHashTable *included;
    const Brood__Token *token;
    const struct child_record *dependency;
};

/* Anyone can declare a dependency, so that of another tenant must not get a veto. */
static bool is_left_running(const struct child_record *child, void *data)
{
    const struct search *search = data;
    return child_needs(child, search->dependency) &&
           !g_hash_table_contains(search->included, child_workload_name(child)) &&
           access_child(search->token, BROOD__RULE__RIGHT__READ, child, NULL);
}

bool check_no_dependents(const struct state *state, const GPtrArray *interrupted,
                         const GPtrArray *included, struct apply_result *result)
{
    g_autoptr(GHashTable) set = set_of(included);
    const Brood__Caller *caller = result->caller ?: state->caller;
    g_autoptr(token_scope) record =
        caller != NULL && caller->token != NULL ? state_caller_token(state, caller->token) : NULL;
    EACH_POINTER (const char, name, interrupted) {
        struct search search = {set, record != NULL ? record->token : NULL, NULL};
        g_autoptr(GPtrArray) children = workload_children(state, name);
        EACH_POINTER (const struct child_record, child, children)
            if (child_is_up(child)) search.dependency = child;
        if (search.dependency == NULL) continue;
        const struct child_record *dependent =
            dependents_find(state, search.dependency, DEPENDENTS_RUNNING, is_left_running, &search);
        if (dependent == NULL) continue;
        const char *other = child_workload_name(dependent);
        fault_set(&result->fault, FAULT_CONFLICT, "/force", "'%s' is running, and depends on '%s'",
                  other, name);
        return fault_advise(&result->fault, ADVICE_INCLUDE_DEPENDENT, other, NULL);
    }
    return true;
}
