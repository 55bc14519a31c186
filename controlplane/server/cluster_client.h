/* cluster_client.h — periodic requests to the API of other servers, on a loop of its own. Used
 * where Raft is not available, such as before a server has joined or after it was removed. One
 * thread at a time. */
#ifndef BROOD_SERVER_CLUSTER_CLIENT_H
#define BROOD_SERVER_CLUSTER_CLIENT_H

#include "lib/client/call.h"
#include "lib/model/schema/api.pb-c.h"

struct cluster_client {
    /* Set by the caller. */
    void (*tick)(void *data);
    void *data;                     /* for `tick` and for each cluster_client_done */
    uint64_t delay_ms, interval_ms; /* before the first tick, and between ticks */
    uint64_t timeout_ms;            /* of a request */
    uint64_t era_id;                /* see client_set_era */
    struct tls_watch *tls;          /* NULL: plain HTTP */

    unsigned pending; /* requests whose callback has not been called yet */
    bool stopped, interrupted;
    uv_loop_t loop;
    uv_timer_t timer;
    uv_async_t cancel;
    struct client *http;
};

/* Called from the loop, but not after cluster_client_stop. */
typedef void (*cluster_client_done)(const struct call_response *response, void *data);

/* Opens the client, ticks until cluster_client_stop, and closes it. Returns false without an error
 * on SIGTERM or SIGINT, including one that arrived earlier while the signal was blocked. */
bool cluster_client_wait(struct cluster_client *client, GError **error);
/* Call it from a tick or a callback. */
void cluster_client_stop(struct cluster_client *client);

/* The steps of cluster_client_wait without signal handling, for a dedicated thread. Any thread may
 * cancel. */
bool cluster_client_open(struct cluster_client *client, GError **error);
void *cluster_client_run(void *client); /* returns NULL, so that it can be a thread */
void cluster_client_cancel(struct cluster_client *client);
void cluster_client_close(struct cluster_client *client);

/* `address` is a host:port. The response's message is a Brood__ServerSelf. */
void cluster_client_get_self(struct cluster_client *client, const char *address,
                             cluster_client_done done);
/* The message is a Brood__Cluster as the leader sees it; a follower's own view may be stale. */
void cluster_client_get_cluster(struct cluster_client *client, const char *address,
                                cluster_client_done done);
/* The message is a Brood__Cluster as that server itself sees it. */
void cluster_client_get_own_view(struct cluster_client *client, const char *address,
                                 cluster_client_done done);
/* Requests that `self`, which has a directory token, be added in place of server `replaces` (0:
 * none). */
void cluster_client_add_server(struct cluster_client *client, const char *address,
                               const Brood__ServerSelf *self, uint64_t replaces,
                               cluster_client_done done);
/* Reports the version that server `id` runs. No callback: the state shows whether it arrived. */
void cluster_client_send_report(struct cluster_client *client, const char *address, uint64_t id,
                                const Brood__ServerReport *report);
/* Sends the new secrets key of a rotation, as a line of a key file. */
void cluster_client_deliver_key(struct cluster_client *client, const char *address,
                                const char *line, cluster_client_done done);
/* Requests that the token with this hash become the first admin token. No callback either. */
void cluster_client_bootstrap_token(struct cluster_client *client, const char *address,
                                    const char *hash);

/* Whether a server rejected the request, so that repeating it will not help. */
bool cluster_client_is_rejection(const struct call_response *response);

#endif
