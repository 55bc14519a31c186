/* Hand-off of state: what is asked, what an answer leads to, and what a crash does not lose. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/stop_settings.h"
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

static const char *stored(void)
{
    return stored_state_text(web()->stored);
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

START_TEST(a_move_stores_the_state)
{
    begin();
    ck_done(MOVE("n2"));
    ck_state(STOPPING);
    ck_assert(!web()->want_down && child_owes_handoff(web()));
    ck_assert_uint_eq(web()->wanted_index, state_index(state));
    ck_done(report_handoff(state, "web", ANSWER(RESUME), "{\"n\":7}"));
    ck_state(STOPPING);
    ck_assert(web()->want_down && !child_stop_is_offered(web()));
    ck_assert_str_eq(stored(), "{\"n\":7}");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_state(PENDING);
    start_on("n2");
    ck_assert_str_eq(stored(), "{\"n\":7}");
    ck_state(RUNNING);
    ck_assert_uint_eq(count_events("handoff_begun"), 1);
    ck_assert_uint_eq(count_events("handoff_exported"), 1);
    ck_assert_uint_eq(count_events("handoff_failed"), 0);
}
END_TEST

START_TEST(a_child_that_has_nothing_to_hand_over_is_moved_plainly)
{
    begin();
    ck_done(MOVE("n2"));
    ck_done(report_handoff(state, "web", ANSWER(RESTART), NULL));
    ck_assert(web()->want_down);
    ck_assert_ptr_null(stored());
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
    ck_assert(!child_stop_has_begun(web()) && web()->epoch == epoch);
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
    ck_assert_str_eq(stored(), "1");
}
END_TEST

START_TEST(a_state_that_is_too_large_is_not_kept)
{
    begin();
    g_autofree char *text = g_strnfill(LIMIT_STATE_BYTES + 1, '1');
    ck_done(report_state(state, "web", "1"));
    ck_assert_int_eq(apply_code(state, report_state(state, "web", text)), FAULT_TOO_LARGE);
    ck_assert_int_eq(apply_code(state, report_state(state, "web", "2\n")), FAULT_INVALID);
    ck_assert_str_eq(stored(), "1");
}
END_TEST

START_TEST(a_state_outlives_the_loss_of_the_node_that_exported_it)
{
    begin();
    move_with_state("[1]");
    ck_done(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_ptr_null(web()->node);
    ck_assert_str_eq(stored(), "[1]");
}
END_TEST

START_TEST(a_state_outlives_the_loss_of_the_node_that_was_to_get_it)
{
    begin();
    move_with_state("[1]");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    start_on("n2");
    ck_done(node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_str_eq(stored(), "[1]");
    start_on("n1");
    ck_assert_str_eq(stored(), "[1]");
}
END_TEST

START_TEST(a_node_lost_before_the_answer_loses_the_question_and_not_the_child)
{
    begin();
    ck_done(MOVE("n2"));
    ck_done(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    ck_state(LOST);
    ck_assert(!child_stop_has_begun(web()));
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
    ck_assert_str_eq(stored(), "2");
}
END_TEST

START_TEST(a_new_answer_replaces_a_state_that_waits)
{
    begin();
    move_with_state("4");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    start_on("n2");
    ck_done(MOVE("n1"));
    ck_assert(child_owes_handoff(web()));
    ck_done(report_handoff(state, "web", ANSWER(RESUME), "5"));
    ck_assert_str_eq(stored(), "5");
    ck_assert_uint_eq(web()->stored->index, state_index(state));
}
END_TEST

START_TEST(a_process_hands_off_although_its_successor_does_not)
{
    begin();
    Brood__Command *put = put_child("web", "/bin/other");
    MESSAGE_SET(put->put_child->spec, channel, _i == 1);
    ck_done(put);
    ck_assert(child_owes_handoff(web()));
    message_autofree Brood__ChildSpec *assigned = child_unpack_stop_spec(web());
    ck_assert(spec_hands_off(assigned));
    ck_done(report_handoff(state, "web", ANSWER(RESUME), "7"));
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_str_eq(stored(), "7");
}
END_TEST

START_TEST(the_state_survives_a_spec_without_a_channel)
{
    begin();
    move_with_state("7");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_done(put_child("web", "/bin/true"));
    ck_assert_str_eq(stored(), "7");
}
END_TEST

#define REFUSAL(kind) BROOD__STATE_RESPONSE__REFUSAL__##kind

static int refusal_of(Brood__Command *write)
{
    struct apply_result result = apply(state, write);
    const Brood__StateResponse *response = result.states->pdata[0];
    int refusal = (int)response->refusal;
    if (refusal == REFUSAL(NOT_ASSIGNED)) ck_assert_ptr_null(response->stored);
    apply_result_clear(&result);
    return refusal;
}

START_TEST(only_the_current_epoch_writes_the_state)
{
    begin();
    ck_assert_int_eq(refusal_of(report_state(state, "web", "1")), REFUSAL(NONE));
    Brood__Command *late = report_state(state, "web", "2");
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    start_on("n1");
    ck_assert_int_eq(refusal_of(late), REFUSAL(NOT_ASSIGNED));
    Brood__Command *foreign = report_state(state, "web", "3");
    foreign->report->node[1] = '2';
    foreign->report->report->session = state_node(state, "n2")->session;
    ck_assert_int_eq(refusal_of(foreign), REFUSAL(NOT_ASSIGNED));
    ck_assert_str_eq(stored(), "1");

    Brood__Command *restart = child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL);
    restart->child_request->has_discard_state = restart->child_request->discard_state = true;
    ck_done(restart);
    ck_assert_int_eq(refusal_of(report_state(state, "web", "4")), REFUSAL(NOT_ASSIGNED));
    ck_assert_ptr_null(stored());
}
END_TEST

START_TEST(a_full_disk_refuses_all_but_the_last_state_of_a_process)
{
    begin();
    Brood__Command *write = report_state(state, "web", "1");
    write->report->has_disk_is_low = write->report->disk_is_low = true;
    ck_assert_int_eq(refusal_of(write), REFUSAL(NO_SPACE));
    ck_done(node_change("n1", BROOD__NODE_CHANGE__KIND__DRAIN));
    write = report_handoff(state, "web", ANSWER(RESUME), "2");
    write->report->has_disk_is_low = write->report->disk_is_low = true;
    ck_assert_int_eq(refusal_of(write), REFUSAL(NONE));
    ck_assert_str_eq(stored(), "2");
}
END_TEST

START_TEST(a_child_that_stores_with_its_replies_loses_nothing_without_a_handoff)
{
    begin();
    Brood__Command *write = report_state(state, "web", "1");
    Brood__StoredState *change = write->report->report->states[0]->change;
    change->has_from_reply = change->from_reply = true;
    ck_done(write);
    ck_done(MOVE("n2"));
    ck_done(node_change("n1", BROOD__NODE_CHANGE__KIND__LOST));
    ck_assert_uint_eq(count_events("handoff_failed"), 0);

    /* A hand-off with a new state shows that the program has changed. */
    start_on("n2");
    ck_done(child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    ck_done(report_handoff(state, "web", ANSWER(RESUME), "2"));
    ck_assert(!web()->stored->from_reply);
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
    ck_assert_str_eq(stored_state_text(state_child(restored, "web")->stored), "{\"deep\":[1,2]}");
    ck_assert(child_stop_is_offered(state_child(restored, "db")));
    state_free(restored);
}
END_TEST

START_TEST(a_failed_handoff_cancels_a_move_but_not_a_restart)
{
    begin();
    ck_done(MOVE("n2"));
    ck_done(report_handoff(state, "web", ANSWER(NOTHING), NULL));
    ck_state(RUNNING);
    ck_assert_int_eq(child_stop(web())->phase, STOP_PHASE(DECLINED));
    ck_assert_uint_eq(web()->rare->state_lost_index, 0);
    ck_done(child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    ck_done(report_handoff(state, "web", ANSWER(NOTHING), NULL));
    ck_assert_uint_eq(web()->rare->state_lost_index, state_index(state));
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
    ck_assert_str_eq(stored(), "3");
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
    ck_assert(web()->want_down && child_owes_handoff(web()));
    ck_done(export);
    ck_assert_str_eq(stored(), "6");
}
END_TEST

START_TEST(a_result_that_is_reported_again_does_not_answer_the_next_move)
{
    begin();
    ck_done(MOVE("n2"));
    Brood__Command *repeated = report_handoff(state, "web", ANSWER(IGNORE), NULL);
    ck_done(report_handoff(state, "web", ANSWER(IGNORE), NULL));
    ck_done(MOVE("n2"));
    ck_done(repeated);
    ck_assert(child_stop_is_offered(web()));
    ck_assert_uint_eq(count_events("handoff_ignored"), 1);
}
END_TEST

START_TEST(a_channel_alone_does_not_enable_handoffs)
{
    begin();
    Brood__Command *put = put_channel_child("web");
    put->put_child->spec->has_handoff_timeout_ms = false;
    put->put_child->spec->handoff_timeout_ms = 0;
    ck_done(put);
    ck_done(MOVE("n2"));
    ck_assert(web()->want_down && !child_owes_handoff(web()));
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_uint_eq(web()->rare->state_lost_index, 0);
}
END_TEST

Suite *suite_handoff(void)
{
    Suite *suite = suite_create("handoff");
    TCase *tests = tcase_create("hand-off");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_move_stores_the_state);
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
    tcase_add_loop_test(tests, a_process_hands_off_although_its_successor_does_not, 0, 2);
    tcase_add_test(tests, the_state_survives_a_spec_without_a_channel);
    tcase_add_test(tests, only_the_current_epoch_writes_the_state);
    tcase_add_test(tests, a_full_disk_refuses_all_but_the_last_state_of_a_process);
    tcase_add_test(tests, a_child_that_stores_with_its_replies_loses_nothing_without_a_handoff);
    tcase_add_test(tests, a_snapshot_keeps_the_question_and_the_state);
    tcase_add_test(tests, a_failed_handoff_cancels_a_move_but_not_a_restart);
    tcase_add_test(tests, a_process_that_was_never_ready_leaves_the_state_to_the_next);
    tcase_add_test(tests, a_stop_during_a_move_accepts_its_state_but_not_its_refusal);
    tcase_add_test(tests, a_result_that_is_reported_again_does_not_answer_the_next_move);
    tcase_add_test(tests, a_channel_alone_does_not_enable_handoffs);
    suite_add_tcase(suite, tests);
    return suite;
}
