#include "lib/model/spec/daemon_client.h"
#include "lib/model/spec/command_scan.h"
#include <string.h>

struct search {
    const Brood__ChildSpec *spec;
    bool is_hook;
    bool has_remote_variable;
    bool has_client, has_su;
};

/* `text` is NAME or NAME=VALUE. */
static void record_variable(const char *text, void *data)
{
    struct search *search = data;
    if (!g_str_has_prefix(text, "CONTAINER_")) return;
    g_autofree char *name = g_strndup(text, strcspn(text, "="));
    if (IS_AMONG(name, "CONTAINER_HOST", "CONTAINER_CONNECTION"))
        search->has_remote_variable = true;
}

static bool starts_container(const char *previous, const char *word)
{
    if (strcmp(previous, "service") == 0 && strcmp(word, "create") == 0) return true;
    return IS_AMONG(word, "run", "start", "restart", "up", "exec", "deploy", "play", "launch");
}

/* Returns the index of the client's subcommand if that starts a process, and otherwise `count`. */
static size_t find_start(char *const *arguments, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *word = arguments[i];
        const char *previous = i > 0 ? arguments[i - 1] : "";
        if (starts_container(previous, word)) return i;
        bool is_value =
            command_option_is_open(previous) &&
            !IS_AMONG(previous, "-D", "--debug", "--tls", "--tlsverify", "-r", "--remote");
        bool is_group = IS_AMONG(word, "container", "compose", "service", "stack", "task", "tasks",
                                 "t", "pod", "kube");
        if (word[0] != '-' && word[0] != '$' && !is_value && !is_group) break;
    }
    return count;
}

/* Whether podman is a client of its service. `start` is the index of its subcommand. */
static bool selects_service(char *const *arguments, size_t start, size_t count)
{
    for (size_t i = start + 1; i < count && arguments[i][0] == '-'; i++)
        if (strcmp(arguments[i], "--remote") == 0) return true;
    for (size_t i = 0; i < start; i++) {
        if (strcmp(arguments[i], "--remote=false") == 0) continue;
        g_autofree char *name = g_strndup(arguments[i], strcspn(arguments[i], "="));
        if (IS_AMONG(name, "--remote", "-r", "--url", "--host", "-H", "--connection", "-c",
                     "compose"))
            return true;
    }
    return false;
}

static bool record_program(const char *name, char *const *arguments, size_t count, void *data)
{
    struct search *search = data;
    if (strcmp(name, "su") == 0) search->has_su = true;
    if (!IS_AMONG(name, "docker", "docker-compose", "nerdctl", "ctr", "crictl", "podman",
                  "podman-remote", "kubectl", "incus", "lxc"))
        return false;

    size_t start = find_start(arguments, count);
    if (start == count) return true;
    /* A hook may use a container that is not the child's, for example to wait for a database. */
    if (search->is_hook && strcmp(arguments[start], "exec") == 0) return true;

    if (strcmp(name, "podman") != 0 || search->has_remote_variable ||
        selects_service(arguments, start, count))
        search->has_client = true;
    return true;
}

static void search_command(struct search *search, char *const *words, size_t count)
{
    const Brood__ChildSpec *spec = search->spec;
    for (size_t i = 0; i < spec->n_env; i++)
        record_variable(spec->env[i]->key, search);
    for (size_t i = 0; i < spec->n_secrets; i++)
        if (spec->secrets[i]->value->set) record_variable(spec->secrets[i]->key, search);
    struct command_visitor visitor = {record_program, record_variable, search};
    command_scan(words, count, &visitor);
}

static bool refuse_client(const struct json_path *at, struct fault *fault)
{
    return json_path_refuse_key(
        at, "command", fault,
        "a daemon would own the container, so brood could not stop it and it could run twice; name "
        "the image in the spec's 'image' instead, or set 'may_run_twice: true' (--may-run-twice)");
}

static bool check_hooks(const Brood__ChildSpec *spec, Brood__Hook *const *hooks, size_t count,
                        const struct json_path *at, struct fault *fault)
{
    for (size_t i = 0; i < count; i++) {
        struct search search = {.spec = spec, .is_hook = true};
        search_command(&search, hooks[i]->command, hooks[i]->n_command);
        struct json_path item = json_path_index(at, i);
        if (search.has_client) return refuse_client(&item, fault);
    }
    return true;
}

bool daemon_client_check(const Brood__ChildSpec *spec, const struct json_path *at,
                         struct fault *fault)
{
    if (spec->may_run_twice) {
        if (spec->partition != BROOD__PARTITION_POLICY__FENCE) return true;
        return json_path_refuse_key(
            at, "partition", fault,
            "a child with 'may_run_twice' cannot be fenced; use 'hold', or 'overlap' to fail over");
    }
    struct search search = {.spec = spec};
    search_command(&search, spec->command, spec->n_command);
    if (search.has_client) return refuse_client(at, fault);

    const Brood__Hooks *hooks = spec->hooks;
    if (hooks == NULL) return true;
    struct json_path path = json_path_key(at, "hooks");
    struct json_path before = json_path_key(&path, "before_start");
    struct json_path after = json_path_key(&path, "after_start");
    if (!check_hooks(spec, hooks->before_start, hooks->n_before_start, &before, fault))
        return false;
    return check_hooks(spec, hooks->after_start, hooks->n_after_start, &after, fault);
}

void daemon_client_warn(const Brood__ChildSpec *spec, GPtrArray *warnings)
{
    struct search search = {.spec = spec};
    search_command(&search, spec->command, spec->n_command);
    if (search.has_su)
        g_ptr_array_add(warnings,
                        g_strdup("su can move processes to a login session, where brood cannot "
                                 "track them reliably; set 'user' instead"));
}
