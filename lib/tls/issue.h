/* issue.h — creates keys (ECDSA P-256) and certificates. Any thread. */
#ifndef BROOD_TLS_ISSUE_H
#define BROOD_TLS_ISSUE_H

#include "lib/tls/verify.h"

#define TLS_BACKDATED_S 300 /* for machines whose clock is behind; see also LIMIT_BACKDATED_MS */
/* As tls_subject.lifetime_s: the certificate is valid whenever its CA is. */
#define TLS_LIFETIME_OF_AUTHORITY INT64_MAX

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
    const char *const *hosts;   /* a server's DNS names and addresses, NULL at the end; or NULL */
    int64_t now_s;              /* the date of issue, since 1970; 0: by the local clock */
    int64_t lifetime_s;         /* limited to the CA's remaining lifetime */
    uint64_t authority_version; /* see tls_identity */
};

/* Creates a CA. Its path length is not limited, so that it can cross-sign its successors. */
bool tls_issue_authority(int64_t lifetime_s, struct tls_pair *pair, GError **error);
/* Only a server's certificate is valid for TLS server authentication. */
bool tls_issue_certificate(const struct tls_pair *authority, const struct tls_subject *subject,
                           struct tls_pair *pair, GError **error);
/* Creates a self-signed certificate without an identity, for a port whose key clients pin. Returns
 * the SHA-256 of the public key in base64, for g_free; NULL with an error. */
char *tls_issue_anonymous(struct tls_pair *pair, GError **error);

/* ---- PEM text. Each returned string is for g_free; NULL is returned with an error. */

/* A new private key. */
char *tls_key_generate(GError **error);
/* The public key of a private key. Equal keys give equal text. */
char *tls_key_public(const char *key, GError **error);
/* A certificate signing request (PKCS #10) for a private key. */
char *tls_request_new(const char *key, GError **error);
/* The public key of an untrusted request, as from tls_key_public. The rest of the request is
 * ignored. Fails with ERROR_INVALID unless it is signed by that key, which must be ECDSA P-256. */
char *tls_request_public_key(const char *request, GError **error);
/* As tls_issue_certificate, for a key that stays with its holder. */
char *tls_issue_for_key(const struct tls_pair *authority, const struct tls_subject *subject,
                        const char *public_key, GError **error);
/* A certificate with which those who trust only `authority` accept what `successor` signs. */
char *tls_issue_cross(const struct tls_pair *authority, const struct tls_pair *successor,
                      GError **error);
/* The SHA-256 of the first certificate, in hexadecimal. NULL if there is none. */
char *tls_fingerprint(const char *certificate);

/* Convert a pair from and to text. The caller frees both strings, after an error too. */
bool tls_pair_import(const char *certificate, const char *key, struct tls_pair *pair,
                     GError **error);
bool tls_pair_export(const struct tls_pair *pair, char **certificate, char **key, GError **error);

/* PEM files; all block. The first file may hold several CAs; the one that matches the key is
 * used. */
bool tls_pair_read_authority(const char *certificate_file, const char *key_file,
                             struct tls_pair *pair, GError **error);
/* Replaces each file atomically, the key with mode 0600 and the certificate with 0644. */
bool tls_pair_write(const struct tls_pair *pair, const char *certificate_file, const char *key_file,
                    GError **error);
/* Likewise, for certificates alone. */
bool tls_write_certificate(const char *path, const char *pem, GError **error);

#endif
