/* Which nodes are avoided, and for what they are not. */
#include "controlplane/decide/bad_nodes.h"
#include "controlplane/decide/scheduler.h"
#include "lib/base/message.h"
#include "raft_fsm/store/penalties.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

static void fail_on(const char *name, const char *node)
{
    run_child(state, name, node);
    Brood__Command *command = report_spent(state, name);
    command->at_ms = 100000;
    apply_code(state, command);
}

static void run_on(const char *name, const char *node)
{
    ck_assert_int_eq(apply_code(state, assign(state, name, node)), FAULT_NONE);
    apply_code(state, report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

/* Applies what is evaluated at `at_ms`. */
static guint evaluate(uint64_t at_ms)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    struct leases *leases = leases_new();
    bad_nodes_evaluate(state, leases, at_ms, commands);
    leases_free(leases);
    for (guint i = 0; i < commands->len; i++)
        apply_code(state, g_ptr_array_index(commands, i));
    return commands->len;
}

START_TEST(a_node_on_which_three_children_fail_is_avoided_temporarily)
{
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "a");
    fail_on("a", "n1"), fail_on("b", "n1"), fail_on("c", "n1");
    run_on("a", "n2"), run_on("b", "n3");
    ck_assert_uint_eq(evaluate(120000), 0); /* c has not run anywhere yet */
    run_on("c", "n2");
    ck_assert_uint_eq(evaluate(105000), 0); /* too early to say */
    ck_assert_uint_eq(evaluate(120000), 1);
    const struct node_record *node = state_node(state, "n1");
    ck_assert_int_eq(node->condition, MACHINE(CHILDREN_FAIL));
    ck_assert_uint_eq(evaluate(130000), 0);
    ck_assert_uint_eq(evaluate(100000 + 2 * PENALTY_HALF_MS), 1); /* 12 points are left */
    ck_assert(!node_is_avoided(state_node(state, "n1")));
}
END_TEST

START_TEST(one_supervisor_does_not_spoil_a_node_for_the_others)
{
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "a");
    fail_on("a", "n1"), fail_on("b", "n1"), fail_on("c", "n1");
    run_on("a", "n2"), run_on("b", "n2"), run_on("c", "n2");
    Brood__Command *put = put_child("ledger", "/bin/true");
    put->put_child->spec->application = g_strdup("bank");
    ck_assert_int_eq(apply_code(state, put_supervisor("bank", -1)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put), FAULT_NONE);
    ck_assert_uint_eq(evaluate(120000), 0);

    run_on("ledger", "n1");
    ck_assert_int_eq(apply_code(state, report_spent(state, "ledger")), FAULT_NONE);
    run_on("ledger", "n3");
    ck_assert_uint_eq(evaluate(120000), 1);
}
END_TEST

START_TEST(children_that_fail_everywhere_are_no_fault_of_a_node)
{
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "a");
    fail_on("a", "n1"), fail_on("b", "n1"), fail_on("c", "n1");
    run_on("a", "n2"), run_on("b", "n2"), run_on("c", "n2");
    /* Started a second time: they crash there, too. */
    apply_code(state, report(state, "a", BROOD__CHILD_STATE__RUNNING, false));
    ck_assert_uint_eq(evaluate(120000), 0);
}
END_TEST

START_TEST(failures_on_most_nodes_count_against_none)
{
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "a");
    for (int i = 0; i < 3; i++) {
        g_autofree char *one = g_strdup_printf("a-%d", i), *two = g_strdup_printf("b-%d", i);
        fail_on(one, "n1"), fail_on(two, "n2");
        run_on(one, "n3"), run_on(two, "n3");
    }
    ck_assert_uint_eq(evaluate(120000), 0);
    add_node("n4", "a");
    ck_assert_uint_eq(evaluate(120000), 2);
}
END_TEST

START_TEST(a_child_that_fails_on_several_nodes_counts_against_none)
{
    static const char *const names[] = {"a", "b", "c"};
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "a"), add_node("n4", "a");
    for (int i = 0; i < 3; i++) {
        fail_on(names[i], "n1");
        run_on(names[i], "n2");
        Brood__Command *command = report_spent(state, names[i]);
        command->at_ms = 100000;
        apply_code(state, command);
        run_on(names[i], "n3");
    }
    ck_assert_uint_eq(evaluate(120000), 0);
}
END_TEST

START_TEST(a_node_is_reinstated_when_its_failed_children_get_new_specs)
{
    static const char *const names[] = {"a", "b", "c"};
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "a");
    for (int i = 0; i < 3; i++) {
        fail_on(names[i], "n1");
        run_on(names[i], "n2");
    }
    ck_assert_uint_eq(evaluate(120000), 1);
    for (int i = 0; i < 3; i++)
        apply_code(state, put_child(names[i], "/bin/mended"));
    ck_assert_uint_eq(evaluate(120000), 1);
    ck_assert(!node_is_avoided(state_node(state, "n1")));
}
END_TEST

START_TEST(a_child_is_not_placed_first_where_it_failed_lately)
{
    char reason[256];
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "a");
    fail_on("web", "n1");
    run_on("web", "n2");
    apply_code(state, report_spent(state, "web"));
    struct scheduler *scheduler = scheduler_new(state);
    const struct child_record *child = state_child(state, "web");
    Brood__Placing *placing = scheduler_explain(scheduler, child);
    ck_assert_uint_eq(placing->nodes[0]->penalty, PENALTY_POINTS);
    ck_assert_uint_eq(placing->nodes[2]->penalty, 0);
    brood__placing__free_unpacked(placing, NULL);
    ck_assert_str_eq(scheduler_choose(scheduler, child, reason, sizeof reason)->name, "n3");
    scheduler_free(scheduler);
}
END_TEST

START_TEST(a_broken_node_fails_over_only_if_a_child_can_move)
{
    add_node("n1", "a"), add_node("n2", "b");
    Brood__Command *held = put_child("held", "/bin/true");
    MESSAGE_SET(held->put_child->spec, partition, BROOD__PARTITION_POLICY__HOLD);
    apply_code(state, held);
    add_child("tied", "zone == a", NULL);
    run_on("held", "n1"), run_on("tied", "n1");
    apply_code(state, node_condition("n1", MACHINE(READ_ONLY)));
    ck_assert(!bad_node_may_fail_over(state, state_node(state, "n1")));
    apply_code(state, node_condition("n1", MACHINE(LOW_SPACE)));
    run_child(state, "web", "n1");
    ck_assert(!bad_node_may_fail_over(state, state_node(state, "n1")));
    apply_code(state, node_condition("n1", MACHINE(EXITS_BLOCKED)));
    ck_assert(bad_node_may_fail_over(state, state_node(state, "n1")));
    apply_code(state, node_condition("n2", MACHINE(LOW_SPACE)));
    ck_assert(!bad_node_may_fail_over(state, state_node(state, "n1")));
    add_node("n3", "b");
    ck_assert(bad_node_may_fail_over(state, state_node(state, "n1")));
    apply_code(state, node_condition("n2", MACHINE(EXITS_BLOCKED))); /* now most are broken */
    ck_assert(!bad_node_may_fail_over(state, state_node(state, "n1")));
}
END_TEST

START_TEST(a_resource_is_low_below_a_threshold_and_recovers_above_a_higher_one)
{
    const struct {
        struct resources measured;
        Brood__Machine__Condition before, after;
    } cases[] = {
        {{.read_only = false}, MACHINE(LOW_SPACE), MACHINE(NONE)},
        {{.bytes = {0, 1000}, .read_only = true}, MACHINE(NONE), MACHINE(READ_ONLY)},
        {{.bytes = {64 << 20, UINT64_MAX}}, MACHINE(NONE), MACHINE(NONE)},
        {{.bytes = {99, 1000}}, MACHINE(NONE), MACHINE(LOW_SPACE)},
        {{.bytes = {149, 1000}}, MACHINE(LOW_SPACE), MACHINE(LOW_SPACE)},
        {{.bytes = {150, 1000}}, MACHINE(LOW_SPACE), MACHINE(NONE)},
        {{.inodes = {999, 1000000}}, MACHINE(NONE), MACHINE(LOW_INODES)},
        {{.pids = {99, 32768}}, MACHINE(NONE), MACHINE(LOW_PIDS)},
        {{.memory = {149, 1000}}, MACHINE(NONE), MACHINE(LOW_MEMORY)},
        {{.memory = {150, 1000}}, MACHINE(NONE), MACHINE(NONE)},
        {{.memory = {199, 1000}}, MACHINE(LOW_MEMORY), MACHINE(LOW_MEMORY)},
        {{.memory = {1 << 30, UINT64_MAX}}, MACHINE(LOW_MEMORY), MACHINE(NONE)},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        Brood__MachineResources resources = machine_resources(cases[i].measured);
        ck_assert_int_eq(machine_condition(&resources, cases[i].before), cases[i].after);
    }
}
END_TEST

TCase *bad_node_tests(void)
{
    TCase *tests = tcase_create("bad nodes");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_node_on_which_three_children_fail_is_avoided_temporarily);
    tcase_add_test(tests, one_supervisor_does_not_spoil_a_node_for_the_others);
    tcase_add_test(tests, children_that_fail_everywhere_are_no_fault_of_a_node);
    tcase_add_test(tests, failures_on_most_nodes_count_against_none);
    tcase_add_test(tests, a_child_that_fails_on_several_nodes_counts_against_none);
    tcase_add_test(tests, a_node_is_reinstated_when_its_failed_children_get_new_specs);
    tcase_add_test(tests, a_child_is_not_placed_first_where_it_failed_lately);
    tcase_add_test(tests, a_broken_node_fails_over_only_if_a_child_can_move);
    tcase_add_test(tests, a_resource_is_low_below_a_threshold_and_recovers_above_a_higher_one);
    return tests;
}
