#include "lib/libbrood/brood.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define LINE_MAX_BYTES (BROOD_BODY_MAX + 1024)

struct brood {
    int fd;
    bool skipping;         /* the line that is coming is too long */
    size_t size, consumed; /* bytes read into `bytes`, and bytes already processed */
    char bytes[LINE_MAX_BYTES];
};

/* Returns the descriptor, or -1 with errno. */
static int connect_to(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address.sun_path) {
        errno = ENAMETOOLONG;
        return -1;
    }
    memcpy(address.sun_path, path, strlen(path) + 1);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof address) == 0) return fd;
    close(fd);
    return -1;
}

struct brood *brood_open(void)
{
    const char *text = getenv("BROOD_CHANNEL_FD");
    char *end = NULL;
    long number = text == NULL ? -1 : strtol(text, &end, 10);
    if (text == NULL || end == text || *end != '\0' || number < 0 || number > 1 << 20) {
        errno = ENOENT;
        return NULL;
    }
    const char *path = getenv("BROOD_CHANNEL_SOCKET");
    struct stat status;
    if (path != NULL && (fstat((int)number, &status) != 0 || !S_ISSOCK(status.st_mode)))
        number = connect_to(path);
    if (number < 0 || fcntl((int)number, F_SETFD, FD_CLOEXEC) != 0) return NULL;
    struct brood *brood = malloc(sizeof *brood);
    if (brood == NULL) return NULL;
    brood->fd = (int)number;
    brood->skipping = false;
    brood->size = brood->consumed = 0;
    unsetenv("BROOD_CHANNEL_FD");
    unsetenv("BROOD_CHANNEL_SOCKET");
    return brood;
}

void brood_close(struct brood *brood)
{
    if (brood == NULL) return;
    close(brood->fd);
    free(brood);
}

int brood_fd(const struct brood *brood)
{
    return brood->fd;
}

/* ---- receiving */

void brood_event_clear(struct brood_event *event)
{
    free(event->value);
    event->value = NULL;
}

/* Returns the ',' or '}' that ends the object member at `at`, or NULL if the line is truncated. */
static char *member_end(char *at)
{
    bool quoted = false;
    for (unsigned depth = 0; *at != '\0'; at++)
        if (*at == '\\' && at[1] != '\0') at++;
        else if (*at == '"') quoted = !quoted;
        else if (quoted) continue;
        else if (depth == 0 && (*at == ',' || *at == '}')) return at;
        else if (*at == '{' || *at == '[') depth++;
        else if (*at == '}' || *at == ']') depth--;
    return NULL;
}

/* If `member` begins with `label`, points `*value` at the rest. */
static bool match(const char *member, const char *label, const char **value)
{
    if (strncmp(member, label, strlen(label)) != 0) return false;
    *value = member + strlen(label);
    return true;
}

static enum brood_kind kind_of(const char *type, bool has_id, bool failed)
{
    if (strcmp(type, "\"message\"") == 0) return has_id ? BROOD_CALL : BROOD_MESSAGE;
    if (strcmp(type, "\"result\"") == 0) return failed ? BROOD_FAILURE : BROOD_RESULT;
    if (strcmp(type, "\"begin_handoff\"") == 0) return BROOD_BEGIN_HANDOFF;
    if (strcmp(type, "\"end_handoff\"") == 0) return BROOD_END_HANDOFF;
    if (strcmp(type, "\"resolve_conflict\"") == 0)
        return has_id ? BROOD_BEGIN_HANDOFF : BROOD_RESOLVE_CONFLICT;
    return BROOD_OTHER;
}

/* Splits a line in place; the agent writes no white space between members. A JSON parser would
 * round numbers and reject some valid values. Returns 1, -1 if out of memory, or 0 if the line is
 * not a message, such as a partial line whose writer died. */
static int parse(char *line, struct brood_event *event)
{
    const char *type = NULL, *id = "0", *value = NULL;
    bool failed = false;
    for (bool more = *line == '{'; more;) {
        char *member = line + 1;
        line = member_end(member);
        if (line == NULL) return 0;
        more = *line == ',';
        *line = '\0';
        match(member, "\"type\":", &type);
        match(member, "\"id\":", &id);
        match(member, "\"body\":", &value);
        match(member, "\"state\":", &value);
        if (value == NULL) match(member, "\"reason\":", &value);
        failed |= match(member, "\"error\":", &value);
    }
    if (type == NULL) return 0;
    event->id = strtoull(id, NULL, 10);
    event->kind = kind_of(type, event->id != 0, failed);
    event->value = value != NULL ? strdup(value) : NULL;
    return value != NULL && event->value == NULL ? -1 : 1;
}

/* The next event of what was read; returns as parse, with 0 when no whole line is left. */
static int next_event(struct brood *brood, struct brood_event *event)
{
    for (;;) {
        char *start = brood->bytes + brood->consumed;
        char *end = memchr(start, '\n', brood->size - brood->consumed);
        if (end == NULL) break;
        brood->consumed = (size_t)(end + 1 - brood->bytes);
        bool skipped = brood->skipping;
        brood->skipping = false;
        *end = '\0';
        int parsed = skipped ? 0 : parse(start, event);
        if (parsed != 0) return parsed;
    }
    brood->size -= brood->consumed;
    memmove(brood->bytes, brood->bytes + brood->consumed, brood->size);
    brood->consumed = 0;
    if (brood->size == sizeof brood->bytes) {
        brood->skipping = true;
        brood->size = 0;
    }
    return 0;
}

static long long now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (long long)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int brood_receive(struct brood *brood, struct brood_event *event, int timeout_ms)
{
    long long end_ms = now_ms() + timeout_ms;
    int result;
    while ((result = next_event(brood, event)) == 0) {
        long long left_ms = end_ms - now_ms();
        int wait_ms = timeout_ms < 0 ? -1 : left_ms > 0 ? (int)left_ms : 0;
        struct pollfd polled = {.fd = brood->fd, .events = POLLIN};
        int ready = poll(&polled, 1, wait_ms);
        if (ready < 0 && errno == EINTR) return 0; /* a signal: the caller may want to know */
        if (ready <= 0) return ready;
        ssize_t size = recv(brood->fd, brood->bytes + brood->size,
                            sizeof brood->bytes - brood->size, MSG_DONTWAIT);
        if (size < 0 && (errno == EAGAIN || errno == EINTR)) continue;
        if (size == 0) errno = ECONNRESET;
        if (size <= 0) return -1;
        brood->size += (size_t)size;
    }
    return result;
}

/* ---- responding */

static int send_all(const struct brood *brood, const char *text, size_t size)
{
    while (size > 0) {
        ssize_t sent = send(brood->fd, text, size, MSG_NOSIGNAL);
        if (sent < 0 && errno == EAGAIN) {
            struct pollfd polled = {.fd = brood->fd, .events = POLLOUT};
            poll(&polled, 1, -1);
        } else if (sent < 0 && errno != EINTR) {
            return -1;
        } else if (sent > 0) {
            text += sent;
            size -= (size_t)sent;
        }
    }
    return 0;
}

/* Sends a line with further `members`, which end with the label of `value`. A value that is too
 * large is sent too: the agent then tells whoever is waiting for it. */
static int send_line(const struct brood *brood, const char *type, uint64_t id, const char *members,
                     const char *value)
{
    char *line;
    if (value == NULL) value = "null";
    int size = asprintf(&line, "{\"type\":\"%s\",\"id\":%llu%s%s}\n", type, (unsigned long long)id,
                        members, value);
    if (size < 0) return -1;
    for (int i = 0; i < size - 1; i++)
        if (line[i] == '\n') line[i] = ' '; /* in valid JSON it can only be white space */
    int result = send_all(brood, line, (size_t)size);
    free(line);
    if (result != 0 || strlen(value) <= BROOD_BODY_MAX) return result;
    errno = EMSGSIZE;
    return -1;
}

static void print_string_member(FILE *stream, const char *name, const char *text)
{
    fprintf(stream, ",\"%s\":\"", name);
    for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++)
        fprintf(stream, *at < ' ' || *at == '"' || *at == '\\' ? "\\u%04x" : "%c", *at);
    fputc('"', stream);
}

int brood_call(struct brood *brood, uint64_t id, const char *to, const char *key, const char *body,
               unsigned timeout_ms)
{
    char *members = NULL;
    size_t size;
    FILE *stream = open_memstream(&members, &size);
    if (stream == NULL) return -1;
    print_string_member(stream, "to", to);
    if (key != NULL) print_string_member(stream, "key", key);
    fprintf(stream, ",\"timeout_ms\":%u,\"body\":", timeout_ms);
    int result = fclose(stream) == 0 ? send_line(brood, "call", id, members, body) : -1;
    free(members);
    return result;
}

int brood_reply(struct brood *brood, const struct brood_event *call, const char *body)
{
    return send_line(brood, "reply", call->id, ",\"body\":", body);
}

int brood_resume(struct brood *brood, const struct brood_event *handoff, const char *state)
{
    return send_line(brood, "resume", handoff->id, ",\"state\":", state);
}

int brood_restart(struct brood *brood, const struct brood_event *handoff)
{
    return send_line(brood, "restart", handoff->id, "", "");
}

int brood_ignore(struct brood *brood, const struct brood_event *handoff)
{
    return send_line(brood, "ignore", handoff->id, "", "");
}

/* ---- the loop */

static int handle_call(struct brood *brood, const struct brood_callbacks *callbacks,
                       const struct brood_event *event)
{
    char *body = callbacks->call == NULL ? NULL : callbacks->call(event->value, callbacks->data);
    int result = brood_reply(brood, event, body);
    free(body);
    return result;
}

static int handle_handoff(struct brood *brood, const struct brood_callbacks *callbacks,
                          const struct brood_event *event)
{
    char *state = callbacks->begin_handoff == NULL
                      ? NULL
                      : callbacks->begin_handoff(event->value, callbacks->data);
    int result = state == NULL ? brood_restart(brood, event) : brood_resume(brood, event, state);
    free(state);
    return result;
}

static int dispatch(struct brood *brood, const struct brood_callbacks *callbacks,
                    const struct brood_event *event)
{
    void *data = callbacks->data;
    switch (event->kind) {
    case BROOD_MESSAGE:
        if (callbacks->message != NULL) callbacks->message(event->value, data);
        break;
    case BROOD_CALL: return handle_call(brood, callbacks, event);
    case BROOD_BEGIN_HANDOFF: return handle_handoff(brood, callbacks, event);
    case BROOD_END_HANDOFF:
        if (callbacks->end_handoff != NULL) callbacks->end_handoff(event->value, data);
        break;
    case BROOD_RESOLVE_CONFLICT:
        if (callbacks->resolve_conflict != NULL) callbacks->resolve_conflict(event->value, data);
        break;
    case BROOD_RESULT:
    case BROOD_FAILURE:
        if (callbacks->result != NULL)
            callbacks->result(event->id, event->kind == BROOD_RESULT, event->value, data);
        break;
    case BROOD_OTHER: break;
    }
    return 0;
}

int brood_step(struct brood *brood, const struct brood_callbacks *callbacks, int timeout_ms)
{
    struct brood_event event = {.value = NULL};
    int received = brood_receive(brood, &event, timeout_ms);
    if (received <= 0) return received;
    int result = dispatch(brood, callbacks, &event);
    brood_event_clear(&event);
    return result < 0 && errno != EMSGSIZE ? -1 : 1;
}
