/* The settings of a supervisor, and its removal. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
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

START_TEST(max_children_counts_in_the_state_machine)
{
    ck_assert_int_eq(apply_code(state, put_supervisor("shop", 1)), FAULT_NONE);
    for (int i = 0; i < 2; i++) {
        g_autofree char *name = g_strdup_printf("web-%d", i);
        Brood__Command *command = put_child(name, "/bin/true");
        command->put_child->spec->application = g_strdup("shop");
        ck_assert_int_eq(apply_code(state, command), i == 0 ? FAULT_NONE : FAULT_LIMIT);
    }
    ck_assert_uint_eq(state_supervisor_counts(state, "shop").specs, 1);
}
END_TEST

START_TEST(a_deleted_supervisor_is_removed_after_its_last_child)
{
    ck_assert_int_eq(apply_code(state, put_supervisor("shop", -1)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    Brood__Command *command = put_child("web", "/bin/true");
    command->put_child->spec->application = g_strdup("shop");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, delete_supervisor("shop")), FAULT_NONE);
    ck_assert_ptr_nonnull(state_supervisor(state, "shop"));
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web"));
    ck_assert_ptr_null(state_supervisor(state, "shop"));
    ck_assert_int_eq(apply_code(state, delete_supervisor("default")), FAULT_CONFLICT);
}
END_TEST

START_TEST(spelling_out_the_defaults_is_no_change)
{
    Brood__Command *brief = put_supervisor("shop", -1), *full = put_supervisor("shop", -1);
    MESSAGE_SET(brief->put_supervisor->spec, max_restarts, 3);
    MESSAGE_SET(full->put_supervisor->spec, max_restarts, 3);
    MESSAGE_SET(full->put_supervisor->spec, max_seconds, 5);
    MESSAGE_SET(full->put_supervisor->spec, on_limit,
                BROOD__APPLICATION_SETTINGS__ON_LIMIT__STOP_CHILD);
    ck_assert_int_eq(apply_code(state, brief), FAULT_NONE);
    uint64_t index = state_index(state);
    ck_assert_int_eq(apply_code(state, full), FAULT_NONE);
    ck_assert_uint_eq(state_supervisor(state, "shop")->modify_index, index);
}
END_TEST

START_TEST(a_child_changes_its_supervisor_in_a_full_cluster)
{
    ck_assert_int_eq(apply_code(state, put_supervisor("shop", -1)), FAULT_NONE);
    Brood__Command *command = put_child("web", "/bin/true");
    for (int i = 0; i < LIMIT_CHILDREN; i++) {
        g_free(command->put_child->spec->name);
        command->put_child->spec->name = g_strdup_printf("web-%d", i);
        struct apply_result result;
        state_apply(state, command, &result); /* apply() would audit the whole state each time */
        apply_result_clear(&result);
    }
    command->put_child->spec->application = g_strdup("shop");
    command->put_child->has_adopt = command->put_child->adopt = true;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_uint_eq(state_supervisor_counts(state, "shop").specs, 1);
    ck_assert_int_eq(apply_code(state, put_child("another", "/bin/true")), FAULT_LIMIT);
}
END_TEST

Suite *suite_supervisors(void)
{
    Suite *suite = suite_create("supervisors");
    TCase *tests = tcase_create("supervisors");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, max_children_counts_in_the_state_machine);
    tcase_add_test(tests, a_deleted_supervisor_is_removed_after_its_last_child);
    tcase_add_test(tests, spelling_out_the_defaults_is_no_change);
    tcase_add_test(tests, a_child_changes_its_supervisor_in_a_full_cluster);
    tcase_set_timeout(tests, 120);
    suite_add_tcase(suite, tests);
    return suite;
}
