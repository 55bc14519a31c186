#include "lib/model/spec/command_text.h"
#include "lib/model/spec/expansion.h"
#include <glib.h>
#include <string.h>

#define BLANKS " \t\n"
#define NAME_LETTERS G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "_"

/* What only a shell understands at the start of a command, so that `exec` cannot precede it. */
static const char *const shell_words[] = {
    "!",     ".",     ":",    "[[",     "alias", "case",   "cd",     "command",
    "done",  "esac",  "eval", "exec",   "exit",  "export", "fi",     "for",
    "if",    "read",  "set",  "source", "trap",  "type",   "ulimit", "umask",
    "unset", "until", "wait", "while",  "{",     "}",      NULL};

static bool begins_with_shell_word(const char *command)
{
    g_autofree char *word = g_strndup(command, strcspn(command, BLANKS "<>"));
    return g_strv_contains(shell_words, word);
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

static bool needs_shell(const char *text)
{
    if (begins_with_shell_word(text) || begins_with_assignment(text)) return true;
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

/* The start of the script's last command, or NULL if that is a part of something larger. */
static const char *find_last_command(const char *script)
{
    const char *last = script;
    unsigned depth = 0;
    for (const char *at = script; *at != '\0'; at = skip_unit(at)) {
        const char before = at > script ? at[-1] : ' ';
        if (*at == '(' || *at == '{') depth++;
        else if (*at == ')' || *at == '}') depth -= depth > 0;
        else if (*at == '<' && before == '<') return NULL; /* a here-document is not commands */
        else if (*at == '#' && strchr(BLANKS ";", before) != NULL) {
            at = strchrnul(at, '\n') - 1;
            if (strchr("'\"`\\", *at) != NULL) return NULL;
        } else if (depth > 0) continue;
        else if (*at == '|') last = before == '|' ? at + 1 : NULL;
        else if (*at == ';' || *at == '\n') last = at + 1;
        else if (*at == '&' && strchr("<>", before) == NULL) last = at + 1;
    }
    return last;
}

/* Where `exec` belongs, or NULL. */
static const char *find_last_program(const char *script)
{
    const char *at = find_last_command(script);
    if (at == NULL) return NULL;
    at += strspn(at, BLANKS);
    while (begins_with_assignment(at)) {
        for (; *at != '\0' && strchr(BLANKS, *at) == NULL; at = skip_unit(at))
            if (*at == '(' || (*at == '{' && expansion_reference_size(at - 1) == 0)) return NULL;
        at += strspn(at, BLANKS);
    }
    if (*at == '\0' || strchr("(#", *at) != NULL || begins_with_shell_word(at)) return NULL;
    return at;
}

/* A trap needs the shell to stay, and `exec` cannot call a function. */
static bool must_keep_shell(const char *script)
{
    return g_regex_match_simple("\\btrap\\s|\\(\\s*\\)", script, G_REGEX_RAW, 0);
}

/* A visitor chooses these values, so brood must not paste them into a script. It does not recognize
 * ${NAME-}, which the shell replaces without interpreting the value. */
static char *leave_values_to_shell(const char *script)
{
    g_autoptr(GRegex) chosen =
        g_regex_new("\\$\\{(BROOD_KEY|BROOD_PARAM_\\w+)\\}", G_REGEX_RAW, 0, NULL);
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
