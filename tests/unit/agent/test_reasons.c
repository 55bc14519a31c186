/* What is said of an end: its class, and words that help. */
#include "agent/decide/exit_reason.h"
#include "agent/decide/http_answer.h"
#include "agent/decide/supervisor_child.h"
#include "agent/port_owner.h"
#include "agent/start_diagnosis.h"
#include "tests/unit/agent/suites.h"
#include <arpa/inet.h>
#include <glib/gstdio.h>
#include <netinet/in.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

START_TEST(each_end_has_its_class_and_says_what_helps)
{
    Brood__Limits limits = BROOD__LIMITS__INIT;
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    limits.memory_bytes = 256 * 1024 * 1024;
    spec.limits = &limits;
    static const struct {
        struct child_exit exit;
        Brood__ChildStatus__Failure class;
        const char *reason;
    } rows[] = {
        {{.known = false}, BROOD__CHILD_STATUS__FAILURE__CRASH, "ended while its agent was away"},
        {{.known = true, .started = true, .code = 3},
         BROOD__CHILD_STATUS__FAILURE__CRASH,
         "exit code 3"},
        {{.known = true, .started = true, .code = 3, .last_words = "no database"},
         BROOD__CHILD_STATUS__FAILURE__CRASH,
         "exit code 3: no database"},
        {{.known = true,
          .started = true,
          .code = 127,
          .last_words = "/usr/bin/env: ‘python3\\r’: No such file or directory"},
         BROOD__CHILD_STATUS__FAILURE__CRASH,
         "exit code 127: /usr/bin/env: ‘python3\\r’: No such file or directory (its lines end as "
         "on Windows)"},
        {{.known = true, .started = true, .code = 0, .last_words = "bye"},
         BROOD__CHILD_STATUS__FAILURE__CRASH,
         "exit code 0"},
        {{.known = true, .started = true, .code = -1, .signal = SIGABRT, .last_words = "x > 0"},
         BROOD__CHILD_STATUS__FAILURE__CRASH,
         "killed by SIGABRT: x > 0"},
        {{.known = true, .started = true, .code = -1, .signal = SIGKILL, .last_words = "ready"},
         BROOD__CHILD_STATUS__FAILURE__CRASH,
         "killed by SIGKILL"},
        {{.known = true, .started = true, .code = -1, .signal = SIGKILL, .oom = WARDEN_OOM_LIMIT},
         BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY,
         "out of memory: limit 256 MiB"},
        {{.known = true, .started = true, .code = 137, .oom = WARDEN_OOM_LIMIT},
         BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY,
         "out of memory: limit 256 MiB"},
        {{.known = true, .started = true, .code = -1, .signal = SIGKILL, .oom = WARDEN_OOM_MACHINE},
         BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY,
         "out of memory: its node had none left (its own limit of 256 MiB was not reached)"},
        {{.known = true,
          .started = true,
          .code = 1,
          .taken_port = "port 80 ('http') is taken by pid 7 (nginx)",
          .last_words = "bind: Address already in use"},
         BROOD__CHILD_STATUS__FAILURE__PORT_TAKEN,
         "exit code 1 (port 80 ('http') is taken by pid 7 (nginx)): bind: Address already in use"},
        {{.known = true,
          .started = true,
          .code = 1,
          .taken_port = "port 80 ('http') is taken by pid 7 (nginx)",
          .last_words = "no database"},
         BROOD__CHILD_STATUS__FAILURE__CRASH,
         "exit code 1 (port 80 ('http') is taken by pid 7 (nginx)): no database"},
        {{.known = true, .started = true, .code = 1, .oom = WARDEN_OOM_LIMIT},
         BROOD__CHILD_STATUS__FAILURE__CRASH,
         "exit code 1 (a process of it had been killed: out of memory: limit 256 MiB)"},
        {{.known = true, .started = true, .code = -1, .signal = SIGKILL, .fenced = true},
         BROOD__CHILD_STATUS__FAILURE__FENCED,
         "the node's lease ended"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
        Brood__ChildStatus__Failure class;
        g_autofree char *reason = exit_reason(&spec, &rows[i].exit, &class);
        ck_assert_str_eq(reason, rows[i].reason);
        ck_assert_int_eq(class, rows[i].class);
    }
}
END_TEST

START_TEST(limits_are_told_with_what_puts_them_in_force)
{
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    const uint8_t limits[] = {WARDEN_CGROUP1, WARDEN_NO_FORCE, WARDEN_UNLIMITED};
    limits_in_force_set(&status, limits);
    ck_assert_uint_eq(status.n_limits_in_force, 2);
    ck_assert_str_eq(status.limits_in_force[0], "memory:cgroup1");
    ck_assert_str_eq(status.limits_in_force[1], "cpu:none");
    limits_in_force_set(&status, (const uint8_t[]){0, WARDEN_CGROUP2, WARDEN_RLIMIT});
    ck_assert_str_eq(status.limits_in_force[0], "cpu:cgroup2");
    ck_assert_str_eq(status.limits_in_force[1], "pids:rlimit");
    limits_in_force_clear(&status);
    ck_assert_uint_eq(status.n_limits_in_force, 0);
}
END_TEST

START_TEST(a_script_whose_interpreter_is_missing_says_so)
{
    g_autofree char *path = NULL;
    int fd = g_file_open_tmp("brood-script-XXXXXX", &path, NULL);
    ck_assert_int_ge(fd, 0);
    close(fd);
    ck_assert_ptr_null(interpreter_missing(path)); /* it is empty */
    ck_assert(g_file_set_contents(path, "#! /no/such/python -u\nx\n", -1, NULL));
    g_autofree char *missing = interpreter_missing(path);
    ck_assert_str_eq(missing, "needs the interpreter '/no/such/python', which does not exist");
    ck_assert(g_file_set_contents(path, "#!/bin/sh\r\nx\r\n", -1, NULL));
    g_autofree char *of_windows = interpreter_missing(path);
    ck_assert_str_eq(of_windows, "has lines that end as on Windows (CR LF): its interpreter would "
                                 "be '/bin/sh\\r', which does not exist");
    ck_assert(g_file_set_contents(path, "#!/bin/sh\nx\n", -1, NULL));
    ck_assert_ptr_null(interpreter_missing(path));
    g_unlink(path);
    ck_assert_ptr_null(interpreter_missing(path));
}
END_TEST

static const struct {
    const char *answer, *words;
} pages[] = {
    {"HTTP/1.1 503 No\r\n\r\nthe replica is\r\n300 s behind\r\n", "the replica is  300 s behind"},
    {"HTTP/1.1 503 No\r\nTransfer-Encoding: Chunked\r\n\r\n6;x=y\r\nbehind\r\n0\r\n\r\n", "behind"},
    {"HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\nffffffffff\r\nbe", "be"},
    {"HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\nff", NULL},
    {"HTTP/1.1 503 No\r\nContent-Encoding: gzip\r\n\r\nbehind", NULL},
    {"HTTP/1.1 503 No\r\n\r\n \n<html>behind", NULL},
    {"HTTP/1.1 503 No\r\n\r\n", NULL},
    {"HTTP/1.1 503 No\r\n", NULL},
};

START_TEST(a_page_that_a_person_can_read_is_part_of_the_reason)
{
    struct http_answer answer = {.size = 0};
    unsigned status = 0;
    http_answer_add(&answer, "HTTP", 4);
    ck_assert(!http_answer_has_status(&answer, &status));
    http_answer_add(&answer, pages[_i].answer + 4, strlen(pages[_i].answer) - 4);
    ck_assert(http_answer_has_status(&answer, &status));
    ck_assert_uint_eq(status, 503);
    g_autofree char *words = http_answer_words(&answer);
    ck_assert_pstr_eq(words, pages[_i].words);
    g_autofree char *long_page = g_strnfill(2 * HTTP_ANSWER_BYTES, 'x');
    http_answer_add(&answer, long_page, strlen(long_page));
    ck_assert(http_answer_is_full(&answer));
}
END_TEST

/* Listens at a port that is free everywhere; -1: this machine has no such address. */
static int listen_at(const char *host, unsigned *number)
{
    for (int i = 0; i < 100; i++) {
        struct sockaddr_storage address = {0};
        socklen_t size = sizeof address;
        struct sockaddr_in *four = (struct sockaddr_in *)&address;
        struct sockaddr_in6 *six = (struct sockaddr_in6 *)&address;
        bool is_ip4 = inet_pton(AF_INET, host, &four->sin_addr) == 1;
        if (!is_ip4) inet_pton(AF_INET6, host, &six->sin6_addr);
        address.ss_family = is_ip4 ? AF_INET : AF_INET6;
        int fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd < 0 || bind(fd, (struct sockaddr *)&address, size) != 0) return -1;
        ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &size), 0);
        *number = ntohs(four->sin_port); /* in both at one place */
        close(fd);
        if (!port_is_free(*number)) continue;
        fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (bind(fd, (struct sockaddr *)&address, size) == 0 && listen(fd, 1) == 0) return fd;
        close(fd);
    }
    ck_abort_msg("no port is free everywhere");
}

/* It is none that brood picks, but does not keep a child from its own address. */
START_TEST(a_port_that_is_had_at_one_address_is_not_taken)
{
    static const char *const hosts[] = {"127.0.0.53", "127.0.0.1", "::1"};
    unsigned number = 0;
    int fd = listen_at(hosts[_i], &number);
    if (fd < 0) return;
    ck_assert(!port_is_taken(number));
    ck_assert(!port_is_whole(number));
    ck_assert(!port_is_free(number));
    close(fd);
    ck_assert(port_is_whole(number));
}
END_TEST

START_TEST(a_limit_that_the_node_does_not_allow_is_named_with_what_it_does)
{
    Brood__Limits limits = BROOD__LIMITS__INIT;
    ck_assert_ptr_null(refused_limit(NULL));
    ck_assert_ptr_null(refused_limit(&limits));
    limits.has_nofile = TRUE;
    limits.nofile = 16;
    ck_assert_ptr_null(refused_limit(&limits));
    limits.nofile = UINT64_MAX - 1;
    g_autofree char *refused = refused_limit(&limits);
    ck_assert(g_str_has_prefix(refused, "limits.nofile is 18446744073709551614, and this node "));
}
END_TEST

START_TEST(who_has_a_port_is_found)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(listen(fd, 1), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    unsigned number = ntohs(address.sin_port);
    ck_assert(port_is_taken(number));
    ck_assert(!port_is_free(number));
    struct port_owners *owners = port_owners_new();
    g_autofree char *owner = port_owners_describe(owners, number);
    port_owners_free(owners);
    g_autofree char *expected = g_strdup_printf("pid %d (", getpid());
    ck_assert_msg(strstr(owner, expected) != NULL || getenv("BROOD_NAME") != NULL, "%s", owner);
    close(fd);
    ck_assert(!port_is_taken(number));
}
END_TEST

Suite *suite_reasons(void)
{
    Suite *suite = suite_create("reasons");
    TCase *ends = tcase_create("ends");
    tcase_set_timeout(ends, 60);
    tcase_add_test(ends, each_end_has_its_class_and_says_what_helps);
    tcase_add_test(ends, limits_are_told_with_what_puts_them_in_force);
    tcase_add_test(ends, a_script_whose_interpreter_is_missing_says_so);
    tcase_add_loop_test(ends, a_page_that_a_person_can_read_is_part_of_the_reason, 0,
                        (int)G_N_ELEMENTS(pages));
    tcase_add_test(ends, a_limit_that_the_node_does_not_allow_is_named_with_what_it_does);
    tcase_add_test(ends, who_has_a_port_is_found);
    tcase_add_loop_test(ends, a_port_that_is_had_at_one_address_is_not_taken, 0, 3);
    suite_add_tcase(suite, ends);
    return suite;
}
