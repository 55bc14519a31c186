#include "http/handling/wait_parameters.h"

#include "http/core/request_input.h"
#include "http/core/response.h"
#include <string.h>

static bool is_of_process(enum goal goal)
{
    return goal == GOAL_RUNNING || goal == GOAL_MOVED || goal == GOAL_COMPLETED ||
           goal == GOAL_STOPPED;
}

/* Whether ?wait may name `goal` instead of the route's own. */
static bool is_alternative(const struct request *request, enum goal goal)
{
    enum goal own = request->goal;
    if (request->route->asks_outcome) {
        if (own == GOAL_RUNNING) return goal < GOAL_DRAINED;
        if (own == GOAL_DEPLOYED && goal == GOAL_ROLLED_BACK) return true;
    }
    if (own == GOAL_DEPLOYED) return goal == GOAL_COMPLETED && request->route->scope != SCOPE_CHILD;
    if (own == GOAL_ERASED) return goal == GOAL_REMOVED;
    return is_of_process(own) && is_of_process(goal);
}

/* GOAL_NONE if the value is invalid for the request. */
static enum goal parse_goal(const struct request *request, const char *value)
{
    enum goal own = request->goal;
    if (value == NULL || *value == '\0' || strcmp(value, "true") == 0 ||
        strcmp(value, goal_name(own)) == 0)
        return own;
    if (strcmp(value, "running") == 0 && (own == GOAL_MOVED || goal_is_of_rollout(own))) return own;
    if (strcmp(value, "stopped") == 0 && request->route->method == HTTP_DELETE) return own;
    for (enum goal goal = GOAL_RUNNING; goal < GOALS; goal++)
        if (strcmp(value, goal_name(goal)) == 0 && is_alternative(request, goal)) return goal;
    return GOAL_NONE;
}

bool wait_parameters_read(struct request *request, struct wait_parameters *wait)
{
    enum goal goal = parse_goal(request, request_parameter(request, "wait"));
    *wait = (struct wait_parameters){.goal = goal, .timeout_ms = goal_timeout_ms(goal)};
    if (goal == GOAL_NONE)
        return response_problem(request, FAULT_INVALID, "/wait",
                                "query parameter 'wait' has an invalid value; omit the value, or "
                                "use '%s'",
                                goal_name(request->goal));
    if (goal != GOAL_READY) wait->stable_ms = STABLE_DEFAULT_MS;
    if (!request_number(request, "timeout_ms", 0, LIMIT_WAIT_MS, &wait->timeout_ms)) return false;
    if (goal_is_of_rollout(request->goal)) return true; /* its policy has the stable_ms */
    return request_number(request, "stable_ms", 0, LIMIT_WAIT_MS, &wait->stable_ms);
}

bool wait_check(struct request *request)
{
    struct wait_parameters wait;
    return request->goal == GOAL_NONE || request->target.parameter_count == 0 ||
           wait_parameters_read(request, &wait);
}
