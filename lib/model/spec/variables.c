#include "lib/model/spec/variables.h"
#include "lib/model/limits.h"
#include <string.h>

#define BLANKS " \t"
#define NEWLINES "\n\r"

GHashTable *variables_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
}

static bool is_among(char letter, const char *set)
{
    return letter != '\0' && strchr(set, letter) != NULL;
}

/* ---------------------------------------------------------------- files */

/* Each take_ function appends what it reads, and returns the position after it. */
static const char *take_quoted(const char *at, GString *value)
{
    char quote = *at++;
    for (; *at != '\0' && *at != quote; at++) {
        bool escaped = quote == '"' && *at == '\\' && is_among(at[1], "\"\\`$\n");
        if (escaped) at++;
        if (!escaped || *at != '\n') g_string_append_c(value, *at);
    }
    return *at == quote ? at + 1 : at;
}

/* The rest of the line, without blanks at its end. Quotes and '#' mean nothing here. */
static const char *take_bare(const char *at, GString *value)
{
    size_t kept = value->len;
    for (; *at != '\0' && !is_among(*at, NEWLINES); at++) {
        bool escaped = *at == '\\';
        if (escaped) at++;
        if (*at == '\0') break;
        if (!is_among(*at, NEWLINES)) g_string_append_c(value, *at);
        if (escaped || !is_among(*at, BLANKS)) kept = value->len;
    }
    g_string_truncate(value, kept);
    return at;
}

static const char *parse_value(const char *at, GString *value)
{
    for (at += strspn(at, BLANKS); is_among(*at, "'\""); at += strspn(at, BLANKS))
        at = take_quoted(at, value);
    return take_bare(at, value);
}

static bool is_name(const char *name)
{
    size_t size = strspn(name, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "_");
    return size > 0 && name[size] == '\0' && !g_ascii_isdigit(name[0]);
}

void variables_parse(GHashTable *variables, const char *text)
{
    for (const char *at = text; *at != '\0';) {
        const char *line = at + strspn(at, BLANKS NEWLINES);
        at = line + strcspn(line, is_among(*line, "#;") ? NEWLINES : "=" NEWLINES);
        if (*at != '=') continue;
        g_autofree char *name = g_strchomp(g_strndup(line, (size_t)(at - line)));
        g_autoptr(GString) value = g_string_new(NULL);
        at = parse_value(at + 1, value);
        if (is_name(name))
            g_hash_table_replace(variables, g_steal_pointer(&name), g_strdup(value->str));
    }
}

/* ---------------------------------------------------------------- commands */

static const char *value_of(GHashTable *variables, const char *name)
{
    const char *value = g_hash_table_lookup(variables, name);
    return value != NULL ? value : "";
}

static const char *take_word(const char *at, GString *word)
{
    for (char quote = '\0'; *at != '\0'; at++) {
        if (*at == '\\') {
            if (at[1] != '\0') g_string_append_c(word, *++at);
        } else if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && is_among(*at, "'\"")) {
            quote = *at;
        } else if (quote == '\0' && is_among(*at, BLANKS NEWLINES)) {
            break;
        } else {
            g_string_append_c(word, *at);
        }
    }
    return at;
}

/* This and add_replaced return the bytes that they have added. */
static size_t add_split(GPtrArray *words, const char *value)
{
    size_t size = 0;
    for (const char *at = value; *(at += strspn(at, BLANKS NEWLINES)) != '\0';) {
        GString *word = g_string_new(NULL);
        at = take_word(at, word);
        size += word->len;
        g_ptr_array_add(words, g_string_free(word, FALSE));
        if (words->len > LIMIT_EXEC_STRINGS) break;
    }
    return size;
}

/* ${X:-y} stays as it is: that is for a shell. */
static size_t add_replaced(GPtrArray *words, GHashTable *variables, const char *text)
{
    GString *word = g_string_new(NULL);
    for (const char *at = text; *at != '\0' && word->len <= LIMIT_ENV_FILE_BYTES; at++) {
        const char *end = at[0] == '$' && at[1] == '{' ? at + strcspn(at, ":}") : NULL;
        if (end != NULL && *end == '}') {
            g_autofree char *name = g_strndup(at + 2, (size_t)(end - at - 2));
            g_string_append(word, value_of(variables, name));
            at = end;
        } else {
            g_string_append_c(word, *at);
            if (at[0] == '$' && at[1] == '$') at++;
        }
    }
    size_t size = word->len;
    g_ptr_array_add(words, g_string_free(word, FALSE));
    return size;
}

char **variables_expand(GHashTable *variables, char *const *words, size_t count)
{
    g_autoptr(GPtrArray) result = g_ptr_array_new_with_free_func(g_free);
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        bool splits = words[i][0] == '$' && !is_among(words[i][1], "{$");
        if (splits) size += add_split(result, value_of(variables, words[i] + 1));
        else size += add_replaced(result, variables, words[i]);
        if (result->len > LIMIT_EXEC_STRINGS || size > LIMIT_ENV_FILE_BYTES) return NULL;
    }
    g_ptr_array_add(result, NULL);
    return (char **)g_ptr_array_free(g_steal_pointer(&result), FALSE);
}
