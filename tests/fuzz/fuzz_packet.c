/* fuzz_packet.c — any bytes as a packet of an isolated child. None passes to a node. */
#include "agent/isolation/decide/packet_filter.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

#define IP4_DESTINATION 16

static const uint8_t ip4[] = {0x45, 0, 0,  28, 0, 0, 0, 0, 64, 17, 0, 0, 192, 0,
                              0,    2, 10, 0,  0, 1, 0, 1, 0,  80, 0, 8, 0,   0};
static const uint8_t ip6[48] = {0x60, [5] = 8, 6, 64, [24] = 0x20, 0x01, [43] = 80};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct in6_addr node = {.s6_addr = {[10] = 0xff, 0xff, 10, 0, 0, 1}};
    const struct packet_rules rules = {.nodes = &node, .node_count = 1};
    (void)packet_may_open_socket(data, size, &(struct in6_addr){0});
    enum packet_verdict verdict = packet_judge(&rules, data, size);
    if (verdict == PACKET_PASSES && data[0] >> 4 == 4) {
        g_assert(data[IP4_DESTINATION] != 127);
        g_assert(memcmp(data + IP4_DESTINATION, &node.s6_addr[12], 4) != 0);
    }
    uint8_t refusal[PACKET_CONTROL_SIZE_MAX];
    if (verdict == PACKET_IS_REFUSED) {
        size_t refusal_size = packet_write_refusal(data, size, refusal);
        g_assert(refusal_size <= sizeof refusal);
    }
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    g_ptr_array_add(corpus, g_bytes_new_static(ip4, sizeof ip4));
    g_ptr_array_add(corpus, g_bytes_new_static(ip6, sizeof ip6));
}
