#include "controlplane/objects/object_batch.h"

#define THREADS 8

struct batch {
    object_task *task;
    void *data;
};

GArray *object_batch_new(void)
{
    return g_array_new(FALSE, FALSE, sizeof(struct object_name));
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
