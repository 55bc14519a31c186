/* spec_runner.c — the rules for the fields that a runner carries out (docs/reference/daemons.md):
 * environment files, directories, process attributes, the sandbox, hooks and reloads. */
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/attributes.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_helpers.h"
#include <glib.h>
#include <string.h>

#define HOOK_LISTS 5

struct hook_list {
    const char *parent, *key;
    Brood__Hook *const *items;
    size_t count;
};

const Brood__Process *spec_process(const Brood__ChildSpec *spec)
{
    static const Brood__Process none = BROOD__PROCESS__INIT;
    return spec->process != NULL ? spec->process : &none;
}

const Brood__Sandbox *spec_sandbox(const Brood__ChildSpec *spec)
{
    static const Brood__Sandbox none = BROOD__SANDBOX__INIT;
    return spec->sandbox != NULL ? spec->sandbox : &none;
}

const Brood__Hooks *spec_hooks(const Brood__ChildSpec *spec)
{
    static const Brood__Hooks none = BROOD__HOOKS__INIT;
    return spec->hooks != NULL ? spec->hooks : &none;
}

const Brood__Reload *spec_reload(const Brood__ChildSpec *spec)
{
    static const Brood__Reload none = BROOD__RELOAD__INIT;
    return spec->reload != NULL ? spec->reload : &none;
}

#define LIST(parent, key) {#parent, #key, (parent)->key, (parent)->n_##key}

static struct hook_list hook_list(const Brood__ChildSpec *spec, size_t number)
{
    const Brood__Hooks *hooks = spec_hooks(spec);
    const Brood__Reload *reload = spec_reload(spec);
    const struct hook_list lists[HOOK_LISTS] = {LIST(hooks, before_start), LIST(hooks, after_start),
                                                LIST(hooks, stop), LIST(hooks, after_stop),
                                                LIST(reload, commands)};
    return lists[number];
}

/* ------------------------------------------------------------------ queries */

bool spec_needs_runner(const Brood__ChildSpec *spec)
{
    return spec->n_env_files > 0 || spec->n_directories > 0 || spec->process != NULL ||
           spec->sandbox != NULL || spec->hooks != NULL || spec_reload(spec)->n_commands > 0 ||
           spec->stop_mode != BROOD__CHILD_SPEC__STOP_MODE__MAIN || spec_is_bound(spec) ||
           spec_is_isolated(spec) || (spec->user == NULL && artifacts_are_cwd(spec));
}

bool directory_is_scratch(const Brood__ChildSpec *spec, const Brood__Directory *directory)
{
    return spec->image != NULL && directory->type != BROOD__DIRECTORY__TYPE__STATE &&
           directory->type != BROOD__DIRECTORY__TYPE__CONFIGURATION;
}

bool spec_needs_cleanup(const Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_directories; i++)
        if (spec->directories[i]->type == BROOD__DIRECTORY__TYPE__RUNTIME &&
            !spec->directories[i]->preserve && spec->image == NULL)
            return true;
    /* The temporary files of an isolated child are in memory, and end with it. */
    return spec_hooks(spec)->n_after_stop > 0 ||
           (spec_sandbox(spec)->private_tmp && !spec_is_isolated(spec));
}

bool directory_is_local_state(const Brood__Directory *directory)
{
    return directory->type == BROOD__DIRECTORY__TYPE__STATE && !directory->shared;
}

bool spec_has_local_state(const Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_directories; i++)
        if (directory_is_local_state(spec->directories[i])) return true;
    return false;
}

bool spec_has_shared_state(const Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_directories; i++)
        if (spec->directories[i]->shared) return true;
    return false;
}

Brood__ChildSpec__Files spec_files(const Brood__ChildSpec *spec)
{
    if (spec->has_files) return spec->files;
    return spec_has_local_state(spec) ? FILES(LOCAL) : FILES(DISPOSABLE);
}

bool spec_is_bound(const Brood__ChildSpec *spec)
{
    return spec_files(spec) == FILES(LOCAL);
}

bool spec_is_saved(const Brood__ChildSpec *spec)
{
    return spec_files(spec) == FILES(SAVED);
}

const Brood__Saves *spec_saves(const Brood__ChildSpec *spec)
{
    static const Brood__Saves defaults = BROOD__SAVES__INIT;
    return spec->saves != NULL ? spec->saves : &defaults;
}

bool spec_has_durable_responses(const Brood__ChildSpec *spec)
{
    const Brood__Saves *saves = spec_saves(spec);
    if (saves->has_durable_responses) return saves->durable_responses;
    return spec->channel && spec_is_saved(spec);
}

bool spec_same_user(const Brood__ChildSpec *one, const Brood__ChildSpec *other)
{
    if (one->user != NULL || other->user != NULL) return g_strcmp0(one->user, other->user) == 0;
    if (spec_is_isolated(one) != spec_is_isolated(other)) return false;
    if (g_strcmp0(one->user_of, other->user_of) != 0) return false;
    return strcmp(one->application, other->application) == 0;
}

bool spec_uses_notify(const Brood__ChildSpec *spec)
{
    return (spec->ready != NULL && spec->ready->type == BROOD__READY__TYPE__NOTIFY) ||
           (spec->health != NULL && spec->health->type == BROOD__HEALTH__TYPE__NOTIFY);
}

bool spec_can_reload(const Brood__ChildSpec *spec)
{
    return spec_reload(spec)->n_commands > 0 || spec_reload(spec)->signal != NULL;
}

/* ---------------------------------------------------------------- validation */

static bool is_absolute(const char *path)
{
    return path[0] == '/' && strlen(path) <= LIMIT_PATH_BYTES && !has_control_character(path);
}

static bool is_env_file(const char *path)
{
    return is_absolute(path[0] == '-' ? path + 1 : path);
}

static bool is_group(const char *name)
{
    return name[0] != '\0' && strlen(name) <= LIMIT_USER_BYTES && !has_control_character(name);
}

static bool is_capability(const char *name)
{
    return capability_from_name(name) >= 0;
}

static bool is_port_capability(const char *name)
{
    return g_str_equal(name, "CAP_NET_BIND_SERVICE");
}

/* A colon separates the paths in RUNTIME_DIRECTORY. */
static bool is_plain_relative_path(const char *path)
{
    g_autofree char *framed = g_strconcat("/", path, "/", NULL);
    return is_absolute(framed) && strstr(framed, "//") == NULL && strstr(framed, "/./") == NULL &&
           strstr(framed, "/../") == NULL && strchr(framed, ':') == NULL;
}

static bool is_mode(const char *text)
{
    size_t digits = strlen(text);
    return digits >= 3 && digits <= 4 && strspn(text, "01234567") == digits;
}

static bool check_each(char *const *texts, size_t count, bool (*is_good)(const char *text),
                       const char *what, const char *key, const struct json_path *at,
                       struct fault *fault)
{
    struct json_path list = json_path_key(at, key);
    for (size_t i = 0; i < count; i++) {
        struct json_path item = json_path_index(&list, i);
        if (!is_good(texts[i]))
            return json_path_refuse(&item, fault, "'%.64s' is not %s", texts[i], what);
    }
    return true;
}

/* A child becomes the owner of its directories, and must own nothing of brood's. */
static bool is_reserved(const char *path)
{
    static const char *const reserved[] = {"brood", "brood-agent", "brood-children", NULL};
    g_autofree char *top = g_strndup(path, strcspn(path, "/"));
    return g_strv_contains(reserved, top);
}

static bool check_directory(const Brood__Directory *directory, const struct json_path *at,
                            struct fault *fault)
{
    if (directory->path == NULL || !is_plain_relative_path(directory->path))
        return json_path_refuse_key(
            at, "path", fault,
            "'path' must be a relative path such as \"redis\", without '.', '..' or ':'");
    if (is_reserved(directory->path))
        return json_path_refuse_key(at, "path", fault, "the path '%.64s' is reserved for brood",
                                    directory->path);
    if (directory->mode != NULL && !is_mode(directory->mode))
        return json_path_refuse_key(at, "mode", fault,
                                    "invalid mode '%.64s': must be 3 or 4 octal digits",
                                    directory->mode);
    if (directory->preserve && directory->type != BROOD__DIRECTORY__TYPE__RUNTIME)
        return json_path_refuse_key(
            at, "preserve", fault,
            "'preserve' is allowed only with type runtime: other directories are never removed");
    if (directory->shared && directory->type != BROOD__DIRECTORY__TYPE__STATE)
        return json_path_refuse_key(at, "shared", fault,
                                    "'shared' is allowed only with type state");
    return true;
}

static bool check_directories(const Brood__ChildSpec *spec, const struct json_path *at,
                              struct fault *fault)
{
    struct json_path list = json_path_key(at, "directories");
    for (size_t i = 0; i < spec->n_directories; i++) {
        struct json_path item = json_path_index(&list, i);
        if (!check_directory(spec->directories[i], &item, fault)) return false;
    }
    return true;
}

static bool check_rlimits(const Brood__ChildSpec *spec, const struct json_path *process,
                          struct fault *fault)
{
    struct json_path at = json_path_key(process, "rlimits");
    for (size_t i = 0; i < spec_process(spec)->n_rlimits; i++) {
        const Brood__StringEntry *entry = spec->process->rlimits[i];
        int resource = rlimit_from_name(entry->key);
        struct rlimit limit;
        if (resource < 0)
            return json_path_refuse_key(
                &at, entry->key, fault,
                "unknown resource '%.64s': use a name from prlimit(1), such as core or memlock",
                entry->key);
        if (resource == RLIMIT_LOCKS)
            return json_path_refuse_key(&at, entry->key, fault,
                                        "Linux does not enforce this limit, and brood reserves it");
        if (!rlimit_parse(entry->value, &limit))
            return json_path_refuse_key(&at, entry->key, fault,
                                        "invalid limit '%.64s': must be LIMIT or SOFT:HARD, each a "
                                        "number or \"infinity\", and SOFT must not exceed HARD",
                                        entry->value);
        if (resource == RLIMIT_NOFILE && spec->limits != NULL && spec->limits->has_nofile)
            return json_path_refuse_key(
                &at, entry->key, fault,
                "'process.rlimits.nofile' and 'limits.nofile' cannot be used together");
    }
    return true;
}

static bool check_attributes(const Brood__ChildSpec *spec, const struct json_path *parent,
                             struct fault *fault)
{
    const Brood__Process *process = spec_process(spec);
    struct json_path at = json_path_key(parent, "process");
    if (process->pid_file != NULL && !process->forking)
        return json_path_refuse_key(&at, "pid_file", fault, "'pid_file' requires 'forking'");
    if (process->pid_file != NULL && !is_absolute(process->pid_file))
        return json_path_refuse_key(&at, "pid_file", fault, "'%.64s' is not an absolute path",
                                    process->pid_file);
    if (process->accept_main_pid && process->forking)
        return json_path_refuse_key(
            &at, "accept_main_pid", fault,
            "'accept_main_pid' and 'forking' cannot be used together: with 'forking', use "
            "'pid_file'");
    if (!check_each(process->supplementary_groups, process->n_supplementary_groups, is_group,
                    "the name or number of a group", "supplementary_groups", &at, fault))
        return false;
    if (!check_each(process->ambient_capabilities, process->n_ambient_capabilities, is_capability,
                    "a capability, such as CAP_NET_BIND_SERVICE", "ambient_capabilities", &at,
                    fault))
        return false;
    return check_rlimits(spec, &at, fault);
}

static bool check_sandbox(const Brood__Sandbox *sandbox, const struct json_path *parent,
                          struct fault *fault)
{
    struct json_path at = json_path_key(parent, "sandbox");
    if (!check_each(sandbox->read_only, sandbox->n_read_only, is_absolute, "an absolute path",
                    "read_only", &at, fault))
        return false;
    return check_each(sandbox->writable, sandbox->n_writable, is_absolute, "an absolute path",
                      "writable", &at, fault);
}

static bool check_hooks(struct hook_list list, const struct json_path *spec, struct fault *fault)
{
    struct json_path parent = json_path_key(spec, list.parent);
    struct json_path at = json_path_key(&parent, list.key);
    for (size_t i = 0; i < list.count; i++) {
        const Brood__Hook *hook = list.items[i];
        struct json_path item = json_path_index(&at, i);
        if (!check_arguments(hook->command, hook->n_command, &item, fault)) return false;
    }
    return true;
}

/* With privileges, a command would give the node to the image's programs. Outside of the sandbox,
 * the image would still choose its environment, such as LD_PRELOAD. */
static bool check_unprivileged(Brood__Privileges privileges, const struct json_path *at,
                               struct fault *fault)
{
    if (privileges == BROOD__PRIVILEGES__USER) return true;
    return json_path_refuse_key(at, "privileges", fault,
                                "the commands of a child with an image run only as its own user");
}

static bool check_image_privileges(const Brood__ChildSpec *spec, const struct json_path *at,
                                   struct fault *fault)
{
    for (size_t i = 0; i < HOOK_LISTS; i++) {
        struct hook_list list = hook_list(spec, i);
        struct json_path parent = json_path_key(at, list.parent);
        struct json_path hooks = json_path_key(&parent, list.key);
        for (size_t j = 0; j < list.count; j++) {
            struct json_path item = json_path_index(&hooks, j);
            if (!check_unprivileged(list.items[j]->privileges, &item, fault)) return false;
        }
    }
    const Brood__Process *process = spec_process(spec);
    struct json_path in_process = json_path_key(at, "process");
    if (!check_unprivileged(process->privileges, &in_process, fault)) return false;
    return check_each(process->ambient_capabilities, process->n_ambient_capabilities,
                      is_port_capability, "allowed with an image; only CAP_NET_BIND_SERVICE is",
                      "ambient_capabilities", &in_process, fault);
}

static bool check_reload(const Brood__ChildSpec *spec, const struct json_path *parent,
                         struct fault *fault)
{
    const Brood__Reload *reload = spec_reload(spec);
    struct json_path at = json_path_key(parent, "reload");
    struct json_path signal = json_path_key(&at, "signal");
    if (reload->signal != NULL && !check_signal(reload->signal, &signal, fault)) return false;
    if (reload->config_version == NULL) return true;
    if (!spec_can_reload(spec))
        return json_path_refuse_key(
            &at, "config_version", fault,
            "'config_version' requires 'reload.signal' or 'reload.commands'");
    return true;
}

bool check_daemon(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault)
{
    if (!check_reload(spec, at, fault)) return false;
    if (!spec_needs_runner(spec)) return true;
    for (size_t i = 0; i < HOOK_LISTS; i++)
        if (!check_hooks(hook_list(spec, i), at, fault)) return false;
    if (!check_each(spec->env_files, spec->n_env_files, is_env_file,
                    "an absolute path (a leading '-' marks an optional file)", "env_files", at,
                    fault))
        return false;
    if (!check_directories(spec, at, fault)) return false;
    if (!check_attributes(spec, at, fault)) return false;
    if (!check_sandbox(spec_sandbox(spec), at, fault)) return false;
    if (spec->image != NULL && !check_image_privileges(spec, at, fault)) return false;
    Brood__ChildSpec given = *spec;
    given.n_artifacts = 0; /* a runner does not get them */
    size_t size = brood__child_spec__get_packed_size(&given);
    if (size <= LIMIT_RUNNER_SPEC_BYTES) return true;
    return json_path_refuse(
        at, fault,
        "the spec has %zu bytes, which exceeds the limit of %u for a child that uses a runner",
        size, LIMIT_RUNNER_SPEC_BYTES);
}
