#include "lib/model/spec/sandbox_paths.h"
#include "lib/base/each.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include <string.h>

#define PATH_DELIMITERS " \t'\"`:,;=()[]<>"

const char *const sandbox_system_paths[] = {
    "/usr",      "/etc",      "/bin",      "/sbin",    "/lib",        "/lib32",       "/lib64",
    "/dev/null", "/dev/zero", "/dev/full", "/dev/tty", "/dev/random", "/dev/urandom", NULL};

const char *const sandbox_software_paths[] = {
    "/etc/hosts", /* these two may be links into /run */
    "/etc/localtime",
    "/opt",
    "/nix/store",
    "/var/cache/fontconfig",
    "/var/lib/ca-certificates",
    "/var/lib/gems",
    "/var/lib/texmf",
    NULL,
};

bool sandbox_path_is_within(const char *path, const char *directory)
{
    size_t size = strlen(directory);
    return strncmp(path, directory, size) == 0 && (path[size] == '/' || path[size] == '\0');
}

static bool is_within_any(const char *path, const char *const *directories)
{
    for (; *directories != NULL; directories++)
        if (sandbox_path_is_within(path, *directories)) return true;
    return false;
}

bool sandbox_path_is_system(const char *path)
{
    return is_within_any(path, sandbox_system_paths);
}

bool sandbox_path_is_reserved(const Brood__ChildSpec *spec, const char *path)
{
    static const char *const trees[] = {"/proc", "/sys", "/dev/pts", SANDBOX_AGENT_DIRECTORY, NULL};
    return g_str_equal(path, "/") || g_str_equal(path, "/dev") || is_within_any(path, trees) ||
           isolation_replaces_path(spec, path);
}

bool image_path_is_supplied(const Brood__ChildSpec *spec, const char *path)
{
    static const char *const trees[] = {
        "/proc", "/sys", "/dev", "/tmp", "/var/tmp", SANDBOX_AGENT_DIRECTORY, NULL};
    return is_within_any(path, trees) || sandbox_path_is_within(path, spec->image->data_path) ||
           (spec->n_artifacts > 0 && sandbox_path_is_within(path, ISOLATION_ARTIFACTS_PATH));
}

/* ---------------------------------------------------------------- the program */

static bool is_literal_path(const char *text)
{
    return text != NULL && text[0] == '/' && strchr(text, '$') == NULL;
}

/* Any other path in a shell's script is more likely to be data than part of the program. */
static void add_scripts(GPtrArray *paths, const char *text)
{
    g_auto(GStrv) words = g_strsplit_set(text, PATH_DELIMITERS "\n&|", -1);
    for (char **word = words; *word != NULL; word++)
        if (is_literal_path(*word) &&
            (sandbox_is_module_of(*word, *word) || g_str_has_suffix(*word, ".sh")))
            g_ptr_array_add(paths, g_strdup(*word));
}

static void add_files(GPtrArray *paths, char *const *arguments, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *equals = arguments[i][0] == '-' ? strchr(arguments[i], '=') : NULL;
        const char *value = equals != NULL ? equals + 1 : arguments[i];
        if (is_literal_path(value) && !g_str_has_suffix(value, "/"))
            g_ptr_array_add(paths, g_strdup(value));
        if (i > 0 && g_str_equal(arguments[i - 1], "-c")) add_scripts(paths, arguments[i]);
    }
}

/* A hook with all privileges runs outside of the sandbox. */
static void add_hooks(GPtrArray *paths, Brood__Hook *const *hooks, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (hooks[i]->privileges != BROOD__PRIVILEGES__FULL)
            add_files(paths, hooks[i]->command, hooks[i]->n_command);
}

static void add_directory(GPtrArray *paths, const char *path)
{
    if (is_literal_path(path)) g_ptr_array_add(paths, g_strconcat(path, "/", NULL));
}

GPtrArray *sandbox_list_programs(const Brood__ChildSpec *spec)
{
    GPtrArray *paths = g_ptr_array_new_with_free_func(g_free);
    if (spec->image != NULL) return paths;
    const Brood__Hooks *hooks = spec_hooks(spec);
    add_files(paths, spec->command, spec->n_command);
    add_hooks(paths, hooks->before_start, hooks->n_before_start);
    add_hooks(paths, hooks->after_start, hooks->n_after_start);
    add_hooks(paths, hooks->stop, hooks->n_stop);
    add_hooks(paths, hooks->after_stop, hooks->n_after_stop);
    add_hooks(paths, spec_reload(spec)->commands, spec_reload(spec)->n_commands);
    if (spec->ready != NULL) add_files(paths, spec->ready->command, spec->ready->n_command);
    if (spec->health != NULL) add_files(paths, spec->health->command, spec->health->n_command);
    const Brood__BusyCheck *busy = spec_on_demand(spec)->busy;
    if (busy != NULL) add_files(paths, busy->command, busy->n_command);
    add_directory(paths, spec->cwd);
    EACH_REPEATED (const Brood__StringEntry, variable, spec, env) {
        if (!g_str_equal(variable->key, "PATH")) continue;
        g_auto(GStrv) directories = g_strsplit(variable->value, ":", -1);
        for (char **directory = directories; *directory != NULL; directory++)
            add_directory(paths, *directory);
    }
    return paths;
}

static bool holds_unrelated_things(const char *directory)
{
    static const char *const parents[] = {"/", "/dev", "/home", "/run/user", "/var", NULL};
    g_autofree char *parent = g_path_get_dirname(directory);
    return g_strv_contains(parents, parent);
}

char *sandbox_program_tree(const char *path, bool is_directory)
{
    static const char *const of_executables[] = {"bin", "sbin", ".bin", NULL};
    g_autofree char *directory = is_directory ? g_strdup(path) : g_path_get_dirname(path);
    if (holds_unrelated_things(directory)) return g_strdup(path);
    g_autofree char *name = g_path_get_basename(directory);
    g_autofree char *prefix = g_path_get_dirname(directory);
    bool has_prefix = g_strv_contains(of_executables, name) && !holds_unrelated_things(prefix);
    return g_strdup(has_prefix ? prefix : directory);
}

bool sandbox_is_module_of(const char *script, const char *name)
{
    static const char *const suffixes[] = {".cjs", ".js", ".lua", ".mjs", ".php", ".py", ".rb"};
    for (size_t i = 0; i < G_N_ELEMENTS(suffixes); i++)
        if (g_str_has_suffix(script, suffixes[i])) return g_str_has_suffix(name, suffixes[i]);
    return false;
}

/* ---------------------------------------------------------------- what a child sees */

static bool is_within_listed(const char *path, char *const *listed, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (sandbox_path_is_within(path, listed[i])) return true;
    return false;
}

static bool is_within_program(const Brood__ChildSpec *spec, const char *path)
{
    g_autoptr(GPtrArray) programs = sandbox_list_programs(spec);
    EACH_POINTER (const char, program, programs) {
        g_autofree char *canonical = g_canonicalize_filename(program, "/");
        g_autofree char *tree = sandbox_program_tree(canonical, g_str_has_suffix(program, "/"));
        if (sandbox_path_is_within(path, tree)) return true;
    }
    return false;
}

static bool is_within_directories(const Brood__ChildSpec *spec, const char *path)
{
    EACH_REPEATED (const Brood__Directory, directory, spec, directories) {
        g_autofree char *start = g_strndup(directory->path, strcspn(directory->path, "$"));
        if (strstr(path, start) != NULL) return true;
    }
    return false;
}

static bool is_seen(const Brood__ChildSpec *spec, const char *path)
{
    const Brood__Sandbox *sandbox = spec_sandbox(spec);
    return sandbox_path_is_reserved(spec, path) || sandbox_path_is_system(path) ||
           is_within_any(path, sandbox_software_paths) ||
           is_within_listed(path, sandbox->read_only, sandbox->n_read_only) ||
           is_within_listed(path, sandbox->writable, sandbox->n_writable) ||
           is_within_directories(spec, path) || is_within_program(spec, path);
}

bool sandbox_has_programs(const Brood__ChildSpec *running, const Brood__ChildSpec *next)
{
    g_autoptr(GPtrArray) old = sandbox_list_programs(running), new = sandbox_list_programs(next);
    EACH_POINTER (const char, program, new) {
        if (g_ptr_array_find_with_equal_func(old, program, g_str_equal, NULL)) continue;
        g_autofree char *path = g_canonicalize_filename(program, "/");
        if (!is_seen(running, path)) return false;
    }
    return true;
}

static void add_unseen(GPtrArray *paths, const Brood__ChildSpec *spec, const char *text)
{
    if (spec->image != NULL) return; /* its paths are not the node's */
    g_auto(GStrv) words = g_strsplit_set(text, PATH_DELIMITERS "\n&|", -1);
    for (char **word = words; *word != NULL; word++) {
        if (!is_literal_path(*word) || (*word)[1] == '/') continue; /* the latter is in a URL */
        g_autofree char *path = g_canonicalize_filename(*word, "/");
        if (!is_seen(spec, path)) g_ptr_array_add(paths, g_steal_pointer(&path));
    }
}

GPtrArray *sandbox_list_unseen(const Brood__ChildSpec *spec)
{
    GPtrArray *paths = g_ptr_array_new_with_free_func(g_free);
    EACH_REPEATED (const char, argument, spec, command)
        add_unseen(paths, spec, argument);
    EACH_REPEATED (const Brood__StringEntry, variable, spec, env)
        add_unseen(paths, spec, variable->value);
    return paths;
}

bool sandbox_mentions_missing_file(const char *message)
{
    static const char *const phrases[] = {"no such file", "not found",   "not exist",  "ENOENT",
                                          "cannot find",  "cannot open", "can't open", "can't cd"};
    for (size_t i = 0; i < G_N_ELEMENTS(phrases); i++)
        if (strcasestr(message, phrases[i]) != NULL) return true;
    return false;
}

char *sandbox_explain_missing_path(const Brood__ChildSpec *spec, const char *message)
{
    if (!spec_is_isolated(spec) || !sandbox_mentions_missing_file(message)) return NULL;
    g_autoptr(GPtrArray) paths = g_ptr_array_new_with_free_func(g_free);
    add_unseen(paths, spec, message);
    if (paths->len == 0) return NULL;
    return g_strdup_printf(SANDBOX_UNSEEN_FORMAT, (const char *)paths->pdata[0]);
}
