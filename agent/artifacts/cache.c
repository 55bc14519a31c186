#include "agent/artifacts/cache.h"
#include "agent/local_data/tree.h"
#include "lib/base/error.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/hex.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/spec/artifact.h"
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The cache has its own thread pools, because libuv's pool is small and starts depend on it. There
 * are three, so that slow URLs delay neither blob downloads nor disk work. */
enum pool { POOL_DISK, POOL_BLOBS, POOL_URLS, POOLS };
#define THREADS 8 /* maximum per pool */

enum job_kind { JOB_STAT, JOB_FETCH, JOB_REMOVE, JOB_MEASURE };

struct job {
    struct artifact_cache *cache;
    enum job_kind kind;
    char *folder;                     /* "" for JOB_MEASURE */
    struct artifact_request *request; /* of JOB_FETCH */
    atomic_bool cancelled;
    bool present; /* the directory exists after the job */
    bool evicted; /* it has run out of space once, and has had room made */
    GError *error;
    GQueue waits; /* struct artifact_wait; loop thread only */
};

struct artifact_wait {
    struct job *job;
    struct artifact_request *request; /* NULL: the job owns it */
    artifact_fetched *done;
    void *data;
};

/* A directory on disk, or the remains of an interrupted installation or removal. */
struct entry {
    char *folder;
    uint64_t bytes;
    int64_t made_ns;
};

struct artifact_cache {
    struct artifact_cache_options options;
    char *path;
    struct job_pool *pools[POOLS];
    atomic_bool closing;
    GHashTable *jobs;    /* directory → the single job working on it */
    GHashTable *present; /* directories that their last job found or created */
    GHashTable *entries; /* file name → struct entry; owned by a running JOB_MEASURE */
    bool trim_again;     /* the disk changed during JOB_MEASURE */
    bool disk_full;      /* the next trim removes every unused directory */
    GQueue starved;      /* fetches in `jobs` that wait for the end of that trim */
};

/* ---------------------------------------------------------------- in the threads */

static void entry_free(void *data)
{
    g_free(((struct entry *)data)->folder);
    g_free(data);
}

static GHashTable *entries_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, entry_free);
}

/* A complete directory never changes, so it is measured only once. */
static void measure(struct artifact_cache *cache)
{
    g_autoptr(GHashTable) before = cache->entries;
    g_autoptr(GDir) listing = g_dir_open(cache->path, 0, NULL);
    cache->entries = entries_new();
    EACH_FILE_NAME (name, listing) {
        g_autofree char *path = g_build_filename(cache->path, name, NULL);
        const struct entry *known = g_hash_table_lookup(before, name);
        size_t size = strspn(name, HEX_DIGITS);
        struct stat status;
        if (size == 0 || lstat(path, &status) != 0) continue;
        struct entry *entry = g_new(struct entry, 1);
        entry->folder = g_strndup(name, size);
        entry->bytes =
            known != NULL && name[size] == '\0' ? known->bytes : tree_bytes(path, UINT64_MAX);
        entry->made_ns = (int64_t)status.st_ctim.tv_sec * 1000000000 + status.st_ctim.tv_nsec;
        g_hash_table_insert(cache->entries, g_strdup(name), entry);
    }
}

/* The message may quote an archive. */
static void make_printable(GError *error)
{
    g_autofree char *raw = error->message;
    error->message = g_utf8_make_valid(raw, -1);
    for (char *c = error->message; *c != '\0'; c++)
        if (g_ascii_iscntrl(*c)) *c = '?';
}

static void run(void *data)
{
    struct job *job = data;
    struct artifact_cache *cache = job->cache;
    if (cache->closing) return;
    g_autofree char *path = g_build_filename(cache->path, job->folder, NULL);
    switch (job->kind) {
    case JOB_STAT: job->present = access(path, F_OK) == 0; break;
    case JOB_FETCH:
        job->present = artifacts_install(job->request, path, cache->options.unpacker,
                                         &job->cancelled, &job->error);
        break;
    case JOB_REMOVE: artifacts_uninstall(path, &job->error); break;
    case JOB_MEASURE: measure(cache); break;
    }
    if (job->error != NULL) make_printable(job->error);
}

/* ---------------------------------------------------------------- jobs and their waits */

static void wait_free(void *data)
{
    struct artifact_wait *wait = data;
    g_clear_pointer(&wait->request, artifact_request_free);
    g_free(wait);
}

static void job_free(void *data)
{
    struct job *job = data;
    g_queue_clear_full(&job->waits, wait_free);
    g_clear_pointer(&job->request, artifact_request_free);
    g_clear_error(&job->error);
    g_free(job->folder);
    g_free(job);
}

static enum pool pool_of(const struct job *job)
{
    if (job->kind != JOB_FETCH) return POOL_DISK;
    enum pool pool = POOL_DISK;
    EACH_POINTER (const Brood__Artifact, artifact, job->request->artifacts) {
        if (artifact->url != NULL) return POOL_URLS;
        if (artifact->blob != NULL) pool = POOL_BLOBS;
    }
    return pool;
}

static void job_finish(void *data, bool abandoned);

static struct job *job_begin(struct artifact_cache *cache, enum job_kind kind, const char *folder,
                             struct artifact_request *request)
{
    struct job *job = g_new0(struct job, 1);
    job->cache = cache;
    job->kind = kind;
    job->folder = g_strdup(folder);
    job->request = request;
    g_hash_table_insert(cache->jobs, job->folder, job);
    if (kind == JOB_REMOVE) g_hash_table_remove(cache->present, folder);
    job_pool_submit(cache->pools[pool_of(job)], run, job_finish, job);
    return job;
}

/* Whether the job's result also applies to the wait, which may want the same files from another
 * URL. */
static bool job_serves(const struct job *job, const struct artifact_wait *wait)
{
    if (job->kind != JOB_FETCH || job->cancelled) return false;
    for (guint i = 0; wait->request != NULL && i < wait->request->artifacts->len; i++)
        if (!message_equal(job->request->artifacts->pdata[i], wait->request->artifacts->pdata[i]))
            return false;
    return true;
}

static void enqueue(struct artifact_cache *cache, const char *folder, struct artifact_wait *wait)
{
    wait->job = g_hash_table_lookup(cache->jobs, folder);
    if (wait->job == NULL)
        wait->job = job_begin(cache, JOB_FETCH, folder, g_steal_pointer(&wait->request));
    g_queue_push_tail(&wait->job->waits, wait);
}

static void begin_stat(struct artifact_cache *cache, const char *folder)
{
    if (!g_hash_table_contains(cache->jobs, folder)) job_begin(cache, JOB_STAT, folder, NULL);
}

struct artifact_wait *artifact_cache_fetch(struct artifact_cache *cache,
                                           struct artifact_request *request, artifact_fetched *done,
                                           void *data)
{
    g_autofree char *folder =
        artifacts_folder((Brood__Artifact **)request->artifacts->pdata, request->artifacts->len);
    struct artifact_wait *wait = g_new(struct artifact_wait, 1);
    *wait = (struct artifact_wait){.request = request, .done = done, .data = data};
    begin_stat(cache, folder); /* a cached directory must not wait behind downloads */
    enqueue(cache, folder, wait);
    return wait;
}

void artifact_wait_cancel(struct artifact_wait *wait)
{
    struct job *job = wait->job;
    g_queue_remove(&job->waits, wait);
    wait_free(wait);
    EACH_LINKED (const struct artifact_wait, other, job->waits.head)
        if (job_serves(job, other)) return;
    job->cancelled = true;
}

bool artifact_cache_has(struct artifact_cache *cache, const char *folder)
{
    begin_stat(cache, folder);
    return g_hash_table_contains(cache->present, folder);
}

/* ---------------------------------------------------------------- the size limit */

void artifact_cache_trim(struct artifact_cache *cache)
{
    cache->trim_again = g_hash_table_contains(cache->jobs, "");
    if (!cache->trim_again) job_begin(cache, JOB_MEASURE, "", NULL);
}

void artifact_cache_evict(struct artifact_cache *cache)
{
    cache->disk_full = true;
    artifact_cache_trim(cache);
}

static void resume_starved(struct artifact_cache *cache)
{
    EACH_HASH_VALUE (const struct job, other, cache->jobs)
        if (other->kind == JOB_MEASURE || other->kind == JOB_REMOVE) return;
    for (struct job *job; (job = g_queue_pop_head(&cache->starved)) != NULL;)
        job_pool_submit(cache->pools[pool_of(job)], run, job_finish, job);
}

static int compare_ages(const void *a, const void *b)
{
    const struct entry *one = a, *other = b;
    return (one->made_ns > other->made_ns) - (one->made_ns < other->made_ns);
}

/* Runs in the loop thread, so that no start can begin to need a directory while it is being
 * selected for removal. */
static void remove_oldest(struct artifact_cache *cache)
{
    g_autoptr(GList) entries = g_list_sort(g_hash_table_get_values(cache->entries), compare_ages);
    bool disk_full = cache->disk_full;
    uint64_t bytes = 0, bytes_max = disk_full ? 0 : cache->options.bytes_max;
    cache->disk_full = false;
    EACH_LINKED (const struct entry, entry, entries)
        bytes += entry->bytes;
    if (bytes <= bytes_max) return;
    g_autoptr(GHashTable) needed = g_hash_table_new(g_str_hash, g_str_equal);
    cache->options.list_needed(needed, disk_full, cache->options.data);
    EACH_LINKED (const struct entry, entry, entries) {
        if (bytes <= bytes_max) break;
        if (g_hash_table_contains(needed, entry->folder)) continue;
        bytes -= entry->bytes;
        if (!g_hash_table_contains(cache->jobs, entry->folder))
            job_begin(cache, JOB_REMOVE, entry->folder, NULL);
    }
}

/* ---------------------------------------------------------------- completion, opening and closing
 */

static void job_finish(void *data, bool abandoned)
{
    if (abandoned) return; /* it is freed with the table of jobs */
    struct job *job = data;
    struct artifact_cache *cache = job->cache;
    if (job->kind == JOB_FETCH && error_is(job->error, ERROR_NO_SPACE) && !job->evicted) {
        job->evicted = true;
        g_clear_error(&job->error);
        g_queue_push_tail(&cache->starved, job);
        artifact_cache_evict(cache);
        return;
    }
    g_hash_table_steal(cache->jobs, job->folder);
    if (job->present) g_hash_table_add(cache->present, g_strdup(job->folder));
    else g_hash_table_remove(cache->present, job->folder);
    if (job->kind == JOB_MEASURE) remove_oldest(cache);
    else if (job->error == NULL && job->kind != JOB_STAT)
        g_message("artifacts %s directory=%s", job->kind == JOB_FETCH ? "fetched" : "removed",
                  job->folder);
    else if (job->error != NULL && !job->cancelled)
        g_warning("artifact operation failed directory=%s error=%s", job->folder,
                  job->error->message);
    for (struct artifact_wait *wait; (wait = g_queue_pop_head(&job->waits)) != NULL;) {
        if (job->present || job_serves(job, wait)) {
            wait->done(job->error, wait->data);
            wait_free(wait);
        } else {
            enqueue(cache, job->folder, wait);
        }
    }
    if (job->kind == JOB_FETCH || cache->trim_again) artifact_cache_trim(cache);
    if (cache->starved.length > 0) resume_starved(cache);
    job_free(job);
}

struct artifact_cache *artifact_cache_open(uv_loop_t *loop,
                                           const struct artifact_cache_options *options)
{
    struct artifact_cache *cache = g_new0(struct artifact_cache, 1);
    cache->options = *options;
    cache->path = g_build_filename(options->data_dir, ARTIFACTS_DIRECTORY, NULL);
    for (int i = 0; i < POOLS; i++)
        cache->pools[i] = job_pool_open(loop, THREADS);
    cache->jobs = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, job_free);
    cache->present = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    cache->entries = entries_new();
    return cache;
}

void artifact_cache_close(struct artifact_cache *cache)
{
    cache->closing = true;
    EACH_HASH_VALUE (struct job, job, cache->jobs)
        job->cancelled = true;
    for (int i = 0; i < POOLS; i++) {
        job_pool_wait(cache->pools[i], JOB_POOL_FOREVER);
        job_pool_close(cache->pools[i]);
    }
    g_queue_clear(&cache->starved);
    g_hash_table_unref(cache->jobs);
    g_hash_table_unref(cache->present);
    g_hash_table_unref(cache->entries);
    g_free(cache->path);
    g_free(cache);
}
