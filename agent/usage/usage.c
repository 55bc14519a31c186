#include "agent/usage/usage.h"
#include "agent/usage/decide/usage_metrics.h"
#include "agent/usage/sampler.h"
#include "lib/base/clock.h"
#include "lib/base/compare.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/spec/spec.h"
#include <string.h>

#define WATCHED_MS 300000 /* after a request, more are expected for this long */

/* All that the sampling thread touches. It outlives the `usage` if that is closed during a round.
 */
struct job {
    struct usage *usage; /* for the loop only */
    struct sampler *sampler;
    char *cgroup;
    GArray *targets; /* struct sampler_target */
    bool is_watched;
    uint64_t at;
    struct usage_sample node;
    GArray *samples;
};

struct usage {
    const char *node;
    const struct manager *manager;
    struct usage_table *table;
    struct job_pool *pool;
    struct job *job; /* NULL before usage_start, and during a round */
    uv_timer_t timer;
    uint64_t watched_until_ms;
};

/* False if the child is not to be reported. */
static bool describe_child(const struct manager_child_view *view, struct usage_child *child)
{
    if (!view->live || view->status == NULL || view->spec == NULL) return false;
    *child = (struct usage_child){
        .subject = {.epoch = view->epoch,
                    .incarnation = view->incarnation,
                    .pid = view->status->has_pid ? view->status->pid : 0,
                    .is_worker = view->assignment->key != NULL && view->spec->service != NULL},
        .spec = view->spec,
    };
    g_strlcpy(child->subject.name, view->name, sizeof child->subject.name);
    return true;
}

/* ---------------------------------------------------------------- a round of samples */

static void free_job(struct job *job)
{
    sampler_free(job->sampler);
    g_free(job->cgroup);
    g_free(job);
}

static void add_target(const struct manager_child_view *view, struct job *job)
{
    struct usage_child child;
    if (!describe_child(view, &child)) return;
    struct sampler_target target = {
        .subject = child.subject,
        .cgroup = job->cgroup,
        .ends_with_lease = spec_ends_with_lease(child.spec),
        .has_cpu_limit = child.spec->limits != NULL && child.spec->limits->has_cpu_millis,
        .is_cpu_cgroup1 = strings_contain(view->status->limits_in_force,
                                          view->status->n_limits_in_force, "cpu:cgroup1"),
    };
    g_array_append_val(job->targets, target);
}

static void run_round(void *data)
{
    struct job *job = data;
    job->at = clock_wall_ms();
    job->node = sampler_read_node();
    job->samples = sampler_read_children(job->sampler, job->targets, job->is_watched);
}

static void on_round_done(void *data, bool abandoned)
{
    struct job *job = data;
    g_autoptr(GArray) samples = g_steal_pointer(&job->samples);
    g_clear_pointer(&job->targets, g_array_unref);
    if (abandoned) {
        free_job(job);
        return;
    }
    usage_table_add(job->usage->table, job->at, &job->node, samples);
    job->usage->job = job;
}

static void on_timer(uv_timer_t *timer)
{
    struct usage *usage = timer->data;
    struct job *job = g_steal_pointer(&usage->job);
    if (job == NULL) return; /* the previous round has not finished */
    job->is_watched = clock_boot_ms() < usage->watched_until_ms;
    job->targets = g_array_new(FALSE, FALSE, sizeof(struct sampler_target));
    EACH_LOCAL_CHILD (view, usage->manager)
        add_target(view, job);
    job_pool_submit(usage->pool, run_round, on_round_done, job);
}

/* ---------------------------------------------------------------- reports */

static GArray *list_children(const struct usage *usage, const char *name)
{
    GArray *children = g_array_new(FALSE, FALSE, sizeof(struct usage_child));
    EACH_LOCAL_CHILD (view, usage->manager) {
        struct usage_child child;
        if ((name == NULL || strcmp(name, view->name) == 0) && describe_child(view, &child))
            g_array_append_val(children, child);
    }
    return children;
}

Brood__Usage *usage_report(struct usage *usage, const char *name, bool with_history)
{
    usage->watched_until_ms = clock_boot_ms() + WATCHED_MS;
    g_autoptr(GArray) children = list_children(usage, name);
    return usage_table_report(usage->table, usage->node, children, with_history, clock_boot_ms());
}

char *usage_metrics(struct usage *usage, bool each_worker)
{
    usage->watched_until_ms = clock_boot_ms() + WATCHED_MS;
    g_autoptr(GArray) children = list_children(usage, NULL);
    return usage_metrics_format(usage->table, children, each_worker, clock_boot_ms());
}

/* ---------------------------------------------------------------- opening and closing */

struct usage *usage_open(uv_loop_t *loop, const char *node, const struct manager *manager)
{
    struct usage *usage = g_new0(struct usage, 1);
    usage->node = node;
    usage->manager = manager;
    usage->table = usage_table_new();
    usage->pool = job_pool_open(loop, 1);
    uv_timer_init(loop, &usage->timer);
    usage->timer.data = usage;
    return usage;
}

void usage_start(struct usage *usage, const char *cgroup)
{
    g_assert(!uv_is_active((uv_handle_t *)&usage->timer));
    struct job job = {.usage = usage, .sampler = sampler_new(), .cgroup = g_strdup(cgroup)};
    usage->job = g_memdup2(&job, sizeof job);
    uv_timer_start(&usage->timer, on_timer, 0, USAGE_PERIOD_MS);
}

static void on_closed(uv_handle_t *timer)
{
    struct usage *usage = timer->data;
    if (usage->job != NULL) free_job(usage->job);
    usage_table_free(usage->table);
    g_free(usage);
}

void usage_close(struct usage *usage)
{
    if (usage == NULL) return;
    job_pool_close(usage->pool);
    uv_close((uv_handle_t *)&usage->timer, on_closed);
}
