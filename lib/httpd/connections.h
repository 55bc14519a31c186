/* connections.h — the open connections of a driver, and who is at their other end. Loop thread
 * only.
 *
 * libmicrohttpd 0.9.75 uses edge-triggered epoll. If a client's close arrives with its last bytes,
 * no further event follows, and the connection would stay until the idle timeout. Nor does it watch
 * a suspended connection. So each is also in an epoll set of ours, which reports only hang-ups. */
#ifndef BROOD_HTTP_SERVE_CONNECTIONS_H
#define BROOD_HTTP_SERVE_CONNECTIONS_H

#include "lib/httpd/tls_port.h"
#include <microhttpd.h>
#include <netinet/in.h>

/* In a server's request to an agent: the name of the client on whose behalf it is sent. */
#define HTTP_CLIENT_HEADER "X-Brood-Client"

struct http_connection {
    struct MHD_Connection *handle;
    char address[INET6_ADDRSTRLEN]; /* the client's; "" until it is needed */
    struct tls_connection *tls;     /* NULL: plain HTTP */
    void *request; /* the one in progress, set and cleared by the driver's user; NULL: none */

    /* For connections_evict. The driver's user may set the first three. */
    char client[80];     /* who has last used it; "": its address */
    bool is_reserved;    /* it is never evicted */
    bool is_provisional; /* it may be evicted although it has a request */
    bool is_evicted;
    int hang_ups; /* see struct connections */
    GList link;
};

struct http_connection *connections_find(struct MHD_Connection *handle);
/* The client's IP address; it belongs to the connection. */
const char *connections_address(struct MHD_Connection *handle);
/* Is the client on this machine? */
bool connections_is_local(struct MHD_Connection *handle);
/* Has the client closed its side? */
bool connections_is_disconnected(struct MHD_Connection *handle);
/* Puts an unconnected socket in the place of the connection's, so that closing the connection does
 * not affect a duplicate of its descriptor. Only from the request handler, which is then called
 * again. Returns false, and leaves the socket in place, if there is no descriptor. */
bool connections_disown(struct MHD_Connection *handle);

/* ---- for the driver */

struct connections {
    int hang_ups;     /* an epoll descriptor with all of them */
    GQueue all;       /* the newest first */
    unsigned evicted; /* how many of them are about to close */
};

/* False with errno set; connections_clear is called either way. */
bool connections_init(struct connections *connections);
void connections_clear(struct connections *connections);
/* Takes ownership of `tls`, which may be NULL. The result is freed by connections_remove. */
struct http_connection *connections_add(struct connections *connections,
                                        struct MHD_Connection *handle, struct tls_connection *tls);
void connections_remove(struct connections *connections, struct http_connection *connection);
/* Closes some idle connections if nearly `count_max` are open, so that a new one is always
 * accepted. It chooses the oldest of the clients that have the most, and calls `on_evicted`, which
 * may be NULL, for each. */
void connections_evict(struct connections *connections, unsigned count_max,
                       void (*on_evicted)(void *data, const char *client), void *data);
/* Closes each connection whose client has disconnected, unless it has a request for which
 * `on_disconnect` returns true. */
void connections_sweep(struct connections *connections, bool (*on_disconnect)(void *request));

#endif
