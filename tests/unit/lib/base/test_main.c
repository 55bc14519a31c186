#include "tests/unit/lib/base/suites.h"
#include <stdlib.h>

int main(void)
{
    Suite *suite = suite_create("base");
    suite_add_tcase(suite, address_tests());
    suite_add_tcase(suite, background_tests());
    suite_add_tcase(suite, deadline_tests());
    suite_add_tcase(suite, error_tests());
    suite_add_tcase(suite, folder_tests());
    suite_add_tcase(suite, hash_tests());
    suite_add_tcase(suite, heap_trim_tests());
    suite_add_tcase(suite, little_endian_tests());
    suite_add_tcase(suite, message_tests());
    suite_add_tcase(suite, new_file_tests());
    suite_add_tcase(suite, ownership_tests());
    suite_add_tcase(suite, replaced_code_tests());
    suite_add_tcase(suite, shared_string_tests());
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
