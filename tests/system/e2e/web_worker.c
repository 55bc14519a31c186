/* web_worker JOURNAL: an HTTP server that is cheap enough to start thousands of times.
 *
 * For a POST, it appends "KEY BODY" to JOURNAL, and responds with "KEY BODY VERSION PID". A GET
 * begins an event stream without events. SIGTERM kills it at once, so a request in flight survives
 * a stop only if brood waits for it. */
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WORK_US 20000 /* long enough that a stop usually finds a request in flight */

static int journal;

/* Returns "-" if the variable is not set. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL ? value : "-";
}

/* Returns false at the end of the input. */
static bool read_headers(FILE *input, size_t *body_size)
{
    static const char length[] = "Content-Length:";
    char line[1024];
    while (fgets(line, sizeof line, input) != NULL) {
        if (strcmp(line, "\r\n") == 0) return true;
        if (strncasecmp(line, length, strlen(length)) == 0)
            *body_size = strtoul(line + strlen(length), NULL, 10);
    }
    return false;
}

/* Returns whether the connection can be used again. */
static bool serve_request(FILE *input)
{
    char line[1024];
    size_t size = 0;
    if (fgets(line, sizeof line, input) == NULL) return false;
    if (!read_headers(input, &size)) return false;
    if (strncmp(line, "GET ", 4) == 0) {
        dprintf(fileno(input), "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n");
        return true;
    }
    char body[64] = "";
    if (size >= sizeof body) return false;
    if (fread(body, 1, size, input) != size) return false;
    const char *key = variable("BROOD_KEY");
    if (dprintf(journal, "%s %s\n", key, body) < 0) err(2, "write to the journal");
    usleep(WORK_US);
    snprintf(line, sizeof line, "%s %s %s %ld", key, body, variable("VERSION"), (long)getpid());
    dprintf(fileno(input), "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(line), line);
    return true;
}

static void *serve_connection(void *input)
{
    bool is_open = true;
    while (is_open)
        is_open = serve_request(input);
    fclose(input);
    return NULL;
}

static int open_listener(void)
{
    uint16_t port = (uint16_t)strtoul(variable("PORT"), NULL, 10);
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (listener < 0) err(2, "socket");
    int on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0) err(2, "bind");
    if (listen(listener, SOMAXCONN) != 0) err(2, "listen");
    return listener;
}

int main(int count, char **arguments)
{
    if (count != 2) errx(2, "usage: web_worker JOURNAL");
    signal(SIGPIPE, SIG_IGN);
    journal = open(arguments[1], O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    if (journal < 0) err(2, "open %s", arguments[1]);
    int listener = open_listener();
    for (;;) {
        int connection = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
        if (connection < 0) err(2, "accept");
        FILE *input = fdopen(connection, "r");
        if (input == NULL) err(2, "fdopen");
        pthread_t thread;
        if (pthread_create(&thread, NULL, serve_connection, input) != 0)
            errx(2, "cannot start a thread");
        pthread_detach(thread);
    }
}
