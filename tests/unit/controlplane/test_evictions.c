/* The queue for the places of max_running, and the choice of the workers that give way. */
#include "controlplane/decide/evictions.h"
#include "lib/base/message.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/worker_places.h"
#include "tests/unit/raft_fsm/service_rig.h"
#include <stdlib.h>
#include <string.h>

#define GIB (UINT64_C(1) << 30)
#define WITH_PLACES(count)                                                                         \
    "'count':'on_demand','channel':true,'on_demand':{'max_running':" #count "}"
#define WITH_MEMORY(bytes) "'count':'on_demand','limits':{'memory_bytes':" #bytes "}"

static struct evictions *evictions;

/* Each key is one letter. */
static const char *name_of(char key)
{
    g_autofree char *name = key_name("web", (char[]){key, '\0'});
    return g_intern_string(name);
}

static const struct child_record *worker(char key)
{
    return state_child(state, name_of(key));
}

static Brood__Command *request(char key)
{
    return key_request((char[]){key, '\0'}, false);
}

static void run_on(char key, const char *node)
{
    DO(request(key));
    DO(assign(state, name_of(key), node));
    bring_up(name_of(key));
}

/* Does what the leader would after that time. */
static void wait_ms(uint64_t duration_ms)
{
    uint64_t at_ms = state_steady_ms(state) + duration_ms;
    g_autoptr(GPtrArray) due = key_timers_due(state, at_ms, at_ms);
    Brood__Command *command = due->len > 0 ? advance_keys("web") : sweep_command();
    command->at_ms = at_ms;
    DO(command);
}

/* The keys of the workers that wait for a place, in alphabetical order. */
static const char *waiting(void)
{
    g_autoptr(GString) keys = g_string_new(NULL);
    for (char key = 'a'; key <= 'z'; key++)
        if (worker(key) != NULL && worker(key)->rare->awaits_place) g_string_append_c(keys, key);
    return g_intern_string(keys->str);
}

static void sleep_with_alarm(char key)
{
    run_on(key, "n1");
    Brood__Command *write = report_state(state, name_of(key), "7");
    MESSAGE_SET(write->report->report->states[0]->change, alarm_at, state_steady_ms(state) + 1);
    DO(write);
    complete(name_of(key));
}

static void list_unused(char key, const char *node, uint64_t unused_ms, bool only_alarm)
{
    Brood__UnusedWorkers__Worker unused = BROOD__UNUSED_WORKERS__WORKER__INIT;
    unused.name = (char *)name_of(key);
    unused.epoch = worker(key)->epoch;
    unused.unused_ms = unused_ms;
    unused.only_alarm = only_alarm;
    Brood__UnusedWorkers response = BROOD__UNUSED_WORKERS__INIT;
    response.workers = (Brood__UnusedWorkers__Worker *[]){&unused};
    response.n_workers = 1;
    evictions_add_response(evictions, node, &response);
}

/* Runs a round in which these workers are unused, the first for the longest time. A capital letter
 * is a worker that has only handled an alarm. Returns the chosen keys, or "-" without a query. */
static const char *choose_among(const char *keys, uint64_t now_ms)
{
    g_autoptr(GArray) queries = evictions_begin(evictions, state, now_ms);
    if (queries->len == 0) return "-";
    for (size_t i = 0; keys[i] != '\0'; i++) {
        char key = g_ascii_tolower(keys[i]);
        list_unused(key, worker(key)->node, 100 - i, g_ascii_isupper(keys[i]));
    }
    g_autoptr(GPtrArray) chosen = evictions_choose(evictions, state, now_ms);
    g_autoptr(GString) text = g_string_new(NULL);
    EACH_POINTER (const struct child_record, child, chosen)
        g_string_append(text, child_key(child));
    return g_intern_string(text->str);
}

static void set_up_nodes(void)
{
    state = state_new();
    evictions = evictions_new();
    for (int i = 0; i < 2; i++) {
        const char *name = i == 0 ? "n1" : "n2";
        Brood__Command *command = register_node(name, name, "boot");
        MESSAGE_SET(command->register_node->registration, memory_bytes, 2 * GIB);
        DO(command);
    }
}

static void tear_down_nodes(void)
{
    evictions_free(evictions);
    tear_down();
}

/* ------------------------------------------------------------------ the queue */

START_TEST(places_go_to_requests_in_order_of_arrival_and_then_to_alarms)
{
    deploy(web_with(1, WITH_PLACES(1)));
    sleep_with_alarm('t');
    run_on('a', "n1");
    wait_ms(1);
    DO(request('z'));
    DO(request('b'));
    DO(assign(state, name_of('z'), "n1"));
    ck_assert_ptr_null(worker('z')->node);
    static const char *const queues[] = {"btz", "bt", "t", ""};
    for (int i = 0; i < 4; i++) {
        ck_assert_str_eq(waiting(), queues[i]);
        bring_up(name_of("azbt"[i]));
        complete(name_of("azbt"[i]));
    }
}
END_TEST

START_TEST(a_request_takes_a_worker_out_of_the_queue_of_alarms)
{
    deploy(web_with(1, WITH_PLACES(1)));
    sleep_with_alarm('t');
    run_on('a', "n1");
    wait_ms(1);
    DO(request('t'));
    DO(request('b'));
    complete(name_of('a'));
    ck_assert_str_eq(waiting(), "b");
}
END_TEST

START_TEST(alarms_beyond_half_of_the_places_wait_as_sleepers)
{
    deploy(web_with(1, WITH_PLACES(4)));
    for (const char *key = "tuv"; *key != '\0'; key++)
        sleep_with_alarm(*key);
    for (const char *key = "abcd"; *key != '\0'; key++)
        run_on(*key, "n1");
    uint64_t due_ms = state_steady_ms(state) + 1;
    wait_ms(1);
    ck_assert_uint_eq(strlen(waiting()), 2);
    ck_assert_uint_eq(service_first_alarm(state, "web").at_ms, due_ms);
}
END_TEST

START_TEST(requests_are_refused_only_while_the_queue_does_not_move)
{
    deploy(web_with(1, WITH_PLACES(1)));
    run_on('a', "n1");
    DO(request('b'));
    wait_ms(WORKER_STALL_MS - 1);
    DO(request('c'));
    complete(name_of('a'));
    wait_ms(WORKER_STALL_MS - 1);
    DO(request('d'));
    wait_ms(1);
    REFUSED(request('c'), THROTTLED);
    REFUSED(request('e'), THROTTLED);
    DO(request('b'));
    bring_up(name_of('b'));
    complete(name_of('b'));
    DO(request('e'));
}
END_TEST

START_TEST(a_key_that_leaves_the_queue_untried_has_not_failed)
{
    deploy(web_with(1, WITH_PLACES(1)));
    run_on('a', "n1");
    DO(request('b'));
    ck_assert_uint_gt(worker_unwanted_at_ms(worker('b')), state_steady_ms(state) + WORKER_STALL_MS);
    g_autofree char *text =
        g_strdup_printf("{'items':[{'name':'%s','modify_index':%" G_GUINT64_FORMAT "}]}",
                        name_of('b'), worker('b')->modify_index);
    Brood__Command *command = sweep_command();
    message_free(command->forget);
    command->forget = message_of(&brood__forget__descriptor, text);
    DO(command);
    ck_assert_ptr_null(key_failure(state_sleeper(state, name_of('b'))));
    ck_assert(!state_has_crowded_service(state));
}
END_TEST

START_TEST(a_key_that_has_failed_before_gets_an_attempt_before_it_gives_way)
{
    deploy(web_with(1, WITH_PLACES(1)));
    run_on('x', "n1");
    DO(report(state, name_of('x'), BROOD__CHILD_STATE__FAILED, true));
    DO(request('a'));
    wait_ms(1000);
    ck_assert_ptr_null(worker('x'));
    DO(request('x'));
    bring_up(name_of('a'));
    complete(name_of('a'));
    DO(request('b'));
    wait_ms(1000);
    DO(assign(state, name_of('x'), "n1"));
    wait_ms(1000);
    ck_assert_str_eq(waiting(), "b");
    ck_assert(!worker('x')->want_down);
}
END_TEST

START_TEST(a_request_learns_of_a_failure_after_the_worker_has_given_way)
{
    deploy(web_with(1, WITH_PLACES(1)));
    run_on('x', "n1");
    uint64_t since = state_index(state);
    DO(report(state, name_of('x'), BROOD__CHILD_STATE__FAILED, true));
    DO(request('a'));
    wait_ms(1000);
    ck_assert_ptr_null(worker('x'));
    struct fault fault;
    ck_assert_int_eq(key_start_outcome(state, name_of('x'), since, 0, &fault), OUTCOME(FAILED));
    ck_assert_int_eq(key_start_outcome(state, name_of('x'), state_index(state), 0, &fault),
                     OUTCOME(PENDING));
}
END_TEST

START_TEST(an_alarm_keeps_its_date_while_its_wake_up_is_postponed)
{
    deploy(web_with(1, WITH_PLACES(1)));
    sleep_with_alarm('t');
    uint64_t due_ms = state_steady_ms(state) + 1;
    DO(put_supervisor("shop", 0));
    wait_ms(20000);
    ck_assert_uint_gt(state_sleeper(state, name_of('t'))->wake_at_ms, state_steady_ms(state));
    ck_assert_uint_eq(service_first_alarm(state, "web").at_ms, due_ms);
}
END_TEST

START_TEST(an_alarm_keeps_its_date_while_its_worker_fails)
{
    deploy(web_with(1, WITH_PLACES(1)));
    sleep_with_alarm('t');
    uint64_t due_ms = state_steady_ms(state) + 1;
    wait_ms(1);
    bring_up(name_of('t'));
    ck_assert_uint_eq(service_first_alarm(state, "web").at_ms, due_ms + ALARM_HANDLING_MS);
    DO(report(state, name_of('t'), BROOD__CHILD_STATE__FAILED, true));
    ck_assert_uint_eq(service_first_alarm(state, "web").at_ms, due_ms);
    DO(request('a'));
    wait_ms(1000);
    ck_assert_ptr_null(worker('t'));
    ck_assert_uint_eq(service_first_alarm(state, "web").at_ms, due_ms);
}
END_TEST

static void start_on_n1(char key)
{
    DO(request(key));
    DO(assign(state, name_of(key), "n1"));
}

START_TEST(an_unready_worker_gives_way_only_if_nobody_waits_for_it)
{
    deploy(web_with(1, WITH_PLACES(2)));
    start_on_n1('a');
    start_on_n1('b');
    wait_ms(10000);
    DO(request('x'));
    DO(request('y'));
    for (int i = 0; i < 3; i++) {
        ck_assert_str_eq(waiting(), i < 2 ? "xy" : "y");
        DO(request('a'));
        wait_ms(1000);
    }
    ck_assert(worker_holds_place(worker('a')) && !worker_holds_place(worker('b')));
    wait_ms(2000);
    ck_assert(!worker_holds_place(worker('a')));
}
END_TEST

START_TEST(a_short_idle_does_not_prolong_the_claim_of_a_worker_that_has_queued)
{
    deploy(web_with(1, "'count':'on_demand','on_demand':{'max_running':1,'idle_ms':9000}"));
    run_on('a', "n1");
    DO(request('b'));
    complete(name_of('a'));
    DO(assign(state, name_of('b'), "n1"));
    DO(request('x'));
    wait_ms(3000);
    ck_assert_str_eq(waiting(), "");
}
END_TEST

START_TEST(a_refusal_says_why_no_worker_gives_way)
{
    static const char *const cases[][2] = {
        {"'on_demand':{'max_running':1,'idle_ms':0}", "because on_demand.idle is 0;"},
        {"'on_demand':{'max_running':1,'busy':{'command':['/bin/true']}}", "its busy check;"},
        {"'on_demand':{'max_running':1},'channel':true,'handoff_timeout_ms':1000", "a hand-off;"},
        {"'on_demand':{'max_running':1}", "every worker is in use;"},
    };
    g_autofree char *fields = g_strconcat("'count':'on_demand',", cases[_i][0], NULL);
    deploy(web_with(1, fields));
    run_on('a', "n1");
    DO(request('b'));
    wait_ms(WORKER_STALL_MS);
    struct fault fault;
    ck_assert(!service_check_saturation(state, "web", &fault));
    ck_assert_msg(strstr(fault.detail, cases[_i][1]) != NULL, "%s", fault.detail);
}
END_TEST

static Brood__Command *put_sibling(const char *name)
{
    Brood__Command *command = put_child(name, "/bin/true");
    command->put_child->spec->application = g_strdup("shop");
    return command;
}

START_TEST(waiting_keys_leave_the_room_of_their_supervisor_to_others)
{
    deploy(web_with(1, WITH_PLACES(1)));
    DO(put_supervisor("shop", 2));
    run_on('a', "n1");
    for (const char *key = "xyz"; *key != '\0'; key++)
        DO(request(*key));
    DO(put_sibling("other"));
    REFUSED(put_sibling("third"), LIMIT);
}
END_TEST

/* ------------------------------------------------------------------ choices */

START_TEST(as_many_workers_as_wait_give_way_after_those_that_were_woken_for_an_alarm)
{
    deploy(web_with(1, WITH_PLACES(4)));
    for (const char *key = "abcd"; *key != '\0'; key++)
        run_on(*key, *key < 'c' ? "n1" : "n2");
    ck_assert_str_eq(choose_among("abcd", 0), "-");
    for (const char *key = "xyz"; *key != '\0'; key++)
        DO(request(*key));
    ck_assert_str_eq(choose_among("cadB", 0), "bca");
    complete(name_of('b'));
    ck_assert_str_eq(choose_among("d", 0), "-");
    evictions_record_refusal(evictions, name_of('c'));
    ck_assert_str_eq(choose_among("adc", 1), "d");
    ck_assert_str_eq(choose_among("c", EVICTION_PATIENCE_MS), "c");
}
END_TEST

START_TEST(workers_give_way_under_a_full_supervisor)
{
    deploy(web_with(1, WITH_PLACES(4)));
    DO(put_supervisor("shop", 2));
    run_on('a', "n1");
    run_on('b', "n1");
    DO(request('x'));
    ck_assert_str_eq(waiting(), "x");
    ck_assert_str_eq(choose_among("ba", 0), "b");
    complete(name_of('b'));
    ck_assert_str_eq(waiting(), "");
}
END_TEST

START_TEST(workers_that_are_out_of_contact_do_not_keep_others_from_giving_way)
{
    deploy(web_with(1, WITH_PLACES(8)));
    for (char key = 'a'; key <= 'h'; key++)
        run_on(key, "n1");
    DO(node_change("n1", BROOD__NODE_CHANGE__KIND__SILENT));
    ck_assert_int_eq(worker('a')->state, BROOD__CHILD_STATE__UNKNOWN);
    for (char key = 'i'; key <= 'p'; key++)
        run_on(key, "n2");
    DO(request('x'));
    ck_assert_str_eq(choose_among("ji", 0), "j");
}
END_TEST

START_TEST(no_other_worker_gives_way_while_the_agent_confirms_a_slow_stop)
{
    deploy(web_with(1, WITH_PLACES(2)));
    run_on('a', "n1");
    run_on('b', "n1");
    DO(request('x'));
    ck_assert_str_eq(choose_among("ab", 0), "a");
    for (uint64_t now_ms = 500; now_ms < EVICTION_LIMIT_MS; now_ms += 500) {
        evictions_record_consent(evictions, name_of('a'));
        g_autoptr(GPtrArray) repeats = evictions_take_repeats(evictions, state, now_ms);
        ck_assert_uint_eq(repeats->len, 1);
        ck_assert_str_eq(choose_among("b", now_ms), "-");
    }
    evictions_record_consent(evictions, name_of('a'));
    ck_assert_str_eq(choose_among("b", EVICTION_LIMIT_MS), "b");
}
END_TEST

#define MANY_KEYS "abcdefghijklmnopqrstuvw"

START_TEST(more_workers_are_asked_at_once_while_none_gives_way)
{
    deploy(web_with(1, WITH_PLACES(23)));
    for (const char *key = MANY_KEYS; *key != '\0'; key++)
        run_on(*key, "n1");
    DO(request('x'));
    DO(request('y'));
    ck_assert_str_eq(choose_among(MANY_KEYS, 0), "ab");
    ck_assert_str_eq(choose_among(&MANY_KEYS[2], 1000), "cd");
    ck_assert_str_eq(choose_among(&MANY_KEYS[4], 2000), "efghij");
    complete(name_of('j'));
    ck_assert_str_eq(choose_among(&MANY_KEYS[10], 2500), "k");
    /* The time in which all workers are in use does not count. */
    ck_assert_str_eq(choose_among("", 3000), "");
    ck_assert_str_eq(choose_among(&MANY_KEYS[11], 5500), "l");
}
END_TEST

START_TEST(more_workers_are_asked_at_once_after_several_have_declined)
{
    deploy(web_with(1, WITH_PLACES(7)));
    const char *keys = "abcdefg";
    for (const char *key = keys; *key != '\0'; key++)
        run_on(*key, "n1");
    DO(request('x'));
    static const char *const rounds[] = {"a", "b", "cd", "efg"};
    for (size_t i = 0; i < G_N_ELEMENTS(rounds); i++) {
        ck_assert_str_eq(choose_among(keys, i), rounds[i]);
        for (size_t j = 0; j < strlen(rounds[i]); j++)
            evictions_record_refusal(evictions, name_of(*keys++));
    }
}
END_TEST

START_TEST(a_lower_limit_makes_workers_give_way)
{
    deploy(web_with(1, WITH_PLACES(2)));
    run_on('a', "n1");
    run_on('b', "n2");
    deploy(web_with(1, WITH_PLACES(1)));
    ck_assert_str_eq(choose_among("ba", 0), "b");
}
END_TEST

START_TEST(a_node_cannot_offer_the_worker_of_another)
{
    deploy(web_with(1, WITH_PLACES(1)));
    run_on('a', "n1");
    DO(request('b'));
    g_autoptr(GArray) queries = evictions_begin(evictions, state, 0);
    list_unused('a', "n2", 1, false);
    list_unused('b', "n2", 1, false);
    g_autoptr(GPtrArray) chosen = evictions_choose(evictions, state, 0);
    ck_assert_uint_eq(chosen->len, 0);
}
END_TEST

START_TEST(the_memory_limit_of_a_key_reserves_nothing)
{
    deploy(web_with(1, WITH_MEMORY(4294967296))); /* twice that of a node */
    run_on('a', "n1");
    run_on('b', "n1");
    DO(request('c'));
    ck_assert(child_fits_healthy_node(state, worker('c')));
    struct node_memory memory = state_node_memory(state, state_node(state, "n1"));
    ck_assert_uint_eq(memory.assigned + memory.reserved, 0);
    ck_assert_str_eq(choose_among("", 0), "-");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("evictions");
    TCase *tests = tcase_create("all");
    tcase_add_checked_fixture(tests, set_up_nodes, tear_down_nodes);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, places_go_to_requests_in_order_of_arrival_and_then_to_alarms);
    tcase_add_test(tests, a_request_takes_a_worker_out_of_the_queue_of_alarms);
    tcase_add_test(tests, alarms_beyond_half_of_the_places_wait_as_sleepers);
    tcase_add_test(tests, requests_are_refused_only_while_the_queue_does_not_move);
    tcase_add_test(tests, a_key_that_leaves_the_queue_untried_has_not_failed);
    tcase_add_test(tests, a_key_that_has_failed_before_gets_an_attempt_before_it_gives_way);
    tcase_add_test(tests,
                   as_many_workers_as_wait_give_way_after_those_that_were_woken_for_an_alarm);
    tcase_add_test(tests, a_lower_limit_makes_workers_give_way);
    tcase_add_test(tests, a_node_cannot_offer_the_worker_of_another);
    tcase_add_test(tests, the_memory_limit_of_a_key_reserves_nothing);
    tcase_add_test(tests, a_request_learns_of_a_failure_after_the_worker_has_given_way);
    tcase_add_test(tests, an_alarm_keeps_its_date_while_its_wake_up_is_postponed);
    tcase_add_test(tests, an_alarm_keeps_its_date_while_its_worker_fails);
    tcase_add_test(tests, waiting_keys_leave_the_room_of_their_supervisor_to_others);
    tcase_add_test(tests, workers_give_way_under_a_full_supervisor);
    tcase_add_test(tests, workers_that_are_out_of_contact_do_not_keep_others_from_giving_way);
    tcase_add_test(tests, no_other_worker_gives_way_while_the_agent_confirms_a_slow_stop);
    tcase_add_test(tests, more_workers_are_asked_at_once_while_none_gives_way);
    tcase_add_test(tests, an_unready_worker_gives_way_only_if_nobody_waits_for_it);
    tcase_add_test(tests, a_short_idle_does_not_prolong_the_claim_of_a_worker_that_has_queued);
    tcase_add_loop_test(tests, a_refusal_says_why_no_worker_gives_way, 0, 4);
    tcase_add_test(tests, more_workers_are_asked_at_once_after_several_have_declined);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
