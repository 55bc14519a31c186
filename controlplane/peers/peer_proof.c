#include "controlplane/peers/peer_proof.h"
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <string.h>

void peer_nonce(uint8_t nonce[PEER_NONCE_SIZE])
{
    if (gnutls_rnd(GNUTLS_RND_NONCE, nonce, PEER_NONCE_SIZE) != 0)
        g_error("cannot read random bytes");
}

void peer_proof(GBytes *secret, enum peer_role role, const uint8_t hello[PEER_HELLO_SIZE],
                const uint8_t challenge[PEER_CHALLENGE_SIZE], uint8_t proof[PEER_PROOF_SIZE])
{
    static const char labels[2][24] = {
        [PEER_CONNECTOR] = "brood connector proves", [PEER_ACCEPTOR] = "brood acceptor proves"};
    uint8_t transcript[sizeof labels[0] + PEER_HELLO_SIZE + PEER_CHALLENGE_SIZE];
    gsize size = 0;
    const void *key = secret != NULL ? g_bytes_get_data(secret, &size) : "";
    memcpy(transcript, labels[role], sizeof labels[0]);
    memcpy(transcript + sizeof labels[0], hello, PEER_HELLO_SIZE);
    memcpy(transcript + sizeof labels[0] + PEER_HELLO_SIZE, challenge, PEER_CHALLENGE_SIZE);
    int status =
        gnutls_hmac_fast(GNUTLS_MAC_SHA256, key, size, transcript, sizeof transcript, proof);
    if (status != 0) g_error("cannot compute HMAC-SHA256: %s", gnutls_strerror(status));
}

bool peer_proof_equal(const uint8_t a[PEER_PROOF_SIZE], const uint8_t b[PEER_PROOF_SIZE])
{
    return gnutls_memcmp(a, b, PEER_PROOF_SIZE) == 0;
}
