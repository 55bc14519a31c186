/* conditions.c — conditional requests: If-Match and If-None-Match. */
#include "raft_fsm/commands/handlers.h"

bool check_condition(const Brood__Condition *condition, uint64_t modify_index, struct fault *fault)
{
    if (condition == NULL) return true;
    if (condition->absent && modify_index != 0) {
        return fault_set(fault, FAULT_PRECONDITION, "",
                         "the resource already exists, and this request may only create it");
    }
    if (condition->present && modify_index == 0) {
        return fault_set(
            fault, FAULT_PRECONDITION, "",
            "the resource does not exist, and this request applies only to an existing one");
    }
    if (condition->has_modify_index && condition->modify_index != modify_index) {
        if (modify_index == 0)
            return fault_set(
                fault, FAULT_PRECONDITION, "",
                "the resource does not exist, but the request expects index %" G_GUINT64_FORMAT,
                condition->modify_index);
        return fault_set(fault, FAULT_PRECONDITION, "",
                         "the resource has changed: the request expects index %" G_GUINT64_FORMAT
                         ", but the current index is %" G_GUINT64_FORMAT,
                         condition->modify_index, modify_index);
    }
    return true;
}
