/* test_raft_guard_catch_up.c — a follower that comes back: what it is sent, and when it has caught
 * up. */
#include "tests/unit/controlplane/guard_rig.h"

#include <stdlib.h>

#define MANY 1500 /* entries */
#define BATCH 500
#define TICK_MS 100

static void barrier_done(struct raft_barrier *request, int status)
{
    ck_assert_int_eq(status, 0);
    free(request);
}

static void commit_entries(unsigned leader, unsigned count)
{
    struct raft *raft = raft_of(leader);
    for (unsigned i = 1; i <= count; i++) {
        struct raft_barrier *request = calloc(1, sizeof *request);
        ck_assert_int_eq(raft_barrier(raft, request, barrier_done), 0);
    }
    ck_assert(raft_fixture_step_until_applied(&fixture, leader, raft_last_index(raft), 5000));
}

/* Commits MANY entries in a few requests, because the fixture copies the log for every message. */
static void commit_many(unsigned leader)
{
    for (unsigned count = 0; count < MANY; count += BATCH) {
        struct raft_apply request = {0};
        struct raft_buffer buffers[BATCH];
        for (unsigned i = 0; i < BATCH; i++)
            buffers[i] = (struct raft_buffer){raft_calloc(1, sizeof(uint64_t)), sizeof(uint64_t)};
        ck_assert_int_eq(raft_guard_apply(guards[leader], &request, buffers, BATCH, NULL), 0);
        raft_index last = raft_last_index(raft_of(leader));
        ck_assert(raft_fixture_step_until_applied(&fixture, leader, last, 5000));
    }
}

/* Server 0 leads. Nobody takes a snapshot unasked. */
static void open_following(unsigned count)
{
    open_cluster(count);
    for (unsigned i = 0; i < count; i++)
        raft_set_snapshot_threshold(raft_of(i), 10 * MANY);
    raft_fixture_elect(&fixture, 0);
    for (unsigned i = 0; i < count; i++)
        raft_set_pre_vote(raft_of(i), true); /* or one that comes back deposes the leader */
    pass(500);
}

/* The leader's messages to it fail, as they do to a process that has ended. */
static void end_follower(unsigned leader, unsigned i)
{
    raft_fixture_kill(&fixture, i);
    raft_fixture_disconnect(&fixture, leader, i);
    pass(2000);
}

static void start_follower(unsigned leader, unsigned i)
{
    raft_fixture_reconnect(&fixture, leader, i);
    raft_fixture_revive(&fixture, i);
}

/* Whether it was catching up at any moment of that time. */
static bool catches_up_within(unsigned i, unsigned ms)
{
    raft_time end = raft_fixture_time(&fixture) + ms;
    while (!raft_guard_is_catching_up(guards[i]) && raft_fixture_time(&fixture) < end)
        raft_fixture_step(&fixture);
    return raft_guard_is_catching_up(guards[i]);
}

START_TEST(a_follower_that_missed_much_is_catching_up_until_it_keeps_up)
{
    open_following(3);
    end_follower(0, 2);
    commit_many(0);
    wires[2].hold_append = true;
    start_follower(0, 2);
    ck_assert(catches_up_within(2, 1000));
    ck_assert_ptr_null(wires[2].held); /* it knows before any entry is sent */
    pass(3000);
    ck_assert(raft_guard_is_catching_up(guards[2]));

    wire_end_append(2, 0);
    ck_assert(raft_fixture_step_until_applied(&fixture, 2, raft_of(0)->commit_index, 500));
    raft_time applied_ms = raft_fixture_time(&fixture);
    while (raft_guard_is_catching_up(guards[2])) {
        ck_assert_uint_le(raft_fixture_time(&fixture), applied_ms + 3 * TICK_MS);
        raft_fixture_step(&fixture);
    }
    /* That lap was long, so two more have followed. */
    ck_assert_uint_gt(raft_fixture_time(&fixture), applied_ms + 2 * TICK_MS);
    close_cluster();
}
END_TEST

START_TEST(a_follower_that_missed_little_is_not_catching_up)
{
    open_following(3);
    end_follower(0, 2);
    commit_entries(0, 20);
    start_follower(0, 2);
    ck_assert(!catches_up_within(2, 3000));
    ck_assert_uint_eq(raft_last_applied(raft_of(2)), raft_of(0)->commit_index);
    close_cluster();
}
END_TEST

/* Few entries may be large ones. */
START_TEST(a_follower_that_has_started_is_catching_up_for_a_moment)
{
    open_following(3);
    end_follower(0, 2);
    restart(2);
    start_follower(0, 2);
    ck_assert(catches_up_within(2, 1000));
    pass(3 * TICK_MS);
    ck_assert(!raft_guard_is_catching_up(guards[2]));
    close_cluster();
}
END_TEST

START_TEST(a_follower_that_is_only_slow_is_not_catching_up)
{
    open_following(3);
    raft_fixture_set_disk_latency(&fixture, 2, 3000);
    commit_many(0);
    ck_assert(!catches_up_within(2, 1000));
    ck_assert_uint_lt(raft_last_applied(raft_of(2)), BATCH);
    pass(3000);
    close_cluster();
}
END_TEST

START_TEST(a_follower_is_catching_up_while_it_installs_a_snapshot)
{
    open_following(3);
    raft_set_snapshot_threshold(raft_of(0), 4);
    raft_set_snapshot_trailing(raft_of(0), 1);
    end_follower(0, 2);
    commit_entries(0, 20);
    pass(500);
    raft_fixture_reconnect(&fixture, 0, 2);
    begin_install(2);
    pass(500);
    ck_assert(raft_guard_is_catching_up(guards[2]));
    wire_end_install(2, 0);
    pass(2000);
    ck_assert(!raft_guard_is_catching_up(guards[2]));
    close_cluster();
}
END_TEST

START_TEST(a_new_leader_sends_no_snapshot_to_a_follower_that_its_log_reaches)
{
    open_following(5);
    commit_entries(0, 20);
    pass(500);
    raft_set_snapshot_threshold(raft_of(1), 25);
    raft_fixture_kill(&fixture, 4);
    raft_fixture_disconnect(&fixture, 1, 4);
    raft_fixture_kill(&fixture, 0);
    silence_from(2, 3); /* so neither of them can win */
    silence_from(3, 2);
    await_leader(1);
    commit_entries(1, 10);
    pass(2000);
    ck_assert_uint_gt(wires[1].snapshot_index, raft_last_index(raft_of(4)));

    start_follower(1, 4);
    ck_assert(raft_fixture_step_until_applied(&fixture, 4, raft_of(1)->commit_index, 3000));
    ck_assert(!machines[4].restored);
    close_cluster();
}
END_TEST

START_TEST(a_former_leader_with_an_uncommitted_batch_catches_up_at_once)
{
    open_following(3);
    silence_from(0, 1);
    silence_from(0, 2);
    for (uint64_t value = 1; value <= 100; value++)
        ck_assert_int_eq(write_value(0, value, NULL), 0);
    pass(100);
    raft_fixture_kill(&fixture, 0);
    raft_fixture_disconnect(&fixture, 1, 0);
    set_election_timeout(2, 60000);
    raft_guard_forget_leader(guards[2]);
    await_leader(1);
    raft_set_snapshot_threshold(raft_of(1), 150); /* without a snapshot it sends its whole log */
    commit_entries(1, 200);
    pass(2000);

    raft_fixture_desaturate(&fixture, 0, 1);
    start_follower(1, 0);
    ck_assert(raft_fixture_step_until_applied(&fixture, 0, raft_of(1)->commit_index, 1000));
    ck_assert_uint_eq(machines[0].count, 0);
    close_cluster();
}
END_TEST

/* The leader can commit nothing without it, so it is not ready when the follower answers. */
START_TEST(a_follower_that_comes_back_lets_a_new_leader_commit)
{
    open_following(3);
    raft_fixture_kill(&fixture, 0);
    set_election_timeout(2, 60000);
    raft_guard_forget_leader(guards[2]);
    await_leader(1);
    set_election_timeout(1, 60000); /* or it would step down */
    end_follower(1, 2);
    ck_assert(!raft_guard_is_ready(guards[1]));
    start_follower(1, 2);
    pass(1000);
    ck_assert(raft_guard_is_ready(guards[1]));
    close_cluster();
}
END_TEST

START_TEST(a_follower_applies_what_it_missed_in_short_turns_and_responds_between_them)
{
    open_following(3);
    end_follower(0, 2);
    for (uint64_t value = 1; value <= 40; value++)
        ck_assert_int_eq(write_value(0, value, NULL), 0);
    pass(500);
    machines[2].apply_ms = TICK_MS / 4;
    start_follower(0, 2);
    raft_time end = raft_fixture_time(&fixture) + 5000;
    while (machines[2].count < 40) {
        uint64_t applied = machines[2].count;
        unsigned results = wires[2].results;
        raft_fixture_step(&fixture);
        ck_assert_uint_le(machines[2].count, applied + 4);
        ck_assert(machines[2].count == applied || wires[2].results > results);
        ck_assert_uint_lt(raft_fixture_time(&fixture), end);
    }
    ck_assert_mem_eq(machines[2].values, machines[0].values, sizeof machines[0].values);
    close_cluster();
}
END_TEST

START_TEST(a_follower_that_is_elected_applies_the_rest)
{
    open_following(3);
    end_follower(0, 1);
    for (uint64_t value = 1; value <= 40; value++)
        ck_assert_int_eq(write_value(0, value, NULL), 0);
    pass(500);
    machines[1].apply_ms = TICK_MS;
    start_follower(0, 1);
    ck_assert(
        raft_fixture_step_until_applied(&fixture, 1, raft_last_applied(raft_of(1)) + 1, 3000));
    raft_fixture_kill(&fixture, 0);
    set_election_timeout(2, 60000);
    pass(100);
    raft_guard_forget_leader(guards[2]);
    ck_assert_uint_lt(machines[1].count, 40);
    await_leader(1);
    pass(500);
    ck_assert(raft_guard_is_ready(guards[1]));
    ck_assert_mem_eq(machines[1].values, machines[0].values, sizeof machines[0].values);
    close_cluster();
}
END_TEST

void add_catch_up_tests(Suite *suite)
{
    TCase *tests = tcase_create("catching up");
    tcase_set_timeout(tests, 300); /* they compute for long, and may share a processor */
    tcase_add_test(tests, a_follower_that_missed_much_is_catching_up_until_it_keeps_up);
    tcase_add_test(tests, a_follower_that_missed_little_is_not_catching_up);
    tcase_add_test(tests, a_follower_that_is_only_slow_is_not_catching_up);
    tcase_add_test(tests, a_follower_is_catching_up_while_it_installs_a_snapshot);
    tcase_add_test(tests, a_new_leader_sends_no_snapshot_to_a_follower_that_its_log_reaches);
    tcase_add_test(tests, a_follower_that_comes_back_lets_a_new_leader_commit);
    tcase_add_test(tests, a_follower_that_has_started_is_catching_up_for_a_moment);
    tcase_add_test(tests, a_former_leader_with_an_uncommitted_batch_catches_up_at_once);
    tcase_add_test(tests,
                   a_follower_applies_what_it_missed_in_short_turns_and_responds_between_them);
    tcase_add_test(tests, a_follower_that_is_elected_applies_the_rest);
    suite_add_tcase(suite, tests);
}
