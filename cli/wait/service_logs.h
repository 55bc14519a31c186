/* service_logs.h — prints the output of all replicas of a service, each line after its replica's
 * name. `query` is that of GET /v1/children/{name}/logs, without `tail`; `tail` counts for each
 * replica. Both functions return the exit code, and have explained an error on stderr. */
#ifndef BROOD_CLI_WAIT_SERVICE_LOGS_H
#define BROOD_CLI_WAIT_SERVICE_LOGS_H

#include "cli/resource.h"

/* Prints what the replicas have written, ordered by the clocks of their nodes. A replica whose
 * output cannot be read does not keep the others from being printed. */
int service_logs_print(struct api *api, const struct resource *service, const char *query,
                       uint64_t tail);

/* Prints lines as they arrive, also those of replicas that are added later, until the service is
 * removed or all of its replicas have completed or failed. */
int service_logs_follow(struct api *api, const struct resource *service, const char *query,
                        uint64_t tail);

#endif
