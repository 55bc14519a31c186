/* test_json_encode.c — messages → JSON text. */
#include "tests/unit/lib/model/model_test.h"

static void expect_text(const ProtobufCMessage *message, const char *quoted)
{
    g_autofree char *expected = json_of(quoted);
    size_t size;
    g_autofree char *text = json_encode_text(message, &size);
    ck_assert_str_eq(text, expected);
    ck_assert_uint_eq(size, strlen(text));
}

START_TEST(unset_fields_show_their_default_or_null)
{
    Brood__Backoff backoff = BROOD__BACKOFF__INIT;
    expect_text(&backoff.base, "{'initial_ms':100,'factor':2.0,'max_ms':30000,'jitter':0.2,"
                               "'reset_after_ms':10000,'min_ms':0}");
    Brood__Name name = BROOD__NAME__INIT;
    expect_text(&name.base,
                "{'name':null,'node':null,'address':null,'ports':{},'epoch':null,"
                "'fence':null,'pid':null,'state':null,'ready':null,'meta':{},'ttl_ms':"
                "null,'external':false,'service':null,'key':null,'groups':[],'local_ports':{}}");
    Brood__LastExit last_exit = BROOD__LAST_EXIT__INIT;
    expect_text(&last_exit.base, "{'code':null,'signal':null,'oom':false,'at':null}");
}
END_TEST

START_TEST(every_default_of_a_filled_spec_shows)
{
    Brood__ChildSpec *spec = good_spec("{'name':'web','command':['/bin/true']}");
    spec_fill_defaults(spec);
    expect_text(
        &spec->base,
        "{'name':'web','application':null,'command':['/bin/true'],'env':{},"
        "'cwd':null,'user':null,'umask':'0022','restart':'permanent','success_exit_codes':[0],"
        "'shutdown_ms':35000,'stop_signal':'SIGTERM','backoff':{'initial_ms':100,'factor':2.0,"
        "'max_ms':30000,'jitter':0.2,'reset_after_ms':10000,'min_ms':0},'restart_limit':{'max':5,"
        "'within_ms':60000},'ready':{'type':'none','timeout_ms':30000,'stable_ms':0,'port':null,"
        "'path':'/','command':[],'headers':{},'status':null},'health':null,'ports':{},'groups':[],"
        "'meta':{},'placement':{'require':[],'prefer':[],'apart_from':[],'strategy':'spread',"
        "'same_node_as':null},"
        "'partition':'auto','retain_ms':null,'channel':false,"
        "'handoff_timeout_ms':0,'limits':null,"
        "'logs':{'max_bytes':10485760,'keep':5},'success_signals':[],"
        "'artifacts':[],'secrets':{},'env_files':[],'directories':[],'process':null,"
        "'sandbox':null,'hooks':null,'reload':null,'stop_mode':'main','service':null,"
        "'stop_delay_ms':0,'time_limit_ms':null,'retries':null,'keep_runs':10,"
        "'schedule':null,'on_demand':null,'may_call':[],'stop_before':[],'api':null,"
        "'expose':null,'isolation':null,'may_run_twice':false,'user_of':null,'local_"
        "ports':[],'image':null,'files':null,'saves':null}");
    brood__child_spec__free_unpacked(spec, NULL);
}
END_TEST

START_TEST(a_string_pointer_that_was_cleared_shows_the_default)
{
    Brood__SnapshotProposer none = BROOD__SNAPSHOT_PROPOSER__INIT;
    expect_text(&none.base, "{'session':null,'sequence':null,'index':null}");
    Brood__Ready ready = BROOD__READY__INIT;
    ready.has_type = 1;
    ready.type = (Brood__Ready__Type)77; /* from a newer version */
    expect_text(&ready.base, "{'type':null,'timeout_ms':30000,'stable_ms':0,'port':null,'path':'/',"
                             "'command':[],'headers':{},'status':null}");
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    spec.umask = NULL;
    g_autofree char *text = json_encode_text(&spec.base, NULL);
    ck_assert_ptr_nonnull(strstr(text, "\"umask\":\"0022\""));
}
END_TEST

START_TEST(numbers_are_written_to_their_last_digit)
{
    Brood__Child child = BROOD__CHILD__INIT;
    child.has_fence = child.has_pid = child.has_restarts = 1;
    child.fence = UINT64_MAX;
    child.pid = INT32_MIN;
    child.restarts = UINT32_MAX;
    g_autofree char *text = json_encode_text(&child.base, NULL);
    ck_assert_ptr_nonnull(strstr(text, "\"fence\":18446744073709551615,"));
    ck_assert_ptr_nonnull(strstr(text, "\"pid\":-2147483648,"));
    ck_assert_ptr_nonnull(strstr(text, "\"restarts\":4294967295,"));
    Brood__DrainRequest drain = BROOD__DRAIN_REQUEST__INIT;
    drain.has_deadline_ms = 1;
    drain.deadline_ms = INT64_MIN;
    expect_text(&drain.base, "{'deadline_ms':-9223372036854775808,'force':null}");
}
END_TEST

START_TEST(doubles_are_short_and_exact)
{
    static const struct {
        double value;
        const char *text;
    } doubles[] = {
        {0, "0.0"},
        {1, "1.0"},
        {2.5, "2.5"},
        {0.1, "0.1"},
        {0.125, "0.125"},
        {99.999, "99.999"},
        {0.0001, "0.0001"},
        {-1.5, "-1.5"},
        {1e300, "1e+300"},
        {5e-324, "4.94065645841247e-324"},
        {123456789.25, "123456789.25"},
        {1.0 / 3, "0.33333333333333331"},
        {0.3 - 0.1, "0.19999999999999998"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(doubles); i++) {
        Brood__Backoff backoff = BROOD__BACKOFF__INIT;
        backoff.has_factor = 1;
        backoff.factor = doubles[i].value;
        g_autofree char *text = json_encode_text(&backoff.base, NULL);
        g_autofree char *expected = g_strdup_printf("\"factor\":%s,", doubles[i].text);
        ck_assert_msg(strstr(text, expected) != NULL, "%s, not %s", text, expected);
        ck_assert_double_eq(g_ascii_strtod(strstr(text, "factor") + 8, NULL), doubles[i].value);
    }
    Brood__Backoff backoff = BROOD__BACKOFF__INIT;
    backoff.has_factor = 1;
    backoff.factor = 1.0 / 0.0;
    g_autofree char *text = json_encode_text(&backoff.base, NULL);
    ck_assert_ptr_nonnull(strstr(text, "\"factor\":null,"));
}
END_TEST

START_TEST(strings_are_escaped)
{
    Brood__SignalRequest request = BROOD__SIGNAL_REQUEST__INIT;
    request.signal = "a\"\\/\b\f\n\r\t\x01\x1f\x7f\xc3\xa9\xf0\x9f\x98\x80";
    g_autofree char *text = json_encode_text(&request.base, NULL);
    ck_assert_str_eq(text, "{\"signal\":\"a\\\"\\\\/\\b\\f\\n\\r\\t\\u0001\\u001f\x7f"
                           "\xc3\xa9\xf0\x9f\x98\x80\"}");
    request.signal = "\xff"
                     "a\xc3";
    g_autofree char *repaired = json_encode_text(&request.base, NULL);
    ck_assert_str_eq(repaired, "{\"signal\":\"\xef\xbf\xbd"
                               "a\xef\xbf\xbd\"}");
}
END_TEST

START_TEST(a_long_string_is_written_whole)
{
    Brood__SignalRequest request = BROOD__SIGNAL_REQUEST__INIT;
    g_autofree char *text = g_strnfill(100000, 'n');
    g_autofree char *expected = g_strdup_printf("{'signal':'%s'}", text);
    request.signal = text;
    expect_text(&request.base, expected);
}
END_TEST

START_TEST(maps_are_objects_with_sorted_keys)
{
    Brood__StringEntry entries[] = {BROOD__STRING_ENTRY__INIT, BROOD__STRING_ENTRY__INIT,
                                    BROOD__STRING_ENTRY__INIT};
    Brood__StringEntry *pointers[] = {&entries[0], &entries[1], &entries[2]};
    entries[0].key = "b", entries[0].value = "1";
    entries[1].key = "a", entries[1].value = "2";
    entries[2].key = "b", entries[2].value = "3"; /* a key twice: the last one counts */
    Brood__NodePatch patch = BROOD__NODE_PATCH__INIT;
    patch.n_labels = 3;
    patch.labels = pointers;
    expect_text(&patch.base, "{'labels':{'a':'2','b':'3'},'eligible':null,'weight':null}");
    ck_assert_str_eq(pointers[0]->key, "b"); /* the message itself is as it was */
}
END_TEST

START_TEST(hidden_fields_are_left_out)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    expect_text(&command.base,
                "{'at_ms':null,'idempotency_key':null,'received_index':null,'caller':null,"
                "'steady_ms':null,'protects_releases':null}");
    Brood__SnapshotRecord record = BROOD__SNAPSHOT_RECORD__INIT;
    expect_text(&record.base, "{}");
}
END_TEST

START_TEST(times_are_written_as_rfc_3339)
{
    static const struct {
        uint64_t at_ms;
        const char *text;
    } times[] = {
        {0, "1970-01-01T00:00:00.000Z"},
        {UINT64_C(951782400000), "2000-02-29T00:00:00.000Z"},
        {UINT64_C(951868799999), "2000-02-29T23:59:59.999Z"},
        {UINT64_C(1769860800250), "2026-01-31T12:00:00.250Z"},
        {UINT64_C(4107542400000), "2100-03-01T00:00:00.000Z"},
        {UINT64_C(253402300799999), "9999-12-31T23:59:59.999Z"},
        {UINT64_MAX, "9999-12-31T23:59:59.999Z"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(times); i++) {
        char text[25];
        json_format_time(times[i].at_ms, text);
        ck_assert_str_eq(text, times[i].text);
    }
}
END_TEST

START_TEST(formatted_dates_match_glib_for_200_years)
{
    g_autoptr(GDateTime) start = g_date_time_new_utc(1970, 1, 1, 0, 0, 0);
    for (int day = 0; day < 200 * 365; day += 1) {
        g_autoptr(GDateTime) date = g_date_time_add_days(start, day);
        g_autofree char *expected = g_date_time_format(date, "%Y-%m-%dT00:00:00.000Z");
        char text[25];
        json_format_time((uint64_t)day * 86400000, text);
        ck_assert_str_eq(text, expected);
    }
}
END_TEST

START_TEST(enum_names_are_lower_case_static_strings)
{
    const char *name = json_enum_name(&brood__child_state__descriptor, 2);
    ck_assert_str_eq(name, "running");
    ck_assert_ptr_eq(name, json_enum_name(&brood__child_state__descriptor, 2));
    ck_assert_str_eq(json_enum_name(&brood__child_status__failure__descriptor, 2), "bad_command");
    ck_assert_ptr_null(json_enum_name(&brood__child_state__descriptor, 99));
    ck_assert_ptr_null(json_enum_name(&brood__child_state__descriptor, -1));
}
END_TEST

START_TEST(tree_and_text_encodings_are_equal)
{
    Brood__ChildSpec *spec =
        good_spec("{'name':'web','command':['/bin/true'],'env':{'A':'\\u20ac\\n'}}");
    cJSON *tree = json_encode(&spec->base);
    g_autofree char *text = json_encode_text(&spec->base, NULL);
    ck_assert_str_eq(cJSON_GetObjectItem(tree, "name")->valuestring, "web");
    ck_assert(cJSON_IsNull(cJSON_GetObjectItem(tree, "cwd")));
    cJSON *parsed = json_parse(text, strlen(text), NULL);
    ck_assert(cJSON_Compare(tree, parsed, 1));
    cJSON_Delete(parsed);
    cJSON_Delete(tree);
    brood__child_spec__free_unpacked(spec, NULL);
}
END_TEST

START_TEST(a_json_value_is_written_verbatim_or_omitted)
{
    Brood__Reply reply = BROOD__REPLY__INIT;
    reply.name = (char *)"web";
    expect_text(&reply.base, "{'name':'web','status':'ok','ms':0}");
    reply.body = JSON_VALUE("[1.50,1e400] and more", 12);
    expect_text(&reply.base, "{'name':'web','status':'ok','body':[1.50,1e400],'ms':0}");
}
END_TEST

Suite *json_encode_suite(void)
{
    Suite *suite = suite_create("json_encode");
    TCase *cases = tcase_create("json_encode");
    tcase_add_test(cases, unset_fields_show_their_default_or_null);
    tcase_add_test(cases, every_default_of_a_filled_spec_shows);
    tcase_add_test(cases, a_string_pointer_that_was_cleared_shows_the_default);
    tcase_add_test(cases, numbers_are_written_to_their_last_digit);
    tcase_add_test(cases, doubles_are_short_and_exact);
    tcase_add_test(cases, strings_are_escaped);
    tcase_add_test(cases, a_long_string_is_written_whole);
    tcase_add_test(cases, maps_are_objects_with_sorted_keys);
    tcase_add_test(cases, hidden_fields_are_left_out);
    tcase_add_test(cases, a_json_value_is_written_verbatim_or_omitted);
    tcase_add_test(cases, times_are_written_as_rfc_3339);
    tcase_add_test(cases, formatted_dates_match_glib_for_200_years);
    tcase_add_test(cases, enum_names_are_lower_case_static_strings);
    tcase_add_test(cases, tree_and_text_encodings_are_equal);
    suite_add_tcase(suite, cases);
    return suite;
}
