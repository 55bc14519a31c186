/* forward.h — a follower proxies a request to the leader. HTTP thread only. */
#ifndef BROOD_HTTP_FORWARD_FORWARD_H
#define BROOD_HTTP_FORWARD_FORWARD_H

#include "http/core/request.h"
#include "http/forward/batch_sender.h"
#include "lib/client/call.h"

#define FORWARD_MS 15000 /* the timeout, besides what the request itself may wait for */
/* How long an action may first wait for a key to wake. The command line waits longer. */
#define FORWARD_WAKE_MS 25000

#define FORWARD_WAITED_HEADER "X-Brood-Waited-Ms"  /* by the client, before it was forwarded */
#define FORWARD_TAKEN_HEADER "X-Brood-Taken-Index" /* request.taken_index */
#define FORWARD_FROM_HEADER "X-Brood-From"         /* the client's address */
#define FORWARD_CERTIFICATE_HEADER "X-Brood-Certificate" /* its own, by tls_identity_format */

/* For every request that needs the leader. False: this server leads, and the caller handles
 * the request. True: the request was forwarded, redirected (?redirect) or refused with 503, or it
 * waits for an election and is then dispatched again. A route's `receive` may call it too: the body
 * is then streamed to the leader, and no election is waited for. */
bool forward_unless_leader(struct request *request);
/* For a read at a server whose state could not be confirmed as current. Frees the request's data,
 * and starts the read again after an election, or at the leader; otherwise responds with 503. */
void forward_unconfirmed_read(struct request *request);
/* Call when the servers or their leader have changed. Sends pending reads to a new leader, and
 * fails the pending writes of agents. A leader that lost power or is cut off would never respond to
 * them, and many of them wait for just that failover. While no leader is known, the pending reads
 * of other clients wait for an election like new ones, and then fail. */
void forward_on_leader(struct http_thread *thread);
/* Sends the leader GET /v1/tokens/self with the request's token, as request->wait.call. False: no
 * other server is known to lead. */
bool forward_verify_token(struct request *request, uint64_t timeout_ms,
                          void (*done)(struct call_response *response, void *request));
/* Whether another server is known to lead. */
bool forward_has_other_leader(struct request *request);
/* Sends that leader a PUT without a body by batch_send, while `request` stays here. It has the
 * credentials of the request, or those of this server if the request is an agent's. */
void forward_side_write(struct request *request, const char *target, batch_done *done);
/* Sends `call` to the leader, which may be this server, with the credentials of `request`, which
 * stays here. Returns as call_send does, or NULL if no leader is known. Each call in progress needs
 * a connection, so the caller limits their number. */
struct client_call *forward_side_request(struct request *request, struct call_request call);

#endif
