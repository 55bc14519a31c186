#include "tests/unit/cli/suites.h"
#include <stdlib.h>

int main(void)
{
    SRunner *runner = srunner_create(human_suite());
    srunner_add_suite(runner, api_suite());
    srunner_add_suite(runner, table_suite());
    srunner_add_suite(runner, yaml_suite());
    srunner_add_suite(runner, manifest_file_suite());
    srunner_add_suite(runner, options_suite());
    srunner_add_suite(runner, exit_code_suite());
    srunner_add_suite(runner, notifier_suite());
    srunner_add_suite(runner, release_suite());
    srunner_add_suite(runner, activity_suite());
    srunner_add_suite(runner, response_hold_suite());
    srunner_add_suite(runner, offers_suite());
    srunner_add_suite(runner, connection_pool_suite());
    srunner_add_suite(runner, shutdown_plan_suite());
    srunner_add_suite(runner, tickets_suite());
    srunner_add_suite(runner, services_suite());
    srunner_add_suite(runner, dev_suite());
    srunner_add_suite(runner, config_file_suite());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
