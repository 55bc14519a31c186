/* snapshot_restore.c — bytes → state. The bytes may be damaged, so everything is validated. */
#include "lib/base/error.h"
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include "lib/model/server_settings.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/snapshot/application_snapshot.h"
#include "raft_fsm/snapshot/key_snapshot.h"
#include "raft_fsm/snapshot/rollout_snapshot.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/snapshot/snapshot_fields.h"
#include "raft_fsm/snapshot/workload_snapshot.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/tokens.h"

static void restore_era(struct state *state, const Brood__SnapshotEra *message)
{
    ERA_FIELDS(COPY_FIELD, &state->era, message);
    EACH_REPEATED (const char, address, message, former_servers)
        g_ptr_array_add(state->former_servers, g_strdup(address));
    EACH_REPEATED (const Brood__Stray, stray, message, strays) {
        if (stray->name == NULL || stray->node == NULL) continue;
        Brood__Stray *copy = message_copy(&stray->base);
        g_tree_replace(state->strays, copy, copy);
    }
}

static const char too_new[] = "the snapshot was written by a newer version of brood, in a format "
                              "that this version cannot read: install the newer version";

static const char *restore_header(struct state *state, const Brood__SnapshotHeader *header)
{
    if (header->format < 1) return "its header has no format version";
    if (header->format > STATE_FORMAT) return too_new;
    state->format = header->format;
    HEADER_FIELDS(COPY_FIELD, state, header);
    state->tokens->bootstrapped = header->tokens_bootstrapped;
    state->tokens->longest_certificate_ms = header->longest_certificate_ms;
    state->tokens->index = header->index;
    string_set(&state->cluster_name, header->cluster_name);
    string_set(&state->cluster_id, header->cluster_id != NULL ? header->cluster_id : "");
    if (header->server_settings != NULL) {
        if (!server_settings_check(header->server_settings, &(struct fault){0}))
            return "its backup policy or API names are invalid";
        message_free(state->server_settings);
        state->server_settings = message_copy(&header->server_settings->base);
    }
    if (header->object_store != NULL) {
        if (!object_settings_check(header->object_store, NULL))
            return "the settings of its store for saved files are invalid";
        message_free(state->object_store);
        state->object_store = message_copy(&header->object_store->base);
    }
    if (header->lease_parameters == NULL) return "its header has no lease parameters";
    message_free(state->lease_parameters);
    state->lease_parameters = message_copy(&header->lease_parameters->base);
    if (header->era != NULL) restore_era(state, header->era);
    EACH_REPEATED (const Brood__ServerRecord, server, header, servers) {
        if (server->machine != NULL && !name_is_valid(server->machine))
            return "a server has an invalid name";
        state_load_server(state, server);
    }
    for (size_t i = 0; i < header->n_removed_servers; i++)
        state_load_removed_server(state, header->removed_servers[i]);
    for (size_t i = 0; i < header->n_secrets_keys; i++)
        state_record_secrets_key(state, header->secrets_keys[i]);
    EACH_REPEATED (const Brood__MachineRecord, machine, header, machines) {
        if (!name_is_valid(machine->name)) return "a machine has no valid name";
        state_load_machine(state, machine);
    }
    if (header->key_rotation != NULL)
        state->key_rotation = message_copy(&header->key_rotation->base);
    if (header->authority != NULL) state->authority = message_copy(&header->authority->base);
    state->routes_index = header->index;
    string_set(&state->uid_key, header->uid_key);
    events_set_oldest_index(state->events, header->events_dropped);
    return NULL;
}

static const char *restore_supervisor(struct state *state, Brood__SnapshotSupervisor *message)
{
    if (message->spec->name == NULL) return "an application has no name";
    struct supervisor_record *record = supervisor_record_new(message->spec);
    record->by_manifest = message->by_manifest;
    record->window = g_steal_pointer(&message->window);
    string_set(&record->reason, message->reason != NULL ? message->reason : "");
    if (message->has_plan_starting)
        record->step = message->plan_starting ? SIBLINGS_STARTING : SIBLINGS_STOPPING;
    string_set(&record->restart_reason, message->plan_reason != NULL ? message->plan_reason : "");
    record->restart_begun_ms = message->plan_begun_ms;
    record->restart_not_before_ms = message->plan_not_before_ms;
    record->removing = message->removing;
    record->create_index = message->create_index;
    record->modify_index = message->modify_index;
    state_load_supervisor(state, record);
    state_supervisor_slot(state, record->name)->used_ms = message->used_ms;
    return NULL;
}

static const char *restore_secret(struct state *state, const Brood__SecretRecord *record)
{
    if (record->index == 0 || record->index > state->index) return "a secret has an invalid index";
    secret_set_put(state->secrets, record);
    return NULL;
}

static const char *restore_blob(struct state *state, const Brood__Blob *message)
{
    if (message->sha256 == NULL || !sha256_is_valid(message->sha256))
        return "a blob has no valid checksum";
    blobs_insert(state->blobs, message);
    return NULL;
}

static const char *restore_node(struct state *state, const Brood__SnapshotNode *message)
{
    if (message->name == NULL) return "a node has no name";
    if (message->registration == NULL) return "a node has no registration";
    struct node_record *node = node_new(message->name);
    node_copy_registration(node, message->registration);
    node_set_server_label(node, state_machine_is_server(state, node->name));
    NODE_FIELDS(COPY_FIELD, node, message);
    string_set(&node->reason, message->reason != NULL ? message->reason : "");
    string_set(&node->agent_labels, message->agent_labels);
    state_load_node(state, node, message->wanted_index);
    struct node_slot *slot = state_node_slot(state, message->name);
    slot->report_sequence = message->report_sequence;
    g_ptr_array_set_size(slot->penalties, 0);
    EACH_REPEATED (const Brood__SnapshotPenalty, penalty, message, penalties) {
        if (penalty->child == NULL) return "a node's failure record has no child name";
        penalties_append(slot->penalties, penalty);
        penalties_index(state, penalty->child, slot->record->name);
    }
    return NULL;
}

static void restore_fields(struct child_record *child, Brood__SnapshotChild *message)
{
    shared_string_set(&child->reason, message->reason != NULL ? message->reason : "");
    shared_string_set(&child->node, message->node);
    shared_string_set(&child->previous_node, message->previous_node);
    if (message->stored != NULL) child->stored = stored_state_apply(NULL, message->stored);
    child->files = saved_files_from_bytes(message->versions);
    if (message->status != NULL) child_copy_status(child, message->status);
    /* Last, because the call above sets some of these too. */
    CHILD_FIELDS(COPY_FIELD, child, message);
    child_set_assigned(child, g_steal_pointer(&message->assigned));
    child_set_rare(child, g_steal_pointer(&message->rare));
}

static const char *restore_prefetch(struct child_record *child,
                                    const Brood__SnapshotPrefetch *message)
{
    if (message == NULL) return NULL;
    g_autoptr(spec_scope) outgoing =
        spec_from_packed(message->outgoing.data, message->outgoing.len);
    if (outgoing == NULL) return "a child's previous spec cannot be read";
    child_set_prefetch(child, &(struct prefetch){outgoing, message->index, message->error,
                                                 message->done, message->release});
    return NULL;
}

/* A new reference, or NULL. */
static struct spec *restore_spec(const struct state *state, const Brood__SnapshotChild *message)
{
    if (message->workload == NULL) return spec_from_packed(message->spec.data, message->spec.len);
    const struct workload *workload = state_workload(state, message->workload);
    return workload != NULL ? spec_ref(workload->wanted->spec) : NULL;
}

static const char *restore_child(struct state *state, Brood__SnapshotChild *message)
{
    if (message->stored != NULL && !stored_state_check(message->stored, NULL))
        return "a stored state is invalid";
    if (message->name == NULL) return "a child has no name";
    struct spec *spec = restore_spec(state, message);
    if (spec == NULL) return "a child's spec cannot be read";
    struct child_record *child = child_record_new(message->name, spec);
    restore_fields(child, message);
    const char *fault = restore_prefetch(child, message->prefetch);
    if (message->has_versions && child->files == NULL) fault = "a child's versions are invalid";
    if (!inbox_restore(&child->inbox, message->inbox, message->n_inbox))
        fault = "a child's inbox is invalid";
    if (fault == NULL) fault = child_check_invariants(child);
    if (fault == NULL && state_supervisor_slot(state, child->spec->application) == NULL)
        fault = "a child belongs to an application that does not exist";
    if (fault == NULL && child->node != NULL && state_node_slot(state, child->node) == NULL)
        fault = "a child runs on a node that does not exist";
    if (fault == NULL && (unsigned)child->state >= CHILD_STATES)
        fault = "a child's state is not known";
    if (fault != NULL) {
        child_unref(child);
        return fault;
    }
    state_load_child(state, child);
    return NULL;
}

static const char *restore_proposer(struct state *state, const Brood__SnapshotProposer *message)
{
    if (state->proposer_count == PROPOSERS_MAX)
        return "it lists too many sessions that have proposed commands";
    state->proposers[state->proposer_count++] = (struct proposer){
        .session = message->session, .sequence = message->sequence, .index = message->index};
    return NULL;
}

static const char *restore_idempotency(struct state *state,
                                       const Brood__SnapshotIdempotency *message)
{
    if (message->key == NULL) return "an idempotency key is missing";
    if (g_hash_table_contains(state->idempotency, message->key)) return "duplicate idempotency key";
    struct idempotency *record = g_new0(struct idempotency, 1);
    record->key = g_strdup(message->key);
    record->name = g_strdup(message->name);
    record->index = message->index;
    record->at_ms = message->at_ms;
    record->first_index = message->first_index;
    record->digest = message->digest;
    record->rollout = message->rollout;
    record->created = message->created;
    state_remember_key(state, record);
    return NULL;
}

static const char *restore_name(struct state *state, Brood__SnapshotName *message)
{
    if (message->name == NULL) return "a registered name is missing";
    if (message->spec == NULL || message->spec->address == NULL)
        return "a registered name has no address";
    struct name_record *record = name_record_new(message->name, g_steal_pointer(&message->spec));
    record->create_index = message->create_index;
    record->modify_index = message->modify_index;
    external_names_put(state->external, record, message->refreshed_index);
    return NULL;
}

static const char *restore_record(struct state *state, const Brood__SnapshotRecord *record)
{
    switch (record->kind_case) {
    case BROOD__SNAPSHOT_RECORD__KIND_HEADER: return restore_header(state, record->header);
    case BROOD__SNAPSHOT_RECORD__KIND_BLOB: return restore_blob(state, record->blob);
    case BROOD__SNAPSHOT_RECORD__KIND_SECRET: return restore_secret(state, record->secret);
    case BROOD__SNAPSHOT_RECORD__KIND_SUPERVISOR:
        return restore_supervisor(state, record->supervisor);
    case BROOD__SNAPSHOT_RECORD__KIND_TOKEN: return state_restore_token(state, record->token);
    case BROOD__SNAPSHOT_RECORD__KIND_NODE: return restore_node(state, record->node);
    case BROOD__SNAPSHOT_RECORD__KIND_WORKLOAD: return workload_restore(state, record->workload);
    case BROOD__SNAPSHOT_RECORD__KIND_KEY_TABLE: return key_table_restore(state, record->key_table);
    case BROOD__SNAPSHOT_RECORD__KIND_KEY: return key_restore(state, record->key);
    case BROOD__SNAPSHOT_RECORD__KIND_CHILD: return restore_child(state, record->child);
    case BROOD__SNAPSHOT_RECORD__KIND_ROLLOUT: return rollout_restore(state, record->rollout);
    case BROOD__SNAPSHOT_RECORD__KIND_APPLICATION:
        return application_restore(state, record->application);
    case BROOD__SNAPSHOT_RECORD__KIND_RELEASE_ENTRY:
        return release_entry_restore(state, record->release_entry);
    case BROOD__SNAPSHOT_RECORD__KIND_EVENT:
        event_unref(events_add(state->events, event_from_message(record->event, state->strings)));
        return NULL;
    case BROOD__SNAPSHOT_RECORD__KIND_CHILD_EVENT:
        if (record->child_event->name == NULL ||
            state_child(state, record->child_event->name) == NULL)
            return "an event is kept for a child that does not exist";
        state_load_child_event(state, event_from_message(record->child_event, state->strings));
        return NULL;
    case BROOD__SNAPSHOT_RECORD__KIND_PROPOSER: return restore_proposer(state, record->proposer);
    case BROOD__SNAPSHOT_RECORD__KIND_IDEMPOTENCY:
        return restore_idempotency(state, record->idempotency);
    case BROOD__SNAPSHOT_RECORD__KIND_NAME: return restore_name(state, record->name);
    case BROOD__SNAPSHOT_RECORD__KIND_DATA_LOCATION:
        return data_restore(state, record->data_location);
    default: return "it contains an unknown kind of record";
    }
}

/* Restores the record at `*at` and steps over it. Returns what is wrong with it, or NULL. */
static const char *restore_next(struct state *state, const uint8_t *bytes, size_t size, size_t *at)
{
    if (size - *at < 4) return "it ends in the middle of a record's length field";
    size_t length = (size_t)little_endian_get(bytes + *at, 4);
    if (length > size - *at - 4) return "it is truncated within a record";
    message_autofree Brood__SnapshotRecord *record =
        message_unpack(&brood__snapshot_record__descriptor, NULL, length, bytes + *at + 4);
    const char *fault = record == NULL ? "a record cannot be read" : restore_record(state, record);
    if (fault == NULL) *at += 4 + length;
    return fault;
}

struct state *snapshot_restore(const uint8_t *bytes, size_t size, GError **error)
{
    struct state *state = state_new();
    const char *fault = size == 0 ? "it is empty" : NULL;
    size_t at = 0;
    while (fault == NULL && at < size)
        fault = restore_next(state, bytes, size, &at);
    changes_discard(state); /* loading the records has set marks */
    files_journal_restart(state);
    if (fault == NULL) fault = state_check_invariants(state);
    if (fault == NULL) return state;
    if (fault == too_new) error_set(error, ERROR_TOO_NEW, "%s", too_new);
    else error_set(error, ERROR_INVALID, "the snapshot is damaged at byte %zu: %s", at, fault);
    state_free(state);
    return NULL;
}
