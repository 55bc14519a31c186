/* recorder.c — a test child that appends its start, readiness, reloads and stop to a journal. All
 * children share that file, so the order of its lines is the order of the events. Each holds a lock
 * on DIRECTORY/NAME.lock while it lives, and records "overlap" if another process holds it.
 *
 *   recorder DIRECTORY VERSION
 *
 * The beginning of VERSION can select a behaviour:
 *
 * job       exits with 0
 * crash     exits with 1 before it is ready, as does any version whose $SECRET begins with "wrong"
 * hang      never becomes ready
 * stubborn  ignores SIGTERM
 *
 * A version also crashes while the file DIRECTORY/VERSION.broken exists.
 *
 * A $SECRET that begins with "refused" is a password that the database rejects. A job fails with
 * it, but a web server connects only when it needs to, so it starts and then responds with 500.
 *
 * With the port `http`, it is a notebook. "POST /" appends the body to DIRECTORY/requests.log and,
 * if the process has a key, to a file in its data directory. "POST /sleep" then exits, which puts a
 * worker to sleep. "GET /" returns that file, and "GET /events" an event stream without events.
 * SIGTERM ends the process at once, so a request survives a stop only if brood waits for it. */
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum {
    STARTUP_US = 30000, /* a stop that does not wait for this process is recorded before "ready" */
    WORK_US = 20000,    /* a stop usually finds a request in flight */
    NOTES_MAX = 1 << 20,
};

static const char *version;
static int journal, requests, notes = -1;

/* Returns "-" if the variable is not set. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL ? value : "-";
}

static bool has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static int open_in(const char *directory, const char *name, const char *suffix, int flags)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s%s", directory, name, suffix);
    int fd = open(path, flags | O_CLOEXEC, 0644);
    if (fd < 0) err(2, "open %s", path);
    return fd;
}

static void record(const char *event)
{
    if (dprintf(journal, "%s %ld %s %s %s %s %s %s\n", event, (long)getpid(),
                variable("BROOD_NAME"), variable("BROOD_NODE"), version, variable("SECRET"),
                variable("BROOD_KEY"), variable("BROOD_FENCE")) < 0)
        err(2, "write to the journal");
}

static void notify(const char *message)
{
    if (getenv("NOTIFY_SOCKET") == NULL) return;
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

/* ---- the notebook */

/* The body begins with the line "NAME KEY VERSION", which is followed by `text`. */
static void respond(int connection, int status, const char *text, size_t size)
{
    char line[256];
    snprintf(line, sizeof line, "%s %s %s\n", variable("BROOD_NAME"), variable("BROOD_KEY"),
             version);
    char *response = NULL;
    size_t response_size = 0;
    FILE *output = open_memstream(&response, &response_size);
    if (output == NULL) err(2, "open_memstream");
    fprintf(output, "HTTP/1.1 %d -\r\nContent-Length: %zu\r\n\r\n%s", status, strlen(line) + size,
            line);
    fwrite(text, 1, size, output);
    fclose(output);
    send(connection, response, response_size, MSG_NOSIGNAL);
    free(response);
}

static void read_notes(int connection)
{
    char *text = malloc(NOTES_MAX);
    if (text == NULL) err(2, "malloc");
    ssize_t size = notes < 0 ? 0 : pread(notes, text, NOTES_MAX, 0);
    if (size < 0) respond(connection, 500, "", 0);
    else respond(connection, 200, text, (size_t)size);
    free(text);
}

/* The brackets distinguish a whole note from one that a full disk or a power cut has torn. */
static void write_note(int connection, const char *note)
{
    if (dprintf(requests, "%s %s %s %s\n", variable("BROOD_NAME"), variable("BROOD_KEY"),
                variable("BROOD_NODE"), note) < 0)
        err(2, "record a request");
    usleep(WORK_US);
    bool is_stored = notes < 0 || (dprintf(notes, "<%s>", note) > 0 && fsync(notes) == 0);
    respond(connection, is_stored ? 200 : 500, note, strlen(note));
}

/* Returns false at the end of the input. */
static bool read_body(FILE *input, char *body, size_t capacity)
{
    static const char length[] = "Content-Length:";
    char line[1024];
    size_t size = 0;
    while (fgets(line, sizeof line, input) != NULL) {
        if (strcmp(line, "\r\n") == 0)
            return size < capacity && fread(body, 1, size, input) == size;
        if (strncasecmp(line, length, strlen(length)) == 0)
            size = strtoul(line + strlen(length), NULL, 10);
    }
    return false;
}

static void *serve_connection(void *input)
{
    int connection = fileno(input);
    char line[1024];
    while (fgets(line, sizeof line, input) != NULL) {
        char body[64] = "";
        if (!read_body(input, body, sizeof body)) break;
        if (has_prefix(variable("SECRET"), "refused")) respond(connection, 500, "", 0);
        else if (has_prefix(line, "GET /events "))
            dprintf(connection, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n");
        else if (has_prefix(line, "GET ")) read_notes(connection);
        else write_note(connection, body);
        if (has_prefix(line, "POST /sleep ")) kill(getpid(), SIGTERM);
    }
    fclose(input);
    return NULL;
}

static void start_thread(void *(*function)(void *), void *argument)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, function, argument) != 0) errx(2, "cannot start a thread");
    pthread_detach(thread);
}

static void *accept_connections(void *listener)
{
    for (;;) {
        FILE *input = fdopen(accept4(*(int *)listener, NULL, NULL, SOCK_CLOEXEC), "r");
        if (input == NULL) err(2, "accept");
        start_thread(serve_connection, input);
    }
    return NULL;
}

static void open_notebook(void)
{
    if (getenv("BROOD_KEY") != NULL) /* like a program that knows nothing of brood */
        notes = open_in(variable("HOME"), "notes", "", O_RDWR | O_CREAT | O_APPEND);
    uint16_t port = (uint16_t)strtoul(variable("BROOD_PORT_HTTP"), NULL, 10);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    address.sin_addr.s_addr = inet_addr(variable("BROOD_ADDRESS"));
    static int listener;
    listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (listener < 0) err(2, "socket");
    int on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0) err(2, "bind");
    if (listen(listener, SOMAXCONN) != 0) err(2, "listen");
    start_thread(accept_connections, &listener);
}

/* ---- the life of the process */

static void await_stop(const sigset_t *signals)
{
    for (;;) {
        int received = sigwaitinfo(signals, NULL);
        if (received == SIGTERM && !has_prefix(version, "stubborn")) return;
        if (received != SIGHUP) continue;
        record("reload");
        notify("RELOADING=1");
        usleep(STARTUP_US);
        record("ready");
        notify("READY=1");
    }
}

int main(int argc, char **argv)
{
    if (argc != 3) errx(2, "usage: recorder DIRECTORY VERSION");
    version = argv[2];
    signal(SIGPIPE, SIG_IGN);
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    journal = open_in(argv[1], "journal", ".log", O_WRONLY | O_APPEND);
    requests = open_in(argv[1], "requests", ".log", O_WRONLY | O_APPEND);
    char name[256];
    snprintf(name, sizeof name, "%s", variable("BROOD_NAME"));
    for (char *slash; (slash = strchr(name, '/')) != NULL;)
        *slash = '+';
    int lock = open_in(argv[1], name, ".lock", O_RDONLY | O_CREAT);

    record("start");
    if (flock(lock, LOCK_EX | LOCK_NB) != 0) record("overlap");
    usleep(STARTUP_US);
    bool is_job = has_prefix(version, "job");
    char broken[PATH_MAX];
    snprintf(broken, sizeof broken, "%s/%s.broken", argv[1], version);
    bool fails = has_prefix(version, "crash") || access(broken, F_OK) == 0 ||
                 has_prefix(variable("SECRET"), "wrong") ||
                 (is_job && has_prefix(variable("SECRET"), "refused"));
    if (!fails && !is_job) {
        if (!has_prefix(version, "hang")) {
            record("ready");
            if (getenv("BROOD_PORT_HTTP") != NULL) open_notebook();
            notify("READY=1");
        }
        await_stop(&signals);
    }
    record("stop");
    return fails ? 1 : 0;
}
