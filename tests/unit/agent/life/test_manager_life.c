#include "agent/life/decide/manager_life.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>

/* Every pair of state and event: what is possible leads somewhere that makes sense. */
START_TEST(every_transition_satisfies_the_invariants)
{
    for (int state = 0; state < LIFE_STATES; state++) {
        for (int event = 0; event < LIFE_EVENTS; event++) {
            const struct life_rule *rule = life_rule(state, event);
            if (!rule->possible) {
                ck_assert_uint_eq(rule->actions, 0);
                continue;
            }
            g_autofree char *pair =
                g_strdup_printf("%s + %s", child_state_name(state), life_event_name(event));
            bool starts = (rule->actions & ACTION_START) != 0;
            ck_assert_msg(rule->next < LIFE_STATES && rule->next != CHILD_NEW, "%s", pair);
            /* A start begins the state `starting`, from where nothing lives. */
            ck_assert_msg(!starts || rule->next == CHILD_STARTING, "%s", pair);
            /* What is final stays so until it is gone, and starts nothing. */
            if (child_state_is_final(state))
                ck_assert_msg(child_state_is_final(rule->next) && !starts, "%s", pair);
            /* A life cannot end by a wish alone: only the news that nothing lives does that. */
            bool end_events = event >= LIFE_END_RETRY && event <= LIFE_END_GONE;
            if (child_state_is_alive(state) && !child_state_is_alive(rule->next))
                ck_assert_msg(end_events, "%s", pair);
            /* What is over for good is told and kept, or forgotten. */
            if (child_state_is_final(rule->next) && rule->next != CHILD_GONE)
                ck_assert_msg((rule->actions & ACTION_REPORT) != 0, "%s", pair);
            if (rule->next == CHILD_GONE && state != CHILD_DISOWNED)
                ck_assert_msg((rule->actions & ACTION_FORGET) != 0, "%s", pair);
            /* A disowned child is not reported, and its record goes before it is killed. */
            if (rule->next == CHILD_DISOWNED && state != CHILD_DISOWNED && state != CHILD_NEW) {
                ck_assert_msg((rule->actions & ACTION_FORGET) != 0, "%s", pair);
                ck_assert_msg((rule->actions & ACTION_KILL) != 0, "%s", pair);
                ck_assert_msg((rule->actions & (ACTION_REPORT | ACTION_RECORD)) == 0, "%s", pair);
            }
        }
    }
}
END_TEST

static unsigned count_possible(enum child_state state)
{
    unsigned count = 0;
    for (int event = 0; event < LIFE_EVENTS; event++)
        count += life_rule(state, event)->possible;
    return count;
}

START_TEST(gone_is_the_only_terminal_state)
{
    for (int state = 0; state < CHILD_GONE; state++) {
        bool left = false;
        for (int event = 0; event < LIFE_EVENTS; event++) {
            const struct life_rule *rule = life_rule(state, event);
            left = left || (rule->possible && (int)rule->next != state);
        }
        ck_assert_msg(left, "%s is never left", child_state_name(state));
    }
    ck_assert_uint_eq(count_possible(CHILD_GONE), 0);
}
END_TEST

START_TEST(a_known_child_can_be_stopped_or_disowned_in_every_state)
{
    for (int state = CHILD_RECALLED; state < CHILD_GONE; state++) {
        ck_assert_msg(life_rule(state, LIFE_DISOWNED)->possible, "%s", child_state_name(state));
        ck_assert_msg(life_rule(state, LIFE_WANT_DOWN)->possible, "%s", child_state_name(state));
        ck_assert_msg(life_rule(state, LIFE_CHANGED)->possible, "%s", child_state_name(state));
    }
}
END_TEST

START_TEST(no_state_with_a_live_process_allows_a_start)
{
    for (int state = 0; state < LIFE_STATES; state++) {
        if (child_state_is_alive(state)) {
            ck_assert(!life_rule(state, LIFE_START)->possible);
            ck_assert(!life_rule(state, LIFE_WAIT)->possible);
        }
    }
}
END_TEST

START_TEST(states_and_events_have_names)
{
    for (int state = 0; state < LIFE_STATES; state++)
        ck_assert_ptr_nonnull(child_state_name(state));
    for (int event = 0; event < LIFE_EVENTS; event++)
        ck_assert_ptr_nonnull(life_event_name(event));
    ck_assert_str_eq(child_state_name(CHILD_GONE), "gone");
    ck_assert_str_eq(life_event_name(LIFE_ACKNOWLEDGED), "acknowledged");
    ck_assert_str_eq(life_event_name(LIFE_END_GONE), "end: gone");
}
END_TEST

Suite *suite_life(void)
{
    Suite *suite = suite_create("life");
    TCase *table = tcase_create("table");
    tcase_add_test(table, every_transition_satisfies_the_invariants);
    tcase_add_test(table, gone_is_the_only_terminal_state);
    tcase_add_test(table, a_known_child_can_be_stopped_or_disowned_in_every_state);
    tcase_add_test(table, no_state_with_a_live_process_allows_a_start);
    tcase_add_test(table, states_and_events_have_names);
    suite_add_tcase(suite, table);
    return suite;
}
