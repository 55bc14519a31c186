#include "controlplane/consensus/aio_release.h"
#include "lib/base/threads/job_pool.h"

#include <glib.h>
#include <linux/aio_abi.h>

/* The names that `ld --wrap=io_destroy` gives to libraft's function and to ours. */
int __real_io_destroy(aio_context_t context);
int __wrap_io_destroy(aio_context_t context);

static struct job_pool *releasing;
static gsize released;

/* io_destroy fails only for a context that does not exist. */
static void release(void *context)
{
    __real_io_destroy((aio_context_t)context);
}

void aio_release_begin(void)
{
    if (g_atomic_pointer_get(&releasing) != NULL) return;
    struct job_pool *pool = job_pool_open(NULL, 1);
    if (!g_atomic_pointer_compare_and_exchange(&releasing, NULL, pool)) job_pool_close(pool);
}

uint64_t aio_release_count(void)
{
    return g_atomic_pointer_add(&released, 0);
}

int __wrap_io_destroy(aio_context_t context)
{
    struct job_pool *pool = g_atomic_pointer_get(&releasing);
    if (pool == NULL) return __real_io_destroy(context);
    job_pool_submit(pool, release, NULL, (void *)context);
    g_atomic_pointer_add(&released, 1);
    return 0;
}
