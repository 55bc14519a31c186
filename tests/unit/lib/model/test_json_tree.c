#include "lib/model/json/json_tree.h"
#include "tests/unit/lib/model/model_test.h"

static cJSON *parse(const char *single_quoted)
{
    g_autofree char *text = json_of(single_quoted);
    return cJSON_Parse(text);
}

START_TEST(a_missing_member_or_one_of_another_type_reads_as_empty)
{
    g_autoptr(cJSON) json = parse("{'s':'x','e':'','n':2,'t':true,'o':{'a':[{'name':'w'}]}}");
    ck_assert_str_eq(json_string(json, "s"), "x");
    ck_assert_ptr_null(json_string(json, "S"));
    ck_assert_ptr_null(json_string(json, "n"));
    ck_assert_ptr_null(json_string(NULL, "s"));
    ck_assert_str_eq(json_string_or_empty(json, "n"), "");
    ck_assert_str_eq(json_string_or(json, "e", "-"), "-");
    ck_assert(json_number(json, "n") == 2 && json_number(json, "s") == 0);
    ck_assert(json_true(json, "t") && !json_true(json, "n"));
    ck_assert(json_is(json, "s", "x") && json_is(json, "n", NULL) && !json_is(json, "e", NULL));
    ck_assert_ptr_nonnull(json_named(json_member_at(json, "o.a"), "w"));
    ck_assert_ptr_null(json_named(json_member_at(json, "o.a"), "x"));
    ck_assert_ptr_null(json_member_at(json, "s.a.b"));
}
END_TEST

START_TEST(a_put_replaces_a_member_and_creates_the_objects_of_its_path)
{
    g_autoptr(cJSON) json = parse("{'a':1,'b':{'c':2}}");
    json_put(json, json->child->string, cJSON_CreateNumber(3));
    json_put(json, "x.y", cJSON_CreateTrue());
    json_put_at(json, "b.d.e", cJSON_CreateNull());
    g_autofree char *text = cJSON_PrintUnformatted(json);
    g_autofree char *expected = json_of("{'b':{'c':2,'d':{'e':null}},'a':3,'x.y':true}");
    ck_assert_str_eq(text, expected);
}
END_TEST

Suite *json_tree_suite(void)
{
    Suite *suite = suite_create("json_tree");
    TCase *all = tcase_create("all");
    tcase_add_test(all, a_missing_member_or_one_of_another_type_reads_as_empty);
    tcase_add_test(all, a_put_replaces_a_member_and_creates_the_objects_of_its_path);
    suite_add_tcase(suite, all);
    return suite;
}
