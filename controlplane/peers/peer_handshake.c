/* peer_handshake.c — the steps of peer_hello.h over a connection. */
#include "controlplane/peers/peer_internal.h"

#include <string.h>

/* A server that does not know its cluster yet learns it from the first peer that it accepts. */
static void learn_cluster(struct peer_self *self, const uint8_t cluster[PEER_CLUSTER_SIZE])
{
    if (!peer_cluster_is_known(self->cluster)) memcpy(self->cluster, cluster, PEER_CLUSTER_SIZE);
}

/* ---- the acceptor */

/* Sends the reply, and then passes the connection to libraft or closes it. */
static void send_reply(struct peer_connection *connection, enum peer_refusal refusal)
{
    struct peer_reply reply = {.refusal = refusal};
    bool accepted = refusal == PEER_ACCEPTED;
    if (accepted) memcpy(reply.cluster, connection->stream->self.cluster, PEER_CLUSTER_SIZE);
    else peer_stream_log(connection, true, refusal, NULL);
    peer_reply_encode(&reply, connection->reply_bytes);
    peer_connection_write(connection, connection->reply_bytes, PEER_REPLY_SIZE,
                          accepted ? peer_stream_hand_over : peer_connection_close);
}

static enum peer_refusal check_hello(struct peer_connection *connection)
{
    struct peer_stream *stream = connection->stream;
    struct peer_hello *hello = &connection->hello;
    enum peer_refusal refusal = peer_hello_decode(connection->hello_bytes, hello);
    if (refusal != PEER_ACCEPTED) return refusal;
    const char *expected = NULL;
    if (stream->candidates == NULL)
        expected = stream->hooks.address_of(stream->hooks.data, hello->from);
    refusal = peer_hello_check(&stream->self, hello, expected);
    if (refusal != PEER_ACCEPTED && raft_guard_enabled(RAFT_GUARD_H9)) return refusal;
    if (connection->tls != NULL && !peer_tls_is_of(connection->tls, hello->from))
        return PEER_REFUSED_NAME;
    return PEER_ACCEPTED;
}

static void on_hello(struct peer_connection *connection, size_t size)
{
    enum peer_refusal refusal = check_hello(connection);
    (void)size;
    if (refusal == PEER_ACCEPTED) {
        connection->id = connection->hello.from;
        peer_addresses_record(connection->stream->candidates, connection->id,
                              PEER_ADDRESS_CONFIRMED, connection->hello.address);
        learn_cluster(&connection->stream->self, connection->hello.cluster);
    }
    send_reply(connection, refusal);
}

/* ---- the connector */

static void on_reply(struct peer_connection *connection, size_t size)
{
    struct peer_reply reply;
    enum peer_refusal refusal = peer_reply_decode(connection->reply_bytes, &reply);
    (void)size;
    if (refusal != PEER_ACCEPTED) {
        peer_connection_refuse(connection, refusal);
    } else if (reply.refusal != PEER_ACCEPTED) {
        peer_stream_log(connection, false, reply.refusal, NULL);
        peer_connection_close(connection);
    } else {
        learn_cluster(&connection->stream->self, reply.cluster);
        peer_addresses_record(connection->stream->candidates, connection->id,
                              PEER_ADDRESS_CONFIRMED, connection->dialled);
        peer_stream_hand_over(connection);
    }
}

static void await_reply(struct peer_connection *connection)
{
    peer_connection_read(connection, connection->reply_bytes, PEER_REPLY_SIZE, PEER_REPLY_SIZE,
                         on_reply);
}

static void send_hello(struct peer_connection *connection)
{
    const struct peer_stream *stream = connection->stream;
    struct peer_hello *hello = &connection->hello;
    hello->from = stream->self.id;
    hello->to = connection->id;
    hello->era_id = stream->self.era_id;
    memcpy(hello->cluster, stream->self.cluster, PEER_CLUSTER_SIZE);
    g_strlcpy(hello->address, stream->address, sizeof hello->address);
    peer_hello_encode(hello, connection->hello_bytes);
    peer_connection_write(connection, connection->hello_bytes, PEER_HELLO_SIZE, await_reply);
}

/* ---- the beginning, for both */

static void on_header(struct peer_connection *connection, size_t size)
{
    if (connection->tls == NULL && peer_tls_begins(connection->hello_bytes, size)) {
        send_reply(connection, PEER_REFUSED_TLS_MODE);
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
