/* start_elsewhere.h — a child that a node could not start at all is tried on a few others. */
#ifndef BROOD_RAFT_FSM_CHILD_START_ELSEWHERE_H
#define BROOD_RAFT_FSM_CHILD_START_ELSEWHERE_H

#include "raft_fsm/store/state.h"

/* Records the failed node, and returns whether another one should try. A job is tried again
 * only if `status` shows that neither its program nor a before_start hook was executed. */
bool child_tries_elsewhere(const struct state *state, struct child_record *next,
                           const Brood__ChildStatus *status);
/* Whether a failure to start may be transient, because the child has run with this spec before. */
bool child_may_start_later(const struct child_record *next);
/* The reason for giving up, with the nodes that tried if there are several. For g_free. */
char *child_tried_reason(const struct child_record *child, const char *reason);

/* Only a runner can tell whether a shared directory is mounted. A child that waits for one is
 * therefore moved from node to node. It waits on the last, until its runner begins a new round. */

/* The child is being assigned. The first round does not undo a requested move, so that the request
 * fails visibly instead of succeeding on a node that was not asked for. */
void data_search_follow_move(struct child_record *next);
/* Whether the status of the assigned child begins such a round. */
bool data_search_has_changes(const struct child_record *child, const Brood__ChildStatus *status);
/* Stops the child if another node should be tried. `next` is an edited copy that has the status. */
void data_search_apply_status(struct state *state, struct child_record *next,
                              const Brood__ChildStatus *status);

#endif
