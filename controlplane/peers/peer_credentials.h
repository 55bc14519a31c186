/* peer_credentials.h — what the files of peer_options hold: the secrets and the certificate by
 * which the servers of a cluster know each other. They are read as a whole and never change; when a
 * file does, they are read again (credential_watch.h). Any thread. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_CREDENTIALS_H
#define BROOD_CONTROLPLANE_PEERS_PEER_CREDENTIALS_H

#include "controlplane/peers/peer_hello.h"
#include "controlplane/peers/peer_options.h"
#include "tls/watch.h"
#include <glib.h>
#include <gnutls/x509.h>
#include <stdint.h>

/* A shorter secret could be found by brute force from one recorded handshake. */
#define PEER_SECRET_MIN 32
#define PEER_SECRET_MAX 4096 /* of all secrets together */

struct peer_credentials {
    gatomicrefcount references;
    GPtrArray *secrets;          /* GBytes *: the first one proves, each is accepted; NULL: none */
    struct tls_credentials *tls; /* NULL: no TLS */
};

/* Reads all files. An error says in one sentence which one is not good, and why: it cannot be read,
 * every user may read the secret, the key is another certificate's, the certificate is not for this
 * server, has expired, or is none that the other servers would accept.
 *
 * `former`: what was read before, or NULL. When the files hold the same it is returned again. A
 * changed secret must end with a newline, or it may be half written.
 *
 * ownership  the caller has a reference to what is returned */
struct peer_credentials *peer_credentials_read_if_changed(const struct peer_options *options,
                                                          struct peer_credentials *former,
                                                          GError **error);
struct peer_credentials *peer_credentials_ref(struct peer_credentials *credentials);
void peer_credentials_unref(struct peer_credentials *credentials); /* Accepts NULL */

/* Watches the same certificate, by the same rules, for the HTTP port. That is open before Raft
 * runs, and has other threads. */
struct tls_watch *peer_credentials_watch_for_http(const struct peer_options *options,
                                                  GError **error);

/* One secret a line; empty lines do not count. Pure. */
GPtrArray *peer_secrets_parse(const char *text, size_t size, GError **error);

/* Is it for the DNS name of server `id`? */
bool peer_certificate_is_of(gnutls_x509_crt_t certificate, uint64_t id);
/* Why a certificate whose verification has found `faults` is refused, as by peer_refusal_text. */
enum peer_refusal peer_certificate_refusal(unsigned faults);

#endif
