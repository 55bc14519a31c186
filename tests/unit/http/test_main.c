#include "lib/base/files/descriptor_table.h"
#include "tests/lib/cases.h"
#include "tests/unit/http/suites.h"

int main(void)
{
    TCase *(*const cases[])(void) = {
        target_tests,     problem_tests,    routes_tests,          waiters_tests,    refusals_tests,
        resources_tests,  reading_tests,    agents_tests,          forwarding_tests, messages_tests,
        openapi_tests,    audit_tests,      openapi_server_tests,  log_places_tests, services_tests,
        fair_share_tests, call_retry_tests, traffic_history_tests,
    };
    descriptor_table_enlarge(); /* as the server does; the limit on connections depends on it */
    return cases_run("http", cases, sizeof cases / sizeof cases[0]);
}
