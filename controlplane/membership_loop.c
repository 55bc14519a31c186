#include "controlplane/membership_loop.h"
#include "controlplane/decide/membership.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"

#define PEERS_MAX 16
#define RETRY_TICKS 10 /* before a step that had no effect is repeated */

struct membership_loop {
    struct status_board *status;
    struct peer_reports *reports;
    void (*propose)(void *data, Brood__Command *command);
    void *data;
    unsigned pause;              /* ticks to skip */
    struct membership_step step; /* under way */
    uint64_t removal_raft_index; /* the last entry when a removal became due; 0: none is due */
    uint64_t yielded_ms, yielded_term; /* of the last MEMBERSHIP_YIELD */
};

/* What a decision is made from; the view points into it. */
struct members {
    struct membership_server servers[PEERS_MAX];
    struct membership_peer peers[PEERS_MAX];
    struct membership_view view;
};

static enum membership_role role_of(enum raft_node_member_role role)
{
    switch (role) {
    case RAFT_NODE_VOTER: return MEMBERSHIP_VOTER;
    case RAFT_NODE_STANDBY: return MEMBERSHIP_STANDBY;
    default: return MEMBERSHIP_SPARE;
    }
}

static void read_members(const struct raft_node *node, struct members *members)
{
    const struct state *state = raft_node_state(node);
    struct raft_node_peer peer;
    size_t servers = 0, peers = 0;
    static_assert(LIMIT_SERVERS <= PEERS_MAX);
    for (; servers < PEERS_MAX && servers < state_server_count(state); servers++) {
        const Brood__ServerRecord *server = state_server(state, servers);
        members->servers[servers] = (struct membership_server){.id = server->id,
                                                               .awaited = server->awaited,
                                                               .leaving = server->leaving,
                                                               .replaces = server->replaces,
                                                               .machine = server->machine};
    }
    for (; peers < PEERS_MAX && raft_node_peer(node, peers, &peer); peers++) {
        members->peers[peers] = (struct membership_peer){.id = peer.id,
                                                         .role = role_of(peer.role),
                                                         .reachable = peer.reachable,
                                                         .behind = peer.behind};
    }
    members->view = (struct membership_view){.self = raft_node_id(node),
                                             .servers = members->servers,
                                             .server_count = servers,
                                             .peers = members->peers,
                                             .peer_count = peers};
}

static void read_health(const struct membership_loop *loop, const struct raft_node *node,
                        struct members *members)
{
    struct membership_view *view = &members->view;
    struct server_status status;
    server_status_get(loop->status, &status);
    view->health = status.health;
    view->now_ms = clock_boot_ms();
    view->health_changed_ms = status.health_changed_ms;
    /* The board may not show this election yet. */
    bool is_posted = status.leads && status.term == raft_node_term(node);
    view->elected_ms = is_posted ? status.elected_ms : view->now_ms;
    view->yielded_ms = loop->yielded_ms;
    view->yield_failed = loop->yielded_term == raft_node_term(node);
    EACH_IN (struct membership_peer, peer, members->peers, view->peer_count) {
        struct peer_report *report = peer_reports_get(loop->reports, peer->id, view->now_ms);
        peer->health = server_health_reported(raft_node_state(node), peer->id,
                                              report != NULL ? report->problems : NULL);
        peer->polled_ms = report != NULL ? report->sent_ms : 0;
        g_clear_pointer(&report, peer_report_unref);
    }
}

uint64_t membership_loop_successor(const struct membership_loop *loop, const struct raft_node *node)
{
    struct members members;
    read_members(node, &members);
    read_health(loop, node, &members);
    return membership_successor(&members.view);
}

bool membership_loop_admit(struct raft_node *node, uint64_t id, uint64_t replaces, bool removing,
                           struct fault *fault)
{
    struct members members;
    read_members(node, &members);
    if (removing) return membership_may_remove(&members.view, id, fault);
    return membership_may_replace(&members.view, id, replaces, fault);
}

uint64_t membership_loop_awaited_voter(const struct raft_node *node, uint64_t id,
                                       uint64_t raft_index)
{
    struct members members;
    uint64_t last = raft_node_last_raft_index(node);
    read_members(node, &members);
    return membership_awaited_voter(&members.view, id, last - MIN(raft_index, last));
}

static const char *step_name(enum membership_action action)
{
    static const char *const names[] = {
        [MEMBERSHIP_NOTHING] = "",
        [MEMBERSHIP_ADD] = "adding it to the cluster as a spare (a member without a vote)",
        [MEMBERSHIP_CATCH_UP] = "catching up on the log as a standby (no vote yet)",
        [MEMBERSHIP_PROMOTE] = "promoting it to voter",
        [MEMBERSHIP_HAND_OVER] =
            "transferring leadership to this member, because the current leader is being removed",
        [MEMBERSHIP_YIELD] =
            "transferring leadership to this member, because the current leader is unhealthy",
        [MEMBERSHIP_REMOVE] = "removing it from the Raft configuration",
        [MEMBERSHIP_FORGET] = "removal complete",
    };
    return names[action];
}

static void change_done(void *data, const char *why_not)
{
    struct membership_loop *loop = data;
    if (why_not == NULL) return;
    g_warning("server %" G_GUINT64_FORMAT ": the step '%s' failed, will retry: %s", loop->step.id,
              step_name(loop->step.action), why_not);
    loop->pause = RETRY_TICKS;
}

static void forget(struct membership_loop *loop, uint64_t id)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_REMOVE_SERVER;
    command->remove_server = message_new(&brood__remove_server__descriptor);
    command->remove_server->id = id;
    command->remove_server->has_gone = command->remove_server->gone = true;
    loop->pause = RETRY_TICKS;
    loop->propose(loop->data, command);
}

static bool begin_step(struct membership_loop *loop, struct raft_node *node)
{
    uint64_t id = loop->step.id;
    const Brood__ServerRecord *server;
    switch (loop->step.action) {
    case MEMBERSHIP_ADD:
        server = state_find_server(raft_node_state(node), id);
        return raft_node_add(node, id, server->raft, change_done, loop);
    case MEMBERSHIP_CATCH_UP:
        return raft_node_assign(node, id, RAFT_NODE_STANDBY, change_done, loop);
    case MEMBERSHIP_PROMOTE: return raft_node_assign(node, id, RAFT_NODE_VOTER, change_done, loop);
    case MEMBERSHIP_REMOVE: return raft_node_remove(node, id, change_done, loop);
    case MEMBERSHIP_HAND_OVER: raft_node_transfer_to(node, id); return true;
    case MEMBERSHIP_YIELD:
        loop->yielded_ms = clock_boot_ms();
        loop->yielded_term = raft_node_term(node);
        raft_node_transfer_to(node, id);
        return true;
    case MEMBERSHIP_FORGET: forget(loop, id); return true;
    case MEMBERSHIP_NOTHING: break;
    }
    return false;
}

/* The request was checked too, but the removal may have waited since for a server to return. */
static bool awaits_voter(struct membership_loop *loop, const struct raft_node *node,
                         struct membership_step next)
{
    if (next.action == MEMBERSHIP_REMOVE || next.action == MEMBERSHIP_HAND_OVER) {
        uint64_t id = next.action == MEMBERSHIP_REMOVE ? next.id : raft_node_id(node);
        if (loop->removal_raft_index == 0)
            loop->removal_raft_index = raft_node_last_raft_index(node);
        if (membership_loop_awaited_voter(node, id, loop->removal_raft_index) != 0) return true;
    }
    loop->removal_raft_index = 0;
    return false;
}

void membership_loop_tick(struct membership_loop *loop, struct raft_node *node)
{
    struct members members;
    if (loop->pause > 0) {
        loop->pause--;
        return;
    }
    if (!raft_node_can_change(node)) return;
    read_members(node, &members);
    read_health(loop, node, &members);
    struct membership_step next = membership_next(&members.view);
    if (awaits_voter(loop, node, next) || next.action == MEMBERSHIP_NOTHING) return;
    loop->step = next;
    if (begin_step(loop, node))
        g_message("server %" G_GUINT64_FORMAT ": %s", next.id, step_name(next.action));
    else loop->pause = RETRY_TICKS;
}

struct membership_loop *membership_loop_new(struct status_board *status,
                                            struct peer_reports *reports,
                                            void (*propose)(void *data, Brood__Command *command),
                                            void *data)
{
    struct membership_loop *loop = g_new0(struct membership_loop, 1);
    loop->status = status;
    loop->reports = reports;
    loop->propose = propose;
    loop->data = data;
    return loop;
}

void membership_loop_free(struct membership_loop *loop)
{
    g_free(loop);
}
