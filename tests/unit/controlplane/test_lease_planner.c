/* How the leader chooses witnesses, and moves the lease parameters towards the settings. */
#include "controlplane/decide/lease_planner.h"
#include "raft_fsm/store/era.h"
#include "tests/lib/lease_parameters.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

static struct leases *leases;
static struct lease_planner planner;
static uint64_t now_ms;    /* also the time of day */
static const char *silent; /* a node that acknowledges nothing, or NULL */

static void open_planner(void)
{
    set_up();
    leases = leases_new();
    planner = (struct lease_planner){.idle = false};
    now_ms = 1000;
    silent = NULL;
}

static void close_planner(void)
{
    leases_free(leases);
    tear_down();
}

static void change(Brood__Command *command)
{
    command->at_ms = now_ms;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    planner.idle = false;
}

static Brood__Command *register_witness(char name, char zone)
{
    g_autofree char *text = g_strdup_printf("{'labels':{'zone':'%c'}}", zone);
    message_autofree Brood__AgentRegistration *zoned =
        message_of(&brood__agent_registration__descriptor, text);
    Brood__Command *command = register_node((char[]){name, '\0'}, "id", "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->witness = witness_new(command->register_node->name);
    registration->labels = g_steal_pointer(&zoned->labels);
    registration->n_labels = 1;
    zoned->n_labels = 0;
    return command;
}

/* `zones` has a letter for each name. */
static void add_witnesses(const char *names, const char *zones)
{
    for (size_t i = 0; names[i] != '\0'; i++)
        change(register_witness(names[i], zones[i]));
}

static void renew(const struct node_record *node)
{
    struct lease_renewal renewal = {.session = node->session,
                                    .parameters_version = state_lease_parameters(state)->version,
                                    .parameters_applied = g_strcmp0(node->name, silent) != 0};
    g_strlcpy(renewal.node, node->name, sizeof renewal.node);
    if (node_is_gone(node)) leases_forget(leases, node->name);
    else message_free(leases_renew(leases, &renewal, 1, now_ms, now_ms));
}

/* Stores what the planner proposes, until it proposes nothing. Returns the result. */
static const Brood__LeaseParameters *plan(void)
{
    for (int i = 0;; i++) {
        ck_assert_int_lt(i, 5);
        leases_configure(leases, state, now_ms);
        EACH_NODE (node, state, NULL)
            renew(node);
        Brood__LeaseParameters *parameters =
            lease_planner_tick(&planner, state, leases, now_ms, now_ms);
        if (parameters == NULL) return state_lease_parameters(state);
        if (parameters->request_key == NULL) parameters->request_key = g_strdup("key");
        change(put_parameters(state, parameters));
    }
}

/* The witnesses after planning: "abc", or "abc>abd" during a change. */
static const char *planned(void)
{
    static char text[WITNESS_SLOTS + 2];
    const Brood__LeaseParameters *parameters = plan();
    char *end = text;
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        if (slot == LIMIT_WITNESSES && parameters->next_witnesses != NULL) *end++ = '>';
        if (witness != NULL) *end++ = witness->name[0];
    }
    *end = '\0';
    return text;
}

START_TEST(every_node_of_a_small_cluster_is_a_witness_if_it_can_be)
{
    add_witnesses("cab", "111");
    add_node("d", "1"); /* without a UDP socket */
    ck_assert_str_eq(planned(), "abc");
    ck_assert(planner.idle);
    ck_assert_str_eq(lease_parameters_witness(plan(), 1)->address, "192.0.2.98:4701");
    ck_assert_ptr_nonnull(plan()->request_key);
}
END_TEST

START_TEST(five_witnesses_are_spread_over_zones_and_stay_unless_that_improves)
{
    add_witnesses("cdefghi", "1111122");
    ck_assert_str_eq(planned(), "cdehi");
    add_witnesses("ab", "12");
    ck_assert_str_eq(planned(), "cdehi");
    add_witnesses("j", "3");
    ck_assert_str_eq(planned(), "cdhij");
}
END_TEST

START_TEST(the_next_set_takes_over_when_every_node_has_applied_it)
{
    add_witnesses("abc", "111");
    plan();
    silent = "a";
    add_witnesses("d", "1");
    ck_assert_str_eq(planned(), "abc>abcd");
    ck_assert(!planner.idle);
    change(node_change("d", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_str_eq(planned(), "abc");
    add_witnesses("e", "1");
    ck_assert_str_eq(planned(), "abc>abce");
    silent = NULL;
    ck_assert_str_eq(planned(), "abce");
}
END_TEST

START_TEST(a_witness_is_replaced_when_it_is_lost_or_drained_but_not_when_silent)
{
    add_witnesses("abcdefgh", "11111111");
    ck_assert_str_eq(planned(), "abcde");
    change(node_change("a", BROOD__NODE_CHANGE__KIND__SILENT));
    change(node_change("f", BROOD__NODE_CHANGE__KIND__SILENT));
    ck_assert_str_eq(planned(), "abcde");
    change(node_change("a", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_str_eq(planned(), "bcdeg");
    change(node_change("b", BROOD__NODE_CHANGE__KIND__DRAIN));
    ck_assert_str_eq(planned(), "cdegh");
    change(node_change("c", BROOD__NODE_CHANGE__KIND__DRAIN)); /* no other node is ready */
    ck_assert_str_eq(planned(), "degh");
}
END_TEST

START_TEST(a_handover_ends_when_no_node_holds_parameters_with_the_drained_witness)
{
    add_witnesses("ab", "11");
    plan();
    change(node_change("a", BROOD__NODE_CHANGE__KIND__DRAIN));
    for (int step = 0; step < 3; step++) { /* both sets, the new set, the end of the handover */
        ck_assert(parameters_await_handover(state, "a"));
        silent = NULL;
        renew(state_node(state, "b"));
        silent = "b";
        ck_assert_str_eq(planned(), step == 0 ? "ab>b" : "b");
    }
    ck_assert(!parameters_await_handover(state, "a"));
    change(node_change("b", BROOD__NODE_CHANGE__KIND__DRAIN));
    ck_assert(!parameters_await_handover(state, "b")); /* nobody could take over */
}
END_TEST

START_TEST(a_handover_lasts_until_a_lost_successor_is_replaced)
{
    add_witnesses("abc", "111");
    plan();
    change(node_change("a", BROOD__NODE_CHANGE__KIND__DRAIN));
    const char *const sets[] = {"abc>bc", "bc", "bc>b", "b", "b"};
    for (size_t step = 0; step < G_N_ELEMENTS(sets); step++) {
        ck_assert(parameters_await_handover(state, "a"));
        if (step == 2) change(node_change("c", BROOD__NODE_CHANGE__KIND__LOST));
        silent = NULL;
        renew(state_node(state, "b"));
        silent = "b";
        ck_assert_str_eq(planned(), sets[step]);
    }
    ck_assert(!parameters_await_handover(state, "a"));
}
END_TEST

START_TEST(a_node_becomes_the_sole_witness_only_after_half_a_lease)
{
    add_witnesses("a", "1");
    ck_assert_str_eq(planned(), "");
    now_ms += LIMIT_LEASE_DEFAULT_MS / 2 - 1;
    ck_assert_str_eq(planned(), "");
    now_ms += 1;
    ck_assert_str_eq(planned(), "a");
    add_witnesses("b", "1");
    ck_assert_str_eq(planned(), "ab");
}
END_TEST

START_TEST(the_parameters_follow_a_witness_to_its_new_address_and_key)
{
    add_witnesses("ab", "11");
    plan();
    Brood__Command *command = register_witness('a', '1');
    message_free(command->register_node->registration->witness);
    command->register_node->registration->witness = witness_new("z");
    change(command);
    message_autofree Brood__Witness *expected = witness_new("z");
    ck_assert_str_eq(planned(), "ab");
    ck_assert_str_eq(lease_parameters_witness(plan(), 0)->address, expected->address);
    ck_assert_str_eq(lease_parameters_witness(plan(), 0)->key, expected->key);
}
END_TEST

START_TEST(former_durations_are_kept_until_every_node_has_applied_the_new_ones)
{
    add_witnesses("ab", "11");
    plan();
    silent = "b";
    change(put_settings("{'lease_ms':2000,'max_outage_ms':0}"));
    ck_assert_str_eq(planned(), "ab>");
    ck_assert_int_eq(plan()->lease_ms, 2000);
    ck_assert_int_eq(plan()->longest->lease_ms, LIMIT_LEASE_DEFAULT_MS);
    ck_assert_int_eq(plan()->longest->max_outage_ms, LIMIT_OUTAGE_DEFAULT_MS);
    silent = NULL;
    ck_assert_str_eq(planned(), "");
    ck_assert_int_eq(plan()->longest->lease_ms, 2000);
    ck_assert_int_eq(plan()->longest->max_outage_ms, 0);
    ck_assert(planner.idle);
}
END_TEST

START_TEST(maintenance_ends_by_itself)
{
    add_witnesses("ab", "11");
    plan();
    change(put_settings("{'maintenance_ms':60000}"));
    now_ms += 59999;
    ck_assert_uint_eq(plan()->maintenance_until, now_ms + 1);
    now_ms += 1;
    silent = "b";
    ck_assert_int_eq(plan()->maintenance_ms, 0);
    ck_assert_int_eq(state_settings(state).maintenance_ms, 0);
    ck_assert_int_eq(plan()->longest->maintenance_ms, 60000);
    silent = NULL;
    ck_assert_int_eq(plan()->longest->maintenance_ms, 0);
}
END_TEST

START_TEST(a_growing_fleet_changes_the_parameters_only_when_the_interval_doubles)
{
    unsigned changes = 0;
    for (unsigned i = 0; i < 200; i++) {
        g_autofree char *name = g_strdup_printf("n%u", i);
        uint64_t version = plan()->version;
        change(register_node(name, "id", "boot"));
        changes += plan()->version != version;
    }
    ck_assert_uint_eq(changes, 1);
    ck_assert_int_eq(plan()->renew_ms, 1500);
    ck_assert_int_eq(plan()->longest->lease_ms, LIMIT_LEASE_DEFAULT_MS + 750);
}
END_TEST

START_TEST(a_lost_node_stays_unfenced_while_it_may_run_children)
{
    add_witnesses("a", "1");
    add_child("web", NULL, NULL);
    observe();
    round_at(now_ms);
    ck_assert(plan()->fence_suspended);
    silent = "a";
    add_witnesses("b", "1");
    ck_assert(!plan()->fence_suspended);
    change(node_change("a", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_pstr_eq(plan()->unfenced_node, "a");
    change(node_change("a", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD));
    ck_assert_ptr_null(plan()->unfenced_node);
}
END_TEST

START_TEST(nothing_is_planned_while_an_era_settles)
{
    add_witnesses("ab", "11");
    plan();
    change(era_command_new(state, 5000, NULL));
    add_witnesses("abc", "111");
    ck_assert_str_eq(planned(), "ab");
    change(settle_era_command(state));
    ck_assert_str_eq(planned(), "abc");
}
END_TEST

TCase *lease_planner_tests(void)
{
    TCase *tests = tcase_create("parameters planner");
    tcase_add_checked_fixture(tests, open_planner, close_planner);
    tcase_add_test(tests, every_node_of_a_small_cluster_is_a_witness_if_it_can_be);
    tcase_add_test(tests, five_witnesses_are_spread_over_zones_and_stay_unless_that_improves);
    tcase_add_test(tests, the_next_set_takes_over_when_every_node_has_applied_it);
    tcase_add_test(tests, a_witness_is_replaced_when_it_is_lost_or_drained_but_not_when_silent);
    tcase_add_test(tests, a_handover_ends_when_no_node_holds_parameters_with_the_drained_witness);
    tcase_add_test(tests, a_handover_lasts_until_a_lost_successor_is_replaced);
    tcase_add_test(tests, a_node_becomes_the_sole_witness_only_after_half_a_lease);
    tcase_add_test(tests, the_parameters_follow_a_witness_to_its_new_address_and_key);
    tcase_add_test(tests, former_durations_are_kept_until_every_node_has_applied_the_new_ones);
    tcase_add_test(tests, maintenance_ends_by_itself);
    tcase_add_test(tests, a_growing_fleet_changes_the_parameters_only_when_the_interval_doubles);
    tcase_add_test(tests, a_lost_node_stays_unfenced_while_it_may_run_children);
    tcase_add_test(tests, nothing_is_planned_while_an_era_settles);
    return tests;
}
