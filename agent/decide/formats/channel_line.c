#include "agent/decide/formats/channel_line.h"
#include "lib/model/json/json.h"
#include <string.h>

#define ID_MAX 9007199254740992.0 /* 2^53: exact in every JSON parser */
#define TOKEN_BYTES 32            /* of a string or number in an outline */

/* Returns 0 for anything but a positive number. Some libraries write every number with a fraction
 * or an exponent. */
static uint64_t read_number(struct json_text text)
{
    char digits[TOKEN_BYTES] = "";
    if (text.size >= sizeof digits) return 0;
    double number = g_ascii_strtod(memcpy(digits, text.text, text.size), NULL);
    return number >= 1 && number < ID_MAX ? (uint64_t)number : 0;
}

static void read_alarm(struct channel_line *line)
{
    struct json_text text;
    line->has_alarm = json_text_member(line->whole, "alarm_at", &text);
    if (!line->has_alarm) return;
    bool is_null = text.text[0] == 'n';
    line->alarm_at_ms = read_number(text);
    line->alarm_is_invalid = line->alarm_at_ms == 0 && !is_null;
}

bool channel_line_parse(const char *text, size_t size, struct channel_line *line,
                        struct fault *fault)
{
    struct json_text whole = {text, size}, type, id;
    *line = (struct channel_line){.whole = whole};
    if (!json_check(text, size, fault)) return false;
    if (!json_text_member(whole, "type", &type))
        return fault_set(fault, FAULT_INVALID, "/type",
                         "expected a JSON object with a 'type' field");
    if (!json_text_plain_string(type, &type))
        return fault_set(fault, FAULT_INVALID, "/type", "'type' must be a string without escapes");
    if (type.size >= sizeof line->type)
        return fault_set(fault, FAULT_INVALID, "/type", "'type' is too long");
    memcpy(line->type, type.text, type.size);
    if (json_text_member(whole, "id", &id)) line->id = read_number(id);
    json_text_member(whole, "body", &line->body);
    json_text_member(whole, "state", &line->state);
    read_alarm(line);
    line->too_large = line->body.size > LIMIT_MESSAGE_BYTES || line->state.size > LIMIT_STATE_BYTES;
    return true;
}

/* Whether the text contains `word`, or is partial and breaks off in it. */
static bool mentions(const char *text, size_t size, const char *word, bool is_partial)
{
    if (memmem(text, size, word, strlen(word)) != NULL) return true;
    if (!is_partial) return false;
    for (size_t part = MIN(size, strlen(word)); part > 0; part--)
        if (memcmp(text + size - part, word, part) == 0) return true;
    return false;
}

bool channel_text_mentions_state(const char *text, size_t size, bool is_partial)
{
    return mentions(text, size, "\"state\"", is_partial) ||
           mentions(text, size, "\"alarm_at\"", is_partial);
}

bool channel_id_is_idempotent(uint64_t id)
{
    return id % 2 == 1;
}

GBytes *channel_line_make(const char *type, uint64_t id, const char *key, struct json_text value)
{
    GString *line = g_string_sized_new(value.size + 96);
    char member[32] = "\"";
    if (id != 0) g_snprintf(member, sizeof member, "\",\"id\":%" G_GUINT64_FORMAT, id);
    g_string_append(line, "{\"type\":\"");
    g_string_append(line, type);
    g_string_append(line, member);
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

static void add_to_outline(struct channel_reader *reader, const char *bytes, size_t size)
{
    for (size_t i = 0; i < size && reader->rest->len < CHANNEL_LINE_BYTES; i++) {
        char c = bytes[i];
        bool in_escape = reader->escaped || c == '\\';
        reader->escaped = !reader->escaped && c == '\\';
        if (in_escape || !g_ascii_isgraph(c)) continue;
        if (c == '"') reader->quoted = !reader->quoted;
        bool delimits = c == '"' || (!reader->quoted && strchr("{}[]:,", c) != NULL);
        reader->token_size = delimits ? 0 : reader->token_size + 1;
        if (delimits && (c == '}' || c == ']')) reader->depth--;
        if (reader->depth <= 1 && reader->token_size <= TOKEN_BYTES)
            g_string_append_c(reader->rest, c);
        if (delimits && (c == '{' || c == '[')) reader->depth++;
    }
}

/* Part of a line, without its end. */
static void keep(struct channel_reader *reader, const char *bytes, size_t size)
{
    if (!reader->too_long && reader->rest->len + size > CHANNEL_LINE_BYTES) {
        g_autoptr(GString) begun = reader->rest;
        *reader = (struct channel_reader){.rest = g_string_new(NULL), .too_long = true};
        add_to_outline(reader, begun->str, begun->len);
    }
    if (reader->too_long) add_to_outline(reader, bytes, size);
    else g_string_append_len(reader->rest, bytes, (gssize)size);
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
        bool may_continue =
            reader->rest->len == 0 || handle_line(reader->rest->str, reader->rest->len, data);
        reader->too_long = false;
        g_string_truncate(reader->rest, 0);
        if (!may_continue) return;
    }
}
