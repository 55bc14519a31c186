/* output.c — manifests and losses as text. The YAML is written by hand, because libyaml writes no
 * comments. */
#include "cli/import/reader.h"
#include "lib/base/each.h"
#include "lib/model/json/yaml.h"

#define COMMENT_BYTES 160

static const char *const kind_names[] = {[LOSS_REFUSED] = "refused",
                                         [LOSS_LOST] = "lost",
                                         [LOSS_UNCONFINED] = "unconfined",
                                         [LOSS_NOTE] = "note"};

/* YAML also ends a line at U+0085, U+2028 and U+2029. */
static bool is_printable(gunichar c)
{
    return g_unichar_isprint(c) && c != 0x2028 && c != 0x2029;
}

/* Returns a single line that cannot break out of a YAML comment or control a terminal. */
static const char *printable(struct import *import, const char *text)
{
    g_autofree char *valid = g_utf8_make_valid(text, -1);
    GString *line = g_string_new(NULL);
    for (const char *at = valid; *at != '\0'; at = g_utf8_next_char(at))
        g_string_append_unichar(line,
                                is_printable(g_utf8_get_char(at)) ? g_utf8_get_char(at) : ' ');
    return text_keep(import, g_string_free(line, FALSE));
}

/* --------------------------------------------------------------- manifests */

static void write_text(GString *yaml, const char *text)
{
    if (yaml_is_plain(text) && text[strspn(text, NAME_LETTERS "/.-")] == '\0') {
        g_string_append(yaml, text);
        return;
    }
    g_string_append_c(yaml, '"');
    for (const char *at = text; *at != '\0'; at = g_utf8_next_char(at)) {
        gunichar c = g_utf8_get_char(at);
        if (c == '"' || c == '\\') g_string_append_c(yaml, '\\');
        if (is_printable(c)) g_string_append_unichar(yaml, c);
        else if (c == '\n') g_string_append(yaml, "\\n");
        else g_string_append_printf(yaml, c > 0xffff ? "\\U%08x" : "\\u%04x", c);
    }
    g_string_append_c(yaml, '"');
}

static void write_flow(GString *yaml, const cJSON *value)
{
    bool is_map = cJSON_IsObject(value);
    if (cJSON_IsString(value)) {
        write_text(yaml, value->valuestring);
    } else if (value->child == NULL) {
        g_autofree char *json = cJSON_PrintUnformatted(value);
        g_string_append(yaml, json);
    } else {
        g_string_append_c(yaml, is_map ? '{' : '[');
        JSON_EACH (item, value) {
            if (is_map) g_string_append_printf(yaml, "%s: ", item->string);
            write_flow(yaml, item);
            if (item->next != NULL) g_string_append(yaml, ", ");
        }
        g_string_append_c(yaml, is_map ? '}' : ']');
    }
}

/* `prefix` is the path of `map`, as used in the keys of the child's reasons. */
static void write_fields(GString *yaml, const struct draft *child, const cJSON *map,
                         const char *prefix, int indent)
{
    JSON_EACH (item, map) {
        g_autofree char *field = g_strconcat(prefix, item->string, NULL);
        g_autofree char *below = g_strconcat(field, ".", NULL);
        g_autofree char *reason = g_strndup(json_string(child->reasons, field), COMMENT_BYTES);
        bool is_map = cJSON_IsObject(item) && item->child != NULL;
        bool is_list = cJSON_IsArray(item) && cJSON_IsObject(item->child);
        g_string_append_printf(yaml, "%*s", indent, strcmp(field, "name") == 0 ? "- " : "");
        write_text(yaml, item->string);
        g_string_append_c(yaml, ':');
        if (!is_map && !is_list) write_flow(g_string_append_c(yaml, ' '), item);
        if (reason != NULL)
            g_string_append_printf(yaml, "  # %s", printable(child->import, reason));
        g_string_append_c(yaml, '\n');
        if (is_map) write_fields(yaml, child, item, below, indent + 2);
        for (const cJSON *entry = is_list ? item->child : NULL; entry; entry = entry->next) {
            g_string_append_printf(yaml, "%*s  - ", indent, "");
            write_flow(yaml, entry);
            g_string_append_c(yaml, '\n');
        }
    }
}

const char *import_yaml(struct import *import)
{
    GString *yaml = g_string_new("---\nchildren:");
    EACH_POINTER (const struct draft, child, import->children) {
        write_fields(g_string_append_c(yaml, '\n'), child, child->spec, "", 4);
    }
    return text_keep(import, g_string_free(yaml, FALSE));
}

const char *import_json(struct import *import)
{
    cJSON *manifest = map_new(import), *children = cJSON_AddArrayToObject(manifest, "children");
    for (guint i = 0; i < import->children->len; i++)
        cJSON_AddItemReferenceToArray(children, ((struct draft *)import->children->pdata[i])->spec);
    return text_keep(import, cJSON_PrintUnformatted(manifest));
}

/* ------------------------------------------------------------------ losses */

/* Merges rows that differ only in `column`, which becomes a list with commas. */
static cJSON *merge_rows(struct import *import, const cJSON *rows, const char *column)
{
    g_autoptr(GHashTable) lists = g_hash_table_new(g_str_hash, g_str_equal);
    cJSON *merged = list_new(import);
    JSON_EACH (row, rows) {
        cJSON *rest = cJSON_Duplicate(row, true);
        cJSON_DeleteItemFromObjectCaseSensitive(rest, "file");
        cJSON_DeleteItemFromObjectCaseSensitive(rest, column);
        char *key = text_keep(import, cJSON_PrintUnformatted(rest));
        if (g_hash_table_contains(lists, key)) {
            cJSON_Delete(rest);
        } else {
            g_hash_table_insert(lists, key, cJSON_AddArrayToObject(rest, column));
            cJSON_AddItemToArray(merged, rest);
        }
        list_append(g_hash_table_lookup(lists, key), json_string(row, column));
    }
    JSON_EACH (row, merged)
        map_set(row, column, list_join(import, json_member(row, column), ", "));
    return merged;
}

static cJSON *loss_rows(struct import *import)
{
    cJSON *rows = list_new(import);
    EACH_POINTER (const struct import_loss, loss, import->losses) {
        cJSON *row = cJSON_CreateObject();
        map_set(row, "kind", kind_names[loss->kind]);
        map_set(row, "child", loss->child->name);
        map_set(row, "file", printable(import, loss->child->path));
        map_set(row, "key", printable(import, loss->key));
        map_set(row, "text", printable(import, loss->text));
        cJSON_AddItemToArray(rows, row);
    }
    return rows;
}

const char *import_losses_text(struct import *import)
{
    const cJSON *rows = merge_rows(import, merge_rows(import, loss_rows(import), "key"), "child");
    GString *text = g_string_new(NULL);
    JSON_EACH (row, rows) {
        g_string_append_printf(text, "%s: %s: %s: %s\n", json_string(row, "kind"),
                               json_string(row, "child"), json_string(row, "key"),
                               json_string(row, "text"));
    }
    return text_keep(import, g_string_free(text, FALSE));
}

const char *import_losses_json(struct import *import)
{
    return text_keep(import, cJSON_PrintUnformatted(loss_rows(import)));
}
