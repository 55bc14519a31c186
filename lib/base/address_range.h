/* address_range.h — ranges of IP addresses, and where on a network an address can be. IPv4
 * addresses are mapped to IPv6, as in ::ffff:10.0.0.1. Pure; any thread. */
#ifndef BROOD_BASE_ADDRESS_RANGE_H
#define BROOD_BASE_ADDRESS_RANGE_H

#include <netinet/in.h>
#include <stdint.h>

#define ADDRESS_BITS 128

struct address_range {
    struct in6_addr first;
    unsigned bits; /* of the prefix, including the 96 that map an IPv4 address */
    uint16_t port; /* 0: it names none */
};

/* Parses ADDRESS[/BITS][:PORT], where an IPv6 range with a port is in brackets. Returns NULL, or a
 * static text that says what is wrong. */
const char *address_range_parse(const char *text, struct address_range *range);
/* An IPv6 range contains no IPv4 address. The port is ignored. */
bool address_range_contains(const struct address_range *range, const struct in6_addr *address);
/* Returns the text that address_range_parse accepts for one address, for g_free. `port` may be
 * 0. */
char *address_range_format_one(const struct in6_addr *address, uint16_t port);

enum address_scope {
    ADDRESS_PUBLIC, /* including the ranges for documentation */
    ADDRESS_PRIVATE,
    ADDRESS_LOOPBACK,
    ADDRESS_SPECIAL, /* link-local, multicast, a cloud's metadata service, and the like */
};
/* The scope of all addresses in a range that is loopback or special as a whole. Otherwise the
 * result is public or private, and exact only for a single address. */
enum address_scope address_range_scope(const struct address_range *range);
enum address_scope address_scope_of(const struct in6_addr *address);
/* Whether NAT64 or 6to4 would deliver to an IPv4 address, which it then stores. */
bool address_translate_to_ip4(const struct in6_addr *address, struct in6_addr *translated);

#endif
