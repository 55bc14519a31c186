#include "controlplane/decide/fair_share.h"
#include "tests/unit/http/suites.h"

#define CONNECTIONS 1200

static struct fair_share *share;

static void set_up(void)
{
    share = fair_share_new(CONNECTIONS);
}

static void tear_down(void)
{
    fair_share_free(share);
}

static struct share_client *numbered_client(unsigned number)
{
    g_autofree char *name = g_strdup_printf("%u", number);
    return fair_share_client(share, name, false);
}

static uint64_t take_all(struct share_client *client, enum share_resource resource, uint64_t unit)
{
    uint64_t taken = 0;
    for (; share_has_capacity(client, resource); taken += unit)
        share_acquire(client, resource, unit);
    return taken;
}

START_TEST(greedy_clients_leave_room_for_the_next_and_always_for_an_administrator)
{
    uint64_t total = 0;
    for (unsigned number = 0; number < 100; number++) {
        for (enum share_resource kind = SHARE_REQUESTS; kind <= SHARE_UNAUTHENTICATED; kind++) {
            uint64_t taken = take_all(numbered_client(number), kind, 1);
            if (number < 8) ck_assert_uint_gt(taken, 0);
            total += taken;
        }
        fair_share_sweep(share);
    }
    ck_assert_uint_le(total, CONNECTIONS + CONNECTIONS / 8);
    ck_assert_uint_eq(take_all(fair_share_client(share, "admin", true), SHARE_REQUESTS, 1), 8);
}
END_TEST

START_TEST(busy_clients_get_equal_time_whatever_their_costs_and_their_past)
{
    static const uint64_t costs_us[] = {100, 3000, 50000};
    enum { CLIENTS = G_N_ELEMENTS(costs_us), STEPS = 2 * CLIENTS };
    struct share_step steps[STEPS];
    uint64_t spent_us[CLIENTS] = {0};
    for (unsigned i = 0; i < STEPS; i++)
        steps[i] = (struct share_step){.client = numbered_client(i % CLIENTS)};
    for (unsigned i = 0; i < 1000; i++) /* while the server was otherwise idle */
        share_step_charge(&steps[_i], costs_us[_i]);
    for (unsigned i = 0; i < STEPS; i++)
        share_step_enqueue(&steps[i]);

    for (unsigned round = 0; round < 20000; round++) {
        struct share_step *step = fair_share_next(share);
        size_t client = (size_t)(step - steps) % CLIENTS;
        share_step_dequeue(step);
        share_step_charge(step, costs_us[client]);
        share_step_enqueue(step);
        spent_us[client] += costs_us[client];
        for (unsigned other = 0; other < CLIENTS; other++)
            if (spent_us[client] > spent_us[other] + 2 * costs_us[CLIENTS - 1])
                ck_abort_msg("client %zu is far ahead of client %u", client, other);
    }
    for (unsigned i = 0; i < STEPS; i++)
        share_step_dequeue(&steps[i]);
}
END_TEST

START_TEST(a_cheap_client_runs_several_steps_between_two_costly_ones)
{
    struct share_step costly = {.client = numbered_client(0)};
    struct share_step cheap = {.client = numbered_client(1)};
    share_step_charge(&costly, 100000);
    share_step_enqueue(&costly);
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_ptr_eq(fair_share_next(share), &costly);
        share_step_enqueue(&cheap);
        ck_assert_ptr_eq(fair_share_next(share), &cheap);
        share_step_dequeue(&cheap);
        share_step_charge(&cheap, 100);
    }
    share_step_dequeue(&costly);
}
END_TEST

START_TEST(a_step_waits_only_for_what_its_own_client_holds)
{
    enum share_resource resource = _i == LANE_READS ? SHARE_RESPONSE_BYTES : SHARE_WRITES;
    struct share_step step = {.client = numbered_client(0), .lane = (enum share_lane)_i};
    share_step_enqueue(&step);
    uint64_t held = take_all(step.client, resource, 4096);
    for (unsigned number = 1; number < 100; number++)
        take_all(numbered_client(number), resource, 4096);
    ck_assert_ptr_null(fair_share_next(share));

    struct share_step stream = {.client = step.client, .lane = LANE_CONTINUATIONS};
    struct share_step newcomer = {.client = numbered_client(100), .lane = step.lane};
    ck_assert(share_step_is_first(&stream));
    ck_assert(share_step_is_first(&newcomer));
    share_return(step.client, resource, held);
    ck_assert_ptr_eq(fair_share_next(share), &step);
    ck_assert(!share_step_is_first(&newcomer));
    share_step_dequeue(&step);
}
END_TEST

TCase *fair_share_tests(void)
{
    TCase *tests = tcase_create("fair_share");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, greedy_clients_leave_room_for_the_next_and_always_for_an_administrator);
    tcase_add_loop_test(tests, busy_clients_get_equal_time_whatever_their_costs_and_their_past, 0,
                        3);
    tcase_add_loop_test(tests, a_step_waits_only_for_what_its_own_client_holds, LANE_READS,
                        LANE_WRITES + 1);
    tcase_add_test(tests, a_cheap_client_runs_several_steps_between_two_costly_ones);
    return tests;
}
