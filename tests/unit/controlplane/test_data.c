/* Children that are bound to their data: the state machine and the leader's decisions together. */
#include "controlplane/decide/agent_responses.h"
#include "controlplane/decide/rebalance.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/tokens.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

#define STATE_DIRECTORY "'directories':[{'type':'state','path':'db'}]"
#define BOUND(value) "'placement':{'bind_to_data':" #value "}"
#define CHILD(state) BROOD__CHILD_STATE__##state
#define REQUEST(kind) child_request("db", BROOD__CHILD_REQUEST__KIND__##kind, NULL)
#define NODE(kind) BROOD__NODE_CHANGE__KIND__##kind
#define FAILURE(name) BROOD__CHILD_STATUS__FAILURE__##name

static const struct child_record *db(void)
{
    return state_child(state, "db");
}

static void must(Brood__Command *command)
{
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static Brood__ChildStatus *status_of(Brood__Command *command)
{
    return command->report->report->children[0];
}

static void put(const char *fields)
{
    g_autofree char *text = g_strdup_printf("{'name':'db','command':['/bin/db'],%s}", fields);
    Brood__Command *command = put_child("db", "/bin/db");
    message_free(command->put_child->spec);
    command->put_child->spec = message_of(&brood__child_spec__descriptor, text);
    spec_canonicalise(command->put_child->spec);
    must(command);
}

/* Lets the leader decide, after any back-off. Returns the node of "db", or "nowhere". */
static const char *place(void)
{
    GPtrArray *reasons = g_ptr_array_new();
    round_at(state_at_ms(state) + LIMIT_RESTART_WAIT_MS);
    reconciler_flush_reasons(reconciler, reasons);
    for (guint i = 0; i < reasons->len; i++)
        must(reasons->pdata[i]);
    g_ptr_array_unref(reasons);
    return db()->node != NULL ? db()->node : "nowhere";
}

static void runs(void)
{
    Brood__Command *command = report(state, "db", CHILD(RUNNING), false);
    MESSAGE_SET(status_of(command), started_at, 1);
    must(command);
}

static void ends(void)
{
    must(report(state, "db", CHILD(STOPPED), true));
}

/* "db" runs on n1, and n2 is empty. */
static void start_on_n1(const char *fields)
{
    add_node("n1", "a"), add_node("n2", "b");
    put(fields);
    ck_assert_str_eq(place(), "n1");
    runs();
}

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

static void ck_waits(const char *words)
{
    ck_assert_str_eq(place(), "nowhere");
    ck_assert_msg(strstr(db()->reason, words) != NULL, "'%s' is not in: %s", words, db()->reason);
    ck_assert_uint_eq(state_awaiting_data(state), 1);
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

static void restore_from_snapshot(void)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(state);
}

static const struct {
    const char *fields, *after_crashes;
} specs[] = {
    {STATE_DIRECTORY, "n1"},
    {BOUND(true), "n1"},
    {STATE_DIRECTORY "," BOUND(false), "n2"},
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
    ck_waits("'brood move db --rebind'");
    must(assign(state, "db", "n2"));
    ck_assert_ptr_null(db()->node);
    restore_from_snapshot();
    ck_assert_uint_eq(state_awaiting_data(state), 1);
    must(register_node("n1", "n1", "another boot"));
    ck_assert_str_eq(place(), "n1");
    ck_assert_uint_eq(state_awaiting_data(state), 0);
}
END_TEST

START_TEST(a_reinstalled_node_counts_only_once_an_operator_accepts_it)
{
    start_on_n1(STATE_DIRECTORY);
    n1_dies();
    if (_i == 1) {
        must(node_change("n1", NODE(REMOVE_NODE)));
        ck_waits("unavailable (removed)");
    }
    must(register_node("n1", "another id", "another boot"));
    ck_waits("'brood move db n1 --rebind'");
    must(assign(state, "db", "n1"));
    must(REQUEST(RESTART));
    ck_assert_int_eq(apply_code(state, move("n1", false)), FAULT_CONFLICT);
    ck_waits("reinstalled");
    must(move("n1", true));
    ck_assert_str_eq(place(), "n1");
    ck_assert_str_eq(child_binding(db())->agent_id, "another id");
}
END_TEST

START_TEST(a_drain_stops_a_bound_child_until_the_undrain)
{
    start_on_n1(STATE_DIRECTORY);
    must(node_change("n1", NODE(DRAIN)));
    ends();
    ck_waits("run 'brood undrain n1' to start it");
    must(node_change("n1", NODE(UNDRAIN)));
    ck_assert_str_eq(place(), "n1");
}
END_TEST

START_TEST(a_bound_child_ignores_a_set_aside_and_a_rebalance)
{
    start_on_n1(STATE_DIRECTORY);
    ck_assert(!rebalance_may_move(db()));
    must(node_change("n1", NODE(SET_ASIDE)));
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
    start_on_n1(STATE_DIRECTORY ",'channel':true");
    must(move("n2", true));
    ck_assert_uint_ne(db()->rare->handoff_index, 0);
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
    start_on_n1(BOUND(true));
    put(BOUND(false));
    ck_assert(db()->want_down && child_binding(db()) == NULL);
    must(move("n2", false));
    ends();
    ck_assert_str_eq(place(), "n2");
    runs();
    put(BOUND(true));
    ck_assert(db()->want_down);
    ends();
    ck_assert_str_eq(place(), "n2");
    ck_assert(db()->held);
}
END_TEST

START_TEST(a_child_does_not_return_to_deliberately_abandoned_data)
{
    start_on_n1(BOUND(true));
    put(BOUND(false));
    must(move("n2", false));
    ends();
    ck_assert_str_eq(place(), "n2");
    runs();
    put("'env':{'V':'2'}," BOUND(true));
    ends();
    ck_assert_str_eq(place(), "n2");
}
END_TEST

START_TEST(a_release_that_ends_a_crash_loop_binds_it_where_it_ran_last)
{
    start_on_n1("'env':{'V':'1'}");
    must(report_spent(state, "db"));
    put("'env':{'V':'2'}," BOUND(true));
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

START_TEST(a_bound_follower_moves_only_with_rebind)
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
    put("'description':'a mistake'");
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
    ck_assert_uint_eq(state_awaiting_data(state), 1);
    must(move("n1", true));
    ck_assert(db()->want_down);
    must(with_mark(report(state, "db", CHILD(STOPPED), true)));
    ck_assert_str_eq(place(), "n1");
    ck_assert_uint_eq(marks_in_assignment(), 0);
}
END_TEST

START_TEST(an_event_reports_data_left_behind_by_an_unbound_child)
{
    start_on_n1(_i == 2 ? STATE_DIRECTORY "," BOUND(false) : BOUND(false));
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
    uint64_t later_epoch = state_revision(state) + 10;
    must(era_command_new(state, state_at_ms(state) + 60000, NULL));
    register_with_db("n2", later_epoch);
    must(register_node("n1", "n1", "boot"));
    must(settle_era_command(state));
    must(put_settings("{'confirm_nodes':true}"));
    must(register_node("n2", "n2", "boot")); /* it has killed that process */
    must(REQUEST(START));
    ck_assert_str_eq(place(), "n2");
}
END_TEST

START_TEST(a_recovery_learns_where_a_child_ran_that_the_copy_lacks)
{
    enum { CREATED_EARLY, CREATED_LATE, WITHOUT_DATA };
    add_node("n1", "a"), add_node("n2", "b");
    uint64_t later_epoch = state_revision(state) + 10;
    must(era_command_new(state, state_at_ms(state) + 60000, NULL));
    if (_i == CREATED_EARLY) put(STATE_DIRECTORY);
    register_with_db("n2", later_epoch);
    register_with_db("n1", later_epoch - 1);
    must(settle_era_command(state));
    must(put_settings("{'confirm_nodes':true}"));
    must(register_node("n1", "n1", "boot"));
    must(register_node("n2", "n2", "boot"));
    restore_from_snapshot();
    if (_i != CREATED_EARLY) put(_i == CREATED_LATE ? STATE_DIRECTORY : "'description':'no data'");
    reconciler_rebuild(reconciler, state);
    ck_assert_str_eq(place(), _i == WITHOUT_DATA ? "n1" : "n2");
    ck_assert((db()->rare->data == NULL) == (_i == WITHOUT_DATA));
}
END_TEST

static Brood__Command *manifest(const char *name, const char *count, const char *fields)
{
    return apply_manifest(
        "{'supervisor':'s','children':[{'name':'%s','command':['/bin/db'],%s%s}]}", name, count,
        fields);
}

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
    ck_refused(move("n2", true), "'brood nodes confirm-dead n1'");
    ck_refused(node_change("n1", NODE(REMOVE_NODE)), "'brood nodes confirm-dead n1'");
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
    uint64_t first = state_revision(state);
    must(REQUEST(REMOVE));
    must(manifest("db", "'count':1,", STATE_DIRECTORY));
    round_at(0);
    ck_refused(deployment_request(first, BROOD__DEPLOYMENT_REQUEST__KIND__RESTORE), "'count'");
}
END_TEST

START_TEST(a_bound_child_is_not_renamed_by_pruning)
{
    must(manifest("db", "", _i == 0 ? STATE_DIRECTORY : STATE_DIRECTORY "," BOUND(false)));
    Brood__Command *rename = manifest("store", "", STATE_DIRECTORY);
    MESSAGE_SET(rename->apply_manifest->parts[0], prune, true);
    if (_i == 0) ck_refused(rename, "'brood rm db' first");
    else must(rename);
}
END_TEST

#define PATH(path) "'directories':[{'type':'state','path':'" path "'}]"
#define JOB "'restart':'temporary',"
#define ON_N2 ",'placement':{'require':['node == n2']}"

/* The child's node or, without one, its reason. A choice that a claim refutes takes another round.
 */
static const char *where(const char *name)
{
    for (int i = 0; i < 3; i++)
        round_at(state_at_ms(state));
    const struct child_record *child = state_child(state, name);
    return child->node != NULL ? child->node : child->reason;
}

static void rebind(const char *name, const char *node)
{
    Brood__Command *command = child_request(name, BROOD__CHILD_REQUEST__KIND__MOVE, node);
    MESSAGE_SET(command->child_request, rebind, true);
    must(command);
}

START_TEST(replicas_share_a_node_only_with_different_paths)
{
    add_node("n1", "a");
    must(manifest("db", "'count':2,", _i == 0 ? PATH("db") : PATH("db/${BROOD_REPLICA}")));
    ck_assert_str_eq(where("db-0"), "n1");
    if (_i == 0) {
        ck_assert_ptr_nonnull(
            strstr(where("db-1"), "another replica has the state directory 'db'"));
        must(report(state, "db-0", CHILD(STOPPED), true));
        restore_from_snapshot();
        must(assign(state, "db-1", "n1"));
    }
    add_node("n2", "b");
    ck_assert_str_eq(where("db-1"), _i == 0 ? "n2" : "n1");
}
END_TEST

START_TEST(an_unbound_replica_has_its_state_directory_to_itself_while_it_runs)
{
    add_node("n1", "a");
    must(manifest("db", "'count':2,", PATH("db") "," BOUND(false)));
    ck_assert_str_eq(where("db-0"), "n1");
    restore_from_snapshot();
    must(child_request("db-0", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    must(assign(state, "db-1", "n1"));
    ck_assert_ptr_nonnull(strstr(where("db-1"), "another replica has the state directory 'db'"));
    must(report(state, "db-0", CHILD(STOPPED), true));
    ck_assert_str_eq(where("db-1"), "n1");
    add_node("n2", "b");
    must(manifest("other", "", PATH("db") ON_N2));
    ck_assert_str_eq(where("other"), "n2");
}
END_TEST

START_TEST(a_release_continues_once_the_claim_that_blocks_it_is_gone)
{
    start_on_n1(PATH("a"));
    must(manifest("other", "", PATH("b")));
    ck_assert_str_eq(where("other"), "n2");
    must(child_request("other", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    must(report(state, "other", CHILD(STOPPED), true));
    must(apply_manifest("{'children':[{'name':'db','command':['/bin/db']," PATH("b") "}]}"));
    ck_assert(!db()->want_down);
    rebind("other", "n1");
    must(child_request("other", BROOD__CHILD_REQUEST__KIND__START, NULL));
    ck_assert_str_eq(where("other"), "n1");
    ck_assert(db()->want_down);
}
END_TEST

static const struct {
    const char *fields, *place;
} neighbours[] = {
    {PATH("pg/main"), "n1"},
    {JOB PATH("pg"), "n1"},
    {JOB PATH("pg/main/wal"), "n1"},
    {JOB PATH("pg/main2"), "n2"},
    {PATH("pg/main") "," BOUND(false), "n2"},
    {JOB PATH("pg/main") ON_N2, "no node fits"},
};

START_TEST(a_child_with_the_same_state_directory_runs_where_the_data_is)
{
    start_on_n1(PATH("pg/main"));
    struct apply_result result = apply(state, manifest("other", "", neighbours[_i].fields));
    ck_assert_uint_eq(((Brood__PlanStep *)result.plan->pdata[0])->n_warnings, _i == 0);
    apply_result_clear(&result);
    ck_assert_msg(g_str_has_prefix(where("other"), neighbours[_i].place), "%s", where("other"));
}
END_TEST

START_TEST(a_guest_does_not_use_the_copy_that_its_owner_has_left)
{
    start_on_n1(STATE_DIRECTORY);
    must(manifest("guest", "", STATE_DIRECTORY));
    ck_assert_str_eq(where("guest"), "n1");
    rebind("db", "n2");
    ends();
    ck_assert_str_eq(place(), "n2");
    must(report(state, "guest", CHILD(STOPPED), true));
    ck_assert_ptr_nonnull(strstr(where("guest"), "'brood move guest n2 --rebind'"));
    rebind("guest", "n2");
    ck_assert_str_eq(where("guest"), "n2");
}
END_TEST

START_TEST(a_rebind_gives_a_child_separate_data_at_the_same_path)
{
    start_on_n1(STATE_DIRECTORY);
    must(manifest("other", _i == 0 ? "" : JOB, STATE_DIRECTORY ON_N2));
    ck_assert_ptr_nonnull(strstr(where("other"), "'brood move other NODE --rebind'"));
    rebind("other", "n2");
    ck_assert_str_eq(where("other"), "n2");
    ck_assert(!state_child(state, "other")->rare->data->guest);
    ends();
    ck_assert_str_eq(place(), "n1");
}
END_TEST

START_TEST(a_child_whose_directories_are_on_two_nodes_does_not_start)
{
    start_on_n1(PATH("a"));
    must(manifest("other", "", PATH("b")));
    ck_assert_str_eq(where("other"), "n2");
    const char *both = "'directories':[{'type':'state','path':'a'},{'type':'state','path':'b'}]";
    must(manifest("backup", JOB, both));
    ck_assert(g_str_has_prefix(where("backup"), "no node fits"));
    put(both);
    ends();
    ck_waits("its state directory is on 'n2'");
}
END_TEST

START_TEST(each_node_lists_only_its_own_data)
{
    start_on_n1(STATE_DIRECTORY);
    must(manifest("cache", "", PATH("a") ON_N2));
    must(manifest("queue", "", PATH("b") ON_N2));
    ck_assert_str_eq(where("cache"), "n2");
    ck_assert_str_eq(where("queue"), "n2");
    must(REQUEST(REMOVE));
    ends();
    g_autofree char *first = claims_describe_node(state, "n1");
    g_autofree char *second = claims_describe_node(state, "n2");
    ck_assert_pstr_eq(first, "data stays on n1: db (removed), state directory 'db'");
    ck_assert_pstr_eq(second,
                      "data stays on n2: cache, state directory 'a'; queue, state directory 'b'");
    ck_assert_ptr_null(claims_describe_node(state, "n"));
}
END_TEST

START_TEST(a_new_name_finds_the_state_directory_of_a_removed_child)
{
    start_on_n1(STATE_DIRECTORY);
    must(REQUEST(REMOVE));
    ends();
    restore_from_snapshot();
    add_node("n0", "c");
    must(manifest("store", "", _i == 0 ? STATE_DIRECTORY : STATE_DIRECTORY ON_N2));
    reconciler_rebuild(reconciler, state);
    ck_assert_str_eq(where("store"), _i == 0 ? "n1" : "n2");
}
END_TEST

START_TEST(the_replicas_of_a_renamed_service_keep_their_data)
{
    const char *old[] = {"db-0", "db-1", "db-2"}, *nodes[] = {"n3", "n4", "n2"};
    add_node("n1", "a"), add_node("n2", "b"), add_node("n3", "c"), add_node("n4", "d");
    must(manifest("db", "'count':3,", STATE_DIRECTORY));
    for (int i = 0; i < 3; i++)
        must(assign(state, old[i], nodes[i]));
    must(manifest("db", "'count':0,", STATE_DIRECTORY));
    for (int i = 0; i < 3; i++)
        must(report(state, old[i], CHILD(STOPPED), true));
    must(manifest("store", "'count':3,", STATE_DIRECTORY));
    ck_assert_str_eq(where("store-0"), nodes[0]);
    ck_assert_str_eq(where("store-1"), nodes[1]);
    ck_assert_str_eq(where("store-2"), nodes[2]);
}
END_TEST

START_TEST(a_changed_path_and_an_unknown_dependency_cause_a_warning)
{
    const char *fields[] = {PATH("db") ",'stop_before':['dns']",
                            PATH("db") ",'stop_before':['dsn']", PATH("bd")};
    must(put_child("dns", "/bin/dns"));
    must(manifest("db", "", PATH("db")));
    struct apply_result result = apply(state, manifest("db", "", fields[_i]));
    ck_assert_uint_eq(((Brood__PlanStep *)result.plan->pdata[0])->n_warnings, _i > 0);
    apply_result_clear(&result);
}
END_TEST

#define FOLLOWER                                                                                   \
    "{'name':'db','command':['/bin/db'],'placement':{'same_node_as':'web'}," STATE_DIRECTORY "}"
#define TARGET "{'name':'web','command':['/bin/web']}"
#define ORDERED(children)                                                                          \
    apply_manifest("{'supervisor':'s','strategy':'rest_for_one','children':[" children "]}")

START_TEST(a_follower_is_not_bound_before_its_target_has_a_node)
{
    add_node("n1", "a"), add_node("n2", "b");
    ck_refused(ORDERED(FOLLOWER "," TARGET), "list it after 'web'");
    must(ORDERED(FOLLOWER));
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
    tcase_add_test(tests, a_drain_stops_a_bound_child_until_the_undrain);
    tcase_add_test(tests, a_bound_child_ignores_a_set_aside_and_a_rebalance);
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
    tcase_add_loop_test(tests, a_bound_follower_moves_only_with_rebind, 0, 2);
    tcase_add_test(tests, a_binding_survives_a_release_without_a_state_directory);
    tcase_add_test(tests, a_first_start_that_fails_binds_nothing_but_a_later_one_stays);
    tcase_add_test(tests, a_node_that_is_lost_before_its_first_report_may_have_data);
    tcase_add_loop_test(tests, a_new_child_of_the_same_name_finds_the_data_of_the_removed_one, 0,
                        2);
    tcase_add_test(tests, only_the_newest_locations_of_removed_children_are_kept);
    tcase_add_test(tests, a_replica_of_a_per_node_service_waits_on_a_reinstalled_node);
    tcase_add_test(tests, marks_reach_the_next_epoch_until_it_is_rebound);
    tcase_add_loop_test(tests, an_event_reports_data_left_behind_by_an_unbound_child, 0, 3);
    tcase_add_test(tests, a_recovery_learns_of_a_rebind_that_the_copy_has_missed);
    tcase_add_loop_test(tests, a_recovery_learns_where_a_child_ran_that_the_copy_lacks, 0, 3);
    tcase_add_loop_test(tests, a_count_that_would_rename_a_bound_child_is_rejected, 0, 9);
    tcase_add_test(tests, a_rollback_that_would_rename_a_bound_child_is_rejected);
    tcase_add_loop_test(tests, a_bound_child_is_not_renamed_by_pruning, 0, 2);
    tcase_add_test(tests, a_follower_is_not_bound_before_its_target_has_a_node);
    tcase_add_loop_test(tests, replicas_share_a_node_only_with_different_paths, 0, 2);
    tcase_add_loop_test(tests, a_child_with_the_same_state_directory_runs_where_the_data_is, 0,
                        G_N_ELEMENTS(neighbours));
    tcase_add_test(tests, the_replicas_of_a_renamed_service_keep_their_data);
    tcase_add_loop_test(tests, a_changed_path_and_an_unknown_dependency_cause_a_warning, 0, 3);
    tcase_add_test(tests, an_unbound_replica_has_its_state_directory_to_itself_while_it_runs);
    tcase_add_test(tests, a_release_continues_once_the_claim_that_blocks_it_is_gone);
    tcase_add_test(tests, a_guest_does_not_use_the_copy_that_its_owner_has_left);
    tcase_add_loop_test(tests, a_rebind_gives_a_child_separate_data_at_the_same_path, 0, 2);
    tcase_add_loop_test(tests, a_new_name_finds_the_state_directory_of_a_removed_child, 0, 2);
    tcase_add_test(tests, a_child_whose_directories_are_on_two_nodes_does_not_start);
    tcase_add_test(tests, each_node_lists_only_its_own_data);
    return tests;
}
