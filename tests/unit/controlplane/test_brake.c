/* When the leader calls a node silent, and what it does not do when most nodes are lost at once. */
#include "controlplane/decide/bad_nodes.h"
#include "controlplane/decide/leases.h"
#include "lib/base/message.h"
#include "tests/unit/controlplane/decisions.h"

/* Looks every 100 ms from `from` until just before `to`, while the first `alive` of n1, n2, …
 * renew; what comes of it is applied. */
static void watch(struct leases *leases, unsigned alive, uint64_t from, uint64_t to)
{
    for (uint64_t now = from; now < to; now += 100) {
        g_autoptr(GPtrArray) commands = g_ptr_array_new();
        for (unsigned i = 1; i <= alive; i++) {
            g_autofree char *name = g_strdup_printf("n%u", i);
            leases_grant(leases, name, state_node(state, name)->session, now);
        }
        reconciler_watch_nodes(reconciler, state, leases, now, commands);
        for (guint i = 0; i < commands->len; i++)
            apply_code(state, g_ptr_array_index(commands, i));
        while (round_at(now) > 0) {}
    }
}

/* `count` nodes, each with a child of its own: c1 on n1 … */
static struct leases *add_nodes(unsigned count)
{
    struct leases *leases = leases_new();
    apply_code(state, put_settings("{'lease_ms':3000}"));
    leases_configure(leases, state, 0);
    for (unsigned i = 1; i <= count; i++) {
        g_autofree char *node = g_strdup_printf("n%u", i);
        g_autofree char *child = g_strdup_printf("c%u", i);
        add_node(node, "a");
        run_child(state, child, node);
        leases_grant(leases, node, state_node(state, node)->session, 200 * i);
    }
    observe();
    return leases;
}

static const char *place_of(const char *child)
{
    return state_child(state, child)->node;
}

START_TEST(losing_most_nodes_at_once_delays_the_failover)
{
    struct leases *leases = add_nodes(5);
    watch(leases, 2, 1000, 8000); /* n3, n4 and n5 end 200 ms apart */
    uint64_t until = reconciler_held_until_ms(reconciler);
    ck_assert_uint_eq(until, 4200 + BRAKE_MS); /* 600 + 3560, at the next look */
    watch(leases, 2, 8000, until);
    for (unsigned i = 3; i <= 5; i++) {
        g_autofree char *node = g_strdup_printf("n%u", i);
        g_autofree char *child = g_strdup_printf("c%u", i);
        ck_assert_str_eq(place_of(child), node);
        ck_assert_int_eq((int)state_node(state, node)->state, BROOD__NODE_STATE__NODE_SILENT);
    }
    watch(leases, 2, until, until + 300);
    ck_assert_uint_eq(reconciler_held_until_ms(reconciler), 0);
    ck_assert_str_ne(place_of("c3"), "n3");
    ck_assert_str_ne(place_of("c5"), "n5");
    watch(leases, 2, until + 300, until + 10000); /* and it does not begin again for these */
    ck_assert_uint_eq(reconciler_held_until_ms(reconciler), 0);
    leases_free(leases);
}
END_TEST

START_TEST(losing_half_of_the_nodes_or_two_of_three_does_not_brake)
{
    struct leases *leases = add_nodes(6);
    watch(leases, 3, 1000, 8000);
    ck_assert_uint_eq(reconciler_held_until_ms(reconciler), 0);
    ck_assert_str_ne(place_of("c6"), "n6");
    leases_free(leases);
    tear_down(), set_up();
    leases = add_nodes(3);
    watch(leases, 1, 1000, 8000);
    ck_assert_uint_eq(reconciler_held_until_ms(reconciler), 0);
    ck_assert_str_eq(place_of("c3"), "n1");
    leases_free(leases);
}
END_TEST

START_TEST(the_brake_is_released_when_all_nodes_return)
{
    struct leases *leases = add_nodes(4);
    watch(leases, 0, 1000, 10000);
    ck_assert_uint_ne(reconciler_held_until_ms(reconciler), 0);
    watch(leases, 4, 10000, 10200);
    ck_assert_uint_eq(reconciler_held_until_ms(reconciler), 0);
    ck_assert_str_eq(place_of("c4"), "n4");
    ck_assert_int_eq((int)state_node(state, "n4")->state, BROOD__NODE_STATE__NODE_READY);
    leases_free(leases);
}
END_TEST

START_TEST(the_brake_releases_a_child_whose_own_node_has_returned)
{
    struct leases *leases = add_nodes(5);
    watch(leases, 1, 1000, 10000);
    apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    apply_code(state, node_change("n3", BROOD__NODE_CHANGE__KIND__LOST));
    watch(leases, 1, 10000, 10200);
    ck_assert_ptr_null(place_of("c2"));
    add_node("n2", "a");
    watch(leases, 2, 10200, 10400);
    ck_assert_uint_ne(reconciler_held_until_ms(reconciler), 0);
    ck_assert_pstr_eq(place_of("c2"), "n2");
    ck_assert_ptr_null(place_of("c3"));
    leases_free(leases);
}
END_TEST

/* Two go first and are moved; when more follow within the lease, the rest is held, and what had no
 * place yet too. */
START_TEST(recently_lost_nodes_count_towards_the_brake)
{
    struct leases *leases = add_nodes(6);
    const char *const late[] = {"n5", "n6"};
    for (size_t i = 0; i < 2; i++)
        leases_grant(leases, late[i], state_node(state, late[i])->session, 2800);
    watch(leases, 2, 1000, 4500); /* n3 is over at 4160, n4 at 4360; n5 and n6 are silent only since
                                     4300: two of six, three, then four */
    ck_assert_uint_ne(reconciler_held_until_ms(reconciler), 0);
    ck_assert_str_ne(place_of("c3"), "n3"); /* was lost alone */
    ck_assert_str_eq(place_of("c5"), "n5");
    leases_free(leases);
}
END_TEST

START_TEST(a_loss_counts_against_a_node_unless_most_nodes_are_missing)
{
    struct leases *leases = add_nodes(3);
    watch(leases, 2, 1000, 8000);
    ck_assert_uint_eq(state_node(state, "n3")->losses, 1);
    leases_free(leases);
    tear_down(), set_up();
    leases = add_nodes(3);
    watch(leases, 1, 1000, 8000);
    ck_assert(node_is_gone(state_node(state, "n2")) && node_is_gone(state_node(state, "n3")));
    ck_assert_uint_eq(state_node(state, "n2")->losses + state_node(state, "n3")->losses, 0);
    leases_free(leases);
}
END_TEST

/* Both restart every lease, which says nothing about the node. */
START_TEST(neither_a_pause_nor_an_election_makes_a_silent_node_ready)
{
    struct leases *leases = add_nodes(2);
    watch(leases, 1, 1000, 3000);
    ck_assert_int_eq((int)state_child(state, "c2")->state, BROOD__CHILD_STATE__UNKNOWN);
    watch(leases, 1, 5000, 5500);
    ck_assert_int_eq((int)state_child(state, "c2")->state, BROOD__CHILD_STATE__UNKNOWN);
    leases_clear(leases);
    leases_configure(leases, state, 6000);
    leases_assume(leases, "n2", state_node(state, "n2")->session, 6000);
    watch(leases, 1, 6000, 6500);
    ck_assert_int_eq((int)state_child(state, "c2")->state, BROOD__CHILD_STATE__UNKNOWN);
    watch(leases, 2, 6500, 6600);
    ck_assert_int_eq((int)state_child(state, "c2")->state, BROOD__CHILD_STATE__RUNNING);
    leases_free(leases);
}
END_TEST

static void renew_n2(struct leases *leases, struct lease_renewal renewal, uint64_t now_ms)
{
    g_strlcpy(renewal.node, "n2", sizeof renewal.node);
    renewal.session = state_node(state, "n2")->session;
    message_autofree Brood__LeaseGrant *grant = leases_renew(leases, &renewal, 1, now_ms, 0);
    ck_assert_ptr_nonnull(grant);
    watch(leases, 1, now_ms, now_ms + 100);
}

static bool is_shown_running(const char *child)
{
    return state_child(state, child)->state == BROOD__CHILD_STATE__RUNNING;
}

START_TEST(the_children_of_a_hanging_agent_are_unknown_and_stay_on_its_node)
{
    struct leases *leases = add_nodes(2);
    struct lease_renewal renewal = {
        .stall = {.stalled_ms = AGENT_HANGS_MS - 1, .waited_ms = 2000, .waits_for = "writing"}};
    renew_n2(leases, renewal, 1000);
    ck_assert(is_shown_running("c2"));
    renewal.stall.stalled_ms = AGENT_HANGS_MS;
    for (uint64_t now_ms = 1100; now_ms < 10000; now_ms += 100) {
        renew_n2(leases, renewal, now_ms);
        ck_assert_int_eq((int)state_child(state, "c2")->state, BROOD__CHILD_STATE__UNKNOWN);
    }
    ck_assert_str_eq(place_of("c2"), "n2");
    ck_assert(g_str_has_prefix(state_node(state, "n2")->reason,
                               "the agent is not responding while writing; "));
    renewal.stall.stalled_ms = 0; /* a part of it still waits, but it can do other things */
    renew_n2(leases, renewal, 10000);
    ck_assert(is_shown_running("c2"));
    leases_free(leases);
}
END_TEST

START_TEST(a_node_with_penalties_gets_children_again_when_its_agent_recovers)
{
    struct leases *leases = add_nodes(2);
    apply_code(state, report_spent(state, "c2"));
    ck_assert_uint_ge(state_node_penalty(state, "n2", NULL, state_steady_ms(state)),
                      GOOD_NODE_POINTS);
    renew_n2(leases, (struct lease_renewal){.stall.stalled_ms = AGENT_HANGS_MS}, 1000);
    ck_assert_ptr_nonnull(state_node_refuses(state_node(state, "n2"), NULL, NULL));
    renew_n2(leases, (struct lease_renewal){0}, 1100);
    ck_assert_ptr_null(state_node_refuses(state_node(state, "n2"), NULL, NULL));
    leases_free(leases);
}
END_TEST

/* Its children may have been fenced, and the renewal overtakes the reports of that. */
START_TEST(a_silent_node_is_ready_again_only_when_its_reports_have_arrived)
{
    struct leases *leases = add_nodes(2);
    renew_n2(leases, (struct lease_renewal){.reports_pending = true}, 1000);
    ck_assert(is_shown_running("c2"));
    watch(leases, 1, 1100, 3000);
    renew_n2(leases, (struct lease_renewal){.reports_pending = true}, 3000);
    ck_assert(!is_shown_running("c2"));
    renew_n2(leases, (struct lease_renewal){0}, 3100);
    ck_assert(is_shown_running("c2"));
    leases_free(leases);
}
END_TEST

START_TEST(a_new_leader_waits_for_a_first_renewal_only_until_it_is_overdue)
{
    struct leases *leases = leases_new();
    apply_code(state, put_settings("{'lease_ms':12000}"));
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "c1", "n1"), run_child(state, "c2", "n2");
    leases_configure(leases, state, 1000);
    leases_assume(leases, "n1", state_node(state, "n1")->session, 1000);
    leases_assume(leases, "n2", state_node(state, "n2")->session, 1000);
    uint64_t overdue_ms = 1000 + 12000 / 20 + 12000 / 6;
    watch(leases, 0, 1000, overdue_ms);
    ck_assert(is_shown_running("c1") && is_shown_running("c2"));
    watch(leases, 1, overdue_ms, overdue_ms + 100);
    ck_assert(is_shown_running("c1") && !is_shown_running("c2"));
    watch(leases, 1, overdue_ms + 100, 1000 + 12000);
    ck_assert_str_eq(place_of("c2"), "n2"); /* its lease is not shortened */
    leases_free(leases);
}
END_TEST

TCase *brake_tests(void)
{
    TCase *tests = tcase_create("brake");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, losing_most_nodes_at_once_delays_the_failover);
    tcase_add_test(tests, losing_half_of_the_nodes_or_two_of_three_does_not_brake);
    tcase_add_test(tests, the_brake_is_released_when_all_nodes_return);
    tcase_add_test(tests, the_brake_releases_a_child_whose_own_node_has_returned);
    tcase_add_test(tests, recently_lost_nodes_count_towards_the_brake);
    tcase_add_test(tests, a_loss_counts_against_a_node_unless_most_nodes_are_missing);
    tcase_add_test(tests, neither_a_pause_nor_an_election_makes_a_silent_node_ready);
    tcase_add_test(tests, the_children_of_a_hanging_agent_are_unknown_and_stay_on_its_node);
    tcase_add_test(tests, a_node_with_penalties_gets_children_again_when_its_agent_recovers);
    tcase_add_test(tests, a_silent_node_is_ready_again_only_when_its_reports_have_arrived);
    tcase_add_test(tests, a_new_leader_waits_for_a_first_renewal_only_until_it_is_overdue);
    return tests;
}
