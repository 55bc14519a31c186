/* Tables of options, and the options that describe a child. */
#include "cli/options/spec_options.h"
#include "lib/model/schema/spec.pb-c.h"
#include "tests/unit/cli/suites.h"

static struct {
    bool follow, insecure;
    char *name, **labels, *goal;
    int weight;
    uint64_t tail, bytes;
    int64_t timeout_ms;
} given;

static bool parse_goal(const struct cli_option *option, const char *text, GError **error)
{
    return text == NULL || option_parse_text(option, text, error);
}

static const struct cli_option table[] = {
    {"follow", 'f', OPTION_FLAG(&given.follow), "A flag"},
    {"insecure", 0, OPTION_SWITCH(&given.insecure), "A switch"},
    {"name", 'n', OPTION_TEXT(&given.name, "NAME"), "A text"},
    {"label", 0, OPTION_TEXTS(&given.labels, "LABEL"), "Texts"},
    {"weight", 0, OPTION_NUMBER(&given.weight, "N"), "An int"},
    {"tail", 0, OPTION_NUMBER(&given.tail, "N"), NULL},
    {"timeout", 't', OPTION_DURATION(&given.timeout_ms), "A duration"},
    {"size", 0, OPTION_SIZE(&given.bytes), "A size"},
    {"wait", 0, {.parse = parse_goal, .target = &given.goal, .syntax = OPTION_ATTACHED}, "A goal"},
    {0},
};

/* `expected` is the words that remain, or the error. */
static void expect(const struct cli_option *options, const char *line, enum options_result result,
                   const char *expected)
{
    g_autofree char *whole = g_strconcat("brood ", line, NULL);
    g_auto(GStrv) words = NULL;
    int argc = 0;
    ck_assert(g_shell_parse_argv(whole, &argc, &words, NULL));
    g_autofree char **argv = g_memdup2(words, ((size_t)argc + 1) * sizeof *words);
    g_autoptr(GError) error = NULL;
    ck_assert_int_eq(options_parse(options, &argc, argv, &error), result);
    g_autofree char *remaining = g_strjoinv(" ", argv + 1);
    ck_assert_str_eq(error != NULL ? error->message : remaining, expected);
}

START_TEST(values_are_converted_and_the_other_words_remain)
{
    expect(table, "a -f --name x -n y --label 1 --label=2 b --weight=-3 --tail 7 -t 1m --size 2K",
           OPTIONS_PARSED, "a b");
    ck_assert(given.follow);
    ck_assert_str_eq(given.name, "y");
    ck_assert(g_strv_equal((const char **)given.labels, (const char *[]){"1", "2", NULL}));
    ck_assert_int_eq(given.weight, -3);
    ck_assert_uint_eq(given.tail, 7);
    ck_assert_int_eq(given.timeout_ms, 60000);
    ck_assert_uint_eq(given.bytes, 2048);

    expect(table, "-ft2s - -n=z --follow=false", OPTIONS_PARSED, "-");
    ck_assert_int_eq(given.timeout_ms, 2000);
    ck_assert_str_eq(given.name, "z");
    ck_assert(!given.follow);
}
END_TEST

START_TEST(a_switch_can_be_turned_off_and_an_attached_value_leaves_the_next_word)
{
    expect(table, "--insecure --wait a", OPTIONS_PARSED, "a");
    ck_assert(given.insecure);
    ck_assert_ptr_null(given.goal);
    expect(table, "--insecure=false --wait=completed a", OPTIONS_PARSED, "a");
    ck_assert(!given.insecure);
    ck_assert_str_eq(given.goal, "completed");
}
END_TEST

START_TEST(an_error_names_the_option)
{
    expect(table, "--tail=-1", OPTIONS_INVALID, "--tail: '-1' is not a number");
    expect(table, "--weight 2147483648", OPTIONS_INVALID, "--weight: '2147483648' is not a number");
    expect(table, "--insecure=no", OPTIONS_INVALID, "--insecure must be true or false, not 'no'");
    expect(table, "--nonsense", OPTIONS_MALFORMED, "unknown option --nonsense");
    expect(table, "--name", OPTIONS_MALFORMED, "--name requires a value");
    expect(table, "--lable=secret", OPTIONS_MALFORMED,
           "unknown option --lable (did you mean --label?)");
    expect(table, "-name x", OPTIONS_MALFORMED, "unknown option -name (did you mean --name?)");
    expect(spec_options, "--channel=false", OPTIONS_MALFORMED, "--channel does not take a value");
}
END_TEST

START_TEST(help_converts_nothing_and_leaves_out_hidden_options)
{
    expect(table, "--timeout soon --help", OPTIONS_HELP, "");
    g_autofree char *help = options_help(table);
    ck_assert_ptr_nonnull(strstr(help, "-t, --timeout=DURATION"));
    ck_assert_ptr_null(strstr(help, "--tail"));
}
END_TEST

static void expect_spec(const char *line, const char *single_quoted)
{
    expect(spec_options, line, OPTIONS_PARSED, "");
    g_autoptr(cJSON) spec = spec_from_options("web", (char *[]){(char *)"true", NULL});
    g_autofree char *text = g_strdelimit(cJSON_PrintUnformatted(spec), "\"", '\'');
    g_autofree char *expected =
        g_strconcat("{", single_quoted, "'name':'web','command':['true']}", NULL);
    ck_assert_str_eq(text, expected);
}

START_TEST(pairs_and_ports_of_options_are_read)
{
    expect_spec("-e A=x=y -e B= -e A=z -p http -p admin=8080",
                "'env':{'B':'','A':'z'},'ports':{'http':0,'admin':8080},");
    expect(spec_options, "-e =x", OPTIONS_INVALID, "--env: '=x' is not of the form KEY=VALUE");
    expect(spec_options, "-e A", OPTIONS_INVALID, "--env: 'A' is not of the form KEY=VALUE");
    static const char *const ports[] = {"admin=65536", "admin=-1", "admin=x", "=1", ""};
    for (size_t i = 0; i < G_N_ELEMENTS(ports); i++) {
        g_autofree char *line = g_strdup_printf("-p '%s'", ports[i]);
        g_autofree char *error =
            g_strdup_printf("--port: '%s' is not of the form LABEL=NUMBER", ports[i]);
        expect(spec_options, line, OPTIONS_INVALID, error);
    }
}
END_TEST

START_TEST(a_spec_has_only_the_fields_that_were_given)
{
    expect_spec("--nice 0", "");
    expect_spec("--memory 1K --pids 3 --shutdown infinity --restart-limit 2/1s",
                "'restart_limit':{'max':2,'within_ms':1000},'shutdown_ms':-1,"
                "'limits':{'memory_bytes':1024,'pids':3},");
    expect_spec("--before-start='-a b'",
                "'hooks':{'before_start':[{'command':['a','b'],'ignore_failure':true}]},");
}
END_TEST

START_TEST(every_spec_option_names_a_field_of_the_schema)
{
    for (const struct cli_option *option = spec_options; option->name != NULL; option++) {
        g_auto(GStrv) keys = g_strsplit(option->value.field, ".", -1);
        const ProtobufCMessageDescriptor *type = &brood__child_spec__descriptor;
        for (char **key = keys; *key != NULL; key++) {
            const ProtobufCFieldDescriptor *field =
                protobuf_c_message_descriptor_get_field_by_name(type, *key);
            ck_assert_msg(field != NULL, "--%s: no field '%s'", option->name, *key);
            type = field->descriptor;
        }
    }
}
END_TEST

Suite *options_suite(void)
{
    Suite *suite = suite_create("options");
    TCase *all = tcase_create("all");
    tcase_add_test(all, values_are_converted_and_the_other_words_remain);
    tcase_add_test(all, a_switch_can_be_turned_off_and_an_attached_value_leaves_the_next_word);
    tcase_add_test(all, an_error_names_the_option);
    tcase_add_test(all, help_converts_nothing_and_leaves_out_hidden_options);
    tcase_add_test(all, pairs_and_ports_of_options_are_read);
    tcase_add_test(all, a_spec_has_only_the_fields_that_were_given);
    tcase_add_test(all, every_spec_option_names_a_field_of_the_schema);
    suite_add_tcase(suite, all);
    return suite;
}
