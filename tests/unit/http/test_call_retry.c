#include "http/agents/call_retry.h"
#include "tests/unit/http/suites.h"

START_TEST(only_an_undelivered_message_is_repeated)
{
    for (enum frame_kind result = FRAME_DONE; result < FRAME_KINDS; result++) {
        ck_assert(call_retry_maybe_delivered(result));
        ck_assert(!call_retry_may_repeat(result));
    }
    for (enum frame_kind result = FRAME_NOT_READY; result < FRAME_DONE; result++) {
        bool is_final =
            result == FRAME_BUSY || result == FRAME_KEY_REUSED || result == FRAME_TOO_MANY_KEYS;
        ck_assert(!call_retry_maybe_delivered(result));
        ck_assert_int_eq(call_retry_may_repeat(result), !is_final);
    }
}
END_TEST

START_TEST(pauses_grow_with_the_age_of_the_call_and_end_at_its_deadline)
{
    static const struct {
        uint64_t now_ms, due_ms;
    } attempts[] = {{1000, 1002}, {1100, 1150}, {3000, 3250}, {5999, 6000}};
    struct call_retry retry = call_retry_start(1000, 5000);
    for (size_t i = 0; i < G_N_ELEMENTS(attempts); i++) {
        ck_assert(call_retry_schedule(&retry, attempts[i].now_ms));
        ck_assert(call_retry_is_scheduled(&retry));
        ck_assert_uint_eq(call_retry_due_ms(&retry), attempts[i].due_ms);
        call_retry_begin_attempt(&retry);
    }
    ck_assert(!call_retry_schedule(&retry, 6000));
    ck_assert(!call_retry_is_scheduled(&retry));
}
END_TEST

START_TEST(another_recipient_does_not_postpone_an_attempt)
{
    struct call_retry retry = call_retry_start(1000, 5000);
    call_retry_schedule(&retry, 1100);
    call_retry_schedule(&retry, 1140);
    ck_assert_uint_eq(call_retry_due_ms(&retry), 1150);
}
END_TEST

START_TEST(a_sent_message_is_awaited_beyond_the_deadline)
{
    struct call_retry retry = call_retry_start(1000, 5000);
    ck_assert_uint_eq(call_retry_due_ms(&retry), 6250);
    ck_assert_int_eq(call_retry_step(&retry, CALL_SENT, 1000), CALL_WAIT);
    ck_assert_int_eq(call_retry_step(&retry, CALL_SENT, 6249), CALL_WAIT);
    ck_assert_int_eq(call_retry_step(&retry, CALL_SENT, 6250), CALL_FAIL);
}
END_TEST

START_TEST(only_the_first_attempt_is_made_after_the_deadline)
{
    struct call_retry retry = call_retry_start(1000, 5000);
    ck_assert_int_eq(call_retry_step(&retry, CALL_UNDELIVERED, 5999), CALL_SEND);
    ck_assert_int_eq(call_retry_step(&retry, CALL_UNDELIVERED, 6000), CALL_FAIL);
    ck_assert_int_eq(call_retry_step(&retry, CALL_UNTRIED, 7000), CALL_SEND);
    ck_assert_uint_eq(call_retry_remaining_ms(&retry, 7000), 1);
}
END_TEST

START_TEST(catching_up_leaves_half_of_the_time_for_the_child)
{
    struct call_retry retry = call_retry_start(1000, 5000);
    ck_assert_uint_eq(call_retry_catch_up_end_ms(&retry, 2000), 4000);
    ck_assert_uint_eq(call_retry_remaining_ms(&retry, 4000), 2000);
}
END_TEST

START_TEST(a_silent_node_is_tried_only_without_a_leader)
{
    struct child_record child = {.state = BROOD__CHILD_STATE__UNKNOWN, .node = (char *)"a"};
    ck_assert_int_eq(call_retry_step_for_child(&child, true), CALL_WAIT);
    ck_assert_int_eq(call_retry_step_for_child(&child, false), CALL_SEND);
}
END_TEST

START_TEST(a_stopped_child_is_awaited_only_if_it_should_run)
{
    struct child_record child = {.state = BROOD__CHILD_STATE__STOPPED,
                                 .desired = BROOD__DESIRED__DESIRED_RUNNING};
    ck_assert_int_eq(call_retry_step_for_child(&child, true), CALL_WAIT);
    child.desired = BROOD__DESIRED__DESIRED_STOPPED;
    ck_assert_int_eq(call_retry_step_for_child(&child, true), CALL_FAIL);
}
END_TEST

START_TEST(wake_ups_back_off_up_to_one_second)
{
    static const uint64_t pauses_ms[] = {20, 40, 80, 160, 320, 640, 1000, 1000};
    struct wake_retry retry = {0};
    uint64_t now_ms = 0;
    for (size_t i = 0; i < G_N_ELEMENTS(pauses_ms); i++) {
        ck_assert(wake_retry_is_due(&retry, now_ms));
        wake_retry_record_sent(&retry, true, now_ms);
        now_ms += pauses_ms[i];
        ck_assert(!wake_retry_is_due(&retry, now_ms - 1));
    }
}
END_TEST

START_TEST(a_refused_wake_up_is_final_unless_it_has_retry_after)
{
    struct wake_retry retry = {0};
    ck_assert(wake_retry_record_response(&retry, 0, 0, 100));
    ck_assert(wake_retry_record_response(&retry, 503, 0, 100));
    ck_assert(wake_retry_record_response(&retry, 429, 3000, 100));
    ck_assert(!wake_retry_is_due(&retry, 3099));
    ck_assert(wake_retry_is_due(&retry, 3100));
    ck_assert(!wake_retry_record_response(&retry, 429, 0, 3100));
}
END_TEST

START_TEST(four_successful_wake_ups_make_the_next_one_futile)
{
    struct wake_retry retry = {0};
    wake_retry_record_sent(&retry, false, 0);
    wake_retry_record_response(&retry, 202, 0, 0);
    wake_retry_record_sent(&retry, true, 0);
    wake_retry_record_response(&retry, 503, 0, 0);
    for (int i = 0; i < 4; i++) {
        ck_assert(!wake_retry_is_futile(&retry, true));
        wake_retry_record_sent(&retry, true, 0);
        wake_retry_record_response(&retry, 202, 0, 0);
    }
    ck_assert(wake_retry_is_futile(&retry, true));
    ck_assert(!wake_retry_is_futile(&retry, false));
}
END_TEST

TCase *call_retry_tests(void)
{
    TCase *tests = tcase_create("call_retry");
    tcase_add_test(tests, only_an_undelivered_message_is_repeated);
    tcase_add_test(tests, pauses_grow_with_the_age_of_the_call_and_end_at_its_deadline);
    tcase_add_test(tests, another_recipient_does_not_postpone_an_attempt);
    tcase_add_test(tests, a_sent_message_is_awaited_beyond_the_deadline);
    tcase_add_test(tests, only_the_first_attempt_is_made_after_the_deadline);
    tcase_add_test(tests, catching_up_leaves_half_of_the_time_for_the_child);
    tcase_add_test(tests, a_silent_node_is_tried_only_without_a_leader);
    tcase_add_test(tests, a_stopped_child_is_awaited_only_if_it_should_run);
    tcase_add_test(tests, wake_ups_back_off_up_to_one_second);
    tcase_add_test(tests, a_refused_wake_up_is_final_unless_it_has_retry_after);
    tcase_add_test(tests, four_successful_wake_ups_make_the_next_one_futile);
    return tests;
}
