/* resolver.h — the addresses of host names, without waiting for a name server.
 *
 * The process has one cache, which background threads fill with getaddrinfo. A call returns what
 * the cache has, and starts a lookup if that is more than a second old. A name keeps its last good
 * addresses for as long as lookups fail or hang. An IP address resolves to itself immediately.
 * Any thread; no function blocks. */
#ifndef BROOD_BASE_THREADS_RESOLVER_H
#define BROOD_BASE_THREADS_RESOLVER_H

#include <glib.h>
#include <netdb.h>
#include <stdint.h>

#define RESOLVER_POLL_MS 5 /* how often to call again while waiting for a first lookup */
/* The limit of that wait: glibc waits 5 s for each of two silent name servers before the third. */
#define RESOLVER_WAIT_MS 12000

struct resolution {
    GStrv addresses; /* the last good ones, as text, for g_strfreev; NULL: there never were any */
    int code;        /* of the last getaddrinfo; EAI_INPROGRESS until the first has returned */
    uint64_t age_ms; /* since the name was first requested */
};

/* `host` has no port and no brackets. */
struct resolution resolver_find(const char *host);
/* The same for frequent callers that are not about to connect: known addresses are refreshed only
 * once a minute. */
struct resolution resolver_peek(const char *host);
/* One of those addresses, for g_free, or NULL. It prefers IPv4, as the SRV records do. `host` may
 * be NULL. */
char *resolver_peek_one(const char *host);

/* Stores one of the addresses of "host:port" in `picked`. The choice is random, so that repeated
 * attempts find the one that works. Returns 0, or a code for gai_strerror if no address is known:
 * EAI_INPROGRESS during the first lookup. */
int resolver_pick(const char *address, struct sockaddr_storage *picked);

/* Calls resolver_peek for "host:port", so that an address is known when it is needed. */
void resolver_prefetch(const char *address);

#endif
