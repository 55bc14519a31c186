/* exec_relay.h — passes the stream of an attached command between a client and an agent, at the
 * pace of the slower one. HTTP thread only. */
#ifndef BROOD_HTTP_API_EXEC_RELAY_H
#define BROOD_HTTP_API_EXEC_RELAY_H

#include "http/core/request.h"

/* Opens a WebSocket to `path` at the agent of `node`. If the agent accepts it, the connection of
 * `request` is upgraded; otherwise the request gets a problem. The request must be authorized, and
 * have passed exec_stream_check_request. It owns the relay. `child` is for the audit log.
 * This function only copies its arguments, so the caller may hold the state's read lock. */
void exec_relay_begin(struct request *request, const struct node_record *node, const char *child,
                      const char *path);

#endif
