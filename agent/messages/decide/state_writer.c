#include "agent/messages/decide/state_writer.h"
#include "agent/messages/decide/line_changes.h"
#include "lib/base/message.h"
#include "lib/model/state_patch.h"
#include <string.h>

#define REFUSAL(kind) BROOD__STATE_RESPONSE__REFUSAL__##kind

#define PENDING_RECEIPTS_MAX 1500 /* so that their request fits into a log entry */
/* Of pending operations. Reading pauses at the first. The second leaves room for the rest of a
 * request in a log entry, and is reached only by lines that are read regardless. */
#define BACKED_UP_BYTES (64u * 1024)
#define PENDING_BYTES_MAX (LIMIT_COMMAND_BYTES / 2 + BACKED_UP_BYTES)
/* Of an archive that is written again. A whole one may not fit into a log entry. */
#define ARCHIVE_PART_BYTES ((size_t)1500 * RECEIPT_RECORD_SIZE)

/* Merged changes. */
struct batch {
    struct stored_state *change; /* NULL: the state is unchanged */
    uint64_t position;           /* of the last one; 0: the process has made none of them */
    uint64_t since_ms;           /* when it made the first one */
    bool has_handoff, has_resend;
    bool has_own_write; /* outside a hand-off, so the process has gone on from it */
    bool has_reply;     /* to a call */
    bool ends_trial, has_interrupted_alarm;
};

/* What the servers may yet discard. */
enum trial { TRIAL_NONE, TRIAL_OF_STATE, TRIAL_OF_FILES /* and of the state */ };

struct state_writer {
    struct stored_state *committed; /* NULL: not loaded */
    struct batch sent, queued;
    uint64_t position, committed_position;
    bool is_in_flight;
    bool may_be_applied; /* a failed request had some of the pending changes */
    bool has_timed_out;  /* and no response has arrived since */
    bool is_unassigned;  /* the servers have refused this epoch; it may yet be adopted */
    bool has_adopted;    /* a process that an earlier agent had given the state */
    enum trial trial;
    bool is_worker;
    uint64_t base_index; /* that the servers have for `committed`; 0: unknown */
    /* Whose archive is being written again, or NULL, and how much of that is committed or sent. */
    struct stored_state *resent;
    size_t resent_bytes, sent_archive_bytes;
    struct mail *mail;
    uint64_t sent_operation_total; /* that the request in flight leads to; 0: it has no operation */
    bool has_sent_awaited;         /* with that request */
    bool is_held;                  /* the last request has found an inbox full */

    /* The current process. */
    bool is_delivered;
    const char *restart_reason; /* its state differs from the stored one; NULL: it does not */
    bool restart_is_failure;
    enum write_outcome last_drop; /* why its changes were dropped; WRITE_COMMITTED: none were */
    GArray *open_calls;           /* see open_calls.h */
    bool has_unknown_calls;       /* an earlier agent has given it calls with keys */
    struct awaited_calls awaited;
    bool handler_clears_alarm; /* the alarm is still the one that has fired */
};

const char *write_outcome_describe(enum write_outcome outcome)
{
    static const char *const texts[] = {
        [WRITE_UNKNOWN] = "no leader has confirmed that the state or the files are stored",
        [WRITE_NO_QUORUM] = "the state was not stored, because no leader is reachable",
        [WRITE_TOO_LARGE] = "the state was not stored, because it or the reply exceeds 64 KiB; "
                            "keep larger data in saved files, under BROOD_DATA_DIR",
        [WRITE_INVALID] = "the state was not stored, because its JSON, 'alarm_at', 'calls', "
                          "'delete' or 'send' is invalid",
        [WRITE_LIMIT] = "the state was not stored, because on_demand.max_state_bytes is reached",
        [WRITE_NO_SPACE] = "the state was not stored, because the leader's disk is nearly full",
        [WRITE_DISCARDED] = "the state was not stored, because the process no longer owns it",
    };
    g_assert(outcome >= WRITE_UNKNOWN);
    return texts[outcome];
}

/* ------------------------------------------------------------------ batches */

static void batch_clear(struct batch *batch)
{
    stored_state_unref(batch->change);
    *batch = (struct batch){.change = NULL};
}

/* Puts the changes of `earlier` before those of `batch`, and clears `earlier`. */
static void batch_prepend(struct batch *batch, struct batch *earlier)
{
    if (earlier->change != NULL) {
        Brood__StoredState later = stored_state_message(batch->change);
        struct stored_state *merged = stored_state_apply(earlier->change, &later);
        stored_state_unref(batch->change);
        batch->change = merged;
    }
    batch->position = MAX(batch->position, earlier->position);
    if (earlier->position != 0) batch->since_ms = earlier->since_ms;
    batch->has_handoff |= earlier->has_handoff;
    batch->has_resend |= earlier->has_resend;
    batch->has_own_write |= earlier->has_own_write;
    batch->has_reply |= earlier->has_reply;
    batch->ends_trial |= earlier->ends_trial;
    batch->has_interrupted_alarm |= earlier->has_interrupted_alarm;
    batch_clear(earlier);
}

static bool is_pending(const struct state_writer *writer)
{
    return writer->committed_position < writer->position;
}

/* What has been added to the queued batch is pending until that is committed. */
static void advance_position(struct state_writer *writer, uint64_t now_ms)
{
    if (writer->queued.position == 0) writer->queued.since_ms = now_ms;
    writer->position++;
    writer->queued.position = writer->position;
}

/* ------------------------------------------------------------------ the state */

/* The newest of the pending changes and the committed state for which `has` is true, or NULL. */
static const struct stored_state *find_newest(const struct state_writer *writer,
                                              bool (*has)(const struct stored_state *stored))
{
    const struct stored_state *newest_first[] = {writer->queued.change, writer->sent.change,
                                                 writer->committed};
    for (size_t i = 0; i < G_N_ELEMENTS(newest_first); i++)
        if (newest_first[i] != NULL && has(newest_first[i])) return newest_first[i];
    return NULL;
}

static bool has_text(const struct stored_state *stored)
{
    return stored->text_size > 0;
}

static bool has_alarm(const struct stored_state *stored)
{
    return stored->has_alarm_at;
}

static bool has_alarm_step(const struct stored_state *stored)
{
    return stored->has_alarm_is_begun;
}

static bool has_deletion(const struct stored_state *stored)
{
    return stored->deletes_key;
}

struct state_writer *state_writer_new(bool is_worker)
{
    struct state_writer *writer = g_new0(struct state_writer, 1);
    writer->open_calls = open_calls_new();
    writer->mail = mail_new();
    awaited_calls_open(&writer->awaited);
    writer->is_worker = is_worker;
    return writer;
}

void state_writer_free(struct state_writer *writer)
{
    stored_state_unref(writer->committed);
    batch_clear(&writer->sent);
    batch_clear(&writer->queued);
    stored_state_unref(writer->resent);
    g_array_unref(writer->open_calls);
    mail_free(writer->mail);
    awaited_calls_close(&writer->awaited);
    g_free(writer);
}

static void load(struct state_writer *writer, const Brood__StateResponse *response)
{
    g_clear_pointer(&writer->committed, stored_state_unref);
    if (!stored_state_check(response->stored, NULL)) return;
    writer->committed = stored_state_apply(NULL, response->stored);
    writer->base_index = response->stored->index;
    mail_load(writer->mail, response->inbox);
    if (state_writer_text(writer) == NULL) writer->is_delivered = true;
}

/* A follower may not have applied the last commit, so only arrivals are taken once it is loaded. */
void state_writer_load(struct state_writer *writer, const Brood__StateResponse *pushed)
{
    if (writer->committed == NULL && pushed->stored != NULL) load(writer, pushed);
    else if (pushed->inbox != NULL) mail_add_arrivals(writer->mail, pushed->inbox);
    if (pushed->inbox_is_stale) mail_invalidate(writer->mail);
}

bool state_writer_is_loaded(const struct state_writer *writer)
{
    return writer->committed != NULL;
}

bool state_writer_is_from_reply(const struct state_writer *writer)
{
    return writer->committed != NULL && writer->committed->from_reply;
}

const char *state_writer_text(const struct state_writer *writer)
{
    return stored_state_text(find_newest(writer, has_text));
}

uint64_t state_writer_alarm_at_ms(const struct state_writer *writer)
{
    const struct stored_state *newest = find_newest(writer, has_alarm);
    return newest != NULL ? newest->alarm_at_ms : 0;
}

/* Whether the servers delete the key with the pending changes, so that no later one can be stored.
 */
static bool is_deleted(const struct state_writer *writer)
{
    return find_newest(writer, has_deletion) != NULL;
}

static bool is_alarm_begun(const struct state_writer *writer)
{
    const struct stored_state *newest = find_newest(writer, has_alarm_step);
    return newest != NULL && newest->alarm_is_begun;
}

/* Its handler has failed or ended after a commit, possibly under an earlier agent. */
static bool is_alarm_interrupted(const struct state_writer *writer)
{
    return is_alarm_begun(writer) && !open_calls_have(writer->open_calls, OPEN_ALARM) &&
           !is_deleted(writer);
}

/* ------------------------------------------------------------------ the process */

static void require_restart(struct state_writer *writer, const char *reason, bool is_failure)
{
    if (writer->restart_reason != NULL) return;
    writer->restart_reason = reason;
    writer->restart_is_failure = is_failure;
}

void state_writer_begin_process(struct state_writer *writer, enum channel_mark mark)
{
    bool has_no_state = writer->committed != NULL && state_writer_text(writer) == NULL;
    writer->is_delivered = mark != MARK_NEW || has_no_state;
    writer->has_adopted |= mark != MARK_NEW;
    writer->restart_reason = NULL;
    writer->last_drop = WRITE_COMMITTED;
    awaited_calls_clear(&writer->awaited);
    g_array_set_size(writer->open_calls, 0);
    writer->has_unknown_calls = mark == MARK_IN_CALL;
    if (mark != MARK_DIRTY) return;
    require_restart(
        writer, "the agent exited while a message was being handled or the state stored", false);
    awaited_calls_repeat(&writer->awaited);
}

void state_writer_set_delivered(struct state_writer *writer)
{
    writer->is_delivered = true;
}

void state_writer_note_unread_state(struct state_writer *writer)
{
    require_restart(writer, "it sent a state before it had received the stored one", true);
}

bool state_writer_owes_service(const struct state_writer *writer)
{
    return (writer->sent.ends_trial || writer->queued.ends_trial) && !writer->is_unassigned;
}

/* A hand-off does not count, because the next agent requests it again. */
enum channel_mark state_writer_mark(const struct state_writer *writer)
{
    if (writer->restart_reason != NULL) return MARK_DIRTY;
    if (!writer->is_delivered) return MARK_NEW;
    /* The next agent would not know that the process remembers a message. */
    if (state_writer_owes_service(writer)) return MARK_DIRTY;
    if (writer->sent.has_own_write || writer->queued.has_own_write) return MARK_DIRTY;
    /* It would repeat these beside their handlers. */
    if (open_calls_have(writer->open_calls, OPEN_MESSAGE) ||
        open_calls_have(writer->open_calls, OPEN_ALARM))
        return MARK_DIRTY;
    return writer->open_calls->len > 0 || writer->has_unknown_calls ? MARK_IN_CALL : MARK_CLEAN;
}

/* The restart waits for the load, because the next process could not be given its state. The
 * servers decide what becomes of an epoch that they have refused. */
const char *state_writer_restart_reason(const struct state_writer *writer, bool *is_failure)
{
    *is_failure = writer->restart_is_failure;
    return writer->committed != NULL && !writer->is_unassigned ? writer->restart_reason : NULL;
}

/* ------------------------------------------------------------------ trials */

void state_writer_begin_trial(struct state_writer *writer, bool has_files)
{
    writer->trial = has_files ? TRIAL_OF_FILES : TRIAL_OF_STATE;
}

void state_writer_end_trial(struct state_writer *writer)
{
    writer->trial = TRIAL_NONE;
}

bool state_writer_record_service(struct state_writer *writer, uint64_t now_ms)
{
    if (writer->trial == TRIAL_NONE) return false;
    writer->queued.ends_trial = true;
    /* A child without data reveals none, so it keeps answering in an outage. */
    bool has_no_state = writer->committed != NULL && state_writer_text(writer) == NULL;
    if (writer->trial == TRIAL_OF_FILES || !has_no_state) advance_position(writer, now_ms);
    return true;
}

/* ------------------------------------------------------------------ calls */

static bool is_in_progress(const struct state_writer *writer, const char *id)
{
    return open_calls_find_key(writer->open_calls, id) != NULL ||
           stored_state_find_receipt(writer->sent.change, id).kind != RECEIPT_NONE ||
           stored_state_find_receipt(writer->queued.change, id).kind != RECEIPT_NONE;
}

static size_t count_pending_receipts(const struct state_writer *writer)
{
    return stored_state_count_receipts(writer->sent.change) +
           stored_state_count_receipts(writer->queued.change);
}

/* The archive is cleared only when it grows, so its expired receipts must not count. */
static bool has_too_many_receipts(const struct state_writer *writer, uint64_t date_ms)
{
    size_t others =
        writer->committed->receipt_count + writer->open_calls->len + count_pending_receipts(writer);
    const char *archive = writer->committed->archive;
    if (others + receipt_archive_size(archive) / RECEIPT_RECORD_SIZE < LIMIT_CURRENT_RECEIPTS)
        return false;
    uint32_t date_s = (uint32_t)(date_ms / 1000);
    return others + receipt_archive_count(archive, date_s - MIN(date_s, LIMIT_RECEIPT_S)) >=
           LIMIT_CURRENT_RECEIPTS;
}

static enum admission admit_key(const struct state_writer *writer, const char *receipt_id,
                                uint64_t date_ms, struct call_receipt *receipt)
{
    if (writer->committed == NULL) return ADMISSION_UNAVAILABLE;
    *receipt = stored_state_find_receipt(writer->committed, receipt_id);
    if (receipt->kind == RECEIPT_OTHER_BODY) return ADMISSION_KEY_REUSED;
    if (is_in_progress(writer, receipt_id)) {
        if (receipt->kind == RECEIPT_NONE || receipt->kind == RECEIPT_BEGUN)
            return ADMISSION_IN_PROGRESS;
    }
    if (receipt->kind != RECEIPT_NONE) return ADMISSION_REPLAY;
    if (count_pending_receipts(writer) >= PENDING_RECEIPTS_MAX) return ADMISSION_BUSY;
    if (has_too_many_receipts(writer, date_ms)) return ADMISSION_TOO_MANY_KEYS;
    return writer->open_calls->len < OPEN_CALLS_MAX ? ADMISSION_DELIVER : ADMISSION_BUSY;
}

static enum admission admit_any(const struct state_writer *writer)
{
    if (writer->has_timed_out) return ADMISSION_UNAVAILABLE;
    if (writer->is_held) return ADMISSION_HELD;
    if (is_deleted(writer)) return ADMISSION_NOT_READY;
    if (writer->is_delivered && writer->restart_reason == NULL) return ADMISSION_DELIVER;
    return writer->committed != NULL ? ADMISSION_NOT_READY : ADMISSION_UNAVAILABLE;
}

enum admission state_writer_admit(const struct state_writer *writer, const char *receipt_id,
                                  uint64_t date_ms, struct call_receipt *receipt)
{
    enum admission admission = ADMISSION_DELIVER;
    if (receipt_id != NULL) admission = admit_key(writer, receipt_id, date_ms, receipt);
    return admission == ADMISSION_DELIVER ? admit_any(writer) : admission;
}

void state_writer_begin_call(struct state_writer *writer, uint64_t id, const char *receipt_id)
{
    g_assert(channel_id_is_idempotent(id));
    struct open_call call = {.id = id, .kind = OPEN_KEYED_CALL};
    g_strlcpy(call.receipt_id, receipt_id, sizeof call.receipt_id);
    g_array_append_val(writer->open_calls, call);
}

bool state_writer_is_partial(const struct state_writer *writer, const char *receipt_id)
{
    return stored_state_find_receipt(writer->queued.change, receipt_id).kind == RECEIPT_BEGUN;
}

uint64_t state_writer_next_alarm_ms(const struct state_writer *writer)
{
    if (writer->committed == NULL || admit_any(writer) != ADMISSION_DELIVER) return 0;
    if (open_calls_have(writer->open_calls, OPEN_ALARM) || is_alarm_begun(writer)) return 0;
    uint64_t at_ms = writer->committed->alarm_at_ms;
    return state_writer_alarm_at_ms(writer) == at_ms ? at_ms : 0;
}

void state_writer_begin_alarm(struct state_writer *writer, uint64_t id)
{
    struct open_call call = {.id = id, .kind = OPEN_ALARM};
    g_array_append_val(writer->open_calls, call);
    writer->handler_clears_alarm = true;
}

/* ------------------------------------------------------------------ messages */

const struct mail *state_writer_mail(const struct state_writer *writer)
{
    return writer->mail;
}

struct awaited_calls *state_writer_awaited(struct state_writer *writer)
{
    return &writer->awaited;
}

/* Queues an operation that the agent makes for a message. `detail` may be NULL, and must need no
 * escapes. */
static void add_own_operation(struct state_writer *writer, Brood__InboxOperation__Kind kind,
                              struct message_id id, const char *detail,
                              const struct line_context *context)
{
    if (is_deleted(writer) || writer->is_unassigned || mail_find(writer->mail, id) == NULL) return;
    Brood__InboxOperation *operation = mail_operation_new(kind, id);
    if (detail != NULL)
        operation->error = g_strdup_printf("{\"code\":\"exception\",\"detail\":\"%s\"}", detail);
    mail_add_operation(writer->mail, operation, context->date_ms);
    advance_position(writer, context->now_ms);
}

void state_writer_abandon_call(struct state_writer *writer, uint64_t id, bool is_crash,
                               const struct line_context *context)
{
    const struct open_call *call = open_calls_find(writer->open_calls, id);
    if (call == NULL) return;
    if (call->kind == OPEN_MESSAGE && (is_crash || call->is_begun))
        add_own_operation(writer, INBOX_OPERATION(CRASH), call->message, writer->restart_reason,
                          context);
    open_calls_remove(writer->open_calls, call);
}

GArray *state_writer_next_messages(struct state_writer *writer, const struct line_context *context,
                                   uint64_t *retry_date_ms)
{
    GArray *next = g_array_new(FALSE, FALSE, sizeof(struct message_id));
    *retry_date_ms = UINT64_MAX;
    if (writer->committed == NULL || writer->is_unassigned || is_deleted(writer)) return next;
    bool takes_work = admit_any(writer) == ADMISSION_DELIVER && !state_writer_is_backed_up(writer);
    g_autoptr(GArray) ids =
        mail_list_deliverable(writer->mail, writer->open_calls, context->date_ms, retry_date_ms);
    EACH_ELEMENT (const struct message_id, id, ids) {
        const Brood__InboxMessage *message = mail_find(writer->mail, *id);
        if (message->state == INBOX_STATE(BEGUN)) {
            add_own_operation(writer, INBOX_OPERATION(CRASH), *id, NULL, context);
            *retry_date_ms = 0; /* another one may have been waiting behind it */
        } else if (takes_work || message->kind == INBOX_KIND(RESULT)) {
            g_array_append_vals(next, id, 1);
        }
    }
    return next;
}

void state_writer_begin_message(struct state_writer *writer, uint64_t id, struct message_id message)
{
    g_assert(channel_id_is_idempotent(id));
    struct open_call call = {.id = id, .kind = OPEN_MESSAGE, .message = message};
    g_array_append_val(writer->open_calls, call);
}

void state_writer_end_result(struct state_writer *writer, struct message_id message,
                             const struct line_context *context)
{
    add_own_operation(writer, INBOX_OPERATION(FINISH), message, NULL, context);
}

bool state_writer_is_held(const struct state_writer *writer)
{
    return writer->is_held;
}

bool state_writer_is_backed_up(const struct state_writer *writer)
{
    return mail_pending_bytes(writer->mail) >= BACKED_UP_BYTES;
}

/* ------------------------------------------------------------------ lines */

static bool is_current_text(const struct state_writer *writer, struct json_text state)
{
    const struct stored_state *newest = find_newest(writer, has_text);
    return newest != NULL && newest->text_size == state.size &&
           memcmp(stored_state_text(newest), state.text, state.size) == 0;
}

/* The numbers of dropped receipts are used again, because stored_state_apply allows no gaps. */
static uint64_t last_receipt_number(const struct state_writer *writer)
{
    uint64_t committed = stored_state_message(writer->committed).receipt_total;
    uint64_t sent = stored_state_message(writer->sent.change).receipt_total;
    uint64_t queued = stored_state_message(writer->queued.change).receipt_total;
    return MAX(committed, MAX(sent, queued));
}

/* An alarm that is set while it fires must outlast the handler, even if its time is the same. */
static void take_alarm(struct state_writer *writer, const struct line_changes *changes,
                       enum alarm_step step, Brood__StoredState *change)
{
    bool is_consumed = step != ALARM_UNTOUCHED;
    if (is_consumed && is_alarm_begun(writer) != (step == ALARM_BEGUN))
        MESSAGE_SET(change, alarm_is_begun, step == ALARM_BEGUN);
    if (changes->has_alarm) {
        if (writer->committed == NULL || changes->alarm_at_ms != state_writer_alarm_at_ms(writer))
            MESSAGE_SET(change, alarm_at, changes->alarm_at_ms);
    } else if (is_consumed && writer->handler_clears_alarm) {
        MESSAGE_SET(change, alarm_at, 0);
    }
    if (changes->has_alarm || is_consumed) writer->handler_clears_alarm = false;
}

/* Takes ownership of `operations`. Only a call needs its reply. */
static void queue_operations(struct state_writer *writer, const GArray *lines,
                             GPtrArray *operations, const struct line_context *context)
{
    bool has_consumed = false;
    EACH_ELEMENT (const struct channel_line, line, lines)
        if (line->role == LINE_SEND)
            mail_add_operation(writer->mail,
                               line_changes_read_send(line, context->epoch, context->incarnation),
                               context->date_ms);
    EACH_POINTER (Brood__InboxOperation, operation, operations) {
        const Brood__InboxMessage *message =
            mail_find(writer->mail, (struct message_id){operation->index, operation->number});
        if (message == NULL || message->kind != INBOX_KIND(CALL))
            g_clear_pointer(&operation->body, g_free);
        has_consumed |= operation->kind != INBOX_OPERATION(FAIL);
        mail_add_operation(writer->mail, operation, context->date_ms);
    }
    /* Putting the state back would undo its effect, but not bring the message back. */
    if (has_consumed) state_writer_record_service(writer, context->now_ms);
    g_ptr_array_unref(operations);
}

static void queue_change(struct state_writer *writer, const struct line_changes *changes,
                         const GArray *lines, const struct line_context *context)
{
    struct consumed consumed = line_changes_consume(changes, lines, writer->open_calls,
                                                    (uint32_t)(context->date_ms / 1000));
    g_autoptr(GString) receipts = consumed.receipts;
    bool has_operations = changes->sends || consumed.operations->len > 0;
    queue_operations(writer, lines, consumed.operations, context);

    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    g_autofree char *text = NULL;
    if (changes->state.size > 0 && !is_current_text(writer, changes->state))
        change.text = text = g_strndup(changes->state.text, changes->state.size);
    take_alarm(writer, changes, consumed.alarm, &change);
    if (changes->deletes_key) MESSAGE_SET(&change, deletes_key, true);
    /* The other handlers can no longer commit, and the stop would wait for them. */
    if (changes->deletes_key) awaited_calls_give_up(&writer->awaited);
    bool is_remembered =
        text != NULL || change.has_alarm_at || changes->sends || changes->deletes_key;
    if (!is_remembered && receipts->len == 0 && !has_operations && !change.has_alarm_is_begun)
        return;
    if (receipts->len > 0) {
        change.receipts = receipts->str;
        MESSAGE_SET(&change, receipt_total,
                    last_receipt_number(writer) + receipt_lines_of(receipts->str).count);
    }
    bool answers = changes->answers_call || changes->answers_message;
    if (changes->state.size > 0 && (answers || changes->names_calls))
        MESSAGE_SET(&change, from_reply, true);

    struct batch *queued = &writer->queued;
    stored_state_update(&queued->change, &change);
    advance_position(writer, context->now_ms);
    queued->has_handoff |= changes->is_handoff;
    queued->has_own_write |= is_remembered && !changes->is_handoff;
    queued->has_reply |= changes->answers_call;
}

enum write_outcome state_writer_outcome(const struct state_writer *writer)
{
    if (writer->restart_reason != NULL) return WRITE_DISCARDED;
    return is_pending(writer) ? WRITE_PENDING : WRITE_COMMITTED;
}

/* Returns WRITE_COMMITTED if the changes can be stored. Sets `*reason` to a static text if the
 * outcome does not explain the restart. */
static enum write_outcome find_refusal(const struct state_writer *writer,
                                       const struct line_changes *changes, const char **reason)
{
    if (changes->is_too_large) return WRITE_TOO_LARGE;
    if (changes->is_invalid || (changes->deletes_key && !writer->is_worker)) return WRITE_INVALID;
    if (changes->message_bytes > 0 &&
        mail_pending_bytes(writer->mail) + changes->message_bytes > PENDING_BYTES_MAX)
        *reason = "it kept sending messages that could not be stored yet";
    /* Without a receipt, a repeat of the call would take effect again. */
    bool lacks_receipt =
        changes->has_unknown_call || (changes->involves_all_calls && writer->has_unknown_calls);
    if (changes->has_effects && lacks_receipt)
        *reason = "it stored a part of a call that an earlier agent had made";
    return *reason != NULL ? WRITE_DISCARDED : WRITE_COMMITTED;
}

enum write_outcome state_writer_take_lines(struct state_writer *writer, const GArray *lines,
                                           const struct line_context *context)
{
    struct line_changes changes = line_changes_of(lines, writer->open_calls);
    /* All calls that were in progress fail because of the service's limit, and not just the first.
     */
    if (writer->restart_reason != NULL && writer->last_drop == WRITE_LIMIT && !changes.is_handoff)
        return WRITE_LIMIT;
    if (writer->restart_reason != NULL || is_deleted(writer)) return WRITE_DISCARDED;
    if (changes.serves) state_writer_record_service(writer, context->now_ms);
    const char *reason = NULL;
    enum write_outcome refusal = find_refusal(writer, &changes, &reason);
    if (refusal != WRITE_COMMITTED) {
        /* After a failed hand-off the process may keep running: it does not rely on that write. */
        if (reason != NULL) require_restart(writer, reason, false);
        else if (!changes.is_handoff || lines->len > 1)
            require_restart(writer, write_outcome_describe(refusal),
                            !changes.answers_call && !changes.answers_message);
        return refusal;
    }
    if (changes.state.size > 0 && !writer->is_delivered) {
        state_writer_note_unread_state(writer);
        return WRITE_DISCARDED;
    }
    queue_change(writer, &changes, lines, context);
    return state_writer_outcome(writer);
}

uint64_t state_writer_position(const struct state_writer *writer)
{
    return writer->position;
}

uint64_t state_writer_committed(const struct state_writer *writer)
{
    return writer->committed_position;
}

/* ------------------------------------------------------------------ requests */

bool state_writer_has_request(const struct state_writer *writer, uint64_t now_ms)
{
    if (writer->is_in_flight) return false;
    const struct batch *queued = &writer->queued;
    if (queued->change != NULL || queued->position != 0) return true;
    if (writer->is_unassigned) return false;
    return writer->committed == NULL || queued->ends_trial || writer->resent != NULL ||
           is_alarm_interrupted(writer) || mail_has_request(writer->mail) ||
           writer->awaited.report_ms <= now_ms;
}

/* Returns NULL if the whole text must be sent. */
static Brood__StatePatch *make_patch(const struct state_writer *writer)
{
    const struct stored_state *base = writer->committed, *change = writer->sent.change;
    if (base == NULL || change == NULL || !has_text(base) || !has_text(change)) return NULL;
    if (writer->base_index == 0 || writer->may_be_applied) return NULL;
    Brood__StatePatch *patch =
        state_patch_make((struct json_text){stored_state_text(base), base->text_size},
                         (struct json_text){stored_state_text(change), change->text_size});
    if (patch != NULL) MESSAGE_SET(patch, base_index, writer->base_index);
    return patch;
}

/* Adds the next part of the archive that is being written again, unless the change has its own. */
static void add_archive_part(struct state_writer *writer, Brood__StateRequest *request)
{
    writer->sent_archive_bytes = 0;
    if (writer->resent == NULL) return;
    if (request->change == NULL) request->change = message_new(&brood__stored_state__descriptor);
    if (request->change->archive != NULL) return;
    request->change->archive =
        g_strndup(writer->resent->archive + writer->resent_bytes,
                  MIN(receipt_archive_size(writer->resent->archive) - writer->resent_bytes,
                      ARCHIVE_PART_BYTES));
    writer->sent_archive_bytes = strlen(request->change->archive);
    if (writer->sent.change == NULL) MESSAGE_SET(request, resend, true);
}

static void end_interrupted_alarm(struct state_writer *writer)
{
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    MESSAGE_SET(&change, alarm_is_begun, false);
    stored_state_update(&writer->queued.change, &change);
    writer->queued.has_interrupted_alarm = true;
}

Brood__StateRequest *state_writer_begin_request(struct state_writer *writer)
{
    g_assert(state_writer_has_request(writer, UINT64_MAX - 1));
    writer->is_in_flight = true;
    writer->sent_operation_total = 0;
    Brood__StateRequest *request = message_new(&brood__state_request__descriptor);
    request->awaited = awaited_calls_take_change(&writer->awaited);
    writer->has_sent_awaited = request->awaited != NULL;
    if (writer->committed == NULL) MESSAGE_SET(request, load, true);
    if (writer->committed == NULL && writer->has_adopted) MESSAGE_SET(request, is_adopted, true);
    /* Their numbers continue from the stored one. */
    if (writer->committed == NULL && mail_pending_bytes(writer->mail) > 0) return request;

    if (is_alarm_interrupted(writer)) end_interrupted_alarm(writer);
    writer->sent = writer->queued;
    writer->queued = (struct batch){.change = NULL};
    Brood__StoredState change = stored_state_message(writer->sent.change);
    request->patch = make_patch(writer);
    if (request->patch != NULL) change.text = NULL;
    if (writer->sent.change != NULL) request->change = message_copy(&change.base);
    add_archive_part(writer, request);
    mail_begin_request(writer->mail, request,
                       stored_state_message(writer->committed).operation_total);
    if (request->n_operations > 0) writer->sent_operation_total = request->change->operation_total;
    if (writer->sent.has_handoff) MESSAGE_SET(request, handoff, true);
    if (writer->sent.has_resend) MESSAGE_SET(request, resend, true);
    if (writer->sent.ends_trial) MESSAGE_SET(request, has_served, true);
    if (writer->sent.has_interrupted_alarm) MESSAGE_SET(request, alarm_is_interrupted, true);
    return request;
}

/* Returns the messages (struct message_id) that the changes would have finished. */
static GArray *drop_changes(struct state_writer *writer, enum write_outcome outcome)
{
    GArray *finished = mail_drop_operations(writer->mail);
    /* Its later lines have been discarded. */
    if (is_deleted(writer)) require_restart(writer, write_outcome_describe(outcome), false);
    batch_prepend(&writer->queued, &writer->sent);
    if (writer->queued.has_own_write)
        require_restart(writer, write_outcome_describe(outcome),
                        !writer->queued.has_reply && finished->len == 0);
    bool ends_trial = writer->queued.ends_trial; /* a message cannot be taken back */
    batch_clear(&writer->queued);
    writer->queued.ends_trial = ends_trial;
    writer->committed_position = writer->position;
    writer->last_drop = outcome;
    writer->has_timed_out = false;
    EACH_ELEMENT (struct open_call, call, writer->open_calls)
        call->is_begun = false; /* its receipt may be among the changes */
    return finished;
}

static void commit_sent(struct state_writer *writer)
{
    Brood__StoredState change = stored_state_message(writer->sent.change);
    if (writer->sent_operation_total != 0)
        MESSAGE_SET(&change, operation_total, writer->sent_operation_total);
    if (writer->committed != NULL && (writer->sent.change != NULL || change.has_operation_total))
        stored_state_update(&writer->committed, &change);
    writer->committed_position = MAX(writer->committed_position, writer->sent.position);
    if (writer->sent.ends_trial) writer->trial = TRIAL_NONE;
    mail_commit_request(writer->mail);
    writer->resent_bytes += writer->sent_archive_bytes;
    if (writer->resent != NULL &&
        writer->resent_bytes == receipt_archive_size(writer->resent->archive))
        g_clear_pointer(&writer->resent, stored_state_unref);
    batch_clear(&writer->sent);
    writer->has_timed_out = false;
}

static enum write_outcome outcome_of(Brood__StateResponse__Refusal refusal)
{
    switch (refusal) {
    case REFUSAL(NONE): return WRITE_COMMITTED;
    case REFUSAL(LIMIT): return WRITE_LIMIT;
    case REFUSAL(NO_SPACE): return WRITE_NO_SPACE;
    default: return WRITE_DISCARDED;
    }
}

/* Without a failure on their record, these messages would be repeated at once, and forever. */
static void fail_messages(struct state_writer *writer, const GArray *finished,
                          enum write_outcome outcome, const struct line_context *context)
{
    EACH_ELEMENT (const struct message_id, id, finished)
        add_own_operation(writer, INBOX_OPERATION(FAIL), *id, write_outcome_describe(outcome),
                          context);
}

/* Its sender has been told that it has had no effect, and the handler may be hanging. */
static bool handles_withdrawn_message(const struct state_writer *writer)
{
    EACH_ELEMENT (const struct open_call, call, writer->open_calls)
        if (call->kind == OPEN_MESSAGE && mail_find(writer->mail, call->message) == NULL)
            return true;
    return false;
}

enum write_outcome state_writer_end_request(struct state_writer *writer,
                                            const Brood__StateResponse *response,
                                            const struct line_context *context)
{
    g_assert(writer->is_in_flight);
    writer->has_sent_awaited = false; /* they are stored even if the changes are refused */
    writer->is_held = response->refusal == REFUSAL(INBOX_FULL);
    if (response->refusal == REFUSAL(STALE_PATCH)) writer->base_index = 0;
    if (response->refusal == REFUSAL(STALE_PATCH) || writer->is_held) {
        state_writer_fail_request(writer, false);
        writer->queued.since_ms = context->now_ms; /* so far, a leader has been reachable */
        return WRITE_PENDING;
    }
    enum write_outcome outcome = outcome_of(response->refusal);
    /* Like an outage, a full disk is not the fault of a process that just writes. */
    bool must_be_kept = writer->sent.has_own_write || writer->sent_operation_total != 0;
    if (outcome == WRITE_NO_SPACE && must_be_kept && !writer->sent.has_reply) {
        state_writer_fail_request(writer, false);
        writer->has_timed_out = true;
        return WRITE_UNKNOWN;
    }
    if (outcome == WRITE_NO_SPACE && writer->sent.position == 0 && writer->sent.change != NULL) {
        state_writer_fail_request(writer, false);
        return WRITE_UNKNOWN;
    }
    if (response->refusal == REFUSAL(STALE_INBOX) && writer->committed == NULL &&
        writer->is_delivered)
        require_restart(writer, "it may have handled messages that a backup has brought back",
                        false);
    bool is_refused = outcome != WRITE_COMMITTED;
    g_autoptr(GArray) finished = is_refused ? drop_changes(writer, outcome) : NULL;
    if (!is_refused) commit_sent(writer);
    if (response->has_index) writer->base_index = response->index;
    if (response->stored != NULL) load(writer, response);
    if (response->stored != NULL && handles_withdrawn_message(writer))
        require_restart(writer, "the message that it was handling has been taken away", false);
    /* The known state is kept, because after a restore it may be the only copy. */
    writer->is_unassigned = writer->committed == NULL || (is_refused && response->stored == NULL);
    if (outcome == WRITE_LIMIT) fail_messages(writer, finished, outcome, context);
    if (is_refused && writer->may_be_applied) outcome = WRITE_UNKNOWN;
    writer->is_in_flight = false;
    writer->may_be_applied = false;
    return outcome;
}

void state_writer_fail_request(struct state_writer *writer, bool may_be_applied)
{
    g_assert(writer->is_in_flight);
    writer->is_in_flight = false;
    if (may_be_applied && writer->sent.position != 0) writer->may_be_applied = true;
    batch_prepend(&writer->queued, &writer->sent);
    mail_fail_request(writer->mail);
    if (writer->has_sent_awaited) awaited_calls_repeat(&writer->awaited);
}

uint64_t state_writer_timeout_ms(const struct state_writer *writer)
{
    if (!is_pending(writer)) return UINT64_MAX;
    const struct batch *oldest = writer->sent.position != 0 ? &writer->sent : &writer->queued;
    return oldest->since_ms + WRITE_TIMEOUT_MS;
}

/* Changes are dropped only to give a caller a definite result. A process that just writes keeps
 * running through an outage. */
enum write_outcome state_writer_time_out(struct state_writer *writer)
{
    if (writer->is_in_flight) return WRITE_PENDING;
    if (writer->may_be_applied || !writer->queued.has_reply || writer->queued.has_resend) {
        writer->has_timed_out = true;
        return WRITE_UNKNOWN;
    }
    g_array_unref(drop_changes(writer, WRITE_NO_QUORUM));
    writer->is_held = false;
    return WRITE_NO_QUORUM;
}

void state_writer_resynchronize(struct state_writer *writer, bool is_new_era)
{
    g_assert(!writer->is_in_flight);
    writer->is_unassigned = false;
    writer->base_index = 0;
    mail_resynchronize(writer->mail, is_new_era);
    if (is_new_era) awaited_calls_give_up(&writer->awaited);
    const struct stored_state *committed = writer->committed;
    if (committed == NULL) return;
    bool is_empty = committed->text_size == 0 && stored_state_receipt_bytes(committed) == 0;
    if (is_empty && !committed->has_alarm_at && committed->operation_total == 0) return;
    stored_state_unref(writer->resent);
    writer->resent = committed->archive != NULL ? stored_state_ref(committed) : NULL;
    writer->resent_bytes = 0;
    Brood__StoredState message = stored_state_message(committed);
    message.archive = NULL;
    struct batch whole = {.change = stored_state_apply(NULL, &message), .has_resend = true};
    batch_prepend(&writer->queued, &whole);
}
