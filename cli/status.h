/* status.h — the report of `brood status`. The servers decide what a problem is
 * (controlplane/decide/problems.h); this adds the followers' own alarms, warnings and notes. Pure.
 */
#ifndef BROOD_CLI_STATUS_H
#define BROOD_CLI_STATUS_H

#include "lib/model/schema/api.pb-c.h"
#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stdint.h>

/* GET /v1/cluster?stale of one server: only that server knows its disk and its certificate. */
struct status_server {
    uint64_t id;
    const Brood__Cluster *cluster; /* NULL: see `error` */
    const char *error;
};

/* The servers' responses; all borrowed. */
struct status_known {
    const Brood__Cluster *cluster;
    const cJSON *problems;            /* GET /v1/problems */
    const cJSON *supervisors, *nodes; /* the items of their lists */
    const cJSON *failed_jobs;         /* children with a `failed_run` */
    const cJSON *paused;              /* deployments */
    const struct status_server *servers;
    size_t server_count;
    bool scoped; /* the token may read only a part of the cluster */
};
/* {"ok":…,"summary":"3 servers, …","tolerance":{…},"problems":[{"subject","detail","advice"}],
 * "warnings":["…"],"notes":["…"]}, for cJSON_Delete. Only problems make "ok" false. Notes need no
 * action: a drain that may have been forgotten, a failed job that has no schedule. */
cJSON *status_assemble(const struct status_known *known);

enum status_failure {
    STATUS_NO_RESPONSE,
    STATUS_UNTRUSTED, /* a server's certificate was refused */
    STATUS_NO_LEADER,
    STATUS_NO_API, /* something responded, but not the API */
    STATUS_DENIED,
};
/* The same when a request has failed: `why` is the error message. */
cJSON *status_unknown(const char *why, enum status_failure failure);

#endif
