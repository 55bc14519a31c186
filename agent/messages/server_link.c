#include "agent/messages/server_link.h"
#include "lib/base/each.h"
#include "lib/httpd/call_link.h"
#include "lib/httpd/connections.h"
#include "lib/model/manifest/replica.h"
#include <string.h>

/* For a client to connect to a worker's address. */
#define LEASE_MS 1000

struct server_link {
    const struct server_links *links;
    struct MHD_Connection *connection;
    struct link *link;    /* NULL: ended */
    GHashTable *messages; /* id → struct message */
};

struct message {
    uint64_t id;
    struct server_link *link;
    char name[LIMIT_CHILD_NAME_SIZE + 1];
    struct channel_call *call;            /* NULL: the child has replied */
    char receipt_id[RECEIPT_ID_SIZE + 1]; /* or "" */
    struct commit_wait commit;
    /* While it waits for the commit. */
    char *reply;
    enum frame_kind result; /* if it is committed */
};

static void message_destroy(void *data)
{
    struct message *message = data;
    if (message->call != NULL) channel_cancel(message->call);
    commit_wait_cancel(&message->commit);
    g_free(message->reply);
    g_free(message);
}

/* Frees the message. */
static void respond(struct message *message, enum frame_kind kind, struct json_text reply)
{
    struct link_frame result = {.kind = kind, .id = message->id};
    if (kind == FRAME_DONE)
        result = (struct link_frame){.kind = message->result, .id = message->id, .body = reply};
    call_link_send(message->link->link, &result);
    g_hash_table_remove(message->link->messages, &result.id);
}

static const struct json_text no_reply = {"", 0};

static const enum frame_kind write_results[] = {
    [WRITE_COMMITTED] = FRAME_DONE,
    [WRITE_UNKNOWN] = FRAME_STATE_UNKNOWN,
    [WRITE_NO_QUORUM] = FRAME_STATE_NO_QUORUM,
    [WRITE_TOO_LARGE] = FRAME_STATE_TOO_LARGE,
    [WRITE_INVALID] = FRAME_STATE_INVALID,
    [WRITE_LIMIT] = FRAME_STATE_LIMIT,
    [WRITE_NO_SPACE] = FRAME_STATE_NO_SPACE,
    [WRITE_DISCARDED] = FRAME_STATE_DISCARDED,
};

static void on_committed(enum write_outcome outcome, void *data)
{
    struct message *message = data;
    respond(message, write_results[outcome],
            (struct json_text){message->reply, strlen(message->reply)});
}

static void on_reply(struct message *message, const struct channel_line *line)
{
    struct json_text reply = line->body;
    if (line->error.size > 0) {
        reply = line->error;
        bool is_partial =
            message->receipt_id[0] != '\0' &&
            states_is_partial(message->link->links->states, message->name, message->receipt_id);
        message->result = is_partial ? FRAME_PARTIAL_ERROR : FRAME_ERROR;
    }
    if (reply.size == 0) reply = no_reply;
    message->commit =
        (struct commit_wait){.done = on_committed, .data = message, .times_out = true};
    enum write_outcome outcome =
        states_await_commit(message->link->links->states, message->name, &message->commit);
    if (outcome == WRITE_PENDING) message->reply = g_strndup(reply.text, reply.size);
    else respond(message, write_results[outcome], reply);
}

static void on_done(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    static const enum frame_kind results[] = {
        [CHANNEL_DONE] = FRAME_DONE,          [CHANNEL_TIMEOUT] = FRAME_TIMEOUT,
        [CHANNEL_ENDED] = FRAME_ENDED,        [CHANNEL_NONE] = FRAME_NO_CHANNEL,
        [CHANNEL_CLOSED] = FRAME_NOT_READY,   [CHANNEL_BUSY] = FRAME_BUSY,
        [CHANNEL_TOO_LARGE] = FRAME_TOO_LARGE};
    struct message *message = data;
    message->call = NULL;
    bool has_refused_state =
        outcome == CHANNEL_TOO_LARGE &&
        states_await_commit(message->link->links->states, message->name, NULL) == WRITE_TOO_LARGE;
    if (line != NULL) on_reply(message, line);
    else respond(message, has_refused_state ? FRAME_STATE_TOO_LARGE : results[outcome], no_reply);
}

static void abandon(struct message *message)
{
    respond(message, FRAME_ENDED, no_reply);
}

/* The status of the child in this frame, if the node has that epoch. */
static const Brood__ChildStatus *find_status(const struct server_links *links,
                                             const struct link_frame *frame)
{
    const Brood__ChildStatus *status = manager_status(links->manager, frame->name);
    return status != NULL && status->epoch == frame->epoch ? status : NULL;
}

static void send_to_child(struct message *message, const struct link_frame *frame,
                          const char *receipt_id)
{
    const struct server_links *links = message->link->links;
    struct channel_request request = {.name = frame->name,
                                      .epoch = frame->epoch,
                                      .type = "message",
                                      .key = "body",
                                      .value = frame->body,
                                      .timeout_ms = MAX(1, frame->timeout_ms),
                                      .sender = frame->kind == FRAME_CHILD_CALL ? SENDER_CHILD
                                                                                : SENDER_CLIENT,
                                      .is_idempotent = receipt_id != NULL,
                                      /* A key must not sleep before it has acted. */
                                      .needs_reply = key_name_key(frame->name) != NULL,
                                      .done = on_done,
                                      .data = message};
    enum channel_outcome refusal;
    if (frame->kind == FRAME_SEND)
        message->call = channel_send(links->channels, &request, &refusal);
    else message->call = channel_call(links->channels, &request, &refusal);
    if (message->call != NULL) {
        eviction_record_request(links->eviction, frame->name);
        states_record_message(links->states, frame->name, frame->epoch);
        if (receipt_id != NULL)
            states_begin_call(links->states, &request, message->call, receipt_id);
        return;
    }
    const Brood__ChildStatus *status = refusal == CHANNEL_NONE ? find_status(links, frame) : NULL;
    bool is_running = status != NULL && status->state == BROOD__CHILD_STATE__RUNNING;
    if (refusal == CHANNEL_NONE && !is_running) refusal = CHANNEL_CLOSED;
    on_done(refusal, NULL, message);
}

static void replay(struct message *message, struct call_receipt receipt)
{
    static const char lost_error[] =
        "{\"code\":\"gone\",\"detail\":\"the call with this Idempotency-Key has been refused, "
        "but the error is no longer kept\"}";
    if (receipt.kind == RECEIPT_NO_ERROR)
        receipt = (struct call_receipt){RECEIPT_ERROR, {lost_error, strlen(lost_error)}};
    if (receipt.kind == RECEIPT_ERROR) message->result = FRAME_ERROR;
    if (receipt.kind == RECEIPT_BEGUN) respond(message, FRAME_INTERRUPTED, no_reply);
    else if (receipt.kind == RECEIPT_NO_REPLY) respond(message, FRAME_REPLY_GONE, no_reply);
    else respond(message, FRAME_DONE, receipt.reply);
}

static void deliver(struct server_link *link, const struct link_frame *frame)
{
    static const enum frame_kind results[] = {
        [ADMISSION_NOT_READY] = FRAME_NOT_READY,
        [ADMISSION_UNAVAILABLE] = FRAME_STATE_UNAVAILABLE,
        [ADMISSION_IN_PROGRESS] = FRAME_IN_PROGRESS,
        [ADMISSION_KEY_REUSED] = FRAME_KEY_REUSED,
        [ADMISSION_BUSY] = FRAME_BUSY,
        [ADMISSION_TOO_MANY_KEYS] = FRAME_TOO_MANY_KEYS,
        [ADMISSION_HELD] = FRAME_HELD,
    };
    const struct server_links *links = link->links;
    struct message *message = g_new(struct message, 1);
    *message = (struct message){.id = frame->id, .link = link, .result = FRAME_DONE};
    memcpy(message->name, frame->name, sizeof message->name);
    g_hash_table_insert(link->messages, &message->id, message);

    /* This may be one of the calls for which the agent's restart is waiting. */
    bool accepts = !links->refusing ||
                   (frame->kind == FRAME_CHILD_CALL && channels_have_own_calls(links->channels));
    /* A surge replica can store no receipts. */
    bool is_idempotent =
        frame->kind != FRAME_SEND && frame->receipt_id[0] != '\0' && !is_surge_name(frame->name);
    const char *receipt_id = is_idempotent ? frame->receipt_id : NULL;
    if (is_idempotent) memcpy(message->receipt_id, frame->receipt_id, sizeof message->receipt_id);
    struct call_receipt receipt = {.kind = RECEIPT_NONE};
    enum admission admission = ADMISSION_NOT_READY;
    if (accepts && !call_link_is_congested(link->link))
        admission = states_admit(links->states, frame->name, frame->epoch, receipt_id, &receipt);
    if (admission == ADMISSION_DELIVER) send_to_child(message, frame, receipt_id);
    else if (admission == ADMISSION_REPLAY) replay(message, receipt);
    else respond(message, results[admission], no_reply);
}

static void grant_lease(struct server_link *link, const struct link_frame *frame)
{
    bool is_here = find_status(link->links, frame) != NULL;
    if (is_here) idle_record_use(link->links->idle, frame->name);
    bool is_granted = is_here && manager_admits_calls(link->links->manager, frame->name);
    if (is_granted) eviction_protect(link->links->eviction, frame->name, LEASE_MS);
    struct link_frame result = {.kind = is_granted ? FRAME_DONE : FRAME_NOT_READY, .id = frame->id};
    call_link_send(link->link, &result);
}

static void list_unused(struct server_link *link, const struct link_frame *frame)
{
    g_autofree char *list = eviction_list_unused(link->links->eviction, frame->body);
    struct link_frame result = {.kind = FRAME_DONE, .id = frame->id, .body = {list, strlen(list)}};
    call_link_send(link->link, &result);
}

static void evict(struct server_link *link, const struct link_frame *frame)
{
    bool has_begun =
        !link->links->refusing && eviction_evict(link->links->eviction, frame->name, frame->epoch);
    struct link_frame result = {.kind = has_begun ? FRAME_DONE : FRAME_NOT_READY, .id = frame->id};
    call_link_send(link->link, &result);
}

/* A link may outlast the server's certificate, or the trust in its CA. */
static bool is_still_trusted(const struct server_link *link)
{
    struct tls_connection *tls = connections_find(link->connection)->tls;
    struct tls_identity sender;
    return tls == NULL || tls_connection_identify(tls, &sender, NULL);
}

static void on_received(const struct link_frame *frame, void *data)
{
    struct server_link *link = data;
    struct message *known = g_hash_table_lookup(link->messages, &frame->id);
    bool is_message = frame->kind < FRAME_GOODBYE && frame->kind != FRAME_CANCEL &&
                      frame->epoch != 0 && frame->body.size > 0;
    if (frame->kind == FRAME_KEEP_AWAKE && is_still_trusted(link)) grant_lease(link, frame);
    else if (frame->kind == FRAME_LIST_UNUSED && is_still_trusted(link)) list_unused(link, frame);
    else if (frame->kind == FRAME_EVICT && is_still_trusted(link)) evict(link, frame);
    else if (is_message && known == NULL && is_still_trusted(link)) deliver(link, frame);
    else if (frame->kind != FRAME_CANCEL) server_link_end(link);
    else if (known != NULL) abandon(known);
}

static void on_broken(const char *reason, void *link)
{
    (void)reason; /* the server reports it to the callers */
    server_link_end(link);
}

struct server_link *server_link_open(const struct server_links *links,
                                     struct MHD_Connection *connection)
{
    g_autofree struct server_link *link = g_new(struct server_link, 1);
    *link = (struct server_link){.links = links, .connection = connection};
    link->link = call_link_accept(links->loop, connection,
                                  &(struct link_hooks){link, NULL, on_received, on_broken});
    if (link->link == NULL) return NULL;
    MHD_suspend_connection(connection);
    link->messages = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, message_destroy);
    return g_steal_pointer(&link);
}

void server_link_end(struct server_link *link)
{
    if (link->link == NULL) return;
    g_autoptr(GList) messages = g_hash_table_get_values(link->messages);
    EACH_LINKED (struct message, message, messages)
        abandon(message);
    call_link_send(link->link, &(struct link_frame){.kind = FRAME_GOODBYE});
    call_link_close(g_steal_pointer(&link->link));
    MHD_resume_connection(link->connection);
    link->links->wake(link->links->data);
}

void server_link_free(struct server_link *link)
{
    g_assert(link->link == NULL);
    g_hash_table_unref(link->messages);
    g_free(link);
}
