#include "lib/libbrood/brood.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define LINE_MAX_BYTES (BROOD_BODY_MAX + 1024)

struct brood {
    int fd;
    bool skipping;         /* the line that is coming is too long */
    size_t size, consumed; /* bytes read into `bytes`, and bytes already processed */
    char bytes[LINE_MAX_BYTES];
};

struct brood *brood_open(void)
{
    const char *text = getenv("BROOD_CHANNEL_FD");
    char *end = NULL;
    long number = text == NULL ? -1 : strtol(text, &end, 10);
    if (text == NULL || end == text || *end != '\0' || number < 0 || number > 1 << 20) {
        errno = ENOENT;
        return NULL;
    }
    if (fcntl((int)number, F_SETFD, FD_CLOEXEC) != 0) return NULL;
    struct brood *brood = malloc(sizeof *brood);
    if (brood == NULL) return NULL;
    brood->fd = (int)number;
    brood->skipping = false;
    brood->size = brood->consumed = 0;
    unsetenv("BROOD_CHANNEL_FD");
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
    cJSON_Delete(event->value);
    event->value = NULL;
}

static enum brood_kind kind_of(const char *type, bool has_id)
{
    if (strcmp(type, "message") == 0) return has_id ? BROOD_CALL : BROOD_MESSAGE;
    if (strcmp(type, "begin_handoff") == 0) return BROOD_BEGIN_HANDOFF;
    if (strcmp(type, "end_handoff") == 0) return BROOD_END_HANDOFF;
    if (strcmp(type, "resolve_conflict") == 0)
        return has_id ? BROOD_BEGIN_HANDOFF : BROOD_RESOLVE_CONFLICT;
    return BROOD_OTHER;
}

/* Returns false if the line is not a message, such as a partial line whose writer died. */
static bool parse(const char *line, size_t size, struct brood_event *event)
{
    cJSON *tree = cJSON_ParseWithLength(line, size);
    const char *type = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(tree, "type"));
    const cJSON *id = cJSON_GetObjectItemCaseSensitive(tree, "id");
    if (type != NULL) {
        event->kind = kind_of(type, cJSON_IsNumber(id));
        event->id = cJSON_IsNumber(id) && id->valuedouble > 0 ? (uint64_t)id->valuedouble : 0;
        event->value = cJSON_DetachItemFromObjectCaseSensitive(tree, "body");
        if (event->value == NULL)
            event->value = cJSON_DetachItemFromObjectCaseSensitive(tree, "state");
    }
    cJSON_Delete(tree);
    return type != NULL;
}

/* The next event of what was read; false when no whole line is left. */
static bool next_event(struct brood *brood, struct brood_event *event)
{
    for (;;) {
        char *start = brood->bytes + brood->consumed;
        char *end = memchr(start, '\n', brood->size - brood->consumed);
        if (end == NULL) break;
        brood->consumed = (size_t)(end + 1 - brood->bytes);
        bool skipped = brood->skipping;
        brood->skipping = false;
        if (!skipped && parse(start, (size_t)(end - start), event)) return true;
    }
    brood->size -= brood->consumed;
    memmove(brood->bytes, brood->bytes + brood->consumed, brood->size);
    brood->consumed = 0;
    if (brood->size == sizeof brood->bytes) {
        brood->skipping = true;
        brood->size = 0;
    }
    return false;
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
    while (!next_event(brood, event)) {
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
    return 1;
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

static int respond(const struct brood *brood, const char *type, uint64_t id, const char *key,
                   const cJSON *value)
{
    char head[96];
    char *text = value == NULL ? NULL : cJSON_PrintUnformatted(value);
    size_t text_size = text == NULL ? 4 : strlen(text);
    int result = -1;
    if (value != NULL && text == NULL) {
        errno = ENOMEM;
        return -1;
    }
    errno = EMSGSIZE;
    if (text_size <= BROOD_BODY_MAX) {
        int head_size = snprintf(head, sizeof head, "{\"type\":\"%s\"", type);
        if (id != 0) {
            head_size += snprintf(head + head_size, sizeof head - (size_t)head_size, ",\"id\":%llu",
                                  (unsigned long long)id);
        }
        if (key != NULL) {
            head_size +=
                snprintf(head + head_size, sizeof head - (size_t)head_size, ",\"%s\":", key);
        }
        result = send_all(brood, head, (size_t)head_size);
        if (result == 0 && key != NULL)
            result = send_all(brood, text == NULL ? "null" : text, text_size);
        if (result == 0) result = send_all(brood, "}\n", 2);
    }
    cJSON_free(text);
    return result;
}

int brood_reply(struct brood *brood, const struct brood_event *call, const cJSON *body)
{
    return respond(brood, "reply", call->id, "body", body);
}

int brood_resume(struct brood *brood, const struct brood_event *handoff, const cJSON *state)
{
    return respond(brood, "resume", handoff->id, "state", state);
}

int brood_restart(struct brood *brood, const struct brood_event *handoff)
{
    return respond(brood, "restart", handoff->id, NULL, NULL);
}

int brood_ignore(struct brood *brood, const struct brood_event *handoff)
{
    return respond(brood, "ignore", handoff->id, NULL, NULL);
}

/* ---- the loop */

static int handle_call(struct brood *brood, const struct brood_callbacks *callbacks,
                       const struct brood_event *event)
{
    cJSON *body = callbacks->call == NULL ? NULL : callbacks->call(event->value, callbacks->data);
    int result = brood_reply(brood, event, body);
    cJSON_Delete(body);
    return result;
}

static int handle_handoff(struct brood *brood, const struct brood_callbacks *callbacks,
                          const struct brood_event *event)
{
    cJSON *state =
        callbacks->begin_handoff == NULL ? NULL : callbacks->begin_handoff(callbacks->data);
    int result = state == NULL ? brood_restart(brood, event) : brood_resume(brood, event, state);
    cJSON_Delete(state);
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
    return result < 0 ? -1 : 1;
}
