/* service_directory.c — one service of runit, s6, s6-rc or daemontools: a directory with a `run`
 * program, or with the `up` script of a oneshot. */
#include "cli/import/service_directory.h"

/* For the entries of the directory, by their names. */
#define COMMON_RULES                                                                               \
    {"run finish down env data supervise README*", LOSS_NONE, NULL},                               \
        {"log", LOSS_NOTE, "brood stores the output in its own log; run 'brood logs' to read it"}

static const struct loss_rule runit_rules[] = {
    COMMON_RULES,
    {"control", LOSS_LOST, "control scripts are not run; set stop_signal or reload instead"},
    {"check", LOSS_NOTE, "the check script is not run; consider using it as ready.command"},
    LOSS_RULE_UNKNOWN,
};

static const struct loss_rule s6_rules[] = {
    COMMON_RULES,
    {"type up event down-signal timeout-kill timeout-finish timeout-up timeout-down dependencies "
     "dependencies.d consumer-for pipeline-name",
     LOSS_NONE, NULL},
    {"notification-fd", LOSS_LOST,
     "brood does not open this descriptor; change the run script so that it does not use the "
     "descriptor, and set 'ready'"},
    {"producer-for", LOSS_NOTE,
     "brood stores the output in its own log; run 'brood logs' to read it"},
    {"max-death-tally", LOSS_NOTE, "not imported, because this setting has no effect by itself"},
    LOSS_RULE_UNKNOWN,
};

/* The variables in the directory that `run` gives to chpst -e, envdir or s6-envdir. */
static void convert_environment(struct draft *child, const char *run)
{
    struct import *import = child->import;
    const char **use = text_match(import, run,
                                  "(?m)^[^#\n]*?(?:chpst(?: +-[^e ]\\S*(?: +[^- ]\\S*)?)* +-e "
                                  "*|envdir +)([\\w./][\\w./-]*)\\s");
    if (use == NULL) return;
    cJSON *env = map_new(import);
    JSON_EACH (path, file_find(import, path_from(import, child->path, use[1]), "*")) {
        g_autoptr(GString) value = import->machine->read(path->valuestring, NULL);
        if (value == NULL || value->len == 0) continue; /* an empty file unsets */
        const char *end = memchr(value->str, '\n', value->len);
        size_t size = end == NULL ? value->len : (size_t)(end - value->str);
        while (size > 0 && (value->str[size - 1] == ' ' || value->str[size - 1] == '\t'))
            size--;
        for (size_t i = 0; i < size; i++)
            if (value->str[i] == '\0') value->str[i] = '\n';
        map_set(env, path_name(path->valuestring), g_string_truncate(value, size)->str);
    }
    draft_set(child, "env", env,
              text_format(import, "from directory %s, which the run script also reads", use[1]));
}

/* The content of one of s6's files with a single value; empty if it is missing. */
static const char *read_setting(const struct draft *child, const char *name)
{
    return text_strip(child->import, file_optional(child->import, child->path, name) ?: "");
}

static void convert_s6_longrun(struct draft *child, const char *run)
{
    g_autofree char *upper = g_ascii_strup(read_setting(child, "down-signal"), -1);
    draft_set_stop_signal(child, text_signal(upper), "down-signal");
    double timeout_ms = text_integer(read_setting(child, "timeout-kill"), 10);
    if (timeout_ms > 0) draft_set_number(child, "shutdown_ms", timeout_ms, "timeout-kill");
    if (*read_setting(child, "consumer-for") == '\0') return;
    if (text_matches(run, "\\b(s6-log|logutil-service)\\b"))
        draft_omit(child, "consumer-for",
                   "this logger is not imported, because brood stores the output in its own log");
    else
        draft_lose(
            child, LOSS_REFUSED, "consumer-for",
            "brood does not support pipes between children; write the pipeline as one command");
}

/* The command of a hook that runs `finish` with its arguments: the exit code and 0, or else -1 (for
 * s6, 256) and the number of the signal. s6 adds the name of the service. */
static cJSON *finish_command(const struct draft *child, bool is_s6)
{
    struct import *import = child->import;
    const char *script = text_format(
        import,
        "[ \"$EXIT_CODE\" = exited ] && exec ./finish \"$EXIT_STATUS\" 0 \"$@\"; n=1; "
        "while [ $n -lt 64 ] && [ \"$(kill -l $n)\" != \"$EXIT_STATUS\" ]; do n=$((n+1)); done; "
        "exec ./finish %d $n \"$@\"",
        is_s6 ? 256 : -1);
    cJSON *command = words_of_script(import, "/bin/sh", script);
    list_append(command, "sh");
    if (is_s6) list_append(command, path_name(child->path));
    return command;
}

static void convert_finish(struct draft *child, bool is_s6)
{
    /* In a container, `finish` often terminates process 1, which on a node is the machine's
     * init. */
    static const char controls_supervisor[] =
        "(?m)^[^#\n]*\\b(sv|svc|runit-init|s6-(sv\\w+|rc|permafailon|linux-init\\S*)|supervise|"
        "finish-default|halt|poweroff|reboot|shutdown|p?kill|killall5?|exit 125)\\b";
    struct import *import = child->import;
    if (!file_exists(import, child->path, "finish")) return;
    if (text_among(child->format, "daemontools")) {
        draft_lose(child, LOSS_NOTE, "finish", "this script is not run, as in daemontools");
        return;
    }
    g_autoptr(GString) file = import->machine->read(path_from(import, child->path, "finish"), NULL);
    if (file == NULL || !g_str_has_prefix(file->str, "#!") ||
        !g_utf8_validate(file->str, (gssize)file->len, NULL) ||
        text_matches(file->str, controls_supervisor)) {
        draft_lose(child, LOSS_LOST, "finish",
                   "this script is not run, because it may contain commands that control its "
                   "supervisor or the machine; move its clean-up steps to hooks.after_stop");
        return;
    }
    cJSON *hooks = list_new(import), *hook = cJSON_CreateObject();
    cJSON_AddItemToArray(hooks, hook);
    json_put(hook, "command", cJSON_Duplicate(finish_command(child, is_s6), true));
    cJSON_AddTrueToObject(hook, "ignore_failure");
    const char *timeout = read_setting(child, "timeout-finish");
    double timeout_ms = 0;
    if (is_s6) timeout_ms = *timeout == '\0' ? 5000 : text_integer(timeout, 10);
    if (timeout_ms > 0) cJSON_AddNumberToObject(hook, "timeout_ms", timeout_ms);
    else
        draft_lose(child, LOSS_NOTE, "finish",
                   "brood kills this script after 90s; to change that, set the hook's timeout_ms");
    draft_set(child, "hooks.after_stop", hooks, "the finish script, with its arguments");
}

static void convert_daemon(struct draft *child, const char *run, bool is_s6)
{
    struct import *import = child->import;
    const char *format = child->format, *pace = "at most one start per second";
    cJSON *command = list_new(import);
    list_append(command, "./run");
    if (is_s6) list_append(command, path_name(child->path));
    draft_set(child, "command", command, text_format(import, "the command that %s runs", format));
    convert_environment(child, run);
    draft_set_text(child, "restart", "permanent", "restarted after any exit");
    draft_set_number(child, "backoff.initial_ms", 1000, pace);
    draft_set_number(child, "backoff.factor", 1, "the delay does not grow");
    draft_set_number(child, "backoff.max_ms", 1000, pace);
    draft_set_number(child, "backoff.jitter", 0, "the delay is not random");
    draft_set_number(child, "shutdown_ms", -1,
                     text_format(import, "%s never sends SIGKILL", format));
    if (is_s6) convert_s6_longrun(child, run);
    convert_finish(child, is_s6);
    if (file_exists(import, child->path, "down")) draft_leave_out(child, "down");
}

/* An execline script without its comments. */
static const char *read_script(const struct draft *child, const char *name)
{
    struct import *import = child->import;
    cJSON *kept = list_new(import);
    JSON_EACH (line, text_lines(import, read_setting(child, name)))
        if (!text_matches(line->valuestring, "^\\s*(#|$)")) list_append(kept, line->valuestring);
    return list_join(import, kept, "\n");
}

static void convert_oneshot(struct draft *child, const char *up)
{
    /* An empty `up` is only a milestone for other services to depend on. Plain words need no
     * execline. */
    const char *words = up;
    if (*up == '\0') words = "true";
    else if (strpbrk(up, "\"{}\\#") != NULL) words = "execlineb -P ./up";
    double timeout_ms = text_integer(read_setting(child, "timeout-up"), 10);
    child->is_job = true;
    draft_set(child, "command", text_split(child->import, words, BLANKS), "up");
    draft_set_text(child, "restart", "temporary", "its type is oneshot");
    if (timeout_ms > 0) draft_set_number(child, "time_limit_ms", timeout_ms, "timeout-up");
    draft_note_once(child, "type");
    if (file_exists(child->import, child->path, "finish"))
        draft_lose(child, LOSS_NOTE, "finish",
                   "this script is not run, because s6-rc does not run it for a oneshot");
    if (*read_script(child, "down") != '\0')
        draft_lose(child, LOSS_LOST, "down",
                   "this script is not run; create a separate job for it");
}

/* Reports the entries of the directory, except unknown ones that the service's script mentions. */
static void evaluate_entries(struct draft *child, const struct loss_rule *rules, const char *script)
{
    JSON_EACH (path, file_find(child->import, child->path, "*")) {
        const char *name = path_name(path->valuestring);
        g_autofree char *valid = g_utf8_make_valid(name, -1);
        g_autofree char *literal = g_regex_escape_string(valid, -1);
        g_autofree char *mention = g_strdup_printf("(?<![\\w.-])%s(?![\\w.-])", literal);
        if (loss_rules_know(rules, name) || !text_matches(script, mention))
            draft_lose_by_rule(child, rules, name);
    }
}

void service_directory_read(struct import *import, const char *text G_GNUC_UNUSED)
{
    struct draft *child = draft_new(import, import->options->name ?: path_name(import->path));
    bool is_s6 = strcmp(import->format, "s6") == 0;
    const char *type = is_s6 ? read_setting(child, "type") : "";
    g_autoptr(GString) run = import->machine->read(path_from(import, child->path, "run"), NULL);
    const char *script = run != NULL ? run->str : "";
    if (text_among(type, "oneshot")) {
        script = read_script(child, "up");
        convert_oneshot(child, script);
    } else {
        convert_daemon(child, script, is_s6);
    }
    if (*type != '\0' && !text_among(type, "oneshot longrun"))
        draft_lose(child, LOSS_REFUSED, "type", "must be oneshot or longrun");
    draft_set_text(child, "cwd", child->path, "the service directory");
    draft_default_to_root(child, "the user of a system-wide supervisor");
    draft_note_inherited(child);
    draft_lose(child, LOSS_NOTE, "run",
               "%s leaves subprocesses running after the service exits, while brood stops them",
               child->format);
    if (is_s6) list_extend(child->after, service_dependencies(import, child->path));
    evaluate_entries(child, is_s6 ? s6_rules : runit_rules, script);
}
