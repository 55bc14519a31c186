/* What children write while their agent does not read. */
#include "tests/integration/test_warden.h"
#include "tests/integration/warden_rig.h"
#include "tests/lib/skip.h"
#include <fcntl.h>
#include <linux/userfaultfd.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

/* Whenever the warden looks, a message is unread, but none stays unread for long. */
START_TEST(no_output_is_discarded_while_the_agent_is_only_busy)
{
    struct rig *rig = rig_open();
    uint64_t longest_ms = 0, read_ms = rig_now_ms();
    rig_start_script(rig, "web", "head -c 40000 /dev/zero; exec sleep 1000");
    struct received web = rig_expect(rig, WARDEN_STARTED, "web");
    for (int i = 0; i < 25; i++) {
        char name[16];
        snprintf(name, sizeof name, "other-%d", i);
        rig_start_script(rig, name, "exec sleep 1000");
        usleep(100000);
        struct received received;
        do
            ck_assert(rig_receive(rig, &received));
        while (received.header.kind == WARDEN_LOST);
        if (rig_now_ms() - read_ms > longest_ms) longest_ms = rig_now_ms() - read_ms;
        read_ms = rig_now_ms();
    }
    int waiting = 0;
    ck_assert_int_eq(ioctl(web.output[0], FIONREAD, &waiting), 0);
    rig_free(rig);
    /* A ping can stay unread for two rounds. */
    if (longest_ms > 400) SKIP("the machine is too busy to play an agent that keeps reading");
    ck_assert_int_eq(waiting, 40000);
}
END_TEST

START_TEST(no_child_waits_for_an_agent_that_does_not_read)
{
    struct rig *rig = rig_open();
    char text[40000];
    rig_start_script(rig, "web",
                     "head -c 500000 /dev/zero; head -c 500000 /dev/zero >&2; echo end");
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    rig_await_death(started.started.pid);
    uint64_t lost_bytes = rig_expect_loss_and_exit(rig, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    uint64_t read_bytes = 0;
    for (int i = 0; i < 2; i++)
        for (ssize_t size; (size = read(started.output[i], text, sizeof text)) > 0;)
            read_bytes += (uint64_t)size;
    ck_assert_uint_ge(read_bytes, 4); /* the last line remains; all before it may be discarded */
    ck_assert_uint_eq(lost_bytes + read_bytes, 1000004);
    rig_free(rig);
}
END_TEST

/* Reads from `pipe` into a page that never comes, as one of a file on a dead server; and holds the
 * pipe's lock meanwhile. 0: this machine does not allow it. */
static pid_t hold_pipe(int pipe)
{
    pid_t holder = fork();
    if (holder == 0) {
        size_t size = (size_t)sysconf(_SC_PAGESIZE);
        void *page = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        struct uffdio_api api = {.api = UFFD_API};
        struct uffdio_register missing = {.range = {.start = (uintptr_t)page, .len = size},
                                          .mode = UFFDIO_REGISTER_MODE_MISSING};
        int faults = (int)syscall(SYS_userfaultfd, O_CLOEXEC);
        if (faults < 0 || ioctl(faults, UFFDIO_API, &api) != 0 ||
            ioctl(faults, UFFDIO_REGISTER, &missing) != 0) {
            _exit(0);
        }
        _exit(read(pipe, page, size) < 0);
    }
    char path[32], state = 'R';
    snprintf(path, sizeof path, "/proc/%d/stat", holder);
    while (state == 'R') {
        FILE *file = fopen(path, "r");
        ck_assert_int_eq(fscanf(file, "%*d %*s %c", &state), 1);
        fclose(file);
        usleep(1000);
    }
    if (state != 'Z') return holder;
    waitpid(holder, NULL, 0);
    return 0;
}

START_TEST(a_pipe_that_is_held_does_not_stop_the_warden)
{
    struct rig *rig = rig_open();
    char text[8];
    rig_start_script(rig, "web", "head -c 60000 /dev/zero; echo end >&2; sleep 1000");
    struct received web = rig_expect(rig, WARDEN_STARTED, "web");
    rig_read(web.output[1], text, sizeof "end\n");
    pid_t holder = hold_pipe(web.output[0]);
    if (holder != 0) {
        rig_start_script(rig, "db", "sleep 3");
        usleep(3500000); /* nobody reads: pipes are emptied */
        rig_expect(rig, WARDEN_STARTED, "db");
        rig_expect(rig, WARDEN_EXITED, "db");
        rig_expect(rig, WARDEN_EMPTY, "db");
        kill(holder, SIGKILL);
        waitpid(holder, NULL, 0);
    }
    rig_free(rig);
}
END_TEST

TCase *test_warden_output(void)
{
    TCase *output = tcase_create("output");
    tcase_set_timeout(output, 60);
    tcase_add_test(output, no_output_is_discarded_while_the_agent_is_only_busy);
    tcase_add_test(output, no_child_waits_for_an_agent_that_does_not_read);
    tcase_add_test(output, a_pipe_that_is_held_does_not_stop_the_warden);
    return output;
}
