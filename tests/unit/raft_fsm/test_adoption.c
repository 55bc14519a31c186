/* After a recovery from an older copy, the state adopts the processes that the nodes report. */
#include "lib/base/message.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/rollouts.h"
#include "tests/unit/raft_fsm/era_rig.h"
#include <string.h>

#define LOST_EPOCH 1000
#define JOB ",'restart':'temporary'"
#define BOUND ",'files':'local'"

/* A manifest for "db". `fields` begins with a comma. */
static Brood__Command *version(int number, const char *fields)
{
    return apply_manifest(
        "{'update':{'stable_ms':0},'children':[{'name':'db','command':['/v%d']%s}]}", number,
        fields);
}

static void runs(const char *name)
{
    DO(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

static void recover_with_version_1(const char *fields)
{
    comes_back("n1", NULL, 0, NOTHING);
    DO(version(1, fields));
    ck_assert(placed("db", "n1"));
    runs("db");
    begin_era();
    settle_era();
}

/* The node registers with an epoch that `manifest`, which is freed, began after the copy. */
static void finds(const char *node, const char *name, Brood__Command *manifest, enum said said)
{
    struct spec *spec = spec_new(manifest->apply_manifest->children[0]);
    Brood__Command *command = registering(node, name, LOST_EPOCH, said);
    Brood__AgentRegistration *registration = command->register_node->registration;
    Brood__LiveChild *live =
        said == LIVES ? registration->children[0] : registration->past->idle[0];
    MESSAGE_SET(live, spec_digest, spec_digest(spec));
    MESSAGE_SET(live, partition, spec->partition);
    MESSAGE_SET(live, bound, spec->bound);
    MESSAGE_SET(live, memory_bytes, spec->rare->memory_bytes);
    string_set(&registration->boot_id, "a boot after the copy");
    DO(command);
    spec_unref(spec);
    message_free(manifest);
    restore_from_snapshot();
}

static bool keeps_running(const char *name)
{
    const struct child_record *child = state_child(state, name);
    return child != NULL && child->node != NULL && child->epoch == LOST_EPOCH && !child->want_down;
}

START_TEST(an_apply_replaces_an_adopted_process_only_if_its_spec_differs)
{
    recover_with_version_1(BOUND);
    finds("n1", "db", version(2, BOUND), LIVES);
    runs("db");
    ck_assert(keeps_running("db") && child_is_in_doubt(state_child(state, "db")));
    DO(version(_i + 1, BOUND));
    ck_assert(!child_is_in_doubt(state_child(state, "db")));
    ck_assert(keeps_running("db") == (_i + 1 == 2));
}
END_TEST

START_TEST(only_an_apply_starts_an_older_spec_on_bound_data)
{
    recover_with_version_1(_i == 0 ? BOUND : "");
    finds("n1", "db", version(2, BOUND), LIVES);
    runs("db");
    ck_assert_int_eq(
        apply_code(state, child_request("db", BROOD__CHILD_REQUEST__KIND__RESTART, NULL)),
        FAULT_CONFLICT);
    apply_code(state, service_request("{'name':'db','kind':'restart'}"));
    DO(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert(keeps_running("db"));
    DO(register_node("n1", "n1", "another boot"));
    ck_assert(!placed("db", "n1"));
    DO(version(1, BOUND));
    ck_assert(placed("db", "n1"));
}
END_TEST

START_TEST(a_bound_child_without_a_process_starts_only_if_its_spec_is_known_to_be_current)
{
    enum { UNKNOWN, SAME, NEWER };
    recover_with_version_1(BOUND);
    if (_i == UNKNOWN) comes_back("n1", NULL, 0, NOTHING);
    else finds("n1", "db", version(_i, BOUND), IDLE);
    ck_assert(placed("db", "n1") == (_i == SAME));
    apply_code(state, child_request("db", BROOD__CHILD_REQUEST__KIND__START, NULL));
    ck_assert(placed("db", "n1") == (_i != NEWER));
}
END_TEST

START_TEST(a_rebind_confirms_a_recovered_spec_only_if_the_data_was_abandoned)
{
    bool is_abandoned = _i >= 1, names_node = _i == 2;
    recover_with_version_1(BOUND);
    comes_back("n2", NULL, 0, NOTHING);
    DO(node_change("n1", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD));
    confirm_nodes();
    if (is_abandoned) {
        Brood__Command *removal = node_change("n1", BROOD__NODE_CHANGE__KIND__REMOVE_NODE);
        MESSAGE_SET(removal->node_change, abandon_data, true);
        DO(removal);
    }
    Brood__Command *move =
        child_request("db", BROOD__CHILD_REQUEST__KIND__MOVE, names_node ? "n2" : NULL);
    MESSAGE_SET(move->child_request, rebind, true);
    DO(move);
    ck_assert(placed("db", "n2") == (is_abandoned && !names_node));
}
END_TEST

START_TEST(a_rollback_does_not_return_to_a_recovered_spec_on_bound_data)
{
    recover_with_version_1(BOUND);
    finds("n1", "db", version(2, BOUND), LIVES);
    DO(version(2, BOUND));
    uint64_t rollout = state_index(state);
    if (_i == 1) runs("db");
    apply_code(state, rollout_request(rollout, BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK));
    ck_assert(keeps_running("db"));
}
END_TEST

START_TEST(a_new_service_adopts_its_strays_or_replaces_them_one_at_a_time)
{
    begin_era();
    settle_era();
    finds("n1", "db-0", version(1, ",'count':2"), LIVES);
    finds("n2", "db-1", version(1, ",'count':2"), LIVES);
    ck_assert_int_eq(apply_code(state, forced_drain("n1")), FAULT_CONFLICT);
    DO(version(_i + 1, ",'count':2"));
    ck_assert(keeps_running("db-0") == (_i == 0));
    ck_assert(_i == 0 ? keeps_running("db-1") : state_stray(state, "db-1")->fate == FATE(KEEP));
}
END_TEST

START_TEST(a_stop_from_before_the_copy_does_not_end_a_newer_process)
{
    DO(version(1, ""));
    if (_i == 1) begin_era();
    DO(child_request("db", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    if (_i == 0) begin_era();
    finds("n1", "db", version(1, ""), LIVES);
    ck_assert(keeps_running("db") == (_i == 0));
}
END_TEST

START_TEST(a_node_cannot_claim_a_child_that_was_found_or_placed)
{
    recover_with_version_1("");
    finds("n1", "db", version(1, ""), _i == 0 ? LIVES : IDLE);
    if (_i == 1) ck_assert(placed("db", "n1"));
    finds("n2", "db", version(1, ""), LIVES);
    ck_assert_str_eq(state_child(state, "db")->node, "n1");
    ck_assert(state_stray(state, "db")->fate == FATE(KILL));
}
END_TEST

START_TEST(a_second_failed_release_does_not_return_to_a_recovered_spec)
{
    recover_with_version_1(BOUND);
    finds("n1", "db", version(2, BOUND), LIVES);
    DO(version(3, BOUND));
    DO(rollout_request(state_index(state), BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK));
    g_autoptr(spec_scope) third = spec_ref(state_child(state, "db")->spec);
    DO(report(state, "db", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert(placed("db", "n1"));
    DO(report(state, "db", BROOD__CHILD_STATE__FAILED, true));
    DO(version(4, BOUND));
    DO(rollout_request(state_index(state), BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK));
    ck_assert(spec_equal(state_child(state, "db")->spec, third));
}
END_TEST

START_TEST(a_member_that_the_copy_lacks_does_not_start_with_the_recovered_spec)
{
    const char *fields = ",'count':'per_node'" BOUND;
    comes_back("n1", NULL, 0, NOTHING);
    DO(version(1, fields));
    ck_assert(placed("db-n1", "n1"));
    runs("db-n1");
    begin_era();
    settle_era();
    finds("n1", "db-n1", version(2, fields), LIVES);
    runs("db-n1");
    finds("n2", "db-n2", version(2, fields), IDLE);
    ck_assert(!placed("db-n2", "n2"));
    DO(version(2, fields));
    ck_assert(placed("db-n2", "n2") && keeps_running("db-n1"));
}
END_TEST

START_TEST(a_child_that_was_bound_after_the_copy_returns_to_its_data)
{
    recover_with_version_1("");
    comes_back("n1", NULL, 0, NOTHING);
    finds("n2", "db", version(2, BOUND), IDLE);
    DO(version(2, BOUND));
    ck_assert(!placed("db", "n1") && placed("db", "n2"));
}
END_TEST

START_TEST(neither_a_secret_nor_a_plain_run_replaces_a_newer_process)
{
    recover_with_version_1("");
    finds("n1", "db", version(2, ""), LIVES);
    runs("db");
    Brood__Command *command;
    if (_i == 0) {
        command = service_request(
            "{'name':'db','kind':'secrets','spec':{'name':'db','secrets':{'A':'b'}}}");
    } else {
        command = put_child("db", "/v1");
        message_free(command->put_child->spec);
        command->put_child->spec = spec_unpack(state_child(state, "db")->spec);
        MESSAGE_SET(command->put_child, keeps_spec, true);
    }
    ck_assert_int_eq(apply_code(state, command), _i == 0 ? FAULT_CONFLICT : FAULT_EXISTS);
    ck_assert(keeps_running("db"));
}
END_TEST

START_TEST(adopted_members_keep_their_data_and_their_budget)
{
    const char *fields = ",'count':2,'directories':[{'path':'db','type':'state'}]";
    DO(version(1, fields));
    begin_era();
    settle_era();
    finds("n1", "db-0", version(2, fields), LIVES);
    finds("n2", "db-1", version(2, fields), LIVES);
    runs("db-0"), runs("db-1");
    DO(version(3, fields));
    ck_assert(keeps_running("db-0") != keeps_running("db-1"));
    const char *last = keeps_running("db-0") ? "db-0" : "db-1";
    ck_assert_int_eq(apply_code(state, child_request(last, BROOD__CHILD_REQUEST__KIND__STOP, NULL)),
                     FAULT_CONFLICT);
    const Brood__DataLocation *data = state_child(state, "db-1")->rare->data;
    ck_assert_str_eq(data->node, "n2");
    ck_assert_uint_eq(data->n_paths, 1);
}
END_TEST

START_TEST(an_apply_waits_for_the_node_of_a_recovered_member_that_may_be_serving)
{
    comes_back("n1", NULL, 0, NOTHING);
    DO(version(1, BOUND ",'count':1"));
    ck_assert(placed("db-0", "n1"));
    runs("db-0");
    begin_era();
    settle_era();
    DO(version(1, BOUND ",'count':1"));
    ck_assert_uint_eq(state_rollout(state, state_index(state))->by_state[STEP(WAITING)], 1);
}
END_TEST

START_TEST(a_sidecar_that_has_moved_follows_its_target_once_that_node_has_reported)
{
    const char *manifest = "{'children':[{'name':'proxy','command':['/proxy'],"
                           "'placement':{'same_node_as':'db'}},{'name':'db','command':['/v1']}]}";
    comes_back("n1", NULL, 0, NOTHING);
    comes_back("n2", NULL, 0, NOTHING);
    DO(apply_manifest("%s", manifest));
    ck_assert(placed("db", "n1"));
    runs("db");
    uint64_t epoch = state_child(state, "db")->epoch;
    begin_era();
    settle_era();
    finds("n2", "proxy", apply_manifest("%s", manifest), LIVES);
    runs("proxy");
    ck_assert(keeps_running("proxy"));
    comes_back("n1", "db", epoch, LIVES);
    ck_assert(!keeps_running("proxy"));
}
END_TEST

START_TEST(a_recovered_process_counts_with_the_memory_limit_that_it_has)
{
    recover_with_version_1(",'limits':{'memory_bytes':268435456}");
    finds("n2", _i == 0 ? "db" : "stray", version(2, ",'limits':{'memory_bytes':1073741824}"),
          LIVES);
    ck_assert_uint_eq(state_node_memory(state, state_node(state, "n2")).assigned, 1073741824);
    if (_i == 1) DO(put_settings("{'stop_stray':'stray'}"));
    ck_assert_uint_eq(state_node_memory(state, state_node(state, "n2")).assigned, 1073741824);
    DO(register_node("n2", "n2", "another boot"));
    ck_assert_uint_eq(state_node_memory(state, state_node(state, "n2")).assigned, 0);
}
END_TEST

static Brood__Command *bound_service(int number, const char *count)
{
    return apply_manifest(
        "{'update':{'stable_ms':0},'children':[{'name':'web','command':['/v%d'],'count':%s" BOUND
        "}]}",
        number, count);
}

static void recover_with_idle_node(void)
{
    begin_era();
    comes_back("n1", NULL, 0, NOTHING);
    settle_era();
}

static const char *only_child(void)
{
    EACH_CHILD (child, walk_service_children(state, "web", NULL))
        return child->name;
    return NULL;
}

START_TEST(a_bound_service_without_replicas_starts_none_until_an_apply)
{
    enum { SCALED, NEW_WORKER, SLEEPING_WORKER };
    const char *count = _i == SCALED ? "0" : "'on_demand'";
    comes_back("n1", NULL, 0, NOTHING);
    DO(bound_service(1, count));
    if (_i == SLEEPING_WORKER) {
        DO(key_request("0", false));
        DO(child_request(only_child(), BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    }
    recover_with_idle_node();
    g_autoptr(GByteArray) recovered = bytes_of(state);
    for (int applies = 0; applies < 2; applies++) {
        state_free(state);
        state = snapshot_restore(recovered->data, recovered->len, NULL);
        if (applies) DO(bound_service(1, count));
        restore_from_snapshot();
        DO(_i == SCALED ? service_request("{'name':'web','kind':'scale','count':1}")
                        : key_request("0", false));
        g_autofree char *name = g_strdup(only_child());
        ck_assert_int_eq(placed(name, "n1"), applies);
    }
}
END_TEST

START_TEST(a_worker_that_sleeps_in_the_copy_adopts_its_later_process)
{
    g_autofree char *name = key_name("web", "0");
    comes_back("n1", NULL, 0, NOTHING);
    DO(bound_service(1, "'on_demand'"));
    DO(key_request("0", false));
    DO(child_request(name, BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    begin_era();
    ck_assert_ptr_null(state_child(state, name));
    finds("n1", name, bound_service(1, "'on_demand'"), LIVES);
    ck_assert(keeps_running(name));
}
END_TEST

START_TEST(neither_a_secret_nor_a_rollback_confirms_a_recovered_template)
{
    DO(bound_service(1, "0"));
    g_autoptr(spec_scope) recovered = spec_ref(state_service(state, "web")->wanted->spec);
    recover_with_idle_node();
    if (_i == 0) {
        Brood__Command *command = service_request(
            "{'name':'web','kind':'secrets','spec':{'name':'web','secrets':{'A':'b'}}}");
        ck_assert_int_eq(apply_code(state, command), FAULT_CONFLICT);
    } else {
        DO(bound_service(2, "1"));
        DO(rollout_request(state_index(state), BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK));
        ck_assert(!spec_equal(state_service(state, "web")->wanted->spec, recovered));
    }
}
END_TEST

START_TEST(scaling_does_not_retry_a_failed_member_with_the_recovered_spec)
{
    comes_back("n1", NULL, 0, NOTHING);
    DO(bound_service(1, "1"));
    ck_assert(placed("web-0", "n1"));
    runs("web-0");
    DO(report(state, "web-0", BROOD__CHILD_STATE__FAILED, true));
    recover_with_idle_node();
    DO(service_request("{'name':'web','kind':'scale','count':1}"));
    ck_assert(!placed("web-0", "n1"));
    DO(bound_service(1, "1"));
    ck_assert(placed("web-0", "n1"));
}
END_TEST

START_TEST(a_job_cannot_inherit_from_an_unconfirmed_bound_spec)
{
    recover_with_version_1(BOUND);
    finds("n1", "db", version(2, BOUND), LIVES);
    if (_i == 1) DO(version(2, BOUND));
    Brood__Command *run = put_child("job", "/migrate");
    run->put_child->like = g_strdup("db");
    ck_assert_int_eq(apply_code(state, run), _i == 1 ? FAULT_NONE : FAULT_CONFLICT);
}
END_TEST

START_TEST(a_job_that_may_have_run_since_the_copy_waits_for_a_start_or_an_apply)
{
    DO(version(1, JOB));
    begin_era();
    settle_era();
    if (_i < 2) comes_back("n1", NULL, 0, NOTHING);
    else finds("n1", "db", version(1, JOB), IDLE);
    ck_assert(!placed("db", "n1"));
    DO(_i % 2 ? version(1, JOB) : child_request("db", BROOD__CHILD_REQUEST__KIND__START, NULL));
    ck_assert(placed("db", "n1"));
}
END_TEST

START_TEST(a_job_that_had_completed_in_the_copy_runs_again_on_request)
{
    comes_back("n1", NULL, 0, NOTHING);
    DO(version(1, JOB));
    ck_assert(placed("db", "n1"));
    DO(report(state, "db", BROOD__CHILD_STATE__COMPLETED, true));
    recover_with_idle_node();
    DO(version(1, JOB));
    ck_assert(!placed("db", "n1"));
    if (_i == 0) {
        Brood__Command *run = put_child("db", "/v1");
        message_free(run->put_child->spec);
        run->put_child->spec = spec_unpack(state_child(state, "db")->spec);
        MESSAGE_SET(run->put_child, begins_run, true);
        DO(run);
    } else {
        DO(_i == 1 ? version(2, JOB)
                   : child_request("db", BROOD__CHILD_REQUEST__KIND__START, NULL));
    }
    ck_assert(placed("db", "n1"));
}
END_TEST

START_TEST(a_node_that_joins_after_the_confirmation_takes_no_child_and_no_binding)
{
    recover_with_version_1(BOUND);
    comes_back("n1", NULL, 0, NOTHING);
    DO(child_request("db", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    confirm_nodes();
    for (int attempt = 0; attempt < 2; attempt++)
        finds("n2", "db", version(1, BOUND), _i == 0 ? LIVES : IDLE);
    const struct child_record *db = state_child(state, "db");
    ck_assert(db->node == NULL && child_risks_downgrade(db));
    ck_assert_str_eq(db->rare->data->node, "n1");
    if (_i == 0) ck_assert_int_eq(state_stray(state, "db")->fate, FATE(KEEP));
}
END_TEST

Suite *suite_adoption(void)
{
    Suite *suite = suite_create("adoption");
    TCase *tests = tcase_create("adoption");
    tcase_add_checked_fixture(tests, era_set_up, era_tear_down);
    tcase_add_loop_test(tests, an_apply_replaces_an_adopted_process_only_if_its_spec_differs, 0, 3);
    tcase_add_loop_test(tests, only_an_apply_starts_an_older_spec_on_bound_data, 0, 2);
    tcase_add_loop_test(
        tests, a_bound_child_without_a_process_starts_only_if_its_spec_is_known_to_be_current, 0,
        3);
    tcase_add_loop_test(tests, a_rebind_confirms_a_recovered_spec_only_if_the_data_was_abandoned, 0,
                        3);
    tcase_add_loop_test(tests, a_rollback_does_not_return_to_a_recovered_spec_on_bound_data, 0, 2);
    tcase_add_loop_test(tests, a_new_service_adopts_its_strays_or_replaces_them_one_at_a_time, 0,
                        2);
    tcase_add_loop_test(tests, a_stop_from_before_the_copy_does_not_end_a_newer_process, 0, 2);
    tcase_add_loop_test(tests, a_node_cannot_claim_a_child_that_was_found_or_placed, 0, 2);
    tcase_add_test(tests, a_second_failed_release_does_not_return_to_a_recovered_spec);
    tcase_add_test(tests, a_member_that_the_copy_lacks_does_not_start_with_the_recovered_spec);
    tcase_add_test(tests, a_child_that_was_bound_after_the_copy_returns_to_its_data);
    tcase_add_loop_test(tests, neither_a_secret_nor_a_plain_run_replaces_a_newer_process, 0, 2);
    tcase_add_test(tests, adopted_members_keep_their_data_and_their_budget);
    tcase_add_test(tests, an_apply_waits_for_the_node_of_a_recovered_member_that_may_be_serving);
    tcase_add_test(tests, a_sidecar_that_has_moved_follows_its_target_once_that_node_has_reported);
    tcase_add_loop_test(tests, a_recovered_process_counts_with_the_memory_limit_that_it_has, 0, 2);
    tcase_add_loop_test(tests, a_bound_service_without_replicas_starts_none_until_an_apply, 0, 3);
    tcase_add_loop_test(tests, neither_a_secret_nor_a_rollback_confirms_a_recovered_template, 0, 2);
    tcase_add_test(tests, scaling_does_not_retry_a_failed_member_with_the_recovered_spec);
    tcase_add_loop_test(tests, a_job_cannot_inherit_from_an_unconfirmed_bound_spec, 0, 2);
    tcase_add_loop_test(tests, a_job_that_may_have_run_since_the_copy_waits_for_a_start_or_an_apply,
                        0, 4);
    tcase_add_loop_test(tests, a_job_that_had_completed_in_the_copy_runs_again_on_request, 0, 3);
    tcase_add_loop_test(
        tests, a_node_that_joins_after_the_confirmation_takes_no_child_and_no_binding, 0, 2);
    tcase_add_test(tests, a_worker_that_sleeps_in_the_copy_adopts_its_later_process);
    suite_add_tcase(suite, tests);
    return suite;
}
