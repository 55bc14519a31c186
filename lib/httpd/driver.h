/* driver.h — a libmicrohttpd daemon that runs on a libuv loop, without a thread of its own. Loop
 * thread only; all callbacks are called there. */
#ifndef BROOD_HTTP_SERVE_DRIVER_H
#define BROOD_HTTP_SERVE_DRIVER_H

#include "lib/tls/watch.h"
#include <glib.h>
#include <microhttpd.h>
#include <stdint.h>
#include <uv.h>

/* Suspending and resuming a connection takes three system calls and a walk over all suspended
 * connections, which is more than a look-up costs. So a request that waits for just one round trip
 * between servers may linger for this long: it is not suspended, and libmicrohttpd keeps calling.
 */
#define HTTP_LINGER_MS 2

struct http_driver;

struct http_driver_options {
    int listen_fd;         /* from listener_open */
    struct tls_watch *tls; /* borrowed; NULL: plain HTTP */
    bool own_key;          /* with `tls`: present a new key instead of its certificate */
    unsigned connections_max;
    size_t connection_bytes; /* libmicrohttpd's buffer for each connection */
    uint64_t tick_ms;        /* how often to check for disconnected clients and call on_tick */

    void *data; /* passed to the callbacks */
    MHD_AccessHandlerCallback on_request;
    /* Also called for a connection that closes while its `request` is set (connections.h). */
    MHD_RequestCompletedCallback on_completed;
    /* The client has closed its side of the connection that has this `request`. Returns false to
     * have the connection closed. */
    bool (*on_disconnect)(void *request);
    void (*on_tick)(void *data);

    /* The rest may be NULL. */
    /* Receives the target as it was sent, and returns the request's state for on_request. With it,
     * libmicrohttpd decodes no percent escapes. */
    void *(*on_target)(void *data, const char *target, struct MHD_Connection *connection);
    /* An idle connection has been closed to make room (connections.h). */
    void (*on_evicted)(void *data, const char *client);
    void (*before_run)(void *data);
    /* Do all requests wait, and does at least one of them linger? */
    bool (*only_lingers)(void *data);
};

/* Starts to serve. Takes ownership of the listening socket, even if it fails and returns NULL. */
struct http_driver *http_driver_open(uv_loop_t *loop, const struct http_driver_options *options,
                                     GError **error);
/* With `own_key`, the digest of that key (see tls_issue_anonymous), borrowed; otherwise NULL. */
const char *http_driver_key(const struct http_driver *driver);
/* Schedules a run of the daemon. Call it after MHD_resume_connection, which causes no event. */
void http_driver_wake(struct http_driver *driver);
/* Runs the daemon now if a run is scheduled. Not from a callback of the driver. */
void http_driver_flush(struct http_driver *driver);
/* In on_request: may this request linger instead of being suspended? */
bool http_driver_may_linger(const struct http_driver *driver);
/* Sends the responses that are ready and closes all connections. The caller must have resumed every
 * connection, and must not suspend one from now on. No callback is called after this returns. The
 * loop must run once more to free the driver. */
void http_driver_close(struct http_driver *driver);

#endif
