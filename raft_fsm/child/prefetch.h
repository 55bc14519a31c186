/* prefetch.h — a child whose new spec has different artifacts is stopped only once its node has
 * them. Until then the outgoing generation remains assigned, so a slow or failed fetch causes no
 * outage, and a rollback to that generation restarts nothing. A job keeps its outgoing generation
 * in the same way, but until its run has ended. */
#ifndef BROOD_RAFT_FSM_CHILD_PREFETCH_H
#define BROOD_RAFT_FSM_CHILD_PREFETCH_H

#include "raft_fsm/store/state.h"

/* Begins a prefetch if the child is running and gets different artifacts, or is a running job that
 * gets a different program. Otherwise ends any prefetch in progress. */
void prefetch_review(struct state *state, struct child_record *next, const struct child_record *old,
                     const Brood__ChildSpec *before, const Brood__ChildSpec *after);
bool prefetch_has_changes(const struct child_record *child, const Brood__ChildStatus *status);
void prefetch_apply_status(struct state *state, struct child_record *next,
                           const Brood__ChildStatus *status);
bool prefetch_has_failed(const struct child_record *child);
/* Makes the node retry now. */
void prefetch_retry(struct state *state, const struct child_record *child);
/* The reason to show during a prefetch. For g_free. */
char *prefetch_reason(const struct child_record *child);
/* If `before` ran well, makes its node keep its files for a rollback. */
void child_keep_folder(struct child_record *next, const Brood__ChildSpec *before);

#endif
