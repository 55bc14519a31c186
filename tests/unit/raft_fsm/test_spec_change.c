/* What another spec does to a child: the plan says it beforehand, whatever the child is doing. And
 * what is remembered of a child's failures goes with the life that they were about. */
#include "lib/base/message.h"
#include "raft_fsm/store/penalties.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static struct state *state;

static void add_node(const char *name, const char *zone)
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

static void set_up(void)
{
    state = state_new();
    add_node("n1", "a"), add_node("n2", "b");
}

static void tear_down(void)
{
    state_free(state);
}

static Brood__Placement *placement_of(Brood__ChildSpec *spec)
{
    if (spec->placement == NULL) {
        spec->placement = g_new(Brood__Placement, 1);
        brood__placement__init(spec->placement);
    }
    return spec->placement;
}

static void require(Brood__ChildSpec *spec, const char *constraint)
{
    Brood__Placement *placement = placement_of(spec);
    placement->n_require = 1;
    placement->require = g_new0(char *, 1);
    placement->require[0] = g_strdup(constraint);
}

static void keep_apart(Brood__ChildSpec *spec, const char *entry)
{
    Brood__Placement *placement = placement_of(spec);
    placement->n_apart_from = 1;
    placement->apart_from = g_new0(char *, 1);
    placement->apart_from[0] = g_strdup(entry);
}

static void run_on(const char *name, const char *node)
{
    ck_assert_int_eq(apply_code(state, assign(state, name, node)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, name, BROOD__CHILD_STATE__RUNNING, false)),
                     FAULT_NONE);
}

static Brood__Command *put_job(const char *program)
{
    Brood__Command *command = put_child("web", program);
    command->put_child->spec->has_restart = true;
    command->put_child->spec->restart = BROOD__RESTART_POLICY__TRANSIENT;
    return command;
}

/* ------------------------------------------------------------------ plan and act */

enum situation { RUNS, STOPS, STOPPED, COMPLETED, FAILED, WAITS, SITUATIONS };

static void bring_into(enum situation situation)
{
    ck_assert_int_eq(apply_code(state, put_job("/bin/true")), FAULT_NONE);
    run_on("web", "n1");
    Brood__ChildState end = BROOD__CHILD_STATE__STOPPED;
    if (situation == RUNS) return;
    if (situation == STOPS || situation == STOPPED)
        apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    if (situation == STOPS) return;
    if (situation == COMPLETED) end = BROOD__CHILD_STATE__COMPLETED;
    if (situation == FAILED) end = BROOD__CHILD_STATE__FAILED;
    apply_code(state,
               situation == WAITS ? report_spent(state, "web") : report(state, "web", end, true));
}

enum change { META, BACKOFF, COMMAND, PLACE, CHANGES };

static void add_note(Brood__ChildSpec *spec)
{
    Brood__StringEntry *entry = message_new(&brood__string_entry__descriptor);
    entry->key = g_strdup("note");
    entry->value = g_strdup("another word");
    MESSAGE_APPEND(spec, meta, entry);
}

static Brood__Command *change_by(enum change change)
{
    Brood__Command *command = put_job(change == COMMAND ? "/bin/false" : "/bin/true");
    Brood__ChildSpec *spec = command->put_child->spec;
    if (change == META) add_note(spec);
    if (change == PLACE) require(spec, "zone == b");
    if (change == BACKOFF) {
        spec->backoff = g_new(Brood__Backoff, 1);
        brood__backoff__init(spec->backoff);
        spec->backoff->has_max_ms = true;
        spec->backoff->max_ms = 1000;
    }
    return command;
}

START_TEST(a_plan_predicts_whether_a_change_restarts_the_process)
{
    static const bool expected[SITUATIONS][CHANGES] = {
        [RUNS] = {[COMMAND] = true, [PLACE] = true},
        [COMPLETED] = {[COMMAND] = true},
        [FAILED] = {[BACKOFF] = true, [COMMAND] = true, [PLACE] = true},
    };
    enum situation situation = (enum situation)(_i / CHANGES);
    enum change change = (enum change)(_i % CHANGES);
    bring_into(situation);
    struct apply_result result;
    Brood__Command *command = change_by(change);
    state_try(state, command, &result);
    const Brood__PlanStep *step = g_ptr_array_index(result.plan, 0);
    bool planned = step->restarts, moves = step->moves;
    apply_result_clear(&result);
    bool had_ended = state_child(state, "web")->rare->ended_at_ms != 0;
    bool was_leaving = state_child(state, "web")->want_down;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    const struct child_record *web = state_child(state, "web");
    bool begins = (had_ended && web->rare->ended_at_ms == 0) || (web->want_down && !was_leaving);
    ck_assert_int_eq(planned, begins);
    ck_assert_int_eq(planned, expected[situation][change]);
    ck_assert_int_eq(moves, situation == RUNS && change == PLACE);
}
END_TEST

/* ------------------------------------------------------------------ places */

/* A manifest with the specs of these commands, which it frees. */
static Brood__Command *manifest_of(Brood__Command **puts, size_t count)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_APPLY_MANIFEST;
    Brood__ApplyManifest *apply = command->apply_manifest = g_new(Brood__ApplyManifest, 1);
    brood__apply_manifest__init(apply);
    apply->release = message_new(&brood__release__descriptor);
    apply->n_children = count;
    apply->children = g_new0(Brood__ChildSpec *, count);
    for (size_t i = 0; i < count; i++) {
        apply->children[i] = g_steal_pointer(&puts[i]->put_child->spec);
        brood__command__free_unpacked(puts[i], NULL);
    }
    return command;
}

START_TEST(adding_apart_from_separates_children_as_far_as_nodes_allow)
{
    Brood__Command *puts[3];
    static const char *const names[] = {"web-0", "web-1", "web-2"};
    for (int i = 0; i < 3; i++) {
        run_child(state, names[i], "n1");
        puts[i] = put_child(names[i], "/bin/true");
        apply_code(state, put_member("web", names[i], false));
        keep_apart(puts[i]->put_child->spec, "group:web");
    }
    struct apply_result result = apply(state, manifest_of(puts, 3));
    const Brood__PlanStep *first = g_ptr_array_index(result.plan, 0);
    const Brood__PlanStep *second = g_ptr_array_index(result.plan, 1);
    ck_assert(first->moves && !second->moves && !second->restarts);
    ck_assert_str_eq(
        first->reason,
        "its placement rules exclude node 'n1': conflicts with apart_from 'group:web'");
    ck_assert_ptr_nonnull(strstr(second->reason, "no other node fits, so it is not moved"));
    apply_result_clear(&result);
    ck_assert(state_child(state, "web-0")->want_down);
    uint64_t rollout = state_index(state);
    apply_code(state, report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    apply_code(state, assign(state, "web-0", "n2"));
    apply_code(state, report(state, "web-0", BROOD__CHILD_STATE__RUNNING, false));
    apply_code(state, rollout_timeout(rollout, state_index(state), 0));
    const struct child_record *stays = state_child(state, "web-1");
    ck_assert(!stays->want_down);
    ck_assert_ptr_nonnull(strstr(stays->reason, "run 'brood child move web-1' to move it"));
    /* It says so only as long as it is true. */
    apply_code(state, child_request("web-2", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    apply_code(state, report(state, "web-2", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_str_eq(state_child(state, "web-1")->reason, "");
}
END_TEST

START_TEST(a_label_change_marks_children_as_misplaced_without_a_stop)
{
    Brood__Command *command = put_child("web", "/bin/true");
    require(command->put_child->spec, "zone == a");
    apply_code(state, command);
    run_on("web", "n1");
    ck_assert_str_eq(state_child(state, "web")->reason, "");
    add_node("n1", "c");
    const struct child_record *web = state_child(state, "web");
    ck_assert_int_eq((int)web->state, BROOD__CHILD_STATE__RUNNING);
    ck_assert_str_eq(web->reason,
                     "its placement rules exclude node 'n1': constraint not met 'zone == a'; "
                     "run 'brood child move web' to move it");
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
    ck_assert_str_ne(state_child(state, "web")->reason, "");
    add_node("n1", "a");
    ck_assert_str_eq(state_child(state, "web")->reason, "");
}
END_TEST

START_TEST(a_misplaced_child_moves_only_with_a_restart_or_another_placement)
{
    static const struct {
        const char *program, *constraint;
        bool moves;
    } changes[] = {
        {"/bin/true", "zone == a", false},
        {"/bin/false", "zone == a", true},
        {"/bin/true", "zone != c", true},
    };
    Brood__Command *command = put_child("web", "/bin/true");
    require(command->put_child->spec, "zone == a");
    apply_code(state, command);
    run_on("web", "n1");
    add_node("n1", "c"), add_node("n2", "a");
    command = put_child("web", changes[_i].program);
    if (!changes[_i].moves) add_note(command->put_child->spec);
    require(command->put_child->spec, changes[_i].constraint);
    struct apply_result result;
    state_try(state, command, &result);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    const Brood__PlanStep *step = g_ptr_array_index(result.plan, 0);
    ck_assert_int_eq(step->moves, changes[_i].moves);
    ck_assert_int_eq(step->restarts, changes[_i].moves);
    apply_result_clear(&result);
    const struct child_record *web = state_child(state, "web");
    ck_assert_int_eq(web->want_down, changes[_i].moves);
    if (!changes[_i].moves)
        ck_assert_ptr_nonnull(strstr(web->reason, "run 'brood child move web' to move it"));
}
END_TEST

/* What a child requires was looked at when its node was chosen. */
START_TEST(a_new_neighbour_or_label_can_make_a_child_misplaced)
{
    Brood__Command *command = put_child("alone", "/bin/true");
    keep_apart(command->put_child->spec, "noisy");
    apply_code(state, command);
    run_on("alone", "n1");
    command = put_child("web", "/bin/true");
    require(command->put_child->spec, "zone == a");
    apply_code(state, command);
    run_on("web", "n1");
    run_child(state, "noisy", "n1");
    ck_assert_ptr_nonnull(state_child(state, "alone")->assigned->misplaced);
    ck_assert_ptr_null(state_child(state, "web")->assigned->misplaced);
    add_node("n1", "c");
    ck_assert_ptr_nonnull(state_child(state, "web")->assigned->misplaced);
}
END_TEST

START_TEST(sibling_order_follows_the_manifest_and_not_creation_time)
{
    static const char *const orders[][3] = {{"a", "b", NULL}, {"b", "c", "a"}};
    Brood__Command *command = put_supervisor("default", -1);
    command->put_supervisor->spec->has_strategy = true;
    command->put_supervisor->spec->strategy = BROOD__APPLICATION_SETTINGS__STRATEGY__REST_FOR_ONE;
    apply_code(state, command);
    for (size_t i = 0; i < G_N_ELEMENTS(orders); i++) {
        Brood__Command *puts[3];
        size_t count = 0;
        for (; count < 3 && orders[i][count] != NULL; count++)
            puts[count] = put_child(orders[i][count], "/bin/true");
        ck_assert_int_eq(apply_code(state, manifest_of(puts, count)), FAULT_NONE);
        for (size_t j = 0; j < count; j++)
            if (state_child(state, orders[i][j])->node == NULL) run_on(orders[i][j], "n1");
    }
    ck_assert_int_eq(apply_code(state, report_spent(state, "c")), FAULT_NONE);
    ck_assert(!state_child(state, "b")->want_down && state_child(state, "a")->want_down);
}
END_TEST

START_TEST(a_manifest_whose_plan_says_none_changes_nothing)
{
    static const char *const orders[][2] = {{"a", "b"}, {"b", "a"}};
    uint64_t index = 0;
    for (size_t i = 0; i < G_N_ELEMENTS(orders); i++) {
        Brood__Command *puts[] = {put_child(orders[i][0], "/bin/true"),
                                  put_child(orders[i][1], "/bin/true")};
        index = state_children_index(state);
        struct apply_result result = apply(state, manifest_of(puts, 2));
        ck_assert_int_eq(result.changed, i == 0);
        apply_result_clear(&result);
    }
    ck_assert_uint_eq(state_children_index(state), index);
}
END_TEST

/* ------------------------------------------------------------------ memories */

static uint32_t penalty(void)
{
    return state_node_penalty(state, "n1", "web", state_steady_ms(state));
}

START_TEST(a_new_command_resets_failure_history_but_new_meta_does_not)
{
    bring_into(WAITS);
    ck_assert_uint_gt(penalty(), 0);
    ck_assert_int_eq(apply_code(state, change_by(META)), FAULT_NONE);
    ck_assert_uint_gt(penalty(), 0);
    ck_assert_int_eq((int)state_child(state, "web")->state, BROOD__CHILD_STATE__BACKOFF);
    ck_assert_str_eq(state_child(state, "web")->rare->avoid_node, "n1");
    ck_assert_int_eq(apply_code(state, change_by(COMMAND)), FAULT_NONE);
    const struct child_record *web = state_child(state, "web");
    ck_assert_uint_eq(penalty(), 0);
    ck_assert_int_eq((int)web->state, BROOD__CHILD_STATE__PENDING);
    ck_assert_ptr_null(web->rare->avoid_node);
    ck_assert_uint_eq(web->rare->streak + web->rare->exhausted, 0);
}
END_TEST

/* Failures had moved it there. */
START_TEST(a_new_command_does_not_prefer_the_fallback_node_of_the_old_one)
{
    bring_into(WAITS);
    run_on("web", "n2");
    ck_assert_int_eq(apply_code(state, change_by(COMMAND)), FAULT_NONE);
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_ptr_null(state_child(state, "web")->previous_node);
    run_on("web", "n1");
    ck_assert_int_eq(apply_code(state, put_job("/bin/true")), FAULT_NONE);
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_str_eq(state_child(state, "web")->previous_node, "n1");
}
END_TEST

START_TEST(a_name_that_is_used_again_has_not_failed_anywhere)
{
    bring_into(WAITS);
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    ck_assert_ptr_null(state_child(state, "web"));
    ck_assert_uint_eq(penalty(), 0);
}
END_TEST

/* They are told after it was replaced. */
START_TEST(the_last_ends_of_a_replaced_program_do_not_hold_up_the_next)
{
    bring_into(RUNS);
    apply_code(state, change_by(COMMAND));
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    command->report->report->children[0]->incarnation = 7;
    apply_code(state, command);
    ck_assert_uint_eq(state_child(state, "web")->rare->streak, 0);
}
END_TEST

START_TEST(a_child_is_no_longer_misplaced_once_its_neighbour_is_removed)
{
    Brood__Command *command = put_child("alone", "/bin/true");
    keep_apart(command->put_child->spec, "noisy");
    apply_code(state, command);
    run_on("alone", "n1");
    run_child(state, "noisy", "n1");
    apply_code(state, child_request("noisy", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    ck_assert_str_ne(state_child(state, "alone")->reason, "");
    apply_code(state, report(state, "noisy", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_str_eq(state_child(state, "alone")->reason, "");
}
END_TEST

Suite *suite_spec_change(void)
{
    Suite *suite = suite_create("spec_change");
    TCase *tests = tcase_create("spec_change");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, a_plan_predicts_whether_a_change_restarts_the_process, 0,
                        (int)SITUATIONS * CHANGES);
    tcase_add_test(tests, adding_apart_from_separates_children_as_far_as_nodes_allow);
    tcase_add_test(tests, a_label_change_marks_children_as_misplaced_without_a_stop);
    tcase_add_loop_test(tests, a_misplaced_child_moves_only_with_a_restart_or_another_placement, 0,
                        3);
    tcase_add_test(tests, a_new_neighbour_or_label_can_make_a_child_misplaced);
    tcase_add_test(tests, sibling_order_follows_the_manifest_and_not_creation_time);
    tcase_add_test(tests, a_manifest_whose_plan_says_none_changes_nothing);
    tcase_add_test(tests, a_new_command_resets_failure_history_but_new_meta_does_not);
    tcase_add_test(tests, a_new_command_does_not_prefer_the_fallback_node_of_the_old_one);
    tcase_add_test(tests, a_name_that_is_used_again_has_not_failed_anywhere);
    tcase_add_test(tests, the_last_ends_of_a_replaced_program_do_not_hold_up_the_next);
    tcase_add_test(tests, a_child_is_no_longer_misplaced_once_its_neighbour_is_removed);
    suite_add_tcase(suite, tests);
    return suite;
}
