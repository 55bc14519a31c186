/* test_raft_node_damage.c — every kind of damage to the files of a server alone is found, none is
 * changed for it, and what may pass is not taken for damage; a lost quorum. */
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/consensus/raft_files.h"
#include "controlplane/consensus/raft_recovery.h"
#include "controlplane/consensus/raft_segment.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/files/folder.h"
#include "tests/integration/raft_rig.h"
#include "tests/lib/ports.h"
#include "tests/lib/timeout.h"

#include <fcntl.h>
#include <glib/gstdio.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define WRITES 40
#define LAST_WRITES 4 /* of those, the ones in the open segment */

static uv_loop_t loop;
static char *directory, *address;
static unsigned snapshot_threshold = 128;

struct counts {
    unsigned applied, over;
};

static void count_applied(void *data, const struct entry_header *header,
                          struct apply_result *result)
{
    (void)header, (void)result;
    ((struct counts *)data)->applied++;
}

static void count_over(void *data, bool lost)
{
    ck_assert(!lost);
    ((struct counts *)data)->over++;
}

static struct raft_node *open_node(struct counts *counts, GError **error)
{
    struct raft_node_hooks hooks = {
        .data = counts, .applied = count_applied, .batch_over = count_over};
    struct raft_node_member member = {.id = 1, .raft = address};
    struct raft_node_options options = {.loop = &loop,
                                        .data_dir = directory,
                                        .id = 1,
                                        .address = address,
                                        .election_timeout_ms = 300,
                                        .heartbeat_ms = 30,
                                        .snapshot_threshold = snapshot_threshold,
                                        .snapshot_trailing = 64,
                                        .bootstrap = &member,
                                        .bootstrap_count = 1};
    return raft_node_open(&options, &hooks, error);
}

static void note(void *data)
{
    *(bool *)data = true;
}

static void close_node(struct raft_node *node)
{
    bool closed = false;
    raft_node_close(node, note, &closed);
    while (!closed)
        uv_run(&loop, UV_RUN_ONCE);
    uv_run(&loop, UV_RUN_DEFAULT);
    raft_node_free(node);
}

/* There is a snapshot, and none is being written: libraft removes what is left of one. */
static bool is_settled(void)
{
    g_autofree char *files = g_build_filename(directory, "raft", NULL);
    g_autoptr(GDir) listing = g_dir_open(files, 0, NULL);
    unsigned snapshots = 0;
    const char *name;
    while ((name = g_dir_read_name(listing)) != NULL) {
        if (g_str_has_prefix(name, "tmp-")) return false;
        if (!g_str_has_prefix(name, "snapshot-")) continue;
        snapshots += g_str_has_suffix(name, ".meta") ? 1 : 1u << 16; /* each has its pair */
    }
    return snapshots > 0 && snapshots >> 16 == (snapshots & 0xffff);
}

/* Opens the node, and commits the batches with the numbers from `first` up to `end`. */
static struct raft_node *open_and_write(struct counts *counts, unsigned first, unsigned end)
{
    g_autoptr(GError) error = NULL;
    struct raft_node *node = open_node(counts, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    while (!raft_node_is_ready(node))
        uv_run(&loop, UV_RUN_ONCE);
    for (unsigned i = first; i < end; i++) {
        uint8_t *entries[BATCH];
        size_t sizes[BATCH];
        unsigned over = counts->over;
        for (size_t j = 0; j < BATCH; j++)
            entries[j] = put_entry(5, i * BATCH + j + 1, &sizes[j]);
        ck_assert(raft_node_propose(node, entries, sizes, BATCH));
        while (counts->over == over)
            uv_run(&loop, UV_RUN_ONCE);
    }
    return node;
}

/* A server that has taken snapshots, and has closed and open segments, as kill -9 leaves them. */
static void write_log(void)
{
    struct counts counts = {0};
    struct raft_node *node = open_and_write(&counts, 0, WRITES - LAST_WRITES);
    uint64_t end_ms = clock_boot_ms() + TEST_TIMEOUT_MS;
    while (!is_settled() && clock_boot_ms() < end_ms)
        uv_run(&loop, UV_RUN_ONCE); /* the node's timers turn it */
    ck_assert(is_settled());
    close_node(node);

    /* A snapshot closes the open segment whenever it is ready, so none may be taken from now on. */
    snapshot_threshold = UINT_MAX;
    open_and_write(&counts, WRITES - LAST_WRITES, WRITES);
    raise(SIGKILL);
}

static void set_up(void)
{
    int status;
    directory = g_dir_make_tmp("brood-damage-XXXXXX", NULL);
    address = g_strdup_printf("127.0.0.1:%u", port_reserve());
    pid_t writer = fork();
    ck_assert_int_ge(writer, 0);
    if (writer == 0) {
        uv_loop_init(&loop);
        write_log();
    }
    ck_assert_int_eq(waitpid(writer, &status, 0), writer);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    uv_loop_init(&loop);
}

static void tear_down(void)
{
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    folder_remove(directory, NULL);
    g_free(directory);
    g_free(address);
}

static struct raft_files files_now(void)
{
    struct raft_files found;
    g_autofree char *files = g_build_filename(directory, "raft", NULL);
    g_autoptr(GError) error = NULL;
    ck_assert_msg(raft_files_read(files, &found, &error), "%s", error ? error->message : "");
    return found;
}

/* The path of the first (or last) file in DIR/raft with that beginning and end, by name; NULL:
 * none.
 */
static char *find(const char *beginning, const char *end, bool last)
{
    g_autofree char *files = g_build_filename(directory, "raft", NULL);
    g_autoptr(GDir) listing = g_dir_open(files, 0, NULL);
    g_autofree char *found = NULL;
    const char *name;
    while ((name = g_dir_read_name(listing)) != NULL) {
        if (!g_str_has_prefix(name, beginning) || !g_str_has_suffix(name, end)) continue;
        bool better = found == NULL || (strcmp(name, found) > 0) == last;
        if (better) {
            g_free(found);
            found = g_strdup(name);
        }
    }
    return found == NULL ? NULL : g_build_filename(files, found, NULL);
}

static void flip(const char *path, off_t at)
{
    int file = open(path, O_RDWR);
    uint8_t byte;
    ck_assert_int_eq(pread(file, &byte, 1, at), 1);
    byte ^= 0x24;
    ck_assert_int_eq(pwrite(file, &byte, 1, at), 1);
    close(file);
}

/* The names and sizes of all files in DIR/raft. */
static char *listing(void)
{
    g_autofree char *command =
        g_strdup_printf("cd %s/raft && find . -type f -printf '%%p %%s %%T@\\n' | sort", directory);
    char *argv[] = {(char *)"sh", (char *)"-c", command, NULL}, *out = NULL;
    ck_assert(
        g_spawn_sync(NULL, argv, NULL, G_SPAWN_SEARCH_PATH, NULL, NULL, &out, NULL, NULL, NULL));
    return out;
}

static void expect_damage(const char *word)
{
    struct counts counts = {0};
    g_autoptr(GError) error = NULL;
    g_autofree char *before = listing();
    ck_assert_ptr_null(open_node(&counts, &error));
    ck_assert_msg(error_is(error, ERROR_DAMAGED), "%s", error->message);
    ck_assert_msg(strstr(error->message, word) != NULL, "%s", error->message);
    g_autofree char *after = listing();
    ck_assert_str_eq(after, before);
    ck_assert_uint_eq(counts.applied, 0);
}

START_TEST(the_log_of_a_killed_server_is_intact_and_loads)
{
    struct counts counts = {0};
    g_autoptr(GError) error = NULL;
    struct raft_files found = files_now();
    ck_assert_msg(found.damage == NULL, "%s", found.damage);
    ck_assert_uint_ge(found.last_index, WRITES * BATCH + 2);
    ck_assert_uint_gt(found.snapshot_index, 0);
    ck_assert_uint_eq(found.members->len, 1);
    ck_assert_uint_ge(found.term, found.last_term);
    raft_files_clear(&found);
    struct raft_node *node = open_node(&counts, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    ck_assert_uint_eq(state_child_count(raft_node_state(node)), WRITES * BATCH);
    close_node(node);
}
END_TEST

/* The newest snapshot becomes one of what is far ahead, and the log ends with its closed files: so
 * libraft leaves an installation when it is killed before it has removed the old log. */
static void interrupt_installation(uint64_t *term, uint64_t *index)
{
    g_autofree char *metadata = find("snapshot-", ".meta", true);
    g_autofree char *data = g_strndup(metadata, strlen(metadata) - strlen(".meta"));
    g_autofree char *files = g_path_get_dirname(metadata);
    char *open;
    unsigned long long of_term, up_to, stamp;
    ck_assert_int_eq(
        sscanf(strrchr(data, '/'), "/snapshot-%llu-%llu-%llu", &of_term, &up_to, &stamp), 3);
    *term = of_term;
    *index = up_to + 100000;
    g_autofree char *next =
        g_strdup_printf("%s/snapshot-%" G_GUINT64_FORMAT "-%" G_GUINT64_FORMAT "-%llu", files,
                        *term, *index, stamp);
    g_autofree char *next_metadata = g_strconcat(next, ".meta", NULL);
    ck_assert_int_eq(rename(data, next), 0);
    ck_assert_int_eq(rename(metadata, next_metadata), 0);
    while ((open = find("open-", "", false)) != NULL) {
        ck_assert_int_eq(unlink(open), 0);
        g_free(open);
    }
    g_autofree char *prepared = g_build_filename(files, "open-99", NULL);
    ck_assert(g_file_set_contents(prepared, "", 0, NULL));
    ck_assert_int_eq(truncate(prepared, 4096), 0);
}

START_TEST(an_installation_that_was_interrupted_is_finished)
{
    g_autoptr(GError) error = NULL;
    struct counts counts = {0};
    uint64_t term, index;
    interrupt_installation(&term, &index);
    ck_assert(raft_directory_record_install(directory, term, index, &error));
    struct raft_node *node = open_node(&counts, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    close_node(node);
    struct raft_files found = files_now();
    ck_assert_msg(found.damage == NULL, "%s", found.damage);
    ck_assert_uint_eq(found.snapshot_index, index);
    raft_files_clear(&found);
}
END_TEST

/* The same files, but it was another snapshot that was being installed: entries are lost. */
START_TEST(a_log_older_than_its_snapshot_is_damaged_unless_installing)
{
    g_autoptr(GError) error = NULL;
    uint64_t term, index;
    interrupt_installation(&term, &index);
    ck_assert(raft_directory_record_install(directory, term, index + 1, &error));
    int lock = raft_directory_lock(directory, &error);
    ck_assert_msg(lock >= 0, "%s", error ? error->message : "");
    close(lock);
    expect_damage("older than the newest snapshot");
}
END_TEST

enum { FLIP, CUT, REMOVE };
static const struct {
    const char *beginning, *end;
    bool last;
    int what;
    off_t at;
    const char *word;
} kinds[] = {
    {"open-", "", false, FLIP, 60, "open-"},
    {"open-", "", false, FLIP, 0, "open-"},
    {"open-", "", false, CUT, 333, "open-"},
    {"open-", "", false, CUT, 4, "open-"},
    {"0", "", true, FLIP, 40, "0"},
    {"0", "", true, CUT, 200, "0"},
    {"0", "", true, CUT, 0, "0"},
    {"snapshot-", ".meta", true, FLIP, 20, "snapshot-"},
    {"snapshot-", ".meta", true, CUT, 9, "snapshot-"},
    {"metadata1", "", true, REMOVE, 0, "term"},
    {"metadata1", "", true, FLIP, 0, "metadata1"},
    {"metadata1", "", true, FLIP, 8, "metadata1"},
    {"metadata1", "", true, CUT, 0, "term"},
};

START_TEST(each_kind_of_damage_is_found)
{
    g_autofree char *path = find(kinds[_i].beginning, kinds[_i].end, kinds[_i].last);
    ck_assert_ptr_nonnull(path);
    switch (kinds[_i].what) {
    case FLIP: flip(path, kinds[_i].at); break;
    case CUT: ck_assert_int_eq(truncate(path, kinds[_i].at), 0); break;
    case REMOVE: ck_assert_int_eq(unlink(path), 0); break;
    }
    expect_damage(kinds[_i].word);
}
END_TEST

/* libraft cannot load it, although it has never held an entry. */
START_TEST(an_unused_segment_without_a_format_number_is_damaged)
{
    g_autofree char *path = g_build_filename(directory, "raft", "open-99", NULL);
    ck_assert(g_file_set_contents(path, "\0\0\0\0", 4, NULL));
    expect_damage("open-99");
}
END_TEST

START_TEST(a_lost_term_and_vote_is_found_with_and_without_a_log)
{
    g_autofree char *one = find("metadata1", "", true);
    g_autofree char *two = find("metadata2", "", true);
    unlink(one);
    if (two != NULL) unlink(two);
    expect_damage("term");
    g_autofree char *empty = g_strdup_printf("rm %s/raft/*", directory);
    ck_assert_int_eq(system(empty), 0);
    expect_damage("term");
}
END_TEST

static char *newest_snapshot(void)
{
    char *meta = find("snapshot-", ".meta", true);
    meta[strlen(meta) - strlen(".meta")] = '\0';
    return meta;
}

/* libraft does not free the members of a snapshot that it cannot read. */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
    return "leak:configurationAdd";
}

START_TEST(a_damaged_snapshot_is_found)
{
    struct stat status;
    g_autofree char *path = newest_snapshot();
    ck_assert_int_eq(stat(path, &status), 0);
    if (_i == 0) flip(path, status.st_size / 2);
    else ck_assert_int_eq(truncate(path, status.st_size / 2), 0);
    expect_damage(".");
}
END_TEST

START_TEST(the_size_of_a_snapshots_content_is_checked)
{
    gsize size;
    g_autofree char *path = newest_snapshot(), *bytes = NULL;
    ck_assert(g_file_get_contents(path, &bytes, &size, NULL));
    ck_assert_pstr_eq(raft_snapshot_data_check((uint8_t *)bytes, size), NULL);
    bytes[9] += 1; /* the header now declares more than there is */
    ck_assert_pstr_eq(raft_snapshot_data_check((uint8_t *)bytes, size),
                      "the uncompressed content has the wrong size");
}
END_TEST

/* A directory that cannot be read just now has lost nothing. */
START_TEST(a_transient_error_is_not_reported_as_damage)
{
    struct counts counts = {0};
    g_autoptr(GError) error = NULL;
    struct rlimit few, before;
    getrlimit(RLIMIT_NOFILE, &before);
    few = before;
    int next = dup(0);
    close(next);
    few.rlim_cur = (rlim_t)next + 1;
    setrlimit(RLIMIT_NOFILE, &few);
    struct raft_node *node = open_node(&counts, &error);
    setrlimit(RLIMIT_NOFILE, &before);
    ck_assert_ptr_null(node);
    ck_assert_msg(!error_is(error, ERROR_DAMAGED), "%s", error->message);
}
END_TEST

START_TEST(moving_damaged_files_aside_is_complete_and_idempotent)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *aside = g_build_filename(directory, "damaged-x", NULL);
    g_autofree char *mark = g_build_filename(aside, "raft.mark", NULL);
    g_autofree char *raft = g_build_filename(aside, "raft", NULL);
    struct raft_directory_mark found;
    for (int i = 0; i < 2; i++) {
        ck_assert_msg(raft_directory_move_aside(directory, aside, &error), "%s",
                      error ? error->message : "");
    }
    ck_assert(g_file_test(mark, G_FILE_TEST_EXISTS) && g_file_test(raft, G_FILE_TEST_IS_DIR));
    ck_assert(raft_directory_read_mark(directory, &found, &error));
    ck_assert_int_eq(found.phase, RAFT_DIRECTORY_FRESH);
}
END_TEST

/* It was one of three when it last ran; the other two are gone. */
START_TEST(a_recovered_server_is_the_only_one_and_has_all_that_its_log_held)
{
    struct counts counts = {0};
    g_autoptr(GError) error = NULL;
    struct raft_directory_mark mark;
    struct raft_files before = files_now();
    ck_assert(raft_directory_read_mark(directory, &mark, &error));
    mark.recovering = true; /* interrupted once */
    ck_assert(raft_directory_write_mark(directory, &mark, &error));
    ck_assert_ptr_null(open_node(&counts, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "run 'brood server recover"));
    ck_assert(!error_is(error, ERROR_DAMAGED));
    g_clear_error(&error);
    for (int i = 0; i < 2; i++) {
        ck_assert_msg(raft_node_recover(directory, NULL, NULL, &error), "%s",
                      error ? error->message : "");
    }
    struct raft_files after = files_now();
    ck_assert_msg(after.damage == NULL, "%s", after.damage);
    ck_assert_uint_gt(after.last_index, before.last_index);
    ck_assert_uint_gt(after.last_term, before.term);
    ck_assert_uint_eq(after.members->len, 1);
    struct raft_node *node = open_node(&counts, &error);
    ck_assert_msg(node != NULL, "%s", error ? error->message : "");
    ck_assert_uint_eq(state_child_count(raft_node_state(node)), WRITES * BATCH);
    close_node(node);
    raft_files_clear(&before);
    raft_files_clear(&after);
}
END_TEST

/* It would be an empty cluster, in which no child may live. */
START_TEST(recovery_fails_without_a_log_or_a_snapshot)
{
    g_autoptr(GError) error = NULL;
    ck_assert(raft_directory_empty_files(directory, &error));
    ck_assert(!raft_node_recover(directory, NULL, NULL, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "neither a log nor a snapshot"));
}
END_TEST

/* Nothing must take the directory for a server's before the state is in it. */
START_TEST(a_failed_restore_leaves_no_mark_file)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *data_dir = g_build_filename(directory, "new", NULL);
    g_autofree char *files = g_build_filename(data_dir, "raft", NULL);
    g_autofree char *mark = g_build_filename(data_dir, "raft.mark", NULL);
    struct raft_node_restore restore = {
        .id = 1, .raft = address, .http = address, .records = (const uint8_t *)"", .size = 0};
    ck_assert_int_eq(g_mkdir(data_dir, 0700), 0);
    ck_assert(g_file_set_contents(files, "no folder", -1, NULL));
    ck_assert(!raft_node_restore(data_dir, &restore, &error));
    ck_assert(!g_file_test(mark, G_FILE_TEST_EXISTS));
}
END_TEST

TCase *damage_tests(void)
{
    TCase *damage = tcase_create("damage");
    tcase_set_timeout(damage, 60);
    tcase_add_checked_fixture(damage, set_up, tear_down);
    tcase_add_test(damage, the_log_of_a_killed_server_is_intact_and_loads);
    tcase_add_loop_test(damage, each_kind_of_damage_is_found, 0, G_N_ELEMENTS(kinds));
    tcase_add_test(damage, an_unused_segment_without_a_format_number_is_damaged);
    tcase_add_test(damage, a_lost_term_and_vote_is_found_with_and_without_a_log);
    tcase_add_loop_test(damage, a_damaged_snapshot_is_found, 0, 2);
    tcase_add_test(damage, the_size_of_a_snapshots_content_is_checked);
    tcase_add_test(damage, an_installation_that_was_interrupted_is_finished);
    tcase_add_test(damage, a_log_older_than_its_snapshot_is_damaged_unless_installing);
    tcase_add_test(damage, a_transient_error_is_not_reported_as_damage);
    tcase_add_test(damage, moving_damaged_files_aside_is_complete_and_idempotent);
    tcase_add_test(damage, a_recovered_server_is_the_only_one_and_has_all_that_its_log_held);
    tcase_add_test(damage, recovery_fails_without_a_log_or_a_snapshot);
    tcase_add_test(damage, a_failed_restore_leaves_no_mark_file);
    return damage;
}
