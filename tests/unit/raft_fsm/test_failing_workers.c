/* Workers that fail, and the trial of a release on a sleeper. The tests play leader and agent: a
 * worker crashes if its key is in `broken` or its program is BAD. */
#include "lib/base/message.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/versions.h"
#include "raft_fsm/store/worker_places.h"
#include "raft_fsm/store/workloads.h"
#include "raft_fsm/views/step_records.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define ON_DEMAND "'count':'on_demand'"
#define BOUND ON_DEMAND ",'directories':[{'type':'state','path':'${BROOD_NAME}'}]"
#define SAVED ON_DEMAND ",'files':'saved'"
#define LOCAL ON_DEMAND ",'files':'local'"
#define DISPOSABLE ON_DEMAND ",'files':'disposable'"
#define PATIENCE_MS 600000
#define PATIENT ON_DEMAND ",'on_demand':{'wait_for_sleep_ms':" G_STRINGIFY(PATIENCE_MS) "}"
#define CHANGE_NODE(kind) node_change("n1", BROOD__NODE_CHANGE__KIND__##kind)
#define STATE(name) BROOD__CHILD_STATE__##name
enum program { GOOD = 2, BAD, EXITS };

static const char *broken; /* each key is one letter; 't' stands for the temporary key */

static const char *name_of(char key)
{
    g_autofree char *name = key_name("web", key == 't' ? TEMPORARY_KEY : (char[]){key, '\0'});
    return g_intern_string(name);
}

static const struct child_record *worker(char key)
{
    return state_child(state, name_of(key));
}

static Brood__Command *request(char key)
{
    return key_request((char[]){key, '\0'}, false);
}

static int program_of(const struct spec *spec)
{
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    return g_ascii_digit_value(message->command[0][0]);
}

static void wait_ms(uint64_t duration_ms)
{
    Brood__Command *command = sweep_command();
    command->at_ms = state_steady_ms(state) + duration_ms;
    DO(command);
}

static void report_as(char key, Brood__ChildState reported)
{
    Brood__Command *command = report(state, name_of(key), reported, reported != STATE(RUNNING));
    Brood__ChildStatus *status = command->report->report->children[0];
    status->incarnation = 1;
    MESSAGE_SET(status, started_at, status->epoch);
    DO(command);
}

static void answer_idle_stop(char key, bool is_in_use)
{
    Brood__Command *command =
        report_handoff(state, name_of(key), BROOD__HANDOFF_RESPONSE__KIND__UNUSED, NULL);
    Brood__ChildStatus *status = command->report->report->children[0];
    MESSAGE_SET(status, started_at, status->epoch);
    MESSAGE_SET(status->handoff, cancelled, is_in_use);
    DO(command);
}

/* Its agent has begun to put it to sleep. */
static void report_idle(char key)
{
    answer_idle_stop(key, false);
}

static bool is_stopping(char key)
{
    return worker(key) != NULL && worker(key)->state == STATE(STOPPING);
}

/* Takes the worker one step further, as the scheduler or its agent would. */
static void advance(char key)
{
    const struct child_record *child = worker(key);
    if (child == NULL) return;
    if (child_stop_is_offered(child)) answer_idle_stop(key, false);
    child = worker(key);
    if (child->node == NULL) DO(assign(state, name_of(key), "n1"));
    else if (child->want_down) report_as(key, STATE(STOPPED));
    else if (child->prefetch != NULL) DO(report_fetched(state, name_of(key), NULL));
    else if (child->state == STATE(STARTING)) report_as(key, STATE(RUNNING));
    else if (strchr(broken, key) != NULL || program_of(child->spec) == BAD)
        DO(report_spent(state, name_of(key)));
    else if (program_of(child->spec) == EXITS) report_as(key, STATE(COMPLETED));
}

static void run(char key)
{
    if (is_stopping(key)) advance(key);
    for (int i = 0; i < 3; i++)
        advance(key);
}

static void wake(char key)
{
    DO(request(key));
    run(key);
}

static void use(char key)
{
    wake(key);
    wait_ms(WORKER_SETTLE_MS);
    report_idle(key);
    advance(key);
}

/* What the leader proposes at worker_unwanted_at_ms. */
static void retire(char key)
{
    if (worker(key) == NULL) return;
    g_autofree char *text =
        g_strdup_printf("{'items':[{'name':'%s','modify_index':%" G_GUINT64_FORMAT "}]}",
                        name_of(key), worker(key)->modify_index);
    Brood__Command *command = sweep_command();
    message_free(command->forget);
    command->forget = message_of(&brood__forget__descriptor, text);
    DO(command);
}

static Brood__Rollout__State rollout_state(void)
{
    /* A rollback that has succeeded is reported by the rollout that it has superseded. */
    const struct rollout *rollout = state_rollout(state, current);
    const struct rollout *undone = state_rollout(state, rollout->undoes);
    if (undone != NULL && undone->successor == current && !rollout_is_active(rollout))
        rollout = undone;
    return rollout->head->state;
}

static bool lacks_proof(void)
{
    return state_rollout(state, current)->changes[0].canary_state.lacks_proof;
}

static Brood__Rollout__State finish(void)
{
    for (int round = 0; round < 30 && rollout_state() == ROLLOUT(RUNNING); round++) {
        uint64_t stable_index = state_index(state);
        for (const char *key = "abcdxyt"; *key != '\0'; key++)
            run(*key);
        DO(rollout_timeout(current, stable_index, 0));
    }
    return rollout_state();
}
#define FINISH(end) ck_assert_msg(finish() == ROLLOUT(end), "%s", picture())

/* The keys a and b sleep, and b was used last. */
static void set_up_sleepers(void)
{
    broken = "xy";
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    wait_ms(1000);
    deploy(web_with(1, ON_DEMAND));
    use('a');
    use('b');
}

/* ---------------------------------------------------------- failing workers */

START_TEST(a_key_that_retires_before_its_start_is_admitted_has_not_failed)
{
    bool is_admitted = _i == 1;
    DO(request('c'));
    advance('c');
    Brood__Command *command = report(state, name_of('c'), STATE(STARTING), false);
    MESSAGE_SET(command->report->report->children[0], awaits_admission, !is_admitted);
    DO(command);
    wait_ms(worker_unwanted_at_ms(worker('c')) - state_steady_ms(state));
    retire('c');
    advance('c');
    ck_assert((key_failure(state_sleeper(state, name_of('c'))) != NULL) == is_admitted);
}
END_TEST

START_TEST(requests_for_a_worker_on_a_silent_node_write_nothing)
{
    DO(request('c'));
    run('c');
    DO(CHANGE_NODE(SILENT));
    wait_ms(PATIENCE_MS);
    ck_assert_int_eq(worker('c')->state, STATE(UNKNOWN));
    ck_assert(!worker_needs_request(worker('c'), state_steady_ms(state)));
    DO(CHANGE_NODE(LOST));
    ck_assert_uint_gt(worker_unwanted_at_ms(worker('c')), state_steady_ms(state));
}
END_TEST

static Brood__Verdict__Outcome start_outcome(char key, uint64_t since)
{
    struct fault fault;
    return worker_start_outcome(state, worker(key), since, state_steady_ms(state), &fault);
}

static void report_failure(char key, Brood__ChildStatus__Failure failure, uint32_t streak)
{
    Brood__Command *command = report(state, name_of(key), STATE(BACKOFF), false);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->incarnation = streak;
    MESSAGE_SET(status, failure, failure);
    MESSAGE_SET(status, failures, streak);
    MESSAGE_SET(status, streak, streak);
    DO(command);
}

START_TEST(a_request_waits_for_three_starts_and_a_later_one_for_one_more)
{
    DO(request('c'));
    uint64_t since = state_index(state);
    advance('c');
    for (uint32_t streak = 1; streak <= 3; streak++) {
        ck_assert_int_eq(start_outcome('c', since), OUTCOME(PENDING));
        report_failure('c', BROOD__CHILD_STATUS__FAILURE__CRASH, streak);
    }
    ck_assert_int_eq(start_outcome('c', since), OUTCOME(FAILED));
    uint64_t later = state_index(state);
    wait_ms(200000);
    DO(request('c'));
    ck_assert_int_eq(start_outcome('c', later), OUTCOME(PENDING));
    report_failure('c', BROOD__CHILD_STATUS__FAILURE__CRASH, 4);
    ck_assert_int_eq(start_outcome('c', later), OUTCOME(FAILED));
}
END_TEST

START_TEST(one_readiness_timeout_ends_a_request)
{
    DO(request('c'));
    uint64_t since = state_index(state);
    advance('c');
    report_failure('c', BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT, 1);
    ck_assert_int_eq(start_outcome('c', since), OUTCOME(FAILED));
}
END_TEST

START_TEST(a_request_learns_of_a_failure_although_another_has_started_the_worker_again)
{
    DO(request('c'));
    uint64_t since = state_index(state);
    advance('c');
    report_as('c', STATE(FAILED));
    ck_assert_int_eq(worker('c')->state, STATE(FAILED));
    DO(request('c'));
    ck_assert_int_eq(start_outcome('c', since), OUTCOME(FAILED));
    ck_assert_int_eq(start_outcome('c', state_index(state)), OUTCOME(PENDING));
}
END_TEST

START_TEST(requests_keep_a_pending_worker_awake_with_few_writes)
{
    DO(request('c'));
    uint64_t until_ms = worker_unwanted_at_ms(worker('c'));
    wait_ms(60000);
    ck_assert(!worker_needs_request(worker('c'), state_steady_ms(state)));
    wait_ms(60000);
    DO(request('c'));
    ck_assert_uint_eq(worker_unwanted_at_ms(worker('c')), until_ms + 120000);
    run('c');
    ck_assert_uint_eq(worker_unwanted_at_ms(worker('c')), 0);
}
END_TEST

START_TEST(repeated_crashes_do_not_keep_a_worker_awake)
{
    wake('x');
    uint64_t until_ms = worker_unwanted_at_ms(worker('x'));
    wait_ms(5000);
    run('x');
    ck_assert_uint_eq(worker_unwanted_at_ms(worker('x')), until_ms);
    retire('x');
    ck_assert_ptr_nonnull(key_failure(state_sleeper(state, name_of('x'))));
}
END_TEST

START_TEST(requests_retry_a_failed_worker_with_a_growing_delay_even_if_it_sleeps)
{
    static const uint64_t delays_ms[] = {1000, 2000, 4000, 4000};
    DO(request('x'));
    for (size_t i = 0; i < G_N_ELEMENTS(delays_ms); i++) {
        advance('x');
        report_as('x', STATE(FAILED));
        if (i % 2 == 1) retire('x');
        DO(request('x'));
        DO(request('x'));
        ck_assert_int_eq(worker('x')->state, STATE(BACKOFF));
        ck_assert_uint_eq(worker('x')->rare->not_before_ms, state_steady_ms(state) + delays_ms[i]);
    }
}
END_TEST

START_TEST(unplaced_and_crashing_workers_give_way_at_max_running)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'max_running':2}"));
    DO(request('x'));
    DO(request('y'));
    DO(request('a'));
    ck_assert(worker('a')->rare->awaits_place);
    DO(assign(state, name_of('x'), NULL));
    advance('y');
    crash(name_of('y'));
    crash(name_of('y'));
    wait_ms(1000);
    DO(advance_keys("web"));
    run('a');
    wake('b');
    ck_assert(worker('x') == NULL && worker('y')->want_down);
    ck_assert(child_serves(worker('a')) && child_serves(worker('b')));
    DO(request('x'));
    DO(request('y'));
    ck_assert(worker('x')->rare->awaits_place && worker('y')->rare->awaits_place);
}
END_TEST

START_TEST(a_key_that_has_failed_before_says_that_it_waits_for_a_place)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'max_running':1}"));
    wake('x');
    retire('x');
    wake('a');
    DO(request('x'));
    g_autofree char *failure = g_strdup(worker('x')->rare->worker_failure);
    ck_assert_int_eq(worker('x')->state, STATE(BACKOFF));
    ck_assert_str_eq(worker('x')->reason, REASON_AWAITS_PLACE);
    ck_assert_str_eq(worker_failure_text(worker('x')), failure);

    report_idle('a');
    advance('a');
    ck_assert(!worker('x')->rare->awaits_place);
    ck_assert_int_eq(worker('x')->state, STATE(BACKOFF));
    ck_assert_str_eq(worker('x')->reason, failure);
}
END_TEST

START_TEST(a_key_whose_files_cannot_be_restored_says_so_rather_than_an_earlier_failure)
{
    deploy(web_with(1, SAVED));
    DO(request('x'));
    g_autoptr(child_scope) starting = child_copy(worker('x'));
    starting->state = STATE(STARTING);
    string_set(&starting->rare->worker_failure, "earlier");
    ck_assert_str_eq(worker_failure_text(starting), "earlier");
    string_set(&starting->rare->restore_error, "missing");
    ck_assert_str_eq(worker_failure_text(starting), "missing");
}
END_TEST

START_TEST(a_crashing_key_counts_against_neither_its_supervisor_nor_its_node)
{
    DO(apply_manifest("{'application':'shop','max_restarts':0,'on_limit':'stop_all','children':"
                      "[{'name':'web','command':['1']," ON_DEMAND "}]}"));
    wake('a');
    wake('x');
    ck_assert_int_eq(worker('x')->state, STATE(FAILED));
    ck_assert(child_serves(worker('a')));
    ck_assert_uint_eq(state_node_penalty(state, "n1", NULL, state_steady_ms(state)), 0);
}
END_TEST

START_TEST(failed_sleepers_are_reported_unless_one_key_was_merely_mistyped)
{
    broken = "abx";
    for (const char *key = "xab"; *key != '\0'; key++) {
        wake(*key);
        retire(*key);
        uint64_t now_ms = state_steady_ms(state);
        ck_assert_int_eq(service_recent_failure(state, "web", now_ms) != NULL, *key != 'x');
        ck_assert_int_eq(service_total_failure(state, "web", now_ms) != NULL, *key == 'b');
    }
}
END_TEST

/* ------------------------------------------------------------------- trials */

START_TEST(a_release_is_tried_on_the_last_used_key_which_then_sleeps_again)
{
    DO(web_with(GOOD, ON_DEMAND));
    ck_assert(worker('a') == NULL && program_of(worker('b')->spec) == GOOD);
    retire('b');
    FINISH(SUCCEEDED);
    ck_assert(state_service(state, "web")->ran_well);
    retire('b');
    advance('b');
    ck_assert_ptr_null(key_failure(state_sleeper(state, name_of('b'))));
    DO(rollback_request("web", 0));
    FINISH(SUCCEEDED);
}
END_TEST

START_TEST(a_worker_that_a_rollback_has_repaired_judges_the_next_release_at_once)
{
    DO(key_request("a", true));
    wake('b');
    for (int i = 0; i < 2; i++) {
        ck_assert(state_service(state, "web")->ran_well);
        DO(web_with(BAD, ON_DEMAND));
        FINISH(ROLLED_BACK);
    }
}
END_TEST

START_TEST(a_rollback_clears_only_the_failures_that_its_release_has_caused)
{
    use('c');
    wake('x');
    retire('x');
    DO(web_with(BAD, ON_DEMAND));
    for (const char *key = "cb"; *key != '\0'; key++) {
        run(*key);
        retire(*key);
        ck_assert_ptr_nonnull(key_failure(state_sleeper(state, name_of(*key))));
    }
    FINISH(ROLLED_BACK);
    for (const char *key = "abcx"; *key != '\0'; key++) {
        g_autoptr(child_scope) child = state_child_or_sleeper(state, name_of(*key));
        ck_assert_int_eq(child->rare->worker_failure != NULL, *key == 'x');
    }
    ck_assert_ptr_null(service_recent_failure(state, "web", state_steady_ms(state)));
}
END_TEST

START_TEST(a_change_of_limits_wakes_no_key)
{
    DO(web_with(1, ON_DEMAND ",'on_demand':{'max_running':2}"));
    EXPECT("succeeded:");
    ck_assert(state_service(state, "web")->ran_well);
}
END_TEST

START_TEST(other_keys_get_the_previous_revision_until_the_trial_has_passed)
{
    DO(web_with(GOOD, ON_DEMAND ",'update':{'max_parallel':9}"));
    wake('a');
    ck_assert_int_eq(program_of(worker('a')->spec), 1);
    FINISH(SUCCEEDED);
    ck_assert_int_eq(program_of(worker('a')->spec), GOOD);
}
END_TEST

START_TEST(a_sleeper_is_the_canary_instead_of_a_failing_worker)
{
    wake('x');
    DO(web_with(GOOD, ON_DEMAND ",'update':{'canary':1}"));
    FINISH(PAUSED);
    wake('a');
    ck_assert(program_of(worker('a')->spec) == 1 && program_of(worker('b')->spec) == GOOD);
    DO(rollout_request(current, REQUEST(PROMOTE)));
    FINISH(SUCCEEDED);
}
END_TEST

START_TEST(neither_resuming_nor_replacing_a_failed_release_excuses_its_worker)
{
    DO(key_request("a", true));
    DO(web_with(BAD, ON_DEMAND ",'update':{'on_failure':'pause'}"));
    FINISH(PAUSED);
    retire('b');
    DO(rollout_request(current, REQUEST(RESUME)));
    FINISH(PAUSED);
    DO(web_with(EXITS, ON_DEMAND));
    FINISH(ROLLED_BACK);
}
END_TEST

START_TEST(a_key_that_broke_in_its_sleep_does_not_fail_a_good_release)
{
    broken = "b";
    DO(web_with(GOOD, ON_DEMAND));
    FINISH(SUCCEEDED);
    ck_assert(!lacks_proof() && !is_mixed());
    ck_assert_uint_eq(state_rollout(state, current)->head->n_failing, 0);
}
END_TEST

START_TEST(the_temporary_key_judges_a_release_if_all_keys_were_failing)
{
    broken = "ab";
    wake('a');
    wake('b');
    retire('b');
    DO(web_with(BAD, ON_DEMAND));
    FINISH(ROLLED_BACK);
    DO(web_with(GOOD, ON_DEMAND));
    FINISH(SUCCEEDED);
    ck_assert(!lacks_proof());
}
END_TEST

/* Leaves c as the only key. Its worker has just been restarted after its last crash. */
static void crash_only_key(int crashes)
{
    DO(key_request("a", true));
    DO(key_request("b", true));
    wake('c');
    for (int i = 0; i < crashes; i++) {
        DO(report_spent(state, name_of('c')));
        wake('c');
    }
    ck_assert(child_serves(worker('c')));
    ck_assert(!worker_is_healthy(worker('c'), state_steady_ms(state)));
}

START_TEST(a_bad_release_is_rolled_back_although_its_only_key_has_just_crashed)
{
    crash_only_key(1);
    DO(web_with(BAD, ON_DEMAND));
    FINISH(ROLLED_BACK);
    ck_assert_int_eq(program_of(worker('c')->spec), 1);
}
END_TEST

START_TEST(a_reversal_records_the_workers_that_it_has_restored)
{
    wake('a');
    wake('b');
    DO(web_with(BAD, ON_DEMAND));
    FINISH(ROLLED_BACK);
    g_autoptr(GPtrArray) steps = rollout_describe_steps(state, state_rollout(state, current));
    size_t begun = 0;
    size_t restored = 0;
    EACH_POINTER (const Brood__RolloutStep, step, steps) {
        if (step->state == STEP(DONE)) restored += 1;
    }
    const struct rollout *failed = state_rollout(state, state_rollout(state, current)->undoes);
    EACH_IN (const struct step, step, failed->steps, failed->step_count)
        begun += step->release != 0;
    ck_assert_uint_gt(begun, 0);
    ck_assert_uint_eq(restored, begun);
    struct step_progress progress = rollout_count_steps(state_rollout(state, current));
    ck_assert_uint_eq(progress.done, restored);
    ck_assert_uint_eq(progress.total, restored);
}
END_TEST

START_TEST(an_unplaceable_release_is_rolled_back_although_its_only_key_has_just_crashed)
{
    crash_only_key(1);
    DO(web_with(GOOD, ON_DEMAND));
    advance('c');
    DO(assign(state, name_of('c'), NULL));
    DO(rollout_timeout(current, 0, state_index(state)));
    FINISH(ROLLED_BACK);
}
END_TEST

START_TEST(an_only_key_that_was_failing_does_not_fail_the_release)
{
    crash_only_key(3);
    DO(report_spent(state, name_of('c')));
    broken = "c";
    DO(web_with(GOOD, ON_DEMAND));
    FINISH(SUCCEEDED);
    ck_assert_int_eq(program_of(worker('c')->spec), GOOD);
}
END_TEST

static const struct {
    const char *awake, *broken;
    int max_parallel;
    bool succeeds;
} votes[] = {
    {"a", "a", 1, true},     {"abcd", "a", 1, true},     {"abcd", "d", 9, true},
    {"abcd", "ab", 1, true}, {"abcd", "abc", 9, true},   {"", "ab", 1, false},
    {"a", "ab", 1, false},   {"abcd", "abcd", 1, false}, {"abcd", "abcd", 9, false},
};

START_TEST(healthy_keys_that_break_are_reported_and_fail_a_release_only_together)
{
    for (const char *key = votes[_i].awake; *key != '\0'; key++)
        wake(*key);
    wait_ms(WORKER_SETTLE_MS);
    g_autofree char *fields = g_strdup_printf(
        ON_DEMAND ",'update':{'max_parallel':%d,'on_failure':'pause'}", votes[_i].max_parallel);
    DO(web_with(GOOD, fields));
    broken = votes[_i].broken;
    if (votes[_i].succeeds) FINISH(SUCCEEDED);
    else FINISH(PAUSED);
    const Brood__Rollout *head = state_rollout(state, current)->head;
    ck_assert_uint_eq(head->n_failed_keys, votes[_i].succeeds ? strlen(broken) : 0);
    ck_assert_int_eq(head->n_failing == 0, votes[_i].succeeds);
}
END_TEST

START_TEST(a_canary_that_breaks_before_the_promotion_is_replaced_by_another_key)
{
    DO(web_with(GOOD, ON_DEMAND ",'update':{'canary':1}"));
    FINISH(PAUSED);
    broken = _i == 0 ? "b" : "ab";
    run('b');
    ck_assert_int_eq(finish() == ROLLOUT(PAUSED), _i == 0);
    ck_assert_int_eq(rollout_is_rollback(state_rollout(state, current)), _i == 1);
}
END_TEST

START_TEST(a_rollback_that_breaks_every_key_fails)
{
    deploy(web_with(GOOD, ON_DEMAND));
    use('b');
    broken = "ab";
    DO(rollback_request("web", 0));
    FINISH(FAILED);
}
END_TEST

START_TEST(exiting_at_once_fails_a_release_only_if_workers_did_not_do_so_before)
{
    DO(web_with(EXITS, ON_DEMAND));
    FINISH(ROLLED_BACK);
    report_as('b', STATE(COMPLETED));
    DO(web_with(EXITS, ON_DEMAND));
    FINISH(SUCCEEDED);
    ck_assert(!lacks_proof());
}
END_TEST

static const struct {
    const char *from, *to;
    bool is_tried;
} storage_changes[] = {
    {SAVED, SAVED, true},       {DISPOSABLE, DISPOSABLE, true}, {DISPOSABLE, LOCAL, true},
    {LOCAL, LOCAL, false},      {BOUND, BOUND, false},          {LOCAL, SAVED, false},
    {LOCAL, DISPOSABLE, false}, {SAVED, LOCAL, false},          {SAVED, DISPOSABLE, false},
};

START_TEST(a_sleeper_is_woken_for_a_trial_only_if_its_files_can_be_restored)
{
    DO(key_request("a", true));
    DO(key_request("b", true));
    deploy(web_with(1, storage_changes[_i].from));
    use('c');
    DO(web_with(GOOD, storage_changes[_i].to));
    ck_assert_int_eq(worker('c') != NULL, storage_changes[_i].is_tried);
    FINISH(SUCCEEDED);
    ck_assert(!lacks_proof() && worker('t') == NULL);
}
END_TEST

static void begin_temporary_trial(int program, const char *fields)
{
    DO(key_request("a", true));
    DO(key_request("b", true));
    DO(web_with(program, fields));
    advance('t');
    advance('t');
    ck_assert(child_serves(worker('t')));
}

START_TEST(the_temporary_key_ends_with_its_release)
{
    begin_temporary_trial(GOOD, ON_DEMAND);
    ck_assert_uint_eq(state_key_totals(state, "web").awake, 0);
    REFUSED(key_request(TEMPORARY_KEY, false), INVALID);
    if (_i == 0) DO(rollout_request(current, REQUEST(ABORT)));
    else if (_i == 1) DO(web_with(EXITS, ON_DEMAND));
    else DO(rollback_request("web", 0));
    ck_assert(worker('t')->want_down);
    finish();
    advance('t');
    ck_assert(worker('t') == NULL && state_sleeper(state, name_of('t')) == NULL);
}
END_TEST

START_TEST(a_paused_release_tries_the_temporary_key_again_when_it_resumes)
{
    broken = "t";
    begin_temporary_trial(GOOD, ON_DEMAND ",'update':{'on_failure':'pause'}");
    FINISH(PAUSED);
    broken = "";
    DO(rollout_request(current, REQUEST(RESUME)));
    FINISH(SUCCEEDED);
    ck_assert(!lacks_proof() && worker('t') == NULL);
}
END_TEST

START_TEST(the_loss_of_the_temporary_keys_node_neither_fails_nor_holds_its_release)
{
    begin_temporary_trial(GOOD, _i == 0 ? ON_DEMAND : LOCAL);
    DO(CHANGE_NODE(LOST));
    DO(register_node("n1", "n1", "another boot"));
    FINISH(SUCCEEDED);
    advance('t');
    ck_assert_ptr_null(worker('t'));
}
END_TEST

static void report_download(const char *node, const char *error)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_REPORT;
    command->report = message_new(&brood__report__descriptor);
    command->report->node = g_strdup(node);
    command->report->report = message_new(&brood__agent_report__descriptor);
    MESSAGE_SET(command->report->report, session, state_node(state, node)->session);
    Brood__DownloadResult *result = message_new(&brood__download_result__descriptor);
    result->workload = g_strdup("web");
    MESSAGE_SET(result, index, state_change(state, "web")->download->index);
    result->error = g_strdup(error);
    MESSAGE_APPEND(command->report->report, downloads, result);
    DO(command);
}

/* The second node fails, is lost, or misses the deadline. */
START_TEST(downloads_fail_a_release_only_if_no_node_has_succeeded)
{
    bool has_succeeded = _i % 2 == 0;
    DO(register_node("n2", "n2", "boot"));
    DO(web_with(GOOD, ON_DEMAND ",'artifacts':[{'text':'new','to':'file'}]"));
    uint64_t release = current;
    FINISH(RUNNING);
    report_download("n1", has_succeeded ? NULL : "damaged");
    ck_assert_int_eq(rollout_state(), ROLLOUT(RUNNING));
    if (_i / 2 == 0) report_download("n2", "no space");
    else if (_i / 2 == 1) DO(NODE("n2", LOST));
    else DO(rollout_timeout(current, 0, state_index(state)));
    finish();
    const struct rollout *rollout = state_rollout(state, release);
    ck_assert_int_eq(rollout->head->state,
                     has_succeeded ? ROLLOUT(SUCCEEDED) : ROLLOUT(ROLLED_BACK));
    ck_assert_uint_eq(rollout->changes[0].download->missed, has_succeeded ? 1 : 2);
}
END_TEST

START_TEST(a_key_whose_node_is_lost_during_its_trial_is_passed_over)
{
    DO(key_request("a", true));
    DO(key_request("b", true));
    deploy(web_with(1, BOUND));
    DO(register_node("n2", "n2", "boot"));
    DO(request('c'));
    DO(assign(state, name_of('c'), "n2"));
    run('c');
    wake('d');
    wait_ms(WORKER_SETTLE_MS);
    DO(web_with(GOOD, BOUND));
    DO(node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    DO(assign(state, name_of('c'), NULL));
    for (int i = 0; i < 2; i++) {
        run('d');
        DO(rollout_timeout(current, state_index(state), 0));
    }
    ck_assert_msg(rollout_state() == ROLLOUT(SUCCEEDED), "%s", picture());
    ck_assert(!lacks_proof());
}
END_TEST

static void act_randomly(GRand *random)
{
    for (int i = g_rand_int_range(random, 0, 30); i > 0; i--) {
        char key = "abcxy"[g_rand_int_range(random, 0, 5)];
        switch (g_rand_int_range(random, 0, 6)) {
        case 0: DO(request(key)); break;
        case 1: wake(key); break;
        case 2:
            if (strchr(broken, key) != NULL) retire(key);
            else if (child_is_up(worker(key))) report_idle(key);
            break;
        default: advance(key);
        }
    }
}

/* The key x has failed before the release, and y is first requested at any time. */
START_TEST(whatever_other_keys_do_a_release_is_rolled_back_if_and_only_if_it_is_bad)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    wake('x');
    act_randomly(random);
    if (child_serves(worker('y'))) advance('y'); /* nothing could tell that it will crash */
    int program = g_rand_boolean(random) ? GOOD : g_rand_int_range(random, BAD, EXITS + 1);
    g_autofree char *fields =
        g_strdup_printf(ON_DEMAND ",'update':{'max_parallel':%d,'canary':%d}",
                        g_rand_int_range(random, 0, 3), g_rand_int_range(random, 0, 3));
    DO(web_with(program, fields));
    act_randomly(random);
    if (program != GOOD) {
        FINISH(ROLLED_BACK);
    } else {
        if (finish() == ROLLOUT(PAUSED)) DO(rollout_request(current, REQUEST(PROMOTE)));
        FINISH(SUCCEEDED);
    }
    ck_assert(!lacks_proof() && !is_mixed());
    ck_assert(state_service(state, "web")->ran_well);
}
END_TEST

static void interfere(GRand *random)
{
    static const char *const policies[] = {"", "'canary':1", "'on_failure':'pause'",
                                           "'on_failure':'continue'"};
    static const char *const requests[] = {"restart", "stop", "start", "start", "remove"};
    char key = "abcxy"[g_rand_int_range(random, 0, 5)];
    int wait_for_sleep_ms = g_rand_boolean(random) ? WORKER_SETTLE_MS : 0;
    g_autofree char *fields = g_strdup_printf(
        ON_DEMAND ",'on_demand':{'max_running':2,'wait_for_sleep_ms':%d},'update':{%s}",
        wait_for_sleep_ms, policies[g_rand_int_range(random, 0, 4)]);
    switch (g_rand_int_range(random, 0, 20)) {
    case 0:
    case 1: ask(web_with(g_rand_int_range(random, 1, EXITS + 1), fields)); break;
    case 2:
        if (g_rand_int_range(random, 0, 6) == 0) ask(rollback_request("web", 0));
        else
            ask(service_request("{'name':'web','kind':'%s'}",
                                requests[g_rand_int_range(random, 0, 5)]));
        break;
    case 3:
        ask(rollout_request(current, (Brood__RolloutRequest__Kind)g_rand_int_range(random, 0, 5)));
        break;
    case 4: ask(rollout_timeout(current, state_index(state), 0)); break;
    case 5: ask(rollout_timeout(current, 0, state_index(state))); break;
    case 6: ask(key_request((char[]){key, '\0'}, true)); break;
    case 7: ask(CHILD(name_of(key), STOP)); break;
    case 8: ask(assign(state, name_of(key), NULL)); break;
    case 9: wait_ms(WORKER_SETTLE_MS); break;
    case 10: retire(key); break;
    case 11: broken = g_rand_boolean(random) ? "bxy" : "y"; break;
    case 12:
    case 13: ask(request(key)); break;
    case 14:
    case 15: run(key); break;
    case 16:
        if (child_serves(worker(key))) report_idle(key);
        else if (is_stopping(key)) answer_idle_stop(key, true);
        break;
    default: advance(key);
    }
}

/* The rig checks the invariants, and compares a restored state, after each command. */
START_TEST(after_any_commands_the_rollout_ends_and_only_serving_workers_stay_awake)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int step = 0; step < 100; step++)
        interfere(random);
    const struct change *change = state_change(state, "web");
    if (change != NULL) {
        current = change->rollout->head->create_index;
        finish();
        wait_ms(WORKER_SETTLE_MS);
        for (const char *key = "abcxy"; *key != '\0'; key++)
            retire(*key);
        ck_assert_msg(finish() != ROLLOUT(RUNNING), "%s", picture());
        ask(rollout_request(current, REQUEST(ABORT)));
    }
    for (const char *key = "abcxy"; *key != '\0'; key++) {
        run(*key);
        retire(*key);
        if (is_stopping(*key)) advance(*key);
        ck_assert(worker(*key) == NULL || child_serves(worker(*key)));
    }
}
END_TEST

/* ------------------------------------------------------- the data of trials */

#define STATEFUL ON_DEMAND ",'channel':true"

static void write_state(char key, const char *members)
{
    Brood__Command *command = report(state, name_of(key), STATE(RUNNING), false);
    message_free(command->report->report->children[0]);
    command->report->report->n_children = 0;
    g_autofree char *request = g_strdup_printf("{'name':'%s','epoch':%" G_GUINT64_FORMAT ",%s}",
                                               name_of(key), worker(key)->epoch, members);
    MESSAGE_APPEND(command->report->report, states,
                   message_of(&brood__state_request__descriptor, request));
    DO(command);
}

static void save(char key, const char *text)
{
    g_autofree char *members = g_strdup_printf("'change':{'text':'%s'}", text);
    write_state(key, members);
}

static void end_epoch(char key, Brood__ChildState end)
{
    DO(report(state, name_of(key), end, true));
}

static void report_visitor(char key)
{
    Brood__Command *command = report(state, name_of(key), STATE(RUNNING), false);
    MESSAGE_SET(command->report->report->children[0], is_awaited, true);
    DO(command);
}

static void advance_sleepers(void)
{
    if (sleeper_trial_is_due(state, "web")) DO(advance_keys("web"));
    ck_assert(!sleeper_trial_is_due(state, "web"));
}

static void expect_state(char key, const char *text)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name_of(key));
    ck_assert_pstr_eq(stored_state_text(child->stored), text);
}

/* Both keys sleep with the state 1, and b was used last. */
static void store_states(const char *fields)
{
    DO(web_with(1, fields));
    FINISH(SUCCEEDED);
    for (const char *key = "ab"; *key != '\0'; key++) {
        wake(*key);
        save(*key, "1");
        use(*key);
    }
}

#define DYNAMIC_PORT ",'ports':{'http':0}"
#define FIXED_PORT ",'ports':{'admin':8000}"
#define EXPOSED_PORT DYNAMIC_PORT ",'expose':{'port':'http'}"

/* The sleeper b is the canary, and has stored the state 2. Then, in the order of the letters:
 *     r  it is requested    s  it sleeps        f  it fails         l  its node is lost
 *     p  promotion          b  rollback         n  a new release    e  its stop ends
 *     a  it gets a call     v  a proxy has a request for it
 *     w  its agent writes the whole state again */
static const struct {
    const char *script;
    const char *state;
    const char *ports;
} trials[] = {
    {"fb", "1", ""},
    {"afb", "2", ""},
    {"wfb", "1", ""},
    {"rfb", "1", ""},
    {"be", "1", ""},
    {"bae", "2", ""},
    {"s", "2", ""},
    {"sb", "1", ""},
    {"asb", "2", ""},
    {"spb", "2", ""},
    {"pbe", "2", ""},
    {"ne", "1", ""},
    {"sn", "1", ""},
    {"lb", "1", ""},
    {"rlb", "1", ""},
    {"alb", "2", ""},
    {"rlb", "1", EXPOSED_PORT},
    {"rvlb", "2", EXPOSED_PORT},
    {"rbve", "2", EXPOSED_PORT},
    {"lb", "1", DYNAMIC_PORT},
    {"rlb", "2", DYNAMIC_PORT},
    {"lb", "2", FIXED_PORT},
};

/* Returns the rollout. With `is_of_secret`, the release changes only the value of a secret. */
static uint64_t try_on_sleeper(const char *ports, bool is_of_secret)
{
    g_autofree char *old =
        g_strconcat(STATEFUL, ports, is_of_secret ? ",'secrets':{'KEY':'old'}" : "", NULL);
    g_autofree char *new = g_strconcat(STATEFUL ",'update':{'canary':1}", ports,
                                       is_of_secret ? ",'secrets':{'KEY':'new'}" : "", NULL);
    store_states(old);
    DO(web_with(is_of_secret ? 1 : GOOD, new));
    FINISH(PAUSED);
    save('b', "2");
    wait_ms(WORKER_SETTLE_MS);
    return current;
}

START_TEST(a_trial_keeps_its_state_only_if_it_has_served_or_its_release_stays)
{
    bool is_of_secret = _i >= (int)G_N_ELEMENTS(trials);
    _i %= (int)G_N_ELEMENTS(trials);
    try_on_sleeper(trials[_i].ports, is_of_secret);
    for (const char *action = trials[_i].script; *action != '\0'; action++) {
        if (*action == 'r') DO(request('b'));
        if (*action == 'v') report_visitor('b');
        if (*action == 'a') write_state('b', "'has_served':true");
        if (*action == 'w') write_state('b', "'resend':true,'change':{'from_reply':true}");
        if (*action == 's') report_idle('b');
        if (*action == 's' || *action == 'e') end_epoch('b', STATE(STOPPED));
        if (*action == 'f') end_epoch('b', STATE(FAILED));
        if (*action == 'l') DO(CHANGE_NODE(LOST));
        if (*action == 'p') DO(rollout_request(current, REQUEST(PROMOTE)));
        if (*action == 'b') DO(rollback_request("web", 0));
        if (*action == 'n') DO(web_with(1, STATEFUL ",'env':{'V':'3'}"));
        advance_sleepers();
    }
    expect_state('b', trials[_i].state);
}
END_TEST

START_TEST(a_withdrawn_release_counts_its_keys_and_can_be_undone_by_its_rollout)
{
    bool has_served = _i % 2 == 1;
    uint64_t rollout = try_on_sleeper("", _i >= 2);
    if (has_served) write_state('b', "'has_served':true");
    DO(rollback_request("web", 0));
    end_epoch('b', STATE(STOPPED));
    const struct release_entry *entry =
        application_entry(state_application_of(state, "web"), "web",
                          application_newest(state_application_of(state, "web"))->number - 1);
    ck_assert_uint_eq(entry->rollout, rollout);
    ck_assert_uint_eq(entry->kept, has_served);
    ck_assert_uint_eq(entry->restored, !has_served);
    g_autoptr(child_scope) key = state_child_or_sleeper(state, name_of('b'));
    ck_assert(saved_files_ran_release(key->files, entry->release) == has_served);
    ck_assert_uint_eq(saved_files_past(key->files).last_request, has_served ? 0 : rollout);
}
END_TEST

START_TEST(keys_that_fall_asleep_before_they_have_run_a_release_do_not_pass_it)
{
    bool is_of_secret = _i % 2 == 1, is_idle = _i / 2 == 0;
    DO(web_with(GOOD, ON_DEMAND ",'secrets':{'KEY':'old'}"));
    FINISH(SUCCEEDED);
    wake('a'), wake('b'), wake('c');
    wait_ms(WORKER_SETTLE_MS);
    DO(is_of_secret ? web_with(GOOD, ON_DEMAND ",'secrets':{'KEY':'new'}")
                    : web_with(BAD, ON_DEMAND ",'secrets':{'KEY':'old'}"));
    uint64_t release = current;
    for (const char *key = "bc"; *key != '\0'; key++)
        if (is_idle) report_idle(*key);
        else DO(CHILD(name_of(*key), STOP));
    broken = "a";
    run('a');
    advance('a');
    advance('b');
    advance('c');
    ck_assert_msg(state_rollout(state, release)->changes[0].canary_state.keys_passed == 0, "%s",
                  picture());
    broken = "abc";
    ck_assert_msg(finish() != ROLLOUT(SUCCEEDED), "%s", picture());
}
END_TEST

#define BUILD(sum) ON_DEMAND ",'partition':'hold','artifacts':[{'blob':'" sum "','to':'f'}]"
#define OLD_SUM "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define NEW_SUM "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

START_TEST(a_key_on_a_lost_node_is_replaced_when_it_returns_even_if_it_lacks_artifacts)
{
    DO(put_blob(OLD_SUM, 0));
    DO(put_blob(NEW_SUM, 0));
    DO(web_with(GOOD, BUILD(OLD_SUM)));
    report_download("n1", NULL);
    FINISH(SUCCEEDED);
    DO(register_node("n2", "n2", "boot"));
    DO(request('e'));
    DO(assign(state, name_of('e'), "n2"));
    run('e');
    wait_ms(WORKER_SETTLE_MS);
    if (_i == 0) DO(node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    DO(web_with(GOOD, BUILD(NEW_SUM)));
    report_download("n1", NULL);
    if (_i == 1) DO(node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    FINISH(SUCCEEDED);
    ck_assert(worker('e')->want_down);
}
END_TEST

START_TEST(a_worker_on_trial_shows_its_ports_when_it_is_requested)
{
    store_states(STATEFUL DYNAMIC_PORT);
    DO(web_with(GOOD, STATEFUL DYNAMIC_PORT));
    advance('b');
    advance('b');
    ck_assert(trial_hides_ports(worker('b')));
    DO(request('b'));
    ck_assert(!trial_hides_ports(worker('b')));
    ck_assert_uint_eq(worker('b')->wanted_index, state_index(state));
}
END_TEST

START_TEST(a_request_is_recorded_even_after_a_trial_has_declined_to_sleep)
{
    try_on_sleeper(DYNAMIC_PORT, false);
    struct child_record *declined = child_copy(worker('b'));
    declined->rare->woken_for_trial = false; /* as by worker_retire */
    ck_assert(worker_needs_request(declined, state_steady_ms(state)));
    child_unref(declined);
    DO(request('b'));
    ck_assert(!worker_needs_request(worker('b'), state_steady_ms(state)));
}
END_TEST

START_TEST(a_key_that_wakes_after_its_release_has_a_checkpoint_but_no_trial)
{
    store_states(STATEFUL);
    DO(web_with(GOOD, STATEFUL));
    FINISH(SUCCEEDED);
    wake('a');
    ck_assert_ptr_null(worker('a')->rare->trial);
    ck_assert_uint_eq(saved_files_current(worker('a')->files).last_checkpoint,
                      state_service(state, "web")->wanted->release);
}
END_TEST

START_TEST(the_numbers_of_releases_go_on_when_keys_with_data_move_to_another_application)
{
    store_states(STATEFUL);
    uint32_t release = state_service(state, "web")->wanted->release;
    DO(WEB("'stop'"));
    DO(apply_manifest(
        "{'application':'blog','adopt':true,'children':[{'name':'web','command':['3']," STATEFUL
        "}]}"));
    ck_assert_uint_eq(state_service(state, "web")->wanted->release, release + 1);
}
END_TEST

START_TEST(a_key_does_not_prove_a_release_of_another_application_with_the_same_number)
{
    DO(web_with(1, ON_DEMAND ",'files':'disposable'"));
    FINISH(SUCCEEDED);
    use('a');
    DO(apply_manifest(
        "{'application':'blog','children':[{'name':'api','command':['1'],'count':0}]}"));
    uint32_t release = state_service(state, "web")->wanted->release;
    DO(WEB("'stop'"));
    DO(apply_manifest(
        "{'application':'blog','adopt':true,'children':[{'name':'web','command':['3']," ON_DEMAND
        "}]}"));
    const struct workload *moved = state_service(state, "web");
    ck_assert_uint_eq(moved->wanted->release, release);
    ck_assert(!workload_ran_well(state, moved));
}
END_TEST

/* ------------------------------------------ idle stops, and waiting for them */

START_TEST(use_cancels_the_idle_stop_after_a_trial)
{
    use('a');
    DO(web_with(GOOD, ON_DEMAND));
    FINISH(SUCCEEDED);
    wait_ms(WORKER_SETTLE_MS);
    char key = '\0';
    for (const char *each = "abc"; *each != '\0'; each++)
        if (worker(*each) != NULL && worker(*each)->rare->woken_for_trial) key = *each;
    retire(key);
    ck_assert(child_falls_asleep(worker(key)) && !worker(key)->want_down);
    if (_i == 0) answer_idle_stop(key, true);
    else DO(request(key));
    ck_assert(child_serves(worker(key)));
    ck_assert_ptr_null(worker(key)->rare->handoff_error);
}
END_TEST

START_TEST(an_interrupted_idle_stop_without_a_handoff_loses_no_state)
{
    wake('a');
    report_idle('a');
    if (_i == 1) DO(CHILD(name_of('a'), STOP));
    if (_i == 2) DO(CHANGE_NODE(DRAIN));
    if (_i == 3) DO(web_with(GOOD, ON_DEMAND ",'channel':true"));
    report_as('a', STATE(STOPPED));
    g_autoptr(child_scope) stopped = state_child_or_sleeper(state, name_of('a'));
    ck_assert_ptr_null(stopped->rare->handoff_error);
    ck_assert_uint_eq(stopped->rare->state_lost_index, 0);
}
END_TEST

static bool is_awaited(char key)
{
    return child_serves(worker(key)) && child_waiting_for(worker(key)) == WAITING_FOR(SLEEP);
}

START_TEST(a_release_waits_for_all_workers_at_once_until_the_deadline)
{
    wake('a');
    wake('b');
    DO(web_with(GOOD, PATIENT));
    DO(rollout_timeout(current, 0, state_index(state)));
    retire('a');
    FINISH(RUNNING);
    ck_assert(is_awaited('a') && is_awaited('b'));
    uint64_t waited_index = state_index(state);
    wait_ms(PATIENCE_MS);
    retire('a');
    retire('b');
    DO(rollout_timeout(current, 0, waited_index));
    FINISH(SUCCEEDED);
    ck_assert_int_eq(program_of(worker('a')->spec), GOOD);
    ck_assert_int_eq(program_of(worker('b')->spec), GOOD);
}
END_TEST

START_TEST(a_waiting_release_is_tried_on_the_first_worker_that_sleeps)
{
    bool is_only_key = _i == 0;
    wake('a');
    if (is_only_key) DO(key_request("b", true));
    else wake('b');
    DO(web_with(BAD, PATIENT));
    report_idle('a');
    advance('a');
    FINISH(ROLLED_BACK);
    if (!is_only_key) ck_assert(child_serves(worker('b')) && !is_awaited('b'));
}
END_TEST

START_TEST(a_release_ends_when_its_workers_have_fallen_asleep_or_crashed)
{
    wake('a');
    wake('c');
    DO(web_with(GOOD, PATIENT));
    FINISH(RUNNING);
    ck_assert(!lacks_proof());
    crash(name_of('c'));
    ck_assert_int_eq(program_of(worker('c')->spec), GOOD);
    FINISH(RUNNING);
    report_idle('a');
    FINISH(SUCCEEDED);
    ck_assert_ptr_null(worker('a'));
}
END_TEST

START_TEST(a_new_key_gets_the_previous_revision_while_the_trial_waits_for_sleep)
{
    wake('a');
    wake('b');
    DO(web_with(BAD, PATIENT));
    wake('c');
    ck_assert_int_eq(program_of(worker('c')->spec), 1);
    ck_assert(is_awaited('c'));
    report_idle('c');
    advance('c');
    FINISH(ROLLED_BACK);
}
END_TEST

START_TEST(a_rollback_does_not_wait_for_sleep)
{
    deploy(web_with(1, PATIENT));
    DO(web_with(GOOD, PATIENT));
    FINISH(SUCCEEDED);
    wake('a');
    DO(rollback_request("web", 0));
    FINISH(SUCCEEDED);
    ck_assert_int_eq(program_of(worker('a')->spec), 1);
}
END_TEST

START_TEST(a_drain_waits_for_sleep_until_either_deadline)
{
    deploy(web_with(1, PATIENT));
    wake('a');
    DO(register_node("n2", "n2", "boot"));
    DO(CHANGE_NODE(DRAIN));
    ck_assert(is_awaited('a'));
    DO(CHANGE_NODE(UNCORDON));
    ck_assert(!is_awaited('a'));
    DO(CHANGE_NODE(DRAIN));
    ck_assert(is_awaited('a'));
    if (_i == 0) {
        wait_ms(PATIENCE_MS);
        retire('a');
    } else {
        Brood__Command *drain = CHANGE_NODE(DRAIN);
        MESSAGE_SET(drain->node_change, deadline_ms, PATIENCE_MS / 2);
        DO(drain);
        ck_assert(is_awaited('a'));
        wait_ms(PATIENCE_MS / 2);
        DO(CHANGE_NODE(DRAIN_DUE));
    }
    ck_assert(worker('a')->want_down);
}
END_TEST

static void add_tests_of_waiting_for_sleep(TCase *tests)
{
    tcase_add_test(tests, a_release_waits_for_all_workers_at_once_until_the_deadline);
    tcase_add_loop_test(tests, a_waiting_release_is_tried_on_the_first_worker_that_sleeps, 0, 2);
    tcase_add_test(tests, a_release_ends_when_its_workers_have_fallen_asleep_or_crashed);
    tcase_add_test(tests, a_new_key_gets_the_previous_revision_while_the_trial_waits_for_sleep);
    tcase_add_test(tests, a_rollback_does_not_wait_for_sleep);
    tcase_add_loop_test(tests, a_drain_waits_for_sleep_until_either_deadline, 0, 2);
}

static void add_tests_of_checkpoints(TCase *tests)
{
    tcase_add_loop_test(tests, a_trial_keeps_its_state_only_if_it_has_served_or_its_release_stays,
                        0, 2 * G_N_ELEMENTS(trials));
    tcase_add_loop_test(tests, a_withdrawn_release_counts_its_keys_and_can_be_undone_by_its_rollout,
                        0, 4);
    tcase_add_loop_test(tests, keys_that_fall_asleep_before_they_have_run_a_release_do_not_pass_it,
                        0, 4);
    tcase_add_loop_test(
        tests, a_key_on_a_lost_node_is_replaced_when_it_returns_even_if_it_lacks_artifacts, 0, 2);
    tcase_add_test(tests, a_worker_on_trial_shows_its_ports_when_it_is_requested);
    tcase_add_test(tests,
                   the_numbers_of_releases_go_on_when_keys_with_data_move_to_another_application);
    tcase_add_test(tests, a_request_is_recorded_even_after_a_trial_has_declined_to_sleep);
    tcase_add_test(tests, a_key_that_wakes_after_its_release_has_a_checkpoint_but_no_trial);
    tcase_add_test(tests,
                   a_key_does_not_prove_a_release_of_another_application_with_the_same_number);
    tcase_add_test(tests, a_reversal_records_the_workers_that_it_has_restored);
}

Suite *suite_failing_workers(void)
{
    Suite *suite = suite_create("failing_workers");
    TCase *tests = tcase_create("failing_workers");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_sleepers, tear_down);
    tcase_add_loop_test(tests, a_key_that_retires_before_its_start_is_admitted_has_not_failed, 0,
                        2);
    tcase_add_test(tests, requests_keep_a_pending_worker_awake_with_few_writes);
    tcase_add_test(tests, requests_for_a_worker_on_a_silent_node_write_nothing);
    tcase_add_test(tests, a_request_waits_for_three_starts_and_a_later_one_for_one_more);
    tcase_add_test(tests, one_readiness_timeout_ends_a_request);
    tcase_add_test(tests,
                   a_request_learns_of_a_failure_although_another_has_started_the_worker_again);
    tcase_add_test(tests, repeated_crashes_do_not_keep_a_worker_awake);
    tcase_add_test(tests, requests_retry_a_failed_worker_with_a_growing_delay_even_if_it_sleeps);
    tcase_add_test(tests, unplaced_and_crashing_workers_give_way_at_max_running);
    tcase_add_test(tests, a_key_that_has_failed_before_says_that_it_waits_for_a_place);
    tcase_add_test(tests,
                   a_key_whose_files_cannot_be_restored_says_so_rather_than_an_earlier_failure);
    tcase_add_test(tests, a_crashing_key_counts_against_neither_its_supervisor_nor_its_node);
    tcase_add_test(tests, failed_sleepers_are_reported_unless_one_key_was_merely_mistyped);
    tcase_add_test(tests, a_release_is_tried_on_the_last_used_key_which_then_sleeps_again);
    tcase_add_test(tests, a_worker_that_a_rollback_has_repaired_judges_the_next_release_at_once);
    tcase_add_test(tests, a_rollback_clears_only_the_failures_that_its_release_has_caused);
    tcase_add_test(tests, a_change_of_limits_wakes_no_key);
    tcase_add_test(tests, other_keys_get_the_previous_revision_until_the_trial_has_passed);
    tcase_add_test(tests, a_sleeper_is_the_canary_instead_of_a_failing_worker);
    tcase_add_test(tests, neither_resuming_nor_replacing_a_failed_release_excuses_its_worker);
    tcase_add_test(tests, a_key_that_broke_in_its_sleep_does_not_fail_a_good_release);
    tcase_add_test(tests, the_temporary_key_judges_a_release_if_all_keys_were_failing);
    tcase_add_test(tests, a_bad_release_is_rolled_back_although_its_only_key_has_just_crashed);
    tcase_add_test(tests,
                   an_unplaceable_release_is_rolled_back_although_its_only_key_has_just_crashed);
    tcase_add_loop_test(tests,
                        healthy_keys_that_break_are_reported_and_fail_a_release_only_together, 0,
                        G_N_ELEMENTS(votes));
    tcase_add_loop_test(tests, a_canary_that_breaks_before_the_promotion_is_replaced_by_another_key,
                        0, 2);
    tcase_add_test(tests, a_rollback_that_breaks_every_key_fails);
    add_tests_of_checkpoints(tests);
    tcase_add_test(tests, an_only_key_that_was_failing_does_not_fail_the_release);
    tcase_add_test(tests, exiting_at_once_fails_a_release_only_if_workers_did_not_do_so_before);
    tcase_add_loop_test(tests, a_sleeper_is_woken_for_a_trial_only_if_its_files_can_be_restored, 0,
                        G_N_ELEMENTS(storage_changes));
    tcase_add_loop_test(tests, the_temporary_key_ends_with_its_release, 0, 3);
    tcase_add_test(tests, a_paused_release_tries_the_temporary_key_again_when_it_resumes);
    tcase_add_loop_test(
        tests, the_loss_of_the_temporary_keys_node_neither_fails_nor_holds_its_release, 0, 2);
    tcase_add_loop_test(tests, downloads_fail_a_release_only_if_no_node_has_succeeded, 0, 6);
    tcase_add_test(tests, a_key_whose_node_is_lost_during_its_trial_is_passed_over);
    tcase_add_loop_test(tests,
                        whatever_other_keys_do_a_release_is_rolled_back_if_and_only_if_it_is_bad, 0,
                        seed_count(180));
    tcase_add_loop_test(tests,
                        after_any_commands_the_rollout_ends_and_only_serving_workers_stay_awake, 0,
                        seed_count(20));
    tcase_add_loop_test(tests, use_cancels_the_idle_stop_after_a_trial, 0, 2);
    tcase_add_loop_test(tests, an_interrupted_idle_stop_without_a_handoff_loses_no_state, 0, 4);
    add_tests_of_waiting_for_sleep(tests);
    suite_add_tcase(suite, tests);
    return suite;
}
