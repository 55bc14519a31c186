/* flow_share.h — counts the connections and UDP flows that one child has made through its node, and
 * decides on the next one (docs/design/isolation.md#sharing-the-nodes-ports). Pure; one thread.
 *
 * A flow counts for one to two minutes, because the kernel keeps its port and its entry in the
 * connection tracking table for about that long after its end. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_FLOW_SHARE_H
#define BROOD_AGENT_ISOLATION_DECIDE_FLOW_SHARE_H

#include "agent/isolation/decide/packets.h"
#include <glib.h>

#define FLOW_PERIOD_MS 60000
#define FLOW_SOCKETS_MAX 4096 /* that are open at a time */

/* What the node's kernel has. A number is 0 if it is unknown. */
struct node_flows {
    uint16_t first_port, last_port; /* ip_local_port_range */
    bool confines_ports;            /* a socket can be confined to a part of that range */
    uint64_t tracked, tracked_max;  /* nf_conntrack_count and nf_conntrack_max */
};

/* Initially zero. It holds memory until two periods have passed without a datagram. */
struct flow_share {
    /* The owner keeps these current. */
    struct node_flows node;
    unsigned sockets, sockets_max; /* that are open; the latter is at most FLOW_SOCKETS_MAX */

    /* Private. */
    uint64_t period;
    struct flow_period {
        uint64_t flows;
        GHashTable *datagrams; /* the set of their flows, or NULL */
    } current, previous;
};

/* Forgets old flows. Call it before the other functions. */
void flow_share_advance(struct flow_share *share, uint64_t now_ms);
/* Whether the child may make a further connection. If so, counts it. */
bool flow_share_admit_connection(struct flow_share *share);
/* The same for a datagram. One of a known flow is always admitted, and not counted. */
bool flow_share_admit_datagram(struct flow_share *share, const struct packet_header *header);

/* The highest port that the child's next socket may get; 0 if the range is unknown. The more flows
 * a child has, the lower this is. The ports above it are left to smaller holders and to the node.
 */
uint16_t flow_share_last_port(const struct flow_share *share);
/* Whether it has so many flows that a lack of ports is of its own making. */
bool flow_share_is_large(const struct flow_share *share);

#endif
