/* What the leader decides: places, work, and what it holds back. Time is a number here, and the
 * state is made by real commands. */
#include "controlplane/decide/leases.h"
#include "controlplane/decide/reconciler.h"
#include "controlplane/decide/scheduler.h"
#include "tests/unit/controlplane/decisions.h"
#include <stdlib.h>
#include <string.h>

struct state *state;
struct reconciler *reconciler;
static uint64_t observed;

void set_up(void)
{
    state = state_new();
    reconciler = reconciler_new();
    observed = 0;
}

void tear_down(void)
{
    state_free(state);
    reconciler_free(reconciler);
}

/* ---------------------------------------------------------------- scheduler */

void add_node(const char *name, const char *zone)
{
    Brood__Command *command = register_node(name, name, "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->n_labels = 1;
    registration->labels = g_new0(Brood__StringEntry *, 1);
    registration->labels[0] = g_new(Brood__StringEntry, 1);
    brood__string_entry__init(registration->labels[0]);
    registration->labels[0]->key = g_strdup("zone");
    registration->labels[0]->value = g_strdup(zone);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

void add_child(const char *name, const char *require, const char *prefer)
{
    Brood__Command *command = put_child(name, "/bin/true");
    if (require != NULL || prefer != NULL) {
        Brood__Placement *placement = g_new(Brood__Placement, 1);
        brood__placement__init(placement);
        if (require != NULL) {
            placement->n_require = 1;
            placement->require = g_new0(char *, 1);
            placement->require[0] = g_strdup(require);
        }
        if (prefer != NULL) {
            placement->n_prefer = 1;
            placement->prefer = g_new0(char *, 1);
            placement->prefer[0] = g_strdup(prefer);
        }
        command->put_child->spec->placement = placement;
    }
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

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

START_TEST(constraints_decide_and_say_why_not)
{
    char reason[256];
    add_child("none", NULL, NULL);
    ck_assert_ptr_null(choose("none", reason));
    ck_assert_str_eq(reason, "there is no node yet");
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

void put_placed(const char *name, Brood__Placement__Strategy strategy, const char *group,
                const char *apart_from)
{
    Brood__Command *command = put_child(name, "/bin/true");
    Brood__ChildSpec *spec = command->put_child->spec;
    spec->placement = g_new(Brood__Placement, 1);
    brood__placement__init(spec->placement);
    spec->placement->has_strategy = true;
    spec->placement->strategy = strategy;
    if (group != NULL) {
        spec->n_groups = 1;
        spec->groups = g_new0(char *, 1);
        spec->groups[0] = g_strdup(group);
    }
    if (apart_from != NULL) {
        spec->placement->n_apart_from = 1;
        spec->placement->apart_from = g_new0(char *, 1);
        spec->placement->apart_from[0] = g_strdup(apart_from);
    }
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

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

START_TEST(those_that_keep_apart_are_on_different_nodes_and_say_why_they_wait)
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
    ck_assert_str_eq(reason, "no node fits: 2 of 2: it keeps apart from 'group:db'");
    put_placed("fourth", BROOD__PLACEMENT__STRATEGY__SPREAD, NULL, "c-0");
    ck_assert_str_eq(choose("fourth", reason), "n2");
}
END_TEST

START_TEST(it_is_explained_per_node)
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

/* --------------------------------------------------------------- reconciler */

void observe(void)
{
    const struct events *events = state_events(state);
    for (; observed < events_end_position(events); observed++)
        reconciler_observe(reconciler, events_at(events, observed));
}

/* One round; its commands are applied. Returns how many there were. */
guint round_at(uint64_t at_ms)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    observe();
    reconciler_step(reconciler, state, at_ms, NULL, NULL, commands);
    reconciler_take_reasons(reconciler, commands);
    for (guint i = 0; i < commands->len; i++) {
        Brood__Command *command = g_ptr_array_index(commands, i);
        command->at_ms = at_ms;
        reconciler_look_again(reconciler, command);
        ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    }
    observe();
    return commands->len;
}

START_TEST(what_is_put_is_placed_and_then_left_alone)
{
    add_node("n1", "a");
    add_child("web", NULL, NULL);
    ck_assert_uint_eq(round_at(1000), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
    ck_assert_uint_eq(round_at(1100), 0);
    ck_assert(!reconciler_has_work(reconciler));
    /* A status of a running child is nobody's work. */
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
    observe();
    ck_assert(!reconciler_has_work(reconciler));
}
END_TEST

START_TEST(what_fits_nowhere_is_placed_when_a_node_comes)
{
    add_child("web", NULL, NULL);
    ck_assert_uint_eq(round_at(1000), 1);
    ck_assert_str_eq(state_child(state, "web")->reason, "there is no node yet");
    ck_assert_uint_eq(round_at(1100), 0); /* said once */
    add_node("n1", "a");
    ck_assert_uint_eq(round_at(1200), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
}
END_TEST

START_TEST(a_spent_budget_waits_and_goes_elsewhere)
{
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__BACKOFF, true);
    command->report->report->children[0]->has_limit_reached = true;
    command->report->report->children[0]->limit_reached = true;
    command->at_ms = 10000;
    apply_code(state, command);
    ck_assert_uint_eq(round_at(10000), 0);
    uint64_t due = reconciler_deadline_ms(reconciler);
    ck_assert_uint_gt(due, 10000);
    ck_assert_uint_eq(round_at(due), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n2");
}
END_TEST

/* Written by a leader whose clock was ahead, or before ours was set back. */
START_TEST(a_time_that_no_wait_can_reach_is_not_waited_for)
{
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__BACKOFF, true);
    command->report->report->children[0]->has_limit_reached = true;
    command->report->report->children[0]->limit_reached = true;
    command->at_ms = 86400000;
    apply_code(state, command);
    ck_assert_uint_eq(round_at(10000), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n2");
}
END_TEST

START_TEST(a_wait_that_was_over_does_not_begin_again)
{
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__BACKOFF, true);
    command->report->report->children[0]->has_limit_reached = true;
    command->report->report->children[0]->limit_reached = true;
    command->at_ms = 100000;
    apply_code(state, command);
    ck_assert_uint_eq(round_at(100000), 0);
    ck_assert_uint_eq(round_at(reconciler_deadline_ms(reconciler)), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n2");
    /* Its node is lost, and the next leader's clock is behind. */
    apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_uint_eq(round_at(99000), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
}
END_TEST

START_TEST(an_ended_child_is_forgotten_after_its_time)
{
    add_node("n1", "a");
    run_child(state, "job", "n1");
    Brood__Command *command = report(state, "job", BROOD__CHILD_STATE__COMPLETED, true);
    command->at_ms = 10000;
    apply_code(state, command);
    ck_assert_uint_eq(round_at(10000), 0);
    ck_assert_uint_eq(reconciler_deadline_ms(reconciler), 10000 + 3600000);
    ck_assert_uint_eq(round_at(10000 + 3600000), 1);
    ck_assert_ptr_null(state_child(state, "job"));
}
END_TEST

START_TEST(a_node_without_renewals_is_silent_then_lost_then_its_children_move)
{
    struct leases *leases = leases_new();
    add_node("n1", "a"), add_node("n2", "a");
    run_child(state, "web", "n1");
    leases_configure(leases, 3000, 500);
    uint64_t silent = 0, lost = 0;
    leases_grant(leases, "n1", state_node(state, "n1")->session, 0);
    for (uint64_t now = 100; now < 6000 && lost == 0; now += 100) {
        g_autoptr(GPtrArray) commands = g_ptr_array_new();
        leases_grant(leases, "n2", state_node(state, "n2")->session, now);
        reconciler_watch_nodes(reconciler, state, leases, now, commands);
        for (guint i = 0; i < commands->len; i++)
            apply_code(state, g_ptr_array_index(commands, i));
        if (silent == 0 && state_node(state, "n1")->state == BROOD__NODE_STATE__NODE_SILENT)
            silent = now;
        if (lost == 0 && state_node(state, "n1")->state == BROOD__NODE_STATE__NODE_LOST) lost = now;
    }
    ck_assert_uint_eq(silent, 1800);
    ck_assert_uint_eq(lost, 3600); /* 3060 + 500, at the next look */
    ck_assert_uint_eq(round_at(5000), 1);
    ck_assert_str_eq(state_child(state, "web")->node, "n2");
    leases_free(leases);
}
END_TEST

static void ck_same_work(const struct reconciler *kept)
{
    struct reconciler *rebuilt = reconciler_new();
    g_autoptr(GPtrArray) none = g_ptr_array_new();
    reconciler_rebuild(rebuilt, state);
    reconciler_step(rebuilt, state, state_at_ms(state), NULL, NULL, none);
    reconciler_take_reasons(rebuilt, none);
    g_autoptr(GPtrArray) a = reconciler_work(kept);
    g_autoptr(GPtrArray) b = reconciler_work(rebuilt);
    ck_assert_uint_eq(none->len, 0); /* nothing that the kept one has overlooked */
    ck_assert_uint_eq(a->len, b->len);
    for (guint i = 0; i < a->len; i++)
        ck_assert_str_eq(g_ptr_array_index(a, i), g_ptr_array_index(b, i));
    reconciler_free(rebuilt);
}

START_TEST(the_kept_work_list_is_what_a_rebuilt_one_would_be)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int step = 0; step < 150; step++) {
        char child[8], node[4];
        g_snprintf(child, sizeof child, "c%d", g_rand_int_range(random, 0, 8));
        g_snprintf(node, sizeof node, "n%d", g_rand_int_range(random, 1, 4));
        Brood__Command *command;
        switch (g_rand_int_range(random, 0, 6)) {
        case 0: command = put_child(child, g_rand_boolean(random) ? "/bin/a" : "/bin/b"); break;
        case 1:
            command = child_request(
                child, (Brood__ChildRequest__Kind)g_rand_int_range(random, 0, 5), NULL);
            break;
        case 2: command = register_node(node, node, g_rand_boolean(random) ? "x" : "y"); break;
        case 3:
            command = node_change(node, (Brood__NodeChange__Kind)g_rand_int_range(random, 0, 6));
            break;
        case 4: command = report(state, child, BROOD__CHILD_STATE__COMPLETED, true); break;
        default: command = report(state, child, BROOD__CHILD_STATE__RUNNING, false); break;
        }
        command->at_ms = (uint64_t)step * 1000;
        apply_code(state, command);
        while (round_at((uint64_t)step * 1000) > 0) {}
        ck_same_work(reconciler);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("decisions");
    TCase *tests = tcase_create("decisions");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, children_spread_over_the_nodes);
    tcase_add_test(tests, constraints_decide_and_say_why_not);
    tcase_add_test(tests, a_ring_moves_few_names_when_a_node_comes);
    tcase_add_test(tests, weights_share_out_by_spread_and_by_ring);
    tcase_add_test(tests, binpack_leaves_nodes_free);
    tcase_add_test(tests, those_that_keep_apart_are_on_different_nodes_and_say_why_they_wait);
    tcase_add_test(tests, it_is_explained_per_node);
    tcase_add_test(tests, a_child_returns_to_where_it_ran_but_not_to_where_it_is_moved_away_from);
    tcase_add_test(tests, what_is_put_is_placed_and_then_left_alone);
    tcase_add_test(tests, what_fits_nowhere_is_placed_when_a_node_comes);
    tcase_add_test(tests, a_spent_budget_waits_and_goes_elsewhere);
    tcase_add_test(tests, an_ended_child_is_forgotten_after_its_time);
    tcase_add_test(tests, a_time_that_no_wait_can_reach_is_not_waited_for);
    tcase_add_test(tests, a_wait_that_was_over_does_not_begin_again);
    tcase_add_test(tests, a_node_without_renewals_is_silent_then_lost_then_its_children_move);
    tcase_add_loop_test(tests, the_kept_work_list_is_what_a_rebuilt_one_would_be, 0, 20);
    suite_add_tcase(suite, tests);
    add_other_decisions(suite);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
