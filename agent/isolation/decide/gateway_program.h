/* gateway_program.h — the addresses in a private network, and how a runner starts its gateway
 * (docs/design/isolation.md#outbound-connections).
 *
 *     brood-gateway DIRECTORY [api] [RULE...]
 *
 * DIRECTORY has the OUTBOUND_FILE, `api` opens the servers that it lists, and the RULEs are those
 * of `isolation.allow`. A runner may be older than the gateway that it starts, so this interface
 * must stay compatible. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_GATEWAY_PROGRAM_H
#define BROOD_AGENT_ISOLATION_DECIDE_GATEWAY_PROGRAM_H

#define GATEWAY_PROGRAM "brood-gateway"
#define GATEWAY_API_ARGUMENT "api"
#define GATEWAY_TUN_FD 3 /* the child's TUN device, without packet information */
/* A stream socket. At the end of its input, the gateway delivers what is left and exits. It sends
 * single bytes, which are a gateway_notice. */
#define GATEWAY_CONTROL_FD 4
enum gateway_notice {
    GATEWAY_IDLE,    /* it exits for that reason */
    GATEWAY_LIMITED, /* the child has reached its share of the node's flows */
};
/* A file in which the successive gateways of a child note the refusals that they have logged. */
#define GATEWAY_REFUSALS_FD 5

/* In the agent's data directory. Each line has one of these prefixes, and then an address range. */
#define OUTBOUND_FILE "outbound"
#define OUTBOUND_NETWORK "network " /* one of the cluster's `node_networks` */
#define OUTBOUND_SERVER "server "   /* the address and port of a server's API */

/* All private networks have the same addresses, which never appear outside of them. RFC 7335
 * reserves this IPv4 prefix for such a use, so it cannot hide a real host. */
#define PRIVATE_IP4_PREFIX "192.0.0.0"
#define PRIVATE_IP4_MASK "255.255.255.248"
#define PRIVATE_IP4_GATEWAY "192.0.0.1"
#define PRIVATE_IP4_CHILD "192.0.0.2"
#define PRIVATE_IP4_ALIAS "192.0.0.3"    /* the first one; see resolv_conf.h */
#define PRIVATE_IP4_RESOLVER "192.0.0.6" /* libslirp's own, which the child cannot reach */
#define PRIVATE_IP6_PREFIX "fd62:726f:6f64::"
#define PRIVATE_IP6_PREFIX_BITS 64
#define PRIVATE_IP6_GATEWAY "fd62:726f:6f64::1"
#define PRIVATE_IP6_CHILD "fd62:726f:6f64::2"
#define PRIVATE_IP6_ALIAS "fd62:726f:6f64::3"
#define PRIVATE_IP6_RESOLVER "fd62:726f:6f64::6"
#define PRIVATE_MTU 65520

#endif
