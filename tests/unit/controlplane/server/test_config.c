/* The flags of `brood server`: what follows from what, and that every refusal names its flag. */
#include "controlplane/server/config.h"
#include "lib/model/limits.h"
#include <check.h>
#include <stdlib.h>
#include <string.h>

/* A configuration that is right; each test spoils or adds one thing. */
static struct config config;

static void set_up(void)
{
    config = (struct config)CONFIG_DEFAULTS;
    config.id = 1;
    config.data_dir = g_strdup("/var/lib/brood");
    config.http = g_strdup("127.0.0.1:4700");
    config.raft = g_strdup("127.0.0.1:4701");
}

static void tear_down(void)
{
    g_free(config.data_dir);
    g_free(config.http);
    g_free(config.raft);
    g_free(config.advertise_http);
    g_free(config.join);
    g_free(config.admin_token_file);
    g_free(config.tls_cert);
    g_free(config.tls_key);
    g_free(config.tls_ca);
}

static void set(char **text, const char *value)
{
    g_free(*text);
    *text = g_strdup(value);
}

static void accept_config(void)
{
    GError *error = NULL;
    bool right = config_check(&config, &error);
    ck_assert_msg(right, "%s", error != NULL ? error->message : "refused without an error");
}

/* The refusal must name the flag, and say `why`. */
static void refuse_config(const char *flag, const char *why)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *named = g_strconcat("--", flag, " ", NULL);
    ck_assert_msg(!config_check(&config, &error), "accepted");
    ck_assert_ptr_nonnull(error);
    ck_assert_msg(g_str_has_prefix(error->message, named), "%s", error->message);
    ck_assert_msg(strstr(error->message, why) != NULL, "%s", error->message);
}

START_TEST(a_single_server_needs_four_flags)
{
    accept_config();
    ck_assert_int_eq(config.bootstrap_expect, 1);
    ck_assert_str_eq(config.advertise_http, "127.0.0.1:4700");
}
END_TEST

START_TEST(a_missing_flag_is_named)
{
    config.id = 0;
    refuse_config("id", "between 1 and 2147483647");
    config.id = 1;
    g_clear_pointer(&config.http, g_free);
    refuse_config("http", "is required");
    set(&config.http, "127.0.0.1:4700");
    g_clear_pointer(&config.raft, g_free);
    refuse_config("raft", "is required");
    set(&config.raft, "127.0.0.1:4701");
    set(&config.data_dir, "");
    refuse_config("data-dir", "is required");
    g_clear_pointer(&config.data_dir, g_free);
    refuse_config("data-dir", "is required");
}
END_TEST

static const struct {
    const char *http, *why;
} wrong_addresses[] = {
    {"", "must be host:port"},
    {"4700", "must be host:port"},
    {":4700", "must be host:port"},
    {"127.0.0.1", "must be host:port"},
    {"127.0.0.1:", "must have a port"},
    {"127.0.0.1:0", "must have a port"},
    {"127.0.0.1:65536", "must have a port"},
    {"127.0.0.1:99999999999999999999", "must have a port"},
    {"127.0.0.1:+80", "must have a port"},
    {"127.0.0.1: 80", "must have a port"},
    {"127.0.0.1:80x", "must have a port"},
    {"127.0.0.1:-1", "must have a port"},
    {"http://127.0.0.1:4700", "without a URL scheme"},
    {"a b:4700", "must be host:port"},
    {"a/b:4700", "must be host:port"},
    {"a,b:4700", "must be host:port"},
    {"::1:4700", "must be host:port"},
    {"[::1:4700", "must be host:port"},
    {"[]:4700", "must be host:port"},
};

START_TEST(a_wrong_address_is_refused)
{
    set(&config.http, wrong_addresses[_i].http);
    refuse_config("http", wrong_addresses[_i].why);
    set(&config.http, "127.0.0.1:4700");
    set(&config.advertise_http, wrong_addresses[_i].http);
    refuse_config("advertise-http", wrong_addresses[_i].why);
    set(&config.raft, wrong_addresses[_i].http);
    refuse_config("raft", wrong_addresses[_i].why);
}
END_TEST

START_TEST(host_names_and_ipv6_are_fine_for_http)
{
    config.insecure = true;
    static const char *const right[] = {"localhost:1", "s-1.example.com:65535", "[::1]:4700",
                                        "[fe80::1%0]:4700"};
    for (size_t i = 0; i < G_N_ELEMENTS(right); i++) {
        set(&config.http, right[i]);
        g_clear_pointer(&config.advertise_http, g_free);
        accept_config();
        ck_assert_str_eq(config.advertise_http, right[i]);
    }
}
END_TEST

START_TEST(a_trusted_proxy_is_an_ip_address)
{
    g_auto(GStrv) proxies = g_strsplit("FD00:0::9,10.0.0.9", ",", -1);
    config.trusted_proxies = proxies;
    accept_config();
    ck_assert_str_eq(proxies[0], "fd00::9");
    set(&proxies[1], "proxy.example.org");
    refuse_config("trusted-proxy", "is not an IP address");
}
END_TEST

START_TEST(raft_accepts_names_and_ipv6)
{
    static const char *const right[] = {"s-1.example.com:4701", "10.0.0.1:4701", "[::1]:4701",
                                        "[2001:db8::1]:4701"};
    config.insecure = true;
    for (size_t i = 0; i < G_N_ELEMENTS(right); i++) {
        set(&config.raft, right[i]);
        accept_config();
        ck_assert_str_eq(config.raft, right[i]);
    }
    set(&config.raft, "localhost:4701");
    accept_config();
    ck_assert_str_eq(config.raft, "127.0.0.1:4701");
}
END_TEST

START_TEST(a_non_loopback_raft_address_requires_authentication)
{
    static const char *const open[] = {"10.0.0.1:4701", "s1:4701", "[2001:db8::1]:4701",
                                       "127.example.com:4701", "128.0.0.1:4701"};
    static const char *const closed[] = {"127.0.0.1:4701", "127.3.2.1:4701", "[::1]:4701"};
    for (size_t i = 0; i < G_N_ELEMENTS(open); i++) {
        set(&config.raft, open[i]);
        refuse_config("raft", "is not a loopback address");
    }
    for (size_t i = 0; i < G_N_ELEMENTS(closed); i++) {
        set(&config.raft, closed[i]);
        accept_config();
    }
    set(&config.raft, "10.0.0.1:4701");
    set(&config.tls_cert, "c");
    refuse_config("tls-key", "is required with --tls-cert");
    set(&config.tls_key, "k");
    refuse_config("tls-ca", "is required with --tls-cert");
    set(&config.tls_ca, "a");
    accept_config();
    g_clear_pointer(&config.tls_cert, g_free);
    refuse_config("tls-cert", "is required with --tls-key");
}
END_TEST

START_TEST(an_address_that_others_cannot_reach_is_not_advertised)
{
    set(&config.http, "0.0.0.0:4700");
    refuse_config("advertise-http", "--http is a wildcard address");
    set(&config.http, "[::]:4700");
    g_clear_pointer(&config.advertise_http, g_free);
    refuse_config("advertise-http", "--http is a wildcard address");
    set(&config.advertise_http, "10.0.0.1:4700");
    refuse_config("http", "brood init");
    config.insecure = true;
    accept_config();
    set(&config.raft, "0.0.0.0:4701");
    refuse_config("raft", "cannot connect to");
}
END_TEST

START_TEST(a_server_cannot_be_partly_secured)
{
    set(&config.admin_token_file, "t");
    refuse_config("admin-token-file", "requires TLS");
    config.insecure = true;
    refuse_config("admin-token-file", "requires TLS");
    set(&config.tls_cert, "c");
    set(&config.tls_key, "k");
    set(&config.tls_ca, "a");
    refuse_config("insecure", "cannot be combined with TLS");
    config.insecure = false;
    accept_config();
}
END_TEST

START_TEST(raft_and_http_addresses_must_differ)
{
    set(&config.raft, "127.0.0.1:4700");
    refuse_config("raft", "must differ from --http");
}
END_TEST

START_TEST(bootstrap_expect_defaults_to_the_length_of_the_join_list)
{
    set(&config.join, "127.0.0.1:4700, 127.0.0.1:4710 ,127.0.0.1:4720");
    accept_config();
    ck_assert_int_eq(config.bootstrap_expect, 3);
    ck_assert_str_eq(config.join, "127.0.0.1:4700,127.0.0.1:4710,127.0.0.1:4720");
    config.bootstrap_expect = 4; /* the own address is left out */
    accept_config();
}
END_TEST

START_TEST(the_join_list_must_agree_with_bootstrap_expect)
{
    config.bootstrap_expect = 3;
    refuse_config("join", "is required");
    set(&config.join, "127.0.0.1:4710");
    refuse_config("join", "lists 1, but --bootstrap-expect is 3");
    set(&config.join, "a:1,b:1,c:1,d:1");
    refuse_config("join", "lists 4, but --bootstrap-expect is 3");
    set(&config.join, "");
    refuse_config("join", "at least one server");
    set(&config.join, "a:1,,b:1");
    refuse_config("join", "must be host:port");
    set(&config.join, "a:1,b:1,a:1");
    refuse_config("join", "twice");
    set(&config.join, "a:1,b:1,http://c:1");
    refuse_config("join", "without a URL scheme");
    config.bootstrap_expect = -1;
    refuse_config("bootstrap-expect", "between 0 and 9");
    config.bootstrap_expect = 10;
    refuse_config("bootstrap-expect", "between 0 and 9");
}
END_TEST

START_TEST(numbers_have_bounds_that_are_named)
{
    config.lease_ms = LIMIT_LEASE_MIN_MS - 1;
    refuse_config("lease-ms", "is 1999, but must be between 2000 and 300000");
    config.lease_ms = G_MAXINT64;
    refuse_config("lease-ms", "is 9223372036854775807");
    config.lease_ms = LIMIT_LEASE_MAX_MS;
    accept_config();
    config.election_ms = 99;
    refuse_config("election-ms", "between 100 and 60000");
    config.election_ms = 120;
    config.heartbeat_ms = 50;
    refuse_config("heartbeat-ms", "between 10 and 40");
    config.heartbeat_ms = 9;
    refuse_config("heartbeat-ms", "is 9");
    config.heartbeat_ms = 40;
    accept_config();
    config.snapshot_threshold = 63;
    refuse_config("snapshot-threshold", "is 63");
    config.snapshot_threshold = 64;
    config.snapshot_trailing = 0;
    refuse_config("snapshot-trailing", "is 0");
    config.snapshot_trailing = 16;
    config.http_threads = 0;
    refuse_config("http-threads", "between 1 and 64");
    config.http_threads = 64;
    accept_config();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("config");
    TCase *flags = tcase_create("flags");
    SRunner *runner = srunner_create(suite);
    tcase_add_checked_fixture(flags, set_up, tear_down);
    tcase_add_test(flags, a_single_server_needs_four_flags);
    tcase_add_test(flags, a_missing_flag_is_named);
    tcase_add_loop_test(flags, a_wrong_address_is_refused, 0, G_N_ELEMENTS(wrong_addresses));
    tcase_add_test(flags, host_names_and_ipv6_are_fine_for_http);
    tcase_add_test(flags, raft_accepts_names_and_ipv6);
    tcase_add_test(flags, a_non_loopback_raft_address_requires_authentication);
    tcase_add_test(flags, an_address_that_others_cannot_reach_is_not_advertised);
    tcase_add_test(flags, a_server_cannot_be_partly_secured);
    tcase_add_test(flags, raft_and_http_addresses_must_differ);
    tcase_add_test(flags, bootstrap_expect_defaults_to_the_length_of_the_join_list);
    tcase_add_test(flags, the_join_list_must_agree_with_bootstrap_expect);
    tcase_add_test(flags, numbers_have_bounds_that_are_named);
    tcase_add_test(flags, a_trusted_proxy_is_an_ip_address);
    suite_add_tcase(suite, flags);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
