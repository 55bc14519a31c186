/* sender.h — what is checked of every request before it is routed: that no foreign web page has
 * caused it, and its client certificate. HTTP thread only. */
#ifndef BROOD_HTTP_AUTH_SENDER_H
#define BROOD_HTTP_AUTH_SENDER_H

#include "http/request.h"

/* On a forwarded request: the certificate that the first server saw, as by tls_identity_format. */
#define SENDER_CERTIFICATE_HEADER "X-Brood-Certificate"

/* Sets request->certificate, request->from_server and request->forwarded.
 * errors  FAULT_FORBIDDEN for Host or Origin, FAULT_UNAUTHORIZED for the certificate */
bool sender_check(struct request *request, struct fault *fault);

#endif
