/* Which machine may use a node's name, and which id a joining server gets. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/tokens.h"
#include "tests/unit/raft_fsm/build.h"

#define HOUR_MS INT64_C(3600000)
#define NODE(kind) node_change("n1", BROOD__NODE_CHANGE__KIND__##kind)
#define MACHINES 3
#define STEPS 300

static struct state *state;
static uint64_t now_ms;

static enum fault_code run(Brood__Command *command)
{
    MESSAGE_SET(command, at_ms, ++now_ms);
    MESSAGE_SET(command, steady_ms, now_ms);
    return apply_code(state, command);
}
#define EXPECT(code, command) ck_assert_int_eq(run(command), FAULT_##code)

static void set_up(void)
{
    state = state_new();
    now_ms = 1000 * HOUR_MS;
    Brood__Secret sealed = BROOD__SECRET__INIT;
    sealed.sealed_with = (char *)"key";
    Brood__SecretEntry entry = BROOD__SECRET_ENTRY__INIT;
    entry.value = &sealed;
    Brood__Authority authority = BROOD__AUTHORITY__INIT;
    authority.certificate = authority.fingerprint = authority.bundle = entry.key = (char *)"ca";
    authority.key = &entry;
    authority.lifetime_ms = HOUR_MS;
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_AUTHORITY;
    command->put_authority = message_new(&brood__put_authority__descriptor);
    command->put_authority->authority = message_copy(&authority.base);
    EXPECT(NONE, command);
    EXPECT(NONE, put_settings("{'retention_ms':1000}"));
}

static void tear_down(void)
{
    state_free(state);
}

static void sweep_after_restart(void)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(state);
    EXPECT(NONE, sweep_command());
}

struct machine {
    char key[16];
    uint64_t issued_ms, expires_ms; /* of its latest certificate */
};

static Brood__Command *registration(const struct machine *machine)
{
    Brood__Command *command = register_node("n1", machine->key, machine->key);
    command->caller = message_of(&brood__caller__descriptor, "{'name':'node:n1'}");
    command->caller->key = g_strdup(machine->key);
    MESSAGE_SET(command->caller, certified_at, machine->issued_ms);
    return command;
}

/* What the test expects of the name "n1". */
struct model {
    struct machine machines[MACHINES];
    struct machine *owner; /* the last to join, unless it has been revoked or removed */
    bool alive;            /* the owner has registered, and has not been lost */
    int64_t lifetime_ms;
    unsigned joins;
};

static void issue(const struct model *model, struct machine *machine)
{
    machine->issued_ms = now_ms - LIMIT_BACKDATED_MS;
    machine->expires_ms = now_ms + (uint64_t)model->lifetime_ms;
}

static void try_join(struct model *model, struct machine *machine)
{
    enum fault_code code = run(join_node("n1", machine->key));
    if (machine == model->owner) ck_assert_int_eq(code, FAULT_NONE);
    else if (model->alive) ck_assert_int_eq(code, FAULT_EXISTS);
    if (code != FAULT_NONE) return;
    model->joins += machine != model->owner;
    model->owner = machine;
    issue(model, machine);
}

static void take_step(struct model *model, GRand *random)
{
    struct machine *machine = &model->machines[g_rand_int_range(random, 0, MACHINES)];
    int choice = g_rand_int_range(random, 0, 12);
    if (choice < 3) {
        try_join(model, machine);
    } else if (choice < 7 && now_ms + 1 < machine->expires_ms) {
        enum fault_code code = run(registration(machine));
        ck_assert((code == FAULT_UNAUTHORIZED) == (machine != model->owner));
        if (code == FAULT_NONE) issue(model, machine);
        model->alive |= code == FAULT_NONE;
    } else if (choice == 7) {
        EXPECT(NONE, revoke_token("node-n1"));
        if (model->alive) EXPECT(CONFLICT, join_node("n1", model->owner->key));
        model->owner = NULL;
        model->alive = false;
    } else if (choice == 8) {
        run(NODE(LOST));
        model->alive = false;
        if (g_rand_boolean(random) && run(NODE(REMOVE_NODE)) == FAULT_NONE) model->owner = NULL;
    } else if (choice == 9) {
        model->lifetime_ms = g_rand_boolean(random) ? 60000 : 4 * HOUR_MS;
        Brood__Command *command = put_settings("{}");
        MESSAGE_SET(command->put_cluster, certificate_lifetime_ms, model->lifetime_ms);
        EXPECT(NONE, command);
    } else if (choice > 9) {
        now_ms += (uint64_t)g_rand_int_range(random, 0, HOUR_MS);
        sweep_after_restart();
    }
}

START_TEST(of_all_unexpired_certificates_for_a_name_only_its_owners_is_accepted)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    struct model model = {.machines = {{.key = "a"}, {.key = "b"}, {.key = "c"}},
                          .lifetime_ms = HOUR_MS};
    for (int step = 0; step < STEPS; step++) {
        take_step(&model, random);
        for (const struct machine *at = model.machines; at < model.machines + MACHINES; at++) {
            bool accepted = state_check_certificate(state, "n1", at->key, at->issued_ms, NULL);
            ck_assert_msg(now_ms >= at->expires_ms || accepted == (at == model.owner),
                          "step %d, key %s", step, at->key);
        }
    }
    ck_assert_uint_gt(model.joins, 5);

    run(NODE(LOST));
    run(NODE(REMOVE_NODE));
    now_ms += 5 * HOUR_MS;
    sweep_after_restart();
    ck_assert_uint_eq(state_node_credentials_count(state), 0);
}
END_TEST

START_TEST(a_removal_is_kept_until_a_certificate_from_the_future_has_expired)
{
    const struct machine machine = {.key = "a", .issued_ms = now_ms + 100 * HOUR_MS};
    EXPECT(NONE, join_node("n1", machine.key));
    EXPECT(NONE, registration(&machine));
    EXPECT(NONE, NODE(LOST));
    EXPECT(NONE, NODE(REMOVE_NODE));
    now_ms = machine.issued_ms;
    sweep_after_restart();
    EXPECT(UNAUTHORIZED, registration(&machine));
    now_ms += 5 * HOUR_MS;
    sweep_after_restart();
    ck_assert_uint_eq(state_node_credentials_count(state), 0);
}
END_TEST

START_TEST(a_name_is_reserved_for_a_while_after_a_join)
{
    EXPECT(INVALID, join_node("n 1", "a"));
    EXPECT(NONE, join_node("n1", "a"));
    EXPECT(EXISTS, join_node("n1", "b"));
    now_ms += HOUR_MS;
    EXPECT(NONE, join_node("n1", "b"));
}
END_TEST

START_TEST(a_machine_whose_join_was_lost_in_a_restore_keeps_its_name)
{
    const struct machine former = {.key = "a", .issued_ms = now_ms};
    if (_i == 1) EXPECT(NONE, join_node("n1", former.key));
    now_ms += HOUR_MS;
    EXPECT(NONE, registration(&(struct machine){.key = "b", .issued_ms = now_ms}));
    EXPECT(UNAUTHORIZED, registration(&former));
    EXPECT(NONE, join_node("n1", "b"));
}
END_TEST

static Brood__Command *join_server(const char *name, const char *host, uint64_t id)
{
    Brood__Command *command = join_node(name, name);
    command->join->server = message_new(&brood__add_server__descriptor);
    command->join->server->id = id;
    command->join->server->http = g_strconcat(host, ":4700", NULL);
    command->join->server->raft = g_strconcat(host, ":4701", NULL);
    return command;
}

START_TEST(a_server_gets_one_id_and_no_other_machine_gets_it_after_it_has_started)
{
    EXPECT(NONE, join_server("n1", "a", 0));
    EXPECT(NONE, join_server("n2", "b", 0));
    EXPECT(NONE, join_server("n1", "a", 0));
    ck_assert_uint_eq(state_next_server_id(state), 3);
    Brood__Command *start = message_new(&brood__command__descriptor);
    start->kind_case = BROOD__COMMAND__KIND_ADD_SERVER;
    start->add_server = message_of(&brood__add_server__descriptor,
                                   "{'id':1,'http':'a:4700','raft':'a:4701','token':'t'}");
    EXPECT(NONE, start);
    EXPECT(NONE, join_server("n1", "a", 1));
    EXPECT(EXISTS, join_server("n3", "a", 0));
    EXPECT(CONFLICT, join_server("n3", "c", 1));
    ck_assert_ptr_null(state_node_credentials(state, "n3"));
}
END_TEST

static void start_machine_with_child(void)
{
    const struct machine machine = {.key = "key"};
    EXPECT(NONE, join_node("n1", machine.key));
    EXPECT(NONE, registration(&machine));
    EXPECT(NONE, put_child("web", "x"));
    EXPECT(NONE, assign(state, "web", "n1"));
}

START_TEST(a_removed_machine_keeps_its_children_until_its_lease_has_expired)
{
    bool force = _i == 1;
    start_machine_with_child();
    EXPECT(NONE, remove_machine("n1", 0, force));
    sweep_after_restart();
    ck_assert_int_eq(state_node_key(state, "n1") == NULL, force);
    EXPECT(NONE, NODE(SILENT));
    ck_assert_pstr_eq(state_child(state, "web")->node, "n1");
    EXPECT(CONFLICT, join_node("n1", "other"));
    EXPECT(NONE, NODE(LOST));
    ck_assert(!state_has_machine(state, "n1"));
    ck_assert(!state_is_rotating_keys(state));
    EXPECT(CONFLICT, join_node("n1", "key"));
    EXPECT(NONE, join_node("n1", "other"));
}
END_TEST

START_TEST(an_uncordon_keeps_a_machine_that_is_still_draining)
{
    start_machine_with_child();
    EXPECT(NONE, remove_machine("n1", 0, false));
    EXPECT(NONE, NODE(UNCORDON));
    EXPECT(NONE, NODE(LOST));
    ck_assert_ptr_nonnull(state_node(state, "n1"));
    ck_assert_pstr_eq(state_node_key(state, "n1"), "key");
}
END_TEST

START_TEST(a_former_server_is_listed_and_its_removal_replaces_the_keys)
{
    EXPECT(NONE, join_server("n1", "a", 0));
    EXPECT(EXISTS, join_server("n1", "b", 0));
    EXPECT(CONFLICT, remove_machine("n1", 0, false)); /* the quorum was not checked */
    Brood__Command *gone = message_new(&brood__command__descriptor);
    gone->kind_case = BROOD__COMMAND__KIND_REMOVE_SERVER;
    gone->remove_server = message_of(&brood__remove_server__descriptor, "{'id':1,'gone':true}");
    EXPECT(NONE, gone);
    EXPECT(NONE, revoke_token("node-n1"));
    sweep_after_restart();
    ck_assert(!state_is_rotating_keys(state));
    EXPECT(NONE, remove_machine("n1", 0, false));
    ck_assert(state_is_rotating_keys(state));
    ck_assert(state_key_rotation(state)->with_authority);
    ck_assert(state_has_machine(state, "n1"));
}
END_TEST

Suite *suite_join(void)
{
    Suite *suite = suite_create("join");
    TCase *tests = tcase_create("join");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, of_all_unexpired_certificates_for_a_name_only_its_owners_is_accepted,
                        0, 20);
    tcase_add_test(tests, a_name_is_reserved_for_a_while_after_a_join);
    tcase_add_loop_test(tests, a_machine_whose_join_was_lost_in_a_restore_keeps_its_name, 0, 2);
    tcase_add_test(tests, a_server_gets_one_id_and_no_other_machine_gets_it_after_it_has_started);
    tcase_add_test(tests, a_removal_is_kept_until_a_certificate_from_the_future_has_expired);
    tcase_add_loop_test(tests, a_removed_machine_keeps_its_children_until_its_lease_has_expired, 0,
                        2);
    tcase_add_test(tests, an_uncordon_keeps_a_machine_that_is_still_draining);
    tcase_add_test(tests, a_former_server_is_listed_and_its_removal_replaces_the_keys);
    suite_add_tcase(suite, tests);
    return suite;
}
