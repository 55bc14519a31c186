/* view.h — the members of the names and groups that were asked for, each kept current by a blocking
 * query. While no leader answers, what was last heard stays. Loop thread only. */
#ifndef BROOD_DISCOVERY_VIEW_H
#define BROOD_DISCOVERY_VIEW_H

#include "client/client.h"
#include "client/endpoints.h"
#include "discovery/decide/members.h"

/* All of it is borrowed until view_close. */
struct view_options {
    uv_loop_t *loop;
    struct client *client;
    struct endpoints *endpoints; /* the cluster's other servers are added */
    uint64_t idle_ms;            /* what is not asked for so long is dropped; 0: never */
    uint64_t max_stale_ms; /* what no server confirms for so long is unknown again; 0: never */
    /* From the loop, after each answer about members. They may be the same as before. */
    void (*heard)(void *data);
    void *data;
};

struct view;
struct view *view_open(const struct view_options *options);
/* The loop's next turn frees its handles. */
void view_close(struct view *view);

/* The first question about a name begins its watch, and finds MEMBERS_UNKNOWN. Beyond LIMIT_WATCHES
 * the least recently used one makes room; names that do not exist make room for each other. */
struct members_source view_source(struct view *view);
/* Of the cluster's nodes; 0 until a server has said it. */
int64_t view_lease_ms(const struct view *view);

#endif
