#include "agent/messages/message_request.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include <string.h>

#define BODY_BYTES (512u * 1024) /* LIMIT_CALL_MEMBERS names, and the message */
#define ENVELOPE_DEPTH 1

struct recipient {
    struct message_request *request;
    char *name;
    uint64_t epoch;
    struct channel_call *call; /* NULL: finished */
    Brood__JsonValue *reply;   /* a Reply or a FailedReply; NULL: none yet */
};

struct message_request {
    struct message_request_hooks hooks;
    struct MHD_Connection *connection;
    GString *body;
    bool begun, suspended;
    bool is_call;
    uint64_t timeout_ms, begun_ms;
    struct recipient *recipients;
    size_t count, awaited;
    size_t reply_bytes;
};

struct message_request *message_request_open(struct MHD_Connection *connection,
                                             const struct message_request_hooks *hooks)
{
    struct message_request *request = g_new0(struct message_request, 1);
    request->hooks = *hooks;
    request->connection = connection;
    request->body = g_string_new(NULL);
    return request;
}

void message_request_append(struct message_request *request, const char *bytes, size_t size)
{
    size_t room = BODY_BYTES + 1 - request->body->len; /* one more tells that it is too large */
    g_string_append_len(request->body, bytes, (gssize)MIN(size, room));
}

/* ---------------------------------------------------------------- the result for each recipient */

static void resume(struct message_request *request)
{
    if (!request->suspended) return;
    request->suspended = false;
    MHD_resume_connection(request->connection);
    request->hooks.wake(request->hooks.data);
}

static void fail(struct recipient *recipient, const char *status, enum fault_code code,
                 const char *detail)
{
    Brood__FailedReply reply = BROOD__FAILED_REPLY__INIT;
    reply.name = recipient->name;
    reply.status = (char *)status;
    reply.code = (char *)fault_code_name(code);
    reply.detail = (char *)detail;
    reply.ms = clock_boot_ms() - recipient->request->begun_ms;
    recipient->reply = json_value_new(json_encode_text(&reply.base, NULL));
}

static void succeed(struct recipient *recipient, const struct channel_line *line)
{
    struct message_request *request = recipient->request;
    size_t size = line != NULL ? line->body.size : 0;
    if (request->reply_bytes + size > LIMIT_REPLIES_BYTES) {
        fail(recipient, "error", FAULT_TOO_LARGE,
             "the total size of the replies exceeds the limit");
        return;
    }
    request->reply_bytes += size;
    Brood__Reply reply = BROOD__REPLY__INIT;
    Brood__JsonValue *body = size > 0 ? JSON_VALUE(line->body.text, size) : JSON_VALUE("null", 4);
    reply.name = recipient->name;
    reply.body = request->is_call ? body : NULL;
    reply.ms = clock_boot_ms() - request->begun_ms;
    recipient->reply = json_value_new(json_encode_text(&reply.base, NULL));
}

static void conclude(struct recipient *recipient, enum channel_outcome outcome,
                     const struct channel_line *line)
{
    const struct message_request *request = recipient->request;
    switch (outcome) {
    case CHANNEL_DONE: succeed(recipient, line); break;
    case CHANNEL_TIMEOUT:
        fail(recipient, "timeout", FAULT_TIMEOUT,
             request->is_call ? "the child did not respond in time"
                              : "the child is not reading its channel");
        break;
    case CHANNEL_ENDED:
        fail(recipient, "error", FAULT_UNKNOWN_OUTCOME,
             "the child exited or closed its channel before the request completed: it "
             "may or may not have acted on the message");
        break;
    case CHANNEL_CLOSED:
        fail(recipient, "not_running", FAULT_UNAVAILABLE, "the child is starting or stopping");
        break;
    case CHANNEL_NONE:
        if (request->hooks.runs(recipient->name, recipient->epoch, request->hooks.data)) {
            fail(recipient, "error", FAULT_CONFLICT, "the child has closed its channel");
        } else {
            fail(recipient, "not_running", FAULT_UNAVAILABLE,
                 "the child is not running on this node");
        }
        break;
    case CHANNEL_BUSY:
        fail(recipient, "error", FAULT_THROTTLED, "too many messages are queued for the child");
        break;
    case CHANNEL_TOO_LARGE:
        fail(recipient, "error", FAULT_TOO_LARGE, "the message is too large");
        break;
    }
}

static void on_done(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct recipient *recipient = data;
    struct message_request *request = recipient->request;
    recipient->call = NULL;
    conclude(recipient, outcome, line);
    request->awaited -= 1;
    if (request->awaited == 0) resume(request);
}

static void start(struct recipient *recipient, struct json_text body)
{
    struct message_request *request = recipient->request;
    enum channel_outcome refusal;
    struct channel_order order = {
        .name = recipient->name,
        .epoch = recipient->epoch,
        .type = "message",
        .key = "body",
        .value = body,
        .timeout_ms = request->timeout_ms,
        .done = on_done,
        .data = recipient,
    };
    recipient->call = request->is_call ? channel_call(request->hooks.channels, &order, &refusal)
                                       : channel_send(request->hooks.channels, &order, &refusal);
    if (recipient->call != NULL) request->awaited += 1;
    else conclude(recipient, refusal, NULL);
}

/* ---------------------------------------------------------------- reading the request */

static bool read_recipient(struct recipient *recipient, const cJSON *item, struct fault *fault)
{
    const char *name = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(item, "name"));
    const cJSON *epoch = cJSON_GetObjectItemCaseSensitive(item, "epoch");
    if (name == NULL || !name_is_valid(name) || !cJSON_IsNumber(epoch) || epoch->valuedouble < 1)
        return fault_set(fault, FAULT_INVALID, "/to",
                         "each recipient requires a valid 'name' and 'epoch'");
    recipient->name = g_strdup(name);
    recipient->epoch = (uint64_t)epoch->valuedouble;
    return true;
}

static bool read_head(struct message_request *request, const cJSON *tree, struct fault *fault)
{
    const cJSON *timeout = cJSON_GetObjectItemCaseSensitive(tree, "timeout_ms");
    const cJSON *to = cJSON_GetObjectItemCaseSensitive(tree, "to");
    int count = cJSON_GetArraySize(to);
    request->is_call = cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(tree, "call"));
    if (!cJSON_IsNumber(timeout) || timeout->valuedouble < 0 ||
        timeout->valuedouble > LIMIT_CALL_MS)
        return fault_set(fault, FAULT_INVALID, "/timeout_ms", "must be between 0 and %d",
                         LIMIT_CALL_MS);
    request->timeout_ms = (uint64_t)timeout->valuedouble;
    if (!cJSON_IsArray(to) || count == 0 || count > LIMIT_CALL_MEMBERS)
        return fault_set(fault, FAULT_INVALID, "/to", "must list between 1 and %d recipients",
                         LIMIT_CALL_MEMBERS);
    request->recipients = g_new0(struct recipient, (size_t)count);
    for (const cJSON *item = to->child; item != NULL; item = item->next) {
        struct recipient *recipient = &request->recipients[request->count++];
        recipient->request = request;
        if (!read_recipient(recipient, item, fault)) return false;
    }
    return true;
}

bool message_request_begin(struct message_request *request, struct fault *fault)
{
    g_assert(!request->begun);
    struct json_text whole = {request->body->str, request->body->len}, body;
    request->begun = true;
    if (whole.size > BODY_BYTES)
        return fault_set(fault, FAULT_TOO_LARGE, "", "the request is too large");
    cJSON *tree =
        json_parse_within(whole.text, whole.size, LIMIT_JSON_DEPTH + ENVELOPE_DEPTH, fault);
    if (tree == NULL) return false;
    bool good = read_head(request, tree, fault);
    cJSON_Delete(tree);
    if (!good) return false;
    if (!json_text_member(whole, "body", &body))
        return fault_set(fault, FAULT_INVALID, "/body", "'body' is required");
    size_t size = 0;
    g_autofree char *line = json_text_compact(body.text, body.size, &size);
    request->begun_ms = clock_boot_ms();
    for (size_t i = 0; i < request->count; i++)
        start(&request->recipients[i], (struct json_text){line, size});
    if (request->awaited > 0) {
        request->suspended = true;
        MHD_suspend_connection(request->connection);
    }
    return true;
}

bool message_request_has_begun(const struct message_request *request)
{
    return request->begun;
}

bool message_request_is_ready(const struct message_request *request)
{
    return request->begun && request->awaited == 0;
}

/* ---------------------------------------------------------------- the response */

enum MHD_Result message_request_respond(struct message_request *request)
{
    g_assert(message_request_is_ready(request));
    Brood__Replies replies = BROOD__REPLIES__INIT;
    replies.n_replies = request->count;
    replies.replies = g_new(Brood__JsonValue *, request->count);
    for (size_t i = 0; i < request->count; i++)
        replies.replies[i] = request->recipients[i].reply;
    size_t size = 0;
    g_autofree char *text = json_encode_text(&replies.base, &size);
    g_free(replies.replies);
    struct MHD_Response *response =
        MHD_create_response_from_buffer(size, text, MHD_RESPMEM_MUST_COPY);
    if (response == NULL) return MHD_NO;
    MHD_add_response_header(response, "Content-Type", "application/json");
    enum MHD_Result result = MHD_queue_response(request->connection, MHD_HTTP_OK, response);
    MHD_destroy_response(response);
    return result;
}

/* ---------------------------------------------------------------- the end */

void message_request_end(struct message_request *request)
{
    for (size_t i = 0; i < request->count; i++) {
        struct recipient *recipient = &request->recipients[i];
        if (recipient->call == NULL) continue;
        channel_cancel(recipient->call);
        on_done(CHANNEL_ENDED, NULL, recipient);
    }
}

void message_request_close(struct message_request *request)
{
    for (size_t i = 0; i < request->count; i++) {
        struct recipient *recipient = &request->recipients[i];
        if (recipient->call != NULL) channel_cancel(recipient->call);
        message_free(recipient->reply);
        g_free(recipient->name);
    }
    g_free(request->recipients);
    g_string_free(request->body, TRUE);
    g_free(request);
}
