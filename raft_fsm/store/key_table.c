#include "raft_fsm/store/key_table.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/base/shared_string.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/versions.h"
#include <string.h>

/* ------------------------------------------------------------------ records */

struct key_record *key_record_new(const char *name)
{
    size_t size = strlen(name) + 1;
    struct key_record *key = g_malloc0(sizeof *key + size);
    g_atomic_ref_count_init(&key->references);
    memcpy(key->name, name, size);
    return key;
}

struct key_record *key_copy(const struct key_record *key)
{
    struct key_record *copy = key_record_new(key->name);
    record_copy_part(copy, key, offsetof(struct key_record, release),
                     offsetof(struct key_record, name));
    stored_state_ref(copy->stored);
    inbox_ref(copy->inbox);
    saved_files_ref(copy->files);
    shared_string_ref(copy->node);
    if (key->data != NULL) copy->data = message_copy(&key->data->base);
    if (key->rare != NULL) copy->rare = message_copy(&key->rare->base);
    return copy;
}

Brood__ChildRare *key_edit_rare(struct key_record *key)
{
    if (key->rare == NULL) key->rare = message_new(&brood__child_rare__descriptor);
    return key->rare;
}

void key_discard_state(const struct state *state, struct key_record *key, uint64_t index)
{
    saved_files_set(&key->files, versions_after_discard(state, key, index));
    g_autoptr(stored_state_scope) stored = key->stored;
    key->stored = stored_state_without_data(stored);
    key->wake_at_ms = worker_due_ms(NULL, key->inbox);
}

void key_unref(struct key_record *key)
{
    if (!g_atomic_int_dec_and_test(&key->references)) return;
    stored_state_unref(key->stored);
    inbox_unref(key->inbox);
    saved_files_unref(key->files);
    shared_string_unref(key->node);
    message_free(key->data);
    message_free(key->rare);
    g_free(key);
}

static struct key_record *record_of(const char *name)
{
    return (void *)(name - offsetof(struct key_record, name));
}

const struct key_record *key_of_name(const char *name)
{
    return name != NULL ? record_of(name) : NULL;
}

const char *key_text(const struct key_record *key)
{
    return key_name_key(key->name);
}

const char *key_failure(const struct key_record *key)
{
    return key->rare != NULL ? key->rare->worker_failure : NULL;
}

/* ------------------------------------------------------------------ indexes */

static int compare_uses(const char *a, const char *b)
{
    return compare_unsigned(record_of(a)->used_ms, record_of(b)->used_ms) ?: strcmp(a, b);
}

static int compare_alarms(const char *a, const char *b)
{
    return compare_unsigned(record_of(a)->wake_at_ms, record_of(b)->wake_at_ms) ?: strcmp(a, b);
}

static int compare_postponed_alarms(const char *a, const char *b)
{
    uint64_t left = worker_due_ms(record_of(a)->stored, record_of(a)->inbox);
    uint64_t right = worker_due_ms(record_of(b)->stored, record_of(b)->inbox);
    return compare_unsigned(left, right) ?: strcmp(a, b);
}

static int compare_trials(const char *a, const char *b)
{
    const Brood__Trial *left = record_of(a)->rare->trial, *right = record_of(b)->rare->trial;
    return compare_unsigned(left->rollout, right->rollout) ?: strcmp(a, b);
}

static struct name_set *index_new(enum key_index index)
{
    switch (index) {
    case KEYS_ON_TRIAL: return name_set_new_ordered(compare_trials);
    case KEYS_WITH_ALARM: return name_set_new_ordered(compare_alarms);
    case KEYS_WITH_POSTPONED_ALARM: return name_set_new_ordered(compare_postponed_alarms);
    default: return name_set_new_ordered(compare_uses);
    }
}

static bool is_failing(const struct key_record *key)
{
    const Brood__ChildRare *rare = key->rare;
    return rare != NULL && (rare->worker_failure != NULL || rare->incident != NULL ||
                            rare->failed_ms != 0 || rare->killed_index > key->epoch);
}

static bool belongs_to(const struct key_table *table, const struct key_record *key,
                       enum key_index index)
{
    switch (index) {
    case KEYS_HEALTHY: return key->incarnation > 0 && key_failure(key) == NULL;
    case KEYS_FAILING: return is_failing(key);
    case KEYS_WITH_FILE_ERROR:
        return copy_has_failed(key->copy_state) ||
               (key->rare != NULL && key->rare->restore_error != NULL);
    case KEYS_ON_TRIAL: return key->rare != NULL && key->rare->trial != NULL;
    case KEYS_WITH_RECEIPTS: return stored_state_receipt_bytes(key->stored) > 0;
    case KEYS_WITH_MESSAGES: return key->inbox != NULL;
    case KEYS_WITHOUT_ALARM: /* a key does not expire with messages, but a removal does */
        return key->wake_at_ms == 0 &&
               (key->inbox == NULL || table->head->kind == TABLE(REMOVED_SINGLY));
    case KEYS_WITH_POSTPONED_ALARM: return key->wake_at_ms > worker_due_ms(key->stored, key->inbox);
    default: return key->wake_at_ms != 0;
    }
}

static void count_in_index(struct name_set *index, const struct key_record *key, bool one_more)
{
    if (one_more) name_set_put(index, (char *)key->name);
    else name_set_remove(index, key->name);
}

static void count_in_set(GTree *sets, const char *set, const struct key_record *key, bool one_more)
{
    struct name_set *keys = g_tree_lookup(sets, set);
    if (keys == NULL) {
        keys = name_set_new_ordered(strcmp);
        g_tree_insert(sets, g_strdup(set), keys);
    }
    count_in_index(keys, key, one_more);
    if (name_set_count(keys) == 0) g_tree_remove(sets, set);
}

static void count_key(struct key_table *table, const struct key_record *key, bool one_more)
{
    uint64_t size = stored_state_receipt_bytes(key->stored);
    table->receipt_bytes = one_more ? table->receipt_bytes + size : table->receipt_bytes - size;
    size = saved_files_state_bytes(key->files);
    table->version_bytes = one_more ? table->version_bytes + size : table->version_bytes - size;
    if (key->is_deleted) {
        count_in_index(table->deletions, key, one_more);
        return;
    }
    for (enum key_index index = 0; index < KEY_INDEXES; index++)
        if (belongs_to(table, key, index)) count_in_index(table->indexes[index], key, one_more);
    if (table->inboxes != NULL)
        inboxes_count(table->inboxes, table->head->workload, key->name, key->inbox, one_more);
    size = stored_state_size(key_table_stored(table, key));
    table->state_bytes = one_more ? table->state_bytes + size : table->state_bytes - size;
    size = saved_files_current(key->files).size_bytes;
    table->file_bytes = one_more ? table->file_bytes + size : table->file_bytes - size;
    if (key->rare != NULL)
        blobs_count_parameters(table->blobs, PARAMETERS_OF(key->rare), one_more ? 1 : -1);
    claims_count(table->claims, key->name, NULL, key->data, one_more);
    if (key->data != NULL && !key->data->rebind) {
        /* A reinstalled node has the name of its predecessor, but not its data. */
        g_autofree char *home = g_strconcat(key->data->node, "/", key->data->agent_id, NULL);
        count_in_set(table->by_home, home, key, one_more);
    }
    if (key_has_unsaved_files(key) && (key->data == NULL || !key->data->rebind))
        count_in_set(table->unsaved, key->node, key, one_more);
    if (key->data != NULL) count_in(table->by_node, g_strdup(key->data->node), one_more);
    else if (copy_has_files(key->copy_state))
        count_in(table->by_node, g_strdup(key->node), one_more);
    else if (copy_is_issued(key->copy_state) && saved_files_has_versions(key->files))
        count_in(table->copies, g_strdup(key->node), one_more);
}

/* ---------------------------------------------------------------- the table */

static void ref_name(char *name)
{
    g_atomic_int_inc(&record_of(name)->references);
}

static void unref_name(char *name)
{
    key_unref(record_of(name));
}

struct key_table *key_table_new(const Brood__KeyTable *head)
{
    struct key_table *table = g_new0(struct key_table, 1);
    table->head = message_copy(&head->base);
    table->keys = name_set_new(ref_name, unref_name);
    for (enum key_index index = 0; index < KEY_INDEXES; index++)
        table->indexes[index] = index_new(index);
    table->deleted = name_set_new(ref_name, unref_name);
    table->deletions = name_set_new_ordered(compare_uses);
    table->claims = claims_new();
    table->by_home = g_tree_new_full(compare_keys, NULL, g_free, (GDestroyNotify)name_set_free);
    table->blobs = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    worker_places_init(&table->places);
    table->by_node = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    table->copies = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    table->unsaved = g_tree_new_full(compare_keys, NULL, g_free, (GDestroyNotify)name_set_free);
    return table;
}

void key_table_free(struct key_table *table)
{
    g_hash_table_unref(table->by_node);
    g_hash_table_unref(table->copies);
    g_tree_unref(table->unsaved);
    g_tree_unref(table->by_home);
    g_hash_table_unref(table->blobs);
    g_tree_unref(table->claims);
    worker_places_clear(&table->places);
    for (enum key_index index = 0; index < KEY_INDEXES; index++)
        name_set_free(table->indexes[index]);
    name_set_free(table->deletions);
    name_set_free(table->deleted);
    name_set_free(table->keys);
    message_free(table->head);
    g_free(table);
}

const struct key_record *key_table_get(const struct key_table *table, const char *name)
{
    return table != NULL ? key_of_name(name_set_get(table->keys, name)) : NULL;
}

const struct key_record *key_table_first(const struct key_table *table, enum key_index index)
{
    struct name_cursor first = name_set_after(table->indexes[index], NULL);
    return key_of_name(name_cursor_next(&first));
}

const struct stored_state *key_table_stored(const struct key_table *table,
                                            const struct key_record *key)
{
    return key->modify_index >= table->head->discarded_index ? key->stored : NULL;
}

void key_table_discard_states(struct key_table *table, uint64_t index)
{
    /* That command may have stored keys already, but it cannot store another state. */
    table->head->discarded_index = index + 1;
    table->state_bytes = 0;
    string_set(&table->head->sweep_after, "");
}

void key_table_share_inboxes(struct key_table *table, struct inboxes *inboxes)
{
    if (table->inboxes != NULL) return;
    table->inboxes = inboxes;
    struct name_cursor names = name_set_after(table->indexes[KEYS_WITH_MESSAGES], NULL);
    for (const struct key_record *key; (key = key_of_name(name_cursor_next(&names))) != NULL;)
        inboxes_count(inboxes, table->head->workload, key->name, key->inbox, true);
}

void key_table_put(struct key_table *table, struct key_record *key)
{
    struct name_set *records = key->is_deleted ? table->deleted : table->keys;
    const struct key_record *old = key_of_name(name_set_get(records, key->name));
    if (old != NULL) count_key(table, old, false);
    count_key(table, key, true);
    name_set_put(records, key->name);
}

void key_table_remove(struct key_table *table, const struct key_record *key)
{
    count_key(table, key, false);
    name_set_remove(key->is_deleted ? table->deleted : table->keys, key->name);
}

/* ------------------------------------------------------------- deleted keys */

void key_table_keep_receipts(struct key_table *table, const char *name,
                             const struct stored_state *stored, uint64_t steady_ms)
{
    if (stored_state_receipt_bytes(stored) == 0) return;
    struct key_record *key = key_record_new(name);
    key->is_deleted = true;
    key->used_ms = steady_ms;
    key->stored = stored_state_without_data(stored);
    key_table_put(table, key);
}

struct stored_state *key_table_take_receipts(struct key_table *table, const char *name)
{
    const struct key_record *deleted = key_of_name(name_set_get(table->deleted, name));
    if (deleted == NULL) return NULL;
    struct stored_state *stored = stored_state_ref(deleted->stored);
    key_table_remove(table, deleted);
    return stored;
}

const struct key_record *key_table_first_deleted(const struct key_table *table)
{
    struct name_cursor first = name_set_after(table->deletions, NULL);
    return key_of_name(name_cursor_next(&first));
}

void key_table_forget_first_deleted(struct key_table *table)
{
    key_table_remove(table, key_table_first_deleted(table));
}
