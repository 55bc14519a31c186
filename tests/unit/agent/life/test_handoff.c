/* What the manager does about a child's state in a stop, and when it puts a worker to sleep. */
#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"

static struct scenario *s;

static struct child_calls calls;
static struct worker_use use;

static struct child_calls query_calls(const char *name, void *data)
{
    (void)name, (void)data;
    return calls;
}

static struct worker_use query_use(const char *name, void *data)
{
    (void)name, (void)data;
    return use;
}

static void set_up(void)
{
    s = scenario_new();
    calls = (struct child_calls){0};
    use = (struct worker_use){0};
    manager_set_queries(s->manager,
                        &(struct manager_queries){.calls = query_calls, .use = query_use});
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

static bool responded(Brood__HandoffResponse__Kind kind)
{
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.kind = kind;
    response.unanswered = kind == BROOD__HANDOFF_RESPONSE__KIND__NOTHING;
    return step(s, &(struct manager_event){.kind = EVENT_HANDOFF_RESPONSE,
                                           .name = "web",
                                           .epoch = 1,
                                           .incarnation = 1,
                                           .timed_out = response.unanswered,
                                           .response = &response});
}

static bool admits(void)
{
    return manager_admits_calls(s->manager, "web");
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

#define IGNORE BROOD__HANDOFF_RESPONSE__KIND__IGNORE

#define WEB "web handoff=5000"
#define SIGNALLED "stop web SIGTERM 35000; report web stopping concluded"

START_TEST(an_offered_stop_proceeds_after_the_handoff_without_the_servers)
{
    at(s, 1), running(WEB);
    want_up(s, WEB " offer=9"), expect(s, "ask web");
    want_up(s, WEB " offer=9 max=7"), expect_nothing(s);
    ck_assert(responded(RESUME));
    expect(s, SIGNALLED);
    ck_assert_uint_eq(status_of(s, "web")->handoff->index, 9);
    ck_assert(!responded(NOTHING));
    want_up(s, WEB " offer=9"), expect_nothing(s);
    killed(s, "web", 15), expect(s, "report web stopped ended concluded");
}
END_TEST

START_TEST(a_child_that_does_not_run_is_not_asked)
{
    want_up(s, WEB), expect(s, "start web 1.1; report web starting");
    want_up(s, WEB " offer=9"), expect(s, SIGNALLED);
    ck_assert_int_eq((int)status_of(s, "web")->handoff->kind,
                     (int)BROOD__HANDOFF_RESPONSE__KIND__UNUSED);
}
END_TEST

START_TEST(an_answer_counts_though_the_process_has_ended)
{
    at(s, 1), running(WEB);
    want_up(s, WEB " offer=9"), expect(s, "ask web");
    exited(s, "web", 0), expect(s, "start web 1.2; report web starting");
    ck_assert(responded(RESUME));
    expect(s, SIGNALLED);
}
END_TEST

START_TEST(an_answer_to_a_withdrawn_offer_stops_nothing)
{
    at(s, 1), running(WEB);
    want_up(s, WEB " offer=9"), expect(s, "ask web");
    want_up(s, WEB), expect_nothing(s);
    ck_assert(!admits());
    responded(RESUME), expect_nothing(s);
    ck_assert(admits());
}
END_TEST

START_TEST(a_restarted_agent_asks_again_unless_it_has_the_answer)
{
    at(s, 1), running(WEB);
    want_up(s, WEB " offer=9"), expect(s, "ask web");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed");
    listed(s), expect(s, "report web running; ask web");
    responded(IGNORE), expect(s, "report web running declined");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed");
    listed(s), expect(s, "report web running declined");
}
END_TEST

START_TEST(silence_cancels_an_offered_stop_unless_replies_store_the_state)
{
    calls.store_state = _i == 1;
    at(s, 1), running(WEB);
    want_up(s, WEB " offer=9"), expect(s, "ask web");
    responded(NOTHING), expect(s, calls.store_state ? SIGNALLED : "report web running declined");
}
END_TEST

START_TEST(calls_that_do_not_finish_cancel_only_an_offered_stop)
{
    at(s, 1), running(WEB);
    calls.are_in_progress = true;
    want_up(s, WEB " offer=9"), expect_nothing(s);
    at(s, 5000), timer(s), expect_nothing(s);
    at(s, 5020), timer(s), expect(s, "report web running declined");
    want_down(s, WEB " cause=stop"), expect(s, "delay web 10000; report web stopping declined");
    at(s, 10020), timer(s), expect(s, "ask web");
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
    want_up(s, WEB " offer=9 state_index=7 state=3"), expect(s, "ask web");
}
END_TEST

START_TEST(the_gate_closes_after_the_delay_and_reopens_if_the_stop_is_cancelled)
{
    at(s, 1), running(WEB " delay=100");
    want_up(s, WEB " delay=100 offer=9"), expect_nothing(s);
    ck_assert(admits());
    at(s, 101), timer(s), expect(s, "ask web");
    ck_assert(!admits());
    responded(IGNORE), expect(s, "report web running declined");
    ck_assert(admits());
    want_up(s, WEB " delay=100 offer=9"), expect_wake(s, UINT64_MAX);
}
END_TEST

START_TEST(a_child_that_declines_is_asked_again_if_the_stop_has_become_mandatory)
{
    at(s, 1), running(WEB);
    want_up(s, WEB " offer=9"), expect(s, "ask web");
    want_down(s, WEB " cause=stop"), expect(s, "delay web 10000; report web stopping");
    responded(IGNORE), expect(s, "delay web 10000; ask web");
    responded(RESUME), expect(s, "report web stopping concluded; " SIGNALLED);
}
END_TEST

START_TEST(a_deadline_is_shared_by_the_delay_the_handoff_and_the_stop)
{
    at(s, 1), running(WEB " delay=9000");
    want_down(s, WEB " delay=9000 cause=stop stop_within=4000");
    expect(s, "delay web 2000; report web stopping");
    at(s, 1001), timer(s), expect(s, "ask web");
    at(s, 2001), timer(s), expect(s, "stop web SIGTERM 2000; report web stopping");
}
END_TEST

/* ---- sleep */

#define WORKER "web idle=1000"

static bool evicted(void)
{
    return step(s, &(struct manager_event){.kind = EVENT_SLEEP, .name = "web"});
}

static bool checked(bool is_busy)
{
    return step(s, &(struct manager_event){.kind = EVENT_BUSY_RESULT,
                                           .name = "web",
                                           .epoch = 1,
                                           .incarnation = 1,
                                           .is_busy = is_busy});
}

START_TEST(a_worker_sleeps_when_idle_has_passed_since_its_last_use)
{
    running(WORKER), expect_wake(s, 1000);
    use.channel_ms = 700;
    at(s, 1000), timer(s), expect_nothing(s), expect_wake(s, 1700);
    use.is_in_use = true;
    at(s, 1700), timer(s), expect_nothing(s), expect_wake(s, 2700);
    use.is_in_use = false;
    at(s, 2700), timer(s), expect(s, SIGNALLED);
    ck_assert(manager_falls_asleep(s->manager, "web") && !admits());
    agent_restarts(s, true), listed(s), expect(s, "report web stopped ended concluded");
}
END_TEST

START_TEST(a_request_at_the_closed_gate_cancels_sleep_without_a_report)
{
    running(WORKER);
    calls.are_in_progress = true; /* a proxy has yet to release it */
    at(s, 1000), timer(s);
    ck_assert(!admits());
    use.other_ms = 1001;
    calls.are_in_progress = false;
    at(s, 1001), timer(s), expect_nothing(s), expect_wake(s, 2001);
    ck_assert(admits());
}
END_TEST

static struct cpu_time cpu;
static uint64_t unreadable_from_ms, unreadable_until_ms;

static bool query_cpu_time(const Brood__ChildSpec *spec, const Brood__ChildStatus *status,
                           struct cpu_time *time, void *data)
{
    (void)spec, (void)status, (void)data;
    *time = cpu;
    return cpu.at_us < unreadable_from_ms * 1000 || cpu.at_us >= unreadable_until_ms * 1000;
}

static void running_with_cpu_time(void)
{
    cpu = (struct cpu_time){};
    manager_set_queries(
        s->manager, &(struct manager_queries){query_calls, query_use, .cpu_time = query_cpu_time});
    running(WORKER);
}

/* Lets time pass while the worker runs and waits for these shares of it. Returns the time at which
 * it was stopped, or 0. */
static uint64_t spend(uint64_t until_ms, unsigned ran_percent, unsigned waited_percent)
{
    uint64_t step_ms = until_ms > 100000 ? 1000 : 50;
    while (cpu.at_us < until_ms * 1000) {
        cpu.at_us += step_ms * 1000;
        cpu.ran_us += step_ms * 10 * ran_percent;
        cpu.waited_us += step_ms * 10 * waited_percent;
        at(s, cpu.at_us / 1000), timer(s);
        if (strstr(s->text->str, "stop web") != NULL) return cpu.at_us / 1000;
    }
    return 0;
}

START_TEST(a_worker_sleeps_when_idle_has_passed_since_it_computed)
{
    /* It runs freely, pauses often, is starved, or does not get a processor at all. */
    static const unsigned loads[][2] = {{100, 0}, {10, 0}, {1, 90}, {0, 100}};
    running_with_cpu_time();
    ck_assert_uint_eq(spend(5000, loads[_i][0], loads[_i][1]), 0);
    ck_assert_int_eq(manager_sleep_outlook(s->manager, "web", false, 5000).reason, AWAKE_COMPUTING);
    ck_assert_uint_eq(spend(9000, 0, 0), 6000);
}
END_TEST

START_TEST(timers_that_wait_for_a_processor_and_the_work_of_a_start_are_not_computing)
{
    running_with_cpu_time();
    spend(500, 100, 0);
    ck_assert_uint_eq(spend(9000, 1, 60), 1000);
}
END_TEST

START_TEST(computing_counts_only_until_max_background_has_passed)
{
    const uint64_t bound_ms = 12 * 3600 * 1000;
    running_with_cpu_time();
    ck_assert_uint_eq(spend(2 * bound_ms, 100, 0), bound_ms);
}
END_TEST

START_TEST(a_worker_that_has_worked_gives_way_only_if_it_is_seen_to_rest)
{
    use.is_connected = true;
    running_with_cpu_time();
    spend(200, 100, 0);
    ck_assert(evicted() && admits());
    ck_assert_uint_eq(spend(200 + COMPUTING_WATCH_MS, 100, 0), 0);
    ck_assert(!manager_falls_asleep(s->manager, "web") && !evicted());
    ck_assert_uint_eq(spend(1700, 0, 0), 0);
    ck_assert(evicted());
    expect(s, SIGNALLED);
}
END_TEST

START_TEST(a_worker_that_stops_computing_gives_way_after_the_watch)
{
    running_with_cpu_time();
    spend(200, 100, 0);
    ck_assert(evicted());
    ck_assert_uint_eq(spend(9000, 0, 0), 200 + 100);
}
END_TEST

START_TEST(computing_beside_a_silent_connection_is_the_last_use)
{
    use.is_connected = true;
    running_with_cpu_time();
    spend(5000, 100, 0);
    ck_assert_int_eq(manager_sleep_outlook(s->manager, "web", false, 5000).reason, AWAKE_COMPUTING);
    spend(9000, 0, 0);
    ck_assert_uint_eq(manager_unused_since_ms(s->manager, "web", 9000), 5000);
}
END_TEST

START_TEST(a_failed_first_reading_is_repeated)
{
    unreadable_until_ms = 1;
    running_with_cpu_time();
    ck_assert_uint_eq(spend(5000, 100, 0), 0);
    unreadable_until_ms = 0;
}
END_TEST

START_TEST(a_failed_reading_is_not_rest)
{
    unreadable_from_ms = 900, unreadable_until_ms = 5000;
    running_with_cpu_time();
    ck_assert_uint_eq(spend(2000, 0, 0), 0);
    ck_assert(evicted());
    ck_assert_uint_eq(spend(4900, 0, 0), 0);
    ck_assert_uint_ne(spend(9000, 0, 0), 0);
    unreadable_from_ms = unreadable_until_ms = 0;
}
END_TEST

START_TEST(a_silent_connection_keeps_a_worker_awake_but_is_not_its_last_use)
{
    use = (struct worker_use){.other_ms = 100, .is_connected = true};
    running_with_cpu_time();
    ck_assert_uint_eq(spend(5000, 0, 0), 0);
    ck_assert_uint_eq(manager_unused_since_ms(s->manager, "web", 5000), 100);
    ck_assert(evicted());
    expect(s, SIGNALLED);
}
END_TEST

START_TEST(a_worker_does_not_sleep_in_an_outage_or_while_it_is_watched)
{
    running(WORKER " watched=1"), expect_wake(s, UINT64_MAX);
    ck_assert(!evicted());
    struct lease lease = {.end_ms = 60000, .granted_ms = 1, .lease_ms = 6000, .renew_ms = 500};
    step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = lease});
    at(s, 5000), want_up(s, WORKER), timer(s), expect_nothing(s);
    ck_assert(!evicted());
    lease.granted_ms = 5900;
    step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = lease});
    at(s, 6000), timer(s), expect(s, SIGNALLED);
}
END_TEST

START_TEST(a_worker_that_refuses_to_sleep_is_asked_again_later)
{
    running(WORKER " handoff=5000");
    at(s, 1000), timer(s), expect(s, "ask web");
    responded(IGNORE), expect(s, "report web running declined"), expect_wake(s, 2000);
    at(s, 2000), timer(s), expect(s, "ask web");
    responded(NOTHING), expect(s, "report web running declined"), expect_wake(s, 602000);
    ck_assert(admits() && !evicted());
}
END_TEST

START_TEST(a_busy_worker_counts_as_used)
{
    running(WORKER " busy=web");
    at(s, 10), evicted(), expect(s, "check web");
    ck_assert(admits());
    at(s, 20), checked(true), expect_nothing(s);
    ck_assert_uint_eq(manager_unused_since_ms(s->manager, "web", 30), 20);
    at(s, 1020), timer(s), expect(s, "check web");
    use.channel_ms = 1025; /* the call may have begun background work */
    at(s, 1030), checked(false), expect_nothing(s);
    at(s, 2030), timer(s), checked(false), expect(s, "check web; " SIGNALLED);
}
END_TEST

START_TEST(a_worker_whose_busy_check_cannot_run_sleeps_only_to_give_way)
{
    struct manager_event failure = {
        .kind = EVENT_BUSY_RESULT, .name = "web", .epoch = 1, .incarnation = 1, .error_text = "no"};
    running(WORKER " busy=web");
    at(s, 10), evicted(), step(s, &failure), expect(s, "check web; report web running declined");
    at(s, 1010), timer(s), step(s, &failure), expect(s, "check web; report web running declined");
    at(s, 1020), evicted(), step(s, &failure), expect(s, "check web; " SIGNALLED);
}
END_TEST

START_TEST(sleep_does_not_wait_for_a_busy_check_that_has_been_removed)
{
    running(WORKER " busy=web");
    at(s, 1000), timer(s), expect(s, "check web");
    want_up(s, WORKER), expect(s, SIGNALLED);
}
END_TEST

START_TEST(an_outage_cancels_a_sleep_that_has_begun)
{
    bool asks = _i == 1;
    struct lease lease = {.end_ms = 60000, .granted_ms = 1, .lease_ms = 6000, .renew_ms = 500};
    running(asks ? WORKER " handoff=5000" : WORKER " busy=web");
    step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = lease});
    at(s, 1000), timer(s), expect(s, asks ? "ask web" : "check web");
    at(s, 2000);
    ck_assert(asks ? responded(RESUME) : checked(false));
    expect_nothing(s);
    ck_assert(admits());
}
END_TEST

/* The failure is not reported, so nobody would learn why the worker does not give way. */
START_TEST(a_timeout_after_a_sleep_was_called_off_does_not_postpone_the_next_sleep)
{
    bool is_outage = _i == 1;
    struct lease lease = {.end_ms = 60000, .granted_ms = 1, .lease_ms = 6000, .renew_ms = 500};
    running(WORKER " handoff=5000");
    if (is_outage) step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = lease});
    at(s, 1000), timer(s), expect(s, "ask web");
    if (!is_outage) want_up(s, WORKER " handoff=5000 watched=1");
    at(s, 6000), responded(NOTHING), expect_nothing(s);

    lease.granted_ms = 6900;
    at(s, 6900), step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = lease});
    want_up(s, WORKER " handoff=5000");
    ck_assert(evicted());
    expect(s, "ask web");
}
END_TEST

START_TEST(a_worker_serves_again_if_no_leader_commits_its_state)
{
    calls.store_state = true;
    running(WORKER " handoff=5000");
    at(s, 1000), timer(s), expect(s, "ask web");
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    response.unanswered = true;
    step(s, &(struct manager_event){.kind = EVENT_HANDOFF_RESPONSE,
                                    .name = "web",
                                    .epoch = 1,
                                    .incarnation = 1,
                                    .lacks_quorum = true,
                                    .response = &response});
    expect_nothing(s), expect_wake(s, 2000);
    ck_assert(admits());
}
END_TEST

START_TEST(an_offer_of_sleep_is_declined_while_a_lease_lasts)
{
    running(WORKER);
    use = (struct worker_use){.channel_ms = 100, .other_ms = _i == 0 ? 100 : 0};
    at(s, 200), want_up(s, WORKER " offer=9 cause=idle");
    expect(s, _i == 0 ? "report web running declined" : SIGNALLED);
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
    tcase_add_test(tests, an_offered_stop_proceeds_after_the_handoff_without_the_servers);
    tcase_add_test(tests, a_child_that_does_not_run_is_not_asked);
    tcase_add_test(tests, an_answer_counts_though_the_process_has_ended);
    tcase_add_test(tests, an_answer_to_a_withdrawn_offer_stops_nothing);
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
    tcase_add_test(tests, calls_that_do_not_finish_cancel_only_an_offered_stop);
    tcase_add_test(tests, a_worker_sleeps_when_idle_has_passed_since_its_last_use);
    tcase_add_test(tests, a_request_at_the_closed_gate_cancels_sleep_without_a_report);
    tcase_add_loop_test(tests, a_worker_sleeps_when_idle_has_passed_since_it_computed, 0, 4);
    tcase_add_test(tests,
                   timers_that_wait_for_a_processor_and_the_work_of_a_start_are_not_computing);
    tcase_add_test(tests, computing_counts_only_until_max_background_has_passed);
    tcase_add_test(tests, a_worker_that_has_worked_gives_way_only_if_it_is_seen_to_rest);
    tcase_add_test(tests, a_worker_that_stops_computing_gives_way_after_the_watch);
    tcase_add_test(tests, computing_beside_a_silent_connection_is_the_last_use);
    tcase_add_test(tests, a_failed_first_reading_is_repeated);
    tcase_add_test(tests, a_failed_reading_is_not_rest);
    tcase_add_test(tests, a_silent_connection_keeps_a_worker_awake_but_is_not_its_last_use);
    tcase_add_test(tests, a_worker_does_not_sleep_in_an_outage_or_while_it_is_watched);
    tcase_add_test(tests, a_worker_that_refuses_to_sleep_is_asked_again_later);
    tcase_add_test(tests, a_busy_worker_counts_as_used);
    tcase_add_test(tests, a_worker_whose_busy_check_cannot_run_sleeps_only_to_give_way);
    tcase_add_test(tests, sleep_does_not_wait_for_a_busy_check_that_has_been_removed);
    tcase_add_loop_test(tests, an_outage_cancels_a_sleep_that_has_begun, 0, 2);
    tcase_add_loop_test(
        tests, a_timeout_after_a_sleep_was_called_off_does_not_postpone_the_next_sleep, 0, 2);
    tcase_add_test(tests, a_worker_serves_again_if_no_leader_commits_its_state);
    tcase_add_loop_test(tests, silence_cancels_an_offered_stop_unless_replies_store_the_state, 0,
                        2);
    tcase_add_loop_test(tests, an_offer_of_sleep_is_declined_while_a_lease_lasts, 0, 2);
    suite_add_tcase(suite, tests);
    return suite;
}
