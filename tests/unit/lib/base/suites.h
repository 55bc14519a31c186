/* suites.h — the tests of lib/base/, one case for each source. */
#ifndef BROOD_TESTS_UNIT_BASE_SUITES_H
#define BROOD_TESTS_UNIT_BASE_SUITES_H

#include <check.h>

TCase *address_tests(void);
TCase *background_tests(void);
TCase *deadline_tests(void);
TCase *error_tests(void);
TCase *folder_tests(void);
TCase *hash_tests(void);
TCase *heap_trim_tests(void);
TCase *little_endian_tests(void);
TCase *message_tests(void);
TCase *new_file_tests(void);
TCase *ownership_tests(void);
TCase *replaced_code_tests(void);
TCase *shared_string_tests(void);

#endif
