#include "agent/launch/launch.h"
#include "agent/users/account.h"
#include "agent/users/uid_claims.h"
#include "lib/base/files/folder.h"
#include "lib/model/spec/isolation.h"
#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"
#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

static char *directory;
static struct launch *launch;
static struct start_failure failure;
static Brood__ChildStatus status;

static void set_up(void)
{
    directory = g_dir_make_tmp("brood-launch-XXXXXX", NULL);
    launch = launch_new("n1", directory, NULL, PORT_RANGE_DEFAULT, false);
    brood__child_status__init(&status);
    status.incarnation = 2;
}

static void tear_down(void)
{
    launch_free(launch);
    ck_assert(folder_remove(directory, NULL));
    g_free(directory);
}

/* The number that a child with one free port gets. */
static unsigned choose(const char *words)
{
    Brood__Assignment *assignment = assignment_of(words, 1);
    Brood__PortEntry **ports = launch_choose_ports(launch, assignment->spec, &status, &failure);
    ck_assert_ptr_nonnull(ports);
    unsigned number = ports[0]->value;
    launch_free_ports(ports, assignment->spec->n_ports);
    brood__assignment__free_unpacked(assignment, NULL);
    return number;
}

START_TEST(a_free_port_is_not_given_twice)
{
    unsigned one = choose("web port=http");
    ck_assert_uint_ge(one, 20000);
    ck_assert_uint_lt(one, 32000);
    for (int i = 0; i < 50; i++) {
        g_autofree char *words = g_strdup_printf("other%d port=http", i);
        ck_assert_uint_ne(choose(words), one);
    }
}
END_TEST

START_TEST(a_port_is_kept_over_restarts_and_given_back_at_the_end)
{
    unsigned one = choose("web port=http");
    ck_assert_uint_eq(choose("web port=http"), one); /* a start that came to nothing */
    Brood__PortEntry kept = BROOD__PORT_ENTRY__INIT;
    Brood__PortEntry *ports[] = {&kept};
    kept.key = (char *)(uintptr_t)"http";
    kept.value = one;
    status.ports = ports, status.n_ports = 1;
    ck_assert_uint_eq(choose("web port=http"), one);
    status.n_ports = 0;
    launch_return_ports(launch, "web");
    ck_assert_uint_ne(choose("web port=http"), one);
}
END_TEST

static bool is_any_port(unsigned number)
{
    return number != 0;
}

START_TEST(the_port_that_has_been_free_longest_is_chosen)
{
    static const char *const owners[] = {"a/", "ab/", "b/"};
    struct port_pool *pool = port_pool_new((struct port_range){65533, 65535}, (uint32_t)_i);
    unsigned numbers[3];
    for (size_t i = 0; i < 3; i++) {
        numbers[i] = port_pool_choose(pool, is_any_port);
        ck_assert_uint_ge(numbers[i], 65533);
        port_pool_take(pool, owners[i], numbers[i]);
    }
    ck_assert_uint_eq(port_pool_choose(pool, is_any_port), 0);
    port_pool_return(pool, "b/");
    port_pool_return(pool, "a/");
    ck_assert_uint_eq(port_pool_choose(pool, is_any_port), numbers[2]);
    ck_assert_uint_eq(port_pool_choose(pool, is_any_port), numbers[0]);
    ck_assert_uint_eq(port_pool_find(pool, "ab/"), numbers[1]);
    port_pool_free(pool);
}
END_TEST

START_TEST(a_port_range_is_two_ascending_port_numbers)
{
    static const char *const invalid[] = {"", "80", "0-9", "9-8", "1-65536", "1-2-3", "-1"};
    struct port_range range;
    for (size_t i = 0; i < G_N_ELEMENTS(invalid); i++)
        ck_assert(!port_range_parse(invalid[i], &range));
    ck_assert(port_range_parse("1-65535", &range));
    ck_assert(range.first == 1 && range.last == 65535);
}
END_TEST

START_TEST(a_port_that_something_listens_on_is_passed_over)
{
    unsigned one = choose("web port=http");
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)one)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_uint_ne(choose("web port=http"), one);
    close(fd);
}
END_TEST

START_TEST(a_port_conflict_names_the_owner_of_the_port)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(listen(fd, 1), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    Brood__Assignment *assignment = assignment_of("web port=http", 1);
    assignment->spec->ports[0]->value = ntohs(address.sin_port);
    ck_assert_ptr_null(launch_choose_ports(launch, assignment->spec, &status, &failure));
    ck_assert_int_eq(failure.class, BROOD__CHILD_STATUS__FAILURE__PORT_TAKEN);
    ck_assert(failure.retry); /* it may be given back */
    g_autofree char *beginning =
        g_strdup_printf("port %u ('http') is in use by ", ntohs(address.sin_port));
    ck_assert(g_str_has_prefix(failure.reason, beginning));
    close(fd);
    Brood__PortEntry **ports = launch_choose_ports(launch, assignment->spec, &status, &failure);
    ck_assert_ptr_nonnull(ports);
    launch_free_ports(ports, assignment->spec->n_ports);
    brood__assignment__free_unpacked(assignment, NULL);
}
END_TEST

START_TEST(a_launch_request_is_built_from_the_assignment)
{
    Brood__Assignment *assignment = assignment_of("web epoch=7 release=3 shutdown=-1", 1);
    struct launch_request request;
    ck_assert(launch_prepare(launch, assignment, &status, NULL, &request, &failure));
    ck_assert_str_eq(request.message.identity.name, "web");
    ck_assert_uint_eq(request.message.identity.epoch, 7);
    ck_assert_uint_eq(request.message.identity.incarnation, 2);
    ck_assert_str_eq(request.arguments[0], "/bin/true");
    ck_assert_uint_eq(request.message.umask, 022);
    ck_assert_int_eq(request.message.stop_signal, 15);
    ck_assert_int_eq(request.message.shutdown_ms, -1);
    ck_assert(request.message.ends_with_lease && !request.message.set_user &&
              !request.message.has_nofile);
    g_autofree char *own = g_build_filename(directory, "data", "web", NULL);
    struct stat found;
    ck_assert_int_eq(stat(own, &found), 0);
    ck_assert_uint_eq(found.st_mode & 0777, 0700);
    launch_request_clear(&request);
    brood__assignment__free_unpacked(assignment, NULL);
}
END_TEST

/* A spec may have four digits. The warden would drop that start, and never answer it. */
START_TEST(a_umask_keeps_only_its_permission_bits)
{
    Brood__Assignment *assignment = assignment_of("web", 1);
    assignment->spec->umask = g_strdup("7027");
    struct launch_request request;
    ck_assert(launch_prepare(launch, assignment, &status, NULL, &request, &failure));
    ck_assert_uint_eq(request.message.umask, 027);
    launch_request_clear(&request);
    brood__assignment__free_unpacked(assignment, NULL);
}
END_TEST

/* As who `user` is looked up, or why not. */
static char *account_text(const char *user)
{
    struct account account;
    if (!account_find(user, &account, &failure)) return g_strdup(failure.reason);
    char *text = g_strdup_printf("%s %s %s %u:%u", account.name, account.home, account.shell,
                                 account.uid, account.gid);
    account_clear(&account);
    return text;
}

START_TEST(a_user_is_a_name_or_a_number_with_or_without_a_group)
{
    static const struct {
        const char *user, *text;
    } rows[] = {
        {"root", "root /root "},
        {"0", "root /root "},
        {"root:4294967294", ":4294967294"},
        {"4000123456", "4000123456 / /bin/sh 4000123456:4000123456"},
        {"4000123456:7", "4000123456 / /bin/sh 4000123456:7"},
        {"4000123456:root", "4000123456 / /bin/sh 4000123456:0"},
        {"4294967295", "user '4294967295' does not exist"}, /* to the kernel: nobody else */
        {"root:no-such-group", "group 'no-such-group' does not exist"},
        {"no-such-user:root", "user 'no-such-user' does not exist"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
        g_autofree char *text = account_text(rows[i].user);
        ck_assert_msg(strstr(text, rows[i].text) != NULL, "%s: %s", rows[i].user, text);
    }
}
END_TEST

START_TEST(an_unknown_user_is_named_in_the_error)
{
    struct account account;
    ck_assert(!account_find("no-such-user-here", &account, &failure));
    ck_assert_int_eq(failure.class, BROOD__CHILD_STATUS__FAILURE__BAD_USER);
    ck_assert(!failure.retry);
    ck_assert_str_eq(failure.reason, "user 'no-such-user-here' does not exist");
}
END_TEST

static uint32_t used_below; /* the machine uses all lower ids */

static bool check_usage(uint32_t id, bool *is_used, GError **error)
{
    (void)error;
    *is_used = id < used_below;
    return true;
}

/* Returns 0 if the claim fails. */
static uint32_t claim(const char *owner, uint32_t uid)
{
    const struct uid_range range = {DYNAMIC_UID_FIRST, DYNAMIC_UID_COUNT};
    return uid_claim(directory, range, owner, check_usage, &uid, NULL) ? uid : 0;
}

START_TEST(a_dynamic_uid_never_gets_a_second_owner)
{
    used_below = 0;
    g_autofree char *file = g_build_filename(directory, "0", NULL);
    g_autofree char *torn = g_strdup_printf("%u cut-short-by-a-cra", DYNAMIC_UID_FIRST);
    ck_assert(g_file_set_contents(file, torn, -1, NULL));
    ck_assert_uint_eq(claim("a", DYNAMIC_UID_FIRST), DYNAMIC_UID_FIRST);
    uint32_t other = claim("b", DYNAMIC_UID_FIRST);
    ck_assert_uint_gt(other, DYNAMIC_UID_FIRST);
    ck_assert_uint_eq(claim("c", DYNAMIC_UID_FIRST + 1024), DYNAMIC_UID_FIRST + 1024);
    ck_assert_uint_eq(claim("b", DYNAMIC_UID_FIRST), other);
    ck_assert_uint_eq(claim("a", DYNAMIC_UID_FIRST), DYNAMIC_UID_FIRST);
}
END_TEST

START_TEST(an_id_that_the_machine_has_used_is_never_dynamic)
{
    used_below = DYNAMIC_UID_FIRST + 1;
    uint32_t uid = claim("a", DYNAMIC_UID_FIRST);
    ck_assert_uint_gt(uid, DYNAMIC_UID_FIRST);
    used_below = 0;
    ck_assert_uint_eq(claim("a", DYNAMIC_UID_FIRST), uid);
}
END_TEST

Suite *suite_launch(void)
{
    Suite *suite = suite_create("launch");
    TCase *orders = tcase_create("orders");
    tcase_add_checked_fixture(orders, set_up, tear_down);
    tcase_add_test(orders, a_free_port_is_not_given_twice);
    tcase_add_loop_test(orders, the_port_that_has_been_free_longest_is_chosen, 0, 4);
    tcase_add_test(orders, a_port_range_is_two_ascending_port_numbers);
    tcase_add_test(orders, a_port_is_kept_over_restarts_and_given_back_at_the_end);
    tcase_add_test(orders, a_port_that_something_listens_on_is_passed_over);
    tcase_add_test(orders, a_port_conflict_names_the_owner_of_the_port);
    tcase_add_test(orders, a_launch_request_is_built_from_the_assignment);
    tcase_add_test(orders, a_umask_keeps_only_its_permission_bits);
    tcase_add_test(orders, a_user_is_a_name_or_a_number_with_or_without_a_group);
    tcase_add_test(orders, an_unknown_user_is_named_in_the_error);
    suite_add_tcase(suite, orders);
    TCase *claims = tcase_create("claims");
    tcase_add_checked_fixture(claims, set_up, tear_down);
    tcase_set_timeout(claims, 120); /* they wait for the disk */
    tcase_add_test(claims, a_dynamic_uid_never_gets_a_second_owner);
    tcase_add_test(claims, an_id_that_the_machine_has_used_is_never_dynamic);
    suite_add_tcase(suite, claims);
    return suite;
}
