#include "agent/life/decide/assignment_events.h"
#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"
#include <string.h>

static struct scenario *s;

static void set_up(void)
{
    s = scenario_new();
}

static void tear_down(void)
{
    scenario_free(s);
}

/* `wanted`: assignments as scenario.h words them, "-" before one that is to stop; up to NULL. */
static void carry_out(const char *const *wanted, bool whole)
{
    Brood__Assignments response = BROOD__ASSIGNMENTS__INIT;
    Brood__Assignment *assignments[8];
    for (; wanted[response.n_assignments] != NULL; response.n_assignments++) {
        const char *words = wanted[response.n_assignments];
        Brood__Assignment *assignment =
            assignment_of(words[0] == '-' ? words + 1 : words, ++s->index);
        if (words[0] == '-') assignment->want = BROOD__ASSIGNMENT__WANT__DOWN;
        assignments[response.n_assignments] = assignment;
    }
    response.assignments = assignments;
    g_autoptr(GArray) events = assignment_events_from_assignments(s->manager, &response, whole);
    for (guint i = 0; i < events->len; i++)
        step(s, &g_array_index(events, struct manager_event, i));
    for (size_t i = 0; i < response.n_assignments; i++)
        brood__assignment__free_unpacked(assignments[i], NULL);
}

#define WANTED(...) ((const char *const[]){__VA_ARGS__, NULL})

START_TEST(stops_come_before_starts)
{
    want_up(s, "old"), started(s, "old", 1);
    g_string_truncate(s->text, 0);
    carry_out(WANTED("new", "-old"), false);
    expect(s, "stop old SIGTERM 35000; report old stopping; start new 1.1; report new starting");
}
END_TEST

START_TEST(a_child_missing_from_a_full_response_is_disowned)
{
    want_up(s, "a"), want_up(s, "b"), started(s, "a", 1), started(s, "b", 2);
    g_string_truncate(s->text, 0);
    carry_out(WANTED("b"), true), expect(s, "forget a; kill a");
}
END_TEST

START_TEST(a_child_missing_from_a_partial_response_is_kept)
{
    want_up(s, "a"), want_up(s, "b");
    g_string_truncate(s->text, 0);
    carry_out(WANTED("b"), false), expect_nothing(s);
}
END_TEST

START_TEST(a_new_epoch_in_a_full_response_replaces_the_process)
{
    want_up(s, "a epoch=3"), started(s, "a", 1);
    g_string_truncate(s->text, 0);
    carry_out(WANTED("a epoch=8"), true), expect(s, "forget a; kill a");
    killed(s, "a", 9), expect(s, "start a 8.1; report a starting");
}
END_TEST

START_TEST(a_successor_that_a_whole_answer_lacks_is_not_started)
{
    want_up(s, "a epoch=3"), started(s, "a", 1), want_up(s, "a epoch=8");
    g_string_truncate(s->text, 0);
    carry_out(WANTED("b"), true), expect(s, "start b 1.1; report b starting");
    killed(s, "a", 9), expect_nothing(s);
}
END_TEST

START_TEST(an_ended_child_that_is_no_longer_assigned_is_forgotten)
{
    want_up(s, "job restart=temporary"), exited(s, "job", 0);
    g_string_truncate(s->text, 0);
    carry_out((const char *const[]){NULL}, true), expect(s, "forget job");
}
END_TEST

START_TEST(registration_disowns_the_children_on_the_kill_list)
{
    want_up(s, "a epoch=3"), want_up(s, "b epoch=4"), started(s, "a", 1), started(s, "b", 2);
    g_string_truncate(s->text, 0);
    Brood__LiveChild gone = BROOD__LIVE_CHILD__INIT;
    Brood__LiveChild *kill[] = {&gone};
    Brood__AgentRegistered response = BROOD__AGENT_REGISTERED__INIT;
    gone.name = (char *)(uintptr_t)"a";
    gone.epoch = 3;
    response.kill = kill;
    response.n_kill = 1;
    g_autoptr(GArray) events = assignment_events_from_registration(&response);
    ck_assert_uint_eq(events->len, 1);
    step(s, &g_array_index(events, struct manager_event, 0));
    expect(s, "forget a; kill a");
}
END_TEST

START_TEST(a_conflicting_child_is_not_disowned_before_its_handoff)
{
    want_up(s, "a epoch=3"), started(s, "a", 1);
    g_string_truncate(s->text, 0);
    Brood__LiveChild older = BROOD__LIVE_CHILD__INIT;
    Brood__LiveChild *conflict[] = {&older};
    Brood__AgentRegistered response = BROOD__AGENT_REGISTERED__INIT;
    older.name = (char *)(uintptr_t)"a";
    older.epoch = 3;
    response.conflict = conflict;
    response.n_conflict = 1;
    g_autoptr(GArray) events = assignment_events_from_registration(&response);
    ck_assert_uint_eq(events->len, 1);
    step(s, &g_array_index(events, struct manager_event, 0));
    expect(s, "tell a");
    carry_out(WANTED("b"), true), expect(s, "start b 1.1; report b starting");
    carry_out(WANTED("a epoch=9"), true);
    expect(s, "forget a; kill a; forget b; kill b");
}
END_TEST

START_TEST(assignments_without_a_name_are_skipped)
{
    Brood__Assignment nameless = BROOD__ASSIGNMENT__INIT;
    Brood__Assignment *assignments[] = {&nameless};
    Brood__Assignments response = BROOD__ASSIGNMENTS__INIT;
    response.assignments = assignments;
    response.n_assignments = 1;
    g_autoptr(GArray) events = assignment_events_from_assignments(s->manager, &response, true);
    ck_assert_uint_eq(events->len, 0);
}
END_TEST

Suite *suite_assignment_events(void)
{
    Suite *suite = suite_create("batch");
    TCase *batch = tcase_create("batch");
    tcase_add_checked_fixture(batch, set_up, tear_down);
    tcase_add_test(batch, stops_come_before_starts);
    tcase_add_test(batch, a_child_missing_from_a_full_response_is_disowned);
    tcase_add_test(batch, a_child_missing_from_a_partial_response_is_kept);
    tcase_add_test(batch, a_new_epoch_in_a_full_response_replaces_the_process);
    tcase_add_test(batch, a_successor_that_a_whole_answer_lacks_is_not_started);
    tcase_add_test(batch, an_ended_child_that_is_no_longer_assigned_is_forgotten);
    tcase_add_test(batch, registration_disowns_the_children_on_the_kill_list);
    tcase_add_test(batch, a_conflicting_child_is_not_disowned_before_its_handoff);
    tcase_add_test(batch, assignments_without_a_name_are_skipped);
    suite_add_tcase(suite, batch);
    return suite;
}
