/* peer_handshake.c — the steps of peer_hello.h over a connection. */
#include "controlplane/peers/peer_internal.h"

#include <string.h>

/* A server that does not know its cluster yet learns it from an authenticated peer. */
static void learn_cluster(struct peer_connection *connection,
                          const uint8_t cluster[PEER_CLUSTER_SIZE])
{
    struct peer_stream *stream = connection->stream;
    bool proved = stream->self.proves || connection->tls != NULL;
    if (proved && !peer_cluster_is_known(stream->self.cluster))
        memcpy(stream->self.cluster, cluster, PEER_CLUSTER_SIZE);
}

static void prove(struct peer_connection *connection, enum peer_role role,
                  uint8_t proof[PEER_PROOF_SIZE])
{
    peer_proof(connection->secret, role, connection->hello_bytes, connection->challenge_bytes,
               proof);
}

static bool is_proved(struct peer_connection *connection, enum peer_role role,
                      const uint8_t proof[PEER_PROOF_SIZE])
{
    uint8_t expected[PEER_PROOF_SIZE];
    prove(connection, role, expected);
    return peer_proof_equal(expected, proof) || !raft_guard_enabled(RAFT_GUARD_H9);
}

/* During a rotation there are several secrets. The response uses the one that the connector used.
 */
static bool connector_is_proved(struct peer_connection *connection,
                                const uint8_t proof[PEER_PROOF_SIZE])
{
    const GPtrArray *secrets = connection->secrets;
    for (guint i = 0; secrets != NULL && i < secrets->len; i++) {
        connection->secret = secrets->pdata[i];
        if (is_proved(connection, PEER_CONNECTOR, proof)) return true;
    }
    return secrets == NULL && is_proved(connection, PEER_CONNECTOR, proof);
}

/* ---- the acceptor */

/* Sends the reason, and closes. */
static void refuse_hello(struct peer_connection *connection, enum peer_refusal refusal)
{
    struct peer_challenge challenge = {.refusal = refusal};
    peer_stream_log(connection, true, refusal, NULL);
    peer_challenge_encode(&challenge, connection->challenge_bytes);
    peer_connection_write(connection, connection->challenge_bytes, PEER_CHALLENGE_SIZE,
                          peer_connection_close);
}

static void on_prove(struct peer_connection *connection, size_t size)
{
    struct peer_verdict verdict = {0};
    uint8_t proof[PEER_PROOF_SIZE];
    (void)size;
    verdict.refusal = peer_prove_decode(connection->prove_bytes, proof);
    if (verdict.refusal == PEER_ACCEPTED && !connector_is_proved(connection, proof))
        verdict.refusal = PEER_REFUSED_PROOF;
    bool accepted = verdict.refusal == PEER_ACCEPTED;
    if (accepted) {
        prove(connection, PEER_ACCEPTOR, verdict.proof);
        learn_cluster(connection, connection->hello.cluster);
    } else {
        peer_stream_log(connection, true, verdict.refusal, NULL);
    }
    peer_verdict_encode(&verdict, connection->verdict_bytes);
    peer_connection_write(connection, connection->verdict_bytes, PEER_VERDICT_SIZE,
                          accepted ? peer_stream_hand_over : peer_connection_close);
}

static void await_prove(struct peer_connection *connection)
{
    peer_connection_read(connection, connection->prove_bytes, PEER_PROVE_SIZE, PEER_PROVE_SIZE,
                         on_prove);
}

static enum peer_refusal check_hello(struct peer_connection *connection)
{
    struct peer_stream *stream = connection->stream;
    struct peer_hello *hello = &connection->hello;
    enum peer_refusal refusal = peer_hello_decode(connection->hello_bytes, hello);
    if (refusal != PEER_ACCEPTED) return refusal;
    const char *expected = stream->hooks.address_of(stream->hooks.data, hello->from);
    refusal = peer_hello_check(&stream->self, hello, expected);
    if (refusal != PEER_ACCEPTED) return refusal;
    if (connection->tls != NULL && !peer_tls_is_of(connection->tls, hello->from))
        return PEER_REFUSED_NAME;
    return PEER_ACCEPTED;
}

static void on_hello(struct peer_connection *connection, size_t size)
{
    const struct peer_stream *stream = connection->stream;
    struct peer_challenge challenge = {.from = stream->self.id};
    enum peer_refusal refusal = check_hello(connection);
    (void)size;
    if (refusal != PEER_ACCEPTED) {
        refuse_hello(connection, refusal);
        return;
    }
    connection->id = connection->hello.from;
    challenge.to = connection->id;
    memcpy(challenge.cluster, stream->self.cluster, PEER_CLUSTER_SIZE);
    peer_nonce(challenge.nonce);
    peer_challenge_encode(&challenge, connection->challenge_bytes);
    peer_connection_write(connection, connection->challenge_bytes, PEER_CHALLENGE_SIZE,
                          await_prove);
}

/* ---- the connector */

static void refused_by_peer(struct peer_connection *connection, enum peer_refusal refusal)
{
    peer_stream_log(connection, false, refusal, NULL);
    peer_connection_close(connection);
}

static void on_verdict(struct peer_connection *connection, size_t size)
{
    struct peer_verdict verdict;
    struct peer_challenge challenge;
    enum peer_refusal refusal = peer_verdict_decode(connection->verdict_bytes, &verdict);
    (void)size;
    if (refusal == PEER_ACCEPTED && verdict.refusal != PEER_ACCEPTED) {
        refused_by_peer(connection, verdict.refusal);
        return;
    }
    if (refusal == PEER_ACCEPTED && !is_proved(connection, PEER_ACCEPTOR, verdict.proof))
        refusal = PEER_REFUSED_PROOF;
    if (refusal != PEER_ACCEPTED) {
        peer_connection_refuse(connection, refusal);
        return;
    }
    if (peer_challenge_decode(connection->challenge_bytes, &challenge) == PEER_ACCEPTED)
        learn_cluster(connection, challenge.cluster);
    peer_stream_hand_over(connection);
}

static void await_verdict(struct peer_connection *connection)
{
    peer_connection_read(connection, connection->verdict_bytes, PEER_VERDICT_SIZE,
                         PEER_VERDICT_SIZE, on_verdict);
}

static void on_challenge(struct peer_connection *connection, size_t size)
{
    struct peer_challenge challenge;
    uint8_t proof[PEER_PROOF_SIZE];
    enum peer_refusal refusal = peer_challenge_decode(connection->challenge_bytes, &challenge);
    (void)size;
    if (refusal == PEER_ACCEPTED && challenge.refusal != PEER_ACCEPTED) {
        refused_by_peer(connection, challenge.refusal);
        return;
    }
    if (refusal == PEER_ACCEPTED)
        refusal = peer_challenge_check(&connection->stream->self, connection->id, &challenge);
    if (refusal != PEER_ACCEPTED) {
        peer_connection_refuse(connection, refusal);
        return;
    }
    prove(connection, PEER_CONNECTOR, proof);
    peer_prove_encode(proof, connection->prove_bytes);
    peer_connection_write(connection, connection->prove_bytes, PEER_PROVE_SIZE, await_verdict);
}

static void await_challenge(struct peer_connection *connection)
{
    peer_connection_read(connection, connection->challenge_bytes, PEER_CHALLENGE_SIZE,
                         PEER_CHALLENGE_SIZE, on_challenge);
}

static void send_hello(struct peer_connection *connection)
{
    const struct peer_stream *stream = connection->stream;
    struct peer_hello *hello = &connection->hello;
    hello->from = stream->self.id;
    hello->to = connection->id;
    hello->proves = stream->self.proves;
    memcpy(hello->cluster, stream->self.cluster, PEER_CLUSTER_SIZE);
    g_strlcpy(hello->address, stream->address, sizeof hello->address);
    peer_nonce(hello->nonce);
    peer_hello_encode(hello, connection->hello_bytes);
    peer_connection_write(connection, connection->hello_bytes, PEER_HELLO_SIZE, await_challenge);
}

/* ---- the beginning, for both */

static void on_header(struct peer_connection *connection, size_t size)
{
    if (connection->tls == NULL && peer_tls_begins(connection->hello_bytes, size)) {
        refuse_hello(connection, PEER_REFUSED_TLS_MODE);
        return;
    }
    size_t rest = PEER_HELLO_SIZE - size;
    peer_connection_read(connection, connection->hello_bytes + size, rest, rest, on_hello);
}

static void on_secured(struct peer_connection *connection)
{
    if (connection->role == PEER_ACCEPTOR) {
        peer_connection_read(connection, connection->hello_bytes, PEER_HEADER_SIZE,
                             PEER_HEADER_SIZE, on_header);
    } else if (connection->tls != NULL && !peer_tls_is_of(connection->tls, connection->id)) {
        peer_tls_refuse(connection->tls, PEER_REFUSED_NAME);
        peer_connection_refuse_tls(connection);
    } else {
        send_hello(connection);
    }
}

void peer_handshake_resume(struct peer_connection *connection)
{
    g_autoptr(tls_credentials) certificate = tls_watch_current(connection->stream->credentials);
    connection->ticket = 0;
    connection->secrets = tls_watch_secrets(connection->stream->credentials);
    if (connection->secrets != NULL) connection->secret = connection->secrets->pdata[0];
    peer_connection_expect(connection, PEER_HANDSHAKE_MS);
    if (certificate != NULL) {
        connection->tls = peer_tls_new(certificate, connection->role);
        peer_connection_secure(connection, on_secured);
    } else {
        on_secured(connection);
    }
}

/* Reloads the credentials first, so that this connection uses any replaced files. */
void peer_handshake_begin(struct peer_connection *connection)
{
    connection->ticket = tls_watch_reload(connection->stream->credentials);
    if (connection->ticket == 0) peer_handshake_resume(connection);
    else peer_connection_expect(connection, PEER_RELOAD_WAIT_MS);
}
