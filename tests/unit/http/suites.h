/* suites.h — the suites of tests/unit/http. */
#ifndef BROOD_TESTS_UNIT_HTTP_SUITES_H
#define BROOD_TESTS_UNIT_HTTP_SUITES_H

#include <check.h>

TCase *target_tests(void);
TCase *traffic_history_tests(void);
TCase *problem_tests(void);
TCase *routes_tests(void);
TCase *fair_share_tests(void);
TCase *waiters_tests(void);
TCase *refusals_tests(void);
TCase *resources_tests(void);
TCase *services_tests(void);
TCase *reading_tests(void);
TCase *agents_tests(void);
TCase *forwarding_tests(void);
TCase *messages_tests(void);
TCase *call_retry_tests(void);
TCase *log_places_tests(void);
TCase *audit_tests(void);
TCase *openapi_tests(void);
TCase *openapi_server_tests(void);

#endif
