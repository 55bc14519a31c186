/* awaited_keys.h — gets the keys running for which other children wait, or else ends those waits
 * (docs/design/workers.md#lent-places). Pure. store/worker_places.h has the limits.
 *
 * `service` names an on-demand service. Times are in milliseconds. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_AWAITED_KEYS_H
#define BROOD_RAFT_FSM_ROLLOUT_AWAITED_KEYS_H

#include "raft_fsm/store/state.h"

/* After this time, a stored call is refused if its recipient has no prospect of room. */
#define AWAITED_ROOM_MS 30000

/* Returns false with a fault if an agent's list exceeds a limit. Accepts NULL. */
bool awaited_calls_check(const Brood__AwaitedCalls *awaited, struct fault *fault);
/* Call once a valid request from `node` is applied and its letters are delivered. Stores whom its
 * child waits for, and gives those keys their precedence. */
void awaited_keys_follow(struct state *state, const char *node, const Brood__StateRequest *request);

/* Whether awaited_keys_run_timer would change something. Cost: O(awaited keys of the service) while
 * other sleepers wait for their turn, or a call waits for room. */
bool awaited_keys_are_due(const struct state *state, const char *service, uint64_t steady_ms,
                          uint64_t date_ms);
/* Wakes one awaited sleeper out of turn, or refuses the calls to one key that gets no room. Returns
 * false if neither is due. */
bool awaited_keys_run_timer(struct state *state, const char *service);

#endif
