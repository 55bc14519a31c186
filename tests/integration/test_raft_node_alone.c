/* test_raft_node_alone.c — one raft node, in the test's own process. */
#include "controlplane/consensus/aio_destroy.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/consensus/raft_inspect.h"
#include "controlplane/consensus/raft_node_internal.h"
#include "lib/base/error.h"
#include "lib/base/files/folder.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "tests/integration/raft_rig.h"
#include "tests/lib/ports.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

struct alone {
    unsigned applied, over, lost;
    unsigned threshold; /* of entries; 0: 512 */
    uint64_t bytes;     /* snapshot_bytes */
};

static void alone_applied(void *data, const struct entry_header *header,
                          struct apply_result *result)
{
    struct alone *alone = data;
    (void)header;
    (void)result;
    alone->applied++;
}

static void alone_batch_over(void *data, bool lost)
{
    struct alone *alone = data;
    alone->over++;
    alone->lost += lost;
}

static struct raft_node *open_alone(uv_loop_t *loop, const char *directory, uint64_t id,
                                    const char *address, struct alone *alone, GError **error)
{
    static struct alone nobody;
    if (alone == NULL) alone = &nobody;
    struct raft_node_hooks hooks = {
        .data = alone, .applied = alone_applied, .batch_over = alone_batch_over};
    struct raft_node_member member = {.id = id, .raft = address};
    struct raft_node_options options = {.loop = loop,
                                        .data_dir = directory,
                                        .id = id,
                                        .address = address,
                                        .election_timeout_ms = 300,
                                        .heartbeat_ms = 30,
                                        .snapshot_threshold =
                                            alone->threshold > 0 ? alone->threshold : 512,
                                        .snapshot_trailing = 64,
                                        .snapshot_bytes = alone->bytes,
                                        .bootstrap = &member,
                                        .bootstrap_count = 1};
    return raft_node_open(&options, &hooks, error);
}

static void note(void *data)
{
    *(bool *)data = true;
}

static void close_alone(uv_loop_t *loop, struct raft_node *node)
{
    bool closed = false;
    raft_node_close(node, note, &closed);
    while (!closed)
        uv_run(loop, UV_RUN_ONCE);
    uv_run(loop, UV_RUN_DEFAULT);
    raft_node_free(node);
}

static void await_ready(uv_loop_t *loop, const struct raft_node *node)
{
    while (!raft_node_is_ready(node))
        uv_run(loop, UV_RUN_ONCE);
}

static void propose_batch(struct raft_node *node, uint64_t *sequence)
{
    uint8_t *entries[BATCH];
    size_t sizes[BATCH];
    for (size_t i = 0; i < BATCH; i++)
        entries[i] = put_entry(5, ++*sequence, &sizes[i]);
    ck_assert(raft_node_propose(node, entries, sizes, BATCH));
    ck_assert(raft_node_batch_in_flight(node));
}

START_TEST(batches_are_proposed_one_at_a_time_and_complete_once)
{
    uv_loop_t loop;
    uint64_t sequence = 0;
    struct alone alone = {0}, again = {0};
    uint8_t *refused = raft_node_entry_new(64);
    size_t refused_size = 64;
    struct raft_node_peer peer;
    g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
    g_autofree char *address = g_strdup_printf("127.0.0.1:%u", port_reserve());
    g_autoptr(GError) error = NULL;
    uv_loop_init(&loop);
    struct raft_node *node = open_alone(&loop, directory, 1, address, &alone, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    await_ready(&loop, node);
    propose_batch(node, &sequence);
    ck_assert(!raft_node_propose(node, &refused, &refused_size, 1));
    ck_assert(!raft_node_barrier(node));
    while (alone.over == 0)
        uv_run(&loop, UV_RUN_ONCE);
    ck_assert_uint_eq(alone.applied, BATCH);
    ck_assert(raft_node_barrier(node));
    while (alone.over == 1)
        uv_run(&loop, UV_RUN_ONCE);
    ck_assert_uint_eq(alone.lost, 0);
    ck_assert(raft_node_peer(node, 0, &peer));
    ck_assert_int_eq(peer.role, RAFT_NODE_VOTER);
    ck_assert(peer.reachable);
    ck_assert(!raft_node_peer(node, 1, &peer));

    propose_batch(node, &sequence); /* closed before anything of it is stored */
    close_alone(&loop, node);
    ck_assert_uint_eq(alone.over, 3);

    node = open_alone(&loop, directory, 1, address, &again, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    await_ready(&loop, node);
    ck_assert_uint_ge(again.applied, BATCH); /* what was acknowledged is there */
    ck_assert_uint_ge(again.applied, alone.applied);
    close_alone(&loop, node);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    folder_remove(directory, NULL);
}
END_TEST

static bool is_initialised(const char *directory)
{
    struct raft_directory_mark mark;
    return raft_directory_read_mark(directory, &mark, NULL) &&
           mark.phase == RAFT_DIRECTORY_INITIALISED;
}

/* It is not reported as damage, for which a server would move its files aside. */
START_TEST(a_directory_of_an_unknown_format_is_refused)
{
    uv_loop_t loop;
    g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
    g_autofree char *address = g_strdup_printf("127.0.0.1:%u", port_reserve());
    g_autofree char *mark = g_build_filename(directory, "raft.mark", NULL);
    g_autofree char *text = NULL;
    g_autoptr(GError) error = NULL;
    uv_loop_init(&loop);
    close_alone(&loop, open_alone(&loop, directory, 7, address, NULL, NULL));
    ck_assert(g_file_get_contents(mark, &text, NULL, NULL));
    strstr(text, "format=")[strlen("format=")] = '9';
    ck_assert(g_file_set_contents(mark, text, -1, NULL));

    ck_assert_ptr_null(open_alone(&loop, directory, 7, address, NULL, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "has a format that this version"));
    ck_assert(!error_is(error, ERROR_DAMAGED));
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    folder_remove(directory, NULL);
}
END_TEST

START_TEST(a_directory_belongs_to_one_server)
{
    uv_loop_t loop;
    g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
    g_autofree char *address = g_strdup_printf("127.0.0.1:%u", port_reserve());
    g_autofree char *mark = g_build_filename(directory, "raft.mark", NULL);
    g_autoptr(GError) error = NULL;
    uv_loop_init(&loop);
    ck_assert(!is_initialised(directory));
    struct raft_node *node = open_alone(&loop, directory, 7, address, NULL, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    ck_assert(is_initialised(directory));

    ck_assert_ptr_null(open_alone(&loop, directory, 7, address, NULL, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "another server uses the data directory"));
    g_clear_error(&error);
    close_alone(&loop, node);

    ck_assert_ptr_null(open_alone(&loop, directory, 8, address, NULL, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "belongs to server 7, not to server 8"));
    g_clear_error(&error);

    for (int i = 1; i <= 2; i++) {
        g_autofree char *vote = g_strdup_printf("%s/raft/metadata%d", directory, i);
        unlink(vote);
    }
    ck_assert_ptr_null(open_alone(&loop, directory, 7, address, NULL, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "the term and the vote are missing"));
    ck_assert(error_is(error, ERROR_DAMAGED));
    g_clear_error(&error);

    unlink(mark);
    ck_assert_ptr_null(open_alone(&loop, directory, 7, address, NULL, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "cannot determine which server"));
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    folder_remove(directory, NULL);
}
END_TEST

START_TEST(an_interrupted_first_start_begins_again)
{
    uv_loop_t loop;
    g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
    g_autofree char *address = g_strdup_printf("127.0.0.1:%u", port_reserve());
    g_autoptr(GError) error = NULL;
    struct raft_directory_mark mark = {.phase = RAFT_DIRECTORY_BEGUN, .id = 1};
    g_strlcpy(mark.address, address, sizeof mark.address);
    g_autofree char *files = raft_directory_files(directory, &error);
    g_autofree char *rest = g_build_filename(files, "metadata1", NULL);
    ck_assert(g_file_set_contents(rest, "half", 4, NULL));
    ck_assert(raft_directory_write_mark(directory, &mark, &error));
    ck_assert(!is_initialised(directory));
    uv_loop_init(&loop);
    struct raft_node *node = open_alone(&loop, directory, 1, address, NULL, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    await_ready(&loop, node);
    ck_assert_int_eq(raft_node_role(node), RAFT_NODE_LEADER);
    close_alone(&loop, node);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    folder_remove(directory, NULL);
}
END_TEST

START_TEST(opening_a_node_fails_if_its_port_is_in_use)
{
    uv_loop_t loop;
    struct sockaddr_in taken = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof taken;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
    g_autoptr(GError) error = NULL;
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&taken, size), 0);
    ck_assert_int_eq(listen(listener, 1), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&taken, &size), 0);
    g_autofree char *address = g_strdup_printf("127.0.0.1:%u", ntohs(taken.sin_port));
    uv_loop_init(&loop);
    ck_assert_ptr_null(open_alone(&loop, directory, 1, address, NULL, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "address already in use"));
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    close(listener);
    folder_remove(directory, NULL);
}
END_TEST

/* Writes until a snapshot has shortened the log, and returns the number of entries. It pauses while
 * a snapshot is being stored, so that the number does not depend on the speed of the disk. */
static unsigned write_until_snapshot(uv_loop_t *loop, struct raft_node *node, struct alone *alone,
                                     uint64_t *sequence)
{
    unsigned before = alone->applied;
    uint64_t entries = 0;
    for (;;) {
        unsigned over = alone->over;
        if (raft_node_snapshot_age_ms(node) != UINT64_MAX && raft_node_log_entries(node) < entries)
            return alone->applied - before; /* the log has been shortened */
        entries = raft_node_log_entries(node);
        ck_assert_uint_lt(alone->applied - before, 20000);
        propose_batch(node, sequence);
        while (alone->over == over || node->raft.snapshot.pending.term != 0)
            uv_run(loop, UV_RUN_ONCE);
    }
}

static GByteArray *state_bytes(const struct raft_node *node)
{
    struct snapshot *snapshot = snapshot_take(raft_node_state(node));
    GByteArray *bytes = snapshot_serialise(snapshot);
    snapshot_free(snapshot);
    return bytes;
}

START_TEST(snapshots_are_taken_by_bytes_as_well_as_by_entries)
{
    static const struct alone kinds[] = {{.threshold = 400, .bytes = 0},
                                         {.threshold = 1000000, .bytes = 40000}};
    for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++) {
        uv_loop_t loop;
        uint64_t sequence = 0;
        struct alone alone = kinds[i], again = kinds[i];
        g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
        g_autofree char *address = g_strdup_printf("127.0.0.1:%u", port_reserve());
        g_autoptr(GError) error = NULL;
        uv_loop_init(&loop);
        struct raft_node *node = open_alone(&loop, directory, 1, address, &alone, &error);
        ck_assert_msg(node != NULL, "%s", error ? error->message : "");
        await_ready(&loop, node);
        ck_assert(raft_node_snapshot_age_ms(node) == UINT64_MAX);
        uint64_t released = aio_destroy_count();
        for (int round = 0; round < 3; round++) {
            write_until_snapshot(&loop, node, &alone, &sequence);
            ck_assert_uint_lt(raft_node_snapshot_age_ms(node), 10000);
        }
        /* Each snapshot begins a segment of the log, and the loop does not wait for the old one's
         * end. */
        ck_assert_uint_ge(aio_destroy_count(), released + 3);
        g_autoptr(GByteArray) before = state_bytes(node);
        close_alone(&loop, node);

        node = open_alone(&loop, directory, 1, address, &again, &error);
        ck_assert_msg(node != NULL, "%s", error ? error->message : "");
        await_ready(&loop, node);
        ck_assert_uint_lt(again.applied, alone.applied / 2); /* the rest was in the snapshot */
        ck_assert_uint_lt(raft_node_snapshot_age_ms(node), 60000);
        g_autoptr(GByteArray) after = state_bytes(node);
        ck_assert_uint_eq(after->len, before->len);
        ck_assert_mem_eq(after->data, before->data, before->len);
        close_alone(&loop, node);
        ck_assert_int_eq(uv_loop_close(&loop), 0);
        folder_remove(directory, NULL);
    }
}
END_TEST

/* Otherwise every few entries would cost as much as there are children. */
START_TEST(the_next_snapshot_waits_until_the_log_is_as_long_as_the_last_one)
{
    uv_loop_t loop;
    uint64_t sequence = 0;
    struct alone alone = {.threshold = 32};
    g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
    g_autofree char *address = g_strdup_printf("127.0.0.1:%u", port_reserve());
    g_autoptr(GError) error = NULL;
    uv_loop_init(&loop);
    struct raft_node *node = open_alone(&loop, directory, 1, address, &alone, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    await_ready(&loop, node);
    while (alone.applied < 400)
        write_until_snapshot(&loop, node, &alone, &sequence);
    ck_assert_uint_gt(write_until_snapshot(&loop, node, &alone, &sequence), 300);
    close_alone(&loop, node);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    folder_remove(directory, NULL);
}
END_TEST

/* Closed while its snapshot is being written, it neither hangs nor forgets. */
START_TEST(a_node_may_be_closed_while_it_takes_a_snapshot)
{
    for (unsigned more = 0; more < 12; more++) {
        uv_loop_t loop;
        uint64_t sequence = 0;
        struct alone alone = {.threshold = 64}, again = {.threshold = 64};
        g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
        g_autofree char *address = g_strdup_printf("127.0.0.1:%u", port_reserve());
        g_autoptr(GError) error = NULL;
        uv_loop_init(&loop);
        struct raft_node *node = open_alone(&loop, directory, 1, address, &alone, &error);
        ck_assert_msg(node != NULL, "%s", error ? error->message : "");
        await_ready(&loop, node);
        while (alone.applied < 64) {
            unsigned over = alone.over;
            propose_batch(node, &sequence);
            while (alone.over == over)
                uv_run(&loop, UV_RUN_ONCE);
        }
        for (unsigned turn = 0; turn < more; turn++)
            uv_run(&loop, UV_RUN_NOWAIT);
        g_autoptr(GByteArray) before = state_bytes(node);
        close_alone(&loop, node);
        node = open_alone(&loop, directory, 1, address, &again, &error);
        ck_assert_msg(node != NULL, "%s", error ? error->message : "");
        await_ready(&loop, node);
        g_autoptr(GByteArray) after = state_bytes(node);
        ck_assert_uint_eq(after->len, before->len);
        ck_assert_mem_eq(after->data, before->data, before->len);
        close_alone(&loop, node);
        ck_assert_int_eq(uv_loop_close(&loop), 0);
        folder_remove(directory, NULL);
    }
}
END_TEST

/* Names, sizes and times of change of the log's files. */
static char *listing(const char *directory)
{
    g_autofree char *files = g_build_filename(directory, "raft", NULL);
    g_autofree char *command = g_strdup_printf("ls -l --full-time '%s'", files);
    char *text = NULL;
    ck_assert(g_spawn_command_line_sync(command, &text, NULL, NULL, NULL));
    return text;
}

START_TEST(inspecting_a_data_directory_does_not_modify_it)
{
    uv_loop_t loop;
    uint64_t sequence = 0;
    struct raft_inspect check, earlier;
    struct alone alone = {.threshold = 400};
    g_autofree char *directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
    g_autofree char *address = g_strdup_printf("127.0.0.1:%u", port_reserve());
    g_autoptr(GError) error = NULL;
    uv_loop_init(&loop);
    ck_assert(!raft_inspect_directory(directory, 0, &check, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "no server has ever run in this directory"));
    g_clear_error(&error);
    struct raft_node *node = open_alone(&loop, directory, 1, address, &alone, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    await_ready(&loop, node);
    write_until_snapshot(&loop, node, &alone, &sequence);
    propose_batch(node, &sequence);
    for (unsigned over = alone.over; alone.over == over;)
        uv_run(&loop, UV_RUN_ONCE);
    ck_assert(!raft_inspect_directory(directory, 0, &check, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "another server uses"));
    g_clear_error(&error);
    g_autoptr(GByteArray) bytes = state_bytes(node);
    uint64_t applied_index = state_index(raft_node_state(node));
    uint64_t index = raft_node_commit_raft_index(node);
    close_alone(&loop, node);

    g_autofree char *before = listing(directory);
    ck_assert_msg(raft_inspect_directory(directory, 0, &check, &error), "%s",
                  error ? error->message : "");
    g_autofree char *digest =
        g_compute_checksum_for_data(G_CHECKSUM_SHA256, bytes->data, bytes->len);
    ck_assert_str_eq(check.digest, digest);
    ck_assert_uint_eq(check.applied_index, applied_index);
    ck_assert_uint_eq(check.last_index, index);
    ck_assert_uint_gt(check.snapshot_index, 0);
    ck_assert(raft_inspect_directory(directory, index - 1, &earlier, &error));
    ck_assert_uint_eq(earlier.applied_index, applied_index - 1);
    ck_assert_str_ne(earlier.digest, digest);
    ck_assert(!raft_inspect_directory(directory, index + 1, &check, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "the log ends at index"));
    g_autofree char *after = listing(directory);
    ck_assert_str_eq(after, before);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    folder_remove(directory, NULL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_node_alone");
    TCase *alone = tcase_create("one server");
    tcase_set_timeout(alone, 60);
    tcase_add_test(alone, snapshots_are_taken_by_bytes_as_well_as_by_entries);
    tcase_add_test(alone, the_next_snapshot_waits_until_the_log_is_as_long_as_the_last_one);
    tcase_add_test(alone, a_node_may_be_closed_while_it_takes_a_snapshot);
    tcase_add_test(alone, inspecting_a_data_directory_does_not_modify_it);
    tcase_add_test(alone, batches_are_proposed_one_at_a_time_and_complete_once);
    tcase_add_test(alone, a_directory_belongs_to_one_server);
    tcase_add_test(alone, a_directory_of_an_unknown_format_is_refused);
    tcase_add_test(alone, an_interrupted_first_start_begins_again);
    tcase_add_test(alone, opening_a_node_fails_if_its_port_is_in_use);
    suite_add_tcase(suite, alone);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
