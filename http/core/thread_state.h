/* thread_state.h — what a request can reach: its HTTP thread, and what all threads share. Other
 * threads touch only what the mutex guards, and read the counts. */
#ifndef BROOD_HTTP_CORE_THREAD_STATE_H
#define BROOD_HTTP_CORE_THREAD_STATE_H

#include "controlplane/decide/agent_responses.h"
#include "http/core/http_options.h"
#include "http/core/overloads.h"
#include "http/core/refusal_counts.h"
#include "http/core/request.h"
#include "http/core/request_counts.h"
#include "lib/client/client.h"
#include "lib/httpd/driver.h"
#include <microhttpd.h>
#include <uv.h>

/* An operation on its way through the control plane's loop and back. */
struct pending_operation {
    struct operation operation;
    struct http_thread *thread;
    struct request *request; /* NULL: nobody waits for it any more */
    void (*finished)(struct request *request, struct operation *operation);
    bool is_back;                   /* in its thread, where its request now owns it */
    struct pending_operation *next; /* in the queue of those that are done */
};

/* A barrier that tests whether this follower keeps up with the leader. */
struct read_probe {
    struct operation operation; /* belongs to the control plane's loop while it is running */
    _Atomic bool is_running;
    _Atomic bool is_behind; /* the last barrier failed, whether it was a probe or a request's */
};

struct http_thread {
    struct http_server *server;
    struct controlplane *plane;

    unsigned number; /* from 0 */
    GThread *thread; /* NULL: it does not run */
    uv_loop_t loop;
    uv_timer_t wait_timer; /* the next waiter that is due */
    uv_timer_t heartbeat;
    uv_async_t async;
    struct http_driver *driver; /* NULL: it has been closed */
    struct client *client;
    struct agent_links *links;
    struct evictor *evictor;    /* NULL, except in the first thread */
    GHashTable *newest_batches; /* see batch_sender.c */
    unsigned connections_max;
    struct admission admission;

    struct waiters *waiters;
    uint64_t events_position;         /* in the ring: up to where waiters have been notified */
    const struct events *events_ring; /* never dereferenced */
    uint64_t notified_cluster_index, notified_leader, notified_tokens_index, notified_inbox_index;
    struct request *requests;                              /* all that exist */
    unsigned open_count, suspended_count, lingering_count; /* of these */
    bool closing;
    uv_timer_t close_timer; /* while it is closing, and calls are in progress */
    uint64_t close_by_ms;

    struct server_status status;
    uint64_t status_at_ms; /* when it was read, in the loop's time */
    bool status_known;
    struct read_probe read_probe;

    /* For X-Request-Id. */
    uint64_t request_count;
    char request_prefix[32];
    size_t request_prefix_size;

    unsigned deliveries;  /* messages to children that are in progress */
    GHashTable *backlogs; /* name → unsigned: how many of these go to that name */
    unsigned event_streams;
    struct response_budget assignment_budget;

    struct renderings renderings;
    struct request_counts counts;
    GHashTable *verified_tokens; /* hash of a child's token → the public key that signed it */

    GMutex mutex;
    struct pending_operation *done_first, *done_last; /* guarded by mutex, like the next three */
    bool state_changed, close_requested, closed;
};

/* What http_server_open was given, and the threads. */
struct http_server {
    struct http_options options; /* strings are owned */
    struct controlplane *plane;
    const struct route_list *routes;
    uint64_t opened_ms; /* since 1970 */
    struct agent_facts *agent_facts;
    struct traffic_history *traffic_history;
    struct overloads *overloads;
    struct overloads
        *proxy_overloads; /* its clients are the keys and services that proxies limit */
    struct refusal_counts *refusal_counts;
    struct foreign_agents *foreign_agents;
    struct transfer_pool *transfers;
    struct object_store *objects;
    unsigned port, thread_count;
    struct http_thread *threads;
    struct audit *audit;
};

/* The time of the loop, in milliseconds; it does not run backwards. */
uint64_t http_thread_now_ms(struct http_thread *thread);
/* This server's place in the cluster, as of this turn. */
const struct server_status *http_thread_status(struct http_thread *thread);

#endif
