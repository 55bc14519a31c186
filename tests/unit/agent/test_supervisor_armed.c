#include "tests/unit/agent/scenario.h"
#include "tests/unit/agent/suites.h"

static struct scenario *s;

static void set_up(void)
{
    s = scenario_new();
    supervisor_allow_arming(s->supervisor);
}

static void tear_down(void)
{
    scenario_free(s);
}

static void arm_at(uint64_t now_ms)
{
    g_string_truncate(s->text, 0);
    expect_wake(s, now_ms), at(s, now_ms), timer(s), expect(s, "arm web");
}

static void armed(const char *words)
{
    want_up(s, words), started(s, "web", 71), arm_at(10);
}

START_TEST(a_restart_by_the_warden_is_shown_and_counted_like_any_other)
{
    armed("web initial=500 reset=3000");
    restarted(s, "web", 3), expect(s, "restarted web 1.2; report web starting");
    started(s, "web", 72), expect(s, "report web running");
    const Brood__ChildStatus *status = status_of(s, "web");
    ck_assert_int_eq(status->last_exit->code, 3);
    ck_assert_uint_gt(status->started_at, status->last_exit->at);
    expect_wake(s, 3010); /* until then a crash has its back-off */
    at(s, 100), exited(s, "web", 1), expect(s, "report web backoff"), expect_wake(s, 600);
}
END_TEST

START_TEST(nothing_is_armed_while_the_restart_limit_is_used_up)
{
    armed("web initial=0 max=2 within=5000");
    restarted(s, "web", 1), started(s, "web", 72), arm_at(20);
    restarted(s, "web", 1), started(s, "web", 73), arm_at(5010);
}
END_TEST

START_TEST(a_child_with_a_port_is_armed_once_it_must_have_got_it)
{
    want_up(s, "web port=http"), started(s, "web", 71), arm_at(TAKEN_PORT_MS);
}
END_TEST

static const char *const never[] = {"web restart=temporary",
                                    "web ordered=1",
                                    "web max=0",
                                    "web partition=hold",
                                    "web restart=transient success=3",
                                    "web restart=transient success_signal=TERM",
                                    "web incarnation=65533"};

START_TEST(what_needs_a_decision_after_its_end_is_never_armed)
{
    want_up(s, never[_i]), started(s, "web", 71), expect_wake(s, UINT64_MAX);
}
END_TEST

START_TEST(a_change_disarms_and_a_restart_that_crosses_it_stands)
{
    armed("web");
    want_up(s, "web restart=temporary"), expect(s, "disarm web"), expect_wake(s, UINT64_MAX);
    restarted(s, "web", 1), expect(s, "restarted web 1.2; report web starting");
}
END_TEST

START_TEST(the_time_to_arm_again_does_not_make_the_next_process_ready)
{
    armed("web");
    want_up(s, "web shutdown=900"), expect(s, "disarm web"), expect_wake(s, 10);
    restarted(s, "web", 1), timer(s), expect(s, "restarted web 1.2; report web starting");
    started(s, "web", 72), expect(s, "report web running");
}
END_TEST

START_TEST(a_stop_that_crosses_a_restart_is_repeated)
{
    armed("web");
    want_down(s, "web"), expect(s, "stop web SIGTERM 5000; report web stopping");
    restarted(s, "web", 1), expect(s, "restarted web 1.2; stop web SIGTERM 5000");
    started(s, "web", 72), exited(s, "web", 0), expect(s, "report web stopped ended");
}
END_TEST

START_TEST(a_new_epoch_waits_for_the_end_of_a_restart_that_crossed_it)
{
    armed("web");
    want_up(s, "web epoch=2"), expect(s, "forget web; kill web");
    restarted(s, "web", 1), expect(s, "kill web");
    exited(s, "web", 1), expect(s, "start web 2.1; report web starting");
}
END_TEST

START_TEST(the_next_agent_checks_the_readiness_of_the_new_process)
{
    want_up(s, "web ready=notify"), started(s, "web", 71), ready(s, "web"), arm_at(10);
    agent_restarts(s, true);
    restarted(s, "web", 1), alive(s, "web", 1, 2, "executed"), listed(s);
    expect(s, "restarted web 1.2; report web starting");
}
END_TEST

START_TEST(an_incarnation_that_may_have_run_is_skipped_and_is_no_failure)
{
    armed("web");
    agent_restarts(s, true), listed(s), expect(s, "start web 1.3; report web starting");
    ck_assert_uint_eq(status_of(s, "web")->good_ends, 1);
}
END_TEST

START_TEST(children_that_never_crashed_leave_places_for_those_that_did)
{
    for (int i = 0; i < WARDEN_ARMED_MAX; i++) {
        g_autofree char *name = g_strdup_printf("c%d", i);
        want_up(s, name), started(s, name, 100 + i);
    }
    at(s, 10), timer(s);
    ck_assert_uint_eq(s->effects.items->len, WARDEN_ARMED_MAX / 4);
    want_up(s, "web initial=0"), started(s, "web", 71), expect_wake(s, UINT64_MAX);
    exited(s, "web", 1), started(s, "web", 72), arm_at(20);
}
END_TEST

Suite *suite_armed(void)
{
    Suite *suite = suite_create("armed");
    TCase *tests = tcase_create("armed");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_restart_by_the_warden_is_shown_and_counted_like_any_other);
    tcase_add_test(tests, nothing_is_armed_while_the_restart_limit_is_used_up);
    tcase_add_test(tests, a_child_with_a_port_is_armed_once_it_must_have_got_it);
    tcase_add_loop_test(tests, what_needs_a_decision_after_its_end_is_never_armed, 0,
                        G_N_ELEMENTS(never));
    tcase_add_test(tests, a_change_disarms_and_a_restart_that_crosses_it_stands);
    tcase_add_test(tests, the_time_to_arm_again_does_not_make_the_next_process_ready);
    tcase_add_test(tests, a_stop_that_crosses_a_restart_is_repeated);
    tcase_add_test(tests, a_new_epoch_waits_for_the_end_of_a_restart_that_crossed_it);
    tcase_add_test(tests, the_next_agent_checks_the_readiness_of_the_new_process);
    tcase_add_test(tests, an_incarnation_that_may_have_run_is_skipped_and_is_no_failure);
    tcase_add_test(tests, children_that_never_crashed_leave_places_for_those_that_did);
    suite_add_tcase(suite, tests);
    return suite;
}
