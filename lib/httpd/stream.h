/* stream.h — a buffered connection, with or without TLS, that begins with an HTTP upgrade. Links,
 * tunnels and `brood exec` are built on it. Output that is queued in one turn of the loop shares a
 * write. Loop thread only. */
#ifndef BROOD_HTTPD_STREAM_H
#define BROOD_HTTPD_STREAM_H

#include "lib/httpd/http_reader.h"
#include <gnutls/gnutls.h>
#include <uv.h>

struct MHD_Connection;
struct stream;
struct tls_credentials;

/* Called from the loop, never from a function of this file. Each may close the stream. */
struct stream_hooks {
    void *data;
    /* Only at the connecting end: the response to the upgrade request. Unless its status is 101,
     * the hook must close the stream. Both arguments are borrowed. */
    void (*responded)(const struct http_reader *response, const char *body, void *data);
    /* Returns how many of the bytes it has used. The others are passed again, with later ones. */
    size_t (*received)(const char *bytes, size_t size, void *data);
    /* All queued output has been written. May be NULL. */
    void (*drained)(void *data);
    /* Must close the stream. `reason` is borrowed, and begins in lower case. */
    void (*ended)(const char *reason, void *data);
};

/* How a stream notices that its peer has become unreachable. */
enum stream_liveness {
    STREAM_TIMES_OUT,  /* the kernel gives up on a peer that takes nothing for 20 seconds */
    STREAM_MAY_BE_SLOW /* the peer may stop reading for any time; see stream_is_unreachable */
};

/* ---- the connecting end */

struct stream_upgrade {
    const char *path;
    const char *protocol; /* for the Upgrade header */
    const char *headers;  /* further lines, each ending in CRLF; may be NULL */
    enum stream_liveness liveness;
    bool is_taken_over; /* the agent uses stream_take_over */
};

struct stream_agent {
    const char *address; /* host:port */
    const char *key;     /* the digest of its TLS key, from its registration; may be NULL */
    /* The caller's own, or NULL. TLS is used if there is a key or there are credentials. */
    struct tls_credentials *credentials;
    uint64_t timeout_ms; /* from the end of the name lookup until the stream is open; 0: none */
};

/* Resolves the address, connects, verifies the agent's key and requests the upgrade. Copies its
 * arguments. Never returns NULL: a failure is reported through `ended`. Output may be queued at
 * once, and is held until the upgrade has succeeded. */
struct stream *stream_dial_agent(uv_loop_t *loop, const struct stream_agent *agent,
                                 const struct stream_upgrade *upgrade,
                                 const struct stream_hooks *hooks);

/* A connection that another library has established. */
struct stream_transport {
    int fd; /* non-blocking; the stream takes ownership */
    /* These replace recv(2) and send(2), and report errors in the same way. */
    ssize_t (*receive)(void *data, void *bytes, size_t size);
    ssize_t (*send)(void *data, const void *bytes, size_t size);
    void *data;
};
/* Like stream_dial_agent, on that connection to `host`. */
struct stream *stream_request(uv_loop_t *loop, const struct stream_transport *transport,
                              const char *host, const struct stream_upgrade *upgrade,
                              const struct stream_hooks *hooks);

/* ---- the accepting end. `upgrade` describes the response, and needs no path. */

/* Responds with 101 to an authorized request, and continues on its connection. The caller keeps the
 * connection suspended until it has closed the stream, and then has libmicrohttpd close it. Returns
 * NULL if there is no descriptor. */
struct stream *stream_accept(uv_loop_t *loop, struct MHD_Connection *connection,
                             const struct stream_upgrade *upgrade,
                             const struct stream_hooks *hooks);

#define STREAM_KEY_BYTES 32
/* An upgraded connection that no longer depends on libmicrohttpd, or on this process. */
struct stream_socket {
    int fd;
    bool has_key; /* the peer is about to begin a new TLS session with this pre-shared key */
    uint8_t key[STREAM_KEY_BYTES];
};
/* Responds with 101 to an authorized request, and takes its socket. The state of a TLS session
 * cannot be moved, so both ends derive a key from it (RFC 5705), and continue in a new session.
 * The caller owns `socket->fd`. Whatever the result, the request handler must return MHD_YES, and
 * MHD_NO when it is called again for this request. */
bool stream_take_over(struct MHD_Connection *connection, const struct stream_upgrade *upgrade,
                      struct stream_socket *socket);
/* Continues on such a socket, with STREAM_TIMES_OUT. Takes ownership of its descriptor. */
struct stream *stream_adopt(uv_loop_t *loop, const struct stream_socket *socket,
                            const struct stream_hooks *hooks);

/* ---- both ends */

/* The queue of output, which belongs to the stream. Call stream_flush after appending to it. */
GString *stream_output(const struct stream *stream);
/* Has the loop write the output. */
void stream_flush(struct stream *stream);
/* Stops or resumes reading. */
void stream_pause(struct stream *stream, bool paused);
/* Whether the peer's kernel has stopped acknowledging. One that only stopped reading has not. */
bool stream_is_unreachable(const struct stream *stream);
/* Whether TCP is backing off, so that further output could wait for seconds or never arrive. */
bool stream_is_stalled(const struct stream *stream);
/* Whether both ends have the same IP address, and so are on the same machine. */
bool stream_is_local(const struct stream *stream);
/* Writes what the socket accepts, and closes it. No hook is called afterwards. Accepts NULL. */
void stream_close(struct stream *stream);

#endif
