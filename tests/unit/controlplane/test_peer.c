/* What two servers say before libraft sees a byte: every wrong byte is refused, and of Raft's own
 * messages no length is believed. */
#include "controlplane/peers/peer_addresses.h"
#include "controlplane/peers/peer_frame.h"
#include "controlplane/peers/peer_hello.h"

#include <check.h>
#include <glib.h>
#include <stdlib.h>
#include <string.h>

/* ---- the introduction */

static struct peer_hello a_hello(void)
{
    struct peer_hello hello = {.from = 2, .to = 1, .era_id = 7, .address = "[2001:db8::1]:4701"};
    peer_cluster_digest("1=a\n2=b\n", hello.cluster);
    return hello;
}

static struct peer_self a_self(void)
{
    struct peer_self self = {.id = 1, .era_id = 7};
    peer_cluster_digest("1=a\n2=b\n", self.cluster);
    return self;
}

START_TEST(a_hello_is_read_as_it_was_written)
{
    struct peer_hello hello = a_hello(), read;
    uint8_t bytes[PEER_HELLO_SIZE];
    peer_hello_encode(&hello, bytes);
    ck_assert_int_eq(peer_hello_decode(bytes, &read), PEER_ACCEPTED);
    ck_assert_uint_eq(read.from, 2);
    ck_assert_uint_eq(read.to, 1);
    ck_assert_str_eq(read.address, hello.address);
    ck_assert_mem_eq(read.cluster, hello.cluster, PEER_CLUSTER_SIZE);
}
END_TEST

START_TEST(a_reply_is_read_as_it_was_written)
{
    struct peer_reply reply = {.refusal = PEER_REFUSED_CLUSTER, .cluster = {7}}, read;
    uint8_t bytes[PEER_REPLY_SIZE];
    peer_reply_encode(&reply, bytes);
    ck_assert_int_eq(peer_reply_decode(bytes, &read), PEER_ACCEPTED);
    ck_assert_mem_eq(&read, &reply, sizeof read);
    bytes[PEER_HEADER_SIZE] = PEER_REFUSALS;
    ck_assert_int_eq(peer_reply_decode(bytes, &read), PEER_REFUSED_PROTOCOL);
}
END_TEST

/* Whether the acceptor takes the sender for server 2. */
static bool is_let_in(const uint8_t bytes[PEER_HELLO_SIZE])
{
    struct peer_hello hello;
    struct peer_self self = a_self();
    return peer_hello_decode(bytes, &hello) == PEER_ACCEPTED && hello.from == 2 &&
           peer_hello_check(&self, &hello, "[2001:db8::1]:4701") == PEER_ACCEPTED;
}

START_TEST(every_wrong_byte_of_a_hello_is_refused)
{
    struct peer_hello hello = a_hello();
    uint8_t bytes[PEER_HELLO_SIZE];
    peer_hello_encode(&hello, bytes);
    ck_assert(is_let_in(bytes));
    for (size_t i = 0; i < sizeof bytes; i++) {
        for (int bit = 0; bit < 8; bit++) {
            bytes[i] ^= (uint8_t)(1 << bit);
            ck_assert_msg(!is_let_in(bytes), "byte %zu bit %d", i, bit);
            bytes[i] ^= (uint8_t)(1 << bit);
        }
    }
}
END_TEST

START_TEST(a_hello_with_bad_padding_or_version_is_rejected)
{
    struct peer_hello hello = a_hello(), read;
    uint8_t bytes[PEER_HELLO_SIZE];
    peer_hello_encode(&hello, bytes);
    memset(bytes + PEER_HELLO_SIZE - PEER_ADDRESS_SIZE, 'a',
           PEER_ADDRESS_SIZE); /* without an end */
    ck_assert_int_eq(peer_hello_decode(bytes, &read), PEER_REFUSED_PROTOCOL);
    peer_hello_encode(&hello, bytes);
    bytes[PEER_HELLO_SIZE - 1] = 1; /* behind the address's end */
    ck_assert_int_eq(peer_hello_decode(bytes, &read), PEER_REFUSED_PROTOCOL);
    peer_hello_encode(&hello, bytes);
    bytes[8] = PEER_PROTOCOL_VERSION + 1;
    ck_assert_int_eq(peer_hello_decode(bytes, &read), PEER_REFUSED_VERSION);
}
END_TEST

static void expect_next(struct peer_addresses *addresses, uint64_t id, const char *expected)
{
    g_autofree char *next = peer_addresses_next(addresses, id);
    ck_assert_pstr_eq(next, expected);
}

START_TEST(the_addresses_of_a_peer_are_tried_in_turn)
{
    struct peer_addresses *addresses = peer_addresses_new();
    peer_addresses_record(addresses, 1, PEER_ADDRESS_CONFIGURED, "moved-1");
    expect_next(addresses, 1, NULL);
    peer_addresses_record(addresses, 1, PEER_ADDRESS_CONFIGURED, "a:1");
    peer_addresses_record(addresses, 1, PEER_ADDRESS_RECORDED, "b:1");
    expect_next(addresses, 1, "b:1");
    peer_addresses_record(addresses, 1, PEER_ADDRESS_CONFIRMED, "c:1");
    expect_next(addresses, 1, "c:1");
    expect_next(addresses, 1, "b:1");
    expect_next(addresses, 1, "a:1");
    for (uint64_t id = 2; id < 2 + PEER_ADDRESSES_MAX; id++)
        peer_addresses_record(addresses, id, PEER_ADDRESS_CONFIRMED, "d:1");
    expect_next(addresses, 1, NULL);
    expect_next(addresses, 2, "d:1");
    peer_addresses_free(addresses);
}
END_TEST

START_TEST(each_invalid_hello_gets_its_own_refusal_code)
{
    struct peer_self self = a_self();
    struct peer_hello hello = a_hello();
    ck_assert_int_eq(peer_hello_check(&self, &hello, NULL), PEER_ACCEPTED);
    ck_assert_int_eq(peer_hello_check(&self, &hello, "10.0.0.2:1"), PEER_REFUSED_ADDRESS);
    hello.to = 3;
    ck_assert_int_eq(peer_hello_check(&self, &hello, NULL), PEER_REFUSED_OTHER_ID);
    hello = a_hello();
    hello.era_id = 6;
    ck_assert_int_eq(peer_hello_check(&self, &hello, NULL), PEER_REFUSED_EARLIER_ERA);
    hello.era_id = 8;
    ck_assert_int_eq(peer_hello_check(&self, &hello, NULL), PEER_REFUSED_LATER_ERA);
    hello = a_hello();
    hello.from = 1;
    ck_assert_int_eq(peer_hello_check(&self, &hello, NULL), PEER_REFUSED_SAME_ID);
    hello = a_hello();
    peer_cluster_digest("another", hello.cluster);
    ck_assert_int_eq(peer_hello_check(&self, &hello, NULL), PEER_REFUSED_CLUSTER);
    peer_cluster_digest(NULL, hello.cluster); /* it does not know yet */
    ck_assert_int_eq(peer_hello_check(&self, &hello, NULL), PEER_ACCEPTED);
    hello = a_hello();
    peer_cluster_digest("", self.cluster);
    ck_assert_int_eq(peer_hello_check(&self, &hello, NULL), PEER_ACCEPTED);
}
END_TEST

/* ---- Raft's messages */

static GByteArray *message;

static void number(uint64_t value)
{
    uint64_t little = GUINT64_TO_LE(value);
    g_byte_array_append(message, (const uint8_t *)&little, 8);
}

static void begin(uint64_t type, uint64_t header)
{
    g_byte_array_set_size(message, 0);
    number(type);
    number(header);
}

static void zeros(guint count)
{
    for (guint i = 0; i < count; i++)
        g_byte_array_append(message, (const uint8_t *)"", 1);
}

static void entry(uint64_t type, uint64_t size)
{
    number(5);
    number(size << 32 | type);
}

/* In one piece, and byte by byte: alike. */
static bool passes(void)
{
    struct peer_frame *frame = g_new0(struct peer_frame, 1);
    peer_frame_begin(frame);
    bool whole = peer_frame_check(frame, message->data, message->len);
    peer_frame_begin(frame);
    bool bytewise = true;
    for (guint i = 0; i < message->len && bytewise; i++)
        bytewise = peer_frame_check(frame, message->data + i, 1);
    ck_assert_int_eq(whole, bytewise);
    if (whole) ck_assert_int_eq(frame->part, PEER_FRAME_PREAMBLE); /* nothing is missing */
    g_free(frame);
    return whole;
}

static void begin_entries(uint64_t count, uint64_t header)
{
    begin(1, header);
    zeros(32);
    number(count);
}

START_TEST(fixed_size_messages_of_the_wrong_size_are_rejected)
{
    static const struct {
        uint64_t type, sizes[2];
    } right[] = {{2, {24, 32}}, {3, {32, 40}}, {4, {16, 24}}, {6, {24, 24}}};
    message = g_byte_array_new();
    for (size_t i = 0; i < G_N_ELEMENTS(right); i++) {
        for (uint64_t size = 0; size < 64; size++) {
            begin(right[i].type, size);
            zeros((guint)size);
            bool is_right = size == right[i].sizes[0] || size == right[i].sizes[1];
            ck_assert_msg(passes() == is_right, "type %u size %u", (unsigned)right[i].type,
                          (unsigned)size);
        }
    }
    for (uint64_t type = 7; type < 300; type++) {
        begin(type, 24);
        zeros(24);
        ck_assert(!passes());
    }
    begin(0, 24);
    ck_assert(!passes());
    begin(UINT64_MAX, UINT64_MAX);
    ck_assert(!passes());
    g_byte_array_unref(message);
}
END_TEST

START_TEST(entry_sizes_must_match_the_message_header)
{
    message = g_byte_array_new();
    begin_entries(0, 48); /* a heartbeat */
    zeros(8);
    ck_assert(passes());
    begin_entries(2, 48 + 32);
    entry(1, 16);
    entry(3, 8);
    zeros(8 + 24);
    ck_assert(passes());
    begin_entries(2, 48 + 16); /* one more than there is room for */
    ck_assert(!passes());
    begin_entries(UINT64_MAX / 16 + 1, 48); /* the product overflows */
    ck_assert(!passes());
    begin_entries(PEER_ENTRIES_MAX + 1ull, 48 + 16 * (PEER_ENTRIES_MAX + 1ull));
    ck_assert(!passes());
    for (uint64_t type = 0; type < 256; type++) {
        begin_entries(1, 48 + 16);
        entry(type, 8);
        zeros(8 + 8);
        ck_assert_int_eq(passes(), type >= 1 && type <= 3);
    }
    for (uint64_t size = 0; size < 64; size++) { /* libraft would read past the payload's end */
        begin_entries(1, 48 + 16);
        entry(1, size);
        zeros(8 + (guint)size);
        ck_assert_int_eq(passes(), size > 0 && size % 8 == 0);
    }
    begin_entries(2, 48 + 32);
    entry(1, 0x3ffffff8);
    entry(1, 0x10); /* too much in all */
    ck_assert(!passes());
    g_byte_array_unref(message);
}
END_TEST

/* `members` bytes of a configuration with one member, whose address has `size` bytes. */
static void snapshot(uint64_t members, guint address, uint8_t role, uint64_t payload)
{
    begin(5, 56 + members);
    zeros(32);
    number(members);
    g_byte_array_append(message, (const uint8_t *)"\1", 1);
    number(1);
    number(9);
    for (guint i = 0; i < address; i++)
        g_byte_array_append(message, (const uint8_t *)"a", 1);
    g_byte_array_append(message, (const uint8_t *)"", 1);
    g_byte_array_append(message, &role, 1);
    while (message->len < 16 + 40 + members)
        zeros(1);
    g_byte_array_set_size(message, (guint)(16 + 40 + members));
    number(payload);
    zeros(8);
    if (payload < 100) zeros((guint)payload);
}

START_TEST(snapshot_members_must_fit_the_message_header)
{
    message = g_byte_array_new();
    snapshot(32, 13, 1, 16); /* 9 + 8 + 13 + 2 */
    ck_assert(passes());
    snapshot(40, 13, 1, 16); /* more than padding */
    ck_assert(!passes());
    snapshot(32, 14, 1, 16); /* the role is outside */
    ck_assert(!passes());
    snapshot(32, 0, 1, 16);
    ck_assert(!passes());
    snapshot(32, 13, 3, 16);
    ck_assert(!passes());
    snapshot(32, 13, 1, 0);
    ck_assert(!passes());
    snapshot(32, 13, 1, PEER_PAYLOAD_MAX + 1);
    ck_assert(!passes());
    snapshot(32, 13, 1, 16);
    message->data[16 + 32] = 40; /* the members reach past the header */
    ck_assert(!passes());
    snapshot(32, 13, 1, 16);
    message->data[16 + 40] = 2; /* another format */
    ck_assert(!passes());
    snapshot(32, 13, 1, 16);
    message->data[16 + 41] = 255; /* more members than there are bytes for */
    ck_assert(!passes());
    begin(5, PEER_SNAPSHOT_HEADER_MAX + 8);
    ck_assert(!passes());
    g_byte_array_unref(message);
}
END_TEST

START_TEST(a_framing_error_is_permanent)
{
    struct peer_frame *frame = g_new0(struct peer_frame, 1);
    message = g_byte_array_new();
    begin(9, 24);
    peer_frame_begin(frame);
    ck_assert(peer_frame_check(frame, message->data, 15));
    ck_assert(!peer_frame_check(frame, message->data + 15, 1));
    begin(2, 24);
    zeros(24);
    ck_assert(!peer_frame_check(frame, message->data, message->len));
    g_free(frame);
    g_byte_array_unref(message);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("peer");
    TCase *hello = tcase_create("the introduction");
    TCase *frames = tcase_create("Raft's messages");

    tcase_add_test(hello, a_hello_is_read_as_it_was_written);
    tcase_add_test(hello, a_reply_is_read_as_it_was_written);
    tcase_add_test(hello, every_wrong_byte_of_a_hello_is_refused);
    tcase_add_test(hello, a_hello_with_bad_padding_or_version_is_rejected);
    tcase_add_test(hello, each_invalid_hello_gets_its_own_refusal_code);
    tcase_add_test(hello, the_addresses_of_a_peer_are_tried_in_turn);
    tcase_add_test(frames, fixed_size_messages_of_the_wrong_size_are_rejected);
    tcase_add_test(frames, entry_sizes_must_match_the_message_header);
    tcase_add_test(frames, snapshot_members_must_fit_the_message_header);
    tcase_add_test(frames, a_framing_error_is_permanent);
    suite_add_tcase(suite, hello);
    suite_add_tcase(suite, frames);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
