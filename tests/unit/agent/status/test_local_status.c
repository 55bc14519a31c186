/* The lease and the witnesses, as `brood agent status` shows them. */
#include "agent/status/decide/local_status.h"
#include "lib/base/message.h"
#include "tests/unit/agent/suites.h"

#define STATE(name) BROOD__LOCAL_LEASE__STATE__##name
#define GRANTED_MS 100000

static Brood__Witness witnesses[] = {BROOD__WITNESS__INIT, BROOD__WITNESS__INIT};
static Brood__Witness *members[] = {&witnesses[0], &witnesses[1]};
static Brood__WitnessSet set = BROOD__WITNESS_SET__INIT;
static Brood__LeaseParameters parameters;
static struct lease lease;
static struct vouches vouches;
static struct manager *manager;
static struct local_status_input input;

static void set_up(void)
{
    set.members = members;
    set.n_members = G_N_ELEMENTS(members);
    brood__lease_parameters__init(&parameters);
    parameters.lease_ms = 10000;
    parameters.renew_ms = 500;
    parameters.max_outage_ms = 60000;
    parameters.witnesses = &set;
    vouches = (struct vouches){0};
    lease_set_parameters(&lease, &parameters);
    lease_granted(&lease, GRANTED_MS, 10000);
    manager = manager_new();
    input = (struct local_status_input){.node = "n1",
                                        .manager = manager,
                                        .lease = &lease,
                                        .parameters = &parameters,
                                        .vouches = &vouches};
}

static void tear_down(void)
{
    manager_free(manager);
}

static void expect_lease(uint64_t now_ms, Brood__LocalLease__State state, int64_t remaining_ms,
                         int64_t outage_remaining_ms)
{
    message_autofree Brood__LocalStatus *status = local_status_new(&input, now_ms);
    ck_assert_int_eq(status->lease->state, state);
    ck_assert_int_eq(status->lease->remaining_ms, remaining_ms);
    ck_assert_int_eq(status->lease->outage_remaining_ms, outage_remaining_ms);
}

START_TEST(a_lease_is_granted_then_extended_then_ended)
{
    expect_lease(GRANTED_MS + 1000, STATE(GRANTED), 9000, 59000);
    input.in_outage = lease_vouched(&lease, GRANTED_MS + 3000, GRANTED_MS + 3000);
    expect_lease(GRANTED_MS + 4000, STATE(EXTENDED), 9000, 56000);
    expect_lease(GRANTED_MS + 13000, STATE(ENDED), 0, 0);
    lease = (struct lease){0};
    input.parameters = NULL;
    expect_lease(GRANTED_MS, STATE(NONE), 0, 0);
}
END_TEST

START_TEST(a_long_grant_during_maintenance_is_not_an_extension)
{
    parameters.maintenance_ms = 30000;
    lease_granted(&lease, GRANTED_MS, 30000);
    expect_lease(GRANTED_MS, STATE(GRANTED), 30000, 60000);
    input.in_outage = lease_vouched(&lease, GRANTED_MS + 25000, GRANTED_MS + 25000);
    expect_lease(GRANTED_MS + 25000, STATE(EXTENDED), 10000, 35000);
}
END_TEST

START_TEST(a_witness_that_has_never_responded_is_not_reached)
{
    vouches_record_response(&vouches, 0, GRANTED_MS, false);
    message_autofree Brood__LocalStatus *status = local_status_new(&input, GRANTED_MS + 700);
    ck_assert_uint_eq(status->lease->witnesses_needed, 2);
    ck_assert(status->witnesses[0]->reachable);
    ck_assert_int_eq(status->witnesses[0]->since_response_ms, 700);
    ck_assert(!status->witnesses[1]->reachable && !status->witnesses[1]->has_since_response_ms);
}
END_TEST

START_TEST(a_witness_that_stops_responding_in_an_outage_is_not_reached)
{
    uint64_t now_ms = GRANTED_MS + 2 * lease_overdue_ms(&lease) + 1;
    vouches_record_response(&vouches, 0, GRANTED_MS, false);
    vouches_record_response(&vouches, 1, now_ms, true);
    vouches.slots[0].sent_ms = vouches.slots[1].sent_ms = now_ms;
    message_autofree Brood__LocalStatus *status = local_status_new(&input, now_ms);
    ck_assert(!status->witnesses[0]->reachable && status->witnesses[1]->reachable);
}
END_TEST

START_TEST(the_watchdog_is_shown_as_the_warden_has_reported_it)
{
    message_autofree Brood__LocalStatus *unknown = local_status_new(&input, GRANTED_MS);
    ck_assert_ptr_null(unknown->watchdog);
    input.watchdog.header.kind = WARDEN_WATCHDOG;
    message_autofree Brood__LocalStatus *none = local_status_new(&input, GRANTED_MS);
    ck_assert_int_eq(none->watchdog->state, BROOD__LOCAL_WATCHDOG__STATE__NONE);
    input.watchdog.is_open = 1;
    message_autofree Brood__LocalStatus *file = local_status_new(&input, GRANTED_MS);
    ck_assert_int_eq(file->watchdog->state, BROOD__LOCAL_WATCHDOG__STATE__FED);
    ck_assert(!file->watchdog->has_timeout_ms);
    input.watchdog.starved = 1;
    input.watchdog.timeout_s = 7;
    message_autofree Brood__LocalStatus *starved = local_status_new(&input, GRANTED_MS);
    ck_assert_int_eq(starved->watchdog->state, BROOD__LOCAL_WATCHDOG__STATE__STARVED);
    ck_assert_int_eq(starved->watchdog->timeout_ms, 7000);
}
END_TEST

Suite *suite_local_status(void)
{
    Suite *suite = suite_create("local_status");
    TCase *tests = tcase_create("local_status");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_lease_is_granted_then_extended_then_ended);
    tcase_add_test(tests, a_long_grant_during_maintenance_is_not_an_extension);
    tcase_add_test(tests, a_witness_that_has_never_responded_is_not_reached);
    tcase_add_test(tests, a_witness_that_stops_responding_in_an_outage_is_not_reached);
    tcase_add_test(tests, the_watchdog_is_shown_as_the_warden_has_reported_it);
    suite_add_tcase(suite, tests);
    return suite;
}
