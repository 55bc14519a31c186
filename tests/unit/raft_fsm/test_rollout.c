/* Rollouts, command by command. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/workloads.h"
#include "tests/unit/raft_fsm/rollout_rig.h"
#include <string.h>

START_TEST(a_rollout_replaces_at_most_max_parallel_children_at_once)
{
    DO(release(2, "'max_parallel':2"));
    EXPECT("running: 2/starting 2/starting 1/waiting");
    bring_up("web-1");
    DO(rollout_timeout(current, state_index(state) - 1, 0));
    EXPECT("running: 2/starting 2/watching 1/waiting");
    pass("web-1");
    DO(rollout_timeout(current, 0, current)); /* decided before that progress */
    EXPECT("running: 2/starting 2/done 2/starting");
}
END_TEST

START_TEST(a_crash_of_the_old_generation_does_not_count_and_that_child_is_next)
{
    DO(release(2, ""));
    crash("web-0"), crash("web-2"), pass("web-0");
    EXPECT("running: 2/done 1/waiting 2/starting");
}
END_TEST

START_TEST(nothing_is_replaced_while_a_member_of_its_group_is_down)
{
    DO(put_child("other", "x"));
    DO(put_member("front", "other", false));
    DO(put_member("front", "web-2", false));
    DO(release(2, "'on_failure':'pause'"));
    pass("web-0"), pass("web-1");
    EXPECT("running: 2/done 2/done 1/waiting");
    ck_assert_str_eq(state_rollout(state, current)->head->reason,
                     "'web-2' is waiting until 'other' is ready");
    DO(rollout_timeout(current, 0, state_index(state)));
    EXPECT("paused: 2/done 2/done 1/failed");
    DO(rollout_request(current, REQUEST(RESUME)));
    bring_up("other");
    EXPECT("running: 2/done 2/done 2/starting");
}
END_TEST

START_TEST(a_member_that_is_down_takes_one_place_of_max_parallel)
{
    DO(put_child("other", "x"));
    DO(put_member("front", "other", false));
    DO(put_member("front", "web-0", false));
    DO(put_member("front", "web-1", false));
    DO(release(2, "'max_parallel':2"));
    EXPECT("running: 2/starting 1/waiting 2/starting");
}
END_TEST

static Brood__Command *release_with_artifact(const char *fields)
{
    return apply_manifest(
        "{'application':'shop',%s'children':[{'name':'web','count':3,'command':['2'],"
        "'artifacts':[{'url':'http://files/app','sha256':'%064d'}]}]}",
        fields, 0);
}

/* Until the peer is back, or the budget is lifted. An abort is not enough. */
START_TEST(a_peer_that_goes_down_during_a_download_holds_the_stop_back)
{
    DO(release_with_artifact("'update':{},"));
    DO(child_request("web-2", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    DO(report_fetched(state, "web-0", NULL));
    ck_assert(!state_child(state, "web-0")->want_down);
    if (_i == 0) {
        bring_up("web-2");
    } else {
        DO(rollout_request(current, REQUEST(ABORT)));
        DO(report_fetched(state, "web-0", NULL));
        ck_assert(!state_child(state, "web-0")->want_down);
        DO(release_with_artifact("'update':{'max_parallel':0},"));
    }
    ck_assert(state_child(state, "web-0")->want_down);
}
END_TEST

START_TEST(a_download_that_ends_after_a_failed_rollout_restarts_nothing)
{
    static const char *const names[] = {"web-0", "web-1", "web-2"};
    DO(release_with_artifact("'update':{'on_failure':'continue'},"));
    for (size_t i = 0; i < 3; i++)
        DO(report_fetched(state, names[i], "HTTP status 503"));
    EXPECT("failed: 2/failed 2/failed 2/failed");
    for (size_t i = 0; i < 3; i++)
        DO(report_fetched(state, names[i], NULL));
    DO(release_with_artifact("'update':{'on_failure':'continue'},"));
    for (size_t turn = 0; turn < 3; turn++) {
        for (size_t i = 0; i < 3; i++)
            ck_assert_int_eq(state_child(state, names[i])->want_down, i == turn);
        pass(names[turn]);
    }
    EXPECT("succeeded: 2/done 2/done 2/done");
}
END_TEST

START_TEST(a_child_that_has_passed_and_then_dies_turns_the_rollout_back)
{
    DO(release(2, ""));
    pass("web-0"), bring_up("web-1"), crash("web-0");
    EXPECT("running: 1/starting 2/waiting 1/skipped");
    pass("web-0"), pass("web-1");
    EXPECT("rolled_back: 1/done 1/done 1/skipped");
}
END_TEST

START_TEST(the_child_that_crashed_returns_first_although_it_is_up_again)
{
    DO(release(2, ""));
    pass("web-0"), bring_up("web-1");
    DO(report(state, "web-1", BROOD__CHILD_STATE__RUNNING, false));
    EXPECT("running: 2/waiting 1/starting 1/skipped");
}
END_TEST

START_TEST(a_restart_begins_the_stable_time_again)
{
    DO(release(2, "'max_failures':2"));
    bring_up("web-0");
    uint64_t seen = state_index(state);
    DO(report(state, "web-0", BROOD__CHILD_STATE__RUNNING, false));
    DO(rollout_timeout(current, seen, 0));
    EXPECT("running: 2/watching 1/waiting 1/waiting");
}
END_TEST

START_TEST(a_failed_rollback_does_not_stop_running_replicas)
{
    DO(release(2, ""));
    pass("web-0"), bring_up("web-1"), crash("web-1"), bring_up("web-1"), crash("web-1");
    EXPECT("failed: 2/skipped 1/failed 1/skipped");
    ck_assert(!state_child(state, "web-0")->want_down);
}
END_TEST

/* In the second round, the broken replica happens to be up. */
START_TEST(a_repeated_rollback_does_not_stop_running_replicas)
{
    DO(release(2, ""));
    pass("web-0"), bring_up("web-1"), crash("web-1"), bring_up("web-1"), crash("web-1");
    EXPECT("failed: 2/skipped 1/failed 1/skipped");
    if (_i == 1) DO(report(state, "web-1", BROOD__CHILD_STATE__RUNNING, false));
    DO(rollback_request("shop", 0));
    ck_assert(!state_child(state, "web-0")->want_down);
    bring_up("web-1"), crash("web-1");
    ck_assert_int_eq(state_rollout(state, current)->head->state, ROLLOUT(FAILED));
    ck_assert(child_serves(state_child(state, "web-0")));
}
END_TEST

/* Superseded while it is active, or aborted before. */
START_TEST(a_rollback_skips_an_unfinished_release)
{
    DO(release(2, ""));
    pass("web-0"), bring_up("web-1");
    if (_i == 1) DO(rollout_request(current, REQUEST(ABORT)));
    DO(release(3, ""));
    bring_up("web-0"), crash("web-0"), pass("web-0"), pass("web-1");
    EXPECT("rolled_back: 1/done 1/done 1/skipped");
}
END_TEST

START_TEST(an_equal_manifest_joins_a_rollout_and_a_child_write_supersedes_it)
{
    uint64_t first = current;
    DO(release(1, ""));
    ck_assert_uint_eq(current, first);
    DO(release(2, ""));
    DO(rollout_request(current, REQUEST(PAUSE)));
    pass("web-0");
    DO(release(2, ""));
    EXPECT("paused: 2/done 1/waiting 1/waiting");

    DO(put_child("a", "1"));
    DO(put_child("b", "1"));
    DO(apply_manifest(
        "{'update':{},'children':[{'name':'a','command':['2']},{'name':'b','command':['2']}]}"));
    DO(adopting(put_child("b", "9")));
    EXPECT("aborted: 2/starting 9/skipped");
    ck_assert_int_eq(ask(rollout_request(current, REQUEST(RESUME))), FAULT_CONFLICT);
    ck_assert_int_eq(ask(rollout_request(current, REQUEST(ROLLBACK))), FAULT_CONFLICT);
}
END_TEST

START_TEST(the_former_manifest_ends_a_rollout_that_has_not_changed_a_child_yet)
{
    DO(release(2, "'start_first':true"));
    uint64_t reverted = current;
    DO(release(1, ""));
    ck_assert(state_rollout(state, reverted)->head->state == ROLLOUT(ABORTED));

    DO(apply_manifest(
        "{'application':'shop','children':[{'name':'job','restart':'temporary','command':['j']},"
        "{'name':'late','command':['l'],'after':{'job':'completed'}}]}"));
    reverted = current;
    DO(apply_manifest("{'application':'shop','prune':true,'children':[{'name':'web','count':3,'"
                      "command':['1']}]}"));
    ck_assert(state_rollout(state, reverted)->head->state == ROLLOUT(ABORTED));
}
END_TEST

START_TEST(a_broken_release_fails_each_time_that_it_is_applied)
{
    for (int i = 0; i < 2; i++) {
        DO(release(2, "'on_failure':'continue'"));
        bring_up("web-0"), crash("web-0"), pass("web-1"), pass("web-2");
        EXPECT("failed: 2/failed 2/done 2/done");
    }
}
END_TEST

START_TEST(a_broken_surge_replica_never_touches_its_child)
{
    DO(release(2, "'start_first':true"));
    bring_up("web-0.next"), crash("web-0.next");
    EXPECT("rolled_back: 1/skipped 1/skipped 1/skipped");
    ck_assert(state_child(state, "web-0.next")->removing);
    ck_assert_uint_eq(state_child(state, "web-0")->generation, 1);
}
END_TEST

START_TEST(a_job_comes_first_deletions_last_and_a_rollback_restores_all_but_the_job)
{
    DO(apply_manifest("{'application':'shop','max_restarts':9,'prune':true,'update':{},'children':["
                      "{'name':'job','restart':'temporary','command':['j']},"
                      "{'name':'web','count':2,'command':['2'],'after':{'job':'completed'}}]}"));
    pass("job");
    EXPECT("running: j/starting 1/waiting 1/waiting 1/waiting");
    complete("job");
    pass("web-0");
    EXPECT("running: j/done 2/done 2/starting 1/waiting");
    pass("web-1"), pass("web-2");
    EXPECT("succeeded: j/done 2/done 2/done -/done");
    uint64_t undone = current;
    DO(rollout_request(undone, REQUEST(ROLLBACK)));
    DO(rollout_request(undone, REQUEST(ROLLBACK)));
    pass("web-2"), pass("web-0"), pass("web-1");
    EXPECT("succeeded: 1/done 1/done 1/done");
    ck_assert_uint_eq(state_child(state, "job")->generation, 1);
    ck_assert(state_rollout(state, undone)->head->state == ROLLOUT(ROLLED_BACK));
    ck_assert(!state_supervisor(state, "shop")->spec->has_max_restarts);
}
END_TEST

START_TEST(prune_takes_the_children_of_its_applications_alone_and_no_job)
{
    DO(apply_manifest("{'application':'old','children':[{'name':'x','command':['x']},"
                      "{'name':'job','command':['j'],'restart':'temporary'}]}"));
    DO(apply_manifest("{'application':'kept','children':[{'name':'y','command':['y']}]}"));
    for (int confirmed = 0; confirmed <= 1; confirmed++)
        ck_assert_int_eq(
            ask(apply_manifest("{'prune':true,'allow_empty':%s,'manifests':["
                               "{'application':'new','children':[{'name':'z','command':['z']}]},"
                               "{'application':'old','children':[]}]}",
                               confirmed ? "true" : "false")),
            confirmed ? FAULT_NONE : FAULT_CONFLICT);
    pass("z");
    EXPECT("succeeded: z/done -/done");
    ck_assert_ptr_null(state_child(state, "x"));
    ck_assert(state_child(state, "y") != NULL && state_child(state, "job") != NULL);
    ck_assert_int_eq(
        ask(apply_manifest("{'application':'shop','children':[{'name':'y','command':['y']}]}")),
        FAULT_CONFLICT);
}
END_TEST

START_TEST(a_child_that_is_stopped_on_trial_has_failed_and_stays_stopped)
{
    DO(release(2, ""));
    bring_up("web-0");
    DO(child_request("web-0", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    EXPECT("rolled_back: 1/done 1/skipped 1/skipped");
    DO(release(2, ""));
    EXPECT("running: 2/done 2/starting 1/waiting");
}
END_TEST

START_TEST(a_transient_service_that_exits_with_success_has_failed)
{
    for (int i = 0; i < 2; i++) {
        DO(apply_manifest(
            "{'application':'shop','update':{'on_failure':'%s'},'children':["
            "{'name':'web','count':3,'command':['2'],'restart':'transient','ports':{'a':0}}]}",
            i == 0 ? "pause" : "rollback"));
        bring_up("web-0"), complete("web-0");
    }
    pass("web-0");
    EXPECT("rolled_back: 1/done 1/skipped 1/skipped");
}
END_TEST

START_TEST(a_transient_server_that_exits_within_the_stable_time_fails_a_rolling_restart)
{
    DO(apply_manifest(
        "{'application':'shop','update':{},'children':["
        "{'name':'web','count':3,'command':['2'],'restart':'transient','ports':{'a':0}}]}"));
    pass("web-0"), pass("web-1"), pass("web-2");
    DO(service_request("{'name':'web','kind':'restart'}"));
    bring_up("web-0"), complete("web-0");
    EXPECT("failed: 2/failed 2/skipped 2/skipped");
}
END_TEST

START_TEST(a_release_with_nothing_to_return_to_is_not_called_rolled_back)
{
    DO(apply_manifest("{'children':[{'name':'new','command':['1']}]}"));
    DO(apply_manifest("{'update':{'on_failure':'rollback','max_failures':1},"
                      "'children':[{'name':'new','command':['1']}]}"));
    bring_up("new"), crash("new");
    EXPECT("failed: 1/skipped");
}
END_TEST

START_TEST(a_rollback_can_be_repeated_until_its_release_is_back)
{
    DO(release(2, ""));
    pass("web-0"), pass("web-1"), pass("web-2");
    uint64_t undone = current;
    DO(rollout_request(undone, REQUEST(ROLLBACK)));
    pass("web-0"), pass("web-1"), pass("web-2");
    DO(rollout_request(undone, REQUEST(ROLLBACK)));
    DO(release(2, ""));
    ck_assert_int_eq(ask(rollout_request(undone, REQUEST(ROLLBACK))), FAULT_CONFLICT);
}
END_TEST

START_TEST(a_rollback_restarts_children_stopped_by_stop_all)
{
    DO(apply_manifest("{'application':'shop','max_restarts':0,'on_limit':'stop_all','update':{},"
                      "'children':[{'name':'web','count':3,'command':['2']}]}"));
    bring_up("web-0"), crash("web-0");
    ck_assert(state_child(state, "web-2")->want_down);
    pass("web-0"), pass("web-1"), pass("web-2");
    EXPECT("rolled_back: 1/done 1/done 1/done");
}
END_TEST

START_TEST(a_peer_that_is_down_does_not_block_the_child_that_it_comes_after)
{
    for (int i = 1; i <= 2; i++) {
        DO(apply_manifest("{'update':{},'children':[{'name':'a','command':['%d'],'groups':['g']},"
                          "{'name':'b','command':['%d'],'groups':['g'],'after':{'a':'ready'}}]}",
                          i, i));
        pass("a"), pass("b");
        if (i == 1) crash("b");
    }
    EXPECT("succeeded: 2/done 2/done");
}
END_TEST

START_TEST(a_surge_replica_serves_on_when_its_rollout_is_superseded)
{
    DO(release(2, "'start_first':true"));
    pass("web-0.next");
    DO(release(3, "'start_first':true"));
    EXPECT("running: 3/starting 1/waiting 1/waiting");
    ck_assert(!state_child(state, "web-0.next")->removing);
    pass("web-0");
    ck_assert(state_child(state, "web-0.next")->removing);
}
END_TEST

START_TEST(a_recovery_pauses_a_rollout)
{
    DO(release(2, ""));
    DO(era_command_new(state, 2000, NULL));
    EXPECT("paused: 2/starting 1/waiting 1/waiting");
}
END_TEST

START_TEST(rollouts_are_bounded)
{
    g_autofree char *large = g_strnfill(50000, 'x');
    for (unsigned i = 0; i <= LIMIT_ROLLOUTS_BYTES / 100000 + 2; i++)
        apply_code(state,
                   apply_manifest("{'children':[{'name':'a','command':['%u','%s']}]}", i, large));
    ck_assert_ptr_null(state_rollout(state, current));
    for (int i = 1; i <= LIMIT_ACTIVE_ROLLOUTS + 1; i++) /* first releases do not count */
        ck_assert_int_eq(
            apply_code(state, apply_manifest("{'children':[{'name':'a%d','command':['a']}]}", i)),
            FAULT_NONE);
    for (int i = 1; i <= LIMIT_ACTIVE_ROLLOUTS; i++)
        ck_assert_int_eq(
            apply_code(state, apply_manifest("{'children':[{'name':'a%d','command':['b']}]}", i)),
            i < LIMIT_ACTIVE_ROLLOUTS ? FAULT_NONE : FAULT_LIMIT);
}
END_TEST

#define PICK(random, ...)                                                                          \
    ((const char *[]){__VA_ARGS__})[g_rand_int_range(                                              \
        random, 0, (gint32)G_N_ELEMENTS(((const char *[]){__VA_ARGS__})))]

static Brood__Command *random_manifest(GRand *random)
{
    const char *policy = PICK(random, "", "'update':{},", "'update':{'start_first':true},",
                              "'update':{'start_first':true,'stable_ms':0,'on_failure':'pause'},",
                              "'update':{'max_parallel':2,'on_failure':'continue'},",
                              "'update':{'canary':1,'stable_ms':0},",
                              "'strategy':'one_for_all','update':{'stable_ms':0},",
                              "'max_restarts':0,'on_limit':'stop_all','update':{},",
                              "'strategy':'rest_for_one','max_restarts':0,'on_limit':'stop_all',");
    const char *after = PICK(random, "", "", "'job':'completed'", "'job':'completed'");
    const char *shape =
        PICK(random, "'web','count':0", "'web','count':1", "'web','count':2", "'web','count':3",
             "'web','count':3", "'web'", "'other'", "'web','count':'per_node'");
    return apply_manifest("{'application':'shop','prune':true,'adopt':true,%s'children':["
                          "{'name':%s,'command':['%d'],'after':{%s}},"
                          "{'name':'job','restart':'temporary','command':['j']}]}",
                          policy, shape, g_rand_int_range(random, 0, 3), after);
}

static const char *sealing_key; /* that of the leader; NULL: it has none */

static Brood__Command *random_service_request(GRand *random)
{
    if (g_rand_int_range(random, 0, 4) == 0) {
        Brood__Command *back = rollback_request(PICK(random, "web", "shop"), 0);
        Brood__RolloutRequest *request = back->rollout_request;
        if (g_rand_boolean(random))
            MESSAGE_SET(request, to, (uint64_t)g_rand_int_range(random, 1, 6));
        if (g_rand_int_range(random, 0, 4) == 0) MESSAGE_APPEND(request, only, g_strdup("web"));
        if (g_rand_int_range(random, 0, 4) == 0)
            request->pace = message_of(&brood__pace__descriptor, "{'max_parallel':0}");
        return back;
    }
    return service_request("{'name':'web','kind':%s}",
                           PICK(random, "'scale','count':1", "'scale','count':3", "'restart'",
                                "'stop'", "'start'", "'start'", "'remove'",
                                "'secrets','spec':{'name':'web','secrets':{'KEY':'one'}}",
                                "'secrets','spec':{'name':'web','secrets':{'KEY':'two'}}",
                                "'secrets','spec':{'name':'web','secrets':{'KEY':null}}"));
}

static Brood__Command *random_node_command(GRand *random)
{
    const char *node = PICK(random, "n1", "n2");
    switch (g_rand_int_range(random, 0, 6)) {
    case 0: return node_change(node, BROOD__NODE_CHANGE__KIND__LOST);
    case 1: return node_change(node, BROOD__NODE_CHANGE__KIND__DRAIN);
    case 2:
    case 3: return node_change(node, BROOD__NODE_CHANGE__KIND__UNCORDON);
    default: return register_node(node, node, "boot");
    }
}

/* The newest rollout, or one of the few before it. */
static Brood__Command *random_rollout_request(GRand *random)
{
    uint64_t number = current;
    for (int back = g_rand_int_range(random, -3, 3); back > 0 && number > 1; back--)
        while (--number > 1 && state_rollout(state, number) == NULL) {}
    return rollout_request(number, (Brood__RolloutRequest__Kind)g_rand_int_range(random, 0, 5));
}

static void random_move(GRand *random)
{
    const char *name = PICK(random, "web-0", "web-1", "web-2", "web-0.next", "web-1.next", "job",
                            "web", "web.next", "web-n1", "other");
    int dice = g_rand_int_range(random, 0, 140), kind = g_rand_int_range(random, 0, 4);
    if (dice < 6) ask(random_manifest(random));
    else if (dice < 10) ask(random_rollout_request(random));
    else if (dice < 25) ask(rollout_timeout(current, state_index(state), 0));
    else if (dice < 27) ask(rollout_timeout(current, 0, state_index(state)));
    else if (dice < 31) ask(report(state, name, BROOD__CHILD_STATE__BACKOFF, false));
    else if (dice < 34)
        ask(report(state, name, kind ? BROOD__CHILD_STATE__COMPLETED : BROOD__CHILD_STATE__FAILED,
                   true));
    else if (dice < 35) ask(report_spent(state, name));
    else if (dice < 36 && kind == 1)
        ask(workload_request("{'kind':'remove','applications':['shop']}"));
    else if (dice < 36) ask(kind ? put_child(name, "9") : delete_supervisor("shop"));
    else if (dice < 39)
        ask(child_request(name, (Brood__ChildRequest__Kind)(kind + dice % 2), NULL));
    else if (dice < 46) ask(sealed_by(sealing_key, random_service_request(random)));
    else if (dice < 49) ask(random_node_command(random));
    else if (dice < 52) ask(assign(state, name, NULL));
    else if (state_child(state, name) != NULL) bring_up(name);
}

/* The history says what a deployed workload wants, unless it is yet to be pruned. */
static void ck_recorded(const char *name)
{
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL || !workload->deployed) return;
    const struct release_entry *entry =
        application_entry(state_application_of(state, name), name, RELEASE_NOW);
    ck_assert_msg(entry != NULL && (entry->revision == NULL ||
                                    spec_equal(entry_spec(entry), workload->wanted->spec)),
                  "'%s' differs from its history after %s", name, picture());
}

START_TEST(a_rollout_ends_by_its_deadlines_after_random_events)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int i = 0; i < 300; i++) {
        random_move(random);
        ck_recorded("web");
        ck_recorded("other");
    }
    for (int i = 0; i < 20; i++)
        DO(rollout_timeout(current, state_index(state), state_index(state)));
    ck_assert_msg(!g_str_has_prefix(picture(), "running"), "%s", picture());
}
END_TEST

/* The course of random rollouts, with a re-seal after every few moves. For g_free. */
static char *course_with_reseals(guint32 seed, bool changes_key)
{
    static const char *const keys[] = {"FIRSTKEY", "OTHERKEY"};
    g_autoptr(GRand) random = g_rand_new_with_seed(seed);
    GString *course = g_string_new(NULL);
    sealing_key = keys[0];
    DO(sealed_by(sealing_key, service_request("{'name':'web','kind':'secrets','spec':"
                                              "{'name':'web','secrets':{'KEY':'first'}}}")));
    for (int round = 1; round <= 30; round++) {
        for (int i = 0; i < 5; i++)
            random_move(random);
        sealing_key = keys[changes_key ? round % 2 : 0];
        DO(reseal_stored(state, sealing_key));
        g_autoptr(GByteArray) bytes = bytes_of(state);
        const char *unused = sealing_key == keys[0] ? keys[1] : keys[0];
        ck_assert_ptr_null(memmem(bytes->data, bytes->len, unused, strlen(unused)));
        g_string_append_printf(course, "%s\n", picture());
    }
    sealing_key = NULL;
    return g_string_free(course, FALSE);
}

START_TEST(replacing_the_secrets_key_does_not_change_the_course_of_rollouts)
{
    g_autofree char *expected = course_with_reseals((guint32)_i, false);
    tear_down(), set_up();
    g_autofree char *found = course_with_reseals((guint32)_i, true);
    ck_assert(strcmp(found, expected) == 0);
}
END_TEST

START_TEST(a_request_of_a_rollout_for_a_missing_child_changes_nothing)
{
    g_autoptr(GByteArray) before = bytes_of(state);
    rollout_request_child(state, "web-3", BROOD__CHILD_REQUEST__KIND__RESTART);
    g_autoptr(GByteArray) after = bytes_of(state);
    ck_assert_uint_eq(after->len, before->len);
    ck_assert_mem_eq(after->data, before->data, before->len);
}
END_TEST

START_TEST(a_rollout_lists_a_limited_number_of_failing_children)
{
    DO(apply_manifest("{'update':{'max_parallel':0,'on_failure':'continue'},'children':["
                      "{'name':'api','count':%d,'command':['1']}]}",
                      LIMIT_FAILING + 1));
    DO(rollout_timeout(current, 0, state_index(state)));
    const struct rollout *rollout = state_rollout(state, current);
    ck_assert_uint_eq(rollout->by_state[STEP(FAILED)], LIMIT_FAILING + 1);
    ck_assert_uint_eq(rollout->head->n_failing, LIMIT_FAILING);
}
END_TEST

START_TEST(a_search_omits_the_steps_that_have_no_free_slot)
{
    DO(release(2, "'max_parallel':1"));
    const struct rollout *rollout = state_rollout(state, current);
    struct step_search search = steps_of_rollout(rollout, STEPS_WAITING);
    ck_assert_ptr_nonnull(steps_next(rollout, &search));
    search = steps_of_rollout(rollout, STEPS_WAITING);
    search.used_slots = 1;
    ck_assert_ptr_null(steps_next(rollout, &search));
}
END_TEST

START_TEST(if_index_detects_a_release_whose_steps_have_not_begun)
{
    const char *db = "{'name':'db','command':['1']}";
    const char *api = "{'name':'api','command':['1'],'after':{'db':'ready'}}";
    DO(apply_manifest("{'children':[%s]}", db));
    Brood__Command *stale = release(2, "");
    MESSAGE_SET(stale->apply_manifest, if_index, state_index(state));
    DO(apply_manifest("{'children':[%s,%s]}", db, api));
    ck_assert_ptr_null(state_child(state, "api"));
    ck_assert_int_eq(ask(stale), FAULT_PRECONDITION);
}
END_TEST

Suite *suite_rollout(void)
{
    Suite *suite = suite_create("rollout");
    TCase *tests = tcase_create("rollout");
    const char *seeds = g_getenv("ROLLOUT_SEEDS");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_rollout_replaces_at_most_max_parallel_children_at_once);
    tcase_add_test(tests, a_crash_of_the_old_generation_does_not_count_and_that_child_is_next);
    tcase_add_test(tests, a_member_that_is_down_takes_one_place_of_max_parallel);
    tcase_add_test(tests, nothing_is_replaced_while_a_member_of_its_group_is_down);
    tcase_add_loop_test(tests, a_peer_that_goes_down_during_a_download_holds_the_stop_back, 0, 2);
    tcase_add_test(tests, a_download_that_ends_after_a_failed_rollout_restarts_nothing);
    tcase_add_test(tests, a_child_that_has_passed_and_then_dies_turns_the_rollout_back);
    tcase_add_test(tests, the_child_that_crashed_returns_first_although_it_is_up_again);
    tcase_add_test(tests, a_restart_begins_the_stable_time_again);
    tcase_add_test(tests, a_failed_rollback_does_not_stop_running_replicas);
    tcase_add_loop_test(tests, a_repeated_rollback_does_not_stop_running_replicas, 0, 2);
    tcase_add_loop_test(tests, a_rollback_skips_an_unfinished_release, 0, 2);
    tcase_add_test(tests, an_equal_manifest_joins_a_rollout_and_a_child_write_supersedes_it);
    tcase_add_test(tests, the_former_manifest_ends_a_rollout_that_has_not_changed_a_child_yet);
    tcase_add_test(tests, a_broken_release_fails_each_time_that_it_is_applied);
    tcase_add_test(tests, a_broken_surge_replica_never_touches_its_child);
    tcase_add_test(tests, a_job_comes_first_deletions_last_and_a_rollback_restores_all_but_the_job);
    tcase_add_test(tests, prune_takes_the_children_of_its_applications_alone_and_no_job);
    tcase_add_test(tests, a_child_that_is_stopped_on_trial_has_failed_and_stays_stopped);
    tcase_add_test(tests, a_transient_service_that_exits_with_success_has_failed);
    tcase_add_test(tests,
                   a_transient_server_that_exits_within_the_stable_time_fails_a_rolling_restart);
    tcase_add_test(tests, a_release_with_nothing_to_return_to_is_not_called_rolled_back);
    tcase_add_test(tests, a_rollback_can_be_repeated_until_its_release_is_back);
    tcase_add_test(tests, a_rollback_restarts_children_stopped_by_stop_all);
    tcase_add_test(tests, a_peer_that_is_down_does_not_block_the_child_that_it_comes_after);
    tcase_add_test(tests, a_surge_replica_serves_on_when_its_rollout_is_superseded);
    tcase_add_test(tests, a_recovery_pauses_a_rollout);
    tcase_add_test(tests, rollouts_are_bounded);
    tcase_add_loop_test(tests, a_rollout_ends_by_its_deadlines_after_random_events, 0,
                        seeds != NULL ? atoi(seeds) : seed_count(15));
    tcase_add_loop_test(tests, replacing_the_secrets_key_does_not_change_the_course_of_rollouts, 0,
                        seeds != NULL ? atoi(seeds) : seed_count(5));
    tcase_add_test(tests, a_request_of_a_rollout_for_a_missing_child_changes_nothing);
    tcase_add_test(tests, a_rollout_lists_a_limited_number_of_failing_children);
    tcase_add_test(tests, a_search_omits_the_steps_that_have_no_free_slot);
    tcase_add_test(tests, if_index_detects_a_release_whose_steps_have_not_begun);
    suite_add_tcase(suite, tests);
    return suite;
}
