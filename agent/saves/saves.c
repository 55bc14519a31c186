#include "agent/local_data/data_directory.h"
#include "agent/saves/saves_internal.h"
#include "lib/base/clock.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/base/proc/proc.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#define START_THREADS 4
#define REMOVAL_THREADS 2
#define COPIES_PER_TURN 256 /* of the loop */
#define CLOSE_WAIT_MS 1500
#define NO_COPY_TEXT "the node has no record of its files; restart the child to save them again"

static const int check_threads[LANES] = {[LANE_SMALL] = 4, [LANE_LARGE] = 2};
static const int restore_threads[LANES] = {[LANE_SMALL] = 8, [LANE_LARGE] = 2};

/* ---------------------------------------------------------------- starts */

bool saves_prepare(struct saves *saves, const char *name, const struct account *account,
                   void (*ready)(void *data), void *data)
{
    const Brood__Assignment *assignment = manager_assignment(saves->options.manager, name);
    struct copy *copy = copy_find(saves, name);
    if (copy == NULL && assignment->files == NULL) return false;
    if (copy == NULL) copy = copy_add(saves, name, NULL);
    g_assert(copy->start == NULL);
    bool is_own = copy_find_used(saves, name, assignment->epoch) != NULL;
    /* A restart does not wait for an upload. */
    if (is_own && copy->phase == COPY_UPLOADING && !copy->job->is_final &&
        assignment->files != NULL && copy_has_token(copy->record, assignment->files)) {
        copy->checks = 0;
        return false;
    }
    if (!is_own) g_clear_pointer(&copy->set_aside, g_free);
    copy->start = g_new(struct start_wait, 1);
    *copy->start =
        (struct start_wait){.ready = ready,
                            .data = data,
                            .ownership = data_directory_ownership(assignment->spec, account)};
    if (copy->phase == COPY_IDLE && saves->stage != SAVES_LOADED) copy_advance(copy);
    else if (copy->phase == COPY_IDLE) copy_wake(copy);
    else if (copy->failures.count > 0) copy->job->cancelled = true;
    return true;
}

void saves_cancel_prepare(struct saves *saves, const char *name)
{
    struct copy *copy = copy_find(saves, name);
    if (copy->phase == COPY_PREPARING) copy->job->cancelled = true;
    g_free(copy->start->error);
    g_clear_pointer(&copy->start, g_free);
    copy_wake(copy);
}

/* ---------------------------------------------------------------- saves */

void saves_commit_now(struct saves *saves, const char *name, uint64_t epoch, saves_done *done,
                      void *data)
{
    g_assert(saves->stage != SAVES_CLOSED);
    struct copy *copy = copy_find_used(saves, name, epoch);
    struct save_waiter *waiter = g_new(struct save_waiter, 1);
    *waiter = (struct save_waiter){done, data};
    if (copy == NULL) {
        saves->refused = g_slist_prepend(saves->refused, waiter);
        saves_set_timer(saves);
        return;
    }
    copy->waiters = g_slist_prepend(copy->waiters, waiter);
    copy_save_soon(copy);
}

/* An existing file could be written without an event, but a first one cannot be created so. */
bool saves_are_empty(struct saves *saves, const char *name, uint64_t epoch)
{
    const struct copy *copy = copy_find_used(saves, name, epoch);
    /* A job has the memory while it runs. */
    if (copy == NULL || copy->memory.watch == NULL || copy->memory.index == NULL) return false;
    const Brood__FilesCopy *described = copy->record->copy;
    if (described->unsaved || described->error != NULL || copy->needs_doubt) return false;
    return file_index_count(copy->memory.index) == 0 && file_watch_is_quiet(copy->memory.watch);
}

void saves_on_assignment(struct saves *saves, const Brood__Assignment *assignment)
{
    const Brood__FilesAssignment *files = assignment->files;
    if (files == NULL || assignment->spec == NULL || assignment->spec->name == NULL) return;
    struct copy *copy = copy_find(saves, assignment->spec->name);
    if (copy == NULL || !copy_has_token(copy->record, files)) return;
    bool is_failing = copy->record->copy->error != NULL && copy->phase != COPY_UPLOADING;
    /* Only a commit releases the child, even if the changes have been reverted. */
    bool is_bound =
        files->unsaved && copy->record->state != COPY_STATE(SAVED) && !copy->record->is_local;
    if (is_bound || copy_must_replace(copy->record, files->version)) {
        copy->needs_doubt = true;
        copy_save_soon(copy);
    } else if (is_failing) { /* a delayed upload has released it */
        saves->options.changed(copy->name, saves->options.data);
    }
}

static void show_start(const struct copy *copy, Brood__ChildStatus *status)
{
    if (copy->start->failures.is_reported) {
        MESSAGE_SET(status, failure, BROOD__CHILD_STATUS__FAILURE__DATA_MISSING);
        status->reason = copy->start->error;
    } else {
        status->reason = (char *)"preparing its saved files";
    }
}

/* The servers bind the child to a copy with an error, so the first one waits for its flush. */
static char *shown_error(const struct copy *copy)
{
    if (copy->phase == COPY_FLUSHING && !copy->job->is_final) return NULL;
    return copy_reported_error(copy->record, copy->saves->node->boot_id);
}

/* For an epoch that has no copy of its own. */
static void show_unused(const struct saves *saves, const Brood__Assignment *assignment,
                        const Brood__ChildStatus *status, Brood__SaveStatus *shown)
{
    const struct copy *copy = copy_find(saves, status->name);
    const Brood__FilesAssignment *files = assignment->files;
    bool has_token = copy != NULL && copy_has_token(copy->record, files);
    if (has_token) shown->error = shown_error(copy);
    bool has_changes = has_token ? copy->record->state != COPY_STATE(SAVED)
                                 : files->unsaved || files->adopts_directory;
    /* The copy of a process that ran before a crash of the machine may have been set aside. */
    if (status->ended) MESSAGE_SET(shown, complete, !has_changes);
    if (status->has_pid && assignment->want == BROOD__ASSIGNMENT__WANT__UP &&
        !files->adopts_directory)
        shown->error = (char *)NO_COPY_TEXT;
}

bool saves_show(const struct saves *saves, Brood__ChildStatus *status, Brood__SaveStatus *storage)
{
    const Brood__Assignment *assignment = manager_assignment(saves->options.manager, status->name);
    const struct copy *copy = copy_find(saves, status->name);
    const struct copy *used = copy_find_used(saves, status->name, status->epoch);
    *storage = (Brood__SaveStatus)BROOD__SAVE_STATUS__INIT;
    if (copy != NULL && copy->start != NULL) show_start(copy, status);
    if (copy != NULL && copy->record != NULL && copy->record->copy->epoch == status->epoch &&
        !copy->hides_aside)
        storage->set_aside = copy->set_aside;
    if (used != NULL) {
        storage->error = shown_error(used);
        if (status->ended) MESSAGE_SET(storage, complete, used->record->state == COPY_STATE(SAVED));
    } else if (assignment != NULL && assignment->files != NULL && spec_is_saved(assignment->spec)) {
        show_unused(saves, assignment, status, storage);
    }
    if (used != NULL || storage->error != NULL || storage->set_aside != NULL ||
        storage->has_complete)
        status->saves = storage;
    return used != NULL;
}

Brood__FilesAssignment *saves_describe(const struct saves *saves,
                                       const Brood__Assignment *assignment)
{
    if (assignment->files == NULL) return NULL;
    Brood__FilesAssignment files = *assignment->files;
    const struct copy *copy = copy_find_used(saves, assignment->spec->name, assignment->epoch);
    if (copy != NULL) {
        files.files_id = copy->record->copy->files_id;
        files.copy_epoch = copy->record->copy->copy_epoch;
        files.version = copy->record->copy->version;
    }
    return message_copy(&files.base);
}

void saves_forget_child(struct saves *saves, const char *name)
{
    struct copy *copy = copy_find(saves, name);
    if (copy == NULL) return;
    copy->holds_end = false;
    sweep_resume(saves);
    if (copy->owes_sweep || copy_is_unsaved(copy)) sweep_add(copy);
    if (copy_awaits_final_save(copy)) copy_save_soon(copy);
}

bool saves_are_busy(const struct saves *saves, const char *name)
{
    const struct copy *copy = copy_find(saves, name);
    return copy != NULL && copy->phase != COPY_IDLE;
}

void saves_forget_directory(struct saves *saves, const char *name)
{
    struct copy *copy = copy_find(saves, name);
    if (copy == NULL) return;
    copy->removal = COPY_ERASE;
    copy_wake(copy);
}

static void on_timer(void *data)
{
    struct saves *saves = data;
    uint64_t now_ms = clock_boot_ms();
    saves->next_turn_ms = now_ms + 1;
    save_waiters_finish(g_steal_pointer(&saves->refused), "its files are not saved on this node");
    if (saves->queue_review_ms <= now_ms) copy_review_queues(saves);
    for (unsigned count = 0; count < COPIES_PER_TURN; count++) {
        GTreeNode *first = g_tree_node_first(saves->due);
        struct copy *copy = first != NULL ? g_tree_node_key(first) : NULL;
        if (copy == NULL || copy->due_ms > now_ms) break;
        copy_advance(copy);
    }
    saves_set_timer(saves);
    saves->next_turn_ms = 0;
}

/* ---------------------------------------------------------------- a leave */

void saves_on_leave(struct saves *saves)
{
    saves->has_set_aside = false;
}

bool saves_are_complete(const struct saves *saves)
{
    return saves->in_use == 0;
}

void saves_cut_off(struct saves *saves)
{
    if (saves->stage != SAVES_WORKING) return;
    g_warning("the final saves are taking too long; their files stay on this node");
    saves->stage = SAVES_CUT_OFF;
    g_autoptr(GList) copies = g_hash_table_get_values(saves->copies);
    EACH_LINKED (struct copy, copy, copies) {
        copy_interrupt(copy);
        if (copy_is_unsaved(copy)) copy_wake(copy);
    }
}

bool saves_log_unsaved(const struct saves *saves)
{
    bool has_any = saves->has_set_aside; /* that has been logged */
    EACH_HASH_VALUE (const struct copy, copy, saves->copies) {
        if (!copy_is_unsaved(copy)) continue;
        g_warning("the last changes of its files are not saved name=%s", copy->name);
        has_any = true;
    }
    return has_any;
}

/* ---------------------------------------------------------------- metrics */

static void add_metric(GString *text, const char *name, const char *help, uint64_t value)
{
    const char *type = g_str_has_suffix(name, "_total") ? "counter" : "gauge";
    g_string_append_printf(text, "# HELP %s %s\n# TYPE %s %s\n%s ", name, help, name, type, name);
    if (g_str_has_suffix(name, "_seconds_total"))
        g_string_append_printf(text, "%" PRIu64 ".%06" PRIu64 "\n", value / G_USEC_PER_SEC,
                               value % G_USEC_PER_SEC);
    else g_string_append_printf(text, "%" PRIu64 "\n", value);
}

void saves_format_metrics(const struct saves *saves, GString *text)
{
    const struct save_counts *counts = &saves->counts;
    add_metric(text, "brood_node_saves_total", "Versions of saved files committed by the agent.",
               counts->saves);
    add_metric(text, "brood_node_save_failures_total", "Attempts to save files that have failed.",
               counts->save_failures);
    add_metric(text, "brood_node_saved_bytes_total", "Bytes uploaded for committed versions.",
               counts->saved_bytes);
    add_metric(text, "brood_node_freezes_total", "Times that a child was frozen for a save.",
               counts->freezes);
    add_metric(text, "brood_node_frozen_seconds_total", "Time for which children were frozen.",
               counts->frozen_us);
    add_metric(text, "brood_node_restores_total", "Versions restored before a start.",
               counts->restores);
    add_metric(text, "brood_node_restore_failures_total",
               "Attempts to prepare saved files for a start that have failed.",
               counts->restore_failures);
    add_metric(text, "brood_node_restored_bytes_total", "Bytes downloaded for restores.",
               counts->restored_bytes);
    add_metric(text, "brood_node_copy_evictions_total",
               "Saved copies deleted because the disk was short.", counts->evictions);
    add_metric(text, "brood_node_copies", "Copies of saved files on the node.",
               g_hash_table_size(saves->copies));
    add_metric(text, "brood_node_unwatched_copies",
               "Copies in use whose changes are found by walking them.",
               file_watcher_count_blind(saves->node->watcher));
}

/* ---------------------------------------------------------------- opening and closing */

static void load_copy(const char *name, Brood__CopyRecord *record, void *data)
{
    struct saves *saves = data;
    struct copy *copy = copy_add(saves, name, record);
    if (record->copy->set_aside) {
        g_autofree char *entry = files_name_to_entry(name);
        g_autofree char *path = g_build_filename(saves->node->data_dir, "data", entry, NULL);
        if (access(path, F_OK) != 0 && errno == ENOENT) copy->removal = COPY_ERASE;
    }
    if (copy_is_unsaved(copy) || copy->removal != COPY_KEEP ||
        record->state == COPY_STATE(RESTORING))
        copy_wake(copy);
}

static int compare_use(const void *a, const void *b, void *data)
{
    const struct copy *one = a, *other = b;
    (void)data;
    return compare_unsigned(one->record->used_at, other->record->used_at);
}

static struct copy_node *node_new(const struct saves_options *options)
{
    struct copy_node *node = g_atomic_rc_box_new0(struct copy_node);
    node->data_dir = g_strdup(options->data_dir);
    node->boot_id = g_strdup(options->identity->boot_id);
    node->unpacker = g_strdup(options->unpacker);
    node->scratch = g_strdup_printf("%s/data/.scratch/%08x", options->data_dir, g_random_int());
    node->client = save_client_new(options->node, options->tls);
    /* The limit is shared with the user's other programs, such as systemd. */
    node->watcher = file_watcher_new(proc_sysctl("fs/inotify/max_user_watches") / 2);
    return node;
}

static void on_cleaned(void *node, bool abandoned)
{
    (void)abandoned;
    copy_node_unref(node);
}

struct saves *saves_open(struct saves_options options, GError **error)
{
    uv_loop_t *loop = options.loop;
    struct saves *saves = g_new0(struct saves, 1);
    saves->options = options;
    saves->node = node_new(&options);
    saves->queue_review_ms = COPY_NOT_DUE;
    saves->era_id = options.identity->era_id;
    saves->copies = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, copy_free);
    saves->due = g_tree_new(copy_compare_due);
    saves->node->records = copy_records_open(options.data_dir, load_copy, saves, error);
    if (saves->node->records == NULL) {
        saves_free(saves);
        return NULL;
    }
    g_queue_sort(&saves->cached, compare_use, NULL);
    saves->starts = job_pool_open(loop, START_THREADS);
    saves->uploads = job_pool_open(loop, JOB_POOL_UNLIMITED);
    saves->removers = job_pool_open(loop, REMOVAL_THREADS);
    for (size_t i = 0; i < LANES; i++) {
        saves->lanes[i].checks = job_pool_open(loop, check_threads[i]);
        saves->lanes[i].restores = job_pool_open(loop, restore_threads[i]);
    }
    deadline_open(&saves->timer, loop, on_timer, saves);
    sweep_open(saves);
    return saves;
}

void saves_begin(struct saves *saves)
{
    saves->stage = SAVES_WORKING;
    saves_set_timer(saves);
    g_autofree char *scratch = g_path_get_dirname(saves->node->scratch);
    if (access(scratch, F_OK) != 0) return;
    job_pool_submit(saves->removers, copy_node_clean, on_cleaned,
                    g_atomic_rc_box_acquire(saves->node));
}

/* Gives a cancelled transfer the time to let go of the node's credentials. */
static void close_pool(struct job_pool *pool, uint64_t until_ms)
{
    job_pool_wait(pool, (int64_t)(until_ms - MIN(until_ms, clock_boot_ms())));
    job_pool_close(pool);
}

void saves_close(struct saves *saves)
{
    if (saves == NULL) return;
    saves->stage = SAVES_CLOSED;
    GSList *waiters = g_steal_pointer(&saves->refused);
    EACH_HASH_VALUE (struct copy, copy, saves->copies) {
        waiters = g_slist_concat(g_steal_pointer(&copy->waiters), waiters);
        waiters = g_slist_concat(g_steal_pointer(&copy->served), waiters);
        struct copy_job *job = g_steal_pointer(&copy->job);
        bool is_in_pool = copy->phase != COPY_QUEUED && copy->phase != COPY_FREEZING &&
                          copy->phase != COPY_THAWING;
        if (job != NULL && is_in_pool) job->cancelled = true; /* the pool frees it */
        else if (job != NULL) copy_job_free(job);
    }
    uint64_t until_ms = clock_boot_ms() + CLOSE_WAIT_MS;
    close_pool(saves->starts, until_ms);
    close_pool(saves->uploads, until_ms);
    close_pool(saves->removers, until_ms);
    for (size_t i = 0; i < LANES; i++) {
        close_pool(saves->lanes[i].checks, until_ms);
        close_pool(saves->lanes[i].restores, until_ms);
    }
    deadline_close(&saves->timer);
    sweep_close(saves);
    save_waiters_finish(waiters, "the node's agent is stopping");
}

void saves_free(struct saves *saves)
{
    if (saves == NULL) return;
    g_list_free(saves->indexes.holders);
    g_tree_destroy(saves->due);
    g_hash_table_unref(saves->copies);
    copy_node_unref(saves->node);
    g_free(saves);
}
