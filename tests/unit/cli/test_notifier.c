/* Which messages `brood cluster notify` sends, and when. */
#include "cli/notify/notifier.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "tests/unit/cli/suites.h"

#define REPORT_S 30
#define RESOLVE_S 60
#define WALL_MS UINT64_C(1800000000000)
#define OUTAGE NULL

static struct notifier *notifier;
static uint64_t now_ms;
static bool receiver_works;
static unsigned omitted; /* children that are down, but that the server does not list */
static cJSON *sent;      /* every attempt */

static void set_up(void)
{
    notifier = notifier_new(REPORT_S * 1000, RESOLVE_S * 1000);
    now_ms = omitted = 0;
    receiver_works = true;
    sent = cJSON_CreateArray();
}

static void tear_down(void)
{
    notifier_free(notifier);
    cJSON_Delete(sent);
}

/* `children`: the names of those that are down, separated by spaces, or OUTAGE. */
static void observe(const char *children)
{
    message_autofree Brood__ClusterProblems *problems =
        message_new(&brood__cluster_problems__descriptor);
    g_auto(GStrv) names = g_strsplit(children != OUTAGE ? children : "", " ", 0);
    for (char **name = names; *name != NULL; name++) {
        Brood__ClusterProblem *problem = message_new(&brood__cluster_problem__descriptor);
        problem->id = g_strconcat("child/", *name, NULL);
        problem->code = g_strdup("child_down");
        problem->subject_type = g_strdup("child");
        problem->subject = g_strdup(*name);
        problem->detail = g_strdup("exit\n1");
        MESSAGE_APPEND(problems, items, problem);
    }
    if (children == OUTAGE) {
        notifier_add_own_problem(problems, NOTIFIER_OUTAGE_ID, "out", "", "");
    } else {
        Brood__CountEntry *count = message_new(&brood__count_entry__descriptor);
        count->key = g_strdup("child_down");
        count->value = g_strv_length(names) + omitted;
        MESSAGE_APPEND(problems, counts, count);
    }
    notifier_observe(notifier, problems, children != OUTAGE, now_ms, WALL_MS + now_ms);
}

static void run_for(int seconds, const char *children)
{
    for (int i = 0; i < seconds; i += 5, now_ms += 5000) {
        observe(children);
        for (cJSON *message; (message = notifier_next(notifier, now_ms)) != NULL;) {
            cJSON_AddItemToArray(sent, message);
            notifier_delivered(notifier, receiver_works, now_ms);
        }
    }
}

static const char *sent_member(int index, const char *key)
{
    return json_string(cJSON_GetArrayItem(sent, index), key);
}

/* Compares the titles since the last call, each followed by ";". */
static void expect_sent(const char *expected)
{
    g_autoptr(GString) titles = g_string_new(NULL);
    for (; cJSON_GetArraySize(sent) > 0; cJSON_DeleteItemFromArray(sent, 0))
        g_string_append_printf(titles, "%s;", sent_member(0, "title"));
    ck_assert_str_eq(titles->str, expected);
}

/* Replaces the notifier with a successor that has only the saved state. */
static void restart(void)
{
    g_autoptr(cJSON) body = cJSON_Parse("{\"address\":\"a\"}");
    json_put(body, "meta", notifier_export(notifier));
    g_autofree char *text = cJSON_PrintUnformatted(body);
    struct fault fault;
    message_autofree Brood__NameSpec *spec = (Brood__NameSpec *)json_decode_tolerant(
        &brood__name_spec__descriptor, text, strlen(text), &fault);
    ck_assert_msg(spec != NULL && name_spec_check(spec, &fault), "%s", fault.detail);
    notifier_free(notifier);
    notifier = notifier_new(REPORT_S * 1000, RESOLVE_S * 1000);
    ck_assert(notifier_restore(notifier, spec->meta, spec->n_meta));
}

static char *many_children(int count)
{
    GString *names = g_string_new(NULL);
    for (int i = 0; i < count; i++)
        g_string_append_printf(names, "%sworker-%d", i > 0 ? " " : "", i);
    return g_string_free(names, FALSE);
}

#define WEB_DOWN "Problem: child web (child_down);"
#define WEB_UP "Resolved: child web (child_down);"

START_TEST(a_short_problem_is_not_reported)
{
    for (int i = 0; i < 3; i++) {
        run_for(REPORT_S, "web");
        run_for(RESOLVE_S + 5, "");
    }
    expect_sent("");
}
END_TEST

START_TEST(a_flapping_problem_has_one_message_and_one_resolution)
{
    for (int i = 0; i < 50; i++) {
        run_for(5, "web");
        run_for(RESOLVE_S, "");
    }
    ck_assert_str_eq(sent_member(0, "id"), "child/web@2027-01-15T08:00:00.000Z/problem");
    ck_assert_str_eq(sent_member(0, "text"), "Problem: child web (child_down)\nexit 1\n"
                                             "First seen at 2027-01-15T08:00:00.000Z");
    expect_sent(WEB_DOWN);
    run_for(600, "");
    ck_assert_str_eq(sent_member(0, "id"), "child/web@2027-01-15T08:00:00.000Z/resolved");
    expect_sent(WEB_UP);
}
END_TEST

START_TEST(an_outage_is_reported_and_resolves_nothing)
{
    run_for(60, "web");
    run_for(RESOLVE_S, "");
    run_for(600, OUTAGE);
    run_for(RESOLVE_S, "");
    expect_sent(WEB_DOWN "Problem: cluster (out);");
    run_for(5, "");
    expect_sent("Resolved: cluster (out);" WEB_UP);
}
END_TEST

START_TEST(a_storm_is_one_summary)
{
    g_autofree char *names = many_children(500);
    run_for(60, names);
    ck_assert_int_eq(cJSON_GetArraySize(json_member(sent->child, "changes")), 500);
    ck_assert_uint_lt(strlen(sent_member(0, "text")), 4000);
    restart();
    run_for(60, names);
    run_for(120, "");
    expect_sent("Problems: 500 new, 0 resolved;Problems: 0 new, 500 resolved;");
}
END_TEST

START_TEST(a_slow_storm_is_rate_limited_and_loses_nothing)
{
    for (int i = 1; i <= 160; i++) {
        g_autofree char *names = many_children(MIN(i, 120));
        run_for(5, names);
    }
    int changes = 0;
    for (const cJSON *message = sent->child; message != NULL; message = message->next)
        changes += MAX(1, cJSON_GetArraySize(json_member(message, "changes")));
    ck_assert_int_eq(changes, 120);
    ck_assert_int_le(cJSON_GetArraySize(sent), NOTIFIER_BURST + now_ms / NOTIFIER_REFILL_MS);
}
END_TEST

START_TEST(an_outage_is_not_rate_limited)
{
    g_autofree char *names = many_children(NOTIFIER_BURST);
    run_for(REPORT_S + 5, names);
    ck_assert_int_eq(cJSON_GetArraySize(sent), NOTIFIER_BURST);
    run_for(REPORT_S + 5, OUTAGE);
    ck_assert_str_eq(sent_member(NOTIFIER_BURST, "title"), "Problem: cluster (out)");
}
END_TEST

START_TEST(problems_beyond_the_size_of_the_state_are_reported_as_one)
{
    g_autofree char *names = many_children(2000);
    run_for(REPORT_S + 5, names);
    g_autofree char *text = cJSON_PrintUnformatted(sent);
    ck_assert_ptr_nonnull(strstr(text, "too_many_problems"));
    restart();
    run_for(REPORT_S + 5, names);
    ck_assert_int_eq(cJSON_GetArraySize(sent), 1);
}
END_TEST

START_TEST(a_problem_that_the_server_may_have_omitted_is_not_resolved)
{
    run_for(60, "web");
    omitted = 1;
    run_for(600, "");
    expect_sent(WEB_DOWN "Problem: cluster (too_many_problems);");
    omitted = 0;
    run_for(120, "");
    expect_sent(WEB_UP "Resolved: cluster (too_many_problems);");
}
END_TEST

START_TEST(a_failed_delivery_is_retried_even_after_the_problem_has_ended)
{
    receiver_works = false;
    run_for(60, "web");
    run_for(600, "");
    int attempts = cJSON_GetArraySize(sent);
    ck_assert(attempts >= 10 && attempts <= 20);
    restart();
    receiver_works = true;
    run_for(120, "");
    ck_assert_int_eq(cJSON_GetArraySize(sent), attempts + 2);
    ck_assert_str_eq(sent_member(attempts, "id"), sent_member(0, "id"));
    ck_assert_str_eq(sent_member(attempts + 1, "status"), "resolved");
}
END_TEST

START_TEST(a_successor_repeats_nothing_and_reports_the_end)
{
    run_for(60, "web");
    restart();
    run_for(60, "web");
    restart();
    run_for(120, "");
    restart();
    run_for(120, "");
    expect_sent(WEB_DOWN WEB_UP);
}
END_TEST

START_TEST(a_problem_that_returns_after_an_unconfirmed_resolution_is_reported_again)
{
    run_for(60, "web");
    run_for(RESOLVE_S, "");
    observe("");
    restart(); /* the predecessor may have delivered the resolution */
    run_for(60, "web");
    ck_assert_str_ne(sent_member(0, "id"), sent_member(2, "id"));
    expect_sent(WEB_DOWN WEB_UP WEB_DOWN);
}
END_TEST

START_TEST(malformed_lines_of_the_state_are_skipped)
{
    Brood__StringEntry entry = BROOD__STRING_ENTRY__INIT;
    entry.value = "r\nr\t99999999999999999\ta\tb\tc\td\nx\t1\ta\tb\tc\td\n"
                  "r\t1\tchild/web\tchild_down\tchild\tweb";
    Brood__StringEntry *saved[] = {&entry};
    ck_assert(!notifier_restore(notifier, saved, 1));
    run_for(120, "");
    expect_sent(WEB_UP);
}
END_TEST

Suite *notifier_suite(void)
{
    Suite *suite = suite_create("notifier");
    TCase *all = tcase_create("all");
    tcase_add_checked_fixture(all, set_up, tear_down);
    tcase_add_test(all, a_short_problem_is_not_reported);
    tcase_add_test(all, a_flapping_problem_has_one_message_and_one_resolution);
    tcase_add_test(all, an_outage_is_reported_and_resolves_nothing);
    tcase_add_test(all, a_storm_is_one_summary);
    tcase_add_test(all, a_slow_storm_is_rate_limited_and_loses_nothing);
    tcase_add_test(all, an_outage_is_not_rate_limited);
    tcase_add_test(all, problems_beyond_the_size_of_the_state_are_reported_as_one);
    tcase_add_test(all, a_failed_delivery_is_retried_even_after_the_problem_has_ended);
    tcase_add_test(all, a_successor_repeats_nothing_and_reports_the_end);
    tcase_add_test(all, a_problem_that_returns_after_an_unconfirmed_resolution_is_reported_again);
    tcase_add_test(all, malformed_lines_of_the_state_are_skipped);
    tcase_add_test(all, a_problem_that_the_server_may_have_omitted_is_not_resolved);
    suite_add_tcase(suite, all);
    return suite;
}
