/* agent_calls.h — HTTP requests from a server to the agent of a node. HTTP thread only. */
#ifndef BROOD_HTTP_AGENTS_AGENT_CALLS_H
#define BROOD_HTTP_AGENTS_AGENT_CALLS_H

#include "http/core/request.h"
#include "lib/client/client.h"

/* Whether the node, which may be NULL, has an HTTP address. */
bool node_has_agent(const struct node_record *node);
/* client_send to `path` on the node's agent, by default a GET. NULL unless node_has_agent. */
struct client_call *send_to_agent(struct client *client, const struct node_record *node,
                                  const char *path, struct client_request call);
/* The same on behalf of the request's client, whose share of the agent it counts towards. `call`
 * must have no headers. */
struct client_call *send_to_agent_for(const struct request *request, const struct node_record *node,
                                      const char *path, struct client_request call);
/* Sets request->wait.call to a request for `path`, with the method (default: GET), callbacks and
 * limits of `call`; their `data` is the request. False if the node is not known any more. Takes the
 * read lock. */
bool fetch_from_agent(struct request *request, const char *node_name, const char *path,
                      struct client_request call);

#endif
