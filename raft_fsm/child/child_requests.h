/* child_requests.h — requests to one child, from a user or from a rollout: start, stop, restart,
 * move, signal, reload and remove. Pure. */
#ifndef BROOD_RAFT_FSM_CHILD_CHILD_REQUESTS_H
#define BROOD_RAFT_FSM_CHILD_CHILD_REQUESTS_H

#include "raft_fsm/store/state.h"

/* Whether the request is valid for this child now; sets `fault` if not. Ignores the request's name
 * and condition. */
bool child_request_check(const struct state *state, const struct child_record *child,
                         const Brood__ChildRequest *command, struct fault *fault);
/* Carries out a valid request, and returns whether anything has changed. The caller must hold a
 * reference to `old`, the stored record. */
bool child_request_apply(struct state *state, const struct child_record *old,
                         const Brood__ChildRequest *command);
/* Stops a child that has a node for a requested restart, without waiting for a surge replica. The
 * caller stores `next`. */
void child_begin_restart(struct state *state, struct child_record *next);
/* Whether the child's spec and its agent support a reload, whatever its state. Sets `fault` if not.
 */
bool child_check_can_reload(const struct state *state, const struct child_record *child,
                            struct fault *fault);
/* Whether the child is a sleeping key, and the request needs its process. child_request_check
 * refuses such a request, so the server wakes the key first. */
bool child_request_needs_worker(const struct child_record *child,
                                const Brood__ChildRequest *command);
/* For such a request: returns false with a fault if it would be refused after the wake-up too. */
bool child_request_check_asleep(const struct state *state, const struct child_record *child,
                                const Brood__ChildRequest *command, struct fault *fault);

#endif
