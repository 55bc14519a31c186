/* notification.h — the JSON and the text of a message of `brood cluster notify`. Pure. */
#ifndef BROOD_CLI_NOTIFY_NOTIFICATION_H
#define BROOD_CLI_NOTIFY_NOTIFICATION_H

#include "lib/model/json/json_tree.h"
#include "lib/model/schema/api.pb-c.h"
#include <stdint.h>

/* The beginning or the end of a problem. */
struct notification_change {
    const Brood__ClusterProblem *problem; /* its description may be empty */
    uint64_t since_ms; /* when it was first seen, from 1970; identifies this occurrence */
    bool resolved;
};

/* A message about one change, or a summary of several, as in docs/guides/monitoring.md. The caller
 * owns it. */
cJSON *notification_new(const struct notification_change *changes, size_t count);
/* The message of `brood cluster notify --test`. `wall_ms` makes its id unique. The caller owns it.
 */
cJSON *notification_new_test(uint64_t wall_ms);

#endif
