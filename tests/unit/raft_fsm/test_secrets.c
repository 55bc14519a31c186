/* The secrets of applications, and the releases that change them. */
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define NAMED "{'set':true}"
#define SET(value) put_secrets("shop", "'KEY':" value)

static Brood__Command *shop(int number, const char *key, const char *update)
{
    return apply_manifest("{'application':'shop','update':{%s},'children':["
                          "{'name':'web','count':2,'command':['%d'],'secrets':{'KEY':%s}}]}",
                          update, number, key);
}

static Brood__Command *child_with(const char *name, const char *application, const char *key)
{
    Brood__Command *put = put_child(name, "x");
    g_autofree char *text =
        g_strdup_printf("{'name':'%s','application':'%s','command':['x'],'secrets':{'KEY':%s}}",
                        name, application, key);
    message_free(put->put_child->spec);
    put->put_child->spec = message_of(&brood__child_spec__descriptor, text);
    return put;
}

/* "worker" shares the secret, but is not in the manifest. */
static void set_up_shop(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    deploy(shop(1, "'a'", ""));
    DO(child_with("worker", "shop", NAMED));
    bring_up("worker");
}

static Brood__Command *new_value(int way)
{
    if (way == 0) return SET("'b'");
    if (way == 1) return shop(1, "'b'", "");
    return WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'b'}}");
}

static Brood__Command *forced(Brood__Command *command)
{
    MESSAGE_SET(command->put_secrets, force, true);
    return command;
}

static void expect_committed(const char *expected)
{
    g_autofree char *committed =
        secret_text(state_secret(state, secret_scope_of("shop", ""), "KEY")->value);
    ck_assert_str_eq(committed, expected);
}

static uint64_t release_of_child(const char *name)
{
    return child_release_label(state, state_child(state, name)).number;
}

static void expect_state(Brood__Rollout__State expected)
{
    ck_assert_msg(state_rollout(state, current)->head->state == expected, "%s", picture());
}

START_TEST(a_new_value_restarts_exactly_its_users)
{
    DO(child_with("other", "default", "'a'"));
    bring_up("other");
    uint64_t epoch = state_child(state, "other")->epoch;
    DO(new_value(_i));
    current = state_index(state);
    ck_assert(!child_is_up(state_child(state, "web-0")));
    ck_assert(child_is_up(state_child(state, "web-1")));
    settle();
    expect_state(ROLLOUT(SUCCEEDED));
    expect_children("other=xa web-0=1b web-1=1b worker=xb");
    ck_assert_uint_eq(state_child(state, "other")->epoch, epoch);
    uint64_t number = application_newest(state_application(state, "shop"))->number;
    ck_assert_uint_gt(number, 1);
    ck_assert_uint_eq(release_of_child("web-1"), number);
    ck_assert_uint_eq(release_of_child("worker"), number);
    DO(new_value(_i));
    ck_assert(child_is_up(state_child(state, "web-0")));
}
END_TEST

START_TEST(a_wrong_value_is_rolled_back_at_the_first_replica)
{
    uint64_t epoch = state_child(state, "web-1")->epoch;
    DO(new_value(_i));
    uint64_t release = current;
    bring_up("web-0");
    crash("web-0");
    settle();
    ck_assert_int_eq(state_rollout(state, release)->head->state, ROLLOUT(ROLLED_BACK));
    expect_children("web-0=1a web-1=1a worker=xa");
    ck_assert_uint_eq(state_child(state, "web-1")->epoch, epoch);
}
END_TEST

START_TEST(the_same_request_finishes_an_aborted_change)
{
    DO(new_value(_i));
    DO(rollout_request(current, REQUEST(ABORT)));
    deploy(new_value(_i));
    expect_children("web-0=1b web-1=1b worker=xb");
}
END_TEST

START_TEST(a_put_changes_only_a_value_that_no_other_workload_runs_with)
{
    REFUSED(child_with("worker", "shop", "'b'"), CONFLICT);
    DO(child_with("solo", "default", "'a'"));
    bring_up("solo");
    DO(child_with("solo", "default", "'b'"));
    bring_up("solo");
    expect_children("solo=xb web-0=1a web-1=1a worker=xa");
    ck_assert_uint_eq(release_of_child("solo"), 2);
}
END_TEST

/* The words of a script:
 *     2b, 2-    apply the program 2 with the value "b", or with none. A third letter is a policy:
 *               c for a canary, p to pause, g to go on after a failure, s for start_first
 *     =b, =bf   set the value, or force it           .     everything passes
 *     +N, !N    web-N passes, or crashes             !w    the worker crashes
 *     ~N        web-N is placed again                abort, back, promote, resume */
static const struct {
    const char *script, *children, *committed;
    bool keeps_web_1; /* its process from before the script */
} releases[] = {
    {"2b", "web-0=2b web-1=1a worker=xa", "a", true},
    {"2b .", "web-0=2b web-1=2b worker=xb", "b", false},
    {"2b !0 .", "web-0=1a web-1=1a worker=xa", "a", true},
    {"2b +0 back .", "web-0=1a web-1=1a worker=xa", "a", false},
    {"2b +0 +1 !w .", "web-0=1a web-1=1a worker=xa", "a", false},
    {"2b . back .", "web-0=1b web-1=1b worker=xb", "b", false},
    {"2bc . ~1 ~0", "web-0=2b web-1=1a worker=xa", "a", false},
    {"2bc . promote .", "web-0=2b web-1=2b worker=xb", "b", false},
    {"2bc . abort", "web-0=2(old) web-1=1a worker=xa", "a", true},
    {"2bp !0", "web-0=2b web-1=1a worker=xa", "a", true},
    {"2bp !0 resume .", "web-0=2b web-1=2b worker=xb", "b", false},
    {"2bg !0 .", "web-0=2(old) web-1=2(old) worker=xa", "a", false},
    /* Only the value changes. */
    {"1b", "web-0=1b web-1=1a worker=xa", "a", true},
    {"1b !0 .", "web-0=1a web-1=1a worker=xa", "a", true},
    {"1b +0 +1 !w .", "web-0=1a web-1=1a worker=xa", "a", false},
    {"1bs", "web-0=1a web-0.next=1b web-1=1a worker=xa", "a", true},
    {"1bc . ~1", "web-0=1b web-1=1a worker=xa", "a", false},
    {"1bc . back .", "web-0=1a web-1=1a worker=xa", "a", true},
    {"1bc . abort back .", "web-0=1a web-1=1a worker=xa", "a", true},
    /* A later request. */
    {"2bc . 2bc promote .", "web-0=2b web-1=2b worker=xb", "b", false},
    {"2bc . 3b .", "web-0=3b web-1=3b worker=xb", "b", false},
    {"2bc . 3c .", "web-0=3c web-1=3c worker=xc", "c", false},
    {"2bc . 3- .", "web-0=3a web-1=3a worker=xa", "a", false},
    {"1bc . 1a .", "web-0=1a web-1=1a worker=xa", "a", false},
    {"2bc . 3c !0 .", "web-0=1a web-1=1a worker=xa", "a", true},
    /* The value is set without a manifest. */
    {"=b", "web-0=1b web-1=1a worker=xa", "a", true},
    {"=b +0 +1 !w .", "web-0=1a web-1=1a worker=xa", "a", false},
    {"=b +0 back .", "web-0=1a web-1=1a worker=xa", "a", false},
    {"=b +0 abort back .", "web-0=1a web-1=1a worker=xa", "a", false},
    {"=b =c .", "web-0=1c web-1=1c worker=xc", "c", false},
    {"=b =a .", "web-0=1a web-1=1a worker=xa", "a", true},
    {"=b !0 =c .", "web-0=1c web-1=1c worker=xc", "c", false},
    {"=b 2- .", "web-0=2a web-1=2a worker=xa", "a", false},
    {"1-c . =b .", "web-0=1b web-1=1a worker=xa", "a", true},
    {"1-c . =b . promote .", "web-0=1b web-1=1b worker=xb", "b", false},
    {"2- . =b . back .", "web-0=1b web-1=1b worker=xb", "b", false},
    {"2- . =b !0 . =c . =d . back .", "web-0=1d web-1=1d worker=xd", "d", false},
    /* It does not spread the spec of an aborted release, and neither does its rollback. */
    {"2-c . abort =bf .", "web-0=2b web-1=1b worker=xb", "b", false},
    {"2- abort =b .", "web-0=2b web-1=1b worker=xb", "b", false},
    {"2- abort =b +0 !1 .", "web-0=2a web-1=1a worker=xa", "a", false},
    /* A forced value stays, and reaches every child. */
    {"=bf", "web-0=1b web-1=1(old) worker=x(old)", "b", true},
    {"=bf !0 !1 !w", "web-0=1b web-1=1b worker=xb", "b", false},
    {"=b =bf !0 .", "web-0=1b web-1=1b worker=xb", "b", false},
    {"1-c . =bf .", "web-0=1b web-1=1b worker=xb", "b", false},
    {"=bf abort =b .", "web-0=1b web-1=1b worker=xb", "b", false},
};

static Brood__Command *release_of_word(const char *word)
{
    const char *update = "";
    if (word[2] == 'c') update = "'canary':1";
    if (word[2] == 'p') update = "'on_failure':'pause'";
    if (word[2] == 'g') update = "'on_failure':'continue'";
    if (word[2] == 's') update = "'start_first':true";
    char value[] = {'\'', word[1], '\'', '\0'};
    return shop(word[0] - '0', word[1] == '-' ? NAMED : value, update);
}

/* Lets all running rollouts proceed, the oldest first. */
static void settle_all(void)
{
    g_autoptr(GArray) numbers = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    EACH_ACTIVE_ROLLOUT (rollout, state)
        g_array_append_val(numbers, rollout->head->create_index);
    EACH_ELEMENT (const uint64_t, number, numbers) {
        current = *number;
        settle();
    }
}

static void perform(const char *word)
{
    g_autofree char *child =
        word[1] == 'w' ? g_strdup("worker") : g_strconcat("web-", word + 1, NULL);
    g_autofree char *entry = g_strdup_printf("'KEY':'%.1s'", word + 1);
    if (g_ascii_isdigit(word[0])) DO(release_of_word(word));
    else if (word[0] == '=' && word[2] == 'f') DO(forced(put_secrets("shop", entry)));
    else if (word[0] == '=') DO(put_secrets("shop", entry));
    else if (word[0] == '.') settle_all();
    else if (word[0] == '+') pass(child);
    else if (word[0] == '~') DO(CHILD(child, RESTART));
    else if (strcmp(word, "back") == 0) DO(rollback_request("shop", 0));
    else if (strcmp(word, "abort") == 0) DO(rollout_request(current, REQUEST(ABORT)));
    else if (strcmp(word, "promote") == 0) DO(rollout_request(current, REQUEST(PROMOTE)));
    else if (strcmp(word, "resume") == 0) DO(rollout_request(current, REQUEST(RESUME)));
    if (word[0] == '~' || word[0] == '!') bring_up(child);
    if (word[0] == '!') crash(child);
}

START_TEST(only_the_success_of_a_release_commits_its_value)
{
    uint64_t epoch = state_child(state, "web-1")->epoch;
    g_auto(GStrv) words = g_strsplit(releases[_i].script, " ", 0);
    for (char **word = words; *word != NULL; word++)
        perform(*word);
    expect_children(releases[_i].children);
    expect_committed(releases[_i].committed);
    const struct child_record *other = state_child(state, "web-1");
    if (releases[_i].keeps_web_1) ck_assert(other->epoch == epoch && child_is_up(other));
    EACH_ROLLOUT (rollout, state, UINT64_MAX) {
        ck_assert(rollout_is_active(rollout) ||
                  secrets_pending(state, rollout->head->create_index) == 0);
        if (rollout_is_rollback(rollout) && rollout->successor == 0)
            ck_assert_int_eq(rollout->head->state, ROLLOUT(SUCCEEDED));
    }
}
END_TEST

START_TEST(a_new_value_reaches_a_replica_with_a_spec_from_an_aborted_release)
{
#define API(key)                                                                                   \
    apply_manifest("{'application':'shop','update':{},'children':["                                \
                   "{'name':'api','command':['1'],'secrets':{'KEY':" key "}}]}")
    deploy(API("'a'"));
    perform("2-c"), perform("."), perform("abort");
    DO(API("'b'"));
#undef API
    settle();
    expect_state(ROLLOUT(SUCCEEDED));
    ck_assert(!workload_has_old_secrets(state, "web"));
}
END_TEST

START_TEST(a_repeated_apply_joins_the_release_that_has_its_value)
{
    DO(shop(1 + _i, "'b'", "'canary':1"));
    settle();
    uint64_t first = current;
    DO(shop(1 + _i, "'b'", "'canary':1"));
    ck_assert(rollout_is_active(state_rollout(state, first)));
    ck_assert_uint_eq(secrets_pending(state, state_index(state)), 0);
}
END_TEST

/* The second time, another release has superseded the first. */
START_TEST(a_child_keeps_its_release_until_a_new_value_reaches_it)
{
    for (int i = 0; i <= _i; i++) {
        DO(apply_manifest("{'application':'shop','update':{'canary':1},'children':["
                          "{'name':'web','count':2,'command':['1'],'secrets':{'KEY':'%d'}},"
                          "{'name':'worker','command':['x'],'secrets':{'KEY':" NAMED "}}]}",
                          i));
        settle();
    }
    uint64_t number = application_newest(state_application(state, "shop"))->number;
    uint64_t first = number - (uint64_t)_i;
    perform("~w");
    ck_assert_uint_eq(release_of_child("web-0"), number);
    ck_assert_uint_lt(release_of_child("web-1"), first);
    ck_assert_uint_lt(release_of_child("worker"), first);
    perform("promote");
    settle();
    ck_assert_uint_eq(release_of_child("web-1"), number);
    ck_assert_uint_eq(release_of_child("worker"), number);
}
END_TEST

/* "web" awaits "migrate", and nothing awaits "seed". */
static Brood__Command *shop_with_jobs(const char *value, bool web_uses_it)
{
    g_autofree char *secrets = g_strdup_printf(",'secrets':{'KEY':'%s'}", value);
    return apply_manifest(
        "{'application':'shop','children':["
        "{'name':'migrate','restart':'temporary','command':['1']%s},"
        "{'name':'seed','restart':'temporary','command':['1']%s},"
        "{'name':'web','count':2,'after':{'migrate':'completed'},'command':['1']%s}]}",
        secrets, secrets, web_uses_it ? secrets : "");
}

static uint64_t runs_of(const char *job)
{
    return child_newest_run(state_child(state, job))->number;
}

static void deploy_shop_with_jobs(bool web_uses_it)
{
    DO(shop_with_jobs("a", web_uses_it));
    bring_up("migrate"), complete("migrate");
    bring_up("seed"), complete("seed");
    settle();
    expect_state(ROLLOUT(SUCCEEDED));
}

START_TEST(a_new_value_reaches_a_workload_only_after_the_job_that_it_awaits_has_completed_with_it)
{
    bool is_wrong = _i == 1;
    deploy_shop_with_jobs(true);
    DO(shop_with_jobs("b", true));
    bring_up("migrate");
    expect_children("migrate=1b seed=1a web-0=1a web-1=1a worker=xa");
    if (is_wrong) DO(report(state, "migrate", BROOD__CHILD_STATE__FAILED, true));
    else complete("migrate");
    settle();
    expect_children(is_wrong ? "migrate=1a seed=1a web-0=1a web-1=1a worker=xa"
                             : "migrate=1b seed=1b web-0=1b web-1=1b worker=xb");
    expect_state(ROLLOUT(SUCCEEDED));
    ck_assert_int_eq(rollout_is_rollback(state_rollout(state, current)), is_wrong);
    ck_assert(runs_of("migrate") == 2 && runs_of("seed") == 1);
}
END_TEST

START_TEST(a_run_that_began_with_another_value_does_not_count)
{
    deploy_shop_with_jobs(true);
    DO(shop_with_jobs("b", true));
    bring_up("migrate");
    DO(shop_with_jobs("c", true));
    complete("migrate");
    ck_assert(child_is_up(state_child(state, "web-0")) && runs_of("migrate") == 3);
    bring_up("migrate"), complete("migrate");
    settle();
    expect_children("migrate=1c seed=1c web-0=1c web-1=1c worker=xc");
    ck_assert_uint_eq(runs_of("migrate"), 3);
}
END_TEST

START_TEST(a_run_that_began_before_the_release_reached_the_job_does_not_count)
{
    deploy_shop_with_jobs(true);
    DO(apply_manifest("{'application':'shop','children':[{'name':'db','command':['1']},"
                      "{'name':'migrate','restart':'temporary','after':{'db':'ready'},'command':['"
                      "1'],'secrets':{'KEY':'b'}},"
                      "{'name':'web','count':2,'after':{'migrate':'completed'},'command':['1'],'"
                      "secrets':{'KEY':'b'}}]}"));
    uint64_t release = current;
    DO(CHILD("migrate", START));
    bring_up("migrate"), complete("migrate");
    current = release;
    pass("db");
    ck_assert_uint_eq(runs_of("migrate"), 3);
    bring_up("migrate"), complete("migrate");
    settle();
    expect_state(ROLLOUT(SUCCEEDED));
    ck_assert_uint_eq(runs_of("migrate"), 3);
}
END_TEST

START_TEST(a_job_does_not_run_again_for_a_value_that_its_dependents_do_not_use)
{
    deploy_shop_with_jobs(false);
    DO(shop_with_jobs("b", false));
    settle();
    expect_state(ROLLOUT(SUCCEEDED));
    ck_assert_uint_eq(runs_of("migrate"), 1);
}
END_TEST

/* "db" uses the secret too, and may still be running on its lost node. */
static void hold_database(void)
{
    DO(register_node("n2", "n2", "boot"));
    DO(apply_manifest("{'application':'shop','children':[{'name':'db','files':'local',"
                      "'command':['1'],'secrets':{'KEY':" NAMED "}}]}"));
    DO(assign(state, "db", "n2"));
    settle();
    DO(node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_int_eq(state_child(state, "db")->state, BROOD__CHILD_STATE__UNKNOWN);
}

static void let_reachable_children_pass(void)
{
    for (int round = 0; round < 3 && rollout_is_active(state_rollout(state, current)); round++)
        pass("web-0"), pass("web-1"), pass("worker");
}

START_TEST(no_change_succeeds_while_a_held_child_may_have_the_old_value)
{
    hold_database();
    for (int i = 0; i < 3; i++) {
        DO(i < 2 ? forced(SET("'b'")) : SET("'c'"));
        let_reachable_children_pass();
        ck_assert_msg(state_rollout(state, current)->head->state != ROLLOUT(SUCCEEDED), "%d", i);
        ck_assert(child_has_old_secrets(state, state_child(state, "db")));
    }
}
END_TEST

START_TEST(a_release_that_cannot_reach_a_held_child_discards_its_value)
{
    hold_database();
    DO(shop(2, "'b'", ""));
    let_reachable_children_pass();
    expect_state(ROLLOUT(FAILED));
    ck_assert_ptr_nonnull(strstr(state_rollout(state, current)->head->reason, "are discarded"));
    expect_committed("a");
}
END_TEST

static Brood__Command *database(const char *application, int number, const char *value)
{
    return apply_manifest("{'application':'%s','adopt':true,'update':{},'children':[{'name':'db',"
                          "'command':['%d'],'secrets':{'KEY':'%s'}}]}",
                          application, number, value);
}

START_TEST(the_rollback_of_a_renamed_application_keeps_only_a_value_that_was_accepted)
{
    deploy(database("old", 1, "a"));
    DO(database("new", 2, "b"));
    if (_i == 0) {
        bring_up("db");
        crash("db");
    } else {
        settle();
        uint64_t renaming = current;
        deploy(put_secrets("new", "'KEY':'c'"));
        DO(rollout_request(renaming, REQUEST(ROLLBACK)));
    }
    settle();
    expect_children(_i == 0 ? "db=1a web-0=1a web-1=1a worker=xa"
                            : "db=1c web-0=1a web-1=1a worker=xa");
}
END_TEST

START_TEST(a_value_is_refused_until_the_release_of_one_of_its_users_has_ended)
{
    static const Brood__RolloutRequest__Kind ends[] = {REQUEST(PROMOTE), REQUEST(ROLLBACK),
                                                       REQUEST(ABORT)};
    static const char *const expected[] = {"web-0=2b web-1=2b worker=xb",
                                           "web-0=1b web-1=1b worker=xb",
                                           "web-0=2b web-1=1b worker=xb"};
    DO(shop(2, NAMED, "'canary':1"));
    settle();
    uint64_t canary = current;
    REFUSED(SET("'b'"), CONFLICT);
    REFUSED(forced(SET("'b'")), CONFLICT);
    REFUSED(apply_manifest("{'application':'shop','children':[{'name':'worker','command':['x'],"
                           "'secrets':{'KEY':'b'}}]}"),
            CONFLICT);
    DO(SET("'a'"));
    DO(rollout_request(canary, ends[_i]));
    settle();
    deploy(forced(SET("'b'")));
    expect_children(expected[_i]);
}
END_TEST

START_TEST(a_value_does_not_discard_the_pending_value_of_another_secret)
{
    deploy(WEB("'secrets','spec':{'name':'web','secrets':{'OTHER':'a'}}"));
    DO(put_secrets("shop", "'OTHER':'b'"));
    REFUSED(SET("'b'"), CONFLICT);
    deploy(put_secrets("shop", "'KEY':'b','OTHER':'b'"));
    expect_children("web-0=1b web-1=1b worker=xb");
}
END_TEST

START_TEST(a_replica_that_starts_before_the_value_is_committed_gets_it_too)
{
    DO(CHILD("web-1", STOP));
    DO(new_value(_i));
    uint64_t release = current;
    DO(CHILD("web-1", START));
    bring_up("web-1");
    current = release;
    settle();
    expect_state(ROLLOUT(SUCCEEDED));
    expect_children("web-0=1b web-1=1b worker=xb");
}
END_TEST

START_TEST(a_value_that_has_been_replaced_is_not_rolled_back)
{
    DO(_i == 0 ? SET("'b'") : forced(SET("'b'")));
    if (_i == 0) settle();
    REFUSED(rollout_request(current, REQUEST(ROLLBACK)), CONFLICT);
    REFUSED(rollback_request("web", 0), CONFLICT);
}
END_TEST

START_TEST(changes_of_secrets_do_not_displace_earlier_programs)
{
    deploy(shop(2, NAMED, ""));
    deploy(shop(3, NAMED, ""));
    for (int i = 0; i < 3 * LIMIT_KEPT_RELEASES; i++) {
        g_autofree char *value = g_strdup_printf("'%d'", i);
        g_autofree char *entry = g_strdup_printf("'KEY':%s", value);
        deploy(_i == 0 ? put_secrets("shop", entry) : shop(3, value, ""));
    }
    deploy(SET("'b'"));
    ck_assert_uint_le(state_application(state, "shop")->n_releases, LIMIT_KEPT_RELEASES + 4);
    deploy(rollback_request("shop", 0));
    expect_children("web-0=2b web-1=2b worker=xb");
    deploy(rollback_request("shop", 0));
    expect_children("web-0=1b web-1=1b worker=xb");
}
END_TEST

START_TEST(a_repeated_change_joins_the_rollout_whose_last_process_is_trying_it)
{
    static const char *const changes[] = {"'KEY':'b'", "'OTHER':'b'", "'KEY':{'set':false}"};
    g_autofree char *request = g_strdup_printf(
        "{'name':'solo','kind':'secrets','spec':{'name':'solo','secrets':{%s}}}", changes[_i]);
    DO(child_with("solo", "default", "'a'"));
    bring_up("solo");
    DO(service_request("%s", request));
    uint64_t first = state_index(state);
    bring_up("solo");
    struct apply_result result = apply(state, service_request("%s", request));
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    ck_assert_uint_eq(result.rollout, first);
    apply_result_clear(&result);
}
END_TEST

START_TEST(a_change_that_needs_no_restart_does_not_hide_a_new_value)
{
    deploy(web_with(1, "'count':2,'meta':{'note':'new'},'secrets':{'KEY':'b'}"));
    expect_children("web-0=1b web-1=1b worker=xb");
}
END_TEST

START_TEST(a_value_that_only_jobs_use_is_stored_at_once)
{
    Brood__Command *put = child_with("job", "default", "'a'");
    MESSAGE_SET(put->put_child->spec, restart, BROOD__RESTART_POLICY__TEMPORARY);
    DO(put);
    bring_up("job"), complete("job");
    DO(put_secrets("job", "'KEY':'b'"));
    ck_assert_ptr_null(state_rollout(state, state_index(state)));
    expect_children("job=xb web-0=1a web-1=1a worker=xa");
    ck_assert_uint_eq(runs_of("job"), 1);
}
END_TEST

START_TEST(invalid_requests_change_no_value)
{
    g_autofree char *large = g_strnfill(LIMIT_EXEC_BYTES, 'x');
    g_autofree char *entry = g_strdup_printf("'KEY':'%s'", large);
    REFUSED(put_secrets("shop", entry), INVALID);
    REFUSED(SET("null"), CONFLICT);
    REFUSED(child_with("other", "default", NAMED), INVALID);
    REFUSED(
        web_with(2, "'secrets':{'KEY':'b'}},{'name':'db','command':['d'],'secrets':{'KEY':'c'}"),
        INVALID);
    Brood__Command *like = child_with("job", "shop", "'b'");
    like->put_child->like = g_strdup("web");
    REFUSED(like, CONFLICT);
    expect_children("web-0=1a web-1=1a worker=xa");
}
END_TEST

START_TEST(a_name_leaves_the_process_and_a_rollback_needs_its_value)
{
    DO(CHILD("worker", REMOVE));
    deploy(web_with(2, "'count':2"));
    expect_children("web-0=2 web-1=2");
    DO(SET("null"));
    REFUSED(rollback_request("web", 0), CONFLICT);
    DO(SET("'b'"));
    deploy(rollback_request("web", 0));
    expect_children("web-0=1b web-1=1b");
}
END_TEST

START_TEST(a_workload_takes_its_value_along_unless_the_supervisor_has_one)
{
    DO(adopting(child_with("worker", "default", NAMED)));
    deploy(SET("'b'"));
    expect_children("web-0=1b web-1=1b worker=xa");
    DO(adopting(child_with("worker", "shop", NAMED)));
    ck_assert(state_child(state, "worker")->want_down);
    expect_children("web-0=1b web-1=1b worker=xb");
}
END_TEST

START_TEST(the_rollback_of_a_move_keeps_the_current_value)
{
    deploy(apply_manifest("{'children':[{'name':'db','command':['1'],'secrets':{'KEY':'a'}}]}"));
    deploy(apply_manifest("{'application':'shop','adopt':true,'children':[{'name':'db','command':['"
                          "2'],'secrets':{'KEY':'a'}}]}"));
    deploy(SET("'b'"));
    deploy(rollback_request("shop", 0));
    expect_children("db=1b web-0=1b web-1=1b worker=xb");
}
END_TEST

START_TEST(a_new_workload_does_not_inherit_from_a_removed_one)
{
    struct secret_scope scope = secret_scope_of("default", "db");
    if (_i == 0) DO(child_with("db", "default", "'a'"));
    else
        deploy(
            apply_manifest("{'children':[{'name':'db','command':['x'],'secrets':{'KEY':'a'}}]}"));
    DO(CHILD("db", REMOVE));
    if (_i == 1) settle();
    ck_assert((state_secret(state, scope, "KEY") != NULL) == (_i == 1));
    REFUSED(child_with("db", "default", NAMED), INVALID);
    DO(put_child("db", "x"));
    REFUSED(child_with("db", "default", NAMED), INVALID);
}
END_TEST

START_TEST(a_purge_erases_a_secret_with_its_last_user)
{
    struct secret_scope scope = secret_scope_of("shop", "");
    DO(WEB("'remove','purge':true"));
    ck_assert_ptr_nonnull(state_secret(state, scope, "KEY"));
    DO(service_request("{'name':'worker','kind':'remove','purge':true}"));
    ck_assert_ptr_null(state_secret(state, scope, "KEY"));
}
END_TEST

static Brood__Command *random_request(GRand *random)
{
    static const char *const updates[] = {"", "'canary':1", "'start_first':true",
                                          "'on_failure':'pause'"};
    static const Brood__RolloutRequest__Kind kinds[] = {
        REQUEST(PROMOTE), REQUEST(ABORT), REQUEST(ROLLBACK), REQUEST(PAUSE), REQUEST(RESUME)};
    int number = g_rand_int_range(random, 1, 4);
    g_autofree char *entry = g_strdup_printf("'KEY':'%d'", g_rand_int_range(random, 0, 4));
    const char *key = g_rand_boolean(random) ? NAMED : strchr(entry, ':') + 1;
    switch (g_rand_int_range(random, 0, 11)) {
    case 0: return shop(number, key, updates[g_rand_int_range(random, 0, 4)]);
    case 1:
        return apply_manifest("{'application':'shop','children':[{'name':'db',%s'command':['%d'],'"
                              "secrets':{'KEY':%s}}]}",
                              g_rand_boolean(random) ? "'count':2," : "", number, key);
    case 2: return child_with("worker", "shop", key);
    case 3: return service_request("{'name':'web','kind':'scale','count':%d}", number);
    case 4: return WEB("'restart'");
    case 5: return rollback_request("shop", 0);
    case 6: return rollout_request(current, kinds[g_rand_int_range(random, 0, 5)]);
    case 7:
        return service_request("{'name':'db','kind':'remove','purge':%s}",
                               number == 1 ? "true" : "false");
    default: return put_secrets("shop", entry);
    }
}

/* Lets all children start, and all rollouts proceed. Returns false if none was active. */
static bool proceed(void)
{
    g_autoptr(GPtrArray) children = state_supervised(state, "shop");
    EACH_POINTER (const struct child_record, child, children)
        if (state_child(state, child->name) != NULL) bring_up(child->name);
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    EACH_ACTIVE_ROLLOUT (rollout, state) {
        const Brood__Rollout *head = rollout->head;
        Brood__RolloutRequest__Kind kind =
            head->awaits_promotion ? REQUEST(PROMOTE) : REQUEST(RESUME);
        if (head->state == ROLLOUT(PAUSED))
            g_ptr_array_add(commands, rollout_request(head->create_index, kind));
        else g_ptr_array_add(commands, rollout_timeout(head->create_index, state_index(state), 0));
    }
    EACH_POINTER (Brood__Command, command, commands)
        apply_code(state, command);
    return commands->len > 0;
}

START_TEST(an_accepted_value_reaches_every_child_whatever_came_before)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int i = 0; i < 20; i++) {
        ask(random_request(random));
        if (g_rand_int_range(random, 0, 3) == 0) proceed();
        if (g_rand_int_range(random, 0, 10) == 0 && child_is_up(state_child(state, "web-0")))
            crash("web-0");
    }
    uint64_t index = state_index(state);
    for (int round = 0; apply_code(state, SET("'last'")) != FAULT_NONE; round++) {
        ck_assert_msg(round < 40, "%s", picture());
        proceed();
    }
    for (int round = 0; proceed(); round++)
        ck_assert_msg(round < 40, "%s", picture());
    expect_committed("last");
    EACH_CHILD (child, walk_children(state, NULL))
        ck_assert_msg(child->epoch > index, "%s: %s", child->name, picture());
}
END_TEST

START_TEST(a_plan_does_not_confirm_a_guess_of_an_unused_value)
{
    DO(child_with("one", "default", "'right'"));
    DO(put_child("one", "x"));
    message_autofree Brood__Command *right = child_with("one", "default", "'right'");
    message_autofree Brood__Command *wrong = child_with("one", "default", "'wrong'");
    struct apply_result hit, miss;
    state_try(state, right, &hit);
    state_try(state, wrong, &miss);
    ck_assert(message_equal(hit.plan->pdata[0], miss.plan->pdata[0]));
    apply_result_clear(&hit);
    apply_result_clear(&miss);
}
END_TEST

START_TEST(a_failing_workload_does_not_regain_a_secret_through_its_fallback)
{
    deploy(web_with(2, "'count':2"));
    for (int number = 3; number >= 2; number--) {
        DO(web_with(number, "'count':2,'update':{'max_parallel':0}"));
        DO(rollout_request(current, REQUEST(ABORT)));
    }
    DO(web_with(4, "'count':2,'update':{'on_failure':'pause'}"));
    g_autoptr(GTree) users = state_secret_users(state, secret_scope_of("shop", ""), "KEY");
    ck_assert_ptr_null(g_tree_lookup_node(users, "web"));
}
END_TEST

Suite *suite_secrets(void)
{
    Suite *suite = suite_create("secrets");
    TCase *tests = tcase_create("secrets");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_shop, tear_down);
    tcase_add_loop_test(tests, a_new_value_restarts_exactly_its_users, 0, 3);
    tcase_add_loop_test(tests, a_wrong_value_is_rolled_back_at_the_first_replica, 0, 3);
    tcase_add_loop_test(tests, the_same_request_finishes_an_aborted_change, 0, 3);
    tcase_add_test(tests, a_put_changes_only_a_value_that_no_other_workload_runs_with);
    tcase_add_loop_test(tests, only_the_success_of_a_release_commits_its_value, 0,
                        G_N_ELEMENTS(releases));
    tcase_add_test(tests, a_new_value_reaches_a_replica_with_a_spec_from_an_aborted_release);
    tcase_add_loop_test(tests, a_repeated_apply_joins_the_release_that_has_its_value, 0, 2);
    tcase_add_loop_test(tests, a_child_keeps_its_release_until_a_new_value_reaches_it, 0, 2);
    tcase_add_loop_test(
        tests, the_rollback_of_a_renamed_application_keeps_only_a_value_that_was_accepted, 0, 2);
    tcase_add_loop_test(tests, a_value_is_refused_until_the_release_of_one_of_its_users_has_ended,
                        0, 3);
    tcase_add_test(tests, a_value_does_not_discard_the_pending_value_of_another_secret);
    tcase_add_loop_test(tests, a_replica_that_starts_before_the_value_is_committed_gets_it_too, 0,
                        3);
    tcase_add_loop_test(tests, a_value_that_has_been_replaced_is_not_rolled_back, 0, 2);
    tcase_add_loop_test(tests, changes_of_secrets_do_not_displace_earlier_programs, 0, 2);
    tcase_add_loop_test(tests, a_repeated_change_joins_the_rollout_whose_last_process_is_trying_it,
                        0, 3);
    tcase_add_test(tests, a_change_that_needs_no_restart_does_not_hide_a_new_value);
    tcase_add_loop_test(
        tests,
        a_new_value_reaches_a_workload_only_after_the_job_that_it_awaits_has_completed_with_it, 0,
        2);
    tcase_add_test(tests, a_run_that_began_with_another_value_does_not_count);
    tcase_add_test(tests, a_run_that_began_before_the_release_reached_the_job_does_not_count);
    tcase_add_test(tests, a_job_does_not_run_again_for_a_value_that_its_dependents_do_not_use);
    tcase_add_test(tests, no_change_succeeds_while_a_held_child_may_have_the_old_value);
    tcase_add_test(tests, a_release_that_cannot_reach_a_held_child_discards_its_value);
    tcase_add_test(tests, a_value_that_only_jobs_use_is_stored_at_once);
    tcase_add_test(tests, invalid_requests_change_no_value);
    tcase_add_test(tests, a_name_leaves_the_process_and_a_rollback_needs_its_value);
    tcase_add_test(tests, a_workload_takes_its_value_along_unless_the_supervisor_has_one);
    tcase_add_loop_test(tests, a_new_workload_does_not_inherit_from_a_removed_one, 0, 2);
    tcase_add_test(tests, a_purge_erases_a_secret_with_its_last_user);
    tcase_add_test(tests, the_rollback_of_a_move_keeps_the_current_value);
    tcase_add_test(tests, a_plan_does_not_confirm_a_guess_of_an_unused_value);
    tcase_add_test(tests, a_failing_workload_does_not_regain_a_secret_through_its_fallback);
    const char *seeds = g_getenv("ROLLOUT_SEEDS");
    tcase_add_loop_test(tests, an_accepted_value_reaches_every_child_whatever_came_before, 0,
                        seeds != NULL ? atoi(seeds) : seed_count(8));
    suite_add_tcase(suite, tests);
    return suite;
}
