/* drain_wait.h — follows a drain until its node is empty, and says on stderr what it waits for. */
#ifndef BROOD_CLI_WAIT_DRAIN_WAIT_H
#define BROOD_CLI_WAIT_DRAIN_WAIT_H

#include "cli/api.h"

/* What the events of a drain say about the jobs on its node. */
struct drained_jobs {
    bool were_stopped; /* at least one */
    bool are_unknown;  /* the events could not be read, or are no longer kept */
};

/* Prints each time that the drain has overridden an availability budget or stopped a job after the
 * index `*after`, and advances that. Updates `jobs`. */
void drain_print_overrides(struct api *api, const char *node, uint64_t *after,
                           struct drained_jobs *jobs);

/* True once the node is empty; `response` then holds the node. Otherwise it holds the exit code
 * and a message: the time is up, or replicas wait for peers that will not become ready by
 * themselves and no deadline will end that. `after` is an index from before the drain. A
 * `timeout_ms` of -1 means five minutes, counted from the drain's deadline if it has one. Updates
 * `jobs`. */
bool drain_wait(struct api *api, const char *node, uint64_t after, int64_t timeout_ms,
                struct drained_jobs *jobs, struct api_response *response);

#endif
