/* raft_node_open.c — how a node is opened and closed. */
#include "controlplane/consensus/raft_node_internal.h"

#include "controlplane/consensus/aio_destroy.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/consensus/raft_files.h"
#include "controlplane/consensus/raft_recovery.h"
#include "lib/base/error.h"
#include "lib/base/handles.h"
#include "lib/base/log/log.h"

#include <raft/uv.h>
#include <string.h>
#include <unistd.h>

/* Before a peer is dialled again. The first commit after a start may wait this long. */
#define CONNECT_RETRY_MS 100
#define CLOSE_LIMIT_MS 2000
#define SNAPSHOT_BYTES (16 * 1024 * 1024)

/* ---- opening */

static bool fail_raft(GError **error, int status, const char *what, const char *detail)
{
    return error_set(error, ERROR_FAILED, "%s: %s%s%s", what, raft_strerror(status),
                     detail[0] != '\0' ? ": " : "", detail);
}

bool raft_node_check_move(const char *data_dir, bool has_certificate, GError **error)
{
    g_autofree char *files = g_build_filename(data_dir, "raft", NULL);
    struct raft_directory_mark mark;
    struct raft_files found;
    if (!raft_directory_read_mark(data_dir, &mark, error)) return false;
    if (!raft_files_read(files, &found, error)) return false;
    const struct raft_files_member *only = found.members->len == 1 ? found.members->pdata[0] : NULL;
    const char *refusal = NULL;
    if (found.damage != NULL) {
        refusal = "its log is damaged; start it at its previous addresses for details";
    } else if (!has_certificate && (only == NULL || only->id != mark.id)) {
        refusal = "the cluster has other servers, and no TLS. Start it at its previous addresses, "
                  "or add a new "
                  "server and then remove this one. If the other servers are permanently lost, run "
                  "'brood server recover'";
    } else if (mark.copied) {
        refusal =
            "its data directory is a copy, which may be out of date. Make sure that the original "
            "never runs again, and then run 'brood server recover' with the new addresses";
    }
    raft_files_clear(&found);
    if (refusal == NULL) return true;
    return error_set(error, ERROR_INVALID,
                     "server %" G_GUINT64_FORMAT " cannot change its address: %s", mark.id,
                     refusal);
}

static bool node_check_mark(const struct raft_node_options *options,
                            const struct raft_directory_mark *mark, GError **error)
{
    if (mark->phase != RAFT_DIRECTORY_INITIALISED) return true;
    if (mark->recovering && !options->alone)
        return error_set(error, ERROR_FAILED,
                         "the recovery of '%s' was interrupted; run 'brood server recover "
                         "--data-dir %s --yes' again",
                         options->data_dir, options->data_dir);
    if (mark->id != options->id)
        return error_set(error, ERROR_FAILED,
                         "the data directory '%s' belongs to server %" G_GUINT64_FORMAT
                         ", not to server %" G_GUINT64_FORMAT,
                         options->data_dir, mark->id, options->id);
    if (strcmp(mark->address, options->address) == 0) return true;
    return raft_node_check_move(options->data_dir, options->peers.addresses != NULL, error);
}

static bool fail_damaged(GError **error, const char *data_dir, const char *what)
{
    return error_set(error, ERROR_DAMAGED, "the files in '%s/raft' are damaged: %s", data_dir,
                     what);
}

/* libraft loads some damaged files silently, and crashes on others. */
static bool node_check_files(const struct raft_node *node, const struct raft_directory_mark *mark,
                             GError **error)
{
    struct raft_files found;
    if (!raft_files_read(node->files, &found, error)) return false;
    bool lost = mark->has_term && !found.has_term;
    bool whole = found.damage == NULL && !lost;
    if (!whole) {
        fail_damaged(error, node->data_dir,
                     found.damage != NULL ? found.damage : "the term and the vote are missing");
    }
    raft_files_clear(&found);
    return whole;
}

/* The errors of raft_start that are permanent. raft_start is the first to read a snapshot's
 * content. */
static bool is_load_damage(int status, const char *detail)
{
    return status == RAFT_CORRUPT || status == RAFT_MALFORMED ||
           (status == RAFT_IOERR &&
            (strstr(detail, "LZ4") != NULL || strstr(detail, "short read") != NULL));
}

/* Empties a directory in which no server has ever run. Any files there are left from an interrupted
 * first start. */
static bool node_begin_directory(struct raft_node *node, const struct raft_node_options *options,
                                 struct raft_directory_mark *mark, GError **error)
{
    if (!raft_directory_read_mark(node->data_dir, mark, error)) return false;
    if (!node_check_mark(options, mark, error)) return false;
    node->files = raft_directory_files(node->data_dir, error);
    if (node->files == NULL) return false;
    bool is_current = !mark->copied && strcmp(mark->address, options->address) == 0;
    g_strlcpy(mark->address, options->address, sizeof mark->address);
    if (mark->phase == RAFT_DIRECTORY_INITIALISED)
        return node_check_files(node, mark, error) &&
               (is_current || raft_directory_write_mark(node->data_dir, mark, error));
    mark->phase = RAFT_DIRECTORY_BEGUN;
    mark->id = options->id;
    mark->era_id = options->peers.era_id;
    if (!raft_directory_write_mark(node->data_dir, mark, error)) return false;
    return raft_directory_empty_files(node->data_dir, error);
}

static bool node_bootstrap(struct raft_node *node, const struct raft_node_options *options,
                           GError **error)
{
    struct raft_configuration members;
    int status = 0;
    if (options->bootstrap == NULL) {
        /* A joining server stores a term before it runs, so that its loss can be detected. */
        status = node->io.set_term(&node->io, 1);
        if (status == 0) return true;
        return fail_raft(error, status, "cannot write the initial term", node->io.errmsg);
    }
    raft_configuration_init(&members);
    for (size_t i = 0; i < options->bootstrap_count && status == 0; i++) {
        status = raft_configuration_add(&members, options->bootstrap[i].id,
                                        options->bootstrap[i].raft, RAFT_VOTER);
    }
    if (status == 0) status = raft_bootstrap(&node->raft, &members);
    raft_configuration_close(&members);
    if (status == 0) return true;
    return fail_raft(error, status, "cannot write the initial membership", node->io.errmsg);
}

static bool node_initialise(struct raft_node *node, const struct raft_node_options *options,
                            struct raft_directory_mark *mark, GError **error)
{
    if (mark->phase == RAFT_DIRECTORY_INITIALISED) return true;
    if (!node_bootstrap(node, options, error)) return false;
    mark->phase = RAFT_DIRECTORY_INITIALISED;
    mark->has_term = true;
    return raft_directory_write_mark(node->data_dir, mark, error);
}

static void node_set(struct raft_node *node, const struct raft_node_options *options)
{
    raft_set_election_timeout(&node->raft, options->election_timeout_ms);
    raft_set_heartbeat_timeout(&node->raft, options->heartbeat_ms);
    raft_set_snapshot_threshold(&node->raft, options->snapshot_threshold);
    /* 0 would be taken for the installation of a leader's snapshot, which empties the log. */
    raft_set_snapshot_trailing(&node->raft, MAX(options->snapshot_trailing, 1));
    node->snapshots.threshold = options->snapshot_threshold;
    node->snapshots.trailing = MAX(options->snapshot_trailing, 1);
    node->snapshots.bytes_max =
        options->snapshot_bytes > 0 ? options->snapshot_bytes : SNAPSHOT_BYTES;
    raft_node_set_install_timeout(node);
    raft_set_max_catch_up_round_duration(&node->raft, 10 * 1000);
    /* A server that was stopped for a while does not depose a healthy leader, and the first
     * election succeeds. */
    raft_set_pre_vote(&node->raft, true);
}

static struct raft_server *node_find_member(const struct raft_node *node, uint64_t id)
{
    const struct raft_configuration *members = &node->raft.configuration;
    /* libraft frees its configuration when it has been closed. */
    for (unsigned i = 0; i < members->n && node->started && !node->closing; i++)
        if (members->servers[i].id == id) return &members->servers[i];
    return NULL;
}

/* A joining server replays the configurations from before its own addition. Their addresses are
 * not binding, because the leader may have moved since. */
static const char *node_address_of(void *data, uint64_t id)
{
    const struct raft_node *node = data;
    const struct raft_server *member = node_find_member(node, id);
    return member != NULL && node_find_member(node, node->raft.id) != NULL ? member->address : NULL;
}

void raft_node_set_member_address(struct raft_server *member, const char *address)
{
    size_t size = strlen(address) + 1;
    raft_free(member->address);
    member->address = raft_malloc(size);
    if (member->address == NULL) g_error("cannot allocate %zu bytes for an address", size);
    memcpy(member->address, address, size);
}

/* After a sole server has moved, the log still has its previous address. Servers that join it
 * without TLS need the new one. */
static void node_update_own_address(struct raft_node *node)
{
    struct raft_server *self = node_find_member(node, node->raft.id);
    if (self != NULL && node->raft.configuration.n == 1)
        raft_node_set_member_address(self, node->address);
}

/* libraft sends requests to a member's configured address and responses to its announced one, and
 * drops the connection whenever the address differs from the last. So it is given none, and the
 * transport chooses. */
static int node_send_by_id(struct raft_io *io, struct raft_io_send *request,
                           const struct raft_message *message, raft_io_send_cb sent)
{
    const struct raft_node *node =
        (struct raft_node *)((char *)io - offsetof(struct raft_node, io));
    struct raft_message by_id = *message;
    by_id.server_address = "";
    return node->send(io, request, &by_id, sent);
}

static void node_hung_up(void *data, uint64_t id)
{
    raft_node_peer_hung_up(data, id);
}

static bool node_open_transport(struct raft_node *node, const struct raft_node_options *options,
                                struct raft_uv_transport **transport, GError **error)
{
    struct peer_hooks hooks = {
        .data = node, .address_of = node_address_of, .hung_up = node_hung_up};
    if (options->alone) {
        node->alone = raft_alone_transport();
        *transport = &node->alone;
        return true;
    }
    node->peers = peer_stream_open(node->loop, node->address, &options->peers, &hooks, error);
    if (node->peers == NULL) return false;
    *transport = peer_stream_transport(node->peers); /* none in the simulation */
    return true;
}

static bool node_open_io(struct raft_node *node, const struct raft_node_options *options,
                         GError **error)
{
    struct raft_uv_transport *transport;
    if (!node_open_transport(node, options, &transport, error)) return false;
    aio_destroy_begin();
    int status = raft_uv_init(&node->io, node->loop, node->files, transport);
    if (status != 0) {
        peer_stream_free(node->peers);
        return fail_raft(error, status, "cannot open the directory", node->io.errmsg);
    }
    /* As the library's own header allows: its async_work runs in libuv's threads. Snapshots are
     * serialised there. */
    node->io.version = 2;
    if (options->peers.addresses != NULL) {
        node->send = node->io.send;
        node->io.send = node_send_by_id;
    }
    raft_uv_set_segment_size(&node->io, SEGMENT_BYTES);
    raft_uv_set_connect_retry_delay(&node->io, CONNECT_RETRY_MS);
    /* Auto-recovery would discard a damaged log tail, and with it acknowledged entries. */
    raft_uv_set_auto_recovery(&node->io, false);
    return true;
}

static void node_close_io(struct raft_node *node)
{
    raft_uv_close(&node->io);
    peer_stream_free(node->peers);
}

static struct raft_node *node_of(struct raft *raft)
{
    return (struct raft_node *)((char *)raft - offsetof(struct raft_node, raft));
}

static void node_noted_closed(struct raft *raft)
{
    node_of(raft)->raft_closed = true;
}

/* libraft calls this only if $LIBRAFT_TRACE is set. */
static void log_raft_trace(struct raft_tracer *tracer, const char *file, int line, const char *text)
{
    (void)tracer;
    g_autofree char *message = g_strdup_printf("libraft: %s:%d: %s", file, line, text);
    log_write(LOG_LEVEL_DEBUG, message, strlen(message));
}

/* Initialises and starts libraft; on an error it has been closed again. */
static bool node_start(struct raft_node *node, const struct raft_node_options *options,
                       struct raft_directory_mark *mark, GError **error)
{
    struct raft_guard_hooks hooks = raft_node_guard_hooks(node);
    int status = raft_init(&node->raft, &node->io, fsm_raft(node->fsm), options->id, node->address);
    if (status != 0) return fail_raft(error, status, "cannot open the log", node->io.errmsg);
    node->raft.tracer->emit = log_raft_trace; /* its raft_io shares this tracer */
    node->guard = raft_guard_new(&node->raft, &node->io, &hooks);
    node_set(node, options);
    bool started = node_initialise(node, options, mark, error);
    if (started) {
        status = raft_start(&node->raft);
        if (status != 0) {
            const char *detail = raft_errmsg(&node->raft);
            if (detail[0] == '\0' && node->peers != NULL) detail = peer_stream_error(node->peers);
            if (status == FSM_TOO_NEW) detail = FSM_TOO_NEW_TEXT;
            if (is_load_damage(status, detail))
                started = fail_damaged(error, node->data_dir,
                                       detail[0] != '\0' ? detail : raft_strerror(status));
            else
                started =
                    fail_raft(error, status, "cannot load the log or listen for peers", detail);
        }
    }
    node->started = started;
    if (started) {
        node_update_own_address(node);
        raft_guard_check(node->guard);
        return true;
    }
    raft_close(&node->raft, node_noted_closed);
    while (!node->raft_closed)
        uv_run(node->loop, UV_RUN_ONCE);
    g_clear_pointer(&node->guard, raft_guard_free);
    return false;
}

static void node_prepared(uv_prepare_t *prepare)
{
    raft_node_call_hooks(prepare->data);
}

static void node_checked(uv_check_t *check)
{
    raft_node_call_hooks(check->data);
}

static void node_open_handles(struct raft_node *node)
{
    uv_prepare_init(node->loop, &node->prepare);
    uv_check_init(node->loop, &node->check);
    uv_timer_init(node->loop, &node->probe_timer);
    uv_timer_init(node->loop, &node->watchdog);
    uv_timer_init(node->loop, &node->election_timer);
    uv_timer_init(node->loop, &node->idle_timer);
    node->election_timer.data = node->idle_timer.data = node;
    node->prepare.data = node->check.data = node->probe.data = node;
    node->probe_timer.data = node->watchdog.data = node;
    uv_prepare_start(&node->prepare, node_prepared);
    uv_check_start(&node->check, node_checked);
    raft_node_open_leader_timer(node);
}

static void node_free_parts(struct raft_node *node)
{
    raft_guard_free(node->guard);
    fsm_free(node->fsm);
    if (node->lock >= 0) close(node->lock);
    g_free(node->change);
    g_free(node->failure);
    g_free(node->files);
    g_free(node->address);
    g_free(node->data_dir);
    g_free(node);
}

struct raft_node *raft_node_open(const struct raft_node_options *options,
                                 const struct raft_node_hooks *hooks, GError **error)
{
    g_assert(options->id != 0 && options->heartbeat_ms > 0);
    struct raft_node *node = g_new0(struct raft_node, 1);
    struct raft_directory_mark mark;
    struct fsm_hooks fsm_hooks = raft_node_fsm_hooks(node);
    node->hooks = *hooks;
    node->loop = options->loop;
    node->data_dir = g_strdup(options->data_dir);
    node->address = g_strdup(options->address);
    node->election_timeout_ms = options->election_timeout_ms;
    node->watch = options->watch;
    node->lock = -1;
    if (!options->locked) node->lock = raft_directory_lock(node->data_dir, error);
    if (node->lock < 0 && !options->locked) goto free_node;
    if (!node_begin_directory(node, options, &mark, error)) goto free_node;
    uint64_t age_ms = raft_directory_snapshot_age_ms(node->data_dir);
    if (age_ms != UINT64_MAX) node->snapshots.newest_ms = raft_node_now_ms() - age_ms;
    if (!node_open_io(node, options, error)) goto free_node;
    node->fsm = fsm_new(&fsm_hooks);
    if (!node_start(node, options, &mark, error)) goto close_io;
    node_open_handles(node);
    return node;
close_io:
    node_close_io(node);
free_node:
    g_prefix_error(error, "cannot start Raft in '%s' at %s: ", options->data_dir, options->address);
    node_free_parts(node);
    return NULL;
}

/* ---- closing */

/* Completes the close once libraft, the handles and the disk test have all finished. */
void raft_node_maybe_closed(struct raft_node *node)
{
    if (!node->raft_closed || node->trying) return;
    if (node->batch != NULL) {
        bool lost = !node->batch->done;
        g_clear_pointer(&node->batch, g_free);
        if (node->hooks.batch_over) node->hooks.batch_over(node->hooks.data, lost);
    }
    node->closed(node->closed_data);
}

static void node_handles_closed(void *data)
{
    struct raft_node *node = data;
    node->raft_closed = true;
    raft_node_maybe_closed(node);
}

static void node_raft_closed(struct raft *raft)
{
    struct raft_node *node = node_of(raft);
    HANDLES_CLOSE(node_handles_closed, node, &node->prepare, &node->check, &node->probe_timer,
                  &node->leader_timer.timer, &node->watchdog, &node->election_timer,
                  &node->idle_timer);
}

/* Exiting is safe: every acknowledged entry is already on the disks of a quorum. */
static void node_close_overdue(uv_timer_t *timer)
{
    const struct raft_node *node = timer->data;
    g_warning("Raft shutdown timed out after %d ms; exiting anyway", CLOSE_LIMIT_MS);
    log_flush();
    _exit(node->overdue_code);
}

void raft_node_set_overdue_code(struct raft_node *node, int exit_code)
{
    node->overdue_code = exit_code;
}

void raft_node_close(struct raft_node *node, void (*closed)(void *data), void *data)
{
    g_assert(!node->closing);
    node->closing = true;
    node->closed = closed;
    node->closed_data = data;
    uv_timer_start(&node->watchdog, node_close_overdue, CLOSE_LIMIT_MS, 0);
    raft_close(&node->raft, node_raft_closed);
}

void raft_node_free(struct raft_node *node)
{
    if (node == NULL) return;
    g_assert(node->closing);
    node_close_io(node);
    node_free_parts(node);
}
