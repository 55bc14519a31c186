/* procfile.c — a Procfile with its .env, as foreman runs it, or honcho. */
#include "cli/import/reader.h"

#define FIRST_PORT 5000
#define PORTS_PER_TYPE 100

/* Both readers return false if the line is not an assignment. */
static bool read_foreman_variable(struct import *import, cJSON *env, const char *line)
{
    const char **parts = text_match(import, line, "^(\\w+)=(?:'(.*)'|\"(.*)\"|(.*))$");
    if (parts == NULL) return false;
    g_autoptr(GString) quoted = g_string_new(parts[3]);
    g_string_replace(quoted, "\\n", "\n", 0);
    for (size_t i = 0; i + 1 < quoted->len; i++)
        if (quoted->str[i] == '\\' && quoted->str[i + 1] != '\n')
            g_string_erase(quoted, (gssize)i, 1);
    map_set(env, parts[1], text_format(import, "%s%s%s", parts[2], quoted->str, parts[4]));
    return true;
}

/* honcho joins the words of a value with nothing between them. */
static bool read_honcho_variable(struct import *import, cJSON *env, const char *line)
{
    const char **parts = text_match(import, line, "^\\s*([A-Za-z_]\\w*)\\s*=(.*)");
    if (parts == NULL) return false;
    const cJSON *words = words_split(import, &parts[2], QUOTING_HONCHO);
    if (parts[2] == NULL)
        import_fail(import, ".env: unterminated quote in the value of %s", parts[1]);
    g_autoptr(GString) value = g_string_new(list_join(import, words, ""));
    g_string_replace(value, "\\n", "\n", 0);
    g_string_replace(value, "\\t", "\t", 0);
    if (words->child != NULL) map_set(env, parts[1], value->str);
    return true;
}

/* foreman replaces $NAME in the text before the shell sees it. This does so only where the shell
 * would give a different result: in single quotes, in a longer name, or if the value contains shell
 * syntax. */
static const char *replace_as_foreman(struct draft *child, const char *text, const cJSON *env)
{
    GString *result = g_string_new(NULL);
    char quote = '\0';
    for (const char *at = text; *at != '\0' && result->len <= LIMIT_EXEC_BYTES; at++) {
        const cJSON *variable = *at == '$' ? env->child : NULL;
        while (variable != NULL && strncmp(at + 1, variable->string, strlen(variable->string)) != 0)
            variable = variable->next;
        size_t size = variable == NULL ? 0 : strlen(variable->string);
        if (size > 0 && (quote == '\'' || strspn(at + 1, NAME_LETTERS) > size ||
                         strpbrk(variable->valuestring, quote ? "\"$`" : "'\"$`;&|<>") != NULL)) {
            draft_lose(child, LOSS_NOTE, variable->string,
                       "the value was substituted into the command, as foreman does");
            g_string_append(result, variable->valuestring);
            at += size;
            continue;
        }
        if (*at == quote) quote = '\0';
        else if (quote == '\0' && (*at == '\'' || *at == '"')) quote = *at;
        g_string_append_c(result, *at);
    }
    return text_keep(child->import, g_string_free(result, FALSE));
}

static bool is_foreman(const struct import *import)
{
    return strcmp(import->format, "honcho") != 0;
}

/* Reads a formation such as "all=1,web=2". For a type that is not listed, foreman runs no instance
 * and honcho runs one. */
static double count_of(struct import *import, const char *formation, const char *type)
{
    double count = formation != NULL && is_foreman(import) ? 0 : 1;
    JSON_EACH (item, text_split(import, formation, ", ")) {
        const char **parts = text_match(import, item->valuestring, "^(.+)=(\\d+)$");
        if (parts == NULL)
            import_fail(import, "invalid formation: expected a list such as all=1,web=2");
        else if (strcmp(parts[1], type) == 0) return text_integer(parts[2], 10);
        else if (strcmp(parts[1], "all") == 0) count = text_integer(parts[2], 10);
    }
    return count;
}

/* Some shells stay as the parent of a plain command, and would get the signals meant for it. */
static const char *with_exec(struct draft *child, const char *script)
{
#define QUOTED "\\\\.|'[^']*'|\"(?:[^\"\\\\]|\\\\.)*+\"|`[^`]*`|\\$\\([^()]*\\)"
    static const char plain[] = "^((?:\\w+=(?:" QUOTED "|[^\\s;&|()'\"`\\\\])*+\\s+)*+)"
                                "((?=(\\S+))(?:" QUOTED "|[<>]&|[^;&|()'\"`\\\\])++)$";
#undef QUOTED
    const char **parts = text_match(child->import, script, plain);
    if (parts == NULL && !text_matches(script, "\\bexec\\s")) {
        draft_lose(
            child, LOSS_NOTE, "command",
            "signals go to the shell instead of the program; put 'exec' before the last command");
    }
    if (parts == NULL || strchr(parts[3], '=') != NULL ||
        text_among(parts[3], "exec . : ! source eval command cd exit export set wait read #*"))
        return script;
    return text_format(child->import, "%sexec %s", parts[1], parts[2]);
}

/* Heroku runs this type once, before the others. */
static void convert_release(struct draft *child)
{
    child->is_job = true;
    draft_set_text(child, "restart", "temporary", "the release phase");
    draft_lose(child, LOSS_NOTE, "release",
               "imported as a job that the other processes wait for, as on Heroku; foreman runs it "
               "as an ordinary process");
}

static void read_type(struct import *import, const char *type, const char *command, cJSON *env,
                      double count, double port)
{
    for (int i = 0; i < MAX(count, 1) && import->error == NULL; i++) {
        struct draft *child =
            draft_new(import, count > 1 ? text_format(import, "%s-%d", type, i) : type);
        map_set(env, "PORT", text_format(import, "%.0f", port + i));
        if (import->options->defaults || text_matches(command, "\\$\\{?PS\\b")) {
            map_set(env, is_foreman(import) ? "PS" : "HONCHO_PROCESS_NAME",
                    text_format(import, "%s.%d", type, i + 1));
        }
        const char *script = command;
        if (is_foreman(import)) script = replace_as_foreman(child, command, env);
        draft_set(child, "command", words_of_script(import, "/bin/sh", with_exec(child, script)),
                  "run by a shell");
        draft_set(child, "env", env,
                  "from .env, plus PORT, which grows by 100 per process type and 1 per instance");
        draft_set_text(child, "cwd", path_directory(import, import->path),
                       "the Procfile's directory");
        draft_set_text(child, "restart", "permanent", "as in foreman's exports");
        draft_set_number(child, "shutdown_ms", 5000, "foreman's default");
        draft_note_inherited(child);
        draft_note_default_user(child);
        if (count == 0) draft_leave_out(child, "formation");
        if (strcmp(type, "release") == 0) convert_release(child);
    }
}

/* Reports a line by its number only, because it may contain a secret. */
static void lose_line(struct import *import, const char *file, unsigned number, const char *line)
{
    if (!text_matches(line, "^\\s*(#|$)"))
        import_lose(import, text_format(import, "%s:%u", file, number), LOSS_UNKNOWN);
}

static cJSON *read_variables(struct import *import, const char *directory)
{
    cJSON *env = map_new(import);
    const cJSON *lines = text_lines(import, file_optional(import, directory, ".env"));
    unsigned number = 1;
    for (const cJSON *line = lines->child; line != NULL; line = line->next, number++) {
        bool is_assignment;
        if (is_foreman(import))
            is_assignment = read_foreman_variable(import, env, line->valuestring);
        else is_assignment = read_honcho_variable(import, env, line->valuestring);
        if (!is_assignment) lose_line(import, ".env", number, line->valuestring);
    }
    return env;
}

/* The text of .foreman, or NULL. */
static const char *read_settings(struct import *import, const char *directory)
{
    const char *text = is_foreman(import) ? file_optional(import, directory, ".foreman") : NULL;
    unsigned number = 1;
    for (const cJSON *line = text_lines(import, text)->child; line; line = line->next, number++)
        if (!text_matches(line->valuestring, "^(---|(port|formation|color|timestamp):)"))
            lose_line(import, ".foreman", number, line->valuestring);
    return text;
}

/* `first` is the index of this file's first child. */
static void order_after_release(struct import *import, guint first)
{
    struct draft **children = (struct draft **)import->children->pdata;
    for (guint job = first; job < import->children->len; job++)
        for (guint i = first; children[job]->is_job && i < import->children->len; i++)
            if (!children[i]->is_job) list_append(children[job]->before, children[i]->original);
}

void procfile_read(struct import *import, const char *text)
{
    const char *here = path_directory(import, import->path);
    cJSON *env = read_variables(import, here);
    const char *settings = read_settings(import, here);
    guint first = import->children->len, number = 1;
    const char **set_port = text_match(import, settings, "(?m)^port: *[\"']?(\\d+)");
    const char **set_formation =
        text_match(import, settings, "(?m)^formation: *[\"']?([\\w=, -]+)");
    const char *formation = import->options->formation;
    if (formation == NULL && set_formation != NULL) formation = set_formation[1];
    const char *inherited = json_string(import_environment(import), "PORT");
    const char *port_text = set_port != NULL ? set_port[1] : json_string(env, "PORT");
    double port = text_integer(port_text ?: inherited, 10);
    if (isnan(port)) port = FIRST_PORT;
    for (const cJSON *line = text_lines(import, text)->child; line != NULL && !import->error;
         line = line->next, number++) {
        const char **parts = text_match(import, line->valuestring, "^([\\w-]+):\\s*(.+)$");
        if (parts == NULL) {
            lose_line(import, path_name(import->path), number, line->valuestring);
            continue;
        }
        read_type(import, parts[1], parts[2], env, count_of(import, formation, parts[1]), port);
        port += PORTS_PER_TYPE;
    }
    order_after_release(import, first);
}
