/* release_downloads.h — a release waits until the nodes have installed the image and the artifacts
 * of a workload that starts later (store/downloads.h). Pure; private to raft_fsm/.
 *
 * Each node responds once. The files are good if one node has installed them, so the release fails
 * only if none has. Rollouts and changes that are not const come from rollout_edit. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_RELEASE_DOWNLOADS_H
#define BROOD_RAFT_FSM_ROLLOUT_RELEASE_DOWNLOADS_H

#include "raft_fsm/rollout/rollout_pacer.h"

/* Asks the nodes for the changes of a draft that need it. */
void downloads_begin(struct state *state, struct rollout *draft);
/* Asks them again for the changes that have failed. */
void downloads_retry(struct state *state, struct rollout *rollout);
/* Returns whether a release was waiting for that result. */
bool downloads_apply_result(struct state *state, const char *node,
                            const Brood__DownloadResult *result);
/* Stops waiting for nodes that can no longer respond, and records the changes that have failed. */
void downloads_review(struct state *state, struct rollout *rollout);
/* Stops waiting for all nodes, because the deadline has passed. */
void downloads_miss_deadline(struct rollout *rollout);
/* Forgets the awaited nodes of a rollout that ends. */
void downloads_end(struct rollout *rollout);

/* Keeps a rollout from ending or pausing while it waits for a node, and explains that. */
void downloads_hold(const struct rollout *rollout, struct pacer_conclusion *conclusion);
bool change_is_downloading(const struct change *change);
bool change_download_has_failed(const struct change *change);
/* Whether that holds for one of its changes. */
bool downloads_have_failed(const struct rollout *rollout);

#endif
