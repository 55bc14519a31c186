/* host_cache.h — the addresses of host names, from the system's resolver (getaddrinfo). Look-ups
 * run in other threads, so a slow resolver never blocks the loop. Loop thread only. */
#ifndef BROOD_DISCOVERY_HOST_CACHE_H
#define BROOD_DISCOVERY_HOST_CACHE_H

#include "cli/discovery/decide/dns_answer.h"
#include <uv.h>

struct host_cache;
/* `updated(data)` is called from the loop after each look-up. */
struct host_cache *host_cache_open(uv_loop_t *loop, void (*updated)(void *data), void *data);
/* Does not wait for the look-ups in progress. The loop's next turn frees its handle. */
void host_cache_close(struct host_cache *cache);

/* The first request for a name starts its look-up, and is HOST_PENDING for a second at most. A
 * result that is a few seconds old is still returned, and looked up again in the background. While
 * the resolver fails, the last result remains. When the cache is full, the least recently
 * used one is evicted. */
struct hosts_source host_cache_source(struct host_cache *cache);

#endif
