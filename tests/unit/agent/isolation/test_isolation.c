/* The pure parts of isolation: which packets pass, resolv.conf, which paths a child sees,
 * the meter of output, the disk limit, and the share of the node's flows. */
#include "agent/isolation/decide/disk_rules.h"
#include "agent/isolation/decide/flow_share.h"
#include "agent/isolation/decide/gateway_program.h"
#include "agent/isolation/decide/outbound_rules.h"
#include "agent/isolation/decide/packets.h"
#include "agent/isolation/decide/resolv_conf.h"
#include "agent/isolation/exceeded_limits.h"
#include "agent/logs/decide/output_meter.h"
#include "lib/base/address.h"
#include "lib/model/limits.h"
#include "lib/model/spec/sandbox_paths.h"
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

#define OPEN OUTBOUND_OPEN
#define PRIVATE OUTBOUND_PRIVATE
#define NODE OUTBOUND_NODE
#define SPECIAL OUTBOUND_SPECIAL

static const struct {
    const char *rule, *address;
    uint16_t port;
    enum outbound_verdict verdict;
    bool is_own, has_api;
} destinations[] = {
    {"", "203.0.113.5", 443, .verdict = OPEN},
    {"", "223.255.255.255", 80, .verdict = OPEN},
    {"", "172.32.0.0", 80, .verdict = OPEN},
    {"", "2001:db8::2", 443, .verdict = OPEN},
    {"", "10.0.0.2", 80, .verdict = PRIVATE},
    {"", "172.31.255.255", 80, .verdict = PRIVATE},
    {"", "192.168.0.1", 80, .verdict = PRIVATE},
    {"", "100.127.0.1", 80, .verdict = PRIVATE},
    {"", "198.19.0.1", 80, .verdict = PRIVATE},
    {"", "240.0.0.1", 80, .verdict = PRIVATE},
    {"", "fd00::1", 80, .verdict = PRIVATE},
    {"", "fec0::1", 80, .verdict = PRIVATE},
    {"", "2001::1", 80, .verdict = PRIVATE},
    {"", "64:ff9b:1::1", 80, .verdict = PRIVATE},
    {"10.0.0.0/8:5432", "10.1.2.3", 5432, .verdict = OPEN},
    {"10.0.0.0/8:5432", "10.1.2.3", 5433, .verdict = PRIVATE},
    {"10.0.0.0/9", "10.127.0.1", 80, .verdict = OPEN},
    {"10.0.0.0/9", "10.128.0.1", 80, .verdict = PRIVATE},
    {"[fd00::/8]:443", "fd00::1", 443, .verdict = OPEN},
    {"::/0", "10.0.0.2", 80, .verdict = PRIVATE},
    {"0.0.0.0/0", "fd00::1", 80, .verdict = PRIVATE},
    {"", "203.0.113.5", 443, .verdict = NODE, .is_own = true},
    {"10.0.0.2", "10.0.0.2", 80, .verdict = NODE, .is_own = true},
    {"10.0.0.2", "10.0.0.2", 0, .verdict = NODE, .is_own = true},
    {"10.0.0.0/8:80", "10.0.0.2", 80, .verdict = OPEN, .is_own = true},
    {"0.0.0.0/0", "198.51.100.7", 80, .verdict = NODE},
    {"0.0.0.0/0:80", "198.51.100.7", 80, .verdict = OPEN},
    {"", "10.0.0.1", 4700, .verdict = PRIVATE},
    {"", "10.0.0.1", 4700, .verdict = OPEN, .has_api = true},
    {"", "10.0.0.1", 4701, .verdict = PRIVATE, .has_api = true},
    {"", "10.0.0.2", 4700, .verdict = PRIVATE, .has_api = true},
    {"0.0.0.0/0:80", "127.1.2.3", 80, .verdict = SPECIAL},
    {"0.0.0.0/0:80", "0.0.0.0", 80, .verdict = SPECIAL},
    {"0.0.0.0/0:80", "169.254.169.254", 80, .verdict = SPECIAL},
    {"0.0.0.0/0:80", "168.63.129.16", 80, .verdict = SPECIAL},
    {"0.0.0.0/0:80", "100.100.100.200", 80, .verdict = SPECIAL},
    {"0.0.0.0/0", "255.255.255.255", 67, .verdict = SPECIAL},
    {"0.0.0.0/0", "224.0.0.251", 5353, .verdict = SPECIAL},
    {"0.0.0.0/0", PRIVATE_IP4_GATEWAY, 53, .verdict = SPECIAL},
    {"0.0.0.0/0", PRIVATE_IP4_RESOLVER, 53, .verdict = SPECIAL},
    {"::/0", PRIVATE_IP6_GATEWAY, 53, .verdict = SPECIAL},
    {"::/0", PRIVATE_IP6_ALIAS, 80, .verdict = SPECIAL},
    {"::/0", "::1", 80, .verdict = SPECIAL},
    {"::/0", "::", 80, .verdict = SPECIAL},
    {"::/0", "fe80::1", 80, .verdict = SPECIAL},
    {"::/0", "ff02::1", 80, .verdict = SPECIAL},
    {"::/0", "fd00:ec2::254", 80, .verdict = SPECIAL},
};

START_TEST(a_destination_is_open_only_if_it_is_public_or_allowed)
{
    g_autoptr(outbound_rules) rules =
        outbound_rules_new((char *[]){(char *)destinations[_i].rule}, 1, destinations[_i].has_api,
                           OUTBOUND_NETWORK "198.51.100.0/24\n" OUTBOUND_SERVER "10.0.0.1:4700\n");
    struct in6_addr address = address_parse_mapped(destinations[_i].address);
    ck_assert_int_eq(
        outbound_rules_judge(rules, &address, destinations[_i].port, destinations[_i].is_own),
        destinations[_i].verdict);
}
END_TEST

START_TEST(a_rule_that_could_be_misread_is_invalid)
{
    static const char *const texts[] = {
        "",          "5432",       "db:5432",         "10.0.0.1/8",     "10.0.0.0/33",
        "10.0.0.0/", "10.0.0.1:",  "10.0.0.1:0",      "10.0.0.1:65536", "10.1",
        "010.0.0.1", " 10.0.0.1",  "[10.0.0.1]:1",    "fd00::/8:443",   "[fd00::]/8",
        "[fd00::/8", "fd00::/129", "::ffff:10.0.0.1", "fe80::1%eth0",   "[]:1"};
    for (size_t i = 0; i < G_N_ELEMENTS(texts); i++)
        ck_assert_msg(address_range_parse(texts[i], &(struct address_range){0}) != NULL, "%s",
                      texts[i]);
}
END_TEST

START_TEST(addresses_of_translators_lead_to_their_ip4_address)
{
    static const char *const texts[] = {"64:ff9b::10.1.2.3", "64:ff9b:1::a01:203",
                                        "2002:a01:203::1"};
    struct in6_addr expected = address_parse_mapped("10.1.2.3"), found;
    for (size_t i = 0; i < G_N_ELEMENTS(texts); i++) {
        struct in6_addr address = address_parse_mapped(texts[i]);
        ck_assert(address_translate_to_ip4(&address, &found));
        ck_assert_mem_eq(&found, &expected, sizeof found);
    }
    ck_assert(!address_translate_to_ip4(&expected, &found));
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
        {"::fffe:203.0.113.5", 35, 0xff}, /* a mapped address */
    };
    for (size_t i = 0; i < G_N_ELEMENTS(changes); i++) {
        uint8_t packet[IP6_PACKET_SIZE];
        size_t size = write_packet(packet, changes[i].address, 80);
        struct packet_header header;
        ck_assert(packet_read(packet, size, &header));
        ck_assert(!packet_read(packet, size - 1, &header));
        packet[changes[i].offset] = changes[i].value;
        ck_assert(!packet_read(packet, size, &header));
    }
}
END_TEST

START_TEST(each_name_server_is_reached_through_its_alias)
{
    const char *original = "nameserver 10.0.0.9 # a\nnameserver\t::1\nnameserver 127.0.0.1\n"
                           "nameserver x\nnameserver 10.0.0.3\nnameserver 10.0.0.4\nsearch lan";
    g_autofree char *text = resolv_conf_for_private_network(original);
    ck_assert_str_eq(text, "nameserver 192.0.0.3\nnameserver " PRIVATE_IP6_ALIAS
                           "\nnameserver 192.0.0.4\nnameserver 192.0.0.5\nsearch lan\n");
    struct name_servers servers = resolv_conf_name_servers(original);
    struct in6_addr alias = address_parse_mapped("192.0.0.4");
    struct in6_addr expected = address_parse_mapped("127.0.0.1");
    ck_assert_mem_eq(&servers.addresses[name_server_find_alias(&alias)], &expected,
                     sizeof expected);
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

static const struct {
    const char *path;
    bool is_directory;
    const char *tree;
} programs[] = {
    {"/srv/notes/main.py", false, "/srv/notes"},
    {"/srv/venv/bin/python", false, "/srv/venv"},
    {"/srv/venv/bin", true, "/srv/venv"},
    {"/srv/app/node_modules/.bin/next", false, "/srv/app/node_modules"},
    {"/main.py", false, "/main.py"},
    {"/srv/main.py", false, "/srv/main.py"},
    {"/home/ann/main.py", false, "/home/ann/main.py"},
    {"/var/lib/main.py", false, "/var/lib/main.py"},
    {"/home/ann/bin/tool", false, "/home/ann/bin"},
    {"/home/ann", true, "/home/ann"},
};

START_TEST(a_program_brings_its_own_tree_but_no_unrelated_files)
{
    g_autofree char *tree = sandbox_program_tree(programs[_i].path, programs[_i].is_directory);
    ck_assert_str_eq(tree, programs[_i].tree);
}
END_TEST

START_TEST(a_path_that_a_visitor_can_choose_is_no_program)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    Brood__StringEntry path = {.key = (char *)"PATH",
                               .value = (char *)"/srv/${BROOD_KEY}/bin:/srv/env/bin:."};
    g_auto(GStrv) command =
        g_strsplit("run /srv/${BROOD_KEY}/a --file=/srv/b x=/srv/c /d/", " ", 0);
    spec.command = command;
    spec.n_command = g_strv_length(command);
    spec.env = (Brood__StringEntry *[]){&path};
    spec.n_env = 1;
    g_autoptr(GPtrArray) paths = sandbox_list_programs(&spec);
    ck_assert_uint_eq(paths->len, 2);
    ck_assert_str_eq(paths->pdata[0], "/srv/b");
    ck_assert_str_eq(paths->pdata[1], "/srv/env/bin/");
}
END_TEST

#define MIB (UINT64_C(1) << 20)

/* At the limit, and far above it, as after a restore or with a lowered limit. */
START_TEST(restarts_do_not_accumulate_the_allowance)
{
    const uint64_t first = (uint64_t[]){8 * MIB, 500 * MIB}[_i];
    struct allowance bytes = allowance_of_bytes(8 * MIB, true);
    uint64_t used = first;
    for (unsigned start = 0; start < 1000; start++) {
        allowance_grant(&bytes, used);
        if (start < 15) ck_assert_uint_eq(bytes.quota, used + MIB);
        used = bytes.quota;
    }
    ck_assert_uint_le(used, first + 16 * MIB);
    allowance_grant(&bytes, used + 8192); /* the file system has added metadata */
    ck_assert_uint_eq(bytes.quota, used + 8192);

    allowance_follow(&bytes, MIB, used);
    ck_assert_uint_eq(bytes.quota, 8 * MIB);
    allowance_grant(&bytes, 8 * MIB);
    ck_assert_uint_eq(bytes.quota, 9 * MIB);
}
END_TEST

START_TEST(a_running_key_gets_one_allowance_when_it_has_stopped_writing)
{
    struct allowance bytes = allowance_of_bytes(8 * MIB, true);
    allowance_grant(&bytes, 0);
    allowance_follow(&bytes, 8 * MIB, 0);
    ck_assert_uint_eq(bytes.quota, 8 * MIB);
    allowance_follow(&bytes, 8 * MIB, 8 * MIB);
    const uint64_t granted = bytes.quota;
    ck_assert_uint_gt(granted, 8 * MIB);
    allowance_follow(&bytes, granted, granted);
    ck_assert_uint_eq(bytes.quota, granted);
}
END_TEST

static void use_up_allowances(struct allowance *allowance)
{
    for (unsigned start = 0; start < 100; start++)
        allowance_grant(allowance, allowance->quota);
}

START_TEST(a_renewal_gives_a_key_that_has_nothing_left_one_more_allowance)
{
    struct allowance bytes = allowance_of_bytes(8 * MIB, true);
    allowance_grant(&bytes, 8 * MIB);
    ck_assert(!allowance_renew(&bytes, 8 * MIB));
    use_up_allowances(&bytes);
    for (unsigned day = 0; day < 100; day++) {
        uint64_t used = bytes.quota;
        ck_assert(allowance_renew(&bytes, used));
        ck_assert_uint_eq(bytes.quota, used + MIB);
        use_up_allowances(&bytes);
        ck_assert_uint_eq(bytes.quota, used + MIB);
    }
}
END_TEST

START_TEST(a_key_gets_no_more_bytes_or_inodes_than_can_be_saved)
{
    auto allowance_of = _i == 0 ? allowance_of_bytes : allowance_of_inodes;
    const uint64_t most = _i == 0 ? LIMIT_FILES_BYTES : LIMIT_FILES_ENTRIES;
    struct allowance allowance = allowance_of(100000 * MIB, true);
    use_up_allowances(&allowance);
    for (unsigned day = 0; day < 45; day++)
        allowance_renew(&allowance, allowance.quota);
    ck_assert_uint_le(allowance.quota, most);
    ck_assert_uint_gt(allowance_of(100000 * MIB, false).limit, most);
}
END_TEST

START_TEST(a_limit_counts_as_reached_only_just_below_it)
{
    const struct allowance large = allowance_of_bytes(1024 * MIB, true);
    ck_assert(allowance_is_reached(&large, 1020 * MIB) &&
              !allowance_is_reached(&large, 1019 * MIB));
    const struct allowance small = allowance_of_bytes(MIB, true);
    ck_assert(allowance_is_reached(&small, MIB) && !allowance_is_reached(&small, MIB / 2));
}
END_TEST

START_TEST(a_child_is_restrained_further_only_while_it_grows_on_a_full_disk)
{
    static const struct {
        uint64_t used_mib, headroom_mib;
        enum disk_restraint expected;
    } steps[] = {
        {7, 0, DISK_WITHIN},        {90, 1, DISK_TOLERATED},    {99, 0, DISK_SMALL_FILES},
        {200, 0, DISK_SMALL_FILES}, /* written before the restraint */
        {204, 0, DISK_SMALL_FILES}, {205, 0, DISK_NO_WRITES},   {220, 0, DISK_NO_WRITES},
        {220, 0, DISK_NO_WRITES},   {100, 0, DISK_SMALL_FILES}, {105, 0, DISK_NO_WRITES},
        {105, 1, DISK_TOLERATED},   {110, 0, DISK_SMALL_FILES}, {110, 0, DISK_SMALL_FILES},
        {110, 0, DISK_EASED},       {114, 0, DISK_EASED},       {115, 0, DISK_SMALL_FILES},
        {116, 0, DISK_SMALL_FILES}, {116, 0, DISK_SMALL_FILES}, /* it is eased only once */
        {121, 0, DISK_NO_WRITES},   {121, 0, DISK_NO_WRITES},   {126, 0, DISK_KILLED},
    };
    struct disk_guard guard = {.limit_bytes = 8 * MIB};
    for (size_t i = 0; i < G_N_ELEMENTS(steps); i++) {
        disk_guard_see_usage(&guard, (struct disk_usage){steps[i].used_mib * MIB, MIB}, 64 * MIB);
        disk_guard_see_disk(&guard, steps[i].headroom_mib * MIB);
        ck_assert_msg(guard.restraint == steps[i].expected, "step %zu: %d", i, guard.restraint);
    }
}
END_TEST

START_TEST(a_disk_is_nearly_full_when_it_lacks_space_or_inodes)
{
    const struct supply space = {5000 * MIB, 10000 * MIB}, unknown = {0};
    ck_assert_uint_eq(disk_headroom_bytes(space, unknown), 4000 * MIB);
    ck_assert_uint_eq(disk_headroom_bytes((struct supply){999 * MIB, 10000 * MIB}, unknown), 0);
    ck_assert_uint_eq(disk_headroom_bytes(space, (struct supply){50000, 600000}), 0);
}
END_TEST

START_TEST(a_disk_is_nearly_full_well_before_a_server_on_it_refuses_saves)
{
    for (uint64_t total = 64 * MIB; total < 4096 * MIB; total += 16 * MIB) {
        uint64_t refused_below = MIN(128 * MIB, total / 2); /* see disk_reserve_for_object */
        const struct supply space = {refused_below + refused_below / 4, total};
        ck_assert_uint_eq(disk_headroom_bytes(space, (struct supply){0}), 0);
    }
}
END_TEST

static struct flow_share share_of_1000_ports(void)
{
    return (struct flow_share){
        .node = {.first_port = 1001, .last_port = 2000, .confines_ports = true},
        .sockets_max = FLOW_SOCKETS_MAX};
}

START_TEST(a_child_with_more_flows_may_use_fewer_ports_until_those_are_old)
{
    struct flow_share share = share_of_1000_ports();
    uint16_t at_first = flow_share_last_port(&share);
    ck_assert(at_first > 1750 && at_first <= 1875);
    for (unsigned i = 0; i < 5000; i++) {
        uint16_t before = flow_share_last_port(&share);
        ck_assert(flow_share_admit_connection(&share));
        ck_assert_uint_le(flow_share_last_port(&share), before);
    }
    flow_share_advance(&share, 2 * FLOW_PERIOD_MS - 1);
    ck_assert(flow_share_last_port(&share) == 1500 && flow_share_is_large(&share));
    flow_share_advance(&share, 2 * FLOW_PERIOD_MS);
    ck_assert(flow_share_last_port(&share) == at_first && !flow_share_is_large(&share));
    share.sockets = FLOW_SOCKETS_MAX;
    ck_assert(flow_share_last_port(&share) == 1500 && !flow_share_admit_connection(&share));
}
END_TEST

START_TEST(on_an_old_kernel_a_child_gets_flows_for_half_of_the_ports)
{
    struct flow_share share = share_of_1000_ports();
    share.node.confines_ports = false;
    for (unsigned i = 0; i < 600; i++)
        ck_assert_int_eq(flow_share_admit_connection(&share), i < 500);
}
END_TEST

START_TEST(a_table_that_visitors_have_filled_refuses_only_large_holders)
{
    struct flow_share share = share_of_1000_ports();
    share.node.tracked_max = 4000;
    share.node.tracked = 3900;
    for (unsigned i = 0; i < 40; i++)
        ck_assert_int_eq(flow_share_admit_connection(&share), i < 32);
}
END_TEST

START_TEST(a_share_of_a_pool_neither_hides_a_limit_nor_explains_a_crash)
{
    uv_loop_t loop;
    uv_loop_init(&loop);
    struct exceeded_limits *limits = exceeded_limits_open(&loop, NULL, NULL);
    exceeded_limits_record(limits, "a", EXCESS_SHARE, "places");
    ck_assert_str_eq(exceeded_limits_find(limits, "a", EXCESS_SHARE), "places");
    ck_assert_ptr_null(exceeded_limits_find(limits, "a", EXCESS_LIMIT));
    exceeded_limits_record(limits, "a", EXCESS_LIMIT, "memory");
    exceeded_limits_record(limits, "a", EXCESS_SHARE, "places");
    ck_assert_str_eq(exceeded_limits_find(limits, "a", EXCESS_SHARE), "memory");
    exceeded_limits_close(limits);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

START_TEST(datagrams_from_one_socket_cannot_fill_the_connection_tracking_table)
{
    struct flow_share share = share_of_1000_ports(), other = share_of_1000_ports();
    struct packet_header header = {.kind = PACKET_DATAGRAM, .source_port = 7, .port = 1};
    share.node.tracked_max = 4000;
    for (; header.port < 5000 && flow_share_admit_datagram(&share, &header); header.port++)
        share.node.tracked += 1;
    ck_assert_uint_eq(share.node.tracked, 2000);
    other.node = share.node;
    ck_assert(flow_share_admit_connection(&other));
    ck_assert(!flow_share_admit_connection(&share));
    /* Its known flows go on. */
    flow_share_advance(&share, FLOW_PERIOD_MS);
    header.port = 1;
    ck_assert(flow_share_admit_datagram(&share, &header));
    flow_share_advance(&share, 3 * FLOW_PERIOD_MS);
    ck_assert(flow_share_admit_connection(&share));
}
END_TEST

Suite *suite_isolation(void)
{
    Suite *suite = suite_create("isolation");
    TCase *tests = tcase_create("isolation");
    tcase_add_loop_test(tests, a_destination_is_open_only_if_it_is_public_or_allowed, 0,
                        G_N_ELEMENTS(destinations));
    tcase_add_test(tests, a_packet_that_could_have_another_destination_is_dropped);
    tcase_add_test(tests, a_rule_that_could_be_misread_is_invalid);
    tcase_add_test(tests, addresses_of_translators_lead_to_their_ip4_address);
    tcase_add_test(tests, each_name_server_is_reached_through_its_alias);
    tcase_add_test(tests, output_is_read_at_its_rate_and_empty_lines_count_for_more);
    tcase_add_loop_test(tests, a_program_brings_its_own_tree_but_no_unrelated_files, 0,
                        G_N_ELEMENTS(programs));
    tcase_add_test(tests, a_path_that_a_visitor_can_choose_is_no_program);
    tcase_add_loop_test(tests, restarts_do_not_accumulate_the_allowance, 0, 2);
    tcase_add_test(tests, a_running_key_gets_one_allowance_when_it_has_stopped_writing);
    tcase_add_test(tests, a_renewal_gives_a_key_that_has_nothing_left_one_more_allowance);
    tcase_add_loop_test(tests, a_key_gets_no_more_bytes_or_inodes_than_can_be_saved, 0, 2);
    tcase_add_test(tests, a_limit_counts_as_reached_only_just_below_it);
    tcase_add_test(tests, a_child_is_restrained_further_only_while_it_grows_on_a_full_disk);
    tcase_add_test(tests, a_disk_is_nearly_full_when_it_lacks_space_or_inodes);
    tcase_add_test(tests, a_disk_is_nearly_full_well_before_a_server_on_it_refuses_saves);
    tcase_add_test(tests, a_child_with_more_flows_may_use_fewer_ports_until_those_are_old);
    tcase_add_test(tests, on_an_old_kernel_a_child_gets_flows_for_half_of_the_ports);
    tcase_add_test(tests, a_table_that_visitors_have_filled_refuses_only_large_holders);
    tcase_add_test(tests, a_share_of_a_pool_neither_hides_a_limit_nor_explains_a_crash);
    tcase_add_test(tests, datagrams_from_one_socket_cannot_fill_the_connection_tracking_table);
    suite_add_tcase(suite, tests);
    return suite;
}
