/* Due times, from the leader's evaluation to the records of the state. Time is a number here. */
#include "controlplane/decide/due_times.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

#define SECOND UINT64_C(1000)
#define MINUTE (60 * SECOND)
#define HOUR (60 * MINUTE)
#define DAY (24 * HOUR)
#define MIDNIGHT (20000 * DAY)
#define REQUEST(kind) BROOD__CHILD_REQUEST__KIND__##kind
#define EVERY_MINUTE "'every_ms':60000"

static uint64_t now_ms;
static const char *zone_offset; /* of every zone, by the leader's data; NULL: it has no data */

static GTimeZone *load_zone(const char *name, GError **error)
{
    if (zone_offset != NULL) return g_time_zone_new_identifier(zone_offset);
    error_set(error, ERROR_INVALID, "no zone '%s'", name);
    return NULL;
}

static enum fault_code submit(Brood__Command *command)
{
    MESSAGE_SET(command, at_ms, now_ms);
    return apply_code(state, command);
}

static enum fault_code request(Brood__ChildRequest__Kind kind)
{
    return submit(child_request("job", kind, NULL));
}

static const struct child_record *job(void)
{
    return state_child(state, "job");
}

/* The leader's proposal at the present time, or NULL. */
static Brood__Command *proposal(void)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    due_times_step(state, now_ms, load_zone, commands);
    ck_assert_uint_le(commands->len, 1);
    return commands->len > 0 ? commands->pdata[0] : NULL;
}

/* The leader works until it is idle. Returns the number of its proposals about schedules. */
static unsigned lead_at(uint64_t at_ms)
{
    unsigned count = 0;
    now_ms = at_ms;
    for (Brood__Command *command; (command = proposal()) != NULL; count++) {
        ck_assert_int_eq(submit(command), FAULT_NONE);
        ck_assert_uint_lt(count, 1000);
    }
    round_at(now_ms);
    return count;
}

static void apply_job(const char *program, const char *schedule)
{
    ck_assert_int_eq(submit(apply_manifest("{'application':'shop','children':["
                                           "{'name':'job','command':['%s'],'schedule':{%s}}]}",
                                           program, schedule)),
                     FAULT_NONE);
    lead_at(now_ms);
}

static void end_run(Brood__ChildState outcome)
{
    ck_assert_ptr_nonnull(job()->node);
    ck_assert_int_eq(submit(report(state, "job", outcome, true)), FAULT_NONE);
    round_at(now_ms);
}

#define ck_outcomes(n_started, n_skipped, n_missed)                                                \
    do {                                                                                           \
        ck_assert_uint_eq(job()->rare->schedule->started, n_started);                              \
        ck_assert_uint_eq(job()->rare->schedule->skipped, n_skipped);                              \
        ck_assert_uint_eq(job()->rare->schedule->missed, n_missed);                                \
    } while (0)

#define ck_runs_for(due_at_ms)                                                                     \
    do {                                                                                           \
        ck_assert_ptr_nonnull(job()->node);                                                        \
        ck_assert_uint_eq(child_current_run(job())->due_at, due_at_ms);                            \
    } while (0)

#define ck_is_idle() ck_assert(job()->node == NULL && child_current_run(job()) == NULL)

static void set_up_schedules(void)
{
    set_up();
    add_node("n1", "a");
    now_ms = MIDNIGHT + SECOND;
    zone_offset = "+00:00";
}

START_TEST(a_job_runs_at_its_due_time_and_not_before)
{
    apply_job("/bin/a", _i == 0 ? EVERY_MINUTE : "'cron':'* * * * *'");
    ck_assert_int_eq(job()->state, BROOD__CHILD_STATE__SCHEDULED);
    ck_assert_ptr_null(state_change(state, "job")); /* the rollout has ended */
    ck_assert_uint_eq(state_schedules_wake_at_ms(state), MIDNIGHT + MINUTE);
    ck_assert_uint_eq(lead_at(MIDNIGHT + MINUTE - 1), 0);
    ck_is_idle();
    ck_assert_uint_eq(lead_at(MIDNIGHT + MINUTE), 1);
    ck_runs_for(MIDNIGHT + MINUTE);
    end_run(BROOD__CHILD_STATE__FAILED);
    lead_at(MIDNIGHT + 2 * MINUTE);
    ck_runs_for(MIDNIGHT + 2 * MINUTE);
    ck_outcomes(2, 0, 0);
}
END_TEST

START_TEST(the_proposal_of_a_former_leader_starts_nothing)
{
    apply_job("/bin/a", EVERY_MINUTE);
    now_ms = MIDNIGHT + MINUTE;
    Brood__Command *late = proposal();
    lead_at(now_ms);
    end_run(BROOD__CHILD_STATE__COMPLETED);
    submit(late);
    ck_is_idle();
    ck_outcomes(1, 0, 0);
}
END_TEST

START_TEST(a_proposal_for_a_former_schedule_starts_nothing)
{
    apply_job("/bin/a", EVERY_MINUTE);
    now_ms = MIDNIGHT + MINUTE;
    Brood__Command *late = proposal();
    now_ms -= SECOND;
    apply_job("/bin/a", "'cron':'@daily'");
    submit(late);
    ck_is_idle();
    ck_assert_uint_eq(job()->rare->schedule->next_due_at, MIDNIGHT + DAY);
}
END_TEST

START_TEST(a_clock_that_is_set_back_repeats_no_due_time)
{
    apply_job("/bin/a", EVERY_MINUTE);
    lead_at(MIDNIGHT + MINUTE);
    end_run(BROOD__CHILD_STATE__COMPLETED);
    lead_at(MIDNIGHT);
    apply_job("/bin/a", "'cron':'* * * * *'");
    lead_at(MIDNIGHT + MINUTE);
    ck_outcomes(1, 0, 0);
    lead_at(MIDNIGHT + 2 * MINUTE);
    ck_runs_for(MIDNIGHT + 2 * MINUTE);
}
END_TEST

START_TEST(a_schedule_follows_a_corrected_clock_and_repeats_no_run)
{
    apply_job("/bin/a", EVERY_MINUTE);
    lead_at(MIDNIGHT + HOUR); /* by a wrong clock */
    end_run(BROOD__CHILD_STATE__COMPLETED);
    now_ms = MIDNIGHT + MINUTE;
    submit(put_settings("{}"));
    ck_assert(!schedule_is_ahead(job(), now_ms));
    for (uint64_t minutes = 2; minutes < 60; minutes++) { /* more runs than keep_runs */
        lead_at(MIDNIGHT + minutes * MINUTE);
        ck_runs_for(now_ms);
        end_run(BROOD__CHILD_STATE__COMPLETED);
    }
    lead_at(MIDNIGHT + HOUR);
    ck_is_idle();
    ck_outcomes(59, 1, 59);
    lead_at(MIDNIGHT + HOUR + MINUTE);
    ck_runs_for(now_ms);
    ck_assert_ptr_null(child_run(job(), 2)); /* the early run is no longer kept */
}
END_TEST

START_TEST(only_resume_sets_a_schedule_back_past_a_discarded_run)
{
    apply_job("/bin/a", EVERY_MINUTE);
    for (uint64_t minutes = 0; minutes < 12; minutes++) { /* more runs than keep_runs */
        lead_at(MIDNIGHT + HOUR + minutes * MINUTE);
        end_run(BROOD__CHILD_STATE__COMPLETED);
    }
    now_ms = MIDNIGHT + MINUTE;
    ck_assert_int_eq(request(REQUEST(PAUSE)), FAULT_NONE);
    ck_assert_int_eq(request(REQUEST(RESUME)), FAULT_NONE); /* this only ends the pause */
    ck_assert(schedule_is_ahead(job(), now_ms));
    ck_assert(state_schedules_may_be_ahead(state, now_ms));
    ck_assert_int_eq(request(REQUEST(RESUME)), FAULT_NONE);
    lead_at(MIDNIGHT + 2 * MINUTE);
    ck_runs_for(now_ms);
}
END_TEST

START_TEST(resume_ignores_a_small_difference_between_clocks)
{
    apply_job("/bin/a", "'every_ms':1000");
    lead_at(MIDNIGHT + MINUTE);
    now_ms = MIDNIGHT;
    ck_assert_int_eq(request(REQUEST(RESUME)), FAULT_NONE);
    ck_assert_uint_eq(state_schedules_wake_at_ms(state), MIDNIGHT + MINUTE + SECOND);
}
END_TEST

static const struct {
    const char *schedule;
    uint64_t late_ms, started, missed;
} outages[] = {
    {"'cron':'@daily'", 3 * DAY + HOUR, 1, 3},
    {"'cron':'@daily','missed_deadline_ms':3600000", HOUR, 1, 0},
    {"'cron':'@daily','missed_deadline_ms':3600000", HOUR + 1, 0, 1},
    {"'cron':'@daily','missed':'skip'", MINUTE, 1, 0},
    {"'cron':'@daily','missed':'skip'", DAY + MINUTE + 1, 0, 2},
    {"'every_ms':86400000", 1000 * DAY, 1, 1000},
    {"'cron':'@daily'", 5000 * DAY, 1, 5000}, /* more than one proposal evaluates */
};

START_TEST(due_times_without_a_leader_follow_the_policy)
{
    apply_job("/bin/a", outages[_i].schedule);
    lead_at(MIDNIGHT + DAY + outages[_i].late_ms);
    ck_outcomes(outages[_i].started, 0, outages[_i].missed);
    if (outages[_i].started > 0) ck_runs_for(now_ms - now_ms % DAY);
    else ck_is_idle();
    uint64_t recorded = 0;
    for (size_t i = 0; i < job()->rare->n_runs; i++)
        recorded += job()->rare->runs[i]->due_count;
    ck_assert_uint_eq(recorded, outages[_i].missed);
}
END_TEST

START_TEST(an_overlapping_due_time_is_skipped_by_default)
{
    apply_job("/bin/a", EVERY_MINUTE);
    lead_at(MIDNIGHT + MINUTE);
    lead_at(MIDNIGHT + 2 * MINUTE);
    ck_runs_for(MIDNIGHT + MINUTE);
    ck_assert_int_eq(request(REQUEST(TRIGGER)), FAULT_CONFLICT);
    end_run(BROOD__CHILD_STATE__COMPLETED);
    ck_is_idle();
    ck_outcomes(1, 1, 0);
}
END_TEST

START_TEST(one_due_time_queues_behind_a_run_or_replaces_it)
{
    bool replaces = _i == 1;
    apply_job("/bin/a",
              replaces ? EVERY_MINUTE ",'overlap':'replace'" : EVERY_MINUTE ",'overlap':'queue'");
    for (uint64_t minutes = 1; minutes <= 3; minutes++)
        lead_at(MIDNIGHT + minutes * MINUTE);
    ck_runs_for(MIDNIGHT + MINUTE);
    ck_assert_int_eq(job()->want_down, replaces);
    end_run(replaces ? BROOD__CHILD_STATE__STOPPED : BROOD__CHILD_STATE__FAILED);
    ck_runs_for(MIDNIGHT + 2 * MINUTE);
    end_run(BROOD__CHILD_STATE__COMPLETED);
    ck_is_idle();
    ck_outcomes(2, 1, 0);
}
END_TEST

START_TEST(a_run_that_gets_no_node_by_its_deadline_is_missed)
{
    apply_job("/bin/a", "'cron':'@hourly','missed':'skip'");
    now_ms = MIDNIGHT + HOUR;
    submit(proposal());
    now_ms += MINUTE;
    ck_assert_ptr_null(proposal());
    now_ms += 1;
    if (_i == 0) submit(proposal());
    else round_at(now_ms); /* a new leader may place it before it examines the schedules */
    ck_is_idle();
    ck_assert_int_eq(child_run(job(), 1)->state, RUN(MISSED));
    ck_outcomes(0, 0, 1);
    lead_at(MIDNIGHT + 2 * HOUR);
    ck_runs_for(now_ms);
}
END_TEST

START_TEST(a_queued_run_waits_for_the_whole_deadline)
{
    apply_job("/bin/a",
              "'cron':'@daily','missed':'skip','overlap':'queue','missed_deadline_ms':3600000");
    lead_at(MIDNIGHT + DAY);
    lead_at(MIDNIGHT + 2 * DAY);
    ck_assert_uint_eq(lead_at(now_ms + HOUR), 0);
    lead_at(now_ms + 1);
    ck_runs_for(MIDNIGHT + DAY);
    ck_outcomes(1, 0, 1);
}
END_TEST

START_TEST(a_job_is_overdue_after_three_due_times_without_a_success)
{
    bool hangs = _i == 0;
    apply_job("/bin/a", EVERY_MINUTE);
    request(REQUEST(PAUSE));
    lead_at(MIDNIGHT + HOUR);
    request(REQUEST(RESUME));
    for (unsigned due = 1; due <= 4; due++) {
        lead_at(now_ms + MINUTE);
        if (!hangs) end_run(BROOD__CHILD_STATE__FAILED);
        ck_assert_int_eq(schedule_is_overdue(job()), due == 4);
    }
    request(REQUEST(PAUSE));
    ck_assert(!schedule_is_overdue(job()));
    request(REQUEST(RESUME));
    ck_assert(schedule_is_overdue(job()));
    if (hangs) end_run(BROOD__CHILD_STATE__COMPLETED);
    else request(REQUEST(DISMISS));
    ck_assert(!schedule_is_overdue(job()));
}
END_TEST

START_TEST(a_clock_that_was_behind_makes_no_job_overdue)
{
    apply_job("/bin/a", "'cron':'@daily'");
    lead_at(MIDNIGHT + DAY);
    end_run(BROOD__CHILD_STATE__COMPLETED);
    now_ms = MIDNIGHT - 9 * DAY + HOUR;
    submit(put_settings("{}"));
    lead_at(now_ms);
    ck_assert_uint_lt(job()->rare->schedule->handled_until_at, MIDNIGHT);
    lead_at(MIDNIGHT + DAY + HOUR);
    ck_is_idle();
    ck_assert(!schedule_is_overdue(job()));
    lead_at(MIDNIGHT + 9 * DAY); /* these due times have really been missed */
    ck_assert(schedule_is_overdue(job()));
}
END_TEST

START_TEST(due_times_that_the_clock_jumps_over_make_no_job_overdue)
{
    apply_job("/bin/a", "'cron':'@daily'");
    if (_i == 1) {
        now_ms -= 365 * DAY;
        submit(put_settings("{}"));
        lead_at(now_ms);
    }
    now_ms += 365 * DAY;
    Brood__Command *command = proposal();
    MESSAGE_SET(command, steady_ms, state_steady_ms(state) + MINUTE);
    submit(command);
    ck_assert_uint_ge(job()->rare->schedule->missed, 364);
    ck_assert(!schedule_is_overdue(job()));
    ck_assert(!state_schedules_may_be_ahead(state, now_ms));
}
END_TEST

START_TEST(a_run_within_its_time_limit_is_not_overdue_unless_it_is_replaced)
{
    submit(apply_manifest("{'children':[{'name':'job','command':['/bin/a'],'time_limit_ms':3600000,"
                          "'schedule':{" EVERY_MINUTE ",'overlap':'%s'}}]}",
                          _i == 0 ? "skip" : "replace"));
    for (unsigned minutes = 1; minutes <= 5; minutes++) {
        lead_at(MIDNIGHT + minutes * MINUTE);
        if (job()->want_down) end_run(BROOD__CHILD_STATE__STOPPED);
        submit(report(state, "job", BROOD__CHILD_STATE__RUNNING, false));
    }
    ck_assert_int_eq(schedule_is_overdue(job()), _i == 1);
}
END_TEST

START_TEST(a_paused_job_skips_due_times_but_can_be_triggered)
{
    apply_job("/bin/a", EVERY_MINUTE);
    ck_assert_int_eq(request(REQUEST(PAUSE)), FAULT_NONE);
    lead_at(MIDNIGHT + 3 * MINUTE);
    ck_is_idle();
    ck_assert_int_eq(request(REQUEST(TRIGGER)), FAULT_NONE);
    lead_at(now_ms);
    ck_runs_for(0);
    end_run(BROOD__CHILD_STATE__COMPLETED);
    ck_assert_int_eq(request(REQUEST(RESUME)), FAULT_NONE);
    lead_at(now_ms);
    ck_is_idle();
    lead_at(MIDNIGHT + 4 * MINUTE);
    ck_outcomes(1, 3, 0);
}
END_TEST

START_TEST(a_start_does_not_repeat_the_run_that_was_stopped)
{
    apply_job("/bin/a", EVERY_MINUTE);
    lead_at(MIDNIGHT + MINUTE);
    ck_assert_int_eq(request(REQUEST(RESTART)), FAULT_CONFLICT);
    ck_assert_int_eq(request(REQUEST(STOP)), FAULT_NONE);
    ck_assert_int_eq(request(REQUEST(TRIGGER)), FAULT_CONFLICT);
    lead_at(MIDNIGHT + 2 * MINUTE);
    if (_i == 0) end_run(BROOD__CHILD_STATE__STOPPED);
    ck_assert_int_eq(request(REQUEST(START)), FAULT_NONE);
    if (_i == 1) end_run(BROOD__CHILD_STATE__STOPPED);
    lead_at(now_ms);
    ck_is_idle();
    lead_at(MIDNIGHT + 3 * MINUTE);
    ck_outcomes(2, 1, 0);
}
END_TEST

START_TEST(a_new_command_waits_for_the_next_due_time)
{
    apply_job("/bin/a", EVERY_MINUTE);
    lead_at(MIDNIGHT + MINUTE);
    apply_job("/bin/b", EVERY_MINUTE);
    ck_assert(!job()->want_down);
    ck_assert_ptr_null(state_change(state, "job"));
    end_run(BROOD__CHILD_STATE__FAILED);
    ck_is_idle();
    ck_assert_int_eq(job()->state, BROOD__CHILD_STATE__FAILED);
    apply_job("/bin/c", EVERY_MINUTE);
    ck_is_idle();
    lead_at(MIDNIGHT + 2 * MINUTE);
    ck_assert_uint_eq(child_current_run(job())->release, 3);
}
END_TEST

static void apply_retrying(const char *program)
{
    ck_assert_int_eq(submit(apply_manifest("{'children':[{'name':'job','command':['%s'],"
                                           "'retries':3,'schedule':{" EVERY_MINUTE "}}]}",
                                           program)),
                     FAULT_NONE);
    lead_at(now_ms);
}

START_TEST(a_retry_has_no_start_deadline)
{
    apply_retrying("/bin/a");
    lead_at(MIDNIGHT + MINUTE);
    lead_at(now_ms + 2 * DAY);
    end_run(BROOD__CHILD_STATE__FAILED);
    lead_at(now_ms + HOUR);
    ck_runs_for(MIDNIGHT + MINUTE);
}
END_TEST

START_TEST(a_run_is_not_retried_with_another_program)
{
    bool is_triggered = _i & 1, changes_during_attempt = _i & 2;
    apply_retrying("/bin/a");
    if (is_triggered) request(REQUEST(TRIGGER));
    lead_at(is_triggered ? now_ms : MIDNIGHT + MINUTE);
    if (changes_during_attempt) apply_retrying("/bin/b");
    end_run(BROOD__CHILD_STATE__FAILED);
    if (!changes_during_attempt) apply_retrying("/bin/b");
    ck_is_idle();
    const Brood__Run *run = child_newest_run(job());
    ck_assert(run->number == 1 && run->state == RUN(FAILED) && run->attempts == 1);
    ck_assert_ptr_nonnull(strstr(run->reason, "not retried, because its spec has changed"));
    ck_assert(job()->state == BROOD__CHILD_STATE__FAILED && job()->rare->failed_run == 1);
}
END_TEST

START_TEST(a_run_without_an_attempt_uses_the_new_spec)
{
    apply_job("/bin/a", EVERY_MINUTE);
    request(REQUEST(TRIGGER));
    apply_job("/bin/b", EVERY_MINUTE);
    ck_assert(child_current_run(job())->number == 1 && child_current_run(job())->release == 2);
}
END_TEST

START_TEST(a_waiting_job_that_gets_a_schedule_does_not_run)
{
    submit(apply_manifest("{'application':'shop','children':["
                          "{'name':'job','command':['/bin/a'],'restart':'temporary'}]}"));
    apply_job(_i == 0 ? "/bin/a" : "/bin/b", EVERY_MINUTE);
    ck_is_idle();
    ck_assert_int_eq(job()->state, BROOD__CHILD_STATE__SCHEDULED);
}
END_TEST

START_TEST(a_revision_is_judged_by_its_runs)
{
    apply_job("/bin/a", EVERY_MINUTE);
    ck_assert(state_workload(state, job()->name)->ran_well);
    lead_at(MIDNIGHT + MINUTE);
    end_run(BROOD__CHILD_STATE__FAILED);
    apply_job("/bin/a", EVERY_MINUTE);
    ck_assert(!state_workload(state, job()->name)->ran_well);
    for (unsigned minute = 2; minute < 20; minute++) { /* until the success is no longer kept */
        lead_at(MIDNIGHT + minute * MINUTE);
        end_run(minute == 2 ? BROOD__CHILD_STATE__COMPLETED : BROOD__CHILD_STATE__FAILED);
        ck_assert(state_workload(state, job()->name)->ran_well);
    }
}
END_TEST

START_TEST(a_manifest_prunes_a_scheduled_job)
{
    apply_job("/bin/a", EVERY_MINUTE);
    submit(apply_manifest("{'application':'shop','children':[],'prune':true,'allow_empty':true}"));
    ck_assert_ptr_null(job());
    ck_assert_uint_eq(state_schedules_wake_at_ms(state), UINT64_MAX);
}
END_TEST

START_TEST(a_job_that_loses_its_schedule_before_any_run_is_started)
{
    apply_job("/bin/a", EVERY_MINUTE);
    submit(apply_manifest("{'application':'shop','children':["
                          "{'name':'job','command':['/bin/a'],'restart':'temporary'}]}"));
    ck_assert_uint_eq(lead_at(MIDNIGHT + DAY), 0);
    ck_runs_for(0);
    ck_assert_int_eq(request(REQUEST(PAUSE)), FAULT_CONFLICT);
}
END_TEST

START_TEST(other_time_zone_data_does_not_repeat_a_local_time)
{
    zone_offset = "+01:00";
    apply_job("/bin/a", "'cron':'30 2 * * *','time_zone':'Europe/Berlin'");
    zone_offset = "+00:00";
    lead_at(MIDNIGHT + 90 * MINUTE);
    ck_runs_for(MIDNIGHT + 90 * MINUTE);
    ck_assert_uint_eq(job()->rare->schedule->next_due_at, MIDNIGHT + DAY + 150 * MINUTE);
}
END_TEST

START_TEST(a_leader_without_the_zone_reports_that_and_tries_again)
{
    apply_job("/bin/a", "'cron':'@daily','time_zone':'Europe/London'");
    zone_offset = NULL;
    ck_assert_uint_eq(lead_at(MIDNIGHT + DAY), 1);
    ck_runs_for(MIDNIGHT + DAY);
    ck_assert_ptr_nonnull(schedule_error(job()));
    end_run(BROOD__CHILD_STATE__COMPLETED);
    zone_offset = "+00:00";
    lead_at(MIDNIGHT + 3 * DAY);
    ck_assert_ptr_null(schedule_error(job()));
    ck_outcomes(2, 0, 1);
}
END_TEST

START_TEST(nothing_runs_that_was_due_before_a_recovery)
{
    apply_job("/bin/a", EVERY_MINUTE ",'overlap':'queue'");
    for (now_ms = MIDNIGHT + MINUTE; now_ms <= MIDNIGHT + 2 * MINUTE; now_ms += MINUTE)
        submit(proposal()); /* one run waits for a node, and one behind it */
    now_ms = MIDNIGHT + 5 * MINUTE + SECOND;
    submit(era_command_new(state, now_ms, NULL));
    add_node("n1", "a");
    add_node("n2", "a");
    submit(settle_era_command(state));
    submit(put_settings("{'confirm_nodes':true}"));
    lead_at(now_ms);
    ck_is_idle();
    ck_outcomes(0, 2, 3);
    lead_at(MIDNIGHT + 6 * MINUTE);
    ck_runs_for(MIDNIGHT + 6 * MINUTE);
}
END_TEST

static const struct {
    const char *fields, *blamed;
} invalid[] = {
    {"'schedule':{}", "/schedule"},
    {"'schedule':{'cron':'@daily','every_ms':1000}", "/schedule"},
    {"'schedule':{'cron':'* * *'}", "/schedule/cron"},
    {"'schedule':{'every_ms':999}", "/schedule/every_ms"},
    {"'schedule':{'every_ms':1000,'time_zone':'Asia/Tokyo'}", "/schedule/time_zone"},
    {"'schedule':{'cron':'@daily','time_zone':'/etc/passwd'}", "/schedule/time_zone"},
    {"'schedule':{'cron':'@daily','missed_deadline_ms':0}", "/schedule/missed_deadline_ms"},
    {"'schedule':{'cron':'@daily'},'restart':'permanent'", "/restart"},
    {"'schedule':{'cron':'@daily'},'retain_ms':1", "/retain_ms"},
};

START_TEST(an_invalid_schedule_is_refused_with_its_field)
{
    struct fault fault;
    g_autofree char *text =
        g_strdup_printf("{'name':'job','command':['/bin/a'],%s}", invalid[_i].fields);
    message_autofree Brood__ChildSpec *spec = message_of(&brood__child_spec__descriptor, text);
    ck_assert(!spec_check(spec, "", &fault));
    ck_assert_str_eq(fault.field, invalid[_i].blamed);
}
END_TEST

TCase *schedule_tests(void)
{
    TCase *tests = tcase_create("schedules");
    tcase_add_checked_fixture(tests, set_up_schedules, tear_down);
    tcase_add_loop_test(tests, a_job_runs_at_its_due_time_and_not_before, 0, 2);
    tcase_add_test(tests, the_proposal_of_a_former_leader_starts_nothing);
    tcase_add_test(tests, a_proposal_for_a_former_schedule_starts_nothing);
    tcase_add_test(tests, a_clock_that_is_set_back_repeats_no_due_time);
    tcase_add_test(tests, a_schedule_follows_a_corrected_clock_and_repeats_no_run);
    tcase_add_test(tests, only_resume_sets_a_schedule_back_past_a_discarded_run);
    tcase_add_test(tests, resume_ignores_a_small_difference_between_clocks);
    tcase_add_loop_test(tests, due_times_without_a_leader_follow_the_policy, 0,
                        G_N_ELEMENTS(outages));
    tcase_add_test(tests, an_overlapping_due_time_is_skipped_by_default);
    tcase_add_loop_test(tests, one_due_time_queues_behind_a_run_or_replaces_it, 0, 2);
    tcase_add_loop_test(tests, a_run_that_gets_no_node_by_its_deadline_is_missed, 0, 2);
    tcase_add_test(tests, a_queued_run_waits_for_the_whole_deadline);
    tcase_add_loop_test(tests, due_times_that_the_clock_jumps_over_make_no_job_overdue, 0, 2);
    tcase_add_test(tests, a_clock_that_was_behind_makes_no_job_overdue);
    tcase_add_test(tests, a_retry_has_no_start_deadline);
    tcase_add_loop_test(tests, a_job_is_overdue_after_three_due_times_without_a_success, 0, 2);
    tcase_add_loop_test(tests, a_run_within_its_time_limit_is_not_overdue_unless_it_is_replaced, 0,
                        2);
    tcase_add_test(tests, a_paused_job_skips_due_times_but_can_be_triggered);
    tcase_add_loop_test(tests, a_start_does_not_repeat_the_run_that_was_stopped, 0, 2);
    tcase_add_test(tests, a_new_command_waits_for_the_next_due_time);
    tcase_add_loop_test(tests, a_run_is_not_retried_with_another_program, 0, 4);
    tcase_add_test(tests, a_run_without_an_attempt_uses_the_new_spec);
    tcase_add_loop_test(tests, a_waiting_job_that_gets_a_schedule_does_not_run, 0, 2);
    tcase_add_test(tests, a_revision_is_judged_by_its_runs);
    tcase_add_test(tests, a_manifest_prunes_a_scheduled_job);
    tcase_add_test(tests, a_job_that_loses_its_schedule_before_any_run_is_started);
    tcase_add_test(tests, other_time_zone_data_does_not_repeat_a_local_time);
    tcase_add_test(tests, a_leader_without_the_zone_reports_that_and_tries_again);
    tcase_add_test(tests, nothing_runs_that_was_due_before_a_recovery);
    tcase_add_loop_test(tests, an_invalid_schedule_is_refused_with_its_field, 0,
                        G_N_ELEMENTS(invalid));
    return tests;
}
