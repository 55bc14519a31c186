/* authority.h — creates the cluster's certificate authority, and signs with it. Its key is in plain
 * text only during these calls. Any thread. See docs/design/security.md. */
#ifndef BROOD_CONTROLPLANE_AUTHORITY_H
#define BROOD_CONTROLPLANE_AUTHORITY_H

#include "lib/model/auth/secret_sealing.h"
#include "lib/model/schema/storage.pb-c.h"
#include "lib/tls/issue.h"

/* Creates a CA, and seals its key with the first of `keys`. With `previous` (may be NULL), the new
 * CA is its cross-signed successor, and the bundle has both.
 * Returns a message for message_free; NULL with an error. */
Brood__Authority *authority_new(const Brood__Authority *previous, const struct secret_keys *keys,
                                GError **error);

/* Issues a certificate for `public_key` (see tls_request_public_key). If the subject's lifetime is
 * 0, the cluster's is used. A server's certificate lasts as long as the CA.
 * Returns it in PEM, followed by any cross-certificate, for g_free.
 * errors  `keys` (may be NULL) cannot open the CA's key, or the CA has expired */
char *authority_sign(const Brood__Authority *authority, const struct secret_keys *keys,
                     const struct tls_subject *subject, const char *public_key, GError **error);

struct proposals;
/* Proposes to store a copy in the replicated state, and does not wait for the result. */
void authority_propose(Brood__Authority *authority, struct proposals *proposals);

/* The copy in a server's --tls-dir; both block. Writing is atomic and durable. Reading returns a
 * message for message_free, or NULL with an error: G_FILE_ERROR_NOENT if there is no copy. */
bool authority_write(const Brood__Authority *authority, const char *directory, GError **error);
Brood__Authority *authority_read(const char *directory, GError **error);

#endif
