/* raw_connection.h — a connection to a server for a protocol other than plain HTTP requests. It
 * verifies the server exactly as requests do. One thread at a time. */
#ifndef BROOD_CLIENT_RAW_CONNECTION_H
#define BROOD_CLIENT_RAW_CONNECTION_H

#include "lib/client/client.h"

struct raw_connection;
/* Connects to the host of `url` with the TLS credentials of `client`. Blocks for at most
 * `timeout_ms`. Returns NULL with an error if that fails. */
struct raw_connection *raw_connection_open(const struct client *client, const char *url,
                                           unsigned timeout_ms, GError **error);
void raw_connection_close(struct raw_connection *connection);

/* The non-blocking socket, borrowed, to wait for events. */
int raw_connection_socket(const struct raw_connection *connection);
/* Like recv(2) and send(2), for a `struct raw_connection`. */
ssize_t raw_connection_receive(void *connection, void *bytes, size_t size);
ssize_t raw_connection_send(void *connection, const void *bytes, size_t size);

#endif
