/* test_snapshot_file.c — a snapshot that is kept: what it says of itself, and how it is refused. */
#include "raft_fsm/snapshot/snapshot_file.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static const struct snapshot_origin origin = {
    .version = "1.2.3", .server_id = 7, .at_ms = 1766300000000};

static GByteArray *file_of(const struct state *state, size_t enough)
{
    struct snapshot_file *file = snapshot_file_new(snapshot_take(state), &origin);
    GByteArray *bytes = g_byte_array_new();
    while (snapshot_file_write(file, bytes, enough)) {}
    snapshot_file_free(file);
    return bytes;
}

static struct state *some_state(void)
{
    struct state *state = state_new();
    run_child(state, "web", "n1");
    run_child(state, "db", "n2");
    apply_code(state, put_supervisor("shop", 3));
    Brood__Command *command = put_child("mail", "/bin/true");
    command->idempotency_key = g_strdup("k");
    apply_code(state, command);
    return state;
}

START_TEST(a_snapshot_file_round_trips_its_state_and_description)
{
    struct state *state = some_state();
    g_autoptr(GByteArray) bytes = file_of(state, 4096);
    g_autoptr(GByteArray) alike = bytes_of(state);
    g_autoptr(GError) error = NULL;
    struct snapshot_file_contents contents;
    ck_assert_msg(snapshot_file_read(bytes->data, bytes->len, &contents, &error), "%s",
                  error != NULL ? error->message : "");
    ck_assert_str_eq(contents.description->version, "1.2.3");
    ck_assert_uint_eq(contents.description->server_id, 7);
    ck_assert_uint_eq(contents.description->saved_at, origin.at_ms);
    ck_assert_uint_eq(contents.description->index, state_index(state));
    ck_assert_uint_eq(contents.description->children, 3);
    ck_assert_uint_eq(contents.description->nodes, 2);
    ck_assert_uint_eq(contents.description->size_bytes, bytes->len);
    struct state *restored = snapshot_restore(contents.records, contents.size, &error);
    ck_assert_msg(restored != NULL, "%s", error != NULL ? error->message : "");
    g_autoptr(GByteArray) again = bytes_of(restored);
    ck_assert_uint_eq(again->len, alike->len);
    ck_assert_mem_eq(again->data, alike->data, alike->len);
    brood__snapshot_description__free_unpacked(contents.description, NULL);
    state_free(restored);
    state_free(state);
}
END_TEST

START_TEST(a_snapshot_file_does_not_depend_on_the_chunk_size)
{
    struct state *state = some_state();
    g_autoptr(GByteArray) whole = file_of(state, SIZE_MAX / 2);
    for (size_t enough = 1; enough < whole->len + 2; enough += 37) {
        g_autoptr(GByteArray) bytes = file_of(state, enough);
        ck_assert_uint_eq(bytes->len, whole->len);
        ck_assert_mem_eq(bytes->data, whole->data, whole->len);
    }
    state_free(state);
}
END_TEST

START_TEST(a_snapshot_file_is_unaffected_by_later_commands)
{
    struct state *state = some_state();
    g_autoptr(GByteArray) before = file_of(state, 4096);
    struct snapshot_file *file = snapshot_file_new(snapshot_take(state), &origin);
    g_autoptr(GByteArray) bytes = g_byte_array_new();
    for (int i = 0; snapshot_file_write(file, bytes, 1); i++) {
        g_autofree char *name = g_strdup_printf("a%d", i);
        apply_code(state, put_child(name, "/bin/true"));
        apply_code(state, child_request("db", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    }
    snapshot_file_free(file);
    ck_assert_uint_eq(bytes->len, before->len);
    ck_assert_mem_eq(bytes->data, before->data, before->len);
    state_free(state);
}
END_TEST

static void expect_refusal(const uint8_t *bytes, size_t size, const char *why)
{
    g_autoptr(GError) error = NULL;
    struct snapshot_file_contents contents;
    ck_assert(!snapshot_file_read(bytes, size, &contents, &error));
    ck_assert_ptr_nonnull(error);
    ck_assert_msg(strstr(error->message, why) != NULL, "'%s' is not in '%s'", why, error->message);
}

START_TEST(a_truncated_or_corrupt_snapshot_file_is_rejected)
{
    struct state *state = some_state();
    g_autoptr(GByteArray) bytes = file_of(state, 4096);
    state_free(state);
    size_t line = strcspn((const char *)bytes->data, "\n") + 1;
    expect_refusal(bytes->data, 0, "it is empty");
    for (guint cut = 1; cut < bytes->len; cut++)
        expect_refusal(bytes->data, cut,
                       cut < line ? "not a brood snapshot" : "it was truncated after");
    for (guint at = 0; at < bytes->len; at++) {
        g_autofree uint8_t *wrong = g_memdup2(bytes->data, bytes->len);
        wrong[at] ^= 0x55;
        expect_refusal(wrong, bytes->len, "");
    }
    g_autofree uint8_t *wrong = g_memdup2(bytes->data, bytes->len);
    wrong[bytes->len - 1] ^= 1;
    expect_refusal(wrong, bytes->len, "does not match its checksum");
    g_byte_array_append(bytes, (const guint8 *)"more", 4);
    expect_refusal(bytes->data, bytes->len, "4 unexpected bytes after its end");
}
END_TEST

START_TEST(foreign_files_and_unsupported_formats_are_rejected)
{
    static const char later[] = "brood snapshot 4\n and what nobody knows yet, in some bytes more";
    static const char other[] = "#!/bin/sh\necho this is a script, and longer than a checksum is\n";
    expect_refusal((const uint8_t *)later, strlen(later), "it has format 4");
    expect_refusal((const uint8_t *)other, strlen(other), "it is not a brood snapshot");
}
END_TEST

TCase *snapshot_file_tests(void)
{
    TCase *tests = tcase_create("a snapshot as a file");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_snapshot_file_round_trips_its_state_and_description);
    tcase_add_test(tests, a_snapshot_file_does_not_depend_on_the_chunk_size);
    tcase_add_test(tests, a_snapshot_file_is_unaffected_by_later_commands);
    tcase_add_test(tests, a_truncated_or_corrupt_snapshot_file_is_rejected);
    tcase_add_test(tests, foreign_files_and_unsupported_formats_are_rejected);
    return tests;
}
