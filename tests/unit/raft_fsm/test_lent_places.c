/* Workers that wait for other keys lend their places, within a bound. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/rollout/awaited_keys.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/worker_places.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define START_MS 1000 /* the time of the commands of build.h */

static void deploy_workers(unsigned max_running, const char *more)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    g_autofree char *fields = g_strdup_printf(
        "'count':'on_demand','channel':true,'may_call':['web'],'on_demand':{'max_running':%u}%s",
        max_running, more);
    deploy(web_with(1, fields));
}

static const char *key_of(unsigned number)
{
    g_autofree char *key = g_strdup_printf("k%u", number);
    return g_intern_string(key);
}

static const char *name_of(unsigned key)
{
    g_autofree char *name = key_name("web", key_of(key));
    return g_intern_string(name);
}

static bool has_place(unsigned key)
{
    const struct child_record *worker = state_child(state, name_of(key));
    return worker != NULL && worker_holds_place(worker);
}

static void request(unsigned key)
{
    DO(key_request(key_of(key), false));
}

enum way { BY_MESSAGE, BY_CALL, BY_READ };

/* The commit of a worker that has a place. A read also needs a request, which this does not make.
 */
static Brood__Command *commit_new(unsigned from, unsigned to, enum way way, size_t body_bytes)
{
    bring_up(name_of(from));
    const struct child_record *sender = state_child(state, name_of(from));
    Brood__Command *command = report_state(state, sender->name, "1");
    Brood__StateRequest *write = command->report->report->states[0];
    g_autofree char *list = g_strdup_printf("{'recipients':[{'to':'web','key':'%s'}]}", key_of(to));
    if (way != BY_MESSAGE) write->awaited = message_of(&brood__awaited_calls__descriptor, list);
    if (way == BY_READ) return command;
    Brood__InboxOperation *send = message_new(&brood__inbox_operation__descriptor);
    send->kind = INBOX_OPERATION(SEND);
    send->to = g_strdup("web");
    send->key = g_strdup(key_of(to));
    send->body = g_strnfill(body_bytes, '1');
    if (way == BY_CALL) {
        send->reply_address = message_new(&brood__reply_address__descriptor);
        send->reply_address->epoch = sender->epoch;
        send->reply_address->incarnation = 1;
        send->reply_address->id = 1;
    }
    write->operations = g_memdup2(&send, sizeof send);
    write->n_operations = 1;
    MESSAGE_SET(write->change, operation_total, state_index(state));
    return command;
}

static void call(unsigned from, unsigned to)
{
    DO(commit_new(from, to, BY_CALL, 1));
}

static void end_wait(unsigned key)
{
    Brood__Command *command = report_state(state, name_of(key), "2");
    command->report->report->states[0]->awaited = message_new(&brood__awaited_calls__descriptor);
    DO(command);
}

static void sleep_now(unsigned key)
{
    bring_up(name_of(key));
    complete(name_of(key));
}

/* Does what the leader would at that time. */
static void run_timers(uint64_t at_ms)
{
    for (unsigned count = 0; count < 10; count++) {
        g_autoptr(GPtrArray) due = key_timers_due(state, at_ms, at_ms);
        if (due->len == 0) return;
        Brood__Command *command = advance_keys("web");
        MESSAGE_SET(command, at_ms, at_ms);
        DO(command);
    }
    ck_abort_msg("the timers do not come to rest");
}

static bool has_refusal(unsigned key)
{
    EACH_INBOX_MESSAGE (message, state_inbox(state, name_of(key)))
        if (message->kind == INBOX_KIND(UNDELIVERED)) return true;
    return false;
}

START_TEST(only_an_awaited_key_gets_a_lent_place)
{
    deploy_workers(1, "");
    request(0);
    request(9);
    run_timers(START_MS + WORKER_STALL_MS);
    REFUSED(key_request(key_of(8), false), THROTTLED);
    DO(commit_new(0, 1, _i, 1));
    if (_i == BY_READ) request(1);
    ck_assert_int_eq(has_place(1), _i != BY_MESSAGE);
    ck_assert(!has_place(9));
}
END_TEST

START_TEST(a_key_that_is_already_in_the_queue_gets_the_place_once_it_is_awaited)
{
    deploy_workers(1, "");
    request(0);
    request(9);
    request(1);
    DO(commit_new(0, 1, BY_READ, 1));
    ck_assert(has_place(1) && !has_place(9));
}
END_TEST

START_TEST(a_lent_place_is_taken_back_when_the_wait_or_the_assignment_ends)
{
    deploy_workers(1, "");
    request(0);
    call(0, 1);
    ck_assert_uint_eq(service_place_shortage(state, "web"), 0);
    if (_i == 0) end_wait(0);
    else complete(name_of(0));
    ck_assert_uint_eq(service_places(state, "web")->lenders, 0);
    ck_assert(!state_is_awaited(state, name_of(1)));
    ck_assert_uint_eq(service_place_shortage(state, "web"), _i == 0 ? 1 : 0);
}
END_TEST

START_TEST(the_keys_that_one_worker_awaits_take_turns)
{
    deploy_workers(1, "");
    request(0);
    call(0, 1);
    call(0, 2);
    ck_assert(has_place(1) && !has_place(2));
    ck_assert_uint_eq(service_place_shortage(state, "web"), 1);
    sleep_now(1);
    ck_assert(has_place(2));
}
END_TEST

START_TEST(an_awaited_key_that_has_fallen_asleep_overtakes_other_sleepers)
{
    deploy_workers(1, "");
    request(0);
    DO(commit_new(0, 8, BY_MESSAGE, 1));
    DO(commit_new(0, 9, BY_MESSAGE, 1));
    call(0, 1);
    sleep_now(1);
    run_timers(START_MS + 2000);
    ck_assert(has_place(1) && !has_place(8) && !has_place(9));
}
END_TEST

START_TEST(a_chain_grows_to_the_bound_where_its_last_call_is_refused)
{
    unsigned bound = 2 + CHAIN_PLACES;
    deploy_workers(1, "");
    request(0);
    for (unsigned key = 0; key < bound; key++)
        call(key, key + 1);
    ck_assert_uint_eq(service_places(state, "web")->holders, bound);
    run_timers(START_MS + AWAITED_ROOM_MS - 1);
    ck_assert(!has_refusal(bound - 1));
    run_timers(START_MS + AWAITED_ROOM_MS);
    ck_assert(has_refusal(bound - 1) && !has_refusal(bound - 2) && !has_place(bound));
    ck_assert_ptr_null(state_inbox(state, name_of(bound)));
}
END_TEST

START_TEST(beyond_twice_max_running_only_one_chain_grows)
{
    deploy_workers(2, "");
    request(10);
    request(20);
    call(10, 11);
    call(20, 21);
    call(11, 12);
    ck_assert(!has_place(12)); /* 21 may still finish */
    call(21, 22);
    call(22, 23);
    ck_assert(has_place(23) && !has_place(12));
}
END_TEST

START_TEST(a_call_is_refused_if_its_recipient_gets_no_room_in_its_application)
{
    deploy_workers(10, "");
    DO(put_supervisor("shop", 1));
    request(0);
    call(0, 1);
    DO(commit_new(0, 1, BY_MESSAGE, 1));
    run_timers(START_MS + AWAITED_ROOM_MS);
    ck_assert(has_refusal(0));
    ck_assert_uint_eq(inbox_count(state_inbox(state, name_of(1))), 1);
}
END_TEST

START_TEST(a_sender_whose_commit_waits_for_a_full_inbox_lends_its_place)
{
    deploy_workers(1, "");
    request(0);
    while (inbox_size(state_inbox(state, name_of(1))) < LIMIT_INBOX_BYTES)
        DO(commit_new(0, 1, BY_MESSAGE, LIMIT_MESSAGE_BYTES));
    ck_assert(!has_place(1));
    DO(commit_new(0, 1, BY_MESSAGE, 1));
    ck_assert(has_place(1));
}
END_TEST

START_TEST(keys_with_messages_get_every_second_place)
{
    deploy_workers(1, "");
    request(0);
    request(8);
    request(9);
    DO(commit_new(0, 1, BY_MESSAGE, 1));
    sleep_now(0);
    ck_assert(has_place(8));
    sleep_now(8);
    ck_assert(has_place(1) && !has_place(9));
}
END_TEST

START_TEST(a_list_of_awaited_recipients_is_bounded)
{
    deploy_workers(1, "");
    request(0);
    Brood__Command *command = commit_new(0, 1, BY_READ, 1);
    Brood__AwaitedCalls *awaited = command->report->report->states[0]->awaited;
    g_free(awaited->recipients[0]->key);
    awaited->recipients[0]->key = g_strnfill(INBOX_NAME_BYTES + 1, 'k');
    REFUSED(command, INVALID);
}
END_TEST

Suite *suite_lent_places(void)
{
    Suite *suite = suite_create("lent_places");
    TCase *tests = tcase_create("all");
    tcase_add_checked_fixture(tests, NULL, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, only_an_awaited_key_gets_a_lent_place, BY_MESSAGE, BY_READ + 1);
    tcase_add_test(tests, a_key_that_is_already_in_the_queue_gets_the_place_once_it_is_awaited);
    tcase_add_loop_test(tests, a_lent_place_is_taken_back_when_the_wait_or_the_assignment_ends, 0,
                        2);
    tcase_add_test(tests, the_keys_that_one_worker_awaits_take_turns);
    tcase_add_test(tests, an_awaited_key_that_has_fallen_asleep_overtakes_other_sleepers);
    tcase_add_test(tests, a_chain_grows_to_the_bound_where_its_last_call_is_refused);
    tcase_add_test(tests, beyond_twice_max_running_only_one_chain_grows);
    tcase_add_test(tests, a_call_is_refused_if_its_recipient_gets_no_room_in_its_application);
    tcase_add_test(tests, a_sender_whose_commit_waits_for_a_full_inbox_lends_its_place);
    tcase_add_test(tests, keys_with_messages_get_every_second_place);
    tcase_add_test(tests, a_list_of_awaited_recipients_is_bounded);
    suite_add_tcase(suite, tests);
    return suite;
}
