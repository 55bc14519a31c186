/* restart_policy.h — whether and when a child is restarted. Agents and servers apply the same
 * rules, which docs/reference/restarts.md describes. Pure, and safe on any thread. Times are in
 * milliseconds. Delays are computed with integers, so that every server gets the same result.
 *
 * A child's *streak* is the number of its consecutive failures, including the latest one. */
#ifndef BROOD_LIB_MODEL_RESTART_POLICY_H
#define BROOD_LIB_MODEL_RESTART_POLICY_H

#include "lib/model/schema/spec.pb-c.h"
#include "lib/model/schema/status.pb-c.h"
#include <stdint.h>

/* The shortest delay in a crash loop, even if backoff.max is lower. Every start and exit is written
 * to Raft's log, so a loop needs some limit on its rate. */
#define RESTART_LOOP_MIN_MS 100

/* These return the spec's settings or the defaults, borrowed and never NULL. */
const Brood__Backoff *restart_backoff(const Brood__ChildSpec *spec);
const Brood__RestartLimit *restart_limit(const Brood__ChildSpec *spec);

/* Whether the spec's `restart` calls for another process after an exit, regardless of any limit. */
bool restart_is_wanted(const Brood__ChildSpec *spec, bool has_succeeded);
/* Whether a process ran long enough to end the streak, however it exited. */
bool restart_run_ends_streak(const Brood__ChildSpec *spec, uint64_t ran_ms);
/* Whether a successful exit came so soon that the restart after it counts as a failure. */
bool restart_success_is_early(const Brood__ChildSpec *spec, uint64_t ran_ms);
/* Whether the streak exceeds the spec's `retries`. */
bool restart_is_out_of_retries(const Brood__ChildSpec *spec, uint32_t streak);
/* Whether the streak exceeds restart_limit.max, which defines a crash loop. */
bool restart_is_looping(const Brood__ChildSpec *spec, uint32_t streak);

/* Returns the delay before the next start, from backoff.min to restart_longest_delay_ms.
 * `reschedules` is the number of consecutive times, including this one, that the servers have had
 * to choose a node for the failing child; 0 for an ordinary restart. `seed` sets the jitter. */
uint64_t restart_delay_ms(const Brood__ChildSpec *spec, uint32_t streak, uint32_t reschedules,
                          uint64_t seed);
/* Returns backoff.max, unless backoff.min or RESTART_LOOP_MIN_MS is longer. */
uint64_t restart_longest_delay_ms(const Brood__ChildSpec *spec);
/* Returns a seed for one exit of one process. Seeds are well distributed, so that children that
 * crash together do not restart together. */
uint64_t restart_seed(const char *name, uint64_t epoch, uint32_t incarnation);

/* Drops the restarts that are at least `width_ms` old, and returns the number that remain. NULL is
 * an empty window. */
size_t restart_window_count(Brood__RestartWindow *window, uint64_t width_ms, uint64_t now_ms);
/* Records a restart, which may be in the future. Creates `*window` if it is NULL; the caller frees
 * it with message_free. */
void restart_window_add(Brood__RestartWindow **window, uint64_t at_ms);

#endif
