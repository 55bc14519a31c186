/* authority.h — the cluster's CA in the API. HTTP threads only. */
#ifndef BROOD_HTTP_API_AUTHORITY_H
#define BROOD_HTTP_API_AUTHORITY_H

#include "controlplane/authority.h"
#include "controlplane/decide/rotation.h"
#include "http/core/request.h"

/* A copy of the cluster's CA, for message_free. If there is none, responds with an error and
 * returns NULL. Takes the state's read lock. */
Brood__Authority *authority_for_request(struct request *request);
/* Responds with 503 and returns false while a new cluster's CA is not in the state yet. */
bool authority_check_stored(struct request *request);

/* What this server knows about the certificates in use. Only the leader knows those of others. */
struct rotation_facts authority_facts(struct http_thread *thread);
/* Sets `ca` and `certificate_version`. With the read lock held. */
void authority_describe(Brood__Cluster *cluster, struct http_thread *thread,
                        const struct state *state);
/* On the leader, begins or ends a rotation when that is due. Takes the state's read lock. */
void authority_tick(struct http_thread *thread);

#endif
