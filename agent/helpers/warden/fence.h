/* fence.h — holds the node's lease, and stops, then kills, the processes that must not outlive it.
 * lease_clock.h computes when. Times are CLOCK_BOOTTIME. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_FENCE_H
#define BROOD_AGENT_HELPERS_WARDEN_FENCE_H

#include "agent/helpers/warden/process_table.h"

/* Sets the length of a lease. There is no lease before the first fence_set_lease. */
void fence_open(uint64_t lease_ms);
/* For a message on the lease socket. */
void fence_set_lease(const struct warden_lease *message);
/* For a message on the agent's main socket. It may be out of date, so it is ignored after a
 * renewal. */
void fence_restore_lease(const struct warden_lease *message);
/* The last message that was accepted; all zero before the first. */
const struct warden_lease *fence_lease(void);
/* The length of a lease, from that message or else from fence_open. */
uint64_t fence_lease_ms(void);

bool fence_allows_start(const struct warden_start *start);
/* The last moment for an exec. Once there has been a lease it applies to the first process of
 * every epoch: the request may have waited while the warden was paused, and its child may run
 * elsewhere by now. There is none for the restart of a child that outlives the lease. */
uint64_t fence_latest_start_ms(const struct warden_start *start);
/* Arms the timer for a new process. */
void fence_watch(const struct process *process);

/* Stops or kills a live process that ends with the lease, if it is time. */
void fence_enforce(struct process *process, uint64_t now_ms);
/* Call after fence_enforce on all processes. Notifies the agent that the lease has expired, and of
 * the processes that survived it. */
void fence_on_tick(uint64_t now_ms);
/* Is the lease so close to its end that this process must be stopping? */
bool fence_is_due(const struct process *process);
/* Whether an unkillable process has outlived a lease. A new lease does not change that, because the
 * child may be running elsewhere by now. */
bool fence_has_unkillable(void);
/* Whether any running process must stop when the lease expires. */
bool fence_is_needed(void);

#endif
