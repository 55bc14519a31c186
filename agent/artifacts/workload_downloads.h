/* workload_downloads.h — installs the images and artifacts of the workloads that may start on this
 * node at any time (raft_fsm/store/downloads.h), and reports to the releases that wait for that.
 * Nothing is stored on disk: the next agent gets the same list. Loop thread only. */
#ifndef BROOD_AGENT_ARTIFACTS_WORKLOAD_DOWNLOADS_H
#define BROOD_AGENT_ARTIFACTS_WORKLOAD_DOWNLOADS_H

#include "agent/artifacts/fetch.h"

/* Borrows its arguments. */
struct workload_downloads *workload_downloads_open(uv_loop_t *loop,
                                                   const struct artifact_fetcher *fetcher,
                                                   struct session *session);
/* Cancels the downloads. Freed by the loop's next turn. */
void workload_downloads_close(struct workload_downloads *downloads);

/* Replaces the list. Downloads begin in a later loop iteration. */
void workload_downloads_follow(struct workload_downloads *downloads, const Brood__Downloads *list);
/* Adds the names of their directories to the set `folders`, which borrows them. */
void workload_downloads_list(const struct workload_downloads *downloads, GHashTable *folders);

#endif
