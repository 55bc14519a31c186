#include "agent/helpers/warden/kernel/memory_lock.h"
#include "agent/helpers/warden/warden_log.h"
#include <errno.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#ifndef MCL_ONFAULT
#define MCL_ONFAULT 4
#endif
#ifndef MADV_POPULATE_READ
/* Linux 5.14; an error before that, and then pages come when they are used. */
#define MADV_POPULATE_READ 22
#endif

extern const char __executable_start[], edata[]; /* the linker's */

void memory_lock(void)
{
    if (mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) != 0) {
        log_warning("cannot lock memory: %s", log_why(errno));
        return;
    }
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    uintptr_t start = (uintptr_t)__executable_start & ~(page - 1);
    madvise((void *)start, (uintptr_t)edata - start, MADV_POPULATE_READ);
}
