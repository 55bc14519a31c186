/* messages.c — messages and calls to a name, or to all members of a group.
 *
 * They bypass the log: the server sends one request to the agent of each node concerned. Each
 * child's epoch goes along, so that an agent that no longer runs it can say so. */

#include "http/api/messages.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/reading.h"
#include "http/render.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_text.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"

#include <string.h>

#define CONNECT_MS 2000
#define GRACE_MS 250        /* for an agent to report its children's timeouts */
#define ENVELOPE_DEPTH 4    /* the nesting around a body in an agent's response */
#define DELIVERIES_MAX 1024 /* in progress in one thread; each holds a message and its replies */
#define RESPONSE_BYTES ((size_t)LIMIT_REPLIES_BYTES + LIMIT_CALL_MEMBERS * (size_t)1024)

struct recipient {
    struct child_record *child;
    char *agent;            /* its HTTP address; NULL: the reply is known already */
    char *agent_key;        /* of its port; NULL: it has no TLS */
    struct json_text reply; /* owned, as in an agent's response; text NULL: none yet */
};

/* The request to one agent. */
struct batch {
    struct delivery *delivery;
    const char *agent, *agent_key;
    GPtrArray *members; /* struct recipient, borrowed */
    struct client_call *call;
};

struct delivery {
    struct request *request;
    bool call;
    struct message_target target;
    uint64_t timeout_ms, started_ms;
    char *body; /* one line */
    size_t body_size;
    GArray *recipients; /* struct recipient */
    GPtrArray *batches;
    size_t awaited; /* batches */
    size_t reply_bytes;
    void (*finished)(struct delivery *delivery);
};

/* ------------------------------------------------------------------ opening and closing */

static struct recipient *recipient_at(const struct delivery *delivery, size_t i)
{
    return &g_array_index(delivery->recipients, struct recipient, i);
}

static void clear_recipient(void *data)
{
    struct recipient *recipient = data;
    child_unref(recipient->child);
    g_free(recipient->agent);
    g_free(recipient->agent_key);
    g_free((char *)recipient->reply.text);
}

static void free_batch(void *data)
{
    struct batch *batch = data;
    g_ptr_array_unref(batch->members);
    g_free(batch);
}

static void free_delivery(void *data)
{
    struct delivery *delivery = data;

    delivery->request->thread->deliveries--;
    g_ptr_array_unref(delivery->batches);
    g_array_unref(delivery->recipients);
    if (delivery->target.free_data != NULL) delivery->target.free_data(delivery->target.data);
    g_free(delivery->body);
    g_free(delivery);
}

/* Cancels the requests to the agents, because the client no longer waits. */
static void cancel(struct request *request)
{
    struct delivery *delivery = request->data;

    for (guint i = 0; i < delivery->batches->len; i++) {
        struct batch *batch = g_ptr_array_index(delivery->batches, i);
        if (batch->call != NULL) client_cancel(g_steal_pointer(&batch->call));
    }
}

/* Reads ?timeout_ms and the body; the delivery becomes the request's data. `call`: replies are
 * awaited. NULL after responding with a problem. */
static struct delivery *delivery_open(struct request *request, bool call)
{
    if (request->thread->deliveries >= DELIVERIES_MAX) {
        response_problem(request, FAULT_THROTTLED, "", "too many messages are in progress");
        return NULL;
    }
    uint64_t timeout_ms = LIMIT_CALL_DEFAULT_MS;
    if (!request_number(request, "timeout_ms", 1, LIMIT_CALL_MS, &timeout_ms) ||
        !request_check_json(request))
        return NULL;
    struct delivery *delivery = g_new0(struct delivery, 1);
    delivery->request = request;
    delivery->call = call;
    delivery->timeout_ms = timeout_ms;
    delivery->started_ms = http_thread_now_ms(request->thread);
    delivery->body =
        json_text_compact(request->body->str, request->body->len, &delivery->body_size);
    delivery->recipients = g_array_new(FALSE, TRUE, sizeof(struct recipient));
    g_array_set_clear_func(delivery->recipients, clear_recipient);
    delivery->batches = g_ptr_array_new_with_free_func(free_batch);
    request->thread->deliveries++;
    request_set_data(request, delivery, free_delivery);
    return delivery;
}

/* ------------------------------------------------------------------ replies */

static void fail(struct delivery *delivery, struct recipient *recipient, const char *status,
                 enum fault_code code, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
static void fail(struct delivery *delivery, struct recipient *recipient, const char *status,
                 enum fault_code code, const char *format, ...)
{
    uint64_t now_ms = http_thread_now_ms(delivery->request->thread);
    Brood__FailedReply reply = BROOD__FAILED_REPLY__INIT;
    va_list arguments;

    va_start(arguments, format);
    g_autofree char *detail = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    reply.name = recipient->child->name;
    reply.status = (char *)status;
    reply.code = (char *)fault_code_name(code);
    reply.detail = detail;
    reply.ms = now_ms - delivery->started_ms;
    g_free((char *)recipient->reply.text);
    recipient->reply.text = json_encode_text(&reply.base, &recipient->reply.size);
}

/* With the read lock held. A child that cannot be reached gets its reply at once. */
static void delivery_add(struct delivery *delivery, const struct state *state,
                         const struct child_record *child)
{
    const struct node_record *node = child->node == NULL ? NULL : state_node(state, child->node);
    struct recipient recipient = {.child = child_ref(child)};

    if (!child->spec->channel) {
        fail(delivery, &recipient, "error", FAULT_CONFLICT,
             "the child has no channel: its spec does not set \"channel\": true");
    } else if (child->state != BROOD__CHILD_STATE__RUNNING || node == NULL) {
        fail(delivery, &recipient, "not_running", FAULT_UNAVAILABLE,
             "the child is not running; its state is %s%s%s", render_child_state(child->state),
             child->reason[0] == '\0' ? "" : ": ", child->reason);
    } else if (node->registration->http == NULL || node->registration->http[0] == '\0') {
        fail(delivery, &recipient, "error", FAULT_UNAVAILABLE,
             "the agent of node '%s' has no HTTP address", node->name);
    } else {
        recipient.agent = g_strdup(node->registration->http);
        recipient.agent_key = g_strdup(node->registration->http_key);
    }
    g_array_append_val(delivery->recipients, recipient);
}

/* Copies one reply out of an agent's response. */
static void copy_reply(struct delivery *delivery, struct recipient *recipient,
                       struct json_text reply)
{
    struct json_text name = {NULL, 0}, plain = {NULL, 0};
    const char *wanted = recipient->child->name;

    if (!json_text_member(reply, "name", &name) || !json_text_plain_string(name, &plain) ||
        plain.size != strlen(wanted) || memcmp(plain.text, wanted, plain.size) != 0) {
        fail(delivery, recipient, "error", FAULT_INTERNAL,
             "the agent's response is for another child");
        return;
    }
    delivery->reply_bytes += reply.size;
    if (delivery->reply_bytes > RESPONSE_BYTES) {
        fail(delivery, recipient, "error", FAULT_TOO_LARGE,
             "the total size of the replies exceeds the limit");
        return;
    }
    recipient->reply = (struct json_text){g_strndup(reply.text, reply.size), reply.size};
}

static void copy_replies(struct batch *batch, struct json_text replies)
{
    struct delivery *delivery = batch->delivery;
    size_t position = 0;

    for (guint i = 0; i < batch->members->len; i++) {
        struct recipient *recipient = batch->members->pdata[i];
        struct json_text reply;

        if (json_text_element(replies, &position, &reply)) copy_reply(delivery, recipient, reply);
        else
            fail(delivery, recipient, "error", FAULT_INTERNAL,
                 "the agent's response has no reply from this child");
    }
}

static void fail_all(struct batch *batch, const char *status, enum fault_code code,
                     const char *detail)
{
    for (guint i = 0; i < batch->members->len; i++)
        fail(batch->delivery, batch->members->pdata[i], status, code, "%s", detail);
}

static void handle_response(struct batch *batch, const struct client_response *response)
{
    struct json_text whole = {response->body, response->size}, replies;
    struct fault fault = {.code = FAULT_NONE};
    char detail[160];

    g_snprintf(detail, sizeof detail, "the child's agent responded with status %u",
               response->status);
    if (response->status != MHD_HTTP_OK) {
        bool busy = response->status == 429;
        fail_all(batch, "error", busy ? FAULT_THROTTLED : FAULT_UNAVAILABLE, detail);
        return;
    }
    cJSON *tree =
        json_parse_within(whole.text, whole.size, LIMIT_JSON_DEPTH + ENVELOPE_DEPTH, &fault);
    if (tree == NULL || !json_text_member(whole, "replies", &replies))
        fail_all(batch, "error", FAULT_INTERNAL, "invalid response from the agent");
    else copy_replies(batch, replies);
    cJSON_Delete(tree);
}

static void fail_broken(struct batch *batch, const struct client_response *response)
{
    const struct delivery *delivery = batch->delivery;
    uint64_t passed_ms = http_thread_now_ms(delivery->request->thread) - delivery->started_ms;
    char detail[300];

    if (response->outcome == CLIENT_UNREACHABLE) {
        g_snprintf(detail, sizeof detail, "the child's agent cannot be reached: %.200s",
                   response->error);
        fail_all(batch, "error", FAULT_UNAVAILABLE, detail);
    } else if (passed_ms >= delivery->timeout_ms) {
        fail_all(batch, "timeout", FAULT_TIMEOUT, "timed out waiting for the child's agent");
    } else {
        g_snprintf(detail, sizeof detail,
                   "the child's agent did not respond, so the message may or may not have been "
                   "delivered: %.200s",
                   response->error);
        fail_all(batch, "error", FAULT_UNKNOWN_OUTCOME, detail);
    }
}

static void batch_done(const struct client_response *response, void *data)
{
    struct batch *batch = data;
    struct delivery *delivery = batch->delivery;

    if (batch->call == NULL) return; /* cancelled */
    batch->call = NULL;
    if (response->outcome == CLIENT_RESPONDED) handle_response(batch, response);
    else fail_broken(batch, response);
    delivery->awaited--;
    if (delivery->awaited > 0) return;
    delivery->request->cancel = NULL;
    delivery->finished(delivery);
}

/* ------------------------------------------------------------------ requests to the agents */

static void make_batches(struct delivery *delivery)
{
    g_autoptr(GHashTable) by_agent = g_hash_table_new(g_str_hash, g_str_equal);

    for (guint i = 0; i < delivery->recipients->len; i++) {
        struct recipient *recipient = recipient_at(delivery, i);

        if (recipient->agent == NULL) continue;
        struct batch *batch = g_hash_table_lookup(by_agent, recipient->agent);
        if (batch == NULL || g_strcmp0(batch->agent_key, recipient->agent_key) != 0) {
            batch = g_new0(struct batch, 1);
            batch->delivery = delivery;
            batch->agent = recipient->agent;
            batch->agent_key = recipient->agent_key;
            batch->members = g_ptr_array_new();
            g_hash_table_insert(by_agent, recipient->agent, batch);
            g_ptr_array_add(delivery->batches, batch);
        }
        g_ptr_array_add(batch->members, recipient);
    }
}

/* The body of the request to its agent, for g_free. */
static char *encode_batch(const struct batch *batch, size_t *size)
{
    const struct delivery *delivery = batch->delivery;
    message_autofree Brood__MessageBatch *message = message_new(&brood__message_batch__descriptor);
    message->call = delivery->call;
    message->timeout_ms = delivery->timeout_ms;
    message->n_to = batch->members->len;
    message->to = g_new(Brood__MessageBatch__Recipient *, message->n_to);
    for (size_t i = 0; i < message->n_to; i++) {
        const struct recipient *recipient = batch->members->pdata[i];
        message->to[i] = message_new(&brood__message_batch__recipient__descriptor);
        message->to[i]->name = g_strdup(recipient->child->name);
        message->to[i]->epoch = recipient->child->epoch;
    }
    message->body = json_value_new(g_strdup(delivery->body));
    return json_encode_text(&message->base, size);
}

static void start_batch(struct batch *batch)
{
    struct delivery *delivery = batch->delivery;
    g_autofree char *url = g_strdup_printf(
        "%s://%s/v1/messages", client_scheme(delivery->request->thread->client), batch->agent);
    size_t size = 0;
    g_autofree char *body = encode_batch(batch, &size);

    batch->call =
        client_send(delivery->request->thread->client,
                    &(struct client_request){
                        .method = "POST",
                        .url = url,
                        .pinned_key = batch->agent_key,
                        .body = body,
                        .body_size = size,
                        .connect_timeout_ms = MIN((uint64_t)CONNECT_MS, delivery->timeout_ms),
                        .timeout_ms = delivery->timeout_ms + GRACE_MS,
                        .body_size_max = RESPONSE_BYTES,
                        .data = batch,
                        .done = batch_done,
                    });
}

/* Calls `finished` once every recipient has a reply, which may be at once. */
static void delivery_start(struct delivery *delivery, void (*finished)(struct delivery *delivery))
{
    struct request *request = delivery->request;

    if (request->caller.denial != NULL) {
        response_fault(request, request->caller.denial);
        return;
    }
    delivery->finished = finished;
    make_batches(delivery);
    delivery->awaited = delivery->batches->len;
    if (delivery->awaited == 0) {
        finished(delivery);
        return;
    }
    request->waited = true;
    request->cancel = cancel;
    for (guint i = 0; i < delivery->batches->len; i++)
        start_batch(g_ptr_array_index(delivery->batches, i));
}

static bool delivery_succeeded(const struct delivery *delivery, size_t i)
{
    struct json_text status;
    return json_text_member(recipient_at(delivery, i)->reply, "status", &status) &&
           status.size == 4 && memcmp(status.text, "\"ok\"", 4) == 0;
}

/* ------------------------------------------------------------------ to one */

static enum fault_code code_from_name(const char *name)
{
    for (int code = FAULT_NONE + 1; name != NULL && code < FAULT_CODES; code++)
        if (strcmp(fault_code_name((enum fault_code)code), name) == 0) return (enum fault_code)code;
    return FAULT_INTERNAL;
}

static void attempt(struct request *request, enum wake_reason reason);

static bool wait_again(struct delivery *delivery)
{
    if (request_age_ms(delivery->request) >= delivery->timeout_ms) return false;
    reading_pause(delivery->request, 20, attempt);
    return true;
}

static void respond_failure(struct delivery *delivery)
{
    struct json_text reply = recipient_at(delivery, 0)->reply;
    message_autofree Brood__FailedReply *failed = (Brood__FailedReply *)json_decode_tolerant(
        &brood__failed_reply__descriptor, reply.text, reply.size, NULL);

    if (failed != NULL && code_from_name(failed->code) == FAULT_UNAVAILABLE &&
        (delivery->target.wake != NULL ||
         recipient_at(delivery, 0)->child->state != BROOD__CHILD_STATE__STOPPED) &&
        wait_again(delivery))
        return;
    response_problem(delivery->request, code_from_name(failed != NULL ? failed->code : NULL), "",
                     "'%s': %s", recipient_at(delivery, 0)->child->name,
                     failed != NULL ? failed->detail : "delivery failed");
}

static void one_finished(struct delivery *delivery)
{
    struct request *request = delivery->request;
    struct json_text body;

    if (!delivery_succeeded(delivery, 0)) {
        respond_failure(delivery);
    } else if (!delivery->call) {
        Brood__SendResponse response = BROOD__SEND_RESPONSE__INIT;
        response.name = recipient_at(delivery, 0)->child->name;
        response_message(request, MHD_HTTP_ACCEPTED, &response.base);
    } else if (json_text_member(recipient_at(delivery, 0)->reply, "body", &body)) {
        response_json(request, MHD_HTTP_OK, g_strndup(body.text, body.size), body.size);
    } else {
        response_json(request, MHD_HTTP_OK, g_strdup("null"), 4);
    }
}

static void attempt(struct request *request, enum wake_reason reason)
{
    (void)reason;
    struct delivery *delivery = request->data;
    const struct message_target *target = &delivery->target;
    const char *name = target->name;
    struct fault fault;
    g_ptr_array_set_size(delivery->batches, 0);
    g_array_set_size(delivery->recipients, 0);
    const struct state *state = request_read_lock(request);
    const struct child_record *child = state_child(state, name);
    bool registered = state_name(state, name) != NULL;
    if (child != NULL) delivery_add(delivery, state, child);
    request_read_unlock(request);
    if (registered) {
        response_problem(request, FAULT_CONFLICT, "",
                         "'%s' is a registered name, not a child, so it has no channel", name);
    } else if (target->wake != NULL && (child == NULL || child->node == NULL) &&
               !target->wake(request, child, target->data, &fault)) {
        response_fault(request, &fault);
    } else if (child == NULL) {
        if (target->wake == NULL || !wait_again(delivery)) names_respond_not_found(request);
    } else {
        delivery_start(delivery, one_finished);
    }
}

void messages_deliver(struct request *request, bool call, const struct message_target *target)
{
    struct delivery *delivery = delivery_open(request, call);
    if (delivery == NULL) {
        if (target->free_data != NULL) target->free_data(target->data);
        return;
    }
    delivery->target = *target;
    attempt(request, WAKE_EVENT);
}

void messages_retry(struct request *request)
{
    if (request->woken != attempt) return;
    request_stop_waiting(request);
    attempt(request, WAKE_EVENT);
}

void names_send(struct request *request)
{
    messages_deliver(request, false, &(struct message_target){.name = request->arguments[0]});
}

void names_call(struct request *request)
{
    messages_deliver(request, true, &(struct message_target){.name = request->arguments[0]});
}

/* ------------------------------------------------------------------ to a group */

static void group_finished(struct delivery *delivery)
{
    size_t total = delivery->recipients->len, shown = 0;
    g_autofree Brood__JsonValue *values = g_new(Brood__JsonValue, total);
    g_autofree Brood__JsonValue **replies = g_new(Brood__JsonValue *, total);

    for (size_t i = 0; i < total; i++) {
        if (!delivery->call && delivery_succeeded(delivery, i)) continue;
        struct json_text reply = recipient_at(delivery, i)->reply;
        values[i] = *JSON_VALUE(reply.text, reply.size);
        replies[shown++] = &values[i];
    }
    if (delivery->call) {
        Brood__Replies response = BROOD__REPLIES__INIT;
        response.n_replies = shown;
        response.replies = replies;
        response_message(delivery->request, MHD_HTTP_OK, &response.base);
    } else {
        Brood__GroupSendResponse response = BROOD__GROUP_SEND_RESPONSE__INIT;
        response.count = (uint32_t)(total - shown);
        response.n_failed = shown;
        response.failed = replies;
        response_message(delivery->request, MHD_HTTP_ACCEPTED, &response.base);
    }
}

struct scan {
    struct delivery *delivery;
    const struct state *state;
    size_t members;
};

static bool count_member(const struct child_record *child, void *data)
{
    (void)child;
    ((struct scan *)data)->members++;
    return true;
}

static bool add_member(const struct child_record *child, void *data)
{
    struct scan *scan = data;

    delivery_add(scan->delivery, scan->state, child);
    return true;
}

static void to_group(struct request *request, bool call)
{
    const char *group = request->arguments[0];
    struct fault fault;
    if (!name_check(group, "", &fault)) {
        response_fault(request, &fault);
        return;
    }
    struct scan scan = {.delivery = delivery_open(request, call)};
    if (scan.delivery == NULL) return;
    scan.state = request_read_lock(request);
    state_each_member_or_replica(scan.state, group, NULL, count_member, &scan);
    if (scan.members <= LIMIT_CALL_MEMBERS)
        state_each_member_or_replica(scan.state, group, NULL, add_member, &scan);
    request_read_unlock(request);
    if (scan.members <= LIMIT_CALL_MEMBERS) {
        delivery_start(scan.delivery, group_finished);
    } else {
        response_problem(
            request, FAULT_LIMIT, "",
            "group '%s' has %zu members, which exceeds the limit of %d recipients for one message",
            group, scan.members, LIMIT_CALL_MEMBERS);
    }
}

void groups_send(struct request *request)
{
    to_group(request, false);
}

void groups_call(struct request *request)
{
    to_group(request, true);
}
