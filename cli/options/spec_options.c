#include "cli/options/spec_options.h"
#include "cli/secret_input.h"
#include "lib/base/error.h"
#include <string.h>

/* ---------------------------------------------------------------- special values */

static cJSON *words_new(char **words)
{
    return cJSON_CreateStringArray((const char *const *)words, (int)g_strv_length(words));
}

/* VARIABLE, or VARIABLE=@FILE. */
static bool field_secrets(const struct cli_option *option, const char *text, GError **error)
{
    g_autofree char *name = g_strndup(text, strcspn(text, "="));
    const char *rest = text + strlen(name);
    if (*rest != '\0' && rest[1] != '@') {
        return error_set(error, ERROR_INVALID,
                         "--secret %s: values on the command line are visible to all users; export "
                         "the variable and pass only its name, or use %s=@FILE",
                         name, name);
    }
    g_autofree char *value = NULL;
    if (*rest == '\0') value = secret_read_variable(name, error);
    else value = secret_read_file(rest + 2, error);
    if (value == NULL) {
        g_prefix_error(error, "--secret %s: ", name);
        return false;
    }
    cJSON_AddStringToObject(field_object(option), name, value);
    return true;
}

/* "http=8080", or "http" for a free port. */
static bool field_ports(const struct cli_option *option, const char *text, GError **error)
{
    g_autofree char *label = g_strndup(text, strcspn(text, "="));
    const char *rest = text + strlen(label);
    guint64 number = 0;
    if (*label == '\0' ||
        (*rest != '\0' && !g_ascii_string_to_unsigned(rest + 1, 10, 0, 65535, &number, NULL)))
        return option_invalid(option, text, "of the form LABEL=NUMBER", error);
    json_put(field_object(option), label, cJSON_CreateNumber((double)number));
    return true;
}

static bool field_exit_codes(const struct cli_option *option, const char *text, GError **error)
{
    guint64 code = 0;
    if (!g_ascii_string_to_unsigned(text, 10, 0, 255, &code, NULL))
        return option_invalid(option, text, "a number from 0 to 255", error);
    return field_append(option, cJSON_CreateNumber((double)code));
}

/* "5/1m". */
static bool field_restart_limit(const struct cli_option *option, const char *text, GError **error)
{
    g_auto(GStrv) parts = g_strsplit(text, "/", 2);
    if (g_strv_length(parts) != 2)
        return option_invalid(option, text, "of the form N/DURATION, such as 5/1m", error);
    struct cli_option count = *option, period = *option;
    count.value.field = "restart_limit.max";
    period.value.field = "restart_limit.within_ms";
    if (!field_number(&count, parts[0], error)) return false;
    return field_duration(&period, parts[1], error);
}

static bool field_shutdown(const struct cli_option *option, const char *text, GError **error)
{
    if (strcmp(text, "infinity") == 0) return field_set(option, cJSON_CreateNumber(-1));
    return field_duration(option, text, error);
}

/* A signed number. 0 is the default, and sets nothing. */
static bool field_adjustment(const struct cli_option *option, const char *text, GError **error)
{
    gint64 number = 0;
    if (!g_ascii_string_to_signed(text, 10, G_MININT, G_MAXINT, &number, NULL))
        return option_invalid(option, text, "a number", error);
    if (number == 0) return true;
    return field_set(option, cJSON_CreateNumber((double)number));
}

/* "runtime=redis". */
static bool field_directories(const struct cli_option *option, const char *text, GError **error)
{
    g_auto(GStrv) parts = g_strsplit(text, "=", 2);
    if (g_strv_length(parts) != 2)
        return option_invalid(option, text, "of the form TYPE=PATH", error);
    cJSON *directory = cJSON_CreateObject();
    cJSON_AddStringToObject(directory, "type", parts[0]);
    cJSON_AddStringToObject(directory, "path", parts[1]);
    return field_append(option, directory);
}

/* Split into words as by a shell, with systemd's prefixes "-" and "+". */
static bool field_hooks(const struct cli_option *option, const char *text, GError **error)
{
    size_t prefix = strspn(text, "-+");
    g_auto(GStrv) words = NULL;
    if (!g_shell_parse_argv(text + prefix, NULL, &words, NULL))
        return error_set(error, ERROR_INVALID, "--%s: '%s' is empty or has an unclosed quote",
                         option->name, text);
    cJSON *hook = cJSON_CreateObject();
    json_put(hook, "command", words_new(words));
    if (memchr(text, '-', prefix) != NULL) cJSON_AddTrueToObject(hook, "ignore_failure");
    if (memchr(text, '+', prefix) != NULL) cJSON_AddStringToObject(hook, "privileges", "full");
    return field_append(option, hook);
}

/* ---------------------------------------------------------------- the options */

static cJSON *given;

#define SPEC(parser, path, word) OPTION_FIELD(&given, parser, path, word)

const struct cli_option spec_options[] = {
    {"env", 'e', SPEC(field_pairs, "env", "KEY=VALUE"), "Set an environment variable (repeatable)"},
    {"secret", 0, SPEC(field_secrets, "secrets", "KEY[=@FILE]"),
     "Set a secret variable from the current environment or a file (repeatable)"},
    {"cwd", 0, SPEC(field_text, "cwd", "DIR"), "Working directory (default: /)"},
    {"user", 'u', SPEC(field_text, "user", "USER[:GROUP]"), "User to run as"},
    {"isolation", 0, SPEC(field_flag, "isolation.enabled", NULL),
     "Give it a user, a network and temporary files of its own"},
    {"umask", 0, SPEC(field_text, "umask", "OCTAL"), "File mode creation mask (default: 0022)"},
    {"restart", 0, SPEC(field_text, "restart", "POLICY"),
     "When to restart: permanent (always; default), transient (on failure) or temporary (never)"},
    {"schedule", 0, SPEC(field_text, "schedule.cron", "CRON"),
     "Run the child as a job at these times, such as '30 2 * * *' or @daily"},
    {"every", 0, SPEC(field_duration, "schedule.every_ms", "DURATION"),
     "Run the child as a job at this interval, aligned to the clock (1h runs on the hour, UTC)"},
    {"time-zone", 0, SPEC(field_text, "schedule.time_zone", "ZONE"),
     "Time zone of --schedule, such as Europe/Berlin (default: UTC)"},
    {"overlap", 0, SPEC(field_text, "schedule.overlap", "POLICY"),
     "If a run is due while the previous one is still active: skip (default), queue or replace"},
    {"missed", 0, SPEC(field_text, "schedule.missed", "POLICY"),
     "Policy for runs that were missed while there was no leader: run_once (default) or skip"},
    {"missed-deadline", 0, SPEC(field_duration, "schedule.missed_deadline_ms", "DURATION"),
     "How late a run may be started (default: 1d)"},
    {"success-exit-code", 0, SPEC(field_exit_codes, "success_exit_codes", "N"),
     "Exit code that counts as success (repeatable; default: 0)"},
    {"success-signal", 0, SPEC(field_texts, "success_signals", "SIGNAL"),
     "Count termination by this signal as success (repeatable)"},
    {"restart-limit", 0, SPEC(field_restart_limit, "restart_limit", "N/DURATION"),
     "Restarts allowed per period before the child moves to another node (default: 5/1m)"},
    {"backoff", 0, SPEC(field_duration, "backoff.initial_ms", "DURATION"),
     "Delay before the second restart; the first is immediate (default: 100ms)"},
    {"restart-delay", 0, SPEC(field_duration, "backoff.min_ms", "DURATION"),
     "Minimum delay before every restart, even after a clean exit (default: 0)"},
    {"port", 'p', SPEC(field_ports, "ports", "LABEL[=N]"),
     "Named port, passed in $BROOD_PORT_<LABEL>; without N, a free port is chosen (repeatable)"},
    {"local-port", 0, SPEC(field_texts, "local_ports", "LABEL"),
     "Port that is checked on loopback and not published to other machines (repeatable)"},
    {"expose", 0, SPEC(field_text, "expose", "LABEL"), "Port that the proxy may reach"},
    {"require", 0, SPEC(field_texts, "placement.require", "CONSTRAINT"),
     "Run only on nodes that match, such as 'zone == a' or 'node == n1' (repeatable)"},
    {"prefer", 0, SPEC(field_texts, "placement.prefer", "CONSTRAINT"),
     "Prefer nodes that match (repeatable)"},
    {"same-node-as", 0, SPEC(field_text, "placement.same_node_as", "NAME"),
     "Run on the same node as the child NAME, and move when NAME moves"},
    {"files", 0, SPEC(field_text, "files", "MODE"),
     "What happens to the child's files: saved, local (they bind it to its node) or disposable"},
    {"application", 0, SPEC(field_text, "application", "NAME"),
     "Application of the child (default: it is its own)"},
    {"group", 'g', SPEC(field_texts, "groups", "NAME"), "Add the child to this group (repeatable)"},
    {"meta", 0, SPEC(field_pairs, "meta", "KEY=VALUE"), "Metadata entry (repeatable)"},
    {"may-run-twice", 0, SPEC(field_flag, "may_run_twice", NULL),
     "Allow a command whose work brood cannot stop, such as 'docker run'"},
    {"partition", 0, SPEC(field_text, "partition", "POLICY"),
     "What happens to the child if its node is cut off: auto (hold if it cannot move, else fence; "
     "default), fence (kill it, then start it elsewhere), hold (keep it running) or overlap (keep "
     "it running and start a second process "
     "elsewhere)"},
    {"shutdown", 0, SPEC(field_shutdown, "shutdown_ms", "DURATION"),
     "Time from the stop signal to SIGKILL; may be 0 or infinity (default: 35s)"},
    {"stop-signal", 0, SPEC(field_text, "stop_signal", "SIGNAL"),
     "Signal that is sent to stop the child (default: SIGTERM)"},
    {"stop-delay", 0, SPEC(field_duration, "stop_delay_ms", "DURATION"),
     "Delay between removal from service discovery and the stop signal (default: 0)"},
    {"retain", 0, SPEC(field_duration, "retain_ms", "DURATION"),
     "Remove the child this long after it finishes, unless it failed (default: never)"},
    {"time-limit", 0, SPEC(field_duration, "time_limit_ms", "DURATION"),
     "Stop a job attempt after this time, and count it as failed"},
    {"retries", 0, SPEC(field_number, "retries", "N"),
     "Maximum retries after consecutive failures (default: 0 for a job, else no limit)"},
    {"keep-runs", 0, SPEC(field_number, "keep_runs", "N"),
     "Number of finished runs to keep in the history (default: 10)"},
    {"memory", 0, SPEC(field_size, "limits.memory_bytes", "SIZE"),
     "Memory limit; the child is placed only where this much is free"},
    {"cpu-millis", 0, SPEC(field_number, "limits.cpu_millis", "N"),
     "CPU limit; 500 is half a core"},
    {"pids", 0, SPEC(field_number, "limits.pids", "N"), "Maximum number of processes and threads"},
    {"channel", 0, SPEC(field_flag, "channel", NULL), "Open a message channel on BROOD_CHANNEL_FD"},
    {"nofile", 0, SPEC(field_number, "limits.nofile", "N"), "Maximum number of open files"},
    {"log-size", 0, SPEC(field_size, "logs.max_bytes", "SIZE"),
     "Rotate the log at this size (default: 10MiB)"},
    {"env-file", 0, SPEC(field_texts, "env_files", "FILE"),
     "Read variables from this file on the node; write -FILE if it may be missing (repeatable)"},
    {"expand-variables", 0, SPEC(field_flag, "process.expand_variables", NULL),
     "Expand environment variables ($X and ${X}) in commands, as systemd does"},
    {"directory", 0, SPEC(field_directories, "directories", "TYPE=PATH"),
     "Create a runtime, state, cache, logs or configuration directory, such as runtime=redis "
     "(repeatable)"},
    {"before-start", 0, SPEC(field_hooks, "hooks.before_start", "COMMAND"),
     "Run this command before each start (repeatable)"},
    {"after-start", 0, SPEC(field_hooks, "hooks.after_start", "COMMAND"),
     "Run this command once the program is ready (repeatable)"},
    {"stop-command", 0, SPEC(field_hooks, "hooks.stop", "COMMAND"),
     "Run this command before the stop signal (repeatable)"},
    {"after-stop", 0, SPEC(field_hooks, "hooks.after_stop", "COMMAND"),
     "Run this command after each exit (repeatable)"},
    {"reload-command", 0, SPEC(field_hooks, "reload.commands", "COMMAND"),
     "Run this command to reload the child (repeatable)"},
    {"reload-signal", 0, SPEC(field_text, "reload.signal", "SIGNAL"),
     "Send this signal to reload the child"},
    {"reload-settle", 0, SPEC(field_duration, "reload.settle_ms", "DURATION"),
     "Time that the child may take to begin a reload"},
    {"stop-mode", 0, SPEC(field_text, "stop_mode", "MODE"),
     "Send the stop signal to the main process first (main, the default) or to all at once (all)"},
    {"forking", 0, SPEC(field_flag, "process.forking", NULL),
     "The command forks a daemon and then exits"},
    {"pid-file", 0, SPEC(field_text, "process.pid_file", "FILE"),
     "File with the daemon's process id, for --forking"},
    {"accept-main-pid", 0, SPEC(field_flag, "process.accept_main_pid", NULL),
     "Let the program report a new main process with MAINPID= on NOTIFY_SOCKET"},
    {"supplementary-group", 0, SPEC(field_texts, "process.supplementary_groups", "GROUP"),
     "Additional Unix group (repeatable)"},
    {"capability", 0, SPEC(field_texts, "process.ambient_capabilities", "NAME"),
     "Ambient capability, such as CAP_NET_BIND_SERVICE (repeatable)"},
    {"nice", 0, SPEC(field_adjustment, "process.nice", "N"), "Nice value, from -20 to 19"},
    {"oom-score-adjust", 0, SPEC(field_adjustment, "process.oom_score_adjust", "N"),
     "OOM score adjustment, from -1000 to 1000"},
    {"rlimit", 0, SPEC(field_pairs, "process.rlimits", "NAME=SOFT[:HARD]"),
     "Resource limit, such as core=0:infinity (repeatable)"},
    {"no-new-privileges", 0, SPEC(field_flag, "sandbox.no_new_privileges", NULL),
     "Ignore set-user-ID bits and file capabilities"},
    {"private-tmp", 0, SPEC(field_flag, "sandbox.private_tmp", NULL),
     "Give the child its own /tmp and /var/tmp"},
    {"read-only", 0, SPEC(field_texts, "sandbox.read_only", "PATH"),
     "Make this path read-only for the child (repeatable)"},
    {"writable", 0, SPEC(field_texts, "sandbox.writable", "PATH"),
     "Keep this path writable despite --read-only (repeatable)"},
    {0},
};

cJSON *spec_from_options(const char *name, char **command)
{
    cJSON *spec = g_steal_pointer(&given);
    if (spec == NULL) spec = cJSON_CreateObject();
    json_put(spec, "name", cJSON_CreateString(name));
    json_put(spec, "command", words_new(command));
    return spec;
}
