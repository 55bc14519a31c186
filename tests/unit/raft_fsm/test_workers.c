/* The workers of an on-demand service, where they meet releases. */
#include "lib/base/message.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/workloads.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define ON_DEMAND "'count':'on_demand','channel':true,'handoff_timeout_ms':5000"
#define API "{'name':'api','count':1,'command':['%d']}"
#define CANARY ON_DEMAND ",'update':{'canary':1}"

static const char *name_of(const char *key)
{
    g_autofree char *name = key_name("web", key);
    return g_intern_string(name);
}

/* Awake or asleep. Valid until the next call. */
static const struct child_record *worker(const char *key)
{
    static struct child_record *last;
    child_unref(last);
    last = state_child_or_sleeper(state, name_of(key));
    return last;
}

static void wake(const char *key)
{
    DO(key_request(key, false));
    bring_up(name_of(key));
}

/* Its agent has begun to put it to sleep. */
static Brood__Command *report_idle(const char *key)
{
    return report_handoff(state, name_of(key), BROOD__HANDOFF_RESPONSE__KIND__UNUSED, NULL);
}

/* The only report of a sleep that takes no time. */
static Brood__Command *report_asleep(const char *key)
{
    Brood__Command *command = report_idle(key);
    MESSAGE_SET(command->report->report->children[0], state, BROOD__CHILD_STATE__STOPPED);
    MESSAGE_SET(command->report->report->children[0], ended, true);
    return command;
}

static void stop(const char *key)
{
    Brood__Command *command = report(state, name_of(key), BROOD__CHILD_STATE__STOPPED, true);
    command->report->report->children[0]->incarnation = worker(key)->incarnation;
    DO(command);
}

static void hand_off_and_stop(const char *key)
{
    DO(report_handoff(state, name_of(key), BROOD__HANDOFF_RESPONSE__KIND__RESUME, "7"));
    stop(key);
}

static void set_up_workers(void)
{
    set_up();
    DO(WEB("'remove'"));
    bring_up("web-0");
    bring_up("web-1");
    bring_up("web-2");
    deploy(web_with(1, ON_DEMAND));
    wake("a");
    wake("b");
    wake("c");
    hand_off_and_stop("c");
}

START_TEST(a_sleeping_worker_keeps_its_state_and_needs_no_rare_fields)
{
    ck_assert(child_is_asleep(worker("c")));
    ck_assert_str_eq(stored_state_text(worker("c")->stored), "7");
    ck_assert_ptr_null(state_child(state, name_of("c")));
    ck_assert_ptr_null(state_sleeper(state, name_of("c"))->rare);
    REFUSED(CHILD(name_of("c"), RELOAD), CONFLICT);
    REFUSED(put_child(name_of("d"), "/bin/1"), EXISTS);
}
END_TEST

START_TEST(a_request_during_an_idle_stop_gives_the_worker_a_successor)
{
    DO(report_idle("a"));
    DO(key_request("a", false));
    stop("a");
    ck_assert_int_eq(worker("a")->state, BROOD__CHILD_STATE__PENDING);
}
END_TEST

START_TEST(one_report_puts_a_worker_to_sleep)
{
    DO(report_asleep("a"));
    ck_assert(child_is_asleep(worker("a")));
    ck_assert_ptr_null(state_sleeper(state, name_of("a"))->rare);
}
END_TEST

START_TEST(a_key_remembers_that_its_idle_stop_failed)
{
    Brood__Command *command = report_asleep("a");
    Brood__ChildStatus *status = command->report->report->children[0];
    if (_i == 0) {
        status->stop_error = g_strdup("trouble");
    } else {
        status->runner = message_new(&brood__runner_report__descriptor);
        status->runner->hook_error = g_strdup("trouble");
    }
    DO(command);
    ck_assert(child_is_asleep(worker("a")));
    ck_assert_str_eq(worker("a")->rare->incident, "a stop failed: trouble");
    ck_assert(g_str_has_suffix(worker("a")->reason, "trouble"));
}
END_TEST

START_TEST(a_worker_stays_awake_while_a_rollout_watches_it)
{
    DO(web_with(2, ON_DEMAND));
    const char *key = worker("a")->want_down ? "a" : "b";
    hand_off_and_stop(key);
    bring_up(name_of(key));
    ck_assert(worker(key)->assigned->stays_awake);
    DO(report_asleep(key)); /* its agent had not been told yet */
    ck_assert_int_eq(worker(key)->state, BROOD__CHILD_STATE__PENDING);
    bring_up(name_of(key));
    pass(name_of(key));
    ck_assert(!worker(key)->assigned->stays_awake);
    ck_assert_uint_eq(worker(key)->wanted_index, state_index(state));
}
END_TEST

START_TEST(a_removal_keeps_the_state_that_is_handed_off)
{
    bool is_undone_early = _i == 1;
    DO(WEB("'remove'"));
    ck_assert(child_owes_handoff(worker("a")));
    if (is_undone_early) DO(rollback_request("web", 0));
    hand_off_and_stop("a");
    stop("b");
    if (!is_undone_early) DO(rollback_request("web", 0));
    ck_assert_str_eq(stored_state_text(worker("a")->stored), "7");
}
END_TEST

START_TEST(a_removed_key_is_asked_for_its_state_unless_it_is_purged)
{
    DO(_i == 0 ? key_request("a", true) : PURGE_KEY("a"));
    ck_assert(worker("a")->want_down && child_owes_handoff(worker("a")) == (_i == 0));
}
END_TEST

START_TEST(a_worker_that_wakes_during_a_canary_is_updated_only_after_the_promotion)
{
    uint32_t accepted = state_workload(state, "web")->wanted->release;
    DO(web_with(2, CANARY));
    uint64_t rollout = current;
    wake("c");
    ck_assert_uint_eq(worker("c")->release, accepted);
    current = rollout;
    settle();
    deploy(rollout_request(rollout, REQUEST(PROMOTE)));
    ck_assert_uint_eq(worker("c")->release, accepted + 1);
}
END_TEST

START_TEST(a_release_neither_fails_for_deleted_workers_nor_creates_them_again)
{
    DO(web_with(2, ON_DEMAND));
    uint64_t rollout = current;
    DO(key_request("a", true));
    DO(key_request("b", true));
    bring_up(name_of("a"));
    bring_up(name_of("b"));
    pass(name_of("c"));
    ck_assert_int_eq(state_rollout(state, rollout)->head->state, ROLLOUT(SUCCEEDED));
    ck_assert(worker("a") == NULL && worker("b") == NULL);
}
END_TEST

START_TEST(a_restart_can_discard_the_states_of_sleeping_workers)
{
    DO(WEB("'restart','discard_state':true"));
    ck_assert(child_is_asleep(worker("c")) && worker("c")->stored == NULL);
}
END_TEST

START_TEST(a_rollback_of_one_name_discards_the_states_of_no_other)
{
    deploy(apply_manifest("{'application':'shop','update':{},'children':[" API "]}", 1));
    DO(apply_manifest("{'application':'shop','update':{},'children':[" API
                      ",{'name':'web','command':['2']," ON_DEMAND "}]}",
                      2));
    Brood__Command *back = rollback_request("api", 0);
    MESSAGE_SET(back->rollout_request, discard_state, true);
    REFUSED(back, CONFLICT);
    ck_assert_ptr_nonnull(worker("c")->stored);
}
END_TEST

START_TEST(a_release_prunes_sleeping_workers_only_if_it_succeeds)
{
    hand_off_and_stop("a");
    hand_off_and_stop("b");
    DO(apply_manifest("{'application':'shop','prune':true,'update':{},'children':[" API "]}", 1));
    DO(rollout_request(current, REQUEST(ABORT)));
    ck_assert_ptr_nonnull(worker("c"));
    deploy(
        apply_manifest("{'application':'shop','prune':true,'update':{},'children':[" API "]}", 2));
    ck_assert_ptr_null(worker("c"));
}
END_TEST

START_TEST(a_broken_worker_gives_its_place_to_another_key)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'max_running':2}"));
    DO(report(state, name_of("a"), BROOD__CHILD_STATE__FAILED, true));
    Brood__Command *crashes = report(state, name_of("b"), BROOD__CHILD_STATE__BACKOFF, true);
    MESSAGE_SET(crashes->report->report->children[0], limit_reached, true);
    DO(crashes);
    Brood__Command *later = sweep_command();
    later->at_ms = state_steady_ms(state) + 1000;
    DO(later);
    wake("c");
    wake("d");
    ck_assert(child_is_asleep(worker("a")) && child_is_asleep(worker("b")));
    ck_assert(child_serves(worker("c")) && child_serves(worker("d")));
}
END_TEST

START_TEST(waking_and_sleeping_do_not_renew_the_restart_budget_of_the_supervisor)
{
    DO(apply_manifest(
        "{'application':'shop','max_restarts':9,'on_limit':'stop_all','children':[" API "]}", 1));
    bring_up("api-0");
    crash("api-0");
    wake("c");
    hand_off_and_stop("c");
    ck_assert_ptr_nonnull(state_supervisor(state, "shop")->window);
}
END_TEST

#define WITH_BUILD                                                                                 \
    ON_DEMAND ",'on_demand':{'max_running':2,'parameters':[{'name':'build','default':'0'}]}"

static Brood__Command *start_with_build(const char *name, int build)
{
    Brood__Command *command = CHILD(name, START);
    Brood__StringEntry *entry = message_new(&brood__string_entry__descriptor);
    entry->key = g_strdup("build");
    entry->value = g_strdup_printf("%064d", build);
    MESSAGE_APPEND(command->child_request, parameters, entry);
    return command;
}

static Brood__Command *random_command(GRand *random)
{
    const char key[] = {(char)g_rand_int_range(random, 'a', 'e'), '\0'}, *name = name_of(key);
    const struct change *change = state_change(state, "web");
    int dice = g_rand_int_range(random, 0, 4);
    switch (g_rand_int_range(random, 0, 17)) {
    case 0:
    case 1: return key_request(key, dice == 0);
    case 2: return web_with(dice, g_rand_boolean(random) ? CANARY : ON_DEMAND);
    case 3:
        return dice == 0   ? rollback_request("web", 0)
               : dice == 1 ? WEB("'restart'")
                           : WEB("'start'");
    case 4:
        return dice > 0                 ? CHILD(name, STOP)
               : g_rand_boolean(random) ? WEB("'remove'")
                                        : WEB("'stop'");
    case 5:
        return rollout_request(change != NULL ? change->rollout->head->create_index : 0,
                               (Brood__RolloutRequest__Kind)g_rand_int_range(random, 0, 5));
    case 6: return report_handoff(state, name, (Brood__HandoffResponse__Kind)dice, "7");
    case 7:
        return report(state, name,
                      dice == 0 ? BROOD__CHILD_STATE__FAILED : BROOD__CHILD_STATE__COMPLETED, true);
    case 8:
    case 9: return assign(state, name, "n1");
    case 10: return web_with(dice, WITH_BUILD);
    case 11:
    case 12: return start_with_build(name, dice);
    case 13:
        return dice == 0   ? CHILD(name, REMOVE)
               : dice == 1 ? CHILD(name, RESTART)
                           : CHILD(name, START);
    default: return report_idle(key);
    }
}

/* The rig checks the invariants, and compares a restored state, after each command. */
START_TEST(random_requests_and_releases_leave_sleeping_workers_on_the_newest_revision)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int step = 0; step < 200; step++) {
        ask(random_command(random));
        if (worker("c") != NULL && child_is_asleep(worker("c")))
            ck_assert_uint_eq(worker("c")->release, state_service(state, "web")->wanted->release);
    }
}
END_TEST

Suite *suite_workers(void)
{
    Suite *suite = suite_create("workers");
    TCase *tests = tcase_create("workers");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_workers, tear_down);
    tcase_add_test(tests, a_sleeping_worker_keeps_its_state_and_needs_no_rare_fields);
    tcase_add_test(tests, a_request_during_an_idle_stop_gives_the_worker_a_successor);
    tcase_add_test(tests, one_report_puts_a_worker_to_sleep);
    tcase_add_loop_test(tests, a_key_remembers_that_its_idle_stop_failed, 0, 2);
    tcase_add_test(tests, a_worker_stays_awake_while_a_rollout_watches_it);
    tcase_add_loop_test(tests, a_removal_keeps_the_state_that_is_handed_off, 0, 2);
    tcase_add_loop_test(tests, a_removed_key_is_asked_for_its_state_unless_it_is_purged, 0, 2);
    tcase_add_test(tests, a_worker_that_wakes_during_a_canary_is_updated_only_after_the_promotion);
    tcase_add_test(tests, a_release_neither_fails_for_deleted_workers_nor_creates_them_again);
    tcase_add_test(tests, a_restart_can_discard_the_states_of_sleeping_workers);
    tcase_add_test(tests, a_rollback_of_one_name_discards_the_states_of_no_other);
    tcase_add_test(tests, a_release_prunes_sleeping_workers_only_if_it_succeeds);
    tcase_add_test(tests, a_broken_worker_gives_its_place_to_another_key);
    tcase_add_test(tests, waking_and_sleeping_do_not_renew_the_restart_budget_of_the_supervisor);
    tcase_add_loop_test(tests,
                        random_requests_and_releases_leave_sleeping_workers_on_the_newest_revision,
                        0, seed_count(20));
    suite_add_tcase(suite, tests);
    return suite;
}
