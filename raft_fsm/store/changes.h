/* changes.h — records what the current command has changed. Private to raft_fsm/. Pure.
 *
 * The store never reacts to a change. It marks the nodes, sidecars, waiting moves, supervisors
 * and rollout steps that the change concerns, and rollout/engines.h processes the marks after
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
/* Aborts the active rollout of a service, unless that rollout is making the write. */
void rollouts_record_write(struct state *state, const char *service);
/* Call before a workload is stopped on request. Aborts the rollout that is creating it, which
 * would otherwise count the stop as a failure, and remove the workload in its rollback. */
void rollouts_record_stop(struct state *state, const char *workload);
/* Whether rollouts_record_stop would end a rollout. */
bool stop_aborts_rollout(const struct state *state, const char *workload);
/* Marks the rollouts and moves that may be waiting for a node that fits. */
void capacity_touch(struct state *state);
/* Marks the blocked rollouts, because what they wait for may have happened. */
void rollouts_touch_blocked(struct state *state);
/* Marks a child and its surge replica for surges_advance. */
void surge_touch(struct state *state, const char *name);
struct step;
/* Marks the step's child, if it is a worker, because worker_is_watched may change. */
void watch_touch(struct state *state, const struct step *step);
/* Whether the child is an assigned worker that a rollout is evaluating. */
bool worker_is_watched(const struct state *state, const struct child_record *child);
/* Marks the node for per_node_review. */
void per_node_touch(struct state *state, const char *node);
/* What changed on a node that affects placement. A later value includes the earlier ones. */
enum place_change {
    PLACE_NEIGHBOURS,  /* its set of children; matters only for apart_from */
    PLACE_CONSTRAINTS, /* its labels, or what a child there requires */
};

/* Marks the node for places_review after this command. Accepts NULL. */
void place_touch(struct state *state, const char *node, enum place_change change);

/* How many processes or starts have failed between two consecutive records of a child. */
uint32_t child_new_failures(const struct child_record *old, const struct child_record *next);

#endif
