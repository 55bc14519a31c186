/* Which node a child gets, and the reason when none fits. */
#include "controlplane/decide/scheduler.h"
#include "lib/base/message.h"
#include "raft_fsm/store/records.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

static const char *choose(const char *child, char *reason)
{
    struct scheduler *scheduler = scheduler_new(state);
    const struct node_record *node =
        scheduler_choose(scheduler, state_child(state, child), reason, 256);
    scheduler_free(scheduler);
    return node != NULL ? node->name : NULL;
}

START_TEST(children_spread_over_the_nodes)
{
    char reason[256];
    unsigned counts[3] = {0};
    add_node("n1", "a"), add_node("n2", "b"), add_node("n3", "c");
    add_child("web", NULL, NULL);
    struct scheduler *scheduler = scheduler_new(state);
    for (int i = 0; i < 30; i++) {
        const struct node_record *node =
            scheduler_choose(scheduler, state_child(state, "web"), reason, sizeof reason);
        counts[node->name[1] - '1']++;
    }
    scheduler_free(scheduler);
    ck_assert_uint_eq(counts[0], 10);
    ck_assert_uint_eq(counts[1], 10);
}
END_TEST

START_TEST(a_long_round_chooses_the_same_nodes_as_a_full_scan)
{
    static const char *const children[] = {"web", "web", "here", "web", "web", "here", "here"};
    char reason[256];
    add_node("n1", "a"), add_node("n2", "b"), add_node("n3", "c"), add_node("n4", "a");
    add_child("web", NULL, NULL), add_child("here", "zone == a", NULL);
    struct scheduler *scheduler = scheduler_new(state);
    if (_i == 1) scheduler_expect(scheduler, 200);
    for (unsigned i = 0; i < 200; i++) {
        const struct child_record *child = state_child(state, children[i % G_N_ELEMENTS(children)]);
        Brood__Placing *placing = scheduler_explain(scheduler, child);
        const struct node_record *node = scheduler_choose(scheduler, child, reason, sizeof reason);
        ck_assert(placing->nodes[node->name[1] - '1']->chosen);
        brood__placing__free_unpacked(placing, NULL);
    }
    scheduler_free(scheduler);
}
END_TEST

START_TEST(a_long_round_avoids_a_node_that_lacked_the_data)
{
    char reason[256];
    add_node("n1", "a"), add_node("n2", "a");
    add_child("web", NULL, NULL);
    struct child_record *child = child_copy(state_child(state, "web"));
    MESSAGE_APPEND(child->rare, nodes_without_data, g_strdup("n1"));
    struct scheduler *scheduler = scheduler_new(state);
    scheduler_expect(scheduler, 200);
    ck_assert_str_eq(scheduler_choose(scheduler, child, reason, sizeof reason)->name, "n2");
    scheduler_free(scheduler);
    child_unref(child);
}
END_TEST

START_TEST(constraints_filter_nodes_and_explain_a_failed_placement)
{
    char reason[256];
    add_child("none", NULL, NULL);
    ck_assert_ptr_null(choose("none", reason));
    ck_assert_str_eq(reason, "the cluster has no nodes yet");
    add_node("n1", "a"), add_node("n2", "b"), add_node("n3", "b");
    add_child("here", "zone == b", NULL);
    ck_assert_str_eq(choose("here", reason), "n2");
    add_child("nowhere", "zone == z", NULL);
    apply_code(state, node_change("n3", BROOD__NODE_CHANGE__KIND__DRAIN));
    ck_assert_ptr_null(choose("nowhere", reason));
    ck_assert_str_eq(reason,
                     "no node fits: 2 of 3: constraint not met 'zone == z'; 1 of 3: draining");
    add_child("rather", NULL, "zone == b");
    ck_assert_str_eq(choose("rather", reason), "n2");
}
END_TEST

START_TEST(a_child_returns_to_where_it_ran_but_not_to_where_it_is_moved_away_from)
{
    char reason[256];
    add_node("n1", "a"), add_node("n2", "b");
    run_child(state, "web", "n2");
    run_child(state, "other", "n2");
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_str_eq(choose("web", reason), "n2");
    apply_code(state, assign(state, "web", "n2"));
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__MOVE, NULL));
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_str_eq(choose("web", reason), "n1");
}
END_TEST

/* Chooses for c-0 … in one round; how many of `of` go to each of n1 … n4. */
static void count_choices(unsigned of, unsigned counts[4], GPtrArray *nodes)
{
    char reason[256];
    struct scheduler *scheduler = scheduler_new(state);
    memset(counts, 0, 4 * sizeof *counts);
    for (unsigned i = 0; i < of; i++) {
        g_autofree char *name = g_strdup_printf("c-%u", i);
        const struct node_record *node =
            scheduler_choose(scheduler, state_child(state, name), reason, sizeof reason);
        ck_assert_ptr_nonnull(node);
        counts[node->name[1] - '1']++;
        if (nodes != NULL) g_ptr_array_add(nodes, g_strdup(node->name));
    }
    scheduler_free(scheduler);
}

static void add_weighted(const char *name, uint32_t weight)
{
    Brood__Command *command = register_node(name, name, "boot");
    command->register_node->registration->has_weight = true;
    command->register_node->registration->weight = weight;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

START_TEST(a_ring_moves_few_names_when_a_node_comes)
{
    unsigned counts[4], moved = 0;
    g_autoptr(GPtrArray) before = g_ptr_array_new_with_free_func(g_free);
    g_autoptr(GPtrArray) after = g_ptr_array_new_with_free_func(g_free);
    add_weighted("n1", 1), add_weighted("n2", 1), add_weighted("n3", 1);
    for (unsigned i = 0; i < 400; i++) {
        g_autofree char *name = g_strdup_printf("c-%u", i);
        put_placed(name, BROOD__PLACEMENT__STRATEGY__RING, NULL, NULL);
    }
    count_choices(400, counts, before);
    for (int i = 0; i < 3; i++)
        ck_assert_msg(counts[i] > 90 && counts[i] < 180, "n%d has %u", i + 1, counts[i]);
    add_weighted("n4", 1);
    count_choices(400, counts, after);
    for (guint i = 0; i < 400; i++) {
        if (strcmp(before->pdata[i], after->pdata[i]) == 0) continue;
        ck_assert_str_eq(after->pdata[i], "n4"); /* none goes from an old node to another old one */
        moved++;
    }
    ck_assert_msg(moved > 60 && moved < 150, "%u names moved", moved);
}
END_TEST

START_TEST(weights_share_out_by_spread_and_by_ring)
{
    unsigned counts[4];
    add_weighted("n1", 3), add_weighted("n2", 1);
    for (unsigned i = 0; i < 400; i++) {
        g_autofree char *name = g_strdup_printf("c-%u", i);
        put_placed(name, BROOD__PLACEMENT__STRATEGY__SPREAD, NULL, NULL);
    }
    count_choices(400, counts, NULL);
    ck_assert_uint_eq(counts[0], 300);
    for (unsigned i = 0; i < 400; i++) {
        g_autofree char *name = g_strdup_printf("c-%u", i);
        put_placed(name, BROOD__PLACEMENT__STRATEGY__RING, NULL, NULL);
    }
    count_choices(400, counts, NULL);
    ck_assert_msg(counts[0] > 260 && counts[0] < 340, "%u of 400", counts[0]);
}
END_TEST

START_TEST(binpack_leaves_nodes_free)
{
    unsigned counts[4];
    add_weighted("n1", 1), add_weighted("n2", 1), add_weighted("n3", 1);
    run_child(state, "other", "n2");
    for (unsigned i = 0; i < 20; i++) {
        g_autofree char *name = g_strdup_printf("c-%u", i);
        put_placed(name, BROOD__PLACEMENT__STRATEGY__BINPACK, NULL, NULL);
    }
    count_choices(20, counts, NULL);
    ck_assert_uint_eq(counts[1], 20);
}
END_TEST

START_TEST(apart_from_separates_children_and_explains_a_conflict)
{
    char reason[256];
    unsigned counts[4];
    add_weighted("n1", 1), add_weighted("n2", 1);
    for (unsigned i = 0; i < 2; i++) {
        g_autofree char *name = g_strdup_printf("c-%u", i);
        put_placed(name, BROOD__PLACEMENT__STRATEGY__BINPACK, "db", "group:db");
    }
    count_choices(2, counts, NULL); /* both in one round */
    ck_assert_uint_eq(counts[0], 1);
    ck_assert_uint_eq(counts[1], 1);
    apply_code(state, assign(state, "c-0", "n1"));
    ck_assert_str_eq(choose("c-1", reason), "n2");
    ck_assert_int_eq(
        apply_code(state, child_request("c-0", BROOD__CHILD_REQUEST__KIND__MOVE, "n2")),
        FAULT_NONE);
    apply_code(state, assign(state, "c-1", "n2"));
    ck_assert_int_eq(
        apply_code(state, child_request("c-0", BROOD__CHILD_REQUEST__KIND__MOVE, "n2")),
        FAULT_CONFLICT);
    put_placed("third", BROOD__PLACEMENT__STRATEGY__SPREAD, NULL, "group:db");
    ck_assert_ptr_null(choose("third", reason));
    ck_assert_str_eq(reason, "no node fits: 2 of 2: conflicts with apart_from 'group:db'");
    put_placed("fourth", BROOD__PLACEMENT__STRATEGY__SPREAD, NULL, "c-0");
    ck_assert_str_eq(choose("fourth", reason), "n2");
}
END_TEST

START_TEST(a_placement_is_explained_for_each_node)
{
    add_node("n1", "a"), add_node("n2", "b"), add_node("n3", "b");
    add_child("here", "zone == b", NULL);
    apply_code(state, node_change("n3", BROOD__NODE_CHANGE__KIND__DRAIN));
    struct scheduler *scheduler = scheduler_new(state);
    Brood__Placing *placing = scheduler_explain(scheduler, state_child(state, "here"));
    ck_assert_uint_eq(placing->n_nodes, 3);
    ck_assert_str_eq(placing->nodes[0]->reason, "constraint not met 'zone == b'");
    ck_assert(placing->nodes[1]->fits && placing->nodes[1]->chosen);
    ck_assert_str_eq(placing->nodes[2]->reason, "draining");
    ck_assert(!placing->nodes[2]->fits && !placing->nodes[2]->chosen);
    brood__placing__free_unpacked(placing, NULL);
    scheduler_free(scheduler);
}
END_TEST

static void fail_on(const char *node)
{
    ck_assert_int_eq(apply_code(state, assign(state, "web", node)), FAULT_NONE);
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__FAILED, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->has_failure = true;
    status->failure = BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

START_TEST(a_node_on_which_the_start_failed_is_not_chosen_again)
{
    for (unsigned i = 1; i <= 3; i++) {
        g_autofree char *name = g_strdup_printf("n%u", i);
        ck_assert_int_eq(apply_code(state, register_node(name, name, "boot")), FAULT_NONE);
    }
    ck_assert_int_eq(apply_code(state, put_child("web", "/x")), FAULT_NONE);
    char reason[256];
    const char *first = choose("web", reason);
    ck_assert_str_eq(first, "n1");
    fail_on(first);
    const char *second = choose("web", reason);
    ck_assert_str_eq(second, "n2"); /* not where it was last, as it would be otherwise */
    fail_on(second);
    ck_assert_str_eq(choose("web", reason), "n3");
    ck_assert_int_eq(apply_code(state, node_change("n3", BROOD__NODE_CHANGE__KIND__DRAIN)),
                     FAULT_NONE);
    ck_assert_ptr_null(choose("web", reason));
    ck_assert_ptr_nonnull(strstr(reason, "2 of 3: the child failed to start there"));
    ck_assert_ptr_nonnull(strstr(reason, "1 of 3: draining"));
}
END_TEST

TCase *scheduler_tests(void)
{
    TCase *tests = tcase_create("scheduler");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, children_spread_over_the_nodes);
    tcase_add_test(tests, constraints_filter_nodes_and_explain_a_failed_placement);
    tcase_add_test(tests, a_child_returns_to_where_it_ran_but_not_to_where_it_is_moved_away_from);
    tcase_add_test(tests, a_ring_moves_few_names_when_a_node_comes);
    tcase_add_test(tests, weights_share_out_by_spread_and_by_ring);
    tcase_add_loop_test(tests, a_long_round_chooses_the_same_nodes_as_a_full_scan, 0, 2);
    tcase_add_test(tests, a_long_round_avoids_a_node_that_lacked_the_data);
    tcase_add_test(tests, binpack_leaves_nodes_free);
    tcase_add_test(tests, apart_from_separates_children_and_explains_a_conflict);
    tcase_add_test(tests, a_placement_is_explained_for_each_node);
    tcase_add_test(tests, a_node_on_which_the_start_failed_is_not_chosen_again);
    return tests;
}
