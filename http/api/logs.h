/* logs.h — fetches a child's output from a node's agent. HTTP thread only. */
#ifndef BROOD_HTTP_API_LOGS_H
#define BROOD_HTTP_API_LOGS_H

#include "http/request.h"
#include "lib/client/client.h"

/* Sets request->call to a GET of `path`, with the callbacks and limits of `call`; their `data` is
 * the request. False if the node is not known any more. Takes the read lock. */
bool logs_fetch_from_agent(struct request *request, const char *node_name, const char *path,
                           struct client_request call);

#endif
