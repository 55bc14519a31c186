#include "agent/checks/decide/check_policy.h"
#include "lib/model/spec/spec_checks.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>
#include <string.h>

#define NEVER UINT64_MAX

static Brood__ChildSpec spec;
static Brood__Ready readiness;
static Brood__Health health;
static struct check check;

static void set_up(void)
{
    brood__child_spec__init(&spec);
    brood__ready__init(&readiness);
    brood__health__init(&health);
    check_open(&check, NULL);
}

static void await(Brood__Ready__Type type, int64_t timeout_ms, uint64_t now_ms)
{
    spec.ready = &readiness;
    readiness.type = type;
    readiness.timeout_ms = timeout_ms;
    check_enter(&check, CHECK_READINESS, &spec, now_ms, 0, now_ms);
}

static void watch_health(Brood__Health__Type type, int64_t interval_ms, uint32_t failures,
                         uint64_t now_ms)
{
    spec.health = &health;
    health.type = type;
    health.interval_ms = interval_ms;
    health.failures = failures;
    check_enter(&check, CHECK_HEALTH, &spec, 0, 0, now_ms);
}

static struct check_decision notified(const char *text, uint64_t now_ms)
{
    struct notify_message message;
    notify_message_parse(&message, text, strlen(text));
    return check_notified(&check, &message, now_ms);
}

static void expect_verdict(struct check_decision decision, enum check_verdict verdict)
{
    ck_assert_int_eq(decision.verdict, verdict);
}

static void expect_failure(struct check_decision decision, Brood__ChildStatus__Failure failure,
                           const char *reason)
{
    ck_assert_int_eq(decision.verdict, CHECK_FAILED);
    ck_assert_int_eq(decision.failure, failure);
    ck_assert_str_eq(decision.reason, reason);
}

START_TEST(a_child_without_checks_is_left_alone)
{
    check_enter(&check, CHECK_READINESS, &spec, 5, 0, 5);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
    check_enter(&check, CHECK_HEALTH, &spec, 5, 0, 5);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
    expect_verdict(check_due(&check, 1000000), CHECK_WAIT);
    ck_assert_uint_eq(spec_watchdog_usec(&spec), 0);
}
END_TEST

START_TEST(readiness_is_probed_at_once_and_then_with_backoff)
{
    await(BROOD__READY__TYPE__HTTP, 30000, 1000);
    expect_verdict(check_due(&check, 1000), CHECK_PROBE);
    expect_verdict(check_due(&check, 1000), CHECK_WAIT); /* one at a time */
    ck_assert_uint_eq(check_deadline_ms(&check), 31000);
    uint64_t now_ms = 1001, wait_ms = 0;
    for (int i = 0; i < 20; i++) {
        bool explains = now_ms >= 4000 && now_ms - wait_ms < 4000;
        expect_verdict(check_probe_done(&check, false, "port 1: refused", now_ms),
                       explains ? CHECK_UNREADY : CHECK_WAIT);
        ck_assert_uint_ge(check_deadline_ms(&check) - now_ms, wait_ms);
        wait_ms = check_deadline_ms(&check) - now_ms;
        ck_assert_uint_le(wait_ms, 1000);
        now_ms += wait_ms;
        expect_verdict(check_due(&check, now_ms), CHECK_PROBE);
    }
    ck_assert_uint_eq(wait_ms, 1000);
    expect_verdict(check_probe_done(&check, true, "", now_ms), CHECK_PASSED);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
}
END_TEST

START_TEST(an_open_port_is_noticed_soon_with_a_bounded_number_of_probes)
{
    await(BROOD__READY__TYPE__TCP, 60000, 1000);
    unsigned probes = 0;
    for (uint64_t now_ms = 1000; now_ms < 60000; now_ms = check_deadline_ms(&check)) {
        expect_verdict(check_due(&check, now_ms), CHECK_PROBE);
        check_probe_done(&check, false, "port 1: refused", now_ms);
        if (now_ms < 1008) ck_assert_uint_eq(check_deadline_ms(&check) - now_ms, 1);
        ck_assert_int_eq(check_is_early(&check, now_ms), now_ms < 1100);
        if (now_ms < 1500) ck_assert_uint_le(check_deadline_ms(&check) - now_ms, 15);
        probes++;
    }
    ck_assert_uint_lt(probes, 250);
}
END_TEST

START_TEST(a_readiness_timeout_reports_the_last_probe_error)
{
    await(BROOD__READY__TYPE__TCP, 500, 1000);
    expect_verdict(check_due(&check, 1000), CHECK_PROBE);
    check_probe_done(&check, false, "port 1: refused", 1000);
    expect_failure(check_due(&check, 1500), BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT,
                   "not ready within 500 ms: port 1: refused");
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
}
END_TEST

START_TEST(the_start_period_extends_the_time_for_the_first_health_check)
{
    spec.health = &health;
    health.start_period_ms = 1000;
    await(BROOD__READY__TYPE__NONE, 500, 0);
    expect_verdict(check_due(&check, 0), CHECK_PROBE);
    expect_verdict(check_probe_done(&check, false, "no", 1499), CHECK_WAIT);
    expect_failure(check_due(&check, 1500), BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT,
                   "not ready within 1500 ms: health check failed: no");
}
END_TEST

START_TEST(a_child_is_ready_when_its_remaining_check_is_withdrawn)
{
    spec.health = &health;
    await(BROOD__READY__TYPE__NOTIFY, 500, 0);
    expect_verdict(notified("READY=1", 10), CHECK_ADVANCED);
    spec.health = NULL;
    check_enter(&check, CHECK_READINESS, &spec, 0, 0, 20);
    expect_verdict(check_due(&check, 20), CHECK_PASSED);
}
END_TEST

/* Starts a program whose checks succeed from the given times on. Returns the verdict that ends the
 * readiness phase and sets its time, or returns CHECK_WAIT after 30 s. */
static enum check_verdict run_start(uint64_t ready_ms, uint64_t healthy_ms, uint64_t *end_ms)
{
    for (uint64_t now_ms = 0; now_ms < 30000; now_ms += 100) {
        check_enter(&check, CHECK_READINESS, &spec, 0, 0, now_ms);
        enum check_verdict verdict = check_due(&check, now_ms).verdict;
        bool good = now_ms >= (check.uses_health ? healthy_ms : ready_ms);
        struct notify_message message = {.ready = now_ms == ready_ms,
                                         .alive = now_ms == healthy_ms};
        if (verdict != CHECK_FAILED) {
            enum check_verdict other = check_notified(&check, &message, now_ms).verdict;
            if (verdict == CHECK_PROBE)
                verdict = check_probe_done(&check, good, "no", now_ms).verdict;
            else verdict = other;
        }
        *end_ms = now_ms;
        if (verdict == CHECK_PASSED || verdict == CHECK_FAILED) return verdict;
    }
    return CHECK_WAIT;
}

START_TEST(any_pair_of_checks_passes_soon_after_both_succeed_and_never_before)
{
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    for (int round = 0; round < 400; round++) {
        set_up();
        spec.ready = &readiness;
        spec.health = &health;
        readiness.type = (Brood__Ready__Type)(round % 5);
        readiness.timeout_ms = 10000;
        health.type = (Brood__Health__Type)(round % 4);
        health.on_failure = (Brood__Health__OnFailure)g_rand_int_range(random, 0, 2);
        uint64_t ready_ms = 100 * (uint64_t)g_rand_int_range(random, 0, 50);
        uint64_t healthy_ms = 100 * (uint64_t)g_rand_int_range(random, 0, 50);
        if (readiness.type == BROOD__READY__TYPE__NONE) ready_ms = 0;
        if (round % 3 == 0) healthy_ms = NEVER;
        uint64_t end_ms = 0;
        enum check_verdict verdict = run_start(ready_ms, healthy_ms, &end_ms);
        if (healthy_ms == NEVER) {
            bool stops = health.on_failure == BROOD__HEALTH__ON_FAILURE__STOP;
            ck_assert_int_eq(verdict, stops ? CHECK_FAILED : CHECK_WAIT);
            continue;
        }
        ck_assert_int_eq(verdict, CHECK_PASSED);
        ck_assert_uint_ge(end_ms, MAX(ready_ms, healthy_ms));
        ck_assert_uint_le(end_ms, MAX(ready_ms, healthy_ms) + 1200);
    }
}
END_TEST

START_TEST(notify_readiness_passes_on_ready_and_otherwise_times_out)
{
    await(BROOD__READY__TYPE__NOTIFY, 500, 1000);
    expect_verdict(check_due(&check, 1499), CHECK_WAIT);
    expect_verdict(notified("WATCHDOG=1", 1499), CHECK_WAIT);
    expect_failure(check_due(&check, 1500), BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT,
                   "not ready within 500 ms: READY=1 was not received on NOTIFY_SOCKET");
    set_up();
    await(BROOD__READY__TYPE__NOTIFY, 500, 1000);
    expect_verdict(notified("READY=1", 1400), CHECK_PASSED);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
}
END_TEST

START_TEST(a_daemon_may_ask_for_more_time)
{
    await(BROOD__READY__TYPE__NOTIFY, 500, 1000);
    notified("EXTEND_TIMEOUT_USEC=2000000", 1400);
    expect_verdict(check_due(&check, 3399), CHECK_WAIT);
    expect_verdict(check_due(&check, 3400), CHECK_FAILED);
}
END_TEST

START_TEST(a_health_check_fails_after_consecutive_failed_probes)
{
    uint64_t now_ms = 10000;
    watch_health(BROOD__HEALTH__TYPE__HTTP, 1000, 3, now_ms);
    static const bool results[] = {true, false, false, true, false, false};
    for (size_t i = 0; i < G_N_ELEMENTS(results); i++) {
        now_ms = check_deadline_ms(&check);
        expect_verdict(check_due(&check, now_ms), CHECK_PROBE);
        expect_verdict(check_probe_done(&check, results[i], "status 503", now_ms + 7), CHECK_WAIT);
        ck_assert_uint_eq(check_deadline_ms(&check), now_ms + 1000); /* from start to start */
    }
    now_ms += 1000;
    expect_verdict(check_due(&check, now_ms), CHECK_PROBE);
    expect_failure(check_probe_done(&check, false, "status 500", now_ms),
                   BROOD__CHILD_STATUS__FAILURE__HEALTH,
                   "health check failed 3 times in a row; last error: status 500");
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
}
END_TEST

START_TEST(a_threshold_of_one_fails_on_the_first_failed_probe)
{
    watch_health(BROOD__HEALTH__TYPE__COMMAND, 1000, 1, 0);
    uint64_t now_ms = check_deadline_ms(&check);
    ck_assert_uint_ge(now_ms, 500);
    ck_assert_uint_le(now_ms, 1000);
    expect_verdict(check_due(&check, now_ms), CHECK_PROBE);
    expect_failure(check_probe_done(&check, false, "no", now_ms),
                   BROOD__CHILD_STATUS__FAILURE__HEALTH, "health check failed: no");
}
END_TEST

START_TEST(health_checks_of_different_children_are_staggered)
{
    spec.health = &health;
    health.interval_ms = 1000;
    bool early = false, late = false;
    for (uint64_t seed = 0; seed < 1000; seed += 37) {
        check_open(&check, NULL);
        check_enter(&check, CHECK_HEALTH, &spec, 0, seed, 0);
        early = early || check_deadline_ms(&check) < 600;
        late = late || check_deadline_ms(&check) > 900;
        ck_assert_uint_le(check_deadline_ms(&check), 1000);
    }
    ck_assert(early && late);
}
END_TEST

START_TEST(the_watchdog_fails_on_a_missed_ping_or_a_trigger)
{
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 1000, 3, 0);
    ck_assert_uint_eq(spec_watchdog_usec(&spec), 3000000);
    expect_verdict(check_due(&check, 2999), CHECK_WAIT);
    notified("WATCHDOG=1", 2999);
    ck_assert_uint_eq(check_deadline_ms(&check), 5999);
    expect_verdict(notified("READY=1", 3000), CHECK_WAIT); /* is not a sign of life */
    expect_failure(check_due(&check, 5999), BROOD__CHILD_STATUS__FAILURE__HEALTH,
                   "watchdog timeout: WATCHDOG=1 was not received for 3000 ms");
    set_up();
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 1000, 3, 0);
    expect_failure(notified("WATCHDOG=trigger", 10), BROOD__CHILD_STATUS__FAILURE__HEALTH,
                   "the child reported a failure with WATCHDOG=trigger");
}
END_TEST

START_TEST(a_watchdog_that_marks_unready_reports_only_changes)
{
    health.on_failure = BROOD__HEALTH__ON_FAILURE__UNREADY;
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 100, 3, 0);
    expect_verdict(check_due(&check, 300), CHECK_MARKED);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
    expect_verdict(notified("WATCHDOG=trigger", 400), CHECK_WAIT);
    expect_verdict(notified("WATCHDOG=1", 500), CHECK_RECOVERED);
    expect_verdict(notified("WATCHDOG=1", 600), CHECK_WAIT);
    expect_verdict(check_due(&check, 900), CHECK_MARKED);
    health.on_failure = BROOD__HEALTH__ON_FAILURE__STOP;
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 100, 3, 1000);
    expect_verdict(check_due(&check, 1000), CHECK_RECOVERED);
    expect_verdict(check_due(&check, 1300), CHECK_FAILED);
}
END_TEST

START_TEST(a_first_check_that_marks_unready_can_pass_after_its_timeout)
{
    spec.health = &health;
    health.type = BROOD__HEALTH__TYPE__COMMAND;
    health.on_failure = BROOD__HEALTH__ON_FAILURE__UNREADY;
    await(BROOD__READY__TYPE__NONE, 500, 0);
    expect_verdict(check_due(&check, 0), CHECK_PROBE);
    expect_verdict(check_probe_done(&check, false, "no quorum", 490), CHECK_WAIT);
    expect_verdict(check_due(&check, 500), CHECK_MARKED);
    expect_verdict(check_due(&check, 600), CHECK_PROBE);
    expect_verdict(check_probe_done(&check, true, "", 601), CHECK_PASSED);
}
END_TEST

START_TEST(a_stall_of_the_agent_does_not_fail_a_check)
{
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 1000, 3, 0);
    expect_verdict(check_due(&check, 60000), CHECK_WAIT);
    ck_assert_uint_eq(check_deadline_ms(&check), 63000);
    expect_verdict(check_due(&check, 63000), CHECK_FAILED);
    set_up();
    await(BROOD__READY__TYPE__NOTIFY, 500, 0);
    expect_verdict(check_due(&check, 60000), CHECK_WAIT);
    expect_verdict(notified("READY=1", 60001), CHECK_PASSED); /* it was said in time */
}
END_TEST

START_TEST(a_restarted_agent_reads_queued_notifications_before_a_timeout)
{
    spec.ready = &readiness;
    readiness.type = BROOD__READY__TYPE__NOTIFY;
    readiness.timeout_ms = 500;
    check_enter(&check, CHECK_READINESS, &spec, 0, 0, 60000);
    ck_assert_uint_gt(check_deadline_ms(&check), 61000);
    expect_verdict(notified("READY=1", 60500), CHECK_PASSED);
}
END_TEST

START_TEST(a_stopping_notification_suspends_health_checks)
{
    watch_health(BROOD__HEALTH__TYPE__HTTP, 1000, 1, 0);
    uint64_t now_ms = check_deadline_ms(&check);
    expect_verdict(check_due(&check, now_ms), CHECK_PROBE);
    notified("STOPPING=1", now_ms);
    expect_verdict(check_probe_done(&check, false, "refused", now_ms + 1), CHECK_WAIT);
    ck_assert_uint_eq(check_deadline_ms(&check), now_ms + 90000);
    expect_verdict(check_due(&check, now_ms + 90000), CHECK_FAILED);
    set_up();
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 1000, 3, 0);
    notified("STOPPING=1", 100), notified("WATCHDOG=1", 200);
    ck_assert_uint_eq(check_deadline_ms(&check), 90100);
}
END_TEST

START_TEST(a_child_that_announces_its_stop_and_stays_fails)
{
    check_enter(&check, CHECK_HEALTH, &spec, 0, 0, 0); /* it has no health check */
    notified("STOPPING=1", 100), notified("STOPPING=1", 50000);
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 1000, 3, 60000);
    notified("WATCHDOG=1", 90000);
    ck_assert_uint_eq(check_deadline_ms(&check), 90100);
    notified("EXTEND_TIMEOUT_USEC=5000000", 90000);
    expect_verdict(check_due(&check, 94999), CHECK_WAIT);
    expect_failure(check_due(&check, 95000), BROOD__CHILD_STATUS__FAILURE__HEALTH,
                   "sent STOPPING=1 but did not exit in time");
}
END_TEST

START_TEST(a_requested_stop_replaces_the_deadline_of_an_announced_one)
{
    check_enter(&check, CHECK_HEALTH, &spec, 0, 0, 0);
    notified("STOPPING=1", 100);
    check_enter(&check, CHECK_QUIET, &spec, 0, 0, 200);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
}
END_TEST

START_TEST(probe_results_are_ignored_in_the_quiet_phase)
{
    watch_health(BROOD__HEALTH__TYPE__HTTP, 1000, 1, 0);
    expect_verdict(check_due(&check, 1000), CHECK_PROBE);
    check_enter(&check, CHECK_QUIET, &spec, 0, 0, 1001);
    expect_verdict(check_probe_done(&check, false, "refused", 1002), CHECK_WAIT);
    expect_verdict(notified("READY=1\nWATCHDOG=trigger", 1003), CHECK_WAIT);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
}
END_TEST

START_TEST(new_details_of_a_check_hold_from_now_on)
{
    watch_health(BROOD__HEALTH__TYPE__HTTP, 60000, 3, 0);
    ck_assert_uint_ge(check_deadline_ms(&check), 30000);
    watch_health(BROOD__HEALTH__TYPE__HTTP, 60000, 1, 10);
    ck_assert_uint_ge(check_deadline_ms(&check), 30000); /* the same goes on */
    watch_health(BROOD__HEALTH__TYPE__HTTP, 100, 1, 20);
    ck_assert_uint_le(check_deadline_ms(&check), 120);
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 100, 2, 30);
    ck_assert_uint_eq(check_deadline_ms(&check), 230);
}
END_TEST

START_TEST(status_text_reports_are_rate_limited)
{
    unsigned reported = 0;
    for (uint64_t now_ms = 1000; now_ms < 101000; now_ms += 100) {
        g_autofree char *text = g_strdup_printf("STATUS=%" G_GUINT64_FORMAT, now_ms);
        notified(text, now_ms);
        if (check_due(&check, now_ms).verdict == CHECK_REPORT) reported += 1;
        if (now_ms == 1000) ck_assert_uint_eq(reported, 1);
    }
    ck_assert_uint_ge(reported, 10);
    ck_assert_uint_le(reported, 16);
    ck_assert_uint_lt(check_deadline_ms(&check), 200000); /* the last one is told in the end */
    uint64_t last_ms = check_deadline_ms(&check);
    expect_verdict(check_due(&check, last_ms), CHECK_REPORT);
    ck_assert_str_eq(check.reported, "100900");
    notified("STATUS=100900", last_ms);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER); /* it is no news */
}
END_TEST

START_TEST(an_unchanged_status_text_is_not_reported_again)
{
    check_open(&check, "serving");
    notified("STATUS=serving", 10);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
    notified("STATUS=", 20);
    expect_verdict(check_due(&check, 20), CHECK_REPORT);
    ck_assert_str_eq(check.reported, "");
}
END_TEST

START_TEST(a_watchdog_does_not_count_frozen_time)
{
    watch_health(BROOD__HEALTH__TYPE__NOTIFY, 1000, 1, 0);
    check_set_frozen(&check, true, 400);
    ck_assert_uint_eq(check_deadline_ms(&check), NEVER);
    expect_verdict(check_due(&check, 1000), CHECK_WAIT);
    check_set_frozen(&check, false, 1300);
    expect_verdict(check_due(&check, 1899), CHECK_WAIT);
    expect_verdict(check_due(&check, 1900), CHECK_FAILED);
}
END_TEST

START_TEST(a_probe_that_was_frozen_for_long_is_repeated_after_the_thaw)
{
    health.timeout_ms = 1000;
    watch_health(BROOD__HEALTH__TYPE__HTTP, 2000, 1, 0);
    expect_verdict(check_due(&check, 1000), CHECK_PROBE);
    check_set_frozen(&check, true, 1500);
    ck_assert(check_excuse_timeout(&check, 2000));
    expect_verdict(check_due(&check, 2000), CHECK_WAIT);
    check_set_frozen(&check, false, 2500);
    expect_verdict(check_due(&check, 2500), CHECK_PROBE);
    /* A short freeze does not protect a process that hangs. */
    check_set_frozen(&check, true, 2600);
    check_set_frozen(&check, false, 2610);
    ck_assert(!check_excuse_timeout(&check, 3500));
}
END_TEST

Suite *suite_check_policy(void)
{
    Suite *suite = suite_create("check policy");
    TCase *tests = tcase_create("check policy");
    tcase_add_checked_fixture(tests, set_up, NULL);
    tcase_add_test(tests, a_child_without_checks_is_left_alone);
    tcase_add_test(tests, readiness_is_probed_at_once_and_then_with_backoff);
    tcase_add_test(tests, an_open_port_is_noticed_soon_with_a_bounded_number_of_probes);
    tcase_add_test(tests, a_readiness_timeout_reports_the_last_probe_error);
    tcase_add_test(tests, the_start_period_extends_the_time_for_the_first_health_check);
    tcase_add_test(tests, a_child_is_ready_when_its_remaining_check_is_withdrawn);
    tcase_add_test(tests, any_pair_of_checks_passes_soon_after_both_succeed_and_never_before);
    tcase_add_test(tests, notify_readiness_passes_on_ready_and_otherwise_times_out);
    tcase_add_test(tests, a_daemon_may_ask_for_more_time);
    tcase_add_test(tests, a_health_check_fails_after_consecutive_failed_probes);
    tcase_add_test(tests, a_threshold_of_one_fails_on_the_first_failed_probe);
    tcase_add_test(tests, health_checks_of_different_children_are_staggered);
    tcase_add_test(tests, the_watchdog_fails_on_a_missed_ping_or_a_trigger);
    tcase_add_test(tests, a_first_check_that_marks_unready_can_pass_after_its_timeout);
    tcase_add_test(tests, a_watchdog_that_marks_unready_reports_only_changes);
    tcase_add_test(tests, a_stall_of_the_agent_does_not_fail_a_check);
    tcase_add_test(tests, a_restarted_agent_reads_queued_notifications_before_a_timeout);
    tcase_add_test(tests, a_stopping_notification_suspends_health_checks);
    tcase_add_test(tests, a_child_that_announces_its_stop_and_stays_fails);
    tcase_add_test(tests, a_requested_stop_replaces_the_deadline_of_an_announced_one);
    tcase_add_test(tests, probe_results_are_ignored_in_the_quiet_phase);
    tcase_add_test(tests, new_details_of_a_check_hold_from_now_on);
    tcase_add_test(tests, status_text_reports_are_rate_limited);
    tcase_add_test(tests, an_unchanged_status_text_is_not_reported_again);
    tcase_add_test(tests, a_watchdog_does_not_count_frozen_time);
    tcase_add_test(tests, a_probe_that_was_frozen_for_long_is_repeated_after_the_thaw);
    suite_add_tcase(suite, tests);
    return suite;
}
