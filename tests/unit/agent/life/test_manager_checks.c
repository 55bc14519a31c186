/* Children whose readiness and health are checked: what the manager makes of the answers. */
#include "lib/base/message.h"
#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"
#include <signal.h>
#include <string.h>

static struct scenario *s;

static void set_up(void)
{
    s = scenario_new();
}

static void tear_down(void)
{
    scenario_free(s);
}

static enum manager_watch watch_of(const char *name)
{
    return manager_watched(s->manager, name).watch;
}

/* It runs since 10 ms, and is ready since 20. */
static void running(const char *words, const char *name)
{
    at(s, 0), want_up(s, words);
    at(s, 10), started(s, name, 4001);
    at(s, 20), ready(s, name);
    ck_assert_int_eq(status_of(s, name)->state, BROOD__CHILD_STATE__RUNNING);
    g_string_truncate(s->text, 0);
}

START_TEST(a_checked_child_runs_once_it_is_found_ready)
{
    want_up(s, "web ready=notify"), expect(s, "start web 1.1; report web starting");
    ck_assert_int_eq(watch_of("web"), WATCH_QUIETLY);
    at(s, 5), started(s, "web", 4001), expect(s, "report web starting");
    expect_reason(s, "web", "started, but not ready yet");
    expect_wake(s, UINT64_MAX);
    ck_assert_int_eq(watch_of("web"), WATCH_READINESS);
    ck_assert_uint_eq(manager_watched(s->manager, "web").started_ms, 5);
    at(s, 9000), ready(s, "web"), expect(s, "report web running");
    ck_assert(status_of(s, "web")->ready);
    ck_assert_int_eq(watch_of("web"), WATCH_HEALTH);
    ck_assert(!ready(s, "web"));
    expect_nothing(s);
}
END_TEST

START_TEST(a_silent_reload_ends_when_an_agent_has_watched_it_settle)
{
    running("web ready=notify health=notify", "web");
    at(s, 100), want_up(s, "web ready=notify health=notify reload_index=7");
    ck_assert_int_eq(watch_of("web"), WATCH_QUIETLY);
    ck_assert(!ready(s, "web")); /* that would be the old code */
    ck_assert(status_of(s, "web")->ready && status_of(s, "web")->reloading);
    expect_wake(s, 10100);
    at(s, 20000), agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s);
    ck_assert_uint_eq(status_of(s, "web")->reloaded_index, 0);
    at(s, 30000), timer(s);
    ck_assert_uint_eq(status_of(s, "web")->reloaded_index, 7);
    ck_assert_ptr_null(status_of(s, "web")->reload_error);
    ck_assert_int_eq(watch_of("web"), WATCH_HEALTH);
}
END_TEST

START_TEST(the_stable_period_begins_when_the_child_is_ready)
{
    want_up(s, "web ready=notify stable=500");
    at(s, 10), started(s, "web", 4001), expect_wake(s, UINT64_MAX);
    at(s, 100), ready(s, "web"), expect_wake(s, 600);
    expect_reason(s, "web", "ready; waiting for stable_ms to pass");
    ck_assert_int_eq(watch_of("web"), WATCH_QUIETLY);
    g_string_truncate(s->text, 0);
    at(s, 600), timer(s), expect(s, "report web running");
}
END_TEST

START_TEST(a_readiness_timeout_restarts_the_child)
{
    want_up(s, "web ready=notify"), started(s, "web", 4001), g_string_truncate(s->text, 0);
    at(s, 30000), unhealthy(s, "web", "not ready within 30000 ms"),
        expect(s, "stop web SIGTERM 35000; report web stopping");
    expect_reason(s, "web", "not ready within 30000 ms");
    ck_assert_int_eq(status_of(s, "web")->failure, BROOD__CHILD_STATUS__FAILURE__HEALTH);
    ck_assert_int_eq(watch_of("web"), WATCH_QUIETLY);
    ck_assert(!unhealthy(s, "web", "once more"));
    at(s, 30010), killed(s, "web", SIGTERM), expect(s, "start web 1.2; report web starting");
    expect_reason(s, "web", "restarting (not ready within 30000 ms)");
    ck_assert_str_eq(status_of(s, "web")->last_exit->signal, "SIGTERM");
}
END_TEST

/* What it would have been if it had ended so by itself does not count. */
static const struct {
    const char *words, *effects;
} ends[] = {
    {"web restart=permanent health=notify", "start web 1.2; report web starting"},
    {"web restart=transient health=notify", "start web 1.2; report web starting"},
    {"web restart=temporary health=notify", "report web failed ended"},
    {"web restart=transient health=notify max=0", "report web backoff ended limit"},
};

START_TEST(a_failed_check_is_a_failure_even_with_exit_code_zero)
{
    running(ends[_i].words, "web"), g_string_truncate(s->text, 0);
    unhealthy(s, "web", "ill"), expect(s, "stop web SIGABRT 35000; report web stopping");
    exited(s, "web", 0), expect(s, ends[_i].effects);
    const Brood__ChildStatus *status = status_of(s, "web");
    if (status->ended) ck_assert_int_eq(status->failure, BROOD__CHILD_STATUS__FAILURE__HEALTH);
    ck_assert_msg(strstr(status->reason, "ill") != NULL, "%s", status->reason);
    ck_assert_int_eq(status->last_exit->code, 0);
}
END_TEST

START_TEST(a_failed_check_is_still_reported_when_the_child_runs_again)
{
    running("web health=notify", "web");
    unhealthy(s, "web", "ill"), exited(s, "web", 0);
    started(s, "web", 4002), ready(s, "web");
    ck_assert(status_of(s, "web")->ready);
    ck_assert_str_eq(status_of(s, "web")->last_failure, "ill");
}
END_TEST

START_TEST(an_unhealthy_child_gets_a_finite_stop_timeout)
{
    running("web health=notify shutdown=-1", "web");
    unhealthy(s, "web", "ill"), expect(s, "stop web SIGABRT 30000; report web stopping");
}
END_TEST

START_TEST(a_requested_stop_prevents_the_restart_of_an_unhealthy_child)
{
    running("web health=notify", "web");
    unhealthy(s, "web", "ill"), g_string_truncate(s->text, 0);
    want_down(s, "web health=notify"), expect(s, "stop web SIGTERM 35000; report web stopping");
    exited(s, "web", 0), expect(s, "report web stopped ended");
    expect_reason(s, "web", "stopped on request (exited with code 0)");
}
END_TEST

START_TEST(the_status_text_is_reported_until_the_process_exits)
{
    running("web health=notify", "web");
    sends_status(s, "web", "busy"), expect(s, "report web running");
    ck_assert_str_eq(status_of(s, "web")->status_text, "busy");
    sends_status(s, "web", ""), expect(s, "report web running");
    ck_assert_ptr_null(status_of(s, "web")->status_text);
    sends_status(s, "web", "busy"), main_ended(s, "web", 1), exited(s, "web", 1);
    ck_assert_ptr_null(status_of(s, "web")->status_text);
}
END_TEST

START_TEST(readiness_survives_an_agent_restart)
{
    running("web ready=notify", "web"), sends_status(s, "web", "busy");
    at(s, 50), agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s), expect(s, "report web running");
    ck_assert(status_of(s, "web")->ready);
    ck_assert_str_eq(status_of(s, "web")->status_text, "busy");
    ck_assert_int_eq(watch_of("web"), WATCH_HEALTH);
}
END_TEST

START_TEST(a_job_over_its_time_limit_fails_regardless_of_its_exit_code)
{
    want_up(s, "job restart=temporary ready=notify time_limit=500");
    at(s, 10), started(s, "job", 4001);
    if (_i == 1) at(s, 20), ready(s, "job");
    expect_wake(s, 510), g_string_truncate(s->text, 0);
    at(s, 510), timer(s), expect(s, "stop job SIGTERM 35000; report job stopping");
    exited(s, "job", 0);
    ck_assert_int_eq(status_of(s, "job")->state, BROOD__CHILD_STATE__FAILED);
    ck_assert_int_eq(status_of(s, "job")->failure, BROOD__CHILD_STATUS__FAILURE__TIME_LIMIT);
}
END_TEST

START_TEST(a_time_limit_holds_for_the_next_agent)
{
    running("job restart=temporary ready=notify time_limit=500", "job");
    at(s, 50), agent_restarts(s, true);
    alive(s, "job", 1, 1, "executed"), listed(s), expect(s, "report job running");
    at(s, 550), timer(s), expect(s, "stop job SIGTERM 35000; report job stopping");
}
END_TEST

START_TEST(the_next_agent_does_not_count_hooks_as_run_time)
{
    running("job restart=temporary ready=notify time_limit=500", "job");
    Brood__RunnerReport *report = message_new(&brood__runner_report__descriptor);
    MESSAGE_SET(report, stage, BROOD__RUNNER_REPORT__STAGE__STARTED);
    MESSAGE_SET(report, executed_ms, 300);
    ((Brood__ChildStatus *)status_of(s, "job"))->runner = report;
    at(s, 400), agent_restarts(s, true);
    step(s, &(struct manager_event){.kind = EVENT_ALIVE,
                                    .name = "job",
                                    .epoch = 1,
                                    .incarnation = 1,
                                    .pid = 4001,
                                    .executed = true,
                                    .started_ms = 10});
    listed(s), expect_wake(s, 800);
}
END_TEST

START_TEST(a_child_that_was_not_ready_is_asked_again_by_the_next_agent)
{
    want_up(s, "web ready=notify"), started(s, "web", 4001);
    at(s, 50), agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s), expect(s, "report web starting");
    expect_wake(s, UINT64_MAX);
    ck_assert_int_eq(watch_of("web"), WATCH_READINESS);
    ready(s, "web"), expect(s, "report web running");
}
END_TEST

START_TEST(the_time_since_it_was_ready_counts_for_the_next_agent)
{
    want_up(s, "web ready=notify stable=1000"), started(s, "web", 4001);
    at(s, 100), ready(s, "web");
    at(s, 500), agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s), expect_wake(s, 1100);
    ck_assert_int_eq(watch_of("web"), WATCH_QUIETLY);
    at(s, 1100), timer(s);
    ck_assert_int_eq(status_of(s, "web")->state, BROOD__CHILD_STATE__RUNNING);
}
END_TEST

START_TEST(the_stop_of_an_unhealthy_child_survives_an_agent_restart)
{
    running("web restart=transient health=notify", "web"), unhealthy(s, "web", "ill");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed stopping"), listed(s);
    expect(s, "stop web SIGABRT 35000; report web stopping");
    exited(s, "web", 0), expect(s, "start web 1.2; report web starting");
}
END_TEST

START_TEST(a_child_that_was_being_stopped_for_a_failed_check_and_is_gone_has_failed)
{
    running("web restart=transient health=notify", "web"), unhealthy(s, "web", "ill");
    agent_restarts(s, true);
    listed(s), expect(s, "start web 1.2; report web starting");
    expect_reason(s, "web", "restarting (ill)");
}
END_TEST

static unsigned count_check_effects(void)
{
    unsigned count = 0;
    for (guint i = 0; i < s->effects->len; i++)
        count += g_array_index(s->effects, struct manager_effect, i).kind == EFFECT_CHECK;
    return count;
}

START_TEST(adding_or_removing_a_health_check_updates_the_watch)
{
    running("web", "web");
    want_up(s, "web restart=transient");
    ck_assert_uint_eq(count_check_effects(), 0);
    want_up(s, "web health=notify");
    ck_assert_uint_eq(count_check_effects(), 1);
    ck_assert_int_eq(watch_of("web"), WATCH_HEALTH);
    want_up(s, "web");
    ck_assert_uint_eq(count_check_effects(), 1);
    ck_assert_int_eq(watch_of("web"), WATCH_NOTHING);
    want_up(s, "web restart=temporary");
    ck_assert_uint_eq(count_check_effects(), 0);
}
END_TEST

Suite *suite_checked(void)
{
    Suite *suite = suite_create("checked children");
    TCase *tests = tcase_create("checked children");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_checked_child_runs_once_it_is_found_ready);
    tcase_add_test(tests, a_silent_reload_ends_when_an_agent_has_watched_it_settle);
    tcase_add_test(tests, the_stable_period_begins_when_the_child_is_ready);
    tcase_add_test(tests, a_readiness_timeout_restarts_the_child);
    tcase_add_loop_test(tests, a_failed_check_is_a_failure_even_with_exit_code_zero, 0,
                        (int)G_N_ELEMENTS(ends));
    tcase_add_test(tests, a_failed_check_is_still_reported_when_the_child_runs_again);
    tcase_add_test(tests, an_unhealthy_child_gets_a_finite_stop_timeout);
    tcase_add_test(tests, a_requested_stop_prevents_the_restart_of_an_unhealthy_child);
    tcase_add_test(tests, the_status_text_is_reported_until_the_process_exits);
    tcase_add_test(tests, readiness_survives_an_agent_restart);
    tcase_add_loop_test(tests, a_job_over_its_time_limit_fails_regardless_of_its_exit_code, 0, 2);
    tcase_add_test(tests, the_next_agent_does_not_count_hooks_as_run_time);
    tcase_add_test(tests, a_time_limit_holds_for_the_next_agent);
    tcase_add_test(tests, a_child_that_was_not_ready_is_asked_again_by_the_next_agent);
    tcase_add_test(tests, the_time_since_it_was_ready_counts_for_the_next_agent);
    tcase_add_test(tests, the_stop_of_an_unhealthy_child_survives_an_agent_restart);
    tcase_add_test(tests, a_child_that_was_being_stopped_for_a_failed_check_and_is_gone_has_failed);
    tcase_add_test(tests, adding_or_removing_a_health_check_updates_the_watch);
    suite_add_tcase(suite, tests);
    return suite;
}
