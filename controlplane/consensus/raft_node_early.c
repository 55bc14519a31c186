/* raft_node_early.c — two things that libraft would do at a later tick: an election when the
 * leader's process has ended, and telling the followers what is committed.
 *
 * Only timers are moved, and Raft's safety does not depend on timers. An election still begins with
 * a pre-vote (Ongaro, "Consensus", 9.6), so one follower's false alarm deposes nobody. */
#include "controlplane/consensus/raft_node_internal.h"

#define DRAIN_MS 2 /* to read the leader's last messages, which would make it look alive */
#define TURN_MS 10 /* voters campaign in turns, so that they do not split the vote */
#define IDLE_MS 2  /* a batch that follows within this time carries the commit index for free */

/* ---- elections */

/* The turns go round the voters other than the lost leader, in the configuration's order. */
static bool has_turn(const struct raft_node *node)
{
    const struct raft_configuration *members = &node->raft.configuration;
    unsigned voters = 0, rank = UINT_MAX;
    for (unsigned i = 0; i < members->n; i++) {
        const struct raft_server *server = &members->servers[i];
        if (server->role != RAFT_VOTER || server->id == node->vacancy.leader) continue;
        if (server->id == node->raft.id) rank = voters;
        voters++;
    }
    return voters > 0 && node->vacancy.turn % voters == rank;
}

static bool is_vacant(const struct raft_node *node)
{
    return !node->closing && node->raft.current_term == node->vacancy.term &&
           raft_node_leader(node, NULL, 0) == 0;
}

/* A turn may fail because the other's log is longer, or a connection has to be made first. After
 * one election timeout libraft's own timer takes over. */
static void on_turn(uv_timer_t *timer)
{
    struct raft_node *node = timer->data;
    if (!is_vacant(node) || node->vacancy.turn * TURN_MS >= node->election_timeout_ms) return;
    if (has_turn(node)) raft_guard_campaign(node->guard);
    node->vacancy.turn++;
    uv_timer_start(timer, on_turn, TURN_MS, 0);
}

static void on_drained(uv_timer_t *timer)
{
    struct raft_node *node = timer->data;
    if (node->closing || node->raft.current_term != node->vacancy.term) return;
    raft_guard_forget_leader(node->guard);
    uv_timer_start(timer, on_turn, DRAIN_MS, 0); /* by then the others have forgotten it too */
}

void raft_node_peer_hung_up(struct raft_node *node, uint64_t id)
{
    g_assert(id != 0);
    if (!node->started || id == node->raft.id || id != raft_node_leader(node, NULL, 0)) return;
    node->vacancy = (struct vacancy){.leader = id, .term = node->raft.current_term};
    uv_timer_start(&node->vacancy_timer, on_drained, DRAIN_MS, 0);
}

/* ---- the commit index */

static void on_idle(uv_timer_t *timer)
{
    struct raft_node *node = timer->data;
    if (!node->closing && node->batch == NULL) raft_guard_heartbeat(node->guard);
}

void raft_node_announce_commit(struct raft_node *node)
{
    uv_timer_start(&node->idle_timer, on_idle, IDLE_MS, 0);
}

void raft_node_hasten_commit(struct raft_node *node)
{
    if (!node->closing) uv_timer_start(&node->idle_timer, on_idle, 0, 0);
}
