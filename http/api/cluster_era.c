/* cluster_era.c — the requests of controlplane/server/era_exchange.h. They need no leader. */
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"

#include <string.h>

/* For g_free; NULL if it is not known. A server that has had no leader since it started has an
 * empty state, and knows the id only from its server.json. */
static char *find_cluster_id(struct http_thread *thread)
{
    const struct state *state = shared_state_read(thread->plane->state);
    g_autofree char *id = g_strdup(state_settings(state).cluster_id);
    shared_state_done(thread->plane->state);
    if (id[0] != '\0') return g_steal_pointer(&id);

    const struct http_options *options = &thread->server->options;
    if (options->self_json == NULL) return NULL;
    g_autofree char *text = options->self_json(options->self_data);
    if (text == NULL) return NULL;
    struct fault fault;
    message_autofree Brood__ServerSelf *self = (Brood__ServerSelf *)json_decode_tolerant(
        &brood__server_self__descriptor, text, strlen(text), &fault);
    return self != NULL ? g_strdup(self->cluster_id) : NULL;
}

/* For message_free. Returns NULL after responding with a problem. */
static Brood__ServerEra *find_own_era(struct request *request)
{
    message_autofree Brood__ServerEra *era = message_new(&brood__server_era__descriptor);
    era->cluster_id = find_cluster_id(request->thread);
    MESSAGE_SET(era, era_id, request->thread->plane->era_id);
    if (era->cluster_id != NULL && era->era_id != ERA_UNKNOWN) return g_steal_pointer(&era);
    response_problem(request, FAULT_UNAVAILABLE, "", "this server is not part of a cluster yet");
    return NULL;
}

void cluster_get_era(struct request *request)
{
    message_autofree Brood__ServerEra *own = find_own_era(request);
    if (own != NULL) response_message(request, MHD_HTTP_OK, &own->base);
}

void cluster_put_era(struct request *request)
{
    message_autofree Brood__ServerEra *announced =
        request_decode_tolerant(request, &brood__server_era__descriptor);
    if (announced == NULL) return;
    if (announced->cluster_id == NULL) {
        response_problem(request, FAULT_INVALID, "/cluster_id", "'cluster_id' is required");
        return;
    }
    if (!announced->has_era_id) {
        response_problem(request, FAULT_INVALID, "/era_id", "'era_id' is required");
        return;
    }
    message_autofree Brood__ServerEra *own = find_own_era(request);
    if (own == NULL) return;
    if (g_strcmp0(announced->cluster_id, own->cluster_id) != 0) {
        response_problem(request, FAULT_CONFLICT, "/cluster_id",
                         "this server belongs to another cluster");
        return;
    }
    if (announced->era_id > own->era_id)
        request->thread->plane->announced_era_id = announced->era_id;
    response_no_content(request);
}
