/* How the parts of a restart meet other commands; over nodes and agents: tests/integration. */
#include "raft_fsm/store/state.h"
#include "tests/unit/raft_fsm/build.h"

static struct state *state;

static void set_up(void)
{
    state = state_new();
}

static void tear_down(void)
{
    state_free(state);
}

static void done(Brood__Command *command)
{
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void put_ordered(const char *name)
{
    Brood__Command *command = put_child(name, "/bin/true");
    command->put_child->spec->application = g_strdup("all");
    done(command);
}

static void run_ordered(const char *name, const char *node)
{
    put_ordered(name);
    done(assign(state, name, node));
    done(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

static void put_all(void)
{
    Brood__Command *command = put_supervisor("all", -1);
    command->put_supervisor->spec->has_strategy = true;
    command->put_supervisor->spec->strategy = BROOD__APPLICATION_SETTINGS__STRATEGY__ONE_FOR_ALL;
    done(command);
}

/* The first one's end begins a restart, and what that says of the second holds, although that was
 * on the node, too, and is released by the same command. */
static void end_with_node(Brood__Command *end)
{
    done(register_node("n1", "id-1", "boot-1"));
    put_all();
    run_ordered("a", "n1");
    put_ordered("b"), done(assign(state, "b", "n1"));
    ck_assert_int_eq((int)state_child(state, "b")->rare->turn, TURN(STARTS));
    done(child_request("b", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    done(end);
    ck_assert_ptr_null(state_child(state, "a")->node);
    ck_assert_ptr_null(state_child(state, "b")->node);
    ck_assert_int_eq((int)state_child(state, "a")->rare->turn, TURN(STARTS));
    ck_assert_int_eq((int)state_child(state, "b")->rare->turn, TURN(WAITS));
}

START_TEST(children_lost_with_one_node_wait_for_each_other)
{
    end_with_node(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
}
END_TEST

START_TEST(children_of_a_rebooted_node_wait_for_each_other)
{
    end_with_node(register_node("n1", "id-1", "boot-2"));
}
END_TEST

START_TEST(updating_a_child_that_awaits_its_turn_keeps_its_reason)
{
    done(register_node("n1", "id-1", "boot-1"));
    put_all();
    put_ordered("a"), done(assign(state, "a", "n1"));
    put_ordered("b");
    ck_assert_int_eq((int)state_child(state, "b")->rare->turn, TURN(WAITS));
    Brood__Command *command = put_child("b", "/bin/false");
    command->put_child->spec->application = g_strdup("all");
    done(command);
    const struct child_record *child = state_child(state, "b");
    ck_assert_int_eq((int)child->rare->turn, TURN(WAITS));
    ck_assert_uint_eq(child->generation, 2);
    ck_assert(g_str_has_prefix(child->reason, "waiting for its turn to start: "));
}
END_TEST

/* It ended because its program is gone, while its siblings stopped: it is started with them, and
 * only then does it count. */
START_TEST(a_retryable_failure_during_a_sibling_restart_awaits_its_turn)
{
    done(register_node("n1", "id-1", "boot-1"));
    Brood__Command *command = put_supervisor("all", -1);
    Brood__ApplicationSettings *spec = command->put_supervisor->spec;
    spec->has_strategy = spec->has_max_restarts = spec->has_on_limit = true;
    spec->strategy = BROOD__APPLICATION_SETTINGS__STRATEGY__ONE_FOR_ALL;
    spec->max_restarts = 1;
    spec->on_limit = BROOD__APPLICATION_SETTINGS__ON_LIMIT__STOP_ALL;
    done(command);
    run_ordered("a", "n1"), run_ordered("b", "n1"), run_ordered("c", "n1");
    command = report(state, "a", BROOD__CHILD_STATE__BACKOFF, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->incarnation = 1;
    status->has_limit_reached = status->limit_reached = true;
    done(command);
    ck_assert_int_eq((int)state_child(state, "b")->rare->turn, TURN(WAITS));
    ck_assert(!state_child(state, "b")->want_down &&
              state_child(state, "b")->rare->given_up == NULL);
    command = report(state, "b", BROOD__CHILD_STATE__FAILED, true);
    status = command->report->report->children[0];
    status->incarnation = 1;
    status->has_started_at = status->has_failure = true;
    status->started_at = 1000;
    status->failure = BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND;
    done(command);
    ck_assert_int_eq((int)state_child(state, "b")->state, BROOD__CHILD_STATE__PENDING);
    ck_assert_int_eq((int)state_child(state, "b")->rare->turn, TURN(WAITS));
}
END_TEST

Suite *suite_sibling_restart(void)
{
    Suite *suite = suite_create("sibling_restart");
    TCase *tests = tcase_create("sibling_restart");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, children_lost_with_one_node_wait_for_each_other);
    tcase_add_test(tests, children_of_a_rebooted_node_wait_for_each_other);
    tcase_add_test(tests, updating_a_child_that_awaits_its_turn_keeps_its_reason);
    tcase_add_test(tests, a_retryable_failure_during_a_sibling_restart_awaits_its_turn);
    suite_add_tcase(suite, tests);
    return suite;
}
