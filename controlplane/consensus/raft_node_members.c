/* raft_node_members.c — who belongs to the cluster, as libraft knows it, and how that changes. */
#include "controlplane/consensus/raft_node_internal.h"

static enum raft_node_member_role role_of(int role)
{
    switch (role) {
    case RAFT_VOTER: return RAFT_NODE_VOTER;
    case RAFT_STANDBY: return RAFT_NODE_STANDBY;
    default: return RAFT_NODE_SPARE;
    }
}

static int libraft_role(enum raft_node_member_role role)
{
    static const int roles[] = {[RAFT_NODE_SPARE] = RAFT_SPARE,
                                [RAFT_NODE_STANDBY] = RAFT_STANDBY,
                                [RAFT_NODE_VOTER] = RAFT_VOTER};
    return roles[role];
}

const char *raft_node_role_name(enum raft_node_member_role role)
{
    static const char *const names[] = {
        [RAFT_NODE_SPARE] = "spare", [RAFT_NODE_STANDBY] = "standby", [RAFT_NODE_VOTER] = "voter"};
    return names[role];
}

static uint64_t entries_behind(const struct raft_node *node, size_t i)
{
    const struct raft *raft = &node->raft;
    if (raft->state != RAFT_LEADER || raft->configuration.servers[i].id == raft->id) return 0;
    raft_index last = raft_last_index((struct raft *)raft);
    raft_index match = raft->leader_state.progress[i].match_index;
    return last > match ? last - match : 0;
}

bool raft_node_peer(const struct raft_node *node, size_t i, struct raft_node_peer *peer)
{
    /* libraft frees its configuration when it has been closed, and the loop still turns after that.
     */
    if (node->closing || i >= node->raft.configuration.n) return false;
    const struct raft_server *server = &node->raft.configuration.servers[i];
    uint64_t heard_ms = raft_guard_peer_heard_ms(node->guard, server->id);
    peer->id = server->id;
    g_strlcpy(peer->address, server->address, sizeof peer->address);
    peer->role = role_of(server->role);
    peer->reachable = server->id == node->raft.id ||
                      (heard_ms != 0 && uv_now(node->loop) - heard_ms <= node->election_timeout_ms);
    peer->behind = entries_behind(node, i);
    return true;
}

uint64_t raft_node_id(const struct raft_node *node)
{
    return node->raft.id;
}

/* ---- changes */

bool raft_node_can_change(const struct raft_node *node)
{
    const struct raft *raft = &node->raft;
    return raft_node_is_ready(node) && !node->closing && !node->transferring &&
           node->change == NULL && raft->state == RAFT_LEADER && raft->transfer == NULL &&
           raft->configuration_uncommitted_index == 0 && raft->leader_state.change == NULL &&
           raft->leader_state.promotee_id == 0;
}

/* From inside libraft. */
static void change_called(struct raft_change *request, int status)
{
    struct change *change = request->data;
    change->called = true;
    change->status = status;
    change->node->changed = true;
}

void raft_node_finish_change(struct raft_node *node)
{
    struct change *change = node->change;
    if (change == NULL || !change->called) return;
    node->change = NULL;
    change->done(change->data, change->status == 0 ? NULL : raft_strerror(change->status));
    g_free(change);
}

static struct change *change_begin(struct raft_node *node, raft_node_change_done done, void *data)
{
    if (!raft_node_can_change(node)) return NULL;
    struct change *change = node->change = g_new0(struct change, 1);
    change->request.data = change;
    change->node = node;
    change->done = done;
    change->data = data;
    return change;
}

static bool change_begun(struct raft_node *node, int status)
{
    if (status == 0) return true;
    g_warning("the members of the cluster cannot be changed: %s", raft_strerror(status));
    g_clear_pointer(&node->change, g_free);
    return false;
}

bool raft_node_add(struct raft_node *node, uint64_t id, const char *address,
                   raft_node_change_done done, void *data)
{
    struct change *change = change_begin(node, done, data);
    if (change == NULL) return false;
    return change_begun(node, raft_add(&node->raft, &change->request, id, address, change_called));
}

bool raft_node_assign(struct raft_node *node, uint64_t id, enum raft_node_member_role role,
                      raft_node_change_done done, void *data)
{
    struct change *change = change_begin(node, done, data);
    if (change == NULL) return false;
    return change_begun(
        node, raft_assign(&node->raft, &change->request, id, libraft_role(role), change_called));
}

bool raft_node_remove(struct raft_node *node, uint64_t id, raft_node_change_done done, void *data)
{
    if (id == node->raft.id) return false;
    struct change *change = change_begin(node, done, data);
    if (change == NULL) return false;
    return change_begun(node, raft_remove(&node->raft, &change->request, id, change_called));
}

/* ---- leadership */

static void node_transferred(struct raft_transfer *transfer)
{
    struct raft_node *node = transfer->data;
    node->transferring = false;
    node->changed = true;
}

void raft_node_transfer_to(struct raft_node *node, uint64_t id)
{
    if (node->transferring || node->closing || !raft_node_is_ready(node)) return;
    node->transfer.data = node;
    node->transferring = raft_transfer(&node->raft, &node->transfer, id, node_transferred) == 0;
}

void raft_node_transfer(struct raft_node *node)
{
    raft_node_transfer_to(node, 0);
}
