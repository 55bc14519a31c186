#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/variables.h"
#include "tests/unit/lib/model/model_test.h"

static const struct refusal refusals[] = {
    {"'env_files':['a']", "/env_files/0", "absolute"},
    {"'directories':[{}]", "/directories/0/path", "relative"},
    {"'directories':[{'path':'a/../..'}]", "/directories/0/path", "relative"},
    {"'directories':[{'path':''}]", "/directories/0/path", "relative"},
    {"'directories':[{'path':'.'}]", "/directories/0/path", "relative"},
    {"'directories':[{'path':'/a'}]", "/directories/0/path", "relative"},
    {"'directories':[{'path':'a','mode':'0758'}]", "/directories/0/mode", "octal"},
    {"'process':{'pid_file':'/a'}", "/process/pid_file", "forking"},
    {"'process':{'forking':true,'accept_main_pid':true}", "/process/accept_main_pid", "pid_file"},
    {"'process':{'nice':20}", "/process/nice", "between"},
    {"'process':{'oom_score_adjust':-1001}", "/process/oom_score_adjust", "between"},
    {"'process':{'ambient_capabilities':['chown']}", "/process/ambient_capabilities/0",
     "capability"},
    {"'process':{'supplementary_groups':['']}", "/process/supplementary_groups/0", "group"},
    {"'process':{'rlimits':{'cores':'1'}}", "/process/rlimits/cores", "resource"},
    {"'process':{'rlimits':{'locks':'1'}}", "/process/rlimits/locks", "reserves"},
    {"'process':{'rlimits':{'core':'2:1'}}", "/process/rlimits/core", "SOFT"},
    {"'sandbox':{'read_only':['usr']}", "/sandbox/read_only/0", "absolute"},
    {"'hooks':{'stop':[{}]}", "/hooks/stop/0/command", "is required"},
    {"'reload':{'commands':[{'command':['a'],'timeout_ms':0}]}", "/reload/commands/0/timeout_ms",
     "between"},
    {"'reload':{'signal':'HUP'}", "/reload/signal", "signal"},
    {"'reload':{'config_version':'1'}", "/reload/config_version",
     "'reload.signal' or 'reload.commands'"},
};

START_TEST(a_bad_value_is_refused_by_its_field)
{
    struct fault fault;
    g_autofree char *quoted = g_strdup_printf("{'name':'a','command':['a'],%s}", refusals[_i].text);
    g_autofree char *text = json_of(quoted);
    message_autofree Brood__ChildSpec *spec = (Brood__ChildSpec *)json_decode_text(
        &brood__child_spec__descriptor, text, strlen(text), &fault);
    ck_assert_ptr_nonnull(spec);
    ck_assert(!spec_check(spec, "", &fault));
    expect_fault(&fault, &refusals[_i]);
}
END_TEST

START_TEST(defaults_that_are_spelled_out_need_no_runner)
{
    message_autofree Brood__ChildSpec *spec =
        good_spec("{'name':'a','command':['a'],'process':{'nice':0},'hooks':{'stop':[]},"
                  "'sandbox':{},'stop_mode':'main','reload':{'signal':'SIGHUP'}}");
    spec_canonicalise(spec);
    ck_assert(!spec_needs_runner(spec));
}
END_TEST

/* A file, a word, and the words that it becomes, each with a bar behind it. */
static const char *const expansions[][3] = {
    {"A=a b # c ", "${A}", "a b # c|"},
    {" A = 'a\nb' \"\\$c\\n\"", "${A}", "a\nb$c\\n|"},
    {"A=a\\\nb\\ \r\n", "${A}", "ab |"},
    {"A=1\n#A=2\n;A=3\nexport A=4\nA\n", "${A}", "1|"},
    {"A=1\nA=$A", "${A}", "$A|"},
    {"A=\"open", "${A}", "open|"},
    {"A=-a 'b c' \"\" d", "$A", "-a|b c||d|"},
    {"", "$A", ""},
    {"", "${A}", "|"},
    {"A=1", "a$A $$A $${A} ${A:-b} ${A", "a$A $A ${A} ${A:-b} ${A|"},
};

START_TEST(variables_are_read_and_replaced)
{
    g_autoptr(GHashTable) variables = variables_new();
    g_autoptr(GString) found = g_string_new(NULL);
    variables_parse(variables, expansions[_i][0]);
    g_auto(GStrv) words = variables_expand(variables, (char *const *)&expansions[_i][1], 1);
    for (char **word = words; *word != NULL; word++)
        g_string_append_printf(found, "%s|", *word);
    ck_assert_str_eq(found->str, expansions[_i][2]);
}
END_TEST

START_TEST(an_expansion_is_bounded)
{
    g_autoptr(GHashTable) variables = variables_new();
    char *many = g_strnfill(LIMIT_ENV_FILE_BYTES, ' ');
    for (size_t i = 0; i <= LIMIT_EXEC_STRINGS; i++)
        many[2 * i] = 'a';
    g_hash_table_insert(variables, g_strdup("A"), many);
    ck_assert_ptr_null(variables_expand(variables, (char *[]){(char[]){"$A"}}, 1));
    ck_assert_ptr_null(variables_expand(variables, (char *[]){(char[]){"${A}${A}"}}, 1));
}
END_TEST

Suite *spec_daemon_suite(void)
{
    Suite *suite = suite_create("spec_daemon");
    TCase *cases = tcase_create("spec_daemon");
    tcase_add_loop_test(cases, a_bad_value_is_refused_by_its_field, 0, G_N_ELEMENTS(refusals));
    tcase_add_test(cases, defaults_that_are_spelled_out_need_no_runner);
    tcase_add_loop_test(cases, variables_are_read_and_replaced, 0, G_N_ELEMENTS(expansions));
    tcase_add_test(cases, an_expansion_is_bounded);
    suite_add_tcase(suite, cases);
    return suite;
}
