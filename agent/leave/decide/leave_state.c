#include "agent/leave/decide/leave_state.h"

#define TO(state) (1u << LEAVE_##state)

bool leave_state_may_follow(enum leave_state from, enum leave_state to)
{
    static const unsigned successors[LEAVE_STATES] = {
        [LEAVE_STAYING] = TO(RESTARTING) | TO(REQUESTED),
        [LEAVE_RESTARTING] = TO(REQUESTED),
        /* Without a live child, there is nothing to announce. */
        [LEAVE_REQUESTED] = TO(ANNOUNCING) | TO(STOPPING),
        [LEAVE_ANNOUNCING] = TO(AWAITING_SURGE) | TO(STOPPING),
        [LEAVE_AWAITING_SURGE] = TO(STOPPING),
        [LEAVE_STOPPING] = TO(SAVING),
        [LEAVE_SAVING] = TO(TIMED_OUT) | TO(HANDING_OVER),
        [LEAVE_HANDING_OVER] = TO(REPORTING),
        [LEAVE_REPORTING] = TO(UNSAVED) | TO(DONE),
    };
    return (successors[from] & 1u << to) != 0;
}

bool leave_state_is_possible(enum leave_state state, bool has_listed, bool any_alive)
{
    if (state > LEAVE_REQUESTED && !has_listed) return false;
    /* The servers start a child elsewhere as soon as the lease is released. */
    return !any_alive || state < LEAVE_HANDING_OVER;
}
