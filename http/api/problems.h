/* problems.h — the problems of the cluster, for GET /v1/problems and /metrics. HTTP thread only. */
#ifndef BROOD_HTTP_API_PROBLEMS_H
#define BROOD_HTTP_API_PROBLEMS_H

#include "http/request.h"

/* Those that the caller may read, as this server knows them; for message_free. Call it after
 * http_thread_status. It takes the read lock several times. */
Brood__ClusterProblems *problems_find(struct request *request);

#endif
