/* peer_probe.c — checks whether a peer's machine is reachable. A kernel completes a TCP handshake
 * even for a stalled process. The result is queried later, so the loop is not involved. */
#include "controlplane/peers/peer_internal.h"

#include <sys/socket.h>
#include <unistd.h>

/* Cached, because a name may have several addresses, or its DNS server may be on the lost
 * machine. */
struct socket_address {
    struct sockaddr_storage storage;
    int size;
};

void peer_probe_record_address(struct peer_connection *connection)
{
    struct socket_address address = {.size = sizeof address.storage};
    if (uv_tcp_getpeername(connection->tcp, (struct sockaddr *)&address.storage, &address.size) !=
        0)
        return;
    g_hash_table_replace(connection->stream->addresses,
                         g_memdup2(&connection->id, sizeof connection->id),
                         g_memdup2(&address, sizeof address));
}

void peer_stream_begin_probe(struct peer_stream *stream, uint64_t id)
{
    const struct socket_address *address =
        stream == NULL ? NULL : g_hash_table_lookup(stream->addresses, &id);
    if (address == NULL) return;
    g_assert(stream->probe < 0);
    stream->probe =
        socket(address->storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (stream->probe >= 0) /* a failure shows at the end */
        (void)connect(stream->probe, (const struct sockaddr *)&address->storage,
                      (socklen_t)address->size);
}

bool peer_stream_end_probe(struct peer_stream *stream)
{
    if (stream == NULL || stream->probe < 0) return false;
    struct sockaddr_storage address;
    socklen_t size = sizeof address;
    bool failed = getpeername(stream->probe, (struct sockaddr *)&address, &size) != 0;
    close(stream->probe);
    stream->probe = -1;
    return failed;
}
