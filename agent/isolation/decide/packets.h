/* packets.h — reads, changes and writes the IP packets of a private network
 * (docs/design/isolation.md#outbound-connections). The packets are hostile. Pure; any thread.
 *
 * IPv4 addresses are mapped to IPv6, as in ::ffff:10.0.0.1. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_PACKETS_H
#define BROOD_AGENT_ISOLATION_DECIDE_PACKETS_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

struct packet_header {
    bool is_ip4;
    enum { PACKET_DATAGRAM, PACKET_FIRST_SEGMENT, PACKET_LATER_SEGMENT } kind;
    struct in6_addr source, destination;
    uint16_t source_port, port;
};

/* Returns false for anything but a plain TCP or UDP packet. The functions that follow take only
 * packets for which it has returned true. */
bool packet_read(const uint8_t *packet, size_t size, struct packet_header *header);
/* Makes the packet's destination its source, and `next`, which is of the same family, its
 * destination. */
void packet_forward(uint8_t *packet, const struct packet_header *header,
                    const struct in6_addr *next);

#define PACKET_CONTROL_SIZE_MAX 128
/* Writes the ICMP error "administratively prohibited" (RFC 1812, RFC 4443), which makes the child's
 * connect(2) fail at once. Returns its size. */
size_t packet_write_refusal(const uint8_t *packet, const struct packet_header *header,
                            uint8_t refusal[static PACKET_CONTROL_SIZE_MAX]);
/* Writes a neighbor advertisement (RFC 4861) that gives `address` this link-layer address. Returns
 * its size. */
size_t packet_write_advertisement(const struct in6_addr *address,
                                  const uint8_t link_address[static 6],
                                  uint8_t packet[static PACKET_CONTROL_SIZE_MAX]);

#endif
