/* deployments.h — a deployment as the API shows it. HTTP thread only. */
#ifndef BROOD_HTTP_API_DEPLOYMENTS_H
#define BROOD_HTTP_API_DEPLOYMENTS_H

#include "http/request.h"

/* It must respond. `data` is what request->data was when deployment_show was called. Both pointers
 * are borrowed. */
typedef void (*deployment_shown)(struct request *request, Brood__Deployment *deployment,
                                 void *data);
/* Reads the deployment, and the last output of its failing children from their nodes, and then
 * calls `shown`; or responds with 404. */
void deployment_show(struct request *request, uint64_t number, deployment_shown shown);

#endif
