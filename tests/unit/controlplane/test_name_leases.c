/* When a registered name goes. Time is a number here. */
#include "controlplane/decide/name_leases.h"
#include "tests/unit/controlplane/decisions.h"

static struct name_leases *leases;

static void set_up_leases(void)
{
    set_up();
    leases = name_leases_new();
}

static void tear_down_leases(void)
{
    name_leases_free(leases);
    tear_down();
}

/* A look, whose commands are applied. */
static void look(uint64_t now_ms)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    name_leases_tick(leases, state, now_ms, commands);
    for (guint i = 0; i < commands->len; i++)
        apply_code(state, g_ptr_array_index(commands, i));
}

static void look_from_to(uint64_t from_ms, uint64_t to_ms)
{
    for (uint64_t now_ms = from_ms; now_ms <= to_ms; now_ms += 100)
        look(now_ms);
}

static bool is_there(const char *name)
{
    return state_name(state, name) != NULL;
}

START_TEST(a_name_expires_unless_refreshed_within_its_ttl)
{
    look(1000);
    apply_code(state, put_name("db", "10.0.0.9", 5000));
    apply_code(state, put_name("mail", "10.0.0.8", 8000));
    look_from_to(1100, 6000);
    ck_assert(is_there("db"));
    look(6100);
    ck_assert(!is_there("db"));
    ck_assert(is_there("mail"));
    look_from_to(6200, 9100);
    ck_assert(!is_there("mail"));
}
END_TEST

START_TEST(a_refresh_restarts_the_ttl)
{
    apply_code(state, put_name("db", "10.0.0.9", 5000));
    look_from_to(100, 4000);
    apply_code(state, put_name("db", "10.0.0.9", 5000));
    look_from_to(4100, 9000);
    ck_assert(is_there("db"));
    look_from_to(9100, 9200);
    ck_assert(!is_there("db"));
}
END_TEST

START_TEST(a_new_leader_gives_every_name_its_whole_ttl)
{
    apply_code(state, put_name("db", "10.0.0.9", 5000));
    look_from_to(100, 4900);
    name_leases_clear(leases); /* another server, with another clock */
    look_from_to(770000, 774900);
    ck_assert(is_there("db"));
    look_from_to(775000, 775100);
    ck_assert(!is_there("db"));
}
END_TEST

START_TEST(a_stall_of_the_leader_does_not_count_against_a_ttl)
{
    apply_code(state, put_name("db", "10.0.0.9", 5000));
    look_from_to(100, 4000);
    look(60000);
    ck_assert(is_there("db"));
    look_from_to(60100, 60900);
    ck_assert(is_there("db"));
    look_from_to(61000, 61200);
    ck_assert(!is_there("db"));
}
END_TEST

START_TEST(an_uncommitted_expiry_is_proposed_again)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    apply_code(state, put_name("db", "10.0.0.9", 1000));
    for (uint64_t now_ms = 0; now_ms < 10000; now_ms += 100)
        name_leases_tick(leases, state, now_ms, commands);
    ck_assert_uint_gt(commands->len, 2);
    ck_assert_uint_lt(commands->len, 10);
    for (guint i = 0; i < commands->len; i++)
        apply_code(state, g_ptr_array_index(commands, i));
    ck_assert(!is_there("db"));
}
END_TEST

TCase *names_tests(void)
{
    TCase *tests = tcase_create("registered names");
    tcase_add_checked_fixture(tests, set_up_leases, tear_down_leases);
    tcase_add_test(tests, a_name_expires_unless_refreshed_within_its_ttl);
    tcase_add_test(tests, a_refresh_restarts_the_ttl);
    tcase_add_test(tests, a_new_leader_gives_every_name_its_whole_ttl);
    tcase_add_test(tests, a_stall_of_the_leader_does_not_count_against_a_ttl);
    tcase_add_test(tests, an_uncommitted_expiry_is_proposed_again);
    return tests;
}
