#include "lib/base/address.h"
#include "lib/base/origin.h"
#include "lib/base/proxy.h"
#include "tests/unit/lib/base/suites.h"
#include <glib.h>

START_TEST(an_address_is_a_host_and_a_port)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    static const char *const wrong[] = {"",        "a",    "a:",    ":1",     "a:0",
                                        "a:65536", "a:1x", "::1:1", "[::1:1", "[]:1",
                                        "a:-1",    "a: 1", "[a]1:", "1.2.3",  "a:000001"};
    ck_assert(address_split("s-1.example.com:4701", host, port));
    ck_assert_str_eq(host, "s-1.example.com");
    ck_assert_str_eq(port, "4701");
    ck_assert(address_split("[2001:db8::1]:65535", host, port));
    ck_assert_str_eq(host, "2001:db8::1");
    for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++)
        ck_assert_msg(!address_split(wrong[i], host, port), "%s", wrong[i]);
}
END_TEST

START_TEST(loopback_addresses_are_distinguished_from_lookalikes)
{
    static const char *const inside[] = {"127.0.0.1:1", "127.255.0.9:1", "[::1]:1", "localhost:1"};
    static const char *const outside[] = {"128.0.0.1:1",     "127.0.0.1.example.com:1",
                                          "127.1:1",         "127.0.0.x:1",
                                          "localhost.com:1", "[::]:1",
                                          "0.0.0.0:1",       "127.0.0.1"};
    for (size_t i = 0; i < G_N_ELEMENTS(inside); i++)
        ck_assert_msg(address_is_loopback(inside[i]), "%s", inside[i]);
    for (size_t i = 0; i < G_N_ELEMENTS(outside); i++)
        ck_assert_msg(!address_is_loopback(outside[i]), "%s", outside[i]);
    ck_assert(address_host_is_loopback("127.0.0.2") && address_host_is_loopback("::1"));
    ck_assert(!address_host_is_loopback("127.0.0.") && !address_host_is_loopback("1270.0.0.1"));
}
END_TEST

START_TEST(a_port_is_one_to_65535_in_plain_digits)
{
    static const char *const wrong[] = {"", "0", "65536", "+1", " 1", "1 ", "0x1", "000001"};
    ck_assert_uint_eq(address_read_port("1"), 1);
    ck_assert_uint_eq(address_read_port("65535"), 65535);
    for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++)
        ck_assert_msg(address_read_port(wrong[i]) == 0, "%s", wrong[i]);
}
END_TEST

START_TEST(wildcards_and_urls_are_not_reachable_addresses)
{
    static const char *const wrong[] = {"0.0.0.0:1", "[::]:1", "http://a:1", "a:0", "a"};
    ck_assert(address_is_reachable("[::1]:4700"));
    for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++)
        ck_assert_msg(!address_is_reachable(wrong[i]), "%s", wrong[i]);
}
END_TEST

START_TEST(only_trusted_proxies_are_believed_about_the_client)
{
    static const char *const trusted[] = {"10.0.0.9", "fd00::9", NULL};
    static const struct {
        const char *peer, *header, *client;
        bool proxied;
    } cases[] = {
        {"10.0.0.8", "1.1.1.1", "10.0.0.8", false},
        {"10.0.0.9", NULL, "10.0.0.9", false},
        {"10.0.0.9", "1.1.1.1", "1.1.1.1", true},
        {"10.0.0.9", "6.6.6.6, 1.1.1.1", "1.1.1.1", true},
        {"10.0.0.9", "6.6.6.6,::ffff:1.1.1.1 , FD00:0::9", "1.1.1.1", true},
        {"10.0.0.9", "6.6.6.6, x outcome=done", "10.0.0.9", true},
        {"10.0.0.9", "", "10.0.0.9", true},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        char address[INET6_ADDRSTRLEN];
        ck_assert(proxy_parse_address(cases[i].peer, address));
        ck_assert(proxy_find_client(trusted, cases[i].header, address) == cases[i].proxied);
        ck_assert_str_eq(address, cases[i].client);
    }
}
END_TEST

START_TEST(a_host_without_its_port_needs_the_confirmation_of_the_browser)
{
    ck_assert(origin_is_same_but_for_port("https://a.org:8443", "a.org", "same-origin"));
    ck_assert(!origin_is_same_but_for_port("https://a.org:8443", "a.org", "same-site"));
    ck_assert(!origin_is_same_but_for_port("https://a.org:8443", "a.org", NULL));
    ck_assert(!origin_is_same_but_for_port("https://b.org:8443", "a.org", "same-origin"));
    ck_assert(!origin_is_same_but_for_port("https://b.org", "a.org", "same-origin"));
}
END_TEST

TCase *address_tests(void)
{
    TCase *tests = tcase_create("address");
    tcase_add_test(tests, an_address_is_a_host_and_a_port);
    tcase_add_test(tests, loopback_addresses_are_distinguished_from_lookalikes);
    tcase_add_test(tests, a_port_is_one_to_65535_in_plain_digits);
    tcase_add_test(tests, wildcards_and_urls_are_not_reachable_addresses);
    tcase_add_test(tests, only_trusted_proxies_are_believed_about_the_client);
    tcase_add_test(tests, a_host_without_its_port_needs_the_confirmation_of_the_browser);
    return tests;
}
