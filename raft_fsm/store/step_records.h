/* step_records.h — the record of what a deployment has done, and of what it has undone. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_STEP_RECORDS_H
#define BROOD_RAFT_FSM_STORE_STEP_RECORDS_H

#include "raft_fsm/store/deployments.h"

/* Preserves the steps in `forward_steps` of their changes. Call it on an active deployment from
 * deployment_edit, before a reversal replaces the steps. */
void deployment_record_forward_steps(const struct state *state, struct deployment *deployment);
/* The forward steps, followed by the undo steps, as Brood__DeploymentStep *. The caller unrefs the
 * array, which owns them. Cost: O(steps). */
GPtrArray *deployment_describe_steps(const struct state *state,
                                     const struct deployment *deployment);

#endif
