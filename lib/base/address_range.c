#include "lib/base/address_range.h"
#include "lib/base/address.h"
#include "lib/base/each.h"
#include <arpa/inet.h>
#include <glib.h>
#include <string.h>

#define MAPPED_BITS 96
#define TEXT_SIZE 64
#define SYNTAX "expected ADDRESS[/BITS][:PORT], such as 10.0.0.0/8:5432 or [fd00::/8]:443"
#define IP4(a, b, c, d, length)                                                                    \
    {.first.s6_addr = {[10] = 0xff, 0xff, a, b, c, d}, .bits = MAPPED_BITS + (length)}
#define IP6(length, ...) {.first.s6_addr = {__VA_ARGS__}, .bits = (length)}

/* The first row that matches applies. See IANA's registries of special-purpose addresses. */
static const struct scope_row {
    struct address_range range;
    enum address_scope scope;
} scopes[] = {
    {IP4(127, 0, 0, 0, 8), ADDRESS_LOOPBACK},
    {IP4(0, 0, 0, 0, 8), ADDRESS_SPECIAL},          /* Linux treats it as loopback */
    {IP4(169, 254, 0, 0, 16), ADDRESS_SPECIAL},     /* link-local, with most metadata services */
    {IP4(192, 0, 0, 0, 24), ADDRESS_SPECIAL},       /* has the addresses of isolated children */
    {IP4(224, 0, 0, 0, 4), ADDRESS_SPECIAL},        /* multicast */
    {IP4(255, 255, 255, 255, 32), ADDRESS_SPECIAL}, /* broadcast */
    {IP4(100, 100, 100, 200, 32), ADDRESS_SPECIAL}, /* Alibaba Cloud's metadata service */
    {IP4(168, 63, 129, 16, 32), ADDRESS_SPECIAL},   /* Azure's host agent */
    {IP4(10, 0, 0, 0, 8), ADDRESS_PRIVATE},
    {IP4(172, 16, 0, 0, 12), ADDRESS_PRIVATE},
    {IP4(192, 168, 0, 0, 16), ADDRESS_PRIVATE},
    {IP4(100, 64, 0, 0, 10), ADDRESS_PRIVATE}, /* carrier-grade NAT, and some VPNs */
    {IP4(198, 18, 0, 0, 15), ADDRESS_PRIVATE}, /* benchmarks */
    {IP4(240, 0, 0, 0, 4), ADDRESS_PRIVATE},   /* reserved, but used within some clouds */
    {IP4(0, 0, 0, 0, 0), ADDRESS_PUBLIC},
    {IP6(128, [15] = 1), ADDRESS_LOOPBACK},
    {IP6(64, 0), ADDRESS_SPECIAL},          /* obsolete forms of IPv4 addresses */
    {IP6(10, 0xfe, 0x80), ADDRESS_SPECIAL}, /* link-local */
    {IP6(8, 0xff), ADDRESS_SPECIAL},        /* multicast */
    {IP6(48, 0xfd, 'b', 'r', 'o', 'o', 'd'), ADDRESS_SPECIAL}, /* isolated children */
    {IP6(32, 0xfd, 0x00, 0x0e, 0xc2), ADDRESS_SPECIAL},        /* the metadata service of AWS */
    {IP6(64, 0xfd, 0x20, 0x00, 0xce), ADDRESS_SPECIAL},        /* and that of Google Cloud */
    {IP6(32, 0x20, 0x01, 0, 0), ADDRESS_PRIVATE},              /* Teredo */
    {IP6(48, 0x20, 0x01, 0, 2), ADDRESS_PRIVATE},              /* benchmarks */
    {IP6(96, 0, 0x64, 0xff, 0x9b), ADDRESS_PUBLIC},            /* NAT64 */
    {IP6(3, 0x20), ADDRESS_PUBLIC},
};

static struct in6_addr keep_prefix(const struct in6_addr *address, unsigned bits)
{
    struct in6_addr prefix = IN6ADDR_ANY_INIT;
    memcpy(&prefix, address, bits / 8);
    if (bits % 8 != 0)
        prefix.s6_addr[bits / 8] = (uint8_t)(address->s6_addr[bits / 8] & (0xff00 >> bits % 8));
    return prefix;
}

bool address_range_contains(const struct address_range *range, const struct in6_addr *address)
{
    if (IN6_IS_ADDR_V4MAPPED(address) && range->bits < MAPPED_BITS) return false;
    struct in6_addr prefix = keep_prefix(address, range->bits);
    return IN6_ARE_ADDR_EQUAL(&prefix, &range->first);
}

/* Parses ADDRESS[/BITS], and changes `text`. */
static const char *parse_prefix(char *text, struct address_range *range)
{
    char *slash = strchr(text, '/');
    if (slash != NULL) *slash = '\0';
    bool is_ip4 = strchr(text, ':') == NULL;
    range->first = (struct in6_addr){.s6_addr = {[10] = 0xff, 0xff}};
    void *place = is_ip4 ? &range->first.s6_addr[MAPPED_BITS / 8] : range->first.s6_addr;
    if (inet_pton(is_ip4 ? AF_INET : AF_INET6, text, place) != 1) return SYNTAX;
    if (!is_ip4 && IN6_IS_ADDR_V4MAPPED(&range->first))
        return "write an IPv4 address without '::ffff:'";
    unsigned mapped = is_ip4 ? MAPPED_BITS : 0;
    guint64 bits = ADDRESS_BITS - mapped;
    if (slash != NULL && !g_ascii_string_to_unsigned(slash + 1, 10, 0, bits, &bits, NULL))
        return is_ip4 ? "the prefix must have 0 to 32 bits"
                      : "the prefix must have 0 to 128 bits, and a port needs brackets, as in "
                        "[fd00::/8]:443";
    range->bits = mapped + (unsigned)bits;
    if (address_range_contains(range, &range->first)) return NULL;
    return "the address has bits set after its prefix";
}

const char *address_range_parse(const char *text, struct address_range *range)
{
    char copy[TEXT_SIZE], *prefix = copy;
    *range = (struct address_range){.port = 0};
    if (g_strlcpy(copy, text, sizeof copy) >= sizeof copy) return SYNTAX;
    char *colon = strchr(copy, ':');
    if (copy[0] == '[') {
        char *end = strchr(++prefix, ']');
        if (end == NULL || colon == NULL || colon > end) return SYNTAX;
        if (end[1] != '\0' && end[1] != ':') return SYNTAX;
        colon = end[1] == ':' ? end + 1 : NULL;
        *end = '\0';
    } else if (colon != strrchr(copy, ':')) {
        colon = NULL; /* they are part of an IPv6 address */
    }
    if (colon != NULL) *colon = '\0';
    const char *problem = parse_prefix(prefix, range);
    if (problem != NULL || colon == NULL) return problem;
    range->port = address_read_port(colon + 1);
    return range->port != 0 ? NULL : "the port must be between 1 and 65535";
}

char *address_range_format_one(const struct in6_addr *address, uint16_t port)
{
    char host[INET6_ADDRSTRLEN];
    bool is_ip4 = IN6_IS_ADDR_V4MAPPED(address);
    inet_ntop(is_ip4 ? AF_INET : AF_INET6, &address->s6_addr[is_ip4 ? MAPPED_BITS / 8 : 0], host,
              sizeof host);
    if (port == 0) return g_strdup(host);
    return g_strdup_printf(is_ip4 ? "%s:%u" : "[%s]:%u", host, port);
}

enum address_scope address_range_scope(const struct address_range *range)
{
    EACH_IN (const struct scope_row, row, scopes, G_N_ELEMENTS(scopes))
        if (range->bits >= row->range.bits && address_range_contains(&row->range, &range->first))
            return row->scope;
    return ADDRESS_PRIVATE; /* unique local addresses, and all that are not assigned */
}

enum address_scope address_scope_of(const struct in6_addr *address)
{
    return address_range_scope(&(struct address_range){.first = *address, .bits = ADDRESS_BITS});
}

bool address_translate_to_ip4(const struct in6_addr *address, struct in6_addr *translated)
{
    static const struct address_range translators[] = {
        IP6(96, 0, 0x64, 0xff, 0x9b),       /* NAT64 (RFC 6052) */
        IP6(96, 0, 0x64, 0xff, 0x9b, 0, 1), /* its usual local prefix (RFC 8215) */
        IP6(16, 0x20, 0x02),                /* 6to4 (RFC 3056) */
    };
    EACH_IN (const struct address_range, range, translators, G_N_ELEMENTS(translators)) {
        if (!address_range_contains(range, address)) continue;
        *translated = (struct in6_addr){.s6_addr = {[10] = 0xff, 0xff}};
        memcpy(&translated->s6_addr[MAPPED_BITS / 8], &address->s6_addr[range->bits / 8],
               sizeof(in_addr_t));
        return true;
    }
    return false;
}
