/* raft_node_elections.c — starts an election as soon as the leader has exited or is silent, without
 * waiting for libraft's timer.
 *
 * Only timers are moved, and Raft's safety does not depend on timers. An election still begins with
 * a pre-vote (Ongaro, "Consensus", 9.6), so one follower's false alarm deposes nobody. */
#include "controlplane/consensus/raft_node_internal.h"

#define DRAIN_MS 2 /* to read the leader's last messages, which would make it look alive */
#define TURNS_PER_HEARTBEAT 3 /* voters campaign in turns, so that they do not split the vote */
#define SKIPPED_ROUNDS 2      /* of turns, by a server that campaigns last */
#define TICKS_PER_TIMEOUT 3
#define GREETINGS 2 /* the first write to a closed connection succeeds; only the second fails */

/* The turns go round the voters other than the lost leader, in the configuration's order. */
static bool has_turn(const struct raft_node *node)
{
    const struct raft_configuration *members = &node->raft.configuration;
    unsigned voters = 0, rank = UINT_MAX;
    EACH_IN (const struct raft_server, server, members->servers, members->n) {
        if (server->role != RAFT_VOTER || server->id == node->election.leader) continue;
        if (server->id == node->raft.id) rank = voters;
        voters++;
    }
    if (node->campaigns_last && node->election.turn < SKIPPED_ROUNDS * voters) return false;
    return voters > 0 && node->election.turn % voters == rank;
}

void raft_node_set_campaigns_last(struct raft_node *node, bool campaigns_last)
{
    node->campaigns_last = campaigns_last;
}

static bool has_no_leader(const struct raft_node *node)
{
    return !node->closing && node->raft.current_term == node->election.term &&
           raft_node_leader(node, NULL, 0) == 0;
}

/* A turn may fail because another voter's log is longer, or a connection has to be made first.
 * After one election timeout libraft's own timer takes over. */
static void on_turn(uv_timer_t *timer)
{
    struct raft_node *node = timer->data;
    unsigned turn_ms = MAX(node->raft.heartbeat_timeout / TURNS_PER_HEARTBEAT, 1);
    if (!has_no_leader(node) || node->election.turn * turn_ms >= node->election_timeout_ms) return;
    if (has_turn(node)) raft_guard_campaign(node->guard);
    node->election.turn++;
    uv_timer_start(timer, on_turn, turn_ms, 0);
}

static void on_drained(uv_timer_t *timer)
{
    struct raft_node *node = timer->data;
    if (node->closing || node->raft.current_term != node->election.term) return;
    raft_guard_forget_leader(node->guard);
    uv_timer_start(timer, on_turn, DRAIN_MS, 0); /* by then the others have forgotten it too */
}

static void give_up_leader(struct raft_node *node, raft_id leader, uint64_t in_ms)
{
    node->election = (struct election){.leader = leader, .term = node->raft.current_term};
    uv_timer_start(&node->election_timer, on_drained, in_ms, 0);
}

void raft_node_peer_hung_up(struct raft_node *node, uint64_t id)
{
    g_assert(id != 0);
    if (!node->started || id == node->raft.id) return;
    raft_guard_record_hangup(node->guard, id);
    struct raft_node_peer peer; /* libraft also keeps dialling removed servers */
    for (size_t i = 0; raft_node_peer(node, i, &peer); i++)
        if (peer.id == id) node->leader_timer.greetings = GREETINGS;
    if (id == raft_node_leader(node, NULL, 0)) give_up_leader(node, id, DRAIN_MS);
}

/* Followers talk to each other only in elections, and libraft dials only when it has a message, or
 * has failed to write one. So votes would wait for a handshake, or be lost after a restart. */
static void keep_connected(struct raft_node *node)
{
    struct leader_timer *leader_timer = &node->leader_timer;
    if (leader_timer->members != node->raft.configuration_index)
        leader_timer->greetings = GREETINGS;
    leader_timer->members = node->raft.configuration_index;
    if (leader_timer->greetings == 0) return;
    leader_timer->greetings--;
    raft_guard_greet_voters(node->guard);
}

/* In libraft each follower waits a random time of one to two timeouts, and refuses votes until
 * then. Taking turns needs no randomness, so here it waits exactly one. The full timeout is needed
 * only for a stalled leader. So the leader's machine is probed at half time, and if the probe
 * fails, the last quarter is skipped. Returns the latest time for the next tick. */
static uint64_t watch_leader(struct raft_node *node, raft_id leader, bool probe_failed)
{
    uint64_t now_ms = uv_now(node->loop), quarter_ms = node->election_timeout_ms / 4;
    uint64_t heard_ms = MAX(node->raft.election_timer_start, node->leader_timer.resumed_ms);
    uint64_t end_ms = heard_ms + (probe_failed ? 3 * quarter_ms : node->election_timeout_ms);
    if (now_ms >= end_ms) {
        give_up_leader(node, leader, 0);
        return UINT64_MAX;
    }
    if (now_ms >= heard_ms + 3 * quarter_ms) return end_ms;
    if (now_ms < heard_ms + 2 * quarter_ms) return heard_ms + 2 * quarter_ms;
    peer_stream_begin_probe(node->peers, leader);
    return now_ms + quarter_ms;
}

/* A stall of this process does not count as silence, since the leader may have stalled too. */
static void on_tick(uv_timer_t *timer)
{
    struct raft_node *node = timer->data;
    struct leader_timer *leader_timer = &node->leader_timer;
    uint64_t now_ms = uv_now(node->loop), leader = raft_node_leader(node, NULL, 0);
    bool probe_failed = peer_stream_end_probe(node->peers);
    if (now_ms > leader_timer->due_ms + node->raft.heartbeat_timeout)
        leader_timer->resumed_ms = now_ms;
    leader_timer->due_ms = now_ms + node->election_timeout_ms / TICKS_PER_TIMEOUT;
    if (leader != 0 && leader != node->raft.id) {
        uint64_t latest_ms = watch_leader(node, leader, probe_failed);
        leader_timer->due_ms = MIN(leader_timer->due_ms, latest_ms);
        keep_connected(node);
    }
    uv_timer_start(timer, on_tick, leader_timer->due_ms - now_ms, 0);
}

void raft_node_open_leader_timer(struct raft_node *node)
{
    uv_timer_init(node->loop, &node->leader_timer.timer);
    node->leader_timer.timer.data = node;
    on_tick(&node->leader_timer.timer);
}
