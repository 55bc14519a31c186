#include "cli/proxy/decide/http_reader.h"
#include "lib/base/each.h"
#include <string.h>

#define CHUNK_LINE_BYTES_MAX 4096
#define CONNECTION_OPTIONS_MAX 16 /* each is compared with every header */
#define LAST_CHUNK "0\r\n\r\n"
#define FORWARDED_PREFIX "x-forwarded-"

void http_reader_begin(struct http_reader *reader, enum message_role role)
{
    if (reader->head == NULL) {
        reader->head = g_string_new(NULL);
        reader->line = g_string_new(NULL);
        reader->headers = g_array_new(false, false, sizeof(struct header));
    }
    *reader = (struct http_reader){.role = role,
                                   .head = g_string_truncate(reader->head, 0),
                                   .line = g_string_truncate(reader->line, 0),
                                   .headers = g_array_set_size(reader->headers, 0)};
    http_parser_init(&reader->parser, role == ROLE_REQUEST ? HTTP_REQUEST : HTTP_RESPONSE);
    reader->parser.data = reader;
}

void http_reader_clear(struct http_reader *reader)
{
    if (reader->head == NULL) return;
    g_string_free(reader->head, true);
    g_string_free(reader->line, true);
    g_array_unref(reader->headers);
    *reader = (struct http_reader){0};
}

/* ---------------------------------------------------------------- names and lines */

bool header_name_is_valid(const char *name)
{
    for (const char *at = name; *at != '\0'; at++)
        if (!g_ascii_isalnum(*at) && strchr("-_!#$%&'*+.^`|~", *at) == NULL) return false;
    return name[0] != '\0';
}

static int fold(char letter)
{
    if (letter == '_') return '-';
    return g_ascii_isupper(letter) ? letter - 'A' + 'a' : letter;
}

static bool has_folded_prefix(const char *name, const char *prefix)
{
    for (size_t i = 0; prefix[i] != '\0'; i++)
        if (fold(name[i]) != fold(prefix[i])) return false;
    return true;
}

bool header_resembles(const struct header *header, const char *name)
{
    return has_folded_prefix(header->name, name) && header->name_size == strlen(name);
}

static enum header_kind classify(const struct header *header)
{
#define KNOWN(name, kind) {name, sizeof name - 1, kind}
    static const struct known_header {
        const char *name;
        size_t size;
        enum header_kind kind;
    } table[] = {
        KNOWN("host", HEADER_HOST),
        KNOWN("content-length", HEADER_CONTENT_LENGTH),
        KNOWN("content-type", HEADER_CONTENT_TYPE),
        KNOWN("connection", HEADER_CONNECTION),
        KNOWN("transfer-encoding", HEADER_TRANSFER_ENCODING),
        KNOWN("upgrade", HEADER_UPGRADE),
        KNOWN("x-forwarded-for", HEADER_FORWARDED_FOR),
        KNOWN("x-forwarded-host", HEADER_FORWARDED_HOST),
        KNOWN("x-forwarded-proto", HEADER_FORWARDED_PROTO),
        KNOWN("forwarded", HEADER_FORWARDED_OTHER),
        KNOWN("x-real-ip", HEADER_FORWARDED_OTHER),
        KNOWN("keep-alive", HEADER_DROPPED),
        KNOWN("proxy", HEADER_DROPPED), /* CGI would turn it into HTTP_PROXY */
        KNOWN("proxy-authenticate", HEADER_DROPPED),
        KNOWN("proxy-authorization", HEADER_DROPPED),
        KNOWN("proxy-connection", HEADER_DROPPED),
        KNOWN("te", HEADER_DROPPED),
        KNOWN("trailer", HEADER_DROPPED),
    };
#undef KNOWN
    enum header_kind kind = HEADER_OTHER;
    if (has_folded_prefix(header->name, FORWARDED_PREFIX)) kind = HEADER_FORWARDED_OTHER;
    EACH_IN (const struct known_header, known, table, G_N_ELEMENTS(table))
        if (known->size == header->name_size && has_folded_prefix(header->name, known->name))
            kind = known->kind;
    bool is_imitation = kind != HEADER_OTHER && strchr(header->name, '_') != NULL;
    return is_imitation ? HEADER_DROPPED : kind;
}

/* Appends the bytes up to and including the next line feed, and returns their number. */
static size_t append_line(GString *text, const char *bytes, size_t size)
{
    const char *end = memchr(bytes, '\n', size);
    if (end != NULL) size = (size_t)(end + 1 - bytes);
    g_string_append_len(text, bytes, (gssize)size);
    return size;
}

/* A line ends with CR LF, has no other control character but tabs, and continues no other line. */
static bool is_valid_line(const char *line, size_t size)
{
    if (size < 2 || line[size - 2] != '\r' || line[0] == ' ' || line[0] == '\t') return false;
    for (size_t i = 0; i < size - 2; i++)
        if (g_ascii_iscntrl(line[i]) && line[i] != '\t') return false;
    return true;
}

static bool parse(struct http_reader *reader, const http_parser_settings *callbacks,
                  const char *bytes, size_t size)
{
    size_t used = http_parser_execute(&reader->parser, callbacks, bytes, size);
    return used == size && reader->parser.http_errno == HPE_OK;
}

/* ---------------------------------------------------------------- the head */

/* The head is parsed in one piece, so these callbacks receive whole strings. */
static int on_target(http_parser *parser, const char *text, size_t size)
{
    struct http_reader *reader = parser->data;
    reader->target = text;
    reader->target_size = size;
    return 0;
}

static int on_name(http_parser *parser, const char *text, size_t size)
{
    struct http_reader *reader = parser->data;
    struct header header = {.name = text, .name_size = size};
    g_array_append_val(reader->headers, header);
    reader->is_too_large = reader->headers->len > HEAD_FIELDS_MAX;
    return reader->is_too_large;
}

static int on_value(http_parser *parser, const char *text, size_t size)
{
    struct http_reader *reader = parser->data;
    struct header *header =
        &g_array_index(reader->headers, struct header, reader->headers->len - 1);
    while (size > 0 && g_ascii_isspace(text[size - 1]))
        size--;
    header->value = text;
    header->value_size = size;
    return 0;
}

/* Makes a string of a part of the head, by overwriting the delimiter that follows it. */
static const char *terminate(struct http_reader *reader, const char *text, size_t size)
{
    if (size == 0) return "";
    reader->head->str[(size_t)(text - reader->head->str) + size] = '\0';
    return text;
}

static bool index_headers(struct http_reader *reader)
{
    EACH_ELEMENT (struct header, header, reader->headers) {
        header->name = terminate(reader, header->name, header->name_size);
        header->value = terminate(reader, header->value, header->value_size);
        if (!header_name_is_valid(header->name)) return false;
        header->kind = classify(header);
        bool must_be_single = header->kind == HEADER_HOST ||
                              header->kind == HEADER_CONTENT_LENGTH ||
                              header->kind == HEADER_TRANSFER_ENCODING;
        if (must_be_single && reader->values[header->kind] != NULL) return false;
        reader->values[header->kind] = header->value;
    }
    return true;
}

static bool is_word(const char *text, size_t size, const char *word)
{
    return strlen(word) == size && g_ascii_strncasecmp(text, word, size) == 0;
}

/* A peer cannot remove the headers that frame a message or say where it comes from. */
static void drop_headers_named(struct http_reader *reader, const char *name, size_t size)
{
    EACH_ELEMENT (struct header, header, reader->headers)
        if (header->kind == HEADER_OTHER && is_word(name, size, header->name))
            header->kind = HEADER_DROPPED;
}

static bool read_connection_options(struct http_reader *reader)
{
    bool closes = false, persists = reader->parser.http_minor == 1, upgrades = false;
    unsigned count = 0;
    EACH_ELEMENT (const struct header, header, reader->headers) {
        if (header->kind != HEADER_CONNECTION) continue;
        for (const char *at = header->value; *at != '\0'; at += strspn(at, ", \t")) {
            size_t size = strcspn(at, ", \t");
            if (is_word(at, size, "close")) closes = true;
            else if (is_word(at, size, "keep-alive")) persists = true;
            else if (is_word(at, size, "upgrade")) upgrades = true;
            else drop_headers_named(reader, at, size);
            at += size;
            count++;
            if (count > CONNECTION_OPTIONS_MAX) return false;
        }
    }
    const char *protocol = reader->values[HEADER_UPGRADE];
    reader->keeps_alive = persists && !closes;
    reader->is_websocket =
        upgrades && protocol != NULL && g_ascii_strcasecmp(protocol, "websocket") == 0;
    return true;
}

/* RFC 9112, section 6.3. Whatever a recipient may either repair or reject is rejected. */
static bool choose_framing(struct http_reader *reader)
{
    const char *length = reader->values[HEADER_CONTENT_LENGTH];
    const char *coding = reader->values[HEADER_TRANSFER_ENCODING];
    if (coding != NULL) {
        if (length != NULL || reader->parser.http_minor == 0) return false;
        if (g_ascii_strcasecmp(coding, "chunked") != 0) return false;
        if ((reader->parser.flags & F_CHUNKED) == 0) return false;
        reader->framing = FRAMING_CHUNKED;
    } else if (length != NULL) {
        guint64 bytes;
        if (!g_ascii_string_to_unsigned(length, 10, 0, INT64_MAX, &bytes, NULL)) return false;
        reader->remaining_bytes = bytes;
        if (bytes > 0) reader->framing = FRAMING_LENGTH;
    } else if (reader->role != ROLE_REQUEST) {
        reader->framing = FRAMING_UNTIL_CLOSE;
    }
    if (reader->role == ROLE_REQUEST) return true;

    unsigned status = reader->parser.status_code;
    if (reader->role == ROLE_RESPONSE_TO_HEAD || status < 200 || status == 204 || status == 304) {
        /* A faulty program sends the announced body anyway, which would precede the next response.
         */
        if (coding != NULL || reader->remaining_bytes > 0) reader->keeps_alive = false;
        reader->framing = FRAMING_NO_BODY;
    }
    return status >= 100 && status <= 599;
}

static enum reading_stage parse_head(struct http_reader *reader)
{
    static const http_parser_settings callbacks = {.on_url = on_target,
                                                   .on_status = on_target,
                                                   .on_header_field = on_name,
                                                   .on_header_value = on_value};
    if (!parse(reader, &callbacks, reader->head->str, reader->head->len)) return READING_FAILED;
    if (reader->parser.http_major != 1 || reader->parser.http_minor > 1) return READING_FAILED;
    reader->target = terminate(reader, reader->target, reader->target_size);
    if (!index_headers(reader)) return READING_FAILED;
    if (!read_connection_options(reader)) return READING_FAILED;
    if (!choose_framing(reader)) return READING_FAILED;
    return reader->framing == FRAMING_NO_BODY ? READING_DONE : READING_BODY;
}

static void end_head_line(struct http_reader *reader)
{
    size_t size = reader->head->len - reader->line_start;
    if (!is_valid_line(reader->head->str + reader->line_start, size))
        reader->stage = READING_FAILED;
    else if (size > 2) reader->line_start = reader->head->len;
    else if (reader->line_start > 0) reader->stage = parse_head(reader);
    else g_string_truncate(reader->head, 0); /* some clients send an empty line after a body */
}

size_t http_reader_read_head(struct http_reader *reader, const char *bytes, size_t size)
{
    size_t used = 0;
    while (used < size && reader->stage == READING_HEAD) {
        used += append_line(reader->head, bytes + used, size - used);
        reader->is_too_large = reader->head->len > HEAD_BYTES_MAX;
        if (reader->is_too_large) reader->stage = READING_FAILED;
        else if (bytes[used - 1] == '\n') end_head_line(reader);
    }
    return used;
}

/* ---------------------------------------------------------------- the body */

static int on_chunk_size(http_parser *parser)
{
    struct http_reader *reader = parser->data;
    reader->remaining_bytes = parser->content_length;
    reader->next_line = parser->content_length > 0 ? LINE_CHUNK_END : LINE_TRAILER;
    return 0;
}

static const http_parser_settings chunk_callbacks = {.on_chunk_header = on_chunk_size};

static enum reading_stage parse_chunk_line(struct http_reader *reader)
{
    const GString *line = reader->line;
    bool is_empty = line->len == 2;
    if (!is_valid_line(line->str, line->len)) return READING_FAILED;
    if (reader->next_line == LINE_CHUNK_SIZE) {
        const char *rest = line->str + strspn(line->str, "0123456789abcdefABCDEF");
        rest += strspn(rest, " ");
        if (*rest != ';' && *rest != '\r') return READING_FAILED;
    } else if (reader->next_line == LINE_CHUNK_END) {
        if (!is_empty) return READING_FAILED;
        reader->next_line = LINE_CHUNK_SIZE;
    } else if (is_empty) {
        return READING_DONE;
    }
    if (!parse(reader, &chunk_callbacks, line->str, line->len)) return READING_FAILED;
    return READING_BODY;
}

static size_t read_chunk_line(struct http_reader *reader, const char *bytes, size_t size)
{
    size_t used = append_line(reader->line, bytes, size);
    if (reader->line->len > CHUNK_LINE_BYTES_MAX) {
        reader->stage = READING_FAILED;
    } else if (bytes[used - 1] == '\n') {
        reader->stage = parse_chunk_line(reader);
        g_string_truncate(reader->line, 0);
    }
    return used;
}

/* Returns how many of the bytes are content. */
static size_t read_content(struct http_reader *reader, const char *bytes, size_t size)
{
    if (reader->framing == FRAMING_UNTIL_CLOSE) return size;
    size = (size_t)MIN(size, reader->remaining_bytes);
    reader->remaining_bytes -= size;
    if (reader->framing == FRAMING_CHUNKED) {
        if (!parse(reader, &chunk_callbacks, bytes, size)) reader->stage = READING_FAILED;
    } else if (reader->remaining_bytes == 0) {
        reader->stage = READING_DONE;
    }
    return size;
}

size_t http_reader_read_body(struct http_reader *reader, const char *bytes, size_t size,
                             bool as_chunks, GString *output)
{
    size_t used = 0;
    while (used < size && reader->stage == READING_BODY) {
        if (reader->framing == FRAMING_CHUNKED && reader->remaining_bytes == 0) {
            used += read_chunk_line(reader, bytes + used, size - used);
        } else {
            size_t content_size = read_content(reader, bytes + used, size - used);
            if (as_chunks) g_string_append_printf(output, "%zx\r\n", content_size);
            g_string_append_len(output, bytes + used, (gssize)content_size);
            if (as_chunks) g_string_append(output, "\r\n");
            used += content_size;
        }
        if (as_chunks && reader->stage == READING_DONE) g_string_append(output, LAST_CHUNK);
    }
    return used;
}

void http_reader_end(struct http_reader *reader, bool as_chunks, GString *output)
{
    if (reader->stage == READING_BODY && reader->framing == FRAMING_UNTIL_CLOSE) {
        if (as_chunks) g_string_append(output, LAST_CHUNK);
        reader->stage = READING_DONE;
    }
    if (reader->stage != READING_DONE) reader->stage = READING_FAILED;
}
