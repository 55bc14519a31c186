/* peer_tls.h — TLS 1.2 or later between two servers, each with a certificate, over bytes in memory:
 * the caller carries them. Holds one chunk of what came in and what is to go out. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_TLS_H
#define BROOD_CONTROLPLANE_PEERS_PEER_TLS_H

#include "controlplane/peers/peer_hello.h"
#include "controlplane/peers/peer_proof.h"
#include "tls/credentials.h"
#include <glib.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PEER_TLS_CHUNK (16 * 1024)

struct peer_tls;
/* Keeps a reference to `credentials`. */
struct peer_tls *peer_tls_new(struct tls_credentials *credentials, enum peer_role role);
void peer_tls_free(struct peer_tls *tls); /* Accepts NULL */

/* Where received bytes go, up to PEER_TLS_CHUNK: only when all of the ones before have been used,
 * that is after PEER_TLS_MORE. */
uint8_t *peer_tls_room(struct peer_tls *tls);
void peer_tls_received(struct peer_tls *tls, size_t size);

enum peer_tls_status { PEER_TLS_DONE, PEER_TLS_MORE, PEER_TLS_END, PEER_TLS_FAILED };
/* DONE: the handshake is over and the peer's certificate is the authority's. */
enum peer_tls_status peer_tls_handshake(struct peer_tls *tls);
/* Up to `size_max` bytes of what the peer has sent; *size is set when DONE. */
enum peer_tls_status peer_tls_read(struct peer_tls *tls, uint8_t *bytes, size_t size_max,
                                   size_t *size);
/* Adds to what is to go out. */
bool peer_tls_write(struct peer_tls *tls, const uint8_t *bytes, size_t size);
/* What is to go out; it is the caller's then (NULL: nothing). */
GByteArray *peer_tls_take_output(struct peer_tls *tls);

/* Is the peer's certificate the one of server `id`? After the handshake. */
bool peer_tls_is_of(const struct peer_tls *tls, uint64_t id);
/* Refuses the peer: adds an alert to what is to go out, by which it knows why. */
void peer_tls_refuse(struct peer_tls *tls, enum peer_refusal refusal);

/* Why it has FAILED, or has been refused. */
struct peer_tls_end {
    enum peer_refusal refusal;
    bool by_peer; /* it is the peer that refuses this server */
    bool plain;   /* it does not speak TLS, but the servers' protocol */
    char detail[256];
};
const struct peer_tls_end *peer_tls_end(const struct peer_tls *tls);

#endif
