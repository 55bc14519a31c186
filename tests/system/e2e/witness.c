/* witness.c — a test child that logs its start, heartbeats and exit to DIRECTORY/NAME, with its
 * fence, its pid and CLOCK_MONOTONIC in nanoseconds. Its processes hold DIRECTORY/NAME.lock. If a
 * second instance of the name finds the lock held, it logs `overlap`.
 *
 *   witness DIRECTORY [beat=MS] [exit-after=MS] [code=N] [stop-ms=MS] [stubborn] [fork]
 *   witness DIRECTORY -- PROGRAM [ARGUMENT…]    logs its start, then executes PROGRAM
 *
 * beat         the interval between heartbeat lines (0: none)
 * exit-after   exits after this time, with exit code `code`
 * stop-ms      the delay between SIGTERM and its exit
 * stubborn     ignores SIGTERM
 * fork         leaves a grandchild in its own session that ignores SIGTERM and holds the lock */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

static int log_fd;
static sigset_t
    stop_signals; /* blocked: they are waited for, so none is missed between a check and a sleep */
static bool asked_to_stop;

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static void say(const char *word)
{
    char line[256];
    const char *fence = getenv("BROOD_FENCE");
    const char *node = getenv("BROOD_NODE");
    int size = snprintf(line, sizeof line, "%s %s %ld %" PRIu64 " %s\n", word, fence ? fence : "0",
                        (long)getpid(), now_ns(), node ? node : "-");
    if (write(log_fd, line, (size_t)size) != size) _exit(99);
}

static void sleep_ms(long ms)
{
    struct timespec wait = {ms / 1000, ms % 1000 * 1000000};
    if (sigtimedwait(&stop_signals, NULL, &wait) == SIGTERM) asked_to_stop = true;
}

static int open_in(const char *directory, const char *name, const char *suffix)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s%s", directory, name, suffix);
    int fd = open(path, O_WRONLY | O_CREAT | O_APPEND, 0644);
    if (fd < 0) {
        fprintf(stderr, "open %s: %s\n", path, strerror(errno));
        exit(98);
    }
    return fd;
}

static long option(int argc, char **argv, const char *name, long otherwise)
{
    size_t size = strlen(name);
    for (int i = 2; i < argc; i++) {
        if (strncmp(argv[i], name, size) == 0 && argv[i][size] == '=')
            return strtol(argv[i] + size + 1, NULL, 10);
        if (strcmp(argv[i], name) == 0) return 1;
    }
    return otherwise;
}

/* The grandchild belongs to no session and no parent of ours: only a cgroup finds it. */
static void leave_grandchild(void)
{
    if (fork() == 0) {
        setsid();
        if (fork() == 0) {
            signal(SIGTERM, SIG_IGN);
            for (;;)
                pause();
        }
        _exit(0);
    }
}

int main(int argc, char **argv)
{
    const char *given = getenv("BROOD_NAME");
    if (argc < 2 || given == NULL) {
        fprintf(stderr, "usage: BROOD_NAME=… witness DIRECTORY [OPTION…]\n");
        return 2;
    }
    sigemptyset(&stop_signals);
    if (option(argc, argv, "stubborn", 0)) signal(SIGTERM, SIG_IGN);
    else sigaddset(&stop_signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop_signals, NULL);
    char name[256];
    snprintf(name, sizeof name, "%s", given);
    for (char *slash; (slash = strchr(name, '/')) != NULL;)
        *slash = '+';
    log_fd = open_in(argv[1], name, "");
    int lock = open_in(argv[1], name, ".lock");
    if (flock(lock, LOCK_EX | LOCK_NB) != 0) say("overlap");
    say("start");
    if (argc > 3 && strcmp(argv[2], "--") == 0) {
        sigprocmask(SIG_UNBLOCK, &stop_signals, NULL);
        execv(argv[3], argv + 3);
        perror(argv[3]);
        return 97;
    }

    if (option(argc, argv, "fork", 0)) leave_grandchild();

    long beat = option(argc, argv, "beat", 200);
    long exit_after = option(argc, argv, "exit-after", -1);
    uint64_t end_ns = exit_after < 0 ? UINT64_MAX : now_ns() + (uint64_t)exit_after * 1000000u;
    for (uint64_t now = now_ns(); !asked_to_stop && now < end_ns; now = now_ns()) {
        long wait = beat > 0 ? beat : 60000;
        uint64_t left_ms = (end_ns - now) / 1000000u + 1;
        sleep_ms(left_ms < (uint64_t)wait ? (long)left_ms : wait);
        if (beat > 0) say("beat");
    }
    if (asked_to_stop) sleep_ms(option(argc, argv, "stop-ms", 0));
    say("end");
    return asked_to_stop ? 0 : (int)option(argc, argv, "code", 0);
}
