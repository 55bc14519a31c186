/* test_raft_guard_files.c — the guard against those holes of libraft that show on real files only:
 * H1, H2, H5, H6, H21. The others: tests/unit/controlplane/test_raft_guard*.c. */
#include "lib/base/files/folder.h"
#include "tests/integration/files_rig.h"
#include "tests/lib/ports.h"
#include "tests/lib/timeout.h"

#include <errno.h>
#include <glib/gstdio.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static char *directory;
static char address[32];
static struct files_server one, two;

static void set_up(void)
{
    signal(SIGPIPE, SIG_IGN);
    directory = g_dir_make_tmp("brood-guard-XXXXXX", NULL);
    g_snprintf(address, sizeof address, "127.0.0.1:%u", port_reserve());
    uv_loop_init(&files_loop);
}

static void tear_down(void)
{
    uv_run(&files_loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&files_loop), 0);
    folder_remove(directory, NULL);
    g_free(directory);
}

/* Waits for the result of a write. Returns false if the guard has frozen the server instead. */
static bool await_status(const int *status)
{
    while (*status == -1 && one.failure == NULL)
        uv_run(&files_loop, UV_RUN_ONCE);
    if (*status == -1) files_turn_until(&(bool){false}, 200); /* no acknowledgement may follow */
    return *status != -1;
}

/* ---- a server that ends at any moment, in a process of its own, and tells what was acknowledged
 */

static int acknowledgements[2];

static void write_and_tell(uint64_t number, size_t size)
{
    int status;
    if (files_write(&one, number, size, &status) != 0 || !await_status(&status)) return;
    if (status == 0 && write(acknowledgements[1], &number, sizeof number) != sizeof number)
        _exit(3);
}

/* Runs `scenario` in another process, and compares what it has acknowledged with what its files
 * hold afterwards. Returns its exit status, and the number of acknowledgements. */
static int end_and_restart(void (*scenario)(void), unsigned *acknowledged)
{
    uint64_t number;
    int status;
    ck_assert_int_eq(pipe(acknowledgements), 0);
    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        /* With the inherited loop it could consume a wake-up that the parent still needs. */
        ck_assert_int_eq(uv_loop_init(&files_loop), 0);
        files_open(&one, directory, 1, address, true);
        files_await_ready(&one);
        scenario();
        _exit(0); /* as kill -9 */
    }
    close(acknowledgements[1]);
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    files_open(&one, directory, 1, address, true);
    files_await_ready(&one);
    *acknowledged = 0;
    while (read(acknowledgements[0], &number, sizeof number) == sizeof number) {
        ck_assert_msg(files_has(&one, number), "acknowledged and lost: %u", (unsigned)number);
        *acknowledged += 1;
    }
    close(acknowledgements[0]);
    for (uint64_t i = 0; i < one.count; i++) /* they are proposed in this order */
        ck_assert_msg(one.numbers[i] == i + 1, "a hole before %u", (unsigned)one.numbers[i]);
    files_close(&one);
    return status;
}

/* ---- H1 */

static void write_odd_lengths(void)
{
    for (uint64_t number = 1; number <= 3; number++)
        write_and_tell(number, 16);
    for (uint64_t number = 4; number <= 8; number++)
        write_and_tell(number, 8 + (size_t)number);
}

START_TEST(acknowledged_entries_survive_an_entry_of_unaligned_length)
{
    unsigned acknowledged;
    int status = end_and_restart(write_odd_lengths, &acknowledged);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT); /* a mistake of ours */
    ck_assert_uint_eq(acknowledged, 3);
}
END_TEST

/* ---- H2 */

static int fault;

static void write_while_the_disk_fails(void)
{
    int status;
    write_and_tell(1, 16);
    files_fail_writes(fault, 1);
    write_and_tell(2, 16);
    if (files_faults() == 0) _exit(4);
    for (uint64_t number = 3; number <= 6; number++)
        write_and_tell(number, 16);
    if (one.failure == NULL || strstr(one.failure, "cannot write the Raft log") == NULL) _exit(5);
    if (files_write(&one, 7, 16, &status) == 0) _exit(6);
}

START_TEST(nothing_is_acknowledged_after_a_write_that_failed)
{
    static const int faults[] = {-EIO, -ENOSPC};
    unsigned acknowledged;
    fault = faults[_i];
    int status = end_and_restart(write_while_the_disk_fails, &acknowledged);
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0, "status %x", status);
    ck_assert_uint_eq(acknowledged, 1);
}
END_TEST

static void fail_several_at_once(void)
{
    static int statuses[8];
    bool never = false;
    write_and_tell(1, 16);
    files_fail_writes(-EIO, (unsigned)fault);
    for (uint64_t i = 0; i < G_N_ELEMENTS(statuses); i++)
        if (files_write(&one, 2 + i, 16, &statuses[i]) != 0) _exit(4);
    while (files_faults() == 0)
        uv_run(&files_loop, UV_RUN_ONCE);
    files_turn_until(&never, 300); /* what was submitted already may still be written */
    files_fail_writes(0, 0);
    write_and_tell(100, 16);
    files_close(&one); /* what the guard has kept from libraft is given back now */
}

/* All of them, or the first one alone. */
START_TEST(concurrent_write_failures_cause_no_crash_and_no_log_gap)
{
    unsigned acknowledged;
    fault = _i == 0 ? 1000 : 1;
    int status = end_and_restart(fail_several_at_once, &acknowledged);
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0, "status %x", status);
    ck_assert_uint_eq(acknowledged, 1);
}
END_TEST

/* ---- H5: a server that joins, and whose first snapshot cannot be stored */

static void record_changed(struct raft_change *request, int status)
{
    ck_assert_int_eq(status, 0);
    *(bool *)request->data = true;
}

START_TEST(an_installation_that_failed_is_not_acknowledged_later)
{
    char other_address[32];
    struct raft_change change = {0};
    bool changed = false;
    int status;
    g_autofree char *first = g_build_filename(directory, "one", NULL);
    g_autofree char *second = g_build_filename(directory, "two", NULL);
    g_snprintf(other_address, sizeof other_address, "127.0.0.1:%u", port_reserve());
    ck_assert(g_mkdir(first, 0700) == 0 && g_mkdir(second, 0700) == 0);
    files_open(&one, first, 1, address, true);
    raft_set_snapshot_threshold(&one.raft, 16);
    raft_set_snapshot_trailing(&one.raft, 1);
    raft_set_install_snapshot_timeout(&one.raft, 300);
    files_await_ready(&one);
    for (uint64_t number = 1; number <= 40; number++) {
        ck_assert_int_eq(files_write(&one, number, 16, &status), 0);
        ck_assert(await_status(&status) && status == 0);
    }
    raft_set_snapshot_threshold(&one.raft, 1000); /* or its next one would meet the fault */
    while (one.raft.snapshot.pending.term != 0)
        uv_run(&files_loop, UV_RUN_ONCE);
    ck_assert_uint_ge(one.raft.log.snapshot.last_index, 16);
    files_open(&two, second, 2, other_address, false);
    files_fail_snapshot(-EIO);
    change.data = &changed;
    ck_assert_int_eq(raft_add(&one.raft, &change, 2, other_address, record_changed), 0);
    ck_assert(files_turn_until(&changed, TEST_TIMEOUT_MS));
    changed = false;
    ck_assert_int_eq(raft_assign(&one.raft, &change, 2, RAFT_STANDBY, record_changed), 0);
    ck_assert(files_turn_until(&changed, TEST_TIMEOUT_MS));
    while (files_faults() == 0)
        uv_run(&files_loop, UV_RUN_ONCE);
    files_turn_until(&two.restored, 2500); /* the leader sends it again meanwhile */
    ck_assert_msg(two.restored || one.raft.leader_state.progress[1].match_index < 16,
                  "it claims what it does not have");
    ck_assert_ptr_nonnull(two.failure);
    ck_assert_ptr_nonnull(strstr(two.failure, "cannot install a snapshot"));
    files_close(&two);
    files_close(&one);
}
END_TEST

/* ---- H6 */

static void close_with_writes_pending(void)
{
    static int statuses[64];
    write_and_tell(1, 16);
    for (uint64_t i = 0; i < G_N_ELEMENTS(statuses); i++) {
        if (files_write(&one, 2 + i, 64, &statuses[i]) != 0) _exit(4);
        if (i % 8 == 7) uv_run(&files_loop, UV_RUN_NOWAIT);
    }
    files_close(&one);
}

START_TEST(a_leader_with_several_writes_pending_may_be_closed)
{
    unsigned acknowledged;
    for (int round = 0; round < 8; round++) {
        folder_remove(directory, NULL);
        ck_assert_int_eq(g_mkdir(directory, 0700), 0);
        int status = end_and_restart(close_with_writes_pending, &acknowledged);
        ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0, "status %x", status);
        ck_assert_uint_eq(acknowledged, 1);
    }
}
END_TEST

/* ---- H21 */

static uv_sem_t released;

static void wait_for_release(uv_work_t *work)
{
    (void)work;
    uv_sem_wait(&released);
}

static void after_release(uv_work_t *work, int status)
{
    (void)work, (void)status;
}

static void track_appended(struct raft_io_append *request, int status)
{
    (void)status;
    *(bool *)request->data = true;
}

/* The threads that work for libuv are busy, so that the deletion lasts. */
START_TEST(a_server_may_be_closed_while_its_log_is_shortened)
{
    uv_work_t busy[4]; /* libuv's default, which is what the test program has */
    uint64_t number = 9;
    bool appended = false;
    struct raft_io_append request = {.data = &appended};
    struct raft_entry entry = {
        .term = 9, .type = RAFT_COMMAND, .buf = {.base = &number, .len = sizeof number}};
    int status;

    files_open(&one, directory, 1, address, true);
    files_await_ready(&one);
    ck_assert_int_eq(files_write(&one, 1, 8, &status), 0);
    ck_assert(await_status(&status));
    raft_index last = raft_last_index(&one.raft);
    files_close(&one);
    files_open(&one, directory, 2, address, false); /* no member: it writes nothing by itself */
    ck_assert_uint_eq(raft_last_index(&one.raft), last);

    uv_sem_init(&released, 0);
    for (size_t i = 0; i < G_N_ELEMENTS(busy); i++)
        uv_queue_work(&files_loop, &busy[i], wait_for_release, after_release);
    ck_assert_int_eq(one.io.truncate(&one.io, last), 0);
    ck_assert_int_eq(one.io.append(&one.io, &request, &entry, 1, track_appended), 0);
    files_begin_close(&one);
    ck_assert_msg(!files_turn_until(&one.closed, 300), "closed while another thread works for it");
    for (size_t i = 0; i < G_N_ELEMENTS(busy); i++)
        uv_sem_post(&released);
    files_end_close(&one);
    ck_assert(appended);
    uv_sem_destroy(&released);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_guard_files");
    TCase *h1 = tcase_create("H1"), *h2 = tcase_create("H2");
    TCase *h5 = tcase_create("H5"), *h6 = tcase_create("H6");
    TCase *h21 = tcase_create("H21"), *all[] = {h1, h2, h5, h6, h21};
    for (size_t i = 0; i < G_N_ELEMENTS(all); i++) {
        tcase_add_checked_fixture(all[i], set_up, tear_down);
        tcase_set_timeout(all[i], 20);
        suite_add_tcase(suite, all[i]);
    }
    tcase_add_test(h1, acknowledged_entries_survive_an_entry_of_unaligned_length);
    tcase_add_loop_test(h2, nothing_is_acknowledged_after_a_write_that_failed, 0, 2);
    tcase_add_loop_test(h2, concurrent_write_failures_cause_no_crash_and_no_log_gap, 0, 2);
    tcase_add_test(h5, an_installation_that_failed_is_not_acknowledged_later);
    tcase_add_test(h6, a_leader_with_several_writes_pending_may_be_closed);
    tcase_add_test(h21, a_server_may_be_closed_while_its_log_is_shortened);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
