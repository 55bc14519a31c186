#include "cli/pages.h"
#include <glib.h>
#include <inttypes.h>
#include <string.h>

cJSON *page_items(const cJSON *page, const char *key)
{
    cJSON *items = json_member(page, key != NULL ? key : "items");
    return cJSON_IsArray(items) ? items : NULL;
}

const char *page_cursor(const cJSON *page)
{
    return json_string(page, "next_cursor");
}

static bool visit_page(struct api_response *response, const struct pages_query *query,
                       pages_visitor *visit, void *data)
{
    if (response->exit_code != EXIT_DONE) return false;
    cJSON *items = page_items(response->json, query->key);
    if (items == NULL) {
        api_reject_body(response, "", "it is not a list");
        return false;
    }
    JSON_EACH (json, items) {
        void *item = api_decode_part(response, query->type, json);
        if (item == NULL) return false;
        visit(item, json, data);
    }
    return true;
}

size_t pages_each(struct api *api, const struct pages_query *query, pages_visitor *visit,
                  void *data, struct api_response *response)
{
    const char *separator = strchr(query->path, '?') == NULL ? "?" : "&";
    g_autoptr(GString) path = g_string_new(NULL);
    g_string_printf(path, "%s%slimit=1000", query->path, separator);
    size_t common_size = path->len;
    struct api_request request = {.method = "GET"};
    if (query->index > 0) {
        g_string_append_printf(path, "&index=%" PRIu64 "&wait_ms=%" PRIu64, query->index,
                               query->wait_ms);
        request.wait_ms = query->wait_ms;
    }
    request.path = path->str;
    api_send(api, &request, response);
    uint64_t first_index = response->index;
    for (size_t count = 1;; count++) {
        if (!visit_page(response, query, visit, data)) return 0;
        const char *cursor = page_cursor(response->json);
        if (cursor == NULL) {
            response->index = first_index;
            return count;
        }
        g_autofree char *encoded = url_encode(cursor);
        g_string_truncate(path, common_size);
        g_string_append_printf(path, "&cursor=%s", encoded);
        api_get(api, path->str, response);
    }
}

static void collect(void *item, cJSON *json, void *items)
{
    (void)json;
    g_ptr_array_add(items, item);
}

GPtrArray *pages_get(struct api *api, const char *path, const ProtobufCMessageDescriptor *type,
                     struct api_response *response)
{
    g_autoptr(GPtrArray) items = g_ptr_array_new_with_free_func(message_free);
    const struct pages_query query = {.path = path, .type = type};
    if (pages_each(api, &query, collect, items, response) == 0) return NULL;
    return g_steal_pointer(&items);
}

GPtrArray *page_decode(struct api_response *response, const ProtobufCMessageDescriptor *type)
{
    g_autoptr(GPtrArray) items = g_ptr_array_new_with_free_func(message_free);
    const struct pages_query query = {.type = type};
    if (!visit_page(response, &query, collect, items)) return NULL;
    return g_steal_pointer(&items);
}
