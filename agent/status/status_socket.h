/* status_socket.h — the Unix socket `status.sock` in the agent's data directory. The agent writes
 * its status to each connection and closes it; it reads nothing. Only the agent's user and root can
 * connect, so the socket needs no server, certificate or token. */
#ifndef BROOD_AGENT_STATUS_STATUS_SOCKET_H
#define BROOD_AGENT_STATUS_STATUS_SOCKET_H

#include <glib.h>
#include <uv.h>

#define STATUS_SOCKET_NAME "status.sock"

/* Returns the text for one connection, for g_free. */
typedef char *status_socket_describe(void *data);

struct status_socket;
/* Replaces the socket of a former agent. Loop thread only, as is the next. */
struct status_socket *status_socket_open(uv_loop_t *loop, const char *data_dir,
                                         status_socket_describe *describe, void *data,
                                         GError **error);
/* `describe` is not called any more; the loop's next turn frees it. Accepts NULL. */
void status_socket_close(struct status_socket *self);

/* The client of STATUS_SOCKET_NAME, or of the warden's WARDEN_RELOAD_SOCKET: returns the text, for
 * g_free. Blocks for up to `timeout_ms` in each step. */
char *status_socket_read(const char *data_dir, const char *name, unsigned timeout_ms,
                         GError **error);

#endif
