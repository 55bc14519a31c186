#include "agent/session/exchange.h"
#include "base/clock.h"
#include "model/json/json.h"

#define CONNECT_TIMEOUT_MS 2000
#define ANSWER_BYTES_MAX (256u * 1024 * 1024)

void exchange_open(struct exchange *exchange, uv_loop_t *loop, void (*send)(void *exchange))
{
    deadline_open(&exchange->next, loop, send, exchange);
}

void exchange_close(struct exchange *exchange)
{
    exchange_cancel(exchange);
    deadline_close(&exchange->next);
}

void exchange_send(struct exchange *exchange, const char *method, const char *path,
                   const ProtobufCMessage *body, uint64_t timeout_ms,
                   void (*done)(const struct client_response *answer, void *exchange))
{
    static const char *const headers[] = {"Content-Type: application/json",
                                          "Accept: application/json", NULL};
    size_t size = 0;
    g_autofree char *text = body != NULL ? json_encode_text(body, &size) : NULL;
    g_autofree char *url =
        g_strdup_printf("%s/v1/agents/%s%s",
                        exchange->asks_second ? endpoints_second(exchange->endpoints)
                                              : endpoints_current(exchange->endpoints),
                        exchange->node, path);
    struct client_request request = {
        .method = method,
        .url = url,
        .headers = headers,
        .body = text,
        .body_size = size,
        .connect_timeout_ms = MIN(timeout_ms, CONNECT_TIMEOUT_MS),
        .timeout_ms = timeout_ms,
        .body_size_max = ANSWER_BYTES_MAX,
        .data = exchange,
        .done = done,
    };
    exchange->call = client_send(exchange->client, &request);
}

void exchange_cancel(struct exchange *exchange)
{
    struct client_call *call = g_steal_pointer(&exchange->call);
    deadline_set(&exchange->next, UINT64_MAX);
    if (call != NULL) client_cancel(call);
}

void exchange_later(struct exchange *exchange, uint64_t wait_ms)
{
    deadline_set(&exchange->next, clock_boot_ms() + wait_ms);
}

bool answer_has_status(const struct client_response *answer, unsigned status)
{
    return answer->outcome == CLIENT_RESPONDED && answer->status == status;
}

void *answer_decode(const struct client_response *answer, const ProtobufCMessageDescriptor *type,
                    struct fault *fault)
{
    fault->code = FAULT_NONE;
    if (!answer_has_status(answer, 200)) return NULL;
    return json_decode_tolerant(type, answer->body, answer->size, fault);
}

char *answer_describe_fault(const struct client_response *answer)
{
    if (answer->outcome != CLIENT_RESPONDED)
        return g_strdup(answer->error != NULL ? answer->error : "no answer");
    cJSON *problem = json_parse(answer->body, answer->size, NULL);
    const cJSON *detail = cJSON_GetObjectItemCaseSensitive(problem, "detail");
    char *text = cJSON_IsString(detail)
                     ? g_strdup_printf("%u: %s", answer->status, detail->valuestring)
                     : g_strdup_printf("%u", answer->status);
    cJSON_Delete(problem);
    return text;
}
