#include "http/api/blobs/server_removal.h"
#include "http/http_thread.h"
#include "http/response.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/blobs.h"

#define RESPONSE_MS 2000

struct holder {
    struct request *request;
    uint64_t id;
    struct client_call *call;
    GHashTable *missing; /* sums; NULL: it has not responded */
    bool lacks_more;     /* more are missing than fit in one page */
};

struct removal {
    struct holder holders[2 * LIMIT_SERVERS]; /* including servers that are being replaced */
    size_t count, responses;
    const struct holder *leaving;
    void (*proceed)(struct request *request);
};

static void removal_free(void *data)
{
    struct removal *removal = data;
    for (size_t i = 0; i < removal->count; i++)
        g_clear_pointer(&removal->holders[i].missing, g_hash_table_unref);
    g_free(removal);
}

static void cancel_calls(struct request *request)
{
    struct removal *removal = request->data;
    for (size_t i = 0; i < removal->count; i++)
        g_clear_pointer(&removal->holders[i].call, client_cancel);
}

static gboolean is_not_among(void *sum, void *value, void *sums)
{
    (void)value;
    return sums == NULL || !g_hash_table_contains(sums, sum);
}

/* If `other` has not responded, it may have every blob. */
static bool has_all_of(const struct holder *holder, const struct holder *other)
{
    return holder->missing != NULL && !holder->lacks_more &&
           g_hash_table_find(holder->missing, is_not_among, other->missing) == NULL;
}

/* One of the servers that the removal has to wait for, or NULL. */
static const struct holder *find_obstacle(const struct removal *removal)
{
    const struct holder *behind = NULL;
    size_t complete = 0;
    for (size_t i = 0; i < removal->count; i++) {
        const struct holder *holder = &removal->holders[i];
        if (holder == removal->leaving) continue;
        if (has_all_of(holder, removal->leaving)) complete += 1;
        else behind = holder;
    }
    return complete > (removal->count - 1) / 2 ? NULL : behind;
}

static void decide(struct request *request)
{
    const struct removal *removal = request->data;
    bool is_silent = removal->leaving->missing == NULL;
    bool is_down =
        is_silent && !server_status_reaches(request->thread->plane->status, removal->leaving->id);
    const struct holder *behind = is_down ? NULL : find_obstacle(removal);
    struct fault fault;
    request_stop_waiting(request);
    if (behind == NULL) {
        removal->proceed(request);
        return;
    }
    fault_set(&fault, FAULT_CONFLICT, "",
              "cannot remove server %" G_GUINT64_FORMAT
              ", because too few of the other servers have its blobs: server %" G_GUINT64_FORMAT
              " %s",
              removal->leaving->id, behind->id,
              behind->missing != NULL ? "has not copied them yet" : "does not respond");
    fault.retryable = is_silent || behind->missing != NULL;
    response_fault(request, &fault);
}

static void read_list(struct holder *holder, const struct call_response *response)
{
    cJSON *list = json_parse(response->body, response->size, NULL);
    const cJSON *items = cJSON_GetObjectItem(list, "items"), *blob = NULL;
    if (items != NULL)
        holder->missing = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    holder->lacks_more = cJSON_IsString(cJSON_GetObjectItem(list, "next_cursor"));
    cJSON_ArrayForEach(blob, items)
    {
        const char *sum = cJSON_GetStringValue(cJSON_GetObjectItem(blob, "sha256"));
        if (sum != NULL) g_hash_table_add(holder->missing, g_strdup(sum));
    }
    cJSON_Delete(list);
}

static void on_response(struct call_response *response, void *data)
{
    struct holder *holder = data;
    if (g_steal_pointer(&holder->call) == NULL) return; /* the request has ended */
    struct removal *removal = holder->request->data;
    if (response->status == MHD_HTTP_OK) read_list(holder, response);
    if (++removal->responses == removal->count) decide(holder->request);
}

/* A server whose state is behind does not know what it lacks, hence min_index. */
static const struct holder *request_missing(struct request *request,
                                            const Brood__ServerRecord *server)
{
    struct removal *removal = request->data;
    g_autofree char *path = g_strdup_printf(
        "/v1/blobs?stale&missing&limit=1000&min_index=%" G_GUINT64_FORMAT, request->shown_index);
    g_assert(removal->count < G_N_ELEMENTS(removal->holders));
    struct holder *holder = &removal->holders[removal->count++];
    const struct call_request call = {.method = "GET",
                                      .server = server->http,
                                      .path = path,
                                      .timeout_ms = RESPONSE_MS,
                                      .data = holder,
                                      .done = on_response};
    *holder = (struct holder){.request = request, .id = server->id};
    holder->call = call_send(request->thread->client, &call);
    return holder;
}

static bool is_member(const Brood__ServerRecord *server)
{
    return server != NULL && !server->awaited && !server->leaving;
}

void blobs_check_server_removal(struct request *request, uint64_t id,
                                void (*proceed)(struct request *request))
{
    const struct state *state = request_read_lock(request);
    if (state_next_blob(state, NULL) == NULL || !is_member(state_find_server(state, id))) {
        request_read_unlock(request);
        proceed(request);
        return;
    }
    struct removal *removal = g_new0(struct removal, 1);
    removal->proceed = proceed;
    request_set_data(request, removal, removal_free);
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        if (server->id == id) removal->leaving = request_missing(request, server);
        else if (is_member(server))
            request_missing(request, server); /* sent after the lock is released */
    }
    request_read_unlock(request);
    request->cancel = cancel_calls;
    request->waited = true;
}
