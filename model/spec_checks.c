/* spec_checks.c — the rules for `ready` and `health`. */
#include "base/address.h"
#include "model/spec_helpers.h"
#include <glib.h>
#include <string.h>

#define PROBE_MAX_MS DAY_MS /* timeouts and intervals of `ready` and `health` */

#define INTERVAL_MIN_MS 100
#define FAILURES_MAX 1000
#define HTTP_PATH_SIZE 1024
#define HOST_SIZE 255

static bool has_port(const Brood__ChildSpec *spec, const char *port)
{
    for (size_t i = 0; i < spec->n_ports; i++)
        if (strcmp(spec->ports[i]->key, port) == 0) return true;
    return false;
}

static bool check_probe_port(const Brood__ChildSpec *spec, const char *port,
                             const struct json_path *at, struct fault *fault)
{
    if (port == NULL) {
        return json_path_refuse_key(at, "port", fault,
                                    "a port is missing: a label of ports, or a number");
    }
    if (has_port(spec, port) || address_read_port(port) != 0) return true;
    return json_path_refuse_key(
        at, "port", fault, "'%.64s' is neither a label of ports nor a number of 1 to 65535", port);
}

/* The path goes into an HTTP request line verbatim. */
static bool check_path(const char *path, const struct json_path *at, struct fault *fault)
{
    bool good = path[0] == '/' && strlen(path) <= HTTP_PATH_SIZE;
    for (const char *letter = path; good && *letter != '\0'; letter++)
        good = g_ascii_isgraph(*letter);
    if (good) return true;
    return json_path_refuse_key(at, "path", fault,
                                "'%.64s' is not a path: it must begin with '/', have no spaces or "
                                "control characters, and at most %d bytes",
                                path, HTTP_PATH_SIZE);
}

/* The host goes into an HTTP header verbatim. */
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

/* Refuses a field that belongs to another type of probe. */
static bool refuse_useless(bool given, const char *key, const char *types,
                           const struct json_path *at, struct fault *fault)
{
    if (!given) return true;
    return json_path_refuse_key(at, key, fault, "%s is for the type %s", key, types);
}

/* The fields that `ready` and `health` share. */
struct probe {
    bool http, tcp, command;
    const char *command_type;
    const char *port, *path, *host;
    char *const *arguments;
    size_t count;
};

static bool check_probe(const Brood__ChildSpec *spec, const struct probe *probe,
                        const struct json_path *at, struct fault *fault)
{
    return (probe->http || probe->tcp
                ? check_probe_port(spec, probe->port, at, fault)
                : refuse_useless(probe->port != NULL, "port", "http or tcp", at, fault)) &&
           (probe->http
                ? check_path(probe->path, at, fault) && check_host(probe->host, at, fault)
                : refuse_useless(strcmp(probe->path, "/") != 0, "path", "http", at, fault) &&
                      refuse_useless(probe->host != NULL, "host", "http", at, fault)) &&
           (probe->command
                ? check_arguments(probe->arguments, probe->count, at, fault)
                : refuse_useless(probe->count > 0, "command", probe->command_type, at, fault));
}

bool check_ready(const Brood__ChildSpec *spec, const struct json_path *parent, struct fault *fault)
{
    const Brood__Ready *ready = spec->ready;
    struct json_path at = json_path_key(parent, "ready");
    struct probe probe = {.http = ready->type == BROOD__READY__TYPE__HTTP,
                          .tcp = ready->type == BROOD__READY__TYPE__TCP,
                          .command = ready->type == BROOD__READY__TYPE__COMMAND,
                          .command_type = "command",
                          .port = ready->port,
                          .path = ready->path,
                          .host = ready->host,
                          .arguments = ready->command,
                          .count = ready->n_command};
    return check_range(ready->timeout_ms, 1, PROBE_MAX_MS, "timeout_ms", &at, fault) &&
           check_range(ready->stable_ms, 0, TIME_MAX_MS, "stable_ms", &at, fault) &&
           check_probe(spec, &probe, &at, fault);
}

bool check_health(const Brood__ChildSpec *spec, const struct json_path *parent, struct fault *fault)
{
    const Brood__Health *health = spec->health;
    struct json_path at = json_path_key(parent, "health");
    bool notify = health->type == BROOD__HEALTH__TYPE__NOTIFY;
    struct probe probe = {.http = health->type == BROOD__HEALTH__TYPE__HTTP,
                          .tcp = health->type == BROOD__HEALTH__TYPE__TCP,
                          .command = health->type == BROOD__HEALTH__TYPE__EXEC,
                          .command_type = "exec",
                          .port = health->port,
                          .path = health->path,
                          .host = health->host,
                          .arguments = health->command,
                          .count = health->n_command};
    return check_probe(spec, &probe, &at, fault) &&
           check_range(health->interval_ms, INTERVAL_MIN_MS, PROBE_MAX_MS, "interval_ms", &at,
                       fault) &&
           check_range(health->timeout_ms, 1, PROBE_MAX_MS, "timeout_ms", &at, fault) &&
           check_range(health->failures, 1, FAILURES_MAX, "failures", &at, fault) &&
           check_range(health->start_period_ms, 0, PROBE_MAX_MS, "start_period_ms", &at, fault) &&
           refuse_useless(notify && health->start_period_ms > 0, "start_period_ms",
                          "http, tcp or exec", &at, fault);
}
