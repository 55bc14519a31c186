/* The warden's arithmetic, its table, and its checks of what an agent sends. */
#include "agent/helpers/warden/kernel/limits.h"
#include "agent/helpers/warden/kernel/node_memory.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/helpers/warden/lease_clock.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/process_table.h"
#include "agent/helpers/warden/request_check.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/kernel_text.h"
#include "lib/model/limits.h"
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

START_TEST(stop_kill_and_guard_deadlines_are_derived_from_the_lease)
{
    struct lease_clock fence = {0};
    ck_assert(lease_clock_set(&fence, 1000, 10750, 10000));
    ck_assert_uint_eq(lease_clock_kill_ms(&fence), 10000);
    ck_assert_uint_eq(lease_clock_guard_ms(&fence), 10375);
    ck_assert_uint_eq(lease_clock_stop_ms(&fence, 0), 10000);
    ck_assert_uint_eq(lease_clock_stop_ms(&fence, 1000), 9000);
    ck_assert_uint_eq(lease_clock_stop_ms(&fence, 5000), 8500); /* two kill margins at most */
    ck_assert_uint_eq(lease_clock_stop_ms(&fence, -1), 8500);
    ck_assert(lease_clock_allows(&fence, 8499, -1));
    ck_assert(!lease_clock_allows(&fence, 8500, -1));
    ck_assert(lease_clock_allows(&fence, 9999, 0));
    ck_assert(!lease_clock_allows(&fence, 10000, 0));
    ck_assert_uint_eq(lease_clock_kill_ms(&(struct lease_clock){2000, 2000}), 1800);
    ck_assert_uint_eq(lease_clock_kill_ms(&(struct lease_clock){60000, 60000}), 57000);
}
END_TEST

START_TEST(the_timeout_of_the_watchdog_follows_the_lease_within_bounds)
{
    ck_assert_int_eq(lease_clock_watchdog_s(LIMIT_LEASE_MIN_MS), 5);
    ck_assert_int_eq(lease_clock_watchdog_s(LIMIT_LEASE_DEFAULT_MS), 7);
    ck_assert_int_eq(lease_clock_watchdog_s(LIMIT_LEASE_MAX_MS), 30);
}
END_TEST

START_TEST(without_a_lease_nothing_is_allowed)
{
    struct lease_clock fence = {.lease_ms = 10000};
    ck_assert(!lease_clock_allows(&fence, 0, 0));
    ck_assert(!lease_clock_allows(&fence, 1, -1));
    ck_assert_uint_eq(lease_clock_kill_ms(&fence), 0);
}
END_TEST

START_TEST(a_lease_is_replaced_even_by_a_shorter_one)
{
    struct lease_clock fence = {0};
    ck_assert(lease_clock_set(&fence, 1000, 9000, 10000));
    ck_assert(lease_clock_set(&fence, 1001, 6000, 5000));
    ck_assert_uint_eq(lease_clock_kill_ms(&fence), 5500);
    ck_assert(lease_clock_set(&fence, 1002, LIMIT_MAINTENANCE_MS + 6000, 5000));
    ck_assert_uint_eq(lease_clock_kill_ms(&fence), LIMIT_MAINTENANCE_MS + 5500);
}
END_TEST

START_TEST(a_lease_that_no_cluster_can_grant_is_refused)
{
    struct lease_clock fence = {.end_ms = 11000, .lease_ms = 10000};
    ck_assert(!lease_clock_set(&fence, 1000, UINT64_MAX, 10000));
    ck_assert(!lease_clock_set(&fence, 1000, 750, 10000)); /* its kill would be at time 0 */
    ck_assert(!lease_clock_set(&fence, 1000, 12000, 0));
    ck_assert(!lease_clock_set(&fence, 1000, 12000, LEASE_CLOCK_MAX_MS + 1));
    ck_assert_uint_eq(fence.end_ms, 11000);
    ck_assert_uint_eq(fence.lease_ms, 10000);
}
END_TEST

START_TEST(names_are_safe_as_directories)
{
    static const char *const good[] = {
        "a",
        "web-1",
        "a.b_c",
        "0",
        "a/Key with/slash",
        "abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyzabcdefghijk"};
    static const char *const bad[] = {"",   ".", "..",  "a/",   "/a",  "a/\n", "-a",
                                      "a-", "A", "a b", "../a", "a\n", "ä"};
    char name[WARDEN_NAME_SIZE];
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        memset(name, 0, sizeof name);
        memcpy(name, good[i], strlen(good[i]));
        ck_assert_msg(request_name_is_good(name), "%s", good[i]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        memset(name, 0, sizeof name);
        memcpy(name, bad[i], strlen(bad[i]));
        ck_assert_msg(!request_name_is_good(name), "%s", bad[i]);
    }
    memset(name, 'a', sizeof name); /* no zero at its end */
    ck_assert(!request_name_is_good(name));
}
END_TEST

static uint64_t noise = 88172645463325252u;

static uint32_t next_noise(void)
{
    noise ^= noise << 13;
    noise ^= noise >> 7;
    noise ^= noise << 17;
    return (uint32_t)(noise >> 16);
}

/* Bytes of a good start, some of them changed, in a buffer of just that size: a sanitizer sees
 * every step beyond. */
START_TEST(request_validation_stays_in_bounds_on_random_input)
{
    static struct request_strings strings;
    unsigned good = 0;
    for (unsigned round = 0; round < 200000; round++) {
        struct warden_start start = {
            .header = {.kind = 1 + next_noise() % 16},
            .identity = {.name = "web"},
            .argument_count = next_noise() % 4,
            .variable_count = next_noise() % 4,
            .stop_signal = 15,
        };
        size_t size = round % 3 == 0 ? next_noise() % 600 : sizeof start + next_noise() % 12;
        start.header.size = (uint32_t)size;
        uint8_t *message = malloc(size + 1);
        for (size_t i = 0; i < size; i++)
            message[i] = next_noise() % 3 == 0 ? 0 : 'x';
        memcpy(message, &start, size < sizeof start ? size : sizeof start);
        for (uint32_t changes = next_noise() % 3; changes > 0 && size > 0; changes--)
            message[next_noise() % size] = (uint8_t)next_noise();
        message = realloc(message, size > 0 ? size : 1);
        if (request_check(message, size, &strings) == NULL) good++;
        free(message);
    }
    ck_assert_uint_gt(good, 100); /* the noise is not all nonsense */
}
END_TEST

static struct process *evicted;

static void record_eviction(struct process *process)
{
    evicted = process;
}

static struct process *add(const char *name, uint64_t epoch)
{
    struct warden_identity identity = {.epoch = epoch, .incarnation = 1};
    snprintf(identity.name, sizeof identity.name, "%s", name);
    return table_insert(&identity, record_eviction);
}

START_TEST(a_child_is_found_by_name_identity_pid_and_slot)
{
    struct process *web = add("web", 7), *db = add("db", 8);
    table_set_pid(web, 100);
    table_set_pid(db, 100 + 4096); /* the same chain */
    ck_assert_ptr_eq(table_find_name("web"), web);
    ck_assert_ptr_eq(table_find_slot(web->identity.slot), web);
    ck_assert_ptr_eq(table_find_pid(100), web);
    ck_assert_ptr_eq(table_find_pid(100 + 4096), db);
    struct warden_identity identity = {.name = "web", .epoch = 7, .incarnation = 1};
    ck_assert_ptr_eq(table_find(&identity), web);
    identity.incarnation = 2;
    ck_assert_ptr_null(table_find(&identity));
    table_unset_pid(web);
    ck_assert_ptr_null(table_find_pid(100));
    ck_assert_ptr_eq(table_find_pid(100 + 4096), db);
    uint32_t slot = web->identity.slot;
    table_remove(web);
    ck_assert_ptr_null(table_find_name("web"));
    ck_assert_ptr_null(table_find_slot(slot));
    ck_assert_ptr_null(table_find_slot(0));
    ck_assert_ptr_null(table_find_slot(UINT32_MAX));
    ck_assert_ptr_eq(table_next(NULL), db);
    ck_assert_ptr_null(table_next(db));
    ck_assert_uint_eq(table_count(), 1);
}
END_TEST

START_TEST(a_fork_gets_the_table_only_on_request)
{
    struct process *process = add("web", 1);
    uintptr_t page = (uintptr_t)process->end & ~((uintptr_t)getpagesize() - 1);
    for (int inherited = 0; inherited <= 1; inherited++) {
        int status;
        table_set_inherited(inherited);
        pid_t pid = fork();
        if (pid == 0) _exit(mincore((void *)page, 1, &(unsigned char){0}) == 0);
        ck_assert_int_eq(waitpid(pid, &status, 0), pid);
        ck_assert_int_eq(status, W_EXITCODE(inherited, 0));
    }
    table_remove(process);
}
END_TEST

START_TEST(a_full_table_evicts_the_oldest_ended_process)
{
    char name[32];
    for (unsigned i = 0; i < LIMIT_NODE_CHILDREN; i++) {
        snprintf(name, sizeof name, "c%u", i);
        ck_assert_ptr_nonnull(add(name, 1));
        table_find_name(name)->state = PROCESS_RUNNING;
    }
    ck_assert_ptr_null(add("more", 1));
    struct process *late = table_find_name("c17"), *early = table_find_name("c3000");
    late->state = early->state = PROCESS_ENDED;
    late->end->ended_ms = 20;
    early->end->ended_ms = 10;
    ck_assert_ptr_nonnull(add("more", 1));
    ck_assert_ptr_eq(evicted, early);
    ck_assert_uint_eq(table_find_name("more")->end->ended_ms, 0);
    ck_assert_ptr_null(table_find_name("c3000"));
    ck_assert_uint_eq(table_count(), LIMIT_NODE_CHILDREN);
    for (unsigned i = 0; i < LIMIT_NODE_CHILDREN; i++) {
        snprintf(name, sizeof name, "c%u", i);
        if (i != 3000) table_remove(table_find_name(name));
    }
    ck_assert_uint_eq(table_count(), 1);
}
END_TEST

/* ---- kernel files */

START_TEST(a_field_of_a_line_is_whole_or_missing)
{
    static const char line[] = " -  cgroup none rw,cpu\n";
    char field[7];
    ck_assert(line_field(line, 1, field, sizeof field));
    ck_assert_str_eq(field, "cgroup");
    ck_assert(line_field(line, 3, field, sizeof field));
    ck_assert_str_eq(field, "rw,cpu");
    ck_assert(!line_field(line, 3, field, sizeof field - 1));
    ck_assert(!line_field(line, 4, field, sizeof field));
    ck_assert(!line_field("", 2, field, sizeof field));
}
END_TEST

/* ---- spawn */

/* The real ones need cgroups: see tests/integration/test_warden_limits.c. */
static bool enter_no_limits(const struct warden_start *start,
                            const uint8_t limits[WARDEN_RESOURCES])
{
    (void)start, (void)limits;
    return true;
}

/* What a process says that was cloned, and may be executed until `latest_ms`. */
static struct spawn_outcome spawn_until(uint64_t latest_ms)
{
    struct warden_start start = {.stop_signal = SIGTERM};
    static struct request_strings strings;
    int outcome[2];
    strings.arguments[0] = (char *)"/bin/true";
    strings.directory = "/";
    ck_assert_int_eq(pipe(outcome), 0);
    struct spawn spawn = {.start = &start,
                          .strings = &strings,
                          .warden = getpid(),
                          .input = STDIN_FILENO,
                          .output = STDOUT_FILENO,
                          .error = STDERR_FILENO,
                          .outcome = outcome[1],
                          .channel = -1,
                          .enter_limits = enter_no_limits,
                          .latest_ms = latest_ms};
    pid_t pid = fork();
    if (pid == 0) spawn_run(&spawn);
    close(outcome[1]);
    struct spawn_outcome news = {.step = 0};
    ssize_t size = read(outcome[0], &news, sizeof news);
    ck_assert(size == 0 || size == sizeof news);
    close(outcome[0]);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
    return news;
}

/* The warden may have been paused between its test of the lease and the clone. */
START_TEST(a_process_that_comes_after_the_lease_is_not_executed)
{
    ck_assert_uint_eq(spawn_until(clock_boot_ms() + 60000).step, 0);
    ck_assert_uint_eq(spawn_until(clock_boot_ms() - 1).step, WARDEN_STEP_LEASE);
}
END_TEST

START_TEST(the_memory_reserve_suits_small_and_large_nodes)
{
    static const uint64_t cases_mib[][2] = {{128, 32}, {1024, 256}, {4096, 384}, {65536, 2304}};
    for (size_t i = 0; i < sizeof cases_mib / sizeof cases_mib[0]; i++)
        ck_assert_uint_eq(node_memory_reserve(cases_mib[i][0] << 20), cases_mib[i][1] << 20);
    uint64_t ram = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    ck_assert_uint_gt(node_memory_for_children(), 0);
    ck_assert_uint_le(node_memory_for_children(), ram - node_memory_reserve(ram));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("warden parts");
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, stop_kill_and_guard_deadlines_are_derived_from_the_lease);
    tcase_add_test(tests, the_timeout_of_the_watchdog_follows_the_lease_within_bounds);
    tcase_add_test(tests, without_a_lease_nothing_is_allowed);
    tcase_add_test(tests, a_lease_is_replaced_even_by_a_shorter_one);
    tcase_add_test(tests, a_lease_that_no_cluster_can_grant_is_refused);
    tcase_add_test(tests, names_are_safe_as_directories);
    tcase_add_test(tests, request_validation_stays_in_bounds_on_random_input);
    tcase_add_test(tests, a_child_is_found_by_name_identity_pid_and_slot);
    tcase_add_test(tests, a_fork_gets_the_table_only_on_request);
    tcase_add_test(tests, a_full_table_evicts_the_oldest_ended_process);
    tcase_add_test(tests, a_field_of_a_line_is_whole_or_missing);
    tcase_add_test(tests, a_process_that_comes_after_the_lease_is_not_executed);
    tcase_add_test(tests, the_memory_reserve_suits_small_and_large_nodes);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
