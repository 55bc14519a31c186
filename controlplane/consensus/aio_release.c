#include "controlplane/consensus/aio_release.h"

#include <dlfcn.h>
#include <glib.h>
#include <sys/syscall.h>
#include <unistd.h>

typedef long (*syscall_function)(long number, ...);

static syscall_function next_syscall; /* the C library's */
static GThreadPool *releasing;
static gsize released;

/* Found at the first call, which may come from another library's constructor. */
static syscall_function find_next(void)
{
    syscall_function found = g_atomic_pointer_get(&next_syscall);
    if (found == NULL) {
        found = (syscall_function)dlsym(RTLD_NEXT, "syscall");
        if (found == NULL) _exit(127); /* a C library without it: nothing else would work either */
        g_atomic_pointer_set(&next_syscall, found);
    }
    return found;
}

/* It has no other error than a context that does not exist. */
static void release(void *context, void *data)
{
    (void)data;
    find_next()(SYS_io_destroy, context);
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

/* The C library's syscall(), under a name of our own since its declaration has no arguments to
 * speak of: the kernel takes six at most, and looks at those alone that the call has. */
long release_or_pass_on(long number, long a, long b, long c, long d, long e,
                        long f) __asm__("syscall");

long release_or_pass_on(long number, long a, long b, long c, long d, long e, long f)
{
    GThreadPool *pool = g_atomic_pointer_get(&releasing);
    if (number == SYS_io_destroy && pool != NULL && g_thread_pool_push(pool, (void *)a, NULL)) {
        g_atomic_pointer_add(&released, 1);
        return 0;
    }
    return find_next()(number, a, b, c, d, e, f);
}
