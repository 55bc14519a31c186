/* What counts as a problem, from the commands that lead to it. Time is a number here. */
#include "controlplane/decide/convergence.h"
#include "controlplane/decide/due_times.h"
#include "controlplane/decide/inbox_problems.h"
#include "controlplane/decide/problems.h"
#include "lib/base/message.h"
#include "lib/base/time_zone.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/views/application_views.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

#define SECOND UINT64_C(1000)
#define DAY (86400 * SECOND)
#define CHILD(state) BROOD__CHILD_STATE__##state
#define REQUEST(name, kind) child_request(name, BROOD__CHILD_REQUEST__KIND__##kind, NULL)
#define NODE_CHANGE(name, kind) node_change(name, BROOD__NODE_CHANGE__KIND__##kind)

static uint64_t now_ms;
static Brood__ClusterProblem__Severity lowest;
static const Brood__Token *token;
static struct problem_list *list;

static void submit(Brood__Command *command)
{
    MESSAGE_SET(command, at_ms, now_ms);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void set_up_problems(void)
{
    set_up();
    now_ms = 20000 * DAY;
    token = NULL;
    lowest = SEVERITY(ERROR);
    submit(register_node("n1", "n1", "boot"));
}

/* `fields` are further members of the spec, in JSON with ' for ". */
static void put(const char *name, const char *fields)
{
    Brood__Command *command = put_child(name, "/bin/a");
    g_autofree char *text = g_strdup_printf("{'name':'%s','command':['/bin/a']%s}", name, fields);
    message_free(command->put_child->spec);
    command->put_child->spec = message_of(&brood__child_spec__descriptor, text);
    submit(command);
}

static void place(const char *name, const char *fields)
{
    put(name, fields);
    submit(assign(state, name, "n1"));
}

static Brood__ChildStatus *status_in(Brood__Command *command)
{
    return command->report->report->children[0];
}

/* A new process starts now. */
static Brood__Command *start(const char *name, Brood__ChildState reported)
{
    Brood__Command *command = report(state, name, reported, false);
    MESSAGE_SET(status_in(command), started_at, now_ms);
    return command;
}

/* A report about the process that was started last. */
static Brood__Command *update(const char *name, Brood__ChildState reported)
{
    Brood__Command *command = report(state, name, reported, false);
    status_in(command)->incarnation -= 1;
    MESSAGE_SET(status_in(command), started_at, state_child(state, name)->started_at_ms);
    return command;
}

/* The process exits now, and the child waits for its next start. */
static void exit_with(const char *name, int code)
{
    Brood__Command *command = update(name, CHILD(BACKOFF));
    Brood__ChildStatus *status = status_in(command);
    status->last_exit = message_new(&brood__last_exit__descriptor);
    MESSAGE_SET(status->last_exit, code, code);
    MESSAGE_SET(status->last_exit, at, now_ms);
    MESSAGE_SET(status, ran_ms, now_ms - status->started_at);
    const struct child_record *child = state_child(state, name);
    bool has_failed = code != 0 || child->state == CHILD(STARTING);
    if (has_failed) MESSAGE_SET(status, failure, BROOD__CHILD_STATUS__FAILURE__CRASH);
    else MESSAGE_SET(status, failures, child->rare->failed_exits);
    if (has_failed && status->ran_ms >= 10 * SECOND) MESSAGE_SET(status, streak, 1);
    submit(command);
}

static Brood__ClusterProblems *complete(struct problem_search *search)
{
    while (problem_search_step(search, state))
        continue;
    problem_search_free(search);
    return problem_list_finish(list, lowest);
}

static Brood__ClusterProblems *find(void)
{
    list = problem_list_new(token);
    return complete(problem_search_new(list, token, now_ms, now_ms));
}

/* "ID=CODE[CHILD,…]" of each, separated by spaces. Frees `problems`; the text is static. */
static const char *summary(Brood__ClusterProblems *problems)
{
    static char result[1000];
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = 0; i < problems->n_items; i++) {
        const Brood__ClusterProblem *problem = problems->items[i];
        ck_assert(*problem->detail != '\0' && *problem->advice != '\0');
        g_string_append_printf(text, "%s%s=%s", i > 0 ? " " : "", problem->id, problem->code);
        for (size_t j = 0; j < problem->n_children; j++)
            g_string_append_printf(text, "%c%s", j == 0 ? '[' : ',', problem->children[j]);
        if (problem->n_children > 0) g_string_append_c(text, ']');
    }
    g_strlcpy(result, text->str, sizeof result);
    message_free(problems);
    return result;
}

#define ck_problems(wanted) ck_assert_str_eq(summary(find()), wanted)

START_TEST(a_recent_transition_is_not_a_problem)
{
    put("pending", "");
    place("starting", "");
    place("stopping", "");
    submit(start("stopping", CHILD(RUNNING)));
    submit(REQUEST("stopping", STOP));
    submit(update("stopping", CHILD(STOPPING)));
    now_ms += CONVERGENCE_GRACE_MS;
    ck_problems("");
}
END_TEST

START_TEST(a_stuck_child_is_a_problem_even_if_it_never_ran)
{
    put("a", ",'placement':{'require':['planet == mars']}");
    round_at(now_ms);
    place("b", "");
    Brood__Command *unkillable = start("b", CHILD(STOPPING));
    MESSAGE_SET(status_in(unkillable), unkillable, true);
    submit(unkillable);
    place("c", "");
    place("d", "");
    submit(start("d", CHILD(STARTING)));
    now_ms += 60 * SECOND;
    Brood__Command *progress = update("d", CHILD(STARTING));
    status_in(progress)->status_text = g_strdup("still loading");
    submit(progress);
    place("e", "");
    ck_problems(
        "child/a=child_down child/c=child_down child/d=child_down child/b/child_stuck=child_stuck");
}
END_TEST

START_TEST(a_pause_after_a_success_is_no_problem)
{
    place("a", ",'backoff':{'min_ms':60000}");
    submit(start("a", CHILD(RUNNING)));
    exit_with("a", _i);
    ck_problems(_i == 0 ? "" : "child/a=child_down");
}
END_TEST

static void crash_twice(const char *name)
{
    place(name, "");
    for (int i = 0; i < 2; i++) {
        submit(start(name, CHILD(RUNNING)));
        ck_problems(""); /* one crash is not a loop */
        now_ms += SECOND;
        exit_with(name, 1);
        now_ms += SECOND;
    }
}

START_TEST(a_crash_loop_is_one_problem_until_the_child_has_run_long_enough)
{
    crash_twice("a");
    ck_problems("child/a=child_down");
    submit(start("a", CHILD(STARTING)));
    ck_problems("child/a=child_down");
    submit(update("a", CHILD(RUNNING)));
    now_ms += 10 * SECOND - 1;
    ck_problems("child/a=child_down");
    now_ms += 1;
    ck_problems("");
    submit(update("a", CHILD(STOPPING)));
    ck_problems("");
}
END_TEST

static void fail_after(const char *name, uint64_t life_ms)
{
    now_ms += life_ms;
    exit_with(name, 1);
    submit(start(name, CHILD(RUNNING)));
}

START_TEST(repeated_failures_are_one_problem_until_the_child_is_stable)
{
    place("a", "");
    submit(start("a", CHILD(RUNNING)));
    fail_after("a", 30 * SECOND);
    fail_after("a", 30 * SECOND);
    ck_problems("");
    fail_after("a", 30 * SECOND);
    for (int i = 0; i < 40; i++) {
        ck_problems("child/a=child_down");
        now_ms += 30 * SECOND;
        ck_problems("child/a=child_down");
        fail_after("a", 0);
    }
    now_ms += 70 * SECOND;
    ck_problems("");
    fail_after("a", DAY);
    ck_problems("");
}
END_TEST

START_TEST(a_crash_loop_ends_when_the_child_is_stopped)
{
    crash_twice("a");
    submit(start("a", CHILD(RUNNING)));
    submit(REQUEST("a", STOP));
    ck_problems("");
}
END_TEST

START_TEST(an_old_crash_loop_does_not_return_on_another_node)
{
    crash_twice("a");
    submit(start("a", CHILD(RUNNING)));
    now_ms += DAY;
    submit(register_node("n2", "n2", "boot"));
    submit(NODE_CHANGE("n1", LOST));
    submit(assign(state, "a", "n2"));
    submit(start("a", CHILD(RUNNING)));
    lowest = SEVERITY(WARNING);
    ck_problems("node/n1=node_departed");
}
END_TEST

START_TEST(starts_that_time_out_are_a_crash_loop)
{
    place("a", ",'ready':{'type':'notify'}");
    submit(start("a", CHILD(STARTING)));
    now_ms += 30 * SECOND;
    exit_with("a", 1);
    Brood__Command *again = start("a", CHILD(STARTING));
    status_in(again)->last_failure = g_strdup("not ready in time");
    submit(again);
    now_ms += 20 * SECOND;
    ck_problems("child/a=child_down");
    submit(update("a", CHILD(RUNNING)));
    ck_problems("");
}
END_TEST

START_TEST(a_child_that_exits_with_code_0_before_it_is_ready_is_down)
{
    place("a", ",'ready':{'type':'notify'}");
    submit(start("a", CHILD(STARTING)));
    now_ms += 20 * SECOND;
    exit_with("a", 0);
    ck_problems("child/a=child_down");
    submit(start("a", CHILD(RUNNING)));
    ck_problems("");
}
END_TEST

START_TEST(a_missing_node_names_the_children_that_are_down)
{
    submit(register_node("n2", "n2", "boot"));
    run_child(state, "a", "n1");
    run_child(state, "b", "n1");
    run_child(state, "c", "n2");
    submit(NODE_CHANGE("n1", SILENT));
    ck_problems("node/n1=node_silent[a,b]");
    message_autofree Brood__ClusterProblems *silent = find();
    ck_assert(g_str_has_suffix(silent->items[0]->detail, "whose state is unknown: a, b"));
    submit(NODE_CHANGE("n1", LOST));
    submit(assign(state, "a", "n2"));
    ck_problems("child/b=child_down node/n1=node_lost[b]");
    message_autofree Brood__ClusterProblems *problems = find();
    ck_assert(g_str_has_suffix(problems->items[1]->detail, "; children that are down: b"));
}
END_TEST

START_TEST(only_a_job_with_a_schedule_is_a_problem_when_it_fails)
{
    place("once", ",'restart':'temporary'");
    put("nightly", ",'restart':'temporary','schedule':{'cron':'@daily'}");
    submit(REQUEST("nightly", TRIGGER));
    submit(assign(state, "nightly", "n1"));
    submit(report(state, "once", CHILD(FAILED), true));
    submit(report(state, "nightly", CHILD(FAILED), true));
    ck_problems("child/nightly/job_failed=job_failed");
    submit(REQUEST("nightly", TRIGGER));
    submit(assign(state, "nightly", "n1"));
    ck_problems("child/nightly/job_failed=job_failed");
    submit(_i == 0 ? REQUEST("nightly", DISMISS)
                   : report(state, "nightly", CHILD(COMPLETED), true));
    ck_problems("");
}
END_TEST

START_TEST(a_rollout_is_a_problem_if_a_failure_has_paused_it)
{
    submit(apply_manifest("{'update':{'on_failure':'pause'},"
                          "'children':[{'name':'a','restart':'temporary','command':['/bin/a']}]}"));
    uint64_t number = state_index(state);
    submit(assign(state, "a", "n1"));
    if (_i == 0) submit(rollout_request(number, BROOD__ROLLOUT_REQUEST__KIND__PAUSE));
    else submit(report(state, "a", CHILD(FAILED), true));
    ck_assert_int_eq(state_rollout(state, number)->head->state, ROLLOUT(PAUSED));
    ck_problems(_i == 0 ? "" : "rollout/a@1/rollout_paused=rollout_paused");
}
END_TEST

START_TEST(a_rollout_is_a_problem_if_the_end_of_its_token_has_paused_it)
{
    submit(create_token("{'name':'ci','rules':[{'right':'admin','scope':'all'}]}"));
    g_autofree char *id = g_strdup_printf("t-%" G_GUINT64_FORMAT, state_index(state));
    submit(
        by_token(id, apply_manifest("{'update':{},'children':[{'name':'a','command':['/bin/a']},"
                                    "{'name':'b','command':['/bin/a'],'after':{'a':'ready'}}]}")));
    uint64_t number = state_index(state);
    if (_i == 0) submit(rollout_request(number, BROOD__ROLLOUT_REQUEST__KIND__PAUSE));
    submit(revoke_token(id));
    ck_assert_int_eq(state_rollout(state, number)->head->state, ROLLOUT(PAUSED));
    ck_problems(_i == 0 ? "" : "rollout/a@1/rollout_paused=rollout_paused");
    submit(rollout_request(number, BROOD__ROLLOUT_REQUEST__KIND__RESUME));
    ck_problems("");
}
END_TEST

static Brood__Command *release_of_members(const char *program)
{
    return apply_manifest("{'update':{},'children':[{'name':'db','count':2,'command':['%s'],"
                          "'files':'local'}]}",
                          program);
}

START_TEST(a_stopped_member_is_a_problem_unless_its_service_is_stopped)
{
    submit(release_of_members("/bin/a"));
    uint64_t number = state_index(state);
    submit(assign(state, "db-0", "n1"));
    submit(assign(state, "db-1", "n1"));
    submit(start("db-0", CHILD(RUNNING)));
    submit(start("db-1", CHILD(RUNNING)));
    submit(rollout_timeout(number, state_index(state), 0));
    submit(REQUEST("db-0", STOP));
    submit(report(state, "db-0", CHILD(STOPPED), true));
    ck_problems("service/db/child_down=child_down[db-0]");
    submit(service_request("{'name':'db','kind':'stop'}"));
    ck_problems("");
}
END_TEST

static Brood__Command *release_of(const char *program)
{
    return apply_manifest("{'update':{},'children':[{'name':'web','count':2,'command':['%s']}]}",
                          program);
}

START_TEST(a_service_on_mixed_revisions_is_a_problem_with_a_remedy)
{
    submit(release_of("/bin/a"));
    uint64_t number = state_index(state);
    round_at(now_ms);
    submit(start("web-0", CHILD(RUNNING)));
    submit(start("web-1", CHILD(RUNNING)));
    submit(rollout_timeout(number, state_index(state), 0));
    submit(release_of("/bin/b"));
    number = state_index(state);
    ck_problems("");
    submit(rollout_request(number, BROOD__ROLLOUT_REQUEST__KIND__ABORT));
    ck_problems("service/web/service_mixed=service_mixed");
    message_autofree Brood__ClusterProblems *problems = find();
    ck_assert_ptr_nonnull(strstr(problems->items[0]->advice, "brood rollback web --to 2"));
}
END_TEST

START_TEST(a_token_sees_only_the_children_in_its_scope)
{
    message_autofree Brood__Token *reader = message_of(
        &brood__token__descriptor, "{'name':'t','rules':[{'right':'read','scope':'prefix:a'}]}");
    run_child(state, "a", "n1");
    run_child(state, "b", "n1");
    submit(NODE_CHANGE("n1", LOST));
    token = reader;
    ck_problems("child/a=child_down node/n1=node_lost[a]");
    list = problem_list_new(token);
    problem_add_child(problem_raise_server(list, PROBLEM_VERSIONS_LOST, 1, "of b"), "b");
    ck_assert_str_eq(summary(problem_list_finish(list, lowest)), "");
}
END_TEST

START_TEST(the_work_of_a_step_and_the_result_are_bounded)
{
    const unsigned count = PROBLEMS_PER_CODE_MAX + 5;
    for (unsigned i = 0; i < count; i++) {
        g_autofree char *name = g_strdup_printf("c%04u", i);
        for (int step = 0; step < 2; step++) { /* without checking the invariants each time */
            message_autofree Brood__Command *command =
                step == 0 ? put_child(name, "/bin/a") : assign(state, name, "n1");
            struct apply_result result;
            state_apply(state, command, &result);
            apply_result_clear(&result);
        }
    }
    submit(NODE_CHANGE("n1", LOST));
    list = problem_list_new(NULL);
    struct problem_search *search = problem_search_new(list, NULL, now_ms, now_ms);
    ck_assert(problem_search_step(search, state));
    message_autofree Brood__ClusterProblems *problems = complete(search);
    ck_assert_uint_eq(problems->n_items, 1 + PROBLEMS_PER_CODE_MAX);
    ck_assert_uint_eq(problems->omitted, 5);
    ck_assert_str_eq(problems->counts[0]->key, "child_down");
    ck_assert_uint_eq(problems->counts[0]->value, count);
    ck_assert_uint_eq(problems->items[PROBLEMS_PER_CODE_MAX]->n_children, PROBLEMS_CHILDREN_MAX);
    ck_assert_uint_eq(problems->items[PROBLEMS_PER_CODE_MAX]->child_count, count);
}
END_TEST

/* ---- the general rule, without problems.c and without any reported cause */

static enum drift overdue(const char *name)
{
    return convergence_of_child(state, state_child(state, name), now_ms);
}

static const struct {
    const char *fields;
    Brood__ChildState reported;
    enum drift difference;
    uint64_t seconds;
} allowances[] = {
    {"", CHILD(STOPPING), DRIFT_STOPPING, 35}, /* dead, but its exit is never reported */
    {",'shutdown_ms':600000,'stop_delay_ms':7000", CHILD(STOPPING), DRIFT_STOPPING, 607},
    {"", CHILD(STARTING), DRIFT_STARTING, 30},
    {",'ready':{'type':'notify','timeout_ms':900000}", CHILD(STARTING), DRIFT_STARTING, 900},
    {",'hooks':{'before_start':[{'command':['/bin/a']}]}", CHILD(STARTING), DRIFT_STARTING, 120},
    {",'restart':'temporary','time_limit_ms':9000", CHILD(RUNNING), DRIFT_WORKING, 9},
};

START_TEST(a_difference_is_overdue_after_the_time_that_its_spec_allows)
{
    place("a", allowances[_i].fields);
    submit(start("a", allowances[_i].reported));
    now_ms += allowances[_i].seconds * SECOND + CONVERGENCE_GRACE_MS - 1;
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_problems("");
    now_ms += 1;
    ck_assert_str_eq(state_child(state, "a")->reason, "");
    ck_assert_int_eq(overdue("a"), allowances[_i].difference);
    ck_assert_str_ne(summary(find()), "");
}
END_TEST

static void handle_due_times(void)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    due_times_step(state, now_ms, time_zone_load, commands);
    EACH_POINTER (Brood__Command, command, commands)
        submit(command);
}

START_TEST(a_job_that_always_fails_or_fits_nowhere_is_one_problem)
{
    put("a", ",'restart':'temporary','schedule':{'every_ms':60000}");
    if (_i == 1) submit(NODE_CHANGE("n1", DRAIN));
    for (int i = 0; i < 10; i++, now_ms += 60 * SECOND) {
        handle_due_times();
        round_at(now_ms);
        if (state_child(state, "a")->node != NULL) submit(report(state, "a", CHILD(FAILED), true));
    }
    ck_assert(schedule_is_overdue(state_child(state, "a")));
    ck_problems(_i == 0 ? "child/a/job_failed=job_failed" : "child/a/job_overdue=job_overdue");
}
END_TEST

START_TEST(a_schedule_without_due_times_is_a_problem_of_its_job)
{
    put("a", ",'restart':'temporary','schedule':{'cron':'@daily','time_zone':'Mars/Olympus'}");
    handle_due_times();
    ck_problems("child/a/schedule_error=schedule_error");
}
END_TEST

START_TEST(a_schedule_whose_run_hangs_is_overdue)
{
    put("a", ",'restart':'temporary','schedule':{'every_ms':60000}");
    for (int i = 0; i < 10; i++, now_ms += 60 * SECOND) {
        handle_due_times();
        if (state_child(state, "a")->state != CHILD(PENDING)) continue;
        submit(assign(state, "a", "n1"));
        submit(start("a", CHILD(RUNNING)));
        ck_problems("");
    }
    ck_assert_int_eq(state_child(state, "a")->state, CHILD(RUNNING));
    ck_assert(schedule_is_overdue(state_child(state, "a")));
    ck_problems("child/a/job_overdue=job_overdue");
}
END_TEST

START_TEST(a_service_that_runs_nowhere_is_incomplete)
{
    submit(apply_manifest("{'children':[{'name':'lb','count':'per_node','command':['/bin/a']}]}"));
    uint64_t number = state_index(state);
    submit(assign(state, "lb-n1", "n1"));
    submit(start("lb-n1", CHILD(RUNNING)));
    submit(rollout_timeout(number, state_index(state), 0));
    ck_problems("");
    submit(NODE_CHANGE("n1", SILENT));
    message_autofree Brood__Service *shown = workload_describe(state, state_service(state, "lb"));
    ck_assert_int_eq(shown->state, BROOD__SERVICE__STATE__UNKNOWN);
    submit(NODE_CHANGE("n1", LOST));
    ck_assert_int_eq(convergence_of_service(state, state_service(state, "lb")), SERVICE_INCOMPLETE);
    ck_problems("service/lb/service_incomplete=service_incomplete");
}
END_TEST

START_TEST(a_paused_rollout_does_not_hide_missing_replicas)
{
    submit(apply_manifest("{'children':[{'name':'lb','count':1,'command':['/bin/a']}]}"));
    uint64_t number = state_index(state);
    submit(assign(state, "lb-0", "n1"));
    submit(start("lb-0", CHILD(RUNNING)));
    submit(rollout_timeout(number, state_index(state), 0));
    submit(service_request("{'name':'lb','kind':'restart'}"));
    submit(rollout_request(state_index(state), BROOD__ROLLOUT_REQUEST__KIND__PAUSE));
    ck_assert_int_eq(convergence_of_service(state, state_service(state, "lb")), SERVICE_CONVERGED);
    submit(service_request("{'name':'lb','kind':'scale','count':2}"));
    ck_assert_int_eq(convergence_of_service(state, state_service(state, "lb")), SERVICE_INCOMPLETE);
}
END_TEST

START_TEST(a_drain_must_make_progress)
{
    lowest = SEVERITY(WARNING);
    place("a", ",'restart':'temporary'");
    place("b", ",'restart':'temporary','time_limit_ms':864000000");
    submit(start("a", CHILD(RUNNING)));
    submit(start("b", CHILD(RUNNING)));
    submit(NODE_CHANGE("n1", DRAIN));
    now_ms += DAY;
    ck_problems("");
    submit(report(state, "b", CHILD(COMPLETED), true));
    now_ms += CONVERGENCE_UNSPECIFIED_MS;
    ck_problems("");
    now_ms += 90 * SECOND;
    ck_problems("node/n1/node_stuck=node_stuck");
    submit(report(state, "a", CHILD(COMPLETED), true));
    now_ms += DAY;
    ck_problems("");
}
END_TEST

START_TEST(a_shutdown_must_end_even_if_the_node_is_empty)
{
    lowest = SEVERITY(WARNING);
    place("a", ",'restart':'temporary'");
    Brood__Command *last = report(state, "a", CHILD(COMPLETED), true);
    MESSAGE_SET(last->report->report, shutting_down, true);
    now_ms += DAY;
    submit(last);
    now_ms += CONVERGENCE_UNSPECIFIED_MS - 1;
    ck_problems("");
    now_ms += 1;
    ck_problems("node/n1/node_stuck=node_stuck");
}
END_TEST

START_TEST(a_server_must_vote_and_store_the_log)
{
    Brood__ServerRecord server = {.changed_ms = now_ms};
    ck_assert_ptr_null(convergence_of_server(&server, false, 0, now_ms + SECOND));
    ck_assert_ptr_nonnull(convergence_of_server(&server, false, 0, now_ms + DAY));
    ck_assert_ptr_null(convergence_of_server(&server, true, SECOND, now_ms + DAY));
    ck_assert_ptr_nonnull(convergence_of_server(&server, true, CONVERGENCE_GRACE_MS, now_ms));
    server.leaving = true;
    ck_assert_ptr_nonnull(convergence_of_server(&server, true, 0, now_ms + DAY));
}
END_TEST

START_TEST(a_server_catches_up_until_it_has_what_it_missed)
{
    struct log_progress log = {.missed = 10}; /* after an election */
    static const struct {
        uint64_t at_s, stored, last, stalled_s;
        bool reachable, catching_up;
    } steps[] = {
        {0, 0, 11, 0, true, false},   /* its first response is on its way */
        {1, 0, 11, 1, true, true},    /* it may be installing a snapshot */
        {2, 9, 11, 0, true, true},    /* it was behind before the election */
        {3, 10, 20, 0, true, false},  /* it lacks only the newest entries */
        {90, 10, 50, 0, false, true}, /* it is down */
        {91, 10, 60, 1, true, true},  /* its absence does not count as a stall */
        {92, 60, 60, 0, true, false}, /* it has everything */
        {99, 60, 60, 0, true, false}, /* the cluster is idle */
    };
    for (size_t i = 0; i < G_N_ELEMENTS(steps); i++) {
        log_progress_update(&log, steps[i].reachable, steps[i].stored, steps[i].last,
                            steps[i].at_s * SECOND);
        ck_assert_int_eq(log.catching_up, steps[i].catching_up);
        ck_assert_uint_eq(steps[i].at_s - log.advanced_ms / SECOND, steps[i].stalled_s);
    }
}
END_TEST

/* ---- waiting, placement and recent history */

START_TEST(only_the_sibling_that_others_wait_for_is_a_problem)
{
    Brood__Command *ordered = put_supervisor("default", -1);
    MESSAGE_SET(ordered->put_supervisor->spec, strategy,
                BROOD__APPLICATION_SETTINGS__STRATEGY__REST_FOR_ONE);
    submit(ordered);
    place("a", "");
    put("b", "");
    ck_problems("");
    now_ms += DAY;
    ck_problems("child/a=child_down");
    message_autofree Brood__Token *reader = message_of(
        &brood__token__descriptor, "{'name':'t','rules':[{'right':'read','scope':'prefix:b'}]}");
    token = reader;
    lowest = SEVERITY(WARNING);
    ck_problems("child/b/child_delayed=child_delayed");
}
END_TEST

START_TEST(a_stop_without_a_limit_and_the_sidecars_behind_it_become_warnings)
{
    place("a", ",'shutdown_ms':-1");
    submit(start("a", CHILD(RUNNING)));
    submit(REQUEST("a", RESTART));
    put("b", ",'placement':{'same_node_as':'a'}");
    put("c", ",'placement':{'same_node_as':'b'}");
    round_at(now_ms);
    lowest = SEVERITY(WARNING);
    now_ms += CONVERGENCE_DELAY_MS - 1;
    ck_problems("");
    now_ms += 1;
    ck_problems("child/a/child_delayed=child_delayed child/b/child_delayed=child_delayed "
                "child/c/child_delayed=child_delayed");
}
END_TEST

START_TEST(a_move_that_waits_for_a_job_without_a_limit_becomes_a_warning)
{
    submit(register_node("n2", "n2", "boot"));
    run_child(state, "db", "n1");
    place("job", ",'restart':'temporary','stop_before':['db']");
    submit(start("job", CHILD(RUNNING)));
    submit(NODE_CHANGE("n1", DRAIN));
    lowest = SEVERITY(WARNING);
    ck_problems("");
    now_ms += CONVERGENCE_DELAY_MS;
    ck_problems("child/db/child_delayed=child_delayed node/n1/node_stuck=node_stuck");
}
END_TEST

START_TEST(the_time_for_a_stop_begins_when_the_dependents_have_stopped)
{
    place("a", "");
    Brood__Command *waits = start("a", CHILD(STOPPING));
    status_in(waits)->reason = g_strdup("waiting");
    MESSAGE_SET(status_in(waits), awaits_dependents, true);
    submit(waits);
    now_ms += DAY;
    ck_problems("");
    submit(update("a", CHILD(STOPPING)));
    ck_problems("");
    now_ms += DAY;
    ck_problems("child/a/child_stuck=child_stuck");
}
END_TEST

START_TEST(a_drain_that_cannot_move_a_child_is_a_problem)
{
    place("a", "");
    submit(start("a", CHILD(RUNNING)));
    Brood__Command *drain = NODE_CHANGE("n1", DRAIN);
    if (_i == 1) MESSAGE_SET(drain->node_change, deadline_ms, DAY);
    submit(drain);
    if (_i == 1) now_ms += DAY;
    ck_problems("");
    now_ms += CONVERGENCE_GRACE_MS;
    ck_problems("child/a/child_misplaced=child_misplaced");
}
END_TEST

START_TEST(replicas_on_one_node_are_noted_if_another_node_fits)
{
    submit(release_of("/bin/a"));
    uint64_t number = state_index(state);
    round_at(now_ms);
    submit(start("web-0", CHILD(RUNNING)));
    submit(start("web-1", CHILD(RUNNING)));
    submit(rollout_timeout(number, state_index(state), 0));
    lowest = SEVERITY(INFO);
    ck_problems("");
    submit(register_node("n2", "n2", "boot"));
    ck_problems("service/web/service_on_one_node=service_on_one_node");
}
END_TEST

START_TEST(a_lost_state_is_a_warning_for_a_while)
{
    submit(put_channel_child("a"));
    submit(assign(state, "a", "n1"));
    submit(start("a", CHILD(RUNNING)));
    submit(REQUEST("a", STOP));
    submit(report(state, "a", CHILD(STOPPED), true));
    lowest = SEVERITY(WARNING);
    ck_problems("child/a/child_incident=child_incident");
    now_ms += RECENT_MS;
    ck_problems("");
}
END_TEST

START_TEST(an_unwanted_process_that_does_not_end_is_a_problem)
{
    Brood__LiveChild live = BROOD__LIVE_CHILD__INIT;
    live.name = (char *)"a";
    state_put_stray(state, "n1", &live, FATE(STOP));
    ck_problems("");
    now_ms += CONVERGENCE_UNSPECIFIED_MS;
    ck_problems("node/n1/process_stuck=process_stuck");
}
END_TEST

START_TEST(a_failed_save_names_its_key_until_a_save_succeeds_however_long_it_sleeps)
{
    submit(apply_manifest("{'children':[{'name':'web','count':'on_demand','command':['1'],"
                          "'cwd':'/${BROOD_KEY}'}]}")); /* so no temporary key is tried */
    submit(key_request("a", false));
    submit(assign(state, "web/a", "n1"));
    for (int ends = 0; ends < 2; ends++) {
        Brood__Command *command =
            report(state, "web/a", ends ? CHILD(COMPLETED) : CHILD(RUNNING), ends);
        message_free(status_in(command)->saves);
        status_in(command)->saves = message_of(&brood__save_status__descriptor, "{'error':'full'}");
        submit(command);
        now_ms += DAY;
        ck_assert_ptr_nonnull(strstr(summary(find()), "=save_failed[web/a]"));
    }
    ck_assert_ptr_null(state_child(state, "web/a"));
    submit(commit_save(state, "web/a", 1));
    ck_assert_str_eq(summary(find()), "");
}
END_TEST

/* `fields` are further members of the message, as for `put`. */
static void give_message(const char *name, const char *fields)
{
    g_autofree char *text =
        g_strdup_printf("{'index':1,'number':1,'to':'web','body':'7'%s}", fields);
    message_autofree Brood__InboxMessage *message =
        message_of(&brood__inbox_message__descriptor, text);
    struct inbox *inbox = inbox_copy(state_inbox(state, name));
    inbox_append(inbox, message, state_index(state), state_date_of(state, now_ms));
    state_change_inbox(state, name, inbox, INBOX_ARRIVAL);
    inboxes_discard_marks(state->inboxes);
}

static Brood__Command *inbox_request(const char *fields)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_INBOX_REQUEST;
    command->inbox_request = message_of(&brood__inbox_request__descriptor, fields);
    MESSAGE_SET(command, at_ms, now_ms);
    return command;
}

START_TEST(set_aside_messages_of_many_keys_are_one_problem_and_are_retried_in_batches)
{
    const unsigned count = 300;
    submit(apply_manifest(
        "{'children':[{'name':'web','count':'on_demand','channel':true,'command':['1']}]}"));
    for (unsigned i = 0; i < count; i++) {
        g_autofree char *name = g_strdup_printf("web/%03u", i);
        Brood__Command *command =
            key_request_of(key_name_key(name), BROOD__KEY_REQUEST__KIND__REPLACE_STATE);
        command->key_request->state = g_strdup("0");
        submit(command);
        give_message(name, ",'from':'web/000','state':'set_aside','failures':8");
    }
    message_autofree Brood__ClusterProblems *problems = find();
    ck_assert_uint_eq(problems->n_items, 1);
    ck_assert(g_str_has_prefix(problems->items[0]->detail, "300 messages are set aside"));
    ck_assert_ptr_nonnull(strstr(problems->items[0]->advice, "brood child inbox web --retry all"));

    struct apply_result first = apply(state, inbox_request("{'name':'web','kind':'retry'}"));
    Brood__Command *next = inbox_request("{'name':'web','kind':'retry'}");
    next->inbox_request->after = g_strdup(first.inbox_change->next_cursor);
    ck_assert_ptr_nonnull(next->inbox_request->after);
    struct apply_result second = apply(state, next);
    ck_assert_ptr_null(second.inbox_change->next_cursor);
    ck_assert_uint_eq(first.inbox_change->count + second.inbox_change->count, count);
    ck_assert_uint_eq(state_workload_inboxes(state, "web")->set_aside, 0);
    apply_result_clear(&first);
    apply_result_clear(&second);
}
END_TEST

START_TEST(a_problem_of_a_message_names_no_child_outside_of_the_scope)
{
    message_autofree Brood__Token *reader = message_of(
        &brood__token__descriptor, "{'name':'t','rules':[{'right':'read','scope':'prefix:a'}]}");
    place("a", ",'channel':true");
    place("bank", ",'channel':true");
    give_message("a", ",'from':'bank','state':'set_aside'");
    give_message("bank", ",'from':'a','state':'set_aside'");
    token = reader;
    ck_problems("service/a/messages_set_aside=messages_set_aside[a]");
    message_autofree Brood__ClusterProblems *problems = find();
    ck_assert_ptr_nonnull(strstr(problems->items[0]->detail, "from another child to a"));
}
END_TEST

START_TEST(a_message_that_fails_or_waits_becomes_a_warning)
{
    lowest = SEVERITY(WARNING);
    place("a", ",'channel':true");
    submit(start("a", CHILD(RUNNING)));
    give_message("a", _i == 0 ? ",'from':'b'" : ",'from':'b','failures':1");
    now_ms += (_i == 0 ? MESSAGE_LONG_DELAY_MS : MESSAGE_DELAY_MS) - 1;
    ck_problems("");
    now_ms += 1;
    ck_problems(_i == 0 ? "service/a/messages_waiting=messages_waiting[a]"
                        : "service/a/messages_failing=messages_failing[a]");
}
END_TEST

/* The sender would be told that it had no effect, or would never learn what became of it. */
START_TEST(a_message_that_has_begun_or_that_a_sender_has_yet_to_get_back_cannot_be_dropped)
{
    place("a", ",'channel':true");
    give_message("a", _i == 0 ? ",'from':'b','state':'begun','failures':1"
                              : ",'kind':'undelivered','failure':'{}'");
    Brood__Command *command = inbox_request("{'name':'a','kind':'drop','number':1}");
    MESSAGE_SET(command->inbox_request, index, state_index(state));
    ck_assert_int_eq(apply_code(state, command), FAULT_CONFLICT);
    ck_assert_uint_eq(inbox_count(state_inbox(state, "a")), 1);
}
END_TEST

START_TEST(healthy_children_are_not_examined)
{
    crash_twice("a");
    submit(start("a", CHILD(RUNNING)));
    now_ms += RECENT_MS;
    place("b", "");
    submit(start("b", CHILD(RUNNING)));
    g_autoptr(GPtrArray) examined = children_collect(walk_unconverged(state, NULL));
    ck_assert_uint_eq(examined->len, 0);
}
END_TEST

TCase *problem_tests(void)
{
    TCase *tests = tcase_create("problems");
    tcase_add_checked_fixture(tests, set_up_problems, tear_down);
    tcase_add_test(tests, a_recent_transition_is_not_a_problem);
    tcase_add_test(tests, a_stuck_child_is_a_problem_even_if_it_never_ran);
    tcase_add_loop_test(tests, a_pause_after_a_success_is_no_problem, 0, 2);
    tcase_add_test(tests, a_crash_loop_is_one_problem_until_the_child_has_run_long_enough);
    tcase_add_test(tests, repeated_failures_are_one_problem_until_the_child_is_stable);
    tcase_add_test(tests, a_crash_loop_ends_when_the_child_is_stopped);
    tcase_add_test(tests, an_old_crash_loop_does_not_return_on_another_node);
    tcase_add_test(tests, starts_that_time_out_are_a_crash_loop);
    tcase_add_test(tests, a_missing_node_names_the_children_that_are_down);
    tcase_add_loop_test(tests, only_a_job_with_a_schedule_is_a_problem_when_it_fails, 0, 2);
    tcase_add_loop_test(tests, a_rollout_is_a_problem_if_a_failure_has_paused_it, 0, 2);
    tcase_add_loop_test(tests, a_rollout_is_a_problem_if_the_end_of_its_token_has_paused_it, 0, 2);
    tcase_add_test(tests, a_service_on_mixed_revisions_is_a_problem_with_a_remedy);
    tcase_add_test(tests, a_token_sees_only_the_children_in_its_scope);
    tcase_add_test(tests, the_work_of_a_step_and_the_result_are_bounded);
    tcase_add_test(tests, a_stopped_member_is_a_problem_unless_its_service_is_stopped);
    tcase_add_loop_test(tests, a_difference_is_overdue_after_the_time_that_its_spec_allows, 0,
                        G_N_ELEMENTS(allowances));
    tcase_add_test(tests, a_schedule_whose_run_hangs_is_overdue);
    tcase_add_test(tests, a_service_that_runs_nowhere_is_incomplete);
    tcase_add_test(tests, a_paused_rollout_does_not_hide_missing_replicas);
    tcase_add_test(tests, a_drain_must_make_progress);
    tcase_add_test(tests, a_shutdown_must_end_even_if_the_node_is_empty);
    tcase_add_test(tests, a_server_must_vote_and_store_the_log);
    tcase_add_test(tests, only_the_sibling_that_others_wait_for_is_a_problem);
    tcase_add_test(tests, the_time_for_a_stop_begins_when_the_dependents_have_stopped);
    tcase_add_loop_test(tests, a_drain_that_cannot_move_a_child_is_a_problem, 0, 2);
    tcase_add_loop_test(tests, a_job_that_always_fails_or_fits_nowhere_is_one_problem, 0, 2);
    tcase_add_test(tests, a_child_that_exits_with_code_0_before_it_is_ready_is_down);
    tcase_add_test(tests, a_schedule_without_due_times_is_a_problem_of_its_job);
    tcase_add_test(tests, a_server_catches_up_until_it_has_what_it_missed);
    tcase_add_test(tests, a_stop_without_a_limit_and_the_sidecars_behind_it_become_warnings);
    tcase_add_test(tests, a_move_that_waits_for_a_job_without_a_limit_becomes_a_warning);
    tcase_add_test(tests, replicas_on_one_node_are_noted_if_another_node_fits);
    tcase_add_test(tests, a_lost_state_is_a_warning_for_a_while);
    tcase_add_test(tests, an_unwanted_process_that_does_not_end_is_a_problem);
    tcase_add_test(tests, a_failed_save_names_its_key_until_a_save_succeeds_however_long_it_sleeps);
    tcase_add_test(tests,
                   set_aside_messages_of_many_keys_are_one_problem_and_are_retried_in_batches);
    tcase_add_test(tests, a_problem_of_a_message_names_no_child_outside_of_the_scope);
    tcase_add_loop_test(tests, a_message_that_fails_or_waits_becomes_a_warning, 0, 2);
    tcase_add_loop_test(
        tests, a_message_that_has_begun_or_that_a_sender_has_yet_to_get_back_cannot_be_dropped, 0,
        2);
    tcase_add_test(tests, healthy_children_are_not_examined);
    return tests;
}
