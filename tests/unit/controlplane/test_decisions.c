/* The fixture and main of the tests of controlplane/decide. */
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
    reconciler_flush_reasons(reconciler, commands);
    for (guint i = 0; i < commands->len; i++) {
        Brood__Command *command = g_ptr_array_index(commands, i);
        command->at_ms = at_ms;
        reconciler_requeue(reconciler, command);
        ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    }
    observe();
    return commands->len;
}

int main(void)
{
    Suite *suite = suite_create("decisions");
    suite_add_tcase(suite, scheduler_tests());
    suite_add_tcase(suite, reconciler_tests());
    suite_add_tcase(suite, bad_node_tests());
    suite_add_tcase(suite, data_tests());
    suite_add_tcase(suite, data_path_tests());
    suite_add_tcase(suite, flapping_tests());
    suite_add_tcase(suite, brake_tests());
    suite_add_tcase(suite, large_change_tests());
    suite_add_tcase(suite, names_tests());
    suite_add_tcase(suite, placement_tests());
    suite_add_tcase(suite, token_review_tests());
    suite_add_tcase(suite, problem_list_tests());
    suite_add_tcase(suite, problem_tests());
    suite_add_tcase(suite, rebalance_tests());
    suite_add_tcase(suite, replica_tests());
    suite_add_tcase(suite, schedule_tests());
    suite_add_tcase(suite, lease_planner_tests());
    suite_add_tcase(suite, waiting_tests());
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
