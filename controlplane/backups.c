#include "controlplane/backups.h"
#include "controlplane/controlplane.h"
#include "controlplane/decide/disk_reserve.h"
#include "lib/base/clock.h"
#include "lib/base/compare.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/threads/job_pool.h"
#include "raft_fsm/snapshot/snapshot_file.h"

#include <errno.h>
#include <glib/gstdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define PREFIX "brood-"
#define SUFFIX ".snapshot"
#define PIECE_BYTES ((size_t)1024 * 1024)
#define LEFT_BEHIND_S 3600
#define POLL_MS 500
#define RETRY_MS 60000 /* after a backup has failed */
#define SLOW_MS 60000  /* a disk that takes longer counts as an error */

/* A job may outlive its owner. */
struct job {
    struct backups *owner;
    gint cancelled; /* atomic */
    struct backup_options options;
    char *folder;
    bool stores;                /* false: only find the newest backup */
    struct snapshot_file *copy; /* the thread frees it: as many records as there are children */
    uint64_t at_ms;
    /* Results, valid once the job has finished: */
    uint64_t newest_ms;
    GError *error;
    GError *prune_error; /* the backup was written, but old ones could not be deleted */
};

struct backups {
    struct controlplane *plane;
    uint64_t server_id;
    struct backup_options options;
    uv_timer_t timer;
    struct job_pool *pool;
    struct job *job;               /* in progress, or NULL */
    uint64_t job_since_ms;         /* by the loop's clock */
    bool listed;                   /* newest_ms is known for this leadership */
    uint64_t newest_ms, failed_ms; /* since 1970; 0: never */
    struct backup_status published;
};

/* ------------------------------------------------------------------ the files */

static char *name_of(uint64_t at_ms)
{
    g_autoptr(GDateTime) at = g_date_time_new_from_unix_utc((gint64)(at_ms / 1000));
    return g_date_time_format(at, PREFIX "%Y%m%dT%H%M%SZ" SUFFIX);
}

/* Returns 0 if `name` is not the name of a backup. */
static uint64_t time_of(const char *name)
{
    if (!g_str_has_prefix(name, PREFIX) || !g_str_has_suffix(name, SUFFIX)) return 0;
    size_t size = strlen(name) - strlen(PREFIX) - strlen(SUFFIX);
    g_autofree char *text = g_strndup(name + strlen(PREFIX), size);
    g_autoptr(GDateTime) at = g_date_time_new_from_iso8601(text, NULL);
    return at == NULL ? 0 : (uint64_t)g_date_time_to_unix(at) * 1000;
}

/* The names of the backups, oldest first; NULL if the directory cannot be read. */
static GPtrArray *list(const char *folder, GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(folder, 0, error);
    if (directory == NULL) return NULL;
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    const char *name;
    while ((name = g_dir_read_name(directory)) != NULL)
        if (time_of(name) != 0) g_ptr_array_add(names, g_strdup(name));
    g_ptr_array_sort(names, compare_strings);
    return names;
}

bool backups_find_newest(const char *folder, uint64_t *at_ms, GError **error)
{
    g_autoptr(GPtrArray) names = list(folder, error);
    if (names == NULL) return false;
    *at_ms = names->len == 0 ? 0 : time_of(g_ptr_array_index(names, names->len - 1));
    return true;
}

/* The server's own log may be on the same disk. */
static bool check_room(const char *folder, int64_t disk_reserve, GError **error)
{
    struct statvfs disk;
    if (statvfs(folder, &disk) != 0) return fail_errno(error, "get the free space of", folder);
    uint64_t reserve = disk_reserve_bytes(disk_reserve, (uint64_t)disk.f_blocks * disk.f_frsize, 0);
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    if (free_bytes >= reserve) return true;
    return error_set(error, ERROR_NO_SPACE,
                     "not enough disk space in '%s': %.1f MiB free, %.1f MiB reserved", folder,
                     (double)free_bytes / 1048576.0, (double)reserve / 1048576.0);
}

/* Stores the backup for `at_ms`, leaving at least disk_reserve_bytes free. Fails as soon as
 * `*cancelled` is set (atomically). */
static bool add_file(const char *folder, uint64_t at_ms, struct snapshot_file *copy,
                     int64_t disk_reserve, const gint *cancelled, GError **error)
{
    g_autofree char *name = name_of(at_ms);
    g_autofree char *path = g_build_filename(folder, name, NULL);
    g_autoptr(GByteArray) piece = g_byte_array_new();
    struct new_file *file = new_file_open(path, error);
    bool good = file != NULL, more = true;
    while (good && more) {
        g_byte_array_set_size(piece, 0);
        more = snapshot_file_write(copy, piece, PIECE_BYTES);
        good = check_room(folder, disk_reserve, error) &&
               new_file_write(file, piece->data, piece->len, error);
        if (good && g_atomic_int_get(cancelled)) {
            error_set(error, ERROR_FAILED, "the server is stopping");
            good = false;
        }
    }
    if (good) return new_file_keep(file, error);
    new_file_drop(file);
    return false;
}

static void remove_left_behind(const char *folder)
{
    g_autoptr(GDir) directory = g_dir_open(folder, 0, NULL);
    gint64 now_s = g_get_real_time() / G_USEC_PER_SEC;
    const char *name;
    while (directory != NULL && (name = g_dir_read_name(directory)) != NULL) {
        GStatBuf status;
        bool part = g_str_has_prefix(name, PREFIX) && strstr(name, SUFFIX NEW_FILE_MARK) != NULL;
        g_autofree char *path = g_build_filename(folder, name, NULL);
        if (!part || g_stat(path, &status) != 0) continue;
        if (ABS(now_s - status.st_mtime) >= LEFT_BEHIND_S) unlink(path);
    }
}

bool backups_prune(const char *folder, uint64_t at_ms, unsigned keep, GError **error)
{
    g_autofree char *newest = name_of(at_ms);
    g_autoptr(GPtrArray) names = list(folder, error);
    if (names == NULL) return false;
    while (names->len > keep) {
        guint last = names->len - 1;
        guint next = strcmp(g_ptr_array_index(names, last), newest) > 0 ? last : 0;
        g_autofree char *path = g_build_filename(folder, g_ptr_array_index(names, next), NULL);
        if (unlink(path) != 0 && errno != ENOENT) return fail_errno(error, "remove", path);
        g_ptr_array_remove_index(names, next);
    }
    remove_left_behind(folder);
    return true;
}

/* ------------------------------------------------------------------ the job */

static void job_run(void *data)
{
    struct job *job = data;
    bool good = backups_find_newest(job->folder, &job->newest_ms, &job->error);
    if (good && job->stores) {
        good = add_file(job->folder, job->at_ms, job->copy, job->options.disk_reserve,
                        &job->cancelled, &job->error);
        if (good) job->newest_ms = job->at_ms;
        /* Prune only after the new backup is complete. */
        if (good) backups_prune(job->folder, job->at_ms, job->options.keep, &job->prune_error);
    }
    g_clear_pointer(&job->copy, snapshot_file_free);
}

static void on_job_done(void *data, bool abandoned);

static void job_start(struct backups *backups, struct snapshot_file *copy)
{
    struct job *job = g_new0(struct job, 1);
    job->owner = backups;
    job->options = backups->options;
    job->folder = g_strdup(backups->options.folder);
    job->copy = copy;
    job->stores = copy != NULL;
    job->at_ms = clock_wall_ms();
    backups->job = job;
    backups->job_since_ms = uv_now(backups->timer.loop);
    job_pool_submit(backups->pool, job_run, on_job_done, job);
}

/* ------------------------------------------------------------------ the loop */

static void publish(struct backups *backups, const char *error)
{
    struct backup_status *published = &backups->published;
    if (error[0] != '\0' && g_strcmp0(published->error, error) != 0)
        g_warning("cannot write a backup, will retry: %s", error);
    else if (error[0] == '\0' && published->error[0] != '\0')
        g_message("backups are being written to '%s' again", backups->options.folder);
    g_strlcpy(published->error, error, sizeof published->error);
    published->newest_ms = backups->listed ? backups->newest_ms : 0;
    server_status_set_backups(backups->plane->status, published);
}

/* Pruning is not retried on its own, because the next scheduled backup prunes again. */
static void record_prune_result(struct backups *backups, const GError *error)
{
    struct backup_status *published = &backups->published;
    if (error != NULL && published->prune_error[0] == '\0')
        g_warning("cannot delete old backups: %s", error->message);
    g_strlcpy(published->prune_error, error != NULL ? error->message : "",
              sizeof published->prune_error);
}

static void job_finish(struct backups *backups)
{
    struct job *job = backups->job;
    backups->job = NULL;
    if (job->error == NULL) {
        backups->listed = true;
        backups->failed_ms = 0;
        if (job->stores) record_prune_result(backups, job->prune_error);
    } else {
        backups->failed_ms = clock_wall_ms();
    }
    backups->newest_ms = job->newest_ms;
    /* A successful listing does not clear a failure; only a stored backup does. */
    if (job->error != NULL || job->stores || backups->published.error[0] == '\0')
        publish(backups, job->error != NULL ? job->error->message : "");
}

/* Also true if the clock has been set back to before `since_ms`. */
static bool is_over(uint64_t since_ms, uint64_t wait_ms)
{
    return clock_wall_ms() - since_ms >= wait_ms;
}

/* The job continues, because a thread that waits for a disk cannot be interrupted. */
static void publish_if_slow(struct backups *backups)
{
    uint64_t limit_ms = MIN(SLOW_MS, backups->options.every_ms);
    char error[sizeof backups->published.error];
    if (uv_now(backups->timer.loop) - backups->job_since_ms < limit_ms) return;
    g_snprintf(error, sizeof error,
               "the disk of '%s' has not responded for more than %g s; it is hung or too slow",
               backups->options.folder, (double)limit_ms / 1000);
    publish(backups, error);
}

static struct snapshot_file *new_snapshot(const struct backups *backups)
{
    struct snapshot_origin origin = {.version = backups->options.version,
                                     .server_id = backups->server_id,
                                     .at_ms = clock_wall_ms()};
    return snapshot_file_new(snapshot_take(shared_state_peek(backups->plane->state)), &origin);
}

static void on_tick(uv_timer_t *timer)
{
    struct backups *backups = timer->data;
    struct server_status status;
    server_status_get(backups->plane->status, &status);
    if (!status.leads) { /* another server may add backups to this directory */
        backups->listed = false;
        record_prune_result(backups, NULL);
        backups->failed_ms = 0;
        if (backups->published.error[0] != '\0' || backups->published.newest_ms != 0)
            publish(backups, "");
        return;
    }
    if (backups->job != NULL) {
        publish_if_slow(backups);
        return;
    }
    uint64_t retry_ms = MIN(RETRY_MS, backups->options.every_ms);
    if (backups->failed_ms != 0 && !is_over(backups->failed_ms, retry_ms)) return;
    if (!backups->listed) {
        job_start(backups, NULL);
    } else if (backups->published.error[0] != '\0' ||
               is_over(backups->newest_ms, backups->options.every_ms)) {
        job_start(backups, new_snapshot(backups));
    }
}

static void on_job_done(void *data, bool abandoned)
{
    struct job *job = data;
    if (!abandoned) {
        job_finish(job->owner);
        on_tick(&job->owner->timer);
    }
    g_clear_error(&job->error);
    g_clear_error(&job->prune_error);
    g_free(job->folder);
    g_free(job);
}

struct backups *backups_open(uv_loop_t *loop, struct controlplane *plane, uint64_t server_id,
                             const struct backup_options *options)
{
    if (options->folder == NULL) return NULL;
    g_assert(options->keep > 0 && options->every_ms > 0);
    struct backups *backups = g_new0(struct backups, 1);
    backups->plane = plane;
    backups->server_id = server_id;
    backups->options = *options;
    backups->pool = job_pool_open(loop, JOB_POOL_DEDICATED);
    uv_timer_init(loop, &backups->timer);
    backups->timer.data = backups;
    uv_timer_start(&backups->timer, on_tick, POLL_MS, POLL_MS);
    return backups;
}

void backups_close(struct backups *backups)
{
    if (backups == NULL) return;
    if (backups->job != NULL) g_atomic_int_set(&backups->job->cancelled, 1);
    job_pool_close(backups->pool);
    uv_close((uv_handle_t *)&backups->timer, NULL);
}

void backups_free(struct backups *backups)
{
    g_free(backups);
}
