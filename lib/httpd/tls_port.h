/* tls_port.h — TLS for a libmicrohttpd daemon that a uv loop drives. Loop thread only.
 *
 * libmicrohttpd creates each connection's GnuTLS session and runs it. This gives the session the
 * current credentials, lets it be resumed, requests a client certificate, and responds to a client
 * that speaks plain HTTP. */
#ifndef BROOD_HTTP_SERVE_TLS_PORT_H
#define BROOD_HTTP_SERVE_TLS_PORT_H

#include "lib/tls/watch.h"
#include <microhttpd.h>
#include <uv.h>

struct tls_port;
struct tls_connection;

/* `wake(data)` schedules a run of the daemon. NULL if `watch` is NULL: such a port is plain. */
struct tls_port *tls_port_new(uv_loop_t *loop, struct tls_watch *watch, void (*wake)(void *data),
                              void *data);
/* Presents a new key of its own instead of the watch's certificate. Before the first connection.
 * Returns what tls_issue_anonymous does. */
char *tls_port_use_own_key(struct tls_port *port, GError **error);
/* Ends the handshakes in progress; the daemon must run once more before it is stopped. Accepts
 * NULL. */
void tls_port_stop(struct tls_port *port);
/* After the daemon has been stopped. Accepts NULL. */
void tls_port_free(struct tls_port *port);

/* For MHD_start_daemon: a flag, and the value of an MHD_OPTION_ARRAY. Both take NULL. */
unsigned tls_port_flags(const struct tls_port *port);
const struct MHD_OptionItem *tls_port_options(const struct tls_port *port);

/* From MHD_OPTION_NOTIFY_CONNECTION. NULL for a plain port. Freed by the loop's next turn. */
struct tls_connection *tls_connection_open(struct tls_port *port, struct MHD_Connection *handle);
void tls_connection_close(struct tls_connection *connection); /* Accepts NULL */

/* The identity in the client's certificate; TLS_NOBODY if it has sent none. Call it for each
 * request: the certificate is verified again once it has expired, or the authorities have changed.
 * errors  why the certificate is refused, as a sentence for the client */
bool tls_connection_identify(struct tls_connection *connection, struct tls_identity *identity,
                             GError **error);
/* After tls_connection_identify has failed: what the certificate claims (tls_claimed_identity). */
struct tls_identity tls_connection_claim(const struct tls_connection *connection);
/* The names in the watch's certificate when the connection began; borrowed. */
const char *const *tls_connection_own_names(const struct tls_connection *connection);

/* With TLS, libmicrohttpd writes a response's head and body separately. Between these two calls
 * they share a system call and a packet. Begin only a response whose body is complete and not
 * empty. Both accept NULL. */
void tls_connection_begin_response(struct tls_connection *connection);
void tls_connection_end_response(struct tls_connection *connection);

#endif
