/* witness_socket.h — a node's UDP socket and key, by which it asks witnesses and acts as one. It
 * passes on only authentic packets (witness_packet.h), and decides nothing. */
#ifndef BROOD_AGENT_LEASE_WITNESS_SOCKET_H
#define BROOD_AGENT_LEASE_WITNESS_SOCKET_H

#include "agent/lease/decide/witness_packet.h"
#include <glib.h>
#include <uv.h>

struct witness_socket;

/* Binds to the host of `listen` ("host:port"). The port is that of `note`, or else of `listen`, so
 * that other nodes still find this one after the agent was restarted; the key is that of `note`, or
 * a new one. `note` may be NULL. If the port is taken, logs a warning and uses any. `advertise` is
 * the host by which others reach this node, if that of `listen` is a wildcard. May block while it
 * resolves a name. Any thread. */
struct witness_socket *witness_socket_open(const char *listen, const char *advertise,
                                           const Brood__LeaseNote *note, GError **error);
/* Address and key for a registration; borrowed, and constant. Any thread. */
const Brood__Witness *witness_socket_identity(const struct witness_socket *socket);
/* Sets the port and the private key in `note`, which borrows the key. Any thread. */
void witness_socket_fill_note(const struct witness_socket *socket, Brood__LeaseNote *note);

/* ---- from here on, only the thread of `loop` */

struct witness_socket_hooks {
    void *data;
    const Brood__LeaseParameters *(*parameters)(void *data); /* the current ones; may be NULL */
    /* Another node asks this one to vouch; returns whether it does. */
    bool (*vouch)(const struct witness_packet *request, void *data);
    void (*response)(const struct witness_packet *response, void *data);
};
void witness_socket_start(struct witness_socket *socket, uv_loop_t *loop,
                          const struct witness_socket_hooks *hooks);
/* Sends a request to the witness in its slot. Never blocks; the packet may be lost. */
void witness_socket_send(struct witness_socket *socket, const struct witness_packet *request);
/* No hook is called any more. If it was started, the loop's next turn frees it. Accepts NULL. */
void witness_socket_close(struct witness_socket *socket);

#endif
