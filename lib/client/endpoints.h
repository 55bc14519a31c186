/* endpoints.h — which server to try next, and when. Pure.
 * One address is current for as long as it responds; a failure moves on to the next. After a whole
 * round of failures the back-off grows from 100 ms to 2 s, and the initial addresses are tried
 * again too, because all servers may have been replaced at once. */
#ifndef BROOD_CLIENT_ENDPOINTS_H
#define BROOD_CLIENT_ENDPOINTS_H

#include "lib/model/schema/api.pb-c.h"
#include <stddef.h>
#include <stdint.h>

struct endpoints;
/* `addresses`: "host:port", "http://host:port" or "https://host:port", comma-separated. The first
 * one's scheme is that of all, also of those that are added later. NULL when there is none, one is
 * malformed, or one has another scheme. A URL with a scheme may also have a path or lack the port,
 * as in "https://host/brood": it is then taken for a reverse proxy. */
struct endpoints *endpoints_new(const char *addresses);
/* Whether one of the initial addresses is a reverse proxy's. The servers' own addresses may then be
 * unreachable, or have certificates of another authority. */
bool endpoints_have_proxy(const struct endpoints *endpoints);
/* `addresses` with "https://" before the first, if that has no scheme; for g_free. */
char *endpoints_prefer_tls(const char *addresses);
bool endpoints_use_tls(const struct endpoints *endpoints);
void endpoints_free(struct endpoints *endpoints);
/* The current one as "http://host:port"; borrowed until the next change. */
const char *endpoints_current(const struct endpoints *endpoints);
/* All of them with `path` appended, the current one first. For g_strfreev. */
char **endpoints_urls(const struct endpoints *endpoints, const char *path);
/* The current server failed or has no leader: makes the next one current. Returns how many
 * milliseconds to wait before trying it. */
uint64_t endpoints_failed(struct endpoints *endpoints);
void endpoints_succeeded(struct endpoints *endpoints);
/* Makes `url` (from endpoints_current) current, if it is in the list. */
void endpoints_select(struct endpoints *endpoints, const char *url);
/* The current server has responded and named `leader` ("host:port"; may be NULL). If that is in the
 * list it becomes current, and the one that responded comes next. A leader that this client could
 * not reach is tried again only at every ENDPOINTS_FOLLOW_AGAIN-th call. */
#define ENDPOINTS_FOLLOW_AGAIN 30
void endpoints_follow(struct endpoints *endpoints, const char *leader);
/* Appends the servers of `cluster`, the response of `source` (a URL from endpoints_current) to
 * GET /v1/cluster. Skips known and malformed addresses. Also skips loopback addresses unless
 * `source` is one: they belong to another machine, and would lead to this one. Does nothing
 * behind a proxy. */
void endpoints_learn(struct endpoints *endpoints, const char *source,
                     const Brood__Cluster *cluster);
/* Picks the current address by hashing `who`, now and whenever the list changes. Many clients then
 * spread over the servers, and a new server takes over only its share. */
void endpoints_spread(struct endpoints *endpoints, const char *who);
/* Replaces the list. The current address stays if it is in the new one, unless endpoints_spread
 * picks another. Malformed addresses and an empty list are ignored. An initial address that
 * no list has ever contained is kept at the end: it may be a load balancer, and the only way in. */
void endpoints_update(struct endpoints *endpoints, const char *const *addresses, size_t count);
/* Whether the current address is such an initial one. */
bool endpoints_is_unlisted(const struct endpoints *endpoints);

#endif
