#include "raft_fsm/snapshot/key_snapshot.h"
#include "lib/base/message.h"
#include "lib/model/saved_files.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/snapshot/snapshot_fields.h"
#include "raft_fsm/store/copy_state.h"
#include "raft_fsm/store/inboxes_internal.h"

/* struct key_record and SnapshotKey */
#define KEY_FIELDS(COPY, to, from)                                                                 \
    COPY(to, from, release);                                                                       \
    COPY(to, from, create_index);                                                                  \
    COPY(to, from, modify_index);                                                                  \
    COPY(to, from, epoch);                                                                         \
    COPY(to, from, started_at_ms);                                                                 \
    COPY(to, from, used_ms);                                                                       \
    COPY(to, from, wake_at_ms);                                                                    \
    COPY(to, from, incarnation);                                                                   \
    COPY(to, from, restarts);                                                                      \
    COPY(to, from, number);                                                                        \
    COPY(to, from, worked_spec);                                                                   \
    COPY(to, from, exits_at_once);                                                                 \
    COPY(to, from, has_run);                                                                       \
    COPY(to, from, is_deleted)

void key_append(GByteArray *bytes, const Brood__KeyTable *head, const struct key_record *key)
{
    Brood__StoredState stored = stored_state_message(key->stored);
    Brood__SnapshotKey message = BROOD__SNAPSHOT_KEY__INIT;
    message.workload = head->workload;
    message.kind = head->kind;
    message.application = head->application;
    message.name = (char *)key->name;
    KEY_FIELDS(COPY_FIELD, &message, key);
    message.copy_state = key->copy_state;
    message.stored = key->stored != NULL ? &stored : NULL;
    if (key->inbox != NULL) MESSAGE_BORROW_ARRAY(&message, inbox, key->inbox->messages);
    message.node = (char *)key->node;
    message.data = key->data;
    message.rare = key->rare;
    if (key->files != NULL) MESSAGE_SET(&message, versions, saved_files_bytes(key->files));
    if (key->copy_epoch != 0) MESSAGE_SET(&message, copy_epoch, key->copy_epoch);
    snapshot_append_as(bytes, BROOD__SNAPSHOT_RECORD__KIND_KEY, &message);
}

const char *key_table_restore(struct state *state, const Brood__KeyTable *head)
{
    if (head->kind != TABLE(SLEEPERS)) {
        g_autoptr(spec_scope) spec = spec_from_packed(head->spec.data, head->spec.len);
        if (spec == NULL && head->kind != TABLE(FOUND_FILES))
            return "the spec of a removed workload cannot be read";
        struct key_table *removed = key_table_new(head);
        if (head->kind == TABLE(REMOVED_KEYS)) {
            message_autofree Brood__ChildSpec *last = spec_unpack(spec);
            removed->expire_ms = (uint64_t)spec_on_demand(last)->expire_ms;
        }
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
    g_autofree char *service = key_name_service(message->name);
    bool has_keys = message->kind != TABLE(REMOVED_CHILDREN) && message->kind != TABLE(FOUND_FILES);
    if (has_keys && g_strcmp0(service, message->workload) != 0)
        return "a key does not have the name of a worker";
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
    key->copy_state = (uint8_t)message->copy_state;
    key->copy_epoch = message->copy_epoch;
    KEY_FIELDS(COPY_FIELD, key, message);
    if (message->stored != NULL) key->stored = stored_state_apply(NULL, message->stored);
    key->node = string_cache_get(state->strings, message->node);
    key->data = g_steal_pointer(&message->data);
    key->rare = g_steal_pointer(&message->rare);
    if (!inbox_restore(&key->inbox, message->inbox, message->n_inbox))
        fault = "a key's inbox is invalid";
    if (!copy_is_consistent(key_file_copy(key)))
        fault = "the fields of a key's copy contradict its state";
    if (fault != NULL) key_unref(key);
    else key_table_put(table, key);
    return fault;
}
