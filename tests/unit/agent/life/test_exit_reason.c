/* What is said of an end: its class, and words that help. */
#include "agent/life/decide/exit_reason.h"
#include "agent/life/decide/manager_child.h"
#include "tests/unit/agent/suites.h"
#include <signal.h>

static const struct {
    struct child_exit exit;
    Brood__ChildStatus__Failure class;
    const char *reason;
} rows[] = {
    {{.known = false},
     BROOD__CHILD_STATUS__FAILURE__INTERRUPTED,
     "interrupted by a failure of the node's warden or agent"},
    {{.known = true, .started = true, .code = 3},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "exited with code 3"},
    {{.known = true, .started = true, .code = 3, .error_line = "no database"},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "exited with code 3: no database"},
    {{.known = true,
      .started = true,
      .code = 127,
      .error_line = "/usr/bin/env: ‘python3\\r’: No such file or directory"},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "exited with code 127: /usr/bin/env: ‘python3\\r’: No such file or directory (the script has "
     "Windows line endings)"},
    {{.known = true, .started = true, .code = 0, .error_line = "bye"},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "exited with code 0"},
    {{.known = true, .started = true, .code = -1, .signal = SIGABRT, .error_line = "x > 0"},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "killed by signal SIGABRT: x > 0"},
    {{.known = true, .started = true, .code = -1, .signal = SIGKILL, .error_line = "ready"},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "killed by signal SIGKILL"},
    {{.known = true, .started = true, .code = -1, .signal = SIGKILL, .oom = WARDEN_OOM_LIMIT},
     BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY,
     "out of memory: reached the limit of 256 MiB"},
    {{.known = true, .started = true, .code = 137, .oom = WARDEN_OOM_LIMIT},
     BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY,
     "out of memory: reached the limit of 256 MiB"},
    {{.known = true, .started = true, .code = -1, .signal = SIGKILL, .oom = WARDEN_OOM_MACHINE},
     BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY,
     "out of memory: the node ran out of memory (the child's limit of 256 MiB was not reached)"},
    {{.known = true,
      .started = true,
      .code = 1,
      .taken_port = "port 80 ('http') is in use by pid 7 (nginx)",
      .error_line = "bind: Address already in use"},
     BROOD__CHILD_STATUS__FAILURE__PORT_TAKEN,
     "exited with code 1 (port 80 ('http') is in use by pid 7 (nginx)): bind: Address already in "
     "use"},
    {{.known = true,
      .started = true,
      .code = 1,
      .taken_port = "port 80 ('http') is in use by pid 7 (nginx)",
      .error_line = "no database"},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "exited with code 1 (port 80 ('http') is in use by pid 7 (nginx)): no database"},
    {{.known = true, .started = true, .code = 1, .oom = WARDEN_OOM_LIMIT},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "exited with code 1 (one of its processes was killed earlier: out of memory: reached the "
     "limit of 256 MiB)"},
    {{.known = true,
      .started = true,
      .code = -1,
      .signal = SIGKILL,
      .oom = WARDEN_OOM_LIMIT,
      .has_outlived_oom = true},
     BROOD__CHILD_STATUS__FAILURE__CRASH,
     "killed by signal SIGKILL (one of its processes was killed earlier: out of memory: reached "
     "the limit "
     "of 256 MiB)"},
    {{.known = true, .started = true, .code = -1, .signal = SIGKILL, .fenced = true},
     BROOD__CHILD_STATUS__FAILURE__FENCED,
     "the node's lease expired"},
};

START_TEST(each_exit_maps_to_a_failure_class_and_reason)
{
    Brood__Limits limits = BROOD__LIMITS__INIT;
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    limits.memory_bytes = 256 * 1024 * 1024;
    spec.limits = &limits;
    for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
        Brood__ChildStatus__Failure class;
        g_autofree char *reason = exit_reason(&spec, &rows[i].exit, &class);
        ck_assert_str_eq(reason, rows[i].reason);
        ck_assert_int_eq(class, rows[i].class);
    }
}
END_TEST

START_TEST(a_child_without_a_limit_can_be_out_of_memory)
{
    const Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    struct child_exit exit = {
        .known = true, .started = true, .code = -1, .signal = SIGKILL, .oom = WARDEN_OOM_MACHINE};
    Brood__ChildStatus__Failure class;
    g_autofree char *of_node = exit_reason(&spec, &exit, &class);
    ck_assert_str_eq(of_node,
                     "out of memory: the node ran out of memory (the child has no memory limit)");
    ck_assert_int_eq(class, BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY);
    exit.oom = WARDEN_OOM_LIMIT;
    g_autofree char *of_cgroup = exit_reason(&spec, &exit, &class);
    ck_assert_str_eq(of_cgroup,
                     "out of memory: reached a cgroup limit that is not set in the spec");
}
END_TEST

START_TEST(the_status_names_the_mechanism_that_enforces_each_limit)
{
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    const uint8_t limits[] = {WARDEN_CGROUP1, WARDEN_NO_FORCE, WARDEN_UNLIMITED};
    limits_in_force_set(&status, limits);
    ck_assert_uint_eq(status.n_limits_in_force, 2);
    ck_assert_str_eq(status.limits_in_force[0], "memory:cgroup1");
    ck_assert_str_eq(status.limits_in_force[1], "cpu:none");
    limits_in_force_set(&status, (const uint8_t[]){0, WARDEN_CGROUP2, WARDEN_NO_FORCE});
    ck_assert_str_eq(status.limits_in_force[0], "cpu:cgroup2");
    ck_assert_str_eq(status.limits_in_force[1], "pids:none");
    limits_in_force_clear(&status);
    ck_assert_uint_eq(status.n_limits_in_force, 0);
}
END_TEST

Suite *suite_exit_reason(void)
{
    Suite *suite = suite_create("exit_reason");
    TCase *ends = tcase_create("ends");
    tcase_set_timeout(ends, 60);
    tcase_add_test(ends, each_exit_maps_to_a_failure_class_and_reason);
    tcase_add_test(ends, the_status_names_the_mechanism_that_enforces_each_limit);
    tcase_add_test(ends, a_child_without_a_limit_can_be_out_of_memory);
    suite_add_tcase(suite, ends);
    return suite;
}
