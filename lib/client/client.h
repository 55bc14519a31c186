/* client.h — HTTP requests by libcurl's multi interface on a uv loop; used by agents, servers and
 * the command line. Loop thread only. Connections are kept and used again; descriptors are
 * close-on-exec. The names of the cluster's hosts are resolved by resolver.h. */
#ifndef BROOD_CLIENT_CLIENT_H
#define BROOD_CLIENT_CLIENT_H

#include "lib/tls/watch.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#define CLIENT_PACED_MAX 8
#define CLIENT_PACED_WAIT_MS 1000

struct client;
struct client_call;
struct client *client_open(uv_loop_t *loop, GError **error);
/* Cancels all calls (their `done` gets CLIENT_CANCELLED) and closes the handles. Once they are
 * closed, the loop frees the client and calls `closed(data)`. Accepts NULL. */
void client_close(struct client *client, void (*closed)(void *data), void *data);

/* Later requests use the cluster credentials that are current at that time (see curl_tls_set).
 * Borrows `watch`; NULL, the default: no credentials. */
void client_set_tls(struct client *client, struct tls_watch *watch);
/* Later requests accept any server certificate. This is only for requests that contain no
 * secret, and whose responses are not trusted; the client must have no token. */
void client_skip_verification(struct client *client);
/* Later requests present the certificate chain in this file, with the usual key; or none if `path`
 * is NULL. Copies the path. The file is read for each new connection. */
void client_set_certificate(struct client *client, const char *path);
/* The request header in which an agent names its cluster. */
#define CLIENT_CLUSTER_HEADER "X-Brood-Cluster"
/* Later requests name this era of the cluster, so that servers of earlier eras refuse them with
 * FAULT_NO_LEADER. With 0, as at first, no server does. */
#define CLIENT_ERA_HEADER "X-Brood-Era"
void client_set_era(struct client *client, uint64_t era_id);
/* With more than `count` connections, one is closed when its request ends. At first 256. */
void client_keep_connections(struct client *client, unsigned count);
/* Later requests carry this bearer token, which is copied; NULL: none, as at first. */
void client_set_token(struct client *client, const char *token);
/* Returns the current token, for g_free; NULL: the previous one stays. */
typedef char *client_token_source(void *data);
/* The source is called before each request, and when a GET or HEAD gets 401. If it has another
 * token by then, that request is repeated, with a new timeout, and its caller never sees the
 * 401. */
void client_set_token_source(struct client *client, client_token_source *source, void *data);
/* The current credentials, for tls_credentials_unref; or NULL. */
struct tls_credentials *client_credentials(const struct client *client);
/* The last request's header "Authorization: …", borrowed until the next request; or NULL. */
const char *client_authorization(const struct client *client);
/* "https" for a client with credentials, else "http". */
const char *client_scheme(const struct client *client);

enum client_outcome {
    CLIENT_RESPONDED,   /* a complete HTTP response, of any status */
    CLIENT_UNREACHABLE, /* nothing was sent: refused, no route, unknown host, not trusted */
    CLIENT_BROKEN, /* the connection broke, or time ran out, after something may have been sent: the
                      outcome is unknown */
    CLIENT_CANCELLED,
};

struct client_response {
    enum client_outcome outcome;
    unsigned status;
    const char *body; /* zero-terminated; never NULL */
    size_t size;
    const char *error; /* a sentence when outcome is not CLIENT_RESPONDED */
    bool untrusted;    /* the server was reached, but its certificate was refused */
};

/* A body that is read while it is sent. That blocks the loop: for the command line. */
struct client_file {
    int descriptor; /* stays the caller's */
    uint64_t size;
    void (*on_sent)(void *data, uint64_t bytes); /* with the total so far; may be NULL */
    void *data;
};

struct client_request {
    const char *method;
    const char *url;            /* http[s]://host:port/path?query */
    const char *pinned_key;     /* SHA-256 of the host's public key, in base64; may be NULL */
    bool is_external;           /* the host is not in the cluster: errors do not suggest --cacert */
    const char *const *headers; /* "Name: value", NULL at the end; may be NULL */
    const char *body;           /* copied; NULL: none */
    size_t body_size;
    const struct client_file *file; /* of a PUT, in place of `body`; may be NULL */
    uint64_t connect_timeout_ms;    /* for TCP and TLS, after the name is resolved; 0: 2000 */
    uint64_t timeout_ms;            /* for the request and its response; 0: none */
    size_t body_size_max;           /* a longer response counts as broken; 0: 64 MiB */
    /* For bursts of short requests to one host, which would each cost a TLS handshake. While
     * CLIENT_PACED_MAX such requests are connecting, this one waits for the connection of another.
     * That takes at most CLIENT_PACED_WAIT_MS, which its timeouts do not include. */
    bool is_paced;
    void *data;
    /* Streaming (may be NULL): called for each header line of the response ("Name: value", no line
     * end), and for each part of the body as it arrives, which is then not kept for `done`. If
     * `on_body` returns false, the transfer pauses until client_resume, and that part is delivered
     * again. */
    void (*on_header)(struct client_call *call, const char *line, void *data);
    bool (*on_body)(struct client_call *call, const char *bytes, size_t size, void *data);
    /* May be NULL. Supplies the body of a PUT in chunks, in place of `body`. Returns the number of
     * bytes, 0 at the end, or -1 to pause the transfer until client_resume. */
    ssize_t (*read_body)(char *out, size_t size_max, void *data);
    /* Called exactly once, from the loop; never from inside client_send. The response is valid
     * during the call. */
    void (*done)(const struct client_response *response, void *data);
};

/* Starts a request; everything that it points at is copied. The handle is valid until `done` has
 * been called. */
struct client_call *client_send(struct client *client, const struct client_request *request);
/* The status of the response once a header has arrived; 0 before. */
unsigned client_call_status(const struct client_call *call);
/* Whether the host is not known to receive the request: there is no TCP connection yet, or TCP is
 * retransmitting. False for a host that acknowledges packets, however slowly it responds. */
bool client_call_is_stalled(const struct client_call *call);
void client_resume(struct client_call *call);
/* `done` is called with CLIENT_CANCELLED before this returns. */
void client_cancel(struct client_call *call);

#endif
