#include "agent/logs/log_file.h"
#include "agent/logs/log_journal.h"
#include "agent/logs/log_reader.h"
#include "agent/logs/logs.h"
#include "lib/base/clock.h"
#include "lib/base/files/folder.h"
#include "lib/model/limits.h"
#include "tests/lib/stepped_clock.h"
#include "tests/lib/timeout.h"
#include "tests/unit/agent/suites.h"
#include <fcntl.h>
#include <glib/gstdio.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

static uv_loop_t loop;
static char *directory;
static struct logs *logs;
static int out_fd, err_fd;
static Brood__LogLimits limits;

static void attach(const char *name, uint64_t epoch)
{
    int out[2], err[2];
    ck_assert_int_eq(pipe2(out, O_CLOEXEC | O_NONBLOCK), 0);
    ck_assert_int_eq(pipe2(err, O_CLOEXEC | O_NONBLOCK), 0);
    logs_attach(logs, name, epoch, 1, (int[2]){out[0], err[0]},
                &(Brood__ChildSpec){.logs = &limits});
    out_fd = out[1], err_fd = err[1];
}

static void set_up(void)
{
    directory = g_dir_make_tmp("brood-logs-XXXXXX", NULL);
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    logs = logs_open(&loop, directory, (struct logs_options){0}, NULL);
    brood__log_limits__init(&limits);
    attach("web", 5);
}

static void tear_down(void)
{
    stepped_clock_end();
    close(out_fd), close(err_fd);
    logs_close(logs);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    ck_assert(folder_remove(directory, NULL));
    g_free(directory);
}

/* Until the loop has read it all. */
static void read_pipe(int fd)
{
    for (int left = 1; left > 0;) {
        uv_run(&loop, UV_RUN_NOWAIT);
        ck_assert_int_eq(ioctl(fd, FIONREAD, &left), 0);
    }
}

/* Writes, and waits until it is in the file. */
static void write_text(int fd, const char *text)
{
    size_t size = strlen(text);
    ck_assert_int_eq(write(fd, text, size), (ssize_t)size);
    read_pipe(fd);
    while (!logs_settle(logs, "web")) {}
}

static struct log_reader *open_reader(struct log_reader_options options, uint64_t tail)
{
    g_autofree char *path = logs_child_directory(logs, "web");
    struct log_reader *reader = log_reader_new(path, &options);
    log_reader_open(reader, tail);
    return reader;
}

static GString *read_text(struct log_reader *reader)
{
    GString *text = g_string_new(NULL);
    char buffer[7]; /* small, so that parts of lines are met */
    do {
        log_reader_fill(reader);
        for (size_t size; (size = log_reader_copy(reader, buffer, sizeof buffer)) > 0;)
            g_string_append_len(text, buffer, (gssize)size);
    } while (!log_reader_is_at_end(reader));
    return text;
}

static void expect_text(struct log_reader *reader, const char *expected)
{
    g_autoptr(GString) text = read_text(reader);
    ck_assert_str_eq(text->str, expected);
}

static void expect_tail(struct log_filter filter, uint64_t tail, const char *expected)
{
    struct log_reader *reader = open_reader((struct log_reader_options){.filter = filter}, tail);
    g_autoptr(GString) text = read_text(reader);
    char buffer[100];
    if (log_reader_show_open_lines(reader))
        g_string_append_len(text, buffer, (gssize)log_reader_copy(reader, buffer, sizeof buffer));
    ck_assert_str_eq(text->str, expected);
    log_reader_free(reader);
}

static const struct log_filter both = {true, true, 0, 0, 0, 0};
static const struct log_filter only_out = {true, false, 0, 0, 0, 0};
static const struct log_filter only_err = {false, true, 0, 0, 0, 0};
static const struct log_reader_options following = {.filter = {true, true, 0, 0, 0, 0},
                                                    .follow = true};

START_TEST(streams_are_kept_in_the_order_of_arrival)
{
    write_text(out_fd, "one\n"), write_text(err_fd, "two\n"), write_text(out_fd, "three\nfour\n");
    expect_tail(both, 100, "one\ntwo\nthree\nfour\n");
    expect_tail(only_out, 100, "one\nthree\nfour\n");
    expect_tail(only_err, 100, "two\n");
}
END_TEST

START_TEST(a_tail_counts_only_lines_of_the_selected_streams)
{
    write_text(out_fd, "one\ntwo\n"), write_text(err_fd, "bad\n"), write_text(out_fd, "three\n\n");
    expect_tail(both, 2, "three\n\n");
    expect_tail(only_err, 1, "bad\n");
    expect_tail(only_out, 3, "two\nthree\n\n");
    expect_tail(both, 0, "");
}
END_TEST

START_TEST(a_line_may_come_in_parts)
{
    write_text(out_fd, "half "), write_text(out_fd, "of it"), write_text(out_fd, "\nnext\n"),
        write_text(out_fd, "open");
    expect_tail(only_out, 100, "half of it\nnext\nopen");
    expect_tail(only_out, 2, "next\nopen");
    expect_tail(only_out, 1, "open");
}
END_TEST

START_TEST(a_line_of_one_stream_is_whole_though_the_other_one_speaks_meanwhile)
{
    write_text(out_fd, "copied 3 "), write_text(err_fd, "careful\n"), write_text(out_fd, "of 4 "),
        write_text(err_fd, "slow\n");
    struct log_reader *reader = open_reader(following, 0);
    write_text(out_fd, "files\n");
    expect_text(reader, "copied 3 of 4 files\n");
    log_reader_free(reader);
    expect_tail(both, 1, "copied 3 of 4 files\n");
    expect_tail(both, 2, "slow\ncopied 3 of 4 files\n");
    expect_tail(both, 100, "careful\nslow\ncopied 3 of 4 files\n");
    expect_tail(only_err, 1, "slow\n");
}
END_TEST

START_TEST(a_partial_line_is_shown_without_mixing_streams)
{
    struct log_reader *reader = open_reader(following, 100);
    write_text(out_fd, "name? ");
    expect_text(reader, "");
    ck_assert(log_reader_show_open_lines(reader));
    expect_text(reader, "name? ");
    ck_assert(!log_reader_show_open_lines(reader));
    write_text(err_fd, "hurry\n");
    expect_text(reader, "\nhurry\n");
    write_text(out_fd, "Ada\n");
    expect_text(reader, "Ada\n");
    log_reader_free(reader);
}
END_TEST

START_TEST(each_process_begins_with_a_line_of_its_own)
{
    write_text(out_fd, "begins\nfatal");
    close(out_fd), close(err_fd);
    attach("web", 6);
    write_text(out_fd, "begins\n");
    expect_tail(both, 100, "begins\nfatal\nbegins\n");
    expect_tail(both, 2, "fatal\nbegins\n");
    expect_tail(both, 1, "begins\n");
}
END_TEST

START_TEST(a_reader_without_follow_ignores_later_output)
{
    write_text(out_fd, "one\ntwo\n");
    struct log_reader *reader = open_reader((struct log_reader_options){.filter = both}, 1);
    write_text(out_fd, "three\n");
    expect_text(reader, "two\n");
    log_reader_free(reader);
}
END_TEST

START_TEST(each_line_can_have_its_time)
{
    struct log_reader_options options = {.filter = both, .timestamps = true};
    write_text(out_fd, "one "), write_text(err_fd, "two\n"), write_text(out_fd, "more\n");
    struct log_reader *reader = open_reader(options, 100);
    g_autoptr(GString) text = read_text(reader);
    ck_assert_msg(g_regex_match_simple("^20[-0-9]{8}T[0-9:]{8}\\.[0-9]{3}Z two\n"
                                       "20[-0-9]{8}T[0-9:]{8}\\.[0-9]{3}Z one more\n$",
                                       text->str, 0, 0),
                  "%s", text->str);
    log_reader_free(reader);
}
END_TEST

START_TEST(each_line_can_name_its_process)
{
    write_text(out_fd, "one\n");
    struct log_reader *reader =
        open_reader((struct log_reader_options){.filter = both, .incarnations = true}, 100);
    expect_text(reader, "5.1 one\n");
    log_reader_free(reader);
}
END_TEST

static char *newest_file(void)
{
    return g_build_filename(directory, "web", LOG_FILE_NAME, NULL);
}

START_TEST(a_file_that_was_moved_or_removed_is_made_anew)
{
    g_autofree char *file = newest_file(), *moved = g_strconcat(file, "-old", NULL);
    struct log_reader *reader = open_reader(following, 100);
    write_text(out_fd, "one\n");
    expect_text(reader, "one\n");
    ck_assert_int_eq(g_rename(file, moved), 0);
    write_text(out_fd, "two\n");
    expect_text(reader, "two\n");
    expect_tail(both, 100, "two\n");
    ck_assert(folder_remove(directory, NULL));
    write_text(out_fd, "three\n");
    expect_text(reader, "three\n");
    expect_tail(both, 100, "three\n");
    log_reader_free(reader);
}
END_TEST

START_TEST(readers_handle_a_truncated_log_file)
{
    g_autofree char *file = newest_file();
    struct log_reader *reader = open_reader(following, 100);
    struct log_reader *slow = open_reader((struct log_reader_options){.filter = both}, 100);
    write_text(out_fd, "a long line\nanother one\n");
    expect_text(reader, "a long line\nanother one\n");
    ck_assert_int_eq(truncate(file, 0), 0);
    expect_text(slow, "");
    write_text(out_fd, "new\n");
    expect_text(reader, "new\n");
    expect_tail(both, 100, "new\n");
    log_reader_free(slow), log_reader_free(reader);
}
END_TEST

START_TEST(a_write_error_leaves_a_marker_with_the_number_of_lost_bytes)
{
    g_autofree char *path = g_build_filename(directory, "web", NULL);
    write_text(out_fd, "one\n");
    g_autofree char *moved = g_strconcat(path, "-moved", NULL);
    ck_assert_int_eq(g_rename(path, moved), 0);
    ck_assert(g_file_set_contents(path, "", 0, NULL)); /* no directory, so no file in it */
    write_text(out_fd, "lost\n"), write_text(out_fd, "lost too\n");
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(g_rename(moved, path), 0);
    write_text(out_fd, "two\n");
    struct log_reader *reader = open_reader((struct log_reader_options){.filter = only_out}, 100);
    g_autoptr(GString) text = read_text(reader);
    ck_assert_msg(
        g_regex_match_simple("^one\nbrood: about [0-9]{2} bytes of output were lost here: "
                             "Not a directory\ntwo\n$",
                             text->str, 0, 0),
        "%s", text->str);
    log_reader_free(reader);
}
END_TEST

/* A pipe that nobody reads takes no more than a disk that stands still. */
START_TEST(a_stalled_disk_blocks_neither_the_child_nor_the_loop)
{
    g_autofree char *path = g_build_filename(directory, "web", NULL), *file = newest_file();
    g_autofree char *line = g_strnfill(1000, 'x');
    char buffer[4096];
    uint64_t written = 0, end_ms = clock_boot_ms() + TEST_TIMEOUT_MS;
    line[999] = '\n';
    ck_assert_int_eq(g_mkdir(path, 0700), 0);
    ck_assert_int_eq(mkfifo(file, 0600), 0);
    int disk = open(file, O_RDWR | O_NONBLOCK | O_CLOEXEC);
    /* While the clock stands still, the child's pipe fills up and the loop keeps running. */
    stepped_clock_begin();
    while (write(out_fd, line, 1000) == 1000) {
        written += 1000;
        ck_assert_msg(written < 4 * LIMIT_OUTPUT_CHILD_BYTES, "the child gets no back pressure");
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    stepped_clock_end();
    while (written < 4 * LIMIT_OUTPUT_CHILD_BYTES) {
        ck_assert_msg(clock_boot_ms() < end_ms, "the child waits for the disk");
        if (write(out_fd, line, 1000) == 1000) written += 1000;
        else g_usleep(1000);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    /* It goes on, and the child says something once all has been taken that waited. */
    g_autoptr(GString) text = g_string_new(NULL);
    while (text->len < LIMIT_OUTPUT_CHILD_BYTES || !g_str_has_suffix(text->str, " last\n")) {
        ck_assert_msg(clock_boot_ms() < end_ms, "it does not go on");
        ssize_t size = read(disk, buffer, sizeof buffer);
        if (size > 0) g_string_append_len(text, buffer, size);
        if (size < 0 && logs_settle(logs, "web")) ck_assert_int_eq(write(out_fd, "last\n", 5), 5);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    ck_assert_uint_lt(text->len, 2 * LIMIT_OUTPUT_CHILD_BYTES);
    ck_assert_ptr_nonnull(
        strstr(text->str, "bytes of output were lost here: writes to the disk were stalled"));
    close(disk);
}
END_TEST

START_TEST(a_loss_that_is_reported_after_the_end_removes_no_output)
{
    write_text(out_fd, "kept\n");
    logs_close(logs);
    logs = logs_open(&loop, directory, (struct logs_options){0},
                     NULL); /* the next agent, which finds the process ended */
    logs_report_lost(logs, "web", 5, 1, 42);
    while (!logs_settle(logs, "web")) {}
    struct log_reader *reader = open_reader(following, 10);
    g_autoptr(GString) text = read_text(reader);
    ck_assert_msg(g_pattern_match_simple("kept\n*42 bytes*", text->str), "%s", text->str);
    log_reader_free(reader);
}
END_TEST

/* Waits until the output of loud-0 and so on is written. logs_close would wait for only so long. */
static void settle_loud(int children)
{
    logs_detach_all(logs);
    for (int i = 0; i < children; i++) {
        g_autofree char *name = g_strdup_printf("loud-%d", i);
        while (!logs_settle(logs, name)) {}
    }
}

START_TEST(short_lines_of_many_children_stay_within_the_limit_of_all)
{
    enum { CHILDREN = 100, LINES = 65536, STORED_LINE_BYTES = 26 };
    stepped_clock_begin(); /* output that has waited too long would be read and discarded */
    g_autofree char *lines = g_strnfill(LINES, '\n');
    g_autofree char *path = logs_child_directory(logs, "web"), *file = newest_file();
    ck_assert_int_eq(g_mkdir(path, 0700), 0);
    ck_assert_int_eq(mkfifo(file, 0600), 0);
    int disk = open(file, O_RDWR | O_CLOEXEC), pipes[CHILDREN][2];
    ck_assert_int_eq(write(out_fd, lines, LINES), LINES); /* the thread blocks on this */
    read_pipe(out_fd);
    for (int i = 0; i < CHILDREN; i++) {
        g_autofree char *name = g_strdup_printf("loud-%d", i);
        ck_assert_int_eq(pipe2(pipes[i], O_CLOEXEC | O_NONBLOCK), 0);
        ck_assert_int_eq(write(pipes[i][1], lines, LINES), LINES);
        logs_attach(logs, name, 1, 1, (int[2]){pipes[i][0], -1},
                    &(Brood__ChildSpec){.logs = &limits});
    }
    for (int turn = 0; turn < CHILDREN; turn++) /* each serves at least one pipe */
        uv_run(&loop, UV_RUN_NOWAIT);
    ssize_t queued = 0;
    for (int i = 0; i < CHILDREN; i++) {
        close(pipes[i][1]);
        queued += (LINES - read(pipes[i][0], lines, LINES)) * STORED_LINE_BYTES;
    }
    ck_assert_int_gt(queued, LIMIT_OUTPUT_BYTES / 2);
    ck_assert_int_le(queued, LIMIT_OUTPUT_BYTES + CHILDREN * LIMIT_OUTPUT_SHARE_BYTES);
    for (ssize_t left = LINES * STORED_LINE_BYTES; left > 0;)
        left -= read(disk, lines, LINES);
    close(disk);
    stepped_clock_end();
    settle_loud(CHILDREN);
}
END_TEST

START_TEST(a_burst_of_output_is_read_over_many_turns_and_from_every_child)
{
    enum { CHILDREN = 64, BYTES = 65536, TURN_BYTES_MAX = 1024 * 1024 };
    g_autofree char *text = g_strnfill(BYTES, 'x');
    int pipes[CHILDREN][2];
    bool was_read[CHILDREN] = {false};
    for (int i = 0; i < CHILDREN; i++) {
        g_autofree char *name = g_strdup_printf("loud-%d", i);
        ck_assert_int_eq(pipe2(pipes[i], O_CLOEXEC | O_NONBLOCK), 0);
        ck_assert_int_eq(write(pipes[i][1], text, BYTES), BYTES);
        logs_attach(logs, name, 1, 1, (int[2]){pipes[i][0], -1}, NULL);
    }
    for (int turn = 0, unread = CHILDREN; unread > 0; turn++) {
        ck_assert_msg(turn < CHILDREN, "%d children are never read", unread);
        uv_run(&loop, UV_RUN_NOWAIT);
        ssize_t turn_bytes = 0;
        for (int i = 0; i < CHILDREN; i++) {
            ssize_t refilled = write(pipes[i][1], text, BYTES);
            if (refilled <= 0) continue;
            turn_bytes += refilled;
            if (!was_read[i]) unread -= 1;
            was_read[i] = true;
        }
        ck_assert_int_le(turn_bytes, TURN_BYTES_MAX);
    }
    for (int i = 0; i < CHILDREN; i++)
        close(pipes[i][1]);
    settle_loud(CHILDREN);
}
END_TEST

START_TEST(files_are_rotated_and_read_as_one)
{
    limits.max_bytes = 60, limits.keep = 2;
    attach("web", 6);
    for (int i = 0; i < 12; i++) {
        g_autofree char *line = g_strdup_printf("line %d\n", i);
        write_text(out_fd, line);
    }
    g_autofree char *third = g_build_filename(directory, "web", LOG_FILE_NAME ".3", NULL);
    g_autofree char *second = g_build_filename(directory, "web", LOG_FILE_NAME ".2", NULL);
    ck_assert(g_file_test(second, G_FILE_TEST_EXISTS));
    ck_assert(!g_file_test(third, G_FILE_TEST_EXISTS));
    expect_tail(both, 3, "line 9\nline 10\nline 11\n");
    expect_tail(both, 1000, "line 6\nline 7\nline 8\nline 9\nline 10\nline 11\n");
}
END_TEST

START_TEST(a_follower_reads_on_over_rotations)
{
    limits.max_bytes = 60, limits.keep = 3;
    attach("web", 6);
    write_text(out_fd, "first\n");
    struct log_reader *reader = open_reader(following, 1);
    expect_text(reader, "first\n");
    g_autoptr(GString) expected = g_string_new(NULL);
    for (int i = 0; i < 5; i++) {
        g_autofree char *line = g_strdup_printf("line %d\n", i);
        write_text(out_fd, line);
        g_string_append(expected, line);
    }
    expect_text(reader, expected->str);
    expect_text(reader, "");
    log_reader_free(reader);
}
END_TEST

START_TEST(output_can_be_filtered_by_epoch)
{
    write_text(out_fd, "old\n");
    attach("web", 6);
    write_text(out_fd, "new\n");
    expect_tail((struct log_filter){true, true, 5, 0, 0, 0}, 100, "old\n");
    expect_tail((struct log_filter){true, true, 6, 0, 0, 0}, 100, "new\n");
    expect_tail((struct log_filter){true, true, 0, 6, 0, 0}, 100, "new\n");
    expect_tail((struct log_filter){true, true, 0, 0, 5, 0}, 100, "old\n");
}
END_TEST

START_TEST(an_empty_log_can_be_followed)
{
    struct log_reader *reader = open_reader(following, 100);
    expect_text(reader, "");
    write_text(out_fd, "now\n");
    expect_text(reader, "now\n");
    log_reader_free(reader);
}
END_TEST

START_TEST(long_lines_and_any_bytes_come_back_as_they_were)
{
    g_autofree char *line = g_strnfill(50000, 'x');
    memcpy(line + 100, "\r\t\x01 stdout 1.1 ", 15);
    g_autofree char *text = g_strconcat(line, "\n", NULL);
    write_text(out_fd, text);
    expect_tail(only_out, 1, text);
}
END_TEST

static void count_change(void *data)
{
    *(int *)data += 1;
}

START_TEST(the_last_output_of_a_process_is_drained_and_returned_once)
{
    write_text(err_fd, "warming up\n");
    ck_assert_int_eq(write(err_fd, "no database\n", 12), 12); /* the loop has not read it yet */
    close(err_fd);
    err_fd = -1;
    ck_assert_ptr_null(logs_error_line(logs, "web", 5, 2));
    ck_assert_ptr_null(logs_error_line(logs, "db", 5, 1));
    g_autofree char *words = logs_error_line(logs, "web", 5, 1);
    ck_assert_str_eq(words, "no database");
    ck_assert_ptr_null(logs_error_line(logs, "web", 5, 1));
    close(out_fd);
    attach("web", 6); /* the next one has none of them */
    ck_assert_ptr_null(logs_error_line(logs, "web", 6, 1));
}
END_TEST

START_TEST(a_watch_fires_only_for_its_own_child)
{
    int changes = 0;
    struct logs_watch *watch = logs_watch(logs, "web", count_change, &changes);
    struct logs_watch *other = logs_watch(logs, "db", count_change, &changes);
    write_text(out_fd, "x\n");
    uint64_t end_ms = clock_boot_ms() + TEST_TIMEOUT_MS;
    while (changes == 0) {
        ck_assert(clock_boot_ms() < end_ms);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    ck_assert_int_eq(changes, 1);
    logs_unwatch(other), logs_unwatch(watch);
    write_text(out_fd, "y\n");
    uv_run(&loop, UV_RUN_NOWAIT);
    ck_assert_int_eq(changes, 1);
}
END_TEST

static void reopen(struct logs_options options)
{
    close(out_fd), close(err_fd);
    logs_close(logs);
    logs = logs_open(&loop, directory, options, NULL);
    attach("web", 5);
}

static void expect_access(const char *name, mode_t mode, gid_t group)
{
    g_autofree char *path = g_build_filename(directory, name, NULL);
    struct stat status;
    ck_assert_int_eq(stat(path, &status), 0);
    ck_assert_uint_eq(status.st_mode & 07777, mode);
    ck_assert_uint_eq(status.st_gid, group);
}

START_TEST(a_group_can_read_existing_rotated_and_recreated_files_until_that_is_withdrawn)
{
    gid_t group = geteuid() == 0 ? 4242 : getegid();
    umask(022);
    write_text(out_fd, "before\n");
    expect_access("web/output.log", 0600, getegid());
    limits.max_bytes = 1;
    reopen((struct logs_options){.has_group = true, .group = group});
    write_text(out_fd, "after\n");
    expect_access("web/output.log.1", 0640, group);
    for (int round = 0; round < 2; round++) {
        expect_access("", 02750, group);
        expect_access("web", 02750, group);
        expect_access("web/output.log", 0640, group);
        ck_assert(folder_remove(directory, NULL));
        write_text(out_fd, "again\n");
    }
    reopen((struct logs_options){0});
    expect_access("", 0700, group);
}
END_TEST

static GAsyncQueue *entries; /* "NAME=value NAME=value " */
static GMutex journal_stall;
static int journal_is_absent;

static GLogWriterOutput record_entry(GLogLevelFlags level, const GLogField *fields, gsize count,
                                     void *data)
{
    (void)level, (void)data;
    g_mutex_lock(&journal_stall);
    g_mutex_unlock(&journal_stall);
    bool is_absent = g_atomic_int_get(&journal_is_absent);
    GString *entry = g_string_new(NULL);
    for (gsize i = 0; i < count; i++) {
        g_string_append_printf(entry, "%s=", fields[i].key);
        g_string_append_len(entry, fields[i].value, fields[i].length);
        g_string_append_c(entry, ' ');
    }
    g_async_queue_push(entries, g_string_free(entry, FALSE));
    return is_absent ? G_LOG_WRITER_UNHANDLED : G_LOG_WRITER_HANDLED;
}

static void open_with_journal(void)
{
    g_clear_pointer(&entries, g_async_queue_unref); /* of an earlier test in this process */
    entries = g_async_queue_new_full(g_free);
    reopen((struct logs_options){.journal = record_entry});
}

static void expect_entry(const char *prefix)
{
    g_autofree char *entry = g_async_queue_pop(entries);
    ck_assert_msg(g_str_has_prefix(entry, prefix), "the entry is '%.300s'", entry);
}

START_TEST(the_journal_gets_whole_lines_with_their_fields)
{
    open_with_journal();
    write_text(out_fd, "one ");
    write_text(err_fd, "oops\n");
    write_text(out_fd, "line\nno end");
    expect_entry("MESSAGE=oops PRIORITY=3 SYSLOG_IDENTIFIER=web BROOD_CHILD=web "
                 "BROOD_STREAM=stderr BROOD_EPOCH=5 BROOD_INCARNATION=1 ");
    expect_entry("MESSAGE=one line PRIORITY=6 ");
    logs_detach_all(logs);
    expect_entry("MESSAGE=no end PRIORITY=6 ");
    logs_report_lost(logs, "web", 5, 1, 7);
    expect_entry("MESSAGE=brood: about 7 bytes of output were lost here");
}
END_TEST

START_TEST(a_stalled_journal_counts_dropped_lines_and_files_stay_complete)
{
    enum { LINE_BYTES = 4096, LINES = 2 * LOG_JOURNAL_SOURCE_BYTES / LINE_BYTES };
    g_autofree char *line = g_strnfill(LINE_BYTES, 'x');
    line[LINE_BYTES - 1] = '\n';
    open_with_journal();
    g_mutex_lock(&journal_stall);
    for (int i = 0; i < LINES; i++)
        write_text(out_fd, line);
    struct log_reader *reader = open_reader((struct log_reader_options){.filter = both}, LINES);
    g_autoptr(GString) text = read_text(reader);
    log_reader_free(reader);
    ck_assert_uint_eq(text->len, LINES * LINE_BYTES);
    g_mutex_unlock(&journal_stall);
    unsigned sent = 0, dropped = 0;
    while (sent + dropped < LINES) {
        g_autofree char *entry = g_async_queue_pop(entries);
        sent += sscanf(entry, "MESSAGE=brood: %u lines of stdout", &dropped) == 0;
    }
    ck_assert_uint_gt(dropped, 0);
    ck_assert_uint_eq(sent + dropped, LINES);
}
END_TEST

START_TEST(lines_that_an_absent_journal_refused_are_reported_when_it_is_back)
{
    open_with_journal();
    g_atomic_int_set(&journal_is_absent, true);
    write_text(out_fd, "a\nb\n");
    expect_entry("MESSAGE=a ");
    g_atomic_int_set(&journal_is_absent, false);
    write_text(out_fd, "c\n");
    expect_entry("MESSAGE=c ");
    expect_entry("MESSAGE=brood: 2 lines of stdout were not sent to the journal PRIORITY=4 ");
}
END_TEST

Suite *suite_logs(void)
{
    Suite *suite = suite_create("logs");
    TCase *files = tcase_create("files");
    tcase_set_timeout(files, 60);
    tcase_add_checked_fixture(files, set_up, tear_down);
    tcase_add_test(files, streams_are_kept_in_the_order_of_arrival);
    tcase_add_test(files, a_tail_counts_only_lines_of_the_selected_streams);
    tcase_add_test(files, a_line_may_come_in_parts);
    tcase_add_test(files, a_line_of_one_stream_is_whole_though_the_other_one_speaks_meanwhile);
    tcase_add_test(files, a_partial_line_is_shown_without_mixing_streams);
    tcase_add_test(files, each_process_begins_with_a_line_of_its_own);
    tcase_add_test(files, a_reader_without_follow_ignores_later_output);
    tcase_add_test(files, each_line_can_have_its_time);
    tcase_add_test(files, each_line_can_name_its_process);
    tcase_add_test(files, a_file_that_was_moved_or_removed_is_made_anew);
    tcase_add_test(files, readers_handle_a_truncated_log_file);
    tcase_add_test(files, a_write_error_leaves_a_marker_with_the_number_of_lost_bytes);
    tcase_add_test(files, a_stalled_disk_blocks_neither_the_child_nor_the_loop);
    tcase_add_test(files, a_loss_that_is_reported_after_the_end_removes_no_output);
    tcase_add_test(files, short_lines_of_many_children_stay_within_the_limit_of_all);
    tcase_add_test(files, a_burst_of_output_is_read_over_many_turns_and_from_every_child);
    tcase_add_test(files, files_are_rotated_and_read_as_one);
    tcase_add_test(files, a_follower_reads_on_over_rotations);
    tcase_add_test(files, output_can_be_filtered_by_epoch);
    tcase_add_test(files, an_empty_log_can_be_followed);
    tcase_add_test(files, long_lines_and_any_bytes_come_back_as_they_were);
    tcase_add_test(files, the_last_output_of_a_process_is_drained_and_returned_once);
    tcase_add_test(files, a_watch_fires_only_for_its_own_child);
    tcase_add_test(files,
                   a_group_can_read_existing_rotated_and_recreated_files_until_that_is_withdrawn);
    tcase_add_test(files, the_journal_gets_whole_lines_with_their_fields);
    tcase_add_test(files, a_stalled_journal_counts_dropped_lines_and_files_stay_complete);
    tcase_add_test(files, lines_that_an_absent_journal_refused_are_reported_when_it_is_back);
    suite_add_tcase(suite, files);
    return suite;
}
