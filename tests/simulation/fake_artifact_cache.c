/* fake_artifact_cache.c — replaces agent/artifacts/cache.c. A download only takes time, and fails
 * if the text of its artifact is DAMAGED_ARTIFACT. Each agent begins with an empty cache. */
#include "agent/artifacts/cache.h"
#include "lib/model/spec/artifact.h"
#include "tests/simulation/loop.h"

#define DOWNLOAD_MAX (3 * SECOND)

struct artifact_cache {
    uv_loop_t *loop;
    GHashTable *present; /* a set of directories */
    GQueue waits;
};

/* Its event owns it. */
struct artifact_wait {
    struct artifact_cache *cache; /* NULL once it is cancelled */
    char *folder;
    bool is_damaged;
    artifact_fetched *done;
    void *data;
};

struct artifact_cache *artifact_cache_open(uv_loop_t *loop,
                                           const struct artifact_cache_options *options)
{
    (void)options;
    struct artifact_cache *cache = g_new0(struct artifact_cache, 1);
    cache->loop = loop;
    cache->present = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    return cache;
}

void artifact_wait_cancel(struct artifact_wait *wait)
{
    if (wait->cache != NULL) g_queue_remove(&wait->cache->waits, wait);
    wait->cache = NULL;
}

void artifact_cache_close(struct artifact_cache *cache)
{
    while (cache->waits.length > 0)
        artifact_wait_cancel(g_queue_peek_head(&cache->waits));
    g_hash_table_unref(cache->present);
    g_free(cache);
}

bool artifact_cache_has(struct artifact_cache *cache, const char *folder)
{
    return g_hash_table_contains(cache->present, folder);
}

static void wait_free(void *data)
{
    struct artifact_wait *wait = data;
    artifact_wait_cancel(wait);
    g_free(wait->folder);
    g_free(wait);
}

static void finish(void *data)
{
    struct artifact_wait *wait = data;
    g_autoptr(GError) error = NULL;
    if (wait->cache != NULL) {
        if (wait->is_damaged) error = g_error_new(G_FILE_ERROR, 0, "the archive is damaged");
        else g_hash_table_add(wait->cache->present, g_strdup(wait->folder));
        artifact_wait_cancel(wait);
        wait->done(error, wait->data);
    }
    wait_free(wait);
}

struct artifact_wait *artifact_cache_fetch(struct artifact_cache *cache,
                                           struct artifact_request *request, artifact_fetched *done,
                                           void *data)
{
    Brood__Artifact **artifacts = (Brood__Artifact **)request->artifacts->pdata;
    struct artifact_wait *wait = g_new(struct artifact_wait, 1);
    *wait =
        (struct artifact_wait){cache, artifacts_folder(artifacts, request->artifacts->len),
                               g_strcmp0(artifacts[0]->text, DAMAGED_ARTIFACT) == 0, done, data};
    artifact_request_free(request);
    g_queue_push_tail(&cache->waits, wait);
    moment delay =
        artifact_cache_has(cache, wait->folder) ? 0 : random_below(RANDOM_FILES, DOWNLOAD_MAX);
    loop_turn_in(cache->loop, delay, finish, wait_free, wait);
    return wait;
}

void artifact_cache_trim(struct artifact_cache *cache)
{
    (void)cache;
}

void artifact_cache_evict(struct artifact_cache *cache)
{
    (void)cache;
}
