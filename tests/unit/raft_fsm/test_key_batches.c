/* The pace at which the keys of an on-demand service are replaced. There is one node. */
#include "lib/base/message.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/views/application_views.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define KEYS 150
#define BATCH 64
#define ON_DEMAND "'count':'on_demand','on_demand':{'max_running':2000}"

static const struct rollout *rollout(void)
{
    return state_rollout(state, current);
}

static size_t count_of(Brood__RolloutStep__State wanted)
{
    return rollout()->by_state[wanted];
}
#define EXPECT_STEPS(starting, watching)                                                           \
    ck_assert_msg(                                                                                 \
        count_of(STEP(STARTING)) == (starting) && count_of(STEP(WATCHING)) == (watching),          \
        "%zu start, and %zu are watched", count_of(STEP(STARTING)), count_of(STEP(WATCHING)))

/* Calls `action` for the first `limit` of the steps that are in this state now. */
static void for_steps(Brood__RolloutStep__State wanted, size_t limit, void (*action)(const char *))
{
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_IN (const struct step, step, rollout()->steps, rollout()->step_count)
        if (step->state == wanted && names->len < limit)
            g_ptr_array_add(names, g_strdup(step->name));
    EACH_POINTER (const char, name, names)
        action(name);
}

static void start_all(void)
{
    for_steps(STEP(STARTING), SIZE_MAX, bring_up);
}

static void pass_all(void)
{
    start_all();
    DO(rollout_timeout(current, state_index(state), 0));
}

static void wake_keys(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        g_autofree char *key = g_strdup_printf("k%u", i), *name = key_name("web", key);
        DO(key_request(key, false));
        bring_up(name);
    }
    Brood__Command *command = sweep_command();
    command->at_ms = state_steady_ms(state) + WORKER_SETTLE_MS;
    DO(command);
}

static void set_up_service(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    deploy(web_with(1, ON_DEMAND));
}

START_TEST(a_release_a_restart_and_a_rollback_try_three_keys_and_then_keep_a_batch_starting)
{
    wake_keys(KEYS);
    DO(_i == 1 ? WEB("'restart'") : web_with(2, ON_DEMAND));
    if (_i == 2) {
        settle();
        DO(rollback_request("web", 0));
    }
    EXPECT_STEPS(3, 0);
    start_all();
    EXPECT_STEPS(0, 3);
    pass_all();
    EXPECT_STEPS(BATCH, 0);
    for_steps(STEP(STARTING), 10, bring_up);
    EXPECT_STEPS(BATCH, 10);
    start_all();
    start_all();
    start_all();
    EXPECT_STEPS(0, KEYS - 3);
    pass_all();
    ck_assert_int_eq(rollout()->head->state, ROLLOUT(SUCCEEDED));
}
END_TEST

START_TEST(one_key_goes_ahead_if_few_are_awake)
{
    wake_keys(10);
    DO(web_with(2, ON_DEMAND));
    EXPECT_STEPS(1, 0);
    pass_all();
    EXPECT_STEPS(3, 0);
    pass_all();
    EXPECT_STEPS(6, 0);
}
END_TEST

START_TEST(a_max_parallel_that_is_given_is_kept_even_if_it_is_the_default)
{
    wake_keys(40);
    if (_i == 0) {
        DO(WEB("'restart','pace':{'max_parallel':1}"));
    } else {
        deploy(web_with(1, ON_DEMAND ",'update':{'max_parallel':1}"));
        DO(WEB("'restart'"));
    }
    for (int i = 0; i < 6; i++) {
        EXPECT_STEPS(1, 0);
        pass_all();
    }
}
END_TEST

START_TEST(a_service_shows_the_number_of_keys_that_are_replaced_at_a_time)
{
    deploy(web_with(1, _i == 0 ? ON_DEMAND ",'update':{'stable_ms':1}"
                               : ON_DEMAND ",'update':{'max_parallel':1}"));
    message_autofree Brood__Service *shown = workload_describe(state, state_workload(state, "web"));
    ck_assert_uint_eq(shown->update->max_parallel, _i == 0 ? BATCH : 1);
}
END_TEST

START_TEST(a_faulty_release_reaches_three_keys_which_its_rollback_replaces_together)
{
    wake_keys(KEYS);
    DO(web_with(2, ON_DEMAND));
    start_all();
    for_steps(STEP(WATCHING), 3, crash);
    ck_assert(rollout_is_rollback(rollout()));
    ck_assert_uint_eq(rollout()->step_count, 3);
    EXPECT_STEPS(3, 0);
}
END_TEST

START_TEST(failures_end_the_batches_and_fail_the_release_although_a_key_hangs)
{
    wake_keys(KEYS);
    DO(web_with(2, ON_DEMAND));
    pass_all();
    for_steps(STEP(STARTING), 1, bring_up);
    for_steps(STEP(WATCHING), 1, crash);
    size_t waiting = count_of(STEP(WAITING));
    for_steps(STEP(STARTING), BATCH - 1, bring_up);
    ck_assert_uint_eq(count_of(STEP(WAITING)), waiting);
    /* 36 failures are the first to outvote the 3 passes and the 29 keys that are left. */
    for_steps(STEP(WATCHING), 34, crash);
    ck_assert(!rollout_is_rollback(rollout()));
    for_steps(STEP(WATCHING), 1, crash);
    ck_assert(rollout_is_rollback(rollout()));
}
END_TEST

static Brood__Command *three_entries(int number)
{
    return apply_manifest("{'application':'shop','children':[{'name':'first','command':['%d']},"
                          "{'name':'web','command':['%d']," ON_DEMAND "},"
                          "{'name':'last','command':['%d']}]}",
                          number, number, number);
}

START_TEST(keys_take_their_turn_in_the_order_of_the_manifest)
{
    deploy(three_entries(2));
    wake_keys(40);
    DO(three_entries(3));
    static const size_t rounds[] = {1, 3, 37, 1};
    for (size_t i = 0; i < G_N_ELEMENTS(rounds); i++) {
        EXPECT_STEPS(rounds[i], 0);
        pass_all();
    }
    ck_assert_int_eq(rollout()->head->state, ROLLOUT(SUCCEEDED));
}
END_TEST

Suite *suite_key_batches(void)
{
    Suite *suite = suite_create("key_batches");
    TCase *tests = tcase_create("key_batches");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_service, tear_down);
    tcase_add_loop_test(
        tests, a_release_a_restart_and_a_rollback_try_three_keys_and_then_keep_a_batch_starting, 0,
        3);
    tcase_add_test(tests, one_key_goes_ahead_if_few_are_awake);
    tcase_add_loop_test(tests, a_max_parallel_that_is_given_is_kept_even_if_it_is_the_default, 0,
                        2);
    tcase_add_loop_test(tests, a_service_shows_the_number_of_keys_that_are_replaced_at_a_time, 0,
                        2);
    tcase_add_test(tests, a_faulty_release_reaches_three_keys_which_its_rollback_replaces_together);
    tcase_add_test(tests, failures_end_the_batches_and_fail_the_release_although_a_key_hangs);
    tcase_add_test(tests, keys_take_their_turn_in_the_order_of_the_manifest);
    suite_add_tcase(suite, tests);
    return suite;
}
