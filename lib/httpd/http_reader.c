#include "lib/httpd/http_reader.h"
#include "lib/base/each.h"
#include <string.h>

#define CHUNK_LINE_BYTES_MAX 4096
#define CHUNK_DIGITS_MAX 15       /* without leading zeros, so that the size cannot overflow */
#define CONNECTION_OPTIONS_MAX 16 /* each is compared with every header */
#define VERSION_PREFIX "HTTP/1."
#define VERSION_SIZE (sizeof VERSION_PREFIX)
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

static size_t token_size(const char *text)
{
    const char *at = text;
    while (g_ascii_isalnum(*at) || (*at != '\0' && strchr("-_!#$%&'*+.^`|~", *at) != NULL))
        at++;
    return (size_t)(at - text);
}

bool header_name_is_valid(const char *name)
{
    return name[0] != '\0' && name[token_size(name)] == '\0';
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
        KNOWN("accept", HEADER_ACCEPT),
        KNOWN("sec-fetch-mode", HEADER_FETCH_MODE),
        KNOWN("user-agent", HEADER_USER_AGENT),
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

/* Returns the size of the name with which a valid line begins, or 0 if it is no header. */
static size_t field_name_size(const char *line)
{
    size_t size = token_size(line);
    return line[size] == ':' ? size : 0;
}

/* ---------------------------------------------------------------- the head */

/* The functions of this section make strings of the head's parts by overwriting the delimiters. */

/* Returns the line at `*at`, which is valid, and moves `*at` to the next one. */
static char *take_line(char **at)
{
    char *line = *at, *end = strchr(line, '\r');
    *end = '\0';
    *at = end + 2;
    return line;
}

/* Returns the text after the version, or NULL. */
static char *read_version(struct http_reader *reader, char *text)
{
    if (!g_str_has_prefix(text, VERSION_PREFIX)) return NULL;
    reader->minor_version = (unsigned)(text[VERSION_SIZE - 1] - '0');
    return reader->minor_version <= 1 ? text + VERSION_SIZE : NULL;
}

static bool read_request_line(struct http_reader *reader, char *line)
{
    char *method_end = line + token_size(line);
    if (method_end == line || *method_end != ' ') return false;
    char *target = method_end + 1, *target_end = target + strcspn(target, " \t");
    if (target_end == target || *target_end != ' ') return false;
    *method_end = *target_end = '\0';
    reader->method = line;
    reader->target = target;
    const char *rest = read_version(reader, target_end + 1);
    return rest != NULL && *rest == '\0';
}

/* The space before an empty reason phrase is often omitted. */
static bool read_status_line(struct http_reader *reader, char *line)
{
    const char *rest = read_version(reader, line);
    if (rest == NULL || *rest != ' ' || strspn(rest + 1, G_CSET_DIGITS) != 3) return false;
    reader->status = (unsigned)g_ascii_strtoull(rest + 1, NULL, 10);
    rest += strlen(" 200");
    if (*rest != ' ' && *rest != '\0') return false;
    reader->target = *rest == ' ' ? rest + 1 : rest;
    return reader->status >= 100 && reader->status <= 599;
}

static bool read_header(struct http_reader *reader, char *line)
{
    struct header header = {.name = line, .name_size = field_name_size(line)};
    reader->is_too_large = reader->headers->len == HEAD_FIELDS_MAX;
    if (header.name_size == 0 || reader->is_too_large) return false;
    line[header.name_size] = '\0';
    char *value = line + header.name_size + 1;
    value += strspn(value, " \t");
    header.value = g_strchomp(value);
    header.kind = classify(&header);
    bool must_be_single = header.kind == HEADER_HOST || header.kind == HEADER_CONTENT_LENGTH ||
                          header.kind == HEADER_TRANSFER_ENCODING;
    if (must_be_single && reader->values[header.kind] != NULL) return false;
    reader->values[header.kind] = header.value;
    g_array_append_val(reader->headers, header);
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
    bool closes = false, persists = reader->minor_version == 1, upgrades = false;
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
    reader->keeps_alive = persists && !closes;
    reader->upgrades = upgrades && reader->values[HEADER_UPGRADE] != NULL;
    return true;
}

/* RFC 9112, section 6.3. */
static bool choose_framing(struct http_reader *reader)
{
    const char *length = reader->values[HEADER_CONTENT_LENGTH];
    const char *coding = reader->values[HEADER_TRANSFER_ENCODING];
    if (coding != NULL) {
        if (length != NULL || reader->minor_version == 0) return false;
        if (g_ascii_strcasecmp(coding, "chunked") != 0) return false;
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

    unsigned status = reader->status;
    if (reader->role == ROLE_RESPONSE_TO_HEAD || status < 200 || status == 204 || status == 304) {
        /* A faulty program sends the announced body anyway, which would precede the next response.
         */
        if (coding != NULL || reader->remaining_bytes > 0) reader->keeps_alive = false;
        reader->framing = FRAMING_NO_BODY;
    }
    return true;
}

static enum reading_stage parse_head(struct http_reader *reader)
{
    char *at = reader->head->str, *first = take_line(&at);
    bool is_valid = reader->role == ROLE_REQUEST ? read_request_line(reader, first)
                                                 : read_status_line(reader, first);
    while (is_valid && *at != '\r')
        is_valid = read_header(reader, take_line(&at));
    if (!is_valid) return READING_FAILED;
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

static bool read_chunk_size(struct http_reader *reader, const char *line)
{
    size_t digits = strspn(line, G_CSET_DIGITS "abcdefABCDEF");
    const char *rest = line + digits + strspn(line + digits, " ");
    if (digits == 0 || digits - strspn(line, "0") > CHUNK_DIGITS_MAX) return false;
    if (*rest != ';' && *rest != '\r') return false;
    reader->remaining_bytes = g_ascii_strtoull(line, NULL, 16);
    reader->next_line = reader->remaining_bytes > 0 ? LINE_CHUNK_END : LINE_TRAILER;
    return true;
}

static enum reading_stage parse_chunk_line(struct http_reader *reader)
{
    const GString *line = reader->line;
    bool is_empty = line->len == 2, is_valid = is_valid_line(line->str, line->len);
    if (!is_valid) return READING_FAILED;
    switch (reader->next_line) {
    case LINE_CHUNK_SIZE: is_valid = read_chunk_size(reader, line->str); break;
    case LINE_CHUNK_END:
        is_valid = is_empty;
        reader->next_line = LINE_CHUNK_SIZE;
        break;
    case LINE_TRAILER:
        if (is_empty) return READING_DONE;
        reader->trailer_bytes += line->len;
        is_valid = field_name_size(line->str) > 0 && reader->trailer_bytes <= HEAD_BYTES_MAX;
        break;
    }
    return is_valid ? READING_BODY : READING_FAILED;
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
static size_t read_content(struct http_reader *reader, size_t size)
{
    if (reader->framing == FRAMING_UNTIL_CLOSE) return size;
    size = (size_t)MIN(size, reader->remaining_bytes);
    reader->remaining_bytes -= size;
    if (reader->framing == FRAMING_LENGTH && reader->remaining_bytes == 0)
        reader->stage = READING_DONE;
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
            size_t content_size = read_content(reader, size - used);
            if (as_chunks) g_string_append_printf(output, "%zx\r\n", content_size);
            g_string_append_len(output, bytes + used, (gssize)content_size);
            if (as_chunks) g_string_append(output, "\r\n");
            used += content_size;
        }
        if (as_chunks && reader->stage == READING_DONE) g_string_append(output, LAST_CHUNK);
    }
    return used;
}

bool http_reader_skip_content(struct http_reader *reader, size_t size)
{
    if (reader->stage != READING_BODY || size == 0) return false;
    if (reader->framing != FRAMING_UNTIL_CLOSE && size > reader->remaining_bytes) return false;
    read_content(reader, size);
    return true;
}

void http_reader_end(struct http_reader *reader, bool as_chunks, GString *output)
{
    if (reader->stage == READING_BODY && reader->framing == FRAMING_UNTIL_CLOSE) {
        if (as_chunks) g_string_append(output, LAST_CHUNK);
        reader->stage = READING_DONE;
    }
    if (reader->stage != READING_DONE) reader->stage = READING_FAILED;
}
