/* oom_kills.h — reads how many of a child's processes the kernel has killed for lack of memory. The
 * kernel does not say which ones. libc alone, no allocation; any thread. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_OOM_KILLS_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_OOM_KILLS_H

#include "agent/helpers/warden/protocol.h"

struct oom_kills {
    enum warden_oom cause; /* WARDEN_OOM_NONE if there were none, or if that is unknown */
    uint16_t count;        /* wraps around, so compare it only for equality */
};

/* `events` is the content of memory.events. Pure. */
struct oom_kills oom_kills_parse_cgroup2(const char *events);
/* `directory` is the child's cgroup in the memory hierarchy. */
struct oom_kills oom_kills_read_cgroup1(const char *directory);

#endif
