#include "agent/usage/oom_watch.h"
#include "agent/helpers/warden/kernel/oom_kills.h"
#include "agent/life/decide/exit_reason.h"
#include "agent/processes/process_owner.h"
#include "agent/session/decide/reports.h"
#include "agent/usage/decide/usage_table.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/base/proc/proc.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/spec/spec.h"
#include <fcntl.h>
#include <signal.h>

#define LOOK_MS 500
/* The kernel counts a kill before its victim is dead, and a shell ends only after that. So a count
 * is outlived only if the main process still runs at a second look, this much later. */
#define SECOND_LOOK_MS 250
#define TEXT_SIZE 16384

/* One start of a child, as a round finds it. */
struct finding {
    struct usage_subject subject; /* its pid is the program's, and not the runner's */
    bool ends_with_lease;
    struct oom_kills kills;
    bool is_running; /* examined only if there are kills */
};

/* All that the thread touches. It outlives the watch if that is closed meanwhile. */
struct round {
    struct oom_watch *watch; /* for the loop only */
    const char *cgroup;
    GArray *findings;
};

/* Of a start that has had a kill. */
struct counts {
    struct usage_subject subject;
    uint16_t seen, outlived;
};

struct oom_watch {
    const struct manager *manager;
    void (*exceeded)(const char *name, const char *text, void *data);
    void *data;
    const char *cgroup; /* interned, because a round may outlive the watch */
    struct job_pool *pool;
    struct deadline timer;
    uint64_t machine_kills; /* when the last round began */
    /* The first round finds the kills of an earlier agent's time, which are no news. */
    enum { WATCH_NEW, WATCH_QUIET, WATCH_LOOKS_AGAIN } state;
    GHashTable *counts; /* name, borrowed from the value → struct counts */
};

/* ---------------------------------------------------------------- in the thread */

/* The warden creates the child's cgroup in a directory brood.<id> below its own cgroup, which the
 * agent shares. A child without a limit has none. */
static struct oom_kills read_cgroup1(const char *own, pid_t pid)
{
    char path[PATH_MAX];
    const char *last = own_cgroup_read(pid, "memory", path) ? strrchr(path, '/') : NULL;
    const char *below = last != NULL ? g_strrstr_len(path, last - path, "/") : NULL;
    if (below == NULL || !g_str_has_prefix(below, "/brood.")) return (struct oom_kills){0};
    g_autofree char *directory = g_strconcat(own, below, NULL);
    return oom_kills_read_cgroup1(directory);
}

static struct oom_kills read_cgroup2(const char *cgroup, const struct finding *finding)
{
    char text[1024];
    struct process_owner owner = {.cgroup = cgroup,
                                  .ends_with_lease = finding->ends_with_lease,
                                  .name = finding->subject.name,
                                  .epoch = finding->subject.epoch,
                                  .incarnation = finding->subject.incarnation};
    g_autofree char *directory = process_owner_cgroup(&owner);
    if (directory == NULL) return (struct oom_kills){0};
    g_autofree char *path = g_strconcat(directory, "/memory.events", NULL);
    if (!kernel_file_read(AT_FDCWD, path, text, sizeof text)) return (struct oom_kills){0};
    return oom_kills_parse_cgroup2(text);
}

/* SIGKILL stays pending for as long as its victim exists, which can be seconds for a large one. */
static bool is_running(pid_t pid)
{
    static const char key[] = "\nShdPnd:";
    char text[TEXT_SIZE];
    const char *line = proc_read(pid, "status", text, sizeof text) ? strstr(text, key) : NULL;
    if (line == NULL) return false;
    uint64_t pending = g_ascii_strtoull(line + strlen(key), NULL, 16);
    return (pending & UINT64_C(1) << (SIGKILL - 1)) == 0;
}

static void examine(void *data)
{
    struct round *round = data;
    char own[PATH_MAX];
    bool is_cgroup1 = own_cgroup_find("memory", own) > 0;
    EACH_ELEMENT (struct finding, finding, round->findings) {
        finding->kills = is_cgroup1 ? read_cgroup1(own, finding->subject.pid)
                                    : read_cgroup2(round->cgroup, finding);
        if (finding->kills.cause != WARDEN_OOM_NONE)
            finding->is_running = is_running(finding->subject.pid);
    }
}

/* ---------------------------------------------------------------- in the loop */

static struct counts *find_counts(const struct oom_watch *watch, const char *name, uint64_t epoch,
                                  uint32_t incarnation)
{
    struct counts *counts = g_hash_table_lookup(watch->counts, name);
    if (counts == NULL || counts->subject.epoch != epoch) return NULL;
    return counts->subject.incarnation == incarnation ? counts : NULL;
}

bool oom_watch_has_outlived(const struct oom_watch *watch, const struct warden_exited *exit)
{
    const struct warden_identity *identity = &exit->identity;
    const struct counts *counts =
        find_counts(watch, identity->name, identity->epoch, identity->incarnation);
    return counts != NULL && counts->outlived == exit->oom_kills;
}

static void announce(const struct oom_watch *watch, const struct finding *finding)
{
    const Brood__Assignment *assignment = manager_assignment(watch->manager, finding->subject.name);
    if (assignment == NULL || assignment->epoch != finding->subject.epoch) return;
    g_autofree char *text = exit_reason_of_memory_limit(assignment->spec, finding->kills.cause);
    watch->exceeded(finding->subject.name, text, watch->data);
}

/* Returns whether the child needs a second look. */
static bool record(struct oom_watch *watch, const struct finding *finding)
{
    const struct usage_subject *subject = &finding->subject;
    struct counts *counts = find_counts(watch, subject->name, subject->epoch, subject->incarnation);
    if (counts == NULL) {
        counts = g_new0(struct counts, 1);
        counts->subject = *subject;
        if (watch->state == WATCH_NEW) counts->seen = counts->outlived = finding->kills.count;
        g_hash_table_replace(watch->counts, counts->subject.name, counts);
    }
    if (counts->outlived != counts->seen) announce(watch, finding);
    counts->outlived = counts->seen;
    counts->seen = finding->kills.count;
    return counts->seen != counts->outlived;
}

static void on_examined(void *data, bool abandoned)
{
    g_autofree struct round *round = data;
    g_autoptr(GArray) findings = round->findings;
    if (abandoned) return;
    struct oom_watch *watch = round->watch;
    bool looks_again = false;
    EACH_ELEMENT (const struct finding, finding, findings)
        if (finding->is_running) looks_again |= record(watch, finding);
    watch->state = looks_again ? WATCH_LOOKS_AGAIN : WATCH_QUIET;
    deadline_set(&watch->timer, clock_boot_ms() + (looks_again ? SECOND_LOOK_MS : LOOK_MS));
}

static gboolean is_over(void *name, void *value, void *data)
{
    const struct oom_watch *watch = data;
    const struct counts *counts = value;
    const Brood__ChildStatus *status = manager_status(watch->manager, name);
    return status == NULL || status->epoch != counts->subject.epoch;
}

static void begin_round(struct oom_watch *watch)
{
    g_hash_table_foreach_remove(watch->counts, is_over, watch);
    struct round *round = g_new(struct round, 1);
    *round =
        (struct round){watch, watch->cgroup, g_array_new(FALSE, FALSE, sizeof(struct finding))};
    EACH_LOCAL_CHILD (view, watch->manager) {
        if (!view->live || view->status == NULL || !view->status->has_pid) continue;
        struct finding finding = {.subject = {.epoch = view->epoch,
                                              .incarnation = view->incarnation,
                                              .pid = reports_shown_pid(view->status)},
                                  .ends_with_lease = spec_ends_with_lease(view->spec)};
        g_strlcpy(finding.subject.name, view->name, sizeof finding.subject.name);
        g_array_append_val(round->findings, finding);
    }
    job_pool_submit(watch->pool, examine, on_examined, round);
}

/* Of all cgroups together. 0 if that is unknown. */
static uint64_t count_machine_kills(void)
{
    char text[TEXT_SIZE];
    uint64_t kills = 0;
    if (kernel_file_read(AT_FDCWD, "/proc/vmstat", text, sizeof text))
        kernel_text_value(text, "oom_kill", &kills);
    return kills;
}

static void on_timer(void *data)
{
    struct oom_watch *watch = data;
    uint64_t before = watch->machine_kills;
    watch->machine_kills = count_machine_kills();
    if (watch->machine_kills != before || watch->state != WATCH_QUIET) begin_round(watch);
    else deadline_set(&watch->timer, clock_boot_ms() + LOOK_MS);
}

/* ---------------------------------------------------------------- opening and closing */

struct oom_watch *oom_watch_open(uv_loop_t *loop, const struct manager *manager,
                                 void (*exceeded)(const char *name, const char *text, void *data),
                                 void *data)
{
    struct oom_watch *watch = g_new(struct oom_watch, 1);
    *watch = (struct oom_watch){.manager = manager, .exceeded = exceeded, .data = data};
    watch->pool = job_pool_open(loop, 1);
    watch->counts = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, g_free);
    deadline_open(&watch->timer, loop, on_timer, watch);
    return watch;
}

void oom_watch_start(struct oom_watch *watch, const char *cgroup)
{
    watch->cgroup = g_intern_string(cgroup);
    deadline_set(&watch->timer, clock_boot_ms() + SECOND_LOOK_MS); /* after the adoptions */
}

void oom_watch_close(struct oom_watch *watch)
{
    if (watch == NULL) return;
    job_pool_close(watch->pool);
    g_hash_table_unref(watch->counts);
    deadline_close_and_free(&watch->timer);
}
