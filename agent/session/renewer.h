/* renewer.h — renews the node's lease, and does nothing else.
 *
 * It has its own thread and its own socket to the warden, so the lease never waits for a disk, a
 * name service or a log. Its owner is the agent's main loop. While that is stalled, renewals go on
 * and report the stall (lease.h) and its cause (waits.h). */
#ifndef BROOD_AGENT_SESSION_RENEWER_H
#define BROOD_AGENT_SESSION_RENEWER_H

#include "agent/decide/lease.h"
#include "model/brood.pb-c.h"
#include "tls/watch.h"
#include <glib.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

/* Called in the owner's loop, about the session that was begun last. Arguments are borrowed. */
struct renewer_hooks {
    void *data;
    /* `server` ("http://host:port") has extended the lease. The warden has been notified. */
    void (*granted)(const struct lease *lease, const Brood__LeaseGrant *grant, const char *server,
                    void *data);
    void (*refused)(void *data); /* the session is over, and is no longer renewed */
    void (*failed)(const char *server, const char *why, void *data); /* it is tried again */
};

struct renewer;
/* `servers`: as for endpoints_new. `socket`: WARDEN_LEASE_FD, which stays the caller's, or -1. */
struct renewer *renewer_open(uv_loop_t *owner, const char *servers, struct tls_watch *tls,
                             const char *token, const char *node, int socket,
                             const struct renewer_hooks *hooks, GError **error);
/* Ends the thread; freed by the owner's loop. No hook is called any more. Accepts NULL. */
void renewer_close(struct renewer *renewer);

/* Renews for this session from now on, beginning at once. `lease` is what is known of it. */
void renewer_begin(struct renewer *renewer, uint64_t session, const struct lease *lease);
void renewer_stop(struct renewer *renewer);
/* Replaces the list of servers, as endpoints_update does. */
void renewer_set_servers(struct renewer *renewer, char *const *servers, size_t count);

#endif
