/* peer_internal.h — what the files of peer_stream share: the transport and its connections.
 *
 * A connection goes through dialling (if outbound), TLS and the handshake. Then it either passes
 * its stream to libraft and closes, or relays bytes (peer_pump.c) until one side closes. It is
 * freed when its last handle has closed; until then every step examines `closing` first. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_INTERNAL_H
#define BROOD_CONTROLPLANE_PEERS_PEER_INTERNAL_H

#include "controlplane/peers/guard_switch.h"
#include "controlplane/peers/peer_frame.h"
#include "controlplane/peers/peer_hello.h"
#include "controlplane/peers/peer_stream.h"
#include "controlplane/peers/peer_tls.h"

struct peer_stream {
    struct raft_uv_transport transport;
    uv_loop_t *loop;
    struct peer_hooks hooks;
    struct peer_self self;
    char *address;
    struct tls_watch *credentials;     /* NULL: none */
    struct peer_addresses *candidates; /* peer_options.addresses */
    bool loopback_only;
    uv_async_t reloaded; /* open while `watching` */
    uv_tcp_t listener;
    int hangups; /* an epoll set of the outgoing connections; -1: none */
    uv_poll_t hangups_poll;
    bool listening, watching, closing;
    GPtrArray *connections; /* the oldest first */
    raft_uv_accept_cb accepted;
    raft_uv_transport_close_cb closed;
    char error[256];
    GHashTable *refusals;  /* guint64 id → why: peer_stream_refusal */
    GHashTable *addresses; /* guint64 id → where it was last reached: peer_probe.c */
    int probe;             /* its socket; -1: none is under way */
    /* For limiting the rate of log lines. */
    uint64_t logged_ms[2][PEER_REFUSALS];
    unsigned unlogged[2][PEER_REFUSALS];
};

struct peer_connection;
typedef void (*peer_read_done)(struct peer_connection *connection, size_t size);
typedef void (*peer_done)(struct peer_connection *connection);

struct peer_pump;

struct peer_connection {
    struct peer_stream *stream;
    enum peer_role role;
    bool closing;
    unsigned handles; /* that are still open */

    uv_tcp_t *tcp; /* by raft_malloc; NULL when libraft has it */
    uv_timer_t timer;
    char place[PEER_ADDRESS_SIZE]; /* where the peer is, for the log */

    /* Of the connector. */
    char dialled[PEER_ADDRESS_SIZE];
    uv_connect_t dial;
    struct raft_uv_connect *request; /* NULL: completed */
    raft_uv_connect_cb connected;
    bool spare; /* connected after its request had failed; serves the next one */

    /* What is being read and written. */
    struct {
        uint8_t *bytes;
        size_t least, most, got;
        peer_read_done done; /* NULL: nothing is awaited */
    } reading;
    struct {
        uv_write_t request;
        GByteArray *sealed; /* the encrypted bytes */
        peer_done done;
    } writing;
    uint64_t ticket;      /* of the awaited tls_watch_reload; 0: none */
    struct peer_tls *tls; /* NULL: plain */
    peer_done secured;

    /* The introduction, as sent and received. */
    uint64_t id; /* the peer's */
    struct peer_hello hello;
    uint8_t hello_bytes[PEER_HELLO_SIZE], reply_bytes[PEER_REPLY_SIZE];

    struct peer_pump *pump; /* NULL: not pumping */
};

/* ---- peer_connection.c */

/* It starts with a timer that ends it after PEER_HANDSHAKE_MS. */
struct peer_connection *peer_connection_new(struct peer_stream *stream, enum peer_role role);
/* Restarts that timer. */
void peer_connection_expect(struct peer_connection *connection, uint64_t limit_ms);
/* Starts to close the connection; the loop completes that. May be called repeatedly. */
void peer_connection_close(struct peer_connection *connection);
/* Logs the refusal and closes the connection. */
void peer_connection_refuse(struct peer_connection *connection, enum peer_refusal refusal);
/* The same for a TLS failure. Both sides learn which of them refused, and why. */
void peer_connection_refuse_tls(struct peer_connection *connection);
/* One of its handles has closed; the last one frees the connection. */
void peer_connection_unref(struct peer_connection *connection);
/* libraft has taken `tcp`. */
void peer_connection_let_go(struct peer_connection *connection);
void peer_connection_set_options(struct peer_connection *connection);
/* Makes the kernel drop the connection when data stays unacknowledged for PEER_UNHEARD_MS plus a
 * few round trips, as they are measured now. */
void peer_connection_limit_silence(struct peer_connection *connection);

/* Reads at least `least` and at most `most` bytes. Without TLS, no further bytes are taken from the
 * socket. `bytes` must stay valid until `done`. One read at a time. If the connection ends first,
 * it is closed and `done` is not called. */
void peer_connection_read(struct peer_connection *connection, uint8_t *bytes, size_t least,
                          size_t most, peer_read_done done);
/* Writes all; `bytes` must stay until `done`. One write at a time. */
void peer_connection_write(struct peer_connection *connection, const uint8_t *bytes, size_t size,
                           peer_done done);
/* Performs the TLS handshake, before anything is read or written. */
void peer_connection_secure(struct peer_connection *connection, peer_done done);

/* ---- peer_handshake.c: authenticates the peer, then passes the stream to libraft. */
void peer_handshake_begin(struct peer_connection *connection);
/* Continues after the credentials have been reloaded, or the wait for that has timed out. */
void peer_handshake_resume(struct peer_connection *connection);

/* ---- peer_pump.c */

/* Starts to pump, and returns the end for libraft; NULL: there are no descriptors left. */
uv_stream_t *peer_pump_begin(struct peer_connection *connection);
void peer_pump_close(struct peer_connection *connection);

/* ---- peer_probe.c */

/* The connection has been dialled: a probe of its peer goes to the same address. */
void peer_probe_record_address(struct peer_connection *connection);

/* ---- peer_stream.c */

/* The connection is gone and is to be freed. */
void peer_stream_forget(struct peer_connection *connection);
/* The peer may talk to libraft: hands the stream over. */
void peer_stream_hand_over(struct peer_connection *connection);

/* Logs a refusal, at most once a minute for each reason. `by_us` is false if the peer refused. */
void peer_stream_log(struct peer_connection *connection, bool by_us, enum peer_refusal refusal,
                     const char *detail);

#endif
