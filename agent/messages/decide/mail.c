#include "agent/messages/decide/mail.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"

/* With this, an operation takes at most twice its size in a report, which is JSON. */
#define OPERATION_OVERHEAD_BYTES 64
/* What a load counts for, because its response may have a full inbox. */
#define LOAD_BYTES (LIMIT_REPORT_BYTES / 16)
/* Messages whose handlers have yet to commit anything, so that there is room for clients. */
#define OPEN_MESSAGES_MAX 64
/* Of an inbox that is written again, so that it fits into a log entry. The limits of an inbox are
 * far lower. */
#define RESENT_BYTES_MAX (LIMIT_COMMAND_BYTES / 2)

enum load { LOAD_DONE, LOAD_NEEDED, LOAD_IN_FLIGHT };

struct mail {
    struct inbox *committed;
    struct inbox *current; /* with the pending operations */
    uint64_t known_index;  /* all that has arrived until then has been taken */
    enum load load;
    uint64_t resend_index; /* the servers may lack the changes of the messages up to it; or 0 */
    GPtrArray *operations; /* Brood__InboxOperation: the pending ones, oldest first */
    guint sent_count;      /* the first ones are in flight */
    bool is_resending;     /* likewise the inbox */
    size_t pending_bytes;
    uint64_t date_ms; /* of the last operation */
};

struct mail *mail_new(void)
{
    struct mail *mail = g_new(struct mail, 1);
    *mail = (struct mail){.committed = inbox_copy(NULL),
                          .current = inbox_copy(NULL),
                          .operations = g_ptr_array_new_with_free_func(message_free)};
    return mail;
}

void mail_free(struct mail *mail)
{
    inbox_unref(mail->committed);
    inbox_unref(mail->current);
    g_ptr_array_unref(mail->operations);
    g_free(mail);
}

/* ------------------------------------------------------------------ the inbox */

static void apply(struct inbox *inbox, const Brood__InboxOperation *operation, uint64_t date_ms)
{
    if (operation->kind != INBOX_OPERATION(SEND)) inbox_apply(inbox, operation, date_ms, NULL);
}

static void rebuild_current(struct mail *mail)
{
    inbox_unref(mail->current);
    mail->current = inbox_copy(mail->committed);
    EACH_POINTER (const Brood__InboxOperation, operation, mail->operations)
        apply(mail->current, operation, mail->date_ms);
}

/* Later arrivals may have overtaken the response that has `whole`, so they are kept. */
void mail_load(struct mail *mail, const Brood__InboxPart *whole)
{
    if (whole == NULL) return;
    if (!inbox_part_check(whole, NULL)) {
        mail_invalidate(mail);
        return;
    }
    inbox_take_part(mail->committed, whole);
    mail->known_index = MAX(mail->known_index, whole->index);
    rebuild_current(mail);
}

void mail_add_arrivals(struct mail *mail, const Brood__InboxPart *part)
{
    if (!inbox_part_check(part, NULL)) {
        mail_invalidate(mail);
        return;
    }
    if (part->index <= mail->known_index) return;
    Brood__InboxPart arrivals = *part;
    arrivals.after = MAX(part->after, mail->known_index);
    while (arrivals.n_messages > 0 && arrivals.messages[0]->index <= arrivals.after) {
        arrivals.messages++;
        arrivals.n_messages--;
    }
    inbox_take_part(mail->committed, &arrivals);
    inbox_take_part(mail->current, &arrivals);
    mail->known_index = part->index;
}

void mail_invalidate(struct mail *mail)
{
    mail->load = LOAD_NEEDED;
}

void mail_resynchronize(struct mail *mail, bool is_new_era)
{
    if (is_new_era) mail->resend_index = mail->known_index;
    if (mail->resend_index != 0 || inbox_count(mail->committed) > 0) mail_invalidate(mail);
}

const Brood__InboxMessage *mail_find(const struct mail *mail, struct message_id id)
{
    return inbox_find(mail->current, id.index, id.number);
}

/* A retry has the leader's date, and must not wait for a node whose clock is behind. */
static bool is_pausing(const Brood__InboxMessage *message, uint64_t date_ms)
{
    return message->failures > 0 && message->retry_at > date_ms;
}

static struct message_id id_of(const Brood__InboxMessage *message)
{
    return (struct message_id){message->index, message->number};
}

/* The refusal of a call, for which a handler may be waiting. It starts no handler of its own then,
 * and stays open while that one awaits other calls. */
static bool is_refused_call(const Brood__InboxMessage *message)
{
    return message->kind == INBOX_KIND(UNDELIVERED) && message->reply_address != NULL &&
           message->crashes == 0;
}

/* The handlers of messages that have yet to commit anything. */
struct running {
    unsigned count;
    bool is_exclusive; /* a suspect is among them, or waits for them */
};

static struct running find_running(const struct mail *mail, const GArray *open_calls)
{
    struct running running = {0};
    EACH_ELEMENT (const struct open_call, call, open_calls) {
        if (call->kind != OPEN_MESSAGE || call->is_begun) continue;
        const Brood__InboxMessage *message = mail_find(mail, call->message);
        if (message != NULL && is_refused_call(message)) continue;
        running.count++;
        running.is_exclusive |= message != NULL && message->crashes > 0;
    }
    return running;
}

/* Calls are not limited, because the handlers that are running may be waiting for them. */
static bool admit(struct running *running, const Brood__InboxMessage *message)
{
    if (is_refused_call(message)) return true;
    if (running->is_exclusive) return false;
    running->is_exclusive = message->crashes > 0;
    if (running->is_exclusive && running->count > 0) return false;
    if (message->reply_address == NULL && running->count >= OPEN_MESSAGES_MAX) return false;
    running->count++;
    return true;
}

GArray *mail_list_deliverable(const struct mail *mail, const GArray *open_calls, uint64_t date_ms,
                              uint64_t *retry_date_ms)
{
    GArray *ids = g_array_new(FALSE, FALSE, sizeof(struct message_id));
    struct running running = find_running(mail, open_calls);
    g_autoptr(GPtrArray) next = inbox_list_next(mail->current);
    *retry_date_ms = UINT64_MAX;
    EACH_POINTER (const Brood__InboxMessage, message, next) {
        struct message_id id = id_of(message);
        bool is_result = message->kind == INBOX_KIND(RESULT);
        if (!is_result && (mail->load != LOAD_DONE || open_calls_find_message(open_calls, id)))
            continue;
        if (is_result || message->state == INBOX_STATE(BEGUN)) g_array_append_val(ids, id);
        else if (is_pausing(message, date_ms))
            *retry_date_ms = MIN(*retry_date_ms, message->retry_at);
        else if (admit(&running, message)) g_array_append_val(ids, id);
    }
    return ids;
}

/* The time of arrival is not compared, because the node's clock may be behind. */
bool mail_is_due(const struct mail *mail, uint64_t date_ms)
{
    if (mail->load != LOAD_DONE) return true;
    if (inbox_count(mail->current) == 0) return false;
    g_autoptr(GPtrArray) next = inbox_list_next(mail->current);
    EACH_POINTER (const Brood__InboxMessage, message, next)
        if (!is_pausing(message, date_ms)) return true;
    return false;
}

size_t mail_count_messages(const struct mail *mail)
{
    return inbox_count(mail->current);
}

/* ------------------------------------------------------------------ operations */

Brood__InboxOperation *mail_operation_new(Brood__InboxOperation__Kind kind, struct message_id id)
{
    Brood__InboxOperation *operation = message_new(&brood__inbox_operation__descriptor);
    operation->kind = kind;
    MESSAGE_SET(operation, index, id.index);
    MESSAGE_SET(operation, number, id.number);
    return operation;
}

static size_t size_of(const Brood__InboxOperation *operation)
{
    return OPERATION_OVERHEAD_BYTES + brood__inbox_operation__get_packed_size(operation);
}

void mail_add_operation(struct mail *mail, Brood__InboxOperation *operation, uint64_t date_ms)
{
    g_ptr_array_add(mail->operations, operation);
    mail->pending_bytes += size_of(operation);
    mail->date_ms = date_ms;
    apply(mail->current, operation, date_ms);
}

size_t mail_pending_bytes(const struct mail *mail)
{
    return mail->pending_bytes;
}

bool mail_has_pending(const struct mail *mail, Brood__InboxOperation__Kind kind)
{
    EACH_POINTER (const Brood__InboxOperation, operation, mail->operations)
        if (operation->kind == kind) return true;
    return false;
}

/* ------------------------------------------------------------------ requests */

bool mail_has_request(const struct mail *mail)
{
    return mail->load == LOAD_NEEDED;
}

size_t mail_request_bytes(const struct mail *mail)
{
    return mail->pending_bytes + (mail->load == LOAD_NEEDED ? LOAD_BYTES : 0) +
           (mail->resend_index != 0 ? inbox_size(mail->committed) : 0);
}

/* The index up to which the messages fit beside the pending operations. */
static uint64_t find_resent_end(const struct mail *mail)
{
    size_t bytes = mail->pending_bytes;
    EACH_INBOX_MESSAGE (message, mail->committed) {
        bytes += OPERATION_OVERHEAD_BYTES + brood__inbox_message__get_packed_size(message);
        if (bytes > RESENT_BYTES_MAX) return MIN(message->index - 1, mail->resend_index);
    }
    return mail->resend_index;
}

void mail_begin_request(struct mail *mail, Brood__StateRequest *request, uint64_t operation_total)
{
    if (mail->load == LOAD_NEEDED) {
        mail->load = LOAD_IN_FLIGHT;
        MESSAGE_SET(request, load, true);
    }
    mail->sent_count = mail->operations->len;
    mail->is_resending = mail->resend_index != 0;
    if (mail->sent_count == 0 && !mail->is_resending) return;
    if (mail->is_resending) {
        request->inbox = inbox_part_new(mail->committed, 0, find_resent_end(mail));
        MESSAGE_SET(request, resend, true);
    }
    EACH_POINTER (const Brood__InboxOperation, operation, mail->operations)
        MESSAGE_APPEND(request, operations, message_copy(&operation->base));
    if (request->change == NULL) request->change = message_new(&brood__stored_state__descriptor);
    MESSAGE_SET(request->change, operation_total, operation_total + mail->sent_count);
}

void mail_commit_request(struct mail *mail)
{
    for (guint i = 0; i < mail->sent_count; i++) {
        apply(mail->committed, mail->operations->pdata[i], mail->date_ms);
        mail->pending_bytes -= size_of(mail->operations->pdata[i]);
    }
    if (mail->sent_count > 0) g_ptr_array_remove_range(mail->operations, 0, mail->sent_count);
    if (mail->is_resending) mail->resend_index = 0;
    if (mail->load == LOAD_IN_FLIGHT) mail->load = LOAD_DONE;
    mail_fail_request(mail);
}

void mail_fail_request(struct mail *mail)
{
    mail->sent_count = 0;
    mail->is_resending = false;
    if (mail->load == LOAD_IN_FLIGHT) mail->load = LOAD_NEEDED;
}

GArray *mail_drop_operations(struct mail *mail)
{
    GArray *finished = g_array_new(FALSE, FALSE, sizeof(struct message_id));
    EACH_POINTER (const Brood__InboxOperation, operation, mail->operations) {
        struct message_id id = {operation->index, operation->number};
        if (operation->kind == INBOX_OPERATION(FINISH)) g_array_append_val(finished, id);
    }
    g_ptr_array_set_size(mail->operations, 0);
    mail->pending_bytes = 0;
    mail_fail_request(mail);
    rebuild_current(mail);
    return finished;
}
