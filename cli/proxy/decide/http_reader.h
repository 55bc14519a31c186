/* http_reader.h — reads one HTTP/1 message from untrusted bytes. Pure.
 *
 * http-parser does the parsing. It is given only complete lines that have passed stricter checks,
 * so that no message is accepted whose end another program could find elsewhere. */
#ifndef BROOD_PROXY_DECIDE_HTTP_READER_H
#define BROOD_PROXY_DECIDE_HTTP_READER_H

#include <glib.h>
#include <http_parser.h>
#include <stdbool.h>

#define HEAD_BYTES_MAX 32768
#define HEAD_FIELDS_MAX 128

enum message_role { ROLE_REQUEST, ROLE_RESPONSE, ROLE_RESPONSE_TO_HEAD };
enum reading_stage { READING_HEAD, READING_BODY, READING_DONE, READING_FAILED };
enum framing { FRAMING_NO_BODY, FRAMING_LENGTH, FRAMING_CHUNKED, FRAMING_UNTIL_CLOSE };

enum header_kind {
    HEADER_OTHER,
    HEADER_HOST,
    HEADER_CONTENT_LENGTH,
    HEADER_CONTENT_TYPE,
    HEADER_FORWARDED_FOR,
    HEADER_FORWARDED_HOST,
    HEADER_FORWARDED_PROTO,
    HEADER_FORWARDED_OTHER,
    HEADER_DROPPED, /* this and the following kinds are never copied to the next connection */
    HEADER_CONNECTION,
    HEADER_TRANSFER_ENCODING,
    HEADER_UPGRADE,
    HEADER_KINDS,
};

struct header {
    const char *name, *value;
    size_t name_size, value_size;
    enum header_kind kind;
};

/* The strings belong to the reader, and are valid until it begins another message. */
struct http_reader {
    enum message_role role;
    enum reading_stage stage;
    bool is_too_large; /* the reason for READING_FAILED */
    GString *head;     /* empty until the message has begun */

    /* Valid once the head has been read. */
    http_parser parser; /* for method, status_code and http_minor */
    const char *target; /* of a response: its reason phrase */
    GArray *headers;
    const char *values[HEADER_KINDS]; /* the last of each kind, or NULL */
    enum framing framing;
    bool keeps_alive, is_websocket;

    /* Private. */
    GString *line;
    size_t target_size, line_start;
    uint64_t remaining_bytes; /* of the body or the chunk */
    enum { LINE_CHUNK_SIZE, LINE_CHUNK_END, LINE_TRAILER } next_line;
};

/* Begins a message. Before the first call, `reader` must be zeroed. */
void http_reader_begin(struct http_reader *reader, enum message_role role);
void http_reader_clear(struct http_reader *reader);

/* These consume bytes while the stage is READING_HEAD or READING_BODY, respectively, and return how
 * many. The body is appended to `output`, in new chunks if `as_chunks`. Chunk extensions and
 * trailers are dropped. */
size_t http_reader_read_head(struct http_reader *reader, const char *bytes, size_t size);
size_t http_reader_read_body(struct http_reader *reader, const char *bytes, size_t size,
                             bool as_chunks, GString *output);
/* The peer has closed the connection in an orderly way. The stage becomes DONE or FAILED. */
void http_reader_end(struct http_reader *reader, bool as_chunks, GString *output);

bool header_name_is_valid(const char *name);
/* Whether a CGI or WSGI program, which reads '-' as '_', would take the header for `name`. */
bool header_resembles(const struct header *header, const char *name);

#endif
