#include "lib/base/message.h"
#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"

#define WEB "web delay=3000"

static struct scenario *s;

/* At 1000 ms, with a child that runs. */
static void set_up(void)
{
    s = scenario_new();
    want_up(s, WEB " health=notify"), started(s, "web", 4711), ready(s, "web"), at(s, 1000);
    g_string_truncate(s->text, 0);
}

static void tear_down(void)
{
    scenario_free(s);
}

START_TEST(a_ready_child_is_signalled_only_after_its_delay)
{
    want_down(s, WEB), expect(s, "delay web 3000; report web stopping"), expect_wake(s, 4000);
    ck_assert(!status_of(s, "web")->ready && manager_any_alive(s->manager));
    ck_assert(!unhealthy(s, "web", "ill"));
    at(s, 3999), timer(s), expect_nothing(s);
    at(s, 4000), timer(s), expect(s, "stop web SIGTERM 35000; report web stopping");
    exited(s, "web", 0), expect(s, "report web stopped ended"), expect_wake(s, UINT64_MAX);
}
END_TEST

START_TEST(a_child_that_does_not_serve_gets_no_delay)
{
    unhealthy(s, "web", "ill"), expect(s, "stop web SIGABRT 35000; report web stopping");
    want_down(s, WEB), expect(s, "stop web SIGTERM 35000; report web stopping");
    want_up(s, "db delay=3000 ready=notify"), started(s, "db", 1), g_string_truncate(s->text, 0);
    want_down(s, "db delay=3000 ready=notify");
    expect(s, "stop db SIGTERM 35000; report db stopping");
}
END_TEST

START_TEST(the_stop_delay_ends_when_the_child_is_disowned_or_exits)
{
    want_down(s, WEB), g_string_truncate(s->text, 0);
    if (_i == 0) disown(s, "web", 1), expect(s, "forget web; kill web");
    else if (_i == 1) fenced(s, "web");
    else emptied(s, "web", &(struct child_exit){.code = 1});
    ck_assert(_i == 0 || status_of(s, "web")->state == BROOD__CHILD_STATE__STOPPED);
    expect_wake(s, UINT64_MAX);
}
END_TEST

START_TEST(a_changed_delay_applies_to_a_stop_in_progress)
{
    want_up(s, "web delay=9000 health=notify"), expect_nothing(s);
    want_down(s, "web delay=9000"), expect_wake(s, 10000);
    at(s, 2000), want_down(s, WEB), expect_wake(s, 4000);
    want_down(s, "web"), g_string_truncate(s->text, 0);
    timer(s), expect(s, "stop web SIGTERM 35000; report web stopping");
}
END_TEST

static const struct {
    const char *words;
    uint64_t signal_ms;
    const char *stop;
} deadlines[] = {
    {WEB " stop_within=60000", 4000, "stop web SIGTERM 35000"},
    {WEB " stop_within=7000", 4000, "stop web SIGTERM 4000"},
    {WEB " stop_within=4000", 3000, "stop web SIGTERM 2000"},
    {WEB " stop_within=3000 shutdown=500", 3500, "stop web SIGTERM 500"},
    {WEB " stop_within=9000 shutdown=-1", 4000, "stop web SIGTERM 6000"},
    {WEB " stop_within=0", 1000, "kill web"},
};

START_TEST(a_deadline_covers_the_delay_and_the_stop)
{
    want_down(s, deadlines[_i].words), expect_wake(s, deadlines[_i].signal_ms);
    g_string_truncate(s->text, 0);
    at(s, deadlines[_i].signal_ms), timer(s);
    ck_assert_msg(g_str_has_prefix(s->text->str, deadlines[_i].stop), "%s", s->text->str);
}
END_TEST

START_TEST(a_deadline_counts_from_when_it_first_arrived)
{
    want_down(s, "web delay=60000 shutdown=5000");
    at(s, 2000), want_down(s, "web delay=60000 shutdown=5000 stop_within=20000"),
        expect_wake(s, 17000);
    at(s, 9000), want_down(s, "web delay=60000 shutdown=5000 stop_within=20000"),
        expect_wake(s, 17000);
}
END_TEST

START_TEST(a_leave_delays_the_stop_within_its_limit)
{
    leave(s, _i == 0 ? 600000 : 5000);
    expect(s,
           _i == 0 ? "delay web 3000; report web stopping" : "delay web 2500; report web stopping");
}
END_TEST

START_TEST(the_wait_for_dependents_leaves_time_for_the_stop)
{
    message_autofree Brood__Assignment *dns = assignment_of("dns shutdown=5000", ++s->index);
    MESSAGE_SET(dns, per_node, true);
    step(s, &(struct manager_event){.kind = EVENT_WANT, .name = "dns", .assignment = dns});
    started(s, "dns", 1), leave(s, 60000), at(s, 4000), timer(s), g_string_truncate(s->text, 0);
    at(s, 55999), timer(s), expect_nothing(s);
    ck_assert(manager_awaits_dependents(s->manager));
    at(s, 56000), timer(s), expect(s, "stop dns SIGTERM 5000; report dns stopping");
}
END_TEST

START_TEST(the_servers_delay_a_stop_until_they_allow_it_or_the_node_shuts_down)
{
    message_autofree Brood__Assignment *web = assignment_of(WEB, ++s->index);
    MESSAGE_SET(web, want, BROOD__ASSIGNMENT__WANT__DOWN);
    MESSAGE_SET(web, awaits_dependents, true);
    step(s, &(struct manager_event){.kind = EVENT_WANT, .name = "web", .assignment = web});
    at(s, 900000);
    timer(s);
    expect(s, "report web stopping");
    if (_i == 0) want_down(s, WEB);
    else leave(s, 600000);
    timer(s);
    ck_assert_ptr_nonnull(strstr(s->text->str, "stop web SIGTERM"));
    g_string_truncate(s->text, 0);
}
END_TEST

START_TEST(a_leave_announces_a_delay_that_had_begun)
{
    want_down(s, WEB), g_string_truncate(s->text, 0);
    at(s, 2000), leave(s, 600000), expect(s, "delay web 2000");
}
END_TEST

START_TEST(a_restarted_agent_waits_only_for_the_remaining_stop_delay)
{
    want_down(s, WEB " stop_within=7000");
    at(s, 2000), agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed"), listed(s), expect(s, "delay web 2000; report web stopping");
    at(s, 4000), timer(s), expect(s, "stop web SIGTERM 4000; report web stopping");
    agent_restarts(s, true);
    alive(s, "web", 1, 1, "executed stopping"), listed(s), expect(s, "report web stopping");
    expect_wake(s, UINT64_MAX);
}
END_TEST

Suite *suite_stop_delay(void)
{
    Suite *suite = suite_create("stop delay");
    TCase *delay = tcase_create("stop delay");
    tcase_add_checked_fixture(delay, set_up, tear_down);
    tcase_add_test(delay, a_ready_child_is_signalled_only_after_its_delay);
    tcase_add_test(delay, a_child_that_does_not_serve_gets_no_delay);
    tcase_add_loop_test(delay, the_stop_delay_ends_when_the_child_is_disowned_or_exits, 0, 3);
    tcase_add_test(delay, a_changed_delay_applies_to_a_stop_in_progress);
    tcase_add_loop_test(delay, a_deadline_covers_the_delay_and_the_stop, 0,
                        G_N_ELEMENTS(deadlines));
    tcase_add_test(delay, a_deadline_counts_from_when_it_first_arrived);
    tcase_add_loop_test(delay, a_leave_delays_the_stop_within_its_limit, 0, 2);
    tcase_add_test(delay, the_wait_for_dependents_leaves_time_for_the_stop);
    tcase_add_test(delay, a_leave_announces_a_delay_that_had_begun);
    tcase_add_loop_test(delay, the_servers_delay_a_stop_until_they_allow_it_or_the_node_shuts_down,
                        0, 2);
    tcase_add_test(delay, a_restarted_agent_waits_only_for_the_remaining_stop_delay);
    suite_add_tcase(suite, delay);
    return suite;
}
