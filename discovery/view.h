/* view.h — the members of the names and groups that have been looked up, each kept current by a
 * blocking query. While no leader responds, the last known members remain. Loop thread only. */
#ifndef BROOD_DISCOVERY_VIEW_H
#define BROOD_DISCOVERY_VIEW_H

#include "discovery/decide/members.h"
#include "lib/client/client.h"
#include "lib/client/endpoints.h"

#define VIEW_IDLE_MS 300000 /* the usual `idle_ms` */

/* All of it is borrowed until view_close. */
struct view_options {
    uv_loop_t *loop;
    struct client *client;
    struct endpoints *endpoints; /* the cluster's other servers are added */
    uint64_t idle_ms;            /* a watch that is unused for this long is dropped; 0: never */
    uint64_t max_stale_ms;       /* unconfirmed members become unknown after this; 0: never */
    /* Also keeps a copy of all names, which is refreshed less often. It answers the look-ups for
     * which no watch can be started because the servers are unavailable. */
    bool keeps_directory;
    /* Called once, when that copy has first been read. May be NULL. */
    void (*copied)(void);
    /* Called from the loop after each response about members, even if they have not changed. */
    void (*updated)(void *data);
    void *data;
};

struct view;
struct view *view_open(const struct view_options *options);
/* The loop's next turn frees its handles. */
void view_close(struct view *view);

/* The first look-up of a name starts its watch, and returns MEMBERS_UNKNOWN. Beyond LIMIT_WATCHES
 * the least recently used watch is evicted; names that do not exist evict each other. */
struct members_source view_source(struct view *view);
/* The lease of the cluster's nodes; 0 until a server has responded. */
int64_t view_lease_ms(const struct view *view);

#endif
