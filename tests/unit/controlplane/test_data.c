/* Children that are bound to their data: the state machine and the leader's decisions together. */
#include "controlplane/decide/agent_responses.h"
#include "controlplane/decide/rebalance.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/tokens.h"
#include "tests/unit/controlplane/data_rig.h"
#include <string.h>

static void n1_dies(void)
{
    must(node_change("n1", NODE(LOST)));
    must(node_change("n1", NODE(CONFIRM_DEAD)));
}

static Brood__Command *move(const char *node, bool rebind)
{
    Brood__Command *command = child_request("db", BROOD__CHILD_REQUEST__KIND__MOVE, node);
    MESSAGE_SET(command->child_request, rebind, rebind);
    return command;
}

/* The reason of the newest event of that type, or NULL. */
static const char *event_reason(const char *type)
{
    const struct events *events = state_events(state);
    for (uint64_t at = events_end_position(events); at > events_first_position(events); at--)
        if (strcmp(events_at(events, at - 1)->type, type) == 0)
            return events_at(events, at - 1)->reason;
    return NULL;
}

static const struct {
    const char *fields, *after_crashes;
} specs[] = {
    {STATE_DIRECTORY, "n1"},
    {WITH_FILES(local), "n1"},
    {STATE_DIRECTORY "," WITH_FILES(disposable), "n2"},
    {"'directories':[{'type':'cache','path':'db'}]", "n2"},
};

START_TEST(a_crash_loop_moves_only_a_child_that_is_not_bound)
{
    start_on_n1(specs[_i].fields);
    must(report_spent(state, "db"));
    ck_assert_str_eq(place(), specs[_i].after_crashes);
}
END_TEST

START_TEST(a_bound_child_waits_for_its_lost_node)
{
    start_on_n1(_i == 0 ? STATE_DIRECTORY ",'partition':'fence'"
                        : STATE_DIRECTORY ",'partition':'overlap'");
    must(node_change("n1", NODE(LOST)));
    ck_waits("its data is on 'n1', which is unavailable (lost)");
    ck_waits("'brood child move db --rebind'");
    must(assign(state, "db", "n2"));
    ck_assert_ptr_null(db()->node);
    restore_from_snapshot();
    ck_assert_uint_eq(count_awaiting_data(), 1);
    must(register_node("n1", "n1", "another boot"));
    ck_assert_str_eq(place(), "n1");
    ck_assert_uint_eq(count_awaiting_data(), 0);
}
END_TEST

START_TEST(a_reinstalled_node_counts_only_once_an_operator_accepts_it)
{
    start_on_n1(STATE_DIRECTORY);
    n1_dies();
    if (_i == 1) {
        Brood__Command *removal = node_change("n1", NODE(REMOVE_NODE));
        ck_assert_int_eq(apply_code(state, message_copy(&removal->base)), FAULT_CONFLICT);
        MESSAGE_SET(removal->node_change, abandon_data, true);
        must(removal);
        ck_waits("unavailable (removed)");
    }
    must(register_node("n1", "another id", "another boot"));
    ck_waits("'brood child move db n1 --rebind'");
    must(assign(state, "db", "n1"));
    must(REQUEST(RESTART));
    ck_assert_int_eq(apply_code(state, move("n1", false)), FAULT_CONFLICT);
    ck_waits("reinstalled");
    must(move("n1", true));
    ck_assert_str_eq(place(), "n1");
    ck_assert_str_eq(child_binding(db())->agent_id, "another id");
}
END_TEST

START_TEST(a_drain_stops_a_bound_child_until_the_uncordon)
{
    start_on_n1(STATE_DIRECTORY);
    must(node_change("n1", NODE(DRAIN)));
    ends();
    ck_waits("run 'brood node uncordon n1' to start it");
    must(node_change("n1", NODE(UNCORDON)));
    ck_assert_str_eq(place(), "n1");
}
END_TEST

START_TEST(a_bound_child_ignores_a_condition_and_a_rebalance)
{
    start_on_n1(STATE_DIRECTORY);
    ck_assert(!rebalance_may_move(db()));
    must(node_condition("n1", MACHINE(CHILDREN_FAIL)));
    must(REQUEST(STOP));
    ends();
    must(REQUEST(START));
    ck_assert_str_eq(place(), "n1");
}
END_TEST

START_TEST(moving_a_bound_child_needs_rebind_and_uses_only_the_target)
{
    start_on_n1(STATE_DIRECTORY);
    add_node("n3", "c");
    ck_assert_int_eq(apply_code(state, move(NULL, false)), FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, move("n2", false)), FAULT_CONFLICT);
    must(move("n2", true));
    must(node_change("n2", NODE(SILENT)));
    ends();
    ck_waits("waiting to be rebound to 'n2'");
    must(node_change("n2", NODE(HEARD)));
    ck_assert_str_eq(place(), "n2");
    ck_assert_str_eq(event_reason("data_left_behind"),
                     "its data stays on 'n1': brood does not move data");
    must(report_spent(state, "db"));
    ck_assert_str_eq(place(), "n2");
}
END_TEST

START_TEST(a_rebind_without_a_target_takes_another_node_and_can_be_cancelled)
{
    start_on_n1(STATE_DIRECTORY);
    must(REQUEST(STOP));
    ends();
    must(move(NULL, true));
    if (_i == 1) must(move("n1", false));
    must(REQUEST(START));
    ck_assert_str_eq(place(), _i == 1 ? "n1" : "n2");
}
END_TEST

START_TEST(a_rebind_can_be_cancelled_while_the_node_of_the_data_is_unavailable)
{
    start_on_n1(STATE_DIRECTORY);
    if (_i == 0) n1_dies();
    else must(node_change("n1", NODE(DRAIN)));
    must(move("n2", true));
    must(move("n1", false));
    if (_i == 1) ends();
    ck_waits("its data is on 'n1'");
}
END_TEST

START_TEST(a_rebind_can_be_cancelled_during_its_hand_off)
{
    start_on_n1(STATE_DIRECTORY ",'channel':true,'handoff_timeout_ms':5000");
    must(move("n2", true));
    ck_assert(child_owes_handoff(db()));
    must(move("n1", false));
    must(report_handoff(state, "db", BROOD__HANDOFF_RESPONSE__KIND__RESTART, NULL));
    ends();
    ck_assert_str_eq(place(), "n1");
}
END_TEST

START_TEST(a_rebind_needs_the_right_to_deploy)
{
    start_on_n1(STATE_DIRECTORY);
    struct apply_result made =
        apply(state, create_token("{'name':'o','rules':[{'right':'operate','scope':'all'}]}"));
    g_autofree char *id = g_strdup(made.token->token->id);
    apply_result_clear(&made);
    ck_assert_int_eq(apply_code(state, by_token(id, move("n1", false))), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, by_token(id, move("n2", true))), FAULT_FORBIDDEN);
}
END_TEST

START_TEST(binding_and_unbinding_restart_a_child)
{
    start_on_n1(WITH_FILES(local));
    put(WITH_FILES(disposable));
    ck_assert(db()->want_down && child_binding(db()) == NULL);
    must(move("n2", false));
    ends();
    ck_assert_str_eq(place(), "n2");
    runs();
    put(WITH_FILES(local));
    ck_assert(db()->want_down);
    ends();
    ck_assert_str_eq(place(), "n2");
    ck_assert(db()->held);
}
END_TEST

START_TEST(a_child_does_not_return_to_deliberately_abandoned_data)
{
    start_on_n1(WITH_FILES(local));
    put(WITH_FILES(disposable));
    must(move("n2", false));
    ends();
    ck_assert_str_eq(place(), "n2");
    runs();
    put("'env':{'V':'2'}," WITH_FILES(local));
    ends();
    ck_assert_str_eq(place(), "n2");
}
END_TEST

START_TEST(a_release_that_ends_a_crash_loop_binds_it_where_it_ran_last)
{
    start_on_n1("'env':{'V':'1'}");
    must(report_spent(state, "db"));
    put("'env':{'V':'2'}," WITH_FILES(local));
    must(node_change("n1", NODE(DRAIN)));
    ck_waits("its data is on 'n1'");
}
END_TEST

START_TEST(a_new_constraint_does_not_move_a_bound_child)
{
    start_on_n1(STATE_DIRECTORY);
    put(STATE_DIRECTORY ",'placement':{'require':['zone == b']}");
    ck_assert(!db()->want_down);
    ck_assert_ptr_nonnull(strstr(db()->reason, "not moved because it is bound to its data"));
    must(REQUEST(STOP)), must(REQUEST(START));
    ends();
    ck_waits("constraint not met 'zone == b'");
}
END_TEST

START_TEST(a_bound_sidecar_moves_only_with_rebind)
{
    add_node("n1", "a"), add_node("n2", "b");
    run_child(state, "web", "n1");
    put(STATE_DIRECTORY ",'placement':{'same_node_as':'web'}");
    ck_assert_str_eq(place(), "n1");
    runs();
    must(child_request("web", BROOD__CHILD_REQUEST__KIND__MOVE, "n2"));
    must(report(state, "web", CHILD(STOPPED), true));
    must(assign(state, "web", "n2"));
    ck_assert(!db()->want_down);
    ck_assert_ptr_nonnull(strstr(db()->reason, "not moved because it is bound to its data"));
    if (_i == 1) {
        must(report_spent(state, "db"));
        ck_waits("it follows 'web' to node 'n2', but its data is on node 'n1'");
    }
    ck_assert_int_eq(apply_code(state, move(NULL, false)), FAULT_CONFLICT);
    must(move(NULL, true));
    if (_i == 0) ends();
    ck_assert_str_eq(place(), "n2");
}
END_TEST

START_TEST(a_binding_survives_a_release_without_a_state_directory)
{
    start_on_n1(STATE_DIRECTORY);
    put("'meta':{'note':'a mistake'}");
    ends();
    ck_assert_str_eq(place(), "n1");
    must(report_spent(state, "db"));
    ck_assert_str_eq(place(), "n2");
    runs();
    put(STATE_DIRECTORY);
    ends();
    ck_assert_str_eq(place(), "n1");
}
END_TEST

START_TEST(a_first_start_that_fails_binds_nothing_but_a_later_one_stays)
{
    add_node("n1", "a"), add_node("n2", "b"), add_node("n3", "c");
    put(STATE_DIRECTORY);
    ck_assert_str_eq(place(), "n1");
    for (int i = 0; i < 2; i++) {
        Brood__Command *failed = report(state, "db", CHILD(FAILED), true);
        MESSAGE_SET(status_of(failed), failure, FAILURE(BAD_COMMAND));
        must(failed);
        ck_assert_str_eq(place(), "n2");
        if (i == 1) break;
        runs();
        must(REQUEST(RESTART));
        ends();
        ck_assert_str_eq(place(), "n2");
    }
}
END_TEST

START_TEST(a_node_that_is_lost_before_its_first_report_may_have_data)
{
    add_node("n1", "a"), add_node("n2", "b");
    put(STATE_DIRECTORY);
    ck_assert_str_eq(place(), "n1");
    n1_dies();
    ck_waits("its data is on 'n1'");
}
END_TEST

START_TEST(a_new_child_of_the_same_name_finds_the_data_of_the_removed_one)
{
    start_on_n1(STATE_DIRECTORY);
    must(REQUEST(REMOVE));
    if (_i == 1) put(STATE_DIRECTORY); /* while the old one is stopping */
    ends();
    restore_from_snapshot();
    must(node_change("n1", NODE(DRAIN)));
    put(STATE_DIRECTORY);
    reconciler_rebuild(reconciler, state);
    ck_waits("its data is on 'n1'");
}
END_TEST

START_TEST(a_name_whose_data_was_deleted_starts_anywhere)
{
    start_on_n1(STATE_DIRECTORY);
    ck_assert_int_eq(apply_code(state, forget_data("n1", "db", true)), FAULT_CONFLICT);
    must(REQUEST(REMOVE));
    ends();
    must(forget_data("n2", "db", true)); /* the binding is to another node */
    ck_assert_int_eq(apply_code(state, forget_data("n1", "db", false)), FAULT_CONFLICT);
    must(forget_data("n1", "db", true));
    must(node_change("n1", NODE(DRAIN)));
    put(STATE_DIRECTORY);
    ck_assert_str_eq(place(), "n2");
}
END_TEST

START_TEST(only_the_newest_locations_of_removed_children_are_kept)
{
    for (unsigned i = 0; i <= LIMIT_RETAINED_LOCATIONS; i++) {
        g_autofree char *name = g_strdup_printf("job-%u", i);
        Brood__DataLocation location = BROOD__DATA_LOCATION__INIT;
        Brood__SnapshotDataLocation retained = BROOD__SNAPSHOT_DATA_LOCATION__INIT;
        location.node = location.agent_id = (char *)"n1";
        retained.name = name;
        retained.location = &location;
        if (data_restore(state, &retained) != NULL) ck_abort();
    }
    g_autoptr(GPtrArray) kept = data_snapshot(state);
    ck_assert_uint_eq(kept->len, LIMIT_RETAINED_LOCATIONS);
    ck_assert_str_eq(((Brood__SnapshotDataLocation *)kept->pdata[0])->name, "job-1");
}
END_TEST

START_TEST(a_replica_of_a_per_node_service_waits_on_a_reinstalled_node)
{
    add_node("n1", "a");
    must(apply_manifest(
        "{'update':{'stable_ms':0},"
        "'children':[{'name':'log','count':'per_node','command':['/bin/log']," STATE_DIRECTORY
        "}]}"));
    round_at(0);
    must(report(state, "log-n1", CHILD(RUNNING), false));
    n1_dies();
    ck_assert_ptr_null(state_child(state, "log-n1")->node);
    must(register_node("n1", "another id", "another boot"));
    round_at(0);
    ck_assert_ptr_null(state_child(state, "log-n1")->node);
    must(assign(state, "log-n1", NULL));
    Brood__Command *accept = child_request("log-n1", BROOD__CHILD_REQUEST__KIND__MOVE, "n1");
    MESSAGE_SET(accept->child_request, rebind, true);
    must(accept);
    round_at(0);
    ck_assert_str_eq(state_child(state, "log-n1")->node, "n1");
}
END_TEST

static size_t marks_in_assignment(void)
{
    struct agent_assignments collected;
    agent_assignments_collect(&collected, state, db()->node, 0);
    message_autofree Brood__Assignments *response = agent_assignments_response(&collected);
    agent_assignments_clear(&collected);
    return response->assignments[0]->n_marks;
}

static Brood__Command *with_mark(Brood__Command *command)
{
    Brood__ChildStatus *status = status_of(command);
    status->marks = g_new(Brood__DataMark *, 1);
    status->marks[status->n_marks++] =
        message_of(&brood__data_mark__descriptor, "{'path_hash':1,'mark':'a','filled':true}");
    return command;
}

START_TEST(marks_reach_the_next_epoch_until_it_is_rebound)
{
    start_on_n1(STATE_DIRECTORY);
    must(with_mark(report_spent(state, "db")));
    ck_assert_str_eq(place(), "n1");
    ck_assert_uint_eq(marks_in_assignment(), 1);
    Brood__Command *missing = with_mark(report(state, "db", CHILD(STARTING), false));
    MESSAGE_SET(status_of(missing), failure, FAILURE(DATA_MISSING));
    must(missing);
    ck_assert_uint_eq(count_awaiting_data(), 1);
    must(move("n1", true));
    ck_assert(db()->want_down);
    must(with_mark(report(state, "db", CHILD(STOPPED), true)));
    ck_assert_str_eq(place(), "n1");
    ck_assert_uint_eq(marks_in_assignment(), 0);
}
END_TEST

#define SHARED_DIRECTORY "'directories':[{'type':'state','path':'db','shared':true}]"

START_TEST(a_child_on_shared_storage_fails_over_only_after_a_confirmed_death)
{
    start_on_n1(SHARED_DIRECTORY);
    must(with_mark(report(state, "db", CHILD(RUNNING), false)));
    must(node_change("n1", NODE(LOST)));
    ck_assert_str_eq(place(), "n1");
    must(node_change("n1", NODE(CONFIRM_DEAD)));
    ck_assert_str_eq(place(), "n2");
    ck_assert_uint_eq(marks_in_assignment(), 1);
    ck_assert_ptr_null(event_reason("data_left_behind"));
}
END_TEST

/* Returns the node on which "db" is afterwards. */
static const char *misses_data(uint32_t round)
{
    Brood__Command *command = report(state, "db", CHILD(STARTING), false);
    Brood__ChildStatus *status = status_of(command);
    MESSAGE_SET(status, failure, FAILURE(DATA_MISSING));
    status->runner = message_new(&brood__runner_report__descriptor);
    MESSAGE_SET(status->runner, data_wait_round, round);
    must(command);
    if (db()->want_down) ends();
    return place();
}

START_TEST(each_node_is_searched_for_a_shared_directory_once_per_round)
{
    start_on_n1(SHARED_DIRECTORY);
    add_node("n3", "c");
    ck_assert_str_eq(misses_data(0), "n2");
    ck_assert_str_eq(misses_data(0), "n3");
    ck_assert_str_eq(misses_data(0), "n3");
    ck_assert_uint_eq(count_awaiting_data(), 1);
    ck_assert_str_eq(misses_data(1), "n1");
}
END_TEST

START_TEST(a_move_to_a_node_without_the_share_is_not_undone_in_the_first_round)
{
    start_on_n1(SHARED_DIRECTORY);
    must(move(_i == 0 ? "n2" : NULL, false));
    ends();
    ck_assert_str_eq(place(), "n2");
    ck_assert_str_eq(misses_data(0), "n2");
    ck_assert_str_eq(misses_data(1), "n1");
}
END_TEST

START_TEST(an_event_reports_data_left_behind_by_an_unbound_child)
{
    start_on_n1(_i == 2 ? STATE_DIRECTORY "," WITH_FILES(disposable) : WITH_FILES(disposable));
    Brood__Command *command = report(state, "db", CHILD(RUNNING), false);
    MESSAGE_SET(status_of(command), keeps_files, _i == 1);
    must(command);
    must(node_change("n1", NODE(LOST)));
    ck_assert_str_eq(place(), "n2");
    const char *reason = event_reason("data_left_behind");
    if (_i == 0) ck_assert_ptr_null(reason);
    else ck_assert_ptr_nonnull(strstr(reason, "BROOD_DATA_DIR stay on 'n1'"));
}
END_TEST

/* The node registers with a process of "db". */
static void register_with_db(const char *node, uint64_t epoch)
{
    Brood__Command *command = register_node(node, node, "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->past = message_new(&brood__agent_past__descriptor);
    registration->children = g_new(Brood__LiveChild *, 1);
    registration->children[registration->n_children++] =
        message_of(&brood__live_child__descriptor, "{'name':'db'}");
    MESSAGE_SET(registration->children[0], epoch, epoch);
    must(command);
}

START_TEST(a_recovery_learns_of_a_rebind_that_the_copy_has_missed)
{
    start_on_n1(STATE_DIRECTORY);
    uint64_t later_epoch = state_index(state) + 10;
    must(era_command_new(state, state_steady_ms(state) + 60000, NULL));
    register_with_db("n2", later_epoch);
    must(register_node("n1", "n1", "boot"));
    must(settle_era_command(state));
    must(put_settings("{'confirm_nodes':true}"));
    must(register_node("n2", "n2", "boot")); /* it has killed that process */
    must(REQUEST(START));
    ck_assert_str_eq(place(), "n2");
}
END_TEST

START_TEST(files_that_the_lost_history_may_have_used_are_kept)
{
    start_on_n1(STATE_DIRECTORY);
    must(era_command_new(state, state_steady_ms(state) + 60000, NULL));
    must(register_node("n1", "n1", "boot"));
    must(register_node("n2", "n2", "boot"));
    must(settle_era_command(state));
    ck_assert(data_is_in_use(state, "unknown", "n1"));
    must(put_settings("{'confirm_nodes':true}"));
    ck_assert(!data_is_in_use(state, "unknown", "n1"));
    ck_assert(data_is_in_use(state, "db", "n2")); /* it may have been rebound */
    must(REQUEST(START));
    ck_assert(!data_is_in_use(state, "db", "n2"));
}
END_TEST

START_TEST(a_recovery_learns_where_a_child_ran_that_the_copy_lacks)
{
    enum { CREATED_EARLY, CREATED_LATE, WITHOUT_DATA };
    add_node("n1", "a"), add_node("n2", "b");
    uint64_t later_epoch = state_index(state) + 10;
    must(era_command_new(state, state_steady_ms(state) + 60000, NULL));
    if (_i == CREATED_EARLY) put(STATE_DIRECTORY);
    register_with_db("n2", later_epoch);
    register_with_db("n1", later_epoch - 1);
    must(settle_era_command(state));
    must(put_settings("{'confirm_nodes':true}"));
    must(register_node("n1", "n1", "boot"));
    must(register_node("n2", "n2", "boot"));
    restore_from_snapshot();
    if (_i != CREATED_EARLY)
        put(_i == CREATED_LATE ? STATE_DIRECTORY : "'meta':{'note':'no data'}");
    reconciler_rebuild(reconciler, state);
    ck_assert_str_eq(place(), _i == WITHOUT_DATA ? "n1" : "n2");
    ck_assert((db()->rare->data == NULL) == (_i == WITHOUT_DATA));
}
END_TEST

static void ck_refused(Brood__Command *command, const char *words)
{
    struct apply_result result = apply(state, command);
    ck_assert_int_eq(result.fault.code, FAULT_CONFLICT);
    ck_assert_msg(strstr(result.fault.detail, words) != NULL, "%s", result.fault.detail);
    apply_result_clear(&result);
}

START_TEST(a_bound_child_is_held_on_a_lost_node_until_its_death_is_confirmed)
{
    start_on_n1(STATE_DIRECTORY);
    must(node_change("n1", NODE(LOST)));
    ck_assert_str_eq(place(), "n1");
    ck_refused(move("n2", true), "'brood node confirm-dead n1'");
    ck_refused(node_change("n1", NODE(REMOVE_NODE)), "'brood node confirm-dead n1'");
    ck_assert_int_eq(apply_code(state, register_node("n1", "another id", "boot")), FAULT_EXISTS);
    must(node_change("n1", NODE(CONFIRM_DEAD)));
    must(move("n2", true));
    ck_assert_str_eq(place(), "n2");
}
END_TEST

static const char *const counts[] = {"", "'count':1,", "'count':'per_node',"};

START_TEST(a_count_that_would_rename_a_bound_child_is_rejected)
{
    const char *from = counts[_i / 3], *to = counts[_i % 3];
    add_node("n1", "a");
    must(manifest("db", from, STATE_DIRECTORY));
    round_at(0);
    if (from == to) must(manifest("db", to, STATE_DIRECTORY ",'env':{'V':'2'}"));
    else ck_refused(manifest("db", to, STATE_DIRECTORY), "'node == n1'");
}
END_TEST

START_TEST(a_rollback_that_would_rename_a_bound_child_is_rejected)
{
    add_node("n1", "a");
    must(manifest("db", "", STATE_DIRECTORY));
    must(REQUEST(REMOVE));
    must(manifest("db", "'count':1,", STATE_DIRECTORY));
    round_at(0);
    ck_refused(rollback_request("db", 1), "'count'");
}
END_TEST

START_TEST(a_bound_child_is_not_renamed_by_pruning)
{
    must(
        manifest("db", "", _i == 0 ? STATE_DIRECTORY : STATE_DIRECTORY "," WITH_FILES(disposable)));
    Brood__Command *rename = manifest("store", "", STATE_DIRECTORY);
    MESSAGE_SET(rename->apply_manifest->parts[0], prune, true);
    if (_i == 0) ck_refused(rename, "'brood rm db' first");
    else must(rename);
}
END_TEST

#define SIDECAR                                                                                    \
    "{'name':'db','command':['/bin/db'],'placement':{'same_node_as':'web'}," STATE_DIRECTORY "}"
#define TARGET "{'name':'web','command':['/bin/web']}"
#define ORDERED(children)                                                                          \
    apply_manifest("{'application':'s','strategy':'rest_for_one','children':[" children "]}")

START_TEST(a_sidecar_is_not_bound_before_its_target_has_a_node)
{
    add_node("n1", "a"), add_node("n2", "b");
    ck_refused(ORDERED(SIDECAR "," TARGET), "list it after 'web'");
    must(ORDERED(SIDECAR));
    must(ORDERED(TARGET));
    ck_assert_str_eq(place(), "nowhere");
    ck_assert_ptr_nonnull(strstr(db()->reason, "it follows 'web'"));
}
END_TEST

TCase *data_tests(void)
{
    TCase *tests = tcase_create("data");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, a_crash_loop_moves_only_a_child_that_is_not_bound, 0,
                        G_N_ELEMENTS(specs));
    tcase_add_loop_test(tests, a_bound_child_waits_for_its_lost_node, 0, 2);
    tcase_add_loop_test(tests, a_reinstalled_node_counts_only_once_an_operator_accepts_it, 0, 2);
    tcase_add_test(tests, a_bound_child_is_held_on_a_lost_node_until_its_death_is_confirmed);
    tcase_add_test(tests, a_drain_stops_a_bound_child_until_the_uncordon);
    tcase_add_test(tests, a_bound_child_ignores_a_condition_and_a_rebalance);
    tcase_add_test(tests, moving_a_bound_child_needs_rebind_and_uses_only_the_target);
    tcase_add_loop_test(tests, a_rebind_without_a_target_takes_another_node_and_can_be_cancelled, 0,
                        2);
    tcase_add_loop_test(tests, a_rebind_can_be_cancelled_while_the_node_of_the_data_is_unavailable,
                        0, 2);
    tcase_add_test(tests, a_rebind_can_be_cancelled_during_its_hand_off);
    tcase_add_test(tests, a_rebind_needs_the_right_to_deploy);
    tcase_add_test(tests, binding_and_unbinding_restart_a_child);
    tcase_add_test(tests, a_child_does_not_return_to_deliberately_abandoned_data);
    tcase_add_test(tests, a_release_that_ends_a_crash_loop_binds_it_where_it_ran_last);
    tcase_add_test(tests, a_new_constraint_does_not_move_a_bound_child);
    tcase_add_loop_test(tests, a_bound_sidecar_moves_only_with_rebind, 0, 2);
    tcase_add_test(tests, a_binding_survives_a_release_without_a_state_directory);
    tcase_add_test(tests, a_first_start_that_fails_binds_nothing_but_a_later_one_stays);
    tcase_add_test(tests, a_node_that_is_lost_before_its_first_report_may_have_data);
    tcase_add_loop_test(tests, a_new_child_of_the_same_name_finds_the_data_of_the_removed_one, 0,
                        2);
    tcase_add_test(tests, files_that_the_lost_history_may_have_used_are_kept);
    tcase_add_test(tests, a_name_whose_data_was_deleted_starts_anywhere);
    tcase_add_test(tests, only_the_newest_locations_of_removed_children_are_kept);
    tcase_add_test(tests, a_replica_of_a_per_node_service_waits_on_a_reinstalled_node);
    tcase_add_test(tests, a_child_on_shared_storage_fails_over_only_after_a_confirmed_death);
    tcase_add_test(tests, each_node_is_searched_for_a_shared_directory_once_per_round);
    tcase_add_loop_test(tests, a_move_to_a_node_without_the_share_is_not_undone_in_the_first_round,
                        0, 2);
    tcase_add_test(tests, marks_reach_the_next_epoch_until_it_is_rebound);
    tcase_add_loop_test(tests, an_event_reports_data_left_behind_by_an_unbound_child, 0, 3);
    tcase_add_test(tests, a_recovery_learns_of_a_rebind_that_the_copy_has_missed);
    tcase_add_loop_test(tests, a_recovery_learns_where_a_child_ran_that_the_copy_lacks, 0, 3);
    tcase_add_loop_test(tests, a_count_that_would_rename_a_bound_child_is_rejected, 0, 9);
    tcase_add_test(tests, a_rollback_that_would_rename_a_bound_child_is_rejected);
    tcase_add_loop_test(tests, a_bound_child_is_not_renamed_by_pruning, 0, 2);
    tcase_add_test(tests, a_sidecar_is_not_bound_before_its_target_has_a_node);
    return tests;
}
