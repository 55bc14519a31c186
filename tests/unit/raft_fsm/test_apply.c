/* What holds for every command: idempotency keys, and duplicate log entries. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static struct state *state;

static void set_up(void)
{
    state = state_new();
}

static void tear_down(void)
{
    state_free(state);
}

static Brood__Command *put_with_key(const char *name, const char *key, uint64_t at_ms)
{
    Brood__Command *command = put_child(name, "/bin/true");
    command->idempotency_key = g_strdup(key);
    command->at_ms = at_ms;
    return command;
}

/* What was asked for before the jump and is asked for once more must not happen again. */
START_TEST(a_clock_jump_expires_no_idempotency_key)
{
    const uint64_t hour_ms = 3600000;
    struct apply_result first = apply(state, put_with_key("web", "k1", 5 * hour_ms));
    ck_assert(first.created);
    apply_code(state, put_with_key("a", "k2", 5 * hour_ms + 1000));
    Brood__Command *ahead = put_with_key("b", "k3", 500 * hour_ms);
    MESSAGE_SET(ahead, steady_ms, 5 * hour_ms + 1500);
    apply_code(state, ahead);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    struct apply_result again = apply(state, put_with_key("web", "k1", 5 * hour_ms + 3000));
    ck_assert_int_eq(again.fault.code, FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")); /* it was not made again */
    apply_result_clear(&first);
    apply_result_clear(&again);
    apply_code(state, put_with_key("z", "k6", 5 * hour_ms + 62 * 60000));
    again = apply(state, put_with_key("web", "k1", 5 * hour_ms + 62 * 60000));
    ck_assert_ptr_nonnull(state_child(state, "web"));
    apply_result_clear(&again);
}
END_TEST

static Brood__Command *put_taken_at(const char *name, const char *key, uint64_t index)
{
    Brood__Command *command = put_with_key(name, key, 1000);
    command->has_received_index = true;
    command->received_index = index;
    return command;
}

/* Its client has repeated it elsewhere, and removed what it made; then many others came. */
START_TEST(a_request_that_comes_after_its_key_was_forgotten_is_refused)
{
    uint64_t taken = state_index(state) + 1;
    ck_assert_int_eq(apply_code(state, put_taken_at("web", "k", taken - 1)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_taken_at("web", "k", taken)), FAULT_NONE);
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    for (int i = 0; i < LIMIT_IDEMPOTENCY_KEYS; i++) {
        g_autofree char *key = g_strdup_printf("k%d", i);
        ck_assert_int_eq(apply_code(state, put_taken_at("a", key, state_index(state))), FAULT_NONE);
    }
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(apply_code(state, put_taken_at("web", "k", taken)), FAULT_UNAVAILABLE);
        ck_assert_ptr_null(state_child(state, "web"));
        g_autoptr(GByteArray) bytes = bytes_of(state);
        state_free(state);
        state = snapshot_restore(bytes->data, bytes->len, NULL);
    }
    ck_assert_int_eq(apply_code(state, put_taken_at("web", "k", taken + 1)), FAULT_NONE);
    ck_assert_ptr_nonnull(state_child(state, "web"));
}
END_TEST

START_TEST(a_repeated_idempotency_key_returns_the_first_result)
{
    for (int i = 0; i < 2; i++) {
        Brood__Command *command = put_child("web", "/bin/true");
        command->put_child->has_create_only = command->put_child->create_only = true;
        command->idempotency_key = g_strdup("k1");
        command->at_ms = 1000 + (uint64_t)i;
        struct apply_result result = apply(state, command);
        ck_assert_int_eq(result.fault.code, FAULT_NONE);
        ck_assert(result.created);
        apply_result_clear(&result);
    }
    Brood__Command *other = put_child("db", "/bin/true");
    other->idempotency_key = g_strdup("k1");
    ck_assert_int_eq(apply_code(state, other), FAULT_CONFLICT);
    ck_assert_ptr_null(state_child(state, "db"));
}
END_TEST

START_TEST(an_entry_that_comes_twice_is_applied_once)
{
    Brood__Command *command = put_child("web", "/bin/true");
    size_t size = entry_size(command);
    g_autofree uint8_t *entry = g_malloc(size);
    struct apply_result result;
    ck_assert_uint_eq(size % 8, 0);
    entry_pack(command, 7, 1, entry);
    brood__command__free_unpacked(command, NULL);
    ck_assert(state_apply_entry(state, entry, size, &result));
    ck_assert(result.created);
    apply_result_clear(&result);
    ck_assert(state_apply_entry(state, entry, size, &result));
    ck_assert_int_eq(result.fault.code, FAULT_CONFLICT);
    apply_result_clear(&result);
    ck_assert_uint_eq(state_index(state), 2);
    ck_assert(!state_apply_entry(state, entry, 12, &result));
    entry[0] ^= 1;
    ck_assert(!state_apply_entry(state, entry, size, &result));
}
END_TEST

Suite *suite_apply(void)
{
    Suite *suite = suite_create("apply");
    TCase *tests = tcase_create("apply");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_clock_jump_expires_no_idempotency_key);
    tcase_add_test(tests, a_request_that_comes_after_its_key_was_forgotten_is_refused);
    tcase_add_test(tests, a_repeated_idempotency_key_returns_the_first_result);
    tcase_add_test(tests, an_entry_that_comes_twice_is_applied_once);
    suite_add_tcase(suite, tests);
    return suite;
}
