/* tcp_socket.h — a TCP connection with buffers and a timeout. Loop thread only.
 *
 * Every event changes a member and then calls `changed`, which comes from the loop and never from
 * one of these functions. Reading pauses while `input` is full. To bound the output as well, the
 * owner produces none while there are `pending_writes`. */
#ifndef BROOD_PROXY_TCP_SOCKET_H
#define BROOD_PROXY_TCP_SOCKET_H

#include <glib.h>
#include <stdbool.h>
#include <uv.h>

struct tcp_socket {
    /* The owner sets these. */
    void (*changed)(void *data);
    void *data;
    GList link;

    GString *input, *output; /* may be replaced by any of the functions */
    unsigned pending_writes;
    bool is_connected;
    bool has_ended;  /* no further input will arrive */
    bool has_failed; /* in either direction; input may still arrive, but output is discarded */
    bool has_timed_out;

    /* Private. */
    bool is_paused, is_shut_down;
    uv_tcp_t handle;
    uv_timer_t timer;
    uv_connect_t connecting;
    uv_shutdown_t shutdown;
};

/* Returns NULL if the peer has already left. Otherwise writes its IP address to `peer`. */
struct tcp_socket *tcp_socket_accept(uv_stream_t *listener, char peer[INET6_ADDRSTRLEN]);
/* A failure is reported later, as `has_failed` or `has_timed_out`. */
struct tcp_socket *tcp_socket_connect(uv_loop_t *loop, const struct sockaddr_storage *address,
                                      uint64_t timeout_ms);
/* Discards pending writes. No callback follows, and the loop frees it. */
void tcp_socket_close(struct tcp_socket *tcp);
/* Makes tcp_socket_close reset the connection, so that the peer sees an error. */
void tcp_socket_abort(struct tcp_socket *tcp);

/* Removes `size` bytes from the start of `input`. */
void tcp_socket_consume(struct tcp_socket *tcp, size_t size);
/* Sends and empties `output`. May set `has_failed` without a callback. */
void tcp_socket_flush(struct tcp_socket *tcp);
/* Ends the output after the pending writes. May be repeated. */
void tcp_socket_shut_down(struct tcp_socket *tcp);
/* Replaces the timeout (0: none), and clears `has_timed_out`. */
void tcp_socket_set_timeout(struct tcp_socket *tcp, uint64_t timeout_ms);
/* Whether the timeout has passed, even if the loop has not reported that yet. */
bool tcp_socket_is_overdue(const struct tcp_socket *tcp);

#endif
