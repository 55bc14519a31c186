/* copy_save.c — the blocking steps of a save. See copy_job.h. */
#include "agent/local_data/tree.h"
#include "agent/saves/copy_job.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include <fcntl.h>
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

/* Makes the index one from which the version after the record's can be made. An index of an
 * earlier version will do if it has the same base, because differences are cumulative. */
static void load_index(struct copy_job *job)
{
    struct copy_memory *memory = &job->memory;
    const Brood__FilesVersion *version = job->record->copy->version;
    if (memory->index == NULL && version != NULL) {
        g_autofree char *path = copy_job_index_path(job);
        memory->index = file_index_read(path, NULL);
    }
    uint64_t base_id = version != NULL ? version->base_id : 0;
    if (memory->index != NULL && file_index_base_id(memory->index) != base_id)
        g_clear_pointer(&memory->index, file_index_free);
    if (memory->index == NULL) {
        memory->index = file_index_new();
        memory->has_unstored_index = false;
    }
    memory->entry_count = file_index_count(memory->index);
    if (version != NULL && !file_index_describes(memory->index, version))
        copy_record_doubt(job->record, version);
}

static void list_mappings(struct copy_job *job)
{
    struct copy_memory *memory = &job->memory;
    if (job->processes == NULL) return;
    if (memory->mapped == NULL) memory->mapped = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    g_array_set_size(memory->mapped, 0);
    memory->hides_mappings = !child_processes_list_mapped(job->processes, memory->mapped);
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
    bool has_changed = version != NULL || job->is_final || job->record->copy->error != NULL;
    copy_record_saved(job->record, version, job->is_final);
    if (job->is_final) string_set(&job->record->boot_id, job->node->boot_id);
    if (job->is_final || !job->is_urgent) copy_job_store_index(job);
    if (has_changed) store_record(job, false);
    job->outcome = OUTCOME_DONE;
}

void copy_job_check(void *data)
{
    struct copy_job *job = data;
    job->outcome = OUTCOME_FAILED;
    load_index(job);
    autoclose int directory = open_directory(job, &job->error);
    const Brood__FilesCopy *copy = job->record->copy;
    if (directory < 0) {
        /* The directory is created only when the process starts. */
        bool was_empty = copy->version == NULL && !copy->unsaved && copy->error == NULL;
        if (!was_empty || !error_is(job->error, ERROR_NOT_FOUND)) return;
        g_clear_error(&job->error);
        record_saved(job, NULL);
        return;
    }
    bool differs = copy->unsaved, is_checked = true;
    if (!differs) {
        list_mappings(job);
        const struct capture_options options = copy_job_options(job);
        is_checked = file_check(job->memory.index, directory, &options, &differs, &job->error);
    }
    if (!is_checked) return;
    if (differs) job->outcome = OUTCOME_CHANGED;
    else record_saved(job, NULL);
}

/* Records nothing, because the process may turn out to have run meanwhile. */
void copy_job_capture(void *data)
{
    struct copy_job *job = data;
    job->outcome = OUTCOME_FAILED;
    if (!copy_job_make_scratch(job, &job->error)) return;
    autoclose int directory = open_directory(job, &job->error);
    if (directory < 0) return;
    list_mappings(job);
    const struct capture_options options = copy_job_options(job);
    if (file_capture_take(job->memory.index, directory, &options, &job->capture, &job->error))
        job->outcome = OUTCOME_CHANGED;
}

/* Makes the next version a base. */
static void forget_index(struct copy_job *job)
{
    g_autofree char *path = copy_job_index_path(job);
    unlink(path);
    g_clear_pointer(&job->capture, file_capture_free);
    file_index_free(job->memory.index);
    job->memory.index = file_index_new();
    job->memory.has_unstored_index = false;
}

static void follow_response(struct copy_job *job, const Brood__SaveResponse *response)
{
    const Brood__FilesVersion *version = response->version;
    if (response->result == BROOD__SAVE_RESPONSE__RESULT__FENCED) {
        job->outcome = OUTCOME_FENCED;
    } else if (response->result == BROOD__SAVE_RESPONSE__RESULT__COMMITTED) {
        file_index_free(job->memory.index);
        job->memory.index = file_capture_commit(g_steal_pointer(&job->capture), version);
        job->memory.has_unstored_index = true;
        record_saved(job, version);
    } else {
        /* If the number was right, the servers have lost the base. */
        const Brood__FilesVersion *own = job->record->copy->version;
        if (version != NULL && own != NULL && version->number == own->number) forget_index(job);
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
    const struct capture_options options = copy_job_options(job);
    struct capture_object object;
    if (!file_capture_finish(job->capture, &options, &object, &job->error)) return;
    /* Without this record, the next agent would take the directory for saved if it returned to the
     * record's version, although the newest one is this. */
    copy_record_doubt(job->record, job->record->copy->version);
    store_record(job, false);
    const struct save_request request = copy_job_request(job, job->record->copy);
    message_autofree Brood__SaveResponse *response =
        save_client_upload(job->node->client, &request, &object, job->is_unassigned, &job->error);
    if (response != NULL) follow_response(job, response);
    if (job->outcome == OUTCOME_DONE) job->transferred_bytes = object.object_bytes;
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
    copy_job_store_index(job);
    job->record->state = COPY_STATE(FLUSHED);
    store_record(job, true);
}
