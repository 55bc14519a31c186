#include "lib/model/outcome.h"

static const struct {
    const char *name;
    uint64_t timeout_ms;
} goals[GOALS] = {
    [GOAL_RUNNING] = {"running", 30000},
    [GOAL_READY] = {"running", 30000},
    [GOAL_MOVED] = {"moved", 30000},
    [GOAL_COMPLETED] = {"completed", UINT64_MAX / 4}, /* a job takes as long as it takes */
    [GOAL_STOPPED] = {"stopped", 30000},
    [GOAL_REMOVED] = {"removed", 30000},
    [GOAL_ERASED] = {"erased", 120000},     /* a shared bundle stays in a bucket for 45 s */
    [GOAL_RELOADED] = {"reloaded", 120000}, /* longer than a hook's timeout */
    [GOAL_RESTORED] = {"restored", 300000},
    [GOAL_DEPLOYED] = {"deployed", 300000}, /* a pause has no deadline, and CI must not hang */
    [GOAL_ROLLED_BACK] = {"rolled_back", 300000},
    [GOAL_DRAINED] = {"drained", 300000},
    [GOAL_SUPERVISOR_REMOVED] = {"removed", 300000},
    [GOAL_REBALANCED] = {"rebalanced", 300000},
    [GOAL_SERVER_JOINED] = {"joined", 300000},
    [GOAL_MACHINE_REMOVED] = {"removed", 300000},
};

const char *goal_name(enum goal goal)
{
    return goals[goal].name;
}

uint64_t goal_timeout_ms(enum goal goal)
{
    return goals[goal].timeout_ms;
}

bool goal_is_of_rollout(enum goal goal)
{
    return goal == GOAL_DEPLOYED || goal == GOAL_ROLLED_BACK;
}

bool outcome_is_reached(Brood__Verdict__Outcome outcome)
{
    return outcome == OUTCOME(SUCCEEDED) || outcome == OUTCOME(NOT_TRIED) ||
           outcome == OUTCOME(KILLED) || outcome == OUTCOME(STATE_LOST);
}
