/* servers.h — finds and describes one server of the cluster. HTTP thread only. */
#ifndef BROOD_HTTP_API_SERVERS_H
#define BROOD_HTTP_API_SERVERS_H

#include "http/core/request.h"

/* The size of an array for server_status_peers. */
#define PEERS_MAX 16
/* A longer silence of the leader is a problem and fails the health check `contact`. */
#define CONTACT_MAX_MS 5000

/* The entry of a server in the result of server_status_peers, or NULL. */
const struct server_peer *servers_find_peer(const struct server_peer *peers, size_t count,
                                            uint64_t id);
/* Sets request->server_id from the path. Returns false after responding with a problem. */
bool servers_read_id(struct request *request);
/* Whether the server is a voter in the Raft configuration that this server has. */
bool servers_is_voter(struct http_thread *thread, uint64_t id);
/* The JSON of a Server, for g_free. With the read lock held. */
char *servers_render(struct http_thread *thread, const struct state *state, uint64_t id);

#endif
