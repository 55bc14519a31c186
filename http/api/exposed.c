/* exposed.c — /v1/proxy/routes: what a proxy needs to find the exposed processes. */
#include "raft_fsm/store/exposed.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "lib/model/auth/secret_sealing.h"

void exposed_get(struct request *request)
{
    const struct state *state = request_read_lock(request);
    message_autofree Brood__Routes *shown = state_routes(state, request->caller.rules);
    g_autofree char *key = g_strdup(state_route_secrets_key(state));
    request_read_unlock(request);
    const struct secret_keys *keys = request->thread->server->options.secret_keys;
    EACH_REPEATED (Brood__RouteWorkload, workload, shown, workloads) {
        if (secret_keys_mix(keys, key, &workload->secret)) continue;
        response_problem(request, FAULT_UNAVAILABLE, "",
                         "this server lacks the secrets key %s: add it to the key file, or run "
                         "'brood secret reseal' if it is lost",
                         key);
        return;
    }
    response_message(request, MHD_HTTP_OK, &shown->base);
}
