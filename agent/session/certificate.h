/* certificate.h — renews the node's certificate and its trusted CAs in --tls-dir. The leader
 * decides when to renew and when to try again, and reports failures as problems. Loop thread only.
 * See docs/design/security.md#the-certificate-authority. */
#ifndef BROOD_AGENT_SESSION_CERTIFICATE_H
#define BROOD_AGENT_SESSION_CERTIFICATE_H

#include "agent/session/session.h"

struct certificate_renewal;
/* Borrows all arguments. `tls` watches the files in `directory`. */
struct certificate_renewal *certificate_renewal_open(uv_loop_t *loop, struct session *session,
                                                     struct tls_watch *tls, const char *directory);
/* Call it directly after session_close. Does not wait for the disk. Accepts NULL. */
void certificate_renewal_close(struct certificate_renewal *renewal);

/* Makes one attempt, unless one is in progress. The session must be registered. The files are
 * replaced only by ones that this machine can use. */
void certificate_renewal_begin(struct certificate_renewal *renewal);
/* Reacts to a failed request, at most once per second. If `server` has rejected the certificate,
 * asks it for a new one. If the node does not trust `server`, follows the CA rotations that it has
 * missed. The session need not be registered. */
void certificate_renewal_repair(struct certificate_renewal *renewal, const char *server,
                                enum request_failure failure);

#endif
