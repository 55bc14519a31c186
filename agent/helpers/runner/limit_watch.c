#include "agent/helpers/runner/limit_watch.h"
#include "agent/helpers/runner/directory_paths.h"
#include "agent/helpers/runner/disk_usage.h"
#include "agent/helpers/runner/file_user.h"
#include "agent/life/decide/exit_reason.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/kernel_text.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/base/size_text.h"
#include "lib/model/file_name.h"
#include "lib/model/spec/isolation.h"
#include <fcntl.h>
#include <linux/dqblk_xfs.h>
#include <linux/quota.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define ACTIVE_PERIOD_MS 1000
#define IDLE_PERIOD_MS 5000
#define REMINDER_MS 60000 /* while the disk limit stays exceeded */
#define ACTIVITY_US 1000  /* of CPU time; a child that has used less is idle */
/* Writing takes CPU time. So a child is measured again only when it has used enough to fill its
 * remaining space at this rate, and four times as much as the last measurement took. */
#define FASTEST_BYTES_PER_US 8192
#define ACTIVITY_PER_COST 4
#define ACTIVITY_MAX_US 500000 /* the child controls that cost */
#define DEFAULT_SHARE 8        /* a default limit is at most this fraction of the file system */
#define OWN_CGROUP "/sys/fs/cgroup" /* in the sandbox */

enum disk_state {
    DISK_WITHIN,
    DISK_OVER,     /* the child runs, but cannot write to files */
    DISK_TOO_MANY, /* it could grow far even so, by adding entries or by filling holes */
};

/* A number in a file of a cgroup, which increases whenever a limit is reached. */
struct counter {
    int cgroup; /* of version 1; AT_FDCWD: OWN_CGROUP; -1: there is no such limit */
    uint64_t seen;
};

struct limit_watch {
    Brood__Limits limits;
    uint32_t uid;
    uint64_t due_ms, reminder_ms;
    uint64_t active_cpu_us;            /* the child's CPU time when it was last found active */
    uint64_t measured_cpu_us, cost_us; /* the same at the last measurement, and what that took */
    uint64_t free_bytes;               /* as it has found */
    struct counter forks, kills;

    GArray *roots; /* int; empty without a disk limit */
    bool has_quota;
    enum disk_state started_as, state;
    struct disk_walk *walk; /* NULL: none is in progress */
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

/* With version 2, running out of memory ends the whole child, and the warden reports that. */
static char *examine_counters(struct limit_watch *watch)
{
    if (has_increased(&watch->kills, "memory.oom_control", "oom_kill"))
        return exit_reason_of_memory_limit(&watch->limits);
    if (!has_increased(&watch->forks, "pids.events", "max")) return NULL;
    return g_strdup_printf("reached its limit of %u processes and threads (limits.pids)",
                           watch->limits.pids);
}

/* ---------------------------------------------------------------- quotas */

static bool control_quota(const struct limit_watch *watch, unsigned operation, void *data)
{
#ifdef SYS_quotactl_fd
    return syscall(SYS_quotactl_fd, g_array_index(watch->roots, int, 0), QCMD(operation, USRQUOTA),
                   watch->uid, data) == 0;
#else
    (void)watch, (void)operation, (void)data;
    return false;
#endif
}

static bool is_on_one_device(const GArray *roots)
{
    struct stat first, other;
    if (fstat(g_array_index(roots, int, 0), &first) != 0) return false;
    EACH_ELEMENT (const int, root, roots)
        if (fstat(*root, &other) != 0 || other.st_dev != first.st_dev) return false;
    return true;
}

/* Returns false unless the file system enforces quotas of users. */
static bool set_quota(const struct limit_watch *watch)
{
    struct fs_quota_stat state = {0};
    struct if_dqblk quota = {.dqb_bhardlimit = watch->limits.disk_bytes / QIF_DQBLKSIZE,
                             .dqb_ihardlimit = watch->limits.disk_bytes / DISK_USAGE_ENTRY_BYTES,
                             .dqb_valid = QIF_LIMITS};
    if (!control_quota(watch, Q_XGETQSTAT, &state) || (state.qs_flags & FS_QUOTA_UDQ_ENFD) == 0)
        return false;
    return is_on_one_device(watch->roots) && control_quota(watch, Q_SETQUOTA, &quota);
}

/* A write can fail somewhat below the limit. */
static enum disk_state read_quota(const struct limit_watch *watch)
{
    struct if_dqblk quota = {0};
    if (!control_quota(watch, Q_GETQUOTA, &quota)) return DISK_WITHIN;
    uint64_t limit = watch->limits.disk_bytes;
    bool is_over =
        quota.dqb_curspace >= limit - limit / 16 || quota.dqb_curinodes >= quota.dqb_ihardlimit;
    return is_over ? DISK_OVER : DISK_WITHIN;
}

/* ---------------------------------------------------------------- measuring */

static uint64_t entries_max(const struct limit_watch *watch)
{
    return 2 * watch->limits.disk_bytes / DISK_USAGE_ENTRY_BYTES;
}

static uint64_t own_cpu_us(void)
{
    struct timespec now = {0};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * G_USEC_PER_SEC + (uint64_t)now.tv_nsec / 1000;
}

static void begin_walk(struct limit_watch *watch, bool has_processes)
{
    watch->walk = disk_walk_new(watch->roots, entries_max(watch), has_processes);
    watch->cost_us = 0;
}

static void continue_walk(struct limit_watch *watch)
{
    struct disk_usage usage;
    uint64_t began_us = own_cpu_us();
    bool is_done = disk_walk_step(watch->walk, &usage);
    watch->cost_us += own_cpu_us() - began_us;
    if (!is_done) return;
    watch->walk = NULL;
    watch->free_bytes = watch->limits.disk_bytes - MIN(usage.bytes, watch->limits.disk_bytes);
    if (usage.entries > entries_max(watch) || usage.hole_bytes > watch->limits.disk_bytes)
        watch->state = DISK_TOO_MANY;
    else watch->state = usage.bytes >= watch->limits.disk_bytes ? DISK_OVER : DISK_WITHIN;
}

static char *describe_disk(const struct limit_watch *watch)
{
    const char *effect = "and cannot write until it deletes files";
    if (watch->state == DISK_TOO_MANY)
        effect = "with files that are too many, too sparse or nested too deeply";
    return g_strdup_printf("reached its disk limit of %s (limits.disk), %s",
                           size_text(watch->limits.disk_bytes).text, effect);
}

static bool open_roots(struct limit_watch *watch, const struct exec_context *context)
{
    const char *path = g_hash_table_lookup(context->variables, "BROOD_DATA_DIR");
    int root = file_user_open_directory(context->request, AT_FDCWD, path, O_RDONLY);
    if (root < 0) return false;
    g_array_append_val(watch->roots, root);
    struct statvfs disk;
    if (!watch->limits.has_disk_bytes && fstatvfs(root, &disk) == 0 && disk.f_blocks > 0) {
        uint64_t share = (uint64_t)disk.f_blocks * disk.f_frsize / DEFAULT_SHARE;
        watch->limits.disk_bytes = CLAMP(share, 1u << 20, watch->limits.disk_bytes);
    }
    EACH_REPEATED (const Brood__Directory, directory, context->spec, directories) {
        if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION || directory->shared) continue;
        root = directory_open(context, directory);
        if (root < 0) return false;
        g_array_append_val(watch->roots, root);
    }
    return true;
}

static bool limit_disk(struct limit_watch *watch, struct exec_context *context,
                       struct start_failure *failure)
{
    if (!open_roots(watch, context))
        return exec_context_fail(failure, "cannot open the child's directories to measure them");
    /* The replicas of a service have one user, and so could not have a quota each. */
    watch->has_quota = spec_is_isolated_key(context->spec) && set_quota(watch);
    if (watch->has_quota) return true;
    for (begin_walk(watch, false); watch->walk != NULL;)
        continue_walk(watch);
    watch->started_as = watch->state;
    context->file_size_limit = watch->state == DISK_WITHIN ? watch->limits.disk_bytes : 0;
    if (watch->state != DISK_TOO_MANY) return true;
    g_autofree char *text = describe_disk(watch);
    *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__CRASH, true, "%s", text);
    return false;
}

/* ---------------------------------------------------------------- the watch */

struct limit_watch *limit_watch_open(struct exec_context *context, struct start_failure *failure)
{
    struct limit_watch watch = {.limits = spec_limits(context->spec),
                                .uid = context->request->uid,
                                .forks.cgroup = -1,
                                .kills.cgroup = -1,
                                .roots = g_array_new(FALSE, FALSE, sizeof(int))};
    if (watch.limits.memory_bytes > 0) watch.kills.cgroup = open_cgroup1(context, "memory");
    if (watch.limits.pids > 0) watch.forks.cgroup = open_cgroup1(context, "pids");
    if (watch.limits.pids > 0 && watch.forks.cgroup == -1 && !context->request->weak)
        watch.forks.cgroup = AT_FDCWD;
    if (watch.limits.disk_bytes > 0 && !limit_disk(&watch, context, failure)) return NULL;
    watch.due_ms = watch.state == DISK_WITHIN ? clock_boot_ms() + ACTIVE_PERIOD_MS : 0;
    return g_memdup2(&watch, sizeof watch);
}

uint64_t limit_watch_due_ms(const struct limit_watch *watch)
{
    return watch->due_ms;
}

/* Returns whether the child has been active. Without a cgroup, that is assumed. */
static bool examine(struct limit_watch *watch, char **exceeded)
{
    uint64_t cpu_us = read_number(AT_FDCWD, "cpu.stat", "usage_usec");
    /* Deleting takes little CPU time, so a child that is over the limit is measured anyway. */
    bool is_forced = cpu_us == 0 || watch->state != DISK_WITHIN;
    if (!is_forced && cpu_us - watch->active_cpu_us < ACTIVITY_US) return false;
    watch->active_cpu_us = cpu_us;
    *exceeded = examine_counters(watch);
    if (watch->has_quota) watch->state = read_quota(watch);
    if (watch->has_quota || watch->roots->len == 0) return true;
    uint64_t needed_us = MAX(watch->free_bytes / FASTEST_BYTES_PER_US,
                             MIN(watch->cost_us * ACTIVITY_PER_COST, ACTIVITY_MAX_US));
    if (!is_forced && cpu_us - watch->measured_cpu_us < needed_us) return true;
    watch->measured_cpu_us = cpu_us;
    begin_walk(watch, true);
    return true;
}

bool limit_watch_run(struct limit_watch *watch, char **exceeded)
{
    *exceeded = NULL;
    enum disk_state before = watch->state;
    bool is_active = watch->walk != NULL || examine(watch, exceeded);
    if (watch->walk != NULL) continue_walk(watch);
    uint64_t now_ms = clock_boot_ms();
    uint64_t pause_ms =
        MIN(ACTIVE_PERIOD_MS + watch->cost_us * ACTIVITY_PER_COST / 1000, IDLE_PERIOD_MS);
    watch->due_ms = watch->walk != NULL ? 0 : now_ms + (is_active ? pause_ms : IDLE_PERIOD_MS);
    if (watch->state != DISK_WITHIN && (watch->state != before || now_ms >= watch->reminder_ms)) {
        g_free(*exceeded);
        *exceeded = describe_disk(watch);
        watch->reminder_ms = now_ms + REMINDER_MS;
    }
    return !watch->has_quota && watch->state != watch->started_as;
}
