/* forwarded.c — the leader executes a batch of writes from a follower (batch_sender.h). Each write
 * becomes a request of its own, which is authenticated, authorized, queued and audited as usual. */
#include "http/api/handlers.h"
#include "http/core/batch_format.h"
#include "http/core/response.h"
#include "http/handling/request_flow.h"
#include "lib/base/decimal.h"
#include "lib/base/each.h"

struct incoming_batch {
    GArray *items;      /* point into the carrier's body */
    GPtrArray *members; /* a request for each item */
    unsigned response_count;
};

static void free_batch(void *data)
{
    struct incoming_batch *batch = data;
    EACH_POINTER (struct request, member, batch->members)
        request_free(member);
    g_ptr_array_unref(batch->members);
    g_array_unref(batch->items);
    g_free(batch);
}

static enum MHD_Result add_header(void *item, enum MHD_ValueKind kind, const char *name,
                                  const char *value)
{
    (void)kind;
    batch_item_add_header(item, name, value);
    return MHD_YES;
}

static void respond(struct request *carrier)
{
    const struct incoming_batch *batch = carrier->data;
    GString *output = g_string_new(NULL);
    EACH_POINTER (struct request, member, batch->members) {
        char status[DECIMAL_SIZE];
        g_snprintf(status, sizeof status, "%u", member->response.status);
        struct batch_item item = {.start = status,
                                  .target = "",
                                  .body =
                                      member->response.text != NULL ? member->response.text : ""};
        MHD_get_response_headers(member->response.handle, add_header, &item);
        batch_encode_item(output, &item);
    }
    size_t size = output->len;
    struct MHD_Response *response = MHD_create_response_from_buffer_with_free_callback(
        size, g_string_free(output, FALSE), g_free);
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, BATCH_CONTENT_TYPE);
    response_add_headers(carrier, response);
    response_send(carrier, MHD_HTTP_OK, response);
}

static void on_member_response(struct request *carrier)
{
    struct incoming_batch *batch = carrier->data;
    batch->response_count++;
    if (batch->response_count == batch->items->len && carrier->response.status == 0)
        respond(carrier);
}

void forwarded_post(struct request *request)
{
    const GString *body = request->body;
    GArray *items = body != NULL ? batch_decode(body->str, body->len) : batch_decode("", 0);
    if (items == NULL) {
        response_problem(request, FAULT_INVALID, "",
                         "the body must be a batch of at most %d requests", BATCH_ITEMS_MAX);
        return;
    }
    struct incoming_batch *batch = g_new(struct incoming_batch, 1);
    *batch = (struct incoming_batch){.items = items, .members = g_ptr_array_new()};
    request_set_data(request, batch, free_batch);
    request->caller.audited = true; /* its members are */
    request->batch.on_member_response = on_member_response;
    for (guint i = 0; i < items->len; i++) {
        struct request *member =
            request_new_member(request, &g_array_index(items, struct batch_item, i));
        g_ptr_array_add(batch->members, member);
        request_start_member(member);
    }
    if (items->len == 0) respond(request);
}
