/* certificate.h — renews the node's certificate and its trusted CAs in --tls-dir. The leader
 * decides when to renew and when to try again, and reports failures as problems. Loop thread only.
 * See docs/decisions/0072-certificate-renewal.md. */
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

#endif
