/* removal_watch.h — notices that this server has been removed from its cluster. Nobody tells it:
 * libraft does not, and it may have been dead at the time. So a server that the state marks as
 * leaving, or that has not heard a leader for a while, asks the others for the members. While it is
 * a member, it tells the leader which release it runs (raft_fsm/format.h). */
#ifndef BROOD_SERVER_REMOVAL_WATCH_H
#define BROOD_SERVER_REMOVAL_WATCH_H

#include "controlplane/controlplane.h"
#include <glib.h>

struct removal_watch_options {
    uint64_t id;
    struct controlplane *plane;
    char *const *addresses;   /* host:port: more servers to ask than those of the state */
    const char *version;      /* of this release */
    const char *cluster_id;   /* as it was last seen; NULL: never */
    const char *cluster_name; /* bootstrap_cluster_name's; NULL: not known */
    /* The cluster and the HTTP addresses of all its servers, as the state names them, now and then,
     * from a thread of its own; NULL: nobody wants them. */
    void (*servers)(void *data, const char *cluster_id, char *const *addresses);
    void *servers_data;
    /* Once, from a thread of its own: the cluster runs without this server. */
    void (*removed)(void *data);
    void *data;
};

struct removal_watch;
/* Options are copied. */
struct removal_watch *removal_watch_open(const struct removal_watch_options *options,
                                         GError **error);
/* Waits for its thread. Accepts NULL. */
void removal_watch_close(struct removal_watch *removal_watch);

#endif
