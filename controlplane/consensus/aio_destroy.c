#include "controlplane/consensus/aio_destroy.h"
#include "lib/base/threads/job_pool.h"

#include <glib.h>
#include <linux/aio_abi.h>

/* The names that `ld --wrap=io_destroy` gives to libraft's function and to ours. */
int __real_io_destroy(aio_context_t context);
int __wrap_io_destroy(aio_context_t context);

static struct job_pool *destroy_pool;
static gsize destroyed;

/* io_destroy fails only for a context that does not exist. */
static void destroy(void *context)
{
    __real_io_destroy((aio_context_t)context);
}

void aio_destroy_begin(void)
{
    if (g_atomic_pointer_get(&destroy_pool) != NULL) return;
    struct job_pool *pool = job_pool_open(NULL, 1);
    if (!g_atomic_pointer_compare_and_exchange(&destroy_pool, NULL, pool)) job_pool_close(pool);
}

uint64_t aio_destroy_count(void)
{
    return g_atomic_pointer_add(&destroyed, 0);
}

int __wrap_io_destroy(aio_context_t context)
{
    struct job_pool *pool = g_atomic_pointer_get(&destroy_pool);
    if (pool == NULL) return __real_io_destroy(context);
    job_pool_submit(pool, destroy, NULL, (void *)context);
    g_atomic_pointer_add(&destroyed, 1);
    return 0;
}
