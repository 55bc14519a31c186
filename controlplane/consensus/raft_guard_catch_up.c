/* raft_guard_catch_up.c — what a returning follower is sent, and when it has caught up.
 *
 * The follower hears from its leader at once, and applies the missed entries in portions, so that
 * it keeps responding. Meanwhile its state is old, and if it were elected it would have to apply
 * the rest before it could serve. A rolling restart must therefore wait until it has caught up.
 *
 * That is detected as for a new server (Ongaro, "Consensus", 4.2.1): in each lap the follower
 * applies what it knew to be committed at the start of the lap, and a lap must be shorter than the
 * election timeout. Here two laps must be, because after a long loop iteration the new messages are
 * still in the socket. */
#include "controlplane/consensus/raft_guard_internal.h"

#include <glib.h>

#define BEYOND_A_BATCH 1024 /* entries; a leader has one batch in flight at a time */
#define SHORT_LAPS 2

/* ---- the follower */

static void begin_lap(struct raft_guard *guard, unsigned laps_left)
{
    struct catch_up *catch_up = &guard->catch_up;
    bool changed = (catch_up->laps_left == 0) != (laps_left == 0);
    catch_up->laps_left = laps_left;
    catch_up->goal = catch_up->committed;
    catch_up->began_ms = guard->io->time(guard->io);
    if (changed && guard->hooks.changed) guard->hooks.changed(guard->hooks.data);
}

void raft_guard_catch_up_receive(struct raft_guard *guard, const struct raft_message *message)
{
    bool install = message->type == RAFT_IO_INSTALL_SNAPSHOT;
    if (!install && message->type != RAFT_IO_APPEND_ENTRIES) return;
    raft_index committed =
        install ? message->install_snapshot.last_index : message->append_entries.leader_commit;
    raft_index known = MAX(guard->catch_up.committed, guard->raft->last_applied);
    bool first = !guard->catch_up.heard;
    bool missed = committed > (install ? guard->raft->last_applied : known + BEYOND_A_BATCH);
    guard->catch_up.heard = true;
    guard->catch_up.committed = MAX(known, committed);
    if (first || missed) begin_lap(guard, SHORT_LAPS);
}

void raft_guard_catch_up_tick(struct raft_guard *guard)
{
    const struct catch_up *catch_up = &guard->catch_up;
    if (catch_up->laps_left == 0 || guard->raft->last_applied < catch_up->goal) return;
    raft_time took_ms = guard->io->time(guard->io) - catch_up->began_ms;
    took_ms -= MIN(took_ms, raft_guard_flush_ms(guard)); /* a slow disk is not a backlog */
    begin_lap(guard,
              took_ms < guard->raft->election_timeout ? catch_up->laps_left - 1 : SHORT_LAPS);
}

/* libraft applies entries in one loop, up to its commit index. Lowering that index to the current
 * entry ends the loop, with the same result as if the leader had sent the lower index. The leader's
 * next message raises it again, and after a heartbeat's interval that message is due. */
void raft_guard_catch_up_applied(struct raft_guard *guard)
{
    struct raft *raft = guard->raft;
    raft_index index = raft->last_applied + 1; /* libraft counts it afterwards */
    if (raft->state != RAFT_FOLLOWER || index >= raft->commit_index) return;
    if (guard->hooks.turn_ms && guard->hooks.turn_ms(guard->hooks.data) >= raft->heartbeat_timeout)
        raft->commit_index = index;
}

bool raft_guard_is_catching_up(const struct raft_guard *guard)
{
    return guard->catch_up.laps_left > 0 && !guard->ready;
}

/* ---- the leader */

/* When a new leader cannot send to a follower, libraft goes back to index 1. It then ignores how
 * long the follower says its log is, and sends the whole state. next_index is only a guess, which
 * the follower checks. A low guess is better, because a former leader's last batch may differ, and
 * libraft goes back by one entry in each heartbeat. */
void raft_guard_catch_up_aim(struct raft_guard *guard, const struct raft_message *message)
{
    struct raft *raft = guard->raft;
    const struct raft_append_entries_result *result = &message->append_entries_result;
    struct raft_progress *progress = raft_guard_probed(guard, message->server_id);
    if (progress == NULL || progress->next_index != 1 || result->term != raft->current_term) return;
    raft_index first = raft->log.offset + 1;
    raft_index stored = MIN(result->last_log_index, raft_last_index(raft));
    if (stored >= first) progress->next_index = stored - MIN(stored - first, BEYOND_A_BATCH) + 1;
}
