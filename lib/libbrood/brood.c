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
    char *new_state; /* set but not sent yet, or NULL */
    bool has_new_alarm;
    int64_t new_alarm_at_ms;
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
    if (fd < 0) return -1;
    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0) return fd;
    close(fd);
    return -1;
}

struct brood *brood_open(void)
{
    const char *text = getenv("BROOD_CHANNEL_FD");
    char *end = NULL;
    long number = -1;
    if (text != NULL) number = strtol(text, &end, 10);
    if (text == NULL || end == text || *end != '\0' || number < 0 || number > 1 << 20) {
        errno = ENOENT;
        return NULL;
    }
    const char *path = getenv("BROOD_CHANNEL_SOCKET");
    struct stat status;
    if (path != NULL && (fstat((int)number, &status) != 0 || !S_ISSOCK(status.st_mode)))
        number = connect_to(path);
    if (number < 0) return NULL;
    if (fcntl((int)number, F_SETFD, FD_CLOEXEC) != 0) return NULL;
    struct brood *brood = calloc(1, sizeof *brood);
    if (brood == NULL) return NULL;
    brood->fd = (int)number;
    unsetenv("BROOD_CHANNEL_FD");
    unsetenv("BROOD_CHANNEL_SOCKET");
    return brood;
}

void brood_close(struct brood *brood)
{
    if (brood == NULL) return;
    close(brood->fd);
    free(brood->new_state);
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
    if (strcmp(type, "\"alarm\"") == 0) return BROOD_ALARM;
    if (strcmp(type, "\"saved\"") == 0) return BROOD_SAVED;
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
    const char *type = NULL, *id = "0", *alarm_at = "0", *value = NULL;
    bool failed = false;
    for (bool more = *line == '{'; more;) {
        char *member = line + 1;
        line = member_end(member);
        if (line == NULL) return 0;
        more = *line == ',';
        *line = '\0';
        match(member, "\"type\":", &type);
        match(member, "\"id\":", &id);
        match(member, "\"alarm_at\":", &alarm_at);
        match(member, "\"body\":", &value);
        match(member, "\"state\":", &value);
        if (value == NULL) match(member, "\"reason\":", &value);
        failed |= match(member, "\"error\":", &value);
    }
    if (type == NULL) return 0;
    event->id = strtoull(id, NULL, 10);
    event->alarm_at_ms = strtoll(alarm_at, NULL, 10);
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
        if (skipped) continue;
        int parsed = parse(start, event);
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
        if (left_ms < 0) left_ms = 0;
        int wait_ms = timeout_ms < 0 ? -1 : (int)left_ms;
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

/* A line that is being composed. */
struct line {
    FILE *stream;
    char *text;
    size_t size;
    bool too_large;
};

/* An `id` of 0 is omitted. Returns 0, after which line_send must be called, or -1 with errno. */
static int line_begin(struct line *line, const char *type, uint64_t id)
{
    *line = (struct line){.text = NULL};
    line->stream = open_memstream(&line->text, &line->size);
    if (line->stream == NULL) return -1;
    fprintf(line->stream, "{\"type\":\"%s\"", type);
    if (id != 0) fprintf(line->stream, ",\"id\":%llu", (unsigned long long)id);
    return 0;
}

/* A value that is too large is sent too: the agent then tells whoever is waiting for it. */
static void line_add_value(struct line *line, const char *name, const char *value)
{
    if (value == NULL) value = "null";
    if (strlen(value) > BROOD_BODY_MAX) line->too_large = true;
    fprintf(line->stream, ",\"%s\":%s", name, value);
}

/* Adds nothing if `text` is NULL. */
static void line_add_string(struct line *line, const char *name, const char *text)
{
    if (text == NULL) return;
    fprintf(line->stream, ",\"%s\":\"", name);
    for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++)
        fprintf(line->stream, *at < ' ' || *at == '"' || *at == '\\' ? "\\u%04x" : "%c", *at);
    fputc('"', line->stream);
}

/* Sends and releases the line. */
static int line_send(const struct brood *brood, struct line *line)
{
    fputs("}\n", line->stream);
    bool incomplete = ferror(line->stream) != 0;
    int closed = fclose(line->stream);
    if (incomplete || closed != 0 || line->text == NULL) {
        free(line->text);
        errno = ENOMEM;
        return -1;
    }
    for (size_t i = 0; i < line->size - 1; i++)
        if (line->text[i] == '\n') line->text[i] = ' '; /* in JSON it can only be white space */
    int result = send_all(brood, line->text, line->size);
    free(line->text);
    if (result != 0 || !line->too_large) return result;
    errno = EMSGSIZE;
    return -1;
}

/* Changes that could not be sent are kept, so that no later reply goes out without them. */
static int line_send_with_changes(struct brood *brood, struct line *line)
{
    if (brood->new_state != NULL) line_add_value(line, "state", brood->new_state);
    if (brood->has_new_alarm && brood->new_alarm_at_ms == 0) line_add_value(line, "alarm_at", NULL);
    else if (brood->has_new_alarm)
        fprintf(line->stream, ",\"alarm_at\":%lld", (long long)brood->new_alarm_at_ms);
    int result = line_send(brood, line);
    if (result != 0 && errno != EMSGSIZE) return result;
    free(brood->new_state);
    brood->new_state = NULL;
    brood->has_new_alarm = false;
    return result;
}

int brood_set_state(struct brood *brood, const char *state)
{
    char *copy = strdup(state != NULL ? state : "null");
    if (copy == NULL) return -1;
    free(brood->new_state);
    brood->new_state = copy;
    return 0;
}

void brood_set_alarm(struct brood *brood, int64_t at_ms)
{
    brood->has_new_alarm = true;
    brood->new_alarm_at_ms = at_ms;
}

int brood_save(struct brood *brood, uint64_t id)
{
    struct line line;
    if (line_begin(&line, "save", id) != 0) return -1;
    return line_send_with_changes(brood, &line);
}

static int save_if_changed(struct brood *brood)
{
    if (brood->new_state == NULL && !brood->has_new_alarm) return 0;
    return brood_save(brood, 0);
}

int brood_call(struct brood *brood, const struct brood_request *request)
{
    struct line line;
    if (line_begin(&line, "call", request->id) != 0) return -1;
    line_add_string(&line, "to", request->to);
    line_add_string(&line, "key", request->key);
    line_add_string(&line, "idempotency_key", request->idempotency_key);
    if (request->timeout_ms != 0) fprintf(line.stream, ",\"timeout_ms\":%u", request->timeout_ms);
    line_add_value(&line, "body", request->body);
    return line_send(brood, &line);
}

int brood_reply(struct brood *brood, const struct brood_event *call, const char *body)
{
    struct line line;
    if (line_begin(&line, "reply", call->id) != 0) return -1;
    line_add_value(&line, "body", body);
    return line_send_with_changes(brood, &line);
}

/* Unsent changes go first, because the process may be stopped right after its answer. */
static int answer_handoff(struct brood *brood, const char *type, uint64_t id, const char *state)
{
    struct line line;
    if (save_if_changed(brood) != 0) return -1;
    if (line_begin(&line, type, id) != 0) return -1;
    if (state != NULL) line_add_value(&line, "state", state);
    return line_send(brood, &line);
}

int brood_resume(struct brood *brood, const struct brood_event *handoff, const char *state)
{
    return answer_handoff(brood, "resume", handoff->id, state != NULL ? state : "null");
}

int brood_restart(struct brood *brood, const struct brood_event *handoff)
{
    return answer_handoff(brood, "restart", handoff->id, NULL);
}

int brood_ignore(struct brood *brood, const struct brood_event *handoff)
{
    return answer_handoff(brood, "ignore", handoff->id, NULL);
}

/* ---- the loop */

static int handle_call(struct brood *brood, const struct brood_callbacks *callbacks,
                       const struct brood_event *event)
{
    char *body = NULL;
    if (callbacks->call != NULL) body = callbacks->call(event->value, callbacks->data);
    int result = brood_reply(brood, event, body);
    free(body);
    return result;
}

static int handle_handoff(struct brood *brood, const struct brood_callbacks *callbacks,
                          const struct brood_event *event)
{
    char *state = NULL;
    if (callbacks->begin_handoff != NULL)
        state = callbacks->begin_handoff(event->value, callbacks->data);
    if (state == NULL) return brood_restart(brood, event);
    int result = brood_resume(brood, event, state);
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
        if (callbacks->end_handoff != NULL && event->value != NULL)
            callbacks->end_handoff(event->value, data);
        break;
    case BROOD_RESOLVE_CONFLICT:
        if (callbacks->resolve_conflict != NULL) callbacks->resolve_conflict(event->value, data);
        break;
    case BROOD_RESULT:
    case BROOD_FAILURE:
        if (callbacks->result != NULL)
            callbacks->result(event->id, event->kind == BROOD_RESULT, event->value, data);
        break;
    case BROOD_ALARM:
        if (callbacks->alarm != NULL) callbacks->alarm(data);
        return brood_reply(brood, event, NULL);
    case BROOD_SAVED:
        if (callbacks->saved != NULL) callbacks->saved(event->id, data);
        break;
    case BROOD_OTHER: break;
    }
    return save_if_changed(brood);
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
