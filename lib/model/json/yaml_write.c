/* yaml_write.c — writes YAML by hand, because libyaml cannot write comments. */
#include "lib/model/json/json_tree.h"
#include "lib/model/json/yaml.h"
#include <string.h>

#define SIMPLE_KEY_BYTES 1000 /* YAML requires "? " before a key of more than 1024 characters */

/* YAML also ends a line at U+0085, U+2028 and U+2029. */
bool yaml_is_printable(gunichar c)
{
    return g_unichar_isprint(c) && c != 0x2028 && c != 0x2029;
}

/* Whether every parser reads `text` as a string if it is unquoted. YAML 1.1 has many forms of
 * booleans, numbers and dates, so only an amount with a unit may begin with a digit. */
static bool is_plain(const char *text)
{
    static const char *const others[] = {"true", "false", "null", "yes", "no",
                                         "on",   "off",   "y",    "n",   NULL};
    if (g_ascii_isdigit(*text))
        return text[strspn(text, G_CSET_DIGITS "dhmsBKMG")] == '\0' &&
               g_ascii_isalpha(text[strlen(text) - 1]);
    g_autofree char *lower = g_ascii_strdown(text, -1);
    return (g_ascii_isalpha(*text) || *text == '/') && !g_strv_contains(others, lower) &&
           lower[strspn(lower, G_CSET_a_2_z G_CSET_DIGITS "_/.-")] == '\0';
}

static void write_text(GString *yaml, const char *text)
{
    if (is_plain(text)) {
        g_string_append(yaml, text);
        return;
    }
    g_autofree char *valid = g_utf8_make_valid(text, -1);
    g_string_append_c(yaml, '"');
    for (const char *at = valid; *at != '\0'; at = g_utf8_next_char(at)) {
        gunichar c = g_utf8_get_char(at);
        if (c == '"' || c == '\\') g_string_append_c(yaml, '\\');
        if (yaml_is_printable(c)) g_string_append_unichar(yaml, c);
        else if (c == '\n') g_string_append(yaml, "\\n");
        else g_string_append_printf(yaml, c > 0xffff ? "\\U%08x" : "\\u%04x", c);
    }
    g_string_append_c(yaml, '"');
}

/* Whether it is a text of several lines that a "|" or "|-" block preserves. */
static bool is_literal(const cJSON *value)
{
    const char *text = cJSON_GetStringValue(value);
    if (text == NULL || strchr(text, '\n') == NULL || g_ascii_isspace(*text) ||
        g_str_has_suffix(text, "\n\n") || !g_utf8_validate(text, -1, NULL))
        return false;
    for (const char *at = text; *at != '\0'; at = g_utf8_next_char(at))
        if (*at != '\n' && *at != '\t' && !yaml_is_printable(g_utf8_get_char(at))) return false;
    return true;
}

static void write_literal(GString *yaml, const char *text, int indent)
{
    while (*text != '\0') {
        int size = (int)strcspn(text, "\n");
        g_string_append_printf(yaml, "%*s%.*s\n", size > 0 ? indent : 0, "", size, text);
        text += size + (text[size] == '\n');
    }
}

/* Whether each of its members or items gets a line of its own. */
static bool is_block(const cJSON *value)
{
    JSON_EACH (item, value)
        if (cJSON_IsObject(value) || item->child != NULL || is_literal(item)) return true;
    return false;
}

static void write_inline(GString *yaml, const cJSON *value)
{
    if (cJSON_IsString(value)) {
        write_text(yaml, value->valuestring);
    } else if (value->child == NULL) {
        g_autofree char *json = cJSON_PrintUnformatted(value);
        g_string_append(yaml, json);
    } else {
        JSON_EACH (item, value)
            write_inline(g_string_append(yaml, item == value->child ? "[" : ", "), item);
        g_string_append_c(yaml, ']');
    }
}

static void write_key(GString *yaml, const char *key, int indent)
{
    size_t start = yaml->len;
    write_text(yaml, key);
    if (yaml->len - start > SIMPLE_KEY_BYTES)
        g_string_append_printf(g_string_insert(yaml, (gssize)start, "? "), "\n%*s", indent, "");
    g_string_append_c(yaml, ':');
}

/* Continues a line that ends in "KEY:", "-" or "---". Further lines are indented by `indent`. */
static void write_value(GString *yaml, const cJSON *value, int indent, GHashTable *comments)
{
    const char *comment = comments != NULL ? g_hash_table_lookup(comments, value) : NULL;
    bool literal = indent > 0 && is_literal(value), block = is_block(value);
    bool shares_line = block && indent > 0 && yaml->str[yaml->len - 1] == '-' && comment == NULL;
    if (literal) g_string_append(yaml, g_str_has_suffix(value->valuestring, "\n") ? " |" : " |-");
    else if (!block) write_inline(g_string_append_c(yaml, ' '), value);
    if (comment != NULL) g_string_append_printf(yaml, "  # %s", comment);
    if (!shares_line) g_string_append_c(yaml, '\n');
    if (literal) write_literal(yaml, value->valuestring, indent);
    if (!block) return;
    JSON_EACH (item, value) {
        g_string_append_printf(yaml, "%*s", shares_line && item == value->child ? 1 : indent, "");
        if (cJSON_IsObject(value)) write_key(yaml, item->string, indent);
        else g_string_append_c(yaml, '-');
        write_value(yaml, item, indent + 2, comments);
    }
}

char *yaml_write_commented(const cJSON *value, GHashTable *comments)
{
    GString *yaml = g_string_new("---");
    write_value(yaml, value, 0, comments);
    return g_string_free(yaml, FALSE);
}

char *yaml_write(const cJSON *value)
{
    return yaml_write_commented(value, NULL);
}
