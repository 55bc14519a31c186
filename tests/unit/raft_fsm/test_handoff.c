/* Hand-off of state: what is asked, what an answer leads to, and what a crash does not lose. */
#include "lib/model/limits.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static struct state *state;

static void set_up(void)
{
    state = state_new();
}

static void tear_down(void)
{
    state_free(state);
}

#define MOVE(node) child_request("web", BROOD__CHILD_REQUEST__KIND__MOVE, node)
#define ANSWER(kind) BROOD__HANDOFF_RESPONSE__KIND__##kind
#define ck_done(command) ck_assert_int_eq(apply_code(state, command), FAULT_NONE)
#define ck_state(expected) ck_assert_int_eq((int)web()->state, (int)BROOD__CHILD_STATE__##expected)

static const struct child_record *web(void)
{
    return state_child(state, "web");
}

static const char *waiting(void)
{
    return web()->handoff_state != NULL ? handoff_state_text(web()->handoff_state) : NULL;
}

/* 'web' has a channel and runs on n1; n2 is there as well. */
static void begin(void)
{
    ck_done(register_node("n1", "n1", "boot"));
    ck_done(register_node("n2", "n2", "boot"));
    ck_done(put_channel_child("web"));
    ck_done(assign(state, "web", "n1"));
    ck_done(report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
}

static void move_with_state(const char *text)
{
    ck_done(MOVE("n2"));
    ck_done(report_handoff(state, "web", ANSWER(RESUME), text));
}

static void start_on(const char *node)
{
    ck_done(assign(state, "web", node));
    ck_done(report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
}

static unsigned count_events(const char *type)
{
    unsigned count = 0;
    const struct events *events = state_events(state);
    for (uint64_t at = events_first_position(events); at < events_end_position(events); at++)
        count += strcmp(events_at(events, at)->type, type) == 0;
    return count;
}

START_TEST(a_move_exports_and_delivers_the_handoff_state)
{
    begin();
    ck_done(MOVE("n2"));
    ck_state(STOPPING);
    ck_assert(!web()->want_down && web()->rare->handoff_index == state_revision(state));
    ck_assert_uint_eq(web()->wanted_index, state_revision(state));
    ck_done(report_handoff(state, "web", ANSWER(RESUME), "{\"n\":7}"));
    ck_state(STOPPING);
    ck_assert(web()->want_down && web()->rare->handoff_index == 0);
    ck_assert_str_eq(waiting(), "{\"n\":7}");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_state(PENDING);
    start_on("n2");
    ck_assert_str_eq(waiting(), "{\"n\":7}");
    ck_done(report_delivered(state, "web"));
    ck_assert_ptr_null(waiting());
    ck_state(RUNNING);
    ck_assert_uint_eq(count_events("handoff_begun"), 1);
    ck_assert_uint_eq(count_events("handoff_exported"), 1);
    ck_assert_uint_eq(count_events("handoff_delivered"), 1);
    ck_assert_uint_eq(count_events("handoff_failed"), 0);
}
END_TEST

START_TEST(a_child_that_has_nothing_to_hand_over_is_moved_plainly)
{
    begin();
    ck_done(MOVE("n2"));
    ck_done(report_handoff(state, "web", ANSWER(RESTART), NULL));
    ck_assert(web()->want_down);
    ck_assert_ptr_null(waiting());
    ck_assert_uint_eq(count_events("handoff_restart"), 1);
}
END_TEST

START_TEST(a_child_that_declines_a_move_stays_and_an_event_is_recorded)
{
    begin();
    uint64_t epoch = web()->epoch;
    ck_done(MOVE("n2"));
    ck_done(report_handoff(state, "web", ANSWER(IGNORE), NULL));
    ck_state(RUNNING);
    ck_assert(!web()->want_down && web()->rare->handoff_index == 0 && web()->epoch == epoch);
    ck_assert_ptr_null(web()->rare->move_to);
    ck_assert_ptr_nonnull(web()->rare->handoff_error);
    ck_assert_uint_eq(count_events("handoff_ignored"), 1);
}
END_TEST

START_TEST(a_child_cannot_ignore_a_drain)
{
    begin();
    ck_done(node_change("n1", BROOD__NODE_CHANGE__KIND__DRAIN));
    ck_done(report_handoff(state, "web", ANSWER(IGNORE), NULL));
    ck_assert(web()->want_down);
    ck_assert_str_eq(web()->reason, "its node is being drained");
}
END_TEST

START_TEST(a_drain_hands_over_within_its_deadline)
{
    begin();
    Brood__Command *command = node_change("n1", BROOD__NODE_CHANGE__KIND__DRAIN);
    command->node_change->has_deadline_ms = true;
    command->node_change->deadline_ms = 3000;
    ck_done(command);
    ck_done(report_handoff(state, "web", ANSWER(RESUME), "1"));
    ck_assert_int_eq(web()->assigned->stop_within_ms, 3000);
    ck_assert_str_eq(waiting(), "1");
}
END_TEST

START_TEST(a_state_that_is_too_large_is_not_kept)
{
    begin();
    g_autofree char *text = g_strnfill(LIMIT_HANDOFF_BYTES + 1, '1');
    move_with_state(text);
    ck_assert(!web()->want_down);
    ck_assert_ptr_null(waiting());
    ck_assert_uint_eq(count_events("handoff_failed"), 1);
}
END_TEST

START_TEST(a_state_outlives_the_loss_of_the_node_that_exported_it)
{
    begin();
    move_with_state("[1]");
    ck_done(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_ptr_null(web()->node);
    ck_assert_str_eq(waiting(), "[1]");
}
END_TEST

START_TEST(a_state_outlives_the_loss_of_the_node_that_was_to_get_it)
{
    begin();
    move_with_state("[1]");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    start_on("n2");
    ck_done(node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_str_eq(waiting(), "[1]");
    start_on("n1");
    ck_done(report_delivered(state, "web"));
    ck_assert_ptr_null(waiting());
}
END_TEST

START_TEST(a_node_lost_before_the_answer_loses_the_question_and_not_the_child)
{
    begin();
    ck_done(MOVE("n2"));
    ck_done(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    ck_state(LOST);
    ck_assert_uint_eq(web()->rare->handoff_index, 0);
    ck_assert_uint_eq(count_events("handoff_failed"), 1);
}
END_TEST

START_TEST(a_child_that_ends_after_its_answer_is_moved_with_its_state)
{
    begin();
    ck_done(MOVE("n2"));
    Brood__Command *command = report_handoff(state, "web", ANSWER(RESUME), "2");
    command->report->report->children[0]->has_ended = true;
    command->report->report->children[0]->ended = true;
    command->report->report->children[0]->state = BROOD__CHILD_STATE__COMPLETED;
    ck_done(command);
    ck_state(PENDING);
    ck_assert_str_eq(waiting(), "2");
}
END_TEST

START_TEST(a_new_answer_replaces_a_state_that_waits)
{
    begin();
    move_with_state("4");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    start_on("n2");
    ck_done(MOVE("n1"));
    ck_assert_uint_ne(web()->rare->handoff_index, 0);
    ck_done(report_handoff(state, "web", ANSWER(RESUME), "5"));
    ck_assert_str_eq(waiting(), "5");
    ck_assert_uint_eq(web()->rare->handoff_state_index, state_revision(state));
}
END_TEST

START_TEST(a_child_without_a_channel_any_more_drops_the_state)
{
    begin();
    move_with_state("7");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_done(put_child("web", "/bin/true"));
    ck_assert_ptr_null(waiting());
    ck_assert_uint_eq(count_events("handoff_discarded"), 1);
}
END_TEST

START_TEST(a_delivery_error_is_reported_once_and_keeps_the_state)
{
    begin();
    move_with_state("8");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    start_on("n2");
    for (int i = 0; i < 2; i++) {
        Brood__Command *command = report_handoff(state, "web", ANSWER(NOTHING), NULL);
        command->report->report->children[0]->handoff_trouble = g_strdup("it does not read");
        ck_done(command);
    }
    ck_assert_str_eq(waiting(), "8");
    ck_assert_str_eq(web()->rare->handoff_error, "it does not read");
    ck_assert_uint_eq(count_events("handoff_failed"), 1);
}
END_TEST

START_TEST(a_snapshot_keeps_the_question_and_the_state)
{
    begin();
    ck_done(put_channel_child("db"));
    ck_done(assign(state, "db", "n1"));
    ck_done(report(state, "db", BROOD__CHILD_STATE__RUNNING, false));
    ck_done(child_request("db", BROOD__CHILD_REQUEST__KIND__MOVE, "n2"));
    move_with_state("{\"deep\":[1,2]}");
    g_autoptr(GByteArray) bytes = bytes_of(state);
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(restored);
    g_autoptr(GByteArray) again = bytes_of(restored);
    ck_assert_uint_eq(again->len, bytes->len);
    ck_assert_mem_eq(again->data, bytes->data, bytes->len);
    ck_assert_str_eq(handoff_state_text(state_child(restored, "web")->handoff_state),
                     "{\"deep\":[1,2]}");
    ck_assert_uint_eq(state_child(restored, "db")->rare->handoff_index,
                      state_child(state, "db")->rare->handoff_index);
    state_free(restored);
}
END_TEST

START_TEST(a_failed_handoff_cancels_a_move_but_not_a_restart)
{
    begin();
    ck_done(MOVE("n2"));
    ck_done(report_handoff(state, "web", ANSWER(NOTHING), NULL));
    ck_state(RUNNING);
    ck_assert_uint_eq(web()->rare->stayed_index, state_revision(state));
    ck_assert_uint_eq(web()->rare->state_lost_index, 0);
    ck_done(child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    ck_done(report_handoff(state, "web", ANSWER(NOTHING), NULL));
    ck_assert_uint_eq(web()->rare->state_lost_index, state_revision(state));
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    start_on("n1");
    ck_assert_ptr_nonnull(web()->rare->handoff_error);
}
END_TEST

START_TEST(a_process_that_was_never_ready_leaves_the_state_to_the_next)
{
    begin();
    move_with_state("3");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_done(assign(state, "web", "n2"));
    ck_done(MOVE("n1"));
    ck_assert(!web()->want_down);
    ck_done(report_handoff(state, "web", ANSWER(UNUSED), NULL));
    ck_assert(web()->want_down);
    ck_assert_str_eq(waiting(), "3");
    ck_assert_uint_eq(count_events("handoff_failed"), 0);
}
END_TEST

START_TEST(a_stop_during_a_move_accepts_its_state_but_not_its_refusal)
{
    begin();
    ck_done(MOVE("n2"));
    Brood__Command *refusal = report_handoff(state, "web", ANSWER(IGNORE), NULL);
    Brood__Command *export = report_handoff(state, "web", ANSWER(RESUME), "6");
    ck_done(child_request("web", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    ck_done(refusal);
    ck_assert(web()->want_down && web()->rare->handoff_index != 0);
    ck_done(export);
    ck_assert_str_eq(waiting(), "6");
}
END_TEST

Suite *suite_handoff(void)
{
    Suite *suite = suite_create("handoff");
    TCase *tests = tcase_create("hand-off");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_move_exports_and_delivers_the_handoff_state);
    tcase_add_test(tests, a_child_that_has_nothing_to_hand_over_is_moved_plainly);
    tcase_add_test(tests, a_child_that_declines_a_move_stays_and_an_event_is_recorded);
    tcase_add_test(tests, a_child_cannot_ignore_a_drain);
    tcase_add_test(tests, a_drain_hands_over_within_its_deadline);
    tcase_add_test(tests, a_state_that_is_too_large_is_not_kept);
    tcase_add_test(tests, a_state_outlives_the_loss_of_the_node_that_exported_it);
    tcase_add_test(tests, a_state_outlives_the_loss_of_the_node_that_was_to_get_it);
    tcase_add_test(tests, a_node_lost_before_the_answer_loses_the_question_and_not_the_child);
    tcase_add_test(tests, a_child_that_ends_after_its_answer_is_moved_with_its_state);
    tcase_add_test(tests, a_new_answer_replaces_a_state_that_waits);
    tcase_add_test(tests, a_child_without_a_channel_any_more_drops_the_state);
    tcase_add_test(tests, a_delivery_error_is_reported_once_and_keeps_the_state);
    tcase_add_test(tests, a_snapshot_keeps_the_question_and_the_state);
    tcase_add_test(tests, a_failed_handoff_cancels_a_move_but_not_a_restart);
    tcase_add_test(tests, a_process_that_was_never_ready_leaves_the_state_to_the_next);
    tcase_add_test(tests, a_stop_during_a_move_accepts_its_state_but_not_its_refusal);
    suite_add_tcase(suite, tests);
    return suite;
}
