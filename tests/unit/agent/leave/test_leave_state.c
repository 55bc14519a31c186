/* test_leave_state.c — properties of the table of a leave's transitions. */
#include "agent/leave/decide/leave_state.h"
#include "tests/unit/agent/suites.h"

/* Whether some path leads from `from` to `to` without entering `avoided`. */
static bool reaches(enum leave_state from, enum leave_state to, enum leave_state avoided)
{
    for (enum leave_state next = from + 1; next <= to; next++)
        if (next != avoided && leave_state_may_follow(from, next) && reaches(next, to, avoided))
            return true;
    return from == to;
}

START_TEST(a_leave_only_moves_forward_and_can_always_end)
{
    enum leave_state state = (enum leave_state)_i;
    for (enum leave_state earlier = LEAVE_STAYING; earlier <= state; earlier++)
        ck_assert(!leave_state_may_follow(state, earlier));
    ck_assert(reaches(LEAVE_STAYING, state, LEAVE_STATES));
    bool has_failed = state == LEAVE_TIMED_OUT || state == LEAVE_UNSAVED;
    ck_assert(has_failed || reaches(state, LEAVE_DONE, LEAVE_STATES));
}
END_TEST

START_TEST(the_lease_is_released_only_after_the_children_have_stopped)
{
    ck_assert(!reaches(LEAVE_STAYING, LEAVE_REPORTING, LEAVE_STOPPING));
    ck_assert(!reaches(LEAVE_STAYING, LEAVE_REPORTING, LEAVE_HANDING_OVER));
    ck_assert(!reaches(LEAVE_STAYING, LEAVE_REPORTING, LEAVE_SAVING));
    ck_assert(!reaches(LEAVE_STAYING, LEAVE_TIMED_OUT, LEAVE_SAVING));
    ck_assert(!reaches(LEAVE_TIMED_OUT, LEAVE_REPORTING, LEAVE_STATES));
    ck_assert(leave_state_is_possible(LEAVE_REPORTING, true, false));
    ck_assert(!leave_state_is_possible(LEAVE_REPORTING, true, true));
    ck_assert(!leave_state_is_possible(LEAVE_REPORTING, false, false));
    ck_assert(leave_state_is_possible(LEAVE_TIMED_OUT, true, true));
}
END_TEST

Suite *suite_leave_state(void)
{
    Suite *suite = suite_create("leave_state");
    TCase *tests = tcase_create("leave_state");
    tcase_add_loop_test(tests, a_leave_only_moves_forward_and_can_always_end, 0, LEAVE_STATES);
    tcase_add_test(tests, the_lease_is_released_only_after_the_children_have_stopped);
    suite_add_tcase(suite, tests);
    return suite;
}
