/* copy_save.c — the blocking steps of a save. See copy_job.h. */
#include "agent/local_data/tree.h"
#include "agent/saves/copy_job.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include "lib/model/saved_files.h"
#include <fcntl.h>
#include <time.h>
#include <unistd.h>

/* Saves matter most when the disk is full, so a record that cannot be written does not stop one.
 * The older record on the disk never claims that more is saved. */
static void store_record(struct copy_job *job, bool is_durable)
{
    g_autoptr(GError) error = NULL;
    if (!copy_records_write(job->node->records, job->name, job->record, is_durable, &error))
        g_warning("cannot update the record of saved files name=%s error=%s", job->name,
                  error->message);
}

/* An index of an earlier version will do, because a difference can have any parent in the chain of
 * the newest. Returns false if there is no room for it. */
static bool load_memory(struct copy_job *job)
{
    struct copy_memory *memory = &job->memory;
    const Brood__FilesVersion *version = job->record->copy->version;
    /* The index's file lacks what a comparison of only the marked entries relies on. */
    bool needs_all = memory->index == NULL || job->has_new_saves;
    if (memory->index == NULL && files_version_content(version) != 0) {
        g_autofree char *path = copy_job_index_path(job);
        if (!job->has_index_turn) {
            job->unread_index_bytes = file_index_estimate_bytes(path);
            if (job->unread_index_bytes > job->index_room_bytes) return false;
        }
        memory->index = file_index_read(path, NULL);
    }
    if (memory->index == NULL) memory->index = file_index_new();
    memory->index_bytes = file_index_bytes(memory->index);
    if (file_index_content(memory->index) != files_version_content(version))
        copy_record_doubt(job->record, version);
    if (job->is_final) g_clear_pointer(&memory->watch, file_watch_free);
    else if (memory->watch == NULL)
        memory->watch = file_watch_new(job->node->watcher, job->is_durable);
    else if (needs_all) file_watch_mark_all(memory->watch);
    return true;
}

/* A running process can hide a file from one listing, by passing it on at that moment. The files of
 * the listing before are therefore examined too. */
static void list_held(struct copy_job *job)
{
    struct copy_memory *memory = &job->memory;
    struct held_files *held = &memory->held;
    if (memory->watch == NULL) return;
    if (held->open == NULL) {
        held->open = g_array_new(FALSE, FALSE, sizeof(uint64_t));
        held->mapped = g_array_new(FALSE, FALSE, sizeof(uint64_t));
        held->guarded = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    }
    file_watch_mark_inodes(memory->watch, held->open);
    if (held->is_unknown) file_watch_mark_all(memory->watch);
    g_array_set_size(held->open, 0);
    g_array_set_size(held->mapped, 0);
    g_array_set_size(held->guarded, 0);
    held->uses_aio = held->is_unknown = false;
    if (job->processes != NULL) child_processes_list_held(job->processes, held);
}

static int open_directory(const struct copy_job *job, GError **error)
{
    g_autofree char *path = copy_job_directory(job);
    int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) fail_errno(error, "open", path);
    return directory;
}

/* The directory is equal to `version`, or to the record's if that is NULL. */
static void record_saved(struct copy_job *job, const Brood__FilesVersion *version)
{
    bool has_changed =
        version != NULL || job->is_final || job->record->copy->error != NULL || job->has_new_saves;
    copy_record_saved(job->record, version, job->is_final);
    if (job->is_final) string_set(&job->record->boot_id, job->node->boot_id);
    copy_job_store_index(job);
    if (has_changed) store_record(job, false);
    job->outcome = OUTCOME_DONE;
}

/* For the bounds of entry_rules.h. Accepts NULL. */
static void add_remedy(GError *error)
{
    if (!error_is(error, ERROR_TOO_LARGE)) return;
    g_autofree char *cause = error->message;
    error->message = g_strconcat(cause, "; delete such files, or list them in saves.exclude", NULL);
}

static void check(struct copy_job *job)
{
    struct copy_memory *memory = &job->memory;
    if (!load_memory(job)) {
        job->outcome = OUTCOME_NEEDS_TURN;
        return;
    }
    autoclose int directory = open_directory(job, &job->error);
    const Brood__FilesCopy *copy = job->record->copy;
    if (directory < 0) {
        /* The directory is created only when the process starts. */
        bool was_empty =
            files_version_content(copy->version) == 0 && !copy->unsaved && copy->error == NULL;
        if (!was_empty || !error_is(job->error, ERROR_NOT_FOUND)) return;
        g_clear_error(&job->error);
        record_saved(job, NULL);
        return;
    }
    bool differs = copy->unsaved || (memory->watch != NULL && file_watch_has_writes(memory->watch));
    if (!differs) {
        if (file_index_count(memory->index) > 0) list_held(job);
        if (memory->check_us == 0) copy_job_make_scratch(job, NULL); /* for clones */
        const struct capture_options options = copy_job_options(job);
        if (!file_check(memory->index, directory, &options, &differs, &job->error)) {
            add_remedy(job->error);
            return;
        }
    }
    if (differs) job->outcome = OUTCOME_CHANGED;
    else record_saved(job, NULL);
}

static uint64_t thread_cpu_us(void)
{
    struct timespec used;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return (uint64_t)used.tv_sec * G_USEC_PER_SEC + (uint64_t)used.tv_nsec / 1000;
}

void copy_job_check(void *data)
{
    struct copy_job *job = data;
    uint64_t began_us = thread_cpu_us();
    job->outcome = OUTCOME_FAILED;
    check(job);
    /* One that has found a change has stopped early, and says little about the next. */
    uint64_t least_us = job->outcome == OUTCOME_DONE ? 0 : job->memory.check_us / 2;
    job->memory.check_us = MAX(thread_cpu_us() - began_us, least_us) + 1;
}

static bool take_slot(void *data, uint64_t changed_bytes, uint64_t read_bytes)
{
    struct copy_job *job = data;
    job->changed_bytes = changed_bytes;
    job->wanted_size = MAX(job->slot, save_size_of(changed_bytes, read_bytes));
    return save_slots_exchange(&job->node->slots, &job->slot, job->wanted_size);
}

/* Records nothing, because the process may turn out to have run meanwhile. */
void copy_job_capture(void *data)
{
    struct copy_job *job = data;
    job->outcome = OUTCOME_FAILED;
    if (!copy_job_make_scratch(job, &job->error)) return;
    autoclose int directory = open_directory(job, &job->error);
    if (directory < 0) return;
    list_held(job);
    struct capture_options options = copy_job_options(job);
    options.may_grow = take_slot;
    options.data = job;
    if (file_capture_take(job->memory.index, directory, &options, &job->capture, &job->error)) {
        job->outcome = OUTCOME_CHANGED;
        /* What it has read no longer matters. If no smaller slot is free, it keeps its own. */
        save_slots_exchange(&job->node->slots, &job->slot, save_size_of(job->changed_bytes, 0));
    } else if (job->wanted_size != job->slot) {
        job->outcome = OUTCOME_CROWDED;
    } else {
        file_index_drop_clones(job->memory.index);
    }
    add_remedy(job->error);
}

/* The index of a child that has stopped is read anew for each attempt, so its file must agree. */
static void require_base(const struct copy_job *job)
{
    g_autofree char *path = copy_job_index_path(job);
    file_index_require_base(job->memory.index);
    if (!file_index_store(job->memory.index, path, false, NULL)) unlink(path);
}

static void follow_response(struct copy_job *job, const Brood__SaveResponse *response)
{
    const Brood__FilesVersion *version = response->version;
    switch (response->result) {
    case BROOD__SAVE_RESPONSE__RESULT__COMMITTED:
        file_capture_commit(g_steal_pointer(&job->capture), job->memory.index, job->memory.watch,
                            version->content_id);
        record_saved(job, version);
        break;
    case BROOD__SAVE_RESPONSE__RESULT__FENCED: job->outcome = OUTCOME_FENCED; break;
    case BROOD__SAVE_RESPONSE__RESULT__NEEDS_BASE:
        require_base(job);
        copy_record_doubt(job->record, version);
        error_set(&job->error, ERROR_AGAIN, "the store needs all of its files again");
        break;
    default:
        copy_record_doubt(job->record, version);
        error_set(&job->error, ERROR_AGAIN, "the servers have another version than expected");
    }
}

void copy_job_upload(void *data)
{
    struct copy_job *job = data;
    job->outcome = OUTCOME_FAILED;
    if (job->capture == NULL) {
        record_saved(job, NULL);
        return;
    }
    if (copy_must_flush_capture(job->record)) copy_job_flush_directory(job, !job->is_final);
    const struct capture_options options = copy_job_options(job);
    struct capture_object object;
    if (!file_capture_finish(job->capture, &options, &object, &job->error)) return;
    uint64_t object_bytes = object.spool->size;
    /* Without this record, the next agent would take the directory for saved if it returned to the
     * record's version, although the newest one is this. */
    copy_record_doubt(job->record, job->record->copy->version);
    store_record(job, false);
    const struct save_request request = copy_job_request(job, job->record->copy);
    message_autofree Brood__SaveResponse *response =
        save_client_upload(job->node->client, &request, &object, job->is_unassigned, &job->error);
    if (response != NULL) follow_response(job, response);
    if (job->outcome == OUTCOME_DONE) job->transferred_bytes = object_bytes;
    else if (job->failures > 0) file_index_drop_clones(job->memory.index);
    file_capture_free(g_steal_pointer(&job->capture));
}

static bool sync_file_system(const char *path, GError **error)
{
    autoclose int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return fail_errno(error, "open", path);
    if (syncfs(directory) != 0) return fail_errno(error, "sync", path);
    return true;
}

/* The directory may have files that the agent cannot open. While it is in use, it is not walked,
 * because the program could redirect the agent to a file elsewhere. */
static bool flush_directory(const struct copy_job *job, bool is_in_use, GError **error)
{
    g_autofree char *path = copy_job_directory(job);
    g_autofree char *parent = g_path_get_dirname(path);
    if (!is_in_use && tree_sync(path, NULL)) return new_file_sync_folder(parent, error);
    return sync_file_system(parent, error);
}

/* Even a copy that cannot be flushed is the best one there is. */
void copy_job_flush_directory(const struct copy_job *job, bool is_in_use)
{
    g_autoptr(GError) error = NULL;
    if (!flush_directory(job, is_in_use, &error))
        g_warning("cannot flush files name=%s error=%s", job->name, error->message);
}

void copy_flush_all(const char *data_dir)
{
    /* An operator may have mounted another file system on either. */
    static const char *const parts[] = {"data", COPIES_DIRECTORY};
    for (size_t i = 0; i < G_N_ELEMENTS(parts); i++) {
        g_autofree char *path = g_build_filename(data_dir, parts[i], NULL);
        g_autoptr(GError) error = NULL;
        if (!sync_file_system(path, &error))
            g_warning("cannot flush files error=%s", error->message);
    }
}

void copy_job_flush(void *data)
{
    struct copy_job *job = data;
    copy_job_flush_directory(job, !job->is_final);
    job->outcome = OUTCOME_DONE;
    if (!job->is_final) return;
    if (job->memory.index != NULL) copy_job_store_index(job);
    job->record->state = COPY_STATE(FLUSHED);
    store_record(job, true);
}
