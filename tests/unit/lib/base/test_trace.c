/* test_trace.c — the rings, and what processes of the test's own write on a signal. */
#include "lib/base/log/log.h"
#include "lib/base/log/trace.h"

#include <assert.h>
#include <check.h>
#include <fcntl.h>
#include <glib.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

static bool keep(const char *line, size_t size, void *lines)
{
    g_assert(size <= TRACE_LINE_SIZE && line[size - 1] == '\n');
    const char *text = (const char *)memchr(line, ' ', size) + 1; /* after the time */
    g_ptr_array_add(lines, g_strndup(text, (size_t)(line + size - 1 - text)));
    return true;
}

static GPtrArray *read_lines(void)
{
    GPtrArray *lines = g_ptr_array_new_with_free_func(g_free);
    trace_read(keep, lines);
    return lines;
}

START_TEST(each_topic_keeps_its_newest_lines_in_order)
{
    trace_record(TRACE_LEASE, "n1 lost");
    for (int i = 0; i < 1000 + TRACE_LINES; i++)
        trace_record(TRACE_CHILD, "%d", i);
    g_autoptr(GPtrArray) lines = read_lines();
    ck_assert_uint_eq(lines->len, 1 + TRACE_LINES);
    ck_assert_str_eq(lines->pdata[0], "lease n1 lost");
    for (int i = 0; i < TRACE_LINES; i++) {
        g_autofree char *wanted = g_strdup_printf("child %d", 1000 + i);
        ck_assert_str_eq(lines->pdata[1 + i], wanted);
    }
}
END_TEST

/* Each line repeats one letter, and is too long. */
static void *write_letters(void *over)
{
    char text[2 * TRACE_LINE_SIZE] = "";
    for (unsigned i = 0; !g_atomic_int_get((int *)over); i++) {
        memset(text, 'a' + (int)(i % 26), sizeof text - 1);
        trace_record(TRACE_CHILD, "%s", text);
    }
    return NULL;
}

START_TEST(a_reader_beside_a_writer_sees_lines_cut_but_never_mixed)
{
    int over = 0;
    GThread *writer = g_thread_new("writer", write_letters, &over);
    for (unsigned seen = 0; seen < 200000;) {
        g_autoptr(GPtrArray) lines = read_lines();
        for (guint i = 0; i < lines->len; i++, seen++) {
            const char *text = (char *)lines->pdata[i] + strlen("child ");
            if (text[strspn(text, (char[]){text[0], '\0'})] != '\0')
                ck_abort_msg("mixed: %s", text);
        }
    }
    g_atomic_int_set(&over, 1);
    g_thread_join(writer);
}
END_TEST

/* ---- signals */

static char output[4096];
static volatile char *forbidden;
static struct sigaction former = {.sa_handler = SIG_DFL}; /* for SIGSEGV */

/* Runs `act` in a process that has a trace. Returns its status as a shell shows it. */
static int run(void (*act)(void))
{
    int ends[2], status;
    ck_assert_int_eq(pipe(ends), 0);
    pid_t pid = fork();
    if (pid == 0) {
        prctl(PR_SET_DUMPABLE, 0);
        dup2(ends[1], STDERR_FILENO);
        sigaction(SIGSEGV, &former, NULL);
        signal(SIGABRT, SIG_DFL);
        log_start("test");
        trace_record(TRACE_CHILD, "web running");
        act();
        log_flush();
        _exit(0);
    }
    close(ends[1]);
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert_int_ge(read(ends[0], output, sizeof output - 1), 0);
    close(ends[0]);
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

static void ask(void)
{
    raise(SIGUSR2);
}

static void fail_assertion(void)
{
    assert(getpid() == 0);
}

static void get_killed(void)
{
    kill(getpid(), SIGSEGV);
}

static void fault(void)
{
    forbidden = mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    *forbidden = 1;
}

static const struct {
    void (*act)(void);
    const char *title;
    int status;
} occasions[] = {{ask, "on SIGUSR2:\n", 0},
                 {fail_assertion, "on SIGABRT:\n", 128 + SIGABRT},
                 {get_killed, "on SIGSEGV:\n", 128 + SIGSEGV},
                 {fault, "on SIGSEGV:\n", 128 + SIGSEGV}};

START_TEST(a_signal_writes_the_trace_and_a_crash_keeps_its_status)
{
    ck_assert_int_eq(run(occasions[_i].act), occasions[_i].status);
    ck_assert_ptr_nonnull(strstr(output, occasions[_i].title));
    ck_assert(
        g_regex_match_simple(" child web running\n\\S+ test info: end of trace\n$", output, 0, 0));
}
END_TEST

static void report_as_a_sanitizer(int number, siginfo_t *details, void *context)
{
    (void)number, (void)context;
    _exit(details->si_code == SEGV_ACCERR && details->si_addr == forbidden ? 42 : 1);
}

START_TEST(a_former_handler_still_gets_the_fault_with_its_address)
{
    former = (struct sigaction){.sa_sigaction = report_as_a_sanitizer, .sa_flags = SA_SIGINFO};
    ck_assert_int_eq(run(fault), 42);
    ck_assert_ptr_nonnull(strstr(output, "web running"));
}
END_TEST

static void fork_and_fault(void)
{
    int status;
    if (fork() == 0) fault();
    _exit(wait(&status) > 0 ? WTERMSIG(status) : 0);
}

START_TEST(a_forked_process_does_not_write_its_parents_trace)
{
    ck_assert_int_eq(run(fork_and_fault), SIGSEGV);
    ck_assert_str_eq(output, "");
}
END_TEST

static void fill_stderr_and_fault(void)
{
    fcntl(STDERR_FILENO, F_SETFL, O_NONBLOCK);
    while (write(STDERR_FILENO, output, sizeof output) > 0) {}
    fcntl(STDERR_FILENO, F_SETFL, 0);
    fault();
}

START_TEST(a_crash_ends_the_process_although_nobody_reads_its_log)
{
    ck_assert_int_eq(run(fill_stderr_and_fault), 128 + SIGSEGV);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("trace");
    TCase *tests = tcase_create("trace");
    tcase_add_test(tests, each_topic_keeps_its_newest_lines_in_order);
    tcase_add_test(tests, a_reader_beside_a_writer_sees_lines_cut_but_never_mixed);
    tcase_add_loop_test(tests, a_signal_writes_the_trace_and_a_crash_keeps_its_status, 0,
                        G_N_ELEMENTS(occasions));
    tcase_add_test(tests, a_former_handler_still_gets_the_fault_with_its_address);
    tcase_add_test(tests, a_forked_process_does_not_write_its_parents_trace);
    tcase_add_test(tests, a_crash_ends_the_process_although_nobody_reads_its_log);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_set_fork_status(runner, CK_FORK); /* each test begins with empty rings */
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
