/* A release from the command line: variables, the plan as text, and what a rollout's end means. */
#include "cli/manifest/plan_text.h"
#include "cli/wait/rollout_log.h"
#include "cli/wait/rollout_wait.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/manifest_reader.h"
#include "lib/model/manifest/manifest_vars.h"
#include "tests/unit/cli/suites.h"
#include <string.h>

/* JSON with ' for ". */
static cJSON *parse(const char *text)
{
    g_autofree char *quoted = g_strdelimit(g_strdup(text), "'", '"');
    cJSON *json = json_parse_source(quoted, strlen(quoted), 1, NULL);
    ck_assert_msg(json != NULL, "no JSON: %s", text);
    return json;
}

static const struct {
    const char *vars, *assignment, *child;
    const char *outcome; /* a part of the filled manifest, or of "FIELD: DETAIL" */
} fillings[] = {
    {"['v']", "v=1.10", "'command':['a-${v}-${v}']", "\"a-1.10-1.10\""},
    {"['v']", "v=\",${v}", "'command':['${v}']", "[\"\\\",${v}\"]"},
    {"{'n':3}", NULL, "'count':'${n}','ports':{'a':'80${n}'},'env':{'count':'${n}'}",
     "\"count\":3,\"ports\":{\"a\":803},\"env\":{\"count\":\"3\"}"},
    {"{'on':false}", "on=true", "'channel':'${on}'", "\"channel\":true"},
    {"{'v':'x'}", "v=", "'command':['a${v}']", "[\"a\"]"},
    {"[]", NULL, "'command':['$${A} $A $$ ${BROOD_NAME}']", "${A} $A $$ ${BROOD_NAME}"},
    {"['v']", NULL, "", "'v' has no value"},
    {"['v']", "v", "", "NAME=VALUE"},
    {"['release']", "relaese=1", "", "declares 'relaese' under 'vars'; did you mean 'release'?"},
    {"{'v':[]}", NULL, "", "/vars: the default value of 'v' must be a string"},
    {"{'v':1}", NULL, "'vars':{'v':2}", "a different default"},
    {"['BROOD_NAME']", NULL, "", "/vars: a variable name"},
    {"'v'", NULL, "", "/vars: 'vars' must be a list of names"},
    {"[]", NULL, "'command':['a','${V}']", "/children/0/command/1: undefined variable ${V}"},
    {"[]", NULL, "'command':['${BROOD_NAME']", "undefined variable"},
    {"[]", NULL, "'command':[],'meta':{'a':'${BROOD_NAME}'}", "brood does not set it"},
    {"[]", NULL, "'command':[],'secrets':{'A':'${BROOD_NAME}'}", "undefined variable ${...}"},
    {"[]", NULL, "'command':[],'meta':{'a':'${BROOD_NAME}'}", "/meta/a: undefined variable"},
    {"[]", NULL, "'secrets':{'A':'hunt${er2}'}", "/secrets/A: undefined variable ${...}"},
};

START_TEST(a_variable_is_filled_in_or_named_in_an_error)
{
    g_autofree char *text =
        g_strdup_printf("{'vars':%s,'children':[{%s}]}", fillings[_i].vars, fillings[_i].child);
    g_autoptr(cJSON) manifest = parse(text), vars = cJSON_CreateObject();
    char *assignments[] = {(char *)fillings[_i].assignment, NULL};
    struct fault fault;
    bool good = manifest_vars_declare(vars, manifest, &fault) &&
                manifest_vars_set(vars, assignments, &fault);
    g_autoptr(GArray) diagnostics = diagnostics_new();
    if (good) manifest_vars_fill(vars, manifest, diagnostics);
    if (good) reader_convert(manifest, &reader_manifest, diagnostics);
    if (diagnostics->len > 0) fault = g_array_index(diagnostics, struct diagnostic, 0).fault;
    good = good && diagnostics->len == 0;
    g_autofree char *outcome = good ? cJSON_PrintUnformatted(manifest)
                                    : g_strconcat(fault.field, ": ", fault.detail, NULL);
    ck_assert_msg(strstr(outcome, fillings[_i].outcome) != NULL, "%s: %s", text, outcome);
}
END_TEST

/* Every text of up to six of these parts. */
START_TEST(escaped_text_survives_variable_expansion)
{
    static const char *const parts[] = {"$", "{", "}", "v", "${BROOD_NAME}", ""};
    g_autoptr(cJSON) vars = parse("{'v':'filled'}");
    for (unsigned number = 0; number < 6 * 6 * 6 * 6 * 6 * 6; number++) {
        g_autoptr(GString) text = g_string_new(NULL);
        for (unsigned i = 0, rest = number; i < 6; i++, rest /= 6)
            g_string_append(text, parts[rest % 6]);
        g_autoptr(cJSON) spec = cJSON_CreateObject(), manifest = cJSON_CreateObject();
        cJSON *word = cJSON_CreateString(text->str);
        cJSON_AddItemToArray(cJSON_AddArrayToObject(spec, "command"), word);
        cJSON *member = cJSON_AddNullToObject(cJSON_AddObjectToObject(spec, "meta"), text->str);
        cJSON_AddItemReferenceToArray(cJSON_AddArrayToObject(manifest, "children"), spec);
        manifest_vars_escape(manifest);
        g_autoptr(GArray) diagnostics = diagnostics_new();
        manifest_vars_fill(vars, manifest, diagnostics);
        if (diagnostics->len > 0 || strcmp(word->valuestring, text->str) != 0)
            ck_abort_msg("%s has become %s", text->str, word->valuestring);
        if (strcmp(member->string, text->str) != 0)
            ck_abort_msg("the key %s has become %s", text->str, member->string);
    }
}
END_TEST

START_TEST(replicas_are_shown_together_and_no_value_leaves_its_line)
{
#define UPDATE                                                                                     \
    "'action':'update','restarts':true,'diff':[{'field':'/env/A','from':1,'to':'\\n```'}]"
    message_autofree Brood__ApplyResponse *report =
        decode_response(&brood__apply_response__descriptor,
                        "{'changed':true,'plan_id':'p','index':1,"
                        "'applications':[],'plan':[{'name':'a'," UPDATE "},{'name':'b'," UPDATE "},"
                        "{'name':'c','action':'none'},{'name':'d','action':'delete'}]}");
    g_autofree char *text = plan_text(report, NULL, PLAN_MARKDOWN);
    ck_assert_str_eq(
        text, "```diff\n! a, b: update, restart\n-     env/A: 1\n+     env/A: \"\\n```\"\n"
              "- d: delete\n```\n\n**0 to create, 2 to update, 1 to delete, 1 unchanged**\n");
}
END_TEST

START_TEST(only_succeeded_and_not_tried_exit_with_0)
{
    for (unsigned i = 0; i <= brood__verdict__outcome__descriptor.n_values; i++)
        ck_assert_int_eq(exit_code_of_outcome(i) == EXIT_DONE,
                         i == OUTCOME(SUCCEEDED) || i == OUTCOME(NOT_TRIED));
}
END_TEST

START_TEST(a_child_s_output_cannot_drive_the_terminal)
{
    message_autofree Brood__FailingChild *child =
        decode_response(&brood__failing_child__descriptor,
                        "{'name':'a','reason':'why','log_tail':'one\\r\\n\\u001b[1mtwo'}");
    Brood__Rollout rollout = BROOD__ROLLOUT__INIT;
    rollout.failing = &child;
    rollout.n_failing = 1;
    g_autofree char *text = rollout_failures(&rollout);
    ck_assert_str_eq(text, "a failed: why\n  | one\n  | \uFFFD[1mtwo\n");
}
END_TEST

Suite *release_suite(void)
{
    Suite *suite = suite_create("release");
    TCase *all = tcase_create("all");
    tcase_set_timeout(all, 60);
    tcase_add_loop_test(all, a_variable_is_filled_in_or_named_in_an_error, 0,
                        G_N_ELEMENTS(fillings));
    tcase_add_test(all, escaped_text_survives_variable_expansion);
    tcase_add_test(all, replicas_are_shown_together_and_no_value_leaves_its_line);
    tcase_add_test(all, only_succeeded_and_not_tried_exit_with_0);
    tcase_add_test(all, a_child_s_output_cannot_drive_the_terminal);
    suite_add_tcase(suite, all);
    return suite;
}
