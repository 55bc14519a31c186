#include "lib/base/message.h"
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

/* A child that runs since 10 ms. */
static void running(const char *words, const char *name)
{
    at(s, 0), want_up(s, words);
    at(s, 10), started(s, name, 4711);
    g_string_truncate(s->text, 0);
}

START_TEST(a_wanted_child_is_started_and_runs)
{
    at(s, 0), want_up(s, "web epoch=5"), expect(s, "start web 5.1; report web starting");
    expect_reason(s, "web", "starting");
    at(s, 3), started(s, "web", 4711), expect(s, "report web running");
    const Brood__ChildStatus *status = status_of(s, "web");
    ck_assert_int_eq(status->pid, 4711);
    ck_assert_uint_eq(status->started_at, SCENARIO_WALL_MS + 3);
    ck_assert_uint_eq(status->incarnation, 1);
    ck_assert(status->ready);
    expect_reason(s, "web", "");
    expect_wake(s, UINT64_MAX);
}
END_TEST

START_TEST(the_record_is_saved_before_a_change_is_reported)
{
    s->show_saves = true;
    want_up(s, "web"),
        expect(s, "start web 1.1; report web starting"); /* a start keeps it itself */
    started(s, "web", 1), expect(s, "save web; report web running");
    want_down(s, "web"), expect(s, "save web; stop web SIGTERM 35000; report web stopping");
    exited(s, "web", 0), expect(s, "save web; report web stopped ended");
}
END_TEST

START_TEST(a_crash_is_restarted_in_the_same_step)
{
    running("web restart=permanent", "web");
    at(s, 20), exited(s, "web", 1), expect(s, "start web 1.2; report web starting");
    const Brood__ChildStatus *status = status_of(s, "web");
    ck_assert(status->last_exit->has_code && status->last_exit->code == 1);
    ck_assert_uint_eq(status->last_exit->at, SCENARIO_WALL_MS + 20);
    ck_assert(!status->has_pid);
    expect_reason(s, "web", "restarting (exited with code 1)");
    ck_assert_str_eq(manager_status(s->manager, "web")->last_failure, "exited with code 1");
    at(s, 25), started(s, "web", 4712), expect(s, "report web running");
}
END_TEST

START_TEST(nothing_is_restarted_before_the_cgroup_is_empty)
{
    running("web", "web");
    main_ended(s, "web", 1), expect_nothing(s);
    ck_assert(manager_any_alive(s->manager));
    ck_assert_int_eq(status_of(s, "web")->state, BROOD__CHILD_STATE__RUNNING);
}
END_TEST

static void record_live(const struct manager_child_view *view, void *data)
{
    *(bool *)data = view->unkillable;
}

START_TEST(an_unkillable_child_is_reported_until_it_is_gone)
{
    bool noted = false;
    running("web", "web");
    want_down(s, "web"), expect(s, "stop web SIGTERM 35000; report web stopping");
    unkillable(s, "web"), expect(s, "report web stopping");
    ck_assert(status_of(s, "web")->unkillable);
    expect_reason(s, "web", "a process has not exited after SIGKILL: it is blocked in the kernel");
    EACH_LOCAL_CHILD (view, s->manager)
        record_live(view, &noted);
    ck_assert(noted);
    killed(s, "web", SIGKILL), expect(s, "report web stopped ended");
    ck_assert(!status_of(s, "web")->unkillable);
}
END_TEST

START_TEST(a_crashing_child_waits_longer_each_time)
{
    running("web restart=permanent initial=500", "web");
    at(s, 20), exited(s, "web", 1), expect(s, "start web 1.2; report web starting");
    at(s, 40), exited(s, "web", 1), expect(s, "report web backoff"), expect_wake(s, 540);
    ck_assert_uint_eq(status_of(s, "web")->restart_at, SCENARIO_WALL_MS + 540);
    expect_reason(s, "web", "exited with code 1");
    at(s, 539), timer(s), expect_nothing(s);
    at(s, 540), timer(s), expect(s, "start web 1.3; report web starting");
    ck_assert(!status_of(s, "web")->has_restart_at);
    at(s, 560), killed(s, "web", SIGSEGV), expect(s, "report web backoff"), expect_wake(s, 1560);
    expect_reason(s, "web", "killed by signal SIGSEGV");
    ck_assert_str_eq(status_of(s, "web")->last_exit->signal, "SIGSEGV");
    ck_assert(!status_of(s, "web")->last_exit->has_code);
}
END_TEST

START_TEST(an_ordered_child_is_not_restarted_locally)
{
    running("web ordered=1", "web");
    at(s, 20), exited(s, "web", 1), expect(s, "report web backoff ended limit");
    expect_reason(s, "web", "exited with code 1");
    expect_wake(s, UINT64_MAX);
    acknowledged(s, "web", 1), expect(s, "forget web");
    at(s, 30), want_up(s, "web ordered=1 restart=transient epoch=2");
    expect(s, "start web 2.1; report web starting");
    at(s, 31), started(s, "web", 1), expect(s, "report web running");
    at(s, 40), exited(s, "web", 0), expect(s, "report web completed ended");
    at(s, 50), want_up(s, "job ordered=1 restart=temporary"), started(s, "job", 1);
    g_string_truncate(s->text, 0);
    at(s, 60), exited(s, "job", 1), expect(s, "report job failed ended");
    /* Its manager has no order any more: the agent starts it again. */
    at(s, 70), want_up(s, "db ordered=1 epoch=3"), started(s, "db", 1);
    want_up(s, "db epoch=3");
    g_string_truncate(s->text, 0);
    at(s, 80), exited(s, "db", 1), expect(s, "start db 3.2; report db starting");
}
END_TEST

START_TEST(a_missed_exit_or_failed_start_of_an_ordered_child_is_reported)
{
    running("web ordered=1", "web");
    agent_restarts(s, true), listed(s), expect(s, "report web backoff ended limit");
    expect_reason(s, "web", "interrupted by a failure of the node's warden or agent");
    at(s, 20), want_up(s, "db ordered=1"), expect(s, "start db 1.1; report db starting");
    not_started(s, "db", "no memory", true), expect(s, "report db backoff ended limit");
    want_up(s, "x ordered=1"), expect(s, "start x 1.1; report x starting");
    not_started(s, "x", "no such command", false), expect(s, "report x failed ended");
}
END_TEST

START_TEST(the_backoff_continues_from_the_assigned_failure_count)
{
    running("web initial=100 streak=3", "web");
    at(s, 20), exited(s, "web", 1), expect(s, "report web backoff"), expect_wake(s, 420);
}
END_TEST

START_TEST(a_spent_budget_is_given_back_to_the_control_plane)
{
    running("web initial=0 max=2 within=60000", "web");
    at(s, 20), exited(s, "web", 1), expect(s, "start web 1.2; report web starting");
    at(s, 30), exited(s, "web", 1), expect(s, "start web 1.3; report web starting");
    at(s, 40), exited(s, "web", 1), expect(s, "report web backoff ended limit");
    expect_reason(s, "web", "restarted 2 times in 60 s; last reason: exited with code 1");
    ck_assert_int_eq(status_of(s, "web")->failure, BROOD__CHILD_STATUS__FAILURE__CRASH);
    ck_assert(!manager_any_alive(s->manager));
    acknowledged(s, "web", 1), expect(s, "forget web");
    ck_assert_uint_eq(manager_count(s->manager), 0);
}
END_TEST

START_TEST(a_transient_child_that_ends_well_is_completed)
{
    running("job restart=transient", "job");
    exited(s, "job", 0), expect(s, "report job completed ended");
    expect_reason(s, "job", "exited with code 0");
}
END_TEST

START_TEST(an_exit_before_readiness_is_a_failed_start_except_for_a_job)
{
    want_up(s, "a restart=transient ready=notify"), started(s, "a", 100);
    want_up(s, "b restart=transient stable=30000 success=3"), started(s, "b", 101);
    want_up(s, "c restart=permanent ready=notify"), started(s, "c", 102);
    want_up(s, "job restart=temporary ready=notify"), started(s, "job", 103);
    at(s, 20000), exited(s, "a", 0), exited(s, "b", 3), exited(s, "c", 0), exited(s, "job", 0);
    expect_reason(s, "a", "restarting (exited with code 0 before it was ready)");
    expect_reason(s, "b", "restarting (exited with code 3 before it was ready)");
    ck_assert_uint_eq(status_of(s, "c")->failures, 1);
    ck_assert_int_eq(status_of(s, "job")->state, BROOD__CHILD_STATE__COMPLETED);
    started(s, "a", 104), ready(s, "a"), exited(s, "a", 0);
    ck_assert_int_eq(status_of(s, "a")->state, BROOD__CHILD_STATE__COMPLETED);
}
END_TEST

START_TEST(a_check_that_is_added_to_a_running_child_does_not_fail_its_exit)
{
    running("web restart=transient", "web");
    want_up(s, "web restart=transient ready=notify"), exited(s, "web", 0);
    ck_assert_int_eq(status_of(s, "web")->state, BROOD__CHILD_STATE__COMPLETED);
}
END_TEST

START_TEST(a_lower_maximum_shortens_the_current_backoff)
{
    running("web initial=20000 streak=1", "web");
    at(s, 20), exited(s, "web", 1), expect(s, "report web backoff"), expect_wake(s, 20020);
    at(s, 50), want_up(s, "web max_wait=1000"), expect(s, "report web backoff");
    expect_wake(s, 1050);
}
END_TEST

START_TEST(a_long_run_ends_the_streak_but_a_fast_sibling_loop_does_not)
{
    want_up(s, "a streak=3 reset=0 ordered=1"), started(s, "a", 100);
    want_up(s, "b streak=3 reset=1000"), started(s, "b", 101);
    at(s, 20), exited(s, "a", 1);
    ck_assert_uint_eq(status_of(s, "a")->streak, 4);
    at(s, 2000), exited(s, "b", 1);
    ck_assert_uint_eq(status_of(s, "b")->streak, 1);
}
END_TEST

START_TEST(a_temporary_child_that_crashes_has_failed)
{
    running("job restart=temporary", "job");
    killed(s, "job", SIGKILL), expect(s, "report job failed ended");
    expect_reason(s, "job", "killed by signal SIGKILL");
    ck_assert_int_eq(status_of(s, "job")->failure, BROOD__CHILD_STATUS__FAILURE__CRASH);
}
END_TEST

START_TEST(a_command_that_does_not_exist_is_not_retried)
{
    want_up(s, "web restart=permanent"), expect(s, "start web 1.1; report web starting");
    not_started(s, "web", "command '/x' not found", false);
    expect(s, "report web failed ended");
    expect_reason(s, "web", "command '/x' not found");
    ck_assert_int_eq(status_of(s, "web")->failure, BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND);
}
END_TEST

START_TEST(a_missing_command_is_retried_if_the_child_has_run_before)
{
    want_up(s, "web initial=500"), started(s, "web", 100);
    at(s, 20), exited(s, "web", 1), g_string_truncate(s->text, 0);
    not_started(s, "web", "command '/x' not found", false), expect(s, "report web backoff");
    at(s, 520), timer(s), started(s, "web", 101), g_string_truncate(s->text, 0);
    ck_assert_int_eq(manager_status(s->manager, "web")->state, BROOD__CHILD_STATE__RUNNING);
}
END_TEST

START_TEST(clean_exits_use_no_restart_budget)
{
    want_up(s, "web max=1 reset=1000"), started(s, "web", 100);
    for (uint32_t run = 1; run <= 5; run++) {
        at(s, run * 1000), exited(s, "web", 0), started(s, "web", 100),
            g_string_truncate(s->text, 0);
        const Brood__ChildStatus *status = manager_status(s->manager, "web");
        ck_assert_int_eq(status->state, BROOD__CHILD_STATE__RUNNING);
        ck_assert_uint_eq(status->failures, 0);
    }
}
END_TEST

START_TEST(a_changed_readiness_check_applies_to_a_start_in_progress)
{
    want_up(s, "web ready=notify"), started(s, "web", 100), g_string_truncate(s->text, 0);
    at(s, 50), want_up(s, "web"), timer(s), expect(s, "report web running");
}
END_TEST

START_TEST(a_passing_failure_to_start_is_tried_again_within_the_budget)
{
    want_up(s, "web initial=100 max=2"), expect(s, "start web 1.1; report web starting");
    not_started(s, "web", "cannot create a process", true);
    expect(s, "start web 1.2; report web starting");
    not_started(s, "web", "cannot create a process", true), expect(s, "report web backoff");
    expect_reason(s, "web", "cannot create a process");
    at(s, 100), timer(s), expect(s, "start web 1.3; report web starting");
    not_started(s, "web", "cannot create a process", true);
    expect(s, "report web backoff ended limit");
    ck_assert_int_eq(status_of(s, "web")->failure, BROOD__CHILD_STATUS__FAILURE__START_FAILED);
}
END_TEST

/* Its record could not be kept, say: what is told must not be ahead of what a successor reads. */
START_TEST(a_start_that_never_reached_the_warden_uses_no_incarnation)
{
    running("web initial=100 max=3", "web");
    at(s, 20), exited(s, "web", 1);
    expect(s, "start web 1.2; report web starting");
    struct manager_event event = {.kind = EVENT_NOT_STARTED,
                                  .name = "web",
                                  .epoch = 1,
                                  .incarnation = 2,
                                  .failure = {.retry = true, .unused = true}};
    step(s, &event), expect(s, "report web backoff");
    ck_assert_uint_eq(status_of(s, "web")->incarnation, 1);
    at(s, 1000), timer(s), expect(s, "start web 1.2; report web starting");
    started(s, "web", 8);
    ck_assert_uint_eq(status_of(s, "web")->incarnation, 2);
}
END_TEST

START_TEST(a_child_is_ready_only_after_it_has_been_stable)
{
    at(s, 0), want_up(s, "web stable=300"), expect(s, "start web 1.1; report web starting");
    at(s, 10), started(s, "web", 7), expect(s, "report web starting"), expect_wake(s, 310);
    ck_assert(!status_of(s, "web")->ready);
    ck_assert_int_eq(status_of(s, "web")->pid, 7);
    at(s, 310), timer(s), expect(s, "report web running");
    expect_wake(s, UINT64_MAX);
}
END_TEST

START_TEST(a_replica_in_a_crash_loop_is_ready_only_after_a_second)
{
    at(s, 0), want_up(s, "web-0 service=web"), started(s, "web-0", 7);
    exited(s, "web-0", 1), started(s, "web-0", 8);
    ck_assert(status_of(s, "web-0")->ready);
    exited(s, "web-0", 1);
    at(s, 200), timer(s), started(s, "web-0", 9);
    ck_assert(!status_of(s, "web-0")->ready);
    at(s, 1200), timer(s);
    ck_assert(status_of(s, "web-0")->ready);
}
END_TEST

START_TEST(a_child_that_ends_before_it_is_stable_never_ran)
{
    at(s, 0), want_up(s, "web stable=300"), started(s, "web", 7);
    g_string_truncate(s->text, 0);
    at(s, 200), exited(s, "web", 2), expect(s, "start web 1.2; report web starting");
    expect_wake(s, UINT64_MAX);
}
END_TEST

START_TEST(a_fenced_child_is_reported_as_lost_with_the_reason)
{
    running("web", "web");
    fenced(s, "web"), expect(s, "report web lost ended");
    expect_reason(s, "web", "the node's lease expired");
    ck_assert_int_eq(status_of(s, "web")->failure, BROOD__CHILD_STATUS__FAILURE__FENCED);
}
END_TEST

START_TEST(nothing_is_started_without_a_lease_and_all_that_waits_once_it_is_back)
{
    no_lease(s);
    want_up(s, "web"), expect(s, "report web starting");
    expect_reason(s, "web", "waiting for the node's lease to be renewed");
    want_up(s, "db"), expect(s, "report db starting");
    lease_until(s, 2000), expect_nothing(s); /* too short for what dies with it */
    lease_until(s, 9000);
    expect(s, "start db 1.1; report db starting; start web 1.1; report web starting");
}
END_TEST

START_TEST(a_held_child_starts_if_the_lease_covers_the_kill_budget)
{
    no_lease(s);
    want_up(s, "db partition=hold"), expect(s, "report db starting");
    lease_until(s, 400), expect_nothing(s);
    lease_until(s, 600), expect(s, "start db 1.1; report db starting");
}
END_TEST

START_TEST(a_crash_under_a_warden_that_has_had_no_lease_waits_for_one)
{
    running("db partition=hold", "db");
    no_lease(s);
    exited(s, "db", 1), expect(s, "report db starting");
    lease_until(s, 9000), expect(s, "start db 1.2; report db starting");
}
END_TEST

START_TEST(a_child_that_outlives_the_lease_restarts_after_it_has_ended)
{
    running(_i == 0 ? "db partition=hold initial=500" : "db partition=overlap initial=500", "db");
    lease_until(s, 10), at(s, 20);
    exited(s, "db", 1), expect(s, "start db 1.2; report db starting");
    at(s, 30), exited(s, "db", 1), expect(s, "report db backoff");
    at(s, 530), timer(s), expect(s, "start db 1.3; report db starting");
}
END_TEST

START_TEST(an_ended_lease_allows_no_first_start_and_no_restart_of_a_fenced_child)
{
    running("web", "web");
    lease_until(s, 10), at(s, 20);
    want_up(s, "db partition=hold"), expect(s, "report db starting");
    exited(s, "web", 1), expect(s, "report web starting");
}
END_TEST

static void record_idle(const struct manager_child_view *view, void *data)
{
    if (view->idle) g_string_append(data, view->name);
}

START_TEST(a_child_that_may_restart_without_a_lease_is_not_registered_as_idle)
{
    want_up(s, "db partition=hold initial=500"), started(s, "db", 4711);
    want_up(s, "web initial=500"), started(s, "web", 4712);
    exited(s, "db", 1), exited(s, "db", 1), exited(s, "web", 1), exited(s, "web", 1);
    g_autoptr(GString) idle = g_string_new(NULL);
    EACH_LOCAL_CHILD (view, s->manager)
        record_idle(view, idle);
    ck_assert_str_eq(idle->str, "web");
}
END_TEST

START_TEST(a_held_child_that_has_yet_to_start_is_not_registered_as_idle)
{
    want_up(s, "db partition=hold initial=500");
    not_started(s, "db", "no such file", true), not_started(s, "db", "no such file", true);
    ck_assert(!status_of(s, "db")->has_started_at);
    EACH_LOCAL_CHILD (view, s->manager)
        ck_assert(!view->idle);
}
END_TEST

START_TEST(a_new_child_waits_for_the_parameters_with_which_the_era_has_settled)
{
    message_autofree Brood__Assignment *assignment = assignment_of("web", 1);
    MESSAGE_SET(assignment, parameters_version, 7);
    step(s, &(struct manager_event){.kind = EVENT_WANT, .assignment = assignment});
    expect(s, "report web starting");
    struct lease lease = {.end_ms = 90000, .lease_ms = 15000, .parameters_version = 7};
    step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = lease});
    expect(s, "start web 1.1; report web starting");
}
END_TEST

START_TEST(a_back_off_that_is_due_without_a_lease_waits_for_it)
{
    running("web initial=500", "web");
    at(s, 20), exited(s, "web", 1), at(s, 30), exited(s, "web", 1);
    expect(s, "start web 1.2; report web starting; report web backoff");
    no_lease(s);
    at(s, 530), timer(s), expect(s, "report web starting"), expect_wake(s, UINT64_MAX);
    lease_until(s, 9000), expect(s, "start web 1.3; report web starting");
}
END_TEST

START_TEST(a_start_that_the_warden_refuses_for_the_lease_is_no_crash)
{
    want_up(s, "web max=0"), expect(s, "start web 1.1; report web starting");
    struct manager_event event = {.kind = EVENT_NOT_STARTED,
                                  .name = "web",
                                  .epoch = 1,
                                  .incarnation = 1,
                                  .failure = {.retry = true, .postponed = true}};
    step(s, &event), expect(s, "report web starting");
    lease_until(s, 9000), expect(s, "start web 1.2; report web starting");
    ck_assert_uint_eq(status_of(s, "web")->failures, 0);
}
END_TEST

START_TEST(stale_and_duplicate_process_events_are_ignored)
{
    running("web epoch=5", "web");
    struct manager_event event = {.kind = EVENT_EMPTY, .name = "web", .epoch = 5, .incarnation = 9};
    ck_assert(!step(s, &event));
    event.epoch = 4, event.incarnation = 1;
    ck_assert(!step(s, &event));
    event.name = "other", event.epoch = 5;
    ck_assert(!step(s, &event));
    ck_assert(!started(s, "web", 99)); /* twice */
    main_ended(s, "web", 1);
    ck_assert(!main_ended(s, "web", 1)); /* twice */
    expect_nothing(s);
}
END_TEST

START_TEST(a_step_among_thousands_of_children_affects_only_its_own)
{
    for (int i = 0; i < 2000; i++) {
        g_autofree char *name = g_strdup_printf("c%d initial=500", i);
        want_up(s, name);
    }
    ck_assert_uint_eq(s->effects->len, 2);
    ck_assert_uint_eq(manager_count(s->manager), 2000);
    exited(s, "c7", 1), exited(s, "c7", 1), exited(s, "c1999", 1), exited(s, "c1999", 1);
    g_string_truncate(s->text, 0);
    at(s, 500), timer(s);
    expect(s, "start c1999 1.3; report c1999 starting; start c7 1.3; report c7 starting");
}
END_TEST

Suite *suite_manager(void)
{
    Suite *suite = suite_create("manager");
    TCase *life = tcase_create("life of a child");
    tcase_add_checked_fixture(life, set_up, tear_down);
    tcase_add_test(life, a_wanted_child_is_started_and_runs);
    tcase_add_test(life, the_record_is_saved_before_a_change_is_reported);
    tcase_add_test(life, a_crash_is_restarted_in_the_same_step);
    tcase_add_test(life, nothing_is_restarted_before_the_cgroup_is_empty);
    tcase_add_test(life, an_unkillable_child_is_reported_until_it_is_gone);
    tcase_add_test(life, a_crashing_child_waits_longer_each_time);
    tcase_add_test(life, a_spent_budget_is_given_back_to_the_control_plane);
    tcase_add_test(life, an_ordered_child_is_not_restarted_locally);
    tcase_add_test(life, a_missed_exit_or_failed_start_of_an_ordered_child_is_reported);
    tcase_add_test(life, the_backoff_continues_from_the_assigned_failure_count);
    tcase_add_test(life, a_transient_child_that_ends_well_is_completed);
    tcase_add_test(life, an_exit_before_readiness_is_a_failed_start_except_for_a_job);
    tcase_add_test(life, a_check_that_is_added_to_a_running_child_does_not_fail_its_exit);
    tcase_add_test(life, a_lower_maximum_shortens_the_current_backoff);
    tcase_add_test(life, a_long_run_ends_the_streak_but_a_fast_sibling_loop_does_not);
    tcase_add_test(life, a_temporary_child_that_crashes_has_failed);
    tcase_add_test(life, a_command_that_does_not_exist_is_not_retried);
    tcase_add_test(life, a_missing_command_is_retried_if_the_child_has_run_before);
    tcase_add_test(life, clean_exits_use_no_restart_budget);
    tcase_add_test(life, a_changed_readiness_check_applies_to_a_start_in_progress);
    tcase_add_test(life, a_passing_failure_to_start_is_tried_again_within_the_budget);
    tcase_add_test(life, a_start_that_never_reached_the_warden_uses_no_incarnation);
    tcase_add_test(life, a_child_is_ready_only_after_it_has_been_stable);
    tcase_add_test(life, a_replica_in_a_crash_loop_is_ready_only_after_a_second);
    tcase_add_test(life, a_child_that_ends_before_it_is_stable_never_ran);
    tcase_add_test(life, stale_and_duplicate_process_events_are_ignored);
    tcase_add_test(life, a_step_among_thousands_of_children_affects_only_its_own);
    suite_add_tcase(suite, life);
    TCase *lease = tcase_create("lease");
    tcase_add_checked_fixture(lease, set_up, tear_down);
    tcase_add_test(lease, a_fenced_child_is_reported_as_lost_with_the_reason);
    tcase_add_test(lease, nothing_is_started_without_a_lease_and_all_that_waits_once_it_is_back);
    tcase_add_test(lease, a_held_child_starts_if_the_lease_covers_the_kill_budget);
    tcase_add_test(lease, a_crash_under_a_warden_that_has_had_no_lease_waits_for_one);
    tcase_add_loop_test(lease, a_child_that_outlives_the_lease_restarts_after_it_has_ended, 0, 2);
    tcase_add_test(lease, an_ended_lease_allows_no_first_start_and_no_restart_of_a_fenced_child);
    tcase_add_test(lease, a_child_that_may_restart_without_a_lease_is_not_registered_as_idle);
    tcase_add_test(lease, a_held_child_that_has_yet_to_start_is_not_registered_as_idle);
    tcase_add_test(lease, a_new_child_waits_for_the_parameters_with_which_the_era_has_settled);
    tcase_add_test(lease, a_back_off_that_is_due_without_a_lease_waits_for_it);
    tcase_add_test(lease, a_start_that_the_warden_refuses_for_the_lease_is_no_crash);
    suite_add_tcase(suite, lease);
    return suite;
}
