/* packet_filter.h — decides which IP packets of an isolated child may leave its private network
 * (docs/design/isolation.md#outbound-connections). The packets are hostile. Pure; any thread.
 *
 * IPv4 addresses are mapped to IPv6, as in ::ffff:10.0.0.1. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_PACKET_FILTER_H
#define BROOD_AGENT_ISOLATION_DECIDE_PACKET_FILTER_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

/* The arrays are borrowed. */
struct packet_rules {
    const struct in6_addr *nodes; /* sorted by packet_compare_addresses */
    size_t node_count;
    const uint16_t *allowed_ports; /* on the nodes */
    size_t port_count;
    bool is_local; /* this node would deliver the packet to itself; see packet_may_open_socket */
};

enum packet_verdict {
    PACKET_PASSES,
    PACKET_IS_REFUSED, /* its destination is forbidden; see packet_write_refusal */
    PACKET_IS_DROPPED, /* it is anything but a plain TCP or UDP packet */
};

/* Whether the packet could begin to send to an address, which it then stores: it is a UDP datagram,
 * or the first segment of a TCP connection. */
bool packet_may_open_socket(const uint8_t *packet, size_t size, struct in6_addr *address);
enum packet_verdict packet_judge(const struct packet_rules *rules, const uint8_t *packet,
                                 size_t size);
/* For qsort and bsearch. */
int packet_compare_addresses(const void *first, const void *second);

#define PACKET_CONTROL_SIZE_MAX 128
/* For a refused packet: writes the ICMP error "administratively prohibited" (RFC 1812, RFC 4443),
 * which makes the child's connect(2) fail at once. Returns its size. */
size_t packet_write_refusal(const uint8_t *packet, size_t size,
                            uint8_t refusal[static PACKET_CONTROL_SIZE_MAX]);
/* Writes a neighbor advertisement (RFC 4861) that gives the child this link-layer address. Returns
 * its size. */
size_t packet_write_advertisement(const uint8_t link_address[static 6],
                                  uint8_t packet[static PACKET_CONTROL_SIZE_MAX]);

#endif
