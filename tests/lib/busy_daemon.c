#include "tests/lib/busy_daemon.h"

#include <dlfcn.h>
#include <microhttpd.h>
#include <stdatomic.h>
#include <stdlib.h>

static atomic_bool is_busy;

void busy_daemon_set(bool busy)
{
    is_busy = busy;
}

enum MHD_Result MHD_get_timeout(struct MHD_Daemon *daemon, MHD_UNSIGNED_LONG_LONG *timeout)
{
    enum MHD_Result (*truth)(struct MHD_Daemon *, MHD_UNSIGNED_LONG_LONG *) = NULL;
    *(void **)&truth = dlsym(RTLD_NEXT, "MHD_get_timeout");
    if (truth == NULL) abort();
    if (!is_busy) return truth(daemon, timeout);
    *timeout = 0;
    return MHD_YES;
}
