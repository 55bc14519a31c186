#include "controlplane/server/backups.h"
#include "controlplane/decide/disk_reserve.h"
#include "controlplane/objects/object_pins.h"
#include "controlplane/objects/object_store.h"
#include "controlplane/recovery_key.h"
#include "controlplane/server/backup_objects.h"
#include "controlplane/server/disk_use.h"
#include "lib/base/clock.h"
#include "lib/base/compare.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/new_file.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/server_settings.h"
#include "raft_fsm/snapshot/snapshot_file.h"
#include "raft_fsm/store/era.h"

#include <errno.h>
#include <glib/gstdio.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define PREFIX "brood-"
#define SUFFIX ".snapshot"
#define INCOMPLETE_MARK "/incomplete" /* a file among the objects; it contains the reason */
#define PIECE_BYTES ((size_t)1024 * 1024)
#define LEFT_BEHIND_S 3600
#define POLL_MS 500
#define RETRY_MS 60000   /* after a backup has failed, and between checks for foreign backups */
#define SLOW_MS 60000    /* a disk that takes longer counts as an error */
#define PIN_MS 120000    /* for which a backup's objects are kept after its last progress */
#define MEASURE_MS 60000 /* between two measurements of a full disk */

enum job_kind {
    JOB_SURVEY,
    JOB_STORE,
    JOB_MAKE_ROOM, /* on the disk of the data directory */
};

/* How jobs reach the object store, which they may outlive. It is reference-counted. */
struct store_access {
    GMutex mutex;               /* held during a call of the store */
    struct object_store *store; /* NULL: it is gone */
};

/* A job may outlive `backups`. */
struct job {
    struct backups *backups;
    gint cancelled, progressed; /* atomic */
    struct backup_options options;
    struct store_access *access;
    enum job_kind kind;
    char *folder, *owner;           /* to make room, `folder` may be NULL */
    struct disk_state disk;         /* of the data directory, when the job began */
    bool shares_disk;               /* with `folder` */
    bool measures;                  /* what takes the space */
    atomic_bool is_giving_way;      /* it is deleting old backups */
    _Atomic uint64_t deleted_at_ms; /* the time of the last of those; 0: none */
    uint64_t index;                 /* of the snapshot */
    struct snapshot_file *copy;     /* the thread frees it: as many records as there are children */
    unsigned keep;
    uint64_t at_ms;
    /* Results, valid once the job has finished: */
    bool is_complete; /* a backup was stored with all its files */
    bool replaces;    /* the same, except for objects that are lost */
    struct backup_survey found;
    char *disk_use; /* or NULL */
    GError *error;
    GError *prune_error; /* the backup was written, but old ones were not deleted */
};

struct backups {
    struct controlplane *plane;
    uint64_t server_id;
    struct backup_options options;
    struct store_access *access;
    char *folder; /* NULL: backups are off */
    uint64_t every_ms;
    uv_timer_t timer;
    struct job_pool *pool;
    struct job *job;      /* in progress, or NULL */
    uint64_t progress_ms; /* when a job last started or made progress, by the loop's clock */
    bool listed;          /* `found` is known for this leadership */
    struct backup_survey found;
    uint64_t made_room_ms, measured_ms; /* when that last ended, by the loop's clock; 0: never */
    uint64_t failed_ms;                 /* since 1970; 0: never */
    struct backup_status published;
};

/* ------------------------------------------------------------------ the files */

static char *path_of(const char *folder, const char *owner, uint64_t at_ms)
{
    g_autoptr(GDateTime) at = g_date_time_new_from_unix_utc((gint64)(at_ms / 1000));
    g_autofree char *text = g_date_time_format(at, "%Y%m%dT%H%M%SZ");
    return g_strdup_printf("%s/" PREFIX "%s-%s" SUFFIX, folder, owner, text);
}

static bool is_owned(const char *name, const char *owner)
{
    g_autofree char *prefix = g_strconcat(PREFIX, owner, "-", NULL);
    return g_str_has_prefix(name, prefix);
}

/* Returns 0 if `name` is not the name of a backup. */
static uint64_t time_of(const char *name)
{
    if (!g_str_has_prefix(name, PREFIX) || !g_str_has_suffix(name, SUFFIX)) return 0;
    const char *start = strrchr(name, '-') + 1;
    g_autofree char *text = g_strndup(start, strlen(start) - strlen(SUFFIX));
    g_autoptr(GDateTime) at = g_date_time_new_from_iso8601(text, NULL);
    return at == NULL ? 0 : (uint64_t)g_date_time_to_unix(at) * 1000;
}

bool backups_survey(const char *folder, const char *owner, struct backup_survey *survey,
                    GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(folder, 0, error);
    *survey = (struct backup_survey){0};
    if (directory == NULL) return false;
    for (const char *name; (name = g_dir_read_name(directory)) != NULL;) {
        uint64_t at_ms = time_of(name);
        if (is_owned(name, owner)) {
            survey->newest_ms = MAX(survey->newest_ms, at_ms);
        } else if (at_ms != 0 && g_str_is_ascii(name)) {
            survey->foreign++;
            if (at_ms > time_of(survey->newest_foreign))
                g_strlcpy(survey->newest_foreign, name, sizeof survey->newest_foreign);
        }
    }
    return true;
}

static void remove_if_orphaned(const char *objects)
{
    g_autofree char *snapshot = g_strndup(objects, strlen(objects) - strlen(BACKUP_OBJECTS_SUFFIX));
    if (access(snapshot, F_OK) != 0 && errno == ENOENT) folder_remove(objects, NULL);
}

/* Deletes a partial snapshot, or objects without a snapshot, once no server can still be writing.
 */
static void remove_if_left_behind(const char *path, const char *name)
{
    GStatBuf status;
    if (g_stat(path, &status) != 0) return;
    if (ABS(g_get_real_time() / G_USEC_PER_SEC - status.st_mtime) < LEFT_BEHIND_S) return;
    if (strstr(name, SUFFIX NEW_FILE_MARK) != NULL) unlink(path);
    if (g_str_has_suffix(name, SUFFIX BACKUP_OBJECTS_SUFFIX)) remove_if_orphaned(path);
}

static bool is_marked_incomplete(const char *path)
{
    g_autofree char *mark = g_strconcat(path, BACKUP_OBJECTS_SUFFIX INCOMPLETE_MARK, NULL);
    return access(mark, F_OK) == 0;
}

/* Takes the newest complete backup out of the sorted `paths`, unless that is `newest`. */
static void spare_complete(GPtrArray *paths, const char *newest)
{
    if (!is_marked_incomplete(newest)) return;
    for (guint i = paths->len; i > 0; i--) {
        const char *path = paths->pdata[i - 1];
        if (strcmp(path, newest) > 0 || is_marked_incomplete(path)) continue;
        g_ptr_array_remove_index(paths, i - 1);
        return;
    }
}

/* The owner's backups, oldest first; or NULL. It also deletes what interrupted ones have left. */
static GPtrArray *list_backups(const char *folder, const char *owner, GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(folder, 0, error);
    if (directory == NULL) return NULL;
    GPtrArray *paths = g_ptr_array_new_with_free_func(g_free);
    for (const char *name; (name = g_dir_read_name(directory)) != NULL;) {
        if (!is_owned(name, owner)) continue;
        g_autofree char *path = g_strconcat(folder, "/", name, NULL);
        if (time_of(name) != 0) g_ptr_array_add(paths, g_steal_pointer(&path));
        else remove_if_left_behind(path, name);
    }
    g_ptr_array_sort(paths, compare_strings);
    return paths;
}

static bool remove_backup(const char *path, GError **error)
{
    g_autofree char *objects = g_strconcat(path, BACKUP_OBJECTS_SUFFIX, NULL);
    if (unlink(path) != 0 && errno != ENOENT) return fail_errno(error, "remove", path);
    return folder_remove(objects, error);
}

bool backups_prune(const char *folder, const char *owner, uint64_t at_ms, unsigned keep,
                   GError **error)
{
    g_autofree char *newest = path_of(folder, owner, at_ms);
    g_autoptr(GPtrArray) paths = list_backups(folder, owner, error);
    if (paths == NULL) return false;
    spare_complete(paths, newest);
    while (paths->len > keep) {
        guint last = paths->len - 1;
        guint next = strcmp(paths->pdata[last], newest) > 0 ? last : 0;
        g_autofree char *path = g_ptr_array_steal_index(paths, next);
        if (!remove_backup(path, error)) return false;
    }
    return true;
}

/* Backups from the future were written while a clock was wrong, so none counts as the newest. */
bool backups_delete_oldest(const char *folder, const char *owner, uint64_t *at_ms)
{
    g_autofree char *present = path_of(folder, owner, clock_wall_ms());
    g_autoptr(GPtrArray) paths = list_backups(folder, owner, NULL);
    while (paths != NULL && paths->len > 0 && strcmp(paths->pdata[paths->len - 1], present) > 0)
        g_ptr_array_remove_index(paths, paths->len - 1);
    if (paths == NULL || paths->len == 0) return false;
    g_autofree char *newest = g_ptr_array_steal_index(paths, paths->len - 1);
    spare_complete(paths, newest);
    if (paths->len == 0) return false;
    *at_ms = time_of(strrchr(paths->pdata[0], '/') + 1);
    return remove_backup(paths->pdata[0], NULL);
}

/* ------------------------------------------------------------------ the job */

static bool is_on_same_disk(const char *folder, const char *data_dir)
{
    GStatBuf left, right;
    return folder != NULL && g_stat(folder, &left) == 0 && g_stat(data_dir, &right) == 0 &&
           left.st_dev == right.st_dev;
}

/* On the disk of the data directory, backups leave room for saves, and for `extra_bytes`. */
static bool check_free_capacity(const struct job *job, uint64_t extra_bytes, GError **error)
{
    const char *folder = job->folder;
    struct statvfs disk;
    if (statvfs(folder, &disk) != 0) return fail_errno(error, "get the free space of", folder);
    uint64_t total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    uint64_t reserve = job->shares_disk
                           ? disk_reserve_for_backups(job->disk.reserve_bytes) + extra_bytes
                           : disk_reserve_bytes(job->options.disk_reserve, total_bytes, 0);
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    if (free_bytes >= reserve) return true;
    return error_set(error, ERROR_NO_SPACE,
                     "not enough disk space in '%s': %.1f MiB free, %.1f MiB reserved", folder,
                     (double)free_bytes / 1048576.0, (double)reserve / 1048576.0);
}

static void give_way(struct job *job, uint64_t extra_bytes)
{
    while (job->shares_disk && !g_atomic_int_get(&job->cancelled) &&
           !check_free_capacity(job, extra_bytes, NULL)) {
        uint64_t at_ms = 0;
        job->is_giving_way = true;
        if (!backups_delete_oldest(job->folder, job->owner, &at_ms)) break;
        g_autofree char *path = path_of(job->folder, job->owner, at_ms);
        g_warning("deleted the backup '%s', because the disk is almost full", path);
        job->deleted_at_ms = at_ms;
    }
    job->is_giving_way = false;
}

static void make_room(struct job *job)
{
    give_way(job, job->disk.refused.bytes);
    if (!job->measures && job->deleted_at_ms == 0) return;
    job->disk_use = disk_use_describe(job->options.data_dir, job->shares_disk ? job->folder : NULL);
}

static bool may_continue(void *data, GError **error)
{
    struct job *job = data;
    g_atomic_int_set(&job->progressed, 1);
    if (g_atomic_int_get(&job->cancelled))
        return error_set(error, ERROR_FAILED, "the backup was cancelled");
    give_way(job, 0);
    return check_free_capacity(job, 0, error);
}

static struct object *open_object(struct job *job, const struct object_name *name, GError **error)
{
    LOCK_SCOPE(&job->access->mutex);
    if (job->access->store != NULL) return object_store_read(job->access->store, name, error);
    error_set(error, ERROR_FAILED, "the server is stopping");
    return NULL;
}

static bool read_object(const struct object_name *name, struct summed_file *to, void *job,
                        GError **error)
{
    struct object *object = open_object(job, name, error);
    if (object == NULL) return false;
    g_autofree char *piece = g_malloc((size_t)MIN(PIECE_BYTES, object->file->size));
    bool good = true;
    for (uint64_t offset = 0; good && offset < object->file->size; offset += PIECE_BYTES) {
        size_t size = (size_t)MIN(PIECE_BYTES, object->file->size - offset);
        if (pread(object->file->descriptor, piece, size, (off_t)offset) != (ssize_t)size)
            good =
                error_set(error, ERROR_FAILED, "cannot read object %s", object_text_of(name).text);
        if (good) good = may_continue(job, error);
        if (good) good = summed_file_append(to, piece, size, error);
    }
    object_close(object);
    return good;
}

/* The state is worth writing even without a file, but such a backup must not replace older ones,
 * unless no later one can have the file either. It is marked, so that the next leader reports it.
 */
static bool store_objects(struct job *job, const char *path, struct new_file *file, GError **error)
{
    g_autoptr(GMappedFile) map = new_file_map(file, error);
    struct snapshot_file_contents contents;
    if (map == NULL) return false;
    if (!snapshot_file_read((const uint8_t *)g_mapped_file_get_contents(map),
                            g_mapped_file_get_length(map), &contents, error))
        return false;
    /* Owns the description for as long as `objects` may use it. */
    G_GNUC_UNUSED message_autofree Brood__SnapshotDescription *description = contents.description;
    g_autoptr(backup_objects_scope) objects = backup_objects_open(path, &contents);
    g_autofree char *newest = path_of(job->folder, job->owner, job->found.newest_ms);
    g_autofree char *earlier = g_strconcat(newest, BACKUP_OBJECTS_SUFFIX, NULL);
    struct backup_source source = {
        .read = read_object, .earlier = earlier, .may_continue = may_continue, .data = job};
    job->replaces = backup_objects_write(objects, &source, &job->prune_error);
    if (job->replaces) return true;
    job->replaces = backup_objects_lacks_only_lost(objects);
    g_prefix_error(&job->prune_error, "the newest backup is incomplete: ");
    g_autofree char *mark = g_strconcat(backup_objects_folder(objects), INCOMPLETE_MARK, NULL);
    return g_file_set_contents(mark, job->prune_error->message, -1, error);
}

static void read_incomplete_mark(struct job *job)
{
    g_autofree char *newest = path_of(job->folder, job->owner, job->found.newest_ms);
    g_autofree char *mark = g_strconcat(newest, BACKUP_OBJECTS_SUFFIX INCOMPLETE_MARK, NULL);
    g_autofree char *reason = NULL;
    if (g_file_get_contents(mark, &reason, NULL, NULL))
        error_set(&job->prune_error, ERROR_FAILED, "%s", reason);
}

static void narrow_pin(struct job *job)
{
    LOCK_SCOPE(&job->access->mutex);
    if (job->access->store == NULL) return;
    object_pins_narrow(object_store_pins(job->access->store), OBJECT_PIN_OWN_HOLDER, job->index,
                       snapshot_file_take_object_ids(job->copy));
}

/* The snapshot gets its name last, so that an interrupted backup is never taken for a whole one. */
static bool store(struct job *job, GError **error)
{
    g_autofree char *path = path_of(job->folder, job->owner, job->at_ms);
    g_autofree char *objects = g_strconcat(path, BACKUP_OBJECTS_SUFFIX, NULL);
    g_autoptr(GByteArray) piece = g_byte_array_new();
    struct new_file *file = new_file_open(path, error);
    bool good = file != NULL, more = true;
    while (good && more) {
        g_byte_array_set_size(piece, 0);
        more = snapshot_file_write(job->copy, piece, PIECE_BYTES);
        good = may_continue(job, error);
        if (good) good = new_file_write(file, piece->data, piece->len, error);
    }
    if (good) narrow_pin(job);
    if (good) good = store_objects(job, path, file, error);
    if (good) good = may_continue(job, error);
    if (good) good = new_file_keep(g_steal_pointer(&file), error);
    new_file_drop(file);
    if (!good) remove_if_orphaned(objects); /* the next attempt may need the space */
    return good;
}

static void job_run(void *data)
{
    struct job *job = data;
    job->shares_disk = is_on_same_disk(job->folder, job->options.data_dir);
    if (job->kind == JOB_MAKE_ROOM) {
        make_room(job);
        return;
    }
    bool is_surveyed = backups_survey(job->folder, job->owner, &job->found, &job->error);
    bool is_stored = false;
    if (is_surveyed && job->kind == JOB_STORE) is_stored = store(job, &job->error);
    if (is_stored) {
        job->found.newest_ms = job->at_ms;
        job->is_complete = job->prune_error == NULL;
        if (job->replaces)
            backups_prune(job->folder, job->owner, job->at_ms, job->keep,
                          job->is_complete ? &job->prune_error : NULL);
    }
    if (job->kind == JOB_SURVEY) read_incomplete_mark(job);
    g_clear_pointer(&job->copy, snapshot_file_free);
}

static void on_job_done(void *data, bool abandoned);

/* The pin lapses if the backup's disk hangs. */
static void pin_objects(const struct job *job, uint64_t duration_ms)
{
    if (job->kind != JOB_STORE || job->options.objects == NULL) return;
    object_pins_renew(object_store_pins(job->options.objects), OBJECT_PIN_OWN_HOLDER, job->index,
                      duration_ms, clock_boot_ms());
}

static void store_access_clear(void *data)
{
    struct store_access *access = data;
    g_mutex_clear(&access->mutex);
}

static struct snapshot_file *take_snapshot(const struct backups *backups, const struct state *state,
                                           uint64_t at_ms)
{
    struct snapshot *snapshot = snapshot_take(state);
    g_autoptr(GBytes) keys =
        recovery_key_wrap(snapshot_recovery_key(snapshot), backups->plane->options.secret_keys);
    struct snapshot_origin origin = {.version = backups->options.version,
                                     .server_id = backups->server_id,
                                     .at_ms = at_ms,
                                     .wrapped_keys = keys};
    return snapshot_file_new(snapshot, &origin);
}

static void job_start(struct backups *backups, enum job_kind kind, const struct disk_state *disk)
{
    const struct state *state = shared_state_peek(backups->plane->state);
    struct job *job = g_new0(struct job, 1);
    job->backups = backups;
    job->options = backups->options;
    job->access = g_atomic_rc_box_acquire(backups->access);
    job->folder = g_strdup(backups->folder);
    job->owner = g_strdup_printf("%s-era%" G_GUINT64_FORMAT, state_settings(state).cluster_id,
                                 state_era(state).number);
    job->keep = (unsigned)state_settings(state).servers->snapshot_keep;
    job->kind = kind;
    job->disk = *disk;
    job->index = state_index(state);
    job->at_ms = clock_wall_ms();
    pin_objects(job, PIN_MS);
    if (kind == JOB_STORE) job->copy = take_snapshot(backups, state, job->at_ms);
    backups->job = job;
    uint64_t now_ms = uv_now(backups->timer.loop);
    job->measures = disk_state_is_full(disk) &&
                    (backups->measured_ms == 0 || now_ms - backups->measured_ms >= MEASURE_MS);
    backups->progress_ms = now_ms;
    job_pool_submit(backups->pool, job_run, on_job_done, job);
}

/* ------------------------------------------------------------------ the loop */

static void publish(struct backups *backups, const char *error)
{
    struct backup_status *published = &backups->published;
    if (error[0] != '\0' && g_strcmp0(published->error, error) != 0)
        g_warning("cannot write a backup, will retry: %s", error);
    else if (error[0] == '\0' && published->error[0] != '\0')
        g_message("backups are being written to '%s' again", backups->folder);
    g_strlcpy(published->error, error, sizeof published->error);
    published->found = backups->listed ? backups->found : (struct backup_survey){0};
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

/* If this proposal is lost, the next backup is recorded before it counts as overdue. */
static void record_backup(struct backups *backups, uint64_t at_ms)
{
    Brood__PutCluster put = BROOD__PUT_CLUSTER__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    MESSAGE_SET(&put, backup_at, at_ms);
    command.kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command.put_cluster = &put;
    proposals_submit_detached(backups->plane->proposals, &command);
}

static void publish_room(struct backups *backups, const struct job *job)
{
    struct backup_status *published = &backups->published;
    published->is_giving_way = job->is_giving_way;
    if (job->deleted_at_ms != 0) published->deleted_at_ms = job->deleted_at_ms;
    server_status_set_backups(backups->plane->status, published);
}

static void job_finish(struct backups *backups)
{
    struct job *job = g_steal_pointer(&backups->job);
    pin_objects(job, 0);
    if (job->disk_use != NULL) {
        g_strlcpy(backups->published.disk_use, job->disk_use, sizeof backups->published.disk_use);
        backups->measured_ms = uv_now(backups->timer.loop);
    }
    publish_room(backups, job);
    if (job->kind == JOB_MAKE_ROOM) {
        backups->made_room_ms = uv_now(backups->timer.loop);
        return;
    }
    if (job->is_complete) record_backup(backups, job->at_ms);
    if (job->error == NULL) {
        backups->listed = true;
        backups->failed_ms = 0;
        if (job->kind == JOB_STORE || job->prune_error != NULL)
            record_prune_result(backups, job->prune_error);
    } else {
        backups->failed_ms = clock_wall_ms();
    }
    backups->found = job->found;
    /* A successful listing does not clear a failure; only a stored backup does. */
    if (job->error != NULL || job->kind == JOB_STORE || backups->published.error[0] == '\0')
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
    uint64_t limit_ms = MIN(SLOW_MS, backups->every_ms);
    char error[sizeof backups->published.error];
    if (g_atomic_int_compare_and_exchange(&backups->job->progressed, 1, 0)) {
        backups->progress_ms = uv_now(backups->timer.loop);
        pin_objects(backups->job, PIN_MS);
    }
    if (uv_now(backups->timer.loop) - backups->progress_ms < limit_ms) return;
    g_snprintf(error, sizeof error,
               "the disk of '%s' has not responded for more than %g s; it is hung or too slow",
               backups->folder, (double)limit_ms / 1000);
    publish(backups, error);
}

/* Starts afresh in `folder`, which may be NULL. A running job is abandoned, because the reason for
 * the change may be that its disk hangs. */
static void change_folder(struct backups *backups, const char *folder)
{
    if (backups->job != NULL) {
        g_atomic_int_set(&backups->job->cancelled, 1);
        pin_objects(g_steal_pointer(&backups->job), 0);
        job_pool_close(backups->pool);
        backups->pool = job_pool_open(backups->timer.loop, 1);
    }
    string_set(&backups->folder, folder);
    backups->listed = false;
    backups->failed_ms = 0;
    backups->published = (struct backup_status){0};
    publish(backups, "");
}

/* The pause lets a backup that is due have its turn. */
static void make_room_if_needed(struct backups *backups, const struct disk_state *disk)
{
    if (!disk_state_is_full(disk)) {
        backups->measured_ms = 0;
        backups->published.disk_use[0] = '\0';
    }
    bool is_short = disk_state_is_full(disk) ||
                    disk->free_bytes < disk_reserve_for_backups(disk->reserve_bytes);
    if (backups->job != NULL) publish_room(backups, backups->job);
    else if (is_short && uv_now(backups->timer.loop) - backups->made_room_ms >= POLL_MS / 2)
        job_start(backups, JOB_MAKE_ROOM, disk);
}

static void on_tick(uv_timer_t *timer)
{
    struct backups *backups = timer->data;
    struct server_status status;
    server_status_get(backups->plane->status, &status);
    const struct state *state = shared_state_peek(backups->plane->state);
    const Brood__ServerSettings *settings = state_settings(state).servers;
    const char *folder = server_settings_snapshot_dir(settings);
    if (g_strcmp0(folder, backups->folder) != 0) change_folder(backups, folder);
    make_room_if_needed(backups, &status.disk);
    if (folder == NULL) return;
    backups->every_ms = (uint64_t)settings->snapshot_every_ms;
    if (!status.leads) { /* another server may add backups to this directory */
        backups->listed = false;
        record_prune_result(backups, NULL);
        backups->failed_ms = 0;
        publish(backups, "");
        return;
    }
    if (backups->job != NULL) {
        if (backups->job->kind != JOB_MAKE_ROOM) publish_if_slow(backups);
        return;
    }
    uint64_t retry_ms = MIN(RETRY_MS, backups->every_ms);
    if (backups->failed_ms != 0 && !is_over(backups->failed_ms, retry_ms)) return;
    bool is_due =
        backups->published.error[0] != '\0' || is_over(backups->found.newest_ms, backups->every_ms);
    if (!backups->listed || is_due)
        job_start(backups, backups->listed ? JOB_STORE : JOB_SURVEY, &status.disk);
    else if (backups->found.foreign > 0 && uv_now(timer->loop) - backups->progress_ms >= RETRY_MS)
        job_start(backups, JOB_SURVEY,
                  &status.disk); /* so that the warning ends soon after they are removed */
}

static void on_job_done(void *data, bool abandoned)
{
    struct job *job = data;
    if (!abandoned) {
        job_finish(job->backups);
        on_tick(&job->backups->timer);
    }
    g_clear_error(&job->error);
    g_clear_error(&job->prune_error);
    g_atomic_rc_box_release_full(job->access, store_access_clear);
    g_free(job->folder);
    g_free(job->owner);
    g_free(job->disk_use);
    g_free(job);
}

struct backups *backups_open(uv_loop_t *loop, struct controlplane *plane, uint64_t server_id,
                             const struct backup_options *options)
{
    struct backups *backups = g_new0(struct backups, 1);
    backups->plane = plane;
    backups->server_id = server_id;
    backups->options = *options;
    backups->access = g_atomic_rc_box_new0(struct store_access);
    g_mutex_init(&backups->access->mutex);
    backups->access->store = options->objects;
    backups->pool = job_pool_open(loop, 1);
    uv_timer_init(loop, &backups->timer);
    backups->timer.data = backups;
    uv_timer_start(&backups->timer, on_tick, POLL_MS, POLL_MS);
    return backups;
}

void backups_close(struct backups *backups)
{
    if (backups == NULL) return;
    if (backups->job != NULL) g_atomic_int_set(&backups->job->cancelled, 1);
    g_mutex_lock(&backups->access->mutex); /* the store is closed, so its calls end soon */
    backups->access->store = NULL;
    g_mutex_unlock(&backups->access->mutex);
    job_pool_close(backups->pool);
    uv_close((uv_handle_t *)&backups->timer, NULL);
}

void backups_free(struct backups *backups)
{
    if (backups == NULL) return;
    g_atomic_rc_box_release_full(backups->access, store_access_clear);
    g_free(backups->folder);
    g_free(backups);
}
