/* unit_commands.c — ExecStart= and similar. systemd splits a line into words, replaces specifiers
 * in each word, and replaces variables only when it starts the command. */
#include "cli/import/unit.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/variables.h"

/* Variables that have a value although no line sets them. */
static const char set_by_both[] =
    "MAINPID HOME USER LOGNAME SHELL PATH LANG NOTIFY_SOCKET WATCHDOG_USEC RUNTIME_DIRECTORY "
    "STATE_DIRECTORY CACHE_DIRECTORY LOGS_DIRECTORY CONFIGURATION_DIRECTORY EXIT_CODE EXIT_STATUS";
static const char set_by_systemd[] =
    "INVOCATION_ID PIDFILE SERVICE_RESULT "
    "CREDENTIALS_DIRECTORY LISTEN_* JOURNAL_STREAM SYSTEMD_EXEC_PID";

/* ------------------------------------------------------------------ syntax */

/* Skips `word` only if it is a separate, unquoted word. */
static bool skip_word(const char **text, const char *word)
{
    const char *at = *text + strspn(*text, BLANKS);
    size_t size = strlen(word);
    if (strncmp(at, word, size) != 0 || strchr(BLANKS, at[size]) == NULL) return false;
    *text = at + size;
    return true;
}

/* Reads the arguments that follow `program`, up to a ";". Returns what is wrong, or NULL. */
static const char *parse_command(struct unit *unit, const struct unit_line *line,
                                 const char *program, const char **text, cJSON *words)
{
    for (const char *word = program; word != NULL;) {
        word = unit_expand(unit, line, word);
        if (word == NULL) return "unknown specifier; a literal % must be doubled";
        list_append(words, word);
        if (skip_word(text, ";")) break;
        if (skip_word(text, "\\;")) word = ";";
        else word = words_next(unit->import, text, QUOTING_UNIT_COMMAND);
    }
    if (*text == NULL) return "unterminated quote";
    if (text_matches(list_text(words, 0), "^(/.*[^/]|[^/]+)$")) return NULL;
    return "the program must be an absolute path or a name without a slash";
}

static void parse_line(struct unit *unit, const struct unit_line *line, cJSON *commands)
{
    struct import *import = unit->import;
    const char *text = line->value, *first;
    while ((first = words_next(import, &text, QUOTING_UNIT_COMMAND)) != NULL) {
        if (strcmp(first, ";") == 0) continue;
        size_t size = strspn(first, "-@:+!");
        const char *prefixes = text_keep(import, g_strndup(first, size));
        cJSON *command = map_new(import), *words = cJSON_AddArrayToObject(command, "command");
        const char *wrong = parse_command(unit, line, first + size, &text, words);
        if (wrong != NULL) {
            draft_lose(unit->child, strchr(prefixes, '-') ? LOSS_NOTE : LOSS_REFUSED, line->key,
                       "invalid command at %s: %s", line->place, wrong);
            return;
        }
        map_set(command, "prefixes", prefixes);
        if (strchr(prefixes, '@') != NULL && words->child->next != NULL)
            json_put(command, "argv0", cJSON_DetachItemFromArray(words, 1));
        cJSON_AddItemToArray(commands, cJSON_Duplicate(command, true));
    }
    if (text == NULL) unit_ignore(unit, line);
}

cJSON *unit_commands(struct unit *unit, const char *key)
{
    cJSON *commands = list_new(unit->import);
    for (const struct unit_line *line = unit_list(unit, key); line != NULL;
         line = unit_next(unit, line, key))
        parse_line(unit, line, commands);
    return commands;
}

static bool has_prefix(const cJSON *command, const char *prefix)
{
    return strstr(json_string(command, "prefixes"), prefix) != NULL;
}

/* --------------------------------------------------------------- variables */

/* Whether it uses a variable whose value only the node knows. */
static bool needs_node(struct unit *unit, const cJSON *command, const cJSON *env)
{
    const char *text = list_join(unit->import, json_member(command, "command"), "\n"), **parts;
    bool needs = false, has_files = unit_list(unit, "EnvironmentFile") != NULL;
    for (; (parts = text_match(unit->import, text, "^[^$]*\\$(?:\\$|\\{?(\\w*))")) != NULL;
         text += strlen(parts[0])) {
        bool unset = json_member(env, parts[1]) == NULL;
        if (unset && text_among(parts[1], set_by_systemd))
            draft_lose(unit->child, LOSS_LOST, parts[1],
                       "brood does not set this variable; remove it from the command");
        if (*parts[1] != '\0' && (has_files || (unset && text_among(parts[1], set_by_both))))
            needs = true;
    }
    return needs && !has_prefix(command, ":");
}

/* systemd does not look in the unit's PATH, but brood would. */
static const char *find_program(struct unit *unit, const char *key, const char *name)
{
    struct import *import = unit->import;
    if (*name == '/') return name;
    const char *path = unit_text(unit, "ExecSearchPath").text
                           ?: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    JSON_EACH (item, text_split(import, path, ":")) {
        const char *program = text_format(import, "%s/%s", item->valuestring, name);
        if (file_exists(import, "/", text_format(import, "%s%s", unit->root, program)))
            return program;
    }
    draft_lose(unit->child, LOSS_NOTE, key,
               "'%.64s' is not installed on this machine; use its full path", name);
    return name;
}

static void expand_word(struct unit *unit, char *word, GHashTable *variables, cJSON *words)
{
    g_auto(GStrv) expanded = variables_expand(variables, &word, 1);
    if (expanded == NULL)
        import_fail(unit->import, "a command is too long after variable expansion");
    for (char **each = expanded; each != NULL && *each != NULL; each++) {
        import_charge(unit->import, strlen(*each));
        list_append(words, *each);
    }
}

/* Gives the command its final words. `env` is NULL if the node replaces the variables. */
static void resolve(struct unit *unit, const char *key, cJSON *command, GHashTable *env)
{
    const cJSON *program = json_member(command, "command")->child;
    cJSON *words = cJSON_CreateArray();
    list_append(words, find_program(unit, key, program->valuestring));
    bool literal = has_prefix(command, ":");
    for (const cJSON *item = program->next; item && !unit->import->error; item = item->next) {
        g_autoptr(GString) word = g_string_new(item->valuestring);
        if (literal && env == NULL) g_string_replace(word, "$", "$$", 0);
        if (literal || env == NULL) list_append(words, word->str);
        else expand_word(unit, word->str, env, words);
    }
    json_put(command, "command", words);
    if (has_prefix(command, "@")) {
        draft_lose(unit->child, LOSS_LOST, key,
                   "the '@' prefix is not supported; to change argv[0], start the program through "
                   "a symbolic link");
    }
}

/* -------------------------------------------------------------------- spec */

static const char *privileges_of(const cJSON *command)
{
    if (has_prefix(command, "+")) return "full";
    return has_prefix(command, "!") && !has_prefix(command, "!!") ? "root" : NULL;
}

static void add_hooks(struct unit *unit, cJSON *hooks, const cJSON *commands, double timeout_ms)
{
    bool privileged =
        unit_flag(unit, "PermissionsStartOnly") && !text_among(commands->string, "ExecStart");
    JSON_EACH (command, commands) {
        cJSON *hook = cJSON_CreateObject();
        const char *privileges = privileged ? "full" : privileges_of(command);
        json_put(hook, "command", cJSON_Duplicate(json_member(command, "command"), true));
        if (timeout_ms != UNIT_TIMEOUT_MS)
            cJSON_AddNumberToObject(hook, "timeout_ms", MIN(timeout_ms, UNIT_LONGEST_MS));
        if (has_prefix(command, "-")) cJSON_AddTrueToObject(hook, "ignore_failure");
        if (privileges != NULL) map_set(hook, "privileges", privileges);
        cJSON_AddItemToArray(hooks, hook);
    }
}

static void convert_hooks(struct unit *unit, const cJSON *all, const char *field, const char *from,
                          double timeout_ms)
{
    struct import *import = unit->import;
    cJSON *hooks = list_new(import), *used = list_new(import);
    JSON_EACH (key, text_split(import, from, " ")) {
        const cJSON *commands = json_member(all, key->valuestring);
        if (commands->child != NULL)
            list_append(used, text_format(import, "%s=", key->valuestring));
        add_hooks(unit, hooks, commands, timeout_ms);
    }
    draft_set(unit->child, field, hooks, list_join(import, used, ", "));
}

static cJSON *last_of(const cJSON *list)
{
    return cJSON_GetArrayItem(list, cJSON_GetArraySize(list) - 1);
}

/* A final `kill -HUP $MAINPID` needs no command. Returns its signal, or NULL. */
static const char *detach_signal(struct import *import, cJSON *commands)
{
    cJSON *last = last_of(commands);
    const char **parts = text_match(
        import, list_join(import, json_member(last, "command"), " "),
        "^(?:(?:/usr)?/bin/)?kill (?:-s |--signal[ =]|-)(\\w+) \\$(MAINPID|\\{MAINPID})$");
    double signal = parts == NULL ? NAN : text_signal(parts[1]);
    if (isnan(signal)) return NULL;
    cJSON_Delete(cJSON_DetachItemViaPointer(commands, last));
    return signal_to_name((int)signal);
}

/* Joins the commands as "a && b". Returns NULL if a prefix needs more than a shell can express. */
static const char *script_of(struct import *import, const cJSON *commands)
{
    cJSON *script = list_new(import);
    JSON_EACH (command, commands) {
        if (has_prefix(command, "-") || privileges_of(command) != NULL) return NULL;
        JSON_EACH (word, json_member(command, "command"))
            list_append(script, words_quote_for_shell(import, word->valuestring));
        if (command->next != NULL) list_append(script, "&&");
    }
    return list_join(import, script, " ");
}

/* Leaves in `commands` those that must run as hooks before it. */
static void convert_main(struct unit *unit, cJSON *commands, bool on_node)
{
    struct import *import = unit->import;
    struct draft *child = unit->child;
    const char *script = commands->child->next && !on_node ? script_of(import, commands) : NULL;
    if (script != NULL) {
        draft_set(child, "command", words_of_script(import, "/bin/sh", script), "each ExecStart=");
        cJSON_Delete(g_steal_pointer(&commands->child));
        return;
    }
    const cJSON *last = tree_keep(import, cJSON_DetachItemViaPointer(commands, last_of(commands)));
    draft_set(child, "command", json_member(last, "command"), "ExecStart=");
    draft_set_text(child, "process.privileges", privileges_of(last), "the prefix of ExecStart=");
    if (!has_prefix(last, "-")) return;
    cJSON *codes = list_new(import);
    for (int code = 0; code <= 255; code++)
        cJSON_AddItemToArray(codes, cJSON_CreateNumber(code));
    draft_set(child, "success_exit_codes", codes, "the '-' prefix of ExecStart=");
    draft_lose(child, LOSS_NOTE, "ExecStart",
               "brood treats termination by a signal as a failure, despite the '-' prefix; see "
               "success_signals");
}

static bool check_starts(struct unit *unit, cJSON *all)
{
    struct draft *child = unit->child;
    int count = cJSON_GetArraySize(json_member(all, "ExecStart"));
    if (child->left_out) return false;
    if (count == 0)
        draft_lose(child, LOSS_REFUSED, "ExecStart",
                   "no command found; the unit is masked or is not a service");
    if (count > 1 && !child->is_job) {
        draft_lose(child, LOSS_REFUSED, "ExecStart",
                   "multiple commands are allowed only with Type=oneshot; to replace an earlier "
                   "command, put an empty ExecStart= line before the new command");
    }
    if (child->is_job) { /* a oneshot counts as started when it has exited */
        list_extend(json_member(all, "ExecStart"), json_member(all, "ExecStartPost"));
        json_put(all, "ExecStartPost", cJSON_CreateArray());
    }
    if (json_member(all, "ExecCondition")->child != NULL) {
        draft_lose(child, LOSS_LOST, "ExecCondition",
                   "if this command fails, brood treats the start as failed, while systemd skips "
                   "the start; to run the child only on suitable nodes, set placement.require");
    }
    if (child->is_job && json_member(all, "ExecStop")->child != NULL &&
        !unit_flag(unit, "RemainAfterExit")) {
        draft_lose(
            child, LOSS_LOST, "ExecStop",
            "brood does not run this command when the job completes; move it to hooks.after_stop");
    }
    return !child->left_out;
}

void unit_convert_commands(struct unit *unit, const cJSON *env, double start_ms, double stop_ms)
{
    struct draft *child = unit->child;
    cJSON *all = map_new(unit->import);
    JSON_EACH (key, text_split(unit->import, UNIT_COMMAND_KEYS, " "))
        json_put(all, key->valuestring,
                 cJSON_Duplicate(unit_commands(unit, key->valuestring), true));
    if (!check_starts(unit, all)) return;
    const char *signal = detach_signal(unit->import, json_member(all, "ExecReload"));
    g_autoptr(GHashTable) variables = variables_new();
    JSON_EACH (item, env)
        g_hash_table_insert(variables, g_strdup(item->string), g_strdup(item->valuestring));
    bool on_node = false;
    JSON_EACH (list, all)
        JSON_EACH (command, list)
            on_node = needs_node(unit, command, env) || on_node;
    JSON_EACH (list, all)
        JSON_EACH (command, list)
            resolve(unit, list->string, command, on_node ? NULL : variables);
    convert_main(unit, json_member(all, "ExecStart"), on_node);
    if (on_node)
        draft_set_true(child, "process.expand_variables",
                       "the variables' values are known only on the node");
    convert_hooks(unit, all, "hooks.before_start", "ExecCondition ExecStartPre ExecStart",
                  start_ms);
    convert_hooks(unit, all, "hooks.after_start", "ExecStartPost", start_ms);
    if (unit_flag(unit, "RemainAfterExit")) {
        draft_lose(child, LOSS_LOST, "RemainAfterExit",
                   "when the program exits, brood stops its remaining processes; ExecStop= and "
                   "ExecStopPost= are not imported, so run them as a separate job");
    } else {
        convert_hooks(unit, all, "hooks.stop", "ExecStop", stop_ms);
        convert_hooks(unit, all, "hooks.after_stop", "ExecStopPost", stop_ms);
    }
    convert_hooks(unit, all, "reload.commands", "ExecReload", start_ms);
    draft_set_text(child, "reload.signal", signal, "ExecReload=");
}
