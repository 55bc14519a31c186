/* When a wait for a child is over. */
#include "cli/wait/wait.h"
#include "tests/unit/cli/suites.h"

static enum wait_verdict judge(const char *state, const char *desired, enum wait_goal goal)
{
    cJSON *child = cJSON_CreateObject();
    cJSON_AddStringToObject(child, "state", state);
    cJSON_AddStringToObject(child, "desired", desired);
    enum wait_verdict verdict = wait_judge(child, goal);
    cJSON_Delete(child);
    return verdict;
}

START_TEST(a_wait_for_running_ends_when_reached_or_impossible)
{
    ck_assert_int_eq(judge("pending", "running", WAIT_RUNNING), WAIT_ON);
    ck_assert_int_eq(judge("starting", "running", WAIT_RUNNING), WAIT_ON);
    ck_assert_int_eq(judge("stopping", "running", WAIT_RUNNING), WAIT_ON);
    ck_assert_int_eq(judge("backoff", "running", WAIT_RUNNING), WAIT_ON);
    cJSON *spent = cJSON_Parse("{\"state\":\"backoff\",\"node\":null,\"failure\":\"crash\"}");
    ck_assert_int_eq(wait_judge(spent, WAIT_RUNNING), WAIT_NEVER);
    ck_assert_int_eq(wait_judge(spent, WAIT_MOVED), WAIT_ON);
    cJSON_Delete(spent);
    ck_assert_int_eq(judge("lost", "running", WAIT_RUNNING), WAIT_ON);
    ck_assert_int_eq(judge("running", "running", WAIT_RUNNING), WAIT_REACHED);
    ck_assert_int_eq(judge("completed", "running", WAIT_RUNNING), WAIT_REACHED);
    ck_assert_int_eq(judge("failed", "running", WAIT_RUNNING), WAIT_NEVER);
    ck_assert_int_eq(judge("stopped", "stopped", WAIT_RUNNING), WAIT_NEVER);
    ck_assert_int_eq(wait_judge(NULL, WAIT_RUNNING), WAIT_NEVER);
}
END_TEST

START_TEST(a_move_of_a_stopped_bound_child_is_complete)
{
    cJSON *child = cJSON_Parse("{\"state\":\"stopped\",\"desired\":\"stopped\",\"binding\":{}}");
    ck_assert_int_eq(wait_judge(child, WAIT_MOVED), WAIT_REACHED);
    ck_assert_int_eq(wait_judge(child, WAIT_RUNNING), WAIT_NEVER);
    cJSON_Delete(child);
}
END_TEST

START_TEST(a_wait_continues_during_a_handoff)
{
    cJSON *child = cJSON_Parse("{\"state\":\"running\",\"desired\":\"running\",\"node\":\"n1\"}");
    cJSON *handoff = cJSON_AddStringToObject(child, "handoff", "asked");
    ck_assert_int_eq(wait_judge(child, WAIT_RUNNING), WAIT_ON);
    cJSON_SetValuestring(handoff, "exported");
    ck_assert_int_eq(wait_judge(child, WAIT_RUNNING), WAIT_REACHED);
    cJSON_AddTrueToObject(child, "move_waits");
    ck_assert_int_eq(wait_judge(child, WAIT_RUNNING), WAIT_REACHED);
    ck_assert_int_eq(wait_judge(child, WAIT_MOVED), WAIT_ON);
    cJSON_Delete(child);
}
END_TEST

START_TEST(a_wait_for_stopped_fails_if_the_stop_is_no_longer_desired)
{
    ck_assert_int_eq(judge("stopping", "stopped", WAIT_STOPPED), WAIT_ON);
    ck_assert_int_eq(judge("unknown", "stopped", WAIT_STOPPED), WAIT_ON);
    ck_assert_int_eq(judge("stopped", "stopped", WAIT_STOPPED), WAIT_REACHED);
    ck_assert_int_eq(judge("completed", "stopped", WAIT_STOPPED), WAIT_REACHED);
    ck_assert_int_eq(judge("running", "running", WAIT_STOPPED), WAIT_NEVER);
    ck_assert_int_eq(wait_judge(NULL, WAIT_STOPPED), WAIT_NEVER);
}
END_TEST

START_TEST(a_wait_for_removal_ends_when_the_child_is_gone)
{
    ck_assert_int_eq(judge("stopping", "stopped", WAIT_REMOVED), WAIT_ON);
    ck_assert_int_eq(wait_judge(NULL, WAIT_REMOVED), WAIT_REACHED);
}
END_TEST

static enum wait_own own_time(const char *state, unsigned fence, uint64_t *first_fencing_token)
{
    g_autofree char *text =
        g_strdup_printf("{\"state\":\"%s\",\"fence\":%u,\"pid\":9}", state, fence);
    cJSON *child = cJSON_Parse(text);
    enum wait_own own = wait_own_time(child, first_fencing_token);
    cJSON_Delete(child);
    return own;
}

START_TEST(a_stop_and_the_first_start_after_it_are_on_the_child_s_own_time)
{
    uint64_t first_fencing_token = 0;
    ck_assert_int_eq(own_time("running", 1, &first_fencing_token), WAIT_OWN_NONE);
    ck_assert_int_eq(own_time("stopping", 1, &first_fencing_token), WAIT_OWN_STOP);
    ck_assert_int_eq(own_time("pending", 1, &first_fencing_token), WAIT_OWN_NONE);
    ck_assert_int_eq(own_time("starting", 2, &first_fencing_token), WAIT_OWN_START);
    /* It was not ready in time. */
    ck_assert_int_eq(own_time("stopping", 2, &first_fencing_token), WAIT_OWN_NONE);
    ck_assert_int_eq(own_time("starting", 3, &first_fencing_token), WAIT_OWN_NONE);
    ck_assert_int_eq(own_time("stopping", 3, &first_fencing_token), WAIT_OWN_NONE);
}
END_TEST

Suite *wait_suite(void)
{
    Suite *suite = suite_create("wait");
    TCase *all = tcase_create("all");
    tcase_add_test(all, a_wait_for_running_ends_when_reached_or_impossible);
    tcase_add_test(all, a_move_of_a_stopped_bound_child_is_complete);
    tcase_add_test(all, a_wait_continues_during_a_handoff);
    tcase_add_test(all, a_wait_for_stopped_fails_if_the_stop_is_no_longer_desired);
    tcase_add_test(all, a_stop_and_the_first_start_after_it_are_on_the_child_s_own_time);
    tcase_add_test(all, a_wait_for_removal_ends_when_the_child_is_gone);
    suite_add_tcase(suite, all);
    return suite;
}
