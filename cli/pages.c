#include "cli/pages.h"
#include <glib.h>
#include <string.h>

const cJSON *pages_items(const struct api_response *response)
{
    return json_member(response->json, "items");
}

/* Moves the next page's items to the end of `whole`, and its cursor over. */
static void append_page(cJSON *whole, cJSON *page, const char *key)
{
    cJSON *items = json_member(whole, key);
    cJSON *more = json_member(page, key);
    for (cJSON *item; (item = cJSON_DetachItemFromArray(more, 0)) != NULL;)
        cJSON_AddItemToArray(items, item);
    cJSON *cursor = cJSON_DetachItemFromObjectCaseSensitive(page, "next_cursor");
    json_put(whole, "next_cursor", cursor == NULL ? cJSON_CreateNull() : cursor);
}

static bool get(struct api *api, const char *path, const char *key, uint64_t index,
                uint64_t wait_ms, struct api_response *response)
{
    const char *separator = strchr(path, '?') == NULL ? "?" : "&";
    GString *first = g_string_new(path);
    g_string_append_printf(first, "%slimit=1000", separator);
    if (index > 0) {
        g_string_append_printf(first, "&index=%" G_GUINT64_FORMAT "&wait_ms=%" G_GUINT64_FORMAT,
                               index, wait_ms);
    }
    g_autofree char *query = g_string_free(first, FALSE);
    struct api_request request = {
        .method = "GET", .path = query, .wait_ms = index > 0 ? wait_ms : 0};
    bool merged = false;
    if (!api_send(api, &request, response)) return false;
    for (const char *cursor = json_string(response->json, "next_cursor"); cursor != NULL;
         cursor = json_string(response->json, "next_cursor")) {
        g_autofree char *place = url_encode(cursor);
        g_autofree char *next = g_strconcat(path, separator, "limit=1000&cursor=", place, NULL);
        struct api_response page = {0};
        if (!api_get(api, next, &page)) {
            api_response_clear(response);
            *response = page;
            return false;
        }
        append_page(response->json, page.json, key);
        api_response_clear(&page);
        merged = true;
    }
    if (merged) {
        g_free(response->body);
        response->body = cJSON_PrintUnformatted(response->json);
        response->size = strlen(response->body);
    }
    return true;
}

bool pages_get(struct api *api, const char *path, uint64_t index, uint64_t wait_ms,
               struct api_response *response)
{
    return get(api, path, "items", index, wait_ms, response);
}

bool pages_get_under(struct api *api, const char *path, const char *key,
                     struct api_response *response)
{
    return get(api, path, key, 0, 0, response);
}

void pages_filter(struct api_response *response, bool (*keep)(const cJSON *item))
{
    cJSON *items = json_member(response->json, "items");
    for (cJSON *item = cJSON_GetArrayItem(items, 0), *next = NULL; item != NULL; item = next) {
        next = item->next;
        if (!keep(item)) cJSON_Delete(cJSON_DetachItemViaPointer(items, item));
    }
    g_free(response->body);
    response->body = cJSON_PrintUnformatted(response->json);
}
