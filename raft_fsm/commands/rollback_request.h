/* rollback_request.h — decides which releases a request for a rollback undoes, and what it returns
 * to. The permission check, the dry run and the command all use this one plan. Pure. */
#ifndef BROOD_RAFT_FSM_COMMANDS_ROLLBACK_REQUEST_H
#define BROOD_RAFT_FSM_COMMANDS_ROLLBACK_REQUEST_H

#include "raft_fsm/rollout/rollback.h"

/* Fills in `*rollback`, which needs rollback_clear even if the request is refused with a fault.
 * Checks no permission. */
bool rollback_plan(const struct state *state, const Brood__RolloutRequest *request,
                   struct rollback *rollback, struct fault *fault);

/* Identifies a plan by its releases, whose content never changes. The progress of a rollout
 * therefore does not invalidate the id, but every new release of the application does. */
uint64_t rollback_plan_id(const struct state *state, const Brood__RolloutRequest *request,
                          const struct rollback *rollback);

#endif
