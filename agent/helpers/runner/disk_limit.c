#include "agent/helpers/runner/disk_limit.h"
#include "agent/helpers/runner/child_processes.h"
#include "agent/helpers/runner/directory_paths.h"
#include "agent/helpers/runner/disk_quota.h"
#include "agent/helpers/runner/disk_usage.h"
#include "agent/helpers/runner/file_user.h"
#include "agent/isolation/decide/disk_rules.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/files/user_quotas.h"
#include "lib/base/size_text.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>

#define ACTIVE_PERIOD_MS 1000
#define IDLE_PERIOD_MS 5000
#define REMINDER_MS 60000 /* while the limit stays exceeded */
#define ACTIVITY_US 200   /* of CPU time; a child that has used less is idle */
/* Writing takes CPU time. So a child is measured again only when it has used enough to fill its
 * remaining space at this rate, and four times as much as the last measurement took. */
#define FASTEST_BYTES_PER_US 8192
#define ACTIVITY_PER_COST 4
#define ACTIVITY_MAX_US 500000 /* the child controls that cost */
#define DEFAULT_SHARE 8        /* a default limit is at most this fraction of the file system */
#define ENTRIES_ALWAYS_MEASURED 500000

struct disk_limit {
    struct exec_context *context;
    GArray *roots;            /* int; the data directory is the first */
    struct disk_quota *quota; /* NULL: the files are measured */
    struct disk_guard guard;  /* with a quota, only its limit and DISK_WITHIN or DISK_TOLERATED */
    uint64_t due_ms, reminder_ms;
    uint64_t cpu_us; /* the child's CPU time, without the runner's, when it was last active */

    bool is_unmeasurable;              /* as of the last walk */
    struct disk_walk *walk;            /* NULL: none is in progress */
    struct disk_usage usage;           /* the result of the last one */
    uint64_t measured_ms;              /* when the last one ended; 0: the next is due at once */
    uint64_t measured_cpu_us, cost_us; /* `cpu_us` when it began, and the CPU time that it took */
};

/* Of the file systems of all roots. */
struct space {
    uint64_t headroom_bytes, free_bytes; /* the least */
    uint64_t used_bytes;                 /* the most */
};

static int data_directory(const struct disk_limit *limit)
{
    return g_array_index(limit->roots, int, 0);
}

/* ---------------------------------------------------------------- measuring */

static struct space read_space(const struct disk_limit *limit)
{
    struct space space = {.headroom_bytes = UINT64_MAX, .free_bytes = UINT64_MAX};
    EACH_ELEMENT (const int, root, limit->roots) {
        struct statvfs disk;
        if (fstatvfs(*root, &disk) != 0 || disk.f_blocks == 0) continue;
        uint64_t unit = disk.f_frsize;
        const struct supply bytes = {disk.f_bavail * unit, disk.f_blocks * unit};
        uint64_t headroom =
            disk_headroom_bytes(bytes, (struct supply){disk.f_favail, disk.f_files});
        space.headroom_bytes = MIN(space.headroom_bytes, headroom);
        space.free_bytes = MIN(space.free_bytes, bytes.free);
        space.used_bytes = MAX(space.used_bytes, bytes.total - MIN(bytes.total, bytes.free));
    }
    return space;
}

static uint64_t own_cpu_us(void)
{
    struct timespec now = {0};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * G_USEC_PER_SEC + (uint64_t)now.tv_nsec / 1000;
}

/* Takes `processes`. */
static void begin_walk(struct disk_limit *limit, GArray *processes)
{
    uint64_t entries_max = 2 * limit->guard.limit_bytes / DISK_ENTRY_BYTES;
    limit->walk = disk_walk_new(limit->roots, MAX(entries_max, ENTRIES_ALWAYS_MEASURED), processes);
    limit->measured_cpu_us = limit->cpu_us;
    limit->cost_us = 0;
}

/* Returns true when the walk has ended. */
static bool continue_walk(struct disk_limit *limit, const struct space *space)
{
    uint64_t began_us = own_cpu_us();
    bool is_done = disk_walk_step(limit->walk, &limit->usage);
    limit->cost_us += own_cpu_us() - began_us;
    if (!is_done) return false;
    g_clear_pointer(&limit->walk, disk_walk_free);
    limit->measured_ms = clock_boot_ms();
    /* A child that cannot be measured answers for all that is written to the disk. */
    limit->is_unmeasurable = limit->usage.bytes == UINT64_MAX;
    if (limit->is_unmeasurable) limit->usage.bytes = limit->guard.limit_bytes + space->used_bytes;
    disk_guard_see_usage(&limit->guard, limit->usage, space->free_bytes);
    return true;
}

static bool is_walk_due(const struct disk_limit *limit, const struct space *space, bool knows_cpu)
{
    const struct disk_guard *guard = &limit->guard;
    uint64_t age_ms = clock_boot_ms() - limit->measured_ms;
    if (limit->measured_ms == 0) return true;
    if (guard->restraint != DISK_WITHIN && age_ms >= REMINDER_MS) return true;
    uint64_t pause_us = MIN(limit->cost_us * ACTIVITY_PER_COST, ACTIVITY_MAX_US);
    bool is_urgent = space->headroom_bytes == 0;
    if (age_ms < (is_urgent ? 0 : ACTIVE_PERIOD_MS) + pause_us / 1000) return false;
    if (!knows_cpu || (disk_guard_may_ease(guard) && age_ms >= ACTIVE_PERIOD_MS)) return true;
    uint64_t spent_us = limit->cpu_us - limit->measured_cpu_us;
    if (guard->restraint != DISK_WITHIN) return spent_us > 0; /* deleting takes little CPU time */
    return spent_us >=
           MAX((guard->limit_bytes - guard->used_bytes) / FASTEST_BYTES_PER_US, pause_us);
}

/* ---------------------------------------------------------------- restraining */

/* Repeated after each measurement, for the processes that `brood exec` has added. */
static void restrain(struct disk_limit *limit)
{
    struct exec_context *context = limit->context;
    uint64_t before_bytes = context->file_size_limit;
    context->file_size_limit = disk_guard_file_size_limit(&limit->guard);
    if (before_bytes != UINT64_MAX || context->file_size_limit != UINT64_MAX)
        child_processes_limit_files(context->request, before_bytes, context->file_size_limit);
}

/* Returns the time until the next look. */
static uint64_t guard_disk(struct disk_limit *limit, bool knows_cpu)
{
    const struct space space = read_space(limit);
    enum disk_restraint before = limit->guard.restraint;
    if (limit->walk == NULL && is_walk_due(limit, &space, knows_cpu))
        begin_walk(limit, child_processes_list(limit->context->request));
    bool is_measured = limit->walk != NULL && continue_walk(limit, &space);
    disk_guard_see_disk(&limit->guard, space.headroom_bytes);
    if (is_measured || limit->guard.restraint != before) restrain(limit);
    if (limit->guard.restraint > MAX(before, DISK_TOLERATED)) {
        g_clear_pointer(&limit->walk, disk_walk_free);
        limit->measured_ms = 0;
    }
    if (limit->walk != NULL || limit->measured_ms == 0) return 0;
    return disk_guard_safe_ms(&limit->guard, space.headroom_bytes);
}

static char *describe_cause(const struct disk_limit *limit)
{
    if (limit->quota != NULL) return disk_quota_describe(limit->quota);
    return g_strdup_printf("%s its disk limit of %s (limits.disk)",
                           limit->is_unmeasurable
                               ? "has too many or too deeply nested files to be measured, so all "
                                 "that is written to the node's disk counts towards"
                               : "reached",
                           size_text(limit->guard.limit_bytes).text);
}

static const char *describe_effect(const struct disk_limit *limit)
{
    switch (limit->guard.restraint) {
    case DISK_WITHIN: return "and is below it again";
    case DISK_TOLERATED: break;
    case DISK_EASED:
    case DISK_SMALL_FILES:
        return "and the node's disk is nearly full, so it can write only a little until it deletes "
               "files";
    case DISK_NO_WRITES:
        return "and kept growing on the node's nearly full disk, so it cannot write to files until "
               "it deletes some";
    case DISK_KILLED:
        return "and was killed because it kept growing on the node's nearly full disk";
    }
    if (limit->quota != NULL) return "and cannot write until it deletes files";
    return "which is not enforced without quotas, so it can take space from other children until "
           "the node's disk is nearly full";
}

char *disk_limit_run(struct disk_limit *limit, uint64_t cpu_us)
{
    bool knows_cpu = cpu_us > 0;
    uint64_t own_us = own_cpu_us(), child_us = cpu_us - MIN(cpu_us, own_us);
    bool is_active = !knows_cpu || child_us >= limit->cpu_us + ACTIVITY_US;
    if (is_active) limit->cpu_us = child_us;

    enum disk_restraint before = limit->guard.restraint;
    uint64_t pause_ms = is_active ? ACTIVE_PERIOD_MS : IDLE_PERIOD_MS, safe_ms = UINT64_MAX;
    if (limit->quota == NULL) safe_ms = guard_disk(limit, knows_cpu);
    else limit->guard.restraint = disk_quota_follow(limit->quota) ? DISK_TOLERATED : DISK_WITHIN;
    uint64_t now_ms = clock_boot_ms();
    limit->due_ms = now_ms + MIN(pause_ms, safe_ms);

    if (limit->guard.restraint == before && (before == DISK_WITHIN || now_ms < limit->reminder_ms))
        return NULL;
    limit->reminder_ms = now_ms + REMINDER_MS;
    g_autofree char *cause = describe_cause(limit);
    return g_strdup_printf("%s, %s", cause, describe_effect(limit));
}

bool disk_limit_demands_kill(const struct disk_limit *limit)
{
    return limit->guard.restraint == DISK_KILLED;
}

uint64_t disk_limit_due_ms(const struct disk_limit *limit)
{
    return limit->due_ms;
}

const char *disk_limit_mechanism(const struct disk_limit *limit)
{
    return limit->quota != NULL ? "quota" : "measured";
}

/* ---------------------------------------------------------------- opening */

static bool open_roots(GArray *roots, const struct exec_context *context, const char *data_path)
{
    int root = file_user_open_directory(context->request, AT_FDCWD, data_path, O_RDONLY);
    if (root < 0) return false;
    g_array_append_val(roots, root);
    EACH_REPEATED (const Brood__Directory, directory, context->spec, directories) {
        if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION || directory->shared) continue;
        root = directory_open(context, directory);
        if (root < 0) return false;
        g_array_append_val(roots, root);
    }
    return true;
}

static uint64_t find_limit_bytes(const struct disk_limit *limit)
{
    Brood__Limits limits = spec_limits(limit->context->spec);
    struct statvfs disk;
    if (limits.has_disk_bytes || fstatvfs(data_directory(limit), &disk) != 0 || disk.f_blocks == 0)
        return limits.disk_bytes;
    uint64_t share = (uint64_t)disk.f_blocks * disk.f_frsize / DEFAULT_SHARE;
    return CLAMP(share, 1u << 20, limits.disk_bytes);
}

static bool is_on_one_device(const GArray *roots)
{
    struct stat first, other;
    if (fstat(g_array_index(roots, int, 0), &first) != 0) return false;
    EACH_ELEMENT (const int, root, roots)
        if (fstat(*root, &other) != 0 || other.st_dev != first.st_dev) return false;
    return true;
}

/* On a nearly full disk, a restart must not be a way to write without restraint. */
static void guard_start(struct disk_limit *limit)
{
    const struct space space = read_space(limit);
    if (space.headroom_bytes > 0) return;
    for (begin_walk(limit, g_array_new(FALSE, FALSE, sizeof(pid_t))); limit->walk != NULL;)
        continue_walk(limit, &space);
    disk_guard_see_disk(&limit->guard, space.headroom_bytes);
    /* Without a process, the files cannot have grown from one measurement to the next. */
    for (unsigned i = 0; i < 2; i++)
        disk_guard_see_usage(&limit->guard, limit->usage, space.free_bytes);
    limit->context->file_size_limit = disk_guard_file_size_limit(&limit->guard);
}

struct disk_limit *disk_limit_open(struct exec_context *context, struct start_failure *failure)
{
    struct disk_limit limit = {.context = context, .roots = g_array_new(FALSE, FALSE, sizeof(int))};
    const char *data_path = g_hash_table_lookup(context->variables, "BROOD_DATA_DIR");
    if (!open_roots(limit.roots, context, data_path)) {
        exec_context_fail(failure, "cannot open the child's directories to measure them");
        return NULL;
    }
    limit.guard.limit_bytes = find_limit_bytes(&limit);
    int directory = data_directory(&limit);
    bool is_all_saved = spec_is_saved(context->spec) && spec_saves(context->spec)->n_exclude == 0;
    /* The replicas of a service have one user, and so could not have a quota each. */
    if (spec_is_isolated_key(context->spec) && user_quotas_are_enforced(data_path) &&
        is_on_one_device(limit.roots))
        limit.quota = disk_quota_open(directory, context->request->uid, limit.guard.limit_bytes,
                                      is_all_saved);
    if (limit.quota == NULL && spec_is_key(context->spec))
        user_quotas_clear(data_path, context->request->uid); /* of an earlier start */
    if (limit.quota == NULL) guard_start(&limit);
    return g_memdup2(&limit, sizeof limit);
}
