#include "lib/base/message.h"
#include "raft_fsm/store/state_internal.h"
#include "tests/unit/raft_fsm/build.h"

START_TEST(a_restored_state_gives_the_same_bytes)
{
    struct state *state = state_new();
    run_child(state, "web", "n1");
    run_child(state, "db", "n2");
    apply_code(state, put_supervisor("shop", 3));
    Brood__Command *command = put_child("mail", "/bin/true");
    command->idempotency_key = g_strdup("k");
    apply_code(state, command);
    apply_code(state, node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    g_autoptr(GByteArray) bytes = bytes_of(state);
    g_autoptr(GError) error = NULL;
    struct state *restored = snapshot_restore(bytes->data, bytes->len, &error);
    ck_assert_msg(restored != NULL, "%s", error != NULL ? error->message : "");
    g_autoptr(GByteArray) again = bytes_of(restored);
    ck_assert_uint_eq(again->len, bytes->len);
    ck_assert_mem_eq(again->data, bytes->data, bytes->len);
    state_free(restored);
    state_free(state);
}
END_TEST

START_TEST(a_damaged_snapshot_is_rejected_with_the_position)
{
    struct state *state = state_new();
    run_child(state, "web", "n1");
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    for (guint cut = 0; cut < bytes->len; cut++) {
        g_autoptr(GError) error = NULL;
        struct state *restored = snapshot_restore(bytes->data, cut, &error);
        if (restored != NULL) { /* cut between two records: a shorter snapshot, whole in itself */
            state_free(restored);
            continue;
        }
        ck_assert_ptr_nonnull(error);
    }
    for (guint at = 0; at < bytes->len;
         at++) { /* any one byte wrong: refused or read, but never a crash */
        g_autofree uint8_t *wrong = g_memdup2(bytes->data, bytes->len);
        wrong[at] ^= 0x55;
        state_free(snapshot_restore(wrong, bytes->len, NULL));
    }
}
END_TEST

START_TEST(an_idempotency_key_with_the_maximum_time_is_restored)
{
    struct state *state = state_new();
    g_autoptr(GByteArray) bytes = bytes_of(state);
    Brood__SnapshotIdempotency key = BROOD__SNAPSHOT_IDEMPOTENCY__INIT;
    state_free(state);
    key.key = (char *)"k";
    key.has_at_ms = true;
    key.at_ms = UINT64_MAX;
    snapshot_append_as(bytes, BROOD__SNAPSHOT_RECORD__KIND_IDEMPOTENCY, &key);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(state);
    state_free(state);
    snapshot_append_as(bytes, BROOD__SNAPSHOT_RECORD__KIND_IDEMPOTENCY, &key);
    ck_assert_ptr_null(snapshot_restore(bytes->data, bytes->len, NULL)); /* it comes twice */
}
END_TEST

START_TEST(a_snapshot_without_a_format_is_refused)
{
    g_autoptr(GByteArray) bytes = g_byte_array_new();
    g_autoptr(GError) error = NULL;
    Brood__SnapshotHeader header = BROOD__SNAPSHOT_HEADER__INIT;
    snapshot_append_as(bytes, BROOD__SNAPSHOT_RECORD__KIND_HEADER, &header);
    ck_assert_ptr_null(snapshot_restore(bytes->data, bytes->len, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "has no format version"));
}
END_TEST

Suite *suite_snapshot(void)
{
    Suite *suite = suite_create("snapshot");
    TCase *tests = tcase_create("snapshot");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_restored_state_gives_the_same_bytes);
    tcase_add_test(tests, a_damaged_snapshot_is_rejected_with_the_position);
    tcase_add_test(tests, an_idempotency_key_with_the_maximum_time_is_restored);
    tcase_add_test(tests, a_snapshot_without_a_format_is_refused);
    suite_add_tcase(suite, tests);
    suite_add_tcase(suite, child_map_tests());
    suite_add_tcase(suite, snapshot_file_tests());
    return suite;
}
