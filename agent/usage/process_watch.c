#include "agent/usage/process_watch.h"
#include "agent/isolation/decide/gateway_program.h"
#include "agent/launch/decide/runner_program.h"
#include "agent/usage/sampler.h"
#include "lib/base/each.h"
#include "lib/base/replaced_code.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/spec/spec.h"
#include <unistd.h>

#define ROUND_MS 5000
#define ROUNDS_PER_PASS 60u
#define CHILDREN_PER_ROUND_MIN 16u
#define PROCESSES_PER_CHILD_MAX 32u /* further ones are almost always forks of these */

struct finding {
    struct usage_subject subject;
    char path[REPLACED_PATH_SIZE]; /* "": none */
};

struct own_files {
    char agent[REPLACED_PATH_SIZE], warden[REPLACED_PATH_SIZE];
};

/* All that the thread touches. It outlives the watch if that is closed meanwhile. */
struct round {
    struct process_watch *watch; /* for the loop only */
    GArray *targets;             /* struct sampler_target */
    struct finding *findings;    /* one for each target */
    struct own_files own;
};

struct process_watch {
    const struct manager *manager;
    const struct session *session;
    void (*changed)(const char *name, void *data);
    void *data;
    const char *cgroup; /* interned, because a round may outlive the watch */
    struct job_pool *pool;
    uv_timer_t timer;
    bool is_examining;
    char *after;          /* the last name of a full round; NULL: begin with the first */
    GHashTable *outdated; /* name, borrowed from the value → struct finding */
    struct own_files own;
    char *unkillable_child; /* or NULL */
};

static bool concerns(const struct finding *finding, const Brood__ChildStatus *status)
{
    return status != NULL && status->has_pid && status->epoch == finding->subject.epoch &&
           status->incarnation == finding->subject.incarnation;
}

const char *process_watch_replaced_file(const struct process_watch *watch,
                                        const Brood__ChildStatus *status)
{
    const struct finding *finding = g_hash_table_lookup(watch->outdated, status->name);
    return finding != NULL && concerns(finding, status) ? finding->path : NULL;
}

static void publish(struct process_watch *watch)
{
    Brood__ProcessFindings findings = BROOD__PROCESS_FINDINGS__INIT;
    if (watch->own.agent[0] != '\0') findings.agent_replaced_file = watch->own.agent;
    if (watch->own.warden[0] != '\0') findings.warden_replaced_file = watch->own.warden;
    findings.unkillable_child = watch->unkillable_child;
    renewer_set_findings(session_renewer(watch->session), &findings);
}

/* ---------------------------------------------------------------- a round */

/* Like the warden, a child's runner and gateway are meant to outlast an upgrade of brood. They are
 * never older than the warden, so the finding about that covers them. */
static bool is_helper(const char *path)
{
    return g_str_has_suffix(path, "/" RUNNER_PROGRAM) ||
           g_str_has_suffix(path, "/" GATEWAY_PROGRAM);
}

static void examine_child(const GArray *pids, struct finding *finding)
{
    for (guint i = 0; i < MIN(pids->len, PROCESSES_PER_CHILD_MAX); i++) {
        char path[REPLACED_PATH_SIZE];
        if (!replaced_code_find(g_array_index(pids, pid_t, i), path) || is_helper(path)) continue;
        g_strlcpy(finding->path, path, sizeof finding->path);
        return;
    }
}

static void examine(void *data)
{
    struct round *round = data;
    replaced_code_find(getpid(), round->own.agent);
    replaced_code_find(getppid(), round->own.warden);
    g_autoptr(GPtrArray) processes = sampler_list_processes(round->targets);
    for (guint i = 0; i < round->targets->len; i++) {
        struct finding *finding = &round->findings[i];
        finding->subject = g_array_index(round->targets, struct sampler_target, i).subject;
        examine_child(processes->pdata[i], finding);
    }
}

static void record(struct process_watch *watch, const struct finding *finding)
{
    const char *name = finding->subject.name;
    const Brood__ChildStatus *status = manager_status(watch->manager, name);
    if (!concerns(finding, status)) return;
    /* Another path alone is not worth a write on every server. */
    bool was_outdated = process_watch_replaced_file(watch, status) != NULL;
    bool is_outdated = finding->path[0] != '\0';
    if (is_outdated == was_outdated) return;
    if (is_outdated) {
        struct finding *copy = g_memdup2(finding, sizeof *finding);
        g_hash_table_replace(watch->outdated, copy->subject.name, copy);
    } else {
        g_hash_table_remove(watch->outdated, name);
    }
    watch->changed(name, watch->data);
}

static void on_examined(void *data, bool abandoned)
{
    g_autofree struct round *round = data;
    g_autoptr(GArray) targets = round->targets;
    g_autofree struct finding *findings = round->findings;
    if (abandoned) return;
    struct process_watch *watch = round->watch;
    watch->is_examining = false;
    watch->own = round->own;
    EACH_IN (const struct finding, finding, findings, targets->len)
        record(watch, finding);
    publish(watch);
}

static bool has_process(const struct manager_child_view *view)
{
    return view->live && view->status != NULL && view->status->has_pid;
}

/* Returns the struct sampler_target of the next `count` children that have a process. */
static GArray *next_targets(const struct process_watch *watch, unsigned count)
{
    GArray *targets = g_array_new(FALSE, FALSE, sizeof(struct sampler_target));
    EACH_LOCAL_CHILD_AFTER (view, watch->manager, watch->after) {
        if (!has_process(view)) continue;
        struct sampler_target target = {.subject = {.epoch = view->epoch,
                                                    .incarnation = view->incarnation,
                                                    .pid = view->status->pid},
                                        .cgroup = watch->cgroup,
                                        .ends_with_lease = spec_ends_with_lease(view->spec)};
        g_strlcpy(target.subject.name, view->name, sizeof target.subject.name);
        g_array_append_val(targets, target);
        if (targets->len == count) break;
    }
    return targets;
}

static gboolean has_exited(void *name, void *finding, void *data)
{
    const struct process_watch *watch = data;
    return !concerns(finding, manager_status(watch->manager, name));
}

static void begin_round(struct process_watch *watch)
{
    unsigned share = (unsigned)manager_count(watch->manager) / ROUNDS_PER_PASS + 1;
    unsigned count = MAX(CHILDREN_PER_ROUND_MIN, share);
    if (watch->after == NULL) g_hash_table_foreach_remove(watch->outdated, has_exited, watch);
    struct round *round = g_new0(struct round, 1);
    round->watch = watch;
    round->targets = next_targets(watch, count);
    round->findings = g_new0(struct finding, round->targets->len);
    g_clear_pointer(&watch->after, g_free);
    if (round->targets->len == count)
        watch->after =
            g_strdup(g_array_index(round->targets, struct sampler_target, count - 1).subject.name);
    watch->is_examining = true;
    job_pool_submit(watch->pool, examine, on_examined, round);
}

static void on_timer(uv_timer_t *timer)
{
    struct process_watch *watch = timer->data;
    g_free(watch->unkillable_child);
    watch->unkillable_child = g_strdup(manager_find_unkillable(watch->manager));
    publish(watch); /* whatever makes a process unkillable may block the round too */
    if (!watch->is_examining) begin_round(watch);
}

/* ---------------------------------------------------------------- opening and closing */

struct process_watch *process_watch_open(uv_loop_t *loop, const struct manager *manager,
                                         const struct session *session,
                                         void (*changed)(const char *name, void *data), void *data)
{
    struct process_watch *watch = g_new0(struct process_watch, 1);
    watch->manager = manager;
    watch->session = session;
    watch->changed = changed;
    watch->data = data;
    watch->pool = job_pool_open(loop, 1);
    watch->outdated = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, g_free);
    uv_timer_init(loop, &watch->timer);
    watch->timer.data = watch;
    return watch;
}

void process_watch_start(struct process_watch *watch, const char *cgroup)
{
    watch->cgroup = g_intern_string(cgroup);
    uv_timer_start(&watch->timer, on_timer, 0, ROUND_MS);
}

static void on_closed(uv_handle_t *timer)
{
    struct process_watch *watch = timer->data;
    g_hash_table_unref(watch->outdated);
    g_free(watch->unkillable_child);
    g_free(watch->after);
    g_free(watch);
}

void process_watch_close(struct process_watch *watch)
{
    if (watch == NULL) return;
    job_pool_close(watch->pool);
    uv_close((uv_handle_t *)&watch->timer, on_closed);
}
