/* The writer of a stored state, against a leader that loses requests and responses. */
#include "agent/messages/decide/state_writer.h"
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/state_patch.h"
#include "tests/unit/agent/suites.h"
#include <stdlib.h>
#include <string.h>

static struct state_writer *writer;
static struct stored_state *stored; /* at the leader */
static struct inbox *inbox;         /* likewise; the child's messages go to itself */
static uint64_t last_id, date_ms, leader_index;

#define CONTEXT (&(struct line_context){.date_ms = date_ms, .epoch = 1, .incarnation = 1})

static void set_up(void)
{
    writer = state_writer_new(true);
    date_ms = 1000000;
    last_id = 1;
    leader_index = 1;
    inbox = inbox_copy(NULL);
    Brood__StateResponse loaded = BROOD__STATE_RESPONSE__INIT;
    loaded.stored = &(Brood__StoredState)BROOD__STORED_STATE__INIT;
    state_writer_load(writer, &loaded);
    state_writer_begin_process(writer, MARK_NEW);
}

static void tear_down(void)
{
    state_writer_free(writer);
    inbox_unref(inbox);
    g_clear_pointer(&stored, stored_state_unref);
}

/* `text` has single quotes, and a role for each object. */
static enum write_outcome take_line(const char *text, const enum line_role *roles)
{
    g_autofree char *json = g_strdelimit(g_strdup(text), "'", '"');
    g_autoptr(GArray) lines = channel_line_parse(json, strlen(json), NULL);
    for (guint i = 0; i < lines->len; i++)
        g_array_index(lines, struct channel_line, i).role = roles[i];
    return state_writer_take_lines(writer, lines, CONTEXT);
}
#define TAKE(text, ...) take_line(text, (const enum line_role[]){__VA_ARGS__})

static enum write_outcome take(enum line_role role, const char *members)
{
    g_autofree char *text =
        g_strdup_printf("{'type':'any','id':%" G_GUINT64_FORMAT ",%s}", last_id, members);
    return TAKE(text, role);
}

static void arrive(const char *from, const char *body, const Brood__ReplyAddress *address)
{
    Brood__InboxMessage message = BROOD__INBOX_MESSAGE__INIT;
    if (address != NULL) MESSAGE_SET(&message, kind, INBOX_KIND(CALL));
    message.reply_address = (Brood__ReplyAddress *)address;
    message.from = message.to = (char *)from;
    message.body = (char *)body;
    inbox_append(inbox, &message, ++leader_index, date_ms);
}

static void apply_operations(const Brood__StateRequest *request)
{
    uint64_t number = request->change->operation_total - request->n_operations;
    uint64_t stored_total = stored != NULL ? stored->operation_total : 0;
    if (request->inbox != NULL && stored_total <= number) inbox_take_part(inbox, request->inbox);
    EACH_REPEATED (const Brood__InboxOperation, operation, request, operations) {
        g_assert(inbox_operation_check(operation, NULL));
        if (++number <= stored_total) continue;
        if (operation->kind == INBOX_OPERATION(SEND))
            arrive(operation->to, operation->body, operation->reply_address);
        else g_assert(inbox_apply(inbox, operation, date_ms, NULL) != INBOX_STALE);
    }
}

/* Does what the leader does with a request. */
static void apply(const Brood__StateRequest *request, Brood__StateResponse *response)
{
    Brood__StoredState change = *request->change;
    g_autofree char *patched = NULL;
    if (request->patch != NULL && stored->index != request->patch->base_index) {
        response->refusal = BROOD__STATE_RESPONSE__REFUSAL__STALE_PATCH;
        return;
    }
    if (request->patch != NULL)
        change.text = patched = state_patch_apply(
            (struct json_text){stored_state_text(stored), stored->text_size}, request->patch);
    apply_operations(request);
    MESSAGE_SET(&change, index, (stored != NULL ? stored->index : 0) + 1);
    MESSAGE_SET(response, index, change.index);
    stored_state_update(&stored, &change);
}

static void finish_request(Brood__StateRequest *request, bool is_applied, bool is_answered)
{
    g_assert(request->change != NULL
                 ? stored_state_check(request->change, NULL)
                 : request->has_served || request->load || request->awaited != NULL);
    g_assert(brood__state_request__get_packed_size(request) < LIMIT_COMMAND_BYTES / 2);
    Brood__StateResponse response = BROOD__STATE_RESPONSE__INIT;
    if (is_applied && request->change != NULL) apply(request, &response);
    Brood__StoredState whole = stored_state_message(stored);
    message_autofree Brood__InboxPart *part = inbox_part_new(inbox, 0, ++leader_index);
    if (request->load && response.refusal == BROOD__STATE_RESPONSE__REFUSAL__NONE) {
        response.stored = &whole;
        response.inbox = part;
    }
    if (is_applied && is_answered) state_writer_end_request(writer, &response, CONTEXT);
    else state_writer_fail_request(writer, !is_answered);
    message_free(request);
}

static void commit(void)
{
    finish_request(state_writer_begin_request(writer), true, true);
}

static enum receipt_kind replayed; /* by the last call with ADMISSION_REPLAY */

/* A call with the key `number`. If it is delivered, it has the id `last_id`. */
static enum admission begin_call(int number)
{
    char id[RECEIPT_ID_SIZE + 1];
    g_snprintf(id, sizeof id, "%08x%024d", (unsigned)number * 2654435761u, 0);
    struct call_receipt receipt;
    enum admission admission = state_writer_admit(writer, id, date_ms, &receipt);
    if (admission == ADMISSION_REPLAY) {
        g_assert(stored_state_find_receipt(stored, id).kind != RECEIPT_NONE);
        replayed = receipt.kind;
    }
    if (admission != ADMISSION_DELIVER) return admission;
    last_id += 2;
    state_writer_begin_call(writer, last_id, id);
    return admission;
}

/* A counter's call. Its reply is padded to `reply_size` bytes. */
static enum admission increment(int number, int *total, int reply_size)
{
    enum admission admission = begin_call(number);
    if (admission != ADMISSION_DELIVER) return admission;
    *total += 1;
    g_autofree char *members =
        g_strdup_printf("'state':%d,'body':'%*s'", *total, reply_size - 2, "");
    g_assert(take(LINE_REPLY, members) == WRITE_PENDING);
    return admission;
}

static int number_in(const char *text)
{
    return text != NULL ? atoi(text) : 0;
}

START_TEST(replies_that_follow_a_refusal_at_the_limit_fail_for_that_reason)
{
    last_id = 2; /* that of a call without a key */
    ck_assert_int_eq(take(LINE_REPLY, "'state':1"), WRITE_PENDING);
    message_free(state_writer_begin_request(writer));
    Brood__StateResponse response = BROOD__STATE_RESPONSE__INIT;
    response.refusal = BROOD__STATE_RESPONSE__REFUSAL__LIMIT;
    response.stored = &(Brood__StoredState)BROOD__STORED_STATE__INIT;
    ck_assert_int_eq(state_writer_end_request(writer, &response, CONTEXT), WRITE_LIMIT);
    ck_assert_int_eq(take(LINE_REPLY, "'state':2"), WRITE_LIMIT);
    ck_assert(!state_writer_has_request(writer, 0));
    state_writer_begin_process(writer, MARK_NEW);
    ck_assert_int_eq(take(LINE_REPLY, "'state':1"), WRITE_PENDING);
}
END_TEST

START_TEST(each_key_counts_once_and_a_clean_process_has_the_stored_state)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    Brood__StateRequest *request = NULL;
    int total = 0;
    for (int step = 0; step < 2000; step++) {
        int choice = g_rand_int_range(random, 0, 10);
        if (choice < 4) {
            increment(g_rand_int_range(random, 0, 300), &total, 2);
        } else if (choice == 4) {
            state_writer_begin_process(writer, MARK_NEW);
            total = number_in(state_writer_text(writer));
            state_writer_set_delivered(writer);
        } else if (choice == 5 && state_writer_timeout_ms(writer) != UINT64_MAX) {
            state_writer_time_out(writer);
        } else if (request != NULL) {
            finish_request(g_steal_pointer(&request), choice % 2 == 0, choice > 7);
        } else if (state_writer_has_request(writer, 0)) {
            request = state_writer_begin_request(writer);
        } else {
            state_writer_resynchronize(writer, false);
        }
        int stored_total = number_in(stored_state_text(stored));
        g_assert_cmpint(stored_total, ==, stored != NULL ? stored->receipt_count : 0);
        if (state_writer_mark(writer) == MARK_CLEAN) g_assert_cmpint(total, ==, stored_total);
    }
    message_free(request);
    ck_assert_int_gt(total, 50);
    ck_assert_int_le(total, 300);
}
END_TEST

static void increment_all(int first, int count, int reply_size)
{
    for (int key = first, total = first; key < first + count; key++) {
        g_assert(increment(key, &total, reply_size) == ADMISSION_DELIVER);
        if (key % 100 == 0) commit();
    }
    if (state_writer_has_request(writer, 0)) commit();
}

START_TEST(a_key_outlasts_its_reply_and_is_forgotten_only_after_its_time)
{
    int count = _i == 0 ? 5000 : 100;
    increment_all(0, count, _i == 0 ? 2 : 4096);
    for (int key = 0; key < count; key++)
        g_assert(begin_call(key) == ADMISSION_REPLAY);
    ck_assert_int_eq(replayed, RECEIPT_REPLY);
    begin_call(0);
    ck_assert_int_eq(replayed, RECEIPT_NO_REPLY);
    ck_assert_uint_eq(stored_state_size(stored), strlen(stored_state_text(stored)));

    date_ms += LIMIT_RECEIPT_S * 1000;
    increment_all(count, 2000, 2);
    ck_assert_int_eq(begin_call(0), ADMISSION_REPLAY);
    date_ms += 1000;
    increment_all(count + 2000, 2000, 2);
    ck_assert_int_eq(begin_call(0), ADMISSION_DELIVER);
}
END_TEST

START_TEST(too_many_keys_refuse_calls_and_all_of_them_return_after_a_restore)
{
    increment_all(0, LIMIT_CURRENT_RECEIPTS, 2);
    ck_assert_int_eq(begin_call(LIMIT_CURRENT_RECEIPTS), ADMISSION_TOO_MANY_KEYS);
    g_clear_pointer(&stored, stored_state_unref);
    state_writer_resynchronize(writer, false);
    while (state_writer_has_request(writer, 0))
        commit();
    ck_assert_uint_eq(stored_state_count_receipts(stored), LIMIT_CURRENT_RECEIPTS);
    date_ms += (LIMIT_RECEIPT_S + 1) * 1000;
    ck_assert_int_eq(begin_call(LIMIT_CURRENT_RECEIPTS), ADMISSION_DELIVER);
}
END_TEST

START_TEST(a_call_with_a_stored_part_is_never_repeated)
{
    static const struct {
        const char *line;
        enum line_role role;
        enum admission of_first, of_second;
    } rows[] = {
        {"{'type':'save','state':1}", LINE_WRITE, ADMISSION_REPLAY, ADMISSION_REPLAY},
        {"{'type':'save','state':1,'calls':[3]}", LINE_WRITE, ADMISSION_REPLAY, ADMISSION_DELIVER},
        {"{'type':'send','to':'a','body':1}", LINE_SEND, ADMISSION_REPLAY, ADMISSION_REPLAY},
        {"{'type':'call','to':'a','body':1}", LINE_CALL, ADMISSION_REPLAY, ADMISSION_REPLAY},
        {"{'type':'reply','id':3}", LINE_REPLY, ADMISSION_REPLAY, ADMISSION_DELIVER},
        {"{'type':'reply','id':3,'error':'no'}", LINE_REPLY, ADMISSION_REPLAY, ADMISSION_DELIVER},
        {"{'type':'reply','id':3,'error':{'code':'exception'}}", LINE_REPLY, ADMISSION_DELIVER,
         ADMISSION_DELIVER},
    };
    begin_call(1);
    begin_call(2);
    TAKE(rows[_i].line, rows[_i].role);
    if (state_writer_has_request(writer, 0)) commit();
    ck_assert_int_eq(begin_call(2), ADMISSION_IN_PROGRESS);
    state_writer_begin_process(writer, MARK_NEW);
    state_writer_set_delivered(writer);
    ck_assert_int_eq(begin_call(1), rows[_i].of_first);
    ck_assert_int_eq(begin_call(2), rows[_i].of_second);
}
END_TEST

START_TEST(a_new_agent_refuses_a_save_that_may_belong_to_a_call_of_the_previous_one)
{
    begin_call(1);
    ck_assert_int_eq(state_writer_mark(writer), MARK_IN_CALL);
    state_writer_begin_process(writer, MARK_IN_CALL);
    ck_assert_int_eq(TAKE("{'type':'save','state':1,'calls':[]}", LINE_WRITE), WRITE_PENDING);
    ck_assert_int_eq(TAKE("{'type':'save','state':2}", LINE_WRITE), WRITE_DISCARDED);
    ck_assert_str_eq(state_writer_text(writer), "1");
}
END_TEST

START_TEST(a_group_is_stored_whole_or_not_at_all)
{
    ck_assert_int_eq(
        TAKE("[{'type':'save','state':1},{'type':'send','body':1}]", LINE_WRITE, LINE_SEND),
        WRITE_INVALID);
    ck_assert(!state_writer_has_request(writer, 0));
}
END_TEST

START_TEST(a_repeat_waits_for_the_handler_however_long_that_takes)
{
    begin_call(1);
    date_ms += 24 * 3600 * 1000;
    ck_assert_int_eq(begin_call(1), ADMISSION_IN_PROGRESS);
    ck_assert_int_eq(take(LINE_LATE_REPLY, "'state':1"), WRITE_PENDING);
    commit();
    ck_assert_int_eq(begin_call(1), ADMISSION_REPLAY);
}
END_TEST

/* Does what the assignments do. */
static void push(uint64_t after)
{
    Brood__StateResponse pushed = BROOD__STATE_RESPONSE__INIT;
    pushed.inbox = inbox_part_new(inbox, after, leader_index);
    state_writer_load(writer, &pushed);
    message_free(pushed.inbox);
}

/* Gives the process all that is due, and returns the bodies. The last one has the id `last_id`. */
static const char *deliver(void)
{
    static char bodies[1024];
    uint64_t retry_date_ms;
    g_autoptr(GArray) ids = state_writer_next_messages(writer, CONTEXT, &retry_date_ms);
    bodies[0] = '\0';
    EACH_ELEMENT (const struct message_id, id, ids) {
        g_strlcat(bodies, mail_find(state_writer_mail(writer), *id)->body, sizeof bodies);
        last_id += 2;
        state_writer_begin_message(writer, last_id, *id);
    }
    return bodies;
}

static void restart(void)
{
    state_writer_begin_process(writer, MARK_NEW);
    state_writer_set_delivered(writer);
}

START_TEST(messages_of_one_sender_follow_each_other_without_waiting_for_commits)
{
    arrive("b", "3", NULL);
    arrive("a", "1", NULL);
    arrive("a", "2", NULL);
    push(0);
    ck_assert_str_eq(deliver(), "31");
    ck_assert_int_eq(state_writer_mark(writer), MARK_DIRTY);
    ck_assert_str_eq(deliver(), "");
    ck_assert_int_eq(take(LINE_REPLY, "'state':1"), WRITE_PENDING);
    ck_assert_str_eq(deliver(), "2");
    commit();
    ck_assert_uint_eq(inbox_count(inbox), 2);
}
END_TEST

/* The process counts its messages, and sends the next one with each. */
START_TEST(each_message_counts_once_whatever_requests_and_responses_are_lost)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    Brood__StateRequest *request = NULL;
    int total = 0;
    arrive("a", "0", NULL);
    for (int step = 0; step < 3000; step++) {
        int choice = g_rand_int_range(random, 0, 12);
        const char *body = choice < 3 ? deliver() : "";
        if (body[0] != '\0') {
            g_assert_cmpint(atoi(body), ==, total);
            total++;
            g_autofree char *line = g_strdup_printf("[{'type':'send','to':'a','body':%d,'calls':[]}"
                                                    ",{'type':'reply','id':%d,'state':%d}]",
                                                    total, (int)last_id, total);
            g_assert(TAKE(line, LINE_SEND, LINE_REPLY) == WRITE_PENDING);
        } else if (choice == 3) {
            restart();
            total = number_in(state_writer_text(writer));
        } else if (choice == 4) {
            push(0);
        } else if (choice == 5) {
            Brood__StateResponse stale = BROOD__STATE_RESPONSE__INIT;
            stale.inbox_is_stale = true;
            state_writer_load(writer, &stale);
        } else if (request != NULL) {
            finish_request(g_steal_pointer(&request), choice % 2 == 0, choice > 7);
        } else if (state_writer_has_request(writer, 0)) {
            request = state_writer_begin_request(writer);
        }
        g_assert_cmpuint(inbox_count(inbox), ==, 1);
    }
    message_free(request);
    ck_assert_int_gt(total, 20);
}
END_TEST

START_TEST(the_first_commit_of_a_handler_consumes_its_message_or_alarm)
{
    bool is_alarm = _i % 2 == 1, has_committed = _i >= 2;
    take(LINE_WRITE, "'state':0,'alarm_at':5");
    commit();
    arrive("a", "1", NULL);
    push(0);
    if (is_alarm) state_writer_begin_alarm(writer, ++last_id);
    else deliver();
    if (has_committed) TAKE("{'type':'send','id':1,'to':'b','body':2}", LINE_SEND);
    state_writer_abandon_call(writer, last_id, true, CONTEXT);
    restart();
    if (state_writer_has_request(writer, 0)) commit();
    if (is_alarm) ck_assert_uint_eq(state_writer_next_alarm_ms(writer), has_committed ? 0 : 5);
    else ck_assert_str_eq(deliver(), has_committed ? "" : "1");
}
END_TEST

enum { ALARM_FINISHES, ALARM_FAILS, ALARM_LOSES_PROCESS, ALARM_LOSES_AGENT, ALARM_ENDS };

START_TEST(an_alarm_that_ends_after_a_commit_is_reported_unless_it_has_finished)
{
    take(LINE_WRITE, "'state':0,'alarm_at':5");
    commit();
    state_writer_begin_alarm(writer, ++last_id);
    take(LINE_WRITE, "'state':1,'alarm_at':6");
    commit();
    ck_assert(stored->alarm_is_begun && !state_writer_has_request(writer, 0));
    if (_i == ALARM_FINISHES) take(LINE_REPLY, "'body':null");
    if (_i == ALARM_FAILS) take(LINE_REPLY, "'error':{'code':'exception'}");
    if (_i == ALARM_LOSES_PROCESS) state_writer_abandon_call(writer, last_id, true, CONTEXT);
    if (_i == ALARM_LOSES_AGENT) {
        state_writer_free(writer);
        writer = state_writer_new(true);
        state_writer_begin_process(writer, MARK_CLEAN);
        commit();
    }
    finish_request(state_writer_begin_request(writer), false, false);
    Brood__StateRequest *request = state_writer_begin_request(writer);
    ck_assert_int_eq(request->alarm_is_interrupted, _i != ALARM_FINISHES);
    finish_request(request, true, true);
    ck_assert(!stored->alarm_is_begun && !state_writer_has_request(writer, 0));
    ck_assert_uint_eq(state_writer_next_alarm_ms(writer), 6);
}
END_TEST

START_TEST(a_message_that_ends_its_process_is_tried_alone_and_then_set_aside)
{
    arrive("a", "1", NULL);
    arrive("b", "2", NULL);
    push(0);
    ck_assert_str_eq(deliver(), "12");
    state_writer_abandon_call(writer, last_id - 2, true, CONTEXT);
    for (int crash = 1; crash < LIMIT_MESSAGE_CRASHES; crash++) {
        state_writer_abandon_call(writer, last_id, true, CONTEXT);
        restart();
        ck_assert_str_eq(deliver(), "1");
    }
    state_writer_abandon_call(writer, last_id, true, CONTEXT);
    restart();
    ck_assert_str_eq(deliver(), "2");
    take(LINE_REPLY, "'body':null");
    commit();
    ck_assert_uint_eq(inbox_count(inbox), 1);
    ck_assert(!mail_is_due(state_writer_mail(writer), date_ms));
}
END_TEST

START_TEST(a_full_inbox_delays_the_commit_and_new_work_but_restarts_nothing)
{
    struct call_receipt receipt;
    bool is_failure;
    TAKE("{'type':'send','to':'a','body':1,'state':1}", LINE_SEND);
    Brood__StateResponse response = BROOD__STATE_RESPONSE__INIT;
    response.refusal = BROOD__STATE_RESPONSE__REFUSAL__INBOX_FULL;
    message_free(state_writer_begin_request(writer));
    ck_assert_int_eq(state_writer_end_request(writer, &response, CONTEXT), WRITE_PENDING);
    ck_assert_int_eq(state_writer_admit(writer, NULL, date_ms, &receipt), ADMISSION_HELD);
    ck_assert_ptr_null(state_writer_restart_reason(writer, &is_failure));
    commit();
    ck_assert_uint_eq(inbox_count(inbox), 1);
    ck_assert_int_eq(state_writer_admit(writer, NULL, date_ms, &receipt), ADMISSION_DELIVER);
}
END_TEST

START_TEST(a_process_is_restarted_if_the_message_that_it_is_handling_is_dropped)
{
    bool is_failure;
    arrive("a", "1", NULL);
    push(0);
    deliver();
    if (_i == 1) inbox_remove(inbox, inbox->messages->pdata[0]);
    state_writer_resynchronize(writer, false);
    commit();
    ck_assert_int_eq(state_writer_restart_reason(writer, &is_failure) != NULL, _i == 1);
}
END_TEST

START_TEST(a_retried_message_does_not_wait_for_a_clock_that_is_behind)
{
    arrive("a", "1", NULL);
    Brood__InboxMessage retried = *inbox_find(inbox, leader_index, 1);
    MESSAGE_SET(&retried, retry_at, date_ms + 60000);
    inbox_replace(inbox, &retried);
    push(0);
    ck_assert_str_eq(deliver(), "1");
}
END_TEST

START_TEST(the_wait_for_room_does_not_count_as_an_outage)
{
    last_id = 2;
    TAKE("[{'type':'send','to':'a','body':1},{'type':'reply','id':2}]", LINE_SEND, LINE_REPLY);
    Brood__StateResponse response = BROOD__STATE_RESPONSE__INIT;
    response.refusal = BROOD__STATE_RESPONSE__REFUSAL__INBOX_FULL;
    message_free(state_writer_begin_request(writer));
    state_writer_end_request(writer, &response, &(struct line_context){.now_ms = 60000});
    ck_assert_uint_eq(state_writer_timeout_ms(writer), 60000 + WRITE_TIMEOUT_MS);
}
END_TEST

START_TEST(a_key_that_nobody_can_have_never_turns_into_a_valid_one)
{
    g_autofree char *line = g_strdup_printf(
        "{'type':'send','to':'a','body':1,'key':'%s%*s'}",
        (const char *[]){"a\\u0000", "a\\u0001", "a\\ud800", "a"}[_i], _i == 3 ? 300 : 0, "");
    TAKE(line, LINE_SEND);
    message_autofree Brood__StateRequest *request = state_writer_begin_request(writer);
    ck_assert(inbox_operation_check(request->operations[0], NULL));
    ck_assert(!key_check(request->operations[0]->key, NULL));
}
END_TEST

START_TEST(a_message_whose_changes_exceed_the_limit_of_the_service_fails)
{
    arrive("a", "1", NULL);
    push(0);
    deliver();
    take(LINE_REPLY, "'state':1");
    message_free(state_writer_begin_request(writer));
    Brood__StateResponse response = BROOD__STATE_RESPONSE__INIT;
    response.refusal = BROOD__STATE_RESPONSE__REFUSAL__LIMIT;
    response.stored = &(Brood__StoredState)BROOD__STORED_STATE__INIT;
    state_writer_end_request(writer, &response, CONTEXT);
    restart();
    commit();
    ck_assert_str_eq(deliver(), "");
    date_ms += 1000;
    ck_assert_str_eq(deliver(), "1");
}
END_TEST

START_TEST(after_a_restore_the_servers_get_the_inbox_that_belongs_to_the_state)
{
    arrive("a", "1", NULL);
    struct inbox *backup = inbox_copy(inbox);
    arrive("a", "2", NULL);
    push(0);
    deliver();
    take(LINE_REPLY, "'state':1");
    commit();
    inbox_unref(inbox);
    inbox = backup;
    g_clear_pointer(&stored, stored_state_unref);
    arrive("b", "3", NULL);
    state_writer_resynchronize(writer, true);
    push(0);
    finish_request(state_writer_begin_request(writer), true, false);
    commit();
    ck_assert_str_eq(deliver(), "23");
    ck_assert_uint_eq(inbox_count(inbox), 2);
}
END_TEST

START_TEST(a_process_stops_waiting_for_its_calls_only_after_a_restore)
{
    const char *text = "{\"type\":\"send\",\"id\":4,\"to\":\"a\",\"body\":1}";
    g_autoptr(GArray) lines = channel_line_parse(text, strlen(text), NULL);
    struct channel_line *send = &g_array_index(lines, struct channel_line, 0);
    send->role = LINE_SEND;
    ck_assert(awaited_calls_add(state_writer_awaited(writer), send, 1000));
    uint64_t id = 0;
    state_writer_resynchronize(writer, false);
    ck_assert_uint_eq(awaited_calls_deadline_ms(state_writer_awaited(writer), &id), UINT64_MAX);
    state_writer_resynchronize(writer, true);
    ck_assert_uint_le(awaited_calls_deadline_ms(state_writer_awaited(writer), &id), 1000);
    ck_assert_uint_eq(id, 4);
}
END_TEST

START_TEST(a_message_that_is_sent_before_the_state_is_known_waits_for_it)
{
    TAKE("{'type':'send','to':'a','body':1}", LINE_SEND);
    commit();
    state_writer_free(writer);
    writer = state_writer_new(true);
    state_writer_begin_process(writer, MARK_CLEAN);
    ck_assert_int_eq(TAKE("{'type':'send','to':'a','body':2}", LINE_SEND), WRITE_PENDING);
    while (state_writer_has_request(writer, 0))
        commit();
    ck_assert_uint_eq(inbox_count(inbox), 2);
}
END_TEST

START_TEST(an_old_receipt_still_says_how_its_call_has_ended)
{
    begin_call(-1);
    take(LINE_REPLY, "'error':'no'");
    begin_call(-2);
    take(LINE_WRITE, "'state':0");
    state_writer_begin_process(writer, MARK_CLEAN);
    increment_all(0, _i == 0 ? 2000 : 100, _i == 0 ? 2 : 4096);
    begin_call(-1);
    ck_assert_int_eq(replayed, RECEIPT_NO_ERROR);
    begin_call(-2);
    ck_assert_int_eq(replayed, RECEIPT_BEGUN);
}
END_TEST

START_TEST(a_small_change_is_sent_as_a_patch_unless_the_base_is_in_doubt)
{
    static const struct {
        bool is_patch, is_answered, loses_base;
    } steps[] = {{false, true, false}, {true, true, false}, {true, false, false},
                 {false, true, false}, {true, true, true},  {false, true, false}};
    for (size_t i = 0; i < G_N_ELEMENTS(steps); i++) {
        g_autofree char *members = g_strdup_printf("'state':[%zu,'%30000s']", i, "");
        take(LINE_WRITE, members);
        Brood__StateRequest *request = state_writer_begin_request(writer);
        ck_assert_int_eq(brood__state_request__get_packed_size(request) < 100, steps[i].is_patch);
        if (steps[i].loses_base) stored->index = 1;
        finish_request(request, true, steps[i].is_answered);
        ck_assert_int_eq(strcmp(stored_state_text(stored), state_writer_text(writer)) != 0,
                         steps[i].loses_base);
    }
}
END_TEST

START_TEST(an_alarm_that_is_set_to_the_same_time_or_has_failed_remains)
{
    last_id = 2;
    take(LINE_WRITE, "'alarm_at':5");
    commit();
    state_writer_begin_alarm(writer, last_id);
    if (_i == 0) take(LINE_WRITE, "'alarm_at':5");
    take(LINE_REPLY, (const char *[]){"'body':1", "'alarm_at':5", "'error':'later'"}[_i]);
    ck_assert_uint_eq(state_writer_next_alarm_ms(writer), 5);
}
END_TEST

START_TEST(the_reply_to_an_alarm_clears_only_that_alarm)
{
    last_id = 2;
    take(LINE_WRITE, "\"alarm_at\":5");
    ck_assert_uint_eq(state_writer_next_alarm_ms(writer), 0);
    commit();
    ck_assert_uint_eq(state_writer_next_alarm_ms(writer), 5);
    state_writer_begin_alarm(writer, last_id);
    take(LINE_WRITE, "\"alarm_at\":9");
    take(LINE_REPLY, "\"body\":null");
    commit();
    ck_assert_uint_eq(stored->alarm_at_ms, 9);
    state_writer_begin_alarm(writer, last_id);
    take(LINE_REPLY, "\"body\":null");
    commit();
    ck_assert_uint_eq(stored->alarm_at_ms, 0);
}
END_TEST

START_TEST(a_process_cannot_overwrite_a_state_that_it_has_not_been_sent)
{
    take(LINE_WRITE, "\"state\":7");
    commit();
    ck_assert_int_eq(take(LINE_WRITE, "\"state\":7"), WRITE_COMMITTED);
    state_writer_begin_process(writer, MARK_NEW);
    ck_assert_int_eq(take(LINE_WRITE, "\"state\":0"), WRITE_DISCARDED);
    ck_assert(!state_writer_has_request(writer, 0));
}
END_TEST

static void refuse(Brood__StateResponse__Refusal refusal)
{
    Brood__StateResponse response = BROOD__STATE_RESPONSE__INIT;
    response.refusal = refusal;
    message_free(state_writer_begin_request(writer));
    ck_assert_int_ne(state_writer_end_request(writer, &response, CONTEXT), WRITE_COMMITTED);
}

START_TEST(a_save_outlasts_a_full_disk_and_a_restore_that_has_lost_the_child)
{
    take(LINE_WRITE, "\"state\":7");
    refuse(BROOD__STATE_RESPONSE__REFUSAL__NO_SPACE);
    commit();
    g_clear_pointer(&stored, stored_state_unref);
    state_writer_resynchronize(writer, false);
    refuse(BROOD__STATE_RESPONSE__REFUSAL__NOT_ASSIGNED);
    state_writer_resynchronize(writer, false);
    commit();
    ck_assert_str_eq(stored_state_text(stored), "7");
    ck_assert_int_eq(state_writer_mark(writer), MARK_CLEAN);
}
END_TEST

/* Commits the next request, and returns whether it has ended the trial. */
static bool commit_ends_trial(void)
{
    Brood__StateRequest *request = state_writer_begin_request(writer);
    bool has_served = request->has_served;
    finish_request(request, true, true);
    return has_served;
}

START_TEST(the_first_reply_of_a_trial_waits_until_the_servers_know_of_it)
{
    bool has_files = _i == 1;
    last_id = 2;
    state_writer_begin_trial(writer, has_files);
    take(LINE_WRITE, has_files ? "\"alarm_at\":5" : "\"state\":7,\"alarm_at\":5");
    ck_assert(!commit_ends_trial());
    state_writer_begin_alarm(writer, last_id);
    take(LINE_REPLY, "\"body\":null");
    ck_assert(!commit_ends_trial());

    last_id = 4;
    ck_assert_int_eq(take(LINE_REPLY, "\"body\":7"), WRITE_PENDING);
    finish_request(state_writer_begin_request(writer), false, true);
    ck_assert_int_eq(state_writer_time_out(writer), WRITE_UNKNOWN);
    ck_assert_int_eq(state_writer_mark(writer), MARK_DIRTY);
    ck_assert(commit_ends_trial());
    ck_assert_int_eq(state_writer_mark(writer), MARK_CLEAN);
    ck_assert_int_eq(take(LINE_REPLY, "\"body\":7"), WRITE_COMMITTED);
    ck_assert(!state_writer_has_request(writer, 0));
}
END_TEST

START_TEST(a_trial_without_data_replies_at_once_and_ends_even_if_its_write_is_dropped)
{
    last_id = 2;
    state_writer_begin_trial(writer, false);
    ck_assert_int_eq(take(LINE_REPLY, "\"body\":0"), WRITE_COMMITTED);
    ck_assert_int_eq(take(LINE_REPLY, "\"state\":1"), WRITE_PENDING);
    ck_assert_int_eq(state_writer_time_out(writer), WRITE_NO_QUORUM);
    ck_assert(commit_ends_trial());
    ck_assert_ptr_null(stored);
}
END_TEST

START_TEST(receipts_expire_although_the_state_is_deleted_again_and_again)
{
    for (uint32_t life = 1; life <= 10; life++) {
        g_autofree char *id = g_strnfill(RECEIPT_ID_SIZE, "0123456789a"[life]);
        g_autoptr(GString) receipts = g_string_new(NULL);
        receipt_lines_append(receipts, id, life * LIMIT_RECEIPT_S,
                             (struct call_receipt){.kind = RECEIPT_NO_REPLY});
        Brood__StoredState change = BROOD__STORED_STATE__INIT;
        change.receipts = receipts->str;
        MESSAGE_SET(&change, receipt_total, 1);
        stored_state_update(&stored, &change);
        g_autoptr(stored_state_scope) deleted = stored;
        stored = stored_state_without_data(deleted);
        ck_assert_uint_eq(stored_state_count_receipts(stored), MIN(life, 2));
    }
}
END_TEST

Suite *suite_state_writer(void)
{
    Suite *suite = suite_create("state_writer");
    TCase *tests = tcase_create("state_writer");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, each_key_counts_once_and_a_clean_process_has_the_stored_state, 0, 5);
    tcase_set_timeout(tests, 300);
    tcase_add_loop_test(tests, a_key_outlasts_its_reply_and_is_forgotten_only_after_its_time, 0, 2);
    tcase_add_test(tests, replies_that_follow_a_refusal_at_the_limit_fail_for_that_reason);
    tcase_add_test(tests, too_many_keys_refuse_calls_and_all_of_them_return_after_a_restore);
    tcase_add_loop_test(tests, a_call_with_a_stored_part_is_never_repeated, 0, 7);
    tcase_add_test(tests, a_new_agent_refuses_a_save_that_may_belong_to_a_call_of_the_previous_one);
    tcase_add_test(tests, a_group_is_stored_whole_or_not_at_all);
    tcase_add_test(tests, a_repeat_waits_for_the_handler_however_long_that_takes);
    tcase_add_test(tests, messages_of_one_sender_follow_each_other_without_waiting_for_commits);
    tcase_add_loop_test(tests, each_message_counts_once_whatever_requests_and_responses_are_lost, 0,
                        5);
    tcase_add_loop_test(tests, the_first_commit_of_a_handler_consumes_its_message_or_alarm, 0, 4);
    tcase_add_loop_test(tests, an_alarm_that_ends_after_a_commit_is_reported_unless_it_has_finished,
                        0, ALARM_ENDS);
    tcase_add_test(tests, a_message_that_ends_its_process_is_tried_alone_and_then_set_aside);
    tcase_add_test(tests, a_full_inbox_delays_the_commit_and_new_work_but_restarts_nothing);
    tcase_add_loop_test(tests, a_process_is_restarted_if_the_message_that_it_is_handling_is_dropped,
                        0, 2);
    tcase_add_test(tests, a_retried_message_does_not_wait_for_a_clock_that_is_behind);
    tcase_add_test(tests, the_wait_for_room_does_not_count_as_an_outage);
    tcase_add_loop_test(tests, a_key_that_nobody_can_have_never_turns_into_a_valid_one, 0, 4);
    tcase_add_test(tests, a_message_whose_changes_exceed_the_limit_of_the_service_fails);
    tcase_add_test(tests, after_a_restore_the_servers_get_the_inbox_that_belongs_to_the_state);
    tcase_add_test(tests, a_process_stops_waiting_for_its_calls_only_after_a_restore);
    tcase_add_test(tests, a_message_that_is_sent_before_the_state_is_known_waits_for_it);
    tcase_add_loop_test(tests, an_old_receipt_still_says_how_its_call_has_ended, 0, 2);
    tcase_add_test(tests, a_small_change_is_sent_as_a_patch_unless_the_base_is_in_doubt);
    tcase_add_loop_test(tests, an_alarm_that_is_set_to_the_same_time_or_has_failed_remains, 0, 3);
    tcase_add_test(tests, the_reply_to_an_alarm_clears_only_that_alarm);
    tcase_add_test(tests, a_process_cannot_overwrite_a_state_that_it_has_not_been_sent);
    tcase_add_test(tests, a_save_outlasts_a_full_disk_and_a_restore_that_has_lost_the_child);
    tcase_add_loop_test(tests, the_first_reply_of_a_trial_waits_until_the_servers_know_of_it, 0, 2);
    tcase_add_test(tests,
                   a_trial_without_data_replies_at_once_and_ends_even_if_its_write_is_dropped);
    tcase_add_test(tests, receipts_expire_although_the_state_is_deleted_again_and_again);
    suite_add_tcase(suite, tests);
    return suite;
}
