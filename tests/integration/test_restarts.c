/* What docs/reference/restarts.md says, with the state machine, the reconciler and the agents'
 * supervisors.
 */
#include "lib/base/message.h"
#include "tests/integration/cores_rig.h"
#include "tests/integration/test_supervision.h"
#include <signal.h>
#include <stdlib.h>
#include <string.h>

static struct rig *rig;

static void set_up(void)
{
    rig = rig_new(2);
    rig_supervisor(rig, "{}");
}

static void tear_down(void)
{
    rig_free(rig);
}

#define KIND(name) BROOD__CHILD_REQUEST__KIND__##name

static void put(const char *name, const char *json)
{
    ck_assert_int_eq(rig_do(rig, rig_child(name, json)), FAULT_NONE);
}

static void ask(const char *name, Brood__ChildRequest__Kind kind)
{
    ck_assert_int_eq(rig_do(rig, child_request(name, kind, NULL)), FAULT_NONE);
}

/* ------------------------------------------------------------ the truth table */

enum end {
    END_EXIT_0,
    END_LISTED_CODE,
    END_OTHER_CODE,
    END_SIGNAL,
    END_STOP,
    END_FAILED_START,
    END_IMPOSSIBLE_START, /* of what has run by this spec */
    END_NODE_LOST,
    END_DRAIN,
    ENDS
};

static void bring_about(enum end end)
{
    g_autofree char *node = NULL;
    rig->fails = end == END_FAILED_START || end == END_IMPOSSIBLE_START ? "x" : NULL;
    rig->fails_permanently = end == END_IMPOSSIBLE_START;
    if (rig->fails != NULL) { /* of its next start */
        ask("x", KIND(RESTART));
        rig->fails = NULL;
        return;
    }
    node = g_strdup(rig_get(rig, "x")->node);
    switch (end) {
    case END_EXIT_0: rig_end(rig, "x", 0, 0); break;
    case END_LISTED_CODE: rig_end(rig, "x", 7, 0); break;
    case END_OTHER_CODE: rig_end(rig, "x", 1, 0); break;
    case END_SIGNAL: rig_end(rig, "x", -1, SIGTERM); break;
    case END_STOP: ask("x", KIND(STOP)); break;
    case END_NODE_LOST: rig_lose(rig, node); break;
    case END_DRAIN: {
        Brood__Command *drain = node_change(node, BROOD__NODE_CHANGE__KIND__DRAIN);
        MESSAGE_SET(drain->node_change, force, true); /* otherwise a job is left to finish */
        ck_assert_int_eq(rig_do(rig, drain), FAULT_NONE);
        break;
    }
    default: ck_abort();
    }
}

/* What becomes of it, and does its end restart its siblings under one_for_all? */
static const struct {
    const char *policy;
    const char *becomes[ENDS];
    bool triggers[ENDS];
} truths[] = {
    /* exit 0, listed code, other code, signal, stop, failed start, impossible start, lost, drain */
    {"permanent",
     {"running", "running", "running", "running", "stopped", "running", "running", "running",
      "running"},
     {true, true, true, true, false, true, true, true, false}},
    {"transient",
     {"completed", "completed", "running", "running", "stopped", "running", "running", "running",
      "running"},
     {false, false, true, true, false, true, true, true, false}},
    {"temporary",
     {"completed", "completed", "failed", "failed", "stopped", "failed", "failed", "failed",
      "failed"},
     {false, false, false, false, false, false, false, false, false}},
};

static void try_truth(size_t row, enum end end, bool ordered)
{
    g_autofree char *spec =
        g_strdup_printf("{'restart':'%s','success_exit_codes':[7]}", truths[row].policy);
    set_up();
    if (ordered) rig_supervisor(rig, "{'strategy':'one_for_all'}");
    put("sibling", "{'placement':{'apart_from':['x']}}");
    put("x", spec);
    ck_assert_str_eq(rig_state(rig, "x"), "running");
    uint64_t fence = child_fencing_token(rig_get(rig, "sibling")),
             own = child_fencing_token(rig_get(rig, "x"));
    g_string_truncate(rig->log, 0);
    bring_about(end);
    rig_wait(rig, 5000);
    const struct child_record *x = rig_get(rig, "x");
    ck_assert_msg(strcmp(rig_state(rig, "x"), truths[row].becomes[end]) == 0,
                  "%s, end %d, %s: '%s' instead of '%s' (%s)", truths[row].policy, (int)end,
                  ordered ? "one_for_all" : "one_for_one", rig_state(rig, "x"),
                  truths[row].becomes[end], x->reason);
    if (x->state == BROOD__CHILD_STATE__RUNNING) ck_assert_uint_gt(child_fencing_token(x), own);
    if (x->state == BROOD__CHILD_STATE__FAILED) ck_assert_str_ne(x->reason, "");
    bool restarted = child_fencing_token(rig_get(rig, "sibling")) != fence;
    ck_assert_msg(restarted == (ordered && truths[row].triggers[end]),
                  "%s, end %d, %s: its sibling %s", truths[row].policy, (int)end,
                  ordered ? "one_for_all" : "one_for_one",
                  restarted ? "was restarted" : "was left alone");
    ck_assert_str_eq(rig_state(rig, "sibling"), "running");
    tear_down();
}

START_TEST(each_restart_policy_handles_each_kind_of_exit)
{
    tear_down(); /* each case has a rig of its own */
    for (size_t row = 0; row < G_N_ELEMENTS(truths); row++) {
        for (int end = 0; end < ENDS; end++) {
            try_truth(row, (enum end)end, false);
            try_truth(row, (enum end)end, true);
        }
    }
    set_up();
}
END_TEST

/* ------------------------------------------------------------------ back-off */

#define SLOW "{'backoff':{'initial_ms':1000,'jitter':0},'restart_limit':{'max':100}}"

/* Crashes until it waits; the last wait is 1000 ms. */
static void into_back_off(const char *name)
{
    put(name, SLOW);
    rig_end(rig, name, 1, 0);
    rig_end(rig, name, 1, 0);
    ck_assert_str_eq(rig_state(rig, name), "backoff");
    g_string_truncate(rig->log, 0);
}

START_TEST(start_in_back_off_starts_at_once_and_forgets_the_crashes)
{
    into_back_off("x");
    ask("x", KIND(START));
    rig_expect(rig, "+x");
    rig_end(rig, "x", 1, 0);
    rig_expect(rig, "+x"); /* the first one again */
}
END_TEST

START_TEST(stop_update_and_delete_in_back_off_take_effect_at_once)
{
    into_back_off("x");
    ask("x", KIND(STOP));
    ck_assert_str_eq(rig_state(rig, "x"), "stopped");
    rig_wait(rig, 60000);
    rig_expect(rig, "");
    into_back_off("y");
    put("y", "{'env':{'A':'b'}}");
    rig_expect(rig, "+y");
    into_back_off("z");
    ask("z", KIND(REMOVE));
    ck_assert_ptr_null(state_child(rig->state, "z"));
    rig_wait(rig, 60000);
    rig_expect(rig, "");
}
END_TEST

START_TEST(retries_are_counted_across_nodes_and_a_restart_renews_them)
{
    put("x", "{'restart':'transient','retries':3,'restart_limit':{'max':1}}");
    for (int round = 0; round < 2; round++) {
        for (int start = 0; start < 4; start++) {
            ck_assert_str_eq(rig_state(rig, "x"), "running");
            rig_end(rig, "x", 1, 0);
            rig_wait(rig, 5000);
        }
        ck_assert_str_eq(rig_state(rig, "x"), "failed");
        ck_assert_ptr_nonnull(strstr(rig_get(rig, "x")->reason, "no retries are left (3 allowed)"));
        ask("x", KIND(RESTART));
    }
}
END_TEST

START_TEST(a_clean_exit_is_followed_by_the_minimum_delay)
{
    put("x", "{'retries':1,'backoff':{'min_ms':600000}}");
    for (int run = 0; run < 3; run++) {
        rig_expect(rig, "+x");
        rig_wait(rig, run == 0 ? 20000 : 200);
        rig_end(rig, "x", 0, 0);
        ck_assert_int_eq(rig_get(rig, "x")->failure, BROOD__CHILD_STATUS__FAILURE__NONE);
        rig_wait(rig, 599999);
        rig_expect(rig, "");
        rig_wait(rig, 1);
    }
}
END_TEST

START_TEST(a_move_preserves_the_backoff_and_the_failure_count)
{
    into_back_off("x");
    rig_wait(rig, 400);
    g_autofree char *node = g_strdup(rig_get(rig, "x")->node);
    ask("x", KIND(MOVE));
    ck_assert_str_eq(rig_state(rig, "x"), "backoff");
    rig_change_leader(rig, true);
    rig_wait(rig, 599);
    rig_expect(rig, "");
    rig_wait(rig, 1);
    rig_expect(rig, "+x");
    ck_assert_str_ne(rig_get(rig, "x")->node, node);
    ck_assert_uint_eq(child_restarts(rig_get(rig, "x")), 2);
    rig_end(rig, "x", 1, 0); /* the third in a row, on another node */
    ck_assert_uint_eq(rig_get(rig, "x")->rare->restart_at_ms, rig->now_ms + 2000);
}
END_TEST

START_TEST(a_new_spec_does_not_inherit_the_count_of_restarts)
{
    into_back_off("x");
    rig_wait(rig, 1000);
    ck_assert_uint_eq(child_restarts(rig_get(rig, "x")), 2);
    put("x", "{'env':{'VERSION':'2'}}");
    ck_assert_str_eq(rig_state(rig, "x"), "running");
    ck_assert_uint_eq(child_restarts(rig_get(rig, "x")), 0);
}
END_TEST

START_TEST(a_long_run_resets_the_failure_count_across_a_move)
{
    into_back_off("x");
    rig_wait(rig, 1000 + 10000);
    ask("x", KIND(MOVE));
    g_string_truncate(rig->log, 0);
    rig_end(rig, "x", 1, 0);
    rig_expect(rig, "+x");
}
END_TEST

START_TEST(a_failed_restart_is_tried_again_and_counted)
{
    put("x", "{'backoff':{'initial_ms':1000,'jitter':0},'restart_limit':{'max':2}}");
    rig->fails = "x";
    rig_end(rig, "x", 1, 0);
    rig_wait(rig, 600000);
    ck_assert_uint_gt(child_restarts(rig_get(rig, "x")), 5);
    rig->fails = NULL;
    rig_wait(rig, 600000);
    ck_assert_str_eq(rig_state(rig, "x"), "running");
}
END_TEST

/* -------------------------------------------------------------------- windows */

START_TEST(a_child_over_the_restart_limit_fails_without_its_siblings)
{
    rig_supervisor(rig, "{'max_restarts':3,'max_seconds':10}");
    put("x", "{}"), put("y", "{}");
    uint64_t fence = child_fencing_token(rig_get(rig, "y"));
    for (int i = 0; i < 3; i++) {
        rig_end(rig, "x", 2, 0);
        rig_end(rig, "y", 2, 0); /* counted for each by itself */
        rig_wait(rig, 1000);
        ck_assert_str_eq(rig_state(rig, "x"), "running");
    }
    rig_end(rig, "x", 2, 0);
    ck_assert_str_eq(rig_state(rig, "x"), "failed");
    ck_assert_str_eq(
        rig_get(rig, "x")->reason,
        "exited more often than its application's max_restarts allows (3 within 10 s); "
        "last exit: exited with code 2; run 'brood restart x' to try again");
    ck_assert_str_eq(rig_state(rig, "y"), "running");
    ck_assert_uint_gt(child_fencing_token(rig_get(rig, "y")), fence);
    rig_wait(rig, 600000);
    ck_assert_str_eq(rig_state(rig, "x"), "failed");
    ask("x", KIND(START)); /* and the count begins anew */
    for (int i = 0; i < 3; i++) {
        rig_end(rig, "x", 2, 0);
        rig_wait(rig, 1000);
        ck_assert_str_eq(rig_state(rig, "x"), "running");
    }
}
END_TEST

START_TEST(the_restart_window_slides_and_is_replicated)
{
    rig_supervisor(rig, "{'max_restarts':2,'max_seconds':60}");
    put("x", "{'backoff':{'initial_ms':0}}");
    for (int i = 0; i < 20; i++) { /* never three of them within a minute */
        rig_end(rig, "x", 1, 0);
        rig_wait(rig, 30000);
        ck_assert_str_eq(rig_state(rig, "x"), "running");
        ck_assert_uint_le(rig_get(rig, "x")->rare->window->n_at_ms, 3);
        rig_change_leader(rig, true);
    }
    ask("x", KIND(MOVE));
    rig_end(rig, "x", 1, 0);
    rig_change_leader(rig, true);
    rig_end(rig, "x", 1, 0); /* with the one of 30 s ago: on whichever node, whoever leads */
    ck_assert_str_eq(rig_state(rig, "x"), "failed");
}
END_TEST

START_TEST(a_max_restarts_of_0_allows_none)
{
    rig_supervisor(rig, "{'max_restarts':0}");
    put("x", "{}");
    rig_end(rig, "x", -1, SIGSEGV);
    ck_assert_str_eq(rig_state(rig, "x"), "failed");
    ck_assert_ptr_nonnull(strstr(rig_get(rig, "x")->reason, "killed by signal SIGSEGV"));
}
END_TEST

static void try_stop_all(const char *strategy, const char *stops)
{
    g_autofree char *json = g_strdup_printf(
        "{'strategy':'%s','max_restarts':2,'max_seconds':60,'on_limit':'stop_all'}", strategy);
    rig_supervisor(rig, json);
    put("a", "{}"), put("b", "{}"), put("c", "{}"), put("off", "{}");
    ask("off", KIND(STOP));
    rig_end(rig, "a", 1, 0); /* one of each: they are counted together */
    rig_wait(rig, 1000);
    rig_end(rig, "b", 1, 0);
    rig_wait(rig, 1000);
    ck_assert_str_eq(rig_state(rig, "c"), "running");
    g_string_truncate(rig->log, 0);
    rig_end(rig, "c", 1, 0);
    static const char why[] =
        "the children of application 'shop' exited more often than max_restarts allows (2 "
        "within 60 s); the last was 'c': exited with code 1";
    if (stops != NULL) rig_expect(rig, stops);
    for (const char *const *name = (const char *const[]){"a", "b", "c", NULL}; *name != NULL;
         name++) {
        ck_assert_str_eq(rig_state(rig, *name), "failed");
        ck_assert(g_str_has_prefix(rig_get(rig, *name)->reason, why));
        ck_assert(g_str_has_suffix(rig_get(rig, *name)->reason, " to try again"));
    }
    ck_assert_str_eq(rig_state(rig, "off"), "stopped");
    ck_assert_str_eq(state_supervisor(rig->state, "shop")->reason, why);
    rig_wait(rig, 600000);
    ck_assert_str_eq(rig_state(rig, "a"), "failed");
    ask("a", KIND(START));
    ck_assert_str_eq(rig_state(rig, "a"), "running");
    ck_assert_str_eq(state_supervisor(rig->state, "shop")->reason, "");
    ck_assert_str_eq(rig_state(rig, "b"), "failed");
}

START_TEST(stop_all_counts_over_all_children_and_stops_them)
{
    try_stop_all("one_for_one", NULL);
}
END_TEST

START_TEST(stop_all_of_an_ordered_supervisor_stops_in_reverse_order)
{
    try_stop_all("one_for_all", "-b -a");
}
END_TEST

START_TEST(a_start_while_a_child_that_was_given_up_stops_is_not_lost)
{
    rig_supervisor(rig, "{'max_restarts':0,'on_limit':'stop_all'}");
    put("x", "{}"), put("y", "{}");
    rig->stubborn = true;
    rig_end(rig, "x", 1, 0);
    ck_assert_str_eq(rig_state(rig, "y"), "stopping");
    ask("y", KIND(START));
    rig_end(rig, "y", 0, 0);
    ck_assert_str_eq(rig_state(rig, "y"), "running");
}
END_TEST

TCase *restart_tests(void)
{
    TCase *tests = tcase_create("restarts");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, each_restart_policy_handles_each_kind_of_exit);
    tcase_add_test(tests, start_in_back_off_starts_at_once_and_forgets_the_crashes);
    tcase_add_test(tests, stop_update_and_delete_in_back_off_take_effect_at_once);
    tcase_add_test(tests, retries_are_counted_across_nodes_and_a_restart_renews_them);
    tcase_add_test(tests, a_clean_exit_is_followed_by_the_minimum_delay);
    tcase_add_test(tests, a_move_preserves_the_backoff_and_the_failure_count);
    tcase_add_test(tests, a_new_spec_does_not_inherit_the_count_of_restarts);
    tcase_add_test(tests, a_long_run_resets_the_failure_count_across_a_move);
    tcase_add_test(tests, a_failed_restart_is_tried_again_and_counted);
    tcase_add_test(tests, a_child_over_the_restart_limit_fails_without_its_siblings);
    tcase_add_test(tests, the_restart_window_slides_and_is_replicated);
    tcase_add_test(tests, a_max_restarts_of_0_allows_none);
    tcase_add_test(tests, stop_all_counts_over_all_children_and_stops_them);
    tcase_add_test(tests, stop_all_of_an_ordered_supervisor_stops_in_reverse_order);
    tcase_add_test(tests, a_start_while_a_child_that_was_given_up_stops_is_not_lost);
    return tests;
}

int main(void)
{
    Suite *suite = suite_create("supervision");
    suite_add_tcase(suite, restart_tests());
    suite_add_tcase(suite, strategy_tests());
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
