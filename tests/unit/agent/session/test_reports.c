#include "agent/session/decide/reports.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/schema/agent.pb-c.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>

static struct reports *reports;

static void set_up(void)
{
    reports = reports_new();
}

static void tear_down(void)
{
    reports_free(reports);
}

static void put_status(const char *name, Brood__ChildState state, bool ended,
                       Brood__ChildStatus__Failure failure)
{
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    status.name = (char *)(uintptr_t)name;
    status.has_epoch = TRUE, status.epoch = 1;
    status.has_state = TRUE, status.state = state;
    status.has_ended = TRUE, status.ended = ended;
    status.has_failure = TRUE, status.failure = failure;
    reports_put(reports, &status);
}

static void put(const char *name, Brood__ChildState state, bool ended)
{
    put_status(name, state, ended, BROOD__CHILD_STATUS__FAILURE__NONE);
}

static void put_failed_check(const char *name, Brood__ChildState state)
{
    put_status(name, state, false, BROOD__CHILD_STATUS__FAILURE__HEALTH);
}

/* "web:running db:backoff" */
static void expect_batch(const char *expected)
{
    g_autoptr(GString) text = g_string_new(NULL);
    size_t count = 0;
    Brood__ChildStatus *const *batch = reports_begin_batch(reports, &count);
    for (size_t i = 0; i < count; i++)
        g_string_append_printf(text, "%s%s:%d", i > 0 ? " " : "", batch[i]->name,
                               (int)batch[i]->state);
    ck_assert_str_eq(text->str, expected);
}

static void note_ended(const Brood__ChildStatus *status, void *data)
{
    g_string_append_printf(data, "%s ", status->name);
}

static void arrived(const char *expected_ends)
{
    g_autoptr(GString) ends = g_string_new(NULL);
    reports_arrived(reports, note_ended, ends);
    ck_assert_str_eq(ends->str, expected_ends);
}

START_TEST(only_the_newest_of_a_name_is_sent_in_its_old_place)
{
    put("web", 1, false), put("db", 1, false), put("web", 2, false);
    expect_batch("web:2 db:1");
    arrived("");
    ck_assert(reports_idle(reports));
}
END_TEST

START_TEST(a_failed_batch_waits_again_in_its_order)
{
    put("a", 1, false), put("b", 1, false);
    expect_batch("a:1 b:1");
    ck_assert(!reports_ready(reports)); /* it is under way */
    put("c", 1, false), put("a", 2, false);
    ck_assert(!reports_ready(reports));
    reports_failed(reports);
    expect_batch("b:1 c:1 a:2"); /* the newer `a` has its own place */
}
END_TEST

START_TEST(ended_children_are_acknowledged_once_their_batch_is_delivered)
{
    put("a", 4, true), put("b", 2, false), put("c", 7, true);
    expect_batch("a:4 b:2 c:7");
    arrived("a c ");
    arrived("");
}
END_TEST

START_TEST(a_batch_has_its_limit)
{
    for (int i = 0; i < LIMIT_REPORT_CHILDREN + 10; i++) {
        g_autofree char *name = g_strdup_printf("c%d", i);
        put(name, 2, false);
    }
    size_t count = 0;
    reports_begin_batch(reports, &count);
    ck_assert_uint_eq(count, LIMIT_REPORT_CHILDREN);
    arrived("");
    ck_assert(reports_ready(reports));
    reports_begin_batch(reports, &count);
    ck_assert_uint_eq(count, 10);
}
END_TEST

START_TEST(states_that_are_handed_over_share_a_batch_only_while_it_is_small)
{
    g_autofree char *text = g_strnfill(LIMIT_STATE_BYTES, '"');
    for (int i = 0; i < 10; i++) {
        Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
        Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
        g_autofree char *name = g_strdup_printf("c%d", i);
        status.name = name;
        status.handoff = &response;
        response.state = text;
        reports_put(reports, &status);
    }
    size_t count = 0, all = 0;
    while (reports_ready(reports)) {
        Brood__AgentReport report = BROOD__AGENT_REPORT__INIT;
        report.children = (Brood__ChildStatus **)(uintptr_t)reports_begin_batch(reports, &count);
        report.n_children = count;
        size_t size = 0;
        g_autofree char *body = json_encode_text(&report.base, &size);
        ck_assert_ptr_nonnull(body);
        ck_assert_uint_gt(count, 0);
        ck_assert_uint_le(size, LIMIT_BODY_BYTES);
        all += count;
        arrived("");
    }
    ck_assert_uint_eq(all, 10);
}
END_TEST

START_TEST(clearing_drops_queued_and_in_flight_reports)
{
    put("a", 1, false), expect_batch("a:1"), put("b", 1, false);
    reports_clear(reports);
    ck_assert(reports_idle(reports));
    reports_failed(reports);
    ck_assert(reports_idle(reports));
}
END_TEST

static void put_again(const Brood__ChildStatus *status, void *data)
{
    (void)data;
    put(status->name, 1, false);
}

START_TEST(the_delivery_callback_may_queue_another_report)
{
    put("a", 4, true), expect_batch("a:4");
    reports_arrived(reports, put_again, NULL);
    expect_batch("a:1");
}
END_TEST

START_TEST(a_failed_check_is_reported_before_the_following_status)
{
    put("web", 1, false), put_failed_check("web", 2), put("web", 3, false), put("web", 4, false);
    expect_batch("web:2 web:4");
    put_failed_check("web", 5), put("web", 6, false);
    reports_failed(reports);
    expect_batch("web:5 web:6"); /* the newest of them is enough */
    reports_failed(reports);
    put("web", 7, false);
    expect_batch("web:5 web:7");
    arrived("");
    ck_assert(reports_idle(reports));
    put_failed_check("web", 1), put_failed_check("web", 2), put("web", 3, false);
    expect_batch("web:2 web:3");
    put("web", 4, false);
    reports_failed(reports);
    expect_batch("web:2 web:4");
    put_failed_check("web", 5), put("web", 6, true);
    reports_clear(reports);
    ck_assert(reports_idle(reports));
    put_failed_check("web", 5), put("web", 6, true), put("db", 1, false);
    expect_batch("web:5 web:6 db:1");
    arrived("web ");
}
END_TEST

Suite *suite_reports(void)
{
    Suite *suite = suite_create("reports");
    TCase *batches = tcase_create("batches");
    tcase_add_checked_fixture(batches, set_up, tear_down);
    tcase_add_test(batches, only_the_newest_of_a_name_is_sent_in_its_old_place);
    tcase_add_test(batches, a_failed_batch_waits_again_in_its_order);
    tcase_add_test(batches, ended_children_are_acknowledged_once_their_batch_is_delivered);
    tcase_add_test(batches, a_batch_has_its_limit);
    tcase_add_test(batches, states_that_are_handed_over_share_a_batch_only_while_it_is_small);
    tcase_add_test(batches, clearing_drops_queued_and_in_flight_reports);
    tcase_add_test(batches, the_delivery_callback_may_queue_another_report);
    tcase_add_test(batches, a_failed_check_is_reported_before_the_following_status);
    suite_add_tcase(suite, batches);
    return suite;
}
