#include "lib/model/spec/command_text.h"
#include "lib/model/spec/expansion.h"
#include <glib.h>
#include <string.h>

#define BLANKS " \t\n"
#define NAME_LETTERS G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "_"
/* A reference to a value that a visitor chooses. */
#define CHOSEN_VALUE "\\$\\{(BROOD_KEY|BROOD_PARAM_\\w+)\\}"

/* What only a shell understands at the start of a command, so that `exec` cannot precede it. */
static const char *const shell_words[] = {
    "!",     ".",     ":",    "[[",     "alias", "case",   "cd",     "command",
    "done",  "esac",  "eval", "exec",   "exit",  "export", "fi",     "for",
    "if",    "read",  "set",  "source", "trap",  "type",   "ulimit", "umask",
    "unset", "until", "wait", "while",  "{",     "}",      NULL};

/* A shell has these built in. A program of the same name may be missing, or behave differently. */
static const char *const builtins[] = {
    "[",     "bg",   "break", "continue", "echo",    "false", "fg",       "getopts",
    "hash",  "jobs", "kill",  "local",    "printf",  "pwd",   "readonly", "return",
    "shift", "test", "times", "true",     "unalias", NULL};

static bool begins_with(const char *command, const char *const *words)
{
    g_autofree char *word = g_strndup(command, strcspn(command, BLANKS "<>"));
    return g_strv_contains(words, word);
}

static bool begins_with_assignment(const char *command)
{
    size_t size = strspn(command, NAME_LETTERS);
    return size > 0 && command[size] == '=';
}

/* Returns the position after the character, escape or quoted text at `at`. */
static const char *skip_unit(const char *at)
{
    if (*at == '\\') return at + (at[1] != '\0' ? 2 : 1);
    if (strchr("'\"`", *at) == NULL) return at + 1;
    const char quote = *at++;
    while (*at != '\0' && *at != quote)
        at += quote != '\'' && *at == '\\' && at[1] != '\0' ? 2 : 1;
    return *at == '\0' ? at : at + 1;
}

/* Also skips a backslash that continues the line. */
static const char *skip_blanks(const char *at)
{
    while (g_str_has_prefix(at += strspn(at, BLANKS), "\\\n"))
        at += 2;
    return at;
}

/* Whether the unit at `at` ends within a substitution, as the first one of "$(a "b")" does. */
static bool has_inner_quotes(const char *at)
{
    if (*at != '"') return false;
    unsigned depth = 0;
    bool is_in_backquotes = false;
    for (const char *end = skip_unit(at); at < end; at++)
        if ((*at == '(' || *at == '{') && (depth > 0 || at[-1] == '$')) depth++;
        else if (*at == ')' || *at == '}') depth -= depth > 0;
        else if (*at == '`') is_in_backquotes = !is_in_backquotes;
    return depth > 0 || is_in_backquotes;
}

static bool needs_shell(const char *text)
{
    if (begins_with(text, shell_words) || begins_with_assignment(text)) return true;
    /* In sh -c 'a ${BROOD_KEY}', the quotes mean that the value must not become part of a script.
     */
    if (strpbrk(text, "'\\") != NULL && g_regex_match_simple(CHOSEN_VALUE, text, G_REGEX_RAW, 0))
        return true;
    /* brood would also replace a variable that is quoted or escaped for the shell. */
    bool has_quotes = strpbrk(text, "'\"\\") != NULL;
    for (const char *at = text; (at = strpbrk(at, "$`")) != NULL; at++) {
        if (expansion_reference_size(at) > 0) continue;
        if (has_quotes || expansion_port_size(at) == 0) return true;
    }
    for (const char *at = text; *at != '\0';) {
        if (strchr("|&;<>()*?[~#\n", *at) != NULL) return true;
        at = skip_unit(at);
    }
    return false;
}

/* The start of the script's last command, or NULL if that is a part of something larger, or if
 * it takes a shell's parser to find it. */
static const char *find_last_command(const char *script)
{
    const char *last = script;
    unsigned depth = 0;
    for (const char *at = script; *at != '\0'; at = skip_unit(at)) {
        const char before = at > script ? at[-1] : ' ';
        const bool closes = *at == ')' || *at == '}';
        if (has_inner_quotes(at) || (closes && depth == 0)) return NULL;
        if (*at == '(' || *at == '{') depth++;
        else if (closes) depth--;
        else if (*at == '<' && before == '<') return NULL; /* a here-document is not commands */
        else if (*at == '#' && strchr(BLANKS ";", before) != NULL) {
            at = strchrnul(at, '\n') - 1;
            if (strchr("'\"`\\", *at) != NULL) return NULL;
        } else if (depth > 0) continue;
        else if (*at == '|') last = before == '|' ? at + 1 : NULL;
        else if (*at == ';' || *at == '\n') last = at + 1;
        else if (*at == '&' && strchr("<>", before) == NULL) last = at + 1;
    }
    return depth == 0 ? last : NULL;
}

/* Where `exec` belongs, or NULL. */
static const char *find_last_program(const char *script)
{
    const char *at = find_last_command(script);
    if (at == NULL) return NULL;
    at = skip_blanks(at);
    while (begins_with_assignment(at)) {
        for (; *at != '\0' && strchr(BLANKS, *at) == NULL; at = skip_unit(at))
            if (*at == '(' || (*at == '{' && expansion_reference_size(at - 1) == 0)) return NULL;
        at = skip_blanks(at);
    }
    if (*at == '\0' || strchr("(#", *at) != NULL) return NULL;
    const char after_digits = at[strspn(at, G_CSET_DIGITS)];
    if (after_digits == '<' || after_digits == '>')
        return NULL; /* the command's name comes later */
    return begins_with(at, shell_words) || begins_with(at, builtins) ? NULL : at;
}

/* A trap needs the shell to stay, and `exec` cannot call a function. */
static bool must_keep_shell(const char *script)
{
    return g_regex_match_simple("\\btrap\\s|\\(\\s*\\)", script, G_REGEX_RAW, 0);
}

/* brood must not paste a visitor's values into a script. It does not recognize
 * ${NAME-}, which the shell replaces without interpreting the value. */
static char *leave_values_to_shell(const char *script)
{
    g_autoptr(GRegex) chosen = g_regex_new(CHOSEN_VALUE, G_REGEX_RAW, 0, NULL);
    return g_regex_replace(chosen, script, -1, 0, "${\\1-}", 0, NULL);
}

char **command_text_parse(const char *text)
{
    g_autofree char *stripped = g_strstrip(g_strdup(text));
    char **words = NULL;
    if (!needs_shell(stripped))
        return g_shell_parse_argv(stripped, NULL, &words, NULL) ? words : NULL;
    g_autoptr(GString) script = g_string_new(stripped);
    const char *program = must_keep_shell(stripped) ? NULL : find_last_program(stripped);
    if (program != NULL) g_string_insert(script, program - stripped, "exec ");
    g_autofree char *safe = leave_values_to_shell(script->str);
    return g_strdupv((char *[]){"/bin/sh", "-c", safe, NULL});
}
