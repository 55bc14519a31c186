#include "http/api/traffic_history.h"
#include "lib/base/message.h"
#include "tests/unit/http/suites.h"

#include <glib.h>

#define BEGAN_MS 5000
#define DATE_MS UINT64_C(1800000000000)

static struct traffic_history *history;

static void go_to(uint64_t interval)
{
    traffic_history_advance(history, 1, BEGAN_MS + interval * TRAFFIC_INTERVAL_MS);
}

static void set_up(void)
{
    history = traffic_history_new();
    go_to(0);
}

static void tear_down(void)
{
    traffic_history_free(history);
}

static void add(const char *workload, uint64_t create_index, uint32_t requests, uint32_t errors)
{
    Brood__RouteTraffic counts = BROOD__ROUTE_TRAFFIC__INIT;
    counts.workload = (char *)workload;
    counts.requests = requests;
    counts.errors = errors;
    traffic_history_add(history, create_index, &counts);
}

static bool has_prefix(const char *workload, uint64_t create_index, void *prefix)
{
    (void)create_index;
    return g_str_has_prefix(workload, prefix);
}

/* `wanted` has INTERVAL:REQUESTS/ERRORS for each interval that is not empty. */
static void expect_sum(const char *prefix, size_t intervals, const char *wanted)
{
    message_autofree Brood__Traffic *sum =
        traffic_history_sum(history, DATE_MS, has_prefix, (char *)prefix);
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = 0; i < sum->n_requests; i++)
        if (sum->requests[i] + (uint64_t)sum->errors[i] > 0)
            g_string_append_printf(text, "%zu:%u/%u ", i, sum->requests[i], sum->errors[i]);
    ck_assert_str_eq(g_strchomp(text->str), wanted);
    ck_assert_uint_eq(sum->n_requests, intervals);
    ck_assert_uint_eq(sum->start_at, DATE_MS - (intervals - 1) * TRAFFIC_INTERVAL_MS);
}

START_TEST(reports_are_summed_by_interval_over_the_selected_workloads)
{
    add("web", 1, 5, 1);
    add("web", 1, 2, 0);
    go_to(2);
    add("wiki", 2, 3, 3);
    add("api", 3, 10, 0);
    expect_sum("w", 3, "0:7/1 2:3/3");
    expect_sum("", 3, "0:7/1 2:13/3");
}
END_TEST

START_TEST(counts_older_than_an_hour_do_not_reappear)
{
    add("web", 1, 5, 0);
    add("idle", 2, 6, 0);
    go_to(1);
    add("web", 1, 7, 0);
    go_to(TRAFFIC_INTERVALS);
    expect_sum("", TRAFFIC_INTERVALS, "0:7/0");
    add("web", 1, 1, 0);
    expect_sum("", TRAFFIC_INTERVALS, "0:7/0 359:1/0");
    go_to(5 * TRAFFIC_INTERVALS);
    expect_sum("", TRAFFIC_INTERVALS, "");
}
END_TEST

START_TEST(a_new_term_or_a_new_workload_of_the_same_name_starts_without_counts)
{
    add("web", 1, 5, 0);
    go_to(1);
    add("web", 9, 1, 0);
    expect_sum("", 2, "1:1/0");
    traffic_history_advance(history, 2, 99 * TRAFFIC_INTERVAL_MS);
    go_to(1); /* a thread that has not seen the election yet */
    expect_sum("", 1, "");
}
END_TEST

START_TEST(a_false_report_cannot_overflow_a_count_or_have_more_errors_than_requests)
{
    add("web", 1, UINT32_MAX, 0);
    add("web", 1, 2, 9);
    add("api", 2, 1, 0);
    expect_sum("", 1, "0:4294967295/2");
}
END_TEST

START_TEST(the_number_of_workloads_is_limited_until_their_counts_expire)
{
    for (int i = 0; i <= TRAFFIC_WORKLOADS; i++) {
        g_autofree char *name = g_strdup_printf("web%d", i);
        add(name, 1, 1, 0);
    }
    add("web0", 1, 10, 0);
    expect_sum("", 1, "0:4106/0");
    go_to(TRAFFIC_INTERVALS);
    add("api", 1, 1, 0);
    expect_sum("", TRAFFIC_INTERVALS, "359:1/0");
}
END_TEST

TCase *traffic_history_tests(void)
{
    TCase *tests = tcase_create("traffic history");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, reports_are_summed_by_interval_over_the_selected_workloads);
    tcase_add_test(tests, counts_older_than_an_hour_do_not_reappear);
    tcase_add_test(tests, a_new_term_or_a_new_workload_of_the_same_name_starts_without_counts);
    tcase_add_test(tests, a_false_report_cannot_overflow_a_count_or_have_more_errors_than_requests);
    tcase_add_test(tests, the_number_of_workloads_is_limited_until_their_counts_expire);
    return tests;
}
