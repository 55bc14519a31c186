#include "lib/base/delta.h"
#include "tests/unit/lib/base/suites.h"
#include <string.h>

/* The size of the delta, after checking that it gives `wanted`. */
static size_t round_trip(const char *base, const char *wanted)
{
    const uint8_t *bytes = (const uint8_t *)base;
    g_autoptr(GByteArray) delta =
        delta_make(bytes, strlen(base), (const uint8_t *)wanted, strlen(wanted));
    g_autoptr(GByteArray) made = delta_apply(bytes, strlen(base), delta->data, delta->len, 1000);
    if (made == NULL || made->len != strlen(wanted) ||
        (made->len > 0 && memcmp(made->data, wanted, made->len) != 0))
        ck_abort_msg("'%s' does not become '%s'", base, wanted);
    return delta->len;
}

START_TEST(an_unchanged_range_is_encoded_in_three_bytes)
{
    const char *base = "the beginning 1 and what is between 2 until the end";
    ck_assert_uint_eq(round_trip(base, base), 3);
    ck_assert_uint_eq(round_trip(base, "the beginning 3 and what is between 2 until the end"), 7);
    ck_assert_uint_eq(round_trip(base, "the beginning 3 and what is between 4 until the end"), 11);
}
END_TEST

/* In a text that repeats itself, the common beginning and the common end overlap. */
START_TEST(any_part_can_be_removed_and_inserted)
{
    static const char whole[] = "abababababababab-0123456789-abababababababab";
    for (size_t from = 0; from < sizeof whole; from++) {
        for (size_t to = from; to < sizeof whole; to++) {
            g_autofree char *rest = g_strdup_printf("%.*s%s", (int)from, whole, &whole[to]);
            round_trip(whole, rest);
            round_trip(rest, whole);
        }
    }
}
END_TEST

TCase *delta_tests(void)
{
    TCase *tests = tcase_create("delta");
    tcase_add_test(tests, an_unchanged_range_is_encoded_in_three_bytes);
    tcase_add_test(tests, any_part_can_be_removed_and_inserted);
    return tests;
}
