/* The lease settings, the maintenance window, and the lease parameters, also while an era settles.
 */
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/state_internal.h"
#include "tests/lib/lease_parameters.h"
#include "tests/unit/raft_fsm/build.h"

static struct state *state;

static void succeed(Brood__Command *command)
{
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void set_up(void)
{
    state = state_new();
    succeed(put_settings("{'cluster_id':'c','lease_ms':4000}"));
}

static void tear_down(void)
{
    state_free(state);
}

static Brood__Command *at(uint64_t at_ms, Brood__Command *command)
{
    command->at_ms = at_ms;
    return command;
}

static uint64_t event_count(void)
{
    return events_end_position(state_events(state));
}

static void expect_last_event(const char *name, const char *reason)
{
    const struct event *event = events_at(state_events(state), event_count() - 1);
    ck_assert_str_eq(event->name, name);
    ck_assert_str_eq(event->reason, reason);
}

START_TEST(a_recovery_does_not_resume_a_past_maintenance_window)
{
    succeed(at(5000, put_settings("{'maintenance_ms':60000}")));
    succeed(era_command_new(state, 86400000, NULL));
    ck_assert_uint_eq(state_steady_ms(state), state_settings(state).maintenance_until);
}
END_TEST

START_TEST(the_parameters_follow_the_settings_at_once_only_until_a_node_registers)
{
    ck_assert_int_eq(state_lease_parameters(state)->longest->lease_ms, 4000);
    succeed(register_node("a", "id", "boot"));
    succeed(put_settings("{'lease_ms':2000}"));
    ck_assert_int_eq(state_settings(state).lease_ms, 2000);
    ck_assert_int_eq(state_lease_parameters(state)->lease_ms, 4000);
    expect_last_event("lease_ms", "changed from 4000 to 2000");
    uint64_t events = event_count();
    succeed(put_settings("{'lease_ms':2000,'maintenance_ms':0}"));
    ck_assert_uint_eq(event_count(), events);
}
END_TEST

START_TEST(a_setting_out_of_range_is_named_and_changes_nothing)
{
    static const struct {
        const char *text, *field;
    } cases[] = {{"{'lease_ms':1999}", "/lease_ms"},
                 {"{'lease_ms':300001}", "/lease_ms"},
                 {"{'lease_ms':3000,'kill_budget_ms':-1}", "/kill_budget_ms"},
                 {"{'lease_ms':3000,'max_outage_ms':604800001}", "/max_outage_ms"},
                 {"{'lease_ms':3000,'maintenance_ms':86400001}", "/maintenance_ms"},
                 {"{'lease_ms':3000,'parameters':{}}", "/parameters"}};
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        struct apply_result result = apply(state, put_settings(cases[i].text));
        ck_assert_int_eq(result.fault.code, FAULT_INVALID);
        ck_assert_str_eq(result.fault.field, cases[i].field);
        ck_assert_int_eq(state_settings(state).lease_ms, 4000);
        apply_result_clear(&result);
    }
}
END_TEST

START_TEST(parameters_replace_only_the_version_that_they_were_planned_from)
{
    Brood__Command *late = put_parameters(state, parameters_new(4000, "ab", NULL));
    succeed(put_parameters(state, parameters_new(4000, "abc", NULL)));
    ck_assert_uint_eq(state_lease_parameters(state)->version, state_index(state));
    ck_assert_int_eq(apply_code(state, late), FAULT_CONFLICT);
    ck_assert_uint_eq(state_lease_parameters(state)->witnesses->n_members, 3);
}
END_TEST

START_TEST(maintenance_ends_on_request_or_with_the_first_parameters_after_its_end)
{
    succeed(at(5000, put_settings("{'maintenance_ms':60000}")));
    ck_assert_uint_eq(state_settings(state).maintenance_until, 65000);
    expect_last_event("maintenance", "on for 60 s");
    succeed(at(6000, put_settings("{'maintenance_ms':0}")));
    ck_assert_uint_eq(state_settings(state).maintenance_until, 0);
    expect_last_event("maintenance", "off");

    succeed(at(7000, put_settings("{'maintenance_ms':1000}")));
    succeed(at(7999, put_parameters(state, parameters_new(4000, NULL, NULL))));
    ck_assert_int_eq(state_settings(state).maintenance_ms, 1000);
    succeed(at(8000, put_parameters(state, parameters_new(4000, NULL, NULL))));
    ck_assert_int_eq(state_settings(state).maintenance_ms, 0);
    expect_last_event("maintenance", "off");
}
END_TEST

START_TEST(a_snapshot_keeps_the_settings_and_the_parameters)
{
    succeed(put_parameters(state, parameters_new(6000, "abc", "bcd")));
    succeed(at(5000, put_settings("{'max_outage_ms':1234,'maintenance_ms':60000}")));
    g_autoptr(GByteArray) bytes = bytes_of(state);
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(restored);
    ck_assert_int_eq(state_settings(restored).max_outage_ms, 1234);
    ck_assert_int_eq(state_settings(restored).maintenance_ms, 60000);
    ck_assert_uint_eq(state_settings(restored).maintenance_until, 65000);
    ck_assert(message_equal(&state_lease_parameters(restored)->base,
                            &state_lease_parameters(state)->base));
    state_free(restored);
}
END_TEST

START_TEST(a_snapshot_with_impossible_settings_or_parameters_is_refused)
{
    switch (_i) {
    case 0: state->lease_ms = 0; break;
    case 1: state->max_outage_ms = -1; break;
    case 2: state->maintenance_ms = LIMIT_MAINTENANCE_MS + 1; break;
    case 3: state->lease_parameters->renew_ms = 0; break;
    default: MESSAGE_SET(state->lease_parameters, version, state_index(state) + 1);
    }
    g_autoptr(GByteArray) bytes = bytes_of(state);
    ck_assert_ptr_null(snapshot_restore(bytes->data, bytes->len, NULL));
}
END_TEST

/* ---------------------------------------------------------------- while an era settles */

/* Node "a" registers, and reports parameters of that version. */
static void register_with(uint64_t version, Brood__LeaseParameters *parameters)
{
    Brood__Command *command = register_node("a", "id", "boot");
    command->register_node->registration->past = message_new(&brood__agent_past__descriptor);
    command->register_node->registration->past->parameters = parameters;
    parameters->version = version;
    succeed(command);
}

static bool is_gone(unsigned slot)
{
    return state_witness_is_gone(state,
                                 lease_parameters_witness(state_lease_parameters(state), slot));
}

START_TEST(the_newest_witnesses_of_an_agent_are_adopted_only_while_an_era_settles)
{
    register_with(500, parameters_new(5000, "ab", NULL));
    ck_assert_ptr_null(state_lease_parameters(state)->witnesses);
    succeed(era_command_new(state, 5000, NULL));
    register_with(499, parameters_new(5000, "abc", "a"));
    register_with(500, parameters_new(2000, "ab", NULL));
    register_with(499, parameters_new(6000, "abc", NULL));
    register_with(501, parameters_new(7000, "cba", NULL)); /* not sorted */
    register_with(UINT64_MAX, parameters_new(8000, "abc", NULL));
    const Brood__LeaseParameters *parameters = state_lease_parameters(state);
    ck_assert_uint_eq(parameters->version, 500);
    ck_assert_uint_eq(parameters->witnesses->n_members, 2);
    ck_assert_ptr_null(parameters->next_witnesses);
    ck_assert_int_eq(parameters->longest->lease_ms, 5000);
    ck_assert_int_eq(parameters->lease_ms, 4000); /* an agent does not choose what is granted */
    ck_assert_int_eq(apply_code(state, put_parameters(state, parameters_new(4000, "a", NULL))),
                     FAULT_CONFLICT);
    succeed(settle_era_command(state));
    ck_assert_uint_eq(state_lease_parameters(state)->version, state_index(state));
}
END_TEST

START_TEST(a_witness_that_the_copy_does_not_know_can_be_confirmed_dead)
{
    const Brood__NodeChange__Kind confirm = BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD;
    succeed(era_command_new(state, 5000, NULL));
    register_with(500, parameters_new(5000, "ab", "b"));
    ck_assert(!is_gone(1));
    ck_assert_int_eq(apply_code(state, node_change("c", confirm)), FAULT_NOT_FOUND);
    ck_assert_int_eq(apply_code(state, node_change("b", BROOD__NODE_CHANGE__KIND__DRAIN)),
                     FAULT_NOT_FOUND);
    succeed(node_change("b", confirm));
    expect_last_event("b", "an operator has confirmed that it is dead");
    ck_assert(!is_gone(0) && is_gone(1) && is_gone(LIMIT_WITNESSES));
    ck_assert_ptr_null(state_node(state, "b"));
    succeed(register_node("b", "id", "boot"));
    ck_assert(!is_gone(1) && !is_gone(LIMIT_WITNESSES));
}
END_TEST

START_TEST(a_recovered_state_does_not_trust_its_record_that_a_witness_is_gone)
{
    succeed(register_node("a", "id", "boot"));
    succeed(put_parameters(state, parameters_new(4000, "ab", NULL)));
    ck_assert(!is_gone(0) && is_gone(1));
    succeed(node_change("a", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert(is_gone(0));
    for (uint64_t era = 1; era <= 2; era++) { /* nor a confirmation from an earlier era */
        succeed(era_command_new(state, era * 5000, NULL));
        ck_assert(!is_gone(0) && !is_gone(1));
        succeed(node_change("a", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD));
        ck_assert(is_gone(0));
    }
    succeed(settle_era_command(state));
    ck_assert(is_gone(0) && is_gone(1));
}
END_TEST

Suite *suite_lease_settings(void)
{
    Suite *suite = suite_create("lease settings");
    TCase *tests = tcase_create("lease settings");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_recovery_does_not_resume_a_past_maintenance_window);
    tcase_add_test(tests, the_parameters_follow_the_settings_at_once_only_until_a_node_registers);
    tcase_add_test(tests, a_setting_out_of_range_is_named_and_changes_nothing);
    tcase_add_test(tests, parameters_replace_only_the_version_that_they_were_planned_from);
    tcase_add_test(tests, maintenance_ends_on_request_or_with_the_first_parameters_after_its_end);
    tcase_add_test(tests, a_snapshot_keeps_the_settings_and_the_parameters);
    tcase_add_loop_test(tests, a_snapshot_with_impossible_settings_or_parameters_is_refused, 0, 5);
    tcase_add_test(tests, the_newest_witnesses_of_an_agent_are_adopted_only_while_an_era_settles);
    tcase_add_test(tests, a_witness_that_the_copy_does_not_know_can_be_confirmed_dead);
    tcase_add_test(tests, a_recovered_state_does_not_trust_its_record_that_a_witness_is_gone);
    suite_add_tcase(suite, tests);
    return suite;
}
