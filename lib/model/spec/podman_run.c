#include "lib/model/spec/podman_run.h"
#include "lib/base/each.h"
#include "lib/model/spec/command_scan.h"
#include "lib/model/spec/spec.h"
#include <string.h>

#define SEE_RECIPE "; see the recipe podman.yaml"
#define PREFIXES_MAX 16 /* bounds the work for each variable */

struct run_options {
    bool detaches, publishes, passes_channel, mounts_data, mounts_other, has_env_file;
    bool stays_in_cgroup;
    GHashTable *variables; /* the names of --env=NAME */
    GPtrArray *prefixes;   /* those of --env=PREFIX* */
};

/* Whether the word is a group of short flags, such as -it. */
static bool is_short_flags(const char *word)
{
    return word[0] == '-' && word[1 + strspn(word + 1, "ditPq")] == '\0';
}

static bool is_flag(const char *word)
{
    return is_short_flags(word) ||
           IS_AMONG(word, "--rm", "--rmi", "--replace", "--init", "--privileged", "--read-only",
                    "--read-only-tmpfs", "--tty", "--interactive", "--detach", "--env-host",
                    "--publish-all", "--rootfs", "--quiet", "--no-hosts", "--no-healthcheck",
                    "--sig-proxy", "--oom-kill-disable", "--unsetenv-all");
}

static void record_variable(struct run_options *options, const char *value)
{
    size_t size = strcspn(value, "=*");
    if (value[size] != '*') g_hash_table_add(options->variables, g_strndup(value, size));
    else if (options->prefixes->len < PREFIXES_MAX)
        g_ptr_array_add(options->prefixes, g_strndup(value, size));
}

static void record_option(struct run_options *options, const char *name, const char *value)
{
    if (strcmp(value, "false") == 0) return;
    if (is_short_flags(name)) {
        options->detaches |= strchr(name, 'd') != NULL;
        options->publishes |= strchr(name, 'P') != NULL;
    }
    if (IS_AMONG(name, "--detach")) options->detaches = true;
    if (IS_AMONG(name, "-p", "--publish", "--publish-all")) options->publishes = true;
    if (IS_AMONG(name, "--preserve-fds", "--preserve-fd")) options->passes_channel = true;
    if (IS_AMONG(name, "-e", "--env")) record_variable(options, value);
    if (IS_AMONG(name, "--env-host")) record_variable(options, "*");
    if (IS_AMONG(name, "--cgroups"))
        options->stays_in_cgroup = IS_AMONG(value, "split", "disabled");
    if (IS_AMONG(name, "--env-file")) options->has_env_file = true;
    if (IS_AMONG(name, "-v", "--volume", "--mount")) {
        if (strstr(value, "BROOD_DATA_DIR") != NULL) options->mounts_data = true;
        else if (strstr(value, "BROOD_CHANNEL_SOCKET") != NULL) options->passes_channel = true;
        else options->mounts_other = true;
    }
}

/* The options end at the image. */
static void read_options(struct run_options *options, char *const *arguments, size_t count)
{
    for (size_t i = 0; i < count && arguments[i][0] == '-'; i++) {
        const char *word = arguments[i];
        if (is_flag(word)) {
            record_option(options, word, "");
            continue;
        }
        size_t size = word[1] == '-' ? strcspn(word, "=") : 2;
        g_autofree char *name = g_strndup(word, size);
        const char *value = word + size;
        if (*value == '=') {
            value++;
        } else if (*value == '\0' && i + 1 < count) {
            i++;
            value = arguments[i];
        }
        record_option(options, name, value);
    }
}

static bool passes(const struct run_options *options, const char *variable)
{
    EACH_POINTER (const char, prefix, options->prefixes)
        if (g_str_has_prefix(variable, prefix)) return true;
    return g_hash_table_contains(options->variables, variable);
}

/* Such a hook presumably writes the secret to a file for the container. */
static bool is_named_by_hook(const Brood__ChildSpec *spec, const char *secret)
{
    if (spec->hooks == NULL) return false;
    EACH_REPEATED (const Brood__Hook, hook, spec->hooks, before_start)
        EACH_REPEATED (const char, word, hook, command)
            if (strstr(word, secret) != NULL) return true;
    return false;
}

static char *check_env(const Brood__ChildSpec *spec, const struct run_options *options)
{
    if (options->has_env_file) return NULL;
    EACH_REPEATED (const Brood__StringEntry, entry, spec, env) {
        const char *name = entry->key;
        bool is_for_podman = g_str_has_prefix(name, "CONTAINERS_") ||
                             g_str_has_prefix(name, "PODMAN_") || g_str_has_prefix(name, "XDG_") ||
                             IS_AMONG(name, "PATH", "HOME", "TMPDIR", "REGISTRY_AUTH_FILE");
        if (!is_for_podman && !passes(options, name))
            return g_strdup_printf(
                "the variable '%.64s' does not reach the container; add --env=%.64s", name, name);
    }
    return NULL;
}

static char *check_secrets(const Brood__ChildSpec *spec, const struct run_options *options)
{
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        if (!entry->value->set) continue;
        if (passes(options, entry->key))
            return g_strdup_printf("podman stores variables on disk unencrypted, so pass the "
                                   "secret '%.64s' as a file" SEE_RECIPE,
                                   entry->key);
        if (!is_named_by_hook(spec, entry->key))
            return g_strdup_printf("the secret '%.64s' does not reach the container" SEE_RECIPE,
                                   entry->key);
    }
    return NULL;
}

static void warn_if(bool applies, GPtrArray *warnings, const char *text)
{
    if (applies) g_ptr_array_add(warnings, g_strdup(text));
}

void podman_run_warn(const Brood__ChildSpec *spec, char *const *arguments, size_t count,
                     GPtrArray *warnings)
{
    g_autoptr(GHashTable) variables = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autoptr(GPtrArray) prefixes = g_ptr_array_new_with_free_func(g_free);
    struct run_options options = {.variables = variables, .prefixes = prefixes};
    read_options(&options, arguments, count);

    warn_if(options.detaches && !spec_process(spec)->forking, warnings,
            "brood stops a detached container as soon as the command exits; use "
            "'podman run --cgroups=split' without -d or --detach");
    char *about_env = check_env(spec, &options);
    if (about_env != NULL) g_ptr_array_add(warnings, about_env);
    char *about_secrets = check_secrets(spec, &options);
    if (about_secrets != NULL) g_ptr_array_add(warnings, about_secrets);
    warn_if(passes(&options, "BROOD_DATA_DIR") && !options.mounts_data, warnings,
            "BROOD_DATA_DIR is not mounted in the container, so files written there are "
            "lost" SEE_RECIPE);
    warn_if(spec->n_directories > 0 && !options.mounts_other, warnings,
            "the spec's directories are not mounted in the container" SEE_RECIPE);
    warn_if(spec->channel && !options.passes_channel, warnings,
            "the channel does not reach the container; add --preserve-fds=1");
    const Brood__Limits *limits = spec->limits;
    bool is_limited =
        limits != NULL && (limits->has_memory_bytes || limits->has_cpu_millis || limits->has_pids);
    warn_if(is_limited && !options.stays_in_cgroup, warnings,
            "'limits' are not enforced for the container; add --cgroups=split");
    bool cleans_up = spec->hooks != NULL && spec->hooks->n_after_stop > 0;
    warn_if(options.publishes && !cleans_up, warnings,
            "a killed container's published ports stay forwarded unless an 'after_stop' hook "
            "removes it" SEE_RECIPE);
}
