#include "lib/httpd/problem.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_text.h"
#include "tests/unit/http/suites.h"

#include <cjson/cJSON.h>
#include <glib.h>
#include <string.h>

static const char *string_of(const cJSON *object, const char *name)
{
    return cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(object, name));
}

START_TEST(every_fault_code_gives_a_complete_problem_document)
{
    struct fault fault = {.code = (enum fault_code)_i};
    size_t size = 0;

    g_strlcpy(fault.field, "/spec/command/0", sizeof fault.field);
    g_strlcpy(fault.detail, "it is \"so\"\n", sizeof fault.detail);
    Brood__Problem problem = problem_from_fault(&fault);
    problem.request_id = (char *)"r-1";
    g_autofree char *text = json_encode_text(&problem.base, &size);
    cJSON *document = cJSON_ParseWithLength(text, size);
    ck_assert_ptr_nonnull(document);
    ck_assert_uint_eq(size, strlen(text));
    ck_assert_int_eq(cJSON_GetArraySize(document), 8);
    ck_assert_str_eq(string_of(document, "detail"), "it is \"so\"\n");
    ck_assert_str_eq(string_of(document, "field"), "/spec/command/0");
    ck_assert_str_eq(string_of(document, "code"), fault_code_name(fault.code));
    ck_assert_str_eq(string_of(document, "request_id"), "r-1");
    ck_assert_str_ne(string_of(document, "title"), "");
    ck_assert(g_str_has_prefix(string_of(document, "type"), "urn:brood:problem:"));
    ck_assert_int_eq(cJSON_GetObjectItem(document, "status")->valueint,
                     (int)fault_http_status(fault.code));
    ck_assert(cJSON_IsBool(cJSON_GetObjectItem(document, "retryable")));
    cJSON_Delete(document);
}
END_TEST

START_TEST(a_problem_document_can_include_the_child)
{
    struct fault fault = {.code = FAULT_EXISTS};
    size_t size = 0;
    Brood__Problem problem = problem_from_fault(&fault);
    problem.child = JSON_VALUE("{\"a\":1}", 7);
    g_autofree char *text = json_encode_text(&problem.base, &size);
    ck_assert(g_str_has_suffix(text, ",\"child\":{\"a\":1}}"));
}
END_TEST

START_TEST(a_text_cut_within_a_character_is_still_utf8)
{
    struct fault fault = {.code = FAULT_INVALID};
    size_t size = 0;
    memset(fault.detail, 'x', sizeof fault.detail - 1);
    fault.detail[sizeof fault.detail - 2] = (char)0xc3;
    Brood__Problem problem = problem_from_fault(&fault);
    g_autofree char *text = json_encode_text(&problem.base, &size);
    ck_assert(g_utf8_validate(text, (gssize)size, NULL));
}
END_TEST

START_TEST(indented_json_means_the_same)
{
    const char *text = "{\"a\":[1,{\"b\":\"x,{}[]:\\\"\\\\\"}],\"c\":{},\"d\":[],\"e\":null}";
    size_t size = 0;
    g_autofree char *indented = json_text_indent(text, strlen(text), &size);
    cJSON *before = cJSON_Parse(text), *after = cJSON_ParseWithLength(indented, size);
    ck_assert_ptr_nonnull(after);
    ck_assert(cJSON_Compare(before, after, true));
    ck_assert_ptr_nonnull(strstr(indented, "\n  \"c\": {},\n"));
    cJSON_Delete(before);
    cJSON_Delete(after);
}
END_TEST

TCase *problem_tests(void)
{
    TCase *tests = tcase_create("problem");
    tcase_add_loop_test(tests, every_fault_code_gives_a_complete_problem_document, FAULT_NONE + 1,
                        FAULT_CODES);
    tcase_add_test(tests, a_problem_document_can_include_the_child);
    tcase_add_test(tests, a_text_cut_within_a_character_is_still_utf8);
    tcase_add_test(tests, indented_json_means_the_same);
    return tests;
}
