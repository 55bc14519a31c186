/* test_raft_guard_followers.c — what a follower tells its leader, and takes from it: H7,
 * H8, H14, H15, H17, H18. */
#include "tests/unit/controlplane/guard_rig.h"

#include <glib.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

/* ---- H7: a follower's write ends after it has voted for another leader */

START_TEST(a_write_that_completes_after_an_election_is_not_acknowledged)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    wires[2].hold_append = true;
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    pass(60); /* stored by 0 and 1; 2 is still writing */
    raft_fixture_kill(&fixture, 0);
    const struct raft *raft = raft_of(2);
    raft_term term = raft->current_term;
    while (raft->state != RAFT_FOLLOWER || raft->current_term == term ||
           raft->follower_state.current_leader.id != 0) {
        ck_assert_uint_lt(raft_fixture_time(&fixture), 60000);
        raft_fixture_step(&fixture);
    }
    wire_end_append(2, 0);
    ck_assert_uint_eq(wires[2].lost_results, 0);
    close_cluster();
}
END_TEST

/* ---- H14: a follower with left-over entries tells a new leader that it has entries which it has
 * not */

START_TEST(a_follower_acknowledges_only_entries_that_match_the_leader)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    /* Three entries reach nobody but their leader. */
    silence_from(0, 1);
    silence_from(0, 2);
    for (uint64_t value = 1; value <= 3; value++)
        ck_assert_int_eq(write_value(0, value, NULL), 0);
    pass(60);
    raft_index tail = raft_last_index(raft_of(0)), common = tail - 3;
    raft_fixture_kill(&fixture, 0);
    raft_fixture_set_randomized_election_timeout(&fixture, 1, 1000);
    raft_fixture_set_randomized_election_timeout(&fixture, 2, 1999);
    while (raft_state(raft_of(1)) != RAFT_LEADER)
        raft_fixture_step(&fixture);
    /* Its first, empty messages are on their way when it gets an entry of its own. */
    raft_fixture_revive(&fixture, 0);
    ck_assert_uint_le(raft_last_index(raft_of(1)), common + 1);
    silence_from(1, 2); /* only the old leader could make it a quorum */
    for (int i = 0; i < 200; i++) {
        raft_fixture_step(&fixture);
        bool has_the_tail = raft_of(0)->last_stored == tail;
        ck_assert_msg(raft_state(raft_of(1)) != RAFT_LEADER || !has_the_tail ||
                          raft_of(1)->leader_state.progress[0].match_index <= common,
                      "it claims what was not compared");
    }
    close_cluster();
}
END_TEST

/* ---- H15: the leader knows little of a follower whose log begins after the leader's own
 * snapshot */

START_TEST(a_follower_with_a_short_log_is_brought_up_to_date)
{
    open_cluster(3);
    for (unsigned i = 0; i < 3; i++) {
        raft_set_snapshot_threshold(raft_of(i), i == 2 ? 4 : 8);
        raft_set_snapshot_trailing(raft_of(i), 1);
    }
    raft_fixture_elect(&fixture, 0);
    pass(500);
    silence_from(2, 0); /* what it acknowledges is lost … */
    for (uint64_t value = 1; value <= 11; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(200);
    }
    raft_fixture_disconnect(&fixture, 0, 2); /* … and the leader begins again with it */
    ck_assert_int_eq(write_value(0, 12, NULL), 0);
    pass(300);
    raft_fixture_reconnect(&fixture, 0, 2);
    raft_fixture_desaturate(&fixture, 2, 0);
    const struct raft *leader = raft_of(0);
    ck_assert_int_eq(leader->state, RAFT_LEADER);
    ck_assert_uint_gt(raft_of(2)->log.offset, leader->log.snapshot.last_index);
    pass(20000);
    ck_assert_uint_eq(leader->leader_state.progress[2].match_index, raft_last_index(raft_of(0)));
    close_cluster();
}
END_TEST

/* ---- H17: an entry gives way to another leader's while it is written, and comes back */

/* What libraft frees is overwritten, and given to nobody else before the test ends. */
static GPtrArray *freed;

static void keep_freed(void *data, void *memory)
{
    (void)data;
    if (memory == NULL) return;
    memset(memory, 0xa5, malloc_usable_size(memory));
    g_ptr_array_add(freed, memory);
}

static void *take(void *data, size_t size)
{
    (void)data;
    return malloc(size);
}

static void *take_zeroed(void *data, size_t count, size_t size)
{
    (void)data;
    return calloc(count, size);
}

static void *take_more(void *data, void *memory, size_t size)
{
    (void)data;
    return realloc(memory, size);
}

static struct raft_heap keeping_heap = {
    .malloc = take, .free = keep_freed, .calloc = take_zeroed, .realloc = take_more};

static void only_2_hears(unsigned from)
{
    for (unsigned i = 0; i < 5; i++)
        if (i != from && i != 2) silence_from(from, i);
}

static void campaigns_first(unsigned first)
{
    for (unsigned i = 0; i < 5; i++)
        raft_fixture_set_randomized_election_timeout(&fixture, i, i == first ? 1000 : 1999);
}

START_TEST(an_entry_that_comes_back_while_it_is_written_is_counted_once)
{
    freed = g_ptr_array_new_with_free_func(free);
    raft_heap_set(&keeping_heap);
    open_cluster(5);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    only_2_hears(0);
    wires[2].hold_append = true;
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    raft_index index = raft_last_index(raft_of(0));
    raft_term term = raft_of(0)->current_term;
    pass(60);
    ck_assert_ptr_nonnull(wires[2].held);
    raft_fixture_kill(&fixture, 0);
    campaigns_first(1);
    await_leader(1);
    only_2_hears(1);
    pass(60);
    ck_assert_uint_ne(term_at(2, index), term); /* it gave way … */
    raft_fixture_kill(&fixture, 1);
    campaigns_first(0);
    for (unsigned i = 1; i < 5; i++)
        if (i != 2) raft_fixture_desaturate(&fixture, 0, i);
    raft_fixture_revive(&fixture, 0);
    while (raft_of(0)->current_term == term || raft_state(raft_of(0)) != RAFT_LEADER) {
        ck_assert_uint_lt(raft_fixture_time(&fixture), 60000);
        raft_fixture_step(&fixture);
    }
    for (int i = 0; i < 40 && term_at(2, index) != term; i++)
        raft_fixture_step(&fixture); /* … and comes back */
    wire_end_append(2, 0);
    pass(3000);
    ck_assert_uint_eq(term_at(2, index), term);
    ck_assert_uint_eq(machines[2].count, 1);
    ck_assert_uint_eq(machines[2].values[0], 7);
    close_cluster();
    g_ptr_array_unref(freed);
}
END_TEST

/* ---- H18: a leader without a snapshot begins again with a follower that has one */

START_TEST(a_follower_does_not_append_entries_from_before_its_snapshot)
{
    open_cluster(3);
    raft_set_snapshot_threshold(raft_of(2), 4);
    raft_set_snapshot_trailing(raft_of(2), 1);
    raft_fixture_elect(&fixture, 0);
    silence_from(2, 0); /* the leader never hears what it has */
    for (uint64_t value = 1; value <= 11; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(40);
    }
    ck_assert_uint_gt(raft_of(2)->log.offset, 0);
    raft_fixture_disconnect(&fixture, 0, 2);
    pass(300);
    raft_fixture_reconnect(&fixture, 0, 2);
    raft_fixture_desaturate(&fixture, 2, 0);
    pass(3000);
    const struct raft *leader = raft_of(0);
    ck_assert_int_eq(leader->state, RAFT_LEADER);
    ck_assert_uint_eq(raft_last_index(raft_of(2)), raft_last_index(raft_of(0)));
    ck_assert_uint_eq(leader->leader_state.progress[2].match_index, raft_last_index(raft_of(0)));
    ck_assert_uint_eq(machines[2].count, 11);
    close_cluster();
}
END_TEST

/* ---- H8: what a dead server is to be sent waits for it, with the log's entries */

START_TEST(messages_to_a_dead_server_keep_no_entries)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_fixture_kill(&fixture, 2);
    raft_fixture_disconnect(&fixture, 0, 2);
    pass(200);
    raft_fixture_reconnect(&fixture, 0, 2);
    for (uint64_t value = 1; value <= 20; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(100);
    }
    pass(200);
    ck_assert_uint_eq(machines[1].count, 20);
    ck_assert_uint_eq(wires[0].entries_to[2], 0);
    raft_fixture_revive(&fixture, 2); /* and then it gets them all */
    pass(5000);
    ck_assert_uint_eq(machines[2].count, 20);
    close_cluster();
}
END_TEST

void add_follower_tests(Suite *suite)
{
    TCase *h7 = tcase_create("H7"), *h14 = tcase_create("H14"), *h15 = tcase_create("H15");
    TCase *h17 = tcase_create("H17"), *h18 = tcase_create("H18"), *h8 = tcase_create("H8");
    tcase_add_test(h8, messages_to_a_dead_server_keep_no_entries);
    suite_add_tcase(suite, h8);
    tcase_add_test(h7, a_write_that_completes_after_an_election_is_not_acknowledged);
    tcase_add_test(h14, a_follower_acknowledges_only_entries_that_match_the_leader);
    tcase_add_test(h15, a_follower_with_a_short_log_is_brought_up_to_date);
    tcase_add_test(h17, an_entry_that_comes_back_while_it_is_written_is_counted_once);
    tcase_add_test(h18, a_follower_does_not_append_entries_from_before_its_snapshot);
    suite_add_tcase(suite, h7);
    suite_add_tcase(suite, h14);
    suite_add_tcase(suite, h15);
    suite_add_tcase(suite, h17);
    suite_add_tcase(suite, h18);
}
