/* Services: revisions, rollbacks, scaling, restarts, secrets, canaries and the budget. */
#include "base/message.h"
#include "model/auth/secrets.h"
#include "model/limits.h"
#include "raft_fsm/deployments/history.h"
#include "raft_fsm/tokens.h"
#include "tests/unit/raft_fsm/rollout_rig.h"
#include <string.h>

#define MUCH_LATER_MS UINT64_C(4000000000000)
#define REFUSED(command, code) ck_assert_int_eq(ask(command), FAULT_##code)
#define WEB(request) service_request("{'name':'web','kind':" request "}")
#define CHILD(name, kind) child_request(name, BROOD__CHILD_REQUEST__KIND__##kind, NULL)
#define NODE(name, kind) node_change(name, BROOD__NODE_CHANGE__KIND__##kind)

static bool collect_name(const struct child_record *child, void *names)
{
    g_ptr_array_add(names, g_strdup(child->name));
    return true;
}

/* Everything starts and stops as it should, until the deployment has ended or is paused. */
static void settle(void)
{
    for (int round = 0; round < 20 && g_str_has_prefix(picture(), "running"); round++) {
        g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
        state_each_child(state, NULL, collect_name, names);
        for (guint i = 0; i < names->len; i++)
            if (state_child(state, names->pdata[i]) != NULL) bring_up(names->pdata[i]);
        DO(deployment_timeout(current, state_revision(state), 0));
    }
}

static void deploy(Brood__Command *command)
{
    DO(command);
    settle();
    ck_assert_msg(g_str_has_prefix(picture(), "succeeded"), "%s", picture());
}

static Brood__Command *web_with(int number, const char *fields)
{
    return apply_manifest("{'supervisor':'shop','update':{},'children':"
                          "[{'name':'web','command':['%d'],%s}]}",
                          number, fields);
}

static bool describe_child(const struct child_record *child, void *text)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    const Brood__Secret *key = secrets_find(spec, "KEY");
    g_autofree char *value = key != NULL ? secret_text(key) : NULL;
    if (!child->removing)
        g_string_append_printf(text, " %s=%s%s", child->name, spec->command[0],
                               value != NULL ? value : "");
    return true;
}

/* "web-0=2 web-1=1key": each child's program, and its secret KEY. */
static void expect_children(const char *expected)
{
    g_autoptr(GString) text = g_string_new(NULL);
    state_each_child(state, NULL, describe_child, text);
    ck_assert_str_eq(text->str + MIN(text->len, 1), expected);
}

static bool is_mixed(void)
{
    message_autofree Brood__Service *shown = service_describe(state, state_service(state, "web"));
    return shown->mixed;
}

static Brood__Command *at(uint64_t at_ms, Brood__Command *command)
{
    command->at_ms = at_ms;
    return command;
}

static char *token_with(const char *rules)
{
    g_autofree char *text = g_strdup_printf("{'name':'ci','rules':[%s]}", rules);
    struct apply_result result = apply(state, create_token(text));
    char *id = g_strdup(result.token->token->id);
    apply_result_clear(&result);
    return id;
}

static uint64_t plan_id_of(Brood__Command *command)
{
    struct apply_result result;
    state_try(state, command, &result);
    uint64_t id = result.plan_id;
    apply_result_clear(&result);
    message_free(command);
    return id;
}

START_TEST(replicas_share_the_template_and_are_not_written_on_their_own)
{
    const struct service_record *web = state_service(state, "web");
    ck_assert_ptr_eq(state_child(state, "web-2")->spec, web->spec);
    ck_assert(web->revision == 1 && web->lineage.ran_well);
    REFUSED(put_child("web-1", "9"), CONFLICT);
    REFUSED(CHILD("web-1", REMOVE), CONFLICT);
    REFUSED(put_child("web", "9"), EXISTS);
    REFUSED(put_name("web", "10.0.0.1", 5000), EXISTS);
    REFUSED(apply_manifest("{'supervisor':'shop','children':[{'name':'web-1','command':['9']}]}"),
            CONFLICT);
}
END_TEST

START_TEST(a_rollback_covers_the_replicas_that_were_added_since)
{
    deploy(release(2, ""));
    uint64_t bad = current;
    deploy(WEB("'scale','count':4"));
    deploy(_i == 0 ? WEB("'rollback'") : deployment_request(bad, REQUEST(ROLLBACK)));
    expect_children("web-0=1 web-1=1 web-2=1 web-3=1");
    ck_assert_uint_eq(state_service(state, "web")->lineage.returns_to, 1);
    ck_assert_uint_eq(state_child(state, "web-3")->lineage.revision, 3);
}
END_TEST

START_TEST(a_second_rollback_does_not_return_to_what_the_first_took_back)
{
    deploy(release(2, "")), deploy(release(3, ""));
    deploy(WEB("'rollback'")), deploy(WEB("'rollback'"));
    expect_children("web-0=1 web-1=1 web-2=1");
    REFUSED(WEB("'rollback'"), CONFLICT);
    REFUSED(WEB("'rollback','revision':9"), NOT_FOUND);
    deploy(WEB("'rollback','revision':3"));
    expect_children("web-0=3 web-1=3 web-2=3");
}
END_TEST

START_TEST(a_rollback_keeps_the_secrets_that_were_changed_since)
{
    deploy(release(2, ""));
    uint64_t bad = current;
    deploy(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"));
    deploy(_i == 0 ? WEB("'rollback'") : deployment_request(bad, REQUEST(ROLLBACK)));
    expect_children("web-0=1new web-1=1new web-2=1new");
}
END_TEST

START_TEST(a_secret_that_breaks_the_first_replica_is_taken_back)
{
    DO(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'wrong'}}"));
    expect_children("web-0=1wrong web-1=1 web-2=1");
    bring_up("web-0"), crash("web-0"), settle();
    EXPECT("rolled_back: 1/done 1/skipped 1/skipped");
    expect_children("web-0=1 web-1=1 web-2=1");
    ck_assert_uint_eq(state_child(state, "web-1")->lineage.revision, 3);
}
END_TEST

START_TEST(a_rollout_goes_on_after_a_new_secret_or_count)
{
    DO(release(2, ""));
    uint64_t rollout = current;
    pass("web-0");
    DO(WEB("'scale','count':4"));
    EXPECT("running: 2/done 2/starting 1/waiting 2/starting");
    deploy(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"));
    ck_assert_uint_eq(current, rollout);
    expect_children("web-0=2new web-1=2new web-2=2new web-3=2new");
}
END_TEST

START_TEST(a_new_secret_of_a_child_neither_ends_its_rollout_nor_makes_it_good)
{
    DO(put_child("db", "1"));
    DO(apply_manifest(
        "{'update':{'on_failure':'pause'},'children':[{'name':'db','command':['2']}]}"));
    bring_up("db"), crash("db");
    if (_i == 1) DO(deployment_request(current, REQUEST(ABORT)));
    Brood__Command *put = put_child("db", "2");
    message_free(put->put_child->spec);
    put->put_child->spec = message_of(&brood__child_spec__descriptor,
                                      "{'name':'db','command':['2'],'secrets':{'KEY':'new'}}");
    DO(put);
    ck_assert(g_str_has_prefix(picture(), _i == 0 ? "paused" : "aborted"));
    DO(apply_manifest("{'update':{},'children':[{'name':'db','command':['3']}]}"));
    bring_up("db"), crash("db"), settle();
    expect_children("db=1new web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(the_last_good_revision_outlasts_any_number_of_bad_ones)
{
    for (int i = 0; i < LIMIT_GENERATIONS + 3; i++) {
        DO(release(10 + i, "'on_failure':'pause'"));
        bring_up("web-0"), crash("web-0");
        DO(deployment_request(current, REQUEST(ABORT)));
    }
    ck_assert(is_mixed());
    deploy(WEB("'rollback'"));
    expect_children("web-0=1 web-1=1 web-2=1");
    ck_assert(!is_mixed());
}
END_TEST

START_TEST(a_revision_ran_well_although_another_child_failed)
{
    DO(apply_manifest("{'supervisor':'shop','update':{'on_failure':'continue'},'children':["
                      "{'name':'web','count':3,'command':['2']},{'name':'x','command':['x']}]}"));
    bring_up("x"), crash("x"), settle();
    DO(release(3, ""));
    bring_up("web-0"), crash("web-0"), settle();
    expect_children("web-0=2 web-1=2 web-2=2 x=x");
}
END_TEST

START_TEST(a_long_run_is_recorded_before_its_process_ends)
{
    DO(release(2, "'max_parallel':0"));
    bring_up("web-0"), bring_up("web-1"), bring_up("web-2");
    DO(deployment_request(current, REQUEST(ABORT)));
    DO(at(_i == 0 ? 500000 : 700000, WEB("'stop'")));
    ck_assert_int_eq(state_service(state, "web")->lineage.ran_well, _i);
}
END_TEST

START_TEST(a_rollback_can_be_hurried)
{
    deploy(release(2, ""));
    DO(WEB("'rollback'"));
    EXPECT("running: 1/starting 2/waiting 2/waiting");
    DO(WEB("'rollback','pace':{'max_parallel':0,'stable_ms':0}"));
    bring_up("web-0"), bring_up("web-1"), bring_up("web-2");
    EXPECT("succeeded: 1/done 1/done 1/done");
}
END_TEST

START_TEST(a_manifest_returns_to_an_earlier_release)
{
    uint64_t first = current;
    REFUSED(deployment_request(first, REQUEST(ROLLBACK)), CONFLICT);
    deploy(
        apply_manifest("{'supervisor':'shop','update':{},'children':["
                       "{'name':'web','count':2,'command':['2']},{'name':'x','command':['x']}]}"));
    uint64_t second = current;
    deploy(apply_manifest(
        "{'supervisor':'shop','prune':true,'children':[{'name':'y','command':['y']}]}"));
    ck_assert_ptr_null(state_service(state, "web"));
    deploy(deployment_request(second, REQUEST(RESTORE)));
    expect_children("web-0=2 web-1=2 x=x");
    ck_assert_ptr_nonnull(state_service(state, "web")->update);
    deploy(deployment_request(first, REQUEST(RESTORE)));
    expect_children("web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(a_replica_without_a_node_does_not_hold_the_others_back)
{
    deploy(release(2, ""));
    DO(CHILD("web-2", RESTART));
    DO(report(state, "web-2", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-2", NULL));
    DO(_i == 0 ? WEB("'rollback'") : release(1, ""));
    DO(assign(state, "web-2", NULL));
    /* It takes the place of the first, which has none then. */
    DO(report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-0", NULL));
    ck_assert(!state_child(state, "web-1")->want_down);
    pass("web-2"), pass("web-1");
    EXPECT("failed: 1/failed 1/done 1/done");
    ck_assert(state_service(state, "web")->lineage.ran_well);
}
END_TEST

START_TEST(a_release_that_fits_no_node_takes_only_one_replica)
{
    DO(release(2, ""));
    DO(report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-0", NULL));
    EXPECT("running: 2/starting 1/waiting 1/waiting");
}
END_TEST

START_TEST(a_release_spares_the_last_replica_that_serves_and_a_rollback_does_not)
{
    deploy(web_with(2, "'count':2"));
    DO(CHILD("web-1", RESTART));
    DO(report(state, "web-1", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-1", NULL));
    DO(_i == 0 ? web_with(1, "'count':2") : WEB("'rollback'"));
    DO(assign(state, "web-1", NULL));
    ck_assert_int_eq(state_child(state, "web-0")->want_down, _i);
}
END_TEST

START_TEST(a_lower_count_removes_the_highest_replicas_without_prune)
{
    deploy(apply_manifest(
        "{'supervisor':'shop','children':[{'name':'web','count':1,'command':['1']}]}"));
    expect_children("web-0=1");
    ck_assert_uint_eq(state_service(state, "web")->revision, 1);
}
END_TEST

START_TEST(a_lower_count_keeps_a_replica_that_serves_in_the_place_of_a_broken_one)
{
    crash("web-0");
    DO(WEB("'scale','count':1"));
    crash("web-0");
    expect_children("web-0=1 web-1=1");
    DO(deployment_timeout(current, 0, state_revision(state)));
    DO(deployment_timeout(current, 0, state_revision(state)));
    ck_assert(g_str_has_prefix(picture(), "failed") && is_mixed());
    DO(WEB("'scale','count':1,'pace':{'max_parallel':0}"));
    expect_children("web-0=1");
}
END_TEST

START_TEST(a_lower_count_removes_a_replica_that_a_rollback_has_spared)
{
    DO(web_with(2, "'count':2"));
    DO(deployment_request(current, REQUEST(ROLLBACK)));
    DO(WEB("'scale','count':1"));
    settle();
    expect_children("web-0=1");
}
END_TEST

START_TEST(scaling_does_not_roll_out_what_was_aborted)
{
    DO(release(2, ""));
    pass("web-0"), bring_up("web-1");
    DO(deployment_request(current, REQUEST(ABORT)));
    REFUSED(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"), CONFLICT);
    deploy(WEB("'scale','count':4"));
    expect_children("web-0=2 web-1=2 web-2=1 web-3=2");
    ck_assert(!state_service(state, "web")->lineage.ran_well);
}
END_TEST

START_TEST(a_restart_goes_one_at_a_time_and_stops_at_a_failure)
{
    deploy(apply_manifest(
        "{'supervisor':'shop','children':[{'name':'web','count':3,'command':['1']}]}"));
    DO(WEB("'restart'"));
    EXPECT("running: 1/starting 1/waiting 1/waiting");
    ck_assert(state_child(state, "web-0")->want_down);
    pass("web-0"), bring_up("web-1"), crash("web-1");
    EXPECT("failed: 1/done 1/failed 1/skipped");
    ck_assert_uint_eq(state_service(state, "web")->revision, 1);
}
END_TEST

START_TEST(a_restart_waits_for_a_replica_that_has_gone_down_since_its_turn)
{
    DO(WEB("'restart'"));
    pass("web-0");
    DO(CHILD("web-0", RESTART));
    pass("web-1");
    EXPECT("running: 1/done 1/done 1/waiting");
    bring_up("web-0");
    EXPECT("running: 1/done 1/done 1/starting");
}
END_TEST

START_TEST(a_rollback_starts_a_replica_that_is_down_with_its_target)
{
    crash("web-1");
    DO(WEB("'rollback','revision':1"));
    ck_assert(state_child(state, "web-1")->want_down);
    settle();
    EXPECT("succeeded: 1/done");
}
END_TEST

START_TEST(canaries_wait_for_promotion)
{
    DO(release(2, "'canary':1,'max_parallel':2"));
    REFUSED(deployment_request(current, REQUEST(PROMOTE)), CONFLICT);
    settle();
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    REFUSED(deployment_request(current, REQUEST(RESUME)), CONFLICT);
    if (_i == 0) DO(deployment_request(current, REQUEST(PROMOTE)));
    else if (_i == 1) DO(WEB("'rollback'"));
    else crash("web-0");
    settle();
    EXPECT(_i == 0 ? "succeeded: 2/done 2/done 2/done" : "rolled_back: 1/done 1/skipped 1/skipped");
}
END_TEST

START_TEST(inherited_surge_replicas_allow_no_more_canaries)
{
    DO(release(2, "'start_first':true,'max_parallel':2"));
    bring_up("web-0.next"), pass("web-1.next");
    EXPECT("running: 2/starting 2/starting 1/waiting");
    DO(release(3, "'start_first':true,'max_parallel':2,'canary':1"));
    settle();
    EXPECT("paused: 3/done 2/waiting 1/waiting");
    deploy(deployment_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(a_rollback_that_interrupts_a_removal_keeps_the_policy)
{
    DO(apply_manifest("{'supervisor':'shop','update':{},'prune':true,'allow_empty':true,"
                      "'children':[]}"));
    expect_children("");
    DO(WEB("'rollback','revision':1"));
    ck_assert_ptr_nonnull(state_service(state, "web")->update);
}
END_TEST

START_TEST(a_stopped_replica_is_no_canary_and_holds_nothing_up)
{
    DO(CHILD("web-0", STOP));
    DO(apply_manifest("{'supervisor':'shop','update':{'canary':1},'children':["
                      "{'name':'web','count':3,'command':['2']},"
                      "{'name':'x','command':['x'],'after':{'web':'ready'}}]}"));
    settle();
    EXPECT("paused: 2/done 2/done 1/waiting -/waiting");
    deploy(deployment_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(what_comes_after_a_stopped_service_is_refused_at_once)
{
    DO(WEB("'stop'"));
    REFUSED(
        apply_manifest("{'supervisor':'shop','children':[{'name':'web','count':3,'command':['1']},"
                       "{'name':'x','command':['x'],'after':{'web':'ready'}}]}"),
        CONFLICT);
    deploy(release(2, ""));
    ck_assert(!state_service(state, "web")->lineage.ran_well);
    deploy(WEB("'scale','count':4"));
    ck_assert_int_eq(state_child(state, "web-3")->state, BROOD__CHILD_STATE__STOPPED);
}
END_TEST

START_TEST(the_time_to_stop_does_not_count_against_the_deadline)
{
    DO(web_with(2, "'count':3,'shutdown_ms':9000,'stop_delay_ms':1000"));
    ck_assert_uint_eq(deployment_grace_ms(state, state_deployment(state, current)), 10000);
    uint64_t before = state_revision(state);
    DO(report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    DO(deployment_timeout(current, 0, before));
    EXPECT("running: 2/starting 1/waiting 1/waiting");
}
END_TEST

START_TEST(a_child_becomes_a_service_and_back_with_its_secrets)
{
    deploy(web_with(1, "'secrets':{'KEY':'kept'}"));
    expect_children("web=1kept");
    ck_assert_ptr_null(state_service(state, "web"));
    DO(web_with(2, "'count':2"));
    expect_children("web=1kept web-0=2kept web-1=2kept");
    settle();
    expect_children("web-0=2kept web-1=2kept");
    deploy(WEB("'restart'"));
}
END_TEST

START_TEST(children_with_the_names_of_replicas_are_adopted_only_by_a_manifest)
{
    DO(apply_manifest("{'supervisor':'shop','children':[{'name':'web-3','command':['x']}]}"));
    settle();
    REFUSED(WEB("'scale','count':4"), EXISTS);
    deploy(web_with(1, "'count':4"));
    ck_assert_str_eq(state_child(state, "web-3")->spec->service, "web");
}
END_TEST

START_TEST(a_per_node_service_follows_its_nodes)
{
    deploy(apply_manifest("{'children':[{'name':'log','count':'per_node','command':['l']}]}"));
    DO(register_node("n2", "n2", "boot"));
    ck_assert_str_eq(state_child(state, "log-n2")->rare->pinned_node, "n2");
    DO(NODE("n2", LOST));
    ck_assert_ptr_null(state_child(state, "log-n2"));
    Brood__Command *drain = NODE("n1", DRAIN);
    MESSAGE_SET(drain->node_change, force, true);
    DO(drain);
    static const char *const replicas[] = {"web-0", "web-1", "web-2"};
    for (size_t i = 0; i < G_N_ELEMENTS(replicas); i++) {
        ck_assert(!state_child(state, "log-n1")->removing);
        DO(report(state, replicas[i], BROOD__CHILD_STATE__STOPPED, true));
    }
    ck_assert(state_child(state, "log-n1")->removing);
    DO(NODE("n1", UNDRAIN));
    ck_assert(!state_child(state, "log-n1")->removing);
}
END_TEST

START_TEST(a_name_that_is_being_removed_can_be_created_again)
{
    uint64_t epoch = state_child(state, "web-0")->epoch;
    DO(WEB("'remove'"));
    DO(_i == 0 ? release(2, "") : put_child("web-0", "2"));
    const struct child_record *child = state_child(state, "web-0");
    ck_assert(!child->removing && child->want_down && child->epoch == epoch);
    bring_up("web-0");
    ck_assert(child_is_up(state_child(state, "web-0")));
}
END_TEST

START_TEST(a_plan_id_binds_the_content)
{
    Brood__Command *others[] = {release(3, ""), release(2, "'max_parallel':0"),
                                web_with(2, "'count':1")};
    uint64_t reviewed = plan_id_of(release(2, ""));
    for (size_t i = 0; i < G_N_ELEMENTS(others); i++) {
        MESSAGE_SET(others[i]->apply_manifest, if_plan, reviewed);
        REFUSED(others[i], PRECONDITION);
    }
    Brood__Command *same = release(2, "");
    MESSAGE_SET(same->apply_manifest, if_plan, reviewed);
    DO(same);
}
END_TEST

START_TEST(siblings_have_the_order_of_the_manifest_whenever_they_are_created)
{
    deploy(apply_manifest("{'supervisor':'chain','strategy':'rest_for_one','children':["
                          "{'name':'a','command':['a']},"
                          "{'name':'b','count':1,'command':['b'],'after':{'a':'ready'}},"
                          "{'name':'c','command':['c']}]}"));
    DO(report_spent(state, "b-0"));
    ck_assert(state_child(state, "c")->want_down && !state_child(state, "a")->want_down);
}
END_TEST

START_TEST(a_token_needs_the_rights_for_the_revision_that_it_returns_to)
{
    deploy(web_with(2, "'count':3,'user':'www'"));
    g_autofree char *ci = token_with("{'right':'deploy','scope':'supervisor:shop','users':['www']},"
                                     "{'right':'operate','scope':'all'}");
    deploy(by_token(ci, WEB("'scale','count':2")));
    REFUSED(by_token(ci, WEB("'rollback'")), FORBIDDEN);
    deploy(apply_manifest("{'children':[{'name':'db','count':1,'user':'www','command':['d']}]}"));
    DO(by_token(ci, service_request("{'name':'db','kind':'restart'}")));
    static const char *const writes[] = {"'remove'", "'scale','count':0", "'rollback','revision':1",
                                         "'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"};
    for (size_t i = 0; i < G_N_ELEMENTS(writes); i++)
        REFUSED(by_token(ci, service_request("{'name':'db','kind':%s}", writes[i])), FORBIDDEN);
    DO(put_child("own-0", "x"));
    REFUSED(by_token(ci, apply_manifest("{'supervisor':'shop','adopt':true,'children':["
                                        "{'name':'own','count':1,'user':'www','command':['x']}]}")),
            FORBIDDEN);
}
END_TEST

#define SHOP_AS_ROOT "{'right':'deploy','scope':'supervisor:shop','users':['root']}"

static void expect_reason(const char *words)
{
    const char *reason = state_deployment(state, current)->head->reason;
    ck_assert_msg(strstr(reason, words) != NULL, "%s", reason);
}

START_TEST(a_rollout_pauses_when_its_token_is_revoked_and_another_resumes_it)
{
    g_autofree char *ci = token_with(SHOP_AS_ROOT);
    DO(by_token(ci, web_with(2, "'count':3")));
    DO(revoke_token(ci));
    pass("web-0");
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    expect_reason("has been revoked");

    g_autofree char *next = token_with(SHOP_AS_ROOT);
    DO(by_token(next, deployment_request(current, REQUEST(RESUME))));
    EXPECT("running: 2/done 2/starting 1/waiting");
    DO(revoke_token(next));
    EXPECT("paused: 2/done 2/starting 1/waiting");
    deploy(deployment_request(current, REQUEST(RESUME)));
}
END_TEST

START_TEST(a_rollout_pauses_before_its_first_write_after_its_token_has_expired)
{
    DO(create_token("{'name':'ci','ttl_ms':60000,'rules':[" SHOP_AS_ROOT "]}"));
    g_autofree char *ci = g_strdup(state_token_after(state, NULL)->token->id);
    DO(by_token(ci, web_with(2, "'count':3")));
    bring_up("web-0");
    DO(at(MUCH_LATER_MS, deployment_timeout(current, state_revision(state), 0)));
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    expect_reason("has expired");
}
END_TEST

/* After its last write it is only watched, but a failure would make it write again. */
START_TEST(a_rollout_without_its_token_may_succeed_but_does_not_roll_back)
{
    g_autofree char *ci = token_with(SHOP_AS_ROOT);
    DO(by_token(ci, release(2, "'on_failure':'rollback','max_failures':1")));
    pass("web-0"), pass("web-1"), bring_up("web-2");
    DO(revoke_token(ci));
    if (_i == 0) pass("web-2");
    else crash("web-2");
    EXPECT(_i == 0 ? "succeeded: 2/done 2/done 2/done" : "paused: 2/done 2/done 2/failed");
}
END_TEST

START_TEST(a_policy_whose_defaults_are_written_out_is_no_change)
{
    deploy(web_with(1, "'count':2"));
    for (int max_parallel = 1; max_parallel <= 2; max_parallel++) {
        struct apply_result result = apply(
            state, apply_manifest("{'supervisor':'shop','update':{'max_parallel':%d,'canary':0},"
                                  "'children':[{'name':'web','command':['1'],'count':2}]}",
                                  max_parallel));
        const Brood__PlanStep *step = result.plan->pdata[0];
        ck_assert_str_eq(step->action, max_parallel == 1 ? "none" : "update");
        apply_result_clear(&result);
    }
}
END_TEST

START_TEST(a_long_run_is_recorded_while_per_node_replicas_are_removed)
{
    DO(register_node("n2", "n2", "boot"));
    DO(apply_manifest("{'children':[{'name':'log','count':'per_node','command':['l']},"
                      "{'name':'mon','count':'per_node','command':['m']}]}"));
    DO(assign(state, "log-n2", "n2"));
    bring_up("log-n2");
    DO(deployment_request(current, REQUEST(ABORT)));
    DO(at(MUCH_LATER_MS, NODE("n2", DRAIN)));
    ck_assert(state_service(state, "log")->lineage.ran_well);
    ck_assert_ptr_null(state_child(state, "mon-n2"));
}
END_TEST

START_TEST(a_child_that_replaces_a_service_does_not_share_its_good_run)
{
    DO(web_with(2, "'groups':[]"));
    bring_up("web");
    DO(deployment_request(current, REQUEST(PAUSE)));
    DO(at(MUCH_LATER_MS, report(state, "web", BROOD__CHILD_STATE__BACKOFF, false)));
    ck_assert(!state_child(state, "web")->lineage.ran_well);
}
END_TEST

START_TEST(a_per_node_replica_is_not_created_for_a_node_that_was_lost_while_it_waited)
{
    DO(register_node("n2", "n2", "boot"));
    DO(apply_manifest(
        "{'children':[{'name':'db','command':['d']},"
        "{'name':'log','count':'per_node','after':{'db':'ready'},'command':['l']}]}"));
    DO(NODE("n2", LOST));
    pass("db");
    ck_assert_ptr_null(state_child(state, "log-n2"));
    pass("log-n1");
    EXPECT("succeeded: d/done l/done");
}
END_TEST

START_TEST(what_was_skipped_is_deployed_once_the_failed_replica_is_scaled_away)
{
    DO(apply_manifest("{'update':{'on_failure':'continue'},'children':["
                      "{'name':'db','count':2,'command':['d']},"
                      "{'name':'app','after':{'db':'ready'},'command':['a']}]}"));
    bring_up("db-1"), crash("db-1");
    EXPECT("running: d/starting d/failed -/skipped");
    deploy(service_request("{'name':'db','kind':'scale','count':1}"));
    ck_assert_ptr_nonnull(state_child(state, "app"));
}
END_TEST

START_TEST(a_forced_scale_does_not_lift_the_budget_of_a_rollout)
{
    DO(release(2, ""));
    REFUSED(WEB("'scale','count':4,'pace':{'max_parallel':0}"), CONFLICT);
    DO(WEB("'scale','count':4,'pace':{}"));
    expect_children("web-0=2 web-1=1 web-2=1 web-3=2");
}
END_TEST

START_TEST(pruning_removes_both_a_service_and_the_child_of_its_name)
{
    DO(web_with(2, "'groups':[]"));
    DO(deployment_request(current, REQUEST(ABORT)));
    deploy(apply_manifest("{'supervisor':'shop','prune':true,'children':"
                          "[{'name':'db','command':['d']}]}"));
    expect_children("db=d");
}
END_TEST

START_TEST(a_rollback_is_refused_if_a_name_that_it_needs_is_taken)
{
    if (_i == 0) {
        deploy(web_with(2, "'count':2"));
        DO(put_child("web-2", "x"));
        REFUSED(deployment_request(current, REQUEST(ROLLBACK)), EXISTS);
        return;
    }
    deploy(apply_manifest("{'supervisor':'s','children':[{'name':'db-0','command':['1']}]}"));
    uint64_t first = current;
    deploy(
        apply_manifest("{'supervisor':'s','children':[{'name':'db','count':1,'command':['2']}]}"));
    REFUSED(deployment_request(first, REQUEST(RESTORE)), CONFLICT);
}
END_TEST

START_TEST(a_step_that_finishes_a_download_waits_for_the_name_of_its_surge_replica)
{
    DO(apply_manifest("{'supervisor':'shop','update':{'start_first':true},'children':"
                      "[{'name':'web','count':3,'command':['2'],"
                      "'artifacts':[{'url':'http://files/app','sha256':'%064d'}]}]}",
                      0));
    pass("web-0.next");
    ck_assert_ptr_nonnull(state_child(state, "web-0")->prefetch);
    DO(deployment_request(current, REQUEST(ABORT)));
    bring_up("web-0.next");
    DO(put_child("web-0.next", "x"));
    DO(WEB("'scale','count':4"));
    EXPECT("running: 2/waiting 2/starting");
}
END_TEST

START_TEST(a_restart_does_not_serve_what_was_aborted_from_a_surge_replica)
{
    DO(release(2, "'start_first':true"));
    DO(deployment_request(current, REQUEST(ABORT)));
    DO(WEB("'restart'"));
    expect_children("web-0=1 web-0.next=1 web-1=1 web-2=1");
    ck_assert_uint_eq(state_child(state, "web-0.next")->lineage.revision, 1);
}
END_TEST

START_TEST(a_stopped_service_is_still_stopped_when_a_rollback_creates_it_again)
{
    DO(WEB("'stop'"));
    deploy(apply_manifest("{'supervisor':'shop','prune':true,'allow_empty':true,'children':[]}"));
    deploy(deployment_request(current, REQUEST(ROLLBACK)));
    ck_assert(state_service(state, "web")->stopped);
    ck_assert_int_eq(state_child(state, "web-0")->desired, BROOD__DESIRED__DESIRED_STOPPED);
}
END_TEST

START_TEST(a_rollback_does_not_stop_replicas_of_a_service_that_was_started_since)
{
    DO(WEB("'stop'"));
    bring_up("web-2");
    DO(apply_manifest("{'supervisor':'shop','update':{},'children':[{'name':'db','command':['d']},"
                      "{'name':'web','count':2,'command':['1']}]}"));
    DO(WEB("'start'"));
    DO(deployment_request(current, REQUEST(ROLLBACK)));
    ck_assert_int_eq(state_child(state, "web-2")->desired, BROOD__DESIRED__DESIRED_RUNNING);
}
END_TEST

START_TEST(a_repeated_rollback_does_not_bring_a_secret_back)
{
    deploy(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'leaked'}}"));
    deploy(release(2, ""));
    deploy(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"));
    deploy(WEB("'rollback','revision':2")), deploy(WEB("'rollback','revision':2"));
    expect_children("web-0=1new web-1=1new web-2=1new");
}
END_TEST

START_TEST(a_secret_that_joins_a_release_is_taken_back_only_if_that_fails)
{
    DO(release(2, ""));
    DO(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"));
    bring_up("web-0");
    if (_i == 0) crash("web-0");
    else DO(WEB("'rollback'"));
    settle();
    expect_children(_i == 0 ? "web-0=1 web-1=1 web-2=1" : "web-0=1new web-1=1new web-2=1new");
}
END_TEST

START_TEST(a_replica_that_has_failed_does_not_let_a_surplus_one_go_when_it_is_up_for_a_moment)
{
    crash("web-0");
    DO(WEB("'scale','count':1"));
    crash("web-0");
    DO(report(state, "web-0", BROOD__CHILD_STATE__RUNNING, false));
    expect_children("web-0=1 web-1=1");
}
END_TEST

START_TEST(only_a_count_of_zero_removes_every_replica_that_serves)
{
    DO(CHILD("web-0", STOP));
    REFUSED(WEB("'scale','count':1"), CONFLICT);
    REFUSED(web_with(1, "'count':'per_node','placement':{'require':['zone == none']}"), CONFLICT);
    deploy(WEB("'scale','count':0"));
    REFUSED(deployment_request(current, REQUEST(ROLLBACK)), CONFLICT);
}
END_TEST

START_TEST(the_old_replicas_that_a_lower_count_removes_wait_for_the_promotion)
{
    DO(apply_manifest("{'supervisor':'shop','update':{'canary':1},'children':["
                      "{'name':'web','count':1,'command':['2']}]}"));
    settle();
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    deploy(deployment_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(a_per_node_service_keeps_a_canary_and_its_replicas_while_it_awaits_promotion)
{
    DO(register_node("a", "a", "boot"));
    DO(register_node("o", "o", "boot"));
    for (int i = 1; i <= 2; i++) {
        DO(apply_manifest("{'update':{'canary':1},'children':["
                          "{'name':'log','count':'per_node','command':['%d']}]}",
                          i));
        settle();
    }
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    DO(NODE("a", LOST));
    settle();
    DO(register_node("a", "a", "boot"));
    EXPECT("paused: 1/waiting 2/done 1/waiting");
    ck_assert_uint_eq(state_child(state, "log-a")->lineage.revision, 1);
    deploy(deployment_request(current, REQUEST(PROMOTE)));
    EXPECT("succeeded: 2/done 2/done 2/done");
}
END_TEST

START_TEST(stopping_a_service_during_its_first_rollout_does_not_remove_it)
{
    DO(apply_manifest("{'update':{},'children':[{'name':'new','count':1,'command':['1']}]}"));
    DO(service_request("{'name':'new','kind':'stop'}"));
    ck_assert(g_str_has_prefix(picture(), "aborted") && state_service(state, "new")->stopped);
}
END_TEST

START_TEST(a_replica_that_a_rollback_no_longer_deletes_counts_for_the_budget)
{
    DO(web_with(2, "'count':2"));
    pass("web-0"), bring_up("web-1");
    DO(WEB("'rollback'"));
    crash("web-2"), pass("web-0");
    ck_assert(!state_child(state, "web-1")->want_down);
}
END_TEST

static void add_token_tests(TCase *tests)
{
    tcase_add_test(tests, a_rollout_pauses_when_its_token_is_revoked_and_another_resumes_it);
    tcase_add_test(tests, a_rollout_pauses_before_its_first_write_after_its_token_has_expired);
    tcase_add_loop_test(tests, a_rollout_without_its_token_may_succeed_but_does_not_roll_back, 0,
                        2);
    tcase_add_test(tests, a_token_needs_the_rights_for_the_revision_that_it_returns_to);
}

Suite *suite_services(void)
{
    Suite *suite = suite_create("services");
    TCase *tests = tcase_create("services");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, replicas_share_the_template_and_are_not_written_on_their_own);
    tcase_add_loop_test(tests, a_rollback_covers_the_replicas_that_were_added_since, 0, 2);
    tcase_add_test(tests, a_second_rollback_does_not_return_to_what_the_first_took_back);
    tcase_add_loop_test(tests, a_rollback_keeps_the_secrets_that_were_changed_since, 0, 2);
    tcase_add_test(tests, a_policy_whose_defaults_are_written_out_is_no_change);
    tcase_add_test(tests, a_secret_that_breaks_the_first_replica_is_taken_back);
    tcase_add_test(tests, a_rollout_goes_on_after_a_new_secret_or_count);
    tcase_add_loop_test(tests, a_new_secret_of_a_child_neither_ends_its_rollout_nor_makes_it_good,
                        0, 2);
    tcase_add_test(tests, the_last_good_revision_outlasts_any_number_of_bad_ones);
    tcase_add_test(tests, a_revision_ran_well_although_another_child_failed);
    tcase_add_loop_test(tests, a_long_run_is_recorded_before_its_process_ends, 0, 2);
    tcase_add_test(tests, a_rollback_can_be_hurried);
    tcase_add_test(tests, a_manifest_returns_to_an_earlier_release);
    tcase_add_loop_test(tests, a_replica_without_a_node_does_not_hold_the_others_back, 0, 2);
    tcase_add_test(tests, a_release_that_fits_no_node_takes_only_one_replica);
    tcase_add_loop_test(
        tests, a_release_spares_the_last_replica_that_serves_and_a_rollback_does_not, 0, 2);
    tcase_add_test(tests, a_lower_count_removes_the_highest_replicas_without_prune);
    tcase_add_test(tests, a_lower_count_keeps_a_replica_that_serves_in_the_place_of_a_broken_one);
    tcase_add_test(tests, a_lower_count_removes_a_replica_that_a_rollback_has_spared);
    tcase_add_test(tests, scaling_does_not_roll_out_what_was_aborted);
    tcase_add_test(tests, a_restart_goes_one_at_a_time_and_stops_at_a_failure);
    tcase_add_test(tests, a_restart_waits_for_a_replica_that_has_gone_down_since_its_turn);
    tcase_add_test(tests, a_rollback_starts_a_replica_that_is_down_with_its_target);
    tcase_add_loop_test(tests, canaries_wait_for_promotion, 0, 3);
    tcase_add_test(tests, inherited_surge_replicas_allow_no_more_canaries);
    tcase_add_test(tests, a_rollback_that_interrupts_a_removal_keeps_the_policy);
    tcase_add_test(tests, a_stopped_replica_is_no_canary_and_holds_nothing_up);
    tcase_add_test(tests, what_comes_after_a_stopped_service_is_refused_at_once);
    tcase_add_test(tests, the_time_to_stop_does_not_count_against_the_deadline);
    tcase_add_test(tests, a_child_becomes_a_service_and_back_with_its_secrets);
    tcase_add_test(tests, children_with_the_names_of_replicas_are_adopted_only_by_a_manifest);
    tcase_add_test(tests, a_per_node_service_follows_its_nodes);
    tcase_add_loop_test(tests, a_name_that_is_being_removed_can_be_created_again, 0, 2);
    tcase_add_test(tests, a_plan_id_binds_the_content);
    tcase_add_test(tests, siblings_have_the_order_of_the_manifest_whenever_they_are_created);
    tcase_add_test(tests, a_long_run_is_recorded_while_per_node_replicas_are_removed);
    tcase_add_test(tests, a_child_that_replaces_a_service_does_not_share_its_good_run);
    tcase_add_test(tests,
                   a_per_node_replica_is_not_created_for_a_node_that_was_lost_while_it_waited);
    tcase_add_test(tests, what_was_skipped_is_deployed_once_the_failed_replica_is_scaled_away);
    tcase_add_test(tests, a_forced_scale_does_not_lift_the_budget_of_a_rollout);
    tcase_add_test(tests, pruning_removes_both_a_service_and_the_child_of_its_name);
    tcase_add_loop_test(tests, a_rollback_is_refused_if_a_name_that_it_needs_is_taken, 0, 2);
    tcase_add_test(tests, a_step_that_finishes_a_download_waits_for_the_name_of_its_surge_replica);
    tcase_add_test(tests, a_restart_does_not_serve_what_was_aborted_from_a_surge_replica);
    tcase_add_test(tests, a_stopped_service_is_still_stopped_when_a_rollback_creates_it_again);
    tcase_add_test(tests, a_rollback_does_not_stop_replicas_of_a_service_that_was_started_since);
    tcase_add_test(tests, a_repeated_rollback_does_not_bring_a_secret_back);
    tcase_add_loop_test(tests, a_secret_that_joins_a_release_is_taken_back_only_if_that_fails, 0,
                        2);
    tcase_add_test(
        tests, a_replica_that_has_failed_does_not_let_a_surplus_one_go_when_it_is_up_for_a_moment);
    tcase_add_test(tests, only_a_count_of_zero_removes_every_replica_that_serves);
    tcase_add_test(tests, the_old_replicas_that_a_lower_count_removes_wait_for_the_promotion);
    tcase_add_test(tests,
                   a_per_node_service_keeps_a_canary_and_its_replicas_while_it_awaits_promotion);
    tcase_add_test(tests, stopping_a_service_during_its_first_rollout_does_not_remove_it);
    tcase_add_test(tests, a_replica_that_a_rollback_no_longer_deletes_counts_for_the_budget);
    add_token_tests(tests);
    suite_add_tcase(suite, tests);
    return suite;
}
