/* upstream_pool.h — the unused connections to a process. Loop thread only. */
#ifndef BROOD_PROXY_UPSTREAM_POOL_H
#define BROOD_PROXY_UPSTREAM_POOL_H

#include "proxy/route.h"

/* Takes over a connection whose response is complete. Closes it unless it is fit for reuse. */
void upstream_pool_put(struct route *route, struct tcp_socket *upstream);
/* Returns NULL if there is none. The caller owns the connection, and must set its callback. */
struct tcp_socket *upstream_pool_take(struct route *route);
/* Closes all of them. */
void upstream_pool_clear(struct route *route);

#endif
