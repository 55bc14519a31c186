/* connection_pool.h — divides a number of places among the services, and each service's part among
 * its keys (docs/design/proxy.md#sharing-a-proxy). Pure; one thread.
 *
 * A holder is named SERVICE/KEY or SERVICE. The largest holder is the largest key of the largest
 * service. From three quarters of the capacity on, it is refused. Beyond seven eighths, it loses
 * its newest place to whoever claims one. Each operation takes constant time. */
#ifndef BROOD_PROXY_DECIDE_CONNECTION_POOL_H
#define BROOD_PROXY_DECIDE_CONNECTION_POOL_H

#include <glib.h>

/* Part of the owner's object. The owner sets `link.data` to that object, and zeroes the rest. */
struct pool_place {
    GList link;
    struct pool_holder *holder; /* NULL: the place is not claimed */
};

struct connection_pool;
struct connection_pool *connection_pool_new(unsigned capacity);
/* All places must have been released. */
void connection_pool_free(struct connection_pool *pool);

/* Whether the holder may begin something new. */
bool connection_pool_admits(struct connection_pool *pool, const char *name);
/* Gives an unclaimed place to the holder, and copies the name. Returns NULL, or the object whose
 * place the caller must release to make room. That may be the object of `place` itself. */
[[nodiscard]] void *connection_pool_claim(struct connection_pool *pool, struct pool_place *place,
                                          const char *name);
/* Does nothing unless the place is claimed. */
void connection_pool_release(struct connection_pool *pool, struct pool_place *place);
/* The name of the place's holder, valid until its release; NULL if it is not claimed. */
const char *pool_place_holder(const struct pool_place *place);

/* The largest holder if the pool is nearly full, or else the last one that has given way since the
 * previous call. For g_free; NULL if there is none. */
char *connection_pool_take_report(struct connection_pool *pool);

#endif
