#include "raft_fsm/store/stranded_keys.h"
#include "lib/base/message.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys_internal.h"

#define REASON_BYTES 512

static bool is_silent(const struct node_record *node)
{
    return node->state == BROOD__NODE_STATE__NODE_SILENT;
}

static char *find_obstacle_of_binding(const struct state *state, const struct child_record *sleeper,
                                      const Brood__ChildSpec *spec)
{
    const struct node_record *node = state_node(state, child_bound_node(sleeper));
    if (node == NULL) return binding_wait_reason(sleeper, NULL, "removed");
    const char *refusal = node_refuses_child(node, sleeper, spec, NULL);
    if (refusal == NULL || is_silent(node)) return NULL;
    return binding_wait_reason(sleeper, node, refusal);
}

static char *find_obstacle_of_nodes(const struct state *state, const struct child_record *sleeper)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(sleeper->spec);
    if (child_bound_node(sleeper) != NULL) return find_obstacle_of_binding(state, sleeper, spec);
    EACH_NODE (node, state, NULL)
        if (is_silent(node) || node_refuses_child(node, sleeper, spec, NULL) == NULL) return NULL;
    return g_strdup("no available node meets its constraints");
}

static char *find_obstacle_of_recovery(const struct state *state,
                                       const struct child_record *sleeper)
{
    char reason[REASON_BYTES] = "";
    if (!child_is_in_doubt(sleeper) || state_may_place(state, sleeper, reason, sizeof reason))
        return NULL;
    return g_strdup(reason);
}

char *sleeper_obstacle(const struct state *state, const struct child_record *sleeper)
{
    char *obstacle = find_obstacle_of_nodes(state, sleeper);
    return obstacle != NULL ? obstacle : find_obstacle_of_recovery(state, sleeper);
}

static void stranded_keys_free(void *data)
{
    struct stranded_keys *keys = data;
    child_unref(keys->first);
    g_free(keys->text);
    g_free(keys);
}

static char *describe(size_t count, const char *obstacle)
{
    if (count == 1) return g_strconcat("it cannot wake: ", obstacle, NULL);
    return g_strdup_printf("it cannot wake, like %zu other key%s: %s", count - 1,
                           count == 2 ? "" : "s", obstacle);
}

/* The first key of the set stands for all of them. */
static void add_if_stranded(GPtrArray *found, const struct state *state, const struct name_set *set,
                            bool are_bound)
{
    struct name_cursor names = name_set_after(set, NULL);
    const struct key_record *key = key_of_name(name_cursor_next(&names));
    if (key == NULL) return;
    g_autoptr(child_scope) first = key_as_child(state, key);
    if (first->spec->saved && are_bound != (child_binding(first) != NULL)) return;
    g_autofree char *obstacle = find_obstacle_of_nodes(state, first);
    if (obstacle == NULL) return;
    struct stranded_keys keys = {child_ref(first), child_bound_node(first),
                                 describe(name_set_count(set), obstacle)};
    g_ptr_array_add(found, g_memdup2(&keys, sizeof keys));
}

/* If a recovery has left any key in doubt, it has left the one that has slept longest. */
static void add_if_in_doubt(GPtrArray *found, const struct state *state,
                            const struct key_record *oldest)
{
    if (oldest == NULL || found->len > 0) return;
    g_autoptr(child_scope) first = key_as_child(state, oldest);
    g_autofree char *obstacle = find_obstacle_of_recovery(state, first);
    if (obstacle == NULL) return;
    struct stranded_keys keys = {child_ref(first), .text = describe(1, obstacle)};
    g_ptr_array_add(found, g_memdup2(&keys, sizeof keys));
}

GPtrArray *service_stranded_keys(const struct state *state, const struct workload *service)
{
    GPtrArray *found = g_ptr_array_new_with_free_func(stranded_keys_free);
    if (service->wanted->count != COUNT_ON_DEMAND || service->stopped) return found;
    const struct key_table *table = state_key_table(state, service->name);
    if (!service->wanted->spec->bound) {
        add_if_stranded(found, state, table->keys, false);
        if (!service->wanted->spec->saved) return found;
        EACH_TREE_VALUE (const struct name_set, keys, table->unsaved)
            add_if_stranded(found, state, keys, true);
        return found;
    }
    EACH_TREE_VALUE (const struct name_set, keys, table->by_home)
        add_if_stranded(found, state, keys, true);
    add_if_in_doubt(found, state, key_table_first(table, KEYS_WITHOUT_ALARM));
    add_if_in_doubt(found, state, key_table_first(table, KEYS_WITH_ALARM));
    return found;
}
