#include "agent/launch/launch.h"
#include "agent/life/decide/start_failure.h"
#include "lib/base/files/interpreter.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>
#include <glib/gstdio.h>
#include <unistd.h>

START_TEST(a_missing_script_interpreter_is_diagnosed)
{
    g_autofree char *path = NULL;
    int fd = g_file_open_tmp("brood-script-XXXXXX", &path, NULL);
    ck_assert_int_ge(fd, 0);
    close(fd);
    ck_assert_ptr_null(interpreter_find_missing("/", path)); /* it is empty */
    ck_assert(g_file_set_contents(path, "#! /no/such/python -u\nx\n", -1, NULL));
    g_autofree char *missing = interpreter_find_missing("/", path);
    ck_assert_str_eq(missing, "needs the interpreter '/no/such/python', which does not exist");
    ck_assert(g_file_set_contents(path, "#!/bin/sh\r\nx\r\n", -1, NULL));
    g_autofree char *of_windows = interpreter_find_missing("/", path);
    ck_assert_str_eq(of_windows, "has Windows line endings (CR LF), so its interpreter is read as "
                                 "'/bin/sh\\r', which does not exist");
    ck_assert(g_file_set_contents(path, "#!/bin/sh\nx\n", -1, NULL));
    ck_assert_ptr_null(interpreter_find_missing("/", path));
    g_unlink(path);
    ck_assert_ptr_null(interpreter_find_missing("/", path));
}
END_TEST

START_TEST(a_command_cannot_make_the_agent_read_from_its_pipes)
{
    char text[] = "#!/no/such\n";
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_eq(write(ends[1], text, sizeof text), sizeof text);
    close(ends[1]);
    g_autofree char *path = g_strdup_printf("/proc/self/fd/%d", ends[0]);
    ck_assert_ptr_null(interpreter_find_missing("/", path));
    ck_assert_int_eq(read(ends[0], text, sizeof text), sizeof text);
    close(ends[0]);
}
END_TEST

START_TEST(a_refused_rlimit_is_reported_with_the_maximum_of_the_node)
{
    Brood__Limits limits = BROOD__LIMITS__INIT;
    ck_assert_ptr_null(launch_find_refused_limit(NULL));
    ck_assert_ptr_null(launch_find_refused_limit(&limits));
    limits.has_nofile = TRUE;
    limits.nofile = 16;
    ck_assert_ptr_null(launch_find_refused_limit(&limits));
    limits.nofile = UINT64_MAX - 1;
    g_autofree char *refused = launch_find_refused_limit(&limits);
    ck_assert(g_str_has_prefix(refused,
                               "limits.nofile is 18446744073709551614, which exceeds this node"));
}
END_TEST

START_TEST(a_forking_daemon_is_not_started_without_cgroups)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    Brood__Process process = BROOD__PROCESS__INIT;
    struct start_failure failure;
    ck_assert(!start_failure_of_node(&spec, true, &failure));
    spec.process = &process;
    process.has_forking = process.forking = TRUE;
    ck_assert(!start_failure_of_node(&spec, false, &failure));
    ck_assert(start_failure_of_node(&spec, true, &failure));
    ck_assert(!failure.retry && strstr(failure.reason, "requires cgroups") != NULL);
}
END_TEST

Suite *suite_start_diagnosis(void)
{
    Suite *suite = suite_create("start_diagnosis");
    TCase *all = tcase_create("all");
    tcase_set_timeout(all, 60);
    tcase_add_test(all, a_missing_script_interpreter_is_diagnosed);
    tcase_add_test(all, a_command_cannot_make_the_agent_read_from_its_pipes);
    tcase_add_test(all, a_refused_rlimit_is_reported_with_the_maximum_of_the_node);
    tcase_add_test(all, a_forking_daemon_is_not_started_without_cgroups);
    suite_add_tcase(suite, all);
    return suite;
}
