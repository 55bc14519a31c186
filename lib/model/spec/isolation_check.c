/* isolation_check.c — the rules of isolation.h for valid specs. They have their own file, because
 * brood-runner needs only the rest. */
#include "lib/base/address_range.h"
#include "lib/base/each.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/sandbox_paths.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_helpers.h"
#include <string.h>

static bool check_loopback_rule(const Brood__ChildSpec *spec, const struct address_range *rule,
                                const struct json_path *at, struct fault *fault)
{
    if (rule->bits != ADDRESS_BITS || rule->port == 0)
        return json_path_refuse(at, fault,
                                "a rule for loopback needs one address and a port, such as "
                                "127.0.0.1:5432");
    EACH_REPEATED (const Brood__PortEntry, port, spec, ports)
        if (port->value == rule->port)
            return json_path_refuse(at, fault, "port %u is the child's own port '%s'", port->value,
                                    port->key);
    return true;
}

static bool check_rule(const Brood__ChildSpec *spec, const char *text, const struct json_path *at,
                       struct fault *fault)
{
    struct address_range rule;
    const char *problem = address_range_parse(text, &rule);
    if (problem != NULL) return json_path_refuse(at, fault, "invalid rule: %s", problem);
    enum address_scope scope = address_range_scope(&rule);
    if (scope == ADDRESS_LOOPBACK) return check_loopback_rule(spec, &rule, at, fault);
    if (scope == ADDRESS_SPECIAL)
        return json_path_refuse(at, fault,
                                "no rule opens link-local, multicast or metadata addresses; they "
                                "need 'network: host'");
    if (spec->isolation->network == NETWORK(NONE))
        return json_path_refuse(at, fault, "with 'network: none', a rule must be for loopback");
    return true;
}

static bool check_rules(const Brood__ChildSpec *spec, const struct json_path *at,
                        struct fault *fault)
{
    const Brood__Isolation *isolation = spec->isolation;
    struct json_path list = json_path_key(at, "allow");
    if (isolation->n_allow > 0 && isolation->network == NETWORK(HOST))
        return json_path_refuse(&list, fault, "'allow' has no effect with 'network: host'");
    for (size_t i = 0; i < isolation->n_allow; i++) {
        struct json_path item = json_path_index(&list, i);
        if (!check_rule(spec, isolation->allow[i], &item, fault)) return false;
    }
    return true;
}

static bool check_data_path(const Brood__ChildSpec *spec, const struct json_path *at,
                            struct fault *fault)
{
    static const char *const trees[] = {"/proc", "/sys", "/dev", SANDBOX_AGENT_DIRECTORY, NULL};
    static const char *const needed[] = {"/", "/etc", "/run", "/tmp", "/var", "/var/tmp", NULL};
    const char *path = spec->image->data_path;
    g_autofree char *canonical = g_canonicalize_filename(path, "/");
    /* A colon would end the field in /etc/passwd. */
    if (!g_str_equal(path, canonical) || path[1] == '/' || strchr(path, ':') != NULL ||
        has_control_character(path))
        return json_path_refuse_key(at, "data_path", fault,
                                    "'data_path' must be an absolute path such as /var/lib/app, "
                                    "without '.', '..', ':' or a final '/'");
    bool is_reserved = g_strv_contains(needed, path);
    for (const char *const *tree = trees; *tree != NULL; tree++)
        is_reserved |= sandbox_path_is_within(path, *tree);
    if (is_reserved)
        return json_path_refuse_key(at, "data_path", fault,
                                    "'%.64s' is reserved for the files that brood supplies", path);
    if (spec->n_artifacts == 0 || !g_str_equal(path, ISOLATION_ARTIFACTS_PATH)) return true;
    return json_path_refuse_key(at, "data_path", fault,
                                ISOLATION_ARTIFACTS_PATH
                                " has the artifacts; name a directory in it, or another");
}

static bool check_image(const Brood__ChildSpec *spec, const struct json_path *at,
                        struct fault *fault)
{
    if (spec->isolation != NULL && !spec->isolation->enabled)
        return json_path_refuse_key(at, "isolation", fault,
                                    "a child with an image is always isolated");
    if (spec->user != NULL)
        return json_path_refuse_key(at, "user", fault,
                                    "'user' and 'image' cannot be used together, because an "
                                    "isolated child has a user of its own");
    struct json_path list = json_path_key(at, "directories");
    for (size_t i = 0; i < spec->n_directories; i++) {
        struct json_path item = json_path_index(&list, i);
        if (spec->directories[i]->preserve)
            return json_path_refuse_key(&item, "preserve", fault,
                                        "with an image, a runtime directory is in the child's "
                                        "memory, and cannot be preserved");
    }
    struct json_path image = json_path_key(at, "image");
    return check_data_path(spec, &image, fault);
}

bool isolation_check(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault)
{
    if (spec->user_of != NULL && !name_is_valid(spec->user_of))
        return json_path_refuse_key(at, "user_of", fault, "invalid workload name");
    if (spec->user_of != NULL && spec->user != NULL)
        return json_path_refuse_key(at, "user_of", fault,
                                    "'user_of' and 'user' cannot be used together");
    if (spec->image != NULL && !check_image(spec, at, fault)) return false;
    const Brood__Isolation *isolation = spec->isolation;
    if (isolation == NULL) return true;
    struct json_path path = json_path_key(at, "isolation");
    if (!isolation->enabled) {
        if (isolation->network == NETWORK(OUTBOUND) && isolation->n_allow == 0) return true;
        return json_path_refuse(&path, fault, "'network' and 'allow' require isolation");
    }
    if (spec->user != NULL)
        return json_path_refuse_key(at, "user", fault,
                                    "'user' and 'isolation' cannot be used together, because an "
                                    "isolated child has a user of its own");
    if (isolation->network == NETWORK(NONE) && spec->api != NULL)
        return json_path_refuse_key(&path, "network", fault,
                                    "a child with 'api' needs a network to reach the servers");
    return check_rules(spec, &path, fault);
}

/* Each key has its own user, and only one of them could own a common directory. */
static bool check_key_directories(const Brood__ChildSpec *spec, const struct json_path *at,
                                  struct fault *fault)
{
    struct json_path list = json_path_key(at, "directories");
    for (size_t i = 0; i < spec->n_directories; i++) {
        const Brood__Directory *directory = spec->directories[i];
        if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION) continue;
        if (directory_is_scratch(spec, directory)) continue;
        if (strstr(directory->path, "${BROOD_NAME}") != NULL) continue;
        if (strstr(directory->path, "${BROOD_REPLICA}") != NULL) continue;
        struct json_path item = json_path_index(&list, i);
        return json_path_refuse_key(&item, "path", fault,
                                    "isolated keys cannot share a directory: add ${BROOD_NAME} or "
                                    "${BROOD_REPLICA} to the path, or %s",
                                    spec->image != NULL ? "use 'image.data_path'"
                                                        : "set 'isolation: false'");
    }
    return true;
}

/* A path may begin with "-", as an optional one of `env_files` does. */
static bool check_listed_paths(const Brood__ChildSpec *spec, const char *field, char *const *paths,
                               size_t count, const struct json_path *at, struct fault *fault)
{
    struct json_path list = json_path_key(at, field);
    for (size_t i = 0; i < count; i++) {
        g_autofree char *path = g_canonicalize_filename(paths[i] + (paths[i][0] == '-'), "/");
        if (!isolation_replaces_path(spec, path) &&
            !sandbox_path_is_within(path, isolation_data_path(spec)))
            continue;
        struct json_path item = json_path_index(&list, i);
        return json_path_refuse(&item, fault,
                                "an isolated child has its own files at this path, and cannot see "
                                "the node's; name them by a link or a mount elsewhere on the node");
    }
    return true;
}

bool isolation_check_workload(const Brood__ChildSpec *spec, bool is_on_demand,
                              const struct json_path *at, struct fault *fault)
{
    if (!isolation_is_wanted(spec, is_on_demand)) {
        if (spec->limits == NULL || !spec->limits->has_disk_bytes) return true;
        if (spec_is_saved(spec)) return true; /* it bounds the versions */
        struct json_path limits = json_path_key(at, "limits");
        return json_path_refuse_key(&limits, "disk_bytes", fault,
                                    "a disk limit requires 'isolation'");
    }
    const Brood__Sandbox *sandbox = spec_sandbox(spec);
    struct json_path in_sandbox = json_path_key(at, "sandbox");
    if (!check_listed_paths(spec, "read_only", sandbox->read_only, sandbox->n_read_only,
                            &in_sandbox, fault))
        return false;
    if (!check_listed_paths(spec, "writable", sandbox->writable, sandbox->n_writable, &in_sandbox,
                            fault))
        return false;
    if (!check_listed_paths(spec, "env_files", spec->env_files, spec->n_env_files, at, fault))
        return false;
    if (!is_on_demand) return true;
    if (spec->user != NULL || spec->user_of != NULL)
        return json_path_refuse_key(at, spec->user != NULL ? "user" : "user_of", fault,
                                    "isolated keys cannot share a user: remove this field, or set "
                                    "'isolation: false'");
    return check_key_directories(spec, at, fault);
}
