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
 * the last: that bounds write amplification by two. bytes_max bounds the log's memory, unless
 * the state is so large that the log hardly adds to it. */
static void node_set_threshold(struct raft_node *node)
{
    const struct raft_node_snapshots *snapshots = &node->snapshots;
    uint64_t since = snapshots->applied - snapshots->counted_from;
    unsigned threshold = snapshots->threshold;
    uint64_t state_bytes = fsm_snapshot_size(node->fsm);
    uint64_t log_bytes_max = MAX(snapshots->bytes_max, state_bytes / 2);
    if (since >= log_bytes_max) threshold = 1;
    else if (since < MIN(state_bytes, log_bytes_max / 2)) threshold = UINT_MAX;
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

/* ---- large parts of the state are freed off the loop */

struct disposal {
    uv_work_t work;
    void *garbage;
    GDestroyNotify destroy;
};

static void disposal_run(uv_work_t *work)
{
    struct disposal *disposal = work->data;
    disposal->destroy(g_steal_pointer(&disposal->garbage));
}

static void disposal_done(uv_work_t *work, int status)
{
    struct disposal *disposal = work->data;
    (void)status;
    if (disposal->garbage != NULL) disposal_run(work); /* it was cancelled */
    g_free(disposal);
}

void raft_node_dispose(void *data, void *garbage, GDestroyNotify destroy)
{
    const struct raft_node *node = data;
    struct disposal *disposal = g_new0(struct disposal, 1);
    disposal->work.data = disposal;
    disposal->garbage = garbage;
    disposal->destroy = destroy;
    if (uv_queue_work(node->loop, &disposal->work, disposal_run, disposal_done) != 0)
        disposal_done(&disposal->work, UV_ECANCELED);
}
