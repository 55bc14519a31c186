/* deployments.h — a deployment as the API shows it. HTTP thread only. */
#ifndef BROOD_HTTP_API_DEPLOYMENTS_H
#define BROOD_HTTP_API_DEPLOYMENTS_H

#include "http/request.h"

/* `applied` is the argument of deployment_show. Both are borrowed. It must respond. */
typedef void (*deployment_shown)(struct request *request, const Brood__Deployment *deployment,
                                 const Brood__ApplyResponse *applied);
/* Waits for up to `wait_ms` until the deployment is not running, reads the last output of its
 * failing children from their nodes, and calls `shown`; or responds with 404. Takes ownership of
 * `applied`, which may be NULL, and uses request->data. */
void deployment_show(struct request *request, uint64_t number, uint64_t wait_ms,
                     deployment_shown shown, Brood__ApplyResponse *applied);

#endif
