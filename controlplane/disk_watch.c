#include "controlplane/disk_watch.h"
#include "controlplane/consensus/raft_directory.h"
#include "lib/base/clock.h"

#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define POLL_MS 250
#define PROBE_MS 60000
#define SLOW_PROBE_MS 1000
#define MIB (1024.0 * 1024.0)

struct disk_watch {
    char *data_dir;
    int64_t reserve;
    bool (*seen)(void *data, const struct disk_state *state);
    void *data;
    uv_loop_t *loop;
    uv_timer_t timer;
    uv_work_t work;
    bool measuring, closing;
    /* These belong to the thread of the pool while it is measuring. */
    struct disk_state state;
    Brood__Machine__Condition machine; /* from the last measurement of its resources */
    unsigned polls;
    bool is_slow;
};

/* An idle server writes no log, and would not notice that its disk has become slow or fast. */
static int time_flush(const char *data_dir)
{
    g_autofree char *path = g_build_filename(data_dir, "lock", NULL);
    uint64_t began_ms = clock_boot_ms();
    autoclose int file = open(path, O_WRONLY | O_CLOEXEC);
    if (file < 0 || futimens(file, NULL) != 0 || fsync(file) != 0) return -1;
    return (int)(clock_boot_ms() - began_ms);
}

static void log_level(const struct disk_state *state, enum disk_level before)
{
    if (state->level == before) return;
    if (state->level == DISK_ENOUGH) {
        g_message("the disk has enough free space again: %.1f MiB",
                  (double)state->free_bytes / MIB);
        return;
    }
    g_warning("low disk space: %.1f MiB free, %.1f MiB reserved; until space is freed, this server "
              "refuses writes whenever it is the leader",
              (double)state->free_bytes / MIB, (double)state->reserve_bytes / MIB);
}

/* Each of these may be a mount of its own, or have been restored with the wrong owner. A missing
 * one is created when it is needed. */
static bool has_unwritable_directory(const char *data_dir)
{
    static const char *const parts[] = {".", "objects", "objects/partial"};
    for (size_t i = 0; i < G_N_ELEMENTS(parts); i++) {
        g_autofree char *path = g_build_filename(data_dir, parts[i], NULL);
        if (faccessat(AT_FDCWD, path, W_OK | X_OK, AT_EACCESS) != 0 && errno != ENOENT) return true;
    }
    return false;
}

static Brood__Machine__Condition find_condition(const struct disk_watch *watch)
{
    if (has_unwritable_directory(watch->data_dir)) return MACHINE(READ_ONLY);
    if (watch->machine != MACHINE(NONE)) return watch->machine;
    bool refuses_only_files = watch->state.is_full_for_files && watch->state.level == DISK_ENOUGH;
    return refuses_only_files ? MACHINE(LOW_SPACE) : MACHINE(NONE);
}

static void measure_space(struct disk_watch *watch)
{
    struct statvfs disk;
    if (statvfs(watch->data_dir, &disk) != 0) return; /* the level stays as it was */
    struct disk_state *state = &watch->state;
    enum disk_level before = state->level;
    state->free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    state->reserve_bytes =
        disk_reserve_bytes(watch->reserve, (uint64_t)disk.f_blocks * disk.f_frsize,
                           raft_directory_snapshot_bytes(watch->data_dir));
    state->level = disk_level_next(before, state->reserve_bytes, state->free_bytes);
    state->is_full_for_files =
        disk_is_full_for_files(state->is_full_for_files, state->reserve_bytes, state->free_bytes);
    log_level(state, before);
}

static void measure(uv_work_t *work)
{
    struct disk_watch *watch = work->data;
    if (watch->polls++ % (RESOURCES_INTERVAL_MS / POLL_MS) == 0) {
        Brood__MachineResources resources = machine_resources(resources_measure(watch->data_dir));
        resources.total_bytes = 0;
        watch->machine = machine_condition(&resources, watch->machine);
        replaced_code_find(getpid(), watch->state.replaced_file);
    }
    bool probes = watch->polls % ((watch->is_slow ? SLOW_PROBE_MS : PROBE_MS) / POLL_MS) == 0;
    watch->state.probe_ms = -1;
    if (probes) watch->state.probe_ms = time_flush(watch->data_dir);
    measure_space(watch);
    watch->state.condition = find_condition(watch);
}

static void on_measured(uv_work_t *work, int status)
{
    struct disk_watch *watch = work->data;
    watch->measuring = false;
    if (status == 0 && !watch->closing) watch->is_slow = watch->seen(watch->data, &watch->state);
}

static void on_tick(uv_timer_t *timer)
{
    struct disk_watch *watch = timer->data;
    if (watch->measuring) return; /* a disk that hangs is not queried again */
    watch->measuring = uv_queue_work(watch->loop, &watch->work, measure, on_measured) == 0;
}

struct disk_watch *disk_watch_open(uv_loop_t *loop, const char *data_dir, int64_t reserve,
                                   bool (*seen)(void *data, const struct disk_state *state),
                                   void *data)
{
    struct disk_watch *watch = g_new0(struct disk_watch, 1);
    watch->data_dir = g_strdup(data_dir);
    watch->reserve = reserve;
    watch->seen = seen;
    watch->data = data;
    watch->loop = loop;
    watch->work.data = watch;
    uv_timer_init(loop, &watch->timer);
    watch->timer.data = watch;
    measure(&watch->work);
    on_measured(&watch->work, 0);
    uv_timer_start(&watch->timer, on_tick, POLL_MS, POLL_MS);
    return watch;
}

void disk_watch_close(struct disk_watch *watch)
{
    if (watch == NULL) return;
    watch->closing = true;
    uv_close((uv_handle_t *)&watch->timer, NULL);
}

void disk_watch_free(struct disk_watch *watch)
{
    if (watch == NULL) return;
    g_free(watch->data_dir);
    g_free(watch);
}
