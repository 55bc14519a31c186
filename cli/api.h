/* api.h — sends requests to the cluster's servers, one at a time, and describes errors.
 * A request goes to the next server when one cannot be reached or has no leader, for a few seconds;
 * so does a read that gets no response. A write whose outcome is not known is repeated only where
 * that cannot do it twice. Any request that is refused as `overloaded` is repeated after the
 * time that the server asks for. A response that is not from a brood server is an error. */
#ifndef BROOD_CLI_API_H
#define BROOD_CLI_API_H

#include "cli/context.h"
#include "cli/exit_code.h"
#include "lib/base/message.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/schema/api.pb-c.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#define API_PORT_DEFAULT "4700"
#define API_OVERLOAD_MS 30000

struct api;
/* For the cluster that the options, the environment or the current context select, as described in
 * docs/guides/contexts.md. A token from a file follows changes of that file. NULL: an error was
 * printed, and `*exit_code` is set. */
struct api *api_open(int *exit_code);
/* The same with this token instead of the user's own. NULL: with none. */
struct api *api_open_as(const char *token, int *exit_code);
/* For exactly the servers, CAs and credentials of `context`, which is not kept and needs no name.
 * Options, the environment and the stored contexts are ignored. */
struct api *api_open_at(const struct context *context, int *exit_code);
/* If a stored context was used with success, first updates it; see trust_refresh. Accepts NULL. */
void api_close(struct api *api);
/* As g_autofree, for a local `struct api *`. */
#define api_autoclose __attribute__((cleanup(api_cleanup)))
void api_cleanup(struct api **api);

/* Borrowed, for a command that sends concurrent requests. The client has TLS and the token. */
uv_loop_t *api_loop(struct api *api);
struct client *api_client(struct api *api);
struct endpoints *api_endpoints(struct api *api);

/* Limits all later requests together to `limit_ms`; after that they fail as if no server
 * responded. */
void api_limit(struct api *api, int64_t limit_ms);

struct api_response {
    enum exit_code exit_code; /* EXIT_DONE: a status below 400 */
    unsigned status;          /* 0: no response, or a foreign one that would be misread */
    bool foreign;             /* the response is not from a brood server */
    bool untrusted;           /* no response, because the server's certificate was refused */
    bool overloaded;          /* the server kept refusing the request, and did not execute it */
    bool begun;         /* api_stream: a successful response began, though it may have been cut */
    bool follows_write; /* to a read, after the cluster has accepted a change by this `api` */
    uint64_t index;     /* X-Brood-Index; for a resent write, that of the original */
    char *body;
    size_t size;
    cJSON *json;             /* of the body, where it is JSON; or NULL */
    char *error;             /* a message for stderr, without "brood: "; NULL when EXIT_DONE */
    Brood__Cluster *cluster; /* set by api_get_cluster */
};
void api_response_clear(struct api_response *response);
typedef struct api_response api_response;
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(api_response, api_response_clear)

struct api_request {
    const char *method;
    const char *path;               /* "/v1/…?query", already encoded */
    const char *body;               /* may be NULL */
    size_t body_size;               /* 0: `body` is a string */
    const struct client_file *file; /* in place of `body`; may be NULL */
    const char *const *headers;     /* may be NULL */
    bool once;                      /* a POST that may have been received is not repeated */
    bool outlasts_outage;           /* keep trying for 30 s, even while no server is reachable */
    bool retries_conflict;          /* retry a 409 that is `retryable`, for 30 s … */
    int64_t conflict_deadline_ms;   /* … or until this time of monotonic_ms, unless it is 0 */
    /* Retry while `overloaded` until this time of monotonic_ms; 0: for API_OVERLOAD_MS. */
    int64_t overload_deadline_ms;
    uint64_t wait_ms; /* how long the server may take beyond the usual: a blocking query's limit */
};
/* Replaces `response`, which is zeroed or an earlier one; the caller clears it. True when
 * EXIT_DONE. */
bool api_send(struct api *api, const struct api_request *request, struct api_response *response);
bool api_get(struct api *api, const char *path, struct api_response *response);
/* api_send for the usual request about one object. In `pattern`, such as "/v1/nodes/{}/drain", the
 * braces stand for `name`, which is percent-encoded. `body` may be NULL. */
bool api_call(struct api *api, const char *method, const char *pattern, const char *name,
              const char *body, struct api_response *response);
bool api_read(struct api *api, const char *pattern, const char *name,
              struct api_response *response);

/* Decodes the body of a response as a message of `type`, which the caller frees with message_free.
 * The server may be of a later version, so unknown fields are ignored, and any enum may be
 * JSON_ENUM_UNKNOWN. A child and a service always have a name and a spec. Returns NULL if the
 * request has failed or the body does not fit the type; `response` then has the error and the exit
 * code, for api_fail. */
void *api_decode(struct api_response *response, const ProtobufCMessageDescriptor *type);

/* The same for one object inside the body, such as an item of a list. */
void *api_decode_part(struct api_response *response, const ProtobufCMessageDescriptor *type,
                      const cJSON *part);
/* Calls api_read, and then api_decode. */
void *api_fetch(struct api *api, const char *pattern, const char *name,
                const ProtobufCMessageDescriptor *type, struct api_response *response);
/* Turns a successful response into an error, for api_fail. `field` is a JSON Pointer, or "". */
void api_reject_body(struct api_response *response, const char *field, const char *detail);

/* GETs /v1/cluster and decodes it into `response->cluster`. Returns whether that has succeeded.
 * `stale`: what one server knows, without a leader. */
bool api_get_cluster(struct api *api, bool stale, struct api_response *response);

/* Adds the cluster's other servers, so that a long command survives the loss of the given one. */
void api_learn_servers(struct api *api);

/* The message of an error response: "DETAIL (CODE, field /x)", with `field` as it is given; it may
 * be NULL. Newly allocated. */
char *api_problem_message(const struct api_response *response, const char *field);

/* Prints the error of a response on stderr; returns its exit code. If the token became invalid
 * after a change was accepted, it says so, and returns EXIT_TIMED_OUT: nothing was refused. */
int api_fail(const struct api_response *response);

/* Streams the body to `on_bytes`, for at most the request's `wait_ms` (0: no limit). Returns when
 * the response has ended (EXIT_DONE) or failed; its body is then the problem document. No other
 * server is tried once bytes have arrived. */
void api_stream(struct api *api, const struct api_request *request,
                void (*on_bytes)(const char *bytes, size_t size, void *data), void *data,
                struct api_response *response);

/* A path's part or a query's value, percent-encoded. Newly allocated. */
char *url_encode(const char *text);
/* `prefix`, then `name` percent-encoded, then `suffix`. Newly allocated. */
char *api_path(const char *prefix, const char *name, const char *suffix);
struct api_filter {
    const char *name;  /* NULL ends the array */
    const char *value; /* NULL: not given */
};
/* `path` with the given filters as its query. Newly allocated. */
char *api_list_path(const char *path, const struct api_filter *filters);
/* The monotonic clock, in milliseconds. */
int64_t monotonic_ms(void);
/* The time of day on the server that responded last, in milliseconds since 1970. */
int64_t api_server_time_ms(void);

#endif
