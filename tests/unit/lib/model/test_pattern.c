/* test_pattern.c — regular expressions, and the keys that a service accepts. */
#include "lib/model/manifest/key_rules.h"
#include "lib/model/spec/pattern.h"
#include "tests/unit/lib/model/model_test.h"

static char *join_random(GRand *random, const char *const *parts, int count, int length_max)
{
    GString *text = g_string_new(NULL);
    for (int left = g_rand_int_range(random, 0, length_max + 1); left > 0; left--)
        g_string_append(text, parts[g_rand_int_range(random, 0, count)]);
    return g_string_free(text, FALSE);
}

START_TEST(a_valid_pattern_means_the_same_as_in_pcre)
{
    static const char *const syntax[] = {"a",   "b",    ".",    "(",     "(?:", ")",      ")",
                                         "|",   "*",    "+",    "?",     "{2}", "{0,2}",  "{1,}",
                                         "{0}", "[ab]", "[^a]", "[0-a]", "[",   "]",      "-",
                                         "\\d", "\\w",  "\\",   "^",     "$",   "(a|b*)", "(ab?)"};
    static const char *const characters[] = {"a", "a", "b", "1", "-", "€"};
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    unsigned matches = 0;
    for (int round = 0; round < 10000; round++) {
        g_autofree char *pattern = join_random(random, syntax, G_N_ELEMENTS(syntax), 7);
        if (pattern_check(pattern) != NULL) continue;
        g_autofree char *whole = g_strdup_printf("^(?:%s)$", pattern);
        g_autoptr(GRegex) regex = g_regex_new(whole, 0, 0, NULL);
        if (regex == NULL) continue; /* some versions refuse classes such as [\d-a] */
        for (int i = 0; i < 20; i++) {
            g_autofree char *text = join_random(random, characters, G_N_ELEMENTS(characters), 4);
            bool expected = g_regex_match(regex, text, 0, NULL);
            if (pattern_matches(pattern, text) != expected) ck_abort_msg("%s, %s", pattern, text);
            matches += expected;
        }
    }
    ck_assert_uint_gt(matches, 1000);
}
END_TEST

START_TEST(invalid_and_oversized_patterns_are_refused)
{
    static const char *const bad[] = {"",
                                      "(",
                                      "a)",
                                      "[a",
                                      "[b-a]",
                                      "*",
                                      "a**",
                                      "a{2",
                                      "a{3,2}",
                                      "\\",
                                      "(a)\\1",
                                      "(?=a)",
                                      "[[:alpha:]]",
                                      "é",
                                      "a{99999999999}",
                                      "((a{99}){99}){99}"};
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++)
        ck_assert_msg(pattern_check(bad[i]) != NULL, "%s", bad[i]);
    g_autofree char *deep = g_strnfill(1000000, '(');
    ck_assert_ptr_nonnull(pattern_check(deep));
}
END_TEST

START_TEST(patterns_that_defeat_backtracking_get_a_result)
{
    g_autofree char *text = g_strnfill(128, 'a');
    ck_assert(!pattern_matches("((a*)*|a+)+b", text));
    ck_assert(pattern_matches("(a?){128}a{128}", text));
}
END_TEST

START_TEST(by_default_a_key_is_one_safe_path_segment)
{
    static const char *const good[] = {"7", "Ann.Lee+shop@example.com", "user:42", "_x",
                                       "123e4567-e89b-12d3-a456-426614174000"};
    static const char *const bad[] = {"../x", ".ssh", "-rf", "@file", "+x"};
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    struct fault fault;
    for (size_t i = 0; i < G_N_ELEMENTS(good); i++)
        ck_assert_msg(key_check_new(&spec, good[i], &fault), "%s", good[i]);
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++)
        ck_assert_msg(!key_check_new(&spec, bad[i], &fault), "%s", bad[i]);
    for (const char *mark = "/\\ ;&|<>()$`'\"*?[]{}~#!%=,"; *mark != '\0'; mark++) {
        const char key[] = {'a', *mark, 'b', '\0'};
        ck_assert_msg(!key_check_new(&spec, key, &fault), "%s", key);
    }
}
END_TEST

Suite *pattern_suite(void)
{
    Suite *suite = suite_create("pattern");
    TCase *cases = tcase_create("pattern");
    tcase_add_test(cases, a_valid_pattern_means_the_same_as_in_pcre);
    tcase_add_test(cases, invalid_and_oversized_patterns_are_refused);
    tcase_add_test(cases, patterns_that_defeat_backtracking_get_a_result);
    tcase_add_test(cases, by_default_a_key_is_one_safe_path_segment);
    suite_add_tcase(suite, cases);
    return suite;
}
