/* request_slot.h — one kind of request that an agent sends repeatedly (registration, poll, report,
 * renewal): at most one is in flight, and a timer starts the next. Belongs to one loop.
 *
 * A dead path and a slow one have separate limits. A request fails early if TCP gets nothing
 * through (client_call_is_stalled). Otherwise it has its whole timeout, and if that was too short,
 * the next request gets more. */
#ifndef BROOD_AGENT_SESSION_REQUEST_SLOT_H
#define BROOD_AGENT_SESSION_REQUEST_SLOT_H

#include "lib/base/deadline.h"
#include "lib/client/call.h"
#include "lib/client/endpoints.h"

struct request_slot {
    /* Set by the owner before request_slot_open; the pointers are borrowed. */
    void *owner;
    struct client *client;
    const char *node;
    const char *cluster_id; /* NULL: not known. May be changed between requests */
    struct endpoints *endpoints;
    uint64_t stall_ms; /* between checks for a stall; 0: 2000. May be changed between requests */
    const ProtobufCMessageDescriptor *response_type; /* as in call_request */
    void (*send)(void *slot);                        /* called when `next` expires */
    /* Called when `call` is NULL again; not for a cancelled request. */
    void (*done)(struct request_slot *slot, struct call_response *response);

    struct client_call *call; /* NULL: no request is in flight */
    struct deadline next, stall_check;
    uint64_t sent_ms, timeout_ms; /* of the last request, as given to request_slot_send */
    unsigned doublings;           /* of the next request's timeout */
};

void request_slot_open(struct request_slot *slot, uv_loop_t *loop);
/* The struct must live until the loop's next turn. */
void request_slot_close(struct request_slot *slot);

/* Sends `message` (NULL: no body) to /v1/agents/{node}{path}. The request names the node's cluster,
 * so that a server of another one responds with FAULT_WRONG_CLUSTER and does nothing. */
void request_slot_send(struct request_slot *slot, const char *method, const char *path,
                       const ProtobufCMessage *message, uint64_t timeout_ms);
/* Sends a request in the same way, but with its own callback and without occupying the slot. It
 * goes to the current server unless it names one. */
struct client_call *request_slot_call(const struct request_slot *slot, struct call_request request);
/* Cancels the request in flight and the timer. */
void request_slot_cancel(struct request_slot *slot);
/* Sets the timer to `wait_ms` from now. */
void request_slot_schedule(struct request_slot *slot, uint64_t wait_ms);

/* Describes an unusable response for the log, such as "409: DETAIL". For g_free. */
char *request_slot_describe_error(const struct call_response *response);

/* The failures for which the agent does more than repeat the request. */
enum request_failure {
    REQUEST_FAILED,        /* any other */
    REQUEST_WRONG_CLUSTER, /* the server belongs to another cluster */
    REQUEST_UNAUTHORIZED,  /* the server rejects the node's certificate */
    REQUEST_UNTRUSTED,     /* the node rejects the server's certificate */
};
enum request_failure request_slot_classify_error(const struct call_response *response);

#endif
