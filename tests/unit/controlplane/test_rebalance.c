/* Which children are moved to even the nodes out. */
#include "controlplane/decide/rebalance.h"
#include "controlplane/decide/scheduler.h"
#include "raft_fsm/store/planned_stop.h"
#include "tests/unit/controlplane/decisions.h"
#include <stdlib.h>
#include <string.h>

static void weigh(const char *name, uint32_t weight)
{
    Brood__Command *command = register_node(name, name, "boot");
    command->register_node->registration->has_weight = true;
    command->register_node->registration->weight = weight;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

/* A child that runs on a node, with something said about it. */
static Brood__ChildSpec *spec_of(Brood__Command *command)
{
    Brood__ChildSpec *spec = command->put_child->spec;
    spec->placement = g_new(Brood__Placement, 1);
    brood__placement__init(spec->placement);
    return spec;
}

static void run_as(Brood__Command *command, const char *node)
{
    g_autofree char *name = g_strdup(command->put_child->spec->name);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, name, node)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, name, BROOD__CHILD_STATE__RUNNING, false)),
                     FAULT_NONE);
}

static void run_many(const char *prefix, unsigned count, const char *node)
{
    for (unsigned i = 0; i < count; i++) {
        g_autofree char *name = g_strdup_printf("%s-%u", prefix, i);
        run_child(state, name, node);
    }
}

/* "web n1 n3; …" */
static char *planned(size_t limit)
{
    struct rebalance_moves *batch = rebalance_moves_new(state, NULL, NULL, limit);
    GString *text = g_string_new(NULL);
    for (guint i = 0; i < batch->moves->len; i++) {
        const Brood__Move *move = g_ptr_array_index(batch->moves, i);
        g_string_append_printf(text, "%s%s %s %s", i > 0 ? "; " : "", move->name, move->from,
                               move->to);
    }
    rebalance_moves_free(batch);
    return g_string_free(text, FALSE);
}

static void ck_moves(const char *expected)
{
    g_autofree char *text = planned(1000);
    ck_assert_str_eq(text, expected);
}

START_TEST(a_rebalance_moves_only_the_share_of_a_new_node)
{
    run_many("a", 3, "n1"), run_many("b", 3, "n2");
    add_node("n3", "c");
    ck_moves("a-0 n1 n3; b-0 n2 n3");
    g_autofree char *first = planned(1);
    ck_assert_str_eq(first, "a-0 n1 n3");
}
END_TEST

START_TEST(even_nodes_are_left_alone)
{
    run_many("a", 3, "n1"), run_many("b", 2, "n2"), run_many("c", 3, "n3");
    ck_moves("");
}
END_TEST

START_TEST(a_rebalance_respects_node_weights)
{
    weigh("n1", 1), weigh("n2", 3);
    run_many("a", 4, "n1");
    ck_moves("a-0 n1 n2; a-1 n1 n2; a-2 n1 n2");
}
END_TEST

START_TEST(a_rebalance_skips_immovable_children)
{
    add_node("n1", "a"), add_node("n2", "b");
    for (int i = 0; i < 3; i++) {
        static const char *const names[] = {"held", "once", "picky"};
        Brood__Command *command = put_child(names[i], "/bin/true");
        Brood__ChildSpec *spec = command->put_child->spec;
        if (i == 0) {
            spec->has_partition = true;
            spec->partition = BROOD__PARTITION_POLICY__HOLD;
        } else if (i == 1) {
            spec->has_restart = true;
            spec->restart = BROOD__RESTART_POLICY__TEMPORARY;
        } else {
            spec = spec_of(command);
            spec->placement->n_require = 1;
            spec->placement->require = g_new0(char *, 1);
            spec->placement->require[0] = g_strdup("zone == a");
        }
        run_as(command, "n1");
    }
    run_many("waits", 1, "n1");
    apply_code(state, report(state, "waits-0", BROOD__CHILD_STATE__BACKOFF, false));
    ck_moves("");
}
END_TEST

START_TEST(a_rebalance_respects_apart_from)
{
    add_node("n1", "a");
    for (int i = 0; i < 4; i++) {
        g_autofree char *name = g_strdup_printf("web-%d", i);
        Brood__Command *command = put_child(name, "/bin/true");
        Brood__ChildSpec *spec = spec_of(command);
        spec->placement->n_apart_from = 1;
        spec->placement->apart_from = g_new0(char *, 1);
        spec->placement->apart_from[0] = g_strdup("group:web");
        spec->n_groups = 1;
        spec->groups = g_new0(char *, 1);
        spec->groups[0] = g_strdup("web");
        run_as(put_child(name, "/bin/true"), "n1");
        ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    }
    add_node("n2", "b");
    ck_moves("web-0 n1 n2");
}
END_TEST

START_TEST(a_rebalance_satisfies_constraints_and_preferences)
{
    add_node("n1", "a");
    Brood__Command *command = put_child("must", "/bin/true");
    Brood__ChildSpec *spec = spec_of(command);
    spec->placement->n_require = 1;
    spec->placement->require = g_new0(char *, 1);
    spec->placement->require[0] = g_strdup("zone == b");
    run_as(put_child("must", "/bin/true"), "n1");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    add_node("n2", "b");
    command = put_child("would", "/bin/true");
    spec = spec_of(command);
    spec->placement->n_prefer = 1;
    spec->placement->prefer = g_new0(char *, 1);
    spec->placement->prefer[0] = g_strdup("zone == b");
    run_as(command, "n1");
    ck_moves("must n1 n2; would n1 n2");
}
END_TEST

static Brood__Command *put_with(const char *name, Brood__Placement__Strategy strategy)
{
    Brood__Command *command = put_child(name, "/bin/true");
    Brood__ChildSpec *spec = spec_of(command);
    spec->placement->has_strategy = true;
    spec->placement->strategy = strategy;
    return command;
}

START_TEST(a_rebalance_moves_ring_children_to_their_hash_node)
{
    add_node("n1", "a"), add_node("n2", "a"), add_node("n3", "a");
    size_t elsewhere = 0;
    for (int i = 0; i < 30; i++) {
        g_autofree char *name = g_strdup_printf("r-%d", i);
        run_as(put_with(name, BROOD__PLACEMENT__STRATEGY__RING), "n1");
        double here = scheduler_ring_score(name, state_node(state, "n1"));
        elsewhere += here < scheduler_ring_score(name, state_node(state, "n2")) ||
                     here < scheduler_ring_score(name, state_node(state, "n3"));
    }
    struct rebalance_moves *batch = rebalance_moves_new(state, NULL, NULL, 1000);
    ck_assert_uint_eq(batch->moves->len, elsewhere);
    for (guint i = 0; i < batch->moves->len; i++) {
        const Brood__Move *move = g_ptr_array_index(batch->moves, i);
        ck_assert(scheduler_ring_score(move->name, state_node(state, move->to)) >
                  scheduler_ring_score(move->name, state_node(state, "n1")));
    }
    rebalance_moves_free(batch);
}
END_TEST

START_TEST(binpack_empties_the_emptier_node)
{
    add_node("n1", "a"), add_node("n2", "a");
    run_as(put_with("a", BROOD__PLACEMENT__STRATEGY__BINPACK), "n1");
    run_as(put_with("b", BROOD__PLACEMENT__STRATEGY__BINPACK), "n1");
    run_as(put_with("c", BROOD__PLACEMENT__STRATEGY__BINPACK), "n2");
    ck_moves("c n2 n1");
}
END_TEST

START_TEST(a_search_that_was_cut_short_resumes)
{
    add_node("n1", "a"), add_node("n2", "b");
    run_as(put_with("a", BROOD__PLACEMENT__STRATEGY__BINPACK), "n1");
    run_as(put_with("b", BROOD__PLACEMENT__STRATEGY__BINPACK), "n1");
    run_as(put_with("c", BROOD__PLACEMENT__STRATEGY__BINPACK), "n1");
    run_as(put_with("d", BROOD__PLACEMENT__STRATEGY__BINPACK), "n2");
    run_as(put_with("e", BROOD__PLACEMENT__STRATEGY__BINPACK), "n2");
    struct rebalance_moves *first = rebalance_moves_new(state, NULL, NULL, 1);
    ck_assert_uint_eq(first->moves->len, 1);
    ck_assert_str_eq(first->after, "d");
    struct rebalance_moves *second = rebalance_moves_new(state, first->after, NULL, 10);
    ck_assert_str_eq(((Brood__Move *)g_ptr_array_index(second->moves, 0))->name, "e");
    ck_assert_ptr_null(second->after);
    rebalance_moves_free(first);
    rebalance_moves_free(second);
}
END_TEST

/* ------------------------------------------------------------------ the leader's part */

/* Applies what the leader proposes at `now_ms`; the names of the moves. */
static char *step(struct rebalance *rebalance, uint64_t now_ms)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    GString *text = g_string_new(NULL);
    rebalance_tick(rebalance, state, now_ms, commands);
    for (guint i = 0; i < commands->len; i++) {
        Brood__Command *command = g_ptr_array_index(commands, i);
        if (i > 0) g_string_append_c(text, ' ');
        g_string_append(text, command->kind_case == BROOD__COMMAND__KIND_REBALANCE
                                  ? "done"
                                  : command->child_request->name);
        ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    }
    return g_string_free(text, FALSE);
}

static void ck_step(struct rebalance *rebalance, uint64_t now_ms, const char *expected)
{
    g_autofree char *text = step(rebalance, now_ms);
    ck_assert_str_eq(text, expected);
}

/* It stops, is placed where it was sent, and runs. */
static void arrive(const char *name)
{
    apply_code(state, report(state, name, BROOD__CHILD_STATE__STOPPED, true));
    const struct child_record *child = state_child(state, name);
    g_autofree char *to = g_strdup(child->rare->move_to);
    ck_assert_ptr_nonnull(to);
    apply_code(state, assign(state, name, to));
    apply_code(state, report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

START_TEST(a_rebalance_moves_one_child_per_node_at_a_time)
{
    struct rebalance *rebalance = rebalance_new();
    run_many("a", 6, "n1"), run_many("b", 6, "n2");
    add_node("n3", "c");
    ck_step(rebalance, 1000, "");
    apply_code(state, rebalance_command(state, false));
    ck_step(rebalance, 1100, "a-0 b-0");
    ck_step(rebalance, 1200, "");
    arrive("a-0");
    ck_step(rebalance, 1300, "a-1");
    arrive("b-0"), arrive("a-1");
    ck_step(rebalance, 1400, "b-1");
    ck_step(rebalance, 1500, "");
    arrive("b-1");
    ck_step(rebalance, 1600, "done");
    ck_assert_uint_eq(state_rebalance_index(state), 0);
    ck_step(rebalance, 1700, "");
    ck_assert_uint_eq(state_node_child_count(state, "n3"), 4);
    rebalance_free(rebalance);
}
END_TEST

START_TEST(a_new_leader_resumes_a_rebalance)
{
    struct rebalance *former = rebalance_new(), *rebalance = rebalance_new();
    run_many("a", 6, "n1");
    add_node("n2", "c");
    apply_code(state, rebalance_command(state, false));
    ck_step(former, 1000, "a-0");
    rebalance_free(former);
    ck_step(rebalance, 77000, "a-1"); /* a-0 counts where it goes */
    arrive("a-0"), arrive("a-1");
    ck_step(rebalance, 77100, "a-2");
    arrive("a-2");
    ck_step(rebalance, 77200, "done");
    ck_assert_uint_eq(state_node_child_count(state, "n2"), 3);
    rebalance_free(rebalance);
}
END_TEST

START_TEST(a_refused_move_is_not_repeated)
{
    struct rebalance *rebalance = rebalance_new();
    g_autoptr(GPtrArray) refused = g_ptr_array_new();
    run_many("a", 2, "n1");
    add_node("n2", "c");
    apply_code(state, rebalance_command(state, false));
    rebalance_tick(rebalance, state, 1000, refused);
    ck_assert_uint_eq(refused->len, 1); /* and is not applied: it stays */
    brood__command__free_unpacked(g_ptr_array_index(refused, 0), NULL);
    ck_step(rebalance, 2000, "");
    ck_step(rebalance, 7000, "a-1"); /* another one will do */
    arrive("a-1");
    ck_step(rebalance, 7100, "done");
    rebalance_free(rebalance);
}
END_TEST

static void answer(const char *name, Brood__HandoffResponse__Kind kind)
{
    const char *text = kind == BROOD__HANDOFF_RESPONSE__KIND__RESUME ? "{}" : NULL;
    ck_assert_int_eq(apply_code(state, report_handoff(state, name, kind, text)), FAULT_NONE);
}

START_TEST(a_handoff_counts_as_a_move_until_the_child_declines)
{
    struct rebalance *rebalance = rebalance_new();
    add_node("n1", "a"), add_node("n2", "b");
    run_as(put_channel_child("a-0"), "n1"), run_as(put_channel_child("a-1"), "n1");
    run_as(put_channel_child("a-2"), "n1"), run_as(put_channel_child("a-3"), "n1");
    apply_code(state, rebalance_command(state, false));
    ck_step(rebalance, 1000, "a-0");
    ck_moves("a-1 n1 n2"); /* a-0 counts where it goes, and is not moved again */
    ck_step(rebalance, 59000, "");
    answer("a-0", BROOD__HANDOFF_RESPONSE__KIND__RESUME);
    ck_step(rebalance, 59100, "");
    arrive("a-0");
    ck_step(rebalance, 59200, "a-1");
    answer("a-1", BROOD__HANDOFF_RESPONSE__KIND__IGNORE);
    ck_step(rebalance, 65000, "a-2"); /* in its place */
    answer("a-2", BROOD__HANDOFF_RESPONSE__KIND__RESUME);
    arrive("a-2");
    ck_step(rebalance, 65100, "done");
    ck_assert_str_eq(state_child(state, "a-1")->node, "n1");
    ck_assert_uint_eq(state_node_child_count(state, "n2"), 2);
    rebalance_free(rebalance);
}
END_TEST

START_TEST(a_child_in_a_handoff_gets_no_second_move)
{
    static const char *const names[] = {"a-0", "a-1"};
    add_node("n1", "a"), add_node("n2", "b");
    for (int i = 0; i < 2; i++)
        run_as(put_channel_child(names[i]), "n1");
    for (int i = 0; i < 2; i++) { /* to no node in particular */
        Brood__Command *move = child_request(names[i], BROOD__CHILD_REQUEST__KIND__MOVE, NULL);
        ck_assert_int_eq(apply_code(state, move), FAULT_NONE);
        ck_assert(child_owes_handoff(state_child(state, names[i])));
    }
    ck_moves("");
}
END_TEST

START_TEST(a_stuck_move_does_not_block_a_rebalance_forever)
{
    struct rebalance *rebalance = rebalance_new();
    run_many("a", 4, "n1");
    add_node("n2", "c");
    apply_code(state, rebalance_command(state, false));
    ck_step(rebalance, 1000, "a-0");
    ck_step(rebalance, 50000, "");
    ck_step(rebalance, 62000, "a-1");
    rebalance_free(rebalance);
}
END_TEST

TCase *rebalance_tests(void)
{
    TCase *tests = tcase_create("rebalance");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_rebalance_moves_only_the_share_of_a_new_node);
    tcase_add_test(tests, even_nodes_are_left_alone);
    tcase_add_test(tests, a_rebalance_respects_node_weights);
    tcase_add_test(tests, a_rebalance_skips_immovable_children);
    tcase_add_test(tests, a_rebalance_respects_apart_from);
    tcase_add_test(tests, a_rebalance_satisfies_constraints_and_preferences);
    tcase_add_test(tests, a_rebalance_moves_ring_children_to_their_hash_node);
    tcase_add_test(tests, binpack_empties_the_emptier_node);
    tcase_add_test(tests, a_search_that_was_cut_short_resumes);
    tcase_add_test(tests, a_rebalance_moves_one_child_per_node_at_a_time);
    tcase_add_test(tests, a_new_leader_resumes_a_rebalance);
    tcase_add_test(tests, a_refused_move_is_not_repeated);
    tcase_add_test(tests, a_handoff_counts_as_a_move_until_the_child_declines);
    tcase_add_test(tests, a_child_in_a_handoff_gets_no_second_move);
    tcase_add_test(tests, a_stuck_move_does_not_block_a_rebalance_forever);
    return tests;
}
