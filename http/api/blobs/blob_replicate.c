/* blob_replicate.c — the leader's part of a push: it has every server copy the file from the one
 * that received it, and only then enters the blob into the state. */
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "http/handling/blob_transfer.h"
#include "http/handling/request_write.h"
#include "lib/client/call.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/blobs.h"

#define POLL_MS 500
/* A copy is abandoned after this many consecutive polls in which Raft cannot reach its server. */
#define SILENT_POLLS 10

struct peer {
    struct request *request;
    uint64_t id;
    struct client_call *call; /* NULL: it has responded, or was abandoned */
    unsigned silent_polls;
};

struct replication {
    struct transfer transfer;
    struct blob_copy copy;
    struct peer peers[2 * LIMIT_SERVERS]; /* including servers that are being replaced */
    size_t peer_count;
    bool has_body; /* so "not found" would wrongly ask the client for the body */
    bool majority; /* a majority of the servers is enough */
    size_t copies, failures;
    struct fault failure; /* the first */
};

/* ------------------------------------------------------------------ on each server */

static void fetch_blob(void *data)
{
    struct replication *replication = data;
    replication->copy.sum = replication->transfer.sum;
    blob_store_fetch(replication->transfer.store, &replication->copy, &replication->transfer.fault);
}

/* NULL after responding with a problem. */
static struct replication *replication_begin(struct request *request)
{
    struct fault fault;
    struct replication *replication =
        transfer_begin(request, BLOB_COPY, request->arguments[0], sizeof *replication, &fault);
    if (replication == NULL) response_fault(request, &fault);
    return replication;
}

void blobs_copy(struct request *request)
{
    struct replication *replication = replication_begin(request);
    if (replication == NULL) return;
    if (!request_check_empty(request)) return;
    if (!request_number(request, "size_bytes", 0, LIMIT_ARTIFACT_BYTES, &replication->copy.size))
        return;
    if (!request_number(request, "from", 0, INT64_MAX, &replication->copy.from)) return;
    if (!request_number(request, "asked_index", 0, LIMIT_INDEX, &replication->copy.asked_index))
        return;
    transfer_try(request, fetch_blob, response_no_content);
}

/* ------------------------------------------------------------------ on the leader */

static void on_entered(struct request *request, struct apply_result *result)
{
    if (request->dry_run)
        response_action(request, MHD_HTTP_OK, result->created ? "create" : "none");
    else blobs_respond(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK);
}

static void enter(struct request *request)
{
    struct replication *replication = request->data;
    Brood__PutBlob put = BROOD__PUT_BLOB__INIT;
    put.sha256 = replication->transfer.sum;
    put.size_bytes = replication->copy.size;
    put.asked_index = replication->copy.asked_index;
    request_write(request, COMMAND(PUT_BLOB, .put_blob = &put), on_entered);
}

static void cancel_calls(struct request *request)
{
    struct replication *replication = request->data;
    for (size_t i = 0; i < replication->peer_count; i++)
        g_clear_pointer(&replication->peers[i].call, client_cancel);
}

/* Records one server's outcome, and ends the round once that decides it. */
static void count_outcome(struct request *request, const struct fault *fault)
{
    struct replication *replication = request->data;
    size_t servers = replication->peer_count + 1;
    size_t needed = replication->majority ? servers / 2 + 1 : servers;
    if (fault->code == FAULT_NONE) replication->copies += 1;
    else if (replication->failures++ == 0) replication->failure = *fault;
    if (replication->copies < needed && replication->failures <= servers - needed) return;
    request_stop_waiting(request);
    if (replication->has_body && replication->failure.code == FAULT_NOT_FOUND)
        replication->failure.code = FAULT_UNAVAILABLE;
    if (replication->copies == needed) enter(request);
    else response_fault(request, &replication->failure);
}

static void on_own_copy(struct request *request, struct operation *operation)
{
    (void)operation;
    count_outcome(request, &((struct transfer *)request->data)->fault);
}

static void on_peer_copy(struct call_response *response, void *data)
{
    struct peer *peer = data;
    struct fault fault = {.code = FAULT_NONE};
    if (g_steal_pointer(&peer->call) == NULL) return; /* the round is over */
    if (response->outcome != CLIENT_RESPONDED) {
        fault_set(&fault, FAULT_UNAVAILABLE, "",
                  "server %" G_GUINT64_FORMAT
                  " does not respond, so the blob was not copied to it; use 'brood artifact push "
                  "--majority' or ?majority to require only a majority of the servers",
                  peer->id);
    } else if (response->status != MHD_HTTP_NO_CONTENT) {
        enum fault_code code = FAULT_UNAVAILABLE;
        if (response->status == MHD_HTTP_NOT_FOUND) code = FAULT_NOT_FOUND;
        else if (response->status == MHD_HTTP_CONFLICT) code = FAULT_LIMIT;
        fault_set(&fault, code, "", "cannot copy the blob to server %" G_GUINT64_FORMAT ": %s",
                  peer->id, response->error != NULL ? response->error : "invalid response");
    }
    count_outcome(peer->request, &fault);
}

/* A copy can take minutes, so a timeout cannot detect a frozen server. Raft's heartbeats can. */
static void watch_peers(struct request *request)
{
    struct replication *replication = request->data;
    request_pause(request, POLL_MS, watch_peers);
    EACH_IN (struct peer, peer, replication->peers, replication->peer_count) {
        peer->silent_polls = server_status_reaches(request->thread->plane->status, peer->id)
                                 ? 0
                                 : peer->silent_polls + 1;
        if (peer->call != NULL && peer->silent_polls > SILENT_POLLS) client_cancel(peer->call);
    }
}

static void request_peer_copy(struct request *request, const Brood__ServerRecord *server)
{
    struct replication *replication = request->data;
    const struct blob_copy *copy = &replication->copy;
    g_autofree char *path =
        g_strdup_printf("/v1/blobs/%s/copy?size_bytes=%" G_GUINT64_FORMAT "&from=%" G_GUINT64_FORMAT
                        "&asked_index=%" G_GUINT64_FORMAT,
                        replication->transfer.sum, copy->size, copy->from, copy->asked_index);
    g_assert(replication->peer_count < G_N_ELEMENTS(replication->peers));
    struct peer *peer = &replication->peers[replication->peer_count++];
    *peer = (struct peer){.request = request, .id = server->id};
    const struct call_request call = {.method = "PUT",
                                      .server = server->http,
                                      .path = path,
                                      .timeout_ms = LIMIT_FETCH_MS,
                                      .data = peer,
                                      .done = on_peer_copy};
    peer->call = call_send(request->thread->client, &call);
}

static void request_copies(struct request *request)
{
    const struct state *state = request_read_lock(request);
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        if (server->id != request->thread->server->options.server_id && !server->awaited &&
            !server->leaving)
            request_peer_copy(request,
                              server); /* only queued: it is sent after the lock is released */
    }
    request_read_unlock(request);
    request->wait.cancel = cancel_calls;
    transfer_step(request, fetch_blob, on_own_copy);
    watch_peers(request);
}

static uint64_t number_header(const struct request *request, const char *name, uint64_t max,
                              uint64_t otherwise)
{
    const char *text = request->forwarded ? request_header(request, name) : NULL;
    return text != NULL ? MIN(g_ascii_strtoull(text, NULL, 10), max) : otherwise;
}

void blobs_put(struct request *request)
{
    struct replication *replication = replication_begin(request);
    if (replication == NULL) return;
    if (!request_flag(request, "majority", &replication->majority)) return;
    struct blob_copy *copy = &replication->copy;
    /* Mere hints: each server checks the file that it gets. */
    copy->size = number_header(request, FORWARD_STORED_HEADER, LIMIT_ARTIFACT_BYTES,
                               request->upload.stored_bytes);
    copy->from = number_header(request, "X-Brood-Forwarded", INT64_MAX,
                               request->thread->server->options.server_id);
    replication->has_body = copy->size > 0;
    const Brood__Blob *known = state_blob(request_read_lock(request), request->arguments[0]);
    if (known != NULL) {
        copy->size = known->size_bytes;
        replication->majority = true; /* the others find it in the state, and copy it */
    }
    request_read_unlock(request);
    copy->asked_index = request->response.shown_index;
    if (copy->size == 0)
        response_problem(request, FAULT_NOT_FOUND, "",
                         "blob %s not found; send its content in the request body",
                         request->arguments[0]);
    else if (request->dry_run) enter(request);
    else request_copies(request);
}
