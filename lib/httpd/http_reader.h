/* http_reader.h — reads one HTTP/1 message from untrusted bytes. Pure.
 *
 * It follows RFC 9112, and rejects whatever a recipient may either repair or reject, so that no
 * message is accepted whose end another program could find elsewhere. */
#ifndef BROOD_HTTPD_HTTP_READER_H
#define BROOD_HTTPD_HTTP_READER_H

#include <glib.h>
#include <stdint.h>

#define HEAD_BYTES_MAX 32768
#define HEAD_FIELDS_MAX 512
#define HTTP_SWITCHING_PROTOCOLS 101

enum message_role { ROLE_REQUEST, ROLE_RESPONSE, ROLE_RESPONSE_TO_HEAD };
enum reading_stage { READING_HEAD, READING_BODY, READING_DONE, READING_FAILED };
enum framing { FRAMING_NO_BODY, FRAMING_LENGTH, FRAMING_CHUNKED, FRAMING_UNTIL_CLOSE };

enum header_kind {
    HEADER_OTHER,
    HEADER_HOST,
    HEADER_CONTENT_LENGTH,
    HEADER_CONTENT_TYPE,
    HEADER_ACCEPT,
    HEADER_FETCH_MODE,
    HEADER_USER_AGENT,
    HEADER_FORWARDED_FOR, /* this and the next three say where a request comes from */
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
    size_t name_size;
    enum header_kind kind;
};

/* The strings belong to the reader, and are valid until it begins another message. */
struct http_reader {
    enum message_role role;
    enum reading_stage stage;
    bool is_too_large; /* the reason for READING_FAILED */
    GString *head;     /* empty until the message has begun */

    /* Valid once the head has been read. After a failure, the pointers are NULL or valid. */
    const char *method;     /* of a request */
    const char *target;     /* of a response: its reason phrase */
    unsigned status;        /* of a response */
    unsigned minor_version; /* 0 or 1 */
    GArray *headers;
    const char *values[HEADER_KINDS]; /* the last of each kind, or NULL */
    enum framing framing;
    bool keeps_alive;
    bool upgrades; /* it has an Upgrade header, and its Connection header says so */

    /* Private. */
    GString *line;
    size_t line_start, trailer_bytes;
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
/* If the next `size` bytes are all content of the body, consumes them and returns true. */
bool http_reader_skip_content(struct http_reader *reader, size_t size);
/* The peer has closed the connection in an orderly way. The stage becomes DONE or FAILED. */
void http_reader_end(struct http_reader *reader, bool as_chunks, GString *output);

/* Whether `name` is a token, as the name of a header and a method must be. */
bool header_name_is_valid(const char *name);
/* Whether a CGI or WSGI program, which reads '-' as '_', would take the header for `name`. */
bool header_resembles(const struct header *header, const char *name);

#endif
