#include "agent/messages/outbox_sender.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include <inttypes.h>
#include <string.h>

#define ATTEMPT_MS 30000 /* enough to wake the recipient, or to restart it on another node */
#define PAUSE_MIN_MS 50
#define PAUSE_MAX_MS 10000
#define PARK_FROM_MS 1000     /* of a pause; parking costs two commits */
#define ATTEMPTS_MAX 32       /* in progress for one child, besides those that it awaits */
#define POLL_MS 20            /* for a turn among these, or for a commit */
#define REPORT_AFTER_MS 10000 /* of failed attempts */
#define REPORT_AGAIN_MS 300000

struct outbox_sender {
    uv_loop_t *loop;
    const struct child_caller *caller;
    struct channels *channels;
    struct states *states;
    GHashTable *deliveries; /* set of struct delivery */
    GHashTable *attempts;   /* name → how many are in progress */
};

struct delivery {
    struct outbox_sender *sender;
    struct channel_origin origin; /* the epoch that delivers it, and the process that awaits it */
    bool is_awaited;              /* channel_return is owed */
    bool is_new;                  /* no other agent or epoch has had it */
    bool was_too_large;           /* see struct send_failure */
    char id[OUTBOX_ID_SIZE + 1];
    char *line;      /* the JSON object */
    char *recipient; /* for people */
    struct child_call call;
    uint64_t unpark_ms; /* when to write the time of the next attempt again */
    uint32_t attempt_s; /* when the current attempt began, since 1970 */
    char *refusal;      /* the error with which it is being returned; NULL: it is being delivered */
    char *refusal_detail;
    struct channel_call *notice; /* the line "undelivered", while it has no reply */
    uint64_t pause_ms, report_ms;
    struct deadline timer;
};

/* Gives a process that awaits the delivery its result, as channel_return does. */
static void end_wait(struct delivery *delivery, const char *key, const char *value)
{
    if (!delivery->is_awaited) return;
    delivery->is_awaited = false;
    channel_return(delivery->sender->channels, &delivery->origin, key,
                   (struct json_text){value, value != NULL ? strlen(value) : 0});
}

static void delivery_free(void *data)
{
    struct delivery *delivery = data;
    if (delivery->notice != NULL) channel_cancel(delivery->notice);
    end_wait(delivery, NULL, NULL);
    child_call_clear(&delivery->call);
    g_free(delivery->line);
    g_free(delivery->recipient);
    g_free(delivery->refusal);
    g_free(delivery->refusal_detail);
    deadline_close_and_free(&delivery->timer);
}

/* Returns the new number of the child's attempts in progress. */
static int count_attempts(const struct delivery *delivery, int change)
{
    GHashTable *attempts = delivery->sender->attempts;
    int count = GPOINTER_TO_INT(g_hash_table_lookup(attempts, delivery->origin.name)) + change;
    if (count == 0) g_hash_table_remove(attempts, delivery->origin.name);
    else g_hash_table_insert(attempts, g_strdup(delivery->origin.name), GINT_TO_POINTER(count));
    return count;
}

static void set_since(const struct delivery *delivery, uint32_t since_s)
{
    states_set_send_since(delivery->sender->states, delivery->origin.name, delivery->origin.epoch,
                          delivery->id, since_s);
}

static void report(const struct delivery *delivery, const char *what, const char *detail)
{
    g_autofree char *text =
        g_strdup_printf("its message to %s %s: %s", delivery->recipient, what, detail);
    states_report_send_error(delivery->sender->states, delivery->origin.name,
                             delivery->origin.epoch, text);
}

/* Frees the delivery. */
static void finish(struct delivery *delivery)
{
    struct outbox_sender *sender = delivery->sender;
    states_end_send(sender->states, delivery->origin.name, delivery->origin.epoch, delivery->id);
    g_hash_table_remove(sender->deliveries, delivery);
}

static bool has_live_waiter(const struct delivery *delivery)
{
    const struct channel_origin *origin = &delivery->origin;
    return delivery->is_awaited && channel_is_open(delivery->sender->channels, origin->name,
                                                   origin->epoch, origin->incarnation);
}

static void try_again(struct delivery *delivery, const char *detail)
{
    uint64_t now_ms = clock_boot_ms();
    if (now_ms >= delivery->report_ms) {
        delivery->report_ms = now_ms + REPORT_AGAIN_MS;
        report(delivery, "is delayed", detail);
    }
    delivery->pause_ms = CLAMP(2 * delivery->pause_ms, PAUSE_MIN_MS, PAUSE_MAX_MS);
    deadline_set(&delivery->timer, now_ms + delivery->pause_ms);
    /* Otherwise the next agent, or the next epoch, would have to assume that it was delivered. */
    if (delivery->pause_ms >= PARK_FROM_MS && delivery->call.since_s == 0) set_since(delivery, 0);
}

/* ------------------------------------------------------------------ returning a message */

static void drop(struct delivery *delivery)
{
    report(delivery, "has been dropped",
           delivery->refusal_detail ?: "its sender did not finish handling its return");
    finish(delivery);
}

static void on_notice_done(enum channel_outcome outcome, const struct channel_line *line,
                           void *data)
{
    struct delivery *delivery = data;
    delivery->notice = NULL;
    /* The removal is queued behind the changes of the reply, and is dropped with them. */
    bool is_stored =
        outcome == CHANNEL_DONE &&
        states_await_commit(delivery->sender->states, delivery->origin.name, NULL) <= WRITE_PENDING;
    if (!is_stored || channel_error_is_transient(line->error))
        try_again(delivery, "it was refused, and its sender has not handled that");
    else if (line->error.size > 0) drop(delivery);
    else finish(delivery);
}

/* The notice's body, and the members after it. For g_free. */
static char *describe_return(const struct delivery *delivery)
{
    struct json_text members = outbox_line_members(delivery->line);
    GString *text = g_string_new(NULL);
    g_string_printf(text, "{%.*s,\"error\":%s}", (int)members.size, members.text,
                    delivery->refusal);
    if (has_live_waiter(delivery))
        g_string_append_printf(text, ",\"send_id\":%" PRIu64, delivery->origin.id);
    return g_string_free(text, FALSE);
}

/* A process that awaits the message gets a notice too, and not a result, because the message must
 * stay in the outbox until the reaction to its refusal is committed. */
static bool send_notice(struct delivery *delivery, const char *receipt_id)
{
    const struct outbox_sender *sender = delivery->sender;
    g_autofree char *body = describe_return(delivery);
    struct channel_request request = {.name = delivery->origin.name,
                                      .epoch = delivery->origin.epoch,
                                      .type = "undelivered",
                                      .key = "body",
                                      .value = {body, strlen(body)},
                                      .timeout_ms = ATTEMPT_MS,
                                      .sender = SENDER_AGENT,
                                      /* A stop waits for the handler that awaits it. */
                                      .control = has_live_waiter(delivery),
                                      .is_idempotent = true,
                                      .done = on_notice_done,
                                      .data = delivery};
    enum channel_outcome refusal;
    delivery->notice = channel_call(sender->channels, &request, &refusal);
    if (delivery->notice == NULL) return false;
    states_begin_call(sender->states, &request, delivery->notice, receipt_id);
    end_wait(delivery, NULL, NULL);
    return true;
}

/* The notice is a call with an idempotency key, so that the sender reacts to it only once. Returns
 * ADMISSION_REPLAY after freeing the delivery, if it has done so. */
static enum admission admit_notice(struct delivery *delivery, char receipt_id[RECEIPT_ID_SIZE + 1])
{
    receipt_id_make(receipt_id, "undelivered", delivery->id, (struct json_text){"", 0});
    struct call_receipt receipt;
    enum admission admission =
        states_admit(delivery->sender->states, delivery->origin.name, delivery->origin.epoch,
                     (struct arrival){.receipt_id = receipt_id}, &receipt);
    if (admission != ADMISSION_REPLAY) return admission;
    if (receipt.kind == RECEIPT_REPLY || receipt.kind == RECEIPT_NO_REPLY) finish(delivery);
    else drop(delivery);
    return ADMISSION_REPLAY;
}

static void return_to_sender(struct delivery *delivery)
{
    char receipt_id[RECEIPT_ID_SIZE + 1];
    enum admission admission = admit_notice(delivery, receipt_id);
    if (admission == ADMISSION_REPLAY) return;
    if (admission != ADMISSION_DELIVER || !send_notice(delivery, receipt_id))
        try_again(delivery, "it was refused, and its sender cannot be told yet");
}

/* ------------------------------------------------------------------ delivering a message */

static void refuse(struct delivery *delivery, struct child_call_result result)
{
    /* An earlier attempt may have been handled by a key that has been deleted since. */
    if (result.delivered == DELIVERED_NO && delivery->call.since_s != 0 &&
        strcmp(result.code, fault_code_name(FAULT_INVALID)) != 0)
        result.delivered = DELIVERED_UNKNOWN;
    delivery->refusal = child_call_describe_failure(&result);
    delivery->refusal_detail = g_strdup(result.detail);
    delivery->pause_ms = 0;
    return_to_sender(delivery);
}

/* The message has taken effect, so it must not be returned. */
static void finish_without_reply(struct delivery *delivery, const struct child_call_result *result)
{
    g_autofree char *error = child_call_describe_failure(result);
    end_wait(delivery, "error", error);
    finish(delivery);
}

static void on_result(const struct child_call_result *result, void *data)
{
    struct delivery *delivery = data;
    count_attempts(delivery, -1);
    if (result->code == NULL) {
        end_wait(delivery, "body", result->body);
        finish(delivery);
        return;
    }
    struct send_failure failure = {.code = result->code,
                                   .is_delivered = result->delivered == DELIVERED_YES,
                                   .attempts = delivery->call.attempts,
                                   .was_too_large = delivery->was_too_large,
                                   .is_transient_error = result->delivered == DELIVERED_YES &&
                                                         channel_error_is_transient(result->error),
                                   .is_backed_up = states_outbox_is_backed_up(
                                       delivery->sender->states, delivery->origin.name)};
    delivery->was_too_large = strcmp(result->code, fault_code_name(FAULT_TOO_LARGE)) == 0;
    switch (outbox_step_after(&failure, has_live_waiter(delivery))) {
    case SEND_DONE: finish_without_reply(delivery, result); break;
    case SEND_REFUSED: refuse(delivery, *result); break;
    case SEND_AGAIN:
        if (result->delivered == DELIVERED_UNKNOWN && delivery->call.since_s == 0)
            delivery->call.since_s = delivery->attempt_s;
        /* The recipient has found no receipt, so no earlier attempt has had an effect. */
        if (failure.is_transient_error) delivery->call.since_s = 0;
        try_again(delivery, result->detail);
    }
}

static void attempt(struct delivery *delivery, enum send_permit permit)
{
    struct outbox_sender *sender = delivery->sender;
    uint64_t now_ms = clock_boot_ms();
    uint32_t date_s = (uint32_t)(session_date_ms(sender->caller->session) / 1000);
    if (permit == SEND_PARKED && now_ms >= delivery->unpark_ms) {
        delivery->unpark_ms =
            now_ms + PAUSE_MAX_MS; /* it is repeated in case the change is dropped */
        set_since(delivery, date_s);
    }
    bool has_turn = delivery->is_awaited || count_attempts(delivery, 0) < ATTEMPTS_MAX;
    if (permit == SEND_PARKED || !has_turn) {
        deadline_set(&delivery->timer, now_ms + POLL_MS);
        return;
    }
    delivery->unpark_ms = 0;
    delivery->attempt_s = date_s;
    count_attempts(delivery, 1);
    child_call_attempt(&delivery->call, sender->caller, on_result, delivery);
}

static void on_timer(void *data)
{
    struct delivery *delivery = data;
    const struct channel_origin *origin = &delivery->origin;
    enum send_permit permit = states_find_send_permit(delivery->sender->states, origin->name,
                                                      origin->epoch, delivery->id);
    if (permit == SEND_WITHDRAWN) {
        g_hash_table_remove(delivery->sender->deliveries, delivery);
        return;
    }
    if (delivery->refusal != NULL) {
        return_to_sender(delivery);
        return;
    }
    struct fault fault;
    char receipt_id[RECEIPT_ID_SIZE + 1];
    bool is_first = delivery->call.body == NULL;
    /* An earlier agent may have returned it. */
    if (is_first && !delivery->is_new && admit_notice(delivery, receipt_id) == ADMISSION_REPLAY)
        return;
    struct json_text line = {delivery->line, strlen(delivery->line)};
    if (!is_first || child_call_read(&delivery->call, origin, line, &fault))
        attempt(delivery, permit);
    else
        refuse(delivery, (struct child_call_result){.code = fault_code_name(fault.code),
                                                    .detail = fault.detail});
}

/* For g_free. */
static char *describe_recipient(struct json_text line)
{
    struct json_text to = {"\"\"", 2}, key = {"\"\"", 2};
    json_text_member(line, "to", &to);
    bool has_key = json_text_member(line, "key", &key);
    json_text_plain_string(to, &to);
    json_text_plain_string(key, &key);
    return g_strdup_printf("%.*s%s%.*s", (int)to.size, to.text, has_key ? "/" : "", (int)key.size,
                           key.text);
}

static void begin(const char *name, uint64_t epoch, const struct outbox_message *message,
                  bool is_new, void *data)
{
    struct outbox_sender *sender = data;
    struct delivery *delivery = g_new(struct delivery, 1);
    *delivery = (struct delivery){.sender = sender,
                                  .origin = {.epoch = epoch, .incarnation = message->incarnation},
                                  .line = g_strndup(message->line.text, message->line.size),
                                  .recipient = describe_recipient(message->line),
                                  .call = {.idempotency_key = g_strdup(message->id),
                                           .timeout_ms = ATTEMPT_MS,
                                           .since_s = is_new ? 0 : message->since_s},
                                  .is_new = is_new,
                                  .report_ms = clock_boot_ms() + REPORT_AFTER_MS};
    g_strlcpy(delivery->origin.name, name, sizeof delivery->origin.name);
    g_strlcpy(delivery->id, message->id, sizeof delivery->id);
    struct json_text id;
    if (message->epoch == epoch && json_text_member(message->line, "id", &id)) {
        delivery->origin.id = g_ascii_strtoull(id.text, NULL, 10);
        delivery->is_awaited = channel_expect_result(sender->channels, &delivery->origin);
    }
    deadline_open(&delivery->timer, sender->loop, on_timer, delivery);
    deadline_set(&delivery->timer, 0);
    g_hash_table_add(sender->deliveries, delivery);
}

struct outbox_sender *outbox_sender_open(uv_loop_t *loop, const struct child_caller *caller,
                                         struct channels *channels, struct states *states)
{
    struct outbox_sender *sender = g_new(struct outbox_sender, 1);
    *sender = (struct outbox_sender){loop,
                                     caller,
                                     channels,
                                     states,
                                     g_hash_table_new_full(NULL, NULL, delivery_free, NULL),
                                     g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL)};
    states_set_sender(states, begin, sender);
    return sender;
}

void outbox_sender_close(struct outbox_sender *sender)
{
    states_set_sender(sender->states, NULL, NULL);
    g_hash_table_destroy(sender->deliveries);
    g_hash_table_destroy(sender->attempts);
    g_free(sender);
}
