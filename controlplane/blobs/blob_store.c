#include "controlplane/blobs/blob_store.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/new_file.h"
#include "lib/base/lock_scope.h"
#include "lib/base/threads/job_pool.h"
#include "lib/client/download.h"
#include "lib/client/summed_file.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "raft_fsm/store/blobs.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ORPHAN_MS (2 * LIMIT_FETCH_MS) /* longer than any push can take */
#define SCRUB_MS (UINT64_C(24) * 3600 * 1000)
#define SCRUB_AGAIN_MS 60000 /* after a check that failed */
#define OBJECT_TRANSFERS                                                                           \
    (4 * LIMIT_BLOB_TRANSFERS) /* most are small, and someone waits for them                       \
                                */
#define ARCHIVE_TRANSFERS 16   /* each has a process that compresses */
/* The log counts as busy at this many commands per window. A rollout alone produces fewer. */
#define BUSY_COMMANDS 10
#define BUSY_WINDOW_MS 250

/* Modified only by the thread that has claimed the blob's checksum. */
struct file {
    uint64_t size;
    /* `asked_index` is the latest index at which a push relied on the file or the state
     * contained the blob (0: unknown). `requested_ms` is when it was last requested. */
    uint64_t asked_index, requested_ms;
    uint64_t scrub_ms;   /* when to check it next */
    atomic_bool damaged; /* at the last check; the file is kept until a good copy replaces it */
};

struct blob_store {
    struct blob_store_options options; /* without data_dir */
    char *folder;
    struct controlplane *plane;
    struct job_pool *pool; /* not libuv's pool, in which Raft writes; the transfers bound it */
    atomic_bool closed;

    GMutex mutex; /* protects the members below; never held across I/O */
    GCond unclaimed;
    GHashTable *files;  /* sum → struct file */
    GHashTable *claims; /* sums whose file a thread is working on */
    uint64_t stored_bytes, reserved_bytes;
    GQueue transfers[BLOB_TRANSFERS]; /* the caller of each, borrowed */
    uint64_t window_ms, window_index; /* at which the current window began */
    bool log_is_busy;
};

/* ------------------------------------------------------------------ the table of files */

/* Waits until no other thread works on this blob. Returns its file, or NULL. */
static struct file *claim(struct blob_store *store, const char *sum)
{
    LOCK_SCOPE(&store->mutex);
    while (!g_hash_table_add(store->claims, g_strdup(sum)))
        g_cond_wait(&store->unclaimed, &store->mutex);
    return g_hash_table_lookup(store->files, sum);
}

static void unclaim(struct blob_store *store, const char *sum)
{
    LOCK_SCOPE(&store->mutex);
    g_hash_table_remove(store->claims, sum);
    g_cond_broadcast(&store->unclaimed);
}

static struct file *record_file(struct blob_store *store, const char *sum, uint64_t size)
{
    g_mutex_lock(&store->mutex);
    struct file *file = g_hash_table_lookup(store->files, sum);
    if (file == NULL)
        g_hash_table_insert(store->files, g_strdup(sum), file = g_new0(struct file, 1));
    store->stored_bytes += size - file->size;
    g_mutex_unlock(&store->mutex);
    file->size = size;
    file->damaged = false;
    file->requested_ms = clock_boot_ms();
    return file;
}

static void delete_file(struct blob_store *store, const char *sum, const struct file *file)
{
    g_autofree char *path = blob_store_path(store, sum);
    unlink(path); /* if that fails, the next start finds it */
    LOCK_SCOPE(&store->mutex);
    store->stored_bytes -= file->size;
    g_hash_table_remove(store->files, sum);
}

bool blob_store_has(struct blob_store *store, const char *sum)
{
    LOCK_SCOPE(&store->mutex);
    const struct file *file = g_hash_table_lookup(store->files, sum);
    return file != NULL && !file->damaged;
}

bool blob_store_is_damaged(struct blob_store *store, const char *sum)
{
    LOCK_SCOPE(&store->mutex);
    const struct file *file = g_hash_table_lookup(store->files, sum);
    return file != NULL && file->damaged;
}

char *blob_store_path(const struct blob_store *store, const char *sum)
{
    g_assert(sha256_is_valid(sum));
    return g_build_filename(store->folder, sum, NULL);
}

static bool is_on_disk(const struct blob_store *store, const char *sum, uint64_t size)
{
    g_autofree char *path = blob_store_path(store, sum);
    struct stat status;
    return stat(path, &status) == 0 && (uint64_t)status.st_size == size;
}

/* ------------------------------------------------------------------ limits */

bool blob_store_begin_transfer(struct blob_store *store, enum blob_transfer kind,
                               const char *caller, struct fault *fault)
{
    GQueue *transfers = &store->transfers[kind];
    bool of_objects = kind >= OBJECT_RECEIVE, is_copy = kind == BLOB_COPY || kind == OBJECT_COPY;
    unsigned limit = of_objects ? OBJECT_TRANSFERS : LIMIT_BLOB_TRANSFERS, own = 0;
    if (kind == ARCHIVE_FILTER) limit = ARCHIVE_TRANSFERS;
    g_mutex_lock(&store->mutex);
    for (const GList *at = transfers->head; at != NULL; at = at->next)
        own += strcmp(at->data, caller) == 0;
    bool full = transfers->length >= limit;
    bool admitted = !full && (is_copy || own < limit / 4);
    if (admitted) g_queue_push_tail(transfers, (char *)caller);
    g_mutex_unlock(&store->mutex);
    if (admitted) return true;
    return fault_set(
        fault, FAULT_THROTTLED, "", "too many %s transfers: %u%s are already in progress",
        of_objects ? "object" : "blob", full ? limit : limit / 4, full ? "" : " from this client");
}

void blob_store_end_transfer(struct blob_store *store, enum blob_transfer kind, const char *caller)
{
    LOCK_SCOPE(&store->mutex);
    g_queue_remove(&store->transfers[kind], caller);
}

bool blob_store_has_transfers(struct blob_store *store, enum blob_transfer kind)
{
    LOCK_SCOPE(&store->mutex);
    return store->transfers[kind].length > 0;
}

bool blob_store_should_throttle(struct blob_store *store)
{
    uint64_t index = state_index(shared_state_read(store->plane->state));
    shared_state_done(store->plane->state);
    LOCK_SCOPE(&store->mutex);
    uint64_t elapsed_ms = clock_boot_ms() - store->window_ms;
    uint64_t windows = MAX(elapsed_ms / BUSY_WINDOW_MS, 1);
    bool many = index >= store->window_index + windows * BUSY_COMMANDS;
    if (many || elapsed_ms >= BUSY_WINDOW_MS) {
        store->window_ms += elapsed_ms;
        store->window_index = index;
        store->log_is_busy = many;
    }
    return store->log_is_busy;
}

bool blob_store_reserve(struct blob_store *store, const char *sum, uint64_t size,
                        struct fault *fault)
{
    struct server_status status;
    server_status_get(store->plane->status, &status);
    bool known = state_blob(shared_state_read(store->plane->state), sum) != NULL;
    shared_state_done(store->plane->state);
    known = known || blob_store_has(store, sum);
    g_mutex_lock(&store->mutex);
    uint64_t reserved = store->reserved_bytes + size;
    bool within_limit = known || store->stored_bytes + reserved <= store->options.bytes_max;
    bool fits = status.disk.reserve_bytes == 0 ||
                reserved + status.disk.reserve_bytes <= status.disk.free_bytes;
    if (within_limit && fits) store->reserved_bytes = reserved;
    g_mutex_unlock(&store->mutex);
    if (within_limit && fits) return true;
    return fault_set(fault, FAULT_LIMIT, "",
                     "server %" G_GUINT64_FORMAT " has no space for %" G_GUINT64_FORMAT
                     " more bytes %s; 'brood artifact ls' shows which blobs can be deleted",
                     store->options.server_id, size,
                     within_limit ? "on its disk" : "under its --blob-store-size limit");
}

void blob_store_unreserve(struct blob_store *store, uint64_t size)
{
    LOCK_SCOPE(&store->mutex);
    store->reserved_bytes -= size;
}

/* ------------------------------------------------------------------ new files */

char *blob_store_temp_path(const struct blob_store *store)
{
    g_autofree char *name = g_uuid_string_random();
    mkdir(store->folder, 0700); /* a failure is reported when the file is opened */
    return g_strconcat(store->folder, "/", name, ".part", NULL);
}

static struct file *commit_claimed(struct blob_store *store, const char *temp_path, const char *sum,
                                   uint64_t size, GError **error)
{
    g_autofree char *path = blob_store_path(store, sum);
    g_autofree char *data_dir = g_path_get_dirname(store->folder);
    if (rename(temp_path, path) != 0) {
        fail_errno(error, "create", path);
        return NULL;
    }
    if (!new_file_sync_folder(store->folder, error)) return NULL;
    if (!new_file_sync_folder(data_dir, error)) return NULL;
    struct file *file = record_file(store, sum, size);
    file->scrub_ms = clock_boot_ms() + SCRUB_MS;
    return file;
}

bool blob_store_commit(struct blob_store *store, const char *temp_path, const char *sum,
                       uint64_t size, GError **error)
{
    claim(store, sum);
    struct file *file = commit_claimed(store, temp_path, sum, size, error);
    uint64_t index = state_index(shared_state_read(store->plane->state));
    shared_state_done(store->plane->state);
    if (file != NULL) file->asked_index = MAX(file->asked_index, index);
    unclaim(store, sum);
    return file != NULL;
}

static char **source_urls(const struct blob_store *store, const struct blob_copy *copy)
{
    GPtrArray *urls = g_ptr_array_new();
    const struct state *state = shared_state_read(store->plane->state);
    EACH_SERVER (server, state) {
        if (server->id == store->options.server_id || server->awaited) continue;
        g_ptr_array_insert(urls, server->id == copy->from ? 0 : -1,
                           g_strdup_printf("%s://%s/v1/blobs/%s/content",
                                           tls_scheme(store->options.tls), server->http,
                                           copy->sum));
    }
    shared_state_done(store->plane->state);
    g_ptr_array_add(urls, NULL);
    return (char **)g_ptr_array_free(urls, FALSE);
}

static struct file *copy_claimed(struct blob_store *store, const struct blob_copy *copy,
                                 struct fault *fault)
{
    if (!blob_store_reserve(store, copy->sum, copy->size, fault)) return NULL;
    g_autoptr(GError) error = NULL;
    g_autofree char *temp_path = blob_store_temp_path(store);
    g_auto(GStrv) urls = source_urls(store, copy);
    struct download download = {.urls = urls,
                                .cluster =
                                    &(struct download_credentials){.tls = store->options.tls},
                                .sum = copy->sum,
                                .path = temp_path,
                                .size_max = copy->size,
                                .limit_ms = LIMIT_FETCH_MS,
                                .cancelled = &store->closed};
    struct file *file = NULL;
    struct stat status;
    if (download_run(&download, &error)) {
        if (stat(temp_path, &status) != 0) fail_errno(&error, "read", temp_path);
        else file = commit_claimed(store, temp_path, copy->sum, (uint64_t)status.st_size, &error);
    }
    if (file == NULL) {
        unlink(temp_path);
        fault_set(fault, error_is(error, ERROR_INVALID) ? FAULT_NOT_FOUND : FAULT_UNAVAILABLE, "",
                  "server %" G_GUINT64_FORMAT " cannot copy blob %.12s from another server: %s",
                  store->options.server_id, copy->sum, error->message);
    }
    blob_store_unreserve(store, copy->size);
    return file;
}

bool blob_store_fetch(struct blob_store *store, const struct blob_copy *copy, struct fault *fault)
{
    claim(store, copy->sum);
    struct file *file;
    if (!blob_store_is_damaged(store, copy->sum) && is_on_disk(store, copy->sum, copy->size))
        file = record_file(store, copy->sum, copy->size);
    else file = copy_claimed(store, copy, fault);
    if (file != NULL) file->asked_index = MAX(file->asked_index, copy->asked_index);
    bool good = file != NULL && file->size == copy->size;
    if (file != NULL && !good)
        fault_set(fault, FAULT_INVALID, "", "the size does not match the stored blob");
    unclaim(store, copy->sum);
    return good;
}

/* ------------------------------------------------------------------ sweeping */

/* Verifies the checksum. Never deletes the file, because a disk error may be transient and this may
 * be the only copy. */
static void scrub(struct blob_store *store, const char *sum, struct file *file)
{
    g_autofree char *path = blob_store_path(store, sum);
    g_autoptr(GError) error = NULL;
    struct summed_file *found = summed_file_open(path, O_RDONLY, &error);
    bool good = found != NULL && strcmp(summed_file_sum(found), sum) == 0;
    bool untried = found == NULL && error_is(error, ERROR_NO_DESCRIPTORS);
    file->scrub_ms = clock_boot_ms() + (good ? SCRUB_MS : SCRUB_AGAIN_MS);
    if (good) {
        record_file(store, sum, summed_file_size(found));
    } else if (!untried && !file->damaged) {
        file->damaged = true;
        g_warning("blob %s is damaged and will be copied again: %s", sum,
                  found != NULL ? "checksum mismatch" : error->message);
    }
    summed_file_close(found);
}

static bool is_missing(const struct blob_store *store, const char *sum)
{
    g_autofree char *path = blob_store_path(store, sum);
    return access(path, F_OK) != 0 && errno == ENOENT;
}

/* After a removal the state refuses every push of a new blob that began before it (check_put_blob),
 * so none relies on the file any more. */
static bool should_delete(struct blob_store *store, const char *sum, struct file *file,
                          bool *may_scrub)
{
    const struct state *state = shared_state_read(store->plane->state);
    bool known = state_blob(state, sum) != NULL;
    if (known) file->asked_index = MAX(file->asked_index, state_index(state));
    uint64_t removed_index = state_blob_removed_index(state);
    shared_state_done(store->plane->state);
    uint64_t now_ms = clock_boot_ms();
    if (!known)
        return (file->asked_index != 0 && removed_index > file->asked_index) ||
               now_ms > file->requested_ms + ORPHAN_MS;
    if (!is_on_disk(store, sum, file->size)) {
        if (is_missing(store, sum)) return true;
        if (!file->damaged) file->scrub_ms = now_ms;
    }
    if (*may_scrub && now_ms >= file->scrub_ms) {
        *may_scrub = false;
        scrub(store, sum, file);
    }
    return false;
}

void blob_store_sweep(struct blob_store *store)
{
    g_autoptr(GPtrArray) sums = g_ptr_array_new_with_free_func(g_free);
    bool may_scrub = true;
    g_mutex_lock(&store->mutex);
    EACH_HASH_KEY (const char, sum, store->files)
        g_ptr_array_add(sums, g_strdup(sum));
    g_mutex_unlock(&store->mutex);
    EACH_POINTER (const char, sum, sums) {
        struct file *file = claim(store, sum);
        if (should_delete(store, sum, file, &may_scrub)) delete_file(store, sum, file);
        unclaim(store, sum);
    }
}

/* ------------------------------------------------------------------ opening and closing */

void blob_store_run(struct blob_store *store, void (*task)(void *data), void *data)
{
    g_mutex_lock(&store->mutex);
    bool closed = store->closed;
    if (!closed) job_pool_submit(store->pool, task, NULL, data);
    g_mutex_unlock(&store->mutex);
    if (closed) task(data);
}

struct blob_store *blob_store_open(const struct blob_store_options *options,
                                   struct controlplane *plane)
{
    struct blob_store *store = g_new0(struct blob_store, 1);
    store->options = *options;
    store->folder = g_build_filename(g_steal_pointer(&store->options.data_dir), "blobs", NULL);
    store->plane = plane;
    store->pool = job_pool_open(NULL, JOB_POOL_UNLIMITED);
    store->files = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    store->claims = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_mutex_init(&store->mutex);
    g_cond_init(&store->unclaimed);
    g_autoptr(GDir) listing = g_dir_open(store->folder, 0, NULL);
    if (listing == NULL) return store;
    EACH_FILE_NAME (name, listing) {
        g_autofree char *path = g_build_filename(store->folder, name, NULL);
        struct stat status;
        if (g_str_has_suffix(name, ".part")) unlink(path);
        else if (sha256_is_valid(name) && stat(path, &status) == 0)
            record_file(store, name, (uint64_t)status.st_size);
    }
    return store;
}

void blob_store_close(struct blob_store *store)
{
    g_mutex_lock(&store->mutex);
    store->closed = true;
    g_mutex_unlock(&store->mutex);
    job_pool_wait(store->pool, JOB_POOL_FOREVER);
}

void blob_store_free(struct blob_store *store)
{
    job_pool_close(store->pool);
    g_hash_table_unref(store->files);
    g_hash_table_unref(store->claims);
    g_cond_clear(&store->unclaimed);
    g_mutex_clear(&store->mutex);
    g_free(store->folder);
    g_free(store);
}
