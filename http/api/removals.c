/* removals.c — removes an application, or several workloads, as a whole. */
#include "http/api/handlers.h"
#include "http/api/rollouts.h"
#include "http/request_input.h"
#include "http/request_write.h"
#include "http/response.h"
#include "http/waiting.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/rollouts.h"

static void removal_done(struct request *request, struct apply_result *result)
{
    g_autofree char *id =
        result->rollout != 0 ? request_rollout_id(request, result->rollout) : NULL;
    Brood__Removal response = BROOD__REMOVAL__INIT;
    response.workloads = (char **)result->removed->pdata;
    response.n_workloads = result->removed->len;
    response.rollout = id;
    request->response.shown_index = result->index;
    if (wait_begin(request, result, MHD_HTTP_OK, &response.base)) return;
    response_message(request, request->dry_run ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED, &response.base);
}

void removals_delete_application(struct request *request)
{
    if (!request_check_empty(request)) return;
    Brood__RemoveWorkloads command = BROOD__REMOVE_WORKLOADS__INIT;
    command.application = (char *)request->arguments[0];
    request_write(request, COMMAND(REMOVE_WORKLOADS, .remove_workloads = &command), removal_done);
}

void removals_remove_workloads(struct request *request)
{
    message_autofree Brood__RemovalRequest *body =
        request_decode(request, &brood__removal_request__descriptor);
    if (body == NULL) return;
    if (body->n_names > LIMIT_RELEASE_ENTRIES) {
        response_problem(request, FAULT_INVALID, "/names", "'names' exceeds the limit of %d items",
                         LIMIT_RELEASE_ENTRIES);
        return;
    }
    for (size_t i = 0; i < body->n_names; i++) {
        struct fault fault;
        g_autofree char *field = g_strdup_printf("/names/%zu", i);
        if (child_name_check(body->names[i], field, &fault)) continue;
        response_fault(request, &fault);
        return;
    }
    Brood__RemoveWorkloads command = BROOD__REMOVE_WORKLOADS__INIT;
    MESSAGE_BORROW(&command, names, body);
    request_write(request, COMMAND(REMOVE_WORKLOADS, .remove_workloads = &command), removal_done);
}
