/* process_tag.h — a number that a process passes on to all its descendants, whichever cgroup,
 * session or namespace they enter. It is stored as the soft RLIMIT_LOCKS, which Linux inherits but
 * has not enforced since 2.4.25. Any process can change its own tag, so a tag alone must not grant
 * anything. libc alone, no allocation, any thread. See docs/design/processes.md. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_PROCESS_TAG_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_PROCESS_TAG_H

#include <stdint.h>
#include <sys/types.h>

/* Tags the calling process; 0 changes nothing. Safe after fork. It has no effect if the hard limit
 * is lower, or on a 32-bit kernel. */
void process_tag_set(uint64_t tag);
/* Returns 0 if the process has no tag or does not exist. */
uint64_t process_tag_get(pid_t pid);

#endif
