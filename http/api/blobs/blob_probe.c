#include "http/api/blobs/blob_probe.h"
#include "http/http_thread.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"

#define RESPONSE_MS 2000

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

static void on_response(struct call_response *response, void *data)
{
    struct blob_probe *probe = data;
    if (g_steal_pointer(&probe->call) == NULL) return; /* it was cancelled */
    blob_probe_clear(probe);
    probe->has_result = true;
    if (response->status == MHD_HTTP_OK) read_list(probe, response);
    if (probe->done != NULL) probe->done(probe->request);
}

void blob_probe_send(struct blob_probe *probe, struct request *request,
                     const Brood__ServerRecord *server)
{
    if (probe->call != NULL) return;
    /* A server whose state is behind does not know what it lacks, hence min_index. */
    g_autofree char *path =
        g_strdup_printf("/v1/blobs?stale&missing&limit=1000&min_index=%" G_GUINT64_FORMAT,
                        request->response.shown_index);
    const struct call_request call = {.method = "GET",
                                      .server = server->http,
                                      .path = path,
                                      .timeout_ms = RESPONSE_MS,
                                      .data = probe,
                                      .done = on_response};
    probe->request = request;
    probe->call = call_send(request->thread->client, &call);
}

void blob_probe_clear(struct blob_probe *probe)
{
    g_clear_pointer(&probe->call, client_cancel);
    g_clear_pointer(&probe->missing, g_hash_table_unref);
}
