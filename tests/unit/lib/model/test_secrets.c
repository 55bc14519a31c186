/* test_secrets.c — secrets in JSON, what a write does to them, and sealing. */
#include "lib/base/message.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/auth/secrets.h"
#include "tests/unit/lib/model/model_test.h"

#define KEY_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\n"
#define KEY_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb\n"
#define SPEC(secrets) "{'name':'web','command':['/bin/true'],'secrets':" secrets "}"

static void expect_values(const Brood__ChildSpec *spec, const char *quoted)
{
    g_autofree char *text = json_encode_for_agent(&spec->base, NULL), *wanted = json_of(quoted);
    ck_assert_msg(strstr(text, wanted) != NULL, "%s", text);
}

START_TEST(json_shows_a_value_only_when_it_is_asked_to)
{
    message_autofree Brood__ChildSpec *spec = good_spec(SPEC("{'A':'hunter2','B':''}"));
    g_autofree char *text = json_encode_text(&spec->base, NULL);
    ck_assert_ptr_null(strstr(text, "hunter2"));
    ck_assert_ptr_nonnull(strstr(text, "\"A\":{\"set\":true"));
    expect_values(spec, "{'A':'hunter2','B':''}");
}
END_TEST

START_TEST(the_compact_encoding_for_agents_decodes_to_the_same_message)
{
    message_autofree Brood__ChildSpec *spec =
        good_spec("{'name':'web','command':['/bin/true',''],'backoff':{'initial_ms':0}}");
    Brood__Assignment assignment = BROOD__ASSIGNMENT__INIT;
    assignment.spec = spec;
    g_autofree char *terse = json_encode_for_agent(&assignment.base, NULL);
    g_autofree char *whole = json_encode_text(&assignment.base, NULL);
    ck_assert_ptr_null(strstr(terse, "\"cwd\""));
    ck_assert_ptr_nonnull(strstr(terse, "\"shutdown_ms\""));

    struct fault fault;
    const ProtobufCMessageDescriptor *type = &brood__assignment__descriptor;
    message_autofree ProtobufCMessage *a = json_decode_text(type, terse, strlen(terse), &fault);
    message_autofree ProtobufCMessage *b = json_decode_text(type, whole, strlen(whole), &fault);
    ck_assert(message_equal(a, b));
}
END_TEST

static const struct refusal refusals[] = {
    {SPEC("{'A':471147}"), "/secrets/A", "a secret must be a string"},
    {SPEC("{'A':['471147']}"), "/secrets/A", "a secret must be a string"},
    {SPEC("{'A':{'471147':null}}"), "/secrets/A", "a secret must be a string"},
    {SPEC("{'A':{'set_at':'471147'}}"), "/secrets/A", "a secret must be a string"},
    {SPEC("{'A':{'value':471147}}"), "/secrets/A", "a secret must be a string"},
    {SPEC("{'A':{'value':'471147','withheld':true}}"), "/secrets/A", "withheld"},
    {SPEC("{'A':{'name':'B=471147'}}"), "/secrets/A/name", "'='"},
    {SPEC("'A=471147'"), "/secrets", "an object"},
    {SPEC("{'A=471147':null}"), "/secrets", "'='"},
    {SPEC("{'BROOD_A':'471147'}"), "/secrets/BROOD_A", "reserved"},
    {SPEC("{'A':'471147'},'env':{'A':'x'}"), "/env/A", "also a secret"},
};

START_TEST(a_refusal_names_the_field_and_quotes_no_value)
{
    struct fault fault = {.code = FAULT_NONE};
    g_autofree char *text = json_of(refusals[_i].text);
    message_autofree Brood__ChildSpec *spec = (Brood__ChildSpec *)json_decode_text(
        &brood__child_spec__descriptor, text, strlen(text), &fault);
    ck_assert(spec == NULL || !spec_check(spec, "", &fault));
    expect_fault(&fault, &refusals[_i]);
    ck_assert_ptr_null(strstr(fault.detail, "471147"));
}
END_TEST

START_TEST(a_sealed_value_opens_with_its_key_under_its_name_and_undamaged)
{
    struct secret_keys *a = secret_keys_new(KEY_A, NULL), *b = secret_keys_new(KEY_B, NULL);
    struct secret_keys *both = secret_keys_new("# new\n" KEY_B "\n" KEY_A, NULL);
    message_autofree Brood__ChildSpec *spec = good_spec(SPEC("{'A':'hunter2','B':''}"));
    message_autofree Brood__ChildSpec *again = message_copy(&spec->base);
    secret_keys_seal(a, spec);
    secret_keys_seal(a, again);
    ck_assert(message_equal(&spec->base, &again->base));
    const Brood__Secret *sealed = secrets_find(spec, "A");
    ck_assert_ptr_null(memmem(sealed->value.data, sealed->value.len, "hunter2", 7));

    message_autofree Brood__ChildSpec *damaged = message_copy(&spec->base);
    damaged->secrets[0]->value->value.data[20] ^= 1;
    damaged->secrets[1]->key[0] = 'C';
    secret_keys_open(a, damaged);
    ck_assert(!secrets_find(damaged, "A")->has_value && !secrets_find(damaged, "C")->has_value);
    secret_keys_open(b, again);
    ck_assert_str_eq(secrets_find_missing(again)->value->sealed_with, sealed->sealed_with);
    secret_keys_open(both, spec);
    expect_values(spec, "{'A':'hunter2','B':''}");
    secret_keys_free(a);
    secret_keys_free(b);
    secret_keys_free(both);
}
END_TEST

START_TEST(a_key_file_needs_a_key_that_is_long_enough)
{
    ck_assert_ptr_null(secret_keys_new("# none\n", NULL));
    ck_assert_ptr_null(secret_keys_new(KEY_A "password\n", NULL));
}
END_TEST

Suite *secrets_suite(void)
{
    Suite *suite = suite_create("secrets");
    TCase *cases = tcase_create("secrets");
    tcase_add_test(cases, json_shows_a_value_only_when_it_is_asked_to);
    tcase_add_test(cases, the_compact_encoding_for_agents_decodes_to_the_same_message);
    tcase_add_loop_test(cases, a_refusal_names_the_field_and_quotes_no_value, 0,
                        (int)G_N_ELEMENTS(refusals));
    tcase_add_test(cases, a_sealed_value_opens_with_its_key_under_its_name_and_undamaged);
    tcase_add_test(cases, a_key_file_needs_a_key_that_is_long_enough);
    suite_add_tcase(suite, cases);
    return suite;
}
