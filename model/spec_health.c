#include "model/spec_health.h"
#include "model/limits.h"
#include "model/spec.h"
#include <glib.h>
#include <string.h>

#define TIME_MAX_MS (INT64_C(24) * 3600 * 1000) /* longer is a slip in the unit */
#define STABLE_MAX_MS (30 * TIME_MAX_MS)
#define INTERVAL_MIN_MS 100
#define FAILURES_MAX 1000
#define PATH_SIZE 1024
#define HOST_SIZE 255

static bool check_range(int64_t value, int64_t min, int64_t max, const char *key,
                        const struct json_path *at, struct fault *fault)
{
    if (value >= min && value <= max) return true;
    return json_path_refuse_key(at, key, fault,
                                "%s is %" G_GINT64_FORMAT ", but must be between %" G_GINT64_FORMAT
                                " and %" G_GINT64_FORMAT,
                                key, value, min, max);
}

static bool is_label(const Brood__ChildSpec *spec, const char *port)
{
    for (size_t i = 0; i < spec->n_ports; i++)
        if (strcmp(spec->ports[i]->key, port) == 0) return true;
    return false;
}

static bool check_port(const Brood__ChildSpec *spec, const char *port, const struct json_path *at,
                       struct fault *fault)
{
    if (port == NULL) {
        return json_path_refuse_key(at, "port", fault,
                                    "a port is missing: a label of ports, or a number");
    }
    if (is_label(spec, port) || spec_port_number(port) != 0) return true;
    return json_path_refuse_key(
        at, "port", fault, "'%.64s' is neither a label of ports nor a number of 1 to 65535", port);
}

/* It stands in the first line of a request. */
static bool check_path(const char *path, const struct json_path *at, struct fault *fault)
{
    bool good = path[0] == '/' && strlen(path) <= PATH_SIZE;
    for (const char *letter = path; good && *letter != '\0'; letter++)
        good = g_ascii_isgraph(*letter);
    if (good) return true;
    return json_path_refuse_key(at, "path", fault,
                                "'%.64s' is not a path: it must begin with '/', have no spaces or "
                                "control characters, and at most %d bytes",
                                path, PATH_SIZE);
}

/* So does this. */
static bool check_host(const char *host, const struct json_path *at, struct fault *fault)
{
    bool good = host == NULL || (host[0] != '\0' && strlen(host) <= HOST_SIZE);
    for (const char *letter = host; good && letter != NULL && *letter != '\0'; letter++)
        good = g_ascii_isalnum(*letter) || strchr(".-_:[]", *letter) != NULL;
    if (good) return true;
    return json_path_refuse_key(at, "host", fault,
                                "'%.64s' is not a host: a name or an address, and perhaps a port, "
                                "of at most %d bytes",
                                host, HOST_SIZE);
}

/* What another type would look at is a mistake. */
static bool refuse_useless(bool given, const char *key, const char *types,
                           const struct json_path *at, struct fault *fault)
{
    if (!given) return true;
    return json_path_refuse_key(at, key, fault, "%s is for the type %s", key, types);
}

static bool is_given_path(const char *path)
{
    return strcmp(path, "/") != 0;
}

static bool check_command(char *const *command, size_t count, const struct json_path *at,
                          struct fault *fault)
{
    if (count == 0 || command[0][0] == '\0') {
        return json_path_refuse_key(at, "command", fault,
                                    "a command is missing: the program and its arguments");
    }
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += strlen(command[i]) + 1;
    if (count <= LIMIT_EXEC_STRINGS && size <= LIMIT_EXEC_BYTES) return true;
    return json_path_refuse_key(at, "command", fault,
                                "the command has %zu arguments and %zu bytes: %d and %u are "
                                "allowed",
                                count, size, LIMIT_EXEC_STRINGS, LIMIT_EXEC_BYTES);
}

/* What both have, each for its own types. */
struct means {
    bool http, tcp, command;
    const char *command_type;
    const char *port, *path, *host;
    char *const *arguments;
    size_t count;
};

static bool check_means(const Brood__ChildSpec *spec, const struct means *means,
                        const struct json_path *at, struct fault *fault)
{
    return (means->http || means->tcp
                ? check_port(spec, means->port, at, fault)
                : refuse_useless(means->port != NULL, "port", "http or tcp", at, fault)) &&
           (means->http ? check_path(means->path, at, fault) && check_host(means->host, at, fault)
                        : refuse_useless(is_given_path(means->path), "path", "http", at, fault) &&
                              refuse_useless(means->host != NULL, "host", "http", at, fault)) &&
           (means->command
                ? check_command(means->arguments, means->count, at, fault)
                : refuse_useless(means->count > 0, "command", means->command_type, at, fault));
}

static bool check_ready(const Brood__ChildSpec *spec, const struct json_path *parent,
                        struct fault *fault)
{
    const Brood__Ready *ready = spec->ready;
    struct json_path at = json_path_key(parent, "ready");
    struct means means = {.http = ready->type == BROOD__READY__TYPE__HTTP,
                          .tcp = ready->type == BROOD__READY__TYPE__TCP,
                          .command = ready->type == BROOD__READY__TYPE__COMMAND,
                          .command_type = "command",
                          .port = ready->port,
                          .path = ready->path,
                          .host = ready->host,
                          .arguments = ready->command,
                          .count = ready->n_command};
    return check_range(ready->timeout_ms, 1, TIME_MAX_MS, "timeout_ms", &at, fault) &&
           check_range(ready->stable_ms, 0, STABLE_MAX_MS, "stable_ms", &at, fault) &&
           check_means(spec, &means, &at, fault);
}

static bool check_health(const Brood__ChildSpec *spec, const struct json_path *parent,
                         struct fault *fault)
{
    const Brood__Health *health = spec->health;
    struct json_path at = json_path_key(parent, "health");
    bool notify = health->type == BROOD__HEALTH__TYPE__NOTIFY;
    struct means means = {.http = health->type == BROOD__HEALTH__TYPE__HTTP,
                          .tcp = health->type == BROOD__HEALTH__TYPE__TCP,
                          .command = health->type == BROOD__HEALTH__TYPE__EXEC,
                          .command_type = "exec",
                          .port = health->port,
                          .path = health->path,
                          .host = health->host,
                          .arguments = health->command,
                          .count = health->n_command};
    return check_means(spec, &means, &at, fault) &&
           check_range(health->interval_ms, INTERVAL_MIN_MS, TIME_MAX_MS, "interval_ms", &at,
                       fault) &&
           check_range(health->timeout_ms, 1, TIME_MAX_MS, "timeout_ms", &at, fault) &&
           check_range(health->failures, 1, FAILURES_MAX, "failures", &at, fault) &&
           check_range(health->start_period_ms, 0, TIME_MAX_MS, "start_period_ms", &at, fault) &&
           refuse_useless(notify && health->start_period_ms > 0, "start_period_ms",
                          "http, tcp or exec", &at, fault);
}

bool spec_health_check(const Brood__ChildSpec *spec, const struct json_path *at,
                       struct fault *fault)
{
    return (spec->ready == NULL || check_ready(spec, at, fault)) &&
           (spec->health == NULL || check_health(spec, at, fault));
}

bool spec_uses_notify(const Brood__ChildSpec *spec)
{
    return (spec->ready != NULL && spec->ready->type == BROOD__READY__TYPE__NOTIFY) ||
           (spec->health != NULL && spec->health->type == BROOD__HEALTH__TYPE__NOTIFY);
}

uint32_t spec_port_number(const char *port)
{
    size_t size = strlen(port);
    if (size == 0 || size > 5 || strspn(port, "0123456789") != size) return 0;
    uint64_t number = g_ascii_strtoull(port, NULL, 10);
    return number <= UINT16_MAX ? (uint32_t)number : 0;
}
