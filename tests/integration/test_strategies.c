/* one_for_all and rest_for_one, over nodes: what stops and starts in which order, whoever leads. */
#include "lib/base/message.h"
#include "tests/integration/cores_rig.h"
#include "tests/integration/test_supervision.h"
#include <signal.h>
#include <string.h>

static struct rig *rig;

static void set_up(void)
{
    rig = rig_new(3);
}

static void tear_down(void)
{
    rig_free(rig);
}

#define KIND(name) BROOD__CHILD_REQUEST__KIND__##name

static void three(const char *strategy)
{
    static const char *const names[] = {"db", "cache", "web"};
    g_autofree char *json = g_strdup_printf("{'strategy':'%s'}", strategy);
    rig_supervisor(rig, json);
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        ck_assert_int_eq(rig_do(rig, rig_child(names[i], "{}")), FAULT_NONE);
        ck_assert_str_eq(rig_state(rig, names[i]), "running");
    }
    rig_expect(rig, "+db +cache +web");
}

static void ck_running(const char *const *names)
{
    for (; *names != NULL; names++)
        ck_assert_str_eq(rig_state(rig, *names), "running");
    ck_assert_int_eq(state_supervisor(rig->state, "shop")->step, SIBLINGS_IDLE);
}
#define ck_all_running() ck_running((const char *const[]){"db", "cache", "web", NULL})

static unsigned supervisor_events(const char *type)
{
    const struct events *events = state_events(rig->state);
    unsigned count = 0;
    for (uint64_t i = events_first_position(events); i < events_end_position(events); i++) {
        const struct event *event = events_at(events, i);
        count += event->topic == BROOD__EVENT__TOPIC__APPLICATION && strcmp(event->type, type) == 0;
    }
    return count;
}

START_TEST(one_for_all_stops_in_reverse_order_and_starts_in_order)
{
    three("one_for_all");
    ck_assert_str_ne(rig_get(rig, "db")->node, rig_get(rig, "web")->node);
    rig_end(rig, "cache", 1, 0);
    rig_expect(rig, "-web -db +db +cache +web");
    ck_all_running();
    ck_assert_uint_eq(supervisor_events("restarting"), 1);
    ck_assert_uint_eq(supervisor_events("starting"), 1);
}
END_TEST

START_TEST(rest_for_one_does_not_restart_earlier_siblings)
{
    three("rest_for_one");
    uint64_t fence = child_fencing_token(rig_get(rig, "db"));
    rig_end(rig, "cache", 1, 0);
    rig_expect(rig, "-web +cache +web");
    rig_end(rig, "web", 1, 0);
    rig_expect(rig, "+web");
    ck_assert_uint_eq(child_fencing_token(rig_get(rig, "db")), fence);
    rig_end(rig, "db", 1, 0);
    rig_expect(rig, "-web -cache +db +cache +web");
    ck_all_running();
}
END_TEST

START_TEST(siblings_are_stopped_one_at_a_time)
{
    three("one_for_all");
    rig->stubborn = true;
    rig_end(rig, "db", -1, SIGKILL);
    rig_expect(rig, "-web");
    rig_wait(rig, 60000);
    rig_expect(rig, ""); /* however long it takes */
    rig_end(rig, "web", 0, 0);
    rig_expect(rig, "-cache");
    rig_end(rig, "cache", 0, 0);
    rig_expect(rig, "+db +cache +web");
    ck_all_running();
}
END_TEST

START_TEST(a_new_leader_resumes_a_sibling_restart_at_any_step)
{
    three("one_for_all");
    rig->stubborn = true;
    rig_change_leader(rig, false);
    rig_end(rig, "db", -1, SIGKILL);
    rig_expect(rig, "-web");
    rig_change_leader(rig, true);
    rig_settle(rig);
    rig_expect(rig, "");
    rig_end(rig, "web", 0, 0);
    rig_expect(rig, "-cache");
    rig_change_leader(rig, true);
    rig_end(rig, "cache", 0, 0);
    rig_expect(rig, "+db +cache +web");
    ck_all_running();
}
END_TEST

START_TEST(a_death_during_a_plan_merges_into_it)
{
    three("one_for_all");
    rig->stubborn = true;
    rig_end(rig, "db", 1, 0);
    rig_expect(rig, "-web");
    rig_end(rig, "cache", 1, 0); /* its turn had not come */
    rig_expect(rig, "");
    rig_end(rig, "web", 0, 0);
    rig_expect(rig, "+db +cache +web");
    ck_all_running();
    ck_assert_uint_eq(supervisor_events("restarting"), 1);
}
END_TEST

START_TEST(a_failure_during_a_sibling_restart_stops_the_started_siblings)
{
    three("one_for_all");
    rig->fails = "web"; /* the last one: the others run by then */
    rig_end(rig, "cache", 1, 0);
    rig->fails = NULL;
    rig_wait(rig, 5000);
    ck_assert_ptr_nonnull(strstr(rig->log->str, "-web -db +db +cache +web -cache -db"));
    ck_all_running();
}
END_TEST

START_TEST(losing_a_node_restarts_the_siblings_of_its_children)
{
    three("one_for_all");
    g_autofree char *node = g_strdup(rig_get(rig, "web")->node);
    rig_lose(rig, node);
    rig_expect(rig, "-cache -db +db +cache +web");
    ck_all_running();
    ck_assert_str_ne(rig_get(rig, "web")->node, node);
}
END_TEST

START_TEST(a_request_for_one_child_does_not_restart_its_siblings)
{
    three("one_for_all");
    ck_assert_int_eq(rig_do(rig, child_request("web", KIND(RESTART), NULL)), FAULT_NONE);
    rig_expect(rig, "-web +web");
    ck_assert_int_eq(rig_do(rig, child_request("db", KIND(MOVE), NULL)), FAULT_NONE);
    rig_expect(rig, "-db +db");
    ck_assert_int_eq(rig_do(rig, rig_child("web", "{'env':{'A':'b'}}")), FAULT_NONE);
    rig_expect(rig, "-web +web");
    ck_assert_int_eq(
        rig_do(rig, node_change(rig_get(rig, "cache")->node, BROOD__NODE_CHANGE__KIND__DRAIN)),
        FAULT_NONE);
    ck_assert_ptr_nonnull(strstr(rig->log->str, "+cache"));
    ck_assert_uint_eq(supervisor_events("restarting"), 0);
    g_string_truncate(rig->log, 0);
    ck_assert_int_eq(rig_do(rig, child_request("web", KIND(STOP), NULL)), FAULT_NONE);
    rig_expect(rig, "-web");
    rig_end(rig, "db", 1, 0); /* what was asked to be stopped stays so */
    rig_expect(rig, "-cache +db +cache");
    ck_assert_int_eq(rig_do(rig, child_request("web", KIND(START), NULL)), FAULT_NONE);
    rig_expect(rig, "+web");
    ck_assert_int_eq(rig_do(rig, child_request("cache", KIND(REMOVE), NULL)), FAULT_NONE);
    rig_expect(rig, "-cache");
    ck_running((const char *const[]){"db", "web", NULL});
    ck_assert_uint_eq(supervisor_events("restarting"), 1);
}
END_TEST

START_TEST(requests_during_a_sibling_restart_take_effect)
{
    three("one_for_all");
    rig->stubborn = true;
    rig_end(rig, "db", 1, 0);
    rig_expect(rig, "-web");
    ck_assert_int_eq(rig_do(rig, child_request("cache", KIND(STOP), NULL)), FAULT_NONE);
    rig_expect(rig, ""); /* its later sibling has to exit first */
    ck_assert_int_eq(rig_do(rig, child_request("db", KIND(REMOVE), NULL)), FAULT_NONE);
    ck_assert_int_eq(rig_do(rig, rig_child("late", "{}")), FAULT_NONE);
    rig_expect(rig, ""); /* while others stop nothing starts */
    rig_end(rig, "web", 0, 0);
    rig_expect(rig, "-cache");
    rig_end(rig, "cache", 0, 0);
    rig_expect(rig, "+web +late");
    ck_assert_str_eq(rig_state(rig, "cache"), "stopped");
    ck_running((const char *const[]){"web", "late", NULL});
}
END_TEST

START_TEST(children_of_one_manifest_start_in_its_order)
{
    static const char *const names[] = {"zeta", "alpha", "mid"};
    Brood__Command *command = put_supervisor("shop", -1);
    command->put_supervisor->spec->has_strategy = true;
    command->put_supervisor->spec->strategy = BROOD__APPLICATION_SETTINGS__STRATEGY__REST_FOR_ONE;
    ck_assert_int_eq(rig_do(rig, command), FAULT_NONE);
    command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_APPLY_MANIFEST;
    command->apply_manifest = g_new(Brood__ApplyManifest, 1);
    brood__apply_manifest__init(command->apply_manifest);
    command->apply_manifest->release = message_new(&brood__release__descriptor);
    command->apply_manifest->n_children = G_N_ELEMENTS(names);
    command->apply_manifest->children = g_new0(Brood__ChildSpec *, G_N_ELEMENTS(names));
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        Brood__Command *child = rig_child(names[i], "{}");
        command->apply_manifest->children[i] = g_steal_pointer(&child->put_child->spec);
        child->kind_case = BROOD__COMMAND__KIND__NOT_SET;
        brood__put_child__free_unpacked(g_steal_pointer(&child->put_child), NULL);
        brood__command__free_unpacked(child, NULL);
    }
    ck_assert_int_eq(rig_do(rig, command), FAULT_NONE);
    rig_expect(rig, "+zeta +alpha +mid");
    rig_end(rig, "alpha", 1, 0);
    rig_expect(rig, "-mid +alpha +mid");
}
END_TEST

START_TEST(a_plan_keeps_the_minimum_delay_and_the_retries_of_the_child_that_ended)
{
    three("one_for_all");
    ck_assert_int_eq(rig_do(rig, rig_child("web", "{'retries':1,'backoff':{'min_ms':3000}}")),
                     FAULT_NONE);
    rig_end(rig, "web", 1, 0);
    rig_wait(rig, 2999);
    rig_expect(rig, "-cache -db");
    rig_wait(rig, 1);
    rig_expect(rig, "+db +cache +web");
    rig_end(rig, "web", 1, 0);
    rig_wait(rig, 60000);
    rig_expect(rig, "");
    ck_assert_str_eq(rig_state(rig, "web"), "failed");
    ck_assert_str_eq(rig_state(rig, "db"), "running");
}
END_TEST

START_TEST(a_plan_waits_out_the_back_off_of_the_child_that_ended)
{
    three("one_for_all");
    rig_end(rig, "web", 1, 0);
    rig_expect(rig, "-cache -db +db +cache +web"); /* the first time at once */
    rig_wait(rig, 50);
    rig_end(rig, "web", 1, 0);
    rig_expect(rig, "-cache -db");
    ck_assert_str_eq(rig_state(rig, "db"), "backoff");
    ck_assert_str_eq(rig_get(rig, "db")->reason, "'web' has terminated: exited with code 1");
    ck_assert_str_eq(rig_state(rig, "web"), "pending");
    rig_change_leader(rig, true);
    rig_wait(rig, 99);
    rig_expect(rig, "");
    rig_wait(rig, 1);
    rig_expect(rig, "+db +cache +web");
    rig_wait(rig, 20000); /* it runs long enough: what was is forgotten */
    rig_end(rig, "web", 1, 0);
    rig_expect(rig, "-cache -db +db +cache +web");
    ck_assert_uint_eq(child_restarts(rig_get(rig, "web")), 3);
    ck_assert_uint_eq(child_restarts(rig_get(rig, "db")), 0);
}
END_TEST

START_TEST(siblings_start_without_a_child_that_has_failed_permanently)
{
    rig_supervisor(rig, "{'strategy':'one_for_all','max_restarts':2,'max_seconds':600}");
    for (const char *const *name = (const char *const[]){"db", "cache", "web", NULL}; *name != NULL;
         name++) {
        ck_assert_int_eq(rig_do(rig, rig_child(*name, "{}")), FAULT_NONE);
    }
    rig->fails = "cache";
    rig_end(rig, "cache", 1, 0); /* the first; its two starts after that fail */
    rig_wait(rig, 60000);
    ck_assert_str_eq(rig_state(rig, "cache"), "failed");
    ck_running((const char *const[]){"db", "web", NULL});
    rig->fails = NULL;
    g_string_truncate(rig->log, 0);
    ck_assert_int_eq(rig_do(rig, child_request("cache", KIND(START), NULL)), FAULT_NONE);
    rig_expect(rig, "+cache");
    rig->fails = "db";
    rig->fails_permanently = true;
    rig_end(rig, "web", 1, 0);
    rig_wait(rig, 60000); /* it has run, so it is tried as often as its supervisor allows */
    ck_assert(g_str_has_prefix(rig->log->str, "-cache -db +db +db +db +db"));
    ck_assert(g_str_has_suffix(rig->log->str, "+db +cache +web"));
    ck_assert_str_eq(rig_state(rig, "db"), "failed");
    ck_running((const char *const[]){"cache", "web", NULL});
}
END_TEST

START_TEST(a_temporary_child_stops_with_its_siblings_and_is_not_started_again)
{
    three("one_for_all");
    ck_assert_int_eq(rig_do(rig, rig_child("once", "{'restart':'temporary'}")), FAULT_NONE);
    rig_expect(rig, "+once");
    rig_end(rig, "db", 1, 0);
    rig_expect(rig, "-once -web -cache +db +cache +web");
    ck_assert_str_eq(rig_state(rig, "once"), "failed");
    ck_assert_str_eq(rig_get(rig, "once")->reason, "it was stopped with its siblings");
}
END_TEST

START_TEST(an_unplaceable_child_blocks_the_start_of_later_siblings)
{
    three("one_for_all");
    ck_assert_int_eq(rig_do(rig, rig_child("cache", "{'placement':{'require':['disk == none']}}")),
                     FAULT_NONE); /* it needs no restart for that */
    rig_expect(rig, "");
    rig_end(rig, "db", 1, 0);
    rig_expect(rig, "-web -cache +db");
    ck_assert_ptr_nonnull(strstr(rig_get(rig, "cache")->reason, "no node fits"));
    ck_assert_str_eq(rig_get(rig, "web")->reason,
                     "waiting for its turn to start: 'db' has terminated: exited with code 1");
    ck_assert_int_eq(rig_do(rig, rig_child("cache", "{}")), FAULT_NONE);
    rig_expect(rig, "+cache +web");
    ck_all_running();
}
END_TEST

START_TEST(a_sibling_restart_waits_for_a_held_child_on_a_lost_node)
{
    three("one_for_all");
    ck_assert_int_eq(rig_do(rig, rig_child("late", "{'partition':'hold'}")), FAULT_NONE);
    rig_expect(rig, "+late");
    g_autofree char *node = g_strdup(rig_get(rig, "late")->node);
    rig_lose(rig, node); /* with one of the three, which has ended by that */
    ck_assert_str_eq(rig_state(rig, "late"), "unknown");
    rig_expect(rig, "");
    rig_wait(rig, 600000);
    rig_expect(rig, "");
    ck_assert_int_eq(rig_do(rig, node_change(node, BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD)),
                     FAULT_NONE);
    rig_wait(rig, 1000);
    ck_assert_ptr_nonnull(strstr(rig->log->str, "+db +cache +web +late"));
    ck_all_running();
}
END_TEST

START_TEST(a_child_that_ends_too_often_on_one_node_is_tried_on_another)
{
    rig_supervisor(rig, "{'strategy':'one_for_all'}");
    ck_assert_int_eq(
        rig_do(rig, rig_child("db", "{'restart_limit':{'max':2},'backoff':{'initial_ms':0}}")),
        FAULT_NONE);
    g_autofree char *node = g_strdup(rig_get(rig, "db")->node);
    for (int i = 0; i < 2; i++) {
        rig_end(rig, "db", 1, 0);
        ck_assert_str_eq(rig_get(rig, "db")->node, node);
    }
    rig_end(rig, "db", 1, 0);
    rig_wait(rig, 1000); /* the shortest delay of a crash loop */
    ck_assert_str_ne(rig_get(rig, "db")->node, node);
}
END_TEST

START_TEST(a_new_strategy_applies_from_the_next_exit)
{
    three("one_for_one");
    rig_end(rig, "db", 1, 0);
    rig_expect(rig, "+db");
    rig_supervisor(rig, "{'strategy':'one_for_all'}");
    rig_expect(rig, "");
    rig_wait(rig, 20000);
    rig_end(rig, "db", 1, 0);
    rig_expect(rig, "-web -cache +db +cache +web");
    rig->stubborn = true;
    rig_end(rig, "web", 1, 0);
    rig_wait(rig, 100);
    rig_expect(rig, "-cache");
    rig_supervisor(rig, "{'strategy':'one_for_one'}"); /* in the middle of it */
    rig_expect(rig, "+web");
    rig_end(rig, "cache", 0, 0);
    rig_expect(rig, "+cache");
    ck_all_running();
}
END_TEST

START_TEST(a_supervisor_removed_during_a_restart_stops_in_order)
{
    three("one_for_all");
    rig->stubborn = true;
    rig_end(rig, "db", 1, 0);
    rig_expect(rig, "-web");
    ck_assert_int_eq(rig_do(rig, delete_supervisor("shop")), FAULT_NONE);
    rig_expect(rig, "");
    rig_end(rig, "web", 0, 0);
    rig_expect(rig, "-cache");
    rig_end(rig, "cache", 0, 0);
    ck_assert_ptr_null(state_supervisor(rig->state, "shop"));
}
END_TEST

TCase *strategy_tests(void)
{
    TCase *tests = tcase_create("strategies");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, one_for_all_stops_in_reverse_order_and_starts_in_order);
    tcase_add_test(tests, rest_for_one_does_not_restart_earlier_siblings);
    tcase_add_test(tests, siblings_are_stopped_one_at_a_time);
    tcase_add_test(tests, a_new_leader_resumes_a_sibling_restart_at_any_step);
    tcase_add_test(tests, a_death_during_a_plan_merges_into_it);
    tcase_add_test(tests, a_failure_during_a_sibling_restart_stops_the_started_siblings);
    tcase_add_test(tests, losing_a_node_restarts_the_siblings_of_its_children);
    tcase_add_test(tests, a_request_for_one_child_does_not_restart_its_siblings);
    tcase_add_test(tests, requests_during_a_sibling_restart_take_effect);
    tcase_add_test(tests, children_of_one_manifest_start_in_its_order);
    tcase_add_test(tests, a_plan_keeps_the_minimum_delay_and_the_retries_of_the_child_that_ended);
    tcase_add_test(tests, a_plan_waits_out_the_back_off_of_the_child_that_ended);
    tcase_add_test(tests, siblings_start_without_a_child_that_has_failed_permanently);
    tcase_add_test(tests, a_temporary_child_stops_with_its_siblings_and_is_not_started_again);
    tcase_add_test(tests, an_unplaceable_child_blocks_the_start_of_later_siblings);
    tcase_add_test(tests, a_sibling_restart_waits_for_a_held_child_on_a_lost_node);
    tcase_add_test(tests, a_child_that_ends_too_often_on_one_node_is_tried_on_another);
    tcase_add_test(tests, a_new_strategy_applies_from_the_next_exit);
    tcase_add_test(tests, a_supervisor_removed_during_a_restart_stops_in_order);
    return tests;
}
