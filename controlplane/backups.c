#include "controlplane/backups.h"
#include "base/clock.h"
#include "base/compare.h"
#include "base/error.h"
#include "base/fail_errno.h"
#include "base/job_pool.h"
#include "base/new_file.h"
#include "controlplane/controlplane.h"
#include "controlplane/decide/disk_reserve.h"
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
#define LOOK_MS 500
#define RETRY_MS 60000 /* after one could not be stored */
#define SLOW_MS 60000  /* a disk that takes longer is trouble itself */

/* It may outlive its snapshot_copies. */
struct job {
    struct snapshot_copies *owner;
    gint ends; /* atomic */
    struct snapshot_copies_options options;
    char *folder;
    bool copies;                /* else it only looks for the newest one */
    struct snapshot_file *copy; /* the thread frees it: as many records as there are children */
    uint64_t at_ms;
    /* Once it is over: */
    uint64_t newest_ms;
    GError *error;
};

struct snapshot_copies {
    struct controlplane *plane;
    uint64_t server_id;
    struct snapshot_copies_options options;
    uv_timer_t timer;
    struct job_pool *pool;
    struct job *job;               /* that is under way; or NULL */
    uint64_t job_since_ms;         /* by the loop's clock */
    bool looked;                   /* since it leads: newest_ms is known */
    uint64_t newest_ms, failed_ms; /* since 1970; 0: none, it has not */
    struct copies_state published;
};

/* ------------------------------------------------------------------ the files */

static char *name_of(uint64_t at_ms)
{
    g_autoptr(GDateTime) at = g_date_time_new_from_unix_utc((gint64)(at_ms / 1000));
    return g_date_time_format(at, PREFIX "%Y%m%dT%H%M%SZ" SUFFIX);
}

/* 0: it is no copy. */
static uint64_t time_of(const char *name)
{
    if (!g_str_has_prefix(name, PREFIX) || !g_str_has_suffix(name, SUFFIX)) return 0;
    size_t size = strlen(name) - strlen(PREFIX) - strlen(SUFFIX);
    g_autofree char *text = g_strndup(name + strlen(PREFIX), size);
    g_autoptr(GDateTime) at = g_date_time_new_from_iso8601(text, NULL);
    return at == NULL ? 0 : (uint64_t)g_date_time_to_unix(at) * 1000;
}

/* The names of the copies, oldest first; NULL: it cannot be read. */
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

bool copy_folder_newest(const char *folder, uint64_t *at_ms, GError **error)
{
    g_autoptr(GPtrArray) names = list(folder, error);
    if (names == NULL) return false;
    *at_ms = names->len == 0 ? 0 : time_of(g_ptr_array_index(names, names->len - 1));
    return true;
}

/* It may be the disk of the server's own log. */
static bool check_room(const char *folder, int64_t disk_reserve, GError **error)
{
    struct statvfs disk;
    if (statvfs(folder, &disk) != 0) return fail_errno(error, "look at the disk of", folder);
    uint64_t reserve = disk_reserve_bytes(disk_reserve, (uint64_t)disk.f_blocks * disk.f_frsize, 0);
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    if (free_bytes >= reserve) return true;
    return error_set(error, ERROR_NO_SPACE,
                     "the disk of '%s' has %.1f MiB left, and %.1f MiB are kept free", folder,
                     (double)free_bytes / 1048576.0, (double)reserve / 1048576.0);
}

/* Stores a copy of `at_ms`, and leaves at least as much free as disk_reserve_bytes says. Stops when
 * `*ends` is set (atomically), as if it had failed. */
static bool add_file(const char *folder, uint64_t at_ms, struct snapshot_file *copy,
                     int64_t disk_reserve, const gint *ends, GError **error)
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
        if (good && g_atomic_int_get(ends)) {
            error_set(error, ERROR_FAILED, "the server ends");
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

bool copy_folder_tidy(const char *folder, uint64_t at_ms, unsigned keep, GError **error)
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
    bool good = copy_folder_newest(job->folder, &job->newest_ms, &job->error);
    if (good && job->copies) {
        good = add_file(job->folder, job->at_ms, job->copy, job->options.disk_reserve, &job->ends,
                        &job->error);
        if (good) job->newest_ms = job->at_ms;
        /* Only now: the older ones are all there is until a new one is whole. */
        good = good && copy_folder_tidy(job->folder, job->at_ms, job->options.keep, &job->error);
    }
    g_clear_pointer(&job->copy, snapshot_file_free);
}

static void on_job_done(void *data, bool abandoned);

static void job_start(struct snapshot_copies *copies, struct snapshot_file *copy)
{
    struct job *job = g_new0(struct job, 1);
    job->owner = copies;
    job->options = copies->options;
    job->folder = g_strdup(copies->options.folder);
    job->copy = copy;
    job->copies = copy != NULL;
    job->at_ms = clock_wall_ms();
    copies->job = job;
    copies->job_since_ms = uv_now(copies->timer.loop);
    job_pool_submit(copies->pool, job_run, on_job_done, job);
}

/* ------------------------------------------------------------------ the loop */

static void publish(struct snapshot_copies *copies, const char *trouble)
{
    struct copies_state *published = &copies->published;
    if (trouble[0] != '\0' && g_strcmp0(published->trouble, trouble) != 0)
        g_warning("no copy of the state could be kept, which is tried again: %s", trouble);
    else if (trouble[0] == '\0' && published->trouble[0] != '\0')
        g_message("copies of the state are kept again in '%s'", copies->options.folder);
    g_strlcpy(published->trouble, trouble, sizeof published->trouble);
    published->newest_ms = copies->looked ? copies->newest_ms : 0;
    server_status_set_copies(copies->plane->status, published);
}

static void job_finish(struct snapshot_copies *copies)
{
    struct job *job = copies->job;
    copies->job = NULL;
    if (job->error == NULL) {
        copies->looked = true;
        copies->failed_ms = 0;
    } else {
        copies->failed_ms = clock_wall_ms();
    }
    copies->newest_ms = job->newest_ms;
    /* Listing the folder does not clear a failure: only a stored copy does. */
    if (job->error != NULL || job->copies || copies->published.trouble[0] == '\0')
        publish(copies, job->error != NULL ? job->error->message : "");
}

/* Also when the clock has been put back before that moment. */
static bool is_over(uint64_t since_ms, uint64_t wait_ms)
{
    return clock_wall_ms() - since_ms >= wait_ms;
}

/* The job goes on: nothing can end a thread that waits for a disk. */
static void publish_if_slow(struct snapshot_copies *copies)
{
    uint64_t limit_ms = MIN(SLOW_MS, copies->options.every_ms);
    char trouble[sizeof copies->published.trouble];
    if (uv_now(copies->timer.loop) - copies->job_since_ms < limit_ms) return;
    g_snprintf(trouble, sizeof trouble, "the disk of '%s' hangs, or takes longer than %g s",
               copies->options.folder, (double)limit_ms / 1000);
    publish(copies, trouble);
}

static struct snapshot_file *take(const struct snapshot_copies *copies)
{
    struct snapshot_origin origin = {.version = copies->options.version,
                                     .server_id = copies->server_id,
                                     .at_ms = clock_wall_ms()};
    return snapshot_file_new(snapshot_take(shared_state_peek(copies->plane->state)), &origin);
}

static void on_look(uv_timer_t *timer)
{
    struct snapshot_copies *copies = timer->data;
    struct server_status status;
    server_status_get(copies->plane->status, &status);
    if (!status.leads) { /* another server may add copies to this folder */
        copies->looked = false;
        copies->failed_ms = 0;
        if (copies->published.trouble[0] != '\0' || copies->published.newest_ms != 0)
            publish(copies, "");
        return;
    }
    if (copies->job != NULL) {
        publish_if_slow(copies);
        return;
    }
    uint64_t retry_ms = MIN(RETRY_MS, copies->options.every_ms);
    if (copies->failed_ms != 0 && !is_over(copies->failed_ms, retry_ms)) return;
    if (!copies->looked) {
        job_start(copies, NULL);
    } else if (copies->published.trouble[0] != '\0' ||
               is_over(copies->newest_ms, copies->options.every_ms)) {
        job_start(copies, take(copies));
    }
}

static void on_job_done(void *data, bool abandoned)
{
    struct job *job = data;
    if (!abandoned) {
        job_finish(job->owner);
        on_look(&job->owner->timer);
    }
    g_clear_error(&job->error);
    g_free(job->folder);
    g_free(job);
}

struct snapshot_copies *snapshot_copies_open(uv_loop_t *loop, struct controlplane *plane,
                                             uint64_t server_id,
                                             const struct snapshot_copies_options *options)
{
    if (options->folder == NULL) return NULL;
    g_assert(options->keep > 0 && options->every_ms > 0);
    struct snapshot_copies *copies = g_new0(struct snapshot_copies, 1);
    copies->plane = plane;
    copies->server_id = server_id;
    copies->options = *options;
    copies->pool = job_pool_open(loop, 1);
    uv_timer_init(loop, &copies->timer);
    copies->timer.data = copies;
    uv_timer_start(&copies->timer, on_look, LOOK_MS, LOOK_MS);
    return copies;
}

void snapshot_copies_close(struct snapshot_copies *copies)
{
    if (copies == NULL) return;
    if (copies->job != NULL) g_atomic_int_set(&copies->job->ends, 1);
    job_pool_close(copies->pool);
    uv_close((uv_handle_t *)&copies->timer, NULL);
}

void snapshot_copies_free(struct snapshot_copies *copies)
{
    g_free(copies);
}
