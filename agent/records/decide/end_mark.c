#include "agent/records/decide/end_mark.h"
#include "lib/base/message.h"
#include <glib.h>

#define ENDED (1u << 24)
#define LIMIT_REACHED (1u << 16)
#define FAILURE_SHIFT 8
#define BYTE 0xffu

uint32_t end_mark_of(const Brood__ChildStatus *status)
{
    uint32_t state = status->state, failure = status->failure;
    g_assert(status->ended && state <= BYTE && failure <= BYTE);
    return ENDED | (status->limit_reached ? LIMIT_REACHED : 0) | failure << FAILURE_SHIFT | state;
}

void end_mark_apply(Brood__ChildStatus *status, uint32_t mark)
{
    if ((mark & ENDED) == 0) return;
    MESSAGE_SET(status, ended, TRUE);
    MESSAGE_SET(status, state, (Brood__ChildState)(mark & BYTE));
    status->failure = (Brood__ChildStatus__Failure)(mark >> FAILURE_SHIFT & BYTE);
    status->has_failure = status->failure != BROOD__CHILD_STATUS__FAILURE__NONE;
    status->has_limit_reached = status->limit_reached = (mark & LIMIT_REACHED) != 0;
    status->ready = status->has_pid = status->has_restart_at = status->unkillable = FALSE;
    status->pid = 0;
    status->restart_at = 0;
    string_set(&status->reason,
               "exited while the node's disk was full, so the details were not recorded");
}
