/* raft_node.c — a running node: one batch at a time, changes of the members, and a failed disk.
 * raft_guard.c works around libraft's bugs; raft_node_open.c opens and closes. */
#include "controlplane/consensus/raft_node_internal.h"

#include "controlplane/consensus/raft_directory.h"

#include "lib/base/each.h"
#include <string.h>

#define DISK_PROBE_MS 1000
#define SHORT_STALL_MS 3000 /* as long as an agent may stall before its node is silent */

/* ---- callbacks from inside libraft */

static void node_changed(void *data)
{
    struct raft_node *node = data;
    node->changed = true;
}

static void node_frozen(void *data, const char *why)
{
    struct raft_node *node = data;
    node->failure = g_strdup(why);
    node->changed = true;
}

static void node_lock(void *data)
{
    struct raft_node *node = data;
    loop_watch_begin(node->watch, LOOP_WAITING);
    if (node->hooks.lock) node->hooks.lock(node->hooks.data);
    loop_watch_begin(node->watch, LOOP_APPLYING);
}

static void node_unlock(void *data)
{
    struct raft_node *node = data;
    if (node->hooks.unlock) node->hooks.unlock(node->hooks.data);
    loop_watch_begin(node->watch, LOOP_OTHER);
}

/* The batch's entries are recognised by their Raft index: during this leadership no other entry can
 * have it. libraft counts an entry as applied only after this call. */
static void node_applied(void *data, const struct entry_header *header, struct apply_result *result)
{
    struct raft_node *node = data;
    struct batch *batch = node->batch;
    raft_index index = raft_last_applied(&node->raft) + 1;
    if (node->hooks.applied) node->hooks.applied(node->hooks.data, header, result);
    raft_node_count_applied(node, ENTRY_HEADER_SIZE + header->size);
    if (batch != NULL && !batch->lost && index >= batch->first &&
        index < batch->first + batch->count) {
        batch->applied++;
        batch->done = batch->applied == batch->count;
    }
}

static void node_restored(void *data)
{
    struct raft_node *node = data;
    if (node->hooks.restored) node->hooks.restored(node->hooks.data);
}

static bool node_snapshot_allowed(void *data)
{
    struct raft_node *node = data;
    if (!raft_node_snapshot_allowed(node)) return false;
    loop_watch_begin(node->watch, LOOP_SNAPSHOT);
    return true;
}

static void node_snapshot_taken(void *data)
{
    struct raft_node *node = data;
    loop_watch_begin(node->watch, LOOP_OTHER);
}

/* Without the note, a crash at the very end of the installation makes the directory look damaged.
 * That is no reason not to install. */
static void node_installing(void *data, uint64_t term, uint64_t index)
{
    const struct raft_node *node = data;
    g_autoptr(GError) error = NULL;
    if (!raft_directory_record_install(node->data_dir, term, index, &error))
        g_warning("cannot record the installation of a snapshot: %s", error->message);
}

/* The loop's cached time does not advance during a turn. */
static uint64_t node_turn_ms(void *data)
{
    const struct raft_node *node = data;
    uint64_t now_ms = uv_hrtime() / 1000000;
    return now_ms - MIN(uv_now(node->loop), now_ms);
}

static void node_update_time(void *data)
{
    const struct raft_node *node = data;
    uv_update_time(node->loop);
}

struct fsm_hooks raft_node_fsm_hooks(struct raft_node *node)
{
    return (struct fsm_hooks){.data = node,
                              .lock = node_lock,
                              .unlock = node_unlock,
                              .applied = node_applied,
                              .restored = node_restored,
                              .dispose = raft_node_dispose,
                              .snapshot_allowed = node_snapshot_allowed,
                              .snapshot_taken = node_snapshot_taken};
}

struct raft_guard_hooks raft_node_guard_hooks(struct raft_node *node)
{
    return (struct raft_guard_hooks){.data = node,
                                     .changed = node_changed,
                                     .frozen = node_frozen,
                                     .installing = node_installing,
                                     .snapshot_put = raft_node_snapshot_put,
                                     .turn_ms = node_turn_ms,
                                     .update_time = node_update_time};
}

/* ---- notifying the followers of what is committed, before the next heartbeat would */

#define IDLE_MS 2 /* a batch that follows within this time carries the commit index for free */

/* Repeated in each turn while a follower that has a slower disk is still writing. */
static void notify_followers(struct raft_node *node)
{
    if (node->closing || node->batch != NULL) return;
    node->awaits_follower = raft_guard_announce_commit(node->guard);
}

static void on_idle(uv_timer_t *timer)
{
    notify_followers(timer->data);
}

static void announce_commit(struct raft_node *node, uint64_t in_ms)
{
    if (node->closing) return;
    uv_update_time(node->idle_timer.loop); /* applying the batch may have taken longer than that */
    uv_timer_start(&node->idle_timer, on_idle, in_ms, 0);
    node->awaits_follower = false;
}

void raft_node_hasten_commit(struct raft_node *node)
{
    announce_commit(node, 0);
}

/* ---- the batch in flight */

static void batch_called(struct batch *batch)
{
    batch->called = true;
    if (batch->node == NULL) g_free(batch);
}

/* libraft reports success when the batch's first entry is applied, not the whole batch. */
static void batch_apply_done(struct raft_apply *request, int status, void *result)
{
    struct batch *batch = request->data;
    (void)result;
    if (status != 0) batch->lost = true;
    batch_called(batch);
}

static void batch_barrier_done(struct raft_barrier *request, int status)
{
    struct batch *batch = request->data;
    if (status != 0) batch->lost = true;
    else batch->done = true;
    batch_called(batch);
}

static struct batch *batch_new(struct raft_node *node, size_t count)
{
    struct batch *batch = g_new0(struct batch, 1);
    batch->apply.data = batch;
    batch->barrier.data = batch;
    batch->node = node;
    batch->term = node->raft.current_term;
    batch->first = raft_last_index(&node->raft) + 1;
    batch->count = count;
    return batch;
}

static bool node_can_propose(const struct raft_node *node)
{
    return raft_node_is_ready(node) && !node->closing && node->batch == NULL;
}

bool raft_node_propose(struct raft_node *node, uint8_t **entries, const size_t *sizes, size_t count)
{
    bool proposed = false;
    if (count > 0 && node_can_propose(node)) {
        g_autofree struct raft_buffer *buffers = g_new(struct raft_buffer, count);
        for (size_t i = 0; i < count; i++) {
            buffers[i].base = entries[i];
            buffers[i].len = sizes[i];
        }
        node->batch = batch_new(node, count);
        proposed = raft_guard_apply(node->guard, &node->batch->apply, buffers, (unsigned)count,
                                    batch_apply_done) == 0;
        if (!proposed) g_clear_pointer(&node->batch, g_free);
    }
    for (size_t i = 0; !proposed && i < count; i++)
        raft_node_entry_free(entries[i]);
    return proposed;
}

bool raft_node_barrier(struct raft_node *node)
{
    if (!node_can_propose(node)) return false;
    node->batch = batch_new(node, 0);
    if (raft_barrier(&node->raft, &node->batch->barrier, batch_barrier_done) == 0) return true;
    g_clear_pointer(&node->batch, g_free);
    return false;
}

bool raft_node_batch_in_flight(const struct raft_node *node)
{
    return node->batch != NULL;
}

uint8_t *raft_node_entry_new(size_t size)
{
    size_t padded = (size + 7) & ~(size_t)7;
    uint8_t *entry = raft_malloc(padded);
    if (entry == NULL) g_error("cannot allocate %zu bytes for a log entry", padded);
    memset(entry, 0, padded);
    return entry;
}

void raft_node_entry_free(uint8_t *entry)
{
    raft_free(entry);
}

/* Runs outside libraft, so that the hook may propose the next batch. */
static void node_finish_batch(struct raft_node *node)
{
    struct batch *batch = node->batch;
    if (batch == NULL) return;
    bool leads = raft_node_is_ready(node) && node->raft.current_term == batch->term;
    bool lost = !batch->done && (batch->lost || !leads);
    if (!batch->done && !lost) return;
    if (!lost && batch->count > 0) announce_commit(node, IDLE_MS);
    node->batch = NULL;
    batch->node = NULL;
    if (batch->called) g_free(batch);
    if (node->hooks.batch_over) node->hooks.batch_over(node->hooks.data, lost);
}

/* ---- reads */

void raft_node_begin_read(struct raft_node *node)
{
    raft_guard_begin_read(node->guard);
}

enum read_outcome raft_node_read_outcome(struct raft_node *node)
{
    return raft_guard_read_outcome(node->guard);
}

/* ---- probing the disk while the node is frozen */

static void probe_work(uv_work_t *work)
{
    struct raft_node *node = work->data;
    node->disk_works = raft_directory_try_disk(node->data_dir, SEGMENT_BYTES);
}

static void probe_done(uv_work_t *work, int status)
{
    struct raft_node *node = work->data;
    node->trying = false;
    if (node->closing) {
        raft_node_maybe_closed(node);
    } else if (status == 0 && node->disk_works && !node->recovery_reported) {
        node->recovery_reported = true;
        g_warning("the disk is writable again; exiting so that the server can be restarted");
        uv_timer_stop(&node->probe_timer);
        if (node->hooks.recovered) node->hooks.recovered(node->hooks.data);
    }
}

static void probe_due(uv_timer_t *timer)
{
    struct raft_node *node = timer->data;
    if (node->trying) return;
    node->trying = uv_queue_work(node->loop, &node->probe, probe_work, probe_done) == 0;
}

/* ---- the members */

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
    /* libraft frees its configuration on closing, and the loop still runs after that. */
    if (node->closing || i >= node->raft.configuration.n) return false;
    const struct raft_server *server = &node->raft.configuration.servers[i];
    uint64_t heard_ms = raft_guard_peer_heard_ms(node->guard, server->id);
    uint64_t silent_ms = heard_ms != 0 ? uv_now(node->loop) - heard_ms : UINT64_MAX;
    peer->id = server->id;
    g_strlcpy(peer->address, server->address, sizeof peer->address);
    peer->role = role_of(server->role);
    peer->reachable = server->id == node->raft.id || silent_ms <= node->election_timeout_ms;
    peer->is_down = !peer->reachable && (silent_ms > SHORT_STALL_MS ||
                                         raft_guard_peer_has_hung_up(node->guard, server->id));
    peer->behind = entries_behind(node, i);
    return true;
}

uint64_t raft_node_id(const struct raft_node *node)
{
    return node->raft.id;
}

/* ---- changes of the members */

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

static void node_finish_change(struct raft_node *node)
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
    g_warning("cannot change the cluster membership: %s", raft_strerror(status));
    g_clear_pointer(&node->change, g_free);
    return false;
}

/* libraft refuses an address that is in its configuration, even if that member has since moved. The
 * member's present address may be taken in the same way, so it gets a placeholder. */
static void forget_address(struct raft_node *node, const char *address)
{
    EACH_IN (struct raft_server, member, node->raft.configuration.servers,
             node->raft.configuration.n) {
        if (strcmp(member->address, address) != 0) continue;
        const Brood__ServerRecord *record = state_find_server(raft_node_state(node), member->id);
        if (record == NULL || g_strcmp0(record->raft, address) == 0) continue;
        g_autofree char *placeholder = g_strdup_printf("moved-%llu", member->id);
        raft_node_set_member_address(member, placeholder);
    }
}

bool raft_node_add(struct raft_node *node, uint64_t id, const char *address,
                   raft_node_change_done done, void *data)
{
    struct change *change = change_begin(node, done, data);
    if (change == NULL) return false;
    forget_address(node, address);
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

/* The reachable voter that lacks the fewest entries, or 0. libraft's own choice may be dead. */
static uint64_t best_successor(const struct raft_node *node)
{
    struct raft_node_peer peer, best = {.id = 0, .behind = UINT64_MAX};
    for (size_t i = 0; raft_node_peer(node, i, &peer); i++) {
        if (peer.id == node->raft.id || peer.role != RAFT_NODE_VOTER || !peer.reachable) continue;
        if (peer.behind < best.behind) best = peer;
    }
    return best.id;
}

void raft_node_transfer_to(struct raft_node *node, uint64_t id)
{
    if (node->transferring || node->closing || !raft_node_is_ready(node)) return;
    if (id == 0) id = best_successor(node);
    node->transfer.data = node;
    node->transferring = raft_transfer(&node->raft, &node->transfer, id, node_transferred) == 0;
}

/* ---- once or twice in each turn of the loop */

void raft_node_call_hooks(struct raft_node *node)
{
    if (node->closing) return;
    node_finish_batch(node);
    node_finish_change(node);
    if (node->awaits_follower) notify_followers(node);
    if (node->changed) {
        node->changed = false;
        if (node->hooks.changed) node->hooks.changed(node->hooks.data);
    }
    if (node->failure != NULL && !node->failure_reported) {
        node->failure_reported = true;
        g_warning("this server has stopped participating in Raft: %s", node->failure);
        uv_timer_start(&node->probe_timer, probe_due, DISK_PROBE_MS, DISK_PROBE_MS);
        if (node->hooks.failed) node->hooks.failed(node->hooks.data, node->failure);
    }
}

/* ---- queries */

struct state *raft_node_state(const struct raft_node *node)
{
    return fsm_state(node->fsm);
}

enum raft_node_role raft_node_role(const struct raft_node *node)
{
    if (raft_guard_is_frozen(node->guard)) return RAFT_NODE_FAILED;
    switch (node->raft.state) {
    case RAFT_LEADER: return RAFT_NODE_LEADER;
    case RAFT_CANDIDATE: return RAFT_NODE_CANDIDATE;
    default: return RAFT_NODE_FOLLOWER;
    }
}

bool raft_node_is_ready(const struct raft_node *node)
{
    return raft_guard_is_ready(node->guard);
}

bool raft_node_is_catching_up(const struct raft_node *node)
{
    return raft_guard_is_catching_up(node->guard);
}

void raft_node_record_flush(struct raft_node *node, unsigned took_ms)
{
    raft_guard_record_flush(node->guard, took_ms);
}

unsigned raft_node_flush_ms(const struct raft_node *node)
{
    return raft_guard_flush_ms(node->guard);
}

uint64_t raft_node_term(const struct raft_node *node)
{
    return node->raft.current_term;
}

uint64_t raft_node_last_raft_index(const struct raft_node *node)
{
    return node->closing ? 0 : raft_last_index((struct raft *)&node->raft);
}

uint64_t raft_node_commit_raft_index(const struct raft_node *node)
{
    return node->raft.commit_index;
}

uint64_t raft_node_leader(const struct raft_node *node, char *address, size_t size_max)
{
    raft_id id = 0;
    const char *found = NULL;
    if (!node->closing && !raft_guard_is_frozen(node->guard))
        raft_leader((struct raft *)&node->raft, &id, &found);
    if (address != NULL && size_max > 0) g_strlcpy(address, found != NULL ? found : "", size_max);
    return id;
}

uint64_t raft_node_last_contact_ms(const struct raft_node *node)
{
    uint64_t heard_ms = raft_guard_leader_heard_ms(node->guard);
    if (raft_node_role(node) == RAFT_NODE_LEADER) return 0;
    return heard_ms == 0 ? UINT64_MAX : uv_now(node->loop) - heard_ms;
}

struct peer_stream *raft_node_peers(const struct raft_node *node)
{
    return node->closing ? NULL : node->peers;
}

uint64_t raft_node_interventions(const struct raft_node *node, enum raft_guard_hazard hazard)
{
    return raft_guard_interventions(node->guard, hazard);
}
