/* test_connection_pool.c — who gets a place in a pool that is nearly full, and who gives way. */
#include "proxy/decide/connection_pool.h"
#include "tests/unit/cli/suites.h"

#define CAPACITY 800
#define NEARLY_FULL 600
#define FULL 700
#define PLACES 4000

static struct connection_pool *pool;
static struct pool_place places[PLACES];
static unsigned next_place;

static void open_pool(void)
{
    pool = connection_pool_new(CAPACITY);
    next_place = 0;
    for (unsigned i = 0; i < PLACES; i++)
        places[i] = (struct pool_place){.link.data = &places[i]};
}

static void close_pool(void)
{
    for (unsigned i = 0; i < PLACES; i++)
        connection_pool_release(pool, &places[i]);
    connection_pool_free(pool);
}

static unsigned count_held(const char *prefix)
{
    unsigned count = 0;
    for (unsigned i = 0; i < next_place; i++)
        count +=
            places[i].holder != NULL && g_str_has_prefix(pool_place_holder(&places[i]), prefix);
    return count;
}

static void request(const char *name, unsigned count)
{
    for (; count > 0 && connection_pool_admits(pool, name); count--) {
        ck_assert_uint_lt(next_place, PLACES);
        next_place += 1;
        struct pool_place *displaced = connection_pool_claim(pool, &places[next_place - 1], name);
        if (displaced != NULL) connection_pool_release(pool, displaced);
    }
}

static void expect_report(const char *expected)
{
    g_autofree char *name = connection_pool_take_report(pool);
    ck_assert_pstr_eq(name, expected);
}

START_TEST(one_key_gets_three_quarters_and_is_reported_while_it_has_them)
{
    request("files/mallory", NEARLY_FULL - 1);
    expect_report(NULL);
    request("files/mallory", CAPACITY);
    request("files/alice", FULL - NEARLY_FULL);
    ck_assert_uint_eq(count_held("files/mallory"), NEARLY_FULL);
    ck_assert_uint_eq(count_held("files/alice"), FULL - NEARLY_FULL);
    expect_report("files/mallory");
    expect_report("files/mallory");

    request("files/mallory", 1);
    for (unsigned i = 0; i < NEARLY_FULL; i++)
        connection_pool_release(pool, &places[i]);
    expect_report("files/mallory");
    expect_report(NULL);
}
END_TEST

START_TEST(the_newest_places_of_the_largest_key_go_until_two_are_equal)
{
    request("files/bob", 10);
    request("files/mallory", CAPACITY);
    request("files/alice", CAPACITY);
    ck_assert_uint_eq(count_held("files/bob"), 10);
    ck_assert_uint_eq(count_held("files/alice"), 345);
    for (unsigned i = 10; i < NEARLY_FULL; i++)
        ck_assert_int_eq(places[i].holder != NULL, i < 10 + 345);
}
END_TEST

START_TEST(many_keys_of_one_service_displace_neither_a_new_key_nor_another_service)
{
    request("shop/bob", 100);
    for (unsigned i = 0; i < CAPACITY; i++) {
        g_autofree char *name = g_strdup_printf("files/mallory%u", i);
        request(name, (unsigned)_i);
    }
    ck_assert_uint_eq(count_held(""), FULL);
    request("files/alice", 1);
    request("web", 200);
    ck_assert_uint_eq(count_held("files/alice"), 1);
    ck_assert_uint_eq(count_held("shop/bob"), 100);
    ck_assert_uint_eq(count_held("web"), 200);
}
END_TEST

START_TEST(the_largest_holder_is_found_after_any_changes)
{
    static const char *const names[] = {"a/1", "a/2", "a/3", "b/1", "b/2", "c", "d"};
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    for (unsigned i = 0; i < 1500; i++) {
        request(names[g_rand_int(random) % G_N_ELEMENTS(names)], 1);
        connection_pool_release(pool, &places[g_rand_int(random) % (4 * next_place) % PLACES]);
        if (count_held("") < NEARLY_FULL) continue;
        g_autofree char *largest = connection_pool_take_report(pool);
        const char service[] = {largest[0], '\0'};
        for (unsigned n = i % G_N_ELEMENTS(names); n < G_N_ELEMENTS(names); n += 3) {
            ck_assert_uint_le(count_held((char[]){names[n][0], '\0'}), count_held(service));
            if (names[n][0] == service[0])
                ck_assert_uint_le(count_held(names[n]), count_held(largest));
        }
    }
    ck_assert_uint_ge(count_held(""), NEARLY_FULL);
}
END_TEST

Suite *connection_pool_suite(void)
{
    Suite *suite = suite_create("connection_pool");
    TCase *all = tcase_create("all");
    tcase_add_checked_fixture(all, open_pool, close_pool);
    tcase_add_test(all, one_key_gets_three_quarters_and_is_reported_while_it_has_them);
    tcase_add_test(all, the_newest_places_of_the_largest_key_go_until_two_are_equal);
    tcase_add_loop_test(
        all, many_keys_of_one_service_displace_neither_a_new_key_nor_another_service, 1, 5);
    tcase_add_test(all, the_largest_holder_is_found_after_any_changes);
    suite_add_tcase(suite, all);
    return suite;
}
