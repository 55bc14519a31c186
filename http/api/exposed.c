/* exposed.c — /v1/proxy/routes: what a proxy needs to find the exposed processes. */
#include "raft_fsm/store/exposed.h"
#include "http/api/handlers.h"
#include "http/response.h"
#include "lib/base/message.h"

void exposed_get(struct request *request)
{
    const struct state *state = request_read_lock(request);
    message_autofree Brood__Routes *shown = state_routes(state, request->caller.rules);
    request_read_unlock(request);
    response_message(request, MHD_HTTP_OK, &shown->base);
}
