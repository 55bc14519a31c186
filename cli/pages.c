#include "cli/pages.h"
#include <glib.h>
#include <string.h>

const cJSON *pages_items(const struct api_response *response)
{
    return json_member(response->json, "items");
}

bool pages_each(struct api *api, const char *path, uint64_t index, uint64_t wait_ms,
                pages_visitor *visit, void *data, struct api_response *response)
{
    const char *separator = strchr(path, '?') == NULL ? "?" : "&";
    g_autoptr(GString) query = g_string_new(NULL);
    g_string_printf(query, "%s%slimit=1000", path, separator);
    size_t common_size = query->len;
    if (index > 0) {
        g_string_append_printf(query, "&index=%" G_GUINT64_FORMAT "&wait_ms=%" G_GUINT64_FORMAT,
                               index, wait_ms);
    }
    struct api_request request = {
        .method = "GET", .path = query->str, .wait_ms = index > 0 ? wait_ms : 0};
    if (!api_send(api, &request, response)) return false;
    uint64_t first_index = response->index;
    for (;;) {
        visit(response->json, data);
        const char *cursor = json_string(response->json, "next_cursor");
        if (cursor == NULL) break;
        g_autofree char *place = url_encode(cursor);
        g_string_truncate(query, common_size);
        g_string_append_printf(query, "&cursor=%s", place);
        if (!api_get(api, query->str, response)) return false;
    }
    response->index = first_index;
    return true;
}

struct merge {
    const char *key;
    bool (*keep)(const cJSON *item);
    cJSON *items;
};

static void merge_page(cJSON *page, void *data)
{
    struct merge *merge = data;
    cJSON *items = json_member(page, merge->key);
    while (cJSON_GetArrayItem(items, 0) != NULL) {
        cJSON *item = cJSON_DetachItemFromArray(items, 0);
        if (merge->keep == NULL || merge->keep(item)) cJSON_AddItemToArray(merge->items, item);
        else cJSON_Delete(item);
    }
}

bool pages_get_under(struct api *api, const char *path, const char *key,
                     bool (*keep)(const cJSON *item), struct api_response *response)
{
    g_autoptr(cJSON) items = cJSON_CreateArray();
    struct merge merge = {key, keep, items};
    if (!pages_each(api, path, 0, 0, merge_page, &merge, response)) return false;
    if (json_member(response->json, key) == NULL) return true;
    cJSON_ReplaceItemInObjectCaseSensitive(response->json, key, g_steal_pointer(&items));
    g_free(response->body);
    response->body = cJSON_PrintUnformatted(response->json);
    response->size = strlen(response->body);
    return true;
}

bool pages_get(struct api *api, const char *path, struct api_response *response)
{
    return pages_get_under(api, path, "items", NULL, response);
}
