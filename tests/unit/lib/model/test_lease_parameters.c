#include "tests/lib/lease_parameters.h"
#include "tests/unit/lib/model/model_test.h"

START_TEST(vouch_and_report_quorums_always_intersect)
{
    static const size_t vouch[] = {1, 1, 2, 3, 3, 4}, report[] = {0, 1, 1, 1, 2, 2};
    for (size_t size = 0; size <= LIMIT_WITNESSES; size++) {
        ck_assert_uint_eq(witness_vouch_quorum(size), vouch[size]);
        ck_assert_uint_eq(witness_report_quorum(size), report[size]);
        ck_assert_uint_gt(witness_vouch_quorum(size) + witness_report_quorum(size), size);
    }
}
END_TEST

START_TEST(the_slots_of_the_next_set_follow_those_of_the_current_one)
{
    message_autofree Brood__LeaseParameters *parameters = parameters_new(7500, "abc", "bcdef");
    static const char expected[] = "abc--bcdef-----";
    for (unsigned slot = 0; slot < strlen(expected); slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        ck_assert_int_eq(witness != NULL ? witness->name[0] : '-', expected[slot]);
    }
}
END_TEST

START_TEST(a_large_cluster_renews_less_often_and_gets_a_longer_grant)
{
    static const struct {
        int64_t lease_ms;
        size_t nodes;
        int64_t renew_ms, duration_ms;
    } cases[] = {{7500, 0, 375, 7500},    {7500, 93, 375, 7500},      {7500, 94, 750, 7875},
                 {7500, 375, 1500, 8625}, {7500, 100000, 2000, 9125}, {300000, 1, 2000, 300000}};
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        const Brood__LeaseParameters parameters = {
            .lease_ms = cases[i].lease_ms,
            .renew_ms = lease_renew_interval_ms(cases[i].lease_ms, cases[i].nodes)};
        ck_assert_int_eq(parameters.renew_ms, cases[i].renew_ms);
        ck_assert_int_eq(lease_parameters_duration_ms(&parameters), cases[i].duration_ms);
    }
}
END_TEST

START_TEST(the_longest_durations_only_grow)
{
    message_autofree Brood__LeaseParameters *parameters = parameters_new(7500, NULL, NULL);
    parameters->lease_ms = 2000;
    parameters->max_outage_ms = 0;
    parameters->maintenance_ms = 60000;
    lease_parameters_raise_longest(parameters);
    ck_assert_int_eq(parameters->longest->lease_ms, 7500);
    ck_assert_int_eq(parameters->longest->max_outage_ms, LIMIT_OUTAGE_DEFAULT_MS);
    ck_assert_int_eq(parameters->longest->maintenance_ms, 60000);
}
END_TEST

static void replace(char **text, char *value)
{
    g_free(*text);
    *text = value;
}

/* What the error says in each case of the following test. */
static const char *const refusals[] = {
    [0] = "'renew_ms' is 2001, but must be between 1 and 2000",
    [1] = "'lease_ms' is 0",
    [2] = "'lease_ms' is 9223372036854775807",
    [3] = "'kill_budget_ms'",
    [4] = "'renew_ms' is 0",
    [5] = "'maintenance_ms'",
    [6] = "'longest.maintenance_ms' is 0",
    [7] = "'max_outage_ms'",
    [8] = "'longest.lease_ms'",
    [9] = "'longest.maintenance_ms'",
    [10] = "'longest.max_outage_ms'",
    [11] = "'longest' is required",
    [12] = "'request_key'",
    [13] = "'name'",
    [14] = "'c' is listed twice",
    [15] = "'address' is required",
    [16] = "'address' must be host:port",
    [17] = "'key' is required",
    [18] = "'key' must be",
    [19] = "sorted by name",
    [20] = "'address' is too long",
    [21] = "members",
};

START_TEST(parameters_with_one_bad_value_are_refused)
{
    message_autofree Brood__LeaseParameters *parameters = parameters_new(7500, "abc", "cd");
    Brood__Witness *witness = lease_parameters_witness(parameters, LIMIT_WITNESSES + 1);
    struct fault fault;
    ck_assert(lease_parameters_check(parameters, "/parameters", &fault));
    switch (_i) {
    case 0: parameters->renew_ms = 2001; break;
    case 1: parameters->lease_ms = 0; break;
    case 2: parameters->lease_ms = INT64_MAX; break;
    case 3: parameters->kill_budget_ms = -1; break;
    case 4: parameters->renew_ms = 0; break;
    case 5: parameters->maintenance_ms = -1; break;
    case 6: parameters->maintenance_ms = 1; break; /* more than the longest */
    case 7: parameters->max_outage_ms = -1; break;
    case 8: parameters->longest->lease_ms = 7499; break;
    case 9: parameters->longest->maintenance_ms = LIMIT_MAINTENANCE_MS + 1; break;
    case 10: parameters->longest->max_outage_ms = LIMIT_OUTAGE_MAX_MS + 1; break;
    case 11: g_clear_pointer(&parameters->longest, message_free); break;
    case 12: replace(&parameters->request_key, g_strnfill(65, 'k')); break;
    case 13: replace(&witness->name, NULL); break;
    case 14: replace(&witness->name, g_strdup("c")); break; /* it would count twice */
    case 15: replace(&witness->address, NULL); break;
    case 16: replace(&witness->address, g_strdup("0.0.0.0:4701")); break;
    case 17: replace(&witness->key, NULL); break;
    case 18: replace(&witness->key, g_strdup("AAAA")); break;
    case 19: replace(&witness->name, g_strdup("a")); break;
    case 20: replace(&witness->address, g_strnfill(WITNESS_ADDRESS_SIZE, 'a')); break;
    default: message_free(parameters); parameters = parameters_new(7500, "abcdef", NULL);
    }
    ck_assert(!lease_parameters_check(parameters, "/parameters", &fault));
    ck_assert_int_eq(fault.code, FAULT_INVALID);
    ck_assert_str_eq(fault.field, "/parameters");
    ck_assert_msg(strstr(fault.detail, refusals[_i]) != NULL, "%s", fault.detail);
}
END_TEST

Suite *lease_parameters_suite(void)
{
    Suite *suite = suite_create("lease parameters");
    TCase *tests = tcase_create("lease parameters");
    tcase_add_test(tests, vouch_and_report_quorums_always_intersect);
    tcase_add_test(tests, the_slots_of_the_next_set_follow_those_of_the_current_one);
    tcase_add_test(tests, a_large_cluster_renews_less_often_and_gets_a_longer_grant);
    tcase_add_test(tests, the_longest_durations_only_grow);
    tcase_add_loop_test(tests, parameters_with_one_bad_value_are_refused, 0,
                        G_N_ELEMENTS(refusals));
    suite_add_tcase(suite, tests);
    return suite;
}
