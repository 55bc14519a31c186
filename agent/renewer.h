/* renewer.h — renews the node's lease, and does nothing else.
 *
 * Its loop has a thread of its own, so that the lease hangs on nothing that the agent may have to
 * wait for: no disk, no name service, no child, no log. It tells the warden itself how long the
 * lease goes on, over a socket that carries nothing else. Its owner, the agent's main loop, hears
 * of it when it comes round; while it does not, the renewals go on, and say so
 * (pulse.h), with what is waited for (waits.h). */
#ifndef BROOD_AGENT_RENEWER_H
#define BROOD_AGENT_RENEWER_H

#include "agent/decide/lease.h"
#include "model/brood.pb-c.h"
#include <glib.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

/* Called in the owner's loop, about the session that was begun last. Arguments are borrowed. */
struct renewer_hooks {
    void *data;
    /* The lease has moved, which the warden knows. `server` granted it ("http://host:port"). */
    void (*granted)(const struct lease *lease, const Brood__LeaseGrant *grant, const char *server,
                    void *data);
    void (*refused)(void *data); /* the session is over; nothing more is asked for it */
    void (*failed)(const char *server, const char *why, void *data); /* it is tried again */
};

struct renewer;
/* `servers`: as endpoints_new takes them; `socket`: WARDEN_LEASE_FD, which stays the caller's, or
 * -1. */
struct renewer *renewer_open(uv_loop_t *owner, const char *servers, const char *node, int socket,
                             const struct renewer_hooks *hooks, GError **error);
/* Ends the thread; freed by the owner's loop. No hook is called any more. NULL is taken. */
void renewer_close(struct renewer *renewer);

/* Renews for this session from now on, beginning at once. `lease` is what is known of it. */
void renewer_begin(struct renewer *renewer, uint64_t session, const struct lease *lease);
void renewer_stop(struct renewer *renewer);
/* Where to ask: as endpoints_update takes them. */
void renewer_set_servers(struct renewer *renewer, char *const *servers, size_t count);

#endif
