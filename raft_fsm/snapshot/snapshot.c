#include "raft_fsm/snapshot/snapshot.h"
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/saved_files.h"
#include "raft_fsm/snapshot/application_snapshot.h"
#include "raft_fsm/snapshot/key_snapshot.h"
#include "raft_fsm/snapshot/rollout_snapshot.h"
#include "raft_fsm/snapshot/snapshot_fields.h"
#include "raft_fsm/snapshot/workload_snapshot.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/tokens.h"

#define KIND(name) BROOD__SNAPSHOT_RECORD__KIND_##name

/* One record to write: a reference to an immutable record of the state, or else a finished message.
 * A single entry stands for all workloads, for all children, or for all keys of a table. */
struct entry {
    Brood__SnapshotRecord__KindCase kind;
    void *record;
    GDestroyNotify release;
};

struct kept_node {
    struct node_record *record;
    uint64_t wanted_index, report_sequence;
    GPtrArray *penalties;
};

struct snapshot {
    GArray *entries; /* struct entry, in the order in which they are written */
    /* Borrowed from the entries: */
    Brood__SnapshotHeader *header;
    struct name_set *workloads, *children;
};

/* ------------------------------------------------------------------ taking */

static void entry_clear(void *data)
{
    struct entry *entry = data;
    entry->release(entry->record);
}

/* Takes ownership of `record`, and returns it. */
static void *keep(struct snapshot *snapshot, Brood__SnapshotRecord__KindCase kind, void *record,
                  GDestroyNotify release)
{
    struct entry entry = {kind, record, release};
    g_array_append_val(snapshot->entries, entry);
    return record;
}

static void keep_proposers(struct snapshot *snapshot, const struct state *state)
{
    EACH_IN (const struct proposer, proposer, state->proposers, state->proposer_count) {
        Brood__SnapshotProposer *copy = message_new(&brood__snapshot_proposer__descriptor);
        MESSAGE_SET(copy, session, proposer->session);
        MESSAGE_SET(copy, sequence, proposer->sequence);
        MESSAGE_SET(copy, index, proposer->index);
        keep(snapshot, KIND(PROPOSER), copy, message_free);
    }
}

static void keep_idempotency(struct snapshot *snapshot, const struct state *state)
{
    EACH_LINKED (const struct idempotency, record, state->idempotency_order.head) {
        Brood__SnapshotIdempotency *copy = message_new(&brood__snapshot_idempotency__descriptor);
        copy->key = g_strdup(record->key);
        copy->name = g_strdup(record->name);
        MESSAGE_SET(copy, at_ms, record->at_ms);
        MESSAGE_SET(copy, digest, record->digest);
        if (record->rollout != 0) MESSAGE_SET(copy, rollout, record->rollout);
        MESSAGE_SET(copy, created, record->created);
        MESSAGE_SET(copy, index, record->index);
        MESSAGE_SET(copy, first_index, record->first_index);
        keep(snapshot, KIND(IDEMPOTENCY), copy, message_free);
    }
}

static void kept_name_free(void *refresh)
{
    name_unref(((struct name_refresh *)refresh)->record);
    g_free(refresh);
}

static void kept_node_free(void *data)
{
    struct kept_node *kept = data;
    node_unref(kept->record);
    g_ptr_array_unref(kept->penalties);
    g_free(kept);
}

static void keep_node(struct snapshot *snapshot, const struct node_slot *slot)
{
    struct kept_node kept = {.record = node_ref(slot->record),
                             .wanted_index = slot->wanted_index,
                             .report_sequence = slot->report_sequence,
                             .penalties = g_ptr_array_new_with_free_func(message_free)};
    for (guint i = 0; i < slot->penalties->len; i++)
        penalties_append(kept.penalties, slot->penalties->pdata[i]);
    keep(snapshot, KIND(NODE), g_memdup2(&kept, sizeof kept), kept_node_free);
}

static void keep_supervisor(struct snapshot *snapshot, const struct supervisor_slot *slot)
{
    const struct supervisor_record *record = slot->record;
    Brood__SnapshotSupervisor message = BROOD__SNAPSHOT_SUPERVISOR__INIT;
    message.window = record->window;
    message.reason = record->reason;
    message.plan_reason = record->restart_reason;
    if (record->step != SIBLINGS_IDLE) {
        MESSAGE_SET(&message, plan_starting, record->step == SIBLINGS_STARTING);
        MESSAGE_SET(&message, plan_begun_ms, record->restart_begun_ms);
        MESSAGE_SET(&message, plan_not_before_ms, record->restart_not_before_ms);
    }
    message.spec = record->spec;
    MESSAGE_SET(&message, create_index, record->create_index);
    MESSAGE_SET(&message, modify_index, record->modify_index);
    MESSAGE_SET(&message, removing, record->removing);
    MESSAGE_SET(&message, by_manifest, record->by_manifest);
    MESSAGE_SET(&message, used_ms, slot->used_ms);
    keep(snapshot, KIND(SUPERVISOR), message_copy(&message.base), message_free);
}

static void keep_key_tables(struct snapshot *snapshot, GTree *tables)
{
    EACH_TREE_VALUE (const struct key_table, table, tables) {
        keep(snapshot, KIND(KEY_TABLE), message_copy(&table->head->base), message_free);
        keep(snapshot, KIND(KEY), name_set_copy(table->keys), (GDestroyNotify)name_set_free);
        keep(snapshot, KIND(KEY), name_set_copy(table->deleted), (GDestroyNotify)name_set_free);
    }
}

/* The first era is implicit. */
static Brood__SnapshotEra *era_new(const struct state *state)
{
    if (state->era.number == 1) return NULL;
    Brood__SnapshotEra *era = message_new(&brood__snapshot_era__descriptor);
    ERA_FIELDS(SET_FIELD, era, &state->era);
    EACH_POINTER (const char, address, state->former_servers)
        MESSAGE_APPEND(era, former_servers, g_strdup(address));
    g_autoptr(GPtrArray) strays = state_strays(state, NULL, NULL);
    era->strays = (Brood__Stray **)g_ptr_array_steal(strays, &era->n_strays);
    return era;
}

static Brood__SnapshotHeader *header_new(const struct state *state)
{
    Brood__SnapshotHeader *header = message_new(&brood__snapshot_header__descriptor);
    MESSAGE_SET(header, format, state->format);
    HEADER_FIELDS(SET_FIELD, header, state);
    if (state_tokens_bootstrapped(state)) MESSAGE_SET(header, tokens_bootstrapped, true);
    if (state->tokens->longest_certificate_ms != 0)
        MESSAGE_SET(header, longest_certificate_ms, state->tokens->longest_certificate_ms);
    header->cluster_id = g_strdup(state->cluster_id);
    header->uid_key = g_strdup(state->uid_key);
    header->cluster_name = g_strdup(state->cluster_name);
    if (brood__server_settings__get_packed_size(state->server_settings) > 0)
        header->server_settings = message_copy(&state->server_settings->base);
    if (state->object_store != NULL)
        header->object_store = message_copy(&state->object_store->base);
    header->lease_parameters = message_copy(&state->lease_parameters->base);
    MESSAGE_SET(header, events_dropped, events_oldest_index(state->events));
    for (size_t i = 0; i < state_server_count(state); i++)
        MESSAGE_APPEND(header, servers, server_record_copy(state_server(state, i)));
    header->n_removed_servers = state->removed_servers->len;
    header->removed_servers =
        g_memdup2(state->removed_servers->data, state->removed_servers->len * sizeof(uint64_t));
    header->secrets_keys = g_strdupv(state->secrets_keys);
    header->n_secrets_keys = g_strv_length(state->secrets_keys);
    EACH_TREE_VALUE (const Brood__MachineRecord, machine, state->machines)
        MESSAGE_APPEND(header, machines, message_copy(&machine->base));
    if (state->key_rotation != NULL)
        header->key_rotation = message_copy(&state->key_rotation->base);
    if (state->authority != NULL) header->authority = message_copy(&state->authority->base);
    header->era = era_new(state);
    return header;
}

struct snapshot *snapshot_take(const struct state *state)
{
    struct snapshot *snapshot = g_new0(struct snapshot, 1);
    snapshot->entries = g_array_new(FALSE, FALSE, sizeof(struct entry));
    g_array_set_clear_func(snapshot->entries, entry_clear);

    /* A record follows those that it refers to. */
    snapshot->header = keep(snapshot, KIND(HEADER), header_new(state), message_free);
    for (const Brood__Blob *blob = state_next_blob(state, NULL); blob != NULL;
         blob = state_next_blob(state, blob->sha256))
        keep(snapshot, KIND(BLOB), message_copy(&blob->base), message_free);
    EACH_TREE_VALUE (const struct supervisor_slot, slot, state->supervisors)
        keep_supervisor(snapshot, slot);
    EACH_TREE_VALUE (const Brood__SecretRecord, record, state->secrets)
        keep(snapshot, KIND(SECRET), secret_record_ref(record), secret_record_unref);
    EACH_TOKEN (token, state)
        keep(snapshot, KIND(TOKEN), token_ref(token), (GDestroyNotify)token_unref);
    EACH_NODE (node, state, NULL)
        keep_node(snapshot, state_node_slot(state, node->name));
    snapshot->workloads = name_set_copy(state->workloads->all);
    keep(snapshot, KIND(WORKLOAD), snapshot->workloads, (GDestroyNotify)name_set_free);
    keep_key_tables(snapshot, state->keys->tables);
    keep_key_tables(snapshot, state->keys->removed);
    snapshot->children = name_set_copy(state->children);
    keep(snapshot, KIND(CHILD), snapshot->children, (GDestroyNotify)name_set_free);
    EACH_ROLLOUT (each, state, UINT64_MAX)
        keep(snapshot, KIND(ROLLOUT), rollout_ref(each), (GDestroyNotify)rollout_unref);
    EACH_APPLICATION(each, state, NULL)
    keep(snapshot, KIND(APPLICATION), application_ref(each), (GDestroyNotify)application_unref);
    EACH_REFRESH (refresh, state, 0) {
        struct name_refresh kept = {name_ref(refresh->record), refresh->index};
        keep(snapshot, KIND(NAME), g_memdup2(&kept, sizeof kept), kept_name_free);
    }
    g_autoptr(GPtrArray) retained = data_snapshot(state);
    for (guint i = 0; i < retained->len; i++)
        keep(snapshot, KIND(DATA_LOCATION), g_steal_pointer(&retained->pdata[i]), message_free);
    EACH_TREE_VALUE (const GPtrArray, kept, state->child_events)
        EACH_POINTER (const struct event, event, kept)
            keep(snapshot, KIND(CHILD_EVENT), event_ref(event), (GDestroyNotify)event_unref);
    const struct events *events = state->events;
    for (uint64_t i = events_first_position(events); i < events_end_position(events); i++)
        keep(snapshot, KIND(EVENT), event_ref(events_at(events, i)), (GDestroyNotify)event_unref);
    keep_proposers(snapshot, state);
    keep_idempotency(snapshot, state);
    return snapshot;
}

bool snapshot_has_plain_secrets(const struct snapshot *snapshot)
{
    /* The first, which is the object key, opens only what a backup contains anyway. */
    Brood__SecretEntry *of_store[OBJECT_SECRETS_MAX];
    size_t count = object_settings_secrets(snapshot->header->object_store, of_store);
    for (size_t i = 1; i < count; i++)
        if (secret_is_plain(of_store[i]->value)) return true;
    EACH_ELEMENT (const struct entry, entry, snapshot->entries) {
        if (entry->kind != KIND(SECRET)) continue;
        const Brood__SecretRecord *record = entry->record;
        if (secret_is_plain(record->value)) return true;
    }
    return false;
}

void snapshot_free(struct snapshot *snapshot)
{
    if (snapshot == NULL) return;
    g_array_unref(snapshot->entries);
    g_free(snapshot);
}

/* ------------------------------------------------------------- serialising */

void snapshot_append_as(GByteArray *bytes, Brood__SnapshotRecord__KindCase kind,
                        const void *message)
{
    Brood__SnapshotRecord record = BROOD__SNAPSHOT_RECORD__INIT;
    record.kind_case = kind;
    record.header = (void *)message; /* a union of pointers: this sets the one of any kind */
    size_t size = brood__snapshot_record__get_packed_size(&record);
    guint at = bytes->len;
    g_byte_array_set_size(bytes, (guint)(at + 4 + size));
    little_endian_put(bytes->data + at, size, 4);
    brood__snapshot_record__pack(&record, bytes->data + at + 4);
}

static void append_node(GByteArray *bytes, const struct kept_node *kept)
{
    const struct node_record *node = kept->record;
    Brood__SnapshotNode message = BROOD__SNAPSHOT_NODE__INIT;
    message.name = node->name;
    message.registration = node->registration;
    NODE_FIELDS(SET_FIELD, &message, node);
    message.reason = node->reason;
    MESSAGE_SET(&message, wanted_index, kept->wanted_index);
    MESSAGE_SET(&message, report_sequence, kept->report_sequence);
    message.agent_labels = node->agent_labels;
    MESSAGE_BORROW_ARRAY(&message, penalties, kept->penalties);
    snapshot_append_as(bytes, KIND(NODE), &message);
}

/* `status` and what it points at live as long as the caller's frame. */
static void fill_status(const struct child_record *child, Brood__ChildStatus *status,
                        Brood__LastExit *last_exit)
{
    MESSAGE_SET(status, incarnation, child->incarnation);
    MESSAGE_SET(status, state, child->reported_state);
    status->reason = (char *)child->reported_reason;
    MESSAGE_SET(status, pid, child->pid);
    MESSAGE_SET(status, ready, child->ready);
    if (child->unkillable) MESSAGE_SET(status, unkillable, child->unkillable);
    MESSAGE_SET(status, failure, child->failure);
    MESSAGE_SET(status, started_at, child->started_at_ms);
    if (!child->has_exit) return;
    last_exit->has_code = child->exit_code >= 0;
    last_exit->code = child->exit_code;
    last_exit->signal = (char *)child->exit_signal;
    MESSAGE_SET(last_exit, oom, child->exit_oom);
    MESSAGE_SET(last_exit, at, child->exit_at_ms);
    status->last_exit = last_exit;
}

/* Returns `message`, or NULL if there is no prefetch. */
static Brood__SnapshotPrefetch *fill_prefetch(const struct prefetch *prefetch,
                                              Brood__SnapshotPrefetch *message)
{
    if (prefetch == NULL) return NULL;
    brood__snapshot_prefetch__init(message);
    message->outgoing = (ProtobufCBinaryData){prefetch->outgoing->size, prefetch->outgoing->packed};
    message->index = prefetch->index;
    message->error = prefetch->error;
    message->done = prefetch->done;
    message->release = prefetch->release;
    return message;
}

static void append_child(GByteArray *bytes, const struct child_record *child,
                         const struct name_set *workloads)
{
    Brood__SnapshotPrefetch prefetch;
    Brood__SnapshotChild message = BROOD__SNAPSHOT_CHILD__INIT;
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    Brood__LastExit last_exit = BROOD__LAST_EXIT__INIT;
    Brood__PortEntry *ports = g_newa(Brood__PortEntry, child->port_count + 1);
    Brood__PortEntry **pointers = g_newa(Brood__PortEntry *, child->port_count + 1);
    for (size_t i = 0; i < child->port_count; i++) {
        brood__port_entry__init(&ports[i]);
        ports[i].key = child->ports[i].label;
        ports[i].value = child->ports[i].number;
        pointers[i] = &ports[i];
    }
    status.ports = pointers;
    status.n_ports = child->port_count;
    fill_status(child, &status, &last_exit);
    message.name = child->name;
    CHILD_FIELDS(SET_FIELD, &message, child);
    message.reason = (char *)child->reason;
    message.node = (char *)child->node;
    message.previous_node = (char *)child->previous_node;
    if (child->files != NULL) MESSAGE_SET(&message, versions, saved_files_bytes(child->files));
    message.assigned = child->assigned;
    message.rare = child->rare;
    char *workload = (char *)child_workload_name(child);
    if (spec_equal(child->spec, revision_spec(wanted_in(workloads, workload))))
        message.workload = workload;
    else
        MESSAGE_SET(&message, spec,
                    ((ProtobufCBinaryData){child->spec->size, child->spec->packed}));
    message.prefetch = fill_prefetch(child->prefetch, &prefetch);
    message.status = &status;
    Brood__StoredState stored = stored_state_message(child->stored);
    if (child->stored != NULL) message.stored = &stored;
    if (child->inbox != NULL) MESSAGE_BORROW_ARRAY(&message, inbox, child->inbox->messages);
    snapshot_append_as(bytes, KIND(CHILD), &message);
}

static void append_name(GByteArray *bytes, const struct name_refresh *kept)
{
    Brood__SnapshotName message = BROOD__SNAPSHOT_NAME__INIT;
    message.name = kept->record->name;
    message.spec = kept->record->spec;
    MESSAGE_SET(&message, create_index, kept->record->create_index);
    MESSAGE_SET(&message, modify_index, kept->record->modify_index);
    MESSAGE_SET(&message, refreshed_index, kept->index);
    snapshot_append_as(bytes, KIND(NAME), &message);
}

static void append_event(GByteArray *bytes, const struct entry *entry)
{
    Brood__Event message;
    event_to_message(entry->record, &message);
    snapshot_append_as(bytes, entry->kind, &message);
}

static void append_token(GByteArray *bytes, struct token_record *record)
{
    Brood__SnapshotToken message = BROOD__SNAPSHOT_TOKEN__INIT;
    message.token = record->token;
    MESSAGE_SET(&message, stored_ms, record->stored_ms);
    message.sha256 = record->hash[0] != '\0' ? record->hash : NULL;
    snapshot_append_as(bytes, KIND(TOKEN), &message);
}

static void append_entry(GByteArray *bytes, const struct snapshot *snapshot,
                         const struct entry *entry)
{
    switch (entry->kind) {
    case KIND(TOKEN): append_token(bytes, entry->record); break;
    case KIND(NODE): append_node(bytes, entry->record); break;
    case KIND(ROLLOUT): rollout_append(bytes, entry->record, snapshot->workloads); break;
    case KIND(APPLICATION): application_append(bytes, entry->record, snapshot->workloads); break;
    case KIND(NAME): append_name(bytes, entry->record); break;
    case KIND(CHILD_EVENT):
    case KIND(EVENT): append_event(bytes, entry); break;
    default: snapshot_append_as(bytes, entry->kind, entry->record);
    }
}

/* The entries of keys follow that of their table. */
static const Brood__KeyTable *table_of_keys(const struct entry *entry)
{
    while (entry->kind != KIND(KEY_TABLE))
        entry--;
    return entry->record;
}

/* For an entry that is a name_set. */
static void append_named(GByteArray *bytes, const struct snapshot *snapshot,
                         const struct entry *entry, const char *name)
{
    if (entry->kind == KIND(KEY)) key_append(bytes, table_of_keys(entry), key_of_name(name));
    else if (entry->kind == KIND(WORKLOAD))
        workload_append(bytes, workload_set_get(entry->record, name));
    else append_child(bytes, child_map_get(entry->record, name), snapshot->workloads);
}

bool snapshot_write(const struct snapshot *snapshot, struct snapshot_place *place,
                    GByteArray *bytes, size_t enough)
{
    for (; place->entry < snapshot->entries->len; place->entry++) {
        const struct entry *entry = &g_array_index(snapshot->entries, struct entry, place->entry);
        if (entry->release != (GDestroyNotify)name_set_free) {
            if (bytes->len >= enough) return true;
            append_entry(bytes, snapshot, entry);
            continue;
        }
        struct name_cursor names = name_set_after(entry->record, place->name);
        for (const char *name; (name = name_cursor_next(&names)) != NULL; place->name = name) {
            if (bytes->len >= enough) return true;
            append_named(bytes, snapshot, entry, name);
        }
        place->name = NULL;
    }
    return false;
}

GByteArray *snapshot_serialise(const struct snapshot *snapshot)
{
    GByteArray *bytes =
        g_byte_array_sized_new((guint)(4096 + name_set_count(snapshot->children) * 512));
    struct snapshot_place place = {0};
    snapshot_write(snapshot, &place, bytes, SIZE_MAX);
    return bytes;
}

const char *snapshot_recovery_key(const struct snapshot *snapshot)
{
    const Brood__ServerSettings *settings = snapshot->header->server_settings;
    return settings != NULL ? settings->recovery_public_key : NULL;
}

const Brood__SnapshotDescription *snapshot_describe(struct snapshot *snapshot,
                                                    const struct snapshot_origin *origin)
{
    Brood__SnapshotDescription *description = message_new(&brood__snapshot_description__descriptor);
    description->version = g_strdup(origin->version);
    MESSAGE_SET(description, saved_at, origin->at_ms);
    MESSAGE_SET(description, server_id, origin->server_id);
    description->cluster_id = g_strdup(snapshot->header->cluster_id);
    MESSAGE_SET(description, index, snapshot->header->index);
    MESSAGE_SET(description, children, name_set_count(snapshot->children));
    description->has_nodes = description->has_names = description->has_blobs = true;
    EACH_ELEMENT (const struct entry, entry, snapshot->entries) {
        description->nodes += entry->kind == KIND(NODE);
        description->names += entry->kind == KIND(NAME);
        description->blobs += entry->kind == KIND(BLOB);
    }
    description->secrets_keys = g_strdupv(snapshot->header->secrets_keys);
    description->n_secrets_keys = snapshot->header->n_secrets_keys;
    if (origin->wrapped_keys != NULL) {
        description->recovery_public_key = g_strdup(snapshot_recovery_key(snapshot));
        description->has_wrapped_keys = true;
        description->wrapped_keys.data = g_bytes_unref_to_data(g_bytes_ref(origin->wrapped_keys),
                                                               &description->wrapped_keys.len);
    }
    snapshot->header->description = description;
    return description;
}
