/* The ends and starts of a control plane: stopped under load, killed, started twice, without a
 * quorum, never run. */
#include "lib/base/clock.h"
#include "tests/integration/controlplane_rig.h"
#include "tests/unit/raft_fsm/build.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

static struct world world;

static void set_up(void)
{
    world_make(&world);
    world_start(&world);
}

static void make_only(void)
{
    world_make(&world);
}

static void tear_down(void)
{
    world_stop(&world);
    world_remove(&world);
}

static void remove_only(void)
{
    world_remove(&world);
}

START_TEST(a_shutdown_under_load_completes_all_calls_and_loses_no_write)
{
    for (int round = 0; round < 3; round++) {
        struct writer *writers = start_writers(&world, WRITERS * (unsigned)round, WRITES_MAX, -1);
        for (unsigned i = 0; i < WRITERS; i++)
            while (writers[i].count < 20 * (size_t)(round + 1))
                g_usleep(1000);
        world_stop(&world);
        join_writers(writers);
        for (unsigned i = 0; i < WRITERS; i++) {
            enum fault_code last = writers[i].codes[writers[i].count - 1];
            ck_assert_msg(last == FAULT_NONE || last == FAULT_NO_LEADER, "%s",
                          fault_code_name(last));
        }
        world_start(&world);
        check_remembered(writers);
        g_free(writers);
    }
}
END_TEST

/* In a process of its own, which the test kills. */
static void run_victim(int acknowledge)
{
    world_start(&world);
    struct writer *writers = start_writers(&world, 0, WRITES_MAX, acknowledge);
    join_writers(writers);
    pause();
}

START_TEST(a_kill_under_load_forgets_nothing_that_was_acknowledged)
{
    int pipe_ends[2];
    ck_assert_int_eq(pipe(pipe_ends), 0);
    pid_t victim = fork();
    if (victim == 0) {
        close(pipe_ends[0]);
        run_victim(pipe_ends[1]);
        _exit(0);
    }
    close(pipe_ends[1]);
    FILE *acknowledged = fdopen(pipe_ends[0], "r");
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    char line[64];
    while (fgets(line, sizeof line, acknowledged) != NULL) {
        g_ptr_array_add(names, g_strndup(line, strcspn(line, "\n")));
        if (names->len == 700) {
            kill(victim, SIGKILL);
        } /* what the pipe still holds counts too */
    }
    fclose(acknowledged);
    int status;
    ck_assert_int_eq(waitpid(victim, &status, 0), victim);
    ck_assert(WIFSIGNALED(status));
    ck_assert_uint_ge(names->len, 700);
    world_start(&world);
    for (guint i = 0; i < names->len; i++) {
        ck_assert_msg(has_child(&world, g_ptr_array_index(names, i)), "'%s' was forgotten",
                      (char *)g_ptr_array_index(names, i));
    }
}
END_TEST

START_TEST(a_second_server_in_the_same_directory_is_refused)
{
    GError *error = NULL;
    struct server_options options = world.options;
    g_autofree char *pid_file = g_build_filename(world.data_dir, "second.pid", NULL);
    options.pid_file = pid_file;
    ck_assert_ptr_null(server_open(&options, &error));
    ck_assert_msg(strstr(error->message, "another server uses") != NULL, "%s", error->message);
    ck_assert(!g_file_test(pid_file, G_FILE_TEST_EXISTS));
    g_error_free(error);
    ck_assert_int_eq(propose(&world, put_child("web", "/bin/true")), FAULT_NONE);
}
END_TEST

START_TEST(a_server_without_a_quorum_rejects_calls_and_can_shut_down)
{
    world.members = 3;
    world_start(&world);
    ck_assert_ptr_null(world.refusal);
    struct call barrier, renewal;
    struct server_status status;
    ck_assert_int_eq(propose(&world, put_child("web", "/bin/true")), FAULT_NO_LEADER);
    call_open(&barrier, &world), call_open(&renewal, &world);
    ck_assert(call_barrier(&barrier) && call_renew(&renewal, "n1", 1));
    ck_assert_int_eq(call_wait(&barrier), FAULT_NO_LEADER);
    ck_assert_int_eq(call_wait(&renewal), FAULT_NO_LEADER);
    call_close(&barrier), call_close(&renewal);
    server_status_get(world.plane->status, &status);
    ck_assert(!status.leads && status.leader_id == 0);
    ck_assert_uint_eq(status.last_contact_ms, UINT64_MAX);
}
END_TEST

/* http may ask before Raft runs, and while the server is closed without ever having run. */
START_TEST(closing_a_server_that_never_ran_fails_its_pending_calls)
{
    g_autoptr(GError) error = NULL;
    for (int started = 0; started < 2; started++) {
        struct server *server = server_open(&world.options, &error);
        ck_assert_ptr_nonnull(server);
        world.plane = server_controlplane(server);
        struct raft_node_member self = {.id = 1, .raft = world.raft, .http = "127.0.0.1:4700"};
        if (started == 1) ck_assert(server_start(server, &self, 1, NULL, &error));
        struct call write, barrier;
        call_open(&write, &world), call_open(&barrier, &world);
        ck_assert(call_propose(&write, put_child("web", "/bin/true")) && call_barrier(&barrier));
        server_close(server);
        ck_assert_int_eq(call_wait(&write), FAULT_NO_LEADER);
        ck_assert_int_eq(call_wait(&barrier), FAULT_NO_LEADER);
        call_close(&write), call_close(&barrier);
    }
}
END_TEST

static enum fault_code renew_n1(uint64_t session)
{
    struct call call;
    call_open(&call, &world);
    ck_assert(call_renew(&call, "n1", session));
    enum fault_code code = call_wait(&call);
    ck_assert_int_eq(call.operation.result.grant != NULL, code == FAULT_NONE);
    call_close(&call);
    return code;
}

/* It still takes itself for the leader, but another may have been elected by then. */
START_TEST(a_leader_that_has_lost_its_quorum_grants_no_lease)
{
    struct world second;
    world_make(&second);
    world.members = second.members = 2;
    world.other = second.raft;
    second.other = world.raft;
    second.options.id = 2;
    second.options.election_timeout_ms = 60000; /* it never campaigns */
    world.options.election_timeout_ms = 1000;
    pid_t follower = fork();
    if (follower == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        world_start(&second);
        for (;;)
            pause();
    }
    world_start(&world);
    uint64_t session = 0;
    while (session == 0 || renew_n1(session) != FAULT_NONE) { /* until it is elected */
        g_usleep(50000);
        struct apply_result result = propose_for(&world, register_node("n1", "id", "boot"));
        if (result.fault.code == FAULT_NONE) session = result.node->session;
        apply_result_clear(&result);
    }
    kill(follower, SIGSTOP);
    ck_assert_int_eq(waitpid(follower, NULL, WUNTRACED), follower);
    ck_assert_int_eq(renew_n1(session), FAULT_NO_LEADER);
    kill(follower, SIGKILL);
    waitpid(follower, NULL, 0);
    world_remove(&second);
}
END_TEST

void add_ends(Suite *suite)
{
    TCase *running = tcase_create("ends"), *own = tcase_create("own");
    TCase *unstarted = tcase_create("unstarted");
    tcase_add_checked_fixture(running, set_up, tear_down);
    tcase_add_test(running, a_shutdown_under_load_completes_all_calls_and_loses_no_write);
    tcase_add_test(running, a_second_server_in_the_same_directory_is_refused);
    tcase_add_checked_fixture(own, make_only, tear_down);
    tcase_add_test(own, a_kill_under_load_forgets_nothing_that_was_acknowledged);
    tcase_add_test(own, a_server_without_a_quorum_rejects_calls_and_can_shut_down);
    tcase_add_test(own, a_leader_that_has_lost_its_quorum_grants_no_lease);
    tcase_add_checked_fixture(unstarted, make_only, remove_only);
    tcase_add_test(unstarted, closing_a_server_that_never_ran_fails_its_pending_calls);
    tcase_set_timeout(running, 120);
    tcase_set_timeout(own, 120);
    suite_add_tcase(suite, running);
    suite_add_tcase(suite, own);
    suite_add_tcase(suite, unstarted);
}
