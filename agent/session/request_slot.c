#include "agent/session/request_slot.h"
#include "lib/base/clock.h"

#define CONNECT_TIMEOUT_MS 2000
#define RESPONSE_BYTES_MAX (256u * 1024 * 1024)

void request_slot_open(struct request_slot *slot, uv_loop_t *loop)
{
    deadline_open(&slot->next, loop, slot->send, slot);
}

void request_slot_close(struct request_slot *slot)
{
    request_slot_cancel(slot);
    deadline_close(&slot->next);
}

static void on_done(struct call_response *response, void *data)
{
    struct request_slot *slot = data;
    if (response->outcome == CLIENT_CANCELLED) return;
    slot->call = NULL;
    slot->done(slot, response);
}

void request_slot_send(struct request_slot *slot, const char *method, const char *path,
                       const ProtobufCMessage *message, uint64_t timeout_ms)
{
    g_autofree char *cluster =
        slot->cluster_id != NULL ? g_strconcat("X-Brood-Cluster: ", slot->cluster_id, NULL) : NULL;
    const char *const headers[] = {"Accept: application/json", cluster, NULL};
    g_autofree char *full_path = g_strconcat("/v1/agents/", slot->node, path, NULL);
    uint64_t connect_ms = CONNECT_TIMEOUT_MS;
    if (slot->connect_timeout_ms != 0) connect_ms = MIN(connect_ms, slot->connect_timeout_ms);
    const struct call_request request = {
        .method = method,
        .server = endpoints_current(slot->endpoints),
        .path = full_path,
        .headers = headers,
        .message = message,
        .response_type = slot->response_type,
        .connect_timeout_ms = MIN(timeout_ms, connect_ms),
        .timeout_ms = timeout_ms,
        .body_size_max = RESPONSE_BYTES_MAX,
        .data = slot,
        .done = on_done,
    };
    slot->call = call_send(slot->client, &request);
}

void request_slot_cancel(struct request_slot *slot)
{
    deadline_set(&slot->next, UINT64_MAX);
    g_clear_pointer(&slot->call, client_cancel);
}

void request_slot_schedule(struct request_slot *slot, uint64_t wait_ms)
{
    deadline_set(&slot->next, clock_boot_ms() + wait_ms);
}

char *request_slot_describe_error(const struct call_response *response)
{
    if (response->problem.detail != NULL)
        return g_strdup_printf("%u: %s", response->status, response->problem.detail);
    return response->error != NULL ? g_strdup(response->error)
                                   : g_strdup_printf("%u", response->status);
}
