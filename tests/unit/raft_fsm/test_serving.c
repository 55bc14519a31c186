/* What a failed release returns to, and which releases have worked. Unless stated otherwise, "web"
 * has no count (_i == 0) or a count of 1 (_i == 1). */
#include "lib/base/message.h"
#include "raft_fsm/store/serving.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define INSTANCE (_i == 0 ? "web" : "web-0")
#define VERSION(number) web_with(number, _i == 0 ? "'groups':[]" : "'count':1")
#define EXPECT_INSTANCE(text) expect_children(_i == 0 ? "web=" text : "web-0=" text)

static void set_up_node(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
}

static void advance_clock(uint64_t ms)
{
    Brood__Command *command = rollout_timeout(current, 0, 0);
    command->at_ms = state_steady_ms(state) + ms;
    DO(command);
}

static bool has_worked(uint64_t number)
{
    return release_has_worked(state, application_release(state_application(state, "shop"), number));
}

static void crash_repeatedly(const char *name)
{
    for (uint32_t failures = 1; failures <= 3; failures++) {
        Brood__Command *command = report(state, name, BROOD__CHILD_STATE__BACKOFF, false);
        MESSAGE_SET(command->report->report->children[0], failures, failures);
        MESSAGE_SET(command->report->report->children[0], streak, failures);
        DO(command);
    }
}

static void fail_release(Brood__Command *command, const char *name)
{
    DO(command);
    bring_up(name);
    crash(name);
    settle();
    ck_assert_msg(g_str_has_prefix(picture(), "rolled_back"), "%s", picture());
}

static void release_while_stopped(int _i)
{
    deploy(VERSION(1));
    DO(WEB("'stop'"));
    bring_up(INSTANCE);
    deploy(VERSION(2));
    ck_assert(has_worked(1));
    ck_assert(!has_worked(2));
}

START_TEST(a_release_with_downtime_has_worked_once_it_is_ready)
{
    release_while_stopped(_i);
    DO(WEB("'start'"));
    bring_up(INSTANCE);
    ck_assert(has_worked(2));
    deploy(VERSION(3));
    ck_assert(has_worked(2));
}
END_TEST

START_TEST(a_release_that_was_never_started_has_not_worked)
{
    release_while_stopped(_i);
    deploy(VERSION(3));
    DO(WEB("'start'"));
    bring_up(INSTANCE);
    ck_assert(!has_worked(2));
    ck_assert(has_worked(3));
}
END_TEST

START_TEST(a_failure_returns_to_a_release_with_downtime_that_is_still_starting)
{
    release_while_stopped(_i);
    DO(WEB("'start'"));
    fail_release(VERSION(3), INSTANCE);
    EXPECT_INSTANCE("2");
}
END_TEST

START_TEST(a_release_with_an_early_crash_loop_has_not_worked)
{
    deploy(VERSION(1));
    deploy(VERSION(2));
    ck_assert(has_worked(2));
    crash_repeatedly(INSTANCE);
    ck_assert(!has_worked(2));
    fail_release(VERSION(3), INSTANCE);
    EXPECT_INSTANCE("1");
    ck_assert(!has_worked(2));
}
END_TEST

START_TEST(a_stop_does_not_hide_a_crash_loop)
{
    deploy(VERSION(1));
    crash_repeatedly(INSTANCE);
    DO(WEB("'stop'"));
    ck_assert(!has_worked(1));
}
END_TEST

START_TEST(a_release_that_recovers_from_a_crash_loop_has_worked)
{
    deploy(VERSION(1));
    crash_repeatedly(INSTANCE);
    DO(report(state, INSTANCE, BROOD__CHILD_STATE__RUNNING, false));
    ck_assert(!has_worked(1));
    advance_clock(60000);
    ck_assert(has_worked(1));
}
END_TEST

START_TEST(a_late_crash_loop_does_not_count_against_the_release)
{
    deploy(VERSION(1));
    deploy(VERSION(2));
    advance_clock(3600000);
    crash_repeatedly(INSTANCE);
    fail_release(VERSION(3), INSTANCE);
    EXPECT_INSTANCE("2");
    ck_assert(has_worked(2));
}
END_TEST

START_TEST(a_superseded_release_has_not_worked_however_long_it_ran)
{
    deploy(VERSION(1));
    DO(VERSION(2));
    bring_up(INSTANCE);
    advance_clock(60000);
    fail_release(VERSION(3), INSTANCE);
    EXPECT_INSTANCE("1");
    ck_assert(!has_worked(2));
}
END_TEST

START_TEST(the_crash_loop_of_one_replica_does_not_count_against_the_release)
{
    deploy(release(1, ""));
    crash_repeatedly("web-1");
    ck_assert(has_worked(1));
}
END_TEST

START_TEST(a_release_that_supersedes_a_rollback_returns_to_its_target)
{
    deploy(release(1, ""));
    deploy(release(2, ""));
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    fail_release(release(3, ""), "web-0");
    expect_children("web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(crashes_after_a_failed_release_do_not_count_against_the_previous_one)
{
    deploy(VERSION(1));
    fail_release(VERSION(2), INSTANCE);
    crash_repeatedly(INSTANCE);
    ck_assert(has_worked(1));
}
END_TEST

START_TEST(a_failed_rollout_is_not_reported_as_undone_while_its_spec_runs_again)
{
    deploy(VERSION(1));
    fail_release(VERSION(2), INSTANCE);
    uint64_t failed = state_rollout(state, current)->undoes;
    DO(rollout_request(failed, REQUEST(ROLLBACK)));
    deploy(VERSION(2));
    REFUSED(rollout_request(failed, REQUEST(ROLLBACK)), CONFLICT);
}
END_TEST

Suite *suite_serving(void)
{
    Suite *suite = suite_create("serving");
    TCase *tests = tcase_create("serving");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_node, tear_down);
    tcase_add_loop_test(tests, a_release_with_downtime_has_worked_once_it_is_ready, 0, 2);
    tcase_add_loop_test(tests, a_release_that_was_never_started_has_not_worked, 0, 2);
    tcase_add_loop_test(tests, a_failure_returns_to_a_release_with_downtime_that_is_still_starting,
                        0, 2);
    tcase_add_loop_test(tests, a_release_with_an_early_crash_loop_has_not_worked, 0, 2);
    tcase_add_loop_test(tests, a_stop_does_not_hide_a_crash_loop, 0, 2);
    tcase_add_loop_test(tests, a_release_that_recovers_from_a_crash_loop_has_worked, 0, 2);
    tcase_add_loop_test(tests, a_late_crash_loop_does_not_count_against_the_release, 0, 2);
    tcase_add_loop_test(tests, a_superseded_release_has_not_worked_however_long_it_ran, 0, 2);
    tcase_add_test(tests, the_crash_loop_of_one_replica_does_not_count_against_the_release);
    tcase_add_test(tests, a_release_that_supersedes_a_rollback_returns_to_its_target);
    tcase_add_test(tests, crashes_after_a_failed_release_do_not_count_against_the_previous_one);
    tcase_add_loop_test(tests, a_failed_rollout_is_not_reported_as_undone_while_its_spec_runs_again,
                        0, 2);
    suite_add_tcase(suite, tests);
    return suite;
}
