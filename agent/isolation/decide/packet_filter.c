#include "agent/isolation/decide/packet_filter.h"
#include "agent/isolation/decide/gateway_program.h"
#include "lib/base/each.h"
#include <arpa/inet.h>
#include <glib.h>
#include <netinet/icmp6.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>

#define DNS_PORT 53
/* The least that TCP and UDP have, and what an ICMP error quotes. */
#define TRANSPORT_HEADER_SIZE 8
#define ICMP_HEADER_SIZE 8
#define HOP_LIMIT 255
#define IP4(a, b, c, d)                                                                            \
    {                                                                                              \
        .s6_addr = { [10] = 0xff, 0xff, a, b, c, d }                                               \
    }
#define IP4_BITS(bits) (96 + (bits))

struct prefix {
    struct in6_addr address;
    unsigned bits;
};

static const struct prefix forbidden_ip4[] = {
    {IP4(0, 0, 0, 0), IP4_BITS(8)},          /* Linux treats it as loopback */
    {IP4(127, 0, 0, 0), IP4_BITS(8)},        /* loopback */
    {IP4(169, 254, 0, 0), IP4_BITS(16)},     /* link-local, with most metadata services */
    {IP4(192, 0, 0, 0), IP4_BITS(24)},       /* has PRIVATE_IP4_PREFIX */
    {IP4(224, 0, 0, 0), IP4_BITS(3)},        /* multicast and broadcast */
    {IP4(100, 100, 100, 200), IP4_BITS(32)}, /* Alibaba Cloud's metadata service */
    {IP4(168, 63, 129, 16), IP4_BITS(32)},   /* Azure's host agent */
};

static const struct prefix forbidden_ip6[] = {
    {{.s6_addr = {0}}, 64},                                  /* loopback, and mapped IPv4 */
    {{.s6_addr = {0xfe, 0x80}}, 9},                          /* link-local and site-local */
    {{.s6_addr = {0xff}}, 8},                                /* multicast */
    {{.s6_addr = {0xfd, 0x62, 0x72, 0x6f, 0x6f, 0x64}}, 48}, /* has PRIVATE_IP6_PREFIX */
    {{.s6_addr = {0xfd, 0x00, 0x0e, 0xc2}}, 32},             /* the metadata service of AWS */
    {{.s6_addr = {0xfd, 0x20, 0x00, 0xce}}, 64},             /* and that of Google Cloud */
};

static const struct in6_addr resolver_ip4 = IP4(192, 0, 0, 3);
static const struct in6_addr resolver_ip6 = {
    .s6_addr = {0xfd, 0x62, 0x72, 0x6f, 0x6f, 0x64, [15] = 3}};

/* ---------------------------------------------------------------- judging */

struct destination {
    bool is_ip4;
    unsigned protocol;
    struct in6_addr address;
    uint16_t port;
};

static bool is_transport(unsigned protocol)
{
    return protocol == IPPROTO_TCP || protocol == IPPROTO_UDP;
}

/* Options, fragments and extension headers could give a packet another destination than it seems
 * to have. Returns the size of the header, or 0. */
static size_t read_ip_header(const uint8_t *packet, size_t size, struct destination *destination)
{
    struct iphdr four;
    struct ip6_hdr six;
    if (size < sizeof four) return 0;
    memcpy(&four, packet, sizeof four);
    if (four.version == 4) {
        *destination = (struct destination){
            .is_ip4 = true, .protocol = four.protocol, .address = IP4(0, 0, 0, 0)};
        destination->address.s6_addr32[3] = four.daddr;
        bool is_plain = four.ihl == sizeof four / 4 && ntohs(four.tot_len) == size &&
                        (ntohs(four.frag_off) & (IP_MF | IP_OFFMASK)) == 0;
        return is_plain && is_transport(four.protocol) ? sizeof four : 0;
    }
    if (four.version != 6 || size < sizeof six) return 0;
    memcpy(&six, packet, sizeof six);
    *destination = (struct destination){.protocol = six.ip6_nxt, .address = six.ip6_dst};
    return ntohs(six.ip6_plen) == size - sizeof six && is_transport(six.ip6_nxt) ? sizeof six : 0;
}

static bool has_prefix(const struct in6_addr *address, const struct prefix *prefix)
{
    unsigned bytes = prefix->bits / 8, rest = prefix->bits % 8;
    if (memcmp(address, &prefix->address, bytes) != 0) return false;
    return rest == 0 ||
           (address->s6_addr[bytes] ^ prefix->address.s6_addr[bytes]) >> (8 - rest) == 0;
}

static bool is_forbidden(const struct destination *destination)
{
    const struct prefix *prefixes = destination->is_ip4 ? forbidden_ip4 : forbidden_ip6;
    size_t count = destination->is_ip4 ? G_N_ELEMENTS(forbidden_ip4) : G_N_ELEMENTS(forbidden_ip6);
    EACH_IN (const struct prefix, prefix, prefixes, count)
        if (has_prefix(&destination->address, prefix)) return true;
    return false;
}

int packet_compare_addresses(const void *first, const void *second)
{
    return memcmp(first, second, sizeof(struct in6_addr));
}

static bool is_node(const struct packet_rules *rules, const struct in6_addr *address)
{
    return rules->node_count > 0 && bsearch(address, rules->nodes, rules->node_count,
                                            sizeof *rules->nodes, packet_compare_addresses) != NULL;
}

static bool is_allowed(const struct packet_rules *rules, const struct destination *destination)
{
    const struct in6_addr *resolver = destination->is_ip4 ? &resolver_ip4 : &resolver_ip6;
    if (packet_compare_addresses(&destination->address, resolver) == 0)
        return destination->port == DNS_PORT;
    if (is_forbidden(destination)) return false;
    if (!rules->is_local && !is_node(rules, &destination->address)) return true;
    for (size_t i = 0; i < rules->port_count; i++)
        if (rules->allowed_ports[i] == destination->port) return true;
    return false;
}

bool packet_may_open_socket(const uint8_t *packet, size_t size, struct in6_addr *address)
{
    struct destination destination;
    size_t header_size = read_ip_header(packet, size, &destination);
    if (header_size == 0) return false;
    *address = destination.address;
    size_t flags = header_size + offsetof(struct tcphdr, th_flags);
    return destination.protocol != IPPROTO_TCP || size <= flags || (packet[flags] & TH_SYN) != 0;
}

enum packet_verdict packet_judge(const struct packet_rules *rules, const uint8_t *packet,
                                 size_t size)
{
    struct destination destination;
    size_t header_size = read_ip_header(packet, size, &destination);
    if (header_size == 0 || size < header_size + TRANSPORT_HEADER_SIZE) return PACKET_IS_DROPPED;
    destination.port = (uint16_t)(packet[header_size + 2] << 8 | packet[header_size + 3]);
    return is_allowed(rules, &destination) ? PACKET_PASSES : PACKET_IS_REFUSED;
}

/* ---------------------------------------------------------------- writing ICMP */

/* Stores the checksum of RFC 1071 at `place`, which is among the bytes. `size` is even, and `sum`
 * is that of further words. */
static void store_checksum(uint8_t *place, const uint8_t *bytes, size_t size, uint32_t sum)
{
    for (size_t i = 0; i < size; i += 2)
        sum += (uint32_t)(bytes[i] << 8 | bytes[i + 1]);
    while (sum > UINT16_MAX)
        sum = (sum & UINT16_MAX) + (sum >> 16);
    place[0] = (uint8_t)(~sum >> 8);
    place[1] = (uint8_t)~sum;
}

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

static size_t finish_icmp6(uint8_t *packet, size_t size, const char *from, const char *to)
{
    struct ip6_hdr header = {.ip6_flow = htonl(6u << 28),
                             .ip6_plen = htons((uint16_t)size),
                             .ip6_nxt = IPPROTO_ICMPV6,
                             .ip6_hlim = HOP_LIMIT};
    inet_pton(AF_INET6, from, &header.ip6_src);
    inet_pton(AF_INET6, to, &header.ip6_dst);
    memcpy(packet, &header, sizeof header);
    /* The checksum also covers the addresses, the size and the protocol. */
    size_t start = offsetof(struct ip6_hdr, ip6_src);
    store_checksum(packet + sizeof header + 2, packet + start, sizeof header - start + size,
                   (uint32_t)size + IPPROTO_ICMPV6);
    return sizeof header + size;
}

size_t packet_write_refusal(const uint8_t *packet, size_t size,
                            uint8_t refusal[static PACKET_CONTROL_SIZE_MAX])
{
    struct destination destination;
    size_t header_size = read_ip_header(packet, size, &destination);
    size_t quoted_size = header_size + TRANSPORT_HEADER_SIZE;
    g_assert(header_size > 0 && quoted_size <= size);
    memset(refusal, 0, PACKET_CONTROL_SIZE_MAX);
    uint8_t *message = refusal + header_size;
    message[0] = destination.is_ip4 ? ICMP_DEST_UNREACH : ICMP6_DST_UNREACH;
    message[1] = destination.is_ip4 ? ICMP_PKT_FILTERED : ICMP6_DST_UNREACH_ADMIN;
    memcpy(message + ICMP_HEADER_SIZE, packet, quoted_size);
    if (destination.is_ip4) return finish_icmp4(refusal, ICMP_HEADER_SIZE + quoted_size);
    return finish_icmp6(refusal, ICMP_HEADER_SIZE + quoted_size, PRIVATE_IP6_GATEWAY,
                        PRIVATE_IP6_CHILD);
}

size_t packet_write_advertisement(const uint8_t link_address[static 6],
                                  uint8_t packet[static PACKET_CONTROL_SIZE_MAX])
{
    struct {
        struct nd_neighbor_advert advertisement;
        struct nd_opt_hdr option;
        uint8_t link_address[6];
    } message = {.advertisement.nd_na_type = ND_NEIGHBOR_ADVERT,
                 .option = {.nd_opt_type = ND_OPT_TARGET_LINKADDR, .nd_opt_len = 1}};
    inet_pton(AF_INET6, PRIVATE_IP6_CHILD, &message.advertisement.nd_na_target);
    memcpy(message.link_address, link_address, sizeof message.link_address);
    memcpy(packet + sizeof(struct ip6_hdr), &message, sizeof message);
    return finish_icmp6(packet, sizeof message, PRIVATE_IP6_CHILD, PRIVATE_IP6_GATEWAY);
}
