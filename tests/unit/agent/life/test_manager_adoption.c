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

static void running(const char *words, const char *name, int32_t pid)
{
    want_up(s, words), started(s, name, pid);
    g_string_truncate(s->text, 0);
}

START_TEST(a_living_child_is_adopted_with_its_pid)
{
    running("web epoch=5", "web", 4001);
    agent_restarts(s, true);
    alive(s, "web", 5, 1, "executed"), expect(s, "report web running");
    listed(s), expect_nothing(s);
    ck_assert_int_eq(status_of(s, "web")->pid, 4001);
    ck_assert_uint_eq(status_of(s, "web")->started_at, SCENARIO_WALL_MS);
    at(s, 50), exited(s, "web", 1), expect(s, "start web 5.2; report web starting");
}
END_TEST

START_TEST(an_adopted_child_continues_its_start)
{
    want_up(s, "web epoch=5");
    agent_restarts(s, true);
    alive(s, "web", 5, 1, ""), listed(s), expect(s, "report web starting");
    started(s, "web", 77), expect(s, "report web running");
}
END_TEST

START_TEST(an_adopted_child_still_waits_to_become_stable)
{
    want_up(s, "web stable=1000");
    agent_restarts(s, true);
    at(s, 100), alive(s, "web", 1, 1, "executed"), listed(s), expect(s, "report web starting");
    expect_wake(s, 1100);
    at(s, 1100), timer(s), expect(s, "report web running");
}
END_TEST

START_TEST(a_missed_exit_follows_the_restart_policy)
{
    running("web epoch=5", "web", 1), running("job restart=transient", "job", 2);
    running("once restart=temporary", "once", 3);
    agent_restarts(s, true);
    at(s, 50), listed(s);
    ck_assert_uint_eq(status_of(s, "web")->ran_ms, 50);
    expect(s, "start job 1.2; report job starting; report once failed ended; "
              "start web 5.2; report web starting");
    expect_reason(s, "once", "interrupted by a failure of the node's warden or agent");
    expect_reason(s, "web", "restarting (interrupted by a failure of the node's warden or agent)");
}
END_TEST

static bool feed_about_web(enum manager_event_kind kind, uint32_t incarnation)
{
    return step(s, &(struct manager_event){
                       .kind = kind, .name = "web", .epoch = 5, .incarnation = incarnation});
}

START_TEST(a_missing_child_is_stopping_until_it_is_cleaned_up)
{
    running("web epoch=5 max=0", "web", 1);
    agent_restarts(s, _i == 0);
    ck_assert(!feed_about_web(EVENT_CLEANING, 2));
    feed_about_web(EVENT_CLEANING, 1), listed(s), expect(s, "report web stopping");
    ck_assert(!status_of(s, "web")->has_pid && manager_any_alive(s->manager));
    feed_about_web(EVENT_EMPTY, 1), expect(s, "start web 5.2; report web starting");
    ck_assert_uint_eq(status_of(s, "web")->failures, 0);
}
END_TEST

START_TEST(a_stop_is_reported_only_after_the_clean_up)
{
    running("web epoch=5", "web", 1), want_down(s, "web epoch=5");
    agent_restarts(s, true);
    feed_about_web(EVENT_CLEANING, 1), listed(s), expect(s, "report web stopping");
    feed_about_web(EVENT_EMPTY, 1), expect(s, "report web stopped ended");
}
END_TEST

START_TEST(a_new_epoch_waits_for_the_clean_up_of_a_fenced_one)
{
    running("web epoch=5", "web", 1), main_ended(s, "web", -1);
    feed_about_web(EVENT_CLEANING, 1), expect(s, "report web stopping");
    want_up(s, "web epoch=9"), expect(s, "forget web; kill web");
    emptied(s, "web", &(struct child_exit){.fenced = true});
    expect(s, "start web 9.1; report web starting");
}
END_TEST

START_TEST(the_death_of_a_warden_is_no_crash)
{
    running("web max=0 initial=500", "web", 1);
    for (uint32_t deaths = 1; deaths <= 3; deaths++) {
        agent_restarts(s, true), listed(s);
        ck_assert(started(s, "web", 1));
        ck_assert_uint_eq(status_of(s, "web")->failures, 0);
    }
}
END_TEST

START_TEST(a_stop_by_the_warden_is_neither_a_crash_nor_a_completion)
{
    running("job restart=transient max=0", "job", 1);
    emptied(s, "job", &(struct child_exit){.stopped = true, .code = _i});
    expect(s, "start job 1.2; report job starting");
    ck_assert_uint_eq(status_of(s, "job")->failures, 0);
}
END_TEST

START_TEST(a_lost_record_adds_no_failures)
{
    want_up(s, "web incarnation=5 ends=2");
    ck_assert_uint_eq(status_of(s, "web")->incarnation, 6);
    ck_assert_uint_eq(status_of(s, "web")->failures, 2);
}
END_TEST

START_TEST(a_missed_end_that_the_warden_remembers_is_the_real_one)
{
    running("job epoch=5 restart=transient", "job", 4001);
    agent_restarts(s, true);
    alive(s, "job", 5, 1, "executed ended"), listed(s), expect(s, "report job running");
    exited(s, "job", 0), expect(s, "report job completed ended");
}
END_TEST

START_TEST(an_exit_is_not_handled_twice_after_an_agent_restart)
{
    running("job epoch=5 restart=transient", "job", 4001);
    exited(s, "job", 0);
    agent_restarts(s, true);
    alive(s, "job", 5, 1, "executed ended"), listed(s), expect_nothing(s);
    ck_assert(status_of(s, "job")->ended);
    acknowledged(s, "job", 5), expect(s, "forget job");
}
END_TEST

START_TEST(a_replayed_exit_does_not_reset_the_backoff)
{
    running("web epoch=5 initial=500", "web", 1);
    at(s, 10), exited(s, "web", 1), at(s, 20), exited(s, "web", 1), expect_wake(s, 520);
    agent_restarts(s, true);
    alive(s, "web", 5, 2, "executed ended"), expect_nothing(s);
    listed(s), expect(s, "report web backoff"), expect_wake(s, 520);
}
END_TEST

START_TEST(leftovers_of_an_unknown_process_are_killed_before_a_start)
{
    agent_restarts(s, true);
    alive(s, "ghost", 3, 1, "executed ended"), listed(s), expect(s, "kill ghost");
    want_up(s, "ghost epoch=9"), expect_nothing(s);
    killed(s, "ghost", SIGKILL), expect(s, "start ghost 9.1; report ghost starting");
}
END_TEST

START_TEST(a_missed_exit_completes_a_pending_stop)
{
    running("web", "web", 1), want_down(s, "web");
    agent_restarts(s, true);
    listed(s), expect(s, "report web stopped ended");
}
END_TEST

START_TEST(a_pending_stop_is_resumed_after_an_agent_restart)
{
    running("a", "a", 1), running("b", "b", 2), want_down(s, "a"), want_down(s, "b");
    agent_restarts(s, true);
    alive(s, "a", 1, 1, "executed"), alive(s, "b", 1, 1, "executed stopping"), listed(s);
    expect(s, "stop a SIGTERM 35000; report a stopping; report b stopping");
}
END_TEST

START_TEST(a_backoff_survives_an_agent_restart_and_counts_once)
{
    running("web initial=500 max=2", "web", 1);
    at(s, 10), exited(s, "web", 1), at(s, 20), exited(s, "web", 1), expect_wake(s, 520);
    agent_restarts(s, true);
    at(s, 100), listed(s), expect(s, "report web backoff"), expect_wake(s, 520);
    expect_reason(s, "web", "exited with code 1");
    at(s, 520), timer(s), expect(s, "start web 1.3; report web starting");
    at(s, 530), exited(s, "web", 1), expect(s, "report web backoff ended limit");
}
END_TEST

START_TEST(a_back_off_that_has_passed_starts_at_once)
{
    running("web initial=500", "web", 1);
    at(s, 10), exited(s, "web", 1), at(s, 20), exited(s, "web", 1);
    agent_restarts(s, true);
    at(s, 900), listed(s), expect(s, "start web 1.3; report web starting");
}
END_TEST

START_TEST(without_a_lease_nothing_is_started_after_a_restart)
{
    running("web", "web", 1);
    agent_restarts(s, true);
    no_lease(s), listed(s), expect(s, "report web starting");
    lease_until(s, 90000), expect(s, "start web 1.2; report web starting");
}
END_TEST

START_TEST(a_start_refused_for_the_lease_does_not_count_as_an_exit)
{
    struct manager_event refusal = {.kind = EVENT_NOT_STARTED,
                                    .name = "job",
                                    .epoch = 5,
                                    .incarnation = 1,
                                    .failure = {.retry = true, .postponed = true}};
    want_up(s, "job epoch=5 restart=temporary"), step(s, &refusal);
    agent_restarts(s, true);
    no_lease(s), listed(s), expect(s, "report job starting");
    lease_until(s, 90000), expect(s, "start job 5.2; report job starting");
}
END_TEST

START_TEST(a_restart_of_the_machine_costs_no_budget)
{
    running("web max=0", "web", 1), running("job restart=temporary", "job", 2);
    agent_restarts(s, false);
    listed(s);
    expect(s, "report job failed ended; start web 1.2; report web starting");
    expect_reason(s, "job", "the node was restarted");
}
END_TEST

START_TEST(an_unknown_process_is_killed)
{
    agent_restarts(s, true);
    alive(s, "ghost", 9, 2, "executed"), expect(s, "kill ghost");
    listed(s), expect_nothing(s);
    want_up(s, "ghost epoch=12"), expect_nothing(s); /* waits for its place */
    killed(s, "ghost", SIGKILL), expect(s, "start ghost 12.1; report ghost starting");
}
END_TEST

/* The records were lost, the process and its assignment were not. */
START_TEST(a_process_without_a_record_is_replaced_within_its_epoch)
{
    agent_restarts(s, true);
    alive(s, "web", 9, 2, "executed"), alive(s, "db", 9, 1, "executed");
    alive(s, "once", 9, 1, "executed");
    listed(s), expect(s, "kill web; kill db; kill once");
    want_up(s, "web epoch=9"), want_up(s, "once epoch=9 restart=temporary"), expect_nothing(s);
    killed(s, "web", SIGKILL), expect(s, "start web 9.3; report web starting");
    killed(s, "once", SIGKILL), expect(s, "report once stopped ended");
    killed(s, "db", SIGKILL), expect_nothing(s);
    want_up(s, "db epoch=9"), expect(s, "start db 9.2; report db starting");
}
END_TEST

START_TEST(no_fence_token_comes_twice_when_records_are_lost)
{
    want_up(s, "web epoch=9 incarnation=4"), expect(s, "start web 9.5; report web starting");
    want_up(s, "once epoch=9 incarnation=1 restart=temporary");
    expect(s, "report once stopped ended");
    expect_reason(s, "once",
                  "stopped on request (the node lost its record of this job, and a job is never "
                  "started twice)");
}
END_TEST

START_TEST(a_process_of_another_epoch_is_killed_before_a_start)
{
    running("web epoch=5", "web", 1);
    agent_restarts(s, true);
    alive(s, "web", 4, 3, "executed"), expect(s, "forget web; kill web");
    listed(s), expect_nothing(s);
    killed(s, "web", SIGKILL), expect(s, "start web 5.2; report web starting");
}
END_TEST

START_TEST(assignments_are_rejected_until_the_warden_has_listed_children)
{
    agent_restarts(s, true);
    ck_assert(!want_up(s, "web"));
    listed(s);
    ck_assert(want_up(s, "web"));
    ck_assert(!alive(s, "late", 1, 1, "executed"));
}
END_TEST

START_TEST(a_signal_is_not_delivered_again_by_the_next_agent)
{
    running("web", "web", 1);
    want_up(s, "web signal=SIGHUP signal_index=8"), expect(s, "signal web SIGHUP");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s), expect(s, "report web running");
    want_up(s, "web signal=SIGHUP signal_index=8"), expect_nothing(s);
    want_up(s, "web signal=SIGHUP signal_index=9"), expect(s, "signal web SIGHUP");
}
END_TEST

START_TEST(an_invalid_or_duplicate_record_is_rejected)
{
    Brood__AgentRecord record = BROOD__AGENT_RECORD__INIT;
    struct manager *manager = manager_new();
    ck_assert(!manager_recall(manager, &record, true));
    Brood__Assignment *assignment = assignment_of("web epoch=5", 1);
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    record.assignment = assignment;
    record.status = &status;
    status.name = (char *)(uintptr_t)"other";
    status.has_epoch = TRUE, status.epoch = 5;
    ck_assert(!manager_recall(manager, &record, true));
    status.name = (char *)(uintptr_t)"web";
    status.epoch = 4;
    ck_assert(!manager_recall(manager, &record, true));
    status.epoch = 5;
    ck_assert(manager_recall(manager, &record, true));
    ck_assert(!manager_recall(manager, &record, true)); /* twice */
    brood__assignment__free_unpacked(assignment, NULL);
    manager_free(manager);
}
END_TEST

Suite *suite_adoption(void)
{
    Suite *suite = suite_create("adoption");
    TCase *adoption = tcase_create("adoption");
    tcase_add_checked_fixture(adoption, set_up, tear_down);
    tcase_add_test(adoption, a_living_child_is_adopted_with_its_pid);
    tcase_add_test(adoption, an_adopted_child_continues_its_start);
    tcase_add_test(adoption, an_adopted_child_still_waits_to_become_stable);
    tcase_add_test(adoption, a_missed_exit_follows_the_restart_policy);
    tcase_add_loop_test(adoption, a_missing_child_is_stopping_until_it_is_cleaned_up, 0, 2);
    tcase_add_test(adoption, a_stop_is_reported_only_after_the_clean_up);
    tcase_add_test(adoption, a_new_epoch_waits_for_the_clean_up_of_a_fenced_one);
    tcase_add_test(adoption, the_death_of_a_warden_is_no_crash);
    tcase_add_loop_test(adoption, a_stop_by_the_warden_is_neither_a_crash_nor_a_completion, 0, 2);
    tcase_add_test(adoption, a_lost_record_adds_no_failures);
    tcase_add_test(adoption, a_missed_end_that_the_warden_remembers_is_the_real_one);
    tcase_add_test(adoption, an_exit_is_not_handled_twice_after_an_agent_restart);
    tcase_add_test(adoption, a_replayed_exit_does_not_reset_the_backoff);
    tcase_add_test(adoption, leftovers_of_an_unknown_process_are_killed_before_a_start);
    tcase_add_test(adoption, a_missed_exit_completes_a_pending_stop);
    tcase_add_test(adoption, a_pending_stop_is_resumed_after_an_agent_restart);
    tcase_add_test(adoption, a_backoff_survives_an_agent_restart_and_counts_once);
    tcase_add_test(adoption, a_back_off_that_has_passed_starts_at_once);
    tcase_add_test(adoption, without_a_lease_nothing_is_started_after_a_restart);
    tcase_add_test(adoption, a_start_refused_for_the_lease_does_not_count_as_an_exit);
    tcase_add_test(adoption, a_restart_of_the_machine_costs_no_budget);
    tcase_add_test(adoption, an_unknown_process_is_killed);
    tcase_add_test(adoption, a_process_without_a_record_is_replaced_within_its_epoch);
    tcase_add_test(adoption, no_fence_token_comes_twice_when_records_are_lost);
    tcase_add_test(adoption, a_process_of_another_epoch_is_killed_before_a_start);
    tcase_add_test(adoption, assignments_are_rejected_until_the_warden_has_listed_children);
    tcase_add_test(adoption, a_signal_is_not_delivered_again_by_the_next_agent);
    tcase_add_test(adoption, an_invalid_or_duplicate_record_is_rejected);
    suite_add_tcase(suite, adoption);
    return suite;
}
