/* What the manager does about a child's state when it is moved. */
#include "tests/unit/agent/decide/scenario.h"
#include "tests/unit/agent/suites.h"

static struct scenario *s;

static void set_up(void)
{
    s = scenario_new();
}

static void tear_down(void)
{
    scenario_free(s);
}

static void running(const char *words)
{
    want_up(s, words), started(s, "web", 4711);
    g_string_truncate(s->text, 0);
}

static bool responded(uint64_t index, Brood__HandoffResponse__Kind kind, const char *text)
{
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.index = index;
    response.kind = kind;
    response.state = (char *)text;
    return step(s, &(struct manager_event){
                       .kind = EVENT_HANDOFF_RESPONSE, .name = "web", .response = &response});
}

static bool given(uint32_t incarnation, uint64_t state_index)
{
    return step(s, &(struct manager_event){.kind = EVENT_CONFLICT_DELIVERED,
                                           .name = "web",
                                           .epoch = 1,
                                           .incarnation = incarnation,
                                           .conflict_index = state_index});
}

#define RESUME BROOD__HANDOFF_RESPONSE__KIND__RESUME
#define NOTHING BROOD__HANDOFF_RESPONSE__KIND__NOTHING

START_TEST(a_running_child_is_asked_once_and_its_answer_is_reported)
{
    running("web");
    want_up(s, "web handoff=9"), expect(s, "ask web");
    want_up(s, "web handoff=9 max=7"), expect_nothing(s);
    ck_assert(responded(9, RESUME, "{}"));
    expect(s, "report web running handoff=9");
    ck_assert_str_eq(status_of(s, "web")->handoff->state, "{}");
    ck_assert(!responded(9, NOTHING, NULL));
    want_down(s, "web"), expect(s, "stop web SIGTERM 35000; report web stopping");
}
END_TEST

START_TEST(a_child_that_does_not_run_is_not_asked)
{
    want_up(s, "web"), expect(s, "start web 1.1; report web starting");
    want_up(s, "web handoff=9"), expect(s, "report web starting handoff=9");
    ck_assert_int_eq((int)status_of(s, "web")->handoff->kind,
                     (int)BROOD__HANDOFF_RESPONSE__KIND__UNUSED);
}
END_TEST

START_TEST(an_answer_counts_though_the_process_has_ended)
{
    running("web");
    want_up(s, "web handoff=9"), expect(s, "ask web");
    exited(s, "web", 0), expect(s, "start web 1.2; report web starting");
    ck_assert(responded(9, RESUME, "1"));
    expect(s, "report web starting handoff=9");
}
END_TEST

START_TEST(an_answer_to_another_question_is_not_taken)
{
    running("web");
    want_up(s, "web handoff=9"), expect(s, "ask web");
    want_up(s, "web"), expect_nothing(s);
    responded(9, RESUME, "1"), expect_nothing(s);
    want_up(s, "web handoff=11"), expect(s, "ask web");
    ck_assert(!responded(9, RESUME, "1"));
    ck_assert(responded(11, RESUME, "2"));
    ck_assert_str_eq(status_of(s, "web")->handoff->state, "2");
    want_up(s, "web");
    ck_assert_ptr_null(status_of(s, "web")->handoff); /* it is known */
}
END_TEST

START_TEST(a_restarted_agent_asks_again_unless_it_has_the_answer)
{
    running("web");
    want_up(s, "web handoff=9"), expect(s, "ask web");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed");
    listed(s), expect(s, "report web running; ask web");
    ck_assert(responded(9, RESUME, "1"));
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed");
    listed(s), expect(s, "report web running handoff=9");
}
END_TEST

START_TEST(a_process_that_ends_before_it_has_the_state_leaves_it_to_the_next)
{
    running("web initial=0 state_index=7 state=3");
    killed(s, "web", 9), expect(s, "start web 1.2; report web starting");
    ck_assert(!given(1, 7));
    started(s, "web", 4712), expect(s, "report web running; give web");
    killed(s, "web", 9), started(s, "web", 4713);
    expect(s, "start web 1.3; report web starting; report web running; give web");
}
END_TEST

START_TEST(a_restarted_agent_delivers_an_undelivered_conflict_state)
{
    running("web state_index=7 state=3");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s);
    expect(s, "report web running; give web");
    given(1, 7), expect(s, "report web running delivered=7");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s);
    expect(s, "report web running delivered=7");
}
END_TEST

START_TEST(a_pending_state_is_delivered_before_a_new_handoff_begins)
{
    want_up(s, "web state_index=7 state=3"), expect(s, "start web 1.1; report web starting");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, ""), listed(s), expect(s, "report web starting");
    started(s, "web", 4711), expect(s, "report web running; give web");
    want_up(s, "web handoff=9 state_index=7 state=3"), expect(s, "ask web");
}
END_TEST

static bool admits(void)
{
    return manager_admits_calls(s->manager, "web");
}

START_TEST(the_gate_closes_after_the_delay_and_reopens_if_the_stop_is_cancelled)
{
    at(s, 1), running("web delay=100");
    want_up(s, "web delay=100 handoff=9"), expect_nothing(s);
    ck_assert(admits());
    at(s, 101), timer(s), expect(s, "ask web");
    ck_assert(!admits());
    responded(9, NOTHING, NULL);
    agent_restarts(s, true), alive(s, "web", 1, 1, "executed"), listed(s);
    ck_assert(!admits());
    want_up(s, "web delay=100");
    ck_assert(admits());
}
END_TEST

START_TEST(a_child_that_declines_is_asked_again_if_the_stop_has_become_mandatory)
{
    running("web");
    want_up(s, "web handoff=9"), expect(s, "ask web");
    want_down(s, "web handoff=1"), expect(s, "delay web 10000; report web stopping");
    responded(9, BROOD__HANDOFF_RESPONSE__KIND__IGNORE, NULL),
        expect(s, "delay web 10000; ask web");
    responded(1, RESUME, "1");
    expect(s,
           "report web stopping handoff=1; stop web SIGTERM 35000; report web stopping handoff=1");
}
END_TEST

START_TEST(a_deadline_is_shared_by_the_delay_the_handoff_and_the_stop)
{
    at(s, 1), running("web delay=9000");
    want_down(s, "web delay=9000 handoff=1 stop_within=4000");
    expect(s, "delay web 2000; report web stopping");
    at(s, 1001), timer(s), expect(s, "ask web");
    at(s, 2001), timer(s), expect(s, "stop web SIGTERM 2000; report web stopping");
}
END_TEST

/* ---- another has taken its place */

static bool conflict(void)
{
    return step(s, &(struct manager_event){.kind = EVENT_CONFLICT, .name = "web", .epoch = 1});
}

static bool conflict_responded(Brood__HandoffResponse__Kind kind, const char *text)
{
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.kind = kind;
    response.state = (char *)text;
    return step(
        s, &(struct manager_event){
               .kind = EVENT_CONFLICT_RESPONSE, .name = "web", .epoch = 1, .response = &response});
}

START_TEST(an_overlapping_instance_is_killed_after_its_state_is_reported)
{
    running("web partition=overlap");
    ck_assert(conflict()), expect(s, "tell web");
    ck_assert(conflict_responded(RESUME, "5")), expect(s, "report web running conflict");
    ck_assert(acknowledged(s, "web", 1)), expect(s, "forget web; kill web");
    killed(s, "web", 9), expect_nothing(s);
    ck_assert_uint_eq(manager_count(s->manager), 0);
}
END_TEST

START_TEST(an_overlapping_instance_is_not_restarted)
{
    running("web partition=overlap");
    conflict(), expect(s, "tell web");
    killed(s, "web", 9), expect(s, "report web lost ended");
    running("db");
    ck_assert(acknowledged(s, "web", 1));
}
END_TEST

START_TEST(an_overlapping_instance_in_backoff_is_not_started)
{
    want_up(s, "web partition=overlap initial=500"), started(s, "web", 4711);
    killed(s, "web", 9), started(s, "web", 4712), killed(s, "web", 9);
    g_string_truncate(s->text, 0);
    conflict(), expect(s, "report web backoff conflict");
    at(s, 5000), timer(s), expect(s, "report web starting conflict");
    acknowledged(s, "web", 1), expect(s, "forget web");
}
END_TEST

START_TEST(a_restarted_agent_repeats_an_unanswered_conflict_message)
{
    running("web partition=overlap");
    conflict(), expect(s, "tell web");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s), expect(s, "report web running");
    conflict(), expect(s, "tell web");
    conflict_responded(RESUME, "5"), expect(s, "report web running conflict");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s), expect(s, "report web running conflict");
    killed(s, "web", 9), expect(s, "report web lost ended conflict");
}
END_TEST

START_TEST(a_restarted_agent_does_not_start_an_overlapping_instance)
{
    running("web partition=overlap");
    conflict(), expect(s, "tell web");
    agent_restarts(s, true);
    listed(s), expect(s, "report web starting"); /* it died with its warden, and waits */
    expect_reason(s, "web", "waiting for the node's lease to be renewed");
    conflict(), expect(s, "report web starting conflict");
    acknowledged(s, "web", 1), expect(s, "forget web");
}
END_TEST

Suite *suite_handoff(void)
{
    Suite *suite = suite_create("handoff");
    TCase *tests = tcase_create("handoff");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_running_child_is_asked_once_and_its_answer_is_reported);
    tcase_add_test(tests, a_child_that_does_not_run_is_not_asked);
    tcase_add_test(tests, an_answer_counts_though_the_process_has_ended);
    tcase_add_test(tests, an_answer_to_another_question_is_not_taken);
    tcase_add_test(tests, a_restarted_agent_asks_again_unless_it_has_the_answer);
    tcase_add_test(tests, a_process_that_ends_before_it_has_the_state_leaves_it_to_the_next);
    tcase_add_test(tests, a_restarted_agent_delivers_an_undelivered_conflict_state);
    tcase_add_test(tests, a_pending_state_is_delivered_before_a_new_handoff_begins);
    tcase_add_test(tests, an_overlapping_instance_is_killed_after_its_state_is_reported);
    tcase_add_test(tests, an_overlapping_instance_is_not_restarted);
    tcase_add_test(tests, a_restarted_agent_does_not_start_an_overlapping_instance);
    tcase_add_test(tests, an_overlapping_instance_in_backoff_is_not_started);
    tcase_add_test(tests, a_restarted_agent_repeats_an_unanswered_conflict_message);
    tcase_add_test(tests, the_gate_closes_after_the_delay_and_reopens_if_the_stop_is_cancelled);
    tcase_add_test(tests, a_child_that_declines_is_asked_again_if_the_stop_has_become_mandatory);
    tcase_add_test(tests, a_deadline_is_shared_by_the_delay_the_handoff_and_the_stop);
    suite_add_tcase(suite, tests);
    return suite;
}
