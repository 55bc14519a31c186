/* A node that is lost repeatedly: when it is avoided, for how long, and what it still receives.
 */
#include "controlplane/decide/bad_nodes.h"
#include "controlplane/decide/rebalance.h"
#include "lib/base/message.h"
#include "raft_fsm/store/penalties.h"
#include "tests/unit/controlplane/decisions.h"

static uint64_t now_ms;

static void apply_now(Brood__Command *command)
{
    MESSAGE_SET(command, at_ms, now_ms);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void set_up_nodes(void)
{
    set_up();
    now_ms = 1000000;
    add_node("n1", "a"), add_node("n2", "a");
}

static void lose(void)
{
    now_ms += 10000;
    apply_now(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
}

static void return_after(uint64_t ms)
{
    now_ms += ms;
    apply_now(register_node("n1", "n1", "boot"));
}

static void flap(unsigned times)
{
    for (unsigned i = 0; i < times; i++)
        lose(), return_after(1000);
}

/* Lets the leader decide `ms` later. */
static bool is_avoided_after(uint64_t ms)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    now_ms += ms;
    struct leases *leases = leases_new();
    bad_nodes_evaluate(state, leases, now_ms, commands);
    leases_free(leases);
    for (guint i = 0; i < commands->len; i++)
        apply_now(g_ptr_array_index(commands, i));
    return state_node(state, "n1")->condition == MACHINE(UNRELIABLE);
}

static void expect_period(uint64_t ms)
{
    ck_assert(is_avoided_after(ms - 1));
    ck_assert(!is_avoided_after(1));
}

START_TEST(the_period_begins_with_the_third_loss_and_doubles_up_to_a_limit)
{
    flap(2);
    ck_assert(!is_avoided_after(0));
    for (uint64_t ms = FLAPPING_FIRST_MS; ms <= 4 * FLAPPING_MAX_MS; ms *= 2) {
        flap(1);
        expect_period(MIN(ms, FLAPPING_MAX_MS));
    }
}
END_TEST

START_TEST(the_period_is_counted_from_the_return_and_survives_a_snapshot)
{
    flap(2), lose();
    ck_assert(is_avoided_after(3 * FLAPPING_FIRST_MS));
    return_after(0);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert(node_is_avoided(state_node(state, "n1")));
    expect_period(FLAPPING_FIRST_MS);
    flap(1);
    expect_period(2 * FLAPPING_FIRST_MS);
}
END_TEST

START_TEST(old_losses_are_forgotten)
{
    flap(2);
    now_ms += FLAPPING_MEMORY_MS;
    flap(2);
    ck_assert(!is_avoided_after(0));
    lose();
    return_after(FLAPPING_FIRST_MS + FLAPPING_MEMORY_MS + 1);
    ck_assert(!node_is_avoided(state_node(state, "n1")));
}
END_TEST

START_TEST(a_reboot_neither_counts_nor_ends_the_period)
{
    flap(3);
    apply_now(register_node("n1", "n1", "another boot"));
    expect_period(FLAPPING_FIRST_MS);
}
END_TEST

START_TEST(one_loss_of_a_connected_agent_is_enough)
{
    Brood__Command *command = node_change("n1", BROOD__NODE_CHANGE__KIND__LOST);
    command->node_change->reason = g_strdup("it does not receive its assignments");
    apply_now(command);
    return_after(1000);
    expect_period(FLAPPING_FIRST_MS);
}
END_TEST

START_TEST(an_operator_ends_the_period_and_resets_the_count)
{
    flap(3);
    Brood__Command *command = node_change("n1", BROOD__NODE_CHANGE__KIND__PATCH);
    command->node_change->patch = message_of(&brood__node_patch__descriptor, "{'eligible':true}");
    apply_now(command);
    ck_assert(!is_avoided_after(0));
    flap(2);
    ck_assert(!is_avoided_after(0));
}
END_TEST

/* Enough children that the scheduler sorts the nodes by load. */
static void place_children(void)
{
    for (int i = 0; i < 12; i++) {
        g_autofree char *name = g_strdup_printf("c%d", i);
        add_child(name, NULL, NULL);
    }
    round_at(now_ms);
}

START_TEST(a_flapping_node_gets_only_children_that_fit_nowhere_else)
{
    flap(3);
    place_children();
    ck_assert_uint_eq(state_node_child_count(state, "n2"), 12);
    apply_now(node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    round_at(now_ms);
    ck_assert_uint_eq(state_node_child_count(state, "n1"), 12);
}
END_TEST

static guint count_moves(void)
{
    struct rebalance_moves *moves = rebalance_moves_new(state, NULL, NULL, 100);
    guint count = moves->moves->len;
    rebalance_moves_free(moves);
    return count;
}

START_TEST(a_rebalance_onto_a_flapping_node_waits_for_its_period)
{
    run_child(state, "a", "n2"), run_child(state, "b", "n2");
    flap(2), lose();
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command->put_cluster = message_of(&brood__put_cluster__descriptor, "{'rebalance':'on_join'}");
    apply_now(command);
    return_after(1000);
    ck_assert_uint_eq(state_rebalance_index(state), 0);
    ck_assert_uint_eq(count_moves(), 0);
    expect_period(FLAPPING_FIRST_MS);
    ck_assert_uint_ne(state_rebalance_index(state), 0);
    ck_assert_uint_eq(count_moves(), 1);
}
END_TEST

TCase *flapping_tests(void)
{
    TCase *tests = tcase_create("flapping");
    tcase_add_checked_fixture(tests, set_up_nodes, tear_down);
    tcase_add_test(tests, the_period_begins_with_the_third_loss_and_doubles_up_to_a_limit);
    tcase_add_test(tests, the_period_is_counted_from_the_return_and_survives_a_snapshot);
    tcase_add_test(tests, old_losses_are_forgotten);
    tcase_add_test(tests, a_reboot_neither_counts_nor_ends_the_period);
    tcase_add_test(tests, one_loss_of_a_connected_agent_is_enough);
    tcase_add_test(tests, an_operator_ends_the_period_and_resets_the_count);
    tcase_add_test(tests, a_flapping_node_gets_only_children_that_fit_nowhere_else);
    tcase_add_test(tests, a_rebalance_onto_a_flapping_node_waits_for_its_period);
    return tests;
}
