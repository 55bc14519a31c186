#include "http/handling/list.h"

#include "http/core/request_input.h"
#include "http/core/response.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"

void list_init(struct list *list, struct request *request)
{
    *list = (struct list){.request = request, .text = g_string_sized_new(4096), .limit = SIZE_MAX};
    g_string_append(list->text, "{\"items\":[");
}

bool list_open(struct list *list, struct request *request)
{
    const char *cursor = request_parameter(request, "cursor");
    bool has_cursor = cursor != NULL && *cursor != '\0';
    uint64_t limit = LIMIT_LIST_DEFAULT;

    if (!request_number(request, "limit", 1, LIMIT_LIST_MAX, &limit)) return false;
    char *after = has_cursor ? cursor_decode(cursor) : NULL;
    if (has_cursor && after == NULL) {
        return response_problem(request, FAULT_INVALID, "/cursor",
                                "query parameter 'cursor' must be the next_cursor value from a "
                                "previous page of this list");
    }
    list_init(list, request);
    list->limit = (size_t)limit;
    list->after = after;
    return true;
}

void list_set_key(struct list *list, const char *key, const char *name)
{
    g_string_printf(list->text, "{\"name\":\"%s\",\"%s\":[", name, key);
}

bool list_has_capacity(struct list *list)
{
    list->more = list->count == list->limit || list->text->len >= LIST_PAGE_BYTES;
    return !list->more;
}

void list_add(struct list *list, const char *name, char *text)
{
    g_assert(list->count < list->limit);
    if (list->count > 0) g_string_append_c(list->text, ',');
    g_string_append(list->text, text);
    g_free(text);
    g_free(list->last);
    list->last = g_strdup(name);
    list->count++;
}

void list_add_message(struct list *list, const char *name, const ProtobufCMessage *message)
{
    list_add(list, name, json_encode_text(message, NULL));
}

void list_end_early(struct list *list)
{
    g_free(list->last);
    list->last = g_strdup(list->after);
    list->more = true;
}

void list_clear(struct list *list)
{
    if (list->text != NULL) g_string_free(list->text, TRUE);
    g_free(list->after);
    g_free(list->last);
    *list = (struct list){.text = NULL};
}

void list_respond(struct list *list)
{
    GString *text = list->text;

    g_string_append(text, "],\"next_cursor\":");
    if (list->more && list->last != NULL) {
        g_autofree char *cursor = cursor_encode(list->last);
        g_string_append_printf(text, "\"%s\"}", cursor);
    } else {
        g_string_append(text, "null}");
    }
    response_json(list->request, MHD_HTTP_OK, g_string_free(g_steal_pointer(&list->text), FALSE));
    list_clear(list);
}

void list_advance(struct list *list, const char *name)
{
    g_free(list->after);
    list->after = g_strdup(name);
}

/* ------------------------------------------------------------------ in slices */

static void list_free(void *list)
{
    list_clear(list);
    g_free(list);
}

void list_respond_data(struct request *request)
{
    list_respond(request->data);
}

void list_run(struct request *request, slices_step *step)
{
    struct list list;
    if (!list_open(&list, request)) return;
    request_set_data(request, g_memdup2(&list, sizeof list), list_free);
    request->response.shown_index = request_state_index(request);
    slices_run(request, step, list_respond_data);
}
