/* test_spec.c — which specs brood runs, and what it says of the others. */
#include "lib/model/limits.h"
#include "tests/unit/lib/model/model_test.h"

/* Each spec is {"name":"web","command":["/bin/true"]} with these members added or put in place. */
static char *spec_with(const char *quoted)
{
    g_autofree char *members = json_of(quoted);
    g_autofree char *text = g_strdup_printf("{%s}", members);
    cJSON *tree = cJSON_Parse(text);
    ck_assert_msg(tree != NULL, "%s", text);
    if (!cJSON_HasObjectItem(tree, "name")) cJSON_AddStringToObject(tree, "name", "web");
    if (!cJSON_HasObjectItem(tree, "command")) {
        cJSON_AddItemToArray(cJSON_AddArrayToObject(tree, "command"),
                             cJSON_CreateString("/bin/true"));
    }
    char *whole = cJSON_PrintUnformatted(tree);
    cJSON_Delete(tree);
    return whole;
}

static void expect_good(const char *quoted)
{
    g_autofree char *text = spec_with(quoted);
    brood__child_spec__free_unpacked(good_spec(text), NULL);
}

static void expect_refused(const struct refusal *refusal)
{
    struct fault fault = {.code = FAULT_NONE};
    g_autofree char *text = spec_with(refusal->text);
    ProtobufCMessage *message =
        json_decode_text(&brood__child_spec__descriptor, text, strlen(text), &fault);
    ck_assert_msg(message != NULL, "%s: %s: %s", text, fault.field, fault.detail);
    ck_assert_msg(!spec_check((Brood__ChildSpec *)message, "", &fault), "accepted: %s", text);
    expect_fault(&fault, refusal);
    ck_assert_int_eq(fault.code, FAULT_INVALID);
    protobuf_c_message_free_unpacked(message, NULL);
}

START_TEST(names_are_short_and_plain)
{
    g_autofree char *longest = g_strnfill(LIMIT_NAME_SIZE, 'a');
    g_autofree char *longer = g_strnfill(LIMIT_NAME_SIZE + 1, 'a');
    const char *good[] = {"a", "7", "web-1", "a.b_c-d", longest};
    const char *bad[] = {"",
                         "-a",
                         "a-",
                         ".a",
                         "a.",
                         "_a",
                         "A",
                         "a b",
                         "a/b",
                         "a\n",
                         "\x01"
                         "a",
                         "a\xc3\xa9",
                         "..",
                         "a\x7f",
                         "a:b",
                         longer};
    for (size_t i = 0; i < G_N_ELEMENTS(good); i++)
        ck_assert_msg(name_is_valid(good[i]), "%s", good[i]);
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++) {
        struct fault fault = {.code = FAULT_NONE};
        ck_assert_msg(!name_is_valid(bad[i]), "%s", bad[i]);
        ck_assert(!name_check(bad[i], "/name", &fault));
        ck_assert_str_eq(fault.field, "/name");
        ck_assert_ptr_nonnull(strstr(fault.detail, "invalid name"));
    }
    struct fault fault;
    ck_assert(!name_check(NULL, "/to", &fault));
    ck_assert_str_eq(fault.field, "/to");
    ck_assert(name_check("web", "/to", NULL));
}
END_TEST

START_TEST(a_variable_is_refused_where_it_would_not_be_expanded)
{
    static const struct refusal refusals[] = {
        {"'command':['a','${BROOD_VERSION}']", "/command/1", "undefined variable"},
        {"'command':['${BROOD_PORT_B}'],'ports':{'a':0}", "/command/0", "undefined variable"},
        {"'command':['${MAINPID}']", "/command/0", "undefined variable"},
        {"'env':{'A':'${BROOD_REPLICA}'}", "/env/A", "undefined variable"},
        {"'directories':[{'path':'${HOME}'}]", "/directories/0/path", "this path can use"},
        {"'service':'w','env_files':['/${BROOD_KEY}']", "/env_files/0", "this path can use"},
        {"'artifacts':[{'to':'a','text':'${A}${BROOD_NAME}'}]", "/artifacts/0/text", "not expand"},
        {"'user':'${BROOD_NAME}'", "/user", "does not expand"},
        {"'ready':{'type':'http','port':80,'path':'/${BROOD_NAME}'}", "/ready/path",
         "does not expand"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(refusals); i++)
        expect_refused(&refusals[i]);
    expect_good("'hooks':{'stop':[{'command':['${MAINPID}','${BROOD_ADDRESS}','${BROOD_X:-x}']}]}");
    expect_good("'artifacts':[{'to':'a','text':'${A} $BROOD_NAME'}]");
    expect_good("'sandbox':{'writable':['/${BROOD_NAME}']},'meta':{'a':'${BROOD_X}'}");
}
END_TEST

START_TEST(good_specs_pass)
{
    expect_good("");
    expect_good("'command':['sh','-c','echo ${BROOD_PORT_HTTP} ${HOME}',''],'ports':{'http':0},"
                "'env':{'PATH':'/bin','P':'${BROOD_NAME}','brood_x':''}");
    expect_good("'cwd':'/','user':'www-data','umask':'7','meta':{'a':'a\\nb'}");
    expect_good("'umask':'0777','shutdown_ms':-1,'stop_signal':'SIGRTMIN+3'");
    expect_good("'shutdown_ms':0,'success_exit_codes':[0,255,7,7]");
    expect_good("'backoff':{'initial_ms':0,'factor':1,'max_ms':0,'jitter':0,'reset_after_ms':0}");
    expect_good("'backoff':{'factor':100,'jitter':1,'max_ms':2592000000}");
    expect_good("'restart_limit':{'max':0},'ready':{'stable_ms':5},'retain_ms':0");
    expect_good("'handoff_timeout_ms':0");
    expect_good("'on_demand':{'busy':{'command':['pgrep','job']}}");
    expect_good("'restart_limit':{'max':10000,'within_ms':1}");
    expect_good("'ready':{'type':'notify','timeout_ms':1,'stable_ms':2592000000}");
    expect_good("'ports':{'http':0,'7':0},'ready':{'type':'http','port':'http','path':'/a?b=%20'},"
                "'health':{'port':'7'}");
    expect_good("'ready':{'type':'tcp','port':65535},'health':{'type':'tcp','port':'1'}");
    expect_good("'health':{'type':'command','command':['test','-e','/x'],'failures':1}");
    expect_good("'ready':{'type':'command','command':['test','-e','/x']}");
    expect_good("'ready':{'type':'http','port':80,'headers':{'Host':'[::1]:80'}},"
                "'health':{'port':80,'headers':{'Host':'shop.example'},'start_period_ms':60000}");
    expect_good("'health':{'type':'notify','interval_ms':100,'timeout_ms':1,'failures':1000}");
    expect_good("'ports':{'http':0,'a-b_c9':65535},'groups':['a','b','a'],'meta':{'any key':''}");
    expect_good("'placement':{'require':['zone == a','!gpu'],'prefer':['disk != hdd','ssd']}");
    expect_good("'limits':{'nofile':1024},'logs':{'max_bytes':4096,'keep':0}");
    expect_good("'limits':{'memory_bytes':1048576,'cpu_millis':10,'pids':1}");
    expect_good("'limits':{'memory_bytes':268435456,'cpu_millis':1500,'pids':4194304}");
    expect_good("'logs':{'keep':100},'partition':'hold','limits':{}");
}
END_TEST

START_TEST(invalid_process_settings_are_rejected)
{
    static const struct refusal refusals[] = {
        {"'name':null", "/name", "a name is required"},
        {"'name':'Web'", "/name", "invalid name 'Web'"},
        {"'name':'a\\u0007b'", "/name", "invalid name"},
        {"'application':'no good'", "/application", "invalid name 'no good'"},
        {"'application':''", "/application", "invalid name"},
        {"'command':[]", "/command", "'command' is required"},
        {"'command':null", "/command", "'command' is required"},
        {"'command':['']", "/command/0", "the program's name is empty"},
        {"'env':{'':'x'}", "/env/", "is empty"},
        {"'env':{'A=B':'x'}", "/env/A=B", "invalid environment variable name 'A=B'"},
        {"'env':{'A\\u0001':'x'}", "/env/A\x01", "control characters are not allowed"},
        {"'env':{'BROOD_X/~':'x'}", "/env/BROOD_X~1~0", "reserved"},
        {"'cwd':'srv'", "/cwd", "'srv' is not an absolute path"},
        {"'cwd':''", "/cwd", "absolute path"},
        {"'user':''", "/user", "must not be empty"},
        {"'user':'a\\u0001b'", "/user", "control characters"},
        {"'umask':''", "/umask", "1 to 4 octal digits"},
        {"'umask':'00022'", "/umask", "1 to 4 octal digits"},
        {"'umask':'0080'", "/umask", "invalid umask '0080'"},
        {"'umask':'-1'", "/umask", "octal"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(refusals); i++)
        expect_refused(&refusals[i]);
}
END_TEST

START_TEST(invalid_lifecycle_settings_are_rejected)
{
    static const struct refusal refusals[] = {
        {"'success_exit_codes':[0,256]", "/success_exit_codes/1", "invalid exit code 256"},
        {"'success_signals':['SIGTERM','TERM']", "/success_signals/1", "invalid signal"},
        {"'success_exit_codes':[-1]", "/success_exit_codes/0", "between 0 and 255"},
        {"'shutdown_ms':-2", "/shutdown_ms", "-2, but must be between -1 and 2592000000"},
        {"'shutdown_ms':2592000001", "/shutdown_ms", "(30 days)"},
        {"'stop_signal':'TERM'", "/stop_signal", "invalid signal 'TERM'"},
        {"'stop_signal':'15'", "/stop_signal", "invalid signal"},
        {"'stop_signal':''", "/stop_signal", "invalid signal"},
        {"'backoff':{'initial_ms':-1}", "/backoff/initial_ms", "between 0 and"},
        {"'backoff':{'factor':0.99}", "/backoff/factor", "0.99, but must be between 1 and 100"},
        {"'backoff':{'factor':100.5}", "/backoff/factor", "between 1 and 100"},
        {"'backoff':{'max_ms':-1}", "/backoff/max_ms", "-1"},
        {"'backoff':{'max_ms':3000000000}", "/backoff/max_ms", "30 days"},
        {"'backoff':{'min_ms':-1}", "/backoff/min_ms", "between 0 and"},
        {"'backoff':{'jitter':-0.1}", "/backoff/jitter", "between 0 and 1"},
        {"'backoff':{'jitter':1.1}", "/backoff/jitter", "between 0 and 1"},
        {"'backoff':{'reset_after_ms':-1}", "/backoff/reset_after_ms", "between"},
        {"'restart_limit':{'max':10001}", "/restart_limit/max", "between 0 and 10000"},
        {"'restart_limit':{'within_ms':0}", "/restart_limit/within_ms", "between 1 and"},
        {"'restart_limit':{'within_ms':-5}", "/restart_limit/within_ms", "-5"},
        {"'ready':{'stable_ms':-1}", "/ready/stable_ms", "between 0"},
        {"'ready':{'timeout_ms':0}", "/ready/timeout_ms", "between 1 and 86400000"},
        {"'ready':{'type':'http'}", "/ready/port", "'port' is required"},
        {"'ready':{'type':'tcp','port':'web'}", "/ready/port", "invalid port 'web'"},
        {"'ready':{'type':'tcp','port':''}", "/ready/port", "must be a label from 'ports'"},
        {"'ready':{'type':'tcp','port':'65536'}", "/ready/port", "must be a label from 'ports'"},
        {"'ready':{'type':'tcp','port':'080808'}", "/ready/port", "must be a label from 'ports'"},
        {"'ready':{'type':'tcp','port':80,'path':'/x'}", "/ready/path", "only with type http"},
        {"'ready':{'type':'notify','port':80}", "/ready/port", "only with type http or tcp"},
        {"'ready':{'type':'none','port':80}", "/ready/port", "only with type http or tcp"},
        {"'ready':{'type':'http','port':80,'path':'x'}", "/ready/path", "must begin with '/'"},
        {"'ready':{'type':'http','port':80,'path':'/a b'}", "/ready/path", "invalid path '/a b'"},
        {"'ready':{'type':'http','port':80,'path':'/\\r\\n'}", "/ready/path", "invalid path"},
        {"'ready':{'type':'http','port':80,'headers':{'Host':'a\\r\\nb'}}", "/ready/headers/Host",
         "invalid host"},
        {"'ready':{'type':'tcp','port':80,'headers':{'Host':'a'}}", "/ready/headers",
         "only with type http"},
        {"'ready':{'type':'command'}", "/ready/command", "'command' is required"},
        {"'ready':{'type':'none','command':['x']}", "/ready/command", "only with type command"},
        {"'health':{'port':80,'start_period_ms':-1}", "/health/start_period_ms", "between 0 and"},
        {"'health':{'type':'notify','start_period_ms':1}", "/health/start_period_ms",
         "only with type http, tcp or command"},
        {"'health':{'path':'/x'}", "/health/port", "'port' is required"},
        {"'health':{'type':'command'}", "/health/command", "'command' is required"},
        {"'health':{'type':'command','command':['']}", "/health/command", "'command' is required"},
        {"'health':{'port':80,'command':['x']}", "/health/port", "only with type http or tcp"},
        {"'health':{'type':'notify','port':80}", "/health/port", "only with type http or tcp"},
        {"'health':{'port':80,'interval_ms':99}", "/health/interval_ms", "between 100 and"},
        {"'health':{'port':80,'timeout_ms':0}", "/health/timeout_ms", "between 1 and"},
        {"'health':{'port':80,'failures':0}", "/health/failures", "between 1 and 1000"},
        {"'time_limit_ms':5", "/time_limit_ms", "only for a job"},
        {"'retries':101", "/retries", "100"},
        {"'restart':'temporary','time_limit_ms':0", "/time_limit_ms", "between 1"},
        {"'restart':'temporary','retries':101", "/retries", "100"},
        {"'keep_runs':0", "/keep_runs", "1000"},
        {"'retain_ms':-1", "/retain_ms", "between 0"},
        {"'on_demand':{'busy':{}}", "/on_demand/busy", "either a 'port' or a 'command'"},
        {"'on_demand':{'busy':{'port':'web'}}", "/on_demand/busy/port", "web"},
        {"'handoff_timeout_ms':-1", "/handoff_timeout_ms", "between 0"},
        {"'retain_ms':9000000000000000", "/retain_ms", "30 days"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(refusals); i++)
        expect_refused(&refusals[i]);
}
END_TEST

START_TEST(invalid_headers_and_local_ports_are_rejected)
{
    static const struct refusal refusals[] = {
        {"'health':{'port':80,'headers':{'Host':''}}", "/health/headers/Host", "invalid host"},
        {"'health':{'port':80,'headers':{'A':'b\\nc'}}", "/health/headers/A", "printable"},
        {"'health':{'port':80,'headers':{'A:':'b'}}", "/health/headers/A:", "invalid header name"},
        {"'health':{'port':80,'headers':{'A':'b','a':'c'}}", "/health/headers/a", "duplicate"},
        {"'health':{'port':80,'headers':{'Content-length':'0'}}", "/health/headers/Content-length",
         "cannot set"},
        {"'health':{'type':'tcp','port':80,'status':200}", "/health/status", "only with type http"},
        {"'local_ports':['a']", "/local_ports/0", "a label from"},
        {"'ports':{'a':0},'local_ports':['a'],'expose':{'publish':true}", "/expose/publish",
         "local_ports"},
        {"'ports':{'a':0,'b':0},'expose':{}", "/expose", "label"},
        {"'expose':{'hosts':['https://a.example']}", "/expose/hosts/0", "invalid host"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(refusals); i++)
        expect_refused(&refusals[i]);
}
END_TEST

START_TEST(invalid_port_placement_and_log_settings_are_rejected)
{
    static const struct refusal refusals[] = {
        {"'ports':{'HTTP':1}", "/ports/HTTP", "invalid port label 'HTTP'"},
        {"'ports':{'':1}", "/ports/", "invalid port label"},
        {"'ports':{'a.b':1}", "/ports/a.b", "invalid port label"},
        {"'ports':{'abcdefghijklmnopqrstuvwxyz0123456':1}",
         "/ports/abcdefghijklmnopqrstuvwxyz0123456", "1 to 32"},
        {"'ports':{'http':65536}", "/ports/http", "invalid port 65536"},
        {"'ports':{'a-b':1,'a_b':2}", "/ports/a_b", "same environment variable"},
        {"'groups':['ok','Not OK']", "/groups/1", "invalid name 'Not OK'"},
        {"'meta':{'':'x'}", "/meta/", "invalid key"},
        {"'meta':{'a\\u0001':'x'}", "/meta/a\x01", "control characters"},
        {"'placement':{'require':['zone = a']}", "/placement/require/0",
         "invalid constraint 'zone = a': the allowed forms are 'label == value'"},
        {"'placement':{'prefer':['a','']}", "/placement/prefer/1", "invalid constraint"},
        {"'placement':{'apart_from':['web','groups:a']}", "/placement/apart_from/1",
         "must be 'group:NAME' or"},
        {"'placement':{'apart_from':['group:']}", "/placement/apart_from/0", "invalid entry"},
        {"'limits':{'nofile':3}", "/limits/nofile", "between 16 and"},
        {"'limits':{'nofile':9007199254740992}", "/limits/nofile", "between 16 and"},
        {"'limits':{'memory_bytes':1048575}", "/limits/memory_bytes", "between 1048576 and"},
        {"'limits':{'memory_bytes':9007199254740992}", "/limits/memory_bytes", "between"},
        {"'limits':{'cpu_millis':9}", "/limits/cpu_millis", "between 10 and 1000000"},
        {"'limits':{'cpu_millis':0}", "/limits/cpu_millis", "between 10 and"},
        {"'limits':{'pids':0}", "/limits/pids", "between 1 and 4194304"},
        {"'logs':{'max_bytes':4095}", "/logs/max_bytes", "between 4096 and"},
        {"'logs':{'max_bytes':9007199254740992}", "/logs/max_bytes", "between"},
        {"'logs':{'keep':101}", "/logs/keep", "between 0 and 100"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(refusals); i++)
        expect_refused(&refusals[i]);
}
END_TEST

/* A member with `count` elements, each printed with its number. */
static char *many(const char *before, const char *element, int count, const char *after)
{
    GString *text = g_string_new(before);
    g_auto(GStrv) parts = g_strsplit(element, "%d", -1);
    for (int i = 0; i < count; i++) {
        g_autofree char *number = g_strdup_printf("%d", i);
        g_autofree char *item = g_strjoinv(number, parts);
        g_string_append_printf(text, "%s%s", i == 0 ? "" : ",", item);
    }
    g_string_append(text, after);
    return g_string_free(text, FALSE);
}

START_TEST(list_and_map_sizes_are_limited)
{
    static const struct {
        const char *before, *element, *after, *field;
        int limit;
    } lists[] = {
        {"'command':[", "'a%d'", "]", "/command", LIMIT_EXEC_STRINGS},
        {"'env':{", "'A%d':''", "}", "/env", LIMIT_EXEC_STRINGS},
        {"'ports':{", "'a%d':0", "}", "/ports", LIMIT_PORTS},
        {"'groups':[", "'a%d'", "]", "/groups", LIMIT_GROUPS},
        {"'meta':{", "'a%d':''", "}", "/meta", LIMIT_LABELS},
        {"'placement':{'require':[", "'a%d'", "]}", "/placement/require", 32},
        {"'placement':{'prefer':[", "'a%d'", "]}", "/placement/prefer", 32},
        {"'success_signals':[", "'SIGHUP'", "]", "/success_signals", 256},
        {"'success_exit_codes':[", "7", "]", "/success_exit_codes", 256},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(lists); i++) {
        g_autofree char *enough =
            many(lists[i].before, lists[i].element, lists[i].limit, lists[i].after);
        expect_good(enough);
        g_autofree char *too_many =
            many(lists[i].before, lists[i].element, lists[i].limit + 1, lists[i].after);
        struct refusal refusal = {too_many, lists[i].field, "too many"};
        expect_refused(&refusal);
    }
}
END_TEST

START_TEST(string_lengths_are_limited)
{
    static const struct {
        const char *format, *field, *sentence;
        size_t limit;
    } texts[] = {
        {"'meta':{'k':'%s'}", "/meta/k", "exceeds the limit of 1024", LIMIT_TEXT_BYTES},
        {"'user':'%s'", "/user", "exceeds the limit of 256", 256},
        {"'cwd':'/%s'", "/cwd", "exceeds the limit of 4095", 4094},
        /* "/bin/true" and "A=", each with a NUL behind it. */
        {"'env':{'A':'%s'}", "/command", "exceeds the limit of 65536", LIMIT_EXEC_BYTES - 13},
        {"'command':['%s']", "/command", "exceeds the limit of 65536", LIMIT_EXEC_BYTES - 1},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(texts); i++) {
        g_auto(GStrv) parts = g_strsplit(texts[i].format, "%s", 2);
        for (size_t more = 0; more < 2; more++) {
            g_autofree char *filling = g_strnfill(texts[i].limit + more, 'x');
            g_autofree char *text = g_strconcat(parts[0], filling, parts[1], NULL);
            struct refusal refusal = {text, texts[i].field, texts[i].sentence};
            if (more == 0) expect_good(text);
            else expect_refused(&refusal);
        }
    }
}
END_TEST

START_TEST(a_spec_has_a_greatest_size)
{
    g_autofree char *blanks = g_strnfill(LIMIT_SPEC_BYTES, ' ');
    g_autofree char *text = g_strdup_printf("'placement':{'require':['a%s']}", blanks);
    struct refusal refusal = {text, "", "exceeds the limit of 262144"};
    expect_refused(&refusal);
}
END_TEST

START_TEST(a_spec_fault_includes_the_path_prefix)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__ChildSpec *spec = good_spec("{'name':'web','command':['a'],'backoff':{'max_ms':1}}");
    spec->backoff->max_ms = -1;
    ck_assert(!spec_check(spec, "/children/3", &fault));
    ck_assert_str_eq(fault.field, "/children/3/backoff/max_ms");
    ck_assert(!spec_check(spec, "", NULL));
    brood__child_spec__free_unpacked(spec, NULL);
}
END_TEST

START_TEST(supervisors_are_checked)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__ApplicationSettings spec = BROOD__APPLICATION_SETTINGS__INIT;
    ck_assert(!supervisor_check(&spec, "", &fault));
    ck_assert_str_eq(fault.field, "/name");
    spec.name = "shop";
    ck_assert(supervisor_check(&spec, "", &fault));
    spec.has_max_children = 1;
    spec.max_children = 0;
    ck_assert(supervisor_check(&spec, "", &fault));
    spec.max_children = LIMIT_CHILDREN + 1;
    ck_assert(!supervisor_check(&spec, "/x", &fault));
    ck_assert_str_eq(fault.field, "/x/max_children");
    spec.has_max_children = 0;
    spec.has_max_seconds = 1;
    spec.max_seconds = 5;
    ck_assert(!supervisor_check(&spec, "/x", &fault)); /* a window of what? */
    ck_assert_str_eq(fault.field, "/x/max_seconds");
    spec.has_max_restarts = 1;
    ck_assert(supervisor_check(&spec, "/x", &fault)); /* 0: not a single one */
    spec.max_restarts = LIMIT_WINDOW_RESTARTS + 1;
    ck_assert(!supervisor_check(&spec, "/x", &fault));
    ck_assert_str_eq(fault.field, "/x/max_restarts");
    spec.max_restarts = 3;
    spec.max_seconds = 0;
    ck_assert(!supervisor_check(&spec, "/x", &fault));
    ck_assert_str_eq(fault.field, "/x/max_seconds");
}
END_TEST

Suite *spec_suite(void)
{
    Suite *suite = suite_create("spec");
    TCase *cases = tcase_create("spec");
    tcase_add_test(cases, names_are_short_and_plain);
    tcase_add_test(cases, good_specs_pass);
    tcase_add_test(cases, a_variable_is_refused_where_it_would_not_be_expanded);
    tcase_add_test(cases, invalid_process_settings_are_rejected);
    tcase_add_test(cases, invalid_lifecycle_settings_are_rejected);
    tcase_add_test(cases, invalid_headers_and_local_ports_are_rejected);
    tcase_add_test(cases, invalid_port_placement_and_log_settings_are_rejected);
    tcase_add_test(cases, list_and_map_sizes_are_limited);
    tcase_add_test(cases, string_lengths_are_limited);
    tcase_add_test(cases, a_spec_has_a_greatest_size);
    tcase_add_test(cases, a_spec_fault_includes_the_path_prefix);
    tcase_add_test(cases, supervisors_are_checked);
    suite_add_tcase(suite, cases);
    return suite;
}
