#include "agent/messages/decide/state_writer.h"
#include "agent/messages/decide/line_changes.h"
#include "lib/base/message.h"
#include "lib/model/state_patch.h"
#include <string.h>

#define REFUSAL(kind) BROOD__STATE_RESPONSE__REFUSAL__##kind

#define PENDING_RECEIPTS_MAX 1500 /* so that their request fits into a log entry */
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
    bool ends_trial;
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
    enum trial trial;
    bool is_worker;
    uint64_t base_index; /* that the servers have for `committed`; 0: unknown */
    /* Whose archive is being written again, or NULL, and how much of that is committed or sent. */
    struct stored_state *resent;
    size_t resent_bytes, sent_archive_bytes;
    uint64_t send_count;
    bool outbox_has_changed;
    char *send_error; /* to be reported, or NULL */

    /* The current process. */
    bool is_delivered;
    const char *restart_reason; /* its state differs from the stored one; NULL: it does not */
    bool restart_is_failure;
    enum write_outcome last_drop; /* why its changes were dropped; WRITE_COMMITTED: none were */
    GArray *open_calls;           /* see open_calls.h */
    bool has_unknown_calls;       /* an earlier agent has given it calls with keys */
    uint64_t alarm_id;
    bool reply_clears_alarm;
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
        [WRITE_OUTBOX_FULL] = "the state was not stored, because the outbox would exceed 128 KiB",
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

static bool has_outbox(const struct stored_state *stored)
{
    return stored->has_outbox;
}

static bool has_deletion(const struct stored_state *stored)
{
    return stored->has_deletes_key;
}

struct state_writer *state_writer_new(bool is_worker)
{
    struct state_writer *writer = g_new0(struct state_writer, 1);
    writer->open_calls = open_calls_new();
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
    g_free(writer->send_error);
    g_free(writer);
}

void state_writer_load(struct state_writer *writer, const Brood__StoredState *stored)
{
    if (writer->committed != NULL || !stored_state_check(stored, NULL)) return;
    writer->committed = stored_state_apply(NULL, stored);
    writer->base_index = stored->index;
    writer->outbox_has_changed = true;
    if (state_writer_text(writer) == NULL) writer->is_delivered = true;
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

static bool wants_deletion(const struct state_writer *writer)
{
    const struct stored_state *newest = find_newest(writer, has_deletion);
    return newest != NULL && newest->deletes_key;
}

/* Whether the servers delete the key with the pending changes, so that no later one can be stored.
 */
static bool is_deleted(const struct state_writer *writer)
{
    return wants_deletion(writer) && !state_writer_has_messages(writer);
}

static const char *current_outbox(const struct state_writer *writer)
{
    return stored_state_outbox(find_newest(writer, has_outbox));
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
    writer->restart_reason = NULL;
    writer->last_drop = WRITE_COMMITTED;
    writer->alarm_id = 0;
    g_array_set_size(writer->open_calls, 0);
    writer->has_unknown_calls = mark == MARK_IN_CALL;
    if (mark == MARK_DIRTY)
        require_restart(writer, "the agent exited while the state was being stored", false);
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

static bool is_in_progress(const struct state_writer *writer, const struct arrival *arrival)
{
    const char *id = arrival->receipt_id;
    return open_calls_hold_back(writer->open_calls, id, arrival->now_ms) ||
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

static enum admission admit_key(struct state_writer *writer, const struct arrival *arrival,
                                struct call_receipt *receipt)
{
    if (writer->committed == NULL) return ADMISSION_UNAVAILABLE;
    *receipt = stored_state_find_receipt(writer->committed, arrival->receipt_id);
    if (receipt->kind == RECEIPT_OTHER_BODY) return ADMISSION_KEY_REUSED;
    if (is_in_progress(writer, arrival)) {
        if (receipt->kind == RECEIPT_NONE || receipt->kind == RECEIPT_BEGUN)
            return ADMISSION_IN_PROGRESS;
    }
    if (receipt->kind != RECEIPT_NONE) return ADMISSION_REPLAY;
    if (arrival->since_s != 0 && arrival->since_s <= writer->committed->forgotten_s)
        return ADMISSION_FORGOTTEN;
    if (count_pending_receipts(writer) >= PENDING_RECEIPTS_MAX) return ADMISSION_BUSY;
    if (has_too_many_receipts(writer, arrival->date_ms)) return ADMISSION_TOO_MANY_KEYS;
    return open_calls_make_room(writer->open_calls, arrival->now_ms) ? ADMISSION_DELIVER
                                                                     : ADMISSION_BUSY;
}

static enum admission admit_any(const struct state_writer *writer)
{
    if (writer->has_timed_out) return ADMISSION_UNAVAILABLE;
    if (is_deleted(writer)) return ADMISSION_NOT_READY;
    if (writer->is_delivered && writer->restart_reason == NULL) return ADMISSION_DELIVER;
    return writer->committed != NULL ? ADMISSION_NOT_READY : ADMISSION_UNAVAILABLE;
}

enum admission state_writer_admit(struct state_writer *writer, const struct arrival *arrival,
                                  struct call_receipt *receipt)
{
    enum admission admission = ADMISSION_DELIVER;
    if (arrival->receipt_id != NULL) admission = admit_key(writer, arrival, receipt);
    if (admission == ADMISSION_DELIVER) admission = admit_any(writer);
    /* Other children are not held back, because two full outboxes could wait for each other. */
    if (admission == ADMISSION_DELIVER && arrival->is_from_client &&
        state_writer_is_backed_up(writer))
        return ADMISSION_OUTBOX_BUSY;
    return admission;
}

void state_writer_begin_call(struct state_writer *writer, uint64_t id, const char *receipt_id,
                             uint64_t end_ms)
{
    g_assert(channel_id_is_idempotent(id));
    open_calls_add(writer->open_calls, id, receipt_id, end_ms);
}

bool state_writer_is_partial(const struct state_writer *writer, const char *receipt_id)
{
    return stored_state_find_receipt(writer->queued.change, receipt_id).kind == RECEIPT_BEGUN;
}

uint64_t state_writer_next_alarm_ms(const struct state_writer *writer)
{
    if (writer->committed == NULL || admit_any(writer) != ADMISSION_DELIVER) return 0;
    uint64_t at_ms = writer->committed->alarm_at_ms;
    return state_writer_alarm_at_ms(writer) == at_ms ? at_ms : 0;
}

void state_writer_begin_alarm(struct state_writer *writer, uint64_t id)
{
    writer->alarm_id = id;
    writer->reply_clears_alarm = true;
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

/* An alarm that is set while it fires must outlast the reply, even if its time is the same. */
static void take_alarm(struct state_writer *writer, const struct line_changes *changes,
                       Brood__StoredState *change)
{
    if (changes->has_alarm) {
        writer->reply_clears_alarm = false;
        if (writer->committed == NULL || changes->alarm_at_ms != state_writer_alarm_at_ms(writer))
            MESSAGE_SET(change, alarm_at, changes->alarm_at_ms);
    } else if (changes->ends_alarm && writer->reply_clears_alarm) {
        MESSAGE_SET(change, alarm_at, 0);
    }
}

/* Returns the outbox with the messages that the lines send, or NULL if they send none. */
static GString *extend_outbox(struct state_writer *writer, const GArray *lines,
                              const struct line_context *context)
{
    GString *outbox = NULL;
    EACH_ELEMENT (const struct channel_line, line, lines) {
        if (line->role != LINE_SEND) continue;
        if (outbox == NULL) outbox = g_string_new(current_outbox(writer));
        writer->send_count++;
        g_autofree char *message = line_changes_message(line);
        outbox_append(outbox, context, writer->send_count,
                      (struct json_text){message, strlen(message)});
    }
    return outbox;
}

static void queue_change(struct state_writer *writer, const struct line_changes *changes,
                         const GString *outbox, const GString *receipts, uint64_t now_ms)
{
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    g_autofree char *text = NULL;
    if (changes->state.size > 0 && !is_current_text(writer, changes->state))
        change.text = text = g_strndup(changes->state.text, changes->state.size);
    take_alarm(writer, changes, &change);
    if (outbox != NULL) change.outbox = outbox->str;
    if (changes->deletes_key) MESSAGE_SET(&change, deletes_key, true);
    bool is_remembered =
        text != NULL || change.has_alarm_at || outbox != NULL || changes->deletes_key;
    if (!is_remembered && receipts->len == 0) return;
    if (is_remembered && !changes->deletes_key && wants_deletion(writer))
        MESSAGE_SET(&change, deletes_key, false);
    if (receipts->len > 0) {
        change.receipts = receipts->str;
        MESSAGE_SET(&change, receipt_total,
                    last_receipt_number(writer) + receipt_lines_of(receipts->str).count);
    }
    if (changes->state.size > 0 && (changes->answers_call || changes->names_calls))
        MESSAGE_SET(&change, from_reply, true);

    struct batch *queued = &writer->queued;
    stored_state_update(&queued->change, &change);
    advance_position(writer, now_ms);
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
                                       const struct line_changes *changes, const GString *outbox,
                                       const char **reason)
{
    if (changes->is_too_large) return WRITE_TOO_LARGE;
    if (changes->is_invalid || (changes->deletes_key && !writer->is_worker)) return WRITE_INVALID;
    if (outbox != NULL && outbox->len > LIMIT_OUTBOX_BYTES) return WRITE_OUTBOX_FULL;
    /* Without a receipt, a repeat of the call would take effect again. */
    bool lacks_receipt =
        changes->has_unknown_call || (changes->involves_all_calls && writer->has_unknown_calls);
    if (changes->has_effects && lacks_receipt)
        *reason = "it stored a part of a call that had been abandoned";
    else if (writer->committed == NULL && (outbox != NULL || changes->has_known_call))
        *reason = "it sent a message or a reply before its stored state was known";
    return *reason != NULL ? WRITE_DISCARDED : WRITE_COMMITTED;
}

enum write_outcome state_writer_take_lines(struct state_writer *writer, const GArray *lines,
                                           const struct line_context *context)
{
    struct line_changes changes = line_changes_of(lines, writer->open_calls, writer->alarm_id);
    /* All calls that were in progress fail because of the service's limit, and not just the first.
     */
    if (writer->restart_reason != NULL && writer->last_drop == WRITE_LIMIT && !changes.is_handoff)
        return WRITE_LIMIT;
    if (writer->restart_reason != NULL || is_deleted(writer)) return WRITE_DISCARDED;
    if (changes.serves) state_writer_record_service(writer, context->now_ms);
    g_autoptr(GString) outbox = changes.is_too_large ? NULL : extend_outbox(writer, lines, context);
    const char *reason = NULL;
    enum write_outcome refusal = find_refusal(writer, &changes, outbox, &reason);
    if (refusal != WRITE_COMMITTED) {
        /* After a failed hand-off the process may keep running: it does not rely on that write. */
        if (reason != NULL) require_restart(writer, reason, false);
        else if (!changes.is_handoff || lines->len > 1)
            require_restart(writer, write_outcome_describe(refusal), !changes.answers_call);
        return refusal;
    }
    if (changes.state.size > 0 && !writer->is_delivered) {
        state_writer_note_unread_state(writer);
        return WRITE_DISCARDED;
    }
    g_autoptr(GString) receipts = line_changes_end_calls(&changes, lines, writer->open_calls,
                                                         (uint32_t)(context->date_ms / 1000));
    queue_change(writer, &changes, outbox, receipts, context->now_ms);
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

/* ------------------------------------------------------------------ the outbox */

GArray *state_writer_review_outbox(struct state_writer *writer)
{
    if (!writer->outbox_has_changed) return NULL;
    writer->outbox_has_changed = false;
    const char *committed = writer->is_unassigned ? "" : stored_state_outbox(writer->committed);
    return outbox_find_deliverable(current_outbox(writer), committed);
}

bool state_writer_is_backed_up(const struct state_writer *writer)
{
    const struct stored_state *newest = find_newest(writer, has_outbox);
    return newest != NULL && newest->outbox_size > LIMIT_OUTBOX_BYTES / 2;
}

bool state_writer_has_messages(const struct state_writer *writer)
{
    return current_outbox(writer)[0] != '\0';
}

/* Takes ownership of `outbox`, which may be NULL. No reply waits for this change. */
static void replace_outbox(struct state_writer *writer, char *outbox)
{
    if (outbox == NULL) return;
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    change.outbox = outbox;
    stored_state_update(&writer->queued.change, &change);
    writer->outbox_has_changed = true;
    g_free(outbox);
}

/* If the change is lost, the message is repeated and recognised. */
void state_writer_end_send(struct state_writer *writer, const char *id)
{
    replace_outbox(writer, outbox_without(current_outbox(writer), id));
}

void state_writer_set_send_since(struct state_writer *writer, const char *id, uint32_t since_s)
{
    replace_outbox(writer, outbox_with_since(current_outbox(writer), id, since_s));
}

void state_writer_report_send_error(struct state_writer *writer, const char *text)
{
    string_set(&writer->send_error, text);
}

/* ------------------------------------------------------------------ requests */

bool state_writer_has_request(const struct state_writer *writer)
{
    if (writer->is_in_flight) return false;
    const struct batch *queued = &writer->queued;
    if (queued->change != NULL || queued->position != 0) return true;
    return !writer->is_unassigned && (writer->committed == NULL || queued->ends_trial ||
                                      writer->resent != NULL || writer->send_error != NULL);
}

/* Returns NULL if the whole text must be sent. */
static Brood__StatePatch *make_patch(const struct state_writer *writer)
{
    const struct stored_state *base = writer->committed, *change = writer->sent.change;
    if (stored_state_text(base) == NULL || stored_state_text(change) == NULL) return NULL;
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

Brood__StateRequest *state_writer_begin_request(struct state_writer *writer)
{
    g_assert(state_writer_has_request(writer));
    writer->is_in_flight = true;
    writer->sent = writer->queued;
    writer->queued = (struct batch){.change = NULL};

    Brood__StateRequest *request = message_new(&brood__state_request__descriptor);
    Brood__StoredState change = stored_state_message(writer->sent.change);
    request->patch = make_patch(writer);
    if (request->patch != NULL) change.text = NULL;
    if (writer->sent.change != NULL) request->change = message_copy(&change.base);
    add_archive_part(writer, request);
    request->send_error = g_steal_pointer(&writer->send_error);
    if (writer->sent.has_handoff) MESSAGE_SET(request, handoff, true);
    if (writer->sent.has_resend) MESSAGE_SET(request, resend, true);
    if (writer->sent.ends_trial) MESSAGE_SET(request, has_served, true);
    if (writer->committed == NULL) MESSAGE_SET(request, load, true);
    return request;
}

static void drop_changes(struct state_writer *writer, enum write_outcome outcome)
{
    /* Its later lines have been discarded. */
    if (is_deleted(writer)) require_restart(writer, write_outcome_describe(outcome), false);
    batch_prepend(&writer->queued, &writer->sent);
    if (writer->queued.has_own_write)
        require_restart(writer, write_outcome_describe(outcome), !writer->queued.has_reply);
    bool ends_trial = writer->queued.ends_trial; /* a message cannot be taken back */
    batch_clear(&writer->queued);
    writer->queued.ends_trial = ends_trial;
    writer->committed_position = writer->position;
    writer->last_drop = outcome;
    writer->has_timed_out = false;
    writer->outbox_has_changed = true;
    EACH_ELEMENT (struct open_call, call, writer->open_calls)
        call->is_begun = false; /* its receipt may be among the changes */
}

static void commit_sent(struct state_writer *writer)
{
    Brood__StoredState change = stored_state_message(writer->sent.change);
    if (writer->committed != NULL && writer->sent.change != NULL)
        stored_state_update(&writer->committed, &change);
    writer->committed_position = MAX(writer->committed_position, writer->sent.position);
    if (writer->sent.ends_trial) writer->trial = TRIAL_NONE;
    if (change.outbox != NULL) writer->outbox_has_changed = true;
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

enum write_outcome state_writer_end_request(struct state_writer *writer,
                                            const Brood__StateResponse *response)
{
    g_assert(writer->is_in_flight);
    if (response->refusal == REFUSAL(STALE_PATCH)) {
        writer->base_index = 0;
        state_writer_fail_request(writer, false);
        return WRITE_PENDING;
    }
    enum write_outcome outcome = outcome_of(response->refusal);
    /* Like an outage, a full disk is not the fault of a process that just writes. */
    if (outcome == WRITE_NO_SPACE && writer->sent.has_own_write && !writer->sent.has_reply) {
        state_writer_fail_request(writer, false);
        writer->has_timed_out = true;
        return WRITE_UNKNOWN;
    }
    /* Dropping the removal of a message would only have it delivered and removed again. */
    if (outcome == WRITE_NO_SPACE && writer->sent.position == 0 && writer->sent.change != NULL) {
        state_writer_fail_request(writer, false);
        return WRITE_UNKNOWN;
    }
    bool is_refused = outcome != WRITE_COMMITTED;
    if (is_refused) drop_changes(writer, outcome);
    else commit_sent(writer);
    if (response->has_index) writer->base_index = response->index;
    if (is_refused && writer->may_be_applied) outcome = WRITE_UNKNOWN;
    if (response->stored != NULL) {
        g_clear_pointer(&writer->committed, stored_state_unref);
        state_writer_load(writer, response->stored);
    }
    /* The known state is kept, because after a restore it may be the only copy. */
    writer->is_unassigned = writer->committed == NULL || (is_refused && response->stored == NULL);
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
    drop_changes(writer, WRITE_NO_QUORUM);
    return WRITE_NO_QUORUM;
}

void state_writer_resynchronize(struct state_writer *writer)
{
    g_assert(!writer->is_in_flight);
    writer->is_unassigned = false;
    writer->outbox_has_changed = true;
    writer->base_index = 0;
    const struct stored_state *committed = writer->committed;
    if (committed == NULL) return;
    bool is_empty = committed->text_size == 0 && stored_state_receipt_bytes(committed) == 0;
    if (is_empty && !committed->has_alarm_at && !committed->has_outbox) return;
    stored_state_unref(writer->resent);
    writer->resent = committed->archive != NULL ? stored_state_ref(committed) : NULL;
    writer->resent_bytes = 0;
    Brood__StoredState message = stored_state_message(committed);
    message.archive = NULL;
    struct batch whole = {.change = stored_state_apply(NULL, &message), .has_resend = true};
    batch_prepend(&writer->queued, &whole);
}
