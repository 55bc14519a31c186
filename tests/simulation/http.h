/* http.h — requests from agents, operators and servers to servers over the simulated network.
 *
 * A server that is not the leader forwards the request, as http/forward/forward.c does.
 * fake_client.c replaces lib/client/client.c. */
#ifndef BROOD_SIMULATION_HTTP_H
#define BROOD_SIMULATION_HTTP_H

#include "lib/model/schema/spec.pb-c.h"
#include "raft_fsm/fsm.h"
#include "tests/simulation/world.h"

/* A server's response. */
struct response {
    unsigned status; /* 0 if there was no response */
    char *text;      /* JSON, for agents; may be NULL */
    /* For operators: */
    enum fault_code fault;
    uint64_t index;
    bool created;
};

/* The handler owns the request until it responds. */
struct request {
    char *method, *path, *body;
    size_t body_size;
    uint8_t *command; /* an operator's, packed; NULL if path and body are used */
    size_t command_size;
    bool forwarded;
    uint64_t era_id; /* see client_set_era */
    unsigned from;   /* the caller's machine in the network */
    struct process *caller;
    unsigned caller_life;
    void (*responded)(void *data, const struct response *response); /* in the caller's name */
    void (*lost)(void *data);                                       /* it never will be */
    void (*doubled)(void *data); /* it was duplicated: expect one more call of the two above */
    void *data;
};
struct request *request_copy(const struct request *request);
/* Drops the request without a response and without notifying the caller. */
void request_free(struct request *request);

/* Sends `request` to the server and takes ownership of it. A dead but reachable server soon
 * yields status 0; a request that the network loses gets no response. */
void http_send(struct request *request, unsigned server);
/* Called as the server: sends the response and frees the request. Takes ownership of
 * `answer.text`. */
void http_respond(struct request *request, unsigned server_machine,
                  const struct response *response);

/* Parses a URL such as "http://s2:80/v1/…" into the server's number and the path. Returns 0 if the
 * URL does not name a server. */
unsigned http_server_of(const char *url, const char **path);

#endif
