#include "http/core/batch_format.h"

#include <string.h>

void batch_item_add_header(struct batch_item *item, const char *name, const char *value)
{
    g_assert(item->header_count < BATCH_HEADERS_MAX && *name != '\0');
    item->headers[item->header_count] = (struct batch_header){name, value};
    item->header_count++;
}

const char *batch_item_header(const struct batch_item *item, const char *name)
{
    for (size_t i = 0; i < item->header_count; i++)
        if (g_ascii_strcasecmp(item->headers[i].name, name) == 0) return item->headers[i].value;
    return NULL;
}

static void append_string(GString *output, const char *text)
{
    g_string_append_len(output, text, (gssize)strlen(text) + 1);
}

void batch_encode_item(GString *output, const struct batch_item *item)
{
    append_string(output, item->start);
    append_string(output, item->target);
    append_string(output, item->body);
    for (size_t i = 0; i < item->header_count; i++) {
        append_string(output, item->headers[i].name);
        append_string(output, item->headers[i].value);
    }
    append_string(output, "");
}

/* Returns NULL, and does not advance, if no complete string is left. */
static const char *read_string(const char **at, const char *end)
{
    const char *text = *at;
    const char *zero = memchr(text, '\0', (size_t)(end - text));
    if (zero == NULL) return NULL;
    *at = zero + 1;
    return text;
}

static bool read_item(const char **at, const char *end, struct batch_item *item)
{
    item->start = read_string(at, end);
    item->target = read_string(at, end);
    item->body = read_string(at, end);
    for (;;) {
        const char *name = read_string(at, end);
        if (name == NULL) return false;
        if (*name == '\0') return true;
        const char *value = read_string(at, end);
        if (value == NULL || item->header_count == BATCH_HEADERS_MAX) return false;
        batch_item_add_header(item, name, value);
    }
}

GArray *batch_decode(const char *bytes, size_t size)
{
    g_autoptr(GArray) items = g_array_new(FALSE, FALSE, sizeof(struct batch_item));
    const char *end = bytes + size;
    while (bytes < end) {
        struct batch_item item = {.header_count = 0};
        if (items->len == BATCH_ITEMS_MAX) return NULL;
        if (!read_item(&bytes, end, &item)) return NULL;
        g_array_append_val(items, item);
    }
    return g_steal_pointer(&items);
}
