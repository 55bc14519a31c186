/* Where the replicas of a service run, and how they are moved within its availability budget. */
#include "controlplane/decide/drain_deadlines.h"
#include "controlplane/decide/rebalance.h"
#include "controlplane/decide/scheduler.h"
#include "lib/base/message.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/workloads.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

#define NOW_MS 1000 /* of the commands that build.h makes */
#define NODE(kind) BROOD__NODE_CHANGE__KIND__##kind
#define REQUEST(kind) BROOD__CHILD_REQUEST__KIND__##kind

static void must(Brood__Command *command)
{
    struct apply_result result = apply(state, command);
    ck_assert_msg(result.fault.code == FAULT_NONE, "%s", result.fault.detail);
    apply_result_clear(&result);
}

static const struct child_record *child(const char *name)
{
    ck_assert_msg(state_child(state, name) != NULL, "there is no %s", name);
    return state_child(state, name);
}

/* `more` is empty, or begins with a comma. */
static void add_service(const char *name, unsigned count, const char *more)
{
    must(apply_manifest("{'children':[{'name':'%s','count':%u,'command':['/bin/true']%s}]}", name,
                        count, more));
}

static void run_on(const char *name, const char *node)
{
    must(assign(state, name, node));
    ck_assert_pstr_eq(child(name)->node, node);
    must(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

/* A service `web` with a replica on each of these nodes. */
static void run_web(const char *nodes, const char *more)
{
    g_auto(GStrv) names = g_strsplit(nodes, " ", -1);
    add_service("web", g_strv_length(names), more);
    for (unsigned i = 0; names[i] != NULL; i++) {
        g_autofree char *name = replica_name("web", i);
        run_on(name, names[i]);
    }
}

static void end(const char *name)
{
    must(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
}

/* It stops, is placed by the scheduler, and becomes ready. */
static void arrive(const char *name)
{
    end(name);
    round_at(NOW_MS);
    must(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

/* Its node, then "!" if it is stopping or "?" if its move waits. */
static void add_place(const struct child_record *replica, GString *text)
{
    g_string_append_printf(text, "%s%s%s%s", text->len > 0 ? " " : "",
                           replica->node != NULL ? replica->node : "-",
                           replica->want_down ? "!" : "", child_move_waits(replica) ? "?" : "");
}

#define ck_web(expected)                                                                           \
    do {                                                                                           \
        g_autoptr(GString) text = g_string_new(NULL);                                              \
        EACH_CHILD (child, walk_replicas(state, "web", NULL))                                      \
            add_place(child, text);                                                                \
        ck_assert_str_eq(text->str, expected);                                                     \
    } while (0)

static void add_three_nodes(void)
{
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "b");
}

static void restore(void)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(state);
}

/* The reason of the last event about an overridden budget; NULL if there is none. */
static const char *overridden(void)
{
    const struct events *events = state_events(state);
    const char *reason = NULL;
    for (uint64_t at = events_first_position(events); at < events_end_position(events); at++)
        if (strcmp(events_at(events, at)->type, "budget_overridden") == 0)
            reason = events_at(events, at)->reason;
    return reason;
}

/* ------------------------------------------------------------------ spread */

START_TEST(a_replica_prefers_a_zone_and_then_a_node_without_a_peer_to_an_empty_node)
{
    add_three_nodes();
    run_child(state, "x", "n3"), run_child(state, "y", "n3"), run_child(state, "z", "n2");
    add_service("web", 4, "");
    round_at(NOW_MS);
    ck_web("n1 n3 n2 n3");
}
END_TEST

START_TEST(a_preference_and_binpack_count_more_than_the_spread)
{
    add_three_nodes();
    add_service("web", 3,
                _i == 0 ? ",'placement':{'prefer':['zone == a']}"
                        : ",'placement':{'strategy':'binpack'}");
    round_at(NOW_MS);
    ck_web(_i == 0 ? "n1 n2 n1" : "n1 n1 n1");
}
END_TEST

START_TEST(a_restarted_replica_stays_beside_its_peer)
{
    add_three_nodes();
    run_web("n1 n1", "");
    must(child_request("web-1", REQUEST(RESTART), NULL));
    arrive("web-1");
    ck_web("n1 n1");
}
END_TEST

START_TEST(a_surge_replica_is_no_peer)
{
    char reason[256];
    add_node("n1", "a"), add_node("n2", "b");
    run_web("n1", "");
    must(apply_manifest("{'update':{'start_first':true},"
                        "'children':[{'name':'web','count':1,'command':['/bin/false']}]}"));
    round_at(NOW_MS);
    ck_assert_pstr_eq(child("web-0.next")->node, "n2");
    /* Neither the one that exists nor one that is chosen in this round makes n2 worse. */
    struct scheduler *scheduler = scheduler_new(state);
    for (int i = 0; i < 2; i++)
        ck_assert_str_eq(scheduler_choose(scheduler, child("web-0.next"), reason, 256)->name, "n2");
    scheduler_free(scheduler);
}
END_TEST

START_TEST(a_long_round_spreads_replicas_like_a_full_scan)
{
    static const char *const names[] = {"web-0", "web-0", "api-0", "plain",
                                        "web-0", "db-0",  "db-0"};
    char reason[256];
    add_three_nodes(), add_node("n4", "c"), add_node("n5", "a"), add_node("n6", "b");
    add_service("web", 1, ""), add_service("api", 1, "");
    add_service("db", 1, ",'placement':{'require':['zone != c']}");
    add_child("plain", NULL, NULL);
    struct scheduler *scheduler = scheduler_new(state);
    if (_i == 1) scheduler_expect(scheduler, 200);
    for (unsigned i = 0; i < 200; i++) {
        const struct child_record *next = child(names[i % G_N_ELEMENTS(names)]);
        message_autofree Brood__Placing *placing = scheduler_explain(scheduler, next);
        const struct node_record *node = scheduler_choose(scheduler, next, reason, sizeof reason);
        ck_assert(placing->nodes[node->name[1] - '1']->chosen);
    }
    scheduler_free(scheduler);
}
END_TEST

/* ------------------------------------------------------------------ rebalance */

#define ck_planned(expected)                                                                       \
    do {                                                                                           \
        g_autofree char *text = planned();                                                         \
        ck_assert_str_eq(text, expected);                                                          \
    } while (0)

static char *planned(void)
{
    struct rebalance_moves *found = rebalance_moves_new(state, NULL, NULL, 100);
    GString *text = g_string_new(NULL);
    for (guint i = 0; i < found->moves->len; i++) {
        const Brood__Move *move = found->moves->pdata[i];
        g_string_append_printf(text, "%s%s %s", i > 0 ? "; " : "", move->name, move->to);
    }
    rebalance_moves_free(found);
    return g_string_free(text, FALSE);
}

START_TEST(a_rebalance_repairs_the_spread_of_even_nodes)
{
    add_node("n1", "a"), add_node("n2", "a");
    run_web("n1 n1", "");
    run_child(state, "x", "n2"), run_child(state, "y", "n2");
    ck_planned("web-0 n2; x n1");
}
END_TEST

START_TEST(a_rebalance_leaves_a_node_fuller_rather_than_worsen_the_spread)
{
    add_three_nodes();
    run_web("n1 n2 n3 n3 n3 n1", "");
    ck_planned("");
}
END_TEST

static guint tick(struct rebalance *rebalance, uint64_t now_ms)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    rebalance_tick(rebalance, state, now_ms, commands);
    for (guint i = 0; i < commands->len; i++)
        must(commands->pdata[i]);
    return commands->len;
}

START_TEST(a_rebalance_ends_after_its_waiting_moves)
{
    struct rebalance *rebalance = rebalance_new();
    add_node("n1", "a"), add_node("n2", "b"), add_node("n3", "c"), add_node("n4", "d");
    run_web("n1 n1 n2 n2", "");
    must(rebalance_command(state, false));
    tick(rebalance, 1000);
    ck_web("n1! n1 n2? n2");
    ck_planned(""); /* both count where they go */
    ck_assert_uint_eq(tick(rebalance, 50000), 0);
    arrive("web-0");
    ck_assert_uint_eq(tick(rebalance, 59000) + tick(rebalance, 100000), 0);
    arrive("web-2");
    tick(rebalance, 100100), tick(rebalance, 100200);
    ck_web("n3 n1 n4 n2");
    ck_assert_uint_eq(state_rebalance_index(state), 0);
    rebalance_free(rebalance);
}
END_TEST

START_TEST(a_move_that_waits_for_ever_holds_up_neither_others_nor_the_end_of_a_rebalance)
{
    struct rebalance *rebalance = rebalance_new();
    add_node("n1", "a"), add_node("n2", "b");
    run_web("n1 n1", "");
    must(report(state, "web-0", BROOD__CHILD_STATE__BACKOFF, false));
    run_child(state, "x", "n1"), run_child(state, "y", "n1");
    must(rebalance_command(state, false));
    tick(rebalance, 1000), tick(rebalance, 1100);
    ck_web("n1 n1?");
    arrive("x");
    tick(rebalance, 1200), tick(rebalance, 1300), tick(rebalance, 50000);
    ck_assert_uint_ne(state_rebalance_index(state), 0);
    tick(rebalance, 70000);
    ck_assert_uint_eq(state_rebalance_index(state), 0);
    rebalance_free(rebalance);
}
END_TEST

/* ------------------------------------------------------------------ drains and moves */

static void drain(bool force, int64_t deadline_ms)
{
    Brood__Command *command = node_change("n1", NODE(DRAIN));
    MESSAGE_SET(command->node_change, force, force);
    if (deadline_ms >= 0) MESSAGE_SET(command->node_change, deadline_ms, deadline_ms);
    must(command);
}

START_TEST(a_drain_moves_one_replica_at_a_time_also_after_a_restore)
{
    add_three_nodes();
    run_web("n1 n1 n1", "");
    run_child(state, "plain", "n1");
    drain(false, -1);
    ck_web("n1! n1? n1?");
    ck_assert(child("plain")->want_down && child_serves(child("web-1")));
    ck_assert_str_eq(child("web-1")->reason, "its node is being drained; waiting for "
                                             "'web-0' to become ready, to keep 'web' available");
    restore();
    end("web-0");
    must(assign(state, "web-0", "n2"));
    ck_web("n2 n1? n1?");
    must(report(state, "web-0", BROOD__CHILD_STATE__RUNNING, false));
    ck_web("n2 n1! n1?");
    ck_assert_str_eq(child("web-2")->assigned->move_waits_for, "web-1");
    ck_assert_ptr_null(overridden());
}
END_TEST

START_TEST(a_larger_budget_applies_to_moves_that_are_waiting)
{
    add_three_nodes();
    run_web("n1 n1 n1", "");
    drain(false, -1);
    must(apply_manifest("{'update':{'max_parallel':2},"
                        "'children':[{'name':'web','count':3,'command':['/bin/true']}]}"));
    ck_web("n1! n1! n1?");
}
END_TEST

START_TEST(a_member_of_its_group_uses_the_budget_until_it_leaves_the_group)
{
    add_three_nodes();
    run_web("n1", ",'groups':['front']");
    run_child(state, "zed", "n1");
    must(put_member("front", "zed", false));
    drain(false, -1);
    ck_web("n1?");
    must(put_member("front", "zed", true));
    ck_web("n1!");
}
END_TEST

START_TEST(a_waiting_replica_leaves_at_once_when_it_stops_serving)
{
    add_three_nodes();
    run_web("n1 n1", "");
    drain(false, -1);
    must(report(state, "web-1", BROOD__CHILD_STATE__BACKOFF, false));
    ck_web("n1! n1!");
}
END_TEST

START_TEST(a_short_silence_of_the_node_does_not_release_the_waiting_replicas)
{
    add_three_nodes();
    run_web("n1 n1 n1", "");
    drain(false, -1);
    must(node_change("n1", NODE(SILENT)));
    must(node_change("n1", NODE(HEARD)));
    ck_web("n1! n1? n1?");
    must(node_change("n1", NODE(LOST)));
    ck_web("- - -");
}
END_TEST

START_TEST(a_waiting_replica_stops_at_its_turn_in_a_restart_of_its_siblings)
{
    add_three_nodes();
    must(apply_manifest("{'application':'shop','strategy':'one_for_all','children':["
                        "{'name':'web','count':2,'command':['/bin/true']},"
                        "{'name':'x','command':['/bin/true']},"
                        "{'name':'y','command':['/bin/true']}]}"));
    run_on("web-0", "n1"), run_on("web-1", "n1"), run_on("x", "n2"), run_on("y", "n2");
    drain(false, -1);
    must(report_spent(state, "y"));
    ck_web("n1? n1!");
    end("web-1");
    ck_assert(!child("web-0")->want_down);
    end("x");
    ck_assert(child("web-0")->want_down);
}
END_TEST

START_TEST(a_replica_is_asked_for_its_state_only_at_its_turn)
{
    add_three_nodes();
    run_web("n1 n1", ",'channel':true,'handoff_timeout_ms':5000");
    drain(false, -1);
    ck_web("n1! n1?");
    must(report_handoff(state, "web-0", BROOD__HANDOFF_RESPONSE__KIND__RESUME, "{}"));
    arrive("web-0");
    ck_assert(child_owes_handoff(child("web-1")));
    ck_assert(child("web-1")->want_down && !child_move_waits(child("web-1")));
}
END_TEST

START_TEST(uncordon_cancels_the_waits_of_the_drain_but_not_a_requested_move)
{
    add_three_nodes();
    run_web("n1 n1 n1", "");
    drain(false, 600000);
    must(child_request("web-2", REQUEST(MOVE), "n2"));
    must(node_change("n1", NODE(UNCORDON)));
    ck_web("n1! n1 n1?");
    ck_assert_str_eq(child("web-1")->reason, "");
    arrive("web-0");
    ck_assert(child("web-2")->want_down && child("web-2")->assigned->stop_within_ms == -1);
}
END_TEST

START_TEST(a_waiting_move_is_ended_by_a_stop_a_restart_or_a_move_to_its_own_node)
{
    static const Brood__ChildRequest__Kind kinds[] = {REQUEST(STOP), REQUEST(RESTART),
                                                      REQUEST(MOVE)};
    static const char *const places[] = {"n2 n1!", "n2 n1!", "n2 n1"};
    add_three_nodes();
    run_web("n1 n1", "");
    must(child_request("web-0", REQUEST(MOVE), "n2"));
    must(child_request("web-1", REQUEST(MOVE), "n3"));
    ck_web("n1! n1?");
    must(child_request("web-1", kinds[_i], "n1"));
    ck_assert(!child_move_waits(child("web-1")));
    arrive("web-0");
    ck_web(places[_i]);
}
END_TEST

START_TEST(a_forced_drain_overrides_the_budget_and_reports_it)
{
    add_three_nodes();
    run_web("n1 n1 n1", "");
    if (_i == 1) drain(false, -1);
    drain(true, -1);
    ck_web("n1! n1! n1!");
    ck_assert_pstr_eq(overridden(), "the drain is forced: stopping 'web-1', 'web-2' regardless of "
                                    "the availability budget");
}
END_TEST

static guint tick_deadlines(uint64_t at_ms)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    drain_deadlines_tick(state, at_ms, commands);
    for (guint i = 0; i < commands->len; i++) {
        MESSAGE_SET((Brood__Command *)commands->pdata[i], at_ms, at_ms);
        must(commands->pdata[i]);
    }
    return commands->len;
}

START_TEST(a_deadline_overrides_the_budget_while_each_replica_still_has_its_time_to_stop)
{
    add_three_nodes();
    run_web("n1 n1 n1", ",'shutdown_ms':18000,'stop_delay_ms':2000");
    add_service("api", 2, ",'shutdown_ms':4000");
    run_on("api-0", "n1"), run_on("api-1", "n1");
    drain(false, 60000);
    restore();
    ck_assert_uint_eq(tick_deadlines(NOW_MS + 38999), 0);
    ck_assert_uint_eq(tick_deadlines(NOW_MS + 39000), 1);
    ck_web("n1! n1! n1!");
    ck_assert_int_eq(child("web-2")->assigned->stop_within_ms, 21000);
    ck_assert(
        g_str_has_prefix(overridden(), "the deadline of the drain is near: stopping 'web-1'"));
    ck_assert(child_move_waits(child("api-1")));
    ck_assert_uint_eq(tick_deadlines(NOW_MS + 54999), 0);
    ck_assert_uint_eq(tick_deadlines(NOW_MS + 55000), 1);
    ck_assert(child("api-1")->want_down);
}
END_TEST

START_TEST(the_deadline_also_bounds_a_restart_of_a_waiting_replica)
{
    add_three_nodes();
    run_web("n1 n1", "");
    drain(false, 60000);
    must(child_request("web-1", REQUEST(RESTART), NULL));
    ck_assert_int_eq(child("web-1")->assigned->stop_within_ms, 60000);
}
END_TEST

/* ------------------------------------------------------------------ per-node services */

static void run_per_node(void)
{
    add_node("n1", "a"), add_node("n2", "b");
    must(
        apply_manifest("{'children':[{'name':'web','count':'per_node','command':['/bin/true']}]}"));
    round_at(NOW_MS);
    ck_web("n1 n2");
    must(report(state, "web-n1", BROOD__CHILD_STATE__RUNNING, false));
    must(report(state, "web-n2", BROOD__CHILD_STATE__RUNNING, false));
}

START_TEST(a_pinned_replica_is_never_moved)
{
    run_per_node();
    ck_assert_int_eq(apply_code(state, child_request("web-n1", REQUEST(MOVE), "n2")),
                     FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, child_request("web-n1", REQUEST(MOVE), NULL)),
                     FAULT_CONFLICT);
    run_child(state, "x", "n1"), run_child(state, "y", "n1");
    ck_planned("x n2");
}
END_TEST

START_TEST(a_pinned_replica_runs_on_a_draining_node_until_the_others_have_left)
{
    run_per_node();
    run_child(state, "x", "n1");
    drain(true, -1);
    ck_web("n1 n2");
    must(child_request("web-n1", REQUEST(RESTART), NULL));
    arrive("web-n1");
    ck_web("n1 n2");
    end("x");
    ck_web("n1! n2");
    end("web-n1");
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "drained");
}
END_TEST

START_TEST(a_pinned_replica_waits_for_its_own_node)
{
    run_per_node();
    must(child_request("web-n1", REQUEST(RESTART), NULL));
    end("web-n1");
    must(node_change("n1", NODE(SILENT)));
    round_at(NOW_MS);
    ck_assert_str_eq(child("web-n1")->reason,
                     "can run only on node 'n1', which is not eligible: silent");
    must(assign(state, "web-n1", "n2"));
    ck_web("- n2");
}
END_TEST

TCase *replica_tests(void)
{
    TCase *tests = tcase_create("replicas");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_replica_prefers_a_zone_and_then_a_node_without_a_peer_to_an_empty_node);
    tcase_add_loop_test(tests, a_preference_and_binpack_count_more_than_the_spread, 0, 2);
    tcase_add_test(tests, a_restarted_replica_stays_beside_its_peer);
    tcase_add_test(tests, a_surge_replica_is_no_peer);
    tcase_add_loop_test(tests, a_long_round_spreads_replicas_like_a_full_scan, 0, 2);
    tcase_add_test(tests, a_rebalance_repairs_the_spread_of_even_nodes);
    tcase_add_test(tests, a_rebalance_leaves_a_node_fuller_rather_than_worsen_the_spread);
    tcase_add_test(tests, a_rebalance_ends_after_its_waiting_moves);
    tcase_add_test(tests,
                   a_move_that_waits_for_ever_holds_up_neither_others_nor_the_end_of_a_rebalance);
    tcase_add_test(tests, a_drain_moves_one_replica_at_a_time_also_after_a_restore);
    tcase_add_test(tests, a_larger_budget_applies_to_moves_that_are_waiting);
    tcase_add_test(tests, a_member_of_its_group_uses_the_budget_until_it_leaves_the_group);
    tcase_add_test(tests, a_waiting_replica_leaves_at_once_when_it_stops_serving);
    tcase_add_test(tests, a_short_silence_of_the_node_does_not_release_the_waiting_replicas);
    tcase_add_test(tests, a_waiting_replica_stops_at_its_turn_in_a_restart_of_its_siblings);
    tcase_add_test(tests, a_replica_is_asked_for_its_state_only_at_its_turn);
    tcase_add_test(tests, uncordon_cancels_the_waits_of_the_drain_but_not_a_requested_move);
    tcase_add_loop_test(
        tests, a_waiting_move_is_ended_by_a_stop_a_restart_or_a_move_to_its_own_node, 0, 3);
    tcase_add_loop_test(tests, a_forced_drain_overrides_the_budget_and_reports_it, 0, 2);
    tcase_add_test(tests,
                   a_deadline_overrides_the_budget_while_each_replica_still_has_its_time_to_stop);
    tcase_add_test(tests, the_deadline_also_bounds_a_restart_of_a_waiting_replica);
    tcase_add_test(tests, a_pinned_replica_is_never_moved);
    tcase_add_test(tests, a_pinned_replica_runs_on_a_draining_node_until_the_others_have_left);
    tcase_add_test(tests, a_pinned_replica_waits_for_its_own_node);
    return tests;
}
