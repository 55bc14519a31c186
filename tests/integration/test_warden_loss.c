/* What survives the loss of the agent, and what is left of that of the warden. */
#include "tests/integration/test_warden.h"
#include "tests/integration/warden_rig.h"
#include "tests/lib/skip.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define BACKLOG 1200 /* more than a socket holds messages */

START_TEST(output_and_children_survive_the_agent)
{
    struct rig *rig = rig_open();
    rig_start_script(
        rig, "web",
        "trap 'echo between; echo fault >&2' USR1; sleep 1000 & echo before; wait; wait");
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    char text[64];
    rig_read(started.output[0], text, 8);
    ck_assert_str_eq(text, "before\n");
    close(started.output[0]);
    close(started.output[1]);
    rig_lose_agent(rig);
    kill(started.started.pid, SIGUSR1);
    rig_await_agent(rig);
    ck_assert_uint_eq(rig->hello.agent_starts, 1);
    ck_assert_uint_eq(rig->hello.child_count, 1);
    struct received child = rig_expect(rig, WARDEN_CHILD, "web");
    ck_assert_int_eq(child.child.pid, started.started.pid);
    ck_assert_uint_eq(child.child.started_ms, started.started.started_ms);
    ck_assert(child.child.exec_done && !child.child.ended && !child.child.stopping);
    rig_expect(rig, WARDEN_READY, NULL);
    ck_assert(rig_is_silent(rig)); /* what is known is not told again */
    rig_read(child.output[0], text, 9);
    ck_assert_str_eq(text, "between\n");
    rig_read(child.output[1], text, 7);
    ck_assert_str_eq(text, "fault\n");
    ck_assert(rig_is_alive(started.started.pid));
    rig_free(rig);
}
END_TEST

START_TEST(a_channel_outlives_the_agent)
{
    struct rig *rig = rig_open();
    char text[64];
    rig_start(rig, &(struct rig_child){.name = "web",
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .channel = true,
                                       .command = (const char *[]){
                                           "/bin/sh", "-c",
                                           "count=0; number=0; while test $number -lt 64; do"
                                           " test -e /proc/$$/fd/$number &&"
                                           " count=$((count + 1));"
                                           " number=$((number + 1)); done; echo $count;"
                                           "while read -r line <&3; do"
                                           " echo heard $line >&3; done; echo gone",
                                           NULL}});
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    ck_assert_int_ge(started.channel, 0);
    ck_assert_int_eq(rig_read_number(started.output[0]), 4); /* 0, 1, 2 and the channel */
    ck_assert_int_eq(write(started.channel, "first\n", 6), 6);
    rig_read(started.channel, text, sizeof "heard first\n");
    ck_assert_str_eq(text, "heard first\n");
    ck_assert_int_eq(write(started.channel, "sec", 3), 3);
    close(started.channel);
    rig_lose_agent(rig);
    rig_await_agent(rig);
    struct received child = rig_expect(rig, WARDEN_CHILD, "web");
    ck_assert_int_ge(child.channel, 0);
    ck_assert_int_eq(write(child.channel, "ond\n", 4), 4);
    rig_read(child.channel, text, sizeof "heard second\n");
    ck_assert_str_eq(text, "heard second\n");
    rig_expect(rig, WARDEN_READY, NULL);
    rig_stop(rig, "web", 0, 0);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert_int_eq(read(child.channel, text, sizeof text), 0); /* nobody else has it */
    kill(rig->warden, SIGTERM);
    rig_lose_agent(rig);
    ck_assert_int_eq(rig_await_exit(rig), 1); /* its last state may have died with that agent */
    rig_free(rig);
}
END_TEST

START_TEST(a_child_without_a_channel_has_no_such_descriptor)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "test ! -e /proc/$$/fd/3");
    ck_assert_int_eq(rig_expect(rig, WARDEN_STARTED, "web").channel, -1);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.code, 0);
    rig_free(rig);
}
END_TEST

START_TEST(a_new_agent_is_sent_the_exits_that_it_missed)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web",
                     "trap 'echo last words; exit 6' TERM; echo 1; while :; do sleep 0.01; done");
    struct received web = rig_expect(rig, WARDEN_STARTED, "web");
    ck_assert_int_eq(rig_read_number(web.output[0]), 1);
    close(web.output[0]);
    rig_start_script(rig, "db", "sleep 1000");
    pid_t db = rig_expect(rig, WARDEN_STARTED, "db").started.pid;
    kill(web.started.pid, SIGTERM);
    kill(db, SIGKILL);
    /* Once both are reaped the warden knows; this agent has not read of them. */
    while (kill(web.started.pid, 0) == 0 || kill(db, 0) == 0)
        usleep(1000);
    rig_lose_agent(rig);
    rig_await_agent(rig);
    char text[64];
    for (int i = 0; i < 2; i++) {
        struct received child = rig_expect(rig, WARDEN_CHILD, i == 0 ? "web" : "db");
        ck_assert_uint_eq(child.child.ended, 1);
        if (i == 1) continue;
        rig_read(child.output[0], text, sizeof text);
        ck_assert_str_eq(text, "last words\n");
    }
    rig_expect(rig, WARDEN_READY, NULL);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.code, 6);
    rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "db").exited.signal, SIGKILL);
    rig_expect(rig, WARDEN_EMPTY, "db");
    /* It is remembered until it is forgotten, or started again. */
    struct warden_forget forget = {.header = {WARDEN_FORGET, sizeof forget},
                                   .identity = {.name = "web", .epoch = 1, .incarnation = 1}};
    rig_send(rig, &forget, sizeof forget);
    rig_start(rig, &(struct rig_child){.name = "db",
                                       .epoch = 1,
                                       .incarnation = 2,
                                       .command = (const char *[]){"/no/such", NULL}});
    rig_expect(rig, WARDEN_NOT_STARTED, "db");
    rig_lose_agent(rig);
    rig_await_agent(rig);
    struct received child = rig_expect(rig, WARDEN_CHILD, "db");
    ck_assert_uint_eq(child.child.identity.incarnation, 2);
    ck_assert(child.child.ended && !child.child.exec_done);
    rig_expect(rig, WARDEN_READY, NULL);
    ck_assert_int_eq(rig_expect(rig, WARDEN_NOT_STARTED, "db").not_started.error, ENOENT);
    rig_free(rig);
}
END_TEST

START_TEST(a_crashing_agent_is_restarted_with_backoff)
{
    struct rig *rig = rig_open();
    static const uint64_t delays_ms[] = {100, 200, 400, 800};
    for (unsigned i = 0; i < 4; i++) {
        uint64_t lost_ms = rig_now_ms();
        rig_lose_agent(rig);
        rig_await_ready(rig);
        ck_assert_uint_ge(rig_now_ms() - lost_ms, delays_ms[i]);
        ck_assert_uint_eq(rig->hello.agent_starts, i + 1);
    }
    rig_free(rig);
}
END_TEST

START_TEST(an_agent_that_does_not_listen_loses_nothing)
{
    struct rig *rig = rig_open();
    static alignas(8) char buffer[4096];
    static uint8_t received_kinds[BACKLOG];
    unsigned sent = 0, ended = 0;
    bool full = false;
    while (ended < BACKLOG) {
        while (sent < BACKLOG) {
            char name[32];
            snprintf(name, sizeof name, "c%u", sent);
            size_t size = rig_pack_start(
                &(struct rig_child){.name = name,
                                    .command =
                                        (const char *[]){sent % 3 ? "/bin/true" : "/no", NULL}},
                buffer);
            if (!rig_try_send(rig, buffer, size)) break;
            sent++;
        }
        full |= sent < BACKLOG;
        struct received received;
        ck_assert(rig_receive(rig, &received));
        if (received.output[0] >= 0) close(received.output[0]);
        if (received.output[1] >= 0) close(received.output[1]);
        unsigned i = (unsigned)strtoul(received.about.identity.name + 1, NULL, 10);
        ck_assert_uint_lt(i, BACKLOG);
        /* In order, each once: STARTED, EXITED, EMPTY; or NOT_STARTED alone. */
        switch (received.header.kind) {
        case WARDEN_STARTED: ck_assert_uint_eq(received_kinds[i]++, 0); break;
        case WARDEN_EXITED: ck_assert_uint_eq(received_kinds[i]++, 1); break;
        case WARDEN_EMPTY: ck_assert_uint_eq(received_kinds[i]++, 2); break;
        case WARDEN_NOT_STARTED:
            ck_assert_uint_eq(received_kinds[i], 0);
            ck_assert_uint_eq(i % 3, 0);
            received_kinds[i] = 4;
            break;
        default: ck_abort_msg("message %u", received.header.kind);
        }
        if (received_kinds[i] == 3) ck_assert_uint_ne(i % 3, 0);
        if (received_kinds[i] >= 3) ended++;
    }
    ck_assert(full);
    rig_free(rig);
}
END_TEST

static void lose_warden(struct rig *rig)
{
    kill(rig->warden, SIGKILL);
    ck_assert_int_eq(rig_await_exit(rig), -SIGKILL);
}

/* A guardian that is not `other`; the time that it takes to appear is waited for. */
static pid_t await_guardian(struct rig *rig, pid_t other)
{
    uint64_t deadline_ms = rig_now_ms() + TEST_TIMEOUT_MS;
    pid_t guardian;
    while ((guardian = rig_find_guardian(rig)) == 0 || guardian == other)
        ck_assert_msg(rig_now_ms() < deadline_ms, "there is no guardian");
    return guardian;
}

#define WITH_DAEMON "setsid sh -c 'echo $$; sleep 1000; sleep 1000' & sleep 1000"

START_TEST(children_die_with_the_warden_and_its_successor_cleans_up)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", WITH_DAEMON);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    pid_t daemon = (pid_t)rig_read_number(started.output[0]);
    if (!rig->hello.weak) {
        /* The warden is halted, or it would start another one. */
        kill(rig->warden, SIGSTOP);
        kill(await_guardian(rig, 0), SIGKILL);
    }
    lose_warden(rig);
    rig_await_death(started.started.pid); /* by itself: nobody clears up yet */
    ck_assert(rig_is_alive(daemon));
    struct received none;
    ck_assert(!rig_receive(rig, &none)); /* the agent sees the end of the socket */
    rig_lose_agent(rig);
    rig_start_warden(rig);
    rig_await_ready(rig);
    if (rig->hello.weak) kill(-started.started.pid, SIGKILL); /* the `sleep` of its shell */
    if (rig->hello.weak) kill(-daemon, SIGKILL);
    else ck_assert(!rig_is_alive(daemon)); /* before READY */
    ck_assert_uint_eq(rig->listed, 0);
    ck_assert_uint_eq(rig_count_cgroups(rig), 0);
    rig_free(rig);
}
END_TEST

START_TEST(the_guardian_kills_children_when_warden_and_agent_die)
{
    struct rig *rig = rig_open();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    rig_start_script(rig, "web", WITH_DAEMON);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    pid_t daemon = (pid_t)rig_read_number(started.output[0]);
    pid_t guardian = await_guardian(rig, 0);
    if (!SANITIZED) ck_assert_int_lt(rig_memory_kib(guardian, "RssAnon"), 300);
    kill(guardian, SIGTERM); /* to no effect */
    kill(rig->relay, SIGKILL);
    lose_warden(rig);
    rig_await_death(started.started.pid);
    rig_await_death(daemon);
    rig_await_death(guardian);
    rig_lose_agent(rig);
    rig_start_warden(rig); /* nothing holds the lock any more */
    rig_await_ready(rig);
    rig_free(rig);
}
END_TEST

START_TEST(a_guardian_that_dies_is_replaced)
{
    struct rig *rig = rig_open();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    rig_start_script(rig, "web", WITH_DAEMON);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    pid_t daemon = (pid_t)rig_read_number(started.output[0]);
    pid_t first = await_guardian(rig, 0);
    kill(first, SIGKILL);
    await_guardian(rig, first);
    ck_assert(rig_is_alive(started.started.pid));
    lose_warden(rig);
    rig_await_death(daemon);
    rig_lose_agent(rig);
    rig_start_warden(rig);
    rig_await_ready(rig);
    rig_free(rig);
}
END_TEST

static void store_former_cgroup(const struct rig *rig, const char *former)
{
    char path[300], line[300], id[16];
    snprintf(path, sizeof path, "%s/warden.cgroup", rig->directory);
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(fgets(line, sizeof line, file));
    ck_assert_ptr_nonnull(fgets(id, sizeof id, file)); /* of the directory */
    fclose(file);
    file = fopen(path, "we");
    fprintf(file, "%s\n%s", former, id);
    fclose(file);
}

START_TEST(leftovers_are_found_where_the_former_warden_had_them)
{
    struct rig *rig = rig_open();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    /* As if the former one had been started in another session. */
    char former[300], text[400];
    snprintf(former, sizeof former, "%s.elsewhere", rig->hello.cgroup);
    ck_assert_int_eq(mkdir(former, 0755), 0);
    lose_warden(rig);
    rig_lose_agent(rig);
    pid_t sleeper = fork();
    if (sleeper == 0) {
        snprintf(text, sizeof text, "%s/cgroup.procs", former);
        int procs = open(text, O_WRONLY);
        if (write(procs, "0", 1) != 1) _exit(1);
        pause();
    }
    snprintf(text, sizeof text, "%s/cgroup.procs", former);
    long inside = 0;
    while (inside != sleeper) {
        ck_assert_int_eq(waitpid(sleeper, NULL, WNOHANG), 0);
        int procs = open(text, O_RDONLY);
        inside = rig_read_number(procs);
        close(procs);
    }
    store_former_cgroup(rig, former);
    rig_start_warden(rig);
    rig_await_ready(rig);
    int status = 0;
    ck_assert_int_eq(waitpid(sleeper, &status, 0), sleeper);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    ck_assert_int_ne(access(former, F_OK), 0);
    rig_free(rig);
}
END_TEST

static bool is_asleep(pid_t pid)
{
    char text[64];
    snprintf(text, sizeof text, "/proc/%d/stat", pid);
    int file = open(text, O_RDONLY);
    rig_read(file, text, sizeof text);
    close(file);
    return strstr(text, ") S ") != NULL;
}

/* Plain files stand in for a cgroup with a process that cannot be killed. */
START_TEST(only_a_stop_signal_ends_the_wait_for_leftovers)
{
    struct rig *rig = rig_open();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    lose_warden(rig);
    rig_lose_agent(rig);
    store_former_cgroup(rig, rig->directory);
    int directory = open(rig->directory, O_RDONLY);
    int events = openat(directory, "cgroup.events", O_WRONLY | O_CREAT, 0600);
    int killed = openat(directory, "cgroup.kill", O_WRONLY | O_CREAT, 0600);
    ck_assert_int_gt(dprintf(events, "populated 1\n"), 0);
    for (int round = 0; round < 2; round++) {
        ck_assert_int_eq(ftruncate(killed, 0), 0);
        rig_start_warden(rig);
        while (lseek(killed, 0, SEEK_END) == 0 || !is_asleep(rig->warden))
            usleep(1000);
        if (round == 1) break;
        kill(rig->warden, SIGTERM);
        ck_assert_int_eq(rig_await_exit(rig), 1);
    }
    kill(rig->warden, SIGUSR2);
    kill(rig->warden, SIGCHLD);
    ck_assert_int_eq(ftruncate(events, 0), 0);
    rig_await_ready(rig);
    rig_free(rig);
}
END_TEST

/* As when a data directory is copied while its agent runs. */
START_TEST(a_warden_in_a_copied_directory_spares_the_original_children)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "sleep 1000");
    pid_t web = rig_expect(rig, WARDEN_STARTED, "web").started.pid;
    if (rig->hello.weak) { /* then nothing in it could lead there */
        rig_free(rig);
        SKIP("needs cgroups");
    }
    char command[300];
    struct rig *copy = rig_new();
    rig_await_ready(copy);
    rig_leave(copy);
    snprintf(command, sizeof command, "cp %s/warden.cgroup %s/", rig->directory, copy->directory);
    ck_assert_int_eq(system(command), 0);
    rig_start_warden(copy);
    rig_await_ready(copy);
    ck_assert(rig_is_alive(web));
    rig_free(copy);
    ck_assert(rig_is_alive(web));
    rig_free(rig);
}
END_TEST

START_TEST(a_data_directory_has_one_warden)
{
    struct rig *rig = rig_open();
    struct rig second = *rig;
    rig_start_warden(&second);
    ck_assert_int_eq(rig_await_exit(&second), 3);
    rig_start_script(rig, "web", "exit 0");
    rig_expect(rig, WARDEN_STARTED, "web");
    rig_free(rig);
}
END_TEST

START_TEST(sigterm_is_a_clean_leave_by_way_of_the_agent)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "sleep 1000");
    rig_expect(rig, WARDEN_STARTED, "web");
    char path[128], text[32], expected[32];
    snprintf(path, sizeof path, "%s/warden.pid", rig->directory);
    snprintf(expected, sizeof expected, "%d\n", rig->warden);
    int file = open(path, O_RDONLY);
    rig_read(file, text, sizeof text);
    ck_assert_str_eq(text, expected);
    kill(rig->warden, SIGTERM);
    rig_read(rig->relay_line, text, 2);
    ck_assert_str_eq(text, "L");
    rig_start_script(rig, "db", "sleep 1000"); /* too late */
    ck_assert_int_eq(rig_expect(rig, WARDEN_NOT_STARTED, "db").not_started.error, ESHUTDOWN);
    rig_stop(rig, "web", SIGTERM, 1000);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    struct warden_header shutdown = {WARDEN_SHUTDOWN, sizeof shutdown};
    rig_send(rig, &shutdown, sizeof shutdown);
    ck_assert(rig_is_silent(rig)); /* it waits for the agent to go first */
    close(rig->relay_line);
    rig->relay_line = -1;
    ck_assert_int_eq(rig_await_exit(rig), 0);
    ck_assert_int_ne(access(path, F_OK), 0);
    rig_free(rig);
}
END_TEST

START_TEST(the_last_messages_of_a_dead_agent_are_carried_out)
{
    struct rig *rig = rig_open();
    for (int i = 0; i < 40; i++) {
        char name[32];
        snprintf(name, sizeof name, "c%d", i);
        rig_start_script(rig, name, "sleep 1000");
    }
    for (int i = 0; i < 40; i++)
        rig_expect(rig, WARDEN_STARTED, NULL);
    for (int i = 0; i < 40; i++) {
        char name[32];
        snprintf(name, sizeof name, "c%d", i);
        rig_stop(rig, name, SIGTERM, -1);
    }
    struct warden_header shutdown = {WARDEN_SHUTDOWN, sizeof shutdown};
    rig_send(rig, &shutdown, sizeof shutdown);
    rig_lose_agent(rig);                      /* without reading what the warden answers */
    ck_assert_int_eq(rig_await_exit(rig), 1); /* it has not said that all is saved */
    rig_free(rig);
}
END_TEST

START_TEST(a_leave_stops_what_the_agent_has_not)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "trap '' TERM; sleep 1000; sleep 1000");
    pid_t web = rig_expect(rig, WARDEN_STARTED, "web").started.pid;
    rig_lose_agent(rig);
    kill(rig->warden, SIGTERM);
    ck_assert_int_eq(rig_await_exit(rig), 0);
    ck_assert(!rig_is_alive(web));
    rig_free(rig);
}
END_TEST

START_TEST(a_leave_that_no_agent_completes_fails)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "sleep 1000");
    pid_t web = rig_expect(rig, WARDEN_STARTED, "web").started.pid;
    kill(rig->warden, SIGTERM);
    char text[2];
    rig_read(rig->relay_line, text, sizeof text); /* the agent was told to leave */
    for (int replacements = 0; replacements < 3; replacements++) {
        rig_lose_agent(rig);
        rig_await_ready(rig);
        ck_assert_msg(rig_is_alive(web), "the next agent decides when it stops");
    }
    rig_lose_agent(rig);
    ck_assert_int_eq(rig_await_exit(rig), 1);
    ck_assert(!rig_is_alive(web));
    rig_free(rig);
}
END_TEST

/* All that a warden does, by one that ends when anything asks for memory after its start. */
START_TEST(the_warden_never_allocates_heap_memory)
{
    if (SANITIZED) SKIP("a sanitizer has its own heap");
    setenv("BROOD_WARDEN", "tests/integration/brood-warden-bare", 1);
    struct rig *rig = rig_open();
    rig_start_script(rig, "loud", "head -c 500000 /dev/zero");
    rig_await_death(rig_expect(rig, WARDEN_STARTED, "loud").started.pid);
    rig_expect_loss_and_exit(rig, "loud");
    rig_expect(rig, WARDEN_EMPTY, "loud");
    rig_lease(rig, rig_now_ms() + HOUR_MS, HOUR_MS);
    rig_start(rig, &(struct rig_child){.name = "fenced",
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .ends_with_lease = true,
                                       .shutdown_ms = -1,
                                       .command = (const char *[]){"sleep", "1000", NULL}});
    rig_expect(rig, WARDEN_STARTED, "fenced");
    rig_start(rig, &(struct rig_child){.name = "missing",
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .command = (const char *[]){"no-such-program", NULL}});
    rig_expect(rig, WARDEN_NOT_STARTED, "missing");
    rig_start_script(rig, "web", "sleep 1000");
    rig_expect(rig, WARDEN_STARTED, "web");
    rig_stop(rig, "web", SIGTERM, 1000);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    rig_send(rig, "rubbish", 7);
    rig_lease(rig, rig_now_ms() + HOUR_MS / 10, HOUR_MS); /* time to stop, but not to kill */
    rig_expect(rig, WARDEN_EXITED, "fenced");
    rig_expect(rig, WARDEN_EMPTY, "fenced");
    rig_lease(rig, rig_now_ms(), 1000);
    rig_expect(rig, WARDEN_FENCED, NULL);
    rig_lose_agent(rig);
    rig_await_ready(rig);
    /* Without cgroups there is none. */
    if (!rig->hello.weak) kill(await_guardian(rig, 0), SIGKILL);
    kill(rig->warden, SIGTERM);
    rig_lose_agent(rig);
    ck_assert_int_eq(rig_await_exit(rig), 0);
    rig_free(rig);
}
END_TEST

TCase *test_warden_loss(void)
{
    TCase *loss = tcase_create("loss");
    tcase_set_timeout(loss, 60);
    tcase_add_test(loss, output_and_children_survive_the_agent);
    tcase_add_test(loss, a_channel_outlives_the_agent);
    tcase_add_test(loss, a_child_without_a_channel_has_no_such_descriptor);
    tcase_add_test(loss, a_new_agent_is_sent_the_exits_that_it_missed);
    tcase_add_test(loss, a_crashing_agent_is_restarted_with_backoff);
    tcase_add_test(loss, an_agent_that_does_not_listen_loses_nothing);
    tcase_add_test(loss, children_die_with_the_warden_and_its_successor_cleans_up);
    tcase_add_test(loss, the_guardian_kills_children_when_warden_and_agent_die);
    tcase_add_test(loss, a_guardian_that_dies_is_replaced);
    tcase_add_test(loss, leftovers_are_found_where_the_former_warden_had_them);
    tcase_add_test(loss, only_a_stop_signal_ends_the_wait_for_leftovers);
    tcase_add_test(loss, a_warden_in_a_copied_directory_spares_the_original_children);
    tcase_add_test(loss, a_data_directory_has_one_warden);
    tcase_add_test(loss, sigterm_is_a_clean_leave_by_way_of_the_agent);
    tcase_add_test(loss, the_last_messages_of_a_dead_agent_are_carried_out);
    tcase_add_test(loss, a_leave_stops_what_the_agent_has_not);
    tcase_add_test(loss, a_leave_that_no_agent_completes_fails);
    tcase_add_test(loss, the_warden_never_allocates_heap_memory);
    return loss;
}
