#include "agent/messages/decide/channel_line.h"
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

static bool is_text(struct json_text text, const char *wanted)
{
    return text.size == strlen(wanted) && memcmp(text.text, wanted, text.size) == 0;
}

static bool is_array_of_ids(struct json_text value)
{
    if (value.text[0] != '[') return false;
    for (size_t i = 1; i + 1 < value.size; i++)
        if (strchr("0123456789, \t\r", value.text[i]) == NULL) return false;
    return true;
}

struct parsing {
    GArray *lines;
    struct channel_line line; /* the current object */
    struct json_text type;
    struct fault *fault;
};

static void read_member(struct json_text key, struct json_text value, void *data)
{
    struct parsing *parsing = data;
    struct channel_line *line = &parsing->line;
    if (is_text(key, "type")) {
        parsing->type = value;
    } else if (is_text(key, "id")) {
        line->id = read_number(value);
    } else if (is_text(key, "passed_to")) {
        line->passed_to = read_number(value);
    } else if (is_text(key, "body")) {
        line->body = value;
    } else if (is_text(key, "state")) {
        line->state = value;
    } else if (is_text(key, "error")) {
        if (!is_text(value, "null")) line->error = value;
    } else if (is_text(key, "idempotency_key")) {
        line->has_idempotency_key = true;
    } else if (is_text(key, "timeout_ms")) {
        line->has_timeout = true;
        line->timeout_ms = read_number(value) <= LIMIT_CALL_MS ? read_number(value) : 0;
    } else if (is_text(key, "calls")) {
        if (is_array_of_ids(value)) line->calls = value;
        else line->is_invalid = true;
    } else if (is_text(key, "delete")) {
        line->deletes_key = is_text(value, "true");
        line->is_invalid |= !line->deletes_key && !is_text(value, "false");
    } else if (is_text(key, "alarm_at")) {
        line->has_alarm = true;
        line->alarm_at_ms = read_number(value);
        line->is_invalid |= line->alarm_at_ms == 0 && !is_text(value, "null");
    }
}

static bool end_object(struct json_text object, void *data)
{
    struct parsing *parsing = data;
    struct channel_line *line = &parsing->line;
    struct fault *fault = parsing->fault;
    struct json_text type;
    if (parsing->type.size == 0)
        return fault_set(fault, FAULT_INVALID, "/type",
                         "expected a JSON object with a 'type' field");
    if (!json_text_plain_string(parsing->type, &type))
        return fault_set(fault, FAULT_INVALID, "/type", "'type' must be a string without escapes");
    if (type.size >= sizeof line->type)
        return fault_set(fault, FAULT_INVALID, "/type", "'type' is too long");
    if (parsing->lines->len == CHANNEL_GROUP_MAX)
        return fault_set(fault, FAULT_TOO_LARGE, "", "a group has too many objects");
    memcpy(line->type, type.text, type.size);
    line->whole = object;
    line->too_large = line->body.size > LIMIT_MESSAGE_BYTES ||
                      line->state.size > LIMIT_STATE_BYTES || line->error.size > LIMIT_ERROR_BYTES;
    g_array_append_val(parsing->lines, *line);
    *parsing = (struct parsing){.lines = parsing->lines, .fault = fault};
    return true;
}

GArray *channel_line_parse(const char *text, size_t size, struct fault *fault)
{
    g_autoptr(GArray) lines = g_array_new(FALSE, FALSE, sizeof(struct channel_line));
    struct parsing parsing = {.lines = lines, .fault = fault};
    struct json_visitor visitor = {&parsing, read_member, end_object};
    return json_check_objects(text, size, &visitor, fault) ? g_steal_pointer(&lines) : NULL;
}

bool channel_calls_next(struct json_text *calls, uint64_t *id)
{
    size_t at = 0;
    while (at < calls->size && !g_ascii_isdigit(calls->text[at]))
        at++;
    if (at == calls->size) return false;
    char *end; /* at the latest, the closing bracket */
    *id = g_ascii_strtoull(calls->text + at, &end, 10);
    *calls = (struct json_text){end, calls->size - (size_t)(end - calls->text)};
    return true;
}

bool channel_error_is_transient(struct json_text error)
{
    struct json_text code;
    if (!json_text_member(error, "code", &code)) return false;
    return is_text(code, "\"exception\"") || is_text(code, "\"too_large\"");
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
    static const char *const words[] = {"\"state\"", "\"alarm_at\"", "\"send\"", "\"delete\""};
    if (is_partial && size > 0 && text[0] == '[') return true;
    for (size_t i = 0; i < G_N_ELEMENTS(words); i++)
        if (mentions(text, size, words[i], is_partial)) return true;
    return false;
}

bool channel_id_is_idempotent(uint64_t id)
{
    return id % 2 == 1;
}

/* Node.js 26, Bun and Deno split lines at U+2028 and U+2029, Python's splitlines also at U+0085,
 * and many readers at a carriage return. In valid JSON, the first three occur only in strings, and
 * the last only as white space. */
static void append_without_separators(GString *line, struct json_text value)
{
    static const struct {
        const char *raw, *replacement;
    } separators[] = {{"\xe2\x80\xa8", "\\u2028"},
                      {"\xe2\x80\xa9", "\\u2029"},
                      {"\xc2\x85", "\\u0085"},
                      {"\r", " "}};
    size_t copied = 0;
    for (size_t at = 0; at < value.size; at++) {
        char c = value.text[at];
        if (c != '\xe2' && c != '\xc2' && c != '\r') continue;
        for (size_t i = 0; i < G_N_ELEMENTS(separators); i++) {
            size_t size = strlen(separators[i].raw);
            if (size > value.size - at || memcmp(value.text + at, separators[i].raw, size) != 0)
                continue;
            g_string_append_len(line, value.text + copied, (gssize)(at - copied));
            g_string_append(line, separators[i].replacement);
            copied = at + size;
        }
    }
    g_string_append_len(line, value.text + copied, (gssize)(value.size - copied));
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
        append_without_separators(line, value);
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
