#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/inbox.h"
#include "lib/model/limits.h"
#include "tests/unit/lib/model/model_test.h"

#define DATE_MS 1000000
#define ERROR "{\"code\":\"exception\",\"detail\":\"no such column\"}"

static Brood__ReplyAddress address = {PROTOBUF_C_MESSAGE_INIT(&brood__reply_address__descriptor), 5,
                                      1, 42};

/* A valid message, which borrows its members. */
static Brood__InboxMessage message_of(Brood__InboxMessage__Kind kind, const char *from)
{
    Brood__InboxMessage message = BROOD__INBOX_MESSAGE__INIT;
    MESSAGE_SET(&message, kind, kind);
    message.body = (char *)"[1]";
    if (kind != INBOX_KIND(RESULT)) message.to = (char *)"account";
    if (kind == INBOX_KIND(MESSAGE) || kind == INBOX_KIND(CALL)) message.from = (char *)from;
    if (kind == INBOX_KIND(CALL) || kind == INBOX_KIND(RESULT)) message.reply_address = &address;
    if (kind == INBOX_KIND(UNDELIVERED)) message.failure = (char *)"{}";
    return message;
}

static void post(struct inbox *inbox, Brood__InboxMessage__Kind kind, const char *from,
                 uint64_t index)
{
    Brood__InboxMessage message = message_of(kind, from);
    inbox_append(inbox, &message, index, DATE_MS + index);
}

/* Applies an operation to the first message that has arrived at `index`. */
static enum inbox_effect apply(struct inbox *inbox, Brood__InboxOperation__Kind kind,
                               uint64_t index, Brood__InboxMessage **response)
{
    Brood__InboxOperation operation = BROOD__INBOX_OPERATION__INIT;
    operation.kind = kind;
    operation.index = index;
    operation.number = 1;
    if (kind == INBOX_OPERATION(FINISH)) operation.body = (char *)"7";
    if (kind == INBOX_OPERATION(REFUSE) || kind == INBOX_OPERATION(FAIL))
        operation.error = (char *)ERROR;
    ck_assert(inbox_operation_check(&operation, NULL));
    return inbox_apply(inbox, &operation, DATE_MS, response);
}

static void expect_ids(const GPtrArray *messages, const char *expected)
{
    g_autoptr(GString) ids = g_string_new(NULL);
    EACH_POINTER (const Brood__InboxMessage, message, messages)
        g_string_append_printf(ids, "%s%u-%u", ids->len > 0 ? " " : "", (unsigned)message->index,
                               message->number);
    ck_assert_str_eq(ids->str, expected);
}

static void expect_next(const struct inbox *inbox, const char *expected)
{
    g_autoptr(GPtrArray) next = inbox_list_next(inbox);
    expect_ids(next, expected);
}

static bool passes_check(Brood__InboxMessage message)
{
    Brood__InboxPart part = BROOD__INBOX_PART__INIT;
    Brood__InboxMessage *messages[] = {&message};
    message.index = part.index = message.number = 1;
    part.messages = messages;
    part.n_messages = 1;
    return inbox_part_check(&part, NULL);
}

START_TEST(an_id_is_never_used_again)
{
    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    post(inbox, INBOX_KIND(MESSAGE), "a", 10);
    apply(inbox, INBOX_OPERATION(FINISH), 10, NULL);
    ck_assert_uint_eq(inbox_size(inbox), 0);
    post(inbox, INBOX_KIND(MESSAGE), "a", 10);
    post(inbox, INBOX_KIND(MESSAGE), "a", 9);
    post(inbox, INBOX_KIND(MESSAGE), "a", 11);
    expect_ids(inbox->messages, "10-2 10-3 11-1");
    ck_assert_int_eq(apply(inbox, INBOX_OPERATION(FINISH), 10, NULL), INBOX_STALE);
}
END_TEST

START_TEST(a_change_leaves_the_original_of_a_copy_alone)
{
    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    post(inbox, INBOX_KIND(MESSAGE), "a", 1);
    post(inbox, INBOX_KIND(MESSAGE), "b", 2);
    size_t size = inbox_size(inbox);
    g_autoptr(inbox_scope) copy = inbox_copy(inbox);
    apply(copy, INBOX_OPERATION(FAIL), 1, NULL);
    ck_assert_uint_eq(inbox_size(copy), size + strlen("no such column"));
    apply(copy, INBOX_OPERATION(FINISH), 1, NULL);
    ck_assert_uint_eq(inbox_size(copy), size / 2);
    expect_ids(inbox->messages, "1-1 2-1");
    ck_assert_uint_eq(inbox_find(inbox, 1, 1)->failures, 0);
    ck_assert_uint_eq(inbox_size(inbox), size);
}
END_TEST

#define NO_RESPONSE INBOX_KIND(MESSAGE)
#define OUTCOME(kind, is_begun, operation, attempts, effect, response, delivered)                  \
    {INBOX_KIND(kind), is_begun, INBOX_OPERATION(operation), attempts, effect, response, delivered}

/* The table in inbox.h. */
static const struct outcome {
    Brood__InboxMessage__Kind kind;
    bool is_begun;
    Brood__InboxOperation__Kind operation;
    unsigned attempts; /* all but the last keep the message */
    enum inbox_effect effect;
    Brood__InboxMessage__Kind response;
    const char *failure; /* a part of it */
} outcomes[] = {
    OUTCOME(MESSAGE, false, FINISH, 1, INBOX_HANDLED, NO_RESPONSE, NULL),
    OUTCOME(MESSAGE, false, REFUSE, 1, INBOX_RETURNED, INBOX_KIND(UNDELIVERED), ERROR),
    OUTCOME(MESSAGE, false, FAIL, LIMIT_MESSAGE_FAILURES, INBOX_SET_ASIDE, NO_RESPONSE, NULL),
    OUTCOME(MESSAGE, false, CRASH, LIMIT_MESSAGE_CRASHES, INBOX_SET_ASIDE, NO_RESPONSE, NULL),
    OUTCOME(CALL, false, FINISH, 1, INBOX_HANDLED, INBOX_KIND(RESULT), NULL),
    OUTCOME(CALL, false, REFUSE, 1, INBOX_RETURNED, INBOX_KIND(UNDELIVERED), ERROR),
    OUTCOME(CALL, false, FAIL, 1, INBOX_RETURNED, INBOX_KIND(UNDELIVERED), ERROR),
    OUTCOME(CALL, false, CRASH, LIMIT_MESSAGE_CRASHES, INBOX_RETURNED, INBOX_KIND(UNDELIVERED),
            "ended"),
    OUTCOME(UNDELIVERED, false, FINISH, 1, INBOX_HANDLED, NO_RESPONSE, NULL),
    OUTCOME(UNDELIVERED, false, REFUSE, 1, INBOX_SET_ASIDE, NO_RESPONSE, NULL),
    OUTCOME(UNDELIVERED, false, FAIL, LIMIT_MESSAGE_FAILURES, INBOX_SET_ASIDE, NO_RESPONSE, NULL),
    OUTCOME(UNDELIVERED, false, CRASH, LIMIT_MESSAGE_CRASHES, INBOX_SET_ASIDE, NO_RESPONSE, NULL),
    OUTCOME(RESULT, false, FINISH, 1, INBOX_HANDLED, NO_RESPONSE, NULL),
    OUTCOME(MESSAGE, true, FINISH, 1, INBOX_HANDLED, NO_RESPONSE, NULL),
    OUTCOME(MESSAGE, true, REFUSE, 1, INBOX_INTERRUPTED, NO_RESPONSE, NULL),
    OUTCOME(MESSAGE, true, CRASH, 1, INBOX_INTERRUPTED, NO_RESPONSE, NULL),
    OUTCOME(UNDELIVERED, true, FAIL, 1, INBOX_INTERRUPTED, NO_RESPONSE, NULL),
    OUTCOME(CALL, true, FINISH, 1, INBOX_HANDLED, INBOX_KIND(RESULT), NULL),
    OUTCOME(CALL, true, FAIL, 1, INBOX_INTERRUPTED, INBOX_KIND(RESULT), "\"partly\""),
    OUTCOME(CALL, true, CRASH, 1, INBOX_INTERRUPTED, INBOX_KIND(RESULT), "\"partly\""),
};

START_TEST(each_operation_has_its_documented_effect_and_response)
{
    const struct outcome *outcome = &outcomes[_i];
    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    message_autofree Brood__InboxMessage *response = NULL;
    post(inbox, outcome->kind, "a", 1);
    if (outcome->is_begun)
        ck_assert_int_eq(apply(inbox, INBOX_OPERATION(BEGIN), 1, NULL), INBOX_KEPT);
    for (unsigned i = 1; i < outcome->attempts; i++) {
        ck_assert_int_eq(apply(inbox, outcome->operation, 1, &response), INBOX_KEPT);
        ck_assert_ptr_null(response);
    }
    ck_assert_int_eq(apply(inbox, outcome->operation, 1, &response), outcome->effect);
    ck_assert_uint_eq(inbox_count(inbox), outcome->effect == INBOX_SET_ASIDE);
    ck_assert_uint_eq(inbox_due_ms(inbox), 0);
    ck_assert_int_eq(apply(inbox, INBOX_OPERATION(FINISH), 1, NULL), INBOX_STALE);

    ck_assert_int_eq(response != NULL ? response->kind : NO_RESPONSE, outcome->response);
    if (response == NULL) return;
    ck_assert(passes_check(*response));
    ck_assert_uint_eq(response->reply_address != NULL, outcome->kind == INBOX_KIND(CALL));
    if (outcome->failure == NULL) ck_assert_str_eq(response->body, "7");
    else ck_assert_ptr_nonnull(strstr(response->failure, outcome->failure));
    if (response->kind == INBOX_KIND(UNDELIVERED)) ck_assert_str_eq(response->body, "[1]");
}
END_TEST

/* An invalid response would make every later part of the sender's inbox invalid. */
START_TEST(the_response_to_any_valid_error_is_valid)
{
    static const char *const pieces[] = {"x", "€", "\\u0001", "\\\"", "\\n"};
    g_autoptr(GString) error = g_string_new(_i % 2 == 0 ? "{\"detail\":\"" : "[\"");
    while (error->len + strlen(pieces[_i / 2]) + 2 <= LIMIT_ERROR_BYTES)
        g_string_append(error, pieces[_i / 2]);
    g_string_append(error, _i % 2 == 0 ? "\"}" : "\"]");
    Brood__InboxOperation operation = BROOD__INBOX_OPERATION__INIT;
    operation.index = operation.number = 1;
    operation.error = error->str;
    operation.kind = INBOX_OPERATION(FAIL);
    ck_assert(inbox_operation_check(&operation, NULL));

    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    message_autofree Brood__InboxMessage *response = NULL;
    post(inbox, INBOX_KIND(MESSAGE), "a", 1);
    inbox_apply(inbox, &operation, DATE_MS, NULL);
    ck_assert(passes_check(*inbox_find(inbox, 1, 1)));
    operation.kind = INBOX_OPERATION(REFUSE);
    inbox_apply(inbox, &operation, DATE_MS, &response);
    ck_assert(passes_check(*response));
}
END_TEST

START_TEST(a_call_waits_for_earlier_messages_only_while_these_simply_wait)
{
    static const Brood__InboxOperation__Kind operations[] = {INBOX_OPERATION(BEGIN),
                                                             INBOX_OPERATION(FAIL)};
    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    post(inbox, INBOX_KIND(MESSAGE), "a", 1);
    post(inbox, INBOX_KIND(MESSAGE), "a", 2);
    post(inbox, INBOX_KIND(CALL), "a", 3);
    post(inbox, INBOX_KIND(CALL), "b", 4);
    post(inbox, INBOX_KIND(MESSAGE), "b", 5);
    post(inbox, INBOX_KIND(UNDELIVERED), NULL, 6);
    expect_next(inbox, "1-1 4-1 5-1 6-1");
    apply(inbox, operations[_i], 1, NULL);
    expect_next(inbox, "1-1 3-1 4-1 5-1 6-1");
    apply(inbox, INBOX_OPERATION(FINISH), 1, NULL);
    expect_next(inbox, "2-1 4-1 5-1 6-1");
}
END_TEST

START_TEST(a_message_that_is_set_aside_holds_up_only_the_messages_of_its_sender)
{
    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    post(inbox, INBOX_KIND(MESSAGE), "a", 1);
    post(inbox, INBOX_KIND(MESSAGE), "a", 2);
    while (apply(inbox, INBOX_OPERATION(CRASH), 1, NULL) == INBOX_KEPT) {}
    ck_assert_uint_eq(inbox_due_ms(inbox), 0);
    post(inbox, INBOX_KIND(CALL), "a", 3);
    post(inbox, INBOX_KIND(MESSAGE), "b", 4);
    expect_next(inbox, "3-1 4-1");
}
END_TEST

START_TEST(an_inbox_is_due_after_growing_pauses_and_never_for_a_result)
{
    ck_assert_uint_eq(inbox_due_ms(NULL), 0);
    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    post(inbox, INBOX_KIND(RESULT), NULL, 1);
    ck_assert_uint_eq(inbox_due_ms(inbox), 0);
    post(inbox, INBOX_KIND(MESSAGE), "a", 2);
    post(inbox, INBOX_KIND(MESSAGE), "a", 3);
    ck_assert(inbox_due_ms(inbox) > 0 && inbox_due_ms(inbox) <= DATE_MS + 2);
    for (uint64_t pause_ms = 1000; pause_ms <= 8000; pause_ms *= 2) {
        apply(inbox, INBOX_OPERATION(FAIL), 2, NULL);
        ck_assert_uint_eq(inbox_due_ms(inbox), DATE_MS + pause_ms);
    }
    post(inbox, INBOX_KIND(MESSAGE), "b", 4);
    ck_assert(inbox_due_ms(inbox) > 0 && inbox_due_ms(inbox) <= DATE_MS + 4);
}
END_TEST

START_TEST(a_part_replaces_exactly_the_messages_of_its_range)
{
    g_autoptr(inbox_scope) source = inbox_copy(NULL), target = inbox_copy(NULL);
    for (uint64_t index = 1; index <= 6; index++) {
        if (index != 3) post(source, INBOX_KIND(MESSAGE), "a", index);
        if (index != 4) post(target, INBOX_KIND(MESSAGE), "a", index);
    }
    message_autofree Brood__InboxPart *part = inbox_part_new(source, 2, 5);
    ck_assert_uint_eq(part->n_messages, 2);
    ck_assert(inbox_part_check(part, NULL));
    for (int repeat = 0; repeat < 2; repeat++) {
        inbox_take_part(target, part);
        expect_ids(target->messages, "1-1 2-1 4-1 5-1 6-1");
        ck_assert_uint_eq(inbox_size(target), inbox_size(source));
    }
}
END_TEST

START_TEST(a_malformed_part_is_refused)
{
    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    post(inbox, INBOX_KIND(MESSAGE), "a", 2);
    post(inbox, INBOX_KIND(CALL), "a", 3);
    message_autofree Brood__InboxPart *part = inbox_part_new(inbox, 1, 3);
    Brood__InboxMessage *call = part->messages[1];
    switch (_i) {
    case 0: part->after = 2; break;
    case 1: part->index = 2; break;
    case 2: call->index = 2; break;
    case 3: g_clear_pointer(&call->reply_address, message_free); break;
    case 4: g_clear_pointer(&call->from, g_free); break;
    case 5: call->kind = INBOX_KIND(RESULT); break;
    case 6: call->kind = 4; break;
    case 7: call->state = 3; break;
    case 8: call->body[1] = '\n'; break;
    case 9: call->body[2] = '}'; break;
    default: call->to[0] = '\xff';
    }
    ck_assert(!inbox_part_check(part, NULL));
}
END_TEST

START_TEST(a_malformed_operation_is_refused)
{
    g_autofree char *digits = g_strnfill(LIMIT_MESSAGE_BYTES + 1, '1');
    Brood__InboxOperation operation = BROOD__INBOX_OPERATION__INIT;
    operation.to = (char *)"account";
    operation.body = digits + 1;
    ck_assert(inbox_operation_check(&operation, NULL));
    switch (_i) {
    case 0: operation.body = digits; break;
    case 1: operation.body = NULL; break;
    case 2: operation.body = (char *)"1,\"type\":\"alarm\""; break;
    case 3: operation.to = NULL; break;
    case 4: operation.key = digits; break;
    case 5: operation.kind = INBOX_OPERATION(REFUSE); break;
    default: operation.kind = 6;
    }
    ck_assert(!inbox_operation_check(&operation, NULL));
}
END_TEST

Suite *inbox_suite(void)
{
    Suite *suite = suite_create("inbox");
    TCase *tests = tcase_create("all");
    tcase_add_test(tests, an_id_is_never_used_again);
    tcase_add_test(tests, a_change_leaves_the_original_of_a_copy_alone);
    tcase_add_loop_test(tests, each_operation_has_its_documented_effect_and_response, 0,
                        G_N_ELEMENTS(outcomes));
    tcase_add_loop_test(tests, the_response_to_any_valid_error_is_valid, 0, 10);
    tcase_add_loop_test(tests, a_call_waits_for_earlier_messages_only_while_these_simply_wait, 0,
                        2);
    tcase_add_test(tests, a_message_that_is_set_aside_holds_up_only_the_messages_of_its_sender);
    tcase_add_test(tests, an_inbox_is_due_after_growing_pauses_and_never_for_a_result);
    tcase_add_test(tests, a_part_replaces_exactly_the_messages_of_its_range);
    tcase_add_loop_test(tests, a_malformed_part_is_refused, 0, 11);
    tcase_add_loop_test(tests, a_malformed_operation_is_refused, 0, 7);
    suite_add_tcase(suite, tests);
    return suite;
}
