/* network.h — the network between simulated machines. Each direction of each link can be cut,
 * slow or lossy. Machines are numbered by network_add. */
#ifndef BROOD_SIMULATION_NETWORK_H
#define BROOD_SIMULATION_NETWORK_H

#include "tests/simulation/world.h"

#define NETWORK_MACHINES_MAX 16

void network_open(void);
/* A cut link silently drops messages. Cuts are counted: each must be undone. */
void network_cut(unsigned from, unsigned to);
void network_heal(unsigned from, unsigned to);
bool network_is_cut(unsigned from, unsigned to);
/* Adds `delay` to every message on the link, or removes a delay that was added before. */
void network_change_delay(unsigned from, unsigned to, moment delay, bool add);
/* Whether the link has been neither cut, slow nor lossy since that moment. */
bool network_is_good_since(unsigned from, unsigned to, moment since);
/* The faults that a link applies to each message. All zero means a healthy link. */
struct network_conditions {
    moment delay_max;    /* maximum delay added to a message */
    unsigned lost;       /* per mille */
    unsigned duplicated; /* per mille; only where the message allows it */
};
void network_set_conditions(const struct network_conditions *conditions);

/* How a message travels. */
enum network_way {
    NETWORK_STREAM,  /* in order: lost only when the link is cut (libraft's connections) */
    NETWORK_MESSAGE, /* independent: may be lost or reordered (HTTP, datagrams) */
};
/* Calls `deliver(data)` as `receiver` when the message arrives, or `discard(data)` if it is
 * lost. Returns false if it was lost at once. */
bool network_send(unsigned from, unsigned to, enum network_way way, struct process *receiver,
                  void (*deliver)(void *data), void (*discard)(void *data), void *data);
/* Should this message be sent twice? */
bool network_duplicates(void);

#endif
