/* api.h — asks the cluster's servers, one request at a time, and says what went wrong.
 * A request goes to the next server when one cannot be reached or has no leader, for a few seconds;
 * a write whose outcome is not known is repeated only where that cannot do it twice. */
#ifndef BROOD_CLI_API_H
#define BROOD_CLI_API_H

#include "cli/exit_code.h"
#include "model/brood.pb-c.h"
#include "model/json/json_tree.h"
#include <glib.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct api;
/* For the servers of --server, BROOD_ADDR, or the default. NULL: it has said why, and `*exit_code`
 * is set. */
struct api *api_open(int *exit_code);
/* The same with this token instead of the user's own. NULL: with none. */
struct api *api_open_as(const char *token, int *exit_code);
void api_close(struct api *api);
/* As g_autofree, for a local `struct api *`. */
#define api_autoclose __attribute__((cleanup(api_cleanup)))
void api_cleanup(struct api **api);

/* Borrowed, for a command that has many requests under way. The client has TLS and the token. */
uv_loop_t *api_loop(struct api *api);
struct client *api_client(struct api *api);
struct endpoints *api_endpoints(struct api *api);

/* Limits all later requests together to `limit_ms`; after that they fail as if no server answered.
 */
void api_limit(struct api *api, int64_t limit_ms);

struct reply {
    enum exit_code exit_code; /* EXIT_DONE: an answer below 400 */
    unsigned status;          /* 0: no answer came */
    bool begun;     /* api_stream: a successful answer began, though it may have been cut */
    uint64_t index; /* X-Brood-Index */
    char *body;
    size_t size;
    cJSON *json;             /* of the body, where it is JSON; or NULL */
    char *error;             /* a sentence for stderr, without "brood: "; NULL when EXIT_DONE */
    Brood__Cluster *cluster; /* set by reply_decode_cluster */
};
void reply_clear(struct reply *reply);
/* Clears a local `struct reply` at the end of its scope. */
#define reply_autoclear __attribute__((cleanup(reply_clear)))

struct question {
    const char *method;
    const char *path;               /* "/v1/…?query", already encoded */
    const char *body;               /* may be NULL */
    size_t body_size;               /* 0: `body` is a string */
    const struct client_file *file; /* in place of `body`; may be NULL */
    const char *const *headers;     /* may be NULL */
    bool once;        /* a POST that may have been heard is not repeated, whatever its answer */
    bool outlives;    /* keep trying for 30 s, even while no server is reachable */
    bool awaits_room; /* retry a 409 that is `retryable`, for 30 s */
    uint64_t wait_ms; /* how long the server may take beyond the usual: a blocking query's limit */
};
/* Replaces `reply`, which is zeroed or an earlier one; the caller clears it. True when EXIT_DONE.
 */
bool api_ask(struct api *api, const struct question *question, struct reply *reply);
bool api_get(struct api *api, const char *path, struct reply *reply);

/* Decodes an answer to GET /v1/cluster, of any release. False: the request failed or its answer is
 * not understood, and the reply says which. */
bool reply_decode_cluster(struct reply *reply);
/* api_get and reply_decode_cluster. `stale`: what one server knows, without a leader. */
bool api_get_cluster(struct api *api, bool stale, struct reply *reply);

/* The URL of another server of the same cluster, at host:port; for g_free. */
char *api_url_of(const struct api *api, const char *address);
/* Asks each of `servers` ("http://host:port") itself, all at the same time and once: `replies[i]`,
 * which the caller clears, is that of `servers[i]`. */
void api_get_each(struct api *api, const char *const *servers, size_t count, const char *path,
                  struct reply *replies);

/* Adds the cluster's other servers, so that a long command survives the loss of the given one. */
void api_learn_servers(struct api *api);

/* What a refusal says: "DETAIL (CODE, field /x)", with `field` as it is given; it may be NULL.
 * Newly allocated. */
char *problem_sentence(const struct reply *reply, const char *field);

/* Prints the error of a reply on stderr; returns its exit code. */
int reply_fail(const struct reply *reply);

/* Streams the body to `on_bytes`, for at most the question's `wait_ms` (0: no limit). Returns when
 * the answer has ended (EXIT_DONE) or failed; the reply's body is then the problem document. No
 * other server is tried once bytes have arrived. */
void api_stream(struct api *api, const struct question *question,
                void (*on_bytes)(const char *bytes, size_t size, void *data), void *data,
                struct reply *reply);

/* A path's part or a query's value, percent-encoded. Newly allocated. */
char *encoded(const char *text);
/* `prefix`, then `name` percent-encoded, then `suffix`. Newly allocated. */
char *api_path(const char *prefix, const char *name, const char *suffix);
/* Milliseconds of a clock that only grows. */
int64_t monotonic_ms(void);

#endif
