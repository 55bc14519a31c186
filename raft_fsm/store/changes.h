/* changes.h — records what the current command has changed. Private to raft_fsm/. Pure.
 *
 * The store never reacts to a change. It marks the nodes, followers, waiting moves, supervisors
 * and deployment steps that the change concerns, and rollout/engines.h processes the marks after
 * the command. No marks remain between two commands, so a snapshot contains none. */
#ifndef BROOD_RAFT_FSM_STORE_CHANGES_H
#define BROOD_RAFT_FSM_STORE_CHANGES_H

#include "raft_fsm/store/state.h"

/* Called before a child's record is replaced. `old` is NULL if the child is being created, and
 * `next` if it is being removed. */
void changes_record_child(struct state *state, const struct child_record *old,
                          const struct child_record *next);
/* Whether any marks require another round of the engines. */
bool changes_are_pending(const struct state *state);
/* Clears all marks without processing them. */
void changes_discard(struct state *state);
/* Aborts the active deployment of a service, unless that deployment is making the write. */
void deployments_note_write(struct state *state, const char *service);
/* Call before a workload is stopped on request. Aborts the deployment that is creating it, which
 * would otherwise count the stop as a failure, and remove the workload in its rollback. */
void deployments_note_stop(struct state *state, const char *workload);
/* Marks the deployments and moves that may be waiting for a node that fits. */
void room_touch(struct state *state);
/* Marks a child and its surge replica for surges_advance. */
void surge_touch(struct state *state, const char *name);
/* Marks the node for per_node_review. */
void per_node_touch(struct state *state, const char *node);
/* What changed on a node that affects placement. A later value includes the earlier ones. */
enum place_change {
    PLACE_NEIGHBOURS, /* its set of children; matters only for apart_from */
    PLACE_TERMS,      /* its labels, or what a child there requires */
};

/* Marks the node for places_review after this command. Accepts NULL. */
void place_touch(struct state *state, const char *node, enum place_change change);

/* How many processes or starts have failed between two consecutive records of a child. */
uint32_t child_new_failures(const struct child_record *old, const struct child_record *next);

#endif
