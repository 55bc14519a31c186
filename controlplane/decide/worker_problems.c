#include "controlplane/decide/worker_problems.h"
#include "raft_fsm/child/workers.h"
#include <inttypes.h>

#define NEAR_PERCENT 80

void worker_problems_find(struct problem_list *list, const struct state *state,
                          const struct service_record *service, struct worker_refusals refusals,
                          uint64_t now_ms)
{
    Brood__OnDemand limits = worker_limits(service);
    struct service_counts counts = state_service_counts(state, service);
    const struct {
        const char *field, *what;
        uint64_t used, limit;
    } uses[] = {
        {"max_workers", "keys exist", counts.replicas + counts.sleeping, limits.max_workers},
        {"max_running", "workers are awake", counts.replicas, limits.max_running},
        {"max_state_bytes", "bytes are stored", counts.state_bytes, limits.max_state_bytes},
    };
    g_autoptr(GString) near = g_string_new(NULL);
    for (size_t i = 0; i < G_N_ELEMENTS(uses); i++) {
        if (uses[i].used * 100 < uses[i].limit * NEAR_PERCENT) continue;
        if (near->len > 0) g_string_append(near, ", and ");
        g_string_append_printf(near, "%" PRIu64 " of %" PRIu64 " %s (on_demand.%s)", uses[i].used,
                               uses[i].limit, uses[i].what, uses[i].field);
    }
    if (near->len == 0) return;
    if (refusals.revision == service->revision && now_ms < refusals.last_ms + WORKER_REFUSAL_MS)
        problem_raise(list, PROBLEM_WORKERS_REFUSED, service->name, "requests were refused: %s",
                      near->str);
    else problem_raise(list, PROBLEM_WORKER_LIMIT_NEAR, service->name, "%s", near->str);
}
