/* reloads.h — what the servers know about a child's reload. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_RELOADS_H
#define BROOD_RAFT_FSM_STORE_RELOADS_H

#include "raft_fsm/store/state.h"

/* Whether a reload has been requested or has begun, and has no result yet. The child may serve
 * meanwhile, but is not up. */
static inline bool child_is_reloading(const struct child_record *child)
{
    const Brood__ChildAssigned *assigned = child->assigned;
    return assigned->reloading || assigned->reloaded_index < assigned->reload_index;
}

/* Why its newest reload has failed; NULL if it has not. Borrowed. */
static inline const char *child_reload_error(const struct child_record *child)
{
    return child_is_reloading(child) ? NULL : child->assigned->reload_error;
}

#endif
