#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/stop_settings.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static struct state *state;

static void set_up(void)
{
    state = state_new();
}

static void tear_down(void)
{
    state_free(state);
}

#define KIND(name) BROOD__CHILD_REQUEST__KIND__##name
#define ck_state(name, expected)                                                                   \
    ck_assert_int_eq((int)state_child(state, name)->state, BROOD__CHILD_STATE__##expected)

/* A default that is missing from the shared instance would cost memory for every spec. */
START_TEST(the_shortest_specs_share_their_rare_settings)
{
    ck_assert_int_eq(apply_code(state, put_child("web", "/bin/true")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_child("db", "/bin/false")), FAULT_NONE);
    ck_assert_ptr_eq(state_child(state, "web")->spec->rare, state_child(state, "db")->spec->rare);
}
END_TEST

START_TEST(a_new_child_waits_for_a_place)
{
    struct apply_result result = apply(state, put_child("web", "/bin/true"));
    ck_assert(result.created);
    ck_assert_uint_eq(result.child->generation, 1);
    apply_result_clear(&result);
    ck_state("web", PENDING);
    ck_assert_str_eq(events_at(state_events(state), 0)->type, "created");
}
END_TEST

START_TEST(running_children_share_common_data_until_one_differs)
{
    run_child(state, "web", "n1");
    run_child(state, "db", "n1");
    const struct child_record *db = state_child(state, "db");
    ck_assert_ptr_eq(state_child(state, "web")->node, db->node);
    ck_assert_ptr_eq(state_child(state, "web")->rare, db->rare);
    struct apply_result result = apply(state, child_request("web", KIND(SIGNAL), NULL));
    ck_assert_str_eq(result.child->assigned->signal, "SIGHUP");
    ck_assert_ptr_null(db->assigned->signal);

    g_autoptr(GByteArray) bytes = bytes_of(state);
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_eq(state_child(restored, "db")->rare, db->rare);
    ck_assert_str_eq(state_child(restored, "web")->assigned->signal, "SIGHUP");
    state_free(restored);
    apply_result_clear(&result);
}
END_TEST

/* Its record has no reason by then. */
START_TEST(a_restart_event_includes_the_previous_exit)
{
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__RUNNING, false);
    Brood__LastExit *end = g_new(Brood__LastExit, 1);
    brood__last_exit__init(end);
    end->has_code = end->has_at = true;
    end->code = 7;
    end->at = 1000;
    command->report->report->children[0]->last_exit = end;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    const struct events *events = state_events(state);
    const struct event *newest = events_at(events, events_end_position(events) - 1);
    ck_assert_str_eq(newest->reason, "started again after it exited with code 7");
    ck_assert_str_eq(state_child(state, "web")->reason, "");
}
END_TEST

START_TEST(the_same_spec_again_changes_nothing)
{
    run_child(state, "web", "n1");
    uint64_t before = state_child(state, "web")->modify_index;
    struct apply_result result = apply(state, put_child("web", "/bin/true"));
    ck_assert(!result.created && !result.changed);
    apply_result_clear(&result);
    ck_assert_uint_eq(state_child(state, "web")->modify_index, before);
    ck_assert_uint_eq(state_child(state, "web")->generation, 1);
}
END_TEST

START_TEST(a_new_program_stops_the_old_one_first)
{
    run_child(state, "web", "n1");
    uint64_t epoch = state_child(state, "web")->epoch;
    ck_assert_int_eq(apply_code(state, put_child("web", "/bin/false")), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_uint_eq(state_child(state, "web")->generation, 2);
    /* Not placed again before its end is reported. */
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->epoch, epoch);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_state("web", PENDING);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_uint_gt(state_child(state, "web")->epoch, epoch);
}
END_TEST

START_TEST(create_only_rejects_a_taken_name_and_returns_the_existing_child)
{
    run_child(state, "web", "n1");
    Brood__Command *command = put_child("web", "/bin/false");
    command->put_child->has_create_only = true;
    command->put_child->create_only = true;
    struct apply_result result = apply(state, command);
    ck_assert_int_eq(result.fault.code, FAULT_EXISTS);
    ck_assert_str_eq(result.child->name, "web");
    apply_result_clear(&result);
    ck_assert_uint_eq(state_child(state, "web")->generation, 1);
}
END_TEST

START_TEST(a_stale_condition_changes_nothing)
{
    run_child(state, "web", "n1");
    Brood__Command *command = put_child("web", "/bin/false");
    command->put_child->condition = g_new(Brood__Condition, 1);
    brood__condition__init(command->put_child->condition);
    command->put_child->condition->has_modify_index = true;
    command->put_child->condition->modify_index = 1;
    ck_assert_int_eq(apply_code(state, command), FAULT_PRECONDITION);
    ck_state("web", RUNNING);
}
END_TEST

START_TEST(an_existence_precondition_is_checked_at_apply_time)
{
    for (int round = 0; round < 2; round++) {
        Brood__Command *command = put_child("web", "/bin/false");
        command->put_child->condition = g_new(Brood__Condition, 1);
        brood__condition__init(command->put_child->condition);
        command->put_child->condition->has_present = true;
        command->put_child->condition->present = true;
        ck_assert_int_eq(apply_code(state, command), round == 0 ? FAULT_PRECONDITION : FAULT_NONE);
        if (round == 0) run_child(state, "web", "n1");
    }
    ck_assert_uint_eq(state_child(state, "web")->generation, 2);
}
END_TEST

START_TEST(stop_then_start_gives_a_higher_epoch_and_fencing_token)
{
    run_child(state, "web", "n1");
    uint64_t fencing_token = child_fencing_token(state_child(state, "web"));
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(STOP), NULL)), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_state("web", STOPPED);
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(START), NULL)), FAULT_NONE);
    ck_state("web", PENDING);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__RUNNING, false)),
                     FAULT_NONE);
    ck_assert_uint_gt(child_fencing_token(state_child(state, "web")), fencing_token);
}
END_TEST

START_TEST(a_stopping_child_accepts_signals_and_a_new_stop_timeout)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(STOP), NULL)), FAULT_NONE);
    Brood__Command *command = child_request("web", KIND(SIGNAL), NULL);
    g_free(command->child_request->signal);
    command->child_request->signal = g_strdup("SIGQUIT");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->assigned->signal_index, state_index(state));
    command = put_child("web", "/bin/true");
    command->put_child->spec->has_shutdown_ms = true;
    command->put_child->spec->shutdown_ms = 300;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->wanted_index, state_index(state));
    ck_state("web", STOPPING);
}
END_TEST

static void put_with_stop(const char *program, const char *signal, int64_t shutdown_ms)
{
    Brood__Command *command = put_child("web", program);
    command->put_child->spec->stop_signal = g_strdup(signal);
    MESSAGE_SET(command->put_child->spec, shutdown_ms, shutdown_ms);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void expect_stop_by(const char *signal, int64_t shutdown_ms)
{
    message_autofree Brood__ChildSpec *spec = child_unpack_stop_spec(state_child(state, "web"));
    ck_assert_str_eq(spec->stop_signal, signal);
    ck_assert_int_eq(spec->shutdown_ms, shutdown_ms);
}

START_TEST(a_process_is_stopped_by_the_spec_that_started_it)
{
    bool is_removed_first = _i == 1;
    run_child(state, "web", "n1");
    put_with_stop("/bin/true", "SIGQUIT", -1);
    expect_stop_by("SIGQUIT", -1);
    if (is_removed_first)
        ck_assert_int_eq(apply_code(state, child_request("web", KIND(REMOVE), NULL)), FAULT_NONE);
    put_with_stop("/bin/second", "SIGINT", 200);
    expect_stop_by("SIGQUIT", -1);
    put_with_stop("/bin/third", "SIGHUP", 300);
    expect_stop_by("SIGQUIT", -1);
    put_with_stop("/bin/third", "SIGHUP", 400);
    expect_stop_by("SIGQUIT", 400);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    expect_stop_by("SIGHUP", 400);
}
END_TEST

static Brood__Command *report_killed(uint64_t at_ms)
{
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->stop_error = g_strdup("it was killed");
    status->last_exit = g_new(Brood__LastExit, 1);
    brood__last_exit__init(status->last_exit);
    status->last_exit->has_at = true;
    status->last_exit->at = at_ms;
    return command;
}

/* Also when the child is gone with it. */
START_TEST(a_stop_that_needed_sigkill_is_reported_separately)
{
    static const Brood__ChildRequest__Kind kinds[] = {KIND(STOP), KIND(RESTART), KIND(REMOVE)};
    for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++) {
        run_child(state, "web", "n1");
        ck_assert_int_eq(apply_code(state, child_request("web", kinds[i], NULL)), FAULT_NONE);
        ck_assert_int_eq(apply_code(state, report_killed(1000 + i)), FAULT_NONE);
        ck_assert_uint_eq(state_kill_count(state), i + 1);
        const struct events *events = state_events(state);
        const struct event *event = events_at(events, events_end_position(events) - 2);
        ck_assert_str_eq(event->type, "killed");
        ck_assert_str_eq(event->reason, "it was killed");
        if (kinds[i] == KIND(STOP)) {
            const struct child_record *web = state_child(state, "web");
            ck_assert_str_eq(web->reason, "stop requested, but it was killed");
            ck_assert_int_eq(web->failure, BROOD__CHILD_STATUS__FAILURE__STOP_TIMEOUT);
        }
        if (kinds[i] != KIND(REMOVE)) {
            ck_assert_int_eq(apply_code(state, child_request("web", KIND(REMOVE), NULL)),
                             FAULT_NONE);
        }
    }
}
END_TEST

START_TEST(a_removed_child_is_kept_until_its_processes_have_exited)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(REMOVE), NULL)), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web"));
}
END_TEST

START_TEST(a_move_needs_another_node_that_fits)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(MOVE), NULL)), FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(MOVE), "n9")), FAULT_NOT_FOUND);
    ck_state("web", RUNNING);
    ck_assert_int_eq(apply_code(state, register_node("n2", "n2", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(MOVE), "n2")), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_str_eq(state_child(state, "web")->rare->move_to, "n2");
}
END_TEST

START_TEST(the_delay_grows_each_time_the_restart_limit_is_reached)
{
    uint64_t waits[2];
    run_child(state, "web", "n1");
    for (int i = 0; i < 2; i++) {
        Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__BACKOFF, true);
        command->report->report->children[0]->has_limit_reached = true;
        command->report->report->children[0]->limit_reached = true;
        ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
        ck_state("web", BACKOFF);
        ck_assert_str_eq(state_child(state, "web")->rare->avoid_node, "n1");
        waits[i] = state_child(state, "web")->rare->not_before_ms - state_steady_ms(state);
        ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    }
    ck_assert_uint_gt(waits[1], waits[0]);
}
END_TEST

START_TEST(the_status_text_is_kept_until_the_child_exits)
{
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__RUNNING, false);
    command->report->report->children[0]->status_text = g_strdup("serving");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_str_eq(state_child(state, "web")->assigned->status_text, "serving");
    uint64_t index = state_child(state, "web")->modify_index;
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_str_eq(state_child(state, "web")->assigned->status_text, "serving");
    command = report(state, "web", BROOD__CHILD_STATE__RUNNING, false);
    command->report->report->children[0]->status_text = g_strdup("serving");
    command->report->report->children[0]->incarnation -= 1; /* the same process */
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->modify_index, index); /* no news */
    command = report(state, "web", BROOD__CHILD_STATE__FAILED, true);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")->assigned->status_text);
}
END_TEST

Suite *suite_children(void)
{
    Suite *suite = suite_create("children");
    TCase *tests = tcase_create("children");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_new_child_waits_for_a_place);
    tcase_add_test(tests, the_same_spec_again_changes_nothing);
    tcase_add_test(tests, a_new_program_stops_the_old_one_first);
    tcase_add_test(tests, create_only_rejects_a_taken_name_and_returns_the_existing_child);
    tcase_add_test(tests, a_stale_condition_changes_nothing);
    tcase_add_test(tests, an_existence_precondition_is_checked_at_apply_time);
    tcase_add_test(tests, stop_then_start_gives_a_higher_epoch_and_fencing_token);
    tcase_add_test(tests, a_stopping_child_accepts_signals_and_a_new_stop_timeout);
    tcase_add_test(tests, a_stop_that_needed_sigkill_is_reported_separately);
    tcase_add_loop_test(tests, a_process_is_stopped_by_the_spec_that_started_it, 0, 2);
    tcase_add_test(tests, a_removed_child_is_kept_until_its_processes_have_exited);
    tcase_add_test(tests, a_move_needs_another_node_that_fits);
    tcase_add_test(tests, the_delay_grows_each_time_the_restart_limit_is_reached);
    tcase_add_test(tests, a_restart_event_includes_the_previous_exit);
    tcase_add_test(tests, the_status_text_is_kept_until_the_child_exits);
    tcase_add_test(tests, the_shortest_specs_share_their_rare_settings);
    tcase_add_test(tests, running_children_share_common_data_until_one_differs);
    suite_add_tcase(suite, tests);
    return suite;
}
