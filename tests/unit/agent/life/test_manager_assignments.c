#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"
#include <signal.h>

static struct scenario *s;

static void set_up(void)
{
    s = scenario_new();
}

static void tear_down(void)
{
    scenario_free(s);
}

static void running(const char *words, const char *name)
{
    want_up(s, words), started(s, name, 4711);
    g_string_truncate(s->text, 0);
}

START_TEST(a_stop_is_reported_when_all_processes_have_exited)
{
    running("web epoch=5 shutdown=700", "web");
    want_down(s, "web epoch=5 shutdown=700");
    expect(s, "stop web SIGTERM 700; report web stopping");
    main_ended(s, "web", 0), expect_nothing(s);
    exited(s, "web", 0), expect(s, "report web stopped ended");
    expect_reason(s, "web", "stopped on request (exited with code 0)");
}
END_TEST

START_TEST(a_stop_uses_the_settings_of_the_newest_spec)
{
    running("web shutdown=9000", "web");
    want_down(s, "web shutdown=0"), expect(s, "kill web; report web stopping");
}
END_TEST

START_TEST(a_drain_limits_the_stop_timeout)
{
    running("web shutdown=-1", "web");
    want_down(s, "web shutdown=-1"), expect(s, "stop web SIGTERM -1; report web stopping");
    want_down(s, "web shutdown=-1 stop_within=2000"), expect(s, "stop web SIGTERM 2000");
    want_down(s, "web shutdown=-1 stop_within=3000"), expect_nothing(s); /* not looser again */
}
END_TEST

START_TEST(a_changed_stop_timeout_applies_to_a_stop_in_progress)
{
    running("web shutdown=2000", "web");
    want_down(s, "web shutdown=2000"), expect(s, "stop web SIGTERM 2000; report web stopping");
    want_down(s, "web shutdown=90000"), expect(s, "extend web 90000");
    want_down(s, "web shutdown=-1"), expect(s, "extend web -1");
    want_down(s, "web shutdown=300"), expect(s, "stop web SIGTERM 300");
}
END_TEST

START_TEST(a_child_can_extend_its_stop_unless_there_is_a_deadline)
{
    running("web shutdown=2000", "web");
    ck_assert(!needs_longer(s, "web", 9000)); /* nobody has asked it to stop */
    want_down(s, "web shutdown=2000"), expect(s, "stop web SIGTERM 2000; report web stopping");
    needs_longer(s, "web", 9000), expect(s, "extend web 9000");
    want_down(s, "web shutdown=2000 stop_within=1000"), expect(s, "stop web SIGTERM 1000");
    ck_assert(!needs_longer(s, "web", 9000));
    expect_nothing(s);
}
END_TEST

START_TEST(a_stop_extension_is_capped_by_the_leave_deadline)
{
    running("web shutdown=2000", "web");
    leave(s, 5000), expect(s, "stop web SIGTERM 2000; report web stopping");
    needs_longer(s, "web", 3000), expect(s, "extend web 3000");
    needs_longer(s, "web", 9000), expect(s, "extend web 5000");
    s->now_ms += 4000;
    needs_longer(s, "web", 3000), expect(s, "extend web 1000");
    s->now_ms += 1000;
    ck_assert(!needs_longer(s, "web", 3000));
    expect_nothing(s);
}
END_TEST

START_TEST(a_stop_that_needed_sigkill_is_reported_as_a_timeout)
{
    const struct child_exit late = {
        .code = -1, .signal = SIGKILL, .sent_signal = SIGTERM, .late = true, .limit_ms = 700};
    running("web shutdown=700", "web");
    want_down(s, "web shutdown=700");
    emptied(s, "web", &late);
    expect_reason(s, "web",
                  "stopped on request (killed by signal SIGKILL; the process did not exit "
                  "within 700 ms after SIGTERM "
                  "and had to be killed)");
    const Brood__ChildStatus *status = manager_status(s->manager, "web");
    ck_assert_int_eq(status->failure, BROOD__CHILD_STATUS__FAILURE__STOP_TIMEOUT);
    ck_assert_ptr_nonnull(status->stop_error);
}
END_TEST

static const struct {
    struct child_exit exit;
    const char *failure;
} stop_exits[] = {
    {{.code = 0}, NULL},
    {{.code = 128 + SIGTERM}, NULL},
    {{.code = -1, .signal = SIGTERM}, NULL},
    {{.code = 1}, "exited with code 1"},
    {{.code = -1, .signal = SIGSEGV}, "killed by signal SIGSEGV"},
};

START_TEST(an_unsuccessful_exit_during_a_stop_is_reported)
{
    running("web", "web");
    want_down(s, "web");
    emptied(s, "web", &stop_exits[_i].exit);
    const Brood__ChildStatus *status = manager_status(s->manager, "web");
    ck_assert_pstr_eq(status->stop_failure, stop_exits[_i].failure);
}
END_TEST

START_TEST(leftover_processes_delay_the_restart_and_are_named)
{
    const struct child_exit left = {.leftover_count = 1, .leftover_names = "web (pid 9)"};
    running("web", "web");
    left_others(s, "web", 0, "web (pid 9)"), expect(s, "report web stopping");
    expect_reason(s, "web",
                  "the main process exited; waiting for the other processes to exit: web (pid 9)");
    emptied(s, "web", &left), expect(s, "start web 1.2; report web starting");
    expect_reason(s, "web",
                  "restarting (exited with code 0; the main process exited and left "
                  "background processes "
                  "(web (pid 9)), which were stopped too; the program must stay in the "
                  "foreground)");
    ck_assert_ptr_null(manager_status(s->manager, "web")->stop_error);
}
END_TEST

START_TEST(a_negative_stop_deadline_is_ignored)
{
    running("web shutdown=900", "web");
    want_down(s, "web shutdown=900 stop_within=-1");
    expect(s, "stop web SIGTERM 900; report web stopping");
}
END_TEST

START_TEST(a_stop_during_a_start_stops_the_new_process)
{
    want_up(s, "web"), expect(s, "start web 1.1; report web starting");
    want_down(s, "web"), expect(s, "stop web SIGTERM 35000; report web stopping");
    started(s, "web", 12), expect_nothing(s);
    killed(s, "web", SIGTERM), expect(s, "report web stopped ended");
}
END_TEST

START_TEST(a_failed_start_during_a_stop_is_reported_as_stopped)
{
    want_up(s, "web"), want_down(s, "web");
    g_string_truncate(s->text, 0);
    not_started(s, "web", "command '/x' not found", false);
    expect(s, "report web stopped ended");
}
END_TEST

START_TEST(a_stop_ends_a_back_off_at_once)
{
    running("web initial=500", "web");
    exited(s, "web", 1), exited(s, "web", 1);
    expect(s, "start web 1.2; report web starting; report web backoff");
    want_down(s, "web"), expect(s, "report web stopped ended"), expect_wake(s, UINT64_MAX);
}
END_TEST

/* The record of the one before, which waits to be started again, must not outlive what is told. */
START_TEST(a_stop_before_any_start_is_saved_before_it_is_reported)
{
    running("web epoch=5 initial=500", "web");
    exited(s, "web", 1), exited(s, "web", 1);
    g_string_truncate(s->text, 0);
    s->show_saves = true;
    want_down(s, "web epoch=6"), expect(s, "save web; report web stopped ended");
    acknowledged(s, "web", 6), expect(s, "forget web");
    want_up(s, "web epoch=6"), expect(s, "save web; report web stopped ended");
}
END_TEST

/* The rest has its own time to end; the stop may allow less. */
START_TEST(a_stop_during_leftover_cleanup_prevents_the_restart)
{
    running("web", "web");
    main_ended(s, "web", 1), expect_nothing(s);
    want_down(s, "web stop_within=700");
    expect(s, "stop web SIGTERM 700; report web stopping");
    exited(s, "web", 1), expect(s, "report web stopped ended");
}
END_TEST

START_TEST(a_child_that_waits_for_a_lease_stops_at_once)
{
    no_lease(s), want_up(s, "web"), expect(s, "report web starting");
    want_down(s, "web"), expect(s, "report web stopped ended");
    lease_until(s, 90000), expect_nothing(s);
}
END_TEST

START_TEST(a_stop_is_not_taken_back_within_an_epoch)
{
    running("web", "web");
    want_down(s, "web"), expect(s, "stop web SIGTERM 35000; report web stopping");
    want_up(s, "web"), expect_nothing(s);
    exited(s, "web", 1), expect(s, "report web stopped ended");
    want_up(s, "web"), expect(s, "report web stopped ended"); /* told again, not started */
}
END_TEST

START_TEST(a_stop_of_an_unknown_child_is_reported_as_complete)
{
    want_down(s, "web epoch=7"), expect(s, "report web stopped ended");
    ck_assert_uint_eq(status_of(s, "web")->epoch, 7);
    acknowledged(s, "web", 7), expect(s, "forget web");
}
END_TEST

START_TEST(a_policy_change_does_not_restart_the_process)
{
    running("web release=1", "web");
    want_up(s, "web release=2 restart=temporary"), expect_nothing(s);
    ck_assert_uint_eq(manager_assignment(s->manager, "web")->release, 2);
    exited(s, "web", 1), expect(s, "report web failed ended"); /* the new policy counts */
}
END_TEST

START_TEST(a_new_revision_does_not_interrupt_a_start)
{
    want_up(s, "web stable=100"), at(s, 5), started(s, "web", 3);
    want_up(s, "web stable=100 release=2");
    expect(s, "start web 1.1; report web starting; report web starting");
    expect_wake(s, 105);
    at(s, 105), timer(s), expect(s, "report web running");
}
END_TEST

START_TEST(an_older_index_or_epoch_is_refused)
{
    running("web epoch=5 index=50", "web");
    ck_assert(!want_down(s, "web epoch=5 index=49"));
    ck_assert(!want_up(s, "web epoch=4 index=60"));
    expect_nothing(s);
}
END_TEST

START_TEST(an_epoch_that_is_over_is_not_started_again)
{
    running("web epoch=5 restart=temporary", "web");
    exited(s, "web", 1), expect(s, "report web failed ended");
    acknowledged(s, "web", 5), expect(s, "forget web");
    want_up(s, "web epoch=5"), expect(s, "report web stopped ended");
    expect_reason(s, "web",
                  "stopped on request (epoch 5 has already ended on this node, whose latest "
                  "epoch is 5)");
    acknowledged(s, "web", 5), expect(s, "forget web");
    want_up(s, "web epoch=6"), expect(s, "start web 6.1; report web starting");
}
END_TEST

START_TEST(a_new_epoch_follows_an_end_that_is_not_yet_acknowledged)
{
    running("web epoch=5", "web");
    want_down(s, "web epoch=5"), exited(s, "web", 0);
    g_string_truncate(s->text, 0);
    want_up(s, "web epoch=9"), expect(s, "start web 9.1; report web starting");
    ck_assert(status_of(s, "web")->last_exit == NULL);
    ck_assert(!acknowledged(s, "web", 5)); /* of the epoch before */
}
END_TEST

START_TEST(a_new_epoch_waits_for_the_old_processes_to_exit)
{
    running("web epoch=5", "web");
    want_up(s, "web epoch=9"), expect(s, "forget web; kill web");
    ck_assert_ptr_null(manager_status(s->manager, "web"));
    killed(s, "web", SIGKILL), expect(s, "start web 9.1; report web starting");
}
END_TEST

START_TEST(a_disowned_child_that_cannot_be_killed_is_reported)
{
    running("web epoch=5", "web");
    disown(s, "web", 5), expect(s, "forget web; kill web");
    unkillable(s, "web"), expect(s, "report web stuck");
    killed(s, "web", SIGKILL), expect(s, "report web dead");
}
END_TEST

START_TEST(a_disowned_child_is_killed_and_reported_dead)
{
    running("web epoch=5", "web");
    disown(s, "web", 5), expect(s, "forget web; kill web");
    killed(s, "web", SIGKILL), expect(s, "report web dead");
    ck_assert_uint_eq(manager_count(s->manager), 0);
    ck_assert(!disown(s, "web", 5));
}
END_TEST

START_TEST(a_disowned_successor_is_not_started)
{
    running("web epoch=5", "web");
    want_up(s, "web epoch=9"), disown(s, "web", 9), expect(s, "forget web; kill web");
    killed(s, "web", SIGKILL), expect_nothing(s);
}
END_TEST

START_TEST(a_successor_stopped_before_its_start_is_reported_as_stopped)
{
    running("web epoch=5", "web");
    want_up(s, "web epoch=9"), want_down(s, "web epoch=9"), expect(s, "forget web; kill web");
    killed(s, "web", SIGKILL), expect(s, "report web stopped ended");
}
END_TEST

START_TEST(a_disowned_child_without_a_process_is_forgotten)
{
    no_lease(s), want_up(s, "web epoch=5"), expect(s, "report web starting");
    disown(s, "web", 5), expect(s, "forget web");
    lease_until(s, 90000), expect_nothing(s);
}
END_TEST

START_TEST(a_child_that_is_stopping_takes_signals)
{
    running("web", "web");
    want_down(s, "web"), expect(s, "stop web SIGTERM 35000; report web stopping");
    want_down(s, "web signal=SIGQUIT signal_index=7"), expect(s, "signal web SIGQUIT");
    left_others(s, "web", 0, "a (pid 9)"), expect_nothing(s);
    want_down(s, "web signal=SIGKILL signal_index=8"), expect(s, "signal web SIGKILL");
}
END_TEST

START_TEST(a_signal_is_delivered_once)
{
    running("web", "web");
    want_up(s, "web signal=SIGHUP signal_index=8"), expect(s, "signal web SIGHUP");
    want_up(s, "web signal=SIGHUP signal_index=8"), expect_nothing(s);
    want_up(s, "web signal=SIGUSR1 signal_index=9"), expect(s, "signal web SIGUSR1");
}
END_TEST

START_TEST(a_signal_during_the_start_waits_for_the_program)
{
    want_up(s, "web"), want_up(s, "web signal=SIGHUP signal_index=8");
    expect(s, "start web 1.1; report web starting");
    started(s, "web", 3), expect(s, "report web running; signal web SIGHUP");
}
END_TEST

START_TEST(a_signal_to_a_process_that_has_gone_is_not_given_to_the_next_one)
{
    running("web initial=500", "web");
    exited(s, "web", 1), exited(s, "web", 1);
    g_string_truncate(s->text, 0);
    want_up(s, "web initial=500 signal=SIGHUP signal_index=8"), expect_nothing(s);
    at(s, 500), timer(s), started(s, "web", 4);
    expect(s, "start web 1.3; report web starting; report web running");
}
END_TEST

START_TEST(a_signal_in_the_first_assignment_is_not_delivered)
{
    want_up(s, "web signal=SIGHUP signal_index=8"), started(s, "web", 3);
    expect(s, "start web 1.1; report web starting; report web running");
}
END_TEST

START_TEST(leaving_stops_everything_within_its_limit)
{
    running("a shutdown=-1", "a"), running("b shutdown=300", "b");
    running("c initial=500", "c"), exited(s, "c", 1), exited(s, "c", 1);
    g_string_truncate(s->text, 0);
    leave(s, 10000);
    expect(s, "stop a SIGTERM 10000; report a stopping; stop b SIGTERM 300; report b stopping; "
              "report c stopped ended");
    want_up(s, "d"), expect(s, "report d stopped ended"); /* assigned just before the leave */
    want_up(s, "a shutdown=-1"), expect_nothing(s);       /* an update takes no stop back */
    exited(s, "a", 0), ck_assert(manager_any_alive(s->manager));
    exited(s, "b", 0), ck_assert(!manager_any_alive(s->manager));
}
END_TEST

START_TEST(nothing_starts_or_stops_while_a_leave_is_announced)
{
    running("a", "a"), running("b", "b");
    step(s, &(struct manager_event){.kind = EVENT_PREPARE_LEAVE}), expect_nothing(s);
    exited(s, "b", 1), want_up(s, "c"), expect(s, "report b starting; report c starting");
    leave(s, 100);
    expect(s, "stop a SIGTERM 100; report a stopping; report b stopped ended; "
              "report c stopped ended");
}
END_TEST

START_TEST(an_invalid_assignment_is_rejected)
{
    Brood__Assignment empty = BROOD__ASSIGNMENT__INIT;
    ck_assert(!step(s, &(struct manager_event){.kind = EVENT_WANT, .assignment = &empty}));
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    empty.spec = &spec;
    spec.name = (char *)(uintptr_t)"../etc";
    empty.has_epoch = TRUE, empty.epoch = 1;
    ck_assert(!step(s, &(struct manager_event){.kind = EVENT_WANT, .assignment = &empty}));
    ck_assert(!want_up(s, "web epoch=0"));
    expect_nothing(s);
}
END_TEST

Suite *suite_wanted(void)
{
    Suite *suite = suite_create("wanted");
    TCase *stops = tcase_create("stops");
    tcase_add_checked_fixture(stops, set_up, tear_down);
    tcase_add_test(stops, a_stop_is_reported_when_all_processes_have_exited);
    tcase_add_test(stops, a_stop_uses_the_settings_of_the_newest_spec);
    tcase_add_test(stops, a_drain_limits_the_stop_timeout);
    tcase_add_test(stops, a_changed_stop_timeout_applies_to_a_stop_in_progress);
    tcase_add_test(stops, a_child_can_extend_its_stop_unless_there_is_a_deadline);
    tcase_add_test(stops, a_stop_extension_is_capped_by_the_leave_deadline);
    tcase_add_test(stops, a_stop_that_needed_sigkill_is_reported_as_a_timeout);
    tcase_add_loop_test(stops, an_unsuccessful_exit_during_a_stop_is_reported, 0,
                        G_N_ELEMENTS(stop_exits));
    tcase_add_test(stops, leftover_processes_delay_the_restart_and_are_named);
    tcase_add_test(stops, a_negative_stop_deadline_is_ignored);
    tcase_add_test(stops, a_stop_during_a_start_stops_the_new_process);
    tcase_add_test(stops, a_failed_start_during_a_stop_is_reported_as_stopped);
    tcase_add_test(stops, a_stop_ends_a_back_off_at_once);
    tcase_add_test(stops, a_stop_before_any_start_is_saved_before_it_is_reported);
    tcase_add_test(stops, a_stop_during_leftover_cleanup_prevents_the_restart);
    tcase_add_test(stops, a_child_that_waits_for_a_lease_stops_at_once);
    tcase_add_test(stops, a_stop_is_not_taken_back_within_an_epoch);
    tcase_add_test(stops, a_stop_of_an_unknown_child_is_reported_as_complete);
    tcase_add_test(stops, leaving_stops_everything_within_its_limit);
    tcase_add_test(stops, nothing_starts_or_stops_while_a_leave_is_announced);
    suite_add_tcase(suite, stops);
    TCase *changes = tcase_create("changes");
    tcase_add_checked_fixture(changes, set_up, tear_down);
    tcase_add_test(changes, a_policy_change_does_not_restart_the_process);
    tcase_add_test(changes, a_new_revision_does_not_interrupt_a_start);
    tcase_add_test(changes, an_older_index_or_epoch_is_refused);
    tcase_add_test(changes, an_epoch_that_is_over_is_not_started_again);
    tcase_add_test(changes, a_new_epoch_follows_an_end_that_is_not_yet_acknowledged);
    tcase_add_test(changes, a_new_epoch_waits_for_the_old_processes_to_exit);
    tcase_add_test(changes, a_disowned_child_that_cannot_be_killed_is_reported);
    tcase_add_test(changes, a_disowned_child_is_killed_and_reported_dead);
    tcase_add_test(changes, a_disowned_successor_is_not_started);
    tcase_add_test(changes, a_successor_stopped_before_its_start_is_reported_as_stopped);
    tcase_add_test(changes, a_disowned_child_without_a_process_is_forgotten);
    tcase_add_test(changes, an_invalid_assignment_is_rejected);
    suite_add_tcase(suite, changes);
    TCase *signals = tcase_create("signals");
    tcase_add_checked_fixture(signals, set_up, tear_down);
    tcase_add_test(signals, a_signal_is_delivered_once);
    tcase_add_test(signals, a_child_that_is_stopping_takes_signals);
    tcase_add_test(signals, a_signal_during_the_start_waits_for_the_program);
    tcase_add_test(signals, a_signal_to_a_process_that_has_gone_is_not_given_to_the_next_one);
    tcase_add_test(signals, a_signal_in_the_first_assignment_is_not_delivered);
    suite_add_tcase(suite, signals);
    return suite;
}
