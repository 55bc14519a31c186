/* status.h — what is not as it should be, and what to do about it. Pure. */
#ifndef BROOD_CLI_STATUS_H
#define BROOD_CLI_STATUS_H

#include "model/brood.pb-c.h"
#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stdint.h>

/* Queries for the children that may have a problem; ends with NULL. */
extern const char *const status_child_filters[];

/* GET /v1/cluster?stale of one server: only that server knows its disk and its certificate. */
struct status_server {
    uint64_t id;
    const Brood__Cluster *cluster; /* NULL: see `error` */
    const char *error;
};

/* The servers' responses; all borrowed. */
struct status_known {
    const Brood__Cluster *cluster;
    const cJSON *supervisors, *services, *nodes; /* the items of their lists */
    const cJSON *children; /* those of the queries above; a starting one with its `events` */
    const cJSON *paused;   /* deployments */
    const struct status_server *servers;
    size_t server_count;
    int64_t now_ms;
};
/* {"ok":…,"summary":"3 servers, …","tolerance":{…},"problems":[{"subject","detail","advice"}],
 * "warnings":["…"],"notes":["…"]}, for cJSON_Delete. Only problems make "ok" false. Notes need no
 * action: a drain that may have been forgotten, a failed job. */
cJSON *status_judge(const struct status_known *known);
/* The same when no server has `responded`, or none that knows a leader: `why` is the error message.
 */
cJSON *status_unknown(const char *why, bool responded);

#endif
