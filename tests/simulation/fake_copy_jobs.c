#include "tests/simulation/fake_copy_jobs.h"
#include "agent/saves/copy_job.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/json/json.h"
#include "raft_fsm/commands/files.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/file_checks.h"
#include "tests/simulation/http.h"
#include "tests/simulation/node.h"
#include "tests/simulation/server.h"

#define STEP_MAX (20 * MILLISECOND)
#define REQUEST_TIMEOUT (3 * SECOND)
#define FAILURE_PERIOD (15 * SECOND) /* the store fails for a whole one, or not at all */

struct directory {
    uint64_t contents, flushed;
    /* A loss of power takes contents, not names: unsaved files that vanish need an operator. */
    bool has_debris;
    bool needs_base;
    Brood__CopyRecord *record;  /* or NULL */
    const struct task *program; /* that is using it, or NULL */
};

/* One step of a job. A step that needs a server runs again when that has responded. */
struct step_run {
    struct copy_job *job; /* NULL once it has been handed back */
    void (*run)(void *job);
    void (*done)(void *job, bool abandoned);
    struct agent_node *node;
    enum { STEP_FIRST, STEP_WAITS, STEP_RESUMED } stage;
    Brood__SaveResponse *response; /* NULL: the request has failed */
};

/* A capture is the contents that it has read. */
struct file_capture {
    uint64_t contents;
};

static struct {
    GHashTable *directories[NODES_MAX + 1]; /* name → struct directory */
    GPtrArray *steps;                       /* all of this world */
    struct step_run *current;
    moment failures_until;
} copies;

static void directory_free(void *data)
{
    message_free(((struct directory *)data)->record);
    g_free(data);
}

static void step_free(void *data)
{
    struct step_run *step = data;
    if (step->job != NULL) step->done(step->job, true);
    message_free(step->response);
    g_free(step);
}

void copy_jobs_open(void)
{
    for (size_t i = 0; i < G_N_ELEMENTS(copies.directories); i++)
        copies.directories[i] =
            g_hash_table_new_full(g_str_hash, g_str_equal, g_free, directory_free);
    copies.steps = g_ptr_array_new_with_free_func(step_free);
    copies.failures_until = 0;
    g_random_set_seed((guint32)world_seed()); /* the agent spreads its checks at random */
}

void copy_jobs_close(void)
{
    g_ptr_array_unref(copies.steps);
    for (size_t i = 0; i < G_N_ELEMENTS(copies.directories); i++)
        g_hash_table_unref(copies.directories[i]);
}

void copy_jobs_begin_failures(moment until)
{
    copies.failures_until = until;
}

static bool is_store_failing(void)
{
    g_autofree char *period = g_strdup_printf("store %u", (unsigned)(world_now() / FAILURE_PERIOD));
    return world_now() < copies.failures_until && random_of(period) % 4 == 0;
}

/* ---- directories and programs */

static struct directory *directory_of(const struct copy_job *job)
{
    GHashTable *directories = copies.directories[copies.current->node->number];
    if (!g_hash_table_contains(directories, job->name))
        g_hash_table_insert(directories, g_strdup(job->name), g_new0(struct directory, 1));
    return g_hash_table_lookup(directories, job->name);
}

/* The directory that was prepared for the task's epoch, or NULL. */
static struct directory *directory_of_task(const struct task *task)
{
    struct directory *directory = g_hash_table_lookup(copies.directories[task->node], task->name);
    bool is_own = directory != NULL && directory->record != NULL &&
                  directory->record->copy->epoch == task->epoch;
    return is_own ? directory : NULL;
}

static void write_sometimes(struct directory *directory, const struct task *task)
{
    if (task != NULL && random_happens(RANDOM_FILES, 400))
        directory->contents = file_checks_write(task, directory->contents);
}

void copies_executed(const struct state *state, const struct task *task)
{
    struct directory *directory = directory_of_task(task);
    if (state != NULL)
        file_checks_started(state, task, directory != NULL ? directory->contents : 0);
    if (directory == NULL) return;
    directory->program = task;
    write_sometimes(directory, task);
}

void copies_ended(const struct task *task)
{
    struct directory *directory = g_hash_table_lookup(copies.directories[task->node], task->name);
    if (directory == NULL || directory->program != task) return;
    directory->program = NULL;
    if (directory == directory_of_task(task)) write_sometimes(directory, task);
}

void copies_check_saved(unsigned node)
{
    EACH_HASH_VALUE (const struct directory, directory, copies.directories[node]) {
        const Brood__CopyRecord *record = directory->record;
        if (record == NULL || record->is_local || record->copy->set_aside ||
            record->state == COPY_STATE(RESTORING))
            continue;
        if (directory->contents != objects_contents(record->copy->version))
            world_fail("n%u has left successfully without saving %s", node, record->copy->name);
    }
}

void copies_power_off(unsigned node)
{
    EACH_HASH_VALUE (struct directory, directory, copies.directories[node]) {
        if (random_happens(RANDOM_FILES, 500)) {
            if (directory->contents != 0) directory->has_debris = true;
            directory->contents = directory->flushed;
        }
        directory->flushed = directory->contents;
    }
    file_checks_power_off(node);
}

void copies_reported(const struct state *state, unsigned node, const Brood__FilesCopy *copy)
{
    const struct directory *directory = g_hash_table_lookup(copies.directories[node], copy->name);
    if (!copy->unsaved || copy->set_aside || directory == NULL || directory->record == NULL) return;
    /* The node may have changed the directory while its report was under way. */
    if (directory->record->copy->epoch == copy->epoch)
        file_checks_bound(state, copy, directory->contents, directory->flushed);
}

/* ---- records, and the other parts that agent/saves/saves.c uses directly */

static void store_record(struct copy_job *job)
{
    struct directory *directory = directory_of(job);
    message_free(directory->record);
    directory->record = job->record != NULL ? message_copy(&job->record->base) : NULL;
}

struct copy_records *copy_records_open(const char *data_dir, copy_record_found *found, void *data,
                                       GError **error)
{
    (void)data_dir, (void)error;
    GHashTable *directories = copies.directories[node_of_process(world_current())->number];
    EACH_HASH_KEY (const char, name, directories) {
        const struct directory *directory = g_hash_table_lookup(directories, name);
        if (directory->record != NULL) found(name, message_copy(&directory->record->base), data);
    }
    return (struct copy_records *)directories;
}

struct save_client *save_client_new(const char *node, struct tls_watch *tls)
{
    (void)node, (void)tls;
    return NULL;
}

struct file_watcher *file_watcher_new(uint64_t inodes_max)
{
    (void)inodes_max;
    return NULL;
}

bool file_watch_is_quiet(struct file_watch *watch)
{
    (void)watch;
    return false;
}

uint64_t file_index_count(const struct file_index *index)
{
    (void)index;
    return 0;
}

unsigned file_watcher_count_blind(struct file_watcher *watcher)
{
    (void)watcher;
    return 0;
}

static void node_clear(void *data)
{
    struct copy_node *node = data;
    g_free(node->data_dir);
    g_free(node->boot_id);
    g_free(node->unpacker);
    g_free(node->scratch);
}

void copy_node_unref(struct copy_node *node)
{
    g_atomic_rc_box_release_full(node, node_clear);
}

void copy_node_clean(void *node)
{
    (void)node;
    g_error("a simulated node has no scratch directory");
}

void key_listing_run(void *listing)
{
    (void)listing;
    g_error("a simulated node has no directories of local keys");
}

void copy_memory_clear(struct copy_memory *memory)
{
    *memory = (struct copy_memory){.index = NULL};
}

struct copy_job *copy_job_new(struct copy_node *node, const char *name,
                              const Brood__CopyRecord *record)
{
    struct copy_job *job = g_new0(struct copy_job, 1);
    job->node = g_atomic_rc_box_acquire(node);
    job->name = g_strdup(name);
    if (record != NULL) job->record = message_copy(&record->base);
    return job;
}

void copy_job_free(struct copy_job *job)
{
    g_free(job->capture);
    child_processes_free(job->processes);
    message_free(job->record);
    message_free(job->assignment);
    message_free(job->saves);
    message_free(job->aside_record);
    g_free(job->aside_name);
    g_clear_error(&job->error);
    g_strfreev(job->servers);
    g_free(job->cluster_id);
    g_free(job->name);
    copy_node_unref(job->node);
    g_free(job);
}

/* ---- running steps */

static void run_step(void *data)
{
    struct step_run *step = copies.current = data;
    step->job->outcome = OUTCOME_FAILED;
    step->run(step->job);
    if (step->stage != STEP_WAITS) step->done(g_steal_pointer(&step->job), false);
}

/* The linker wraps the product's function with this one (see local.mk). */
void __wrap_job_pool_submit(struct job_pool *pool, void (*run)(void *data),
                            void (*done)(void *data, bool abandoned), void *data);
void __real_job_pool_submit(struct job_pool *pool, void (*run)(void *data),
                            void (*done)(void *data, bool abandoned), void *data);

void __wrap_job_pool_submit(struct job_pool *pool, void (*run)(void *data),
                            void (*done)(void *data, bool abandoned), void *data)
{
    if (run == key_listing_run) {
        unsigned node = node_of_process(world_current())->number;
        EACH_HASH_VALUE (struct directory, directory, copies.directories[node])
            if (((struct key_listing *)data)->flushes) directory->flushed = directory->contents;
        done(data, false);
        return;
    }
    if (run != copy_job_prepare && run != copy_job_settle && run != copy_job_dispose &&
        run != copy_job_erase && run != copy_job_check && run != copy_job_capture &&
        run != copy_job_upload && run != copy_job_flush) {
        __real_job_pool_submit(pool, run, done, data);
        return;
    }
    struct step_run *step = g_new(struct step_run, 1);
    *step = (struct step_run){data, run, done, .node = node_of_process(world_current())};
    g_ptr_array_add(copies.steps, step);
    loop_turn_in(&step->node->running->loop, random_below(RANDOM_FILES, STEP_MAX), run_step, NULL,
                 step);
}

static void resume(void *data)
{
    struct step_run *step = data;
    if (step->stage != STEP_WAITS) return;
    step->stage = STEP_RESUMED;
    loop_turn(&step->node->running->loop, run_step, step);
}

static void on_response(void *data, const struct response *response)
{
    struct step_run *step = data;
    if (step->stage == STEP_WAITS && response->status == 200)
        step->response = (void *)json_decode_text(&brood__save_response__descriptor, response->text,
                                                  strlen(response->text), &(struct fault){0});
    resume(step);
}

/* Returns the leader's response to `save`. Returns NULL if the step must return now, either to wait
 * for that or with an error. */
static const Brood__SaveResponse *exchange(struct copy_job *job, Brood__CommitSave save,
                                           uint64_t object_id)
{
    struct step_run *step = copies.current;
    if (step->stage == STEP_RESUMED) {
        if (step->response == NULL) error_set(&job->error, ERROR_AGAIN, "no server has responded");
        return step->response;
    }
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__CommitSaves all = BROOD__COMMIT_SAVES__INIT;
    command.kind_case = BROOD__COMMAND__KIND_COMMIT_SAVES;
    command.commit_saves = &all;
    all.saves = (Brood__CommitSave *[]){&save};
    all.n_saves = 1;
    all.node = step->node->machine.name;
    MESSAGE_SET(&all, object_id, object_id);
    MESSAGE_SET(&save, object_bytes, object_id != 0);
    save.name = job->name;
    struct request *request = g_new(struct request, 1);
    *request = (struct request){.from = step->node->network,
                                .era_id = job->era_id,
                                .caller = &step->node->agent,
                                .caller_life = step->node->agent.life,
                                .responded = on_response,
                                .data = step};
    request->command = message_pack(&command.base, &request->command_size);
    step->stage = STEP_WAITS;
    world_in(REQUEST_TIMEOUT, &step->node->agent, resume, NULL, step);
    http_send(request, 1 + (unsigned)random_below(RANDOM_FILES, servers_count()));
    return NULL;
}

/* ---- the steps of agent/saves/copy_start.c */

/* Replaces the version in the job's assignment. Returns false if the step must return. */
static bool ask_for_newest(struct copy_job *job)
{
    Brood__FilesAssignment *files = job->assignment->files;
    Brood__CommitSave save = BROOD__COMMIT_SAVE__INIT;
    save.files_id = files->files_id;
    save.copy_epoch = files->copy_epoch;
    const Brood__SaveResponse *response = exchange(job, save, 0);
    if (response == NULL) return false;
    if (response->result == SAVE_RESULT(FENCED)) {
        job->outcome = OUTCOME_FENCED;
        return error_set(&job->error, ERROR_AGAIN, "its files belong to another node now");
    }
    if (!copy_versions_equal(files->version, response->version))
        files->unsaved = files->adopts_directory = false;
    if (response->unsaved) MESSAGE_SET(files, unsaved, true);
    message_free(files->version);
    files->version = response->version != NULL ? message_copy(&response->version->base) : NULL;
    return true;
}

static void replace_record(struct copy_job *job, Brood__CopyRecord *record)
{
    message_free(job->record);
    job->record = record;
    store_record(job);
    job->outcome = OUTCOME_DONE;
}

void copy_job_erase(void *job)
{
    directory_of(job)->contents = directory_of(job)->flushed = 0;
    directory_of(job)->has_debris = false;
    replace_record(job, NULL);
}

static void set_aside(struct copy_job *job)
{
    Brood__CopyRecord *record = message_copy(&job->record->base);
    record->state = COPY_STATE(IN_USE);
    MESSAGE_SET(record->copy, set_aside, true);
    job->aside_name = g_strdup_printf("%s@%" G_GUINT64_FORMAT, job->name, record->copy->epoch);
    job->aside_record = message_copy(&record->base);
    struct directory *aside = g_new0(struct directory, 1);
    aside->record = record;
    g_hash_table_insert(copies.directories[copies.current->node->number], g_strdup(job->aside_name),
                        aside);
}

/* What was set aside is never used again, so only a record that releases its child is kept. */
void copy_job_dispose(void *data)
{
    struct copy_job *job = data;
    const Brood__FilesAssignment *files = job->assignment->files;
    if (files != NULL && files->unsaved && copy_has_token(job->record, files) &&
        copy_is_ahead(job->record, files->version))
        set_aside(job);
    copy_job_erase(job);
}

static struct copy_start describe_start(const struct copy_job *job)
{
    bool is_filled = directory_of(job)->contents != 0 || directory_of(job)->has_debris;
    return (struct copy_start){.record = job->record,
                               .directory =
                                   is_filled ? COPY_DIRECTORY_FILLED : COPY_DIRECTORY_EMPTY,
                               .boot_id = job->node->boot_id,
                               .files = job->assignment->files,
                               .epoch = job->assignment->epoch,
                               .is_restart = job->is_restart,
                               .is_local = job->is_local};
}

static enum copy_plan plan_and_verify(const struct copy_job *job, const struct copy_start *start)
{
    enum copy_plan plan = copy_plan_start(start);
    if (plan != COPY_VERIFY) return plan;
    uint64_t contents = directory_of(job)->contents;
    if (contents == objects_contents(start->files->version)) return COPY_VERIFY;
    if (copy_is_ahead(job->record, start->files->version) &&
        contents == objects_contents(job->record->copy->version))
        return COPY_USE;
    coverage_count(COVERED_COPY_TORN);
    return COPY_REPLACE;
}

void copy_job_prepare(void *data)
{
    struct copy_job *job = data;
    const Brood__FilesAssignment *files = job->assignment->files;
    if (files == NULL || (job->record != NULL && job->record->copy->files_id != files->files_id))
        copy_job_dispose(job);
    if (files == NULL) return;
    job->outcome = OUTCOME_FAILED;
    struct copy_start start = describe_start(job);
    if (copy_must_ask(&start)) {
        if (!ask_for_newest(job)) return;
        start.has_asked = true;
    }
    enum copy_plan plan = plan_and_verify(job, &start);
    bool restores = plan == COPY_REPLACE && files->version != NULL;
    if (plan == COPY_WAIT || (restores && !objects_have(files->version))) {
        error_set(&job->error, ERROR_NOT_FOUND, "its files are missing");
        return;
    }
    if (restores && is_store_failing()) {
        error_set(&job->error, ERROR_FAILED, "the store cannot be read");
        return;
    }
    if (restores) coverage_count(COVERED_FILES_RESTORED);
    if (plan == COPY_REPLACE) {
        directory_of(job)->contents = objects_contents(files->version);
        directory_of(job)->flushed = files->unsaved ? directory_of(job)->contents : 0;
        directory_of(job)->has_debris = false;
    }
    replace_record(job, copy_record_start(&start, job->name, plan));
}

void copy_job_settle(void *data)
{
    struct copy_job *job = data;
    if (!ask_for_newest(job)) return;
    struct copy_start start = describe_start(job);
    start.has_asked = true;
    const Brood__FilesVersion *newest = start.files->version;
    enum copy_plan plan = plan_and_verify(job, &start);
    if (plan == COPY_REPLACE || plan == COPY_WAIT) {
        copy_job_dispose(job);
        return;
    }
    Brood__CopyRecord *record = message_copy(&job->record->base);
    g_free(record->boot_id);
    record->boot_id = g_strdup(job->node->boot_id);
    if (plan == COPY_VERIFY) copy_record_saved(record, newest, true);
    else if (!copy_versions_equal(record->copy->version, newest)) copy_record_doubt(record, newest);
    replace_record(job, record);
}

/* ---- the steps of agent/saves/copy_save.c */

static void record_saved(struct copy_job *job, const Brood__FilesVersion *version)
{
    copy_record_saved(job->record, version, job->is_final);
    if (job->is_final) {
        g_free(job->record->boot_id);
        job->record->boot_id = g_strdup(job->node->boot_id);
    }
    store_record(job);
    job->outcome = OUTCOME_DONE;
}

void copy_job_check(void *data)
{
    struct copy_job *job = data;
    struct directory *directory = directory_of(job);
    const Brood__FilesCopy *copy = job->record->copy;
    write_sometimes(directory, directory->program);
    if (copy->unsaved || directory->contents != objects_contents(copy->version))
        job->outcome = OUTCOME_CHANGED;
    else record_saved(job, NULL);
}

void copy_job_capture(void *data)
{
    struct copy_job *job = data;
    /* Some saves are large, and all slots of that size may be taken. */
    g_autofree char *epoch = g_strdup_printf("size %" G_GUINT64_FORMAT, job->record->copy->epoch);
    job->wanted_size = random_of(epoch) % 3 == 0 ? SAVE_LARGE : job->slot;
    if (job->wanted_size != job->slot &&
        (random_happens(RANDOM_FILES, 300) ||
         !save_slots_exchange(&job->node->slots, &job->slot, job->wanted_size))) {
        job->outcome = OUTCOME_CROWDED;
        return;
    }
    job->capture = g_new(struct file_capture, 1);
    job->capture->contents = directory_of(job)->contents;
    job->outcome = OUTCOME_CHANGED;
}

/* Describes the capture as a base, or as a difference. */
static Brood__CommitSave describe_capture(const struct copy_job *job)
{
    const Brood__FilesCopy *copy = job->record->copy;
    Brood__CommitSave save = BROOD__COMMIT_SAVE__INIT;
    save.files_id = copy->files_id;
    save.copy_epoch = copy->copy_epoch;
    save.after = copy->version != NULL ? copy->version->number : 0;
    if (copy->version != NULL && random_happens(RANDOM_FILES, 800))
        MESSAGE_SET(&save, parent_id, copy->version->content_id);
    MESSAGE_SET(&save, epoch, copy->epoch);
    MESSAGE_SET(&save, is_final, job->is_unassigned);
    return save;
}

void copy_job_upload(void *data)
{
    struct copy_job *job = data;
    Brood__CommitSave save = BROOD__COMMIT_SAVE__INIT;
    uint64_t object_id = 0;
    if (copies.current->stage == STEP_FIRST) {
        if (copy_must_flush_capture(job->record))
            directory_of(job)->flushed = directory_of(job)->contents;
        write_sometimes(directory_of(job), directory_of(job)->program);
        copy_record_doubt(job->record, job->record->copy->version);
        store_record(job);
        if (is_store_failing()) {
            file_checks_save_failed(job->record->copy, copies.current->node->number,
                                    job->capture->contents);
            error_set(&job->error, ERROR_NO_SPACE, "the store is full");
            return;
        }
        save = describe_capture(job);
        if (directory_of(job)->needs_base) save.parent_id = 0;
        object_id = objects_put(job->capture->contents);
    }
    const Brood__SaveResponse *response = exchange(job, save, object_id);
    if (response == NULL) return;
    directory_of(job)->needs_base = response->result == SAVE_RESULT(NEEDS_BASE);
    if (response->result == SAVE_RESULT(FENCED)) {
        job->outcome = OUTCOME_FENCED;
    } else if (response->result == SAVE_RESULT(DEFERRED)) {
        error_set(&job->error, ERROR_AGAIN, "%s", response->reason);
    } else if (response->result == SAVE_RESULT(COMMITTED)) {
        record_saved(job, response->version);
    } else {
        copy_record_doubt(job->record, response->version);
        error_set(&job->error, ERROR_AGAIN, "the servers have another version than expected");
    }
}

void copy_job_flush(void *data)
{
    struct copy_job *job = data;
    directory_of(job)->flushed = directory_of(job)->contents;
    job->outcome = OUTCOME_DONE;
    if (!job->is_final) return;
    job->record->state = COPY_STATE(FLUSHED);
    store_record(job);
}
