#include "agent/launch/decide/environment.h"
#include "agent/life/decide/start_failure.h"
#include "tests/unit/agent/suites.h"
#include <errno.h>
#include <string.h>

static Brood__PortEntry port = BROOD__PORT_ENTRY__INIT;
static Brood__PortEntry *ports[] = {&port};
static char *command[] = {"/bin/serve", "${BROOD_PORT_HTTP_API}",
                          "a ${BROOD_NAME} ${HOME} ${BROOD_X}", "${BROOD_NAME"};
static Brood__StringEntry mode = BROOD__STRING_ENTRY__INIT;
static Brood__StringEntry path = BROOD__STRING_ENTRY__INIT;
static Brood__StringEntry forged = BROOD__STRING_ENTRY__INIT;
static Brood__StringEntry *env[] = {&mode, &path, &forged};

static char **variables(Brood__ChildSpec *spec)
{
    brood__child_spec__init(spec);
    port.key = "http-api", port.value = 31001;
    mode.key = "MODE", mode.value = "p-${BROOD_NODE}";
    path.key = "PATH", path.value = "/opt/bin";
    forged.key = "BROOD_FENCE", forged.value = "1";
    spec->name = "web-1";
    spec->command = command, spec->n_command = 4;
    spec->env = env, spec->n_env = 3;
    struct environment_facts facts = {.node = "n2",
                                      .data_dir = "/d/web-1",
                                      .release = 3,
                                      .git_sha = "9fceb02",
                                      .epoch = 812,
                                      .incarnation = 2,
                                      .ports = ports,
                                      .port_count = 1,
                                      .user = "ann",
                                      .home = "/home/ann",
                                      .shell = "/bin/bash"};
    return environment_variables(spec, &facts);
}

START_TEST(the_environment_contains_exactly_the_expected_variables)
{
    Brood__ChildSpec spec;
    g_auto(GStrv) given = variables(&spec);
    g_autofree char *text = g_strjoinv(" ", given);
    ck_assert_str_eq(text, "BROOD_NAME=web-1 BROOD_FENCE=53215234 BROOD_EPOCH=812 "
                           "BROOD_INCARNATION=2 BROOD_RELEASE=3 BROOD_GIT_SHA=9fceb02 "
                           "BROOD_NODE=n2 "
                           "BROOD_APPLICATION=web-1 BROOD_DATA_DIR=/d/web-1 "
                           "BROOD_PORT_HTTP_API=31001 LANG=C.UTF-8 PYTHONUNBUFFERED=1 "
                           "HOME=/home/ann LOGNAME=ann "
                           "USER=ann SHELL=/bin/bash MODE=p-n2 PATH=/opt/bin");
}
END_TEST

START_TEST(the_channel_descriptor_is_passed_in_the_environment)
{
    Brood__ChildSpec spec;
    g_auto(GStrv) without = variables(&spec);
    ck_assert_ptr_null(g_environ_getenv(without, "BROOD_CHANNEL_FD"));
    spec.channel = true;
    struct environment_facts facts = {.node = "n2", .data_dir = "/d/web-1"};
    g_auto(GStrv) with = environment_variables(&spec, &facts);
    ck_assert_str_eq(g_environ_getenv(with, "BROOD_CHANNEL_FD"), "3");
}
END_TEST

static const struct {
    char *name, *node, *replica;
} replicas[] = {
    {"my-web-12", "n2", "12"},      {"my-web-12.next", "n2", "12"},
    {"my-web-n-2", "n-2", "n-2"},   {"my-web-a.next", "a.next", "a.next"},
    {"my-web-n2.next", "n2", "n2"},
};

START_TEST(a_replica_gets_its_service_and_replica_variables)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    spec.name = replicas[_i].name, spec.service = "my-web";
    spec.command = (char *[]){"${BROOD_SERVICE}", "${BROOD_REPLICA}"}, spec.n_command = 2;
    struct environment_facts facts = {.node = replicas[_i].node, .data_dir = "/d"};
    g_auto(GStrv) given = environment_variables(&spec, &facts);
    g_auto(GStrv) arguments = environment_arguments(&spec, given);
    ck_assert_str_eq(arguments[0], "my-web");
    ck_assert_str_eq(arguments[1], replicas[_i].replica);
}
END_TEST

START_TEST(only_brood_variables_are_expanded_in_arguments)
{
    Brood__ChildSpec spec;
    g_auto(GStrv) given = variables(&spec);
    g_auto(GStrv) arguments = environment_arguments(&spec, given);
    ck_assert_str_eq(arguments[0], "/bin/serve");
    ck_assert_str_eq(arguments[1], "31001");
    ck_assert_str_eq(arguments[2], "a web-1 ${HOME} ");
    ck_assert_str_eq(arguments[3], "${BROOD_NAME");
    ck_assert_ptr_null(arguments[4]);
}
END_TEST

START_TEST(the_notify_socket_is_passed_in_the_environment)
{
    Brood__ChildSpec spec;
    Brood__StringEntry own = {PROTOBUF_C_MESSAGE_INIT(&brood__string_entry__descriptor),
                              (char *)"NOTIFY_SOCKET", (char *)"/mine"};
    Brood__StringEntry *owns[] = {&own};
    brood__child_spec__init(&spec);
    spec.name = (char *)"web";
    spec.env = owns, spec.n_env = 1;
    struct environment_facts facts = {.node = "n", .data_dir = "/d"};
    g_auto(GStrv) without = environment_variables(&spec, &facts);
    ck_assert(g_strv_contains((const char *const *)without, "NOTIFY_SOCKET=/mine"));
    facts.notify_socket = "/run/brood-notify/1";
    facts.watchdog_usec = 15000000;
    g_auto(GStrv) with = environment_variables(&spec, &facts);
    ck_assert(g_strv_contains((const char *const *)with, "NOTIFY_SOCKET=/run/brood-notify/1"));
    ck_assert(g_strv_contains((const char *const *)with, "WATCHDOG_USEC=15000000"));
    ck_assert(!g_strv_contains((const char *const *)with, "NOTIFY_SOCKET=/mine"));
}
END_TEST

Suite *suite_environment(void)
{
    Suite *suite = suite_create("environment");
    TCase *environment = tcase_create("environment");
    tcase_add_test(environment, the_environment_contains_exactly_the_expected_variables);
    tcase_add_test(environment, the_notify_socket_is_passed_in_the_environment);
    tcase_add_test(environment, the_channel_descriptor_is_passed_in_the_environment);
    tcase_add_loop_test(environment, a_replica_gets_its_service_and_replica_variables, 0,
                        G_N_ELEMENTS(replicas));
    tcase_add_test(environment, only_brood_variables_are_expanded_in_arguments);
    suite_add_tcase(suite, environment);
    return suite;
}

static struct start_failure failure(enum warden_step step, int error_number)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    char *words[] = {"/x"};
    spec.command = words, spec.n_command = 1;
    spec.user = "nobody-here", spec.cwd = "/none";
    Brood__Limits limits = BROOD__LIMITS__INIT;
    limits.has_memory_bytes = limits.has_pids = true;
    limits.memory_bytes = 4096, limits.pids = 7;
    spec.limits = &limits;
    return start_failure_from_warden(&spec, step, error_number);
}

START_TEST(each_start_error_maps_to_a_failure_class_and_reason)
{
    static const struct {
        enum warden_step step;
        int error_number;
        Brood__ChildStatus__Failure class;
        bool retry;
        const char *reason;
    } rows[] = {
        {WARDEN_STEP_EXEC, ENOENT, BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND, false,
         "command '/x' not found"},
        {WARDEN_STEP_LIMITS, EPERM, BROOD__CHILD_STATUS__FAILURE__START_FAILED, false,
         "cannot set the resource limits (memory_bytes 4096, pids 7): Operation not permitted"},
        {WARDEN_STEP_EXEC, EACCES, BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND, false,
         "cannot execute command '/x': permission denied (the file is not executable, or the "
         "user has no access to it)"},
        {WARDEN_STEP_EXEC, ENOEXEC, BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND, false,
         "cannot execute command '/x': invalid executable format (the program or its "
         "interpreter is built for "
         "another processor or system, or is damaged)"},
        {WARDEN_STEP_EXEC, ETXTBSY, BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
         "cannot execute command '/x': Text file busy"},
        {WARDEN_STEP_DIRECTORY, ENOENT, BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false,
         "cannot enter the working directory '/none': No such file or directory"},
        {WARDEN_STEP_USER, EPERM, BROOD__CHILD_STATUS__FAILURE__BAD_USER, false,
         "cannot switch to user 'nobody-here': Operation not permitted"},
        {WARDEN_STEP_CLONE, EAGAIN, BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
         "cannot create a process: Resource temporarily unavailable"},
        {WARDEN_STEP_TABLE, ENOSPC, BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
         "this node cannot run more children"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
        struct start_failure got = failure(rows[i].step, rows[i].error_number);
        ck_assert_str_eq(got.reason, rows[i].reason);
        ck_assert_int_eq(got.class, rows[i].class);
        ck_assert_int_eq(got.retry, rows[i].retry);
        ck_assert(!got.postponed);
    }
    ck_assert(failure(WARDEN_STEP_LEASE, ETIME).postponed);
    ck_assert(failure(WARDEN_STEP_TABLE, ESHUTDOWN).postponed);
}
END_TEST

START_TEST(a_long_command_is_cut_in_the_reason)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    g_autofree char *long_word = g_strnfill(5000, 'x');
    char *words[] = {long_word};
    spec.command = words, spec.n_command = 1;
    struct start_failure got = start_failure_from_warden(&spec, WARDEN_STEP_EXEC, ENOENT);
    ck_assert_uint_eq(strlen(got.reason), START_FAILURE_REASON_SIZE - 1);
}
END_TEST

Suite *suite_start_failure(void)
{
    Suite *suite = suite_create("start_failure");
    TCase *classes = tcase_create("classes");
    tcase_add_test(classes, each_start_error_maps_to_a_failure_class_and_reason);
    tcase_add_test(classes, a_long_command_is_cut_in_the_reason);
    suite_add_tcase(suite, classes);
    return suite;
}
