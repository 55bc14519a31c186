#include "agent/saves/copy_job.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/folder.h"
#include "lib/base/message.h"
#include "lib/model/manifest/key_files.h"
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

static void node_clear(void *data)
{
    struct copy_node *node = data;
    copy_records_close(node->records);
    save_client_free(node->client);
    file_watcher_free(node->watcher);
    g_free(node->data_dir);
    g_free(node->boot_id);
    g_free(node->unpacker);
    g_free(node->scratch);
}

void copy_node_unref(struct copy_node *node)
{
    g_atomic_rc_box_release_full(node, node_clear);
}

void copy_node_clean(void *data)
{
    const struct copy_node *node = data;
    g_autofree char *parent = g_path_get_dirname(node->scratch);
    g_autoptr(GDir) entries = g_dir_open(parent, 0, NULL);
    EACH_FILE_NAME (entry, entries) {
        g_autofree char *path = g_build_filename(parent, entry, NULL);
        g_autoptr(GError) error = NULL;
        if (strcmp(path, node->scratch) == 0) continue;
        if (!folder_remove(path, &error)) g_warning("%s", error->message);
    }
}

void copy_memory_clear(struct copy_memory *memory)
{
    file_index_free(memory->index);
    file_watch_free(memory->watch);
    g_clear_pointer(&memory->held.open, g_array_unref);
    g_clear_pointer(&memory->held.mapped, g_array_unref);
    g_clear_pointer(&memory->held.guarded, g_array_unref);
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
    file_capture_free(job->capture);
    child_processes_free(job->processes);
    copy_memory_clear(&job->memory);
    message_free(job->record);
    message_free(job->assignment);
    message_free(job->saves);
    message_free(job->aside_record);
    g_clear_error(&job->error);
    g_strfreev(job->servers);
    g_free(job->cluster_id);
    g_free(job->aside_name);
    g_free(job->name);
    copy_node_unref(job->node);
    g_free(job);
}

char *copy_job_directory(const struct copy_job *job)
{
    g_autofree char *entry = files_name_to_entry(job->name);
    return g_strconcat(job->node->data_dir, "/data/", entry, NULL);
}

char *copy_job_index_path(const struct copy_job *job)
{
    g_autofree char *entry = files_name_to_entry(job->name);
    return g_strconcat(job->node->data_dir, "/" COPIES_DIRECTORY "/", entry, "+index", NULL);
}

static bool is_flushed(const Brood__CopyRecord *record)
{
    return record != NULL && record->state == COPY_STATE(FLUSHED);
}

static bool is_local(const Brood__CopyRecord *record)
{
    return record != NULL && record->is_local && record->state == COPY_STATE(IN_USE);
}

/* After a reboot, only a flushed or local copy is used without verification. A loss of power must
 * therefore neither take such a record away, nor bring it back. */
bool copy_job_replace_record(struct copy_job *job, Brood__CopyRecord *record, GError **error)
{
    bool is_durable =
        is_flushed(record) || is_flushed(job->record) || is_local(record) != is_local(job->record);
    /* A loss of power must not bring back a record that allows later changes to be deleted. */
    if (job->record != NULL && job->record->has_durable_era_id)
        is_durable |= record == NULL || !record->has_durable_era_id;
    if (!copy_records_write(job->node->records, job->name, record, is_durable, error)) {
        message_free(record);
        return false;
    }
    message_free(job->record);
    job->record = record;
    return true;
}

bool copy_job_make_scratch(const struct copy_job *job, GError **error)
{
    const char *scratch = job->node->scratch;
    if (mkdir(scratch, 0700) == 0 || errno == EEXIST) return true;
    g_autofree char *data = g_build_filename(job->node->data_dir, "data", NULL);
    if (g_mkdir_with_parents(data, 0711) != 0) return fail_errno(error, "create directory", data);
    if (g_mkdir_with_parents(scratch, 0700) == 0) return true;
    return fail_errno(error, "create directory", scratch);
}

void copy_job_store_index(struct copy_job *job)
{
    job->memory.index_bytes = file_index_bytes(job->memory.index);
    if (file_index_content(job->memory.index) == 0) return;
    g_autofree char *path = copy_job_index_path(job);
    g_autoptr(GError) error = NULL;
    /* An index that is read for each save would otherwise have the same files read each time. */
    bool is_whole =
        job->is_final || (job->has_index_turn && file_index_has_learnt(job->memory.index));
    /* Each later save tries again: a copy without an index cannot be verified after a reboot. */
    if (!file_index_store(job->memory.index, path, is_whole, &error) && job->is_final)
        g_warning("cannot store the index of saved files name=%s error=%s", job->name,
                  error->message);
}

struct save_request copy_job_request(const struct copy_job *job, const Brood__FilesCopy *copy)
{
    return (struct save_request){.servers = job->servers,
                                 .cluster_id = job->cluster_id,
                                 .era_id = job->era_id,
                                 .copy = copy,
                                 .failures = job->failures,
                                 .cancelled = &job->cancelled};
}

struct capture_options copy_job_options(const struct copy_job *job)
{
    static const Brood__Saves defaults = BROOD__SAVES__INIT;
    const struct copy_memory *memory = &job->memory;
    const Brood__Saves *saves = job->record->saves != NULL ? job->record->saves : &defaults;
    return (struct capture_options){
        .excluded = saves->exclude,
        .excluded_count = saves->n_exclude,
        .is_thorough = job->is_final || memory->held.is_unknown,
        .is_forced = job->record->copy->unsaved,
        .watch = memory->watch,
        .held = memory->held.open != NULL ? &memory->held : NULL,
        .scratch = job->node->scratch,
        .cancelled = &job->cancelled,
    };
}
