#include "controlplane/decide/worker_problems.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/store/keys.h"
#include <inttypes.h>

#define NEAR_PERCENT 80

void worker_problems_find(struct problem_list *list, const struct state *state,
                          const struct service_record *service, struct worker_refusals refusals,
                          uint64_t now_ms)
{
    Brood__OnDemand limits = worker_limits(service);
    struct key_totals totals = state_key_totals(state, service->name);
    bool is_recent =
        refusals.revision == service->revision && now_ms < refusals.last_ms + WORKER_REFUSAL_MS;
    const struct {
        const char *field, *what;
        uint64_t used, limit;
    } uses[] = {
        {"max_workers", "keys exist", totals.awake + totals.asleep, limits.max_workers},
        {"max_running", "workers are awake", totals.awake, limits.max_running},
        {"max_state_bytes", "bytes are stored", totals.state_bytes, limits.max_state_bytes},
    };
    g_autoptr(GString) near = g_string_new(NULL);
    for (size_t i = 0; i < G_N_ELEMENTS(uses); i++) {
        if (uses[i].used * 100 < uses[i].limit * NEAR_PERCENT) continue;
        if (near->len > 0) g_string_append(near, ", and ");
        g_string_append_printf(near, "%" PRIu64 " of %" PRIu64 " %s (on_demand.%s)", uses[i].used,
                               uses[i].limit, uses[i].what, uses[i].field);
    }
    if (near->len == 0 && is_recent && refusals.is_write)
        g_string_append(near, "a state would have exceeded on_demand.max_state_bytes");
    if (near->len == 0) return;
    if (is_recent)
        problem_raise(list, PROBLEM_WORKERS_REFUSED, service->name, "requests were refused: %s",
                      near->str);
    else problem_raise(list, PROBLEM_WORKER_LIMIT_NEAR, service->name, "%s", near->str);
}
