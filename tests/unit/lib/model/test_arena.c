#include "lib/model/arena.h"
#include "tests/unit/lib/model/model_test.h"

#include <stdint.h>

static void *take(struct arena *arena, size_t size)
{
    return arena->allocator.alloc(arena->allocator.allocator_data, size);
}

START_TEST(allocations_are_aligned_and_do_not_overlap)
{
    struct arena arena;
    char *pieces[400];
    arena_begin(&arena);
    for (size_t i = 0; i < 400; i++) {
        pieces[i] = take(&arena, i * 7 % 900 + 1);
        ck_assert_uint_eq((uintptr_t)pieces[i] % alignof(max_align_t), 0);
        memset(pieces[i], (int)(i % 251), i * 7 % 900 + 1);
    }
    for (size_t i = 0; i < 400; i++) {
        ck_assert_int_eq((unsigned char)pieces[i][0], i % 251);
        ck_assert_int_eq((unsigned char)pieces[i][i * 7 % 900], i % 251);
    }
    arena_end(&arena);
}
END_TEST

START_TEST(an_allocation_may_be_larger_than_a_block)
{
    struct arena arena;
    arena_begin(&arena);
    char *large = take(&arena, 100 * ARENA_FIRST), *small = take(&arena, 1);
    memset(large, 1, 100 * ARENA_FIRST);
    *small = 2;
    ck_assert_int_eq(large[100 * ARENA_FIRST - 1], 1);
    arena_end(&arena);
}
END_TEST

/* One that is cut off is let go of by protobuf-c itself, half unpacked. */
START_TEST(messages_can_be_unpacked_into_an_arena)
{
    struct arena arena;
    char *command[] = {"/bin/sleep", "100"};
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    uint8_t bytes[128];
    spec.name = "web";
    spec.command = command;
    spec.n_command = 2;
    size_t size = brood__child_spec__pack(&spec, bytes);
    for (int i = 0; i < 100; i++) {
        arena_begin(&arena);
        Brood__ChildSpec *found = brood__child_spec__unpack(&arena.allocator, size, bytes);
        ck_assert_str_eq(found->name, "web");
        ck_assert_str_eq(found->command[1], "100");
        ck_assert_ptr_null(brood__child_spec__unpack(&arena.allocator, size - 1, bytes));
        arena_end(&arena);
    }
}
END_TEST

Suite *arena_suite(void)
{
    Suite *suite = suite_create("arena");
    TCase *cases = tcase_create("arena");
    tcase_add_test(cases, allocations_are_aligned_and_do_not_overlap);
    tcase_add_test(cases, an_allocation_may_be_larger_than_a_block);
    tcase_add_test(cases, messages_can_be_unpacked_into_an_arena);
    suite_add_tcase(suite, cases);
    return suite;
}
