#include "lib/model/manifest/documents.h"
#include "lib/base/error.h"
#include "lib/model/json/json.h"
#include "lib/model/json/yaml.h"
#include "lib/model/manifest/manifest_vars.h"
#include "lib/model/manifest/replica.h"
#include <string.h>

/* Gathering compares each document with the others, so a request may have only so many objects. */
#define GATHERED_OBJECTS_MAX 5000

const struct reader_shape *document_shape(const cJSON *document)
{
    if (json_member(document, "manifests") != NULL) return &reader_manifests;
    if (json_member(document, "children") != NULL || json_member(document, "services") != NULL)
        return &reader_manifest;
    bool is_entry =
        json_member(document, "command") != NULL || json_member(document, "name") != NULL;
    return is_entry ? &reader_entry : &reader_manifest;
}

/* The manifest that gathers the children without one of their own; NULL: there are none. */
static cJSON *loose_manifest(const cJSON *manifests)
{
    JSON_EACH (manifest, manifests) {
        const cJSON *only = manifest->child;
        if (cJSON_IsArray(only) && only->next == NULL && strcmp(only->string, "children") == 0)
            return manifest;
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
    static const char *const keys[] = {"count", "update"};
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
    if (list->child != NULL)
        return error_set(error, ERROR_INVALID, "every list item must be an object");
    return true;
}

bool manifests_add(cJSON *manifests, cJSON *document, GError **error)
{
    g_autoptr(cJSON) content = unwrap(document);
    if (cJSON_IsArray(content)) return add_list(manifests, content, error);
    if (!cJSON_IsObject(content))
        return error_set(error, ERROR_INVALID,
                         "the document must be an object or a list in YAML or JSON; "
                         "for other formats, see 'brood import --help'");
    reader_drop_extensions(content);
    cJSON *children = json_member(content, "children");
    if (cJSON_GetArraySize(content) == 1 && cJSON_IsArray(children))
        return add_list(manifests, children, error);
    /* A Compose file gets more useful errors as a manifest than as a child. */
    bool is_child = children == NULL && json_member(content, "services") == NULL;
    cJSON *list = manifests;
    if (is_child) list = loose_children(manifests);
    return cJSON_AddItemToArray(list, g_steal_pointer(&content));
}

/* ---------------------------------------------------------------- several files */

static const char *supervisor_of(const cJSON *object)
{
    const char *name = json_string(object, "application");
    return name != NULL ? name : "default";
}

static cJSON *children_of(const cJSON *manifest)
{
    cJSON *children = json_member(manifest, "children");
    return cJSON_IsArray(children) ? children : NULL;
}

/* The first manifest before `end` (NULL: of all) that is for this application and names it; NULL:
 * there is none. */
static cJSON *find_manifest(const cJSON *manifests, const char *application, const cJSON *end)
{
    cJSON *manifest = manifests->child;
    for (; manifest != NULL && manifest != end; manifest = manifest->next) {
        bool names_it = json_member(manifest, "application") != NULL;
        if (names_it && strcmp(supervisor_of(manifest), application) == 0 &&
            children_of(manifest) != NULL) {
            return manifest;
        }
    }
    return NULL;
}

/* Settings have not been validated yet. A valid one is small and flat, so no other is compared. */
static bool is_same_setting(const cJSON *a, const cJSON *b)
{
    unsigned count = 0;
    JSON_EACH (item, a) {
        count++;
        if (item->child != NULL || count > brood__update_policy__descriptor.n_fields) return false;
    }
    return cJSON_Compare(a, b, true);
}

/* The joined manifest must stay within the limit, and must not extend an update policy to the
 * entries of a manifest that has another one, or none. */
static bool may_join(const cJSON *to, const cJSON *from)
{
    const cJSON *policy = json_member(to, "update"), *other = json_member(from, "update");
    if ((policy == NULL) != (other == NULL)) return false;
    if (policy != NULL && !is_same_setting(policy, other)) return false;
    double count = 0;
    const cJSON *const both[] = {children_of(to), children_of(from)};
    for (size_t i = 0; i < G_N_ELEMENTS(both); i++) {
        JSON_EACH (child, both[i]) {
            const cJSON *copies = json_member(child, "count");
            count += cJSON_IsNumber(copies) ? MAX(copies->valuedouble, 0) : 1;
            if (count > LIMIT_MANIFEST_CHILDREN) return false;
        }
    }
    return true;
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
        } else if (!is_same_setting(there, item)) {
            return error_set(error, ERROR_INVALID,
                             "two manifests of application '%s' have different values for '%s'",
                             supervisor_of(to), item->string);
        }
    }
    return true;
}

bool manifests_join(cJSON *manifests, GError **error)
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
            move_child(manifest, child, first);
        }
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

/* ---------------------------------------------------------------- a request */

static size_t count_objects(const cJSON *value)
{
    size_t count = cJSON_IsObject(value) && value->string == NULL;
    JSON_EACH (item, value)
        count += count_objects(item);
    return count;
}

/* Returns the only document, or else all of them as {"manifests": [...]}. */
static cJSON *parse_yaml(const char *text, size_t size, bool may_gather, GError **error)
{
    g_autoptr(cJSON) documents = yaml_parse_source(text, size, 1, error),
                     body = cJSON_CreateObject();
    if (documents == NULL) return NULL;
    if (cJSON_GetArraySize(documents) == 1 && cJSON_IsObject(documents->child))
        return cJSON_DetachItemFromArray(documents, 0);
    if (!may_gather) {
        error_set(error, ERROR_INVALID, "expected one object");
        return NULL;
    }
    if (documents->child == NULL || count_objects(documents) > GATHERED_OBJECTS_MAX) {
        error_set(error, ERROR_INVALID, "expected 1 to %d objects", GATHERED_OBJECTS_MAX);
        return NULL;
    }
    cJSON *manifests = cJSON_AddArrayToObject(body, "manifests");
    while (documents->child != NULL)
        if (!manifests_add(manifests, cJSON_DetachItemFromArray(documents, 0), error)) return NULL;
    return g_steal_pointer(&body);
}

static bool fill_defaults(cJSON *body, GArray *diagnostics)
{
    g_autoptr(cJSON) vars = cJSON_CreateObject();
    struct fault fault;
    JSON_EACH (manifest, json_member(body, "manifests")) {
        if (manifest_vars_declare(vars, manifest, &fault)) continue;
        diagnostics_add(diagnostics, manifest, &fault);
        return false;
    }
    bool good = manifest_vars_declare(vars, body, &fault);
    if (good) good = manifest_vars_set(vars, NULL, &fault);
    if (good) manifest_vars_fill(vars, body, diagnostics);
    else diagnostics_add(diagnostics, body, &fault);
    return good;
}

cJSON *document_read(const char *text, size_t size, bool is_yaml, const struct reader_shape *shape,
                     GArray *diagnostics)
{
    struct fault fault;
    g_autoptr(GError) error = NULL;
    g_autoptr(cJSON) body = NULL;
    if (is_yaml) body = parse_yaml(text, size, shape == NULL, &error);
    else body = json_parse_source(text, size, 1, &fault);
    if (body != NULL) {
        if (is_yaml) {
            if (!fill_defaults(body, diagnostics)) return NULL;
        }
        reader_convert(body, shape ?: document_shape(body), diagnostics);
        bool is_gathered = json_line(body) == 0;
        if (!is_gathered || diagnostics->len > 0) return g_steal_pointer(&body);
        if (manifests_join(json_member(body, "manifests"), &error)) return g_steal_pointer(&body);
    }
    if (error != NULL) fault_set(&fault, FAULT_INVALID, "", "invalid YAML: %s", error->message);
    diagnostics_add(diagnostics, NULL, &fault);
    return NULL;
}
