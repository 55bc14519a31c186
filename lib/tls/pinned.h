/* pinned.h — TLS sessions with an agent. Its certificate is self-signed, and its registration has
 * the digest of its key. Any thread. */
#ifndef BROOD_TLS_PINNED_H
#define BROOD_TLS_PINNED_H

#include <gnutls/gnutls.h>

/* Returns a non-blocking client session on `fd` that accepts only the key with this SHA-256 digest,
 * in base64. It borrows all arguments; a NULL `priority` selects the defaults. For gnutls_deinit.
 */
gnutls_session_t tls_pinned_session_new(int fd, const char *key,
                                        gnutls_certificate_credentials_t credentials,
                                        gnutls_priority_t priority);

#endif
