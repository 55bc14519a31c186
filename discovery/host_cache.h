/* host_cache.h — the cache of resolver.h as a source for DNS answers. Loop thread only. */
#ifndef BROOD_DISCOVERY_HOST_CACHE_H
#define BROOD_DISCOVERY_HOST_CACHE_H

#include "discovery/decide/dns_answer.h"
#include <uv.h>

struct host_cache;
/* `updated(data)` is called from the loop shortly after a result was HOST_PENDING. */
struct host_cache *host_cache_open(uv_loop_t *loop, void (*updated)(void *data), void *data);
/* Does not wait for the look-ups in progress. The loop's next turn frees its handle. */
void host_cache_close(struct host_cache *cache);

/* The first request for a name starts its look-up, and is HOST_PENDING for a second at most.
 * While the resolver fails, the last result remains, unless the name no longer exists. */
struct hosts_source host_cache_source(struct host_cache *cache);

#endif
