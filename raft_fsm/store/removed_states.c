/* removed_states.c — keeps stored states and saved files while their removal can be undone. See
 * keys_internal.h.
 *
 * They belong to a rollout, not to a name, so a new workload of the same name never gets them.
 */
#include "lib/base/message.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys_internal.h"
#include <string.h>

struct key_table *removed_states(const struct state *state, const char *workload, uint64_t rollout)
{
    Brood__KeyTable head = {.workload = (char *)workload, .removed_by = rollout};
    return g_tree_lookup(state->keys->removed, &head);
}

static const char *workload_of(const struct child_record *child)
{
    return child->spec->service != NULL ? child->spec->service : child->name;
}

void removed_states_put(struct state *state, const char *workload, uint64_t rollout,
                        struct key_record *record)
{
    struct key_table *table = removed_states(state, workload, rollout);
    if (table == NULL) {
        Brood__KeyTable head = BROOD__KEY_TABLE__INIT;
        head.workload = (char *)workload;
        head.removed_by = rollout;
        table = key_table_new(&head);
        g_tree_insert(state->keys->removed, table->head, table);
    }
    const struct key_record *old = key_table_get(table, record->name);
    if (old != NULL) files_record_release(state, old->name, old->files, old->copy_epoch);
    key_table_put(table, record);
}

void removed_states_remove(struct state *state, struct key_table *table,
                           const struct key_record *record)
{
    key_table_remove(table, record);
    if (name_set_count(table->keys) == 0) g_tree_remove(state->keys->removed, table->head);
}

static void drop_table(struct state *state, struct key_table *table)
{
    files_record_dropped_table(state, table);
    g_ptr_array_add(state->keys->dropped, table);
}

/* ------------------------------------------------------------------ saved files */

static bool has_files_to_keep(const struct child_record *child)
{
    return saved_files_has_versions(child->files) ||
           (child->spec->saved && (child->copy_epoch != 0 || child_has_unsaved_files(child)));
}

/* A record that is not a key has `files` even without versions, because they carry the id. */
static void copy_files_of_child(struct key_record *record, const struct child_record *child)
{
    const Brood__ChildRare *rare = child->rare;
    record->files =
        child->files != NULL ? saved_files_ref(child->files) : saved_files_new(child->create_index);
    record->release = child->release;
    record->epoch = child->epoch;
    record->copy_epoch = child->copy_epoch;
    record->has_files = child_has_unsaved_files(child);
    shared_string_set(&record->node, record->has_files ? rare->files_on : rare->copy_on);
    if (child->spec->saved && child_binding(child) != NULL)
        record->data = message_copy(&rare->data->base);
    if (!record->has_files || rare->save_error == NULL) return;
    record->rare = message_new(&brood__child_rare__descriptor);
    record->rare->save_error = g_strdup(rare->save_error);
}

/* A copy of the record with its files, and with the state of `stateful`, which may be NULL. */
static struct key_record *combine(const struct key_record *record,
                                  const struct key_record *stateful)
{
    struct key_record *combined = key_copy(record);
    stored_state_unref(combined->stored);
    combined->stored = stateful != NULL ? stored_state_ref(stateful->stored) : NULL;
    combined->create_index = stateful != NULL ? stateful->create_index : 0;
    return combined;
}

/* Moves the files of one record to the table for `rollout`. States stay where they are. */
static void move_files(struct state *state, struct key_table *from, const struct key_record *record,
                       uint64_t rollout)
{
    const char *workload = from->head->workload;
    const struct key_record *there =
        key_table_get(removed_states(state, workload, rollout), record->name);
    removed_states_put(state, workload, rollout, combine(record, there));
    struct key_record *rest = key_record_new(record->name);
    rest->create_index = record->create_index;
    rest->stored = stored_state_ref(record->stored);
    key_table_put(from, rest);
}

/* Cost: O(replicas that the service has had). */
static void move_all_files(struct state *state, struct key_table *from, uint64_t rollout)
{
    struct name_set *records = name_set_copy(from->keys);
    struct name_cursor names = name_set_after(records, NULL);
    for (const struct key_record *record; (record = key_of_name(name_cursor_next(&names))) != NULL;)
        if (record->files != NULL) move_files(state, from, record, rollout);
    name_set_free(records);
}

void removed_files_keep_replica(struct state *state, const struct child_record *child)
{
    if (child->is_worker || child->removing || !has_files_to_keep(child)) return;
    if (child->spec->service == NULL || state_service(state, child->spec->service) == NULL) return;
    struct key_record *record = key_record_new(child->name);
    copy_files_of_child(record, child);
    removed_states_put(state, child->spec->service, KEPT_BY_SERVICE, record);
}

void removed_files_inherit(struct state *state, struct child_record *next)
{
    struct key_table *table = removed_states(state, workload_of(next), KEPT_BY_SERVICE);
    const struct key_record *record = key_table_get(table, next->name);
    if (record == NULL) return;
    Brood__ChildRare *rare = next->rare;
    saved_files_set(&next->files, saved_files_ref(record->files));
    next->copy_epoch = record->copy_epoch;
    string_set(&rare->copy_on, record->copy_epoch != 0 ? record->node : NULL);
    string_set(&rare->files_on, record->has_files ? record->node : NULL);
    string_set(&rare->save_error, record->rare != NULL ? record->rare->save_error : NULL);
    if (next->node == NULL) {
        shared_string_set(&next->previous_node, record->node);
        next->epoch = record->epoch;
    }
    if (record->data != NULL) {
        message_free(rare->data);
        rare->data = message_copy(&record->data->base);
    }
    removed_states_remove(state, table, record);
    if (next->spec->saved) data_follow_spec(state, next);
}

/* ------------------------------------------------------------------ removals */

void removed_states_keep_child(struct state *state, const struct child_record *child,
                               uint64_t rollout)
{
    if (rollout == 0 || child->removing || child->rare->surge) return;
    if (child->is_worker) {
        sleeper_store(state, child);
        return;
    }
    bool may_hand_off = child->node != NULL && child_assigned_spec(child)->hands_off;
    bool keeps_state = child->stored != NULL || may_hand_off;
    bool service_stays =
        child->spec->service != NULL && state_service(state, child->spec->service) != NULL;
    bool keeps_files = has_files_to_keep(child) && !service_stays;
    if (!keeps_state && !keeps_files) return;
    struct key_record *record = key_record_new(child->name);
    if (keeps_state) record->create_index = child->create_index;
    record->stored = stored_state_ref(child->stored);
    if (keeps_files) copy_files_of_child(record, child);
    removed_states_put(state, workload_of(child), rollout, record);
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
    struct key_table *table = removed_states(state, service, KEPT_BY_SERVICE);
    if (table != NULL && rollout != 0) move_all_files(state, table, rollout);
    removed_states_drop(state, service, KEPT_BY_SERVICE);
    table = state_key_table(state, service);
    if (table == NULL) return;
    removed_states_drop(state, service, KEPT_BY_RECOVERY); /* the keys that it did not accept */
    g_tree_remove(state->keys->crowded, service);
    g_tree_steal(state->keys->tables, service);
    table->head->removed_by = rollout;
    table->expire_ms = 0;
    table->max_running = 0;
    if (rollout == 0) drop_table(state, table);
    else g_tree_replace(state->keys->removed, table->head, table);
}

struct stored_state *removed_states_take(struct state *state, const char *workload,
                                         const char *child, uint64_t rollout)
{
    struct key_table *table = removed_states(state, workload, rollout);
    const struct key_record *record = key_table_get(table, child);
    if (record == NULL || table->head->on_demand) return NULL;
    struct stored_state *stored = stored_state_ref(record->stored);
    if (record->files != NULL) move_files(state, table, record, KEPT_BY_SERVICE);
    removed_states_remove(state, table, key_table_get(table, child));
    return stored;
}

void removed_states_restore_keys(struct state *state, const char *service, bool is_on_demand,
                                 uint64_t rollout)
{
    struct key_table *table = removed_states(state, service, rollout);
    if (table == NULL || state_service(state, service) != NULL) return;
    if (table->head->on_demand != is_on_demand) return;
    if (!is_on_demand) {
        move_all_files(state, table, KEPT_BY_SERVICE);
        return;
    }
    g_tree_steal(state->keys->removed, table->head);
    table->head->removed_by = 0;
    table->head->resumed_ms = state->steady_ms;
    g_tree_insert(state->keys->tables, table->head->workload, table);
}

void removed_states_discard(struct state *state, const char *workload, uint64_t rollout)
{
    struct key_table *table = removed_states(state, workload, rollout);
    if (table == NULL) return;
    if (table->head->on_demand) {
        key_table_discard_states(table, state->index);
        return;
    }
    struct name_set *records = name_set_copy(table->keys);
    struct name_cursor names = name_set_after(records, NULL);
    for (const struct key_record *record; (record = key_of_name(name_cursor_next(&names))) != NULL;)
        key_table_put(table, combine(record, NULL));
    name_set_free(records);
}

void removed_states_drop(struct state *state, const char *workload, uint64_t rollout)
{
    struct key_table *table = removed_states(state, workload, rollout);
    if (table == NULL) return;
    g_tree_steal(state->keys->removed, table->head);
    drop_table(state, table);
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
