/* raft_guard_reads.c — linearizable reads without a log entry or a clock, which libraft lacks:
 * ReadIndex (Ongaro, "Consensus", 6.4; docs/design/consensus.md#reads).
 *
 * A read needs the leader's commit index, and proof that a majority was still in the leader's term
 * after the read began. libraft's messages have no field that matches a response to its request.
 * But a follower that lacks an AppendEntries' previous index rejects it and names that index. So an
 * index beyond any log, a tag, carries a kind and a number:
 *
 *   ROUND     leader → voter   an empty AppendEntries; the voter's libraft echoes it with its term
 *   REQUEST   voter → leader   a rejection
 *   RESPONSE  leader → voter   an empty AppendEntries with the read's index as its commit index
 *
 * A ROUND carries the leader's commit index too. libraft rejects it before it examines that. So it
 * also serves to ping a silent follower, voter or not. */
#include "controlplane/consensus/raft_guard_internal.h"

#include <glib.h>
#include <sys/random.h>

enum tag_kind { TAG_NONE, TAG_ROUND, TAG_REQUEST, TAG_RESPONSE };
#define KIND_SHIFT 62
#define NUMBER_MASK ((UINT64_C(1) << KIND_SHIFT) - 1)
/* A follower may be far behind, or its request may be lost. Each timeout doubles the next one, to
 * allow for slow links and disks. */
#define TIMEOUT_TICKS 4u
#define DOUBLINGS_MAX 4u

static raft_index tag_of(enum tag_kind kind, uint64_t number)
{
    return (uint64_t)kind << KIND_SHIFT | number;
}

/* Starts at a random number, so that responses meant for a previous process do not match. */
void raft_guard_reads_open(struct raft_guard *guard)
{
    if (getrandom(&guard->number, sizeof guard->number, 0) != sizeof guard->number)
        g_error("cannot read random bytes");
    guard->number &= NUMBER_MASK >> 1;
}

/* ---- the leader */

static void send_tag(struct raft_guard *guard, raft_id id, const char *address, raft_index tag,
                     raft_index commit)
{
    raft_guard_send_own(guard,
                        &(struct raft_message){.type = RAFT_IO_APPEND_ENTRIES,
                                               .server_id = id,
                                               .server_address = address,
                                               .append_entries = {.term = guard->raft->current_term,
                                                                  .prev_log_index = tag,
                                                                  .leader_commit = commit}});
}

/* No read waits for round 0. */
void raft_guard_reads_ping(struct raft_guard *guard, raft_id id, const char *address)
{
    send_tag(guard, id, address, tag_of(TAG_ROUND, 0), guard->raft->commit_index);
}

/* The requester counts as confirmed, because its request carried its term. With three voters that
 * is already a majority. */
static bool has_majority(struct raft_guard *guard, uint64_t round, raft_id requester)
{
    const struct raft *raft = guard->raft;
    unsigned voters = 0, confirmed = 0;
    EACH_IN (const struct raft_server, server, raft->configuration.servers, raft->configuration.n) {
        if (server->role != RAFT_VOTER) continue;
        const struct peer *peer = raft_guard_find_peer(guard, server->id);
        voters++;
        confirmed += server->id == raft->id || server->id == requester ||
                     (peer != NULL && peer->echoed >= round);
    }
    return confirmed > voters / 2;
}

/* Until the next tick, rounds go only to the voters that formed the last majority. That halves the
 * messages, and none pile up for a dead server. */
static void send_round(struct raft_guard *guard)
{
    const struct raft *raft = guard->raft;
    EACH_IN (const struct raft_server, server, raft->configuration.servers, raft->configuration.n) {
        const struct peer *peer = raft_guard_find_peer(guard, server->id);
        bool spared = guard->sparing && (peer == NULL || !peer->prompt);
        if (server->role == RAFT_VOTER && server->id != raft->id && !spared)
            send_tag(guard, server->id, server->address, tag_of(TAG_ROUND, guard->number),
                     raft->commit_index);
    }
}

static void handle_echo(struct raft_guard *guard, struct peer *peer, uint64_t round)
{
    if (round > guard->number) return;
    peer->echoed = MAX(peer->echoed, round);
    if (guard->sparing || !has_majority(guard, guard->number, 0)) return;
    guard->sparing = true;
    for (unsigned i = 0; i < PEERS_MAX; i++)
        guard->peers[i].prompt = guard->peers[i].echoed == guard->number;
}

/* The leader must be ready. Until then its commit index may lack entries of earlier leaders. */
static struct read begin_round(struct raft_guard *guard, raft_id requester)
{
    g_assert(guard->ready);
    if (!has_majority(guard, ++guard->number, requester)) send_round(guard);
    return (struct read){.term = guard->raft->current_term,
                         .number = guard->number,
                         .index = guard->raft->commit_index};
}

/* A response waits until the requester has stored its index, so that a heartbeat lets it apply
 * that. */
void raft_guard_reads_respond(struct raft_guard *guard)
{
    const struct raft *raft = guard->raft;
    for (unsigned i = 0; guard->ready && i < raft->configuration.n; i++) {
        const struct raft_server *server = &raft->configuration.servers[i];
        struct peer *peer = raft_guard_find_peer(guard, server->id);
        if (peer == NULL || peer->read.term != raft->current_term) continue;
        /* The round begins only here, because a request may arrive before the leader is ready. */
        if (peer->read.number == 0) peer->read = begin_round(guard, peer->id);
        if (raft->leader_state.progress[i].match_index < peer->read.index) continue;
        if (!has_majority(guard, peer->read.number, peer->id)) continue;
        send_tag(guard, server->id, server->address, tag_of(TAG_RESPONSE, peer->request),
                 peer->read.index);
        peer->read.term = 0;
        if (peer->applied < peer->read.index) {
            peer->announced = 0; /* the last announcement may have been lost */
            raft_guard_announce_commit(guard);
        }
    }
}

static bool handle_result(struct raft_guard *guard, const struct raft_message *message)
{
    const struct raft_append_entries_result *result = &message->append_entries_result;
    enum tag_kind kind = result->rejected >> KIND_SHIFT;
    /* For a later term libraft steps down, and reads no further. */
    if (kind == TAG_NONE || result->term > guard->raft->current_term) return false;
    if (result->term < guard->raft->current_term) return true;
    struct peer *peer = raft_guard_record_peer(guard, message->server_id);
    if (kind == TAG_ROUND && guard->ready) {
        handle_echo(guard, peer, result->rejected & NUMBER_MASK);
    } else if (kind == TAG_REQUEST) {
        peer->request = result->rejected & NUMBER_MASK;
        peer->applied = result->last_log_index;
        peer->read = (struct read){.term = result->term};
    }
    raft_guard_reads_respond(guard);
    return true;
}

/* ---- a follower */

static bool can_request(const struct raft_guard *guard)
{
    const struct raft *raft = guard->raft;
    return raft->state == RAFT_FOLLOWER && raft->follower_state.current_leader.id != 0;
}

static struct read request_read_index(struct raft_guard *guard)
{
    const struct raft *raft = guard->raft;
    struct read read = {.term = raft->current_term, .number = ++guard->number, .index = UINT64_MAX};
    struct raft_message request = {
        .type = RAFT_IO_APPEND_ENTRIES_RESULT,
        .server_id = raft->follower_state.current_leader.id,
        .server_address = raft->follower_state.current_leader.address,
        .append_entries_result = {.term = read.term,
                                  .rejected = tag_of(TAG_REQUEST, read.number),
                                  .last_log_index = raft->last_applied}};
    raft_guard_send_own(guard, &request);
    return read;
}

static bool handle_append(struct raft_guard *guard, const struct raft_append_entries *append)
{
    enum tag_kind kind = append->prev_log_index >> KIND_SHIFT;
    if (append->prev_log_index == tag_of(TAG_RESPONSE, guard->read.number))
        guard->read.index = append->leader_commit;
    return kind == TAG_RESPONSE;
}

/* ---- both */

bool raft_guard_reads_receive(struct raft_guard *guard, const struct raft_message *message)
{
    if (message->type == RAFT_IO_APPEND_ENTRIES_RESULT) return handle_result(guard, message);
    if (message->type != RAFT_IO_APPEND_ENTRIES) return false;
    return handle_append(guard, &message->append_entries);
}

void raft_guard_reads_tick(struct raft_guard *guard)
{
    guard->sparing = false;
    if (raft_guard_read_outcome(guard) != READ_PENDING) return;
    if (guard->ready) {
        send_round(guard);
        return;
    }
    guard->read.ticks++;
    if (guard->read.ticks < TIMEOUT_TICKS << guard->read_doublings) return;
    guard->read.term = 0;
    guard->read_doublings = MIN(guard->read_doublings + 1, DOUBLINGS_MAX);
}

void raft_guard_begin_read(struct raft_guard *guard)
{
    if (guard->read.term != 0 && guard->read.ticks == 0)
        guard->read_doublings = 0; /* it was fast */
    guard->read = (struct read){0};
    if (guard->frozen || guard->closing) return;
    if (guard->ready) guard->read = begin_round(guard, 0);
    else if (can_request(guard)) guard->read = request_read_index(guard);
}

enum read_outcome raft_guard_read_outcome(struct raft_guard *guard)
{
    const struct read *read = &guard->read;
    if (guard->frozen || guard->closing || read->term != guard->raft->current_term)
        return READ_FAILED;
    if (!guard->ready && !can_request(guard)) return READ_FAILED;
    if (guard->ready && !has_majority(guard, read->number, 0)) return READ_PENDING;
    return guard->raft->last_applied >= read->index ? READ_CONFIRMED : READ_PENDING;
}
