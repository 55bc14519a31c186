#include "controlplane/peers/peer_hello.h"
#include "lib/base/address.h"
#include "lib/base/little_endian.h"
#include <glib.h>
#include <string.h>

enum kind { KIND_HELLO = 1, KIND_REPLY };

static const uint8_t magic[] = {'b', 'r', 'o', 'o', 'd', '-', 'p', 'r'};

static const char *const texts[PEER_REFUSALS] = {
    [PEER_ACCEPTED] = "is accepted",
    [PEER_REFUSED_PROTOCOL] = "does not use brood's peer protocol",
    [PEER_REFUSED_VERSION] = "uses a different version of the peer protocol",
    [PEER_REFUSED_CLUSTER] = "belongs to another cluster",
    [PEER_REFUSED_SAME_ID] = "has the same id as the server at the other end",
    [PEER_REFUSED_OTHER_ID] =
        "expects a server with a different id at the address that it connected to",
    [PEER_REFUSED_ADDRESS] =
        "advertises an address that differs from the one registered for its id",
    [PEER_REFUSED_TLS] = "failed the TLS handshake",
    [PEER_REFUSED_NAME] = "has a certificate that is not for its id (the name in the certificate "
                          "must be server-ID.brood, where ID is the server's id)",
    [PEER_REFUSED_SILENCE] = "did not complete the handshake in time",
    [PEER_REFUSED_CUT] = "closed the connection in the middle of a message",
    [PEER_REFUSED_CROWD] = "exceeds the limit on unauthenticated or incoming connections",
    [PEER_REFUSED_FRAME] = "sent an invalid Raft message",
    [PEER_REFUSED_STUCK] = "has stopped reading from the connection",
    [PEER_REFUSED_TLS_MODE] = "has a different TLS setting than the server at the other end "
                              "(use TLS on all servers or on none)",
    [PEER_REFUSED_AUTHORITY] = "has a certificate that is not signed by a CA in --tls-ca",
    [PEER_REFUSED_EXPIRED] = "has a certificate or CA that has expired or is not valid yet",
    [PEER_REFUSED_PURPOSE] = "has a certificate that does not allow both server and client use "
                             "(extendedKeyUsage=serverAuth,clientAuth)",
    [PEER_REFUSED_EARLIER_ERA] = "belongs to an earlier era, from before a recovery of the cluster",
    [PEER_REFUSED_LATER_ERA] = "belongs to a later era than the server at the other end",
};

const char *peer_refusal_text(enum peer_refusal refusal)
{
    return (unsigned)refusal < PEER_REFUSALS ? texts[refusal] : "is refused for an unknown reason";
}

/* ---- bytes */

static const uint8_t *get_bytes(const uint8_t *at, void *bytes, size_t size)
{
    memcpy(bytes, at, size);
    return at + size;
}

static uint8_t *put_number64(uint8_t *at, uint64_t value)
{
    little_endian_put(at, value, 8);
    return at + 8;
}

static const uint8_t *get_number64(const uint8_t *at, uint64_t *value)
{
    *value = little_endian_get(at, 8);
    return at + 8;
}

static bool is_zero(const uint8_t *at, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if (at[i] != 0) return false;
    return true;
}

static uint8_t *put_header(uint8_t *at, enum kind kind)
{
    memcpy(at, magic, sizeof magic);
    little_endian_put(at + 8, PEER_PROTOCOL_VERSION, 4);
    little_endian_put(at + 12, kind, 4);
    return at + PEER_HEADER_SIZE;
}

static enum peer_refusal check_header(const uint8_t *at, enum kind kind)
{
    if (memcmp(at, magic, sizeof magic) != 0) return PEER_REFUSED_PROTOCOL;
    if (little_endian_get(at + 8, 4) != PEER_PROTOCOL_VERSION) return PEER_REFUSED_VERSION;
    return little_endian_get(at + 12, 4) == kind ? PEER_ACCEPTED : PEER_REFUSED_PROTOCOL;
}

bool peer_message_begins(const uint8_t *bytes, size_t size)
{
    return size >= sizeof magic && memcmp(bytes, magic, sizeof magic) == 0;
}

bool peer_tls_begins(const uint8_t *bytes, size_t size)
{
    return size >= 2 && bytes[0] == 22 /* a handshake's record */ && bytes[1] == 3;
}

/* ---- the cluster */

void peer_cluster_digest(const char *text, uint8_t cluster[PEER_CLUSTER_SIZE])
{
    memset(cluster, 0, PEER_CLUSTER_SIZE);
    if (text == NULL || text[0] == '\0') return;
    gsize size = PEER_CLUSTER_SIZE;
    GChecksum *checksum = g_checksum_new(G_CHECKSUM_SHA256);
    g_checksum_update(checksum, (const guchar *)text, -1);
    g_checksum_get_digest(checksum, cluster, &size);
    g_checksum_free(checksum);
}

bool peer_cluster_is_known(const uint8_t cluster[PEER_CLUSTER_SIZE])
{
    return !is_zero(cluster, PEER_CLUSTER_SIZE);
}

static bool same_cluster(const uint8_t *a, const uint8_t *b)
{
    return !peer_cluster_is_known(a) || !peer_cluster_is_known(b) ||
           memcmp(a, b, PEER_CLUSTER_SIZE) == 0;
}

/* ---- HELLO */

void peer_hello_encode(const struct peer_hello *hello, uint8_t bytes[PEER_HELLO_SIZE])
{
    uint8_t *at = put_header(bytes, KIND_HELLO);
    size_t size = strlen(hello->address);
    g_assert(size < PEER_ADDRESS_SIZE);
    at = put_number64(at, hello->from);
    at = put_number64(at, hello->to);
    at = put_number64(at, hello->era_id);
    at = mempcpy(at, hello->cluster, PEER_CLUSTER_SIZE);
    memset(at, 0, PEER_ADDRESS_SIZE);
    memcpy(at, hello->address, size);
}

static bool get_address(const uint8_t *at, char address[PEER_ADDRESS_SIZE])
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    const uint8_t *end = memchr(at, '\0', PEER_ADDRESS_SIZE);
    if (end == NULL || !is_zero(end, (size_t)(at + PEER_ADDRESS_SIZE - end))) return false;
    for (const uint8_t *byte = at; byte < end; byte++)
        if (!g_ascii_isalnum(*byte) && strchr(".:-_[]%", *byte) == NULL) return false;
    memcpy(address, at, PEER_ADDRESS_SIZE);
    return address_split(address, host, port);
}

enum peer_refusal peer_hello_decode(const uint8_t *bytes, struct peer_hello *hello)
{
    struct peer_hello read = {0};
    enum peer_refusal refusal = check_header(bytes, KIND_HELLO);
    if (refusal != PEER_ACCEPTED) return refusal;
    const uint8_t *at = bytes + PEER_HEADER_SIZE;
    at = get_number64(at, &read.from);
    at = get_number64(at, &read.to);
    at = get_number64(at, &read.era_id);
    at = get_bytes(at, read.cluster, PEER_CLUSTER_SIZE);
    if (read.from == 0 || read.to == 0 || !get_address(at, read.address))
        return PEER_REFUSED_PROTOCOL;
    *hello = read;
    return PEER_ACCEPTED;
}

enum peer_refusal peer_hello_check(const struct peer_self *self, const struct peer_hello *hello,
                                   const char *expected)
{
    if (!same_cluster(self->cluster, hello->cluster)) return PEER_REFUSED_CLUSTER;
    if (hello->era_id < self->era_id) return PEER_REFUSED_EARLIER_ERA;
    if (hello->era_id > self->era_id) return PEER_REFUSED_LATER_ERA;
    if (hello->to != self->id) return PEER_REFUSED_OTHER_ID;
    if (hello->from == self->id) return PEER_REFUSED_SAME_ID;
    if (expected != NULL && strcmp(expected, hello->address) != 0) return PEER_REFUSED_ADDRESS;
    return PEER_ACCEPTED;
}

/* ---- REPLY */

void peer_reply_encode(const struct peer_reply *reply, uint8_t bytes[PEER_REPLY_SIZE])
{
    uint8_t *at = put_number64(put_header(bytes, KIND_REPLY), reply->refusal);
    memcpy(at, reply->cluster, PEER_CLUSTER_SIZE);
}

enum peer_refusal peer_reply_decode(const uint8_t *bytes, struct peer_reply *reply)
{
    uint64_t number;
    enum peer_refusal refusal = check_header(bytes, KIND_REPLY);
    if (refusal != PEER_ACCEPTED) return refusal;
    const uint8_t *at = get_number64(bytes + PEER_HEADER_SIZE, &number);
    if (number >= PEER_REFUSALS) return PEER_REFUSED_PROTOCOL;
    reply->refusal = (enum peer_refusal)number;
    get_bytes(at, reply->cluster, PEER_CLUSTER_SIZE);
    return PEER_ACCEPTED;
}
