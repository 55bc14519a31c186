/* same_node_as.c — checks the targets of the specs that a command writes. */
#include "lib/model/limits.h"
#include "raft_fsm/commands/handlers.h"
#include <string.h>

static const char *target_of(const Brood__ChildSpec *spec)
{
    return spec->placement != NULL ? spec->placement->same_node_as : NULL;
}

/* The same_node_as target of that child once the specs in `written` are stored. */
static const char *next_link(const struct state *state, GHashTable *written, const char *name)
{
    const struct child_record *child = state_child(state, name);
    const Brood__ChildSpec *spec = g_hash_table_lookup(written, name);
    if (spec == NULL && child != NULL)
        spec = g_hash_table_lookup(written, child_workload_name(child));
    if (spec != NULL) return target_of(spec);
    return child != NULL ? child->spec->rare->follows : NULL;
}

static bool check_target(const struct state *state, GHashTable *written,
                         const Brood__ChildSpec *spec, const char *field, struct fault *fault)
{
    const char *target = target_of(spec);
    if (target == NULL) return true;
    const Brood__ChildSpec *entry = g_hash_table_lookup(written, target);
    if (entry != NULL ? entry->service != NULL : state_service(state, target) != NULL)
        return fault_set(fault, FAULT_CONFLICT, field,
                         "'%s' cannot be on the same node as '%s', which is a service: specify one "
                         "of its replicas",
                         spec->name, target);
    unsigned links = 0;
    for (const char *at = target; at != NULL; at = next_link(state, written, at)) {
        if (strcmp(at, spec->name) == 0)
            return fault_set(fault, FAULT_CONFLICT, field,
                             "'%s' cannot be on the same node as '%s', which follows it: "
                             "same_node_as must not form a cycle",
                             spec->name, target);
        if (++links > LIMIT_FOLLOW_CHAIN)
            return fault_set(fault, FAULT_CONFLICT, field,
                             "the same_node_as chain that starts at '%s' contains a cycle or is "
                             "longer than %d children",
                             spec->name, LIMIT_FOLLOW_CHAIN);
    }
    return true;
}

bool check_targets(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                   const char *field, struct fault *fault)
{
    g_autoptr(GHashTable) written = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < count; i++)
        g_hash_table_insert(written, specs[i]->name, specs[i]);
    for (size_t i = 0; i < count; i++)
        if (!check_target(state, written, specs[i], field, fault)) return false;
    return true;
}
