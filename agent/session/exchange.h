/* exchange.h — one request to the servers that is repeated: at most one of its kind is under way.
 * Belongs to one loop. */
#ifndef BROOD_AGENT_SESSION_EXCHANGE_H
#define BROOD_AGENT_SESSION_EXCHANGE_H

#include "base/deadline.h"
#include "client/client.h"
#include "client/endpoints.h"
#include "model/fault.h"
#include <glib.h>
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

struct exchange {
    void *owner;
    struct client *client;
    const char *node;
    struct endpoints *endpoints;
    struct client_call *call; /* NULL: none is under way */
    struct deadline next;     /* when to send the next one */
    bool asks_second;         /* not the current server, but the next */
};

/* `send` gets the exchange when `next` has come. */
void exchange_open(struct exchange *exchange, uv_loop_t *loop, void (*send)(void *exchange));
/* The struct must live until the loop's next turn. */
void exchange_close(struct exchange *exchange);

/* Sends `body` (NULL: none) to /v1/agents/{node}{path}; `done` gets the exchange. */
void exchange_send(struct exchange *exchange, const char *method, const char *path,
                   const ProtobufCMessage *body, uint64_t timeout_ms,
                   void (*done)(const struct client_response *answer, void *exchange));
/* Cancels the request and the timer. `done` gets CLIENT_CANCELLED. */
void exchange_cancel(struct exchange *exchange);
void exchange_later(struct exchange *exchange, uint64_t wait_ms);

bool answer_has_status(const struct client_response *answer, unsigned status);
/* Decodes a 200 answer, for message_free. NULL for another status, or with `fault` for a bad
 * body. */
void *answer_decode(const struct client_response *answer, const ProtobufCMessageDescriptor *type,
                    struct fault *fault);
/* The status and problem `detail`, or the transport error. For g_free. */
char *answer_describe_fault(const struct client_response *answer);

#endif
