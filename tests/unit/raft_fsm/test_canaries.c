/* How far a revision spreads before it is known to work: canaries, and the loss of nodes. */
#include "lib/base/message.h"
#include "tests/unit/raft_fsm/service_rig.h"

static const Brood__Rollout *head(void)
{
    return state_rollout(state, current)->head;
}

static Brood__Command *logger(int number, const char *update)
{
    return apply_manifest("{'update':{%s},'children':[{'name':'log','count':'per_node',"
                          "'placement':{'require':['node != n1']},'command':['%d']}]}",
                          update, number);
}

/* Release 1 of "log" runs on the nodes "a", "b" and so on. */
static void run_logger(int nodes)
{
    for (char name[] = "a"; name[0] < 'a' + nodes; name[0]++)
        DO(register_node(name, name, "boot"));
    deploy(logger(1, ""));
}

START_TEST(no_other_replica_takes_the_place_of_a_canary)
{
    run_logger(2);
    DO(logger(2, "'canary':1"));
    settle();
    DO(_i % 2 == 0 ? NODE("a", DRAIN) : NODE("a", LOST));
    if (_i % 2 == 0) bring_up("log-a");
    if (_i >= 2) DO(logger(2, "'canary':1,'max_failures':2"));
    EXPECT("paused: 1/waiting");
    DO(register_node("c", "c", "boot"));
    DO(_i % 2 == 0 ? NODE("a", UNCORDON) : register_node("a", "a", "boot"));
    settle();
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    ck_assert_uint_eq(state_child(state, "log-c")->release, 1);
    deploy(rollout_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(the_promotion_is_needed_even_if_only_the_canary_is_left)
{
    run_logger(2);
    DO(logger(2, "'canary':1"));
    DO(NODE("b", LOST));
    settle();
    EXPECT("paused: 2/done");
    DO(register_node("b", "b", "boot"));
    EXPECT("paused: 2/done 1/waiting");
    deploy(rollout_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(a_new_count_adds_no_canary)
{
    crash("web-2");
    DO(release(2, "'canary':1"));
    bring_up("web-2");
    uint64_t canary = current;
    deploy(WEB("'scale','count':4"));
    current = canary;
    settle();
    expect_children("web-0=1 web-1=1 web-2=2 web-3=1");
    ck_assert(head()->awaits_promotion);
}
END_TEST

/* ---- operations beside a release that waits */

enum hold { AWAITS_PROMOTION, CANARY_STARTS, PAUSED_ON_REQUEST, HOLDS };

/* Release 2 of "web" has reached web-0, and goes no further. Returns its number. */
static uint64_t hold_release(enum hold hold, const char *count)
{
    deploy(web_with(1, "'count':3,'reload':{'signal':'SIGHUP'},'secrets':{'KEY':'a'}"));
    g_autofree char *fields = g_strdup_printf(
        "'count':%s,'reload':{'signal':'SIGHUP'},'secrets':{'KEY':'a'},'update':{'canary':%d}",
        count, hold != PAUSED_ON_REQUEST);
    DO(web_with(2, fields));
    uint64_t number = current;
    if (hold == PAUSED_ON_REQUEST) DO(rollout_request(number, REQUEST(PAUSE)));
    if (hold == PAUSED_ON_REQUEST) bring_up("web-0");
    if (hold == AWAITS_PROMOTION) settle();
    return number;
}

/* Brings both the current rollout and that one as far as they go. */
static void settle_with(uint64_t other)
{
    uint64_t own = current;
    for (int round = 0; round < 8; round++) {
        current = round % 2 == 0 ? other : own;
        settle();
    }
}

static Brood__Command *go_on(uint64_t number)
{
    bool awaits = state_rollout(state, number)->head->awaits_promotion;
    return rollout_request(number, awaits ? REQUEST(PROMOTE) : REQUEST(RESUME));
}

static const struct {
    const char *request, *beside, *promoted, *rolled_back;
} operations[] = {
    {"'scale','count':5", "web-0=2a web-1=1a web-2=1a web-3=1a web-4=1a",
     "web-0=2a web-1=2a web-2=2a web-3=2a web-4=2a",
     "web-0=1a web-1=1a web-2=1a web-3=1a web-4=1a"},
    {"'scale','count':2", "web-0=2a web-1=1a", "web-0=2a web-1=2a", "web-0=1a web-1=1a"},
    {"'restart'", "web-0=2a web-1=1a web-2=1a", "web-0=2a web-1=2a web-2=2a",
     "web-0=1a web-1=1a web-2=1a"},
};
#define OPERATIONS ((int)G_N_ELEMENTS(operations))

START_TEST(an_operation_finishes_beside_a_release_that_waits_and_outlasts_it)
{
    int row = _i % OPERATIONS;
    uint64_t held = hold_release(_i / OPERATIONS % HOLDS, "3");
    DO(service_request("{'name':'web','kind':%s}", operations[row].request));
    settle_with(held);
    ck_assert(current != held && head()->state == ROLLOUT(SUCCEEDED));
    ck_assert_int_eq(state_rollout(state, held)->head->state, ROLLOUT(PAUSED));
    expect_children(operations[row].beside);
    if (head()->kind == ROLLOUT_KIND(RESTART))
        EACH_CHILD (replica, walk_replicas(state, "web", NULL))
            ck_assert_uint_gt(replica->epoch, current);
    bool promotes = _i < OPERATIONS * HOLDS;
    DO(promotes ? go_on(held) : rollout_request(held, REQUEST(ROLLBACK)));
    settle();
    expect_children(promotes ? operations[row].promoted : operations[row].rolled_back);
}
END_TEST

START_TEST(a_promotion_does_not_end_an_operation)
{
    uint64_t held = hold_release(AWAITS_PROMOTION, "3");
    DO(service_request("{'name':'web','kind':%s}", operations[_i].request));
    uint64_t operation = current;
    DO(go_on(held));
    settle_with(operation);
    ck_assert_int_eq(head()->state, ROLLOUT(SUCCEEDED));
    ck_assert_int_eq(state_rollout(state, operation)->head->state, ROLLOUT(SUCCEEDED));
    expect_children(operations[_i].promoted);
}
END_TEST

START_TEST(a_restart_does_not_bring_the_count_of_a_release_that_waits)
{
    hold_release(AWAITS_PROMOTION, _i == 0 ? "5" : "2");
    deploy(WEB("'restart'"));
    expect_children(_i == 0 ? "web-0=1a web-1=1a web-2=1a web-3=2a" : "web-0=2a web-1=1a web-2=1a");
    EACH_CHILD (replica, walk_replicas(state, "web", NULL))
        ck_assert_uint_gt(replica->epoch, current);
}
END_TEST

START_TEST(another_replica_takes_the_place_of_a_canary_that_is_scaled_away)
{
    crash("web-2");
    DO(release(2, "'canary':1"));
    uint64_t held = current;
    if (_i == 1) settle();
    expect_children("web-0=1 web-1=1 web-2=2");
    DO(WEB("'scale','count':2"));
    REFUSED(rollout_request(held, REQUEST(PROMOTE)), CONFLICT);
    settle_with(held);
    expect_children("web-0=2 web-1=1");
    deploy(rollout_request(held, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(a_purge_ends_a_release_and_the_operation_beside_it)
{
    uint64_t held = hold_release(AWAITS_PROMOTION, "3");
    DO(WEB("'restart'"));
    DO(WEB("'remove','purge':true"));
    ck_assert_ptr_null(state_change(state, "web"));
    EACH_ROLLOUT (rollout, state, UINT64_MAX)
        ck_assert(rollout->head->create_index < held || rollout->change_count == 0);
}
END_TEST

START_TEST(a_canary_returns_with_its_name)
{
    hold_release(AWAITS_PROMOTION, "3");
    deploy(WEB("'scale','count':0"));
    deploy(WEB("'scale','count':2"));
    expect_children("web-0=2a web-1=1a");
}
END_TEST

START_TEST(a_node_that_joins_after_an_abort_gets_the_proven_revision)
{
    run_logger(2);
    DO(logger(2, "'canary':1"));
    DO(rollout_request(current, REQUEST(ABORT)));
    DO(register_node("c", "c", "boot"));
    expect_children("log-a=2 log-b=1 log-c=1 web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(a_release_pauses_if_nothing_is_left_that_could_pass)
{
    run_logger(_i + 1);
    DO(logger(2, _i == 0 ? "" : "'canary':1"));
    bring_up("log-a");
    DO(NODE("a", LOST));
    REFUSED(rollout_request(current, REQUEST(PROMOTE)), CONFLICT);
    DO(rollout_request(current, REQUEST(RESUME)));
    Brood__Command *again = logger(2, _i == 0 ? "" : "'canary':1");
    MESSAGE_SET(again->apply_manifest, stable_ms, 1); /* so it supersedes the paused one */
    DO(again);
    EXPECT(_i == 0 ? "paused:" : "paused: 1/waiting");
    ck_assert_int_eq(head()->halt, HALT(NOTHING_PASSED));
    DO(register_node("a", "a", "second"));
    DO(rollout_request(current, REQUEST(RESUME)));
    settle();
    EXPECT(_i == 0 ? "succeeded: 2/done" : "paused: 2/done 1/waiting");
}
END_TEST

START_TEST(the_second_node_that_goes_down_under_a_new_revision_pauses_the_release)
{
    run_logger(4);
    DO(logger(2, ""));
    DO(NODE("d", LOST)); /* it has the old revision */
    bring_up("log-a");
    DO(NODE("a", LOST));
    bring_up("log-b");
    EXPECT("running: 2/watching 1/waiting");
    DO(_i == 0 ? NODE("b", LOST) : register_node("b", "b", "second"));
    DO(logger(2, ""));
    EXPECT(_i == 0 ? "paused: 1/waiting" : "paused: 2/starting 1/waiting");
    ck_assert(head()->halt == HALT(NODES_LOST) && head()->n_lost_nodes == 2);
    deploy(rollout_request(current, REQUEST(RESUME)));
}
END_TEST

START_TEST(a_release_that_renames_all_instances_cannot_have_a_canary)
{
    static const char *const forms[] = {"'env':{}", "'count':3", "'count':'per_node'"};
    const char *from = forms[_i / 2], *to = forms[(_i / 2 + 1 + _i % 2) % 3];
    g_autofree char *with_canary = g_strconcat(to, ",'update':{'canary':1}", NULL);
    deploy(web_with(2, from));
    REFUSED(web_with(3, with_canary), CONFLICT);
    deploy(web_with(2, to));
    DO(web_with(3, with_canary));
}
END_TEST

START_TEST(the_next_release_replaces_the_canary_of_an_unfinished_one)
{
    crash("web-1");
    DO(release(2, "'canary':1"));
    settle();
    if (_i == 1) DO(rollout_request(current, REQUEST(ABORT)));
    DO(web_with(3,
                _i == 2 ? "'count':5,'update':{'canary':2}" : "'count':5,'update':{'canary':1}"));
    settle();
    expect_children(_i == 2 ? "web-0=1 web-1=3 web-2=1 web-3=3" : "web-0=1 web-1=3 web-2=1");
    deploy(rollout_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(a_one_off_job_inherits_from_a_revision_only_after_its_promotion)
{
    deploy(web_with(1, "'count':2,'cwd':'/old','secrets':{'KEY':'old'}"));
    DO(web_with(2, "'count':2,'cwd':'/new','secrets':{'KEY':'new'},'update':{'canary':1}"));
    settle();
    if (_i == 1) DO(rollout_request(current, REQUEST(PROMOTE)));
    Brood__Command *run = put_child("job", "j");
    MESSAGE_SET(run->put_child->spec, restart, BROOD__RESTART_POLICY__TEMPORARY);
    run->put_child->like = g_strdup("web");
    DO(run);
    expect_children(_i == 1 ? "job=jold web-0=2new web-1=2new" : "job=jold web-0=2new web-1=1old");
    message_autofree Brood__ChildSpec *job = spec_unpack(state_child(state, "job")->spec);
    ck_assert_str_eq(job->cwd, _i == 1 ? "/new" : "/old");
}
END_TEST

static Brood__Command *web_and(int number, const char *web_fields, const char *entries)
{
    return apply_manifest("{'application':'shop','prune':true,'children':["
                          "{'name':'web','count':3,'command':['%d'],%s},%s]}",
                          number, web_fields, entries);
}

START_TEST(what_is_not_a_canary_waits_for_the_promotion)
{
    static const struct {
        const char *before, *after, *held;
    } cases[] = {
        {"{'name':'x','command':['1']}", "{'name':'x','command':['2']}", "x=1"},
        {"{'name':'x','command':['1']}", "{'name':'y','command':['2']}", "x=1"},
        {"{'name':'x','command':['1'],'count':1}",
         "{'name':'x','command':['2'],'count':1,'update':{'canary':1}}", "x-0=1"},
        {"{'name':'x','command':['1'],'count':2}", "{'name':'x','command':['1'],'count':1}",
         "x-0=1 x-1=1"},
    };
    deploy(web_and(1, "'update':{}", cases[_i].before));
    DO(web_and(2, "'update':{'canary':1}", cases[_i].after));
    settle();
    g_autofree char *expected = g_strconcat("web-0=2 web-1=1 web-2=1 ", cases[_i].held, NULL);
    expect_children(expected);
    deploy(rollout_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(a_waiting_release_lets_its_other_workloads_restart)
{
    static const char *const entries[] = {"{'name':'x','command':['2']}",
                                          "{'name':'y','command':['2']}",
                                          "{'name':'x','command':['2'],'count':2}"};
    deploy(web_and(1, "'update':{}", "{'name':'x','command':['1']}"));
    DO(web_and(2, "'update':{'canary':1}", entries[_i]));
    settle();
    uint64_t held = current;
    deploy(service_request("{'name':'x','kind':'restart'}"));
    ck_assert_uint_gt(state_child(state, "x")->epoch, current);
    expect_children("web-0=2 web-1=1 web-2=1 x=1");
    deploy(rollout_request(held, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(what_a_canary_needs_goes_first_and_suspends_nothing_that_waits)
{
    deploy(web_and(1, "'update':{}",
                   "{'name':'a','command':['1']},"
                   "{'name':'x','command':['1'],'after':{'a':'ready'}}"));
    DO(web_and(2, "'update':{'canary':1},'after':{'b':'ready'}",
               "{'name':'a','command':['2']},"
               "{'name':'b','command':['2'],'after':{'a':'ready'}},"
               "{'name':'x','command':['2'],'after':{'a':'ready'}}"));
    ck_assert(!state_child(state, "x")->want_down);
    settle();
    expect_children("a=2 b=2 web-0=2 web-1=1 web-2=1 x=1");
    deploy(rollout_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(the_child_whose_node_a_canary_must_share_is_created_before_the_promotion)
{
    DO(web_and(2, "'update':{'canary':1},'placement':{'same_node_as':'x'}",
               "{'name':'x','command':['2']}"));
    ck_assert_ptr_nonnull(state_child(state, "x"));
}
END_TEST

START_TEST(a_node_that_joins_gets_the_old_revision_of_a_service_that_waits)
{
    deploy(web_and(1, "'update':{}", "{'name':'x','command':['1'],'count':'per_node'}"));
    DO(web_and(2, "'update':{'canary':1}", "{'name':'x','command':['2'],'count':'per_node'}"));
    DO(register_node("n2", "n2", "boot"));
    expect_children("web-0=2 web-1=1 web-2=1 x-n1=1 x-n2=1");
}
END_TEST

START_TEST(the_options_of_a_release_do_not_govern_a_later_restart_or_rollback)
{
    Brood__Command *command = release(2, "");
    command->apply_manifest->update = message_new(&brood__update_policy__descriptor);
    MESSAGE_SET(command->apply_manifest->update, max_parallel, 0);
    DO(command);
    EXPECT("running: 2/starting 2/starting 2/starting");
    settle();
    DO(_i == 0 ? WEB("'restart'") : rollout_request(current, REQUEST(ROLLBACK)));
    ck_assert_msg(g_str_has_suffix(picture(), "/starting 2/waiting 2/waiting"), "%s", picture());
}
END_TEST

Suite *suite_canaries(void)
{
    Suite *suite = suite_create("canaries");
    TCase *tests = tcase_create("canaries");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, no_other_replica_takes_the_place_of_a_canary, 0, 4);
    tcase_add_test(tests, the_promotion_is_needed_even_if_only_the_canary_is_left);
    tcase_add_test(tests, a_new_count_adds_no_canary);
    tcase_add_loop_test(tests, an_operation_finishes_beside_a_release_that_waits_and_outlasts_it, 0,
                        2 * OPERATIONS * HOLDS);
    tcase_add_loop_test(tests, a_promotion_does_not_end_an_operation, 0, OPERATIONS);
    tcase_add_loop_test(tests, a_restart_does_not_bring_the_count_of_a_release_that_waits, 0, 2);
    tcase_add_loop_test(tests, a_waiting_release_lets_its_other_workloads_restart, 0, 3);
    tcase_add_loop_test(tests, another_replica_takes_the_place_of_a_canary_that_is_scaled_away, 0,
                        2);
    tcase_add_test(tests, a_purge_ends_a_release_and_the_operation_beside_it);
    tcase_add_test(tests, a_canary_returns_with_its_name);
    tcase_add_test(tests, a_node_that_joins_after_an_abort_gets_the_proven_revision);
    tcase_add_loop_test(tests, a_release_pauses_if_nothing_is_left_that_could_pass, 0, 2);
    tcase_add_loop_test(
        tests, the_second_node_that_goes_down_under_a_new_revision_pauses_the_release, 0, 2);
    tcase_add_loop_test(tests, a_release_that_renames_all_instances_cannot_have_a_canary, 0, 6);
    tcase_add_loop_test(tests, the_next_release_replaces_the_canary_of_an_unfinished_one, 0, 3);
    tcase_add_loop_test(tests, a_one_off_job_inherits_from_a_revision_only_after_its_promotion, 0,
                        2);
    tcase_add_loop_test(tests, what_is_not_a_canary_waits_for_the_promotion, 0, 4);
    tcase_add_test(tests, what_a_canary_needs_goes_first_and_suspends_nothing_that_waits);
    tcase_add_test(tests, a_node_that_joins_gets_the_old_revision_of_a_service_that_waits);
    tcase_add_loop_test(tests, the_options_of_a_release_do_not_govern_a_later_restart_or_rollback,
                        0, 2);
    tcase_add_test(tests, the_child_whose_node_a_canary_must_share_is_created_before_the_promotion);
    suite_add_tcase(suite, tests);
    return suite;
}
