#include "agent/isolation/decide/packets.h"
#include "agent/isolation/decide/gateway_program.h"
#include <arpa/inet.h>
#include <glib.h>
#include <netinet/icmp6.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <string.h>

#define QUOTED_TRANSPORT_SIZE 8 /* in an ICMP error */
#define ICMP_HEADER_SIZE 8
#define HOP_LIMIT 255
#define MAPPED_BYTES 12

/* ---------------------------------------------------------------- reading */

static size_t ip_header_size(const struct packet_header *header)
{
    return header->is_ip4 ? sizeof(struct iphdr) : sizeof(struct ip6_hdr);
}

static struct in6_addr map_ip4(uint32_t address)
{
    return (struct in6_addr){.s6_addr32 = {0, 0, htonl(0xffff), address}};
}

/* Options, fragments and extension headers could give a packet another destination than it seems
 * to have. Returns the protocol, or -1. */
static int read_ip_header(const uint8_t *packet, size_t size, struct packet_header *header)
{
    struct iphdr four;
    struct ip6_hdr six;
    if (size < sizeof four) return -1;
    memcpy(&four, packet, sizeof four);
    if (four.version == 4) {
        *header = (struct packet_header){
            .is_ip4 = true, .source = map_ip4(four.saddr), .destination = map_ip4(four.daddr)};
        bool is_plain = four.ihl == sizeof four / 4 && ntohs(four.tot_len) == size &&
                        (ntohs(four.frag_off) & (IP_MF | IP_OFFMASK)) == 0;
        return is_plain ? four.protocol : -1;
    }
    if (four.version != 6 || size < sizeof six) return -1;
    memcpy(&six, packet, sizeof six);
    *header = (struct packet_header){.source = six.ip6_src, .destination = six.ip6_dst};
    if (IN6_IS_ADDR_V4MAPPED(&header->destination)) return -1;
    return ntohs(six.ip6_plen) == size - sizeof six ? six.ip6_nxt : -1;
}

static uint16_t read_word(const uint8_t *bytes)
{
    return (uint16_t)(bytes[0] << 8 | bytes[1]);
}

bool packet_read(const uint8_t *packet, size_t size, struct packet_header *header)
{
    int protocol = read_ip_header(packet, size, header);
    if (protocol != IPPROTO_TCP && protocol != IPPROTO_UDP) return false;
    size_t needed = protocol == IPPROTO_TCP ? sizeof(struct tcphdr) : sizeof(struct udphdr);
    if (size < ip_header_size(header) + needed) return false;
    const uint8_t *transport = packet + ip_header_size(header);
    header->source_port = read_word(transport);
    header->port = read_word(transport + 2);
    if (protocol == IPPROTO_UDP) header->kind = PACKET_DATAGRAM;
    else if (transport[offsetof(struct tcphdr, th_flags)] & TH_SYN)
        header->kind = PACKET_FIRST_SEGMENT;
    else header->kind = PACKET_LATER_SEGMENT;
    return true;
}

/* ---------------------------------------------------------------- checksums */

/* Stores the checksum of RFC 1071 at `place`. `size` is even, and `sum` is that of further
 * words. */
static void store_checksum(uint8_t *place, const uint8_t *bytes, size_t size, uint32_t sum)
{
    for (size_t i = 0; i < size; i += 2)
        sum += read_word(bytes + i);
    while (sum > UINT16_MAX)
        sum = (sum & UINT16_MAX) + (sum >> 16);
    place[0] = (uint8_t)(~sum >> 8);
    place[1] = (uint8_t)~sum;
}

/* Updates the checksum at `place`, which covered `former` and now covers `next` (RFC 1624). */
static void update_checksum(uint8_t *place, const struct in6_addr *former,
                            const struct in6_addr *next)
{
    uint32_t sum = UINT16_MAX - read_word(place);
    for (size_t i = 0; i < sizeof *former; i += 2)
        sum += UINT16_MAX - read_word(former->s6_addr + i);
    store_checksum(place, next->s6_addr, sizeof *next, sum);
}

void packet_forward(uint8_t *packet, const struct packet_header *header,
                    const struct in6_addr *next)
{
    g_assert(header->is_ip4 == (bool)IN6_IS_ADDR_V4MAPPED(next));
    /* Both kinds of header end with the source and the destination. */
    uint8_t *transport = packet + ip_header_size(header);
    size_t skipped = header->is_ip4 ? MAPPED_BYTES : 0, size = sizeof *next - skipped;
    memcpy(transport - 2 * size, header->destination.s6_addr + skipped, size);
    memcpy(transport - size, next->s6_addr + skipped, size);
    if (header->is_ip4)
        update_checksum(packet + offsetof(struct iphdr, check), &header->source, next);
    if (header->kind != PACKET_DATAGRAM) {
        update_checksum(transport + offsetof(struct tcphdr, th_sum), &header->source, next);
        return;
    }
    /* In UDP, zero means that there is no checksum. */
    uint8_t *checksum = transport + offsetof(struct udphdr, uh_sum);
    if (read_word(checksum) == 0) return;
    update_checksum(checksum, &header->source, next);
    if (read_word(checksum) == 0) memset(checksum, 0xff, sizeof(uint16_t));
}

/* ---------------------------------------------------------------- writing ICMP */

/* These two complete a packet that has an ICMP message of `size` bytes after the room for its IP
 * header, and return the size of the packet. */
static size_t finish_icmp4(uint8_t *packet, size_t size)
{
    struct iphdr header = {.version = 4,
                           .ihl = sizeof header / 4,
                           .tot_len = htons((uint16_t)(sizeof header + size)),
                           .ttl = HOP_LIMIT,
                           .protocol = IPPROTO_ICMP};
    inet_pton(AF_INET, PRIVATE_IP4_GATEWAY, &header.saddr);
    inet_pton(AF_INET, PRIVATE_IP4_CHILD, &header.daddr);
    memcpy(packet, &header, sizeof header);
    store_checksum(packet + offsetof(struct iphdr, check), packet, sizeof header, 0);
    store_checksum(packet + sizeof header + 2, packet + sizeof header, size, 0);
    return sizeof header + size;
}

static size_t finish_icmp6(uint8_t *packet, size_t size, const struct in6_addr *from,
                           const char *to)
{
    struct ip6_hdr header = {.ip6_flow = htonl(6u << 28),
                             .ip6_plen = htons((uint16_t)size),
                             .ip6_nxt = IPPROTO_ICMPV6,
                             .ip6_hlim = HOP_LIMIT,
                             .ip6_src = *from};
    inet_pton(AF_INET6, to, &header.ip6_dst);
    memcpy(packet, &header, sizeof header);
    /* The checksum also covers the addresses, the size and the protocol. */
    size_t start = offsetof(struct ip6_hdr, ip6_src);
    store_checksum(packet + sizeof header + 2, packet + start, sizeof header - start + size,
                   (uint32_t)size + IPPROTO_ICMPV6);
    return sizeof header + size;
}

size_t packet_write_refusal(const uint8_t *packet, const struct packet_header *header,
                            uint8_t refusal[static PACKET_CONTROL_SIZE_MAX])
{
    size_t quoted_size = ip_header_size(header) + QUOTED_TRANSPORT_SIZE;
    memset(refusal, 0, PACKET_CONTROL_SIZE_MAX);
    uint8_t *message = refusal + ip_header_size(header);
    message[0] = header->is_ip4 ? ICMP_DEST_UNREACH : ICMP6_DST_UNREACH;
    message[1] = header->is_ip4 ? ICMP_PKT_FILTERED : ICMP6_DST_UNREACH_ADMIN;
    memcpy(message + ICMP_HEADER_SIZE, packet, quoted_size);
    if (header->is_ip4) return finish_icmp4(refusal, ICMP_HEADER_SIZE + quoted_size);
    struct in6_addr gateway;
    inet_pton(AF_INET6, PRIVATE_IP6_GATEWAY, &gateway);
    return finish_icmp6(refusal, ICMP_HEADER_SIZE + quoted_size, &gateway, PRIVATE_IP6_CHILD);
}

size_t packet_write_advertisement(const struct in6_addr *address,
                                  const uint8_t link_address[static 6],
                                  uint8_t packet[static PACKET_CONTROL_SIZE_MAX])
{
    struct {
        struct nd_neighbor_advert advertisement;
        struct nd_opt_hdr option;
        uint8_t link_address[6];
    } message = {.advertisement.nd_na_type = ND_NEIGHBOR_ADVERT,
                 .option = {.nd_opt_type = ND_OPT_TARGET_LINKADDR, .nd_opt_len = 1}};
    message.advertisement.nd_na_target = *address;
    memcpy(message.link_address, link_address, sizeof message.link_address);
    memcpy(packet + sizeof(struct ip6_hdr), &message, sizeof message);
    return finish_icmp6(packet, sizeof message, address, PRIVATE_IP6_GATEWAY);
}
