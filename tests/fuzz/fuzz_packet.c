/* fuzz_packet.c — any bytes as a packet of an isolated child, and as an address range. */
#include "agent/isolation/decide/packets.h"
#include "lib/base/address_range.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

static const char rule[] = "[fd00::/8]:443";
static const uint8_t ip4[] = {0x45, 0, 0,  28, 0, 0, 0, 0, 64, 17, 0, 0, 192, 0,
                              0,    2, 10, 0,  0, 1, 0, 1, 0,  80, 0, 8, 0,   0};
static const uint8_t ip6[48] = {0x60, [5] = 8, 6, 64, [24] = 0x20, 0x01, [43] = 80};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autofree char *text = g_strndup((const char *)data, size);
    struct address_range range;
    if (text != NULL && address_range_parse(text, &range) == NULL)
        g_assert(address_range_contains(&range, &range.first));

    struct packet_header header, forwarded;
    if (!packet_read(data, size, &header)) return 0;
    uint8_t refusal[PACKET_CONTROL_SIZE_MAX];
    size_t refusal_size = packet_write_refusal(data, &header, refusal);
    g_assert(refusal_size <= sizeof refusal);
    g_autofree uint8_t *copy = g_memdup2(data, size);
    packet_forward(copy, &header, &header.destination);
    bool is_plain = packet_read(copy, size, &forwarded);
    g_assert(is_plain && IN6_ARE_ADDR_EQUAL(&forwarded.source, &header.destination));
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    g_ptr_array_add(corpus, g_bytes_new_static(ip4, sizeof ip4));
    g_ptr_array_add(corpus, g_bytes_new_static(ip6, sizeof ip6));
    g_ptr_array_add(corpus, g_bytes_new_static(rule, strlen(rule)));
}
