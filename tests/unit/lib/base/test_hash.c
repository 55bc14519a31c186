#include "lib/base/hash.h"
#include "tests/unit/lib/base/suites.h"
#include <glib.h>

START_TEST(the_hash_matches_the_fnv_1a_test_vectors)
{
    ck_assert_uint_eq(hash_string(HASH_INIT, "a"), UINT64_C(0xaf63dc4c8601ec8c));
    ck_assert_uint_eq(hash_bytes(hash_string(HASH_INIT, "foo"), "bar", 3),
                      UINT64_C(0x85944171f73967e8));
}
END_TEST

TCase *hash_tests(void)
{
    TCase *tests = tcase_create("hash");
    tcase_add_test(tests, the_hash_matches_the_fnv_1a_test_vectors);
    return tests;
}
