#include "lib/client/endpoints.h"
#include "tests/unit/lib/client/suites.h"
#include <glib.h>
#include <stddef.h>
#include <string.h>

static void expect_next(const struct endpoints *endpoints, const char *url)
{
    g_auto(GStrv) urls = endpoints_urls(endpoints, "");
    ck_assert_str_eq(urls[1 % g_strv_length(urls)], url);
}

START_TEST(addresses_with_and_without_a_scheme_are_accepted)
{
    struct endpoints *endpoints =
        endpoints_new("127.0.0.1:4700, http://[::1]:4710/,HTTP://db-1.x:1");
    ck_assert_ptr_nonnull(endpoints);
    ck_assert_str_eq(endpoints_current(endpoints), "http://127.0.0.1:4700");
    expect_next(endpoints, "http://[::1]:4710");
    endpoints_failed(endpoints);
    endpoints_failed(endpoints);
    ck_assert_str_eq(endpoints_current(endpoints), "http://db-1.x:1");
    expect_next(endpoints, "http://127.0.0.1:4700");
    endpoints_free(endpoints);
}
END_TEST

START_TEST(malformed_addresses_are_refused)
{
    static const char *const malformed[] = {
        "",
        ",",
        "host",
        "host:",
        ":1",
        "host:0",
        "host:65536",
        "host:1x",
        "host:-1",
        "a b:1",
        "a/b:1",
        "https://a:1,http://b:1",
        "http://",
        "a:1/x",
        "http://a:1/x?y",
        "http://a:/x",
        "http://a:0/x",
        "http:///x",
        "a:1,",
        "a:1,,b:1",
        "[]:1",
        "a@b:1",
        "a?b:1",
        "a\r\nb:1",
        "host:000001",
    };
    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++)
        ck_assert_msg(endpoints_new(malformed[i]) == NULL, "'%s' was taken", malformed[i]);
    ck_assert_ptr_null(endpoints_new(NULL));
}
END_TEST

START_TEST(a_url_with_a_path_or_without_a_port_is_a_proxy_and_no_server_is_learned_from_it)
{
    static const char *const urls[][2] = {{"https://a/brood/", "https://a/brood"},
                                          {"http://a:1/x/y", "http://a:1/x/y"},
                                          {"https://[::1]", "https://[::1]"}};
    Brood__ClusterServer server = BROOD__CLUSTER_SERVER__INIT;
    Brood__Cluster cluster = BROOD__CLUSTER__INIT;
    server.http = "b:1";
    cluster.servers = (Brood__ClusterServer *[]){&server};
    cluster.n_servers = 1;
    struct endpoints *endpoints = endpoints_new(urls[_i][0]);
    ck_assert(endpoints_have_proxy(endpoints));
    endpoints_learn(endpoints, endpoints_current(endpoints), &cluster);
    endpoints_failed(endpoints);
    ck_assert_str_eq(endpoints_current(endpoints), urls[_i][1]);
    endpoints_free(endpoints);
}
END_TEST

START_TEST(clients_spread_over_servers_by_consistent_hashing)
{
    static const char *const four[] = {"a:1", "b:1", "c:1", "d:1"};
    unsigned chosen[4] = {0}, moved = 0;
    for (unsigned i = 0; i < 400; i++) {
        g_autofree char *who = g_strdup_printf("n%u", i);
        struct endpoints *endpoints = endpoints_new("a:1,b:1,c:1");
        endpoints_spread(endpoints, who);
        g_autofree char *before = g_strdup(endpoints_current(endpoints));
        endpoints_update(endpoints, four, 4);
        const char *now = endpoints_current(endpoints);
        chosen[now[strlen("http://")] - 'a'] += 1;
        ck_assert(strcmp(before, now) == 0 || strcmp(now, "http://d:1") == 0);
        moved += strcmp(before, now) != 0;
        endpoints_failed(endpoints);
        g_autofree char *next = g_strdup(endpoints_current(endpoints));
        endpoints_update(endpoints, four, 4); /* unchanged: the failed one is not chosen again */
        ck_assert_str_eq(endpoints_current(endpoints), next);
        endpoints_free(endpoints);
    }
    for (int i = 0; i < 4; i++)
        ck_assert_uint_ge(chosen[i], 60);
    ck_assert_uint_eq(moved, chosen[3]);
}
END_TEST

START_TEST(the_current_endpoint_is_kept_while_it_responds)
{
    struct endpoints *endpoints = endpoints_new("a:1,b:1");
    endpoints_succeeded(endpoints);
    endpoints_succeeded(endpoints);
    ck_assert_str_eq(endpoints_current(endpoints), "http://a:1");
    endpoints_free(endpoints);
}
END_TEST

START_TEST(a_failure_moves_on_at_once_and_a_whole_round_waits)
{
    struct endpoints *endpoints = endpoints_new("a:1,b:1,c:1");
    static const uint64_t waits[] = {100, 200, 400, 800, 1600, 2000, 2000};
    for (size_t i = 0; i < sizeof waits / sizeof waits[0]; i++) {
        ck_assert_uint_eq(endpoints_failed(endpoints), 0);
        ck_assert_uint_eq(endpoints_failed(endpoints), 0);
        ck_assert_uint_eq(endpoints_failed(endpoints), waits[i]);
        ck_assert_str_eq(endpoints_current(endpoints), "http://a:1");
    }
    endpoints_succeeded(endpoints);
    endpoints_failed(endpoints);
    endpoints_failed(endpoints);
    ck_assert_uint_eq(endpoints_failed(endpoints), 100);
    endpoints_free(endpoints);
}
END_TEST

START_TEST(a_single_endpoint_backs_off_after_each_failure)
{
    struct endpoints *endpoints = endpoints_new("a:1");
    expect_next(endpoints, "http://a:1");
    ck_assert_uint_eq(endpoints_failed(endpoints), 100);
    ck_assert_uint_eq(endpoints_failed(endpoints), 200);
    endpoints_free(endpoints);
}
END_TEST

START_TEST(an_update_keeps_the_current_endpoint_if_it_is_still_listed)
{
    struct endpoints *endpoints = endpoints_new("a:1,b:1");
    endpoints_update(endpoints, (const char *const[]){"a:1", "b:1"}, 2);
    endpoints_failed(endpoints);
    endpoints_update(endpoints, (const char *const[]){"c:1", "b:1", "c:1", "bad", NULL}, 5);
    ck_assert_str_eq(endpoints_current(endpoints), "http://b:1");
    expect_next(endpoints, "http://c:1");
    endpoints_update(endpoints, (const char *const[]){"d:1"}, 1);
    ck_assert_str_eq(endpoints_current(endpoints), "http://d:1");
    endpoints_free(endpoints);
}
END_TEST

START_TEST(the_initial_servers_are_tried_again_when_no_other_responds)
{
    struct endpoints *endpoints = endpoints_new("a:1,b:1");
    endpoints_update(endpoints, (const char *const[]){"a:1", "b:1"}, 2);
    endpoints_update(endpoints, (const char *const[]){"b:1", "c:1"}, 2);
    endpoints_failed(endpoints);
    ck_assert_str_ne(endpoints_current(endpoints), "http://a:1");
    ck_assert_uint_eq(endpoints_failed(endpoints), 100); /* a round is over */
    endpoints_failed(endpoints);
    endpoints_failed(endpoints);
    ck_assert_str_eq(endpoints_current(endpoints), "http://a:1");
    endpoints_succeeded(endpoints);
    endpoints_update(endpoints, (const char *const[]){"a:1", "d:1"}, 2);
    expect_next(endpoints, "http://d:1");
    endpoints_free(endpoints);
}
END_TEST

START_TEST(the_address_of_a_load_balancer_survives_updates)
{
    static const char *const servers[] = {"a:1", "b:1"};
    struct endpoints *endpoints = endpoints_new("balancer:1");
    endpoints_spread(endpoints, "n1");
    endpoints_update(endpoints, servers, 2);
    ck_assert(!endpoints_is_unlisted(endpoints));
    endpoints_select(endpoints, "http://balancer:1");
    endpoints_follow(endpoints, "a:1");
    endpoints_failed(endpoints);
    endpoints_update(endpoints, servers, 2);
    ck_assert_str_eq(endpoints_current(endpoints), "http://balancer:1");
    ck_assert(endpoints_is_unlisted(endpoints));
    endpoints_free(endpoints);
}
END_TEST

START_TEST(an_empty_or_malformed_list_changes_nothing)
{
    struct endpoints *endpoints = endpoints_new("a:1,b:1");
    endpoints_update(endpoints, NULL, 0);
    endpoints_update(endpoints, (const char *const[]){"bad", "also bad"}, 2);
    ck_assert_str_eq(endpoints_current(endpoints), "http://a:1");
    expect_next(endpoints, "http://b:1");
    endpoints_free(endpoints);
}
END_TEST

START_TEST(a_leader_out_of_reach_costs_one_try_and_is_tried_rarely)
{
    struct endpoints *endpoints = endpoints_new("a:1,b:1,c:1,d:1,e:1");
    endpoints_select(endpoints, "http://c:1");
    endpoints_follow(endpoints, NULL);
    endpoints_follow(endpoints, "stranger:1");
    for (unsigned i = 0; i <= ENDPOINTS_FOLLOW_AGAIN; i++) {
        ck_assert_str_eq(endpoints_current(endpoints), "http://c:1");
        endpoints_succeeded(endpoints);
        endpoints_follow(endpoints, "a:1");
        if (i % ENDPOINTS_FOLLOW_AGAIN != 0) continue;
        ck_assert_str_eq(endpoints_current(endpoints), "http://a:1");
        ck_assert_uint_eq(endpoints_failed(endpoints), 0);
    }
    for (unsigned i = 0; i < 2; i++) { /* another leader, and then one that had answered */
        endpoints_follow(endpoints, "e:1");
        ck_assert_str_eq(endpoints_current(endpoints), "http://e:1");
        endpoints_follow(endpoints, "e:1");
        endpoints_failed(endpoints);
        ck_assert_str_eq(endpoints_current(endpoints), "http://c:1");
    }
    endpoints_free(endpoints);
}
END_TEST

START_TEST(loopback_addresses_are_learned_only_from_a_loopback_server)
{
    static const char *const cases[][2] = {
        {"https://a:1", "https://a:1 https://b:1"},
        {"127.0.0.2:1", "http://127.0.0.2:1 http://127.0.0.3:1 http://[::1]:1 http://b:1"}};
    Brood__ClusterServer servers[] = {{.http = (char *)"127.0.0.3:1"},
                                      {.http = (char *)"[::1]:1"},
                                      {.http = NULL},
                                      {.http = (char *)"b:1"}};
    Brood__ClusterServer *list[] = {&servers[0], &servers[1], &servers[2], &servers[3]};
    const Brood__Cluster cluster = {.servers = list, .n_servers = G_N_ELEMENTS(list)};
    struct endpoints *endpoints = endpoints_new(cases[_i][0]);
    endpoints_learn(endpoints, endpoints_current(endpoints), &cluster);
    g_auto(GStrv) urls = endpoints_urls(endpoints, "");
    g_autofree char *joined = g_strjoinv(" ", urls);
    ck_assert_str_eq(joined, cases[_i][1]);
    endpoints_free(endpoints);
}
END_TEST

Suite *endpoints_suite(void)
{
    Suite *suite = suite_create("endpoints");
    TCase *all = tcase_create("all");
    tcase_add_test(all, addresses_with_and_without_a_scheme_are_accepted);
    tcase_add_test(all, malformed_addresses_are_refused);
    tcase_add_test(all, clients_spread_over_servers_by_consistent_hashing);
    tcase_add_test(all, the_current_endpoint_is_kept_while_it_responds);
    tcase_add_test(all, a_failure_moves_on_at_once_and_a_whole_round_waits);
    tcase_add_test(all, a_leader_out_of_reach_costs_one_try_and_is_tried_rarely);
    tcase_add_test(all, a_single_endpoint_backs_off_after_each_failure);
    tcase_add_test(all, an_update_keeps_the_current_endpoint_if_it_is_still_listed);
    tcase_add_test(all, the_initial_servers_are_tried_again_when_no_other_responds);
    tcase_add_test(all, the_address_of_a_load_balancer_survives_updates);
    tcase_add_test(all, an_empty_or_malformed_list_changes_nothing);
    tcase_add_loop_test(all, loopback_addresses_are_learned_only_from_a_loopback_server, 0, 2);
    tcase_add_loop_test(
        all, a_url_with_a_path_or_without_a_port_is_a_proxy_and_no_server_is_learned_from_it, 0, 3);
    suite_add_tcase(suite, all);
    return suite;
}
