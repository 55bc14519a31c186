/* How the first servers of a cluster agree: scenarios, and random runs with crashes and lost
 * answers. */
#include "tests/unit/controlplane/bootstrap_rig.h"
#include <check.h>
#include <glib.h>
#include <stdlib.h>
#include <string.h>

static void three_servers(void)
{
    for (uint64_t id = 1; id <= 3; id++)
        add_server(id, 3);
}

/* ---------------------------------------------------------------- scenarios */

START_TEST(one_server_starts_alone)
{
    struct server *server = add_server(7, 1);
    ck_assert_int_eq(step(server, hears_all, NO_CRASH), BOOTSTRAP_PREPARE);
    ck_assert_int_eq(step(server, hears_all, NO_CRASH), BOOTSTRAP_AGREE);
    ck_assert_int_eq(step(server, hears_all, NO_CRASH), BOOTSTRAP_START);
    ck_assert_str_eq(server->members, "7 10.0.0.1:4701 10.0.0.1:4700;");
}
END_TEST

/* The index names one of the six orders in which they are started. */
START_TEST(three_servers_find_each_other_in_any_order)
{
    static const size_t orders[6][3] = {{0, 1, 2}, {0, 2, 1}, {1, 0, 2},
                                        {1, 2, 0}, {2, 0, 1}, {2, 1, 0}};
    three_servers();
    for (size_t i = 0; i < 3; i++) {
        struct server *server = server_at(orders[_i][i]);
        for (int look = 0; look < 5; look++)
            step(server, hears_all, NO_CRASH);
        ck_assert_msg(server->members == NULL, "it started before it had heard of the others");
    }
    settle();
    check_all_started();
    ck_assert_str_eq(server_at(0)->members, "1 10.0.0.1:4701 10.0.0.1:4700;"
                                            "2 10.0.0.2:4701 10.0.0.2:4700;"
                                            "3 10.0.0.3:4701 10.0.0.3:4700;");
}
END_TEST

START_TEST(a_server_waits_while_one_is_missing)
{
    three_servers();
    for (int round = 0; round < 10; round++) {
        step(server_at(0), hears_all, NO_CRASH);
        step(server_at(1), hears_all, NO_CRASH);
    }
    ck_assert_uint_eq(count_started(), 0);
    ck_assert_uint_eq(server_at(0)->self->n_members, 0);
    settle();
    check_all_started();
}
END_TEST

/* Nobody may count on what a crash could still undo. */
START_TEST(a_server_without_a_stored_identity_is_not_counted)
{
    three_servers();
    boot(server_at(2));
    for (int round = 0; round < 10; round++) {
        step(server_at(0), hears_all, NO_CRASH);
        step(server_at(1), hears_all, NO_CRASH);
    }
    ck_assert_uint_eq(server_at(0)->self->n_members, 0);
    settle();
    check_all_started();
}
END_TEST

/* Every step of a run without faults, of any server, cut off before or after its write; then all go
 * on. */
START_TEST(a_crash_between_any_two_steps_ends_with_the_same_members)
{
    for (enum crash_point point = BEFORE_WRITE; point <= AFTER_WRITE; point++) {
        for (int crashed_step = 0; crashed_step < 15; crashed_step++) {
            three_servers();
            for (int i = 0; i < 15; i++) {
                step(server_at((size_t)(i % 3)), hears_all, i == crashed_step ? point : NO_CRASH);
                check_same_members();
            }
            settle();
            check_all_started();
            clear_servers();
        }
    }
}
END_TEST

START_TEST(all_servers_crash_at_once_and_remember)
{
    for (int steps = 0; steps < 15; steps++) {
        three_servers();
        for (int i = 0; i < steps; i++)
            step(server_at((size_t)(i % 3)), hears_all, NO_CRASH);
        for (size_t i = 0; i < 3; i++)
            crash(server_at(i));
        settle();
        check_all_started();
        clear_servers();
    }
}
END_TEST

/* One that runs has seen that all agreed; nobody needs to hear it from each of them once more. */
START_TEST(one_started_server_lets_the_others_start)
{
    three_servers();
    for (int i = 0; i < 6; i++)
        step(server_at((size_t)(i % 3)), hears_all, NO_CRASH);
    ck_assert_int_eq(step(server_at(0), hears_all, NO_CRASH), BOOTSTRAP_START);
    ck_assert_ptr_null(server_at(1)->members);
    crash(server_at(2));
    ck_assert_int_eq(step(server_at(1), hears_all, NO_CRASH), BOOTSTRAP_START);
    check_same_members();
}
END_TEST

static void lose_disk(struct server *server)
{
    crash(server);
    g_clear_pointer(&server->disk, g_free);
    g_clear_pointer(&server->members, g_free);
    server->started = false;
}

START_TEST(a_lost_disk_is_refused)
{
    three_servers();
    settle();
    lose_disk(server_at(2));
    step(server_at(2), hears_all, NO_CRASH);
    check_refused(server_at(2), "has lost its data");
}
END_TEST

START_TEST(a_lost_disk_is_detected_when_peers_respond_late)
{
    three_servers();
    settle();
    lose_disk(server_at(2));
    for (int i = 0; i < 5; i++)
        step(server_at(2), hears_nobody, NO_CRASH);
    ck_assert_ptr_nonnull(server_at(2)->disk);
    step(server_at(2), hears_all, NO_CRASH);
    check_refused(server_at(2), "has lost its data");
}
END_TEST

/* The first may have started with it, and not answer now. */
START_TEST(a_lost_disk_is_detected_by_peers_that_have_not_started)
{
    three_servers();
    for (int i = 0; i < 6; i++)
        step(server_at((size_t)(i % 3)), hears_all, NO_CRASH);
    crash(server_at(0));
    ck_assert_uint_eq(server_at(1)->self->n_members, 3);
    ck_assert_ptr_null(server_at(1)->members);
    lose_disk(server_at(2));
    step(server_at(2), hears_all, NO_CRASH);
    check_refused(server_at(2), "has lost its data");
}
END_TEST

/* Each has written its document before it hears of any other. */
static void prepare_all(void)
{
    for (size_t i = 0; i < server_count; i++)
        step(&servers[i], hears_nobody, NO_CRASH);
}

START_TEST(two_servers_with_one_id_are_refused)
{
    add_server(1, 3), add_server(2, 3), add_server(2, 3);
    prepare_all();
    settle();
    ck_assert_uint_eq(count_started(), 0);
    for (size_t i = 0; i < 3; i++)
        check_refused(server_at(i), "two servers have the id 2");
}
END_TEST

START_TEST(two_servers_with_one_address_are_refused)
{
    three_servers();
    g_free(server_at(2)->raft);
    server_at(2)->raft = g_strdup(server_at(1)->raft);
    prepare_all();
    settle();
    ck_assert_uint_eq(count_started(), 0);
    check_refused(server_at(0), "the same --raft address, 10.0.0.2:4701");
}
END_TEST

START_TEST(more_servers_than_expected_are_refused)
{
    three_servers();
    add_server(4, 3);
    for (size_t i = 0; i < 4; i++)
        step(server_at(i), hears_all, NO_CRASH);
    settle();
    ck_assert_uint_eq(count_started(), 0);
    check_refused(server_at(0), "4 servers responded, but --bootstrap-expect is 3");
}
END_TEST

START_TEST(a_running_cluster_rejects_an_extra_bootstrap_server)
{
    three_servers();
    settle();
    struct server *fourth = add_server(4, 3);
    settle();
    check_refused(fourth, "already running without this server");
    ck_assert_uint_eq(count_started(), 3);
}
END_TEST

/* It would have agreed on itself and two others, which have agreed on a third. */
START_TEST(a_server_never_stores_a_conflicting_member_list)
{
    three_servers();
    for (int i = 0; i < 6; i++)
        step(server_at((size_t)(i % 3)), hears_all, NO_CRASH);
    crash(server_at(2));
    struct server *fourth = add_server(4, 3);
    step(fourth, hears_all, NO_CRASH);
    step(fourth, hears_all, NO_CRASH);
    check_refused(fourth, "has a different list of initial servers");
    ck_assert_ptr_null(strstr(fourth->disk, "members\":[{"));
    for (int round = 0; round < 5; round++)
        for (size_t i = 0; i < 3; i++)
            step(server_at(i), hears_all, NO_CRASH);
    ck_assert_uint_eq(count_started(), 3);
    check_same_members();
}
END_TEST

/* One expects two, the others three: nobody starts without the third. */
START_TEST(different_expectations_never_start_two_clusters)
{
    add_server(1, 2), add_server(2, 3), add_server(3, 3);
    step(server_at(0), hears_all, NO_CRASH);
    step(server_at(1), hears_all, NO_CRASH);
    ck_assert_int_eq(step(server_at(0), hears_all, NO_CRASH), BOOTSTRAP_AGREE);
    settle();
    ck_assert_uint_eq(count_started(), 0);
}
END_TEST

START_TEST(a_server_that_runs_alone_is_not_joined_by_others)
{
    add_server(1, 1), add_server(2, 3), add_server(3, 3);
    for (int i = 0; i < 3; i++)
        step(server_at(0), hears_nobody, NO_CRASH);
    settle();
    ck_assert_uint_eq(count_started(), 1);
    check_refused(server_at(1), "already running without this server");
    check_refused(server_at(2), "already running without this server");
}
END_TEST

START_TEST(an_address_that_changed_after_others_agreed_on_it_is_noticed)
{
    three_servers();
    for (int i = 0; i < 5; i++)
        step(server_at((size_t)(i % 3)), hears_all, NO_CRASH);
    ck_assert_uint_eq(server_at(0)->self->n_members, 3);
    struct server *third = server_at(2);
    ck_assert_uint_eq(third->self->n_members, 0);
    crash(third);
    g_free(third->http), g_free(third->disk);
    third->http = g_strdup("10.0.0.9:4700");
    Brood__ServerSelf *document = new_document(third, BOOTSTRAP_PREPARED);
    third->disk = encode(document);
    brood__server_self__free_unpacked(document, NULL);
    settle();
    ck_assert_uint_eq(count_started(), 0);
    check_refused(third, "compare their --join");
}
END_TEST

/* ------------------------------------------------------------------- random */

static GRand *dice;

static bool hears_sometimes(const struct server *asker, const struct server *other)
{
    (void)asker, (void)other;
    return g_rand_int_range(dice, 0, 100) < 70;
}

/* Steps of random servers in random order, with crashes and lost answers; then a quiet time, after
 * which all must have started. */
static void run_random(uint32_t seed)
{
    dice = g_rand_new_with_seed(seed);
    unsigned count = (unsigned)g_rand_int_range(dice, 1, SERVERS_MAX);
    for (unsigned i = 0; i < count; i++)
        add_server(100 - 7 * i, count);
    int steps = g_rand_int_range(dice, 0, 60 * (int)count);
    for (int i = 0; i < steps; i++) {
        struct server *server = server_at((size_t)g_rand_int_range(dice, 0, (int)count));
        int chance = g_rand_int_range(dice, 0, 100);
        if (chance < 4) {
            crash(server);
        } else {
            step(server, hears_sometimes,
                 chance < 9    ? BEFORE_WRITE
                 : chance < 14 ? AFTER_WRITE
                               : NO_CRASH);
        }
        check_same_members();
        ck_assert_msg(!server->refused, "seed %u: refused: %s", seed, server->reason);
    }
    settle();
    ck_assert_msg(count_started() == count, "seed %u: %zu of %u have started", seed,
                  count_started(), count);
    check_same_members();
    clear_servers();
    g_rand_free(dice);
}

START_TEST(random_runs_start_all_with_the_same_members)
{
    for (uint32_t seed = 0; seed < 25; seed++)
        run_random((uint32_t)_i * 25 + seed);
}
END_TEST

/* Wrong flags, doubled ids, lost disks and servers too many: some never start, but those that do,
 * and share a member, are of one mind. */
static void run_wrong(uint32_t seed)
{
    dice = g_rand_new_with_seed(seed);
    unsigned count = (unsigned)g_rand_int_range(dice, 2, SERVERS_MAX);
    for (unsigned i = 0; i < count; i++) {
        uint64_t id = g_rand_int_range(dice, 0, 100) < 5 ? 1 : 1 + i;
        add_server(id, (unsigned)g_rand_int_range(dice, 3, 5));
    }
    for (int i = 0; i < 200; i++) {
        struct server *server = server_at((size_t)g_rand_int_range(dice, 0, (int)count));
        int chance = g_rand_int_range(dice, 0, 1000);
        if (chance < 40) {
            crash(server);
            server->refused = false; /* somebody starts it once more */
            server->started = false;
            if (server->disk != NULL && strstr(server->disk, BOOTSTRAP_INITIALISED) != NULL)
                server->started = true;
        } else {
            step(server, hears_sometimes, chance < 80 ? BEFORE_WRITE : NO_CRASH);
        }
    }
    for (size_t i = 0; i < server_count; i++) {
        for (size_t j = 0; j < i; j++) {
            const struct server *a = &servers[i], *b = &servers[j];
            if (a->members == NULL || b->members == NULL) continue;
            if (strstr(a->members, b->raft) != NULL || strstr(b->members, a->raft) != NULL) {
                ck_assert_msg(strcmp(a->members, b->members) == 0, "seed %u: '%s' and '%s'", seed,
                              a->members, b->members);
            }
        }
    }
    clear_servers();
    g_rand_free(dice);
}

START_TEST(wrong_flags_never_split_connected_servers_into_two_clusters)
{
    for (uint32_t seed = 0; seed < 25; seed++)
        run_wrong((uint32_t)_i * 25 + seed);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("bootstrap");
    TCase *scenarios = tcase_create("scenarios"), *random = tcase_create("random");
    SRunner *runner = srunner_create(suite);
    tcase_add_checked_fixture(scenarios, NULL, clear_servers);
    tcase_add_test(scenarios, one_server_starts_alone);
    tcase_add_loop_test(scenarios, three_servers_find_each_other_in_any_order, 0, 6);
    tcase_add_test(scenarios, a_server_waits_while_one_is_missing);
    tcase_add_test(scenarios, a_server_without_a_stored_identity_is_not_counted);
    tcase_add_test(scenarios, a_crash_between_any_two_steps_ends_with_the_same_members);
    tcase_add_test(scenarios, all_servers_crash_at_once_and_remember);
    tcase_add_test(scenarios, one_started_server_lets_the_others_start);
    tcase_add_test(scenarios, a_lost_disk_is_refused);
    tcase_add_test(scenarios, a_lost_disk_is_detected_when_peers_respond_late);
    tcase_add_test(scenarios, a_lost_disk_is_detected_by_peers_that_have_not_started);
    tcase_add_test(scenarios, two_servers_with_one_id_are_refused);
    tcase_add_test(scenarios, two_servers_with_one_address_are_refused);
    tcase_add_test(scenarios, more_servers_than_expected_are_refused);
    tcase_add_test(scenarios, a_running_cluster_rejects_an_extra_bootstrap_server);
    tcase_add_test(scenarios, a_server_never_stores_a_conflicting_member_list);
    tcase_add_test(scenarios, different_expectations_never_start_two_clusters);
    tcase_add_test(scenarios, a_server_that_runs_alone_is_not_joined_by_others);
    tcase_add_test(scenarios, an_address_that_changed_after_others_agreed_on_it_is_noticed);
    tcase_add_loop_test(random, random_runs_start_all_with_the_same_members, 0, 8);
    tcase_add_loop_test(random, wrong_flags_never_split_connected_servers_into_two_clusters, 0, 8);
    tcase_set_timeout(random, 60);
    suite_add_tcase(suite, scenarios);
    suite_add_tcase(suite, random);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
