/* upstream_pool.h — the unused connections to a process (docs/design/proxy.md#kept-connections).
 * A connection is young for half a second after its last response. One can be kept for longer, and
 * is then old. Loop thread only. */
#ifndef BROOD_PROXY_UPSTREAM_POOL_H
#define BROOD_PROXY_UPSTREAM_POOL_H

#include "proxy/tcp_socket.h"

/* Shared by all pools. */
struct upstream_budget {
    uint64_t young_count, old_count;
    uint64_t max; /* of each */
};

/* Zeroed at first. */
struct upstream_pool {
    uint64_t last_serial;  /* the owner numbers the connections in the order of their opening */
    bool keeps_only_young; /* set by the owner */

    /* Private. */
    GQueue young; /* the newest is first */
    struct tcp_socket *old;
    struct upstream_budget *budget;
    uint64_t yielding_serial; /* connections up to this one do not become old */
};

/* Takes over a connection whose response is complete. Closes it unless it is fit for reuse. */
void upstream_pool_put(struct upstream_pool *pool, struct tcp_socket *upstream,
                       struct upstream_budget *budget);
/* These return NULL if there is none. The caller owns the connection, and must set its callback. */
struct tcp_socket *upstream_pool_take_young(struct upstream_pool *pool);
/* The program may be closing this connection at this moment. */
struct tcp_socket *upstream_pool_take_old(struct upstream_pool *pool);
bool upstream_pool_is_empty(const struct upstream_pool *pool);

/* A client may be waiting behind the connections up to `serial`. From now on, these are kept only
 * while they are young, including those that are in use. */
void upstream_pool_make_room(struct upstream_pool *pool, uint64_t serial);
/* Closes all of them. */
void upstream_pool_clear(struct upstream_pool *pool);

#endif
