#include "agent/sleep/decide/use_order.h"
#include "tests/unit/agent/suites.h"
#include <stdlib.h>

#define WORKERS 1000
#define IN_USE UINT64_MAX

/* A worker's name is its number. */
static struct use_order *order;
static struct last_use uses[WORKERS];
static unsigned examined;
static uint64_t now_ms;

static bool examine(struct last_use *use, void *data)
{
    (void)data;
    const struct last_use *actual = &uses[atoi(use->name)];
    examined += 1;
    use->since_ms = actual->since_ms;
    use->only_alarm = actual->only_alarm;
    return use->since_ms != IN_USE;
}

static const char *find(const char *service, unsigned count)
{
    examined = 0;
    now_ms += 1;
    g_autoptr(GArray) found =
        use_order_find(order, &(struct use_query){service, count, now_ms, examine, NULL});
    g_autoptr(GString) text = g_string_new(NULL);
    for (guint i = 0; i < found->len; i++)
        g_string_append_printf(text, "%s ", g_array_index(found, struct last_use, i).name);
    return g_intern_string(text->str);
}

static void set_up(void)
{
    order = use_order_new();
    now_ms = 2 * WORKERS;
    for (unsigned i = 0; i < WORKERS; i++) {
        g_autofree char *name = g_strdup_printf("%u", i);
        uses[i] = (struct last_use){.since_ms = i + 1};
        use_order_add(order, i == 1 ? "other" : "web", name, 1);
    }
}

static void tear_down(void)
{
    use_order_free(order);
}

START_TEST(workers_of_alarms_come_first_and_then_those_unused_longest)
{
    uses[500].only_alarm = true;
    ck_assert_str_eq(find("web", 3), "500 0 2 ");
    ck_assert_str_eq(find(NULL, 3), "500 0 1 ");
    uses[0].since_ms = uses[500].since_ms = now_ms;
    uses[500].only_alarm = false;
    use_order_remove(order, "1");
    ck_assert_str_eq(find(NULL, 2), "2 3 ");
}
END_TEST

START_TEST(a_search_examines_only_the_front)
{
    find("web", 2);
    uses[0].since_ms = now_ms;
    ck_assert_str_eq(find("web", 2), "2 3 ");
    ck_assert_uint_eq(examined, 3);
}
END_TEST

START_TEST(successive_searches_get_past_the_workers_that_are_in_use)
{
    find("web", 1);
    for (unsigned i = 0; i < WORKERS - 1; i++)
        uses[i].since_ms = IN_USE;
    for (unsigned i = 0; i < WORKERS / USE_ORDER_BUSY_MAX; i++) {
        ck_assert_str_eq(find("web", 1), "");
        ck_assert_uint_eq(examined, USE_ORDER_BUSY_MAX);
    }
    ck_assert_str_eq(find("web", 1), "999 ");
}
END_TEST

Suite *suite_use_order(void)
{
    Suite *suite = suite_create("use_order");
    TCase *tests = tcase_create("use_order");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, workers_of_alarms_come_first_and_then_those_unused_longest);
    tcase_add_test(tests, a_search_examines_only_the_front);
    tcase_add_test(tests, successive_searches_get_past_the_workers_that_are_in_use);
    suite_add_tcase(suite, tests);
    return suite;
}
