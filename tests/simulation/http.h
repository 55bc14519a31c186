/* http.h — requests over the simulated network: what agents, operators and servers say to servers.
 *
 * One that reaches a server which does not lead is passed on, as http/forward.c does. fake_client.c
 * stands in the place of client/client.c. */
#ifndef BROOD_SIMULATION_HTTP_H
#define BROOD_SIMULATION_HTTP_H

#include "model/brood.pb-c.h"
#include "raft_fsm/fsm.h"
#include "tests/simulation/world.h"

/* What a server says. */
struct response {
    unsigned status; /* 0: none came */
    char *text;      /* JSON, for agents; may be NULL */
    /* For operators: */
    enum fault_code fault;
    uint64_t revision;
    bool created;
};

/* Belongs to whoever handles it, until it is answered. */
struct request {
    char *method, *path, *body;
    size_t body_size;
    uint8_t *command; /* an operator's, packed; NULL: path and body say what is asked */
    size_t command_size;
    bool forwarded;
    unsigned from; /* the caller's machine in the network */
    struct process *caller;
    unsigned caller_life;
    void (*responded)(void *data, const struct response *response); /* in the caller's name */
    void (*lost)(void *data);                                       /* it never will be */
    void (*doubled)(void *data); /* it was duplicated: expect one more call of the two above */
    void *data;
};
struct request *request_copy(const struct request *request);
/* No response comes, and the caller is not told. */
void request_free(struct request *request);

/* Sends `request` to the server and takes ownership of it. A dead but reachable server soon
 * yields status 0; a request that the network loses gets no response. */
void http_send(struct request *request, unsigned server);
/* Called as the server: sends the response and frees the request. Takes ownership of
 * `answer.text`. */
void http_respond(struct request *request, unsigned server_machine,
                  const struct response *response);

/* The number of the server in "http://s2:80/v1/…", and the path after it. 0: it is none. */
unsigned http_server_of(const char *url, const char **path);

#endif
