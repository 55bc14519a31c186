/* traffic.c — /v1/traffic: the requests and errors that the proxies have reported. */
#include "http/api/handlers.h"
#include "http/api/name_filter.h"
#include "http/api/traffic_history.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "raft_fsm/store/workloads.h"

struct traffic_query {
    const struct request *request;
    const struct state *state;
};

static bool is_selected(const char *name, uint64_t create_index, void *data)
{
    const struct traffic_query *query = data;
    const struct workload *workload = state_workload(query->state, name);
    return workload != NULL && workload->create_index == create_index &&
           selection_has_service(query->request->about, workload) &&
           access_service(query->request->caller.rules, BROOD__RULE__RIGHT__READ, workload, NULL);
}

/* The proxies count by workload, so a sum for a key, a replica or a node would always be 0. */
static bool check_selection(struct request *request, const struct state *state, struct fault *fault)
{
    const struct selection *about = request->about;
    if (about == NULL || about->kind == SELECTS(APPLICATION) || about->kind == SELECTS(ROLLOUT))
        return true;
    if (about->kind != SELECTS(NODE) && state_workload(state, about->name) != NULL) return true;
    return fault_set(
        fault, FAULT_INVALID, "/about",
        "requests are counted only for workloads and applications, and '%s' is neither",
        about->name);
}

void traffic_get(struct request *request)
{
    if (!name_filter_read(request, ABOUT_OPTIONAL)) return;
    struct traffic_history *history = request->thread->server->traffic_history;
    traffic_history_advance(history, http_thread_status(request->thread)->term, clock_boot_ms());
    struct traffic_query query = {.request = request, .state = request_read_lock(request)};
    struct fault fault;
    message_autofree Brood__Traffic *traffic = NULL;
    if (check_selection(request, query.state, &fault))
        traffic = traffic_history_sum(history, clock_wall_ms(), is_selected, &query);
    request_read_unlock(request);
    if (traffic != NULL) response_message(request, MHD_HTTP_OK, &traffic->base);
    else response_fault(request, &fault);
}
