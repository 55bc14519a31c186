/* recorder.c — a test child that appends its start, readiness, reloads and stop to a journal. All
 * children share that file, so the order of its lines is the order of the events.
 *
 *   recorder JOURNAL VERSION
 *
 * The beginning of VERSION can select a behaviour:
 *
 * job       exits with 0
 * crash     exits with 1 before it is ready, as does any version whose $SECRET begins with "wrong"
 * hang      never becomes ready
 * stubborn  ignores SIGTERM */
#include <err.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* Long enough for a stop that does not wait for this process to be recorded before "ready". */
enum { STARTUP_US = 30000 };

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL ? value : "-";
}

static bool has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static void record(int journal, const char *event, const char *version)
{
    if (dprintf(journal, "%s %ld %s %s %s %s\n", event, (long)getpid(), variable("BROOD_NAME"),
                variable("BROOD_NODE"), version, variable("SECRET")) < 0)
        err(2, "write to the journal");
}

static void notify(const char *message)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strncpy(address.sun_path, variable("NOTIFY_SOCKET"), sizeof address.sun_path - 1);
    size_t size = offsetof(struct sockaddr_un, sun_path) + strlen(address.sun_path);
    if (address.sun_path[0] == '@') address.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 ||
        sendto(fd, message, strlen(message), 0, (struct sockaddr *)&address, (socklen_t)size) < 0)
        err(2, "send %s", message);
    close(fd);
}

static void serve(int journal, const char *version, const sigset_t *signals)
{
    for (;;) {
        int received = sigwaitinfo(signals, NULL);
        if (received == SIGTERM && !has_prefix(version, "stubborn")) return;
        if (received != SIGHUP) continue;
        record(journal, "reload", version);
        notify("RELOADING=1");
        usleep(STARTUP_US);
        record(journal, "ready", version);
        notify("READY=1");
    }
}

int main(int argc, char **argv)
{
    if (argc != 3) errx(2, "usage: recorder JOURNAL VERSION");
    const char *version = argv[2];
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    int journal = open(argv[1], O_WRONLY | O_APPEND | O_CLOEXEC);
    if (journal < 0) err(2, "open %s", argv[1]);

    record(journal, "start", version);
    usleep(STARTUP_US);
    bool fails = has_prefix(version, "crash") || has_prefix(variable("SECRET"), "wrong");
    if (!fails && !has_prefix(version, "job")) {
        if (!has_prefix(version, "hang")) {
            record(journal, "ready", version);
            notify("READY=1");
        }
        serve(journal, version, &signals);
    }
    record(journal, "stop", version);
    return fails ? 1 : 0;
}
