/* connections.h — the open connections of an HTTP thread, to find those whose client has gone. HTTP
 * thread only.
 *
 * libmicrohttpd 0.9.75 uses edge-triggered epoll. If a client's close arrives with its last bytes,
 * no further event follows, and the connection would stay until the idle timeout. Nor does it watch
 * a suspended connection. So each is also in an epoll set of ours, which reports only hang-ups. */
#ifndef BROOD_HTTP_SERVE_CONNECTIONS_H
#define BROOD_HTTP_SERVE_CONNECTIONS_H

#include <microhttpd.h>
#include <netinet/in.h>
#include <stdbool.h>

struct request;

struct connection {
    struct MHD_Connection *handle;
    char address[INET6_ADDRSTRLEN]; /* the client's; "" until it is asked for */
    struct tls_connection *tls;     /* NULL: plain HTTP */
    struct request *request;        /* the one that is being read or answered; NULL: none */
};

/* libmicrohttpd's callback; `cls` is the thread. */
void connections_notify(void *cls, struct MHD_Connection *handle, void **context,
                        enum MHD_ConnectionNotificationCode code);
struct connection *connections_find(struct MHD_Connection *handle);

/* The client's IP address; it belongs to the connection. */
const char *connections_address(struct MHD_Connection *handle);
/* Is the client on this machine? */
bool connections_is_local(struct MHD_Connection *handle);

struct http_thread;
/* Closes the connections whose client has gone. Called periodically. */
void connections_sweep(struct http_thread *thread);

#endif
