/* supervisord.c — supervisord.conf, as supervisor 4 reads it: one invalid value rejects the file.
 * The syntax is that of Python's configparser, which no C library reads. */
#include "cli/import/reader.h"

/* A section while its values are read. */
struct section {
    struct import *import;
    const cJSON *file; /* a section's name → key → value */
    const char *name;
    cJSON *names; /* for %(name)s */
};

static const char imported_keys[] =
    "command process_name numprocs numprocs_start environment directory user umask priority "
    "autostart autorestart exitcodes startsecs startretries stopsignal stopwaitsecs stopasgroup "
    "killasgroup stdout_logfile_maxbytes stdout_logfile_backups redirect_stderr";

/* For the keys of a program. */
static const struct loss_rule rules[] = {
    {imported_keys, LOSS_NONE, NULL},
    {"stdout_logfile stderr_logfile* stdout_syslog stderr_syslog", LOSS_NOTE,
     "brood stores stdout and stderr in its own log; run 'brood logs' to read it"},
    {"stdout_capture* stderr_capture* stdout_events* stderr_events* serverurl", LOSS_LOST,
     "brood does not support supervisord's protocols; see 'brood events'"},
    LOSS_RULE_UNKNOWN,
};

/* The other sections, with the keys that are imported or that concern only supervisord itself. */
static const struct {
    const char *names, *keys;
} sections[] = {
    {"supervisord", "environment directory user umask minfds nodaemon logfile* loglevel pidfile "
                    "silent identifier nocleanup childlogdir strip_ansi"},
    {"group:*", "programs priority"},
    {"include", "files"},
    {"program:* eventlistener:* fcgi-program:* DEFAULT supervisorctl unix_http_server "
     "inet_http_server rpcinterface:* ctlplugin:*",
     "*"},
};

/* ------------------------------------------------------------------ syntax */

/* A comment can begin even inside quotes. %(here)s is the directory of the file that contains the
 * line. */
static char *clean_line(struct import *import, const char *text, const char *here)
{
    GString *line = g_string_new(NULL);
    for (const char *at = text; *at != '\0';) {
        if ((*at == ';' || *at == '#') && (at == text || g_ascii_isspace(at[-1]))) break;
        if (strncmp(at, "%(here)s", strlen("%(here)s")) == 0) {
            g_string_append(line, here);
            at += strlen("%(here)s");
            continue;
        }
        gssize size = at[0] == '%' && at[1] == '%' ? 2 : 1;
        g_string_append_len(line, at, size);
        at += size;
    }
    return g_strstrip(text_keep(import, g_string_free(line, FALSE)));
}

static void parse(struct import *import, cJSON *file, const char *path, const char *text)
{
    const char *here = path_directory(import, path), *key = NULL;
    cJSON *section = NULL;
    size_t key_indent = 0;
    unsigned number = 1;
    for (const cJSON *item = text_lines(import, text)->child; item != NULL && !import->error;
         item = item->next, number++) {
        const char *line = clean_line(import, item->valuestring, here);
        size_t indent = strspn(item->valuestring, BLANKS);
        if (*line == '\0') continue;
        if (key != NULL && indent > key_indent) {
            map_set(section, key, text_format(import, "%s\n%s", json_string(section, key), line));
            continue;
        }
        const char **heading = text_match(import, line, "^\\[(.+)\\]");
        if (heading != NULL) {
            section = json_member(file, heading[1]);
            if (section == NULL) section = cJSON_AddObjectToObject(file, heading[1]);
            key = NULL;
            continue;
        }
        const char **parts = text_match(import, line, "^([^=:]+)[=:]\\s*(.*)");
        if (section == NULL || parts == NULL) {
            import_fail(import, "%s:%u: expected KEY=VALUE within a section", path_name(path),
                        number);
            return;
        }
        key = g_strchomp(text_keep(import, g_ascii_strdown(parts[1], -1)));
        key_indent = indent;
        map_set(section, key, parts[2]);
    }
}

static void refuse(const struct section *section, const char *key, const char *why)
{
    import_fail(section->import, "[%s] %s: %s", section->name, key, why);
}

/* Appends the value for the %(name)02d at `at`, and returns that pattern's length. */
static size_t expand_name(const struct section *section, const char *key, const char *at,
                          GString *result)
{
    struct import *import = section->import;
    const char **parts = text_match(import, at, "^%\\(([^)]*)\\)([-0]?)(\\d{0,2})([sdi])");
    const char *value = parts == NULL ? NULL : json_string(section->names, parts[1]);
    if (value == NULL) {
        refuse(section, key,
               parts == NULL
                   ? "a literal % must be doubled (%%); a single % must begin an expansion such as "
                     "%(name)s"
                   : text_format(import,
                                 "%s is not set; pass --env NAME=VALUE, without the prefix ENV_",
                                 parts[1]));
        return 1;
    }
    int width = (int)g_ascii_strtoll(parts[3], NULL, 10);
    bool number = *parts[4] != 's';
    if (number && !text_among(parts[1], "process_num numprocs"))
        refuse(section, key,
               "only process_num and numprocs can be formatted as numbers; use %(name)s");
    char *padded = text_format(import, "%*s", *parts[2] == '-' ? -width : width, value);
    g_string_append(result, number && *parts[2] == '0' ? g_strdelimit(padded, " ", '0') : padded);
    return strlen(parts[0]);
}

static const char *expand(const struct section *section, const char *key, const char *text)
{
    if (text == NULL) return NULL;
    GString *result = g_string_new(NULL);
    for (const char *at = text; *at != '\0' && section->import->error == NULL;) {
        if (at[0] == '%' && at[1] != '%') {
            at += expand_name(section, key, at, result);
        } else {
            g_string_append_c(result, *at);
            at += *at == '%' ? 2 : 1;
        }
    }
    return text_keep(section->import, g_string_free(result, FALSE));
}

/* ------------------------------------------------------------------ values */

static const char *get_raw(const struct section *section, const char *key)
{
    return json_string(json_member(section->file, section->name), key)
               ?: json_string(json_member(section->file, "DEFAULT"), key);
}

static const char *get(const struct section *section, const char *key)
{
    return expand(section, key, get_raw(section, key));
}

static const char *describe_origin(const struct section *section, const char *key)
{
    const char *value = get_raw(section, key);
    if (value != NULL) return text_format(section->import, "%s=%s", key, value);
    return text_format(section->import, "supervisord's default for %s", key);
}

/* These take a value in upper case, and return NAN if it is bad. */
static double as_integer(const char *text)
{
    return text_integer(text, 10);
}

static double as_octal(const char *text)
{
    double mode = text_integer(g_str_has_prefix(text, "0O") ? text + 2 : text, 8);
    return mode >= 0 && mode <= 07777 ? mode : NAN;
}

static double as_boolean(const char *text)
{
    if (text_among(text, "YES TRUE ON 1")) return 1;
    if (text_among(text, "NO FALSE OFF 0")) return 0;
    return NAN;
}

static const char *const policies[] = {"temporary", "permanent", "transient"};
static double as_policy(const char *text)
{
    return strcmp(text, "UNEXPECTED") == 0 ? 2 : as_boolean(text);
}

static double as_size(const char *text)
{
    static const char *const units[] = {"", "KB", "MB", "GB"};
    char *unit = NULL;
    double size = (double)g_ascii_strtoll(text, &unit, 10);
    for (size_t i = 0; unit != text && i < G_N_ELEMENTS(units); i++, size *= 1024)
        if (strcmp(unit + strspn(unit, BLANKS), units[i]) == 0) return size;
    return NAN;
}

static double get_number(const struct section *section, const char *key, double (*as)(const char *),
                         double otherwise)
{
    const char *text = get(section, key);
    if (text == NULL) return otherwise;
    double value = as(text_keep(section->import, g_ascii_strup(text, -1)));
    if (!isnan(value)) return value;
    refuse(section, key, text_format(section->import, "invalid value '%.64s'", text));
    return otherwise;
}

/* Parses A="x, y",B=2 in groups of four tokens; the fourth (the separator) may be anything. Each
 * variable also becomes available for expansion, as ENV_A. */
static cJSON *read_environment(const struct section *section, const char *text)
{
    static const char token[] =
        "^(?:\\s|#.*+)*+(\"[^\"]*\"|'[^']*'|[\\w/.+():-][\\w/.+():'\"-]*|\\S)";
    struct import *import = section->import;
    cJSON *env = map_new(import);
    const char *name = NULL, **parts;
    bool good = true;
    unsigned count = 0;
    for (; (parts = text_match(import, text, token)) != NULL; text += strlen(parts[0]), count++) {
        if (text_among(parts[1], "\" '") || (count % 4 == 1 && *parts[1] != '=')) good = false;
        if (count % 4 == 0) name = parts[1];
        if (count % 4 != 2) continue;
        if (!import_allows(import, count)) continue;
        char *value = text_keep(import, g_strdup(parts[1] + strspn(parts[1], "'\"")));
        for (size_t size = strlen(value); size > 0 && strchr("'\"", value[size - 1]); size--)
            value[size - 1] = '\0';
        map_set(env, name, value);
        map_set(section->names, text_format(import, "ENV_%s", name), value);
    }
    if (!good || count % 4 == 1 || count % 4 == 2)
        refuse(section, "environment", "must be a list of KEY=\"value\"");
    return env;
}

/* Adds to `names` each X of a program's %(ENV_X)s that no `environment` of the file sets. */
static void find_inherited(const struct section *program, cJSON *names)
{
    struct import *import = program->import;
    const char *set =
        text_format(import, "%s,%s", get_raw(program, "environment") ?: "",
                    json_string(json_member(program->file, "supervisord"), "environment") ?: "");
    JSON_EACH (key, text_split(import, imported_keys, " ")) {
        const char *text = get_raw(program, key->valuestring), **parts;
        for (; (parts = text_match(import, text, "^[^%]*+%(?:%|\\(ENV_(\\w{1,200})\\))?")) != NULL;
             text += strlen(parts[0]))
            if (*parts[1] != '\0' && !list_has(names, parts[1]) &&
                !text_matches(set, text_format(import, "(^|[,\\s])%s\\s*=", parts[1])))
                list_append(names, parts[1]);
    }
}

/* Names all missing variables at once, where expand would stop at the first. */
static void require_variables(const struct section *global)
{
    struct import *import = global->import;
    cJSON *names = list_new(import), *missing = list_new(import);
    for (const cJSON *item = global->file->child; item && !import->error; item = item->next)
        if (g_str_has_prefix(item->string, "program:"))
            find_inherited(&(struct section){import, global->file, item->string, NULL}, names);
    JSON_EACH (name, names) {
        const char *key = text_format(import, "ENV_%s", name->valuestring);
        if (json_member(global->names, key) == NULL) list_append(missing, key);
    }
    if (missing->child != NULL)
        import_fail(import, "%s %s not set; pass --env NAME=VALUE, without the prefix ENV_",
                    list_join(import, missing, ", "), missing->child->next ? "are" : "is");
}

static void note_inherited_values(struct draft *child, const struct section *program)
{
    cJSON *names = list_new(child->import), *given = list_new(child->import);
    find_inherited(program, names);
    for (char **each = child->import->options->env; each != NULL && *each != NULL; each++)
        list_append(given, text_format(child->import, "%.*s", (int)strcspn(*each, "="), *each));
    JSON_EACH (name, names)
        if (!list_has(given, name->valuestring))
            draft_lose(child, LOSS_LOST, text_format(child->import, "ENV_%s", name->valuestring),
                       "the value comes from your environment, not from supervisord's; pass --env "
                       "NAME to confirm it, or --env NAME=VALUE to set it");
}

/* ---------------------------------------------------------------- programs */

static void convert_process(struct draft *child, const struct section *program,
                            const struct section *global)
{
    struct import *import = child->import;
    /* supervisord applies its own directory and umask only when it daemonises. */
    bool detaches = get_number(global, "nodaemon", as_boolean, 0) == 0;
    const char *directory = get(program, "directory");
    if (directory == NULL && detaches) directory = get(global, "directory");
    if (directory != NULL) {
        draft_set_text(child, "cwd", path_from(import, import->machine->directory, directory),
                       "directory=");
    }
    if (directory == NULL || *directory != '/') {
        draft_lose(child, LOSS_NOTE, "directory",
                   "the working directory depends on where supervisord was started; check cwd, "
                   "which is / by default");
    }
    draft_set_text(child, "user", get(program, "user") ?: get(global, "user"), "user=");
    draft_default_to_root(child, "without user=, the user of a system-wide supervisord");
    if (get_raw(program, "user") != NULL) {
        draft_lose(child, LOSS_NOTE, "user",
                   "brood sets HOME and USER to match this user, while supervisord leaves them "
                   "unchanged; to use other values, set them in env");
    }
    double inherited_mask = NAN;
    if (detaches) inherited_mask = get_number(global, "umask", as_octal, NAN);
    double mask = get_number(program, "umask", as_octal, inherited_mask);
    if (!isnan(mask))
        draft_set_text(child, "umask", text_format(import, "%04o", (unsigned)mask), "umask=");
    double files = get_number(global, "minfds", as_integer, 0);
    if (files > 1024)
        draft_set_rlimit(child, "nofile", files, files, describe_origin(global, "minfds"));
}

/* Only an exit within `start_ms` counts as a failed start. */
static void convert_retries(struct draft *child, const struct section *program, double start_ms)
{
    static const char key[] = "startretries";
    double retries = get_number(program, key, as_integer, 3);
    if (child->is_job) {
        if (retries > 0)
            draft_lose(child, get_raw(program, key) != NULL ? LOSS_LOST : LOSS_NOTE, key,
                       "brood runs the job only once, while supervisord retries a job that exits "
                       "within startsecs");
        return;
    }
    if (get_raw(program, key) == NULL) {
        const char *difference =
            "supervisord gives up after 3 retries, while brood keeps restarting with backoff";
        if (!draft_keeps_default(child, key, difference)) return;
    }
    draft_set_retries(child, retries, start_ms, describe_origin(program, key));
    draft_set_number(child, "backoff.min_ms", 1000, "supervisord retries after 1 s");
    draft_set_number(child, "backoff.initial_ms", 2000, "supervisord's second retry is after 2 s");
}

static void convert_life(struct draft *child, const struct section *program)
{
    const char *policy = policies[(int)get_number(program, "autorestart", as_policy, 2)];
    double start_ms = 1000 * get_number(program, "startsecs", as_integer, 1);
    double stop_ms = 1000 * get_number(program, "stopwaitsecs", as_integer, 10);
    child->is_job = strcmp(policy, "temporary") == 0;
    draft_set_text(child, "restart", policy, describe_origin(program, "autorestart"));
    draft_set_exit_codes(child, text_split(child->import, get(program, "exitcodes"), "," BLANKS),
                         "exitcodes");
    if (start_ms > 0)
        draft_set_number(child, "ready.stable_ms", start_ms, describe_origin(program, "startsecs"));
    if (start_ms > 0) convert_retries(child, program, start_ms);
    if (child->is_job) draft_note_taken_for_job(child, "autorestart");
    draft_set_stop_signal(child, get_number(program, "stopsignal", text_signal, NAN),
                          describe_origin(program, "stopsignal"));
    draft_set_number(child, "shutdown_ms", MAX(stop_ms, 0),
                     describe_origin(program, "stopwaitsecs"));
    double as_group = get_number(program, "stopasgroup", as_boolean, 0);
    if (as_group != 0)
        draft_set_text(child, "stop_mode", "all", describe_origin(program, "stopasgroup"));
    if (get_number(program, "killasgroup", as_boolean, as_group) == 0) {
        if (as_group != 0)
            refuse(program, "killasgroup", "must not be false if stopasgroup is true");
        draft_lose(child, LOSS_NOTE, "killasgroup",
                   "supervisord leaves subprocesses running after a stop, while brood stops them");
    }
    if (get_number(program, "autostart", as_boolean, 1) == 0) draft_leave_out(child, "autostart");
}

static void convert_logs(struct draft *child, const struct section *program)
{
    static const char size_key[] = "stdout_logfile_maxbytes", keep_key[] = "stdout_logfile_backups";
    bool defaults = child->import->options->defaults;
    double size = get_number(program, size_key, as_size, defaults ? as_size("50MB") : NAN);
    double keep = get_number(program, keep_key, as_integer, defaults ? 10 : NAN);
    if (size != 0)
        draft_set_number(child, "logs.max_bytes", size, describe_origin(program, size_key));
    else if (!text_matches(get_raw(program, "stdout_logfile"), "^(/dev/|/proc/|(?i:none|syslog)$)"))
        draft_lose(child, LOSS_LOST, size_key, "brood always rotates logs; set logs.max_bytes");
    draft_set_number(child, "logs.keep", keep, describe_origin(program, keep_key));
}

/* In supervisord, a name needs to be unique only within its group, as in mail:00. */
static const char *full_name(const struct section *program, const char *name)
{
    const char *group = json_string(program->names, "group_name");
    bool is_numbered = text_matches(get_raw(program, "process_name"), "%\\(process_num\\)");
    if (!is_numbered || strstr(name, group) != NULL ||
        strstr(name, json_string(program->names, "program_name")) != NULL)
        return name;
    return text_format(program->import, "%s-%s", group, name);
}

static struct draft *read_process(const struct section *program, const struct section *global,
                                  const cJSON *global_env)
{
    struct import *import = program->import;
    cJSON *env = tree_copy(import, global_env);
    map_extend(env, read_environment(program, get(program, "environment")));
    const char *name = get(program, "process_name") ?: json_string(program->names, "program_name");
    struct draft *child = draft_new(import, full_name(program, name));
    const char *command = get(program, "command") ?: "";
    cJSON *words = words_split(import, &command, QUOTING_SHLEX);
    if (command == NULL)
        refuse(program, "command", "unterminated quote; note that ' ;' and ' #' begin a comment");
    if (words->child == NULL) refuse(program, "command", "a value is required");
    draft_set(child, "command", words, "command=, split into arguments without a shell");
    if (import->options->defaults) {
        map_set(env, "SUPERVISOR_PROCESS_NAME", name);
        map_set(env, "SUPERVISOR_GROUP_NAME", json_string(program->names, "group_name"));
    }
    draft_set(child, "env", env, "environment=");
    draft_note_inherited(child);
    note_inherited_values(child, program);
    convert_process(child, program, global);
    convert_life(child, program);
    convert_logs(child, program);
    JSON_EACH (key, json_member(program->file, program->name))
        draft_lose_by_rule(child, rules, key->string);
    JSON_EACH (key, json_member(program->file, "DEFAULT"))
        draft_lose_by_rule(child, rules, key->string);
    return child;
}

/* The [group:…] that lists the program; its name is NULL if there is none. */
static struct section find_group(const struct section *global, const char *program)
{
    struct section group = *global;
    JSON_EACH (item, global->file) {
        group.name = item->string;
        if (g_str_has_prefix(group.name, "group:") &&
            list_has(text_split(global->import, get(&group, "programs"), "," BLANKS), program))
            return group;
    }
    return (struct section){.name = NULL};
}

static void read_program(const struct section *global, const char *title, const cJSON *global_env)
{
    struct import *import = global->import;
    const char *name = text_strip(import, title + strlen("program:"));
    struct section program = {import, global->file, title, tree_copy(import, global->names)};
    struct section group = find_group(global, name);
    const char *group_name = group.name == NULL ? name : group.name + strlen("group:");
    cJSON *groups = list_new(import);
    if (group.name != NULL) list_append(groups, import_name(import, group_name));
    map_set(program.names, "program_name", name);
    map_set(program.names, "group_name", group_name);
    double count = get_number(&program, "numprocs", as_integer, 1);
    double first = get_number(&program, "numprocs_start", as_integer, 0);
    double own = get_number(&program, "priority", as_integer, 999);
    double outer = own;
    if (group.name != NULL) outer = get_number(&group, "priority", as_integer, 999);
    if (count > 1 && strstr(get_raw(&program, "process_name") ?: "", "%(process_num)") == NULL)
        refuse(&program, "process_name",
               "must contain %(process_num) if numprocs is greater than 1");
    map_set(program.names, "numprocs", text_format(import, "%.0f", count));
    for (int i = 0; i < count && import->error == NULL; i++) {
        map_extend(program.names, global->names); /* undoes the previous process's ENV_… */
        map_set(program.names, "process_num", text_format(import, "%.0f", first + i));
        struct draft *child = read_process(&program, global, global_env);
        draft_set(child, "groups", groups, group.name);
        child->priority = outer + own / 1e6; /* the program's priority orders it within the group */
    }
}

static void evaluate_section(struct import *import, const cJSON *section)
{
    for (size_t i = 0; i < G_N_ELEMENTS(sections); i++) {
        if (!text_among(section->string, sections[i].names)) continue;
        JSON_EACH (key, section)
            if (!text_among(key->string, sections[i].keys))
                import_lose(import, text_format(import, "[%s] %s", section->string, key->string),
                            LOSS_UNKNOWN);
        return;
    }
    import_lose(import, text_format(import, "[%s]", section->string), LOSS_UNKNOWN);
}

void supervisord_read(struct import *import, const char *text)
{
    cJSON *file = map_new(import), *names = map_new(import);
    const struct section global = {import, file, "supervisord", names};
    const struct section include = {import, file, "include", names};
    JSON_EACH (item, import_environment(import))
        map_set(names, text_format(import, "ENV_%s", item->string), item->valuestring);
    map_set(names, "host_node_name", import->machine->host);
    parse(import, file, import->path, text);
    const char *here = path_directory(import, import->path);
    JSON_EACH (pattern, text_split(import, get(&include, "files"), BLANKS)) {
        JSON_EACH (path, file_find(import, here, pattern->valuestring))
            parse(import, file, path->valuestring, file_text(import, path->valuestring));
    }
    require_variables(&global);
    /* supervisord expands this one value twice. */
    const cJSON *env =
        read_environment(&global, expand(&global, "environment", get(&global, "environment")));
    for (const cJSON *item = file->child; item != NULL && !import->error; item = item->next) {
        const char **other = text_match(import, item->string, "^(eventlistener|fcgi-program):(.*)");
        if (g_str_has_prefix(item->string, "program:")) read_program(&global, item->string, env);
        evaluate_section(import, item);
        if (other == NULL) continue;
        draft_lose(draft_new(import, other[2]), LOSS_REFUSED, other[1], "%s",
                   *other[1] == 'e' ? "brood does not send supervisord's events; change the "
                                      "program to read 'brood events'"
                                    : "brood does not pass sockets to programs; start the program "
                                      "through 'spawn-fcgi -n'");
    }
}
