/* A child that a node could not start is placed elsewhere, however much the node would be liked. */
#include "controlplane/decide/scheduler.h"
#include "tests/unit/raft_fsm/build.h"
#include <stdlib.h>
#include <string.h>

static struct state *state;

static void set_up(void)
{
    state = state_new();
    for (unsigned i = 1; i <= 3; i++) {
        g_autofree char *name = g_strdup_printf("n%u", i);
        ck_assert_int_eq(apply_code(state, register_node(name, name, "boot")), FAULT_NONE);
    }
    ck_assert_int_eq(apply_code(state, put_child("web", "/x")), FAULT_NONE);
}

static void tear_down(void)
{
    state_free(state);
}

static const char *choose(char *reason)
{
    struct scheduler *scheduler = scheduler_new(state);
    const struct node_record *node =
        scheduler_choose(scheduler, state_child(state, "web"), reason, 256);
    scheduler_free(scheduler);
    return node != NULL ? node->name : NULL;
}

static void fail_on(const char *node)
{
    ck_assert_int_eq(apply_code(state, assign(state, "web", node)), FAULT_NONE);
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__FAILED, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->has_failure = true;
    status->failure = BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

START_TEST(each_node_tries_once)
{
    char reason[256];
    const char *first = choose(reason);
    ck_assert_str_eq(first, "n1");
    fail_on(first);
    const char *second = choose(reason);
    ck_assert_str_eq(second, "n2"); /* not where it was last, as it would be otherwise */
    fail_on(second);
    ck_assert_str_eq(choose(reason), "n3");
    ck_assert_int_eq(apply_code(state, node_change("n3", BROOD__NODE_CHANGE__KIND__DRAIN)),
                     FAULT_NONE);
    ck_assert_ptr_null(choose(reason));
    ck_assert_ptr_nonnull(strstr(reason, "2 of 3: it could not be started there"));
    ck_assert_ptr_nonnull(strstr(reason, "1 of 3: draining"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tried");
    TCase *tests = tcase_create("tried");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, each_node_tries_once);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
