/* certificate_expiry.h — when the agents' certificates expire and whose files are unusable, as the
 * leader learns with each renewal of a lease. Not replicated: a new leader knows all within a
 * lease. Any thread. */
#ifndef BROOD_HTTP_AUTH_CERTIFICATE_EXPIRY_H
#define BROOD_HTTP_AUTH_CERTIFICATE_EXPIRY_H

#include "lib/tls/identity.h"
#include "raft_fsm/store/state.h"

struct agent_certificates;
struct agent_certificates *agent_certificates_new(void);
void agent_certificates_free(struct agent_certificates *certificates);

/* The agent of `node` has shown this certificate, or none. `error` is why it does not use the files
 * on its disk, or NULL; it is copied. */
void agent_certificates_note(struct agent_certificates *certificates, const char *node,
                             const struct tls_identity *shown, const char *error);
/* When the certificate of `node` expires, in seconds since 1970; 0 if it is unknown. Sets `error`
 * to the node's last error, for g_free, or to NULL. */
int64_t agent_certificates_get(struct agent_certificates *certificates, const char *node,
                               char **error);
/* The certificate that expires first among the nodes of `state`; role TLS_NOBODY if there is none.
 */
struct tls_identity agent_certificates_first(struct agent_certificates *certificates,
                                             const struct state *state);

#endif
