/* verify.h — verifies certificates against the wall clock, and extracts their identity. Any
 * thread. */
#ifndef BROOD_TLS_VERIFY_H
#define BROOD_TLS_VERIFY_H

#include "lib/tls/identity.h"
#include <glib.h>
#include <gnutls/x509.h>

#define TLS_CHAIN_MAX 8     /* certificates */
#define TLS_LINEAGE_MAX 100 /* CA rotations that a node can miss */
/* The part of a certificate's subject that holds tls_identity.authority_version. */
#define TLS_VERSION_OID GNUTLS_OID_X520_ORGANIZATIONAL_UNIT_NAME
#define TLS_VERSION_PREFIX "brood CA version "

G_DEFINE_AUTO_CLEANUP_FREE_FUNC(gnutls_x509_crt_t, gnutls_x509_crt_deinit, NULL)
G_DEFINE_AUTO_CLEANUP_FREE_FUNC(gnutls_x509_privkey_t, gnutls_x509_privkey_deinit, NULL)

/* Its DNS names in lower case and its addresses, or else its common name; for g_strfreev. */
char **tls_certificate_names(gnutls_x509_crt_t certificate);
/* Whether the certificate is for exactly this role and name. A server certificate may be for
 * several ids. */
bool tls_certificate_is_for(gnutls_x509_crt_t certificate, enum tls_role role, const char *name);

/* Verifies a chain (the holder's certificate first) against the authorities of `trust`. It must be
 * valid for a TLS client, and for a TLS server if it names a server. It may have no identity.
 * errors  a sentence about the holder, without its subject: "has a certificate that …" */
bool tls_verify_chain(gnutls_certificate_credentials_t trust, gnutls_x509_crt_t *chain,
                      unsigned count, struct tls_identity *identity, GError **error);

/* Returns the identity that a chain claims, after tls_verify_chain has rejected it. It grants
 * nothing: only the key is certain, if the holder has used it in a handshake. Both dates are 0
 * unless the chain is signed by `trust` and has no fault other than its dates. */
struct tls_identity tls_claimed_identity(gnutls_certificate_credentials_t trust,
                                         gnutls_x509_crt_t *chain, unsigned count);

/* Follows CA rotations that the holder of `trust` has missed. `lineage` is untrusted PEM text: up
 * to TLS_LINEAGE_MAX cross-certificates, the oldest first, and then the current CA. Dates are
 * ignored. Returns that CA in PEM, for g_free, if signatures lead to it from a CA in `trust`; else
 * NULL. */
char *tls_follow_lineage(gnutls_certificate_credentials_t trust, const char *lineage);

/* For an error about a chain that is expired or not valid yet: "valid from … to …, and the clock
 * here says …". `encoded` has the certificates as a peer sent them. `trust` may be NULL.
 * Returns a string for g_free, or NULL if there is no certificate that can be parsed. */
char *tls_describe_period(gnutls_certificate_credentials_t trust, const gnutls_datum_t *encoded,
                          unsigned count, gnutls_x509_crt_fmt_t format);

/* Stores the SHA-256 of a public key in PEM, as in tls_identity, or "" if the key is invalid. */
void tls_key_id(const char *pem, char id[TLS_KEY_ID_SIZE]);

/* Whether `key` is the private key of `certificate`. */
bool tls_certificate_has_key(gnutls_x509_crt_t certificate, gnutls_x509_privkey_t key);

#endif
