/* peer_hello.h — the two messages that servers exchange before libraft sees a byte. Pure.
 *
 *   connector                                        acceptor
 *   HELLO  both ids, era, cluster and address  →
 *                                              ←     REPLY  its cluster, or a refusal
 *
 * They keep out other protocols, other clusters, other eras and misconfigured servers. They
 * authenticate nobody: in a secured cluster, TLS has done that before (peer_tls.h).
 *
 * Sizes are fixed, numbers are little-endian, and padding must be zero. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_HELLO_H
#define BROOD_CONTROLPLANE_PEERS_PEER_HELLO_H

#include <stddef.h>
#include <stdint.h>

#define PEER_PROTOCOL_VERSION 3
#define PEER_CLUSTER_SIZE 32
#define PEER_ADDRESS_SIZE 256

#define PEER_HEADER_SIZE 16
#define PEER_HELLO_SIZE (PEER_HEADER_SIZE + 8 + 8 + 8 + PEER_CLUSTER_SIZE + PEER_ADDRESS_SIZE)
#define PEER_REPLY_SIZE (PEER_HEADER_SIZE + 8 + PEER_CLUSTER_SIZE)

enum peer_role { PEER_CONNECTOR, PEER_ACCEPTOR };

/* Why a peer is refused. The numbers are on the wire: new ones come last. */
enum peer_refusal {
    PEER_ACCEPTED,
    PEER_REFUSED_PROTOCOL,
    PEER_REFUSED_VERSION,
    PEER_REFUSED_CLUSTER,
    PEER_REFUSED_SAME_ID,
    PEER_REFUSED_OTHER_ID,
    PEER_REFUSED_ADDRESS,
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
    PEER_REFUSED_EARLIER_ERA,
    PEER_REFUSED_LATER_ERA,
    PEER_REFUSALS
};
/* As the end of a sentence about the peer: "belongs to another cluster". */
const char *peer_refusal_text(enum peer_refusal refusal);

/* `cluster` identifies a cluster permanently: it is the SHA-256 of a text that all of its servers
 * know (peer_cluster_digest). It is all zero on a server that does not know it yet, such as one
 * that joins with an empty directory. That matches any cluster. */
struct peer_hello {
    uint64_t from, to; /* server ids */
    uint64_t era_id;   /* see raft_fsm/store/era.h; unlike the cluster, it is always known */
    uint8_t cluster[PEER_CLUSTER_SIZE];
    char address[PEER_ADDRESS_SIZE]; /* where the connector can be dialled */
};
struct peer_reply {
    enum peer_refusal refusal;
    uint8_t cluster[PEER_CLUSTER_SIZE]; /* all zero in a refusal */
};

/* Whether the first bytes of a connection look like a handshake message, or like TLS. */
bool peer_message_begins(const uint8_t *bytes, size_t size);
bool peer_tls_begins(const uint8_t *bytes, size_t size);

/* NULL or "": not known, all zero. */
void peer_cluster_digest(const char *text, uint8_t cluster[PEER_CLUSTER_SIZE]);
bool peer_cluster_is_known(const uint8_t cluster[PEER_CLUSTER_SIZE]);

/* The address must fit. */
void peer_hello_encode(const struct peer_hello *hello, uint8_t bytes[PEER_HELLO_SIZE]);
void peer_reply_encode(const struct peer_reply *reply, uint8_t bytes[PEER_REPLY_SIZE]);

/* `bytes` are of the message's size. Outputs are set when PEER_ACCEPTED is returned. */
enum peer_refusal peer_hello_decode(const uint8_t *bytes, struct peer_hello *hello);
enum peer_refusal peer_reply_decode(const uint8_t *bytes, struct peer_reply *reply);

/* What a server knows when it evaluates a hello. */
struct peer_self {
    uint64_t id;
    uint64_t era_id;
    uint8_t cluster[PEER_CLUSTER_SIZE];
};
/* `expected` is the address of hello->from in the cluster's configuration, or NULL if it is not
 * listed (this server may lag behind) or if its certificate identifies it. */
enum peer_refusal peer_hello_check(const struct peer_self *self, const struct peer_hello *hello,
                                   const char *expected);

#endif
