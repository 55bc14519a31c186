/* memory_lock.h — locks the warden's memory, so that the fence never waits for a disk. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_MEMORY_LOCK_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_MEMORY_LOCK_H

/* Locks pages as they are touched, and reads the whole program in. A failure is only logged. Call
 * it again after fork. */
void memory_lock(void);

#endif
