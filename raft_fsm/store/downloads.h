/* downloads.h — the images and artifacts that a node installs before it has a child that needs them
 * (docs/design/rollouts.md#downloads). Pure; the state's lock guards it.
 *
 * A key or a scheduled job may start on any node at any time. What a node keeps for them follows
 * from the wanted specs, so nothing is stored for it. */
#ifndef BROOD_RAFT_FSM_STORE_DOWNLOADS_H
#define BROOD_RAFT_FSM_STORE_DOWNLOADS_H

#include "raft_fsm/store/workloads.h"

/* Whether it is on demand or scheduled, and has an image or artifacts. Accepts NULL. */
bool revision_is_downloaded_ahead(const struct revision *revision);
/* The Brood__ArtifactSet * of a spec, without those that only a key's parameters can name. The
 * caller unrefs the array. */
GPtrArray *spec_download_sets(const struct spec *spec);
/* Whether the node keeps the files of such a workload. A passing condition does not matter: a node
 * that has made room on its disk would fill it again with each recovery. */
bool node_downloads_ahead(const struct node_record *node, const Brood__ChildSpec *spec);

/* When such a workload last changed, or a release asked for its files. */
uint64_t state_downloads_index(const struct state *state);
/* The node's list for message_free, or NULL if it has not changed after the index `after`. Cost:
 * O(such workloads) if it may have changed. */
Brood__Downloads *state_node_downloads(const struct state *state, const struct node_record *node,
                                       uint64_t after);
/* Whether that list has the blob. */
bool state_node_downloads_blob(const struct state *state, const struct node_record *node,
                               const char *sum);

#endif
