#include "agent/helpers/runner/limit_watch.h"
#include "agent/helpers/runner/child_processes.h"
#include "agent/helpers/runner/disk_limit.h"
#include "lib/base/clock.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/kernel_text.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/model/file_name.h"
#include "lib/model/spec/isolation.h"
#include <fcntl.h>
#include <unistd.h>

#define ACTIVE_PERIOD_MS 1000
#define IDLE_PERIOD_MS 5000
#define ACTIVITY_US 1000 /* of CPU time; a child that has used less is idle */

/* A number in a file of a cgroup, which increases whenever a limit is reached. */
struct counter {
    int cgroup; /* of version 1; AT_FDCWD: OWN_CGROUP; -1: there is no such limit */
    uint64_t seen;
};

struct limit_watch {
    Brood__Limits limits;
    uint64_t due_ms;        /* for the counters */
    uint64_t active_cpu_us; /* the child's CPU time when it was last found active */
    struct counter forks;
    struct disk_limit *disk; /* NULL: there is no such limit */
};

/* ---------------------------------------------------------------- cgroups */

/* The number after `key` in a file of a cgroup, or 0. */
static uint64_t read_number(int cgroup, const char *file, const char *key)
{
    char text[1024];
    uint64_t number = 0;
    g_autofree char *path = g_build_filename(cgroup == AT_FDCWD ? OWN_CGROUP : ".", file, NULL);
    if (kernel_file_read(cgroup, path, text, sizeof text)) kernel_text_value(text, key, &number);
    return number;
}

/* Returns the child's own cgroup in a hierarchy of version 1, or -1. */
static int open_cgroup1(const struct exec_context *context, const char *controller)
{
    char path[PATH_MAX];
    g_autofree char *entry = g_strdup_printf("/%s.", file_name_of(context->spec->name).text);
    if (!own_cgroup_read(0, controller, path) || !g_str_has_prefix(strrchr(path, '/'), entry))
        return -1;
    if (own_cgroup_find(controller, path) == 0) return -1;
    return open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
}

static bool has_increased(struct counter *counter, const char *file, const char *key)
{
    uint64_t before = counter->seen;
    if (counter->cgroup != -1) counter->seen = read_number(counter->cgroup, file, key);
    return counter->seen > before;
}

static char *examine_counters(struct limit_watch *watch)
{
    if (!has_increased(&watch->forks, "pids.events", "max")) return NULL;
    return g_strdup_printf("reached its limit of %u processes and threads (limits.pids)",
                           watch->limits.pids);
}

/* ---------------------------------------------------------------- the watch */

struct limit_watch *limit_watch_open(struct exec_context *context, struct start_failure *failure)
{
    struct limit_watch watch = {.limits = spec_limits(context->spec),
                                .due_ms = clock_boot_ms() + ACTIVE_PERIOD_MS,
                                .forks.cgroup = -1};
    if (watch.limits.pids > 0) watch.forks.cgroup = open_cgroup1(context, "pids");
    if (watch.limits.pids > 0 && watch.forks.cgroup == -1 && !context->request->weak)
        watch.forks.cgroup = AT_FDCWD;
    if (watch.limits.disk_bytes > 0) {
        watch.disk = disk_limit_open(context, failure);
        if (watch.disk == NULL) return NULL;
    }
    return g_memdup2(&watch, sizeof watch);
}

const char *limit_watch_disk_mechanism(const struct limit_watch *watch)
{
    return watch->disk != NULL ? disk_limit_mechanism(watch->disk) : NULL;
}

static uint64_t disk_due_ms(const struct limit_watch *watch)
{
    return watch->disk != NULL ? disk_limit_due_ms(watch->disk) : UINT64_MAX;
}

uint64_t limit_watch_due_ms(const struct limit_watch *watch)
{
    return MIN(watch->due_ms, disk_due_ms(watch));
}

char *limit_watch_run(struct limit_watch *watch)
{
    uint64_t now_ms = clock_boot_ms(), cpu_us = read_number(AT_FDCWD, "cpu.stat", "usage_usec");
    if (now_ms < watch->due_ms)
        return now_ms >= disk_due_ms(watch) ? disk_limit_run(watch->disk, cpu_us) : NULL;
    /* Without a cgroup, the child is assumed to be active. */
    bool is_active = cpu_us == 0 || cpu_us - watch->active_cpu_us >= ACTIVITY_US;
    watch->due_ms = now_ms + (is_active ? ACTIVE_PERIOD_MS : IDLE_PERIOD_MS);
    if (!is_active) return NULL;
    watch->active_cpu_us = cpu_us;
    return examine_counters(watch);
}

bool limit_watch_demands_kill(const struct limit_watch *watch)
{
    return watch->disk != NULL && disk_limit_demands_kill(watch->disk);
}
