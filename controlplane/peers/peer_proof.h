/* peer_proof.h — proofs of knowing the cluster's shared secret (see peer_hello.h). */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_PROOF_H
#define BROOD_CONTROLPLANE_PEERS_PEER_PROOF_H

#include "controlplane/peers/peer_hello.h"
#include <glib.h>

enum peer_role { PEER_CONNECTOR, PEER_ACCEPTOR };

void peer_nonce(uint8_t nonce[PEER_NONCE_SIZE]);
/* The proof of `role`, of a HELLO and a CHALLENGE as they were sent. `secret` NULL: an empty one,
 * which proves nothing. */
void peer_proof(GBytes *secret, enum peer_role role, const uint8_t hello[PEER_HELLO_SIZE],
                const uint8_t challenge[PEER_CHALLENGE_SIZE], uint8_t proof[PEER_PROOF_SIZE]);
/* In constant time. */
bool peer_proof_equal(const uint8_t a[PEER_PROOF_SIZE], const uint8_t b[PEER_PROOF_SIZE]);

#endif
