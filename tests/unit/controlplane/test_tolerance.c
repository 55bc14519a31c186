/* What a cluster can survive, from its servers, nodes and witnesses. */
#include "controlplane/decide/tolerance.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include <check.h>
#include <glib.h>
#include <stdlib.h>

#define NODES_MAX 30
#define CAUSE(name) BROOD__NODE_AT_RISK__CAUSE__##name

/* Server i is on 10.0.0.i, and node i on 10.0.1.i. The first five nodes are the witnesses. */
static struct {
    char names[NODES_MAX][16], addresses[NODES_MAX][32], server_addresses[7][32];
    char *server_hosts[7][3];
    struct tolerance_server servers[7];
    struct tolerance_node nodes[NODES_MAX];
    Brood__Witness witnesses[LIMIT_WITNESSES], *members[LIMIT_WITNESSES];
    Brood__WitnessSet set;
    Brood__LeaseParameters parameters;
    struct tolerance_input input;
} rig;

static void set_up(unsigned servers, unsigned nodes)
{
    for (unsigned i = 0; i < servers; i++) {
        g_snprintf(rig.server_addresses[i], 32, "10.0.0.%u", i + 1);
        rig.server_hosts[i][0] = (char *)"2001:db8::1"; /* a name may have several addresses */
        rig.server_hosts[i][1] = rig.server_addresses[i];
        rig.servers[i] = (struct tolerance_server){rig.server_hosts[i], true};
    }
    brood__witness_set__init(&rig.set);
    rig.set.members = rig.members;
    for (unsigned i = 0; i < nodes; i++) {
        g_snprintf(rig.names[i], 16, "n%u", i + 1);
        g_snprintf(rig.addresses[i], 32, "10.0.1.%u:4702", i + 1);
        rig.nodes[i] = (struct tolerance_node){.name = rig.names[i], .address = rig.addresses[i]};
        if (i >= LIMIT_WITNESSES) continue;
        brood__witness__init(&rig.witnesses[i]);
        rig.witnesses[i].name = rig.names[i];
        rig.witnesses[i].address = rig.addresses[i];
        rig.members[rig.set.n_members++] = &rig.witnesses[i];
    }
    brood__lease_parameters__init(&rig.parameters);
    rig.parameters.max_outage_ms = LIMIT_OUTAGE_DEFAULT_MS;
    rig.parameters.witnesses = &rig.set;
    rig.input =
        (struct tolerance_input){&rig.parameters, rig.servers, servers, rig.nodes, nodes, false};
}

static void take_first_node_down(void)
{
    rig.input.nodes++;
    rig.input.node_count--;
}

static void expect_safe(void)
{
    message_autofree Brood__Tolerance *tolerance = tolerance_assess(&rig.input);
    ck_assert(tolerance->survives_outage);
    ck_assert_uint_eq(tolerance->nodes_at_risk, 0);
}

static void expect_risk(unsigned nodes, Brood__NodeAtRisk__Cause cause, const char *words)
{
    message_autofree Brood__Tolerance *tolerance = tolerance_assess(&rig.input);
    ck_assert(tolerance->has_survives_outage && !tolerance->survives_outage);
    ck_assert_uint_eq(tolerance->nodes_at_risk, nodes);
    ck_assert_uint_eq(tolerance->n_at_risk, MIN(nodes, LIMIT_NODES_NAMED));
    ck_assert_int_eq(tolerance->at_risk[0]->cause, cause);
    g_autofree char *text = tolerance_describe_risk(tolerance);
    ck_assert_msg(strstr(text, words) != NULL, "%s", text);
}

START_TEST(servers_that_are_down_count_against_the_spare_ones)
{
    static const unsigned rows[][3] = {/* servers, down, spare */
                                       {1, 0, 0}, {2, 0, 0}, {3, 0, 1}, {3, 1, 0}, {3, 2, 0},
                                       {4, 0, 1}, {5, 0, 2}, {5, 1, 1}, {7, 0, 3}};
    for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
        set_up(rows[i][0], 3);
        for (unsigned down = 0; down < rows[i][1]; down++)
            rig.servers[down].reachable = false;
        message_autofree Brood__Tolerance *tolerance = tolerance_assess(&rig.input);
        ck_assert_uint_eq(tolerance->server_failures, rows[i][2]);
    }
}
END_TEST

START_TEST(a_node_that_fences_nothing_needs_no_witnesses)
{
    set_up(1, 1);
    rig.set.n_members = 0;
    rig.parameters.max_outage_ms = 0;
    expect_risk(1, CAUSE(WITNESSES_OFF), "n1");
    rig.input.fences_nothing = true;
    expect_safe();
    message_autofree Brood__Tolerance *tolerance = tolerance_assess(&rig.input);
    ck_assert(g_str_has_suffix(tolerance->detail, "would survive an outage of the servers."));
}
END_TEST

START_TEST(nothing_is_claimed_before_there_are_witnesses)
{
    set_up(1, 1);
    rig.set.n_members = 0;
    message_autofree Brood__Tolerance *tolerance = tolerance_assess(&rig.input);
    ck_assert(!tolerance->has_survives_outage);
    ck_assert_uint_eq(tolerance->nodes_at_risk, 0);
}
END_TEST

START_TEST(a_node_is_at_risk_only_once_its_isolation_has_lasted)
{
    set_up(3, 3);
    rig.nodes[2].unreachable = 0x3;
    expect_safe();
    rig.nodes[2].isolated = true;
    expect_risk(1, CAUSE(UNREACHABLE), "n3 cannot reach witnesses (n1, n2)");
    g_strlcpy(rig.addresses[0], "127.0.0.1:4702", 32);
    expect_risk(1, CAUSE(LOOPBACK), "loopback");
}
END_TEST

START_TEST(five_witnesses_can_spare_one_and_three_cannot)
{
    set_up(3, 3);
    take_first_node_down();
    expect_risk(2, CAUSE(WITNESS_DOWN), "on n2, n3: too many witnesses are down (n1)");
    set_up(3, 7);
    take_first_node_down();
    expect_safe();
    rig.nodes[6].unreachable = 0x2;
    expect_risk(1, CAUSE(UNREACHABLE), "n7 cannot reach witnesses (n1, n2)");
    take_first_node_down();
    expect_risk(5, CAUSE(WITNESS_DOWN), "(n1, n2)");
}
END_TEST

START_TEST(a_change_of_witnesses_needs_both_sets)
{
    set_up(3, 5);
    Brood__WitnessSet next = rig.set;
    next.n_members = 3;
    rig.parameters.next_witnesses = &next;
    take_first_node_down();
    expect_risk(4, CAUSE(WITNESS_DOWN), "(n1)");
}
END_TEST

START_TEST(without_witnesses_all_nodes_are_at_risk_and_the_list_is_bounded)
{
    set_up(3, NODES_MAX);
    rig.parameters.max_outage_ms = 0;
    expect_risk(NODES_MAX, CAUSE(WITNESSES_OFF), "n20 and 10 more");
}
END_TEST

static bool shares(unsigned servers, unsigned nodes, unsigned shared)
{
    set_up(servers, nodes);
    for (unsigned i = 0; i < shared; i++)
        g_snprintf(rig.addresses[i], 32, "10.0.0.%u:4702", i + 1);
    message_autofree Brood__Tolerance *tolerance = tolerance_assess(&rig.input);
    return tolerance->shares_machines;
}

START_TEST(shared_machines_matter_if_a_node_would_outlive_quorum_and_witnesses)
{
    ck_assert(!shares(3, 3, 0));
    ck_assert(shares(3, 3, 3));
    ck_assert(shares(2, 2, 2));
    ck_assert(shares(1, 3, 1));
    ck_assert(!shares(1, 1, 1)); /* no node is left */
    ck_assert(!shares(3, 5, 1)); /* four witnesses are enough */
    ck_assert(shares(3, 5, 2));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tolerance");
    TCase *tests = tcase_create("tolerance");
    tcase_add_test(tests, servers_that_are_down_count_against_the_spare_ones);
    tcase_add_test(tests, a_node_that_fences_nothing_needs_no_witnesses);
    tcase_add_test(tests, nothing_is_claimed_before_there_are_witnesses);
    tcase_add_test(tests, a_node_is_at_risk_only_once_its_isolation_has_lasted);
    tcase_add_test(tests, five_witnesses_can_spare_one_and_three_cannot);
    tcase_add_test(tests, a_change_of_witnesses_needs_both_sets);
    tcase_add_test(tests, without_witnesses_all_nodes_are_at_risk_and_the_list_is_bounded);
    tcase_add_test(tests, shared_machines_matter_if_a_node_would_outlive_quorum_and_witnesses);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
