/* Rotations of the secrets key under random crashes, with the real state machine and key files. */
#include "controlplane/decide/commands.h"
#include "controlplane/decide/key_steps.h"
#include "controlplane/key_file.h"
#include "lib/base/message.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/key_rotation.h"
#include "tests/unit/raft_fsm/build.h"
#include <stdlib.h>
#include <unistd.h>

#define SEEDS 20
#define SERVERS 3
#define STEPS_MAX 5000
#define OLD_KEY "a key of at least thirty-two characters"

static struct state *state;
static unsigned created_count;
static struct member {
    uint64_t id;
    char *path;
    struct secret_keys *keys;
    struct key_file *file;
} members[SERVERS];

static Brood__Command *command_new(Brood__Command__KindCase kind)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    return commands_add(commands, kind);
}

static void restart(struct member *member)
{
    g_autofree char *text = NULL;
    key_file_close(member->file);
    secret_keys_free(member->keys);
    ck_assert(g_file_get_contents(member->path, &text, NULL, NULL));
    ck_assert_ptr_nonnull(strstr(text, OLD_KEY));
    member->keys = secret_keys_new(text, NULL);
    ck_assert_ptr_nonnull(member->keys);
    member->file = key_file_open(member->path, member->keys);
}

static void report_keys(const struct member *member)
{
    Brood__ServerReport *report = message_new(&brood__server_report__descriptor);
    report->version = g_strdup("0.1.0");
    MESSAGE_SET(report, format, STATE_FORMAT);
    report->secrets_keys = secret_keys_ids(member->keys);
    report->n_secrets_keys = g_strv_length(report->secrets_keys);
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_SERVER_REPORT);
    command->put_server_report->id = member->id;
    command->put_server_report->report = report;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void set_up(void)
{
    state = state_new();
    apply_code(state, put_settings("{'servers':[{'id':1,'http':'1'},{'id':2,'http':'2'},"
                                   "{'id':3,'http':'3'}]}"));
    for (unsigned i = 0; i < SERVERS; i++) {
        members[i] = (struct member){.id = i + 1};
        close(g_file_open_tmp(NULL, &members[i].path, NULL));
        ck_assert(g_file_set_contents(members[i].path, "# a comment\n\n" OLD_KEY, -1, NULL));
        restart(&members[i]);
        report_keys(&members[i]);
    }
    ck_assert_int_eq(apply_code(state, command_new(BROOD__COMMAND__KIND_ROTATE_KEYS)), FAULT_NONE);
}

static void tear_down(void)
{
    for (unsigned i = 0; i < SERVERS; i++) {
        key_file_close(members[i].file);
        secret_keys_free(members[i].keys);
        unlink(members[i].path);
        g_free(members[i].path);
    }
    state_free(state);
}

static void advance(const struct member *leader, bool creates)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_ADVANCE_KEY_ROTATION);
    command->advance_key_rotation->index = state_key_rotation(state)->index;
    if (creates) {
        g_autofree char *line = g_strdup_printf("%044u", ++created_count);
        struct secret_keys *keys = secret_keys_new(line, NULL);
        g_auto(GStrv) ids = secret_keys_ids(keys);
        secret_keys_free(keys);
        command->advance_key_rotation->key = g_strdup(ids[0]);
        command->advance_key_rotation->digest = key_file_digest(line);
        key_file_offer(leader->file, line);
    }
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void tick(const struct member *member, bool leads)
{
    const Brood__KeyRotation *rotation = state_key_rotation(state);
    const char *line = secret_keys_line(member->keys, rotation->key);
    g_auto(GStrv) recipients = key_steps_recipients(state, member->id);
    if (line != NULL && recipients[0] != NULL)
        key_file_offer(members[recipients[0][0] - '1'].file, line);

    g_auto(GStrv) ids = secret_keys_ids(member->keys);
    g_autofree char *offer = key_file_find_offer(member->file, rotation->digest);
    const struct key_facts facts = {member->id, leads, ids, offer != NULL};
    enum key_step step = key_steps_next(state, &facts);
    if (step == KEY_STEP_STORE) ck_assert(key_file_store(member->file, offer, false, NULL));
    else if (step == KEY_STEP_PROMOTE) ck_assert(key_file_store(member->file, line, true, NULL));
    else if (step != KEY_STEP_NONE) advance(member, step == KEY_STEP_CREATE);
}

static void take_random_step(GRand *random)
{
    int count = (int)state_server_count(state);
    struct member *member = &members[g_rand_int_range(random, 0, count)];
    int dice = g_rand_int_range(random, 0, 10);
    if (dice == 0) restart(member);
    else if (dice < 4) report_keys(member);
    else tick(member, dice < 6);
    g_auto(GStrv) ids = secret_keys_ids(member->keys);
    for (int i = 0; i < count; i++)
        ck_assert_ptr_nonnull(secret_keys_line(members[i].keys, ids[0]));
}

START_TEST(a_key_seals_only_when_all_servers_have_it_and_no_removed_one_does)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    int removal_step = g_rand_int_range(random, 0, 150);
    for (int step = 0; state_is_rotating_keys(state); step++) {
        ck_assert_int_lt(step, STEPS_MAX);
        if (step == removal_step) {
            Brood__Command *command = command_new(BROOD__COMMAND__KIND_REMOVE_SERVER);
            command->remove_server->id = SERVERS;
            MESSAGE_SET(command->remove_server, gone, true);
            ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
        }
        take_random_step(random);
    }
    const char *key = state_key_rotation(state)->key;
    for (unsigned i = 0; i < SERVERS; i++) {
        restart(&members[i]);
        g_auto(GStrv) ids = secret_keys_ids(members[i].keys);
        if (i < state_server_count(state)) ck_assert_str_eq(ids[0], key);
        else ck_assert_ptr_null(secret_keys_line(members[i].keys, key));
    }
}

START_TEST(a_replayed_rotation_does_not_bring_its_key_back)
{
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    while (state_key_rotation(state)->phase != KEY_PHASE(RESEALING))
        take_random_step(random);
    ck_assert(key_file_store(members[0].file, "later than " OLD_KEY, true, NULL));
    tick(&members[0], false);
    ck_assert(g_str_has_prefix(secret_keys_text(members[0].keys), "later"));
}

START_TEST(a_rotation_that_takes_long_names_the_missing_server)
{
    advance(&members[0], true);
    struct problem_list *list = problem_list_new(NULL);
    key_steps_find_problems(list, state, state_steady_ms(state) + (uint64_t)_i * 100000);
    message_autofree Brood__ClusterProblems *found = problem_list_finish(list, SEVERITY(INFO));
    ck_assert_uint_eq(found->n_items, (unsigned)_i);
    ck_assert(found->n_items == 0 || strstr(found->items[0]->detail, "server 1") != NULL);
}

int main(void)
{
    Suite *suite = suite_create("key_steps");
    TCase *tests = tcase_create("key_steps");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, a_key_seals_only_when_all_servers_have_it_and_no_removed_one_does, 0,
                        SEEDS);
    tcase_add_test(tests, a_replayed_rotation_does_not_bring_its_key_back);
    tcase_add_loop_test(tests, a_rotation_that_takes_long_names_the_missing_server, 0, 2);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
