/* words.c — splits a command line into words. Each format has its own rules, and none follows the
 * shell's. */
#include "cli/import/reader.h"

/* Reads exactly `count` digits. Returns 0, which is not a valid escape value, on failure. */
static gunichar read_digits(const char *text, size_t count, int base)
{
    gunichar value = 0;
    for (size_t i = 0; i < count; i++) {
        int digit = g_ascii_xdigit_value(text[i]);
        if (digit < 0 || digit >= base) return 0;
        value = value * (gunichar)base + (gunichar)digit;
    }
    return value;
}

/* `text` follows a backslash and is not empty. Returns the length of the escape, or 0 if it is
 * invalid. */
static size_t append_c_escape(GString *word, const char *text)
{
    static const char letters[] = "abfnrtvs\\\"'", meanings[] = "\a\b\f\n\r\t\v \\\"'";
    const char *letter = strchr(letters, *text);
    if (letter != NULL) {
        g_string_append_c(word, meanings[letter - letters]);
        return 1;
    }
    if (*text == 'u' || *text == 'U') {
        size_t count = *text == 'u' ? 4 : 8;
        gunichar character = read_digits(text + 1, count, 16);
        if (character == 0 || !g_unichar_validate(character)) return 0;
        g_string_append_unichar(word, character);
        return count + 1;
    }
    gunichar byte = *text == 'x' ? read_digits(text + 1, 2, 16) : read_digits(text, 3, 8);
    if (byte == 0 || byte > 255) return 0;
    g_string_append_c(word, (char)byte);
    return 3;
}

/* `at` follows a backslash. Returns the position at which to continue, or NULL on error. */
static const char *append_escape(GString *word, const char *at, char quote, enum quoting quoting)
{
    bool literal = false; /* the backslash stands for itself */
    size_t size = 0;
    switch (quoting) {
    case QUOTING_SHLEX:
    case QUOTING_HONCHO:
        literal = quote == '\'' || (quote == '"' && *at != '"' && *at != '\\');
        break;
    case QUOTING_COMPOSE: literal = quote == '\''; break;
    case QUOTING_UNIT:
    case QUOTING_UNIT_COMMAND:
        if (*at != '\0') size = append_c_escape(word, at);
        if (size > 0) return at + size;
        if (quoting == QUOTING_UNIT) return NULL;
        g_string_append_c(word, '\\');
        if (*at == '\0') return at;
        break;
    }
    if (*at == '\0') return NULL;
    g_string_append_c(word, literal ? '\\' : *at);
    return literal ? at : at + 1;
}

/* compose runs neither `…` nor $(…), but keeps each in one word. `at` follows the opening. */
static const char *append_substitution(GString *word, const char *at, char opening)
{
    bool valid = opening == '`' || (opening == '(' && g_str_has_suffix(word->str, "$"));
    const char *end = valid ? strchr(at, opening == '`' ? '`' : ')') : NULL;
    if (end == NULL) return NULL;
    g_string_append_len(word, at - 1, end - at + 2);
    return end + 1;
}

const char *words_next(struct import *import, const char **text, enum quoting quoting)
{
    const char *ends = BLANKS;
    if (quoting == QUOTING_COMPOSE) ends = BLANKS "&;|<>";
    else if (quoting == QUOTING_HONCHO) ends = BLANKS "#";
    const char *start = *text + strspn(*text, BLANKS), *at = start;
    g_autoptr(GString) word = g_string_new(NULL);
    char quote = '\0';
    while (at != NULL && *at != '\0' && (quote != '\0' || strchr(ends, *at) == NULL)) {
        char c = *at++;
        if (c == '\\') at = append_escape(word, at, quote, quoting);
        else if (c == quote) quote = '\0';
        else if (quote == '\0' && (c == '"' || c == '\'')) quote = c;
        else if (quote == '\0' && quoting == QUOTING_COMPOSE && strchr("`()", c) != NULL)
            at = append_substitution(word, at, c);
        else g_string_append_c(word, c);
    }
    *text = quote == '\0' ? at : NULL;
    if (*text == NULL || at == start) return NULL;
    if (*at == '>' && g_ascii_isdigit(word->str[0])) return NULL; /* the 2 of 2>&1 */
    return text_keep(import, g_strdup(word->str));
}

cJSON *words_split(struct import *import, const char **text, enum quoting quoting)
{
    cJSON *words = list_new(import);
    for (const char *word; (word = words_next(import, text, quoting)) != NULL;)
        list_append(words, word);
    return words;
}

const char *words_quote_for_shell(struct import *import, const char *word)
{
    bool plain = *word != '\0' && word[strspn(word, NAME_LETTERS "/.,:=+-@%")] == '\0';
    return plain ? word : text_keep(import, g_shell_quote(word));
}

cJSON *words_of_script(struct import *import, const char *shell, const char *script)
{
    const char *const words[] = {shell, "-c", script};
    return tree_keep(import, cJSON_CreateStringArray(words, G_N_ELEMENTS(words)));
}
