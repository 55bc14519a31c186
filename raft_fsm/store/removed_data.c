#include "raft_fsm/store/removed_data.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/versions.h"
#include <string.h>

/* ------------------------------------------------------------------- tables */

struct key_table *removed_table(const struct state *state, const char *workload,
                                const char *application, Brood__KeyTable__Kind kind)
{
    Brood__KeyTable head = {
        .workload = (char *)workload, .application = (char *)application, .kind = kind};
    return g_tree_lookup(state->keys->removed, &head);
}

struct key_table *removed_table_for(const struct state *state, const char *workload,
                                    const char *application, int32_t count)
{
    return removed_table(state, workload, application,
                         count == COUNT_ON_DEMAND ? TABLE(REMOVED_KEYS) : TABLE(REMOVED_CHILDREN));
}

static struct key_table *children_table(const struct state *state, const struct workload *workload)
{
    return removed_table(state, workload->name, workload->wanted->spec->application,
                         TABLE(REMOVED_CHILDREN));
}

GPtrArray *key_tables_named(const struct state *state, const char *workload)
{
    GPtrArray *tables = g_ptr_array_new();
    struct key_table *table = state_key_table(state, workload);
    if (table != NULL) g_ptr_array_add(tables, table);
    Brood__KeyTable first = {.workload = (char *)workload, .application = ""};
    for (GTreeNode *at = g_tree_lower_bound(state->keys->removed, &first); at != NULL;
         at = g_tree_node_next(at)) {
        table = g_tree_node_value(at);
        if (strcmp(table->head->workload, workload) != 0) break;
        g_ptr_array_add(tables, table);
    }
    return tables;
}

struct key_table *removed_data_table_of(const struct state *state, const char *name)
{
    g_autofree char *service = key_name_service(name);
    struct key_table *latest = NULL;
    /* A replica's name begins with that of its service, followed by a hyphen. */
    g_autofree char *workload = g_strdup(service ?: name);
    for (char *end = strchr(workload, '\0'); end != NULL;
         end = service == NULL ? strrchr(workload, '-') : NULL) {
        *end = '\0';
        g_autoptr(GPtrArray) tables = key_tables_named(state, workload);
        EACH_POINTER (struct key_table, table, tables) {
            const Brood__KeyTable *head = table->head;
            if (head->kind == TABLE(FOUND_FILES) || key_table_get(table, name) == NULL) continue;
            if (!head->has_removed_ms) return table;
            if (latest == NULL || head->removed_ms > latest->head->removed_ms) latest = table;
        }
    }
    return latest;
}

void removed_table_put(struct state *state, const Brood__KeyTable *head, struct key_record *record)
{
    struct key_table *table = g_tree_lookup(state->keys->removed, head);
    if (table == NULL) {
        table = key_table_new(head);
        g_tree_insert(state->keys->removed, table->head, table);
    }
    const struct key_record *old = key_table_get(table, record->name);
    if (old != NULL) files_record_release(state, old->name, old->files, old->copy_epoch);
    key_table_put(table, record);
}

void removed_table_remove(struct state *state, struct key_table *table,
                          const struct key_record *record)
{
    key_table_remove(table, record);
    if (name_set_count(table->keys) == 0) g_tree_remove(state->keys->removed, table->head);
}

static void drop_table(struct state *state, struct key_table *table)
{
    size_t messages = 0;
    struct name_cursor names = name_set_after(table->indexes[KEYS_WITH_MESSAGES], NULL);
    for (const struct key_record *key; (key = key_of_name(name_cursor_next(&names))) != NULL;)
        messages += inbox_count(key->inbox);
    state_record_erased_messages(state, table->head->workload, messages);
    g_tree_steal(state->keys->removed, table->head);
    files_record_dropped_table(state, table);
    g_ptr_array_add(state->keys->dropped, table);
}

/* Stores a table that is in no tree under the workload's application. */
static void file_table(struct state *state, struct key_table *table, const struct workload *owner)
{
    const struct spec *spec = owner->wanted->spec;
    string_set(&table->head->application, spec->application);
    g_free(table->head->spec.data);
    table->head->spec = (ProtobufCBinaryData){spec->size, g_memdup2(spec->packed, spec->size)};
    struct key_table *other = g_tree_lookup(state->keys->removed, table->head);
    if (other != NULL) drop_table(state, other); /* removed_data_check refuses such requests */
    g_tree_insert(state->keys->removed, table->head, table);
}

/* ----------------------------------------------------------------- children */

static bool has_files_to_keep(const struct child_record *child)
{
    return saved_files_count(child->files) > 0 ||
           (child->spec->saved && (child_copy_on(child) != NULL || child_has_unsaved_files(child)));
}

/* A record that is not a key has `files` even without versions, because they carry the id. */
static void copy_files_of_child(struct key_record *record, const struct child_record *child)
{
    record->files =
        child->files != NULL ? saved_files_ref(child->files) : saved_files_new(child->create_index);
    record->release = child->release;
    record->epoch = child->epoch;
    bool is_unsaved = child_has_unsaved_files(child);
    if (is_unsaved || child_copy_on(child) != NULL) key_take_copy(record, child_file_copy(child));
    if (!is_unsaved) key_change_copy(record, COPY_SETTLED, 0, NULL);
    if (child->spec->saved && child_binding(child) != NULL)
        record->data = message_copy(&child->rare->data->base);
}

void removed_data_keep(struct state *state, const struct workload *workload,
                       const struct child_record *child)
{
    if (child->removing || child->rare->surge || child_is_temporary_key(child)) return;
    if (child->is_worker) {
        sleeper_store(state, child);
        return;
    }
    bool may_hand_off = child->node != NULL && child_assigned_spec(child)->hands_off;
    bool keeps_state = child->stored != NULL || child->inbox != NULL || may_hand_off;
    if (!keeps_state && !has_files_to_keep(child)) return;
    struct key_record *record = key_record_new(child->name);
    if (keeps_state) record->create_index = child->create_index;
    record->stored = stored_state_ref(child->stored);
    if (has_files_to_keep(child)) copy_files_of_child(record, child);
    if (child->rare->trial != NULL)
        key_edit_rare(record)->trial = message_copy(&child->rare->trial->base);
    const struct spec *spec = workload->wanted->spec;
    Brood__KeyTable head = BROOD__KEY_TABLE__INIT;
    head.workload = (char *)workload->name;
    head.application = (char *)spec->application;
    head.kind = TABLE(REMOVED_CHILDREN);
    head.spec = (ProtobufCBinaryData){spec->size, (uint8_t *)spec->packed};
    removed_table_put(state, &head, record);
}

/* The table of `workload` with the record of the child that was created at this index, or NULL. */
static struct key_table *find_keeper(const struct state *state, const char *workload,
                                     const char *name, uint64_t create_index)
{
    g_autoptr(GPtrArray) tables = key_tables_named(state, workload);
    EACH_POINTER (struct key_table, table, tables) {
        const struct key_record *record = key_table_get(table, name);
        if (record != NULL && record->create_index == create_index) return table;
    }
    return NULL;
}

static struct key_table *keeper_of(const struct state *state, const struct child_record *child)
{
    return find_keeper(state, child_workload_name(child), child->name, child->create_index);
}

bool removed_data_has_state(const struct state *state, const struct child_record *child)
{
    return keeper_of(state, child) != NULL;
}

void removed_data_update_state(struct state *state, const struct child_record *child)
{
    struct key_table *table = keeper_of(state, child);
    struct key_record *record = key_copy(key_table_get(table, child->name));
    key_write_state(state, record, child->stored);
    if (child->is_worker && table->head->kind != TABLE(REMOVED_SINGLY))
        record->wake_at_ms = sleeper_wake_at_ms(state, worker_due_ms(child->stored, record->inbox));
    key_table_put(table, record);
}

void removed_data_end_trial(struct state *state, const struct child_record *child)
{
    struct key_table *table = keeper_of(state, child);
    if (table == NULL || key_table_get(table, child->name)->rare == NULL) return;
    struct key_record *record = key_copy(key_table_get(table, child->name));
    g_clear_pointer(&record->rare->trial, message_free);
    key_table_put(table, record);
}

static void inherit_files(const struct state *state, struct child_record *next,
                          const struct key_record *record)
{
    Brood__ChildRare *rare = next->rare;
    saved_files_set(&next->files, saved_files_ref(record->files));
    child_take_copy(next, key_file_copy(record));
    if (next->node == NULL) {
        shared_string_set(&next->previous_node, record->node);
        next->epoch = record->epoch;
    }
    if (record->data != NULL) {
        message_free(rare->data);
        rare->data = message_copy(&record->data->base);
    }
    if (next->spec->saved) data_follow_spec(state, next);
}

bool removed_data_inherit(struct state *state, struct child_record *next,
                          const struct child_record *removed)
{
    if (next->is_worker || next->rare->surge) return false;
    struct key_table *table = children_table(state, state_workload_of(state, next));
    const struct key_record *record = key_table_get(table, next->name);
    if (record == NULL) return false;
    bool resumes = removed != NULL && record->create_index == removed->create_index;
    child_set_stored(next, stored_state_ref(record->stored));
    child_inherit_inbox(state, next, record->inbox);
    if (record->files != NULL) inherit_files(state, next, record);
    if (removed == NULL && record->rare != NULL && record->rare->trial != NULL)
        next->rare->trial = message_copy(&record->rare->trial->base);
    removed_table_remove(state, table, record);
    return resumes;
}

bool state_key_uses_node(const struct state *state, const char *name, const char *node)
{
    g_autofree char *service = key_name_service(name);
    if (service == NULL) return false;
    g_autoptr(GPtrArray) tables = key_tables_named(state, service);
    EACH_POINTER (const struct key_table, table, tables) {
        const struct key_record *key = key_table_get(table, name);
        if (key == NULL) continue;
        if (g_strcmp0(key->node, node) == 0 ||
            (key->data != NULL && strcmp(key->data->node, node) == 0) ||
            (key->rare != NULL && g_strcmp0(key->rare->move_to, node) == 0))
            return true;
    }
    return false;
}

bool state_key_exists(const struct state *state, const char *name, uint64_t create_index)
{
    g_autofree char *service = key_name_service(name);
    if (service != NULL && find_keeper(state, service, name, create_index) != NULL) return true;
    const struct child_record *child = state_child(state, name);
    return child != NULL && child->create_index == create_index;
}

/* ---------------------------------------------------------------- workloads */

/* The keys that were removed singly stay with their service, under its newest spec. */
static void refile_removed_keys(struct state *state, const struct workload *old,
                                const struct workload *next)
{
    struct key_table *table =
        removed_table(state, old->name, old->wanted->spec->application, TABLE(REMOVED_SINGLY));
    if (table == NULL || old->wanted->count != COUNT_ON_DEMAND) return;
    g_tree_steal(state->keys->removed, table->head);
    MESSAGE_SET(table->head, removed_ms, state->steady_ms);
    file_table(state, table, next);
}

void removed_data_follow(struct state *state, const struct workload *old,
                         const struct workload *next)
{
    const char *application = next->wanted->spec->application;
    if (old != NULL && strcmp(old->wanted->spec->application, application) == 0) return;
    if (old != NULL) refile_removed_keys(state, old, next);
    struct key_table *table = NULL;
    if (next->wanted->count != COUNT_ON_DEMAND && old != NULL) table = children_table(state, old);
    else if (next->wanted->count == COUNT_ON_DEMAND && old == NULL)
        table = removed_table(state, next->name, application, TABLE(REMOVED_KEYS));
    if (table == NULL) return;
    g_tree_steal(state->keys->removed, table->head);
    if (old != NULL) {
        file_table(state, table, next);
        return;
    }
    table->head->kind = TABLE(SLEEPERS);
    table->head->resumed_ms = state->steady_ms;
    g_tree_insert(state->keys->tables, table->head->workload, table);
}

static void return_messages(struct state *state, struct key_table *table)
{
    for (const struct key_record *key;
         (key = key_table_first(table, KEYS_WITH_MESSAGES)) != NULL;) {
        state_post_inbox(state, key->name, key->inbox, INBOX_RETURN);
        struct key_record *next = key_copy(key);
        inbox_set(&next->inbox, NULL);
        next->wake_at_ms = stored_state_due_ms(key_table_stored(table, key));
        key_table_put(table, next);
    }
    table->inboxes = NULL;
}

void removed_data_end_workload(struct state *state, const struct workload *workload)
{
    refile_removed_keys(state, workload, workload);
    struct key_table *table = state_key_table(state, workload->name);
    if (table != NULL) {
        return_messages(state, table);
        g_tree_remove(state->keys->crowded, workload->name);
        g_tree_steal(state->keys->tables, workload->name);
        table->head->kind = TABLE(REMOVED_KEYS);
        g_clear_pointer(&table->head->restore, message_free); /* it must not go on weeks later */
        table->max_state_bytes = 0;
        table->max_running = 0;
    } else {
        table = children_table(state, workload);
        if (table == NULL) return;
        g_tree_steal(state->keys->removed, table->head);
    }
    MESSAGE_SET(table->head, removed_ms, state->steady_ms);
    file_table(state, table, workload);
    if (name_set_count(table->keys) + name_set_count(table->deleted) == 0) drop_table(state, table);
}

bool removed_data_check(const struct state *state, const Brood__ChildSpec *spec, int32_t count,
                        const char *field, struct fault *fault)
{
    const struct workload *old = state_workload(state, spec->name);
    bool has_data = removed_table_for(state, spec->name, spec->application, count) != NULL ||
                    (count == COUNT_ON_DEMAND && removed_table(state, spec->name, spec->application,
                                                               TABLE(REMOVED_SINGLY)) != NULL);
    if (old != NULL && has_data && strcmp(old->wanted->spec->application, spec->application) != 0)
        return fault_set(fault, FAULT_CONFLICT, field,
                         "cannot move '%s': the application '%s' still has the data of a removed "
                         "workload of that name",
                         spec->name, spec->application);
    bool may_store = spec->channel || count == COUNT_ON_DEMAND ||
                     (spec->has_files && spec->files == FILES(SAVED));
    if (old != NULL || has_data || !may_store) return true;
    if (g_tree_nnodes(state->keys->removed) < REMOVED_TABLES_MAX) return true;
    fault_set(fault, FAULT_LIMIT, field,
              "the cluster has reached the limit of %d removed workloads whose data is kept",
              REMOVED_TABLES_MAX);
    return fault_advise(fault, ADVICE_PURGE, NULL, NULL);
}

void workload_discard_idle_states(struct state *state, const struct workload *workload)
{
    struct key_table *table = state_key_table(state, workload->name);
    if (table != NULL) {
        key_table_discard_states(table, state->index);
        return;
    }
    table = children_table(state, workload);
    if (table == NULL) return;
    struct name_set *records = name_set_copy(table->keys);
    struct name_cursor names = name_set_after(records, NULL);
    for (const char *name; (name = name_cursor_next(&names)) != NULL;) {
        struct key_record *record = key_copy(key_of_name(name));
        key_discard_state(state, record, state->index);
        if (record->rare != NULL) g_clear_pointer(&record->rare->trial, message_free);
        record->create_index = 0; /* a process that is still stopping cannot store it again */
        key_table_put(table, record);
    }
    name_set_free(records);
}

void removed_data_purge(struct state *state, const char *workload, const char *application)
{
    g_autoptr(GPtrArray) tables = key_tables_named(state, workload);
    EACH_POINTER (struct key_table, table, tables)
        if (application == NULL || table->head->kind == TABLE(FOUND_FILES) ||
            strcmp(table->head->application, application) == 0)
            drop_table(state, table);
}

bool removed_table_is_orphaned(const struct state *state, const struct key_table *table)
{
    const Brood__KeyTable *head = table->head;
    if (head->kind != TABLE(REMOVED_KEYS) && head->kind != TABLE(REMOVED_CHILDREN)) return false;
    const struct workload *workload = state_workload(state, head->workload);
    if (workload == NULL) return true;
    const struct revision *wanted = workload->wanted;
    return table !=
           removed_table_for(state, workload->name, wanted->spec->application, wanted->count);
}

/* The record of a child may have only receipts, or have been kept for a hand-off that never came.
 */
bool removed_table_has_data(const struct key_table *table)
{
    if (table->head->kind != TABLE(REMOVED_CHILDREN)) return name_set_count(table->keys) > 0;
    struct name_cursor names = name_set_after(table->keys, NULL);
    for (const struct key_record *key; (key = key_of_name(name_cursor_next(&names))) != NULL;)
        if (stored_state_has_data(key->stored) || key->inbox != NULL ||
            saved_files_has_versions(key->files) || key_has_unsaved_files(key))
            return true;
    return false;
}

uint64_t removed_table_kept_ms(const struct state *state, const struct key_table *table)
{
    /* The removal can be rolled back for the retention time, which must bring the keys back. */
    return table->expire_ms != 0 ? MAX(table->expire_ms, (uint64_t)state->retention_ms) : 0;
}

static bool is_expired(const struct state *state, const struct key_table *table)
{
    const Brood__KeyTable *head = table->head;
    /* The timers of a service that exists delete these keys one at a time. */
    if (head->kind == TABLE(REMOVED_SINGLY) && table != removed_keys_of(state, head->workload)) {
        struct name_cursor keys = name_set_end(table->indexes[KEYS_WITHOUT_ALARM]);
        const struct key_record *last = key_of_name(name_cursor_previous(&keys));
        return last == NULL || last->used_ms <= state->steady_ms;
    }
    if (!head->has_removed_ms || !removed_table_is_orphaned(state, table)) return false;
    if (state_change(state, head->workload) != NULL) return false; /* it may create the name */
    uint64_t kept_ms = removed_table_has_data(table) ? removed_table_kept_ms(state, table)
                                                     : (uint64_t)state->retention_ms;
    return kept_ms != 0 && head->removed_ms + kept_ms <= state->steady_ms;
}

void removed_data_expire(struct state *state)
{
    g_autoptr(GPtrArray) expired = g_ptr_array_new();
    EACH_TREE_VALUE (struct key_table, table, state->keys->removed)
        if (is_expired(state, table)) g_ptr_array_add(expired, table);
    EACH_POINTER (struct key_table, table, expired)
        drop_table(state, table);
}
