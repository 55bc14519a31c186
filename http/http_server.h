/* http_server.h — the REST API: HTTP threads, each a libuv loop that drives libmicrohttpd and
 * libcurl.
 *
 * Opened before the control plane's loop runs, closed before the operations are; freed after them,
 * because the loop may call until then. */
#ifndef BROOD_HTTP_HTTP_SERVER_H
#define BROOD_HTTP_HTTP_SERVER_H

#include "http/core/http_options.h"
#include <glib.h>
#include <stdint.h>

struct http_server;

/* Binds, starts the threads, and makes the process ignore SIGPIPE. Strings are copied. The control
 * plane must outlive http_server_close. NULL with an error that names the address. */
struct http_server *http_server_open(const struct http_options *options, struct controlplane *plane,
                                     GError **error);
/* The port that is listened on. */
unsigned http_server_port(const struct http_server *server);
/* Ends every request (503 for those that wait) and joins the threads. Operations in progress
 * continue, and their results are discarded. Not from an HTTP thread. Accepts NULL. */
void http_server_close(struct http_server *server);
/* After http_server_close, once no operation is in progress and the loop calls no more subscribers.
 * Accepts NULL. */
void http_server_free(struct http_server *server);

/* Borrowed until http_server_free. */
struct object_store *http_server_objects(const struct http_server *server);

#endif
