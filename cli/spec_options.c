#include "cli/spec_options.h"
#include "cli/command.h"
#include <string.h>

static char **given_env, **given_ports, **given_require, **given_prefer, **given_groups,
    **given_meta;
static char **given_success, **given_success_signals;
static char *given_cwd, *given_user, *given_umask, *given_restart, *given_supervisor;
static char *given_partition, *given_shutdown, *given_stop_signal, *given_description;
static gboolean given_channel;
static char *given_retain, *given_nofile, *given_restart_limit, *given_backoff, *given_log_size;
static char *given_memory, *given_cpu, *given_pids;

const GOptionEntry spec_options[] = {
    {"env", 'e', 0, G_OPTION_ARG_FILENAME_ARRAY, &given_env, "An environment variable",
     "KEY=VALUE"},
    {"cwd", 0, 0, G_OPTION_ARG_FILENAME, &given_cwd, "The directory to start in (/)", "DIR"},
    {"user", 'u', 0, G_OPTION_ARG_FILENAME, &given_user, "The user to run as", "USER[:GROUP]"},
    {"umask", 0, 0, G_OPTION_ARG_FILENAME, &given_umask, "0022", "OCTAL"},
    {"restart", 0, 0, G_OPTION_ARG_FILENAME, &given_restart,
     "permanent (always), transient (unless it ended well) or temporary (never)", "POLICY"},
    {"success-exit-code", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_success,
     "An exit code that means it ended well (0)", "N"},
    {"success-signal", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_success_signals,
     "A signal that it may end by and has ended well", "SIGNAL"},
    {"restart-limit", 0, 0, G_OPTION_ARG_FILENAME, &given_restart_limit,
     "So many restarts in so long, then it moves (5/1m)", "N/DURATION"},
    {"backoff", 0, 0, G_OPTION_ARG_FILENAME, &given_backoff,
     "The first wait before a second restart (100ms)", "DURATION"},
    {"port", 'p', 0, G_OPTION_ARG_FILENAME_ARRAY, &given_ports,
     "A port, in BROOD_PORT_LABEL; 0 or none: the agent picks a free one", "LABEL[=N]"},
    {"require", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_require,
     "Only on nodes where this holds, such as 'zone == a'", "CONSTRAINT"},
    {"prefer", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_prefer, "Rather on nodes where this holds",
     "CONSTRAINT"},
    {"supervisor", 0, 0, G_OPTION_ARG_FILENAME, &given_supervisor,
     "The supervisor that it belongs to (default)", "NAME"},
    {"group", 'g', 0, G_OPTION_ARG_FILENAME_ARRAY, &given_groups, "A group that it is in", "NAME"},
    {"meta", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &given_meta, "A note on it", "KEY=VALUE"},
    {"description", 0, 0, G_OPTION_ARG_FILENAME, &given_description, "A sentence about it", "TEXT"},
    {"partition", 0, 0, G_OPTION_ARG_FILENAME, &given_partition,
     "When its node is cut off: fence (stop, and start elsewhere), hold (keep running) or overlap "
     "(both)",
     "POLICY"},
    {"shutdown", 0, 0, G_OPTION_ARG_FILENAME, &given_shutdown,
     "From the stop signal to the kill (5s); 0: kill at once; infinity: wait", "DURATION"},
    {"stop-signal", 0, 0, G_OPTION_ARG_FILENAME, &given_stop_signal, "SIGTERM", "SIGNAL"},
    {"retain", 0, 0, G_OPTION_ARG_FILENAME, &given_retain,
     "Stay visible after the end for so long (1h)", "DURATION"},
    {"memory", 0, 0, G_OPTION_ARG_FILENAME, &given_memory, "The limit on its memory", "SIZE"},
    {"cpu-millis", 0, 0, G_OPTION_ARG_FILENAME, &given_cpu,
     "The limit on its processor time: 500 is half a processor", "N"},
    {"pids", 0, 0, G_OPTION_ARG_FILENAME, &given_pids, "The limit on its processes and threads",
     "N"},
    {"channel", 0, 0, G_OPTION_ARG_NONE, &given_channel, "It speaks over BROOD_CHANNEL_FD", NULL},
    {"nofile", 0, 0, G_OPTION_ARG_FILENAME, &given_nofile, "The limit on open files", "N"},
    {"log-size", 0, 0, G_OPTION_ARG_FILENAME, &given_log_size,
     "Rotate its output at this size (10MiB)", "SIZE"},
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
        command_fail(EXIT_USAGE, "--%s: '%s' is no number", option, text);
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
            command_fail(EXIT_USAGE, "--success-exit-code: '%s' is none; 0 to 255", *text);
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
                add_each(spec, "meta", given_meta, "meta", spec_add_pair, "KEY=VALUE") &&
                add_each(spec, "ports", given_ports, "port", spec_add_port, "LABEL=NUMBER") &&
                add_policies(spec);
    if (good) return spec;
    cJSON_Delete(spec);
    return NULL;
}
