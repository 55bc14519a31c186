/* The writer of a stored state, against a leader that loses requests and responses. */
#include "agent/decide/state_writer.h"
#include "lib/base/message.h"
#include "tests/unit/agent/suites.h"
#include <stdlib.h>
#include <string.h>

static struct state_writer *writer;
static struct stored_state *stored; /* at the leader */
static uint64_t last_id;

static void set_up(void)
{
    writer = state_writer_new();
    last_id = 1;
    state_writer_load(writer, &(Brood__StoredState)BROOD__STORED_STATE__INIT);
    state_writer_begin_process(writer, MARK_NEW);
}

static void tear_down(void)
{
    state_writer_free(writer);
    g_clear_pointer(&stored, stored_state_unref);
}

static enum write_outcome take(enum line_role role, const char *members)
{
    g_autofree char *text =
        g_strdup_printf("{\"type\":\"any\",\"id\":%" G_GUINT64_FORMAT ",%s}", last_id, members);
    struct channel_line line;
    ck_assert(channel_line_parse(text, strlen(text), &line, NULL));
    return state_writer_take_line(writer, &line, role, 0);
}

static void finish_request(Brood__StateRequest *request, bool is_applied, bool is_answered)
{
    ck_assert(request->change != NULL ? stored_state_check(request->change, NULL)
                                      : request->has_served);
    if (is_applied && request->change != NULL) stored_state_update(&stored, request->change);
    Brood__StateResponse response = BROOD__STATE_RESPONSE__INIT;
    if (is_applied && is_answered) state_writer_end_request(writer, &response);
    else state_writer_fail_request(writer, !is_answered);
    message_free(request);
}

static void commit(void)
{
    finish_request(state_writer_begin_request(writer), true, true);
}

/* A counter's call with the key `number`. Its reply is padded to `reply_size` bytes. */
static enum admission increment(int number, int *total, int reply_size)
{
    g_autofree char *key = g_strdup_printf("%d", number);
    char id[RECEIPT_ID_SIZE + 1];
    struct json_text reply;
    receipt_id_make(id, "", key, (struct json_text){"1", 1});
    enum admission admission = state_writer_admit(writer, id, 0, &reply);
    if (admission == ADMISSION_REPLAY)
        ck_assert_int_eq(stored_state_find_receipt(stored, id, &reply), RECEIPT_FOUND);
    if (admission != ADMISSION_DELIVER) return admission;
    last_id += 2;
    *total += 1;
    state_writer_begin_call(writer, last_id, id, 0);
    g_autofree char *members =
        g_strdup_printf("\"state\":%d,\"body\":\"%*s\"", *total, reply_size - 2, "");
    ck_assert_int_eq(take(LINE_REPLY, members), WRITE_PENDING);
    return admission;
}

static int number_in(const char *text)
{
    return text != NULL ? atoi(text) : 0;
}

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
        } else if (state_writer_has_request(writer)) {
            request = state_writer_begin_request(writer);
        } else {
            state_writer_resynchronize(writer);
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

START_TEST(receipts_are_kept_up_to_their_limits)
{
    int reply_size = _i == 0 ? 2 : 4096 - RECEIPT_ID_SIZE - 1, total = 0;
    int kept = _i == 0 ? LIMIT_RECEIPTS : LIMIT_RECEIPTS_BYTES / 4096;
    for (int key = 0; key <= kept; key++)
        increment(key, &total, reply_size);
    commit();
    ck_assert_int_eq(increment(1, &total, reply_size), ADMISSION_REPLAY);
    ck_assert_int_eq(increment(0, &total, reply_size), ADMISSION_DELIVER);
}
END_TEST

START_TEST(the_reply_to_an_alarm_clears_only_that_alarm)
{
    last_id = 2;
    take(LINE_SAVE, "\"alarm_at\":5");
    ck_assert_uint_eq(state_writer_next_alarm_ms(writer), 0);
    commit();
    ck_assert_uint_eq(state_writer_next_alarm_ms(writer), 5);
    state_writer_begin_alarm(writer, last_id);
    take(LINE_SAVE, "\"alarm_at\":9");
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
    take(LINE_SAVE, "\"state\":7");
    commit();
    ck_assert_int_eq(take(LINE_SAVE, "\"state\":7"), WRITE_COMMITTED);
    state_writer_begin_process(writer, MARK_NEW);
    ck_assert_int_eq(take(LINE_SAVE, "\"state\":0"), WRITE_DISCARDED);
    ck_assert(!state_writer_has_request(writer));
}
END_TEST

static void refuse(Brood__StateResponse__Refusal refusal)
{
    Brood__StateResponse response = BROOD__STATE_RESPONSE__INIT;
    response.refusal = refusal;
    message_free(state_writer_begin_request(writer));
    ck_assert_int_ne(state_writer_end_request(writer, &response), WRITE_COMMITTED);
}

START_TEST(a_save_outlasts_a_full_disk_and_a_restore_that_has_lost_the_child)
{
    take(LINE_SAVE, "\"state\":7");
    refuse(BROOD__STATE_RESPONSE__REFUSAL__NO_SPACE);
    commit();
    g_clear_pointer(&stored, stored_state_unref);
    state_writer_resynchronize(writer);
    refuse(BROOD__STATE_RESPONSE__REFUSAL__NOT_ASSIGNED);
    state_writer_resynchronize(writer);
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
    take(LINE_SAVE, has_files ? "\"alarm_at\":5" : "\"state\":7,\"alarm_at\":5");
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
    ck_assert(!state_writer_has_request(writer));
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

Suite *suite_state_writer(void)
{
    Suite *suite = suite_create("state_writer");
    TCase *tests = tcase_create("state_writer");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, each_key_counts_once_and_a_clean_process_has_the_stored_state, 0, 5);
    tcase_add_loop_test(tests, receipts_are_kept_up_to_their_limits, 0, 2);
    tcase_add_test(tests, the_reply_to_an_alarm_clears_only_that_alarm);
    tcase_add_test(tests, a_process_cannot_overwrite_a_state_that_it_has_not_been_sent);
    tcase_add_test(tests, a_save_outlasts_a_full_disk_and_a_restore_that_has_lost_the_child);
    tcase_add_loop_test(tests, the_first_reply_of_a_trial_waits_until_the_servers_know_of_it, 0, 2);
    tcase_add_test(tests,
                   a_trial_without_data_replies_at_once_and_ends_even_if_its_write_is_dropped);
    suite_add_tcase(suite, tests);
    return suite;
}
