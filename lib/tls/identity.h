/* identity.h — the identity in a certificate. Pure.
 *
 * The role is part of a DNS name in it: server-ID.brood, NODE.agent.brood or NAME.client.brood. */
#ifndef BROOD_TLS_IDENTITY_H
#define BROOD_TLS_IDENTITY_H

#include <stdint.h>

#define TLS_NAME_SIZE 64
#define TLS_KEY_ID_SIZE 65
#define TLS_METRICS_CLIENT "metrics" /* the client that may read the agents' metrics */

enum tls_role { TLS_NOBODY, TLS_SERVER, TLS_AGENT, TLS_CLIENT };

struct tls_identity {
    enum tls_role role;
    char name[TLS_NAME_SIZE]; /* "3", "n1", "ann"; "" for nobody */
    /* Authority.version when the cluster issued the certificate; 0: it is from another PKI. */
    uint64_t authority_version;
    /* Since 1970: when the certificate became valid, and when it or its chain expires. */
    int64_t issued_s, expires_s;
    char key[TLS_KEY_ID_SIZE]; /* the SHA-256 of its public key, in lower-case hexadecimal */
};

/* Whether the certificate is a node's, and from the cluster's own CA, which can renew it. */
static inline bool tls_identity_is_managed_node(const struct tls_identity *identity)
{
    return identity->role == TLS_AGENT && identity->authority_version != 0;
}

/* The DNS name for a role other than TLS_NOBODY; for g_free. */
char *tls_identity_dns_name(enum tls_role role, const char *name);
/* The role and name that a certificate's names (NULL at the end) give it. Only a server may have
 * further names: an agent or a client with an address could pose as the server at that address, so
 * it gets TLS_NOBODY. */
struct tls_identity tls_identity_of_names(const char *const *names);

/* One line, for a server that forwards a request; for g_free. Not for TLS_NOBODY. */
char *tls_identity_format(const struct tls_identity *identity);
/* Returns TLS_NOBODY if `text` is NULL or not such a line. */
struct tls_identity tls_identity_parse(const char *text);

#endif
