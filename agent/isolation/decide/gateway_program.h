/* gateway_program.h — the addresses in a private network, and how a runner starts its gateway
 * (docs/design/isolation.md#outbound-connections).
 *
 *     brood-gateway DIRECTORY [PORT...]
 *
 * DIRECTORY has the NODE_ADDRESSES_FILE, and each PORT is allowed on the nodes. A runner may be
 * older than the gateway that it starts, so this interface must stay compatible. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_GATEWAY_PROGRAM_H
#define BROOD_AGENT_ISOLATION_DECIDE_GATEWAY_PROGRAM_H

#define GATEWAY_PROGRAM "brood-gateway"
#define GATEWAY_TUN_FD 3     /* the child's TUN device, without packet information */
#define GATEWAY_CONTROL_FD 4 /* a pipe; at its end, the gateway delivers what is left and exits */

/* In the agent's data directory: the IP addresses of the cluster's nodes, one on each line. */
#define NODE_ADDRESSES_FILE "node-addresses"

/* All private networks have the same addresses, which never appear outside of them. RFC 7335
 * reserves this IPv4 prefix for such a use, so it cannot hide a real host. */
#define PRIVATE_IP4_PREFIX "192.0.0.0"
#define PRIVATE_IP4_MASK "255.255.255.248"
#define PRIVATE_IP4_GATEWAY "192.0.0.1"
#define PRIVATE_IP4_CHILD "192.0.0.2"
#define PRIVATE_IP4_RESOLVER "192.0.0.3"
#define PRIVATE_IP6_PREFIX "fd62:726f:6f64::"
#define PRIVATE_IP6_PREFIX_BITS 64
#define PRIVATE_IP6_GATEWAY "fd62:726f:6f64::1"
#define PRIVATE_IP6_CHILD "fd62:726f:6f64::2"
#define PRIVATE_IP6_RESOLVER "fd62:726f:6f64::3"
#define PRIVATE_MTU 65520

#endif
