#include "http/api/blob_probe.h"
#include "controlplane/objects/object_references.h"
#include "http/core/thread_state.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/object_settings.h"

#define RESPONSE_MS 2000
#define OBJECTS_RESPONSE_MS 3000 /* the server waits for its next comparison with the state */

static void read_list(struct blob_probe *probe, const struct call_response *response)
{
    g_autoptr(cJSON) list = json_parse(response->body, response->size, NULL);
    const cJSON *items = cJSON_GetObjectItem(list, "items");
    if (items != NULL)
        probe->missing = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    probe->lacks_more = cJSON_IsString(cJSON_GetObjectItem(list, "next_cursor"));
    JSON_EACH (blob, items) {
        const char *sum = json_string(blob, "sha256");
        if (sum != NULL) g_hash_table_add(probe->missing, g_strdup(sum));
    }
}

static void on_blobs(struct call_response *response, void *data)
{
    struct blob_probe *probe = data;
    if (g_steal_pointer(&probe->call) == NULL) return; /* it was cancelled */
    blob_probe_clear(probe);
    probe->has_result = true;
    probe->lacks_objects = probe->will_lack_objects;
    if (response->status == MHD_HTTP_OK) read_list(probe, response);
    if (probe->done != NULL) probe->done(probe->request);
}

/* A server whose state is behind does not know what it lacks, hence min_index. */
static void send_call(struct blob_probe *probe, struct call_request call)
{
    g_autofree char *path =
        g_strdup_printf("%smin_index=%" G_GUINT64_FORMAT, call.path, probe->index);
    call.method = "GET";
    call.path = path;
    call.data = probe;
    probe->call = call_send(probe->request->thread->client, &call);
}

static void ask_for_blobs(struct blob_probe *probe, const char *server)
{
    send_call(probe, (struct call_request){.server = server,
                                           .path = "/v1/blobs?stale&missing&limit=1000&",
                                           .timeout_ms = RESPONSE_MS,
                                           .done = on_blobs});
}

static void on_objects(struct call_response *response, void *data)
{
    struct blob_probe *probe = data;
    if (g_steal_pointer(&probe->call) == NULL) return;
    probe->will_lack_objects = response->status != MHD_HTTP_NO_CONTENT;
    ask_for_blobs(probe, response->server);
}

static bool has_objects_on_disks(const struct state *state)
{
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    return settings != NULL && object_settings_use_disks(settings) &&
           object_references_may_exist(state);
}

bool blob_probe_is_needed(const struct state *state)
{
    return state_next_blob(state, NULL) != NULL || has_objects_on_disks(state);
}

void blob_probe_send(struct blob_probe *probe, struct request *request, const struct state *state,
                     const Brood__ServerRecord *server)
{
    if (probe->call != NULL) return;
    probe->request = request;
    probe->index = state_index(state);
    probe->will_lack_objects = false;
    if (!has_objects_on_disks(state)) {
        ask_for_blobs(probe, server->http);
        return;
    }
    send_call(probe, (struct call_request){.server = server->http,
                                           .path = "/v1/objects?",
                                           .timeout_ms = OBJECTS_RESPONSE_MS,
                                           .done = on_objects});
}

void blob_probe_clear(struct blob_probe *probe)
{
    g_clear_pointer(&probe->call, client_cancel);
    g_clear_pointer(&probe->missing, g_hash_table_unref);
}
