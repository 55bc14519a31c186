/* test_json_parse.c — what is JSON, and what is not. */
#include "lib/model/limits.h"
#include "tests/unit/lib/model/model_test.h"

/* A literal may have NUL bytes within. */
#define EXPECT_REFUSED(literal, field, sentence)                                                   \
    expect_refused((literal), sizeof(literal) - 1, (field), (sentence))

static void expect_refused(const char *text, size_t size, const char *field, const char *sentence)
{
    struct fault fault = {.code = FAULT_NONE};
    /* A copy without a NUL behind it, so that a sanitizer sees what reads too far. */
    g_autofree char *copy = g_memdup2(text, size);
    cJSON *tree = json_parse(copy, size, &fault);
    ck_assert_msg(tree == NULL, "accepted: %s", text);
    struct refusal refusal = {.text = text, .field = field, .sentence = sentence};
    expect_fault(&fault, &refusal);
    ck_assert_int_eq(fault.code, FAULT_INVALID);
}

static void expect_parsed(const char *text)
{
    struct fault fault = {.code = FAULT_NONE};
    g_autofree char *copy = g_memdup2(text, strlen(text));
    cJSON *tree = json_parse(copy, strlen(text), &fault);
    ck_assert_msg(tree != NULL, "refused: %s: %s", text, fault.detail);
    cJSON_Delete(tree);
}

START_TEST(json_is_parsed)
{
    expect_parsed("{}");
    expect_parsed(" \t\r\n{ \"a\" : [ 1 , -2.5e+3 , true , false , null , \"x\" , {} , [] ] } \n");
    expect_parsed("\"\\u00e9\\ud83d\\ude00 \\\\ \\\" \\/ \\b\\f\\n\\r\\t\"");
    expect_parsed("\"\xc3\xa9 \xf0\x9f\x98\x80\"");
    expect_parsed("0");
    expect_parsed("-0.0");
    expect_parsed("{\"a\":{\"a\":1},\"b\":{\"a\":1}}");
}
END_TEST

START_TEST(invalid_json_is_rejected)
{
    EXPECT_REFUSED("", "", "the input is empty");
    EXPECT_REFUSED("  \n", "", "the input is empty");
    EXPECT_REFUSED("{", "", "line 1");
    EXPECT_REFUSED("{\"a\":1,}", "", "expected a key");
    EXPECT_REFUSED("[1,]", "", "expected a value");
    EXPECT_REFUSED("[1 2]", "", "expected ','");
    EXPECT_REFUSED("{a:1}", "", "expected a key");
    EXPECT_REFUSED("{'a':1}", "", "expected a key");
    EXPECT_REFUSED("[1}", "", "expected ','");
    EXPECT_REFUSED("]", "", "expected a value");
    EXPECT_REFUSED("nul", "", "expected a value");
    EXPECT_REFUSED("True", "", "expected a value");
    EXPECT_REFUSED("NaN", "", "expected a value");
    EXPECT_REFUSED("// x\n{}", "", "expected a value");
    EXPECT_REFUSED("\xef\xbb\xbf{}", "", "expected a value");
    EXPECT_REFUSED("\v{}", "", "expected a value");
    EXPECT_REFUSED("{}\0", "", "unexpected data");
    EXPECT_REFUSED("\0", "", "expected a value");
}
END_TEST

START_TEST(trailing_data_is_rejected)
{
    EXPECT_REFUSED("{} {}", "", "unexpected data after the document");
    EXPECT_REFUSED("{}x", "", "unexpected data");
    EXPECT_REFUSED("1,", "", "unexpected data");
    EXPECT_REFUSED("{}\n{", "", "line 2, column 1");
}
END_TEST

START_TEST(strings_are_utf8_without_control_characters)
{
    EXPECT_REFUSED("\"a", "", "unterminated string");
    EXPECT_REFUSED("\"a\\", "", "unterminated string");
    EXPECT_REFUSED("\"a\\\"", "", "unterminated string");
    EXPECT_REFUSED("\"a\nb\"", "", "control character");
    EXPECT_REFUSED("\"a\0b\"", "", "control character");
    EXPECT_REFUSED("\"a\\u0000b\"", "", "U+0000");
    EXPECT_REFUSED("{\"a\\u0000b\":1}", "", "U+0000");
    EXPECT_REFUSED("\"\\x41\"", "", "syntax error");
    EXPECT_REFUSED("\"\\u12\"", "", "syntax error");
    EXPECT_REFUSED("\"\\ud800\"", "", "syntax error");
    EXPECT_REFUSED("\"\\udc00\"", "", "syntax error");
    EXPECT_REFUSED("\"\xff\"", "", "UTF-8");
    EXPECT_REFUSED("\"\xc3\"", "", "UTF-8");
    EXPECT_REFUSED("\"\xc3", "", "UTF-8");
    EXPECT_REFUSED("\"\xc0\xaf\"", "", "UTF-8");
    EXPECT_REFUSED("\"\xed\xa0\x80\"", "", "UTF-8");
    EXPECT_REFUSED("\"\xf4\x90\x80\x80\"", "", "UTF-8");
}
END_TEST

START_TEST(numbers_have_the_form_of_json_and_are_finite)
{
    EXPECT_REFUSED("01", "", "begin with 0");
    EXPECT_REFUSED("-01", "", "begin with 0");
    EXPECT_REFUSED("-", "", "expected a digit");
    EXPECT_REFUSED("1.", "", "expected a digit");
    EXPECT_REFUSED("1.e5", "", "expected a digit");
    EXPECT_REFUSED("1e", "", "expected a digit");
    EXPECT_REFUSED("+1", "", "expected a value");
    EXPECT_REFUSED(".5", "", "expected a value");
    EXPECT_REFUSED("0x10", "", "unexpected data");
    EXPECT_REFUSED("1-2", "", "unexpected data");
    EXPECT_REFUSED("1e999", "", "too large");
    EXPECT_REFUSED("{\"a\":[0,{\"b/c\":-1e999}]}", "/a/1/b~1c", "too large");
    EXPECT_REFUSED("1111111111111111111111111111111111111111111111111111111111111111111", "",
                   "too long");
}
END_TEST

START_TEST(a_key_given_twice_is_refused)
{
    EXPECT_REFUSED("{\"a\":1,\"a\":1}", "/a", "duplicate key 'a'");
    EXPECT_REFUSED("[{\"b\":{\"x\":1,\"y~\":2,\"y~\":3}}]", "/0/b/y~0", "duplicate key");
    EXPECT_REFUSED("{\"a\":1,\"\\u0061\":1}", "/a", "duplicate key");
}
END_TEST

START_TEST(a_key_given_twice_among_many_is_refused)
{
    g_autoptr(GString) text = g_string_new("{");
    for (int i = 0; i < 5000; i++)
        g_string_append_printf(text, "\"key-%d\":%d,", i, i);
    size_t size = text->len;
    g_string_append(text, "\"z\":1}");
    expect_parsed(text->str);
    for (int again = 3; again < 5000; again += 4000) {
        g_string_truncate(text, size);
        g_string_append_printf(text, "\"key-%d\":1}", again);
        g_autofree char *field = g_strdup_printf("/key-%d", again);
        expect_refused(text->str, text->len, field, "duplicate key");
    }
}
END_TEST

START_TEST(nesting_has_a_limit)
{
    g_autoptr(GString) text = g_string_new(NULL);
    for (int i = 0; i < LIMIT_JSON_DEPTH; i++)
        g_string_append(text, "[");
    for (int i = 0; i < LIMIT_JSON_DEPTH; i++)
        g_string_append(text, "]");
    expect_parsed(text->str);
    g_string_prepend(text, "[");
    g_string_append(text, "]");
    expect_refused(text->str, text->len, "", "nested too deeply");
    /* A hundred thousand brackets must not be a hundred thousand calls. */
    g_string_truncate(text, 0);
    for (int i = 0; i < 100000; i++)
        g_string_append(text, "{\"a\":[");
    expect_refused(text->str, text->len, "", "nested too deeply");
}
END_TEST

START_TEST(a_truncated_document_is_refused_wherever_it_ends)
{
    g_autofree char *whole =
        json_of("{'name':'web','command':['/bin/sh','\\u00e9'],'shutdown_ms':100,'env':{}}");
    for (size_t size = 1; size < strlen(whole); size++)
        expect_refused(whole, size, "", "invalid JSON");
}
END_TEST

START_TEST(the_parser_accepts_a_null_fault)
{
    ck_assert_ptr_null(json_parse("{", 1, NULL));
    ck_assert_ptr_null(json_parse("[1e999]", 7, NULL));
}
END_TEST

Suite *json_parse_suite(void)
{
    Suite *suite = suite_create("json_parse");
    TCase *cases = tcase_create("json_parse");
    tcase_add_test(cases, json_is_parsed);
    tcase_add_test(cases, invalid_json_is_rejected);
    tcase_add_test(cases, trailing_data_is_rejected);
    tcase_add_test(cases, strings_are_utf8_without_control_characters);
    tcase_add_test(cases, numbers_have_the_form_of_json_and_are_finite);
    tcase_add_test(cases, a_key_given_twice_is_refused);
    tcase_add_test(cases, a_key_given_twice_among_many_is_refused);
    tcase_add_test(cases, nesting_has_a_limit);
    tcase_add_test(cases, a_truncated_document_is_refused_wherever_it_ends);
    tcase_add_test(cases, the_parser_accepts_a_null_fault);
    suite_add_tcase(suite, cases);
    return suite;
}
