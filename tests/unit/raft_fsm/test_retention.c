/* Which records end by themselves, which are kept, and what a new machine inherits. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/commands/capacity.h"
#include "raft_fsm/store/tokens.h"
#include "tests/unit/raft_fsm/build.h"

#define HOUR_MS INT64_C(3600000)
#define NODE(name, kind) node_change(name, BROOD__NODE_CHANGE__KIND__##kind)
#define REMOVE(name) child_request(name, BROOD__CHILD_REQUEST__KIND__REMOVE, NULL)

static struct state *state;
static uint64_t now_ms, clock_error_ms;

static void run(Brood__Command *command)
{
    MESSAGE_SET(command, at_ms, now_ms + clock_error_ms);
    MESSAGE_SET(command, steady_ms, now_ms);
    struct apply_result result;
    state_apply(state, command, &result);
    if (result.fault.code != FAULT_NONE) ck_abort_msg("%s", result.fault.detail);
    apply_result_clear(&result);
    message_free(command);
}

/* A server that has started from a snapshot sweeps after this time. */
static void sweep_after(uint64_t elapsed_ms)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(state);
    now_ms += elapsed_ms;
    run(sweep_command());
    ck_assert_pstr_eq(state_check_invariants(state), NULL);
}

static void set_up(void)
{
    state = state_new();
    now_ms = 1000 * HOUR_MS;
    clock_error_ms = 0;
    run(put_settings("{'retention_ms':3600000,'node_retention_ms':7200000}"));
}

static void tear_down(void)
{
    state_free(state);
}

START_TEST(a_node_is_removed_after_an_uninterrupted_absence)
{
    run(register_node("live", "live", "boot"));
    for (int i = 0; i < 2; i++) {
        run(register_node("n1", "n1", "boot"));
        run(NODE("n1", LOST));
        sweep_after(2 * HOUR_MS - 1);
        ck_assert_ptr_nonnull(state_node(state, "n1"));
    }
    sweep_after(1);
    ck_assert_ptr_null(state_node(state, "n1"));
    ck_assert_ptr_nonnull(state_node(state, "live"));
}
END_TEST

static const struct {
    const char *fields;
    bool keeps_files, is_removed, keeps_node;
} residents[] = {
    {"'partition':'fence'", .keeps_node = false},
    {"'partition':'fence'", .keeps_files = true, .keeps_node = true},
    {"'partition':'hold'", .keeps_node = true},
    {"'partition':'overlap'", .keeps_node = true},
    {"'partition':'fence','files':'local'", .keeps_node = true},
    {"'partition':'fence','files':'local'", .is_removed = true, .keeps_node = true},
};

START_TEST(a_node_that_may_have_a_process_or_data_is_kept)
{
    run(register_node("n1", "n1", "boot"));
    run(apply_manifest("{'children':[{'name':'db','command':['db'],%s}]}", residents[_i].fields));
    run(assign(state, "db", "n1"));
    Brood__Command *running = report(state, "db", BROOD__CHILD_STATE__RUNNING, false);
    MESSAGE_SET(running->report->report->children[0], keeps_files, residents[_i].keeps_files);
    run(running);
    run(NODE("n1", LOST));
    if (residents[_i].is_removed) run(REMOVE("db"));
    sweep_after(9 * HOUR_MS);
    ck_assert_int_eq(state_node(state, "n1") != NULL, residents[_i].keeps_node);
}
END_TEST

START_TEST(only_an_implicit_supervisor_that_stays_empty_is_removed)
{
    run(put_supervisor("put", -1));
    run(apply_manifest("{'application':'set','max_children':3,'children':[]}"));
    run(apply_manifest(
        "{'application':'pr','children':[{'name':'web','count':0,'command':['w']}]}"));
    sweep_after(9 * HOUR_MS);
    ck_assert_ptr_nonnull(state_supervisor(state, "pr"));
    run(apply_manifest("{'application':'pr','children':[],'prune':true,'allow_empty':true}"));
    sweep_after(HOUR_MS - 1);
    Brood__Command *put = put_child("job", "job");
    put->put_child->spec->application = g_strdup("pr");
    run(put);
    sweep_after(9 * HOUR_MS);
    run(REMOVE("job"));
    sweep_after(HOUR_MS - 1);
    ck_assert_ptr_nonnull(state_supervisor(state, "pr"));
    sweep_after(1);
    ck_assert_ptr_null(state_supervisor(state, "pr"));
    ck_assert_ptr_nonnull(state_supervisor(state, "put"));
    ck_assert_ptr_nonnull(state_supervisor(state, "set"));
}
END_TEST

START_TEST(an_expired_token_is_removed_by_elapsed_time_only)
{
    run(create_token("{'name':'n1','kind':'join','ttl_ms':1000}"));
    run(revoke_token("node-stolen"));
    clock_error_ms = 2400 * HOUR_MS;
    sweep_after(HOUR_MS + 999);
    ck_assert_ptr_nonnull(state_token(state, "t-2"));
    clock_error_ms = 0;
    sweep_after(1);
    ck_assert_ptr_null(state_token(state, "t-2"));
    ck_assert_ptr_nonnull(state_token(state, "node-stolen"));
}
END_TEST

enum credential { OPEN, NEW_KEY, NEW_CERTIFICATE, OLD_KEY, RENEWED_CERTIFICATE, CREDENTIALS };

static void join(enum credential credential, const char *id, uint32_t weight)
{
    Brood__Command *command = register_node("n1", id, id);
    MESSAGE_SET(command->register_node->registration, weight, weight);
    const char *key = credential == NEW_KEY ? id : "a";
    if (credential == NEW_KEY || credential == OLD_KEY) run(join_node("n1", key));
    if (credential != OPEN) {
        command->caller = message_of(&brood__caller__descriptor, "{'name':'node:n1'}");
        command->caller->key = g_strdup(key);
        uint64_t age_ms = credential == NEW_CERTIFICATE ? 0 : 2000;
        MESSAGE_SET(command->caller, certified_at, now_ms - age_ms - LIMIT_BACKDATED_MS);
    }
    run(command);
}

START_TEST(a_new_machine_is_ready_and_needs_new_credentials_to_choose_its_weight)
{
    join(_i, "a", 2);
    run(NODE("n1", DRAIN));
    Brood__Command *cordon = NODE("n1", PATCH);
    cordon->node_change->patch = message_new(&brood__node_patch__descriptor);
    MESSAGE_SET(cordon->node_change->patch, eligible, false);
    run(cordon);
    sweep_after(HOUR_MS);
    run(NODE("n1", LOST));
    sweep_after(1000);
    join(_i, "b", 9);
    const struct node_record *node = state_node(state, "n1");
    ck_assert_str_eq(state_node_state_name(state, node), "ready");
    ck_assert_uint_eq(node->registration->weight, _i < OLD_KEY ? 9 : 2);
    ck_assert_int_eq(node->eligible, _i < OLD_KEY);
}
END_TEST

static guint count_events(const char *name)
{
    g_autoptr(GPtrArray) events = state_child_events(state, name);
    return events->len;
}

START_TEST(the_last_events_of_a_child_are_kept_as_long_as_it_exists)
{
    run(put_child("quiet", "former"));
    run(REMOVE("quiet"));
    run(put_child("quiet", "1"));
    for (int i = 0; i < LIMIT_EVENTS / 2 + LIMIT_CHILD_EVENTS; i++) {
        if (i <= LIMIT_CHILD_EVENTS) run(put_child("busy", i % 2 == 0 ? "1" : "2"));
        run(put_child("other", "1"));
        run(REMOVE("other"));
    }
    sweep_after(0);
    ck_assert_uint_eq(count_events("quiet"), 1);
    ck_assert_uint_eq(count_events("busy"), LIMIT_CHILD_EVENTS);
    run(REMOVE("busy"));
    ck_assert_uint_eq(count_events("busy"), 1);
}
END_TEST

START_TEST(a_limit_is_reported_from_80_percent)
{
    for (int count = 1; count < 800; count++) {
        ck_assert_ptr_null(capacity_describe_shortage(state));
        g_autofree char *name = g_strdup_printf("s%d", count);
        run(put_supervisor(name, -1));
    }
    g_autofree char *text = capacity_describe_shortage(state);
    ck_assert_pstr_eq(text, "800 of 1000 applications");
}
END_TEST

Suite *suite_retention(void)
{
    Suite *suite = suite_create("retention");
    TCase *tests = tcase_create("retention");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_node_is_removed_after_an_uninterrupted_absence);
    tcase_add_loop_test(tests, a_node_that_may_have_a_process_or_data_is_kept, 0,
                        G_N_ELEMENTS(residents));
    tcase_add_test(tests, only_an_implicit_supervisor_that_stays_empty_is_removed);
    tcase_add_test(tests, an_expired_token_is_removed_by_elapsed_time_only);
    tcase_add_loop_test(tests,
                        a_new_machine_is_ready_and_needs_new_credentials_to_choose_its_weight, 0,
                        CREDENTIALS);
    tcase_add_test(tests, the_last_events_of_a_child_are_kept_as_long_as_it_exists);
    tcase_add_test(tests, a_limit_is_reported_from_80_percent);
    suite_add_tcase(suite, tests);
    return suite;
}
