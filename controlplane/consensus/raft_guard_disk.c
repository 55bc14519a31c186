/* raft_guard_disk.c — the guard's handling of disk failures, closing, and the state machine. */
#include "controlplane/consensus/raft_guard_internal.h"

#include "raft_fsm/fsm.h"
#include <glib.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#define WRITE_LIMIT_MS 10000

static void guard_freeze_disk(struct raft_guard *guard, const char *what, int status)
{
    if (!raft_guard_intervene(guard, RAFT_GUARD_H2)) return;
    raft_guard_freeze_for(guard, what, status);
}

void raft_guard_record_flush(struct raft_guard *guard, raft_time took_ms)
{
    unsigned *samples = guard->flushes_ms;
    memmove(samples + 1, samples, (FLUSH_SAMPLES - 1) * sizeof *samples);
    samples[0] = (unsigned)MIN(took_ms, WRITE_LIMIT_MS);
}

static int compare_samples(const void *a, const void *b)
{
    return (int)*(const unsigned *)a - (int)*(const unsigned *)b;
}

unsigned raft_guard_flush_ms(const struct raft_guard *guard)
{
    unsigned sorted[FLUSH_SAMPLES];
    memcpy(sorted, guard->flushes_ms, sizeof sorted);
    qsort(sorted, FLUSH_SAMPLES, sizeof *sorted, compare_samples);
    return sorted[FLUSH_SAMPLES / 2];
}

/* Storing a term or a vote blocks the loop, whose cached clock still shows when that began. The
 * election timer, which libraft starts next, must count from the end. */
static int guard_stored(struct raft_guard *guard, int status, const char *failure)
{
    raft_time began_ms = guard->io->time(guard->io);
    if (guard->hooks.update_time) guard->hooks.update_time(guard->hooks.data);
    raft_guard_record_flush(guard, guard->io->time(guard->io) - began_ms);
    if (status != 0) guard_freeze_disk(guard, failure, status);
    return status;
}

static int guard_set_term(struct raft_io *io, raft_term term)
{
    struct raft_guard *guard = raft_guard_of(io);
    return guard_stored(guard, guard->original.set_term(io, term), "cannot store the Raft term");
}

static int guard_set_vote(struct raft_io *io, raft_id id)
{
    struct raft_guard *guard = raft_guard_of(io);
    return guard_stored(guard, guard->original.set_vote(io, id), "cannot store the Raft vote");
}

struct guarded_append {
    struct raft_io_append request;
    struct raft_guard *guard;
    struct raft_io_append *original;
    raft_io_append_cb done;
    raft_term term;
    raft_time began_ms;
    bool leading, changes_members;
    struct guarded_append *next;
};

static void guard_withhold(struct guarded_append *append)
{
    append->next = append->guard->withheld;
    append->guard->withheld = append;
}

/* H6: libraft rolls a leader's cancelled writes back one by one, and frees twice when there are
 * several. If success is reported instead, it only releases them, because it is unavailable by
 * then. */
static void guard_append_cancel(struct guarded_append *append)
{
    bool skipped = append->leading && raft_guard_enabled(RAFT_GUARD_H6);
    append->done(append->original, skipped ? 0 : RAFT_CANCELED);
    g_free(append);
}

/* H10: libraft takes a configuration that it loaded at the start for committed, and does not roll
 * it back on truncation. Only a restart corrects that. The entries that replace the truncated ones
 * are written first: closing waits for them (H21). */
static void guard_on_rolled_back(struct raft_guard *guard)
{
    if (!guard->members_rolled_back) return;
    raft_guard_count(guard, RAFT_GUARD_H10);
    raft_guard_freeze(guard, "a cluster membership change was rolled back",
                      "this server will restart with the previous membership");
}

/* H19: libraft adopts new members only if it is still a follower when their write completes. A
 * server that campaigns by then would count the votes of the former members. */
static void guard_on_members(struct raft_guard *guard, const struct guarded_append *append)
{
    if (!append->changes_members || guard->raft->state == RAFT_FOLLOWER) return;
    if (!raft_guard_intervene(guard, RAFT_GUARD_H19)) return;
    raft_guard_freeze(guard, "a cluster membership change was stored during an election",
                      "this server will restart with the membership in its log");
}

static void guard_append_done(struct raft_io_append *request, int status)
{
    struct guarded_append *append = request->data;
    struct raft_guard *guard = append->guard;
    struct raft *raft = guard->raft;
    guard->writing--;
    guard->waited_ticks = 0;
    guard->truncating = guard->truncating && guard->writing > 0;
    if (guard->closing) {
        guard_append_cancel(append);
        return;
    }
    if (status != 0) guard_freeze_disk(guard, "cannot write the Raft log", status);
    raft_guard_record_flush(guard, guard->io->time(guard->io) - append->began_ms);
    guard_on_members(guard, append);
    if (guard->frozen) {
        guard_withhold(append);
        return;
    }
    bool same = raft->current_term == append->term;
    if (append->leading && !same && raft->state == RAFT_LEADER && status == 0 &&
        raft_guard_enabled(RAFT_GUARD_H13)) {
        /* A write from an earlier term must not make this leader count replicas. As a follower,
         * libraft only records the write. */
        raft_guard_count(guard, RAFT_GUARD_H13);
        raft->state = RAFT_FOLLOWER;
        append->done(append->original, 0);
        raft->state = RAFT_LEADER;
    } else {
        guard->mute = !append->leading && (raft->state != RAFT_FOLLOWER || !same); /* H7 */
        append->done(append->original, status);
        guard->mute = false;
    }
    g_free(append);
    raft_guard_check(guard);
}

static int guard_append(struct raft_io *io, struct raft_io_append *request,
                        const struct raft_entry *entries, unsigned count, raft_io_append_cb done)
{
    struct raft_guard *guard = raft_guard_of(io);
    struct guarded_append *append = g_new0(struct guarded_append, 1);
    append->request.data = append;
    append->guard = guard;
    append->original = request;
    append->done = done;
    append->began_ms = io->time(io);
    append->term = guard->raft->current_term;
    append->leading = guard->raft->state == RAFT_LEADER;
    for (unsigned i = 0; i < count && !append->leading; i++)
        append->changes_members = append->changes_members || entries[i].type == RAFT_CHANGE;
    if (guard->frozen) {
        guard_withhold(append);
        return 0;
    }
    guard->writing++;
    int status = guard->original.append(io, &append->request, entries, count, guard_append_done);
    guard_on_rolled_back(guard);
    if (status == 0) return 0;
    guard->writing--;
    guard_freeze_disk(guard, "cannot start a write to the Raft log", status);
    if (guard->frozen) {
        guard_withhold(append);
        return 0;
    }
    g_free(append);
    return status;
}

int raft_guard_apply(struct raft_guard *guard, struct raft_apply *request,
                     const struct raft_buffer *buffers, unsigned count, raft_apply_cb done)
{
    for (unsigned i = 0; i < count && raft_guard_enabled(RAFT_GUARD_H1); i++)
        g_assert(buffers[i].len > 0 && buffers[i].len % 8 == 0);
    if (guard->frozen) return RAFT_NOTLEADER;
    return raft_apply(guard->raft, request, buffers, count, done);
}

static int guard_truncate(struct raft_io *io, raft_index index)
{
    struct raft_guard *guard = raft_guard_of(io);
    int status = guard->original.truncate(io, index);
    guard->truncating = guard->truncating || status == 0;
    if (status != 0) {
        guard_freeze_disk(guard, "cannot truncate the Raft log", status);
    } else if (guard->handled.active && index <= guard->unsettled &&
               raft_guard_enabled(RAFT_GUARD_H10)) {
        guard->members_rolled_back = true;
    }
    return status;
}

/* H16: a disk may hang; and libraft forgets a write that is refused when it is submitted behind
 * another one (uvAliveSegmentWriteCb): no callback runs, and later writes wait forever. */
void raft_guard_watch_writes(struct raft_guard *guard)
{
    if (guard->writing == 0 || guard->frozen || !raft_guard_enabled(RAFT_GUARD_H16)) return;
    guard->waited_ticks++;
    if (guard->waited_ticks < WRITE_LIMIT_MS / guard->tick_ms) return;
    raft_guard_count(guard, RAFT_GUARD_H16);
    raft_guard_freeze(guard, "a write to the Raft log timed out after 10s",
                      "the disk is hung or too slow, or creating a log file takes too long "
                      "because the file system does not support fallocate (ext3, for example)");
}

struct guarded_put {
    struct raft_io_snapshot_put request;
    struct raft_guard *guard;
    struct raft_io_snapshot_put *original;
    raft_io_snapshot_put_cb done;
    raft_term term;
    bool install; /* replaces the log, and is acknowledged to the leader */
    struct raft_buffer *buffers;
    struct guarded_put *next;
};

static void guard_freeze_install(struct raft_guard *guard, const char *what, int status)
{
    if (!raft_guard_intervene(guard, RAFT_GUARD_H5)) return;
    raft_guard_freeze_for(guard, what, status);
}

static void guard_put_finish(struct guarded_put *put, int status)
{
    struct raft_guard *guard = put->guard;
    bool dropped = status != 0 || raft_state(guard->raft) == RAFT_UNAVAILABLE; /* it is closing */
    guard->restore_failed = false;
    put->done(put->original, status);
    if (put->install && (dropped || guard->restore_failed) && raft_guard_enabled(RAFT_GUARD_H5))
        raft_free(put->buffers); /* libraft would leak them */
    g_free(put);
}

static void guard_put_withhold(struct guarded_put *put)
{
    put->next = put->guard->withheld_put;
    put->guard->withheld_put = put;
}

static void guard_put_done(struct raft_io_snapshot_put *request, int status)
{
    struct guarded_put *put = request->data;
    struct raft_guard *guard = put->guard;
    struct raft *raft = guard->raft;
    guard->puts -= 1;
    if (put->install) guard->installing = false;
    if (guard->hooks.snapshot_put) guard->hooks.snapshot_put(guard->hooks.data, status);
    if (guard->closing || !put->install) {
        guard_put_finish(put, status);
        return;
    }
    if (status != 0) guard_freeze_install(guard, "cannot install a snapshot", status);
    if (guard->frozen) {
        guard_put_withhold(put);
        return;
    }
    guard->mute = raft->state != RAFT_FOLLOWER || raft->current_term != put->term;
    guard->unsettled = 0; /* the log, and with it the configuration, is the snapshot's */
    guard_put_finish(put, status);
    guard->mute = false;
    raft_guard_check(guard);
}

static int guard_snapshot_put(struct raft_io *io, unsigned trailing,
                              struct raft_io_snapshot_put *request,
                              const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done)
{
    struct raft_guard *guard = raft_guard_of(io);
    struct guarded_put *put = g_new0(struct guarded_put, 1);
    put->request.data = put;
    put->guard = guard;
    put->original = request;
    put->done = done;
    put->term = guard->raft->current_term;
    put->install = trailing == 0;
    put->buffers = snapshot->bufs;
    if (put->install && guard->hooks.installing != NULL)
        guard->hooks.installing(guard->hooks.data, snapshot->term, snapshot->index);
    int status =
        guard->original.snapshot_put(io, trailing, &put->request, snapshot, guard_put_done);
    if (status != 0 && put->install) {
        guard_freeze_install(guard, "cannot start installing a snapshot", status);
        if (guard->frozen) {
            guard_put_withhold(put);
            return 0;
        }
    }
    if (status == 0) {
        guard->puts += 1;
        if (put->install) guard->installing = true;
    } else {
        g_free(put);
    }
    return status;
}

static void guard_closed(struct raft_io *io)
{
    struct raft_guard *guard = raft_guard_of(io);
    raft_io_close_cb closed = guard->closed;
    if (closed == NULL) return; /* libraft may call twice, and would then free twice */
    while (guard->withheld != NULL) {
        struct guarded_append *append = guard->withheld;
        guard->withheld = append->next;
        guard_append_cancel(append);
    }
    while (guard->withheld_put != NULL) {
        struct guarded_put *put = guard->withheld_put;
        guard->withheld_put = put->next;
        guard_put_finish(put, RAFT_CANCELED);
    }
    guard->closed = NULL;
    closed(io);
}

static void guard_close(struct raft_io *io, raft_io_close_cb closed)
{
    struct raft_guard *guard = raft_guard_of(io);
    guard->closing = true;
    guard->ready = false;
    guard->closed = closed;
    guard->close_waits =
        guard->truncating && guard->writing > 0 && raft_guard_enabled(RAFT_GUARD_H21);
    if (guard->close_waits) raft_guard_count(guard, RAFT_GUARD_H21);
    else guard->original.close(io, guard_closed);
}

/* H21: on closing, libraft frees what a truncation in another thread still uses. A truncation has
 * no callback, but the next write waits for it: so the guard waits for that write. */
bool raft_guard_finish_close(struct raft_guard *guard)
{
    if (!guard->closing) return false;
    if (guard->close_waits && guard->writing == 0) {
        guard->close_waits = false;
        guard->original.close(guard->io, guard_closed);
    }
    return true;
}

/* ---- the state machine: a failure freezes the node, so that replicas cannot diverge */

static struct raft_guard *guard_of_fsm(struct raft_fsm *fsm)
{
    return (struct raft_guard *)((char *)fsm - offsetof(struct raft_guard, fsm));
}

static const char *why_refused(int status)
{
    return status == FSM_TOO_NEW ? FSM_TOO_NEW_TEXT : "the data is damaged";
}

static int guard_fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buffer, void **result)
{
    struct raft_guard *guard = guard_of_fsm(fsm);
    *result = NULL;
    int status = guard->machine->apply(guard->machine, buffer, result);
    if (status != 0) raft_guard_freeze(guard, "cannot apply a Raft log entry", why_refused(status));
    else raft_guard_catch_up_applied(guard);
    return status;
}

static int guard_fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    struct raft_guard *guard = guard_of_fsm(fsm);
    const struct raft *raft = guard->raft;
    /* H10: what libraft writes into a snapshot is the newest configuration, committed or not. After
     * a start it does not know itself which of the two it is. */
    bool uncommitted =
        raft->configuration_uncommitted_index != 0 || guard->unsettled > raft->last_applied;
    if (uncommitted && raft_guard_intervene(guard, RAFT_GUARD_H10)) return RAFT_BUSY;
    if (guard->closing) return RAFT_BUSY;
    return guard->machine->snapshot(guard->machine, buffers, count);
}

static int guard_fsm_snapshot_finalize(struct raft_fsm *fsm, struct raft_buffer *buffers[],
                                       unsigned *count)
{
    struct raft_guard *guard = guard_of_fsm(fsm);
    return guard->machine->snapshot_finalize(guard->machine, buffers, count);
}

static int guard_fsm_snapshot_async(struct raft_fsm *fsm, struct raft_buffer *buffers[],
                                    unsigned *count)
{
    struct raft_guard *guard = guard_of_fsm(fsm);
    return guard->machine->snapshot_async(guard->machine, buffers, count);
}

static int guard_fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buffer)
{
    struct raft_guard *guard = guard_of_fsm(fsm);
    int status = guard->machine->restore(guard->machine, buffer);
    guard->restore_failed = status != 0;
    if (status != 0 && raft_guard_intervene(guard, RAFT_GUARD_H5))
        raft_guard_freeze(guard, "cannot restore a snapshot", why_refused(status));
    return status;
}

static void guard_fsm_attach(struct raft_guard *guard)
{
    const struct raft_fsm *machine = guard->raft->fsm;
    guard->machine = guard->raft->fsm;
    guard->fsm.version = machine->version;
    guard->fsm.data = machine->data;
    guard->fsm.apply = guard_fsm_apply;
    guard->fsm.snapshot = guard_fsm_snapshot;
    guard->fsm.restore = guard_fsm_restore;
    if (machine->version >= 2 && machine->snapshot_finalize)
        guard->fsm.snapshot_finalize = guard_fsm_snapshot_finalize;
    if (machine->version >= 3 && machine->snapshot_async)
        guard->fsm.snapshot_async = guard_fsm_snapshot_async;
    guard->raft->fsm = &guard->fsm;
}

void raft_guard_disk_attach(struct raft_guard *guard)
{
    struct raft_io *io = guard->io;
    io->set_term = guard_set_term;
    io->set_vote = guard_set_vote;
    io->append = guard_append;
    io->truncate = guard_truncate;
    io->snapshot_put = guard_snapshot_put;
    io->close = guard_close;
    guard_fsm_attach(guard);
}
