/* The work list, waits and lost nodes. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

START_TEST(a_new_child_is_placed_once)
{
    add_node("n1", "a");
    add_child("web", NULL, NULL);
    ck_assert_uint_eq(round_at(1000), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
    ck_assert_uint_eq(round_at(1100), 0);
    ck_assert(!reconciler_has_work(reconciler));
    /* A status of a running child is nobody's work. */
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
    observe();
    ck_assert(!reconciler_has_work(reconciler));
}
END_TEST

START_TEST(an_unplaceable_child_is_placed_when_a_node_joins)
{
    add_child("web", NULL, NULL);
    ck_assert_uint_eq(round_at(1000), 1);
    ck_assert_str_eq(state_child(state, "web")->reason, "the cluster has no nodes yet");
    ck_assert_uint_eq(round_at(1100), 0); /* said once */
    add_node("n1", "a");
    ck_assert_uint_eq(round_at(1200), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
}
END_TEST

START_TEST(pending_reasons_are_proposed_one_batch_per_round)
{
    for (int i = 0; i < 1001; i++) {
        g_autofree char *name = g_strdup_printf("web-%d", i);
        add_child(name, NULL, NULL);
    }
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(round_at(1000), 1);
        ck_assert(reconciler_has_many_reasons(reconciler) == (i == 0));
    }
    ck_assert_str_eq(state_child(state, "web-1000")->reason, "the cluster has no nodes yet");
    ck_assert_uint_eq(round_at(1100), 0);
}
END_TEST

START_TEST(a_child_over_its_restart_limit_moves_after_a_delay)
{
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__BACKOFF, true);
    command->report->report->children[0]->has_limit_reached = true;
    command->report->report->children[0]->limit_reached = true;
    command->at_ms = 10000;
    apply_code(state, command);
    ck_assert_uint_eq(round_at(10000), 0);
    uint64_t due = reconciler_deadline_ms(reconciler);
    ck_assert_uint_gt(due, 10000);
    ck_assert_uint_eq(round_at(due), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n2");
}
END_TEST

START_TEST(a_clock_that_is_ahead_does_not_change_a_backoff)
{
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__BACKOFF, true);
    command->report->report->children[0]->has_limit_reached = true;
    command->report->report->children[0]->limit_reached = true;
    command->at_ms = 86400000;
    MESSAGE_SET(command, steady_ms, 10000);
    apply_code(state, command);
    ck_assert_uint_eq(round_at(10000), 0);
    ck_assert_uint_eq(round_at(10000 + 30000), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n2");
}
END_TEST

START_TEST(a_move_keeps_the_rest_of_a_backoff_whatever_the_nodes_clock_shows)
{
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__BACKOFF, false);
    MESSAGE_SET(command->report->report->children[0], restart_at, 1);
    MESSAGE_SET(command->report->report->children[0], restart_in_ms, 7000);
    apply_code(state, command);
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__MOVE, NULL));
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_uint_eq(state_child(state, "web")->rare->not_before_ms,
                      state_steady_ms(state) + 7000);
}
END_TEST

START_TEST(an_ended_child_is_forgotten_after_its_time)
{
    add_node("n1", "a");
    run_child(state, "job", "n1");
    Brood__Command *command = report(state, "job", BROOD__CHILD_STATE__COMPLETED, true);
    command->at_ms = 10000;
    apply_code(state, command);
    ck_assert_uint_eq(round_at(10000), 0);
    ck_assert_uint_eq(reconciler_deadline_ms(reconciler), UINT64_MAX); /* it has no retain_ms */
    command = put_child("job", "/bin/true");
    MESSAGE_SET(command->put_child->spec, retain_ms, 3600000);
    apply_code(state, command);
    ck_assert_uint_eq(round_at(10000), 0);
    ck_assert_uint_eq(reconciler_deadline_ms(reconciler), 10000 + 3600000);
    ck_assert_uint_eq(round_at(10000 + 3600000), 1);
    ck_assert_ptr_null(state_child(state, "job"));
}
END_TEST

START_TEST(a_node_without_renewals_is_silent_then_lost_then_its_children_move)
{
    struct leases *leases = leases_new();
    apply_code(state, put_settings("{'lease_ms':3000}"));
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "web", "n1");
    leases_configure(leases, state, 0);
    uint64_t silent = 0, lost = 0;
    leases_grant(leases, "n1", state_node(state, "n1")->session, 0);
    for (uint64_t now = 100; now < 6000 && lost == 0; now += 100) {
        g_autoptr(GPtrArray) commands = g_ptr_array_new();
        leases_grant(leases, "n2", state_node(state, "n2")->session, now);
        reconciler_watch_nodes(reconciler, state, leases, now, commands);
        for (guint i = 0; i < commands->len; i++)
            apply_code(state, g_ptr_array_index(commands, i));
        if (silent == 0 && state_node(state, "n1")->state == BROOD__NODE_STATE__NODE_SILENT)
            silent = now;
        if (lost == 0 && state_node(state, "n1")->state == BROOD__NODE_STATE__NODE_LOST) lost = now;
    }
    ck_assert_uint_eq(silent, 1500);
    ck_assert_uint_eq(lost, 3600); /* 3060 + 500, at the next look */
    ck_assert_uint_eq(round_at(5000), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n2");
    leases_free(leases);
}
END_TEST

static void ck_same_work(const struct reconciler *kept)
{
    struct reconciler *rebuilt = reconciler_new();
    g_autoptr(GPtrArray) none = g_ptr_array_new();
    reconciler_rebuild(rebuilt, state);
    reconciler_step(rebuilt, state, state_steady_ms(state), NULL, NULL, none);
    reconciler_flush_reasons(rebuilt, none);
    g_autoptr(GPtrArray) a = reconciler_work(kept);
    g_autoptr(GPtrArray) b = reconciler_work(rebuilt);
    ck_assert_uint_eq(none->len, 0); /* nothing that the kept one has overlooked */
    ck_assert_uint_eq(a->len, b->len);
    for (guint i = 0; i < a->len; i++)
        ck_assert_str_eq(g_ptr_array_index(a, i), g_ptr_array_index(b, i));
    reconciler_free(rebuilt);
}

START_TEST(the_incremental_work_list_equals_a_rebuilt_one)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int step = 0; step < 150; step++) {
        char child[8], node[4];
        g_snprintf(child, sizeof child, "c%d", g_rand_int_range(random, 0, 8));
        g_snprintf(node, sizeof node, "n%d", g_rand_int_range(random, 1, 4));
        Brood__Command *command;
        switch (g_rand_int_range(random, 0, 6)) {
        case 0: command = put_child(child, g_rand_boolean(random) ? "/bin/a" : "/bin/b"); break;
        case 1:
            command = child_request(
                child, (Brood__ChildRequest__Kind)g_rand_int_range(random, 0, 5), NULL);
            break;
        case 2: command = register_node(node, node, g_rand_boolean(random) ? "x" : "y"); break;
        case 3:
            command = node_change(node, (Brood__NodeChange__Kind)g_rand_int_range(random, 0, 6));
            break;
        case 4: command = report(state, child, BROOD__CHILD_STATE__COMPLETED, true); break;
        default: command = report(state, child, BROOD__CHILD_STATE__RUNNING, false); break;
        }
        command->at_ms = (uint64_t)step * 1000;
        apply_code(state, command);
        while (round_at((uint64_t)step * 1000) > 0) {}
        ck_same_work(reconciler);
    }
}
END_TEST

TCase *reconciler_tests(void)
{
    TCase *tests = tcase_create("reconciler");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_new_child_is_placed_once);
    tcase_add_test(tests, an_unplaceable_child_is_placed_when_a_node_joins);
    tcase_add_test(tests, pending_reasons_are_proposed_one_batch_per_round);
    tcase_add_test(tests, a_child_over_its_restart_limit_moves_after_a_delay);
    tcase_add_test(tests, a_clock_that_is_ahead_does_not_change_a_backoff);
    tcase_add_test(tests, a_move_keeps_the_rest_of_a_backoff_whatever_the_nodes_clock_shows);
    tcase_add_test(tests, an_ended_child_is_forgotten_after_its_time);
    tcase_add_test(tests, a_node_without_renewals_is_silent_then_lost_then_its_children_move);
    tcase_add_loop_test(tests, the_incremental_work_list_equals_a_rebuilt_one, 0, 20);
    return tests;
}
