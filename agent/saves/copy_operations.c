/* copy_operations.c — chooses each copy's next operation, and takes it through its phases. */
#include "agent/local_data/data_directory.h"
#include "agent/saves/saves_internal.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/saved_files.h"
#include "lib/model/spec/spec.h"
#include <string.h>

#define LARGE_BYTES (UINT64_C(16) << 20)
#define SLOW_CHECK_US 20000
#define POSTPONE_MS 200 /* while other processes or threads may still use the directory */
#define REMOVAL_RETRY_MS 60000
#define LONG_WAIT_MS 3000  /* for a slot; shorter ones are usual */
#define PAUSE_PER_FREEZE 4 /* bounds the share of its time that failing saves take from a child */
#define ERROR_CHARACTERS_MAX 400
#define FENCED_TEXT "its files were replaced, or belong to another node now"
#define CUT_OFF_TEXT "the node shut down before its files were saved"

static void on_step_done(void *job, bool abandoned);
static void admit_queued(struct saves *saves);

/* ---------------------------------------------------------------- phases and jobs */

static GQueue *queue_of(const struct copy *copy)
{
    if (copy->job->outcome == OUTCOME_NEEDS_TURN)
        return &copy->saves->indexes.queued[index_pool_class(copy->job)];
    return &copy->saves->queued[copy->job->wanted_size];
}

static void enter(struct copy *copy, enum copy_phase next)
{
    g_assert(copy_phase_may_follow(copy->phase, next));
    struct saves *saves = copy->saves;
    if (copy->phase == COPY_QUEUED) g_queue_unlink(queue_of(copy), &copy->queue_link);
    if (copy->phase == COPY_REMOVING) saves->removals--;
    copy->phase = next;
    if (next == COPY_IDLE || next == COPY_QUEUED)
        save_slots_exchange(&saves->node->slots, &copy->job->slot, SAVE_NONE);
    if (next == COPY_QUEUED) g_queue_push_tail_link(queue_of(copy), &copy->queue_link);
    if (next == COPY_REMOVING) saves->removals++;
}

static enum copy_lane lane_of(const Brood__FilesVersion *version)
{
    return version != NULL && version->size_bytes >= LARGE_BYTES ? LANE_LARGE : LANE_SMALL;
}

static struct copy_job *begin_job(struct copy *copy)
{
    struct copy_job *job = copy->job = copy_job_new(copy->saves->node, copy->name, copy->record);
    job->owner = copy;
    job->memory = copy->memory;
    copy->memory = (struct copy_memory){.index = NULL};
    job->era_id = session_era_id(copy->saves->options.session);
    if (copy->needs_doubt && job->record != NULL) {
        copy_record_doubt(job->record, job->record->copy->version);
        job->record->has_durable_era_id = false;
    }
    copy->needs_doubt = false;
    return job;
}

static void run_step(struct copy *copy, enum copy_phase phase, struct job_pool *pool,
                     void (*step)(void *job))
{
    enter(copy, phase);
    job_pool_submit(pool, step, on_step_done, copy->job);
}

static void address_servers(const struct copy *copy, unsigned failures)
{
    const struct session *session = copy->saves->options.session;
    copy->job->servers = session_urls(session, "");
    copy->job->cluster_id = g_strdup(session_cluster_id(session));
    copy->job->failures = failures;
}

/* File names are hostile, and errors quote them. */
static char *error_text_new(const char *message)
{
    g_autofree char *valid = g_utf8_make_valid(message, -1);
    for (char *at = valid; *at != '\0'; at++)
        if (g_ascii_iscntrl(*at)) *at = '?';
    return g_utf8_substring(valid, 0, MIN(g_utf8_strlen(valid, -1), ERROR_CHARACTERS_MAX));
}

/* The assignment of the epoch that is using the copy, or NULL. */
static const Brood__Assignment *assignment_of(const struct copy *copy)
{
    const Brood__Assignment *assignment =
        manager_assignment(copy->saves->options.manager, copy->name);
    return assignment != NULL && assignment->epoch == copy->record->copy->epoch ? assignment : NULL;
}

static uint64_t next_check_ms(const struct copy *copy)
{
    uint64_t now_ms = clock_boot_ms();
    uint64_t interval_ms = (uint64_t)spec_saves(assignment_of(copy)->spec)->interval_ms;
    /* Children that have started together must not keep saving together. */
    if (copy->checks == 1) interval_ms -= (uint64_t)(g_random_double() * (double)interval_ms / 2);
    return copy_next_check_ms(now_ms, interval_ms, now_ms - copy->started_ms,
                              files_version_content(copy->record->copy->version) != 0);
}

/* When to look at a copy whose operation has succeeded. */
static uint64_t next_due_ms(struct copy *copy)
{
    if (copy->start != NULL || copy->waiters != NULL || copy->record == NULL ||
        copy->removal != COPY_KEEP || copy->needs_doubt)
        return clock_boot_ms();
    if (!copy_is_unsaved(copy)) return COPY_NOT_DUE;
    if (copy_is_over(copy)) return clock_boot_ms();
    if (copy->check_ms == 0) copy->check_ms = next_check_ms(copy);
    return copy->check_ms;
}

static void keep_set_aside(struct copy *copy, struct copy_job *job)
{
    struct saves *saves = copy->saves;
    struct copy *aside = copy_find(saves, job->aside_name);
    if (aside == NULL) aside = copy_add(saves, job->aside_name, NULL);
    copy_set_record(aside, g_steal_pointer(&job->aside_record));
    aside->removal = COPY_KEEP;
    sweep_add(aside);
    saves->has_set_aside = true;
    string_set(&copy->set_aside, job->aside_name);
    const Brood__FilesAssignment *files = job->assignment->files;
    copy->hides_aside = files != NULL && files->files_id != aside->record->copy->files_id;
}

/* Takes the record and the index back, and leaves the copy idle. */
static void end_job(struct copy *copy)
{
    enter(copy, COPY_IDLE);
    struct copy_job *job = g_steal_pointer(&copy->job);
    if (job->aside_name != NULL) keep_set_aside(copy, job);
    copy_set_record(copy, g_steal_pointer(&job->record));
    if (copy->record == NULL || copy->record->is_local) copy->needs_doubt = false;
    if (copy->record != NULL && copy->record->state == COPY_STATE(IN_USE)) {
        copy->memory = job->memory;
        job->memory = (struct copy_memory){.index = NULL};
    }
    index_pool_settle(copy, job);
    copy_job_free(job);
    admit_queued(copy->saves);
}

/* Call it last: it passes control to other parts of the agent. */
static void announce(struct copy *copy, bool has_news)
{
    const struct saves_options *options = &copy->saves->options;
    const Brood__ChildStatus *status = manager_status(options->manager, copy->name);
    bool releases_end = copy->holds_end && (status == NULL || !saves_hold_end(copy->saves, status));
    if (releases_end) copy->holds_end = false;
    if (releases_end || has_news) options->changed(copy->name, options->data);
    options->progressed(options->data);
}

/* ---------------------------------------------------------------- starts */

static Brood__Assignment *assignment_for_job(const Brood__Assignment *assignment)
{
    Brood__Assignment part = *assignment;
    part.spec = NULL;
    part.url = NULL;
    return message_copy(&part.base);
}

static void begin_prepare(struct copy *copy)
{
    struct saves *saves = copy->saves;
    const struct manager *manager = saves->options.manager;
    const Brood__Assignment *assignment = manager_assignment(manager, copy->name);
    const Brood__FilesAssignment *files = assignment->files;
    struct copy_job *job = begin_job(copy);
    job->assignment = assignment_for_job(assignment);
    job->is_restart = manager_status(manager, copy->name)->incarnation > 1;
    job->is_local = !spec_is_saved(assignment->spec);
    job->is_durable = spec_has_durable_responses(assignment->spec);
    job->saves = message_copy(&spec_saves(assignment->spec)->base);
    job->ownership = copy->start->ownership;
    job->guards_owner = data_directory_guards_owners(saves->options.tls != NULL);
    address_servers(copy, copy->start->failures.count);
    copy->start->has_job = true;
    copy->lane = lane_of(files != NULL ? files->version : NULL);
    bool is_quick = files == NULL || (copy->record == NULL && files->version == NULL);
    if (!is_quick && copy_has_token(copy->record, files))
        is_quick = copy_is_trusted(copy->record, saves->node->boot_id);
    run_step(copy, COPY_PREPARING, is_quick ? saves->starts : saves->lanes[copy->lane].restores,
             copy_job_prepare);
}

static void fail_prepare(struct copy *copy, const GError *error)
{
    struct start_wait *start = copy->start;
    g_autofree char *text = error_text_new(error->message);
    bool was_reported = start->failures.is_reported;
    copy->saves->counts.restore_failures++;
    copy_set_due(
        copy, copy_count_failure(&start->failures, error_is(error, ERROR_AGAIN), clock_boot_ms()));
    bool is_new = g_strcmp0(text, start->error) != 0;
    if (is_new) g_warning("cannot prepare saved files name=%s error=%s", copy->name, text);
    string_set(&start->error, text);
    bool has_news = start->failures.is_reported && (is_new || !was_reported);
    save_waiters_finish(g_steal_pointer(&copy->waiters), text);
    announce(copy, has_news);
}

/* A restart does not do this, or a child that keeps exiting would never be saved. */
static void begin_epoch(struct copy *copy)
{
    copy->started_ms = clock_boot_ms();
    copy->check_ms = 0;
    copy->is_fenced = false;
    copy->failures = (struct copy_failures){0};
    /* The directory may no longer have the writes that they are asking about. */
    save_waiters_finish(g_steal_pointer(&copy->waiters), "its process has been replaced");
}

static void end_prepare(struct copy *copy)
{
    bool is_restart = copy->record != NULL && !copy->job->has_restored &&
                      copy->record->copy->epoch == copy->job->assignment->epoch;
    struct save_counts *counts = &copy->saves->counts;
    g_autoptr(GError) error = g_steal_pointer(&copy->job->error);
    if (copy->job->has_restored) counts->restores++;
    counts->restored_bytes += copy->job->transferred_bytes;
    end_job(copy);
    bool is_awaited = copy->start != NULL && copy->start->has_job;
    if (is_awaited && error != NULL) {
        fail_prepare(copy, error);
        return;
    }
    struct start_wait *start = is_awaited ? g_steal_pointer(&copy->start) : NULL;
    copy->checks = 0;
    if (!is_restart) begin_epoch(copy);
    bool is_due = start == NULL || copy->failures.count > 0;
    copy_set_due(copy, is_due ? clock_boot_ms() : next_due_ms(copy));
    announce(copy, false);
    if (start == NULL) return;
    start->ready(start->data);
    g_free(start->error);
    g_free(start);
}

/* ---------------------------------------------------------------- the end of a save */

static void succeed(struct copy *copy)
{
    bool had_error = copy->record->copy->error != NULL;
    bool is_final = copy->job->is_final;
    if (copy->job->transferred_bytes > 0) copy->saves->counts.saves++;
    copy->saves->counts.saved_bytes += copy->job->transferred_bytes;
    end_job(copy);
    bool is_kept = copy->record != NULL; /* a damaged copy has been set aside instead */
    if (had_error && is_kept) g_message("files are saved again name=%s", copy->name);
    copy->failures = (struct copy_failures){0};
    copy->is_fenced = false;
    copy->check_ms = 0;
    if (is_final && !copy->holds_end) sweep_add(copy); /* no status may follow */
    copy_set_due(copy, next_due_ms(copy));
    save_waiters_finish(g_steal_pointer(&copy->served), NULL);
    announce(copy, had_error);
}

/* Returns whether it is new. */
static bool set_error(struct copy *copy, const char *text)
{
    Brood__FilesCopy *described = copy->record->copy;
    if (g_strcmp0(described->error, text) == 0) return false;
    g_warning("cannot save files name=%s error=%s", copy->name, text);
    bool is_first = described->error == NULL;
    string_set(&described->error, text);
    /* A text with a size in it may change at each attempt, and each report is a write. */
    return is_first || copy->failures.count % 16 == 0 || copy_is_over(copy);
}

static bool must_flush(const struct copy *copy)
{
    return copy_is_in_use(copy) && copy_is_over(copy);
}

static void begin_flush(struct copy *copy)
{
    copy_set_due(copy, COPY_NOT_DUE);
    begin_job(copy)->is_final = copy_is_over(copy);
    run_step(copy, COPY_FLUSHING, copy->saves->lanes[copy->lane].checks, copy_job_flush);
}

static GSList *take_all_waiters(struct copy *copy)
{
    return g_slist_concat(g_steal_pointer(&copy->waiters), g_steal_pointer(&copy->served));
}

static void fail(struct copy *copy, const char *message, bool is_temporary)
{
    struct saves *saves = copy->saves;
    g_autofree char *text = error_text_new(saves->stage == SAVES_CUT_OFF ? CUT_OFF_TEXT : message);
    bool was_final = copy->job->is_final;
    bool was_cancelled = copy->job->cancelled;
    uint64_t rested_ms =
        copy->job->thaw_ms + PAUSE_PER_FREEZE * (copy->job->thaw_ms - copy->job->freeze_ms);
    copy->is_fenced = copy->job->outcome == OUTCOME_FENCED;
    end_job(copy);
    if (!was_cancelled) saves->counts.save_failures++;
    uint64_t retry_ms = copy_count_failure(&copy->failures, is_temporary, clock_boot_ms());
    if (copy->failures.is_reported) retry_ms = MAX(retry_ms, rested_ms);
    bool has_news = false, is_first = copy->record != NULL && copy->record->copy->error == NULL;
    bool gave_way = was_cancelled && saves->stage != SAVES_CUT_OFF; /* to a start */
    if (copy->record != NULL && copy->failures.is_reported && !copy->is_fenced && !gave_way)
        has_news = set_error(copy, text);
    bool is_over = copy->record == NULL || copy_is_over(copy);
    if (is_over && copy->is_fenced) retry_ms = COPY_NOT_DUE; /* the sweep decides */
    /* Without an assignment, only a verdict tells that saves.exclude has changed. */
    bool needs_limit = !is_temporary && !was_cancelled;
    if (is_over && (has_news || needs_limit || copy->is_fenced)) sweep_add(copy);
    /* The directory may have been repaired since it was read, so later callers get their own save.
     */
    bool retries_waiters = !is_temporary && copy->waiters != NULL;
    bool is_awaited = copy->start != NULL || copy->removal != COPY_KEEP ||
                      (is_over && !was_final) || retries_waiters;
    copy->retry_ms = is_awaited ? clock_boot_ms() : retry_ms;
    copy_set_due(copy, copy->retry_ms);
    if (!copy->failures.is_reported) {
        copy->waiters = take_all_waiters(copy);
        return;
    }
    /* The error may bind the child to this copy, which is then used even after a loss of power. It
     * must therefore not lack what the last version has. */
    if (was_final ? must_flush(copy) : has_news && is_first && !is_over) begin_flush(copy);
    if (!retries_waiters) copy->served = take_all_waiters(copy);
    save_waiters_finish(g_steal_pointer(&copy->served), text);
    announce(copy, has_news);
}

static void end_save(struct copy *copy)
{
    const struct copy_job *job = copy->job;
    if (job->outcome == OUTCOME_DONE) succeed(copy);
    else if (job->outcome == OUTCOME_FENCED) fail(copy, FENCED_TEXT, false);
    else fail(copy, job->error->message, error_is(job->error, ERROR_AGAIN));
}

static void end_flush(struct copy *copy)
{
    bool was_final = copy->job->is_final;
    end_job(copy);
    bool is_awaited = copy->start != NULL || copy->waiters != NULL || copy->removal != COPY_KEEP;
    if (!was_final) {
        copy_set_due(copy, is_awaited || copy_is_over(copy) ? clock_boot_ms() : copy->retry_ms);
        announce(copy, true); /* see shown_error */
        return;
    }
    uint64_t retry_ms = copy_count_failure(&copy->failures, false, clock_boot_ms());
    if (copy->is_fenced) retry_ms = COPY_NOT_DUE;
    copy_set_due(copy, is_awaited ? clock_boot_ms() : retry_ms);
    sweep_add(copy);
    announce(copy, false);
}

/* ---------------------------------------------------------------- a save */

static struct child_processes *find_processes(const struct copy *copy)
{
    const struct saves_options *options = &copy->saves->options;
    return child_processes_new(options->warden, options->manager, copy->name);
}

static void begin_upload(struct copy *copy)
{
    copy->job->is_unassigned = !manager_has_child(copy->saves->options.manager, copy->name);
    address_servers(copy, copy->failures.count);
    run_step(copy, COPY_UPLOADING, copy->saves->uploads, copy_job_upload);
}

/* Until a slot for a save of this size is free, or a turn for its index. */
static void queue_save(struct copy *copy)
{
    if (copy->job->cancelled) {
        fail(copy, "the save was interrupted", true);
        return;
    }
    g_clear_error(&copy->job->error);
    struct saves *saves = copy->saves;
    copy->job->queued_ms = clock_boot_ms();
    enter(copy, COPY_QUEUED);
    admit_queued(saves);
    if (copy->phase != COPY_QUEUED) return;
    if (copy->job->changed_bytes == 0 && copy->job->outcome != OUTCOME_NEEDS_TURN) return;
    saves->queue_review_ms = MIN(saves->queue_review_ms, copy->job->queued_ms + LONG_WAIT_MS);
    saves_set_timer(saves);
}

static bool holds_up(const struct copy_job *job, const struct copy_job *waiting)
{
    if (waiting->outcome != OUTCOME_NEEDS_TURN) return job->slot == waiting->wanted_size;
    return job->has_index_turn && index_pool_class(job) == index_pool_class(waiting);
}

static void name_largest_upload(const struct saves *saves, const struct copy_job *waiting)
{
    const struct copy *largest = NULL;
    EACH_HASH_VALUE (const struct copy, copy, saves->copies)
        if (copy->phase == COPY_UPLOADING && holds_up(copy->job, waiting) &&
            (largest == NULL || copy->job->changed_bytes > largest->job->changed_bytes))
            largest = copy;
    if (largest == NULL || !manager_has_child(saves->options.manager, largest->name)) return;
    saves->options.exceeded(largest->name,
                            "its upload is the largest of those for which the node's other saves "
                            "of that size have to wait",
                            saves->options.data);
}

static void review_queue(struct saves *saves, GQueue *queue)
{
    const struct copy *first = g_queue_peek_head(queue);
    if (first == NULL) return;
    uint64_t now_ms = clock_boot_ms();
    if (first->job->queued_ms + LONG_WAIT_MS <= now_ms) name_largest_upload(saves, first->job);
    saves->queue_review_ms = now_ms + LONG_WAIT_MS;
}

void copy_review_queues(struct saves *saves)
{
    saves->queue_review_ms = COPY_NOT_DUE;
    for (enum save_size size = SAVE_SMALL; size < SAVE_SIZES; size++)
        review_queue(saves, &saves->queued[size]);
    EACH_IN (GQueue, queue, saves->indexes.queued, INDEX_CLASSES)
        review_queue(saves, queue);
}

static void follow_capture(struct copy *copy)
{
    if (copy->job->outcome == OUTCOME_FAILED) end_save(copy);
    else if (copy->job->outcome == OUTCOME_CROWDED) queue_save(copy);
    else begin_upload(copy);
}

static void on_thawed(const char *error, void *data)
{
    struct copy *copy = data;
    struct saves *saves = copy->saves;
    saves->counts.frozen_us += (uint64_t)g_get_monotonic_time() - copy->frozen_us;
    if (saves->stage == SAVES_CLOSED) return;
    copy->job->thaw_ms = clock_boot_ms();
    if (error != NULL) fail(copy, error, true);
    else follow_capture(copy);
}

/* No frozen child waits for a thread. */
static void begin_capture(struct copy *copy)
{
    struct copy_job *job = copy->job;
    copy->served = take_all_waiters(copy);
    child_processes_free(job->processes);
    job->processes = job->is_final ? NULL : find_processes(copy);
    struct saves *saves = copy->saves;
    run_step(copy, COPY_CAPTURING, job->is_final ? saves->lanes[copy->lane].checks : saves->uploads,
             copy_job_capture);
}

static void on_frozen(const char *error, void *data)
{
    struct copy *copy = data;
    if (copy->saves->stage == SAVES_CLOSED) return;
    if (error == NULL) {
        begin_capture(copy);
        return;
    }
    copy->freeze = NULL;
    copy->job->thaw_ms = clock_boot_ms();
    fail(copy, error, true);
}

static void end_capture(struct copy *copy)
{
    admit_queued(copy->saves); /* the capture may have exchanged its slot */
    if (copy->freeze == NULL) {
        follow_capture(copy);
        return;
    }
    enter(copy, COPY_THAWING);
    freeze_end(g_steal_pointer(&copy->freeze), on_thawed, copy);
}

static void admit(struct copy *copy)
{
    struct saves *saves = copy->saves;
    if (copy->job->is_final) {
        begin_capture(copy);
        return;
    }
    enter(copy, COPY_FREEZING);
    saves->counts.freezes++;
    copy->frozen_us = (uint64_t)g_get_monotonic_time();
    copy->job->freeze_ms = clock_boot_ms();
    copy->freeze = freeze_begin(saves->options.freezes, copy->name, on_frozen, copy);
}

static void admit_queued(struct saves *saves)
{
    struct copy *copy;
    EACH_IN (GQueue, queue, saves->indexes.queued, INDEX_CLASSES)
        while ((copy = g_queue_peek_head(queue)) != NULL && index_pool_take_turn(copy)) {
            copy->lane = LANE_LARGE;
            run_step(copy, COPY_CHECKING, saves->lanes[LANE_LARGE].checks, copy_job_check);
        }
    for (enum save_size size = SAVE_SMALL; size < SAVE_SIZES; size++)
        while ((copy = g_queue_peek_head(&saves->queued[size])) != NULL &&
               save_slots_exchange(&saves->node->slots, &copy->job->slot, size))
            admit(copy);
}

static void end_check(struct copy *copy)
{
    /* Until the capture shows otherwise. A final one reads everything. */
    bool reads_much = copy->job->is_final && copy->lane == LANE_LARGE;
    copy->job->wanted_size = reads_much ? SAVE_LONG_READ : SAVE_SMALL;
    enum copy_outcome outcome = copy->job->outcome;
    if (outcome == OUTCOME_CHANGED || outcome == OUTCOME_NEEDS_TURN) queue_save(copy);
    else end_save(copy);
}

static void begin_check(struct copy *copy)
{
    struct saves *saves = copy->saves;
    const Brood__Assignment *assignment = assignment_of(copy);
    struct copy_job *job = begin_job(copy);
    if (assignment != NULL && spec_is_saved(assignment->spec))
        job->has_new_saves = copy_record_follow_spec(job->record, spec_saves(assignment->spec));
    job->is_durable = assignment != NULL && spec_has_durable_responses(assignment->spec);
    job->is_final = copy_is_over(copy);
    copy->served = take_all_waiters(copy);
    if (!job->is_final) job->processes = find_processes(copy);
    job->index_room_bytes = index_pool_room_bytes(saves);
    copy->checks++;
    copy->lane = lane_of(job->record->copy->version);
    if (job->memory.check_us != 0 && !job->is_final)
        copy->lane = job->memory.check_us >= SLOW_CHECK_US ? LANE_LARGE : LANE_SMALL;
    run_step(copy, COPY_CHECKING, saves->lanes[copy->lane].checks, copy_job_check);
}

/* ---------------------------------------------------------------- other operations */

/* An assignment with the copy's own token. */
static void describe_own_files(struct copy_job *job, const Brood__FilesVersion *newest)
{
    job->assignment = message_new(&brood__assignment__descriptor);
    Brood__FilesAssignment *files = message_new(&brood__files_assignment__descriptor);
    files->files_id = job->record->copy->files_id;
    files->copy_epoch = job->record->copy->copy_epoch;
    if (newest != NULL) files->version = message_copy(&newest->base);
    job->assignment->files = files;
}

static void begin_settle(struct copy *copy)
{
    const Brood__Assignment *assignment =
        manager_assignment(copy->saves->options.manager, copy->name);
    struct copy_job *job = begin_job(copy);
    job->is_final = true;
    const Brood__FilesAssignment *files = assignment != NULL ? assignment->files : NULL;
    describe_own_files(job, files != NULL ? files->version : NULL);
    if (files != NULL && files->unsaved) MESSAGE_SET(job->assignment->files, unsaved, true);
    address_servers(copy, copy->failures.count);
    copy->lane = lane_of(job->record->copy->version);
    run_step(copy, COPY_SETTLING, copy->saves->lanes[copy->lane].restores, copy_job_settle);
}

static void begin_removal(struct copy *copy)
{
    struct copy_job *job = begin_job(copy);
    bool erases = copy->removal == COPY_ERASE;
    describe_own_files(job, copy->newest);
    g_clear_pointer(&copy->newest, message_free);
    copy->removal = COPY_KEEP;
    run_step(copy, COPY_REMOVING, copy->saves->removers,
             erases ? copy_job_erase : copy_job_dispose);
}

/* After a failure, a later sweep or eviction asks for it again. */
static void end_removal(struct copy *copy)
{
    bool has_failed = copy->job->outcome == OUTCOME_FAILED;
    if (has_failed)
        g_warning("cannot remove a copy of saved files name=%s error=%s", copy->name,
                  copy->job->error->message);
    end_job(copy);
    bool waits = has_failed && copy->start == NULL;
    copy_set_due(copy, clock_boot_ms() + (waits ? REMOVAL_RETRY_MS : 0));
    announce(copy, false);
}

static void on_step_done(void *data, bool abandoned)
{
    struct copy_job *job = data;
    if (abandoned) {
        copy_job_free(job);
        return;
    }
    struct copy *copy = job->owner;
    index_pool_count(copy);
    switch (copy->phase) {
    case COPY_PREPARING: end_prepare(copy); break;
    case COPY_CHECKING: end_check(copy); break;
    case COPY_CAPTURING: end_capture(copy); break;
    case COPY_SETTLING:
    case COPY_UPLOADING: end_save(copy); break;
    case COPY_FLUSHING: end_flush(copy); break;
    case COPY_REMOVING: end_removal(copy); break;
    case COPY_IDLE:
    case COPY_QUEUED:
    case COPY_FREEZING:
    case COPY_THAWING:
    case COPY_PHASES: g_assert_not_reached();
    }
}

void copy_interrupt(struct copy *copy)
{
    if (copy->job == NULL) return;
    copy->job->cancelled = true;
    if (copy->phase == COPY_QUEUED) fail(copy, "the save was interrupted", true);
}

/* ---------------------------------------------------------------- choosing */

/* A final save has no freeze, so nothing of an earlier epoch may be left. */
static bool has_other_writers(const struct copy *copy)
{
    const struct saves_options *options = &copy->saves->options;
    bool is_disowned = manager_has_child(options->manager, copy->name) &&
                       manager_status(options->manager, copy->name) == NULL;
    return is_disowned || cleanups_is_pending(options->cleanups, copy->name);
}

static void advance_unsaved(struct copy *copy)
{
    struct saves *saves = copy->saves;
    bool is_over = copy_is_over(copy);
    bool is_trusted = copy_is_trusted(copy->record, saves->node->boot_id);
    if (is_over ? has_other_writers(copy) : !is_trusted) { /* in that case, a start follows */
        copy_set_due(copy, clock_boot_ms() + POSTPONE_MS);
    } else if (saves->stage == SAVES_CUT_OFF) {
        if (must_flush(copy)) {
            if (copy->record->copy->error == NULL) set_error(copy, CUT_OFF_TEXT);
            begin_flush(copy);
        }
        save_waiters_finish(take_all_waiters(copy), CUT_OFF_TEXT);
    } else if (!is_trusted) {
        begin_settle(copy);
    } else {
        begin_check(copy);
    }
}

/* A recovered cluster may never have heard of the copy that this start would delete. */
static bool awaits_verdict(const struct copy *copy)
{
    if (!copy->saves->sweep.is_for_recovery || copy->start == NULL || copy->record == NULL)
        return false;
    const Brood__Assignment *assignment =
        manager_assignment(copy->saves->options.manager, copy->name);
    return assignment->files != NULL && !copy_has_token(copy->record, assignment->files);
}

void copy_advance(struct copy *copy)
{
    g_assert(copy->phase == COPY_IDLE);
    copy_set_due(copy, COPY_NOT_DUE);
    const Brood__CopyRecord *record = copy->record;
    if (record != NULL && record->state == COPY_STATE(RESTORING)) copy->removal = COPY_ERASE;
    if (child_directories_are_busy(copy->saves->options.directories, copy->name) ||
        awaits_verdict(copy)) {
        copy_set_due(copy, clock_boot_ms() + POSTPONE_MS);
    } else if (copy->start != NULL) {
        copy->removal = COPY_KEEP;
        begin_prepare(copy);
    } else if (record == NULL) {
        GSList *waiters = take_all_waiters(copy);
        copy_remove(copy);
        save_waiters_finish(waiters, FENCED_TEXT);
    } else if (copy->removal != COPY_KEEP) {
        begin_removal(copy);
    } else if (copy_is_unsaved(copy) || copy->needs_doubt) {
        advance_unsaved(copy);
    } else {
        bool is_saved = record->state == COPY_STATE(SAVED);
        save_waiters_finish(take_all_waiters(copy), is_saved ? NULL : "its files are not saved");
    }
}
