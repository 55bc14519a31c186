/* server_removal.h — a server must not leave the cluster with objects that the others have
 * yet to copy. */
#ifndef BROOD_HTTP_API_SERVER_REMOVAL_H
#define BROOD_HTTP_API_SERVER_REMOVAL_H

#include "http/core/request.h"

/* On the leader. Calls `proceed` if a majority of the other servers have all objects. If server
 * `id` responds to neither HTTP nor Raft, it is enough that one other has all objects, or that the
 * request has `abandon_data`. Otherwise responds with 409, retryable. Uses request->data. */
void server_removal_check(struct request *request, uint64_t id, request_step *proceed);

#endif
