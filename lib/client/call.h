/* call.h — one request to a server's API, above client.h: encodes the message, reads the X-Brood-*
 * headers, and decodes the response or its problem document. It never retries; the choice of the
 * next server (endpoints.h) and the retry policy are the caller's. Loop thread only. */
#ifndef BROOD_CLIENT_CALL_H
#define BROOD_CLIENT_CALL_H

#include "lib/client/client.h"
#include "lib/model/fault.h"
#include <cjson/cJSON.h>
#include <protobuf-c/protobuf-c.h>

/* A problem document (RFC 9457). A proxy may send an incomplete one, or none: what is missing is
 * NULL or false. */
struct call_problem {
    const char *code;   /* as fault_code_name, but a later version may have more */
    const char *detail; /* for people; the title if there is no detail */
    const char *field;
    const char *outcome; /* of a request that waited */
    bool retryable;
};

/* Valid during the `done` callback. */
struct call_response {
    const char *server; /* as in the request */
    enum client_outcome outcome;
    unsigned status;  /* 0 unless the outcome is CLIENT_RESPONDED */
    const char *body; /* zero-terminated; never NULL */
    size_t size;

    /* NULL on success: status 2xx, and a decoded message if one was requested. Otherwise a text for
     * people: the transport error, the problem's detail, the status, or why decoding failed. */
    const char *error;
    /* Of the request's `response_type`; NULL on error. The callback may take ownership by setting
     * this to NULL, and then calls message_free. */
    void *message;
    struct call_problem problem; /* for a status of 400 or above */
    /* Not 0 if the problem is `overloaded`. The request was not executed, and should be repeated
     * after this time, which is Retry-After plus a random part. */
    uint64_t retry_after_ms;

    /* From the headers, even if the connection broke after them. */
    uint64_t index;           /* X-Brood-Index; 0: absent */
    uint64_t original_index;  /* X-Brood-Original-Index, of a resent write; 0: absent */
    int64_t clock_skew_ms;    /* Date minus the local time of day; 0: absent */
    uint64_t last_contact_ms; /* X-Brood-Last-Contact-Ms: time since the server's last contact with
                                 its leader */
    bool leaderless;          /* X-Brood-Leader is empty */
    bool begun;               /* a server sent X-Brood-Index with a status below 400 */

    bool untrusted; /* see client_response */
    bool foreign;   /* see `requires_server`; `error` is then set */
};

struct call_request {
    const char *method;
    const char *server;         /* "http[s]://host:port", or "host:port" with the client's scheme */
    const char *path;           /* "/v1/…?query", already percent-encoded */
    const char *const *headers; /* "Name: value", NULL-terminated; may be NULL */

    /* At most one of `message`, `body`, `file` and `read_body`. */
    const ProtobufCMessage *message; /* sent as JSON */
    const char *body;
    size_t body_size;
    const struct client_file *file;
    ssize_t (*read_body)(char *out, size_t size_max, void *data); /* as in client_request */

    /* Requires status 200 and a body of this type; unknown fields are ignored, because the server
     * may run a later version. NULL: the body is not decoded. */
    const ProtobufCMessageDescriptor *response_type;
    /* A response without X-Brood-Index, which servers always send, is `foreign`, and its body is
     * dropped. If its status would be taken for a result (below 400, or 404), that becomes 0. */
    bool requires_server;
    uint64_t connect_timeout_ms, timeout_ms; /* as in client_request */
    size_t body_size_max;                    /* likewise */
    bool is_paced;                           /* likewise */

    void *data; /* for the callbacks */
    /* Optional: receives each response header as "Name: value". */
    void (*on_header)(const char *line, void *data);
    /* Optional: receives the body of a 2xx response as it arrives; `done` then gets an empty one.
     */
    void (*on_body)(const char *bytes, size_t size, void *data);
    /* Called exactly once, as client_request's is; also when the call is cancelled. */
    void (*done)(struct call_response *response, void *data);
};

/* Starts a request and copies everything that it points to. The result is for client_cancel and
 * client_call_status, and is valid until `done` is called. */
struct client_call *call_send(struct client *client, const struct call_request *request);

/* Whether the response is a problem document with this code. */
bool call_failed_with(const struct call_response *response, enum fault_code code);

/* Reads a parsed problem document, which may be NULL. The result borrows its strings. */
struct call_problem call_problem_read(const cJSON *document);

#endif
