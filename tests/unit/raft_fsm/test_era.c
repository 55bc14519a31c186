/* A state that was recovered from an older copy: what was decided since is not known, and may run.
 */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/records.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

#define HOUR_MS (60 * 60 * 1000)
#define DO(command) ck_assert_int_eq(apply_code(state, command), FAULT_NONE)

static struct state *state;

static void set_up(void)
{
    state = state_new();
}

static void tear_down(void)
{
    state_free(state);
}

/* ---------------------------------------------------------------- short ways */

static void begin(void)
{
    ck_assert_int_eq(apply_code(state, era_command_new(state, state_at_ms(state) + HOUR_MS, NULL)),
                     FAULT_NONE);
}

static void confirm_nodes(void)
{
    DO(put_settings("{'confirm_nodes':true}"));
}

static void settle(void)
{
    ck_assert_int_eq(apply_code(state, settle_era_command(state)), FAULT_NONE);
}

static Brood__LiveChild **one_child(const char *name, uint64_t epoch)
{
    Brood__LiveChild **children = g_new0(Brood__LiveChild *, 1);
    if (name == NULL) return children;
    children[0] = g_new(Brood__LiveChild, 1);
    brood__live_child__init(children[0]);
    children[0]->name = g_strdup(name);
    children[0]->has_epoch = true;
    children[0]->epoch = epoch;
    return children;
}

/* What it says of its one child. */
enum said { NOTHING, LIVES = 1, IDLE = 2, WAITS = LIVES | IDLE };

static Brood__Command *registering(const char *node, const char *name, uint64_t epoch,
                                   enum said said)
{
    Brood__Command *command = register_node(node, node, "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->past = g_new(Brood__AgentPast, 1);
    brood__agent_past__init(registration->past);
    registration->n_children = (said & LIVES) != 0;
    registration->children = one_child(registration->n_children ? name : NULL, epoch);
    registration->past->n_idle = (said & IDLE) != 0;
    registration->past->idle = one_child(registration->past->n_idle ? name : NULL, epoch);
    return command;
}

static struct apply_result back(const char *node, const char *name, uint64_t epoch, enum said said)
{
    return apply(state, registering(node, name, epoch, said));
}

static void comes_back(const char *node, const char *name, uint64_t epoch, enum said said)
{
    struct apply_result result = back(node, name, epoch, said);
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    apply_result_clear(&result);
}

static uint64_t epoch_of(const char *name)
{
    return state_child(state, name)->epoch;
}

static void put(const char *name)
{
    ck_assert_int_eq(apply_code(state, put_child(name, "/bin/true")), FAULT_NONE);
}

/* Whether the child can be assigned to the node, once the list of nodes is confirmed. */
static bool placed(const char *name, const char *node)
{
    confirm_nodes();
    apply_code(state, assign(state, name, node));
    return g_strcmp0(state_child(state, name)->node, node) == 0;
}

static void put_with(const char *name, Brood__PartitionPolicy policy)
{
    Brood__Command *command = put_child(name, "/bin/true");
    command->put_child->spec->has_partition = true;
    command->put_child->spec->partition = policy;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void put_held(const char *name)
{
    put_with(name, BROOD__PARTITION_POLICY__HOLD);
}

static void put_fenced(const char *name)
{
    put_with(name, BROOD__PARTITION_POLICY__FENCE);
}

/* Its agent was stopped cleanly. */
static void leave(const char *node)
{
    Brood__Command *command = report(state, "none", BROOD__CHILD_STATE__STOPPED, true);
    g_free(command->report->node);
    command->report->node = g_strdup(node);
    command->report->report->session = state_node(state, node)->session;
    command->report->report->has_leaving = command->report->report->leaving = true;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

/* It is dead, or else unkillable. */
static void report_stray(const char *node, const char *name, uint64_t epoch, bool dead)
{
    Brood__Command *command = report(
        state, name, dead ? BROOD__CHILD_STATE__STOPPED : BROOD__CHILD_STATE__STOPPING, dead);
    g_free(command->report->node);
    command->report->node = g_strdup(node);
    command->report->report->session = state_node(state, node)->session;
    Brood__ChildStatus *status = command->report->report->children[0];
    status->epoch = epoch;
    status->has_unkillable = status->unkillable = !dead;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void restore_from_snapshot(void)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(state);
    g_autoptr(GByteArray) again = bytes_of(state);
    ck_assert_uint_eq(bytes->len, again->len);
    ck_assert_mem_eq(bytes->data, again->data, bytes->len);
}

/* ---------------------------------------------------------------- the tests */

START_TEST(a_recovery_skips_all_revisions_that_may_have_been_used)
{
    run_child(state, "web", "n1");
    uint64_t copied = state_revision(state);
    ck_assert_uint_eq(state_era(state).number, 1);
    begin();
    struct era era = state_era(state);
    ck_assert_uint_eq(era.number, 2);
    ck_assert_uint_eq(era.index, state_revision(state)); /* after the confirmation */
    ck_assert_uint_ge(era.index, copied + LIMIT_ERA_BURST + (uint64_t)HOUR_MS * LIMIT_ERA_RATE);
    ck_assert(!state_index_is_lost(state, copied));
    ck_assert(state_index_is_lost(state, copied + 1));
    ck_assert(state_index_is_lost(state, era.index - 1));
    ck_assert(!state_index_is_lost(state, era.index));
    restore_from_snapshot();
    ck_assert(state_index_is_lost(state, copied + 1));
    ck_assert_uint_eq(state_era(state).number, 2);
}
END_TEST

/* Tokens must stay exact in JSON. */
START_TEST(a_clock_that_is_wrong_does_not_use_revisions_up)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, era_command_new(state, UINT64_MAX / 2, NULL)), FAULT_NONE);
    ck_assert_uint_le(state_revision(state), LIMIT_REVISION / 8);
}
END_TEST

START_TEST(a_recovery_keeps_a_child_that_runs_on_its_recorded_node)
{
    run_child(state, "web", "n1");
    uint64_t epoch = epoch_of("web"), wanted = state_child(state, "web")->wanted_index;
    begin();
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "silent");
    ck_assert_int_eq((int)state_child(state, "web")->state, BROOD__CHILD_STATE__UNKNOWN);
    struct apply_result result = back("n1", "web", epoch, LIVES);
    ck_assert_uint_eq(result.registered->n_adopt, 1);
    ck_assert_uint_eq(result.registered->n_kill, 0);
    apply_result_clear(&result);
    ck_assert_uint_eq(epoch_of("web"), epoch);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
    ck_assert_int_eq((int)state_child(state, "web")->state, BROOD__CHILD_STATE__RUNNING);
    /* Its agent may know it as it was changed after the copy. */
    ck_assert_uint_gt(state_child(state, "web")->wanted_index, wanted);
}
END_TEST

START_TEST(a_recovery_invalidates_earlier_sessions)
{
    run_child(state, "web", "n1");
    Brood__Command *late = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    begin();
    ck_assert_int_eq(apply_code(state, late), FAULT_CONFLICT);
}
END_TEST

START_TEST(no_child_is_placed_until_leases_from_before_a_recovery_expire)
{
    run_child(state, "web", "n1");
    begin();
    comes_back("n1", NULL, 0, NOTHING); /* it has been moved since, and runs who knows where */
    ck_assert_ptr_null(state_child(state, "web")->node);
    put("new");
    ck_assert(!placed("web", "n1"));
    ck_assert(!placed("new", "n1"));
    restore_from_snapshot();
    ck_assert(!placed("web", "n1"));
    settle();
    ck_assert(placed("web", "n1"));
    ck_assert(placed("new", "n1"));
    ck_assert_uint_gt(epoch_of("web"), state_era(state).index);
}
END_TEST

START_TEST(a_stray_process_must_die_before_its_name_is_placed)
{
    run_child(state, "web", "n1");
    begin();
    uint64_t later = epoch_of("web") + 5; /* as it was given out after the copy */
    comes_back("n1", NULL, 0, NOTHING);
    struct apply_result result = back("n2", "web", later, LIVES); /* a node that the copy lacks */
    ck_assert_uint_eq(result.registered->n_kill, 1);
    apply_result_clear(&result);
    settle();
    ck_assert(!placed("web", "n1"));
    restore_from_snapshot();
    ck_assert(!placed("web", "n2"));
    report_stray("n2", "web", later, true);
    ck_assert(placed("web", "n1"));
}
END_TEST

/* Also of a name that the copy does not know, and that is made again. */
START_TEST(a_stray_counts_as_alive_until_its_node_is_confirmed_dead)
{
    comes_back("n1", NULL, 0, NOTHING);
    begin();
    comes_back("n1", NULL, 0, NOTHING);
    comes_back("n2", "web", 7, LIVES);
    settle();
    put("web");
    ck_assert(!placed("web", "n1"));
    ck_assert_int_eq(apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__LOST)),
                     FAULT_NONE);
    ck_assert(!placed("web", "n1")); /* it may have been bound */
    DO(node_change("n2", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD));
    ck_assert(placed("web", "n1"));
}
END_TEST

/* The copy does not know that it ran: somebody makes it again. */
START_TEST(a_held_child_that_is_made_again_waits_for_all_nodes)
{
    comes_back("n1", NULL, 0, NOTHING), comes_back("n2", NULL, 0, NOTHING);
    begin();
    comes_back("n1", NULL, 0, NOTHING);
    settle();
    put_fenced("web"), put_held("db");
    ck_assert(!placed("web", "n1")); /* it may have had another policy */
    ck_assert(!placed("db", "n1"));
    comes_back("n2", NULL, 0, NOTHING);
    ck_assert(placed("db", "n1"));
}
END_TEST

/* It may have come back after the copy, and be cut off now. */
START_TEST(a_held_child_waits_for_a_node_that_had_left)
{
    comes_back("n1", NULL, 0, NOTHING), comes_back("n2", NULL, 0, NOTHING);
    put_fenced("web"), put_held("db");
    leave("n2");
    begin();
    comes_back("n1", NULL, 0, NOTHING);
    settle();
    ck_assert(!placed("web", "n1")); /* it may have had another policy */
    ck_assert(!placed("db", "n1"));
    ck_assert_int_eq(apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__REMOVE_NODE)),
                     FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD)),
                     FAULT_NONE);
    ck_assert(placed("db", "n1"));
}
END_TEST

/* After its end was told it may have been started elsewhere: the old epoch must not come back. */
START_TEST(a_child_awaiting_a_restart_gets_a_new_epoch_after_a_recovery)
{
    run_child(state, "web", "n1");
    uint64_t epoch = epoch_of("web");
    begin();
    struct apply_result result = back("n1", "web", epoch, WAITS);
    ck_assert_uint_eq(result.registered->n_kill, 1);
    apply_result_clear(&result);
    ck_assert_ptr_null(state_child(state, "web")->node);
    settle();
    ck_assert(placed("web", "n1")); /* nothing lived that had to be killed */
}
END_TEST

START_TEST(a_suspended_fence_is_learned_even_after_the_era_has_settled)
{
    run_child(state, "web", "n1");
    begin();
    if (_i == 1) settle();
    Brood__LeaseTerms *terms = message_copy(&state_lease_terms(state)->base);
    MESSAGE_SET(terms, version, state_era(state).index - 1);
    MESSAGE_SET(terms, fence_suspended, true);
    terms->unfenced_node = g_strdup("n1");
    Brood__Command *command = registering("n1", "web", epoch_of("web"), LIVES);
    command->register_node->registration->past->terms = terms;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    apply_code(state, node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_pstr_eq(state_child(state, "web")->node, "n1");
}
END_TEST

START_TEST(an_unreported_exit_is_accepted_after_a_recovery)
{
    run_child(state, "job", "n1");
    begin();
    comes_back("n1", "job", epoch_of("job"), IDLE);
    ck_assert_str_eq(state_child(state, "job")->node, "n1");
    ck_assert_int_eq(apply_code(state, report(state, "job", BROOD__CHILD_STATE__COMPLETED, true)),
                     FAULT_NONE);
    ck_assert_int_eq((int)state_child(state, "job")->state, BROOD__CHILD_STATE__COMPLETED);
}
END_TEST

START_TEST(an_agent_with_a_newer_index_raises_the_revision)
{
    run_child(state, "web", "n1");
    begin();
    uint64_t newest = state_revision(state) + 1000000; /* a clock was behind */
    Brood__Command *command = register_node("n1", "n1", "boot");
    command->register_node->registration->past = g_new(Brood__AgentPast, 1);
    brood__agent_past__init(command->register_node->registration->past);
    command->register_node->registration->past->has_newest_index = true;
    command->register_node->registration->past->newest_index = newest;
    struct apply_result result = apply(state, command);
    ck_assert_uint_gt(result.registered->index, newest);
    ck_assert_uint_eq(result.revision, result.registered->index);
    apply_result_clear(&result);
}
END_TEST

/* Both eras begin at the same revision, and the node with the newest epoch never returns. */
START_TEST(a_second_recovery_from_one_copy_repeats_no_epoch)
{
    put("web");
    g_autoptr(GByteArray) copy = bytes_of(state);
    begin();
    comes_back("n1", NULL, 0, NOTHING);
    uint64_t seen_by_n1 = state_revision(state);
    comes_back("n2", NULL, 0, NOTHING);
    settle();
    ck_assert(placed("web", "n2"));
    uint64_t lost_epoch = epoch_of("web");

    state_free(state);
    state = snapshot_restore(copy->data, copy->len, NULL);
    begin();
    Brood__Command *command = registering("n1", NULL, 0, NOTHING);
    command->register_node->registration->past->has_newest_index = true;
    command->register_node->registration->past->newest_index = seen_by_n1;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    settle();
    ck_assert(placed("web", "n1"));
    ck_assert_uint_gt(epoch_of("web"), lost_epoch);
}
END_TEST

/* The node is cut off before it receives the order to kill. */
START_TEST(a_held_stray_outlives_its_lease_though_the_state_lacks_its_name)
{
    begin();
    comes_back("n1", NULL, 0, NOTHING), comes_back("n2", "db", 7, LIVES);
    settle();
    apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    put_held("db");
    ck_assert(!placed("db", "n1"));
    comes_back("n2", NULL, 0, NOTHING);
    ck_assert(placed("db", "n1"));
}
END_TEST

static void certified_comes_back(const char *name, uint64_t newest_index)
{
    Brood__Command *command = registering("n2", name, 7, name != NULL ? LIVES : NOTHING);
    command->caller = message_new(&brood__caller__descriptor);
    command->caller->name = g_strdup("node:n2");
    MESSAGE_SET(command->caller, certified_at, 1);
    MESSAGE_SET(command->register_node->registration->past, newest_index, newest_index);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

START_TEST(an_authenticated_node_can_report_its_past_only_once)
{
    certified_comes_back(NULL, 0);
    put("db"), put("web");
    begin();
    comes_back("n1", NULL, 0, NOTHING);
    uint64_t heard = state_revision(state) + 1000;
    certified_comes_back("db", heard);
    ck_assert_uint_gt(state_revision(state), heard);
    settle();
    certified_comes_back("db", heard); /* the answer was lost */
    ck_assert(!placed("db", "n1"));
    uint64_t before = state_revision(state);
    certified_comes_back("web", LIMIT_REVISION - 1);
    ck_assert_uint_eq(state_revision(state), before + 1);
    ck_assert(placed("web", "n1"));
}
END_TEST

/* The former n2 had left, has reported a stray, or was never heard again. */
START_TEST(a_node_name_that_a_held_child_waits_for_cannot_be_taken_over)
{
    comes_back("n1", NULL, 0, NOTHING), comes_back("n2", NULL, 0, NOTHING);
    leave("n1");
    if (_i == 0) leave("n2");
    begin();
    ck_assert_int_eq(apply_code(state, register_node("n1", "new-1", "boot")), FAULT_EXISTS);
    comes_back("n1", NULL, 0, NOTHING);
    if (_i == 1) comes_back("n2", "db", 7, LIVES);
    settle();
    put_held("db");
    apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_int_eq(apply_code(state, register_node("n2", "new-2", "boot")), FAULT_EXISTS);
    ck_assert(!placed("db", "n1"));
    apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD));
    ck_assert_int_eq(apply_code(state, register_node("n2", "new-2", "boot")), FAULT_NONE);
    ck_assert(placed("db", "n1"));
}
END_TEST

/* Its agent finds that out after it has registered, or knew it before. */
START_TEST(an_unkillable_stray_is_an_event_and_its_name_waits)
{
    put("web");
    begin();
    comes_back("n1", NULL, 0, NOTHING);
    Brood__Command *command = registering("n2", "web", 7, LIVES);
    Brood__LiveChild *live = command->register_node->registration->children[0];
    live->has_unkillable = live->unkillable = _i == 1;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    settle();
    report_stray("n2", "web", 7, false);
    const struct events *events = state_events(state);
    ck_assert_str_eq(events_at(events, events_end_position(events) - 1)->type, "unkillable");
    ck_assert(!placed("web", "n1"));
    report_stray("n2", "web", 7, true);
    ck_assert(placed("web", "n1"));
}
END_TEST

START_TEST(a_recovery_removes_all_other_servers)
{
    Brood__Command *put = g_new(Brood__Command, 1);
    brood__command__init(put);
    put->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    put->put_cluster = g_new(Brood__PutCluster, 1);
    brood__put_cluster__init(put->put_cluster);
    put->put_cluster->n_servers = 3;
    put->put_cluster->servers = g_new0(Brood__ServerRecord *, 3);
    for (uint64_t id = 1; id <= 3; id++) {
        Brood__ServerRecord *server = put->put_cluster->servers[id - 1] =
            g_new(Brood__ServerRecord, 1);
        brood__server_record__init(server);
        server->has_id = true;
        server->id = id;
        server->raft = g_strdup_printf("old:%d", (int)id);
        server->http = g_strdup_printf("api:%d", (int)id);
    }
    ck_assert_int_eq(apply_code(state, put), FAULT_NONE);
    Brood__ServerRecord self = BROOD__SERVER_RECORD__INIT;
    self.has_id = true;
    self.id = 2;
    self.raft = (char *)"new:2";
    self.http = (char *)"newapi:2";
    ck_assert_int_eq(apply_code(state, era_command_new(state, 1, &self)), FAULT_NONE);
    ck_assert_uint_eq(state_server_count(state), 1);
    ck_assert_str_eq(state_server(state, 0)->raft, "new:2");
    ck_assert(state_server_was_removed(state, 1) && state_server_was_removed(state, 3));
    ck_assert(!state_server_was_removed(state, 2));
    ck_assert_uint_eq(state_next_server_id(state), 4);
}
END_TEST

/* ---------------------------------------------------------------- adoption */

#define LOST_EPOCH 1000
#define JOB ",'restart':'temporary'"
#define BOUND ",'placement':{'bind_to_data':true}"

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
    begin();
    settle();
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
    MESSAGE_SET(live, memory_bytes, spec->memory_bytes);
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

START_TEST(a_rollback_does_not_return_to_a_recovered_spec_on_bound_data)
{
    recover_with_version_1(BOUND);
    finds("n1", "db", version(2, BOUND), LIVES);
    DO(version(2, BOUND));
    uint64_t deployment = state_revision(state);
    if (_i == 1) runs("db");
    apply_code(state, deployment_request(deployment, BROOD__DEPLOYMENT_REQUEST__KIND__ROLLBACK));
    ck_assert(keeps_running("db"));
}
END_TEST

START_TEST(a_new_service_adopts_its_strays_or_replaces_them_one_at_a_time)
{
    begin();
    settle();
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
    if (_i == 1) begin();
    DO(child_request("db", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    if (_i == 0) begin();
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
    DO(deployment_request(state_revision(state), BROOD__DEPLOYMENT_REQUEST__KIND__ROLLBACK));
    g_autoptr(spec_scope) third = spec_ref(state_child(state, "db")->spec);
    DO(report(state, "db", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert(placed("db", "n1"));
    DO(report(state, "db", BROOD__CHILD_STATE__FAILED, true));
    DO(version(4, BOUND));
    DO(deployment_request(state_revision(state), BROOD__DEPLOYMENT_REQUEST__KIND__ROLLBACK));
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
    begin();
    settle();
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
    begin();
    settle();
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
    begin();
    comes_back("n1", NULL, 0, NOTHING);
    settle();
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
        DO(worker_request("0", false));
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
                        : worker_request("0", false));
        g_autofree char *name = g_strdup(only_child());
        ck_assert_int_eq(placed(name, "n1"), applies);
    }
}
END_TEST

START_TEST(neither_a_secret_nor_a_rollback_confirms_a_recovered_template)
{
    DO(bound_service(1, "0"));
    g_autoptr(spec_scope) recovered = spec_ref(state_service(state, "web")->spec);
    recover_with_idle_node();
    if (_i == 0) {
        Brood__Command *command = service_request(
            "{'name':'web','kind':'secrets','spec':{'name':'web','secrets':{'A':'b'}}}");
        ck_assert_int_eq(apply_code(state, command), FAULT_CONFLICT);
    } else {
        DO(bound_service(2, "1"));
        DO(deployment_request(state_revision(state), BROOD__DEPLOYMENT_REQUEST__KIND__ROLLBACK));
        ck_assert(!spec_equal(state_service(state, "web")->spec, recovered));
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
    begin();
    settle();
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

Suite *suite_era(void)
{
    Suite *suite = suite_create("era");
    TCase *tests = tcase_create("recovered from an older copy");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_recovery_skips_all_revisions_that_may_have_been_used);
    tcase_add_test(tests, a_clock_that_is_wrong_does_not_use_revisions_up);
    tcase_add_test(tests, a_recovery_keeps_a_child_that_runs_on_its_recorded_node);
    tcase_add_test(tests, a_recovery_invalidates_earlier_sessions);
    tcase_add_test(tests, no_child_is_placed_until_leases_from_before_a_recovery_expire);
    tcase_add_test(tests, a_stray_process_must_die_before_its_name_is_placed);
    tcase_add_test(tests, a_stray_counts_as_alive_until_its_node_is_confirmed_dead);
    tcase_add_test(tests, a_held_child_that_is_made_again_waits_for_all_nodes);
    tcase_add_test(tests, a_held_child_waits_for_a_node_that_had_left);
    tcase_add_test(tests, a_child_awaiting_a_restart_gets_a_new_epoch_after_a_recovery);
    tcase_add_loop_test(tests, a_suspended_fence_is_learned_even_after_the_era_has_settled, 0, 2);
    tcase_add_test(tests, an_unreported_exit_is_accepted_after_a_recovery);
    tcase_add_test(tests, an_agent_with_a_newer_index_raises_the_revision);
    tcase_add_test(tests, an_authenticated_node_can_report_its_past_only_once);
    tcase_add_test(tests, a_second_recovery_from_one_copy_repeats_no_epoch);
    tcase_add_test(tests, a_held_stray_outlives_its_lease_though_the_state_lacks_its_name);
    tcase_add_loop_test(tests, a_node_name_that_a_held_child_waits_for_cannot_be_taken_over, 0, 3);
    tcase_add_loop_test(tests, an_unkillable_stray_is_an_event_and_its_name_waits, 0, 2);
    tcase_add_test(tests, a_recovery_removes_all_other_servers);
    tcase_add_loop_test(tests, an_apply_replaces_an_adopted_process_only_if_its_spec_differs, 0, 3);
    tcase_add_loop_test(tests, a_recovered_process_counts_with_the_memory_limit_that_it_has, 0, 2);
    tcase_add_loop_test(tests, only_an_apply_starts_an_older_spec_on_bound_data, 0, 2);
    tcase_add_loop_test(
        tests, a_bound_child_without_a_process_starts_only_if_its_spec_is_known_to_be_current, 0,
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
    tcase_add_loop_test(tests, a_bound_service_without_replicas_starts_none_until_an_apply, 0, 3);
    tcase_add_loop_test(tests, neither_a_secret_nor_a_rollback_confirms_a_recovered_template, 0, 2);
    tcase_add_test(tests, scaling_does_not_retry_a_failed_member_with_the_recovered_spec);
    tcase_add_loop_test(tests, a_job_cannot_inherit_from_an_unconfirmed_bound_spec, 0, 2);
    tcase_add_loop_test(tests, a_job_that_may_have_run_since_the_copy_waits_for_a_start_or_an_apply,
                        0, 4);
    tcase_add_loop_test(tests, a_job_that_had_completed_in_the_copy_runs_again_on_request, 0, 3);
    tcase_add_loop_test(
        tests, a_node_that_joins_after_the_confirmation_takes_no_child_and_no_binding, 0, 2);
    suite_add_tcase(suite, tests);
    return suite;
}
