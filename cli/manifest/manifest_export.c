#include "cli/manifest/manifest_export.h"
#include "cli/resource.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include <string.h>

/* NULL for a service without one, and for a child. */
static const cJSON *policy_of(const cJSON *object)
{
    const cJSON *update = json_member(object, "update");
    return cJSON_IsObject(update) ? update : NULL;
}

static cJSON *entry_new(const cJSON *service, const cJSON *spec)
{
    cJSON *entry = cJSON_Duplicate(spec, true);
    cJSON_DeleteItemFromObjectCaseSensitive(entry, "service");
    if (service == NULL) return entry;
    if (json_true(service, "per_node"))
        cJSON_AddStringToObject(entry, "count", COUNT_PER_NODE_TEXT);
    else cJSON_AddNumberToObject(entry, "count", json_number(service, "count"));
    if (json_true(service, "start_first") != json_true(policy_of(service), "start_first"))
        cJSON_AddBoolToObject(entry, "start_first", json_true(service, "start_first"));
    return entry;
}

cJSON *manifest_export(const cJSON *service, const cJSON *spec)
{
    if (policy_of(service) == NULL) return entry_new(service, spec);
    /* It does not name the supervisor, because that would reset the supervisor's settings. */
    cJSON *manifest = cJSON_CreateObject();
    json_put(manifest, "update", cJSON_Duplicate(policy_of(service), true));
    cJSON_AddItemToArray(cJSON_AddArrayToObject(manifest, "children"), entry_new(service, spec));
    return manifest;
}

/* ---------------------------------------------------------------- a supervisor */

/* A service or a child that is no replica. */
struct entry {
    const cJSON *object;
    bool is_service;
    unsigned rank; /* in the supervisor's order; 0 if that does not matter */
};

/* A manifest that is being filled. */
struct part {
    cJSON *manifest;
    double size; /* in children */
};

/* A manifest with a supervisor's settings, under the names that they have there. */
static cJSON *manifest_new(const cJSON *supervisor, const cJSON *policy)
{
    const ProtobufCMessageDescriptor *settings = &brood__supervisor_spec__descriptor;
    cJSON *manifest = cJSON_CreateObject();
    cJSON_AddStringToObject(manifest, "supervisor", json_string(supervisor, "name"));
    for (size_t i = 0; i < settings->n_fields; i++) {
        const char *field = settings->fields[i].name;
        const cJSON *value = json_member(supervisor, field);
        if (value != NULL && !cJSON_IsNull(value) && strcmp(field, "name") != 0)
            cJSON_AddItemToObject(manifest, field, cJSON_Duplicate(value, true));
    }
    /* Without the null, manifests_join would give it the policy of another manifest. */
    json_put(manifest, "update",
             policy != NULL ? cJSON_Duplicate(policy, true) : cJSON_CreateNull());
    cJSON_AddArrayToObject(manifest, "children");
    return manifest;
}

static struct part *part_for(GArray *parts, const cJSON *supervisor, const cJSON *policy,
                             double size)
{
    for (guint i = 0; i < parts->len; i++) {
        struct part *part = &g_array_index(parts, struct part, i);
        const cJSON *there = policy_of(part->manifest);
        if ((there == policy || cJSON_Compare(there, policy, true)) &&
            part->size + size <= LIMIT_MANIFEST_CHILDREN)
            return part;
    }
    struct part part = {.manifest = manifest_new(supervisor, policy)};
    g_array_append_val(parts, part);
    return &g_array_index(parts, struct part, parts->len - 1);
}

static bool belongs_to(const cJSON *object, const cJSON *supervisor)
{
    return json_is(json_member(object, "spec"), "supervisor", json_string(supervisor, "name"));
}

static int compare_entries(const void *a, const void *b)
{
    const struct entry *left = a, *right = b;
    if (left->rank != right->rank) return left->rank < right->rank ? -1 : 1;
    return g_strcmp0(json_string(left->object, "name"), json_string(right->object, "name"));
}

/* struct entry, in the order in which the supervisor restarts them. A service has the place of its
 * first replica. */
static GArray *list_entries(const cJSON *supervisor, const cJSON *services, const cJSON *children)
{
    GArray *entries = g_array_new(FALSE, FALSE, sizeof(struct entry));
    g_autoptr(GHashTable) ranks = g_hash_table_new(g_str_hash, g_str_equal);
    const cJSON *item = NULL;
    unsigned count = 0;
    cJSON_ArrayForEach(item, json_member(supervisor, "order"))
        g_hash_table_insert(ranks, item->valuestring, GUINT_TO_POINTER(++count));
    cJSON_ArrayForEach(item, children)
    {
        if (!belongs_to(item, supervisor)) continue;
        void *rank = g_hash_table_lookup(ranks, json_string_or_empty(item, "name"));
        const char *service = replica_service(item);
        struct entry entry = {item, false, GPOINTER_TO_UINT(rank)};
        if (service == NULL) g_array_append_val(entries, entry);
        else if (!g_hash_table_contains(ranks, service))
            g_hash_table_insert(ranks, (char *)service, rank);
    }
    cJSON_ArrayForEach(item, services)
    {
        void *rank = g_hash_table_lookup(ranks, json_string_or_empty(item, "name"));
        struct entry entry = {item, true, GPOINTER_TO_UINT(rank)};
        if (belongs_to(item, supervisor)) g_array_append_val(entries, entry);
    }
    g_array_sort(entries, compare_entries);
    return entries;
}

void manifest_export_supervisor(cJSON *manifests, const cJSON *supervisor, const cJSON *services,
                                const cJSON *children)
{
    g_autoptr(GArray) entries = list_entries(supervisor, services, children);
    g_autoptr(GArray) parts = g_array_new(FALSE, FALSE, sizeof(struct part));
    if (entries->len == 0) part_for(parts, supervisor, NULL, 0);
    for (guint i = 0; i < entries->len; i++) {
        const struct entry *entry = &g_array_index(entries, struct entry, i);
        const cJSON *service = entry->is_service ? entry->object : NULL;
        double size = service != NULL ? MAX(json_number(service, "count"), 1) : 1;
        struct part *part = part_for(parts, supervisor, policy_of(service), size);
        part->size += size;
        cJSON_AddItemToArray(json_member(part->manifest, "children"),
                             entry_new(service, json_member(entry->object, "spec")));
    }
    for (guint i = 0; i < parts->len; i++) {
        cJSON *manifest = g_array_index(parts, struct part, i).manifest;
        if (parts->len == 1 && policy_of(manifest) == NULL)
            cJSON_DeleteItemFromObjectCaseSensitive(manifest, "update");
        cJSON_AddItemToArray(manifests, manifest);
    }
}
