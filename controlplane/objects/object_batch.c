#include "controlplane/objects/object_batch.h"
#include "lib/base/compare.h"
#include <stdatomic.h>
#include <stdlib.h>

#define THREADS 8

struct batch {
    object_task *task;
    void *data;
    GError *_Atomic error; /* the first */
};

GArray *object_batch_new(void)
{
    return g_array_new(FALSE, FALSE, sizeof(struct object_name));
}

void object_listing_add(GArray *listing, const struct object_name *name)
{
    uint64_t hash = object_name_hash(name);
    g_array_append_val(listing, hash);
}

void object_ids_sort(GArray *ids)
{
    g_array_sort(ids, compare_uint64s);
}

bool object_ids_contain(const GArray *ids, uint64_t id)
{
    return ids->len > 0 && bsearch(&id, ids->data, ids->len, sizeof id, compare_uint64s) != NULL;
}

bool object_listing_has(const GArray *listing, const struct object_name *name)
{
    const struct object_name bundle = object_bundle_name(name->id);
    return object_ids_contain(listing, object_name_hash(name)) ||
           object_ids_contain(listing, object_name_hash(&bundle));
}

static void run_task(void *name, void *data)
{
    struct batch *batch = data;
    GError *error = NULL, *none = NULL;
    if (batch->error == NULL) batch->task(name, batch->data, &error);
    if (error != NULL && !atomic_compare_exchange_strong(&batch->error, &none, error))
        g_error_free(error);
}

bool object_batch_run(const GArray *names, object_task *task, void *data, GError **error)
{
    if (names->len == 0) return true;
    struct batch batch = {task, data, NULL};
    GThreadPool *pool = g_thread_pool_new(run_task, &batch, THREADS, FALSE, NULL);
    for (guint i = 0; i < names->len; i++)
        g_thread_pool_push(pool, &g_array_index(names, struct object_name, i), NULL);
    g_thread_pool_free(pool, FALSE, TRUE);
    if (batch.error == NULL) return true;
    g_propagate_error(error, batch.error);
    return false;
}
