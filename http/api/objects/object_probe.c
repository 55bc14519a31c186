#include "http/api/objects/object_probe.h"
#include "controlplane/objects/object_references.h"
#include "http/core/thread_state.h"
#include "lib/client/call.h"
#include "raft_fsm/store/object_settings.h"

#define RESPONSE_MS 3000 /* the server waits for its next comparison with the state */

static void on_response(struct call_response *response, void *data)
{
    struct object_probe *probe = data;
    if (g_steal_pointer(&probe->call) == NULL) return; /* it was cancelled */
    if (response->status == MHD_HTTP_NO_CONTENT) probe->result = PROBE_COMPLETE;
    else if (response->status == MHD_HTTP_CONFLICT) probe->result = PROBE_COPYING;
    else probe->result = PROBE_SILENT;
    if (probe->done != NULL) probe->done(probe->request);
}

bool object_probe_is_needed(const struct state *state)
{
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    return settings != NULL && object_settings_use_disks(settings) &&
           object_references_may_exist(state);
}

/* A server whose state is behind does not know what it lacks, hence min_index. */
void object_probe_send(struct object_probe *probe, struct request *request,
                       const struct state *state, const Brood__ServerRecord *server)
{
    if (probe->call != NULL) return;
    g_autofree char *path =
        g_strdup_printf("/v1/objects?min_index=%" G_GUINT64_FORMAT, state_index(state));
    const struct call_request call = {.method = "GET",
                                      .server = server->http,
                                      .path = path,
                                      .timeout_ms = RESPONSE_MS,
                                      .data = probe,
                                      .done = on_response};
    probe->request = request;
    probe->call = call_send(request->thread->client, &call);
}

void object_probe_cancel(struct object_probe *probe)
{
    g_clear_pointer(&probe->call, client_cancel);
}
