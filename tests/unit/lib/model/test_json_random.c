/* test_json_random.c — random messages go through JSON and come back byte for byte. */
#include "lib/base/message.h"
#include "tests/unit/lib/model/model_test.h"
#include <stdio.h>

static const ProtobufCMessageDescriptor *const types[] = {
    &brood__child_spec__descriptor,
    &brood__application_settings__descriptor,
    &brood__child_status__descriptor,
    &brood__child__descriptor,
    &brood__name__descriptor,
    &brood__node__descriptor,
    &brood__node_patch__descriptor,
    &brood__server__descriptor,
    &brood__move_request__descriptor,
    &brood__signal_request__descriptor,
    &brood__drain_request__descriptor,
    &brood__confirm_dead_request__descriptor,
    &brood__name_spec__descriptor,
    &brood__plan_step__descriptor,
    &brood__agent_registration__descriptor,
    &brood__agent_registered__descriptor,
    &brood__lease_request__descriptor,
    &brood__lease_grant__descriptor,
    &brood__assignments__descriptor,
    &brood__agent_report__descriptor,
    &brood__agent_record__descriptor,
    &brood__event__descriptor,
    &brood__child_request__descriptor,
    &brood__apply_manifest__descriptor,
    &brood__register_node__descriptor,
    &brood__node_change__descriptor,
    &brood__put_cluster__descriptor,
    &brood__snapshot_node__descriptor,
};

static void expect_round_trip(GRand *random, const ProtobufCMessageDescriptor *type)
{
    ProtobufCMessage *message = random_message(random, type);
    size_t size;
    g_autofree char *text = json_encode_text(message, &size);
    ck_assert_uint_eq(size, strlen(text));
    struct fault fault = {.code = FAULT_NONE};
    ProtobufCMessage *again = json_decode_text(type, text, size, &fault);
    ck_assert_msg(again != NULL, "%s: %s: %s: %s", type->name, text, fault.field, fault.detail);
    g_autoptr(GBytes) before = packed(message);
    g_autoptr(GBytes) after = packed(again);
    ck_assert_msg(g_bytes_equal(before, after), "%s: %s", type->name, text);
    g_autofree char *text_again = json_encode_text(again, NULL);
    ck_assert_str_eq(text, text_again);
    protobuf_c_message_free_unpacked(again, NULL);
    protobuf_c_message_free_unpacked(message, NULL);
}

START_TEST(random_messages_come_back_byte_for_byte)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int turn = 0; turn < 100; turn++)
        expect_round_trip(random, types[_i]);
}
END_TEST

START_TEST(a_copy_of_a_random_message_outlives_the_original)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int turn = 0; turn < 100; turn++) {
        ProtobufCMessage *message = random_message(random, types[_i]);
        g_autoptr(GBytes) before = packed(message);
        message_autofree ProtobufCMessage *copy = message_copy(message);
        message_free(message);
        g_autoptr(GBytes) after = packed(copy);
        ck_assert_msg(g_bytes_equal(before, after), "%s", types[_i]->name);
    }
}
END_TEST

START_TEST(canonicalisation_is_idempotent_and_survives_json)
{
    g_autoptr(GRand) random = g_rand_new_with_seed(7);
    for (int turn = 0; turn < 500; turn++) {
        Brood__ChildSpec *spec =
            (Brood__ChildSpec *)random_message(random, &brood__child_spec__descriptor);
        spec_canonicalise(spec);
        g_autoptr(GBytes) once = packed(&spec->base);
        spec_canonicalise(spec);
        g_autoptr(GBytes) twice = packed(&spec->base);
        ck_assert(g_bytes_equal(once, twice));
        /* Showing every default and taking it away again is no change either. */
        spec_fill_defaults(spec);
        g_autofree char *text = json_encode_text(&spec->base, NULL);
        Brood__ChildSpec *read = (Brood__ChildSpec *)json_decode_text(
            &brood__child_spec__descriptor, text, strlen(text), NULL);
        ck_assert_ptr_nonnull(read);
        spec_canonicalise(read);
        g_autoptr(GBytes) thrice = packed(&read->base);
        ck_assert(g_bytes_equal(once, thrice));
        brood__child_spec__free_unpacked(read, NULL);
        brood__child_spec__free_unpacked(spec, NULL);
    }
}
END_TEST

Suite *json_random_suite(void)
{
    Suite *suite = suite_create("json_random");
    TCase *cases = tcase_create("json_random");
    tcase_set_timeout(cases, 60);
    tcase_add_loop_test(cases, random_messages_come_back_byte_for_byte, 0,
                        (int)G_N_ELEMENTS(types));
    tcase_add_loop_test(cases, a_copy_of_a_random_message_outlives_the_original, 0,
                        (int)G_N_ELEMENTS(types));
    tcase_add_test(cases, canonicalisation_is_idempotent_and_survives_json);
    suite_add_tcase(suite, cases);
    return suite;
}
