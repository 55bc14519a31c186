/* authority.h — the cluster's CA in the API. HTTP threads only. */
#ifndef BROOD_HTTP_API_AUTHORITY_H
#define BROOD_HTTP_API_AUTHORITY_H

#include "controlplane/authority.h"
#include "http/request.h"

/* A copy of the cluster's CA, for message_free. If there is none, responds with an error and
 * returns NULL. Takes the state's read lock. */
Brood__Authority *authority_for_request(struct request *request);

#endif
