#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/daemon_client.h"
#include "lib/model/spec/variables.h"
#include "tests/unit/lib/model/model_test.h"

static const struct refusal refusals[] = {
    {"'may_run_twice':true,'partition':'fence'", "/partition", "cannot be fenced"},
    {"'hooks':{'before_start':[{'command':['docker','exec','a']},{'command':['docker','start']}]}",
     "/hooks/before_start/1/command", "may_run_twice"},
    {"'env_files':['a']", "/env_files/0", "absolute"},
    {"'directories':[{'path':'a','shared':true}]", "/directories/0/shared", "type state"},
    {"'directories':[{}]", "/directories/0/path", "relative"},
    {"'directories':[{'path':'a/../..'}]", "/directories/0/path", "relative"},
    {"'directories':[{'path':'brood'}]", "/directories/0/path", "reserved"},
    {"'directories':[{'path':'brood-agent/data'}]", "/directories/0/path", "reserved"},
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

static const struct {
    const char *line;
    bool is_refused;
} commands[] = {
    {"docker run --rm app", true},
    {"/usr/bin/docker -H unix:///a --tls container start -a app", true},
    {"docker --context=a compose -f 'my file' -p shop up", true},
    {"docker-compose --verbose up", true},
    {"docker service create app", true},
    {"nerdctl -n a run app", true},
    {"k3s ctr run app", true},
    {"kubectl -n a run app", true},
    {"kubectl -n a get deploy", false},
    {"incus launch images:debian/13 app", true},
    {"k3s server --docker", false},
    {"ctr -n a tasks start app", true},
    {"podman --remote run app", true},
    {"podman run --rm --remote app", true},
    {"podman --url=unix:///a run app", true},
    {"env -i CONTAINER_HOST=unix:///a podman run app", true},
    {"sudo -E -u docker env A='b c' nice -n 5 docker run app", true},
    {"timeout -k 5 1h flock /run/docker docker run app", true},
    {"with-secrets production -- docker run app", true},
    {"sg docker -c 'docker run app'", true},
    {"bash -euo pipefail -c 'A=b; docker pull app && exec docker \\\n run app'", true},
    {"sh -c 'export CONTAINER_HOST=a\nif podman run app; then :; fi'", true},
    {"sh -c 'id=\"$(docker run -d app)\"'", true},
    {"sh -c 'exec \"$@\"' name docker run app", true},
    {"docker ps --filter name=run", false},
    {"docker --debug logs start", false},
    {"docker system prune", false},
    {"docker compose logs up", false},
    {"podman --remote ps", false},
    {"podman --remote=false run app sh -c 'docker run app'", false},
    {"env A=b npm --prefix /srv/docker start", false},
    {"sh -c 'cd /srv/docker && docker ps\nnpm start'", false},
    {"sh -c 'echo \"a; docker run\" docker run # ; docker run'", false},
    {"sh -c '\"unfinished \\'", false},
};

/* Returns a spec whose command has the words of `line`. */
static Brood__ChildSpec *spec_with_command(const char *line)
{
    Brood__ChildSpec *spec = good_spec("{'name':'a','command':['a']}");
    g_free(spec->command[0]);
    g_free(spec->command);
    int count = 0;
    ck_assert(g_shell_parse_argv(line, &count, &spec->command, NULL));
    spec->n_command = (size_t)count;
    return spec;
}

START_TEST(a_client_of_a_container_daemon_needs_may_run_twice)
{
    g_autofree char *quoted = g_shell_quote(commands[_i].line);
    g_autofree char *in_shell = g_strconcat("/bin/sh -c ", quoted, NULL);
    const char *const lines[] = {commands[_i].line, in_shell};
    for (size_t i = 0; i < G_N_ELEMENTS(lines); i++) {
        struct fault fault;
        message_autofree Brood__ChildSpec *spec = spec_with_command(lines[i]);
        ck_assert_msg(spec_check(spec, "", &fault) != commands[_i].is_refused, "%s", lines[i]);
        MESSAGE_SET(spec, may_run_twice, true);
        ck_assert(spec_check(spec, "", &fault));
    }
}
END_TEST

START_TEST(su_is_a_warning)
{
    message_autofree Brood__ChildSpec *spec = spec_with_command("su app -c serve");
    g_autoptr(GPtrArray) warnings = g_ptr_array_new_with_free_func(g_free);
    daemon_client_warn(spec, warnings);
    ck_assert_uint_eq(warnings->len, 1);
    ck_assert_ptr_nonnull(strstr(warnings->pdata[0], "set 'user'"));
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
    tcase_add_loop_test(cases, a_client_of_a_container_daemon_needs_may_run_twice, 0,
                        G_N_ELEMENTS(commands));
    tcase_add_test(cases, su_is_a_warning);
    suite_add_tcase(suite, cases);
    return suite;
}
