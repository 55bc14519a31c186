#include "raft_fsm/store/child_map.h"
#include "tests/unit/raft_fsm/build.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#define NAMES 700

/* Without the look at all invariants that `apply` takes: it would take longer than what is watched.
 */
static void quickly(struct state *state, Brood__Command *command)
{
    struct apply_result result;
    state_apply(state, command, &result);
    apply_result_clear(&result);
    brood__command__free_unpacked(command, NULL);
}

static struct child_record *child_of(const struct state *state, unsigned number)
{
    char name[32];
    snprintf(name, sizeof name, "c%05u", number);
    return child_ref(state_child(state, name));
}

static struct state *state_of_many(unsigned count)
{
    struct state *state = state_new();
    for (unsigned i = 0; i < count; i++) {
        char name[32];
        snprintf(name, sizeof name, "c%05u", i);
        quickly(state, put_child(name, "/bin/true"));
    }
    return state;
}

struct walk {
    const char *last;
    size_t count;
};

static void walk_child(const struct child_record *child, struct walk *walk)
{
    if (walk->last != NULL) ck_assert_int_lt(strcmp(walk->last, child->name), 0);
    walk->last = child->name;
    walk->count++;
}

/* In whatever order names come and go, the map holds what a plain table says. */
START_TEST(the_map_stays_ordered_and_complete_under_random_changes)
{
    struct state *state = state_of_many(NAMES);
    struct name_set *map = child_map_new();
    bool there[NAMES] = {false};
    size_t count = 0;
    uint32_t random = 12345;
    for (unsigned step = 0; step < 20000; step++) {
        random = random * 1664525 + 1013904223;
        unsigned number = (random >> 8) % NAMES;
        /* it fills, is emptied, and fills again */
        bool put = (random >> 28) < (step / 5000 % 2 == 0 ? 12 : 2);
        struct child_record *child = child_of(state, number);
        if (put) child_map_put(map, child_ref(child));
        else name_set_remove(map, child->name);
        count += (size_t)put - (size_t)there[number];
        there[number] = put;
        ck_assert_uint_eq(name_set_count(map), count);
        if (step % 500 == 0) {
            struct walk all = {.count = 0}, rest = {.last = child->name};
            size_t after = 0;
            for (unsigned i = number + 1; i < NAMES; i++)
                after += there[i];
            EACH_CHILD (each, child_map_walk(map, NULL))
                walk_child(each, &all);
            EACH_CHILD (each, child_map_walk(map, child->name))
                walk_child(each, &rest);
            ck_assert_uint_eq(all.count, count);
            ck_assert_uint_eq(rest.count, after);
        }
        child_unref(child);
    }
    name_set_free(map);
    state_free(state);
}
END_TEST

START_TEST(a_copy_of_the_map_is_independent_of_the_original)
{
    struct state *state = state_of_many(300);
    struct name_set *map = child_map_new();
    struct walk copied = {.count = 0}, left = {.count = 0};
    for (unsigned i = 0; i < 300; i++)
        child_map_put(map, child_of(state, i));
    struct name_set *copy = name_set_copy(map);
    for (unsigned i = 0; i < 300; i += 2) {
        struct child_record *child = child_of(state, i);
        name_set_remove(map, child->name);
        child_unref(child);
    }
    state_free(state);
    EACH_CHILD (each, child_map_walk(map, NULL))
        walk_child(each, &left);
    EACH_CHILD (each, child_map_walk(copy, NULL))
        walk_child(each, &copied);
    ck_assert_uint_eq(left.count, 150);
    ck_assert_uint_eq(copied.count, 300);
    name_set_free(map);
    copied = (struct walk){.count = 0};
    EACH_CHILD (each, child_map_walk(copy, NULL))
        walk_child(each, &copied); /* it outlives the original */
    ck_assert_uint_eq(copied.count, 300);
    name_set_free(copy);
}
END_TEST

/* Insertions move names between chunks, and the copy shares all of those. */
START_TEST(insertions_between_names_do_not_change_a_copy)
{
    struct state *state = state_of_many(NAMES);
    struct name_set *map = child_map_new();
    struct walk copied = {.count = 0}, all = {.count = 0};
    for (unsigned i = 0; i < NAMES; i += 2)
        child_map_put(map, child_of(state, i));
    struct name_set *copy = name_set_copy(map);
    /* The odd names, in two passes. In a single one, each half of a split would just fill up. */
    for (unsigned i = 0; i < NAMES / 2; i++) {
        struct name_set *sharer = name_set_copy(map);
        unsigned number = i < NAMES / 4 ? 4 * i + 1 : 4 * (i - NAMES / 4) + 3;
        struct child_record *child = child_of(state, number);
        child_map_put(map, child);
        ck_assert_ptr_eq(child_map_get(map, child->name), child);
        struct walk shared = {.count = 0};
        EACH_CHILD (each, child_map_walk(sharer, NULL))
            walk_child(each, &shared);
        ck_assert_uint_eq(shared.count, name_set_count(map) - 1);
        name_set_free(sharer);
    }
    state_free(state);
    EACH_CHILD (each, child_map_walk(map, NULL))
        walk_child(each, &all);
    ck_assert_uint_eq(all.count, NAMES);
    name_set_free(map);
    EACH_CHILD (each, child_map_walk(copy, NULL))
        walk_child(each, &copied);
    ck_assert_uint_eq(copied.count, NAMES / 2);
    name_set_free(copy);
}
END_TEST

/* ---- a snapshot that is written in another thread */

struct writing {
    struct snapshot *snapshot;
    GByteArray *bytes;
};

static void *write_snapshot(void *data)
{
    struct writing *writing = data;
    writing->bytes = snapshot_serialise(writing->snapshot);
    snapshot_free(writing->snapshot);
    return NULL;
}

/* Changes, removes and adds children all over the state. */
static void change_much(struct state *state, unsigned round)
{
    for (unsigned i = 0; i < 400; i++) {
        char name[32], program[32];
        snprintf(name, sizeof name, "c%05u", (round * 131 + i * 7) % 1500);
        snprintf(program, sizeof program, "/bin/program-%u", round);
        if (i % 5 == 0)
            quickly(state, child_request(name, BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
        else quickly(state, put_child(name, program));
    }
}

START_TEST(a_snapshot_written_elsewhere_is_the_state_as_it_was)
{
    struct state *state = state_of_many(1000);
    run_child(state, "web", "n1");
    for (unsigned round = 0; round < 12; round++) {
        struct writing writing;
        pthread_t thread;
        g_autoptr(GByteArray) expected = bytes_of(state);
        writing.snapshot = snapshot_take(state);
        ck_assert_int_eq(pthread_create(&thread, NULL, write_snapshot, &writing), 0);
        change_much(state, round);
        ck_assert_int_eq(pthread_join(thread, NULL), 0);
        ck_assert_uint_eq(writing.bytes->len, expected->len);
        ck_assert_mem_eq(writing.bytes->data, expected->data, expected->len);
        g_byte_array_unref(writing.bytes);
        ck_assert_ptr_null(state_check_invariants(state));
    }
    state_free(state);
}
END_TEST

/* The state may go while its snapshot is still being written: a leader's snapshot took its place.
 */
START_TEST(a_snapshot_outlives_its_state)
{
    struct state *state = state_of_many(1000);
    struct writing writing;
    pthread_t thread;
    g_autoptr(GByteArray) expected = bytes_of(state);
    writing.snapshot = snapshot_take(state);
    ck_assert_int_eq(pthread_create(&thread, NULL, write_snapshot, &writing), 0);
    state_free(state);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_uint_eq(writing.bytes->len, expected->len);
    ck_assert_mem_eq(writing.bytes->data, expected->data, expected->len);
    g_byte_array_unref(writing.bytes);
}
END_TEST

TCase *child_map_tests(void)
{
    TCase *tests = tcase_create("written elsewhere");
    tcase_set_timeout(tests, 120);
    tcase_add_test(tests, the_map_stays_ordered_and_complete_under_random_changes);
    tcase_add_test(tests, a_copy_of_the_map_is_independent_of_the_original);
    tcase_add_test(tests, insertions_between_names_do_not_change_a_copy);
    tcase_add_test(tests, a_snapshot_written_elsewhere_is_the_state_as_it_was);
    tcase_add_test(tests, a_snapshot_outlives_its_state);
    return tests;
}
