#include "agent/session/request_slot.h"
#include "lib/base/clock.h"

#define STALL_DEFAULT_MS 2000
#define HANDSHAKE_MS 10000 /* as long as a server waits for it */
#define DOUBLINGS_MAX 2
#define RESPONSE_BYTES_MAX (256u * 1024 * 1024)

static void schedule_stall_check(struct request_slot *slot)
{
    deadline_set(&slot->stall_check,
                 clock_boot_ms() + (slot->stall_ms != 0 ? slot->stall_ms : STALL_DEFAULT_MS));
}

static void check_stall(void *data)
{
    struct request_slot *slot = data;
    if (client_call_is_stalled(slot->call)) client_cancel(slot->call);
    else schedule_stall_check(slot);
}

void request_slot_open(struct request_slot *slot, uv_loop_t *loop)
{
    deadline_open(&slot->next, loop, slot->send, slot);
    deadline_open(&slot->stall_check, loop, check_stall, slot);
}

void request_slot_close(struct request_slot *slot)
{
    request_slot_cancel(slot);
    deadline_close(&slot->next);
    deadline_close(&slot->stall_check);
}

static void on_done(struct call_response *response, void *data)
{
    struct request_slot *slot = data;
    uint64_t taken_ms = clock_boot_ms() - slot->sent_ms;
    deadline_set(&slot->stall_check, UINT64_MAX);
    if (g_steal_pointer(&slot->call) == NULL) return; /* by request_slot_cancel */
    if (response->outcome == CLIENT_CANCELLED) {      /* by check_stall */
        response->outcome = CLIENT_BROKEN;
        response->error = "the connection or the name lookup timed out";
    } else if (taken_ms < slot->timeout_ms / 2) {
        slot->doublings = 0;
    } else if (response->outcome != CLIENT_RESPONDED) {
        slot->doublings = MIN(slot->doublings + 1, DOUBLINGS_MAX);
    }
    slot->done(slot, response);
}

struct client_call *request_slot_call(const struct request_slot *slot, struct call_request request)
{
    g_autofree char *cluster = slot->cluster_id != NULL
                                   ? g_strconcat(CLIENT_CLUSTER_HEADER ": ", slot->cluster_id, NULL)
                                   : NULL;
    g_autofree char *path = g_strconcat("/v1/agents/", slot->node, request.path, NULL);
    if (request.server == NULL) request.server = endpoints_current(slot->endpoints);
    request.path = path;
    request.headers = (const char *[]){"Accept: application/json", cluster, NULL};
    request.connect_timeout_ms = HANDSHAKE_MS;
    request.body_size_max = RESPONSE_BYTES_MAX;
    return call_send(slot->client, &request);
}

void request_slot_send(struct request_slot *slot, const char *method, const char *path,
                       const ProtobufCMessage *message, uint64_t timeout_ms)
{
    const struct call_request request = {
        .method = method,
        .path = path,
        .message = message,
        .response_type = slot->response_type,
        .timeout_ms = timeout_ms << slot->doublings,
        .data = slot,
        .done = on_done,
    };
    slot->sent_ms = clock_boot_ms();
    slot->timeout_ms = timeout_ms;
    schedule_stall_check(slot);
    slot->call = request_slot_call(slot, request);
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

enum request_failure request_slot_classify_error(const struct call_response *response)
{
    if (call_failed_with(response, FAULT_WRONG_CLUSTER)) return REQUEST_WRONG_CLUSTER;
    if (call_failed_with(response, FAULT_UNAUTHORIZED)) return REQUEST_UNAUTHORIZED;
    return response->untrusted ? REQUEST_UNTRUSTED : REQUEST_FAILED;
}
