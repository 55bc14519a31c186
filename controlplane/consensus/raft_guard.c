/* raft_guard.c — elections and messages. Each function names its hazard (guard_switch.h). */
#include "controlplane/consensus/raft_guard_internal.h"

#include <glib.h>

struct raft_guard *raft_guard_of(const struct raft_io *io)
{
    const struct raft *raft = io->data; /* set by raft_init */
    return raft->data;
}

void raft_guard_freeze(struct raft_guard *guard, const char *what, const char *detail)
{
    if (!guard->started || guard->frozen || guard->closing) return;
    guard->frozen = true;
    guard->ready = false;
    if (guard->hooks.frozen) {
        g_autofree char *why = g_strdup_printf("%s: %s", what, detail);
        guard->hooks.frozen(guard->hooks.data, why);
    }
}

void raft_guard_freeze_for(struct raft_guard *guard, const char *what, int status)
{
    const char *detail = guard->io->errmsg[0] != '\0' ? guard->io->errmsg : raft_strerror(status);
    raft_guard_freeze(guard, what, detail);
}

void raft_guard_count(struct raft_guard *guard, enum raft_guard_hazard hazard)
{
    guard->counts[hazard]++;
}

bool raft_guard_intervene(struct raft_guard *guard, enum raft_guard_hazard hazard)
{
    if (!raft_guard_enabled(hazard)) return false;
    raft_guard_count(guard, hazard);
    return true;
}

/* ---- elections: the winner appends a barrier, which safely commits earlier terms' entries */

struct win_barrier {
    struct raft_barrier request;
    struct raft_guard *guard;
    raft_term term;
};

static void guard_barrier_done(struct raft_barrier *request, int status)
{
    struct win_barrier *barrier = request->data;
    struct raft_guard *guard = barrier->guard;
    if (status == 0 && guard->raft->state == RAFT_LEADER && !guard->frozen &&
        guard->raft->current_term == barrier->term) {
        guard->ready = true;
        if (guard->hooks.changed) guard->hooks.changed(guard->hooks.data);
    }
    g_free(barrier);
}

/* Nothing is committed while own_first is 0, so a barrier that could not be appended is tried again
 * at the next event. */
static void guard_append_barrier(struct raft_guard *guard)
{
    struct win_barrier *barrier = g_new0(struct win_barrier, 1);
    raft_index first = raft_last_index(guard->raft) + 1;
    barrier->request.data = barrier;
    barrier->guard = guard;
    barrier->term = guard->term;
    if (raft_barrier(guard->raft, &barrier->request, guard_barrier_done) == 0)
        guard->own_first = first;
    else g_free(barrier);
}

void raft_guard_check(struct raft_guard *guard)
{
    if (guard->frozen || guard->closing || !guard->started) return;
    int state = raft_state(guard->raft);
    raft_term term = guard->raft->current_term;
    raft_id leader = 0;
    const char *address = NULL;
    if (state == RAFT_UNAVAILABLE) {
        const char *detail = raft_errmsg(guard->raft);
        raft_guard_freeze(guard, "libraft has shut down",
                          detail[0] != '\0' ? detail : "reason unknown");
        return;
    }
    raft_guard_elections_check(guard);
    raft_leader(guard->raft, &leader, &address);
    bool changed = state != guard->state || term != guard->term || leader != guard->leader;
    if (state != guard->state || term != guard->term) {
        guard->state = state;
        guard->term = term;
        guard->own_first = 0;
        guard->ready = false;
        guard->changed_ms = guard->io->time(guard->io);
    }
    guard->leader = leader;
    if (state == RAFT_LEADER && guard->own_first == 0 && raft_guard_enabled(RAFT_GUARD_H3))
        guard_append_barrier(guard);
    if (changed && guard->hooks.changed) guard->hooks.changed(guard->hooks.data);
}

/* ---- ticks and messages */

/* H20: during an installation libraft has the snapshot's Raft index, but the former members. A
 * leader that those elect may lack what the new ones have acknowledged. So this server votes
 * meanwhile, but does not campaign. */
static bool guard_must_not_campaign(struct raft_guard *guard)
{
    if (!guard->installing || guard->raft->state != RAFT_FOLLOWER) return false;
    return raft_guard_enabled(RAFT_GUARD_H20);
}

/* Frees the payload of a dropped message, as libraft does when it is unavailable. */
static void guard_drop(struct raft_message *message)
{
    if (message->type == RAFT_IO_APPEND_ENTRIES) {
        struct raft_entry *entries = message->append_entries.entries;
        void *batch = NULL;
        for (unsigned i = 0; entries != NULL && i < message->append_entries.n_entries; i++) {
            if (entries[i].batch != batch) {
                batch = entries[i].batch;
                raft_free(batch);
            }
        }
        raft_free(entries);
    } else if (message->type == RAFT_IO_INSTALL_SNAPSHOT) {
        raft_configuration_close(&message->install_snapshot.conf);
        raft_free(message->install_snapshot.data.base);
    }
}

/* The highest index that a majority of the voters has stored, once `id` has acknowledged
 * `acknowledged`. */
static raft_index guard_quorum_index(const struct raft *raft, raft_id id, raft_index acknowledged)
{
    raft_index sorted[PEERS_MAX]; /* descending */
    unsigned count = 0;
    for (unsigned i = 0; i < raft->configuration.n; i++) {
        const struct raft_server *server = &raft->configuration.servers[i];
        if (server->role != RAFT_VOTER) continue;
        if (count == PEERS_MAX) return 0;
        raft_index match = raft->leader_state.progress[i].match_index;
        if (server->id == id) match = MAX(match, acknowledged);
        unsigned place = count++;
        for (; place > 0 && sorted[place - 1] < match; place--)
            sorted[place] = sorted[place - 1];
        sorted[place] = match;
    }
    return count == 0 ? 0 : sorted[count / 2];
}

/* The value to substitute for `last_stored`. For each acknowledgement, libraft checks whether a
 * quorum has stored that index. H4: use the index that a quorum has stored. H3: but only if it
 * includes an entry of the leader's own term. */
static raft_index guard_steer(struct raft_guard *guard, raft_index quorum)
{
    const struct raft *raft = guard->raft;
    bool own = guard->own_first != 0 && quorum >= guard->own_first;
    if (!own && raft_guard_enabled(RAFT_GUARD_H3)) {
        if (quorum > raft->commit_index) raft_guard_count(guard, RAFT_GUARD_H3);
        return raft->commit_index;
    }
    if (!raft_guard_enabled(RAFT_GUARD_H4)) return raft->last_stored;
    if (quorum > raft->commit_index && quorum < raft->last_stored)
        raft_guard_count(guard, RAFT_GUARD_H4);
    return quorum;
}

static void guard_receive_result(struct raft_guard *guard, struct raft_message *message)
{
    struct raft *raft = guard->raft;
    raft_index last_stored = raft->last_stored;
    raft_index acknowledged =
        MIN(message->append_entries_result.last_log_index, raft_last_index(raft));
    raft_index quorum =
        MIN(guard_quorum_index(raft, message->server_id, acknowledged), last_stored);
    raft->last_stored = guard_steer(guard, quorum);
    guard->receive(guard->io, message);
    raft->last_stored = last_stored;
}

struct peer *raft_guard_find_peer(struct raft_guard *guard, raft_id id)
{
    for (unsigned i = 0; i < PEERS_MAX; i++)
        if (guard->peers[i].id == id) return &guard->peers[i];
    return NULL;
}

/* A new peer takes the slot of the one that was heard least recently. */
struct peer *raft_guard_record_peer(struct raft_guard *guard, raft_id id)
{
    struct peer *peer = raft_guard_find_peer(guard, id);
    if (peer == NULL) {
        peer = &guard->peers[0];
        for (unsigned i = 1; i < PEERS_MAX; i++)
            if (guard->peers[i].heard_ms < peer->heard_ms) peer = &guard->peers[i];
        *peer = (struct peer){.id = id};
    }
    peer->heard_ms = guard->io->time(guard->io);
    peer->has_hung_up = false;
    return peer;
}

static void guard_record_handled(struct raft_guard *guard, const struct raft_message *message)
{
    if (message->type == RAFT_IO_APPEND_ENTRIES) {
        guard->handled.term = message->append_entries.term;
        guard->handled.previous = message->append_entries.prev_log_index;
        guard->handled.compared_up_to =
            message->append_entries.prev_log_index + message->append_entries.n_entries;
    } else if (message->type == RAFT_IO_INSTALL_SNAPSHOT) {
        guard->handled.term = message->install_snapshot.term;
        guard->handled.previous = message->install_snapshot.last_index;
        guard->handled.compared_up_to = message->install_snapshot.last_index;
    } else {
        return;
    }
    guard->handled.active = true;
}

const struct raft_entry *raft_guard_log_entry(const struct raft_log *log, raft_index index)
{
    return &log->entries[(log->front + (size_t)(index - 1 - log->offset)) % log->size];
}

/* H11: whether this message replaces existing entries. */
static bool guard_deletes_entries(const struct raft *raft, const struct raft_message *message)
{
    const struct raft_append_entries *append = &message->append_entries;
    const struct raft_log *log = &raft->log;
    raft_index last = raft_last_index((struct raft *)raft);
    if (message->type != RAFT_IO_APPEND_ENTRIES) return false;
    for (unsigned i = 0; i < append->n_entries; i++) {
        raft_index index = append->prev_log_index + 1 + i;
        if (index > last) return false;
        if (index <= log->offset) continue;
        if (raft_guard_log_entry(log, index)->term != append->entries[i].term) return true;
    }
    return false;
}

/* Is there another configuration between the last one that was committed and the newest? */
static bool guard_skips_members(const struct raft *raft)
{
    raft_index index = MAX(raft->configuration_index, raft->log.offset) + 1;
    for (; index < raft->configuration_uncommitted_index; index++)
        if (raft_guard_log_entry(&raft->log, index)->type == RAFT_CHANGE) return true;
    return false;
}

/* H10: to roll a configuration back, libraft looks for the former one in the log, and crashes if
 * that was compacted. If two came at once it rolls back both, although one may be committed. This
 * hides the rollback from libraft; guard_truncate freezes the node instead. */
static void guard_forget_uncommitted(struct raft_guard *guard, const struct raft_message *message)
{
    struct raft *raft = guard->raft;
    if (message->type != RAFT_IO_APPEND_ENTRIES || !raft_guard_enabled(RAFT_GUARD_H10)) return;
    if (raft->state == RAFT_LEADER && message->append_entries.term <= raft->current_term) return;
    if (raft->configuration_uncommitted_index != 0 &&
        (raft->configuration_index <= raft->log.offset ||
         (guard_deletes_entries(raft, message) && guard_skips_members(raft)))) {
        guard->unsettled = raft->configuration_uncommitted_index;
        raft->configuration_uncommitted_index = 0;
    }
}

/* H17: does this append an entry that libraft has deleted from its log while it is still being
 * written, or sent? libraft counts references by index and term: it would count such a one twice,
 * free it too early, and miss it later. */
static bool guard_brings_back(const struct raft *raft, const struct raft_message *message)
{
    const struct raft_append_entries *append = &message->append_entries;
    const struct raft_log *log = &raft->log;
    raft_index last = raft_last_index((struct raft *)raft);
    if (message->type != RAFT_IO_APPEND_ENTRIES || log->refs == NULL) return false;
    for (unsigned i = 0; i < append->n_entries; i++) {
        raft_index index = append->prev_log_index + 1 + i;
        if (index <= log->offset) continue;
        raft_term term = append->entries[i].term;
        if (index <= last && raft_guard_log_entry(log, index)->term == term) continue;
        const struct raft_entry_ref *slot = &log->refs[(index - 1) % log->refs_size];
        if (slot->count == 0) continue;
        for (; slot != NULL; slot = slot->next)
            if (slot->index == index && slot->term == term) return true;
    }
    return false;
}

/* H18: libraft skips the consistency check for a message that begins at index 1, and appends all of
 * it even to a compacted log. A leader without a snapshot sends one when its first message was
 * lost. With a previous index inside the snapshot the follower rejects it, and H15 responds with
 * what it has. (If the snapshot ends at index 1, libraft knows that term, and does compare.) */
static void guard_refuse_whole_log(struct raft_guard *guard, struct raft_message *message)
{
    struct raft_append_entries *append = &message->append_entries;
    const struct raft_log *log = &guard->raft->log;
    if (message->type != RAFT_IO_APPEND_ENTRIES || append->prev_log_index != 0) return;
    if (append->n_entries == 0 || log->offset == 0 || log->snapshot.last_index == 1) return;
    if (!raft_guard_intervene(guard, RAFT_GUARD_H18)) return;
    append->prev_log_index = append->prev_log_term = 1;
}

/* H22: while libraft takes a snapshot it silently drops the leader's, which is sent again only
 * after a long timeout. The guard keeps the newest until libraft can accept it. */
static bool guard_keeps_snapshot(struct raft_guard *guard, const struct raft_message *message)
{
    if (message->type != RAFT_IO_INSTALL_SNAPSHOT || guard->raft->snapshot.pending.term == 0)
        return false;
    if (!raft_guard_intervene(guard, RAFT_GUARD_H22)) return false;
    guard_drop(&guard->early);
    guard->early = *message;
    guard->early.server_address = NULL; /* owned by the connection */
    return true;
}

/* H23: during a transfer of leadership, libraft votes for the target even if it has already voted
 * in that term. Two leaders could be elected. */
static bool guard_has_voted(const struct raft *raft, const struct raft_message *message)
{
    const struct raft_request_vote *vote = &message->request_vote;
    return message->type == RAFT_IO_REQUEST_VOTE && !vote->pre_vote && raft->transfer != NULL &&
           vote->term == raft->current_term && raft->voted_for != 0 &&
           raft->voted_for != vote->candidate_id;
}

static void guard_receive(struct raft_io *io, struct raft_message *message)
{
    struct raft_guard *guard = raft_guard_of(io);
    struct raft *raft = guard->raft;
    raft_id id = message->server_id;
    unsigned short type = message->type;
    if (guard->frozen || guard->closing || raft_guard_reads_receive(guard, message)) {
        guard_drop(message);
        return;
    }
    raft_guard_catch_up_receive(guard, message);
    /* H11: as if it had been lost; the leader sends it again. */
    if (guard->puts > 0 && guard_deletes_entries(raft, message) &&
        raft_guard_intervene(guard, RAFT_GUARD_H11)) {
        guard_drop(message);
        return;
    }
    if (guard_keeps_snapshot(guard, message)) return;
    if (type == RAFT_IO_REQUEST_VOTE_RESULT && raft_guard_is_yielding(guard)) return;
    if (type == RAFT_IO_TIMEOUT_NOW && guard_must_not_campaign(guard)) {
        raft_guard_count(guard, RAFT_GUARD_H20);
        return; /* the message owns no memory */
    }
    if (guard_has_voted(raft, message) && raft_guard_intervene(guard, RAFT_GUARD_H23)) return;
    /* H17: drop it too. The write will have finished by the time it is sent again. */
    if (raft_guard_enabled(RAFT_GUARD_H17) && guard_brings_back(raft, message)) {
        raft_guard_count(guard, RAFT_GUARD_H17);
        guard_drop(message);
        return;
    }
    if (type == RAFT_IO_APPEND_ENTRIES_RESULT && raft->state == RAFT_LEADER) {
        raft_guard_record_peer(guard, id);
        bool counts = message->append_entries_result.term == raft->current_term &&
                      message->append_entries_result.rejected == 0;
        if (counts) {
            guard_receive_result(guard, message);
        } else {
            raft_guard_catch_up_aim(guard, message);
            guard->receive(io, message);
        }
    } else {
        guard_refuse_whole_log(guard, message);
        guard_record_handled(guard, message);
        guard_forget_uncommitted(guard, message);
        guard->receive(io, message);
        guard->handled.active = false;
    }
    if ((type == RAFT_IO_APPEND_ENTRIES || type == RAFT_IO_INSTALL_SNAPSHOT) &&
        raft->state == RAFT_FOLLOWER && raft->follower_state.current_leader.id == id) {
        guard->leader_heard_ms = io->time(io);
    }
    raft_guard_check(guard);
    raft_guard_reads_respond(guard);
}

static void guard_deliver_kept_snapshot(struct raft_guard *guard)
{
    struct raft *raft = guard->raft;
    struct raft_message message = guard->early;
    if (message.type == 0 || raft->snapshot.pending.term != 0) return;
    guard->early = (struct raft_message){0};
    if (raft->state == RAFT_FOLLOWER &&
        raft->follower_state.current_leader.id == message.server_id) {
        /* Copied, because libraft may free the original during the call. */
        g_autofree char *address = g_strdup(raft->follower_state.current_leader.address);
        message.server_address = address;
        guard_receive(guard->io, &message);
    } else {
        guard_drop(&message); /* the next leader sends its own */
    }
}

static void guard_tick(struct raft_io *io)
{
    struct raft_guard *guard = raft_guard_of(io);
    if (raft_guard_finish_close(guard) || guard->frozen) return;
    if (guard_must_not_campaign(guard)) {
        struct raft *raft = guard->raft;
        raft_time now = io->time(io);
        if (now - raft->election_timer_start >= raft->election_timeout) {
            raft_guard_count(guard, RAFT_GUARD_H20);
            raft->election_timer_start = now;
            /* A follower with a leader grants no vote; libraft forgets it only by campaigning. */
            raft->follower_state.current_leader.id = 0;
        }
    }
    raft_guard_run_timers(guard);
    guard_deliver_kept_snapshot(guard);
    raft_guard_watch_writes(guard);
    raft_guard_check(guard);
    raft_guard_reads_tick(guard);
    raft_guard_catch_up_tick(guard);
}

static int guard_start(struct raft_io *io, unsigned period_ms, raft_io_tick_cb tick,
                       raft_io_recv_cb receive)
{
    struct raft_guard *guard = raft_guard_of(io);
    guard->tick = tick;
    guard->tick_ms = MAX(period_ms, 1);
    guard->receive = receive;
    guard->unsettled = guard->raft->configuration_index; /* H10: what it has found in its log */
    int status = guard->original.start(io, period_ms, guard_tick, guard_receive);
    guard->started = status == 0;
    return status;
}

/* ---- messages that go out */

#define SILENT_MS 1000
#define PROBING 0 /* progress state: libraft sends once per heartbeat interval */

/* H14: an acknowledgement must report how far the logs were compared, not how much is stored.
 *
 * H15: the leader has every entry that this server has committed. So a message that begins before
 * the commit index is accepted up to that index, even if the entry to compare is in a snapshot.
 * Otherwise libraft rejects it, the leader offers an older snapshot, and this repeats forever. */
static void guard_correct(struct raft_guard *guard, struct raft_append_entries_result *result)
{
    const struct raft *raft = guard->raft;
    if (guard->handled.term != raft->current_term || raft->state != RAFT_FOLLOWER) return;
    bool whole = raft->last_stored >= raft->commit_index; /* no installation is under way */
    bool short_log = whole && raft_guard_enabled(RAFT_GUARD_H15);
    if (result->rejected == 0) {
        if (result->last_log_index > guard->handled.compared_up_to &&
            raft_guard_intervene(guard, RAFT_GUARD_H14)) {
            result->last_log_index = guard->handled.compared_up_to;
        }
        if (short_log) result->last_log_index = MAX(result->last_log_index, raft->commit_index);
    } else if (short_log && guard->handled.previous < raft->commit_index) {
        raft_guard_count(guard, RAFT_GUARD_H15);
        result->rejected = 0;
        result->last_log_index = raft->commit_index;
    }
}

struct raft_progress *raft_guard_probed(struct raft_guard *guard, raft_id id)
{
    struct raft *raft = guard->raft;
    if (raft->state != RAFT_LEADER || guard->state != RAFT_LEADER) return NULL;
    for (unsigned i = 0; i < raft->configuration.n; i++) {
        struct raft_progress *progress = &raft->leader_state.progress[i];
        if (raft->configuration.servers[i].id == id)
            return progress->state == PROBING ? progress : NULL;
    }
    return NULL;
}

/* The progress of a follower that has long been silent, and is being probed; else NULL. */
static struct raft_progress *guard_progress_of_silent(struct raft_guard *guard, raft_id id)
{
    raft_time heard_ms = MAX(raft_guard_peer_heard_ms(guard, id), guard->changed_ms);
    return guard->io->time(guard->io) - heard_ms < SILENT_MS ? NULL : raft_guard_probed(guard, id);
}

static void guard_sent(struct raft_io_send *request, int status)
{
    (void)status;
    g_free(request);
}

void raft_guard_send_own(struct raft_guard *guard, const struct raft_message *message)
{
    struct raft_io_send *request = g_new0(struct raft_io_send, 1);
    if (guard->original.send(guard->io, request, message, guard_sent) != 0) g_free(request);
}

/* H8: libraft keeps its last messages to an unreachable server, and with them all entries that the
 * server lacks. It keeps them forever if that server is removed or the leader changes, and its
 * table of referenced entries then grows with the log. So a silent follower is only pinged, at
 * libraft's own rate, and is sent the missing entries once it responds. */
static int guard_ping(struct raft_guard *guard, struct raft_progress *progress,
                      const struct raft_message *message)
{
    raft_guard_reads_ping(guard, message->server_id, message->server_address);
    progress->last_send = guard->io->time(guard->io);
    return RAFT_NOCONNECTION; /* libraft releases the entries */
}

static int guard_send(struct raft_io *io, struct raft_io_send *request,
                      const struct raft_message *message, raft_io_send_cb done)
{
    struct raft_guard *guard = raft_guard_of(io);
    bool result = message->type == RAFT_IO_APPEND_ENTRIES_RESULT;
    bool nobody = message->server_id == 0 || message->server_address == NULL;
    bool wrong = raft_guard_enabled(RAFT_GUARD_H7) && (nobody || (result && guard->mute));
    /* libraft treats this as a lost message. */
    if (guard->frozen || wrong) {
        if (result && !guard->frozen) raft_guard_count(guard, RAFT_GUARD_H7);
        return RAFT_NOCONNECTION;
    }
    if (message->type == RAFT_IO_APPEND_ENTRIES && message->append_entries.n_entries > 0) {
        struct raft_progress *silent = guard_progress_of_silent(guard, message->server_id);
        if (silent != NULL && raft_guard_enabled(RAFT_GUARD_H8))
            return guard_ping(guard, silent, message);
    }
    if (message->type == RAFT_IO_REQUEST_VOTE && raft_guard_is_yielding(guard))
        return RAFT_NOCONNECTION;
    struct raft_message sent = *message;
    if (result && guard->handled.active) guard_correct(guard, &sent.append_entries_result);
    if (sent.type == RAFT_IO_REQUEST_VOTE_RESULT) raft_guard_elections_respond(guard, &sent);
    return guard->original.send(io, request, &sent, done);
}

/* ---- ahead of libraft's timers */

#define PIPELINING 1 /* a progress' state: the follower has accepted what it was sent */

static bool guard_is_in(const struct raft_guard *guard, int state)
{
    return !guard->frozen && !guard->closing && guard->raft->state == state;
}

void raft_guard_forget_leader(struct raft_guard *guard)
{
    if (!guard_is_in(guard, RAFT_FOLLOWER)) return;
    guard->raft->follower_state.current_leader.id = 0;
    raft_guard_check(guard);
}

void raft_guard_campaign(struct raft_guard *guard)
{
    struct raft *raft = guard->raft;
    /* libraft adopts a membership change from a completed write only while it is a follower. */
    if (guard->writing > 0 || guard->installing) return;
    if (!guard_is_in(guard, RAFT_FOLLOWER) && !guard_is_in(guard, RAFT_CANDIDATE)) return;
    raft->election_timer_start = guard->io->time(guard->io) - 2 * raft->election_timeout;
    raft_guard_run_timers(guard);
    raft_guard_check(guard);
}

bool raft_guard_announce_commit(struct raft_guard *guard)
{
    struct raft *raft = guard->raft;
    bool one_writes = false, one_is_due = false;
    if (!guard_is_in(guard, RAFT_LEADER)) return false;
    for (unsigned i = 0; i < raft->configuration.n; i++) {
        struct raft_progress *progress = &raft->leader_state.progress[i];
        struct peer *peer = raft_guard_find_peer(guard, raft->configuration.servers[i].id);
        if (progress->state != PIPELINING || peer == NULL) continue;
        if (progress->match_index < raft->commit_index) one_writes = true;
        raft_index usable = MIN(progress->match_index, raft->commit_index);
        if (usable <= peer->announced) continue;
        peer->announced = usable;
        progress->last_send = 0;
        one_is_due = true;
    }
    if (one_is_due) {
        raft_guard_run_timers(guard);
        raft_guard_check(guard);
    }
    return one_writes;
}

/* A vote refusal of term 0 is stale in every state, so the receiver ignores it. */
void raft_guard_greet_voters(struct raft_guard *guard)
{
    const struct raft *raft = guard->raft;
    if (!guard_is_in(guard, RAFT_FOLLOWER)) return;
    EACH_IN (const struct raft_server, server, raft->configuration.servers, raft->configuration.n) {
        struct raft_message greeting = {.type = RAFT_IO_REQUEST_VOTE_RESULT,
                                        .server_id = server->id,
                                        .server_address = server->address,
                                        .request_vote_result = {.term = 0}};
        if (server->role == RAFT_VOTER && server->id != raft->id && server->id != guard->leader)
            raft_guard_send_own(guard, &greeting);
    }
}

/* ---- the guard itself */

struct raft_guard *raft_guard_new(struct raft *raft, struct raft_io *io,
                                  const struct raft_guard_hooks *hooks)
{
    struct raft_guard *guard = g_new0(struct raft_guard, 1);
    guard->raft = raft;
    guard->io = io;
    guard->original = *io;
    guard->hooks = *hooks;
    guard->state = raft_state(raft);
    raft->data = guard;
    io->start = guard_start;
    io->send = guard_send;
    raft_guard_disk_attach(guard);
    raft_guard_reads_open(guard);
    return guard;
}

void raft_guard_free(struct raft_guard *guard)
{
    if (guard != NULL) guard_drop(&guard->early);
    g_free(guard);
}

bool raft_guard_is_frozen(const struct raft_guard *guard)
{
    return guard->frozen;
}

bool raft_guard_is_ready(const struct raft_guard *guard)
{
    return guard->ready;
}

uint64_t raft_guard_interventions(const struct raft_guard *guard, enum raft_guard_hazard hazard)
{
    return guard->counts[hazard];
}

uint64_t raft_guard_leader_heard_ms(const struct raft_guard *guard)
{
    return guard->leader_heard_ms;
}

uint64_t raft_guard_peer_heard_ms(const struct raft_guard *guard, uint64_t id)
{
    for (unsigned i = 0; i < PEERS_MAX; i++)
        if (guard->peers[i].id == id) return guard->peers[i].heard_ms;
    return 0;
}

void raft_guard_record_hangup(struct raft_guard *guard, uint64_t id)
{
    struct peer *peer = raft_guard_find_peer(guard, id);
    if (peer != NULL) peer->has_hung_up = true;
}

bool raft_guard_peer_has_hung_up(const struct raft_guard *guard, uint64_t id)
{
    for (unsigned i = 0; i < PEERS_MAX; i++)
        if (guard->peers[i].id == id) return guard->peers[i].has_hung_up;
    return false;
}
