/* messages.c — messages and calls to a name, or to all members of a group.
 *
 * They bypass the log and the leader: this server finds the child in its own copy of the state, and
 * sends the message to the agent with the child's epoch. If that copy is outdated, or the child is
 * not ready, the agent refuses. call_retry.h decides whether and when it is sent again. */

#include "http/api/messages.h"
#include "http/agents/agent_links.h"
#include "http/agents/call_retry.h"
#include "http/api/handlers.h"
#include "http/api/waiting.h"
#include "http/auth/auth.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/httpd/problem.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/worker_health.h"

#include <string.h>

/* Requests in progress for one name in one thread. The second limit applies while messages occupy
 * half of the thread's connections, so that stuck children cannot take the rest. */
#define BACKLOG_MAX 1024u
#define BACKLOG_CROWDED_MAX 8u

struct recipient {
    struct agent_message message; /* first, for on_result */
    struct delivery *delivery;
    bool finished, maybe_delivered;
    bool is_delivered;    /* certainly, although it has failed */
    char *error;          /* the JSON of the child's error, or NULL */
    const char *status;   /* as in a Reply */
    enum fault_code code; /* while it waits: the result if its time runs out */
    char *text;           /* the reply, or the detail of `code` */
    uint64_t took_ms;
};

struct delivery {
    struct request *request;
    struct message_target target;
    bool call, to_group;
    bool synchronized; /* this server has tried to catch up with the leader, or need not */
    bool maybe_behind; /* it has tried in vain */
    unsigned *backlog; /* in thread->backlogs; NULL: not admitted */
    struct call_retry retry;
    Brood__Verdict__Outcome start; /* of a worker, at the last attempt; otherwise PENDING */
    struct json_text body;         /* owned; one line */
    struct recipient *recipients;
    size_t count, unfinished, reply_bytes;
};

static void attempt(struct request *request, enum wake_reason reason);

static uint64_t now_ms_of(const struct delivery *delivery)
{
    return http_thread_now_ms(delivery->request->thread);
}

/* ------------------------------------------------------------------ responses */

static void respond_with_childs_failure(const struct recipient *recipient,
                                        const struct fault *fault)
{
    Brood__Problem problem = problem_from_fault(fault);
    const char *error = recipient->error != NULL ? recipient->error : "";
    Brood__JsonValue *value = JSON_VALUE(error, strlen(error));
    if (recipient->error != NULL) problem.error = value;
    Brood__JsonValue *yes = JSON_VALUE("\"yes\"", strlen("\"yes\""));
    if (recipient->is_delivered) problem.delivered = yes;
    response_problem_document(recipient->delivery->request, problem);
}

static void respond_for_one(struct delivery *delivery)
{
    struct request *request = delivery->request;
    struct recipient *recipient = delivery->recipients;
    if (recipient->code != FAULT_NONE) {
        struct fault fault;
        fault_set(&fault, recipient->code, "", "'%s': %s", delivery->target.name, recipient->text);
        if (recipient->is_delivered || recipient->error != NULL)
            respond_with_childs_failure(recipient, &fault);
        else if (delivery->start == OUTCOME(PENDING)) response_fault(request, &fault);
        else wait_respond_failure(request, delivery->start, &fault);
    } else if (delivery->call) {
        response_json(request, MHD_HTTP_OK, g_steal_pointer(&recipient->text));
    } else {
        Brood__SendResponse response = BROOD__SEND_RESPONSE__INIT;
        response.name = recipient->message.frame.name;
        response_message(request, MHD_HTTP_ACCEPTED, &response.base);
    }
}

static Brood__JsonValue *reply_new(struct recipient *recipient)
{
    Brood__Reply reply = BROOD__REPLY__INIT;
    Brood__FailedReply failed = BROOD__FAILED_REPLY__INIT;
    reply.name = failed.name = recipient->message.frame.name;
    reply.ms = failed.ms = recipient->took_ms;
    if (recipient->code == FAULT_NONE) {
        reply.body = JSON_VALUE(recipient->text, strlen(recipient->text));
        return json_value_new(json_encode_text(&reply.base, NULL));
    }
    failed.status = (char *)recipient->status;
    failed.code = (char *)fault_code_name(recipient->code);
    failed.detail = recipient->text;
    failed.delivered = (char *)(recipient->maybe_delivered ? "unknown" : "no");
    if (recipient->is_delivered) failed.delivered = (char *)"yes";
    const char *error = recipient->error != NULL ? recipient->error : "";
    Brood__JsonValue *value = JSON_VALUE(error, strlen(error));
    if (recipient->error != NULL) failed.error = value;
    return json_value_new(json_encode_text(&failed.base, NULL));
}

static void respond_for_group(struct delivery *delivery)
{
    message_autofree Brood__Replies *list = message_new(&brood__replies__descriptor);
    list->replies = g_new(Brood__JsonValue *, delivery->count);
    for (size_t i = 0; i < delivery->count; i++)
        if (delivery->call || delivery->recipients[i].code != FAULT_NONE)
            list->replies[list->n_replies++] = reply_new(&delivery->recipients[i]);
    Brood__GroupSendResponse sent = BROOD__GROUP_SEND_RESPONSE__INIT;
    sent.count = (uint32_t)(delivery->count - list->n_replies);
    sent.n_failed = list->n_replies;
    sent.failed = list->replies;
    if (delivery->call) response_message(delivery->request, MHD_HTTP_OK, &list->base);
    else response_message(delivery->request, MHD_HTTP_ACCEPTED, &sent.base);
}

/* ------------------------------------------------------------------ waiting */

static void cancel(struct request *request)
{
    struct delivery *delivery = request->data;
    for (size_t i = 0; i < delivery->count; i++)
        if (delivery->recipients[i].message.link != NULL)
            agent_links_cancel(&delivery->recipients[i].message);
}

/* Responds if every recipient has its result. Otherwise waits for the next attempt or the end. */
static void proceed(struct delivery *delivery)
{
    struct request *request = delivery->request;
    if (delivery->unfinished == 0) {
        request_stop_waiting(request);
        if (delivery->to_group) respond_for_group(delivery);
        else respond_for_one(delivery);
        return;
    }
    bool watches = call_retry_is_scheduled(&delivery->retry) && !delivery->to_group;
    waiters_remove(request->thread->waiters, &request->wait.waiter);
    request->wait.waiter.interest =
        (struct waiter_interest){.kind = watches ? WAITER_CHILD : WAITER_TIME,
                                 .name = watches ? delivery->target.name : NULL,
                                 .state = -1};
    request->wait.waiter.after = request->response.shown_index;
    request->wait.waiter.deadline_ms = call_retry_due_ms(&delivery->retry);
    request->wait.cancel = cancel;
    request_wait(request, attempt);
}

static void on_barrier(struct request *request, struct operation *operation)
{
    struct delivery *delivery = request->data;
    delivery->maybe_behind = operation->result.fault.code != FAULT_NONE;
    messages_retry(request);
}

/* Catches up with the leader, because the client may just have changed the child through another
 * server. Without a quorum, the next attempt uses the state as it is. */
static void synchronize(struct delivery *delivery)
{
    delivery->synchronized = delivery->maybe_behind = true;
    struct request *request = delivery->request;
    request->wait.waiter.interest = (struct waiter_interest){.kind = WAITER_TIME, .state = -1};
    request->wait.waiter.deadline_ms =
        call_retry_catch_up_end_ms(&delivery->retry, now_ms_of(delivery));
    request->wait.cancel = cancel;
    request_wait(request, attempt);
    request_barrier(request, on_barrier);
}

/* ------------------------------------------------------------------ the result for a recipient */

/* Takes ownership of `text`. */
static void set_result(struct recipient *recipient, const char *status, enum fault_code code,
                       char *text)
{
    g_free(recipient->text);
    recipient->status = status;
    recipient->code = code;
    recipient->text = text;
}

static void set_maybe_delivered(struct recipient *recipient, bool maybe)
{
    struct request *request = recipient->delivery->request;
    request->maybe_delivered = request->maybe_delivered - recipient->maybe_delivered + maybe;
    recipient->maybe_delivered = maybe;
}

static void finish(struct recipient *recipient)
{
    recipient->finished = true;
    recipient->took_ms = now_ms_of(recipient->delivery) - recipient->delivery->retry.started_ms;
    recipient->delivery->unfinished--;
}

/* The timer is needed besides the child's events: a gate opens, or an agent returns, without one.
 */
static void retry_later(struct recipient *recipient)
{
    struct delivery *delivery = recipient->delivery;
    if (delivery->request->thread->closing) {
        finish(recipient);
        return;
    }
    if (!call_retry_schedule(&delivery->retry, now_ms_of(delivery))) finish(recipient);
}

#define NOT_STORED(reason)                                                                         \
    "the child's new state was not stored, because " reason "; it continues from the stored state"
static_assert(LIMIT_STATE_BYTES == 64 * 1024 && LIMIT_MESSAGE_BYTES == 64 * 1024);
static_assert(LIMIT_RECEIPT_S == 600);

static const struct {
    const char *status;
    enum fault_code code;
    const char *detail;
} failures[FRAME_KINDS] = {
    [FRAME_NOT_READY] = {"not_running", FAULT_UNAVAILABLE,
                         "the child is starting, restarting or stopping"},
    [FRAME_NO_CHANNEL] = {"error", FAULT_CONFLICT, "the child has closed its channel"},
    [FRAME_BUSY] = {"error", FAULT_THROTTLED,
                    "the child has too many messages that it has not read or not replied to"},
    [FRAME_TIMEOUT] = {"timeout", FAULT_TIMEOUT,
                       "the child did not read the message or reply in time"},
    [FRAME_ENDED] = {"error", FAULT_UNKNOWN_OUTCOME,
                     "the child exited or its channel was interrupted: it may or may not have "
                     "acted on the message"},
    [FRAME_TOO_LARGE] = {"error", FAULT_TOO_LARGE, "the child's reply exceeds the size limit"},
    [FRAME_STATE_UNAVAILABLE] = {"error", FAULT_UNAVAILABLE,
                                 "the child's node needs a leader to fetch or store its state"},
    [FRAME_IN_PROGRESS] = {"error", FAULT_UNAVAILABLE,
                           "an earlier call with this Idempotency-Key is still in progress"},
    [FRAME_KEY_REUSED] = {"error", FAULT_CONFLICT,
                          "this Idempotency-Key was used for a call with a different body"},
    [FRAME_TOO_MANY_KEYS] =
        {"error", FAULT_THROTTLED,
         "the child has had " G_STRINGIFY(
             LIMIT_CURRENT_RECEIPTS) " calls with an Idempotency-Key in the last ten minutes"},
    [FRAME_HELD] = {"error", FAULT_THROTTLED,
                    "the child has sent messages to a recipient whose inbox is full"},
    [FRAME_REPLY_GONE] = {"error", FAULT_GONE,
                          "the call with this Idempotency-Key has already taken effect, but its "
                          "reply is no longer kept"},
    [FRAME_INTERRUPTED] =
        {"error", FAULT_GONE,
         "the call with this Idempotency-Key has failed or was interrupted after it had stored a "
         "part of its changes. That part stays in effect, so it is not repeated"},
    [FRAME_STATE_UNKNOWN] = {"error", FAULT_UNKNOWN_OUTCOME,
                             "the child replied, but no leader has confirmed that its state or "
                             "files are stored: the call may or may not take effect"},
    [FRAME_STATE_NO_QUORUM] = {"error", FAULT_UNAVAILABLE, NOT_STORED("no leader is reachable")},
    [FRAME_STATE_TOO_LARGE] =
        {"error", FAULT_TOO_LARGE,
         NOT_STORED(
             "the state or the reply exceeds the limit of 64 KiB") ". Keep larger data in saved "
                                                                   "files, under BROOD_DATA_DIR"},
    [FRAME_STATE_INVALID] = {"error", FAULT_CONFLICT,
                             NOT_STORED("its 'alarm_at', 'delete' or 'send' is invalid")},
    [FRAME_STATE_LIMIT] = {"error", FAULT_THROTTLED,
                           NOT_STORED("its service has reached on_demand.max_state_bytes")},
    [FRAME_STATE_NO_SPACE] = {"error", FAULT_UNAVAILABLE,
                              NOT_STORED("the leader's disk is nearly full")},
    [FRAME_STATE_DISCARDED] = {"error", FAULT_UNAVAILABLE,
                               NOT_STORED("its process is being replaced, or its key deleted")},
};

/* The error can be any JSON. A string, or the `detail` of an object, explains it. */
static void set_childs_error(struct recipient *recipient, struct json_text error)
{
    g_autoptr(cJSON) parsed = json_parse(error.text, error.size, NULL);
    const char *code = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(parsed, "code"));
    const char *detail = cJSON_GetStringValue(
        cJSON_IsObject(parsed) ? cJSON_GetObjectItemCaseSensitive(parsed, "detail") : parsed);
    bool is_too_large = g_strcmp0(code, fault_code_name(FAULT_TOO_LARGE)) == 0;
    set_result(recipient, "error", is_too_large ? FAULT_TOO_LARGE : FAULT_REJECTED,
               g_strdup(detail != NULL ? detail : "the child has replied with an error"));
    recipient->error = g_strndup(error.text, error.size);
}

static void on_result(struct agent_message *message, const struct link_frame *result,
                      const char *error)
{
    struct recipient *recipient = (struct recipient *)message;
    struct delivery *delivery = recipient->delivery;
    struct json_text body = result->body.size > 0 ? result->body : (struct json_text){"null", 4};
    enum frame_kind kind = result->kind;
    if (error != NULL) {
        set_result(recipient, "error", failures[kind].code,
                   g_strconcat("the child's agent cannot be reached: ", error, NULL));
    } else if (kind == FRAME_ERROR || kind == FRAME_PARTIAL_ERROR) {
        set_childs_error(recipient, body);
    } else if (kind != FRAME_DONE) {
        set_result(recipient, failures[kind].status, failures[kind].code,
                   g_strdup(failures[kind].detail));
    } else if (delivery->reply_bytes + body.size > LIMIT_REPLIES_BYTES) {
        set_result(recipient, "error", FAULT_TOO_LARGE,
                   g_strdup("the total size of the replies exceeds the limit"));
    } else {
        delivery->reply_bytes += body.size;
        set_result(recipient, "ok", FAULT_NONE, g_strndup(body.text, body.size));
    }
    recipient->is_delivered = kind > FRAME_DONE && kind < FRAME_PARTIAL_ERROR;
    set_maybe_delivered(recipient, call_retry_maybe_delivered(kind));
    if (call_retry_may_repeat(kind)) retry_later(recipient);
    else finish(recipient);
    proceed(delivery);
}

/* ------------------------------------------------------------------ attempts */

static void set_absent(struct recipient *recipient, const struct state *state, const char *name)
{
    enum fault_code code = FAULT_NOT_FOUND;
    const char *detail = "name not found";
    if (state_name(state, name) != NULL) {
        code = FAULT_CONFLICT;
        detail = "it is a registered name, not a child, so it has no channel";
    } else if (state_service(state, name) != NULL) {
        detail = "it is a service: specify one of its replicas or keys, or use the group with the "
                 "same name";
    } else if (recipient->delivery->target.wake != NULL) {
        code = FAULT_UNAVAILABLE;
        detail = "the worker has not been started yet";
    } else if (state_sleeper(state, name) != NULL) {
        code = FAULT_CONFLICT;
        detail = "the key is asleep; a request wakes it";
    } else if (recipient->delivery->maybe_behind) {
        code = FAULT_NO_LEADER;
        detail = "the name is unknown to this server, which cannot reach a leader";
    }
    set_result(recipient, "not_running", code, g_strdup(detail));
}

/* A surge replica starts without the child's state, and its own is dropped with it. */
static bool lacks_state(const struct state *state, const struct child_record *child)
{
    if (!child->rare->surge) return false;
    g_autofree char *name = surge_original_name(child->name);
    const struct child_record *original = state_child(state, name);
    return child->spec->hands_off || (original != NULL && original->stored != NULL);
}

/* Sends the message if the child has a node. Otherwise records why not, and returns whether waiting
 * can help. With the read lock held. */
static bool send_to_child(struct recipient *recipient, const struct state *state,
                          const struct child_record *child)
{
    struct delivery *delivery = recipient->delivery;
    const struct node_record *node = child->node == NULL ? NULL : state_node(state, child->node);
    if (!child->spec->channel) {
        set_result(recipient, "error", FAULT_CONFLICT,
                   g_strdup("the child has no channel: its spec does not set \"channel\": true"));
        return false;
    }
    if (lacks_state(state, child)) {
        set_result(recipient, "error", FAULT_CONFLICT,
                   g_strdup("it is a surge replica, which does not have the child's state"));
        return false;
    }
    bool has_leader = http_thread_status(delivery->request->thread)->leader_id != 0;
    enum call_step step = call_retry_step_for_child(child, has_leader);
    if (step != CALL_SEND || node == NULL) {
        bool is_over = step == CALL_FAIL;
        set_result(recipient, "not_running",
                   is_over && delivery->target.wake == NULL ? FAULT_CONFLICT : FAULT_UNAVAILABLE,
                   g_strdup_printf("the child is not running; its state is %s%s%s",
                                   render_child_state(child->state),
                                   child->reason[0] == '\0' ? "" : ": ", child->reason));
        return !is_over;
    }
    recipient->message.frame.epoch = child->epoch;
    recipient->message.frame.timeout_ms =
        call_retry_remaining_ms(&delivery->retry, now_ms_of(delivery));
    if (agent_links_send(delivery->request->thread->links, node->registration->http,
                         node->registration->http_key, &recipient->message))
        set_maybe_delivered(recipient, true);
    else
        set_result(recipient, "error", FAULT_THROTTLED,
                   g_strdup("too many messages are queued for the child's node"));
    return true;
}

/* Records the result if the recipient is a worker that cannot start. With the read lock held. */
static void evaluate_start(struct recipient *recipient, const struct state *state)
{
    struct delivery *delivery = recipient->delivery;
    delivery->start = OUTCOME(PENDING);
    if (delivery->target.wake == NULL || delivery->request->caller.denial != NULL) return;
    /* Without a leader the record may be outdated, and only the agent knows. */
    if (http_thread_status(delivery->request->thread)->leader_id == 0) return;
    struct fault fault;
    uint64_t now_ms = shared_state_steady_ms(delivery->request->thread->plane->state);
    delivery->start =
        key_start_outcome(state, delivery->target.name, delivery->target.since, now_ms, &fault);
    if (delivery->start != OUTCOME(PENDING))
        set_result(recipient, "error", fault.code, g_strdup(fault.detail));
}

/* Records the result if a client has to wait for a full inbox. Other children do not, because two
 * of them could wait for each other. With the read lock held. */
static bool hold_back(struct recipient *recipient, const struct state *state, const char *name)
{
    if (recipient->message.frame.kind == FRAME_CHILD_CALL) return false;
    const char *full = state_sender_held_by(state, name);
    if (full == NULL) return false;
    set_result(recipient, "error", FAULT_THROTTLED,
               g_strdup_printf("it has sent messages to '%s', whose inbox is full", full));
    return true;
}

/* Returns false if the recipient's result is final, as far as this server's state shows. */
static bool try_recipient(struct recipient *recipient)
{
    struct delivery *delivery = recipient->delivery;
    struct request *request = delivery->request;
    const struct message_target *target = &delivery->target;
    const char *name = delivery->to_group ? recipient->message.frame.name : target->name;
    const struct state *state = request_read_lock(request);
    const struct child_record *child = state_child(state, name);
    const struct fault *denial = request->caller.denial;
    bool continues = false;
    evaluate_start(recipient, state);
    bool may_start = delivery->start == OUTCOME(PENDING);
    if (denial != NULL) set_result(recipient, "error", denial->code, g_strdup(denial->detail));
    else if (may_start && hold_back(recipient, state, name)) continues = true;
    else if (may_start && child == NULL) set_absent(recipient, state, name);
    else if (may_start) continues = send_to_child(recipient, state, child);
    bool is_sent = recipient->message.link != NULL;
    bool wakes = target->wake != NULL && may_start && recipient->code == FAULT_UNAVAILABLE;
    struct child_record *sleeper = NULL;
    if (wakes && child != NULL) sleeper = child_ref(child);
    request_read_unlock(request);

    if (wakes && is_sent) { /* the child was not ready last time; its agent has the last word */
        target->wake(request, sleeper, target->data, &(struct fault){0});
    } else if (wakes) {
        struct fault fault;
        continues = target->wake(request, sleeper, target->data, &fault);
        if (!continues) set_result(recipient, "error", fault.code, g_strdup(fault.detail));
        else if (http_thread_status(request->thread)->leader_id == 0)
            set_result(recipient, "not_running", FAULT_UNAVAILABLE,
                       g_strdup("the worker is not running, and cannot start without a leader"));
    }
    child_unref(sleeper);
    if (continues && !is_sent) retry_later(recipient);
    return continues;
}

/* Each token and each calling child has its own keys, so that nobody gets another's reply. */
static void find_receipt_id(const struct delivery *delivery, bool from_child, char *id)
{
    struct request *request = delivery->request;
    if (!delivery->call || request->write.idempotency_key == NULL) return;
    g_autofree char *caller = from_child
                                  ? g_strconcat("child:", request_parameter(request, "from"), NULL)
                                  : g_strconcat("token:", auth_caller(request).token, NULL);
    receipt_id_make(id, caller, request->write.idempotency_key, delivery->body);
}

static void set_recipients(struct delivery *delivery, const char *const *names, size_t count)
{
    bool from_child = delivery->request->route->right == RIGHT_AGENT;
    char receipt_id[RECEIPT_ID_SIZE + 1] = "";
    find_receipt_id(delivery, from_child, receipt_id);
    delivery->recipients = g_new0(struct recipient, count);
    delivery->count = delivery->unfinished = count;
    for (size_t i = 0; i < count; i++) {
        struct agent_message *message = &delivery->recipients[i].message;
        delivery->recipients[i].delivery = delivery;
        message->done = on_result;
        if (!delivery->call) message->frame.kind = FRAME_SEND;
        else message->frame.kind = from_child ? FRAME_CHILD_CALL : FRAME_CALL;
        message->frame.body = delivery->body;
        memcpy(message->frame.receipt_id, receipt_id, sizeof receipt_id);
        g_strlcpy(message->frame.name, names[i], sizeof message->frame.name);
    }
}

/* False after responding with a problem. */
static bool find_members(struct delivery *delivery)
{
    struct request *request = delivery->request;
    g_autoptr(GPtrArray) names = g_ptr_array_new();
    request_stop_waiting(request);
    const struct state *state = request_read_lock(request);
    EACH_CHILD (child, walk_members_and_replicas(state, delivery->target.name, NULL))
        if (!lacks_state(state, child)) g_ptr_array_add(names, child->name);
    if (names->len <= LIMIT_CALL_MEMBERS)
        set_recipients(delivery, (const char *const *)names->pdata, names->len);
    request_read_unlock(request);
    if (names->len <= LIMIT_CALL_MEMBERS) return true;
    return response_problem(request, FAULT_LIMIT, "",
                            "group '%s' has %u members, which exceeds the limit of %d recipients "
                            "for one message",
                            delivery->target.name, names->len, LIMIT_CALL_MEMBERS);
}

static enum call_progress progress_of(const struct recipient *recipient)
{
    if (recipient->message.link != NULL) return CALL_SENT;
    return recipient->text == NULL ? CALL_UNTRIED : CALL_UNDELIVERED;
}

static void attempt(struct request *request, enum wake_reason reason)
{
    (void)reason;
    struct delivery *delivery = request->data;
    uint64_t now_ms = now_ms_of(delivery);
    if (delivery->count == 0 && !find_members(delivery)) return;
    call_retry_begin_attempt(&delivery->retry);
    EACH_IN (struct recipient, recipient, delivery->recipients, delivery->count) {
        if (recipient->finished) continue;
        enum call_progress progress = progress_of(recipient);
        enum call_step step = call_retry_step(&delivery->retry, progress, now_ms);
        if (step == CALL_WAIT) continue;
        if (step == CALL_SEND) {
            if (try_recipient(recipient)) continue;
            /* With a wake-up in progress as its operation, this server has been the leader. */
            if (!delivery->synchronized && request->wait.operation == NULL) {
                synchronize(delivery);
                return;
            }
        } else if (progress == CALL_SENT) {
            set_maybe_delivered(recipient, agent_links_cancel(&recipient->message));
            set_result(recipient, "timeout",
                       recipient->maybe_delivered ? FAULT_TIMEOUT : FAULT_UNAVAILABLE,
                       g_strdup("timed out waiting for the child's agent"));
        }
        finish(recipient);
    }
    proceed(delivery);
}

void messages_retry(struct request *request)
{
    if (request->wait.woken != attempt) return;
    waiters_remove(request->thread->waiters, &request->wait.waiter);
    attempt(request, WAKE_EVENT);
}

/* ------------------------------------------------------------------ requests */

static void free_delivery(void *data)
{
    struct delivery *delivery = data;
    struct http_thread *thread = delivery->request->thread;
    if (delivery->backlog != NULL) {
        thread->deliveries--;
        *delivery->backlog -= 1;
        if (*delivery->backlog == 0) g_hash_table_remove(thread->backlogs, delivery->target.name);
    }
    if (delivery->target.free_data != NULL) delivery->target.free_data(delivery->target.data);
    for (size_t i = 0; i < delivery->count; i++) {
        g_free(delivery->recipients[i].text);
        g_free(delivery->recipients[i].error);
    }
    g_free(delivery->recipients);
    g_free((char *)delivery->body.text);
    g_free(delivery);
}

static bool admit(struct delivery *delivery, struct fault *fault)
{
    struct http_thread *thread = delivery->request->thread;
    const char *name = delivery->target.name;
    unsigned *backlog = g_hash_table_lookup(thread->backlogs, name);
    if (backlog == NULL) {
        backlog = g_new0(unsigned, 1);
        g_hash_table_insert(thread->backlogs, g_strdup(name), backlog);
    }
    /* About half of the requests that one client may have open. */
    bool is_crowded = thread->deliveries >= thread->connections_max / 12;
    if (*backlog >= (is_crowded ? BACKLOG_CROWDED_MAX : BACKLOG_MAX))
        return fault_set(fault, FAULT_THROTTLED, "", "too many messages to '%s' are in progress",
                         name);
    delivery->backlog = backlog;
    *backlog += 1;
    thread->deliveries++;
    return true;
}

/* Validates the message, admits it, and copies its body. */
static bool accept_message(struct delivery *delivery, struct fault *fault)
{
    struct request *request = delivery->request;
    const char *body = request->body != NULL ? request->body->str : "";
    size_t size = request->body != NULL ? request->body->len : 0;
    if (!request_read_idempotency_key(request, fault)) return false;
    if (delivery->to_group && !name_check(delivery->target.name, "", fault)) return false;
    if (!json_check(body, size, fault)) return false;
    if (!admit(delivery, fault)) return false;
    delivery->body.text = json_text_compact(body, size, &delivery->body.size);
    return true;
}

static void begin(struct request *request, bool to_group, const struct message_target *target)
{
    struct delivery *delivery = g_new(struct delivery, 1);
    *delivery = (struct delivery){.request = request,
                                  .target = *target,
                                  .call = request->route->awaits_reply,
                                  .to_group = to_group,
                                  .start = OUTCOME(PENDING)};
    request_set_data(request, delivery, free_delivery);
    uint64_t timeout_ms = LIMIT_CALL_DEFAULT_MS;
    struct fault fault;
    if (!request_number(request, "timeout_ms", 1, LIMIT_CALL_MS, &timeout_ms)) return;
    if (!request_flag(request, "stale", &request->stale)) return;
    if (!accept_message(delivery, &fault)) {
        response_fault(request, &fault);
        return;
    }
    delivery->synchronized = request->stale || http_thread_status(request->thread)->leads;
    delivery->retry = call_retry_start(now_ms_of(delivery), timeout_ms);
    request->suspension.linger_until_ms = delivery->retry.started_ms + HTTP_LINGER_MS;
    if (!to_group) set_recipients(delivery, &target->name, 1);
    /* No agent would notice that a member is missing from an outdated list. */
    if (to_group && !delivery->synchronized) synchronize(delivery);
    else attempt(request, WAKE_EVENT);
}

void messages_deliver(struct request *request, const struct message_target *target)
{
    begin(request, false, target);
}

void groups_message(struct request *request)
{
    begin(request, true, &(struct message_target){.name = request->arguments[0]});
}
