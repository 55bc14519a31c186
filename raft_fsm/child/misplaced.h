/* misplaced.h — running children whose placement forbids their node, because its labels or its
 * other children have changed. They keep running, since a mistyped label must not stop anything,
 * and their reason names the command that moves them. A change to the child's own spec does move
 * it: see spec_change.c. */
#ifndef BROOD_RAFT_FSM_CHILD_MISPLACED_H
#define BROOD_RAFT_FSM_CHILD_MISPLACED_H

#include "raft_fsm/store/state.h"

/* "its placement rules exclude node 'n1': constraint not met 'zone == b'". The first of `unmet`,
 * `apart_from` and `target` that is not NULL is the entry that forbids it. For g_free. */
char *place_refusal_text(const char *node, const char *unmet, const char *apart_from,
                         const char *target);
/* After each command: updates `misplaced` of the children on the nodes marked by place_touch. */
void places_review(struct state *state);

#endif
