#include "agent/helpers/warden/request_check.h"
#include <string.h>

#define SIGNAL_MAX 64
#define UMASK_MAX 0777u

static bool is_alphanumeric(char letter)
{
    return (letter >= 'a' && letter <= 'z') || (letter >= '0' && letter <= '9');
}

static_assert(WARDEN_NAME_SIZE > LIMIT_CHILD_NAME_SIZE, "every name must fit");

static bool key_is_good(const char *key)
{
    for (const char *at = key; *at != '\0'; at++)
        if ((unsigned char)*at < ' ') return false;
    return key[0] != '\0' && strlen(key) <= LIMIT_KEY_BYTES;
}

bool request_name_is_good(const char name[static WARDEN_NAME_SIZE])
{
    if (strnlen(name, WARDEN_NAME_SIZE) == WARDEN_NAME_SIZE) return false;
    size_t size = strcspn(name, "/");
    bool is_key = name[size] == '/';
    if (size == 0 || size > (is_key ? LIMIT_ON_DEMAND_NAME_SIZE : LIMIT_NAME_SIZE)) return false;
    for (size_t i = 0; i < size; i++) {
        bool inside = i > 0 && i + 1 < size;
        if (is_alphanumeric(name[i])) continue;
        if (!inside || strchr("._-", name[i]) == NULL) return false;
    }
    return !is_key || key_is_good(name + size + 1);
}

/* Parses `count` strings from `*at`; false when they do not end before `end`. */
static bool parse_strings(char **at, char *end, uint32_t count, char **strings)
{
    for (uint32_t i = 0; i < count; i++) {
        char *zero = memchr(*at, '\0', (size_t)(end - *at));
        if (zero == NULL) return false;
        strings[i] = *at;
        *at = zero + 1;
    }
    strings[count] = NULL;
    return true;
}

static const char *check_start(struct warden_start *start, size_t size,
                               struct request_strings *strings)
{
    if (start->argument_count == 0) return "no command";
    if (start->argument_count > LIMIT_EXEC_STRINGS) return "too many arguments";
    if (start->variable_count > LIMIT_EXEC_STRINGS) return "too many variables";
    if (start->group_count > WARDEN_GROUPS_MAX) return "too many groups";
    if (start->umask > UMASK_MAX) return "invalid umask";
    if (start->stop_signal < 1 || start->stop_signal > SIGNAL_MAX) return "invalid stop signal";
    if (start->shutdown_ms < -1) return "invalid shutdown timeout";
    for (size_t i = 0; i < WARDEN_RESOURCES; i++)
        if (start->limits[i] > INT64_MAX / 1024) return "a resource limit is too high";
    char *at = (char *)start + sizeof *start;
    char *end = (char *)start + size;
    char *directory[2];
    if (!parse_strings(&at, end, start->argument_count, strings->arguments) ||
        !parse_strings(&at, end, start->variable_count, strings->variables) ||
        !parse_strings(&at, end, 1, directory)) {
        return "unterminated strings";
    }
    strings->cleanup_ms = 0;
    if (start->header.kind == WARDEN_START_RUNNER) {
        if ((size_t)(end - at) < sizeof strings->cleanup_ms) return "too short";
        memcpy(&strings->cleanup_ms, at, sizeof strings->cleanup_ms);
        at += sizeof strings->cleanup_ms;
    }
    if (at != end) return "unexpected data after the strings";
    if (strings->arguments[0][0] == '\0') return "empty command";
    strings->directory = directory[0][0] == '\0' ? "/" : directory[0];
    return NULL;
}

const char *request_check(void *message, size_t size, struct request_strings *strings)
{
    const struct warden_header *header = message;
    if (size < sizeof *header) return "the message is shorter than a header";
    if (header->size != size) return "the size does not match the header";
    size_t size_wanted = 0;
    const char *name = NULL;
    switch (header->kind) {
    case WARDEN_START:
    case WARDEN_START_JOB:
    case WARDEN_START_RUNNER:
        if (size < sizeof(struct warden_start)) return "too short";
        size_wanted = size; /* strings follow */
        name = ((const struct warden_start *)message)->identity.name;
        break;
    case WARDEN_SIGNAL:
        size_wanted = sizeof(struct warden_signal);
        name = ((const struct warden_signal *)message)->identity.name;
        break;
    case WARDEN_STOP:
        size_wanted = sizeof(struct warden_stop);
        name = ((const struct warden_stop *)message)->identity.name;
        break;
    case WARDEN_RUNNER_REQUEST:
        size_wanted = sizeof(struct warden_runner_request);
        name = ((const struct warden_runner_request *)message)->identity.name;
        break;
    case WARDEN_FORGET:
        size_wanted = sizeof(struct warden_forget);
        name = ((const struct warden_forget *)message)->identity.name;
        break;
    case WARDEN_FREEZE:
    case WARDEN_THAW:
        size_wanted = sizeof(struct warden_freeze);
        name = ((const struct warden_freeze *)message)->name;
        break;
    case WARDEN_LEASE: size_wanted = sizeof(struct warden_lease); break;
    case WARDEN_LEAVING:
    case WARDEN_GRANTED:
    case WARDEN_HANGING:
    case WARDEN_SHUTDOWN:
    case WARDEN_SERVING: size_wanted = sizeof(struct warden_header); break;
    default: return "unknown message kind";
    }
    if (size != size_wanted) return "wrong size for the message kind";
    if (name != NULL && !request_name_is_good(name)) return "invalid name";
    if (header->kind == WARDEN_START || header->kind == WARDEN_START_JOB ||
        header->kind == WARDEN_START_RUNNER)
        return check_start(message, size, strings);
    if (header->kind == WARDEN_LEASE &&
        ((const struct warden_lease *)message)->note_size > WARDEN_NOTE_SIZE)
        return "the lease note is too long";
    if (header->kind == WARDEN_SIGNAL) {
        int32_t number = ((const struct warden_signal *)message)->signal;
        if (number < 1 || number > SIGNAL_MAX) return "invalid signal";
    }
    if (header->kind == WARDEN_RUNNER_REQUEST) {
        uint32_t request = ((const struct warden_runner_request *)message)->request;
        if (request != RUNNER_READY && request != RUNNER_RELOAD) return "invalid runner request";
    }
    if (header->kind == WARDEN_STOP) {
        const struct warden_stop *stop = message;
        if (stop->signal < 0 || stop->signal > SIGNAL_MAX) return "invalid signal";
        if (stop->kill_after_ms < -1) return "invalid timeout";
    }
    return NULL;
}
