/* Inboxes: commits deliver messages, and nothing that happens to a record loses or doubles one. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/state_writes.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_data.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define KEYS "'count':'on_demand','channel':true,'may_call':['web','log']"
#define START_MS 1000 /* the time of the commands of build.h */
#define REFUSAL(kind) BROOD__STATE_RESPONSE__REFUSAL__##kind
#define EXPECT_INBOX(name, text) ck_assert_str_eq(describe(state_inbox(state, name)), text)
#define LARGE_BYTES 60000 /* three make an inbox busy, and five fill it */

/* "web" has keys, and "log" is a single child. */
static Brood__Command *shop(int number, const char *fields)
{
    return apply_manifest("{'application':'shop','update':{},'children':["
                          "{'name':'web','command':['%d']," KEYS "%s},"
                          "{'name':'log','command':['l'],'channel':true,'may_call':['web']}]}",
                          number, fields);
}

static void set_up_shop(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    deploy(shop(1, ""));
}

static void wake(const char *name)
{
    DO(key_request(key_name_key(name), false));
    bring_up(name);
}

/* "1 ?2 =3 <4 5!": a message, a call, a reply, a returned message, and one that is set aside. */
static const char *describe(const struct inbox *inbox)
{
    static const char *const marks[] = {"", "?", "=", "<"};
    g_autoptr(GString) text = g_string_new(NULL);
    EACH_INBOX_MESSAGE (message, inbox)
        g_string_append_printf(text, "%s%s%.8s%s", text->len > 0 ? " " : "", marks[message->kind],
                               message->body ?: "",
                               message->state == INBOX_STATE(SET_ASIDE) ? "!" : "");
    return g_intern_string(text->str);
}

static Brood__StateRequest *request_of(Brood__Command *command)
{
    return command->report->report->states[0];
}

/* Takes ownership of the operation, and returns the command. */
static Brood__Command *with(Brood__Command *command, Brood__InboxOperation *operation)
{
    Brood__StateRequest *request = request_of(command);
    MESSAGE_APPEND(request, operations, operation);
    MESSAGE_SET(request->change, operation_total, request->change->operation_total + 1);
    return command;
}

static Brood__Command *commit(const char *name, Brood__InboxOperation *operation)
{
    Brood__Command *command = report_state(state, name, "0");
    request_of(command)->change->operation_total =
        stored_state_message(state_child(state, name)->stored).operation_total;
    return with(command, operation);
}

static Brood__InboxOperation *send_to(const char *to, const char *body)
{
    Brood__InboxOperation *send = message_new(&brood__inbox_operation__descriptor);
    send->to = key_name_service(to) ?: g_strdup(to);
    if (strcmp(send->to, to) != 0) send->key = g_strdup(key_name_key(to));
    send->body = g_strdup(body);
    return send;
}

static Brood__InboxOperation *send_large(const char *to)
{
    g_autofree char *body = g_strnfill(LARGE_BYTES, '7');
    return send_to(to, body);
}

static Brood__InboxOperation *call_from(const char *from, const char *to, const char *body)
{
    Brood__InboxOperation *send = send_to(to, body);
    send->reply_address = message_new(&brood__reply_address__descriptor);
    send->reply_address->epoch = state_child(state, from)->epoch;
    send->reply_address->incarnation = 1;
    send->reply_address->id = 5;
    return send;
}

/* An operation on the message at this position. */
#define ON(name, position, kind) operation_on(name, position, INBOX_OPERATION(kind))
static Brood__InboxOperation *operation_on(const char *name, guint position,
                                           Brood__InboxOperation__Kind kind)
{
    const struct inbox *inbox = state_child(state, name)->inbox;
    ck_assert_uint_lt(position, inbox_count(inbox));
    const Brood__InboxMessage *message = inbox->messages->pdata[position];
    Brood__InboxOperation *operation = message_new(&brood__inbox_operation__descriptor);
    operation->kind = kind;
    MESSAGE_SET(operation, index, message->index);
    MESSAGE_SET(operation, number, message->number);
    if (kind == INBOX_OPERATION(FINISH)) operation->body = g_strdup("9");
    if (kind == INBOX_OPERATION(FAIL) || kind == INBOX_OPERATION(REFUSE))
        operation->error = g_strdup("\"no\"");
    return operation;
}

static Brood__StateResponse__Refusal refusal_of(Brood__Command *command)
{
    struct apply_result result = apply(state, command);
    ck_assert_msg(result.fault.code == FAULT_NONE, "%s", result.fault.detail);
    Brood__StateResponse__Refusal refusal =
        ((const Brood__StateResponse *)result.states->pdata[0])->refusal;
    apply_result_clear(&result);
    return refusal;
}
#define EXPECT_REFUSAL(command, kind) ck_assert_int_eq(refusal_of(command), REFUSAL(kind))

static void set_aside(const char *name)
{
    for (int i = 0; i < LIMIT_MESSAGE_CRASHES; i++)
        DO(commit(name, ON(name, 0, CRASH)));
}

static Brood__Command *at(uint64_t at_ms, Brood__Command *command)
{
    MESSAGE_SET(command, at_ms, at_ms);
    return command;
}

/* ------------------------------------------------------------------ commits */

START_TEST(a_commit_creates_and_wakes_the_recipient_and_its_repeat_sends_nothing)
{
    wake("web/a");
    Brood__Command *command = with(commit("web/a", send_to("web/b", "1")), send_to("web/b", "2"));
    DO(message_copy(&command->base));
    DO(with(command, send_to("web/b", "3")));
    EXPECT_INBOX("web/b", "1 2 3");
    ck_assert_int_eq(state_child(state, "web/b")->state, BROOD__CHILD_STATE__PENDING);
    bring_up("web/b");
    DO(commit("web/b", ON("web/b", 0, FINISH)));
    EXPECT_INBOX("web/b", "2 3");
}
END_TEST

START_TEST(a_stale_operation_refuses_the_whole_commit)
{
    wake("web/a");
    DO(commit("log", send_to("web/a", "1")));
    Brood__Command *command = with(commit("web/a", send_to("log", "2")), ON("web/a", 0, FINISH));
    EXPECT_REFUSAL(with(command, ON("web/a", 0, FINISH)), STALE_INBOX);
    EXPECT_INBOX("web/a", "1");
    EXPECT_INBOX("log", "");
    ck_assert_ptr_null(state_child(state, "web/a")->stored);
}
END_TEST

START_TEST(a_report_with_a_malformed_operation_is_refused)
{
    Brood__Command *command = commit("log", send_to("web/a", _i == 0 ? "{" : "1"));
    if (_i == 1) request_of(command)->change->operation_total = 0;
    REFUSED(command, INVALID);
}
END_TEST

START_TEST(a_message_that_cannot_be_delivered_comes_back)
{
    static const char *const recipients[] = {"nobody", "log", "web", "web/b", "web/\n", "log/k"};
    deploy(shop(1, ",'on_demand':{'max_workers':1}"));
    wake("web/a");
    DO(commit("log", send_to(recipients[_i], "1")));
    EXPECT_INBOX("log", "<1");
    DO(commit("log", ON("log", 0, REFUSE)));
    EXPECT_INBOX("log", "<1!");
}
END_TEST

START_TEST(a_reply_reaches_only_the_epoch_that_has_called)
{
    wake("web/a");
    DO(with(commit("web/a", call_from("web/a", "log", "1")), call_from("web/a", "log", "2")));
    DO(with(commit("log", send_to("web/a", "3")), ON("log", 0, FINISH)));
    EXPECT_INBOX("web/a", "3 =9");
    complete("web/a");
    bring_up("web/a");
    DO(commit("log", ON("log", 0, FINISH)));
    EXPECT_INBOX("web/a", "3");
}
END_TEST

START_TEST(an_agent_learns_of_arrivals_and_is_told_to_load_after_an_edit)
{
    wake("web/a");
    DO(commit("log", send_to("web/a", "1")));
    uint64_t after = state_index(state);
    ck_assert(!state_has_inbox_news(state, "n1", after));
    DO(commit("log", send_to("web/a", "2")));
    ck_assert(state_has_inbox_news(state, "n1", after) &&
              !state_has_inbox_news(state, "n0", after));
    if (_i == 1) {
        set_aside("web/a");
        deploy(shop(1, ",'on_demand':{'max_running':7}"));
    }
    size_t budget_bytes = _i == 2 ? 10 : 1000;
    message_autofree Brood__StateResponse *response =
        inbox_response_new(state_child(state, "web/a"), after, state_index(state), &budget_bytes);
    ck_assert_int_eq(response->inbox_is_stale, _i > 0);
    if (_i > 0) return;
    ck_assert_uint_eq(response->inbox->n_messages, 1);
    ck_assert_str_eq(response->inbox->messages[0]->body, "2");
}
END_TEST

/* ------------------------------------------------------------------ waking */

START_TEST(a_key_wakes_again_at_once_unless_its_process_has_made_no_progress)
{
    wake("web/a");
    DO(commit("log", send_to("web/a", "1")));
    complete("web/a");
    bring_up("web/a");
    complete("web/a");
    ck_assert_uint_eq(state_sleeper(state, "web/a")->wake_at_ms, START_MS + 1000);
    DO(at(START_MS + 1000, advance_keys("web")));
    ck_assert_ptr_nonnull(state_child(state, "web/a"));
}
END_TEST

START_TEST(keys_with_messages_take_turns_without_a_timer)
{
    static const char *const names[] = {"web/a", "web/b", "web/c", "web/d"};
    deploy(shop(1, ",'on_demand':{'max_running':1}"));
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++)
        DO(commit("log", send_to(names[i], "1")));
    ck_assert_ptr_nonnull(state_sleeper(state, "web/d"));
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        ck_assert(!state_child(state, names[i])->rare->awaits_place);
        bring_up(names[i]);
        DO(commit(names[i], ON(names[i], 0, FINISH)));
        complete(names[i]);
    }
    ck_assert_ptr_null(state_workload_inboxes(state, "web"));
}
END_TEST

START_TEST(a_stopped_service_keeps_its_messages_until_it_is_started)
{
    DO(WEB("'stop'"));
    DO(commit("log", send_to("web/a", "1")));
    ck_assert_ptr_null(state_child(state, "web/a"));
    DO(WEB("'start'"));
    DO(advance_keys("web"));
    ck_assert_ptr_nonnull(state_child(state, "web/a"));
    EXPECT_INBOX("web/a", "1");
}
END_TEST

START_TEST(a_message_that_is_set_aside_outlasts_expiry_and_is_retried_by_a_release)
{
    deploy(shop(1, ",'on_demand':{'expire_ms':5000}"));
    wake("web/a");
    DO(commit("log", send_to("web/a", "1")));
    DO(commit("web/a", ON("web/a", 0, FAIL)));
    set_aside("web/a");
    complete("web/a");
    ck_assert_uint_eq(state_workload_inboxes(state, "web")->set_aside, 1);
    g_autoptr(GPtrArray) due = key_timers_due(state, MUCH_LATER_MS, MUCH_LATER_MS);
    ck_assert_uint_eq(due->len, 0);
    deploy(shop(2, ""));
    EXPECT_INBOX("web/a", "1");
    ck_assert_ptr_nonnull(state_child(state, "web/a"));
}
END_TEST

START_TEST(a_release_gives_a_returned_message_to_its_sender_and_never_sends_it_again)
{
    wake("web/a");
    DO(commit("web/a", send_to("log", "1")));
    DO(commit("log", ON("log", 0, REFUSE)));
    DO(commit("web/a", ON("web/a", 0, REFUSE)));
    deploy(shop(2, ""));
    EXPECT_INBOX("web/a", "<1");
    EXPECT_INBOX("log", "");
}
END_TEST

START_TEST(a_message_does_not_return_to_another_application_that_has_taken_the_name)
{
    wake("web/a");
    DO(commit("log", send_to("web/a", "1")));
    DO(service_request("{'name':'log','kind':'remove'}"));
    bring_up("log");
    DO(apply_manifest("{'application':'other','update':{},'children':["
                      "{'name':'log','command':['l'],'channel':true}]}"));
    DO(commit("web/a", ON("web/a", 0, REFUSE)));
    EXPECT_INBOX("log", "");
    EXPECT_INBOX("web/a", "1!");
}
END_TEST

START_TEST(a_deleted_key_is_created_again_for_a_message_that_exists_nowhere_else)
{
    wake("web/a");
    deploy(shop(1, ",'on_demand':{'key_pattern':'b'}"));
    Brood__Command *command = commit("web/a", send_to("web/c", "1"));
    MESSAGE_SET(request_of(command)->change, deletes_key, true);
    DO(command);
    bring_up("web/a");
    EXPECT_INBOX("web/a", "<1");
}
END_TEST

START_TEST(a_message_that_outlives_its_sender_and_its_key_gets_a_new_key_beyond_the_limits)
{
    wake("web/a");
    DO(commit("log", send_to("web/a", "1")));
    DO(service_request("{'name':'log','kind':'remove','purge':true}"));
    bring_up("log");
    if (_i == 1)
        DO(apply_manifest("{'application':'other','update':{},'children':["
                          "{'name':'log','command':['l'],'channel':true}]}"));
    deploy(apply_manifest("{'application':'shop','update':{},'children':[{'name':'web',"
                          "'command':['1']," KEYS ",'on_demand':{'key_pattern':'b'}}]}"));
    Brood__Command *command = report_state(state, "web/a", "0");
    MESSAGE_SET(request_of(command)->change, deletes_key, true);
    DO(command);
    bring_up("web/a");
    EXPECT_INBOX("web/a", "1");
}
END_TEST

START_TEST(an_alarm_whose_node_has_not_finished_it_is_an_incident)
{
    wake("web/a");
    Brood__Command *command = report_state(state, "web/a", "0");
    MESSAGE_SET(request_of(command)->change, alarm_is_begun, true);
    DO(command);
    ck_assert_ptr_null(state_child(state, "web/a")->rare->incident);
    complete("web/a");
    g_autoptr(child_scope) key = state_child_or_sleeper(state, "web/a");
    ck_assert_ptr_nonnull(strstr(key->rare->incident, "the handler of an alarm"));
    ck_assert(!key->stored->alarm_is_begun);
}
END_TEST

/* ------------------------------------------------------------------ limits */

static void fill(const char *from, const char *to, int count)
{
    for (int i = 0; i < count; i++)
        EXPECT_REFUSAL(commit(from, send_large(to)), NONE);
}

START_TEST(a_busy_inbox_holds_back_the_senders_that_have_made_it_so)
{
    wake("web/a");
    wake("web/b");
    fill("web/b", "log", 1);
    fill("web/a", "log", 1);
    ck_assert_ptr_null(state_sender_held_by(state, "web/a"));
    fill("web/a", "log", 1);
    complete("web/a");
    ck_assert_pstr_eq(state_sender_held_by(state, "web/a"), "log");
    ck_assert_ptr_null(state_sender_held_by(state, "web/b"));
    DO(commit("log", ON("log", 0, FINISH)));
    ck_assert_ptr_null(state_sender_held_by(state, "web/a"));
}
END_TEST

START_TEST(a_full_inbox_refuses_a_commit_until_it_has_room)
{
    wake("web/a");
    wake("web/b");
    fill("web/a", "log", 5);
    EXPECT_REFUSAL(commit("web/b", send_to("log", "0")), NONE); /* its first one gets through */
    EXPECT_REFUSAL(with(commit("web/b", send_to("web/a", "1")), send_to("log", "2")), INBOX_FULL);
    EXPECT_INBOX("web/a", "");
    ck_assert_pstr_eq(state_sender_held_by(state, "web/b"), "log");
    DO(commit("log", ON("log", 0, FINISH)));
    EXPECT_REFUSAL(commit("web/b", send_to("log", "2")), NONE);
    ck_assert_ptr_null(state_child(state, "web/b")->assigned->refused_by);
}
END_TEST

START_TEST(a_full_inbox_takes_more_from_a_sender_for_which_its_owner_waits)
{
    wake("web/a");
    wake("web/b");
    fill("web/a", "log", 5);
    EXPECT_REFUSAL(commit("web/a", send_large("log")), INBOX_FULL);
    DO(commit("log", call_from("log", "web/b", "1")));
    if (_i == 0) {
        DO(commit("web/b", call_from("web/b", "web/a", "1")));
    } else {
        fill("web/b", "web/a", 5);
        EXPECT_REFUSAL(commit("web/b", send_large("web/a")), NONE); /* it closes a cycle */
    }
    const char *sender = _i == 0 ? "web/a" : "web/b";
    fill(sender, "log", _i == 0 ? 4 : 9); /* "web/a" has five there already */
    EXPECT_REFUSAL(commit(sender, send_large("log")), INBOX_FULL);
}
END_TEST

START_TEST(a_child_with_a_full_inbox_can_pass_a_message_on_to_itself)
{
    wake("web/a");
    fill("web/a", "web/a", 9);
    EXPECT_REFUSAL(commit("web/a", send_large("web/a")), INBOX_FULL);
    EXPECT_REFUSAL(with(commit("web/a", send_large("web/a")), ON("web/a", 0, FINISH)), NONE);
}
END_TEST

/* Only the child itself could make room, and it gets no work while its commit is refused. */
START_TEST(the_backlog_of_others_does_not_use_up_the_room_of_a_child_that_sends_to_itself)
{
    wake("web/a");
    Brood__Command *command = commit("log", send_large("web/a"));
    for (int i = 1; i < (_i == 0 ? 20 : 32); i++)
        with(command, send_large("web/a"));
    EXPECT_REFUSAL(command, NONE);
    fill("web/a", "web/a", _i == 0 ? 9 : 3);
    EXPECT_REFUSAL(commit("web/a", send_large("web/a")), INBOX_FULL);
}
END_TEST

START_TEST(a_child_with_too_many_returned_messages_can_send_while_it_handles_them)
{
    Brood__Command *command = commit("log", send_large("nobody"));
    for (int i = 0; i < 99; i++)
        with(command, send_large("nobody"));
    EXPECT_REFUSAL(command, NONE);
    EXPECT_REFUSAL(commit("log", send_to("web/a", "1")), INBOX_FULL);
    EXPECT_REFUSAL(with(commit("log", send_to("web/a", "1")), ON("log", 0, FINISH)), NONE);
}
END_TEST

START_TEST(a_service_whose_inboxes_are_full_takes_messages_only_from_its_own_keys)
{
    wake("web/a");
    for (unsigned i = 0; state_service_inbox_bytes(state, "web/a") < LIMIT_SERVICE_INBOX_BYTES;
         i++) {
        g_autofree char *name = g_strdup_printf("web/k%u", i);
        EXPECT_REFUSAL(with(commit("log", send_large(name)), send_large(name)), NONE);
    }
    EXPECT_REFUSAL(commit("log", send_to("web/b", "1")), INBOX_FULL);
    ck_assert_pstr_eq(state_sender_held_by(state, "log"), "web/b");
    EXPECT_REFUSAL(commit("web/a", send_to("web/b", "1")), NONE);
    /* Two such services could otherwise wait for each other. */
    DO(commit("web/a", send_to("log", "1234567")));
    EXPECT_REFUSAL(with(commit("log", send_to("web/c", "1")), ON("log", 0, FINISH)), NONE);
}
END_TEST

START_TEST(an_agent_cannot_fill_an_inbox_without_a_bound)
{
    wake("web/a");
    for (int count = 0;; count++) {
        Brood__Command *command = commit("web/a", send_large(_i == 0 ? "log" : "nobody"));
        MESSAGE_SET(request_of(command), resend, true);
        if (refusal_of(command) == REFUSAL(INBOX_FULL)) break;
        ck_assert_int_lt(count, 100);
    }
}
END_TEST

/* ------------------------------------------------------------------ removals */

START_TEST(a_removal_returns_the_messages_that_have_had_no_effect)
{
    wake("web/a");
    DO(with(commit("log", call_from("log", "web/a", "1")), send_to("web/a", "2")));
    DO(commit("web/a", ON("web/a", 0, BEGIN)));
    if (_i % 2 == 1) {
        DO(WEB("'stop'"));
        DO(report(state, "web/a", BROOD__CHILD_STATE__STOPPED, true));
    }
    DO(_i < 2 ? key_request("a", true) : _i < 4 ? PURGE_KEY("a") : WEB("'remove'"));
    if (_i % 2 == 0) bring_up("web/a");
    EXPECT_INBOX("log", "<2 =");
    EXPECT_INBOX("web/a", "");
}
END_TEST

START_TEST(a_removed_worker_can_finish_the_message_that_it_has_begun)
{
    wake("web/a");
    DO(commit("log", call_from("log", "web/a", "1")));
    DO(commit("web/a", ON("web/a", 0, BEGIN)));
    DO(key_request("a", true));
    EXPECT_REFUSAL(commit("web/a", ON("web/a", 0, FINISH)), NONE);
    EXPECT_INBOX("log", "=9");
}
END_TEST

START_TEST(a_message_for_a_removed_worker_that_is_still_stopping_reaches_the_next_key)
{
    wake("web/a");
    DO(key_request("a", true));
    DO(commit("log", send_to("web/a", "1")));
    DO(report(state, "web/a", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert(!state_child(state, "web/a")->removing);
    EXPECT_INBOX("web/a", "1");
}
END_TEST

START_TEST(what_cannot_be_returned_comes_back_with_the_removed_data)
{
    wake("web/a");
    DO(with(commit("web/a", send_to("nobody", "1")), send_to("web/b", "2")));
    DO(_i == 0 ? WEB("'remove'") : key_request("a", true));
    bring_up("web/a");
    EXPECT_INBOX("web/a", "");
    DO(_i == 0 ? rollback_request("web", 0) : _i == 1 ? BRING_BACK("a") : key_request("a", false));
    EXPECT_INBOX("web/a", "<1");
    EXPECT_INBOX("web/b", "2");
}
END_TEST

START_TEST(a_returned_message_does_not_undo_the_removal_of_its_sender)
{
    wake("web/a");
    DO(commit("web/a", send_to("log", "1")));
    DO(_i == 0 ? key_request("a", true) : PURGE_KEY("a"));
    bring_up("web/a");
    DO(commit("log", ON("log", 0, REFUSE)));
    g_autoptr(child_scope) key = state_child_or_sleeper(state, "web/a");
    ck_assert_ptr_null(key);
    EXPECT_INBOX("log", _i == 0 ? "" : "1!");
    if (_i == 1) return;
    DO(BRING_BACK("a"));
    EXPECT_INBOX("web/a", "<1");
}
END_TEST

START_TEST(a_message_to_itself_does_not_bring_a_removed_key_back)
{
    wake("web/a");
    DO(commit("web/a", send_to("web/a", "1")));
    DO(_i == 0 ? key_request("a", true) : PURGE_KEY("a"));
    bring_up("web/a");
    g_autoptr(child_scope) key = state_child_or_sleeper(state, "web/a");
    ck_assert_ptr_null(key);
}
END_TEST

START_TEST(a_removed_child_gets_its_returned_messages_back_with_its_state)
{
    DO(commit("log", send_to("nobody", "1")));
    DO(service_request("{'name':'log','kind':'remove'}"));
    if (_i == 1) bring_up("log");
    DO(shop(1, ""));
    EXPECT_INBOX("log", "<1");
}
END_TEST

START_TEST(a_worker_that_deletes_its_key_leaves_its_messages_to_the_next)
{
    wake("web/a");
    DO(with(commit("log", send_to("web/a", "1")), send_to("web/a", "2")));
    Brood__Command *command = with(commit("web/a", ON("web/a", 0, FINISH)), send_to("web/a", "3"));
    MESSAGE_SET(request_of(command)->change, deletes_key, true);
    DO(command);
    ck_assert_ptr_null(stored_state_text(state_child(state, "web/a")->stored));
    EXPECT_REFUSAL(commit("web/a", ON("web/a", 0, FINISH)), NOT_ASSIGNED);
    bring_up("web/a");
    EXPECT_INBOX("web/a", "2 3");
}
END_TEST

/* ------------------------------------------------------------------ recovery */

START_TEST(a_surviving_agent_replaces_the_inbox_of_a_backup_but_not_what_has_arrived_since)
{
    wake("web/a");
    DO(commit("log", send_to("web/a", "1")));
    g_autoptr(GByteArray) backup = bytes_of(state);
    DO(commit("web/a", ON("web/a", 0, FINISH)));
    DO(with(commit("log", send_to("web/a", "2")), send_to("web/a", "3")));
    Brood__Command *resend = commit("web/a", ON("web/a", 0, FINISH));
    MESSAGE_SET(request_of(resend), resend, true);
    request_of(resend)->inbox = inbox_part_new(state_inbox(state, "web/a"), 0, state_index(state));

    state_free(state);
    state = snapshot_restore(backup->data, backup->len, NULL);
    DO(era_command_new(state, state_steady_ms(state) + 3600000, NULL));
    resend->report->report->session = state_node(state, "n1")->session;
    DO(commit("log", send_to("web/a", "4")));
    DO(message_copy(&resend->base));
    EXPECT_INBOX("web/a", "3 4");
    DO(resend);
    EXPECT_INBOX("web/a", "3 4");
}
END_TEST

/* Otherwise the agent of that next key could not say that it has already handled the message. */
START_TEST(a_message_from_a_backup_keeps_its_id_when_it_passes_to_the_next_key)
{
    wake("web/a");
    DO(with(commit("log", send_to("web/a", "1")), send_to("web/a", "2")));
    uint64_t index = state_index(state);
    DO(era_command_new(state, state_steady_ms(state) + 3600000, NULL));
    Brood__Command *command = commit("web/a", ON("web/a", 0, FINISH));
    MESSAGE_SET(request_of(command)->change, deletes_key, true);
    DO(command);
    EXPECT_INBOX("web/a", "2");
    ck_assert_ptr_nonnull(inbox_find(state_inbox(state, "web/a"), index, 2));
}
END_TEST

START_TEST(a_message_from_a_backup_keeps_its_id_when_it_comes_back_with_removed_data)
{
    const char *name = _i == 0 ? "web/a" : "log";
    wake("web/a");
    DO(commit(name, send_to("nobody", "1")));
    DO(_i == 0 ? key_request("a", true) : service_request("{'name':'log','kind':'remove'}"));
    bring_up(name);
    const struct key_record *kept = key_table_get(removed_data_table_of(state, name), name);
    uint64_t index = kept->inbox->arrival_index;
    DO(era_command_new(state, state_steady_ms(state) + 3600000, NULL));
    DO(_i == 0 ? key_request("a", false) : shop(1, ""));
    EXPECT_INBOX(name, "<1");
    ck_assert_ptr_nonnull(inbox_find(state_inbox(state, name), index, 1));
}
END_TEST

/* A removed worker and its kept data number their messages separately. */
START_TEST(a_message_from_a_backup_does_not_replace_another_that_has_its_id)
{
    wake("web/a");
    wake("web/b");
    DO(commit("web/a", send_to("log", "1")));
    DO(key_request("a", true));
    Brood__Command *command = commit("log", ON("log", 0, REFUSE));
    message_autofree Brood__Command *send = commit("web/b", send_to("web/a", "2"));
    MESSAGE_APPEND(command->report->report, states, message_copy(&request_of(send)->base));
    DO(command);
    EXPECT_INBOX("web/a", "2");
    DO(era_command_new(state, state_steady_ms(state) + 3600000, NULL));
    DO(report(state, "web/a", BROOD__CHILD_STATE__STOPPED, true));
    EXPECT_INBOX("web/a", "2 <1");
}
END_TEST

START_TEST(a_process_of_an_earlier_agent_cannot_go_on_with_the_messages_of_a_backup)
{
    bool is_restored = _i != 0, has_message = _i != 1;
    wake("web/a");
    if (has_message) DO(commit("log", send_to("web/a", "1")));
    if (is_restored) DO(era_command_new(state, state_steady_ms(state) + 3600000, NULL));
    Brood__Command *command = report_state(state, "web/a", "0");
    MESSAGE_SET(request_of(command), is_adopted, true);
    if (is_restored && has_message) EXPECT_REFUSAL(command, STALE_INBOX);
    else EXPECT_REFUSAL(command, NONE);
}
END_TEST

START_TEST(an_agent_cannot_replace_an_inbox_without_a_recovery)
{
    wake("web/a");
    DO(commit("log", send_to("web/a", "1")));
    Brood__Command *resend = report_state(state, "web/a", "0");
    request_of(resend)->inbox = inbox_part_new(NULL, 0, state_index(state));
    DO(resend);
    EXPECT_INBOX("web/a", "1");
}
END_TEST

/* ------------------------------------------------------------------ at random */

static const char *const everybody[] = {"web/a", "web/b", "web/c", "log"};

/* Adds the numbers in the bodies, each of which stands for one message. */
static void count_inbox(const struct inbox *inbox, GArray *counts)
{
    EACH_INBOX_MESSAGE (message, inbox)
        if (message->kind != INBOX_KIND(RESULT) && message->state != INBOX_STATE(BEGUN))
            g_array_index(counts, int, g_ascii_strtoll(message->body, NULL, 10)) += 1;
}

static void count_tables(GTree *tables, GArray *counts)
{
    EACH_TREE_VALUE (const struct key_table, table, tables) {
        struct name_cursor names = name_set_after(table->keys, NULL);
        for (const char *name; (name = name_cursor_next(&names)) != NULL;)
            count_inbox(key_of_name(name)->inbox, counts);
    }
}

static void expect_each_once(GArray *handled)
{
    g_autoptr(GArray) counts = g_array_copy(handled);
    EACH_CHILD (child, walk_children(state, NULL))
        count_inbox(child->inbox, counts);
    count_tables(state->keys->tables, counts);
    count_tables(state->keys->removed, counts);
    for (guint i = 0; i < counts->len; i++)
        ck_assert_msg(g_array_index(counts, int, i) == 1, "message %u exists %d times", i,
                      g_array_index(counts, int, i));
}

static void commit_at_random(GRand *random, const struct child_record *child, GArray *handled)
{
    g_autofree char *name = g_strdup(child->name), *body = g_strdup_printf("%u", handled->len);
    const char *to = everybody[g_rand_int_range(random, 0, G_N_ELEMENTS(everybody))];
    Brood__Command *command =
        commit(name, g_rand_boolean(random) ? send_to(to, body) : call_from(name, to, body));
    gint64 consumed = -1;
    if (child->inbox != NULL) {
        int position = g_rand_int_range(random, 0, (int)inbox_count(child->inbox));
        const Brood__InboxMessage *message = child->inbox->messages->pdata[position];
        Brood__InboxOperation__Kind kind =
            (Brood__InboxOperation__Kind)g_rand_int_range(random, 1, 6);
        with(command, operation_on(name, (guint)position, kind));
        if (kind <= INBOX_OPERATION(FINISH) && message->kind != INBOX_KIND(RESULT) &&
            message->state == INBOX_STATE(WAITING))
            consumed = g_ascii_strtoll(message->body, NULL, 10);
    }
    if (child->is_worker && g_rand_int_range(random, 0, 8) == 0)
        MESSAGE_SET(request_of(command)->change, deletes_key, true);
    if (refusal_of(command) != REFUSAL(NONE)) return;
    g_array_set_size(handled, handled->len + 1);
    if (consumed >= 0) g_array_index(handled, int, consumed) += 1;
}

static Brood__Command *disturbance(GRand *random, const char *key)
{
    switch (g_rand_int_range(random, 0, 12)) {
    case 0: return key_request(key, true);
    case 1: return BRING_BACK(key);
    case 2: return g_rand_boolean(random) ? WEB("'remove'") : WEB("'stop'");
    case 3: return service_request("{'name':'log','kind':'remove'}");
    case 4: return WEB("'start'");
    case 5: return rollout_timeout(current, state_index(state), 0);
    case 6:
    case 7:
    case 8: return shop(g_rand_int_range(random, 1, 3), "");
    default: return key_request(key, false);
    }
}

START_TEST(removals_releases_and_failures_neither_lose_nor_double_a_message)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    g_autoptr(GArray) handled = g_array_new(FALSE, TRUE, sizeof(int));
    for (int step = 0; step < 500; step++) {
        const char *name = everybody[g_rand_int_range(random, 0, G_N_ELEMENTS(everybody))];
        const struct child_record *child = state_child(state, name);
        int choice = g_rand_int_range(random, 0, 10);
        if (child == NULL || choice == 0)
            apply_code(state, disturbance(random, strchr(name, '/') ? key_name_key(name) : "a"));
        else if (child->node == NULL) apply_code(state, assign(state, name, "n1"));
        else if (choice == 1 || (child->want_down && choice < 5))
            ask(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
        else if (child->incarnation == 0)
            apply_code(state, report(state, name, BROOD__CHILD_STATE__RUNNING, false));
        else commit_at_random(random, child, handled);
        expect_each_once(handled);
    }
    ck_assert_uint_gt(handled->len, 20);
}
END_TEST

Suite *suite_inboxes(void)
{
    Suite *suite = suite_create("inboxes");
    TCase *tests = tcase_create("inboxes");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_shop, tear_down);
    tcase_add_test(tests, a_commit_creates_and_wakes_the_recipient_and_its_repeat_sends_nothing);
    tcase_add_test(tests, a_stale_operation_refuses_the_whole_commit);
    tcase_add_loop_test(tests, a_report_with_a_malformed_operation_is_refused, 0, 2);
    tcase_add_loop_test(tests, a_message_that_cannot_be_delivered_comes_back, 0, 6);
    tcase_add_test(tests, a_reply_reaches_only_the_epoch_that_has_called);
    tcase_add_loop_test(tests, an_agent_learns_of_arrivals_and_is_told_to_load_after_an_edit, 0, 3);
    tcase_add_test(tests, a_key_wakes_again_at_once_unless_its_process_has_made_no_progress);
    tcase_add_test(tests, keys_with_messages_take_turns_without_a_timer);
    tcase_add_test(tests, a_stopped_service_keeps_its_messages_until_it_is_started);
    tcase_add_test(tests, a_message_that_is_set_aside_outlasts_expiry_and_is_retried_by_a_release);
    tcase_add_test(tests,
                   a_release_gives_a_returned_message_to_its_sender_and_never_sends_it_again);
    tcase_add_test(tests, a_message_does_not_return_to_another_application_that_has_taken_the_name);
    tcase_add_test(tests, a_deleted_key_is_created_again_for_a_message_that_exists_nowhere_else);
    tcase_add_test(tests, a_child_with_too_many_returned_messages_can_send_while_it_handles_them);
    tcase_add_loop_test(tests, a_returned_message_does_not_undo_the_removal_of_its_sender, 0, 2);
    tcase_add_loop_test(
        tests, a_message_that_outlives_its_sender_and_its_key_gets_a_new_key_beyond_the_limits, 0,
        2);
    tcase_add_test(tests, an_alarm_whose_node_has_not_finished_it_is_an_incident);
    tcase_add_loop_test(
        tests, a_process_of_an_earlier_agent_cannot_go_on_with_the_messages_of_a_backup, 0, 3);
    tcase_add_test(tests, a_busy_inbox_holds_back_the_senders_that_have_made_it_so);
    tcase_add_test(tests, a_full_inbox_refuses_a_commit_until_it_has_room);
    tcase_add_loop_test(tests, a_full_inbox_takes_more_from_a_sender_for_which_its_owner_waits, 0,
                        2);
    tcase_add_test(tests, a_child_with_a_full_inbox_can_pass_a_message_on_to_itself);
    tcase_add_loop_test(
        tests, the_backlog_of_others_does_not_use_up_the_room_of_a_child_that_sends_to_itself, 0,
        2);
    tcase_add_test(tests, a_service_whose_inboxes_are_full_takes_messages_only_from_its_own_keys);
    tcase_add_loop_test(tests, an_agent_cannot_fill_an_inbox_without_a_bound, 0, 2);
    tcase_add_loop_test(tests, a_removal_returns_the_messages_that_have_had_no_effect, 0, 6);
    tcase_add_test(tests, a_removed_worker_can_finish_the_message_that_it_has_begun);
    tcase_add_test(tests,
                   a_message_for_a_removed_worker_that_is_still_stopping_reaches_the_next_key);
    tcase_add_loop_test(tests, what_cannot_be_returned_comes_back_with_the_removed_data, 0, 3);
    tcase_add_loop_test(tests, a_message_to_itself_does_not_bring_a_removed_key_back, 0, 2);
    tcase_add_loop_test(tests, a_removed_child_gets_its_returned_messages_back_with_its_state, 0,
                        2);
    tcase_add_test(tests, a_worker_that_deletes_its_key_leaves_its_messages_to_the_next);
    tcase_add_test(tests,
                   a_surviving_agent_replaces_the_inbox_of_a_backup_but_not_what_has_arrived_since);
    tcase_add_test(tests, a_message_from_a_backup_keeps_its_id_when_it_passes_to_the_next_key);
    tcase_add_loop_test(
        tests, a_message_from_a_backup_keeps_its_id_when_it_comes_back_with_removed_data, 0, 2);
    tcase_add_test(tests, a_message_from_a_backup_does_not_replace_another_that_has_its_id);
    tcase_add_test(tests, an_agent_cannot_replace_an_inbox_without_a_recovery);
    tcase_add_loop_test(tests, removals_releases_and_failures_neither_lose_nor_double_a_message, 0,
                        seed_count(20));
    suite_add_tcase(suite, tests);
    return suite;
}
