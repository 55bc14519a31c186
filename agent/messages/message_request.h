/* message_request.h — one request to give a message to children of this node, or to call them:
 * inside of agent_http.c. Loop thread only.
 *
 *     POST /v1/messages  {"call":true,"timeout_ms":5000,"to":[{"name":"web","epoch":812}],"body":…}
 *     200                {"replies":[{"name":"web","status":"ok","body":…,"ms":3},
 *                                    {"name":"db","status":"timeout","code":"timeout",
 *                                     "detail":"…","ms":5000}]}
 *
 * in the order of `to`. `code` is the status of a request to this one child. */
#ifndef BROOD_AGENT_MESSAGES_MESSAGE_REQUEST_H
#define BROOD_AGENT_MESSAGES_MESSAGE_REQUEST_H

#include "agent/messages/channel.h"
#include "lib/model/fault.h"
#include <glib.h>
#include <microhttpd.h>
#include <stdbool.h>

struct message_request;
struct message_request_hooks {
    struct channels *channels;
    void *data;
    /* Does this epoch of the name run here? */
    bool (*runs)(const char *name, uint64_t epoch, void *data);
    /* The connection has been resumed. */
    void (*wake)(void *data);
};

struct message_request *message_request_open(struct MHD_Connection *connection,
                                             const struct message_request_hooks *hooks);
/* More of the body. */
void message_request_append(struct message_request *request, const char *bytes, size_t size);
/* Call when the body is complete. Sends the message over the channels, and suspends the connection
 * while responses are pending. Returns false with `fault` if the request is invalid. */
bool message_request_begin(struct message_request *request, struct fault *fault);
bool message_request_has_begun(const struct message_request *request);
/* Whether every recipient has responded or failed. */
bool message_request_is_ready(const struct message_request *request);
/* Queues the response. */
enum MHD_Result message_request_respond(struct message_request *request);
/* Stops waiting for responses. */
void message_request_end(struct message_request *request);
/* Frees the request after its connection has closed. */
void message_request_close(struct message_request *request);

#endif
