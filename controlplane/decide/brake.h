/* brake.h — holds back moves when many nodes are lost at once. Pure; times are CLOCK_BOOTTIME in
 * milliseconds.
 *
 * A failed switch or an isolated leader looks like the death of many nodes, and their children
 * would all be started on the rest. So when more than half of the nodes, and at least three, are
 * lost within one lease, nothing moves for a minute. A node that returns in time keeps its
 * children. Silent nodes count too: leases of nodes that vanish together end up to a fifth of a
 * lease apart, and the first must already be held. The brake is not replicated; a new leader waits
 * out every lease again and reaches the same decision. */
#ifndef BROOD_CONTROLPLANE_DECIDE_BRAKE_H
#define BROOD_CONTROLPLANE_DECIDE_BRAKE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BRAKE_MS 60000

/* A plain value; all zero at first. */
struct brake {
    uint64_t until_ms; /* moves are held until then; 0: they are not */
    bool spent;        /* it has already held once for this outage */
};

struct brake_count {
    size_t nodes;   /* that were alive one lease ago */
    size_t missing; /* of these: silent, or lost since */
    size_t over;    /* of these: whose lease has ended */
};

/* Whether moves are held at `now_ms`. */
bool brake_look(struct brake *brake, uint64_t now_ms, const struct brake_count *count);

#endif
