/* output.c — manifests and losses as text. */
#include "cli/import/reader.h"
#include "lib/base/each.h"
#include "lib/model/json/yaml.h"
#include "lib/model/manifest/readable.h"

#define COMMENT_BYTES 160

static const char *const kind_names[] = {[LOSS_REFUSED] = "refused",
                                         [LOSS_LOST] = "lost",
                                         [LOSS_UNCONFINED] = "unconfined",
                                         [LOSS_NOTE] = "note"};

/* Returns a single line that cannot break out of a YAML comment or control a terminal. */
static const char *printable(struct import *import, const char *text)
{
    g_autofree char *valid = g_utf8_make_valid(text, -1);
    GString *line = g_string_new(NULL);
    for (const char *at = valid; *at != '\0'; at = g_utf8_next_char(at))
        g_string_append_unichar(line,
                                yaml_is_printable(g_utf8_get_char(at)) ? g_utf8_get_char(at) : ' ');
    return text_keep(import, g_string_free(line, FALSE));
}

/* --------------------------------------------------------------- manifests */

const char *import_yaml(struct import *import)
{
    g_autoptr(GHashTable) comments = g_hash_table_new(NULL, NULL);
    cJSON *manifest = map_new(import), *children = cJSON_AddArrayToObject(manifest, "children");
    EACH_POINTER (const struct draft, child, import->children) {
        cJSON *spec = cJSON_Duplicate(child->spec, true);
        cJSON_AddItemToArray(children, spec);
        JSON_EACH (reason, child->reasons) {
            g_autofree char *text = g_strndup(reason->valuestring, COMMENT_BYTES);
            g_hash_table_insert(comments, json_member_at(spec, reason->string),
                                (char *)printable(import, text));
        }
    }
    readable_units(manifest);
    return text_keep(import, yaml_write_commented(manifest, comments));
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
