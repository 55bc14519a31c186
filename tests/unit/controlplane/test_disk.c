/* What is still taken when the disk fills, and what the bytes of libraft's files say. */
#include "controlplane/consensus/raft_segment.h"
#include "controlplane/decide/disk_reserve.h"
#include "raft_fsm/commands/command_table.h"
#include <check.h>
#include <stdlib.h>
#include <string.h>

#define MIB (1024ull * 1024)
#define USES_RESERVE(kind, ...)                                                                    \
    command_may_use_disk_reserve(                                                                  \
        &(Brood__Command){.kind_case = BROOD__COMMAND__KIND_##kind, __VA_ARGS__})

START_TEST(the_reserve_fits_the_disk)
{
    ck_assert_uint_eq(disk_reserve_bytes(DISK_RESERVE_DEFAULT, 1000000 * MIB, 0), 64 * MIB);
    ck_assert_uint_eq(disk_reserve_bytes(DISK_RESERVE_DEFAULT, 64 * MIB, 0), 16 * MIB);
    ck_assert_uint_eq(disk_reserve_bytes(DISK_RESERVE_DEFAULT, 64 * MIB, 3 * MIB), 19 * MIB);
    ck_assert_uint_eq(disk_reserve_bytes(100 * MIB, 64 * MIB, 0), 100 * MIB);
    ck_assert_uint_eq(disk_reserve_bytes(0, 64 * MIB, 3 * MIB), 0);
}
END_TEST

START_TEST(disk_levels_have_hysteresis)
{
    static const struct {
        uint64_t free_mib;
        enum disk_level level;
    } steps[] = {{40, DISK_ENOUGH}, {33, DISK_ENOUGH}, {31, DISK_LOW},   {33, DISK_LOW},
                 {34, DISK_ENOUGH}, {0, DISK_LOW},     {90, DISK_ENOUGH}};
    enum disk_level level = DISK_ENOUGH;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        level = disk_level_next(level, 32 * MIB, steps[i].free_mib * MIB);
        ck_assert_msg(level == steps[i].level, "step %zu: %d", i, level);
    }
    ck_assert_int_eq(disk_level_next(DISK_ENOUGH, 0, 0), DISK_ENOUGH);
}
END_TEST

START_TEST(a_disk_is_full_for_files_where_saves_have_stopped)
{
    uint64_t limit = disk_reserve_for_object(64 * MIB, FOR_SAVE);
    ck_assert(disk_is_full_for_files(false, 64 * MIB, limit + MIB));
    ck_assert(!disk_is_full_for_files(false, 64 * MIB, limit + 10 * MIB));
    ck_assert(disk_is_full_for_files(true, 64 * MIB, limit + 10 * MIB));
    ck_assert(!disk_is_full_for_files(true, 0, 0));
    ck_assert(
        !disk_is_full_for_files(false, 64 * MIB, disk_reserve_for_object(64 * MIB, FOR_PUSH)));
}
END_TEST

START_TEST(a_refused_save_counts_until_it_would_fit_or_is_old)
{
    const struct refused_object save = {.bytes = 100 * MIB, .at_ms = 5000};
    uint64_t free_bytes = disk_reserve_for_object(64 * MIB, FOR_SAVE) + save.bytes;
    ck_assert(disk_would_refuse_again(save, 64 * MIB, free_bytes, 6000));
    ck_assert(disk_would_refuse_again(save, 0, 99 * MIB, 6000));
    ck_assert(!disk_would_refuse_again(save, 64 * MIB, free_bytes + 10 * MIB, 6000));
    ck_assert(!disk_would_refuse_again(save, 64 * MIB, free_bytes, 5000 + REFUSED_OBJECT_MS));
    ck_assert(!disk_would_refuse_again((struct refused_object){0}, 64 * MIB, 0, 6000));
}
END_TEST

START_TEST(a_save_that_is_refused_although_it_seemed_to_fit_counts_twice)
{
    const struct refused_object save = {.bytes = 10 * MIB, .at_ms = 5000};
    struct refused_object known = disk_refusal_after(save, save);
    ck_assert_uint_eq(known.bytes, save.bytes);
    known.stage = REFUSAL_SEEMS_OVER;
    for (int attempt = 0; attempt < 3; attempt++) {
        known = disk_refusal_after(known, save);
        ck_assert_uint_eq(known.bytes, 2 * save.bytes);
    }
    const struct refused_object later = {.bytes = MIB, .at_ms = REFUSED_OBJECT_MS};
    ck_assert_uint_eq(disk_refusal_after(known, later).bytes, MIB);
}
END_TEST

START_TEST(low_disk_space_rejects_user_writes_but_not_internal_commands)
{
    ck_assert(!USES_RESERVE(PUT_CHILD));
    ck_assert(!USES_RESERVE(APPLY_MANIFEST));
    ck_assert(USES_RESERVE(ASSIGN));
    ck_assert(USES_RESERVE(REPORT));
    ck_assert(USES_RESERVE(NODE_CHANGE));
    ck_assert(USES_RESERVE(REMOVE_SERVER));
    ck_assert(USES_RESERVE(ADD_SERVER));
    Brood__KeyRequest request = {.kind = BROOD__KEY_REQUEST__KIND__WAKE};
    ck_assert(!USES_RESERVE(KEY_REQUEST, .key_request = &request));
    request.kind = BROOD__KEY_REQUEST__KIND__REMOVE;
    ck_assert(USES_RESERVE(KEY_REQUEST, .key_request = &request));
}
END_TEST

/* ---- segments */

static uint8_t bytes[4096];
static size_t size;

static void put(uint64_t value, size_t count)
{
    for (size_t i = 0; i < count; i++)
        bytes[size++] = (uint8_t)(value >> (8 * i));
}

/* A batch of `count` entries of 16 bytes each. Returns its place. */
static size_t put_batch(uint64_t count)
{
    size_t start = size, header = size + 8;
    size += 8;
    put(count, 8);
    for (uint64_t i = 0; i < count; i++)
        put(7, 8), put(1, 1), put(0, 3), put(16, 4);
    size_t data = size;
    for (uint64_t i = 0; i < 2 * count; i++)
        put(0x0102030405060708, 8);
    size_t end = size;
    size = start;
    put(raft_crc32(bytes + header, data - header, 0), 4);
    put(raft_crc32(bytes + data, end - data, 0), 4);
    size = end;
    return start;
}

static void begin(void)
{
    memset(bytes, 0, sizeof bytes);
    size = 0;
    put(1, 8);
}

static void count_entry(void *data, const struct raft_segment_entry *entry)
{
    ck_assert_uint_eq(entry->size, 16);
    ck_assert_uint_eq(entry->term, 7);
    *(unsigned *)data += 1;
}

static const char *read_open(unsigned *count)
{
    *count = 0;
    return raft_segment_read(bytes, sizeof bytes, true, count_entry, count);
}

START_TEST(a_whole_segment_is_read)
{
    unsigned count;
    begin();
    put_batch(3), put_batch(1), put_batch(5);
    ck_assert_ptr_null(read_open(&count));
    ck_assert_uint_eq(count, 9);
    /* Killed after it was cut to be closed, before it was renamed. */
    ck_assert_ptr_null(raft_segment_read(bytes, size, true, NULL, NULL));
    ck_assert_ptr_null(raft_segment_read(bytes, size, false, NULL, NULL));
    ck_assert_ptr_nonnull(raft_segment_read(bytes, sizeof bytes, false, NULL, NULL)); /* zeros */
    memset(bytes, 0, sizeof bytes);
    ck_assert_ptr_null(read_open(&count)); /* prepared, never used */
}
END_TEST

/* Any flipped byte of any batch but the last is damage; in the last it is an unfinished write. */
START_TEST(corruption_before_the_last_batch_is_reported_as_damage)
{
    unsigned count;
    begin();
    put_batch(3), put_batch(2);
    size_t last = put_batch(4), end = size;
    for (size_t at = 0; at < end; at++) {
        bytes[at] ^= 0x41;
        const char *fault = read_open(&count);
        if (at < last) ck_assert_msg(fault != NULL, "byte %zu is not missed", at);
        else ck_assert_msg(count == 5, "byte %zu: %u entries", at, count);
        bytes[at] ^= 0x41;
    }
    ck_assert_ptr_null(read_open(&count));
}
END_TEST

START_TEST(an_unfinished_write_is_the_end_and_a_cut_file_is_damage)
{
    unsigned count;
    begin();
    put_batch(3);
    size_t last = put_batch(4), end = size;
    for (size_t torn = last; torn < end; torn++) {
        uint8_t rest[4096];
        memcpy(rest, bytes + torn, end - torn);
        memset(bytes + torn, 0, end - torn);
        ck_assert_msg(read_open(&count) == NULL, "torn at %zu", torn);
        ck_assert_uint_eq(count, 3);
        memcpy(bytes + torn, rest, end - torn);
        if (torn > last) {
            ck_assert_ptr_nonnull(raft_segment_read(bytes, torn, true, NULL, NULL));
            ck_assert_ptr_nonnull(raft_segment_read(bytes, torn, false, NULL, NULL));
        }
    }
}
END_TEST

START_TEST(term_and_vote_are_read_from_two_consecutive_metadata_versions)
{
    const struct raft_metadata none = {0}, first = {1, 1, 0}, second = {2, 1, 3}, third = {3, 2, 0};
    const struct raft_metadata old = {2, 9, 0};
    struct raft_metadata chosen;
    ck_assert_ptr_null(raft_metadata_choose(&none, &none, &chosen));
    ck_assert_ptr_null(raft_metadata_choose(&first, &none, &chosen));
    ck_assert_ptr_null(raft_metadata_choose(&first, &second, &chosen));
    ck_assert_uint_eq(chosen.vote, 3);
    ck_assert_ptr_null(raft_metadata_choose(&third, &second, &chosen));
    ck_assert_uint_eq(chosen.term, 2);
    ck_assert_ptr_nonnull(raft_metadata_choose(&none, &second, &chosen));
    ck_assert_ptr_nonnull(raft_metadata_choose(&third, &none, &chosen));
    ck_assert_ptr_nonnull(raft_metadata_choose(&third, &old, &chosen)); /* a term never falls */
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("disk");
    TCase *tests = tcase_create("disk");
    tcase_add_test(tests, the_reserve_fits_the_disk);
    tcase_add_test(tests, disk_levels_have_hysteresis);
    tcase_add_test(tests, a_disk_is_full_for_files_where_saves_have_stopped);
    tcase_add_test(tests, a_refused_save_counts_until_it_would_fit_or_is_old);
    tcase_add_test(tests, a_save_that_is_refused_although_it_seemed_to_fit_counts_twice);
    tcase_add_test(tests, low_disk_space_rejects_user_writes_but_not_internal_commands);
    tcase_add_test(tests, a_whole_segment_is_read);
    tcase_add_test(tests, corruption_before_the_last_batch_is_reported_as_damage);
    tcase_add_test(tests, an_unfinished_write_is_the_end_and_a_cut_file_is_damage);
    tcase_add_test(tests, term_and_vote_are_read_from_two_consecutive_metadata_versions);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
