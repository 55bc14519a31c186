/* test_spec_form.c — the canonical form, the defaults, and what differs between two specs. */
#include "lib/base/message.h"
#include "lib/model/spec/spec_diff.h"
#include "tests/unit/lib/model/model_test.h"

static const char *const plain = "{'name':'web','command':['/bin/true']}";

static void expect_same_form(const char *one, const char *other)
{
    Brood__ChildSpec *a = good_spec(one), *b = good_spec(other);
    spec_canonicalise(a);
    spec_canonicalise(b);
    g_autoptr(GBytes) x = packed(&a->base);
    g_autoptr(GBytes) y = packed(&b->base);
    ck_assert_msg(g_bytes_equal(x, y), "%s and %s", one, other);
    brood__child_spec__free_unpacked(a, NULL);
    brood__child_spec__free_unpacked(b, NULL);
}

START_TEST(the_canonical_form_omits_defaults)
{
    expect_same_form(
        plain,
        "{'name':'web','application':'default','command':['/bin/true'],'env':{},"
        "'cwd':null,'umask':'0022','restart':'permanent','success_exit_codes':[0],"
        "'shutdown_ms':35000,'stop_signal':'SIGTERM','backoff':{'initial_ms':100,'factor':2,"
        "'max_ms':30000,'jitter':0.2,'reset_after_ms':10000},'restart_limit':{'max':5,"
        "'within_ms':60000},'ready':{'type':'none','timeout_ms':30000,'stable_ms':0,'port':null,"
        "'path':'/','command':[],'headers':{}},'health':null,'ports':{},'groups':[],"
        "'meta':{},'placement':{'require':[],'prefer':[],'strategy':'spread'},"
        "'partition':'auto','retries':null,'keep_runs':10,'channel':false,"
        "'handoff_timeout_ms':0,'limits':{},"
        "'logs':{'max_bytes':10485760,'keep':5}}");
    expect_same_form("{'name':'web','command':['a'],'health':{'port':'80'}}",
                     "{'name':'web','command':['a'],'health':{'type':'http','port':80,'path':'/',"
                     "'command':[],'interval_ms':5000,'timeout_ms':1000,'failures':3}}");
    expect_same_form("{'name':'web','command':['a'],'ready':{'port':80}}",
                     "{'name':'web','command':['a'],'ready':{'type':'http','port':80}}");
    expect_same_form(
        "{'name':'web','command':['a'],'ready':{'command':['b']},'health':{'command':['b']}}",
        "{'name':'web','command':['a'],'ready':{'type':'command','command':['b']},"
        "'health':{'type':'command','command':['b']}}");
    expect_same_form("{'name':'web','command':['a'],'restart':'temporary'}",
                     "{'name':'web','command':['a'],'restart':'temporary','retries':0}");
    expect_same_form("{'name':'web','command':['a'],'backoff':{'factor':3}}",
                     "{'name':'web','command':['a'],'backoff':{'factor':3,'jitter':0.2}}");
}
END_TEST

START_TEST(the_canonical_form_sorts_and_deduplicates_sets)
{
    expect_same_form("{'name':'web','command':['a'],'groups':['x','y','x'],'env':{'B':'','A':''},"
                     "'success_exit_codes':[3,0,3],'success_signals':['SIGTERM','SIGHUP',"
                     "'SIGTERM']}",
                     "{'name':'web','command':['a'],'groups':['y','x'],'env':{'A':'','B':''},"
                     "'success_exit_codes':[3],'success_signals':['SIGHUP','SIGTERM']}");
    expect_same_form("{'name':'web','command':['a'],'success_exit_codes':[0,0]}",
                     "{'name':'web','command':['a']}");
}
END_TEST

START_TEST(the_canonical_form_normalises_umask_and_cwd)
{
    expect_same_form("{'name':'web','command':['a'],'umask':'022','cwd':'/'}",
                     "{'name':'web','command':['a'],'umask':'0022'}");
    expect_same_form("{'name':'web','command':['a'],'umask':'7','cwd':'/srv/www//'}",
                     "{'name':'web','command':['a'],'umask':'0007','cwd':'/srv/www'}");
}
END_TEST

START_TEST(the_canonical_form_keeps_non_default_values)
{
    Brood__ChildSpec *spec =
        good_spec("{'name':'web','command':['b','a'],'restart':'temporary','umask':'077',"
                  "'success_exit_codes':[1],'logs':{'keep':5,'max_bytes':4096}}");
    spec_canonicalise(spec);
    ck_assert_str_eq(spec->command[0], "b");
    ck_assert(spec->has_restart && spec->restart == BROOD__RESTART_POLICY__TEMPORARY);
    ck_assert_str_eq(spec->umask, "0077");
    ck_assert_int_eq(spec->success_exit_codes[0], 1);
    ck_assert(!spec->logs->has_keep && spec->logs->keep == 5);
    ck_assert(spec->logs->has_max_bytes);
    brood__child_spec__free_unpacked(spec, NULL);
}
END_TEST

START_TEST(filling_defaults_sets_only_unset_fields)
{
    Brood__ChildSpec *spec = good_spec("{'name':'web','command':['a'],'backoff':{'max_ms':7}}");
    spec_fill_defaults(spec);
    ck_assert_int_eq(spec->backoff->max_ms, 7);
    ck_assert_int_eq(spec->backoff->initial_ms, 100);
    ck_assert_uint_eq(spec->restart_limit->max, 5);
    ck_assert_int_eq(spec->ready->stable_ms, 0);
    ck_assert_uint_eq(spec->placement->n_require, 0);
    ck_assert_uint_eq(spec->logs->keep, 5);
    ck_assert_uint_eq(spec->n_success_exit_codes, 1);
    ck_assert_int_eq(spec->success_exit_codes[0], 0);
    ck_assert_ptr_null(spec->limits);
    brood__child_spec__free_unpacked(spec, NULL);
}
END_TEST

/* Two values of a field, and whether the change replaces a running process. */
static const struct decision {
    const char *field, *before, *after;
    bool restarts;
} decisions[] = {
    {"application", "", "'application':'shop'", false},
    {"command", "'command':['/bin/true']", "'command':['/bin/true','x']", true},
    {"env", "", "'env':{'A':''}", true},
    {"secrets", "'secrets':{'A':'x'}", "'secrets':{'A':'y'}", true},
    {"cwd", "", "'cwd':'/srv'", true},
    {"artifacts", "",
     "'artifacts':[{'unpack':true,'blob':'0123456789abcdef0123456789abcdef"
     "0123456789abcdef0123456789abcdef'}]",
     true},
    {"user", "", "'user':'x'", true},
    {"umask", "", "'umask':'0'", true},
    {"env_files", "", "'env_files':['/a']", true},
    {"directories", "", "'directories':[{'path':'a'}]", true},
    {"stop_mode", "", "'stop_mode':'all'", true},
    {"process.expand_variables", "", "'process':{'expand_variables':true}", true},
    {"process.accept_main_pid", "", "'process':{'accept_main_pid':true}", true},
    {"process.forking", "", "'process':{'forking':true}", true},
    {"process.privileges", "", "'process':{'privileges':'root'}", true},
    {"process.supplementary_groups", "", "'process':{'supplementary_groups':['a']}", true},
    {"process.ambient_capabilities", "", "'process':{'ambient_capabilities':['CAP_CHOWN']}", true},
    {"process.nice", "", "'process':{'nice':1}", true},
    {"process.oom_score_adjust", "", "'process':{'oom_score_adjust':1}", true},
    {"process.rlimits", "", "'process':{'rlimits':{'core':'0'}}", true},
    {"api.read", "", "'api':{'read':'all'}", true},
    {"api.call", "", "'api':{'call':'all'}", true},
    {"api.operate", "", "'api':{'operate':'all'}", true},
    {"api.deploy", "", "'api':{'deploy':'all'}", true},
    {"sandbox.no_new_privileges", "", "'sandbox':{'no_new_privileges':true}", true},
    {"sandbox.private_tmp", "", "'sandbox':{'private_tmp':true}", true},
    {"sandbox.read_only", "", "'sandbox':{'read_only':['/']}", true},
    {"sandbox.writable", "", "'sandbox':{'writable':['/a']}", true},
    {"hooks.before_start", "", "'hooks':{'before_start':[{'command':['a']}]}", true},
    {"hooks.after_start", "", "'hooks':{'after_start':[{'command':['a']}]}", true},
    {"hooks.stop", "", "'hooks':{'stop':[{'command':['a']}]}", true},
    {"hooks.after_stop", "", "'hooks':{'after_stop':[{'command':['a']}]}", true},
    {"reload.commands", "", "'reload':{'commands':[{'command':['a']}]}", true},
    {"process.pid_file", "'process':{'forking':true}", "'process':{'forking':true,'pid_file':'/a'}",
     true},
    {"reload.signal", "", "'reload':{'signal':'SIGHUP'}", false},
    {"reload.config_version", "'reload':{'commands':[{'command':['a'],'timeout_ms':90000}]}",
     "'reload':{'commands':[{'command':['a']}],'config_version':'2'}", false},
    {"restart", "", "'restart':'transient'", false},
    {"success_exit_codes", "", "'success_exit_codes':[1]", false},
    {"success_signals", "", "'success_signals':['SIGTERM']", false},
    {"shutdown_ms", "", "'shutdown_ms':1", false},
    {"stop_delay_ms", "", "'stop_delay_ms':1", false},
    {"service", "", "'service':'web'", true},
    {"artifacts", "'artifacts':[{'text':'','to':'a'}]", "'artifacts':[{'text':'1','to':'a'}]",
     true},
    {"stop_signal", "", "'stop_signal':'SIGINT'", false},
    {"backoff.initial_ms", "", "'backoff':{'initial_ms':1}", false},
    {"backoff.factor", "", "'backoff':{'factor':3}", false},
    {"backoff.max_ms", "", "'backoff':{'max_ms':1000}", false},
    {"backoff.min_ms", "", "'backoff':{'min_ms':1}", false},
    {"backoff.jitter", "", "'backoff':{'jitter':0}", false},
    {"backoff.reset_after_ms", "", "'backoff':{'reset_after_ms':1}", false},
    {"restart_limit.max", "", "'restart_limit':{'max':1}", false},
    {"restart_limit.within_ms", "", "'restart_limit':{'within_ms':1000}", false},
    /* Readiness evaluates a start: one that is under way, or the next one. */
    {"ready.type", "", "'ready':{'type':'tcp','port':80}", false},
    {"ready.type", "", "'ready':{'type':'notify'}", true}, /* it needs a socket */
    {"ready.timeout_ms", "", "'ready':{'timeout_ms':1000}", false},
    {"ready.stable_ms", "", "'ready':{'stable_ms':9}", false},
    {"ready.port", "'ready':{'type':'tcp','port':80}", "'ready':{'type':'tcp','port':81}", false},
    {"ready.path", "'ready':{'type':'http','port':80}",
     "'ready':{'type':'http','port':80,'path':'/x'}", false},
    {"ready.command", "", "'ready':{'type':'command','command':['/bin/true']}", false},
    {"ready.headers", "'ready':{'type':'http','port':80}",
     "'ready':{'type':'http','port':80,'headers':{'Host':'x'}}", false},
    {"health.type", "'health':{'port':80}", "'health':{'type':'tcp','port':80}", false},
    {"health.type", "", "'health':{'type':'notify'}", true}, /* it is told of its watchdog */
    {"health.port", "", "'health':{'port':80}", false},
    {"health.path", "'health':{'port':80}", "'health':{'port':80,'path':'/x'}", false},
    {"health.command", "", "'health':{'type':'command','command':['/bin/true']}", false},
    {"health.interval_ms", "'health':{'port':80}", "'health':{'port':80,'interval_ms':9000}",
     false},
    {"health.interval_ms", "'health':{'type':'notify'}",
     "'health':{'type':'notify','interval_ms':9000}", true},
    {"health.timeout_ms", "'health':{'port':80}", "'health':{'port':80,'timeout_ms':900}", false},
    {"health.on_failure", "'health':{'port':80}", "'health':{'port':80,'on_failure':'unready'}",
     false},
    {"health.start_period_ms", "'health':{'port':80}", "'health':{'port':80,'start_period_ms':9}",
     false},
    {"health.headers", "'health':{'port':80}", "'health':{'port':80,'headers':{'Host':'x'}}",
     false},
    {"health.failures", "'health':{'port':80}", "'health':{'port':80,'failures':1}", false},
    {"ready.status", "'ready':{'port':80}", "'ready':{'port':80,'status':301}", false},
    {"health.status", "'health':{'port':80}", "'health':{'port':80,'status':301}", false},
    {"local_ports", "'ports':{'a':0}", "'ports':{'a':0},'local_ports':['a']", true},
    {"ports", "", "'ports':{'http':0}", true},
    {"groups", "", "'groups':['x']", false},
    {"meta", "", "'meta':{'a':'b'}", false},
    {"placement.require", "", "'placement':{'require':['a']}", false},
    {"placement.prefer", "", "'placement':{'prefer':['a']}", false},
    {"placement.apart_from", "", "'placement':{'apart_from':['db']}", false},
    {"placement.same_node_as", "", "'placement':{'same_node_as':'db'}", false},
    {"placement.strategy", "", "'placement':{'strategy':'ring'}", false},
    {"files", "", "'files':'disposable'", false},
    {"files", "", "'files':'saved'", true},
    {"files", "'files':'saved'", "'files':'disposable'", true},
    {"saves.interval_ms", "'files':'saved'", "'files':'saved','saves':{'interval_ms':500}", false},
    {"saves.exclude", "'files':'saved'", "'files':'saved','saves':{'exclude':['cache']}", false},
    {"saves.keep_ms", "'files':'saved'", "'files':'saved','saves':{'keep_ms':1}", false},
    {"saves.durable_responses", "'files':'saved','channel':true",
     "'files':'saved','channel':true,'saves':{'durable_responses':false}", true},
    {"partition", "", "'partition':'hold'", true}, /* its keeper is told at the start */
    {"retain_ms", "", "'retain_ms':1", false},
    {"time_limit_ms", "'restart':'temporary'", "'restart':'temporary','time_limit_ms':1", false},
    {"retries", "'restart':'temporary'", "'restart':'temporary','retries':1", false},
    {"keep_runs", "", "'keep_runs':1", false},
    {"schedule.cron", "'schedule':{'cron':'@daily'}", "'schedule':{'cron':'@hourly'}", false},
    {"schedule.every_ms", "'schedule':{'every_ms':1000}", "'schedule':{'every_ms':2000}", false},
    {"schedule.time_zone", "'schedule':{'cron':'@daily'}",
     "'schedule':{'cron':'@daily','time_zone':'Asia/Tokyo'}", false},
    {"schedule.overlap", "'schedule':{'cron':'@daily'}",
     "'schedule':{'cron':'@daily','overlap':'queue'}", false},
    {"schedule.missed", "'schedule':{'cron':'@daily'}",
     "'schedule':{'cron':'@daily','missed':'skip'}", false},
    {"schedule.missed_deadline_ms", "'schedule':{'cron':'@daily'}",
     "'schedule':{'cron':'@daily','missed_deadline_ms':1000}", false},
    {"channel", "", "'channel':true", true},
    {"stop_before", "'stop_before':['a']", "'stop_before':['b']", false},
    {"may_call", "'channel':true", "'channel':true,'may_call':['a']", false},
    {"handoff_timeout_ms", "'channel':true", "'channel':true,'handoff_timeout_ms':1", false},
    {"limits.memory_bytes", "", "'limits':{'memory_bytes':1048576}", true},
    {"limits.cpu_millis", "", "'limits':{'cpu_millis':100}", true},
    {"limits.pids", "", "'limits':{'pids':9}", true},
    {"limits.nofile", "", "'limits':{'nofile':64}", true},
    {"logs.max_bytes", "", "'logs':{'max_bytes':1048576}", false},
    {"logs.keep", "", "'logs':{'keep':1}", false},
};

static Brood__ChildSpec *canonical_with(const char *members)
{
    const char *command = strncmp(members, "'command'", 9) == 0 ? "" : ",'command':['/bin/true']";
    g_autofree char *text =
        g_strdup_printf("{'name':'web'%s%s%s}", command, members[0] != '\0' ? "," : "", members);
    Brood__ChildSpec *spec = good_spec(text);
    spec_canonicalise(spec);
    return spec;
}

START_TEST(a_spec_change_restarts_only_for_fields_that_require_it)
{
    const struct decision *decision = &decisions[_i];
    Brood__ChildSpec *a = canonical_with(decision->before), *b = canonical_with(decision->after);
    g_auto(GStrv) changes = spec_changes(a, b);
    g_auto(GStrv) none = spec_changes(a, a);
    g_auto(GStrv) field = g_strsplit(decision->field, ".", 2);
    ck_assert_uint_eq(g_strv_length(none), 0);
    ck_assert_uint_eq(g_strv_length(changes), 1);
    ck_assert_str_eq(changes[0], field[0]);
    ck_assert(!decision->restarts || spec_changes_life(a, b));
    ck_assert(!spec_needs_restart(a, a));
    ck_assert_msg(spec_needs_restart(a, b) == decision->restarts, "%s: %s", decision->field,
                  decision->after);
    brood__child_spec__free_unpacked(a, NULL);
    brood__child_spec__free_unpacked(b, NULL);
}
END_TEST

static const struct {
    const char *members;
    unsigned level;
} levels[] = {
    {"", 0},
    {"'stop_delay_ms':0,'stop_mode':'main','process':{}", 0},
    {"'backoff':{'max_ms':1}", 0},
    {"'backoff':{'min_ms':1}", 1},
    {"'files':'disposable'", 1},
    {"'files':'local'", 1},
    {"'retries':0", 1},
    {"'secrets':{'A':'x'}", 1},
    {"'reload':{'signal':'SIGHUP'}", 1},
    {"'hooks':{'stop':[{'command':['a']}]}", 1},
};

START_TEST(only_fields_in_use_raise_the_spec_level)
{
    message_autofree Brood__ChildSpec *spec = canonical_with(levels[_i].members);
    ck_assert_uint_eq(spec_level(spec), levels[_i].level);
    spec_fill_defaults(spec);
    ck_assert_uint_eq(spec_level(spec), levels[_i].level);
}
END_TEST

Suite *spec_form_suite(void)
{
    Suite *suite = suite_create("spec_form");
    TCase *cases = tcase_create("spec_form");
    tcase_add_test(cases, the_canonical_form_omits_defaults);
    tcase_add_test(cases, the_canonical_form_sorts_and_deduplicates_sets);
    tcase_add_test(cases, the_canonical_form_keeps_non_default_values);
    tcase_add_test(cases, filling_defaults_sets_only_unset_fields);
    tcase_add_test(cases, the_canonical_form_normalises_umask_and_cwd);
    tcase_add_loop_test(cases, a_spec_change_restarts_only_for_fields_that_require_it, 0,
                        G_N_ELEMENTS(decisions));
    tcase_add_loop_test(cases, only_fields_in_use_raise_the_spec_level, 0, G_N_ELEMENTS(levels));
    suite_add_tcase(suite, cases);
    return suite;
}
