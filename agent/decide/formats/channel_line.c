#include "agent/decide/formats/channel_line.h"
#include "lib/model/json/json.h"
#include <string.h>

#define ENVELOPE_DEPTH 1
#define ID_MAX 9007199254740992.0 /* 2^53: exact in every JSON parser */

static bool read_value(struct json_text whole, const char *key, struct json_text *value,
                       struct fault *fault)
{
    *value = (struct json_text){NULL, 0};
    if (!json_text_member(whole, key, value)) return true;
    if (value->size <= LIMIT_MESSAGE_BYTES) return true;
    return fault_set(fault, FAULT_TOO_LARGE, "", "'%s' exceeds the limit of %u bytes", key,
                     LIMIT_MESSAGE_BYTES);
}

bool channel_line_parse(const char *text, size_t size, struct channel_line *line,
                        struct fault *fault)
{
    *line = (struct channel_line){.whole = {text, size}};
    cJSON *tree = json_parse_within(text, size, LIMIT_JSON_DEPTH + ENVELOPE_DEPTH, fault);
    if (tree == NULL) return false;
    const char *type = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(tree, "type"));
    const cJSON *id = cJSON_GetObjectItemCaseSensitive(tree, "id");
    bool good = cJSON_IsObject(tree) && type != NULL && strlen(type) < sizeof line->type;
    if (good) g_strlcpy(line->type, type, sizeof line->type);
    if (cJSON_IsNumber(id) && id->valuedouble >= 1 && id->valuedouble < ID_MAX)
        line->id = (uint64_t)id->valuedouble;
    cJSON_Delete(tree);
    if (!good)
        return fault_set(fault, FAULT_INVALID, "/type",
                         "expected a JSON object with a 'type' field");
    struct json_text whole = {text, size};
    return read_value(whole, "body", &line->body, fault) &&
           read_value(whole, "state", &line->state, fault);
}

GBytes *channel_line_make(const char *type, uint64_t id, const char *key, struct json_text value)
{
    GString *line = g_string_sized_new(value.size + 96);
    g_string_append_printf(line, "{\"type\":\"%s\"", type);
    if (id != 0) g_string_append_printf(line, ",\"id\":%" G_GUINT64_FORMAT, id);
    if (key != NULL) {
        g_string_append_printf(line, ",\"%s\":", key);
        g_string_append_len(line, value.text, (gssize)value.size);
    }
    g_string_append(line, "}\n");
    return g_string_free_to_bytes(line);
}

void channel_reader_open(struct channel_reader *reader)
{
    *reader = (struct channel_reader){.rest = g_string_new(NULL)};
}

void channel_reader_close(struct channel_reader *reader)
{
    if (reader->rest != NULL) g_string_free(reader->rest, TRUE);
    reader->rest = NULL;
}

/* Part of a line, without its end. */
static void keep(struct channel_reader *reader, const char *bytes, size_t size)
{
    if (reader->skipping) return;
    if (reader->rest->len + size <= CHANNEL_LINE_BYTES) {
        g_string_append_len(reader->rest, bytes, (gssize)size);
        return;
    }
    reader->skipping = true;
    reader->skipped += 1;
    g_string_truncate(reader->rest, 0);
}

void channel_reader_feed(struct channel_reader *reader, const char *bytes, size_t size,
                         bool (*handle_line)(const char *text, size_t size, void *data), void *data)
{
    const char *end = bytes + size;
    while (bytes < end) {
        const char *newline = memchr(bytes, '\n', (size_t)(end - bytes));
        keep(reader, bytes, (size_t)((newline != NULL ? newline : end) - bytes));
        if (newline == NULL) return;
        bytes = newline + 1;
        bool wanted = !reader->skipping && reader->rest->len > 0;
        reader->skipping = false;
        bool may_continue = !wanted || handle_line(reader->rest->str, reader->rest->len, data);
        g_string_truncate(reader->rest, 0);
        if (!may_continue) return;
    }
}
