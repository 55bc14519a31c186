#include "raft_fsm/fsm.h"
#include "lib/base/error.h"
#include "lib/base/hash.h"
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/message_check.h"
#include "raft_fsm/child/due_runs.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/commands/secrets.h"
#include "raft_fsm/rollout/engines.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/state_internal.h"
#include <raft.h>
#include <string.h>

#define KIND(name) BROOD__COMMAND__KIND_##name

/* ------------------------------------------------------------- idempotency */

/* Identifies a request: a hash of the command without when and where it was received. */
static uint64_t command_digest(const Brood__Command *command)
{
    Brood__Command bare = *command;
    bare.has_at_ms = bare.has_steady_ms = bare.has_received_index = false;
    bare.caller = NULL;
    size_t size;
    g_autofree uint8_t *packed = message_pack(&bare.base, &size);
    return hash_bytes(HASH_INIT, packed, size);
}

/* A paused server or a partition can deliver a request long after the client has retried it
 * elsewhere, and perhaps undone it. That retry came after `received_index`. So an unknown key is
 * certainly new only if no key used since then has been evicted. */
static bool is_timely(const struct state *state, const Brood__Command *command, struct fault *fault)
{
    if (!command->has_received_index || command->received_index >= state->forgotten_index)
        return true;
    return fault_set(fault, FAULT_UNAVAILABLE, "",
                     "this request was not applied: it took so long to reach the leader that the "
                     "leader can no longer check whether its Idempotency-Key was already used");
}

/* True if the key was, or may have been, used before. `result` then holds the response. */
static bool replay_result(struct state *state, const Brood__Command *command, uint64_t digest,
                          struct apply_result *result)
{
    struct idempotency *record = g_hash_table_lookup(state->idempotency, command->idempotency_key);
    if (record == NULL) return !is_timely(state, command, &result->fault);
    if (record->digest != digest) {
        fault_set(&result->fault, FAULT_CONFLICT, "",
                  "the Idempotency-Key '%s' was used for another request",
                  command->idempotency_key);
        return true;
    }
    const struct child_record *child =
        record->name != NULL ? state_child(state, record->name) : NULL;
    result->child = child != NULL ? child_ref(child) : NULL;
    result->original_index = record->first_index;
    result->created = record->created;
    result->rollout = record->rollout;
    result->changed = true;
    if (command->kind_case == BROOD__COMMAND__KIND_APPLY_MANIFEST) {
        /* Plan the remaining work for each child. There is none unless the children have changed
         * since. */
        struct apply_result now = {0};
        message_autofree Brood__Command *merged = NULL;
        if (command_merge_secrets(state, command, &merged, &now))
            check_apply_manifest(state, (merged != NULL ? merged : command)->apply_manifest, &now);
        result->plan = g_steal_pointer(&now.plan);
        result->supervisors = g_steal_pointer(&now.supervisors);
        result->left_over = g_steal_pointer(&now.left_over);
        apply_result_clear(&now);
    }
    if (command->kind_case == KIND(WORKLOAD_REQUEST)) {
        select_workloads(state, command->workload_request, result);
        result->fault = (struct fault){0}; /* the request may have removed its application */
    }
    if (command->kind_case == BROOD__COMMAND__KIND_NODE_CHANGE) {
        const struct node_record *node = state_node(state, command->node_change->name);
        result->node = node != NULL ? node_ref(node) : NULL;
    }
    if (command->kind_case == BROOD__COMMAND__KIND_CREATE_TOKEN &&
        command->create_token->token->sha256 != NULL) {
        const struct token_record *token =
            state_token_by_hash(state, command->create_token->token->sha256);
        result->token = token != NULL ? token_ref(token) : NULL;
    }
    record->index = state->index;
    record->at_ms = state->steady_ms;
    state_remember_key(state, record);
    return true;
}

static void remember(struct state *state, const Brood__Command *command, uint64_t digest,
                     const struct apply_result *result)
{
    struct idempotency *record = g_new0(struct idempotency, 1);
    record->key = g_strdup(command->idempotency_key);
    record->name = g_strdup(result->child != NULL ? result->child->name : NULL);
    record->created = result->created;
    record->rollout = result->rollout;
    record->digest = digest;
    record->first_index = record->index = state->index;
    record->at_ms = state->steady_ms;
    state_remember_key(state, record);
}

static void advance_time(struct state *state, const Brood__Command *command)
{
    bool was_set_back = command->at_ms + SCHEDULE_AHEAD_MS < state->stamp_ms;
    bool is_measured = command->has_steady_ms && state->steady_ms != 0;
    state->steady_ms = MAX(state->steady_ms, is_measured ? command->steady_ms : command->at_ms);
    state->stamp_ms = command->at_ms;
    if (state->stamp_ms >= state->latest_date_ms) {
        state->latest_date_ms = state->stamp_ms;
        state->latest_steady_ms = state->steady_ms;
    }
    if (!was_set_back) return;
    schedules_follow_clock(state);
    engines_run(state); /* the command itself may be refused */
}

void state_apply(struct state *state, const Brood__Command *command, struct apply_result *result)
{
    uint64_t digest = 0;
    memset(result, 0, sizeof *result);
    state->index += 1;
    state->made = 0;
    state->begun_steps = 0;
    advance_time(state, command);
    result->index = state->index;
    if (!message_check(&command->base, &result->fault)) return;
    if (!access_command(state, command, &result->fault)) return;
    if (command->idempotency_key != NULL) {
        digest = command_digest(command);
        if (replay_result(state, command, digest, result)) return;
    }
    state->caller = command->caller;
    message_autofree Brood__Command *merged = NULL;
    if (command_merge_secrets(state, command, &merged, result))
        command_apply(state, merged != NULL ? merged : command, result);
    /* Indirect effects of an agent's report are not attributed to that node. */
    if (command->kind_case != KIND(ROLLOUT_REQUEST) && command->kind_case != KIND(WORKLOAD_REQUEST))
        state->caller = NULL;
    engines_run(state);
    bool removed_node = machines_advance(state);
    if (removed_node) engines_run(state);
    /* Pending work is not part of a snapshot, so a restored server would not do it. */
    assert_rule(!changes_are_pending(state));
    drift_prune(state);
    state->caller = NULL;
    if (command->idempotency_key != NULL && result->fault.code == FAULT_NONE)
        remember(state, command, digest, result);
}

/* ------------------------------------------------------------- log entries */

#define ENTRY_MAGIC 0x31646f6f7262u /* "brood1" in memory */

static size_t padded(size_t size)
{
    return (size + 7) & ~(size_t)7;
}

size_t entry_size(const Brood__Command *command)
{
    return ENTRY_HEADER_SIZE + padded(brood__command__get_packed_size(command));
}

void entry_pack(const Brood__Command *command, uint64_t proposer, uint64_t sequence, uint8_t *entry)
{
    size_t size = brood__command__pack(command, entry + ENTRY_HEADER_SIZE);
    memset(entry + ENTRY_HEADER_SIZE + size, 0, padded(size) - size);
    little_endian_put(entry, ENTRY_MAGIC, 8);
    entry_set_proposer(entry, proposer, sequence);
    little_endian_put(entry + 24, size, 8);
}

void entry_set_proposer(uint8_t *entry, uint64_t proposer, uint64_t sequence)
{
    g_assert(little_endian_get(entry, 8) == ENTRY_MAGIC);
    little_endian_put(entry + 8, proposer, 8);
    little_endian_put(entry + 16, sequence, 8);
}

bool entry_read_header(const uint8_t *entry, size_t size, struct entry_header *header)
{
    if (size < ENTRY_HEADER_SIZE || little_endian_get(entry, 8) != ENTRY_MAGIC) return false;
    uint64_t inside = little_endian_get(entry + 24, 8);
    if (inside > size - ENTRY_HEADER_SIZE) return false;
    header->proposer = little_endian_get(entry + 8, 8);
    header->sequence = little_endian_get(entry + 16, 8);
    header->size = inside;
    return true;
}

/* Records the entry's sequence number; false for a duplicate. A proposer's numbers only grow in the
 * log, because it has one batch in flight at a time. A full table evicts the least recent
 * proposer. */
static bool proposer_advance(struct state *state, const struct entry_header *header)
{
    size_t oldest = 0;
    for (size_t i = 0; i < state->proposer_count; i++) {
        struct proposer *known = &state->proposers[i];
        if (known->session == header->proposer) {
            if (header->sequence <= known->sequence) return false;
            known->sequence = header->sequence;
            known->index = state->index;
            return true;
        }
        if (known->index < state->proposers[oldest].index) oldest = i;
    }
    if (state->proposer_count < PROPOSERS_MAX) oldest = state->proposer_count++;
    state->proposers[oldest] = (struct proposer){
        .session = header->proposer, .sequence = header->sequence, .index = state->index};
    return true;
}

bool state_apply_entry(struct state *state, const uint8_t *entry, size_t size,
                       struct apply_result *result)
{
    struct entry_header header;
    memset(result, 0, sizeof *result);
    if (!entry_read_header(entry, size, &header)) return false;
    ARENA_SCOPE(arena); /* the state copies what it keeps */
    Brood__Command *command = message_unpack(&brood__command__descriptor, &arena.allocator,
                                             (size_t)header.size, entry + ENTRY_HEADER_SIZE);
    if (command == NULL) return false;
    if (proposer_advance(state, &header)) {
        state_apply(state, command, result);
    } else {
        state->index += 1;
        result->index = state->index;
        fault_set(&result->fault, FAULT_CONFLICT, "", "this command has already been applied");
    }
    return true;
}

/* ------------------------------------------------------ what libraft calls */

struct fsm {
    struct raft_fsm raft;
    struct fsm_hooks hooks;
    struct state *state;
    /* The snapshot in progress; libraft takes one at a time. */
    struct snapshot *taken;
    GByteArray *serialised;
    struct raft_buffer buffer; /* the same bytes, as libraft wants them */
    size_t snapshot_size;
};

static void fsm_lock(const struct fsm *fsm)
{
    if (fsm->hooks.lock != NULL) fsm->hooks.lock(fsm->hooks.data);
}

static void fsm_unlock(const struct fsm *fsm)
{
    if (fsm->hooks.unlock != NULL) fsm->hooks.unlock(fsm->hooks.data);
}

static void fsm_dispose(const struct fsm *fsm, void *garbage, GDestroyNotify destroy)
{
    if (fsm->hooks.dispose != NULL) fsm->hooks.dispose(fsm->hooks.data, garbage, destroy);
    else destroy(garbage);
}

/* Fails only for a malformed entry or a newer format; a refused command is a normal result. An
 * error stops this server's state machine for good, as it must: its state would diverge. */
static int on_apply(struct raft_fsm *raft, const struct raft_buffer *buffer, void **result)
{
    struct fsm *fsm = raft->data;
    struct apply_result applied;
    struct entry_header header;
    *result = NULL;
    fsm_lock(fsm);
    bool valid = state_apply_entry(fsm->state, buffer->base, buffer->len, &applied);
    GPtrArray *dropped = keys_take_dropped(fsm->state);
    fsm_unlock(fsm);
    if (dropped != NULL) fsm_dispose(fsm, dropped, (GDestroyNotify)g_ptr_array_unref);
    if (!valid) return RAFT_MALFORMED;
    if (state_settings(fsm->state).format > STATE_FORMAT) {
        apply_result_clear(&applied);
        return FSM_TOO_NEW;
    }
    entry_read_header(buffer->base, buffer->len, &header);
    if (fsm->hooks.applied != NULL) fsm->hooks.applied(fsm->hooks.data, &header, &applied);
    apply_result_clear(&applied);
    return 0;
}

/* In libraft's thread: only takes references. */
static int on_snapshot(struct raft_fsm *raft, struct raft_buffer *buffers[], unsigned *count)
{
    struct fsm *fsm = raft->data;
    if (fsm->hooks.snapshot_allowed != NULL && !fsm->hooks.snapshot_allowed(fsm->hooks.data))
        return RAFT_BUSY;
    fsm->taken = snapshot_take(fsm->state);
    *buffers = NULL;
    *count = 0;
    if (fsm->hooks.snapshot_taken != NULL) fsm->hooks.snapshot_taken(fsm->hooks.data);
    return 0;
}

/* In a pool thread, while entries are applied. Records that only the snapshot still holds are
 * freed here too, because there can be very many. */
static int on_snapshot_async(struct raft_fsm *raft, struct raft_buffer *buffers[], unsigned *count)
{
    struct fsm *fsm = raft->data;
    fsm->serialised = snapshot_serialise(fsm->taken);
    g_clear_pointer(&fsm->taken, snapshot_free);
    fsm->buffer.base = fsm->serialised->data;
    fsm->buffer.len = fsm->serialised->len;
    *buffers = &fsm->buffer;
    *count = 1;
    return 0;
}

/* In libraft's thread, once for each successful on_snapshot, whatever the snapshot's outcome. */
static int on_snapshot_finalize(struct raft_fsm *raft, struct raft_buffer *buffers[],
                                unsigned *count)
{
    struct fsm *fsm = raft->data;
    g_clear_pointer(&fsm->taken, snapshot_free); /* it was never serialised */
    if (fsm->serialised != NULL) fsm->snapshot_size = fsm->serialised->len;
    g_clear_pointer(&fsm->serialised, g_byte_array_unref);
    *buffers = NULL;
    *count = 0;
    return 0;
}

static int on_restore(struct raft_fsm *raft, struct raft_buffer *buffer)
{
    struct fsm *fsm = raft->data;
    g_autoptr(GError) error = NULL;
    struct state *state = snapshot_restore(buffer->base, buffer->len, &error);
    if (state == NULL) {
        g_critical("%s", error->message);
        return error_is(error, ERROR_TOO_NEW) ? FSM_TOO_NEW : RAFT_MALFORMED;
    }
    fsm_lock(fsm);
    struct state *old = fsm->state;
    fsm->state = state;
    fsm_unlock(fsm);
    fsm_dispose(fsm, old, (GDestroyNotify)state_free);
    fsm->snapshot_size = buffer->len;
    raft_free(buffer->base); /* ours once the restore has succeeded */
    if (fsm->hooks.restored != NULL) fsm->hooks.restored(fsm->hooks.data);
    return 0;
}

struct fsm *fsm_new(const struct fsm_hooks *hooks)
{
    struct fsm *fsm = g_new0(struct fsm, 1);
    if (hooks != NULL) fsm->hooks = *hooks;
    fsm->state = state_new();
    fsm->raft.version = 3;
    fsm->raft.data = fsm;
    fsm->raft.apply = on_apply;
    fsm->raft.snapshot = on_snapshot;
    fsm->raft.snapshot_async = on_snapshot_async;
    fsm->raft.snapshot_finalize = on_snapshot_finalize;
    fsm->raft.restore = on_restore;
    return fsm;
}

void fsm_free(struct fsm *fsm)
{
    if (fsm == NULL) return;
    snapshot_free(fsm->taken);
    g_clear_pointer(&fsm->serialised, g_byte_array_unref);
    state_free(fsm->state);
    g_free(fsm);
}

struct raft_fsm *fsm_raft(struct fsm *fsm)
{
    return &fsm->raft;
}

struct state *fsm_state(const struct fsm *fsm)
{
    return fsm->state;
}

size_t fsm_snapshot_size(const struct fsm *fsm)
{
    return fsm->snapshot_size;
}
