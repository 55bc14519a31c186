/* The log, against readers that stall, fail and return. Each test logs in a process of its own. */
#include "lib/base/log/log.h"

#include <assert.h>
#include <check.h>
#include <fcntl.h>
#include <glib.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#define TIME "\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d\\.\\d{3}Z"
#define FLOOD_LINES 10000 /* of 1,000 bytes: twice the queue */
#define THREADS 4

static int ends[2]; /* the test reads the first; the second is the process's stderr */

static void open_pipe(void)
{
    ck_assert_int_eq(pipe(ends), 0);
}

static void open_nonblocking_pipe(void)
{
    open_pipe();
    fcntl(ends[1], F_SETFL, O_NONBLOCK);
}

static void open_socket(void)
{
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
}

static void open_terminal(void)
{
    struct termios raw;
    ends[0] = posix_openpt(O_RDWR | O_NOCTTY);
    ck_assert_int_eq(unlockpt(ends[0]), 0);
    ends[1] = open(ptsname(ends[0]), O_WRONLY | O_NOCTTY);
    ck_assert_int_eq(tcgetattr(ends[1], &raw), 0);
    cfmakeraw(&raw);
    tcsetattr(ends[1], TCSANOW, &raw);
}

static void (*const readers[])(void) = {open_pipe, open_nonblocking_pipe, open_socket,
                                        open_terminal};

static pid_t start(void (*act)(void))
{
    pid_t pid = fork();
    if (pid == 0) {
        prctl(PR_SET_DUMPABLE, 0);
        signal(SIGABRT, SIG_DFL);
        close(ends[0]);
        dup2(ends[1], STDOUT_FILENO);
        dup2(ends[1], STDERR_FILENO);
        log_init();
        log_start("test");
        act();
        exit(0);
    }
    close(ends[1]);
    return pid;
}

/* Until the end of the file, or until what was read contains `last`. */
static char *read_until(const char *last)
{
    GString *text = g_string_new(NULL);
    char bytes[65536];
    for (ssize_t size; (size = read(ends[0], bytes, sizeof bytes)) > 0;) {
        size_t from = text->len - MIN(text->len, 100);
        g_string_append_len(text, bytes, size);
        if (last != NULL && strstr(text->str + from, last) != NULL) break;
    }
    return g_string_free(text, FALSE);
}

static int wait_for(pid_t pid, int options)
{
    int status;
    ck_assert_int_eq(waitpid(pid, &status, options), pid);
    return status;
}

static void expect_output(void (*act)(void), const char *pattern)
{
    pid_t pid = start(act);
    g_autofree char *text = read_until(NULL);
    wait_for(pid, 0);
    ck_assert_msg(g_regex_match_simple(pattern, text, 0, 0), "%s", text);
}

/* ---- the format */

static void log_each_level(void)
{
    g_debug("hidden");
    g_message("one\nline");
    g_warning("two");
    g_critical("three");
    fprintf(stderr, "%s: four\nfive\n", program_invocation_short_name);
}

START_TEST(a_line_has_a_time_a_program_and_a_level)
{
    open_pipe();
    setenv("JOURNAL_STREAM", "1:2", 1); /* inherited from before a redirection */
    expect_output(log_each_level,
                  "^" TIME " test info: one line\n" TIME " test warning: two\n" TIME
                  " test error: three\n" TIME " test error: four\n" TIME " test error: five\n$");
}
END_TEST

START_TEST(the_journal_gets_a_priority_and_no_time)
{
    struct stat status;
    open_socket();
    fstat(ends[1], &status);
    g_autofree char *stream =
        g_strdup_printf("%ju:%ju", (uintmax_t)status.st_dev, (uintmax_t)status.st_ino);
    setenv("JOURNAL_STREAM", stream, 1);
    expect_output(log_each_level,
                  "^<6>test info: one line\n<4>test warning: two\n<3>test error: three\n");
}
END_TEST

static void log_long_line(void)
{
    g_message("%9999d", 1);
    g_message("next");
}

START_TEST(a_long_line_is_truncated)
{
    open_pipe();
    expect_output(log_long_line, "^.{4095}\n" TIME " test info: next\n$");
}
END_TEST

/* ---- readers that stall */

static void flood(void)
{
    for (int i = 0; i < FLOOD_LINES; i++)
        g_message("%1000d", i);
}

static void flood_and_stay(void)
{
    flood();
    g_warning("important");
    raise(SIGSTOP);
    pause();
}

START_TEST(a_stalled_reader_does_not_block_logging_and_drops_are_counted)
{
    readers[_i]();
    pid_t pid = start(flood_and_stay);
    ck_assert(WIFSTOPPED(wait_for(pid, WUNTRACED)));
    kill(pid, SIGCONT);
    g_autofree char *text = read_until("were dropped\n");
    kill(pid, SIGKILL);
    wait_for(pid, 0);
    int number = 0, kept = 0, dropped = 0;
    char *line = strtok(text, "\n");
    for (; sscanf(line, "%*s test info: %d", &number) == 1; line = strtok(NULL, "\n"))
        ck_assert_int_eq(number, kept++);
    ck_assert(g_str_has_suffix(line, " test warning: important"));
    ck_assert_int_eq(sscanf(strtok(NULL, "\n"), "%*s test warning: %d log lines", &dropped), 1);
    ck_assert_int_eq(kept + dropped, FLOOD_LINES);
    ck_assert_int_gt(kept * 1100, LOG_QUEUE_BYTES - LOG_RESERVE_BYTES);
}
END_TEST

static void end_by_exit(void)
{
    g_message("last words");
}

static void end_by_g_error(void)
{
    g_error("last words");
}

static void end_by_g_assert(void)
{
    g_assert(false && "last words");
}

static void end_by_assert(void)
{
    assert(false && "last words");
}

static void (*const endings[])(void) = {end_by_exit, end_by_g_error, end_by_g_assert,
                                        end_by_assert};
static int ending;

START_TEST(the_last_lines_of_a_process_are_written)
{
    open_pipe();
    expect_output(endings[_i], TIME " test \\w+: .*last words");
}
END_TEST

static void fill_and_end(void)
{
    fcntl(STDERR_FILENO, F_SETFL, O_NONBLOCK);
    while (write(STDERR_FILENO, "\n", 1) > 0) {}
    fcntl(STDERR_FILENO, F_SETFL, 0);
    endings[ending]();
}

START_TEST(a_process_ends_although_nobody_reads_its_last_lines)
{
    open_pipe();
    ending = _i;
    ck_assert_int_eq(WIFSIGNALED(wait_for(start(fill_and_end), 0)), _i > 0);
}
END_TEST

static void fail_and_recover(void)
{
    int broken[2];
    if (pipe(broken) != 0) abort();
    close(broken[0]);
    dup2(broken[1], STDERR_FILENO);
    g_message("lost");
    g_message("lost too");
    log_flush();
    dup2(STDOUT_FILENO, STDERR_FILENO);
    g_message("kept");
}

START_TEST(lines_that_cannot_be_written_are_counted_and_raise_no_signal)
{
    open_pipe();
    expect_output(fail_and_recover, "(?s)^(?=.*info: kept\n)(?=.*: 2 log lines were dropped\n)");
}
END_TEST

/* ---- threads and forks */

static void *log_numbers(void *thread)
{
    for (int i = 0; i < FLOOD_LINES / 2; i++) {
        char text[1100];
        int size = snprintf(text, sizeof text, "%d %1000d", GPOINTER_TO_INT(thread), i);
        while (!log_write(LOG_LEVEL_INFO, text, (size_t)size))
            log_flush();
    }
    return NULL;
}

static void log_from_threads(void)
{
    GThread *threads[THREADS];
    for (int i = 0; i < THREADS; i++)
        threads[i] = g_thread_new("numbers", log_numbers, GINT_TO_POINTER(i));
    for (int i = 0; i < THREADS; i++)
        g_thread_join(threads[i]);
    while (!log_write(LOG_LEVEL_INFO, "done", 4))
        log_flush();
    pause();
}

START_TEST(lines_of_several_threads_stay_whole_and_in_order_as_the_queue_wraps)
{
    open_pipe();
    pid_t pid = start(log_from_threads);
    g_autofree char *text = read_until("done\n");
    kill(pid, SIGKILL);
    wait_for(pid, 0);
    int next[THREADS] = {0}, thread, number;
    for (char *line = strtok(text, "\n"); line != NULL; line = strtok(NULL, "\n"))
        if (sscanf(line, "%*s test info: %d %d", &thread, &number) == 2)
            ck_assert_int_eq(number, next[thread]++);
    for (int i = 0; i < THREADS; i++)
        ck_assert_int_eq(next[i], FLOOD_LINES / 2);
}
END_TEST

static void log_around_fork(void)
{
    g_message("before");
    if (fork() == 0) {
        g_message("child");
        log_flush(); /* as exit would, but without a sanitizer's search for the parent's threads */
        _exit(0);
    }
    wait(NULL);
}

START_TEST(a_forked_process_writes_its_own_lines_and_not_those_of_its_parent)
{
    open_pipe();
    expect_output(log_around_fork, "^(.* before\n.*: child\n|.*: child\n.* before\n)$");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log");
    TCase *tests = tcase_create("log");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_line_has_a_time_a_program_and_a_level);
    tcase_add_test(tests, the_journal_gets_a_priority_and_no_time);
    tcase_add_test(tests, a_long_line_is_truncated);
    tcase_add_loop_test(tests, a_stalled_reader_does_not_block_logging_and_drops_are_counted, 0,
                        G_N_ELEMENTS(readers));
    tcase_add_loop_test(tests, the_last_lines_of_a_process_are_written, 0, G_N_ELEMENTS(endings));
    tcase_add_loop_test(tests, a_process_ends_although_nobody_reads_its_last_lines, 0,
                        G_N_ELEMENTS(endings));
    tcase_add_test(tests, lines_that_cannot_be_written_are_counted_and_raise_no_signal);
    tcase_add_test(tests, lines_of_several_threads_stay_whole_and_in_order_as_the_queue_wraps);
    tcase_add_test(tests, a_forked_process_writes_its_own_lines_and_not_those_of_its_parent);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_set_fork_status(runner, CK_FORK);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
