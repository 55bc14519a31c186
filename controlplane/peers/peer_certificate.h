/* peer_certificate.h — a server's certificate, its key and the authority of all servers, from PEM
 * texts; for peer_credentials.c. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_CERTIFICATE_H
#define BROOD_CONTROLPLANE_PEERS_PEER_CERTIFICATE_H

#include "controlplane/peers/peer_credentials.h"
#include "controlplane/peers/peer_hello.h"
#include <gnutls/x509.h>
#include <stdbool.h>

struct peer_text {
    char *bytes; /* NULL: no such file is given */
    gsize size;
};
/* What was read of each file of peer_options. */
struct peer_texts {
    struct peer_text secret, certificate, key, authority;
};

/* Fills `into` with what TLS needs, and looks at it as the other servers will: an error says what
 * they would refuse. `options` has the names of the files, and whose certificate it is to be. */
bool peer_certificate_load(struct peer_credentials *into, const struct peer_options *options,
                           const struct peer_texts *texts, GError **error);
void peer_certificate_unload(struct peer_credentials *credentials);

/* Is it for the DNS name of server `id`? */
bool peer_certificate_is_of(gnutls_x509_crt_t certificate, uint64_t id);
/* Why a certificate whose verification has found `faults` is refused, as by peer_refusal_text. */
enum peer_refusal peer_certificate_refusal(unsigned faults);

#endif
