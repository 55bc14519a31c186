#include "lib/base/shared_string.h"
#include "tests/unit/lib/base/suites.h"
#include <glib.h>

START_TEST(setting_a_string_leaves_its_other_users_alone)
{
    const char *first = NULL;
    shared_string_set(&first, "no node");
    const char *second = shared_string_ref(first);
    shared_string_set(&first, "");
    ck_assert_str_eq(first, "");
    ck_assert_str_eq(second, "no node");
    shared_string_set(&second, second + 3);
    ck_assert_str_eq(second, "node");
    shared_string_set(&second, NULL);
    ck_assert_ptr_null(second);
}
END_TEST

START_TEST(strings_outlive_their_eviction_and_the_cache)
{
    struct string_cache *cache = string_cache_new();
    const char *strings[5000];
    for (unsigned i = 0; i < G_N_ELEMENTS(strings); i++) {
        g_autofree char *value = g_strdup_printf("%u", i);
        strings[i] = string_cache_get(cache, value);
    }
    string_cache_free(cache);
    for (unsigned i = 0; i < G_N_ELEMENTS(strings); i++) {
        ck_assert_uint_eq(g_ascii_strtoull(strings[i], NULL, 10), i);
        shared_string_unref(strings[i]);
    }
}
END_TEST

TCase *shared_string_tests(void)
{
    TCase *tests = tcase_create("shared_string");
    tcase_add_test(tests, setting_a_string_leaves_its_other_users_alone);
    tcase_add_test(tests, strings_outlive_their_eviction_and_the_cache);
    return tests;
}
