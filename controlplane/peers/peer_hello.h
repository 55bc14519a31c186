/* peer_hello.h — the four messages by which two servers authenticate each other, before
 * libraft sees a byte. Pure.
 *
 *   connector                                     acceptor
 *   HELLO      who I am, whom I want, a nonce  →
 *                                              ←  CHALLENGE  who I am, a nonce (or a refusal)
 *   PROOF      over both of the above          →
 *                                              ←  VERDICT    a proof of its own (or a refusal)
 *
 * Sizes are fixed, numbers little-endian, and every byte that means nothing is zero and checked. A
 * proof covers the whole HELLO and the whole CHALLENGE, hence both nonces, both ids, the cluster
 * and the address, and it begins with the prover's role: it can be neither replayed nor reflected.
 * The acceptor proves itself last, so that a stranger who connects gets nothing for an offline
 * dictionary attack. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_HELLO_H
#define BROOD_CONTROLPLANE_PEERS_PEER_HELLO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PEER_PROTOCOL_VERSION 2
#define PEER_CLUSTER_SIZE 32
#define PEER_NONCE_SIZE 32
#define PEER_PROOF_SIZE 32
#define PEER_ADDRESS_SIZE 256

#define PEER_HEADER_SIZE 16
#define PEER_HELLO_SIZE                                                                            \
    (PEER_HEADER_SIZE + 8 + 8 + PEER_CLUSTER_SIZE + PEER_NONCE_SIZE + 8 + PEER_ADDRESS_SIZE)
#define PEER_CHALLENGE_SIZE (PEER_HEADER_SIZE + 8 + 8 + 8 + PEER_CLUSTER_SIZE + PEER_NONCE_SIZE)
#define PEER_PROVE_SIZE (PEER_HEADER_SIZE + PEER_PROOF_SIZE)
#define PEER_VERDICT_SIZE (PEER_HEADER_SIZE + 8 + PEER_PROOF_SIZE)

/* Why a peer is refused. The numbers are on the wire: new ones come last. */
enum peer_refusal {
    PEER_ACCEPTED,
    PEER_REFUSED_PROTOCOL,
    PEER_REFUSED_VERSION,
    PEER_REFUSED_CLUSTER,
    PEER_REFUSED_SAME_ID,
    PEER_REFUSED_OTHER_ID,
    PEER_REFUSED_ADDRESS,
    PEER_REFUSED_MODE,
    PEER_REFUSED_PROOF,
    PEER_REFUSED_TLS,
    PEER_REFUSED_NAME,
    PEER_REFUSED_SILENCE,
    PEER_REFUSED_CUT,
    PEER_REFUSED_CROWD,
    PEER_REFUSED_FRAME,
    PEER_REFUSED_STUCK,
    PEER_REFUSED_TLS_MODE,
    PEER_REFUSED_AUTHORITY,
    PEER_REFUSED_EXPIRED,
    PEER_REFUSED_PURPOSE,
    PEER_REFUSALS
};
/* As the end of a sentence about the peer: "belongs to another cluster". */
const char *peer_refusal_text(enum peer_refusal refusal);

/* `cluster` identifies a cluster permanently: it is the SHA-256 of a text that all of its servers
 * know (peer_cluster_digest). It is all zero on a server that does not know it yet, such as one
 * that joins with an empty directory. That matches any cluster, provided that authentication
 * succeeds. */
struct peer_hello {
    uint64_t from, to; /* server ids */
    uint8_t cluster[PEER_CLUSTER_SIZE];
    uint8_t nonce[PEER_NONCE_SIZE];
    bool proves;                     /* it has the cluster's secret */
    char address[PEER_ADDRESS_SIZE]; /* where the connector can be dialled */
};
struct peer_challenge {
    enum peer_refusal refusal; /* unless PEER_ACCEPTED, the rest is unused */
    uint64_t from, to;
    uint8_t cluster[PEER_CLUSTER_SIZE];
    uint8_t nonce[PEER_NONCE_SIZE];
};
struct peer_verdict {
    enum peer_refusal refusal;
    uint8_t proof[PEER_PROOF_SIZE];
};

/* Whether the first bytes of a connection look like a handshake message, or like TLS. */
bool peer_message_begins(const uint8_t *bytes, size_t size);
bool peer_tls_begins(const uint8_t *bytes, size_t size);

/* NULL or "": not known, all zero. */
void peer_cluster_digest(const char *text, uint8_t cluster[PEER_CLUSTER_SIZE]);
bool peer_cluster_is_known(const uint8_t cluster[PEER_CLUSTER_SIZE]);

/* The address must fit. */
void peer_hello_encode(const struct peer_hello *hello, uint8_t bytes[PEER_HELLO_SIZE]);
void peer_challenge_encode(const struct peer_challenge *challenge,
                           uint8_t bytes[PEER_CHALLENGE_SIZE]);
void peer_prove_encode(const uint8_t proof[PEER_PROOF_SIZE], uint8_t bytes[PEER_PROVE_SIZE]);
void peer_verdict_encode(const struct peer_verdict *verdict, uint8_t bytes[PEER_VERDICT_SIZE]);

/* `bytes` are of the message's size. Outputs are set when PEER_ACCEPTED is returned. */
enum peer_refusal peer_hello_decode(const uint8_t *bytes, struct peer_hello *hello);
enum peer_refusal peer_challenge_decode(const uint8_t *bytes, struct peer_challenge *challenge);
enum peer_refusal peer_prove_decode(const uint8_t *bytes, uint8_t proof[PEER_PROOF_SIZE]);
enum peer_refusal peer_verdict_decode(const uint8_t *bytes, struct peer_verdict *verdict);

/* What a server knows when it judges a hello. */
struct peer_self {
    uint64_t id;
    uint8_t cluster[PEER_CLUSTER_SIZE];
    bool proves;
};
/* `expected` is the address of hello->from in the cluster's configuration, or NULL if it is not
 * listed (this server may lag behind). */
enum peer_refusal peer_hello_check(const struct peer_self *self, const struct peer_hello *hello,
                                   const char *expected);
/* Checks the response to a hello that `self` has sent to server `to`. */
enum peer_refusal peer_challenge_check(const struct peer_self *self, uint64_t to,
                                       const struct peer_challenge *challenge);

#endif
