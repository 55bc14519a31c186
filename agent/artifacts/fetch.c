#include "agent/artifacts/fetch.h"
#include "lib/base/each.h"
#include "lib/base/message.h"

struct artifact_fetch {
    GQueue parts; /* the struct fetch_part that have not ended */
    artifact_fetched *done;
    void *data;
};

struct fetch_part {
    struct artifact_fetch *fetch;
    struct artifact_wait *wait;
};

void artifact_fetch_cancel(struct artifact_fetch *fetch)
{
    for (struct fetch_part *part; (part = g_queue_pop_head(&fetch->parts)) != NULL; g_free(part))
        artifact_wait_cancel(part->wait);
    g_free(fetch);
}

/* The first error ends the fetch. */
static void on_part_fetched(const GError *error, void *data)
{
    g_autofree struct fetch_part *part = data;
    struct artifact_fetch *fetch = part->fetch;
    g_queue_remove(&fetch->parts, part);
    if (error == NULL && fetch->parts.length > 0) return;
    struct artifact_fetch ended = *fetch;
    artifact_fetch_cancel(fetch);
    ended.done(error, ended.data);
}

static struct artifact_request *request_new(const struct artifact_fetcher *fetcher,
                                            const Brood__ArtifactSet *set)
{
    struct artifact_request *request = g_new0(struct artifact_request, 1);
    request->artifacts = g_ptr_array_new_with_free_func(message_free);
    EACH_REPEATED (const Brood__Artifact, artifact, set, artifacts)
        g_ptr_array_add(request->artifacts, message_copy(&artifact->base));
    g_autofree char *path = g_strdup_printf("/v1/agents/%s/blobs/", fetcher->node);
    request->blob_urls = session_urls(fetcher->session, path);
    request->credentials.tls = fetcher->tls;
    return request;
}

struct artifact_fetch *artifact_fetch_begin(const struct artifact_fetcher *fetcher,
                                            Brood__ArtifactSet *const *sets, size_t count,
                                            artifact_fetched *done, void *data)
{
    struct artifact_fetch *fetch = g_new(struct artifact_fetch, 1);
    *fetch = (struct artifact_fetch){G_QUEUE_INIT, done, data};
    for (size_t i = 0; i < count; i++) {
        struct fetch_part *part = g_new(struct fetch_part, 1);
        part->fetch = fetch;
        part->wait = artifact_cache_fetch(fetcher->cache, request_new(fetcher, sets[i]),
                                          on_part_fetched, part);
        g_queue_push_tail(&fetch->parts, part);
    }
    return fetch;
}
