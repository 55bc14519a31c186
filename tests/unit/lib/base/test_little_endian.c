#include "lib/base/little_endian.h"
#include "tests/unit/lib/base/suites.h"

START_TEST(the_low_byte_comes_first_and_neighbours_stay)
{
    uint8_t bytes[5] = {0};
    little_endian_put(bytes + 1, 0x04f30201, 3);
    ck_assert_mem_eq(bytes, "\x00\x01\x02\xf3\x00", sizeof bytes);
    ck_assert_uint_eq(little_endian_get(bytes + 1, 3), 0xf30201);
}
END_TEST

TCase *little_endian_tests(void)
{
    TCase *tests = tcase_create("little_endian");
    tcase_add_test(tests, the_low_byte_comes_first_and_neighbours_stay);
    return tests;
}
