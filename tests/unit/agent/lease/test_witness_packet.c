#include "agent/lease/decide/witness_packet.h"
#include "tests/lib/lease_parameters.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>
#include <string.h>

#define SENT_MS UINT64_C(0x0102030405060708)
#define SIGNED_REQUEST_BYTES 64 /* the rest is padding */

enum { FIRST_WITNESS, SECOND_WITNESS, NODE, OTHER_NODE, NODES };
static struct witness_keys keys[NODES];
static Brood__LeaseParameters *parameters;
static uint8_t bytes[WITNESS_PACKET_BYTES + 1];
static struct witness_packet packet;

static void set_up(void)
{
    parameters = parameters_new(7500, "ab", NULL);
    for (unsigned i = 0; i < NODES; i++) {
        memset(keys[i].secret, (int)i, sizeof keys[i].secret);
        witness_keys_complete(&keys[i]);
        Brood__Witness *witness = lease_parameters_witness(parameters, i);
        if (witness == NULL) continue;
        g_free(witness->key);
        witness->key = g_base64_encode(keys[i].public, WITNESS_KEY_BYTES);
    }
}

static void tear_down(void)
{
    message_free(parameters);
}

static void write_request(enum witness_packet_kind kind, unsigned slot)
{
    witness_packet_write_request(&(struct witness_packet){kind, slot, SENT_MS, 1000}, &keys[NODE],
                                 parameters, bytes);
}

static bool is_accepted_by(unsigned node)
{
    return witness_packet_read(bytes, WITNESS_PACKET_BYTES, &keys[node], parameters, &packet);
}

START_TEST(a_response_repeats_its_request)
{
    write_request(_i ? WITNESS_REQUEST : WITNESS_PROBE, SECOND_WITNESS);
    ck_assert(is_accepted_by(SECOND_WITNESS));
    ck_assert_int_eq(packet.kind, _i ? WITNESS_REQUEST : WITNESS_PROBE);
    witness_packet_respond(_i, &keys[SECOND_WITNESS], bytes);
    ck_assert(is_accepted_by(NODE));
    ck_assert_int_eq(packet.kind, _i ? WITNESS_VOUCHED : WITNESS_DECLINED);
    ck_assert_uint_eq(packet.slot, SECOND_WITNESS);
    ck_assert_uint_eq(packet.sent_ms, SENT_MS);
    ck_assert_uint_eq(packet.straggler, 1000);
}
END_TEST

static void expect_changes_refused(unsigned reader, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        uint8_t change = i == 4 ? 3 ^ 4 : 1; /* of the kind: between declined and vouched */
        bytes[i] ^= change;
        ck_assert_msg(!is_accepted_by(reader), "byte %zu can be changed", i);
        bytes[i] ^= change;
    }
    ck_assert(is_accepted_by(reader));
    for (size_t other = WITNESS_PACKET_BYTES - 1; other <= sizeof bytes; other += 2)
        ck_assert(!witness_packet_read(bytes, other, &keys[reader], parameters, &packet));
    ck_assert(!witness_packet_read(bytes, WITNESS_PACKET_BYTES, &keys[reader], NULL, &packet));
}

START_TEST(a_packet_that_was_changed_is_refused)
{
    write_request(WITNESS_REQUEST, FIRST_WITNESS);
    expect_changes_refused(FIRST_WITNESS, SIGNED_REQUEST_BYTES);
    witness_packet_respond(false, &keys[FIRST_WITNESS], bytes);
    expect_changes_refused(NODE, WITNESS_PACKET_BYTES);
}
END_TEST

START_TEST(a_request_needs_the_key_of_the_cluster)
{
    write_request(WITNESS_REQUEST, FIRST_WITNESS);
    parameters->request_key[0] = 'x';
    ck_assert(!is_accepted_by(FIRST_WITNESS));
    g_clear_pointer(&parameters->request_key, g_free);
    ck_assert(!is_accepted_by(FIRST_WITNESS));
}
END_TEST

START_TEST(only_the_witness_in_the_slot_can_respond)
{
    static const unsigned slots[] = {SECOND_WITNESS, 2, LIMIT_WITNESSES, 255};
    for (size_t i = 0; i < G_N_ELEMENTS(slots); i++) {
        write_request(WITNESS_REQUEST, slots[i]);
        witness_packet_respond(true, &keys[FIRST_WITNESS], bytes);
        ck_assert(!is_accepted_by(NODE));
    }
}
END_TEST

START_TEST(a_response_is_useless_to_another_node)
{
    write_request(WITNESS_REQUEST, FIRST_WITNESS);
    witness_packet_respond(true, &keys[FIRST_WITNESS], bytes);
    ck_assert(!is_accepted_by(OTHER_NODE));
}
END_TEST

/* Whoever has the request key can have a witness sign any time, but cannot compute its nonce. */
START_TEST(a_response_cannot_be_obtained_ahead_of_time)
{
    write_request(WITNESS_REQUEST, FIRST_WITNESS);
    bytes[8] += 1;
    witness_packet_respond(true, &keys[FIRST_WITNESS], bytes);
    ck_assert(!is_accepted_by(NODE));
}
END_TEST

Suite *suite_witness_packet(void)
{
    Suite *suite = suite_create("witness packet");
    TCase *tests = tcase_create("witness packet");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, a_response_repeats_its_request, 0, 2);
    tcase_add_test(tests, a_packet_that_was_changed_is_refused);
    tcase_add_test(tests, a_request_needs_the_key_of_the_cluster);
    tcase_add_test(tests, only_the_witness_in_the_slot_can_respond);
    tcase_add_test(tests, a_response_is_useless_to_another_node);
    tcase_add_test(tests, a_response_cannot_be_obtained_ahead_of_time);
    suite_add_tcase(suite, tests);
    return suite;
}
