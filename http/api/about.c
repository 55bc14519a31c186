#include "http/api/about.h"
#include "http/api/handlers.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/workload.h"

bool about_read(struct request *request, enum about_need need)
{
    const char *text = request_parameter(request, "about");
    if (text == NULL)
        return need != ABOUT_REQUIRED || response_problem(request, FAULT_INVALID, "/about",
                                                          "query parameter 'about' is required");
    struct fault fault = {.code = FAULT_NONE};
    const struct state *state = request_read_lock(request);
    selection_free(request->about);
    request->about = selection_new(state, text);
    if (selection_is_readable(request->about, state, request->caller.rules, &fault) &&
        need != ABOUT_HISTORY && !selection_exists(request->about, state))
        fault_set(&fault, FAULT_NOT_FOUND, "",
                  "service, child, rollout, supervisor or node '%s' not found", text);
    request_read_unlock(request);
    return fault.code == FAULT_NONE || response_fault(request, &fault);
}

static void add_workload(Brood__Selection *response, const struct state *state, const char *name,
                         const struct spec *spec)
{
    Brood__Selection__Workload *workload = message_new(&brood__selection__workload__descriptor);
    workload->name = g_strdup(name);
    workload->job = spec_is_job(spec) || spec->scheduled;
    workload->finished = spec_is_job(spec) && !spec->scheduled;
    g_autoptr(GPtrArray) children = workload_children(state, name);
    EACH_POINTER (const struct child_record, child, children)
        workload->finished &= child->state == BROOD__CHILD_STATE__COMPLETED ||
                              child->state == BROOD__CHILD_STATE__FAILED;
    workload->finished &= children->len > 0;
    MESSAGE_APPEND(response, workloads, workload);
}

void about_resolve(struct request *request)
{
    if (!about_read(request, ABOUT_REQUIRED)) return;
    message_autofree Brood__Selection *response = message_new(&brood__selection__descriptor);
    response->kind = request->about->kind;
    response->name = g_strdup(request->about->name);
    /* Names are not secret. Omitting some would make an operation on all of them look complete. */
    if (response->kind == SELECTS(SUPERVISOR)) {
        const struct state *state = request_read_lock(request);
        struct workload workload;
        EACH_CHILD (child, walk_supervised(state, response->name))
            if (state_workload(state, child->name, &workload) && workload.child != NULL)
                add_workload(response, state, child->name, child->spec);
        EACH_SERVICE (service, state, NULL)
            if (selection_has_service(request->about, service))
                add_workload(response, state, service->name, service->spec);
        request_read_unlock(request);
    }
    response_message(request, MHD_HTTP_OK, &response->base);
}
