/* Limits of memory, processor time and processes: in force before the program runs, by whatever
 * this machine has, and gone with the child. */
#include "agent/helpers/warden/protocol.h"
#include "tests/integration/test_warden.h"
#include "tests/integration/warden_rig.h"
#include "tests/lib/skip.h"
#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MEBIBYTE (1024u * 1024)

/* Where a hierarchy of v1 has this warden's directories, or "" . */
static void find_base(const struct rig *rig, const char *controller, char *path, size_t size)
{
    char line[1024], below[512] = "";
    const char *id = strrchr(rig->hello.cgroup, '/');
    path[0] = '\0';
    FILE *own = fopen("/proc/self/cgroup", "re");
    while (id != NULL && own != NULL && fgets(line, sizeof line, own) != NULL) {
        char list[256], where[512];
        if (sscanf(line, "%*d:%255[^:]:%511s", list, where) == 2 && strcmp(list, controller) == 0)
            snprintf(below, sizeof below, "%s", strcmp(where, "/") == 0 ? "" : where);
    }
    if (own != NULL) fclose(own);
    if (id != NULL) snprintf(path, size, "/sys/fs/cgroup/%s%s%s", controller, below, id);
    if (access(path, F_OK) != 0) path[0] = '\0';
}

static unsigned count_directories(const char *path)
{
    unsigned count = 0;
    DIR *directory = opendir(path);
    const struct dirent *entry;
    while (directory != NULL && (entry = readdir(directory)) != NULL)
        count += entry->d_type == DT_DIR && entry->d_name[0] != '.';
    if (directory != NULL) closedir(directory);
    return count;
}

static void start_limited(struct rig *rig, const char *script, uint64_t memory, uint64_t cpu,
                          uint64_t pids)
{
    rig_start(rig, &(struct rig_child){.name = "web",
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .limits = {memory, cpu, pids},
                                       .command = (const char *[]){"/bin/sh", "-c", script, NULL}});
}

/* A shell that holds a megabyte, then twice as much, and so on: it takes no other program. */
#define EATER "x=x; while :; do x=$x$x; done"

START_TEST(exceeding_the_memory_limit_is_reported_as_an_oom_kill)
{
    struct rig *rig = rig_open();
    if (rig->controllers.limits[WARDEN_MEMORY] == WARDEN_NO_FORCE) { /* nothing would stop it */
        rig_free(rig);
        SKIP("needs the memory controller");
    }
    start_limited(rig, EATER, 64 * MEBIBYTE, 0, 0);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    uint8_t force = started.started.limits[WARDEN_MEMORY];
    struct received exited = rig_expect(rig, WARDEN_EXITED, "web");
    struct received empty = rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert(force == WARDEN_CGROUP1 || force == WARDEN_CGROUP2);
    ck_assert_uint_eq(started.started.limits[WARDEN_CPU], WARDEN_UNLIMITED);
    ck_assert_int_eq(exited.exited.signal, SIGKILL);
    ck_assert_uint_eq(exited.exited.oom, WARDEN_OOM_LIMIT);
    ck_assert_uint_eq(empty.exited.oom, WARDEN_OOM_LIMIT);
    rig_free(rig);
}
END_TEST

START_TEST(a_plain_sigkill_is_not_reported_as_an_oom_kill)
{
    struct rig *rig = rig_open();
    start_limited(rig, "kill -9 $$", 64 * MEBIBYTE, 0, 0);
    rig_expect(rig, WARDEN_STARTED, "web");
    struct received exited = rig_expect(rig, WARDEN_EXITED, "web");
    ck_assert_int_eq(exited.exited.signal, SIGKILL);
    ck_assert_uint_eq(exited.exited.oom, WARDEN_OOM_NONE);
    rig_free(rig);
}
END_TEST

START_TEST(the_pids_limit_is_enforced)
{
    struct rig *rig = rig_open();
    start_limited(rig, "for i in 1 2 3 4 5 6 7 8; do sleep 1000 & done; sleep 1000", 0, 0, 4);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    uint8_t force = started.started.limits[WARDEN_PIDS];
    if (force == WARDEN_CGROUP1 || force == WARDEN_CGROUP2) {
        /* dash gives up when it cannot fork. */
        ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.code, 2);
        rig_expect(rig, WARDEN_EMPTY, "web");
    } else {
        ck_assert_uint_eq(force, WARDEN_NO_FORCE);
        REPORT_SKIP("needs the pids controller");
    }
    rig_free(rig);
}
END_TEST

START_TEST(limits_are_in_force_before_its_program_is_executed)
{
    struct rig *rig = rig_open();
    char memory[256], pids[256], script[1024];
    find_base(rig, "memory", memory, sizeof memory);
    find_base(rig, "pids", pids, sizeof pids);
    snprintf(script, sizeof script,
             "echo $(($(cat %s/web.1.1/memory.limit_in_bytes 2>/dev/null || echo 0)));"
             " echo $(($(cat %s/web.1.1/pids.max 2>/dev/null || echo 0))); echo $$; grep -cx $$"
             " %s/web.1.1/cgroup.procs 2>/dev/null || echo 0; sleep 1000",
             memory, pids, memory);
    start_limited(rig, script, 64 * MEBIBYTE, 500, 30);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    long limit = rig_read_number(started.output[0]), most = rig_read_number(started.output[0]);
    long self = rig_read_number(started.output[0]), is_in = rig_read_number(started.output[0]);
    ck_assert_int_eq(self, started.started.pid);
    if (started.started.limits[WARDEN_MEMORY] == WARDEN_CGROUP1) {
        ck_assert_int_eq(limit, 64 * MEBIBYTE);
        ck_assert_int_eq(is_in, 1);
        ck_assert_uint_eq(count_directories(memory), 1);
    } else {
        REPORT_SKIP("reading the limit needs the memory controller of cgroup v1");
    }
    if (started.started.limits[WARDEN_PIDS] == WARDEN_CGROUP1) ck_assert_int_eq(most, 30);
    rig_stop(rig, "web", 0, 0);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert_uint_eq(memory[0] == '\0' ? 0 : count_directories(memory), 0);
    rig_leave(rig);
    ck_assert(memory[0] == '\0' || access(memory, F_OK) != 0);
    ck_assert(pids[0] == '\0' || access(pids, F_OK) != 0);
    rig_free(rig);
}
END_TEST

START_TEST(a_limit_keeps_no_stop_from_killing_all_of_a_child)
{
    struct rig *rig = rig_open();
    start_limited(rig, "trap '' TERM; (setsid sh -c 'echo $$; sleep 1000' &); sleep 1000",
                  64 * MEBIBYTE, 100, 50);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    pid_t daemon = (pid_t)rig_read_number(started.output[0]);
    rig_stop(rig, "web", SIGTERM, 100);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    if (rig->hello.weak) kill(-daemon, SIGKILL);
    else ck_assert(!rig_is_alive(daemon));
    rig_free(rig);
}
END_TEST

START_TEST(a_new_warden_removes_stale_limit_cgroups)
{
    struct rig *rig = rig_open();
    char memory[256];
    find_base(rig, "memory", memory, sizeof memory);
    start_limited(rig, "exec sleep 1000", 64 * MEBIBYTE, 500, 30);
    rig_expect(rig, WARDEN_STARTED, "web");
    kill(rig->warden, SIGKILL);
    ck_assert_int_eq(rig_await_exit(rig), -SIGKILL);
    close(rig->relay_line);
    close(rig->socket);
    rig_start_warden(rig);
    rig_await_ready(rig);
    ck_assert_uint_eq(memory[0] == '\0' ? 0 : count_directories(memory), 0);
    start_limited(rig, "sleep 1000", 64 * MEBIBYTE, 500, 30); /* the very same place */
    rig_expect(rig, WARDEN_STARTED, "web");
    rig_free(rig);
}
END_TEST

START_TEST(a_new_warden_removes_stale_cgroups_at_a_former_path)
{
    struct rig *rig = rig_open();
    char memory[256], former[300], path[300], line[600], id[16];
    find_base(rig, "memory", memory, sizeof memory);
    if (memory[0] == '\0') {
        rig_free(rig);
        SKIP("needs the memory controller of cgroup v1");
    }
    snprintf(former, sizeof former, "%s.elsewhere", memory);
    ck_assert_int_eq(mkdir(former, 0755), 0);
    snprintf(path, sizeof path, "%.256s.elsewhere/web.1.1", memory);
    ck_assert_int_eq(mkdir(path, 0755), 0);
    snprintf(path, sizeof path, "%s/warden.memory", rig->directory);
    kill(rig->warden, SIGKILL);
    ck_assert_int_eq(rig_await_exit(rig), -SIGKILL);
    rig_lose_agent(rig);
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(fgets(line, sizeof line, file));
    ck_assert_ptr_nonnull(fgets(id, sizeof id, file));
    fclose(file);
    file = fopen(path, "we");
    fprintf(file, "%s\n%s", former, id);
    fclose(file);
    rig_start_warden(rig);
    rig_await_ready(rig);
    ck_assert_int_ne(access(former, F_OK), 0);
    rig_free(rig);
}
END_TEST

START_TEST(without_cgroups_the_address_space_is_not_limited)
{
    struct rig *rig = rig_new_weak();
    rig_await_ready(rig);
    start_limited(rig, "ulimit -v | sed s/unlimited/1/; sleep 1000", 512 * MEBIBYTE, 0, 0);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    long limit = rig_read_number(started.output[0]);
    ck_assert_int_ne(limit, 512 * 1024);
    ck_assert_uint_eq(started.started.limits[WARDEN_MEMORY],
                      rig->controllers.limits[WARDEN_MEMORY]);
    rig_stop(rig, "web", 0, 0);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    rig_free(rig);
}
END_TEST

/* The kernel divides the CPU equally among the cgroups of one parent. */
START_TEST(children_of_all_partition_policies_have_sibling_cgroups)
{
    struct rig *rig = rig_open();
    rig_lease(rig, rig_now_ms() + 600000, 600000);
    for (int fenced = 0; fenced < 2; fenced++) {
        const char *name = fenced ? "web" : "held";
        rig_start(rig, &(struct rig_child){.name = name,
                                           .ends_with_lease = fenced,
                                           .command = (const char *[]){"sleep", "1000", NULL}});
        rig_expect(rig, WARDEN_STARTED, name);
    }
    char path[WARDEN_CGROUP_SIZE + 32];
    snprintf(path, sizeof path, "%s/" WARDEN_FENCED_PREFIX "web.0.0", rig->hello.cgroup);
    ck_assert(rig->hello.weak || (access(path, F_OK) == 0 && rig_count_cgroups(rig) == 2));
    rig_free(rig);
}
END_TEST

TCase *test_warden_limits(void)
{
    TCase *limits = tcase_create("limits");
    tcase_set_timeout(limits, 60);
    tcase_add_test(limits, exceeding_the_memory_limit_is_reported_as_an_oom_kill);
    tcase_add_test(limits, a_plain_sigkill_is_not_reported_as_an_oom_kill);
    tcase_add_test(limits, the_pids_limit_is_enforced);
    tcase_add_test(limits, limits_are_in_force_before_its_program_is_executed);
    tcase_add_test(limits, a_limit_keeps_no_stop_from_killing_all_of_a_child);
    tcase_add_test(limits, a_new_warden_removes_stale_limit_cgroups);
    tcase_add_test(limits, a_new_warden_removes_stale_cgroups_at_a_former_path);
    tcase_add_test(limits, without_cgroups_the_address_space_is_not_limited);
    tcase_add_test(limits, children_of_all_partition_policies_have_sibling_cgroups);
    return limits;
}
