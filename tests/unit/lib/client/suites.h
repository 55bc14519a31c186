#ifndef BROOD_TESTS_UNIT_CLIENT_SUITES_H
#define BROOD_TESTS_UNIT_CLIENT_SUITES_H

#include <check.h>

Suite *endpoints_suite(void);
Suite *client_suite(void);
Suite *call_suite(void);
Suite *turns_suite(void);

#endif
