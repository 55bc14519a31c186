/* Reading and writing YAML. */
#include "lib/model/json/json_tree.h"
#include "lib/model/json/yaml.h"
#include "tests/unit/cli/suites.h"
#include <string.h>

static void expect_yaml(const char *yaml, const char *json)
{
    g_autoptr(GError) error = NULL;
    cJSON *documents = yaml_parse_source(yaml, strlen(yaml), 0, &error);
    ck_assert_msg(documents != NULL, "%s: %s", yaml, error == NULL ? "" : error->message);
    char *text = cJSON_PrintUnformatted(documents);
    ck_assert_str_eq(text, json);
    g_free(text);
    cJSON_Delete(documents);
}

static void expect_refused(const char *yaml, const char *message)
{
    g_autoptr(GError) error = NULL;
    cJSON *documents = yaml_parse_source(yaml, strlen(yaml), 0, &error);
    ck_assert_msg(documents == NULL, "'%s' was taken", yaml);
    ck_assert_msg(strstr(error->message, message) != NULL, "%s: %s", yaml, error->message);
}

START_TEST(plain_scalars_are_read_as_yaml_1_2_does)
{
    expect_yaml("[null, ~, Null, true, False, TRUE]", "[[null,null,null,true,false,true]]");
    expect_yaml("[0, -1, +5, 012, 0o17, 0xff]", "[[0,-1,5,12,15,255]]");
    expect_yaml("[1.5, -.5, 1e3, 2., 1.5e-1]", "[[1.5,-0.5,1000,2,0.15]]");
    expect_yaml("[yes, no, on, off, y, n]", "[[\"yes\",\"no\",\"on\",\"off\",\"y\",\"n\"]]");
    expect_yaml(
        "[1:30, 1_000, .inf, .nan, 0x, 1e, '-', 1.2.3, 2026-01-01]",
        "[[\"1:30\",\"1_000\",\".inf\",\".nan\",\"0x\",\"1e\",\"-\",\"1.2.3\",\"2026-01-01\"]]");
    expect_yaml("a:", "[{\"a\":null}]");
}
END_TEST

START_TEST(yaml_output_round_trips)
{
    static const char text[] = "{\"name\":\"web\",\"command\":[\"/bin/sh\",\"-c\",\"a: b # "
                               "c\\nd\",\"5\",\"yes\",\"\",\" x\"],"
                               "\"env\":{\"on\":\"null\",\"E\":\"\\u00e9\\t\"},\"umask\":\"0022\","
                               "\"factor\":1.5,\"none\":null,"
                               "\"list\":[{\"a\":true},[]],\"empty\":{}}";
    cJSON *value = cJSON_Parse(text);
    g_autofree char *yaml = yaml_write(value);
    cJSON *documents = yaml_parse_source(yaml, strlen(yaml), 0, NULL);
    ck_assert_msg(cJSON_Compare(cJSON_GetArrayItem(documents, 0), value, true), "%s", yaml);
    cJSON_Delete(documents);
    cJSON_Delete(value);
}
END_TEST

static char *random_text(GRand *random)
{
    static const char *const pieces[] = {
        "a",  "a", "\n", "\n", " ", "\t", "\r", "#",    ": ",   "-",      "---",    "\"",
        "\\", "0", "1",  "s",  "e", ",",  "<<", "null", "\033", "\u2028", "\ufeff", "\u00e9"};
    GString *text = g_string_new(NULL);
    int count = g_rand_int_range(random, 0, 100) == 0 ? 1000 : g_rand_int_range(random, 0, 6);
    while (count-- > 0)
        g_string_append(text, pieces[g_rand_int_range(random, 0, G_N_ELEMENTS(pieces))]);
    return g_string_free(text, FALSE);
}

static cJSON *random_value(GRand *random, int depth)
{
    if (depth == 0 || g_rand_int_range(random, 0, 3) == 0) {
        g_autofree char *text = random_text(random);
        return cJSON_CreateString(text);
    }
    cJSON *value = g_rand_boolean(random) ? cJSON_CreateArray() : cJSON_CreateObject();
    for (int count = g_rand_int_range(random, 0, 4); count > 0; count--) {
        g_autofree char *key = random_text(random);
        cJSON *item = random_value(random, depth - 1);
        if (cJSON_IsArray(value)) cJSON_AddItemToArray(value, item);
        else json_put(value, key, item);
    }
    return value;
}

START_TEST(any_tree_of_texts_round_trips)
{
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    for (int i = 0; i < 3000; i++) {
        g_autoptr(cJSON) value = random_value(random, 3);
        g_autofree char *yaml = yaml_write(value);
        g_autoptr(cJSON) documents = yaml_parse_source(yaml, strlen(yaml), 0, NULL);
        ck_assert_msg(cJSON_Compare(cJSON_GetArrayItem(documents, 0), value, true), "%.999s", yaml);
    }
}
END_TEST

START_TEST(quoted_scalars_are_texts)
{
    expect_yaml("['5', \"true\", 'null', \"\"]", "[[\"5\",\"true\",\"null\",\"\"]]");
    expect_yaml("a: |\n  x\n  y\n", "[{\"a\":\"x\\ny\\n\"}]");
    expect_yaml("a: >\n  1\n", "[{\"a\":\"1\\n\"}]");
    expect_yaml("umask: \"0022\"", "[{\"umask\":\"0022\"}]");
}
END_TEST

START_TEST(documents_are_kept_apart_and_empty_ones_left_out)
{
    expect_yaml("", "[]");
    expect_yaml("# nothing\n", "[]");
    expect_yaml("a: 1\n---\nb: 2\n---\n", "[{\"a\":1},{\"b\":2}]");
    expect_yaml("---\nname: web\nenv: &e {A: x}\nmeta: *e\n",
                "[{\"name\":\"web\",\"env\":{\"A\":\"x\"},\"meta\":{\"A\":\"x\"}}]");
}
END_TEST

START_TEST(unsupported_yaml_is_rejected_with_its_line_number)
{
    expect_refused("a: 1\na: 2\n", "line 2: duplicate key");
    expect_refused("a: !!int \"5\"", "line 1: tags");
    expect_refused("a: !mine {}", "tags");
    expect_refused("a:\n  <<: 1\n", "line 2: a merge key");
    expect_refused("%TAG !a! b\n---\na: 1\n", "line 1: tags");
    expect_refused("[a, b", "line");
    expect_refused("? [a]\n: 1\n", "a key must be a string");
    expect_refused("a: \"\\0\"", "NUL byte");
    expect_refused("a: \t- b\n\t- c", "line");
    expect_refused("\x01", "line");
    expect_refused("a: *unknown", "line");
}
END_TEST

START_TEST(deep_nesting_and_aliases_of_aliases_are_bounded)
{
    g_autofree char *deep = g_strnfill(64, '[');
    expect_refused(deep, "line");
    GString *nested = g_string_new(NULL);
    for (int i = 0; i < 40; i++)
        g_string_append_c(nested, '[');
    for (int i = 0; i < 40; i++)
        g_string_append_c(nested, ']');
    expect_refused(nested->str, "nested too deeply");
    g_string_assign(nested, "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
    for (int i = 1; i < 10; i++) {
        g_string_append_printf(nested, "a%d: &a%d [", i, i);
        for (int j = 0; j < 10; j++)
            g_string_append_printf(nested, "%s*a%d", j == 0 ? "" : ", ", i - 1);
        g_string_append(nested, "]\n");
    }
    expect_refused(nested->str, "too large");
    g_string_truncate(nested, 0);
    for (int i = 0; i <= 1000; i++)
        g_string_append_printf(nested, "- &a%d x\n", i);
    expect_refused(nested->str, "line 1001: more than 1000 anchors");
    g_string_free(nested, TRUE);
}
END_TEST

Suite *yaml_suite(void)
{
    Suite *suite = suite_create("yaml");
    TCase *all = tcase_create("all");
    tcase_add_test(all, plain_scalars_are_read_as_yaml_1_2_does);
    tcase_add_test(all, quoted_scalars_are_texts);
    tcase_add_test(all, yaml_output_round_trips);
    tcase_add_test(all, any_tree_of_texts_round_trips);
    tcase_add_test(all, documents_are_kept_apart_and_empty_ones_left_out);
    tcase_add_test(all, unsupported_yaml_is_rejected_with_its_line_number);
    tcase_add_test(all, deep_nesting_and_aliases_of_aliases_are_bounded);
    suite_add_tcase(suite, all);
    return suite;
}
