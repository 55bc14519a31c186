/* copy_start.c — the blocking steps that verify, replace and remove a copy. See copy_job.h.
 *
 * The agent may die between any two changes. A directory is therefore moved as a whole, and its
 * record exists before it does: a record without a directory is harmless. */
#include "agent/local_data/data_directory.h"
#include "agent/saves/copy_job.h"
#include "agent/saves/file_restore.h"
#include "agent/saves/file_spool.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/ownership.h"
#include "lib/base/files/tenancy.h"
#include "lib/base/files/user_quotas.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/saved_files.h"
#include "lib/model/spec/parameters.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

/* What cannot be read counts as filled, so that it is never deleted as empty. */
static enum copy_directory examine(const char *path)
{
    if (directory_has_files(AT_FDCWD, path)) return COPY_DIRECTORY_FILLED;
    if (access(path, R_OK) == 0) return COPY_DIRECTORY_EMPTY;
    return errno == ENOENT ? COPY_DIRECTORY_MISSING : COPY_DIRECTORY_FILLED;
}

/* Reads every file. False also if that fails. */
static bool equals_index(const struct copy_job *job, struct file_index *index)
{
    g_autofree char *path = copy_job_directory(job);
    autoclose int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return false;
    struct capture_options options = {.is_thorough = true};
    if (job->record != NULL && job->record->saves != NULL) {
        options.excluded = job->record->saves->exclude;
        options.excluded_count = job->record->saves->n_exclude;
    }
    bool differs = true;
    bool is_checked = file_check(index, directory, &options, &differs, NULL);
    return is_checked && !differs;
}

/* The same for a version, which may be NULL. */
static bool equals_version(struct copy_job *job, const Brood__FilesVersion *version)
{
    g_autofree char *index_path = copy_job_index_path(job);
    if (files_version_content(version) == 0) {
        /* It may contain what is never saved, such as a socket. */
        struct file_index *empty = file_index_new();
        bool is_empty = equals_index(job, empty);
        file_index_free(empty);
        return is_empty;
    }
    if (job->memory.index == NULL) job->memory.index = file_index_read(index_path, NULL);
    struct file_index *index = job->memory.index;
    if (index != NULL) job->memory.index_bytes = file_index_bytes(index);
    return index != NULL && file_index_content(index) == version->content_id &&
           equals_index(job, index);
}

/* ---------------------------------------------------------------- removal */

/* Returns the path of a new, empty directory, for g_free; or NULL. */
static char *make_temporary(const struct copy_job *job, GError **error)
{
    if (!copy_job_make_scratch(job, error)) return NULL;
    g_autofree char *path = g_build_filename(job->node->scratch, "XXXXXX", NULL);
    if (g_mkdtemp(path) != NULL) return g_steal_pointer(&path);
    fail_errno(error, "create a directory in", job->node->scratch);
    return NULL;
}

/* Renames it first, so that no child starts with half of its files. That needs no space. */
static bool delete_directory(const struct copy_job *job, GError **error)
{
    g_autofree char *path = copy_job_directory(job);
    g_autofree char *entry = g_path_get_basename(path);
    g_autofree char *deleted =
        g_strconcat(job->node->data_dir, "/data/" DELETED_DATA_PREFIX, entry, NULL);
    if (rmdir(path) == 0 || errno == ENOENT) return true;
    folder_remove(deleted, NULL);
    if (rename(path, deleted) != 0) return fail_errno(error, "remove", path);
    folder_remove(deleted, NULL); /* the sweep tries again */
    return true;
}

static bool drop_record(struct copy_job *job, GError **error)
{
    g_autofree char *index_path = copy_job_index_path(job);
    copy_memory_clear(&job->memory);
    if (job->record == NULL) return true;
    unlink(index_path);
    return copy_job_replace_record(job, NULL, error);
}

/* A directory without a record is attributed to the child that displaces it. */
static Brood__CopyRecord *aside_record_new(const struct copy_job *job)
{
    Brood__CopyRecord *record = NULL;
    if (job->record != NULL) {
        record = message_copy(&job->record->base);
    } else {
        record = copy_record_new(job->name);
        record->boot_id = g_strdup(job->node->boot_id);
        record->copy->files_id = job->assignment->files->files_id;
    }
    record->state = COPY_STATE(IN_USE);
    record->has_is_local = record->is_local = false;
    g_clear_pointer(&record->copy->error, g_free);
    MESSAGE_SET(record->copy, set_aside, true);
    return record;
}

/* The key can neither see nor delete files that are set aside, so they must not use its quota. */
static void release_quota(const char *path)
{
    if (!user_quotas_are_enforced(path)) return;
    autoclose int directory = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (directory < 0 || !ownership_change(directory, &(struct ownership){.holder = "set-aside"}))
        g_warning("files that were set aside still count towards a quota path=%s: %s", path,
                  g_strerror(errno));
}

/* The number is not the index at which the key was created, which names its files in use. */
static bool set_aside(struct copy_job *job, GError **error)
{
    message_autofree Brood__CopyRecord *record = aside_record_new(job);
    g_autofree char *path = copy_job_directory(job);
    g_autofree char *aside = NULL;
    uint64_t number = MAX(record->copy->epoch, record->copy->files_id);
    number = MAX(number, job->assignment->key_index);
    do {
        g_free(aside);
        aside = g_strdup_printf("%s@%" PRIu64, path, ++number);
    } while (access(aside, F_OK) == 0);
    g_autofree char *entry = g_path_get_basename(aside);
    g_autofree char *name = files_name_of_entry(entry);
    /* No sweep would report a directory whose record a loss of power has undone. */
    if (!copy_records_write(job->node->records, name, record, true, error)) return false;
    if (rename(path, aside) != 0) {
        fail_errno(error, "set aside", path);
        copy_records_write(job->node->records, name, NULL, false, NULL);
        return false;
    }
    g_warning("files with unsaved changes were set aside name=%s path=%s", job->name, aside);
    release_quota(aside);
    g_free(job->aside_name);
    message_free(job->aside_record);
    job->aside_name = g_steal_pointer(&name);
    job->aside_record = g_steal_pointer(&record);
    return true;
}

/* Afterwards there is neither a directory nor a record. */
static bool dispose(struct copy_job *job, GError **error)
{
    const Brood__FilesAssignment *files = job->assignment->files;
    g_autofree char *path = copy_job_directory(job);
    enum copy_disposal disposal = COPY_DELETE;
    if (examine(path) == COPY_DIRECTORY_FILLED)
        disposal = copy_plan_disposal(job->record, job->node->boot_id, job->era_id,
                                      files != NULL ? files->files_id : 0,
                                      files != NULL ? files->version : NULL);
    if (disposal == COPY_COMPARE)
        disposal = equals_version(job, job->record->copy->version) ? COPY_DELETE : COPY_SET_ASIDE;
    bool is_gone = false;
    if (disposal == COPY_DELETE) is_gone = delete_directory(job, error);
    else is_gone = set_aside(job, error);
    if (!is_gone) return false;
    return drop_record(job, error);
}

static void finish_removal(struct copy_job *job, bool is_removed)
{
    job->outcome = is_removed ? OUTCOME_DONE : OUTCOME_FAILED;
    if (!is_removed) return;
    g_autofree char *path = copy_job_directory(job);
    g_autofree char *mark = data_directory_owner_mark(path);
    unlink(mark);
    tenancy_forget(path);
}

void copy_job_dispose(void *data)
{
    struct copy_job *job = data;
    finish_removal(job, dispose(job, &job->error));
}

void copy_job_erase(void *data)
{
    struct copy_job *job = data;
    bool is_removed = delete_directory(job, &job->error);
    if (is_removed) is_removed = drop_record(job, &job->error);
    finish_removal(job, is_removed);
}

/* ---------------------------------------------------------------- restoring */

/* Borrows from the job. */
static Brood__FilesCopy assigned_copy(const struct copy_job *job)
{
    Brood__FilesCopy copy = BROOD__FILES_COPY__INIT;
    copy.name = job->name;
    copy.epoch = job->record != NULL ? job->record->copy->epoch : job->assignment->epoch;
    copy.files_id = job->assignment->files->files_id;
    copy.copy_epoch = job->assignment->files->copy_epoch;
    return copy;
}

static bool download(struct copy_job *job, int file, GError **error)
{
    const Brood__FilesCopy copy = assigned_copy(job);
    const struct save_request request = copy_job_request(job, &copy);
    struct stat status;
    if (!save_client_download(job->node->client, &request, job->assignment->files->version, file,
                              error))
        return false;
    if (fstat(file, &status) == 0) job->transferred_bytes += (uint64_t)status.st_size;
    return true;
}

/* Returns the index of the assignment's version, which is then in `path`; or NULL. */
static struct file_index *fill(struct copy_job *job, const char *path, GError **error)
{
    const Brood__FilesVersion *version = job->assignment->files->version;
    autoclose int chain = scratch_file_open(job->node->scratch, error);
    if (chain < 0 || !download(job, chain, error)) return NULL;
    bool changes_owner = geteuid() == 0 && !job->ownership.takes_back;
    const struct restore_options options = {.chain = chain,
                                            .content_id = version->content_id,
                                            .owner = changes_owner ? &job->ownership : NULL,
                                            .unpacker = job->node->unpacker,
                                            .cancelled = &job->cancelled};
    autoclose int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) {
        fail_errno(error, "open", path);
        return NULL;
    }
    return file_restore(directory, &options, error);
}

/* ---------------------------------------------------------------- starts */

static bool record_use(struct copy_job *job, const struct copy_start *start, enum copy_plan plan,
                       GError **error)
{
    const Brood__Assignment *assignment = job->assignment;
    Brood__CopyRecord *record = copy_record_start(start, job->name, plan);
    MESSAGE_SET(record, used_at, clock_wall_ms());
    copy_record_follow_spec(record, job->saves);
    if (job->memory.watch != NULL) file_watch_mark_all(job->memory.watch);
    PARAMETERS_SET(record->copy, PARAMETERS_OF(assignment));
    if (assignment->has_key_index) MESSAGE_SET(record->copy, key_index, assignment->key_index);
    if (assignment->dynamic_user != NULL && assignment->dynamic_user->has_key_number)
        MESSAGE_SET(record->copy, key_number, assignment->dynamic_user->key_number);
    /* A child that is bound to the node uses its files even after a loss of power, and a restore
     * has not synced them. */
    bool was_saved = job->record != NULL && (!job->record->is_local || plan == COPY_REPLACE);
    if (start->is_local ? was_saved : plan == COPY_REPLACE && start->files->unsaved)
        copy_job_flush_directory(job, false);
    return copy_job_replace_record(job, record, error);
}

static bool move_into_place(struct copy_job *job, const struct copy_start *start,
                            const char *temporary, GError **error)
{
    g_autofree char *path = copy_job_directory(job);
    Brood__CopyRecord *record = copy_record_start(start, job->name, COPY_REPLACE);
    record->state = COPY_STATE(RESTORING);
    if (!copy_job_replace_record(job, record, error)) return false;
    if (rename(temporary, path) != 0) return fail_errno(error, "create", path);
    return record_use(job, start, COPY_REPLACE, error);
}

/* The old copy stays until the version has arrived, because it is the last resort if that is lost.
 * Only a disk that is too small for both makes it give way first. */
static bool restore(struct copy_job *job, const struct copy_start *start, GError **error)
{
    g_autofree char *temporary = make_temporary(job, error);
    if (temporary == NULL) return false;
    g_autoptr(GError) failure = NULL;
    struct file_index *index = fill(job, temporary, &failure);
    bool is_restored = index != NULL;
    if (is_restored) is_restored = dispose(job, &failure);
    if (is_restored) is_restored = move_into_place(job, start, temporary, &failure);
    if (is_restored) {
        job->memory = (struct copy_memory){.index = index};
        job->has_restored = true;
        copy_job_store_index(job);
        return true;
    }
    file_index_free(index);
    folder_remove(temporary, NULL);
    if (error_is(failure, ERROR_NO_SPACE)) dispose(job, NULL);
    g_propagate_prefixed_error(error, g_steal_pointer(&failure), "cannot restore its files: ");
    return false;
}

/* Replaces the version in the job's assignment. Sets the outcome if the copy is fenced. */
static bool ask_for_newest(struct copy_job *job, GError **error)
{
    const Brood__FilesCopy copy = assigned_copy(job);
    const struct save_request request = copy_job_request(job, &copy);
    message_autofree Brood__SaveResponse *response =
        save_client_ask(job->node->client, &request, error);
    if (response == NULL) {
        g_prefix_error(error, "cannot find the newest version of its files: ");
        return false;
    }
    if (response->result == BROOD__SAVE_RESPONSE__RESULT__FENCED) {
        job->outcome = OUTCOME_FENCED;
        return error_set(error, ERROR_AGAIN, "its files belong to another node now");
    }
    Brood__FilesAssignment *files = job->assignment->files;
    /* A save since the assignment has covered what was only on this node. */
    if (!copy_versions_equal(files->version, response->version))
        files->unsaved = files->adopts_directory = false;
    if (response->unsaved) MESSAGE_SET(files, unsaved, true);
    message_free(files->version);
    files->version = g_steal_pointer(&response->version);
    return true;
}

/* Disposes of the copy of a removed child of the same name, and brings back this key's own
 * directory if it was set aside. */
static bool claim_directory(struct copy_job *job, const char *path, GError **error)
{
    const Brood__Assignment *assignment = job->assignment;
    uint64_t files_id =
        assignment->files != NULL ? assignment->files->files_id : assignment->key_index;
    const Brood__FilesCopy *own = job->record != NULL ? job->record->copy : NULL;
    /* A new key has the files_id of a removed one, whose versions it has inherited. */
    bool is_of_other_key =
        own != NULL && own->has_key_index && own->key_index != assignment->key_index;
    if (own != NULL && files_id != 0 && (own->files_id != files_id || is_of_other_key)) {
        bool is_done = job->record->is_local ? drop_record(job, error) : dispose(job, error);
        if (!is_done) return false;
    }
    struct start_failure failure;
    if (data_directory_claim_for_key(path, assignment->key_index, &failure)) return true;
    return error_set(error, ERROR_FAILED, "%s", failure.reason);
}

/* COPY_VERIFY then means that the copy equals the newest version. */
static enum copy_plan plan_and_verify(struct copy_job *job, const struct copy_start *start)
{
    const Brood__FilesVersion *newest = start->files->version;
    enum copy_plan plan = copy_plan_start(start);
    if (plan != COPY_VERIFY || equals_version(job, newest)) return plan;
    bool is_intact =
        copy_is_ahead(job->record, newest) && equals_version(job, job->record->copy->version);
    return is_intact ? COPY_USE : COPY_REPLACE;
}

static bool carry_out(struct copy_job *job, const struct copy_start *start, GError **error)
{
    enum copy_plan plan = plan_and_verify(job, start);
    switch (plan) {
    case COPY_WAIT:
        return error_set(error, ERROR_NOT_FOUND,
                         "its files had unsaved changes on this node, but are missing there");
    case COPY_ADOPT:
        if (!drop_record(job, error)) return false;
        break;
    case COPY_REPLACE:
        if (files_version_content(start->files->version) != 0) return restore(job, start, error);
        if (!dispose(job, error)) return false;
        break;
    case COPY_USE:
    case COPY_VERIFY: break;
    }
    return record_use(job, start, plan, error);
}

static bool prepare(struct copy_job *job, GError **error)
{
    const Brood__Assignment *assignment = job->assignment;
    g_autofree char *path = copy_job_directory(job);
    if (!claim_directory(job, path, error)) return false;
    if (assignment->files == NULL) return drop_record(job, error);
    struct copy_start start = {.record = job->record,
                               .directory = examine(path),
                               .boot_id = job->node->boot_id,
                               .files = assignment->files,
                               .epoch = assignment->epoch,
                               .era_id = job->era_id,
                               .is_durable = job->is_durable,
                               .is_restart = job->is_restart,
                               .is_local = job->is_local};
    if (job->guards_owner && job->record == NULL && start.directory == COPY_DIRECTORY_FILLED &&
        data_directory_is_foreign(path, job->ownership.uid, assignment))
        return error_set(error, ERROR_INVALID,
                         "data directory '%s' contains files of another user: move it away", path);
    if (copy_must_ask(&start)) {
        if (!ask_for_newest(job, error)) return false;
        start.has_asked = true;
    }
    return carry_out(job, &start, error);
}

void copy_job_prepare(void *data)
{
    struct copy_job *job = data;
    job->outcome = prepare(job, &job->error) ? OUTCOME_DONE : OUTCOME_FAILED;
}

static bool settle(struct copy_job *job, GError **error)
{
    if (!ask_for_newest(job, error)) return false;
    g_autofree char *path = copy_job_directory(job);
    const struct copy_start start = {.record = job->record,
                                     .directory = examine(path),
                                     .boot_id = job->node->boot_id,
                                     .files = job->assignment->files,
                                     .has_asked = true};
    const Brood__FilesVersion *newest = start.files->version;
    enum copy_plan plan = plan_and_verify(job, &start);
    /* Such a copy owes no save. It stays, untrusted, until a restore has succeeded. */
    bool is_spare =
        plan == COPY_REPLACE && newest != NULL &&
        copy_has_only_unseen_changes(job->record, job->era_id, start.files->files_id, newest);
    if (!is_spare && (plan == COPY_REPLACE || plan == COPY_WAIT)) return dispose(job, error);
    Brood__CopyRecord *record = message_copy(&job->record->base);
    if (!is_spare) string_set(&record->boot_id, job->node->boot_id);
    if (is_spare || plan == COPY_VERIFY) copy_record_saved(record, newest, true);
    else if (!copy_versions_equal(record->copy->version, newest)) copy_record_doubt(record, newest);
    return copy_job_replace_record(job, record, error);
}

void copy_job_settle(void *data)
{
    struct copy_job *job = data;
    job->outcome = OUTCOME_FAILED;
    if (settle(job, &job->error)) job->outcome = OUTCOME_DONE;
}
