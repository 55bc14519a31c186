/* pm2.c — pm2's ecosystem file: JSON, YAML, or what a JavaScript program exports. */
#include "cli/import/schedule.h"
#include "lib/model/json/json.h"
#include "lib/model/json/yaml.h"

static const struct loss_rule rules[] = {
    {"name script args interpreter node_args cwd env env_* port user gid instances exec_mode "
     "increment_var instance_var autostart autorestart stop_exit_codes restart_delay namespace "
     "exp_backoff_restart_delay kill_timeout treekill filter_env ignore_watch watch_* vizion "
     "max_restarts min_uptime cron_restart",
     LOSS_NONE, NULL},
    {"pmx automation trace source_map_support force", LOSS_LOST,
     "brood has no such setting; check whether the program needs it"},
    {"wait_ready listen_timeout shutdown_with_message", LOSS_LOST,
     "process.send is not available without pm2; change the app to check that process.send exists "
     "before calling it, and set ready.type to tcp or http"},
    {"max_memory_restart", LOSS_LOST,
     "not imported; set limits.memory_bytes instead. Choose a higher value than in pm2, because "
     "brood's limit kills the app immediately, while pm2 checks memory only every 30s"},
    {"watch", LOSS_LOST, "brood does not watch files; run 'brood restart' after a change"},
    {"out output out_file out_log err error err_file error_file err_log error_log log log_file "
     "log_type log_date_format merge_logs combine_logs disable_logs time",
     LOSS_NOTE, "brood stores the output in its own log; run 'brood logs' to read it"},
    LOSS_RULE_UNKNOWN,
};

static const char *const aliases[][2] = {
    {"exec", "script"},
    {"cmd", "script"},
    {"command", "script"},
    {"exec_interpreter", "interpreter"},
    {"interpreter_args", "node_args"},
    {"interpreterArgs", "node_args"},
    {"uid", "user"},
    {"cron", "cron_restart"},
};

static const char *const interpreters[][2] = {
    {".js", "node"}, {".cjs", "node"}, {".mjs", "node"}, {".sh", "bash"}, {".py", "python3"},
    {".rb", "ruby"}, {".php", "php"},  {".pl", "perl"},  {".ts", "bun"},  {".tsx", "bun"},
};

/* A value that is not a string is serialised as JSON. */
static const char *as_text(struct import *import, const cJSON *value)
{
    if (value == NULL || cJSON_IsString(value)) return cJSON_GetStringValue(value);
    return text_keep(import, cJSON_PrintUnformatted(value));
}

static const char *get(struct import *import, const cJSON *app, const char *key)
{
    return cJSON_IsNull(json_member(app, key)) ? NULL : as_text(import, json_member(app, key));
}

static double get_ms(struct import *import, const cJSON *app, const char *key)
{
    double ms = text_integer(get(import, app, key) ?: "0", 10);
    if (!(ms >= 0)) import_fail(import, "'%s' must be a number of milliseconds", key);
    return ms;
}

/* Quotes around a word are removed. Quotes in --key="a b" group the value and are kept. */
static cJSON *get_words(struct import *import, const cJSON *app, const char *key)
{
    static const char pattern[] =
        "^\\s*(?|([^\\s\"'=]+=(?:\"[^\"]*\"|'[^']*'))|\"([^\"]*)\"|'([^']*)'|(\\S+))";
    cJSON *words = list_new(import);
    if (cJSON_IsArray(json_member(app, key))) {
        JSON_EACH (item, json_member(app, key))
            list_append(words, as_text(import, item));
        return words;
    }
    const char *text = get(import, app, key), **parts;
    for (; (parts = text_match(import, text, pattern)) != NULL; text += strlen(parts[0]))
        if (*text_strip(import, parts[1]) != '\0') list_append(words, parts[1]);
    return words;
}

static const char *interpreter_of(struct import *import, const char *script)
{
    for (size_t i = 0; i < G_N_ELEMENTS(interpreters); i++)
        if (g_str_has_suffix(script, interpreters[i][0])) return interpreters[i][1];
    /* pm2 gives any other text file to node, whatever its first line says. */
    if (*script != '/') return "none";
    g_autoptr(GString) content = import->machine->read(script, NULL);
    return content != NULL && strlen(content->str) == content->len ? "node" : "none";
}

/* An interpreter does not search the PATH for its script, so pm2 does that for it. */
static const char *find_in_path(struct draft *child, const char *script)
{
    struct import *import = child->import;
    const cJSON *path = text_split(import, json_string(import_environment(import), "PATH"), ":");
    JSON_EACH (item, path) {
        if (*item->valuestring != '/') continue;
        const char *found = list_text(file_find(import, item->valuestring, script), 0);
        if (found != NULL) return found;
    }
    draft_lose(child, LOSS_LOST, "script",
               "the script was not found in cwd or in PATH; use its full path");
    return script;
}

static void convert_command(struct draft *child, const cJSON *app)
{
    struct import *import = child->import;
    const char *script = json_string(app, "script"), *given = json_string(app, "cwd");
    const char *cwd = path_from(import, import->machine->directory, given ?: ".");
    cJSON *words = list_new(import);
    if (strcmp(script, "serve") == 0)
        draft_lose(
            child, LOSS_REFUSED, "script",
            "'serve' is the file server inside pm2, not a program; use a web server such as nginx");
    if (strchr(script, ' ') != NULL) {
        words = words_of_script(import, "bash", script);
        if (json_member(app, "args") != NULL)
            draft_lose(child, LOSS_NOTE, "args",
                       "ignored, as in pm2, because 'script' contains a space");
    } else {
        bool in_path =
            strpbrk(script, "/.") == NULL && tree_first(file_find(import, cwd, script)) == NULL;
        const char *program = in_path ? script : path_from(import, cwd, script);
        const char *interpreter =
            json_string(app, "interpreter") ?: interpreter_of(import, program);
        if (strcmp(interpreter, "none") != 0) {
            if (in_path) program = find_in_path(child, script);
            list_append(words, interpreter);
            list_extend(words, get_words(import, app, "node_args"));
        }
        if (g_str_has_prefix(interpreter, "node@"))
            draft_lose(child, LOSS_LOST, "interpreter",
                       "brood does not use nvm; use the full path of node");
        list_append(words, program);
        list_extend(words, get_words(import, app, "args"));
    }
    draft_set(child, "command", words, "interpreter, script and args");
    if (given != NULL || *script != '/' || import->options->defaults)
        draft_set_text(child, "cwd", cwd,
                       given != NULL ? "cwd" : "the directory in which the import was run");
    if (given == NULL || *given != '/') {
        draft_lose(child, LOSS_NOTE, "cwd",
                   "relative paths depend on the directory in which pm2 was started; run 'brood "
                   "import' in that directory, and check cwd in the manifest");
    }
    const char *user = get(import, app, "user"), *group = get(import, app, "gid");
    if (group != NULL) user = text_format(import, "%s:%s", user ?: "root", group);
    draft_set_text(child, "user", user, "user and gid");
}

static void convert_environment(struct draft *child, const cJSON *app, int instance)
{
    struct import *import = child->import;
    cJSON *given = map_new(import), *env = map_new(import);
    map_extend(given, json_member(app, "env"));
    JSON_EACH (item, app) {
        if (!g_str_has_prefix(item->string, "env_")) continue;
        const char *profile = item->string + strlen("env_");
        const char *const *chosen = (const char *const *)import->options->profile;
        if (chosen != NULL && g_strv_contains(chosen, profile)) map_extend(given, item);
        else draft_lose(child, LOSS_NOTE, item->string, "imported only with --profile %s", profile);
    }
    JSON_EACH (item, given)
        map_set(env, item->string, as_text(import, item));
    if (get(import, app, "port") != NULL) map_set(env, "PORT", get(import, app, "port"));
    const char *counted = json_string(app, "increment_var");
    if (counted != NULL) {
        double first = text_integer(json_string(env, counted), 10);
        map_set(env, counted, text_format(import, "%.0f", (isnan(first) ? 0 : first) + instance));
    }
    map_set(env, json_string(app, "instance_var") ?: "NODE_APP_INSTANCE",
            text_format(import, "%d", instance));
    draft_set(child, "env", env, "env, and the variables that pm2 adds for the instance");
    draft_note_inherited(child);
    draft_note_default_user(child);
}

/* pm2 counts the runs shorter than min_uptime, but only for max_restarts * min_uptime. */
static void convert_retries(struct draft *child, const cJSON *app, double delay_ms, bool grows)
{
    static const struct scale units[] = {{"s", 1e3}, {"m", 60e3}, {"h", 3600e3}, {NULL, 1}};
    struct import *import = child->import;
    const char *starts = get(import, app, "max_restarts"), *uptime = get(import, app, "min_uptime");
    double count = text_integer(starts ?: "16", 10), early_ms = text_sum(uptime ?: "1000", units);
    bool is_set = starts != NULL || uptime != NULL;
    if (grows || isnan(count) || isnan(early_ms)) {
        draft_lose(child, is_set ? LOSS_LOST : LOSS_NOTE, "max_restarts",
                   "brood keeps restarting the child; to limit restarts, set retries");
        return;
    }
    if ((count - 1) * delay_ms >= count * early_ms) return; /* the delays outlast pm2's window */
    if (!is_set) {
        const char *difference =
            "pm2 gives up after 16 early exits, while brood keeps restarting with backoff";
        if (!draft_keeps_default(child, "max_restarts", difference)) return;
    }
    draft_set_retries(child, count - 1, early_ms, "max_restarts, minus the first start");
}

/* The expression of cron_restart without a leading field for second 0; NULL if there is none. */
static const char *get_cron(struct import *import, const cJSON *app)
{
    const char *text = get(import, app, "cron_restart");
    const char **parts = text_match(import, text, "^\\s*0+\\s+(\\S+(?:\\s+\\S+){4})\\s*$");
    if (parts != NULL) return parts[1];
    return text == NULL || *text == '\0' || text_among(text, "0 false") ? NULL : text;
}

/* For an app that pm2 does not restart otherwise. Returns whether it has cron_restart. */
static bool convert_cron(struct draft *child, const cJSON *app)
{
    const char *expression = get_cron(child->import, app);
    struct fault fault;
    if (expression == NULL) return false;
    if (!cron_parse(expression, &(struct cron){0}, "", &fault)) {
        draft_lose(child, LOSS_LOST, "cron_restart",
                   "the schedule could not be imported, so the job runs only once, when the "
                   "manifest is applied: %s",
                   fault.detail);
        return true;
    }
    const char *zone = json_string(import_environment(child->import), "TZ");
    draft_set_cron(child, expression, text_matches(zone, "^[A-Z]") ? zone : NULL, "",
                   "cron_restart");
    draft_set_text(child, "schedule.overlap", "replace",
                   "pm2 restarts the app even if it is running");
    draft_set_text(child, "schedule.missed", "skip", "pm2 does not catch up on missed runs");
    draft_lose(child, LOSS_NOTE, "cron_restart",
               "the job first runs at its next scheduled time, while pm2 also runs it at startup");
    return true;
}

static void convert_life(struct draft *child, const cJSON *app)
{
    static const char growing[] = "exp_backoff_restart_delay";
    struct import *import = child->import;
    const cJSON *codes = get_words(import, app, "stop_exit_codes");
    child->is_job = cJSON_IsFalse(json_member(app, "autorestart"));
    if (child->is_job) {
        draft_set_text(child, "restart", "temporary", "autorestart: false");
        if (!convert_cron(child, app)) draft_note_taken_for_job(child, "autorestart");
    } else {
        if (codes->child != NULL) draft_set_text(child, "restart", "transient", "stop_exit_codes");
        else draft_set_text(child, "restart", "permanent", "pm2 restarts after any exit");
        draft_set_exit_codes(child, codes, "stop_exit_codes");
        if (get_cron(import, app) != NULL)
            draft_lose(child, LOSS_LOST, "cron_restart",
                       "only jobs can have a schedule; add a job that runs 'brood restart', or set "
                       "autorestart: false if this app is a job");
    }
    double first_ms = get_ms(import, app, growing), delay_ms = get_ms(import, app, "restart_delay");
    if (first_ms > 0) {
        draft_set_number(child, "backoff.min_ms", first_ms, growing);
        draft_set_number(child, "backoff.initial_ms", floor(1.5 * first_ms), growing);
        draft_set_number(child, "backoff.jitter", 0, "the delay is not random");
        draft_set_number(child, "backoff.factor", 1.5, growing);
        draft_set_number(child, "backoff.max_ms", 15000, growing);
        draft_set_number(child, "backoff.reset_after_ms", 30000, growing);
    } else if (delay_ms > 0) {
        draft_set_delay(child, delay_ms, "restart_delay");
    }
    if (!child->is_job) convert_retries(child, app, delay_ms, first_ms > 0);
    double stop_ms = get_ms(import, app, "kill_timeout");
    draft_set_text(child, "stop_signal", "SIGINT", "pm2's signal");
    if (stop_ms > 0) draft_set_number(child, "shutdown_ms", stop_ms, "kill_timeout");
    else draft_set_number(child, "shutdown_ms", 1600, "pm2's default for kill_timeout");
    const cJSON *tree = json_member(app, "treekill");
    bool signals_all = cJSON_IsTrue(tree);
    if (tree == NULL)
        signals_all = draft_keeps_default(
            child, "treekill",
            "pm2 signals all processes at once, while brood signals the main process first");
    if (signals_all) draft_set_text(child, "stop_mode", "all", "treekill");
    if (cJSON_IsFalse(json_member(app, "autostart"))) draft_leave_out(child, "autostart");
}

/* The workers of a Node.js cluster share a listening port. Separate processes cannot. */
static void evaluate_cluster(struct draft *child, const cJSON *app)
{
    const cJSON *command = json_member(child->spec, "command");
    const char *mode = json_string(app, "exec_mode");
    bool cluster = mode != NULL ? g_str_has_prefix(mode, "cluster")
                                : text_matches(list_text(command, 0), "(node|bun)$");
    if (!cluster || text_matches(json_string(app, "increment_var"), "PORT")) return;
    bool has_port = json_member(json_member(child->spec, "env"), "PORT") != NULL ||
                    text_matches(list_join(child->import, command, " "), " --port\\b");
    draft_lose(
        child, has_port ? LOSS_REFUSED : LOSS_LOST, "instances",
        "pm2's cluster mode shares one port among the instances, which brood does not support; "
        "give each instance a port with increment_var: PORT, and put a proxy in front");
}

static void read_app(struct import *import, cJSON *app)
{
    for (size_t i = 0; i < G_N_ELEMENTS(aliases); i++) {
        cJSON *value = cJSON_DetachItemViaPointer(app, json_member(app, aliases[i][0]));
        if (value != NULL) json_put(app, aliases[i][1], value);
    }
    const char *script = json_string(app, "script");
    if (script == NULL) {
        import_fail(import, "app '%s': 'script' is required", get(import, app, "name") ?: "");
        return;
    }
    const char **stem = text_match(import, path_name(script), "^(.+)\\.");
    const char *name = get(import, app, "name");
    if (name == NULL) name = stem != NULL ? stem[1] : path_name(script);
    /* Any word counts as 0, "max" among them. */
    double requested = (double)g_ascii_strtoll(get(import, app, "instances") ?: "1", NULL, 10);
    double count = requested > 0 ? requested : MAX(import->machine->processors + requested, 1);
    for (int i = 0; i < count && import->error == NULL; i++) {
        struct draft *child =
            draft_new(import, count > 1 ? text_format(import, "%s-%d", name, i) : name);
        convert_command(child, app);
        convert_environment(child, app, i);
        convert_life(child, app);
        if (count > 1) evaluate_cluster(child, app);
        if (requested <= 0)
            draft_lose(child, LOSS_NOTE, "instances",
                       "the number of instances is based on the CPU count of this machine");
        JSON_EACH (item, app) {
            if (text_among(item->string, "autostart autorestart treekill") && !cJSON_IsBool(item))
                draft_lose(child, LOSS_LOST, item->string, "must be true or false, without quotes");
            if (!cJSON_IsFalse(item) || !loss_rules_know(rules, item->string))
                draft_lose_by_rule(child, rules, item->string);
        }
    }
}

static cJSON *parse(struct import *import, const char *text)
{
    g_autoptr(GError) error = NULL;
    struct fault fault = {.code = FAULT_NONE};
    cJSON *file = tree_keep(import, json_parse(text, strlen(text), &fault));
    if (file != NULL) return file;
    /* pm2 evaluates even a .json file as JavaScript, so it may have comments and expressions. */
    bool like_json = text_matches(text, "^\\s*[[{]");
    if (!like_json && !text_matches(import->path, "\\.([cm]?js|json)$") &&
        !text_matches(text, "module\\.exports|export default")) {
        file = tree_first(tree_keep(import, yaml_parse_foreign(text, NULL, NULL, &error)));
    } else if (import->machine->evaluate == NULL) {
        import_fail(import, "%s; if you trust the file, use --evaluate to run it with node",
                    like_json ? fault.detail : "the file is a JavaScript program");
    } else {
        g_autoptr(GString) exported = import->machine->evaluate(import->path, &error);
        if (exported != NULL)
            file = tree_keep(import, json_parse(exported->str, exported->len, &fault));
    }
    if (file == NULL) import_fail(import, "%s", error != NULL ? error->message : "no apps found");
    return file;
}

void pm2_read(struct import *import, const char *text)
{
    cJSON *file = parse(import, text);
    cJSON *apps = json_member(file, "apps");
    if (apps == NULL) apps = json_member(file, "pm2");
    if (apps == NULL) apps = file;
    /* `deploy` is for another command of pm2. */
    for (const cJSON *item = apps != file ? tree_first(file) : NULL; item; item = item->next)
        if (item != apps && !text_among(item->string, "deploy $schema") &&
            strcmp(path_name(import->path), "package.json") != 0)
            import_lose(import, item->string, LOSS_UNKNOWN);
    if (!cJSON_IsArray(apps)) {
        read_app(import, apps);
        return;
    }
    JSON_EACH (app, apps)
        read_app(import, app);
}
