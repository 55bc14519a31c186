#include "agent/decide/state_writer.h"
#include "lib/base/message.h"
#include <string.h>

#define REFUSAL(kind) BROOD__STATE_RESPONSE__REFUSAL__##kind

#define OPEN_CALLS_MAX 1024
/* How long after its timeout an unanswered call holds back a repeat. */
#define LATE_REPLY_MS 60000

/* Merged changes. */
struct batch {
    struct stored_state *change; /* NULL: the state is unchanged */
    uint64_t position;           /* of the last one; 0: the process has made none of them */
    uint64_t since_ms;           /* when it made the first one */
    bool has_handoff, has_resend;
    bool has_save;  /* outside a hand-off, so the process has gone on from it */
    bool has_reply; /* to a call */
    bool ends_trial;
};

/* What the servers may yet discard. */
enum trial { TRIAL_NONE, TRIAL_OF_STATE, TRIAL_OF_FILES /* and of the state */ };

/* A call with an Idempotency-Key that the process has not answered. */
struct open_call {
    uint64_t id, forget_ms;
    char receipt_id[RECEIPT_ID_SIZE + 1];
};

struct state_writer {
    struct stored_state *committed; /* NULL: not loaded */
    struct batch sent, queued;
    uint64_t position, committed_position;
    bool is_in_flight;
    bool may_be_applied; /* a failed request had some of the pending changes */
    bool has_timed_out;  /* and no response has arrived since */
    bool is_unassigned;  /* the servers have refused this epoch; it may yet be adopted */
    enum trial trial;

    /* The current process. */
    bool is_delivered;
    const char *restart_reason; /* its state differs from the stored one; NULL: it does not */
    bool restart_is_failure;
    GArray *open_calls; /* struct open_call */
    uint64_t alarm_id;
    bool reply_clears_alarm;
};

const char *write_outcome_describe(enum write_outcome outcome)
{
    static const char *const texts[] = {
        [WRITE_UNKNOWN] = "no leader has confirmed that the state or the files are stored",
        [WRITE_NO_QUORUM] = "the state was not stored, because no leader is reachable",
        [WRITE_TOO_LARGE] = "the state was not stored, because it or the reply exceeds 64 KiB",
        [WRITE_INVALID] = "the state was not stored, because its JSON or its 'alarm_at' is invalid",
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
    batch->has_save |= earlier->has_save;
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

struct state_writer *state_writer_new(void)
{
    struct state_writer *writer = g_new0(struct state_writer, 1);
    writer->open_calls = g_array_new(FALSE, FALSE, sizeof(struct open_call));
    return writer;
}

void state_writer_free(struct state_writer *writer)
{
    stored_state_unref(writer->committed);
    batch_clear(&writer->sent);
    batch_clear(&writer->queued);
    g_array_unref(writer->open_calls);
    g_free(writer);
}

void state_writer_load(struct state_writer *writer, const Brood__StoredState *stored)
{
    if (writer->committed != NULL || !stored_state_check(stored, NULL)) return;
    writer->committed = stored_state_apply(NULL, stored);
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
    const char *text = stored_state_text(writer->queued.change);
    if (text == NULL) text = stored_state_text(writer->sent.change);
    if (text == NULL) text = stored_state_text(writer->committed);
    return text;
}

uint64_t state_writer_alarm_at_ms(const struct state_writer *writer)
{
    const struct stored_state *newest_first[] = {writer->queued.change, writer->sent.change,
                                                 writer->committed};
    for (size_t i = 0; i < G_N_ELEMENTS(newest_first); i++)
        if (newest_first[i] != NULL && newest_first[i]->has_alarm_at)
            return newest_first[i]->alarm_at_ms;
    return 0;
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
    writer->alarm_id = 0;
    g_array_set_size(writer->open_calls, 0);
    if (mark == MARK_DIRTY)
        require_restart(writer, "the agent exited while the state was being stored", false);
}

void state_writer_set_delivered(struct state_writer *writer)
{
    writer->is_delivered = true;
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
    return writer->sent.has_save || writer->queued.has_save ? MARK_DIRTY : MARK_CLEAN;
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

static void forget_old_calls(struct state_writer *writer, uint64_t now_ms)
{
    for (guint i = writer->open_calls->len; i > 0; i--)
        if (g_array_index(writer->open_calls, struct open_call, i - 1).forget_ms <= now_ms)
            g_array_remove_index_fast(writer->open_calls, i - 1);
}

static bool is_in_progress(const struct state_writer *writer, const char *receipt_id)
{
    EACH_ELEMENT (const struct open_call, call, writer->open_calls)
        if (memcmp(call->receipt_id, receipt_id, RECEIPT_KEY_SIZE) == 0) return true;
    struct json_text reply;
    return stored_state_find_receipt(writer->sent.change, receipt_id, &reply) != RECEIPT_NONE ||
           stored_state_find_receipt(writer->queued.change, receipt_id, &reply) != RECEIPT_NONE;
}

static enum admission admit_key(const struct state_writer *writer, const char *receipt_id,
                                struct json_text *reply)
{
    if (writer->committed == NULL) return ADMISSION_UNAVAILABLE;
    enum receipt_match match = stored_state_find_receipt(writer->committed, receipt_id, reply);
    if (match == RECEIPT_FOUND) return ADMISSION_REPLAY;
    if (match == RECEIPT_OTHER_BODY) return ADMISSION_KEY_REUSED;
    if (is_in_progress(writer, receipt_id)) return ADMISSION_IN_PROGRESS;
    return writer->open_calls->len < OPEN_CALLS_MAX ? ADMISSION_DELIVER : ADMISSION_BUSY;
}

static enum admission admit_any(const struct state_writer *writer)
{
    if (writer->has_timed_out) return ADMISSION_UNAVAILABLE;
    if (writer->is_delivered && writer->restart_reason == NULL) return ADMISSION_DELIVER;
    return writer->committed != NULL ? ADMISSION_NOT_READY : ADMISSION_UNAVAILABLE;
}

enum admission state_writer_admit(struct state_writer *writer, const char *receipt_id,
                                  uint64_t now_ms, struct json_text *reply)
{
    if (receipt_id == NULL) return admit_any(writer);
    forget_old_calls(writer, now_ms);
    enum admission admission = admit_key(writer, receipt_id, reply);
    return admission == ADMISSION_DELIVER ? admit_any(writer) : admission;
}

void state_writer_begin_call(struct state_writer *writer, uint64_t id, const char *receipt_id,
                             uint64_t end_ms)
{
    g_assert(channel_id_is_idempotent(id));
    struct open_call call = {.id = id, .forget_ms = end_ms + LATE_REPLY_MS};
    g_strlcpy(call.receipt_id, receipt_id, sizeof call.receipt_id);
    g_array_append_val(writer->open_calls, call);
}

/* Removes the open call and returns it. Its id is 0 if there is none. */
static struct open_call end_call(struct state_writer *writer, uint64_t id)
{
    for (guint i = 0; i < writer->open_calls->len; i++) {
        struct open_call call = g_array_index(writer->open_calls, struct open_call, i);
        if (call.id != id) continue;
        g_array_remove_index_fast(writer->open_calls, i);
        return call;
    }
    return (struct open_call){.id = 0};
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

/* Where a change comes from. */
struct source {
    bool is_handoff;
    bool is_alarm;          /* the reply to it */
    bool is_call;           /* likewise */
    const char *receipt_id; /* of that call, or NULL */
};

static bool is_current_text(const struct state_writer *writer, struct json_text state)
{
    const char *text = state_writer_text(writer);
    return text != NULL && strlen(text) == state.size && memcmp(text, state.text, state.size) == 0;
}

/* The numbers of dropped receipts are used again, because stored_state_apply allows no gaps. */
static uint64_t last_receipt_number(const struct state_writer *writer)
{
    uint64_t committed = stored_state_message(writer->committed).receipt_total;
    uint64_t sent = stored_state_message(writer->sent.change).receipt_total;
    uint64_t queued = stored_state_message(writer->queued.change).receipt_total;
    return MAX(committed, MAX(sent, queued));
}

static void take_alarm(struct state_writer *writer, const struct channel_line *line,
                       const struct source *source, Brood__StoredState *change)
{
    bool is_unchanged =
        writer->committed != NULL && line->alarm_at_ms == state_writer_alarm_at_ms(writer);
    if (line->has_alarm && !is_unchanged) {
        MESSAGE_SET(change, alarm_at, line->alarm_at_ms);
        writer->reply_clears_alarm = false;
    } else if (source->is_alarm && writer->reply_clears_alarm) {
        MESSAGE_SET(change, alarm_at, 0);
    }
}

static void queue_change(struct state_writer *writer, const struct channel_line *line,
                         const struct source *source, uint64_t now_ms)
{
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    g_autofree char *text = NULL, *receipt = NULL;
    if (line->state.size > 0 && !is_current_text(writer, line->state))
        text = g_strndup(line->state.text, line->state.size);
    if (source->receipt_id != NULL) {
        receipt = g_strdup_printf("%s%.*s\n", source->receipt_id, (int)line->body.size,
                                  line->body.size > 0 ? line->body.text : "");
        MESSAGE_SET(&change, receipt_total, last_receipt_number(writer) + 1);
    }
    take_alarm(writer, line, source, &change);
    if (text == NULL && receipt == NULL && !change.has_alarm_at) return;
    change.text = text;
    change.receipts = receipt;
    if (source->is_call && line->state.size > 0) MESSAGE_SET(&change, from_reply, true);

    struct batch *queued = &writer->queued;
    stored_state_update(&queued->change, &change);
    advance_position(writer, now_ms);
    queued->has_handoff |= source->is_handoff;
    queued->has_save |= !source->is_handoff;
    queued->has_reply |= source->is_call;
}

static enum write_outcome outcome_so_far(const struct state_writer *writer)
{
    return is_pending(writer) ? WRITE_PENDING : WRITE_COMMITTED;
}

/* After a failed hand-off the process may keep running, because it does not rely on that write. */
static enum write_outcome refuse_line(struct state_writer *writer, const struct source *source,
                                      enum write_outcome outcome)
{
    if (!source->is_handoff)
        require_restart(writer, write_outcome_describe(outcome), !source->is_call);
    return outcome;
}

enum write_outcome state_writer_take_line(struct state_writer *writer,
                                          const struct channel_line *line, enum line_role role,
                                          uint64_t now_ms)
{
    struct source source = {.is_handoff = role == LINE_HANDOFF};
    if (writer->restart_reason != NULL) return WRITE_DISCARDED;
    if (role == LINE_OTHER) {
        if (strcmp(line->type, "call") == 0) state_writer_record_service(writer, now_ms);
        return outcome_so_far(writer);
    }
    if (role == LINE_MALFORMED) return refuse_line(writer, &source, WRITE_INVALID);

    bool is_reply = role == LINE_REPLY || role == LINE_LATE_REPLY;
    bool is_idempotent = is_reply && channel_id_is_idempotent(line->id);
    struct open_call call = {.id = 0};
    if (is_idempotent) call = end_call(writer, line->id);
    source.receipt_id = call.id != 0 ? call.receipt_id : NULL;
    source.is_alarm = is_reply && line->id != 0 && line->id == writer->alarm_id;
    source.is_call = call.id != 0 || (role == LINE_REPLY && !source.is_alarm);
    if (source.is_call) state_writer_record_service(writer, now_ms);
    if (line->state.size == 0 && !line->has_alarm && !source.is_alarm)
        return outcome_so_far(writer);

    if (line->too_large) return refuse_line(writer, &source, WRITE_TOO_LARGE);
    if (line->alarm_is_invalid) return refuse_line(writer, &source, WRITE_INVALID);
    if (line->state.size > 0 && !writer->is_delivered) {
        require_restart(writer, "it sent a state before it had received the stored one", true);
        return WRITE_DISCARDED;
    }
    /* Without its receipt, a repeat of the call would take effect again. */
    if (is_idempotent && (call.id == 0 || writer->committed == NULL)) {
        require_restart(writer, "it replied with a state to a call that had been abandoned", false);
        return WRITE_DISCARDED;
    }
    queue_change(writer, line, &source, now_ms);
    return outcome_so_far(writer);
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

bool state_writer_has_request(const struct state_writer *writer)
{
    if (writer->is_in_flight) return false;
    const struct batch *queued = &writer->queued;
    if (queued->change != NULL || queued->position != 0) return true;
    return !writer->is_unassigned && (writer->committed == NULL || queued->ends_trial);
}

Brood__StateRequest *state_writer_begin_request(struct state_writer *writer)
{
    g_assert(state_writer_has_request(writer));
    writer->is_in_flight = true;
    writer->sent = writer->queued;
    writer->queued = (struct batch){.change = NULL};

    Brood__StateRequest *request = message_new(&brood__state_request__descriptor);
    Brood__StoredState change = stored_state_message(writer->sent.change);
    if (writer->sent.change != NULL) request->change = message_copy(&change.base);
    if (writer->sent.has_handoff) MESSAGE_SET(request, handoff, true);
    if (writer->sent.has_resend) MESSAGE_SET(request, resend, true);
    if (writer->sent.ends_trial) MESSAGE_SET(request, has_served, true);
    if (writer->committed == NULL) MESSAGE_SET(request, load, true);
    return request;
}

static void drop_changes(struct state_writer *writer, enum write_outcome outcome)
{
    batch_prepend(&writer->queued, &writer->sent);
    if (writer->queued.has_save)
        require_restart(writer, write_outcome_describe(outcome), !writer->queued.has_reply);
    bool ends_trial = writer->queued.ends_trial; /* a message cannot be taken back */
    batch_clear(&writer->queued);
    writer->queued.ends_trial = ends_trial;
    writer->committed_position = writer->position;
    writer->has_timed_out = false;
}

static void commit_sent(struct state_writer *writer)
{
    Brood__StoredState change = stored_state_message(writer->sent.change);
    if (writer->committed != NULL) stored_state_update(&writer->committed, &change);
    writer->committed_position = MAX(writer->committed_position, writer->sent.position);
    if (writer->sent.ends_trial) writer->trial = TRIAL_NONE;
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
    enum write_outcome outcome = outcome_of(response->refusal);
    /* Like an outage, a full disk is not the fault of a process that just saves. */
    if (outcome == WRITE_NO_SPACE && writer->sent.has_save && !writer->sent.has_reply) {
        state_writer_fail_request(writer, false);
        writer->has_timed_out = true;
        return WRITE_UNKNOWN;
    }
    bool is_refused = outcome != WRITE_COMMITTED;
    if (is_refused) drop_changes(writer, outcome);
    else commit_sent(writer);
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

/* Changes are dropped only to give a caller a definite result. A process that just saves keeps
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
    if (writer->committed == NULL) return;
    if (stored_state_size(writer->committed) == 0 && !writer->committed->has_alarm_at) return;
    struct batch whole = {.change = stored_state_ref(writer->committed), .has_resend = true};
    batch_prepend(&writer->queued, &whole);
}
