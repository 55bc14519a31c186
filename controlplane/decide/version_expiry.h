/* version_expiry.h — finds the versions that have expired while their children did not write. Pure.
 *
 * The leader walks over all lists, a page at each tick. An index by the time of the next expiry
 * would cost memory for every sleeping key, and would have to be rebuilt when a rule changes. */
#ifndef BROOD_CONTROLPLANE_DECIDE_VERSION_EXPIRY_H
#define BROOD_CONTROLPLANE_DECIDE_VERSION_EXPIRY_H

#include "raft_fsm/store/state.h"

/* It begins zeroed. Times are steady time. */
struct version_expiry {
    char *after; /* the cursor of the walk in progress, or NULL */
    uint64_t began_ms, resume_ms;
};
void version_expiry_clear(struct version_expiry *expiry);

/* Examines the next page, if one is due, and adds at most one command. Cost: O(page). */
void version_expiry_tick(struct version_expiry *expiry, const struct state *state,
                         uint64_t steady_ms, GPtrArray *commands);

#endif
