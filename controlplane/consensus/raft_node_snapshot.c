/* raft_node_snapshot.c — when a snapshot is taken, how much of the log is kept behind it, and how
 * old the newest is. libraft counts only entries, but memory use and start time depend on bytes. */
#include "controlplane/consensus/raft_node_internal.h"

#include "controlplane/consensus/raft_directory.h"

#define RETRY_MS 1000 /* after a failed snapshot; libraft would retry at every entry */

uint64_t raft_node_now_ms(void)
{
    return uv_hrtime() / 1000000 + 1;
}

uint64_t raft_node_log_entries(const struct raft_node *node)
{
    const struct raft_log *log = &node->raft.log;
    if (node->closing) return 0; /* libraft frees its log when it has been closed */
    return log->front <= log->back ? log->back - log->front : log->size - log->front + log->back;
}

/* How many entries to keep before the snapshot, for servers that are slightly behind. */
static unsigned node_trailing(const struct raft_node *node)
{
    const struct raft_node_snapshots *snapshots = &node->snapshots;
    raft_index first = node->raft.log.offset + 1;
    raft_index index = node->raft.last_applied;
    uint64_t bytes = 0;
    unsigned count = 0;
    for (; count < snapshots->trailing && index >= first; count++, index--) {
        bytes += raft_guard_log_entry(&node->raft.log, index)->buf.len;
        if (bytes > snapshots->bytes_max) break;
    }
    /* 0 would be taken for the installation of a leader's snapshot, which empties the log. */
    return MAX(count, 1);
}

/* libraft checks its threshold after each run of applied entries. A snapshot writes the whole
 * state, however little has changed. So the next one is due when the log has grown by the size of
 * the last: that bounds write amplification by two. bytes_max bounds the log's memory. */
static void node_set_threshold(struct raft_node *node)
{
    const struct raft_node_snapshots *snapshots = &node->snapshots;
    uint64_t since = snapshots->applied - snapshots->counted_from;
    unsigned threshold = snapshots->threshold;
    if (since >= snapshots->bytes_max) threshold = 1;
    else if (since < MIN(fsm_snapshot_size(node->fsm), snapshots->bytes_max / 2))
        threshold = UINT_MAX;
    raft_set_snapshot_threshold(&node->raft, threshold);
}

void raft_node_count_applied(struct raft_node *node, uint64_t bytes)
{
    node->snapshots.applied += bytes;
    node_set_threshold(node);
}

bool raft_node_snapshot_allowed(struct raft_node *node)
{
    struct raft_node_snapshots *snapshots = &node->snapshots;
    bool waits = snapshots->failed_ms != 0 && raft_node_now_ms() < snapshots->failed_ms + RETRY_MS;
    if (node->failure != NULL || waits) return false;
    snapshots->taken_at = snapshots->applied;
    /* This must not change until the snapshot is written; libraft takes no other meanwhile. */
    raft_set_snapshot_trailing(&node->raft, node_trailing(node));
    return true;
}

/* How long libraft waits before it resends a snapshot. Its default is 30 s, during which a server
 * whose connection broke receives no log either. A connection without progress is closed after
 * PEER_STUCK_MS, so after that time plus the transfer and the restore, the snapshot has arrived or
 * is lost. The file is compressed to about a fifth. On a link slower than assumed here (13 Mbit/s)
 * it is sent twice, but installed only once. */
static unsigned node_install_timeout_ms(uint64_t file_bytes)
{
    uint64_t travel_ms = file_bytes / 1024 * 3;
    return PEER_STUCK_MS + 1000 + (unsigned)MIN(travel_ms, 600 * 1000);
}

void raft_node_set_install_timeout(struct raft_node *node)
{
    uint64_t bytes = raft_directory_snapshot_bytes(node->data_dir);
    raft_set_install_snapshot_timeout(&node->raft, node_install_timeout_ms(bytes));
}

void raft_node_snapshot_put(void *data, int status)
{
    struct raft_node *node = data;
    struct raft_node_snapshots *snapshots = &node->snapshots;
    bool own = node->raft.snapshot.pending.term != 0;
    if (node->closing) return;
    if (status != 0) {
        snapshots->failed_ms = raft_node_now_ms();
        /* libraft does not expose the detail; `io.errmsg` describes an earlier error. */
        g_warning("cannot write a snapshot to '%s', will retry: %s", node->data_dir,
                  raft_strerror(status));
        return;
    }
    snapshots->failed_ms = 0;
    snapshots->newest_ms = raft_node_now_ms();
    snapshots->counted_from = own ? snapshots->taken_at : snapshots->applied;
    node_set_threshold(node);
    raft_node_set_install_timeout(node);
}

uint64_t raft_node_snapshot_age_ms(const struct raft_node *node)
{
    uint64_t newest_ms = node->snapshots.newest_ms;
    return newest_ms == 0 ? UINT64_MAX : raft_node_now_ms() - newest_ms;
}

/* ---- a state that the leader's snapshot has replaced is freed off the loop: it may be large */

struct replaced {
    uv_work_t work;
    struct state *state;
};

static void replaced_free(uv_work_t *work)
{
    struct replaced *replaced = work->data;
    state_free(g_steal_pointer(&replaced->state));
}

static void replaced_freed(uv_work_t *work, int status)
{
    struct replaced *replaced = work->data;
    (void)status;
    state_free(replaced->state); /* when it was cancelled */
    g_free(replaced);
}

void raft_node_free_replaced(void *data, struct state *old)
{
    const struct raft_node *node = data;
    struct replaced *replaced = g_new0(struct replaced, 1);
    replaced->work.data = replaced;
    replaced->state = old;
    if (uv_queue_work(node->loop, &replaced->work, replaced_free, replaced_freed) != 0)
        replaced_freed(&replaced->work, UV_ECANCELED);
}
