/* test_signals.c — signals by name. */
#include "lib/model/spec/signals.h"
#include "tests/unit/lib/model/model_test.h"
#include <signal.h>

START_TEST(signal_names_and_numbers_round_trip)
{
    for (int number = 1; number <= SIGRTMAX; number++) {
        if (number > SIGSYS && number < SIGRTMIN) continue; /* kept by the C library */
        const char *name = signal_to_name(number);
        ck_assert_msg(name != NULL, "%d", number);
        ck_assert_msg(signal_from_name(name) == number, "%s", name);
    }
    ck_assert_str_eq(signal_to_name(SIGTERM), "SIGTERM");
    ck_assert_str_eq(signal_to_name(SIGKILL), "SIGKILL");
    ck_assert_str_eq(signal_to_name(SIGRTMIN + 2), "SIGRTMIN+2");
    ck_assert_int_eq(signal_from_name("SIGRTMAX"), SIGRTMAX);
    ck_assert_int_eq(signal_from_name("SIGRTMAX-1"), SIGRTMAX - 1);
    ck_assert_int_eq(signal_from_name("SIGPOLL"), SIGIO);
}
END_TEST

START_TEST(invalid_signal_names_and_numbers_are_rejected)
{
    static const char *const bad[] = {"",          "TERM",        "15",          "SIG",
                                      "sigterm",   "SIGTERM ",    "SIGFOO",      "SIGRTMIN+0",
                                      "SIGRTMIN+", "SIGRTMIN+99", "SIGRTMAX-0",  "SIGRTMAX-99",
                                      "SIGRTMAX-", "SIGRTMAX--1", "SIGRTMAX-1x", "SIGRTMAX-001"};
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++)
        ck_assert_msg(signal_from_name(bad[i]) == 0, "%s", bad[i]);
    ck_assert_int_eq(signal_from_name(NULL), 0);
    ck_assert_ptr_null(signal_to_name(0));
    ck_assert_ptr_null(signal_to_name(-1));
    ck_assert_ptr_null(signal_to_name(SIGRTMIN - 1));
    ck_assert_ptr_null(signal_to_name(SIGRTMAX + 1));
    ck_assert_ptr_null(signal_to_name(10000));
}
END_TEST

Suite *signals_suite(void)
{
    Suite *suite = suite_create("signals");
    TCase *cases = tcase_create("signals");
    tcase_add_test(cases, signal_names_and_numbers_round_trip);
    tcase_add_test(cases, invalid_signal_names_and_numbers_are_rejected);
    suite_add_tcase(suite, cases);
    return suite;
}
