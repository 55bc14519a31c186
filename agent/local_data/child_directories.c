#include "agent/local_data/child_directories.h"
#include "agent/local_data/data_directory.h"
#include "agent/local_data/tree.h"
#include "agent/logs/log_file.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/tenancy.h"
#include "lib/base/message.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/schema/agent.pb-c.h"
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define SWEEP_MS 600000
#define SWEEP_SOON_MS 10000
#define SWEEP_PAUSE_MS 5 /* added for each directory, which bounds the sweeps' share of the CPU */
#define SWEEP_BATCH 5000 /* names that surely fit into one request */
#define MEASURE_MS 2000  /* after this time, a listing leaves out the sizes */
#define STEP_MS 60000    /* a smaller change of the clock is followed at once */
#define THREADS 4

struct child_directories {
    struct child_directories_options options;
    struct job_pool *readers, *removers; /* separate, so that no start waits for a listing */
    GHashTable *busy;                    /* names, borrowed from their jobs */
    struct deadline sweep;
    uint64_t pause_ms;
    int64_t boot_date_ms, agreed_ms; /* the accepted date of the boot; when the clock last agreed */
    bool is_scanning;
};

/* It may outlive the agent, so its thread uses only copies. */
struct job {
    struct child_directories *directories;
    child_directories_done *done; /* NULL: it is part of a sweep */
    void *data;
    char *top, *name;   /* without a name it is a listing */
    int64_t expired_ms; /* the date up to which output has expired */
    Brood__NodeData *list;
    uint64_t scanned;
    struct fault fault;
};

static bool has_expired(const struct job *job, const char *directory)
{
    struct stat status;
    g_autofree char *newest = log_file_path(directory, 0);
    return (stat(newest, &status) == 0 || stat(directory, &status) == 0) &&
           status.st_mtime < job->expired_ms / 1000;
}

/* Measures `path` unless `until_ms` has passed. The list owns the result. */
static Brood__DataItem *add_item(struct job *job, const char *name, const char *kind,
                                 const char *path, uint64_t until_ms)
{
    Brood__DataItem *item = message_new(&brood__data_item__descriptor);
    item->name = g_strdup(name);
    item->kind = g_strdup(kind);
    if (clock_boot_ms() < until_ms) item->size_bytes = tree_bytes(path, until_ms);
    item->has_size_bytes = clock_boot_ms() < until_ms;
    MESSAGE_APPEND(job->list, items, item);
    return item;
}

/* The name of the temporary key that has left the entry of data/ or of the inventory, for g_free;
 * or NULL if it is another child's. */
static char *temporary_owner(const char *entry)
{
    uint64_t key_index;
    g_autofree char *stem = g_strndup(entry, strcspn(entry, "+"));
    g_autofree char *name = files_name_of_entry(stem);
    if (name == NULL || !key_name_is_temporary(name)) return NULL;
    return key_files_parse(name, &key_index) ?: g_steal_pointer(&name);
}

/* Lists the inventory. A sweep instead drops the entries whose directories have been deleted. */
static void scan_key_directories(struct job *job, uint64_t until_ms)
{
    g_autofree char *inventory = g_build_filename(job->top, KEY_DIRECTORIES, NULL);
    g_autoptr(GDir) entries = g_dir_open(inventory, 0, NULL);
    EACH_FILE_NAME (entry, entries) {
        job->scanned++;
        uint64_t key_index;
        g_autofree char *stem = g_strndup(entry, strcspn(entry, "+"));
        g_autofree char *name = files_name_of_entry(stem);
        g_autofree char *owner = name != NULL ? key_files_parse(name, &key_index) : NULL;
        g_autofree char *link = g_build_filename(inventory, entry, NULL);
        g_autofree char *declared = g_file_read_link(link, NULL);
        if (owner == NULL || declared == NULL) continue;
        g_autofree char *path = tenancy_find(declared, key_index);
        if (path != NULL && job->done != NULL) {
            Brood__DataItem *item = add_item(job, name, "directory", path, until_ms);
            MESSAGE_APPEND(item, state_directories, g_strdup(path));
        } else if (path != NULL && key_name_is_temporary(owner)) {
            add_item(job, owner, "directory", path, until_ms);
        } else if (path == NULL && job->done == NULL) {
            /* A worker's data directory exists throughout its start, which must keep its stamp. */
            g_autofree char *data = data_directory_path(job->top, owner);
            if (access(data, F_OK) == 0) continue;
            tenancy_forget(declared);
            unlink(link);
        }
    }
}

/* A sweep lists only what it could remove, and completes interrupted deletions. */
static void scan(void *data)
{
    struct job *job = data;
    uint64_t until_ms = job->done != NULL ? clock_boot_ms() + MEASURE_MS : 0;
    for (int is_logs = 0; is_logs <= 1; is_logs++) {
        g_autofree char *parent = g_build_filename(job->top, is_logs ? "logs" : "data", NULL);
        g_autoptr(GError) error = NULL;
        g_autoptr(GDir) names = g_dir_open(parent, 0, &error);
        if (names == NULL && error->code != G_FILE_ERROR_NOENT)
            fault_set(&job->fault, FAULT_INTERNAL, "", "%s", error->message);
        EACH_FILE_NAME (name, names) {
            g_autofree char *path = g_build_filename(parent, name, NULL);
            if (job->done == NULL && g_str_has_prefix(name, DELETED_DATA_PREFIX))
                folder_remove(path, NULL);
            bool is_listed = job->done != NULL || (is_logs ? has_expired(job, path)
                                                           : !directory_has_files(AT_FDCWD, path));
            g_autofree char *owner = is_listed ? files_name_of_entry(name) : NULL;
            char *temporary = job->done == NULL && !is_logs ? temporary_owner(name) : NULL;
            if (temporary != NULL) {
                g_free(owner);
                owner = temporary;
            }
            if (owner != NULL) add_item(job, owner, is_logs ? "logs" : "data", path, until_ms);
            job->scanned++;
        }
    }
    scan_key_directories(job, until_ms);
}

/* Where the declared directory of an entry in the inventory is now, for g_free; or NULL. */
static char *find_declared(const char *link, const char *entry)
{
    uint64_t key_index;
    g_autofree char *stem = g_strndup(entry, strcspn(entry, "+"));
    g_autofree char *name = files_name_of_entry(stem);
    g_autofree char *owner = key_files_parse(name, &key_index);
    g_autofree char *declared = g_file_read_link(link, NULL);
    return owner != NULL && declared != NULL ? tenancy_find(declared, key_index) : NULL;
}

/* Erases what all temporary keys of the job's name have left. None of them will start again. */
static bool erase_temporary_keys(const struct job *job, GError **error)
{
    for (int is_declared = 0; is_declared <= 1; is_declared++) {
        g_autofree char *parent =
            g_build_filename(job->top, is_declared ? KEY_DIRECTORIES : "data", NULL);
        g_autoptr(GDir) entries = g_dir_open(parent, 0, NULL);
        EACH_FILE_NAME (entry, entries) {
            g_autofree char *owner = temporary_owner(entry);
            if (g_strcmp0(owner, job->name) != 0) continue;
            g_autofree char *own = g_build_filename(parent, entry, NULL);
            g_autofree char *path = is_declared ? find_declared(own, entry) : g_strdup(own);
            if (path != NULL && !folder_remove(path, error)) return false;
        }
    }
    return true;
}

/* A sweep uses only rmdir on the data directory, so it cannot delete data, except for that of a
 * temporary key. A deletion renames it first, so that no child ever starts with half of its files.
 */
static void remove_directories(void *argument)
{
    struct job *job = argument;
    g_autofree char *entry = files_name_to_entry(job->name);
    g_autofree char *data = g_build_filename(job->top, "data", entry, NULL);
    g_autofree char *logs = g_build_filename(job->top, "logs", entry, NULL);
    g_autofree char *deleted = g_strconcat(job->top, "/data/" DELETED_DATA_PREFIX, entry, NULL);
    g_autofree char *mark = data_directory_owner_mark(data);
    g_autoptr(GError) error = NULL;
    if (job->done == NULL && key_name_is_temporary(job->name)) {
        if (erase_temporary_keys(job, &error)) unlink(mark);
        if (error == NULL && has_expired(job, logs)) folder_remove(logs, &error);
    } else if (job->done == NULL) {
        if (rmdir(data) == 0) unlink(mark);
        if (has_expired(job, logs)) folder_remove(logs, &error);
    } else if (folder_remove(deleted, &error)) {
        int cause = rename(data, deleted) == 0 ? 0 : errno;
        if (cause != 0 && cause != ENOENT) fail_errno(&error, "remove", data);
        else if (cause != 0 && access(logs, F_OK) != 0)
            fault_set(&job->fault, FAULT_NOT_FOUND, "",
                      "no data directory or output of '%s' was found", job->name);
        if (error == NULL) {
            unlink(mark);
            if (folder_remove(deleted, &error)) folder_remove(logs, &error);
        }
    }
    tenancy_forget(data);
    if (error != NULL) fault_set(&job->fault, FAULT_INTERNAL, "", "%s", error->message);
}

/* After a failure, the next sweep asks again. */
static void on_permitted(struct call_response *response, void *directories)
{
    const Brood__Sweep *permitted = response->message;
    if (permitted == NULL) return;
    EACH_REPEATED (const char, name, permitted, names)
        child_directories_begin(directories, name, NULL, NULL);
}

/* Only the servers know whether a child that is not running still exists. */
static void ask_servers(struct child_directories *directories, const Brood__NodeData *list)
{
    const struct child_directories_options *options = &directories->options;
    struct call_request request = {"POST", .path = "/sweep", .data = directories,
                                   .done = on_permitted};
    request.response_type = &brood__sweep__descriptor;
    request.timeout_ms = SWEEP_MS;
    for (size_t i = 0; i < list->n_items;) {
        message_autofree Brood__Sweep *sweep = message_new(&brood__sweep__descriptor);
        MESSAGE_SET(sweep, sent_at, clock_wall_ms());
        for (; i < list->n_items && sweep->n_names < SWEEP_BATCH; i++)
            if (!options->may_be_on_node(list->items[i]->name, options->data))
                MESSAGE_APPEND(sweep, names, g_strdup(list->items[i]->name));
        request.message = &sweep->base;
        if (sweep->n_names > 0) session_send(options->session, request);
    }
}

static void on_finished(void *data, bool abandoned)
{
    struct job *job = data;
    if (!abandoned) {
        if (job->done != NULL) job->done(job->list, &job->fault, job->data);
        else if (job->fault.code != FAULT_NONE) g_warning("%s", job->fault.detail);
        if (job->name != NULL) {
            g_hash_table_remove(job->directories->busy, job->name);
            const struct child_directories_options *options = &job->directories->options;
            bool deletes = job->done != NULL || key_name_is_temporary(job->name);
            options->removed(job->name, deletes && job->fault.code == FAULT_NONE, options->data);
        } else if (job->done == NULL) {
            job->directories->is_scanning = false;
            job->directories->pause_ms = job->scanned * SWEEP_PAUSE_MS;
            ask_servers(job->directories, job->list);
        }
    }
    message_free(job->list);
    g_free(job->top);
    g_free(job->name);
    g_free(job);
}

/* The date up to which output has expired. A clock that jumps ahead is accepted only after one
 * retention period, when all output from before the jump has expired anyway. */
static int64_t advance_expiry(struct child_directories *directories)
{
    int64_t retention_ms = directories->options.log_retention_ms;
    int64_t now_ms = (int64_t)clock_boot_ms(), boot_date_ms = (int64_t)clock_wall_ms() - now_ms;
    if (directories->agreed_ms == 0 || boot_date_ms < directories->boot_date_ms + STEP_MS ||
        now_ms - directories->agreed_ms >= retention_ms) {
        directories->boot_date_ms = boot_date_ms;
        directories->agreed_ms = now_ms;
    }
    return directories->boot_date_ms + now_ms - retention_ms;
}

bool child_directories_begin(struct child_directories *directories, const char *name,
                             child_directories_done *done, void *data)
{
    const struct child_directories_options *options = &directories->options;
    if (name != NULL &&
        (!files_name_is_valid(name) || options->may_be_on_node(name, options->data) ||
         child_directories_are_busy(directories, name) || options->is_in_use(name, options->data)))
        return false;
    struct job *job = g_new(struct job, 1);
    *job =
        (struct job){directories, done, data, g_strdup(options->data_dir), .name = g_strdup(name)};
    job->expired_ms = advance_expiry(directories);
    job->list = message_new(&brood__node_data__descriptor);
    if (name != NULL) g_hash_table_add(directories->busy, job->name);
    if (name != NULL) job_pool_submit(directories->removers, remove_directories, on_finished, job);
    else job_pool_submit(directories->readers, scan, on_finished, job);
    return true;
}

bool child_directories_are_busy(const struct child_directories *directories, const char *name)
{
    return g_hash_table_contains(directories->busy, name);
}

static void on_sweep(void *data)
{
    struct child_directories *directories = data;
    int64_t interval_ms = CLAMP(directories->options.log_retention_ms, 1000, SWEEP_MS);
    deadline_set(&directories->sweep,
                 clock_boot_ms() + (uint64_t)interval_ms + directories->pause_ms);
    if (!directories->is_scanning)
        directories->is_scanning = child_directories_begin(directories, NULL, NULL, NULL);
}

void child_directories_sweep_soon(struct child_directories *directories)
{
    uint64_t due_ms = clock_boot_ms() + SWEEP_SOON_MS + directories->pause_ms;
    if (due_ms < directories->sweep.due_ms) deadline_set(&directories->sweep, due_ms);
}

struct child_directories *child_directories_open(struct child_directories_options options)
{
    struct child_directories *directories = g_new0(struct child_directories, 1);
    directories->options = options;
    advance_expiry(directories);
    directories->readers = job_pool_open(options.loop, THREADS);
    directories->removers = job_pool_open(options.loop, THREADS);
    directories->busy = g_hash_table_new(g_str_hash, g_str_equal);
    deadline_open(&directories->sweep, options.loop, on_sweep, directories);
    deadline_set(&directories->sweep,
                 clock_boot_ms() + (uint64_t)CLAMP(options.log_retention_ms, 0, SWEEP_SOON_MS));
    return directories;
}

void child_directories_close(struct child_directories *directories)
{
    if (directories == NULL) return;
    job_pool_close(directories->readers);
    job_pool_close(directories->removers);
    g_hash_table_unref(directories->busy);
    deadline_close_and_free(&directories->sweep);
}
