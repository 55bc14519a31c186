/* test_raft_node.c — three servers: killed, starved of their disk, and started again. */
#include "controlplane/consensus/raft_directory.h"
#include "tests/integration/raft_rig.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>

START_TEST(acknowledged_writes_survive_kills_of_the_leader)
{
    struct cluster *cluster = cluster_new_started((enum rig_mode)_i);
    cluster_await_writes(cluster, 600);
    for (int round = 0; round < 4; round++) {
        int leader = cluster_leader(cluster);
        if (leader < 0) leader = round % MEMBERS;
        cluster_kill(cluster, leader);
        cluster_await_writes(cluster, 300);
        cluster_start(cluster, (size_t)leader);
        cluster_await_writes(cluster, 100);
    }
    cluster_end(cluster);
    cluster_free(cluster);
}
END_TEST

START_TEST(acknowledged_writes_survive_a_kill_of_all_servers)
{
    struct cluster *cluster = cluster_new_started(RIG_OPEN);
    for (int round = 0; round < 3; round++) {
        cluster_await_writes(cluster, 400);
        for (int i = 0; i < MEMBERS; i++)
            kill(cluster->pids[i], SIGKILL);
        for (int i = 0; i < MEMBERS; i++)
            cluster_kill(cluster, i);
        for (size_t i = 0; i < MEMBERS; i++)
            cluster_start(cluster, i);
    }
    cluster_await_writes(cluster, 100);
    cluster_end(cluster);
    cluster_free(cluster);
}
END_TEST

static int failing;
static bool has_failed(struct cluster *cluster)
{
    return cluster->failures[failing] != NULL && cluster->roles[failing] == RAFT_NODE_FAILED;
}

static bool has_caught_up(struct cluster *cluster)
{
    return cluster->roles[failing] == RAFT_NODE_LEADER ||
           cluster->indexes[failing] >= g_hash_table_size(cluster->acknowledged);
}

/* No file of the process can grow past `bytes`: its log's next write fails. */
static void limit_files(pid_t pid, rlim_t bytes)
{
    struct rlimit limit;
    ck_assert_int_eq(prlimit(pid, RLIMIT_FSIZE, NULL, &limit), 0);
    limit.rlim_cur = bytes;
    ck_assert_int_eq(prlimit(pid, RLIMIT_FSIZE, &limit, NULL), 0);
}

/* `stop`: it is asked to end while its disk fails, instead of ending by itself when the disk works
 * again. */
static void fail_disk_of(struct cluster *cluster, int i, bool stop)
{
    int status;
    failing = i;
    limit_files(cluster->pids[i], 4096);
    cluster_await(cluster, has_failed, "the failed write freezes the server");
    cluster_await_writes(cluster, 300); /* the others go on */
    ck_assert_int_eq(cluster->roles[i], RAFT_NODE_FAILED);
    if (stop) kill(cluster->pids[i], SIGTERM);
    limit_files(cluster->pids[i], RLIM_INFINITY);
    cluster_await_end(cluster, i, &status);
    ck_assert_int_eq(WEXITSTATUS(status), stop ? EXIT_SUCCESS : RECOVERED_STATUS);
    cluster_start(cluster, (size_t)i);
    cluster_await(cluster, has_caught_up, "the server catches up again");
}

START_TEST(a_server_whose_disk_fails_acknowledges_nothing_more)
{
    struct cluster *cluster = cluster_new_started(RIG_OPEN);
    cluster_await_writes(cluster, 300);
    int leader = cluster_await_leader(cluster);
    fail_disk_of(cluster, leader, false);
    int follower = (cluster_leader(cluster) + 1) % MEMBERS;
    fail_disk_of(cluster, follower, false);
    leader = cluster_await_leader(cluster);
    fail_disk_of(cluster, leader, true);
    cluster_end(cluster);
    cluster_free(cluster);
}
END_TEST

START_TEST(a_server_that_missed_much_is_given_a_snapshot)
{
    struct cluster *cluster = cluster_new_started((enum rig_mode)_i);
    cluster_await_writes(cluster, 100);
    int late = (cluster_leader(cluster) + 1) % MEMBERS;
    cluster_kill(cluster, late);
    cluster_await_writes(cluster,
                         2000); /* well past the snapshot's threshold and what is kept behind it */
    cluster_start(cluster, (size_t)late);
    cluster_end(cluster);
    cluster_free(cluster);
}
END_TEST

static bool has_snapshot(const char *directory)
{
    return raft_directory_snapshot_age_ms(directory) != UINT64_MAX;
}

static bool all_have_snapshots(struct cluster *cluster)
{
    for (size_t i = 0; i < MEMBERS; i++)
        if (!has_snapshot(cluster->directories[i])) return false;
    return true;
}

START_TEST(servers_start_again_from_snapshots_taken_under_load)
{
    struct cluster *cluster = cluster_new_started(RIG_OPEN);
    cluster_await(cluster, all_have_snapshots, "every server has taken a snapshot");
    for (int i = 0; i < MEMBERS; i++) { /* one after the other, wherever the next snapshot is */
        cluster_await_writes(cluster, 350);
        cluster_kill(cluster, i);
        cluster_start(cluster, (size_t)i);
    }
    for (int i = 0; i < MEMBERS; i++)
        cluster_kill(cluster, i);
    for (size_t i = 0; i < MEMBERS; i++)
        cluster_start(cluster, i);
    cluster_await_writes(cluster, 600);
    cluster_end(cluster);
    cluster_free(cluster);
}
END_TEST

START_TEST(leadership_is_handed_over_while_writes_go_on)
{
    struct cluster *cluster = cluster_new_started(RIG_OPEN);
    for (int round = 0; round < 3; round++) {
        cluster_await_writes(cluster, 200);
        cluster_hand_over(cluster, -1);
    }
    cluster_await_writes(cluster, 200);
    cluster_end(cluster);
    cluster_free(cluster);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_node");
    TCase *cluster = tcase_create("three servers");
    TCase *disk = tcase_create("a failing disk");

    tcase_set_timeout(cluster, 120);
    tcase_add_loop_test(cluster, acknowledged_writes_survive_kills_of_the_leader, 0, RIG_MODES);
    tcase_add_test(cluster, acknowledged_writes_survive_a_kill_of_all_servers);
    tcase_add_test(cluster, servers_start_again_from_snapshots_taken_under_load);
    tcase_add_test(cluster, leadership_is_handed_over_while_writes_go_on);
    tcase_add_loop_test(cluster, a_server_that_missed_much_is_given_a_snapshot, 0, RIG_MODES);
    tcase_set_timeout(disk, 120);
    tcase_add_test(disk, a_server_whose_disk_fails_acknowledges_nothing_more);
    suite_add_tcase(suite, damage_tests());
    suite_add_tcase(suite, cluster);
    suite_add_tcase(suite, disk);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
