/* idle.c — tracks the use of on-demand workers, and reports those that have not been used for their
 * idle_ms. The servers then request a stop, which the agent declines if the worker has been used in
 * the meantime (docs/design/workers.md#sleep). Times are clock_boot_ms. */
#include "agent/agent_internal.h"
#include "agent/checks/port_listener.h"
#include "lib/base/clock.h"

#define SWEEP_MS 250
/* Requests wait while a hand-off times out, so a process that did not answer is rarely asked again.
 * This is shorter than the time for which the servers report the failure. */
#define UNANSWERED_PAUSE_MS (10 * 60 * UINT64_C(1000))

struct worker_use {
    uint64_t epoch;
    uint32_t incarnation; /* at the last sweep */
    uint64_t used_ms;     /* the last use other than through the channel; 0: none */
    uint64_t serves_ms;   /* since when requests can reach the process */
    uint64_t reported_ms; /* when it was last reported as idle; 0: never */
    uint64_t retry_ms;    /* this process is not reported before then */
};

/* Creates the entry if necessary. Returns NULL if the child is not a worker of this node. */
static struct worker_use *use_of(struct agent *agent, const char *name)
{
    const Brood__Assignment *assignment = manager_assignment(agent->manager, name);
    if (assignment == NULL || assignment->key == NULL) return NULL;
    struct worker_use *use = g_hash_table_lookup(agent->worker_uses, name);
    if (use != NULL && use->epoch == assignment->epoch) return use;
    use = g_new(struct worker_use, 1);
    *use = (struct worker_use){.epoch = assignment->epoch, .serves_ms = clock_boot_ms()};
    g_hash_table_insert(agent->worker_uses, g_strdup(name), use);
    return use;
}

void agent_record_use(struct agent *agent, const char *name)
{
    struct worker_use *use = use_of(agent, name);
    if (use != NULL) use->used_ms = clock_boot_ms();
}

void agent_postpone_sleep(const char *name, void *agent)
{
    struct worker_use *use = use_of(agent, name);
    if (use != NULL) use->retry_ms = clock_boot_ms() + UNANSWERED_PAUSE_MS;
}

bool agent_keep_awake(const char *name, uint64_t epoch, void *data)
{
    struct agent *agent = data;
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    if (status == NULL || status->epoch != epoch) return false;
    agent_record_use(agent, name);
    return manager_admits_calls(agent->manager, name);
}

/* Whether a request to or from the worker, or a `brood exec`, is in progress. */
static bool is_in_use_now(struct agent *agent, const char *name)
{
    return channel_is_in_use(agent->channels, name) || exposure_is_in_use(agent->exposure, name) ||
           exec_sessions_use(agent->execs, name);
}

/* Counts the last data on the connections to the worker's ports as use. `*silences` caches the
 * result of listeners_silence_ms, and is NULL at first. */
static void record_connections(struct agent *agent, const Brood__ChildStatus *status,
                               struct worker_use *use, GHashTable **silences)
{
    if (status->n_ports == 0) return;
    if (*silences == NULL) {
        g_autoptr(GHashTable) own = child_checks_connections(agent->checks);
        *silences = listeners_silence_ms(own);
    }
    uint64_t now_ms = clock_boot_ms();
    for (size_t i = 0; i < status->n_ports; i++) {
        void *port = GUINT_TO_POINTER(status->ports[i]->value);
        void *silence_ms;
        if (!g_hash_table_lookup_extended(*silences, port, NULL, &silence_ms)) continue;
        uint64_t data_ms = now_ms - MIN(now_ms, GPOINTER_TO_UINT(silence_ms));
        use->used_ms = MAX(use->used_ms, data_ms);
    }
}

bool agent_declines_sleep(const char *name, void *data)
{
    struct agent *agent = data;
    struct worker_use *use = use_of(agent, name);
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    if (use == NULL || status == NULL) return false;
    if (is_in_use_now(agent, name)) return true;
    /* A worker that a release has woken for a trial is stopped without a report. The messages of
     * its start are not use. */
    if (use->reported_ms != 0 && channel_used_ms(agent->channels, name) >= use->reported_ms)
        return true;
    g_autoptr(GHashTable) silences = NULL;
    record_connections(agent, status, use, &silences);
    return use->used_ms != 0 && use->used_ms >= use->reported_ms;
}

uint64_t agent_unused_since_ms(struct agent *agent, const char *name)
{
    struct worker_use *use = use_of(agent, name);
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    uint64_t now_ms = clock_boot_ms();
    if (use == NULL || status == NULL || status->state != BROOD__CHILD_STATE__RUNNING ||
        !manager_admits_calls(agent->manager, name) || is_in_use_now(agent, name) ||
        now_ms < use->retry_ms)
        return UINT64_MAX;
    g_autoptr(GHashTable) silences = NULL;
    record_connections(agent, status, use, &silences);
    uint64_t since_ms = MAX(channel_used_ms(agent->channels, name), use->used_ms);
    if (since_ms > now_ms) return UINT64_MAX;
    return since_ms != 0 ? since_ms : use->serves_ms;
}

bool agent_begin_sleep(struct agent *agent, const char *name)
{
    if (agent_unused_since_ms(agent, name) == UINT64_MAX) return false;
    use_of(agent, name)->reported_ms = clock_boot_ms();
    agent_report_idle(agent, manager_status(agent->manager, name));
    return true;
}

/* A report is repeated after each further idle_ms. */
static bool is_report_due(struct agent *agent, const struct manager_child_view *view,
                          const struct worker_use *use, uint64_t now_ms)
{
    static const Brood__OnDemand defaults = BROOD__ON_DEMAND__INIT;
    int64_t idle_ms = (view->spec->on_demand != NULL ? view->spec->on_demand : &defaults)->idle_ms;
    uint64_t since_ms = channel_used_ms(agent->channels, view->name);
    since_ms = MAX(since_ms, use->used_ms);
    since_ms = MAX(since_ms, use->serves_ms);
    since_ms = MAX(since_ms, use->reported_ms);
    return idle_ms > 0 && now_ms >= use->retry_ms && now_ms >= since_ms + (uint64_t)idle_ms;
}

void agent_sweep_idle(void *data)
{
    struct agent *agent = data;
    g_autoptr(GHashTable) silences = NULL;
    uint64_t now_ms = clock_boot_ms();
    agent->sweeps_idle = false;
    EACH_LOCAL_CHILD (view, agent->manager) {
        struct worker_use *use = view->status != NULL ? use_of(agent, view->name) : NULL;
        if (use == NULL) continue;
        agent_watch_idle(agent);
        bool serves = view->status->state == BROOD__CHILD_STATE__RUNNING &&
                      manager_admits_calls(agent->manager, view->name);
        if (use->incarnation != view->incarnation) {
            use->serves_ms = now_ms;
            use->retry_ms = 0;
        }
        use->incarnation = view->incarnation;
        if (!serves) use->serves_ms = now_ms + CHANNEL_RETRY_WITHIN_MS;
        else if (is_in_use_now(agent, view->name)) use->used_ms = now_ms;

        if (!is_report_due(agent, view, use, now_ms)) continue;
        record_connections(agent, view->status, use, &silences);
        if (!is_report_due(agent, view, use, now_ms)) continue;
        use->reported_ms = now_ms;
        agent_report_idle(agent, view->status);
    }
}

void agent_watch_idle(struct agent *agent)
{
    if (!agent->sweeps_idle) deadline_set(&agent->idle_sweep, clock_boot_ms() + SWEEP_MS);
    agent->sweeps_idle = true;
}
