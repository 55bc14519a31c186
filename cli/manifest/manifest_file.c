#include "cli/manifest/manifest_file.h"
#include "cli/command.h"
#include "lib/base/compare.h"
#include "lib/base/error.h"
#include "lib/model/json/json.h"
#include "lib/model/json/yaml.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest_vars.h"
#include "lib/model/manifest/replica.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>

/* The manifest that gathers the children without one of their own; NULL: there are none. */
static cJSON *loose_manifest(const cJSON *manifests)
{
    JSON_EACH (manifest, manifests) {
        cJSON *children = json_member(manifest, "children");
        if (cJSON_GetArraySize(manifest) == 1 && cJSON_IsArray(children)) return manifest;
    }
    return NULL;
}

static cJSON *loose_children(cJSON *manifests)
{
    cJSON *manifest = loose_manifest(manifests);
    if (manifest != NULL) return json_member(manifest, "children");
    manifest = cJSON_CreateObject();
    cJSON_AddItemToArray(manifests, manifest);
    return cJSON_AddArrayToObject(manifest, "children");
}

/* The API shows these beside the spec of a service, and a manifest has them in its entry. */
static void add_settings(cJSON *entry, cJSON *service)
{
    static const char *const keys[] = {"count", "update", "start_first"};
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++) {
        cJSON *value = cJSON_DetachItemFromObjectCaseSensitive(service, keys[i]);
        if (value != NULL) json_put(entry, keys[i], value);
    }
    if (json_true(service, "per_node"))
        json_put(entry, "count", cJSON_CreateString(COUNT_PER_NODE_TEXT));
    if (json_true(service, "on_demand"))
        json_put(entry, "count", cJSON_CreateString(COUNT_ON_DEMAND_TEXT));
    cJSON_DeleteItemFromObjectCaseSensitive(entry,
                                            json_true(service, "single") ? "count" : "service");
}

/* The response to a GET, and so `brood show -o json`, has the spec inside, and a list its items.
 * Takes ownership of `document`. */
static cJSON *unwrap(cJSON *document)
{
    static const char *const wrappings[] = {"spec", "items"};
    for (size_t i = 0; i < G_N_ELEMENTS(wrappings); i++) {
        cJSON *inside = json_member(document, wrappings[i]);
        bool wrapped = i == 0 ? cJSON_IsObject(inside) : cJSON_IsArray(inside);
        if (!wrapped || cJSON_HasObjectItem(document, "command")) continue;
        if (i == 0 && json_member(document, "replicas") != NULL) add_settings(inside, document);
        cJSON_DetachItemViaPointer(document, inside);
        cJSON_Delete(document);
        if (i == 0) manifest_vars_escape(inside); /* it has been filled in already */
        return inside;
    }
    return document;
}

/* Moves the items out of `list`. */
static bool add_list(cJSON *manifests, cJSON *list, GError **error)
{
    while (cJSON_IsObject(list->child))
        if (!manifests_add(manifests, cJSON_DetachItemFromArray(list, 0), error)) return false;
    return list->child == NULL ||
           error_set(error, ERROR_INVALID, "every list item must be an object");
}

bool manifests_add(cJSON *manifests, cJSON *document, GError **error)
{
    g_autoptr(cJSON) content = unwrap(document);
    if (cJSON_IsArray(content)) return add_list(manifests, content, error);
    if (!cJSON_IsObject(content))
        return error_set(error, ERROR_INVALID, "the document must be an object or a list");
    cJSON *children = json_member(content, "children");
    if (cJSON_GetArraySize(content) == 1 && cJSON_IsArray(children))
        return add_list(manifests, children, error);
    cJSON *list = children == NULL ? loose_children(manifests) : manifests;
    return cJSON_AddItemToArray(list, g_steal_pointer(&content));
}

static bool is_yaml(const char *path)
{
    return g_str_has_suffix(path, ".yaml") || g_str_has_suffix(path, ".yml");
}

static bool add_yaml(cJSON *manifests, const char *text, size_t size, GError **error)
{
    g_autoptr(cJSON) documents = yaml_parse(text, size, error);
    for (cJSON *document; (document = cJSON_DetachItemFromArray(documents, 0)) != NULL;)
        if (!manifests_add(manifests, document, error)) return false;
    return documents != NULL;
}

static bool add_text(cJSON *manifests, const char *path, const char *text, size_t size,
                     GError **error)
{
    if (is_yaml(path)) return add_yaml(manifests, text, size, error);
    struct fault fault = {0};
    cJSON *document = json_parse(text, size, &fault);
    if (document != NULL) return manifests_add(manifests, document, error);
    size_t start = 0;
    while (start < size && g_ascii_isspace(text[start]))
        start++;
    bool looks_like_json = start < size && (text[start] == '{' || text[start] == '[');
    if (strcmp(path, "-") == 0 && !looks_like_json) return add_yaml(manifests, text, size, error);
    return error_set(error, ERROR_INVALID, "%s", fault.detail);
}

/* Records `file` as the source of all manifests and loose children that have none yet. Returns
 * false if there were none. */
static bool note_file(const cJSON *manifests, GHashTable *files, const char *file)
{
    const cJSON *loose = loose_manifest(manifests);
    guint before = g_hash_table_size(files);
    JSON_EACH (item, manifests) {
        if (item == loose || g_hash_table_contains(files, item)) continue;
        g_hash_table_insert(files, (void *)item, g_strdup(file));
    }
    JSON_EACH (item, json_member(loose, "children")) {
        if (g_hash_table_contains(files, item)) continue;
        g_hash_table_insert(files, (void *)item, g_strdup(file));
    }
    return g_hash_table_size(files) > before;
}

static bool add_file(cJSON *manifests, GHashTable *files, const char *path, GError **error)
{
    const char *file = strcmp(path, "-") == 0 ? "standard input" : path;
    g_autofree char *text = NULL;
    size_t size = 0;
    if (strcmp(path, "-") == 0) {
        GString *input = read_standard_input(LIMIT_MANIFEST_BYTES);
        size = input->len;
        text = g_string_free(input, FALSE);
        if (ferror(stdin)) return error_set(error, ERROR_INVALID, "%s", g_strerror(errno));
    } else if (!g_file_get_contents(path, &text, &size, error)) {
        return false;
    }
    if (size > LIMIT_MANIFEST_BYTES) {
        error_set(error, ERROR_INVALID, "the size exceeds the limit of 8 MiB");
    } else if (add_text(manifests, path, text, size, error)) {
        if (note_file(manifests, files, file)) return true;
        /* With --prune, an empty file would remove everything that it defined before. */
        error_set(error, ERROR_INVALID,
                  "the file contains no manifest or child; add one, or remove the file");
    }
    g_prefix_error(error, "cannot read %s: ", file);
    return false;
}

bool manifests_read(cJSON *manifests, GHashTable *files, const char *path, GError **error)
{
    if (strcmp(path, "-") == 0 || !g_file_test(path, G_FILE_TEST_IS_DIR))
        return add_file(manifests, files, path, error);
    g_autoptr(GDir) folder = g_dir_open(path, 0, error);
    if (folder == NULL) return false;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    for (const char *name = g_dir_read_name(folder); name != NULL; name = g_dir_read_name(folder))
        if (name[0] != '.' && (is_yaml(name) || g_str_has_suffix(name, ".json")))
            g_ptr_array_add(names, g_build_filename(path, name, NULL));
    if (names->len == 0)
        return error_set(error, ERROR_INVALID, "%s contains no .json, .yaml or .yml file", path);
    g_ptr_array_sort(names, compare_strings);
    for (guint i = 0; i < names->len; i++)
        if (!add_file(manifests, files, g_ptr_array_index(names, i), error)) return false;
    return true;
}

/* ---------------------------------------------------------------- several files */

static const char *supervisor_of(const cJSON *object)
{
    const char *name = json_string(object, "supervisor");
    return name != NULL ? name : "default";
}

static cJSON *children_of(const cJSON *manifest)
{
    cJSON *children = json_member(manifest, "children");
    return cJSON_IsArray(children) ? children : NULL;
}

/* The first manifest before `end` (NULL: of all) that is for this supervisor and names it; NULL:
 * there is none. */
static cJSON *find_manifest(const cJSON *manifests, const char *supervisor, const cJSON *end)
{
    cJSON *manifest = manifests->child;
    for (; manifest != NULL && manifest != end; manifest = manifest->next) {
        bool names_it = json_member(manifest, "supervisor") != NULL;
        if (names_it && strcmp(supervisor_of(manifest), supervisor) == 0 &&
            children_of(manifest) != NULL) {
            return manifest;
        }
    }
    return NULL;
}

/* The joined manifest must have one update policy and stay within the limit. */
static bool may_join(const cJSON *to, const cJSON *from)
{
    const cJSON *policy = json_member(to, "update"), *other = json_member(from, "update");
    if (policy != NULL && other != NULL && !cJSON_Compare(policy, other, true)) return false;
    double count = 0;
    const cJSON *const both[] = {children_of(to), children_of(from)};
    for (size_t i = 0; i < G_N_ELEMENTS(both); i++) {
        JSON_EACH (child, both[i]) {
            const cJSON *copies = json_member(child, "count");
            count += cJSON_IsNumber(copies) ? copies->valuedouble : 1;
        }
    }
    return count <= LIMIT_MANIFEST_CHILDREN;
}

static void move_child(cJSON *from, cJSON *child, cJSON *to)
{
    cJSON_AddItemToArray(children_of(to), cJSON_DetachItemViaPointer(children_of(from), child));
}

/* Settings that both have must be the same. */
static bool move_settings(cJSON *to, cJSON *from, GError **error)
{
    for (cJSON *item = from->child, *next = NULL; item != NULL; item = next) {
        next = item->next;
        const cJSON *there = json_member(to, item->string);
        if (strcmp(item->string, "children") == 0) continue;
        if (there == NULL) {
            cJSON_AddItemToObject(to, item->string, cJSON_DetachItemViaPointer(from, item));
        } else if (!cJSON_Compare(there, item, true)) {
            return error_set(error, ERROR_INVALID,
                             "two manifests of supervisor '%s' have different values for '%s'",
                             supervisor_of(to), item->string);
        }
    }
    return true;
}

bool manifests_join(cJSON *manifests, GHashTable *files, GError **error)
{
    cJSON *loose = loose_manifest(manifests);
    for (cJSON *manifest = manifests->child, *next = NULL; manifest != NULL; manifest = next) {
        next = manifest->next;
        cJSON *first = find_manifest(manifests, supervisor_of(manifest), manifest);
        if (manifest == loose || first == NULL || children_of(manifest) == NULL) continue;
        if (!may_join(first, manifest)) continue;
        if (!move_settings(first, manifest, error)) return false;
        for (cJSON *child = children_of(manifest)->child; child != NULL;
             child = children_of(manifest)->child) {
            if (!g_hash_table_contains(files, child))
                g_hash_table_insert(files, child, g_strdup(g_hash_table_lookup(files, manifest)));
            move_child(manifest, child, first);
        }
        g_hash_table_remove(files, manifest);
        cJSON_Delete(cJSON_DetachItemViaPointer(manifests, manifest));
    }
    if (loose == NULL) return true;
    for (cJSON *child = children_of(loose)->child, *next = NULL; child != NULL; child = next) {
        next = child->next;
        cJSON *first = find_manifest(manifests, supervisor_of(child), NULL);
        if (first != NULL) move_child(loose, child, first);
    }
    if (children_of(loose)->child == NULL)
        cJSON_Delete(cJSON_DetachItemViaPointer(manifests, loose));
    return true;
}

/* ---------------------------------------------------------------- locating an error */

#define FILES_NAMED 3

static const char *file_of(GHashTable *files, const cJSON *manifest, const cJSON *child)
{
    const char *file = g_hash_table_lookup(files, child);
    return file != NULL ? file : g_hash_table_lookup(files, manifest);
}

/* "a.yaml, b.yaml": all that something in the manifest comes from. */
static char *files_text(const cJSON *manifest, GHashTable *files)
{
    g_autoptr(GHashTable) seen = g_hash_table_new(g_str_hash, g_str_equal);
    GString *text = g_string_new(g_hash_table_lookup(files, manifest));
    if (text->len > 0) g_hash_table_add(seen, g_hash_table_lookup(files, manifest));
    JSON_EACH (child, json_member(manifest, "children")) {
        char *file = g_hash_table_lookup(files, child);
        if (file == NULL || !g_hash_table_add(seen, file)) continue;
        if (g_hash_table_size(seen) > FILES_NAMED) continue;
        g_string_append_printf(text, "%s%s", text->len > 0 ? ", " : "", file);
    }
    if (g_hash_table_size(seen) > FILES_NAMED)
        g_string_append_printf(text, " and %u more", g_hash_table_size(seen) - FILES_NAMED);
    return g_string_free(text, FALSE);
}

/* Identifies a child by its name, or else by its position in its file. */
static char *child_text(const cJSON *manifest, GHashTable *files, const cJSON *child)
{
    const char *file = file_of(files, manifest, child);
    const char *name = json_string(child, "name");
    if (name != NULL) return g_strdup_printf("%s: child '%s'", file, name);
    unsigned place = 1;
    JSON_EACH (other, json_member(manifest, "children")) {
        if (other == child) break;
        place += strcmp(file_of(files, manifest, other), file) == 0;
    }
    return g_strdup_printf("%s: child %u", file, place);
}

char *manifest_place(const cJSON *manifest, GHashTable *files, const char **field)
{
    static const char list[] = "/children/";
    const cJSON *children = json_member(manifest, "children");
    if (*field != NULL && g_str_has_prefix(*field, list)) {
        char *end = NULL;
        guint64 position = g_ascii_strtoull(*field + strlen(list), &end, 10);
        const cJSON *child = cJSON_GetArrayItem(children, (int)MIN(position, G_MAXINT));
        if (child != NULL) {
            *field = end;
            return child_text(manifest, files, child);
        }
    }
    return files_text(manifest, files);
}
