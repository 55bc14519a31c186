#include "agent/processes/port_owner.h"
#include "tests/lib/skip.h"
#include "tests/unit/agent/suites.h"
#include <arpa/inet.h>
#include <glib.h>
#include <unistd.h>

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
START_TEST(a_port_bound_on_one_address_is_neither_taken_nor_free)
{
    static const char *const hosts[] = {"127.0.0.53", "127.0.0.1", "::1"};
    unsigned number = 0;
    int fd = listen_at(hosts[_i], &number);
    if (fd < 0 && hosts[_i][0] == ':') SKIP("needs IPv6");
    ck_assert_int_ge(fd, 0);
    ck_assert(!port_is_taken(number));
    ck_assert(!port_is_bindable(number));
    ck_assert(!port_is_free(number));
    close(fd);
    ck_assert(port_is_bindable(number));
}
END_TEST

START_TEST(the_owner_of_a_port_is_found)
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

Suite *suite_port_owner(void)
{
    Suite *suite = suite_create("port_owner");
    TCase *all = tcase_create("all");
    tcase_set_timeout(all, 60);
    tcase_add_loop_test(all, a_port_bound_on_one_address_is_neither_taken_nor_free, 0, 3);
    tcase_add_test(all, the_owner_of_a_port_is_found);
    suite_add_tcase(suite, all);
    return suite;
}
