/* overlap.h — the partition policy `overlap`: a child of a lost node starts elsewhere while the old
 * process may still run. When the node returns, the old process hands its state to the new one and
 * is stopped. */
#ifndef BROOD_RAFT_FSM_CHILD_OVERLAP_H
#define BROOD_RAFT_FSM_CHILD_OVERLAP_H

#include "raft_fsm/store/state.h"

/* Records that the child's process may still run on the lost node. */
void overlap_begin(struct state *state, struct child_record *next, const char *node);
/* Ends all overlaps on the node, except those among the `count` entries of `live`. */
void overlaps_end(struct state *state, const char *node, Brood__LiveChild *const *live,
                  size_t count);
/* Whether `live` is an overlapping older epoch, which may hand over its state before it is
 * killed. */
bool overlap_conflicts(const struct state *state, const char *node, const Brood__LiveChild *live);
/* Applies the response or the end of an overlapping epoch. False if the status is neither. */
bool overlap_apply_response(struct state *state, const char *node,
                            const Brood__ChildStatus *status);
/* The reason to show for a running child that may overlap, or NULL. For g_free. */
char *overlap_reason(const struct child_record *child);

#endif
