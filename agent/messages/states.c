#include "agent/messages/states.h"
#include "agent/messages/decide/write_share.h"
#include "agent/messages/deliveries.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/spec.h"
#include <inttypes.h>
#include <string.h>

#define ALARM_RETRY_MS 100      /* while the process takes no calls */
#define ALARM_REVIEW_MS 10000   /* because the time of day may be stepped */
#define ALARM_PAUSE_MIN_MS 1000 /* after an error; it doubles, up to the next one */
#define ALARM_PAUSE_MAX_MS LIMIT_CALL_MS
#define REFUSED_RETRY_MS 1000
#define FULL_INBOX_PAUSE_MIN_MS 20 /* it doubles, up to the next one */
#define FULL_INBOX_PAUSE_MAX_MS 2000
#define WAITS_MAX 4096 /* of one child, beyond which its writes are not acknowledged */

struct states {
    uv_loop_t *loop;
    struct channels *channels;
    const struct manager *manager;
    struct session *session;
    struct saves *saves;
    struct states_hooks hooks;
    GHashTable *entries; /* name → struct entry */
    GQueue unsent;       /* struct entry: those that have a request, the oldest first */
    GPtrArray *requests; /* Brood__StateRequest, of the report in flight */
    struct {
        uint64_t began_ms;
        size_t bytes;
    } report;                /* that one */
    uint64_t reported_index; /* of the last report that was applied */
    uint64_t others_ms;      /* see struct carried_commit */
    bool has_leader;         /* the last report or registration has succeeded */
    bool has_dropped;        /* changes, since states_on_leave */
    GQueue finished;         /* struct commit_wait, to be called back by `timer` */
    struct deadline timer;
};

/* One epoch of a child. */
struct entry {
    struct states *states;
    char name[LIMIT_CHILD_NAME_SIZE + 1];
    uint64_t epoch;
    struct state_writer *writer;
    GList unsent; /* its link in states->unsent, if `data` is set */
    bool is_in_flight;
    size_t sent_bytes; /* of its last request */
    struct write_share share;
    bool has_handled;                        /* an alarm, or a message from its inbox */
    uint64_t alarm_pause_ms, alarm_retry_ms; /* after errors in the replies to its alarm */
    struct deliveries deliveries;
    uint64_t deliveries_ms;    /* when to follow them next */
    uint64_t full_pause_ms;    /* after a request that has found an inbox full */
    uint64_t era_id;           /* in which the writer was last synchronized */
    bool is_end_held;          /* see states_hold_end */
    uint32_t lost_incarnation; /* the last process whose changes were not all stored */
    uint64_t retry_ms;         /* when a refused request is repeated; UINT64_MAX: none waits */
    GQueue waits;              /* struct commit_wait, by position */
    struct deadline timer;

    /* With durable responses. Saves of its files are numbered. */
    bool is_durable;
    uint64_t save_needed, save_begun, save_succeeded;
    uint64_t changes_save;         /* the one that the pending changes need; 0: none */
    uint64_t save_ms;              /* the earliest time for the next one */
    struct files_save *files_save; /* in progress, or NULL */

    /* Its latest process. */
    uint32_t incarnation; /* 0: none yet */
    bool state_is_queued, restart_is_requested;
    enum write_outcome line_outcome;
    struct channel_call *delivery, *alarm; /* in progress, or NULL */
    uint64_t alarm_id;
};

/* It cannot be cancelled, so it may outlive its entry. */
struct files_save {
    struct entry *entry; /* NULL: it is gone */
};

static void update(struct entry *entry);
static void update_and_report(struct entry *entry);

static bool has_pending_changes(const struct entry *entry)
{
    return state_writer_committed(entry->writer) < state_writer_position(entry->writer);
}

static struct line_context context_of(const struct entry *entry)
{
    return (struct line_context){clock_boot_ms(), session_date_ms(entry->states->session),
                                 entry->epoch, entry->incarnation};
}

static bool has_request(const struct entry *entry)
{
    return state_writer_has_request(entry->writer, clock_boot_ms());
}

static bool is_told_to_stop(const struct entry *entry)
{
    const Brood__Assignment *assignment = manager_assignment(entry->states->manager, entry->name);
    return assignment == NULL || assignment->want == BROOD__ASSIGNMENT__WANT__DOWN;
}

/* ------------------------------------------------------------------ waits */

static void wait_in(struct commit_wait *wait, GQueue *queue)
{
    commit_wait_cancel(wait);
    wait->queue = queue;
    wait->link.data = wait;
    g_queue_push_tail_link(queue, &wait->link);
}

void commit_wait_cancel(struct commit_wait *wait)
{
    if (wait->queue != NULL) g_queue_unlink(wait->queue, &wait->link);
    wait->queue = NULL;
}

static void finish_wait(struct entry *entry, struct commit_wait *wait, enum write_outcome outcome)
{
    wait->outcome = outcome;
    wait_in(wait, &entry->states->finished);
    deadline_set(&entry->states->timer, 0);
}

/* Finishes the waits up to `position`, and, unless all is well, those that time out. */
static void finish_waits(struct entry *entry, uint64_t position, enum write_outcome outcome)
{
    for (GList *link = entry->waits.head, *next = NULL; link != NULL; link = next) {
        struct commit_wait *wait = link->data;
        next = link->next;
        bool times_out = wait->times_out && outcome != WRITE_COMMITTED;
        if (wait->position > position && !times_out) continue;
        if (outcome == WRITE_COMMITTED && wait->files_save > entry->save_succeeded) continue;
        finish_wait(entry, wait, outcome);
    }
}

static void call_back(void *data)
{
    struct states *states = data;
    while (!g_queue_is_empty(&states->finished)) {
        struct commit_wait *wait = g_queue_peek_head(&states->finished);
        commit_wait_cancel(wait);
        wait->done(wait->outcome, wait->data);
    }
}

static bool awaits_files_save(const struct entry *entry)
{
    return entry->save_needed > entry->save_succeeded;
}

/* The current line may depend on the files, so it needs a save that has not begun yet. Returns the
 * number of that save, or 0 if there is nothing to save. */
static uint64_t require_files_save(struct entry *entry)
{
    if (!entry->is_durable) return 0;
    if (!awaits_files_save(entry) &&
        saves_are_empty(entry->states->saves, entry->name, entry->epoch))
        return 0;
    entry->save_needed = entry->save_begun + 1;
    return entry->save_needed;
}

/* `outcome` is that of the changes so far. */
static enum write_outcome await_commit(struct entry *entry, enum write_outcome outcome,
                                       struct commit_wait *wait)
{
    if (outcome > WRITE_PENDING || wait == NULL) return outcome;
    wait->files_save = require_files_save(entry);
    if (outcome == WRITE_COMMITTED && wait->files_save == 0) return WRITE_COMMITTED;
    wait->position = state_writer_position(entry->writer);
    wait_in(wait, &entry->waits);
    if (wait->files_save != 0) deadline_set(&entry->timer, 0);
    return WRITE_PENDING;
}

enum write_outcome states_await_commit(struct states *states, const char *name,
                                       struct commit_wait *wait)
{
    struct entry *entry = g_hash_table_lookup(states->entries, name);
    return entry != NULL ? await_commit(entry, entry->line_outcome, wait) : WRITE_DISCARDED;
}

/* ------------------------------------------------------------------ saves of files */

/* When the next save must begin; UINT64_MAX: none is needed, or one is in progress. */
static uint64_t files_save_due_ms(const struct entry *entry)
{
    return awaits_files_save(entry) && entry->files_save == NULL ? entry->save_ms : UINT64_MAX;
}

/* Changes of the state are merged, so a new one would make the earlier ones wait for another save,
 * and that could go on forever. So it stays in the socket until they are on their way. */
static void follow_reading(struct entry *entry)
{
    bool is_saving = entry->files_save != NULL && has_pending_changes(entry);
    bool is_about_to_send = entry->unsent.data != NULL && entry->states->has_leader;
    bool awaits_files = entry->changes_save != 0 && (is_saving || is_about_to_send);
    /* A stop needs the response to its hand-off, with which a full inbox takes the messages. */
    bool awaits_room = state_writer_is_backed_up(entry->writer) && !is_told_to_stop(entry);
    channel_suspend_reading(entry->states->channels, entry->name, awaits_files || awaits_room);
}

/* The waits that do not time out, and the changes, are served by a later save. */
static void fail_files_save(struct entry *entry)
{
    entry->save_ms = clock_boot_ms() + REFUSED_RETRY_MS;
    for (GList *link = entry->waits.head, *next = NULL; link != NULL; link = next) {
        struct commit_wait *wait = link->data;
        next = link->next;
        if (wait->times_out && wait->files_save > entry->save_succeeded &&
            wait->files_save <= entry->save_begun)
            finish_wait(entry, wait, WRITE_UNKNOWN);
    }
    if (entry->waits.length > 0 || has_pending_changes(entry)) return;
    entry->save_needed = entry->changes_save = entry->save_succeeded;
}

static void complete_files_save(struct entry *entry)
{
    entry->save_succeeded = entry->save_begun;
    finish_waits(entry, state_writer_committed(entry->writer), WRITE_COMMITTED);
}

static void on_files_saved(const char *error, void *data)
{
    g_autofree struct files_save *save = data;
    struct entry *entry = save->entry;
    if (entry == NULL) return;
    entry->files_save = NULL;
    if (error != NULL) fail_files_save(entry);
    else complete_files_save(entry);
    update_and_report(entry);
}

static void begin_files_save(struct entry *entry)
{
    entry->save_begun++;
    /* Otherwise a busy child would always need the next check before the last one has ended. */
    if (saves_are_empty(entry->states->saves, entry->name, entry->epoch)) {
        complete_files_save(entry);
        return;
    }
    entry->files_save = g_new(struct files_save, 1);
    entry->files_save->entry = entry;
    saves_commit_now(entry->states->saves, entry->name, entry->epoch, on_files_saved,
                     entry->files_save);
}

/* ------------------------------------------------------------------ lines to the process */

static void on_delivered(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct entry *entry = data;
    (void)line;
    entry->delivery = NULL;
    if (outcome == CHANNEL_DONE) state_writer_set_delivered(entry->writer);
    update(entry);
}

static void deliver_state(struct entry *entry)
{
    g_autoptr(GString) members = g_string_new(state_writer_text(entry->writer));
    uint64_t alarm_at_ms = state_writer_alarm_at_ms(entry->writer);
    if (alarm_at_ms != 0) g_string_append_printf(members, ",\"alarm_at\":%" PRIu64, alarm_at_ms);
    struct channel_request message = {.name = entry->name,
                                      .epoch = entry->epoch,
                                      .type = "end_handoff",
                                      .key = "state",
                                      .value = {members->str, members->len},
                                      .control = true,
                                      .done = on_delivered,
                                      .data = entry};
    enum channel_outcome refusal; /* the process has exited, and the next one gets the state */
    entry->state_is_queued = true;
    entry->delivery = channel_send(entry->states->channels, &message, &refusal);
}

/* After CHANNEL_TIMEOUT, a stop no longer waits for the handler, but it is still running. */
static void on_handler_ended(uint64_t id, enum channel_outcome outcome, void *data)
{
    struct entry *entry = data;
    struct line_context context = context_of(entry);
    entry->has_handled |= outcome == CHANNEL_DONE;
    bool is_crash = outcome != CHANNEL_CLOSED && !is_told_to_stop(entry);
    if (outcome != CHANNEL_TIMEOUT)
        state_writer_abandon_call(entry->writer, id, is_crash, &context);
    update_and_report(entry);
}

/* An alarm that ends its process pauses too, so that the next process can serve others. */
static void on_alarm_done(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct entry *entry = data;
    if (outcome == CHANNEL_ENDED || (outcome == CHANNEL_DONE && line->error.size > 0)) {
        entry->alarm_pause_ms =
            CLAMP(2 * entry->alarm_pause_ms, ALARM_PAUSE_MIN_MS, ALARM_PAUSE_MAX_MS);
        entry->alarm_retry_ms = clock_boot_ms() + entry->alarm_pause_ms;
    } else if (outcome == CHANNEL_DONE) {
        entry->alarm_pause_ms = 0;
    }
    entry->alarm = NULL;
    on_handler_ended(entry->alarm_id, outcome, entry);
}

/* Fires the alarm if it is due. Returns when to look again. */
static uint64_t follow_alarm(struct entry *entry)
{
    struct states *states = entry->states;
    uint64_t at_ms = state_writer_next_alarm_ms(entry->writer);
    if (at_ms == 0 || entry->alarm != NULL || entry->incarnation == 0) return UINT64_MAX;
    if (clock_boot_ms() < entry->alarm_retry_ms) return entry->alarm_retry_ms;
    uint64_t date_ms = session_date_ms(states->session);
    if (date_ms < at_ms) return clock_boot_ms() + MIN(at_ms - date_ms, ALARM_REVIEW_MS);
    g_autofree char *at = g_strdup_printf("%" PRIu64, at_ms);
    struct channel_request message = {.name = entry->name,
                                      .epoch = entry->epoch,
                                      .type = "alarm",
                                      .key = "at",
                                      .value = {at, strlen(at)},
                                      .sender = SENDER_AGENT,
                                      .done = on_alarm_done,
                                      .data = entry};
    enum channel_outcome refusal;
    entry->alarm = channel_call(states->channels, &message, &refusal);
    if (entry->alarm == NULL) return clock_boot_ms() + ALARM_RETRY_MS;
    entry->alarm_id = channel_call_id(entry->alarm);
    state_writer_begin_alarm(entry->writer, entry->alarm_id);
    return UINT64_MAX;
}

/* A write of the state that the child wants confirmed. */
struct confirmed_write {
    struct commit_wait wait;
    struct channels *channels;
    struct channel_origin origin;
};

/* A process whose write is refused is restarted instead. */
static void finish_write(enum write_outcome outcome, void *data)
{
    g_autofree struct confirmed_write *write = data;
    if (outcome == WRITE_COMMITTED) channel_confirm_write(write->channels, &write->origin);
}

static void begin_write(struct entry *entry, const struct channel_origin *origin, uint64_t id)
{
    if (entry->waits.length >= WAITS_MAX) return;
    struct confirmed_write *write = g_new(struct confirmed_write, 1);
    *write = (struct confirmed_write){.wait = {.done = finish_write, .data = write},
                                      .channels = entry->states->channels,
                                      .origin = *origin};
    write->origin.id = id;
    enum write_outcome outcome = states_await_commit(entry->states, entry->name, &write->wait);
    if (outcome != WRITE_PENDING) finish_write(outcome, write);
}

/* ------------------------------------------------------------------ entries */

/* Ends the waits that no leader has served in time. Returns when to look again. */
static uint64_t follow_timeout(struct entry *entry)
{
    if (entry->states->has_leader) return UINT64_MAX; /* a slow commit is not a failure */
    uint64_t timeout_ms = state_writer_timeout_ms(entry->writer);
    if (clock_boot_ms() < timeout_ms) return timeout_ms;
    enum write_outcome outcome = state_writer_time_out(entry->writer);
    if (outcome == WRITE_NO_QUORUM) entry->states->has_dropped = true;
    if (outcome != WRITE_PENDING)
        finish_waits(entry, state_writer_committed(entry->writer), outcome);
    return UINT64_MAX;
}

static void set_unsent(struct entry *entry, bool is_unsent)
{
    struct states *states = entry->states;
    if (is_unsent == (entry->unsent.data != NULL)) return;
    entry->unsent.data = is_unsent ? entry : NULL;
    if (is_unsent) g_queue_push_tail_link(&states->unsent, &entry->unsent);
    else g_queue_unlink(&states->unsent, &entry->unsent);
}

/* Such an entry stays among the unsent ones, because its request must still precede its end. */
static bool gives_way(const struct entry *entry)
{
    return entry->share.resume_ms != 0;
}

static const char *find_restart(const struct entry *entry, bool *is_failure)
{
    if (entry->restart_is_requested) return NULL;
    return state_writer_restart_reason(entry->writer, is_failure);
}

static bool must_hold_end(const struct entry *entry)
{
    return mail_has_pending(state_writer_mail(entry->writer), INBOX_OPERATION(SEND)) &&
           !is_told_to_stop(entry);
}

/* When the awaited calls need a request of their own, unless that time has come. */
static uint64_t awaited_report_ms(const struct entry *entry)
{
    uint64_t report_ms = state_writer_awaited(entry->writer)->report_ms;
    return report_ms > clock_boot_ms() ? report_ms : UINT64_MAX;
}

/* Carries out what follows from a change of the writer, except for its messages. */
static void follow_writer(struct entry *entry)
{
    uint64_t due_ms = follow_timeout(entry);
    uint64_t alarm_ms = follow_alarm(entry), report_ms = awaited_report_ms(entry);
    enum channel_mark mark = state_writer_mark(entry->writer);
    channel_set_mark(entry->states->channels, entry->name, entry->epoch, mark);
    if (mark == MARK_NEW && entry->incarnation != 0 && !entry->state_is_queued &&
        state_writer_is_loaded(entry->writer))
        deliver_state(entry);
    /* A stored state or receipt would reveal the writes to the files, just like a reply. */
    bool may_send = entry->retry_ms == UINT64_MAX && entry->changes_save <= entry->save_succeeded;
    set_unsent(entry, has_request(entry) && may_send);
    follow_reading(entry);
    if (state_writer_outcome(entry->writer) == WRITE_DISCARDED)
        entry->lost_incarnation = entry->incarnation;
    due_ms = MIN(MIN(due_ms, alarm_ms), MIN(report_ms, files_save_due_ms(entry)));
    due_ms = MIN(due_ms, MIN(entry->retry_ms, entry->deliveries_ms));
    if (gives_way(entry)) due_ms = MIN(due_ms, entry->share.resume_ms);
    bool is_failure;
    bool is_due =
        find_restart(entry, &is_failure) != NULL || (entry->is_end_held && !must_hold_end(entry));
    deadline_set(&entry->timer, is_due ? 0 : due_ms);
}

/* Carries out what follows from any change of the writer. Messages are delivered by the timer, so
 * that the lines of one read share a pass over the inbox. */
static void update(struct entry *entry)
{
    if (mail_count_messages(state_writer_mail(entry->writer)) > 0) entry->deliveries_ms = 0;
    follow_writer(entry);
}

/* Outside a report, at whose end the session would look for requests by itself. */
static void follow_and_report(struct entry *entry, void (*follow)(struct entry *entry))
{
    bool was_unsent = entry->unsent.data != NULL;
    follow(entry);
    if (!was_unsent && entry->unsent.data != NULL) session_report(entry->states->session, 0);
}

static void update_and_report(struct entry *entry)
{
    follow_and_report(entry, update);
}

static void on_timer(void *data)
{
    struct entry *entry = data;
    follow_timeout(entry); /* first, because dropping the changes requires a restart */
    bool is_failure = false;
    const char *reason = find_restart(entry, &is_failure);
    if (reason != NULL) entry->restart_is_requested = true;
    if (clock_boot_ms() >= entry->retry_ms) entry->retry_ms = UINT64_MAX;
    if (gives_way(entry) && clock_boot_ms() >= entry->share.resume_ms) {
        entry->share.resume_ms = 0;
        if (entry->unsent.data != NULL) session_report(entry->states->session, 0);
    }
    if (clock_boot_ms() >= files_save_due_ms(entry)) begin_files_save(entry);
    if (clock_boot_ms() >= entry->deliveries_ms) {
        struct line_context context = context_of(entry);
        entry->deliveries_ms = deliveries_follow(&entry->deliveries, &context);
    }
    bool releases_end = entry->is_end_held && !must_hold_end(entry);
    if (releases_end) entry->is_end_held = false;
    follow_and_report(entry, follow_writer);
    if (releases_end) entry->states->hooks.report_child(entry->name, entry->states->hooks.data);
    if (reason == NULL) return;
    Brood__ChildStatus__Failure class = is_failure ? BROOD__CHILD_STATUS__FAILURE__CRASH
                                                   : BROOD__CHILD_STATUS__FAILURE__INTERRUPTED;
    struct manager_event event = {.kind = EVENT_UNHEALTHY,
                                  .name = entry->name,
                                  .epoch = entry->epoch,
                                  .incarnation = entry->incarnation,
                                  .failure = start_failure_of(class, true, "%s", reason)};
    entry->states->hooks.feed(&event, entry->states->hooks.data);
}

static void cancel_calls(struct entry *entry)
{
    g_clear_pointer(&entry->delivery, channel_cancel);
    g_clear_pointer(&entry->alarm, channel_cancel);
    deliveries_cancel(&entry->deliveries);
}

static void entry_free(void *data)
{
    struct entry *entry = data;
    cancel_calls(entry);
    if (has_pending_changes(entry)) entry->states->has_dropped = true;
    finish_waits(entry, UINT64_MAX, WRITE_UNKNOWN);
    set_unsent(entry, false);
    if (entry->files_save != NULL) entry->files_save->entry = NULL;
    state_writer_free(entry->writer);
    deadline_close_and_free(&entry->timer);
}

static struct entry *find_entry(const struct states *states, const char *name, uint64_t epoch)
{
    struct entry *entry = g_hash_table_lookup(states->entries, name);
    return entry != NULL && entry->epoch == epoch ? entry : NULL;
}

/* Returns NULL if a later epoch is known. */
static struct entry *find_or_add_entry(struct states *states, const char *name, uint64_t epoch)
{
    struct entry *entry = g_hash_table_lookup(states->entries, name);
    if (entry != NULL && entry->epoch >= epoch) return entry->epoch == epoch ? entry : NULL;
    entry = g_new(struct entry, 1);
    *entry = (struct entry){.states = states,
                            .epoch = epoch,
                            .writer = state_writer_new(key_name_key(name) != NULL),
                            .era_id = session_era_id(states->session),
                            .deliveries_ms = UINT64_MAX,
                            .retry_ms = UINT64_MAX,
                            /* The process of an earlier epoch may still reply. */
                            .line_outcome = WRITE_DISCARDED};
    g_strlcpy(entry->name, name, sizeof entry->name);
    entry->deliveries = (struct deliveries){.channels = states->channels,
                                            .name = entry->name,
                                            .writer = entry->writer,
                                            .ended = on_handler_ended,
                                            .data = entry};
    deadline_open(&entry->timer, states->loop, on_timer, entry);
    g_hash_table_replace(states->entries, entry->name, entry);
    return entry;
}

static void resynchronize(struct entry *entry)
{
    uint64_t era_id = session_era_id(entry->states->session);
    state_writer_resynchronize(entry->writer, era_id != entry->era_id);
    entry->era_id = era_id;
    entry->deliveries_ms = 0; /* for the deadlines of its calls */
}

void states_load(struct states *states, const Brood__Assignments *assignments)
{
    EACH_REPEATED (const Brood__StateResponse, loaded, assignments, states) {
        if (loaded->name == NULL) continue;
        /* An entry that is made later loads the whole inbox. */
        struct entry *entry = loaded->stored != NULL
                                  ? find_or_add_entry(states, loaded->name, loaded->epoch)
                                  : find_entry(states, loaded->name, loaded->epoch);
        if (entry == NULL) continue;
        state_writer_load(entry->writer, loaded);
        update_and_report(entry);
    }
    EACH_REPEATED (const Brood__Assignment, assignment, assignments, assignments) {
        if (assignment->spec == NULL || assignment->spec->name == NULL) continue;
        struct entry *entry = find_entry(states, assignment->spec->name, assignment->epoch);
        if (entry == NULL) continue;
        if (!assignment->on_trial) state_writer_end_trial(entry->writer);
        /* After a recovery, the servers may adopt an epoch that they have refused before. */
        if (!assignment->adopted || entry->is_in_flight) continue;
        resynchronize(entry);
        update_and_report(entry);
    }
}

static void take_arrivals(const Brood__Assignments *assignments, void *states)
{
    EACH_REPEATED (const Brood__StateResponse, pushed, assignments, states) {
        struct entry *entry =
            pushed->name != NULL ? find_entry(states, pushed->name, pushed->epoch) : NULL;
        if (entry == NULL) continue;
        Brood__StateResponse arrivals = *pushed;
        arrivals.stored = NULL;
        state_writer_load(entry->writer, &arrivals);
        update_and_report(entry);
    }
}

void states_review(struct states *states, const char *name)
{
    struct entry *entry = g_hash_table_lookup(states->entries, name);
    if (entry == NULL) return;
    if (entry->deliveries_ms == UINT64_MAX && !state_writer_is_held(entry->writer)) return;
    entry->deliveries_ms = 0;
    deadline_set(&entry->timer, clock_boot_ms() + 1); /* its own timer may be the cause */
}

void states_forget(struct states *states, const char *name, uint64_t epoch)
{
    const struct entry *entry = g_hash_table_lookup(states->entries, name);
    if (entry != NULL && entry->epoch <= epoch) g_hash_table_remove(states->entries, name);
}

void states_on_final_save(struct states *states, const char *name, uint64_t epoch)
{
    struct entry *entry = find_entry(states, name, epoch);
    if (entry == NULL || !awaits_files_save(entry)) return;
    entry->save_begun = entry->save_needed;
    complete_files_save(entry);
    update(entry);
}

bool states_has_state(const struct states *states, const Brood__Assignment *assignment)
{
    const struct entry *entry = find_entry(states, assignment->spec->name, assignment->epoch);
    if (entry == NULL || !state_writer_is_loaded(entry->writer)) return assignment->has_state;
    return state_writer_text(entry->writer) != NULL;
}

bool states_owes_state(const struct states *states, const char *name)
{
    const struct entry *entry = g_hash_table_lookup(states->entries, name);
    return entry != NULL && state_writer_mark(entry->writer) == MARK_NEW;
}

enum alarm_progress states_alarm_progress(const struct states *states, const char *name)
{
    const struct entry *entry = g_hash_table_lookup(states->entries, name);
    if (entry == NULL) return ALARM_NONE;
    uint64_t at_ms = state_writer_alarm_at_ms(entry->writer);
    if (clock_boot_ms() < entry->alarm_retry_ms) return ALARM_HANDLED;
    if (at_ms != 0 && at_ms <= session_date_ms(states->session)) return ALARM_DUE;
    return entry->has_handled ? ALARM_HANDLED : ALARM_NONE;
}

bool states_has_diverged(const struct states *states, const char *name)
{
    const struct entry *entry = g_hash_table_lookup(states->entries, name);
    return entry != NULL && state_writer_outcome(entry->writer) == WRITE_DISCARDED;
}

bool states_has_changes(const struct states *states, const char *name)
{
    const struct entry *entry = g_hash_table_lookup(states->entries, name);
    return entry != NULL && (has_pending_changes(entry) || awaits_files_save(entry));
}

bool states_come_with_replies(const struct states *states, const char *name)
{
    const struct entry *entry = g_hash_table_lookup(states->entries, name);
    return entry != NULL && state_writer_is_from_reply(entry->writer);
}

void states_record_message(struct states *states, const char *name, uint64_t epoch)
{
    struct entry *entry = find_entry(states, name, epoch);
    if (entry != NULL && state_writer_record_service(entry->writer, clock_boot_ms()))
        update_and_report(entry);
}

bool states_are_busy(const struct states *states)
{
    EACH_HASH_VALUE (const struct entry, entry, states->entries)
        if (has_pending_changes(entry) || awaits_files_save(entry) ||
            state_writer_owes_service(entry->writer))
            return true;
    return states->finished.length > 0;
}

void states_on_leave(struct states *states)
{
    states->has_dropped = false;
}

bool states_are_committed(const struct states *states)
{
    EACH_HASH_VALUE (const struct entry, entry, states->entries)
        if (has_pending_changes(entry)) return false;
    return !states->has_dropped;
}

/* ------------------------------------------------------------------ calls, and the channel */

enum admission states_admit(struct states *states, const char *name, uint64_t epoch,
                            const char *receipt_id, struct call_receipt *receipt)
{
    struct entry *entry = find_entry(states, name, epoch);
    if (entry == NULL) return ADMISSION_NOT_READY;
    return state_writer_admit(entry->writer, receipt_id, session_date_ms(states->session), receipt);
}

void states_begin_call(struct states *states, const struct channel_request *message,
                       const struct channel_call *call, const char *receipt_id)
{
    struct entry *entry = find_entry(states, message->name, message->epoch);
    g_assert(entry != NULL);
    state_writer_begin_call(entry->writer, channel_call_id(call), receipt_id);
    channel_set_mark(states->channels, entry->name, entry->epoch, state_writer_mark(entry->writer));
}

bool states_is_partial(const struct states *states, const char *name, const char *receipt_id)
{
    const struct entry *entry = g_hash_table_lookup(states->entries, name);
    return entry != NULL && state_writer_is_partial(entry->writer, receipt_id);
}

struct output_wait {
    struct commit_wait wait;
    saves_done *done;
    void *data;
};

static void finish_output_wait(enum write_outcome outcome, void *data)
{
    g_autofree struct output_wait *output = data;
    output->done(outcome == WRITE_COMMITTED ? NULL : write_outcome_describe(outcome), output->data);
}

void states_await_output(struct states *states, const struct channel_origin *process,
                         saves_done *done, void *data)
{
    struct output_wait *output = g_new(struct output_wait, 1);
    *output = (struct output_wait){
        .wait = {.done = finish_output_wait, .data = output, .times_out = true}, done, data};
    struct entry *entry = find_entry(states, process->name, process->epoch);
    enum write_outcome outcome = WRITE_UNKNOWN; /* reading on would let its messages pile up */
    if (entry == NULL || !state_writer_is_held(entry->writer)) {
        channel_read_now(states->channels, process->name);
        outcome = WRITE_DISCARDED;
        if (entry != NULL && entry->lost_incarnation < process->incarnation)
            outcome = await_commit(entry, state_writer_outcome(entry->writer), &output->wait);
    }
    if (outcome != WRITE_PENDING) finish_output_wait(outcome, output);
    else update(entry); /* the changes may already have timed out */
}

static void on_attached(const struct channel_origin *origin, enum channel_mark mark, void *data)
{
    struct entry *entry = find_or_add_entry(data, origin->name, origin->epoch);
    if (entry == NULL) return;
    cancel_calls(entry);
    const Brood__Assignment *assignment = manager_assignment(entry->states->manager, origin->name);
    if (assignment != NULL && spec_has_durable_responses(assignment->spec))
        entry->is_durable = true;
    if (assignment != NULL && assignment->on_trial)
        state_writer_begin_trial(entry->writer, spec_is_saved(assignment->spec));
    entry->incarnation = origin->incarnation;
    entry->state_is_queued = false;
    entry->restart_is_requested = false;
    state_writer_begin_process(entry->writer, mark);
    require_files_save(entry); /* the first check is the slowest, so it overlaps with the start */
    update_and_report(entry);
}

/* Once a later line has been queued, the kernel cannot tell which one is unread. */
static bool has_missed_state(const struct entry *entry, const GArray *lines)
{
    EACH_ELEMENT (const struct channel_line, line, lines)
        if (line->state.size > 0)
            return channel_has_not_read(entry->states->channels, entry->name, "end_handoff");
    return false;
}

static void on_lines(const struct channel_origin *origin, const GArray *lines, void *data)
{
    struct states *states = data;
    struct entry *entry = find_entry(states, origin->name, origin->epoch);
    if (entry == NULL) return;
    if (has_missed_state(entry, lines)) state_writer_note_unread_state(entry->writer);
    uint64_t position = state_writer_position(entry->writer);
    enum channel_mark mark = state_writer_mark(entry->writer);
    struct line_context context = {clock_boot_ms(), session_date_ms(states->session), origin->epoch,
                                   origin->incarnation};
    entry->line_outcome = state_writer_take_lines(entry->writer, lines, &context);
    if (entry->line_outcome <= WRITE_PENDING &&
        deliveries_expect_results(&entry->deliveries, lines, &context))
        entry->deliveries_ms = 0; /* for their deadlines */
    if (state_writer_position(entry->writer) > position)
        entry->changes_save = require_files_save(entry);
    EACH_ELEMENT (const struct channel_line, line, lines)
        if (line->role == LINE_WRITE && line->id != 0) begin_write(entry, origin, line->id);
    if (entry->line_outcome == WRITE_COMMITTED && !has_request(entry) &&
        state_writer_mark(entry->writer) == mark)
        return; /* nothing has changed */
    update_and_report(entry);
    /* The timeout may just have dropped the change, before anything could wait for it. */
    if (entry->line_outcome == WRITE_PENDING && !has_pending_changes(entry))
        entry->line_outcome = WRITE_NO_QUORUM;
}

/* ------------------------------------------------------------------ messages */

bool states_begin_read(struct states *states, const struct channel_origin *origin,
                       const struct channel_line *line)
{
    struct entry *entry = find_entry(states, origin->name, origin->epoch);
    if (entry == NULL) return false;
    if (!awaited_calls_add(state_writer_awaited(entry->writer), line, clock_boot_ms()))
        return false;
    follow_and_report(entry, follow_writer);
    return true;
}

void states_end_read(struct states *states, const struct channel_origin *origin)
{
    struct entry *entry = find_entry(states, origin->name, origin->epoch);
    if (entry == NULL || entry->incarnation != origin->incarnation) return;
    awaited_calls_remove(state_writer_awaited(entry->writer), origin->id, LINE_CALL);
    follow_and_report(entry, follow_writer);
}

bool states_has_due_message(const struct states *states, const char *name)
{
    const struct entry *entry = g_hash_table_lookup(states->entries, name);
    return entry != NULL &&
           channel_is_open(states->channels, name, entry->epoch, entry->incarnation) &&
           mail_is_due(state_writer_mail(entry->writer), session_date_ms(states->session));
}

bool states_hold_end(struct states *states, const Brood__ChildStatus *status)
{
    struct entry *entry = find_entry(states, status->name, status->epoch);
    if (entry == NULL || status->state != BROOD__CHILD_STATE__COMPLETED) return false;
    entry->is_end_held = must_hold_end(entry);
    return entry->is_end_held;
}

/* ------------------------------------------------------------------ reports */

static bool are_waiting(void *data)
{
    const struct states *states = data;
    for (const GList *link = states->unsent.head; link != NULL; link = link->next)
        if (!gives_way(link->data)) return true;
    return false;
}

/* The end of its epoch would fence the write, and a failed hand-off would declare it lost. */
static bool must_precede_status(const struct entry *entry)
{
    const Brood__ChildStatus *status = manager_status(entry->states->manager, entry->name);
    if (status == NULL) return false;
    return status->ended || (status->handoff != NULL && !status->handoff->cancelled);
}

/* Returns whether all of them fit. The last one may exceed LIMIT_REPORT_BYTES. */
static bool add_requests(struct states *states, bool only_urgent, size_t *bytes)
{
    for (GList *link = states->unsent.head, *next = NULL; link != NULL; link = next) {
        struct entry *entry = link->data;
        next = link->next;
        if (only_urgent ? !must_precede_status(entry) : gives_way(entry)) continue;
        size_t mail_bytes = mail_request_bytes(state_writer_mail(entry->writer));
        if ((*bytes > 0 && *bytes + mail_bytes >= LIMIT_REPORT_BYTES) ||
            states->requests->len == LIMIT_REPORT_CHILDREN)
            return false;
        Brood__StateRequest *request = state_writer_begin_request(entry->writer);
        request->name = g_strdup(entry->name);
        MESSAGE_SET(request, epoch, entry->epoch);
        size_t packed_bytes = brood__state_request__get_packed_size(request);
        *bytes += MAX(mail_bytes, packed_bytes);
        entry->sent_bytes = packed_bytes;
        states->report.bytes += packed_bytes;
        g_ptr_array_add(states->requests, request);
        entry->is_in_flight = true;
        set_unsent(entry, false);
        follow_reading(entry);
    }
    return true;
}

static bool begin_report(Brood__AgentReport *report, void *data)
{
    struct states *states = data;
    g_assert(states->requests->len == 0);
    states->report.began_ms = clock_boot_ms();
    states->report.bytes = 0;
    size_t bytes = 0;
    bool allows_statuses = add_requests(states, true, &bytes);
    add_requests(states, false, &bytes);
    MESSAGE_BORROW_ARRAY(report, states, states->requests);
    return allows_statuses;
}

/* Returns the entry that has made the request, or NULL if it has been dropped since. */
static struct entry *end_flight(struct states *states, const Brood__StateRequest *request)
{
    struct entry *entry = find_entry(states, request->name, request->epoch);
    if (entry == NULL || !entry->is_in_flight) return NULL;
    entry->is_in_flight = false;
    return entry;
}

static void fail_report(bool may_be_applied, void *data)
{
    struct states *states = data;
    states->has_leader = false;
    EACH_POINTER (const Brood__StateRequest, request, states->requests) {
        struct entry *entry = end_flight(states, request);
        if (entry == NULL) continue;
        state_writer_fail_request(entry->writer, may_be_applied);
        set_unsent(entry, true);
    }
    g_ptr_array_set_size(states->requests, 0);
    for (GList *link = states->unsent.head, *next = NULL; link != NULL; link = next) {
        next = link->next;
        update(link->data);
    }
}

/* Each attempt is an entry in the log. */
static void follow_hold(struct entry *entry)
{
    if (!state_writer_is_held(entry->writer)) {
        entry->full_pause_ms = 0;
        return;
    }
    entry->full_pause_ms =
        CLAMP(2 * entry->full_pause_ms, FULL_INBOX_PAUSE_MIN_MS, FULL_INBOX_PAUSE_MAX_MS);
    entry->retry_ms = clock_boot_ms() + entry->full_pause_ms;
}

/* Others write if somebody waits for a small commit of the report, or if the servers have applied
 * more than this node's last report and the saves of files that its commits have waited for. */
static void look_for_other_writers(struct states *states, uint64_t index)
{
    uint64_t expected_index = states->reported_index + 1;
    bool has_small = false;
    EACH_POINTER (const Brood__StateRequest, request, states->requests) {
        const struct entry *entry = find_entry(states, request->name, request->epoch);
        if (entry == NULL) continue;
        /* A child that alternates between the two sizes must not give way to itself. */
        has_small |= entry->waits.length > 0 && entry->sent_bytes <= WRITE_SHARE_SMALL_BYTES &&
                     !write_share_is_in_use(&entry->share, states->report.began_ms);
        if (entry->changes_save != 0) expected_index += 1;
    }
    if (has_small || index > expected_index) states->others_ms = states->report.began_ms;
    states->reported_index = MAX(index, states->reported_index);
}

static bool has_send(const Brood__StateRequest *request)
{
    EACH_REPEATED (const Brood__InboxOperation, operation, request, operations)
        if (operation->kind == INBOX_OPERATION(SEND)) return true;
    return false;
}

static void charge_commit(struct entry *entry, const Brood__StateRequest *request)
{
    const struct states *states = entry->states;
    struct carried_commit commit = {entry->sent_bytes,       states->report.bytes,
                                    states->report.began_ms, clock_boot_ms(),
                                    states->others_ms,       has_send(request)};
    write_share_charge(&entry->share, &commit);
    if (gives_way(entry) && write_share_is_exceeded(&entry->share))
        states->hooks.exceeded_limit(entry->name, WRITE_SHARE_TEXT, states->hooks.data);
}

static void end_report(const Brood__ReportResponse *response, void *data)
{
    struct states *states = data;
    /* The servers have ignored the report, because a copy of it had already arrived. */
    if (response->n_states != states->requests->len) {
        fail_report(true, states);
        return;
    }
    states->has_leader = true;
    look_for_other_writers(states, response->index);
    for (guint i = 0; i < states->requests->len; i++) {
        struct entry *entry = end_flight(states, states->requests->pdata[i]);
        if (entry == NULL) continue;
        bool had_changes = has_pending_changes(entry);
        struct line_context context = context_of(entry);
        enum write_outcome outcome =
            state_writer_end_request(entry->writer, response->states[i], &context);
        follow_hold(entry);
        charge_commit(entry, states->requests->pdata[i]);
        if (outcome > WRITE_PENDING && had_changes && !has_pending_changes(entry))
            states->has_dropped = true;
        if (outcome > WRITE_PENDING && has_request(entry))
            entry->retry_ms = clock_boot_ms() + REFUSED_RETRY_MS;
        if (outcome != WRITE_PENDING)
            finish_waits(entry, state_writer_committed(entry->writer), outcome);
        update(entry);
    }
    g_ptr_array_set_size(states->requests, 0);
}

static gboolean resynchronize_or_drop(void *name, void *value, void *data)
{
    struct entry *entry = value;
    (void)data;
    if (!manager_has_child(entry->states->manager, name)) return TRUE;
    resynchronize(entry);
    update(entry);
    return FALSE;
}

static void begin_session(void *data)
{
    struct states *states = data;
    states->has_leader = true;
    g_hash_table_foreach_remove(states->entries, resynchronize_or_drop, NULL);
}

/* ------------------------------------------------------------------ opening and closing */

struct states *states_open(uv_loop_t *loop, struct channels *channels,
                           const struct manager *manager, struct session *session,
                           struct saves *saves, const struct states_hooks *hooks)
{
    struct states *states = g_new(struct states, 1);
    *states = (struct states){.loop = loop,
                              .channels = channels,
                              .manager = manager,
                              .session = session,
                              .saves = saves,
                              .hooks = *hooks};
    session_carry_writes(session,
                         (struct report_writes){states, are_waiting, begin_report, end_report,
                                                fail_report, begin_session, take_arrivals});
    states->entries = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, entry_free);
    states->requests = g_ptr_array_new_with_free_func(message_free);
    deadline_open(&states->timer, loop, call_back, states);
    channels_set_observer(channels, &(struct channel_observer){states, on_attached, on_lines});
    return states;
}

void states_close(struct states *states)
{
    if (states == NULL) return;
    g_hash_table_unref(states->entries);
    call_back(states); /* frees the confirmed writes */
    g_ptr_array_unref(states->requests);
    deadline_close_and_free(&states->timer);
}
