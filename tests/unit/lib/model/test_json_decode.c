/* test_json_decode.c — JSON → messages: what every field takes, and how a fault names it. */
#include "lib/model/spec/command_text.h"
#include "tests/unit/lib/model/model_test.h"

static ProtobufCMessage *decode(const ProtobufCMessageDescriptor *type, const char *quoted,
                                struct fault *fault)
{
    g_autofree char *text = json_of(quoted);
    *fault = (struct fault){.code = FAULT_NONE};
    return json_decode_text(type, text, strlen(text), fault);
}

static void expect_refusals(const ProtobufCMessageDescriptor *type, const struct refusal *refusals,
                            size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct fault fault;
        ProtobufCMessage *message = decode(type, refusals[i].text, &fault);
        ck_assert_msg(message == NULL, "accepted: %s", refusals[i].text);
        expect_fault(&fault, &refusals[i]);
    }
}

START_TEST(every_kind_of_field_is_read)
{
    struct fault fault;
    Brood__Child *child = (Brood__Child *)decode(
        &brood__child__descriptor,
        "{'spec':{'name':'web','command':['/bin/sh','-c'],'env':{'B':'2','A':'1'},"
        "'success_exit_codes':[0,3],'backoff':{'factor':1.5},'ports':{'http':8080}},"
        "'create_index':9007199254740992,'state':'backoff','pid':-7,'restarts':4294967295,"
        "'ready':true,'last_exit':{'code':1,'at':'2026-01-31T12:00:00.250Z'},"
        "'started_at':'1970-01-01T00:00:00Z','reason':''}",
        &fault);
    ck_assert_msg(child != NULL, "%s: %s", fault.field, fault.detail);
    ck_assert_uint_eq(child->spec->n_command, 2);
    ck_assert_str_eq(child->spec->command[1], "-c");
    ck_assert_uint_eq(child->spec->n_env, 2);
    ck_assert_str_eq(child->spec->env[0]->key, "A"); /* sorted */
    ck_assert_str_eq(child->spec->env[1]->value, "2");
    ck_assert_int_eq(child->spec->success_exit_codes[1], 3);
    ck_assert_double_eq(child->spec->backoff->factor, 1.5);
    ck_assert(!child->spec->backoff->has_max_ms);
    ck_assert_int_eq(child->spec->backoff->max_ms, 30000);
    ck_assert_uint_eq(child->spec->ports[0]->value, 8080);
    ck_assert_uint_eq(child->create_index, UINT64_C(9007199254740992));
    ck_assert_int_eq(child->state, BROOD__CHILD_STATE__BACKOFF);
    ck_assert_int_eq(child->pid, -7);
    ck_assert_uint_eq(child->restarts, UINT32_MAX);
    ck_assert(child->has_ready && child->ready);
    ck_assert_uint_eq(child->last_exit->at, UINT64_C(1769860800250));
    ck_assert(child->has_started_at && child->started_at == 0);
    ck_assert(!child->has_epoch && child->node == NULL);
    brood__child__free_unpacked(child, NULL);
}
END_TEST

START_TEST(tolerant_decoding_skips_unknown_fields_and_enum_values)
{
    const ProtobufCMessageDescriptor *type = &brood__agent_report__descriptor;
    g_autofree char *text = json_of("{'session':7,'pace':{'a':[1]},'children':[{'name':'web',"
                                    "'state':'hibernating','mood':'good','pid':5}]}");
    struct fault fault = {.code = FAULT_NONE};
    ck_assert_ptr_null(json_decode_text(type, text, strlen(text), &fault));
    Brood__AgentReport *report =
        (Brood__AgentReport *)json_decode_tolerant(type, text, strlen(text), &fault);
    ck_assert_msg(report != NULL, "%s: %s", fault.field, fault.detail);
    ck_assert_uint_eq(report->session, 7);
    ck_assert_uint_eq(report->n_children, 1);
    ck_assert_int_eq(report->children[0]->pid, 5);
    ck_assert(!report->children[0]->has_state);
    brood__agent_report__free_unpacked(report, NULL);
    /* What is known must still be right. */
    ck_assert_ptr_null(json_decode_tolerant(type, "{\"session\":\"x\"}", 15, &fault));
    ck_assert_str_eq(fault.field, "/session");
}
END_TEST

START_TEST(a_command_may_be_a_string)
{
#define SHELL "/bin/sh,-c,"
    static const char *const cases[][2] = {
        {" app  -p $PORT --to=:${PORT} ${BROOD_KEY}\n", "app,-p,$PORT,--to=:${PORT},${BROOD_KEY}"},
        {"app 'a; b' \"c d\" e\\ f", "app,a; b,c d,e f"},
        {"app $PORTS", SHELL "exec app $PORTS"},
        {"app \"on $PORT\"", SHELL "exec app \"on $PORT\""},
        {"A='b c' app *.py 2>&1", SHELL "A='b c' exec app *.py 2>&1"},
        {"a | b; c || d && e $(f; g)", SHELL "a | b; c || d && exec e $(f; g)"},
        {"a &\n# b; c\nd # e", SHELL "a &\n# b; c\nexec d # e"},
        {"app ${BROOD_KEY} >${BROOD_NAME}", SHELL "exec app ${BROOD_KEY-} >${BROOD_NAME}"},
        {"a && \\\n A=b \\\n B=c d", SHELL "a && \\\n A=b \\\n B=c exec d"},
        {"a \"$(b)\" \":(\"; c", SHELL "a \"$(b)\" \":(\"; exec c"},
        {"a \"$(b \"c;d\")\"", SHELL "a \"$(b \"c;d\")\""},
        {"a {; b", SHELL "a {; b"},
        {"a; 2>b A=c d", SHELL "a; 2>b A=c d"},
        {"a || kill %1", SHELL "a || kill %1"},
        {"sh -c 'a ${BROOD_KEY}'", SHELL "exec sh -c 'a ${BROOD_KEY-}'"},
        {"exec app", SHELL "exec app"},
        {"a | b", SHELL "a | b"},
        {"a &", SHELL "a &"},
        {"A=$(a b) c", SHELL "A=$(a b) c"},
        {"while a; do b; done", SHELL "while a; do b; done"},
        {"trap a TERM; b", SHELL "trap a TERM; b"},
        {"f() { a; }; f", SHELL "f() { a; }; f"},
        {"a <<END\nb\nEND", SHELL "a <<END\nb\nEND"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        g_auto(GStrv) words = command_text_parse(cases[i][0]);
        g_autofree char *joined = g_strjoinv(",", words);
        ck_assert_str_eq(joined, cases[i][1]);
    }
}
END_TEST

START_TEST(null_leaves_a_field_unset)
{
    struct fault fault;
    Brood__ChildSpec *spec = (Brood__ChildSpec *)decode(
        &brood__child_spec__descriptor,
        "{'name':null,'application':null,'command':null,'env':null,'backoff':null,"
        "'shutdown_ms':null}",
        &fault);
    ck_assert_ptr_nonnull(spec);
    Brood__ChildSpec empty = BROOD__CHILD_SPEC__INIT;
    ck_assert_mem_eq(spec, &empty, sizeof empty);
    brood__child_spec__free_unpacked(spec, NULL);
}
END_TEST

START_TEST(an_empty_body_is_an_empty_object)
{
    struct fault fault;
    ProtobufCMessage *message = json_decode_text(&brood__move_request__descriptor, "", 0, &fault);
    ck_assert_ptr_nonnull(message);
    protobuf_c_message_free_unpacked(message, NULL);
    message = decode(&brood__move_request__descriptor, " \n", &fault);
    ck_assert_ptr_nonnull(message);
    protobuf_c_message_free_unpacked(message, NULL);
}
END_TEST

START_TEST(wrong_types_are_refused_with_their_field)
{
    static const struct refusal refusals[] = {
        {"[]", "", "must be an object, not an array"},
        {"7", "", "must be an object, not a number"},
        {"{'spec':'x'}", "/spec", "must be an object, not a string"},
        {"{'spec':{'name':7}}", "/spec/name", "must be a string, not a number"},
        {"{'spec':{'command':' '}}", "/spec/command", "the command is empty"},
        {"{'spec':{'groups':'a'}}", "/spec/groups",
         "must be an array, not a string: write [\"a\"]"},
        {"{'spec':{'command':['a',null]}}", "/spec/command/1", "must be a string"},
        {"{'spec':{'command':['a',['b']]}}", "/spec/command/1", "not an array"},
        {"{'spec':{'env':[]}}", "/spec/env", "must be an object, not an array"},
        {"{'spec':{'env':{'a/b~c':1}}}", "/spec/env/a~1b~0c", "must be a string"},
        {"{'spec':{'env':{'A':null}}}", "/spec/env/A", "must be a string, not null"},
        {"{'spec':{'ports':{'http':'80'}}}", "/spec/ports/http", "must be an integer"},
        {"{'spec':{'backoff':{'max_ms':true}}}", "/spec/backoff/max_ms", "not true"},
        {"{'spec':{'backoff':{'factor':'2'}}}", "/spec/backoff/factor", "must be a number"},
        {"{'spec':{'health':{'port':0}}}", "/spec/health/port", "0"},
        {"{'spec':{'health':{'port':1.5}}}", "/spec/health/port", "1.5"},
        {"{'spec':{'health':{'port':true}}}", "/spec/health/port", "a port label or a port number"},
        {"{'ready':1}", "/ready", "must be true or false, not a number"},
        {"{'state':2}", "/state", "must be a string, not a number"},
        {"{'started_at':5}", "/started_at", "a time such as"},
        {"{'started_at':'yesterday'}", "/started_at", "invalid time 'yesterday'"},
        {"{'last_exit':{'at':''}}", "/last_exit/at", "invalid time"},
    };
    expect_refusals(&brood__child__descriptor, refusals, G_N_ELEMENTS(refusals));
}
END_TEST

START_TEST(numbers_that_do_not_fit_are_refused)
{
    static const struct refusal refusals[] = {
        {"{'pid':1.5}", "/pid", "1.5 is not an integer between -2147483648 and 2147483647"},
        {"{'pid':2147483648}", "/pid", "2147483648 is not an integer"},
        {"{'pid':-2147483649}", "/pid", "an integer"},
        {"{'restarts':-1}", "/restarts", "-1 is not an integer between 0 and 4294967295"},
        {"{'restarts':4294967296}", "/restarts", "an integer"},
        {"{'epoch':-1}", "/epoch", "between 0 and 9007199254740992"},
        {"{'epoch':9007199254740994}", "/epoch", "between 0 and 9007199254740992"},
        {"{'epoch':1e300}", "/epoch", "an integer"},
        {"{'spec':{'shutdown_ms':-9007199254740994}}", "/spec/shutdown_ms", "an integer"},
        {"{'spec':{'shutdown_ms':0.1}}", "/spec/shutdown_ms", "an integer"},
        {"{'spec':{'success_exit_codes':[0,1e10]}}", "/spec/success_exit_codes/1", "an integer"},
        {"{'spec':{'backoff':{'factor':1e999}}}", "/spec/backoff/factor", "too large"},
    };
    expect_refusals(&brood__child__descriptor, refusals, G_N_ELEMENTS(refusals));
}
END_TEST

START_TEST(unknown_names_are_refused_with_a_suggestion)
{
    static const struct refusal refusals[] = {
        {"{'comand':[]}", "/comand", "unknown field 'comand'; did you mean 'command'?"},
        {"{'nmae':'x'}", "/nmae", "did you mean 'name'?"},
        {"{'shutdownms':1}", "/shutdownms", "did you mean 'shutdown_ms'?"},
        {"{'Name':'x'}", "/Name", "did you mean 'name'?"},
        {"{'wealth':{}}", "/wealth", "unknown field 'wealth'"},
        {"{'':1}", "/", "unknown field ''"},
        {"{'backoff':{'max':1}}", "/backoff/max", "unknown field 'max'"},
        {"{'backoff':{'maxms':1}}", "/backoff/maxms", "did you mean 'max_ms'?"},
        {"{'restart':'allways'}", "/restart",
         "unknown value 'allways'; allowed: permanent, transient, temporary"},
        {"{'restart':'PERMANENT'}", "/restart", "allowed: permanent"},
        {"{'partition':''}", "/partition", "allowed: fence, hold"},
    };
    expect_refusals(&brood__child_spec__descriptor, refusals, G_N_ELEMENTS(refusals));
}
END_TEST

START_TEST(a_dissimilar_field_name_gets_no_suggestion)
{
    struct fault fault;
    ck_assert_ptr_null(decode(&brood__child_spec__descriptor, "{'xyz':1}", &fault));
    ck_assert_ptr_null(strstr(fault.detail, "did you mean"));
    g_autofree char *key = g_strnfill(5000, 'n');
    g_autofree char *text = g_strdup_printf("{'%s':1}", key);
    ck_assert_ptr_null(decode(&brood__child_spec__descriptor, text, &fault));
    ck_assert_ptr_null(strstr(fault.detail, "did you mean"));
    ck_assert_uint_eq(strlen(fault.field), sizeof fault.field - 1);
}
END_TEST

START_TEST(required_fields_are_asked_for)
{
    static const struct refusal refusals[] = {
        {"{}", "/name", "'name' is required"},
        {"{'name':null}", "/name", "'name' is required"},
        {"{'name':'web'}", "/kind", "'kind' is required"},
    };
    expect_refusals(&brood__child_request__descriptor, refusals, G_N_ELEMENTS(refusals));
}
END_TEST

START_TEST(fields_that_have_no_form_in_json_are_unknown)
{
    static const struct refusal in_oneof[] = {{"{'put_child':{}}", "/put_child", "unknown field"}};
    expect_refusals(&brood__command__descriptor, in_oneof, 1);
    static const struct refusal bytes[] = {{"{'spec':'x'}", "/spec", "unknown field"}};
    expect_refusals(&brood__snapshot_child__descriptor, bytes, 1);
}
END_TEST

START_TEST(a_decoding_fault_includes_the_path_prefix)
{
    struct fault fault;
    cJSON *tree = cJSON_Parse("{\"backoff\":{\"max_ms\":\"x\"}}");
    ck_assert_ptr_null(json_decode(&brood__child_spec__descriptor, tree, "/children/3", &fault));
    ck_assert_str_eq(fault.field, "/children/3/backoff/max_ms");
    ck_assert_ptr_null(json_decode(&brood__child_spec__descriptor, tree, "", NULL));
    cJSON_Delete(tree);
}
END_TEST

START_TEST(a_tree_with_repeated_keys_is_refused_too)
{
    struct fault fault;
    cJSON *tree = cJSON_Parse("{\"name\":\"a\",\"name\":\"b\"}");
    ck_assert_ptr_null(json_decode(&brood__child_spec__descriptor, tree, "", &fault));
    ck_assert_str_eq(fault.field, "/name");
    cJSON_Delete(tree);
    tree = cJSON_Parse("{\"env\":{\"x\":\"a\",\"b\":\"\",\"x\":\"b\"}}");
    ck_assert_ptr_null(json_decode(&brood__child_spec__descriptor, tree, "", &fault));
    ck_assert_str_eq(fault.field, "/env/x");
    cJSON_Delete(tree);
}
END_TEST

START_TEST(times_are_read_in_every_form_of_rfc_3339)
{
    static const struct {
        const char *text;
        uint64_t at_ms;
    } times[] = {
        {"1970-01-01T00:00:00Z", 0},
        {"2000-02-29T23:59:59.999Z", UINT64_C(951868799999)},
        {"2026-01-31T12:00:00.5Z", UINT64_C(1769860800500)},
        {"2026-01-31T12:00:00.123456789Z", UINT64_C(1769860800123)},
        {"2026-01-31t13:30:00+01:30", UINT64_C(1769860800000)},
        {"2026-01-31T11:00:00-01:00", UINT64_C(1769860800000)},
        {"9999-12-31T23:59:59.999z", UINT64_C(253402300799999)},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(times); i++) {
        struct fault fault;
        g_autofree char *text = g_strdup_printf("{'at':'%s'}", times[i].text);
        Brood__Event *event = (Brood__Event *)decode(&brood__event__descriptor, text, &fault);
        ck_assert_msg(event != NULL, "%s: %s", text, fault.detail);
        ck_assert_uint_eq(event->at, times[i].at_ms);
        brood__event__free_unpacked(event, NULL);
    }
}
END_TEST

START_TEST(times_that_do_not_exist_are_refused)
{
    static const char *const times[] = {
        "2026-02-29T00:00:00Z",      "1900-02-29T00:00:00Z",     "2026-13-01T00:00:00Z",
        "2026-00-01T00:00:00Z",      "2026-01-00T00:00:00Z",     "2026-01-32T00:00:00Z",
        "2026-01-01T24:00:00Z",      "2026-01-01T00:60:00Z",     "2026-01-01T00:00:61Z",
        "2026-01-01T00:00:00",       "2026-01-01 00:00:00Z",     "2026-01-01",
        "2026-01-01T00:00:00.Z",     "2026-01-01T00:00:00Zx",    "2026-01-01T00:00:00+24:00",
        "2026-01-01T00:00:00+01:0",  "2026-01-01T00:00:00+0100", "1969-12-31T23:59:59Z",
        "1970-01-01T00:00:00+00:01", "0000-01-01T00:00:00Z",     "20260-01-01T00:00:00Z",
        "9999-12-31T23:59:60Z",
    };
    for (size_t i = 0; i < G_N_ELEMENTS(times); i++) {
        struct fault fault;
        g_autofree char *text = g_strdup_printf("{'at':'%s'}", times[i]);
        ck_assert_msg(decode(&brood__event__descriptor, text, &fault) == NULL, "%s", times[i]);
        ck_assert_str_eq(fault.field, "/at");
    }
}
END_TEST

Suite *json_decode_suite(void)
{
    Suite *suite = suite_create("json_decode");
    TCase *cases = tcase_create("json_decode");
    tcase_add_test(cases, every_kind_of_field_is_read);
    tcase_add_test(cases, a_command_may_be_a_string);
    tcase_add_test(cases, null_leaves_a_field_unset);
    tcase_add_test(cases, tolerant_decoding_skips_unknown_fields_and_enum_values);
    tcase_add_test(cases, an_empty_body_is_an_empty_object);
    tcase_add_test(cases, wrong_types_are_refused_with_their_field);
    tcase_add_test(cases, numbers_that_do_not_fit_are_refused);
    tcase_add_test(cases, unknown_names_are_refused_with_a_suggestion);
    tcase_add_test(cases, a_dissimilar_field_name_gets_no_suggestion);
    tcase_add_test(cases, required_fields_are_asked_for);
    tcase_add_test(cases, fields_that_have_no_form_in_json_are_unknown);
    tcase_add_test(cases, a_decoding_fault_includes_the_path_prefix);
    tcase_add_test(cases, a_tree_with_repeated_keys_is_refused_too);
    tcase_add_test(cases, times_are_read_in_every_form_of_rfc_3339);
    tcase_add_test(cases, times_that_do_not_exist_are_refused);
    suite_add_tcase(suite, cases);
    return suite;
}
