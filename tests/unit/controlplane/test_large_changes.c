/* Changes that are too large for one turn of the loop are divided or refused. */
#include "controlplane/decide/command_weight.h"
#include "controlplane/decide/rollout_timers.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/workloads.h"
#include "tests/unit/controlplane/decisions.h"

#define DO(command) ck_assert_int_eq(apply_code(state, command), FAULT_NONE)
#define EXCEEDS(command) ck_assert_int_eq(apply_code(state, command), FAULT_LIMIT)

/* A release for the supervisor "big", with a manifest for each of `count` entries. */
static Brood__Command *entries(const char *prefix, unsigned count, const char *fields)
{
    g_autoptr(GString) text = g_string_new(NULL);
    for (unsigned i = 0; i < count; i++)
        g_string_append_printf(
            text, "%s{'application':'big','children':[{'name':'%s%u','command':['x']%s}]}",
            i > 0 ? "," : "", prefix, i, fields);
    return apply_manifest("{'manifests':[%s]}", text->str);
}

/* A tick of a leader that has just been elected. Returns whether it had anything to do. */
static bool continue_work(void)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    struct rollout_timers *timers = rollout_timers_new();
    rollout_timers_tick(timers, state, 0, commands);
    rollout_timers_free(timers);
    reconciler_continue_deletion(state, commands);
    EACH_POINTER (Brood__Command, command, commands)
        DO(command);
    return commands->len > 0;
}

START_TEST(a_large_release_begins_in_batches)
{
    DO(entries("web", 3, ",'count':800"));
    ck_assert_uint_eq(state_child_count(state), 0);
    ck_assert(continue_work());
    ck_assert_uint_eq(state_child_count(state), LIMIT_COMMAND_CHILDREN);
    DO(assign(state, "web0-0", NULL)); /* a light command does not continue it */
    ck_assert_uint_eq(state_child_count(state), LIMIT_COMMAND_CHILDREN);
    ck_assert(continue_work());
    ck_assert(continue_work());
    ck_assert_uint_eq(state_child_count(state), 2400);
    ck_assert(!continue_work());
}
END_TEST

START_TEST(a_step_does_not_miss_its_deadline_while_it_is_deferred)
{
    DO(entries("web", 2, ",'count':600"));
    uint64_t number = state_index(state);
    DO(rollout_timeout(number, 0, number));
    ck_assert(continue_work());
    ck_assert_uint_eq(state_child_count(state), 1200);
    ck_assert_uint_eq(state_rollout(state, number)->head->n_failing, 0);
    DO(rollout_timeout(number, 0, state_index(state)));
    ck_assert_uint_gt(state_rollout(state, number)->head->n_failing, 0);
}
END_TEST

START_TEST(a_deadline_does_not_run_while_a_start_awaits_admission)
{
    add_node("n1", "a");
    DO(apply_manifest("{'update':{'deadline_ms':1000},"
                      "'children':[{'name':'web','count':1,'command':['x']}]}"));
    DO(assign(state, "web-0", "n1"));
    g_autoptr(GPtrArray) commands = g_ptr_array_new_with_free_func(message_free);
    struct rollout_timers *timers = rollout_timers_new();
    uint64_t now_ms = 0;
    for (int is_waiting = 1; is_waiting >= 0; is_waiting--) {
        Brood__Command *command = report(state, "web-0", BROOD__CHILD_STATE__STARTING, false);
        Brood__ChildStatus *status = command->report->report->children[0];
        MESSAGE_SET(status, incarnation, !is_waiting);
        MESSAGE_SET(status, awaits_admission, is_waiting);
        DO(command);
        for (int i = 0; i < 30; i++, now_ms += 100)
            rollout_timers_tick(timers, state, now_ms, commands);
        ck_assert((commands->len == 0) == is_waiting);
    }
    rollout_timers_free(timers);
}
END_TEST

/* The batch is full after db-n1, and the creation of db-n2 needs no slot. */
START_TEST(a_batch_does_not_separate_replicas_that_share_a_slot)
{
    add_node("n1", "a");
    add_node("n2", "a");
    add_node("n3", "a");
    DO(apply_manifest("{'children':[{'name':'db','count':'per_node','command':['1'],"
                      "'placement':{'require':['node != n2']}}]}"));
    round_at(1000);
    DO(apply_manifest(
        "{'manifests':[{'children':[{'name':'a','count':%d,'command':['x']}]},"
        "{'update':{},'children':[{'name':'db','count':'per_node','command':['2']}]}]}",
        LIMIT_COMMAND_CHILDREN - 1));
    ck_assert(continue_work());
    continue_work();
    ck_assert_int_eq(state_step(state, "db-n1")->state, STEP(STARTING));
    ck_assert_int_eq(state_step(state, "db-n3")->state, STEP(STARTING));
}
END_TEST

START_TEST(a_large_supervisor_is_deleted_in_batches)
{
    DO(entries("a", 1, ",'count':1000"));
    DO(entries("z", 1, ",'count':0"));
    if (_i == 1) {
        DO(entries("b", 600, ""));
        DO(entries("c", 600, ""));
    }
    DO(delete_supervisor("big"));
    ck_assert_uint_eq(state_service_count(state), 1);
    ck_assert(state_supervisor(state, "big")->removing);
    g_autoptr(GPtrArray) late = g_ptr_array_new();
    reconciler_continue_deletion(state, late);
    for (int i = 0; i <= _i; i++)
        ck_assert(continue_work());
    ck_assert_ptr_null(state_supervisor(state, "big"));
    ck_assert_uint_eq(state_service_count(state) + state_child_count(state), 0);
    DO(put_supervisor("big", -1));
    ck_assert_int_eq(apply_code(state, late->pdata[0]), FAULT_PRECONDITION);
}
END_TEST

START_TEST(a_deletion_that_only_waits_for_processes_is_not_repeated)
{
    add_node("n1", "a");
    DO(entries("a", 1, ""));
    round_at(1000);
    DO(delete_supervisor("big"));
    ck_assert_ptr_nonnull(state_supervisor(state, "big"));
    ck_assert(!continue_work());
}
END_TEST

START_TEST(per_node_replicas_count_towards_the_limit_of_a_release)
{
    for (unsigned i = 0; i < 100; i++) {
        g_autofree char *name = g_strdup_printf("n%u", i);
        add_node(name, "a");
    }
    EXCEEDS(entries("a", LIMIT_RELEASE_CHILDREN / 100 + 1, ",'count':'per_node'"));
    ck_assert_uint_eq(state_service_count(state), 0);
    DO(entries("a", LIMIT_RELEASE_CHILDREN / 100, ",'count':'per_node'"));
}
END_TEST

START_TEST(the_specs_of_a_release_have_a_limit_in_bytes)
{
    g_autofree char *value = g_strnfill((LIMIT_RELEASE_MIB << 20) / 100, 'x');
    g_autofree char *fields = g_strdup_printf(",'env':{'A':'%s'}", value);
    EXCEEDS(entries("a", 100, fields));
    DO(entries("a", 99, fields));
}
END_TEST

START_TEST(pruning_has_the_limit_of_a_release)
{
    static const char empty[] =
        "{'application':'big','prune':true,'allow_empty':true,'children':[]}";
    DO(entries("a", LIMIT_RELEASE_ENTRIES / 2, ""));
    DO(entries("b", LIMIT_RELEASE_ENTRIES / 2, ""));
    DO(entries("c", 1, ""));
    EXCEEDS(apply_manifest(empty));
    DO(service_request("{'name':'c0','kind':'remove'}"));
    DO(apply_manifest(empty));
    while (continue_work()) {}
    ck_assert_uint_eq(state_child_count(state), 0);
}
END_TEST

static Brood__Command *stop_all(void)
{
    Brood__Command *command = put_supervisor("big", -1);
    MESSAGE_SET(command->put_supervisor->spec, on_limit,
                BROOD__APPLICATION_SETTINGS__ON_LIMIT__STOP_ALL);
    return command;
}

START_TEST(a_supervisor_that_stops_all_its_children_has_a_limit)
{
    DO(entries("a", LIMIT_COUPLED_CHILDREN / 1000, ",'count':1000"));
    while (continue_work()) {}
    DO(stop_all());
    EXCEEDS(entries("b", 1, ""));
    DO(put_supervisor("big", -1));
    DO(entries("b", 1, ""));
    EXCEEDS(stop_all());
}
END_TEST

static void reconcile(void)
{
    guint commands;
    do {
        commands = round_at(1000);
    } while (commands > 0 || reconciler_has_work(reconciler));
}

START_TEST(thousands_of_unplaced_children_are_all_found_and_retried)
{
    DO(entries("a", 5, ",'count':850"));
    while (continue_work()) {}
    observe();
    reconciler_rebuild(reconciler, state);
    reconcile();
    ck_assert(state_child(state, "a4-99")->no_node_fits);
    add_node("n1", "a");
    add_node("n2", "a");
    reconcile();
    ck_assert_uint_eq(state_node_child_count(state, "n1") + state_node_child_count(state, "n2"),
                      4250);
}
END_TEST

START_TEST(a_drain_shares_a_search_only_between_children_with_the_same_demands)
{
    add_node("n3", "a");
    add_child("a", "node == n3", NULL);
    add_child("b", "node != n1", NULL);
    add_child("c", "node != n1", NULL);
    add_child("d", "node != n2", NULL);
    round_at(1000);
    add_node("n1", "a");
    add_node("n2", "a");
    Brood__DrainRequest request = BROOD__DRAIN_REQUEST__INIT;
    message_autofree Brood__DrainPlan *plan = drain_plan(state, state_node(state, "n3"), &request);
    ck_assert_uint_eq(plan->n_steps, 4);
    for (size_t i = 0; i < plan->n_steps; i++)
        ck_assert((plan->steps[i]->action == BROOD__DRAIN_STEP__ACTION__MOVE) == (i > 0));
}
END_TEST

/* Frees the command. */
static size_t weigh(Brood__Command *command)
{
    size_t weight = command_own_weight(command);
    if (weight == 0) weight = command_weight(state, command);
    message_free(command);
    return weight;
}

START_TEST(a_small_command_weighs_as_much_as_its_effects)
{
    add_node("n1", "a");
    ck_assert_uint_ge(weigh(entries("a", 1, ",'count':100")), 100);
    DO(entries("a", 1, ",'count':100"));
    round_at(1000);
    ck_assert_uint_ge(weigh(entries("a", 1, ",'count':0")), 100);
    ck_assert_uint_ge(weigh(service_request("{'name':'a0','kind':'stop'}")), 100);
    ck_assert_uint_ge(weigh(forced_drain("n1")), 100);
    ck_assert_uint_ge(weigh(delete_supervisor("big")), 100);
    ck_assert_uint_eq(weigh(register_node("new", "new", "boot")), 1);
    ck_assert_uint_eq(weigh(put_child("b", "x")), 1);
}
END_TEST

TCase *large_change_tests(void)
{
    TCase *tests = tcase_create("large changes");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 300);
    tcase_add_test(tests, a_large_release_begins_in_batches);
    tcase_add_test(tests, a_step_does_not_miss_its_deadline_while_it_is_deferred);
    tcase_add_test(tests, a_deadline_does_not_run_while_a_start_awaits_admission);
    tcase_add_test(tests, a_batch_does_not_separate_replicas_that_share_a_slot);
    tcase_add_loop_test(tests, a_large_supervisor_is_deleted_in_batches, 0, 2);
    tcase_add_test(tests, a_deletion_that_only_waits_for_processes_is_not_repeated);
    tcase_add_test(tests, per_node_replicas_count_towards_the_limit_of_a_release);
    tcase_add_test(tests, the_specs_of_a_release_have_a_limit_in_bytes);
    tcase_add_test(tests, pruning_has_the_limit_of_a_release);
    tcase_add_test(tests, a_supervisor_that_stops_all_its_children_has_a_limit);
    tcase_add_test(tests, thousands_of_unplaced_children_are_all_found_and_retried);
    tcase_add_test(tests, a_drain_shares_a_search_only_between_children_with_the_same_demands);
    tcase_add_test(tests, a_small_command_weighs_as_much_as_its_effects);
    return tests;
}
