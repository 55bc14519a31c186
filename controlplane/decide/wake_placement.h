/* wake_placement.h — chooses the node of a worker before the command that wakes it is proposed, so
 * that one log entry both wakes and assigns it (docs/design/workers.md#waking). Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_WAKE_PLACEMENT_H
#define BROOD_CONTROLPLANE_DECIDE_WAKE_PLACEMENT_H

#include "controlplane/decide/scheduler.h"

/* The choices for one batch of commands, each of which counts for the later ones. Set `state` and
 * zero the rest. The state must not change until wake_placement_clear. */
struct wake_placement {
    const struct state *state;
    struct scheduler *scheduler; /* made for the first choice */
    GPtrArray *workers;          /* the provisional records that the scheduler borrows */
};
void wake_placement_clear(struct wake_placement *placement);

/* Returns the node for the worker that `request` would create or wake, borrowed from the state.
 * Returns NULL if the request does neither, or if the worker cannot be placed now. */
const struct node_record *wake_placement_choose(struct wake_placement *placement,
                                                const Brood__KeyRequest *request);

#endif
