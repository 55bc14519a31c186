/* listener_store.h — keeps the listening sockets of the node's proxies open while one process
 * replaces another (docs/design/proxy.md#restarting-a-proxy). Loop thread only.
 *
 * A client connects to LISTENER_STORE_FILE and sends the address of its listener. The response has
 * the socket that the same user has stored for that address, if there is one. Otherwise the client
 * creates the socket, and sends the address again with it. It then keeps the connection open. A
 * socket is closed a few seconds after the last such connection, or as soon as its user is no
 * longer admitted. */
#ifndef BROOD_AGENT_EXPOSURE_LISTENER_STORE_H
#define BROOD_AGENT_EXPOSURE_LISTENER_STORE_H

#include <glib.h>
#include <uv.h>

struct listener_store;
/* Listens in `directory`, and serves only the users for which `admits` returns true. Returns NULL
 * with an error. */
struct listener_store *listener_store_open(uv_loop_t *loop, const char *directory,
                                           bool (*admits)(uid_t user, void *data), void *data,
                                           GError **error);
/* Freed by the loop. Accepts NULL. */
void listener_store_close(struct listener_store *store);

#endif
