/* sender.h — what is checked of every request before it is routed: that no foreign web page has
 * caused it, and its client certificate. HTTP thread only. */
#ifndef BROOD_HTTP_AUTH_SENDER_H
#define BROOD_HTTP_AUTH_SENDER_H

#include "http/core/request.h"

/* Sets request->certificate, request->from_server and request->forwarded. A node that is known
 * by its key passes with any certificate, so sender_check_node must follow.
 * errors  FAULT_FORBIDDEN for Host or Origin, FAULT_UNAUTHORIZED for the certificate */
bool sender_check(struct request *request, struct fault *fault);

/* The time of day, in ms since 1970, by which tokens expire and the nodes' certificates are dated.
 * It is that of most servers, so that one wrong clock locks nobody out. */
uint64_t sender_date_ms(const struct request *request);

/* Checks whether a node's certificate may be used for the request's route. One that has expired, or
 * is from a retired CA, can only be renewed. Other senders pass. The caller holds the state's lock.
 * errors  FAULT_UNAUTHORIZED */
bool sender_check_node(const struct request *request, const struct state *state,
                       struct fault *fault);

#endif
