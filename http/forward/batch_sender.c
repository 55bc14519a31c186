#include "http/forward/batch_sender.h"

#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "lib/base/handles.h"
#include "lib/model/limits.h"

#include <string.h>

#define GATHER_MS 5 /* the longest that a batch waits for the response to the previous one */
#define CALL_GATHER_MS                                                                             \
    100 /* the same for the wake-ups of calls, whose starts keep a machine busy */
#define ITEM_BODY_BYTES_MAX ((size_t)16 * 1024)
#define FULL_BYTES (LIMIT_BODY_BYTES / 4)

struct outgoing_batch {
    struct http_thread *thread;
    char *key;     /* in thread->newest_batches, until a newer batch replaces this one */
    char *leader;  /* host:port */
    GString *body; /* NULL once it is sent */
    struct {
        struct request *request; /* NULL: it has left */
        batch_done *done;
    } members[BATCH_ITEMS_MAX];
    unsigned count, waiting_count;
    uv_timer_t timer;
};

/* The leader responds to it at the commit. */
static bool is_wake_for_visitor(const struct request *request)
{
    bool is_async = false, is_visitor = false;
    target_flag(&request->target, "async", &is_async, &(struct fault){0});
    target_flag(&request->target, "visitor", &is_visitor, &(struct fault){0});
    return request->route->wakes_worker && is_async && is_visitor;
}

bool batch_accepts(const struct request *request)
{
    const struct route *route = request->route;
    if (route->where != ON_LEADER || route->method == HTTP_GET || route->receive != NULL)
        return false;
    bool is_plain = (route->right == RIGHT_DEPLOY || route->right == RIGHT_OPERATE) &&
                    request->target.parameter_count == 0 && !route_always_waits(route);
    if (!is_plain && !is_wake_for_visitor(request)) return false;
    const GString *body = request->body;
    return body == NULL || (body->len <= ITEM_BODY_BYTES_MAX && strlen(body->str) == body->len);
}

static void close_batch(struct outgoing_batch *batch)
{
    GHashTable *newest = batch->thread->newest_batches;
    if (g_hash_table_lookup(newest, batch->key) == batch) g_hash_table_remove(newest, batch->key);
    if (batch->body != NULL) g_string_free(batch->body, TRUE);
    g_free(batch->key);
    g_free(batch->leader);
    HANDLES_CLOSE(g_free, batch, &batch->timer);
}

static void transmit(uv_timer_t *timer);

static void on_response(struct call_response *whole, void *data)
{
    struct outgoing_batch *batch = data;
    g_autoptr(GArray) items = NULL;
    if (whole->status == MHD_HTTP_OK) items = batch_decode(whole->body, whole->size);
    bool is_complete = items != NULL && items->len == batch->count;
    for (unsigned i = 0; i < batch->count; i++) {
        struct request *request = batch->members[i].request;
        if (request == NULL) continue;
        request->batch.outgoing = NULL;
        const struct batch_item *item =
            is_complete ? &g_array_index(items, struct batch_item, i) : NULL;
        batch->members[i].done(request, item, whole);
    }
    struct outgoing_batch *next = g_hash_table_lookup(batch->thread->newest_batches, batch->key);
    if (next != NULL && next->body != NULL) uv_timer_start(&next->timer, transmit, 0, 0);
    close_batch(batch);
}

static void transmit(uv_timer_t *timer)
{
    static const char *const headers[] = {"Content-Type: " BATCH_CONTENT_TYPE, NULL};
    struct outgoing_batch *batch = timer->data;
    g_autoptr(GString) body = g_steal_pointer(&batch->body);
    const struct call_request call = {.method = "POST",
                                      .server = batch->leader,
                                      .path = BATCH_PATH,
                                      .headers = headers,
                                      .body = body->str,
                                      .body_size = body->len,
                                      .timeout_ms = FORWARD_MS,
                                      .data = batch,
                                      .done = on_response};
    call_send(batch->thread->client, &call);
}

static bool has_capacity(const struct outgoing_batch *batch)
{
    return batch->body != NULL && batch->count < BATCH_ITEMS_MAX && batch->body->len < FULL_BYTES;
}

static struct outgoing_batch *batch_for(const struct request *request)
{
    struct http_thread *thread = request->thread;
    const char *leader = http_thread_status(thread)->leader_http;
    bool is_of_call = request->route->delivers;
    g_autofree char *key =
        is_of_call ? g_strdup(leader)
                   : g_strjoin(" ", leader, request->caller.from, request->caller.hash,
                               http_method_name(request->method), request->route->pattern, NULL);
    struct outgoing_batch *newest = g_hash_table_lookup(thread->newest_batches, key);
    if (newest != NULL && has_capacity(newest)) return newest;

    struct outgoing_batch *batch = g_new0(struct outgoing_batch, 1);
    batch->thread = thread;
    batch->key = g_steal_pointer(&key);
    batch->leader = g_strdup(leader);
    batch->body = g_string_new(NULL);
    uv_timer_init(&thread->loop, &batch->timer);
    batch->timer.data = batch;
    uint64_t gather_ms = is_of_call ? CALL_GATHER_MS : GATHER_MS;
    uv_timer_start(&batch->timer, transmit, newest != NULL ? gather_ms : 0, 0);
    g_hash_table_replace(thread->newest_batches, batch->key, batch);
    return batch;
}

static void leave_batch(struct request *request)
{
    struct outgoing_batch *batch = g_steal_pointer(&request->batch.outgoing);
    for (unsigned i = 0; i < batch->count; i++)
        if (batch->members[i].request == request) batch->members[i].request = NULL;
    batch->waiting_count--;
    if (batch->waiting_count == 0 && batch->body != NULL) close_batch(batch);
}

void batch_send(struct request *request, const struct batch_item *item, batch_done *done)
{
    struct outgoing_batch *batch = batch_for(request);
    batch_encode_item(batch->body, item);
    batch->members[batch->count].request = request;
    batch->members[batch->count].done = done;
    batch->count++;
    batch->waiting_count++;
    request->batch.outgoing = batch;
    request->batch.leave = leave_batch;
    if (!has_capacity(batch)) uv_timer_start(&batch->timer, transmit, 0, 0);
}
