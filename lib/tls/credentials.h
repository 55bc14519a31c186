/* credentials.h — an immutable, validated snapshot of a process's PEM files: the trusted CAs, and
 * optionally its own certificate and key. Any thread. */
#ifndef BROOD_TLS_CREDENTIALS_H
#define BROOD_TLS_CREDENTIALS_H

#include "lib/tls/identity.h"
#include <glib.h>
#include <gnutls/gnutls.h>

#define TLS_FILE_BYTES_MAX (1024 * 1024) /* a system's whole list of authorities fits */

struct tls_files {
    const char *authority;
    const char *certificate, *key; /* both, or neither */
    /* What the certificate must be for. */
    enum tls_role role; /* TLS_NOBODY: its names are not checked */
    const char *name;
    const char *address; /* host:port at which its holder is reached; NULL: none */
};

/* A file's content, and the path of an in-memory copy. libcurl with GnuTLS accepts only paths, and
 * reads them for each connection. The originals might be partly replaced, or on a stalled disk. */
struct tls_file {
    gnutls_datum_t pem;
    char *copy_path; /* NULL: there is no such file */
    int copy_fd;
};

struct tls_credentials {
    struct tls_file authority, certificate, key;
    gnutls_certificate_credentials_t loaded;
    gnutls_priority_t priority;   /* TLS 1.2 and later */
    gnutls_datum_t ticket_key;    /* no session is resumed across a change of the files */
    struct tls_identity identity; /* of the certificate */
    char **names;                 /* in the certificate; NULL: there is none */
};

/* Reads the files; blocks. If they hold the same as for `former` (may be NULL), that is returned.
 * ownership  the caller has a reference to the result
 * errors     name the file and the cause: it cannot be read, the key does not match the
 *            certificate, peers with the same CAs would reject the certificate, or a handshake with
 *            it fails. The dates of a managed node's certificate are not checked */
struct tls_credentials *tls_credentials_read(const struct tls_files *files,
                                             struct tls_credentials *former, GError **error);
/* Checks that these CAs and this certificate, both in PEM, are usable with the key and for the
 * identity of `current`. Errors as for tls_credentials_read. */
bool tls_credentials_check_renewal(const struct tls_credentials *current, const char *authority,
                                   const char *certificate, GError **error);
struct tls_credentials *tls_credentials_ref(struct tls_credentials *credentials);
void tls_credentials_unref(struct tls_credentials *credentials); /* Accepts NULL */
typedef struct tls_credentials tls_credentials;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(tls_credentials, tls_credentials_unref)

#endif
