/* Children that fit nowhere are placed once somebody has made room, and no node has changed. */
#include "controlplane/decide/scheduler.h"
#include "raft_fsm/store/era.h"
#include "tests/unit/controlplane/decisions.h"

static void settle(uint64_t at_ms)
{
    while (round_at(at_ms) > 0) {}
}

/* `count` children keep apart from 'b', which runs on the only node; then 'b' is removed. */
static void make_room_for(unsigned count)
{
    add_node("n1", "a");
    run_child(state, "b", "n1");
    add_child("picky", "gpu == yes", NULL);
    for (unsigned i = 0; i < count; i++) {
        g_autofree char *name = g_strdup_printf("a-%u", i);
        put_placed(name, BROOD__PLACEMENT__STRATEGY__SPREAD, NULL, "b");
    }
    settle(1000);
    ck_assert_ptr_null(state_child(state, "a-0")->node);
    apply_code(state, child_request("b", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    apply_code(state, report(state, "b", BROOD__CHILD_STATE__STOPPED, true));
    settle(1100);
}

static void expect_all_placed(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        g_autofree char *name = g_strdup_printf("a-%u", i);
        ck_assert_str_eq(state_child(state, name)->node, "n1");
    }
    ck_assert_ptr_null(state_child(state, "picky")->node);
}

START_TEST(a_few_waiting_children_are_placed_at_once)
{
    make_room_for(3);
    expect_all_placed(3);
}
END_TEST

START_TEST(many_waiting_children_are_placed_within_a_second)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    struct leases *leases = leases_new();
    make_room_for(200);
    reconciler_watch_nodes(reconciler, state, leases, 2000, commands);
    ck_assert_uint_eq(commands->len, 0);
    settle(2000);
    expect_all_placed(200);
    leases_free(leases);
}
END_TEST

/* The scheduler compares two nodes, or their refusals, with g_strcmp0. Counting the calls measures
 * its work independently of the machine's load. */
static unsigned comparisons;

int __real_g_strcmp0(const char *a, const char *b);
int __wrap_g_strcmp0(const char *a, const char *b);

int __wrap_g_strcmp0(const char *a, const char *b)
{
    comparisons++;
    return __real_g_strcmp0(a, b);
}

static unsigned comparisons_to_choose(const char *name)
{
    char reason[256];
    struct scheduler *scheduler = scheduler_new(state);
    comparisons = 0;
    scheduler_choose(scheduler, state_child(state, name), reason, sizeof reason);
    scheduler_free(scheduler);
    ck_assert_uint_gt(comparisons, 0);
    return comparisons;
}

/* A thousand such children once held the leader until its nodes' leases had run out. */
START_TEST(an_unplaceable_child_is_as_cheap_to_schedule_as_a_placeable_one)
{
    for (unsigned i = 0; i < 1000; i++) {
        g_autofree char *name = g_strdup_printf("n%u", i);
        add_node(name, "a");
    }
    add_child("somewhere", "zone == a", NULL);
    add_child("nowhere", "zone == z", NULL);
    unsigned fits = comparisons_to_choose("somewhere");
    ck_assert_uint_le(comparisons_to_choose("nowhere"), fits);
}
END_TEST

static void command_free(Brood__Command *command)
{
    brood__command__free_unpacked(command, NULL);
}

static bool is_third(void *data)
{
    return ++*(unsigned *)data % 3 == 0;
}

START_TEST(a_round_ends_when_its_time_is_up_and_the_next_one_goes_on)
{
    unsigned asked = 0;
    size_t placed = 0;
    add_node("n1", "a");
    for (unsigned i = 0; i < 7; i++) {
        g_autofree char *name = g_strdup_printf("a-%u", i);
        add_child(name, NULL, NULL);
    }
    observe();
    for (unsigned round = 0; round < 3; round++) {
        g_autoptr(GPtrArray) commands =
            g_ptr_array_new_with_free_func((GDestroyNotify)command_free);
        ck_assert(reconciler_has_work(reconciler));
        reconciler_step(reconciler, state, 1000, is_third, &asked, commands);
        ck_assert_uint_eq(commands->len, 1);
        placed += ((Brood__Command *)commands->pdata[0])->assign->n_items;
        ck_assert_uint_eq(placed, MIN(7, 3 * (round + 1)));
    }
    ck_assert(!reconciler_has_work(reconciler));
}
END_TEST

/* The node says that it runs `count` children, of which a recovered state knows nothing. */
static void come_back_with(const char *node, unsigned count)
{
    Brood__Command *command = register_node(node, node, "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->past = g_new(Brood__AgentPast, 1);
    brood__agent_past__init(registration->past);
    registration->n_children = count;
    registration->children = g_new0(Brood__LiveChild *, count);
    for (unsigned i = 0; i < count; i++) {
        Brood__LiveChild *live = registration->children[i] = g_new(Brood__LiveChild, 1);
        brood__live_child__init(live);
        live->name = g_strdup_printf("a-%u", i);
        live->has_epoch = true;
        live->epoch = 7;
    }
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void settle_era(void)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_SETTLE_ERA;
    command->settle_era = g_new(Brood__SettleEra, 1);
    brood__settle_era__init(command->settle_era);
    command->settle_era->number = state_era(state).number;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

/* Thousands may die at once: to look at all for each of them would hold the leader. */
START_TEST(the_death_of_a_process_from_before_a_recovery_concerns_its_own_child_alone)
{
    add_node("n1", "a");
    ck_assert_int_eq(apply_code(state, era_command_new(state, 1000, NULL)), FAULT_NONE);
    add_node("n1", "a");
    come_back_with("n2", 3);
    settle_era();
    ck_assert_int_eq(apply_code(state, put_settings("{'confirm_nodes':true}")), FAULT_NONE);
    for (unsigned i = 0; i < 3; i++) {
        g_autofree char *name = g_strdup_printf("a-%u", i);
        add_child(name, NULL, NULL);
    }
    settle(2000);
    ck_assert_ptr_null(state_child(state, "a-1")->node);
    Brood__Command *dead = report(state, "a-1", BROOD__CHILD_STATE__STOPPED, true);
    g_free(dead->report->node);
    dead->report->node = g_strdup("n2");
    dead->report->report->session = state_node(state, "n2")->session;
    dead->report->report->children[0]->epoch = 7;
    ck_assert_int_eq(apply_code(state, dead), FAULT_NONE);
    observe();
    g_autoptr(GPtrArray) work = reconciler_work(reconciler);
    ck_assert_uint_eq(work->len, 1);
    ck_assert_str_eq(work->pdata[0], "a-1");
    settle(2100);
    ck_assert_ptr_nonnull(state_child(state, "a-1")->node);
}
END_TEST

TCase *waiting_tests(void)
{
    TCase *tests = tcase_create("waiting");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_few_waiting_children_are_placed_at_once);
    tcase_add_test(tests, many_waiting_children_are_placed_within_a_second);
    tcase_add_test(tests, a_round_ends_when_its_time_is_up_and_the_next_one_goes_on);
    tcase_add_test(tests,
                   the_death_of_a_process_from_before_a_recovery_concerns_its_own_child_alone);
    tcase_add_test(tests, an_unplaceable_child_is_as_cheap_to_schedule_as_a_placeable_one);
    return tests;
}
