#include "agent/start/decide/start_queue.h"
#include "tests/unit/agent/suites.h"

#define CROWD 60

/* A name is the letter of its line and a number, which is also its epoch. Two cores give a line
 * three places, and the node six. */
static struct start_queue *queue;
static uint64_t now_ms, lost_ms;

static void set_up(void)
{
    queue = start_queue_new();
    start_queue_set_capacity(queue, 2000);
    now_ms = 1;
    lost_ms = 0;
}

static void tear_down(void)
{
    start_queue_free(queue);
}

static const char *name_of(char line, unsigned number)
{
    g_autofree char *name = g_strdup_printf("%c%u", line, number);
    return g_intern_string(name);
}

static bool add_with(char line, unsigned number, struct start_request request)
{
    request.name = name_of(line, number);
    request.line = (char[]){line, '\0'};
    request.epoch = number;
    return start_queue_add(queue, &request, now_ms);
}

static bool add(char line, unsigned number)
{
    return add_with(line, number, (struct start_request){0});
}

/* Returns how many are admitted at once. */
static unsigned add_crowd(char line)
{
    unsigned admitted = 0;
    for (unsigned i = 1; i <= CROWD; i++)
        admitted += add(line, i);
    return admitted;
}

static void count_loss(const char *name, uint64_t more_ms, void *data)
{
    (void)data;
    if (g_str_equal(name, "a1")) lost_ms += more_ms;
}

static void wait_ms(uint64_t duration_ms)
{
    now_ms += duration_ms;
    start_queue_review(queue, now_ms, &(struct start_review){.delayed = count_loss});
}

/* The names of all that may begin now, each followed by a space. */
static const char *admit(void)
{
    g_autoptr(GString) names = g_string_new(NULL);
    for (const char *name; (name = start_queue_admit(queue, now_ms)) != NULL;)
        g_string_append_printf(names, "%s ", name);
    return g_intern_string(names->str);
}

static const char *finish(const char *name)
{
    start_queue_remove(queue, name, START_END_READY, now_ms);
    return admit();
}

static const char *observe(const char *name, bool was_active)
{
    start_queue_observe(queue, name, was_active, now_ms);
    return admit();
}

static uint32_t await(const char *name)
{
    uint32_t position;
    ck_assert(start_queue_await(queue, name, now_ms, &position));
    return position;
}

START_TEST(a_crowd_is_admitted_in_order_as_starts_finish)
{
    ck_assert_uint_eq(add_crowd('a'), 3);
    ck_assert_uint_eq(await("a60"), 57);
    wait_ms(1500);
    ck_assert_str_eq(admit(), "");
    ck_assert_str_eq(finish("a2"), "a4 ");
    start_queue_remove(queue, "a5", START_END_FAILED, now_ms);
    ck_assert_str_eq(admit(), "");
    ck_assert(!add('a', 0)); /* it was assigned first, but had to wait for its files */
    ck_assert_str_eq(finish("a1"), "a0 ");
    ck_assert_str_eq(finish("a3"), "a6 ");
    ck_assert_uint_eq(await("a60"), 54);
}
END_TEST

START_TEST(places_follow_the_quota_of_the_node_and_the_limits_of_the_starts)
{
    start_queue_set_capacity(queue, 100);
    ck_assert_uint_eq(add_crowd('a'), 2);
    wait_ms(29000);
    ck_assert_str_eq(admit(), "");
    for (unsigned i = 1; i <= 5; i++)
        ck_assert(add_with('b', i, (struct start_request){.millicores = 250}) == (i <= 4));
}
END_TEST

START_TEST(a_start_that_rests_gives_up_its_place_until_it_computes_again)
{
    add_crowd('a');
    wait_ms(300);
    ck_assert_str_eq(observe("a1", false), "");
    ck_assert_str_eq(observe("a1", true), "");
    ck_assert_str_eq(observe("a1", false), "");
    ck_assert_str_eq(observe("a1", false), "a4 ");
    observe("a1", true);
    ck_assert_str_eq(finish("a2"), "");
    ck_assert_str_eq(finish("a3"), "a5 ");
}
END_TEST

START_TEST(a_start_that_spins_loses_its_place_after_three_times_the_usual_time)
{
    add('a', 0);
    wait_ms(2000);
    finish("a0");
    add_crowd('a');
    wait_ms(5999);
    ck_assert_str_eq(admit(), "");
    wait_ms(1);
    ck_assert_str_eq(admit(), "a4 a5 a6 ");
}
END_TEST

START_TEST(one_slow_key_does_not_let_others_spin_for_long)
{
    for (unsigned i = 0; i < 2; i++) {
        add('a', 0);
        wait_ms(i == 0 ? 10 : 29000);
        finish("a0");
    }
    add_crowd('a');
    wait_ms(2000);
    ck_assert_str_eq(admit(), "a4 a5 a6 ");
}
END_TEST

START_TEST(a_slow_first_key_does_not_let_others_spin_for_long)
{
    add('a', 0);
    wait_ms(29000);
    finish("a0");
    add_crowd('a');
    wait_ms(15000);
    ck_assert_str_eq(admit(), "a4 a5 a6 ");
}
END_TEST

START_TEST(until_a_start_succeeds_each_group_gets_twice_as_long_as_the_last)
{
    static const uint64_t allowances_ms[] = {3000, 6000, 12000, 15000, 15000};
    add_crowd('a');
    for (unsigned i = 0; i < G_N_ELEMENTS(allowances_ms); i++) {
        wait_ms(allowances_ms[i] - 1);
        ck_assert_str_eq(admit(), "");
        wait_ms(1);
        ck_assert_str_ne(admit(), "");
        ck_assert_uint_eq(await("a60"), 54 - 3 * i);
    }
}
END_TEST

START_TEST(starts_that_spin_do_not_excuse_each_other_for_ever)
{
    add('a', 0);
    wait_ms(2000);
    finish("a0");
    for (unsigned i = 1; i <= 3; i++)
        add('a', i);
    for (unsigned i = 0; i < 20; i++)
        wait_ms(900);
    ck_assert_uint_eq(lost_ms, 3000); /* while it had its own 6000 */
    ck_assert(!start_queue_await(queue, "a1", now_ms, &(uint32_t){0}));
}
END_TEST

START_TEST(services_take_turns_and_one_cannot_fill_the_node)
{
    add_crowd('a');
    ck_assert_uint_eq(add_crowd('b'), 3);
    ck_assert(!add('c', 1));
    wait_ms(1000);
    ck_assert_str_eq(finish("a1"), "c1 ");
    start_queue_remove(queue, "c1", START_END_FAILED, now_ms);
    ck_assert_str_eq(admit(), "a4 ");
}
END_TEST

START_TEST(quick_starts_earn_places_and_slow_ones_forfeit_them)
{
    add_crowd('a');
    wait_ms(10);
    ck_assert_str_eq(finish("a1"), "a4 a5 ");
    ck_assert_str_eq(finish("a2"), "a6 a7 ");
    wait_ms(300);
    ck_assert_str_eq(finish("a3"), "");
    ck_assert_str_eq(finish("a4"), "");
    ck_assert_str_eq(finish("a5"), "a8 ");
}
END_TEST

START_TEST(a_restart_goes_behind_first_starts_but_is_not_starved)
{
    add_crowd('a');
    wait_ms(300);
    finish("a1");
    ck_assert(!add_with('a', 1, (struct start_request){.has_failed = true}));
    for (unsigned i = 2; i <= 4; i++) {
        wait_ms(300);
        ck_assert(g_str_has_prefix(finish(name_of('a', i)), name_of('a', i + 3)));
    }
    wait_ms(300);
    ck_assert_str_eq(finish("a5"), "a1 ");
}
END_TEST

START_TEST(a_key_whose_visitor_has_left_is_passed_over_until_one_asks_again)
{
    add_crowd('a');
    wait_ms(300);
    finish("a1");
    await("a5");
    wait_ms(10000);
    ck_assert_str_eq(admit(), "a6 a7 a8 ");
    ck_assert_uint_eq(await("a5"), 1);
}
END_TEST

START_TEST(only_time_that_is_lost_to_other_starts_is_excused)
{
    add('a', 1);
    add('a', 2);
    wait_ms(900);
    ck_assert_uint_eq(lost_ms, 0);
    add('a', 3);
    add('b', 1);
    wait_ms(1000);
    ck_assert_uint_eq(lost_ms, 500);
    ck_assert_uint_eq(await("a1"), 0);
    observe("a1", false);
    observe("a1", false);
    wait_ms(1000);
    ck_assert_uint_eq(lost_ms, 500);
    ck_assert(!start_queue_await(queue, "a1", now_ms, &(uint32_t){0}));
}
END_TEST

Suite *suite_start_queue(void)
{
    Suite *suite = suite_create("start_queue");
    TCase *tests = tcase_create("start_queue");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_crowd_is_admitted_in_order_as_starts_finish);
    tcase_add_test(tests, places_follow_the_quota_of_the_node_and_the_limits_of_the_starts);
    tcase_add_test(tests, a_start_that_rests_gives_up_its_place_until_it_computes_again);
    tcase_add_test(tests, a_start_that_spins_loses_its_place_after_three_times_the_usual_time);
    tcase_add_test(tests, one_slow_key_does_not_let_others_spin_for_long);
    tcase_add_test(tests, a_slow_first_key_does_not_let_others_spin_for_long);
    tcase_add_test(tests, until_a_start_succeeds_each_group_gets_twice_as_long_as_the_last);
    tcase_add_test(tests, starts_that_spin_do_not_excuse_each_other_for_ever);
    tcase_add_test(tests, services_take_turns_and_one_cannot_fill_the_node);
    tcase_add_test(tests, quick_starts_earn_places_and_slow_ones_forfeit_them);
    tcase_add_test(tests, a_restart_goes_behind_first_starts_but_is_not_starved);
    tcase_add_test(tests, a_key_whose_visitor_has_left_is_passed_over_until_one_asks_again);
    tcase_add_test(tests, only_time_that_is_lost_to_other_starts_is_excused);
    suite_add_tcase(suite, tests);
    return suite;
}
