/* peer_tls.h — mutual TLS (1.2 or later) between two servers, on memory buffers. The caller does
 * the socket I/O. Buffers one chunk of input, and the pending output. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_TLS_H
#define BROOD_CONTROLPLANE_PEERS_PEER_TLS_H

#include "controlplane/peers/peer_hello.h"
#include "lib/tls/credentials.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>

#define PEER_TLS_CHUNK (16 * 1024)

struct peer_tls;
/* Keeps a reference to `credentials`. */
struct peer_tls *peer_tls_new(struct tls_credentials *credentials, enum peer_role role);
void peer_tls_free(struct peer_tls *tls); /* Accepts NULL */

/* The buffer for up to PEER_TLS_CHUNK received bytes. Call it only when all earlier input has been
 * consumed, that is, after PEER_TLS_MORE. */
uint8_t *peer_tls_capacity(struct peer_tls *tls);
void peer_tls_received(struct peer_tls *tls, size_t size);

enum peer_tls_status { PEER_TLS_DONE, PEER_TLS_MORE, PEER_TLS_END, PEER_TLS_FAILED };
/* PEER_TLS_DONE: the handshake is complete, and the CA has signed the peer's certificate. */
enum peer_tls_status peer_tls_handshake(struct peer_tls *tls);
/* Up to `size_max` bytes of what the peer has sent; *size is set when DONE. */
enum peer_tls_status peer_tls_read(struct peer_tls *tls, uint8_t *bytes, size_t size_max,
                                   size_t *size);
/* Encrypts the bytes and appends them to the pending output. */
bool peer_tls_write(struct peer_tls *tls, const uint8_t *bytes, size_t size);
/* Takes the pending output, which the caller then owns. NULL if there is none. */
GByteArray *peer_tls_take_output(struct peer_tls *tls);

/* Is the peer's certificate the one of server `id`? After the handshake. */
bool peer_tls_is_of(const struct peer_tls *tls, uint64_t id);
/* Whether a rotation of the cluster's own CA has retired a CA that this session has trusted. Always
 * false with another PKI. `current` are the server's present credentials. */
bool peer_tls_is_outdated(const struct peer_tls *tls, const struct tls_credentials *current);
/* Refuses the peer: appends an alert with the reason to the pending output. */
void peer_tls_refuse(struct peer_tls *tls, enum peer_refusal refusal);

/* Why it has FAILED, or has been refused. */
struct peer_tls_end {
    enum peer_refusal refusal;
    bool by_peer; /* it is the peer that refuses this server */
    bool plain;   /* the peer uses the peer protocol without TLS */
    char detail[256];
};
const struct peer_tls_end *peer_tls_end(const struct peer_tls *tls);

#endif
