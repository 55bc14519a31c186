/* brood.c — opens the channel, and reads its events. */
#include "lib/libbrood/internal.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

/* The agent's escapes can triple a value, and an undelivered message comes with an error. */
#define LINE_MAX_BYTES (4 * BROOD_BODY_MAX)
#define PEEK_BYTES 16384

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
    brood->awaits_state = getenv("BROOD_HANDOFF") != NULL;
    unsetenv("BROOD_CHANNEL_FD");
    unsetenv("BROOD_CHANNEL_SOCKET");
    return brood;
}

void brood_close(struct brood *brood)
{
    if (brood == NULL) return;
    close(brood->fd);
    free(brood->input.text.bytes);
    free(brood->sender);
    free(brood->open_calls.items);
    free(brood->awaited.items);
    free(brood->new_state);
    free(brood->prepared.objects.bytes);
    free(brood->error.bytes);
    free(brood->state);
    free(brood->batch.objects.bytes);
    free(brood->begun_calls.bytes);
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

const char *brood_sender(const struct brood *brood)
{
    return brood->sender;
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
    if (strcmp(type, "\"undelivered\"") == 0) return BROOD_UNDELIVERED;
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
static int parse(struct brood *brood, char *line, struct brood_event *event)
{
    const char *type = NULL, *id = "0", *send_id = "0", *alarm_at = "0", *value = NULL;
    const char *sender = NULL;
    bool failed = false;
    for (bool more = *line == '{'; more;) {
        char *member = line + 1;
        line = member_end(member);
        if (line == NULL) return 0;
        more = *line == ',';
        *line = '\0';
        match(member, "\"type\":", &type);
        match(member, "\"id\":", &id);
        match(member, "\"from\":\"", &sender);
        match(member, "\"send_id\":", &send_id);
        match(member, "\"alarm_at\":", &alarm_at);
        match(member, "\"at\":", &alarm_at);
        match(member, "\"body\":", &value);
        match(member, "\"state\":", &value);
        if (value == NULL) match(member, "\"reason\":", &value);
        failed |= match(member, "\"error\":", &value);
    }
    if (type == NULL) return 0;
    free(brood->sender);
    brood->sender = sender != NULL ? strndup(sender, strcspn(sender, "\"")) : NULL;
    if (sender != NULL && brood->sender == NULL) return -1;
    event->id = strtoull(id, NULL, 10);
    event->request_id = strtoull(send_id, NULL, 10);
    event->alarm_at_ms = strtoll(alarm_at, NULL, 10);
    event->kind = kind_of(type, event->id != 0, failed);
    event->value = value != NULL ? strdup(value) : NULL;
    return value != NULL && event->value == NULL ? -1 : 1;
}

char *libbrood_copy_error(char *notice)
{
    const char *error;
    for (char *end = notice; *end == '{' || *end == ',';) {
        char *member = end + 1;
        end = member_end(member);
        if (end == NULL) break;
        if (match(member, "\"error\":", &error)) return strndup(error, (size_t)(end - error));
    }
    return strdup("{}");
}

bool libbrood_ids_add(struct ids *ids, uint64_t id)
{
    if (ids->count == ids->capacity) {
        uint64_t *items = reallocarray(ids->items, 2 * ids->count + 8, sizeof *items);
        if (items == NULL) return false;
        ids->items = items;
        ids->capacity = 2 * ids->count + 8;
    }
    ids->items[ids->count++] = id;
    return true;
}

/* Returns the count if it is missing. */
static size_t find_id(const struct ids *ids, uint64_t id)
{
    size_t at = 0;
    while (at < ids->count && ids->items[at] != id)
        at++;
    return at;
}

bool libbrood_ids_contain(const struct ids *ids, uint64_t id)
{
    return find_id(ids, id) < ids->count;
}

bool libbrood_ids_remove(struct ids *ids, uint64_t id)
{
    size_t at = find_id(ids, id);
    if (at == ids->count) return false;
    ids->items[at] = ids->items[--ids->count];
    return true;
}

/* Notes what the event means for later changes. Returns false with errno. */
static bool note_event(struct brood *brood, struct brood_event *event)
{
    if (event->kind == BROOD_END_HANDOFF && event->value != NULL) {
        free(brood->state);
        brood->state = strdup(event->value);
        brood->awaits_state = brood->state == NULL;
        brood->knows_alarm = true;
        brood->alarm_at_ms = event->alarm_at_ms;
        return brood->state != NULL;
    }
    errno = EPROTO;
    if (brood->awaits_state) return false;
    bool is_outcome = event->kind == BROOD_RESULT || event->kind == BROOD_FAILURE;
    if (is_outcome && !libbrood_ids_remove(&brood->awaited, event->id)) event->kind = BROOD_OTHER;
    if (event->request_id != 0 && !libbrood_ids_remove(&brood->awaited, event->request_id))
        event->request_id = 0;
    bool needs_reply =
        event->kind == BROOD_CALL || event->kind == BROOD_ALARM || event->kind == BROOD_UNDELIVERED;
    return !needs_reply || libbrood_ids_add(&brood->open_calls, event->id);
}

static char *find_line_end(const struct input *input)
{
    if (input->removed == input->text.size) return NULL;
    return memchr(input->text.bytes + input->removed, '\n', input->text.size - input->removed);
}

bool libbrood_has_line(const struct brood *brood)
{
    return find_line_end(&brood->input) != NULL;
}

/* Removes bytes that were peeked at from the socket, up to the offset `end`. */
static bool remove_until(struct brood *brood, size_t end)
{
    struct input *input = &brood->input;
    while (input->removed < end) {
        ssize_t size =
            recv(brood->fd, input->text.bytes + input->removed, end - input->removed, MSG_DONTWAIT);
        if (size == 0) errno = ECONNRESET;
        if (size <= 0 && errno != EINTR) return false;
        if (size > 0) input->removed += (size_t)size;
    }
    return true;
}

/* The next event of what was peeked at; returns as parse, with 0 when no whole line is left. */
static int next_event(struct brood *brood, struct brood_event *event)
{
    struct input *input = &brood->input;
    for (char *end; (end = find_line_end(input)) != NULL;) {
        char *line = input->text.bytes + input->start;
        if (!remove_until(brood, (size_t)(end + 1 - input->text.bytes))) return -1;
        input->start = input->removed;
        *end = '\0';
        int parsed = input->is_skipping ? 0 : parse(brood, line, event);
        input->is_skipping = false;
        if (parsed != 0) return parsed;
    }
    if (!remove_until(brood, input->text.size)) return -1;
    size_t size = input->text.size - input->start;
    if (size > LINE_MAX_BYTES) input->is_skipping = true;
    if (input->is_skipping) size = 0;
    if (size > 0) memmove(input->text.bytes, input->text.bytes + input->start, size);
    input->start = 0;
    input->removed = input->text.size = size;
    return 0;
}

/* Returns false with errno if the channel is closed or broken. */
static bool peek(struct brood *brood)
{
    struct text *text = &brood->input.text;
    if (!libbrood_text_reserve(text, PEEK_BYTES)) return false;
    ssize_t size = recv(brood->fd, text->bytes + text->size, PEEK_BYTES, MSG_PEEK | MSG_DONTWAIT);
    if (size == 0) errno = ECONNRESET;
    if (size > 0) text->size += (size_t)size;
    return size > 0 || errno == EAGAIN || errno == EINTR;
}

long long libbrood_now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (long long)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

int brood_receive(struct brood *brood, struct brood_event *event, int timeout_ms)
{
    long long end_ms = libbrood_now_us() / 1000 + timeout_ms;
    int result;
    while ((result = next_event(brood, event)) == 0) {
        long long left_ms = end_ms - libbrood_now_us() / 1000;
        if (left_ms < 0) left_ms = 0;
        int wait_ms = timeout_ms < 0 ? -1 : (int)left_ms;
        struct pollfd polled = {.fd = brood->fd, .events = POLLIN};
        int ready = poll(&polled, 1, wait_ms);
        if (ready < 0 && errno == EINTR) return 0; /* a signal: the caller may want to know */
        if (ready <= 0) return ready;
        if (!peek(brood)) return -1;
    }
    if (result < 0 || note_event(brood, event)) return result;
    int error = errno;
    brood_event_clear(event);
    errno = error;
    return -1;
}
