/* worker_health.h — whether the workers of an on-demand service work
 * (docs/design/workers.md#failing-workers). Pure; the state's lock guards it.
 *
 * All times are steady times in milliseconds. Pointers are borrowed until the state changes. */
#ifndef BROOD_RAFT_FSM_STORE_WORKER_HEALTH_H
#define BROOD_RAFT_FSM_STORE_WORKER_HEALTH_H

#include "lib/model/outcome.h"
#include "raft_fsm/store/keys.h"

/* A program without a readiness check is reported as running even if it is about to crash. This is
 * how long it must run to remove that doubt. */
#define WORKER_SETTLE_MS 2000
/* A search among the sleepers of a service gives up after this many keys. */
#define SLEEPERS_EXAMINED_MAX 1000

/* Identifies a spec, unlike the number of a release, which depends on the application. Never 0. */
uint32_t spec_fingerprint(const struct spec *spec);
/* Whether the worker serves, and its process has been running for at least `duration_ms`. */
bool worker_has_served_for(const struct child_record *worker, uint64_t duration_ms,
                           uint64_t now_ms);
/* Whether the worker serves, and has recovered from any earlier failure. */
bool worker_is_sound(const struct child_record *worker, uint64_t now_ms);
/* Whether the worker has failed, keeps crashing or cannot be placed, or did so before and has not
 * served since. A single crash that a restart repairs does not count. */
bool worker_is_failing(const struct child_record *worker, uint64_t now_ms);
/* Whether the worker is sound, or worked the last time and has not failed since. */
bool worker_is_healthy(const struct child_record *worker, uint64_t now_ms);

/* What is wrong with a worker that does not work. Borrowed. */
const char *worker_failure_text(const struct child_record *worker);
/* Whether a request should go on waiting for an awake worker (docs/design/workers.md#waking).
 * Returns PENDING if so, or if the worker serves. Otherwise returns FAILED, UNPLACED or BLOCKED (by
 * max_running), and sets `fault` to the cause. A request gets one new start: only failures after
 * the index `since`, at which it began to wait, count. Cost: O(nodes) if no node fits, else O(1).
 */
Brood__Verdict__Outcome worker_start_outcome(const struct state *state,
                                             const struct child_record *worker, uint64_t since,
                                             uint64_t now_ms, struct fault *fault);
/* The same for the key of this name, which may be asleep or not exist. In a full service, a
 * worker that has failed may give way before the request sees its record. */
Brood__Verdict__Outcome key_start_outcome(const struct state *state, const char *name,
                                          uint64_t since, uint64_t now_ms, struct fault *fault);

/* Whether a release or a drain is waiting for the child to fall asleep (child/sleep_wait.h). */
bool child_is_left_to_sleep(const struct child_record *child);

/* Whether some key is known to have worked with the spec of this fingerprint, or any if it is 0.
 * Cost: O(awake workers) at worst. */
bool service_has_working_key(const struct state *state, const char *service, uint32_t spec);
/* If a sleeper has failed and no key of the service is free of failures, returns the sleeper that
 * failed last. Otherwise returns NULL. */
const struct key_record *service_total_failure(const struct state *state, const char *service,
                                               uint64_t now_ms);
/* A sleeper whose recent failure deserves an operator's attention, or NULL. Anybody can mistype a
 * key, so keys that have never worked count only if there are several. */
const struct key_record *service_recent_failure(const struct state *state, const char *service,
                                                uint64_t now_ms);
/* If several keys have recently crashed and then fallen asleep, returns one of them, or else NULL.
 * None of them may have been awake for long enough to count as failing. */
const struct key_record *service_recent_crashes(const struct state *state, const char *service,
                                                uint64_t now_ms);
/* The failure of its temporary key or of its downloads, if that has failed the release of the
 * service's present spec and no key has worked since; or NULL. Borrowed. */
const Brood__FailingChild *service_failed_trial(const struct state *state, const char *service);

#endif
