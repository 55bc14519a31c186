/* What a node finds that has been away: its drain, and its share of the children. */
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

static void join(const char *name)
{
    ck_assert_int_eq(apply_code(state, register_node(name, name, "boot")), FAULT_NONE);
}

/* Its agent was stopped cleanly. */
static void leave(const char *name)
{
    Brood__Command *command = report(state, "none", BROOD__CHILD_STATE__STOPPED, true);
    g_free(command->report->node);
    command->report->node = g_strdup(name);
    command->report->report->session = state_node(state, name)->session;
    command->report->report->has_leaving = command->report->report->leaving = true;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

/* Maintenance that an operator has ordered is over when the operator says so. */
START_TEST(a_drain_outlives_a_clean_restart_of_the_agent)
{
    join("n1");
    ck_assert_int_eq(apply_code(state, node_change("n1", BROOD__NODE_CHANGE__KIND__DRAIN)),
                     FAULT_NONE);
    leave("n1");
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "left");
    join("n1");
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "drained");
}
END_TEST

START_TEST(after_an_outage_of_all_nodes_each_one_gets_its_share)
{
    join("n1"), join("n2");
    leave("n1");
    join("n1");
    ck_assert_uint_eq(state_rebalance_index(state), 0); /* n2 was there all the time */
    leave("n1"), leave("n2");
    join("n1");
    ck_assert_uint_eq(state_rebalance_index(state), state_index(state));
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    join("n2");
    ck_assert_uint_eq(state_rebalance_index(state), state_index(state));
}
END_TEST

START_TEST(a_child_that_leaves_a_lost_node_is_not_reported_as_held)
{
    run_child(state, "web", "n1");
    apply_code(state, node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    const struct events *events = state_events(state);
    for (uint64_t at = events_first_position(events); at < events_end_position(events); at++) {
        const char *reason = events_at(events, at)->reason;
        ck_assert_msg(reason == NULL || strstr(reason, "held") == NULL, "%s", reason);
    }
}
END_TEST

Suite *suite_node_returns(void)
{
    Suite *suite = suite_create("node returns");
    TCase *tests = tcase_create("returns");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_drain_outlives_a_clean_restart_of_the_agent);
    tcase_add_test(tests, after_an_outage_of_all_nodes_each_one_gets_its_share);
    tcase_add_test(tests, a_child_that_leaves_a_lost_node_is_not_reported_as_held);
    suite_add_tcase(suite, tests);
    return suite;
}
