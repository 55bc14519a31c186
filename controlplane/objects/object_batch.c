#include "controlplane/objects/object_batch.h"
#include "lib/base/compare.h"
#include "lib/base/hash.h"
#include <stdlib.h>

#define THREADS 8

struct batch {
    object_task *task;
    void *data;
};

GArray *object_batch_new(void)
{
    return g_array_new(FALSE, FALSE, sizeof(struct object_name));
}

static uint64_t hash_of(const struct object_name *name)
{
    return hash_string(HASH_INIT, object_text_of(name).text);
}

void object_listing_add(GArray *listing, const struct object_name *name)
{
    uint64_t hash = hash_of(name);
    g_array_append_val(listing, hash);
}

void object_listing_sort(GArray *listing)
{
    g_array_sort(listing, compare_uint64s);
}

static bool has_hash(const GArray *listing, uint64_t hash)
{
    return listing->len > 0 &&
           bsearch(&hash, listing->data, listing->len, sizeof hash, compare_uint64s) != NULL;
}

bool object_listing_has(const GArray *listing, const struct object_name *name)
{
    const struct object_name bundle = object_bundle_name(name->id);
    return has_hash(listing, hash_of(name)) || has_hash(listing, hash_of(&bundle));
}

static void run_task(void *name, void *data)
{
    const struct batch *batch = data;
    batch->task(name, batch->data);
}

void object_batch_run(const GArray *names, object_task *task, void *data)
{
    if (names->len == 0) return;
    struct batch batch = {task, data};
    GThreadPool *pool = g_thread_pool_new(run_task, &batch, THREADS, FALSE, NULL);
    for (guint i = 0; i < names->len; i++)
        g_thread_pool_push(pool, &g_array_index(names, struct object_name, i), NULL);
    g_thread_pool_free(pool, FALSE, TRUE);
}
