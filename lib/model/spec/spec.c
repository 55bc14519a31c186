/* spec.c — validates specs. The bounds of each field come from the schema (field_rules.h); this
 * file checks the syntax of strings and the rules that involve several fields. Every refusal names
 * its field and says what is allowed. */
#include "lib/model/spec/spec.h"
#include "lib/base/address.h"
#include "lib/base/compare.h"
#include "lib/model/auth/child_token.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/json/json_path.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/daemon_client.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/field_rules.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/pattern.h"
#include "lib/model/spec/spec_helpers.h"
#include <glib.h>

#define PORT_LABEL_SIZE 32
#define KEY_SIZE 128
#define HTTP_PATH_SIZE 1024
#define HEADER_NAME_SIZE 64
#define HOST_SIZE 255

static bool is_name_edge(char c)
{
    return g_ascii_islower(c) || g_ascii_isdigit(c);
}

bool name_is_valid(const char *name)
{
    size_t size = 0;
    for (; name[size] != '\0'; size++) {
        char c = name[size];
        if (size == LIMIT_NAME_SIZE) return false;
        if (!is_name_edge(c) && c != '.' && c != '_' && c != '-') return false;
    }
    return size > 0 && is_name_edge(name[0]) && is_name_edge(name[size - 1]);
}

static bool check_name(const char *name, const struct json_path *at, struct fault *fault)
{
    if (name == NULL) return json_path_refuse(at, fault, "a name is required");
    if (name_is_valid(name)) return true;
    return json_path_refuse(at, fault,
                            "invalid name '%.80s': must be 1 to %d characters from a-z, 0-9, '.', "
                            "'_' and '-', and begin and end with a letter or digit",
                            name, LIMIT_NAME_SIZE);
}

bool name_check(const char *name, const char *field, struct fault *fault)
{
    struct json_path at = json_path_start(field);
    return check_name(name, &at, fault);
}

/* ------------------------------------------------------------- the process */

static bool check_command(const Brood__ChildSpec *spec, const struct json_path *at,
                          struct fault *fault)
{
    struct json_path command = json_path_key(at, "command");
    if (spec->n_command == 0) {
        return json_path_refuse(&command, fault,
                                "'command' is required: the program and its arguments, such as "
                                "[\"/bin/sleep\", \"60\"]");
    }
    if (spec->command[0][0] == '\0') {
        struct json_path program = json_path_index(&command, 0);
        return json_path_refuse(&program, fault, "the program's name is empty");
    }
    return true;
}

static bool check_variable(const char *key, const struct json_path *at, struct fault *fault)
{
    if (key[0] == '\0')
        return json_path_refuse(at, fault, "the name of an environment variable is empty");
    if (strchr(key, '=') != NULL || has_control_character(key)) {
        return json_path_refuse(
            at, fault,
            "invalid environment variable name '%.64s': '=' and control characters are not allowed",
            key);
    }
    if (strncmp(key, "BROOD_", 6) == 0) {
        return json_path_refuse(at, fault,
                                "'%.64s' is reserved: variables that begin with BROOD_ are set by "
                                "brood itself",
                                key);
    }
    return true;
}

static bool check_env(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault)
{
    struct json_path env = json_path_key(at, "env");
    for (size_t i = 0; i < spec->n_env; i++) {
        struct json_path entry = json_path_key(&env, spec->env[i]->key);
        if (!check_variable(spec->env[i]->key, &entry, fault)) return false;
    }
    return true;
}

static bool check_secret(const Brood__Secret *secret, const struct json_path *at,
                         struct fault *fault)
{
    if (secret->has_value && (!secret->set || secret->withheld))
        return json_path_refuse(at, fault, "a secret with a value cannot be unset or withheld");
    if (secret->name == NULL) return true;
    struct json_path name = json_path_key(at, "name");
    if (strchr(secret->name, '=') != NULL)
        return json_path_refuse(&name, fault, "the name of a secret cannot contain '='");
    return check_variable(secret->name, &name, fault);
}

static bool check_secrets(const Brood__ChildSpec *spec, const struct json_path *at,
                          struct fault *fault)
{
    struct json_path secrets = json_path_key(at, "secrets"), env = json_path_key(at, "env");
    for (size_t i = 0; i < spec->n_secrets; i++) {
        struct json_path entry = json_path_key(&secrets, spec->secrets[i]->key);
        if (strchr(entry.key, '=') != NULL) /* not quoted: the value may follow */
            return json_path_refuse(&secrets, fault, "the name of a secret cannot contain '='");
        if (!check_variable(entry.key, &entry, fault)) return false;
        if (!check_secret(spec->secrets[i]->value, &entry, fault)) return false;
    }
    for (size_t i = 0; i < spec->n_env; i++) {
        const Brood__Secret *secret = secrets_find(spec, spec->env[i]->key);
        if (secret == NULL || !secret->set) continue;
        return json_path_refuse_key(&env, spec->env[i]->key, fault,
                                    "'%.64s' is set in 'env' but is also a secret of '%s'; "
                                    "remove it from one of them",
                                    spec->env[i]->key, spec->name);
    }
    size_t count = spec->n_env + spec->n_secrets;
    if (count > LIMIT_EXEC_STRINGS)
        return json_path_refuse(&secrets, fault,
                                "too many variables and secrets: %zu exceeds the limit of %d",
                                count, LIMIT_EXEC_STRINGS);
    return true;
}

/* Command and environment travel to the warden in one message, with a NUL after each string. */
static bool check_exec_size(const Brood__ChildSpec *spec, const struct json_path *at,
                            struct fault *fault)
{
    size_t size = 0;
    for (size_t i = 0; i < spec->n_command; i++)
        size += strlen(spec->command[i]) + 1;
    for (size_t i = 0; i < spec->n_env; i++)
        size += strlen(spec->env[i]->key) + strlen(spec->env[i]->value) + 2;
    for (size_t i = 0; i < spec->n_secrets; i++)
        size += strlen(spec->secrets[i]->key) + secret_size(spec->secrets[i]->value) + 2;
    if (size <= LIMIT_EXEC_BYTES) return true;
    return json_path_refuse_key(
        at, "command", fault,
        "the total size of command, env and secrets is %zu bytes, which exceeds the limit of %u",
        size, LIMIT_EXEC_BYTES);
}

bool spec_check_secrets(const Brood__ChildSpec *spec, struct fault *fault)
{
    struct json_path at = json_path_start("");
    if (spec->n_secrets > LIMIT_SECRETS)
        return json_path_refuse_key(&at, "secrets", fault,
                                    "too many secrets: %zu exceeds the limit of %d",
                                    spec->n_secrets, LIMIT_SECRETS);
    if (!check_secrets(spec, &at, fault)) return false;
    return check_exec_size(spec, &at, fault);
}

static bool check_umask(const char *umask, const struct json_path *at, struct fault *fault)
{
    size_t size = strlen(umask);
    if (size >= 1 && size <= 4 && strspn(umask, "01234567") == size) return true;
    return json_path_refuse_key(
        at, "umask", fault, "invalid umask '%.64s': must be 1 to 4 octal digits, such as \"0022\"",
        umask);
}

static bool check_process(const Brood__ChildSpec *spec, const struct json_path *at,
                          struct fault *fault)
{
    if (!check_command(spec, at, fault)) return false;
    if (!check_env(spec, at, fault)) return false;
    if (!check_secrets(spec, at, fault)) return false;
    if (!check_exec_size(spec, at, fault)) return false;
    if (!artifacts_check(spec, at, fault)) return false;
    if (spec->cwd != NULL && spec->cwd[0] != '/' && !artifacts_hold_path(spec, spec->cwd) &&
        !g_str_has_prefix(spec->cwd, "${BROOD_DATA_DIR}")) {
        return json_path_refuse_key(
            at, "cwd", fault,
            "'%.64s' is not an absolute path: it must begin with '/', "
            "with ${BROOD_DATA_DIR}, or with ${BROOD_ARTIFACTS} if the spec "
            "has artifacts",
            spec->cwd);
    }
    if (!isolation_check(spec, at, fault)) return false;
    if (spec->user != NULL) {
        if (spec->user[0] == '\0' || has_control_character(spec->user)) {
            return json_path_refuse_key(at, "user", fault,
                                        "'user' must not be empty or contain control characters; "
                                        "omit it to run as the default user");
        }
        const char *colon = strchr(spec->user, ':');
        if (colon != NULL && (colon == spec->user || colon[1] == '\0' || strchr(colon + 1, ':'))) {
            return json_path_refuse_key(
                at, "user", fault,
                "invalid user '%.64s': must be USER or USER:GROUP, each a name or a number",
                spec->user);
        }
    }
    return check_umask(spec->umask, at, fault);
}

/* ----------------------------------------------------- readiness and health */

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
                                    "'port' is required: a label from 'ports', or a port number");
    }
    if (has_port(spec, port) || address_read_port(port) != 0) return true;
    return json_path_refuse_key(
        at, "port", fault,
        "invalid port '%.64s': must be a label from 'ports', or a number from 1 to 65535", port);
}

/* The path goes into an HTTP request line verbatim. */
static bool check_path(const char *path, const struct json_path *at, struct fault *fault)
{
    bool good = path[0] == '/' && strlen(path) <= HTTP_PATH_SIZE;
    for (const char *letter = path; good && *letter != '\0'; letter++)
        good = g_ascii_isgraph(*letter);
    if (good) return true;
    return json_path_refuse_key(at, "path", fault,
                                "invalid path '%.64s': must begin with '/', contain no spaces or "
                                "control characters, and not exceed %d bytes",
                                path, HTTP_PATH_SIZE);
}

static bool check_host(const char *host, const struct json_path *at, struct fault *fault)
{
    if (host[0] == '\0' || strlen(host) > HOST_SIZE)
        return json_path_refuse(at, fault, "invalid host '%.64s': must be 1 to %d bytes", host,
                                HOST_SIZE);
    for (const char *letter = host; *letter != '\0'; letter++) {
        if (g_ascii_isalnum(*letter) || strchr(".-_:[]", *letter) != NULL) continue;
        return json_path_refuse(
            at, fault, "invalid host '%.64s': must be a name or an address with an optional port",
            host);
    }
    return true;
}

/* The header goes into an HTTP request verbatim, and must not change where that request ends. */
static bool check_header(const Brood__StringEntry *header, const struct json_path *at,
                         struct fault *fault)
{
    static const char *const reserved[] = {"connection",        "content-length", "expect",
                                           "transfer-encoding", "upgrade",        NULL};
    g_autofree char *name = g_ascii_strdown(header->key, -1);
    size_t size = strspn(name, G_CSET_a_2_z G_CSET_DIGITS "-_");
    if (name[size] != '\0')
        return json_path_refuse(
            at, fault, "invalid header name: only letters, digits, '-' and '_' are allowed");
    if (size == 0 || size > HEADER_NAME_SIZE)
        return json_path_refuse(at, fault, "invalid header name: must be 1 to %d bytes",
                                HEADER_NAME_SIZE);
    if (g_strv_contains(reserved, name))
        return json_path_refuse(at, fault, "a check cannot set the header '%s'", header->key);
    if (strcmp(name, "host") == 0) return check_host(header->value, at, fault);
    for (const char *letter = header->value; *letter != '\0'; letter++)
        if (!g_ascii_isprint(*letter))
            return json_path_refuse(at, fault,
                                    "the header '%s' must contain only printable ASCII characters",
                                    header->key);
    return true;
}

static bool check_headers(Brood__StringEntry *const *headers, size_t count,
                          const struct json_path *at, struct fault *fault)
{
    struct json_path map = json_path_key(at, "headers");
    for (size_t i = 0; i < count; i++) {
        struct json_path entry = json_path_key(&map, headers[i]->key);
        if (!check_header(headers[i], &entry, fault)) return false;
        for (size_t j = 0; j < i; j++)
            if (g_ascii_strcasecmp(headers[j]->key, headers[i]->key) == 0)
                return json_path_refuse(&entry, fault, "duplicate header '%s'", headers[i]->key);
    }
    return true;
}

/* Refuses a field that belongs to another type of probe. */
static bool check_not_given(bool given, const char *key, const char *types,
                            const struct json_path *at, struct fault *fault)
{
    if (!given) return true;
    return json_path_refuse_key(at, key, fault, "'%s' is allowed only with type %s", key, types);
}

/* The fields that `ready` and `health` share. */
struct probe {
    bool http, tcp, command;
    const char *port, *path;
    Brood__StringEntry *const *headers;
    size_t header_count;
    bool has_status;
    char *const *arguments;
    size_t count;
};

static bool check_request(const struct probe *probe, const struct json_path *at,
                          struct fault *fault)
{
    if (probe->http) {
        if (!check_path(probe->path, at, fault)) return false;
        return check_headers(probe->headers, probe->header_count, at, fault);
    }
    if (!check_not_given(strcmp(probe->path, "/") != 0, "path", "http", at, fault)) return false;
    if (!check_not_given(probe->header_count > 0, "headers", "http", at, fault)) return false;
    return check_not_given(probe->has_status, "status", "http", at, fault);
}

static bool check_probe(const Brood__ChildSpec *spec, const struct probe *probe,
                        const struct json_path *at, struct fault *fault)
{
    bool uses_port = probe->http || probe->tcp;
    if (uses_port && !check_probe_port(spec, probe->port, at, fault)) return false;
    if (!check_not_given(!uses_port && probe->port != NULL, "port", "http or tcp", at, fault))
        return false;
    if (!check_request(probe, at, fault)) return false;
    if (probe->command) return check_arguments(probe->arguments, probe->count, at, fault);
    return check_not_given(probe->count > 0, "command", "command", at, fault);
}

static bool check_ready(const Brood__ChildSpec *spec, const struct json_path *parent,
                        struct fault *fault)
{
    const Brood__Ready *ready = spec->ready;
    Brood__Ready__Type type = spec_ready_type(ready);
    struct json_path at = json_path_key(parent, "ready");
    struct probe probe = {.http = type == BROOD__READY__TYPE__HTTP,
                          .tcp = type == BROOD__READY__TYPE__TCP,
                          .command = type == BROOD__READY__TYPE__COMMAND,
                          .port = ready->port,
                          .path = ready->path,
                          .headers = ready->headers,
                          .header_count = ready->n_headers,
                          .has_status = ready->has_status,
                          .arguments = ready->command,
                          .count = ready->n_command};
    if (probe.port == NULL && (probe.http || probe.tcp) && spec->expose != NULL)
        probe.port = spec->expose->port;
    return check_probe(spec, &probe, &at, fault);
}

static bool check_health(const Brood__ChildSpec *spec, const struct json_path *parent,
                         struct fault *fault)
{
    const Brood__Health *health = spec->health;
    Brood__Health__Type type = spec_health_type(health);
    struct json_path at = json_path_key(parent, "health");
    bool notify = type == BROOD__HEALTH__TYPE__NOTIFY;
    struct probe probe = {.http = type == BROOD__HEALTH__TYPE__HTTP,
                          .tcp = type == BROOD__HEALTH__TYPE__TCP,
                          .command = type == BROOD__HEALTH__TYPE__COMMAND,
                          .port = health->port,
                          .path = health->path,
                          .headers = health->headers,
                          .header_count = health->n_headers,
                          .has_status = health->has_status,
                          .arguments = health->command,
                          .count = health->n_command};
    if (!check_probe(spec, &probe, &at, fault)) return false;
    return check_not_given(notify && health->start_period_ms > 0, "start_period_ms",
                           "http, tcp or command", &at, fault);
}

/* ----------------------------------------------------------------- restarts */

static bool check_signals(const Brood__ChildSpec *spec, const struct json_path *at,
                          struct fault *fault)
{
    struct json_path stop = json_path_key(at, "stop_signal");
    struct json_path successes = json_path_key(at, "success_signals");
    for (size_t i = 0; i < spec->n_success_signals; i++) {
        struct json_path item = json_path_index(&successes, i);
        if (!check_signal(spec->success_signals[i], &item, fault)) return false;
    }
    return check_signal(spec->stop_signal, &stop, fault);
}

static bool check_runs(const Brood__ChildSpec *spec, const struct json_path *at,
                       struct fault *fault)
{
    if (spec->has_time_limit_ms && spec->restart != BROOD__RESTART_POLICY__TEMPORARY &&
        spec->schedule == NULL)
        return json_path_refuse_key(
            at, "time_limit_ms", fault,
            "'time_limit_ms' is allowed only for a job: set 'restart' to 'temporary'");
    return true;
}

static bool check_life(const Brood__ChildSpec *spec, const struct json_path *at,
                       struct fault *fault)
{
    if (!check_signals(spec, at, fault)) return false;
    if (!expose_check(spec, at, fault)) return false;
    if (spec->ready != NULL && !check_ready(spec, at, fault)) return false;
    if (spec->health != NULL && !check_health(spec, at, fault)) return false;
    return check_runs(spec, at, fault);
}

/* ----------------------------------------------------- ports and placement */

static bool port_label_is_valid(const char *label)
{
    size_t size = strspn(label, G_CSET_a_2_z G_CSET_DIGITS "_-");
    return size > 0 && size <= PORT_LABEL_SIZE && label[size] == '\0';
}

/* Both "a-b" and "a_b" would be the child's BROOD_PORT_A_B. */
static bool port_labels_collide(const char *a, const char *b)
{
    for (; *a != '\0' && *b != '\0'; a++, b++) {
        char x = *a == '-' ? '_' : *a;
        char y = *b == '-' ? '_' : *b;
        if (x != y) return false;
    }
    return *a == *b;
}

static bool check_local_ports(const Brood__ChildSpec *spec, const struct json_path *at,
                              struct fault *fault)
{
    struct json_path list = json_path_key(at, "local_ports");
    for (size_t i = 0; i < spec->n_local_ports; i++) {
        struct json_path item = json_path_index(&list, i);
        if (!has_port(spec, spec->local_ports[i]))
            return json_path_refuse(&item, fault,
                                    "invalid local port '%.64s': must be a label from 'ports'",
                                    spec->local_ports[i]);
    }
    return true;
}

static bool check_ports(const Brood__ChildSpec *spec, const struct json_path *at,
                        struct fault *fault)
{
    struct json_path ports = json_path_key(at, "ports");
    for (size_t i = 0; i < spec->n_ports; i++) {
        const Brood__PortEntry *port = spec->ports[i];
        struct json_path entry = json_path_key(&ports, port->key);
        if (!port_label_is_valid(port->key)) {
            return json_path_refuse(
                &entry, fault,
                "invalid port label '%.64s': must be 1 to %d characters from a-z, 0-9, '_' and '-'",
                port->key, PORT_LABEL_SIZE);
        }
        for (size_t j = 0; j < i; j++) {
            if (port_labels_collide(spec->ports[j]->key, port->key)) {
                return json_path_refuse(&entry, fault,
                                        "the ports '%s' and '%s' would have the same environment "
                                        "variable",
                                        spec->ports[j]->key, port->key);
            }
        }
    }
    return check_local_ports(spec, at, fault);
}

static bool check_name_list(char *const *names, size_t count, const char *key,
                            const struct json_path *at, struct fault *fault)
{
    struct json_path list = json_path_key(at, key);
    for (size_t i = 0; i < count; i++) {
        struct json_path item = json_path_index(&list, i);
        if (!check_name(names[i], &item, fault)) return false;
    }
    return true;
}

const char *spec_callee(const Brood__ChildSpec *spec, size_t i, char **application)
{
    const char *entry = spec->may_call[i], *slash = strchr(entry, '/');
    if (slash != NULL) {
        *application = g_strndup(entry, (gsize)(slash - entry));
        return slash + 1;
    }
    /* A workload without an application has no siblings, so it means another like itself. */
    *application = g_strdup(application_is_named(spec->application) ? spec->application : entry);
    return entry;
}

static bool check_callees(const Brood__ChildSpec *spec, const struct json_path *at,
                          struct fault *fault)
{
    struct json_path list = json_path_key(at, "may_call");
    for (size_t i = 0; i < spec->n_may_call; i++) {
        struct json_path item = json_path_index(&list, i);
        g_autofree char *application = NULL;
        const char *name = spec_callee(spec, i, &application);
        if (!check_name(name, &item, fault)) return false;
        if (!check_name(application, &item, fault)) return false;
    }
    if (spec->n_may_call == 0 || spec->channel) return true;
    return json_path_refuse(&list, fault, "'may_call' requires 'channel'");
}

static bool check_meta(const Brood__ChildSpec *spec, const struct json_path *at,
                       struct fault *fault)
{
    struct json_path meta = json_path_key(at, "meta");
    for (size_t i = 0; i < spec->n_meta; i++) {
        const char *key = spec->meta[i]->key;
        struct json_path entry = json_path_key(&meta, key);
        if (key[0] == '\0' || strlen(key) > KEY_SIZE)
            return json_path_refuse(&entry, fault, "invalid key '%.64s': must be 1 to %d bytes",
                                    key, KEY_SIZE);
        if (has_control_character(key))
            return json_path_refuse(
                &entry, fault, "invalid key '%.64s': must not contain control characters", key);
    }
    return true;
}

static bool check_constraints(char *const *texts, size_t count, const char *key,
                              const struct json_path *placement, struct fault *fault)
{
    struct json_path at = json_path_key(placement, key);
    for (size_t i = 0; i < count; i++) {
        struct constraint constraint;
        if (!constraint_parse(texts[i], &constraint)) {
            struct json_path item = json_path_index(&at, i);
            return json_path_refuse(
                &item, fault, "invalid constraint '%.64s': the allowed forms are " CONSTRAINT_FORMS,
                texts[i]);
        }
    }
    return true;
}

static bool check_apart_from(const Brood__Placement *placement, const struct json_path *at,
                             struct fault *fault)
{
    struct json_path entries = json_path_key(at, "apart_from");
    for (size_t i = 0; i < placement->n_apart_from; i++) {
        const char *text = placement->apart_from[i];
        const char *name = g_str_has_prefix(text, "group:") ? text + strlen("group:") : text;
        if (!name_is_valid(name)) {
            struct json_path item = json_path_index(&entries, i);
            return json_path_refuse(
                &item, fault, "invalid entry '%.64s': must be 'group:NAME' or the name of a child",
                text);
        }
    }
    return true;
}

static bool check_same_node_as(const Brood__ChildSpec *spec, const struct json_path *at,
                               struct fault *fault)
{
    const char *target = spec->placement->same_node_as;
    struct json_path path = json_path_key(at, "same_node_as");
    if (target == NULL) return true;
    if (!name_is_valid(target))
        return json_path_refuse(&path, fault, "invalid child name '%.64s'", target);
    if (g_strcmp0(target, spec->name) == 0)
        return json_path_refuse(&path, fault, "'same_node_as' cannot name the child itself");
    if (strings_contain(spec->placement->apart_from, spec->placement->n_apart_from, target))
        return json_path_refuse(&path, fault,
                                "'%s' cannot be in both 'same_node_as' and 'apart_from'", target);
    return true;
}

static bool check_place(const Brood__ChildSpec *spec, const struct json_path *at,
                        struct fault *fault)
{
    if (!check_ports(spec, at, fault)) return false;
    if (!check_name_list(spec->groups, spec->n_groups, "groups", at, fault)) return false;
    if (!check_name_list(spec->stop_before, spec->n_stop_before, "stop_before", at, fault))
        return false;
    if (!check_meta(spec, at, fault)) return false;
    if (spec->placement != NULL) {
        const Brood__Placement *placement = spec->placement;
        struct json_path path = json_path_key(at, "placement");
        if (!check_constraints(placement->require, placement->n_require, "require", &path, fault))
            return false;
        if (!check_constraints(placement->prefer, placement->n_prefer, "prefer", &path, fault))
            return false;
        if (!check_apart_from(placement, &path, fault)) return false;
        if (!check_same_node_as(spec, &path, fault)) return false;
    }
    return true;
}

static bool check_busy(const Brood__ChildSpec *spec, const struct json_path *parent,
                       struct fault *fault)
{
    const Brood__BusyCheck *busy = spec->on_demand->busy;
    struct json_path at = json_path_key(parent, "busy");
    if ((busy->port != NULL) == (busy->n_command > 0))
        return json_path_refuse_key(parent, "busy", fault,
                                    "'busy' needs either a 'port' or a 'command'");
    struct probe probe = {.http = busy->port != NULL,
                          .command = busy->port == NULL,
                          .port = busy->port,
                          .path = busy->path,
                          .arguments = busy->command,
                          .count = busy->n_command};
    return check_probe(spec, &probe, &at, fault);
}

static bool check_on_demand(const Brood__ChildSpec *spec, const struct json_path *at,
                            struct fault *fault)
{
    if (spec->on_demand == NULL) return true;
    struct json_path path = json_path_key(at, "on_demand");
    if (!parameters_check_declared(spec->on_demand, &path, fault)) return false;
    if (spec->on_demand->busy != NULL && !check_busy(spec, &path, fault)) return false;
    const char *error = pattern_check(spec->on_demand->key_pattern);
    if (error == NULL) return true;
    return json_path_refuse_key(&path, "key_pattern", fault,
                                "'key_pattern' is not a supported regular expression: %s", error);
}

/* Any other pattern could match no path. */
static bool check_excluded(const Brood__Saves *saves, const struct json_path *at,
                           struct fault *fault)
{
    struct json_path list = json_path_key(at, "exclude");
    for (size_t i = 0; i < saves->n_exclude; i++) {
        g_autofree char *enclosed = g_strconcat("/", saves->exclude[i], "/", NULL);
        struct json_path item = json_path_index(&list, i);
        if (strstr(enclosed, "//") != NULL || strstr(enclosed, "/./") != NULL ||
            strstr(enclosed, "/../") != NULL)
            return json_path_refuse(&item, fault,
                                    "a pattern must be a path within BROOD_DATA_DIR, such as "
                                    "'cache' or 'logs/*.log', without '.', '..' or a final '/'");
        if (strstr(enclosed + (g_str_has_prefix(enclosed, "/**/") ? 3 : 0), "**") != NULL ||
            strpbrk(enclosed, "${") != NULL || enclosed[1] == '!')
            return json_path_refuse(&item, fault,
                                    "a pattern cannot have variables, braces or a leading '!', and "
                                    "'**/' only at its start");
    }
    return true;
}

static bool check_files(const Brood__ChildSpec *spec, const struct json_path *at,
                        struct fault *fault)
{
    if (spec_is_saved(spec) && spec_has_local_state(spec))
        return json_path_refuse_key(at, "files", fault,
                                    "only BROOD_DATA_DIR is saved, and not a 'state' directory: "
                                    "keep the data there, or set 'files: local'");
    if (spec->saves == NULL) return true;
    /* A stored state has versions too. */
    if (!spec_is_saved(spec) && (!spec->channel || spec->saves->durable_responses))
        return json_path_refuse_key(at, "saves", fault, "'saves' requires 'files: saved'");
    struct json_path saves = json_path_key(at, "saves");
    if (!check_excluded(spec->saves, &saves, fault)) return false;
    if (!spec->saves->durable_responses || spec->expose != NULL || spec->channel) return true;
    return json_path_refuse_key(&saves, "durable_responses", fault,
                                "only responses that pass through brood can be held: set 'expose' "
                                "or 'channel: true'");
}

bool spec_check(const Brood__ChildSpec *spec, const char *at, struct fault *fault)
{
    struct json_path path = json_path_start(at);
    struct json_path name = json_path_key(&path, "name");
    struct json_path supervisor = json_path_key(&path, "application");
    if (!check_name(spec->name, &name, fault)) return false;
    if (!check_name(spec->application, &supervisor, fault)) return false;
    if (!field_rules_check(child_spec_rules, &spec->base, &path, fault)) return false;
    if (!check_process(spec, &path, fault)) return false;
    if (!check_callees(spec, &path, fault)) return false;
    if (!check_life(spec, &path, fault)) return false;
    if (!check_daemon(spec, &path, fault)) return false;
    if (!check_schedule(spec, &path, fault)) return false;
    if (!check_place(spec, &path, fault)) return false;
    if (!check_on_demand(spec, &path, fault)) return false;
    if (!check_files(spec, &path, fault)) return false;
    if (!expansion_check(spec, spec->service != NULL, &path, fault)) return false;
    if (!child_token_check_access(spec->api, &path, fault)) return false;
    size_t size = brood__child_spec__get_packed_size(spec);
    if (size > LIMIT_SPEC_BYTES) {
        return json_path_refuse(&path, fault,
                                "the spec has %zu bytes, which exceeds the limit of %u", size,
                                LIMIT_SPEC_BYTES);
    }
    return daemon_client_check(spec, &path, fault);
}

/* ------------------------------------------------------ what a change does */

int64_t spec_stop_wait_ms(const Brood__ChildSpec *spec)
{
    if (spec->expose == NULL) return spec->stop_delay_ms;
    return MAX(spec->stop_delay_ms, (int64_t)expose_drain_ms(spec)) + LIMIT_CALL_DEFAULT_MS;
}

bool spec_ends_with_lease(const Brood__ChildSpec *spec)
{
    return spec->partition == BROOD__PARTITION_POLICY__FENCE ||
           spec->partition == BROOD__PARTITION_POLICY__AUTO;
}

Brood__PartitionPolicy spec_partition(const Brood__ChildSpec *spec)
{
    if (spec->partition == BROOD__PARTITION_POLICY__AUTO && spec->may_run_twice)
        return BROOD__PARTITION_POLICY__HOLD;
    /* The kernel of a fenced node still writes its dirty pages when it reaches the storage again.
     */
    bool has_data = spec_is_bound(spec) || spec_has_shared_state(spec);
    bool holds = spec->partition == BROOD__PARTITION_POLICY__AUTO && has_data;
    return holds ? BROOD__PARTITION_POLICY__HOLD : spec->partition;
}

/* The higher of `level` and the level that `message` needs. */
static unsigned raise_level(unsigned level, const struct field_rule *rules,
                            const ProtobufCMessage *message)
{
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        if (rules[i].highest_level <= level) continue;
        struct field_values values = field_values_of(message, i);
        if (field_is_used(&values)) level = MAX(level, rules[i].level);
        for (size_t j = 0; rules[i].fields != NULL && j < values.count; j++)
            level = raise_level(level, rules[i].fields, field_message_at(&values, j));
    }
    return level;
}

unsigned spec_level(const Brood__ChildSpec *spec)
{
    return raise_level(0, child_spec_rules, &spec->base);
}

/* ---------------------------------------- supervisors and registered names */

bool supervisor_check(const Brood__ApplicationSettings *spec, const char *at, struct fault *fault)
{
    struct json_path path = json_path_start(at);
    struct json_path name = json_path_key(&path, "name");
    if (!check_name(spec->name, &name, fault)) return false;
    if (spec->has_max_seconds && !spec->has_max_restarts) {
        return json_path_refuse_key(&path, "max_seconds", fault,
                                    "'max_seconds' requires 'max_restarts'");
    }
    return field_rules_check(application_settings_rules, &spec->base, &path, fault);
}

static bool check_address(const char *address, struct fault *fault)
{
    if (address == NULL || address[0] == '\0')
        return fault_set(fault, FAULT_INVALID, "/address", "'address' is required");
    if (has_control_character(address) || strchr(address, ' ') != NULL)
        return fault_set(fault, FAULT_INVALID, "/address",
                         "'address' must not contain spaces or control characters");
    return true;
}

bool name_spec_check(const Brood__NameSpec *spec, struct fault *fault)
{
    if (!check_address(spec->address, fault)) return false;
    for (size_t i = 0; i < spec->n_ports; i++) {
        if (spec->ports[i]->value != 0) continue;
        g_autofree char *field = g_strconcat("/ports/", spec->ports[i]->key, NULL);
        return fault_set(fault, FAULT_INVALID, field,
                         "a registered name requires a fixed port number, not 0");
    }
    /* Ports and meta follow the same rules as a child's. */
    const Brood__ChildSpec child = {
        .ports = spec->ports, .n_ports = spec->n_ports, .meta = spec->meta, .n_meta = spec->n_meta};
    struct json_path at = json_path_start("");
    if (!field_rules_check(name_spec_rules, &spec->base, &at, fault)) return false;
    if (!check_ports(&child, &at, fault)) return false;
    return check_meta(&child, &at, fault);
}

bool spec_hands_off(const Brood__ChildSpec *spec)
{
    return spec->channel && spec->handoff_timeout_ms > 0 &&
           spec->restart != BROOD__RESTART_POLICY__TEMPORARY;
}
