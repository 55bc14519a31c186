/* Whether a lease runs, is silent or is over. Time is a number here. The node under test is "x". */
#include "controlplane/decide/leases.h"
#include "controlplane/decide/witness_reports.h"
#include "raft_fsm/store/era.h"
#include "tests/lib/lease_parameters.h"
#include "tests/unit/raft_fsm/build.h"
#include <stdlib.h>

#define SESSION 3
#define TERM 7
#define TICK_MS 100
#define START_MS 100000
#define OVER_MS 10700 /* T(1 + 2 %) + K, for a T of 10 s */
#define NEVER 0

static struct state *state;
static struct leases *leases;
static uint64_t now_ms; /* also the time of day */

static void change(Brood__Command *command)
{
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    leases_configure(leases, state, now_ms);
}

static void store(Brood__LeaseParameters *parameters)
{
    change(put_parameters(state, parameters));
}

static void set_up(void)
{
    state = state_new();
    leases = leases_new();
    now_ms = START_MS;
    for (const char *name = "abcdex"; *name != '\0'; name++)
        change(register_node((char[]){*name, '\0'}, "id", "boot"));
    store(parameters_new(10000, NULL, NULL));
}

static void tear_down(void)
{
    leases_free(leases);
    state_free(state);
}

/* Of an agent that has applied the current parameters, and last vouched at `vouched_ms`. */
static struct lease_renewal renewal_of(char node, uint64_t vouched_ms)
{
    return (struct lease_renewal){
        .node = {node},
        .session = SESSION,
        .parameters_version = state_lease_parameters(state)->version,
        .parameters_applied = true,
        .witness = {.term = TERM, .stamp_ms = now_ms, .since_vouch_ms = now_ms - vouched_ms}};
}

/* Returns the duration of the grant; 0 if it is refused. */
static int64_t renew(struct lease_renewal renewal)
{
    message_autofree Brood__LeaseGrant *grant =
        leases_renew(leases, &renewal, TERM, now_ms, now_ms);
    return grant != NULL ? grant->duration_ms : 0;
}

static void tick(const char *reporters, uint64_t vouched_ms)
{
    now_ms += TICK_MS;
    for (; *reporters != '\0'; reporters++)
        renew(renewal_of(*reporters, vouched_ms));
    leases_tick(leases, now_ms);
}

static void record_x(const char *node, uint64_t session, enum lease_state lease, void *data)
{
    (void)session;
    if (node[0] == 'x') *(int *)data = (int)lease;
}

static int look(void)
{
    int seen = -1;
    leases_each(leases, now_ms, record_x, &seen);
    return seen;
}

/* Lets time pass while `reporters` renew. Returns how long after START_MS the lease is over. */
static uint64_t over_after_ms(const char *reporters, uint64_t vouched_ms)
{
    for (uint64_t limit_ms = now_ms + 100000; now_ms < limit_ms; tick(reporters, vouched_ms))
        if (look() == LEASE_OVER) return now_ms - START_MS;
    ck_assert_int_eq(look(), LEASE_UNCONFIRMED);
    return NEVER;
}

static struct lease_status status_of_x(void)
{
    struct lease_status status;
    ck_assert(leases_status(leases, "x", SESSION, now_ms, &status));
    return status;
}

/* ---------------------------------------------------------------- receipts */

#define DEAF UINT64_MAX

static struct lease_renewal join_x(void)
{
    struct lease_renewal renewal = renewal_of('x', 0);
    renewal.has_receipts = true;
    leases_grant(leases, "x", SESSION, now_ms);
    return renewal;
}

/* Sends the renewal on every tick, and returns the number of grants. A DEAF node cites no newer
 * grant than `renewal` does. */
static unsigned repeat(struct lease_renewal renewal, uint64_t round_trip_ms, uint64_t pending_index,
                       uint64_t period_ms)
{
    unsigned grants = 0;
    for (uint64_t end_ms = now_ms + period_ms; now_ms < end_ms;) {
        tick("", 0);
        if (round_trip_ms != DEAF) renewal.witness.stamp_ms = now_ms - round_trip_ms;
        grants += leases_admit(leases, &renewal, pending_index, TERM, now_ms) && renew(renewal) > 0;
    }
    return grants;
}

START_TEST(a_node_whose_grants_do_not_arrive_gets_a_reason_and_is_then_lost)
{
    struct lease_renewal renewal = join_x();
    ck_assert_uint_eq(repeat(renewal, DEAF, 0, 5000), 50);
    ck_assert_int_eq(leases_node_reports(leases, "x", now_ms), NODE_REPORTS_CURRENT);
    ck_assert_uint_eq(repeat(renewal, DEAF, 0, TICK_MS), 1);
    ck_assert(!leases_all_run(leases, now_ms));
    ck_assert_int_eq(leases_node_reports(leases, "x", now_ms), NODE_REPORTS_STALE);
    ck_assert_ptr_nonnull(strstr(leases_describe_lag(leases, "x"), "its lease"));
    ck_assert_uint_eq(repeat(renewal, DEAF, 0, 4900), 49);
    /* The last grant may have arrived after all. */
    ck_assert_uint_eq(repeat(renewal, DEAF, 0, OVER_MS - TICK_MS), 0);
    ck_assert(leases_is_renewing(leases, "x", SESSION, now_ms));
    ck_assert_int_eq(look(), LEASE_SILENT);
    tick("", 0);
    ck_assert_int_eq(look(), LEASE_OVER);
}
END_TEST

START_TEST(a_node_without_its_assignments_is_refused_until_it_catches_up)
{
    struct lease_renewal renewal = join_x();
    ck_assert_uint_eq(repeat(renewal, 0, 42, 25000), 200);
    ck_assert_ptr_nonnull(strstr(leases_describe_lag(leases, "x"), "assignments"));
    renewal.assignments_index = 42;
    ck_assert_uint_eq(repeat(renewal, 0, 43, TICK_MS), 1);
    ck_assert_int_eq(leases_node_reports(leases, "x", now_ms), NODE_REPORTS_CURRENT);
}
END_TEST

static Brood__Machine__Condition condition_of_x(void)
{
    return leases_condition(leases, state_node(state, "x"));
}

START_TEST(a_node_that_cannot_record_or_report_is_refused_if_it_may_fail_over)
{
    struct lease_renewal renewal = join_x();
    renewal.records_stale = _i == 0;
    renewal.reports_pending = _i == 1;
    renewal.may_fail_over = true;
    repeat(renewal, 0, 0, 5000);
    ck_assert_int_eq(condition_of_x(), MACHINE(NONE));
    ck_assert_uint_eq(repeat(renewal, 0, 0, 10000), 100);
    ck_assert_int_eq(condition_of_x(), MACHINE(EXITS_BLOCKED));
    repeat(renewal, 0, 0, 5000);
    ck_assert_uint_eq(repeat(renewal, 0, 0, 1000), 0);
    renewal.may_fail_over = false;
    ck_assert_uint_eq(repeat(renewal, 0, 0, 1000), 10);
    renewal.records_stale = false;
    renewal.report_sequence = 1;
    repeat(renewal, 0, 0, TICK_MS);
    ck_assert_int_eq(condition_of_x(), MACHINE(NONE));
}
END_TEST

START_TEST(a_new_leader_keeps_a_condition_until_the_next_measurement)
{
    change(node_condition("x", MACHINE(LOW_SPACE)));
    struct lease_renewal renewal = join_x();
    repeat(renewal, 0, 0, 1000);
    ck_assert_int_eq(condition_of_x(), MACHINE(LOW_SPACE));
    renewal.resources = machine_resources((struct resources){.bytes = {900, 1000}});
    repeat(renewal, 0, 0, TICK_MS);
    ck_assert_int_eq(condition_of_x(), MACHINE(NONE));
}
END_TEST

START_TEST(a_stalled_agent_or_a_withdrawn_assignment_is_no_lag)
{
    struct lease_renewal renewal = join_x();
    repeat(renewal, 0, 42, 1000);
    ck_assert_uint_eq(repeat(renewal, 0, 0, 30000), 300);
    renewal.stall.stalled_ms = AGENT_HANGS_MS;
    ck_assert_uint_eq(repeat(renewal, 0, 43, 30000), 300);
}
END_TEST

START_TEST(a_grant_that_is_lost_at_the_start_of_an_outage_is_no_lag)
{
    struct lease_renewal renewal = join_x();
    repeat(renewal, DEAF, 0, TICK_MS);
    now_ms += 60000;
    ck_assert_uint_eq(repeat(renewal, DEAF, 0, TICK_MS), 1);
    ck_assert_ptr_null(leases_describe_lag(leases, "x"));
}
END_TEST

START_TEST(a_refused_node_gets_another_grant_if_its_loss_cannot_be_confirmed)
{
    store(parameters_new(10000, "abc", NULL));
    struct lease_renewal renewal = join_x();
    repeat(renewal, DEAF, 0, 10000);
    ck_assert_uint_eq(repeat(renewal, DEAF, 0, OVER_MS + 10000), 1);
    ck_assert_uint_eq(repeat(renewal, 0, 0, 1000), 10);
}
END_TEST

START_TEST(a_node_that_only_ever_registers_is_lost)
{
    for (uint64_t session = 1; look() != LEASE_OVER; session++, tick("", 0)) {
        ck_assert_uint_le(now_ms, START_MS + 10000 + OVER_MS);
        leases_grant(leases, "x", session, now_ms);
    }
}
END_TEST

START_TEST(only_lasting_slowness_and_recent_fences_are_reported)
{
    struct lease_renewal renewal = join_x();
    repeat(renewal, 499, 0, 20000);
    repeat(renewal, 2000, 0, 10000);
    ck_assert(!status_of_x().slow && !status_of_x().fenced);
    renewal.has_fenced = true;
    renewal.since_fence_ms = RECENT_FENCE_MS - 1000;
    repeat(renewal, 2000, 0, TICK_MS);
    ck_assert(status_of_x().slow && status_of_x().fenced);
    ck_assert_uint_eq(status_of_x().round_trip_ms, 2000);
    renewal.since_fence_ms = RECENT_FENCE_MS;
    repeat(renewal, 0, 0, 1000);
    ck_assert(!status_of_x().slow && !status_of_x().fenced);
}
END_TEST

/* ---------------------------------------------------------------- without witnesses */

START_TEST(a_lease_is_over_only_after_the_agents_own_end)
{
    leases_grant(leases, "x", SESSION, now_ms);
    for (; now_ms < START_MS + OVER_MS; tick("", 0))
        ck_assert_int_eq(look(), now_ms < START_MS + 5000 ? LEASE_RUNS : LEASE_SILENT);
    ck_assert_int_eq(look(), LEASE_OVER);
    ck_assert_uint_eq(leases_end_ms(leases, "x", SESSION), START_MS + OVER_MS);
    ck_assert_uint_eq(leases_end_ms(leases, "x", SESSION - 1), 0);
}
END_TEST

START_TEST(a_new_leader_assumes_contact_until_the_lease_turns_silent)
{
    leases_assume(leases, "x", SESSION, 100000);
    ck_assert(leases_may_have_heard(leases, "x", SESSION, 50, 104900));
    ck_assert(!leases_may_have_heard(leases, "x", SESSION, 50, 105000));
    ck_assert(!leases_may_have_heard(leases, "x", SESSION - 1, 50, 100000));
    now_ms = 107000;
    renew(renewal_of('x', 0));
    ck_assert(leases_may_have_heard(leases, "x", SESSION, 1001, 108000));
    ck_assert(!leases_may_have_heard(leases, "x", SESSION, 1000, 108000)); /* started after that */
}
END_TEST

/* The node has rebooted while its last renewal waited for a paused server. */
START_TEST(a_delayed_renewal_is_no_sign_of_a_clone)
{
    struct lease_renewal delayed = renewal_of('x', 0);
    delayed.witness.since_stamp_ms = 500;
    delayed.witness.round_trip_ms = 4000;
    now_ms += 30000;
    renew(delayed);
    int64_t since_sent_ms = 30000 - 4590; /* at least: both times and the drift */
    ck_assert(!leases_may_have_heard(leases, "x", SESSION, since_sent_ms, now_ms));
    ck_assert(leases_may_have_heard(leases, "x", SESSION, since_sent_ms + 1, now_ms));
    delayed.witness.term = TERM - 1; /* the stamp is of another leader's clock */
    renew(delayed);
    ck_assert(leases_may_have_heard(leases, "x", SESSION, 1, now_ms));
}
END_TEST

START_TEST(an_expired_lease_cannot_be_renewed)
{
    leases_grant(leases, "x", SESSION, now_ms);
    ck_assert_uint_eq(over_after_ms("", 0), OVER_MS);
    /* The proposal that the node is lost is on its way. */
    struct lease_renewal renewal = renewal_of('x', 0);
    ck_assert_int_eq(renew(renewal), 0);
    ck_assert_int_eq(look(), LEASE_OVER);
    leases_grant(leases, "x", ++renewal.session, now_ms); /* it has registered again */
    ck_assert_int_eq(renew(renewal), 10000);
    ck_assert_int_eq(look(), LEASE_RUNS);
}
END_TEST

START_TEST(a_stall_of_the_leader_expires_no_lease)
{
    leases_grant(leases, "x", SESSION, now_ms);
    ck_assert_int_eq(look(), LEASE_RUNS);
    now_ms += 60000; /* this process was stopped: renewals wait to be read */
    ck_assert_uint_eq(over_after_ms("", 0), 60000 + OVER_MS);
}
END_TEST

START_TEST(waiting_for_a_commit_extends_no_lease)
{
    leases_grant(leases, "x", SESSION, now_ms);
    ck_assert_int_eq(look(), LEASE_RUNS);
    while (now_ms < START_MS + OVER_MS)
        tick("", 0); /* what the last look led to is not committed yet */
    ck_assert_int_eq(look(), LEASE_OVER);
}
END_TEST

START_TEST(lease_scans_are_skipped_until_a_lease_can_be_silent)
{
    leases_grant(leases, "x", SESSION, now_ms);
    ck_assert(!leases_all_run(leases, now_ms));
    look();
    ck_assert(leases_all_run(leases, now_ms + 4999) && !leases_all_run(leases, now_ms + 5000));
    store(parameters_new(2000, NULL, NULL));
    leases_grant(leases, "a", SESSION, now_ms);
    ck_assert(leases_all_run(leases, now_ms + 999) && !leases_all_run(leases, now_ms + 1000));
}
END_TEST

/* ---------------------------------------------------------------- parameters that change */

START_TEST(a_grant_carries_the_parameters_unless_the_node_has_them)
{
    struct lease_renewal renewal = renewal_of('x', 0);
    renewal.parameters_version -= (unsigned)_i;
    renewal.unreachable = 5;
    message_autofree Brood__LeaseGrant *grant = leases_renew(leases, &renewal, TERM, now_ms, 0);
    ck_assert_int_eq(grant->parameters != NULL, _i);
    ck_assert_uint_eq(grant->term, TERM);
    ck_assert_uint_eq(grant->stamp_ms, now_ms);
    ck_assert_int_eq(leases_all_acknowledged(leases), !_i);
    ck_assert_uint_eq(status_of_x().unreachable, _i ? 0 : 5);
}
END_TEST

/* The first leader names the cluster, which changes the parameters but not yet their version. */
START_TEST(the_first_grants_of_a_cluster_follow_its_settings)
{
    state_free(state);
    state = state_new();
    leases_configure(leases, state, now_ms);
    change(put_settings("{'cluster_id':'c','lease_ms':2000}"));
    ck_assert_int_eq(renew(renewal_of('x', 0)), 2000);
    ck_assert(!leases_all_acknowledged(leases));
}
END_TEST

START_TEST(a_lease_is_shortened_only_when_the_node_has_applied_the_new_parameters)
{
    struct lease_renewal renewal = renewal_of('x', 0);
    renew(renewal);
    store(parameters_new(2000, NULL, NULL));
    ck_assert_int_eq(renew(renewal), 2000);
    renewal = renewal_of('x', 0);
    renewal.parameters_applied = false;
    renew(renewal);
    ck_assert_uint_eq(leases_end_ms(leases, "x", SESSION), now_ms + OVER_MS);
    ck_assert(!leases_all_acknowledged(leases));
    renew(renewal_of('x', 0));
    ck_assert_uint_eq(leases_end_ms(leases, "x", SESSION), now_ms + 2540);
    ck_assert(leases_all_acknowledged(leases));
    leases_grant(leases, "x", SESSION + 1, now_ms); /* another agent must say so itself */
    ck_assert(!leases_all_acknowledged(leases));
}
END_TEST

START_TEST(a_node_turns_silent_by_the_parameters_that_it_holds)
{
    struct lease_renewal renewal = renewal_of('x', 0);
    renew(renewal);
    store(parameters_new(_i == 0 ? 2000 : 300000, NULL, NULL));
    if (_i == 2) renew(renewal); /* the grant with the longer lease is lost */
    for (; now_ms <= START_MS + 5000; tick("", 0))
        ck_assert_int_eq(look(), now_ms < START_MS + 5000 ? LEASE_RUNS : LEASE_SILENT);
    renew(renewal_of('x', 0));
    for (uint64_t until_ms = now_ms + 6000; now_ms < until_ms;)
        tick("", 0);
    ck_assert_int_eq(look(), _i == 0 ? LEASE_OVER : LEASE_RUNS);
}
END_TEST

START_TEST(a_new_leader_assumes_the_longest_lease_that_a_node_may_hold)
{
    Brood__LeaseParameters *parameters = parameters_new(2000, NULL, NULL);
    parameters->longest->lease_ms = 10000;
    parameters->longest->maintenance_ms = 50000;
    store(parameters);
    leases_assume(leases, "x", SESSION, now_ms);
    ck_assert_uint_eq(over_after_ms("", 0), 51000 + OVER_MS);
    ck_assert(leases_all_acknowledged(leases)); /* it holds no lease any more */
}
END_TEST

START_TEST(a_grant_covers_the_rest_of_the_maintenance_window)
{
    Brood__LeaseParameters *parameters = parameters_new(10000, NULL, NULL);
    MESSAGE_SET(parameters, maintenance_ms, 50000);
    MESSAGE_SET(parameters, maintenance_until, now_ms + 60000); /* by a clock that is ahead */
    lease_parameters_raise_longest(parameters);
    store(parameters);
    ck_assert_int_eq(renew(renewal_of('x', 0)), 10000 + 50000);
    now_ms += 40000;
    ck_assert_int_eq(renew(renewal_of('x', 0)), 10000 + 20000);

    /* The time of day jumps past the window. The node still holds the longer lease. */
    struct lease_renewal renewal = renewal_of('x', 0);
    message_autofree Brood__LeaseGrant *grant =
        leases_renew(leases, &renewal, TERM, now_ms, now_ms * 2);
    ck_assert_int_eq(grant->duration_ms, 10000);
    ck_assert_uint_eq(leases_end_ms(leases, "x", SESSION), now_ms + 20400 + OVER_MS);

    store(parameters_new(10000, NULL, NULL));
    renew(renewal_of('x', 0));
    ck_assert_uint_eq(leases_end_ms(leases, "x", SESSION), now_ms + OVER_MS);
}
END_TEST

START_TEST(a_shorter_maintenance_window_replaces_a_longer_one)
{
    for (int64_t window_ms = 5000000; window_ms >= 50000; window_ms /= 100) {
        Brood__LeaseParameters *parameters = parameters_new(10000, NULL, NULL);
        MESSAGE_SET(parameters, maintenance_ms, window_ms);
        MESSAGE_SET(parameters, maintenance_until, now_ms + (uint64_t)window_ms);
        lease_parameters_raise_longest(parameters);
        store(parameters);
        renew(renewal_of('x', 0));
    }
    ck_assert_uint_eq(leases_end_ms(leases, "x", SESSION), now_ms + 51000 + OVER_MS);
}
END_TEST

/* ---------------------------------------------------------------- witnesses */

static const struct {
    const char *witnesses, *next, *reporters;
    bool acknowledged, over;
} quorums[] = {
    {"x", NULL, "abc", true, false}, /* its own report is from before its lease */
    {"ax", NULL, "a", true, true},     {"abc", NULL, "de", true, false},
    {"abc", NULL, "c", true, true},    {"abcd", NULL, "a", true, false},
    {"abcde", NULL, "a", true, false}, {"abcde", NULL, "be", true, true},
    {NULL, "abc", "", true, true},     {"abc", "cde", "", true, false},
    {"abc", "cde", "a", false, true},  {"abc", "cde", "d", true, true},
    {"abc", "cde", "d", false, false}, /* it may not know that it needs the next set */
};

START_TEST(a_lease_is_over_only_when_enough_witnesses_have_not_vouched)
{
    store(parameters_new(10000, quorums[_i].witnesses, quorums[_i].next));
    struct lease_renewal renewal = renewal_of('x', 0);
    renewal.parameters_applied = quorums[_i].acknowledged;
    renew(renewal);
    ck_assert_uint_eq(over_after_ms(quorums[_i].reporters, 0), quorums[_i].over ? OVER_MS : NEVER);
    ck_assert_int_eq(renew(renewal), quorums[_i].over ? 0 : 10000);
}
END_TEST

START_TEST(a_witness_that_has_vouched_counts_a_whole_lease_later)
{
    Brood__LeaseParameters *parameters = parameters_new(10000, "abc", NULL);
    parameters->longest->lease_ms =
        20000; /* of the former parameters, which the node may still hold */
    store(parameters);
    struct lease_renewal renewal = renewal_of('x', 0);
    renewal.parameters_applied = _i == 0;
    renew(renewal);
    while (now_ms < START_MS + 5000)
        tick("", 0);
    /* 2 % more than T(1 + 2 %) + K, since the witness measures it. */
    ck_assert_uint_eq(over_after_ms("a", now_ms), 5000 + (_i == 0 ? 11000 : 21400));
}
END_TEST

START_TEST(a_delayed_report_or_one_for_another_leader_proves_nothing)
{
    store(parameters_new(10000, "abc", NULL));
    renew(renewal_of('x', 0));
    struct lease_renewal delayed = renewal_of('a', 0);
    now_ms += 30000;
    renew(delayed);
    struct lease_renewal foreign = renewal_of('b', 0);
    foreign.witness.term = TERM - 1;
    renew(foreign);
    ck_assert_int_eq(status_of_x().state, LEASE_UNCONFIRMED);
    renew(renewal_of('a', 0));
    renew(delayed); /* nor does it replace a newer one */
    ck_assert_int_eq(status_of_x().state, LEASE_OVER);
}
END_TEST

START_TEST(a_lost_witness_counts_from_when_the_leader_knows_of_it)
{
    bool returns = _i == 1;
    store(parameters_new(10000, "bcdx", NULL));
    renew(renewal_of('x', 0));
    while (now_ms < START_MS + 5000)
        tick("c", 0);
    change(node_change("b", BROOD__NODE_CHANGE__KIND__LOST));
    tick("c", 0);
    store(parameters_new(10000, "abcdx", NULL)); /* which moves it to another slot */
    if (returns) change(register_node("b", "id", "boot"));
    ck_assert_uint_eq(over_after_ms("c", 0), returns ? NEVER : 5000 + OVER_MS);
}
END_TEST

START_TEST(without_reports_a_lease_is_over_after_the_longest_outage)
{
    Brood__LeaseParameters *parameters = parameters_new(10000, "abc", NULL);
    parameters->max_outage_ms = 0;
    parameters->longest->max_outage_ms = 50000;
    store(parameters);
    renew(renewal_of('x', 0));
    look();
    now_ms += 5000; /* a pause of the leader does not prolong the outage */
    ck_assert_uint_eq(over_after_ms("", 0), 51000 + PARAMETERS_KILL_BUDGET_MS);
}
END_TEST

START_TEST(a_report_proves_no_more_than_the_witness_has_seen)
{
    Brood__WitnessReport report = {
        .stamp_ms = 50000, .since_stamp_ms = 1000, .since_vouch_ms = 20000};
    struct quiet_period period = quiet_period_of(&report, 60000);
    ck_assert_uint_eq(period.from_ms, 60000 - 19600);
    ck_assert_uint_eq(period.to_ms, 50000 + 980);
    for (int i = 0; i < 2; i++, report.stamp_ms = UINT64_MAX) {
        report.since_stamp_ms = report.since_vouch_ms = UINT64_MAX;
        period = quiet_period_of(&report, 60000);
        ck_assert_uint_eq(period.from_ms, 0);
        ck_assert_uint_eq(period.to_ms, 60000);
    }
}
END_TEST

START_TEST(witnesses_must_have_been_quiet_at_the_same_time)
{
    struct quiet_period periods[5] = {{1000, 5000}, {4000, 9000}};
    ck_assert(quiet_periods_prove_gap(periods, 5, 5000, 1000));
    ck_assert(!quiet_periods_prove_gap(periods, 5, 5000, 1001));
    ck_assert(!quiet_periods_prove_gap(periods, 5, 5001, 1000));
    ck_assert(quiet_periods_prove_gap(periods, 3, 9000, 5000)); /* one is enough */
    ck_assert(!quiet_periods_prove_gap(periods + 2, 3, 0, 1000));
    ck_assert(quiet_periods_prove_gap(periods, 0, 5000, 1000));
}
END_TEST

/* ---------------------------------------------------------------- the era watch */

static struct era_watch watch;

static void begin_era(const char *witnesses, const char *next)
{
    store(parameters_new(10000, witnesses, next));
    change(era_command_new(state, 5000, NULL));
    watch = (struct era_watch){.number = 0};
}

static uint64_t settled_after_ms(const char *reporters)
{
    for (uint64_t limit_ms = now_ms + 100000; now_ms < limit_ms; tick(reporters, 0))
        if (era_watch_tick(&watch, state, leases, now_ms)) return now_ms - START_MS;
    return NEVER;
}

static const struct {
    const char *witnesses, *next, *reporters;
    uint64_t settled_ms;
} eras[] = {
    {NULL, NULL, "", OVER_MS},  {"abc", NULL, "d", NEVER},  {"abc", NULL, "a", OVER_MS},
    {"abc", "cde", "a", NEVER}, {"abc", "cde", "d", NEVER}, {"abc", "cde", "ad", OVER_MS},
    {"yz", NULL, "abc", NEVER}, /* they have joined after the copy was made */
};

START_TEST(an_era_settles_when_each_set_of_witnesses_has_reported)
{
    begin_era(eras[_i].witnesses, eras[_i].next);
    ck_assert_uint_eq(settled_after_ms(eras[_i].reporters), eras[_i].settled_ms);
    change(settle_era_command(state));
    ck_assert_uint_eq(settled_after_ms("abcde"), NEVER);
}
END_TEST

START_TEST(an_era_settles_a_lease_after_a_witness_is_confirmed_dead)
{
    change(node_change("a", BROOD__NODE_CHANGE__KIND__LOST)); /* it may have returned since */
    begin_era("az", NULL);
    ck_assert_uint_eq(settled_after_ms(""), NEVER);
    uint64_t confirmed_ms = now_ms - START_MS;
    change(node_change("z", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD));
    ck_assert_uint_eq(settled_after_ms(""), confirmed_ms + OVER_MS);
}
END_TEST

START_TEST(longer_parameters_from_before_a_recovery_extend_assumed_leases)
{
    begin_era(NULL, NULL);
    leases_assume(leases, "x", SESSION, now_ms);
    Brood__Command *command = register_node("a", "id", "boot");
    Brood__AgentPast *past = message_new(&brood__agent_past__descriptor);
    past->parameters = parameters_new(20000, NULL, NULL);
    past->parameters->version = state_lease_parameters(state)->version + 1;
    command->register_node->registration->past = past;
    change(command);
    ck_assert_uint_eq(leases_end_ms(leases, "x", SESSION), START_MS + 10200 + OVER_MS);
    ck_assert_uint_eq(settled_after_ms(""), 10200 + OVER_MS);
}
END_TEST

/* ---------------------------------------------------------------- what operators are told */

START_TEST(a_node_counts_as_isolated_only_after_a_whole_lease)
{
    store(parameters_new(10000, "abc", NULL));
    for (; now_ms <= START_MS + 10000; tick("", 0)) {
        struct lease_renewal renewal = renewal_of('x', 0);
        renewal.unreachable = 0x2;
        renew(renewal);
        ck_assert(status_of_x().isolated == (now_ms == START_MS + 10000));
    }
    renew(renewal_of('x', 0));
    ck_assert(!status_of_x().isolated);
}
END_TEST

START_TEST(an_unconfirmed_lease_counts_as_stuck_only_after_a_whole_lease)
{
    store(parameters_new(10000, "abc", NULL));
    renew(renewal_of('x', 0));
    for (; now_ms < START_MS + OVER_MS + 10000; tick("", 0))
        ck_assert(!status_of_x().stuck);
    ck_assert(status_of_x().stuck);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leases");
    TCase *tests = tcase_create("leases");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_lease_is_over_only_after_the_agents_own_end);
    tcase_add_test(tests, a_new_leader_assumes_contact_until_the_lease_turns_silent);
    tcase_add_test(tests, a_delayed_renewal_is_no_sign_of_a_clone);
    tcase_add_test(tests, an_expired_lease_cannot_be_renewed);
    tcase_add_test(tests, a_stall_of_the_leader_expires_no_lease);
    tcase_add_test(tests, a_node_whose_grants_do_not_arrive_gets_a_reason_and_is_then_lost);
    tcase_add_test(tests, a_node_without_its_assignments_is_refused_until_it_catches_up);
    tcase_add_loop_test(tests, a_node_that_cannot_record_or_report_is_refused_if_it_may_fail_over,
                        0, 2);
    tcase_add_test(tests, a_new_leader_keeps_a_condition_until_the_next_measurement);
    tcase_add_test(tests, a_stalled_agent_or_a_withdrawn_assignment_is_no_lag);
    tcase_add_test(tests, a_grant_that_is_lost_at_the_start_of_an_outage_is_no_lag);
    tcase_add_test(tests, a_refused_node_gets_another_grant_if_its_loss_cannot_be_confirmed);
    tcase_add_test(tests, a_node_that_only_ever_registers_is_lost);
    tcase_add_test(tests, only_lasting_slowness_and_recent_fences_are_reported);
    tcase_add_test(tests, waiting_for_a_commit_extends_no_lease);
    tcase_add_test(tests, lease_scans_are_skipped_until_a_lease_can_be_silent);
    tcase_add_loop_test(tests, a_grant_carries_the_parameters_unless_the_node_has_them, 0, 2);
    tcase_add_test(tests, the_first_grants_of_a_cluster_follow_its_settings);
    tcase_add_test(tests, a_lease_is_shortened_only_when_the_node_has_applied_the_new_parameters);
    tcase_add_loop_test(tests, a_node_turns_silent_by_the_parameters_that_it_holds, 0, 3);
    tcase_add_test(tests, a_new_leader_assumes_the_longest_lease_that_a_node_may_hold);
    tcase_add_test(tests, a_grant_covers_the_rest_of_the_maintenance_window);
    tcase_add_test(tests, a_shorter_maintenance_window_replaces_a_longer_one);
    tcase_add_loop_test(tests, a_lease_is_over_only_when_enough_witnesses_have_not_vouched, 0,
                        G_N_ELEMENTS(quorums));
    tcase_add_loop_test(tests, a_witness_that_has_vouched_counts_a_whole_lease_later, 0, 2);
    tcase_add_test(tests, a_delayed_report_or_one_for_another_leader_proves_nothing);
    tcase_add_loop_test(tests, a_lost_witness_counts_from_when_the_leader_knows_of_it, 0, 2);
    tcase_add_test(tests, without_reports_a_lease_is_over_after_the_longest_outage);
    tcase_add_test(tests, a_report_proves_no_more_than_the_witness_has_seen);
    tcase_add_test(tests, witnesses_must_have_been_quiet_at_the_same_time);
    tcase_add_loop_test(tests, an_era_settles_when_each_set_of_witnesses_has_reported, 0,
                        G_N_ELEMENTS(eras));
    tcase_add_test(tests, an_era_settles_a_lease_after_a_witness_is_confirmed_dead);
    tcase_add_test(tests, longer_parameters_from_before_a_recovery_extend_assumed_leases);
    tcase_add_test(tests, a_node_counts_as_isolated_only_after_a_whole_lease);
    tcase_add_test(tests, an_unconfirmed_lease_counts_as_stuck_only_after_a_whole_lease);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
