/* Names for what brood does not run, and what failed on a node: how they come, stay and go. */
#include "raft_fsm/store/penalties.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static struct state *state;

static void set_up(void)
{
    state = state_new();
}

static void tear_down(void)
{
    state_free(state);
}

static uint64_t events(void)
{
    return events_end_position(state_events(state));
}

static void ck_same_after_restore(void)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    g_autoptr(GError) error = NULL;
    struct state *restored = snapshot_restore(bytes->data, bytes->len, &error);
    ck_assert_ptr_nonnull(restored);
    g_autoptr(GByteArray) again = bytes_of(restored);
    ck_assert_uint_eq(bytes->len, again->len);
    ck_assert_mem_eq(bytes->data, again->data, bytes->len);
    state_free(restored);
}

START_TEST(a_name_is_a_childs_or_registered_but_never_both)
{
    ck_assert_int_eq(apply_code(state, put_child("web", "/bin/true")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_name("web", "10.0.0.9", 5000)), FAULT_EXISTS);
    ck_assert_int_eq(apply_code(state, put_name("db", "10.0.0.9", 5000)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_child("db", "/bin/true")), FAULT_EXISTS);
    ck_assert_ptr_null(state_child(state, "db"));
    ck_assert_int_eq(apply_code(state, delete_name("web")), FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, delete_name("db")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, delete_name("db")), FAULT_NOT_FOUND);
    ck_assert_int_eq(apply_code(state, put_child("db", "/bin/true")), FAULT_NONE);
}
END_TEST

START_TEST(a_refresh_changes_nothing_that_anybody_sees)
{
    apply_code(state, put_name("db", "10.0.0.9", 5000));
    uint64_t index = state_name(state, "db")->modify_index, seen = events();
    struct apply_result result = apply(state, put_name("db", "10.0.0.9", 5000));
    ck_assert(!result.created && !result.changed);
    apply_result_clear(&result);
    ck_assert_uint_eq(state_name(state, "db")->modify_index, index);
    ck_assert_uint_eq(events(), seen);
    ck_same_after_restore();
    apply_code(state, put_name("db", "10.0.0.10", 5000));
    ck_assert_str_eq(state_name(state, "db")->spec->address, "10.0.0.10");
    ck_assert_uint_eq(events(), seen + 1);
    ck_assert_uint_eq(state_name(state, "db")->create_index, index);
}
END_TEST

START_TEST(an_expiry_that_a_refresh_has_overtaken_is_refused)
{
    apply_code(state, put_name("db", "10.0.0.9", 5000));
    Brood__Command *late = expire_name(state, "db");
    apply_code(state, put_name("db", "10.0.0.9", 5000));
    apply_code(state, late);
    ck_assert_ptr_nonnull(state_name(state, "db"));
    apply_code(state, expire_name(state, "db"));
    ck_assert_ptr_null(state_name(state, "db"));
    const struct event *last = events_at(state_events(state), events() - 1);
    ck_assert_str_eq(last->type, "expired");
    ck_same_after_restore();
}
END_TEST

START_TEST(registering_a_name_checks_its_condition_and_fields)
{
    Brood__Command *command = NULL;
    for (int i = 0; i < 2; i++) {
        command = put_name("db", "10.0.0.9", 5000);
        command->put_name->condition = g_new(Brood__Condition, 1);
        brood__condition__init(command->put_name->condition);
        command->put_name->condition->has_absent = true;
        command->put_name->condition->absent = true;
        ck_assert_int_eq(apply_code(state, command), i == 0 ? FAULT_NONE : FAULT_PRECONDITION);
    }
    ck_assert_int_eq(apply_code(state, put_name("db", "10.0.0.9", 999)), FAULT_INVALID);
    ck_assert_int_eq(apply_code(state, put_name("db", "", 5000)), FAULT_INVALID);
    ck_assert_int_eq(apply_code(state, put_name("Db", "10.0.0.9", 5000)), FAULT_INVALID);
}
END_TEST

/* ------------------------------------------------------------------ penalties */

static void spend(const char *name, const char *node, uint64_t at_ms)
{
    run_child(state, name, node);
    Brood__Command *command = report_spent(state, name);
    command->at_ms = at_ms;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

START_TEST(a_failure_gives_its_node_a_penalty_that_decays)
{
    spend("web", "n1", 10000);
    uint64_t then = state_steady_ms(state);
    ck_assert_uint_eq(state_node_penalty(state, "n1", "web", then), PENALTY_POINTS);
    ck_assert_uint_eq(state_node_penalty(state, "n1", "other", then), 0);
    spend("other", "n1", 10000);
    ck_assert_uint_eq(state_node_penalty(state, "n1", NULL, then), 2 * PENALTY_POINTS);
    ck_same_after_restore();
    ck_assert_uint_eq(state_node_penalty(state, "n1", "web", then + PENALTY_HALF_MS),
                      PENALTY_POINTS / 2);
    ck_assert_uint_eq(state_node_penalty(state, "n1", "web", then + 5 * PENALTY_HALF_MS), 0);
    ck_assert_uint_eq(state_node_penalty(state, "n1", "web", 0), PENALTY_POINTS);
}
END_TEST

START_TEST(a_failed_start_gives_its_node_a_penalty)
{
    apply_code(state, register_node("n2", "n2", "boot"));
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__FAILED, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->has_failure = true;
    status->failure = BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND;
    apply_code(state, command);
    ck_assert_uint_eq(state_node_penalty(state, "n1", "web", state_steady_ms(state)),
                      PENALTY_POINTS);
    run_child(state, "ends", "n2");
    apply_code(state, report(state, "ends", BROOD__CHILD_STATE__COMPLETED, true));
    ck_assert_uint_eq(state_node_penalty(state, "n2", NULL, state_steady_ms(state)), 0);
}
END_TEST

START_TEST(only_a_broken_node_refuses_children_and_an_operator_ends_an_inferred_condition)
{
    spend("web", "n1", 10000);
    const struct node_record *node = state_node(state, "n1");
    ck_assert_ptr_null(state_node_refuses(node, NULL, NULL));
    apply_code(state, node_condition("n1", MACHINE(READ_ONLY)));
    ck_assert_ptr_nonnull(state_node_refuses(state_node(state, "n1"), NULL, NULL));
    ck_same_after_restore();
    apply_code(state, node_condition("n1", MACHINE(CHILDREN_FAIL)));
    ck_assert_ptr_null(state_node_refuses(state_node(state, "n1"), NULL, NULL));
    Brood__Command *command = node_change("n1", BROOD__NODE_CHANGE__KIND__PATCH);
    command->node_change->patch = g_new(Brood__NodePatch, 1);
    brood__node_patch__init(command->node_change->patch);
    command->node_change->patch->has_eligible = true;
    command->node_change->patch->eligible = true;
    apply_code(state, command);
    ck_assert(!node_is_avoided(state_node(state, "n1")));
    ck_assert_uint_eq(state_node_penalty(state, "n1", NULL, state_steady_ms(state)), 0);
}
END_TEST

START_TEST(a_node_that_joins_asks_for_a_rebalance_where_that_is_set)
{
    apply_code(state, register_node("n1", "n1", "boot"));
    ck_assert_uint_eq(state_rebalance_index(state), 0);
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command->put_cluster = g_new(Brood__PutCluster, 1);
    brood__put_cluster__init(command->put_cluster);
    command->put_cluster->has_rebalance = true;
    command->put_cluster->rebalance = BROOD__REBALANCE_POLICY__ON_JOIN;
    apply_code(state, command);
    apply_code(state, register_node("n1", "n1", "boot")); /* its agent was started again */
    ck_assert_uint_eq(state_rebalance_index(state), 0);
    apply_code(state, register_node("n2", "n2", "boot"));
    ck_assert_uint_eq(state_rebalance_index(state), state_index(state));
    ck_same_after_restore();
    Brood__Command *done = rebalance_command(state, true);
    apply_code(state, rebalance_command(state, false)); /* asked for once more meanwhile */
    apply_code(state, done);
    ck_assert_uint_ne(state_rebalance_index(state), 0);
    apply_code(state, rebalance_command(state, true));
    ck_assert_uint_eq(state_rebalance_index(state), 0);
}
END_TEST

Suite *suite_names(void)
{
    Suite *suite = suite_create("names");
    TCase *tests = tcase_create("names and penalties");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_name_is_a_childs_or_registered_but_never_both);
    tcase_add_test(tests, a_refresh_changes_nothing_that_anybody_sees);
    tcase_add_test(tests, an_expiry_that_a_refresh_has_overtaken_is_refused);
    tcase_add_test(tests, registering_a_name_checks_its_condition_and_fields);
    tcase_add_test(tests, a_failure_gives_its_node_a_penalty_that_decays);
    tcase_add_test(tests, a_failed_start_gives_its_node_a_penalty);
    tcase_add_test(tests,
                   only_a_broken_node_refuses_children_and_an_operator_ends_an_inferred_condition);
    tcase_add_test(tests, a_node_that_joins_asks_for_a_rebalance_where_that_is_set);
    suite_add_tcase(suite, tests);
    return suite;
}
