/* issue.h — creates keys (ECDSA P-256) and certificates. Any thread. */
#ifndef BROOD_TLS_ISSUE_H
#define BROOD_TLS_ISSUE_H

#include "lib/tls/verify.h"

#define TLS_BACKDATED_S 300 /* for machines whose clock is behind; see also LIMIT_BACKDATED_MS */

/* Begins zeroed, and is cleared by the caller after an error too. */
typedef struct tls_pair {
    gnutls_x509_crt_t certificate;
    gnutls_x509_privkey_t key;
} tls_pair;
void tls_pair_clear(struct tls_pair *pair);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(tls_pair, tls_pair_clear)

struct tls_subject {
    enum tls_role role;
    const char *name;
    const char *const *hosts; /* a server's DNS names and addresses, NULL at the end; or NULL */
    int64_t lifetime_s;       /* limited to the CA's remaining lifetime */
};

/* Creates a CA that can sign certificates, but not intermediate CAs. */
bool tls_issue_authority(int64_t lifetime_s, struct tls_pair *pair, GError **error);
/* Only a server's certificate is valid for TLS server authentication. */
bool tls_issue_certificate(const struct tls_pair *authority, const struct tls_subject *subject,
                           struct tls_pair *pair, GError **error);
/* Creates a self-signed certificate without an identity, for a port whose key clients pin. Returns
 * the SHA-256 of the public key in base64, for g_free; NULL with an error. */
char *tls_issue_anonymous(struct tls_pair *pair, GError **error);

/* PEM files; both block. The first file may hold several CAs; the one that matches the key is
 * used. */
bool tls_pair_read_authority(const char *certificate_file, const char *key_file,
                             struct tls_pair *pair, GError **error);
/* Replaces each file atomically, the key with mode 0600 and the certificate with 0644. */
bool tls_pair_write(const struct tls_pair *pair, const char *certificate_file, const char *key_file,
                    GError **error);

#endif
