/* A manifest and its supervisor. */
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

/* One child in a supervisor of its own, which the manifest names. */
static Brood__Command *manifest(const char *application, const char *name)
{
    return apply_manifest("{'application':'%s','children':[{'name':'%s','command':['/bin/true']}]}",
                          application, name);
}

START_TEST(a_manifest_cannot_exceed_the_supervisor_limit)
{
    for (int i = 1; i < LIMIT_SUPERVISORS; i++) { /* `default` is there */
        g_autofree char *name = g_strdup_printf("s%d", i);
        ck_assert_int_eq(apply_code(state, put_supervisor(name, -1)), FAULT_NONE);
    }
    ck_assert_int_eq(apply_code(state, manifest("another", "web")), FAULT_LIMIT);
    ck_assert_ptr_null(state_child(state, "web"));
    ck_assert_int_eq(apply_code(state, manifest("s1", "web")), FAULT_NONE);
    ck_assert_ptr_nonnull(state_child(state, "web"));
}
END_TEST

START_TEST(a_manifest_needs_adopt_to_take_a_child_of_another_supervisor)
{
    ck_assert_int_eq(apply_code(state, manifest("theirs", "web")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("ours", "web")), FAULT_CONFLICT);
    ck_assert_str_eq(state_child(state, "web")->spec->application, "theirs");
    Brood__Command *adopting = apply_manifest(
        "{'application':'ours','adopt':true,'children':[{'name':'web','command':['/bin/true']}]}");
    ck_assert_int_eq(apply_code(state, adopting), FAULT_NONE);
    ck_assert_str_eq(state_child(state, "web")->spec->application, "ours");
}
END_TEST

static Brood__Command *manifest_with_limit(const char *application, uint32_t max_restarts)
{
    Brood__Command *command = manifest(application, "web");
    Brood__ApplicationSettings *spec = g_new(Brood__ApplicationSettings, 1);
    brood__application_settings__init(spec);
    spec->name = g_strdup(application);
    spec->has_max_restarts = true;
    spec->max_restarts = max_restarts;
    command->apply_manifest->parts[0]->supervisor_spec = spec;
    return command;
}

START_TEST(an_omitted_setting_is_reset_only_if_a_manifest_set_it)
{
    ck_assert_int_eq(apply_code(state, manifest_with_limit("shop", 3)), FAULT_NONE);
    ck_assert_uint_eq(state_supervisor(state, "shop")->spec->max_restarts, 3);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_int_eq(apply_code(state, manifest("shop", "web")), FAULT_NONE);
    ck_assert(!state_supervisor(state, "shop")->spec->has_max_restarts);
    Brood__Command *put = put_supervisor("shop", 7);
    ck_assert_int_eq(apply_code(state, put), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("shop", "web")), FAULT_NONE);
    ck_assert_uint_eq(state_supervisor(state, "shop")->spec->max_children, 7);
}
END_TEST

START_TEST(a_setting_confirmed_by_a_put_is_not_reset_by_a_manifest)
{
    ck_assert_int_eq(apply_code(state, manifest_with_limit("shop", 3)), FAULT_NONE);
    Brood__Command *put = put_supervisor("shop", -1);
    put->put_supervisor->spec->has_max_restarts = true;
    put->put_supervisor->spec->max_restarts = 3;
    ck_assert_int_eq(apply_code(state, put), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("shop", "web")), FAULT_NONE);
    ck_assert(state_supervisor(state, "shop")->spec->has_max_restarts);
}
END_TEST

START_TEST(pruned_children_do_not_count_against_max_children)
{
    ck_assert_int_eq(apply_code(state, put_supervisor("shop", 1)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("shop", "web")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("shop", "db")), FAULT_LIMIT);
    Brood__Command *command = manifest("shop", "db");
    MESSAGE_SET(command->apply_manifest->parts[0], prune, true);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}
END_TEST

START_TEST(a_max_children_that_a_manifest_takes_back_does_not_limit_it)
{
    Brood__Command *command = manifest_with_limit("shop", 3);
    MESSAGE_SET(command->apply_manifest->parts[0]->supervisor_spec, max_children, 1);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("shop", "db")), FAULT_NONE);
    ck_assert(!state_supervisor(state, "shop")->spec->has_max_children);
    ck_assert_uint_eq(state_supervisor_counts(state, "shop").specs, 2);
}
END_TEST

START_TEST(a_cluster_without_a_name_refuses_a_manifest_for_a_named_one)
{
    struct apply_result result = apply(
        state, apply_manifest("{'cluster':'prod','children':[{'name':'web','command':['1']}]}"));
    ck_assert_int_eq(result.fault.code, FAULT_CONFLICT);
    ck_assert_ptr_nonnull(strstr(result.fault.detail, "this cluster has no name"));
    apply_result_clear(&result);
}
END_TEST

Suite *suite_manifest(void)
{
    Suite *suite = suite_create("manifest");
    TCase *tests = tcase_create("manifest");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_manifest_cannot_exceed_the_supervisor_limit);
    tcase_add_test(tests, a_manifest_needs_adopt_to_take_a_child_of_another_supervisor);
    tcase_add_test(tests, an_omitted_setting_is_reset_only_if_a_manifest_set_it);
    tcase_add_test(tests, a_setting_confirmed_by_a_put_is_not_reset_by_a_manifest);
    tcase_add_test(tests, pruned_children_do_not_count_against_max_children);
    tcase_add_test(tests, a_max_children_that_a_manifest_takes_back_does_not_limit_it);
    tcase_add_test(tests, a_cluster_without_a_name_refuses_a_manifest_for_a_named_one);
    suite_add_tcase(suite, tests);
    return suite;
}
