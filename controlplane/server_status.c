#include "controlplane/server_status.h"

#include "controlplane/consensus/raft_node.h"
#include "controlplane/peers/peer_stream.h"
#include "lib/base/clock.h"
#include <pthread.h>

struct status_board {
    _Atomic uint64_t http_heartbeats_ms[HTTP_THREADS_MAX];
    pthread_mutex_t mutex;
    struct server_status status;
    uint64_t contact_at_ms, held_until_ms; /* of clock_boot_ms; 0: never */
    struct refused_object refused;
    struct server_peer peers[16];
    size_t peer_count;
};

void server_status_get(struct status_board *board, struct server_status *status)
{
    pthread_mutex_lock(&board->mutex);
    *status = board->status;
    uint64_t contact_at_ms = board->contact_at_ms, held_until_ms = board->held_until_ms;
    pthread_mutex_unlock(&board->mutex);
    uint64_t now_ms = clock_boot_ms();
    status->moves_held_ms = held_until_ms > now_ms ? held_until_ms - now_ms : 0;
    if (status->leads) status->last_contact_ms = 0;
    else if (contact_at_ms == 0) status->last_contact_ms = UINT64_MAX;
    else status->last_contact_ms = now_ms > contact_at_ms ? now_ms - contact_at_ms : 0;
}

size_t server_status_peers(struct status_board *board, struct server_peer *peers, size_t size_max)
{
    pthread_mutex_lock(&board->mutex);
    size_t count = MIN(board->peer_count, size_max);
    memcpy(peers, board->peers, count * sizeof *peers);
    pthread_mutex_unlock(&board->mutex);
    return count;
}

bool server_status_reaches(struct status_board *board, uint64_t id)
{
    bool reachable = false;
    pthread_mutex_lock(&board->mutex);
    for (size_t i = 0; i < board->peer_count; i++)
        if (board->peers[i].id == id) reachable = board->peers[i].reachable;
    pthread_mutex_unlock(&board->mutex);
    return reachable;
}

void server_status_describe_disk(const struct disk_state *disk, char *text, size_t text_size)
{
    g_snprintf(text, text_size,
               "low disk space on this server: %.1f MiB free, %.1f MiB reserved for failover and "
               "agent reports; until space is freed, it refuses writes whenever it has to lead",
               (double)disk->free_bytes / 1048576.0, (double)disk->reserve_bytes / 1048576.0);
}

bool server_status_lacks_space(const struct server_status *status)
{
    const struct disk_state *disk = &status->disk;
    bool refuses_save = disk->refused.bytes > 0 && disk->refused.purpose == FOR_SAVE;
    return (disk->is_full_for_files || refuses_save) && !status->backups.is_giving_way;
}

/* ---- posting */

struct status_board *status_board_new(uint64_t server_id)
{
    struct status_board *board = g_new0(struct status_board, 1);
    pthread_mutex_init(&board->mutex, NULL);
    board->status = (struct server_status){.id = server_id, .snapshot_age_ms = UINT64_MAX};
    return board;
}

void status_board_free(struct status_board *board)
{
    pthread_mutex_destroy(&board->mutex);
    g_free(board);
}

bool server_status_is_current(const struct server_status *status)
{
    bool follows = status->leader_id != 0 && status->leader_id != status->id;
    return status->leads || (follows && !status->catching_up);
}

static void read_raft(const struct raft_node *node, struct server_status *status)
{
    const struct state *state = raft_node_state(node);
    bool has_led = status->leads && status->term == raft_node_term(node);
    /* The first leader writes the cluster's id and settings before it serves anybody. */
    status->leads =
        !status->failed && raft_node_is_ready(node) && state_settings(state).cluster_id[0] != '\0';
    if (status->leads && !has_led) status->elected_ms = clock_boot_ms();
    enum server_health health =
        server_health_of(state, status->id, status->disk.level != DISK_ENOUGH,
                         status->disk.condition != MACHINE(NONE) || status->is_bucket_failing);
    if (health != status->health) status->health_changed_ms = clock_boot_ms();
    status->health = health;
    status->catching_up = raft_node_is_catching_up(node);
    status->leader_id = raft_node_leader(node, status->leader_raft, sizeof status->leader_raft);
    const Brood__ServerRecord *leader = state_find_server(state, status->leader_id);
    g_strlcpy(status->leader_http, leader != NULL ? leader->http : "", sizeof status->leader_http);
    status->flush_ms = raft_node_flush_ms(node);
    status->term = raft_node_term(node);
    status->commit_raft_index = raft_node_commit_raft_index(node);
    status->log_entries = raft_node_log_entries(node);
    status->snapshot_age_ms = raft_node_snapshot_age_ms(node);
    for (int i = 0; i < RAFT_GUARD_HAZARD_COUNT; i++)
        status->interventions[i] = raft_node_interventions(node, (enum raft_guard_hazard)i);
    struct tls_watch *credentials = peer_stream_credentials(raft_node_peers(node));
    tls_watch_get_error(credentials, status->credentials_error, sizeof status->credentials_error);
}

/* `peers` holds the previous result. */
static size_t read_peers(const struct raft_node *node, struct server_peer *peers, size_t size_max)
{
    size_t i = 0;
    for (struct raft_node_peer peer; i < size_max && raft_node_peer(node, i, &peer); i++) {
        const char *refusal = peer_stream_refusal(raft_node_peers(node), peer.id);
        uint64_t last = raft_node_last_raft_index(node), now_ms = clock_boot_ms();
        if (peers[i].id != peer.id || !raft_node_is_ready(node))
            peers[i].log = (struct log_progress){.missed = last, .advanced_ms = now_ms};
        else log_progress_update(&peers[i].log, !peer.is_down, last - peer.behind, last, now_ms);
        peers[i].id = peer.id;
        peers[i].reachable = peer.reachable;
        peers[i].is_down = peer.is_down;
        /* Raft's configuration does not follow a server that moves. */
        const Brood__ServerRecord *record = state_find_server(raft_node_state(node), peer.id);
        g_strlcpy(peers[i].raft, record != NULL ? record->raft : peer.address,
                  sizeof peers[i].raft);
        g_strlcpy(peers[i].role, raft_node_role_name(peer.role), sizeof peers[i].role);
        g_strlcpy(peers[i].refusal, refusal != NULL ? refusal : "", sizeof peers[i].refusal);
    }
    return i;
}

void server_status_publish(struct status_board *board, const struct raft_node *node,
                           const struct loop_watch *watch)
{
    uint64_t since_ms = raft_node_last_contact_ms(node);
    pthread_mutex_lock(&board->mutex);
    read_raft(node, &board->status);
    board->peer_count = read_peers(node, board->peers, G_N_ELEMENTS(board->peers));
    board->contact_at_ms = since_ms != UINT64_MAX ? clock_boot_ms() - since_ms : 0;
    if (watch != NULL) {
        board->status.longest_turn_us = loop_watch_longest_us(watch);
        board->status.longest_turn_processor_us = loop_watch_longest_processor_us(watch);
    }
    pthread_mutex_unlock(&board->mutex);
}

void server_status_fail(struct status_board *board, const char *why)
{
    pthread_mutex_lock(&board->mutex);
    board->status.failed = true;
    board->status.leads = false;
    g_strlcpy(board->status.failure, why, sizeof board->status.failure);
    pthread_mutex_unlock(&board->mutex);
}

void server_status_set_disk(struct status_board *board, const struct disk_state *disk)
{
    pthread_mutex_lock(&board->mutex);
    board->status.disk = *disk;
    if (disk_would_refuse_again(board->refused, disk->reserve_bytes, disk->free_bytes,
                                clock_boot_ms())) {
        board->status.disk.refused = board->refused;
        if (disk->condition == MACHINE(NONE) && disk->level == DISK_ENOUGH)
            board->status.disk.condition = MACHINE(LOW_SPACE);
    } else if (board->refused.bytes > 0) {
        board->refused.stage = REFUSAL_SEEMS_OVER;
    }
    pthread_mutex_unlock(&board->mutex);
}

void server_status_set_refused(struct status_board *board, enum object_purpose purpose,
                               uint64_t bytes)
{
    if (purpose == FOR_MERGE) return;
    pthread_mutex_lock(&board->mutex);
    const struct refused_object next = {purpose, bytes, clock_boot_ms(), REFUSAL_FIRST};
    board->refused = disk_refusal_after(board->refused, next);
    pthread_mutex_unlock(&board->mutex);
}

void server_status_set_bucket_failing(struct status_board *board, bool is_failing)
{
    pthread_mutex_lock(&board->mutex);
    board->status.is_bucket_failing = is_failing;
    pthread_mutex_unlock(&board->mutex);
}

void server_status_set_backups(struct status_board *board, const struct backup_status *backups)
{
    pthread_mutex_lock(&board->mutex);
    board->status.backups = *backups;
    pthread_mutex_unlock(&board->mutex);
}

void server_status_set_moves_held(struct status_board *board, uint64_t until_ms)
{
    pthread_mutex_lock(&board->mutex);
    board->held_until_ms = until_ms;
    pthread_mutex_unlock(&board->mutex);
}

void server_status_set_http_heartbeat(struct status_board *board, unsigned thread, uint64_t now_ms)
{
    g_assert(thread < HTTP_THREADS_MAX);
    board->http_heartbeats_ms[thread] = now_ms;
}

uint64_t server_status_http_stall_ms(struct status_board *board)
{
    uint64_t now_ms = clock_boot_ms();
    uint64_t earliest_ms = now_ms;
    for (unsigned thread = 0; thread < HTTP_THREADS_MAX; thread++) {
        uint64_t at_ms = board->http_heartbeats_ms[thread];
        if (at_ms != 0) earliest_ms = MIN(earliest_ms, at_ms);
    }
    return now_ms - earliest_ms;
}
