/* renewer.h — renews the node's lease with a leader, and runs its lease_holder.
 *
 * It has its own thread and its own socket to the warden, so the lease never waits for a disk, a
 * name service or a log. Its owner is the agent's main loop. While that is stalled, renewals go on
 * and report the stall (lease.h) and its cause (waits.h).
 *
 * A slow renewal is hedged, not cancelled (lease_limits), so grants arrive late and out of order.
 * A late grant is safe because a lease counts from when its request was sent. Parameters stay in
 * order because a grant is applied only if no parameters have arrived since then: it is either for
 * the version that its request named, which the node still holds, or it brings a later one. */
#ifndef BROOD_AGENT_SESSION_RENEWER_H
#define BROOD_AGENT_SESSION_RENEWER_H

#include "agent/lease/lease_holder.h"
#include "agent/session/request_slot.h"
#include "lib/tls/watch.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

/* Called in the owner's loop. Arguments are borrowed. */
struct renewer_hooks {
    void *data;
    /* A leader or the witnesses have extended the lease. */
    void (*lease)(const struct lease *lease, void *data);
    /* The others concern the session that was begun last. `server` is "http://host:port". */
    void (*granted)(const Brood__LeaseGrant *grant, const char *server, void *data);
    void (*refused)(void *data); /* the session has ended and is no longer renewed */
    /* The renewal will be retried. */
    void (*failed)(const char *server, const char *why, enum request_failure failure, void *data);
    /* After renewer_leave: no later agent can continue the lease. Not called if that has failed. */
    void (*given_up)(void *data);
};

struct renewer;
/* `servers`: as for endpoints_new. `socket`: WARDEN_LEASE_FD, which stays the caller's, or -1. */
struct renewer *renewer_open(uv_loop_t *owner, const char *servers, struct tls_watch *tls,
                             const char *node, int socket, const struct renewer_hooks *hooks,
                             GError **error);
/* Ends the thread; freed by the owner's loop. No hook is called any more. Accepts NULL. */
void renewer_close(struct renewer *renewer);

/* Continues the lease of the previous agent, if `inherited` has one, and from now on acts as a
 * witness. Takes `socket` over; it may be NULL. Call it once, before renewer_begin. */
void renewer_start(struct renewer *renewer, const struct warden_lease *inherited,
                   struct witness_socket *socket);
/* Renews for this session from now on, beginning at once. `lease_ms` sets the timeouts until the
 * first grant. `cluster_id` is copied, and may be NULL. `era_id` is for client_set_era. */
void renewer_begin(struct renewer *renewer, const char *cluster_id, uint64_t era_id,
                   uint64_t session, uint64_t lease_ms);
/* Stops renewing. Witnesses may still extend the lease. */
void renewer_stop(struct renewer *renewer);
/* Releases the lease permanently. After this returns, the node no longer vouches for others. */
void renewer_leave(struct renewer *renewer);
/* The index of the last assignments of this session, or 0. Renewals cite it, so that the leader
 * notices if assignments do not arrive. */
void renewer_set_assignments_index(struct renewer *renewer, uint64_t index);
/* See LeaseRequest.erased_index. */
void renewer_set_erased_index(struct renewer *renewer, uint64_t index);
/* A child has just been fenced. Renewals say how long ago, for the leader's warning. */
void renewer_record_fence(struct renewer *renewer);
/* Whether the agent has statuses that no leader has acknowledged. Renewals say so, and the leader
 * then keeps a silent node's children `unknown`. */
void renewer_set_reports_pending(struct renewer *renewer, bool pending);
/* Why the node's certificate could not be renewed, or NULL. Renewals pass a copy to the leader. */
void renewer_set_certificate_error(struct renewer *renewer, const char *error);
/* Copies the findings, which every renewal repeats until they are replaced. */
void renewer_set_findings(struct renewer *renewer, const Brood__ProcessFindings *findings);
/* Copies a measurement, for the next renewal. */
void renewer_set_resources(struct renewer *renewer, const Brood__MachineResources *resources);
/* Whether an exit or a removal cannot be recorded. If that lasts, the leader lets the lease expire.
 * No later agent continues a lease that is granted meanwhile. */
void renewer_set_records_stale(struct renewer *renewer, bool stale);
/* The newest state of the lease, which the hook may not have reported yet. */
struct lease_view renewer_view(struct renewer *renewer);
/* Replaces the list of servers, as endpoints_update does. */
void renewer_set_servers(struct renewer *renewer, char *const *servers, size_t count);

#endif
