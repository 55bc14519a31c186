/* pinned.h — TLS sessions whose peer is known by a key instead of a certificate chain. The sessions
 * are non-blocking, borrow all arguments, and are freed with gnutls_deinit. Any thread. */
#ifndef BROOD_TLS_PINNED_H
#define BROOD_TLS_PINNED_H

#include "lib/tls/credentials.h"
#include <gnutls/gnutls.h>

/* Returns a client session with an agent, whose certificate is self-signed. It accepts only the key
 * with this SHA-256 digest, in base64. With NULL `credentials`, it presents no certificate. */
gnutls_session_t tls_pinned_session_new(int fd, const char *key,
                                        const struct tls_credentials *credentials);

/* A secret that both ends know, for one session. */
struct tls_shared_key;
/* Copies the bytes, which must be random. */
struct tls_shared_key *tls_shared_key_new(const uint8_t *bytes, size_t size);
/* Accepts NULL. */
void tls_shared_key_free(struct tls_shared_key *key);
/* Returns a TLS 1.3 session with that pre-shared key. `role` is GNUTLS_CLIENT or GNUTLS_SERVER. */
gnutls_session_t tls_shared_key_session_new(int fd, unsigned role, struct tls_shared_key *key);

#endif
