#include "lib/model/json/json.h"
#include "lib/model/json/json_text.h"
#include "tests/unit/lib/model/model_test.h"

static struct json_text text_of(const char *text)
{
    return (struct json_text){text, strlen(text)};
}

static void expect_member(const char *object, const char *key, const char *expected)
{
    g_autofree char *text = json_of(object);
    struct json_text value = {NULL, 0};
    bool found = json_text_member(text_of(text), key, &value);
    ck_assert_msg(found == (expected != NULL), "%s of %s", key, object);
    if (!found) return;
    g_autofree char *wanted = json_of(expected);
    g_autofree char *got = g_strndup(value.text, value.size);
    ck_assert_str_eq(got, wanted);
}

START_TEST(a_member_is_found_as_it_was_written)
{
    expect_member("{'a':1,'b':[{'c':'}'},2],'d':{}}", "a", "1");
    expect_member("{'a':1,'b':[{'c':'}'},2],'d':{}}", "b", "[{'c':'}'},2]");
    expect_member(" { 'a' : 1 , 'd' : { 'x' : [ ] } } ", "d", "{ 'x' : [ ] }");
    expect_member("{'a':1.50e+3\n,'b':true}", "a", "1.50e+3");
    expect_member("{'a':'\\\\','b':'\\',x'}", "b", "'\\',x'");
    expect_member("{'b':{'a':1}}", "a", NULL);
    expect_member("{'ab':1}", "a", NULL);
    expect_member("{}", "a", NULL);
    expect_member("[1]", "a", NULL);
    expect_member("'a'", "a", NULL);
}
END_TEST

START_TEST(an_opaque_value_is_checked_only_for_its_grammar)
{
    const char *good[] = {"1e999", " [ ] ", "{\"a\":{},\"a\":[true,false,null]}",
                          "\"\\u0000\\ud800\""};
    const char *bad[] = {"",      "[1,]", "[1}", "{\"a\"}", "{\"a\":1,}", "{1:1}",     "1 2",
                         "[1 2]", "tru",  "01",  "[[]",     "\"\\x\"",    "\"\\u12\"", "\"\xff\""};
    for (size_t i = 0; i < G_N_ELEMENTS(good); i++)
        ck_assert_msg(json_check(good[i], strlen(good[i]), NULL), "%s", good[i]);
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++)
        ck_assert_msg(!json_check(bad[i], strlen(bad[i]), NULL), "%s", bad[i]);
}
END_TEST

START_TEST(a_compact_text_is_one_line_and_keeps_its_strings)
{
    g_autofree char *text = json_of("\r\n{ 'a b' : [ 1 ,\t'  \\' ' ],\n'c':1e5 }\n");
    g_autofree char *wanted = json_of("{'a b':[1,'  \\' '],'c':1e5}");
    size_t size = 0;
    g_autofree char *compact = json_text_compact(text, strlen(text), &size);
    ck_assert_str_eq(compact, wanted);
    ck_assert_uint_eq(size, strlen(wanted));
}
END_TEST

START_TEST(a_plain_string_loses_its_quotes)
{
    struct json_text string;
    ck_assert(json_text_plain_string(text_of("\"web\""), &string));
    ck_assert_uint_eq(string.size, 3);
    ck_assert(!json_text_plain_string(text_of("\"w\\u0065b\""), &string));
    ck_assert(!json_text_plain_string(text_of("17"), &string));
    ck_assert(!json_text_plain_string(text_of("\""), &string));
}
END_TEST

Suite *json_text_suite(void)
{
    Suite *suite = suite_create("json text");
    TCase *tests = tcase_create("all");
    tcase_add_test(tests, a_member_is_found_as_it_was_written);
    tcase_add_test(tests, an_opaque_value_is_checked_only_for_its_grammar);
    tcase_add_test(tests, a_compact_text_is_one_line_and_keeps_its_strings);
    tcase_add_test(tests, a_plain_string_loses_its_quotes);
    suite_add_tcase(suite, tests);
    return suite;
}
