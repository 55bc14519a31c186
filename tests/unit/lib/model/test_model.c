/* test_model.c — runs the suites of the model. */
#include "tests/unit/lib/model/model_test.h"
#include <stdlib.h>

char *json_of(const char *quoted)
{
    return g_strdelimit(g_strdup(quoted), "'", '"');
}

void expect_fault(const struct fault *fault, const struct refusal *refusal)
{
    ck_assert_int_ne(fault->code, FAULT_NONE);
    ck_assert_msg(strcmp(fault->field, refusal->field) == 0, "%s: the field is '%s', not '%s' (%s)",
                  refusal->text, fault->field, refusal->field, fault->detail);
    ck_assert_msg(strstr(fault->detail, refusal->sentence) != NULL,
                  "%s: the sentence is \"%s\", without \"%s\"", refusal->text, fault->detail,
                  refusal->sentence);
}

Brood__ChildSpec *good_spec(const char *quoted)
{
    struct fault fault = {.code = FAULT_NONE};
    g_autofree char *text = json_of(quoted);
    ProtobufCMessage *message =
        json_decode_text(&brood__child_spec__descriptor, text, strlen(text), &fault);
    ck_assert_msg(message != NULL, "%s: %s: %s", text, fault.field, fault.detail);
    Brood__ChildSpec *spec = (Brood__ChildSpec *)message;
    ck_assert_msg(spec_check(spec, "", &fault), "%s: %s: %s", text, fault.field, fault.detail);
    return spec;
}

GBytes *packed(const ProtobufCMessage *message)
{
    size_t size = protobuf_c_message_get_packed_size(message);
    uint8_t *bytes = g_malloc(size);
    ck_assert_uint_eq(protobuf_c_message_pack(message, bytes), size);
    return g_bytes_new_take(bytes, size);
}

int main(void)
{
    SRunner *runner = srunner_create(fault_suite());
    srunner_add_suite(runner, json_parse_suite());
    srunner_add_suite(runner, json_decode_suite());
    srunner_add_suite(runner, json_encode_suite());
    srunner_add_suite(runner, json_random_suite());
    srunner_add_suite(runner, spec_suite());
    srunner_add_suite(runner, spec_daemon_suite());
    srunner_add_suite(runner, spec_form_suite());
    srunner_add_suite(runner, manifest_suite());
    srunner_add_suite(runner, constraint_suite());
    srunner_add_suite(runner, cron_suite());
    srunner_add_suite(runner, restart_policy_suite());
    srunner_add_suite(runner, saved_files_suite());
    srunner_add_suite(runner, state_patch_suite());
    srunner_add_suite(runner, inbox_suite());
    srunner_add_suite(runner, signals_suite());
    srunner_add_suite(runner, pattern_suite());
    srunner_add_suite(runner, secrets_suite());
    srunner_add_suite(runner, message_check_suite());
    srunner_add_suite(runner, lease_parameters_suite());
    srunner_add_suite(runner, arena_suite());
    srunner_add_suite(runner, json_text_suite());
    srunner_add_suite(runner, json_tree_suite());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
