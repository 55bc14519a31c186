/* The pure parts of isolation: which packets pass, resolv.conf, and the meter of output. */
#include "agent/isolation/decide/gateway_program.h"
#include "agent/isolation/decide/packet_filter.h"
#include "agent/isolation/decide/resolv_conf.h"
#include "agent/logs/decide/output_meter.h"
#include "lib/base/address.h"
#include "tests/unit/agent/suites.h"
#include <arpa/inet.h>
#include <glib.h>
#include <string.h>

#define IP4_PACKET_SIZE 28
#define IP6_PACKET_SIZE 48

/* Writes an empty UDP datagram, and returns its size. */
static size_t write_packet(uint8_t packet[static IP6_PACKET_SIZE], const char *address,
                           uint16_t port)
{
    bool is_ip6 = strchr(address, ':') != NULL;
    size_t size = is_ip6 ? IP6_PACKET_SIZE : IP4_PACKET_SIZE;
    memset(packet, 0, IP6_PACKET_SIZE);
    packet[0] = is_ip6 ? 0x60 : 0x45;
    packet[is_ip6 ? 5 : 3] = is_ip6 ? 8 : IP4_PACKET_SIZE;
    packet[is_ip6 ? 6 : 9] = IPPROTO_UDP;
    ck_assert_int_eq(inet_pton(is_ip6 ? AF_INET6 : AF_INET, address, packet + (is_ip6 ? 24 : 16)),
                     1);
    packet[size - 6] = (uint8_t)(port >> 8);
    packet[size - 5] = (uint8_t)port;
    return size;
}

static enum packet_verdict judge(const uint8_t *packet, size_t size)
{
    const struct in6_addr nodes[] = {address_parse_mapped("10.0.0.1"),
                                     address_parse_mapped("2001:db8::1")};
    const struct packet_rules rules = {nodes, G_N_ELEMENTS(nodes), &(uint16_t){5432}, 1, false};
    return packet_judge(&rules, packet, size);
}

static const struct {
    const char *address;
    uint16_t port;
    bool passes;
} destinations[] = {
    {"203.0.113.5", 443, true},
    {"10.0.0.2", 80, true},
    {"2001:db8::2", 443, true},
    {"10.0.0.1", 5432, true},
    {"2001:db8::1", 5432, true},
    {PRIVATE_IP4_RESOLVER, 53, true},
    {PRIVATE_IP6_RESOLVER, 53, true},
    {"223.255.255.255", 80, true},
    {"10.0.0.1", 4780, false},
    {"2001:db8::1", 4780, false},
    {"127.1.2.3", 5432, false},
    {"0.0.0.0", 80, false},
    {"169.254.169.254", 80, false},
    {"168.63.129.16", 80, false},
    {"100.100.100.200", 80, false},
    {"255.255.255.255", 67, false},
    {"224.0.0.251", 5353, false},
    {PRIVATE_IP4_GATEWAY, 53, false},
    {PRIVATE_IP4_RESOLVER, 80, false},
    {PRIVATE_IP6_GATEWAY, 53, false},
    {PRIVATE_IP6_RESOLVER, 80, false},
    {"::1", 80, false},
    {"::", 80, false},
    {"::ffff:203.0.113.5", 80, false},
    {"fe80::1", 80, false},
    {"ff02::1", 80, false},
    {"fd00:ec2::254", 80, false},
};

START_TEST(a_packet_passes_only_to_other_hosts_and_to_allowed_ports)
{
    uint8_t packet[IP6_PACKET_SIZE];
    size_t size = write_packet(packet, destinations[_i].address, destinations[_i].port);
    ck_assert_int_eq(judge(packet, size),
                     destinations[_i].passes ? PACKET_PASSES : PACKET_IS_REFUSED);
}
END_TEST

START_TEST(a_packet_that_could_have_another_destination_is_dropped)
{
    static const struct {
        const char *address;
        size_t offset;
        uint8_t value;
    } changes[] = {
        {"203.0.113.5", 0, 0x46}, /* options */
        {"203.0.113.5", 6, 0x20}, /* the first fragment */
        {"203.0.113.5", 7, 1},    /* a later one */
        {"203.0.113.5", 9, IPPROTO_IPIP},
        {"2001:db8::2", 6, IPPROTO_ROUTING},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(changes); i++) {
        uint8_t packet[IP6_PACKET_SIZE];
        size_t size = write_packet(packet, changes[i].address, 80);
        ck_assert_int_eq(judge(packet, size - 1), PACKET_IS_DROPPED);
        packet[changes[i].offset] = changes[i].value;
        ck_assert_int_eq(judge(packet, size), PACKET_IS_DROPPED);
    }
}
END_TEST

START_TEST(the_first_name_server_of_each_family_is_reached_through_the_gateway)
{
    g_autofree char *text =
        resolv_conf_for_private_network("nameserver 127.0.0.53\nnameserver\t::1\nnameserver "
                                        "127.0.0.1\nnameserver 10.0.0.9 \nsearch lan");
    ck_assert_str_eq(text, "nameserver " PRIVATE_IP4_RESOLVER "\nnameserver " PRIVATE_IP6_RESOLVER
                           "\nnameserver 10.0.0.9\nsearch lan\n");
}
END_TEST

/* How many bytes are read in a minute from a stream that always has more of `byte`. */
static uint64_t read_for_a_minute(uint64_t bytes_per_second, char byte)
{
    char bytes[OUTPUT_METER_READ_BYTES];
    memset(bytes, byte, sizeof bytes);
    struct output_meter meter = {.bytes_per_second = bytes_per_second};
    uint64_t total = 0;
    for (uint64_t now_ms = 1000; now_ms < 61000; now_ms++) {
        if (!output_meter_allows(&meter, now_ms)) continue;
        output_meter_charge(&meter, bytes, sizeof bytes, now_ms);
        total += sizeof bytes;
    }
    return total;
}

START_TEST(output_is_read_at_its_rate_and_empty_lines_count_for_more)
{
    ck_assert_uint_eq(read_for_a_minute(0, 'x'), 60000 * OUTPUT_METER_READ_BYTES);
    ck_assert_uint_gt(read_for_a_minute(100000, 'x'), 60 * 100000);
    ck_assert_uint_lt(read_for_a_minute(100000, 'x'), 65 * 100000);
    ck_assert_uint_lt(read_for_a_minute(100000, '\n'), 2 * 100000);
}
END_TEST

Suite *suite_isolation(void)
{
    Suite *suite = suite_create("isolation");
    TCase *tests = tcase_create("isolation");
    tcase_add_loop_test(tests, a_packet_passes_only_to_other_hosts_and_to_allowed_ports, 0,
                        G_N_ELEMENTS(destinations));
    tcase_add_test(tests, a_packet_that_could_have_another_destination_is_dropped);
    tcase_add_test(tests, the_first_name_server_of_each_family_is_reached_through_the_gateway);
    tcase_add_test(tests, output_is_read_at_its_rate_and_empty_lines_count_for_more);
    suite_add_tcase(suite, tests);
    return suite;
}
