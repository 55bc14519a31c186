/* per_node.h — keeps one replica of each per-node service on every node that matches it. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_PER_NODE_H
#define BROOD_RAFT_FSM_ROLLOUT_PER_NODE_H

#include "raft_fsm/store/state.h"

/* Creates and removes the replicas of per-node services on this node, which need not exist. */
void per_node_review(struct state *state, const char *node);

#endif
