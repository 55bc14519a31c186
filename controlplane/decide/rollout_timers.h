/* rollout_timers.h — times stable_ms and deadline_ms of the active rollouts. Pure; times are
 * CLOCK_BOOTTIME in milliseconds.
 *
 * Only the leader counts, by its own clock, and a new leader counts from zero. So neither time ever
 * ends early, and an outage of the servers neither passes a child nor fails a rollout. */
#ifndef BROOD_CONTROLPLANE_DECIDE_ROLLOUT_TIMERS_H
#define BROOD_CONTROLPLANE_DECIDE_ROLLOUT_TIMERS_H

#include "raft_fsm/store/state.h"

struct rollout_timers;
struct rollout_timers *rollout_timers_new(void);
void rollout_timers_free(struct rollout_timers *timers);
/* Forgets everything: for a server that has just been elected. */
void rollout_timers_clear(struct rollout_timers *timers);

/* Appends a command (commands.h) for each rollout that is deferred or whose time is up, and does
 * so again until that is applied. Call about every 100 ms. Cost: O(active rollouts + steps in
 * progress of those that have changed). */
void rollout_timers_tick(struct rollout_timers *timers, const struct state *state, uint64_t now_ms,
                         GPtrArray *commands);

#endif
