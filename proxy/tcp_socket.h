/* tcp_socket.h — a TCP connection with buffers and a timeout. Loop thread only.
 *
 * Every event changes a member and then calls `changed`, which comes from the loop and never from
 * one of these functions. Reading pauses while `input` is full. To bound the output as well, the
 * owner produces none while there are `pending_writes`. */
#ifndef BROOD_PROXY_TCP_SOCKET_H
#define BROOD_PROXY_TCP_SOCKET_H

#include <glib.h>
#include <uv.h>

/* Takes the place of the kernel for a connection inside of a tunnel, or for one
 * that is still being made. */
struct tcp_carrier {
    void (*consumed)(void *data, size_t size);
    void (*write)(void *data, const char *bytes, size_t size); /* may set `pending_writes` */
    void (*shut_down)(void *data);
    void (*close)(void *data);
};

struct tcp_socket {
    /* The owner sets these. */
    void (*changed)(void *data);
    void *data;
    GList link;
    uint64_t serial; /* see upstream_pool.h */

    GString *input, *output; /* may be replaced by any of the functions */
    unsigned pending_writes;
    bool is_connected;
    bool has_ended;  /* no further input will arrive */
    bool has_failed; /* in either direction; input may still arrive, but output is discarded */
    bool has_timed_out;
    int error; /* the errno of a connection that could not be made, or 0 */

    /* Private. */
    const struct tcp_carrier *carrier; /* NULL: it uses `handle` */
    void *carrier_data;
    bool is_paused, is_shut_down, reads_in_place;
    uv_tcp_t handle;
    uv_timer_t timer;
    uv_shutdown_t shutdown;
};

/* Takes ownership of an accepted socket. Returns NULL if the peer has already left. Otherwise
 * writes its IP address to `peer`. */
struct tcp_socket *tcp_socket_adopt(uv_loop_t *loop, int fd, char peer[INET6_ADDRSTRLEN]);
/* The carrier changes the public members, and then calls tcp_socket_notify. */
struct tcp_socket *tcp_socket_new_carried(uv_loop_t *loop, const struct tcp_carrier *carrier,
                                          void *data);
/* Replaces the carrier, without closing it, by an established connection on this machine. Takes
 * ownership of `fd`. Sets `is_connected` or `has_failed`. */
void tcp_socket_attach(struct tcp_socket *tcp, int fd);
void tcp_socket_notify(struct tcp_socket *tcp);
/* Discards pending writes. No callback follows, and the loop frees it. */
void tcp_socket_close(struct tcp_socket *tcp);
/* Makes tcp_socket_close reset the connection, so that the peer sees an error. */
void tcp_socket_abort(struct tcp_socket *tcp);

/* Removes `size` bytes from the start of `input`. */
void tcp_socket_consume(struct tcp_socket *tcp, size_t size);
/* Consumes all of `input`, appends it to `output`, and returns its size. A large input is
 * not copied if `output` is empty. */
size_t tcp_socket_move_input(struct tcp_socket *tcp, GString *output);
/* Sends and empties `output`. May set `has_failed` without a callback. */
void tcp_socket_flush(struct tcp_socket *tcp);
/* Ends the output after the pending writes. May be repeated. */
void tcp_socket_shut_down(struct tcp_socket *tcp);
/* Replaces the timeout (0: none), and clears `has_timed_out`. */
void tcp_socket_set_timeout(struct tcp_socket *tcp, uint64_t timeout_ms);
/* Whether the timeout has passed, even if the loop has not reported that yet. */
bool tcp_socket_is_overdue(const struct tcp_socket *tcp);

#endif
