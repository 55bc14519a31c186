#include "raft_fsm/snapshot/key_snapshot.h"
#include "lib/base/message.h"
#include "lib/model/saved_files.h"
#include "raft_fsm/snapshot/snapshot.h"

struct kept_keys {
    Brood__KeyTable *head;
    struct name_set *keys;
};

struct kept_keys *kept_keys_new(const struct key_table *table)
{
    struct kept_keys *kept = g_new(struct kept_keys, 1);
    kept->head = message_copy(&table->head->base);
    kept->keys = name_set_copy(table->keys);
    return kept;
}

void kept_keys_free(struct kept_keys *kept)
{
    name_set_free(kept->keys);
    message_free(kept->head);
    g_free(kept);
}

static void append_key(GByteArray *bytes, const struct kept_keys *kept,
                       const struct key_record *key)
{
    Brood__StoredState stored = stored_state_message(key->stored);
    Brood__SnapshotKey message = BROOD__SNAPSHOT_KEY__INIT;
    message.workload = kept->head->workload;
    message.kind = kept->head->kind;
    message.application = kept->head->application;
    message.name = (char *)key->name;
    message.release = key->release;
    message.create_index = key->create_index;
    message.modify_index = key->modify_index;
    message.epoch = key->epoch;
    message.started_at_ms = key->started_at_ms;
    message.used_ms = key->used_ms;
    message.wake_at_ms = key->wake_at_ms;
    message.stored = key->stored != NULL ? &stored : NULL;
    message.node = (char *)key->node;
    message.data = key->data;
    message.rare = key->rare;
    message.incarnation = key->incarnation;
    message.restarts = key->restarts;
    message.number = key->number;
    message.worked_spec = key->worked_spec;
    message.exits_at_once = key->exits_at_once;
    message.has_run = key->has_run;
    message.has_files = key->has_files;
    if (key->files != NULL) MESSAGE_SET(&message, versions, saved_files_bytes(key->files));
    if (key->copy_epoch != 0) MESSAGE_SET(&message, copy_epoch, key->copy_epoch);
    Brood__SnapshotRecord record = BROOD__SNAPSHOT_RECORD__INIT;
    record.kind_case = BROOD__SNAPSHOT_RECORD__KIND_KEY;
    record.key = &message;
    snapshot_append(bytes, &record);
}

bool kept_keys_append(const struct kept_keys *kept, const char **after, GByteArray *bytes,
                      size_t enough)
{
    struct name_cursor cursor = name_set_after(kept->keys, *after);
    for (const char *name; (name = name_cursor_next(&cursor)) != NULL;) {
        if (bytes->len >= enough) return true;
        append_key(bytes, kept, key_of_name(name));
        *after = name;
    }
    *after = NULL;
    return false;
}

const char *key_table_restore(struct state *state, const Brood__KeyTable *head)
{
    if (head->kind != TABLE(SLEEPERS)) {
        g_autoptr(spec_scope) spec = spec_from_packed(head->spec.data, head->spec.len);
        if (spec == NULL && head->kind != TABLE(FOUND_FILES))
            return "the spec of a removed workload cannot be read";
        struct key_table *removed = key_table_new(head);
        g_tree_replace(state->keys->removed, removed->head, removed);
        return NULL;
    }
    const struct workload *service = state_service(state, head->workload);
    if (service == NULL) return "there are keys without an on-demand service";
    struct key_table *table = key_table_new(head);
    g_tree_remove(state->keys->crowded, head->workload); /* a damaged snapshot may repeat it */
    g_tree_replace(state->keys->tables, table->head->workload, table);
    keys_follow_service(state, service);
    return NULL;
}

static const char *check_key(const Brood__SnapshotKey *message)
{
    struct fault fault;
    g_autofree char *service = worker_name_service(message->name);
    bool has_keys = message->kind == TABLE(SLEEPERS) || message->kind == TABLE(REMOVED_KEYS);
    if (has_keys && g_strcmp0(service, message->workload) != 0)
        return "a key does not have the name of a worker";
    if ((message->has_files || message->copy_epoch != 0) && message->node == NULL)
        return "a key has files, but no node";
    if (message->rare != NULL && message->rare->data != NULL)
        return "a key has its data location in the wrong field";
    if (message->stored != NULL && !stored_state_check(message->stored, &fault))
        return "a key's stored state is invalid";
    return NULL;
}

const char *key_restore(struct state *state, Brood__SnapshotKey *message)
{
    struct key_table *table =
        message->kind != TABLE(SLEEPERS)
            ? removed_table(state, message->workload, message->application, message->kind)
            : state_key_table(state, message->workload);
    if (table == NULL) return "a key belongs to no table";
    const char *fault = check_key(message);
    if (fault != NULL) return fault;
    struct saved_files *files = saved_files_from_bytes(message->versions);
    if (message->has_versions && files == NULL) return "a key's versions are invalid";
    struct key_record *key = key_record_new(message->name);
    key->files = files;
    key->copy_epoch = message->copy_epoch;
    key->release = message->release;
    key->create_index = message->create_index;
    key->modify_index = message->modify_index;
    key->epoch = message->epoch;
    key->started_at_ms = message->started_at_ms;
    key->used_ms = message->used_ms;
    key->wake_at_ms = message->wake_at_ms;
    if (message->stored != NULL) key->stored = stored_state_apply(NULL, message->stored);
    key->node = string_cache_get(state->strings, message->node);
    key->data = g_steal_pointer(&message->data);
    key->rare = g_steal_pointer(&message->rare);
    key->incarnation = message->incarnation;
    key->restarts = message->restarts;
    key->number = message->number;
    key->worked_spec = message->worked_spec;
    key->exits_at_once = message->exits_at_once;
    key->has_run = message->has_run;
    key->has_files = message->has_files;
    key_table_put(table, key);
    return NULL;
}
