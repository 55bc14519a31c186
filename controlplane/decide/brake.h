/* brake.h — when so many nodes are lost at once that the fault is more likely here. Pure; times are
 * CLOCK_BOOTTIME in milliseconds.
 *
 * A switch that fails, or a leader that hears nobody, looks like the death of every node. Then half
 * of the cluster would be started on the other half. So when more than half of the nodes, and at
 * least three, are lost within one lease, nothing is moved for a minute: who comes back in time
 * finds its children where they were. A node that is silent counts already, because those that
 * vanished together end their leases up to a fifth of one apart, and the first must be held too.
 * Nothing of this is replicated: a new leader waits for every lease anew, and then sees the same.
 */
#ifndef BROOD_CONTROLPLANE_DECIDE_BRAKE_H
#define BROOD_CONTROLPLANE_DECIDE_BRAKE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BRAKE_MS 60000

/* A plain value; all zero at first. */
struct brake {
    uint64_t until_ms; /* moves are held until then; 0: they are not */
    bool spent;        /* it has held for those that are still missing */
};

struct brake_count {
    size_t nodes;   /* that were alive one lease ago */
    size_t missing; /* of these: silent, or lost since */
    size_t over;    /* of these: whose lease has ended */
};

/* Whether moves are held at `now_ms`. */
bool brake_look(struct brake *brake, uint64_t now_ms, const struct brake_count *count);

#endif
