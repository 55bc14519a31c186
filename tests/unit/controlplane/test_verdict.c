/* The outcome of requests, rollouts and drains; what a child waits for; a service's state. */
#include "controlplane/decide/verdict/verdict.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/views/application_views.h"
#include "tests/unit/raft_fsm/service_rig.h"
#include <stdlib.h>

static struct expectation expected;
static struct observation seen;
static Brood__Verdict *verdict;
static uint64_t now_ms;

/* Applies the command, and begins to wait for `name`, or with NULL for the rollout. */
static void await(Brood__Command *command, enum goal goal, const char *name)
{
    DO(command);
    expected = (struct expectation){.goal = goal,
                                    .name = name,
                                    .rollout = name == NULL ? current : 0,
                                    .since = state_index(state)};
    seen = (struct observation){0};
}

static Brood__Verdict__Outcome outcome_after(uint64_t elapsed_ms)
{
    now_ms += elapsed_ms;
    message_free(verdict);
    verdict = verdict_evaluate(state, &expected, &seen, now_ms, 0);
    return verdict->outcome;
}
#define AFTER(elapsed_ms, outcome) ck_assert_int_eq(outcome_after(elapsed_ms), OUTCOME(outcome))
#define WAITS_FOR(name, what)                                                                      \
    ck_assert_int_eq(child_waiting_for(state_child(state, name)), WAITING_FOR(what))

static void report_stop(const char *name, bool killed)
{
    Brood__Command *command = report(state, name, BROOD__CHILD_STATE__STOPPED, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->incarnation = state_child(state, name)->incarnation;
    status->last_exit = message_new(&brood__last_exit__descriptor);
    if (killed) status->stop_error = g_strdup("too slow");
    DO(command);
}

START_TEST(a_start_succeeds_once_one_process_has_been_stable)
{
    await(put_child("db", "1"), GOAL_RUNNING, "db");
    expected.stable_ms = 1000;
    WAITS_FOR("db", PLACEMENT);
    bring_up("db");
    WAITS_FOR("db", NOTHING);
    AFTER(0, PENDING);
    DO(report(state, "db", BROOD__CHILD_STATE__RUNNING, false)); /* its next process */
    AFTER(1000, PENDING);
    AFTER(999, PENDING);
    AFTER(1, SUCCEEDED);
    expected.same_spec = true;
    DO(put_child("db", "2"));
    AFTER(0, SUPERSEDED);
}
END_TEST

START_TEST(a_server_that_lacks_the_write_gives_no_verdict)
{
    await(put_child("db", "1"), GOAL_REMOVED, "other");
    expected.since += 1;
    AFTER(0, PENDING);
}
END_TEST

START_TEST(only_a_child_that_no_node_fits_is_unplaced)
{
    await(apply_manifest("{'application':'s','strategy':'rest_for_one','children':["
                         "{'name':'db','command':['1']},{'name':'app','command':['1']}]}"),
          GOAL_RUNNING, "app");
    WAITS_FOR("app", SIBLING);
    AFTER(0, PENDING);
    AFTER(OUTCOME_GRACE_MS, PENDING);
    bring_up("db");
    DO(assign(state, "app", NULL));
    WAITS_FOR("app", NODE);
    AFTER(0, PENDING);
    ck_assert_int_eq(verdict->on_timeout, OUTCOME(UNPLACED));
    AFTER(OUTCOME_GRACE_MS, UNPLACED);
}
END_TEST

START_TEST(a_kill_is_reported_by_a_stop_and_by_a_removal)
{
    bool kills = _i % 2;
    if (_i < 2) await(WEB("'stop'"), GOAL_STOPPED, "web");
    else await(WEB("'remove'"), GOAL_REMOVED, "web");
    report_stop("web-1", kills);
    AFTER(0, PENDING);
    ck_assert(verdict->bounded);
    report_stop("web-0", false), report_stop("web-2", false);
    ck_assert_int_eq(outcome_after(0), kills ? OUTCOME(KILLED) : OUTCOME(SUCCEEDED));
}
END_TEST

START_TEST(a_kill_is_reported_by_its_own_rollout_only)
{
    await(WEB("'restart'"), GOAL_DEPLOYED, NULL);
    report_stop("web-0", true);
    AFTER(0, PENDING);
    settle();
    AFTER(0, KILLED);
    await(WEB("'restart'"), GOAL_DEPLOYED, NULL);
    settle();
    AFTER(0, SUCCEEDED);
    await(WEB("'start'"), GOAL_RUNNING, "web");
    AFTER(0, SUCCEEDED);
}
END_TEST

START_TEST(a_release_of_a_stopped_service_is_not_tried_however_often_it_is_applied)
{
    DO(WEB("'stop'"));
    report_stop("web-0", false), report_stop("web-1", false), report_stop("web-2", false);
    await(release(1, ""), GOAL_DEPLOYED, NULL);
    AFTER(0, SUCCEEDED);
    for (int i = 0; i < 3; i++) {
        Brood__Command *command = release(2, "");
        if (i == 2) command->apply_manifest->release->message = g_strdup("another try");
        await(command, GOAL_DEPLOYED, NULL);
        AFTER(0, NOT_TRIED);
    }
}
END_TEST

START_TEST(new_metadata_needs_no_trial_and_does_not_replace_one)
{
    DO(WEB("'stop'"));
    report_stop("web-0", false), report_stop("web-1", false), report_stop("web-2", false);
    for (int i = 0; i < 4; i++) {
        Brood__Command *command = release(i < 2 ? 1 : 2, "");
        g_autofree char *text = g_strdup_printf("{'meta':{'round':'%d'}}", i);
        message_autofree Brood__ChildSpec *other = message_of(&brood__child_spec__descriptor, text);
        MESSAGE_APPEND(command->apply_manifest->children[0], meta,
                       message_copy(&other->meta[0]->base));
        await(command, GOAL_DEPLOYED, NULL);
        ck_assert_int_eq(outcome_after(0), i < 2 ? OUTCOME(SUCCEEDED) : OUTCOME(NOT_TRIED));
    }
}
END_TEST

START_TEST(a_rollback_is_a_success_only_for_whoever_requested_it)
{
    await(release(2, "'canary':1"), GOAL_DEPLOYED, NULL);
    settle();
    AFTER(0, AWAITS_PROMOTION);
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    AFTER(0, PENDING);
    settle();
    AFTER(0, ROLLED_BACK);
    expected.goal = GOAL_ROLLED_BACK;
    AFTER(0, SUCCEEDED);
}
END_TEST

START_TEST(a_pause_is_pending_and_an_abort_is_a_failure)
{
    await(release(2, ""), GOAL_DEPLOYED, NULL);
    DO(rollout_request(current, REQUEST(PAUSE)));
    AFTER(0, PENDING);
    ck_assert(!verdict->bounded);
    DO(_i ? release(3, "") : rollout_request(current, REQUEST(ABORT)));
    ck_assert_int_eq(outcome_after(0), _i ? OUTCOME(SUPERSEDED) : OUTCOME(ROLLOUT_FAILED));
}
END_TEST

START_TEST(a_blocked_drain_differs_from_one_that_has_emptied_its_node)
{
    DO(register_node("n2", "n2", "boot"));
    await(NODE("n1", DRAIN), GOAL_DRAINED, "n1");
    report_stop("web-0", false);
    DO(assign(state, "web-0", NULL));
    WAITS_FOR("web-1", BUDGET);
    AFTER(0, PENDING);
    AFTER(OUTCOME_GRACE_MS, BLOCKED);
    Brood__Command *force = NODE("n1", DRAIN);
    MESSAGE_SET(force->node_change, force, true);
    DO(force);
    report_stop("web-1", false), report_stop("web-2", false);
    DO(assign(state, "web-1", "n2"));
    DO(assign(state, "web-2", "n2"));
    AFTER(0, PENDING);
    AFTER(OUTCOME_GRACE_MS, UNPLACED);
    DO(assign(state, "web-0", "n2"));
    AFTER(0, SUCCEEDED);
    DO(NODE("n1", UNCORDON));
    AFTER(0, SUPERSEDED);
}
END_TEST

START_TEST(a_drain_reports_a_lost_state_after_the_child_has_left_its_next_node)
{
    DO(register_node("n2", "n2", "boot"));
    DO(put_channel_child("db"));
    DO(assign(state, "db", "n2"));
    await(NODE("n2", DRAIN), GOAL_DRAINED, "n2");
    report_stop("db", false);
    bring_up("db");
    AFTER(0, STATE_LOST);
    DO(CHILD("db", STOP));
    DO(report_handoff(state, "db", BROOD__HANDOFF_RESPONSE__KIND__RESUME, "0"));
    report_stop("db", false);
    AFTER(0, STATE_LOST);
}
END_TEST

START_TEST(a_stop_of_a_service_reports_the_lost_state_of_a_worker_that_now_sleeps)
{
    g_autofree char *name = key_name("room", "a");
    DO(apply_manifest("{'children':[{'name':'room','count':'on_demand','channel':true,'handoff_"
                      "timeout_ms':5000,'command':['1']}]}"));
    Brood__Command *wake = key_request("a", false);
    g_free(wake->key_request->service);
    wake->key_request->service = g_strdup("room");
    DO(wake);
    bring_up(name);
    await(service_request("{'name':'room','kind':'stop'}"), GOAL_STOPPED, "room");
    report_stop(name, false);
    AFTER(0, STATE_LOST);
}
END_TEST

/* The first is bound to its data, and the second has a constraint that only n2 meets. */
static const char *const ties[] = {"'files':'local'", "'placement':{'require':['node == n2']}"};

START_TEST(a_drain_fails_if_a_sleeping_key_cannot_wake_elsewhere)
{
    DO(register_node("n2", "n2", "boot"));
    g_autofree char *manifest = g_strdup_printf(
        "{'children':[{'name':'room','count':'on_demand','command':['1'],%s}]}", ties[_i]);
    DO(apply_manifest("%s", manifest));
    Brood__Command *wake = key_request("a", false);
    g_free(wake->key_request->service);
    wake->key_request->service = g_strdup("room");
    DO(wake);
    DO(assign(state, "room/a", "n2"));
    Brood__Command *started = report(state, "room/a", BROOD__CHILD_STATE__RUNNING, false);
    MESSAGE_SET(started->report->report->children[0], started_at, 1);
    DO(started);
    DO(service_request("{'name':'room','kind':'stop'}"));
    report_stop("room/a", false);
    ck_assert_ptr_nonnull(state_sleeper(state, "room/a"));

    await(NODE("n2", DRAIN), GOAL_DRAINED, "n2");
    AFTER(0, SUCCEEDED);
    DO(service_request("{'name':'room','kind':'start'}"));
    AFTER(0, PENDING);
    AFTER(OUTCOME_GRACE_MS, UNPLACED);
}
END_TEST

/* With _i == 1, the machine is being removed. */
START_TEST(a_drain_does_not_move_a_child_whose_final_save_fails_and_says_so)
{
    DO(register_node("n2", "n2", "boot"));
    DO(apply_manifest("{'children':[{'name':'db','files':'saved','command':['1']}]}"));
    DO(assign(state, "db", "n2"));
    DO(report(state, "db", BROOD__CHILD_STATE__RUNNING, false));
    if (_i == 0) await(NODE("n2", DRAIN), GOAL_DRAINED, "n2");
    else await(remove_machine("n2", 0, false), GOAL_MACHINE_REMOVED, "n2");
    Brood__Command *end = report(state, "db", BROOD__CHILD_STATE__STOPPED, true);
    end->report->report->children[0]->saves->complete = false;
    end->report->report->children[0]->saves->error = g_strdup("too large");
    DO(end);
    DO(assign(state, "db", "n1"));
    DO(assign(state, "db", NULL));
    AFTER(0, PENDING);
    ck_assert_int_eq(outcome_after(OUTCOME_GRACE_MS),
                     _i == 0 ? OUTCOME(UNPLACED) : OUTCOME(BLOCKED));
    g_autofree char *text = json_encode_text(&verdict->base, NULL);
    ck_assert_ptr_nonnull(strstr(text, _i == 0 ? "save has failed: too large" : "--abandon-data"));
    DO(commit_save(state, "db", 1));
    bring_up("db");
    if (_i == 1) DO(NODE("n2", LOST));
    AFTER(0, SUCCEEDED);
}
END_TEST

static Brood__Service__State state_of_web(void)
{
    message_autofree Brood__Service *web = workload_describe(state, state_service(state, "web"));
    return web->state;
}

START_TEST(a_service_without_a_ready_replica_is_down)
{
    ck_assert_int_eq(state_of_web(), BROOD__SERVICE__STATE__READY);
    crash("web-0"), crash("web-1");
    ck_assert_int_eq(state_of_web(), BROOD__SERVICE__STATE__DEGRADED);
    crash("web-2");
    ck_assert_int_eq(state_of_web(), BROOD__SERVICE__STATE__DOWN);
    DO(WEB("'stop'"));
    ck_assert_int_eq(state_of_web(), BROOD__SERVICE__STATE__STOPPED);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("verdict");
    TCase *tests = tcase_create("all");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_start_succeeds_once_one_process_has_been_stable);
    tcase_add_test(tests, a_server_that_lacks_the_write_gives_no_verdict);
    tcase_add_test(tests, only_a_child_that_no_node_fits_is_unplaced);
    tcase_add_loop_test(tests, a_kill_is_reported_by_a_stop_and_by_a_removal, 0, 4);
    tcase_add_test(tests, a_kill_is_reported_by_its_own_rollout_only);
    tcase_add_test(tests, a_release_of_a_stopped_service_is_not_tried_however_often_it_is_applied);
    tcase_add_test(tests, new_metadata_needs_no_trial_and_does_not_replace_one);
    tcase_add_test(tests, a_rollback_is_a_success_only_for_whoever_requested_it);
    tcase_add_loop_test(tests, a_pause_is_pending_and_an_abort_is_a_failure, 0, 2);
    tcase_add_test(tests, a_blocked_drain_differs_from_one_that_has_emptied_its_node);
    tcase_add_test(tests, a_drain_reports_a_lost_state_after_the_child_has_left_its_next_node);
    tcase_add_test(tests, a_stop_of_a_service_reports_the_lost_state_of_a_worker_that_now_sleeps);
    tcase_add_loop_test(tests, a_drain_fails_if_a_sleeping_key_cannot_wake_elsewhere, 0,
                        G_N_ELEMENTS(ties));
    tcase_add_loop_test(tests, a_drain_does_not_move_a_child_whose_final_save_fails_and_says_so, 0,
                        2);
    tcase_add_test(tests, a_service_without_a_ready_replica_is_down);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
