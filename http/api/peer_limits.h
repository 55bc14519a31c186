/* peer_limits.h — limits that the API's reports about the other servers share. */
#ifndef BROOD_HTTP_API_PEER_LIMITS_H
#define BROOD_HTTP_API_PEER_LIMITS_H

/* The size of an array for server_status_peers. */
#define PEERS_MAX 16
/* A longer silence of the leader is a problem and fails the health check `contact`. */
#define CONTACT_MAX_MS 5000

#endif
