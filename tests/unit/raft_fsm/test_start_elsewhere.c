/* Where a child that cannot be started is tried, and when that is enough. */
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

static void add_nodes(unsigned count)
{
    for (unsigned i = 1; i <= count; i++) {
        g_autofree char *name = g_strdup_printf("n%u", i);
        ck_assert_int_eq(apply_code(state, register_node(name, name, "boot")), FAULT_NONE);
    }
}

static Brood__Command *cannot_start(const char *name, Brood__ChildStatus__Failure failure)
{
    Brood__Command *command = report(state, name, BROOD__CHILD_STATE__FAILED, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->has_failure = true;
    status->failure = failure;
    g_free(status->reason);
    status->reason = g_strdup("command '/x' does not exist");
    return command;
}

static const struct child_record *fail_on(const char *node, Brood__ChildStatus__Failure failure)
{
    ck_assert_int_eq(apply_code(state, assign(state, "web", node)), FAULT_NONE);
    ck_assert_str_eq(state_child(state, "web")->node, node);
    ck_assert_int_eq(apply_code(state, cannot_start("web", failure)), FAULT_NONE);
    return state_child(state, "web");
}

#define BAD_COMMAND BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND

START_TEST(a_command_that_does_not_exist_is_tried_on_three_nodes_and_no_more)
{
    add_nodes(5);
    ck_assert_int_eq(apply_code(state, put_child("web", "/x")), FAULT_NONE);
    const struct child_record *web = fail_on("n2", BAD_COMMAND);
    ck_assert_int_eq((int)web->state, BROOD__CHILD_STATE__PENDING);
    ck_assert_str_eq(web->reason, "command '/x' does not exist");
    ck_assert(child_has_tried(web, "n2") && !child_has_tried(web, "n1"));
    ck_assert_int_eq((int)fail_on("n1", BAD_COMMAND)->state, BROOD__CHILD_STATE__PENDING);
    web = fail_on("n4", BAD_COMMAND);
    ck_assert_int_eq((int)web->state, BROOD__CHILD_STATE__FAILED);
    ck_assert_uint_ne(web->rare->ended_at_ms, 0);
    ck_assert_str_eq(web->reason, "command '/x' does not exist (tried on n2, n1, n4); "
                                  "run 'brood restart web' to try again");
    ck_assert_int_eq((int)web->failure, BAD_COMMAND);
}
END_TEST

START_TEST(a_failed_start_is_final_if_no_other_node_is_available)
{
    add_nodes(2);
    ck_assert_int_eq(apply_code(state, put_child("web", "/x")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__DRAIN)),
                     FAULT_NONE);
    const struct child_record *web = fail_on("n1", BROOD__CHILD_STATUS__FAILURE__BAD_USER);
    ck_assert_int_eq((int)web->state, BROOD__CHILD_STATE__FAILED);
    ck_assert_str_eq(web->reason,
                     "command '/x' does not exist; run 'brood restart web' to try again");
}
END_TEST

START_TEST(a_crash_is_not_tried_elsewhere)
{
    add_nodes(3);
    ck_assert_int_eq(apply_code(state, put_child("web", "/y")), FAULT_NONE);
    ck_assert_int_eq((int)fail_on("n1", BROOD__CHILD_STATUS__FAILURE__CRASH)->state,
                     BROOD__CHILD_STATE__FAILED);
}
END_TEST

START_TEST(a_new_spec_start_move_or_run_resets_the_tried_nodes)
{
    add_nodes(3);
    ck_assert_int_eq(apply_code(state, put_child("web", "/x")), FAULT_NONE);
    fail_on("n1", BAD_COMMAND);
    fail_on("n2", BAD_COMMAND);
    fail_on("n3", BAD_COMMAND);
    ck_assert_int_eq(apply_code(state, put_child("web", "/y")), FAULT_NONE);
    ck_assert(!child_has_tried(state_child(state, "web"), "n1"));
    fail_on("n1", BAD_COMMAND);
    fail_on("n2", BAD_COMMAND);
    fail_on("n3", BAD_COMMAND);
    ck_assert_int_eq(
        apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__START, NULL)),
        FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")->rare->tried_nodes);
    fail_on("n1", BAD_COMMAND);
    ck_assert_int_eq(
        apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__MOVE, "n1")),
        FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")->rare->tried_nodes);
    fail_on("n1", BAD_COMMAND);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n2")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__RUNNING, false)),
                     FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")->rare->tried_nodes);
}
END_TEST

static void run_on(const char *node)
{
    ck_assert_int_eq(apply_code(state, assign(state, "web", node)), FAULT_NONE);
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__RUNNING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->has_started_at = true;
    status->started_at = 1000;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_int_eq(
        apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL)),
        FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
}

START_TEST(a_process_that_was_only_seen_to_stop_has_not_run)
{
    add_nodes(1);
    apply_code(state, put_child("web", "/x"));
    apply_code(state, assign(state, "web", "n1"));
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    command->report->report->children[0]->has_started_at = true;
    command->report->report->children[0]->started_at = 1000;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->started_at_ms, 1000);
    ck_assert(!state_child(state, "web")->has_run);
}
END_TEST

START_TEST(a_missing_command_is_retried_if_the_spec_has_run_before)
{
    add_nodes(2);
    ck_assert_int_eq(apply_code(state, put_child("web", "/x")), FAULT_NONE);
    run_on("n1");
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL); /* all servers were away */
    uint64_t before_ms = 0;
    for (int turn = 0; turn < 3; turn++) {
        ck_assert_int_eq((int)fail_on("n1", BAD_COMMAND)->state, BROOD__CHILD_STATE__PENDING);
        const struct child_record *web = fail_on("n2", BAD_COMMAND);
        ck_assert_int_eq((int)web->state, BROOD__CHILD_STATE__BACKOFF);
        ck_assert_uint_eq(web->rare->ended_at_ms, 0);
        ck_assert_uint_gt(web->rare->not_before_ms, before_ms);
        before_ms = web->rare->not_before_ms;
        ck_assert_str_eq(web->reason, "command '/x' does not exist");
    }
    ck_assert_int_eq(apply_code(state, put_child("web", "/y")), FAULT_NONE);
    ck_assert_int_eq((int)fail_on("n1", BAD_COMMAND)->state, BROOD__CHILD_STATE__PENDING);
    ck_assert_int_eq((int)fail_on("n2", BAD_COMMAND)->state, BROOD__CHILD_STATE__FAILED);
}
END_TEST

START_TEST(a_snapshot_keeps_tried_nodes_and_enforced_limits)
{
    add_nodes(3);
    ck_assert_int_eq(apply_code(state, put_child("web", "/x")), FAULT_NONE);
    fail_on("n1", BAD_COMMAND);
    fail_on("n2", BAD_COMMAND);
    run_child(state, "db", "n1");
    Brood__Command *command = report(state, "db", BROOD__CHILD_STATE__RUNNING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->limits_in_force = g_new0(char *, 1);
    status->limits_in_force[status->n_limits_in_force++] = g_strdup("memory:cgroup1");
    status->has_pid = true;
    status->pid = 4711;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    const struct child_record *web = state_child(state, "web"), *db = state_child(state, "db");
    ck_assert(child_has_tried(web, "n1") && child_has_tried(web, "n2"));
    ck_assert_str_eq(db->assigned->limits_in_force[0], "memory:cgroup1");
    ck_assert_ptr_null(db->rare->tried_nodes);
    ck_assert_int_eq(apply_code(state, node_change("n1", BROOD__NODE_CHANGE__KIND__LOST)),
                     FAULT_NONE);
    db = state_child(state, "db");
    ck_assert_ptr_null(db->assigned->limits_in_force);
    ck_assert_int_eq((int)db->failure, BROOD__CHILD_STATUS__FAILURE__LOST);
}
END_TEST

Suite *suite_start_elsewhere(void)
{
    Suite *suite = suite_create("start_elsewhere");
    TCase *tests = tcase_create("start_elsewhere");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_command_that_does_not_exist_is_tried_on_three_nodes_and_no_more);
    tcase_add_test(tests, a_failed_start_is_final_if_no_other_node_is_available);
    tcase_add_test(tests, a_crash_is_not_tried_elsewhere);
    tcase_add_test(tests, a_new_spec_start_move_or_run_resets_the_tried_nodes);
    tcase_add_test(tests, a_process_that_was_only_seen_to_stop_has_not_run);
    tcase_add_test(tests, a_missing_command_is_retried_if_the_spec_has_run_before);
    tcase_add_test(tests, a_snapshot_keeps_tried_nodes_and_enforced_limits);
    suite_add_tcase(suite, tests);
    return suite;
}
