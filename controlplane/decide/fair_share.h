/* fair_share.h — divides an HTTP thread's resources and time among its clients. Pure, and for one
 * thread. See docs/design/api.md#fair-shares.
 *
 * Resources are divided by the rule of threshold.h. Time is divided by start-time fair queueing
 * (Goyal, Vin and Cheng, 1996), which needs the cost of a step only after it has run. */
#ifndef BROOD_CONTROLPLANE_DECIDE_FAIR_SHARE_H
#define BROOD_CONTROLPLANE_DECIDE_FAIR_SHARE_H

#include <glib.h>
#include <stdint.h>

enum share_resource {
    /* An open request holds one unit of one of these three. */
    SHARE_REQUESTS,
    SHARE_WATCHES,         /* streams, blocking queries and requests with ?wait */
    SHARE_UNAUTHENTICATED, /* requests without valid credentials */

    SHARE_BODY_BYTES,
    SHARE_RESPONSE_BYTES,
    SHARE_WRITES,            /* commands that are proposed and not yet applied */
    SHARE_AGENT_CONNECTIONS, /* for logs and usage */
    SHARE_AGENT_HANDSHAKES,  /* those of them that are being opened, which costs processing time */
    SHARE_RESOURCES,
};

/* The units of SHARE_WRITES for a command that may change many records. Others take one. */
#define SHARE_BULK_WRITE 128

/* Each client has these queues, so that steps that cannot run do not delay the others. */
enum share_lane {
    LANE_READS,         /* waits while the client has no room for response bytes */
    LANE_WRITES,        /* also waits while it has no room for writes */
    LANE_CONTINUATIONS, /* never waits for a resource: streams, and writes that were executed */
    SHARE_LANES,
};

struct fair_share;
struct share_client;

/* One piece of work. It belongs to the caller, who sets all but `position`. */
struct share_step {
    struct share_client *client;
    enum share_lane lane;
    uint64_t order; /* within a lane, the lowest runs first */
    void *data;
    GSequenceIter *position; /* NULL: it is not queued */
};

/* `connections`: how many the clients may occupy together. */
struct fair_share *fair_share_new(unsigned connections);
/* No step may be queued. */
void fair_share_free(struct fair_share *share);
/* Changes that number. Nothing is taken away from a client. */
void fair_share_set_connections(struct fair_share *share, unsigned connections);

/* Finds or creates a client, which is valid until fair_share_sweep finds that it holds nothing. An
 * administrator has room for a few requests and watches even if none are free. */
struct share_client *fair_share_client(struct fair_share *share, const char *name, bool is_admin);
/* Forgets the clients that hold nothing. A client with a queued step must hold something. */
void fair_share_sweep(struct fair_share *share);

/* Whether the client may acquire more, in any amount. */
bool share_has_capacity(const struct share_client *client, enum share_resource resource);
void share_acquire(struct share_client *client, enum share_resource resource, uint64_t amount);
void share_return(struct share_client *client, enum share_resource resource, uint64_t amount);

/* Whether a step that is not queued would be the only one that is ready to run. */
bool share_step_is_first(const struct share_step *step);
void share_step_enqueue(struct share_step *step);
/* Does nothing if it is not queued. */
void share_step_dequeue(struct share_step *step);
/* Returns the step that should run next, which stays queued, or NULL. */
struct share_step *fair_share_next(const struct fair_share *share);
/* Records that a step has run, in microseconds. */
void share_step_charge(const struct share_step *step, uint64_t cost_us);
/* The last cost that was charged to the step's lane, or 0. */
uint64_t share_step_estimate_us(const struct share_step *step);

#endif
