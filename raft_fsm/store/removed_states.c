/* removed_states.c — keeps stored states while their removal can be undone. See keys_internal.h.
 *
 * They belong to a rollout, not to a name, so a new workload of the same name never gets them.
 */
#include "raft_fsm/store/keys_internal.h"
#include <string.h>

struct key_table *removed_states(const struct state *state, const char *workload, uint64_t rollout)
{
    Brood__KeyTable head = {.workload = (char *)workload, .removed_by = rollout};
    return g_tree_lookup(state->keys->removed, &head);
}

void removed_states_keep_child(struct state *state, const struct child_record *child,
                               uint64_t rollout)
{
    if (rollout == 0 || child->removing || child->rare->surge) return;
    if (child->is_worker) {
        sleeper_store(state, child);
        return;
    }
    bool may_hand_off = child->node != NULL && child_assigned_spec(child)->hands_off;
    if (child->stored == NULL && !may_hand_off) return;
    Brood__KeyTable head = BROOD__KEY_TABLE__INIT;
    head.workload = child->spec->service != NULL ? child->spec->service : child->name;
    head.removed_by = rollout;
    struct key_table *table = removed_states(state, head.workload, rollout);
    if (table == NULL) {
        table = key_table_new(&head);
        g_tree_insert(state->keys->removed, table->head, table);
    }
    struct key_record *record = key_record_new(child->name);
    record->create_index = child->create_index;
    record->stored = stored_state_ref(child->stored);
    key_table_put(table, record);
}

static bool keeps_child(const struct key_table *table, const struct child_record *child)
{
    const struct key_record *record = key_table_get(table, child->name);
    return record != NULL && record->create_index == child->create_index;
}

/* The table that keeps the state of a child that is being removed, or NULL. */
static struct key_table *find_keeper(const struct state *state, const struct child_record *child)
{
    char *workload = child->spec->service != NULL ? child->spec->service : child->name;
    struct key_table *table = state_key_table(state, workload);
    if (keeps_child(table, child)) return table;
    GTreeNode *at =
        g_tree_lower_bound(state->keys->removed, &(Brood__KeyTable){.workload = workload});
    for (; at != NULL; at = g_tree_node_next(at)) {
        table = g_tree_node_value(at);
        if (strcmp(table->head->workload, workload) != 0) break;
        if (keeps_child(table, child)) return table;
    }
    return NULL;
}

bool removed_states_has(const struct state *state, const struct child_record *child)
{
    return find_keeper(state, child) != NULL;
}

void removed_states_update(struct state *state, const struct child_record *child)
{
    struct key_table *table = find_keeper(state, child);
    struct key_record *record = key_copy(key_table_get(table, child->name));
    stored_state_unref(record->stored);
    record->stored = stored_state_ref(child->stored);
    if (child->is_worker) record->wake_at_ms = sleeper_wake_at_ms(state, child->stored);
    key_table_put(table, record);
}

void removed_states_keep_keys(struct state *state, const char *service, uint64_t rollout)
{
    struct key_table *table = state_key_table(state, service);
    if (table == NULL) return;
    g_tree_remove(state->keys->crowded, service);
    g_tree_steal(state->keys->tables, service);
    table->head->removed_by = rollout;
    table->expire_ms = 0;
    table->max_running = 0;
    if (rollout == 0) g_ptr_array_add(state->keys->dropped, table);
    else g_tree_replace(state->keys->removed, table->head, table);
}

struct stored_state *removed_states_take(struct state *state, const char *workload,
                                         const char *child, uint64_t rollout)
{
    struct key_table *table = removed_states(state, workload, rollout);
    const struct key_record *record = key_table_get(table, child);
    if (record == NULL || table->head->on_demand) return NULL;
    struct stored_state *stored = stored_state_ref(record->stored);
    key_table_remove(table, record);
    if (name_set_count(table->keys) == 0) g_tree_remove(state->keys->removed, table->head);
    return stored;
}

void removed_states_restore_keys(struct state *state, const char *service, uint64_t rollout)
{
    struct key_table *table = removed_states(state, service, rollout);
    if (table == NULL || !table->head->on_demand || state_service(state, service) != NULL) return;
    g_tree_steal(state->keys->removed, table->head);
    table->head->removed_by = 0;
    table->head->resumed_ms = state->steady_ms;
    g_tree_insert(state->keys->tables, table->head->workload, table);
}

void removed_states_drop(struct state *state, const char *workload, uint64_t rollout)
{
    struct key_table *table = removed_states(state, workload, rollout);
    if (table == NULL) return;
    g_tree_steal(state->keys->removed, table->head);
    g_ptr_array_add(state->keys->dropped, table);
}

static bool uses_node(const struct key_record *key, const char *node)
{
    return g_strcmp0(key->node, node) == 0 ||
           (key->data != NULL && strcmp(key->data->node, node) == 0) ||
           (key->rare != NULL && g_strcmp0(key->rare->move_to, node) == 0);
}

/* The key records with this worker name, borrowed: the sleeper, and those of removals that can be
 * undone. The caller unrefs the array. */
static GPtrArray *keys_named(const struct state *state, const char *name)
{
    GPtrArray *keys = g_ptr_array_new();
    g_autofree char *service = worker_name_service(name);
    if (service == NULL) return keys;
    const struct key_record *sleeper = state_sleeper(state, name);
    if (sleeper != NULL) g_ptr_array_add(keys, (void *)sleeper);
    GTreeNode *at =
        g_tree_lower_bound(state->keys->removed, &(Brood__KeyTable){.workload = service});
    for (; at != NULL; at = g_tree_node_next(at)) {
        const struct key_table *table = g_tree_node_value(at);
        if (strcmp(table->head->workload, service) != 0) break;
        const struct key_record *key = key_table_get(table, name);
        if (key != NULL) g_ptr_array_add(keys, (void *)key);
    }
    return keys;
}

bool state_key_uses_node(const struct state *state, const char *name, const char *node)
{
    g_autoptr(GPtrArray) keys = keys_named(state, name);
    EACH_POINTER (const struct key_record, key, keys)
        if (uses_node(key, node)) return true;
    return false;
}

bool state_key_exists(const struct state *state, const char *name, uint64_t create_index)
{
    g_autoptr(GPtrArray) keys = keys_named(state, name);
    EACH_POINTER (const struct key_record, key, keys)
        if (key->create_index == create_index) return true;
    const struct child_record *child = state_child(state, name);
    return child != NULL && child->create_index == create_index;
}
