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
    DO(WEB("'scale','count':4"));
    settle();
    expect_children("web-0=1 web-1=1 web-2=2");
    ck_assert(head()->awaits_promotion);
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
    expect_children(_i == 1 ? "job=jnew web-0=2new web-1=2new"
                            : "job=jnew web-0=2new web-1=1(old)");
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
