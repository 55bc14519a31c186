#include "raft_fsm/fsm.h"
#include "raft_fsm/format.h"
#include "raft_fsm/snapshot.h"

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
    fsm_unlock(fsm);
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

/* In a worker thread, while entries are applied. Records that only the snapshot still holds are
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

/* In libraft's thread, once for each on_snapshot that succeeded, whatever became of it. */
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
        return error->code == SNAPSHOT_TOO_NEW ? FSM_TOO_NEW : RAFT_MALFORMED;
    }
    fsm_lock(fsm);
    struct state *old = fsm->state;
    fsm->state = state;
    fsm_unlock(fsm);
    if (fsm->hooks.replaced != NULL) fsm->hooks.replaced(fsm->hooks.data, old);
    else state_free(old);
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
