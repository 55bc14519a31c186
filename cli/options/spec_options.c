#include "cli/options/spec_options.h"
#include "cli/command.h"
#include "cli/secret_input.h"
#include <string.h>

static char **given_env, **given_ports, **given_require, **given_prefer, **given_groups,
    **given_meta;
static char **given_secrets, **given_success, **given_success_signals;
static char *given_cwd, *given_user, *given_umask, *given_restart, *given_supervisor;
static char *given_partition, *given_shutdown, *given_stop_signal, *given_description;
static gboolean given_channel;
static char *given_retain, *given_nofile, *given_restart_limit, *given_backoff, *given_log_size;
static char *given_memory, *given_cpu, *given_pids;
static char **given_env_file, **given_directory, **given_before_start, **given_after_start,
    **given_stop_command, **given_after_stop, **given_reload_command, **given_supplementary_group,
    **given_capability, **given_rlimit, **given_read_only, **given_writable;
static char *given_reload_signal, *given_stop_mode, *given_pid_file;
static gboolean given_expand_variables, given_forking, given_no_new_privileges, given_private_tmp;
static int given_nice, given_oom_score_adjust;

const GOptionEntry spec_options[] = {
    {"env", 'e', 0, G_OPTION_ARG_FILENAME_ARRAY, &given_env,
     "Set an environment variable (repeatable)", "KEY=VALUE"},
    {"secret", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_secrets,
     "Set a variable that is never shown, from this environment or a file (repeatable)",
     "KEY[=@FILE]"},
    {"cwd", 0, 0, G_OPTION_ARG_FILENAME, &given_cwd, "Working directory (default: /)", "DIR"},
    {"user", 'u', 0, G_OPTION_ARG_FILENAME, &given_user, "User to run as", "USER[:GROUP]"},
    {"umask", 0, 0, G_OPTION_ARG_FILENAME, &given_umask, "File mode creation mask (default: 0022)",
     "OCTAL"},
    {"restart", 0, 0, G_OPTION_ARG_FILENAME, &given_restart,
     "When to restart: permanent (always; default), transient (on failure) or temporary (never)",
     "POLICY"},
    {"success-exit-code", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_success,
     "Exit code that counts as success (repeatable; default: 0)", "N"},
    {"success-signal", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_success_signals,
     "Count termination by this signal as success (repeatable)", "SIGNAL"},
    {"restart-limit", 0, 0, G_OPTION_ARG_FILENAME, &given_restart_limit,
     "Restarts allowed per period before the child moves to another node (default: 5/1m)",
     "N/DURATION"},
    {"backoff", 0, 0, G_OPTION_ARG_FILENAME, &given_backoff,
     "Initial restart delay; the first restart is immediate (default: 100ms)", "DURATION"},
    {"port", 'p', 0, G_OPTION_ARG_FILENAME_ARRAY, &given_ports,
     "Named port, passed in BROOD_PORT_LABEL (repeatable; default: any free port)", "LABEL[=N]"},
    {"require", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_require,
     "Run only on nodes that match, such as 'zone == a' (repeatable)", "CONSTRAINT"},
    {"prefer", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_prefer,
     "Prefer nodes that match (repeatable)", "CONSTRAINT"},
    {"supervisor", 0, 0, G_OPTION_ARG_FILENAME, &given_supervisor,
     "Supervisor of the child (default: 'default')", "NAME"},
    {"group", 'g', 0, G_OPTION_ARG_FILENAME_ARRAY, &given_groups,
     "Add the child to this group (repeatable)", "NAME"},
    {"meta", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_meta, "Metadata entry (repeatable)",
     "KEY=VALUE"},
    {"description", 0, 0, G_OPTION_ARG_FILENAME, &given_description, "Free-form description",
     "TEXT"},
    {"partition", 0, 0, G_OPTION_ARG_FILENAME, &given_partition,
     "If the node is cut off: fence (stop, then start elsewhere; default), hold (keep running) or "
     "overlap (keep running and start elsewhere)",
     "POLICY"},
    {"shutdown", 0, 0, G_OPTION_ARG_FILENAME, &given_shutdown,
     "Time from the stop signal to SIGKILL; may be 0 or infinity (default: 5s)", "DURATION"},
    {"stop-signal", 0, 0, G_OPTION_ARG_FILENAME, &given_stop_signal,
     "Signal that asks the child to stop (default: SIGTERM)", "SIGNAL"},
    {"retain", 0, 0, G_OPTION_ARG_FILENAME, &given_retain,
     "How long a finished child stays listed (default: 1h)", "DURATION"},
    {"memory", 0, 0, G_OPTION_ARG_FILENAME, &given_memory, "Memory limit", "SIZE"},
    {"cpu-millis", 0, 0, G_OPTION_ARG_FILENAME, &given_cpu, "CPU limit; 500 is half a core", "N"},
    {"pids", 0, 0, G_OPTION_ARG_FILENAME, &given_pids, "Maximum number of processes and threads",
     "N"},
    {"channel", 0, 0, G_OPTION_ARG_NONE, &given_channel,
     "Open a message channel on BROOD_CHANNEL_FD", NULL},
    {"nofile", 0, 0, G_OPTION_ARG_FILENAME, &given_nofile, "Maximum number of open files", "N"},
    {"log-size", 0, 0, G_OPTION_ARG_FILENAME, &given_log_size,
     "Rotate the log at this size (default: 10MiB)", "SIZE"},
    {"env-file", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_env_file,
     "Read variables from this file on the node; -FILE may be missing (repeatable)", "FILE"},
    {"expand-variables", 0, 0, G_OPTION_ARG_NONE, &given_expand_variables,
     "Replace $X and ${X} in commands on the node, as systemd does", NULL},
    {"directory", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_directory,
     "Make a runtime, state, cache, logs or configuration directory, such as runtime=redis "
     "(repeatable)",
     "TYPE=PATH"},
    {"before-start", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_before_start,
     "Run this command before each start (repeatable)", "COMMAND"},
    {"after-start", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_after_start,
     "Run this command once the program is ready (repeatable)", "COMMAND"},
    {"stop-command", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_stop_command,
     "Run this command before the stop signal (repeatable)", "COMMAND"},
    {"after-stop", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_after_stop,
     "Run this command after each end (repeatable)", "COMMAND"},
    {"reload-command", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_reload_command,
     "Run this command for a reload (repeatable)", "COMMAND"},
    {"reload-signal", 0, 0, G_OPTION_ARG_FILENAME, &given_reload_signal,
     "Send this signal for a reload", "SIGNAL"},
    {"stop-mode", 0, 0, G_OPTION_ARG_FILENAME, &given_stop_mode,
     "Who gets the stop signal first: main (default) or all", "MODE"},
    {"forking", 0, 0, G_OPTION_ARG_NONE, &given_forking, "The command exits and leaves a daemon",
     NULL},
    {"pid-file", 0, 0, G_OPTION_ARG_FILENAME, &given_pid_file,
     "File that names the daemon, with --forking", "FILE"},
    {"supplementary-group", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_supplementary_group,
     "Additional Unix group (repeatable)", "GROUP"},
    {"capability", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_capability,
     "Ambient capability, such as CAP_NET_BIND_SERVICE (repeatable)", "NAME"},
    {"nice", 0, 0, G_OPTION_ARG_INT, &given_nice, "Nice value, from -20 to 19", "N"},
    {"oom-score-adjust", 0, 0, G_OPTION_ARG_INT, &given_oom_score_adjust,
     "OOM score adjustment, from -1000 to 1000", "N"},
    {"rlimit", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_rlimit,
     "Resource limit, such as core=0:infinity (repeatable)", "NAME=SOFT[:HARD]"},
    {"no-new-privileges", 0, 0, G_OPTION_ARG_NONE, &given_no_new_privileges,
     "Ignore set-user-ID bits and file capabilities", NULL},
    {"private-tmp", 0, 0, G_OPTION_ARG_NONE, &given_private_tmp,
     "Give the child its own /tmp and /var/tmp", NULL},
    {"read-only", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_read_only,
     "Make this path read-only for the child (repeatable)", "PATH"},
    {"writable", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_writable,
     "Exception to --read-only (repeatable)", "PATH"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

bool spec_add_pair(cJSON *object, const char *text)
{
    const char *equals = strchr(text, '=');
    if (equals == NULL || equals == text) return false;
    g_autofree char *key = g_strndup(text, (size_t)(equals - text));
    cJSON_DeleteItemFromObjectCaseSensitive(object, key); /* the last one counts, as in a shell */
    cJSON_AddStringToObject(object, key, equals + 1);
    return true;
}

bool spec_add_port(cJSON *object, const char *text)
{
    const char *equals = strchr(text, '=');
    guint64 number = 0;
    if (equals == text || *text == '\0') return false;
    if (equals != NULL && !g_ascii_string_to_unsigned(equals + 1, 10, 0, 65535, &number, NULL))
        return false;
    g_autofree char *label =
        equals == NULL ? g_strdup(text) : g_strndup(text, (size_t)(equals - text));
    cJSON_DeleteItemFromObjectCaseSensitive(object, label);
    cJSON_AddNumberToObject(object, label, (double)number);
    return true;
}

static void add_text(cJSON *object, const char *field, const char *text)
{
    if (text != NULL) cJSON_AddStringToObject(object, field, text);
}

static void add_texts(cJSON *object, const char *field, char **texts)
{
    if (texts == NULL) return;
    cJSON *array = cJSON_AddArrayToObject(object, field);
    for (; *texts != NULL; texts++)
        cJSON_AddItemToArray(array, cJSON_CreateString(*texts));
}

static bool add_each(cJSON *spec, const char *field, char **texts, const char *option,
                     bool (*add)(cJSON *object, const char *text), const char *form)
{
    if (texts == NULL) return true;
    cJSON *object = cJSON_AddObjectToObject(spec, field);
    for (; *texts != NULL; texts++) {
        if (!add(object, *texts)) {
            command_fail(EXIT_USAGE, "--%s: '%s' is not of the form %s", option, *texts, form);
            return false;
        }
    }
    return true;
}

static bool add_number(cJSON *object, const char *field, const char *text, const char *option)
{
    guint64 number = 0;
    if (text == NULL) return true;
    if (!g_ascii_string_to_unsigned(text, 10, 0, G_MAXUINT32, &number, NULL)) {
        command_fail(EXIT_USAGE, "--%s: '%s' is not a number", option, text);
        return false;
    }
    cJSON_AddNumberToObject(object, field, (double)number);
    return true;
}

static bool add_duration(cJSON *object, const char *field, const char *text, const char *option)
{
    int64_t ms = 0;
    if (text == NULL) return true;
    if (!option_duration(option, text, &ms)) return false;
    cJSON_AddNumberToObject(object, field, (double)ms);
    return true;
}

static bool add_success_codes(cJSON *spec)
{
    if (given_success == NULL) return true;
    cJSON *array = cJSON_AddArrayToObject(spec, "success_exit_codes");
    for (char **text = given_success; *text != NULL; text++) {
        guint64 number = 0;
        if (!g_ascii_string_to_unsigned(*text, 10, 0, 255, &number, NULL)) {
            command_fail(EXIT_USAGE, "--success-exit-code: '%s' is not a number from 0 to 255",
                         *text);
            return false;
        }
        cJSON_AddItemToArray(array, cJSON_CreateNumber((double)number));
    }
    return true;
}

static bool add_restart_limit(cJSON *spec)
{
    if (given_restart_limit == NULL) return true;
    const char *slash = strchr(given_restart_limit, '/');
    if (slash == NULL) {
        command_fail(EXIT_USAGE, "--restart-limit: '%s' is not of the form 5/1m",
                     given_restart_limit);
        return false;
    }
    g_autofree char *count = g_strndup(given_restart_limit, (size_t)(slash - given_restart_limit));
    cJSON *limit = cJSON_AddObjectToObject(spec, "restart_limit");
    return add_number(limit, "max", count, "restart-limit") &&
           add_duration(limit, "within_ms", slash + 1, "restart-limit");
}

static bool add_shutdown(cJSON *spec)
{
    if (given_shutdown != NULL && strcmp(given_shutdown, "infinity") == 0) {
        cJSON_AddNumberToObject(spec, "shutdown_ms", -1);
        return true;
    }
    return add_duration(spec, "shutdown_ms", given_shutdown, "shutdown");
}

static bool add_log_size(cJSON *spec)
{
    uint64_t bytes = 0;
    if (given_log_size == NULL) return true;
    if (!option_size("log-size", given_log_size, &bytes)) return false;
    cJSON_AddNumberToObject(cJSON_AddObjectToObject(spec, "logs"), "max_bytes", (double)bytes);
    return true;
}

static bool add_limits(cJSON *spec)
{
    uint64_t bytes = 0;
    if (given_memory == NULL && given_cpu == NULL && given_pids == NULL && given_nofile == NULL)
        return true;
    cJSON *limits = cJSON_AddObjectToObject(spec, "limits");
    if (!option_size("memory", given_memory, &bytes)) return false;
    if (given_memory != NULL) cJSON_AddNumberToObject(limits, "memory_bytes", (double)bytes);
    return add_number(limits, "cpu_millis", given_cpu, "cpu-millis") &&
           add_number(limits, "pids", given_pids, "pids") &&
           add_number(limits, "nofile", given_nofile, "nofile");
}

static bool add_policies(cJSON *spec)
{
    if (given_backoff != NULL) {
        cJSON *backoff = cJSON_AddObjectToObject(spec, "backoff");
        if (!add_duration(backoff, "initial_ms", given_backoff, "backoff")) return false;
    }
    return add_limits(spec) && add_success_codes(spec) && add_restart_limit(spec) &&
           add_shutdown(spec) && add_duration(spec, "retain_ms", given_retain, "retain") &&
           add_log_size(spec);
}

/* Split into words as by a shell, with systemd's prefixes "-" and "+". */
static bool add_hooks(cJSON *object, const char *field, char **texts, const char *option)
{
    if (texts == NULL) return true;
    cJSON *hooks = cJSON_AddArrayToObject(object, field);
    for (; *texts != NULL; texts++) {
        size_t prefix = strspn(*texts, "-+");
        g_auto(GStrv) words = NULL;
        if (!g_shell_parse_argv(*texts + prefix, NULL, &words, NULL)) {
            command_fail(EXIT_USAGE, "--%s: '%s' is empty or has an open quote", option, *texts);
            return false;
        }
        cJSON *hook = cJSON_CreateObject();
        cJSON_AddItemToArray(hooks, hook);
        add_texts(hook, "command", words);
        if (memchr(*texts, '-', prefix) != NULL) cJSON_AddTrueToObject(hook, "ignore_failure");
        if (memchr(*texts, '+', prefix) != NULL) add_text(hook, "privileges", "full");
    }
    return true;
}

static bool add_directories(cJSON *spec)
{
    if (given_directory == NULL) return true;
    cJSON *directories = cJSON_AddArrayToObject(spec, "directories");
    for (char **text = given_directory; *text != NULL; text++) {
        g_auto(GStrv) parts = g_strsplit(*text, "=", 2);
        if (g_strv_length(parts) != 2) {
            command_fail(EXIT_USAGE, "--directory: '%s' is not of the form TYPE=PATH", *text);
            return false;
        }
        cJSON *directory = cJSON_CreateObject();
        cJSON_AddItemToArray(directories, directory);
        add_text(directory, "type", parts[0]);
        add_text(directory, "path", parts[1]);
    }
    return true;
}

/* The fields of docs/daemons.md. */
static bool add_daemon(cJSON *spec)
{
    cJSON *process = cJSON_AddObjectToObject(spec, "process");
    cJSON *sandbox = cJSON_AddObjectToObject(spec, "sandbox");
    cJSON *hooks = cJSON_AddObjectToObject(spec, "hooks");
    cJSON *reload = cJSON_AddObjectToObject(spec, "reload");
    add_texts(spec, "env_files", given_env_file);
    add_text(spec, "stop_mode", given_stop_mode);
    if (given_expand_variables) cJSON_AddTrueToObject(process, "expand_variables");
    if (given_forking) cJSON_AddTrueToObject(process, "forking");
    add_text(process, "pid_file", given_pid_file);
    add_texts(process, "supplementary_groups", given_supplementary_group);
    add_texts(process, "ambient_capabilities", given_capability);
    if (given_nice != 0) cJSON_AddNumberToObject(process, "nice", given_nice);
    if (given_oom_score_adjust != 0)
        cJSON_AddNumberToObject(process, "oom_score_adjust", given_oom_score_adjust);
    if (given_no_new_privileges) cJSON_AddTrueToObject(sandbox, "no_new_privileges");
    if (given_private_tmp) cJSON_AddTrueToObject(sandbox, "private_tmp");
    add_texts(sandbox, "read_only", given_read_only);
    add_texts(sandbox, "writable", given_writable);
    add_text(reload, "signal", given_reload_signal);
    bool good = add_directories(spec) &&
                add_each(process, "rlimits", given_rlimit, "rlimit", spec_add_pair, "NAME=LIMIT") &&
                add_hooks(hooks, "before_start", given_before_start, "before-start") &&
                add_hooks(hooks, "after_start", given_after_start, "after-start") &&
                add_hooks(hooks, "stop", given_stop_command, "stop-command") &&
                add_hooks(hooks, "after_stop", given_after_stop, "after-stop") &&
                add_hooks(reload, "commands", given_reload_command, "reload-command");
    /* An older server would refuse even the empty ones. */
    cJSON *const parts[] = {process, sandbox, hooks, reload};
    for (size_t i = 0; i < G_N_ELEMENTS(parts); i++)
        if (parts[i]->child == NULL) cJSON_Delete(cJSON_DetachItemViaPointer(spec, parts[i]));
    return good;
}

cJSON *spec_from_options(const char *name, char **command)
{
    cJSON *spec = cJSON_CreateObject();
    cJSON_AddStringToObject(spec, "name", name);
    add_texts(spec, "command", command);
    add_text(spec, "cwd", given_cwd);
    add_text(spec, "user", given_user);
    add_text(spec, "umask", given_umask);
    add_text(spec, "restart", given_restart);
    add_text(spec, "supervisor", given_supervisor);
    add_text(spec, "partition", given_partition);
    add_text(spec, "stop_signal", given_stop_signal);
    add_text(spec, "description", given_description);
    add_texts(spec, "groups", given_groups);
    add_texts(spec, "success_signals", given_success_signals);
    if (given_channel) cJSON_AddTrueToObject(spec, "channel");
    if (given_require != NULL || given_prefer != NULL) {
        cJSON *placement = cJSON_AddObjectToObject(spec, "placement");
        add_texts(placement, "require", given_require);
        add_texts(placement, "prefer", given_prefer);
    }
    bool good = add_each(spec, "env", given_env, "env", spec_add_pair, "KEY=VALUE") &&
                spec_add_secrets(spec, given_secrets) &&
                add_each(spec, "meta", given_meta, "meta", spec_add_pair, "KEY=VALUE") &&
                add_each(spec, "ports", given_ports, "port", spec_add_port, "LABEL=NUMBER") &&
                add_policies(spec) && add_daemon(spec);
    if (good) return spec;
    cJSON_Delete(spec);
    return NULL;
}
