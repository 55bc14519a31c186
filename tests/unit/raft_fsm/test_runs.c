/* The runs of a job, and what has to wait for them. */
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/events.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/runs.h"
#include "tests/unit/raft_fsm/rollout_rig.h"

#define ASK(kind) DO(child_request("job", BROOD__CHILD_REQUEST__KIND__##kind, NULL))
#define END(how) end_attempt(BROOD__CHILD_STATE__##how)
#define EXPECT_RUNS(text) ck_assert_str_eq(runs(), text)

static const struct child_record *job(void)
{
    return state_child(state, "job");
}

/* "1/failed 2/running". Static. */
static const char *runs(void)
{
    static char text[256];
    g_autoptr(GString) all = g_string_new(NULL);
    for (size_t i = 0; i < job()->rare->n_runs; i++) {
        const Brood__Run *run = job()->rare->runs[i];
        g_string_append_printf(all, "%s%u/%s", i > 0 ? " " : "", (unsigned)run->number,
                               json_enum_name(&brood__run__state__descriptor, (int)run->state));
    }
    g_strlcpy(text, all->str, sizeof text);
    return text;
}

static Brood__Command *run_job(const char *program, uint32_t retries)
{
    Brood__Command *command = put_child("job", program);
    Brood__ChildSpec *spec = command->put_child->spec;
    MESSAGE_SET(command->put_child, begins_run, true);
    MESSAGE_SET(spec, restart, BROOD__RESTART_POLICY__TEMPORARY);
    MESSAGE_SET(spec, retries, retries);
    MESSAGE_SET(spec, keep_runs, 2);
    return command;
}

static void begin_attempt(void)
{
    DO(assign(state, "job", "n1"));
    DO(report(state, "job", BROOD__CHILD_STATE__RUNNING, false));
}

static void end_attempt(Brood__ChildState how)
{
    Brood__Command *command = report(state, "job", how, true);
    command->report->report->children[0]->incarnation = 1;
    DO(command);
}

/* Without a rollout, and without a request for a run. */
static Brood__Command *put_job(const char *program)
{
    Brood__Command *command = run_job(program, 0);
    command->put_child->begins_run = false;
    return command;
}

static Brood__Command *migration(int number)
{
    return apply_manifest("{'application':'db','update':{},'children':["
                          "{'name':'job','restart':'temporary','command':['%d']}]}",
                          number);
}

static Brood__Command *drain(bool force)
{
    Brood__Command *command = node_change("n1", BROOD__NODE_CHANGE__KIND__DRAIN);
    MESSAGE_SET(command->node_change, force, force);
    return command;
}

START_TEST(a_second_run_is_refused_and_changes_nothing)
{
    DO(run_job("a", 0));
    ck_assert_int_eq(ask(run_job("a", 0)), FAULT_CONFLICT);
    DO(run_job("b", 0));
    EXPECT_RUNS("1/stopped 2/pending");
    begin_attempt();
    ck_assert_int_eq(ask(run_job("c", 0)), FAULT_CONFLICT);
    ck_assert_uint_eq(job()->generation, 2);
    END(COMPLETED);
    ck_assert_str_eq(child_run(job(), 2)->node, "n1");
    DO(run_job("b", 0));
    EXPECT_RUNS("1/stopped 2/succeeded 3/pending");
}
END_TEST

static void fail_to_start(const char *node, bool was_executed)
{
    DO(assign(state, "job", node));
    Brood__Command *command = report(state, "job", BROOD__CHILD_STATE__FAILED, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    MESSAGE_SET(status, failure, BROOD__CHILD_STATUS__FAILURE__START_FAILED);
    status->has_started_at = was_executed;
    DO(command);
}

START_TEST(a_job_that_was_never_executed_is_placed_again_without_using_a_retry)
{
    DO(register_node("n2", "n2", "boot"));
    DO(run_job("a", 1));
    fail_to_start("n1", false);
    ck_assert_int_eq(job()->state, BROOD__CHILD_STATE__PENDING);
    ck_assert(child_has_tried(job(), "n1"));
    fail_to_start("n2", false);
    ck_assert_int_eq(job()->state, BROOD__CHILD_STATE__BACKOFF);
    ck_assert(!child_has_tried(job(), "n1"));
    fail_to_start("n1", true);
    EXPECT_RUNS("1/failed");
    ck_assert_uint_eq(child_run(job(), 1)->attempts, 2);
}
END_TEST

START_TEST(a_failure_is_kept_until_a_success_or_a_dismissal)
{
    DO(run_job("a", 0));
    begin_attempt();
    END(FAILED);
    for (int i = 0; i < 3; i++) {
        ASK(START);
        ASK(STOP);
    }
    EXPECT_RUNS("1/failed 3/stopped 4/stopped");
    ck_assert_uint_eq(job()->rare->failed_run, 1);
    ASK(DISMISS);
    EXPECT_RUNS("3/stopped 4/stopped");
    DO(run_job("a", 0));
    begin_attempt();
    END(FAILED);
    ck_assert_uint_eq(job()->rare->failed_run, 5);
    ASK(START);
    begin_attempt();
    END(COMPLETED);
    ck_assert_uint_eq(job()->rare->failed_run, 0);
}
END_TEST

START_TEST(retries_are_bounded_and_belong_to_one_run)
{
    DO(run_job("a", 2));
    for (int i = 0; i < 2; i++) {
        begin_attempt();
        END(FAILED);
        EXPECT_RUNS("1/pending");
        ck_assert(job()->state == BROOD__CHILD_STATE__BACKOFF && job()->rare->failed_run == 0);
    }
    begin_attempt();
    END(FAILED);
    EXPECT_RUNS("1/failed");
    ck_assert_uint_eq(child_run(job(), 1)->attempts, 3);
}
END_TEST

START_TEST(a_retry_waits_for_the_minimum_delay)
{
    Brood__Command *command = run_job("a", 1);
    Brood__Backoff *backoff = command->put_child->spec->backoff = g_new(Brood__Backoff, 1);
    brood__backoff__init(backoff);
    MESSAGE_SET(backoff, min_ms, 120000);
    DO(command);
    begin_attempt();
    END(FAILED);
    ck_assert_uint_eq(job()->rare->not_before_ms - state_steady_ms(state), 120000);
}
END_TEST

START_TEST(a_lost_attempt_is_retried_but_a_stopped_one_is_not)
{
    DO(run_job("a", 5));
    begin_attempt();
    DO(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    EXPECT_RUNS("1/pending");
    DO(register_node("n1", "n1", "boot"));
    begin_attempt();
    ASK(STOP);
    END(STOPPED);
    EXPECT_RUNS("1/stopped");
}
END_TEST

START_TEST(a_restart_is_another_run)
{
    DO(run_job("a", 0));
    begin_attempt();
    ASK(RESTART);
    ASK(RESTART);
    EXPECT_RUNS("1/running 2/pending");
    END(STOPPED);
    begin_attempt();
    EXPECT_RUNS("1/stopped 2/running");
}
END_TEST

START_TEST(a_newer_migration_waits_and_an_unchanged_one_is_not_repeated)
{
    DO(migration(1));
    begin_attempt();
    DO(migration(2));
    DO(migration(3));
    ck_assert(!job()->want_down && job()->assigned_generation == 1);
    if (_i == 0) END(COMPLETED);
    else END(FAILED);
    EXPECT("running: 3/starting");
    begin_attempt();
    END(COMPLETED);
    EXPECT("succeeded: 3/done");
    DO(migration(3));
    EXPECT_RUNS(_i == 0 ? "1/succeeded 2/succeeded" : "1/failed 2/succeeded");
    ck_assert_uint_eq(child_run(job(), 2)->release, job()->release);
}
END_TEST

START_TEST(a_waiting_migration_does_not_run_after_its_rollout_has_ended)
{
    DO(migration(1));
    begin_attempt();
    DO(migration(2));
    DO(rollout_request(current, _i == 0 ? REQUEST(ABORT) : REQUEST(ROLLBACK)));
    END(COMPLETED);
    EXPECT_RUNS("1/succeeded");
    DO(migration(2));
    EXPECT_RUNS("1/succeeded 2/pending");
}
END_TEST

START_TEST(a_new_spec_waits_and_gets_a_run_of_its_own)
{
    DO(run_job("a", 0));
    DO(assign(state, "job", "n1"));
    DO(put_job("b"));
    ck_assert(!job()->want_down);
    Brood__Command *end = report(
        state, "job", _i == 0 ? BROOD__CHILD_STATE__COMPLETED : BROOD__CHILD_STATE__STOPPED, true);
    end->report->report->children[0]->incarnation = _i == 0; /* 0: it has never started */
    DO(end);
    EXPECT_RUNS(_i == 0 ? "1/succeeded 2/pending" : "1/stopped 2/pending");
}
END_TEST

START_TEST(a_return_to_the_running_spec_adds_no_run)
{
    DO(migration(1));
    begin_attempt();
    DO(migration(2));
    DO(migration(1));
    END(COMPLETED);
    EXPECT("succeeded: 1/done");
    EXPECT_RUNS("1/succeeded");
}
END_TEST

START_TEST(a_rollback_restores_a_schedule)
{
    DO(apply_manifest("{'application':'db','children':["
                      "{'name':'job','command':['1'],'schedule':{'cron':'@yearly'}}]}"));
    DO(apply_manifest("{'application':'db','update':{'on_failure':'rollback'},'children':["
                      "{'name':'job','restart':'temporary','command':['1']},"
                      "{'name':'daemon','command':['2']}]}"));
    if (_i > 0) begin_attempt();
    if (_i > 1) END(COMPLETED);
    bring_up("daemon");
    crash("daemon");
    ck_assert(job()->spec->scheduled);
    EXPECT_RUNS(_i == 0 ? "1/stopped" : _i == 1 ? "1/running" : "1/succeeded");
}
END_TEST

START_TEST(a_stopped_job_never_counts_as_done)
{
    DO(migration(1));
    begin_attempt();
    if (_i == 0) END(COMPLETED);
    ASK(STOP);
    if (_i == 1) END(STOPPED);
    for (int again = 0; again < 2; again++) {
        DO(migration(2));
        ck_assert(state_rollout(state, current)->head->state != ROLLOUT(SUCCEEDED));
        ck_assert_uint_eq(state_rollout(state, current)->head->n_failing, 1);
    }
}
END_TEST

START_TEST(a_drain_waits_for_a_job)
{
    DO(run_job("a", 0));
    begin_attempt();
    DO(drain(false));
    ck_assert(!job()->want_down && child_move_waits(job()));
    END(COMPLETED);
    EXPECT_RUNS("1/succeeded");
}
END_TEST

START_TEST(a_job_that_a_drain_has_stopped_has_failed_even_after_an_uncordon)
{
    DO(run_job("a", 0));
    begin_attempt();
    DO(drain(true));
    ck_assert(job()->want_down);
    DO(node_change("n1", BROOD__NODE_CHANGE__KIND__UNCORDON));
    END(STOPPED);
    EXPECT_RUNS("1/failed");
    ck_assert(child_run(job(), 1)->failure == BROOD__CHILD_STATUS__FAILURE__INTERRUPTED);
}
END_TEST

START_TEST(a_job_that_completes_as_a_drain_stops_it_has_not_failed)
{
    DO(run_job("a", 0));
    begin_attempt();
    if (_i == 1) DO(put_job("b"));
    DO(drain(true));
    END(COMPLETED);
    EXPECT_RUNS(_i == 0 ? "1/succeeded" : "1/succeeded 2/pending");
}
END_TEST

START_TEST(a_drain_stops_waiting_for_a_child_that_is_no_longer_a_job)
{
    DO(register_node("spare", "spare", "boot"));
    DO(run_job("a", 0));
    begin_attempt();
    DO(drain(false));
    Brood__Command *command = put_job("a");
    command->put_child->spec->restart = BROOD__RESTART_POLICY__TRANSIENT;
    DO(command);
    ck_assert(job()->want_down);
}
END_TEST

START_TEST(a_drain_waits_for_a_job_whose_target_has_left)
{
    DO(apply_manifest("{'children':[{'name':'db','command':['1']},{'name':'job','command':['1'],"
                      "'restart':'temporary','placement':{'same_node_as':'db'}}]}"));
    bring_up("db");
    begin_attempt();
    DO(drain(false));
    DO(report(state, "db", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert(!job()->want_down && child_move_waits(job()));
    if (_i == 1) DO(drain(true));
    if (_i == 0) END(COMPLETED);
    else END(STOPPED);
    EXPECT_RUNS(_i == 0 ? "1/succeeded" : "1/failed");
}
END_TEST

START_TEST(a_drain_waits_for_each_replica_of_a_service_of_jobs)
{
    DO(apply_manifest(
        "{'children':[{'name':'batch','command':['1'],'restart':'temporary','count':2}]}"));
    bring_up("batch-0");
    bring_up("batch-1");
    DO(drain(false));
    complete("batch-0");
    ck_assert(state_child(state, "batch-0")->state == BROOD__CHILD_STATE__COMPLETED);
    ck_assert(!state_child(state, "batch-1")->want_down);
}
END_TEST

START_TEST(an_open_run_does_not_count_against_keep_runs)
{
    for (int i = 0; i < 2; i++) {
        DO(run_job("1", 0));
        begin_attempt();
        end_attempt(BROOD__CHILD_STATE__COMPLETED);
    }
    DO(run_job("1", 0));
    begin_attempt();
    ck_assert_uint_eq(state_child(state, "job")->rare->n_runs, 3);
    end_attempt(BROOD__CHILD_STATE__COMPLETED);
    ck_assert_uint_eq(state_child(state, "job")->rare->n_runs, 2);
}
END_TEST

START_TEST(the_first_run_of_a_job_is_not_started_a_second_time)
{
    DO(run_job("1", 0));
    g_autoptr(GPtrArray) events = state_child_events(state, "job");
    ck_assert_uint_gt(events->len, 0);
    EACH_POINTER (const struct event, event, events)
        ck_assert_str_ne(event->type, "start");
}
END_TEST

Suite *suite_runs(void)
{
    Suite *suite = suite_create("runs");
    TCase *tests = tcase_create("runs");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_second_run_is_refused_and_changes_nothing);
    tcase_add_test(tests, a_job_that_was_never_executed_is_placed_again_without_using_a_retry);
    tcase_add_test(tests, a_failure_is_kept_until_a_success_or_a_dismissal);
    tcase_add_test(tests, retries_are_bounded_and_belong_to_one_run);
    tcase_add_test(tests, a_retry_waits_for_the_minimum_delay);
    tcase_add_test(tests, a_lost_attempt_is_retried_but_a_stopped_one_is_not);
    tcase_add_test(tests, a_restart_is_another_run);
    tcase_add_loop_test(tests, a_newer_migration_waits_and_an_unchanged_one_is_not_repeated, 0, 2);
    tcase_add_test(tests, a_return_to_the_running_spec_adds_no_run);
    tcase_add_loop_test(tests, a_rollback_restores_a_schedule, 0, 3);
    tcase_add_loop_test(tests, a_stopped_job_never_counts_as_done, 0, 2);
    tcase_add_test(tests, a_drain_waits_for_a_job);
    tcase_add_test(tests, a_job_that_a_drain_has_stopped_has_failed_even_after_an_uncordon);
    tcase_add_loop_test(tests, a_waiting_migration_does_not_run_after_its_rollout_has_ended, 0, 2);
    tcase_add_loop_test(tests, a_new_spec_waits_and_gets_a_run_of_its_own, 0, 2);
    tcase_add_loop_test(tests, a_job_that_completes_as_a_drain_stops_it_has_not_failed, 0, 2);
    tcase_add_test(tests, a_drain_stops_waiting_for_a_child_that_is_no_longer_a_job);
    tcase_add_loop_test(tests, a_drain_waits_for_a_job_whose_target_has_left, 0, 2);
    tcase_add_test(tests, a_drain_waits_for_each_replica_of_a_service_of_jobs);
    tcase_add_test(tests, an_open_run_does_not_count_against_keep_runs);
    tcase_add_test(tests, the_first_run_of_a_job_is_not_started_a_second_time);
    suite_add_tcase(suite, tests);
    return suite;
}
