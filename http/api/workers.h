/* workers.h — messages to the workers of on-demand services. HTTP thread only. */
#ifndef BROOD_HTTP_API_WORKERS_H
#define BROOD_HTTP_API_WORKERS_H

#include "http/core/request.h"

/* Like messages_deliver, for the worker with this key, which is created or woken if necessary. The
 * caller has authorized the request. Copies both strings. */
void workers_deliver(struct request *request, const char *service, const char *key);

#endif
