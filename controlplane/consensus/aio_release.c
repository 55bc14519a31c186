#include "controlplane/consensus/aio_release.h"

#include <glib.h>
#include <linux/aio_abi.h>

/* The names that `ld --wrap=io_destroy` gives to libraft's function and to ours. */
int __real_io_destroy(aio_context_t context);
int __wrap_io_destroy(aio_context_t context);

static GThreadPool *releasing;
static gsize released;

/* It has no other error than a context that does not exist. */
static void release(void *context, void *data)
{
    (void)data;
    __real_io_destroy((aio_context_t)context);
}

void aio_release_begin(void)
{
    if (g_atomic_pointer_get(&releasing) != NULL) return;
    GThreadPool *pool = g_thread_pool_new(release, NULL, 1, FALSE, NULL);
    if (!g_atomic_pointer_compare_and_exchange(&releasing, NULL, pool))
        g_thread_pool_free(pool, FALSE, FALSE);
}

uint64_t aio_release_count(void)
{
    return g_atomic_pointer_add(&released, 0);
}

int __wrap_io_destroy(aio_context_t context)
{
    GThreadPool *pool = g_atomic_pointer_get(&releasing);
    if (pool == NULL || !g_thread_pool_push(pool, (void *)context, NULL))
        return __real_io_destroy(context);
    g_atomic_pointer_add(&released, 1);
    return 0;
}
