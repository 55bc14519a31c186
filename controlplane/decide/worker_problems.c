#include "controlplane/decide/worker_problems.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/worker_places.h"
#include <inttypes.h>

#define NEAR_PERCENT 80
#define ALARM_OVERDUE_MS 10000

/* Why the worker of this name does not handle its alarm. For g_free. */
static char *explain_delay(const struct state *state, const struct workload *service,
                           const char *name, uint64_t date_ms)
{
    struct fault fault;
    if (!key_check_wake(state, service, key_name_key(name), &fault)) return g_strdup(fault.detail);
    const struct child_record *worker = state_child(state, name);
    const struct key_record *sleeper = state_sleeper(state, name);
    if (child_serves(worker)) return g_strdup("the worker is running, but has not handled it");
    if (worker != NULL && !worker->rare->awaits_place) return g_strdup(worker_failure_text(worker));
    if (sleeper != NULL && key_failure(sleeper) != NULL) return g_strdup(key_failure(sleeper));
    bool pauses = sleeper != NULL && sleeper->wake_at_ms > date_ms;
    if (pauses || (worker == NULL && service_has_free_place(state, service->name)))
        return g_strdup("it was not handled at the last attempt");
    return g_strdup_printf("it waits for another worker to give way (on_demand.max_running is %u)",
                           on_demand_limits(service).max_running);
}

static void find_overdue_alarm(struct problem_list *list, const struct state *state,
                               const struct workload *service, uint64_t now_ms)
{
    if (service->stopped || !service->wanted->spec->channel) return;
    struct pending_alarm alarm = service_first_alarm(state, service->name);
    if (alarm.worker == NULL || alarm.at_ms + ALARM_OVERDUE_MS > state_date_of(state, now_ms))
        return;
    g_autofree char *cause =
        explain_delay(state, service, alarm.worker, state_date_of(state, now_ms));
    problem_raise(list, PROBLEM_WAKEUPS_OVERDUE, service->name,
                  "the alarm of %s, or a message to it, is overdue: %s", alarm.worker, cause);
}

/* `near` describes the other limits that are nearly reached, and may be empty. */
static void report_saturation(struct problem_list *list, const struct state *state,
                              const struct workload *service, const char *near)
{
    g_autofree char *cause = service_explain_saturation(state, service->name);
    Brood__ClusterProblem *problem =
        problem_raise(list, PROBLEM_WORKERS_REFUSED, service->name, "requests were refused: %s%s%s",
                      cause, near[0] != '\0' ? "; also, " : "", near);
    problem_advise(problem, "%s",
                   on_demand_limits(service).idle_ms == 0
                       ? "raise the limit, stop workers, or set on_demand.idle above 0"
                       : SATURATION_ADVICE);
}

void worker_problems_find(struct problem_list *list, const struct state *state,
                          const struct workload *service, struct worker_refusals refusals,
                          uint64_t now_ms)
{
    find_overdue_alarm(list, state, service, now_ms);
    Brood__OnDemand limits = on_demand_limits(service);
    struct key_totals totals = state_key_totals(state, service->name);
    bool is_recent = refusals.release == service->wanted->release &&
                     now_ms < refusals.last_ms + WORKER_REFUSAL_MS;
    const struct {
        const char *field, *what;
        uint64_t used, limit;
    } uses[] = {
        {"max_workers", "keys exist", totals.awake + totals.asleep, limits.max_workers},
        {"max_state_bytes", "bytes are stored", totals.state_bytes, limits.max_state_bytes},
    };
    g_autoptr(GString) near = g_string_new(NULL);
    for (size_t i = 0; i < G_N_ELEMENTS(uses); i++) {
        if (uses[i].used * 100 < uses[i].limit * NEAR_PERCENT) continue;
        if (near->len > 0) g_string_append(near, ", and ");
        g_string_append_printf(near, "%" PRIu64 " of %" PRIu64 " %s (on_demand.%s)", uses[i].used,
                               uses[i].limit, uses[i].what, uses[i].field);
    }
    if (service_is_saturated(state, service->name)) {
        report_saturation(list, state, service, near->str);
        return;
    }
    if (near->len == 0 && is_recent && refusals.is_write)
        g_string_append(near, "a state would have exceeded on_demand.max_state_bytes");
    if (near->len == 0) return;
    if (is_recent)
        problem_raise(list, PROBLEM_WORKERS_REFUSED, service->name, "requests were refused: %s",
                      near->str);
    else problem_raise(list, PROBLEM_WORKER_LIMIT_NEAR, service->name, "%s", near->str);
}
