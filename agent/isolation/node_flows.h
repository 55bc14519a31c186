/* node_flows.h — connects a child's flow_share to the kernel. The calling thread must be in the
 * node's network namespace. */
#ifndef BROOD_AGENT_ISOLATION_NODE_FLOWS_H
#define BROOD_AGENT_ISOLATION_NODE_FLOWS_H

#include "agent/isolation/decide/flow_share.h"

/* Initially zero, except for `share.sockets_max`. */
struct outbound_flows {
    struct flow_share share;
    uint64_t read_until_ms; /* for how long `share.node` is current */
};

/* Brings the share up to date, for a child that has this many sockets open. */
void node_flows_update(struct outbound_flows *flows, unsigned sockets);
/* Confines a socket that has no port yet to the ports that the child may use, if the kernel can. */
void node_flows_confine(const struct outbound_flows *flows, int socket);

#endif
