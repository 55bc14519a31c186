/* cluster.h — what other handlers need to know about a server of the cluster. HTTP thread only. */
#ifndef BROOD_HTTP_API_CLUSTER_H
#define BROOD_HTTP_API_CLUSTER_H

#include "http/core/request.h"

/* Sets request->server_id from the path. Returns false after responding with a problem. */
bool cluster_read_server_id(struct request *request);
/* Whether the server is a voter in the Raft configuration that this server has. */
bool cluster_server_votes(struct http_thread *thread, uint64_t id);
/* The JSON of a Server, for g_free. With the read lock held. */
char *cluster_render_server(struct http_thread *thread, const struct state *state, uint64_t id);

#endif
