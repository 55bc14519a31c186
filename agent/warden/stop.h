/* stop.h — how children are ended: on request, when a stop takes too long, and by the fence. */
#ifndef BROOD_AGENT_WARDEN_STOP_H
#define BROOD_AGENT_WARDEN_STOP_H

#include "agent/warden/table.h"

/* The lease before the first WARDEN_LEASE: none, of `lease_ms`. */
void stop_open(uint64_t lease_ms);
void stop_take_lease(const struct warden_lease *message);
uint64_t stop_lease_end_ms(void);
/* Until when a child may be executed: until what may not outlive the lease is killed. That holds
 * for the others too, once there has been a lease: a request may have waited for a halted warden,
 * and its name runs elsewhere by then. */
uint64_t stop_latest_start_ms(bool fenced);
/* Whether something lives that the end of the lease should have killed. */
bool stop_has_unkillable(void);
/* Whether a child may be started now. */
bool stop_allows_start(bool fenced, int64_t shutdown_ms);

/* Sees to it that a new child is ended in time. */
void stop_watch(const struct process *process);
void stop_child(const struct warden_stop *message);
/* The main process has ended and others of the child live: asks those to end as well. They have the
 * time of the stop that is under way; of one that ended by itself `shutdown_ms`, less after a
 * crash. */
void stop_rest(struct process *process);
void stop_signal(const struct warden_signal *message);
/* Asks all that have not been asked yet to end, by their own signals and within their own
 * times. */
void stop_all(void);
/* Does what is due. */
void stop_on_tick(uint64_t now_ms);

#endif
